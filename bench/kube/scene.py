"""What a scene of bench/compare-kube works with: one subject, the chosen rows, sample objects."""
import argparse
import fnmatch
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


@dataclass
class Stage:
    subject: str
    arguments: argparse.Namespace
    figures: Figures

    def plane(self, *flags: str) -> Plane:
        return Plane(self.subject, self.arguments, flags)

    def wanted(self, *names: str) -> list[str]:
        return [name for name in names
                if any(fnmatch.fnmatch(name, pattern) for pattern in self.arguments.only)]

    def sized(self, count: int) -> int:
        return max(count // QUICK_DIVISOR, 1) if self.arguments.quick else count

    def add(self, title: str, unit: str, value: float) -> None:
        self.figures.add(Row(title, unit), self.subject, value)

    def add_load(self, title: str, unit: str, load: Load) -> None:
        rate = load.done / load.seconds
        self.add(title, unit, 1000 / rate if unit == "ms" else rate)
        if self.arguments.cpu:
            self.add(f"{title}: processor time", "us", load.cpu_seconds / load.done * 1e6)
