"""Names and their holders, copies of hosts, and removals."""
import json
import pathlib
import subprocess
import uuid

from rigs import lan
from rigs.harness import Client, wait_for
from rigs.node_host import DEFAULT, pod

NODES = "/api/v1/nodes"
PODS = f"{DEFAULT}/pods"


def record(host):
    return json.loads(pathlib.Path(host.disk, "cluster.json").read_text("utf-8"))


def await_log(host, text):
    wait_for(lambda: text in host.log(), f"{host.name} to log {text}", pause_max_s=0.5)


def await_check_in(host):
    wait_for(pathlib.Path(host.disk, "node/identity.json").exists, "a check-in", pause_max_s=0.5)


class Case(lan.TestCase):

    def with_pod(self):
        a, d = self.cluster("a", "d")
        a.create(PODS, "database", spec=pod("database", nodeName="d")["spec"])
        wait_for(lambda: a.ready(PODS), "the pod", pause_max_s=0.5)
        self.assertTrue(d.containers())
        return a, d


class Removal(Case):

    def second_server_with_node(self):
        a, = self.cluster("a")
        b = self.host("b", pods=True)
        b.up(a.invite("--server"))
        wait_for(lambda: "nodeUID" in record(a)["servers"][1])
        return a, b

    def test_a_deleted_node_takes_its_server(self):
        a, b = self.second_server_with_node()
        self.assertIn("node-role.kubernetes.io/control-plane",
                      a.get(f"{NODES}/b")["metadata"]["labels"])
        a.api.ok("DELETE", f"{NODES}/b")
        wait_for(lambda: len(record(a)["servers"]) == 1, "the removal")
        self.await_fault(b, "host-removed")

    @lan.soak
    def test_a_node_that_is_deleted_for_a_new_pod_range_keeps_its_server(self):
        a, b = self.second_server_with_node()
        b.power_off()
        a.up("--cluster-cidr=10.70.0.0/16 --change-cluster")
        a.api.ok("DELETE", f"{NODES}/b")
        wait_for(lambda: "nodeUID" not in json.dumps(record(a)))
        self.assertEqual([server.get("leaving") for server in record(a)["servers"]], [None, None])

    def test_a_refused_removal_leaves_no_mark(self):
        a, _, c = self.cluster()
        c.power_off()
        self.assertIn("b was not removed: without b", a.kube("remove b", 1))
        self.assertNotIn("leaving", json.dumps(record(a)))
        self.assertIn("pintle-kube revoke", a.kube("remove c"))
        self.assertIn("Removed c", a.kube("remove c"))
        self.assertEqual(a.voters(), ["a", "b"])

    def test_a_removed_name_bars_a_certificate_of_kubeadm(self):
        a, = self.cluster("a")
        stem = f"{self.folder}/old"
        subprocess.run([
            "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
            "-nodes", "-out", f"{stem}.crt", "-keyout", f"{stem}.key",
            "-subj", "/O=system:nodes/CN=system:node:old", "-addext", "basicConstraints=CA:FALSE",
            "-CA", f"{a.disk}/authority/ca.crt", "-CAkey", f"{a.disk}/authority/ca.key"
        ], check=True, capture_output=True)

        def register():
            return Client(6443, None, stem, a.address).call(
                "POST", NODES, {"metadata": {"name": "old"}})[0]

        self.assertEqual(register(), 201)
        a.kube("remove old")
        self.assertEqual(register(), 401)
        a.kube("remove --unbar old")
        self.assertEqual(register(), 201)

    def test_a_removed_worker_stops_its_pods_and_needs_a_new_token(self):
        a, d = self.with_pod()
        old = a.invite()
        a.kube("remove d")
        wait_for(lambda: not d.containers(), "the pod's end", pause_max_s=0.5)
        self.assertIn("make a new token", d.up(old, None))
        self.assertEqual(a.ready(), [])
        d.up(a.invite())
        wait_for(lambda: a.ready() == ["d"], "the node", pause_max_s=0.5)

    @lan.soak
    def test_deleting_all_nodes_keeps_servers_pods_and_ranges(self):
        hosts = self.cluster(pods=True)
        a = hosts[0]

        def ranges():
            return {node["metadata"]["name"]: node["spec"].get("podCIDR")
                    for node in a.get(NODES)["items"]}

        a.create(PODS, "database", spec=pod("database", nodeName="c")["spec"])
        wait_for(lambda: a.ready(PODS), "the pod", pause_max_s=0.5)
        wait_for(lambda: all("nodeUID" in server for server in record(a)["servers"]))
        before = ranges(), hosts[2].containers()
        a.api.ok("DELETE", NODES)
        wait_for(lambda: a.ready() == ["a", "b", "c"], "the nodes", pause_max_s=0.5)
        wait_for(lambda: all(ranges().values()), "their ranges", pause_max_s=0.5)
        self.assertEqual((ranges(), hosts[2].containers()), before)
        self.assertEqual(a.voters(), ["a", "b", "c"])
        uids = {node["metadata"]["uid"] for node in a.get(NODES)["items"]}
        wait_for(lambda: {server.get("nodeUID") for server in record(a)["servers"]} == uids,
                 "the leader to see the new Nodes", pause_max_s=0.5)
        a.api.ok("DELETE", f"{NODES}/c")
        wait_for(lambda: len(record(a)["servers"]) == 2, "the removal", pause_max_s=0.5)
        wait_for(lambda: not hosts[2].containers(), "the pod's end", pause_max_s=0.5)


class Names(Case):

    def test_of_two_joins_at_once_one_gets_the_name(self):
        a, = self.cluster("a")
        token = a.invite("--server")
        twins = lan.at_once(lan.Host.power_on, [self.make_host("b") for _ in range(2)])
        said = lan.at_once(lambda host: host.up(token, None), twins)
        self.assertEqual(sorted("another host has the name" in text for text in said),
                         [False, True], said)
        self.assertEqual([server["name"] for server in record(a)["servers"]], ["a", "b"])


class Copies(Case):

    def test_a_copy_of_a_server_starts_nothing_and_cannot_remove_it(self):
        a, b = self.cluster("ab")
        await_check_in(b)
        b.power_off()
        e = self.host("e", image=b)
        await_log(e, "is a copy")
        b.power_on()
        self.assertEqual(e.call("GET", "/livez")[0], 0)
        e.kube("reset")
        self.assertEqual([server["name"] for server in record(a)["servers"]], ["a", "b"])
        b.write("served")

    @lan.soak
    def test_a_moved_disk_goes_on_when_the_operator_says_so(self):
        a, = self.cluster("a")
        a.write("kept")
        await_check_in(a)
        a.power_off()
        e = self.host("e", image=a)
        await_log(e, "is a copy")
        self.assertIn("--same-host", e.up(status=1))
        e.up("--same-host")
        self.assertTrue(e.has("kept"))

    def test_a_server_with_a_new_machine_id_starts(self):
        a, = self.cluster("a")
        await_check_in(a)
        a.power_off()
        a.machine_id = uuid.uuid4().hex
        a.power_on().write("served")

    @lan.soak
    def test_a_copy_of_a_worker_runs_nothing_until_it_joins_by_itself(self):
        a, d = self.with_pod()
        running = d.containers()
        for name, machine_id in ("e", uuid.uuid4().hex), ("f", d.machine_id):
            copy = self.make_host(name, pods=True, image=d)
            copy.machine_id = machine_id
            await_log(copy.power_on(), "is a copy")
            self.assertFalse(copy.containers())
            copy.up(f"--name={name} {a.invite()}")
            wait_for(lambda name=name: name in a.ready(), "the new node", pause_max_s=0.5)
            self.assertFalse(copy.containers())
        a.await_heartbeat("d")
        self.assertEqual(d.containers(), running)

    @lan.soak
    def test_a_copy_of_a_sole_server_with_its_machine_id_starts_nothing(self):
        a, = self.cluster("a")
        await_check_in(a)
        a.power_off()
        e = self.make_host("e", image=a)
        e.machine_id = a.machine_id
        a.power_on().write("served")
        await_log(e.power_on(), "is a copy")
        self.assertEqual(e.call("GET", "/livez")[0], 0)


if __name__ == "__main__":
    lan.main(pods=True)
