"""The loads of bench/train. They are broad, because code that runs rarely here is made small."""
import argparse
import copy
import json
import shutil
import subprocess
import time
from contextlib import closing
from typing import Any

from kube.api_scenes import CONFIG_MAP, ENCODINGS
from kube.custom_scenes import DEFINITION, PATH, WIDGET
from kube.hollow import HollowNodes, HollowPlane
from kube.large_phases import Phases, workload
from kube.planes import SERVER, SPLIT, START_S, STEP_S, Failure, Plane
from kube.scene import NUMBER, pod

NODES = 100
SIZES = [5] * 60 + [30] * 5 + [250]
PROTOBUF = ENCODINGS["protobuf"]
APPLY = "application/apply-patch+yaml"
FORMS = [*ENCODINGS.values(), "application/json;as=Table;v=v1;g=meta.k8s.io",
         "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io"]
QUERIES = ["", "?limit=100", "?labelSelector=app%3Dshop", "?labelSelector=app%3Dnone",
           "?fieldSelector=metadata.name%3Dnone"]
STORE_LOADS = """put --requests 500
    load --requests 40000 --keys 20000 --spread
    load --requests 2000 --batch 20 --keys 20000 --value-bytes 1500
    many --path put --requests 30000 --depth 8
    many --path get --requests 60000 --depth 8
    many --path txn --requests 20000 --depth 8
    range --requests 300 --limit 500
    range --requests 3000 --spread --serializable
    watch --watchers 20 --connections 10 --depth 20 --keys 10 --rate 1000 --seconds 2
    kube --connections 10 --rate 2000 --seconds 2
    renew --requests 20000 --connections 10 --depth 8
    compact --physical"""


def stop(plane: Plane) -> None:
    """A program that is killed writes no counts."""
    for process in plane.helpers:
        process.kill()
    for process in reversed(plane.processes):
        process.terminate()
        try:
            process.wait(START_S)
        except subprocess.TimeoutExpired:
            raise Failure("a server does not stop") from None


def store(arguments: argparse.Namespace) -> None:
    plane = Plane(SPLIT, arguments)
    try:
        plane.start_store()
        for load in STORE_LOADS.splitlines():
            plane.store_bench(*load.split())
        stop(plane)
    finally:
        plane.__exit__()


def pods_of_hollow_nodes(plane: HollowPlane) -> None:
    phases = Phases(plane, HollowNodes(plane))
    phases.sizes, phases.team_pods = SIZES, sum(SIZES)
    phases.teams = [f"team-{i}" for i in range(4)]
    phases.deadline = time.monotonic() + STEP_S
    for phase in (phases.join, phases.deploy, phases.daemons, phases.spread, phases.roll,
                  phases.remove):
        phase()


def exchange(plane: Plane, requests: list[tuple[str, str, bytes | None, dict[str, str]]]) -> bytes:
    """Sends method, path, body and header fields of each request. Returns the last answer."""
    answer = b""
    with closing(plane.connect()) as connection:
        for method, path, body, fields in requests:
            connection.request(method, path, body,
                               {"Authorization": f"Bearer {plane.token}", **fields})
            response = connection.getresponse()
            answer = response.read()
            if response.status >= 300:
                raise Failure(f"{method} {path}: {response.status} {answer!r}")
    return answer


def use_collection(plane: Plane, path: str, body: dict[str, Any], forms: list[str]) -> None:
    """Creates, watches, gets, lists, applies, replaces and deletes objects like `body`."""
    limit_ms = STEP_S * 1000
    whole_forms = [form for form in forms if ";" not in form]
    name = body["metadata"]["name"].replace(NUMBER, "0" * len(NUMBER))
    plane.fill(path, body, 600)
    plane.load("watch", path, body=body, first=600, clients=8, watchers=30, requests=200,
               milliseconds=limit_ms)
    for form in whole_forms:
        plane.load("get", f"{path}/{name}", accept=form, clients=8, requests=1000,
                   milliseconds=limit_ms)
    exchange(plane, [("GET", path + query, None, {"Accept": form, "Accept-Encoding": encoding})
                     for query in QUERIES for form in forms for encoding in ("identity", "gzip")])
    applied = json.loads(json.dumps(body).replace(NUMBER, "0" * len(NUMBER)))
    for round_number in range(100):
        applied["metadata"]["annotations"] = {"round": str(round_number)}
        form = whole_forms[round_number % len(whole_forms)]
        current = exchange(plane, [
            ("PATCH", f"{path}/{name}?fieldManager=trainer&force=true",
             json.dumps(applied).encode(), {"Content-Type": APPLY, "Accept": form})])
        exchange(plane, [("PUT", f"{path}/{name}", current, {"Content-Type": form})])
    plane.request("DELETE", path)


def custom_resources(plane: Plane) -> None:
    definition: Any = copy.deepcopy(DEFINITION)
    spec = definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    spec["properties"]["size"] = {"type": "integer", "minimum": 1, "default": 3}
    spec["properties"]["field0"] = {"type": "string", "pattern": "^[0-9a-f]+$", "maxLength": 64}
    spec["x-kubernetes-validations"] = [{"rule": "self.size < 9 && self.field0.startsWith('0')"}]
    plane.request("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
    plane.insist(lambda: plane.request("GET", PATH))
    widget: dict[str, Any] = copy.deepcopy(WIDGET)
    widget["metadata"] = {"name": f"item-{NUMBER}", "labels": {"app": "shop"}}
    use_collection(plane, PATH, widget, [form for form in FORMS if form != PROTOBUF])


def kubernetes(arguments: argparse.Namespace) -> None:
    arguments.nodes, arguments.pods, arguments.quick = NODES, 0, False
    plane = HollowPlane(SERVER, arguments)
    with plane:
        if shutil.which("go"):
            pods_of_hollow_nodes(plane)
        home = plane.add_namespace("shop")
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": CONFIG_MAP["metadata"],
                  "data": {"release": "0123abcd" * 500}}
        use_collection(plane, f"{home}/configmaps", CONFIG_MAP, FORMS)
        use_collection(plane, f"{home}/secrets", secret, FORMS)
        use_collection(plane, f"{home}/pods", pod(schedulerName="none"), FORMS)
        plane.fill("/apis/apps/v1/namespaces/shop/deployments", workload(f"a-{NUMBER}", 0), 100)
        plane.load("update", f"{home}/configmaps", body=CONFIG_MAP, first=1000, clients=8,
                   requests=2000, milliseconds=STEP_S * 1000)
        custom_resources(plane)
        exchange(plane, [("GET", path, None, {}) for _ in range(3) for path in
                         ("/apis", "/api/v1", "/openapi/v2", "/openapi/v3/api/v1", "/metrics")])
        stop(plane)
