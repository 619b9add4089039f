"""Each of our units runs under a real systemd, and its sandbox refuses none of its system calls."""
import json
import pathlib
import shutil
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from install.systemd_host import ADDRESS, UNITS, SystemdHost  # noqa: E402

PKI = "/var/lib/pintle-kube/pki"
API = ("curl --fail --silent --show-error --insecure --header Content-Type:application/json "
       f"--cert {PKI}/admin.crt --key {PKI}/admin.key https://127.0.0.1:6443")
DEFAULT = "namespaces/default"
DEPLOYMENT = {"metadata": {"name": "web"}, "spec": {
    "selector": {"matchLabels": {"app": "web"}},
    "template": {"metadata": {"labels": {"app": "web"}},
                 "spec": {"containers": [{"name": "web", "image": "pintle.invalid/web"}]}}}}
DISK_MAY_BE_FULL = "--eviction-hard="


class Store(unittest.TestCase):
    units = ["pintle"]

    def setUp(self):
        self.host = self.enterContext(SystemdHost(["pintle", "pintlectl", "pintleutl"])).boot()

    def test_no_call_of_a_member_is_refused(self):
        host = self.host
        host.sh(f"pintle up --name=a --address={ADDRESS}; systemctl stop pintle")
        host.write("etc/default/pintle", "ETCD_SCRUB_INTERVAL=1s\nETCD_SNAPSHOT_SCHEDULE=2s\n"
                                         "ETCD_LISTEN_METRICS_URLS=http://127.0.0.1:2381\n")
        with host.refused_calls() as refused:
            began = host.sh("date +%s; systemctl start pintle").strip()
            self.assertGreater(host.count_filters("pintle"), 0)
            host.sh("""export ETCDCTL_COMMAND_TIMEOUT=90s ETCDCTL_DIAL_TIMEOUT=90s
                for key in a b c; do seq 20000 | pintlectl put $key; done
                pintlectl put leased value --lease=$(pintlectl lease grant 600 | cut -d' ' -f2)
                pintlectl user add reader:password
                pintlectl del c
                pintlectl compact --physical 4
                pintlectl defrag
                pintlectl get --prefix '' >/dev/null
                pintlectl endpoint hashkv
                pintlectl snapshot save /tmp/snapshot.db""")
            # The second member is outside the unit. It makes the first one talk to a peer.
            host.sh(f"""pintle invite --out=/tmp/invitation
                pintle up --foreground --join=/tmp/invitation --name=b --address={ADDRESS} \\
                  --data-dir=/tmp/b --client-port=3379 --peer-port=3380 >/tmp/b.log 2>&1 &""")
            host.wait("grep 'ready to serve client requests' /tmp/b.log")
            host.sh("systemctl kill --signal=KILL pintle; systemctl restart pintle")
            host.wait("pintlectl get leased | grep value")
            for name, above in (("pintle_scrub_passes_total", 0),
                                ("pintle_backup_last_success_timestamp_seconds", int(began) + 1)):
                host.wait(f"curl --silent http://127.0.0.1:2381/metrics | "
                          f"awk '$1 == \"{name}\" && $2 > {above}' | grep .")
            host.sh("systemctl stop pintle")
        self.assertEqual(refused, set())

    def test_a_restore_and_a_recovery_leave_the_service_running_and_enabled(self):
        host = self.host
        host.sh(f"""pintle up --name=a --address={ADDRESS}
            pintlectl put kept 1; pintlectl snapshot save /tmp/snapshot.db; pintlectl put undone 1
            systemctl disable --now pintle""")
        for command in "restore /tmp/snapshot.db", "recover":
            host.sh(f"pintle {command} --apply")
            self.assertEqual(host.sh("""systemctl is-active pintle; systemctl is-enabled pintle
                pintlectl get --prefix '' --keys-only""").split(), ["active", "enabled", "kept"])
            host.sh("systemctl stop pintle")

    def test_a_refused_call_is_noticed(self):
        self.host.write("etc/systemd/system/pintle.service.d/less.conf",
                        "[Service]\nSystemCallFilter=~mincore\n")
        self.host.sh("systemctl daemon-reload")
        with self.host.refused_calls() as refused:
            self.host.sh("systemctl start pintle; systemctl stop pintle")
        self.assertEqual(refused, {"mincore: EPERM"})


class Kubernetes(unittest.TestCase):
    """Only the control plane's unit has a sandbox. The others must run without any filter."""
    units = ["pintle-kube", "pintle-kube-node", "pintle-kube-host", "pintle-kube-runtime"]

    def setUp(self):
        if not shutil.which("containerd"):
            self.skipTest("containers cannot run without containerd")
        self.host = self.enterContext(SystemdHost(["pintle-kube", "pintle-node"])).boot()
        self.host.allow_node()

    def test_no_call_of_a_control_plane_with_a_node_is_refused(self):
        host = self.host
        host.write("etc/default/pintle-kube", "PINTLE_KUBE_FLAGS=--expect-nodes\n")
        host.write("etc/default/pintle-kube-node", f"PINTLE_KUBE_NODE_FLAGS={DISK_MAY_BE_FULL}\n")
        with host.refused_calls() as refused:
            host.sh(f"""systemctl start pintle-kube
                {API}/apis/apps/v1/{DEFAULT}/deployments --data '{json.dumps(DEPLOYMENT)}'""")
            self.assertGreater(host.count_filters("pintle-kube"), 0)
            host.wait(f"{API}/api/v1/{DEFAULT}/pods | grep Unschedulable")
            host.sh(f"""{API}/api/v1/{DEFAULT}/serviceaccounts/default/token --data {{}}
                {API}/openapi/v2 >/dev/null
                pintle-kube backup /tmp/backup
                systemctl stop pintle-kube""")
        self.assertEqual(refused, set())

        host.sh("systemctl start pintle-kube-node")  # outside the trace, because it has no sandbox
        host.wait(f"{API}/api/v1/{DEFAULT}/pods | grep nodeName")
        self.assertEqual(host.count_filters("pintle-kube-node"), 0)
        with host.refused_calls() as refused:
            host.sh("systemctl restart pintle-kube")
            host.wait(f"{API}/api/v1/nodes/a/proxy/healthz")
            host.sh("systemctl stop pintle-kube")
        self.assertEqual(refused, set())

    def test_a_host_of_up_runs_pods_without_a_filter(self):
        said = self.host.sh(f"pintle-kube up --node-flag=--runtime=own "
                            f"--node-flag={DISK_MAY_BE_FULL}")
        self.assertIn("A test pod has reached", said)
        for unit in "pintle-kube-host", "pintle-kube-runtime":
            self.assertEqual(self.host.count_filters(unit), 0)


class Completeness(unittest.TestCase):
    def test_each_unit_has_a_test(self):
        self.assertCountEqual([path.stem for path in UNITS.glob("*.service")],
                              Store.units + Kubernetes.units)


if __name__ == "__main__":
    unittest.main()
