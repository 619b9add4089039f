"""Generated CEL gets the verdicts and estimates of upstream's libraries.

tests/interop/kube/cel/run builds the judge and starts this file.
"""
import collections
import json
import os
import random
import re
import subprocess
import unittest

from rigs.cel_grammar import RULES, Grammar, draw_resource, draw_ruled_schema, table
from rigs.definitions import DEFINITIONS, definition, struct, version
from rigs.harness import PINTLE_KUBE, Plane
from seed import SEED

JUDGE = os.environ["PINTLE_CEL_JUDGE"]
OURS = os.path.join(os.path.dirname(PINTLE_KUBE), "cel-evaluate")
SIZE = int(os.environ.get("PINTLE_CASES", 1500))
RULE_LIMIT = 10_000_000
EXACT_UP_TO = 2 ** 50  # upstream computes with floats
NOT_COMPILED = re.compile(" failed: |must evaluate")
DEVICE = {"device.driver": "str", "device.allowMultipleAllocations": "bool",
          "device.attributes": "M:M:dyn", "device.attributes['d']": "M:dyn",
          "device.attributes['d'].model": "str", "device.attributes['d']['n']": "int",
          "device.attributes.d.version": "ver", "device.attributes['d'].on": "bool",
          "device.capacity['d']": "M:qty", "device.capacity['d'].memory": "qty"}
ADMISSION = {"object.spec": "spec", "request.name": "str", "request.userInfo.groups": "L:str",
             "request.userInfo.extra": "M:L:str", "namespaceObject.metadata.labels": "M:str",
             "request.namespace": "str", "request.dryRun": "bool", "oldObject": "dyn"}
BINDING = table("A cel.bind(v, <A>, «v (<bool>?v:<A>)») ; cel.bind(v, <L:A>, v[0])")
AUTHORIZER = table("""
bool authorizer.«path(<str>) requestResource group(<str>).resource(<str>)».check(<str>).allowed()
str  authorizer.requestResource.«name namespace labelSelector»(<str>).check('get').«reason error»()
""")


def ask(program, kind, questions):
    lines = "".join(json.dumps({kind: each}) + "\n" for each in questions)
    done = subprocess.run(program, input=lines, stdout=subprocess.PIPE, text=True, check=True)
    return [json.loads(line) for line in done.stdout.splitlines()]


def cost_of(answer):
    return None if answer.get("causes") else min(answer["cost"], EXACT_UP_TO)


def gist(answer):
    """The fields with causes. A message about cost counts whole, with its factor. If a rule does
    not compile, only upstream goes on to complain about its use of oldSelf."""
    causes = answer["causes"] or []
    broken = {field for field, message in causes if NOT_COMPILED.search(message)}
    return sorted({(field, message if "budget" in message else message.split(":")[0])
                   for field, message in causes if "contributed to" not in message
                   and not (field.endswith(".optionalOldSelf")
                            and field.replace(".optionalOldSelf", ".rule") in broken)})


def category(answer):
    text = str(answer["causes"])
    return ("accepted" if not answer["causes"] else "panic" if "panic: " in text
            else "not compiled" if NOT_COMPILED.search(text)
            else "too costly" if "budget" in text else "otherwise refused")


class Verdicts(unittest.TestCase):
    def setUp(self):
        self.rng = random.Random(f"{SEED} {self.id()}")

    def compare(self, kind, questions, ours, view):
        theirs = ask(JUDGE, kind, questions)
        different = []
        for question, our, their in zip(questions, ours, theirs, strict=True):
            if not our.get("causes") if category(their) == "panic" else view(our) != view(their):
                shown = re.findall(r'"(?:rule|messageE\w+)": (".*?")[,}]', json.dumps(question))
                different.append(f"{' '.join(shown) or question}\n ours {our}\n upstream {their}")
        counts = collections.Counter(map(category, theirs))
        print(f"seed {SEED}, {kind}: {len(different)} of {len(theirs)} differ; {dict(counts)}")
        if different:
            self.fail("the shortest:\n" + "\n".join(sorted(different, key=len)[:12]))
        return counts

    def dry_runs(self, path, bodies):
        with Plane() as plane:
            for body in bodies:
                status, answer = plane.api.call("POST", f"{path}?dryRun=All", body)
                self.assertIn(status, (201, 422), answer)
                causes = answer["details"]["causes"] if status == 422 else []
                yield {"causes": [(each["field"], each["message"]) for each in causes]}

    def compare_definitions(self, schemas):
        bodies = [definition("cel.test", [version("v1", schema)]) for schema in schemas]
        return self.compare("definition", bodies, list(self.dry_runs(DEFINITIONS, bodies)), gist)

    def expressions(self, count, variables, forms=None):
        return [Grammar(self.rng, self.rng.choice([0, 0, 0.1]), forms).expression("bool", variables)
                for _ in range(count)]

    def resources(self, count):
        return [{**draw_resource(self.rng, 0.1), RULES: [{"rule": rule}]}
                for rule in self.expressions(count, {"self": "root"})]

    def test_definitions(self):
        counts = self.compare_definitions(draw_ruled_schema(self.rng) for _ in range(SIZE))
        for each in "accepted", "not compiled", "too costly":
            self.assertGreater(counts[each], SIZE / 10, each)

    def test_definitions_on_both_sides_of_a_limit(self):
        """A list has as many items as a rule can afford, or one more. Eleven copies of a rule reach
        the limit of the whole schema first."""
        resources, schemas = self.resources(SIZE // 3), []
        for resource, answer in zip(resources, ask(JUDGE, "schema", resources)):
            if 0 < answer["cost"] <= RULE_LIMIT:
                copies, limit = self.rng.choice([(1, RULE_LIMIT)] * 4 + [(11, 10 * RULE_LIMIT)])
                items = {**resource, "x-kubernetes-embedded-resource": True,
                         RULES: resource[RULES] * copies}
                most = limit // (copies * answer["cost"])
                schemas += [struct(list={"type": "array", "items": items, "maxItems": n})
                            for n in (most, most + 1)]
        counts = self.compare_definitions(schemas)
        self.assertEqual(counts, {"accepted": len(schemas) / 2, "too costly": len(schemas) / 2})

    def test_estimates_of_rules(self):
        schemas = self.resources(SIZE)
        self.compare("schema", schemas, ask(OURS, "schema", schemas), cost_of)

    def test_estimates_of_device_selectors(self):
        selectors = self.expressions(SIZE, DEVICE, BINDING)
        self.compare("selector", selectors, ask(OURS, "selector", selectors), cost_of)

    def test_conditions_of_policies(self):
        conditions = self.expressions(SIZE, ADMISSION, AUTHORIZER)
        rule = {name: ["*"] for name in ("apiGroups", "apiVersions", "operations", "resources")}
        bodies = [{"metadata": {"name": "a"}, "spec": {
            "matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "true"}],
            "matchConditions": [{"name": "a", "expression": each}]}} for each in conditions]
        path = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
        self.compare("condition", conditions, list(self.dry_runs(path, bodies)),
                     lambda answer: not answer["causes"])


if __name__ == "__main__":
    unittest.main()
