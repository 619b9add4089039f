"""A client of exec and port forwarding that writes and then leaves."""
import socket
import struct

from harness import PATIENCE_S

CLOSE = b"\x88\x80" + bytes(4)


def offer(protocol):
    return {"Connection": "Upgrade, close", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
            "Sec-WebSocket-Key": "a2V5", "Sec-WebSocket-Protocol": protocol}


def frame(data):
    """A client's binary message of more than 125 bytes, with a mask of zeros."""
    return (struct.pack(">BBH4x", 0x82, 0xfe, len(data)) if len(data) < 1 << 16 else
            struct.pack(">BBQ4x", 0x82, 0xff, len(data))) + data


def write_and_close(api, path, headers, data, on_sent=lambda: None):
    """Sends `data` right after the switch of protocols, and discards the answer."""
    with api.context.wrap_socket(socket.create_connection(("127.0.0.1", api.port), PATIENCE_S),
                                 server_hostname="127.0.0.1") as stream:
        lines = {**headers, "Host": "api", "Authorization": "Bearer admin-token"}.items()
        head = "".join(f"{name}: {value}\r\n" for name, value in lines)
        stream.sendall(f"GET {path} HTTP/1.1\r\n{head}\r\n".encode())
        answer = stream.recv(4096)
        assert b" 101 " in answer, answer
        stream.sendall(data)
        stream.shutdown(socket.SHUT_WR)
        on_sent()
        while stream.recv(1 << 16):
            pass
