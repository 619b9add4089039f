"""The names of nodes in the pods' DNS, and a node's external address."""
from rigs import lan
from rigs.harness import wait_for
from network.test_cluster_dns import API, FIXED, SYSTEM, Resolver, api_address

NODES = "/api/v1/nodes"
FLAG = "--node-flag=--node-external-ip"


def add_node(server, name, *addresses):
    server.create(NODES, name, status={
        "addresses": [{"type": "InternalIP", "address": address} for address in addresses]})


def external(server):
    return [entry["address"] for entry in server.api.ok("GET", f"{NODES}/a")["status"]["addresses"]
            if entry["type"] == "ExternalIP"]


class NodeNames(lan.TestCase):

    def test_names_and_addresses(self):
        a, = self.cluster("a", pods=True, flags=f"{FLAG}=198.51.100.9,2001:DB8:2::9")
        self.assertEqual(external(a), ["198.51.100.9", "2001:db8:2::9"])
        resolver = Resolver(self, a, FIXED)
        resolver.await_answer("A", a.address)
        for value in "a.example", "0.0.0.0", "192.0.2.8,192.0.2.9":
            self.assertIn("--node-external-ip: ", a.up(f"{FLAG}={value}", 1))

        add_node(a, API, "192.0.2.7")
        add_node(a, "b.example", "192.0.2.8", "2001:db8:1::8")
        resolver.await_answer("b.example", "192.0.2.8")
        resolver.await_answer("b.example", "2001:db8:1::8", kind=28)
        a.create(f"{SYSTEM}/configmaps", "coredns-custom",  # its reload also empties the cache
                 data={"a.override": "hosts {\n192.0.2.77 b.example\nfallthrough\n}"})
        resolver.await_answer("b.example", "192.0.2.77")
        resolver.await_answer(API, api_address(a))
        resolver.await_answer("a", a.address)
        for name in API, "b.example":
            a.api.ok("DELETE", f"{NODES}/{name}")

        a.up("--disable=node-names --unset=node-flag=--node-external-ip")
        wait_for(lambda: not external(a), "the addresses to go")
        wait_for(lambda: resolver.ask(API) and not resolver.ask("a"), "the name to go")
        a.up("--enable=node-names --disable=pod-network")
        resolver.await_answer("a", a.address)


if __name__ == "__main__":
    lan.main(pods=True)
