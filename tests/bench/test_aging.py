"""The verdict and the load of bench/aging, and a server's memory after a burst."""
import argparse
import contextlib
import runpy
import shutil
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "bench")]
from fixtures import BINARY_DIR, wait_for  # noqa: E402
from kube import churn  # noqa: E402
from kube.hollow import HollowPlane  # noqa: E402
from kube.planes import SERVER, Failure  # noqa: E402

AGING = argparse.Namespace(**runpy.run_path(str(ROOT / "bench/aging")))


class Aging(unittest.TestCase):
    def start(self):
        arguments = argparse.Namespace(build=Path(BINARY_DIR), directory=None, nodes=churn.NODES)
        return self.enterContext(HollowPlane(SERVER, arguments, AGING.server_flags(300)))

    def test_growth_of_one_percent_fails(self):
        self.assertTrue(AGING.judge([100 + 0.19 * i for i in range(6)]))
        self.assertFalse(AGING.judge([100 + 0.21 * i for i in range(6)]))

    @unittest.skipUnless(shutil.which("go"), "the hollow nodes need Go")
    def test_pods_come_and_go_until_a_request_fails(self):
        plane = self.start()
        load = churn.Churn(plane, connect_every=10)
        load.replace_wave()
        self.assertEqual(plane.count("/api/v1/pods"), churn.LIVE_WAVES * churn.WAVE_PODS)
        plane.request("DELETE", f"{churn.RBAC}/clusterroles/reader")
        with self.assertRaisesRegex(Failure, "403 .*system:serviceaccount:team-"):
            load.replace_wave()

    def test_a_server_that_is_never_idle_returns_the_memory_of_a_burst(self):
        plane = self.start()

        def write_and_measure():
            plane.request("POST", maps, {"metadata": {"generateName": "busy-"}})
            return plane.memory_mib("RssAnon")

        maps = plane.add_namespace("busy") + "/configmaps"
        before = write_and_measure()
        with contextlib.ExitStack() as burst:
            for i in range(300):  # those that stay keep the heap from shrinking at its end
                enter = self.enterContext if i % 20 == 19 else burst.enter_context
                enter(plane.watch(f"/api/v1/pods?watch=1&padding={'x' * 30000}"))
            peak = write_and_measure()
        self.assertGreater(peak, before + 15)
        wait_for(lambda: write_and_measure() < (before + peak) / 2, "less memory", pause_max_s=0.1)

    def test_the_threads_of_the_store_return_the_memory_of_large_writes(self):
        plane = self.start()
        maps = plane.add_namespace("large") + "/configmaps"
        before = plane.memory_mib("RssAnon")
        body = {"metadata": {"generateName": "large-"}, "data": {"text": "x" * 900000}}
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(lambda _: plane.request("POST", maps, body), range(100)))
        # Raft's entries may keep 16 MiB, and the end of each thread's heap 4 MiB.
        wait_for(lambda: plane.memory_mib("RssAnon") < before + 48, "less memory")


if __name__ == "__main__":
    unittest.main(buffer=True, warnings="ignore")
