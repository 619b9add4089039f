"""Bodies past a limit get a clear refusal in bounded memory, and huge legal ones are served.

The legal bodies have so many members that quadratic work would outlast the client's patience.
"""
import json
import socket
import unittest

from rigs.harness import Client, Plane, make_certificate, wait_for

MAPS = "/api/v1/namespaces/default/configmaps"
TEMPLATES = "/api/v1/namespaces/default/podtemplates"
APPLY = "apply-patch+yaml"
STRATEGIC = "strategic-merge-patch+json"
GROWTH_MB_MAX = 600  # a sanitizer holds back 256 MB of freed memory


def config_map(name, **metadata):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, **metadata}}


def template(name, *containers):
    return {"apiVersion": "v1", "kind": "PodTemplate", "metadata": {"name": name},
            "template": {"spec": {"containers": containers}}}


def container(variables):
    return {"name": "c", "image": "i", "env": [{"name": f"v{i:x}"} for i in variables]}


def labels(numbers):
    return {f"{i:x}": "" for i in numbers}


class WithPlane(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane())
        cls.plane.api.ok("POST", MAPS, config_map("target"))
        cls.memory_mb = cls.plane.server.memory_mb()

    def send(self, path, subtype, body, query="dryRun=All"):
        text = body if isinstance(body, str) else json.dumps(body, separators=(",", ":"))
        return self.plane.api.call(
            "PATCH" if "patch" in subtype else "POST", f"{path}?fieldManager=test&{query}",
            text.encode(), {"Content-Type": f"application/{subtype}"})

    def refused(self, subtype, body, code, words):
        path = f"{MAPS}/target" if "patch" in subtype else MAPS
        status, answer = self.send(path, subtype, body)
        message = answer.get("message", "")
        self.assertEqual(status, code, f"{subtype}: {message[:300]}")
        self.assertIn(words, message[:400] + message[-400:])
        self.assertLess(len(message), 2 << 20)

    def accepted(self, *request):
        status, answer = self.send(*request)
        self.assertLess(status, 300, answer.get("message", "")[:300])
        return answer


class Refusals(WithPlane):
    def tearDown(self):
        self.assertTrue(self.plane.api.is_ready())
        self.assertLess(self.plane.server.memory_mb() - self.memory_mb, GROWTH_MB_MAX)

    def test_a_body_over_3_mib(self):
        body = config_map("big", annotations={"a": "x" * (3 << 20)})
        for subtype in "json", "yaml", STRATEGIC, APPLY:
            self.refused(subtype, body, 413, "limit is 3145728")

    def test_a_million_labels(self):
        self.refused("json", config_map("many", labels=labels(range(10**6))), 413, "too large")

    def test_a_million_values_within_3_mib(self):
        self.refused("json", {"x": [0] * 10**6}, 400, "values")

    def test_ten_thousand_levels(self):
        body = '{"a":[' * 5000 + "]}" * 5000
        for subtype in "json", "yaml", "json-patch+json", "merge-patch+json", STRATEGIC, APPLY:
            self.refused(subtype, body, 400, "depth")

    def test_yaml_aliases_that_multiply(self):
        lines = [f"a{i + 1}: &a{i + 1} [{', '.join([f'*a{i}'] * 9)}]" for i in range(20)]
        for subtype in "yaml", APPLY:
            self.refused(subtype, "\n".join(["a0: &a0 x", *lines]), 400, "alias")

    def test_json_patch_copies_that_multiply(self):
        for seed in [], ["x" * 100_000]:
            patch = [{"op": "add", "path": "/a", "value": seed}]
            patch += [{"op": "copy", "from": "/a", "path": "/a/-"}] * 100
            self.refused("json-patch+json", patch, 413, "copies")

    def test_a_patch_that_visits_one_long_list_again_and_again(self):
        self.accepted(TEMPLATES, "json", template("visited", container(range(5000))), "")
        patch = template("visited", *[container([])] * 50_000)
        status, answer = self.send(f"{TEMPLATES}/visited", STRATEGIC, patch)
        self.assertEqual(status, 413)
        self.assertIn("steps", answer["message"])

    def test_a_flood_of_mistakes_gives_a_short_answer(self):
        wrong = {f"{i} ": "" for i in range(50_000)}
        self.refused("json", config_map("wrong", labels=wrong), 422, "metadata.labels")
        wrong = dict.fromkeys(wrong, 1)
        self.refused(APPLY, config_map("target", labels=wrong), 500, "expected string")

    def test_too_many_field_managers(self):
        entries = [{"manager": str(i), "operation": "Apply"} for i in range(2000)]
        self.refused("json", config_map("owned", managedFields=entries), 413, "field managers")

    def test_an_object_too_large_for_the_store(self):
        body = template("large", {"name": "c", "image": "i", "args": ["x" * 1_700_000]})
        self.assertIn("too large", self.send(TEMPLATES, "json", body, "")[1]["message"])


class Strangers(WithPlane):
    def test_their_bodies_are_not_kept_while_those_of_known_clients_are(self):
        api, core = self.plane.api, "/api/v1/namespaces/default"
        api.ok("POST", f"{core}/serviceaccounts", {"metadata": {"name": "uploader"}})
        token = api.ok("POST", f"{core}/serviceaccounts/uploader/token", {})["status"]["token"]
        api.ok("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", {
            "metadata": {"name": "all"},
            "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"kind": "Group", "name": f"system:{name}"}
                         for name in ("authenticated", "unauthenticated")]})
        certificate = make_certificate(f"{self.plane.dir}/ann", "/CN=ann", self.plane.ca)
        body = b" " * 2_000_000 + b'{"metadata": {"name": "padded"}}'

        def upload(client):
            return client.call("POST", f"{MAPS}?dryRun=All", body)[0]

        def begin_upload(header):
            connection = self.enterContext(
                api.context.wrap_socket(socket.create_connection(("127.0.0.1", api.port))))
            connection.sendall(b"POST %s HTTP/1.1\r\nHost: a\r\n%sContent-Length: 3000000\r\n\r\n%s"
                               % (MAPS.encode(), header, body))
        anonymous = Client(api.port, None)
        self.assertEqual(upload(anonymous), 201)
        for _ in range(14):  # over the limit of each of two loops
            begin_upload(b"Authorization: Bearer admin-token\r\n")
        wait_for(lambda: upload(anonymous) == 429)
        self.assertEqual(upload(Client(api.port, "wrong")), 401)
        for client in api, Client(api.port, token), Client(api.port, None, certificate):
            self.assertEqual(upload(client), 201)


class HugeLegalBodies(WithPlane):
    def test_a_huge_map_is_stored_without_its_owners_and_can_be_patched(self):
        body = config_map("map", labels=labels(range(100_000)))
        self.assertNotIn("managedFields", self.accepted(MAPS, "json", body, "")["metadata"].keys())
        patch = config_map("map", labels=labels(range(149_999, 49_999, -1)))
        for subtype in "merge-patch+json", STRATEGIC, APPLY:
            answer = self.accepted(f"{MAPS}/map", subtype, patch)
            self.assertEqual(len(answer["metadata"]["labels"]), 150_000)

    def test_a_huge_list_can_be_merged(self):
        self.accepted(TEMPLATES, "json", template("list", container(range(40_000))), "")
        patch = template("list", container(range(59_999, 19_999, -1)))
        for subtype in STRATEGIC, APPLY:
            answer = self.accepted(f"{TEMPLATES}/list", subtype, patch)
            self.assertEqual(len(answer["template"]["spec"]["containers"][0]["env"]), 60_000)


if __name__ == "__main__":
    unittest.main()
