"""Lists and watches that are larger than every buffer, and clients that do not read."""
import base64
import gzip
import http.client
import json
import os
import socket
import struct
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

from rigs.harness import PATIENCE_S, Plane

PROTOBUF = {"Accept": "application/vnd.kubernetes.protobuf"}
TEXT = "x" * 40_000
NAMES = [f"item-{i:04}" for i in range(600)]
ALL_MB = len(TEXT) * len(NAMES) / 2**20

# Freed memory that the sanitizer holds back would hide the server's own use.
os.environ["ASAN_OPTIONS"] = os.environ.get("ASAN_OPTIONS", "") + ":quarantine_size_mb=1"


def fields(message, wanted):
    """The values of one field of a protobuf message."""
    at, found = 0, []

    def varint():
        nonlocal at
        value = shift = 0
        while True:
            byte, at = message[at], at + 1
            value, shift = value | (byte & 127) << shift, shift + 7
            if byte < 128:
                return value

    while at < len(message):
        tag, value = varint(), varint()
        if tag & 7 == 2:
            value, at = message[at:at + value], at + value
        if tag >> 3 == wanted:
            found.append(value)
    assert at == len(message)
    return found


def field(message, *path):
    for number in path:
        message, = fields(message, number)
    return message


def names(items):
    return [item["metadata"]["name"] for item in items]


def take(watch, count):
    return [json.loads(watch.readline()) for _ in range(count)]


class Reads(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(flags=["--request-timeout=10m"]))
        cls.api = cls.plane.api
        cls.large, _ = cls.collection("large")
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda name: cls.create(cls.large, name, TEXT), NAMES))

    @classmethod
    def collection(cls, namespace):
        """The path of an empty collection, and that of a watch from now."""
        made = cls.api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        path = f"/api/v1/namespaces/{namespace}/configmaps"
        return path, f"{path}?watch=1&resourceVersion={made['metadata']['resourceVersion']}"

    @classmethod
    def create(cls, path, name, text=""):
        return cls.api.ok("POST", path, {"metadata": {"name": name}, "data": {"text": text}})

    def churn(self, path):
        """Makes about ALL_MB of events, and returns their names."""
        return names([self.create(path, name, TEXT * 10) for name in NAMES[::10]])

    def store(self, call, **body):
        with closing(http.client.HTTPConnection(self.plane.endpoints[0][len("http://"):])) as etcd:
            etcd.request("POST", f"/v3/kv/{call}", json.dumps(body))
            self.assertEqual(etcd.getresponse().status, 200)

    def compact(self, marker):
        written = self.create("/api/v1/namespaces/default/configmaps", marker)
        self.store("compaction", revision=written["metadata"]["resourceVersion"])

    def assert_little_growth(self, before_mb):
        """Twelve clients with everything buffered would need twice as much."""
        with open(f"/proc/{self.plane.server.popen.pid}/maps", encoding="utf-8") as maps:
            shadow = 6 if "tsan" in maps.read() else 1
        self.assertLess(self.plane.server.memory_mb("VmRSS") - before_mb, 5 * ALL_MB * shadow)

    def test_a_streamed_list_is_whole_when_indented_and_compressed(self):
        with self.api.open("GET", f"{self.large}?pretty=1", None, {"Accept-Encoding": "gzip"}) as r:
            text = gzip.decompress(r.read()).decode()
        self.assertEqual(names(json.loads(text)["items"]), NAMES)
        self.assertTrue(text == json.dumps(json.loads(text), indent=2))

    def test_a_streamed_list_is_whole_as_yaml(self):
        text = self.api.ok("GET", f"{self.large}?limit=20", None, {"Accept": "application/yaml"})
        self.assertTrue(text.startswith(b"apiVersion: v1\nitems:\n- data:\n"))
        self.assertEqual(text.count(b"\n- data:\n"), 20)
        self.assertIn(b"\nkind: ConfigMapList\nmetadata:\n  continue: ", text[-300:])

    def test_large_pages_continue_from_protobuf_to_json(self):
        page = field(self.api.ok("GET", f"{self.large}?limit=400", None, PROTOBUF)[4:], 2)
        self.assertEqual([field(item, 1, 1).decode() for item in fields(page, 2)], NAMES[:400])
        rest = self.api.ok("GET", f"{self.large}?limit=150&continue={field(page, 1, 3).decode()}")
        self.assertEqual(names(rest["items"]), NAMES[400:550])
        self.assertEqual(rest["metadata"]["remainingItemCount"], 50)

    def test_protobuf_lists_of_the_same_objects_keep_their_own_shapes(self):
        path, _ = self.collection("shapes")
        for name in NAMES[:5]:
            self.api.ok("POST", path, {"metadata": {"name": name, "annotations": {"a": TEXT * 5}},
                                       "data": {"text": name}})
        as_metadata = ";as=PartialObjectMetadataList;g=meta.k8s.io;v="
        for shape, number in ("", 2), (as_metadata + "v1", 2), (as_metadata + "v1beta1", 1):
            headers = {"Accept": PROTOBUF["Accept"] + shape, "Accept-Encoding": "gzip"}
            with self.api.open("GET", path, None, headers) as reply:
                items = fields(field(gzip.decompress(reply.read())[4:], 2), number)
            self.assertEqual([field(item, 1, 1).decode() for item in items], NAMES[:5])
            self.assertEqual([len(fields(item, 2)) for item in items], [0 if shape else 1] * 5)

    def test_repeated_protobuf_lists_show_each_change_even_past_the_shared_items(self):
        path, _ = self.collection("repeated")
        self.addCleanup(self.api.ok, "DELETE", path)
        texts = {name: name + TEXT * 10 for name in NAMES[:3]} | {name: name for name in NAMES[3:9]}
        for name, text in texts.items():
            self.create(path, name, text)

        def check():
            items = fields(field(self.api.ok("GET", path, None, PROTOBUF)[4:], 2), 2)
            listed = [(field(i, 1, 1).decode(), field(i, 2, 2).decode()) for i in items]
            self.assertTrue(listed == list(texts.items()))

        for name in NAMES[1], NAMES[5], NAMES[2]:
            check()
            texts[name] += " changed"
            self.api.ok("PUT", f"{path}/{name}",
                        {"metadata": {"name": name}, "data": {"text": texts[name]}})
        check()
        for name in NAMES[9:79]:  # more than the server shares
            texts[name] = name + TEXT * 25
            self.api.ok("POST", path, {"metadata": {"name": name, "labels": {"long": ""}},
                                       "data": {"text": texts[name]}})
        texts["last"] = TEXT * 25
        self.create(path, "last", texts["last"])
        check()
        check()
        short = f"{path}?labelSelector=!long"  # only its last item finds no room
        items = fields(field(self.api.ok("GET", short, None, PROTOBUF)[4:], 2), 2)
        self.assertEqual([field(item, 1, 1).decode() for item in items], [*NAMES[:9], "last"])

    def test_stalled_lists_hold_little_memory_and_keep_their_revision(self):
        before = self.plane.server.memory_mb("VmRSS")
        with ExitStack() as stack:
            stalled = [stack.enter_context(self.api.open("GET", self.large + query))
                       for query in ["", "?watch=1"] * 6]
            self.create(self.large, "later")
            self.addCleanup(self.api.ok, "DELETE", f"{self.large}/later")
            self.assertEqual(names(json.load(stalled[0])["items"]), NAMES)
            events = take(stalled[1], len(NAMES) + 1)
            self.assertEqual(names(event["object"] for event in events), [*NAMES, "later"])
            self.assert_little_growth(before)

    def test_a_list_that_a_compaction_overtakes_is_broken_off(self):
        with self.api.open("GET", self.large) as stalled:
            self.compact("behind-the-list")
            self.assertRaises((http.client.HTTPException, OSError), stalled.read)

    def test_stalled_watches_catch_up_or_expire_without_a_gap(self):
        path, watch = self.collection("stalled")
        before = self.plane.server.memory_mb("VmRSS")
        with ExitStack() as stack:
            stalled = [stack.enter_context(self.api.open("GET", watch)) for _ in range(12)]
            written = self.churn(path)
            self.assertEqual(names(e["object"] for e in take(stalled[0], len(written))), written)
            self.assert_little_growth(before)
            self.create(path, "live")
            self.assertEqual(names([take(stalled[0], 1)[0]["object"]]), ["live"])
            self.compact("behind-the-watch")
            *objects, status = [json.loads(line)["object"] for line in stalled[1]]
            self.assertEqual(names(objects), written[:len(objects)])
            self.assertEqual(status["code"], 410)

    def test_a_crowd_of_watches_gets_every_event_in_the_same_order(self):
        path, watch = self.collection("crowd")
        with ExitStack() as stack, ThreadPoolExecutor(4) as pool:
            crowd = [stack.enter_context(self.api.open("GET", watch)) for _ in range(70)]
            made = sorted(pool.map(lambda name: self.create(path, name), NAMES[:20]),
                          key=lambda item: int(item["metadata"]["resourceVersion"]))
            for events in crowd:
                self.assertEqual([event["object"] for event in take(events, len(made))], made)

    def test_watches_of_one_event_get_their_own_encodings(self):
        path, watch = self.collection("encodings")
        with self.api.open("GET", watch) as text, self.api.open("GET", watch, None, PROTOBUF) as pb:
            made = self.create(path, "a")
            self.assertEqual(take(text, 1), [{"type": "ADDED", "object": made}])
            event = pb.read(struct.unpack(">I", pb.read(4))[0])
        self.assertEqual(field(event, 1), b"ADDED")
        self.assertEqual(field(field(event, 2, 1)[4:], 2, 1, 6).decode(),
                         made["metadata"]["resourceVersion"])

    def test_a_watch_runs_over_a_websocket(self):
        path, watch = self.collection("socket")
        made = self.create(path, "a")
        plain = socket.create_connection(("127.0.0.1", self.api.port), PATIENCE_S)
        with self.api.context.wrap_socket(plain) as tls, tls.makefile("rb") as answer:
            tls.sendall(
                f"GET {watch} HTTP/1.1\r\nHost: api\r\nAuthorization: Bearer {self.api.token}\r\n"
                "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                f"Sec-WebSocket-Key: {'A' * 22}==\r\n\r\n".encode())
            self.assertIn(b" 101 ", answer.readline())
            http.client.parse_headers(answer)
            head, length = struct.unpack(">2sH", answer.read(4))
            self.assertEqual(head, b"\x81\x7e")
            self.assertEqual(json.loads(answer.read(length)), {"type": "ADDED", "object": made})

    def test_an_encrypted_value_is_reported_with_its_key(self):
        path, watch = self.collection("encrypted")
        key = base64.b64encode(b"/registry/podtemplates/encrypted/a").decode()
        self.store("put", key=key, value=base64.b64encode(b"k8s:enc:aescbc:v1:k:x").decode())
        for read in (f"{path}/a", path, watch):
            answer = self.api.call("GET", read.replace("configmaps", "podtemplates"))
            self.assertRegex(str(answer), "podtemplates/encrypted/a,.*it is encrypted")

    def test_a_second_server_follows_and_ends_its_watches_cleanly(self):
        path, watch = self.collection("shutdown")
        server, api = self.plane.start_apiserver()
        with api.open("GET", watch) as events:
            made = self.create(path, "a")
            self.assertEqual(take(events, 1)[0]["object"], made)
            server.stop()
            self.assertEqual(events.read(), b"")


if __name__ == "__main__":
    unittest.main()
