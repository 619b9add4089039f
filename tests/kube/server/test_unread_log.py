"""The Kubernetes programs when nobody reads their log."""
import contextlib
import os
import unittest

from rigs.harness import PINTLE_KUBE, Plane, Process, wait_for


class UnreadPlane(Plane):
    """The programs' standard error is a full pipe."""

    def __init__(self):
        self.reading, self.writing = os.pipe()
        os.set_blocking(self.writing, False)
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(self.writing, b"\n" * 4096)
        os.set_blocking(self.writing, True)
        super().__init__(members=0)

    def run(self, command):
        self.processes.append(Process(command, f"{self.dir}/output", stderr=self.writing))
        return self.processes[-1]

    def kill(self):
        super().kill()
        os.close(self.reading)
        os.close(self.writing)


class UnreadLog(unittest.TestCase):
    def test_a_server_and_a_controller_work_and_stop_cleanly(self):
        with UnreadPlane() as plane:
            plane.run([PINTLE_KUBE, "controller-manager", f"--kubeconfig={plane.kubeconfig}",
                       "--secure-port=0", "--controllers=serviceaccount", "--leader-elect=false"])
            account = "/api/v1/namespaces/default/serviceaccounts/default"
            wait_for(lambda: plane.api.call("GET", account)[0] == 200)
            self.assertIn(b"\npintle_log_dropped_lines_total 0\n", plane.api.ok("GET", "/metrics"))


if __name__ == "__main__":
    unittest.main()
