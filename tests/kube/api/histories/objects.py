"""The objects that the clients write. Each write has a stamp, from which its content follows."""
import base64
import collections
import zlib

from rigs.converter import text_field
from rigs.definitions import INTEGER, STRING, struct, version

GROUP = "histories.test"
NAMESPACES = ("a", "a-b", "ab")  # as keys they sort differently than as names
N_WRITERS, N_NAMES = 3, 8
LABELS = {"app": ("web", "db", "cache", ""), "tier": ("1", "2", "10"), "x.test/rare": ("yes",)}
COLORS = {"spec.color": ("red", "blue", "")}
FIELDS = {"configmaps": {}, "secrets": {"type": ("x/one", "x/two")},
          "pods": {"spec.nodeName": ("n1", "n2", ""), "status.phase": ("Pending", "Running")},
          "widgets": COLORS, "gadgets": COLORS}
RESOURCES = tuple(FIELDS)
CUSTOM_KINDS = {"widgets": "Widget", "gadgets": "Gadget"}
CONVERTED = "gadgets"  # by a webhook

# What every form of an object shows, and what only the whole object does.
Seen = collections.namedtuple("Seen", "key revision uid stamp labels")
State = collections.namedtuple("State", "seen fields is_deleting")


def content(stamp):
    """Some are large enough for an outline."""
    return f"{stamp}." * (10, 100, 400, 900)[zlib.crc32(stamp.encode()) % 4]


def collection(resource, namespace="", served="v1"):
    base = f"/apis/{GROUP}/{served}" if resource in CUSTOM_KINDS else "/api/v1"
    return f"{base}/namespaces/{namespace}/{resource}" if namespace else f"{base}/{resource}"


def content_field(resource, served):
    return text_field(served) if resource == CONVERTED else "text"


def definition(resource, generation, conversion):
    """Each generation removes two fields, and adds one with a default and one without."""
    def served(name):
        spec = struct(color=STRING, **{
            content_field(resource, name): STRING, f"given{generation}": INTEGER,
            f"default{generation}": {**INTEGER, "default": generation}})
        column = {"name": "Color", "type": "string", "jsonPath": ".spec.color"}
        return version(name, struct(spec=spec), additionalPrinterColumns=[column],
                       selectableFields=[{"jsonPath": ".spec.color"}])
    return {"metadata": {"name": f"{resource}.{GROUP}"}, "spec": {
        "group": GROUP, "scope": "Namespaced", "versions": [served("v1"), served("v2")],
        "names": {"plural": resource, "kind": CUSTOM_KINDS[resource]},
        "conversion": conversion if resource == CONVERTED else {"strategy": "None"}}}


def draw(dice, resource, served, name, stamp, generation, is_new):
    """A new object, or else a merge patch. That of a pod is for its status."""
    labels = {key: dice.choice(values) if dice.random() < (0.05 if "rare" in key else 0.7) else None
              for key, values in LABELS.items()}
    if is_new:
        labels = {key: value for key, value in labels.items() if value is not None}
    elif dice.random() < 0.5:
        labels = {}
    fields = {path: dice.choice(values) for path, values in FIELDS[resource].items()}
    item = {"metadata": {"name": name, "labels": labels, "annotations": {"stamp": stamp}}}
    if resource in CUSTOM_KINDS:
        return item | {"apiVersion": f"{GROUP}/{served}", "kind": CUSTOM_KINDS[resource], "spec": {
            content_field(resource, served): content(stamp), "color": fields["spec.color"],
            f"given{generation}": 1}}
    if resource == "configmaps":
        return item | {"data": {"text": content(stamp)}}
    if resource == "secrets":
        return item | {"stringData": {"text": content(stamp)}} | (fields if is_new else {})
    if not is_new:
        return item | {"status": {"phase": fields["status.phase"]}}
    return item | {"spec": {"nodeName": fields["spec.nodeName"], "containers": [
        {"name": "app", "image": "app:1", "args": [content(stamp)]}]}}


def is_ours(item):
    return item["metadata"].get("namespace") in NAMESPACES


def seen_of(item):
    metadata = item["metadata"]
    return Seen(f"{metadata['namespace']}/{metadata['name']}", int(metadata["resourceVersion"]),
                metadata["uid"], metadata["annotations"]["stamp"], metadata.get("labels") or {})


def state_of(resource, item):
    def field(path):
        value = item
        for step in path.split("."):
            value = value.get(step) or {}
        return value or ""
    paths = (*FIELDS[resource], "metadata.name", "metadata.namespace")
    return State(seen_of(item), {path: field(path) for path in paths},
                 "deletionTimestamp" in item["metadata"])


def check_content(resource, served, item, least_generation):
    """A whole object has the content of its stamp, and the fields of exactly one recent schema."""
    seen = seen_of(item)
    if resource == "pods":
        return
    if resource in CUSTOM_KINDS:
        spec = dict(item["spec"])
        text = spec.pop(content_field(resource, served), None)
        generation = max((spec[key] for key in spec if key.startswith("default")), default=-1)
        assert generation >= least_generation, f"{seen} lacks default{least_generation}: {spec}"
        known = {"color", f"default{generation}", f"given{generation}"}
        assert set(spec) <= known, f"{seen} has a removed field: {spec}"
    elif resource == "secrets":
        text = base64.b64decode(item["data"]["text"]).decode()
    else:
        text = item["data"]["text"]
    assert text == content(seen.stamp), f"{seen} has the content of another write"
