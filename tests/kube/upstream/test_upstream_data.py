"""Our API server and kube-apiserver on one store: each reads and changes what the other wrote."""
import unittest

from rigs.harness import PINTLE, Plane, free_port, isolate, upstream, wait_for

CORE = "/api/v1/namespaces/default"
POD = {"containers": [{
    "name": "web", "image": "web:1", "resources": {"limits": {"cpu": "0.5", "memory": "1Gi"}},
    "readinessProbe": {"httpGet": {"port": "http"}}, "securityContext": {"runAsUser": 0}}]}
SAMPLES = {
    f"{CORE}/configmaps": {"data": {"text": "<é>\n"}, "binaryData": {"bytes": "AP8="}},
    f"{CORE}/secrets": {"stringData": {"word": "example"}},
    f"{CORE}/pods": {"spec": POD},
    f"{CORE}/services": {"spec": {"type": "NodePort", "ports": [{"port": 80}]}},
    f"{CORE}/events": {"involvedObject": {"kind": "Pod", "namespace": "default"}, "count": 2},
    "/api/v1/nodes": {"status": {"capacity": {"pods": "110"}}},
    "/apis/apps/v1/namespaces/default/deployments": {"spec": {
        "replicas": 0, "selector": {"matchLabels": {"app": "web"}},
        "template": {"metadata": {"labels": {"app": "web"}}, "spec": POD}}},
    "/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers": {"spec": {
        "maxReplicas": 3, "targetCPUUtilizationPercentage": 60,
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}}},
    "/apis/networking.k8s.io/v1/namespaces/default/ingresses": {"spec": {
        "defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}}},
}
BOOTSTRAP = [
    "/api/v1/namespaces", "/apis/rbac.authorization.k8s.io/v1/clusterroles",
    "/apis/rbac.authorization.k8s.io/v1/rolebindings", "/apis/scheduling.k8s.io/v1/priorityclasses",
    "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations",
    "/apis/apiregistration.k8s.io/v1/apiservices", "/apis/networking.k8s.io/v1/ipaddresses",
]
FLAGS = ["--disable-admission-plugins=ServiceAccount"]


def start_ours(plane):
    return plane.start_apiserver([*FLAGS, "--advertise-address=192.0.2.1"])[1]


def start_theirs(plane, *flags):
    flags = [*FLAGS, "--advertise-address=192.0.2.2", *flags]
    return plane.start_apiserver(flags, [upstream("kube-apiserver")])[1]


class SharedData(unittest.TestCase):
    maxDiff = None

    def hand_over(self, writer, reader, name):
        for path, sample in SAMPLES.items():
            with self.subTest(f"{path}/{name}"):
                made = writer.ok("POST", path, {"metadata": {"name": name}, **sample})
                self.assertEqual(reader.ok("GET", f"{path}/{name}"), made)
                changed = reader.ok("PATCH", f"{path}/{name}", {"metadata": {"labels": {"a": "b"}}})
                self.assertEqual(writer.ok("GET", f"{path}/{name}"), changed)
        ports = writer.ok("GET", f"{CORE}/services/{name}")["spec"]["ports"]
        rival = {"metadata": {"name": "rival"}, "spec": {"type": "NodePort", "ports": ports}}
        self.assertIn("already allocated", str(reader.call("POST", f"{CORE}/services", rival)))

    def check(self, ours, theirs):
        self.hand_over(theirs, ours, "theirs")
        self.hand_over(ours, theirs, "ours")
        for path in BOOTSTRAP:
            with self.subTest(path):
                self.assertEqual(ours.ok("GET", path)["items"], theirs.ok("GET", path)["items"])
        both = [{"ip": "192.0.2.1"}, {"ip": "192.0.2.2"}]
        wait_for(lambda: str(both) in str(ours.call("GET", f"{CORE}/endpoints/kubernetes")),
                 "both servers in the endpoints")
        leases = ours.ok("GET", "/apis/coordination.k8s.io/v1/leases")["items"]
        self.assertEqual(len(leases), 1, "one host has one identity")

    def test_we_open_protobuf_data(self):
        upstream("kube-apiserver")
        try:
            etcd = upstream("etcd")
        except unittest.SkipTest:
            print("no etcd: Pintle is the store")
            etcd = PINTLE
        url = f"http://127.0.0.1:{free_port()}"
        with Plane(members=0, serve=False) as plane:
            plane.run([etcd, f"--data-dir={plane.dir}/etcd", "--unsafe-no-fsync",
                       f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
                       f"--listen-peer-urls=http://127.0.0.1:{free_port()}"])
            plane.endpoints = [url]
            theirs = start_theirs(plane)
            self.check(start_ours(plane), theirs)

    def test_they_open_our_data_and_add_json(self):
        upstream("kube-apiserver")
        with Plane(serve=False) as plane:
            ours = start_ours(plane)
            self.check(ours, start_theirs(plane, "--storage-media-type=application/json"))


if __name__ == "__main__":
    isolate()
    unittest.main()
