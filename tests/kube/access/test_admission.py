"""What the recorded scripts cannot show: optional plugins, their settings, and races."""
import collections
import concurrent.futures
import json
import pathlib
import unittest

from rigs.harness import Client, Plane, wait_for
from rigs.mock_server import MockServer

OPTIONAL = ["AlwaysPullImages", "DenyServiceExternalIPs", "ExtendedResourceToleration",
            "LimitPodHardAntiAffinityTopology", "OwnerReferencesPermissionEnforcement",
            "PodNodeSelector"]
SETTINGS = """apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins: [{name: PodSecurity, path: security.yaml}]
"""
SECURITY = """apiVersion: pod-security.admission.config.k8s.io/v1
kind: PodSecurityConfiguration
defaults: {enforce: baseline}
exemptions: {namespaces: [kube-system]}
"""


def pod(**spec):
    return {"metadata": {"generateName": "p"},
            "spec": {"containers": [{"name": "c", "image": "i:1"}], **spec}}


class Admission(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = Plane(serve=False)
        cls.addClassCleanup(cls.plane.close)
        pathlib.Path(cls.plane.dir, "settings.yaml").write_text(SETTINGS)
        pathlib.Path(cls.plane.dir, "security.yaml").write_text(SECURITY)
        _, cls.api = cls.plane.start_apiserver([
            f"--enable-admission-plugins={','.join(OPTIONAL)}",
            "--disable-admission-plugins=ServiceAccount,DefaultTolerationSeconds",
            f"--admission-control-config-file={cls.plane.dir}/settings.yaml"])

    def setUp(self):
        namespace = self.api.ok("POST", "/api/v1/namespaces", {"metadata": {"generateName": "n"}})
        self.namespace = namespace["metadata"]["name"]
        self.core = f"/api/v1/namespaces/{self.namespace}"
        self.pods = f"{self.core}/pods"

    def assert_refused(self, result, message):
        self.assertEqual(result[0], 403, result[1])
        self.assertIn(message, result[1]["message"])

    def test_enabled_plugins_change_a_pod_and_disabled_ones_do_not(self):
        container = {"name": "c", "image": "i:1", "resources": {"limits": {"example.com/gpu": 1}}}
        spec = self.api.ok("POST", self.pods, pod(containers=[container]))["spec"]
        self.assertEqual(spec["containers"][0]["imagePullPolicy"], "Always")
        self.assertEqual([toleration["key"] for toleration in spec["tolerations"]],
                         ["example.com/gpu"])
        self.assertNotIn("serviceAccountName", spec)

    def test_the_default_security_level_has_exemptions(self):
        self.assert_refused(self.api.call("POST", self.pods, pod(hostPID=True)), "baseline:latest")
        self.api.ok("POST", "/api/v1/namespaces/kube-system/pods", pod(hostPID=True))

    def test_a_debug_container_is_held_to_the_security_level(self):
        name = self.api.ok("POST", self.pods, pod())["metadata"]["name"]
        debug = {"name": "d", "image": "i:1", "securityContext": {"privileged": True}}
        result = self.api.call("PATCH", f"{self.pods}/{name}/ephemeralcontainers",
                               {"spec": {"ephemeralContainers": [debug]}})
        self.assert_refused(result, 'privileged (container "d"')

    def test_a_namespace_confines_its_pods_to_nodes(self):
        annotations = {"scheduler.alpha.kubernetes.io/node-selector": "pool=blue"}
        self.api.ok("PATCH", self.core, {"metadata": {"annotations": annotations}})
        created = self.api.ok("POST", self.pods, pod(nodeSelector={"disk": "ssd"}))
        self.assertEqual(created["spec"]["nodeSelector"], {"disk": "ssd", "pool": "blue"})
        self.assert_refused(self.api.call("POST", self.pods, pod(nodeSelector={"pool": "red"})),
                            "conflicts")

    def test_a_pod_cannot_keep_others_out_of_a_zone(self):
        terms = {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "zone"}]}
        result = self.api.call("POST", self.pods, pod(affinity={"podAntiAffinity": terms}))
        self.assert_refused(result, "TopologyKey zone")

    def test_a_service_gains_no_external_address(self):
        self.api.ok("POST", f"{self.core}/services",
                    {"metadata": {"name": "s"}, "spec": {"ports": [{"port": 80}]}})
        result = self.api.call("PATCH", f"{self.core}/services/s",
                               {"spec": {"externalIPs": ["192.0.2.1"]}})
        self.assert_refused(result, "external IPs")

    def test_owner_references_need_rights(self):
        rbac = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{self.namespace}"
        self.api.ok("POST", f"{rbac}/roles", {"metadata": {"name": "r"}, "rules": [
            {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["create", "patch"]}]})
        self.api.ok("POST", f"{rbac}/rolebindings", {
            "metadata": {"name": "r"}, "roleRef": {"kind": "Role", "name": "r"},
            "subjects": [{"kind": "User", "name": "alice"}]})
        alice, maps = Client(self.api.port, "alice-token"), f"{self.core}/configmaps"
        owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "d", "uid": "1"}
        owned = {"metadata": {"name": "m", "ownerReferences": [owner]}}
        alice.ok("POST", maps, owned)
        owner["blockOwnerDeletion"] = True
        self.assert_refused(alice.call("POST", maps, owned), "can't set finalizers")
        self.assert_refused(alice.call("PATCH", f"{maps}/m", owned), "can't delete")

    def test_two_servers_fill_a_quota_exactly(self):
        _, other = self.plane.start_apiserver()
        quotas, maps = f"{self.core}/resourcequotas", f"{self.core}/configmaps"
        body, hard = {"metadata": {"generateName": "m"}}, {"configmaps": "20"}
        self.api.ok("POST", quotas, {"metadata": {"name": "q"}, "spec": {"hard": hard}})
        self.api.ok("PATCH", f"{quotas}/q/status", {"status": {"hard": hard}})
        wait_for(lambda: other.call("POST", f"{maps}?dryRun=All", body)[0] == 403)
        self.api.ok("PATCH", f"{quotas}/q/status", {"status": {"used": {"configmaps": "0"}}})
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            codes = pool.map(lambda api: api.call("POST", maps, body)[0], [self.api, other] * 25)
        self.assertEqual(collections.Counter(codes), {201: 20, 403: 30})
        self.assertEqual(self.api.ok("GET", f"{quotas}/q")["status"]["used"], hard)

    def test_a_claim_cannot_get_around_the_quota_of_an_extended_resource(self):
        devices, quotas = "/apis/resource.k8s.io/v1", f"{self.core}/resourcequotas"
        claims = f"{devices}/namespaces/{self.namespace}/resourceclaims"
        name = "requests.example.com/gpu"
        self.api.ok("POST", f"{devices}/deviceclasses", {
            "metadata": {"name": "gpu"}, "spec": {"extendedResourceName": "example.com/gpu"}})
        self.api.ok("POST", quotas, {"metadata": {"name": "q"}, "spec": {"hard": {name: "3"}}})
        self.api.ok("PATCH", f"{quotas}/q/status",
                    {"status": {"hard": {name: "3"}, "used": {name: "0"}}})

        def claim(count, **metadata):
            request = {"name": "r", "exactly": {"deviceClassName": "gpu", "count": count}}
            return {"metadata": metadata, "spec": {"devices": {"requests": [request]}}}

        dry_run = f"{claims}?dryRun=All"
        wait_for(lambda: self.api.call("POST", dry_run, claim(4, name="c"))[0] == 403)
        container = {"name": "c", "image": "i", "resources": {"limits": {"example.com/gpu": "2"}}}
        owner = self.api.ok("POST", self.pods, pod(containers=[container]))["metadata"]
        of_pod = {"annotations": {"resource.kubernetes.io/extended-resource-claim": "true"},
                  "ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "controller": True,
                                       "name": owner["name"], "uid": owner["uid"]}]}
        self.api.ok("POST", claims, claim(2, name="first", **of_pod))
        second = claim(2, name="second", **of_pod)
        wait_for(lambda: self.api.call("POST", dry_run, second)[0] == 403)
        self.assert_refused(self.api.call("POST", claims, second),
                            f"requested: {name}=2, used: {name}=2, limited: {name}=3")
        self.api.ok("POST", claims, claim(1, name="plain"))
        self.assertEqual(self.api.ok("GET", f"{quotas}/q")["status"]["used"], {name: "3"})

    def test_events_are_limited_for_each_key(self):
        path = pathlib.Path(self.plane.dir, "events.json")
        limits = [{"type": "Server", "qps": 10000, "burst": 10000},
                  {"type": "Namespace", "qps": 1, "burst": 5, "cacheSize": 1},
                  {"type": "SourceAndObject", "qps": 1, "burst": 5}]
        path.write_text(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
            "plugins": [{"name": "EventRateLimit", "configuration": {
                "apiVersion": "eventratelimit.admission.k8s.io/v1alpha1", "kind": "Configuration",
                "limits": limits}}]}))
        _, api = self.plane.start_apiserver(["--enable-admission-plugins=EventRateLimit",
                                             f"--admission-control-config-file={path}"])

        def post(namespace, about, query=""):
            return api.call("POST", f"/api/v1/namespaces/{namespace}/events{query}", {
                "metadata": {"generateName": "e"},
                "involvedObject": {"namespace": namespace, "name": about}})
        self.assertEqual([post("default", "a")[0] for _ in range(5)], [201] * 5)
        both = ("Too many requests: [limit reached on type Namespace for key default, "
                "limit reached on type SourceAndObject for key defaulta]")
        wait_for(lambda: post("default", "a")[1].get("message") == both)
        self.assertEqual(post("default", "a", "?dryRun=All")[0], 201)
        self.assertEqual(post(self.namespace, "a")[0], 201)
        self.assertEqual([post("default", "b")[0] for _ in range(5)], [201] * 5)  # forgotten
        wait_for(lambda: post("default", "b")[0] == 429)
        wait_for(lambda: post("default", "b")[0] == 201)

    def test_a_backend_judges_images(self):
        def judge(call):
            reviews.append(json.loads(call.body)["spec"])
            if b"broken" in call.body:
                return call.reply(b"out of order", 503)
            return call.reply({"status": {"allowed": b"bad" not in call.body, "reason": "old"}})

        def start(**settings):
            path = pathlib.Path(self.plane.dir, "images.json")
            path.write_text(json.dumps({"imagePolicy": {
                "kubeConfigFile": self.plane.write_kubeconfig(Client(backend.port)), **settings}}))
            return self.plane.start_apiserver([
                "--enable-admission-plugins=ImagePolicyWebhook",
                "--disable-admission-plugins=ServiceAccount",
                f"--admission-control-config-file={path}"])[1]

        def with_image(image):
            return pod(initContainers=[{"name": "first", "image": image}])
        backend = self.enterContext(MockServer(certificate=f"{self.plane.dir}/api"))
        backend.respond, reviews = judge, []
        api, good = start(denyTTL=-1), with_image("good")
        good["metadata"]["annotations"] = {"a.image-policy.k8s.io/ticket": "7", "other": "x"}
        for _ in range(2):
            name = api.ok("POST", self.pods, good)["metadata"]["name"]
            self.assert_refused(api.call("POST", self.pods, with_image("bad")), "more images: old")
        self.assertEqual(len(reviews), 3)
        self.assertEqual(reviews[0], {
            "containers": [{"image": "i:1"}, {"image": "good"}], "namespace": self.namespace,
            "annotations": {"a.image-policy.k8s.io/ticket": "7"}})
        self.assert_refused(api.call("PATCH", f"{self.pods}/{name}/ephemeralcontainers", {
            "spec": {"ephemeralContainers": [{"name": "debug", "image": "bad"}]}}), "denied")
        self.assert_refused(api.call("POST", self.pods, with_image("broken")), "unable to handle")
        start(defaultAllow=True).ok("POST", self.pods, with_image("broken"))

    def test_node_selectors_have_a_default_and_a_list_for_each_namespace(self):
        path = pathlib.Path(self.plane.dir, "selectors.json")
        path.write_text(json.dumps({"podNodeSelectorPluginConfig": {
            "clusterDefaultNodeSelector": "zone=a", self.namespace: "zone=a,disk=fast"}}))
        _, api = self.plane.start_apiserver([
            "--enable-admission-plugins=PodNodeSelector",
            "--disable-admission-plugins=ServiceAccount",
            f"--admission-control-config-file={path}"])
        made = api.ok("POST", self.pods, pod(nodeSelector={"disk": "fast"}))
        self.assertEqual(made["spec"]["nodeSelector"], {"zone": "a", "disk": "fast"})
        slow = pod(nodeSelector={"disk": "slow"})
        self.assert_refused(api.call("POST", self.pods, slow), "namespace whitelist")
        api.ok("POST", "/api/v1/namespaces/default/pods?dryRun=All", slow)


if __name__ == "__main__":
    unittest.main()
