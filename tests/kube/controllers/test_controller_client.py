"""How the controller manager reaches an API server: kubeconfigs, watches, election, its port."""
import base64
import json
import pathlib
import queue
import re
import signal
import subprocess
import tempfile
import unittest
import urllib.parse

from rigs.harness import (PATIENCE_S, PINTLE_KUBE, Client, Plane, free_port, make_certificate,
                          upstream, wait_for)
from rigs.mock_server import MockServer

OURS = (PINTLE_KUBE, "controller-manager")
COMMON = ["--controllers=serviceaccount", "--bind-address=127.0.0.1", "--secure-port=0"]
ALONE = "--leader-elect=false"
PLUGINS = "client.authentication.k8s.io"
NAMESPACES = "/api/v1/namespaces"


def account_of(namespace):
    return f"{NAMESPACES}/{namespace}/serviceaccounts/default"


class Case(unittest.TestCase):
    """The service account controller shows whether a manager works."""

    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(["--etcd-compaction-interval=1s"], members=0))
        cls.api = cls.plane.api

    def start(self, *flags, program=OURS):
        process = self.plane.run(
            [*program, *COMMON, f"--kubeconfig={self.plane.kubeconfig}", *flags])
        self.addCleanup(process.stop if program == OURS else process.kill)
        return process

    def new_namespace(self):
        created = self.api.ok("POST", NAMESPACES, {"metadata": {"generateName": "n"}})
        return created["metadata"]["name"]

    def assert_works(self, manager, namespace=None):
        path = account_of(namespace or self.new_namespace())
        wait_for(lambda: manager.check_alive() or self.api.call("GET", path)[0] == 200, path)


class Kubeconfigs(Case):
    def flag(self, user="token: admin-token", cluster="certificate-authority: ca.crt",
             context="c", scheme="https", **saved_as):
        path = pathlib.Path(self.plane.dir, "config")
        server = self.api.url.replace("https", scheme)
        path.write_text(f"current-context: {context}\n\n"
                        "contexts: [{name: c, context: {cluster: k, user: u}}]\n"
                        "clusters: [{name: k,\n"
                        f"  cluster: {{server: '{server}/', {cluster}}}}}]\n"
                        f"users: [{{name: u, user: {{{user}}}}}]\n", **saved_as)
        return f"--kubeconfig={path}"

    def inline(self, name):
        return base64.b64encode(pathlib.Path(self.plane.dir, name).read_bytes()).decode()

    def test_forms(self):
        make_certificate(f"{self.plane.dir}/me", "/O=system:masters/CN=me", self.plane.ca)
        pathlib.Path(self.plane.dir, "token").write_bytes(b"admin-token\r\n")
        for form in [
            {"encoding": "utf-16", "newline": "\r\n"},
            {"encoding": "utf-8-sig", "user": "tokenFile: token"},
            {"scheme": "HTTPS", "cluster": "certificate-authority: ca.crt, proxy-url: ''",
             "user": "token: admin-token, username: '', as-groups: [], exec: null"},
            {"user": "client-certificate: me.crt, client-key: me.key",
             "cluster": "insecure-skip-tls-verify: true"},
            {"user": f"client-certificate-data: {self.inline('me.crt')},"
                     f" client-key-data: {self.inline('me.key')}",
             "cluster": f"certificate-authority-data: {self.inline('ca.crt')}"},
        ]:
            with self.subTest(form):
                manager = self.start(ALONE, self.flag(**form))
                self.assert_works(manager)
                manager.stop()

    def test_a_mistake_ends_the_program_and_is_named(self):
        for form, message in [
            ({"context": "other"}, 'current-context "other"'),
            ({"context": "["}, "yaml: line"),
            ({"user": "exec: {command: login}"}, "exec: apiVersion is required"),
            ({"user": f"exec: {{command: login, apiVersion: {PLUGINS}/v1}}"}, "interactiveMode"),
            ({"user": "as-groups: [viewers]"}, 'need "as"'),
            ({"user": "tokenFile: absent"}, "/absent"),
            ({"user": "client-certificate: ca.crt"}, "client-key"),
            ({"cluster": "certificate-authority-data: '*'"}, "is not base64"),
            ({"cluster": "certificate-authority: ca.crt, insecure-skip-tls-verify: true"},
             "insecure-skip-tls-verify"),
        ]:
            with self.subTest(form):
                ended = subprocess.run([*OURS, *COMMON, self.flag(**form)], text=True,
                                       capture_output=True, timeout=PATIENCE_S)
                self.assertEqual(ended.returncode, 1)
                self.assertIn(message, ended.stderr)

    def plugin(self, *answers, version="v1"):
        """A user whose plugin gives these answers in turn, and notes its input in told.N."""
        folder = pathlib.Path(tempfile.mkdtemp(dir=self.plane.dir))
        for number, status in enumerate(answers, 1):
            (folder / f"answer.{number}").write_text(json.dumps(
                {"apiVersion": f"{PLUGINS}/{version}", "kind": "ExecCredential", "status": status}))
        script = folder / "login"
        script.write_text("""#!/bin/sh
            cd "$FOLDER" && echo >> runs && n=$(wc -l < runs)
            echo "$KUBERNETES_EXEC_INFO" > "$1.$n"
            cat "answer.$n"
            """)
        script.chmod(0o755)
        return folder, "exec: " + json.dumps({
            "apiVersion": f"{PLUGINS}/{version}", "command": f"{folder.name}/login",
            "env": [{"name": "FOLDER", "value": str(folder)}], "provideClusterInfo": True,
            "args": ["told"], "interactiveMode": "IfAvailable"})

    def test_a_plugin_runs_again_after_a_401_and_after_the_expiry(self):
        me = make_certificate(f"{self.plane.dir}/me", "/O=system:masters/CN=me", self.plane.ca)
        folder, user = self.plugin(
            {"token": "revoked"},
            {"token": "admin-token", "expirationTimestamp": "2001-01-01T00:00:00Z"},
            {"clientCertificateData": pathlib.Path(f"{me}.crt").read_text(),
             "clientKeyData": pathlib.Path(f"{me}.key").read_text()})
        self.assert_works(self.start(ALONE, self.flag(user)))
        self.assertEqual((folder / "runs").read_text(), "\n" * 3)
        self.assertEqual(json.loads((folder / "told.1").read_text()), {
            "kind": "ExecCredential", "apiVersion": f"{PLUGINS}/v1", "spec": {
                "interactive": False, "cluster": {
                    "server": self.api.url, "certificate-authority-data": self.inline("ca.crt")}}})

    def test_the_failure_of_a_plugin_is_logged(self):
        absent = f"exec: {{apiVersion: {PLUGINS}/v1beta1, command: ./absent, installHint: get it}}"
        for user, message in [(absent, "get it"), (self.plugin()[1], "answer.1: No such file"),
                              (self.plugin({}, version="v1beta1")[1], "neither a token nor")]:
            manager = self.start(ALONE, self.flag(user))
            manager.wait_said(message)
            manager.stop()

    def test_a_refused_connection_is_logged(self):
        make_certificate(f"{self.plane.dir}/stranger", "/CN=stranger")
        for form, message in [({"cluster": "certificate-authority: stranger.crt"}, "certificate"),
                              ({"user": "token: wrong"}, "Unauthorized")]:
            manager = self.start(ALONE, self.flag(**form))
            wait_for(lambda: manager.check_alive() or "discovery failed" in manager.log(), message)
            manager.stop()
            self.assertIn(message, manager.log())


class Watches(Case):
    def test_changes_are_seen_after_a_restart_and_a_compaction(self):
        manager, old = self.start(ALONE), self.new_namespace()
        self.assert_works(manager, old)
        manager.popen.send_signal(signal.SIGSTOP)
        self.addCleanup(manager.popen.send_signal, signal.SIGCONT)
        self.plane.server.kill()
        self.plane.server.start()
        wait_for(self.api.is_ready, "/readyz")
        revision = self.api.ok("DELETE", account_of(old))["metadata"]["resourceVersion"]
        new = self.new_namespace()
        past = f"/api/v1/secrets?resourceVersionMatch=Exact&resourceVersion={revision}"
        wait_for(lambda: self.api.call("GET", past)[0] == 410, "a compaction")
        manager.popen.send_signal(signal.SIGCONT)
        self.assert_works(manager, old)
        self.assert_works(manager, new)

    def test_each_answer_leads_to_the_right_next_request(self):
        def page(items, **metadata):
            return {"metadata": {"resourceVersion": "5", **metadata}, "items": items}

        def event(kind, **metadata):
            return json.dumps({"type": kind, "object": {"metadata": metadata}}).encode() + b"\n"

        script = [
            ("list", b"<html>a proxy's page</html>", 200),
            ("list", page("none"), 200),
            ("list", page([], **{"continue": "a+b"}), 200),
            ("a+b", page([]), 200),
            ("5", event("BOOKMARK", resourceVersion="9") + b'{"type":"ADD', 200),
            ("9", event("ERROR"), 200),
            ("list", page([]), 200),
            ("5", {}, 410),
            ("list", {}, 503),
        ]
        answers, requests = iter(script), queue.Queue()

        def respond(call):
            path, _, query = call.path.partition("?")
            if path in ("/api", "/apis"):
                call.reply(self.api.ok("GET", path, headers={"Accept": call.headers["Accept"]}))
            elif path == NAMESPACES and (answer := next(answers, None)):
                query = dict(urllib.parse.parse_qsl(query))
                requests.put(query.get("continue") or query.get("resourceVersion", "list"))
                call.reply(*answer[1:])
            else:
                call.wait_for_hangup()

        with MockServer() as server:
            server.respond = respond
            self.start(ALONE, f"--master=http://127.0.0.1:{server.port}")
            self.assertEqual([requests.get(timeout=PATIENCE_S) for _ in script],
                             [step[0] for step in script])

    def test_it_names_itself_as_client_go_does(self):
        agents = queue.Queue()
        with MockServer() as server:
            server.respond = lambda call: (agents.put(call.headers["User-Agent"]),
                                           call.reply(status=503))
            self.start(ALONE, f"--master=http://127.0.0.1:{server.port}")
            self.assertRegex(agents.get(timeout=PATIENCE_S), (
                r"^kube-controller-manager/v1\.37\.\d+ \(linux/a(md|rm)64\) kubernetes/\w+$"))

    def test_health_is_open_and_metrics_need_permission(self):
        port = free_port()
        self.assert_works(self.start(f"--secure-port={port}"))
        self.assertEqual(Client(port, None).call("GET", "/healthz"), (200, b"ok"))
        for token, status in [(None, 403), ("wrong", 401), ("bob-token", 403)]:
            self.assertEqual(Client(port, token).call("GET", "/metrics")[0], status)
        text = Client(port).ok("GET", "/metrics")
        self.assertIn(b'leader_election_master_status{name="kube-controller-manager"} 1', text)
        self.assertIn(b'workqueue_adds_total{name="serviceaccount-controller"}', text)
        for series in [rb'workqueue_queue_duration_seconds_count{name="serviceaccount-controller"}',
                       rb'rest_client_requests_total{code="200",host="[^"]+",method="GET"}',
                       rb'rest_client_request_duration_seconds_count{host="[^"]+",verb="GET"}']:
            self.assertRegex(text, series + rb" [1-9]")


class Operators(Case):
    def test_deletions_are_logged_and_other_actions_at_level_4(self):
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "absent", "uid": "nothing"}
        for level in ("0", "4"):
            manager = self.start(ALONE, "--controllers=garbagecollector", f"--v={level}")
            namespace = self.new_namespace()
            self.assert_works(manager, namespace)
            self.api.ok("POST", f"{NAMESPACES}/{namespace}/secrets",
                        {"metadata": {"name": "payroll", "ownerReferences": [owner]}})
            wait_for(lambda: f"{namespace}/secrets/payroll" in manager.log(), "the deletion")
            manager.stop()
            self.assertEqual(f"{namespace}/serviceaccounts" in manager.log(), level == "4")

    def test_a_controller_of_upstream_that_is_missing_is_only_logged(self):
        manager = self.start(ALONE, "--controllers=selinux-warning-controller")
        self.assert_works(manager)
        self.assertIn("selinux-warning-controller", manager.log())

    def test_a_given_rate_holds_requests_back(self):
        namespaces = [self.new_namespace() for _ in range(3)]
        port = free_port()
        manager = self.start(ALONE, "--kube-api-qps=0.001", "--kube-api-burst=1", "--v=4",
                             f"--secure-port={port}")
        wait_for(lambda: manager.check_alive() or "action done" in manager.log(), "one request")
        waiting = re.compile(rb"workqueue_longest_running_processor_seconds\S+ (0\.\d|[1-9])")
        self.new_namespace()
        wait_for(lambda: waiting.search(Client(port).ok("GET", "/metrics")), "a waiting sync")
        accounts = [self.api.call("GET", account_of(name))[0] for name in namespaces]
        self.assertLessEqual(accounts.count(200), 1)


class InsideTheServer(unittest.TestCase):
    def test_a_controller_has_only_the_rights_of_its_account(self):
        bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"
        with Plane(["--api-only=false"], members=0) as plane:
            wait_for(lambda: plane.api.call("GET", account_of("default"))[0] == 200, "an account")
            self.assertNotIn("forbidden", plane.server.log())
            plane.api.ok("DELETE", f"{bindings}/system:controller:service-account-controller")
            plane.api.ok("POST", NAMESPACES, {"metadata": {"name": "late"}})
            user = "system:serviceaccount:kube-system:service-account-controller"
            wait_for(lambda: user in plane.server.log(), "a refusal")


class Elections(Case):
    def candidate(self, name, lease_s=600, program=OURS):
        self.lease = f"/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/{name}"
        return self.start(
            f"--leader-elect-resource-name={name}", f"--leader-elect-lease-duration={lease_s}s",
            f"--leader-elect-renew-deadline={lease_s - 1}s", "--leader-elect-retry-period=100ms",
            program=program)

    def spec(self):
        return self.api.ok("GET", self.lease)["spec"]

    def assert_holder_stays(self):
        holder = self.spec()["holderIdentity"]
        for _ in range(10):
            last = self.spec()
            self.assertEqual(last["holderIdentity"], holder)
            wait_for(lambda: self.spec() != last, "a renewal")

    def test_a_leader_that_stops_hands_over_at_once(self):
        first = self.candidate("stops")
        self.assert_works(first)
        second = self.candidate("stops")
        self.assert_holder_stays()
        self.assertNotIn("acquired", second.log())
        first.stop()
        self.assert_works(second)
        self.assertEqual(self.spec()["leaseTransitions"], 1)

    def test_a_frozen_leader_is_replaced_and_becomes_a_candidate(self):
        first = self.candidate("freezes", lease_s=3)
        self.assert_works(first)
        first.popen.send_signal(signal.SIGSTOP)
        self.addCleanup(first.popen.send_signal, signal.SIGCONT)
        second = self.candidate("freezes")
        self.assert_works(second)
        first.popen.send_signal(signal.SIGCONT)
        wait_for(lambda: "leaderelection lost" in first.log(), "the old leader to stop")
        second.stop()
        self.assert_works(first)

    def test_upstream_takes_turns_with_ours(self):
        program = [upstream("kube-controller-manager")]
        ours = self.candidate("mixed")
        self.assert_works(ours)
        theirs = self.candidate("mixed", program=program)
        wait_for(lambda: theirs.check_alive() or "to acquire leader" in theirs.log(), "a candidate")
        self.assert_holder_stays()
        ours.stop()
        self.assert_works(theirs)
        ours.start()
        self.assert_holder_stays()
        theirs.kill()
        self.api.ok("PATCH", self.lease, {"spec": {"leaseDurationSeconds": 1}})
        self.assert_works(ours)


if __name__ == "__main__":
    unittest.main()
