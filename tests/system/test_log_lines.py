"""Log lines that scripts and alert rules search for, and messages that name the next step."""
import datetime
import http.server
import json
import re
import socket
import threading
import unittest

from harness import free_port, wait_for
from test_bootstrap import WAIT_SECONDS, Case
from test_gateway import K, ask
from test_old_clients import run


class PeerClock(http.server.BaseHTTPRequestHandler):
    """Answers probes with the time in another zone, off by the server's `seconds`."""

    def do_GET(self):
        now = datetime.datetime.now(datetime.timezone(datetime.timedelta(hours=5, minutes=30)))
        now += datetime.timedelta(seconds=self.server.seconds)
        self.send_response(200 if self.path == "/raft/probing" else 500)
        self.end_headers()
        self.wfile.write(json.dumps({"OK": True, "Now": now.isoformat()}).encode())

    def log_message(self, *_):
        pass


class Lines(Case):
    def said(self, m, pattern):
        """The log lines with this message, once there is one."""
        def find():
            lines = map(json.loads, m.server.log_text().split("\n")[:-1])
            return [x for x in lines if re.fullmatch(pattern, x["msg"])]
        return wait_for(find, pattern, WAIT_SECONDS)

    def test_elections_and_members(self):
        m, = self.cluster(1)
        own = self.said(m, "added member")[0]["added-peer-id"]
        for text in (f"{own} is starting a new election at term 1",
                     f"{own} became leader at term 2",
                     f"raft.node: {own} elected leader {own} at term 2",
                     rf"{own} switched to configuration voters=\({int(own, 16)}\)"):
            self.said(m, text)
        self.ctl(m, "member", "add", "b", "--learner", "--peer-urls=http://127.0.0.1:1")
        other = self.said(m, "added member")[1]["added-peer-id"]
        self.ctl(m, "member", "update", other, "--peer-urls=http://127.0.0.1:2")
        self.ctl(m, "member", "remove", other)
        self.assertEqual(self.said(m, "updated member")[0]["updated-remote-peer-id"], other)
        self.assertEqual(self.said(m, "removed member")[0]["removed-remote-peer-id"], other)
        ask(m.server, "/v3/cluster/member/add", {"peerURLs": ["http://127.0.0.1:3"]})
        ask(m.server, "/v3/cluster/member/add", {"peerURLs": ["http://127.0.0.1:4"]})
        self.said(m, "rejecting member add request; not enough healthy members")
        self.said(m, f"raft.node: {own} lost leader {own} at term 2")
        ask(m.server, "/health", method="GET")
        self.said(m, "serving /health false; no leader")

    def test_users_without_their_passwords(self):
        m, = self.cluster(1, ["--bcrypt-cost=4"])
        self.ctl(m, "user", "add", "root:hunter2")
        self.ctl(m, "auth", "enable")
        self.assertEqual(self.said(m, "added a user")[0]["user-name"], "root")
        self.assertEqual(self.said(m, "granted a role to a user")[0]["added-role-name"], "root")
        self.assertEqual(len(self.said(m, "enabled authentication")), 1)
        ask(m.server, "/v3/auth/authenticate", {"name": "root", "password": "hunter2?"})
        self.assertRegex(self.said(m, "invalid authentication was requested")[0]["remote"],
                         r"^127\.0\.0\.1:\d+$")
        self.assertNotIn("hunter2", m.server.log_text())

    def test_the_way_out_of_a_full_store(self):
        m, = self.cluster(1, ["--quota-backend-bytes=2000000"])
        value = {"key": K, "value": "QUJD" * 100000}
        wait_for(lambda: ask(m.server, "/v3/kv/put", value).status == 429, "a full store",
                 WAIT_SECONDS)
        self.assertEqual(self.said(m, "alarm raised")[0]["alarm"], "NOSPACE")
        m.server.stop()
        m.server.flags.append("--quota-backend-bytes=1000000000")
        m.server.start()
        self.said(m, "recovered/added member from store")
        self.said(m, "an alarm is still active.*alarm disarm.*")
        refused = run("pintlectl", "--endpoints", m.server.endpoint, "put", "a", "b")
        self.assertIn("alarm disarm", refused.stderr)
        revision = self.json(m, "del", "k")["header"]["revision"]
        self.ctl(m, "compact", "--physical", str(revision), "--command-timeout=30s")
        self.assertRegex(self.said(m, "finished scheduled compaction")[0]["current-db-size"], " MB")
        self.ctl(m, "defrag", "--command-timeout=30s")
        freed = -self.said(m, "finished defragmenting directory")[0]["current-db-size-bytes-diff"]
        self.assertGreater(freed, 1000000)
        self.ctl(m, "alarm", "disarm")
        self.said(m, "alarm disarmed")

    def test_only_a_clock_that_is_off_is_named(self):
        m, = self.cluster(1, ["--max-learners=3"])
        for seconds in (0, -30, 30):
            peer = http.server.HTTPServer(("127.0.0.1", 0), PeerClock)
            peer.seconds = seconds
            threading.Thread(target=peer.serve_forever, args=[0.05], daemon=True).start()
            self.addCleanup(peer.server_close)
            self.addCleanup(peer.shutdown)
            self.ctl(m, "member", "add", "b", "--learner",
                     f"--peer-urls=http://127.0.0.1:{peer.server_port}")
        off = {x["added-peer-id"] for x in self.said(m, "added member")[2:]}
        wait_for(lambda: off == {x["remote-peer-id"]
                                 for x in self.said(m, "prober found high clock drift")},
                 "both named", WAIT_SECONDS)

    def test_clients_that_wait_for_descriptors(self):
        m = self.member("m")
        command = m.server.command()
        m.server.command = lambda: ["prlimit", "--nofile=800", *command, "--io-loops=1"]
        m.server.start()
        for _ in range(720):
            self.addCleanup(socket.create_connection(("127.0.0.1", m.server.port)).close)
        self.assertEqual(self.said(m, "80% of file descriptors are used")[0]["limit"], 800)
        self.assertEqual(len(self.said(m, "no file descriptors for more connections.*")), 1)

    def test_a_port_in_use(self):
        server = self.member("m").server
        with socket.create_server(("127.0.0.1", server.port)):
            last = json.loads(run("pintle", *server.command()[1:]).stderr.splitlines()[-1])
        self.assertEqual(last["msg"], "failed to start")
        self.assertIn("another port", last["next-step"])

    def test_the_client_says_why_it_reached_nobody(self):
        done = run("pintlectl", f"--endpoints=127.0.0.1:{free_port()}", "--command-timeout=1s",
                   "get", "k")
        self.assertRegex(done.stderr.splitlines()[-1],
                         "(?i)^Error: context deadline exceeded: .*connection refused")


if __name__ == "__main__":
    unittest.main()
