"""The webhooks that a kubeconfig names: for tokens, for authorization and for audit events."""
import json
import os
import pathlib
import re
import threading
import unittest

from rigs.harness import Client, Plane, make_certificate, wait_for
from rigs.mock_server import MockServer
from rigs.plane_config import write_kubeconfig

AUDIENCE = "https://kubernetes.default.svc"
PODS = "/api/v1/namespaces/default/pods"
REVIEWS = "/apis/authorization.k8s.io/v1"


class Hook(MockServer):
    """`decide` gets each body, and returns a review's status, an HTTP status or raw bytes."""

    def __init__(self, plane, decide, **user):
        super().__init__(certificate=f"{plane.dir}/api", client_ca=plane.ca)
        self.decide, self.calls, self.respond = decide, [], self.answer
        cluster = {"server": f"https://127.0.0.1:{self.port}/hook",
                   "certificate-authority": "ca.crt"}
        self.kubeconfig = write_kubeconfig(f"{plane.dir}/hook-{self.port}", cluster, user)

    def answer(self, call):
        body = json.loads(call.body)
        self.calls.append({**body, "path": call.path, "client": call.client_name(),
                           "token": call.headers["Authorization"]})
        verdict = self.decide(body)
        if isinstance(verdict, int):
            call.reply(status=verdict)
        elif isinstance(verdict, bytes):
            call.reply(verdict)
        else:
            call.reply({"apiVersion": body["apiVersion"], "kind": body["kind"], "status": verdict})


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(serve=False, without=["--authorization-mode"]))

    def hook(self, decide, **user):
        return self.enterContext(Hook(self.plane, decide, **user))

    def start(self, *flags):
        self.server, self.api = self.plane.start_apiserver(flags)
        self.addCleanup(self.server.stop)

    def code(self, token, path):
        return Client(self.api.port, token).call("GET", path)[0]

    def save(self, name, document):
        path = f"{self.plane.dir}/{name}"
        pathlib.Path(f"{path}.new").write_text(json.dumps(document))
        os.replace(f"{path}.new", path)
        return path


class Tokens(Case):
    def review(self, token, **spec):
        return self.api.ok("POST", "/apis/authentication.k8s.io/v1/tokenreviews",
                           {"spec": {"token": token, **spec}})["status"]

    def test_verdicts_and_their_cache(self):
        user = {"username": "eve", "uid": "1", "groups": ["a"], "extra": {"k": ["v"]}}
        good, release = {"authenticated": True, "user": user}, threading.Event()
        answers = {
            "good": [good] * 2, "slow": [good] * 8, "vault": [{**good, "audiences": ["vault"]}] * 2,
            "wrong": [{"user": user}], "unsure": [{"error": "no directory"}, good],
            "shaky": [500, good], "away": [404, good],
            "typo": [{"authenticated": "true", "user": user}], "text": [b"ok"],
            "nameless": [{"authenticated": True}],
            "other": [json.dumps({"kind": "Status", "status": good}).encode()]}

        def decide(review):
            if review["spec"]["token"] == "slow":
                release.wait()
            return answers[review["spec"]["token"]].pop(0)
        make_certificate(f"{self.plane.dir}/me", "/CN=me", self.plane.ca)
        hook = self.hook(decide, **{"client-certificate": "me.crt", "client-key": "me.key"})
        self.addCleanup(release.set)
        self.start(f"--authentication-token-webhook-config-file={hook.kubeconfig}")
        for _ in range(2):
            self.assertEqual(self.review("good"), {
                "authenticated": True, "audiences": [AUDIENCE],
                "user": {**user, "groups": ["a", "system:authenticated"]}})
            self.assertEqual(self.code("wrong", "/api"), 401)
        self.assertEqual(len(hook.calls), 2)
        first = hook.calls[0]
        self.assertEqual([first[key] for key in ("apiVersion", "path", "client", "spec")], [
            "authentication.k8s.io/v1beta1", "/hook?timeout=30s", "me",
            {"token": "good", "audiences": [AUDIENCE]}])
        self.assertFalse(self.review("good", audiences=["vault"]).get("authenticated"))
        self.assertEqual(self.review("vault", audiences=["vault"])["audiences"], ["vault"])
        for token in ("vault", "away", "typo", "text", "other", "nameless"):
            self.assertEqual(self.code(token, "/api"), 401, token)
        self.assertIn("no directory", self.review("unsure")["error"])
        for token in ("away", "unsure", "shaky"):
            self.assertEqual(self.code(token, "/api"), 200, token)
        n_calls = len(hook.calls)
        waiting = [Client(self.api.port, "slow").send("GET", "/api") for _ in range(8)]
        self.assertEqual(self.code("alice-token", "/api"), 200)  # so the server has read all eight
        release.set()
        for connection in waiting:
            with connection.getresponse() as answer:
                self.assertEqual(answer.status, 200)
        self.assertEqual(len(hook.calls), n_calls + 1)

    def test_a_plugin_gives_the_credentials_for_the_webhook(self):
        credential = {"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential",
                      "status": {"token": "from-plugin"}}
        hook = self.hook(lambda _: {}, exec={
            "apiVersion": credential["apiVersion"], "interactiveMode": "Never", "command": "echo",
            "args": [json.dumps(credential)]})
        self.start(f"--authentication-token-webhook-config-file={hook.kubeconfig}",
                   "--authentication-token-webhook-version=v1",
                   "--authentication-token-webhook-cache-ttl=0")
        self.assertEqual([self.code("any", "/api") for _ in range(2)], [401, 401])
        self.assertEqual([(call["apiVersion"], call["token"]) for call in hook.calls],
                         [("authentication.k8s.io/v1", "Bearer from-plugin")] * 2)


class Authorization(Case):
    def test_by_flags(self):
        def decide(review):
            name = review["spec"].get("resourceAttributes", {}).get("name", "")
            return {"": {"allowed": review["spec"]["user"] == "alice", "reason": "ask the lead"},
                    "both": {"allowed": True, "denied": True}, "broken": 404}[name]
        hook = self.hook(decide, token="secret")
        self.start("--authorization-mode=RBAC,Webhook",
                   f"--authorization-webhook-config-file={hook.kubeconfig}",
                   "--authorization-webhook-cache-unauthorized-ttl=0")
        selected = f"{PODS}?labelSelector=a%3Db,!c&fieldSelector=spec.nodeName!%3Dn"
        self.assertEqual([self.code("alice-token", path) for path in (selected, selected, "/api")],
                         [200] * 3)
        [call] = hook.calls
        self.assertEqual((call["apiVersion"], call["token"]),
                         ("authorization.k8s.io/v1beta1", "Bearer secret"))
        self.assertEqual(call["spec"], {
            "user": "alice", "uid": "u-alice", "group": ["devs", "system:authenticated"],
            "resourceAttributes": {
                "verb": "list", "namespace": "default", "version": "v1", "resource": "pods",
                "fieldSelector": {"requirements": [
                    {"key": "spec.nodeName", "operator": "NotIn", "values": ["n"]}]},
                "labelSelector": {"requirements": [{"key": "a", "operator": "In", "values": ["b"]},
                                                   {"key": "c", "operator": "DoesNotExist"}]}}})
        for _ in range(2):
            code, status = Client(self.api.port, "bob-token").call("GET", PODS)
            self.assertEqual(code, 403)
            self.assertIn("ask the lead", status["message"])
        self.assertEqual(len(hook.calls), 3)
        for name in ("both", "broken"):
            self.assertEqual(self.code("alice-token", f"{PODS}/{name}"), 500)
        rules = Client(self.api.port, "alice-token").ok(
            "POST", f"{REVIEWS}/selfsubjectrulesreviews", {"spec": {"namespace": "default"}})
        self.assertTrue(rules["status"]["incomplete"])

    def test_derived_checks_name_a_version(self):
        hook = self.hook(lambda _: {"allowed": True})
        self.start("--authorization-mode=Webhook",
                   f"--authorization-webhook-config-file={hook.kubeconfig}")
        alice = Client(self.api.port, "alice-token")
        rbac, named = "/apis/rbac.authorization.k8s.io/v1", {"metadata": {"name": "a"}}
        alice.ok("POST", f"{rbac}/clusterroles", named)
        alice.ok("POST", f"{rbac}/clusterrolebindings",
                 {**named, "roleRef": {"kind": "ClusterRole", "name": "a"}})
        alice.ok("GET", PODS, headers={"Impersonate-User": "eve"})
        asked = [call["spec"]["resourceAttributes"] for call in hook.calls]
        self.assertLessEqual({("escalate", "*"), ("bind", "*"), ("impersonate:user-info", "v1")},
                             {(row["verb"], row.get("version")) for row in asked})

    def test_by_a_file(self):
        def entry(name, hook, *conditions, **fields):
            return {"type": "Webhook", "name": name, "webhook": {
                "timeout": "30s", "subjectAccessReviewVersion": "v1", "failurePolicy": "Deny",
                "connectionInfo": {"type": "KubeConfigFile", "kubeConfigFile": hook.kubeconfig},
                "matchConditionSubjectAccessReviewVersion": "v1",
                "matchConditions": [{"expression": text} for text in conditions], **fields}}

        def save(*entries, last="AlwaysAllow"):
            return self.save("authorization", {
                "apiVersion": "apiserver.config.k8s.io/v1beta1",
                "kind": "AuthorizationConfiguration",
                "authorizers": [*entries, {"type": last, "name": last.lower()}]})

        def named(name):
            return "has(request.resourceAttributes)", f"request.resourceAttributes.name == '{name}'"
        guard = self.hook(
            lambda review: {"denied": "ops" in review["spec"]["groups"], "reason": "no"})
        silent = self.hook(None)
        silent.respond = lambda call: call.wait_for_hangup()
        path = save(
            entry("guard", guard, "request.resourceAttributes.namespace == 'kube-system'",
                  "has(request.resourceAttributes)",
                  "request.resourceAttributes.subresource == ''"),
            entry("closed", silent, *named("closed"), timeout="50ms"),
            entry("open", silent, *named("open"), timeout="50ms", failurePolicy="NoOpinion"),
            entry("faulty", guard, *named("faulty"), "request.extra['absent'] == []"))
        self.start(f"--authorization-config={path}")
        system = "/api/v1/namespaces/kube-system/pods"
        self.assertEqual([self.code("bob-token", path) for path in (PODS, "/api", system, system)],
                         [200, 200, 403, 403])
        self.assertEqual([self.code(token, system) for token in ("alice-token", "admin-token")],
                         [200, 200])
        self.assertEqual([call["spec"]["user"] for call in guard.calls], ["bob", "alice"])
        self.assertEqual([self.code("bob-token", f"{PODS}/{name}")
                          for name in ("closed", "open", "faulty")], [500, 404, 500])
        labels = {"requirements": [{"key": "a", "operator": "Exists"}]}
        answer = self.api.ok("POST", f"{REVIEWS}/subjectaccessreviews", {"spec": {
            "groups": ["ops"],
            "resourceAttributes": {"namespace": "kube-system", "labelSelector": labels}}})
        self.assertEqual(answer["status"], {"allowed": False, "denied": True, "reason": "no"})
        self.assertEqual(guard.calls[-1]["spec"]["resourceAttributes"]["labelSelector"], labels)
        self.assertEqual(guard.calls[-1]["spec"]["resourceAttributes"]["version"], "*")

        save(last="RBAC")
        wait_for(lambda: self.code("bob-token", PODS) and "without a restart" in self.server.log())
        self.assertEqual(self.code("bob-token", system), 403)
        save(entry("guard", guard))
        wait_for(lambda: self.code("bob-token", PODS) == 403)


class Audit(Case):
    def start_audit(self, hook, *flags, omit=("RequestReceived",)):
        policy = self.save("policy", {
            "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": omit,
            "rules": [{"level": "Request", "users": ["alice"]}]})
        self.start(f"--audit-policy-file={policy}",
                   f"--audit-webhook-config-file={hook.kubeconfig}",
                   *[f"--audit-webhook-{flag}" for flag in ("initial-backoff=1ms", *flags)])

    def losses(self):
        text = self.api.ok("GET", "/metrics").decode()
        return int(re.search(r'apiserver_audit_error_total{plugin="webhook"} (\d+)', text)[1])

    def test_batches_are_repeated_and_the_last_is_sent_at_the_shutdown(self):
        codes = [400]
        hook = self.hook(lambda _: codes.pop() if codes else 200)
        self.start_audit(hook, "batch-max-size=3", "batch-max-wait=1h", "truncate-enabled",
                         "truncate-max-event-size=3000")
        for number in range(3):
            self.code("alice-token", f"/api?{number}")
        wait_for(lambda: len(hook.calls) == 2)
        self.assertEqual(hook.calls[0], hook.calls[1])
        self.assertEqual(hook.calls[0]["kind"], "EventList")
        self.assertEqual([event["requestURI"] for event in hook.calls[0]["items"]],
                         ["/api?0", "/api?1", "/api?2"])
        alice = Client(self.api.port, "alice-token")
        for name, size in ("small", 1), ("large", 3000):
            alice.ok("POST", "/api/v1/namespaces/default/configmaps", {
                "metadata": {"name": name}, "data": {"a": "x" * size}})
        self.server.stop()
        marks = [("requestObject" in event, "audit.k8s.io/truncated" in event["annotations"])
                 for event in hook.calls[2]["items"]]
        self.assertEqual(marks, [(True, False), (False, True)])

    def test_a_stuck_webhook_costs_events_and_holds_up_no_request(self):
        release = threading.Event()
        hook = self.hook(lambda _: release.wait() and 200)
        self.addCleanup(release.set)
        self.start_audit(hook, "batch-max-size=1", "batch-buffer-size=2",
                         "batch-throttle-enable=false")
        self.assertEqual({self.code("alice-token", "/api") for _ in range(20)}, {200})
        wait_for(lambda: self.losses() == 20 - 16 - 2)  # 16 are being sent, and 2 wait
        release.set()
        wait_for(lambda: len(hook.calls) == 18)

    def test_only_the_strict_mode_fails_a_request(self):
        for mode, code in ("blocking", 201), ("blocking-strict", 500):
            hook = self.hook(lambda _: 200)
            self.start_audit(hook, f"mode={mode}", omit=[])
            self.assertEqual(self.code("alice-token", "/api"), 200)
            self.assertEqual(hook.calls[0]["items"][0]["stage"], "RequestReceived")
            wait_for(lambda: len(hook.calls) == 2)
            hook.decide = lambda _: 503
            self.assertEqual(Client(self.api.port, "alice-token").call(
                "POST", "/api/v1/namespaces", {"metadata": {"name": mode}})[0], code)
            self.assertEqual(self.code("admin-token", f"/api/v1/namespaces/{mode}"),
                             200 if code == 201 else 404)


if __name__ == "__main__":
    unittest.main()
