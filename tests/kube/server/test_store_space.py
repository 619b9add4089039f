"""The store of `pintle-kube server` near and beyond its quota."""
import itertools
import unittest

from rigs.harness import Plane, wait_for
from rigs.hosts import Host, start_three

# The store stays plain, so that each blob takes its own size.
PLAIN = "--store-flag=--compress-values=false"
QUOTA = f"{PLAIN},--quota-backend-bytes=8000000"
MAPS = "/api/v1/namespaces/default/configmaps"
PODS = "/api/v1/namespaces/default/pods"


def blob(name, fill="x"):
    return {"metadata": {"name": name}, "data": {"blob": fill * 200_000}}


def alarms(host):
    return host.store_client().ok("POST", "/v3/maintenance/alarm", {}).get("alarms", [])


class StoreSpace(unittest.TestCase):
    def setUp(self):
        self.plane = self.enterContext(Plane(members=0, serve=False))

    def churn(self, hosts):
        """Writes three times the quota, of which little stays."""
        hosts[0].api.ok("POST", MAPS, blob("churn"))
        for i in range(120):
            hosts[i % len(hosts)].api.ok("PUT", f"{MAPS}/churn", blob("churn", "ab"[i % 2]))

    def fill(self, api, path, most=40):
        for i in itertools.count():
            status, answer = api.call("POST", path, blob(f"blob-{i}"))
            if status != 201:
                self.assertIn("database space exceeded", answer["message"])
                return i
            self.assertLess(i, most)

    def test_the_default_quota_fits_a_cluster_of_full_size(self):
        host = Host(self.plane).start("--api-only").await_ready()
        status = host.store_client().ok("POST", "/v3/maintenance/status", {})
        self.assertEqual(int(status["dbSizeQuota"]), 8 << 30)

    def test_history_never_fills_the_store(self):
        host = Host(self.plane).start("--api-only", QUOTA).await_ready()
        self.churn([host])
        self.assertIn("compacted early", host.process.log())

    def test_a_compressed_store_is_full_at_eight_times_its_quota(self):
        flag = "--store-flag=--quota-backend-bytes=3000000"
        host = Host(self.plane).start("--api-only", flag).await_ready()
        count = self.fill(host.api, MAPS, 3_000_000 * 8 // 200_000)
        self.assertGreater(count, 60)
        for i in range(count):
            host.api.ok("DELETE", f"{MAPS}/blob-{i}")
        wait_for(lambda: host.api.call("POST", MAPS, blob("again"))[0] == 201, "room")

    def test_a_full_store_says_so_and_a_namespace_can_be_deleted(self):
        host = Host(self.plane).start(QUOTA).await_ready()
        api = host.api
        api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": "big"}})
        self.assertGreater(self.fill(api, "/api/v1/namespaces/big/configmaps"), 20)

        def refuses():
            api.call("POST", "/api/v1/namespaces/big/configmaps",
                     {"metadata": {"generateName": "more-"}, "data": {"blob": "x" * 50_000}})
            return b"[-]store-space failed" in api.ok("GET", "/readyz")

        wait_for(refuses, "/readyz to tell")
        status, reason = api.call("GET", "/readyz/store-space")
        self.assertEqual(status, 500)
        self.assertIn(b"--quota-backend-bytes", reason)
        self.assertIn(b'{name="store-space",type="readyz"} 0', api.ok("GET", "/metrics/slis"))
        api.ok("DELETE", "/api/v1/namespaces/big")
        wait_for(lambda: api.call("GET", "/api/v1/namespaces/big")[0] == 404, "the namespace to go")
        wait_for(lambda: api.ok("GET", "/readyz") == b"ok", "room")
        api.ok("POST", MAPS, blob("again"))

    def test_deletions_free_a_store_beyond_its_quota_and_clear_the_alarm(self):
        host = Host(self.plane).start("--api-only", PLAIN).await_ready()
        host.api.ok("POST", "/api/v1/namespaces/default/serviceaccounts",
                    {"metadata": {"name": "default"}})
        host.api.ok("POST", PODS, {"metadata": {"name": "p"},
                                   "spec": {"containers": [{"name": "c", "image": "i"}]}})
        for i in range(45):
            host.api.ok("POST", MAPS, blob(f"blob-{i}"))
        host.process.stop()
        host.start("--api-only", QUOTA).await_ready()
        host.store_client().call("POST", "/v3/kv/put", {"key": "eA=="})
        wait_for(lambda: alarms(host), "the alarm")
        self.assertEqual(host.api.call("POST", MAPS, blob("refused"))[0], 500)
        host.api.ok("DELETE", f"{PODS}/p")
        self.assertEqual(host.api.call("GET", f"{PODS}/p")[0], 404)
        for i in range(30):
            host.api.ok("DELETE", f"{MAPS}/blob-{i}")
        wait_for(lambda: host.api.call("POST", MAPS, blob("again"))[0] == 201, "room")
        self.assertEqual(alarms(host), [])

    def test_three_members_keep_their_own_files_small(self):
        hosts = start_three(self.plane, ("--api-only", QUOTA))
        self.churn(hosts)
        count = self.fill(hosts[1].api, MAPS)
        for i in range(count):
            hosts[2].api.ok("DELETE", f"{MAPS}/blob-{i}")
        for i, host in enumerate(hosts):
            wait_for(lambda i=i, api=host.api: api.call("POST", MAPS, blob(f"new-{i}"))[0] == 201)
            wait_for(lambda api=host.api: api.ok("GET", "/readyz") == b"ok", "room")


if __name__ == "__main__":
    unittest.main()
