"""Peers of exec, port forwarding and the proxy that write and then leave."""
import fcntl
import socket
import ssl
import struct
import termios

from rigs.harness import PATIENCE_S, wait_for

CLOSE = b"\x88\x80" + bytes(4)


def offer(protocol):
    return {"Connection": "Upgrade, close", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
            "Sec-WebSocket-Key": "a2V5", "Sec-WebSocket-Protocol": protocol}


def frame(data):
    """A client's binary message of more than 125 bytes, with a mask of zeros."""
    return (struct.pack(">BBH4x", 0x82, 0xfe, len(data)) if len(data) < 1 << 16 else
            struct.pack(">BBQ4x", 0x82, 0xff, len(data))) + data


def upgrade(api, path, headers, host="127.0.0.1"):
    """A connection that has switched protocols."""
    # Otherwise OpenSSL answers an end without close_notify with an alert, which fails after
    # half_close. Debian 12's Python sets this by default.
    api.context.options |= ssl.OP_IGNORE_UNEXPECTED_EOF
    stream = api.context.wrap_socket(socket.create_connection((host, api.port), PATIENCE_S),
                                     server_hostname=host)
    lines = {**headers, "Host": "api", "Authorization": "Bearer admin-token"}.items()
    head = "".join(f"{name}: {value}\r\n" for name, value in lines)
    stream.sendall(f"GET {path} HTTP/1.1\r\n{head}\r\n".encode())
    answer = b""
    while not answer.endswith(b"\r\n\r\n") and (byte := stream.recv(1)):
        answer += byte
    assert b" 101 " in answer, answer
    return stream


def half_close(stream):
    """Unlike the method of a TLS socket, this lets it go on reading."""
    socket.socket.shutdown(stream, socket.SHUT_WR)


def read_all(stream):
    return b"".join(iter(lambda: stream.recv(1 << 16), b""))


def undelivered(stream):
    return struct.unpack("i", fcntl.ioctl(stream, termios.TIOCOUTQ, bytes(4)))[0]


def fill_and_reset(stream, piece):
    """Repeats `piece` until the peer takes no more, and resets the connection.

    Returns how many whole pieces the peer's kernel has acknowledged.
    """
    count = 0
    try:
        while count < 5000:
            stream.sendall(piece)
            wait_for(lambda: not undelivered(stream), seconds=0.3, pause_max_s=0.005)
            count += 1
    except AssertionError:
        pass
    stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    socket.close(stream.detach())
    return count


def write_and_close(api, path, headers, data, on_sent=lambda: None):
    """Sends `data` right after the switch of protocols, and returns the answer."""
    with upgrade(api, path, headers) as stream:
        stream.sendall(data)
        half_close(stream)
        on_sent()
        return read_all(stream)
