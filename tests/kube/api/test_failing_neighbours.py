"""The API server while a conversion webhook, a KMS plugin, the store or the audit log fails."""
import contextlib
import json
import os
import signal
import unittest

from rigs.converter import Converter
from rigs.definitions import STRING, define, struct, thing, version
from rigs.harness import Plane, wait_for
from rigs.hosts import start_three
from rigs.kms_plugin import Plugin

SECRETS = "/api/v1/namespaces/default/secrets"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/default/leases"


def named(name):
    return {"metadata": {"name": name}}


class Watches(unittest.TestCase):
    def watch(self, api, collection):
        """Returns a path from the present revision, and its open stream."""
        revision = api.ok("GET", collection)["metadata"]["resourceVersion"]
        path = f"{collection}?watch=true&resourceVersion={revision}"
        return path, self.enterContext(api.open("GET", path))

    def await_refusal(self, api, path, reason):
        def is_refused():
            with api.open("GET", path) as answer:
                if answer.status == 200:
                    self.assertEqual(answer.readline(), b"")
                    return False
                self.assertEqual((answer.status, answer.headers["Retry-After"]), (429, "1"))
                self.assertIn(reason, json.load(answer)["message"])
                return True
        wait_for(is_refused, "a refusal")

    def assert_resumes(self, api, path, name):
        def first_event():
            with api.open("GET", path) as answer:
                return answer.status == 200 and answer.readline()
        event = json.loads(wait_for(first_event, "an event"))
        self.assertEqual((event["type"], event["object"]["metadata"].get("name")), ("ADDED", name))

    def test_a_watch_resumes_after_its_conversion_webhook_was_down(self):
        plane = self.enterContext(Plane())
        api, webhook = plane.api, self.enterContext(Converter(plane))
        versions = [version(name, struct(word=STRING)) for name in ("v1", "v2")]
        stored = define(api, "down.test", versions, conversion=webhook.conversion)
        path, events = self.watch(api, "/apis/down.test/v2/things")
        webhook.is_down = True
        api.ok("POST", "/apis/down.test/v1/things", thing(stored))
        self.assertEqual(events.readline(), b"")
        for refused in path, "/apis/down.test/v2/things?watch=true":
            self.await_refusal(api, refused, "conversion webhook")
        webhook.is_down = False
        self.assert_resumes(api, path, "a")

    def test_a_watch_resumes_after_its_kms_plugin_was_down(self):
        plane = self.enterContext(Plane(serve=False))
        plugin = Plugin(f"{plane.dir}/kms.sock")
        self.addCleanup(plugin.stop)
        plugin.start()
        (plane.root / "keys").write_text(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{"resources": ["secrets"],
                           "providers": [plugin.provider(timeout="1s")]}]}))
        flags = [f"--encryption-provider-config={plane.dir}/keys", "--api-loops=1"]
        writer, reader = (plane.start_apiserver(flags)[1] for _ in range(2))
        path, events = self.watch(reader, SECRETS)
        plugin.stop()
        writer.ok("POST", SECRETS, named("a"))  # with a key that the reader has never seen
        self.assertEqual(events.readline(), b"")
        for refused in path, f"{SECRETS}?watch=true":
            self.await_refusal(reader, refused, "KMS plugin")
        plugin.start()
        self.assert_resumes(reader, path, "a")

    def test_a_watch_resumes_after_the_quorum_was_lost(self):
        last, *others = start_three(self.enterContext(Plane(members=0, serve=False)))
        path, events = self.watch(last.api, SECRETS)
        with contextlib.ExitStack() as outage:
            for host in others:
                host.process.send_signal(signal.SIGSTOP)
                outage.callback(host.process.send_signal, signal.SIGCONT)
            self.assertEqual(events.readline(), b"")
            self.await_refusal(last.api, path, "no leader")
        wait_for(lambda: last.api.call("POST", SECRETS, named("a"))[0] in (201, 409), "a write")
        self.assert_resumes(last.api, path, "a")


class AuditLog(unittest.TestCase):
    """The log is a pipe. It has the requests for Secrets and Leases, and those for /livez."""

    def start(self, mode, omitted=(), log="audit"):
        self.plane = plane = self.enterContext(Plane(serve=False))
        os.mkfifo(plane.root / "audit")
        (plane.root / "full").symlink_to("/dev/full")
        self.pipe = os.open(plane.root / "audit", os.O_RDWR | os.O_NONBLOCK)
        self.addCleanup(os.close, self.pipe)
        (plane.root / "policy").write_text(json.dumps({
            "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": omitted,
            "rules": [{"level": "None", "users": ["system:apiserver"]},
                      {"level": "Request", "resources": [{"resources": ["secrets"]}]},
                      {"level": "Metadata", "resources": [{"group": "coordination.k8s.io"}]},
                      {"level": "Metadata", "nonResourceURLs": ["/livez"]}]}))
        return plane.start_apiserver([f"--audit-policy-file={plane.dir}/policy",
                                      f"--audit-log-path={plane.dir}/{log}",
                                      *([f"--audit-log-mode={mode}"] if mode else [])])

    def start_blocked(self, mode=None, omitted=()):
        started = self.start(mode, omitted)
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(self.pipe, b"\n" * 4096)
        return started

    def send(self, api, *request):
        return self.enterContext(contextlib.closing(api.send(*request)))

    def read_events(self, count):
        text = bytearray()

        def has_all():
            text.extend(os.read(self.pipe, 1 << 20))
            return text.count(b"}\n") >= count
        wait_for(has_all, "the events", despite=BlockingIOError)
        return [json.loads(line) for line in text.splitlines() if line]

    def test_by_default_a_request_is_carried_out_only_after_its_event(self):
        api = self.start_blocked()[1]
        waiting = self.send(api, "POST", SECRETS, named("early"))
        status, answer = api.call("POST", f"{SECRETS}?timeout=1s", named("late"))
        self.assertEqual((status, "audit log is blocked" in answer["message"]), (504, True))
        self.read_events(3)
        self.assertEqual(waiting.getresponse().status, 201)
        self.assertEqual([item["metadata"]["name"] for item in api.ok("GET", SECRETS)["items"]],
                         ["early"])

    def test_without_the_first_stage_a_write_waits_for_its_reply_and_stops_the_next(self):
        api = self.start_blocked(omitted=["RequestReceived"])[1]
        other = self.plane.start_apiserver()[1]
        waiting = self.send(api, "POST", SECRETS, {**named("a"), "data": {"a": "a" * 100_000}})
        wait_for(lambda: other.call("GET", f"{SECRETS}/a")[0] == 200, "the write")
        wait_for(lambda: api.call("GET", f"{SECRETS}?timeout=1s")[0] == 504, "its event")
        self.assertEqual(api.call("POST", f"{SECRETS}?timeout=1s", named("b"))[0], 504)
        waiting.sock.settimeout(0.1)
        self.assertRaises(TimeoutError, waiting.sock.recv, 1)
        waiting.sock.settimeout(api.seconds)
        self.assertEqual(self.read_events(1)[0]["responseStatus"]["code"], 201)
        self.assertEqual(json.load(waiting.getresponse()), other.ok("GET", f"{SECRETS}/a"))
        self.assertEqual(other.call("GET", f"{SECRETS}/b")[0], 404)

    def test_a_crowd_is_bounded_and_holds_up_no_health_check_lease_or_shutdown(self):
        server, api = self.start_blocked()
        large = json.dumps({**named("a"), "data": {"a": "a" * 2_900_000}}).encode()
        crowd = [self.send(api, "POST", SECRETS, large) for _ in range(24)]
        wait_for(lambda: api.call("POST", f"{SECRETS}?timeout=1s", large)[0] == 429, "no room")
        api.ok("GET", "/livez")
        api.ok("POST", LEASES, named("a"))
        server.stop()
        self.assertEqual({waiting.getresponse().status for waiting in crowd}, {429})

    def test_a_failed_write_holds_no_request(self):
        api = self.start(None, log="full")[1]
        api.ok("POST", SECRETS, named("a"))
        api.ok("GET", SECRETS)
        self.assertRegex(api.ok("GET", "/metrics"), rb'audit_error_total{plugin="log"} [1-9]')

    def test_in_the_mode_batch_requests_pass_and_their_events_follow_in_order(self):
        api = self.start_blocked("batch")[1]
        paths = [f"{SECRETS}?{number}" for number in range(5)]
        for path in paths:
            api.ok("GET", path)
        self.assertEqual([event["requestURI"] for event in self.read_events(2 * len(paths))
                          if event["stage"] == "RequestReceived"], paths)

    def test_a_full_queue_counts_its_losses_and_holds_up_no_shutdown(self):
        server, api = self.start_blocked("batch")
        large = {**named("a"), "data": {"a": "a" * 1_300_000}}
        for _ in range(60):
            api.ok("POST", f"{SECRETS}?dryRun=All", large)
        self.assertRegex(api.ok("GET", "/metrics"), rb'audit_error_total{plugin="log"} [1-9]')
        server.stop()

    def test_the_strict_mode_fails_only_the_requests_that_it_audits(self):
        api = self.start_blocked("blocking-strict")[1]
        waiting = api.send("POST", SECRETS, named("a"))
        api.ok("GET", "/readyz")
        with waiting.getresponse() as answer:
            self.assertEqual(answer.status, 500)
        self.read_events(2)
        self.assertEqual(api.ok("GET", SECRETS)["items"], [])


if __name__ == "__main__":
    unittest.main()
