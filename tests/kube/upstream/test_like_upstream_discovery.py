"""Discovery follows the APIServices: their owners, priorities, and servers' documents."""

import json
import threading
import time
import unittest

from rigs.definitions import DEFINITIONS, await_established, define, definition, struct, version
from rigs.harness import PATIENCE_S, Plane, wait_for
from rigs.mock_server import MockServer

API_SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"
AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
NO_KIND = {"group": "", "version": "", "kind": ""}


class Extension:
    """An aggregated server for one version. Only its document at /apis names the resources."""

    def __init__(self, group):
        self.group, self.resource, self.status, self.tags = group, "jobs", 200, []
        self.answers, self.delay_s = threading.Event(), 0
        self.answers.set()

    def __call__(self, call):
        if call.path != "/apis":
            return call.reply(b"", 200 if call.path.startswith("/apis/") else 404)
        self.answers.wait(PATIENCE_S)
        time.sleep(self.delay_s)
        self.tags.append(call.headers.get("If-None-Match"))
        tag = f'"{self.resource}"'
        if self.status != 200 or self.tags[-1] == tag:
            return call.reply(b"", 304 if self.status == 200 else self.status)
        entry = {
            "resource": self.resource,
            "verbs": ["list"],
            "shortNames": ["j"],
            "subresources": [{"subresource": "log", "verbs": ["get"]}],
        }
        items = [
            {"metadata": {"name": name}, "versions": [{"version": "v1", "resources": [entry]}]}
            for name in ("unregistered.test", self.group)
        ]
        document = {
            "apiVersion": "apidiscovery.k8s.io/v2",
            "kind": "APIGroupDiscoveryList",
            "items": items,
        }
        return call.reply(
            json.dumps(document).encode(), headers={"Content-Type": AGGREGATED, "ETag": tag}
        )


class Discovery(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane())
        cls.api = cls.plane.api

    def register(self, group, name, group_priority=1000, priority=15, service="absent", port=443):
        self.api.ok(
            "POST",
            API_SERVICES,
            {
                "metadata": {"name": f"{name}.{group}"},
                "spec": {
                    "group": group,
                    "version": name,
                    "insecureSkipTLSVerify": True,
                    "service": {"namespace": "default", "name": service, "port": port},
                    "groupPriorityMinimum": group_priority,
                    "versionPriority": priority,
                },
            },
        )
        self.addCleanup(self.api.call, "DELETE", f"{API_SERVICES}/{name}.{group}")

    def serve(self, group, respond):
        mock = self.enterContext(MockServer(certificate=f"{self.plane.dir}/api"))
        mock.respond, name = respond, group.replace(".", "-")
        self.api.ok(
            "POST",
            "/api/v1/namespaces/default/services",
            {
                "metadata": {"name": name},
                "spec": {"type": "ExternalName", "externalName": "127.0.0.1"},
            },
        )
        self.register(group, "v1", service=name, port=mock.port)

    def refresh(self, group):
        """A change of the spec makes the API server ask again."""
        path = f"{API_SERVICES}/v1.{group}"
        priority = self.api.ok("GET", path)["spec"]["versionPriority"]
        self.api.ok("PATCH", path, {"spec": {"versionPriority": priority + 1}})

    def groups(self, api=None):
        items = (api or self.api).ok("GET", "/apis", headers={"Accept": AGGREGATED})["items"]
        return {
            item["metadata"]["name"]: {row["version"]: row for row in item["versions"]}
            for item in items
        }

    def resources(self, group, name="v1", api=None):
        """None for a version that is stale or absent."""
        row = self.groups(api).get(group, {}).get(name, {})
        names = [entry["resource"] for entry in row.get("resources", [])]
        return names if row.get("freshness") == "Current" else None

    def await_order(self, group, versions):
        """Returns the groups once both forms of /apis agree on all, and show these versions."""

        def agreed():
            plain = [
                (row["name"], [each["version"] for each in row["versions"]])
                for row in self.api.ok("GET", "/apis")["groups"]
            ]
            same = plain == [(name, list(rows)) for name, rows in self.groups().items()]
            return same and (group, versions) in plain and [name for name, _ in plain]

        order = wait_for(agreed, f"{group} with {versions}")
        preferred = self.api.ok("GET", f"/apis/{group}")["preferredVersion"]["version"]
        self.assertEqual(preferred, versions[0])
        return order

    def test_a_group_has_the_highest_priority_of_its_versions(self):
        self.register("high.test", "v1alpha1", 1)
        self.register("high.test", "v1", 20000)
        self.register("middle.test", "v1", 17450)
        self.register("a-low.test", "v1", 1)
        self.await_order("high.test", ["v1", "v1alpha1"])
        order = self.await_order("a-low.test", ["v1"])
        self.assertEqual(order[:3], ["apiregistration.k8s.io", "high.test", "apps"])
        at = order.index("middle.test")
        self.assertEqual(order[at - 1 : at + 2], ["autoscaling", "middle.test", "batch"])
        self.assertEqual(order[-1], "a-low.test")

    def test_versions_are_ordered_by_priority_and_then_by_name(self):
        for name, priority in {
            "v1": 2,
            "v1alpha1": 1,
            "v1alpha2": 3,
            "v2": 2,
            "v1beta1": 2,
        }.items():
            self.register("order.test", name, priority=priority)
        self.await_order("order.test", ["v1alpha2", "v2", "v1", "v1beta1", "v1alpha1"])

    def test_custom_and_aggregated_versions_share_one_order(self):
        define(self.api, "mixed.test", [version("v1", struct()), version("v3", struct())])
        self.register("mixed.test", "v1beta1", priority=101)
        self.register("mixed.test", "v2", priority=100)
        self.register("mixed.test", "v4", priority=99)
        self.await_order("mixed.test", ["v1beta1", "v3", "v2", "v1", "v4"])

    def test_an_aggregated_version_hides_a_custom_one(self):
        self.register("owner.test", "v1")
        define(self.api, "owner.test", [version("v2", struct()), version("v1", struct())])
        self.await_order("owner.test", ["v2", "v1"])
        self.assertEqual(self.groups()["owner.test"]["v1"], {"version": "v1", "freshness": "Stale"})
        self.assertEqual(self.resources("owner.test", "v2"), ["things"])
        self.assertEqual(self.api.call("GET", "/apis/owner.test/v1/things")[0], 503)
        self.api.ok("DELETE", f"{API_SERVICES}/v1.owner.test")
        self.api.ok(
            "PATCH",
            f"{DEFINITIONS}/things.owner.test",
            {"spec": {"names": {"categories": ["all"]}}},
        )
        wait_for(lambda: self.resources("owner.test") == ["things"])
        wait_for(lambda: self.api.call("GET", "/apis/owner.test/v1/things")[0] == 200)

    def test_a_built_in_version_hides_a_custom_one(self):
        for group in "apiextensions.k8s.io", "storagemigration.k8s.io":
            before = self.resources(group)
            versions = [version("v1", struct()), version("vother", struct())]
            self.api.ok("POST", DEFINITIONS, definition(group, versions))
            self.addCleanup(self.api.ok, "DELETE", f"{DEFINITIONS}/things.{group}")
            await_established(self.api, group)
            wait_for(lambda: self.resources(group, "vother") == ["things"])
            self.assertEqual(self.resources(group), before)
            self.assertNotIn("things", str(self.api.ok("GET", f"/apis/{group}/v1")))
            self.assertEqual(self.api.call("GET", f"/apis/{group}/v1/things")[0], 404)

    def test_the_document_of_a_server_is_read_and_revalidated(self):
        server = Extension("document.test")
        self.serve("document.test", server)
        wait_for(lambda: self.resources("document.test") == ["jobs"])
        entry = self.groups()["document.test"]["v1"]["resources"][0]
        self.assertEqual(entry["shortNames"], ["j"])
        self.assertEqual(
            [entry["responseKind"], entry["subresources"][0]["responseKind"]], [NO_KIND, NO_KIND]
        )
        self.assertNotIn("unregistered.test", self.groups())
        self.refresh("document.test")
        wait_for(lambda: '"jobs"' in server.tags)
        self.assertEqual(self.resources("document.test"), ["jobs"])
        server.resource = "tasks"
        self.refresh("document.test")
        wait_for(lambda: self.resources("document.test") == ["tasks"])
        server.status = 503
        self.refresh("document.test")
        wait_for(lambda: self.resources("document.test") is None)
        server.status = 200
        self.refresh("document.test")
        wait_for(lambda: self.resources("document.test") == ["tasks"])
        self.api.ok("DELETE", f"{API_SERVICES}/v1.document.test")
        wait_for(lambda: "/apis/document.test" not in self.api.ok("GET", "/")["paths"])

    def test_a_server_without_that_document_is_asked_for_its_version(self):
        listed = {
            "kind": "APIResourceList",
            "apiVersion": "v1",
            "groupVersion": "plain.test/v1",
            "resources": [{"name": "jobs", "kind": "Job", "verbs": ["list"]}],
        }
        self.serve(
            "plain.test",
            lambda call: call.reply(
                *([listed] if call.path == "/apis/plain.test/v1" else [b"", 404])
            ),
        )
        wait_for(lambda: self.resources("plain.test") == ["jobs"])

    def test_a_version_is_stale_until_its_server_answers(self):
        server = Extension("slow.test")
        server.answers.clear()
        self.serve("slow.test", server)
        self.addCleanup(server.answers.set)
        wait_for(
            lambda: (
                "/apis/slow.test" in self.api.ok("GET", "/")["paths"]
                and "slow.test" in self.groups()
            )
        )
        self.assertEqual(
            self.groups()["slow.test"], {"v1": {"version": "v1", "freshness": "Stale"}}
        )
        server.answers.set()
        wait_for(lambda: self.resources("slow.test") == ["jobs"])

    def test_a_new_api_server_is_ready_only_with_the_aggregated_resources(self):
        server = Extension("start.test")
        self.serve("start.test", server)
        wait_for(
            lambda: "True" in str(self.api.ok("GET", f"{API_SERVICES}/v1.start.test")["status"])
        )
        server.delay_s = 0.5
        process, second = self.plane.start_apiserver()
        self.addCleanup(process.kill)
        self.addCleanup(self.plane.processes.remove, process)
        self.assertEqual(self.resources("start.test", api=second), ["jobs"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
