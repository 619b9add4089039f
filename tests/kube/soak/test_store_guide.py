"""The README and the store's guides, by the commands that they print, on the hosts of lan.py.

The store runs as its own user, under the stand-in for systemd. apt-get does not run: the programs
come from an archive that is made here. tests/install/store-guide runs the same cases of
rigs/store_guide.py with the packages, under real systemd, sudo and ssh.
"""
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import tarfile
import sys

from rigs import lan, store_guide
import releases
from rigs.harness import PINTLE_KUBE, ROOT, wait_for, wait_to_pass
from rigs.store_guide import RouterBucket, blocks, fill, run

PROGRAMS = "pintle", "pintlectl", "pintleutl"
ARCHIVE = "pintle-0.0-linux-amd64.tar.gz"
EXAMPLE = "NAME=a IP=192.0.2.1"
# What systemd does for the unit's User and StateDirectory.
DROP_IN = """[Service]
ExecStartPre=+install -d -o pintle -m 700 /var/lib/pintle /var/lib/pintle-state
X-User=pintle
"""
# `ssh HOST COMMAND` gives the command to the agent of the running host of that name.
SSH = f"""#!{sys.executable} -S
import glob, json, os, socket, sys
link = socket.socket(socket.AF_UNIX)
link.connect(*glob.glob(f"{{os.path.dirname(os.environ['HOST_HOME'])}}/{{sys.argv[1]}}-*/agent"))
link.sendall(json.dumps(["PATH=/usr/local/bin:$PATH; " + " ".join(sys.argv[2:]), 120]).encode())
link.shutdown(socket.SHUT_WR)
status, output, errors = json.load(link.makefile())
sys.stdout.write(output)
sys.stderr.write(errors)
sys.exit(status)
"""

BY_HAND, OWN = "docs/by-hand.md", "docs/own-certificates.md"
CAS, CERTIFICATES, INSTALL_CERTIFICATES = blocks(OWN, "Make the certificates")
(AUTHENTICATION,) = blocks(OWN, "Enable authentication")
(APPLICATION,) = blocks(OWN, "Give an application a certificate")
FILES, FOUND_OWN = blocks(OWN, "Found a cluster")
(JOIN_OWN,) = blocks(OWN, "Add or replace a host")
(RESTORE_OWN,) = blocks(OWN, "Restore and recover")
SETTINGS, START, CLIENT, EXISTING = blocks(BY_HAND, "Bootstrap three members")
ANNOUNCE, JOIN = blocks(BY_HAND, "Add a member")
(EMPTY,) = blocks(BY_HAND, "Replace a member")
SCHEDULE, UPLOAD = blocks(BY_HAND, "Scheduled backups")
SET_ASIDE, RESTORE, START_RESTORED, HASHES = blocks(BY_HAND, "Restore a snapshot")
(RESTORE_BUCKET,) = blocks(BY_HAND, "Restore from a bucket")
SURVEY, RECOVER = blocks(BY_HAND, "Recover a lost quorum")
_, UPGRADE = blocks("docs/install.md", "The store")
# That page tells its reader to leave out sudo in the blocks of the others.
CHECK, REMOVE, CLEAR_ALARM, SAVE = (
    fill(block, {"sudo pintlectl": "pintlectl"})
    for block in (store_guide.CHECK, store_guide.REMOVE, store_guide.CLEAR_ALARM, store_guide.SAVE))


class Case(lan.TestCase):

    def setUp(self):
        super().setUp()
        with tarfile.open(f"{self.folder}/{ARCHIVE}", "w:gz", compresslevel=0,
                          dereference=True) as archive:
            for program in PROGRAMS:
                archive.add(f"{os.path.dirname(PINTLE_KUBE)}/{program}", f"pintle/bin/{program}")

    def installed(self, host):
        """Gives a running host what an installation of the store leaves."""
        pathlib.Path(host.home, "bin/sudo").write_text('#!/bin/sh\nexec "$@"\n', "ascii")
        pathlib.Path(host.home, "bin/ssh").write_text(SSH, "utf-8")
        shutil.copy(f"{self.folder}/{ARCHIVE}", host.home)
        run(host, f"""chmod +x bin/sudo bin/ssh
            mount -t tmpfs backups /var/backups
            id pintle || useradd --system --no-log-init --user-group pintle
            tar xf {ARCHIVE} -C /usr/local --strip-components=1
            cp {ROOT}/tools/systemd/pintle.default /etc/default/pintle
            mkdir -p /etc/systemd/system/pintle.service.d
            echo {shlex.quote(DROP_IN)} >/etc/systemd/system/pintle.service.d/user.conf""")
        return host


class Readme(Case):

    def test_the_store_and_then_kubernetes_run_on_one_host(self):
        host = self.installed(self.make_host("a", pods=True).boot())
        start, restore = blocks("README.md", "Run the store")
        run(host, start)
        run(host, "pintlectl del greeting")
        run(host, restore)
        self.assertEqual(run(host, "pintlectl get greeting"), "greeting\nhello\n")
        for block in blocks("README.md", "Run Kubernetes"):
            run(host, re.sub(r"(?m)^sudo apt-get install .*", "", block))
        self.assertEqual(host.ready(), ["a"])


class Guide(store_guide.Cases, Case):

    def blank_host(self, name, number):
        return self.installed(self.host(name, number))


class WithCas(Case):

    def setUp(self):
        super().setUp()
        self.desk = self.installed(self.host("desk", 100))
        run(self.desk, CAS)

    def copy(self, name, host):
        subprocess.run(["cp", "-r", f"{self.desk.home}/{name}", host.home], check=True)

    def certify(self, name, host):
        run(self.desk, fill(CERTIFICATES, {EXAMPLE: f"NAME={name} IP={host.address}"}))
        self.copy(f"tls-{name}", host)
        run(host, INSTALL_CERTIFICATES)
        return host


class OwnCertificates(WithCas, store_guide.Steps):

    def bring_up(self, name, number, block, *files):
        host = self.certify(name, self.installed(self.host(name, number)))
        for each in "root.pem", "root.key", *files:
            self.copy(each, host)
        run(host, FILES + block)
        return host

    def test_a_cluster_is_founded_renewed_and_restored_on_blank_hosts(self):
        a = self.bring_up("a", 1, FOUND_OWN)
        b, c = self.bring_up("b", 2, JOIN_OWN), self.bring_up("c", 3, JOIN_OWN)
        self.check(a, "abc")
        for_app = "".join(re.findall(r"(?m)^.* app\b.*\n", AUTHENTICATION))
        run(a, f"yes hunter2 | {{\n{for_app}}}")
        self.assertEqual(run(self.desk, APPLICATION), "OK\n")

        self.certify("b", b)
        served = f"openssl s_client -connect {b.address}:2379 </dev/null | openssl x509"
        wait_to_pass(lambda: self.assertEqual(run(self.desk, served),
                                              run(self.desk, "cat tls-b/client.pem")), "a renewal")
        c.power_off()
        c = self.bring_up("c", 3, f"{JOIN_OWN.strip()} --replace")
        self.check(a, "abc")

        self.put(a, "saved")
        self.assertIn("sound", run(a, store_guide.SAVE))
        run(self.desk, f"{store_guide.SAVE_INVITATION}cp {a.home}/backup.db .")
        lan.at_once(lan.Host.power_off, [a, b, c])
        a = self.bring_up("a", 1, RESTORE_OWN, "backup.db", "cluster.invitation")
        b, c = self.bring_up("b", 2, JOIN_OWN), self.bring_up("c", 3, JOIN_OWN)
        self.check(a, "abc")
        self.assert_greeting("saved", a, b, c)
        self.assertEqual(run(self.desk, APPLICATION), "OK\n")


class ByHand(WithCas):

    def ctl(self, block):
        return run(self.desk, CLIENT + block)

    def prepare(self, name, number):
        """Steps 1 to 3 of the bootstrap."""
        host = self.certify(name, self.installed(self.host(name, number)))
        run(host, fill(SETTINGS, {EXAMPLE: f"NAME={name} IP={host.address}"}))
        return host

    def bootstrap(self, program=None):
        members = [self.prepare(name, number) for number, name in enumerate("abc", 1)]
        for host in members:
            if program:
                run(host, f"install {program} /usr/local/bin/pintle")
            run(host, START)
        self.check("abc")
        for host in members:
            run(host, EXISTING)
        self.ctl("pintlectl put greeting hello")
        return members

    def check(self, names):
        def is_whole():
            # A busy machine's disk is a true fault, and the last release does not report its CAs.
            said = self.ctl(f"exec 2>&1\n{CHECK.strip()} || true")
            self.assertLessEqual(set(re.findall(r"(?m)^Fault: (?:\w+ )?(.*)", said)),
                                 {"has a slow disk."}, said)
            voters = re.findall(r"(?m)^(\w+) +(?:leader|follower) ", said)
            self.assertEqual(sorted(voters), list(names), said)

        wait_to_pass(is_whole, f"the members {names}")

    def assert_greeting(self, text, host):
        self.assertEqual(self.ctl(f"ETCDCTL_ENDPOINTS=https://{host.address}:2379 "
                                  "pintlectl get greeting --print-value-only"), f"{text}\n")

    def change_members(self, block):
        """A change is refused until the members have been connected for five seconds."""
        return wait_to_pass(lambda: self.ctl(block), "the change of members")

    def add_d(self):
        host = self.prepare("d", 4)
        printed = re.search(r"ETCD_INITIAL_CLUSTER=.*", self.change_members(ANNOUNCE))[0]
        run(host, fill(JOIN, {re.search(r"ETCD_INITIAL_CLUSTER=.*", JOIN)[0]: printed}))
        return host

    def start_restored(self, members, greeting):
        for host in members:
            run(host, START_RESTORED)
        self.check("abc")
        hashes = re.findall(r"(?m)^https://\S+, (\d+)", self.ctl(HASHES))
        self.assertEqual((len(hashes), len(set(hashes))), (3, 1))
        self.assert_greeting(greeting, members[0])

    def test_members_are_replaced(self):
        _, b, c = self.bootstrap()
        run(b, EMPTY)
        self.check("abc")
        self.assert_greeting("hello", b)
        c.power_off()
        self.assertIn("removed from cluster",
                      self.change_members(fill(REMOVE, {"remove e": "remove c"})))
        d = self.add_d()
        self.check("abd")
        self.assert_greeting("hello", d)

    def test_a_fourth_member_joins(self):
        self.bootstrap()
        d = self.prepare("d", 4)
        self.change_members(ANNOUNCE)
        run(d, JOIN)
        self.check("abcd")

    def test_a_snapshot_is_restored_and_a_lost_quorum_recovered(self):
        a, b, c = members = self.bootstrap()
        self.ctl(SAVE + "pintlectl put greeting later")
        for host in members:
            run(host, SET_ASIDE)
        for host in members:
            self.copy("backup.db", host)
            run(host, RESTORE)
        self.start_restored(members, "hello")
        lan.at_once(lan.Host.power_off, [b, c])
        self.assertIn("term/index", run(a, SURVEY))
        run(a, RECOVER)
        self.check("a")
        d = self.add_d()
        self.check("ad")
        self.assert_greeting("hello", d)

    def test_new_hosts_restore_from_a_bucket(self):
        s3 = self.enterContext(RouterBucket())
        members = self.bootstrap()
        public = re.search(r"age1\w+", run(self.desk, "exec 2>&1\n" + store_guide.MAKE_KEY))[0]
        upload = s3.fill(store_guide.CREDENTIALS + fill(UPLOAD, {"age1...": public}))
        for host in members:
            run(host, SCHEDULE)
            wait_to_pass(lambda host=host: run(host, "ls /var/backups/pintle/*.db.zst"), "a backup")
            run(host, upload)
            self.check("abc")
        revision = json.loads(self.ctl("pintlectl put greeting last -w json"))["header"]["revision"]
        wait_for(lambda: any(int(found) >= revision for found
                             in re.findall(r"-r(\d+)-", " ".join(s3.names()))), "the upload")
        wait_to_pass(lambda: run(self.desk, s3.fill(store_guide.VERIFY)),
                     "a bucket that can be restored")
        lan.at_once(lan.Host.power_off, members)
        members = [self.prepare(name, number) for number, name in enumerate("abc", 1)]
        for host in members:
            self.copy("backup.key", host)
            run(host, fill(SCHEDULE + upload, {"sudo systemctl restart pintle": ""}))
            run(host, RESTORE_BUCKET)
        self.start_restored(members, "last")

    def test_the_last_release_is_upgraded(self):
        members = self.bootstrap(releases.program("pintle"))
        running = "/proc/$(systemctl show --value -p MainPID pintle)/exe --version"
        new = run(self.desk, "pintle --version")
        for host in members:
            self.assertNotEqual(run(host, running), new)
            run(host, UPGRADE)
            self.check("abc")
            self.assertEqual(run(host, running), new)
            self.assert_greeting("hello", host)

    def test_an_alarm_is_cleared_and_users_are_added(self):
        a, *_ = self.bootstrap()
        run(a, "echo ETCD_QUOTA_BACKEND_BYTES=2000000 >>/etc/default/pintle; "
               "systemctl restart pintle")
        put = (f"head -c 200000 /dev/zero | ETCDCTL_ENDPOINTS=https://{a.address}:2379 "
               "pintlectl put large")
        wait_to_pass(lambda: self.assertIn("NOSPACE", self.ctl(f"{put} || pintlectl alarm list")),
                     "the alarm")
        self.assertEqual(self.ctl(f"{{\n{CLEAR_ALARM}}} >&2; pintlectl alarm list"), "")
        self.ctl(put)
        self.ctl(f"yes hunter2 | {{\n{AUTHENTICATION}}}")
        self.assertIn("permission denied",
                      self.ctl("! pintlectl --user app:hunter2 get greeting 2>&1"))
        self.assertEqual(self.ctl(APPLICATION), "OK\n")
        self.assert_greeting("hello", a)


if __name__ == "__main__":
    lan.main(pods=True)
