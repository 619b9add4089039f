"""--config-file: YAML as etcd reads it."""
import gzip
import json
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import unittest

from harness import PINTLE, ROOT, Process, Server, etcdctl, free_port, wait_for

ETCD = os.path.join(ROOT, "build", "release", "oracle", "etcd-go")
NEVER = "heartbeat-interval: 0\n"  # ends every start, after most other checks


class Case(unittest.TestCase):
    def setUp(self):
        self.dir = tempfile.mkdtemp(prefix="pintle-test-")
        self.addCleanup(shutil.rmtree, self.dir, True)
        self.path = os.path.join(self.dir, "config.yml")

    def write(self, text):
        with open(self.path, "w", encoding="utf-8") as f:
            f.write(text)

    def run_to_end(self, program, *flags, environment=None):
        inherited = {k: v for k, v in os.environ.items() if not k.startswith("ETCD")}
        r = subprocess.run([program, *flags], capture_output=True, text=True, timeout=60, cwd=self.dir, env={**inherited, **(environment or {})})
        self.assertNotIn("Sanitizer", r.stderr)
        return r


class Server_(Server):
    """Its flags are all in a file."""

    def command(self):
        return [PINTLE, *self.flags]


class Used(Case):
    def test_whole(self):
        """The file alone counts: neither a flag nor a variable beside it, even where they contradict each other."""
        data = os.path.join(self.dir, "data")
        port = free_port()
        self.write(f"""
name: from-file
data-dir: {data}
listen-client-urls: http://127.0.0.1:{port}
advertise-client-urls: http://127.0.0.1:{port}
listen-peer-urls: http://127.0.0.1:0
initial-cluster-token: of-file
Heartbeat-Interval: 0x32
election-timeout: 1_000
pre-vote: off
watch-progress-notify-interval: 600000000000
snapshot-catchup-entries: 77
unknown-key: [1, {{a: b}}]
experimental-max-learners: 3
feature-gates: InitialCorruptCheck=true
discovery:
""")
        s = Server_(data_dir=data, port=port, flags=["--config-file", self.path, "--name=x"], environment={"ETCD_NAME": "y", "ETCD_HEARTBEAT_INTERVAL": "z"})
        s.log_path = os.path.join(self.dir, "log")
        s.start()
        self.addCleanup(s.close)
        self.assertEqual(json.loads(etcdctl(s, "member", "list", "-w", "json").out)["members"][0]["name"], "from-file")
        self.assertEqual(s.stop(), -signal.SIGTERM)
        lines = [json.loads(x) for x in s.log_text().splitlines()]
        loaded = [x for x in lines if x["msg"].startswith("loaded server configuration, other configuration command line flags")]
        self.assertEqual([(x["level"], x["path"]) for x in loaded], [("info", self.path)])
        started = [x for x in lines if x["msg"] == "starting an etcd server"][0]
        self.assertEqual([started[k] for k in ("name", "heartbeat-interval-ms", "election-timeout-ms", "pre-vote", "max-learners", "snapshot-catchup-entries",
                                               "initial-cluster-token")], ["from-file", 50, 1000, False, 3, 77, "of-file"])
        self.assertNotIn("Sanitizer", s.log_text())

    def test_by_variable(self):
        self.write(NEVER)
        r = self.run_to_end(PINTLE, environment={"ETCD_CONFIG_FILE": self.path})
        self.assertEqual(r.returncode, 1)
        self.assertIn("--heartbeat-interval must be >0", r.stderr)
        r = self.run_to_end(PINTLE, "--config-file", self.path, "--bogus")
        self.assertEqual((r.returncode, r.stderr.split("\n")[0]), (2, "flag provided but not defined: -bogus"))

    def test_a_second_document_is_reported(self):
        for rest, reported in (("---\nname: b\n", True), ("---\n# nothing\n", False), ("", False)):
            self.write("---\nheartbeat-interval: 100000\n" + rest)  # which ends the start
            self.assertEqual("several YAML documents" in self.run_to_end(PINTLE, "--config-file", self.path).stderr, reported, rest)

    def test_unknown_keys_are_reported_with_the_nearest_known_one(self):
        self.write("""
heartbeat-interval: 100000  # which ends the start
auto-compaction-retenton: 1h
quota_backend_bytes: 1
trusted-ca-file: ca.pem
colour: blue
peer-transport-securty: {cert-file: a}
peer-transport-security: {cert-fle: a, peer-key-file: a, Auto-TLS: false, log-level: info}
discovery-config: {client: {secure: {cacrt: a}, max-recv-bytes: 1}}
client-transport-security: {skip-client-san-verification: true}
discovery-fallback: proxy
grpc-additional-server-options: []
enable-v2: false
max-wals: 5
""")
        lines = map(json.loads, self.run_to_end(PINTLE, "--config-file", self.path).stderr.splitlines())
        self.assertEqual({x["key"]: x["next-step"] for x in lines if "unknown key" in x["msg"]}, {
            "auto-compaction-retenton": "did you mean auto-compaction-retention?",
            "quota_backend_bytes": "did you mean quota-backend-bytes?",
            "trusted-ca-file": "did you mean client-transport-security.trusted-ca-file?",
            "colour": "correct or remove the key",
            "peer-transport-securty": "did you mean peer-transport-security?",
            "peer-transport-security.cert-fle": "did you mean peer-transport-security.cert-file?",
            "peer-transport-security.peer-key-file": "did you mean peer-transport-security.key-file?",
            "peer-transport-security.log-level": "did you mean log-level?",
            "discovery-config.client.secure.cacrt": "did you mean discovery-config.client.secure.cacert?"})

    def test_the_start_logs_the_effective_settings(self):
        retention = "--auto-compaction-retention="
        for flags, compaction in (([], ["off", 0]), ([retention + "37"], ["periodic", "37h0m0s"]),
                                  ([retention + "37", "--auto-compaction-mode=revision"], ["revision", 37])):
            s = Server(flags=flags)
            self.addCleanup(s.close)
            s.start()
            self.assertIn(f"\npintle_auto_compaction_enabled {int(bool(flags))}\n", s.fetch("/metrics"))
            line, = (json.loads(x) for x in s.log_text().splitlines() if '"effective settings"' in x)
            self.assertEqual([line[k] for k in ("auto-compaction-mode", "auto-compaction-retention", "quota-backend-bytes", "snapshot-schedule", "client-tls")],
                             [*compaction, 2 << 30, "off", "off"])

    def test_bombs(self):
        """Aliases that multiply, nesting without end, a file without end: an error, at once."""
        many = "a0: &a0 [1,1,1,1,1,1,1,1,1]\n" + "".join(f"a{i}: &a{i} [{','.join([f'*a{i - 1}'] * 9)}]\n" for i in range(1, 12))
        for text in (many, "a: " + "[" * 5000, "a: " * 3000 + "b", "a: &a [*a]\n", "x" * (2 << 20)):
            self.write(text)
            r = self.run_to_end(PINTLE, "--config-file", self.path)
            self.assertEqual(r.returncode, 1)
            self.assertIn("error converting YAML to JSON: yaml: ", r.stderr)


class Meaning(Case):
    """What merges, tags and numbers mean, read from the settings that a member logs at its start."""
    ROWS = (("name: a\n<<: {name: b}", "name", "b"), ("<<: {name: b}\nname: a", "name", "a"), ("name: !!str 5", "name", "5"),
            ("snapshot-count: 0X10\nsnapshot-catchup-entries: 0X10", "snapshot-catchup-entries", 16))  # Pintle logs only the second

    def settings(self, program, text):
        self.write(f"""{text}
data-dir: {tempfile.mkdtemp(dir=self.dir)}
listen-client-urls: http://127.0.0.1:0
advertise-client-urls: http://127.0.0.1:0
listen-peer-urls: http://127.0.0.1:0
""")
        with subprocess.Popen([program, "--config-file", self.path], stderr=subprocess.PIPE, text=True) as member:
            lines = []
            for line in member.stderr:
                lines.append(line)
                if '"starting an etcd server"' in line:
                    member.kill()
                    return json.loads(line)
        return self.fail("".join(lines))

    def check(self, program):
        for text, key, value in self.ROWS:
            with self.subTest(text):
                self.assertEqual(self.settings(program, text)[key], value)

    def test_pintle(self):
        self.check(PINTLE)

    @unittest.skipUnless(os.access(ETCD, os.X_OK), "no etcd 3.7 beside us")
    def test_etcd(self):
        self.check(ETCD)


@unittest.skipUnless(os.access(ETCD, os.X_OK), "no etcd 3.7 beside us")
class AsEtcd(Case):
    def outcome(self, program):
        r = self.run_to_end(program, "--config-file", self.path)
        if r.returncode == 2:
            return 2, r.stderr.split("\n")[0]
        lines = [json.loads(x) for x in r.stderr.splitlines() if x.startswith("{")]
        said = [(x["level"], x["error"]) for x in lines if x["msg"] == "failed to verify flags"]
        return r.returncode, said or [x for x in r.stderr.splitlines() if not x.startswith("{")]

    def same(self, texts):
        for text in texts:
            self.write(text)
            with self.subTest(text):
                self.assertEqual(self.outcome(PINTLE), self.outcome(ETCD))

    def test_types(self):
        self.same(["heartbeat-interval: abc", "backend-batch-interval: 10m", "pre-vote: 1", "name: [a]", "name: 5", "name: 1.5", "name: y", "name: {a: b}",
                   "max-txn-ops: -1", "max-txn-ops: 1.5", "max-txn-ops: '5'", "cipher-suites: abc", "log-outputs: [5]", "log-outputs: x",
                   "max-concurrent-streams: 99999999999", "snapshot-count: -1", "quota-backend-bytes: x", "feature-gates: [a]", "feature-gates: {a: true}",
                   "listen-client-urls: [a]", "socket-options: 5", "socket-options: {reuse-port: 5}", "cors: [a]", "host-whitelist: [a]",
                   "auto-compaction-retention: 1", "v2-deprecation: [x]", "compaction-batch-limit: x", "bootstrap-defrag-threshold-megabytes: x",
                   "max-learners: x", "max-wals: x", "self-signed-cert-validity: x", "warning-apply-duration: 1s", "NAME: [b]",
                   "max-txn-ops: x\nheartbeat-interval: y", "tls-min-version: 5", "metrics: [1]", "discovery-srv: 5",
                   "client-transport-security: x", "peer-transport-security: [1]", "client-transport-security: {cert-file: 5}",
                   "client-transport-security: {cert-file: 5, allowed-cn: x}", "peer-transport-security: {allowed-cn: [1]}",
                   "peer-transport-security: {auto-tls: x}", "discovery-config: 5", "discovery-config: {client: 5}", "discovery-config: {token: 5}",
                   "discovery-config: {client: {dial-timeout: 1s}}", "discovery-config: {client: {endpoints: a}}",
                   "discovery-config: {client: {secure: {cert: 5}}}", "discovery-config: {client: {auth: {username: 5}}}", "- a", "abc", "5",
                   "corrupt-check-time: 99999999999999999999", "quota-backend-bytes: 9223372036854775808"])

    def test_values(self):
        self.same([NEVER, "name: null\nelection-timeout: 3", "heartbeat-interval: 0x10\nelection-timeout: 010", "bcrypt-cost: 1.0\n" + NEVER,
                   "quota-backend-bytes: 1e3\n" + NEVER, "1: 2\n" + NEVER, "no-such-key: 1\n" + NEVER, "discovery-fallback: proxy\n" + NEVER,
                   "raft-read-timeout: x\n" + NEVER, "v2-deprecation: foo\n" + NEVER, "initial-cluster-state: foo", "initial-cluster-state: ''\n" + NEVER,
                   "listen-client-urls: ''\n" + NEVER, "listen-client-urls: http://127.0.0.1:1\n" + NEVER, "log-level: bad", "logger: foo", "log-format: x",
                   "log-outputs: [stderr, default]", "enable-log-rotation: true", "discovery-config: {token: x}",
                   "discovery-srv: x\ninitial-cluster: y", "discovery-srv: x\n" + NEVER,
                   "feature-gates: Foo=true", "feature-gates: LeaseCheckpointPersist=true", "tls-min-version: x", "compact-hash-check-time: 0",
                   "a: &a {name: x, heartbeat-interval: 0}\n<<: *a\n", "<<: 5", NEVER + "---\nheartbeat-interval: y\n",
                   "heartbeat-interval: 5\nheartbeat-interval: 0", "HEARTBEAT-INTERVAL: 0", "listen-peer-urls: http://foo:1"])

    def test_tags_and_numbers(self):
        self.same(["name: !!int a", "name: !!binary '*'", "max-txn-ops: !!str 5", "max-txn-ops: !!int 2.0", "max-txn-ops: 0.1", "max-txn-ops: 1e-7",
                   "max-txn-ops: 1e21", "name: 1_0.5", "name: 0X10", "name: .inf", "name: .nan", "heartbeat-interval: !!int '0'",
                   "heartbeat-interval: !!float 0", "snapshot-count: 18446744073709551615\n" + NEVER, "quota-backend-bytes: -9223372036854775809",
                   "a: &x 5\nb: &x 0\nheartbeat-interval: *x", "<<: [{heartbeat-interval: 0}, {heartbeat-interval: x}]"])

    def test_urls(self):
        self.same(["listen-peer-urls: ftp://x", "listen-client-urls: http://x", "listen-client-http-urls: x", "initial-advertise-peer-urls: http://a:1/x",
                   "advertise-client-urls: http://x", "listen-metrics-urls: ftp://x", "listen-metrics-urls: x\nlisten-peer-urls: y"])

    def test_syntax(self):
        self.same(["a: b: c", "\t: x", "{a: 1\n", "name: 'a\n", "a: *x\n", "%%%%", "name: x\n name: y", "a: 1\nb", "- a\n- b\nname: x\n", "a: [1\n"])

    def test_files(self):
        for path in ("nonexistent", "."):
            outcomes = []
            for program in (PINTLE, ETCD):
                r = self.run_to_end(program, "--config-file", path)
                outcomes.append((r.returncode, json.loads(r.stderr.splitlines()[-1])["error"]))
            self.assertEqual(outcomes[0], outcomes[1])


class Logs(Case):
    def serve(self, *flags):
        s = Server(flags=["--name=n", *flags])
        s.log_path = os.path.join(self.dir, "usual")
        self.addCleanup(s.close)
        return s.launch()

    def wait_logged(self, s, path, text):
        s.process.wait_until(lambda: os.path.exists(path) and text in open(path, encoding="utf-8").read(), text)

    def test_several(self):
        """Two files and standard output get the same lines, in the format that was asked for."""
        a, b = (os.path.join(self.dir, x) for x in ("a.log", "b.log"))
        s = self.serve(f"--log-outputs={a},{b},stdout", "--log-format=console", "--log-level=WARN",
                       "--name=default")
        self.wait_logged(s, a, "default name")
        etcd_ready(s)
        self.assertEqual(s.stop(), -signal.SIGTERM)
        texts = [open(x, encoding="utf-8").read() for x in (a, b)]
        self.assertEqual(texts[0], texts[1])
        self.assertIn(texts[0], s.log_text())
        self.assertTrue(all(x.split("\t")[1] in ("warn", "error") for x in texts[0].splitlines()), texts[0])
        self.assertEqual(os.stat(a).st_mode & 0o777, 0o600)

    def test_nowhere(self):
        s = self.serve(f"--log-outputs=/dev/null,{self.dir}/x")
        etcd_ready(s)
        self.assertEqual(s.stop(), -signal.SIGTERM)
        self.assertEqual((open(os.path.join(self.dir, "x"), encoding="utf-8").read(), s.log_text().count("etcd server")), ("", 0))

    def test_by_file(self):
        path = os.path.join(self.dir, "rotating.log")
        flags = (f"--log-outputs={path}", "--enable-log-rotation", '--log-rotation-config-json={"maxsize": 1, "compress": true}')
        s = self.serve(*flags)
        self.wait_logged(s, path, "ready to serve client requests")
        self.assertEqual(s.stop(), -signal.SIGTERM)
        old = os.path.join(self.dir, "rotating-2026-01-01T00-00-00.000.log")
        with open(old, "w", encoding="utf-8") as f:
            f.write("old\n")
        with open(path, "a", encoding="utf-8") as f:
            f.write("x" * (1024 * 1024) + "\n")
        s = self.serve(*flags)
        self.wait_logged(s, path, "ready to serve client requests")
        wait_for(lambda: not os.path.exists(old), "the old log's compression", 60)
        with gzip.open(old + ".gz", "rt", encoding="utf-8") as f:
            self.assertEqual(f.read(), "old\n")


def etcd_ready(s):
    """A write goes through, within a minute."""
    s.process.wait_until(lambda: etcdctl(s, "put", "k", "v").code == 0, "a write", 60)


class Gateway(Case):
    def start(self, *flags):
        self.gateway = Process([PINTLE, "gateway", "start", *flags], os.path.join(self.dir, "gateway"))
        self.addCleanup(self.gateway.kill)
        return self.gateway.wait_said("ready to proxy client requests")

    def lines(self):
        return self.gateway.said()

    def test_forwards(self):
        """Through a server that is not there to one that is; large values both ways; the absent one is tried again once it is there."""
        absent = free_port()
        listen = f"127.0.0.1:{free_port()}"
        s = Server().start()
        self.addCleanup(s.close)
        self.start("--listen-addr", listen, f"--endpoints=127.0.0.1:{absent},{s.endpoint}", "--retry-delay=100ms")
        through = Server()
        through.endpoint = listen
        self.addCleanup(through.close)
        value = "v" * 100000
        for _ in range(3):
            self.assertEqual(etcdctl(through, "put", "k", value).code, 0)
            self.assertEqual(etcdctl(through, "get", "k").out, f"k\n{value}\n")
        self.assertIn('"msg":"deactivated endpoint","address":"127.0.0.1:%d","interval":"100ms","error":"dial tcp 127.0.0.1:%d: connect: connection refused"'
                      % (absent, absent), self.lines())
        self.gateway.wait_said("failed to activate endpoint (stay inactive for another interval)")
        with socket.socket() as late:
            late.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            late.bind(("127.0.0.1", absent))
            late.listen()
            self.gateway.wait_said('"msg":"activated"')
        self.assertNotIn("Sanitizer", self.lines())

    def test_nobody(self):
        """A client whom nobody can serve is let go; one that leaves, and a server that leaves, end the pair."""
        listen = free_port()
        with socket.socket() as server:
            server.bind(("127.0.0.1", 0))
            self.start(f"--listen-addr=127.0.0.1:{listen}", f"--endpoints=127.0.0.1:{server.getsockname()[1]}")
            with socket.create_connection(("127.0.0.1", listen), timeout=30) as c:
                self.assertEqual(c.recv(1), b"")
        self.assertIn('"interval":"1m0s"', self.lines())
        self.assertNotIn("Sanitizer", self.lines())

    def test_ends(self):
        listen = free_port()
        with socket.create_server(("127.0.0.1", 0)) as server:
            server.settimeout(30)
            p = self.start(f"--listen-addr=127.0.0.1:{listen}", f"--endpoints=127.0.0.1:{server.getsockname()[1]}")
            for first in ("client", "server"):
                c = socket.create_connection(("127.0.0.1", listen), timeout=30)
                peer, _ = server.accept()
                peer.settimeout(30)
                c.sendall(b"ping")
                self.assertEqual(peer.recv(4), b"ping")
                (c if first == "client" else peer).close()
                self.assertEqual((peer if first == "client" else c).recv(1), b"")
                c.close()
                peer.close()
            p.send_signal(signal.SIGTERM)
            self.assertEqual(p.wait(timeout=30), -signal.SIGTERM)

    def test_slow_reader(self):
        """Who does not read holds the other side back rather than filling memory."""
        listen = free_port()
        with socket.create_server(("127.0.0.1", 0)) as server:
            server.settimeout(30)
            p = self.start(f"--listen-addr=127.0.0.1:{listen}", f"--endpoints=127.0.0.1:{server.getsockname()[1]}")
            c = socket.create_connection(("127.0.0.1", listen), timeout=30)
            self.addCleanup(c.close)
            peer, _ = server.accept()
            self.addCleanup(peer.close)
            peer.settimeout(2)
            sent = 0
            with self.assertRaises(TimeoutError):
                while sent < 1 << 30:
                    sent += peer.send(bytes(1 << 16))
            self.assertLess(sent, 64 << 20)
            got = 0
            while got < sent:
                got += len(c.recv(1 << 20))
            self.assertIsNone(p.poll())

    @unittest.skipUnless(os.access(ETCD, os.X_OK), "no etcd 3.7 beside us")
    def test_refused_as_by_etcd(self):
        for flags in (["--endpoints=x"], ["--endpoints=127.0.0.1:23790"], ["--endpoints=http://localhost:23790"], ["--bogus"], ["--retry-delay=x"],
                      ["-endpoints=x"], ["--listen-addr=x"], ["--endpoints"], ["--endpoints=nosuch.invalid:1"]):
            with self.subTest(flags):
                ours, theirs = (self.run_to_end(x, "gateway", "start", *flags) for x in (PINTLE, ETCD))
                plain = [[x for x in r.stderr.splitlines() if x.startswith("Error: ")] for r in (ours, theirs)]
                self.assertEqual((ours.returncode, ours.stdout.strip(), plain[0]), (theirs.returncode, theirs.stdout.strip(), plain[1]))


if __name__ == "__main__":
    unittest.main()
