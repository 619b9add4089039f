"""Built-ins that are switched off and on again, and the CNI folder that add-ons share."""
import json
import pathlib
import re

from rigs import lan
from rigs.harness import ROOT, wait_for, wait_to_pass
from rigs.node_host import DEFAULT
from rigs.workloads import Pod, output, pod_spec, policy, reaches

FOLDER = "/etc/cni/net.d"
OWN_FILE = f"{FOLDER}/10-pintle.conflist"
CLASS = "/apis/storage.k8s.io/v1/storageclasses/local"
METRICS = ("/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.metrics.k8s.io",
           "/apis/rbac.authorization.k8s.io/v1/clusterroles/system:aggregated-metrics-reader")
PUBLISHED = {"ports": [{"containerPort": 80, "hostPort": 8080}]}
ADD_ON = {"cniVersion": "1.0.0", "name": "add-on", "plugins": [
    {"type": "add-on", "ipam": {"type": "host-local", "subnet": "10.77.0.0/24"}}]}
PLUGIN = "mkdir -p /opt/cni/bin; cp /usr/lib/cni/ptp /opt/cni/bin/add-on"
FOREIGN_ROUTE = "203.0.113.0/24 via 192.0.2.254 dev eth0"
TRACES = """ip route show proto 112; ip -o link show type vxlan; ls /run/pintle-ipam
    nft list tables | grep -E 'vxlan|ports|firewall'; iptables -S | grep PINTLE
    nft list table inet pintle-node | grep masquerade"""


def put(host, path, network):
    """containerd overlooks a file that is moved in from another folder."""
    host.sh(f"echo '{json.dumps(network)}' >{path}.new && mv {path}.new {path}")


def in_manual(page, pattern):
    return re.search(pattern, pathlib.Path(ROOT, "docs/kubernetes", page).read_text("utf-8"))[1]


def words(host, script):
    return host.sh(script, None).split()


class Case(lan.TestCase):

    def await_text(self, server, text):
        wait_to_pass(lambda: self.assertIn(text, str(server.faults())), text, pause_max_s=1)


class OneHost(Case):

    def test_a_cluster_without_the_pod_network_waits_for_an_add_on(self):
        a = self.host("a", pods=True)
        flags = in_manual("add-ons.md", r"up (--disable=pod-network\S*)")
        self.assertRegex(a.up(flags),
                         "(?s)Warning: only pods with hostNetwork.*install a network add-on")
        self.assertIn("install a network add-on", self.await_fault(a, "node-not-ready")["fix"])
        put(a, f"{FOLDER}/20-add-on.conflist", ADD_ON)
        self.await_text(a, "install what is missing into /opt/cni/bin")
        a.sh(PLUGIN)
        self.assertRegex(Pod(a, "web").running().address, r"^10\.77\.")
        a.await_health()


@lan.soak
class Chain(Case):

    def test_others_additions_stay_and_a_file_that_was_set_aside_is_not_written_again(self):
        a, = self.cluster("a", pods=True)
        network = json.loads(a.sh(f"cat {OWN_FILE}"))
        network["plugins"].append({"type": "tuning", "sysctl": {"net.core.somaxconn": "777"}})
        put(a, OWN_FILE, network)
        a.sh("ip link set eth0 mtu 1400")
        network["plugins"][0]["mtu"] = 1350
        wait_to_pass(lambda: self.assertEqual(json.loads(a.sh(f"cat {OWN_FILE}")), network))
        self.assertEqual(output(a, "later", "cat /proc/sys/net/core/somaxconn"), "777\n")

        put(a, f"{FOLDER}/05-add-on.conflist", ADD_ON)
        a.sh(f"{PLUGIN}; mv {OWN_FILE} {OWN_FILE}.bak")
        self.assertRegex(Pod(a, "web").running().address, r"^10\.77\.")
        self.assertIn("--disable=pod-network", a.up("--node-flag=--max-pods=50"))
        self.assertNotIn("10-pintle.conflist", words(a, f"ls {FOLDER}"))
        a.sh(f"rm {FOLDER}/05-add-on.conflist")
        wait_for(lambda: "10-pintle.conflist" in words(a, f"ls {FOLDER}"), "Pintle's file")

    def test_bandwidth_is_limited_or_the_pod_is_told(self):
        def start(name):
            a.api.ok("POST", f"{DEFAULT}/pods", {"spec": pod_spec(), "metadata": {
                "name": name, "annotations": {"kubernetes.io/ingress-bandwidth": "7M"}}})
            wait_for(lambda: name in a.ready(f"{DEFAULT}/pods"), name, pause_max_s=0.3)

        def told():
            events = a.get(f"{DEFAULT}/events?fieldSelector=reason%3DBandwidthNotLimited")
            return [event["involvedObject"]["name"] for event in events["items"]]

        a, = self.cluster("a", pods=True)
        start("free")
        wait_to_pass(lambda: self.assertEqual(told(), ["free"]))
        network = json.loads(a.sh(f"cat {OWN_FILE}"))
        plugin = in_manual("../reference/kubernetes/pod-network.md",
                           r'(\{"type": "bandwidth".*)')
        network["plugins"].append(json.loads(plugin))
        put(a, OWN_FILE, network)
        start("limited")
        self.assertEqual(a.sh("tc qdisc").count("rate 7Mbit"), 1)
        self.assertEqual(told(), ["free"])

    def test_a_plugin_that_the_systems_containerd_cannot_see_is_named(self):
        a, = self.cluster("a", pods=True, runtime="system")
        a.sh(PLUGIN)
        put(a, f"{FOLDER}/05-add-on.conflist", ADD_ON)
        self.await_text(a, "link /opt/cni/bin/add-on into /usr/lib/cni")


@lan.soak
class Off(Case):

    def test_the_pod_network_leaves_and_returns(self):
        a, b = self.host("a", pods=True), self.host("b", pods=True, bridge="far")
        a.sh("iptables -P FORWARD DROP")
        a.up()
        b.up(a.invite())
        web, far = Pod(a, "web", node=a, container=PUBLISHED), Pod(a, "far", node=b)
        doomed = Pod(a, "doomed", node=a)
        for pod in web, far, doomed:
            pod.running()
        wait_for(lambda: reaches(web, far.address), "the tunnel")
        address = web.address

        b.systemctl("stop")
        a.up("--disable=pod-network,network-policy")
        b.systemctl("start")
        for host in a, b:
            wait_to_pass(lambda: self.assertEqual(words(host, TRACES), ["pintle"]))  # the leases
        self.await_text(a, "reach only this host: default/doomed, default/web;")
        doomed.delete()
        waiting = Pod(a, "waiting", nodeName="a")
        wait_for(lambda: "pod network is off" in str(waiting.warnings()), "the reason")
        self.assertFalse(reaches(None, a.address, 8080))

        a.up("--enable=pod-network")
        wait_for(lambda: reaches(web, far.address) and reaches(None, a.address, 8080), "the way")
        self.assertNotEqual(waiting.running().address, address)
        self.assertEqual((web.address, web.status["containerStatuses"][0]["restartCount"]),
                         (address, 0))
        a.await_health()

        a.up("--disable=pod-network")
        a.sh(f"ip route add {FOREIGN_ROUTE} proto 112; {PLUGIN}")
        put(a, f"{FOLDER}/20-add-on.conflist", ADD_ON)
        wait_to_pass(lambda: self.assertEqual(words(a, f"ls {FOLDER}"), ["20-add-on.conflist"]))
        web.delete()
        waiting.delete()
        wait_to_pass(lambda: self.assertEqual(words(a, TRACES), FOREIGN_ROUTE.split()))
        self.assertRegex(Pod(a, "new", node=a).running().address, r"^10\.77\.")
        b.kube("reset --force")  # its pod has no add-on to tear it down
        self.assertEqual(words(b, f"ls {FOLDER} /run/pintle-ipam"), [f"{FOLDER}:"])

    def test_the_file_outlasts_a_power_cut_until_the_last_pod_has_gone(self):
        a, = self.cluster("a", pods=True)
        web, agent = Pod(a, "web"), Pod(a, "agent", "exec sleep 999", hostNetwork=True)
        web.running()
        agent.running()
        a.up("--node-flag=--cni-conf-dir=")
        a.power_off()
        a.power_on()
        wait_for(lambda: "pod network is off" in str(web.warnings()), "the reason")
        self.assertEqual(words(a, f"ls {FOLDER}; ip -o link show type veth | grep -c veth"),
                         ["10-pintle.conflist", "0"])
        web.delete()
        wait_to_pass(lambda: self.assertEqual(words(a, f"ls {FOLDER}"), []))
        self.assertTrue(agent.running())

    def test_an_unmanaged_host_keeps_the_leftovers_until_the_cluster_switches_them_off(self):
        a = self.make_host("a", pods=True, runtime="system")
        a.power_on().up()
        wait_for(lambda: words(a, f"ls {FOLDER}"), "Pintle's file")
        a.systemctl("stop")
        a.sh("rm /var/lib/kubelet/manages-pod-network")  # a host from before 0.4 may lack it
        a.up("--node-flag=--cni-conf-dir=")
        a.sh("ip route add 10.244.77.0/24 via 192.0.2.77 proto 112")
        web = Pod(a, "web", node=a).running()
        processes = a.pod_processes()
        self.assertNotIn("hostNetwork", a.up("--node-flag=--max-pods=50"))
        self.assertEqual(a.pod_processes(), processes)
        later = Pod(a, "later", node=a).running()
        self.assertTrue(reaches(later, web.address))
        self.assertEqual(words(a, "ip route show proto 112")[:1], ["10.244.77.0/24"])
        a.await_health()

        put(a, f"{FOLDER}/05-add-on.conflist",
            ADD_ON | {"plugins": [ADD_ON["plugins"][0] | {"type": "ptp"}]})
        a.up("--disable=pod-network", None)  # the two pods are now a fault
        wait_to_pass(lambda: self.assertEqual(words(a, f"ls {FOLDER}; ip route show proto 112"),
                                              ["05-add-on.conflist"]))

    def test_the_administrators_routes_and_volumes_stay_in_use(self):
        def routes():
            listed = json.loads(a.sh("ip -json route show 10.244.77.0/24"))
            return [(route["gateway"], route.get("metric")) for route in listed]

        def give(kind):
            a.api.ok("PATCH", "/api/v1/nodes/far/status", {"status": {"addresses": [
                {"type": kind, "address": "192.0.2.77"}]}})

        a, = self.cluster("a", pods=True)
        a.sh("ip route add 10.244.77.0/24 via 192.0.2.254")
        a.create("/api/v1/nodes", "far", spec={"podCIDRs": ["10.244.77.0/24"]})
        give("ExternalIP")
        wait_to_pass(
            lambda: self.assertEqual(routes(), [("192.0.2.254", None), ("192.0.2.77", 4096)]))
        give("InternalIP")
        wait_to_pass(lambda: self.assertEqual(routes(), [("192.0.2.77", None)]))
        give("ExternalIP")
        wait_to_pass(lambda: self.assertEqual(routes(), [("192.0.2.77", 4096)]))
        a.api.ok("DELETE", "/api/v1/nodes/far")

        a.create("/api/v1/persistentvolumes", "disk", spec={
            "storageClassName": "local", "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "1Mi"}, "hostPath": {"path": "/tmp"}})
        a.up("--disable=local-storage")
        wait_to_pass(lambda: self.assertNotIn("pintle/local-storage",
                                              a.get("/api/v1/nodes/a")["metadata"]["labels"]))
        a.up("--disable=metrics")  # a new record makes the leader look at the class again
        a.create(f"{DEFAULT}/persistentvolumeclaims", "data", spec={
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}})
        Pod(a, "user", volumes=[
            {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]).running()
        self.assertEqual(a.call("GET", CLASS)[0], 200)

    def test_the_others_leave_and_return_and_data_stays(self):
        def present():
            tables = a.sh("nft list tables")
            return ([name for name in ("vxlan", "policy", "firewall") if f"pintle-{name}" in tables]
                    + words(a, "ip -br link show type vxlan")[:1]
                    + words(a, "iptables -S | grep -m1 -o PINTLE-FORWARD")
                    + [path for path in (CLASS, *METRICS) if a.call("GET", path)[0] != 404])

        names = "vxlan,network-policy,firewall,metrics,local-storage"
        everything = ["vxlan", "policy", "firewall", "pintle-vxlan", "PINTLE-FORWARD", CLASS,
                      *METRICS]
        a = self.host("a", pods=True)
        a.up()
        a.create("/api/v1/nodes", "far", status={"addresses": [
            {"type": "InternalIP", "address": "198.51.100.9"}]})
        a.sh("iptables -P FORWARD DROP")
        a.create(f"{DEFAULT}/persistentvolumeclaims", "data", spec={
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}})
        claim = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
                 "container": {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}}
        Pod(a, "writer", "echo kept >/data/file; exec sleep 999", **claim).running()
        policy(a, "closed")
        wait_to_pass(lambda: self.assertEqual(present(), everything))

        a.up(f"--disable={names}", None)  # Docker's policy now fails the test pod
        wait_to_pass(lambda: self.assertEqual(present(), []))
        self.assertEqual(output(a, "reader", "cat /data/file", **claim), "kept\n")
        a.up(f"--enable={names}")
        wait_to_pass(lambda: self.assertEqual(present(), everything))


if __name__ == "__main__":
    lan.main(pods=True)
