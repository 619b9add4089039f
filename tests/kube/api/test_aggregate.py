"""An aggregated API server: availability, discovery, OpenAPI and proxied requests."""
import base64
import concurrent.futures
import pathlib
import threading
import unittest

from rigs.harness import PATIENCE_S, Client, Plane, isolate, make_certificate, wait_for
from rigs.mock_server import POD_IP, Call, MockServer, add_address
from rigs.streams import write_and_close

API_SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"
SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
ORDERS = "/apis/shop.test/v1/namespaces/default/orders"
AGGREGATED = {"Accept": "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"}
RESOURCES = [
    {"name": "orders/status", "namespaced": True, "kind": "Order", "verbs": ["get"]},
    {"name": "orders", "namespaced": True, "kind": "Order", "verbs": ["list"], "shortNames": ["o"]},
]
UPGRADE = {"Connection": "Upgrade", "Upgrade": "SPDY/3.1"}
TOGETHER = threading.Barrier(12)  # requests that need a connection each


class Aggregate(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        add_address(POD_IP)
        plane = cls.enterClassContext(Plane(serve=False))
        names = ["subjectAltName=DNS:shop.default.svc"]
        serving = make_certificate(f"{plane.dir}/shop", "/CN=shop", plane.ca, names)
        proxy = make_certificate(f"{plane.dir}/proxy", "/CN=front-proxy", plane.ca)
        cls.mock = cls.enterClassContext(MockServer(POD_IP, serving, plane.ca))
        cls.mock.respond = cls.respond
        cls.bundle = base64.b64encode(pathlib.Path(f"{plane.ca}.crt").read_bytes()).decode()
        _, cls.api = plane.start_apiserver([
            f"--proxy-client-cert-file={proxy}.crt", f"--proxy-client-key-file={proxy}.key",
            "--enable-aggregator-routing", "--request-timeout=1h"])
        cls.make_service("shop")
        cls.make_slice("shop", True)
        cls.register("shop")
        cls.await_reason("v1.shop.test", "Passed")

    @staticmethod
    def respond(call):
        if call.path == "/openapi/v3":
            call.reply({"paths": {"apis/shop.test/v1": {"serverRelativeURL": "/x?hash=1"}}})
        elif call.path.endswith("/v8"):
            call.reply(b" " * (9 << 20))
        elif call.path.count("/") == 3 and "slow" not in call.path:
            call.reply({"resources": "nonsense" if call.path.endswith("v9") else RESOURCES})
        elif "/together" in call.path:
            TOGETHER.wait(PATIENCE_S)
            call.reply({"port": call.client_address[1]})
        elif "/reverse" in call.path:
            call.begin(101, UPGRADE)
            call.wfile.write(call.rfile.read()[::-1])
        elif "/moved" in call.path:
            call.reply(b"", 302, {"Location": "/elsewhere"})
        elif "slow" in call.path:
            call.wait_for_hangup()
        elif "watch=" in call.path:
            call.begin(200)
            call.wfile.write(b"event\n")
            call.wait_for_hangup()
        else:
            Call.describe(call)

    @classmethod
    def make_service(cls, name):
        cls.api.ok("POST", "/api/v1/namespaces/default/services",
                   {"metadata": {"name": name}, "spec": {"ports": [{"port": 443}]}})

    @classmethod
    def make_slice(cls, name, ready):
        cls.api.ok("POST", SLICES, {
            "metadata": {"generateName": name, "labels": {"kubernetes.io/service-name": name}},
            "addressType": "IPv4", "ports": [{"port": cls.mock.port}],
            "endpoints": [{"addresses": [POD_IP], "conditions": {"ready": ready}}]})

    @classmethod
    def register(cls, name, version="v1", priority=10):
        cls.api.ok("POST", API_SERVICES, {"metadata": {"name": f"{version}.{name}.test"}, "spec": {
            "group": f"{name}.test", "version": version, "caBundle": cls.bundle,
            "service": {"namespace": "default", "name": name},
            "groupPriorityMinimum": 100, "versionPriority": priority}})

    @classmethod
    def await_reason(cls, name, reason):
        def conditions():
            status = cls.api.ok("GET", f"{API_SERVICES}/{name}")["status"]
            return [row for row in status.get("conditions", []) if row["reason"] == reason]
        return wait_for(conditions, reason)[0]

    def versions(self, group):
        items = self.api.ok("GET", "/apis", headers=AGGREGATED)["items"]
        return next((item["versions"] for item in items if item["metadata"]["name"] == group), [])

    def test_availability_follows_the_service(self):
        name = "v1.late.test"
        self.register("late")
        self.await_reason(name, "ServiceNotFound")
        self.assertEqual(self.versions("late.test"), [{"version": "v1", "freshness": "Stale"}])
        self.make_service("late")
        self.await_reason(name, "EndpointsNotFound")
        self.make_slice("late", False)
        self.await_reason(name, "MissingEndpoints")
        self.make_slice("late", True)
        condition = self.await_reason(name, "FailedDiscoveryCheck")
        self.assertIn("not valid for late.default.svc", condition["message"])
        self.assertEqual(self.api.call("GET", "/apis/late.test/v1")[0], 503)
        self.api.ok("PATCH", f"{API_SERVICES}/{name}",
                    {"spec": {"caBundle": None, "insecureSkipTLSVerify": True}})
        self.assertEqual(self.await_reason(name, "Passed")["status"], "True")
        wait_for(lambda: self.api.call("GET", "/apis/late.test/v1")[0] == 200)
        self.api.ok("PATCH", f"{API_SERVICES}/{name}",
                    {"spec": {"service": None, "insecureSkipTLSVerify": None}})
        self.await_reason(name, "Local")
        wait_for(lambda: not self.versions("late.test"))

    def test_discovery_is_merged_in_the_order_of_priority(self):
        self.register("shop", "v9", priority=5)
        self.await_reason("v9.shop.test", "Passed")
        good, nonsensical = self.versions("shop.test")
        self.assertEqual(nonsensical, {"version": "v9", "freshness": "Stale"})
        kind = {"group": "", "version": "", "kind": "Order"}
        self.assertEqual(good["resources"], [{
            "resource": "orders", "responseKind": kind, "scope": "Namespaced", "verbs": ["list"],
            "singularResource": "", "shortNames": ["o"],
            "subresources": [{"subresource": "status", "responseKind": kind, "verbs": ["get"]}]}])
        self.assertEqual(self.api.ok("GET", "/apis/shop.test")["preferredVersion"]["version"], "v1")

    def test_a_huge_discovery_document_leaves_the_api_available(self):
        self.register("shop", "v8")
        self.await_reason("v8.shop.test", "Passed")
        self.assertIn({"version": "v8", "freshness": "Stale"}, self.versions("shop.test"))
        self.api.ok("DELETE", f"{API_SERVICES}/v8.shop.test")
        wait_for(lambda: all(row["version"] != "v8" for row in self.versions("shop.test")))

    def test_no_connection_is_reused_after_a_check_without_an_answer(self):
        def ports():
            with concurrent.futures.ThreadPoolExecutor(TOGETHER.parties) as pool:
                return set(pool.map(lambda _: self.api.ok("GET", f"{ORDERS}/together")["port"],
                                    range(TOGETHER.parties)))
        kept = ports()
        self.assertTrue(kept & ports())
        self.register("shop", "slow")
        self.await_reason("slow.shop.test", "FailedDiscoveryCheck")
        self.api.ok("DELETE", f"{API_SERVICES}/slow.shop.test")
        self.assertFalse(kept & ports())
        wait_for(lambda: all(row["version"] != "slow" for row in self.versions("shop.test")))

    def test_the_primary_ip_family_is_preferred(self):
        self.api.ok("POST", SLICES, {
            "metadata": {"name": "other", "labels": {"kubernetes.io/service-name": "shop"}},
            "addressType": "IPv6", "ports": [{"port": self.mock.port}],
            "endpoints": [{"addresses": [f"2001:db8::{n}"]} for n in range(1, 9)]})
        self.addCleanup(self.api.ok, "DELETE", f"{SLICES}/other")
        self.assertEqual({self.api.call("GET", ORDERS)[0] for _ in range(20)}, {200})

    def test_openapi_is_listed_and_passed_on(self):
        path = "/openapi/v3/apis/shop.test/v1"
        self.assertIn(f"{path}?hash=".encode(), self.api.ok("GET", "/openapi/v3"))
        self.assertEqual(self.api.ok("GET", f"{path}?hash=0")["path"], path)

    def test_the_identity_travels_in_headers_and_the_clients_own_do_not(self):
        seen = self.api.ok("POST", f"{ORDERS}?a=b+c", b"body", {
            "Impersonate-User": "carol", "Impersonate-Group": "system:masters",
            "Impersonate-Uid": "7", "Impersonate-Extra-example.com%2fscope": "view",
            "X-Remote-Group": "other"})
        self.assertEqual([seen["client"], seen["path"], seen["body"]],
                         ["front-proxy", f"{ORDERS}?a=b+c", "body"])
        identity = {name: values for name, values in seen["headers"].items()
                    if name.startswith(("x-remote", "impersonate", "authorization"))}
        self.assertEqual(identity, {
            "x-remote-user": ["carol"], "x-remote-uid": ["7"],
            "x-remote-group": ["system:masters", "system:authenticated"],
            "x-remote-extra-example.com%2fscope": ["view"]})

    def test_requests_are_authorized_here(self):
        self.assertEqual(Client(self.api.port, "alice-token").call("GET", ORDERS)[0], 403)

    def test_a_watch_streams(self):
        with self.api.open("GET", f"{ORDERS}?watch=true") as response:
            self.assertEqual(response.readline(), b"event\n")

    def test_redirects_and_silence_are_failures(self):
        self.assertEqual(self.api.call("GET", f"{ORDERS}/moved")[0], 502)
        self.assertEqual(self.api.call("GET", f"{ORDERS}/slow?timeout=200ms")[0], 504)
        self.assertIn(self.api.call("GET", "/apis/shop.test/v1?slow")[0], (503, 504))

    def test_an_upgraded_connection_is_answered_after_the_clients_last_byte(self):
        data = bytes(range(256)) * 8000
        answer = write_and_close(self.api, f"{ORDERS}/x/reverse", UPGRADE, data)
        self.assertTrue(answer == data[::-1])


if __name__ == "__main__":
    isolate()
    unittest.main()
