"""Python's client copies into pods as Ansible's k8s_cp does: it writes, and closes at once."""
import hashlib
import importlib
import random
import subprocess
import sys

import addon
from rigs import lan
import programs
from rigs.harness import wait_for
from rigs.node_host import DEFAULT, pod
from network.test_nat import ROUTER, tunneled

sys.path.insert(0, programs.pip("kubernetes==37.0.0"))
kubernetes = importlib.import_module("kubernetes")
stream = importlib.import_module("kubernetes.stream").stream

COPIES, LARGEST = 200, 50_000_000
CHUNK = 1 << 20


def sizes():
    """From one byte to LARGEST, evenly on a logarithmic scale."""
    return [round(LARGEST ** (i / (COPIES - 1))) for i in range(COPIES)]


class Copies(addon.TestCase):

    def setUp(self):
        """The pod a is on the server, and the pod w on a worker behind NAT."""
        super().setUp()
        subprocess.run(["nft", "-f", "-"], input=ROUTER, text=True, check=True)
        self.addCleanup(subprocess.run, ["nft", "delete", "table", "ip", "home"], check=True)
        a, w = lan.at_once(lan.Host.power_on, [self.make_host("a", pods=True),
                                               self.make_host("w", bridge="far", pods=True)])
        a.up()
        w.up(a.invite())
        for name in "a", "w":
            a.create(f"{DEFAULT}/pods", name,
                     spec=pod(name, nodeName=name, hostNetwork=False)["spec"])
        wait_for(lambda: a.ready(f"{DEFAULT}/pods") == ["a", "w"], "the pods", pause_max_s=0.5)
        wait_for(lambda: tunneled(a) == 1, "the tunnel", pause_max_s=0.5)
        settings = kubernetes.client.Configuration()
        kubernetes.config.load_kube_config(f"{a.disk}/admin.kubeconfig",
                                           client_configuration=settings)
        settings.host = f"https://{a.address}:6443"
        self.server = a
        self.api = kubernetes.client.CoreV1Api(kubernetes.client.ApiClient(settings))

    def copy(self, name, data, script):
        session = stream(self.api.connect_get_namespaced_pod_exec, name, "default",
                         command=["sh", "-c", script], stdin=True, stdout=True, stderr=True,
                         _preload_content=False)
        self.assertEqual(session.subprotocol, "v5.channel.k8s.io")
        for at in range(0, len(data), CHUNK):
            session.write_stdin(data[at:at + CHUNK])
        session.close()

    def arrived(self, name):
        lines = self.shell(self.server, f"kubectl exec {name} -- sh -c 'cat /tmp/sums; true'")
        return {line.split()[0] for line in lines.splitlines() if line.endswith("-")}

    def await_arrival(self, sent):
        for name, sums in sent.items():
            try:
                wait_for(lambda: sums.keys() <= self.arrived(name), pause_max_s=3, seconds=150)
            except AssertionError:
                lost = sorted(sums[key] for key in sums.keys() - self.arrived(name))
                self.fail(f"the copies of {lost} bytes did not arrive whole in {name}")

    def test_200_copies_arrive_whole(self):
        sent, randomness = {"a": {}, "w": {}}, random.Random(1)
        for number, size in enumerate(sizes()):
            name, data = "aw"[number % 2], randomness.randbytes(size)
            self.copy(name, data, f"cat >/tmp/{number}; (cat /tmp/{number}; echo {number}) | "
                                  f"md5sum >>/tmp/sums; rm /tmp/{number}")
            sent[name][hashlib.md5(data + b"%d\n" % number).hexdigest()] = size
        self.assertEqual(sum(map(len, sent.values())), COPIES)
        self.await_arrival(sent)

    def test_a_command_that_talks_and_reads_late_gets_all(self):
        """The client has long left by then. Without `true` the shell would close its output early,
        at which containerd closes the input."""
        data = random.Random(2).randbytes(2_000_000)
        for name in "a", "w":
            self.copy(name, data, "for i in $(seq 75); do echo busy; sleep 1; done; "
                                  "md5sum >>/tmp/sums; true")
        self.await_arrival({name: {hashlib.md5(data).hexdigest(): len(data)} for name in "aw"})


if __name__ == "__main__":
    addon.main()
