"""pintle-bench-kube against a server that ends its watches, as kube-apiserver does under load."""
import http.server
import itertools
import json
import subprocess
import sys
import threading
import unittest
import urllib.parse
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from fixtures import BINARY_DIR  # noqa: E402

WRITES, WATCHERS, EVENTS_PER_WATCH = 10, 2, 3
EXPIRED = {"type": "ERROR", "object": {"kind": "Status", "metadata": {}, "code": 410}}


def line(event):
    return json.dumps(event).encode() + b"\n"


def added(version):
    return line({"type": "ADDED", "object": {"metadata": {"resourceVersion": str(version)}}})


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def begin(self, status):
        self.send_response(status)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()

    def chunk(self, data):
        self.wfile.write(b"%x\r\n%s\r\n" % (len(data), data))

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.begin(201)
        self.chunk(b"")
        if next(self.server.writes) == WRITES:
            self.server.written.set()

    def do_GET(self):
        query = urllib.parse.parse_qs(urllib.parse.urlsplit(self.path).query)
        self.begin(200)
        if "watch" in query:
            after = int(query.get("resourceVersion", ["0"])[0])
            self.server.starts.append(after)
            self.server.written.wait(60)
            text = self.server.events_after(after)
            for start in range(0, len(text), 50):
                self.chunk(text[start:start + 50])
            if added(WRITES) in text or b"ERROR" in text:
                self.rfile.read(1)  # until the client leaves
                return
        self.chunk(b"")


class Watches(unittest.TestCase):

    def load(self, events_after):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        server.events_after, server.starts, server.written = events_after, [], threading.Event()
        server.writes = itertools.count(1)
        server.handle_error = lambda *_: None  # a client that has failed resets its connections
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        done = subprocess.run(
            [f"{BINARY_DIR}/bin/pintle-bench-kube", "watch",
             f"http://127.0.0.1:{server.server_port}/things", "--body", "{}", "--milliseconds",
             "60000", "--requests", str(WRITES), "--watchers", str(WATCHERS)],
            capture_output=True, text=True, timeout=120)
        return done, sorted(server.starts)

    def test_a_watch_resumes_after_its_last_whole_event(self):
        def cut_short(after):
            last = min(after + EVENTS_PER_WATCH, WRITES)
            return b"".join(map(added, range(after + 1, last + 1))) + added(last + 1)[:-1]

        done, starts = self.load(cut_short)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(starts, [0, 0, 3, 3, 6, 6, 9, 9])
        result = json.loads(done.stdout)
        self.assertEqual((result["done"], result["resumed"]), (WRITES * WATCHERS, 6))

    def test_a_resumed_watch_that_ends_before_its_first_event_starts_again(self):
        n_resumes = itertools.count()

        def with_an_empty_watch(after):
            if after == 0:
                return added(1)
            return b"".join(map(added, range(2, WRITES + 1))) if next(n_resumes) else added(2)[:9]

        done, starts = self.load(with_an_empty_watch)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(starts, [0, 0, 1, 1, 1])

    def test_watches_that_always_end_without_an_event_fail_the_run(self):
        done, _ = self.load(lambda after: b"" if after else added(1))
        self.assertEqual(done.returncode, 1)
        self.assertIn("resourceVersion=1 ended with status 200", done.stderr)

    def test_repeated_events_do_not_make_up_for_those_that_another_watcher_misses(self):
        n_watches = itertools.count()
        done, starts = self.load(
            lambda after: added(after + 1) if next(n_watches) else added(WRITES) * 2 * WRITES)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(starts, [0, *range(WRITES)])

    def test_a_watch_that_cannot_resume_fails_the_run(self):
        for events, message in (added(1) + line(EXPIRED), '"code": 410'), (b"", "status 200"):
            with self.subTest(message):
                done, _ = self.load(lambda _, events=events: events)
                self.assertEqual(done.returncode, 1)
                self.assertIn(message, done.stderr)

    def test_an_error_in_place_of_the_last_event_fails_the_run(self):
        done, _ = self.load(lambda _: b"".join(map(added, range(1, WRITES))) + line(EXPIRED))
        self.assertEqual(done.returncode, 1)
        self.assertIn('"code": 410', done.stderr)


if __name__ == "__main__":
    unittest.main()
