"""Encryption at rest: what the store holds, wrong keys, rotation, and kube-apiserver's formats."""
import base64
import json
import os
import pathlib
import unittest
import urllib.request

from rigs.csi_driver import encode
from rigs.exposition import total
from rigs.harness import PATIENCE_S, Client, Plane, free_port, isolate, upstream, wait_for
from rigs.kms_plugin import Plugin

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
        self.plugin = Plugin(f"{self.plane.dir}/kms.sock")
        self.addCleanup(self.plugin.stop)

    def configure(self, *entries):
        """Each entry is the name of a resource, followed by its providers."""
        self.replace_file(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{"resources": [name], "providers": rest} for name, *rest in entries]}))

    def replace_file(self, text):
        pathlib.Path(f"{self.path}.new").write_text(text, encoding="utf-16")
        os.rename(f"{self.path}.new", self.path)

    def ask_store(self, call, request):
        url = f"{self.plane.endpoints[0]}/v3/kv/{call}"
        with urllib.request.urlopen(url, json.dumps(request).encode(), PATIENCE_S) as answer:
            return json.load(answer)

    def store(self, call, key, **fields):
        fields["key"] = f"/registry/{key}".encode()
        return self.ask_store(
            call, {name: base64.b64encode(part).decode() for name, part in fields.items()})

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

        def await_prefix(prefix):
            wait_for(lambda: rewrite() and self.stored("secrets/default/rewritten").startswith(
                prefix))
            self.assertEqual(rewrite(), rewrite())
        self.configure(("secrets", self.plugin.provider(), IDENTITY))
        server.wait_said("wait for their KMS plugins")
        await_prefix(b"{")
        self.plugin.start()
        await_prefix(b"k8s:enc:kms:v2:a:")
        self.configure(("secrets", provider("secretbox", "b", "a"), self.plugin.provider()))
        await_prefix(b"k8s:enc:secretbox:v1:b:")
        self.replace_file("resources: [")
        wait_for(lambda: rewrite() and "keeping the previous encryption keys" in server.log())
        reloads = "apiserver_encryption_config_controller_automatic_reloads_total"
        wait_for(lambda: [total(api, reloads, status=s) for s in ("success", "failure")] == [2, 1])
        self.assertEqual(api.ok("GET", f"{SECRETS}/rewritten")["data"], DATA)
        self.assertIn("it is not encrypted", str(api.call("GET", f"{SECRETS}/forgotten")))

        others = "/api/v1/namespaces/kube-system/secrets"
        api.ok("POST", others, {"metadata": {"name": "listed"}, "data": DATA})
        for _ in range(2):
            self.assertEqual([item["data"] for item in api.ok("GET", others)["items"]], [DATA])
        self.configure(("secrets", provider("secretbox", "c")))
        wait_for(lambda: api.call("GET", f"{others}/listed")[0] == 500)
        self.assertIn("has no such key", str(api.call("GET", others)))

    def test_servers_share_a_kms_plugin_through_an_outage_and_a_new_key(self):
        self.plugin.start(path="@kms")
        self.configure(("*.*", self.plugin.provider(timeout="1m")))
        writer, reader = (self.plane.start_apiserver(self.flags)[1] for _ in range(2))
        events = self.enterContext(reader.open("GET", f"{SECRETS}?watch=true"))
        made = create(writer, "one")
        self.assertEqual(json.loads(events.readline())["object"], made)
        self.assertNotIn(DATA["word"].encode(), self.stored("secrets/default/one"))
        self.plugin.stop()
        self.assert_reads(reader, SECRETS, made)
        create(writer, "two")
        self.assertEqual(json.loads(events.readline())["object"]["data"], DATA)

        def rewrite():
            return writer.ok("PATCH", f"{SECRETS}/one", {})
        self.assertEqual(rewrite(), made)
        self.plugin.start(key_id=b"key-2")
        wait_for(lambda: rewrite() != made)
        self.assertIn(b"key-2", self.stored("secrets/default/one"))
        self.assertEqual(json.loads(events.readline()), {"type": "MODIFIED", "object": rewrite()})
        self.assertEqual(len(writer.ok("GET", SECRETS)["items"]), 2)
        self.store("put", "secrets/default/moved", value=self.stored("secrets/default/one"))
        self.assertEqual(json.loads(events.readline())["object"]["code"], 500)

    def test_a_bad_value_does_not_keep_a_watch_from_the_keys_of_later_ones(self):
        self.plugin.start()
        self.configure(("secrets", self.plugin.provider()))
        api = self.plane.start_apiserver(self.flags)[1]
        create(api, "one")
        value = base64.b64encode(self.stored("secrets/default/one")).decode()
        api.ok("DELETE", f"{SECRETS}/one")
        api = self.plane.start_apiserver(self.flags)[1]
        events = self.enterContext(api.open("GET", f"{SECRETS}?watch=true"))
        create(api, "first")
        self.assertEqual(json.loads(events.readline())["type"], "ADDED")
        self.ask_store("txn", {"success": [
            {"requestPut": {"key": base64.b64encode(key).decode(), "value": value}}
            for key in (b"/registry/secrets/a/moved", b"/registry/secrets/default/one")]})
        self.assertEqual(json.loads(events.readline())["object"].get("data"), DATA)

    def test_readers_share_one_call_to_a_slow_kms_plugin(self):
        self.plugin.start()
        self.configure(("secrets", self.plugin.provider(timeout="5m")))
        create(self.plane.start_apiserver(self.flags)[1], "one")
        self.plugin.may_decrypt.clear()
        server, api = self.plane.start_apiserver([*self.flags, "--api-loops=1"])  # each one calls
        lists = [api.send("GET", SECRETS) for _ in range(4)]
        wait_for(lambda: "Decrypt" in self.plugin.calls)
        create(api, "two")  # the store answers in order, so all four lists now need the key
        self.plugin.may_decrypt.set()
        for connection in lists:
            with connection.getresponse() as answer:
                self.assertEqual(json.load(answer)["items"][0]["data"], DATA)
        self.assertEqual(self.plugin.calls.count("Decrypt"), 1)
        self.plugin.stop()
        server.stop()

    def test_a_faulty_kms_plugin_gives_errors_until_it_is_repaired(self):
        self.plugin.start()
        self.configure(("secrets", self.plugin.provider()))
        create(self.plane.start_apiserver(self.flags)[1], "one")
        self.plugin.stop()
        self.configure(("secrets", self.plugin.provider(timeout="200ms"), IDENTITY))
        api = Client(free_port())
        self.plane.run(self.plane.apiserver_command(api.port, self.flags))
        wait_for(lambda: api.call("GET", "/livez")[0] == 200, despite=(OSError,))

        def fails(message, method, path, body=None):
            def has_message():  # on a busy machine, the plugin may be late instead
                status, answer = api.call(method, path, body)
                self.assertEqual(status, 500)
                return message in str(answer)
            wait_for(has_message, message)
        fails("kms-providers failed", "GET", "/readyz")
        fails("cannot encrypt", "POST", SECRETS, {"metadata": {"name": "two"}})
        fails("dial unix", "GET", SECRETS)
        self.plugin.start(secret=b"wrong", health=b"sealed")
        for path in SECRETS, f"{SECRETS}/one":
            fails("decrypted a wrong key", "GET", path)
        self.assertIn("KMS plugin", str(api.call("GET", f"{SECRETS}?watch=true")))
        fails("sealed", "GET", "/readyz/kms-providers")
        self.plugin.may_decrypt.clear()
        fails("DeadlineExceeded", "GET", SECRETS)
        good = {"secret": b"secret", "health": b"ok", "version": b"v2", "key_id": b"key-2",
                "annotations": self.plugin.annotations}
        for message, fault in [("not v2", {"version": b"v3", "key_id": b"key-1"}),
                               ("1 to 1024 bytes", {"key_id": b""}),
                               ("domain name", {"annotations": {b"plain": b""}})]:
            self.plugin.start(**{**good, **fault})
            fails(message, "GET", "/healthz/kms-providers")
        self.plugin.start(**good)
        wait_for(api.is_ready)
        wait_for(lambda: api.call("GET", f"{SECRETS}/one")[0] == 200)

    def test_a_kms_plugin_may_have_encrypted_an_aes_key_instead_of_a_seed(self):
        self.plugin.start()
        self.configure(("secrets", provider("aesgcm", "a"), self.plugin.provider()))
        api = self.plane.start_apiserver(self.flags)[1]
        create(api, "one")
        data = self.stored("secrets/default/one").removeprefix(b"k8s:enc:aesgcm:v1:a:")
        self.store("put", "secrets/default/one", value=b"".join([
            b"k8s:enc:kms:v2:a:", self.plugin.encoded_annotations(4),
            encode((1, data), (2, b"key-0"), (3, self.plugin.crypt(b"key-0", b"a" * 32)))]))
        self.assertEqual(api.ok("GET", f"{SECRETS}/one")["data"], DATA)

    def test_each_api_server_reads_what_the_other_has_encrypted(self):
        command = [upstream("kube-apiserver")]
        kinds = {"secrets": provider("secretbox", "a"),
                 "configmaps": provider("aescbc", "a", size=24),
                 "podtemplates": provider("aesgcm", "a", size=16),
                 "limitranges": self.plugin.provider()}
        self.plugin.start()
        self.configure(*kinds.items(), ("*.*", provider("aescbc", "b")))
        pathlib.Path(self.path).write_text(pathlib.Path(self.path).read_text("utf-16"), "utf-8")
        ours = self.plane.start_apiserver(self.flags)[1]
        theirs = self.plane.start_apiserver(self.flags, command)[1]
        template = {"spec": {"containers": [{"name": "c", "image": "i"}]}}
        for plural, (kind,) in kinds.items():
            path = f"{CORE}/{plural}"
            for name, writer, reader in ("ours", ours, theirs), ("theirs", theirs, ours):
                with self.subTest(plural=plural, writer=name):
                    made = writer.ok("POST", path, {
                        "metadata": {"name": name}, "data": DATA, "template": template})
                    self.assertRegex(self.stored(f"{plural}/default/{name}"),
                                     f"^k8s:enc:{kind}:v[12]:a:".encode())
                    self.assert_reads(reader, path, made)
        for name, api in ("ours", ours), ("theirs", theirs):
            api.ok("POST", f"{CORE}/services", {
                "metadata": {"name": name}, "spec": {"type": "NodePort", "ports": [{"port": 80}]}})


if __name__ == "__main__":
    isolate()
    unittest.main()
