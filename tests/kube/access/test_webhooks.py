"""Admission webhooks that behave, and ones that are slow, dead, nonsensical or huge."""
import base64
import concurrent.futures
import contextlib
import json
import pathlib
import threading
import unittest

from rigs.harness import PATIENCE_S, PINTLE_KUBE, Plane, isolate, make_certificate, wait_for
from rigs.mock_server import MockServer, add_address

DEFAULT = "/api/v1/namespaces/default"
MAPS = f"{DEFAULT}/configmaps"
CLUSTER_IP = "10.0.0.77"


def rule(resource="configmaps", operation="*", group="", version="*", **more):
    return [{"resources": [resource], "operations": [operation], "apiGroups": [group],
             "apiVersions": [version], **more}]


def answer(call, **response):
    review = json.loads(call.body)
    review["response"] = {"uid": review.pop("request")["uid"], "allowed": True, **response}
    call.reply(review)


def answers(**response):
    return lambda call: answer(call, **response)


def patches(*operations):
    patch = base64.b64encode(json.dumps(operations).encode()).decode()
    return answers(patchType="JSONPatch", patch=patch)


def redirects(status, location):
    return lambda call: call.reply(b"", status, {"Location": location})


def busy(status, seconds):
    return lambda call: call.reply(b"", status, {"Retry-After": seconds})


def add(path, value):
    return {"op": "add", "path": path, "value": value}


def endless(call):
    call.begin(200)
    for _ in range(1000):
        call.wfile.write(b" " * (1 << 20))


class Webhooks(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        add_address(CLUSTER_IP)
        plane = cls.plane = cls.enterClassContext(Plane())
        names = [f"subjectAltName=IP:{CLUSTER_IP},DNS:hook.default.svc"]
        serving = make_certificate(f"{plane.dir}/hook", "/CN=hook", plane.ca, names)
        cls.mock = cls.enterClassContext(MockServer(CLUSTER_IP, serving))
        cls.bundle = base64.b64encode(pathlib.Path(f"{plane.ca}.crt").read_bytes()).decode()
        cls.api = plane.api
        cls.api.ok("PATCH", DEFAULT, {"metadata": {"labels": {"hooked": "yes"}}})

    def setUp(self):
        self.handlers, self.calls, self.requests = {}, [], []
        self.mock.respond = self.respond

    def respond(self, call):
        name = call.path[1:].split("?")[0]
        self.calls.append(name)
        self.requests.append(json.loads(call.body)["request"])
        self.handlers[name](call)

    def hook(self, kind, handler=answer, name="a", **fields):
        """Registers or replaces a webhook for ConfigMaps of the namespace default."""
        path = f"/apis/admissionregistration.k8s.io/v1/{kind}webhookconfigurations"
        url = f"https://{CLUSTER_IP}:{self.mock.port}/{name}"
        self.handlers[name] = handler
        self.api.call("DELETE", f"{path}/{name}")
        self.addCleanup(self.api.call, "DELETE", f"{path}/{name}")
        self.api.ok("POST", path, {"metadata": {"name": name}, "webhooks": [{
            "name": f"{name}.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "clientConfig": {"url": url, "caBundle": self.bundle}, "rules": rule(),
            "namespaceSelector": {"matchLabels": {"hooked": "yes"}}, "timeoutSeconds": 30,
            **fields}]})

    def create(self, query="?dryRun=All"):
        return self.api.call("POST", MAPS + query, {
            "metadata": {"name": "one", "labels": {"app": "shop"}}, "data": {"key": "value"}})

    def assert_refused(self, result, code, text):
        self.assertEqual(result[0], code, result[1])
        self.assertIn(text, result[1]["message"])

    def test_a_review_describes_each_operation(self):
        self.hook("validating")
        self.create("")
        self.api.ok("PATCH", f"{MAPS}/one?dryRun=All", {"data": {"key": "new"}})
        self.api.ok("DELETE", f"{MAPS}/one")
        seen = [(request["operation"], request["options"]["kind"], request["dryRun"],
                 *(request[key] and request[key]["data"]["key"] for key in ("oldObject", "object")))
                for request in self.requests]
        self.assertEqual(seen, [("CREATE", "CreateOptions", False, None, "value"),
                                ("UPDATE", "UpdateOptions", True, "value", "new"),
                                ("DELETE", "DeleteOptions", False, "value", None)])
        first = self.requests[0]
        self.assertEqual(first["kind"], {"group": "", "version": "v1", "kind": "ConfigMap"})
        self.assertEqual([first["namespace"], first["name"], first["userInfo"]["username"]],
                         ["default", "one", "admin"])

    def test_the_path_is_cleaned_as_client_go_does(self):
        for path in "//a", "/a/", "/b/.././%61":
            url = f"https://{CLUSTER_IP}:{self.mock.port}{path}"
            self.hook("validating", clientConfig={"url": url, "caBundle": self.bundle})
            self.assertEqual(self.create()[0], 201, path)
        self.assertEqual(self.calls, ["a"] * 3)

    def test_a_call_is_repeated_after_a_redirect_and_after_retry_after(self):
        turns = [busy(429, "0"), busy(500, "0"), answers(allowed=False)]
        self.handlers["a/"] = lambda call: turns.pop(0)(call)
        self.hook("validating", redirects(307, f"https://{CLUSTER_IP}:{self.mock.port}/a/"))
        self.assert_refused(self.create(), 400, "denied the request")
        self.assertEqual(self.calls, ["a", "a/"] * 3)
        self.assertEqual(self.requests, self.requests[:1] * 6)

    def test_all_answers_of_a_call_share_one_size_limit(self):
        def redirect(call):
            with contextlib.suppress(OSError):  # the second answer is cut off
                call.reply(b" " * (5 << 20), 307, {"Location": "/a"})
        self.hook("validating", redirect)
        self.assert_refused(self.create(), 500, "failed calling webhook")
        self.assertEqual(self.calls, ["a", "a"])

    def test_a_url_is_called_through_the_proxy_of_the_environment(self):
        def relay(call):
            asked.append((call.path, call.headers["Proxy-Authorization"]))
            return call.tunnel() if call.path.startswith(CLUSTER_IP) else call.reply(b"", 403)
        proxy, asked = self.enterContext(MockServer()), []
        proxy.respond = relay
        self.api = self.plane.start_apiserver(command=[
            "env", f"https_proxy=a:b@127.0.0.1:{proxy.port}", "NO_PROXY=.invalid,10.0.1.0/24",
            PINTLE_KUBE, "apiserver", "--api-loops=1"])[1]  # each loop has its own connection
        self.hook("validating")
        self.assertEqual([self.create()[0], self.create()[0]], [201, 201])
        for host, text in [("hook.example", "proxyconnect tcp: the proxy answered with the status"),
                           ("10.0.1.1", "dial tcp 10.0.1.1:443")]:
            self.hook("validating", clientConfig={"url": f"https://{host}"})
            self.assert_refused(self.create(), 500, text)
        self.assertEqual(asked, [(f"{CLUSTER_IP}:{self.mock.port}", "Basic YTpi"),
                                 ("hook.example:443", "Basic YTpi")])

    def test_credentials_go_to_the_servers_that_they_are_named_for(self):
        def note(call):
            seen.append((call.headers["Authorization"], call.client_name()))
            return answer(call) if "/a" in call.path else call.reply(b"", 307, {"Location": url})
        folder, seen = pathlib.Path(self.plane.dir), []
        strict = self.enterContext(MockServer(CLUSTER_IP, f"{folder}/hook", self.plane.ca))
        strict.respond, url = note, f"https://{CLUSTER_IP}:{self.mock.port}/a"
        (folder / "users").write_text(json.dumps({"users": [
            {"name": CLUSTER_IP, "user": {"token": "only for the port 443"}},
            {"name": f"*.77:{strict.port}", "user": {
                "token": "t", "client-certificate": "api.crt", "client-key": "api.key"}},
            {"name": "*", "user": {"username": "a", "password": "b"}}]}))
        (folder / "settings").write_text(json.dumps({"plugins": [{
            "name": "ValidatingAdmissionWebhook", "configuration": {
                "apiVersion": "apiserver.config.k8s.io/v1", "kind": "WebhookAdmissionConfiguration",
                "kubeConfigFile": f"{folder}/users"}}]}))
        server, self.api = self.plane.start_apiserver([
            f"--admission-control-config-file={folder}/settings"])
        self.addCleanup(server.stop)
        self.hook("mutating", note)
        self.hook("validating", note)
        self.create()
        self.hook("validating", note, clientConfig={
            "url": f"https://{CLUSTER_IP}:{strict.port}/moved", "caBundle": self.bundle})
        self.assertEqual(self.create()[0], 201)
        none = None, None
        self.assertEqual(seen, [none, ("Basic YTpi", None), none, ("Bearer t", "api"), none])

    def test_a_denial_keeps_its_code_and_its_warnings(self):
        for status, code, text in [(None, 400, "denied the request without explanation"),
                                   ({"code": 200, "reason": "Why"}, 400, "the request: Why"),
                                   ({"code": 403, "message": "no"}, 403, '"a.example.com" denied')]:
            self.hook("validating", answers(allowed=False, status=status, warnings=["a\r\nb: c"]),
                      failurePolicy="Ignore")
            self.assert_refused(self.create(), code, text)
        with self.api.open("POST", MAPS, {"metadata": {"name": "one"}}) as response:
            self.assertEqual(response.headers["Warning"], '299 - "a  b: c"')

    def test_rules_and_selectors_choose_the_requests(self):
        for fields, called in [
                ({"rules": rule("*", scope="Namespaced")}, True),
                ({"rules": rule("configmaps/*")}, True),
                ({"rules": rule("*/status")}, False),
                ({"rules": rule(scope="Cluster")}, False),
                ({"rules": rule(operation="UPDATE")}, False),
                ({"rules": rule(group="apps")}, False),
                ({"rules": rule(version="v2")}, False),
                ({"objectSelector": {"matchLabels": {"app": "shop"}}}, True),
                ({"objectSelector": {"matchLabels": {"app": "other"}}}, False),
                ({"namespaceSelector": {"matchLabels": {"hooked": "no"}}}, False)]:
            self.hook("validating", answers(allowed=False), **fields)
            self.assertEqual(self.create()[0], 400 if called else 201, fields)

    def test_a_namespace_is_selected_by_its_own_labels(self):
        self.hook("validating", answers(allowed=False), rules=rule("namespaces"))
        for value, code in ("yes", 400), ("no", 201):
            body = {"metadata": {"name": "new", "labels": {"hooked": value}}}
            self.assertEqual(self.api.call("POST", "/api/v1/namespaces", body)[0], code)

    def test_webhook_configurations_are_never_intercepted(self):
        everything = rule("*", group="admissionregistration.k8s.io")
        self.hook("validating", answers(allowed=False), rules=everything)
        self.hook("mutating", name="b")
        self.assertEqual(self.calls, [])

    def test_exec_is_reviewed_with_its_options(self):
        self.hook("validating", answers(allowed=False), rules=rule("pods/exec", "CONNECT"))
        result = self.api.call("POST", f"{DEFAULT}/pods/web/exec?command=ls&stdin=true")
        self.assert_refused(result, 400, "denied")
        self.assertEqual(self.requests[0]["object"], {
            "kind": "PodExecOptions", "apiVersion": "v1", "stdin": True, "command": ["ls"]})

    def test_a_patch_sees_the_wire_form_and_gets_defaults(self):
        self.hook("mutating", rules=rule("podtemplates"), handler=patches(
            add("/template/spec/containers/0/resources/limits", {"cpu": "0.5"}),
            add("/template/spec/containers/-", {"name": "side", "image": "b:1", "unknown": 1})))
        made = self.api.ok("POST", f"{DEFAULT}/podtemplates", {
            "metadata": {"name": "t"},
            "template": {"spec": {"containers": [{"name": "main", "image": "a"}]}}})
        main, side = made["template"]["spec"]["containers"]
        self.assertEqual(main["resources"]["limits"], {"cpu": "500m"})
        self.assertEqual(side["imagePullPolicy"], "IfNotPresent")
        self.assertNotIn("unknown", side)

    def test_an_equivalent_version_is_converted_both_ways(self):
        path = "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers?dryRun=All"
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        body = {"metadata": {"name": "web"}, "spec": {"maxReplicas": 3, "scaleTargetRef": target}}
        for policy, expected in ("Exact", 80), ("Equivalent", 33):
            self.hook("mutating", patches(add("/spec/targetCPUUtilizationPercentage", 33)),
                      rules=rule("*", group="autoscaling", version="v1"), matchPolicy=policy)
            metric = self.api.ok("POST", path, body)["spec"]["metrics"][0]
            self.assertEqual(metric["resource"]["target"]["averageUtilization"], expected)
        self.assertEqual([self.requests[0][key]["version"] for key in ("kind", "requestKind")],
                         ["v1", "v2"])

    def test_a_custom_resource_is_converted_pruned_and_has_api_services(self):
        schema = {"type": "object", "properties": {"size": {"type": "integer"}}}
        definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
        self.api.ok("POST", definitions, {"metadata": {"name": "hats.shop.test"}, "spec": {
            "group": "shop.test", "scope": "Cluster", "names": {"plural": "hats", "kind": "Hat"},
            "versions": [{"name": name, "served": True, "storage": name == "v1",
                          "schema": {"openAPIV3Schema": schema}} for name in ("v1", "v2")]}})
        api_service = "/apis/apiregistration.k8s.io/v1/apiservices/v2.shop.test"
        wait_for(lambda: self.api.call("GET", api_service)[0] == 200)
        self.hook("mutating", patches(add("/size", 7), add("/unknown", 1)),
                  rules=rule("hats", "CREATE", "shop.test", "v1"))
        body = {"apiVersion": "shop.test/v2", "kind": "Hat", "metadata": {"name": "cap"}}
        made = self.api.ok("POST", "/apis/shop.test/v2/hats", body)
        self.assertEqual(made, {**body, "metadata": made["metadata"], "size": 7})
        self.assertEqual(self.requests[0]["object"]["apiVersion"], "shop.test/v1")
        self.api.ok("DELETE", f"{definitions}/hats.shop.test")
        wait_for(lambda: self.api.call("GET", api_service)[0] == 404)

    def test_reinvocation_follows_later_changes_only(self):
        self.hook("mutating", name="d", reinvocationPolicy="IfNeeded")
        self.hook("mutating", name="a", reinvocationPolicy="IfNeeded")
        self.hook("mutating", name="b")
        for value, order in ("value", "abcd"), ("changed", "abcda"):
            self.calls.clear()
            self.hook("mutating", patches(add("/data/key", value)), "c")
            self.assertEqual(self.create()[1]["data"]["key"], value)
            self.assertEqual("".join(self.calls), order)

    def test_validating_webhooks_run_side_by_side_and_delay_no_other_request(self):
        barrier = threading.Barrier(4, timeout=PATIENCE_S)

        def wait(call):
            barrier.wait()
            answer(call, allowed=False)
        for name in "abc":
            self.hook("validating", wait, name)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pending = pool.submit(self.create)
            wait_for(lambda: barrier.n_waiting == 3)
            self.hook("validating", name="a")
            barrier.wait()
            self.assert_refused(pending.result(), 400, '"a.example.com" denied')

    def test_failed_calls_follow_the_failure_policy(self):
        def aimed(**config):
            return {"clientConfig": {"caBundle": self.bundle, **config}}
        url = f"https://{CLUSTER_IP}:{self.mock.port}/a"
        for handler, fields, text in [
                (answer, aimed(url=f"https://{CLUSTER_IP}:1"), "connect: connection refused"),
                (answer, aimed(url=url, caBundle=""), "signed by unknown authority"),
                (answer, aimed(url=url, caBundle="Cg=="), "unable to load root certificates"),
                (answer, aimed(service={"namespace": "a", "name": "b"}), 'service "b" not found'),
                (lambda call: call.wait_for_hangup(), {"timeoutSeconds": 1},
                 '/a?timeout=1s": context deadline exceeded'),
                (lambda call: call.wfile.write(b"nonsense\r\n"), {}, "malformed HTTP response"),
                (lambda call: call.reply(b"oops", 500), {}, 'an error on the server ("oops")'),
                (lambda call: call.reply(b"", 302), {}, "status code 302"),
                (redirects(307, "a"), {}, "stopped after 10 redirects"),
                (redirects(307, f"http://{CLUSTER_IP}/a"), {}, "leads to no https URL"),
                (busy(429, "0"), {}, "too many requests"),
                (busy(503, "3600"), {}, "currently unable"),
                (lambda call: call.reply(b"<html>"), {}, "json parse error"),
                (lambda call: call.reply(b"[" * 100000), {}, "json parse error"),
                (lambda call: call.reply({}), {}, "webhook response was absent"),
                (endless, {}, "response is longer than"),
                (answers(uid="other"), {}, "expected response.uid="),
                (answers(allowed="true"), {}, "AdmissionResponse.response.allowed of type bool"),
                (answers(patch=[91, 256]), {}, "number 256 into Go struct field"),
                (answers(warnings=[1]), {}, "response.warnings of type string"),
                (answers(patch="W10="), {}, "but not response.patchType"),
                (patches(7), {}, "undecodable patch")]:
            with self.subTest(text):
                self.hook("mutating", handler, **fields)
                self.assert_refused(self.create(), 500, text)
                self.hook("mutating", handler, failurePolicy="Ignore", **fields)
                self.assertEqual(self.create()[0], 201)

    def test_a_patch_may_be_a_list_of_bytes_and_name_unknown_fields(self):
        patch = json.dumps([add("/data/new", "é"), add("/imutable", True)], ensure_ascii=False)
        self.hook("mutating", answers(patchType="JSONPatch", patch=list(patch.encode())))
        self.assertEqual(self.create()[1]["data"]["new"], "é")

    def test_an_unusable_patch_fails_under_any_policy(self):
        doubling = [{"op": "copy", "from": "/data", "path": f"/data/{i}"} for i in range(60)]
        for operations, code in [([add("/no/such/path", 1)], 500),
                                 ([add("/data", 7)], 500),
                                 ([add("/kind", "Secret")], 500),
                                 (doubling, 500),
                                 ([add("/data/key", "x")] * 20000, 500),
                                 ([add("/data/key", "x" * 2000000)], 422),
                                 ([add("/metadata/namespace", "kube-system")], 400)]:
            self.hook("mutating", patches(*operations), failurePolicy="Ignore")
            self.assertEqual(self.create()[0], code, operations[0]["path"])

    def test_a_short_request_timeout_does_not_skip_a_webhook(self):
        self.hook("validating", lambda call: call.wait_for_hangup(), failurePolicy="Ignore")
        self.assertEqual(self.create("?timeout=200ms")[0], 504)

    def test_a_service_is_called_at_its_cluster_ip_with_an_old_review(self):
        self.api.ok("POST", f"{DEFAULT}/services", {"metadata": {"name": "hook"}, "spec": {
            "clusterIP": CLUSTER_IP, "ports": [{"port": self.mock.port}]}})
        service = {"namespace": "default", "name": "hook", "port": self.mock.port, "path": "/a"}
        self.hook("validating", lambda call: call.reply({"response": {"allowed": True}}),
                  clientConfig={"service": service, "caBundle": self.bundle},
                  admissionReviewVersions=["v2", "v1beta1"])
        self.assertEqual((self.create()[0], self.calls), (201, ["a"]))
        self.handlers["b"] = redirects(308, f"https://hook.default.svc:{self.mock.port}/a")
        self.hook("validating", self.handlers["a"], admissionReviewVersions=["v1beta1"],
                  clientConfig={"service": {**service, "path": "/b"}, "caBundle": self.bundle})
        self.assertEqual((self.create()[0], self.calls), (201, ["a", "b", "a"]))


if __name__ == "__main__":
    isolate()
    unittest.main()
