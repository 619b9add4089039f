"""Crowds of slow clients of the JSON gateway, of WebSockets and of the gRPC proxy.

The proxy has the same memory limit as its member. Both must live, and the bystander uses the proxy.
"""
import contextlib
import dataclasses
import json
import pathlib
import socket
import unittest

import test_slow_clients as direct
from crowds import CROWD, LARGE, LIMIT_MIB, SIP_BYTES, CrowdCase, Scene, play
from fixtures import b64
from fixtures.cgroup import memory_limit
from raw_http2 import Connection
from test_grpc_proxy import Proxy
from test_slow_clients import delete_all, large_values, many_deleted_keys, many_keys
from websocket_client import WebSocket, frame

ALL = {"key": b64("k/"), "range_end": b64("k0")}
PUT = {"key": b64("k/put"), "value": b64("v" * LARGE)}
IN_CI = {"json-txn-ranges", "socket-put-half-sent", "proxy-range-values",
         "json-watch-live-deletion-prev-kv", "proxy-watch-live-deletion-prev-kv"}


class TextCaller:
    """A client of the gateway. Every second one reads slowly, and the others read nothing."""

    def __init__(self, connection, number, request):
        self.socket, self.reads = connection, number % 2 == 1
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        with contextlib.suppress(ConnectionError):
            self.socket.sendall(request)
        self.socket.setblocking(False)
        self.start = b""

    def take(self):
        with contextlib.suppress(OSError):
            self.start = (self.start + self.socket.recv(SIP_BYTES))[:1000]

    def sip(self):
        if self.reads:
            self.take()

    def outcome(self):
        self.take()
        return "refused" if b'"error"' in self.start else "served"

    def close(self):
        self.socket.close()


def over_http(port, number, path, body, is_whole):
    head = f"POST /v3/{path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n"
    connection = socket.create_connection(("127.0.0.1", port), timeout=60)
    return TextCaller(connection, number, head.encode() + (body if is_whole else body[:-1]))


def over_socket(port, number, path, body, is_whole):
    connection = WebSocket(port, f"/v3/{path}").s
    return TextCaller(connection, number, frame(body if is_whole else body[:-1]))


def gateway_scenes(kind, connect):
    def asks(path, request, is_whole=True):
        def join(stage, number):
            body = request(stage, number) if callable(request) else request
            return connect(stage.port, number, path, json.dumps(body).encode(), is_whole)
        return join

    def watches(is_past, **options):
        return asks("watch", lambda stage, _: {"create_request": {
            **ALL, "start_revision": stage.first if is_past else 0, **options}})

    def deletion(_, number):
        one = {"key": b64(f"k/{number:03d}"), "prev_kv": True}
        return {"success": [{"request_delete_range": one}]}

    scenes = [
        Scene("put", asks("kv/put", PUT)),
        Scene("put-half-sent", asks("kv/put", PUT, is_whole=False)),
        Scene("range-values", asks("kv/range", ALL), large_values),
        Scene("range-keys", asks("kv/range", ALL), many_keys),
        Scene("txn-ranges", asks("kv/txn", {"success": [{"request_range": ALL}] * 64}),
              large_values),
        Scene("txn-prev-kv", asks("kv/txn", deletion), lambda stage: large_values(stage, CROWD)),
        Scene("watch-live-values", watches(False, prev_kv=True),
              then=lambda stage: large_values(stage, 3)),
        Scene("watch-live-deletion-prev-kv", watches(False, prev_kv=True), large_values,
              delete_all),
        Scene("watch-past-values", watches(True), large_values),
        Scene("watch-past-deletion", watches(True), many_deleted_keys),
        Scene("snapshot", asks("maintenance/snapshot", {}), large_values),
    ]
    return [dataclasses.replace(scene, name=f"{kind}-{scene.name}") for scene in scenes]


def peak_mib(process):
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) >> 10


def proxy_scenes(kind, flags, peaks):
    """Scenes of gRPC clients, played through a proxy. Its peak of memory goes into `peaks`."""
    def through_proxy(scene):
        name = f"{kind}-{scene.name}"

        def fill(stage):
            limit = stage.stack.enter_context(memory_limit(LIMIT_MIB))
            proxy = Proxy([f"127.0.0.1:{stage.port}"], *flags, prefix=limit)
            stage.stack.callback(proxy.close)
            stage.stack.callback(lambda: peaks.update({name: peak_mib(proxy.process)}))
            stage.stack.callback(proxy.process.check_alive)
            stage.port = proxy.port
            stage.client = stage.stack.enter_context(Connection(proxy.port, timeout=60))
            stage.put("~large", bytes(LARGE))
            scene.fill(stage)
        return dataclasses.replace(scene, name=name, fill=fill)

    names = {"put", "put-half-sent", "delete-prev-kv", "range-one-value", "range-values",
             "range-keys", "txn-ranges", "watch-live-values", "watch-live-deletion",
             "watch-live-deletion-prev-kv", "watch-past-values", "watch-past-deletion",
             "watch-long-keys", "snapshot"}
    return [through_proxy(scene) for scene in direct.SCENES if scene.name in names]


class FrontEnds(CrowdCase):
    def test_the_servers_live_and_serve_another_client(self):
        peaks = {}
        scenes = [*gateway_scenes("json", over_http), *gateway_scenes("socket", over_socket),
                  *proxy_scenes("proxy", [], peaks),
                  *proxy_scenes("namespace", ["--namespace", "space/"], peaks)]
        self.scenes = [dataclasses.replace(scene, in_ci=scene.name in IN_CI) for scene in scenes]
        print("\n| scene | member's peak MiB | proxy's peak MiB | the crowd |")
        print("| --- | ---: | ---: | --- |")
        for scene in self.chosen():
            with self.subTest(scene.name):
                _, peak, outcomes = play(scene)
                told = ", ".join(f"{n} {outcome}" for outcome, n in sorted(outcomes.items()))
                print(f"| `{scene.name}` | {peak} | {peaks.get(scene.name, '')} | {told} |",
                      flush=True)


if __name__ == "__main__":
    unittest.main()
