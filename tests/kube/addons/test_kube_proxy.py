"""Upstream's kube-proxy in place of the built-in service proxy, and back."""
import glob

import addon
import programs
from rigs.harness import upstream, wait_for
from rigs.workloads import Pod, policy, reaches, resolve, service

MODE = "--proxy-mode=nftables"
NODE_PORT = 30080
XTABLES = "/usr/sbin/xtables-nft-multi"


def proxies(host):
    """Those that have rules on the host: the names of their tables, or "iptables"."""
    tables = [line.split()[2] for line in host.sh("nft list tables ip").splitlines()
              if line.endswith("-proxy")]
    return tables + ["iptables"] * ("KUBE-SVC-" in host.sh("iptables-nft-save -t nat"))


class KubeProxy(addon.TestCase):

    @classmethod
    def setUpClass(cls):
        cls.images = [programs.image("kube-proxy", {
            "/bin/kube-proxy": upstream("kube-proxy"), "/bin/nft": "/usr/sbin/nft",
            **{path: path for path in glob.glob("/usr/lib/*/xtables/*")},  # some are links
            **{f"/bin/iptables{verb}": XTABLES for verb in ("", "-save", "-restore")}})]

    def await_services(self, hosts, client, address, proxy):
        """Only `proxy` has rules, and it serves hosts, pods and outsiders."""
        for host in hosts:
            wait_for(lambda: proxies(host) == [proxy], f"{proxy} on {host.name}")
            for probe in ((host, address), (None, host.address, NODE_PORT),
                          (None, host.address, 10256)):
                wait_for(lambda: reaches(*probe), f"{probe[1:]} on {host.name}")
        self.assertTrue(reaches(client, address))

    def test_the_mode_nftables(self):
        self.take_over_and_hand_back("nftables", "kube-proxy")

    def test_the_mode_iptables(self):
        self.take_over_and_hand_back("iptables", "iptables")

    def take_over_and_hand_back(self, mode, proxy):
        a, b = self.default_cluster()
        web, client = Pod(a, "web", node=b), Pod(a, "client", node=a)
        address = service(a, "web", type="NodePort", ports=[{"port": 80, "nodePort": NODE_PORT}])
        web.running(), client.running()
        self.await_services([a, b], client, address, "pintle-proxy")
        containers = a.containers() | b.containers()

        self.follow_recipe(a, "kube-proxy",
                           replace={MODE: f"--proxy-mode={mode}, --conntrack-max-per-core=0"})
        self.await_ready(a, "kube-system", "k8s-app=kube-proxy", 2)
        self.await_services([a, b], client, address, proxy)
        self.assertIn("kubernetes_build_info", b.sh("curl -s 127.0.0.1:10249/metrics"))
        self.assertEqual(resolve(a, "names", "web.default.svc.cluster.local"), address)
        a.await_health()
        self.assertEqual(a.status().get("warnings", []), [])

        policy(a, "closed")
        wait_for(lambda: not reaches(client, address), "the policy to hold through the Service")
        a.kubectl("delete networkpolicy closed")
        b.systemctl("restart")  # a starting node leaves kube-proxy's rules alone
        a.await_heartbeat("b")
        self.await_services([b], client, address, proxy)

        self.follow_recipe(a, "kube-proxy", 1)
        for host in (a, b) if mode == "iptables" else ():
            self.follow_recipe(host, "kube-proxy", 2, {"kube-proxy": upstream("kube-proxy")})
        self.await_services([a, b], client, address, "pintle-proxy")
        a.await_health()
        self.assertLessEqual(containers, a.containers() | b.containers())


if __name__ == "__main__":
    addon.main()
