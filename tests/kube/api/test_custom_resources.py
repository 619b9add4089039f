"""Custom resources with a conversion webhook, across servers, at their limits, and in kubectl."""
import base64
import http.server
import json
import pathlib
import ssl
import subprocess
import threading
import unittest

from rigs.definitions import definition, put_into_store
from rigs.harness import Plane, upstream, wait_for

DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
INTEGER = {"type": "integer", "description": "A length."}


def version(name, properties):
    schema = {"type": "object", "properties": properties}
    return {"name": name, "served": True, "storage": name == "v1",
            "schema": {"openAPIV3Schema": schema}}


def thing(group, name, api_version="v1", **fields):
    return {"apiVersion": f"{group}/{api_version}", "kind": "Thing", "metadata": {"name": name},
            **fields}


class Converter(http.server.BaseHTTPRequestHandler):
    """v1 has `cm`, v2 has `mm`. The server's `meddle` may change the response."""

    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        for item in request["objects"]:
            item["apiVersion"] = request["desiredAPIVersion"]
            if "cm" in item:
                item["mm"] = item.pop("cm") * 10
            elif "mm" in item:
                item["cm"] = item.pop("mm") // 10
        review["response"] = {"uid": request["uid"], "result": {"status": "Success"},
                              "convertedObjects": request["objects"]}
        self.server.meddle(review["response"])
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class CustomResources(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane())
        cls.api = cls.plane.api

    def define(self, group, versions, **more):
        spec = {"group": group, "scope": "Cluster", "versions": versions,
                "names": {"plural": "things", "kind": "Thing"}, **more}
        self.api.ok("POST", DEFINITIONS, {"metadata": {"name": f"things.{group}"}, "spec": spec})
        path = f"/apis/{group}/v1/things"
        wait_for(lambda: self.api.call("GET", path)[0] == 200, path)
        return path

    def undefine(self, group):
        self.api.ok("DELETE", f"{DEFINITIONS}/things.{group}")
        wait_for(lambda: self.api.call("GET", f"/apis/{group}")[0] == 404, "the end of the group")

    def define_with_webhook(self, group):
        self.webhook = self.enterContext(
            http.server.ThreadingHTTPServer(("127.0.0.1", 0), Converter))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{self.plane.dir}/api.crt", f"{self.plane.dir}/api.key")
        self.webhook.socket = context.wrap_socket(self.webhook.socket, server_side=True)
        self.webhook.meddle = lambda response: None
        threading.Thread(target=self.webhook.serve_forever, args=[0.05]).start()
        self.addCleanup(self.webhook.shutdown)
        authority = base64.b64encode(pathlib.Path(f"{self.plane.ca}.crt").read_bytes()).decode()
        client = {"url": f"https://127.0.0.1:{self.webhook.server_port}", "caBundle": authority}
        webhook = {"clientConfig": client, "conversionReviewVersions": ["v1"]}
        v1 = self.define(group, [version("v1", {"cm": INTEGER}), version("v2", {"mm": INTEGER})],
                         conversion={"strategy": "Webhook", "webhook": webhook})
        self.api.ok("POST", v1, thing(group, "a", cm=1))
        return v1, v1.replace("v1", "v2")

    def test_a_status_update_keeps_the_metadata(self):
        with_status = version("v1", {"status": INTEGER}) | {"subresources": {"status": {}}}
        path = self.define("status.example", [with_status])
        self.api.ok("POST", path, thing("status.example", "a"))
        patch = {"metadata": {"generateName": "b", "labels": {"c": "d"}}, "status": 1}
        result = self.api.ok("PATCH", f"{path}/a/status", patch)
        self.assertEqual(result["status"], 1)
        self.assertFalse(result["metadata"].keys() & patch["metadata"].keys())

    def test_a_webhook_converts_reads_writes_and_watches(self):
        v1, v2 = self.define_with_webhook("convert.test")
        with self.api.open("GET", f"{v2}?watch=1") as watch:
            self.assertEqual(json.loads(watch.readline())["object"]["mm"], 10)
            self.assertEqual(self.api.ok("POST", v2, thing("convert.test", "b", "v2", mm=25))["mm"],
                             20)
            self.assertEqual(json.loads(watch.readline())["object"]["mm"], 20)
            self.api.ok("PATCH", f"{v2}/a", {"mm": 30})
            self.assertEqual([item["cm"] for item in self.api.ok("GET", v1)["items"]], [3, 2])
            self.assertEqual([item["mm"] for item in self.api.ok("GET", v2)["items"]], [30, 20])

    def test_a_wrong_answer_of_the_webhook_is_not_used(self):
        _, v2 = self.define_with_webhook("wrong.test")
        for message, self.webhook.meddle in {
            "expected response.uid": lambda r: r.update(uid="other"),
            "failed: sorry": lambda r: r.update(result={"message": "sorry"}),
            "returned 0 objects, expected 1": lambda r: r["convertedObjects"].clear(),
            "invalid groupVersion": lambda r: r.update(convertedObjects=[7]),
            "the same name": lambda r: r["convertedObjects"][0]["metadata"].update(name="b"),
        }.items():
            status, answer = self.api.call("GET", f"{v2}/a")
            self.assertEqual(status, 500)
            self.assertIn(message, answer["message"])
        self.webhook.meddle = lambda r: r["convertedObjects"][0]["metadata"].update(
            generation=9, labels={"a": "b"}, creationTimestamp=1767323045)
        metadata = self.api.ok("GET", f"{v2}/a")["metadata"]
        self.assertEqual((metadata["generation"], metadata["labels"]), (1, {"a": "b"}))

    def test_a_converted_whole_number_may_have_a_point(self):
        _, v2 = self.define_with_webhook("point.test")
        self.webhook.meddle = lambda response: response["convertedObjects"][0]["metadata"].update(
            generation=1.0)
        self.assertEqual(self.api.ok("GET", f"{v2}/a")["mm"], 10)

    def test_a_status_write_stores_no_default_of_another_version(self):
        versions = [{**version(name, {"cm": cm, "status": INTEGER}), "subresources": {"status": {}}}
                    for name, cm in [("v1", INTEGER), ("v2", {**INTEGER, "default": 7})]]
        path = self.define("default.test", versions)
        self.api.ok("POST", path, thing("default.test", "a"))
        other = "/apis/default.test/v2/things/a"
        self.assertNotIn("cm", self.api.ok("PATCH", f"{other}/status", {"status": 1}))
        self.assertNotIn("cm", self.api.ok("GET", f"{path}/a"))
        self.api.ok("PATCH", other, {"metadata": {"labels": {"a": "b"}}})
        self.assertEqual(self.api.ok("GET", f"{path}/a")["cm"], 7)

    def test_a_request_outlives_its_definition(self):
        _, v2 = self.define_with_webhook("gone.test")
        self.webhook.meddle = lambda _: self.undefine("gone.test")
        self.assertEqual(self.api.ok("GET", f"{v2}/a")["mm"], 10)

    def test_a_late_cleanup_spares_the_objects_of_the_next_definition(self):
        v1, _ = self.define_with_webhook("late.test")
        path = f"{DEFINITIONS}/things.late.test"
        versions = [{**old, "storage": not old["storage"]}
                    for old in self.api.ok("GET", path)["spec"]["versions"]]
        self.api.ok("PATCH", path, {"spec": {"versions": versions}})
        # The cleanup now has to convert the object, and the webhook holds it up.
        held, released = threading.Event(), threading.Event()
        self.addCleanup(released.set)
        self.webhook.meddle = lambda _: (held.set(), released.wait())
        self.api.ok("DELETE", path)
        wait_for(held.is_set)
        spec = self.api.ok("PATCH", path, {"metadata": {"finalizers": None}})["spec"]
        self.api.ok("POST", DEFINITIONS, {"metadata": {"name": "things.late.test"}, "spec": spec})
        released.set()
        wait_for(lambda: self.api.call("GET", v1)[0] == 200)
        self.assertEqual(self.api.ok("GET", f"{v1}/a")["cm"], 1)

    def test_a_watch_does_not_prune_a_field_that_is_newer_than_it(self):
        fields = {"cm": {**INTEGER, "default": 1}}
        path = self.define("grow.test", [version("v1", fields)])
        with self.api.open("GET", f"{path}?watch=1") as watch:
            self.api.ok("PATCH", f"{DEFINITIONS}/things.grow.test",
                        {"spec": {"versions": [version("v1", {**fields, "mm": INTEGER})]}})
            self.assertEqual(self.api.ok("POST", path, thing("grow.test", "a", mm=5))["mm"], 5)
            self.assertEqual(watch.read(), b"")

    def test_a_status_update_keeps_a_key_with_a_nul(self):
        open_version = {**version("v1", {"cm": INTEGER}), "subresources": {"status": {}}}
        open_version["schema"]["openAPIV3Schema"]["x-kubernetes-preserve-unknown-fields"] = True
        path = self.define("nul.test", [open_version])
        self.api.ok("POST", path, {**thing("nul.test", "a", cm=1), "cm\0": "no number"})
        after = self.api.ok("PATCH", f"{path}/a/status", {"status": {"ready": True}})
        self.assertEqual((after["cm"], after["cm\0"]), (1, "no number"))

    def test_a_second_server_follows_the_definitions(self):
        path = self.define("second.test", [version("v1", {})])
        self.api.ok("POST", path, thing("second.test", "a"))
        process, second = self.plane.start_apiserver()
        self.addCleanup(process.stop)
        with second.open("GET", f"{path}?watch=1") as watch:
            self.assertEqual(json.loads(watch.readline())["type"], "ADDED")
            self.undefine("second.test")
            watch.read()
        self.assertEqual(second.call("GET", path)[0], 404)
        self.define("second.test", [version("v1", {})])
        self.assertEqual(self.api.ok("GET", path)["items"], [])

    def test_a_definition_cannot_delete_built_in_objects(self):
        group = "apiregistration.k8s.io"
        before = self.api.ok("GET", f"/apis/{group}/v1/apiservices/v1.apps")
        path = f"{DEFINITIONS}/apiservices.{group}"
        self.api.ok("POST", DEFINITIONS, {
            "metadata": {"name": f"apiservices.{group}",
                         "annotations": {"api-approved.kubernetes.io": "unapproved"}},
            "spec": {"group": group, "scope": "Cluster",
                     "versions": [version("v1", {}), version("v2", {})],
                     "names": {"plural": "apiservices", "kind": "APIService"}}})
        wait_for(lambda: self.api.ok("GET", path)["status"]["conditions"])
        self.assertEqual(self.api.call("GET", f"/apis/{group}/v2/apiservices")[0], 404)
        self.api.ok("DELETE", path)
        wait_for(lambda: self.api.call("GET", path)[0] == 404)
        after = self.api.ok("GET", f"/apis/{group}/v1/apiservices/v1.apps")
        self.assertEqual(after["metadata"]["uid"], before["metadata"]["uid"])

    def test_a_definition_of_an_earlier_release_stays_in_a_built_in_version(self):
        group = "storagemigration.k8s.io"
        old = definition(group, [version("v1", {})])
        old["spec"]["names"].update(singular="thing", listKind="ThingList")
        old["status"] = {"acceptedNames": old["spec"]["names"], "storedVersions": ["v1"],
                         "conditions": [{"type": "Established", "status": "True"}]}
        key = f"apiextensions.k8s.io/customresourcedefinitions/things.{group}"
        put_into_store(self.plane, key, old)
        path = f"{DEFINITIONS}/things.{group}"
        wait_for(lambda: "NoConflicts" in str(self.api.call("GET", path)))
        self.api.ok("POST", f"/apis/{group}/v1/things", thing(group, "a"))
        names = {row["name"] for row in self.api.ok("GET", f"/apis/{group}/v1")["resources"]}
        self.assertLessEqual({"things", "storageversionmigrations"}, names)

    def test_costly_objects_are_refused(self):
        big = {"type": "string", "default": "x" * 100_000}
        path = self.define("costly.test", [version("v1", {
            "list": {"type": "array", "items": big},
            "text": {"type": "string", "pattern": "0{1000}[ab]"}})])
        status, _ = self.api.call("POST", path, thing("costly.test", "a", list=[None] * 50_000))
        self.assertEqual(status, 422)
        _, answer = self.api.call("POST", path, thing("costly.test", "a", text="0" * 1_000_000))
        self.assertIn("work limit", answer["message"])

    def test_the_openapi_hash_follows_the_schema(self):
        def url():
            index = json.loads(self.api.ok("GET", "/openapi/v3"))
            return index["paths"]["apis/hash.test/v1"]["serverRelativeURL"]

        self.define("hash.test", [version("v1", {})])
        old = url()
        self.api.ok("GET", old)
        self.api.ok("PATCH", f"{DEFINITIONS}/things.hash.test",
                    {"spec": {"versions": [version("v1", {"cm": INTEGER})]}})
        self.assertEqual(self.api.call("GET", old)[0], 301)
        schema = self.api.ok("GET", url())["components"]["schemas"]["test.hash.v1.Thing"]
        self.assertEqual(schema["properties"]["cm"], INTEGER)

    def test_kubectl_explains_from_both_openapi_versions(self):
        command = [upstream("kubectl"), f"--kubeconfig={self.plane.kubeconfig}",
                   f"--cache-dir={self.plane.dir}/cache", "explain"]
        self.define("explain.test", [version("v1", {"cm": INTEGER})])
        for output in "--output=plaintext", "--output=plaintext-openapiv2":
            self.assertIn(b"A length.", subprocess.check_output(
                [*command, output, "things.cm", "--api-version=explain.test/v1"]))
            self.assertIn(b"The number of pods", subprocess.check_output(
                [*command, output, "deployment.spec.replicas"]))


if __name__ == "__main__":
    unittest.main()
