"""The three ways to the store behind one interface: gRPC to a member or to the proxy, and JSON."""
import http.client
import json
import queue
import socket

import grpc
from google.protobuf import json_format

from .messages import pb

# For each method: its service, its path in the JSON gateway, and the class of its reply.
METHODS = {
    "Range": ("KV", "kv/range", pb.RangeResponse),
    "RangeStream": ("KV", None, pb.RangeStreamResponse),
    "Put": ("KV", "kv/put", pb.PutResponse),
    "DeleteRange": ("KV", "kv/deleterange", pb.DeleteRangeResponse),
    "Txn": ("KV", "kv/txn", pb.TxnResponse),
    "Compact": ("KV", "kv/compaction", pb.CompactionResponse),
    "Watch": ("Watch", "watch", pb.WatchResponse),
    "LeaseGrant": ("Lease", "lease/grant", pb.LeaseGrantResponse),
    "LeaseRevoke": ("Lease", "lease/revoke", pb.LeaseRevokeResponse),
    "LeaseKeepAlive": ("Lease", "lease/keepalive", pb.LeaseKeepAliveResponse),
    "LeaseTimeToLive": ("Lease", "lease/timetolive", pb.LeaseTimeToLiveResponse),
    "Authenticate": ("Auth", "auth/authenticate", pb.AuthenticateResponse),
    "AuthEnable": ("Auth", None, pb.AuthEnableResponse),
    "UserAdd": ("Auth", None, pb.AuthUserAddResponse),
    "UserGrantRole": ("Auth", None, pb.AuthUserGrantRoleResponse),
    "MemberAdd": ("Cluster", None, pb.MemberAddResponse),
    "MemberList": ("Cluster", None, pb.MemberListResponse),
    "MemberPromote": ("Cluster", None, pb.MemberPromoteResponse),
    "MemberRemove": ("Cluster", None, pb.MemberRemoveResponse),
    "Defragment": ("Maintenance", None, pb.DefragmentResponse),
    "HashKV": ("Maintenance", "maintenance/hashkv", pb.HashKVResponse),
    "MoveLeader": ("Maintenance", None, pb.MoveLeaderResponse),
    "Status": ("Maintenance", None, pb.StatusResponse),
}
CODES = {code.value[0]: code.name for code in grpc.StatusCode}
SLOW_WINDOW_BYTES = 2048
SLOW_SOCKET_BYTES = 32768  # with less than two segments, TCP itself would stall
# The server's kernel sizes its send buffer in segments. With large ones it would take megabytes.
SLOW_SEGMENT_BYTES = 1024


class CallError(Exception):
    def __init__(self, code, text):
        super().__init__(f"{code}: {text}")
        self.code, self.text = code, text


class GrpcConnection:
    """A slow connection has a small window, so that the server has to hold back its replies."""

    def __init__(self, path, target, is_slow=False):
        self.path, self.target = path, target
        # A retry by the library would be a second write that the history does not show.
        options = {"enable_retries": 0, "enable_http_proxy": 0, "use_local_subchannel_pool": 1,
                   "max_receive_message_length": -1}
        if is_slow:
            options |= {"http2.bdp_probe": 0, "http2.lookahead_bytes": SLOW_WINDOW_BYTES}
        self.channel = grpc.insecure_channel(target, [(f"grpc.{k}", v) for k, v in options.items()])

    def close(self):
        self.channel.close()

    def stub(self, kind, method):
        service, _, reply_class = METHODS[method]
        return kind(f"/etcdserverpb.{service}/{method}",
                    lambda request: request.SerializeToString(), reply_class.FromString)

    def call(self, method, request, seconds, token):
        if method == "LeaseKeepAlive":
            for reply in self.stream(method, [request], seconds, token):
                return reply
            raise CallError("UNAVAILABLE", "the stream ended without a reply")
        metadata = [("token", token)] if token else []
        try:
            if method != "RangeStream":
                return self.stub(self.channel.unary_unary, method)(request, seconds, metadata)
            whole = pb.RangeResponse()
            for chunk in self.stub(self.channel.unary_stream, method)(request, seconds, metadata):
                whole.MergeFrom(chunk.range_response)
            return whole
        except grpc.RpcError as error:
            raise CallError(error.code().name, error.details()) from None

    def stream(self, method, requests, seconds, token):
        """Yields the replies. The caller may append to `requests` after each of them."""
        outbox, n_sent = queue.SimpleQueue(), 0
        replies = self.stub(self.channel.stream_stream, method)(
            iter(outbox.get, None), seconds, [("token", token)] if token else [])
        try:
            while True:
                for request in requests[n_sent:]:
                    outbox.put(request)
                n_sent = len(requests)
                if (reply := next(replies, None)) is None:
                    return
                yield reply
        except grpc.RpcError as error:
            raise CallError(error.code().name, error.details()) from None
        finally:
            replies.cancel()
            outbox.put(None)


class JsonConnection:
    """The gateway, over HTTP/1.1. `seconds` limits each wait for the socket."""
    path = "json"

    def __init__(self, target, is_slow=False):
        self.target, self.is_slow = target, is_slow
        self.http = http.client.HTTPConnection(target)

    def close(self):
        self.http.close()

    def connect(self, seconds):
        self.http.sock = socket.socket()
        self.http.sock.settimeout(seconds)
        self.http.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.is_slow:
            self.http.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, SLOW_SOCKET_BYTES)
            self.http.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, SLOW_SEGMENT_BYTES)
        self.http.sock.connect((self.http.host, self.http.port))

    def post(self, method, requests, seconds, token):
        if self.http.sock is None:
            self.connect(seconds)
        self.http.sock.settimeout(seconds)
        body = "\n".join(json.dumps(json_format.MessageToDict(each)) for each in requests)
        self.http.request("POST", f"/v3/{METHODS[method][1]}", body,
                          {"Authorization": token} if token else {})
        return self.http.getresponse()

    @staticmethod
    def decode(method, text):
        """A stream wraps each of its messages in `result` or `error`."""
        value = json.loads(text)
        error = value["error"] if isinstance(value.get("error"), dict) else value
        if "message" in error:
            raise CallError(CODES[error.get("code") or error["grpc_code"]], error["message"])
        return json_format.ParseDict(value.get("result", value), METHODS[method][2]())

    def call(self, method, request, seconds, token):
        try:
            text = self.post(method, [request], seconds, token).read()
        except (OSError, http.client.HTTPException) as error:
            self.close()
            raise CallError("UNAVAILABLE", repr(error)) from None
        if not text:
            raise CallError("UNAVAILABLE", "the stream ended without a reply")
        return self.decode(method, text)

    def stream(self, method, requests, seconds, token):
        """Yields the replies. Only the requests that are there at the start are sent."""
        try:
            for line in self.post(method, requests, seconds, token):
                if line.endswith(b"\n"):  # a member that dies can leave half a line
                    yield self.decode(method, line)
        except (OSError, http.client.HTTPException) as error:
            raise CallError("UNAVAILABLE", repr(error)) from None
        finally:
            self.close()
