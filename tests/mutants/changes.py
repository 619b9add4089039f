"""Finds the mechanical changes that the functions of a C file allow, and puts them behind switches.

comparison   A comparison gives the opposite answer.
off-by-one   `<` and `<=` change places, as do `>` and `>=`; or `+ 1` or `- 1` is lost.
statement    A call, an assignment, a jump or an early return is dropped.

Assertions and marks stay as they are, because they are checks themselves. The scanner relies on
the project's format and warnings: each block has braces, and comparisons are not chained.
"""
import re
from typing import NamedTuple

COMPARISON, OFF_BY_ONE, STATEMENT = KINDS = ("comparison", "off-by-one", "statement")
OPPOSITE = {"==": "!=", "!=": "==", "<": ">=", ">=": "<", ">": "<=", "<=": ">"}
NEIGHBOUR = {"<": "<=", "<=": "<", ">": ">=", ">=": ">"}
TOKEN = re.compile(r"""(?P<ignored>/\*.*?\*/|//[^\n]*|^[ ]*\#(?:/\*.*?\*/|\\\n|[^\n])*)
                       |"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\d[\w.]*|\w+
                       |<<=?|>>=?|->|\+\+|--|&&|\|\||[-+*/%&|^<>=!]=|\S""", re.S | re.M | re.X)
CHECK = re.compile(r"ASSERT|UNREACHABLE|RARE(_IF)?|THRESHOLD|(s|_S)tatic_assert|assert_\w+")
OPERAND_END = re.compile(r"&&|\|\||[?:,;]|return|([-+*/%&|^]|<<|>>)?=")
DECLARATION = re.compile(r"struct |(?!goto |return )\w+ (\* )*\w|\w+ \(\) \(\)")
CONTROL = ("if", "else", "for", "while", "do", "switch")
CLOSING = {"(": ")", "[": "]", "{": "}"}
# As in a system header, the compiler does not warn of what the switches do to the code.
PREAMBLE = '#include "tests/mutants/switch.h"\n# 1 "{}" 3\n'


class Node(NamedTuple):
    """A token, or a pair of brackets such as "()" with the nodes between them."""
    word: str
    start: int
    end: int
    inside: tuple = ()


class Edit(NamedTuple):
    """Of two edits at one place, that with the lower depth encloses the other."""
    start: int
    end: int
    depth: int
    text: str  # {} stands for the mutant's number


class Change(NamedTuple):
    file: str
    line: int
    kind: str
    summary: str
    edits: list

    def __str__(self):
        return f"{self.file}:{self.line}: {self.summary}"


def parse(tokens):
    """Returns the nodes up to the next closing bracket, and where that ends."""
    nodes = []
    for token in tokens:
        if token[0] in CLOSING.values():
            return nodes, token.end()
        if token[0] in CLOSING:
            inside, end = parse(tokens)
            is_check = nodes and CHECK.fullmatch(nodes[-1].word)
            nodes.append(Node(token[0] + CLOSING[token[0]], token.start(), end,
                              () if is_check else tuple(inside)))
        elif not token["ignored"]:
            nodes.append(Node(token[0], *token.span()))
    return nodes, None


def statements(block, is_guarded=False):
    """The statements that can be dropped. A return is early if an `if` without `else` guards it."""
    first = 0
    for at, node in enumerate(block):
        words = [each.word for each in block[first:at]]
        if node.word == "{}" and (not words or words[0] in CONTROL):
            has_else = at + 1 < len(block) and block[at + 1].word == "else"
            yield from statements(node.inside, "if" in words and not has_else)
        elif node.word == ";":
            does_nothing = not words or (words[0] == "()" and len(words) == 2)  # (void)unused;
            if not (does_nothing or words[0] in CONTROL or CHECK.fullmatch(words[0])
                    or DECLARATION.match(" ".join(words))
                    or (words[0] == "return" and not is_guarded)):
                yield block[first].start, node.end
        elif node.word != ":" or "?" in words:
            continue
        first = at + 1


def operators(nodes):
    """Each comparison and each 1 that is added or subtracted, with its expression's extent."""
    ends = [-1, *(at for at, node in enumerate(nodes) if OPERAND_END.fullmatch(node.word)),
            len(nodes)]
    for before, after in zip(ends, ends[1:]):
        part = nodes[before + 1:after]
        for at, node in enumerate(part):
            yield from operators(node.inside)
            is_step = (node.word in ("1", "1u") and at >= 2 and part[at - 1].word in ("+", "-")
                       and re.search(r"[\w)\]']$", part[at - 2].word))
            if is_step or node.word in OPPOSITE:
                yield node, part[0].start, part[-1].end


def changes_in(file, text):
    def change(at, kind, summary, *edits):
        return Change(file, text.count("\n", 0, at) + 1, kind, " ".join(summary.split()), [*edits])

    def replaced(node, start, end, word):
        return f"`{text[start:end]}` becomes `{text[start:node.start]}{word}{text[node.end:end]}`"

    nodes, _ = parse(TOKEN.finditer(text))
    for head, body in zip(nodes, nodes[1:]):
        if (head.word, body.word) != ("()", "{}") or text[body.start - 1] != "\n":
            continue
        for start, end in statements(body.inside):
            yield change(start, STATEMENT, f"`{text[start:end]}` is dropped",
                         Edit(start, start, 0, "if (!mutant_is_on({})) "))
        for node, start, end in operators(body.inside):
            if node.word not in OPPOSITE:
                yield change(node.start, OFF_BY_ONE, replaced(node, start, end, "0"),
                             Edit(node.start, node.end, 0, f"({node.word} - mutant_is_on({{}}))"))
                continue
            close = Edit(end, end, 0, "))")
            yield change(node.start, COMPARISON, replaced(node, start, end, OPPOSITE[node.word]),
                         Edit(start, start, 1, "(mutant_is_on({}) != ("), close)
            if neighbour := NEIGHBOUR.get(node.word):
                yield change(node.start, OFF_BY_ONE, replaced(node, start, end, neighbour),
                             Edit(start, start, 2, "MUTANT_BOUNDARY({}, ("),
                             Edit(node.start, node.end, 0, f"), {node.word}, ("), close)


def switched(file, text, numbered):
    """The text with those of the changes, a dictionary by number, that belong to this file."""
    edits = [(*edit, number) for number, change in numbered.items() if change.file == file
             for edit in change.edits]
    for start, end, _, inserted, number in sorted(edits, reverse=True):
        text = text[:start] + inserted.format(number) + text[end:]
    return PREAMBLE.format(file) + text
