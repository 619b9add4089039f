"""Scheduler and controllers. Nodes are objects without heartbeats, and pods run at once."""
import contextlib
import json
import time
from collections.abc import Sequence

from kube.planes import Failure, Plane
from kube.scene import NUMBER, SETTLE_S, Stage, pod, pod_spec

ROOM = {"cpu": "32", "memory": "128Gi", "pods": "110"}
NODE = {
    "metadata": {"name": f"node-{NUMBER}", "labels": {"kubernetes.io/hostname": f"node-{NUMBER}"}},
    "status": {"capacity": ROOM, "allocatable": ROOM,
               "conditions": [{"type": "Ready", "status": "True"}]},
}
NODES_START_READY = "--disable-admission-plugins=TaintNodesByCondition"
NODE_COUNTS = {"schedule-100": 100, "schedule-5000": 5000}
CLUSTER_ROWS = ["plane-empty", "deploy", "roll", "plane-6000"]
CLUSTER_NODES = 100
BACKLOG = 4000
SIBLINGS_PER_NODE, PLACEMENTS = 30, 150
SCHEDULE_S = 6
SILENCE_S = 2
IDLE_S = 5
FROM_NOW = "watch=1&sendInitialEvents=false&resourceVersionMatch=NotOlderThan"
METADATA = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"


def binding_rate(plane: Plane) -> float:
    """From the first binding that is seen to the last, so without the scheduler's start."""
    times: list[float] = []
    path = f"/api/v1/pods?{FROM_NOW}&fieldSelector=spec.nodeName!="
    with plane.watch(path, accept=METADATA) as (events, connection):
        with contextlib.suppress(TimeoutError):
            for line in events:
                if line.startswith(b'{"type":"ADDED"'):
                    times.append(time.monotonic())
                    connection.settimeout(SILENCE_S)
                    if times[-1] - times[0] > SCHEDULE_S:
                        break
    if len(times) < 100:
        raise Failure(f"only {len(times)} bindings were seen")
    return (len(times) - 1) / (times[-1] - times[0])


def scheduling(stage: Stage) -> None:
    for name in stage.wanted(*NODE_COUNTS):
        nodes = max(stage.sized(NODE_COUNTS[name]), CLUSTER_NODES)
        with stage.plane(NODES_START_READY) as plane:
            plane.fill("/api/v1/nodes", NODE, nodes)
            plane.fill(f"{plane.add_namespace('shop')}/pods", pod(),
                       BACKLOG // 4 if stage.arguments.quick else BACKLOG)
            plane.start_control(controllers=False)
            stage.add(f"schedule a backlog on {nodes:,} nodes", "pods/s", binding_rate(plane))


def deployment(name: str, replicas: int, version: int) -> dict[str, object]:
    labels = {"app": name, "version": str(version)}
    return {"metadata": {"name": name}, "spec": {
        "replicas": replicas, "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"labels": labels}, "spec": pod_spec()}}}


def roll_out(plane: Plane, names: Sequence[str], replicas: int, version: int = 1) -> float:
    """Seconds until each Deployment has only available pods of this version."""
    path = "/apis/apps/v1/namespaces/shop/deployments"
    started = time.monotonic()
    for name in names:
        method, url = ("POST", path) if version == 1 else ("PATCH", f"{path}/{name}")
        plane.request(method, url, deployment(name, replicas, version))
    waiting = set(names)
    while waiting:
        with plane.watch(f"{path}?watch=1") as (events, _):
            while waiting and (line := events.readline()):
                seen = json.loads(line)["object"]
                if seen["kind"] == "Status":
                    break
                counts = {seen["status"].get(count)
                          for count in ("replicas", "updatedReplicas", "availableReplicas")}
                if counts == {replicas} and seen["status"]["observedGeneration"] >= version:
                    waiting.discard(seen["metadata"]["name"])
    return time.monotonic() - started


def measure_idle(stage: Stage, plane: Plane, title: str) -> None:
    time.sleep(2 * SETTLE_S)
    before = plane.cpu_seconds()
    time.sleep(IDLE_S)
    stage.add(f"whole plane, {title}: idle processor time", "% of a core",
              (plane.cpu_seconds() - before) / IDLE_S * 100)
    stage.add(f"whole plane, {title}: memory", "MiB", plane.memory_mib())


def fill_nodes(plane: Plane, path: str, total: int) -> None:
    """Adds pods that are already bound, and waits until all run."""
    for present in range(plane.count(path), total, CLUSTER_NODES):
        plane.fill(path, pod(f"bound-{present}", nodeName=f"node-{NUMBER}"),
                   min(CLUSTER_NODES, total - present), clients=4)
    while plane.request("GET", f"{path}?limit=1&fieldSelector=status.phase!=Running")["items"]:
        time.sleep(SETTLE_S)


def cluster(stage: Stage) -> None:
    with stage.plane(NODES_START_READY) as plane:
        plane.start_control(controllers=True)
        path = f"{plane.add_namespace('shop')}/pods"
        plane.insist(
            lambda: plane.request("GET", "/api/v1/namespaces/shop/configmaps/kube-root-ca.crt"))
        if stage.wanted("plane-empty"):
            measure_idle(stage, plane, "empty")
        plane.fill("/api/v1/nodes", NODE, CLUSTER_NODES)
        plane.start_kubelets()
        roll_out(plane, ["warm-up"], 1)
        if stage.wanted("deploy"):
            size = stage.sized(1000)
            stage.add(f"Deployment of {size:,} pods, until all run", "s",
                      roll_out(plane, ["large"], size))
        if stage.wanted("roll"):
            names = [f"small-{i}" for i in range(stage.sized(30))]
            roll_out(plane, names, 10)
            stage.add(f"roll {len(names)} Deployments of 10 pods", "s",
                      roll_out(plane, names, 10, version=2))
        if stage.wanted("plane-6000"):
            fill_nodes(plane, path, stage.sized(6000))
            measure_idle(stage, plane, f"{stage.sized(6000):,} pods")


def worker(prefix: str, index: str, **fields: object) -> dict[str, object]:
    """A pod that avoids its siblings, by both anti-affinity and a spread constraint."""
    term = {"topologyKey": "kubernetes.io/hostname",
            "labelSelector": {"matchLabels": {"app": "worker"}}}
    labels = {"app": "worker", "batch.kubernetes.io/job-completion-index": index}
    return {"metadata": {"name": f"{prefix}-{NUMBER}", "labels": labels}, "spec": pod_spec(
        affinity={"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [
            {"weight": 100, "podAffinityTerm": term}]}},
        topologySpreadConstraints=[{**term, "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway"}],
        **fields)}


def placement_ms(plane: Plane, path: str, body: object, count: int) -> float:
    """The CPU time to create and bind one pod."""
    with plane.watch(f"{path}?{FROM_NOW}&fieldSelector=spec.nodeName!=", METADATA) as (events, _):
        plane.rest()
        before = plane.cpu_seconds()
        plane.fill(path, body, count, clients=1)
        if not all(events.readline().startswith(b'{"type":"ADDED"') for _ in range(count)):
            raise Failure("the watch did not show every binding")
        return (plane.cpu_seconds() - before) * 1000 / count


def indexed_pods(stage: Stage) -> None:
    per_node = stage.sized(SIBLINGS_PER_NODE)
    with stage.plane(NODES_START_READY) as plane:
        path = f"{plane.add_namespace('shop')}/pods"
        plane.fill("/api/v1/nodes", NODE, CLUSTER_NODES)
        for layer in range(per_node):
            plane.fill(path, worker(f"old-{layer}", NUMBER, nodeName=f"node-{NUMBER}"),
                       CLUSTER_NODES, clients=4)
        plane.start_control(controllers=False)
        placement_ms(plane, path, pod(), 1)  # waits for the scheduler's start
        for title, body in (("a replica", worker("replica", "0")),
                            ("an indexed pod", worker("indexed", NUMBER))):
            stage.add(f"create and place {title} beside {per_node * CLUSTER_NODES:,} siblings",
                      "CPU ms", placement_ms(plane, path, body, stage.sized(PLACEMENTS)))
