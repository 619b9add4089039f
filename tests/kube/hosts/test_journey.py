"""A cluster's life on five hosts with real containers, by the commands of its manual.

With PINTLE_SOAK it is also walked from three servers of the last release, which is built first.
"""
import concurrent.futures
import json
import os
import pathlib
import re
import sys
import tempfile
import unittest

from rigs.harness import PINTLE_KUBE, ROOT, wait_for
import releases
from rigs.machines import Machine, make_router
from rigs.node_host import DEFAULT, condition, pod

PAGES = ("clusters", "hosts", "backup-restore", "upgrade", "monitor",
         "../reference/kubernetes/server")
MANUAL = "".join(
    pathlib.Path(ROOT, f"docs/kubernetes/{page}.md").read_text("utf-8") for page in PAGES)
HOME = "/var/lib/pintle-kube"
CALLER = """while true; do
  if timeout 5 wget -qO- http://{address}/cgi-bin/hostname; then usleep 100000; else echo FAILED; fi
done"""


def as_printed(machine, line, status=0):
    """Runs a command that the manual has to have."""
    typed = re.sub(r"pintle-(server|worker)-\S*", "TOKEN", line)
    assert (typed.replace("| ", "| sudo ") if "| " in typed else f"sudo {typed}") in MANUAL, line
    return machine.sh(line, status)


class Journey(unittest.TestCase):

    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory(prefix="pintle-", dir="/tmp"))
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.machines = []
        self.addCleanup(self.end)

    def boot_five(self, servers_runtime):
        self.boot(("a", "lan", 1), ("b", "lan", 2), ("c", "lan", 3), runtime=servers_runtime)
        self.boot(("d", "lan", 4), ("e", "far", 5))
        self.admin = self.machines[0]
        return self.machines

    def boot(self, *places, **how):
        new = [Machine(self.folder, *place, **how) for place in places]
        self.machines += new
        return [machine.boot() for machine in new]

    def end(self):
        list(self.pool.map(Machine.power_off, self.machines))
        for machine in self.machines:
            print(machine.log_end(), file=sys.stderr)
            self.assertNotRegex(machine.log(), r"\wSanitizer: |runtime error: ")

    def api(self, path, method="GET", body=None):
        data = pathlib.Path(self.admin.home, "body")
        data.write_text(json.dumps(body), "utf-8")
        text = self.admin.sh(
            f"curl -sS --fail-with-body -m 20 --cacert {HOME}/authority/ca.crt "
            f"--cert {HOME}/pki/admin.crt "
            f"--key {HOME}/pki/admin.key -X {method} 'https://127.0.0.1:6443{path}' " +
            ("-H 'Content-Type: application/json' -d @body" if body else ""))
        return json.loads(text) if text.startswith("{") else text

    def status(self):
        return json.loads(as_printed(self.admin, "pintle-kube status -o json", None))

    def await_health(self, servers, hosts):

        def is_healthy():
            report = self.status()
            names = "".join(
                sorted(host["name"] for host in report["hosts"] if host.get("node") == "Ready"))
            assert (report["faults"], report["votersUp"], names) == ([], servers, hosts), report
            return True

        wait_for(is_healthy, despite=AssertionError, pause_max_s=0.3)

    def join(self, role, *machines):
        line = as_printed(self.admin, f"pintle-kube invite {role}".strip()).strip()
        list(self.pool.map(lambda machine: as_printed(machine, line), machines))

    def start_pod(self, name, node, script, **labels):
        manifest = pod(name, script, nodeName=node, hostNetwork=False)
        manifest["metadata"]["labels"] = labels
        self.api(f"{DEFAULT}/pods", "POST", manifest)
        wait_for(lambda: condition(self.api(f"{DEFAULT}/pods/{name}"), "Ready") == "True", name)

    def calls(self):
        return wait_for(lambda: self.api(f"{DEFAULT}/pods/client/log"),
                        despite=AssertionError).split()

    def start_workload(self, web_nodes, client_node):
        for node in web_nodes:
            self.start_pod(f"web-{node}", node, "nginx 2>/dev/null &", app="web")
        service = self.api(f"{DEFAULT}/services", "POST", {
            "metadata": {"name": "web"},
            "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}})
        first = "until timeout 2 wget -qO/dev/null web 2>/dev/null; do usleep 100000; done\n"
        self.start_pod("client", client_node,
                       first + CALLER.format(address=service["spec"]["clusterIP"]))
        wait_for(lambda: set(self.calls()) >= {f"web-{node}"
                                               for node in web_nodes}, "calls to each pod")

    def containers(self, *machines):
        return [machine.pod_processes() for machine in machines]

    def assert_undisturbed(self, before, *machines):
        earlier = len(self.calls())
        wait_for(lambda: len(self.calls()) > earlier + 2, "further calls")
        self.assertNotIn("FAILED", self.calls())
        self.assertEqual(self.containers(*machines), before)

    def lookup(self, machine):
        return machine.sh("busybox nslookup -type=a web.default.svc.cluster.local 169.254.20.10")

    def test_from_one_host_to_the_loss_of_all_servers(self):
        a, b, c, d, e = self.boot_five("product")
        as_printed(a, "pintle-kube up")
        self.await_health(1, "a")
        self.join("--server", b, c)
        self.join("", d, e)
        self.await_health(3, "abcde")
        self.start_workload("de", "d")
        before = self.containers(d, e)
        self.assertNotRegex(d.sh(f"grep -rl 'PRIVATE KEY' {HOME} /var/lib/kubelet").strip(), r"\n")
        ttl = re.search(r"\nkubelet_certificate_manager_client_ttl_seconds (\S+)",
                        self.api("/api/v1/nodes/d/proxy/metrics"))
        self.assertAlmostEqual(float(ttl[1]) / 86400, 365, delta=1)

        a.power_off()
        self.admin = b
        self.assertIn("a: the server does not answer", as_printed(b, "pintle-kube status", 1))
        a, = self.boot(("a", "lan", 11))
        self.join("--server", a)
        self.await_health(3, "abcde")
        for machine in a, b, c, d, e:
            as_printed(machine, "systemctl restart pintle-kube-host")
        self.await_health(3, "abcde")
        self.assert_undisturbed(before, d, e)

        as_printed(b, "pintle-kube backup cluster.backup")
        backup = pathlib.Path(b.home, "cluster.backup").read_bytes()
        list(self.pool.map(Machine.power_off, (a, b, c)))
        self.assertIn("Address: 10.", self.lookup(d))
        self.assertIn("has no quorum", as_printed(e, "pintle-kube status", 1))
        self.admin, = self.boot(("f", "lan", 2))
        pathlib.Path(self.admin.home, "cluster.backup").write_bytes(backup)
        as_printed(self.admin, "pintle-kube restore cluster.backup")
        for name in "abc":
            self.assertIn("sudo pintle-kube remove HOST", MANUAL)
            self.admin.sh(f"pintle-kube remove {name}")
        self.start_pod("late", "e", "")
        self.await_health(1, "def")
        self.assert_undisturbed(before[:1], d)
        self.assertLess(before[1], self.containers(e)[0])

        leftovers = f"pidof containerd containerd-shim-runc-v2 httpd; ls {HOME}; nft list tables"
        self.assertRegex(e.sh(leftovers), r"(?s)^\d+ \d+ \d+.*host.json.*pintle")
        as_printed(e, "pintle-kube reset")
        self.assertEqual(e.sh(leftovers), "")
        self.await_health(1, "df")

    @unittest.skipUnless("PINTLE_SOAK" in os.environ, "set PINTLE_SOAK=1")
    def test_three_servers_of_the_release_are_upgraded_and_get_workers(self):
        released = releases.program("pintle-kube")
        a, b, c, d, e = self.boot_five("system")
        cluster = ",".join(f"{host.name}=https://{host.address}:2380" for host in (a, b, c))
        flags = {
            host: f"--name={host.name} --initial-cluster={cluster} --node"
            for host in (a, b, c)
        }
        for host in flags:
            host.install(released)
        a.sh(f"pintle-kube server --data-dir={HOME} --create-authority")
        a.sh(f"cp -a {HOME}/authority {self.folder}")
        for host in flags:
            host.sh(f"""cp -an {self.folder}/authority {HOME}
                pintle-kube server --data-dir={HOME} {flags[host]} \\
                  --node-flag=--cni-conf-dir=$CNI_DIR,--resolv-conf=,--eviction-hard= \\
                  >unit.log 2>&1 & echo $! >pid""")
        wait_for(lambda: self.api(f"{DEFAULT}/serviceaccounts/default"), despite=AssertionError)
        self.start_workload("ab", "c")
        before = self.containers(a, b, c)
        for host in flags:
            host.sh(f"kill $(cat pid); flock {HOME} true")
            host.install(PINTLE_KUBE)
            self.assertIn("sudo pintle-kube up FLAGS", MANUAL)
            host.sh(f"pintle-kube up {flags[host]}")
        self.await_health(3, "abc")
        self.assertNotIn("firewall", self.status()["features"])  # as `server` has founded it
        self.join("", d, e)
        self.await_health(3, "abcde")
        wait_for(lambda: all("pintle" in host.sh("ip link show type vxlan") for host in (c, e)))
        self.start_pod("web-e", "e", "nginx 2>/dev/null &", app="web")
        wait_for(lambda: "web-e" in self.calls(), "a call to the other subnet")
        self.assert_undisturbed(before, a, b, c)


if __name__ == "__main__":
    make_router(pods=True)
    unittest.main()
