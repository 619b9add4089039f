"""Custom objects whose strings must match the patterns of their schema."""
import functools

from kube.scene import Stage, definition

LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
DECIMAL = r"(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))"
# title: (pattern, the strings of one object)
PATTERNS = {
    "2,000 host names": (rf"^{LABEL}(\.{LABEL})*$",
                         [f"web-{i}.shop.svc.cluster.example.com" for i in range(2000)]),
    "2,000 quantities": (f"^{DECIMAL}(([KMGTPE]i)|[numkMGTPE]|([eE]{DECIMAL}))?$",
                         [f"{i}Mi" for i in range(2000)]),
    "2,000 names of bounded length": ("^[a-z]([-a-z0-9]{0,251}[a-z0-9])?$",
                                      [f"{'name-' * 10}{i}" for i in range(2000)]),
    "200 kB of base64": ("^[A-Za-z0-9+/]*={0,2}$", ["c2hvcCBh" * 25000]),
    "a word at the end of 200 kB": ("END [A-Z]+", ["c2hvcCBh" * 25000 + "END KEY"]),
}


def patterns(stage: Stage) -> None:
    with stage.plane() as plane:
        for number, (title, (pattern, values)) in enumerate(PATTERNS.items()):
            schema = {"type": "array", "items": {"type": "string", "pattern": pattern}}
            plane.request("POST", *definition(f"thing{number}s", {"values": schema}))
            path = f"/apis/example.com/v1/namespaces/default/thing{number}s?dryRun=All"
            create = functools.partial(plane.request, "POST", path, {
                "apiVersion": "example.com/v1", "kind": f"Thing{number}",
                "metadata": {"name": "item"}, "spec": {"values": values}})
            plane.insist(create)
            plane.rest()
            stage.add(f"schema patterns: {title}", "CPU ms", plane.cost_ms(create, 9))
