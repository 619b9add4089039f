"""What the API server does by itself: bootstrap objects, its own endpoints, compaction."""
import json
import unittest

from rigs.harness import Plane, isolate, make_certificate, wait_for

RBAC = "/apis/rbac.authorization.k8s.io/v1"
FLOW = "/apis/flowcontrol.apiserver.k8s.io/v1"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
MAPS = "/api/v1/namespaces/kube-system/configmaps"
COUNTS = {
    "/api/v1/namespaces": 4, "/api/v1/services": 1, MAPS: 2,
    f"{RBAC}/clusterroles": 74, f"{RBAC}/clusterrolebindings": 55,
    f"{RBAC}/roles": 7, f"{RBAC}/rolebindings": 7,
    f"{FLOW}/flowschemas": 11, f"{FLOW}/prioritylevelconfigurations": 8,
    "/apis/apiregistration.k8s.io/v1/apiservices": 22,
    "/apis/scheduling.k8s.io/v1/priorityclasses": 2,
    "/apis/networking.k8s.io/v1/servicecidrs": 1, "/apis/networking.k8s.io/v1/ipaddresses": 1,
}


class Upkeep(unittest.TestCase):
    def test_a_ready_server_has_its_objects_and_a_second_one_changes_none(self):
        with Plane() as plane:
            before = {path: plane.api.ok("GET", path)["items"] for path in COUNTS}
            self.assertEqual({path: len(items) for path, items in before.items()}, COUNTS)
            plane.start_apiserver()
            del before["/api/v1/services"]  # its target port follows the newest server
            for path, items in before.items():
                self.assertEqual(plane.api.ok("GET", path)["items"], items)

    def test_a_start_repairs_defaults_and_keeps_additions(self):
        role = f"{RBAC}/clusterroles/system:basic-user"
        protected = f"{RBAC}/clusterroles/system:node"
        binding = f"{RBAC}/clusterrolebindings/system:discovery"
        schema = f"{FLOW}/flowschemas/probes"
        added = {"verbs": ["get"], "apiGroups": [""], "resources": ["pods"]}
        keep = {"annotations": {"rbac.authorization.kubernetes.io/autoupdate": "false"}}
        with Plane() as plane:
            api = plane.api
            before = {path: api.ok("GET", path) for path in (role, binding, schema)}
            api.ok("PATCH", role, {"rules": [added]})
            api.ok("PATCH", protected, {"metadata": keep, "rules": [added]})
            api.ok("PATCH", schema, {"spec": {"matchingPrecedence": 77}})
            api.ok("DELETE", binding)
            api.ok("POST", f"{RBAC}/clusterrolebindings", {
                "metadata": {"name": "system:discovery"},
                "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"}})
            for name, labels in [("dead", {"apiserver.kubernetes.io/identity": "kube-apiserver"}),
                                 ("foreign", {})]:
                api.ok("POST", LEASES, {"metadata": {"name": name, "labels": labels}, "spec": {
                    "renewTime": "2020-01-01T00:00:00.000000Z", "leaseDurationSeconds": 3600}})
            plane.start_apiserver()
            self.assertEqual(api.ok("GET", role)["rules"], [added] + before[role]["rules"])
            self.assertEqual(api.ok("GET", protected)["rules"], [added])
            self.assertEqual(api.ok("GET", binding)["roleRef"], before[binding]["roleRef"])
            self.assertEqual(api.ok("GET", schema)["spec"], before[schema]["spec"])
            names = [item["metadata"]["name"] for item in api.ok("GET", LEASES)["items"]]
            self.assertRegex(" ".join(names), r"^apiserver-[a-z2-7]{26} foreign$")

    def test_servers_share_endpoints_and_authentication_settings(self):
        def start(number):
            ca = make_certificate(f"{plane.dir}/proxy{number}", f"/CN=proxy{number}")
            with open(f"{ca}.key") as key, open(f"{ca}.crt", "a") as bundle:
                bundle.write(key.read())
            return plane.start_apiserver([
                f"--advertise-address=192.0.2.{number}", f"--requestheader-client-ca-file={ca}.crt",
                f"--requestheader-username-headers=X-User{number}"])

        def published(*addresses):
            old = api.ok("GET", "/api/v1/endpoints")["items"][0]["subsets"][0]["addresses"]
            new = api.ok("GET", "/apis/discovery.k8s.io/v1/endpointslices")["items"][0]["endpoints"]
            return [e["ip"] for e in old] == [e["addresses"][0] for e in new] == list(addresses)

        with Plane() as plane:
            api = plane.api  # on a loopback address, so it leaves the endpoints alone
            (first, _), (second, _) = start(1), start(2)
            wait_for(lambda: published("192.0.2.1", "192.0.2.2"), "both addresses")
            data = api.ok("GET", f"{MAPS}/extension-apiserver-authentication")["data"]
            self.assertEqual(
                json.loads(data["requestheader-username-headers"]), ["X-User1", "X-User2"])
            self.assertEqual(data["client-ca-file"].count("BEGIN"), 1)
            self.assertEqual(data["requestheader-client-ca-file"].count("BEGIN"), 2)
            self.assertNotIn("KEY-", data["requestheader-client-ca-file"])
            first.stop()
            wait_for(lambda: published("192.0.2.2"), "one address")
            second.stop()
            self.assertNotIn("subsets", api.ok("GET", "/api/v1/endpoints")["items"][0])

    def test_a_refused_withdrawal_from_the_endpoints_is_repeated(self):
        path = "/api/v1/namespaces/default/endpoints/kubernetes"
        group = "/apis/admissionregistration.k8s.io/v1"
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["endpoints"],
                "operations": ["UPDATE"]}
        with Plane() as plane:
            api = plane.api  # on a loopback address, so it leaves the endpoints alone
            api.ok("POST", f"{group}/validatingadmissionpolicies", {
                "metadata": {"name": "stay"},
                "spec": {"matchConstraints": {"resourceRules": [rule]}, "validations": [
                    {"expression": "has(object.subsets)", "message": "nobody leaves"}]}})
            api.ok("POST", f"{group}/validatingadmissionpolicybindings", {
                "metadata": {"name": "stay"},
                "spec": {"policyName": "stay", "validationActions": ["Deny"]}})
            server, _ = plane.start_apiserver(["--advertise-address=192.0.2.1",
                                               "--shutdown-delay-duration=1h"])
            try:
                wait_for(lambda: "subsets" in api.call("GET", path)[1], "the address")
                server.popen.terminate()
                wait_for(lambda: "nobody leaves" in server.log(), "the refusal")
                api.ok("DELETE", f"{group}/validatingadmissionpolicybindings/stay")
                wait_for(lambda: "subsets" not in api.ok("GET", path), "the withdrawal")
            finally:
                server.kill()

    def test_history_is_compacted_and_flow_status_follows(self):
        def dangling():
            status = api.ok("GET", f"{FLOW}/flowschemas/mine")["status"]
            return [condition["status"] for condition in status.get("conditions", [])]

        with Plane(["--etcd-compaction-interval=200ms"], members=0) as plane:
            api = plane.api
            made = api.ok("POST", f"{FLOW}/flowschemas", {
                "metadata": {"name": "mine"},
                "spec": {"priorityLevelConfiguration": {"name": "x"}}})
            wait_for(lambda: dangling() == ["True"], "the condition")
            api.ok("POST", f"{FLOW}/prioritylevelconfigurations", {
                "metadata": {"name": "x"},
                "spec": {"type": "Limited", "limited": {"limitResponse": {"type": "Reject"}}}})
            wait_for(lambda: dangling() == ["False"], "the changed condition")
            version = made["metadata"]["resourceVersion"]
            query = f"resourceVersionMatch=Exact&resourceVersion={version}"
            wait_for(lambda: api.call("GET", f"{MAPS}?{query}")[0] == 410, "a compaction")


if __name__ == "__main__":
    isolate()
    unittest.main()
