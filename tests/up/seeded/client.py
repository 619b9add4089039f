"""Calls to one member over gRPC, without a program, because a run makes thousands of them."""
import collections
import itertools
import ssl

import raw_http2

CALL_S = 3
X509_V_FLAG_NO_CHECK_TIME = 0x200000  # the test does not see the hosts' false clock
OK = 0

Answer = collections.namedtuple("Answer", "code text fields")


def read_varint(data, at):
    number = 0
    for shift in itertools.count(0, 7):
        number |= (data[at] & 127) << shift
        at += 1
        if data[at - 1] < 128:
            return number, at


def read_fields(data):
    """The values of each field of a protobuf message with only numbers, strings and messages."""
    fields, at = collections.defaultdict(list), 0
    while at < len(data):
        tag, at = read_varint(data, at)
        value, at = read_varint(data, at)
        if tag & 7 == 2:
            value, at = bytes(data[at:at + value]), at + value
        fields[tag >> 3].append(value)
    return fields


def strings(*values):
    """A message whose first fields are these short strings."""
    return b"".join(bytes([n << 3 | 2, len(value)]) + value for n, value in enumerate(values, 1))


def identity(ca, certificate, key):
    """It keeps what the files hold now. Without `ca`, the client trusts any server."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False
    tls.verify_flags |= X509_V_FLAG_NO_CHECK_TIME
    tls.set_alpn_protocols(["h2", "pintle"])  # a member without a quorum holds the others
    if ca is None:
        tls.verify_mode = ssl.CERT_NONE
    else:
        tls.load_verify_locations(ca)
    tls.load_cert_chain(certificate, key)
    return tls


def root_of(machine):
    with machine.files_lock:
        return identity(None, machine.state_dir / "root.crt", machine.state_dir / "root.key")


def connect(machine, tls):
    return raw_http2.Connection(machine.port, timeout=CALL_S, tls=tls, host=machine.address)


def call(connection, method, request=b""):
    """Of a stream of responses, it reads the fields of the first."""
    response = connection.call(f"/etcdserverpb.{method}", raw_http2.message(request))
    if response.status()[0] is None:
        raise ConnectionResetError()
    size = int.from_bytes(response.data[1:5], "big")
    return Answer(*response.status(), read_fields(response.data[5:5 + size]))


def ask(machine, tls, method, request=b""):
    """On a new connection. The code is None if the connection has failed."""
    try:
        with connect(machine, tls) as connection:
            return call(connection, method, request)
    except OSError as error:
        return Answer(None, repr(error), {})


def read(machine, tls, key):
    """A serializable read, which a member may answer without a quorum."""
    return ask(machine, tls, "KV/Range", strings(key) + b"\x38\x01")
