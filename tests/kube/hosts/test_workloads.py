"""What users run on hosts of `up`, with the runtime as the product sets it up."""
from rigs import lan
from rigs.harness import wait_for
from rigs.lan import DEFAULT
from rigs.workloads import (Pod, deployment, initialize_node, invited, may, output, policy, reaches,
                            resolve, service)


class TwoHosts(lan.TestCase):

    def test_a_pod_calls_a_service_on_another_host_until_a_policy_forbids_it(self):
        a, b = self.cluster("a", "b", pods=True)
        web, client = Pod(a, "web", node=b), Pod(a, "client", node=a)
        address = service(a, "web")
        web.running()
        client.running()
        wait_for(lambda: reaches(client, address), "the Service")
        self.assertEqual(resolve(a, "asker", "web.default.svc.cluster.local", node=b), address)
        policy(a, "deny", policyTypes=["Ingress"])
        wait_for(lambda: not reaches(client, web.address), "the policy")
        a.api.ok("DELETE", "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies/deny")
        wait_for(lambda: reaches(client, web.address), "the policy's end")


@lan.soak
class Clusters(lan.TestCase):

    def test_a_changed_service_range_frees_the_former_one(self):
        a = self.host("a", pods=True)
        neighbour = self.serve_on_router("10.100.0.254")
        a.up("--service-cluster-ip-range=10.96.0.0/12")
        wait_for(lambda: not reaches(a, *neighbour), "the range to hide the neighbour")
        a.up("--service-cluster-ip-range=172.21.0.0/16 --change-cluster")
        wait_for(lambda: reaches(a, *neighbour), "the neighbour")
        Pod(a, "web").running()
        address = service(a, "web")
        self.assertRegex(address, r"^172\.21\.")
        wait_for(lambda: reaches(a, address), "the new Service")

    def test_a_deployment_runs_again_after_a_power_cut(self):
        a, b = self.cluster("a", "b", pods=True)
        deployment(a, "web", 2)
        address = service(a, "web")
        pods = {pod["spec"]["nodeName"]: pod["metadata"]["name"]
                for pod in a.get(f"{DEFAULT}/pods")["items"]}
        client = Pod(a, "client", node=a).running()
        b.power_off()
        b.power_on()
        wait_for(lambda: pods["b"] in client.sh(
            f"timeout 2 wget -qO- {address}/cgi-bin/hostname", None), "an answer from b")
        client.delete()

    def test_pods_talk_once_a_cloud_has_initialized_their_nodes(self):
        a, b = self.host("a", pods=True), self.host("b", pods=True)
        a.up("--node-flag=--cloud-provider=external")
        b.up(f"{a.invite()} --node-flag=--cloud-provider=external")
        for host in a, b:
            initialize_node(a, host)
        address = Pod(a, "web", node=b).running().address
        self.assertIn("Welcome", output(
            a, "client", f"until timeout 3 wget -qO- {address}; do sleep 1; done", node=a))

    def test_an_invited_editor_has_rights_in_one_namespace(self):
        a, = self.cluster("a")
        kim = invited(a, "--user=kim --role=edit --namespace=default")
        wait_for(lambda: may(kim, "create", "pods", "default"), "the role")
        self.assertFalse(may(kim, "get", "secrets", "kube-system"))


if __name__ == "__main__":
    lan.main(pods=True)
