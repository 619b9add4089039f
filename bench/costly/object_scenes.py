"""Kubernetes objects whose lists or counts have a size n. A scene with two lists gives it to both.

A scene prepares the cluster and returns its action, which ends when the result is there.
"""
import json
import time
from collections.abc import Callable, Iterable
from contextlib import closing
from typing import Any

from kube.planes import Failure, Plane

HOME = "/api/v1/namespaces/default"
APPS = "/apis/apps/v1/namespaces/default"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
DEVICES = "/apis/resource.k8s.io/v1"
SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
SCHEMAS = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas"
FULL_SIZE = 5000
SLICE_ENDPOINTS = 100
FAST_PODS = 2000  # a workload with more pods that lack a node is slowed
POLL_S, PATIENCE_S = 0.25, 120

Json = dict[str, Any]
Action = Callable[[], object]
SCENES: dict[str, Callable[[Plane, int], Action]] = {}


def scene(prepare: Callable[[Plane, int], Action]) -> Callable[[Plane, int], Action]:
    SCENES[prepare.__name__.replace("_", "-")] = prepare
    return prepare


def named(name: str, labels: Json | None = None, **fields: object) -> Json:
    return {"metadata": {"name": name, "labels": labels or {}}, **fields}


def pod(name: str, labels: Json | None = None, **spec: Any) -> Json:
    return named(name, labels, spec={"containers": [{"name": "c", "image": "i"}], **spec})


def node(name: str, labels: Json | None = None, **spec: object) -> Json:
    return named(name, labels, spec=spec, status={
        "capacity": {"cpu": "32", "memory": "128Gi", "pods": "110"},
        "conditions": [{"type": "Ready", "status": "True"}]})


def create(plane: Plane, path: str, objects: Iterable[Json]) -> None:
    for each in objects:
        plane.request("POST", path, each)


def await_result(is_there: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not is_there():
        if time.monotonic() > deadline:
            raise Failure(f"no result after {PATIENCE_S} s")
        time.sleep(POLL_S)


def creation(plane: Plane, path: str, body: Json, is_there: Callable[[], object]) -> Action:
    def act() -> None:
        plane.request("POST", path, body)
        await_result(is_there)
    return act


def placement(plane: Plane, fits: bool = True, **spec: object) -> Action:
    """Creates a pod, and waits until the scheduler has given the expected verdict."""
    def has_verdict() -> bool:
        status = plane.request("GET", f"{HOME}/pods/subject")["status"]
        return any((each["type"], each["status"]) == ("PodScheduled", str(fits))
                   for each in status.get("conditions", []))

    return creation(plane, f"{HOME}/pods", pod("subject", None, **spec), has_verdict)


def address(i: int) -> str:
    return f"10.244.{i // 250}.{i % 250 + 1}"


def service_of_pods(plane: Plane, n: int, **port_fields: object) -> Action:
    create(plane, "/api/v1/nodes", [node("only")])
    containers = [{"name": "c", "image": "i", "ports": [{"name": "media", "containerPort": 9}]}]
    n_pods = n // 50 + 1
    for i in range(n_pods):
        create(plane, f"{HOME}/pods", [pod(f"p{i}", {"app": "a"}, nodeName="only",
                                           containers=containers)])
        plane.request("PATCH", f"{HOME}/pods/p{i}/status", {"status": {"podIP": address(i)}})
    ports = [{"name": f"p{i}", "port": i + 1, **port_fields} for i in range(n)]
    before = plane.count(SLICES)
    return creation(plane, f"{HOME}/services",
                    named("wide", spec={"selector": {"app": "a"}, "ports": ports}),
                    lambda: (plane.count(SLICES) - before) * SLICE_ENDPOINTS >= n_pods)


@scene
def ports_and_pods(plane: Plane, n: int) -> Action:
    return service_of_pods(plane, n)


@scene
def named_ports_and_pods(plane: Plane, n: int) -> Action:
    return service_of_pods(plane, n, targetPort="media")


@scene
def ports_and_addresses(plane: Plane, n: int) -> Action:
    create(plane, f"{HOME}/services", [named("wide", spec={"ports": [{"port": 1}]})])
    subset = {"addresses": [{"ip": address(i)} for i in range(n // 5 + 1)],
              "ports": [{"name": f"p{i}", "port": i + 1} for i in range(n)]}
    before = plane.count(SLICES)
    return creation(plane, f"{HOME}/endpoints", named("wide", subsets=[subset]),
                    lambda: plane.count(SLICES) > before)


@scene
def claims_of_a_pod(plane: Plane, n: int) -> Action:
    home = f"{DEVICES}/namespaces/default"
    create(plane, f"{home}/resourceclaimtemplates", [named("t", spec={"spec": {}})])
    claims = [{"name": f"c{i}", "resourceClaimTemplateName": "t"} for i in range(n // 5 + 1)]
    return creation(plane, f"{HOME}/pods", pod("subject", resourceClaims=claims),
                    lambda: plane.count(f"{home}/resourceclaims") == len(claims))


@scene
def selectors_and_devices(plane: Plane, n: int) -> Action:
    """Each selector has to run on each device, so only the devices grow."""
    n_devices, numbers = min(n // 40 + 1, 128), list(range(40))
    create(plane, "/api/v1/nodes", [node("only")])
    create(plane, f"{DEVICES}/deviceclasses", [named("any", spec={})])
    create(plane, f"{DEVICES}/resourceslices", [named("only", spec={
        "driver": "d.example", "nodeName": "only",
        "pool": {"name": "only", "generation": 1, "resourceSliceCount": 1},
        "devices": [{"name": f"d{i}"} for i in range(n_devices)]})])
    texts = [f"{numbers}.all(x, {numbers}.all(y, x + y >= 0))"] * 8 + ["false"]
    request = {"deviceClassName": "any", "selectors": [{"cel": {"expression": t}} for t in texts]}
    create(plane, f"{DEVICES}/namespaces/default/resourceclaims",
           [named("c", spec={"devices": {"requests": [{"name": "r", "exactly": request}]}})])
    return placement(plane, fits=False, tolerations=[{"operator": "Exists"}],
                     resourceClaims=[{"name": "c", "resourceClaimName": "c"}])


@scene
def tolerations_and_taints(plane: Plane, n: int) -> Action:
    keys = [f"k{i}" for i in range(n // 5 + 1)]
    create(plane, "/api/v1/nodes",
           [node("only", taints=[{"key": key, "effect": "NoSchedule"} for key in keys])])
    return placement(plane, tolerations=[{"key": key, "operator": "Exists"} for key in keys])


@scene
def selector_and_labels(plane: Plane, n: int) -> Action:
    labels = {f"k{i}": "v" for i in range(n)}
    create(plane, "/api/v1/nodes", [node("only", labels)])
    return placement(plane, nodeSelector=labels, tolerations=[{"operator": "Exists"}])


@scene
def host_ports_of_two_pods(plane: Plane, n: int) -> Action:
    def containers(first: int) -> list[Json]:
        ports = [{"containerPort": port, "hostPort": port} for port in range(first, first + n)]
        return [{"name": "c", "image": "i", "ports": ports}]

    create(plane, "/api/v1/nodes", [node("only")])
    create(plane, f"{HOME}/pods", [pod("first", nodeName="only", containers=containers(1))])
    return placement(plane, containers=containers(1 + n), tolerations=[{"operator": "Exists"}])


@scene
def volumes_and_mounts(plane: Plane, n: int) -> Action:
    mounts = [{"name": f"v{i}", "mountPath": f"/v{i}"} for i in range(n)]
    create(plane, "/api/v1/nodes", [node("only")])
    return placement(plane, volumes=[{"name": f"v{i}", "emptyDir": {}} for i in range(n)],
                     containers=[{"name": "c", "image": "i", "volumeMounts": mounts}])


def rules(n: int) -> list[Json]:
    return [{"apiGroups": ["example.com"], "resources": [f"kind{i}s", f"kind{i}s/status"],
             "verbs": ["get", "list", "watch", "create", "update", "delete"]} for i in range(n)]


@scene
def held_and_granted_rules(plane: Plane, n: int) -> Action:
    def binding(user: str) -> Json:
        return named(user, roleRef={"kind": "ClusterRole", "name": "team"},
                     subjects=[{"kind": "User", "name": user}])

    def as_alice(method: str, body: object) -> None:
        plane.send(plane.connect(), method, bindings, body, {"Impersonate-User": "alice"}).close()

    bindings = f"{RBAC}/namespaces/default/rolebindings"
    binds = {"apiGroups": ["rbac.authorization.k8s.io"], "resources": ["rolebindings"],
             "verbs": ["create"]}
    create(plane, f"{RBAC}/clusterroles", [named("team", rules=[binds, *rules(n)])])
    create(plane, bindings, [binding("alice")])
    return lambda: as_alice("POST", binding("bob"))


@scene
def aggregated_rules(plane: Plane, n: int) -> Action:
    roles = f"{RBAC}/clusterroles"
    create(plane, roles, [named("part", {"part": "yes"}, rules=rules(n))])
    selectors = [{"matchLabels": {"part": "yes"}}] * (n // 50 + 1)
    return creation(plane, roles,
                    named("whole", aggregationRule={"clusterRoleSelectors": selectors}),
                    lambda: plane.request("GET", f"{roles}/whole").get("rules"))


@scene
def operations_and_keys(plane: Plane, n: int) -> Action:
    keys = [f"k{i}" for i in range(2 * n)]
    create(plane, f"{HOME}/configmaps", [named("wide", data=dict.fromkeys(keys, "old"))])
    patch = [{"op": "replace", "path": f"/data/{key}", "value": "new"} for key in keys]

    def act() -> None:
        with closing(plane.connect()) as connection:
            connection.request("PATCH", f"{HOME}/configmaps/wide", json.dumps(patch), {
                "Authorization": f"Bearer {plane.token}",
                "Content-Type": "application/json-patch+json"})
            if (status := connection.getresponse().status) != 200:
                raise Failure(f"the JSON patch got {status}")
    return act


@scene
def replicas(plane: Plane, n: int) -> Action:
    """The result is that the pods stop coming fast."""
    def has_calmed() -> bool:
        counts.append(plane.count(f"{HOME}/pods"))
        return counts[-1] >= min(wanted, FAST_PODS) and counts[-1] - counts[-2] <= 100

    counts, wanted = [0], n * 100 if n >= 100 else n
    create(plane, "/api/v1/nodes", [node("only")])
    return creation(plane, f"{APPS}/replicasets", named("many", spec={
        "replicas": wanted, "selector": {"matchLabels": {"app": "a"}},
        "template": pod("p", {"app": "a"})}), has_calmed)


@scene
def flow_schemas_in_turn(plane: Plane, n: int) -> Action:
    def act() -> None:
        for i in range(n // 5 + 1):
            create(plane, SCHEMAS, [named(f"tenant-{i}", spec={
                "priorityLevelConfiguration": {"name": "workload-low"}})])
            plane.request("DELETE", f"{SCHEMAS}/tenant-{i}")
    return act
