"""What a cluster of `up` offers to scrapers, and `status` about aggregated APIs.

addons/test_prometheus.py and addons/test_metrics_server.py run the real programs.
"""
import re
import socket
import ssl

from rigs import lan
from rigs.harness import Client, wait_for
from rigs.lan import DEFAULT
from rigs.workloads import Pod

SYSTEM = "/api/v1/namespaces/kube-system"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
SLICES = ("/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices"
          "?labelSelector=kubernetes.io/service-name%3Dpintle-servers")
API_SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"


class Monitoring(lan.TestCase):

    def test_a_scraper_verifies_each_port_and_needs_its_rights(self):
        a = self.host("a", pods=True)
        a.up()
        a.create("/api/v1/namespaces", "watchers", labels={"pintle/kubelet-ca": "true"})
        a.create(f"{DEFAULT}/serviceaccounts", "scraper")
        token = a.api.ok("POST", f"{DEFAULT}/serviceaccounts/scraper/token", {})["status"]["token"]
        pages = {(6443, "store"): b"\netcd_server_has_leader 1\n",
                 (10250, "proxy"): b"\nkubeproxy_sync_proxy_rules_duration_seconds_count",
                 (10250, "dns"): b"# TYPE coredns_"}

        def scrape(port, name, token=token):
            return Client(port, token, host=a.address).call("GET", f"/metrics/{name}")

        for port, name in pages:
            self.assertIn(scrape(port, name, None)[0], (401, 403))
        self.assertEqual(scrape(6443, "store")[0], 403)
        a.create(f"{RBAC}/clusterroles", "scraper", rules=[
            {"verbs": ["get"], "nonResourceURLs": ["/metrics/store"]},
            {"verbs": ["get"], "apiGroups": [""], "resources": ["nodes/metrics"]}])
        a.create(f"{RBAC}/clusterrolebindings", "scraper",
                 roleRef={"kind": "ClusterRole", "name": "scraper"},
                 subjects=[{"kind": "ServiceAccount", "namespace": "default", "name": "scraper"}])
        for (port, name), text in pages.items():
            status, page = scrape(port, name)
            self.assertEqual(status, 200, page)
            self.assertIn(text, page)
            self.assertNotRegex(page, rb"\n(kubelet|apiserver)_")

        subset, = wait_for(lambda: a.get(f"{SYSTEM}/endpoints/pintle-servers"))["subsets"]
        self.assertEqual(subset["addresses"], [{"ip": a.address}])
        mirror, = wait_for(lambda: a.api.ok("GET", SLICES)["items"], "the slice")
        self.assertEqual({port["name"]: port["port"] for port in mirror["ports"]},
                         {"https": 6443, "controller-manager": 10257, "scheduler": 10259})
        for space in SYSTEM, "/api/v1/namespaces/watchers":
            pem = wait_for(lambda: a.get(f"{space}/configmaps/pintle-kubelet-ca"))["data"]["ca.crt"]
            self.assertNotIn("PRIVATE", pem)
            with socket.create_connection((a.address, 10250)) as stream:
                ssl.create_default_context(cadata=pem).wrap_socket(
                    stream, server_hostname=a.address).close()
        self.assertEqual(a.call("GET", f"{DEFAULT}/configmaps/pintle-kubelet-ca")[0], 404)

    @lan.soak
    def test_a_users_config_map_is_kept_and_an_idle_leader_writes_nothing(self):
        a, b, c = self.cluster("abc")
        own, spaces = {"ca.crt": "mine", "note": "kept"}, "/api/v1/namespaces"
        a.create(spaces, "taken")
        a.create(f"{spaces}/taken/configmaps", "pintle-kubelet-ca", data=own)
        a.kubectl("label namespace taken pintle/kubelet-ca=true")
        a.create(spaces, "watchers", labels={"pintle/kubelet-ca": "true"})
        copy = f"{spaces}/watchers/configmaps/pintle-kubelet-ca"
        data = wait_for(lambda: a.get(copy))["data"]
        self.assertEqual(a.get(f"{spaces}/taken/configmaps/pintle-kubelet-ca")["data"], own)
        wait_for(lambda: len(a.get(f"{SYSTEM}/endpoints/pintle-servers")["subsets"]) == 3)

        def writes():
            pages = "".join(host.api.ok("GET", "/metrics").decode() for host in (a, b, c))
            return sum(int(line.split()[-1]) for line in pages.splitlines() if re.match(
                r'apiserver_request_total.*resource="(configmaps|services|endpoints)"'
                r'.*verb="(POST|PUT)"', line))

        before = writes()
        for repairs in 1, 2:  # so a whole pass lies between them
            a.api.ok("PATCH", copy, {"data": {"ca.crt": "spoiled"}})
            wait_for(lambda: a.get(copy)["data"] == data, "the repair", pause_max_s=0.5)
            wait_for(lambda: writes() >= before + repairs, "its count")
            self.assertEqual(writes(), before + repairs)

    @lan.soak
    def test_a_claim_of_two_pods_has_one_series(self):
        a, = self.cluster("a", pods=True)
        a.create(f"{DEFAULT}/persistentvolumeclaims", "data", spec={
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}})
        for name in "one", "two":
            Pod(a, name, volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}],
                container={"volumeMounts": [{"name": "v", "mountPath": "/v"}]}).running()
        page = a.api.ok("GET", "/api/v1/nodes/a/proxy/metrics").decode()
        line, = (line for line in page.splitlines() if line.startswith("kubelet_volume_stats_cap"))
        self.assertRegex(line, r'\{namespace="default",persistentvolumeclaim="data"\} [1-9]\S*$')

    @lan.soak
    def test_without_a_majority_only_a_certificate_opens_the_page_of_the_store(self):
        a, b, c = self.cluster("abc")
        a.create(f"{DEFAULT}/serviceaccounts", "scraper")
        token = a.api.ok("POST", f"{DEFAULT}/serviceaccounts/scraper/token", {})["status"]["token"]
        lan.at_once(lan.Host.power_off, [b, c])
        wait_for(lambda: b"\netcd_server_has_leader 0\n" in a.api.ok("GET", "/metrics/store"))
        self.assertNotIn(Client(6443, token, host=a.address).call("GET", "/metrics/store")[0],
                         (200, 403))

    @lan.soak
    def test_an_api_without_its_server_is_a_fault(self):
        a, = self.cluster("a")
        a.create(API_SERVICES, "v1.example.com", spec={
            "group": "example.com", "version": "v1", "groupPriorityMinimum": 100,
            "versionPriority": 100, "insecureSkipTLSVerify": True,
            "service": {"namespace": "default", "name": "lost"}})
        self.assertIn("run `kubectl delete apiservice v1.example.com` on a. Or,",
                      self.await_fault(a, "api-unavailable")["fix"])
        a.create(f"{DEFAULT}/services", "lost", spec={"ports": [{"port": 443}]})
        wait_for(lambda: "the Service default/lost" in a.find_faults("api-unavailable")[0]["fix"])
        a.create("/api/v1/namespaces", "stuck")
        a.api.ok("DELETE", "/api/v1/namespaces/stuck")
        wait_for(lambda: "DiscoveryFailed" in str(a.get("/api/v1/namespaces/stuck")))
        self.follow(a, "api-unavailable", gone=True)
        wait_for(lambda: a.call("GET", "/api/v1/namespaces/stuck")[0] == 404, "the deletion")


if __name__ == "__main__":
    lan.main(pods=True)
