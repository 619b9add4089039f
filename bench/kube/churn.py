"""The load of bench/aging: waves of workloads come and go, and no name is used twice."""
import time
from collections.abc import Callable
from typing import Any

from kube.hollow import Counters, HollowNodes
from kube.large_phases import WATCHES_PER_NODE, workload
from kube.planes import Failure, Plane

NODES = 20
DEPLOYMENT_PODS, SET_PODS, JOB_PODS = 160, 10, 10
WAVE_PODS = DEPLOYMENT_PODS + SET_PODS + JOB_PODS + NODES
LIVE_WAVES = 5
NAMESPACE_WAVES = 5
POLL_S = 0.025
POLLS_MAX = 4800  # polls are counted, not seconds, so that this process may be stopped
RBAC = "/apis/rbac.authorization.k8s.io/v1"


def namespace_of(wave: int) -> str:
    return f"team-{wave // NAMESPACE_WAVES:06}"


def objects_of(wave: int) -> list[tuple[str, dict[str, Any]]]:
    """Each with the path of its collection. Names do not get longer with time."""
    home = f"namespaces/{namespace_of(wave)}"
    web, db, batch, agent = (f"{stem}-{wave:07}" for stem in ("web", "db", "batch", "agent"))
    stateful = workload(db, SET_PODS)
    stateful["spec"] |= {"serviceName": db, "podManagementPolicy": "Parallel"}
    job = workload(batch, restartPolicy="Never")
    job["spec"] |= {"parallelism": JOB_PODS, "manualSelector": True}
    services = [{"metadata": {"name": name},
                 "spec": {"selector": {"app": name}, "ports": [{"port": 8080}], "clusterIP": ip}}
                for name, ip in ((agent, ""), (db, "None"))]
    return [*((f"/api/v1/{home}/services", service) for service in services),
            (f"/apis/apps/v1/{home}/deployments", workload(web, DEPLOYMENT_PODS)),
            (f"/apis/apps/v1/{home}/statefulsets", stateful),
            (f"/apis/apps/v1/{home}/daemonsets", workload(agent)),
            (f"/apis/batch/v1/{home}/jobs", job)]


class Churn:
    """Every method raises Failure after the first failed request."""

    def __init__(self, plane: Plane, connect_every: int):
        self.plane, self.nodes = plane, HollowNodes(plane)
        self.n_waves = 0
        plane.request("POST", f"{RBAC}/clusterroles", {
            "metadata": {"name": "reader"},
            "rules": [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["watch"]}]})
        self.nodes.ask(f"call {connect_every}")
        self.nodes.ask(f"join {NODES}")
        self.until(lambda now: now.watching == WATCHES_PER_NODE * NODES)
        for _ in range(LIVE_WAVES):
            self.add_wave()

    def until(self, is_done: Callable[[Counters], bool]) -> None:
        for _ in range(POLLS_MAX):
            now = self.nodes.ask()
            if now.failed or now.lost:
                raise Failure(now.failure or "a node was taken for lost")
            if is_done(now):
                return
            time.sleep(POLL_S)
        raise Failure(f"wave {self.n_waves} is stuck: {now}")

    def add_namespace(self, name: str) -> None:
        self.plane.add_namespace(name)
        self.plane.request("POST", f"{RBAC}/namespaces/{name}/rolebindings", {
            "metadata": {"name": name}, "roleRef": {"kind": "ClusterRole", "name": "reader"},
            "subjects": [{"kind": "ServiceAccount", "name": "default", "namespace": name}]})

    def add_wave(self) -> None:
        if self.n_waves % NAMESPACE_WAVES == 0:
            self.add_namespace(namespace_of(self.n_waves))
        for path, body in objects_of(self.n_waves):
            self.plane.request("POST", path, body)
        self.n_waves += 1
        self.until(lambda now: now.started == self.n_waves * WAVE_PODS)

    def replace_wave(self) -> None:
        """The garbage collector deletes the oldest wave's pods while a new wave starts."""
        oldest = self.n_waves - LIVE_WAVES
        for path, body in objects_of(oldest):
            self.plane.request("DELETE", f"{path}/{body['metadata']['name']}",
                               {"propagationPolicy": "Background"})
        self.add_wave()
        self.until(lambda now: now.stopped == (oldest + 1) * WAVE_PODS)
        if namespace_of(oldest) != namespace_of(oldest + 1):
            self.plane.request("DELETE", f"/api/v1/namespaces/{namespace_of(oldest)}")
