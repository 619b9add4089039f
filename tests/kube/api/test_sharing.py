"""What an API server on four loops has once: limits, the audit output, documents and series."""
import collections
import concurrent.futures
import gzip
import json
import pathlib
import re
import unittest

from rigs.harness import Plane, isolate, wait_for
from access.test_access_webhooks import Hook
from api.test_loops import CORE, DEFINITIONS, LOOPS, named, start

BURST = 3
AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
BUILDS = "pintle_apiserver_document_builds_total"


def versions(properties):
    return [{"name": "v1", "served": True, "storage": True, "schema": {
        "openAPIV3Schema": {"type": "object", "properties": properties}}}]


def download(loop, path, **headers):
    loop.connection.request("GET", path, None, {"Authorization": "Bearer admin-token", **{
        name.replace("_", "-"): value for name, value in headers.items()}})
    response = loop.connection.getresponse()
    text = response.read()
    assert response.status == 200, text
    return response.headers, text


class Sharing(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(members=0, serve=False))
        cls.hook = cls.enterClassContext(Hook(cls.plane, lambda _: 200))
        folder = pathlib.Path(cls.plane.dir)
        (folder / "policy").write_text(json.dumps({
            "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["ResponseComplete"],
            "rules": [{"level": "Metadata", "users": ["alice"]}]}))
        (folder / "admission").write_text(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
            "plugins": [{"name": "EventRateLimit", "configuration": {
                "apiVersion": "eventratelimit.admission.k8s.io/v1alpha1", "kind": "Configuration",
                "limits": [{"type": "Namespace", "qps": 1, "burst": BURST}]}}]}))
        cls.loops = start(cls.addClassCleanup, cls.plane, "0:0", [
            f"--audit-policy-file={folder}/policy", f"--audit-log-path={folder}/audit.log",
            f"--audit-webhook-config-file={cls.hook.kubeconfig}",
            "--audit-webhook-batch-max-wait=1h", f"--audit-webhook-batch-max-size={2 * LOOPS}",
            "--enable-admission-plugins=EventRateLimit",
            f"--admission-control-config-file={folder}/admission"])

    def on_all(self, action):
        with concurrent.futures.ThreadPoolExecutor(LOOPS) as pool:
            return list(pool.map(action, self.loops))

    def samples(self, loop):
        lines = loop.ok("GET", "/metrics").decode().splitlines()
        names = [line if line[0] == "#" else line.rpartition(" ")[0] for line in lines]
        self.assertEqual([name for name, n in collections.Counter(names).items() if n > 1], [])
        return {name: float(line.rpartition(" ")[2])
                for name, line in zip(names, lines) if line[0] != "#"}

    def define(self, plural, properties):
        self.loops[1].ok("POST", DEFINITIONS, named(f"{plural}.example.com", spec={
            "group": "example.com", "scope": "Cluster", "versions": versions(properties),
            "names": {"plural": plural, "kind": plural.capitalize()}}))
        path = f"/apis/example.com/v1/{plural}"
        wait_for(lambda: self.loops[2].call("GET", path)[0] == 200)
        return path

    def test_audit_events_of_all_loops_keep_their_order_in_one_file_and_one_batch(self):
        paths = [f"/api?{number}" for number in range(2 * LOOPS)]
        for path, loop in zip(paths, 2 * self.loops):
            loop.ok("GET", path, token="alice-token")
        log = pathlib.Path(self.plane.dir, "audit.log")
        wait_for(lambda: log.read_text().count("\n") >= len(paths), "the events")
        lines = log.read_text().splitlines()
        self.assertEqual([json.loads(line)["requestURI"] for line in lines], paths)
        wait_for(lambda: self.hook.calls)
        self.assertEqual([event["requestURI"] for event in self.hook.calls[0]["items"]], paths)

    def test_events_on_one_loop_use_up_the_burst_of_the_others(self):
        def post(loop):
            return loop.call("POST", f"{CORE}/default/events", {
                "metadata": {"generateName": "e"}, "involvedObject": {"namespace": "default"}})[0]
        # A bucket of its own would let each loop's first event pass.
        for first, second in zip(self.loops, self.loops[1:]):
            while post(first) == 201:
                pass
            if post(second) == 429:
                return
        self.fail("each loop has its own burst")

    def test_a_quota_is_exact_and_its_writers_do_not_conflict(self):
        space = f"{CORE}/quota"
        self.loops[0].ok("POST", CORE, named("quota"))
        self.loops[0].ok("POST", f"{space}/resourcequotas",
                         named("q", spec={"hard": {"configmaps": 30}}))
        self.loops[0].ok("PATCH", f"{space}/resourcequotas/q/status", {
            "status": {"hard": {"configmaps": 30}, "used": {"configmaps": 0}}})
        codes = self.on_all(lambda loop: [
            loop.call("POST", f"{space}/configmaps", named(f"c{loop.index}-{i}"))[0]
            for i in range(10)])
        self.assertEqual(collections.Counter(sum(codes, [])), {201: 30, 403: 10})

    def test_services_get_distinct_addresses_and_ports(self):
        made = sum(self.on_all(lambda loop: [
            loop.ok("POST", f"{CORE}/default/services", named(f"s{loop.index}-{i}", spec={
                "type": "NodePort", "ports": [{"port": 80}]}))["spec"] for i in range(8)]), [])
        self.assertEqual(len({spec["clusterIP"] for spec in made}), len(made))
        self.assertEqual(len({spec["ports"][0]["nodePort"] for spec in made}), len(made))

    def test_a_document_is_built_once_for_all_loops_and_follows_a_change(self):
        def check(field, text_fits=True):
            before = self.samples(self.loops[0])[BUILDS]
            answers = self.on_all(
                lambda loop: download(loop, "/openapi/v2", Accept_Encoding="gzip"))
            self.assertEqual(len({(headers["Etag"], text) for headers, text in answers}), 1)
            headers, plain = download(self.loops[3], "/openapi/v2")
            self.assertEqual(headers["Transfer-Encoding"], None if text_fits else "chunked")
            self.assertTrue(download(self.loops[2], "/openapi/v2")[1] == plain)
            self.assertTrue(gzip.decompress(answers[0][1]) == plain)
            schema = json.loads(plain)["definitions"]["com.example.v1.Large0"]
            self.assertIn(field, schema["properties"])
            # The index, the compressed document, and its text.
            self.assertEqual(self.samples(self.loops[0])[BUILDS] - before, 2 + text_fits)

        for number in range(4):
            self.define(f"large{number}", {"old": {"type": "string", "description": "x" * 1000000}})
        check("old")
        self.loops[2].ok("PATCH", f"{DEFINITIONS}/large0.example.com", {"spec": {
            "versions": versions({"new": {"type": "string", "description": "y" * 1000000}})}})
        check("new")
        for number in range(4, 68):  # the text then exceeds the 64 MiB of the cache
            self.define(f"large{number}", {"old": {"type": "string", "description": "x" * 1000000}})
        check("new", text_fits=False)

    def test_the_groups_of_every_loop_follow_definitions_and_api_services(self):
        def seen(loop):
            groups = loop.ok("GET", "/apis")["groups"]
            listed = [v["version"] for group in groups if group["name"] == "followed.io"
                      for v in group["versions"]]
            code, alone = loop.call("GET", "/apis/followed.io")
            return listed, [v["version"] for v in alone["versions"]] if code == 200 else []

        def expect(*names):
            wait_for(lambda: self.on_all(seen) == [(list(names), list(names))] * LOOPS)

        change, services = self.loops[1].ok, "/apis/apiregistration.k8s.io/v1/apiservices"
        expect()
        change("POST", DEFINITIONS, named("things.followed.io", spec={
            "group": "followed.io", "scope": "Cluster", "versions": versions({}),
            "names": {"plural": "things", "kind": "Thing"}}))
        expect("v1")
        change("PATCH", f"{DEFINITIONS}/things.followed.io", {"spec": {
            "versions": [*versions({}), dict(versions({})[0], name="v2", storage=False)]}})
        expect("v2", "v1")
        change("POST", services, named("v3.followed.io", spec={
            "group": "followed.io", "version": "v3", "groupPriorityMinimum": 1,
            "versionPriority": 1, "service": {"namespace": "default", "name": "absent"}}))
        expect("v2", "v1", "v3")
        change("PATCH", f"{services}/v3.followed.io", {"spec": {"versionPriority": 200}})
        expect("v3", "v2", "v1")
        change("DELETE", f"{services}/v3.followed.io")
        expect("v2", "v1")
        change("DELETE", f"{DEFINITIONS}/things.followed.io")
        expect()

    def test_the_cached_resources_of_a_large_version_follow_their_definitions(self):
        def agree(loop):  # an indented list is never cached
            return loop.ok("GET", path) == loop.ok("GET", f"{path}?pretty=1")

        def stored_as(stored, **more):
            return {"versions": [dict(versions({})[0], name=name, served=name == "v1",
                                      storage=name == stored, **more)
                                 for name in ("v1", "v2", "v3")]}

        path, first = "/apis/example.com/v1", f"{DEFINITIONS}/many0.example.com"
        for number in range(13):
            self.define(f"many{number}", {})
        for spec in ({"names": {"shortNames": ["mny"]}}, stored_as("v2"), stored_as("v3"),
                     stored_as("v3", subresources={"status": {}}), None):
            before = self.loops[0].ok("GET", path)
            self.loops[1].ok("PATCH" if spec else "DELETE", first, spec and {"spec": spec})
            wait_for(lambda: self.loops[0].ok("GET", path) != before)
            wait_for(lambda: all(self.on_all(agree)))

    def test_discovery_of_every_loop_shows_that_a_kind_terminates(self):
        def verbs(loop):
            groups = json.loads(download(loop, "/apis", Accept=AGGREGATED)[1])["items"]
            return next(resource["verbs"] for group in groups for version in group["versions"]
                        for resource in version["resources"] if resource["resource"] == "helds")
        path = self.define("helds", {})
        self.loops[0].ok("POST", path, {"apiVersion": "example.com/v1", "kind": "Helds",
                                        "metadata": {"name": "h", "finalizers": ["a.io/hold"]}})
        self.assertEqual(["create" in verbs(loop) for loop in self.loops], [True] * LOOPS)
        self.loops[1].ok("DELETE", f"{DEFINITIONS}/helds.example.com")
        self.assertEqual(["create" in verbs(loop) for loop in self.loops], [False] * LOOPS)

    def test_the_watches_of_every_loop_end_with_their_definition(self):
        path = self.define("watched", {})
        change = {"spec": {"versions": versions({"n": {"type": "integer"}})}}
        for method, body in ("PATCH", change), ("DELETE", None):
            watches = [self.enterContext(self.plane.api.open("GET", f"{path}?watch=1"))
                       for _ in range(2 * LOOPS)]
            self.assertGreater(len({watch.headers["Pintle-Loop"] for watch in watches}), 1)
            self.loops[1].ok(method, f"{DEFINITIONS}/watched.example.com", body)
            self.assertEqual({watch.read() for watch in watches}, {b""})

    def test_a_kind_stays_served_while_its_definition_changes(self):
        """Each loop changes the definition, which is slow to compile, and reads between changes."""
        def change_and_read(loop):
            codes = set()
            for i in range(40):
                loop.call("PATCH", f"{DEFINITIONS}/changing.example.com", {"spec": {
                    "versions": versions({**slow, f"n{loop.index}x{i}": {"type": "string"}})}})
                codes |= {loop.call("GET", path)[0] for _ in range(3)}
            return codes
        slow = {f"p{i}": {"type": "string", "pattern": "^(a{1,30}b){1,30}$"} for i in range(20)}
        path = self.define("changing", {})
        self.assertEqual(set().union(*self.on_all(change_and_read)), {200})

    def test_series_sum_all_loops_and_end_with_their_resource(self):
        def of_kind(loop):
            return {name: value for name, value in self.samples(loop).items() if "counted" in name}
        path = self.define("counted", {})
        self.on_all(lambda loop: loop.call("GET", f"{path}/none"))
        total = re.compile('apiserver_request_total{code="404".*verb="GET"')
        wait_for(lambda: [value for name, value in of_kind(self.loops[3]).items()
                          if total.match(name)] == [LOOPS])
        self.loops[0].ok("DELETE", f"{DEFINITIONS}/counted.example.com")
        wait_for(lambda: self.loops[1].call("GET", path)[0] == 404)
        self.assertEqual([of_kind(loop) for loop in self.loops], [{}] * LOOPS)


if __name__ == "__main__":
    isolate()
    unittest.main()
