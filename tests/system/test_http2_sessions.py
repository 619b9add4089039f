"""Sessions that nghttp2 ends, the limits of its newer versions, deadlines and pings.

tests/install/newest-nghttp2 runs these with a version that has those limits.
"""
import os
import re
import signal
import socket
import ssl
import struct
import unittest

from harness import BINARY_DIR, Process, Server, free_port, wait_for
from raw_http2 import (ACK, DATA, END_HEADERS, END_STREAM, HEADERS, PING, PREFACE, RST_STREAM,
                       SETTINGS, WINDOW_UPDATE, Connection, Inflater, frame, header_block, message,
                       request_headers)
from test_grpc_proxy import Proxy

PUT = "/etcdserverpb.KV/Put"
RANGE = "/etcdserverpb.KV/Range"
WATCH = "/etcdserverpb.Watch/Watch"
KEEP_ALIVE = "/etcdserverpb.Lease/LeaseKeepAlive"
KEY = b"\x0a\1k"
PROTOCOL_ERROR = frame(WINDOW_UPDATE, 0, 0, bytes(4))
REPLY_HEAD = header_block([(":status", "200"), ("content-type", "application/grpc")])
MAX_CONCURRENT_STREAMS, CANCEL, UNAVAILABLE = 3, 8, 14
INTERNAL_ERROR, REFUSED_STREAM, ENHANCE_YOUR_CALM, INTERNAL = 2, 7, 11, 13


def call(stream, path, body=KEY, more=(), flags=END_STREAM):
    head = header_block(request_headers(path, more=more))
    return frame(HEADERS, END_HEADERS, stream, head) + frame(DATA, flags, stream, message(body))


def await_end(connection, stream):
    while not connection.response(stream).ended and connection.read_frame():
        pass
    return connection.response(stream).status()[0]


class FakeMember:
    """The server's end of one connection."""

    def __init__(self, test, listener):
        self.socket = test.enterContext(listener.accept()[0])
        self.socket.settimeout(60)
        self.input = test.enterContext(self.socket.makefile("rb"))
        self.inflater = Inflater()
        test.addCleanup(self.inflater.close)
        test.assertEqual(self.input.read(len(PREFACE)), PREFACE)
        self.socket.sendall(frame(SETTINGS, 0, 0) + frame(SETTINGS, ACK, 0))

    def next(self, wanted):
        """The stream and the payload of the next frame of this kind."""
        while head := self.input.read(9):
            payload = self.input.read(int.from_bytes(head[:3], "big"))
            if head[3] == HEADERS:
                payload = dict(self.inflater.decode(payload))
            if head[3] == wanted:
                return int.from_bytes(head[5:], "big"), payload
        raise AssertionError("the client has closed the connection")

    def next_call(self, path):
        while (found := self.next(HEADERS))[1][":path"] != path:
            pass
        return found

    def answer(self, stream):
        trailers = header_block([("grpc-status", "0")])
        self.socket.sendall(frame(HEADERS, END_HEADERS, stream, REPLY_HEAD)
                            + frame(DATA, 0, stream, message(b""))
                            + frame(HEADERS, END_HEADERS | END_STREAM, stream, trailers))

    def fail(self, stream, text):
        status = header_block([("grpc-status", str(UNAVAILABLE)), ("grpc-message", text)])
        self.socket.sendall(frame(HEADERS, END_HEADERS | END_STREAM, stream, REPLY_HEAD + status))


class Clients(unittest.TestCase):
    def setUp(self):
        self.listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.listener.settimeout(60)
        self.endpoint = f"127.0.0.1:{self.listener.getsockname()[1]}"

    def through_proxy(self):
        proxy = Proxy([self.endpoint])
        self.addCleanup(proxy.close)
        return FakeMember(self, self.listener), self.enterContext(Connection(proxy.port))

    def ctl(self, *words):
        ctl = Process([f"{BINARY_DIR}/bin/pintlectl", "--endpoints", self.endpoint, *words],
                      os.devnull)
        self.addCleanup(ctl.kill)
        return FakeMember(self, self.listener)

    def test_the_proxy_ends_the_calls_of_a_broken_session(self):
        member, client = self.through_proxy()
        client.send(call(1, PUT))
        member.next_call(PUT)
        member.next(DATA)
        member.socket.sendall(PROTOCOL_ERROR)
        self.assertEqual(await_end(client, 1), UNAVAILABLE)

    def test_the_proxy_repeats_only_a_write_that_was_refused(self):
        member, client = self.through_proxy()
        client.send(call(1, PUT))
        for text in "there is no connection available", "etcdserver: request timed out":
            stream, _ = member.next_call(PUT)
            self.assertEqual(member.next(DATA), (stream, message(KEY)))
            member.fail(stream, text)
        await_end(client, 1)
        self.assertEqual(client.response(1).status(), (UNAVAILABLE, text))

    def break_off(self, member, path, error, start):
        stream, _ = member.next_call(path)
        member.next(DATA)
        reply = frame(HEADERS, END_HEADERS, stream, REPLY_HEAD) + frame(DATA, 0, stream, start)
        member.socket.sendall(reply if start else b"")
        return lambda: member.socket.sendall(frame(RST_STREAM, 0, stream, struct.pack(">I", error)))

    def test_the_proxy_calls_no_write_refused_whose_reply_has_begun(self):
        member, client = self.through_proxy()
        for stream, error in (1, REFUSED_STREAM), (3, ENHANCE_YOUR_CALM):
            client.send(call(stream, PUT))
            self.break_off(member, PUT, error, message(b"x", announced=100))()
            self.assertEqual(await_end(client, stream), INTERNAL)
            self.assertIn("the request was applied", client.response(stream).status()[1])

    def test_the_proxy_calls_no_write_refused_whose_stream_was_reset(self):
        member, client = self.through_proxy()
        client.send(call(1, PUT))
        self.break_off(member, PUT, ENHANCE_YOUR_CALM, b"")()
        self.assertEqual(await_end(client, 1), UNAVAILABLE)

    def test_a_relayed_reply_that_breaks_off_lets_clients_repeat_only_a_read(self):
        member, client = self.through_proxy()
        for stream, path, seen in (1, PUT, INTERNAL_ERROR), (3, RANGE, REFUSED_STREAM):
            client.send(call(stream, path))
            start = message(bytes(1000), announced=5_000_000)
            reset = self.break_off(member, path, REFUSED_STREAM, start)
            client.until(lambda: client.response(stream).data == start)
            reset()
            self.assertEqual(client.wait(stream).reset, seen)

    def test_the_proxy_answers_no_renewal_with_one_that_was_sent_before_it(self):
        """The client would count the lease's time from a later moment than the leader does."""
        member, client = self.through_proxy()
        lease = b"\x08\7"
        answers = [message(b"\x10\7\x18" + bytes([ttl])) for ttl in (60, 61)]
        client.send(call(1, KEEP_ALIVE, lease))
        upstream, _ = member.next_call(KEEP_ALIVE)
        self.assertEqual(member.next(DATA), (upstream, message(lease)))
        client.send(call(3, KEEP_ALIVE, lease) + call(5, PUT))
        member.next_call(PUT)  # so the proxy has seen the second renewal
        member.socket.sendall(frame(HEADERS, END_HEADERS, upstream, REPLY_HEAD)
                              + frame(DATA, 0, upstream, answers[0]))
        while member.next(DATA) != (upstream, message(lease)):
            pass
        member.socket.sendall(frame(DATA, 0, upstream, answers[1]))
        for stream, answer in zip((1, 3), answers):
            self.assertEqual(await_end(client, stream), 0)
            self.assertEqual(client.response(stream).data, answer)

    def test_the_rest_of_a_cancelled_reply_harms_no_other_call(self):
        member, client = self.through_proxy()
        client.send(call(1, PUT) + call(3, RANGE))
        (kept, _), (cancelled, _) = member.next_call(PUT), member.next_call(RANGE)
        client.send(frame(RST_STREAM, 0, 3, struct.pack(">I", CANCEL)))
        member.next(RST_STREAM)
        member.socket.sendall(frame(DATA, 0, cancelled, b"x") * 20000)
        member.answer(kept)
        self.assertEqual(await_end(client, 1), 0)

    def test_thousands_of_calls_may_wait_for_a_stream(self):
        member, client = self.through_proxy()
        member.socket.sendall(frame(SETTINGS, 0, 0, struct.pack(">HI", MAX_CONCURRENT_STREAMS, 1)))
        client.send(b"".join(call(stream, PUT) for stream in range(1, 12000, 2)))
        client.send(frame(PING, 0, 0, bytes(8)))
        while not client.pongs:
            self.assertTrue(client.read_frame())
        for stream in range(1, 400, 2):
            member.answer(member.next_call(PUT)[0])
            self.assertEqual(await_end(client, stream), 0)

    def test_pintlectl_tells_its_deadline(self):
        for flag, pattern in ("90s", r"[1-9]\d{4}m"), ("100h", r"3[56]\d{4}S"):
            _, head = self.ctl(f"--command-timeout={flag}", "put", "k", "v").next_call(PUT)
            self.assertRegex(head["grpc-timeout"], f"^{pattern}$")

    def test_the_proxy_passes_a_deadline_on(self):
        member, client = self.through_proxy()
        client.send(call(1, PUT, more=[("grpc-timeout", "90S")]) + call(3, PUT))
        self.assertRegex(member.next_call(PUT)[1]["grpc-timeout"], r"^[1-9]\d{4}m$")
        self.assertNotIn("grpc-timeout", member.next_call(PUT)[1])


class Servers(unittest.TestCase):
    def start(self, *flags):
        server = Server(flags).start()
        self.addCleanup(server.close)
        return server

    def connect_over_tls(self, *flags):
        """After one call, which tells that the connection is for gRPC."""
        port = free_port()
        self.start("--auto-tls", f"--listen-client-urls=https://127.0.0.1:{port}", *flags)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_alpn_protocols(["h2"])
        client = self.enterContext(Connection(port, timeout=60, tls=context))
        client.send(call(1, RANGE))
        self.assertEqual(await_end(client, 1), 0)
        return client

    def ping(self, client, count):
        client.send(frame(PING, 0, 0, bytes(8)) * count)
        wanted = len(client.pongs) + count
        while len(client.pongs) < wanted and not client.goaway and client.read_frame():
            pass

    def test_the_loaded_library_is_the_chosen_one(self):
        with open(f"/proc/{self.start().process.pid}/maps", encoding="utf-8") as maps:
            loaded, = set(re.findall(r"/\S+/libnghttp2\.\S+", maps.read()))
        self.assertEqual(loaded, os.environ.get("PINTLE_NGHTTP2", loaded))

    def test_a_protocol_error_ends_the_watches_of_its_connection(self):
        server = self.start()
        client = self.enterContext(Connection(server.port))
        client.send(call(1, WATCH, b"\x0a\3" + KEY, flags=0))
        while not client.response(1).data:
            self.assertTrue(client.read_frame())
        client.send(PROTOCOL_ERROR)
        while client.read_frame():
            pass
        wait_for(lambda: "\netcd_debugging_mvcc_watcher_total 0\n" in server.fetch("/metrics"))

    def test_the_rest_of_a_refused_request_harms_no_other_call(self):
        client = self.enterContext(Connection(self.start().port))
        client.send(call(1, "/no.Such/Method", flags=0))
        while client.response(1).reset is None:
            self.assertTrue(client.read_frame())
        client.send(frame(DATA, 0, 1, b"x") * 20000 + call(3, RANGE))
        self.assertEqual(await_end(client, 3), 0)

    def test_a_watch_outlives_calls_that_are_given_up_while_the_member_is_frozen(self):
        server = self.start()
        client = self.enterContext(Connection(server.port))
        client.send(call(1, WATCH, b"\x0a\3" + KEY, flags=0))
        self.assertTrue(client.until(lambda: client.response(1).data))
        streams = range(3, 6003, 2)
        frames = [call(stream, PUT, flags=0) for stream in streams]  # unfinished, so unanswered
        frames += [frame(RST_STREAM, 0, stream, struct.pack(">I", CANCEL)) for stream in streams]
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 20)
        server.process.send_signal(signal.SIGSTOP)
        client.send(b"".join(frames) + call(6003, PUT, KEY + b"\x12\5after"))
        server.process.send_signal(signal.SIGCONT)
        self.assertTrue(client.until(lambda: b"after" in client.response(1).data), client.goaway)

    def test_pings_are_free_on_a_tls_port_that_serves_http_but_floods_are_not(self):
        client = self.connect_over_tls()
        self.ping(client, 20)
        self.assertEqual((len(client.pongs), client.goaway), (20, None))
        while not client.goaway and not client.closed:
            self.ping(client, 500)
        self.assertEqual(client.goaway[1], b"too_many_frames")

    def test_a_tls_port_for_grpc_alone_has_the_ping_policy(self):
        client = self.connect_over_tls(f"--listen-client-http-urls=http://127.0.0.1:{free_port()}")
        self.ping(client, 20)
        while not client.goaway and client.read_frame():
            pass
        self.assertEqual(client.goaway[1], b"too_many_pings")


if __name__ == "__main__":
    unittest.main(verbosity=2)
