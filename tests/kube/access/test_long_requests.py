"""Open watches and streams end with their right, and only then."""
import base64
import datetime
import http.client
import json
import pathlib
import re
import select
import shutil
import signal
import socket
import struct
import threading
import time
import unittest

from rigs import lan
from rigs.harness import PATIENCE_S, Client, Plane, isolate, make_certificate, wait_for
from rigs.mock_server import POD_IP, MockServer, add_address
from rigs.openid_provider import Key, Provider
from access.test_access_webhooks import Hook

CORE = "/api/v1/namespaces/default"
RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
WATCH = f"{CORE}/configmaps?watch=1"
ON = "--recheck-long-requests"
SPDY = {"Connection": "Upgrade", "Upgrade": "SPDY/3.1"}


def rechecks(api):
    """The counts by result."""
    found = re.findall(r'rechecks_total{result="(\w+)"} (\d+)', api.ok("GET", "/metrics").decode())
    return {result: int(count) for result, count in found}


def last_words(watch):
    """Reads a watch to its end. Returns the code of its error, or None for a plain end."""
    events = [json.loads(line) for line in watch.read().splitlines()]
    return events[-1]["object"]["code"] if events and events[-1]["type"] == "ERROR" else None


class Case(unittest.TestCase):

    def setUp(self):
        self.plane = self.enterContext(Plane(serve=False))
        self.serial = 0

    def start(self, *flags):
        self.server, self.api = self.plane.start_apiserver(
            ["--disable-admission-plugins=ServiceAccount", *flags])

    def create(self, path, name, **members):
        return self.api.ok("POST", path, {"metadata": {"name": name}, **members})

    def grant(self, name, user, resource="configmaps", verbs=("watch",)):
        kind = "Group" if user == "viewers" or user.startswith("system:") else "User"
        self.create(f"{RBAC}/roles", name,
                    rules=[{"apiGroups": [""], "resources": [resource], "verbs": verbs}])
        self.create(f"{RBAC}/rolebindings", name, roleRef={"kind": "Role", "name": name},
                    subjects=[{"kind": kind, "name": user}])

    def open(self, token, path=WATCH, headers=None, certificate=None, status=200, api=None):
        client = Client((api or self.api).port, token, certificate)
        connection = client.send("GET", path, headers=headers)
        self.addCleanup(connection.close)
        response = self.enterContext(connection.getresponse())
        self.assertEqual(response.status, status)
        return response

    def assert_alive(self, *watches):
        self.serial += 1
        name = f"sign-{self.serial}"
        self.create(f"{CORE}/configmaps", name)
        for watch in watches:
            while json.loads(watch.readline())["object"]["metadata"].get("name") != name:
                pass

    def pod(self, name, **spec):
        return self.create(f"{CORE}/pods", name,
                           spec={"containers": [{"name": "main", "image": "web"}], **spec})


class Rights(Case):

    def test_roles_and_bindings_count_on_every_server(self):
        self.start(ON)
        _, other = self.plane.start_apiserver([ON])
        for name, user in ("a", "alice"), ("b", "bob"), ("v", "viewer"), ("also", "viewers"):
            self.grant(name, user)
        self.api.ok("POST", RBAC.replace("namespaces/default", "clusterroles"), {
            "metadata": {"name": "sudo"},
            "rules": [{"apiGroups": [""], "resources": ["users"], "verbs": ["impersonate"]}]})
        sudo = RBAC.replace("namespaces/default", "clusterrolebindings")
        self.create(sudo, "sudo", roleRef={"kind": "ClusterRole", "name": "sudo"},
                    subjects=[{"kind": "User", "name": "alice"}])
        self.grant("c", "carol")
        wait_for(lambda: Client(other.port, "alice-token").call(
            "GET", f"{WATCH}&timeoutSeconds=-1", headers={"Impersonate-User": "carol"})[0] == 200)
        alice, bob, viewer = (self.open(f"{user}-token", api=other)
                              for user in ("alice", "bob", "viewer"))
        carol = self.open("alice-token", headers={"Impersonate-User": "carol"}, api=other)
        self.api.ok("DELETE", f"{RBAC}/rolebindings/v")
        self.api.ok("DELETE", f"{RBAC}/rolebindings/a")
        self.api.ok("PATCH", f"{RBAC}/roles/b", {"rules": []})
        self.api.ok("DELETE", f"{sudo}/sudo")
        self.assertEqual([last_words(watch) for watch in (alice, bob, carol)], [403] * 3)
        self.assert_alive(viewer)
        self.assertEqual(rechecks(other), {"kept": 1, "ended": 3, "undecided": 0})
        self.api.ok("DELETE", f"{RBAC}/rolebindings/also")
        self.assertEqual(last_words(viewer), 403)

    @lan.soak
    def test_without_the_flag_a_watch_goes_on_as_upstream(self):
        self.start()
        _, checking = self.plane.start_apiserver([ON])
        self.grant("a", "alice")
        wait_for(lambda: Client(checking.port, "alice-token").call(
            "GET", f"{WATCH}&timeoutSeconds=-1")[0] == 200)
        plain, checked = self.open("alice-token"), self.open("alice-token", api=checking)
        self.api.ok("DELETE", f"{RBAC}/rolebindings/a")
        self.assertEqual(last_words(checked), 403)
        self.assert_alive(plain)

    def test_a_node_keeps_a_secret_only_while_a_pod_needs_it(self):
        self.start(ON)
        for pod, secret in ("one", "lone"), ("two", "shared"), ("three", "shared"):
            self.pod(pod, nodeName="node-1", imagePullSecrets=[{"name": secret}])
        lone, shared = (
            self.open("node1-token", f"{CORE}/secrets?watch=1&fieldSelector=metadata.name%3D{name}")
            for name in ("lone", "shared"))
        for pod in "two", "one":
            self.api.ok("DELETE", f"{CORE}/pods/{pod}?gracePeriodSeconds=0")
        self.assertEqual(last_words(lone), 403)
        self.create(f"{CORE}/secrets", "shared")
        self.assertEqual(json.loads(shared.readline())["type"], "ADDED")

    def test_logs_and_exec_end_on_both_sides(self):
        add_address(POD_IP)
        kubelet = self.enterContext(MockServer(POD_IP, f"{self.plane.dir}/api"))
        hung_up = threading.Semaphore(0)

        def serve(call):
            call.begin(*((101, SPDY) if "exec" in call.path else (200,)))
            call.wait_for_hangup()
            hung_up.release()

        kubelet.respond = serve
        self.start(ON)
        self.create("/api/v1/nodes", "n", status={
            "addresses": [{"type": "InternalIP", "address": POD_IP}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": kubelet.port}}})
        self.pod("web", nodeName="n")
        self.grant("log", "alice", "pods/log", ["get"])
        for verb in "get", "create":
            self.grant(verb, "alice", "pods/exec", [verb])
        log = self.open("alice-token", f"{CORE}/pods/web/log?follow=1")
        shell = self.open("alice-token", f"{CORE}/pods/web/exec?command=sh&stdout=1", SPDY,
                          status=101)
        for binding in "log", "create":
            self.api.ok("DELETE", f"{RBAC}/rolebindings/{binding}")
        self.assertRaises((http.client.IncompleteRead, ConnectionError), log.read)
        self.assertEqual(shell.fp.read(), b"")
        for _ in range(2):
            wait_for(lambda: hung_up.acquire(blocking=False))


class Credentials(Case):

    def account_token(self, account, **bound):
        spec = {"boundObjectRef": {"apiVersion": "v1", **bound}} if bound else {}
        return self.api.ok("POST", f"{CORE}/serviceaccounts/{account}/token",
                           {"spec": spec})["status"]["token"]

    def bootstrap_token(self, name, **more):
        self.create("/api/v1/namespaces/kube-system/secrets", f"bootstrap-token-{name}",
                    type="bootstrap.kubernetes.io/token",
                    stringData={"token-id": name, "token-secret": "0" * 16,
                                "usage-bootstrap-authentication": "true", **more})
        return f"{name}.{'0' * 16}"

    def test_a_token_ends_with_its_objects_and_other_changes_cost_no_check(self):
        audit, policy = (f"{self.plane.dir}/{name}" for name in ("audit.log", "policy"))
        pathlib.Path(policy).write_text(json.dumps({
            "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"],
            "rules": [{"level": "Metadata", "verbs": ["watch"]}]}))
        self.start(ON, f"--audit-log-path={audit}", f"--audit-policy-file={policy}")
        self.grant("accounts", "system:serviceaccounts")
        self.grant("joiners", "system:bootstrappers")
        for name in "default", "gone":
            self.create(f"{CORE}/serviceaccounts", name)
        for name in "stays", "gone", "other":
            self.pod(name, serviceAccountName="default")
        self.create(f"{CORE}/secrets", "gone")
        self.create("/api/v1/nodes", "gone")
        going = [self.open(token) for token in (
            self.account_token("gone"), self.bootstrap_token("abcdef"),
            *(self.account_token("default", kind=kind, name="gone")
              for kind in ("Pod", "Secret", "Node")))]
        # The sweep that ends this watch opens the feeds. Each may cause a check of those five.
        self.grant("a", "alice")
        marker = self.open("alice-token")
        self.api.ok("DELETE", f"{RBAC}/rolebindings/a")
        self.assertEqual(last_words(marker), 403)
        token = self.account_token("default", kind="Pod", name="stays")
        staying = [self.open(token) for _ in range(30)]
        self.api.ok("PATCH", f"{CORE}/pods/stays", {"metadata": {"labels": {"a": "b"}}})
        self.grant("new", "bob")
        for path in ("pods/other", "serviceaccounts/gone", "pods/gone", "secrets/gone"):
            self.api.ok("DELETE", f"{CORE}/{path}")
        self.api.ok("DELETE", "/api/v1/nodes/gone")
        self.api.ok("PATCH", "/api/v1/namespaces/kube-system/secrets/bootstrap-token-abcdef",
                    {"data": {"token-secret": base64.b64encode(b"1" * 16).decode()}})
        self.assertEqual([last_words(watch) for watch in going], [401] * 5)
        self.assert_alive(*staying)
        self.assertLess(rechecks(self.api)["kept"], len(staying))
        wait_for(lambda: pathlib.Path(audit).read_text().count("pintle/ended") == 6)
        self.assertEqual(len(pathlib.Path(audit).read_text().splitlines()), 42)  # 36 starts

    @lan.soak
    def test_an_expiry_ends_a_watch_without_an_error(self):
        key = Key(f"{self.plane.dir}/sa.key")
        provider = self.enterContext(Provider(self.plane, key))
        self.start(ON, f"--oidc-issuer-url={provider.url}", "--oidc-client-id=cluster",
                   f"--oidc-ca-file={self.plane.ca}.crt")
        self.grant("all", "system:authenticated")
        account = self.create(f"{CORE}/serviceaccounts", "default")["metadata"]
        makers = [
            lambda end: provider.token(exp=end),
            lambda end: key.sign({
                "iss": "https://kubernetes.default.svc", "exp": end - 60,
                "kubernetes.io": {"namespace": "default", "serviceaccount": account}}, kid=""),
            lambda end: self.bootstrap_token(
                f"{end}{self.serial}"[-6:],
                expiration=datetime.datetime.fromtimestamp(end, datetime.UTC).isoformat())]

        def open_in_time(make):
            self.serial += 1
            watch = Client(self.api.port, make(int(time.time()) + 3)).open("GET", WATCH)
            return self.enterContext(watch).status == 200 and watch

        lasting = self.open(provider.token())
        watches = [wait_for(lambda make=make: open_in_time(make)) for make in makers]
        provider.up.clear()
        self.addCleanup(provider.up.set)
        self.assertEqual([last_words(watch) for watch in watches], [None] * 3)
        self.assert_alive(lasting)

    @lan.soak
    def test_a_certificate_ends_with_its_authority(self):
        folder, bundle = self.plane.dir, pathlib.Path(self.plane.dir, "clients.crt")
        former = make_certificate(f"{folder}/former", "/CN=former")
        bundle.write_text("".join(pathlib.Path(f"{stem}.crt").read_text()
                                  for stem in (former, self.plane.ca)))
        self.start(ON, f"--client-ca-file={bundle}")
        old, new = (self.open(None, certificate=make_certificate(
            f"{issuer}-user", "/O=system:masters/CN=ann", issuer))
            for issuer in (former, self.plane.ca))
        shutil.copy(f"{self.plane.ca}.crt", bundle)
        self.assertEqual(last_words(old), 401)
        self.assert_alive(new)

    @lan.soak
    def test_a_token_that_cannot_be_checked_ends_no_watch(self):
        self.start(ON)
        self.grant("accounts", "system:serviceaccounts")
        self.create(f"{CORE}/serviceaccounts", "default")
        watch = self.open(self.account_token("default"))
        store = self.plane.members[0]
        store.send_signal(signal.SIGSTOP)  # before the check that follows the opening of the feed
        self.addCleanup(store.send_signal, signal.SIGCONT)
        wait_for(lambda: any(rechecks(self.api).values()))
        store.send_signal(signal.SIGCONT)
        self.assert_alive(watch)
        self.api.ok("DELETE", f"{CORE}/serviceaccounts/default")
        self.assertEqual(last_words(watch), 401)


class Crowd:
    """Watches on HTTP/2 connections. It counts their heads and their ends."""

    def __init__(self, test, token, connections, streams):
        self.heads = self.ends = 0
        self.unread = {}
        context = Client(0).context
        context.set_alpn_protocols(["h2"])
        fields = {":method": "GET", ":scheme": "https", ":authority": "api", ":path": WATCH,
                  "authorization": f"Bearer {token}"}
        block = b"".join(b"\0" + self.text(name) + self.text(value)
                         for name, value in fields.items())
        for number in range(1, connections + 1):
            stream = test.enterContext(
                context.wrap_socket(socket.create_connection(("127.0.0.1", test.api.port))))
            stream.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + self.frame(4, 0, 0, b"")
                           + self.frame(8, 0, 0, struct.pack(">I", 1 << 30))
                           + b"".join(self.frame(1, 5, 2 * i + 1, block) for i in range(streams)))
            self.unread[stream] = b""
            self.read_until(lambda wanted=number * streams: self.heads == wanted)

    @staticmethod
    def text(value):
        rest = len(value) - 127
        return (bytes([len(value)]) if rest < 0 else
                bytes([127, rest % 128 + 128, rest // 128])) + value.encode()

    @staticmethod
    def frame(kind, flags, stream, payload):
        return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload

    def read_until(self, done):
        while not done():
            for stream in select.select(self.unread, [], [], PATIENCE_S)[0] or [None]:
                assert stream, f"{self.heads} heads, {self.ends} ends"
                data, at = self.unread[stream] + stream.recv(1 << 20), 0
                while at + 9 + (length := int.from_bytes(data[at:at + 3], "big")) <= len(data):
                    self.heads += data[at + 3] == 1
                    self.ends += data[at + 3] < 2 and data[at + 4] & 1
                    at += 9 + length
                self.unread[stream] = data[at:]


@lan.soak
class Scale(Case):

    def cost(self):
        """The server's seconds of CPU and MiB of memory."""
        fields = pathlib.Path(f"/proc/{self.server.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / 100, int(fields[21]) / 256

    def test_fifty_thousand_idle_watches_cost_little_and_end_together(self):
        for flag in f"{ON}=false", ON:
            self.start(flag)
            if flag != ON:
                self.grant("accounts", "system:serviceaccounts")
                self.create(f"{CORE}/serviceaccounts", "default")
                token = self.api.ok("POST", f"{CORE}/serviceaccounts/default/token",
                                    {})["status"]["token"]
            crowd = Crowd(self, token, 500, 100)
            time.sleep(3)
            before, checks = self.cost()[0], rechecks(self.api)
            time.sleep(10)
            seconds, memory = self.cost()
            print(f"{flag}: {(seconds - before) * 10:.1f}% of a core, {memory:.0f} MiB")
            self.assertEqual((crowd.ends, rechecks(self.api)), (0, checks))
        self.api.ok("DELETE", f"{CORE}/serviceaccounts/default")
        revoked = time.monotonic()
        crowd.read_until(lambda: crowd.ends == 50000)
        print(f"all ended after {time.monotonic() - revoked:.1f} s, "
              f"for {self.cost()[0] - seconds:.1f} s of CPU")


class Webhooks(Case):

    @lan.soak
    def test_only_a_verdict_ends_a_watch_and_a_hung_webhook_delays_no_other(self):
        verdicts, hang = {}, threading.Event()
        hang.set()

        def identify(review):
            name = review["spec"]["token"]
            return verdicts.get(name, {"authenticated": True, "user": {"username": name}})

        def authorize(review):
            hang.wait()
            user = review["spec"]["user"]
            return verdicts.get(f"may {user}", {"allowed": user != "alice"})

        tokens, rights = (self.enterContext(Hook(self.plane, decide))
                          for decide in (identify, authorize))
        self.addCleanup(hang.set)
        usual = self.plane.apiserver_flags
        self.plane.apiserver_flags = lambda port: [
            flag.replace("Node,RBAC", "Webhook,RBAC") for flag in usual(port)]
        self.start(ON, f"--authentication-token-webhook-config-file={tokens.kubeconfig}",
                   f"--authorization-webhook-config-file={rights.kubeconfig}",
                   "--authentication-token-webhook-cache-ttl=0",
                   "--authorization-webhook-cache-authorized-ttl=0",
                   "--authorization-webhook-cache-unauthorized-ttl=0")
        self.grant("a", "alice")
        watches = {name: self.open(name) for name in ("fired", "demoted", "down", "sick", "shaky")}
        alice = self.open("alice-token")
        verdicts |= {"fired": {}, "may demoted": {"allowed": False}, "down": 404,
                     "sick": {"error": "no directory"}, "may shaky": 404}
        self.assertEqual([last_words(watches.pop(name)) for name in ("fired", "demoted")],
                         [401, 403])
        wait_for(lambda: rechecks(self.api)["undecided"] >= 3)
        self.assert_alive(alice, *watches.values())
        asked = len(rights.calls)
        hang.clear()
        wait_for(lambda: any(call["spec"]["user"] == "alice" for call in rights.calls[asked:]))
        self.api.ok("DELETE", f"{RBAC}/rolebindings/a")
        self.assertEqual(last_words(alice), 403)
        hang.set()

    @lan.soak
    def test_a_change_of_roles_asks_no_webhook(self):
        hook = self.enterContext(Hook(self.plane, lambda _: {"allowed": False}))
        usual = self.plane.apiserver_flags
        self.plane.apiserver_flags = lambda port: [
            flag.replace("Node,RBAC", "Webhook,RBAC") for flag in usual(port)]
        self.start(ON, f"--authorization-webhook-config-file={hook.kubeconfig}",
                   "--authorization-webhook-cache-unauthorized-ttl=0")
        self.grant("a", "alice")
        watches = [self.open("alice-token") for _ in range(100)]
        self.api.ok("PATCH", f"{RBAC}/roles/a", {"metadata": {"labels": {"a": "b"}}})
        wait_for(lambda: rechecks(self.api)["kept"] == 100)
        self.assertEqual(len(hook.calls), 100)
        self.assert_alive(*watches)


if __name__ == "__main__":
    isolate()
    unittest.main()
