"""Objects of 100 kB as protobuf, which Go clients use. Upstream also stores them in that form."""
import json
import os
from collections.abc import Callable
from contextlib import closing
from typing import NamedTuple

from kube.planes import PROTOBUF, Failure, Plane
from kube.scene import Stage

OBJECTS, VALUE_BYTES, SAMPLES = 100, 100_000, 3


def random_bytes() -> bytes:
    return os.urandom(VALUE_BYTES)


def dashboard() -> bytes:
    """Indented JSON. Inside a JSON string, about every seventh byte of it needs an escape."""
    panels = [{"id": number, "title": f"Requests of {os.urandom(1 + number % 7).hex()}",
               "gridPos": {"x": number % 24, "y": number},
               "targets": [{"expr": f'rate(requests{{code="{number}"}}[5m]) > 0', "refId": "A"}]}
              for number in range(VALUE_BYTES // 200)]
    return json.dumps({"panels": panels}, indent=2).encode()[:VALUE_BYTES]


class Shape(NamedTuple):
    title: str
    kind: str
    field_number: int
    value: Callable[[], bytes]
    encrypts: bool = False  # with aesgcm; otherwise only `server` encrypts Secrets, with secretbox


SHAPES = {
    "large-secrets": Shape("Secrets", "Secret", 2, random_bytes),
    "large-aesgcm": Shape("aesgcm Secrets", "Secret", 2, random_bytes, encrypts=True),
    "large-dashboards": Shape("ConfigMaps with dashboards", "ConfigMap", 2, dashboard),
    "large-binary": Shape("ConfigMaps with binaryData", "ConfigMap", 3, random_bytes),
}


def field(number: int, *parts: bytes) -> bytes:
    head, length = [number << 3 | 2], sum(map(len, parts))
    while length > 127:
        head.append(length & 127 | 128)
        length >>= 7
    return b"".join([bytes([*head, length]), *parts])


def encoded(shape: Shape, name: str, value: bytes) -> bytes:
    metadata = field(1, field(1, name.encode()))
    entry = field(shape.field_number, field(1, b"value"), field(2, value))
    return b"k8s\0" + field(1, field(1, b"v1"), field(2, shape.kind.encode())) + field(
        2, metadata, entry)


def measure(stage: Stage, plane: Plane, shape: Shape, namespace: str) -> None:
    path = f"{plane.add_namespace(namespace)}/{shape.kind.lower()}s"
    value = shape.value()
    names = [f"item-{number}" for number in range(stage.sized(OBJECTS))]

    def ask(method: str, url: str, body: bytes | None = None, n_values: int = 1) -> None:
        answer = plane.send(connection, method, url, body, {"Accept": PROTOBUF}).read()
        if answer.count(value) != n_values:
            raise Failure(f"{method} {url}: the answer lacks a value")

    def create() -> None:
        for name in names:
            ask("POST", path, encoded(shape, name, value))

    def get() -> None:
        for name in names:
            ask("GET", f"{path}/{name}")

    def watch() -> None:
        events = plane.send(connection, "GET", f"{path}?watch=1", None, {"Accept": PROTOBUF})
        for _ in names:
            if value not in events.read(int.from_bytes(events.read(4), "big")):
                raise Failure(f"{path}: an event lacks its value")

    def add(what: str, action: Callable[[], None]) -> None:
        stage.add(f"{len(names)} {shape.title} of 100 kB, protobuf: {what}", "CPU ms",
                  plane.cost_ms(action))

    with closing(plane.connect()) as connection:
        ask("GET", path, n_values=0)  # the handshake is not measured
        add("create each", create)
        plane.rest()
        for what in "first list", "list again":
            add(what, lambda: ask("GET", path, n_values=len(names)))
        add("get each", get)
        add("initial events of a watch", watch)


def large_objects(stage: Stage) -> None:
    for name in stage.wanted(*SHAPES):
        with stage.plane(encrypts=SHAPES[name].encrypts) as plane:
            for sample in range(SAMPLES):
                measure(stage, plane, SHAPES[name], f"shop-{sample}")
