"""The API server and its store alone. Rates are for ConfigMaps with 1 KiB of data."""
import re
import time

from kube import floors
from kube.figures import FLOOR, TOTAL_UNIT
from kube.planes import PROTOBUF, SERVER, UPSTREAM, Failure, Plane
from kube.scene import NUMBER, SETTLE_S, Stage, pod

CONFIG_MAP = {
    "apiVersion": "v1", "kind": "ConfigMap",
    "metadata": {"name": f"settings-{NUMBER}", "labels": {"app": "shop"}},
    "data": {"tick": NUMBER, "text": "0123456789abcdef" * 64},
}
CONFIG_MAP_STORED_BYTES = 1500
ENCODINGS = {"JSON": "application/json", "protobuf": PROTOBUF}

# name: (title, unit, load, clients, watchers)
RATES = {
    "create-1": ("create, 1 client", "creates/s", "create", 1, 0),
    "create-16": ("create, 16 clients", "creates/s", "create", 16, 0),
    "update-1": ("update, 1 client", "updates/s", "update", 1, 0),
    "update-16": ("update, 16 clients", "updates/s", "update", 16, 0),
    "get-16": ("get, 16 clients", "gets/s", "get", 16, 0),
    "watch-100": ("fan-out to 100 watchers", "events/s", "watch", 16, 100),
    "watch-1000": ("fan-out to 1,000 watchers", "events/s", "watch", 16, 1000),
}
RATE_ROWS = ["ready", "memory-empty", "store-put", *RATES]
POD_COUNTS = {"list-3000": 3000, "memory-6000": 6000, "list-30000": 30000}
CONFIG_MAP_COUNT = 10000
FIRST_LISTS = {
    "first-list-3000": ("pods", pod("list-3000", nodeName="worker"), 3000),
    "first-list-30000": ("pods", pod("list-30000", nodeName="worker"), 30000),
    "first-list-configmaps": ("ConfigMaps", CONFIG_MAP, CONFIG_MAP_COUNT),
}


def measure_rate(stage: Stage, plane: Plane, name: str) -> None:
    title, unit, load, clients, watchers = RATES[name]
    path = f"{plane.add_namespace(name)}/configmaps"
    plane.fill(path, CONFIG_MAP, 1)
    if load == "get":
        path += "/settings-00000000"
    result = plane.load(load, path, body=CONFIG_MAP, first=1, clients=clients, watchers=watchers,
                        milliseconds=int(stage.arguments.seconds * 1000))
    if result.resumed and stage.subject != UPSTREAM:
        raise Failure(f"{title}: the server ended {result.resumed} watches")
    if watchers and result.done != (expected := (plane.count(path) - 1) * watchers):
        raise Failure(f"{title}: {result.done} events in place of {expected}")
    stage.add_load(title, unit, result)
    if watchers:
        stage.add(f"{title}: ended by the server", TOTAL_UNIT, result.resumed)


def rates(stage: Stage) -> None:
    with stage.plane() as plane:
        if stage.wanted("ready"):
            stage.add("start of the API server to ready", "s", plane.ready_s)
        time.sleep(SETTLE_S)
        if stage.wanted("memory-empty"):
            stage.add("memory, empty", "MiB", plane.memory_mib())
        if stage.wanted("store-put") and stage.subject != SERVER:
            report = plane.store_bench("put", "--requests", 1000,
                                       "--value-bytes", CONFIG_MAP_STORED_BYTES)
            stage.add("the store alone, 1 client", "puts/s",
                      float(re.findall(r"\brate=([0-9.]+)", report)[0]))
        for name in stage.wanted(*RATES):
            measure_rate(stage, plane, name)


def checked_list(plane: Plane, plural: str, count: int) -> tuple[str, str]:
    """Returns its path and its title."""
    path = f"/api/v1/namespaces/shop/{plural.lower()}"
    if (listed := plane.count(path)) != count:
        raise Failure(f"the list has {listed} of {count} {plural}")
    return path, f"list {count:,} {plural}"


def first_lists(stage: Stage) -> None:
    """Each list has a new plane, so it can reuse nothing of another."""
    for name in stage.wanted(*FIRST_LISTS):
        plural, body, count = FIRST_LISTS[name]
        with stage.plane() as plane:
            plane.fill(f"{plane.add_namespace('shop')}/{plural.lower()}", body, stage.sized(count))
            time.sleep(SETTLE_S)
            path, title = checked_list(plane, plural, stage.sized(count))
            title += ", protobuf, first time"
            load = plane.get_over_http2(path, ENCODINGS["protobuf"], 1)
            stage.add_load(title, "ms", load)
            plane.stop_apiserver()
            stage.add(title + FLOOR, "ms", floors.reply_ms(plane, load.bytes))


def measure_lists(stage: Stage, plane: Plane, plural: str, count: int) -> None:
    path, title = checked_list(plane, plural, count)
    plane.get_over_http2(path, ENCODINGS["protobuf"], 1)  # later ones reuse its items
    for _ in range(stage.arguments.rounds):
        plane.reset_peak()
        for encoding, media_type in ENCODINGS.items():
            load = plane.get_over_http2(path, media_type, 5 if count < 10000 else 1)
            stage.add_load(f"{title}, {encoding}", "ms", load)
        stage.add(f"{title}, peak memory", "MiB", plane.memory_mib("VmHWM"))


def config_map_lists(stage: Stage) -> None:
    with stage.plane() as plane:
        count = stage.sized(CONFIG_MAP_COUNT)
        plane.fill(f"{plane.add_namespace('shop')}/configmaps", CONFIG_MAP, count)
        time.sleep(SETTLE_S)
        measure_lists(stage, plane, "ConfigMaps", count)


def lists(stage: Stage) -> None:
    with stage.plane() as plane:
        path = f"{plane.add_namespace('shop')}/pods"
        present = 0
        for name in stage.wanted(*POD_COUNTS):
            count = stage.sized(POD_COUNTS[name])
            load = plane.fill(path, pod(name, nodeName="worker"), count - present)
            stage.add_load("create pods, 16 clients", "creates/s", load)
            present = count
            time.sleep(SETTLE_S)
            if name.startswith("list"):
                measure_lists(stage, plane, "pods", count)
            else:
                stage.add(f"memory, {count:,} pods", "MiB", plane.memory_mib())
