"""Watchers that want little of what happens, come back late, or all want one large object."""
import itertools
import os
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPResponse

from kube import floors
from kube.figures import FLOOR
from kube.planes import Failure, Plane, cpu_seconds_of
from kube.scene import Stage, large_pod

IDLE_WATCHERS, CHANGES, LATE_WATCHERS, MOUNTS = 200, 300, 10, 200
CHANGE_BYTES = 1_000_000
PROTOBUF = "application/vnd.kubernetes.protobuf"


@contextmanager
def watchers(plane: Plane, path: str, count: int,
             port: int | None = None) -> Iterator[list[HTTPResponse]]:
    with ExitStack() as stack:
        yield [stack.enter_context(plane.watch(path, port=port))[0] for _ in range(count)]


def read_until(events: HTTPResponse, text: bytes) -> None:
    seen = b""
    while text not in seen:
        if not (piece := events.read1(1 << 20)):
            raise Failure(f"a watch ended before it showed {text!r}: {seen[-300:]!r}")
        seen = seen[-300:] + piece


def version_of(plane: Plane, path: str) -> str:
    return str(plane.request("GET", f"{path}?limit=1")["metadata"]["resourceVersion"])


def idle_watchers(stage: Stage) -> None:
    ticks = itertools.count()
    with stage.plane() as plane:
        path = f"{plane.add_namespace('shop')}/pods"
        plane.fill(path, large_pod(), 1)

        def update() -> None:
            plane.request("PATCH", f"{path}/web-00000000",
                          {"metadata": {"annotations": {"tick": str(next(ticks))}}})

        for size in stage.sizes(IDLE_WATCHERS):
            with watchers(plane, f"{path}?watch=1&fieldSelector=status.phase%3DFailed", size):
                plane.rest()
                stage.add(f"update a pod beside {size:,} watchers that it does not match", "CPU ms",
                          plane.cost_ms(update, 25))


def resume_ms(plane: Plane, path: str, accept: str) -> float:
    """The mean of several watchers, the first one included. Their connections are open already."""
    with ExitStack() as stack:
        connections = [stack.enter_context(closing(plane.connect())) for _ in range(LATE_WATCHERS)]
        for connection in connections:
            plane.send(connection, "GET", "/version", None, {}).read()
        before = plane.cpu_seconds()
        for connection in connections:
            events = plane.send(connection, "GET", path, None, {"Accept": accept})
            read_until(events, b"last-00000000")
        cpu_s = plane.cpu_seconds() - before
    return cpu_s * 1000 / LATE_WATCHERS


def late_watchers(stage: Stage) -> None:
    for size in stage.sizes(CHANGES):
        with stage.plane() as plane:
            busy, quiet = (f"{plane.add_namespace(name)}/pods" for name in ("busy", "quiet"))
            plane.fill(quiet, large_pod("first"), 1)
            since = f"?watch=1&resourceVersion={version_of(plane, quiet)}"
            plane.fill(busy, large_pod(), size)
            plane.fill(quiet, large_pod("last"), 1)
            plane.rest()
            for title, path, accept in [("a quiet namespace", quiet, "application/json"),
                                        ("all pods as protobuf", "/api/v1/pods", PROTOBUF)]:
                stage.add(f"resume a watch of {title}, {size:,} changes late", "CPU ms",
                          resume_ms(plane, path + since, accept))


def bare_change_ms(plane: Plane, count: int) -> float:
    with floors.bare_server(plane) as (port, pid), \
            watchers(plane, f"/{CHANGE_BYTES}?held", count, port) as streams:
        before = cpu_seconds_of(pid)
        with watchers(plane, "/0", 1, port):
            for events in streams:
                events.read()
        return (cpu_seconds_of(pid) - before) * 1000


def large_change(stage: Stage) -> None:
    path = "/api/v1/namespaces/default/configmaps"
    for size in stage.sizes(MOUNTS):
        with stage.plane() as plane:
            plane.request("POST", path, {"metadata": {"name": "rules"},
                                         "data": {"rules": os.urandom(CHANGE_BYTES // 2).hex()}})
            query = f"fieldSelector=metadata.name%3Drules&resourceVersion={version_of(plane, path)}"
            with watchers(plane, f"{path}?watch=1&{query}", size) as streams:
                plane.rest()
                plane.reset_peak()
                memory, cpu_s = plane.memory_mib("VmHWM"), plane.cpu_seconds()
                plane.request("PATCH", f"{path}/rules", {"data": {"version": "the-second"}})
                for events in streams:
                    read_until(events, b"the-second")
                title = f"a change of 1 MB for {size:,} watchers"
                stage.add(title, "CPU ms", (plane.cpu_seconds() - cpu_s) * 1000)
                stage.add(f"{title}: growth of memory", "MiB", plane.memory_mib("VmHWM") - memory)
            plane.stop_apiserver()
            stage.add(title + FLOOR, "CPU ms", bare_change_ms(plane, size))
