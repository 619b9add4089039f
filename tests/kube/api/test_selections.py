"""Selections that a catalog answers, in each form, against the objects that a whole list has."""
import json
import unittest
from contextlib import closing
from urllib.parse import quote

import test_custom_resources as custom
from rigs.harness import Plane, wait_for
from api.test_read import field, fields, names

SECRETS = "/api/v1/namespaces/default/secrets"
META = "g=meta.k8s.io;v=v1"
METADATA = {"Accept": f"application/json;as=PartialObjectMetadataList;{META}"}
TABLE = {"Accept": f"application/json;as=Table;{META}"}
PROTOBUF = "application/vnd.kubernetes.protobuf"
N_RELEASES = 40
SELECTIONS = {
    "labelSelector=owner=helm,name=r1": lambda i: i == 1,
    f"labelSelector={quote('name in (r3,r30,r31),status!=failed')}": lambda i: i in (3, 31),
    "labelSelector=status!=superseded": lambda i: i % 10 == 0,
    "fieldSelector=type=Opaque": lambda i: i % 7 == 0,
    "": lambda i: True,
}


def release(i):
    labels = {"owner": "helm", "name": f"r{i}", "status": "superseded" if i % 10 else "failed"}
    return {"metadata": {"name": f"r{i}", "labels": labels},
            "type": "helm.sh/release.v1" if i % 7 else "Opaque",
            "stringData": {f"k{n}": "x" * (20_000 if i % 9 else 1) for n in range(1 + i % 3)}}


class Selections(unittest.TestCase):
    define = custom.CustomResources.define
    define_with_webhook = custom.CustomResources.define_with_webhook

    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane())
        cls.api = cls.plane.api
        for i in range(N_RELEASES):
            cls.api.ok("POST", SECRETS, release(i))

    def pages(self, path, headers=None, key="items"):
        found, token = [], ""
        while token is not None:
            page = self.api.ok("GET", f"{path}&limit=5&continue={token}", None, headers)
            found += page[key] or []
            token = page["metadata"].get("continue")
        return found

    def protobuf_names(self, path, shape):
        with closing(self.api.open("GET", path, None, {"Accept": PROTOBUF + shape})) as answer:
            items = fields(field(answer.read()[4:], 2), 2)
        return [field(item, 1, 1).decode() for item in items]

    def test_each_form_shows_the_matches_of_a_whole_list(self):
        whole = self.api.ok("GET", SECRETS)["items"]
        for query, matches in 2 * list(SELECTIONS.items()):
            path = f"{SECRETS}?{query}"
            wanted = [item for item in whole if matches(int(item["metadata"]["name"][1:]))]
            self.assertEqual(self.pages(path), wanted)
            self.assertEqual([item["metadata"] for item in self.pages(path, METADATA)],
                             [item["metadata"] for item in wanted])
            self.assertEqual([(row["cells"][1:3], row["object"]["metadata"])
                              for row in self.pages(path, TABLE, "rows")],
                             [([item["type"], len(item["data"])], item["metadata"])
                              for item in wanted])
            rows = self.api.ok("GET", f"{path}&includeObject=Object", None, TABLE)["rows"]
            self.assertEqual([row["object"]["data"] for row in rows],
                             [item["data"] for item in wanted])
            for shape in "", f";as=PartialObjectMetadataList;{META}":
                self.assertEqual(self.protobuf_names(path, shape), names(wanted))
            with closing(self.api.open("GET", f"{path}&watch=1")) as watch:
                self.assertEqual([json.loads(watch.readline())["object"]["data"] for _ in wanted],
                                 [item["data"] for item in wanted])
        page = self.api.ok("GET", f"{SECRETS}?limit=3", None, METADATA)
        self.assertEqual(page["metadata"]["remainingItemCount"], N_RELEASES - 3)

    def test_a_lookup_sees_each_write_of_another_server_and_older_revisions(self):
        process, other = self.plane.start_apiserver()
        self.addCleanup(process.stop)
        path, seen = f"{SECRETS}?labelSelector=name=new", []
        for i in range(10):
            self.assertEqual(self.api.ok("GET", path)["items"], [])
            made = other.ok("POST", SECRETS,
                            {"metadata": {"name": f"new-{i}", "labels": {"name": "new"}}})
            seen.append(made["metadata"]["resourceVersion"])
            self.assertEqual(names(self.api.ok("GET", path)["items"]), [f"new-{i}"])
            (other if i % 2 else self.api).ok("DELETE", path)
        for i, version in enumerate(seen):
            exact = f"resourceVersion={version}&resourceVersionMatch=Exact"
            then = self.api.ok("GET", f"{path}&{exact}")
            self.assertEqual(names(then["items"]), [f"new-{i}"])

    def test_selectors_and_reads_follow_a_changed_default(self):
        def versions(**mode):
            properties = {"mode": {"type": "string", **mode}, "text": {"type": "string"}}
            column = {"name": "Mode", "type": "string", "jsonPath": ".mode"}
            return [custom.version("v1", properties) | {
                "selectableFields": [{"jsonPath": ".mode"}], "additionalPrinterColumns": [column]}]

        path = self.define("modes.test", versions())
        for i in range(10):
            own = {"mode": "own"} if i else {}
            self.api.ok("POST", path, custom.thing("modes.test", f"t{i}", text="x" * 20_000, **own))
        for default in "a", "b":
            self.api.ok("PATCH", f"{custom.DEFINITIONS}/things.modes.test",
                        {"spec": {"versions": versions(default=default)}})
            wait_for(lambda d=default: self.api.ok("GET", f"{path}/t0").get("mode") == d, default)
            for mode in "a", "b", "a", "b":
                found = self.api.ok("GET", f"{path}?fieldSelector=mode={mode}")["items"]
                self.assertEqual(names(found), ["t0"] if mode == default else [])
                rows = self.api.ok("GET", path, None, TABLE)["rows"]
                self.assertEqual([row["cells"][1] for row in rows], [default] + 9 * ["own"])

    def test_repeated_lists_spare_the_conversion_webhook_and_gets_do_not(self):
        v1, v2 = self.define_with_webhook("spared.test")
        calls = []
        self.webhook.meddle = calls.append
        for cm in 2, 3:
            self.api.ok("PATCH", f"{v1}/a", {"cm": cm})
            calls.clear()
            for _ in range(5):
                self.assertEqual(self.api.ok("GET", v2)["items"][0]["mm"], 10 * cm)
            self.assertEqual(len(calls), 2)
        self.api.ok("GET", f"{v2}/a")
        self.assertEqual(len(calls), 3)


if __name__ == "__main__":
    unittest.main()
