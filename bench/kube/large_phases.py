"""What happens to a large cluster in bench/large. Each phase returns when its work is done."""
import http.client
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from kube.hollow import HollowNodes, HollowPlane
from kube.planes import Failure

# The replicas of one namespace's Deployments, in the proportions of Kubernetes' own load test.
SIZES = [5] * 300 + [30] * 25 + [250] * 3
QUICK_SIZES = [5] * 4 + [30]
WATCHES_PER_NODE = 2
POLL_S = 0.1


def workload(name: str, replicas: int | None = None, **pod_fields: object) -> dict[str, Any]:
    container = {"name": "app", "image": "example.com/app:1", "ports": [{"containerPort": 8080}],
                 "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}}}
    labels = {"app": name}
    pod = {"metadata": {"labels": labels}, "spec": dict(pod_fields, containers=[container])}
    spec = {"selector": {"matchLabels": labels}, "template": pod}
    return {"metadata": {"name": name},
            "spec": spec if replicas is None else {**spec, "replicas": replicas}}


class Phases:
    def __init__(self, plane: HollowPlane, nodes: HollowNodes):
        self.plane, self.nodes = plane, nodes
        self.n_nodes: int = plane.arguments.nodes
        self.sizes = QUICK_SIZES if plane.arguments.quick else SIZES
        self.team_pods = sum(self.sizes)
        self.teams = [f"team-{i}" for i in range(plane.arguments.pods // self.team_pods)]
        self.deadline = 0.0
        self.version = 1
        self.failures: list[str] = []  # of the administrator's requests

    def until(self, is_done: Callable[[], bool]) -> None:
        while not is_done():
            if time.monotonic() > self.deadline:
                raise TimeoutError
            time.sleep(POLL_S)

    def until_started(self, total: int) -> None:
        self.until(lambda: self.nodes.ask().started >= total)

    def write(self, method: str, path: str, body: object = None) -> None:
        def attempt() -> bool:
            try:
                self.plane.request(method, path, body)
                return True
            except (Failure, OSError, http.client.HTTPException) as error:
                self.failures.append(str(error))
                return False
        self.until(attempt)

    def exists(self, collection: str, name: str) -> bool:
        query = f"fieldSelector=metadata.name%3D{name}"
        return bool(self.plane.request("GET", f"{collection}?{query}")["items"])

    def for_each_app(self, job: Callable[[int], None]) -> None:
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(job, range(len(self.sizes))))

    def until_all_watch(self) -> None:
        self.until(lambda: self.nodes.ask().watching == WATCHES_PER_NODE * self.n_nodes)

    def join(self) -> None:
        self.nodes.ask(f"join {self.n_nodes}")
        self.until_all_watch()

    def add_namespace(self, name: str) -> None:
        self.write("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        self.until(lambda: self.exists(f"/api/v1/namespaces/{name}/serviceaccounts", "default"))

    def fill(self, team: str) -> None:
        """Every second Deployment has a Service."""
        def add(i: int) -> None:
            name = f"app-{i}"
            self.write("POST", f"/apis/apps/v1/namespaces/{team}/deployments",
                       workload(name, self.sizes[i]))
            if i % 2 == 0:
                self.write("POST", f"/api/v1/namespaces/{team}/services", {
                    "metadata": {"name": name},
                    "spec": {"selector": {"app": name}, "ports": [{"port": 8080}]}})
        self.add_namespace(team)
        self.for_each_app(add)

    def deploy(self) -> None:
        """The pods of at most two namespaces are under way at a time."""
        before = self.nodes.ask().started
        for n_earlier, team in enumerate(self.teams):
            self.fill(team)
            self.until_started(before + n_earlier * self.team_pods)
        self.until_started(before + len(self.teams) * self.team_pods)

    def rest(self) -> None:
        time.sleep(self.plane.arguments.rest_seconds)

    def daemons(self) -> None:
        before = self.nodes.ask().started
        self.write("POST", "/apis/apps/v1/namespaces/default/daemonsets", workload("agent"))
        self.until_started(before + self.n_nodes)

    def spread(self) -> None:
        """A pod on every fifth node, and as many in each zone."""
        before, replicas = self.nodes.ask().started, self.n_nodes // 5
        peers: dict[str, object] = {"labelSelector": {"matchLabels": {"app": "apart"}}}
        hosts: dict[str, object] = {**peers, "topologyKey": "kubernetes.io/hostname"}
        zones = {**peers, "topologyKey": "topology.kubernetes.io/zone", "maxSkew": 1,
                 "whenUnsatisfiable": "DoNotSchedule"}
        affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [hosts]}}
        self.write("POST", "/apis/apps/v1/namespaces/default/deployments",
                   workload("apart", replicas, affinity=affinity,
                            topologySpreadConstraints=[zones]))
        self.until_started(before + replicas)

    def roll(self) -> None:
        before = self.nodes.ask()
        path = f"/apis/apps/v1/namespaces/{self.teams[0]}/deployments"
        self.version += 1
        patch = {"spec": {"template": {"metadata": {"labels": {"version": str(self.version)}}}}}
        self.for_each_app(lambda i: self.write("PATCH", f"{path}/app-{i}", patch))
        self.until_started(before.started + self.team_pods)
        self.until(lambda: self.nodes.ask().stopped >= before.stopped + self.team_pods)

    def remove(self) -> None:
        self.write("DELETE", f"/api/v1/namespaces/{self.teams[-1]}")
        self.until(lambda: not self.exists("/api/v1/namespaces", self.teams[-1]))

    def restart(self) -> None:
        self.plane.crash_and_restart()
        self.until_all_watch()
