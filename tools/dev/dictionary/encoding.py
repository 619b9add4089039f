"""The bytes that API servers store for an object, by the tables of api/kube/schema.

The objects are only samples, so nothing here has to be exact. A mistake costs some compression.
"""
import base64
import calendar
import functools
import json
import struct
from collections.abc import Iterator
from typing import Any

import generate
from dev.dictionary.chance import Chance, Object

TYPES = generate.read_types()
KINDS = {(named.api_version, name.rpartition(".")[2]): name for name, named in TYPES.items()
         if "kind" in named.marks}
ZEROS: Object = {"string": "", "int32": 0, "int64": 0, "bool": False, "double": 0, "quantity": "0",
                 "int-or-string": 0}
UNMANAGED = ("name", "namespace", "uid", "creationTimestamp", "generation", "deletionTimestamp",
             "deletionGracePeriodSeconds", "managedFields")


def type_of(field: generate.Field) -> tuple[str, str]:
    """Returns "list", "map" or "", and the full name of the type or of its elements."""
    shape, _, name = field.type.lstrip("*").removesuffix(">").rpartition("<")
    if name not in generate.SCALARS and "." not in name:
        name = f"{field.package}.{name}"
    return shape.partition("<")[0], name


@functools.cache
def fields_of(name: str) -> dict[str, generate.Field]:
    """In the order of JSON, with the fields of embedded types in their place."""
    fields: dict[str, generate.Field] = {}
    for field in TYPES[name].fields:
        fields |= fields_of(type_of(field)[1]) if field.name == "(inline)" else {field.name: field}
    return fields


def kind_of(value: Object) -> str:
    return KINDS[value["apiVersion"], value["kind"]]


def text(value: Any, sort_keys: bool = False) -> str:
    """JSON as Go writes it."""
    written = json.dumps(value, separators=(",", ":"), sort_keys=sort_keys)
    return written.replace("<", r"\u003c").replace(">", r"\u003e").replace("&", r"\u0026")


# --- JSON ---

def ordered(name: str, value: Any) -> Any:
    """The value with its fields in the tables' order, and those that are always printed."""
    if name == "raw":
        return json.loads(text(value, sort_keys=True))
    if name not in TYPES or not isinstance(value, dict):
        return value
    if "union" in TYPES[name].marks:
        return ordered("apiextensions.v1.JSONSchemaProps", value)
    result: Object = {}
    for key, field in fields_of(name).items():
        shape, inner = type_of(field)
        if key in value and shape == "list":
            result[key] = [ordered(inner, item) for item in value[key]]
        elif key in value and shape == "map":
            result[key] = {k: ordered(inner, item) for k, item in sorted(value[key].items())}
        elif key in value:
            result[key] = ordered(inner, value[key])
        elif "always" in field.marks and (shape or field.type.startswith("*")):
            result[key] = None
        elif "always" in field.marks:
            result[key] = ordered(inner, {}) if inner in TYPES else ZEROS.get(inner)
    return result


def as_json(value: Object) -> bytes:
    """A custom resource has no table, and its keys are sorted."""
    if (value["apiVersion"], value["kind"]) not in KINDS:
        return text(value, sort_keys=True).encode()
    return text(ordered(kind_of(value), value)).encode()


# --- protobuf ---

def varint(number: int) -> bytes:
    number &= 2**64 - 1
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def tagged(number: int, value: int | bytes) -> bytes:
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def wire_time(value: str) -> bytes:
    parts = [int(value[at:at + 2]) for at in range(5, 19, 3)]
    seconds = calendar.timegm((int(value[:4]), *parts))
    return tagged(1, seconds) + tagged(2, int(value[20:-1] or 0) * 1000)


def wire_value(number: int, name: str, value: Any) -> bytes:
    """None stands for the zero value, which Kubernetes writes out unless the field is a pointer."""
    if name in TYPES:
        return tagged(number, wire_message(name, value or {}))
    if value is None and (value := ZEROS.get(name)) is None:
        return tagged(number, b"")
    if name in ("time", "micro-time"):
        return tagged(number, wire_time(value))
    if name == "int-or-string":
        is_text = isinstance(value, str)
        return tagged(number, tagged(1, is_text) + tagged(2, 0 if is_text else value)
                      + tagged(3, value.encode() if is_text else b""))
    if name in ("quantity", "raw"):
        return tagged(number, tagged(1, (text(value, True) if name == "raw" else value).encode()))
    if name == "double":
        return varint(number << 3 | 1) + struct.pack("<d", value)
    if name == "bytes":
        return tagged(number, base64.b64decode(value))
    return tagged(number, value.encode() if name == "string" else value)


def wire_field(field: generate.Field, owner: Object) -> Iterator[bytes]:
    (shape, inner), number, value = type_of(field), field.wire[0], owner.get(field.name)
    if field.name == "(inline)":
        yield wire_value(number, inner, owner)
    elif shape == "list":
        yield from (wire_value(number, inner, item) for item in value or ())
    elif shape == "map":
        for key, item in sorted((value or {}).items()):
            yield tagged(number, tagged(1, key.encode()) + wire_value(2, inner, item))
    elif value is not None or not (field.type.startswith("*") or inner == "bytes"):
        yield wire_value(number, inner, value)


def wire_message(name: str, value: Any) -> bytes:
    fields = sorted(TYPES[name].fields, key=lambda field: field.wire)
    if "wrapper" in TYPES[name].marks:
        value = {fields[0].name: value}
    return b"".join(part for field in fields if field.wire[0] for part in wire_field(field, value))


def as_protobuf(value: Object) -> bytes:
    kind = tagged(1, value["apiVersion"].encode()) + tagged(2, value["kind"].encode())
    body = wire_message(kind_of(value), value)
    return b"k8s\0" + tagged(1, kind) + tagged(2, body) + tagged(3, b"") + tagged(4, b"")


# --- managed fields ---

def owned(name: str, value: Any, marks_parents: bool) -> Object:
    """The FieldsV1 of a value. An update also owns each map and list that it adds, as "."."""
    if not isinstance(value, dict) or name in TYPES and "atomic" in TYPES[name].marks:
        return {}
    itself: Object = {".": {}} if marks_parents else {}
    if name not in TYPES:
        inner = {f"f:{key}": owned("", item, marks_parents) for key, item in value.items()}
        return inner and itself | inner
    result = {}
    for key, field in fields_of(name).items():
        if key not in value:
            continue
        shape, element = type_of(field)
        parts: Object = {}
        if "keys" in field.marks:
            for item in value[key]:
                identity = {k: item.get(k, "") for k in field.marks["keys"].split(",")}
                parts[f"k:{text(identity, True)}"] = {".": {}} | owned(element, item, marks_parents)
        elif "set" in field.marks:
            parts = {f"v:{text(item)}": {} for item in value[key]}
        elif shape == "map" and "atomic" not in field.marks:
            parts = {f"f:{item}": {} for item in value[key]}
        elif not shape:
            parts = owned(element, value[key], marks_parents)
        is_added = parts and "always" not in field.marks
        result[f"f:{key}"] = itself | parts if is_added else parts
    return result


def manage(chance: Chance, value: Object, manager: str, part: Object | None = None,
           subresource: str = "") -> Object:
    """Records in `value` that `manager` wrote `part`, or else everything but the status."""
    if part is None:
        part = {key: item for key, item in value.items()
                if key not in ("apiVersion", "kind", "status", "metadata")}
        if rest := {key: item for key, item in value["metadata"].items() if key not in UNMANAGED}:
            part["metadata"] = rest
    applies = manager in ("kubectl", "helm", "kustomize-controller")
    fields = owned(KINDS.get((value["apiVersion"], value["kind"]), ""), part, not applies)
    value["metadata"].setdefault("managedFields", []).append({
        "manager": manager, "operation": "Apply" if applies else "Update",
        "apiVersion": value["apiVersion"], "time": chance.time(), "fieldsType": "FieldsV1",
        "fieldsV1": fields, **({"subresource": subresource} if subresource else {})})
    return value


def set_status(chance: Chance, value: Object, manager: str, status: Object) -> Object:
    value["status"] = status
    return manage(chance, value, manager, {"status": status}, "status")


def install(chance: Chance, value: Object) -> Object:
    """Adds what one of the usual tools leaves in an object that it creates."""
    manager = chance.choice(["kubectl-client-side-apply", "kubectl-client-side-apply", "kubectl",
                             "kubectl-create", "helm", "helm", "kustomize-controller", "manager"])
    metadata, notes = value["metadata"], {}
    if manager == "kubectl-client-side-apply":
        sent = {key: metadata[key] for key in ("name", "namespace", "labels") if key in metadata}
        applied = text(value | {"metadata": sent | {"annotations": {}}}, sort_keys=True)
        notes = {"kubectl.kubernetes.io/last-applied-configuration": applied + "\n"}
    elif manager == "helm":
        notes = {"meta.helm.sh/release-name": chance.name(),
                 "meta.helm.sh/release-namespace": chance.namespace()}
    if notes:
        metadata["annotations"] = metadata.get("annotations", {}) | notes
    return manage(chance, value, manager)
