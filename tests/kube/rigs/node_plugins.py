"""A device plugin, a DRA driver, and a go-between for the runtime, for tests of the kubelet."""
import concurrent.futures
import os
import queue

import grpc

from rigs.csi_driver import decode, encode
from rigs.node_host import ROOT_DIR

PLUGIN_DIR = f"{ROOT_DIR}/device-plugins"
CONTAINERD = "/run/containerd/containerd.sock"


def call(socket, method, request=b""):
    own_connection = [("grpc.use_local_subchannel_pool", 1)]
    with grpc.insecure_channel(f"unix://{socket}", own_connection) as channel:
        return channel.unary_unary(method)(request)


def texts(values):
    return [value.decode() for value in values]


def without(message, number, *inner):
    """Leaves out the field at a path of numbers."""
    return encode(*((field, without(value, *inner) if field == number else value)
                    for field, values in decode(message).items() for value in values
                    if field != number or inner))


class Server(grpc.GenericRpcHandler):
    """Answers with the method of the call's name. `hooks` has functions to run before that."""

    def __init__(self, socket):
        self.socket, self.calls, self.hooks, self.server = socket, [], {}, None

    def start(self):
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(8), [self])
        self.server.add_insecure_port(f"unix://{self.socket}")
        self.server.start()
        return self

    def stop(self):
        self.server.stop(None).wait()

    def requests(self, name):
        return [decode(data) for path, data in self.calls if path.endswith(f"/{name}")]

    def service(self, details):
        name = details.method.split("/")[-1]

        def handle(data, context):
            self.calls.append((details.method, data))
            self.hooks.get(name, lambda _: None)(context)
            return self.answer(details.method, data, context)
        streams = name == "ListAndWatch"
        return (grpc.unary_stream_rpc_method_handler if streams
                else grpc.unary_unary_rpc_method_handler)(handle)

    def answer(self, path, data, context):
        method = getattr(self, path.split("/")[-1], None)
        return method(decode(data), context) if method else b""


class DevicePlugin(Server):
    """Its devices are /dev/null under other names. It prefers the last ones."""

    def __init__(self, resource, ids, folder=PLUGIN_DIR):
        super().__init__(f"{folder}/{resource.split('/')[1]}.sock")
        self.resource, self.health, self.watchers = resource, dict.fromkeys(ids, "Healthy"), []

    def register(self, version="v1beta1"):
        call(f"{PLUGIN_DIR}/kubelet.sock", "/v1beta1.Registration/Register",
             encode((1, version), (2, os.path.basename(self.socket)), (3, self.resource)))

    def report(self, **health):
        self.health.update(health)
        for watcher in self.watchers:
            watcher.put(True)

    def GetInfo(self, *_):
        return encode((1, "DevicePlugin"), (2, self.resource), (4, "v1beta1"))

    def GetDevicePluginOptions(self, *_):
        return encode((1, 1), (2, 1))

    def ListAndWatch(self, _, context):
        news = queue.Queue()
        self.watchers.append(news)
        news.put(context.add_callback(lambda: news.put(False)))
        numa_node = encode((1, encode((1, 1))))
        while news.get():
            yield encode(*((1, encode((1, name), (2, health), (3, numa_node)))
                           for name, health in self.health.items()))

    def GetPreferredAllocation(self, request, _):
        requested = decode(request[1][0])
        return encode((1, encode(*((1, name) for name in sorted(requested[1])[-requested[3][0]:]))))

    def Allocate(self, request, _):
        ids = sorted(texts(decode(request[1][0])[1]))
        return encode((1, encode(
            (1, encode((1, "IDS"), (2, ",".join(ids)))), (1, encode((1, "OWN"), (2, "plugin"))),
            (2, encode((1, "/library"), (2, "/etc/passwd"), (3, 1))),
            *((3, encode((1, f"/dev/{name}"), (2, "/dev/null"), (3, "rw"))) for name in ids),
            (4, encode((1, "example.com/note"), (2, "yes"))),
            (5, encode((1, f"{self.resource}=all"))))))


class DraDriver(Server):
    """Each claim has one device for the request `a`, and one for `b`."""

    def __init__(self, name, version="v1"):
        super().__init__(f"{ROOT_DIR}/plugins_registry/{name}.sock")
        self.name, self.version, self.error = name, version, ""

    def GetInfo(self, *_):
        return encode((1, "DRAPlugin"), (2, self.name), (4, f"{self.version}.DRAPlugin"))

    def reply(self, request, *fields):
        return encode((1, encode((1, decode(request[1][0])[2][0]), (2, encode(*fields)))))

    def NodePrepareResources(self, request, _):
        return self.reply(request, (2, self.error), *(
            (1, encode((1, name), (2, "pool"), (3, name), (4, f"{self.name}/card={name}")))
            for name in "ab"))

    def NodeUnprepareResources(self, request, _):
        return self.reply(request, (1, self.error))


class Runtime(Server):
    """Passes calls on to containerd. `additions` has fields to append to its replies."""

    def __init__(self):
        super().__init__("/run/go-between.sock")
        self.channel, self.additions = grpc.insecure_channel(f"unix://{CONTAINERD}"), {}

    def answer(self, path, data, context):
        if path.endswith("/RunPodSandbox"):
            data = without(data, 1, 8, 2, 1, 5)  # the user namespace, which containerd 1.7 tries
        try:
            reply = self.channel.unary_unary(path)(data, wait_for_ready=True)
        except grpc.RpcError as error:
            context.abort(error.code(), error.details())
        return reply + self.additions.get(path.split("/")[-1], b"")

    def sandboxes(self, pod_name):
        """The PodSandboxConfig of each attempt."""
        configs = [decode(request[1][0]) for request in self.requests("RunPodSandbox")]
        return [config for config in configs if decode(config[1][0])[1] == [pod_name.encode()]]

    def container(self, pod_name):
        """The ContainerConfig of the pod's newest container."""
        return [decode(request[2][0]) for request in self.requests("CreateContainer")
                if decode(decode(request[3][0])[1][0])[1] == [pod_name.encode()]][-1]

    def cdi_devices(self, pod_name):
        return [decode(device)[1][0].decode() for device in self.container(pod_name).get(17, [])]
