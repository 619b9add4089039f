"""`pintle-kube server` needs no supervisor after a failed write."""
import contextlib
import http.client
import resource
import unittest

from rigs.harness import Plane
from rigs.hosts import Host

MAPS = "/api/v1/namespaces/default/configmaps"


def limit_file_size(host, size):
    resource.prlimit(host.process.popen.pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))


class Restart(unittest.TestCase):
    def test_the_same_process_serves_its_data_again(self):
        host = Host(self.enterContext(Plane(members=0, serve=False)))
        host.command = ["env", "--ignore-signal=XFSZ", *host.command]
        host.start().await_ready()
        kept = host.api.ok("POST", MAPS, {"metadata": {"name": "kept"}})

        limit_file_size(host, 0)
        with contextlib.suppress(OSError, http.client.HTTPException):
            self.fail(host.api.call("POST", MAPS, {"metadata": {"name": "unanswered"}}))
        limit_file_size(host, resource.RLIM_INFINITY)

        host.await_ready()
        self.assertEqual(host.api.ok("GET", f"{MAPS}/kept"), kept)
        self.assertIn(b'pintle_repair_steps_total{step="done",subject="restart"} 1',
                      host.store_client().ok("GET", "/metrics"))


if __name__ == "__main__":
    unittest.main()
