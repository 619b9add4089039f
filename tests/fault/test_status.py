"""`pintlectl status`: its output and exit statuses, and what it says when it cannot ask freely.

test_status_faults.py has its faults. PINTLE_SECONDS is the length of the test under load.
"""
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
import unittest.mock

from rig import TESTS
from status_rig import ENVIRONMENT, SOAK, UNCHECKED, Case, boot, writes

from fixtures import PINTLE, free_port
from fixtures.process import Process

sys.path.append(f"{TESTS}/system")
import certs  # noqa: E402
import oracle_server  # noqa: E402

SECONDS = float(os.environ.get("PINTLE_SECONDS", 3))


class Command(Case):
    def test_the_table_fits_and_names_stay_text(self):
        a, b = self.found(2)
        a.name, b.name = "ü" * 60, "b\x1b[2J"
        self.cluster.introduce()
        self.cluster.start()
        self.wait_healthy()
        done = self.ctl("status")
        head, first, second, *rest = done.stdout.splitlines()
        self.assertEqual((done.returncode, rest), (0, ["", "No faults."]))
        self.assertEqual(head.split(),
                         "NAME ROLE HEALTH STORE SYNC CERTIFICATE BACKUP RELEASE".split())
        version = subprocess.check_output([PINTLE, "--version"], text=True)
        release = re.search(r"\(pintle (\S+)\)", version)[1]
        self.assertEqual([row.split()[-1] for row in (first, second)], [release] * 2)
        self.assertEqual([(m["product"], m["release"]) for m in self.last["members"]],
                         [("Pintle", release)] * 2)
        self.assertRegex(first, r"^b\\x1b\[2J +(leader|follower) +serving +\d+ kB ")
        self.assertRegex(second, r"^ü+\.\.\. ")
        self.assertLessEqual(len(second), 100)
        self.assertEqual(self.ctl("status", "a").returncode, 128)

    def test_a_frozen_member_holds_up_nothing(self):
        members = self.start(3)
        self.flags = ["--endpoints", f"{members[2].url},{members[0].url}"]
        members[2].process.send_signal(signal.SIGSTOP)
        self.wait_fault("unreachable", "m2")
        self.assertEqual([m["reach"] for m in self.last["members"][:2]], ["up", "up"])

    def test_a_command_for_all_members_serves_those_that_answer(self):
        """It would run into the rig's timeout if it waited for the dead member."""
        members = self.start(3, "--bcrypt-cost=4")
        for words in "user add root:pw", "user grant-role root root", "auth enable":
            self.ctl(*words.split()).check_returncode()
        dead = next(m for m in members if m.url == self.ctl(
            "member", "list", "--user=root:pw").stdout.split(", ")[4])
        live = [member.url for member in members if member is not dead]
        dead.kill()
        self.flags = ["--endpoints", live[0], "--user=root:pw", "--command-timeout=1h"]
        self.wait(lambda report: "leader" in [m["role"] for m in report["members"]], "a leader")
        self.flags.append("--dial-timeout=8s")
        for words in ["defrag"], ["endpoint", "hashkv"]:
            done = self.ctl(*words, "--cluster")
            self.assertEqual(done.returncode, 1)
            self.assertCountEqual(re.findall(r"http://[\d.:]+", done.stdout), live)
            self.assertIn(dead.url, done.stderr)

    def test_a_member_that_has_restarted_without_a_quorum_names_the_others(self):
        members = self.start(3)
        for member in members:
            member.kill()
        boot(members[0])
        self.wait_fault("no-leader")
        self.assertEqual([(m["name"], m["health"]) for m in self.last["members"]],
                         [("m0", "no-leader"), ("m1", "unreachable"), ("m2", "unreachable")])

    def test_what_could_not_be_checked_has_its_own_exit_status(self):
        member, = self.start(1, "--bcrypt-cost=4")
        self.wait_healthy()
        done = self.ctl("status", "--endpoints", f"127.0.0.1:{free_port()}")
        self.assertEqual(done.returncode, UNCHECKED)
        self.assertRegex(done.stdout, r"\nNot checked: http://127.0.0.1:\d+ gives no status")
        for words in ("user add root:pw", "user grant-role root root", "user add kim:pw",
                      "auth enable"):
            self.ctl(*words.split()).check_returncode()
        for words, cause in ((), "user name is empty"), (("--user", "kim:no"), "authentication"):
            report = self.status(*words)
            self.assertEqual(report["faults"], [])
            self.assertIn(cause, report["unchecked"][0]["detail"])
        self.flags += ["--user", "kim:pw"]
        self.wait_healthy()

    def test_a_fix_has_the_flags_but_no_password(self):
        member, = self.start(1, "--bcrypt-cost=4")
        for words in ("user add root:secret", "user grant-role root root",
                      f"member add b --learner --peer-urls http://127.0.0.1:{free_port()}",
                      "auth enable"):
            self.ctl(*words.split()).check_returncode()
        self.flags += ["--user", "root:secret"]
        self.assertRegex(self.wait_fault("never-joined")["commands"][0],
                         rf"^pintlectl --user root --endpoints {member.url} member remove \w+$")

    def test_a_fix_does_not_go_to_a_stranger_in_the_variable(self):
        stranger, = self.start(1)
        member, = self.start(1)
        self.ctl("member", "add", "b", "--learner",
                 f"--peer-urls=http://127.0.0.1:{free_port()}").check_returncode()
        self.flags = []
        with unittest.mock.patch.dict(ENVIRONMENT,
                                      ETCDCTL_ENDPOINTS=f"{stranger.url},{member.url}"):
            self.follow(self.wait_fault("never-joined"))
        self.assertEqual(len(member.call("cluster/member/list")["members"]), 1)

    def test_a_proxy_that_lists_only_itself_is_no_other_cluster(self):
        member, = self.start(1)
        address = f"127.0.0.1:{free_port()}"
        proxy = Process([PINTLE, "grpc-proxy", "start", f"--endpoints={member.url}",
                         f"--listen-addr={address}", f"--advertise-client-url={address}"],
                        self.cluster.root / "proxy.log")
        self.addCleanup(proxy.kill)
        self.flags = ["--endpoints", address, "--command-timeout", "1m"]
        self.ctl("put", "key", "value").check_returncode()
        report = self.status()
        self.assertEqual(report["faults"], [])
        self.assertIn("members", [gap["kind"] for gap in report["unchecked"]])

    def test_etcd(self):
        if "3.7" not in (programs := oracle_server.programs()):
            self.skipTest("no etcd 3.7")
        member, = self.found(1)
        member.program = programs["3.7"]
        self.cluster.start()
        self.wait_healthy()
        self.assertEqual([(m["name"], m["role"]) for m in self.last["members"]], [("m0", "leader")])
        self.assertRegex(self.ctl("status").stdout, r" etcd 3\.7\.\d+\n")
        member.stop()
        authority = certs.Authority(str(self.cluster.root), "ca")
        cert, key = authority.make("member", days=7)
        secure = member.url.replace("http:", "https:")
        member.flags += [f"--listen-client-urls={secure}", f"--advertise-client-urls={secure}",
                         f"--cert-file={cert}", f"--key-file={key}"]
        boot(member)
        self.flags = ["--endpoints", secure, "--cacert", authority.cert]
        self.wait_fault("certificate", "Its --cert-file")
        self.assertAlmostEqual(self.last["members"][0]["certificate_expiry_s"],
                               time.time() + 7 * 86400, delta=3600)
        self.assertEqual([gap["kind"] for gap in self.last["unchecked"]], ["certificates"])

    def test_a_healthy_cluster_under_load_has_no_fault(self):
        """The members sync to memory, because a busy machine's disk would be a true fault."""
        in_memory = os.path.isdir("/dev/shm") and shutil.disk_usage("/dev/shm").free > 1 << 30
        with unittest.mock.patch.object(tempfile, "tempdir", "/dev/shm" if in_memory else None):
            members = self.start(3, "--compress-values", "--snapshot-schedule=30s",
                                 "--snapshot-retention=2", syncs=in_memory,
                                 election_ms=3000 if SOAK else 1500)
        self.flags += ["--command-timeout", "1m"]
        self.wait_healthy()
        for member in members:
            self.enterContext(writes(member, n_threads=2, pause_s=0.02))
        end, n_runs = time.monotonic() + SECONDS, 0
        while n_runs == 0 or time.monotonic() < end:
            report = self.status()
            self.assertEqual(report["faults"] + report["unchecked"], [])
            n_runs += 1
            if n_runs % 100 == 0:
                self.cluster.compact(members[0])
        print(f"{n_runs} runs up to revision {members[0].status()['header']['revision']}")


if __name__ == "__main__":
    unittest.main()
