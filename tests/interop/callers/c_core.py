"""Makes calls with gRPC's C core, in turn at each endpoint, as etcd-cpp-apiv3 does.

bench/faults/callers.py describes the input and output.
"""
import os
import pathlib
import sys
import threading

import grpc

FROM_REVISION_1 = b"\x18\x01"
OUTPUT = threading.Lock()


def field(number, data):
    """A field of bytes. All are so short that their length takes one byte."""
    assert len(data) < 128
    return bytes([number << 3 | 2, len(data)]) + data


def call(channel, verb, key, seconds):
    if verb == "put":
        channel.unary_unary("/etcdserverpb.KV/Put")(field(1, key) + field(2, b"v"), seconds)
    elif verb == "get":
        channel.unary_unary("/etcdserverpb.KV/Range")(field(1, key), seconds)
    else:
        create = field(1, field(1, key) + field(2, key + b"~") + FROM_REVISION_1)
        replies = channel.stream_stream("/etcdserverpb.Watch/Watch")(iter([create]), seconds)
        if not any(key + b"last" in reply for reply in replies):
            return "the watch was closed"
    return ""


def answer(channel, number, verb, key, seconds):
    try:
        error = call(channel, verb, key.encode(), int(seconds))
    except grpc.RpcError as failure:
        error = f"{failure.code().name} {failure.details()!r}"
    with OUTPUT:
        print(number, error, flush=True)


def main():
    target = "ipv4:" + ",".join(url.partition("://")[2] for url in sys.argv[1:])
    options = [("grpc.lb_policy_name", "round_robin")]
    if authority := os.environ.get("ETCDCTL_CACERT"):
        channel = grpc.secure_channel(
            target, grpc.ssl_channel_credentials(pathlib.Path(authority).read_bytes()),
            [*options, ("grpc.ssl_target_name_override", "localhost")])
    else:
        channel = grpc.insecure_channel(target, options)
    for line in sys.stdin:
        threading.Thread(target=answer, args=[channel, *line.split()], daemon=True).start()


if __name__ == "__main__":
    main()
