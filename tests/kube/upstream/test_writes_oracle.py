"""Seeded random writes go to our API server and to upstream's. The answers have to agree.

PINTLE_SEEDS=FIRST-LAST chooses other seeds: at most 250, as each one takes an address.
"""
import difflib
import json
import os
import random
import re
import unittest

from rigs.harness import Plane, upstream

FIRST, LAST = map(int, os.environ.get("PINTLE_SEEDS", "1-2").split("-"))
WRITES_PER_OBJECT = 10
MEDIA = {"apply": "apply-patch+yaml", "merge": "merge-patch+json",
         "strategic": "strategic-merge-patch+json", "put": "json"}
VOLATILE = {"uid", "resourceVersion", "creationTimestamp", "deletionTimestamp", "time", "nodePort",
            "healthCheckNodePort"}


class Maker(random.Random):
    """Objects from so few names and values that managers often meet."""

    def some(self, **fields):
        return {name: value for name, value in fields.items() if self.random() < 0.4}

    def several(self, values):
        return self.sample(list(values), self.randint(0, len(values)))

    def strings(self):
        return {key: self.choice("112") for key in self.several("abc")}

    def container(self, name):
        return {"name": name, "image": self.choice("iiij"), **self.some(
            args=self.several("xy"),
            env=[{"name": n, **self.some(value=self.choice("12"))} for n in self.several("ABCDE")],
            ports=[{"containerPort": port, **self.some(protocol=self.choice(["TCP", "UDP"]))}
                   for port in self.several([80, 443])],
            resources=self.some(limits=self.some(cpu=self.choice(["0.5", "500m", 1]))),
            securityContext=self.some(runAsUser=self.randint(0, 1)), tty=self.random() < 0.5)}

    def deployment(self):
        pod = {"containers": [self.container(name) for name in self.several("cde") or "c"],
               **self.some(nodeSelector=self.strings(),
                           volumes=[{"name": n, "emptyDir": {}} for n in self.several("vw")])}
        spec = {"selector": {"matchLabels": {"app": "a"}},
                "template": {"metadata": {"labels": {"app": "a", **self.strings()}}, "spec": pod},
                **self.some(replicas=self.randint(0, 2), strategy=self.choice([{}, None]))}
        conditions = [{"type": name, "status": self.choice("TF")} for name in self.several("XYZ")]
        return "apps/v1", "Deployment", {"spec": spec, **self.some(
            status=self.some(replicas=self.randint(0, 2), conditions=conditions))}

    def service(self):
        ports = [{"name": f"p{port}", "port": port, **self.some(targetPort=self.choice([1, "x"]))}
                 for port in self.several([53, 80, 443]) or [80]]
        return "v1", "Service", {"spec": {"ports": ports, **self.some(
            type=self.choice(["ClusterIP", "NodePort", "LoadBalancer"]),
            selector=self.strings(), sessionAffinity=self.choice(["None", "ClientIP"]),
            externalTrafficPolicy=self.choice(["Local", None]),
            ipFamilyPolicy=self.choice(["SingleStack", "PreferDualStack"]))}}

    def autoscaler(self):
        spec = {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "d"},
                "maxReplicas": self.randint(3, 4), **self.some(minReplicas=self.randint(1, 2))}
        return self.choice(["autoscaling/v1", "autoscaling/v2"]), "HorizontalPodAutoscaler", {
            "spec": spec}

    def add_directives(self, value):
        """Orders and shortens the lists of variables, as kubectl's patches do."""
        for container in value["spec"].get("template", {}).get("spec", {}).get("containers", []):
            named = [{"name": variable["name"]} for variable in container.get("env", [])]
            if named and self.random() < 0.5:
                container["$setElementOrder/env"] = named
            for name in self.several("AB") if named else []:
                if {"name": name} not in named:
                    container["env"].append({"name": name, "$patch": "delete"})

    def write(self, make, name, first):
        version, kind, content = make(self)
        metadata = self.some(labels=self.strings(), annotations=self.strings(),
                             finalizers=[f"example.com/{n}" for n in self.several("abc")])
        body = {"apiVersion": version, "kind": kind, "metadata": {"name": name, **metadata},
                **content}
        path = f"/api{'s' * ('/' in version)}/{version}/namespaces/default/{kind.lower()}s"
        query = f"?fieldManager={self.choice(['one', 'two', 'three'])}"
        verb = self.choice(["apply", "put"] if first else ["apply", "apply", "apply", *MEDIA])
        if first and verb == "put":
            return "POST", path + query, body
        if self.random() < 0.02:
            policy = self.choice(["Orphan", "Foreground", "Background"])
            return "DELETE", f"{path}/{name}?propagationPolicy={policy}"
        if verb == "strategic":
            self.add_directives(body)
        query += "&force=true" * (verb == "apply" and self.random() < 0.7)
        path += f"/{name}" + "/status" * (kind == "Deployment" and self.random() < 0.15)
        return ("PUT" if verb == "put" else "PATCH", path + query, body,
                {"Content-Type": f"application/{MEDIA[verb]}"})


def comparable(value, key=""):
    """Without what differs from run to run. Managers are ordered by time, so they are sorted."""
    if key in VOLATILE:
        return "..."
    if isinstance(value, dict):
        if value.get("kind") == "HorizontalPodAutoscaler" and "metadata" in value:
            value["metadata"].pop("generation", None)  # upstream counts it since 1.37
        return {name: comparable(member, name) for name, member in sorted(value.items())}
    if isinstance(value, list):
        elements = [comparable(element) for element in value]
        if key == "causes":  # before 1.37, upstream repeats some
            return sorted(set(map(str, elements)))
        return sorted(elements, key=str) if key == "managedFields" else elements
    if isinstance(value, str):
        return re.sub(r"10\.0\.0\.\d+|\b3\d{4}\b", "...", value)
    return value


class Oracle(unittest.TestCase):
    def compare(self, apis, make, seed):
        maker, exists, history = Maker(seed), False, []
        for _ in range(WRITES_PER_OBJECT):
            request = maker.write(make, f"o{seed}", not exists)
            history.append(str(request))
            ours, theirs = (comparable(list(api.call(*request))) for api in apis)
            if ours != theirs:
                texts = (json.dumps(answer, indent=1).splitlines() for answer in (ours, theirs))
                self.fail("\n".join([*history, *difflib.unified_diff(*texts, lineterm="")]))
            exists = exists or theirs[0] == 201

    def test_random_writes_get_the_same_answers(self):
        program = upstream("kube-apiserver")
        with Plane() as ours, Plane(serve=False) as theirs:
            real = theirs.start_apiserver(["--endpoint-reconciler-type=none"], [program])[1]
            for seed in range(FIRST, LAST + 1):
                for make in Maker.deployment, Maker.service, Maker.autoscaler:
                    with self.subTest(make.__name__, seed=seed):
                        self.compare([ours.api, real], make, seed)


if __name__ == "__main__":
    unittest.main()
