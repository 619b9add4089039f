"""Legal objects that make a lot of work. Each function fills the namespace TENANT."""
import base64
import secrets
import socket
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from kube.large_phases import Phases, workload

TENANT = "tenant"
CORE, APPS = f"/api/v1/namespaces/{TENANT}", f"/apis/apps/v1/namespaces/{TENANT}"
DEVICES = "/apis/resource.k8s.io/v1"


def await_event(phases: Phases, reason: str) -> None:
    """Shows that the objects are at work."""
    path = f"{CORE}/events?fieldSelector=reason%3D{reason}"
    phases.until(lambda: bool(phases.plane.request("GET", path)["items"]))


@contextmanager
def nothing(_: Phases) -> Iterator[None]:
    """For comparison: how a second rollout differs from a first one."""
    yield


@contextmanager
def large_templates(phases: Phases) -> Iterator[None]:
    """Three Deployments of 500 pods of 900 kB of random text, under a quota of two pods."""
    phases.write("POST", f"{CORE}/resourcequotas",
                 {"metadata": {"name": "small"}, "spec": {"hard": {"pods": "2"}}})
    phases.until(lambda: "used" in phases.plane.request(
        "GET", f"{CORE}/resourcequotas/small")["status"])
    for i in range(3):
        large = workload(f"large-{i}", 500, nodeSelector={"absent": "true"})
        arguments = [secrets.token_urlsafe(75_000) for _ in range(9)]  # 100,000 characters each
        large["spec"]["template"]["spec"]["containers"][0]["args"] = arguments
        phases.write("POST", f"{APPS}/deployments", large)
    await_event(phases, "FailedCreate")
    yield


@contextmanager
def device_search(phases: Phases) -> Iterator[None]:
    """A pod asks for 9 devices of one NUMA node, and each node has 8 in each of two."""
    for name in (f"hollow-{i}" for i in range(phases.n_nodes)):
        phases.write("POST", f"{DEVICES}/resourceslices", {"metadata": {"name": name}, "spec": {
            "driver": "gpu.example.com", "nodeName": name,
            "pool": {"name": name, "generation": 1, "resourceSliceCount": 1},
            "devices": [{"name": f"gpu-{i}", "attributes": {"numa": {"int": i % 2}}}
                        for i in range(16)]}})
    phases.write("POST", f"{DEVICES}/deviceclasses", {"metadata": {"name": "gpu"}, "spec": {}})
    requests = [{"name": f"gpu-{i}", "exactly": {"deviceClassName": "gpu"}} for i in range(9)]
    phases.write("POST", f"{DEVICES}/namespaces/{TENANT}/resourceclaims", {
        "metadata": {"name": "nine"}, "spec": {"devices": {
            "requests": requests, "constraints": [{"matchAttribute": "gpu.example.com/numa"}]}}})
    phases.write("POST", f"{APPS}/deployments", workload(
        "train", 1, resourceClaims=[{"name": "gpus", "resourceClaimName": "nine"}]))
    await_event(phases, "FailedScheduling")
    yield


@contextmanager
def endless_evictions(phases: Phases) -> Iterator[None]:
    """A Deployment is pinned to a node with a NoExecute taint."""
    phases.write("POST", "/api/v1/nodes", {
        "metadata": {"name": "gone"},
        "spec": {"taints": [{"key": "repair", "effect": "NoExecute"}]}})
    phases.write("POST", f"{APPS}/deployments", workload("pinned", 5, nodeName="gone"))
    await_event(phases, "TaintManagerEviction")
    yield


@contextmanager
def silent_webhook(phases: Phases) -> Iterator[None]:
    """The pods of 100 Deployments wait for a webhook that never answers."""
    with socket.create_server(("127.0.0.1", 0), backlog=1024) as silent:
        ca = base64.b64encode((phases.plane.dir / "api.crt").read_bytes()).decode()
        phases.write(
            "POST", "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations",
            {"metadata": {"name": "injector"}, "webhooks": [{
                "name": "injector.example.com", "admissionReviewVersions": ["v1"],
                "sideEffects": "None",
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": TENANT}},
                "clientConfig": {"url": f"https://127.0.0.1:{silent.getsockname()[1]}/",
                                 "caBundle": ca},
                "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"],
                           "resources": ["pods"]}]}]})
        for i in range(100):
            phases.write("POST", f"{APPS}/deployments", workload(f"meshed-{i}", 1))
        await_event(phases, "FailedCreate")
        yield


TENANTS: dict[str, Callable[[Phases], AbstractContextManager[None]]] = {
    tenant.__name__: tenant
    for tenant in (nothing, large_templates, device_search, endless_evictions, silent_webhook)}
