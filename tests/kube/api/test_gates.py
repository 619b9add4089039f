"""The table of feature gates, the pages that are made from it, and --feature-gates."""
import pathlib
import re
import subprocess
import sys
import unittest

from rigs.harness import ROOT, Plane
from rigs.hosts import Host

sys.path[:0] = [f"{ROOT}/api/kube/schema", f"{ROOT}/tools"]
from dev.follow import differences  # noqa: E402
import generate  # noqa: E402

GATES = generate.read_gates()
SETS = "/apis/apps/v1/namespaces/default/statefulsets"


def keeps_max_unavailable(api):
    template = {"metadata": {"labels": {"a": "b"}},
                "spec": {"containers": [{"name": "main", "image": "pause"}]}}
    made = api.ok("POST", f"{SETS}?dryRun=All", {"metadata": {"name": "web"}, "spec": {
        "selector": {"matchLabels": {"a": "b"}}, "template": template,
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 2}}}})
    return "maxUnavailable" in made["spec"]["updateStrategy"]["rollingUpdate"]


class Table(unittest.TestCase):
    def test_an_implemented_gate_names_a_test_that_exists(self):
        for gate in (gate for gate in GATES.values() if gate.state == "implemented"):
            with self.subTest(gate.name):
                path, _, name = gate.test.partition(":")
                self.assertTrue(name in pathlib.Path(ROOT, "tests", path).read_text("utf-8"))

    def test_a_gate_that_is_no_plain_feature_has_a_note(self):
        for gate in GATES.values():
            if gate.state in ("meaningless", "absent") or "switch" in gate.marks:
                self.assertTrue(gate.note, gate.name)

    def test_the_switches_are_the_gates_that_the_code_reads(self):
        read = {name for folder in ("api", "cluster", "controllers", "node", "tools")
                for path in pathlib.Path(ROOT, folder).rglob("*.c")
                for name in re.findall(r'(?:kube_gate_on\([^"]*|\.gate = )"(\w+)"',
                                       path.read_text("utf-8"))}
        self.assertEqual(read, {name for name, gate in GATES.items() if "switch" in gate.marks})

    def test_the_manual_follows_the_table(self):
        subprocess.run([f"{ROOT}/tools/follow/gate_pages", "--check"], check=True)


class WorkList(unittest.TestCase):
    """The comparison with a release, on small facts. tools/soak kube-release has the real ones."""

    def test_fields(self):
        def field(name, number, kind, **more):
            return {"Name": name, "Number": number, "Type": kind, "Omitted": True, **more}
        ours = {"x.v1.T": generate.Type("x.v1.T", "x/v1", [], generate.read_fields("x.v1", [
            "same 1 *U", "moved 2 string", "gone 3 bool", "early 4 bool"]))}
        theirs = {"x.v1.T": {
            "Fields": [field("same", "1", "*x.v1.U"), field("moved", "7", "string"),
                       field("early", "4", "bool", Gate="Soon"),
                       field("new", "5", "list<string>", Gate="Later")],
            "Schema": {"required": ["new"], "properties": {
                "new": {"x-kubernetes-list-type": "set", "items": {"enum": ["B", "A"]}}}}}}
        self.assertEqual(list(differences.fields(ours, theirs)), [
            "~ x.v1.T.early  gate=Soon  (now always accepted)", "- x.v1.T.gone",
            "~ x.v1.T.moved  7 string  (now 2 string)",
            "+ x.v1.T.new  5 list<string> required set | A | B  gate=Later"])

    def test_roles_are_compared_by_what_they_allow(self):
        def role(*rules):
            return {"roles": [{"metadata": {"name": "r"}, "rules": [
                {"apiGroups": [""], "resources": what.split(), "verbs": verbs.split()}
                for what, verbs in rules]}]}
        ours = role(("pods nodes", "get"), ("pods", "list"))
        self.assertEqual(list(differences.roles(ours, role(("pods", "list get"),
                                                           ("nodes", "get watch")))),
                         ["~ roles r: nodes  get,watch  (now get)"])

    def test_a_flag_counts_only_where_the_help_lists_it(self):
        text = "Flags:\n  -v, --v int   as --prose does\n\nIgnored:\n  --one --two\n"
        self.assertEqual(list(differences.flags({"x": text}, {"x": ["v", "two", "prose", "help"]})),
                         ["+ x --prose"])


class Flag(unittest.TestCase):
    def test_each_entry_is_honoured_or_logged_and_none_stops_the_start(self):
        refused = ["WatchList=false", "GenericWorkload=true", "Typo=true", "NoValue"]
        honoured = ["MaxUnavailableStatefulSet=false", "WatchList=true", "AllAlpha=false"]
        with Plane([f"--feature-gates={','.join(refused + honoured)}"]) as plane:
            self.assertFalse(keeps_max_unavailable(plane.api))
            self.assertEqual(re.findall(r'not honoured.*"entry": *"(.*?)"', plane.server.log()),
                             refused)

    def test_a_new_cluster_has_the_gates_of_its_release_after_a_restart_too(self):
        with Plane(members=0, serve=False) as plane:
            host = Host(plane)
            for _ in range(2):
                host.start("--api-only").await_ready()
                self.assertTrue(keeps_max_unavailable(host.api))
                host.process.stop()


if __name__ == "__main__":
    unittest.main()
