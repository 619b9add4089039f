"""What a joined host sees of pods: its own whole, and the others reduced to their network."""
import json
import unittest

from rigs.harness import Client, Plane, make_certificate, wait_for

PODS = "/api/v1/namespaces/default/pods"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
READ = ["get", "list", "watch"]
META = "application/{};as={};g=meta.k8s.io;v=v1"
PROTOBUF = "application/vnd.kubernetes.protobuf"
TABLE = META.format("json", "Table")
FORMS = "application/json", PROTOBUF, TABLE
PORT = {"name": "web", "containerPort": 80, "protocol": "TCP"}
WATCH_LIST = "watch=1&sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=" \
             "NotOlderThan"


def secret(name):
    return f"swordfish-{name}"


def read_through(watch, mark):
    body = b""
    while mark not in body:
        more = watch.read1()
        assert more, body
        body += more
    return body


class Pods(unittest.TestCase):
    """The nodes a and b have a pod of their own name each. The pod c is on no node."""

    def setUp(self):
        self.plane = self.enterContext(Plane(
            ["--disable-admission-plugins=ServiceAccount", "--recheck-long-requests"]))
        self.api = self.plane.api
        self.a, self.b = self.node("a"), self.node("b")
        self.api.ok("POST", f"{RBAC}/clusterroles", self.role("pods/network"))
        self.api.ok("POST", f"{RBAC}/clusterrolebindings", {
            "metadata": {"name": "host"}, "roleRef": {"kind": "ClusterRole", "name": "host"},
            "subjects": [{"kind": "Group", "name": "system:nodes"}]})
        for name, node in ("a", "a"), ("b", "b"), ("c", ""):
            self.add_pod(name, node)
        wait_for(lambda: self.a.call("GET", PODS)[0] == 200, "the role")

    def node(self, name, groups="/O=system:nodes/O=pintle:hosts"):
        return Client(self.api.port, None, make_certificate(
            f"{self.plane.dir}/{name}", f"{groups}/CN=system:node:{name}", self.plane.ca))

    def role(self, resource):
        return {"metadata": {"name": "host"},
                "rules": [{"apiGroups": [""], "resources": [resource], "verbs": READ}]}

    def add_pod(self, name, node, padding=""):
        text = secret(name)
        container = {"image": text, "command": [text], "env": [{"name": "A", "value": text}],
                     "ports": [PORT]}
        self.api.ok("POST", PODS, {
            "metadata": {"name": name, "labels": {"app": name},
                         "annotations": {"a": text + padding}},
            "spec": {"nodeName": node, "serviceAccountName": text,
                     "containers": [{"name": text, **container}],
                     "initContainers": [{"name": "side", "restartPolicy": "Always", **container}]}})
        self.api.ok("PATCH", f"{PODS}/{name}/status", {"status": {
            "phase": "Running", "message": text, "podIPs": [{"ip": "10.0.0.1"}],
            "conditions": [{"type": "Ready", "status": "True", "message": text}]}})

    def read(self, client, path, accept="application/json"):
        with client.open("GET", path, headers={"Accept": accept}) as response:
            self.assertEqual(response.status, 200)
            return response.read()

    def assert_whole(self, body, names):
        self.assertEqual([name for name in "abc" if secret(name).encode() in body], list(names))

    def test_another_nodes_pod_has_only_what_the_network_needs(self):
        whole, pod = self.api.ok("GET", f"{PODS}/b"), self.a.ok("GET", f"{PODS}/b")
        self.assertEqual(pod["metadata"], {key: whole["metadata"][key] for key in (
            "name", "namespace", "uid", "resourceVersion", "creationTimestamp", "labels")})
        container = {"name": "", "ports": [PORT], "resources": {}}
        self.assertEqual(pod["spec"], {
            "nodeName": "b", "containers": [container],
            "initContainers": [{**container, "restartPolicy": "Always"}]})
        self.assertEqual(pod["status"], {
            "phase": "Running", "podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.1"}],
            "conditions": [{"type": "Ready", "status": "True", "lastProbeTime": None,
                            "lastTransitionTime": None}]})
        self.assertEqual(self.b.ok("GET", f"{PODS}/b"), whole)

    def test_each_way_to_read_shows_only_the_nodes_own_pods_whole(self):
        for form in *FORMS, "application/yaml", META.format("json", "PartialObjectMetadata"):
            for name in "abc":
                self.assert_whole(self.read(self.a, f"{PODS}/{name}?includeObject=Object", form),
                                  name.strip("bc"))
        for form in *FORMS, "application/yaml", META.format("json", "PartialObjectMetadataList"):
            for path in "/api/v1/pods?", f"{PODS}?limit=9", f"{PODS}?includeObject=Object":
                self.assert_whole(self.read(self.a, path, form), "a")
            self.assert_whole(self.read(self.a, f"{PODS}?fieldSelector=metadata.name=b", form), "")
        self.add_pod("the-last", "b")
        for path, end in ((f"{PODS}?watch=1", b"the-last"), ("/api/v1/watch/pods", b"the-last"),
                          (f"{PODS}?{WATCH_LIST}", b"k8s.io/initial-events-end")):
            with self.a.open("GET", path) as watch:
                self.assert_whole(read_through(watch, end), "a")

    def test_a_long_list_takes_nothing_from_the_encodings_of_other_clients(self):
        for number in range(4):
            self.add_pod(f"b{number}", "b", "x" * 200_000)
        self.add_pod("c1", "a")
        for client, names in (self.api, "abc"), (self.b, "b"), (self.a, "ac"), (self.api, "abc"):
            self.assert_whole(self.read(client, PODS, PROTOBUF), names)

    def test_watches_of_different_clients_share_no_event_that_differs(self):
        start = self.api.ok("GET", PODS)["metadata"]["resourceVersion"]
        path = f"{PODS}?watch=1&resourceVersion={start}&fieldSelector="
        readers = [(self.api, "", "abc"), (self.a, "", "a"), (self.b, "", "b"),
                   (self.a, "spec.nodeName!=a", ""), (self.b, "spec.nodeName!=a", "b"),
                   (self.b, "spec.nodeName!=b", ""), (self.a, "spec.nodeName=a", "a")]

        def open_all():
            return [(self.enterContext(client.open("GET", path + fields, None, {"Accept": form})),
                     names) for form in FORMS for client, fields, names in readers]

        live = open_all()
        for name in "abc":
            self.api.ok("PATCH", f"{PODS}/{name}", {"metadata": {"labels": {"new": "label"}}})
            self.api.ok("DELETE", f"{PODS}/{name}?gracePeriodSeconds=0")
        for node in "ab":
            self.add_pod(f"the-last-{node}", node)
        for watch, names in live + open_all():
            body = read_through(watch, b"the-last")
            self.assertIn(b"DELETED", body)
            self.assert_whole(body, names)

    def test_no_selector_subresource_or_write_tells_a_hidden_field(self):
        for path in (f"?fieldSelector=spec.serviceAccountName={secret('b')}", "/b/status", "/b/log",
                     "?watch=1&fieldSelector=spec.nodeName=b,spec.schedulerName!=x", "/b/network"):
            self.assertIn(self.a.call("GET", PODS + path)[0], (403, 404), path)
        guess = [{"op": "test", "path": "/spec/containers/0/image", "value": "wrong"}]
        for method, path, body, media in (
                ("PATCH", "b/status", {"status": {"phase": 1}}, "merge-patch+json"),
                ("PATCH", "b/status", guess, "json-patch+json"),
                ("PATCH", "b/status", {}, "merge-patch+json"),
                ("DELETE", "b?dryRun=All", None, "json")):
            status, answer = self.a.call(method, f"{PODS}/{path}", body,
                                         {"Content-Type": f"application/{media}"})
            self.assertEqual(status, 403, answer)
            self.assert_whole(json.dumps(answer).encode(), "")
        self.b.ok("PATCH", f"{PODS}/b/status", {"status": {"message": "mine"}})

    def test_a_plain_kubelet_has_upstreams_rights(self):
        kubelet = self.node("b", "/O=system:nodes")
        self.assertEqual([kubelet.call("GET", path)[0] for path in (PODS, f"{PODS}/a")], [403, 403])
        self.assert_whole(self.read(kubelet, f"{PODS}?fieldSelector=spec.nodeName=b"), "b")

    def test_a_watch_of_whole_pods_ends_when_the_right_narrows(self):
        self.api.ok("PUT", f"{RBAC}/clusterroles/host", self.role("pods"))
        wait_for(lambda: secret("b").encode() in self.read(self.a, PODS), "the wider right")
        with self.a.open("GET", f"{PODS}?watch=1") as watch:
            self.api.ok("PUT", f"{RBAC}/clusterroles/host", self.role("pods/network"))
            body = watch.read()
        self.assert_whole(body, "abc")
        self.assertEqual(json.loads(body.splitlines()[-1])["object"]["code"], 403)


if __name__ == "__main__":
    unittest.main()
