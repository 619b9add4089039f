"""A CSI driver for tests. A volume is a folder that staging and publishing bind-mount."""
import concurrent.futures
import os

import grpc

from rigs.node_host import ROOT_DIR, run

NAME = "folders.example.com"
STAGES, HAS_STATS, EXPANDS = 1, 2, 3


def encode_varint(number):
    low, rest = number & 127, number >> 7
    return bytes([low | 128]) + encode_varint(rest) if rest else bytes([low])


def encode(*fields):
    """Pairs of a field's number and its value."""
    data = b""
    for number, value in fields:
        value = value.encode() if isinstance(value, str) else value
        if isinstance(value, int):
            data += encode_varint(number << 3) + encode_varint(value)
        else:
            data += encode_varint(number << 3 | 2) + encode_varint(len(value)) + value
    return data


def decode(data):
    """The list of values for each field's number."""
    fields, stream = {}, iter(data)

    def varint():
        byte = next(stream)
        return byte if byte < 128 else byte - 128 + (varint() << 7)

    for tag in stream:
        tag = tag if tag < 128 else tag - 128 + (varint() << 7)
        value = bytes(next(stream) for _ in range(varint())) if tag & 7 else varint()
        fields.setdefault(tag >> 3, []).append(value)
    return fields


def string_map(entries):
    return {entry[1][0].decode(): entry[2][0].decode() for entry in map(decode, entries)}


class Driver(grpc.GenericRpcHandler):
    ANSWERS = {
        "NodeGetInfo": encode(
            (1, "id-1"), (2, 7), (3, encode((1, encode((1, f"{NAME}/rack"), (2, "r1")))))),
        "NodeGetCapabilities": encode(
            *((1, encode((1, encode((1, ability))))) for ability in (STAGES, HAS_STATS, EXPANDS))),
        "NodeGetVolumeStats": encode((1, encode((1, 70), (2, 100), (3, 30), (4, 1))),
                                     (1, encode((1, 7), (2, 10), (3, 3), (4, 2)))),
    }

    def __init__(self, folder, name=NAME):
        self.folder, self.calls = folder, []
        self.refusals = {}  # names of status codes, by method
        self.before = {}  # by method: a function of the request, which may block
        info = encode((1, "CSIPlugin"), (2, name), (4, "1.0.0"))
        self.answers = {**self.ANSWERS, "GetInfo": info}
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [self])
        self.server.add_insecure_port(f"unix://{ROOT_DIR}/plugins_registry/folders.sock")
        self.server.start()

    def stop(self):
        self.server.stop(None).wait()

    def requests(self, method):
        return [request for name, request in self.calls if name == method]

    def service(self, details):
        name = details.method.split("/")[-1]
        return grpc.unary_unary_rpc_method_handler(
            lambda data, context: self.answer(name, decode(data), context))

    def answer(self, name, request, context):
        if name in self.before:
            self.before[name](request)
        if code := self.refusals.get(name):
            self.calls.append((name, request))
            context.abort(grpc.StatusCode[code], f"refused with {code}")
        if name == "NodeStageVolume":
            self.bind(self.folder, request[3][0])
        elif name == "NodePublishVolume":
            self.bind(request.get(3, [self.folder])[0], request[4][0])
        elif name.startswith("NodeUn") and self.is_bound(request[2][0]):
            run("umount", request[2][0])
        self.calls.append((name, request))
        return self.answers.get(name, b"")

    def is_bound(self, path):
        return os.path.exists(path) and os.path.samefile(path, self.folder)

    def bind(self, source, target):
        if not self.is_bound(target):
            run("mount", "--mkdir", "--bind", source, target)
