"""`pintle-kube envtest`, and controllers in envtest. tests/interop/ecosystem has real projects."""
import os
import signal
import unittest
from pathlib import Path
from unittest import mock

from rigs import sandboxes
from rigs.harness import PATIENCE_S, Plane, free_port
from rigs.sandboxes import await_gone, delete_namespace_and_owner

ENVTEST = "pintle-kube", "envtest"


class Command(sandboxes.TestCase):

    def output(self, script):
        return self.finish(*ENVTEST, "--", "/bin/sh", "-ec", script).stdout.strip()

    def test_the_variables_lead_to_no_other_server(self):
        self.env |= {"TEST_ASSET_ETCD": "other", "TEST_ASSET_KUBE_APISERVER": "other",
                     "KUBEBUILDER_ASSETS": "other", "USE_EXISTING_CLUSTER": "true"}
        env = dict(line.split("=", 1) for line in self.output("env").splitlines())
        self.assertRegex(env["KUBEBUILDER_ASSETS"], rf"^{self.tmp}/\d+\.\d+\.\d+-\w+-\w+$")
        self.assertEqual((env["ENVTEST_USE_ENV"], env.get("USE_EXISTING_CLUSTER")), ("true", None))
        self.assertIn("--etcd-servers", self.output("$TEST_ASSET_KUBE_APISERVER --help"))
        self.assertIn("--unsafe-no-fsync", self.output("$TEST_ASSET_ETCD --help 2>&1"))

    def test_each_run_has_another_key_in_the_cache_of_go_test(self):
        self.env["GODEBUG"] = "madvdontneed=1"
        first, second = (self.output("echo $GODEBUG") for _ in range(2))
        self.assertRegex(first, r"^pintle=[\w.-]+,madvdontneed=1$")
        self.assertNotEqual(first, second)

    def test_the_store_serves_and_does_not_outlive_a_killed_run(self):
        url = f"http://127.0.0.1:{free_port()}"
        process = self.start(*ENVTEST, "--", "sh", "-c", (
            f"setsid $TEST_ASSET_ETCD --listen-client-urls={url} --advertise-client-urls={url} "
            f"--listen-peer-urls=http://127.0.0.1:{free_port()} --unsafe-no-fsync 2>log & wait"))
        with Plane() as plane:
            plane.endpoints = [url]
            plane.start_apiserver()
        os.killpg(process.pid, signal.SIGKILL)
        self.await_nothing()

    def test_kubectl_is_that_of_the_project_or_else_of_the_path(self):
        for folder, mode in ("project", 0o755), ("path", 0o755), ("text", 0o644):
            Path(self.home, folder).mkdir()
            Path(self.home, folder, "kubectl").write_text(f"echo {folder}", "ascii")
            Path(self.home, folder, "kubectl").chmod(mode)
        Path(self.home, "kubectl").mkdir()
        for assets, path, found in (("project", "path", "project"), ("", "", "none"),
                                    ("absent", ".:text:path", "path")):
            self.env |= {"KUBEBUILDER_ASSETS": assets, "PATH": f"{self.bin}:{path}"}
            self.assertEqual(self.output("cd /; $KUBEBUILDER_ASSETS/kubectl || echo none"), found)

    def test_the_status_is_passed_on_after_the_cleanup(self):
        for words, status, message in (
                (["--", "sh", "-c", "setsid -f sleep 600; exit 7"], 7, "^$"),
                (["--", "nonesuch"], 127, "run nonesuch"),
                (["--feature-gates=AllBeta=true", "--", "true"], 1, "set its gates there"),
                (["make", "test"], 1, "usage"), ([], 1, "usage")):
            with self.subTest(words):
                process = self.start(*ENVTEST, *words)
                self.assertEqual((process.wait(PATIENCE_S), self.left()), (status, []))
                self.assertRegex(process.stderr.read(), message)


class Controllers(unittest.TestCase):

    def test_the_api_server_runs_only_the_controllers_that_the_variable_names(self):
        plane = self.enterContext(Plane())
        paths = delete_namespace_and_owner(plane.api)
        with mock.patch.dict(os.environ, PINTLE_ENVTEST_CONTROLLERS="nonesuch"):
            self.assertIn('"nonesuch" is not in the list', plane.try_apiserver([]).stderr)
        for path in paths:
            plane.api.ok("GET", path)
        with mock.patch.dict(os.environ, PINTLE_ENVTEST_CONTROLLERS="namespace,garbagecollector"):
            plane.start_apiserver()
        for path in paths:
            await_gone(plane.api, path)
        self.assertEqual(plane.api.ok("GET", "/api/v1/serviceaccounts")["items"], [])

    def test_no_finalizer_of_the_api_server_holds_a_namespace_or_unused_storage(self):
        def controllers(names):
            return mock.patch.dict(os.environ, PINTLE_ENVTEST_CONTROLLERS=names)

        def create(path, **fields):
            plane.api.ok("POST", path, {"metadata": {"name": "data"}, **fields})
            return f"{path}/data"

        with controllers("namespace,garbagecollector,-pv-protection"):
            plane = self.enterContext(Plane())
        size, modes = {"storage": "1Gi"}, {"accessModes": ["ReadWriteOnce"]}
        space = create("/api/v1/namespaces")
        create(f"{space}/persistentvolumeclaims", spec={"resources": {"requests": size}, **modes})
        volume = create("/api/v1/persistentvolumes",
                        spec={"capacity": size, "hostPath": {"path": "/data"}, **modes})
        attributes = create("/apis/storage.k8s.io/v1/volumeattributesclasses",
                            driverName="example.com", parameters={"iops": "1"})
        for kind, policy in ("configmaps", "Foreground"), ("secrets", "Orphan"):
            plane.api.ok("DELETE", create(f"{space}/{kind}"), {"propagationPolicy": policy})
        for path in volume, attributes, space:
            plane.api.ok("DELETE", path)
        for path in attributes, space:
            await_gone(plane.api, path)
        plane.api.ok("GET", volume)
        with controllers("namespace-controller"):
            plane.start_apiserver()
        await_gone(plane.api, volume)


if __name__ == "__main__":
    unittest.main()
