"""Encodes the requests of api/proto/rpc.proto that the scenes need."""
from collections.abc import Iterable, Mapping

Span = tuple[bytes, bytes]  # a key and the end of its range, which is empty for one key
DESCEND, BY_MOD_REVISION, GREATER, READ_AND_WRITE = 2, 3, 1, 2


def varint(number: int) -> bytes:
    encoded = bytearray()
    while number > 0x7F:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


def field(number: int, value: int | bytes) -> bytes:
    if isinstance(value, bytes):
        return varint(number << 3 | 2) + varint(len(value)) + value
    return varint(number << 3) + varint(value)


def message(fields: Mapping[int, int | bytes]) -> bytes:
    """Leaves out what is zero or empty."""
    return b"".join(field(number, value) for number, value in fields.items() if value)


def in_order(*values: int | bytes) -> bytes:
    """A message with the fields 1, 2 and so on."""
    return message(dict(enumerate(values, 1)))


def frame(request: bytes) -> bytes:
    return b"\0" + len(request).to_bytes(4, "big") + request


def prefix(start: bytes) -> Span:
    return start, start[:-1] + bytes([start[-1] + 1])


def read(span: Span, *, revision: int = 0, newest_first: bool = False, keys_only: bool = False,
         count_only: bool = False, min_mod_revision: int = 0, limit: int = 0) -> bytes:
    order = {5: DESCEND, 6: BY_MOD_REVISION} if newest_first else {}
    return message({1: span[0], 2: span[1], 3: limit, 4: revision, **order, 8: keys_only,
                    9: count_only, 10: min_mod_revision})


def put(key: bytes, value: bytes = b"", lease: int = 0) -> bytes:
    return in_order(key, value, lease)


def delete(span: Span, prev_kv: bool = False) -> bytes:
    return in_order(*span, prev_kv)


def all_exist(span: Span) -> bytes:
    """A comparison which says that each key of the range has a version above 0."""
    return message({1: GREATER, 3: span[0], 64: span[1]}) + field(4, 0)


def txn(*, compares: Iterable[bytes] = (), puts: Iterable[bytes] = (), reads: Iterable[bytes] = (),
        deletions: Iterable[bytes] = (), txns: Iterable[bytes] = ()) -> bytes:
    """The operations run if the comparisons hold."""
    kinds = (2, puts), (1, reads), (3, deletions), (4, txns)
    operations = (field(kind, request) for kind, requests in kinds for request in requests)
    return b"".join([*(field(1, compare) for compare in compares),
                     *(field(2, operation) for operation in operations)])


def watch(span: Span, start_revision: int = 0, prev_kv: bool = False) -> bytes:
    return field(1, message({1: span[0], 2: span[1], 3: start_revision, 6: prev_kv}))


def permission(role: bytes, span: Span) -> bytes:
    return in_order(role, in_order(READ_AND_WRITE, *span))
