"""Each fault that `status` can name is caused, its fix is followed as printed, and it is gone.

The test of a kind calls `self.follow(host, "kind")`, here or in the file of its subject.
"""
import base64
import json
import os
import pathlib
import re
import subprocess
import unittest

from rigs import lan
from rigs.harness import HERE, ROOT, make_certificate, wait_for
from fixtures.bucket import FaultyProxy, S3Server, error_reply
from rigs.kms_plugin import Plugin
from rigs.lan import DAY_S, DEFAULT, HOME, HOUR_S, PINTLECTL, YEAR_S
from rigs.node_host import require_containers
from rigs.workloads import dead_webhook

STORE = f"{HOME}/store"


def rows(host, column="store", flags=""):
    return {row["name"]: row.get(column) for row in host.status(flags)["hosts"]}


def encryption(*providers):
    return json.dumps({"apiVersion": "apiserver.config.k8s.io/v1",
                       "kind": "EncryptionConfiguration",
                       "resources": [{"resources": ["secrets"], "providers": providers}]})


def start_database(server, node):
    """A pod that writes to the claim `orders`. Returns the path of its volume."""
    server.create(f"{DEFAULT}/persistentvolumeclaims", "orders", spec={
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}})
    server.create(f"{DEFAULT}/pods", "db", spec={
        "terminationGracePeriodSeconds": 1,
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "orders"}}],
        "containers": [{"name": "main", "image": "busybox:1.36",
                        "command": ["sh", "-c", "echo order >>/data/rows; exec sleep 3600"],
                        "volumeMounts": [{"name": "data", "mountPath": "/data"}]}]})
    wait_for(lambda: server.ready(f"{DEFAULT}/pods"), "the pod", pause_max_s=0.5)
    path = server.get("/api/v1/persistentvolumes")["items"][0]["spec"]["local"]["path"]
    wait_for(lambda: node.sh(f"cat {path}/rows", None), "its write")
    return path


class Kinds(unittest.TestCase):

    def test_each_kind_has_a_test_that_follows_its_fix(self):
        header = pathlib.Path(ROOT, "cluster/status/fault_kinds.h").read_text("utf-8")
        kinds = {name.lower().replace("_", "-")
                 for name in re.findall(r"^ +FAULT_(\w+),", header, re.MULTILINE)}
        tests = "".join(path.read_text("utf-8") for path in pathlib.Path(HERE).rglob("test_*.py"))
        self.assertIn("disk-full", kinds)
        followed = re.findall(r'\.follow\(\s*[\w.]+,\s+"([\w-]+)"', tests)
        self.assertEqual(kinds - set(followed), set())


class Case(lan.TestCase):

    def act(self, words, host, line):
        """An act of the operator, for a step that has to contain the words."""
        def do(step):
            self.assertIn(words, step)
            line() if callable(line) else host.sh(line)

        return do


class OneServer(Case):

    @lan.soak
    def test_a_server_that_is_stopped_or_cannot_start(self):
        a, = self.cluster("a")
        a.write("kept")
        a.systemctl("stop")
        self.assertEqual((rows(a), a.status()["quorumKnown"]), ({"a": "down"}, True))
        self.assertNotIn("restore", a.kube("status", 1))
        self.follow(a, "host-stopped")

        a.systemctl("stop")
        a.sh("busybox httpd -f -p 2379 >/dev/null 2>&1 "
             "& echo $! >pid; until ss -ltn | grep -q :2379; do sleep 0.05; done")
        a.kube("up --foreground", 1)  # the service would start over, which clears the error
        fault = self.follow(a, "process-fails", self.act("remove the cause", a, "kill $(cat pid)"))
        self.assertIn("2379", fault["fault"])
        a.await_health()
        self.assertTrue(a.has("kept"))

    def test_the_volume_of_the_store_is_full_or_missing(self):
        a = self.host("a")
        a.sh(f"""set -e; mount --mkdir -t tmpfs -o size=300M disk /run/volume; mkdir {STORE}
            echo '/run/volume {STORE} none bind,nofail' >/etc/fstab; mount {STORE}""")
        a.up()
        a.write("kept")
        a.sh(f"fallocate -l $(($(df --output=avail {STORE} | tail -1) - 8000))K {STORE}/junk")
        self.follow(a, "disk-full", self.act(f"in {STORE} on a", a, f"rm {STORE}/junk"))

        a.kube("backup file")
        a.systemctl("stop")
        a.sh(f"umount {STORE}")
        self.follow(a, "store-lost")
        self.assertTrue(a.has("kept"))
        a.systemctl("stop")
        a.sh(f"umount {STORE}; : >/etc/fstab")
        self.follow(a, "store-lost", gone=True, words={"FILE": "file"})
        self.assertTrue(a.has("kept"))

    def test_a_dead_kms_plugin(self):
        plugin = Plugin(f"{self.folder}/kms")
        self.addCleanup(plugin.stop)
        pathlib.Path(self.folder, "keys").write_text(encryption(plugin.provider()), "utf-8")
        a, = self.cluster("a", flags=f"--encryption-provider-config={self.folder}/keys")
        fault = self.follow(a, "check-fails", self.act("KMS plugin", a, plugin.start))
        self.assertIn("kms", fault["fault"])
        a.create(f"{DEFAULT}/secrets", "db")

    @lan.soak
    def test_a_stalled_controller_thread(self):
        a, = self.cluster("a")
        a.await_health()
        pid = a.sh("pgrep -f '^pintle-kube controllers '").strip()
        a.sh(f"/usr/bin/python3 {HERE}/rigs/hold_thread.py {pid} controllers >held 2>&1 &")
        self.follow(a, "controllers-stalled")
        a.await_health()
        a.create("/api/v1/namespaces", "later")
        wait_for(lambda: a.get("/api/v1/namespaces/later/serviceaccounts/default"))

    def test_a_secret_whose_key_is_missing(self):
        def provider(name, key):
            return {"aescbc": {"keys": [{"name": name, "secret": base64.b64encode(key).decode()}]}}

        old, new, keys = os.urandom(32), os.urandom(32), pathlib.Path(self.folder, "keys")
        keys.write_text(encryption(provider("new", new)), "utf-8")
        a, = self.cluster("a", flags=f"--encryption-provider-config={keys}")
        a.await_health()
        secret = {"apiVersion": "v1", "kind": "Secret", "type": "Opaque",
                  "metadata": {"name": "db", "namespace": "default", "uid": "1"}}
        sealed = subprocess.run(
            ["openssl", "enc", "-aes-256-cbc", "-K", old.hex(), "-iv", bytes(16).hex()],
            input=json.dumps(secret).encode(), capture_output=True, check=True).stdout
        pathlib.Path(a.home, "value").write_bytes(b"k8s:enc:aescbc:v1:old:" + bytes(16) + sealed)
        a.sh(f"{PINTLECTL} put /registry/secrets/default/db <value")
        self.follow(a, "secrets-unreadable", self.act("put the key", a, lambda: keys.write_text(
            encryption(provider("new", new), provider("old", old)), "utf-8")))
        wait_for(lambda: a.get(f"{DEFAULT}/secrets/db"))

    @lan.soak
    def test_commands_that_were_cut_short(self):
        a, b = self.cluster("ab")
        b.systemctl("stop")
        b.sh(f"printf reset >{HOME}/restoring")
        self.follow(b, "command-unfinished")
        a.systemctl("stop")
        a.sh(f"printf store >{HOME}/restoring")
        self.follow(a, "command-unfinished")
        self.follow(a, "server-stopped", about="b", gone=True)
        b.up(a.invite("--server"))
        b.systemctl("stop")
        b.sh(f"rm -r {HOME}/host.json {STORE}")
        self.follow(b, "command-unfinished")
        a.await_health()

    @lan.soak
    def test_a_node_that_cannot_be_decoded(self):
        a, = self.cluster("a")
        a.sh(f"{PINTLECTL} put /registry/minions/junk junk")
        self.follow(a, "nodes-unlisted",
                    self.act("fix the cause", a, f"{PINTLECTL} del /registry/minions/junk"))

    @lan.soak
    def test_a_full_store(self):
        a, = self.cluster("a", flags="--disable=compress-values "
                          f"--store-flag=--quota-backend-bytes={8 << 20}")

        def is_full():
            a.call("POST", f"{DEFAULT}/configmaps",
                   {"metadata": {"generateName": "blob-"}, "data": {"blob": "x" * 200_000}})
            return b"[-]store-space" in a.get("/readyz")

        wait_for(is_full, "a full store")
        self.follow(a, "store-full", self.act(
            "delete objects", a, lambda: a.api.ok("DELETE", f"{DEFAULT}/configmaps")))

    @lan.soak
    def test_backups_that_lie_under_a_new_mount(self):
        a, = self.cluster("a", flags="--store-flag=--snapshot-schedule=2s")
        wait_for(lambda: "lastBackup" in a.status()["hosts"][0], "a backup")
        self.assertRegex(a.kube("status"), rf"\nBackups of a in {HOME}/backups: \d snapshot")
        a.sh(f"mount -t tmpfs -o ro none {HOME}/backups")
        a.systemctl("restart")
        self.await_fault(a, "no-backup")
        self.assertNotIn("lastBackup", a.status()["hosts"][0])
        self.follow(a, "no-backup", self.act("scheduled backup", a, f"umount {HOME}/backups"))

    def test_the_undo_log_stays_until_the_node_would_evict_pods_and_is_then_missed(self):
        def leave_free(percent):
            a.sh(f"""cd {HOME}/backups; rm -f junk; sync -f .; fallocate -l $((
                $(df -B1 --output=avail . | tail -1) - $(df -B1 --output=size . | tail -1)
                * {percent} / 100)) junk""")

        a = self.host("a", pods=True)
        a.sh(f"""set -e; truncate -s 8G {self.folder}/card
            mkfs.ext4 -q -m 0 -O ^has_journal -N 100 {self.folder}/card
            mount --mkdir -o loop,noinit_itable {self.folder}/card {HOME}/backups""")
        a.up("'--node-flag=--eviction-hard=nodefs.available<8%'")
        leave_free(11)
        log = wait_for(lambda: a.sh(f"ls {HOME}/backups/*.log.zst", None).strip(), "a log")
        for name in "abc":  # each is archived in a later turn of the backup thread
            before = a.sh(f"stat -c %s {log}")
            a.write(name)
            wait_for(lambda: a.sh(f"stat -c %s {log}") != before, "a longer log")
        self.assertEqual(a.find_faults("no-undo-log"), [])
        leave_free(8)
        self.follow(a, "no-undo-log", self.act("free more than", a, f"rm {HOME}/backups/junk"))
        wait_for(lambda: ".log.zst" in a.sh(f"ls {HOME}/backups"), "a new log")

    @lan.soak
    def test_a_disk_that_is_too_small_for_the_quota_matters_only_if_it_costs_backups(self):
        a, = self.cluster("a", flags=f"--store-flag=--quota-backend-bytes={10 ** 15} "
                          "--store-flag=--snapshot-schedule=2s")
        wait_for(lambda: rows(a, "lastBackup")["a"] and rows(a, "backups")["a"]["snapshots"] > 2,
                 "backups")
        self.assertEqual(a.find_faults(), [])
        for _ in range(30):
            a.create(f"{DEFAULT}/configmaps", f"blob-{os.urandom(4).hex()}",
                     binaryData={"blob": base64.b64encode(os.urandom(900_000)).decode()})

        def move():
            a.sh(f"mount -t tmpfs -o size=1g,mode=700 other {HOME}/backups")
            a.systemctl("restart")
        self.follow(a, "backup-space", self.act("mount that there", a, move))
        wait_for(lambda: rows(a, "lastBackup")["a"], "a backup on the other disk")
        self.assertEqual(rows(a, "backups")["a"]["missingBytes"], 0)

    @lan.soak
    def test_backups_and_renewals_that_fail(self):
        a, = self.cluster("a", ahead_s=0)
        wait_for(lambda: "lastBackup" in a.status()["hosts"][0], "a backup")
        a.sh(f"mount -o bind,ro {HOME}/backups {HOME}/backups")
        a.systemctl("restart")  # here, no later mount reaches the server's sandbox
        a.set_clock(2 * DAY_S)
        wait_for(lambda: "read-only file system" in a.kube("status", None), "the backup's error")
        self.follow(a, "backup-missed", self.act("scheduled backup", a, f"umount {HOME}/backups"))
        a.sh(f"mount -o bind,ro {HOME}/pki {HOME}/pki")
        a.systemctl("restart")
        a.set_clock(10 * YEAR_S - 10 * DAY_S)
        wait_for(lambda: "30 days. The last error is" in a.kube("status", None), "a failed renewal")
        self.follow(a, "certificate-expires", self.act("renewal", a, f"umount {HOME}/pki"))

    def host_with_bucket(self, flags="", fault=None):
        s3 = self.enterContext(S3Server())
        proxy = self.enterContext(FaultyProxy(s3, fault))
        a = self.host("a")
        url, port = proxy.url("lag"), re.search(r"127\.0\.0\.1\W+(?:3A)?(\d+)", proxy.url("lag"))[1]
        subprocess.run(["sh", "-ec", f"""sysctl -qw net.ipv4.conf.lan.route_localnet=1
            echo 'table ip bucket {{ chain in {{ type nat hook prerouting priority 0
                tcp dport {port} dnat to 127.0.0.1; }}; }}' | nft -f -"""], check=True)
        pathlib.Path(a.home, "env").write_text("".join(
            f"{name}={value}\n" for name, value in s3.env().items() if name.startswith("AWS_")))
        a.sh("cp env /etc/default/pintle-kube-host")
        a.sh(f"set -a; . ./env; pintle-kube up {a.flags} {flags} --backup-unencrypted "
             f"--backup-url='{url.replace('127.0.0.1', '192.0.2.254')}'")
        return a, proxy, self.act("bucket", a, lambda: setattr(proxy, "fault", None))

    @lan.soak
    def test_a_bucket_that_refuses(self):
        def refuse(request):
            return error_reply(403, "AccessDenied")

        a, proxy, mend = self.host_with_bucket(fault=refuse)
        self.follow(a, "bucket-unknown", mend)
        wait_for(lambda: "to" in a.status()["bucket"])
        proxy.fault = refuse
        a.write("late")
        self.follow(a, "bucket-lags", mend)
        proxy.fault = refuse
        a.write("later")
        self.assertIn("AccessDenied", self.follow(a, "bucket-fails", mend)["fault"])

    @lan.soak
    def test_a_bucket_that_takes_only_the_log(self):
        a, proxy, mend = self.host_with_bucket("--store-flag=--snapshot-schedule=5s")
        wait_for(lambda: "to" in a.status().get("bucket", {}))
        proxy.fault = lambda request: (error_reply(403, "AccessDenied")
                                       if request.command == "PUT" and ".db." in request.path
                                       else None)
        self.follow(a, "bucket-backup-missed", mend)


class Servers(Case):

    def test_silence_is_no_reason_for_a_restore(self):
        a, b, c = self.cluster("abc", ahead_s=0)
        b.set_clock(HOUR_S)
        self.assertRegex(self.follow(a, "clock-differs", about="b")["fault"], r"3[56]\d\d s ahead")

        b.systemctl("stop")
        self.follow(a, "server-stopped", about="b")

        c.cut()
        self.await_fault(c, "quorum-unknown")
        a.write("majority")
        self.assertEqual(rows(c), {"a": "unknown", "b": "unknown", "c": "no leader"})
        self.assertNotIn("restore", json.dumps(c.last_faults))
        self.follow(c, "quorum-unknown", self.act("repair the network", c, c.mend))
        self.assertTrue(c.has("majority"))

    def test_a_new_bucket_needs_its_credentials_but_a_later_start_does_not(self):
        a, b = self.host("a"), self.host("b")
        file = f"{self.folder}/credentials"
        flags = ("--node=false --backup-unencrypted --backup-url="
                 f"'s3://backups/a?endpoint=http://127.0.0.1:9&credentials-file={file}'")
        refusal = f"--backup-url: .*{file}: [Nn]o such file"
        self.assertRegex(a.kube(f"up {flags}", 1), refusal)
        a.up()
        self.assertRegex(a.kube(f"up {flags}", 1), refusal)
        join = f"{a.invite('--server')} {flags}"
        self.assertRegex(b.kube(f"up {join}", 1), refusal)
        pathlib.Path(file).write_text(
            "[default]\naws_access_key_id = a\naws_secret_access_key = b\n", "utf-8")
        b.up(join)
        os.remove(file)
        b.up(f"{flags} --tls-san=other")  # this restarts the service
        b.write("served")

    def test_all_servers_have_new_addresses(self):
        a, b, c = hosts = self.cluster("abc")
        a.write("kept")
        lan.at_once(lan.Host.power_off, hosts)
        lan.at_once(lambda host: host.power_on(host.number + 20), hosts)
        wait_for(lambda: rows(a)["a"] == "waiting")
        self.assertIn("is no address", b.kube("up --peer 192.0.2", 1))
        self.assertIn(a.address, self.follow(a, "address-changed")["fault"])
        a.await_health()
        self.assertTrue(c.has("kept"))
        wait_for(lambda: '"peer"' not in c.sh(f"cat {HOME}/cluster.json"), "the end of the hint")

    @lan.soak
    def test_servers_that_wait_for_each_other_are_not_down(self):
        a, b, c = hosts = self.cluster("abc")
        c.block(a, b, port=2380)
        self.follow(a, "server-cut-off", self.act("port 2380 between a, b and c", c, c.unblock))
        lan.at_once(lambda host: host.systemctl("stop"), hosts)
        a.systemctl("start --no-block")
        for host in a, c:
            wait_for(lambda: rows(host) == {"a": "waiting", "b": "down", "c": "down"})
        self.assertNotIn("restore", a.kube("status", 1))
        self.follow(a, "no-quorum")
        a.await_health()

    @lan.soak
    def test_a_dead_server_comes_back_or_is_replaced(self):
        a, b, c = self.cluster("abc")
        c.power_off()
        self.follow(a, "server-silent", self.act("switch c on", c, c.power_on))
        a.await_health()
        c.power_off()
        self.follow(a, "server-silent", gone=True)
        self.host("d")
        self.follow(a, "two-voters")
        c.power_on()
        self.follow(c, "host-removed")
        a.await_health()

    @lan.soak
    def test_a_dead_server_is_replaced_under_its_name(self):
        a, _, c = self.cluster("abc")
        c.power_off()
        offer = wait_for(lambda: re.search(
            r"to replace it.*invite (.*)` on .* a new host, with (.*)",
            self.await_fault(a, "server-silent")["fix"]), "the offer")
        self.host("d").up(f"{a.invite(offer[1])} {offer[2]}")
        a.await_health()
        self.assertEqual(sorted(rows(a)), ["a", "b", "c"])

    @lan.soak
    def test_all_servers_but_one_are_gone(self):
        a, b, c = self.cluster("abc")
        a.write("kept")
        self.assertTrue(c.has("kept"))
        lan.at_once(lan.Host.power_off, (a, b))
        self.assertIn("`pintle-kube status --gone a,b` on c",
                      self.await_fault(c, "quorum-unknown")["fix"])
        self.assertNotIn("restore", c.kube("status --gone a", 1))
        self.assertIn("`pintle-kube restore --gone a,b` on c",
                      self.follow(c, "quorum-lost", flags="--gone a,b")["fix"])
        self.follow(c, "host-gone", about="a", flags="--gone a")
        self.follow(c, "server-silent", about="b", gone=True)
        c.await_health()
        self.assertTrue(c.has("kept"))

    @lan.soak
    def test_another_cluster_at_the_address_of_a_server(self):
        a, b = self.cluster("ab")
        b.power_off()
        stranger = self.host("x", b.number)
        stranger.up()
        self.assertIn("x509", self.follow(a, "server-refuses", gone=True)["fault"])
        a.await_health()
        stranger.await_health()

    @lan.soak
    def test_a_split_ends_with_the_writes_of_the_majority(self):
        a, b, c = self.cluster("abc")
        c.cut()
        a.write("majority")
        self.await_fault(c, "quorum-unknown")
        c.kube("restore")
        c.mend()
        self.assertRegex(self.await_fault(c, "split")["fault"],
                         r"That side serves \(last write: 2.*; this side serves \(last write: unk")
        self.follow(a, "split")
        a.await_health()
        self.assertTrue(c.has("majority"))

    @lan.soak
    def test_a_server_that_has_started_without_its_volume(self):
        a, b, c = self.cluster("abc")
        a.write("kept")
        c.systemctl("stop")
        c.sh(f"""set -e; mv {STORE} volume; mkdir {STORE}
            echo "$PWD/volume {STORE} none bind,nofail" >/etc/fstab""")
        c.systemctl("start")
        self.follow(a, "store-unmounted", self.act(
            "back up the files", c, f"rm -r volume; cp -a {STORE} volume; mount {STORE}"), "c")
        a.await_health()
        self.assertTrue(c.has("kept"))

    @lan.soak
    def test_a_restore_that_was_cut_short_while_the_others_went_on(self):
        a, b, c = self.cluster("abc")
        c.systemctl("stop")
        c.sh(f"printf store >{HOME}/restoring")
        a.write("majority")
        self.assertRegex(self.await_fault(c, "command-unfinished")["fix"],
                         "^choose a side: [^`]*drop this one.s, run `[^`]*reset")
        self.follow(c, "command-unfinished")
        a.await_health()
        self.assertTrue(c.has("majority"))

    @lan.soak
    def test_a_plain_server_beside_one_of_up(self):
        a, = self.cluster("a")
        b = self.host("b")
        a.sh(f"cp -a {HOME}/authority {b.disk}")
        added = a.sh(f"{PINTLECTL} member add b --learner --peer-urls=https://{b.address}:2380")
        members = re.search(r'ETCD_INITIAL_CLUSTER="(.*)"', added)[1]
        start = (f"pintle-kube server --data-dir={HOME} --name=b --initial-cluster={members} "
                 "--initial-cluster-state=existing >>unit.log 2>&1 & echo $! >pid")
        self.follow(a, "member-unreported", self.act("start it", b, start))
        a.await_health()
        a.up("--tls-san=api.example.com")
        self.follow(a, "server-outdated", self.act(
            "restart the command", b, f"kill $(cat pid); flock {HOME} true; {start}"))

    @lan.soak
    def test_a_removal_that_the_store_refuses(self):
        a, b, c = self.cluster("abc")
        a.kube("remove c")
        wait_for(lambda: a.sh(f"{PINTLECTL} member add x --peer-urls=https://192.0.2.9:2380"),
                 despite=AssertionError, pause_max_s=1)
        a.sh("pintle-kube remove b >/dev/null 2>&1 &")
        self.follow(a, "server-leaving", about="b")
        self.assertEqual(a.voters(), ["a", "b"])


class Workers(Case):

    @classmethod
    def setUpClass(cls):
        try:
            require_containers()
        except SystemExit:
            raise unittest.SkipTest("containers cannot run here") from None

    def test_a_worker_that_is_refused_or_removed(self):
        a, d = self.cluster("a", "d")
        commit = re.search(r"Pintle \S+ \((.*)\)", a.kube("version"))[1]
        for version in rows(d, "version").values():
            self.assertIn(re.sub("[._/+]", "-", commit), re.sub("[._/+]", "-", version))
        d.systemctl("stop")
        stem = make_certificate(f"{self.folder}/stranger", "/CN=system:node:d")
        d.sh(f"openssl req -x509 -key {HOME}/node/host.key -subj /CN=system:node:d "
             f"-CA {stem}.crt -CAkey {stem}.key -out {HOME}/node/host.crt")
        self.follow(d, "host-rejected")
        a.kube("remove d")
        self.assertNotIn("restore", d.kube("status", 1))
        self.follow(d, "host-removed")
        a.await_health()

    def test_a_server_gives_its_node_up_and_takes_it_back(self):
        a, = self.cluster("a")
        b = self.host("b", pods=True)
        b.up(f"{a.invite('--server')} --node-flag=--root-dir=/var/lib/kubelet/other")
        data = start_database(a, b)
        self.assertIn(f"{data} on b (claim default/orders) keeps its data",
                      b.kube("up --node=false --unset=node-flag=--root-dir"))
        self.assertNotRegex(b.sh("ps ax"), "sleep 3600|containerd-shim")
        self.assertNotIn("/pods/", b.sh("cat /proc/mounts"))
        self.assertNotIn("pintle", b.sh("nft list tables"))
        a.api.ok("PATCH", "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/b",
                 {"spec": {"leaseDurationSeconds": 1}})
        self.assertIn("kubectl delete node b", self.follow(a, "node-silent")["fix"])
        servers = a.get("/pintle/v1/status")["record"]["servers"]
        self.assertEqual([server.get("nodeUID") for server in servers], [None, None])
        self.follow(a, "volume-stranded")
        self.assertIn("order", b.sh(f"cat {data}/rows"))

    @lan.soak
    def test_a_sole_server_is_restored_on_a_new_machine_with_its_volume(self):
        a, = self.cluster("a", pods=True)
        data = start_database(a, a)
        a.kube(f"backup {self.folder}/backup")
        a.sh(f"cp -a /var/lib/pintle-volumes {self.folder}/volumes")
        a.power_off()
        new = self.host("new", pods=True)
        self.assertIn(f"{data} on a (claim default/orders) is missing",
                      new.kube(f"restore {self.folder}/backup"))
        self.follow(new, "volume-missing", self.act(
            data, new, f"cp -aT {self.folder}/volumes /var/lib/pintle-volumes"))
        wait_for(lambda: new.sh(f"cat {data}/rows").count("order") == 2, "the pod's new start")
        self.assertEqual(rows(new), {"a": "leader"})

    def test_a_cluster_from_before_the_undo_log_keeps_one_until_it_is_disabled(self):
        def has_log():
            return ".log.zst" in a.sh(f"ls {HOME}/backups")

        a = self.host("a").give_spare_room()
        a.up_from_sample("0.4")
        wait_for(has_log, "a log")
        a.up("--enable=volume-undo")
        self.assertIn("log-archive", a.status()["features"])
        a.up("--disable=log-archive,volume-undo")
        wait_for(lambda: not has_log(), "the log's removal")
        self.assertEqual(a.find_faults("no-undo-log"), [])

    def test_what_undo_needs_is_kept_until_it_is_switched_off_or_reset(self):
        a = self.host("a", pods=True).give_spare_room()
        a.up()
        start_database(a, a)
        for resource in "pods", "persistentvolumeclaims":
            a.api.ok("DELETE", f"/api/v1/namespaces/default/{resource}?gracePeriodSeconds=1")
        wait_for(lambda: not a.get("/api/v1/persistentvolumes")["items"], "the volume's deletion")
        wait_for(lambda: ".log.zst" in a.sh(f"find {HOME}"), "a log")
        a.kube("reset --keep-data")
        a.up("--disable=log-archive")
        wait_for(lambda: ".log.zst" not in a.sh(f"ls {HOME}/backups"), "the log's removal")
        self.assertIn("order", a.sh("cat /var/lib/pintle-volumes/.deleted/*/data/rows"))
        a.kube("reset --force")
        self.assertNotIn("pvc-", a.sh("find /var/lib/pintle-volumes"))

    @lan.soak
    def test_a_restored_volume_is_not_missing_while_its_node_keeps_the_data(self):
        a, = self.cluster("a")
        d = self.host("d", pods=True).give_spare_room()
        d.up(a.invite())
        data = start_database(a, d)
        d.sh(f"echo early >{data}/mark")
        a.kube("backup file")
        for resource in "pods", "persistentvolumeclaims":
            a.api.ok("DELETE", f"{DEFAULT}/{resource}?gracePeriodSeconds=1")
        wait_for(lambda: not a.get("/api/v1/persistentvolumes")["items"], "the volume's deletion")
        folder = os.path.dirname(data)
        d.sh(f"mkdir -p {folder}/obstacle")  # it holds the return up
        restored = a.kube("restore --force file")
        wait_for(lambda: "LocalStorageFailed" in str(a.get("/api/v1/events")), "a failed return")
        wait_for(lambda: "local-storage-kept" in str(a.get("/api/v1/nodes/d")), "the node's report")
        self.assertNotIn("mkdir", str(a.status()))
        self.assertNotIn("local-storage-missing", str(a.get("/api/v1/nodes/d")))
        self.assertIn(f"{data} on d (claim default/orders) is left as it is", restored)

        d.sh(f"mkdir {data}; rmdir {folder}/obstacle")  # an empty volume blocks the return too
        d.systemctl("restart")
        a.await_health()
        self.assertIn("among the deleted volumes", str(a.status()))
        d.sh(f"mv {folder} {folder}.aside")
        d.systemctl("restart")
        wait_for(lambda: "early" in d.sh(f"cat {data}/mark", None), "the data")
        wait_for(lambda: "among the deleted volumes" not in str(a.status()), "the warning's end")

    def test_a_volume_is_lost_with_its_host(self):
        a, d = self.cluster("a", "d")
        data = start_database(a, d)
        d.power_off()
        self.assertIn(data, a.kube("remove d"))
        new = self.host("d", pods=True)
        self.follow(a, "volume-stranded", self.act("--name d", new, lambda: self.assertIn(
            f"{data} on d (claim default/orders) is missing", new.up(a.invite()))))
        self.follow(a, "volume-missing", gone=True)
        self.assertEqual(new.sh(f"stat -c %a {data}/.. {data}").split(), ["700", "777"])
        a.kube("remove d")
        a.call("DELETE", f"{DEFAULT}/pods/db?gracePeriodSeconds=0")
        self.follow(a, "volume-stranded", gone=True)
        wait_for(lambda: a.get("/api/v1/persistentvolumes")["items"] == [], "the volume's end")

    @lan.soak
    def test_a_clone(self):
        a, d = self.cluster("a", "d")
        d.systemctl("stop")
        clone = self.host("e", image=d, pods=True)
        d.systemctl("start")
        self.follow(clone, "host-cloned")
        a.await_heartbeat("d")
        a.await_health()

    @lan.soak
    def test_a_webhook_that_blocks_all_leases(self):
        a, d = self.cluster("a", "d")
        a.await_heartbeat("d")
        dead_webhook(a, "*")
        self.await_fault(a, "leases-blocked")
        self.assertEqual(rows(a, "node")["d"], "unknown")
        self.follow(a, "leases-blocked")
        a.await_heartbeat("d")

    @lan.soak
    def test_a_node_that_is_silent_late_or_without_containerd(self):
        a, d = self.cluster("a", "d", ahead_s=0)
        d.set_clock(-HOUR_S)
        self.assertIn("behind", self.follow(a, "clock-differs", about="d")["fault"])
        d.sh("kill -STOP $(pidof containerd)")
        self.await_fault(a, "node-not-ready", seconds=400)
        self.follow(a, "node-not-ready",
                    self.act("containerd", d, "kill -CONT $(pidof containerd)"))
        d.power_off()
        self.follow(a, "node-silent", self.act("switch d on", d, d.power_on))
        a.await_health()

    @lan.soak
    def test_a_node_that_hangs_while_its_object_is_deleted(self):
        a, d = self.cluster("a", "d")
        d.sh("kill -STOP $(pgrep -f 'pintle-(kube )?node')", None)
        a.api.ok("DELETE", "/api/v1/nodes/d")
        self.follow(d, "node-missing")

    @lan.soak
    def test_a_node_without_room_or_route(self):
        a, = self.cluster("a", pods=True, flags="--disable=vxlan")
        d = self.host("d", bridge="far", pods=True)
        d.sh("mount -t tmpfs -o size=100M disk /var/lib/kubelet")
        d.kube(f"up {a.invite()} --node-flag=--eviction-hard='nodefs.available<10%' "
               "--node-flag=--eviction-pressure-transition-period=1s")
        self.follow(a, "node-network", self.act("network.md", a, lambda: a.up("--enable=vxlan")))
        d.sh("fallocate -l 97M /var/lib/kubelet/junk")
        self.follow(a, "node-pressure",
                    self.act("on d, free some disk", d, "rm /var/lib/kubelet/junk"))


if __name__ == "__main__":
    lan.main()
