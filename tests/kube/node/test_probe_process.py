#!/usr/bin/env python3
"""The process `pod-probes` of a kubelet: its verdicts, its sandbox, and what its end does."""
import concurrent.futures
import contextlib
import http.server
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import threading
import unittest

import grpc

from rigs import node_host
from rigs.harness import PATIENCE_S, PINTLE_KUBE, make_certificate, wait_for
from rigs.node_host import DEFAULT, condition, pod, read, run
from rigs.starts import PINTLE_NODE

ADDRESS = "10.244.9.1"
SUCCESS, WARNING, FAILURE = b"\1", b"\2", b"\3"
NO_CAPABILITIES = dict.fromkeys(("CapPrm", "CapEff", "CapAmb"), "0" * 16)
CONFINED = NO_CAPABILITIES | {"NoNewPrivs": "1", "Seccomp": "2"}


def status_of(pid, names):
    found = dict(re.findall(r"(?m)^(\w+):\s+(\S+)", read(f"/proc/{pid}/status")))
    return {name: found[name] for name in names}


def probe(port, path="/", **fields):
    """It runs each second, and one result decides."""
    return {"httpGet": {"port": port, "path": path}, "periodSeconds": 1, "failureThreshold": 1,
            "timeoutSeconds": PATIENCE_S, **fields}


class Probes(node_host.KubeletCase):

    @classmethod
    def setUpClass(cls):
        os.environ["AWS_SECRET_ACCESS_KEY"] = "key-of-a-bucket"
        run("ip", "address", "replace", f"{ADDRESS}/32", "dev", "lo")
        super().setUpClass()

    @classmethod
    def launch(cls, *flags, **config):
        super().launch(f"--node-ip={ADDRESS}", *flags, **config)

    def child(self):
        found = subprocess.run(["pgrep", "-P", str(self.kubelet.pid), "-f", "pod-probes"],
                               capture_output=True, check=False).stdout
        return int(found) if found else None

    def kill_child(self):
        """It returns once the child can read no answer."""
        if pid := self.child():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def serve(self, answer, context=None):
        """An HTTP server whose `answer(request)` gives the status. Returns its port."""
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                with contextlib.suppress(ConnectionError):
                    self.send_response_only(answer(self))
                    self.send_header("Content-Length", "0")
                    self.end_headers()

        server = self.enterContext(http.server.ThreadingHTTPServer((ADDRESS, 0), Handler))
        if context:
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        self.addCleanup(server.shutdown)
        return server.server_port

    def count(self, name, result):
        page = self.node.ok("GET", "/metrics/probes").decode()
        return sum(map(int, re.findall(rf'pod="{name}".*result="{result}"}} (\d+)', page)))

    def state(self, name):
        found = self.get(name)
        return condition(found, "Ready"), found["status"]["containerStatuses"][0]["restartCount"]

    def test_it_starts_with_the_first_probe_and_has_no_privileges(self):
        port = self.serve(lambda _: 200)
        for flags, user in (["--probes-as-root"], "0"), ([], "65528"):
            self.restart(*flags)
            self.assertIsNone(self.child())
            self.start(pod("probed", container={"readinessProbe": probe(port)}))
            child = self.child()
            expected = CONFINED | {"Uid": user, "Gid": user, "CapBnd": "0" * 16}
            self.assertEqual(status_of(child, expected), expected)
            self.assertIn("key-of-a-bucket", read(f"/proc/{self.kubelet.pid}/environ"))
            self.assertNotIn("key-of-a-bucket", read(f"/proc/{child}/environ"))
            self.delete("probed")
        self.assertNotIn("pod-probes", self.kubelet.log())
        self.kubelet.kill()
        wait_for(lambda: not os.path.exists(f"/proc/{child}/fd/0"), "the child to end")
        self.restart()

    def test_each_kind_of_probe_passes_and_fails(self):
        agents = set()

        def check(request, call):
            agents.add(dict(call.invocation_metadata())["user-agent"])
            return b"\x08\x01" if request == b"\x0a\x02up" else b"\x08\x02"

        health = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [
            grpc.method_handlers_generic_handler(
                "grpc.health.v1.Health", {"Check": grpc.unary_unary_rpc_method_handler(check)})])
        rpc = health.add_insecure_port(f"{ADDRESS}:0")
        health.start()
        self.addCleanup(health.stop, None)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        stem = make_certificate(f"{self.plane.dir}/web", "/CN=web")
        context.load_cert_chain(f"{stem}.crt", f"{stem}.key")
        secure = self.serve(lambda request: int(request.path[1:]), context)
        plain = self.serve(lambda request: 200 if len(request.headers) > 6 else 400)
        silent = self.enterContext(socket.create_server((ADDRESS, 0))).getsockname()[1]
        headers = [{"name": f"X-{i}", "value": "x" * 50000} for i in range(6)]
        rows = {
            "grpc": ({"grpc": {"port": rpc, "service": "up"}}, None),
            "grpc-down": ({"grpc": {"port": rpc}}, 'responded with "NOT_SERVING"'),
            "tcp": ({"tcpSocket": {"port": rpc}}, None),
            "tcp-down": ({"tcpSocket": {"port": 9}}, f"{ADDRESS}:9: connect: connection refused"),
            "https": ({"httpGet": {"port": secure, "scheme": "HTTPS", "path": "/200"}}, None),
            "https-down": ({"httpGet": {"port": secure, "scheme": "HTTPS", "path": "/503"}},
                           "failed: HTTP probe failed with statuscode: 503"),
            "large": ({"httpGet": {"port": plain, "host": ADDRESS, "httpHeaders": headers}}, None),
            "silent": ({"httpGet": {"port": silent}, "timeoutSeconds": 1},
                       f'failed: Get "http://{ADDRESS}:{silent}/": context deadline exceeded'),
        }
        for name, (handler, _) in rows.items():
            self.create(pod(name, container={
                "readinessProbe": {"timeoutSeconds": PATIENCE_S, **handler}}))
        for name, (_, message) in rows.items():
            if message:
                self.await_event(name, message)
                self.assertEqual(condition(self.get(name), "Ready"), "False")
            else:
                self.await_ready(name)
        self.assertEqual(agents, {"kube-probe/1.37"})

    def test_probes_and_hooks_name_themselves_as_upstreams_do(self):
        agents = {}

        def answer(request):
            agents[request.path] = request.headers["User-Agent"]
            return 200

        port = self.serve(answer)
        self.start(pod("named", container={
            "readinessProbe": probe(port, "/probe"),
            "lifecycle": {"postStart": {"httpGet": {"port": port, "path": "/hook"}}}}))
        self.assertEqual(agents, {"/probe": "kube-probe/1.37", "/hook": "kube-lifecycle/1.37"})

    def test_a_probe_that_ends_it_counts_neither_way_and_keeps_no_other_pod_waiting(self):
        fatal = threading.Event()

        def answer(request):
            if fatal.is_set() and request.path != "/other":
                self.kill_child()
            return 200

        port = self.serve(answer)
        self.start(pod("ready", container={"readinessProbe": probe(port),
                                           "livenessProbe": probe(port)}))
        fatal.set()
        self.create(pod("unready", container={"readinessProbe": probe(port)}))
        for name in "ready", "unready":
            self.await_event(name, "unknown state: the process `pod-probes` has ended")
        self.start(pod("other", container={"readinessProbe": probe(port, "/other")}))
        self.assertEqual((self.state("ready"), self.state("unready")), (("True", 0), ("False", 0)))
        self.assertEqual(self.count("ready", "failed") + self.count("unready", "successful"), 0)
        fatal.clear()
        self.await_ready("unready")

    def test_its_own_stall_is_no_timeout_of_a_pod(self):
        stalls = threading.Event()

        def answer(_):
            if stalls.is_set():
                stalls.clear()
                os.kill(self.child(), signal.SIGSTOP)
            return 200

        live = probe(self.serve(answer), timeoutSeconds=3)
        self.start(pod("live", container={"livenessProbe": live}))
        wait_for(lambda: self.count("live", "successful"), "a probe")
        stalls.set()
        self.await_event("live", "unknown state: the process `pod-probes` has not answered in time")
        before = self.count("live", "successful")
        os.kill(self.child(), signal.SIGCONT)
        wait_for(lambda: self.count("live", "successful") > before, "a further probe")
        self.assertEqual((self.state("live"), self.count("live", "failed")), (("True", 0), 0))

    def test_a_hook_whose_verdict_is_lost_is_sent_up_to_three_times(self):
        asked = []

        def answer(request):
            asked.append(request.path)
            if request.path == "/always" or asked.count(request.path) == 1:
                self.kill_child()
            return 200

        def hook(path):
            return {"httpGet": {"port": port, "path": path}}

        port = self.serve(answer)
        self.start(pod("twice", terminationGracePeriodSeconds=PATIENCE_S, container={
            "lifecycle": {"postStart": hook("/start"), "preStop": hook("/stop")}}))
        self.assertEqual(self.state("twice"), ("True", 0))
        self.delete("twice")
        self.assertEqual(asked, ["/start"] * 2 + ["/stop"] * 2)
        events = self.api.ok("GET", f"{DEFAULT}/events?fieldSelector=involvedObject.name%3Dtwice")
        self.assertNotIn("Hook", json.dumps(events))

        self.create(pod("never", restartPolicy="Never",
                        container={"lifecycle": {"postStart": hook("/always")}}))
        self.await_event("never", "PostStartHook failed")
        self.assertEqual(asked.count("/always"), 3)


class Alone(unittest.TestCase):
    """The test takes the kubelet's place."""

    def test_it_probes_with_what_the_host_allows_of_its_sandbox(self):
        port = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        rows = [([PINTLE_NODE], SUCCESS, "65528"),
                (["setpriv", "--bounding-set=-sys_admin", PINTLE_KUBE], WARNING, "65528"),
                (["unshare", "--map-root-user", PINTLE_KUBE], WARNING, "0")]
        for command, start, user in rows:
            ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
            with (self.subTest(command), theirs,
                  subprocess.Popen([*command, "pod-probes"], stdin=theirs) as child, ours):
                ours.settimeout(PATIENCE_S)
                self.assertEqual(ours.recv(1000)[:1], start)
                expected = CONFINED | {"Uid": user}
                self.assertEqual(status_of(child.pid, expected), expected)
                self.assertEqual(self.ask(ours, f"127.0.0.1:{port}"), SUCCESS)
                self.assertEqual(self.ask(ours, "localhost:9")[:1], FAILURE)
                ours.close()
                self.assertEqual(child.wait(PATIENCE_S), 0)

    def ask(self, carrier, address):
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with ours, theirs:
            ours.settimeout(PATIENCE_S)
            ours.send(json.dumps({"address": address, "timeoutSeconds": PATIENCE_S}).encode())
            socket.send_fds(carrier, [b"\0"], [theirs.fileno()])
            return ours.recv(1000)


if __name__ == "__main__":
    node_host.enter()
    unittest.main()
