"""Lists with a small result among many objects, which upstream answers from its watch cache."""
import base64
import os
from typing import Any

from kube.planes import Failure, Plane
from kube.scene import NUMBER, Stage, definition, large_pod

RELEASES, RELEASE_BYTES = 200, 130_000
PODS, CUSTOM_OBJECTS = 500, 200
PAGE = 500
METADATA = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
TABLE = "application/json;as=Table;g=meta.k8s.io;v=v1"


def release() -> dict[str, object]:
    labels = {"owner": "helm", "name": f"r{NUMBER}", "status": "deployed"}
    return {"metadata": {"name": f"sh.helm.release.v1.r{NUMBER}.v1", "labels": labels},
            "type": "helm.sh/release.v1",
            "data": {"release": base64.b64encode(os.urandom(RELEASE_BYTES * 3 // 4)).decode()}}


def add_list(stage: Stage, plane: Plane, title: str, path: str, n_items: int,
             accept: str = "application/json") -> None:
    def fetch() -> None:
        answer = plane.request("GET", path, accept=accept)
        if (found := len(answer.get("items") or answer.get("rows") or [])) != n_items:
            raise Failure(f"{path} has {found} items, not {n_items}")
    stage.add(title, "CPU ms", plane.cost_ms(fetch, 5 if n_items > 100 else 25))


def helm(stage: Stage) -> None:
    with stage.plane(encrypts=True) as plane:
        path = f"{plane.add_namespace('shop')}/secrets"
        plane.request("POST", path, {"metadata": {"name": "login"}, "type": "example.com/login"})
        for size in stage.fill_to_sizes(plane, path, release(), RELEASES):
            among = f"among {size:,} encrypted Helm releases"
            add_list(stage, plane, f"{among}: one by label",
                     f"{path}?labelSelector=owner%3Dhelm,name%3Dr00000001", 1)
            add_list(stage, plane, f"{among}: a Secret by type",
                     f"{path}?fieldSelector=type%3Dexample.com/login", 1)
            add_list(stage, plane, f"{among}: the metadata of all", path, size + 1, METADATA)
            add_list(stage, plane, f"{among}: the table of all", path, size + 1, TABLE)
        plane.start_control(controllers=True)
        plane.insist(
            lambda: plane.request("GET", "/api/v1/namespaces/shop/configmaps/kube-root-ca.crt"))
        plane.rest()
        stage.add(f"{among}: own memory with the controllers", "MiB", plane.memory_mib("RssAnon"))


def walk_pages(plane: Plane, path: str) -> None:
    token = ""
    while token := plane.request("GET", f"{path}?limit={PAGE}&continue={token}",
                                 accept=TABLE)["metadata"].get("continue"):
        pass


def pods(stage: Stage) -> None:
    with stage.plane() as plane:
        path = f"{plane.add_namespace('shop')}/pods"
        for size in stage.fill_to_sizes(plane, path, large_pod(nodeName="worker"), PODS):
            among = f"among {size:,} pods of 10 kB"
            add_list(stage, plane, f"{among}: one by label",
                     f"{path}?resourceVersion=0&labelSelector=app%3Dapp-00000001", 1)
            add_list(stage, plane, f"{among}: none by phase",
                     f"{path}?resourceVersion=0&fieldSelector=status.phase%3DFailed", 0)
            add_list(stage, plane, f"{among}: none by a label that is absent",
                     f"{path}?labelSelector=!app", 0)
            add_list(stage, plane, f"{among}: count with limit=1", f"{path}?limit=1", 1)
            stage.add(f"{among}: the table of all, in pages", "CPU ms",
                      plane.cost_ms(lambda: walk_pages(plane, path), 3))


def custom_objects(stage: Stage) -> None:
    rule = {"type": "object", "properties": {"host": {"type": "string"},
                                             "port": {"type": "integer"}}}
    fields = {"mode": {"type": "string", "default": "on"},
              "rules": {"type": "array", "items": rule}}
    gate: dict[str, Any] = {
        "apiVersion": "example.com/v1", "kind": "Gate",
        "metadata": {"name": f"gate-{NUMBER}", "labels": {"app": f"app-{NUMBER}"}},
        "spec": {"rules": [{"host": f"h{n}.example.com", "port": n} for n in range(100)]}}
    path = "/apis/example.com/v1/namespaces/default/gates"
    with stage.plane() as plane:
        plane.request("POST", *definition("gates", fields))
        plane.insist(lambda: plane.request("GET", path))
        for size in stage.fill_to_sizes(plane, path, gate, CUSTOM_OBJECTS):
            among = f"among {size:,} custom objects with a default"
            add_list(stage, plane, f"{among}: one by label",
                     f"{path}?labelSelector=app%3Dapp-00000001", 1)
            add_list(stage, plane, f"{among}: all", path, size)
