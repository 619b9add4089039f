"""Metrics, local storage and load balancers with real containers, and a cloud's controllers."""
import os
import socket
import subprocess
import tempfile
import unittest

from rigs.harness import PATIENCE_S, PINTLE_KUBE, Client, Process, wait_for
from rigs.node_host import DEFAULT, NODE, PodCase, condition, enter, pod, read, run, write

ADDRESS = "192.0.2.1"
METRICS = "/apis/metrics.k8s.io/v1beta1"
VOLUMES = "/api/v1/persistentvolumes"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
UNINITIALIZED = "node.cloudprovider.kubernetes.io/uninitialized"


def setUpModule():
    for line in ["netns add client", "link add lan type veth peer name lan netns client",
                 f"address add {ADDRESS}/24 dev lan", "link set lan up",
                 "route add default via 192.0.2.254", "-n client link set lan up",
                 "-n client address add 192.0.2.2/24 dev lan",
                 f"-n client route add default via {ADDRESS}"]:
        run("ip", *line.split())


def visit(address, port):
    """What another host gets from a web server."""
    return subprocess.run(
        f"ip netns exec client timeout 3 busybox wget -qO- http://{address}:{port}".split(),
        capture_output=True, text=True, check=False).stdout


class Cluster(PodCase):
    @classmethod
    def start_server(cls, flags, node_flags):
        cls.data = tempfile.mkdtemp(dir="/var/lib")
        own = [f"--cni-conf-dir={os.environ['CNI_DIR']}", "--hostname-override=node-1",
               "--resolv-conf=", "--eviction-hard="]
        cls.addClassCleanup(
            subprocess.run, [PINTLE_KUBE, "node", "--cleanup", f"--data-dir={cls.data}", *own],
            check=True, capture_output=True)
        cls.command = [PINTLE_KUBE, "server", "--node", f"--data-dir={cls.data}", *flags,
                       *(f"--node-flag={flag}" for flag in own + node_flags)]
        cls.addClassCleanup(lambda: cls.server.stop())
        cls.launch_server()

    @classmethod
    def launch_server(cls, *flags):
        cls.server = Process([*cls.command, *flags], tempfile.mktemp("-log", dir=cls.data))
        wait_for(lambda: cls.server.check_alive() or "the node is registered" in cls.server.log())
        cls.api, cls.node = (Client(n, None, f"{cls.data}/pki/admin") for n in (6443, 10250))
        wait_for(lambda: cls.api.call("GET", f"{DEFAULT}/serviceaccounts/default")[0] == 200)

    def create_web(self, name, **spec):
        web = pod(name, "nginx &", nodeName=None, hostNetwork=False, **spec)
        web["metadata"]["labels"] = {"app": name}
        self.create(web)

    def expose(self, name, port, app="web", **spec):
        self.api.ok("POST", f"{DEFAULT}/services", {"metadata": {"name": name}, "spec": {
            "type": "LoadBalancer", "selector": {"app": app},
            "ports": [{"port": port, "targetPort": 80}], **spec}})

    def addresses(self, name):
        status = self.api.ok("GET", f"{DEFAULT}/services/{name}")["status"]
        return [row["ip"] for row in status["loadBalancer"].get("ingress", [])]


class DeletedVolumes(Cluster):
    CLAIMS = f"{DEFAULT}/persistentvolumeclaims"
    SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    QUESTION = "pintle/local-storage-undelete"

    @classmethod
    def setUpClass(cls):
        cls.volumes = tempfile.mkdtemp(dir="/var/lib")
        run("mount", "-t", "tmpfs", "-o", "size=400m", "none", cls.volumes)
        cls.start_server([], [f"--local-storage-dir={cls.volumes}", "--keep-deleted-volumes"])

    def listed(self, what):
        notes = self.api.ok("GET", "/api/v1/nodes/node-1")["metadata"]["annotations"]
        return notes.get(f"pintle/local-storage-{what}")

    def use(self, command):
        self.start(pod("user", "", {"db": {"persistentVolumeClaim": {"claimName": "db"}}},
                       nodeName=None))
        output = self.shell("user", command)
        self.delete("user")
        return output

    def delete_claim(self, name):
        self.api.ok("DELETE", f"{self.CLAIMS}/db")
        wait_for(lambda: self.api.call("GET", f"{VOLUMES}/{name}")[0] == 404)
        self.assertEqual(self.listed("kept"), name)

    def undelete(self, volume, asks=True):
        """Returns the new claim's UID."""
        meta = {key: volume["metadata"][key] for key in ("name", "labels", "finalizers")}
        uid = self.api.ok("POST", self.CLAIMS, {"metadata": {"name": "db"}, "spec": {
            **self.SPEC, "volumeName": meta["name"]}})["metadata"]["uid"]
        meta["annotations"] = {"pv.kubernetes.io/provisioned-by": "pintle/local-storage",
                               **({self.QUESTION: uid} if asks else {})}
        self.api.ok("POST", VOLUMES, {"metadata": meta, "spec": {
            **volume["spec"], "claimRef": {"namespace": "default", "name": "db", "uid": uid}}})
        return uid

    def restart_server(self, keeps):
        self.server.stop()
        self.launch_server(f"--node-flag=--keep-deleted-volumes={keeps}")

    def test_a_folder_comes_back_until_the_disk_is_short(self):
        self.api.ok("POST", self.CLAIMS, {"metadata": {"name": "db"}, "spec": self.SPEC})
        self.use("echo rows > /db/file")
        volume, = self.api.ok("GET", VOLUMES)["items"]
        name = volume["metadata"]["name"]
        for asks in True, False:  # a volume out of a restored backup does not ask
            self.delete_claim(name)
            if not asks:  # and that backup may be from before the built-in was enabled
                self.restart_server(keeps="false")
            self.undelete(volume, asks)
            wait_for(lambda: not self.listed("kept") and self.QUESTION not in self.api.ok(
                "GET", f"{VOLUMES}/{name}")["metadata"]["annotations"])
            self.assertIn("rows", self.use("cat /db/file"))
        self.restart_server(keeps="true")
        self.delete_claim(name)
        run("fallocate", "--length=150M", f"{self.volumes}/filler")
        wait_for(lambda: not self.listed("kept"))
        uid = self.undelete(volume)
        wait_for(lambda: self.listed("gone") == uid and self.listed("missing"))
        self.assertEqual(os.listdir(f"{self.volumes}/.deleted"), [])
        self.assertFalse(os.path.exists(f"{self.volumes}/{name}"))


class BuiltIns(Cluster):
    @classmethod
    def setUpClass(cls):
        cls.volumes = f"{tempfile.mkdtemp(dir='/var/lib')}/volumes"
        cls.start_server(
            ["--resource-metrics", "--controllers=*,local-storage,node-load-balancer",
             "--horizontal-pod-autoscaler-sync-period=1s",
             "--horizontal-pod-autoscaler-downscale-stabilization=0s"],
            [f"--local-storage-dir={cls.volumes}/"])

    def claim(self, name):
        """Returns the name of the volume that it will get."""
        return "pvc-" + self.api.ok("POST", f"{DEFAULT}/persistentvolumeclaims", {
            "metadata": {"name": name}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": {
                "requests": {"storage": "1Gi"}}}})["metadata"]["uid"]

    def test_folders_go_only_with_the_policy_delete(self):
        names = {name: self.claim(name) for name in ("kept", "gone", "orphan")}
        kept, gone, orphan = (f"{self.volumes}/{name}/data" for name in names.values())
        outside = os.path.dirname(write(f"{self.data}/outside/file", "precious"))
        self.start(pod(
            "writer", "", {name: {"persistentVolumeClaim": {"claimName": name}} for name in names},
            nodeName=None, securityContext={"runAsUser": 1000}))
        self.shell("writer", f"echo data | tee /kept/file /orphan/file; ln -s {outside} /gone/link")
        self.assertEqual(os.stat(os.path.dirname(kept)).st_mode & 0o777, 0o700)
        self.delete("writer")

        os.mkdir(f"{gone}/mount")
        run("mount", "--bind", outside, f"{gone}/mount")
        self.api.ok("PATCH", f"{VOLUMES}/{names['kept']}",
                    {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
        self.api.ok("DELETE", f"{VOLUMES}/{names['orphan']}")  # as after a restore
        self.api.ok("PATCH", f"{VOLUMES}/{names['orphan']}", {"metadata": {"finalizers": None}})
        self.api.ok("DELETE", f"{DEFAULT}/persistentvolumeclaims")
        self.await_event("node-1", "something is still mounted there")
        run("umount", f"{gone}/mount")
        wait_for(lambda: self.api.call("GET", f"{VOLUMES}/{names['gone']}")[0] == 404)
        self.assertFalse(os.path.exists(os.path.dirname(gone)))
        self.assertEqual([read(f"{folder}/file") for folder in (kept, orphan, outside)],
                         ["data\n", "data\n", "precious"])

    def test_a_viewer_reads_the_metrics_of_one_namespace(self):
        self.api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
        self.api.ok("POST", f"{RBAC}/namespaces/shop/rolebindings", {
            "metadata": {"name": "kim"}, "subjects": [{"kind": "User", "name": "kim"}],
            "roleRef": {"kind": "ClusterRole", "name": "view"}})
        kim = {"Impersonate-User": "kim"}
        path = f"{METRICS}/namespaces/shop/pods"
        wait_for(lambda: self.api.call("GET", path, None, kim)[0] == 200)
        self.assertEqual(self.api.call("GET", f"{METRICS}/pods", None, kim)[0], 403)

    def test_a_node_sees_only_its_own_volumes(self):
        as_node = {"Impersonate-User": "system:node:node-2", "Impersonate-Group": "system:nodes"}
        for selector, code in [("%3Dnode-2", 200), ("%3Dnode-1", 403), ("!%3Dnode-2", 403),
                               ("+in+(node-1,node-2)", 403), ("", 403)]:
            path = f"{VOLUMES}?labelSelector=pintle/local-storage-node{selector}"
            self.assertEqual(self.api.call("GET", path, None, as_node)[0], code, selector)

    def test_a_service_gets_only_free_ports_of_the_node(self):
        self.create_web("web")
        with socket.create_server(("0.0.0.0", 2222)):
            self.expose("thief", 2222)
            self.await_event("thief", "port TCP/2222 of node node-1 is in use by the host")
        self.expose("web", 80, externalTrafficPolicy="Local")  # the node checks again
        wait_for(lambda: self.addresses("web") == [ADDRESS])
        self.assertEqual(self.addresses("thief"), [])
        own = self.enterContext(socket.create_server(("0.0.0.0", 2222)))
        self.api.ok("PATCH", f"{DEFAULT}/services/thief", {"spec": {"type": "ClusterIP"}})
        wait_for(lambda: self.api.ok("GET", f"{DEFAULT}/services/thief")["status"]
                 == {"loadBalancer": {}})
        wait_for(lambda: "Welcome to nginx" in visit(ADDRESS, 80))
        wait_for(lambda: self.api.call("GET", f"{METRICS}/namespaces/default/pods/web")[0] == 200)

        # While the controller cannot act, a port that is added to the Service stays the host's.
        self.api.ok("DELETE", f"{RBAC}/clusterrolebindings/system:controller:service-controller")
        self.api.ok("PATCH", f"{DEFAULT}/services/web", {"spec": {"ports": [
            {"name": "a", "port": 80},
            {"name": "b", "port": 2222, "targetPort": 80, "nodePort": 30222}]}})
        wait_for(lambda: "Welcome to nginx" in visit(ADDRESS, 30222))
        self.assertIn("Welcome to nginx", visit(ADDRESS, 80))
        with socket.create_connection((ADDRESS, 2222)):
            own.settimeout(PATIENCE_S)
            own.accept()[0].close()

    @unittest.skipUnless("PINTLE_SOAK" in os.environ, "set PINTLE_SOAK=1")
    def test_an_autoscaler_follows_a_busy_pod_up_and_down(self):
        busy = write(f"{self.data}/work/busy", "")
        template = pod("", "while [ -e /work/busy ]; do :; done",
                       {"work": {"hostPath": {"path": os.path.dirname(busy)}}}, container={
                           "resources": {"requests": {"cpu": "20m"}, "limits": {"cpu": "100m"}}})
        deployment = "/apis/apps/v1/namespaces/default/deployments/busy"
        self.addCleanup(self.api.ok, "DELETE", deployment)
        self.api.ok("POST", os.path.dirname(deployment), {"metadata": {"name": "busy"}, "spec": {
            "selector": {"matchLabels": {"app": "busy"}},
            "template": {"metadata": {"labels": {"app": "busy"}}, "spec": template["spec"]}}})
        self.api.ok("POST", "/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers", {
            "metadata": {"name": "busy"}, "spec": {
                "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "busy"},
                "maxReplicas": 2, "targetCPUUtilizationPercentage": 50}})
        wait_for(lambda: self.api.ok("GET", deployment)["status"].get("readyReplicas") == 2)
        os.remove(busy)
        wait_for(lambda: self.api.ok("GET", deployment)["spec"]["replicas"] == 1)


@unittest.skipUnless("PINTLE_SOAK" in os.environ, "set PINTLE_SOAK=1")
class CloudProvider(Cluster):
    """The test makes the writes of a cloud's controllers, as the accounts that they have."""

    def write_as(self, account, path, patch):
        user = f"system:serviceaccount:kube-system:{account}"
        self.api.ok("PATCH", path, patch, {
            "Impersonate-User": user, "Content-Type": "application/strategic-merge-patch+json"})

    def taints(self):
        return [taint["key"] for taint in self.api.ok("GET", NODE)["spec"].get("taints", [])]

    def set_routed(self, routed):
        self.write_as("route-controller", f"{NODE}/status", {"status": {"conditions": [
            {"type": "NetworkUnavailable", "status": str(not routed)}]}})

    def test_it_initializes_the_node_routes_it_and_balances_a_service(self):
        self.start_server(["--disable=load-balancer"],
                          ["--cloud-provider=external", "--node-status-update-frequency=1s"])
        self.create_web("web")
        self.expose("web", 80)
        self.await_event("web", "untolerated taint")
        self.assertIn(UNINITIALIZED, self.taints())

        addresses = [{"type": "InternalIP", "address": ADDRESS},
                     {"type": "ExternalIP", "address": "203.0.113.7"}]
        self.set_routed(False)
        wait_for(lambda: "node.kubernetes.io/network-unavailable" in self.taints())
        self.write_as("node-controller", f"{NODE}/status",
                      {"status": {"addresses": [*addresses, {"$patch": "replace"}]}})

        def initialize():
            node = self.api.ok("GET", NODE)
            taints = [taint for taint in node["spec"]["taints"] if taint["key"] != UNINITIALIZED]
            node["spec"].update(providerID="stand-in://1", taints=taints)
            return self.api.call("PUT", NODE, node, {
                "Impersonate-User": "system:serviceaccount:kube-system:node-controller"})[0] == 200

        wait_for(initialize)
        wait_for(lambda: self.api.ok("GET", NODE)["spec"].get("podCIDR"), "a range to route")
        self.assertNotIn("nodeName", self.get("web")["spec"])
        self.set_routed(True)
        self.await_ready("web")

        self.assertEqual(self.addresses("web"), [])
        self.write_as("service-controller", f"{DEFAULT}/services/web/status",
                      {"status": {"loadBalancer": {"ingress": [{"ip": "203.0.113.80"}]}}})
        wait_for(lambda: "Welcome to nginx" in visit("203.0.113.80", 80))
        node = self.api.ok("GET", NODE)
        self.assertEqual((node["status"]["addresses"], node["spec"]["providerID"]),
                         (addresses, "stand-in://1"))
        self.assertEqual(condition(node, "NetworkUnavailable"), "False")


if __name__ == "__main__":
    enter()
    unittest.main()
