"""Random values of the forms that Kubernetes objects hold."""
import base64
import random
import time
import uuid
from collections.abc import Callable
from typing import Any

Object = dict[str, Any]

WORDS = """admin agent api app auth backend backup batch cache catalog client cluster collector
    config controller core dashboard data database default dns driver events exporter frontend
    gateway health http https ingress internal jobs leader logs main manager metrics monitor network
    node operator platform plugin primary production proxy queue reader registry replica runner
    scheduler search secret server service sidecar staging storage sync system test tls web webhook
    worker""".split()
REGISTRIES = ["docker.io/library", "docker.io", "ghcr.io", "quay.io", "gcr.io", "registry.k8s.io"]
SUFFIX_LETTERS = "bcdfghjklmnpqrstvwxz2456789"
FIRST_SECOND, LAST_SECOND = 1_760_000_000, 2_080_000_000


class Chance(random.Random):
    def often(self, share: float = 0.5) -> bool:
        return self.random() < share

    def some(self, share: float, fields: Object) -> Object:
        return {name: value for name, value in fields.items() if self.often(share)}

    def several(self, most: int, make: Callable[[], Any]) -> list[Any]:
        return [make() for _ in range(self.randint(1, most))]

    def word(self) -> str:
        """Half of the words are made up, because no dictionary knows a user's names."""
        if self.often():
            return self.choice(WORDS)
        return "".join(self.choice("bcdfgklmnprstv") + self.choice("aeiou")
                       for _ in range(self.randint(2, 4)))

    def name(self) -> str:
        return "-".join(self.several(2, self.word))

    def suffix(self, length: int = 5) -> str:
        return "".join(self.choices(SUFFIX_LETTERS, k=length))

    def namespace(self) -> str:
        return self.choice(["default", "kube-system", self.name(), self.name(), self.name()])

    def uid(self) -> str:
        return str(uuid.UUID(bytes=self.randbytes(16), version=4))

    def digest(self) -> str:
        return self.randbytes(32).hex()

    def base64(self, n_bytes: int) -> str:
        return base64.b64encode(self.randbytes(n_bytes)).decode()

    def time(self) -> str:
        seconds = self.randrange(FIRST_SECOND, LAST_SECOND)
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))

    def micro_time(self) -> str:
        return f"{self.time()[:-1]}.{self.randrange(10**6):06}Z"

    def address(self) -> str:
        network = self.choice([f"10.{self.randrange(256)}", "10.244", "192.168", "172.18"])
        return f"{network}.{self.randrange(256)}.{self.randrange(1, 255)}"

    def port(self) -> int:
        return self.choice([80, 443, 8080, 8081, 8443, 9090, 9443, self.randrange(1024, 20000)])

    def version(self) -> str:
        return f"{self.randrange(4)}.{self.randrange(40)}.{self.randrange(10)}"

    def image(self) -> str:
        return f"{self.choice(REGISTRIES)}/{self.word()}/{self.name()}:v{self.version()}"

    def path(self) -> str:
        top = self.choice(["/etc", "/var/lib", "/var/run", "/var/log", "/tmp", "/usr/local/bin"])
        return "/".join([top, *self.several(2, self.word)])

    def cpu(self) -> str:
        return self.choice(["10m", "50m", "100m", "200m", "250m", "500m", "1", "2"])

    def memory(self) -> str:
        return self.choice(["64Mi", "100Mi", "128Mi", "256Mi", "512Mi", "1Gi", "2Gi"])

    def labels(self, name: str) -> dict[str, str]:
        if self.often(0.3):
            return {self.choice(["app", "k8s-app", "name"]): name,
                    **self.some(0.3, {"component": self.word(), "tier": self.word()})}
        return {"app.kubernetes.io/name": name, **self.some(0.65, {
            "app.kubernetes.io/component": self.word(), "app.kubernetes.io/instance": self.name(),
            "app.kubernetes.io/part-of": self.name(), "app.kubernetes.io/version": self.version()}),
            **({"app.kubernetes.io/managed-by": "Helm", "helm.sh/chart": f"{name}-{self.version()}"}
               if self.often(0.4) else {})}

    def metadata(self, name: str, namespace: str | None = None, **more: Any) -> Object:
        return {"name": name, **({"namespace": namespace} if namespace else {}), "uid": self.uid(),
                "creationTimestamp": self.time(), **more}

    def owner(self, api_version: str, kind: str, name: str) -> list[Object]:
        return [{"apiVersion": api_version, "kind": kind, "name": name, "uid": self.uid(),
                 "controller": True, "blockOwnerDeletion": True}]
