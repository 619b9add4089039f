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

    def test_a_recorded_run_passes_and_one_that_leaked_64_bytes_a_pod_fails(self):
        self.assertTrue(AGING.judge([69.16, 69.48, 69.49, 69.49, 69.79, 69.66, 69.92], 6000))
        self.assertFalse(AGING.judge([71.14, 71.74, 72.05, 72.54, 72.84, 73.49, 74.05], 6000))

    def test_the_fit_and_its_error(self):
        growth = AGING.fit([50, 54, 52])
        self.assertAlmostEqual(growth.mib, 2)
        self.assertAlmostEqual(growth.error_mib, 2 * 3 ** 0.5)

    def test_allocated_bytes_rise_and_fall_with_what_the_server_holds(self):
        plane = self.start()
        before = wait_for(lambda: AGING.allocated_mib(plane), "the metric", despite=Failure)
        with contextlib.ExitStack() as watches:
            for _ in range(300):
                watches.enter_context(plane.watch(f"/api/v1/pods?watch=1&padding={'x' * 30000}"))
            wait_for(lambda: AGING.allocated_mib(plane) > before + 15, "more bytes")
        wait_for(lambda: AGING.allocated_mib(plane) < before + 8, "fewer bytes")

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
