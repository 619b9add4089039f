"""`pintle-kube report` on the directory of `server`, while that runs and while it is down."""
import json
import pathlib
import signal
import unittest

from rigs.harness import PINTLE_KUBE, Client, Plane
from rigs.hosts import Host
from fixtures import b64
from fixtures.reports import CRASH, MARKER, PROXY, Report

DEFAULT = "/api/v1/namespaces/default"
POLICY = "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n- level: RequestResponse\n"
FLAGS = f"""cluster-cidr: 10.9.0.0/16
join: {MARKER}
backup-url: s3://id:{MARKER}@bucket
node-flag:
- --max-pods=77
- --node-labels=a={MARKER}
store-flag:
- --initial-cluster-token={MARKER}
- --quota-backend-bytes=12345678
"""


class Reports(unittest.TestCase):
    def setUp(self):
        self.plane = self.enterContext(Plane(members=0, serve=False))
        self.host = Host(self.plane)
        self.root, self.dir = self.plane.root, pathlib.Path(self.host.dir)

    def report(self, name, *flags, journal=""):
        report = Report([PINTLE_KUBE, "report", f"--data-dir={self.dir}", *flags],
                        self.root / name, journal)
        report.assert_private_and_described()
        report.assert_clean(*self.dir.rglob("*.key"))
        return report

    def plant_markers(self):
        api = self.host.api
        self.host.process.wait_until(lambda: api.call("GET", DEFAULT)[0] == 200)
        api.ok("POST", f"{DEFAULT}/secrets",
               {"metadata": {"name": "s"}, "data": {"a": b64(MARKER)}})
        api.ok("POST", f"{DEFAULT}/configmaps",
               {"metadata": {"name": "c", "annotations": {"a": MARKER}}, "data": {"a": MARKER}})
        api.ok("GET", f"{DEFAULT}/secrets?labelSelector=a={MARKER}")
        api.call("POST", f"{DEFAULT}/services",
                 {"metadata": {"name": "s"}, "spec": {"type": MARKER}})
        for token in f"{MARKER}right", f"{MARKER}wrong":
            Client(self.host.port, token=token).call("GET", DEFAULT)
        self.host.pintlectl("put", f"{MARKER}key", MARKER)
        self.host.process.wait_said(f"{MARKER}key").wait_said(b64(MARKER))
        (self.dir / "flags.yaml").write_text(FLAGS)
        (self.root / "variables").write_text(f"HTTPS_PROXY={PROXY}\nAWS_SESSION_TOKEN={MARKER}\n")

    def test_no_marker_gets_in_whether_it_runs_or_has_crashed(self):
        (self.root / "policy").write_text(POLICY)
        (self.root / "tokens").write_text(f"{MARKER}right,alice,1\n")
        process = self.host.start(
            "--v=4", "--audit-log-path=-", f"--audit-policy-file={self.root}/policy",
            f"--token-auth-file={self.root}/tokens", "--controller-manager-port=0",
            "--scheduler-port=0", "--store-flag=--warning-unary-request-duration=1ns",
            f"--store-flag=--initial-cluster-token={MARKER}").await_ready().process
        self.plant_markers()

        running = self.report("running", "--unit=mine", f"--settings-file={self.root}/variables",
                              journal=process.log())
        self.assertIn(f"{DEFAULT}/configmaps", running.files["log-1.txt"])
        self.assertIn("# Other lines that were left out", running.files["log-1.txt"])
        for line in ("cluster-cidr=10.9.0.0/16", "max-pods=77", "quota-backend-bytes=12345678",
                     "HTTPS_PROXY=***"):
            self.assertIn(line, running.joined("settings").splitlines())
        for part in "server", "store":
            self.assertIn("\npintle_build_info{build_id=", running.files[f"metrics-{part}.txt"])
        self.assertRegex(json.loads(running.files["status.json"])["hosts"][0]["version"], r"\d\.\d")
        self.assertIn("servers", json.loads(running.files["cluster.json"]))

        process.stop(signal.SIGQUIT, good=None)
        (self.dir / "errors").mkdir(exist_ok=True)
        (self.dir / "errors/node-crash-reports.txt").write_text(CRASH)
        down = self.report("down", f"--log-file={process.log_path}")
        self.assertIn(CRASH, down.joined("crash-reports"))
        self.assertIn("signal: SIGQUIT", down.joined("crash-reports"))
        self.assertIn("signal: SIGQUIT", down.files["log-1.txt"])
        self.assertIn("this host's server: it failed (Connection refused)", down.missed)
        status = json.loads(down.files["status.json"])
        self.assertFalse(status["quorum"])
        self.assertRegex(status["faults"][0]["kind"], "^[a-z-]+$")

    def test_a_directory_without_a_cluster_stays_absent(self):
        report = self.report("nothing")
        self.assertEqual(report.files.keys(), {"README.txt", "release.txt"})
        self.assertIn("belongs to no cluster", report.missed)
        self.assertFalse(self.dir.exists())


if __name__ == "__main__":
    unittest.main()
