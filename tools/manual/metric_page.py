"""The metrics and their help texts, from the sources.

Many metrics appear only after an event, so no running program shows them all. Here a metric is a
string in snake case that a capitalized text follows in the same statement or row. A name with a
known prefix and suffix also counts without a text.
"""
import re
from collections.abc import Iterator
from pathlib import Path

from flag_pages import plain

# A source belongs to the first section that has one of its prefixes.
SECTIONS = {
    "All programs": ["base/", "api/http/"],
    "API server": ["api/kube/", "cluster/"],
    "Kubelet": ["node/kubelet/"],
    "Service proxy": ["node/proxy/", "node/netpol/"],
    "DNS server": ["node/dns/", "tools/pintle-kube/dns"],
    "Controllers and scheduler": ["controllers/", "node/", "tools/pintle-kube/"],
    "gRPC proxy": ["api/proxy/", "tools/pintle/grpc_proxy"],
    "Store": ["api/", "engine/", "raft/", "wal/", "tools/pintle/", "recovery/"],
}
STRING = r'"(?:[^"\\\n]|\\.)*"'
NAME = r'"([a-z]+(?:_(?:[a-z0-9]+|%s))+)"'
DESCRIBED = re.compile(rf'{NAME}(?=(?:[^";{{}}]|(?="[a-z_]+[\\="]){STRING})*("[A-Z0-9][ a-zA-Z]'
                       r'(?:[^"\\\n]|\\.)*"))')
TYPICAL = re.compile(r"(apiserver|etcd|kubelet|kubeproxy|pintle)_.*_"
                     r"(total|seconds|bytes|pending|requests|states)")
RENAMED = re.compile(r'\{"(etcd_\w+)", "(etcd_\w+)"\}')


def expanded(source: str) -> str:
    """Replaces the macros for strings, and joins adjacent strings."""
    source = source.replace("\\\n", "")
    for name, value in re.findall(rf"(?m)^#define (\w+) +({STRING})", source):
        source = re.sub(rf"\b{name}\b", value.replace("\\", r"\\"), source)
    return re.sub(r'(?<!\\)"\s+"', "", re.sub(r"(?m)^#.*", "", source))


def metrics_in(path: Path) -> dict[str, str]:
    source = path.read_text("utf-8")
    if not re.search(r"\bmetrics_(counter|gauge|histogram|callback|set)|\bpage_add"
                     r"|\bround_export", source):
        return {}
    header = path.with_suffix(".h")
    # A name that a second file needs is a macro in one of the folder's headers.
    macros = [found[0] for other in sorted(path.parent.glob("*.h"))
              for found in re.finditer(rf"(?m)^#define \w+ +{NAME}\n", other.read_text("utf-8"))]
    source = expanded("".join(macros) + (header.read_text("utf-8") if header.exists() else "")
                      + source)
    return ({name: "" for name in re.findall(NAME, source) if TYPICAL.fullmatch(name)}
            | {old: f"Older name of `{name}`." for old, name in RENAMED.findall(source)}
            | {name: text[1:-1].replace('\\"', '"') for name, text in DESCRIBED.findall(source)})


def lines(root: Path) -> Iterator[str]:
    yield "# Prometheus metrics\n"
    yield ("Some metrics appear only after their first event. A `*` stands for several words. "
           "A metric without a description has the meaning that etcd or Kubernetes gives it.")
    tops = {prefix.partition("/")[0] for prefixes in SECTIONS.values() for prefix in prefixes}
    paths = {path for top in tops for path in (root / top).rglob("*.c")}
    for title, prefixes in SECTIONS.items():
        own = {path for path in paths if str(path.relative_to(root)).startswith(tuple(prefixes))}
        paths -= own
        texts = dict(sorted(item for path in own for item in metrics_in(path).items()))
        yield f"\n## {title}\n\n| metric | meaning |\n| --- | --- |"
        for name, text in texts.items():
            yield f"| `{name.replace('%s', '*')}` | {plain(text)} |"
