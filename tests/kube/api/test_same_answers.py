"""Two ways to the same object give the same answer: lists and gets, versions, old schemas."""
import json
import random
import unittest

from rigs.definitions import (DEFINITIONS, INTEGER, STRING, apply, define, put_into_store, struct,
                              thing, version)
from rigs.harness import SEED, Plane
from rigs.raw_store import RawStore

CORE = "/api/v1/namespaces/default"
TABLE = {"Accept": "application/json;as=Table;g=meta.k8s.io;v=v1"}
BLOCK = struct(port={**INTEGER, "default": 9090}, word=STRING)
SPEC = struct(
    size={**INTEGER, "default": 1}, block=BLOCK, nested=struct(inner=BLOCK),
    byName={"type": "object", "additionalProperties": BLOCK},
    rows={"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"],
          "items": {**struct(name=STRING, block=BLOCK), "required": ["name"]}})


def draw(dice, schema):
    if "items" in schema:
        return [{**draw(dice, schema["items"]), "name": name}
                for name in dice.sample("ab", dice.randint(1, 2))]
    if schema["type"] != "object":
        return dice.randrange(3) if schema["type"] == "integer" else dice.choice("xy")
    members = schema.get("properties") or dict.fromkeys("ab", schema["additionalProperties"])
    return {key: draw(dice, below) for key, below in members.items() if dice.random() < 0.5}


class SameAnswers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane())
        cls.api = cls.plane.api

    def row(self, path):
        table = self.api.ok("GET", path, headers=TABLE)
        cells = zip(table["columnDefinitions"], table["rows"][0]["cells"])
        return {column["name"]: cell for column, cell in cells if column["name"] != "Age"}

    def test_a_large_object_has_the_same_row_in_a_list_and_alone(self):
        large = "abcd" * 8000
        columns = [{"name": "Size", "type": "integer", "jsonPath": ".size"}]
        schema = struct(size=INTEGER, word={**STRING, "description": large})
        path = define(self.api, "rows.test", [
            version("v1", schema, additionalPrinterColumns=columns),
            version("v2", schema, served=False)],
            names={"plural": "things", "kind": "Thing", "shortNames": ["th"]})
        self.api.ok("POST", path.removesuffix("/a"), thing(path, size=3, word=large))
        content = {"metadata": {"name": "a"}, "data": {"x": large, "y": ""}}
        self.api.ok("POST", f"{CORE}/secrets", content)
        self.api.ok("POST", f"{CORE}/configmaps", {**content, "binaryData": {"z": large}})
        for alone in (f"{DEFINITIONS}/things.rows.test", path, f"{CORE}/secrets/a",
                      f"{CORE}/configmaps/a"):
            listed = "?fieldSelector=metadata.name=".join(alone.rsplit("/", 1))
            self.assertEqual(self.row(listed), self.row(alone))

    def test_with_equal_schemas_the_version_of_a_manifest_does_not_matter(self):
        names = ("v1", "v2", "v3")
        define(self.api, "equal.test", [version(name, struct(spec=SPEC)) for name in names])
        dice = random.Random(SEED)

        def outcome(api_version, name, manager, spec):
            path = f"/apis/equal.test/{api_version}/things/{name}"
            status, answer = apply(self.api, path, manager, thing(path, spec=spec), force=True)
            return status, answer.get("spec")

        for number in range(30):
            first = draw(dice, SPEC) if number > 0 else {"block": {}}
            steps = [("me", first), ("me", first), ("other", draw(dice, SPEC)), ("me", first),
                     ("me", draw(dice, SPEC))]
            for index, step in enumerate(steps):
                expected = outcome("v1", f"one-{number}", *step)
                if expected[0] == 422 and index > 1:  # as upstream, for a block that it empties
                    break
                self.assertEqual(outcome(names[index % 3], f"many-{number}", *step), expected,
                                 f"seed {SEED}: {steps[:index + 1]}")

    def test_a_value_that_an_earlier_schema_let_pass_is_pruned(self):
        path = define(self.api, "late.test", [version("v1", struct(spec=struct(size=INTEGER)))])
        things, key = path.removesuffix("/a"), "late.test/things/a"
        made = self.api.ok("POST", things, thing(path, spec={"size": 1}))
        value = RawStore(self.plane.endpoints[0]).get(key)
        self.assertIn(b'{"size":1}', value)
        put_into_store(self.plane, key, value.replace(b'{"size":1}', b'{"gone":1,"size":2}'))
        watch = f"{things}?watch=true&resourceVersion={made['metadata']['resourceVersion']}"
        with self.api.open("GET", watch) as events:
            for read in (json.loads(events.readline())["object"], self.api.ok("GET", path),
                         self.api.ok("GET", things)["items"][0]):
                self.assertEqual(read["spec"], {"size": 2})


if __name__ == "__main__":
    unittest.main()
