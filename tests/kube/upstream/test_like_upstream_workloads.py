"""The API's rules for what controllers and scheduler act on. kube-apiserver passes these too."""
import json
import unittest

from rigs.harness import Plane

RULES = "/apis/resource.k8s.io/v1/devicetaintrules"
SLICES = "/apis/resource.k8s.io/v1/resourceslices"
SETS = "/apis/apps/v1/namespaces/default/statefulsets"
AUTOSCALERS = "/apis/autoscaling/%s/namespaces/default/horizontalpodautoscalers"
MERGE = {"Content-Type": "application/merge-patch+json"}
TABLE = {"Accept": "application/json;as=Table;g=meta.k8s.io;v=v1"}
LONG_AGO = "2020-01-01T00:00:00Z"
QUEUE = {"type": "External", "external": {"metric": {"name": "queue"},
                                          "target": {"type": "Value", "value": "1"}}}


def rule(name, selector=None, **taint):
    return {"metadata": {"name": name},
            "spec": {"deviceSelector": selector, "taint": {"key": "k", "effect": "None", **taint}}}


def stateful_set(name, limit):
    return {"metadata": {"name": name}, "spec": {
        "selector": {"matchLabels": {"a": "b"}},
        "updateStrategy": {"rollingUpdate": {"maxUnavailable": limit}},
        "template": {"metadata": {"labels": {"a": "b"}},
                     "spec": {"containers": [{"name": "c", "image": "i"}]}}}}


def autoscaler(name, minimum, metrics):
    return {"metadata": {"name": name}, "spec": {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
        "minReplicas": minimum, "maxReplicas": 3, "metrics": metrics}}


def shared_device(default, **limits):
    capacity = {"m": {"value": "1e30", "requestPolicy": {"default": default, "validRange": limits}}}
    return {"metadata": {"name": "shared"}, "spec": {
        "driver": "d.example", "allNodes": True, "pool": {"name": "p", "resourceSliceCount": 1},
        "devices": [{"name": "a", "allowMultipleAllocations": True, "capacity": capacity}]}}


class Workloads(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.api = cls.enterClassContext(Plane()).api

    def patch(self, path, body):
        return self.api.ok("PATCH", path, body, MERGE)

    def causes(self, path, body, method="POST"):
        """Each as the last part of its field, and its message."""
        code, answer = self.api.call(method, f"{path}?dryRun=All", body,
                                     MERGE if method == "PATCH" else None)
        self.assertIn(code, (200, 201, 422), answer)
        return [f"{cause['field'].rsplit('.')[-1]}: {cause['message']}"
                for cause in (answer["details"]["causes"] if code == 422 else [])]

    def expect(self, path, rows, method="POST"):
        for body, *starts in rows:
            with self.subTest(body=body):
                causes = self.causes(path, body, method)
                self.assertEqual([c[:len(s)] for c, s in zip(causes, starts)], starts, causes)
                self.assertEqual(len(causes), len(starts), causes)

    def test_a_taint_rule_is_validated(self):
        self.expect(RULES, [
            (rule("r", {}),),
            (rule("r", {"driver": "D.example", "pool": "a/b", "device": "c"}, value="v"),),
            (rule("r", {"driver": "", "pool": ""}), "driver: Required", "pool: Required"),
            (rule("r", {"driver": "_", "pool": "a/_", "device": "a.b"}),
             "driver: Invalid", "pool: Invalid", "device: Invalid"),
            (rule("r", {"device": ""}), "device: Invalid"),
            (rule("r", key="-", value="-"), "key: Invalid", "value: Invalid"),
            (rule("r", effect=""), "effect: Required"),
            (rule("r", effect="PreferNoSchedule"), "effect: Unsupported"),
        ])

    def test_a_new_effect_restarts_the_time_of_a_taint(self):
        self.assertIn("timeAdded", self.api.ok("POST", RULES, rule("now"))["spec"]["taint"])
        self.api.ok("POST", RULES, rule("old", timeAdded=LONG_AGO))
        later = "2021-01-01T00:00:00Z"
        for generation, (taint, time) in enumerate([
                ({"value": "v"}, LONG_AGO), ({"effect": "NoSchedule", "timeAdded": later}, later),
                ({"effect": "NoExecute"}, None)], 2):
            changed = self.patch(f"{RULES}/old", {"spec": {"taint": taint}})
            self.assertEqual(changed["metadata"]["generation"], generation)
            added = changed["spec"]["taint"]["timeAdded"]
            if time is None:
                self.assertGreaterEqual(added, changed["metadata"]["creationTimestamp"])
            else:
                self.assertEqual(added, time)

    def test_the_status_and_the_table_of_a_taint_rule(self):
        self.api.ok("POST", RULES, rule("shown", value="v"))
        conditions = [{"type": f"T{i}", "status": "True", "reason": "R", "message": "",
                       "lastTransitionTime": LONG_AGO} for i in range(9)]
        self.expect(f"{RULES}/shown/status", [
            ({"status": {"conditions": conditions}}, "conditions: Too many"),
            ({"status": {"conditions": [{**conditions[0], "status": "Maybe"}]}},
             "status: Unsupported")], "PATCH")
        changed = self.patch(f"{RULES}/shown/status", {
            "metadata": {"labels": {"a": "b"}}, "spec": {"taint": {"key": "other"}},
            "status": {"conditions": conditions[:8]}})
        self.assertEqual((changed["metadata"].get("labels"), changed["metadata"]["generation"],
                          len(changed["status"]["conditions"])), (None, 1, 8))
        cells = self.api.ok("GET", f"{RULES}/shown", None, TABLE)["rows"][0]["cells"]
        self.assertRegex(" ".join(cells), r"^shown k v None \d+s \d+s$")
        self.expect(f"{RULES}/shown", [(rule("shown"), "resourceVersion: Invalid")], "PUT")

    def test_a_range_of_capacity_may_have_fractions(self):
        self.expect(SLICES, [
            (shared_device("300m", min="100m", max="1100m", step="200m"),),
            (shared_device("1500m", min="1", step="1"),),
            (shared_device("4", min="1", step="2"), 'step: Invalid value: "4": value is not a'),
            (shared_device("1", min="1", step="0"), 'step: Invalid value: "0": must be greater'),
            (shared_device("1", min="-1", step="1"), 'min: Invalid value: "-1": must be greater'),
            (shared_device("0", min="0", step="1e19"), 'step: Invalid value: "10e18": must not'),
            (shared_device("1", min="2"), 'default: Invalid value: "1": default is less'),
            (shared_device("3", min="1", max="2"), 'default: Invalid value: "3": default is more'),
        ])

    def test_a_stateful_set_may_have_some_pods_unavailable_but_not_none(self):
        self.expect(SETS, [
            (stateful_set("s", 2),), (stateful_set("s", "100%"),),
            (stateful_set("s", 0), "maxUnavailable: Invalid value: 0: cannot be 0"),
            (stateful_set("s", "0%"), 'maxUnavailable: Invalid value: "0%": cannot be 0'),
            (stateful_set("s", -1), "maxUnavailable: Invalid value: -1: must be greater"),
            (stateful_set("s", "101%"), 'maxUnavailable: Invalid value: "101%": must not'),
        ])
        made = self.api.ok("POST", SETS, stateful_set("fixed", "30%"))
        self.assertEqual(made["spec"]["updateStrategy"]["rollingUpdate"]["maxUnavailable"], "30%")
        self.expect(f"{SETS}/fixed", [
            ({"spec": {"serviceName": "x", "podManagementPolicy": "Parallel"}},
             'serviceName: Invalid value: "x": field is immutable',
             'podManagementPolicy: Invalid value: "Parallel": field is immutable')], "PATCH")

    def test_only_a_metric_that_needs_no_pods_allows_zero_replicas(self):
        self.expect(AUTOSCALERS % "v2", [
            (autoscaler("a", 0, [QUEUE]),), (autoscaler("a", 0, []), "metrics: Forbidden"),
            (autoscaler("a", -1, [QUEUE]),
             "minReplicas: Invalid value: -1: must be greater than or equal to 0")])

    def test_each_version_of_an_autoscaler_counts_the_changes_of_its_spec(self):
        made = self.api.ok("POST", AUTOSCALERS % "v2", autoscaler("counted", 1, [QUEUE]))
        self.assertEqual(made["metadata"]["generation"], 1)
        metrics = json.dumps([{"type": "External",
                               "external": {"metricName": "other", "targetValue": "1"}}])
        for version, suffix, change, generation in [
                ("v2", "", {"metadata": {"labels": {"a": "b"}}}, 1),
                ("v1", "", {"metadata": {"annotations": {"a": "b"}}}, 1),
                ("v1", "/status", {"status": {"currentReplicas": 1}}, 1),
                ("v2", "", {"spec": {"maxReplicas": 4}}, 2),
                ("v1", "", {"spec": {"maxReplicas": 5}}, 3),
                ("v1", "", {"metadata": {"annotations": {
                    "autoscaling.alpha.kubernetes.io/metrics": metrics}}}, 4)]:
            changed = self.patch(f"{AUTOSCALERS % version}/counted{suffix}", change)
            self.assertEqual(changed["metadata"]["generation"], generation, change)
        condition = {"type": "AbleToScale", "status": "True", "observedGeneration": -1}
        self.expect(f"{AUTOSCALERS % 'v2'}/counted/status", [
            ({"status": {"conditions": [condition]}}, "observedGeneration: Invalid")], "PATCH")


if __name__ == "__main__":
    unittest.main()
