"""Custom resources under a stricter schema, with damaged metadata, and of old definitions."""

import copy
import unittest

from rigs.definitions import (DEFINITIONS, INTEGER, STRING, apply, await_established, conditions,
                              define, definition, put_into_store, struct, thing, version)
from rigs.harness import Plane, wait_for

SCHEMA = "spec.versions[0].schema.openAPIV3Schema"
RULES = "x-kubernetes-validations"
PRESERVE = "x-kubernetes-preserve-unknown-fields"


def keyed_list(**more):
    items = {**struct(name=STRING, port=INTEGER), "required": ["name"]}
    return {
        "type": "array",
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["name"],
        "items": items,
        **more,
    }


class Case(unittest.TestCase):
    def assert_refused(self, answer, text):
        self.assertEqual(answer[0], 422, answer)
        self.assertIn(text, answer[1]["message"])

    def change_spec(self, group, **spec):
        return self.api.call("PATCH", f"{DEFINITIONS}/things.{group}", {"spec": spec})


def setUpModule():
    Case.plane = unittest.enterModuleContext(Plane())
    Case.api = Case.plane.api


class Ratcheting(Case):
    def tighten(self, path, versions):
        """A field with a default shows when the new schemas are in effect."""
        versions = copy.deepcopy(versions)
        for each in versions:
            each["schema"]["openAPIV3Schema"]["properties"]["mark"] = {**INTEGER, "default": 1}
        self.assertEqual(self.change_spec(path.split("/")[2], versions=versions)[0], 200)
        wait_for(lambda: "mark" in self.api.ok("GET", path))

    def test_the_order_of_a_list_counts_unless_it_is_a_map(self):
        a, b, c = ({"name": name, "port": 1} for name in "abc")
        rule = [{"rule": "size(self) < 2"}]

        def schemas(strict):
            limit = {"maxItems": 1} if strict else {}
            fields = struct(
                keyed=keyed_list(**limit),
                ruled=keyed_list(**{RULES: rule} if strict else {}),
                above={**struct(keyed=keyed_list()), "minProperties": 2 * strict},
                atomic={"type": "array", "items": STRING, **limit},
                set={"type": "array", "items": STRING, "x-kubernetes-list-type": "set", **limit},
            )
            return [version("v1", struct(spec=fields, status=fields), subresources={"status": {}})]

        path = define(self.api, "order.test", schemas(False))
        old = {
            "keyed": [a, b],
            "ruled": [a, b],
            "above": {"keyed": [a, b]},
            "atomic": ["a", "b"],
            "set": ["a", "b"],
        }
        parts = {"spec": path, "status": f"{path}/status"}
        for part, url in parts.items():
            self.assertLess(apply(self.api, url, "me", thing(path, **{part: old}))[0], 300)
        self.tighten(path, schemas(True))
        for part, url in parts.items():
            for field, value, code in [
                ("keyed", [b, a], 200),
                ("ruled", [b, a], 200),
                ("above", {"keyed": [b, a]}, 200),
                ("keyed", [c, a], 422),
                ("keyed", [{**b, "port": 2}, a], 422),
                ("keyed", [b, a, c], 422),
                ("ruled", [c, a], 422),
                ("above", {"keyed": [c, a]}, 422),
                ("atomic", ["b", "a"], 422),
                ("set", ["b", "a"], 422),
            ]:
                with self.subTest(part=part, field=field, value=value):
                    body = thing(path, **{part: {**old, field: value}})
                    status, answer = apply(self.api, url, "me", body)
                    self.assertEqual(status, code, answer)
                    if code == 200:
                        self.assertEqual(answer[part][field], value)

    def test_rules_for_the_version_and_the_kind_always_hold(self):
        for i, (field, rule) in enumerate(
            [
                ("apiVersion", {"pattern": "/v2$"}),
                ("kind", {"enum": ["Other"]}),
                ("apiVersion", {RULES: [{"rule": "self.endsWith('/v2')"}]}),
            ]
        ):
            with self.subTest(field=field, rule=rule):
                path = define(
                    self.api,
                    f"type{i}.test",
                    [version(name, struct(n=INTEGER)) for name in ("v1", "v2")],
                )
                self.api.ok("POST", path[:-2], thing(path))
                strict = struct(n=INTEGER, **{field: {**STRING, **rule}})
                self.tighten(path, [version(name, strict) for name in ("v1", "v2")])
                for patch in {"n": 1}, {"pruned": 1}:
                    self.assert_refused(self.api.call("PATCH", path, patch), field)
                if field == "apiVersion":
                    self.api.ok("PATCH", path.replace("v1", "v2"), {"n": 1})

    def test_a_rule_at_the_root_holds_for_an_unchanged_object(self):
        path = define(self.api, "root.test", [version("v1", struct(n=INTEGER))])
        self.api.ok("POST", path[:-2], thing(path))
        self.tighten(path, [version("v1", {**struct(n=INTEGER), "required": ["n"]})])
        self.assert_refused(self.api.call("PATCH", path, {}), "n: Required value")


class StoredMetadata(Case):
    def test_malformed_fields_are_dropped_and_invalid_ones_stay(self):
        inner = {"type": "object", "x-kubernetes-embedded-resource": True, PRESERVE: True}
        path = define(
            self.api,
            "damaged.test",
            [
                version(name, struct(inner=inner, more={"type": "array", "items": inner}))
                for name in ("v1", "v2")
            ],
        )
        labels = {"invalid": "x y"}
        damage = {
            "unknown": 42,
            "annotations": {"a": "b", "c": 42},
            "finalizers": "none",
            "deletionTimestamp": "yesterday",
            "generation": None,
        }
        pod = {"apiVersion": "v1", "kind": "Pod"}
        for name, fields in {
            "root": {"metadata": {**damage, "labels": labels}},
            "inner": {
                "metadata": {"generation": 1},
                "inner": {**pod, "metadata": {**damage, "labels": labels}},
            },
            "more": {"metadata": {"generation": 1}, "more": [pod, {**pod, "kind": 42}]},
            "old": {},
        }.items():
            put_into_store(
                self.plane, f"damaged.test/things/{name}", thing(path[:-1] + name, **fields)
            )
        for url in path[:-2], path[:-2].replace("v1", "v2"):
            items = wait_for(lambda: len(found := self.api.ok("GET", url)["items"]) == 4 and found)
            read = {item["metadata"].pop("name"): item for item in items}
            for item in items:
                del item["metadata"]["resourceVersion"]
            self.assertEqual(read["root"]["metadata"], {"generation": 1, "labels": labels})
            self.assertEqual(read["inner"]["inner"], {**pod, "metadata": {"labels": labels}})
            self.assertEqual(read["more"]["more"], [pod, {"apiVersion": "v1"}])
            self.assertEqual(read["old"]["metadata"], {"generation": 1})
        for name in "root", "inner":
            url = path[:-1] + name
            read = self.api.ok("GET", url)
            self.assert_refused(self.api.call("PUT", url, read), "labels")
            read.get("inner", read)["metadata"]["labels"]["invalid"] = "fixed"
            self.api.ok("PUT", url, read)
        self.api.ok("DELETE", path[:-1] + "more")


class OldDefinitions(Case):
    def store(self, group, schema, **more):
        """Returns the path of an object. Only v1beta1 could make such a definition."""
        old = definition(
            group,
            [{"name": "v1", "served": True, "storage": True}],
            version="v1",
            validation={"openAPIV3Schema": schema},
            **more,
        )
        old["apiVersion"] += "beta1"
        old["spec"]["names"].update(singular="thing", listKind="ThingList")
        old["metadata"].update(uid=group, generation=1)
        put_into_store(
            self.plane, f"apiextensions.k8s.io/customresourcedefinitions/things.{group}", old
        )
        await_established(self.api, group)
        wait_for(lambda: self.api.call("GET", f"/apis/{group}/v1/things")[0] == 200)
        return f"/apis/{group}/v1/things/a"

    def await_condition(self, group, text):
        def shown():
            condition = conditions(self.api, group).get("NonStructuralSchema", {"message": ""})
            return text in condition["message"] and condition

        return wait_for(shown, text)

    def test_a_condition_names_what_is_not_structural(self):
        for i, (schema, *texts) in enumerate(
            [
                (struct(), "spec.preserveUnknownFields: Invalid value: true: must be false"),
                ({}, f"{SCHEMA}.type: Required value: must not be empty at the root"),
                (INTEGER, f'{SCHEMA}.type: Invalid value: "integer": must be object at the root'),
                (struct(a={"type": "array"}), f"{SCHEMA}.properties[a].items: Required value"),
                (
                    struct(a={**STRING, "pattern": "+"}),
                    "error parsing regexp: missing argument to repetition operator: `+`",
                ),
                (
                    {**struct(), "additionalProperties": False},
                    f"{SCHEMA}.additionalProperties: Forbidden: must not be used at the root",
                ),
                (
                    struct(metadata={"minimum": 42}),
                    f"{SCHEMA}.properties[metadata]: Forbidden: must not specify anything other",
                    f"{SCHEMA}.properties[metadata].type: Required value",
                ),
                (
                    {
                        **struct(),
                        "anyOf": [{"items": {"title": "a", "additionalProperties": True}}],
                    },
                    f"{SCHEMA}.anyOf[0].items.title: Forbidden: must be empty to be structural",
                    f"{SCHEMA}.anyOf[0].items.additionalProperties: Forbidden: must be undefined",
                    f"{SCHEMA}.items: Required value: because it is defined in {SCHEMA}.anyOf[0]",
                ),
            ]
        ):
            with self.subTest(schema):
                self.store(f"shape{i}.test", schema)
                for text in texts:
                    condition = self.await_condition(f"shape{i}.test", text)
                    self.assertEqual(
                        (condition["status"], condition["reason"]), ("True", "Violations")
                    )
        self.store("unsupported.test", {**struct(), "id": "a"})
        condition = self.await_condition("unsupported.test", "'id' is not supported")
        self.assertEqual((condition["status"], condition["reason"]), ("Unknown", "StructuralError"))

    def test_it_may_stay_so_until_it_uses_what_needs_a_structure(self):
        group, loose = "loose.test", struct(a={}, b={"type": "text"})
        self.store(group, loose)
        self.await_condition(group, "properties[a].type")
        for schema, more, text in [
            (loose, {"preserveUnknownFields": False}, "properties[a].type: Required value"),
            ({**loose, RULES: [{"rule": "has(self.a)"}]}, {}, "properties[a].type: Required value"),
            (struct(a={**INTEGER, "default": 1}), {}, "must be false in order to use defaults"),
        ]:
            self.assert_refused(
                self.change_spec(group, versions=[version("v1", schema)], **more), text
            )
        changed = [version("v1", struct(c={}, d={"type": "words"}))]
        self.assertEqual(self.change_spec(group, versions=changed)[0], 200)
        self.await_condition(group, "properties[c].type")
        self.assertEqual(self.change_spec(group, versions=[version("v1", struct())])[0], 200)
        self.assert_refused(self.change_spec(group, versions=changed), "properties[c].type")
        self.assertEqual(self.change_spec(group, preserveUnknownFields=False)[0], 200)
        wait_for(lambda: "NonStructuralSchema" not in conditions(self.api, group))
        self.assert_refused(
            self.change_spec(group, preserveUnknownFields=True), "cannot set to true"
        )

    def test_a_list_key_may_stay_optional(self):
        optional = keyed_list(items=struct(name=STRING))
        self.store("keys.test", struct(a=optional), preserveUnknownFields=False)
        changed = [version("v1", struct(a=optional, b=STRING))]
        self.assertEqual(self.change_spec("keys.test", versions=changed)[0], 200)
        define(self.api, "newkeys.test", [version("v1", struct())])
        self.assert_refused(
            self.change_spec("newkeys.test", versions=changed), "must have a default"
        )

    def test_apply_accepts_unknown_fields(self):
        for group, schema in {
            "untyped.test": {"properties": {"list": {"type": "array"}}},
            "typed.test": struct(spec=struct(list=keyed_list())),
        }.items():
            with self.subTest(group):
                path = self.store(group, schema)
                mine = thing(path, spec={"replicas": 1, "list": [{"name": "a", "more": 1}]}, top=1)
                self.assertEqual(apply(self.api, path, "me", mine)[0], 201)
                self.api.ok("PATCH", path, {"spec": {"replicas": 5}})
                status, answer = apply(self.api, path, "me", mine)
                self.assertEqual((status, len(answer["details"]["causes"])), (409, 1))
                self.assertEqual(apply(self.api, path, "me", mine, True)[1]["spec"], mine["spec"])
                other = thing(path, spec={"list": [{"name": "b"}]})
                self.assertEqual(
                    apply(self.api, path, "you", other)[0], 200 if group == "typed.test" else 409
                )

    def test_clients_get_no_schema_that_is_not_structural(self):
        self.store("hidden.test", struct(list={"type": "array"}))
        schema = wait_for(
            lambda: self.api.call("GET", "/openapi/v3/apis/hidden.test/v1")[1]["components"][
                "schemas"
            ]["test.hidden.v1.Thing"],
            despite=(TypeError, KeyError),
        )
        self.assertNotIn("list", schema.get("properties", {}))


class Definitions(Case):
    def test_the_status_keeps_observed_generations(self):
        define(self.api, "observed.test", [version("v1", struct())])
        path = f"{DEFINITIONS}/things.observed.test"
        rows = [
            {**row, "observedGeneration": 1}
            for row in conditions(self.api, "observed.test").values()
        ]
        self.api.ok(
            "PATCH", f"{path}/status", {"status": {"observedGeneration": 1, "conditions": rows}}
        )
        self.change_spec("observed.test", names={"shortNames": ["obs"]})
        wait_for(lambda: "shortNames" in self.api.ok("GET", path)["status"]["acceptedNames"])
        status = self.api.ok("GET", path)["status"]
        self.assertEqual(
            {row["observedGeneration"] for row in [status, *status["conditions"]]}, {1}
        )

    def test_a_set_of_collections_causes_one_warning(self):
        sets = struct(
            a={
                "type": "array",
                "x-kubernetes-list-type": "set",
                "items": {"type": "array", "items": STRING},
            }
        )
        body = definition("sets.test", [version("v1", sets)])
        with self.api.open("POST", DEFINITIONS, body) as response:
            self.assertIn('set for items of type \\"array\\" is not', response.headers["Warning"])
        with self.api.open("PATCH", f"{DEFINITIONS}/things.sets.test", {}) as response:
            self.assertEqual((response.status, response.headers["Warning"]), (200, None))

    def test_the_cost_of_a_rule_assumes_a_short_name(self):
        rule = {"rule": "self.metadata.name.contains(self.metadata.generateName)"}
        define(self.api, "cost.test", [version("v1", {**struct(), RULES: [rule]})])

    def test_the_table_shows_scope_and_versions(self):
        versions = [
            version("v2", struct()),
            version("v1", struct()),
            version("v3", struct(), served=False),
        ]
        define(self.api, "table.test", versions)
        table = self.api.ok(
            "GET",
            f"{DEFINITIONS}/things.table.test",
            headers={"Accept": "application/json;as=Table;g=meta.k8s.io;v=v1"},
        )
        cells = dict(
            zip((row["name"] for row in table["columnDefinitions"]), table["rows"][0]["cells"])
        )
        self.assertRegex(cells.pop("Created At"), "Z$")
        self.assertEqual(
            cells,
            {
                "Name": "things.table.test",
                "Scope": "Cluster",
                "Group": "table.test",
                "Versions": "v1(storage),v2",
                "Kind": "Thing",
                "ShortNames": "",
                "Established": True,
            },
        )


if __name__ == "__main__":
    unittest.main(verbosity=2)
