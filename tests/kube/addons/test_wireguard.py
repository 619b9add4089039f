"""A host behind NAT joins by the manual's recipe for WireGuard."""
import shutil
import subprocess
import urllib.request

import addon
import programs
from rigs.harness import wait_for
from rigs.node_host import DEFAULT
from rigs.workloads import Pod, reaches, resolve, service

for tool in "wg-quick", "wireguard-go":
    shutil.which(tool) or programs.skip(tool)

# The rig's systemctl knows no templates.
UNIT = """cat >/etc/systemd/system/wg-quick@wg0.service <<END
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/bin/wg-quick up wg0
ExecStop=/usr/bin/wg-quick down wg0
[Install]
WantedBy=multi-user.target
END"""
ROUTER_RULES = """table ip home {
    chain out { type nat hook postrouting priority 100; iifname lan oifname far masquerade; }
    chain pass { type filter hook forward priority 0; policy drop;
        ct state established accept; iifname lan udp dport 51820 accept; }
}"""
SIZE = 1 << 20  # needs packets of the full size
LARGE = f"mkdir /site; head -c {SIZE} /dev/zero >/site/large; exec httpd -f -h /site"


class WireGuard(addon.TestCase):

    def step(self, host, block, **words):
        flags = {"pintle-kube up": f"pintle-kube up {host.flags}"} if block else {}
        return self.follow_recipe(host, "Join a host over WireGuard", block, words | flags,
                                  "network.md")

    def await_page(self, address):
        def size():
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with opener.open(f"http://{address}/large", timeout=5) as page:
                return len(page.read())

        self.assertEqual(wait_for(size, "the page", despite=OSError, pause_max_s=1), SIZE)

    def test_the_recipe(self):
        subprocess.run(["nft", "-f", "-"], input=ROUTER_RULES, text=True, check=True)
        rented, home = self.host("rented", bridge="far", pods=True), self.host("home", pods=True)
        for host in rented, home:
            host.sh(UNIT)
        server_key, home_key = (self.step(host, 0).strip() for host in (rented, home))
        token = self.step(rented, 1, HOME_KEY=home_key).split("--join")[-1].split()[0]
        self.step(home, 2, TOKEN=token, SERVER_KEY=server_key)
        self.assertFalse(reaches(rented, home.address, 10250))
        self.assertFalse(reaches(home, rented.address, 6443))

        web, other = Pod(rented, "web", LARGE, node=home), Pod(rented, "other", LARGE, node=rented)
        service(rented, "web", type="LoadBalancer")
        for client, server in (web.running(), other.running()), (other, web):
            self.assertEqual(int(client.sh(f"wget -qO- {server.address}/large | wc -c")), SIZE)
        self.await_page(rented.address)
        balancer = rented.get(f"{DEFAULT}/services/web")["status"]["loadBalancer"]
        self.assertIn(rented.address, [entry["ip"] for entry in balancer["ingress"]])
        self.assertEqual(resolve(rented, "lookup", "rented.", node=home), "172.30.0.1")
        rented.await_health()

        home.reboot()
        self.await_page(rented.address)
        rented.await_health()


if __name__ == "__main__":
    addon.main()
