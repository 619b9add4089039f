"""First inputs for the fuzz harnesses, made from the requests in tests/kube/recorded."""
from __future__ import annotations

import functools
import json
import re
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

RECORDED = Path(__file__).resolve().parents[2] / "tests/kube/recorded"
Step = dict[str, Any]


@functools.cache
def steps() -> list[Step]:
    text = "".join(path.read_text(encoding="utf-8") for path in sorted(RECORDED.glob("*/*.jsonl")))
    text = text.replace("<time>", "2024-01-01T00:00:00Z").replace("<resourceVersion>", "1")
    lines = re.sub(r"\$\{\w+\}|<(uid|any)>", "a", text).split("\n")
    return [step for line in lines if line.strip() and "do" in (step := json.loads(line))]


def objects_of(step: Step) -> list[dict[str, Any]]:
    bodies = step.get("body"), step.get("expect", {}).get("body")
    return [b for b in bodies if isinstance(b, dict) and b.get("kind", "Status") != "Status"]


def objects(*kinds: str) -> list[dict[str, Any]]:
    return [b for step in steps() for b in objects_of(step) if not kinds or b["kind"] in kinds]


def members(value: Any, *names: str) -> Iterator[Any]:
    """The members with these names, at any depth."""
    if isinstance(value, dict):
        yield from (value[name] for name in names if name in value)
        value = list(value.values())
    for child in value if isinstance(value, list) else ():
        yield from members(child, *names)


def writes() -> Iterator[dict[str, Any]]:
    """Each object as a create, and each stored one as an update of itself."""
    for step in steps():
        path = re.sub(r"^\w+ /(api|apis/[^/]+)/[^/]+/(namespaces/[^/]+/)?|\?.*", "", step["do"])
        plural, *rest = path.split("/")
        home = {"namespace": "a"} if "/namespaces/a/" in step["do"] else {}
        for body in objects_of(step):
            if isinstance(meta := body.get("metadata"), dict) and "name" in meta:
                body = {**body, "metadata": {**meta, **home}}
                update = {"old": body, "subresource": "".join(rest[1:2])}
                yield {"plural": plural, "object": body, **(update if "uid" in meta else {})}


def definitions() -> Iterator[list[Any]]:
    """Each custom object behind the definition that came before it."""
    latest: dict[str, Any] = {}
    for body in objects():
        if body["kind"] == "CustomResourceDefinition":
            latest[str(next(members(body.get("spec"), "kind"), ""))] = body
            yield [body, {}]
        elif str(body["kind"]) in latest:
            yield [latest[body["kind"]], body]


def patches() -> Iterator[list[Any]]:
    for step in steps():
        if step["do"].startswith("PATCH") and "body" in step:
            yield [step.get("expect", {}).get("body", {}), step["body"]]


def applies() -> Iterator[list[Any]]:
    pods = objects("Pod")[::4]
    return ([first, first, second, first] for first, second in zip(pods, pods[1:]))


def json_paths() -> Iterator[str]:
    pod = json.dumps(objects("Pod")[0])
    return (f"{path}\n{pod}" for path in members(objects(), "jsonPath"))


SOURCES: dict[str, Callable[[], Iterable[Any]]] = {
    "kube_cel_expression": lambda: members(objects(), "rule", "expression", "messageExpression"),
    "kube_custom_schema": definitions,
    "kube_fields_apply": applies,
    "kube_object_json": objects,
    "kube_object_jsonpath": json_paths,
    "kube_object_patterns": lambda: (f"{p}\na-1" for p in members(objects(), "pattern", "format")),
    "kube_patch_kinds": patches,
    "kube_rules_kinds": writes,
    "kube_serve_target": lambda: (step["do"].split(" ")[1].split("?")[0] for step in steps()),
    "kube_storage_value": lambda: objects(
        "Pod", "Event", "HorizontalPodAutoscaler", "CustomResourceDefinition"),
    "node_pod": lambda: objects("Pod"),
}


def seeds_of(name: str) -> Iterator[bytes]:
    for seed in SOURCES.get(name, list)():
        text = seed if isinstance(seed, str) else json.dumps(seed, separators=(",", ":"))
        yield text.encode(errors="replace")
