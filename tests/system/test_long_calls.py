"""Calls that outlive a token, a permission or a lease: on a member, a proxy and in pintlectl."""

import concurrent.futures
import json
import os
import queue
import signal
import socket
import subprocess
import tempfile
import threading
import time
import unittest

import grpc
import test_auth
from harness import BINARY_DIR, Server, free_port, wait_for
from test_auth import (
    AUTH,
    FAST_HASH,
    KEEP_ALIVE,
    KV,
    LEASE,
    READ,
    WATCH,
    WRITE,
    plain,
    put,
    span,
    watch,
)
from test_grpc_proxy import Proxy
from test_services_cluster import Stream
from websocket_client import WebSocket
from wire import field, fields

CTL = os.path.join(BINARY_DIR, "bin", "pintlectl")
ELECTION = "/v3electionpb.Election/"
ID, CREATED, CANCELED, REASON, EVENTS = 2, 3, 4, 6, 11  # of a WatchResponse
DENIED, BAD_TOKEN, NO_USER = (
    x[1].encode() for x in (test_auth.DENIED, test_auth.BAD_TOKEN, test_auth.USER_EMPTY)
)
SECONDS = 60


def revision(reply):
    return fields(fields(reply)[1][0])[3][0]


class Case(test_auth.Case):
    def watching(self, token, *ranges, client=None):
        s = Stream(
            (client or self.client).channel, WATCH, metadata=[("token", token)] if token else None
        )
        self.addCleanup(s.call.cancel)
        for r in ranges:
            s.send(watch(*r))
            self.assertEqual(sorted(s.get().keys() & {CREATED, CANCELED}), [CREATED])
        return s

    def assert_ends(self, stream, reason, watch_id=0):
        got = stream.get()
        self.assertEqual(
            (got.get(ID, [0]), got.get(CANCELED), got.get(REASON), got.get(EVENTS)),
            ([watch_id], [1], [reason], None),
        )

    def assert_event(self, stream, key):
        self.assertEqual(fields(fields(stream.get()[EVENTS][0])[2][0])[1], [key])

    def lease(self, token, ttl=600):
        return self.client.call(LEASE + "LeaseGrant", field(1, ttl), token)[2][0]

    def through_proxy(self):
        proxy = Proxy([self.server.endpoint])
        self.addCleanup(proxy.close)
        client = test_auth.Client(proxy.endpoint)
        self.addCleanup(client.channel.close)
        return client


class Revocations(Case):
    def test_each_kind_ends_an_idle_watch(self):
        root = self.client.people()["root"]

        def auth(*words):
            self.client.auth(*words, token=root)

        def recreate(name):
            auth("UserDelete", name)
            auth("UserAdd", name, "p")
            auth("UserGrantRole", name, name)

        for name, change, reasons in (
            ("deleted", lambda n: auth("UserDelete", n), [DENIED]),
            ("recreated", recreate, [DENIED, BAD_TOKEN]),
            ("password", lambda n: auth("UserChangePassword", n, "new"), [BAD_TOKEN]),
            ("role-revoked", lambda n: auth("UserRevokeRole", n, n), [DENIED]),
            ("role-deleted", lambda n: auth("RoleDelete", n), [DENIED]),
            ("permission-revoked", lambda n: auth("RoleRevokePermission", n, b"k"), [DENIED]),
            ("write-only", lambda n: self.client.grant(n, WRITE, b"k", token=root), [DENIED]),
        ):
            with self.subTest(name):
                auth("UserAdd", name, "p")
                auth("RoleAdd", name)
                self.client.grant(name, READ, b"k", token=root)
                auth("UserGrantRole", name, name)
                s = self.watching(self.client.login(name, "p"), (b"k",))
                change(name)
                self.assertIn(s.get()[REASON][0], reasons)

    def test_a_waiter_that_may_not_delete_its_key_is_answered(self):
        tokens = self.client.people()

        def lock(name):
            request = field(1, b"a") + field(2, self.lease(tokens[name]))
            return self.client.outcome("/v3lockpb.Lock/Lock", request, tokens[name])

        self.assertIsNone(lock("root"))
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            waiter = pool.submit(lock, "al")
            line = span(b"a/", b"a0")
            wait_for(
                lambda: self.client.call(KV + "Range", line, tokens["root"])[4] == [2],
                "the waiter's key",
            )
            self.client.auth("UserRevokeRole", "al", "letters", token=tokens["root"])
            self.assertEqual(waiter.result(), ("UNKNOWN", DENIED.decode()))

    def test_only_what_is_revoked_ends(self):
        tokens = self.client.people()
        s = self.watching(tokens["al"], (b"a", b"b"), (b"z", b"\0"))
        self.client.auth("UserDelete", "bo", token=tokens["root"])
        self.client.auth("RoleRevokePermission", "letters", b"a", b"b", token=tokens["root"])
        for key in (b"a", b"zz"):
            self.client.call(KV + "Put", put(key), tokens["root"])
        self.assert_ends(s, DENIED)
        self.assert_event(s, b"zz")

    def test_enabling_ends_anonymous_watches(self):
        self.client.people(enable=False)
        streams = [
            self.watching(None, (b"a",), client=c) for c in (self.client, self.through_proxy())
        ]
        self.client.auth("AuthEnable")
        for s in streams:
            self.assert_ends(s, NO_USER)

    def test_no_event_follows_the_revocation(self):
        """The put is sent right behind the revocation, so one turn often applies both."""
        tokens = self.client.people()
        root = [("token", tokens["root"])]
        revoke, write = (
            self.client.channel.unary_unary(p, plain, plain)
            for p in (AUTH + "UserRevokeRole", KV + "Put")
        )
        for _ in range(20):
            s = self.watching(tokens["al"], (b"a",))
            revoked = revoke.future(field(1, "al") + field(2, "letters"), metadata=root)
            written = write.future(put(b"a"), metadata=root)
            if revision(written.result()) > revision(revoked.result()):
                self.assert_ends(s, DENIED)
            s.call.cancel()
            self.client.auth("UserGrantRole", "al", "letters", token=tokens["root"])

    def test_observe_json_and_websocket(self):
        tokens = self.client.people()
        self.client.call(
            ELECTION + "Campaign",
            field(1, b"a") + field(2, self.lease(tokens["root"])),
            tokens["root"],
        )
        observer = self.client.channel.unary_stream(ELECTION + "Observe", plain, plain)(
            field(1, b"a"), metadata=[("token", tokens["al"])], timeout=SECONDS
        )
        next(observer)
        request = json.dumps({"create_request": {"key": "YQ=="}})
        connection = self.server.connect()
        self.addCleanup(connection.close)
        connection.request("POST", "/v3/watch", request, {"Authorization": tokens["al"]})
        websocket = WebSocket(
            self.server.port, "/v3/watch", {"Sec-WebSocket-Protocol": "Bearer, " + tokens["al"]}
        )
        self.addCleanup(websocket.close)
        websocket.send(request.encode())
        readers = connection.getresponse().readline, websocket.message
        for read in readers:
            self.assertEqual(json.loads(read())["result"].keys(), {"header", "created"})
        self.client.auth("UserDelete", "al", token=tokens["root"])
        for read in readers:
            self.assertEqual(json.loads(read())["result"]["cancel_reason"], DENIED.decode())
        with self.assertRaisesRegex(grpc.RpcError, "observe closed early"):
            next(observer)

    def test_proxy_decides_for_each_user(self):
        tokens = self.client.people()
        proxy = self.through_proxy()
        for first, second in (("root", "al"), ("al", "root")):
            with self.subTest(first=first):
                start = self.client.call(KV + "Put", put(b"other"), tokens["root"])
                create = field(1, span(b"a") + field(3, fields(start[1][0])[3][0] + 1))
                streams = {
                    name: self.watching(tokens[name], client=proxy) for name in (first, second)
                }
                for s in streams.values():
                    s.send(create)
                    self.assertNotIn(CANCELED, s.get())
                self.client.auth("UserRevokeRole", "al", "letters", token=tokens["root"])
                self.client.call(KV + "Put", put(b"a"), tokens["root"])
                self.assert_ends(streams["al"], DENIED)
                self.assert_event(streams["root"], b"a")
                streams["root"].call.cancel()
                self.client.auth("UserGrantRole", "al", "letters", token=tokens["root"])

    def test_proxy_renews_in_each_user_s_name(self):
        tokens = self.client.people()
        proxy = self.through_proxy()
        lease = self.lease(tokens["al"])
        self.client.call(KV + "Put", put(b"a", lease=lease), tokens["al"])
        streams = {
            name: Stream(proxy.channel, KEEP_ALIVE, metadata=[("token", tokens[name])])
            for name in ("al", "bo")
        }
        self.addCleanup(streams["al"].call.cancel)
        for _ in range(3):
            streams["al"].send(field(1, lease))
        streams["bo"].send(field(1, lease))
        self.assertEqual([streams["al"].get()[3] for _ in range(3)], [[600]] * 3)
        self.assertEqual(streams["bo"].get().details(), DENIED.decode())


class Expiry(Case):
    flags = [*FAST_HASH, "--auth-token-ttl", "2"]

    def test_an_expired_token_ends_nothing(self):
        al = self.client.people()["al"]
        s = self.watching(al, (b"ab",))

        def campaign(value, lease):
            return self.client.call(
                ELECTION + "Campaign", field(1, b"a") + field(2, lease) + field(3, value), al
            )

        leases = self.lease(al), self.lease(al)
        campaign(b"first", leases[0])
        observer = self.client.channel.unary_stream(ELECTION + "Observe", plain, plain)(
            field(1, b"a"), metadata=[("token", al)], timeout=SECONDS
        )
        next(observer)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            second = pool.submit(campaign, b"second", leases[1])
            wait_for(
                lambda: self.client.call(KV + "Range", span(b"a/", b"a0"), al).get(4) == [2],
                "the second candidate",
            )
            wait_for(
                lambda: time.sleep(2.2)
                or self.client.outcome(KV + "Range", span(b"a"), al) == test_auth.BAD_TOKEN,
                "the token's end",
            )
            root = self.client.login("root", "root-password")
            self.client.auth("UserDelete", "bo", token=root)
            self.client.call(KV + "Put", put(b"ab"), root)
            self.client.call(LEASE + "LeaseRevoke", field(1, leases[0]), root)
            self.assert_event(s, b"ab")
            self.assertIn(2, second.result())
        self.assertEqual(fields(fields(next(observer))[2][0])[5], [b"second"])


class Signed(Case):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="pintle-test-")
        self.addCleanup(folder.cleanup)
        self.flags = [*FAST_HASH, "--auth-token", test_auth.keys(folder.name, "HS256")[0]]
        super().setUp()

    def test_an_outdated_token_ends_no_watch_but_cannot_resume_one(self):
        """Any change of users outdates a JWT. The proxy then has its client open a new stream."""
        tokens = self.client.people()
        s = self.watching(tokens["al"], (b"a",), client=self.through_proxy())
        self.client.auth("UserDelete", "bo", token=tokens["root"])
        self.client.call(KV + "Put", put(b"a"), self.client.login("root", "root-password"))
        self.assert_event(s, b"a")
        self.restart()
        self.assertEqual(s.get().code(), grpc.StatusCode.UNAVAILABLE)


class Running:
    """A pintlectl that goes on, with both its outputs in a file."""

    def __init__(self, test, endpoint, *words):
        self.file = tempfile.NamedTemporaryFile(prefix="pintle-test-")
        self.process = subprocess.Popen(
            [CTL, "--endpoints", endpoint, *words],
            stdin=subprocess.PIPE,
            stdout=self.file,
            stderr=self.file,
        )
        test.addCleanup(self.close)

    def close(self):
        self.process.kill()
        self.process.communicate()
        self.file.close()

    def text(self):
        with open(self.file.name) as f:
            return f.read()

    def says(self, text, times=1):
        wait_for(
            lambda: self.text().count(text) >= times or self.process.poll() is not None,
            f"{self.process.args} to say {text}",
        )
        assert self.text().count(text) >= times, self.text()
        return self

    def status(self):
        return self.process.wait(SECONDS)


class CtlCase(Case):
    def start(self, *words, endpoint=None):
        return Running(self, endpoint or self.server.endpoint, *words)


class Logins(CtlCase):
    def test_every_stream_logs_in_again(self):
        """Setting the password again voids the tokens, and the restart breaks the streams."""
        tokens = self.client.people()
        copy = Server().start()
        self.addCleanup(copy.close)
        mirrored = test_auth.Client(copy.endpoint)
        self.addCleanup(mirrored.channel.close)

        def start(*words):
            return self.start("--user", "al:al-password", *words)

        watcher, interactive = start("watch", "--rev=1", "ab"), start("watch", "-i")
        start("make-mirror", "--prefix=ab", copy.endpoint)
        holder = start("lock", "--ttl=60", "al").says("al/")
        waiter = start("lock", "--ttl=60", "al")
        leader = start("elect", "ae", "one").says("one")
        observer = start("elect", "-l", "ae").says("one")
        self.client.call(KV + "Put", put(b"ab", b"before"), tokens["root"])
        watcher.says("before")
        wait_for(
            lambda: self.client.call(KV + "Range", span(b"al/", b"al0"), tokens["root"]).get(4)
            == [2],
            "the waiter",
        )

        self.client.auth("UserChangePassword", "al", "al-password", token=tokens["root"])
        self.restart()
        self.client.call(
            KV + "Put",
            put(b"ab", b"after"),
            self.client.login("root", "root-password"),
            timeout=SECONDS,
        )
        interactive.process.stdin.write(b"watch --rev=1 ab\n")
        interactive.process.stdin.flush()
        self.assertEqual(
            watcher.says("after").text().split(), ["PUT", "ab", "before", "PUT", "ab", "after"]
        )
        interactive.says("after")
        wait_for(
            lambda: b"after" in mirrored.call(KV + "Range", span(b"ab")).get(2, [b""])[0],
            "the mirror",
        )
        start("elect", "ae", "two")
        for first in (holder, leader):
            first.process.terminate()
            self.assertEqual(first.status(), 0, first.text())
        waiter.says("al/")
        observer.says("two")

    def restart(self):
        super().restart()
        grpc.channel_ready_future(self.client.channel).result(SECONDS)

    def test_streams_log_in_when_authentication_begins_and_end_with_the_password(self):
        self.client.people(enable=False)
        self.client.call(KV + "Put", put(b"a", b"before"))
        watcher = self.start("--user", "al:al-password", "watch", "--rev=1", "a").says("before")
        keeper = self.start(
            "--user", "al:al-password", "lease", "keep-alive", f"{self.lease(None, 6):x}"
        ).says("keepalived")
        self.client.auth("AuthEnable")
        root = self.client.login("root", "root-password")
        self.client.call(KV + "Put", put(b"a", b"after"), root)
        watcher.says("after")
        keeper.says("keepalived", keeper.text().count("keepalived") + 1)
        self.client.auth("UserChangePassword", "al", "new", token=root)
        self.assertEqual(watcher.status(), 5)
        self.assertIn("authentication failed", watcher.text())


class SlowLink:
    """A relay to one port. While `holding` is set, it keeps the server's bytes back."""

    def __init__(self, test, port):
        self.port, self.holding, self.held = port, False, queue.Queue()
        self.listener = socket.create_server(("127.0.0.1", free_port()))
        self.endpoint = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.sockets = [self.listener]
        test.addCleanup(lambda: [s.close() for s in self.sockets])
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        client, _ = self.listener.accept()
        server = socket.create_connection(("127.0.0.1", self.port))
        self.client = client
        self.sockets += client, server
        threading.Thread(target=self.copy, args=(client, server), daemon=True).start()
        self.copy(server, client)

    def copy(self, source, sink):
        try:
            while data := source.recv(65536):
                if self.holding and sink is self.client:
                    self.held.put(data)
                else:
                    sink.sendall(data)
        except OSError:
            pass


class Locks(CtlCase):
    def setUp(self):
        super().setUp()
        folder = tempfile.TemporaryDirectory(prefix="pintle-test-")
        self.addCleanup(folder.cleanup)
        self.flag = os.path.join(folder.name, "flag")
        running = f"[ -d {folder.name} -a ! -e {self.flag} ]"
        self.job = ["--", "sh", "-c", f"echo begun; while {running}; do sleep 0.05; done"]

    def finish_job(self):
        open(self.flag, "w").close()

    def revoke_all(self):
        for lease in self.client.call(LEASE + "LeaseLeases")[2]:
            self.client.call(LEASE + "LeaseRevoke", lease)

    def test_a_loss_is_told_before_the_next_renewal(self):
        for name, lose in (
            ("revoked", self.revoke_all),
            ("deleted", lambda: self.client.call(KV + "DeleteRange", span(b"\0", b"\0"))),
        ):
            with self.subTest(name):
                runner = self.start("lock", "--ttl=3600", "run", *self.job).says("begun")
                others = [
                    self.start("lock", "--ttl=3600", "hold").says("hold/"),
                    self.start("elect", "office", "one").says("one"),
                ]
                lose()
                for holder in others:
                    self.assertEqual(holder.says("the lock is lost").status(), 1)
                self.assertIsNone(runner.says("the lock is lost").process.poll())
                self.finish_job()
                self.assertEqual(runner.status(), 1)
                os.unlink(self.flag)

    def test_a_waiter_ends_with_its_lease(self):
        self.client.call(KV + "Put", put(b"name/0"))
        waiter = self.start("lock", "--ttl=2", "name", *self.job)
        wait_for(
            lambda: self.client.call(KV + "Range", span(b"name/", b"name0")).get(4) == [2],
            "the waiter",
        )
        self.revoke_all()
        self.assertEqual(
            (waiter.status(), waiter.text()), (1, "Error: mutex: session is expired\n")
        )

    def test_stop_on_loss_ends_the_whole_command(self):
        stubborn = "(trap '' TERM; echo begun; exec sleep 600) & echo pid $!; wait"
        runner = (
            self.start("lock", "--stop-on-loss", "name", "--", "sh", "-c", stubborn)
            .says("begun")
            .says("pid")
        )
        pid = runner.text().split("pid ")[1].split()[0]
        self.revoke_all()
        self.assertEqual(runner.status(), 1)
        self.assertIn("lock lost while the command ran: signal: terminated", runner.text())
        wait_for(
            lambda: subprocess.run(["grep", "-qs", "State:.[^Z]", f"/proc/{pid}/status"]).returncode
            != 0,
            "the end of sleep",
        )

    def test_stop_on_loss_passes_signals_on(self):
        runner = self.start("lock", "--stop-on-loss", "name", *self.job).says("begun")
        runner.process.terminate()
        runner.says("Error: signal: terminated").status()
        self.assertNotIn(2, self.client.call(KV + "Range", span(b"name/", b"name0")))

    def test_cut_off_holders_wait_for_no_answer(self):
        runner = self.start("lock", "--ttl=4", "run", *self.job).says("begun")
        holder = self.start("lock", "--ttl=4", "hold").says("hold/")
        keeper = self.start("lease", "keep-alive", f"{self.lease(None, 4):x}").says("keepalived")
        self.server.process.send_signal(signal.SIGSTOP)
        try:
            for client in (runner, holder, keeper):
                client.says("the lease may have expired")
            self.assertEqual((holder.status(), keeper.status()), (1, 0))
            self.assertIsNone(runner.process.poll())
        finally:
            self.server.process.send_signal(signal.SIGCONT)

    def test_the_promise_counts_from_the_request(self):
        """The last answer is a second late. A command that ends one TTL after the request must be
        reported as unprotected. A slow machine only makes that more certain."""
        link = SlowLink(self, self.server.port)
        runner = self.start(
            "--command-timeout=100ms", "lock", "--ttl=4", "name", *self.job, endpoint=link.endpoint
        ).says("begun")
        renewed = self.client.call(LEASE + "LeaseLeases")[2][0][1:] + field(3, 4)
        link.holding = True
        answer = b""
        while renewed not in answer:
            answer += link.held.get(timeout=SECONDS)
        time.sleep(1)
        link.client.sendall(answer)
        time.sleep(3)
        self.finish_job()
        self.assertEqual(runner.says("lock lost while the command ran").status(), 1)

    def test_a_holder_leaves_a_silent_endpoint(self):
        link = SlowLink(self, self.server.port)
        keeper = self.start(
            "--keepalive-time=1h",
            "lease",
            "keep-alive",
            f"{self.lease(None, 6):x}",
            endpoint=f"{link.endpoint},{self.server.endpoint}",
        ).says("keepalived")
        link.holding = True
        keeper.says("keepalived", keeper.text().count("keepalived") + 1)


if __name__ == "__main__":
    unittest.main()
