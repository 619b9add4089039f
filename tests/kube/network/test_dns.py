"""The name server as a process: its ports, changes, reloads and ends."""

import contextlib
import os
import signal
import socket
import ssl
import subprocess
import threading
import unittest

from rigs.harness import HERE, PINTLE_KUBE, Plane, isolate, wait_for
from fixtures.certificates import make_certificate
from rigs.network import SERVICES, get, service

KUBEADM = """.:53 {
    errors
    health {
       lameduck 100ms
    }
    ready
    kubernetes cluster.local in-addr.arpa ip6.arpa {
       pods insecure
       fallthrough in-addr.arpa ip6.arpa
       ttl 30
    }
    prometheus :9153
    forward . 127.0.0.1:5300 {
       max_concurrent 1000
    }
    cache 30 {
       disable success cluster.local
       disable denial cluster.local
    }
    loop
    reload 2s
    loadbalance
}
"""
SERVFAIL, NXDOMAIN, REFUSED = 2, 3, 5


def question(name):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return bytes.fromhex("0007 0100 0001 0000 0000 0000") + labels + bytes.fromhex("00 0001 0001")


def result(answer):
    """The code of a failure, or else the last address."""
    return answer[3] & 15 or socket.inet_ntoa(answer[-4:])


def datagrams():
    made = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    made.settimeout(60)
    return made


def ask(name, address="127.0.0.1"):
    with datagrams() as client, contextlib.suppress(ConnectionError):
        client.connect((address, 53))
        client.send(question(name))
        return result(client.recv(999))


class Dns(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(members=0))
        cls.corefile = f"{cls.plane.dir}/Corefile"
        os.symlink(PINTLE_KUBE, f"{cls.plane.dir}/coredns")

    def write(self, text, path=None):
        with open(self.corefile + ".new", "w", encoding="utf-16", newline="\r\n") as file:
            file.write(text)
        os.rename(file.name, path or self.corefile)

    def start(self, text):
        self.write(text)
        dns = self.plane.run([
            f"{self.plane.dir}/coredns",
            "-conf",
            self.corefile,
            "-kubeconfig",
            self.plane.kubeconfig,
        ])
        self.addCleanup(dns.stop)
        wait_for(lambda: "serving DNS" in dns.log())
        return dns

    def test_the_corefile_of_kubeadm(self):
        self.start(KUBEADM)
        wait_for(lambda: get(8181, "/ready") == (200, "OK"))
        self.assertEqual(get(8080, "/health"), (200, "OK"))
        name = "web.default.svc.cluster.local"
        self.plane.api.ok("POST", SERVICES, service("web", clusterIP="10.0.0.9"))
        wait_for(lambda: ask(name, "127.0.0.7") == "10.0.0.9")
        with socket.create_connection(("127.0.0.1", 53), 60) as client, client.makefile(
            "rb"
        ) as stream:
            client.sendall((len(question(name)).to_bytes(2) + question(name)) * 2)
            for _ in range(2):
                self.assertEqual(result(stream.read(int.from_bytes(stream.read(2)))), "10.0.0.9")
        self.assertIn(
            'proto="tcp",server="dns://:53",type="A",view="",zone="."} 2', get(9153, "/metrics")[1]
        )
        self.plane.api.ok("DELETE", f"{SERVICES}/web")
        wait_for(lambda: ask(name) == NXDOMAIN)

    def test_reloads(self):
        dns, hosts = self.start(KUBEADM), f"{self.plane.dir}/hosts"
        self.write(KUBEADM.replace("loop", "lop"))
        dns.popen.send_signal(signal.SIGUSR1)
        wait_for(lambda: "Corefile:20: lop" in dns.log())
        wait_for(lambda: ask("kubernetes.default.svc.cluster.local") == "10.0.0.1")
        self.write("192.0.2.1 a.test\n", hosts)
        self.write(f"test {{\nbind 127.0.0.1\nhosts {hosts}\n}}\n")
        wait_for(lambda: get(8080, "/health")[0] == 0)
        self.assertEqual((ask("a.test"), ask("a.test", "127.0.0.7")), ("192.0.2.1", None))
        self.write("192.0.2.2 a.test\n", hosts)
        wait_for(lambda: ask("a.test") == "192.0.2.2")

    def test_stray_replies_count_for_nothing_and_waiting_is_bounded(self):
        upstream, client = self.enterContext(datagrams()), self.enterContext(datagrams())
        upstream.bind(("127.0.0.1", 5301))
        dns = self.start(". {\nforward . 127.0.0.1:5301 { max_concurrent 1 }\n}")
        for name in "a.test", "b.test":
            client.sendto(question(name), ("127.0.0.1", 53))
        self.assertEqual(result(client.recv(999)), REFUSED)
        asked, source = upstream.recvfrom(999)
        upstream.sendto(bytes([asked[0] ^ 1, asked[1], 0x81, 4]) + asked[4:], source)
        upstream.sendto(asked[:2] + b"\x81\4" + question("c.test")[4:], source)
        upstream.sendto(asked[:2] + b"\x81\3" + asked[4:], source)
        self.assertEqual(result(client.recv(999)), NXDOMAIN)
        self.enterContext(socket.create_connection(("127.0.0.1", 53), 60))
        client.sendto(question("d.test"), ("127.0.0.1", 53))
        upstream.recv(999)
        dns.stop()

    def test_a_large_reply_is_forwarded_and_cached_whole(self):
        upstream, client = self.enterContext(datagrams()), self.enterContext(datagrams())
        upstream.bind(("127.0.0.1", 5301))
        self.start(". {\nforward . 127.0.0.1:5301\ncache\n}")
        query = question("many.test")
        client.sendto(query, ("127.0.0.1", 53))
        asked, source = upstream.recvfrom(999)
        addresses = [bytes([10, 0, *i.to_bytes(2)]) for i in range(3000)]
        records = b"".join(bytes.fromhex("c00c 0001 0001 0000003c 0004") + a for a in addresses)
        upstream.sendto(b"", source)
        upstream.sendto(asked[:2] + bytes.fromhex("8180 0001 0bb8 0000 0000") + query[12:]
                        + records, source)
        self.assertTrue(client.recv(999)[2] & 2, "the reply to UDP is marked as truncated")
        with socket.create_connection(("127.0.0.1", 53), 60) as tcp, tcp.makefile("rb") as stream:
            tcp.sendall(len(query).to_bytes(2) + query)
            reply = stream.read(int.from_bytes(stream.read(2)))
        self.assertEqual([reply[i:i + 4] for i in range(len(query) + 12, len(reply), 16)],
                         addresses)

    def test_an_upstream_with_tls_needs_the_right_certificate(self):
        ca, stranger = self.plane.ca, make_certificate(f"{self.plane.dir}/stranger", "/CN=stranger")
        leaf = make_certificate(f"{self.plane.dir}/leaf", "/CN=leaf", ca,
                                ["subjectAltName=DNS:dns.test,DNS:*.corp"])
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{leaf}.crt", f"{leaf}.key")
        listener = self.enterContext(socket.create_server(("127.0.0.1", 853)))
        listener.settimeout(60)

        def serve():
            while True:
                try:
                    plain = listener.accept()[0]
                except OSError:
                    return
                with contextlib.suppress(OSError), plain, context.wrap_socket(plain, True) as peer:
                    asked = peer.recv(999)
                    peer.sendall(asked[:4] + b"\x81\3" + asked[6:])

        server = threading.Thread(target=serve)
        server.start()
        self.addCleanup(server.join)
        self.addCleanup(listener.shutdown, socket.SHUT_RDWR)
        options = {"good": f"tls {ca}.crt\ntls_servername dns.test",
                   "wildcard": f"tls {ca}.crt\ntls_servername dns.corp",
                   "name": f"tls {ca}.crt\ntls_servername other.test",
                   "address": f"tls {ca}.crt",
                   "issuer": f"tls {stranger}.crt\ntls_servername dns.test"}
        dns = self.start("".join(
            f"{zone} {{\nerrors\nforward . tls://127.0.0.1 {{\n{lines}\n}}\n}}\n"
            for zone, lines in options.items()))
        self.assertEqual([ask(zone) for zone in options], [NXDOMAIN] * 2 + [SERVFAIL] * 3)
        wait_for(lambda: "hostname mismatch" in dns.log())

    def test_it_is_not_ready_without_an_api_server(self):
        self.start("c {\nready\nkubernetes { endpoint http://127.0.0.1:1 }\n}")
        wait_for(lambda: get(8181, "/ready") == (503, "kubernetes"))

    def test_a_forwarding_loop_ends_it(self):
        dns = self.start(". {\nloop\nforward . 127.0.0.1\n}")
        self.assertEqual(dns.popen.wait(60), 1)
        self.assertIn("loop detected", dns.log())
        dns.kill()

    def test_recorded_answers(self):
        only = "--only=^(?!.*(IN-ADDR|broken))"  # those answers depend on the age of the cache
        subprocess.run(["unshare", "--net", f"{HERE}/replay-network", "dns", only], check=True)


if __name__ == "__main__":
    isolate()
    unittest.main()
