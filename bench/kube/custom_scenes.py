"""1,000 custom resource definitions and 100,000 objects, half of them of one kind.

One definition and one object go through the API server. Their stored values are then copied in the
store under other names, and the API server is started again.
"""
import base64
import functools
import itertools
import json
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection
from typing import Any

from kube.planes import SERVER, Failure, Plane
from kube.scene import SETTLE_S, Stage

KINDS_PER_GROUP = 20
OBJECTS_PER_KIND = 50
PUTS_PER_TRANSACTION = 125
GROUP, PLURAL = "group0000.example.com", "widget0000s"
FIELDS = [f"field{i}" for i in range(10)]
SPEC_SCHEMA = {"type": "object", "properties": {field: {"type": "string"} for field in FIELDS}}
DEFINITION = {"metadata": {"name": f"{PLURAL}.{GROUP}"}, "spec": {
    "group": GROUP, "scope": "Namespaced", "names": {"plural": PLURAL, "kind": "Widget0000"},
    "versions": [{"name": "v1", "served": True, "storage": True, "schema": {
        "openAPIV3Schema": {"type": "object", "properties": {"spec": SPEC_SCHEMA}}}}]}}
WIDGET = {"apiVersion": f"{GROUP}/v1", "kind": "Widget0000", "metadata": {"name": "item-0"},
          "spec": {field: "0123456789abcdef" for field in FIELDS}}
PATH = f"/apis/{GROUP}/v1/namespaces/shop/{PLURAL}"
DEFINITION_KEY = f"/registry/apiextensions.k8s.io/customresourcedefinitions/{PLURAL}.{GROUP}"
WIDGET_KEY = f"/registry/{GROUP}/{PLURAL}/shop/item-0"


def renamed(text: str, kind: int, item: int = 0, group: int | None = None) -> str:
    group = kind // KINDS_PER_GROUP if group is None else group
    text = text.replace("group0000", f"group{group:04}")
    return text.replace("idget0000", f"idget{kind:04}").replace("item-0", f"item-{item}")


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def ask_store(store: HTTPConnection, call: str, **body: object) -> Any:
    store.request("POST", f"/v3/kv/{call}", json.dumps(body))
    response = store.getresponse()
    if response.status != 200:
        raise Failure(f"the store's {call}: {response.read()!r}")
    return json.load(response)


def copy_value(store: HTTPConnection, key: str, places: Iterator[tuple[int, ...]]) -> None:
    found = ask_store(store, "range", key=encoded(key))
    value = base64.b64decode(found["kvs"][0]["value"]).decode()
    uid = json.loads(value)["metadata"]["uid"]
    while batch := list(itertools.islice(places, PUTS_PER_TRANSACTION)):
        ask_store(store, "txn", success=[{"request_put": {
            "key": encoded(renamed(key, *place)),
            "value": encoded(renamed(value, *place).replace(uid, str(uuid.uuid4()))),
        }} for place in batch])


def preload(plane: Plane, definitions: Iterator[tuple[int, ...]],
            objects: Iterator[tuple[int, ...]]) -> None:
    """Each tuple has the numbers for `renamed`."""
    plane.add_namespace("shop")
    plane.request("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", DEFINITION)
    plane.insist(lambda: plane.request("POST", PATH, WIDGET))
    if plane.subject != SERVER:
        plane.stop_apiserver()
    with closing(plane.connect_to_store()) as store:
        copy_value(store, DEFINITION_KEY, definitions)
        copy_value(store, WIDGET_KEY, objects)
    plane.start_apiserver()


def initial_events_ms(plane: Plane, count: int) -> float:
    started = time.monotonic()
    with plane.watch(f"{PATH}?watch=1") as (events, _):
        while count > 0:
            if not (piece := events.read1(1 << 20)):
                raise Failure(f"the watch ended {count} events early")
            count -= piece.count(b"\n")
    return (time.monotonic() - started) * 1000


def custom_resources(stage: Stage) -> None:
    kinds = stage.sized(1000)
    largest = (kinds + 1) * OBJECTS_PER_KIND
    title = f"{kinds:,} definitions, {2 * kinds * OBJECTS_PER_KIND:,} objects"
    with stage.plane() as plane:
        preload(plane, ((kind,) for kind in range(1, kinds)),
                ((kind, item) for kind in range(kinds)
                 for item in range(OBJECTS_PER_KIND if kind else largest)))
        stage.add(f"{title}: start to ready", "s", plane.ready_s)
        plane.insist(lambda: plane.load("get", PATH, requests=1))
        time.sleep(SETTLE_S)
        stage.add(f"{title}: memory, one kind in use", "MiB", plane.memory_mib())
        for _ in range(stage.arguments.rounds):
            stage.add_load(f"list {largest:,} custom objects", "ms",
                           plane.load("get", PATH, requests=1))
            stage.add(f"watch {largest:,} custom objects: initial events", "ms",
                      initial_events_ms(plane, largest))
        if not stage.wanted("custom-all"):
            return
        with ThreadPoolExecutor(8) as pool:  # upstream builds the cache of a kind at its first use
            list(pool.map(plane.insist, (functools.partial(plane.count, renamed(PATH, kind))
                                         for kind in range(kinds))))
        stage.add(f"{title}: memory, all kinds in use", "MiB", plane.memory_mib())
