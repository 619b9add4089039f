"""Where our tables differ from the facts of a release. Each function returns lines of work.

A line begins with + for what only upstream has, with ~ for what differs, and with - for what only
our tables have. That stays if it has been released.
"""
import base64
import hashlib
import itertools
import json
import re
from collections.abc import Iterable, Iterator
from typing import Any

import generate

Json = dict[str, Any]

# Options of URLs and envelopes of the wire, which no table describes as a type.
OUTSIDE_TABLES = re.compile(r"meta\.v1\.(Table.*|APIVersions|List|WatchEvent|InternalEvent)$"
                            r"|core\.v1\.(List|RangeAllocation|SerializedReference)$")
OWN_MARKS = {"keep-empty", "gate", "ungated", "granular"}  # not compared with OpenAPI
ZERO_DEFAULTS = {"0", "false", '""', "{}"}  # they change nothing


def compare(ours: dict[str, str], theirs: dict[str, str]) -> Iterator[str]:
    for name in sorted(ours.keys() | theirs.keys()):
        if name not in ours:
            yield f"+ {name}  {theirs[name]}".rstrip()
        elif name not in theirs:
            yield f"- {name}"
        elif ours[name] != theirs[name]:
            yield f"~ {name}  {theirs[name]}  (now {ours[name] or 'nothing'})"


def field_line(package: str, number: object, type_name: str, marks: dict[str, str],
               values: Iterable[str]) -> str:
    words = [f"{key}={value}" if value else key for key, value in sorted(marks.items())
             if key not in OWN_MARKS and not (key == "default" and value in ZERO_DEFAULTS)]
    words += [f"| {value or json.dumps(value)}" for value in sorted(values)]
    return " ".join([str(number), type_name.replace(f"{package}.", ""), *words])


def marks_of(field: Json, owner: Json) -> dict[str, str]:
    schema = owner.get("properties", {}).get(field["Name"], {})
    marks = {
        "always": not field["Omitted"] and field["Name"] != "",
        "required": field["Name"] in owner.get("required", ()),
        "default": "default" in schema and json.dumps(schema["default"]),
        "set": schema.get("x-kubernetes-list-type") == "set",
        "keys": ",".join(schema.get("x-kubernetes-list-map-keys", ())),
        "atomic": schema.get("x-kubernetes-map-type") == "atomic" and "map<" in field["Type"],
        "patch": schema.get("x-kubernetes-patch-strategy"),
        "merge-key": schema.get("x-kubernetes-patch-merge-key"),
    }
    return {key: "" if value is True else value for key, value in marks.items() if value}


def values_of(field: Json, owner: Json) -> list[str]:
    schema = owner.get("properties", {}).get(field["Name"], {})
    return list(schema.get("items", schema).get("enum", ()))


def fields(ours: dict[str, generate.Type], theirs: Json) -> Iterator[str]:
    """A field of upstream's may have the key Gate: the gate that guards it and is off."""
    our_lines, their_lines, gates = {}, {}, {}
    for name, struct in theirs.items():
        if OUTSIDE_TABLES.match(name) or name in ours and "union" in ours[name].marks:
            continue
        package, schema = name.rpartition(".")[0], struct.get("Schema", {})
        for field in struct["Fields"] or ():
            key = f"{name}.{field['Name'] or '(inline) ' + field['Type'].rpartition('.')[2]}"
            their_lines[key] = field_line(package, field["Number"], field["Type"],
                                          marks_of(field, schema), values_of(field, schema))
            gates[key] = f"  gate={field['Gate']}" if "Gate" in field else ""
        for own in ours[name].fields if name in ours else ():
            key = f"{name}.{own.name}" + (f" {own.type}" if own.name == "(inline)" else "")
            if own.wire != [0] or key in their_lines:
                our_lines[key] = field_line(package, own.wire[0] or "-", own.type, own.marks,
                                            own.values)
            if gates.get(key) and not own.marks.keys() & {"gate", "ungated"}:
                yield f"~ {key}{gates[key]}  (now always accepted)"
    for line in compare(our_lines, their_lines):
        yield line + (gates[line[2:].split("  ")[0]] if line[0] == "+" else "")


def storage_hash(api_version: str, kind: str) -> str:
    """What discovery shows of the version that is stored."""
    text = f"{api_version if '/' in api_version else '/' + api_version}/{kind}"
    return base64.b64encode(hashlib.sha256(text.encode()).digest()[:8]).decode()


def resource_line(kind: str, namespaced: bool, **lists: Iterable[str]) -> str:
    settings = [f"{key}={','.join(sorted(words))}" for key, words in lists.items() if words]
    return " ".join([kind, *(["namespaced"] if namespaced else []), *settings])


def our_resources(types: dict[str, generate.Type],
                  entries: list[tuple[list[str], list[str]]]) -> dict[str, str]:
    found = {}
    for (plural, type_name, *marks), lines in entries:
        rows = [line.split() for line in lines]
        said = {row[0]: row[1:] for row in rows}
        version, kind = types[type_name].api_version, type_name.rpartition(".")[2]
        stored = [storage_hash(said.get("stored-as", [version])[0], kind)] if "key" in said else []
        found[f"{version} {plural}"] = resource_line(
            kind, "namespaced" in marks, verbs=said.get("verbs", generate.ALL_VERBS),
            short=said.get("short", ()), categories=said.get("categories", ()), stored=stored)
        for _, name, body, *verbs in (row for row in rows if row[0] == "subresource"):
            found[f"{version} {plural}/{name}"] = resource_line(
                body.rpartition(".")[2], "namespaced" in marks, verbs=verbs)
    return found


def kinds(ours: dict[str, str], discovery: list[Json]) -> Iterator[str]:
    """`discovery` has the APIResourceList of each stable version."""
    yield from compare(ours, {
        f"{page['groupVersion']} {row['name']}": resource_line(
            row["kind"], row["namespaced"], verbs=row["verbs"], short=row.get("shortNames", ()),
            categories=row.get("categories", ()),
            stored=row.get("storageVersionHash", "").split())
        for page in discovery for row in page["resources"]})


def grants(objects: Iterable[Json]) -> dict[str, str]:
    """Each single thing that roles allow and bindings bind, however their rules are grouped."""
    found: dict[str, set[str]] = {}
    for item in objects:
        name = "/".join(filter(None, map(item["metadata"].get, ("namespace", "name"))))
        found[name] = {item["roleRef"]["name"]} if "roleRef" in item else set()
        for rule in item.get("rules") or ():
            targets = rule.get("nonResourceURLs") or [
                f"{resource}.{group}".rstrip(".") + (f" named {only}" if only else "")
                for group, resource, only in itertools.product(
                    rule["apiGroups"], rule["resources"], rule.get("resourceNames", [""]))]
            for target in targets:
                found.setdefault(f"{name}: {target}", set()).update(rule["verbs"])
        for subject in item.get("subjects") or ():
            found[f"{name}: {subject['kind']} {subject['name']}"] = set()
    return {name: ",".join(sorted(verbs)) for name, verbs in found.items()}


def roles(ours: dict[str, list[Json]], theirs: dict[str, list[Json]]) -> Iterator[str]:
    for resource, objects in theirs.items():
        for line in compare(grants(ours[resource]), grants(objects)):
            yield f"{line[0]} {resource}{line[1:]}"


def flags(help_texts: dict[str, str], theirs: dict[str, list[str]]) -> Iterator[str]:
    """A flag that a help text does not list stops the start."""
    for command, names in theirs.items():
        listed = re.findall(r"^ +(?:-\w, )?((?:--[\w-]+ ?)+)", help_texts[command], re.M)
        known = {"--help", *" ".join(listed).split()}
        wanted = {f"--{name}".replace("_", "-") for name in names}
        yield from (f"+ {command} {flag}" for flag in sorted(wanted - known))


def gates(ours: dict[str, generate.Gate], theirs: Json) -> Iterator[str]:
    our_states = {name: "off" if gate.state == "off" or "early" in gate.marks else "on"
                  for name, gate in ours.items() if name in theirs or "retired" not in gate.marks}
    yield from compare(our_states, {name: "on" if is_on else "off" for name, is_on in theirs.items()
                                    if name not in ("AllAlpha", "AllBeta")})


def tests(ours: Iterable[str], theirs: Iterable[str]) -> Iterator[str]:
    """Releases put the labels of a test in different places."""
    def without_labels(names: Iterable[str]) -> dict[str, str]:
        return {re.sub(r" \[.*?\]", "", name): "" for name in names}
    yield from compare(without_labels(ours), without_labels(theirs))
