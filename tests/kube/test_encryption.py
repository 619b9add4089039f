"""Encryption at rest: what the store holds, wrong keys, rotation, and kube-apiserver's formats."""
import base64
import json
import os
import pathlib
import unittest
import urllib.request

from harness import PATIENCE_S, Plane, isolate, upstream, wait_for

CORE = "/api/v1/namespaces/default"
SECRETS = f"{CORE}/secrets"
IDENTITY = {"identity": {}}
DATA = {"word": base64.b64encode(b"only in the clear for its readers").decode()}


def provider(kind, *names, size=32):
    """A key's secret follows from the first letter of its name."""
    return {kind: {"keys": [
        {"name": name, "secret": base64.b64encode(name[:1].encode() * size).decode()}
        for name in names]}}


def create(api, name, path=SECRETS):
    return api.ok("POST", path, {"metadata": {"name": name}, "data": DATA})


class Encryption(unittest.TestCase):
    def setUp(self):
        self.plane = self.enterContext(Plane(serve=False))
        self.path = f"{self.plane.dir}/encryption.json"
        self.flags = [f"--encryption-provider-config={self.path}",
                      "--endpoint-reconciler-type=none"]

    def configure(self, *entries):
        """Each entry is the name of a resource, followed by its providers."""
        self.replace_file(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{"resources": [name], "providers": rest} for name, *rest in entries]}))

    def replace_file(self, text):
        pathlib.Path(f"{self.path}.new").write_text(text, encoding="utf-16")
        os.rename(f"{self.path}.new", self.path)

    def store(self, call, key, **fields):
        fields["key"] = f"/registry/{key}".encode()
        body = json.dumps({name: base64.b64encode(part).decode() for name, part in fields.items()})
        url = f"{self.plane.endpoints[0]}/v3/kv/{call}"
        with urllib.request.urlopen(url, body.encode(), PATIENCE_S) as answer:
            return json.load(answer)

    def stored(self, key):
        return base64.b64decode(self.store("range", key)["kvs"][0]["value"])

    def assert_reads(self, api, path, made):
        """By name, in a list, and in the history of a watch."""
        self.assertEqual(api.ok("GET", f"{path}/{made['metadata']['name']}"), made)
        self.assertIn(made["metadata"], [item["metadata"] for item in api.ok("GET", path)["items"]])
        before = int(made["metadata"]["resourceVersion"]) - 1
        with api.open("GET", f"{path}?watch=true&resourceVersion={before}") as events:
            self.assertEqual(json.loads(events.readline()), {"type": "ADDED", "object": made})

    def test_the_files_of_the_store_hold_no_plain_text(self):
        self.configure(("events", IDENTITY), ("*.", provider("aesgcm", "a")))
        _, api = self.plane.start_apiserver(self.flags)
        self.assert_reads(api, SECRETS, create(api, "one"))
        api.ok("POST", f"{CORE}/events", {
            "metadata": {"name": "one"}, "involvedObject": {"namespace": "default"},
            "message": "exempt from encryption"})
        files = [path for path in pathlib.Path(f"{self.plane.dir}/m0").rglob("*") if path.is_file()]
        for text, found in (DATA["word"], False), ("exempt from encryption", True):
            self.assertEqual(any(text.encode() in path.read_bytes() for path in files), found)
        self.store("put", "secrets/default/moved", value=self.stored("secrets/default/one"))
        self.assertEqual(api.call("GET", f"{SECRETS}/moved")[0], 500)

    def test_a_value_without_its_key_is_an_error_and_never_absent(self):
        self.configure(("secrets", provider("aescbc", "a")))
        server, api = self.plane.start_apiserver(self.flags)
        create(api, "one")
        server.stop()
        wrong = provider("aescbc", "b")
        wrong["aescbc"]["keys"][0]["name"] = "a"
        for providers, message in [([wrong, IDENTITY], "has another secret under that name"),
                                   ([provider("aescbc", "b")], "has no such key")]:
            self.configure(("secrets", *providers))
            server, api = self.plane.start_apiserver(self.flags)
            for method, path in ("GET", "/one"), ("GET", ""), ("DELETE", "/one"):
                status, answer = api.call(method, SECRETS + path)
                self.assertEqual(status, 500)
                self.assertIn(message, answer["message"])
            self.assertIn(message, str(api.call("GET", f"{SECRETS}?watch=true")))
            server.stop()

    def test_keys_are_rotated_without_a_restart(self):
        self.configure(("secrets", IDENTITY))
        server, api = self.plane.start_apiserver(
            [*self.flags, "--encryption-provider-config-automatic-reload"])
        create(api, "rewritten")
        create(api, "forgotten")

        def rewrite():
            return api.ok("PATCH", f"{SECRETS}/rewritten", {})["metadata"]["resourceVersion"]
        for providers, prefix in [([provider("secretbox", "a"), IDENTITY], b"secretbox:v1:a:"),
                                  ([provider("secretbox", "b", "a")], b"secretbox:v1:b:")]:
            self.configure(("secrets", *providers))
            wait_for(lambda: rewrite() and self.stored("secrets/default/rewritten").startswith(
                b"k8s:enc:" + prefix))
            self.assertEqual(rewrite(), rewrite())
        self.replace_file("resources: [")
        wait_for(lambda: rewrite() and "keeping the previous encryption keys" in server.log())
        self.assertEqual(api.ok("GET", f"{SECRETS}/rewritten")["data"], DATA)
        self.assertIn("it is not encrypted", str(api.call("GET", f"{SECRETS}/forgotten")))

    def test_each_api_server_reads_what_the_other_has_encrypted(self):
        command = [upstream("kube-apiserver")]
        kinds = {"secrets": ("secretbox", 32), "configmaps": ("aescbc", 24),
                 "podtemplates": ("aesgcm", 16)}
        self.configure(*((plural, provider(kind, "a", size=size))
                         for plural, (kind, size) in kinds.items()),
                       ("*.*", provider("aescbc", "b")))
        pathlib.Path(self.path).write_text(pathlib.Path(self.path).read_text("utf-16"), "utf-8")
        ours = self.plane.start_apiserver(self.flags)[1]
        theirs = self.plane.start_apiserver(self.flags, command)[1]
        template = {"spec": {"containers": [{"name": "c", "image": "i"}]}}
        for plural, (kind, _) in kinds.items():
            path = f"{CORE}/{plural}"
            for name, writer, reader in ("ours", ours, theirs), ("theirs", theirs, ours):
                with self.subTest(plural=plural, writer=name):
                    made = writer.ok("POST", path, {
                        "metadata": {"name": name}, "data": DATA, "template": template})
                    self.assertTrue(self.stored(f"{plural}/default/{name}").startswith(
                        f"k8s:enc:{kind}:v1:a:".encode()))
                    self.assert_reads(reader, path, made)
        for name, api in ("ours", ours), ("theirs", theirs):
            api.ok("POST", f"{CORE}/services", {
                "metadata": {"name": name}, "spec": {"type": "NodePort", "ports": [{"port": 80}]}})


if __name__ == "__main__":
    isolate()
    unittest.main()
