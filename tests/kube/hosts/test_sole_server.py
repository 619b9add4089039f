"""The Leases of a server without peers, and the signs of a stalled controller thread."""
import re
import subprocess
import sys
import unittest

from rigs.harness import HERE, Client, Plane, free_port, wait_for
from rigs.hosts import Host, controllers_pid
from rigs.lan import soak

LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
NO_PORTS = "--controller-manager-port=0", "--scheduler-port=0"


class SoleServer(unittest.TestCase):

    def setUp(self):
        self.host = Host(self.enterContext(Plane(members=0, serve=False)))

    def start(self, *flags):
        self.host.start(*NO_PORTS, *flags).await_ready()

    def durations(self):
        return [lease["spec"]["leaseDurationSeconds"]
                for lease in self.host.api.ok("GET", LEASES)["items"]
                if lease["metadata"]["name"].startswith("kube-")]

    def await_controllers(self, namespace):
        self.host.api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        account = f"/api/v1/namespaces/{namespace}/serviceaccounts/default"
        wait_for(lambda: self.host.api.call("GET", account)[0] == 200, "the controllers")

    def test_long_leases_hold_nobody_up_after_a_crash(self):
        self.start()
        self.await_controllers("first")
        self.assertEqual(self.durations(), [180, 180])
        self.host.process.kill()
        self.start()
        self.await_controllers("second")
        self.host.process.kill()
        self.start("--api-only")
        wait_for(lambda: self.durations() == [15, 15], "short Leases")
        self.host.process.kill()
        self.start("--leader-elect-lease-duration=20s")
        self.await_controllers("third")
        self.assertEqual(self.durations(), [20, 20])

    @soak
    def test_a_stalled_thread_shows_and_leaves_the_api_in_service(self):
        numbers = free_port(), free_port()
        self.start(f"--controller-manager-port={numbers[0]}", f"--scheduler-port={numbers[1]}")
        self.await_controllers("first")
        api = self.host.api
        ports = [Client(number, None, f"{self.host.dir}/pki/admin") for number in numbers]
        self.assertIn(b"[+]controllers ok", api.ok("GET", "/readyz?verbose"))
        command = [sys.executable, f"{HERE}/rigs/hold_thread.py",
                   str(controllers_pid(self.host.process.pid)), "controllers"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as holder:
            try:
                self.assertEqual(holder.stdout.readline(), b"held\n")
                wait_for(lambda: b"[-]controllers failed" in api.ok("GET", "/readyz"), "the stall")
                for page in "/livez", "/healthz":
                    self.assertEqual(api.ok("GET", page), b"ok")
                for port in ports:
                    for page, code in ("/healthz", 500), ("/readyz", 500), ("/livez", 200):
                        self.assertEqual(port.call("GET", page)[0], code)
                for client in api, *ports:
                    seconds = re.search(rb"\npintle_controllers_stalled_seconds (\S+)",
                                        client.ok("GET", "/metrics"))[1]
                    self.assertGreaterEqual(float(seconds), 10)
            finally:
                holder.kill()
        self.await_controllers("second")
        wait_for(lambda: ports[0].call("GET", "/healthz")[0] == 200, "health")
        self.assertIn("leaderelection lost", self.host.process.log())


if __name__ == "__main__":
    unittest.main()
