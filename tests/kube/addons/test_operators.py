"""Operators of controller-runtime and kopf in a sandbox, and envtest with controllers."""
import os
import shutil
import unittest

import addon
import programs
from rigs import sandboxes
from rigs.harness import PINTLE, isolate, upstream, wait_for
from rigs.node_host import DEFAULT, condition
from rigs.sandboxes import await_gone

EXAMPLE = programs.go_with_kubernetes("sigs.k8s.io/controller-runtime/examples/crd",
                                      programs.CONTROLLER_RUNTIME)
ENVTEST = programs.go_with_kubernetes("envtest", programs.CONTROLLER_RUNTIME)
KOPF = programs.pip("kopf==1.45.2")


def define(api, group, kind):
    """Returns the path of the new resource."""
    plural, schema = f"{kind.lower()}s", {"x-kubernetes-preserve-unknown-fields": True}
    api.ok("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                 "versions": [{"name": "v1", "served": True, "storage": True,
                               "schema": {"openAPIV3Schema": {"type": "object", **schema}}}]}})
    path = f"/apis/{group}/v1/namespaces/default/{plural}"
    wait_for(lambda: api.call("GET", path)[0] == 200, path)
    return path


class Operators(sandboxes.TestCase):

    def check_example(self, api, is_up):
        """The unchanged example keeps a pod for each ChaosPod, and has no code for deletions."""
        owners, path = define(api, "chaosapps.metamagical.io", "ChaosPod"), f"{DEFAULT}/pods/web"
        self.install(EXAMPLE, "example")
        self.start("env", f"KUBECONFIG={self.kubeconfig}", "example")
        api.ok("POST", owners, {
            "apiVersion": "chaosapps.metamagical.io/v1", "kind": "ChaosPod",
            "metadata": {"name": "web"},
            "spec": {"template": {"spec": {"containers": [{"name": "web", "image": "web"}]}}}})

        def await_pod(other_than):
            return wait_for(lambda: is_up(pod := api.ok("GET", path))
                            and {pod["metadata"]["uid"]} - other_than, despite=AssertionError)

        await_pod(await_pod(set()))  # it replaces the pod after 10 or 20 seconds
        api.ok("DELETE", f"{owners}/web")
        await_gone(api, path)

    def test_the_example_of_controller_runtime_in_a_sandbox(self):
        self.check_example(self.sandbox("--nodes=1"), lambda pod: condition(pod, "Ready") == "True")

    def test_the_example_in_envtest_with_the_variable_of_the_guide(self):
        self.install(ENVTEST), self.install(PINTLE, "etcd")
        os.symlink("pintle-kube", f"{self.bin}/kube-apiserver")
        self.env["KUBEBUILDER_ASSETS"] = self.bin
        variable = addon.recipe("Controllers in envtest", "sandbox.md")[0].split()[0]
        envtest = self.start("env", variable, "envtest", *sandboxes.HOLD)
        self.addCleanup(envtest.communicate)  # a kill would leave its servers
        api = self.connect(envtest)
        self.check_example(api, bool)
        for path in sandboxes.delete_namespace_and_owner(api):
            await_gone(api, path)

    def test_envtest_takes_a_sandbox_for_an_existing_cluster(self):
        self.install(ENVTEST), self.install(upstream("kubectl"))
        line = "pintle-kube sandbox --nodes=1 -- envtest kubectl get node node-1"
        self.finish("env", "USE_EXISTING_CLUSTER=true", *line.split())

    def test_the_test_of_an_operator_of_kopf_in_a_sandbox(self):
        self.install(upstream("kubectl")), self.install(f"{addon.FOLDER}/kopf_example.py")
        define(self.sandbox("--nodes=2"), "example.com", "Shop")
        self.env |= {"KUBECONFIG": self.kubeconfig,
                     "PYTHONPATH": shutil.copytree(KOPF, f"{self.home}/modules")}
        self.finish(programs.PYTHON, f"{self.bin}/kopf_example.py")


if __name__ == "__main__":
    if os.geteuid() == 0:
        isolate()  # the example listens on port 8080 of all addresses
    unittest.main()
