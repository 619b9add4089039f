"""Discovery, OpenAPI and the metrics of a server with many definitions."""
import os
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from kube.custom_scenes import preload
from kube.planes import PROTOBUF, Failure, Plane
from kube.scene import NUMBER, Stage, definition

FIELDS = 100
OPENAPI = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf"
JSON = "application/json"
AGGREGATED = ";g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
KINDS, KINDS_PER_SMALL_GROUP, KINDS_OF_LARGE_GROUP = 1000, 5, 200
SMALL, LARGE = "/apis/group0001.example.com", "/apis/group0000.example.com"
OPENAPI_V3 = OPENAPI.replace("v2", "v3")
# title: (path, Accept, Accept-Encoding)
ROUTES = {
    "/api/v1": ("/api/v1", JSON, "gzip"),
    "/apis": ("/apis", JSON, "gzip"),
    "/apis, protobuf": ("/apis", PROTOBUF, "gzip"),
    "a group": (SMALL, JSON, "gzip"),
    "a small group's resources": (f"{SMALL}/v1", JSON, "gzip"),
    "a large group's resources": (f"{LARGE}/v1", JSON, "gzip"),
    "a large group's resources, protobuf": (f"{LARGE}/v1", PROTOBUF, "gzip"),
    "aggregated /api": ("/api", JSON + AGGREGATED, "gzip"),
    "aggregated /apis": ("/apis", JSON + AGGREGATED, "identity"),
    "aggregated /apis, gzip": ("/apis", JSON + AGGREGATED, "gzip"),
    "aggregated /apis, protobuf": ("/apis", PROTOBUF + AGGREGATED, "gzip"),
    "/openapi/v2": ("/openapi/v2", JSON, "identity"),
    "/openapi/v2, gzip": ("/openapi/v2", JSON, "gzip"),
    "/openapi/v2, protobuf": ("/openapi/v2", OPENAPI, "identity"),
    "/openapi/v2, protobuf, gzip": ("/openapi/v2", OPENAPI, "gzip"),
    "/openapi/v3": ("/openapi/v3", JSON, "gzip"),
    "/openapi/v3 of a small group": (f"/openapi/v3{SMALL}/v1", JSON, "gzip"),
    "/openapi/v3 of a small group, protobuf": (f"/openapi/v3{SMALL}/v1", OPENAPI_V3, "gzip"),
    "/openapi/v3 of a large group": (f"/openapi/v3{LARGE}/v1", JSON, "gzip"),
}


def download(plane: Plane, path: str, accept: str) -> None:
    fields = {"Accept": accept, "Accept-Encoding": "gzip"}
    with closing(plane.connect()) as connection:
        plane.send(connection, "GET", path, None, fields).read()


def add_download(stage: Stage, plane: Plane, title: str, path: str, accept: str) -> None:
    before, longest = plane.cpu_seconds(), 0.0
    with ThreadPoolExecutor(1) as pool:
        downloading = pool.submit(download, plane, path, accept)
        while not downloading.done():
            asked = time.monotonic()
            plane.request("GET", "/api/v1/namespaces/default")
            longest = max(longest, time.monotonic() - asked)
            time.sleep(0.02)
        downloading.result()
    stage.add(title, "CPU ms", (plane.cpu_seconds() - before) * 1000)
    stage.add(f"{title}: longest get meanwhile", "ms", longest * 1000)


def documents(stage: Stage) -> None:
    fields = {f"field{i}": {"type": "string", "description": os.urandom(100).hex()}
              for i in range(FIELDS)}
    path, body = definition(f"thing{NUMBER}s", fields)
    with stage.plane() as plane:
        for size in stage.fill_to_sizes(plane, path, body, 50):
            title = f"{size:,} definitions"
            for when in "after a change", "again":
                add_download(stage, plane, f"{title}: /openapi/v2 {when}", "/openapi/v2", OPENAPI)
            add_download(stage, plane, f"{title}: /metrics", "/metrics", "text/plain")


def repeated_cost_ms(plane: Plane, path: str, accept: str, encoding: str) -> float:
    """The cheapest of three batches, because upstream works in the background at times."""
    batch = 1 if path == "/openapi/v2" else 30

    def fetch() -> None:
        fields = {"Accept": accept, "Accept-Encoding": encoding}
        for _ in range(batch):
            plane.send(connection, "GET", path, None, fields).read()
    with closing(plane.connect()) as connection:
        plane.insist(fetch)
        return min(plane.cost_ms(fetch) for _ in range(3)) / batch


def require_kinds(plane: Plane, count: int) -> None:
    groups = plane.request("GET", "/apis", accept=JSON + AGGREGATED)["items"]
    found = sum(len(group["versions"][0].get("resources", [])) for group in groups
                if group["metadata"]["name"].endswith(".example.com"))
    if found != count:
        raise Failure(f"discovery has {found} of {count} kinds")


def discovery(stage: Stage) -> None:
    count, in_large = stage.sized(KINDS), stage.sized(KINDS_OF_LARGE_GROUP)
    with stage.plane() as plane:
        preload(plane, ((kind, 0, max(0, 1 + (kind - in_large) // KINDS_PER_SMALL_GROUP))
                        for kind in range(1, count)), iter(()))
        plane.insist(lambda: require_kinds(plane, count))
        plane.insist(lambda: download(plane, "/openapi/v2", JSON))  # the first may time out
        plane.rest()
        for title, route in ROUTES.items():
            stage.add(f"{count:,} definitions, repeated: {title}", "CPU ms",
                      repeated_cost_ms(plane, *route))
