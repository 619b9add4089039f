"""What pintlectl says and chooses beyond etcdctl: causes, names, snapshots and the local member."""
import contextlib
import json
import os
import pty
import signal
import socket
import subprocess
import threading
import unittest

from certs import Authority
from harness import BINARY_DIR, free_port, wait_for
from fixtures import PATIENCE_S, Cluster, Member, b64, make_certificate
from fixtures.reports import Report

CTL = f"{BINARY_DIR}/bin/pintlectl"
PATIENT = ("--command-timeout=60s", "--dial-timeout=60s")
TIMED_OUT = "Error: context deadline exceeded: "


def ctl(endpoints, *words, **options):
    texts = ",".join(each if isinstance(each, str) else each.url for each in endpoints)
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    return subprocess.run([CTL, f"--endpoints={texts}", *PATIENT, *words], text=True, check=False,
                          timeout=PATIENCE_S, **pipes | options)


def has_leader(member):
    return "leader" in member.call("maintenance/status")


class Case(unittest.TestCase):
    def found(self, *names, flags=()):
        cluster = self.enterContext(Cluster())
        cluster.members = [Member(cluster.root / f"m{i}", name, flags)
                           for i, name in enumerate(names)]
        cluster.introduce()
        cluster.start()
        self.root = cluster.root
        return cluster.members

    def assert_says(self, done, status, *texts):
        self.assertEqual(done.returncode, status, done.stderr)
        for text in texts:
            self.assertIn(text, done.stderr)


class Failures(Case):
    def test_a_timeout_names_its_cause(self):
        survivor, dead = self.found("a", "b", flags=["--bcrypt-cost=4"])
        for words in "user add root:secret", "auth enable":
            self.assert_says(ctl([survivor], *words.split()), 0)
        token = survivor.call("auth/authenticate", name="root", password="secret")["token"]
        survivor.headers["Authorization"] = token
        dead.kill()
        wait_for(lambda: not has_leader(survivor), "the loss of the leader")
        for endpoints, words, status in (
            ([survivor], f"put k v --auth-jwt-token={token} --command-timeout=1s", 1),
            ([dead, survivor], "get k --user=root:secret --dial-timeout=1s", 2),
        ):
            done = ctl(endpoints, *words.split())
            self.assert_says(done, status, "next-step")
            self.assertEqual((done.stdout, done.stderr.splitlines()[-1]),
                             ("", f"{TIMED_OUT}{survivor.url}: etcdserver: no leader"))
        for words in "endpoint health", "endpoint status", "defrag", "snapshot save saved":
            done = ctl([survivor], *words.split(), "--user=root:secret", "--dial-timeout=1s",
                       cwd=self.root)
            self.assertIn(f"exceeded: {survivor.url}: etcdserver: no leader",
                          done.stderr.splitlines()[-1], words)
        self.assert_says(ctl([dead, survivor], "get", "k", "--consistency=s",
                             f"--auth-jwt-token={token}"), 0)
        self.assert_says(ctl([survivor, survivor], "watch", "k"), 5, "no leader")

    def test_the_last_line_names_a_refused_certificate(self):
        root = self.enterContext(Cluster()).root
        ours, other = (make_certificate(root / name, f"/CN={name}") for name in ("ours", "other"))
        stem = make_certificate(root / "m", "/CN=m", ours, ["subjectAltName=IP:127.0.0.1"])
        member = Member(root / "data", flags=[f"--cert-file={stem}.crt", f"--key-file={stem}.key"])
        member.url = member.url.replace("http:", "https:")
        self.addCleanup(member.kill)
        member.launch().wait_ready()
        for words in ("get k", "get k --stream", "get k --user=a:b", "lease grant 1",
                      "lease keep-alive --once 1", "snapshot save saved", "endpoint health",
                      "endpoint status", "defrag", "move-leader 1"):
            # On a busy machine, the time can end before the certificate has been looked at.
            for seconds in 0.5, 2, 8, 32:
                last = ctl([member], *words.split(), f"--cacert={other}.crt",
                           f"--command-timeout={seconds}s", f"--dial-timeout={seconds}s",
                           cwd=root).stderr.strip().splitlines()[-1]
                if "certificate" in last:
                    break
            self.assertRegex(last, "^(Error|Failed).*deadline exceeded: .*certificate", words)

    def test_keep_alive_ends_when_no_member_answers(self):
        hung, = self.found("a")
        hung.process.send_signal(signal.SIGSTOP)
        for endpoints in [f":{free_port()}"], [hung, f":{free_port()}"]:
            done = ctl(endpoints, "lease", "keep-alive", "7", "--dial-timeout=1ms")
            self.assert_says(done, 0, "no endpoint can be reached", "the lease may have expired")
            self.assertIn("expired or revoked", done.stdout)
            self.assert_says(ctl(endpoints, "lease", "keep-alive", "7", "--once",
                                 "--command-timeout=100ms"), 2, TIMED_OUT)

    def test_a_write_whose_answer_is_lost_is_not_repeated(self):
        member, = self.found("a")
        address = member.host, member.port
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))

        def copy(source, sink):
            """Hangs up instead of passing on a reply that has the key's earlier value."""
            with source, contextlib.suppress(OSError):
                while (data := source.recv(65536)) and b"earlier" not in data:
                    sink.sendall(data)
                sink.shutdown(socket.SHUT_RDWR)

        def relay():
            with contextlib.suppress(OSError):
                while True:
                    ends = listener.accept()[0], socket.create_connection(address)
                    for way in ends, ends[::-1]:
                        threading.Thread(target=copy, args=way, daemon=True).start()

        threading.Thread(target=relay, daemon=True).start()
        member.call("kv/put", key=b64("k"), value=b64("earlier"))
        self.assert_says(ctl([":%d" % listener.getsockname()[1]] * 2, "put", "k", "later",
                             "--prev-kv"), 1, "Unavailable")
        self.assertEqual(member.call("kv/range", key=b64("k"))["kvs"][0]["version"], "2")


class Members(Case):
    def test_names(self):
        first, *_ = members = self.found("c", "7", "feedfacecafe", "plain",
                                         flags=["--strict-reconfig-check=false"])
        self.assert_says(ctl([first], "member", "add", "x", "--learner",
                             "--peer-urls=http://127.0.0.1:1"), 0)
        for word, status, text in (("7", 1, "member not found"),
                                   ("feedfacecafe", 1, "member not found"),
                                   ("d", 1, "member not found"),
                                   ("", 128, "bad member ID arg"),
                                   ("nobody", 128, "bad member ID arg")):
            self.assert_says(ctl([first], "member", "remove", word), status, text)
        own_id = int(first.call("maintenance/status")["header"]["member_id"])
        self.assertIn(f" to {own_id:x}\n", ctl(members, "move-leader", "c").stdout)
        self.assert_says(ctl([first], "member", "remove", "plain"), 0)
        listed = first.call("cluster/member/list", linearizable=True)["members"]
        self.assertCountEqual([m.get("name") for m in listed], ["c", "7", "feedfacecafe", None])

    def test_checks_tell_of_a_voter_that_never_joined(self):
        first, _ = self.found("a", "b", flags=["--strict-reconfig-check=false"])
        first.call("cluster/member/add", peerURLs=["http://127.0.0.1:1"])
        first.call("cluster/member/add", peerURLs=["http://127.0.0.1:2"], isLearner=True)
        for check in "health", "hashkv":
            done = ctl([first], "endpoint", check, "--cluster")
            self.assert_says(done, 0, "never joined", "http://127.0.0.1:1 ")
            self.assertEqual((done.stdout.count("\n"), done.stderr.count("\n")), (2, 1))


class Snapshots(Case):
    def test_several_endpoints(self):
        stale, lost = self.found("a", "b")
        lost.kill()
        (stranger,), (current,) = self.found("c"), self.found("d")
        path = self.root / "saved.db"
        for endpoints, text in (([lost, stale], "has not shown that its data is current"),
                                ([current, stranger], "different clusters")):
            wait = "1s" if stale in endpoints else "60s"
            self.assert_says(ctl(endpoints, "snapshot", "save", path, f"--dial-timeout={wait}"),
                             5, text, "must be requested to one selected node")
            self.assertFalse(path.exists())
        self.assert_says(ctl([current, stranger], "endpoint", "health"), 0, "different clusters")
        done = ctl([lost, current], "snapshot", "save", path)
        lines = [json.loads(line) for line in done.stderr.splitlines()]
        self.assertEqual({line["endpoint"] for line in lines if "endpoint" in line}, {current.url})
        self.assertTrue(path.exists())

    def test_a_terminal_gets_the_progress(self):
        member, = self.found("a")
        screen, terminal = pty.openpty()
        for end in screen, terminal:
            self.addCleanup(os.close, end)
        done = ctl([member], "snapshot", "save", self.root / "saved.db", stderr=terminal)
        self.assertIn("Snapshot saved at", done.stdout)
        shown = b""
        while not shown.endswith(b"\n"):
            shown += os.read(screen, 4096)
        self.assertRegex(shown.decode(), rf"\rReceived (.+) of \1 from {member.url} *\r\n\Z")
        self.assertNotIn(b"{", shown)


class LocalMember(Case):
    def test_report_finds_it_by_its_settings(self):
        root = self.enterContext(Cluster()).root
        authority = Authority(str(root), "ca")
        cert, key = authority.make("member")
        url, metrics = f"https://127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}"
        member = Member(root / "m", flags=[
            f"--listen-client-urls={url}", f"--advertise-client-urls={url}", f"--cert-file={cert}",
            f"--key-file={key}", f"--trusted-ca-file={authority.cert}",
            f"--listen-metrics-urls={metrics}"])
        self.addCleanup(member.kill)
        member.launch().wait_ready()
        (root / "member.yaml").write_text(
            f"listen-client-urls: {url}\nclient-transport-security:\n  cert-file: {cert}\n"
            f"  key-file: {key}\n  trusted-ca-file: {authority.cert}\n"
            "peer-transport-security:\n  cert-file: /absent\n\n  trusted-ca-file: /absent\n")
        address = f"ETCD_ADVERTISE_CLIENT_URLS={url},https://127.0.0.1:1\n"
        for name, settings, has_status in (
            ("variables", f"{address}ETCD_CERT_FILE={cert}\nETCD_KEY_FILE='{key}'\n"
                          f"ETCD_TRUSTED_CA_FILE={authority.cert}\n", True),
            ("yaml", f"ETCD_CONFIG_FILE={root}/member.yaml\n"
                     "ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:1\n", True),
            ("no certificate", f"{address}ETCD_LISTEN_METRICS_URLS={metrics}\n", False),
        ):
            with self.subTest(name):
                (root / "settings").write_text(settings)
                report = Report([CTL, "report", *PATIENT, f"--settings-file={root}/settings"],
                                root / name, "")
                self.assertIn("etcd_server_has_leader", report.files["metrics-1.txt"])
                self.assertEqual("status-1.json" in report.files, has_status)


class Start(unittest.TestCase):
    def test_libcurl_is_not_loaded_with_the_program(self):
        """If it is, tools/pintlectl/lazy_curl.c lacks a function that the program calls."""
        libraries = subprocess.check_output(["ldd", f"{BINARY_DIR}/bin/pintlectl"], text=True)
        self.assertIn("libssl", libraries)
        self.assertNotIn("libcurl", libraries)


class Help(Case):
    def test_the_example_of_txn_works(self):
        member, = self.found("a")
        example, = (line for line in ctl([], "txn", "--help").stdout.splitlines() if " | " in line)
        environment = os.environ | {"PATH": f"{BINARY_DIR}/bin", "ETCDCTL_ENDPOINTS": member.url}
        said = [subprocess.check_output(example, shell=True, text=True, env=environment).split()
                for _ in range(2)]
        self.assertEqual(said, [["SUCCESS", "OK"], ["FAILURE", "owner", "me"]])

    def test_a_mistyped_flag_gets_a_suggestion(self):
        self.assert_says(ctl([], "get", "k", "--prefx"), 1,
                         "Error: unknown flag: --prefx\nDid you mean --prefix?\nUsage")


if __name__ == "__main__":
    unittest.main()
