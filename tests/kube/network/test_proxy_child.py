"""The ports that the node's child serves for the service proxy, without root."""
import concurrent.futures
import errno
import http.client
import json
import pathlib
import random
import resource
import select
import socket
import struct
import subprocess

from rigs import lan
from rigs.harness import wait_for
from rigs.image_servers import ROUTER, Images, Registry
from rigs.node_host import DEFAULT
from rigs.workloads import Pod, reaches, resolve, socket_in
from hosts.test_privileges import Case, pid_at
from network.test_reserved_ports import DUAL_STACK, STRANGER6, expose

LOCAL = {"type": "LoadBalancer", "externalTrafficPolicy": "Local"}
SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
LOCALHOST = "127.0.0.1"
CONNECTIONS_MAX = 1024
# getifaddrs fails while /run/refusals exists, and adds a byte to that file each time.
FAILING_GETIFADDRS = """#include <dlfcn.h>
#include <fcntl.h>
#include <unistd.h>
int getifaddrs(void *out) {
    int fd = open("/run/refusals", O_WRONLY | O_APPEND);
    if (fd < 0) return ((int (*)(void *))dlsym(RTLD_NEXT, "getifaddrs"))(out);
    write(fd, "x", 1);
    close(fd);
    return -1;
}"""


def listen(host, address, port):
    listener = socket_in(host)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    listener.bind((address, port))
    listener.listen(2 * CONNECTIONS_MAX)
    listener.settimeout(lan.PATIENCE_S)
    return listener


def check(address, port, method="GET"):
    """The status, the weight and the body of a health check."""
    connection = http.client.HTTPConnection(address, port, timeout=lan.PATIENCE_S)
    try:
        connection.request(method, "/any/path?at=all")
        answer = connection.getresponse()
        return (answer.status, answer.getheader("X-Load-Balancing-Endpoint-Weight"),
                json.loads(answer.read() or "null"))
    finally:
        connection.close()


class HealthChecks(Case):

    def await_check(self, address, port, n_endpoints):
        expected = 200 if n_endpoints else 503, str(n_endpoints), {
            "service": {"namespace": "default", "name": "web"},
            "localEndpoints": n_endpoints, "serviceProxyHealthy": True}
        wait_for(lambda: check(address, port) == expected, str(expected),
                 despite=(OSError, http.client.HTTPException))

    def test_the_child_serves_them_and_follows_the_services(self):
        a = self.host("a", pods=True, families="46")
        a.up(f"{DUAL_STACK} --service-node-port-range=900-32767")
        expose(a, "web", 80, healthCheckNodePort=999, **LOCAL)  # only root may bind this port
        self.await_check(a.address, 999, 0)
        Pod(a, "web").running()
        self.await_check(a.address, 999, 1)
        self.await_check(a.address6, 999, 0)  # the Service has only IPv4
        self.assertEqual(check(a.address, 999, "HEAD"), (200, "1", None))
        child = self.assert_confined(a, 999)
        self.assertEqual(pid_at(a, 10256), child)

        a.sh(f"kill -KILL {child}")
        self.await_check(a.address, 999, 1)
        self.assertNotEqual(self.assert_confined(a, 999), child)
        a.api.ok("DELETE", f"{DEFAULT}/services/web")
        wait_for(lambda: not reaches(None, a.address, 999), "the port to close")

        with listen(a, "0.0.0.0", 30999):
            expose(a, "web", 80, healthCheckNodePort=30999, **LOCAL)
            path = f"{DEFAULT}/events?fieldSelector=reason%3DFailedToStartServiceHealthcheck"
            event, = wait_for(lambda: a.get(path)["items"])
            self.assertIn("30999: bind: address already in use", event["message"])
        self.await_check(a.address, 30999, 1)

    def test_a_port_stays_open_while_the_addresses_cannot_be_listed(self):
        a = self.host("a", pods=True)
        command = f"cc -D_GNU_SOURCE -shared -fPIC -xc - -o {a.root}/usr/local/failing.so"
        subprocess.run(command.split(), input=FAILING_GETIFADDRS, text=True, check=True)
        a.sh("echo /usr/local/failing.so >/etc/ld.so.preload")
        a.up(f"--node-flag=--nodeport-addresses={a.address}/32")
        expose(a, "web", 80, healthCheckNodePort=30999, **LOCAL)
        self.await_check(a.address, 30999, 0)
        a.sh("touch /run/refusals")

        def has_outlasted_some_polls():
            self.assertEqual(check(a.address, 30999)[:2], (503, "0"))
            return len(a.sh("cat /run/refusals")) > 4

        wait_for(has_outlasted_some_polls)


def reset(stream):
    stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    stream.close()


def read_all(stream):
    return b"".join(iter(lambda: stream.recv(1 << 20), b""))


def fill(stream):
    """Sends until nothing more is taken, and returns the number of bytes."""
    total = 0
    while select.select([], [stream], [], 1)[1]:
        total += stream.send(bytes(1 << 16))
        assert total < 64 << 20, "nothing stops the writer"
    return total


class Localhost(Case):
    """The endpoints are sockets of the test, on the router."""

    def start(self, flags="", **how):
        self.a = self.host("a", pods=True, **how)
        self.a.up(flags)

    def publish(self, name, node_port, endpoint, port=80, **spec):
        family = "IPv6" if ":" in endpoint[0] else "IPv4"
        self.a.api.ok("POST", SLICES, {
            "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
            "addressType": family, "ports": [{"name": "", "port": endpoint[1]}],
            "endpoints": [{"addresses": [endpoint[0]], "nodeName": "elsewhere"}]})
        self.a.create(f"{DEFAULT}/services", name, spec={
            "type": "NodePort", "ipFamilies": [family], **spec,
            "ports": [{"port": port, "nodePort": node_port}]})
        self.await_element("relayed-ports", node_port)

    def await_element(self, name, port):
        wait_for(lambda: f" {port} " in self.a.sh(
            f"nft list set ip pintle-proxy {name}", None).replace(",", " "), f"{port} in {name}")

    def serve(self, name, node_port, address=ROUTER, **spec):
        server = self.enterContext(socket.create_server(
            (address, 0), backlog=2 * CONNECTIONS_MAX,
            family=socket.AF_INET6 if ":" in address else socket.AF_INET))
        server.settimeout(lan.PATIENCE_S)
        self.publish(name, node_port, server.getsockname(), **spec)
        return server

    def dial(self, port, receive_buffer=None):
        client = self.enterContext(socket_in(self.a))
        client.settimeout(lan.PATIENCE_S)
        if receive_buffer:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        client.connect((LOCALHOST, port))
        return client

    def pair(self, server, port, **how):
        """Both ends of a new connection to 127.0.0.1, which has to arrive at `server`."""
        client = self.dial(port, **how)
        far = self.enterContext(server.accept()[0])
        far.settimeout(lan.PATIENCE_S)
        return client, far

    def is_refused(self, port):
        with socket_in(self.a) as client:
            return client.connect_ex((LOCALHOST, port)) == errno.ECONNREFUSED

    def await_relayed(self, count):
        """Counts the descriptors of the child's connections to and from the port 32000."""
        wait_for(lambda: self.a.sh("ss -Htnp '( sport = :32000 or dport = :32000 )'")
                 .count(f"pid={pid_at(self.a, 10256)},") == 2 * count, f"{count} connections")

    def test_streams_pass_whole_and_breaks_are_told(self):
        self.start()
        server = self.serve("web", 32000)
        content = random.Random(1).randbytes(20 << 20)
        for order in 1, -1:
            first, second = self.pair(server, 32000)[::order]
            for writer, reader in (first, second), (second, first):  # the second after a half-close
                with concurrent.futures.ThreadPoolExecutor() as pool:
                    received = pool.submit(read_all, reader)
                    writer.sendall(content)
                    writer.shutdown(socket.SHUT_WR)
                    self.assertTrue(received.result() == content)

            writer, reader = self.pair(server, 32000)[::order]
            total = fill(writer)
            writer.close()
            self.assertEqual(len(read_all(reader)), total)
            reader.close()

            leaver, stayer = self.pair(server, 32000)[::order]
            reset(leaver)
            self.assertRaises(ConnectionResetError, read_all, stayer)
        self.await_relayed(0)

        with self.subTest("peers that leave while the other one does not read"):
            client, _ = self.pair(server, 32000)
            fill(client)
            reset(client)
            slow, far = self.pair(server, 32000, receive_buffer=4096)
            far.sendall(content[:50000])
            far.shutdown(socket.SHUT_WR)
            wait_for(lambda: self.a.sh("ss -Htn state close-wait dport = :32000"))
            reset(far)  # as its kernel does after a minute
            wait_for(lambda: f"pid={pid_at(self.a, 10256)}," not in self.a.sh(
                "ss -Htnp sport = :32000"), "the relay to let go")
            self.assertTrue(read_all(slow) == content[:50000])

        with self.subTest("the end of the child"):
            ends = self.pair(server, 32000)
            self.a.sh(f"kill -KILL {pid_at(self.a, 10256)}")
            for end in ends:
                self.assertRaises(ConnectionResetError, read_all, end)
            self.pair(server, 32000)[0].close()

    def test_a_full_relay_lets_clients_wait(self):
        self.start()
        server = self.serve("web", 32000)
        clients = [self.dial(32000) for _ in range(CONNECTIONS_MAX + 1)]
        for _ in range(CONNECTIONS_MAX):
            self.enterContext(server.accept()[0])
        self.assertTrue(resolve(self.a, "client"))
        self.await_relayed(CONNECTIONS_MAX)
        reset(clients[0])
        clients[-1].sendall(b"!")
        with server.accept()[0] as far:
            self.assertEqual(far.recv(1), b"!")

    def test_programs_of_the_host_come_first(self):
        self.start()
        early = self.enterContext(listen(self.a, LOCALHOST, 8080))
        server = self.serve("web", 32000, port=8080, type="LoadBalancer")
        self.await_element("relayed-ports", 8080)
        self.pair(early, 8080)
        early.close()
        self.assertTrue(self.is_refused(8080), "while it restarts")
        with listen(self.a, LOCALHOST, 8080) as again:
            self.pair(again, 8080)

        client, far = self.pair(server, 32000)
        self.a.sh(f"kill -STOP {(node := pid_at(self.a, 10250))}")  # so that no rule changes
        try:
            for address, is_transparent in ("0.0.0.0", 0), (LOCALHOST, 1):
                with listen(self.a, address, 32000) as late:
                    late.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, is_transparent)
                    self.pair(late, 32000)
            client.sendall(b"!")
            self.assertEqual(far.recv(1), b"!")
        finally:
            self.a.sh(f"kill -CONT {node}")
        self.a.systemctl("stop")
        self.await_element("relayed-ports", 32000)
        self.assertTrue(self.is_refused(32000))
        with listen(self.a, LOCALHOST, 32000) as late:
            self.pair(late, 32000)

    def test_services_work_on_a_kernel_that_refuses_the_relays_rules(self):
        a = self.host("a", pods=True)
        nft = pathlib.Path(a.home, "bin/nft")
        nft.write_text('#!/bin/sh\nsed s/tproxy/unknown/ | /usr/sbin/nft "$@"\n', "ascii")
        nft.chmod(0o755)
        a.up()
        Pod(a, "web").running()
        expose(a, "web", {"port": 80, "nodePort": 32000}, type="NodePort")
        wait_for(lambda: reaches(a, a.address, 32000))
        self.assertFalse(reaches(a, LOCALHOST, 32000))
        self.assertIn("nft_socket and nft_tproxy", a.log())

    def test_ports_follow_the_services_and_the_runtime_pulls(self):
        self.start(DUAL_STACK, families="46")
        a = self.a
        local = {"externalTrafficPolicy": "Local", "internalTrafficPolicy": "Local"}
        server = self.serve("web", 32000, port=8080, type="LoadBalancer")
        self.await_element("relayed-ports", 8080)
        client, far = self.pair(server, 8080)
        self.pair(self.serve("local", 32001, **local), 32001)
        self.pair(self.serve("six", 32002, STRANGER6), 32002)
        self.assertFalse(reaches(a, "::1", 32002))
        self.assertEqual(set(a.sh("cat /proc/sys/net/ipv4/conf/*/route_localnet").split()), {"0"})

        a.api.ok("DELETE", f"{SLICES}/local")
        a.api.ok("DELETE", f"{DEFAULT}/services/web")
        for port in 32000, 32001, 8080:
            wait_for(lambda: self.is_refused(port), f"{port} to close")
        client.sendall(b"!")
        self.assertEqual(far.recv(1), b"!")

        self.publish("registry", 32000, Registry(self, Images(a), "inner").server_address)
        pod = Pod(a, "pulled", container={"image": "localhost:32000/app:1", "command": None})
        self.assertEqual(wait_for(pod.running().log).strip(), "inner app:1")


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    lan.main(pods=True)
