"""Every route on every port of a server and a worker of `up` answers, and none ends a program."""
import concurrent.futures
import ctypes

from rigs import lan
from rigs.harness import wait_for
from fixtures.routes import ask_every_port
from rigs.starts import KUBELET_PORTS, PROXY_PORTS, SERVER_PORTS, certificates_in, token_of_pod_dns

CLONE_NEWNET = 0x40000000
WORKER_PORTS = KUBELET_PORTS | PROXY_PORTS | {10053: [], 10153: ["/metrics"]}  # of pod-dns


def ask_host(host, known, certificates):
    """It leaves the calling thread in the host's network, where the loopback ports are."""
    with open(host.network, "rb") as network:
        if ctypes.CDLL(None).setns(network.fileno(), CLONE_NEWNET):
            raise OSError(f"cannot enter {host.network}")
    token = wait_for(lambda: token_of_pod_dns(host.process.pid), "pod-dns")
    ask_every_port(host.process.pid, known, token, certificates)


class Routes(lan.TestCase):
    def test_up(self):
        server, worker = self.cluster("a", "b", pods=True)
        server.await_health()
        for host, known in (worker, WORKER_PORTS), (server, SERVER_PORTS | WORKER_PORTS):
            with concurrent.futures.ThreadPoolExecutor(1) as thread:
                thread.submit(ask_host, host, known, certificates_in(server.disk)).result()
        server.await_health()
        for host in worker, server:
            host.systemctl("stop")
            self.assertNotRegex(host.log(), "a process has (ended|not stopped cleanly)")


if __name__ == "__main__":
    lan.main(pods=True)
