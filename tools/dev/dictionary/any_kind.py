"""Objects of every kind, custom resources and their definitions, made from the tables alone."""
from collections.abc import Callable
from typing import Any

import generate
from dev.dictionary.chance import Chance, Object
from dev.dictionary.cluster import named
from dev.dictionary.encoding import TYPES, fields_of, install, set_status, type_of

DESCRIPTIONS = generate.Descriptions()
STORED_KINDS = [head[1] for head, lines in generate.entries(generate.HERE / "resources.txt")
                if any(line.startswith("key") for line in lines) and "apiextensions" not in head[1]]
# Operators embed these types in their own.
EMBEDDED = ["core.v1.PodSpec", "core.v1.Container", "core.v1.Volume", "core.v1.Affinity",
            "core.v1.PersistentVolumeClaimSpec", "core.v1.ServiceSpec", "meta.v1.Condition",
            "meta.v1.LabelSelector"]
DEPTH_MAX = 5


def any_value(c: Chance, name: str, field: generate.Field, depth: int) -> Any:
    if name in TYPES:
        return [c.word()] if "wrapper" in TYPES[name].marks else any_struct(c, name, depth + 1)
    if field.values:
        return c.choice(field.values)
    makers: dict[str, Callable[[], Any]] = {
        "string": c.name, "bool": c.often, "quantity": c.memory, "time": c.time,
        "micro-time": c.micro_time, "bytes": lambda: c.base64(30), "raw": dict}
    return makers.get(name, lambda: c.randrange(100))()


def any_struct(c: Chance, name: str, depth: int) -> Object:
    """The deeper a struct lies and the more fields it has, the smaller the share that is set."""
    fields, result = fields_of(name), {}
    share = 0 if depth > DEPTH_MAX else min(0.8, 10 / (1 + len(fields)) / (1 + depth / 2))
    for key, field in fields.items():
        shape, inner = type_of(field)
        is_set = "required" in field.marks or depth == 0 or c.often(share)
        if is_set and key != "metadata" and "gate" not in field.marks and field.type.count("<") < 2:
            item = any_value(c, inner, field, depth)
            result[key] = {"list": [item], "map": {c.word(): item}, "": item}[shape]
    return result


def built_in(c: Chance) -> Object:
    name = c.choice(STORED_KINDS)
    value = any_struct(c, name, 0) | named(c, TYPES[name].api_version, name.rpartition(".")[2])
    status = value.pop("status", None)
    install(c, value)
    return set_status(c, value, "kube-controller-manager", status) if status else value


def custom_resource(c: Chance) -> Object:
    group = f"{c.word()}.{c.word()}.io"
    value = named(c, f"{group}/{c.choice(['v1', 'v1alpha1', 'v1beta1'])}", c.word().title(),
                  spec=any_struct(c, c.choice(EMBEDDED), 2))
    value["metadata"] |= {"generation": 1, **c.some(0.4, {"finalizers": [f"{group}/finalizer"]})}
    conditions = c.several(3, lambda: {
        "type": c.choice(["Ready", "Available", "Reconciled", "Synced"]), "status": str(c.often()),
        "reason": c.choice(["Succeeded", "Progressing", "Failed"]), "message": c.name(),
        "lastTransitionTime": c.time(), "observedGeneration": 1})
    return set_status(c, install(c, value), c.name(),
                      {"conditions": conditions, "observedGeneration": 1})


def schema_of(c: Chance, name: str, depth: int) -> Object:
    """OpenAPI's schema for some fields of a type, with the descriptions that Pintle serves."""
    if name in ("quantity", "int-or-string"):
        return {"anyOf": [{"type": "integer"}, {"type": "string"}],
                "x-kubernetes-int-or-string": True}
    if name in ("int32", "int64"):
        return {"type": "integer", "format": name, **c.some(0.2, {"minimum": 0})}
    if name == "raw" or name in TYPES and depth > DEPTH_MAX:
        return {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    if name not in TYPES:
        others: dict[str, Object] = {
            "bool": {"type": "boolean"}, "time": {"type": "string", "format": "date-time"}}
        return others.get(name, {"type": "string", **c.some(0.05, {
            "maxLength": 253, "minLength": 1, "pattern": "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"})})
    fields = fields_of(name)
    chosen = c.sample(list(fields), min(len(fields), max(2, 6 - depth)))
    required = [key for key in chosen if "required" in fields[key].marks]
    return {"type": "object", **({"required": required} if required else {}),
            "properties": {key: property_of(c, name, fields[key], depth) for key in chosen},
            **({"x-kubernetes-map-type": "atomic"} if "atomic" in TYPES[name].marks else {})}


def property_of(c: Chance, owner: str, field: generate.Field, depth: int) -> Object:
    shape, inner = type_of(field)
    schema = schema_of(c, inner, depth + 1) | ({"enum": field.values} if field.values else {})
    if shape == "map":
        schema = {"type": "object", "additionalProperties": schema}
    elif shape == "list":
        schema = {"type": "array", "items": schema, "x-kubernetes-list-type": "atomic"}
        if keys := field.marks.get("keys"):
            schema |= {"x-kubernetes-list-type": "map",
                       "x-kubernetes-list-map-keys": keys.split(",")}
    description = DESCRIPTIONS.of_field([owner], field.name)
    return schema | ({"description": description} if description else {})


def definition(c: Chance) -> Object:
    word, group = c.word(), f"{c.word()}.{c.word()}.io"
    names = {"plural": f"{word}s", "singular": word, "shortNames": [word[:3]],
             "kind": word.title(), "listKind": f"{word.title()}List"}
    schema = {"type": "object", "required": ["spec"], "properties": {
        "apiVersion": {"type": "string"}, "kind": {"type": "string"},
        "metadata": {"type": "object"}, "spec": schema_of(c, c.choice(EMBEDDED), 1),
        "status": schema_of(c, "meta.v1.Condition", 1)}}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema},
               "subresources": {"status": {}}, "additionalPrinterColumns": [
                   {"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}]}
    value = install(c, {
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": c.metadata(f"{word}s.{group}", generation=1,
                               annotations={"controller-gen.kubebuilder.io/version": "v0.19.0"}),
        "spec": {"group": group, "names": names, "scope": c.choice(["Namespaced", "Cluster"]),
                 "versions": [version], "conversion": {"strategy": "None"}}})
    conditions = [{"type": kind, "status": "True", "lastTransitionTime": c.time(), "reason": reason,
                   "message": message} for kind, reason, message in (
        ("NamesAccepted", "NoConflicts", "no conflicts found"),
        ("Established", "InitialNamesAccepted", "the initial names have been accepted"))]
    return set_status(c, value, "kube-apiserver", {
        "conditions": conditions, "acceptedNames": names, "storedVersions": ["v1"]})
