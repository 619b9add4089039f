"""Each fault of `pintlectl status` is caused on real members, and goes when its fix is followed.

PINTLE_SOAK=1 adds the slow cases. They need root for their small file systems.
"""
import base64
import functools
import itertools
import os
import pathlib
import re
import resource
import shutil
import ssl
import subprocess
import sys
import unittest

import status_rig
from rig import BINARY_DIR, SKIPPED, TESTS, Refused, encode, require_injector, wait_for
from status_rig import SOAK, boot, run_on, writes
from test_full_disk import INSIDE, fill, free, mount

from fixtures.bucket import FaultyProxy, S3Server, error_reply
from fixtures.up import Hosts

sys.path.append(f"{TESTS}/system")
import certs  # noqa: E402
from raw_http2 import Connection, message  # noqa: E402

ROOT = pathlib.Path(TESTS).parent
CAUSED = set()


def causes(*kinds):
    """The test must see faults of these kinds. Afterwards, `status` must find none."""
    CAUSED.update(kinds)

    def decorate(test):
        @functools.wraps(test)
        def checked(self):
            self.seen = set()
            test(self)
            self.assertLessEqual(set(kinds), self.seen)
            self.wait_healthy()
        return checked
    return decorate


class Case(status_rig.Case):
    def wait_fault(self, kind, text=""):
        self.seen.add(kind)
        return super().wait_fault(kind, text)

    def secure_peers(self, members, authority):
        for m in members:
            m.peer_url = m.peer_url.replace("http:", "https:")
            cert, key = authority.make(m.name, days=365)
            m.flags += [f"--listen-peer-urls={m.peer_url}", f"--peer-cert-file={cert}",
                        f"--peer-key-file={key}", f"--peer-trusted-ca-file={authority.cert}"]
        self.cluster.introduce()

    @staticmethod
    def renew(authority, days):
        certs.run("openssl", "x509", "-in", authority.cert, "-key", authority.key,
                  "-days", str(days), "-out", f"{authority.cert}.new")
        os.rename(f"{authority.cert}.new", authority.cert)


class Short(Case):
    def test_each_fault_has_a_test_and_a_row_in_the_manual(self):
        rules = "".join(path.read_text() for path in ROOT.glob("recovery/diagnosis/*.c"))
        kinds = set(re.findall(r'\bFAULT\(\s*"([^"]+)"', rules))
        self.assertEqual(kinds, CAUSED)
        page = (ROOT / "docs/troubleshooting.md").read_text()
        self.assertEqual([kind for kind in kinds if f"`{kind}`" not in page], [])

    @causes("unreachable", "no-leader")
    def test_stopped_members(self):
        a, b, c = self.start(3)
        b.kill()
        c.kill()
        self.wait_fault("no-leader", "The quorum is lost: 1 of 3 voters answers")
        self.assertEqual([(m["name"], m["health"]) for m in self.last["members"]],
                         [("m0", "no-leader"), ("m1", "unreachable"), ("m2", "unreachable")])
        for member in b, c:
            self.follow(self.wait_fault("unreachable", member.name), member)

    @causes("no-leader", "repair")
    def test_an_emptied_member_that_waits_for_an_absent_one(self):
        sound, absent, emptied = self.start(3)
        self.wait_healthy()
        for member in absent, emptied:
            member.kill()
        shutil.rmtree(emptied.data_dir)
        boot(emptied)
        for asked in emptied, sound:
            self.flags = ["--endpoints", asked.url]
            self.assertRegex(self.wait_fault("repair")["detail"], r"m1 \(\w+, absent\)")
            self.assertIn("pintleutl recover", self.wait_fault("no-leader")["fix"])
        self.wait_fault("no-leader", "It waits for m1.")
        boot(absent)

    @causes("never-joined")
    def test_a_voter_that_never_joined(self):
        a, b, c = self.found(3)
        for member in a, b:
            member.start()
        self.wait(lambda report: "leader" in [m["role"] for m in report["members"]], "a leader")
        fault = self.wait_fault("never-joined", c.peer_url)
        self.assertEqual(fault["member"], "m2")
        wait_for(lambda: self.follow(fault) or True, despite=subprocess.CalledProcessError)

    @causes("same-name")
    def test_two_members_of_one_name(self):
        def rename(name):
            b.stop()
            b.name, b.founders = name, f"{name}={b.peer_url}"
            boot(b)
        a, b = self.start(2)
        rename(a.name)
        self.assertIn("another --name", self.wait_fault("same-name", "are named m0")["fix"])
        rename("other")

    @causes("certificate")
    def test_a_certificate_and_a_ca_that_expire(self):
        member, = self.found(1)
        authority = certs.Authority(str(self.cluster.root), "ca")
        self.secure_peers([member], authority)
        cert, _ = authority.make(member.name, days=29)
        self.cluster.start()
        self.wait_fault("certificate", f"m0 expires within 30 days {cert} is valid until 20")
        self.wait_fault("certificate", authority.cert)
        # The CA expires first. It has its full two days only in the second in which it was made.
        self.assertRegex(self.ctl("status").stdout, r"\nm0 +leader +certificate .* (47 h|2 days) ")
        self.renew(authority, 31)
        authority.make(member.name, days=31)

    @causes("client-port-open", "peer-port-open")
    def test_exposed_ports_that_ask_for_nothing(self):
        member, = self.start(1, "--exposed-ports=client,peer")
        self.wait_fault("client-port-open")
        for command in "user add root:secret", "user grant-role root root", "auth enable":
            self.assertEqual(self.ctl(*command.split()).returncode, 0)
        self.flags += ["--user=root:secret"]
        self.wait(lambda report: [f["kind"] for f in report["faults"]] == ["peer-port-open"], "one")
        self.wait_fault("peer-port-open")
        member.stop()
        member.flags += ["--exposed-ports=client"]
        boot(member)

    @causes("no-compaction", "quota-near", "quota-reached")
    def test_a_store_that_fills_up(self):
        member, = self.start(1, "--quota-backend-bytes=4000000", "--auto-defrag=false")
        member.compresses = False

        def overwrite(n):
            for _ in range(n):
                member.call("kv/put", key=encode("key"), value=encode(os.urandom(50_000).hex()))
            member.call("maintenance/defragment")
        overwrite(5)
        self.wait_healthy()
        while int(member.status()["dbSize"]) < 3_300_000:
            overwrite(1)
        self.follow(self.wait_fault("no-compaction"), member)
        self.wait(lambda report: [f["kind"] for f in report["faults"]] == ["quota-near"], "one")
        self.follow(self.wait_fault("quota-near"))
        self.wait_healthy()
        with self.assertRaisesRegex(Refused, "database space exceeded"):
            while True:
                overwrite(5)
        self.follow(self.wait_fault("quota-reached"))
        self.cluster.put(member, "after")

    @causes("uncompressed")
    def test_a_plain_member_among_compressed_ones(self):
        compressed, plain = self.found(2)
        compressed.flags.append("--compress-values")
        plain.compresses = False
        self.cluster.start()
        for i in range(20):
            self.cluster.put(compressed, f"key/{i}", "some text " * 5000)
        self.follow(self.wait_fault("uncompressed", "m1 has a plain store"), plain)
        self.assertTrue(plain.has_compressed_values())

    @causes("slow-disk")
    def test_a_slow_disk_is_named_even_while_nobody_writes(self):
        require_injector()
        member, = self.found(1, syncs=True, election_ms=5000)
        self.cluster.start(fault="slow", lasting=True, below="/member/wal")
        member.begin_fault()
        for _ in range(4):
            self.cluster.put(member, "key")
        self.wait_fault("slow-disk", "m0")
        self.assertGreaterEqual(self.last["members"][0]["sync_s"], 0.5)
        member.end_fault()
        self.enterContext(writes(member))

    @causes("corrupt")
    def test_the_alarm_corrupt(self):
        member, = self.start(1)
        member.call("maintenance/alarm", action="ACTIVATE", alarm="CORRUPT",
                    memberID=member.status()["header"]["member_id"])
        self.follow(self.wait_fault("corrupt", "the data of m0 differs"))


class OnHosts(Case):
    """`status` runs without flags on a host of `pintle up`."""

    def start_hosts(self, names):
        self.hosts = self.enterContext(Hosts())
        made = self.hosts.cluster(names)
        self.log_in(made[0])
        self.wait_healthy()
        return made

    def log_in(self, host):
        self.flags, self.variables = [], {"PINTLE_STATE_DIR": str(host.state_dir)}

    def status(self, *words):
        """These members sync their logs, so a busy machine may give them that fault."""
        report = super().status(*words)
        report["faults"] = [fault for fault in report["faults"] if fault["kind"] != "slow-disk"]
        return report

    def faults_now(self):
        report = self.status("--command-timeout=60s")
        self.assertEqual(report["unchecked"], [])
        return [(fault["kind"], fault["title"]) for fault in report["faults"]]

    def join(self, command, host, member, *flags):
        self.assertEqual(command,
                         f"ssh {member.address} sudo pintle invite | sudo pintle up --join -")
        host.stop()
        host.up("--join", member.invite(), *flags)

    def run_printed(self, command):
        subprocess.run(command, shell=True, check=True, capture_output=True,
                       env=status_rig.ENVIRONMENT | self.variables)

    def issue(self, host, name, days):
        """A certificate and its key, signed by the cluster's CA for clients."""
        authority = certs.Authority(str(self.hosts.root), "ca")
        for word, path in ("client-ca", authority.cert), ("client-ca-key", authority.key):
            pathlib.Path(path).write_bytes(base64.b64decode(host.record()[word][0]))
        return authority.make(name, days=days)

    def connect(self, host, cert, key, n=1):
        context = ssl.create_default_context(cafile=host.state_dir / "client-ca.crt")
        context.check_hostname = False
        context.load_cert_chain(cert, key)
        context.set_alpn_protocols(["h2"])
        for _ in range(n):
            client = self.enterContext(Connection(host.port, tls=context))
            client.call("/etcdserverpb.KV/Range", message(b"\x0a\x01k"))
        return client

    @causes("no-leader", "repair")
    def test_a_host_without_its_log_that_waits_for_an_absent_one(self):
        a, b, c = self.start_hosts("abc")
        c.wait_voters("abc")
        c.stop()  # so that its store has the latest list of members
        b.kill()
        shutil.rmtree(c.data_dir / "member" / "wal")
        c.launch("up")
        for host in a, c:
            self.log_in(host)
            self.assertRegex(self.wait_fault("repair")["detail"], r"b \(\w+, absent\)")
            fault = self.wait_fault("no-leader", "It waits for b.")
            self.assertIn("`sudo pintle recover`", fault["fix"])
        self.assertIn("under repair", c.run("recover", "--gone=a,b", status=1))
        b.up()

    @causes("no-leader", "former-member", "other-cluster")
    def test_a_majority_that_returns_after_a_recovery(self):
        a, b, c = self.start_hosts("abc")
        b.kill()
        self.wait(lambda report: any("--replace --name b`" in f["fix"] for f in report["faults"]),
                  "the advice to replace b")
        c.kill()
        self.assertIn("`sudo pintle recover`", self.wait_fault("no-leader")["fix"])
        self.assertNotIn("--replace", self.wait_fault("unreachable", "b is")["fix"])
        a.stop()
        a.launch("recover", "--gone=b,c", "--apply").wait_ready()
        self.assertEqual([kind for kind, _ in self.faults_now()], ["keys-left"])

        b.launch("up")  # alone, it has no quorum
        self.wait_fault("former-member", b.url)
        c.up()
        b.wait_ready()
        for self.flags in [], ["--endpoints", a.url]:
            found = [title for kind, title in self.faults_now() if kind == "former-member"]
            self.assertCountEqual([title.split()[-1] for title in found], [b.url, c.url])
        self.wait_fault("other-cluster", "Another running cluster lists a")
        self.log_in(b)
        self.assertIn(f"at {a.url}, run", self.wait_fault("replaced")["fix"])

        self.log_in(a)
        self.join(*self.wait_fault("former-member", b.url)["commands"], b, a)
        self.run_printed(self.wait_fault("former-member", c.url)["fix"].split("`")[1])
        c.stop()
        a.run("up", "--erased=c")

    @causes("no-leader")
    def test_the_learner_of_two_hosts_whose_voter_has_died(self):
        a, b = self.start_hosts("ab")
        wait_for(lambda: any(a.url in line for line in b.record()["member"]), "the record of b")
        a.kill()
        self.log_in(b)
        fault = self.wait_fault("no-leader", "The quorum is lost: no voter answers")
        self.assertIn("`sudo pintle recover`", fault["fix"])
        self.assertEqual([(m["name"], m["role"], m["health"]) for m in self.last["members"]],
                         [("a", "", "unreachable"), ("b", "learner", "no-leader")])
        self.assertEqual(self.last["unchecked"], [])
        b.stop()
        b.launch("recover", "--gone=a", "--apply").wait_ready()
        b.run("up", "--erased=a")

    @causes("quota-reached")
    def test_a_smaller_quota_in_an_override_and_then_live_keys(self):
        def fill_up():
            wait_for(lambda: "space exceeded" in a.ctl(
                "put", f"key{next(names)}", input=os.urandom(200_000).decode("latin-1"),
                encoding="latin-1", status=None), "the alarm")

        names = itertools.count()
        self.hosts = self.enterContext(Hosts())
        a, b = self.hosts.cluster("ab", "--quota-backend-bytes=6000000")
        self.log_in(a)
        override = b.state_dir / "overrides.env"
        override.write_text("ETCD_QUOTA_BACKEND_BYTES=2000000\n")
        b.stop()
        b.up()
        self.assertIn(f"If {override} overrides", self.wait_fault("settings-differ")["fix"])
        fill_up()
        fault = self.wait_fault("quota-reached", "b has reached")
        self.assertIn("the fix for its settings", fault["fix"])
        override.unlink()
        b.stop()
        b.up()
        self.run_printed(*fault["commands"])
        self.wait_healthy()

        fill_up()
        self.wait(lambda report: "Live keys fill it" in str(report["faults"]), "the count")
        raising, disarming = self.wait_fault("quota-reached")["commands"]
        for host in a, b:
            host.stop()
            host.up(raising.removeprefix("sudo pintle up "))
            self.run_printed(disarming)

    @causes("former-member")
    def test_a_member_that_returns_after_a_restore_with_new_cas(self):
        old, = self.start_hosts("a")
        self.wait(lambda report: report["members"][0]["last_backup_s"], "a backup")
        old.stop()
        new = self.hosts.add("b")
        new.launch("restore", old.backups, "--gone=a", "--apply").wait_ready()
        self.log_in(new)
        self.assertEqual(self.faults_now(), [])
        old.up()
        self.assertEqual([kind for kind, _ in self.faults_now()], ["former-member"])
        self.wait_fault("former-member", f"{old.url} It has other CAs")
        old.stop()

    @causes("client-certificate")
    def test_one_expiring_client_among_many(self):
        _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
        a, = self.start_hosts("a")
        good = self.issue(a, "good", 31)
        self.connect(a, *good, n=1001)
        self.connect(a, *self.issue(a, "root", 5))  # as an old connection with a host's root.crt
        self.assertEqual(self.faults_now(), [])

        client = self.connect(a, *self.issue(a, "shop", 29))
        address = "%s:%d" % client.socket.getsockname()
        self.assertNotIn(address, a.ctl("clients", "--limit=1000"))
        self.assertEqual(self.faults_now(), [("client-certificate", (
            f"The certificate of the client shop at {address} expires within 30 days"))])
        self.assertIn("pintle invite --user", self.wait_fault("client-certificate")["fix"])
        self.flags = [f"--endpoints={a.url}", f"--cacert={a.state_dir}/client-ca.crt",
                      f"--cert={good[0]}", f"--key={good[1]}"]
        self.assertEqual(self.faults_now(), [])

        self.log_in(a)
        client.close()
        self.connect(a, *self.issue(a, "shop", 365))

    @causes("never-joined")
    def test_a_join_that_stopped_and_a_host_that_recovered_alone(self):
        a, b = self.start_hosts("ab")
        self.assertEqual([m["role"] for m in self.last["members"]], ["leader", "learner"])
        c = self.hosts.add("c")
        a.ctl("member", "add", "c", "--promote", f"--peer-urls={c.peer_url}")
        self.join(self.wait_fault("never-joined", c.peer_url)["fix"].split("`")[1], c, a)
        a.wait_voters("abc")

        for host in a, b, c:
            host.stop()
        c.launch("recover", "--gone=a,b", "--apply").wait_ready()
        a.launch("up")
        b.up()
        a.wait_ready()
        command = self.wait_fault("replaced")["fix"].split("`")[1].replace("MEMBER", c.address)
        self.assertNotIn("other-cluster", dict(self.faults_now()))
        for host in a, b:
            self.join(command, host, c)
        c.wait_voters("abc")

    @causes("certificate")
    def test_a_certificate_that_cannot_be_renewed(self):
        a, = self.start_hosts("a")
        obstacle = a.state_dir / "peer.crt"  # it is renewed first
        obstacle.unlink()
        obstacle.mkdir()
        for made, name in zip(self.issue(a, "a", 29), ["server.crt", "server.key"]):
            shutil.move(made, a.state_dir / name)
        fault = self.wait_fault("certificate", "server.crt")
        self.assertEqual(fault["commands"], ["sudo journalctl -u pintle -g certificate",
                                             "sudo systemctl restart pintle"])
        obstacle.rmdir()
        a.stop()
        a.up()


class Long(Case):
    @causes("other-cluster")
    def test_a_member_that_was_restored_alone(self):
        a, b, stray = self.start(3)
        self.cluster.put(a, "key")
        backup = str(self.cluster.root / "backup.db")
        self.ctl("snapshot", "save", backup).check_returncode()
        stray.stop()
        shutil.rmtree(stray.data_dir)
        subprocess.run([f"{BINARY_DIR}/bin/pintleutl", "snapshot", "restore", backup,
                        "--data-dir", stray.data_dir], check=True, capture_output=True)
        boot(stray)
        for given in [stray], [a], [stray, a]:
            self.flags = ["--endpoints", ",".join(member.url for member in given)]
            self.wait(lambda report: any(f["commands"] and f["kind"] == "other-cluster"
                                         for f in report["faults"]), "the stray's own report")
        self.assertEqual([m["health"] for m in self.last["members"]],
                         ["serving", "serving", "other-cluster"])
        self.follow(self.wait_fault("other-cluster", "m2"), stray)
        self.cluster.verify()

    @causes("wrong-address")
    def test_a_member_that_advertises_the_address_of_another(self):
        a, b = self.found(2)
        b.flags.append(f"--advertise-client-urls={a.url}")
        self.cluster.start()
        self.wait_fault("wrong-address", "m1")
        self.flags = ["--endpoints", f"{a.url},{b.url}"]

    @causes("no-status")
    def test_a_login_without_a_quorum(self):
        a, b = self.start(2, "--bcrypt-cost=4")
        for words in "user add root:pw", "user grant-role root root", "auth enable":
            self.ctl(*words.split()).check_returncode()
        self.flags += ["--user", "root:pw"]
        b.kill()
        self.wait_fault("no-leader")
        self.follow(self.wait_fault("no-status"), a)
        boot(b)

    @causes("cut-off")
    def test_a_member_whose_certificate_the_others_refuse(self):
        members = self.found(3, "--peer-client-cert-auth")
        authority = certs.Authority(str(self.cluster.root), "ca")
        self.renew(authority, 365)
        self.secure_peers(members, authority)
        self.cluster.start()
        members[2].stop()
        certs.Authority(str(self.cluster.root), "other").make("m2", days=365)
        boot(members[2])
        self.follow(self.wait_fault("cut-off", "m2"), members[2])
        authority.make("m2", days=365)

    def hang_a_follower(self, election_ms):
        require_injector()
        self.found(3, syncs=True, election_ms=election_ms)
        self.cluster.start(fault="hang", lasting=True, below="/member/wal")
        leader = self.cluster.leader()
        victim = self.cluster.others(leader)[0]
        victim.begin_fault()
        self.enterContext(writes(leader))
        return leader, victim

    @causes("unhealthy", "repair")
    def test_a_disk_that_hangs(self):
        _, victim = self.hang_a_follower(500)
        self.wait_fault("unhealthy", f"{victim.name} is unhealthy: its disk hangs")
        self.follow(self.wait_fault("repair", "repair of disk"), victim)
        victim.end_fault()

    @causes("behind")
    def test_a_member_that_falls_behind(self):
        """With this election timeout, the member calls its disk hung only after a minute."""
        leader, victim = self.hang_a_follower(20000)
        with writes(leader, n_threads=8, pause_s=0):
            self.wait_fault("behind", victim.name)
        victim.end_fault()

    @causes("disks-full")
    def test_full_disks(self):
        member, = self.found(1)
        mount(self.cluster, 200)
        self.cluster.start()
        fill(member)
        with writes(member):
            self.wait_fault("disks-full")
        free(member)

    @causes("lease-stuck")
    def test_a_lease_that_is_too_large_to_revoke(self):
        member, = self.found(1)
        mount(self.cluster, 400)
        self.cluster.start()

        def renew():
            return "TTL" in member.insist("lease/keepalive", ID=7)["result"]
        member.insist("lease/grant", ID=7, TTL=6)
        for i in range(60):
            member.insist("kv/put", key=encode(f"{i}{'x' * 500_000}"), lease=7)
            renew()
        wait_for(lambda: renew() and int(member.status()["dbSizeInUse"]) > 30_000_000)
        disk = os.statvfs(member.volume)
        with open(f"{member.volume}/filler", "wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, disk.f_bavail * disk.f_frsize - (36 << 20))
        self.follow(self.wait_fault("lease-stuck", "0000000000000007"))
        free(member)

    @causes("backup-fails")
    def test_a_disk_for_backups_that_has_turned_read_only(self):
        member, = self.start(1, "--snapshot-schedule=1s")
        self.wait(lambda report: report["members"][0]["last_backup_s"], "a backup")
        folder = f"{member.data_dir}/backups"
        subprocess.run(["mount", "-o", "bind,ro", folder, folder], check=True)
        self.follow(self.wait_fault("backup-fails", "m0"), member)
        subprocess.run(["umount", "--lazy", folder], check=True)

    @causes("backup-space")
    def test_a_quota_that_leaves_the_backups_no_room(self):
        member, = self.found(1, "--snapshot-schedule=6h", "--snapshot-archive-log")
        settings = pathlib.Path(f"{member.volume}.env")
        settings.write_text(f"ETCD_QUOTA_BACKEND_BYTES={10 ** 15}\n")
        boot(member)
        member.wait_ready()
        for i in range(35):
            self.cluster.put(member, f"blob/{i}", base64.b64encode(os.urandom(10 ** 6)).decode())
        fault = self.wait_fault("backup-space", "m0 lacks 2.0 PB of disk space")
        self.assertIn("lower the quota with ETCD_QUOTA_BACKEND_BYTES", fault["fix"])
        settings.write_text(f"ETCD_QUOTA_BACKEND_BYTES={10 ** 8}\n")
        run_on(member, "sudo systemctl restart pintle")
        self.wait(lambda report: (report["members"][0]["backups"] or {}).get("known"), "a report")

    @causes("no-backup")
    def test_a_folder_for_backups_that_is_a_file(self):
        member, = self.start(1, "--snapshot-schedule=1s")
        self.wait(lambda report: report["members"][0]["last_backup_s"], "a backup")
        folder = pathlib.Path(member.data_dir, "backups")
        folder.rename(folder.with_name("moved"))
        folder.touch()
        fault = self.wait_fault("no-backup", f"m0 has no usable backup in {folder}")
        self.assertEqual(self.last["faults"], [fault])
        folder.unlink()
        self.follow(fault, member)
        self.wait(lambda report: report["members"][0]["last_backup_s"], "a new backup")

    def start_with_bucket(self, fault, schedule):
        self.s3 = self.enterContext(S3Server())
        self.proxy = self.enterContext(FaultyProxy(self.s3, fault))
        member, = self.found(1, f"--snapshot-url={self.proxy.url('store')}",
                             f"--snapshot-schedule={schedule}")
        with open(f"{member.volume}.env", "w") as settings:
            settings.writelines(f"{name}={value}\n" for name, value in self.s3.env().items()
                                if name.startswith("AWS_"))
        boot(member)
        return member.wait_ready()

    @causes("bucket-unknown", "bucket-fails", "bucket-lags", "bucket-backup-missed")
    def test_a_bucket_that_refuses_the_keys(self):
        refusal = error_reply(403, "AccessDenied")
        member = self.start_with_bucket(lambda _: refusal, "5s")
        self.enterContext(writes(member, pause_s=1))
        self.follow(self.wait_fault("bucket-unknown"), member)
        self.proxy.fault = None
        self.wait_healthy()
        self.proxy.fault = lambda request: request.command in ("PUT", "POST") and refusal
        self.follow(self.wait_fault("bucket-fails", "m0 cannot upload to the bucket"), member)
        self.follow(self.wait_fault("bucket-lags", "are not in the bucket"), member)
        self.follow(self.wait_fault("bucket-backup-missed"), member)
        self.proxy.fault = None

    @causes("bucket-unencrypted")
    def test_plain_backups_that_nobody_has_chosen(self):
        def restart_with(flag):
            member.stop()
            member.flags += [flag]
            boot(member)

        member = self.start_with_bucket(None, "6h")
        wait_for(lambda: "/snapshots/" in str(self.s3.names("store/")), "a backup")
        restart_with("--snapshot-require-encryption")
        self.wait_fault("bucket-unencrypted", "m0")
        restart_with("--snapshot-unencrypted")

    @causes("bucket-holes")
    def test_a_piece_of_the_log_that_was_removed(self):
        member = self.start_with_bucket(None, "6h")

        def pieces():
            return [name for name in self.s3.names("store/") if "/log/" in name]
        with writes(member, pause_s=0.5):
            wait_for(lambda: len(pieces()) >= 4, "pieces", pause_max_s=1)
        member.stop()
        self.s3.delete(pieces()[-2])
        shutil.rmtree(f"{member.data_dir}/backups")
        boot(member)
        self.wait_fault("bucket-holes")
        member.stop()
        member.flags += ["--snapshot-schedule=1s", "--snapshot-retention=1"]  # as time would
        boot(member)
        self.enterContext(writes(member, pause_s=0.5))


if not SOAK:
    del Long

if __name__ == "__main__":
    if SOAK and INSIDE not in os.environ:
        if subprocess.run(["unshare", "-m", "true"], capture_output=True).returncode != 0:
            sys.exit(SKIPPED)
        os.execvpe("unshare", ["unshare", "-m", sys.executable, *sys.argv],
                   os.environ | {INSIDE: "1"})
    unittest.main()
