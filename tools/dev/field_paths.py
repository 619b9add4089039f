"""Checks literal paths in C code, such as "spec.replicas", against the tables of types.

val_int(object, "spec.replcas") compiles and gives 0. So each literal that is passed as a path has
to be a chain of fields from some type of the API, or in the kubelet also of CRI, of CSI or
of its settings. A parameter is a path if a header names it so after a tree, or if it is passed
on as one.
"""
import collections
import dataclasses
import fnmatch
import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "api/kube/schema"))
import generate  # noqa: E402

EXCEPTIONS = "tools/dev/field_paths.txt"
KUBERNETES = "(api/kube|controllers|node|cluster)/"
KUBELET = ("node/kubelet/", "tools/pintle-kube/kubelet", "tools/pintle-kube/node",
           "cluster/checks/act/check_facts", "cluster/checks/act/node_checks",
           "cluster/checks/act/smoke_test",
           "cluster/runtime/act/runtime_node", "cluster/checks/act/test_pods")

STRING = r'"[^"\\\n]*(?:\\.[^"\\\n]*)*"'
CHARACTER = r"'(?:\\.|[^'\\\n])+'"
COMMENT_OR_LITERAL = re.compile(rf"/\*.*?\*/|//[^\n]*|{STRING}|{CHARACTER}", re.S)
PUNCTUATION = re.compile(rf"{STRING}|{CHARACTER}|[(){{}},]")
CALL = re.compile(r"\b(\w+)\(")
DEFINITION = re.compile(r"^(?:#define (\w+)\(([^)]*)\)((?:\\\n|.)*)"
                        r"|\w[\w *]*[ *](\w+)\(([^{};]*)\)(?:;|\n\{))", re.M)
TREE = re.compile(r"struct (val|check) \*|struct slice json")
PATH_PARAMETER = re.compile(r"char \*(const \*)?(\w+_)?paths?$")
RULE_TABLE = re.compile(r"struct field_rule \w+\[\] = \{(.*?)\};", re.S)
RULE_PATH = re.compile(r'(?:^    \{|\.(?:when|unless|unique|key) = |WHEN\()"([^"]*)"[,}]',
                       re.M)
RPC_TABLE = re.compile(r"struct rpc_field (\w+)\[\] = \{(.*?)\};", re.S)
SETTING = re.compile(r'^    (?:FIELD|FIXED)\("([\w.]+)"', re.M)
RPC_ROW = re.compile(r'RPC_(\w+)\(\d+,\s*"(\w+)"(?:,\s*(\w+))?')


class Schema:
    """Struct types by name. A field's type is such a name, list<T>, map<T>, raw or a scalar."""

    def __init__(self, structs: dict[str, dict[str, str]]) -> None:
        self.structs = structs
        self.starts = collections.defaultdict(set)
        for fields in structs.values():
            for name, type_name in fields.items():
                self.starts[name].add(type_name)

    def leads_on(self, type_name: str, names: list[str], through_lists: bool) -> bool:
        if not names or type_name == "raw":
            return True
        shape, _, element = type_name.removesuffix(">").partition("<")
        if shape == "list":
            return through_lists and self.leads_on(element, names, through_lists)
        if shape == "map":  # for val_keep, a key may have dots
            return through_lists or self.leads_on(element, names[1:], through_lists)
        field = self.structs.get(type_name, {}).get(names[0])
        return field is not None and self.leads_on(field, names[1:], through_lists)

    def has(self, path: str, through_lists: bool) -> bool:
        first, *rest = path.split(".")
        return any(self.leads_on(start, rest, through_lists) for start in self.starts[first])


def api_structs() -> dict[str, dict[str, str]]:
    types = generate.read_types()

    def fields(struct: generate.Type) -> Iterator[tuple[str, str]]:
        for field in struct.fields:
            name = re.sub(r"(?<![\w.])(?=[A-Z])", f"{field.package}.", field.type.lstrip("*"))
            if field.name == "(inline)":
                yield from fields(types[name])
            else:
                yield field.name, name

    return {name: dict(fields(struct)) for name, struct in types.items()}


def kubelet_structs(sources: dict[str, str]) -> dict[str, dict[str, str]]:
    """Static tables of the same name count as one type."""
    structs: dict[str, dict[str, str]] = collections.defaultdict(dict)
    for text in (text for file, text in sources.items() if file.startswith(KUBELET)):
        for setting in SETTING.findall(text):
            owner = "settings"
            for name in setting.split("."):
                structs[owner][name] = f"{owner}.{name}"
                owner += f".{name}"
        for table, rows in RPC_TABLE.findall(text):
            for macro, name, element in RPC_ROW.findall(rows):
                element = "map<string>" if element == "STRING_MAP" else element
                structs[table][name] = f"list<{element}>" if macro in ("LIST", "MANY") else element
    return structs


def without_comments(text: str) -> str:
    return COMMENT_OR_LITERAL.sub(lambda m: "\n" * m[0].count("\n") if m[0][0] == "/" else m[0],
                                  text)


def arguments(text: str, start: int) -> list[str]:
    """Those of the call whose opening parenthesis ends at `start`."""
    found, depth = [], 0
    for mark in PUNCTUATION.finditer(text, start):
        if depth == 0 and mark[0] in ",)":
            found.append(text[start:mark.start()].strip())
            start = mark.end()
            if mark[0] == ")":
                break
        else:
            depth += (mark[0] in "({") - (mark[0] in ")}")
    return found


def literals(argument: str) -> list[str]:
    """The strings that an argument can be: itself, the branches of ?: or those of STRINGS()."""
    if argument.startswith("STRINGS("):
        return [s for inner in arguments(argument, len("STRINGS(")) for s in literals(inner)]
    choices = re.findall(rf"(?:^|[?:])\s*((?:{STRING}\s*)+)(?=:|$)", argument)
    return [re.sub(r'"\s*"', "", choice.strip()[1:-1]) for choice in choices]


@dataclasses.dataclass(frozen=True)
class Function:
    name: str
    file: str  # where it is visible; "" for everywhere


@dataclasses.dataclass
class Call:
    file: str
    start: int
    caller: Function
    parameters: list[str]  # the caller's


class Code:
    """Who calls whom, and which parameters the headers declare as paths."""

    def __init__(self, sources: dict[str, str]) -> None:
        self.sources = {file: without_comments(text) for file, text in sources.items()}
        self.calls: dict[Function, list[Call]] = collections.defaultdict(list)
        self.declared: set[tuple[Function, int]] = set()
        for file, text in self.sources.items():
            self.read(file, text)

    def read(self, file: str, text: str) -> None:
        local: dict[str, Function] = {}
        heads = list(DEFINITION.finditer(text))
        for head, end in zip(heads, [*(head.start() for head in heads[1:]), len(text)]):
            name, parameters = head[1] or head[4], arguments((head[2] or head[5] or "") + ")", 0)
            if file.endswith(".c") and head[0].startswith(("static", "#")):
                local[name] = Function(name, file)
            function = local.get(name) or Function(name, "")
            if file.endswith(".h"):
                self.declared |= {(function, i) for i, p in enumerate(parameters)
                                  if PATH_PARAMETER.search(p)
                                  and TREE.search(",".join(parameters[:i]))}
            names = [p.replace("*", " ").rpartition(" ")[2] for p in parameters]
            for call in CALL.finditer(text, head.start(3) if head[1] else head.end(), end):
                callee = local.get(call[1]) or Function(call[1], "")
                self.calls[callee].append(Call(file, call.end(), function, names))

    def paths(self) -> Iterator[tuple[str, int, str, bool]]:
        """File, offset, the path, and whether it may lead through lists."""
        known, unvisited = set(self.declared), list(self.declared)
        while unvisited:
            function, index = unvisited.pop()
            for call in self.calls[function]:
                argument = "".join(arguments(self.sources[call.file], call.start)[index:index + 1])
                for path in literals(argument):
                    yield call.file, call.start, path, argument.startswith("STRINGS(")
                if argument in call.parameters:
                    passed_on = call.caller, call.parameters.index(argument)
                    unvisited += {passed_on} - known
                    known.add(passed_on)
        for call in self.calls[Function("CACHE_KEEP", "")]:
            for argument in arguments(self.sources[call.file], call.start):
                yield from ((call.file, call.start, path, True) for path in literals(argument))
        for file, text in self.sources.items():
            for table in RULE_TABLE.finditer(text):
                for row in RULE_PATH.finditer(text, *table.span(1)):
                    yield file, row.start(), row[1], False


def read_exceptions() -> list[tuple[str, list[str]]]:
    rows = [line.partition("#")[0].split() for line in (ROOT / EXCEPTIONS).read_text().splitlines()]
    return [(row[0], row[1:]) for row in rows if row]


def problems(sources: dict[str, str]) -> Iterator[tuple[str, int, str]]:
    """File, line and complaint. `sources` has the text of the product's C files."""
    code = Code({file: text for file, text in sources.items()
                 if re.match(KUBERNETES, file) or re.search(f'#include "{KUBERNETES}', text)})
    api, kubelet = Schema(api_structs()), Schema(kubelet_structs(code.sources))
    exceptions = read_exceptions()
    for file, offset, path, through_lists in sorted(set(code.paths())):
        if not path or path.startswith("/") or api.has(path, through_lists):
            continue
        if file.startswith(KUBELET) and kubelet.has(path, through_lists):
            continue
        if not any(fnmatch.fnmatchcase(path, word) for files, words in exceptions
                   if fnmatch.fnmatchcase(file, files) for word in words):
            yield (file, code.sources[file].count("\n", 0, offset) + 1,
                   f'no type has the path "{path}"; if it is not misspelt, add the line '
                   f'"{file} {path}  # REASON" to {EXCEPTIONS}')
