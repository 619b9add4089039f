"""pintlectl without flags on a host of `pintle up`."""
import base64
import json
import os
import unittest

from harness import PINTLE, wait_for
from fixtures import Cluster, Failure
from fixtures.reports import Report
from fixtures.up import Hosts, run

PATIENT = ["--command-timeout=60s", "--dial-timeout=60s"]


def ctl(host, *words, status=0, **variables):
    done = run([f"{PINTLE}ctl", *words], status,
               {"PINTLE_STATE_DIR": str(host.state_dir), **variables})
    return done.stdout if status == 0 else done.stderr


def ctl_json(host, *words):
    return json.loads(ctl(host, *PATIENT, *words, "-w", "json"))


def wait_recorded(hosts):
    for host in hosts:
        wait_for(lambda: all(other.url in " ".join(host.record()["member"]) for other in hosts),
                 "the members in the record")


class ThreeHosts(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.hosts = cls.enterClassContext(Hosts())
        cls.a, cls.b, cls.c = cls.all = cls.hosts.cluster("abc")
        wait_recorded(cls.all)

    def test_commands_for_each_endpoint_take_this_host_alone(self):
        b = self.b
        self.assertEqual([row["Endpoint"] for row in ctl_json(b, "endpoint", "status")], [b.url])
        self.assertEqual(len(ctl_json(b, "endpoint", "status", "--cluster")), 3)
        for words in ["defrag"], ["top", "--duration=100ms"]:
            said = ctl(b, *PATIENT, *words)
            self.assertEqual([host for host in self.all if host.url in said], [b])
        said = ctl(b, *PATIENT, "clients")
        self.assertTrue(all(host.url in said for host in self.all), said)

    def test_commands_for_the_cluster_find_their_member(self):
        for host, name in (self.a, "b"), (self.a, "c"):
            self.assertIn("Leadership transferred", ctl(host, *PATIENT, "move-leader", name))
        self.assertIn("Snapshot saved", ctl(self.b, *PATIENT, "snapshot", "save",
                                            self.hosts.root / "saved.db"))
        self.assertEqual(len(json.loads(run(
            [f"{PINTLE}ctl", *PATIENT, "status", "-w", "json"], None,
            {"PINTLE_STATE_DIR": str(self.b.state_dir)}).stdout)["members"]), 3)

    def test_only_members_are_shown_the_certificate_of_root(self):
        a, b = self.a, self.b
        self.assertIn("root", ctl(a, *PATIENT, f"--endpoints={b.url}", "user", "list"))
        self.assertIn("root", ctl(a, *PATIENT, "user", "list", ETCDCTL_ENDPOINTS=b.url))
        # The same member, under a name that the record lacks but its certificate has.
        stranger = b.url.replace("127.0.0.1", "localhost")
        for endpoints in stranger, f"{b.url},{stranger}":
            health = [f"--endpoints={endpoints}", "endpoint", "health"]
            ctl(a, *PATIENT, *health, ETCDCTL_CACERT=f"{a.state_dir}/client-ca.crt",
                ETCDCTL_CERT=f"{a.state_dir}/root.crt", ETCDCTL_KEY=f"{a.state_dir}/root.key")
            ctl(a, "--command-timeout=1s", *health, status=1)

    def test_any_flag_for_logging_in_turns_the_default_off(self):
        a = self.a
        for flag in (f"--cacert={a.state_dir}/client-ca.crt", "--user=root:x",
                     "--auth-jwt-token=x", "--insecure-skip-tls-verify"):
            ctl(a, f"--endpoints={a.url}", flag, "--command-timeout=500ms", "--dial-timeout=500ms",
                "endpoint", "health", status=1)

    def test_an_ordinary_member_is_reached_as_before(self):
        with Cluster() as cluster:
            member, = cluster.found(1)
            cluster.start()
            self.assertEqual(ctl(self.a, *PATIENT, f"--endpoints={member.url}", "put", "k", "v"),
                             "OK\n")
            added = json.loads(ctl(self.a, *PATIENT, f"--endpoints={member.url}", "member", "add",
                                   "x", "--learner", "--peer-urls=http://127.0.0.1:1", "-w=json"))
            removed = run([f"{PINTLE}ctl", *PATIENT, f"--endpoints={member.url}", "member",
                           "remove", f"{added['member']['ID']:x}", "-w=json"])
            self.assertEqual((list(json.loads(removed.stdout)), removed.stderr),
                             (["header", "members"], ""))

    def test_the_report_has_the_settings_and_no_key(self):
        b = self.b
        (b.state_dir / "overrides.env").write_text("ETCD_MAX_TXN_OPS=77\n")
        self.addCleanup(os.remove, b.state_dir / "overrides.env")
        record = b.record()
        for word in "client-ca-key", "peer-ca-key":
            (self.hosts.root / word).write_text(
                record[word][0] + "\n" + base64.b64decode(record[word][0]).decode())
        keys = [*b.state_dir.glob("*.key"), *self.hosts.root.glob("*-ca-key")]
        own = ["/usr/bin/env", f"PINTLE_STATE_DIR={b.state_dir}", f"{PINTLE}ctl", "report"]
        named = [f"{PINTLE}ctl", "report", f"--settings-file={b.state_dir}/member.env",
                 f"--settings-file={b.state_dir}/overrides.env"]
        for i, command in enumerate([own, named]):
            report = Report(command + PATIENT, self.hosts.root / f"report-{i}")
            report.assert_clean(*keys)
            self.assertNotIn("pintle-cluster", report.joined(""))
            for line in "name=b", "max-txn-ops=77":
                self.assertIn(line, report.joined("settings").splitlines())
            self.assertIn(f"the status of {b.url}", report.files["README.txt"])
            self.assertLessEqual({f"{kind}-{n}.{ending}" for n in (1, 2, 3) for kind, ending
                                  in [("status", "json"), ("metrics", "txt")]}, report.files.keys())


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class PackagedPlaces(unittest.TestCase):
    def test_root_needs_no_flags_and_other_users_get_a_hint(self):
        if run(["unshare", "-mn", "true"], None).returncode != 0:
            self.skipTest("needs namespaces")
        # The namespaces keep the default paths and ports away from the machine's own.
        script = '''
            ip link set lo up
            mount -t tmpfs none /var/lib
            mount -t tmpfs none /var/backups
            mkdir /var/lib/etc; cp -a /etc/passwd /etc/group /var/lib/etc
            mount --bind /var/lib/etc /etc
            cp "$0ctl" /var/lib/ctl
            setpriv --pdeathsig KILL "$0" up --foreground --name a --address 127.0.0.1 \\
                --client-port 2479 --peer-port 2480 >/var/lib/log 2>&1 &
            until grep -q "ready to serve client" /var/lib/log; do kill -0 $!; sleep 0.1; done
            /var/lib/ctl "$@" member add b --learner --peer-urls https://127.0.0.1:2580 >/dev/null
            /var/lib/ctl "$@" status || :
            setpriv --reuid 65534 /var/lib/ctl --command-timeout 100ms get key || :
            kill $!; wait'''
        done = run(["unshare", "-mn", "sh", "-ec", script, PINTLE, *PATIENT])
        self.assertIn("sudo pintlectl --endpoints https://127.0.0.1:2479 member remove",
                      done.stdout)
        self.assertIn("run the command with sudo", done.stderr)


class TwoHosts(unittest.TestCase):
    def test_a_learner_and_a_stopped_host_use_the_others(self):
        a, b = self.enterContext(Hosts()).cluster("ab")
        wait_recorded([b])
        self.assertEqual([m["name"] for m in a.members() if m.get("isLearner")], ["b"])
        self.assertEqual(ctl(b, *PATIENT, "put", "k", "v"), "OK\n")
        b.stop()
        self.assertEqual(ctl(b, *PATIENT, "get", "k"), "k\nv\n")

        removed = run([f"{PINTLE}ctl", *PATIENT, "member", "remove", "b"],
                      environment={"PINTLE_STATE_DIR": str(a.state_dir)})
        self.assertRegex(removed.stdout, r"^Member +\w+ removed from cluster +\w+\n$")
        self.assertIn("can still act as root", removed.stderr)

        (b.state_dir / "cluster").write_text("pintle-cluster 1\n")
        said = ctl(b, f"--endpoints={b.url}", "--command-timeout=100ms", "get", "k", status=1)
        self.assertIn("cannot read this host's record", said)

    def test_undo_reads_the_backups_of_this_host(self):
        a, = self.enterContext(Hosts()).cluster("a")
        wait_for(lambda: list(a.backups.glob("*.db*")), "the first backup")
        first = ctl_json(a, "put", "k", "old")["header"]["revision"]
        ctl(a, *PATIENT, "del", "k")
        ctl(a, *PATIENT, "put", "other", "v")
        ctl(a, *PATIENT, "compaction", "--physical", first + 2)
        undo = [*PATIENT, "undo", f"--revisions={first + 1}", "--apply", "k"]
        a.ctl(*undo, status=1)
        wait_for(lambda: ctl(a, *undo), "the archived log", despite=Failure, pause_max_s=0.5)
        self.assertEqual(ctl(a, *PATIENT, "get", "k"), "k\nold\n")


if __name__ == "__main__":
    unittest.main()
