"""What an operator relies on: flags, health, metrics, the audit log, overload and shutdown."""
import concurrent.futures
import json
import signal
import unittest

from rigs.harness import PATIENCE_S, Client, Plane, wait_for

MAPS = "/api/v1/namespaces/default/configmaps"
SECRETS = "/api/v1/namespaces/default/secrets"
FLOWS = "/apis/flowcontrol.apiserver.k8s.io/v1"
POLICY = """apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]

rules:
- {level: None, nonResourceURLs: ["/ready*"]}
- {level: RequestResponse, resources: [{group: "", resources: [configmaps]}]}
- {level: Metadata}
"""


class Operations(unittest.TestCase):
    def setUp(self):
        self.plane = self.enterContext(Plane(serve=False))

    def file(self, name, content):
        with open(f"{self.plane.dir}/{name}", "wb") as file:
            file.write(content)
        return file.name

    def test_wrong_flags_are_named(self):
        misspelt = self.file("policy", POLICY.replace("nonResourceURLs", "urls").encode())
        for flags, message in [
            (["--nonesuch"], "unknown flag: --nonesuch"),
            (["--etcd-servers-overrides=x"], "is not GROUP/RESOURCE#URL"),
            (["--service-node-port-range=9-1"], "--service-node-port-range must be"),
            (["--service-cluster-ip-range=10.1.0.0/24,10.2.0.0/24"], "for each IP family"),
            (["--cors-allowed-origins=a(b"], "--cors-allowed-origins: error parsing regexp"),
            (["--token-auth-file=/nonesuch"], "/nonesuch: no such file"),
            (["--enable-admission-plugins=Nonesuch"], "Nonesuch"),
            ([f"--audit-policy-file={misspelt}", "--audit-log-path=-"],
             'unknown field "rules[0].urls"'),
        ]:
            result = self.plane.try_apiserver(flags)
            self.assertIn(message, result.stderr)
            self.assertEqual(result.returncode, 1)

    def test_audit_log_follows_a_policy_saved_on_windows(self):
        policy = self.file("policy", POLICY.replace("\n", "\r\n").encode("utf-16"))
        path = f"{self.plane.dir}/audit.log"
        server, api = self.plane.start_apiserver(
            [f"--audit-policy-file={policy}", f"--audit-log-path={path}"])
        api.ok("POST", MAPS, {"metadata": {"name": "a"}, "data": {"k": 'two\n"lines"'}})
        api.ok("POST", SECRETS, {"metadata": {"name": "b"}, "stringData": {"k": "hidden"}})
        api.call("GET", SECRETS, headers={"Impersonate-User": "eve", "Audit-ID": "mine"})
        Client(api.port, token="wrong").call("GET", SECRETS)
        server.stop()
        with open(path, encoding="utf-8") as log:
            created, secret, forbidden, unknown = map(json.loads, log)
        self.assertEqual(created["requestObject"]["data"], {"k": 'two\n"lines"'})
        self.assertIn("uid", created["responseObject"]["metadata"])
        self.assertEqual(created["sourceIPs"], ["127.0.0.1"])
        self.assertEqual(secret["objectRef"]["name"], "b")
        self.assertFalse({"requestObject", "responseObject"} & set(secret))
        self.assertEqual((forbidden["auditID"], forbidden["user"]["username"]), ("mine", "admin"))
        self.assertEqual(forbidden["impersonatedUser"]["username"], "eve")
        self.assertEqual(forbidden["annotations"]["authorization.k8s.io/decision"], "forbid")
        self.assertEqual((unknown["user"], unknown["responseStatus"]["code"]), ({}, 401))

    def test_metrics_count_requests_and_objects(self):
        _, api = self.plane.start_apiserver()
        api.ok("POST", SECRETS, {"metadata": {"name": "a"}})
        api.call("GET", "/api/v1/made-up")
        text = api.ok("GET", "/metrics").decode()
        self.assertRegex(text, r'apiserver_request_total\{code="201".*"secrets".*"POST".*\} 1\n')
        self.assertIn('apiserver_storage_objects{resource="namespaces"} 4\n', text)
        self.assertIn("process_resident_memory_bytes", text)
        self.assertNotIn("made-up", text)

    def test_readiness_follows_the_store(self):
        _, api = self.plane.start_apiserver()
        self.plane.members[0].kill()
        status, report = api.call("GET", "/readyz?exclude=etcd-readiness")
        self.assertEqual(status, 500)
        self.assertIn(b"[-]etcd failed", report)
        api.ok("GET", "/livez?exclude=etcd")
        self.plane.members[0].start()
        wait_for(api.is_ready)

    def test_a_flood_fills_only_its_own_priority_level(self):
        _, api = self.plane.start_apiserver(
            ["--authorization-mode=AlwaysAllow", "--max-requests-inflight=1",
             "--max-mutating-requests-inflight=1"])
        queuing = {"queues": 1, "handSize": 1, "queueLengthLimit": 2}
        api.ok("POST", f"{FLOWS}/prioritylevelconfigurations", {
            "metadata": {"name": "narrow"},
            "spec": {"type": "Limited", "limited": {
                "borrowingLimitPercent": 0,
                "limitResponse": {"type": "Queue", "queuing": queuing}}}})
        anything = {key: ["*"] for key in ("verbs", "apiGroups", "resources", "namespaces")}
        api.ok("POST", f"{FLOWS}/flowschemas", {
            "metadata": {"name": "alice"},
            "spec": {"priorityLevelConfiguration": {"name": "narrow"}, "rules": [{
                "subjects": [{"kind": "User", "user": {"name": "alice"}}],
                "resourceRules": [anything]}]}})
        alice, store = Client(api.port, "alice-token"), self.plane.members[0].popen
        store.send_signal(signal.SIGSTOP)
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            calls = [pool.submit(alice.call, "GET", MAPS) for _ in range(8)]
            wait_for(lambda: sum(call.done() for call in calls) >= 5, "five refusals")
            Client(api.port, "bob-token").ok("GET", "/api")
            store.send_signal(signal.SIGCONT)
        self.assertEqual(sorted(call.result()[0] for call in calls), [200] * 3 + [429] * 5)
        self.assertRegex(api.ok("GET", "/metrics"),
                         rb'apiserver_request_terminations_total\{code="429",.*\} 5\n')
        self.assertIn(b'_nominal_limit_seats{priority_level="narrow"} 1\n',
                      api.ok("GET", "/metrics"))

    def test_shutdown_fails_readiness_first_and_ends_watches_cleanly(self):
        server, api = self.plane.start_apiserver(["--shutdown-delay-duration=4s"])
        with api.open("GET", f"{MAPS}?watch=1") as watch:
            server.popen.terminate()
            wait_for(lambda: api.call("GET", "/readyz/shutdown")[0] == 500)
            api.ok("POST", MAPS, {"metadata": {"name": "late"}})
            self.assertEqual(json.loads(watch.read())["object"]["metadata"]["name"], "late")
        self.assertEqual(server.popen.wait(PATIENCE_S), 0)

    def test_malformed_heads_are_refused_before_authentication(self):
        _, api = self.plane.start_apiserver()
        nobody = Client(api.port, token="wrong")
        self.assertEqual(nobody.call("GET", MAPS, None, {f"x{i}": "" for i in range(5000)})[0], 431)
        for target in "/a%00b", "/%zz", "?fieldSelector=a%00", "?" + "a&" * 10001:
            self.assertEqual(nobody.call("GET", MAPS + target)[0], 400, target[:30])

    def test_origins_and_switched_off_apis(self):
        _, api = self.plane.start_apiserver(
            [r"--cors-allowed-origins=//localhost(:\d+)?$", "--runtime-config=batch/v1=false"])
        for origin, allowed in ("http://localhost:80", True), ("http://localhost.example", False):
            with api.open("OPTIONS", MAPS, headers={"Origin": origin}) as response:
                self.assertEqual(response.headers["Access-Control-Allow-Origin"] == origin, allowed)
        self.assertEqual(api.call("GET", "/apis/batch/v1/jobs")[0], 404)
        self.assertNotIn("batch", [group["name"] for group in api.ok("GET", "/apis")["groups"]])


if __name__ == "__main__":
    unittest.main()
