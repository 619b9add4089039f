"""One change beside many objects that the scheduler or a controller could walk for it."""
import functools
import itertools
import json
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from kube.cluster_scenes import NODE, NODES_START_READY, deployment
from kube.planes import Plane
from kube.scene import NUMBER, Stage, definition, large_pod, pod, pod_spec
from kube.webhook import mutating_webhook

HOME = "/api/v1/namespaces/default"
APPS = "/apis/apps/v1/namespaces/default"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
ROLES = "/apis/rbac.authorization.k8s.io/v1/clusterroles"
DISKS, CLAIMS, DAEMON_SETS, CHANGES, FIGHT_S = 4, 8, 5, 5, 15
ONCE: dict[str, Any] = {"storageClassName": "disk", "accessModes": ["ReadWriteOnce"]}
CLAIM = {"metadata": {"name": f"claim-{NUMBER}"},
         "spec": {**ONCE, "resources": {"requests": {"storage": "1Gi"}}}}


@contextmanager
def whole_plane(stage: Stage, limited: bool = False) -> Iterator[Plane]:
    with stage.plane(NODES_START_READY) as plane:
        plane.start_control(controllers=True, limited=limited)
        plane.insist(lambda: plane.request("GET", f"{HOME}/configmaps/kube-root-ca.crt"))
        yield plane


def add_changes(stage: Stage, plane: Plane, title: str, change: Callable[[int], object]) -> None:
    """What a change costs with all that follows from it, and about 0.4 s of idling."""
    def make_all() -> None:
        for number in range(CHANGES):
            change(number)
            time.sleep(0.3)
        plane.rest()
    plane.rest()
    stage.add(title, "CPU ms", plane.cost_ms(make_all) / CHANGES)


def join(plane: Plane, first: int, number: int) -> None:
    plane.fill("/api/v1/nodes", NODE, 1, first=first + number)


def volume(disk: int, **spec: Any) -> dict[str, object]:
    return {"metadata": {"name": f"disk-{disk}-{NUMBER}"},
            "spec": {**ONCE, "capacity": {"storage": "100Gi"}, **spec}}


def all_bound(plane: Plane) -> bool:
    claims = plane.request("GET", f"{HOME}/persistentvolumeclaims")["items"]
    return all(claim["spec"].get("volumeName") for claim in claims)


def await_new_namespace(plane: Plane, name: str) -> float:
    """Seconds until the controllers have made its service account."""
    with plane.watch(f"/api/v1/namespaces/{name}/serviceaccounts?watch=1") as (events, _):
        started = time.monotonic()
        plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        events.readline()
        return time.monotonic() - started


def local_volumes(stage: Stage) -> None:
    host = {"key": "kubernetes.io/hostname", "operator": "In", "values": [f"node-{NUMBER}"]}
    affinity = {"required": {"nodeSelectorTerms": [{"matchExpressions": [host]}]}}
    mount = {"name": "data", "persistentVolumeClaim": {"claimName": f"claim-{NUMBER}"}}
    for size in stage.sizes(100):
        with whole_plane(stage) as plane:
            plane.request("POST", "/apis/storage.k8s.io/v1/storageclasses", {
                "metadata": {"name": "disk"}, "provisioner": "kubernetes.io/no-provisioner",
                "volumeBindingMode": "WaitForFirstConsumer"})
            plane.fill("/api/v1/nodes", NODE, size)
            for disk in range(DISKS):
                plane.fill("/api/v1/persistentvolumes",
                           volume(disk, local={"path": f"/{disk}"}, nodeAffinity=affinity), size)
            plane.fill(f"{HOME}/persistentvolumeclaims", CLAIM, min(CLAIMS, size))
            plane.rest()
            started, waits = time.monotonic(), list[float]()
            plane.fill(f"{HOME}/pods", pod(volumes=[mount]), min(CLAIMS, size))
            while not waits or not all_bound(plane):
                waits.append(await_new_namespace(plane, f"probe-{len(waits)}"))
                time.sleep(0.05)
            title = f"{CLAIMS} pods with local volumes on {size:,} nodes"
            stage.add(f"{title}: all are bound", "s", time.monotonic() - started)
            stage.add(f"{title}: longest wait of a new namespace", "ms", max(waits) * 1000)


def static_volumes(stage: Stage) -> None:
    for size in stage.sizes(100):
        with whole_plane(stage) as plane:
            plane.fill("/api/v1/persistentvolumes", volume(0, hostPath={"path": "/data"}), size)
            plane.rest()
            before = plane.cpu_seconds()
            plane.fill(f"{HOME}/persistentvolumeclaims", CLAIM, size)
            plane.rest()
            while not all_bound(plane):
                plane.rest()
            stage.add(f"bind one of {size:,} static volumes", "CPU ms",
                      (plane.cpu_seconds() - before) * 1000 / size)


def pending_pods(stage: Stage) -> None:
    with whole_plane(stage) as plane:
        plane.fill("/api/v1/nodes", NODE, 1)
        waiting = large_pod(nodeSelector={"pool": "gpu"})
        for size in stage.fill_to_sizes(plane, f"{HOME}/pods", waiting, 300):
            last = f"{HOME}/pods/web-{size - 1:08}"
            while not plane.request("GET", last)["status"].get("conditions"):
                plane.rest()
            add_changes(stage, plane, f"a node joins beside {size:,} pods that fit nowhere",
                        functools.partial(join, plane, size))


def daemon_sets(stage: Stage) -> None:
    with whole_plane(stage) as plane:
        labels = {"app": f"agent-{NUMBER}"}
        plane.fill(f"{APPS}/daemonsets", {"metadata": {"name": labels["app"]}, "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod_spec()}}}, DAEMON_SETS)
        for size in stage.fill_to_sizes(plane, "/api/v1/nodes", NODE, 50):
            add_changes(stage, plane, f"a node joins {size:,} with {DAEMON_SETS} DaemonSets",
                        functools.partial(join, plane, 1000 * size))


def complete_job(plane: Plane) -> None:
    """Each pod succeeds as soon as it exists."""
    path = f"{HOME}/pods?watch=1&fieldSelector=status.phase%3DPending&timeoutSeconds=2"
    done: set[str] = set()
    while "completionTime" not in plane.request("GET", f"{JOBS}/work")["status"]:
        with plane.watch(path) as (events, _):
            while line := events.readline():
                name = json.loads(line)["object"]["metadata"].get("name")
                if name and name not in done:
                    done.add(name)
                    plane.request("PATCH", f"{HOME}/pods/{name}/status",
                                  {"status": {"phase": "Succeeded"}})


def job(stage: Stage) -> None:
    template = {"spec": pod_spec(restartPolicy="Never", nodeName="node-00000000")}
    for size in stage.sizes(300):
        with whole_plane(stage) as plane:
            plane.fill("/api/v1/nodes", NODE, 1)
            before = plane.cpu_seconds()
            plane.request("POST", JOBS, {
                "metadata": {"name": "work"},
                "spec": {"completions": size, "parallelism": 100, "template": template}})
            complete_job(plane)
            plane.rest()
            stage.add(f"one pod of a Job of {size:,}", "CPU ms",
                      (plane.cpu_seconds() - before) * 1000 / size)


def cluster_roles(stage: Stage) -> None:
    role = {"metadata": {"name": f"role-{NUMBER}"},
            "rules": [{"verbs": ["get"], "apiGroups": [""], "resources": [f"things{NUMBER}"]}]}
    numbers = itertools.count(1_000_000)
    with whole_plane(stage) as plane:
        for size in stage.fill_to_sizes(plane, ROLES, role, 500):
            add_changes(stage, plane, f"a ClusterRole beside {size:,}",
                        lambda _: plane.fill(ROLES, role, 1, first=next(numbers)))


def quota(stage: Stage) -> None:
    numbers, bound = itertools.count(1_000_000), pod(nodeName="node-00000000")
    with whole_plane(stage) as plane:
        plane.fill("/api/v1/nodes", NODE, 1)
        for size in stage.fill_to_sizes(plane, f"{HOME}/pods", bound, 500):
            plane.request("POST", f"{HOME}/resourcequotas",
                          {"metadata": {"name": "all"}, "spec": {"hard": {"pods": "1M"}}})
            add_changes(stage, plane, f"a pod under a quota, beside {size:,}",
                        lambda _: plane.fill(f"{HOME}/pods", bound, 1, first=next(numbers)))
            plane.request("DELETE", f"{HOME}/resourcequotas/all")


def delete_namespace(plane: Plane, name: str) -> None:
    query = f"watch=1&fieldSelector=metadata.name%3D{name}"
    with plane.watch(f"/api/v1/namespaces?{query}") as (events, _):
        plane.request("DELETE", f"/api/v1/namespaces/{name}")
        while not events.readline().startswith(b'{"type":"DELETED"'):
            pass


def empty_namespace(stage: Stage) -> None:
    path, body = definition(f"thing{NUMBER}s", {})
    with whole_plane(stage) as plane:
        for size in stage.fill_to_sizes(plane, path, body, 30):
            plane.add_namespace("first")
            delete_namespace(plane, "first")  # upstream starts the cache of a kind at its first use
            plane.add_namespace("second")
            plane.rest()
            stage.add(f"delete an empty namespace beside {size:,} definitions", "CPU ms",
                      plane.cost_ms(lambda: delete_namespace(plane, "second")))


def endless_rollouts(stage: Stage) -> None:
    """A webhook changes each new ReplicaSet, so its Deployment never finds it and makes another.
    Upstream has its default limit on requests here, which is all that stops it."""
    rule = {"operations": ["CREATE"], "apiGroups": ["apps"], "apiVersions": ["v1"],
            "resources": ["replicasets"]}
    patch = [{"op": "add", "path": "/spec/template/metadata/labels/team", "value": "a"}]
    for size in stage.sizes(20):
        with whole_plane(stage, limited=True) as plane, mutating_webhook(plane, rule, patch):
            plane.fill(f"{APPS}/deployments", deployment(f"app-{NUMBER}", 1, 1), size)
            time.sleep(stage.sized(FIGHT_S))
            before = plane.count(f"{APPS}/replicasets")
            time.sleep(stage.sized(FIGHT_S))
            stage.add(f"{size} Deployments that never converge: ReplicaSets in {FIGHT_S} s",
                      "objects", plane.count(f"{APPS}/replicasets") - before)
