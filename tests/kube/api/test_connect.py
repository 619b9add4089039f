"""Logs, exec, port forwarding and the proxy, against a mock kubelet and mock pods."""
import asyncio
import base64
import hashlib
import http.client
import json
import os
import pathlib
import queue
import struct
import threading
import time
import unittest
import zlib

import websockets

from rigs.harness import PATIENCE_S, Client, Plane, isolate, make_certificate, wait_for
from rigs.mock_server import POD_IP, Call, MockServer, add_address
from rigs.streams import (CLOSE, fill_and_reset, frame, half_close, offer, read_all, upgrade,
                          write_and_close)

DEFAULT = "/api/v1/namespaces/default"
POD = f"{DEFAULT}/pods/web"
SPDY = {"Connection": "Upgrade, close", "Upgrade": "SPDY/3.1"}
CHANNELS = "v5.channel.k8s.io"
TUNNEL = "SPDY/3.1+portforward.k8s.io"


class Runtime:
    """The server's side of an SPDY session, with streams by their type."""

    def __init__(self, call, count, before_reply=lambda: None):
        call.begin(101, SPDY)
        self.call, self.ids, inflater = call, {}, zlib.decompressobj()
        while len(self.ids) < count:
            _, _, payload = self.read()
            name = inflater.decompress(payload[10:]).split(b"streamtype")[1][4:].decode()
            self.ids[name] = int.from_bytes(payload[:4], "big")
            before_reply()
            call.wfile.write(struct.pack(">II", 0x80030002, 4) + payload[:4])

    def read(self):
        first, second = struct.unpack(">II", self.call.rfile.read(8))
        return first, second >> 24, self.call.rfile.read(second & 0xffffff)

    def write(self, name, data, fin=0):
        self.call.wfile.write(struct.pack(">II", self.ids[name], fin << 24 | len(data)) + data)


class Connect(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        add_address(POD_IP)
        plane = cls.plane = cls.enterClassContext(Plane(serve=False))
        names = [f"subjectAltName=IP:{POD_IP}"]
        serving = make_certificate(f"{plane.dir}/node", "/CN=node", plane.ca, names)
        client = make_certificate(f"{plane.dir}/client", "/CN=kubelet-client", plane.ca)
        cls.kubelet = cls.enterClassContext(MockServer(POD_IP, serving, plane.ca))
        cls.pod = cls.enterClassContext(MockServer(POD_IP))
        cls.misnamed = cls.enterClassContext(MockServer(POD_IP, f"{plane.dir}/api", plane.ca))
        _, cls.api = plane.start_apiserver([
            f"--kubelet-certificate-authority={plane.ca}.crt",
            f"--kubelet-client-certificate={client}.crt", f"--kubelet-client-key={client}.key",
            "--kubelet-preferred-address-types=InternalIP",
            "--disable-admission-plugins=ServiceAccount"])
        cls.make_pod("web", cls.kubelet.port)

    @classmethod
    def make_pod(cls, name, kubelet_port, address=POD_IP):
        cls.api.ok("POST", "/api/v1/nodes", {"metadata": {"name": name}, "status": {
            "addresses": [{"type": "InternalIP", "address": address}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": kubelet_port}}}})
        container = {"name": "main", "image": "web", "ports": [{"containerPort": cls.pod.port}]}
        cls.api.ok("POST", f"{DEFAULT}/pods", {
            "metadata": {"name": name}, "spec": {"nodeName": name, "containers": [container]}})
        cls.api.ok("PATCH", f"{DEFAULT}/pods/{name}/status", {"status": {"podIP": POD_IP}})

    def setUp(self):
        self.kubelet.respond = self.pod.respond = Call.describe

    def converse(self, path, protocol, messages=()):
        """Sends the messages over a WebSocket, and returns all that come until it closes."""
        async def talk():
            async with websockets.connect(
                    f"wss://127.0.0.1:{self.api.port}{path}", ssl=self.api.context,
                    subprotocols=[protocol], max_queue=None, open_timeout=PATIENCE_S,
                    ping_interval=None,
                    extra_headers={"Authorization": "Bearer admin-token"}) as stream:
                self.assertEqual(stream.subprotocol, protocol)
                for message in messages:
                    await (await stream.ping())
                    await stream.send(message)
                return [message async for message in stream]
        return asyncio.run(asyncio.wait_for(talk(), PATIENCE_S))

    def assert_refused(self, path, code, text, headers=None):
        status, answer = self.api.call("GET", path, headers=headers)
        self.assertEqual(status, code, answer)
        self.assertIn(text, answer["message"])

    def test_log_options_reach_the_kubelet_with_the_servers_certificate(self):
        seen = json.loads(self.api.ok("GET", f"{POD}/log?tailLines=3&follow=1&other=x"))
        self.assertEqual(seen["path"], "/containerLogs/default/web/main?follow=true&tailLines=3")
        self.assertEqual(seen["client"], "kubelet-client")

    def test_a_kubelets_refusal_becomes_a_status(self):
        for code, text in (400, "is waiting"), (404, "( pods/log web)"), (500, "Internal error"):
            self.kubelet.respond = lambda call: call.reply(b"container is waiting", code)
            self.assert_refused(f"{POD}/log", code, text)

    def test_a_kubelet_with_a_wrong_certificate_serves_logs_only_on_request(self):
        self.make_pod("odd", self.misnamed.port)
        self.assert_refused(f"{DEFAULT}/pods/odd/log", 500, f"not valid for {POD_IP}")
        self.api.ok("GET", f"{DEFAULT}/pods/odd/log?insecureSkipTLSVerifyBackend=true")

    def test_a_dead_or_malformed_node_address_is_named(self):
        self.make_pod("dead", 1)
        self.assert_refused(f"{DEFAULT}/pods/dead/log", 500, "connection refused")
        self.assert_refused(f"{DEFAULT}/pods/dead/exec", 500, "error dialing backend", SPDY)
        self.make_pod("typo", 1, f"{POD_IP}/24")
        self.assert_refused(f"{DEFAULT}/pods/typo/log", 500, "invalid address")

    def test_calls_into_the_cluster_take_the_egress_proxy(self):
        def relay(call):
            asked.append((call.path, call.client_name()))
            call.tunnel()
        folder, log = self.plane.dir, os.urandom(3 << 20)
        self.kubelet.respond = lambda call: call.reply(log)
        self.make_pod("local", self.kubelet.port, "localhost")
        secure = self.enterContext(MockServer("127.0.0.1", f"{folder}/api", self.plane.ca))
        local = self.enterContext(MockServer(f"{folder}/proxy.sock"))
        secure.respond = local.respond = relay
        tcp = {"url": f"https://127.0.0.1:{secure.port}", "tlsConfig": {
            "caBundle": f"{self.plane.ca}.crt",
            "clientCert": f"{folder}/client.crt", "clientKey": f"{folder}/client.key"}}
        for transport, client in [({"tcp": tcp}, "kubelet-client"),
                                  ({"uds": {"udsName": local.server_address}}, None)]:
            pathlib.Path(folder, "egress").write_text(json.dumps({
                "apiVersion": "apiserver.k8s.io/v1beta1", "kind": "EgressSelectorConfiguration",
                "egressSelections": [{"name": "cluster", "connection": {
                    "proxyProtocol": "HTTPConnect", "transport": transport}}]}))
            server, api = self.plane.start_apiserver([
                f"--egress-selector-config-file={folder}/egress",
                "--api-loops=1"])  # each loop has its own connections
            asked = []
            for _ in range(2):
                self.assertTrue(api.ok("GET", f"{POD}/log") == log)
            self.assertEqual(api.ok("GET", f"{POD}/proxy/a")["path"], "/a")
            self.assertIn("not allowed", str(api.call("GET", "/api/v1/nodes/local/proxy/")))
            self.assertEqual(asked, [(f"{POD_IP}:{to.port}", client)
                                     for to in (self.kubelet, self.pod)])
            server.stop()

    def test_a_followed_log_ends_with_its_client_or_its_server(self):
        ended = threading.Semaphore(0)

        def follow(call):
            call.begin(200)
            call.wfile.write(b"line\n")
            call.wait_for_hangup()
            ended.release()
        self.kubelet.respond = follow
        server, api = self.plane.start_apiserver()
        for end in (lambda: None), server.stop:
            with api.open("GET", f"{POD}/log?follow=true") as response:
                self.assertEqual(response.readline(), b"line\n")
                end()
            self.assertTrue(ended.acquire(timeout=PATIENCE_S))

    def test_a_cut_log_does_not_look_complete(self):
        self.kubelet.respond = lambda call: call.begin(200, {"Transfer-Encoding": "chunked"})
        with self.assertRaises((http.client.HTTPException, OSError)):
            self.api.call("GET", f"{POD}/log")

    def test_an_unread_log_stops_the_kubelet(self):
        sent_mb = []

        def flood(call):
            call.begin(200)
            call.request.settimeout(0.5)
            try:
                for count in range(200):
                    call.wfile.write(bytes(1 << 20))
            finally:
                sent_mb.append(count)
        self.kubelet.respond = flood
        with self.api.open("GET", f"{POD}/log"):
            self.assertLess(wait_for(lambda: sent_mb)[0], 60)

    def test_logs_over_websockets(self):
        self.kubelet.respond = lambda call: call.reply(b"line\n")
        self.assertEqual(self.converse(f"{POD}/log", "binary.k8s.io"), [b"", b"line\n"])
        self.assertEqual(self.converse(f"{POD}/log", "base64.binary.k8s.io"), ["", "bGluZQo="])

    def test_exec_is_translated_to_spdy(self):
        def cat(call):
            runtime, fin = Runtime(call, 4), 0
            runtime.write("stderr", call.path.encode(), 1)
            while not fin:
                stream, fin, data = runtime.read()
                if stream == runtime.ids["stdin"]:
                    runtime.write("stdout", data, fin)
            runtime.write("error", b'{"status":')
            runtime.write("error", b'"Success"}', 1)
            call.wait_for_hangup()
        self.kubelet.respond = cat
        data = bytes(range(256)) * 8000
        got = self.converse(f"{POD}/exec?command=a&command=b+%26&stdin=1&stdout=1&stderr=1",
                            CHANNELS, [b"\x09ignored", [b"\0", data], b"\xff\0"])
        self.assertEqual(b"".join(message[1:] for message in got if message[0] == 1), data)
        self.assertEqual(got[:2], [
            b"\1", b"\2/exec/default/web/main?command=a&command=b+%26&input=1&output=1&error=1"])
        self.assertEqual(got[-1], b'\3{"status":"Success"}')

    def test_a_command_gets_the_input_that_came_before_the_close(self):
        def consume(call):
            runtime, data, fin = Runtime(call, 3, lambda: sent.wait(0.2)), b"", 0
            while not fin:
                _, fin, piece = runtime.read()
                data += piece
                runtime.write("stdout", b"progress")
            arrived.put(data)
        self.kubelet.respond, arrived = consume, queue.Queue()
        for size, close in (9000, CLOSE), (9000, b""), (3 << 20, CLOSE):
            data, sent = os.urandom(size), threading.Event()
            write_and_close(self.api, f"{POD}/exec?command=tar&stdin=1&stdout=1", offer(CHANNELS),
                            frame(b"\0" + data) + close, sent.set)
            self.assertTrue(arrived.get(timeout=PATIENCE_S) == data, size)

    def test_a_tunnel_delivers_what_came_before_its_end(self):
        def consume(call):
            call.begin(101, SPDY)
            pieces = []
            while piece := call.rfile.read(1 << 16):
                pieces.append(piece)
                time.sleep(0.001)  # The relay's queue fills.
                call.wfile.write(b"progress")
            arrived.put(b"".join(pieces))
        self.kubelet.respond, arrived, data = consume, queue.Queue(), os.urandom(8 << 20)
        for headers, sent in (SPDY, data), (offer(TUNNEL), frame(data) + CLOSE):
            write_and_close(self.api, f"{POD}/portforward?ports=80", headers, sent)
            self.assertTrue(arrived.get(timeout=PATIENCE_S) == data, headers)

    def test_a_close_frame_is_answered_after_the_commands_status(self):
        def count(call):
            runtime, data, fin = Runtime(call, 3), b"", 0
            while not fin:
                _, fin, piece = runtime.read()
                data += piece
            runtime.write("stdout", b"got %d" % len(data), 1)
            runtime.write("error", b'{"status":"Success"}', 1)
        self.kubelet.respond = count
        with upgrade(self.api, f"{POD}/exec?stdin=1&stdout=1", offer(CHANNELS)) as stream:
            stream.sendall(frame(bytes(201)) + CLOSE)
            self.assertRegex(read_all(stream), b'(?s)got 200.*"Success"}\x88\x02')

    def test_input_outlives_the_reset_of_its_client(self):
        """The server talks, so the API server finds the client gone before it has read all."""
        def talk_then_read(call, is_exec):
            runtime = Runtime(call, 3) if is_exec else call.begin(101, SPDY)
            left.wait(PATIENCE_S)
            for _ in range(5):
                runtime.write("stdout", b"busy") if is_exec else call.wfile.write(b"busy")
                time.sleep(0.02)
            data, fin = b"" if is_exec else call.rfile.read(), not is_exec
            while not fin:
                _, fin, piece = runtime.read()
                data += piece
            arrived.put(len(data))
        piece, arrived = bytes(60000), queue.Queue()
        for path, headers, sent in [
                ("exec?stdin=1&stdout=1", offer(CHANNELS), frame(b"\0" + piece)),
                ("attach?stdin=1", offer("v4.channel.k8s.io"), piece),
                ("portforward?ports=80", offer(TUNNEL), frame(piece)),
                ("proxy/", SPDY, piece)]:
            left = threading.Event()
            self.kubelet.respond = self.pod.respond = (
                lambda call: talk_then_read(call, "exec" in call.path))
            count = fill_and_reset(upgrade(self.api, f"{POD}/{path}", headers), sent)
            left.set()
            self.assertGreaterEqual(arrived.get(timeout=PATIENCE_S), count * len(piece), path)

    def test_output_outlives_the_reset_of_its_server(self):
        def flood(call):
            call.begin(101, SPDY)
            counts.put(fill_and_reset(call.request, bytes(60000)))
        self.kubelet.respond = self.pod.respond = flood
        counts = queue.Queue()
        for path in "portforward?ports=80", "proxy/":
            with upgrade(self.api, f"{POD}/{path}", SPDY) as stream:
                count = counts.get(timeout=PATIENCE_S)
                for size in 300, 200, 100:
                    stream.sendall(bytes(size))
                    time.sleep(0.02)
                self.assertGreaterEqual(len(read_all(stream)), count * 60000, path)

    def test_each_direction_of_a_proxied_connection_ends_by_itself(self):
        def answer_last(call):
            call.begin(101, SPDY)
            call.wfile.write(call.rfile.read()[::-1])

        def answer_first(call):
            call.begin(101, SPDY)
            call.wfile.write(b"hello")
            half_close(call.request)
            arrived.put(call.rfile.read())
        data, arrived = os.urandom(2 << 20), queue.Queue()
        for server, path in (self.pod, f"{POD}/proxy/"), (self.kubelet, "/api/v1/nodes/web/proxy/"):
            server.respond = answer_last
            self.assertTrue(write_and_close(self.api, path, SPDY, data) == data[::-1], path)
            server.respond = answer_first
            with upgrade(self.api, path, SPDY) as stream:
                self.assertEqual(read_all(stream), b"hello")
                stream.sendall(data)
            self.assertTrue(arrived.get(timeout=PATIENCE_S) == data, path)

    def test_a_server_stops_while_a_command_outlives_its_client(self):
        def linger(call):
            Runtime(call, 2).read()
            told.set()
            call.wait_for_hangup()
        self.kubelet.respond, told = linger, threading.Event()
        server, self.api = self.plane.start_apiserver()
        write_and_close(self.api, f"{POD}/exec?command=sleep&stdin=1", offer(CHANNELS), CLOSE)
        self.assertTrue(told.wait(PATIENCE_S))
        server.stop()

    def test_a_terminal_is_resized_and_a_lost_session_is_a_failure(self):
        def terminal(call):
            runtime = Runtime(call, 3)
            stream, _, data = runtime.read()
            runtime.write("stdout", data if stream == runtime.ids["resize"] else b"?")
        self.kubelet.respond = terminal
        got = self.converse(f"{POD}/attach?tty=1&stdout=1&stderr=1", CHANNELS, [b'\4{"Width":9}'])
        self.assertEqual(got[1], b'\1{"Width":9}')
        self.assertEqual(json.loads(got[2][1:])["status"], "Failure")

    def test_older_websocket_protocols_are_passed_through(self):
        def greet(call):
            key = call.headers["Sec-WebSocket-Key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
            accept = base64.b64encode(hashlib.sha1(key.encode()).digest()).decode()
            call.begin(101, {
                "Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Accept": accept,
                "Sec-WebSocket-Protocol": call.headers["Sec-WebSocket-Protocol"]})
            call.wfile.write(b"\x82\x03\x01hi\x88\x02\x03\xe8")
            call.rfile.read(8)
        self.kubelet.respond = greet
        self.assertEqual(self.converse(f"{POD}/exec?stdout=1", "v4.channel.k8s.io"), [b"\1hi"])

    def test_port_forwarding_is_passed_through_or_tunnelled(self):
        def shout(call):
            call.begin(101, SPDY)
            call.wfile.write(call.rfile.read(2).upper() + call.path.encode())
        self.kubelet.respond = shout
        expected = b"HI/portForward/default/web?port=80%2C81"
        tunnel = offer(TUNNEL)
        framed = bytes([0x82, len(expected)]) + expected + b"\x88\x02\x03\xe8"
        for headers, sent, answer in (SPDY, b"hi", expected), (tunnel, b"\x82\x82    HI", framed):
            # What follows the empty body is the first input of the new protocol.
            with self.api.open("GET", f"{POD}/portforward?ports=80,81", sent,
                               {**headers, "Content-Length": "0"}) as response:
                self.assertEqual((response.status, response.fp.read()), (101, answer))

    def test_exec_needs_an_upgrade_on_both_sides(self):
        self.assert_refused(f"{POD}/exec", 400, "Upgrade request required")
        self.assert_refused(f"{POD}/exec", 500, "invalid upgrade response: status code 200", SPDY)
        self.kubelet.respond = lambda call: call.reply(b"no container", 404)
        self.assertEqual(self.api.call("POST", f"{POD}/exec", headers=SPDY), (404, b"no container"))

    def test_the_right_to_get_is_not_enough_for_exec(self):
        rbac = "/apis/rbac.authorization.k8s.io/v1"
        self.api.ok("POST", f"{rbac}/clusterroles", {"metadata": {"name": "get"}, "rules": [
            {"apiGroups": [""], "resources": ["*"], "verbs": ["get"]}]})
        self.api.ok("POST", f"{rbac}/clusterrolebindings", {
            "metadata": {"name": "get"}, "roleRef": {"kind": "ClusterRole", "name": "get"},
            "subjects": [{"kind": "User", "name": "alice"}]})
        alice = Client(self.api.port, "alice-token")
        alice.ok("GET", f"{POD}/log")
        for subresource in "exec", "attach", "portforward":
            self.assertEqual(alice.call("GET", f"{POD}/{subresource}", headers=SPDY)[0], 403)

    def test_the_proxy_passes_requests_without_credentials(self):
        for method in "GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS":
            seen = self.api.ok(method, f"{POD}/proxy/a%20b/?c=%26", b"body", {"X-Note": "n"})
            self.assertEqual([seen["method"], seen["path"], seen["body"]],
                             [method, "/a%20b/?c=%26", "body"])
            self.assertEqual(seen["headers"]["x-note"], ["n"])
            self.assertNotIn("authorization", seen["headers"])
        self.assertEqual(self.api.call("HEAD", f"{POD}/proxy/"), (200, b""))

    def test_only_the_kubelet_gets_the_client_certificate(self):
        for target, client in [
                ("/api/v1/nodes/web", "kubelet-client"),
                (f"/api/v1/nodes/https:web:{self.misnamed.port}", None),
                (f"{DEFAULT}/pods/https:web:{self.misnamed.port}", None)]:
            self.assertEqual(self.api.ok("GET", f"{target}/proxy/")["client"], client)

    def test_links_and_redirects_lead_through_the_proxy(self):
        with self.api.open("GET", f"{POD}/proxy?a=b") as response:
            self.assertEqual(response.status, 301)
            self.assertEqual(response.headers["Location"], f"{POD}/proxy/?a=b")
        self.pod.respond = lambda call: call.reply(b'<a href="/x">', 302, {
            "Content-Type": "text/html", "Location": f"http://{call.headers['Host']}/y"})
        with self.api.open("GET", f"{POD}/proxy/") as response:
            self.assertEqual(response.headers["Location"], f"{POD}/proxy/y")
            self.assertEqual(response.read().decode(), f'<a href="{POD}/proxy/x">')

    def test_a_service_leads_only_to_pods_of_its_namespace(self):
        metadata = {"metadata": {"name": "shop"}}
        self.api.ok("POST", f"{DEFAULT}/services",
                    {**metadata, "spec": {"ports": [{"name": "http", "port": 80}]}})
        address = {"ip": POD_IP}
        endpoints = {**metadata, "subsets": [
            {"addresses": [address], "ports": [{"name": "http", "port": self.pod.port}]}]}
        self.api.ok("POST", f"{DEFAULT}/endpoints", endpoints)
        self.assert_refused(f"{DEFAULT}/services/shop:80/proxy/", 503, "no endpoints available")
        address["targetRef"] = {"kind": "Pod", "namespace": "default", "name": "web"}
        self.api.ok("PUT", f"{DEFAULT}/endpoints/shop", endpoints)
        for name in "shop:80", "shop:http", "http:shop:80":
            self.assertEqual(self.api.ok("GET", f"{DEFAULT}/services/{name}/proxy/")["path"], "/")
        for name in "ftp:shop:80", ":80", "http:shop:80:1":
            self.assert_refused(f"{DEFAULT}/services/{name}/proxy/", 400, "invalid service request")

    def test_endpoint_slices_take_the_place_of_endpoints(self):
        path = f"{DEFAULT}/services/sliced:http/proxy/"
        ports = [{"name": "http", "port": self.pod.port}]
        pod = {"kind": "Pod", "namespace": "default", "name": "web"}
        slices = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"

        def add_slice(name, **endpoint):
            self.api.ok("POST", slices, {
                "metadata": {"name": name, "labels": {"kubernetes.io/service-name": "sliced"}},
                "addressType": "IPv4", "ports": ports,
                "endpoints": [{"addresses": [POD_IP], **endpoint}]})

        self.api.ok("POST", f"{DEFAULT}/endpoints", {"metadata": {"name": "sliced"}, "subsets": [
            {"addresses": [{"ip": POD_IP, "targetRef": pod}], "ports": ports}]})
        add_slice("not-ready", targetRef=pod, conditions={"ready": False})
        add_slice("no-pod")
        self.assert_refused(path, 503, "no endpoints available")
        add_slice("ready", targetRef=pod)
        self.assertEqual(self.api.ok("GET", path)["path"], "/")


if __name__ == "__main__":
    isolate()
    unittest.main(warnings="ignore")  # http.client leaves upgraded sockets to the collector
