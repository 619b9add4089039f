"""The blocks of the store's guide, and the cases that run them as printed.

soak/test_store_guide.py runs the cases under the stand-in for systemd, and
tests/install/store-guide on Debian hosts with the packages.
"""
import datetime
import json
import pathlib
import re
import shlex
import textwrap
import time

from rigs import lan, plane_config
from fixtures import bucket
from rigs.harness import ROOT, upstream, wait_for, wait_to_pass

NAMES = "abcde"
EXAMPLE_TIME = "2026-12-25T06:30:00Z"


def blocks(page, heading, language="sh"):
    """The blocks between that heading and the next one."""
    text = pathlib.Path(ROOT, page).read_text("utf-8")
    section = re.search(rf"^##+ {re.escape(heading)}\n(.*?)(?=^##|\Z)", text, re.M | re.S)[1]
    return [textwrap.dedent(block)
            for block in re.findall(rf"^ *```{language}\n(.*?)^ *```", section, re.M | re.S)]


def fill(block, values):
    """Puts the reader's own values in the place of the page's examples."""
    for example, value in values.items():
        assert example in block, f"the page no longer has {example}"
        block = block.replace(example, value)
    return block


def run(host, block):
    return host.sh(f"set -e; export PATH=$HOST_HOME/bin:/usr/local/bin:$PATH\n{block}")


def refused(host, block):
    """All that a block prints, whose last command has to fail."""
    return run(host, f"exec 2>&1; if {block.strip()}\nthen exit 1; fi")


GUIDE, BACKUP, SECURITY = "docs/operations.md", "docs/backup.md", "docs/security.md"
USE, SIZING = "docs/use.md", "docs/sizing.md"
FOUND, JOIN, SAVE_INVITATION = blocks(GUIDE, "Set up the cluster")
(CHECK,) = blocks(GUIDE, "Check the cluster")
(PUT,), (WATCH,), (TXN,), (LEASE,), (LOCK,), (HOLDER,) = (blocks(USE, heading) for heading in (
    "Put and get", "Watch", "Transactions", "Leases", "Locks", "Find who holds a lock"))
REMOVE, ERASE = blocks(GUIDE, "Remove a member")
(CONFIGURE,) = blocks(GUIDE, "Configure")
REPLACE, HEAL = blocks(GUIDE, "Replace a member")
(CONVERT,) = blocks(SIZING, "Turn compression on")
(CLEAR_ALARM,) = blocks(SIZING, "Clear the space alarm")
(SAVE,) = blocks(BACKUP, "Save a snapshot")
MAKE_KEY, CREDENTIALS, UPLOAD, VERIFY = blocks(BACKUP, "Copy backups to a bucket")
PLAN, RESTORE, REJOIN = blocks(BACKUP, "Point-in-time recovery")
(RESTORE_SNAPSHOT,) = blocks(BACKUP, "Restore a snapshot")
(RESTORE_BLANK,) = blocks(BACKUP, "Restore on a blank host")
UNDO, DISCARD = blocks(BACKUP, "Undo a restore")
SURVEY, RECOVER = blocks(BACKUP, "Recover a lost quorum")
INVITE, APPLICATION = blocks(USE, "Connect an application")
(JSON_CLIENT,) = blocks(USE, "JSON over HTTP")
(REVOKE,) = blocks(SECURITY, "Revoke an application")
INVITE_KUBE, KUBE_APISERVER = blocks(USE, "kube-apiserver")
NEW_CAS, TAKE_CAS, DROP_CAS = blocks(SECURITY, "Replace the CAs")
STOP = "sudo systemctl stop pintle"


class RouterBucket(bucket.S3Server):
    """It listens on all addresses of the test's own network namespace, which is the router."""

    def flags(self):
        return [*super().flags(), "-s3.ip.bind=0.0.0.0"]

    def fill(self, block):
        block = block.replace("https://s3.example.net", f"http://192.0.2.254:{self.port}")
        return re.sub(r"\bKEY_ID\b", bucket.KEY_ID, block).replace("SECRET_KEY", bucket.SECRET)


class Steps:
    """For a TestCase that has blank_host(name, number): a running host with the store installed."""

    n_commands = 0

    def follow(self, block, *hosts):
        """Runs a block on the hosts at once. A command is what a reader enters at one prompt."""
        self.n_commands += len(hosts) * len(re.findall(r"\n|;|&&", block.replace("\\\n", "")))
        return "".join(lan.at_once(lambda host: run(host, block), hosts))

    def counted(self):
        count, self.n_commands = self.n_commands, 0
        return count

    def blank_hosts(self, names, first_number=1):
        return lan.at_once(lambda pair: self.blank_host(pair[1], pair[0]),
                           list(enumerate(names, first_number)))

    def cluster(self, names=NAMES):
        first, *others = hosts = self.blank_hosts(names)
        self.follow(FOUND, first)
        self.follow(JOIN, *others)
        self.check(first, names)
        return hosts

    def check(self, host, names=NAMES, may_have=()):
        def is_whole():
            said = run(host, f"exec 2>&1\n{CHECK.strip()} || true")
            # A busy machine's disk is a true fault.
            self.assertLessEqual(set(re.findall(r"(?m)^Fault: (?:\w+ )?(.*)", said)),
                                 {"has a slow disk.", *may_have}, said)
            self.assertNotIn("Not checked", said)
            voters = re.findall(r"(?m)^(\w+) +(?:leader|follower) ", said)
            self.assertEqual(sorted(voters), list(names), said)

        wait_to_pass(is_whole, f"the members {names}")

    def put(self, host, value):
        """Returns the revision."""
        said = run(host, f"sudo pintlectl put greeting {value} -w json")
        return json.loads(said)["header"]["revision"]

    def assert_greeting(self, value, *hosts):
        for host in hosts:
            self.assertEqual(run(host, f"sudo pintlectl --endpoints https://{host.address}:2379 "
                                       "get greeting --print-value-only"), f"{value}\n")

    def member_ids(self, host):
        listed = json.loads(run(host, "sudo pintlectl member list -w json"))["members"]
        return {member["name"]: member["ID"] for member in listed}

    def await_backup(self, host, folder="/var/backups/pintle"):
        wait_to_pass(lambda: run(host, rf"sudo ls {folder} | grep '\.db\.zst$'"), "a backup")

    def copy(self, name, source, target):
        text = run(source, f"cat {name}")
        run(target, f"umask 077; printf %s {shlex.quote(text)} >{name}")


class Cases(Steps):

    def test_five_members_take_five_commands_and_serve_the_first_steps(self):
        a, b, c, d, e = self.cluster()
        self.assertEqual(self.counted(), 5)
        self.assertEqual(run(a, PUT), "OK\n/shop/price\n10\n")
        run(b, f"({WATCH}) >watched 2>&1 </dev/null &")
        wait_for(lambda: "PUT" in run(b, "sudo pintlectl put /shop/a 1; cat watched"), "the watch")
        self.assertEqual(run(c, TXN).split(), ["SUCCESS", "OK"])
        self.assertEqual(run(c, TXN).split(), ["FAILURE", "/shop/price", "12"])
        self.assertRegex(run(c, LEASE), r"^OK\nlease \w+ keepalived with TTL\(60\)\n$")
        self.assertEqual(run(c, LOCK), "only one at a time\n")
        wait_to_pass(lambda: self.assertRegex(
            run(b, "cat watched"), r"(?s)PUT\n/shop/price\n12\n.*DELETE\n/shop/deploy/"),
                     "the events")
        run(c, "sudo pintlectl lock /shop/deploy sleep 600 >/dev/null 2>&1 </dev/null &")
        wait_to_pass(lambda: self.assertRegex(
            run(a, HOLDER), rf"(?m)^root@{c.address}:\d+ +/shop/deploy/"), "the lock's holder")
        self.assertIn("--quota-backend-bytes=8589934592", run(c, CONFIGURE))
        for host in a, b, d, e:
            self.assertIn("--quota-backend-bytes=8589934592", run(host, "sudo pintle up"))
        self.check(a)
        self.assertIn("Finished defragmenting", run(a, CONVERT))
        self.assertIn("compacted revision", run(a, CLEAR_ALARM))
        removed = wait_to_pass(lambda: run(a, REMOVE), "the removal")
        self.assertIn("removed from cluster", removed)
        wait_for(lambda: run(e, "systemctl show --value -p MainPID pintle") == "0\n", "its exit")
        run(e, ERASE)
        self.check(a, "abcd")
        run(e, JOIN)
        self.check(e)

    def test_the_service_can_write_where_its_backups_go(self):
        (a,) = self.cluster("a")
        run(a, "cd /var/backups; sudo mkdir -p disk/lost+found shared; sudo touch shared/file")
        self.assertIn("reboot", refused(a, "sudo pintle up --snapshot-dir /tmp/backups"))
        for path in "/var/backups/shared", "/var/backups/shared/file":
            self.assertIn("cannot write", refused(a, f"sudo pintle up --snapshot-dir {path}"))
            self.assertEqual(run(a, f"stat -c %U {path}"), "root\n")
        run(a, f"{STOP}; sudo rm -r /var/backups/pintle; sudo pintle up")
        self.await_backup(a)
        run(a, "sudo pintle up --snapshot-dir /var/backups/disk")
        self.await_backup(a, "/var/backups/disk")

    def test_the_data_may_be_elsewhere_and_its_links_do_not_lead_root(self):
        a = self.blank_host("a", 1)
        data, victim = "/var/backups/data", "/var/backups/victim"
        run(a, f"sudo mkdir {data}; sudo touch {data}/other; echo sound | sudo tee {victim}")
        self.assertIn("has other files", refused(a, f"sudo pintle up --data-dir {data}"))
        run(a, f"sudo rm {data}/other; sudo pintle up --data-dir {data}")
        self.put(a, "hello")
        run(a, f"{STOP}; sudo ln -s {victim} {data}/MOVING-OUT.tmp")
        self.assertIn("MOVING-OUT", refused(a, "sudo pintle recover --apply"))
        self.assertEqual(run(a, f"sudo cat {victim}"), "sound\n")
        run(a, f"sudo rm -f {data}/MOVING-OUT.tmp; sudo pintle recover --apply")
        self.assert_greeting("hello", a)

    def test_a_replacement_takes_one_command(self):
        a, b, c, d, e = self.cluster()
        self.put(a, "hello")
        ids = self.member_ids(a)
        run(b, HEAL)
        self.check(a)
        c.power_off()
        c = self.blank_host("c", 3)
        self.counted()
        self.assertIn("heals under that member's id", self.follow(REPLACE, c))
        self.assertEqual(self.counted(), 1)
        run(a, "sudo pintle up --erased c")
        self.check(a)
        self.assertEqual(self.member_ids(a), ids)
        d.power_off()
        d = self.blank_host("d", 14)
        self.assertIn("add --replace", refused(d, JOIN))
        self.assertIn("still has the keys of the CAs", self.follow(REPLACE, d))
        self.assertEqual(self.counted(), 1)
        run(a, "sudo pintle up --erased d")
        self.check(a)
        self.assertNotEqual(self.member_ids(a)["d"], ids["d"])
        e.number = 15
        run(e, f"""sudo ip address flush dev eth0 scope global
            sudo ip address add {e.address}/24 dev eth0; sudo pintle up --address {e.address}""")
        self.check(a)
        self.assert_greeting("hello", a, b, c, d, e)

    def test_a_restore_takes_six_commands_and_can_be_undone(self):
        a, *others = hosts = self.cluster()
        self.await_backup(a)
        self.put(a, "good")
        # The archived log has the time of a write to within a few seconds.
        time.sleep(4)
        now = datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")
        time.sleep(2)
        last = self.put(a, "bad")
        self.assertIn("old members still answer", refused(a, fill(RESTORE, {EXAMPLE_TIME: now})))
        self.follow(STOP, *hosts)
        self.counted()
        self.assertIn("Nothing was changed", self.follow(fill(PLAN, {EXAMPLE_TIME: now}), a))
        said = self.follow(fill(RESTORE, {EXAMPLE_TIME: now}), a)
        self.follow(REJOIN, *others)
        self.assertEqual(self.counted(), 6)
        self.check(a)
        self.assert_greeting("good", *hosts)
        restored = self.put(a, "dropped")
        self.assertGreater(restored, last)

        self.follow(STOP, *hosts)
        history = re.search(r"aside in /var/lib/pintle/member\.(\w+)", said)[1]
        run(a, fill(UNDO, {"HISTORY": history}))
        history = re.search(r"add --discard (\w+)", refused(others[0], REJOIN))[1]
        self.follow(fill(DISCARD, {"HISTORY": history}), *others)
        self.check(a)
        self.assert_greeting("bad", *hosts)
        self.assertGreater(self.put(a, "later"), restored)

    def test_a_snapshot_is_restored_and_a_lost_quorum_recovered(self):
        a, b, *lost = hosts = self.cluster()
        self.put(a, "saved")
        self.assertIn("sound", run(a, SAVE))
        self.put(a, "dropped")
        self.follow(STOP, *hosts)
        run(a, RESTORE_SNAPSHOT)
        self.follow(REJOIN, *hosts[1:])
        self.check(a)
        self.assert_greeting("saved", *hosts)

        self.put(a, "later")
        self.assert_greeting("later", a)
        lan.at_once(lambda host: host.power_off(), lost)
        self.follow(STOP, a, b)
        for host, survey in (a, SURVEY), (b, fill(SURVEY, {"--gone b,": "--gone a,"})):
            self.assertRegex(run(host, survey), r"ends at term \d+ and index \d+")
        run(a, RECOVER)
        hosts = [a, b, *self.blank_hosts("cde", 3)]
        self.follow(JOIN, *hosts[1:])
        run(a, "sudo pintle up --erased c,d,e")
        self.check(a)
        self.assert_greeting("later", *hosts)

    def test_blank_hosts_restore_from_a_bucket(self):
        s3 = self.enterContext(RouterBucket())
        desk = self.blank_host("desk", 100)
        a, *_ = hosts = self.cluster("abc")
        run(a, INVITE)
        public = re.search(r"age1\w+", run(desk, "exec 2>&1\n" + MAKE_KEY))[0]
        for host in hosts:
            run(host, s3.fill(CREDENTIALS + fill(UPLOAD, {"age1...": public})))
        self.check(a, "abc")
        run(desk, SAVE_INVITATION)
        revision = self.put(a, "last")
        wait_for(lambda: any(int(found) >= revision for found
                             in re.findall(r"-r(\d+)-", " ".join(s3.names()))), "the upload")
        wait_to_pass(lambda: run(desk, s3.fill(VERIFY)), "a bucket that can be restored")
        run(desk, "mkdir shop")
        for name in "ca", "cert", "key":
            self.copy(f"shop/{name}.pem", a, desk)
        lan.at_once(lambda host: host.power_off(), hosts)

        a, *others = hosts = self.blank_hosts("abc")
        self.follow(s3.fill(CREDENTIALS), *hosts)
        for name in "cluster.invitation", "backup.key":
            self.copy(name, desk, a)
        run(a, fill(RESTORE_BLANK, {",d,e": ""}))
        self.follow(JOIN, *others)
        run(a, "sudo pintle up --erased b,c")
        self.check(a, "abc")
        self.assert_greeting("last", *hosts)
        run(desk, f"pintlectl --endpoints https://{a.address}:2379 --cacert shop/ca.pem "
                  "--cert shop/cert.pem --key shop/key.pem put /shop/again 1")

    def test_applications_are_invited_and_revoked_and_the_cas_replaced(self):
        a, *others = self.cluster("abc")
        user = re.search(r"shop\+\w+", run(a, INVITE))[0]
        self.assertEqual(run(a, APPLICATION), "OK\n")
        self.assertIn("permission denied", refused(a, fill(APPLICATION, {"put /shop/": "put /"})))
        answer = json.loads(run(a, JSON_CLIENT).splitlines()[-1])
        self.assertEqual([pair["value"] for pair in answer["kvs"]], ["aGVsbG8="])
        self.assertIn(f"{user}\n", run(a, fill(REVOKE, {"shop+1f2e3d4c": user})))
        self.assertIn("permission denied", refused(a, APPLICATION))

        run(a, f"mv shop revoked\n{INVITE}cp -r shop old; sed -i s,/shop/,/old/, old/env")
        run(a, "sudo pintle invite >old.invitation")
        for host, block in (a, NEW_CAS), *((host, TAKE_CAS) for host in others):
            run(host, block)
            self.check(a, "abc", ["replacement of the CAs is unfinished.", "lacks the new CAs."])
            run(a, APPLICATION)
        run(a, f"rm -r shop\n{INVITE}")
        run(a, APPLICATION)
        run(a, DROP_CAS)
        self.check(a, "abc")
        run(a, APPLICATION)
        self.assertIn("certificate", refused(a, fill(APPLICATION, {"shop/env": "old/env"})))
        d = self.blank_host("d", 4)
        self.copy("old.invitation", a, d)
        self.assertIn("CAs", refused(d, "sudo pintle up --join old.invitation"))

    def test_kube_apiserver_works_as_an_invited_user(self):
        program = upstream("kube-apiserver")
        a, *_ = self.cluster("abc")
        run(a, INVITE_KUBE + f"""echo secret,admin,admin,system:masters >tokens
            openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=api -keyout api.key -out api.crt \\
              -addext subjectAltName=IP:{a.address}; cp api.key sa.key""")
        flags = plane_config.apiserver_flags(".", 6443, "tokens", address=a.address)
        command = fill(KUBE_APISERVER, {"kube-apiserver": shlex.join([program, *flags])})
        run(a, f"({command}) >apiserver.log 2>&1 </dev/null &")
        curl = ("curl -fsSN --cacert api.crt -H 'Authorization: Bearer secret' "
                f"-H 'Content-Type: application/json' https://{a.address}:6443")
        wait_to_pass(lambda: run(a, f"{curl}/readyz"), "kube-apiserver")
        here = f"{curl}/api/v1/namespaces/default"
        wait_to_pass(lambda: run(a, here), "the namespace")
        run(a, f"{here}/configmaps?watch=1 >watched 2>&1 </dev/null &")
        run(a, f"""{here}/configmaps -d '{{"metadata": {{"name": "shop"}}}}'""")
        run(a, f"""{here}/events -d '{{"metadata": {{"name": "leased"}},
            "involvedObject": {{"namespace": "default"}}}}'""")
        stored = run(a, "sudo pintlectl get /registry/configmaps/default/shop -w json")
        made = json.loads(run(a, f"{here}/configmaps/shop"))["metadata"]["resourceVersion"]
        self.assertEqual(json.loads(stored)["kvs"][0]["mod_revision"], int(made))

        self.assertIn("permission denied", refused(a, f". kube/env; pintlectl compaction {made}"))
        run(a, f"sudo pintlectl compaction {made}")
        self.assertEqual(len(json.loads(run(a, f"{here}/configmaps"))["items"]), 1)
        run(a, f"{here}/configmaps/shop -X DELETE")
        wait_for(lambda: "DELETED" in run(a, "cat watched"), "the watch")
        self.assertRegex(run(a, f"{curl}/metrics"), r"(?m)^apiserver_storage_size_bytes\S* [1-9]")
        run(a, f"{curl}/readyz")
        self.assertNotRegex(run(a, "cat apiserver.log"), r"(?i)permission ?denied")
