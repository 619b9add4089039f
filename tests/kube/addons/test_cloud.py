"""The manual's recipe for a cloud provider, with upstream's controllers and with a stand-in."""
import pathlib

import addon
import programs
from rigs.harness import wait_for
from rigs.node_host import DEFAULT, condition
from rigs.workloads import Pod, initialize_node, reaches, service

RECIPE = "A cloud provider's controller manager"
MANAGER = programs.go_with_kubernetes("cloud")
UNINITIALIZED = "node.cloudprovider.kubernetes.io/uninitialized"


class Cloud(addon.TestCase):
    images = [programs.image("cloud", {"/manager": MANAGER})]

    def two_subnets(self):
        a, b = self.host("a", pods=True), self.host("b", pods=True, bridge="far")
        self.follow_recipe(a, RECIPE, replace={" up ": f" up {a.flags} "})
        self.follow_recipe(b, RECIPE, 1, {"--join TOKEN": a.invite(), " up ": f" up {b.flags} "})
        return a, b

    def start_manager(self, server, cloud):
        """As providers' manifests do: on a server's network, and with a service account."""
        self.shell(server, """kubectl -n kube-system create serviceaccount cloud
            kubectl create clusterrolebinding cloud --clusterrole=cluster-admin \\
                --serviceaccount=kube-system:cloud""")
        Pod(server, "cloud", "exec /manager --cloud-provider=folder --cloud-config=/cloud "
            "--allocate-node-cidrs --cluster-cidr=10.244.0.0/16 "
            "--leader-elect-lease-duration=2m --leader-elect-renew-deadline=1m",
            namespace="kube-system", serviceAccountName="cloud", hostNetwork=True,
            nodeSelector={"node-role.kubernetes.io/control-plane": ""},
            tolerations=[{"key": UNINITIALIZED, "operator": "Exists"}],
            volumes=[{"name": "cloud", "hostPath": {"path": cloud}}],
            container={"image": "registry.example/cloud:v1.0.0",
                       "volumeMounts": [{"name": "cloud", "mountPath": "/cloud"}]})
        self.await_ready(server, "kube-system", "app=cloud", 1)

    def test_upstreams_controllers_manage_nodes_routes_and_load_balancers(self):
        def await_file(name, text):
            wait_for(lambda: (cloud / name).read_text() == text, name, despite=OSError)

        a, b = self.two_subnets()
        cloud = pathlib.Path(a.home, "cloud")
        for kind in "machines", "routes", "balancers":
            (cloud / kind).mkdir(parents=True)
        for host in a, b:
            (cloud / "machines" / host.name).write_text(host.address)
            self.assertIn(UNINITIALIZED, str(a.get(f"/api/v1/nodes/{host.name}")["spec"]))
        self.start_manager(a, str(cloud))
        near, far = Pod(a, "near", node=a).running(), Pod(a, "far", node=b).running()
        wait_for(lambda: reaches(near, far.address), "the other pod")
        self.assertEqual(far.sh("hostname").strip(), "far")
        wait_for(lambda: condition(a.get("/api/v1/nodes/b"), "NetworkUnavailable") == "False")

        b.systemctl("restart")  # the kubelet keeps what the cloud has written
        a.await_heartbeat("b")
        node = a.get("/api/v1/nodes/b")
        self.assertEqual(node["spec"]["providerID"], "folder://b")
        self.assertEqual(node["metadata"]["labels"]["topology.kubernetes.io/zone"], "zone-b")
        self.assertIn("b.cloud.example", str(node["status"]["addresses"]))
        await_file("routes/b", node["spec"]["podCIDR"])

        path = f"{DEFAULT}/services/far"
        service(a, "far", type="LoadBalancer", ports=[{"port": 80, "nodePort": 30080}])
        await_file("balancers/far", "a:30080 b:30080")
        ingress = wait_for(lambda: a.get(path)["status"]["loadBalancer"].get("ingress"))
        for probe in (None, a.address, 30080), (near, ingress[0]["ip"]):
            wait_for(lambda: reaches(*probe), probe[1])
        a.await_health()

        b.systemctl("stop")
        (cloud / "machines/b").unlink()
        wait_for(lambda: a.call("GET", "/api/v1/nodes/b")[0] == 404, "the Node to go",
                 seconds=180, pause_max_s=1)
        await_file("balancers/far", "a:30080")
        a.api.ok("DELETE", path)
        wait_for(lambda: a.call("GET", path)[0] == 404, "the Service to go")
        wait_for(lambda: {file.name for file in cloud.glob("*/*")} == {"a"}, "the cloud's cleanup")

    def test_pods_talk_across_subnets_and_a_node_without_an_address_is_reported(self):
        a, b = self.two_subnets()
        for host in a, b:
            initialize_node(a, host, "ExternalIP")
        near, far = Pod(a, "near", node=a).running(), Pod(a, "far", node=b).running()
        wait_for(lambda: reaches(near, far.address), "the other pod")
        self.assertIn(b.address, a.kube("status", None))

        service(a, "far", type="LoadBalancer", ports=[{"port": 80, "nodePort": 30080}])
        wait_for(lambda: reaches(None, a.address, 30080), "the node port")
        self.assertFalse(a.get(f"{DEFAULT}/services/far")["status"]["loadBalancer"])
        a.await_health()

        a.api.ok("PATCH", "/api/v1/nodes/b/status", {"status": {"addresses": [
            {"type": "Hostname", "address": "b"}, {"$patch": "replace"}]}})
        self.assertIn("no route to the pods of node b: its Node has neither",
                      self.await_fault(a, "node-network", "a")["fault"])


if __name__ == "__main__":
    addon.main()
