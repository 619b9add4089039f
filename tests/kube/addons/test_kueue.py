"""A namespace of Kueue's queues and workloads returns while Kueue runs, with its webhooks."""
import base64
import json
import os
import pathlib
import shutil
import subprocess
import unittest

import addon  # noqa: F401 (it sets the module path)
import programs
import yaml
from rigs.definitions import DEFINITIONS
from rigs.harness import ROOT, Plane, free_port, isolate, wait_for, wait_to_pass
from rigs.undeleting import Server

MODULE, PINS = "sigs.k8s.io/kueue", sorted(pathlib.Path(ROOT).glob("tests/interop/ecosystem/go.*"))
VERSION, SHOP = "kueue.x-k8s.io/v1beta2", "/api/v1/namespaces/shop"
OWN, JOBS = f"/apis/{VERSION}/namespaces/shop", "/apis/batch/v1/namespaces/shop/jobs"


def build(folder):
    """With the versions and flags of Kueue's suites, so that both share Go's build cache."""
    if not shutil.which("go"):
        programs.skip("go")
    for path in PINS:
        shutil.copy(path, folder)
    run_go = programs.go_module.run_go
    run_go(folder, "build", "-mod=mod", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w",
           f"{MODULE}/cmd/kueue")
    source = run_go(folder, "list", "-m", "-f", "{{.Dir}}", MODULE).strip()
    os.symlink(f"{source}/config/components", f"{folder}/components")


KUEUE = pathlib.Path(programs.cached("kueue", [path.read_bytes() for path in PINS], build))


class Kueue(unittest.TestCase):

    def setUp(self):
        """Kueue reads its certificate from a fixed path, so this test has an /etc of its own."""
        plane = self.enterContext(Plane(members=0, serve=False))
        self.server = Server(plane).start().await_ready()
        self.api, data, port = self.server.api, self.server.dir, free_port()
        os.makedirs(certificates := f"{plane.dir}/etc/kueue/metrics/certs")
        for part in "crt", "key":
            shutil.copy(f"{data}/pki/apiserver.{part}", f"{certificates}/tls.{part}")
        for path in KUEUE.glob("components/crd/bases/*.yaml"):
            self.api.ok("POST", DEFINITIONS, yaml.safe_load(path.read_bytes()))
            served = f"/apis/{VERSION}/{path.stem.partition('_')[2]}"
            wait_for(lambda: self.api.call("GET", served)[0] == 200, served)
        authority = base64.b64encode(pathlib.Path(data, "authority/ca.crt").read_bytes()).decode()
        for hooks in yaml.safe_load_all((KUEUE / "components/webhook/manifests.yaml").read_bytes()):
            for hook in hooks["webhooks"]:
                url = f"https://127.0.0.1:{port}{hook['clientConfig']['service']['path']}"
                hook["clientConfig"] = {"url": url, "caBundle": authority}
            self.api.ok("POST", f"/apis/{hooks['apiVersion']}/{hooks['kind'].lower()}s", hooks)
        config = pathlib.Path(plane.dir, "kueue.json")
        config.write_text(json.dumps({
            "apiVersion": f"config.{VERSION}", "kind": "Configuration",
            "internalCertManagement": {"enable": False}, "leaderElection": {"leaderElect": False},
            "webhook": {"port": port, "certDir": certificates},
            "featureGates": {"VisibilityOnDemand": False},
            "integrations": {"frameworks": ["batch/job"]}}))
        subprocess.run(["mount", "--bind", f"{plane.dir}/etc", "/etc"], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", "/etc"], check=True)
        plane.run([f"{KUEUE}/kueue", f"--config={config}", f"--kubeconfig={data}/admin.kubeconfig"])

    def make(self, root, kind, **spec):
        wait_to_pass(lambda: self.api.ok("POST", f"{root}/{kind.lower()}s", {
            "apiVersion": VERSION, "kind": kind, "metadata": {"name": "main"}, "spec": spec}), kind)

    def submit(self, name):
        self.api.ok("POST", JOBS, {
            "metadata": {"name": name, "labels": {"kueue.x-k8s.io/queue-name": "main"}},
            "spec": {"template": {"spec": {"restartPolicy": "Never", "containers": [
                {"name": "c", "image": "none", "resources": {"requests": {"cpu": "1"}}}]}}}})
        wait_for(lambda: self.workloads().get(name, {}).get("status"), f"the workload of {name}")

    def workloads(self):
        return {one["metadata"]["ownerReferences"][0]["name"]: one
                for one in self.api.ok("GET", f"{OWN}/workloads")["items"]}

    def pods(self):
        return {one["metadata"]["labels"]["job-name"]: one["metadata"]["name"]
                for one in self.api.ok("GET", f"{SHOP}/pods")["items"]}

    def finish(self, name):
        pod = wait_for(lambda: self.pods().get(name), f"the pod of {name}")
        self.api.ok("PATCH", f"{SHOP}/pods/{pod}/status", {"status": {"phase": "Succeeded"}})
        wait_for(lambda: "Finished" in str(self.workloads()[name]["status"]), f"the end of {name}")

    def test_finished_work_stays_finished_and_the_queue_goes_on(self):
        self.api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
        self.make(f"/apis/{VERSION}", "ResourceFlavor")
        self.make(f"/apis/{VERSION}", "ClusterQueue", namespaceSelector={}, resourceGroups=[{
            "coveredResources": ["cpu"],
            "flavors": [{"name": "main", "resources": [{"name": "cpu", "nominalQuota": 1}]}]}])
        self.make(OWN, "LocalQueue", clusterQueue="main")
        self.submit("done")
        self.finish("done")
        self.submit("running")
        wait_for(lambda: "running" in self.pods(), "the admission")
        self.submit("waiting")
        before = self.workloads()
        self.api.ok("DELETE", SHOP)
        self.server.await_absence(SHOP)

        self.assertIn("9 of 9 objects", self.server.undelete("namespace/shop", "--apply"))
        self.assertEqual(list(wait_for(self.pods, "a pod")), ["running"])
        self.finish("running")
        self.finish("waiting")
        self.assertNotIn("done", self.pods())
        after = self.workloads()
        self.assertEqual(after["done"]["status"], before["done"]["status"])
        for name, old in before.items():
            self.assertEqual(after[name]["metadata"]["name"], old["metadata"]["name"])


if __name__ == "__main__":
    isolate("--mount")
    unittest.main()
