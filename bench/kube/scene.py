"""What a scene of bench/compare-kube works with: one subject, the chosen rows, sample objects."""
import argparse
import fnmatch
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass

from kube.figures import Figures, Row
from kube.planes import Load, Plane

NUMBER = "########"  # pintle-bench-kube replaces it
SETTLE_S = 1
QUICK_DIVISOR = 20


def pod_spec(**fields: object) -> dict[str, object]:
    return {**fields, "containers": [{
        "name": "web", "image": "shop.example/web:1.2.3", "ports": [{"containerPort": 8080}],
        "env": [{"name": "MODE", "value": "production"}, {"name": "REGION", "value": "north"}],
        "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}},
        "readinessProbe": {"httpGet": {"path": "/ready", "port": 8080}},
    }]}


def pod(prefix: str = "web", **fields: object) -> dict[str, object]:
    metadata = {"name": f"{prefix}-{NUMBER}", "labels": {"app": "shop", "tier": "web"}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod_spec(**fields)}


def large_pod(prefix: str = "web", **fields: object) -> dict[str, object]:
    """About 10 kB in the store, with a label of its own."""
    containers: list[object] = [{
        "name": name, "image": f"shop.example/{name}:1", "ports": [{"containerPort": 8000 + n}],
        "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}},
        "readinessProbe": {"httpGet": {"path": "/ready", "port": 8000 + n}},
        "env": [{"name": f"SETTING_NUMBER_{i}", "value": f"value-of-{name}-{i}"}
                for i in range(14)],
    } for n, name in enumerate(("web", "mesh", "logs"))]
    return {"metadata": {"name": f"{prefix}-{NUMBER}", "labels": {"app": f"app-{NUMBER}"}},
            "spec": dict(fields, containers=containers)}


def definition(plural: str, fields: Mapping[str, object]) -> tuple[str, dict[str, object]]:
    """The path and the body that define a kind in the group example.com."""
    schema = {"type": "object", "properties": {"spec": {"type": "object", "properties": fields}}}
    return "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
        "metadata": {"name": f"{plural}.example.com"},
        "spec": {"group": "example.com", "scope": "Namespaced",
                 "names": {"plural": plural, "kind": plural[:-1].capitalize()},
                 "versions": [{"name": "v1", "served": True, "storage": True,
                               "schema": {"openAPIV3Schema": schema}}]}}


@dataclass
class Stage:
    subject: str
    arguments: argparse.Namespace
    figures: Figures
    scene: str = ""  # the name of the one that runs

    @contextmanager
    def plane(self, *flags: str, encrypts: bool = False) -> Iterator[Plane]:
        with Plane(self.subject, self.arguments, flags, encrypts) as plane:
            yield plane
            self.figures.slow_turns += [f"{self.subject}: scene {self.scene}: {turn}"
                                        for turn in plane.slow_turns()]

    def wanted(self, *names: str) -> list[str]:
        return [name for name in names
                if any(fnmatch.fnmatch(name, pattern) for pattern in self.arguments.only)]

    def sized(self, count: int) -> int:
        return max(count // QUICK_DIVISOR, 1) if self.arguments.quick else count

    def sizes(self, usual: int) -> list[int]:
        return [self.sized(usual), self.sized(10 * usual)]

    def fill_to_sizes(self, plane: Plane, path: str, body: object, usual: int) -> Iterator[int]:
        """Yields each size when the collection has it, and the plane is at rest."""
        present = 0
        for size in self.sizes(usual):
            plane.fill(path, body, size - present, first=present)
            plane.rest()
            yield (present := size)

    def add(self, title: str, unit: str, value: float) -> None:
        self.figures.add(Row(title, unit), self.subject, value)

    def add_load(self, title: str, unit: str, load: Load) -> None:
        rate = load.done / load.seconds
        self.add(title, unit, 1000 / rate if unit == "ms" else rate)
        if self.arguments.cpu:
            self.add(f"{title}: processor time", "us", load.cpu_seconds / load.done * 1e6)
