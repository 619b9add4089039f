"""pintlectl dashboard: its server, and its page in Chromium.

With PINTLE_KILLS=N, N leaders are killed, and each must show within 3 s. PINTLE_PICTURES names a
folder for screenshots.
"""
import base64
import contextlib
import http.client
import json
import os
import pathlib
import re
import signal
import socket
import socketserver
import subprocess
import threading
import time
import types
import unittest
import urllib.parse

import browser
import certs
import oracle_server
from harness import BINARY_DIR, Member, Process, free_port, wait_for
from fixtures import Cluster, Refused, b64
from fixtures.bucket import FaultyProxy, S3Server, error_reply
from test_client_connections import CLEAN, Tunnels

CTL = f"{BINARY_DIR}/bin/pintlectl"
KILLS = int(os.environ.get("PINTLE_KILLS", 0))
PICTURES = os.environ.get("PINTLE_PICTURES")
SHOWN_WITHIN_S = 3
MARKUP = "<img src=x onerror=window.ran=1>"
SECRET = "the-value-of-a-key"


def ctl(member, *words):
    return subprocess.run([CTL, "--endpoints", member.url, *words], check=True, text=True,
                          stdout=subprocess.PIPE).stdout


def put(member, key, value=SECRET):
    return member.call("kv/put", key=b64(key), value=b64(value))


class Dashboard:
    def __init__(self, log_path, *flags, **options):
        self.process = Process([CTL, "dashboard", *flags], log_path, **options)
        self.url = self.process.wait_until(
            lambda: re.search(r"^http://\S+/$", self.process.said(), re.M))[0]
        self.parts = urllib.parse.urlsplit(self.url)

    def request(self, path, method="GET", **headers):
        connection = http.client.HTTPConnection("127.0.0.1", self.parts.port, timeout=60)
        connection.request(method, path, headers=headers)
        answer = connection.getresponse()
        answer.text = answer.read().decode()
        connection.close()
        return answer

    def state(self):
        return json.loads(self.request(f"{self.parts.path}state").text)

    def close(self):
        self.process.send_signal(signal.SIGCONT)
        self.process.stop(good=(-signal.SIGTERM,))


class ThinLink(socketserver.ThreadingTCPServer):
    """Passes 100 kB a second of each connection on to a port, until `widened` is set."""
    daemon_threads = True

    def __init__(self, port):
        super().__init__(("127.0.0.1", 0), None)
        self.port, self.widened = port, threading.Event()
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def pass_on(self, source, sink):
        with contextlib.suppress(OSError):
            while piece := source.recv(10_000):
                sink.sendall(piece)
                self.widened.wait(len(piece) / 100_000)
            sink.shutdown(socket.SHUT_WR)

    def finish_request(self, near, _):
        with contextlib.suppress(OSError), socket.create_connection(
                ("127.0.0.1", self.port)) as far:
            threading.Thread(target=self.pass_on, args=(near, far), daemon=True).start()
            self.pass_on(far, near)


class Case(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster()
        self.addCleanup(self.cluster.close)

    def start(self, size, *flags):
        members = self.cluster.found(size)
        for member in members:
            member.flags = list(flags)
        self.cluster.start()
        return members

    def serve(self, *flags, **options):
        dashboard = Dashboard(self.cluster.root / "dashboard.log", *flags, **options)
        self.addCleanup(dashboard.close)
        return dashboard


class Server(Case):
    def test_only_the_printed_address_is_served(self):
        dashboard = self.serve("--endpoints", f"127.0.0.1:{free_port()}")
        root, port = dashboard.parts.path, dashboard.parts.port
        self.assertRegex(root, r"^/[0-9a-f]{32}/$")
        other = self.serve("--endpoints", f"127.0.0.1:{free_port()}").parts.path
        for status, path, headers in [
                (200, root, {}), (200, f"{root}state", {}),
                (200, root, {"Host": "localhost:9"}), (200, root, {"Host": "[::1]:9"}),
                (200, root, {"Origin": f"http://127.0.0.1:{port}"}),
                (403, "/", {}), (403, "/state", {}), (403, "/page.js", {}), (403, other, {}),
                (403, f"{root[:-2]}/state", {}),
                (403, f"{root}state", {"Host": f"site.example:{port}"}),
                (403, f"{root}state", {"Host": f"localhost.example:{port}"}),
                (403, f"{root}state", {"Host": f"127.0.0.1.example:{port}"}),
                (403, f"{root}state", {"Origin": "http://127.0.0.1:9"}),
                (403, f"{root}state", {"Origin": "null"}),
                (404, f"{root}../dashboard.c", {})]:
            with self.subTest(path=path, headers=headers):
                answer = dashboard.request(path, **headers)
                self.assertEqual(answer.status, status)
                self.assertIn("default-src 'none'", answer.headers["Content-Security-Policy"])
                self.assertEqual(answer.headers["Cache-Control"], "no-store")
                self.assertNotIn(root, answer.text)
        self.assertEqual(dashboard.request(f"{root}state", "POST").status, 405)
        listening = subprocess.check_output(["ss", "-Hltn", f"sport = :{port}"], text=True)
        self.assertEqual([row.split()[3] for row in listening.splitlines()], [f"127.0.0.1:{port}"])

    def test_bad_flags_are_named(self):
        nowhere = ["--endpoints", f"127.0.0.1:{free_port()}"]
        taken = self.serve(*nowhere).parts.port
        for words, text in [(["--port", "65536"], "at most 65535"), (["x"], "no arguments"),
                            (["--port", str(taken)], "address already in use")]:
            done = subprocess.run([CTL, "dashboard", *nowhere, *words], capture_output=True,
                                  text=True, timeout=60)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(text, done.stderr)

    def test_it_writes_nothing_and_reads_no_value(self):
        member, = self.start(1)
        put(member, "/a/key")

        def calls():
            return set(re.findall(r'^grpc_server_started_total{grpc_method="(\w+)".*} [1-9]',
                                  member.fetch("/metrics"), re.M))

        dashboard = self.serve("--endpoints", member.url)
        wait_for(lambda: all(dashboard.state()["sources"][0][question]["answered_ms"]
                             for question in ("status", "members", "metrics", "top", "usage")))
        state = json.dumps(dashboard.state())
        self.assertIn("/a/", state)
        self.assertLessEqual({"now_ms", "wall_s", "causes", "list", "sources", "faults"},
                             set(json.loads(state)))
        self.assertNotIn(SECRET, state)
        self.assertNotIn(b64(SECRET)[:-2], state)
        self.assertEqual(calls() - {"Usage", "Top", "Clients"}, {"Put", "Status", "MemberList"})
        self.assertRegex(member.fetch("/metrics"), r"\netcd_mvcc_put_total 1\n")

    def test_tls_from_a_pipe_and_no_step_down_to_http(self):
        authority = certs.Authority(str(self.cluster.root), "ca")
        cert, key = authority.make("member")
        member, = self.cluster.found(1)
        secure = f"https://127.0.0.1:{free_port()}"
        member.flags = ["--listen-client-urls", f"{secure},{member.url}", "--cert-file", cert,
                        "--key-file", key, "--trusted-ca-file", authority.cert,
                        "--client-cert-auth"]
        self.cluster.start()
        with subprocess.Popen(["cat", key], stdout=subprocess.PIPE) as cat:
            dashboard = self.serve("--endpoints", secure, "--cacert", authority.cert,
                                   "--cert", cert, "--key", "/dev/stdin", stdin=cat.stdout)
        wait_for(lambda: len(dashboard.state()["sources"]) == 2)
        wait_for(lambda: all(dashboard.state()["sources"][0][question]["answer"]
                             for question in ("status", "metrics")))
        self.assertEqual(dashboard.state()["sources"][1]["target"],
                         member.url.replace("http:", "https:"))

    def test_an_advertised_https_url_stays_one(self):
        member, = self.cluster.found(1)
        secure = f"https://127.0.0.1:{free_port()}"
        member.flags = ["--advertise-client-urls", secure]
        self.cluster.start()
        dashboard = self.serve("--endpoints", member.url)
        wait_for(lambda: len(dashboard.state()["sources"]) == 2)
        self.assertEqual(dashboard.state()["sources"][1]["target"], secure)

    def test_a_backup_that_failed_before_the_start_shows(self):
        member, = self.start(1, "--snapshot-schedule", "1s")
        wait_for(lambda: re.search(r"^pintle_backup_last_success\w+ [1-9]",
                                   member.fetch("/metrics"), re.M))
        folder = member.data_dir / "backups"
        folder.rename(member.data_dir / "moved")
        folder.touch()
        wait_for(lambda: "scheduled backup failed" in member.said())
        dashboard = self.serve("--endpoints", member.url)
        metrics = wait_for(lambda: dashboard.state()["sources"][0]["metrics"]["answer"])
        self.assertTrue(metrics["backup_fails"])

    def test_metrics_take_the_proxy_that_calls_take(self):
        member, = self.start(1)
        tunnels = Tunnels()
        self.addCleanup(tunnels.server_close)
        self.addCleanup(tunnels.shutdown)
        proxies = {"http_proxy": f"http://127.0.0.1:{free_port()}", "HTTPS_PROXY": tunnels.address}
        dashboard = self.serve("--endpoints", member.url.replace("127.0.0.1", "store.invalid"),
                               "--use-https-proxy", env={**CLEAN, **proxies})
        wait_for(lambda: len(dashboard.state()["sources"]) == 2)
        wait_for(lambda: all(source["metrics"]["answer"]
                             for source in dashboard.state()["sources"]))
        self.assertEqual({head[0].split()[1].split(":")[0] for head in tunnels.heads},
                         {"store.invalid"})

    def test_a_unix_socket(self):
        member, = self.cluster.found(1)
        path = self.cluster.root / "socket"
        member.flags = ["--listen-client-urls", f"unix://{path}"]
        self.cluster.start()
        dashboard = self.serve("--endpoints", f"unix://{path}")
        wait_for(lambda: all(dashboard.state()["sources"][0][question]["answer"]
                             for question in ("status", "metrics")))


class Page(Case):
    @classmethod
    def setUpClass(cls):
        cls.browser = browser.Browser()
        cls.addClassCleanup(cls.browser.close)

    def open(self, member, *flags):
        self.dashboard = self.serve("--endpoints", member.url, *flags)
        self.browser.look(1280)
        self.browser.open(self.dashboard.url)
        self.addCleanup(self.check_the_browser)

    def check_the_browser(self):
        """Whatever a test has shown, it came from the command alone, and without an error."""
        urls = {event["request"]["url"] for event in self.browser.seen("Network.requestWillBeSent")}
        self.assertEqual([url for url in urls if not url.startswith(self.dashboard.url)], [])
        self.assertEqual(self.browser.seen("Runtime.exceptionThrown"), [])
        self.assertEqual([event for event in self.browser.seen("Log.entryAdded")
                          if event["entry"]["source"] != "network"], [])

    def rows(self):
        """{name: {column: text}} of the members."""
        return self.browser.evaluate("""Object.fromEntries(
            [...document.querySelectorAll('#members tbody tr')].map(row => [
                row.querySelector('.name').textContent,
                Object.fromEntries([...row.cells].map(c => [c.dataset.title, c.textContent]))]))""")

    def wait(self, condition, what):
        try:
            return wait_for(condition, what, despite=KeyError)
        except AssertionError as failure:
            raise AssertionError(f"{failure}\n{self.browser.evaluate('document.body.innerText')}")

    def wait_text(self, selector, text):
        self.wait(lambda: text in self.browser.text(selector), f"{text!r} in {selector}")

    def wait_cell(self, member, column, text):
        self.wait(lambda: self.rows()[member.name][column] == text, f"{member.name}: {text}")

    def picture(self, name, width=1280, scheme="light"):
        if PICTURES:
            self.browser.look(width, 100, scheme)
            self.browser.look(width, self.browser.evaluate("document.body.offsetHeight"), scheme)
            pathlib.Path(PICTURES, f"{name}.png").write_bytes(self.browser.picture())
            self.browser.look(1280)

    def fault(self, title, fix=""):
        """Waits for the fault with these words, and returns its commands."""
        script = """[...document.querySelectorAll('.fault')].map(fault => [
            fault.querySelector('h2').textContent, fault.textContent,
            [...fault.querySelectorAll('code')].map(code => code.textContent)])"""
        return self.wait(lambda: [commands for head, text, commands in self.browser.evaluate(script)
                                  if title in head and fix in text], f"{title}: {fix}")[0]

    def follow(self, commands, host=None):
        """Runs printed commands. The member `host` stands in for a unit and its settings."""
        for command in commands:
            if found := re.fullmatch(r"echo ETCD_(\w+)=(\S+) \| sudo tee -a /etc/default/pintle",
                                     command):
                host.flags.append(f"--{found[1].lower().replace('_', '-')}={found[2]}")
            elif re.fullmatch(r"sudo systemctl restart (--no-block )?pintle", command):
                host.stop() if host.alive() else None
                host.launch()
                if "--no-block" not in command:
                    host.wait_ready()
            elif found := re.fullmatch(r"sudo journalctl -u pintle (?:-n \d+|-g (\S+))", command):
                self.assertIn(found[1] or "level", host.log())
            else:
                self.assertRegex(command, r"^pintlectl ")
                subprocess.run(command.replace("pintlectl", CTL, 1), shell=True, check=True,
                               cwd=self.cluster.root, timeout=120, stdout=subprocess.DEVNULL)

    def follow_the_fix_for_a_lost_backup(self, member):
        folder = member.data_dir / "backups"
        folder.rename(member.data_dir / "moved")
        folder.touch()
        commands = self.fault(f"{member.name} has no usable backup", "see a new mount")
        folder.unlink()
        self.follow(commands, member)

    def add_learner(self, member, peer_url):
        """A cluster that has just started refuses new members for some seconds."""
        wait_for(lambda: member.call("cluster/member/add", peerURLs=[peer_url], isLearner=True),
                 "the learner", despite=Refused)

    def fill(self, member, key_of):
        """Puts values that do not compress, until the alarm is raised."""
        with self.assertRaisesRegex(Refused, "database space exceeded"):
            for i in range(1000):
                member.call("kv/put", key=b64(key_of(i)),
                            value=base64.b64encode(os.urandom(100_000)).decode())

    def leader(self):
        return self.wait(lambda: next((member for member in self.cluster.members
                                       if self.rows()[member.name]["Role"] == "Leader"), None),
                         "a leader")

    def kill_the_leader(self):
        leader = self.leader()
        start = time.monotonic()
        leader.kill()
        self.wait_cell(leader, "Health", "Unreachable")
        shown_s = time.monotonic() - start
        row = self.rows()[leader.name]
        self.assertEqual([row[column] for column in ("Role", "Lag", "Store", "Memory")], ["–"] * 4)
        self.assertIsNot(self.leader(), leader)
        print(f"the killed leader showed after {shown_s:.2f} s, "
              f"its successor after {time.monotonic() - start:.2f} s", flush=True)
        self.wait_text("#faults", f"{leader.name} is unreachable")
        return leader, shown_s

    def test_a_killed_leader_shows(self):
        members = self.start(3)
        status = members[0].call("maintenance/status")
        # The only given endpoint dies first.
        self.open(next(member for member in members if status["leader"]
                       == member.call("maintenance/status")["header"]["member_id"]))
        self.wait_text("#verdict", "Healthy")
        for member in members:
            self.wait_cell(member, "Health", "Serving")
            self.wait_cell(member, "Lag", "0")
        for _ in range(KILLS):
            leader, shown_s = self.kill_the_leader()
            self.assertLess(shown_s, SHOWN_WITHIN_S)
            leader.launch()
            self.wait_text("#verdict", "Healthy")
        self.kill_the_leader()
        self.leader().kill()
        self.wait_text("#faults", "The quorum is lost: 1 of 3 voters answers")
        self.wait_text("#members", "Unhealthy: no-leader")
        self.assertNotIn("--cacert", self.browser.text("#faults"))
        self.picture("quorum-lost")
        for member in members:
            if not member.alive():
                self.follow(self.fault(f"{member.name} is unreachable"), member)
        self.wait_text("#verdict", "Healthy")
        self.picture("healthy", scheme="dark")

    def test_a_hung_member_holds_up_nothing_and_old_data_goes(self):
        members = self.start(3)
        self.open(members[0], "--command-timeout", "1h")
        self.wait_text("#verdict", "Healthy")
        leader = self.leader()
        hung = next(member for member in members if member is not leader)
        hung.process.send_signal(signal.SIGSTOP)
        self.wait_cell(hung, "Health", "No answer")
        self.assertEqual(self.rows()[hung.name]["Role"], "–")
        revision = wait_for(lambda: put(leader, "key"), despite=Refused)["header"]["revision"]
        self.wait_text("#summary", f"revision {revision}")
        hung.process.send_signal(signal.SIGCONT)
        self.wait_text("#verdict", "Healthy")

        self.dashboard.process.send_signal(signal.SIGSTOP)
        self.wait_text("#verdict", "Disconnected")
        self.assertEqual(self.browser.texts(".card"), [])
        self.assertEqual(self.browser.texts("code"),
                         [f"pintlectl --endpoints {members[0].url} dashboard"])
        self.dashboard.process.send_signal(signal.SIGCONT)
        self.wait_text("#verdict", "Healthy")

    def test_keys_and_names_stay_text(self):
        name = "<img src onerror>"
        member, = self.cluster.found(1, lambda _: Member(self.cluster.root / "m", name))
        self.cluster.start()
        for key in f"/{MARKUP}/a/b", f"/{'long' * 40}/a/b", "/\u202e\0/a/b":
            put(member, key)
        ctl(member, "user", "add", f"{MARKUP}:pw")
        ctl(member, "user", "add", "root:pw")
        for user in "root", MARKUP:
            ctl(member, "user", "grant-role", user, "root")
        ctl(member, "auth", "enable")
        member.headers["Authorization"] = member.call(
            "auth/authenticate", name=MARKUP, password="pw")["token"]
        self.open(member, "--user", "root:pw")
        self.wait_text("#space .key", MARKUP)
        self.assertIn(r"/\u202e\x00/", self.browser.text("#space .key"))
        self.wait(lambda: put(member, f"/{MARKUP}/a/b") and all(
            MARKUP in self.browser.text(f"#clients {part}") for part in (".who", ".key")), "a row")
        self.wait(lambda: put(member, "a") and len(self.browser.texts(".plot:has(path.line)")) == 3,
                  "a line in each plot")
        self.assertEqual(list(self.rows()), [name])
        self.assertEqual(self.browser.texts("main img"), [])
        self.assertIsNone(self.browser.evaluate("window.ran"))
        self.assertNotIn(SECRET, self.browser.text("body"))
        for width in 320, 760, 1280:
            self.browser.look(width)
            self.assertEqual(self.browser.evaluate("document.documentElement.scrollWidth"), width)

    def test_what_the_credentials_do_not_allow_is_said(self):
        member, other = self.start(2, "--bcrypt-cost", "4")
        for words in ("user add root:pw", "user grant-role root root", "user add kim:pw",
                      "auth enable"):
            ctl(member, *words.split())
        self.open(types.SimpleNamespace(url=f"{member.url},{other.url}"))
        self.wait_text("#summary", "Endpoints answering2 of 2")
        self.wait_text("#faults", "user name is empty")
        self.picture("no-user")
        self.open(member, "--user", "kim:wrong")
        self.wait_text("#faults", "authentication failed")
        self.open(member, "--user", "kim:pw")
        self.wait_text("#gaps", "need a user with the role root")
        self.wait_text("#verdict", "Healthy")
        other.kill()
        self.open(member, "--user", "kim:pw", "--dial-timeout", "500ms")
        self.wait_text("#faults", "runs, but gives no status")

    def test_faults_come_with_a_fix_that_works(self):
        member, = self.start(1, "--quota-backend-bytes", "2000000", "--snapshot-schedule", "1s")
        self.open(member)
        self.wait_text("#backups", "Saved")
        self.fill(member, lambda i: f"/big/live/{i}")
        self.wait_text("#alarms", "Raised")
        member.defragment()
        *raising, disarming = self.fault("has reached its quota of 2.0 MB", "Live keys fill it")
        self.picture("live-keys")
        self.follow(raising, member)
        self.assertEqual(self.fault("had reached its quota", "Only the alarm"), [disarming])
        self.picture("room")
        self.follow([disarming])
        self.wait_text("#verdict", "Healthy")
        for _ in range(60):
            put(member, "a")
        self.follow(self.fault("grows without compaction"), member)
        self.wait_text("#verdict", "Healthy")

        self.follow_the_fix_for_a_lost_backup(member)
        self.wait_text("#verdict", "Healthy")

        self.add_learner(member, f"http://127.0.0.1:{free_port()}")
        commands = self.fault("has never started")
        self.wait_text("#summary", "1 of 1a quorum is 1")
        self.follow(commands)
        self.wait(lambda: list(self.rows()) == ["m0"], "the removal")

    def test_the_fixes_work_with_a_member_down(self):
        members = self.start(3, "--quota-backend-bytes=4000000", "--auto-defrag=false")
        listed = members[0].call("cluster/member/list")["members"][0]["peerURLs"]
        dead, member, _ = sorted(members, key=lambda m: [m.peer_url] != listed)
        self.open(dead)
        self.wait_text("#verdict", "Healthy")
        self.fill(member, lambda i: f"/big/live/{i}")
        dead.kill()
        self.wait_cell(dead, "Health", "Unreachable")
        self.leader()
        listing = self.fault("has reached its quota", f"first mend {dead.name}")
        self.picture("down-live-keys")
        self.follow(listing)
        wait_for(lambda: member.call("kv/deleterange", key=b64("/big/"), range_end=b64("/big0")),
                 despite=Refused)
        saving, compacting, *rest = self.fault("has reached its quota", "Old revisions take")
        self.picture("down-old-revisions")
        self.picture("down-old-revisions-narrow", 390, "dark")
        self.follow([saving, compacting])
        self.assertEqual(len(list(self.cluster.root.glob("before-compaction-*.db"))), 1)
        self.assertEqual(self.fault("has reached its quota", "Free pages"), rest)
        self.follow(rest)
        self.wait_text("#verdict", "1 fault")
        put(member, "a")

        member.call("maintenance/alarm", action="ACTIVATE", alarm="CORRUPT",
                    memberID=member.call("maintenance/status")["header"]["member_id"])
        self.follow(self.fault("Alarm CORRUPT", f"compared or removed {dead.name}"))
        self.follow(self.fault(f"{dead.name} is unreachable"), dead)
        self.follow(self.fault("Alarm CORRUPT", "one hash"))

        def follow_what_is_left():
            """The member that was down has not been defragmented."""
            if "Free pages" in self.browser.text("#faults"):
                self.follow(self.fault("quota", "Free pages"))
            return self.browser.text("#verdict") == "Healthy"
        self.wait(follow_what_is_left, "no fault")
        put(dead, "a")

    def test_fixes_that_restart_members_work_with_one_of_five_down(self):
        small, *others, dead = self.cluster.found(5)
        for member in self.cluster.members:
            member.flags = [f"--quota-backend-bytes={2_000_000 if member is small else 6_000_000}"]
        small.flags.append("--snapshot-schedule=1s")
        self.cluster.start()
        self.open(dead)
        self.add_learner(small, f"http://127.0.0.1:{free_port()}")
        self.wait_text("#summary", "5 of 5a quorum is 3")
        dead.kill()
        self.wait_cell(dead, "Health", "Unreachable")
        self.leader()
        self.follow(self.fault("has never started", "Or remove the member"))
        self.wait_text("#verdict", "1 fault")

        self.fill(small, lambda i: f"/big/live/{i}")
        commands = self.fault("m0 has reached its quota", "To give m0 the same")
        self.picture("down-smaller-quota")
        self.follow(commands, small)
        for _ in range(60):
            wait_for(lambda: put(small, "a"), despite=Refused)
        commands = self.fault("grows without compaction", "one host after the other")
        for member in small, *others:
            self.follow(commands, member)
        self.wait_text("#verdict", "1 fault")

        self.wait_text("#backups", "Saved")
        self.follow_the_fix_for_a_lost_backup(small)
        self.wait_text("#verdict", "1 fault")
        self.follow(self.fault(f"{dead.name} is unreachable"), dead)
        self.wait_text("#verdict", "Healthy")

    def test_a_copy_shows_as_progress(self):
        member, = self.start(1, "--snapshot-catchup-entries=1")
        for _ in range(200):  # the log's beginning then leaves the memory, so the store is sent
            put(member, "a")
        for i in range(24):
            member.call("kv/put", key=b64(f"/big/{i}"),
                        value=base64.b64encode(os.urandom(1 << 20)).decode())
        new = Member(self.cluster.root / "new", "new")
        link = self.enterContext(ThinLink(new.peer_port))
        self.addCleanup(link.shutdown)
        new.flags = [f"--listen-peer-urls={new.peer_url}", "--initial-cluster-state=existing"]
        new.peer_url = link.url
        self.cluster.members.append(new)
        self.cluster.introduce()
        self.open(member)
        self.add_learner(member, link.url)
        self.fault("has never started")
        new.launch()
        self.wait(lambda: re.search(r"Copying: [\d.]+%", self.browser.text("#members"))
                  and not self.browser.texts(".fault"), "the progress, and no fault")
        self.picture("copying")
        link.widened.set()
        self.wait_text("#verdict", "Healthy")

    def press(self, key, code):
        for kind in "rawKeyDown", "keyUp":
            self.browser.call("Input.dispatchKeyEvent", type=kind, key=key,
                              windowsVirtualKeyCode=code)

    def test_the_keyboard_selects_a_command_and_it_stays_selected(self):
        member, = self.start(1, "--quota-backend-bytes=4000000", "--auto-defrag=false")
        while int(member.call("maintenance/status")["dbSize"]) < 3_300_000:
            member.call("kv/put", key=b64("key"),
                        value=base64.b64encode(os.urandom(150_000)).decode())
            member.defragment()
        self.open(member)
        self.browser.call("Emulation.setFocusEmulationEnabled", enabled=True)
        command = self.fault("of its quota", "Old revisions take")[1]
        self.assertIn(" compaction ", command)
        self.wait(lambda: self.press("Tab", 9) or
                  self.browser.evaluate("String(getSelection())") == command, "the selection")
        revision = put(member, "other")["header"]["revision"]
        self.add_learner(member, f"http://127.0.0.1:{free_port()}")
        self.wait_text("#summary", f"revision {revision}")
        self.wait_text(".fault:first-child", "has never started")
        self.assertEqual(self.browser.evaluate("String(getSelection())"), command)
        self.picture("keyboard")
        self.press("Tab", 9)
        self.wait_text("#faults", f"10m {revision}")

    def test_the_load_and_long_prefixes_can_be_read(self):
        member, = self.start(1)
        for ending in "ab":
            put(member, f"/{'long' * 25}/{ending}/key")
        self.open(member)
        numbers = iter(range(10 ** 9))
        self.wait(lambda: all(put(member, f"/users/{next(numbers)}/profile") for _ in range(100))
                  and "/users/various keys" in self.browser.text("#clients tbody"), "the prefix")
        self.picture("clients")
        self.wait(lambda: put(member, "/rare/key") and time.sleep(1) is None
                  and "/rare/" in self.browser.text("#clients tbody tr:first-child")
                  and "Status" in self.browser.text("#clients"), "a client above the polling")
        self.wait_text("#space", "longlong/b/")
        self.assertEqual(self.browser.evaluate(
            "[...document.querySelectorAll('.label')].filter(e => e.scrollWidth > e.clientWidth)"),
            [])

    def test_each_badge_has_enough_contrast(self):
        """WCAG 2 asks for 4.5 to 1. A canvas blends the badge's tint with what is behind it."""
        self.open(types.SimpleNamespace(url=f"127.0.0.1:{free_port()}"))
        self.wait(lambda: self.browser.text("#verdict"), "a badge")
        for scheme in "light", "dark":
            self.browser.look(1280, scheme=scheme)
            ratios = self.browser.evaluate("""(() => {
                const pen = new OffscreenCanvas(1, 1).getContext('2d', {willReadFrequently: true});
                const luminance = (...layers) => {
                    layers.forEach(color => { pen.fillStyle = color; pen.fillRect(0, 0, 1, 1); });
                    return [0.2126, 0.7152, 0.0722].reduce((sum, weight, i) => sum + weight *
                        ((pen.getImageData(0, 0, 1, 1).data[i] / 255 + 0.055) / 1.055) ** 2.4,
                        0.05);
                };
                const badge = document.querySelector('#verdict .badge');
                const levels = ['good', 'warn', 'bad', 'idle'];
                return levels.flatMap(level => ['--page', '--card'].map(back => {
                    badge.className = `badge ${level}`;
                    const {color, backgroundColor} = getComputedStyle(badge);
                    const ratio = luminance(color) / luminance(
                        getComputedStyle(badge).getPropertyValue(back), backgroundColor);
                    return Math.max(ratio, 1 / ratio);
                }));
            })()""")
            self.assertGreaterEqual(min(ratios), 4.5, f"{scheme}: {ratios}")

    def test_without_metrics_the_cluster_is_not_called_healthy(self):
        member, = self.cluster.found(1)
        grpc_url = f"http://127.0.0.1:{free_port()}"
        member.flags = ["--listen-client-urls", grpc_url, "--advertise-client-urls", grpc_url,
                        "--listen-client-http-urls", member.url]
        self.cluster.start()
        self.open(types.SimpleNamespace(url=grpc_url))
        self.wait_text("#gaps", "no plots or backups without its metrics")
        self.wait_text("#members", "Leader")
        self.wait_text("#clients", "Status")
        self.assertEqual(self.browser.texts("#verdict"), ["Not all is known"])

    def test_the_bucket_and_the_member_that_cannot_reach_it(self):
        s3 = self.enterContext(S3Server())
        refusing = self.enterContext(FaultyProxy(s3, lambda _: error_reply(403, "AccessDenied")))
        members = self.cluster.found(3)
        for member, bucket in zip(members, (s3, s3, refusing)):
            member.launch("--snapshot-schedule=6h", f"--snapshot-url={bucket.url('page')}",
                          environment=s3.env())
        self.open(members[0].wait_ready())
        revision = put(members[0], "key")["header"]["revision"]
        self.wait_text("#backups", f"revision {revision}")
        self.wait_text("#faults", "m2 cannot list the bucket")
        self.wait_text("#backups li:nth-child(5)", "Cannot upload")
        self.wait_text("#backups li:nth-child(7)", "Current")
        self.wait_text("#backups li:nth-child(2)", f"{members[0].data_dir}/backups")
        self.wait(lambda: any(text.endswith(f" to {revision}") for text in
                              self.browser.texts("#backups li:nth-child(2) dd")), "its revisions")
        self.wait_text("#backups li:nth-child(2)", "Restores")
        facts = dict(zip(self.browser.texts("#backups dt"), self.browser.texts("#backups dd")))
        self.assertTrue(s3.names(f"page/{facts['History']}/"))
        self.assertEqual(facts["Encryption"], "none")
        subprocess.run([f"{BINARY_DIR}/bin/pintleutl", "snapshot", "verify", s3.url("page"),
                        "--to-time", facts["Any moment from"].split(",")[0]],
                       env=s3.env(), check=True)

    def test_what_etcd_does_not_report_is_said(self):
        programs = oracle_server.programs()
        if "3.7" not in programs:
            self.skipTest("no etcd 3.7")
        ours, etcd = self.cluster.found(2)
        etcd.program = programs["3.7"]
        self.cluster.start()
        self.open(etcd)
        self.wait_text("#gaps", "m1: etcd does not report health, clients, space by prefix")
        self.wait_cell(etcd, "Health", "Not reported")
        self.wait_cell(ours, "Health", "Serving")
        self.assertRegex(self.rows()["m1"]["Server"], r"^etcd 3\.7")
        self.assertRegex(self.rows()["m0"]["Server"], r"^Pintle \d+\.\d+\.\d+")
        self.wait(lambda: put(etcd, "a") and len(self.browser.texts(".plot:has(.line.c1)")) == 3,
                  "etcd's line in each plot")
        self.wait_text("#space header", "on m0")
        self.assertNotIn("m0", self.browser.text("#gaps"))
        header = etcd.call("maintenance/status")["header"]
        etcd.call("maintenance/alarm", action="ACTIVATE", alarm="CORRUPT",
                  memberID=header["member_id"])
        ours.kill()
        self.wait_cell(ours, "Health", "Unreachable")
        self.wait_text("#faults", "Alarm CORRUPT: the data of m1 differs")


if __name__ == "__main__":
    browser.leave_the_network()
    unittest.main()
