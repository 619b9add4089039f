"""Which writes change nothing, and who owns a field across versions and subresources."""

import base64
import itertools
import json
import pathlib
import time
import unittest

from rigs import status_samples
from rigs.definitions import DEFINITIONS, INTEGER, STRING, apply, define, struct, thing, version
from rigs.harness import Plane, wait_for
from rigs.mock_server import MockServer

SCALER = "/apis/autoscaling/{}/namespaces/default/horizontalpodautoscalers/{}"
TARGET = {
    "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"},
    "maxReplicas": 5,
}
FAST = {**STRING, "default": "fast"}


def owners(body):
    """Each manager's version and leaves, such as {"me": ("v1", {"spec.size"})}."""

    def leaves(fields, path):
        for key, below in fields.items():
            if key != ".":
                yield from (
                    leaves(below, path + [key[2:]]) if below else [".".join(path + [key[2:]])]
                )

    return {
        entry["manager"]: (
            entry["apiVersion"].rpartition("/")[2],
            set(leaves(entry["fieldsV1"], [])),
        )
        for entry in body["metadata"].get("managedFields", [])
    }


def times(body):
    return {entry["manager"]: entry.get("time") for entry in body["metadata"]["managedFields"]}


def next_second():
    """The times of managers have no fractions."""
    time.sleep(1.01 - time.time() % 1)


def as_v2(path):
    return path.replace("/v1/", "/v2/")


class Case(unittest.TestCase):
    def apply(self, path, manager, force=False, **fields):
        status, answer = apply(self.api, path, manager, thing(path, **fields), force)
        self.assertLess(status, 300, answer)
        return answer

    def apply_to_scaler(self, name, api_version, manager, **spec):
        body = {
            "apiVersion": f"autoscaling/{api_version}",
            "kind": "HorizontalPodAutoscaler",
            "metadata": {"name": name},
            "spec": {**TARGET, **spec},
        }
        return apply(self.api, SCALER.format(api_version, name), manager, body)


def setUpModule():
    Case.plane = unittest.enterModuleContext(Plane(["--disable-admission-plugins=ServiceAccount"]))
    Case.api = Case.plane.api


class NoChange(Case):
    def test_a_repeated_write_is_not_stored(self):
        def both(group, v1, v2):
            return define(
                self.api,
                group,
                [
                    version(
                        name,
                        struct(spec=struct(size=INTEGER, **more), status=struct(n=INTEGER, **more)),
                        subresources={"status": {}},
                    )
                    for name, more in [("v1", v1), ("v2", v2)]
                ],
            )

        newer, older = (
            as_v2(both("newer.test", {}, {"mode": FAST})),
            both("older.test", {"mode": FAST}, {}),
        )
        maps = "/api/v1/namespaces/default/configmaps"
        settings = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": "a"},
            "data": {"a": "b"},
        }
        event = {
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            "metadata": {"name": "a"},
            "eventTime": "2020-01-01T00:00:00.000000Z",
            "action": "A",
            "reason": "B",
            "type": "Normal",
            "reportingController": "a.test/b",
            "reportingInstance": "c",
            "regarding": {"namespace": "default"},
        }
        writes = {
            "a default that is not stored": lambda: self.apply(newer, "me", spec={"size": 1}),
            "the same in a status": lambda: self.apply(f"{newer}b/status", "me", status={"n": 1}),
            "a default that is not served": lambda: self.apply(
                as_v2(older), "me", spec={"size": 1}
            ),
            "an ignored status": lambda: self.apply(
                f"{older}b", "me", spec={"size": 1}, status={"n": 2}
            ),
            "an ignored spec": lambda: self.apply(
                f"{older}c/status", "me", spec={"size": 2}, status={"n": 1}
            ),
            "an empty map": lambda: apply(
                self.api, f"{maps}/a", "me", {**settings, "binaryData": {}}
            )[1],
            "an update": lambda: self.api.ok(
                "PUT", f"{maps}/b", {**settings, "metadata": {"name": "b"}}
            ),
            "a patch by another": lambda: self.api.ok(
                "PATCH", f"{maps}/b?fieldManager=you", {"data": {"a": "b"}}
            ),
            "an older built-in version": lambda: self.apply_to_scaler(
                "same", "v1", "me", targetCPUUtilizationPercentage=50
            )[1],
            "its default": lambda: self.apply_to_scaler("plain", "v1", "me")[1],
            "another group": lambda: apply(
                self.api, "/apis/events.k8s.io/v1/namespaces/default/events/a", "me", event
            )[1],
        }
        self.apply(f"{newer}b", "maker", metadata={"labels": {"a": "b"}})
        self.apply(f"{older}c", "maker", spec={"size": 1})
        self.api.ok("POST", maps, {"metadata": {"name": "b"}})
        settled = {name: [write(), write()][1]["metadata"] for name, write in writes.items()}
        next_second()
        for name, write in writes.items():
            with self.subTest(name):
                self.assertEqual(write()["metadata"], settled[name])
        self.assertEqual(settled["a default that is not stored"]["generation"], 1)

    def test_a_status_that_the_stored_version_drops_comes_to_rest(self):
        path = define(
            self.api,
            "rest.test",
            [
                version(name, struct(status=struct(n=INTEGER, **more)), subresources={"status": {}})
                for name, more in [("v1", {}), ("v2", {"mode": STRING})]
            ],
        )
        self.apply(path, "maker", metadata={"labels": {"a": "b"}})

        def report():
            patch = {"status": {"n": 1, "mode": "lost"}}
            return self.api.ok("PATCH", f"{as_v2(path)}/status", patch)["metadata"][
                "resourceVersion"
            ]

        wait_for(lambda: report() == report(), "two equal patches within a second")

    def test_an_empty_patch_stores_a_new_default_once(self):
        path = define(self.api, "later.test", [version("v1", struct(mode=STRING))])
        before = self.apply(path, "me", metadata={"labels": {"a": "b"}})["metadata"]
        self.api.ok(
            "PATCH",
            f"{DEFINITIONS}/things.later.test",
            {"spec": {"versions": [version("v1", struct(mode=FAST))]}},
        )
        wait_for(lambda: "mode" in self.api.ok("GET", path))
        after = self.api.ok("PATCH", path, {})["metadata"]
        self.assertNotEqual(after["resourceVersion"], before["resourceVersion"])
        self.assertEqual(after["generation"], 1)
        self.assertEqual(self.api.ok("PATCH", path, {})["metadata"], after)

    def test_a_new_owner_is_stored_without_a_time(self):
        path = define(
            self.api,
            "times.test",
            [version(name, struct(a=INTEGER, b=INTEGER)) for name in ("v1", "v2")],
        )
        first = self.apply(path, "me", a=1)
        next_second()
        shared = self.apply(path, "you", a=1)
        self.assertEqual(times(shared), {**times(first), "you": None})
        moved = self.apply(as_v2(path), "me", a=1)
        self.assertEqual((owners(moved)["me"], times(moved)), (("v2", {"a"}), times(shared)))
        self.assertEqual(moved["metadata"]["generation"], 1)
        moved["metadata"]["managedFields"][-1]["time"] = "2030-01-01T00:00:00Z"
        self.assertEqual(times(self.api.ok("PUT", as_v2(path), moved)), times(shared))
        self.assertGreater(times(self.apply(path, "me", a=1, b=2))["me"], times(first)["me"])

    def test_old_updaters_are_merged_by_version(self):
        schema = struct(spec={"type": "object", "additionalProperties": INTEGER})
        path = define(self.api, "cap.test", [version("v1", schema), version("v2", schema)])
        self.apply(path, "applier", spec={"a": 1})
        for i in range(12):
            url = as_v2(path) if i % 2 else path
            last = self.api.ok("PATCH", f"{url}?fieldManager=m{i:02}", {"spec": {f"f{i}": 1}})
        ancient = {
            entry["apiVersion"]: set(entry["fieldsV1"]["f:spec"])
            for entry in last["metadata"]["managedFields"]
            if entry["manager"] == "ancient-changes"
        }
        self.assertEqual(
            ancient, {"cap.test/v1": {"f:f0", "f:f2"}, "cap.test/v2": {"f:f1", "f:f3"}}
        )
        self.assertEqual(len(last["metadata"]["managedFields"]), 11)


class Versions(Case):
    """In v1 an object has spec.cm and spec.replicas, which v2 calls spec.mm and spec.count."""

    numbers = itertools.count()

    def convert(self, call):
        review = json.loads(call.body)
        request = review.pop("request")
        for item in request["objects"]:
            item["apiVersion"], spec = request["desiredAPIVersion"], item.get("spec") or {}
            for old, new, factor in ("cm", "mm", 10), ("replicas", "count", 1):
                if old in spec:
                    spec[new] = spec.pop(old) * factor
                elif new in spec:
                    spec[old] = spec.pop(new) // factor
        review["response"] = {
            "uid": request["uid"],
            "convertedObjects": request["objects"],
            "result": {"status": "Success"},
        }
        call.reply(review)

    def setUp(self):
        self.webhook = self.enterContext(MockServer(certificate=f"{self.plane.dir}/api"))
        self.webhook.respond = self.convert
        authority = base64.b64encode(pathlib.Path(f"{self.plane.ca}.crt").read_bytes()).decode()
        client = {"url": f"https://127.0.0.1:{self.webhook.port}", "caBundle": authority}
        self.group = f"renamed{next(self.numbers)}.test"
        self.versions = [
            version(
                name,
                struct(spec=struct(note=STRING, **{length: INTEGER, count: INTEGER})),
                subresources={
                    "scale": {
                        "specReplicasPath": f".spec.{count}",
                        "statusReplicasPath": ".status.n",
                    }
                },
            )
            for name, length, count in [("v1", "cm", "replicas"), ("v2", "mm", "count")]
        ]
        self.v1 = define(
            self.api,
            self.group,
            self.versions,
            conversion={
                "strategy": "Webhook",
                "webhook": {"clientConfig": client, "conversionReviewVersions": ["v1"]},
            },
        )
        self.v2 = as_v2(self.v1)

    def test_a_renamed_field_conflicts_and_changes_hands(self):
        first = self.apply(self.v2, "me", spec={"mm": 10, "note": "a"})
        self.assertEqual(self.apply(self.v2, "me", spec={"mm": 10, "note": "a"}), first)
        status, answer = apply(self.api, self.v1, "you", thing(self.v1, spec={"cm": 2}))
        self.assertEqual((status, answer["details"]["causes"][0]["field"]), (409, ".spec.mm"))
        self.assertEqual(
            owners(self.apply(self.v1, "you", True, spec={"cm": 2})),
            {"me": ("v2", {"spec.note"}), "you": ("v1", {"spec.cm"})},
        )
        patched = self.api.ok("PATCH", f"{self.v2}?fieldManager=third", {"spec": {"mm": 30}})
        self.assertEqual(
            owners(patched), {"me": ("v2", {"spec.note"}), "third": ("v2", {"spec.mm"})}
        )

    def test_a_field_goes_only_with_its_last_owner_in_any_version(self):
        for i, (mine, yours) in enumerate(
            [(self.v1, self.v1), (self.v1, self.v2), (self.v2, self.v1)]
        ):
            with self.subTest(mine=mine, yours=yours):
                self.apply(f"{self.v1}{i}", "me", spec={"cm": 1, "replicas": 2})
                self.apply(f"{self.v2}{i}", "you", spec={"mm": 10})
                self.apply(f"{mine}{i}", "me", metadata={"labels": {"a": "b"}})
                kept = self.api.ok("GET", f"{self.v1}{i}")
                self.assertEqual(
                    (kept["spec"], owners(kept)["you"]), ({"cm": 1}, ("v2", {"spec.mm"}))
                )
                self.assertEqual(
                    self.apply(f"{yours}{i}", "you", spec={"note": "a"})["spec"], {"note": "a"}
                )

    def test_an_applier_keeps_its_field_under_the_new_name(self):
        self.apply(self.v1, "me", spec={"cm": 1, "replicas": 2})
        moved = self.apply(self.v2, "me", spec={"mm": 10})
        self.assertEqual((moved["spec"], owners(moved)), ({"mm": 10}, {"me": ("v2", {"spec.mm"})}))

    def test_an_owner_counts_after_its_version_is_no_longer_served(self):
        self.apply(self.v2, "me", spec={"mm": 10, "count": 2})
        self.versions[1]["served"] = False
        self.api.ok(
            "PATCH", f"{DEFINITIONS}/things.{self.group}", {"spec": {"versions": self.versions}}
        )
        wait_for(lambda: self.api.call("GET", self.v2)[0] == 404)
        self.assertEqual(apply(self.api, self.v1, "you", thing(self.v1, spec={"cm": 2}))[0], 409)
        self.assertEqual(self.apply(self.v1, "me", spec={"cm": 1})["spec"], {"cm": 1})

    def test_an_update_keeps_the_owners_while_the_webhook_is_down(self):
        before = self.apply(self.v2, "me", spec={"mm": 10})
        self.webhook.respond = lambda call: call.reply(b"", 500)
        after = self.api.ok("PATCH", self.v1, {"spec": {"cm": 2}})
        self.assertEqual((after["spec"], owners(after)), ({"cm": 2}, owners(before)))
        self.assertEqual(
            apply(self.api, self.v1, "you", thing(self.v1, spec={"cm": 3}), True)[0], 500
        )

    def test_a_scale_knows_the_path_of_each_version(self):
        self.apply(self.v1, "me", spec={"cm": 1, "replicas": 2})

        def scale(replicas, force=False):
            body = {
                "apiVersion": "autoscaling/v1",
                "kind": "Scale",
                "metadata": {"name": "a"},
                "spec": {"replicas": replicas},
            }
            return apply(self.api, f"{self.v2}/scale", "scaler", body, force)

        self.assertEqual(scale(3)[0], 409)
        self.assertEqual(scale(2), scale(2))
        self.assertEqual(
            owners(self.api.ok("GET", self.v1)),
            {"me": ("v1", {"spec.cm", "spec.replicas"}), "scaler": ("v2", {"spec.count"})},
        )
        self.api.ok("PATCH", f"{self.v2}/scale?fieldManager=scaler", {"spec": {"replicas": 4}})
        self.assertEqual(
            owners(self.api.ok("GET", self.v1)),
            {"me": ("v1", {"spec.cm"}), "scaler": ("v2", {"spec.count"})},
        )


class BuiltIn(Case):
    def test_the_versions_of_an_autoscaler_share_their_fields(self):
        metric = {
            "type": "Resource",
            "resource": {
                "name": "cpu",
                "target": {"type": "Utilization", "averageUtilization": 50},
            },
        }
        self.assertEqual(
            self.apply_to_scaler("a", "v2", "you", metrics=[metric], minReplicas=2)[0], 201
        )
        status, answer = self.apply_to_scaler("a", "v1", "me", targetCPUUtilizationPercentage=60)
        self.assertEqual((status, answer["details"]["causes"][0]["field"]), (409, ".spec.metrics"))
        self.assertEqual(
            self.apply_to_scaler("a", "v1", "me", targetCPUUtilizationPercentage=50)[0], 200
        )
        self.assertEqual(
            self.apply_to_scaler("a", "v1", "me")[1]["spec"]["targetCPUUtilizationPercentage"], 50
        )
        self.assertEqual(self.apply_to_scaler("a", "v1", "you")[1]["spec"]["minReplicas"], 1)

    def test_a_write_to_a_status_owns_the_metadata_that_it_may_change(self):
        """Every kind with a status needs a sample, so a new one cannot be forgotten."""
        specs = status_samples.specs(self.plane.dir)
        groups = [
            row["groupVersion"]
            for group in self.api.ok("GET", "/apis")["groups"]
            for row in group["versions"]
            if not group["name"].endswith(".test")
        ]
        for api_version in ["v1", *groups]:
            root = "/api/v1" if api_version == "v1" else f"/apis/{api_version}"
            for row in self.api.ok("GET", root)["resources"]:
                plural, _, part = row["name"].partition("/")
                if part == "status":
                    with self.subTest(f"{api_version} {plural}"):
                        name = status_samples.NAMES.get(plural, f"sample-{root.rpartition('/')[2]}")
                        scope = "/namespaces/default" * row["namespaced"]
                        self.check_status(
                            f"{root}{scope}/{plural}/{name}",
                            plural,
                            {
                                "apiVersion": api_version,
                                "kind": row["kind"],
                                "metadata": {"name": name},
                                "spec": specs[plural],
                            },
                        )

    def check_status(self, path, plural, body):
        status, answer = apply(self.api, path, "maker", body)
        self.assertEqual(status, 201, answer)
        for part in "labels", "annotations":
            allowed = status_samples.may_change(plural, part)
            metadata = {**body["metadata"], part: {"applied": "yes"}}
            status, answer = apply(
                self.api, f"{path}/status", "reporter", {**body, "metadata": metadata}
            )
            self.assertEqual(status, 200, answer)
            self.assertEqual("applied" in answer["metadata"].get(part, {}), allowed)
            self.assertEqual(
                owners(answer).get("reporter", (0, set()))[1],
                {f"metadata.{part}.applied"} if allowed else set(),
            )
            answer = self.api.ok(
                "PATCH", f"{path}/status", {"metadata": {part: {"patched": "yes"}}}
            )
            self.assertEqual("patched" in answer["metadata"].get(part, {}), allowed)


if __name__ == "__main__":
    unittest.main(verbosity=2)
