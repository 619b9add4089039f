"""The client libraries of Python, JavaScript and Go work with the API server."""
import json
import os
import subprocess
import tempfile
import unittest

from kubernetes import client, config, dynamic, utils, watch

from rigs.harness import HERE, PATIENCE_S, PINTLE, PINTLE_KUBE, ROOT, Plane, upstream
from fixtures import tied


def config_map(name, **data):
    return client.V1ConfigMap(metadata=client.V1ObjectMeta(name=name), data=data)


class Python(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane())
        cls.api = cls.enterClassContext(config.new_client_from_config(cls.plane.kubeconfig))
        cls.addClassCleanup(cls.api.rest_client.pool_manager.clear)
        cls.core = client.CoreV1Api(cls.api)

    def setUp(self):
        self.ns = self.core.create_namespace({"metadata": {"generateName": "py-"}}).metadata.name

    def assert_fails(self, code, reason, call, *arguments):
        with self.assertRaises(client.ApiException) as caught:
            call(*arguments)
        error = caught.exception
        self.assertEqual((error.status, json.loads(error.body)["reason"]), (code, reason))

    def test_a_watch_sees_each_kind_of_write(self):
        core, ns = self.core, self.ns
        made = core.create_namespaced_config_map(ns, config_map("a", sky="blü"))
        self.assertEqual(core.read_namespaced_config_map("a", ns), made)
        stream = watch.Watch().stream(
            core.list_namespaced_config_map, ns, timeout_seconds=PATIENCE_S)
        self.addCleanup(stream.close)
        events = [next(stream)]
        core.replace_namespaced_config_map("a", ns, config_map("a", sky="grey"))
        core.patch_namespaced_config_map("a", ns, {"data": {"sky": "red"}})
        self.assertEqual(core.delete_namespaced_config_map("a", ns).status, "Success")
        events += [next(stream) for _ in range(3)]
        self.assertEqual([f"{e['type']} {e['object'].data['sky']}" for e in events],
                         ["ADDED blü", "MODIFIED grey", "MODIFIED red", "DELETED red"])

    def test_a_list_comes_in_pages(self):
        for name in "abc":
            self.core.create_namespaced_config_map(self.ns, config_map(name))
        first = self.core.list_namespaced_config_map(self.ns, limit=2)
        rest = self.core.list_namespaced_config_map(self.ns, _continue=first.metadata._continue)
        self.assertEqual([[item.metadata.name for item in page.items] for page in (first, rest)],
                         [["a", "b"], ["c"]])

    def test_errors_carry_their_reason(self):
        core, ns, create = self.core, self.ns, self.core.create_namespaced_config_map
        stale = create(ns, config_map("a"))
        core.patch_namespaced_config_map("a", ns, {"data": {"sky": "red"}})
        self.assert_fails(409, "Conflict", core.replace_namespaced_config_map, "a", ns, stale)
        self.assert_fails(409, "AlreadyExists", create, ns, config_map("a"))
        self.assert_fails(422, "Invalid", create, ns, config_map("A b"))
        self.assert_fails(404, "NotFound", core.read_namespaced_config_map, "b", ns)

    def test_the_dynamic_client_finds_what_a_manifest_made(self):
        utils.create_from_yaml(self.api, f"{HERE}/clients/web.yaml", namespace=self.ns)
        client.AppsV1Api(self.api).patch_namespaced_deployment_scale(
            "web", self.ns, {"spec": {"replicas": 4}})
        found = dynamic.DynamicClient(self.api, cache_file=f"{self.plane.dir}/discovery")
        deployments = found.resources.get(api_version="apps/v1", kind="Deployment")
        self.assertEqual(deployments.get("web", self.ns).spec.replicas, 4)

    def test_the_servers_own_objects_have_the_fields_that_the_models_require(self):
        self.assertEqual(client.VersionApi(self.api).get_code().minor, "37")
        self.assertTrue(client.CoreApi(self.api).get_api_versions().versions)
        self.assertTrue(client.ApisApi(self.api).get_api_versions().groups)
        self.assertTrue(self.core.get_api_resources().resources)
        self.assertTrue(client.RbacAuthorizationV1Api(self.api).list_cluster_role().items)


class JavaScript(unittest.TestCase):
    def test_writes_errors_and_an_informer(self):
        package = upstream("node_modules/@kubernetes/client-node")
        # A script on standard input finds its modules from the working directory.
        with Plane() as plane, open(f"{ROOT}/tests/interop/node/client.mjs", "rb") as script:
            subprocess.run(
                ["node", "--input-type=module"], stdin=script, cwd=package, check=True,
                env={**os.environ, "KUBECONFIG": plane.kubeconfig}, timeout=2 * PATIENCE_S)


class Informer(unittest.TestCase):
    def run_informer(self, initial_events):
        program = upstream("go-informer")
        with Plane() as plane, tied(
                [program, plane.api.url, f"{plane.ca}.crt", plane.api.token], text=True,
                env={"PATH": os.environ["PATH"], "KUBE_FEATURE_WatchListClient": initial_events},
                stdin=subprocess.PIPE, stdout=subprocess.PIPE) as informer:
            self.assertIn("restart\n", informer.stdout)
            plane.server.stop()
            server = plane.run([*plane.server.command, "--etcd-compaction-interval=1s"])
            server.wait_until(plane.api.is_ready, "/readyz")
            print(file=informer.stdin, flush=True)
            self.assertIn("ok: the informer lists again\n", informer.stdout)
            self.assertEqual(informer.wait(), 0)

    def test_one_that_starts_with_a_list(self):
        self.run_informer(initial_events="false")

    def test_one_that_starts_with_initial_events(self):
        self.run_informer(initial_events="true")


class Go(unittest.TestCase):
    def run_in_envtest(self, scenario):
        try:
            program = upstream("go-clients")
        except unittest.SkipTest:
            self.skipTest("no go-clients: run tools/soak kube-go")
        with tempfile.TemporaryDirectory() as assets:
            os.symlink(PINTLE, f"{assets}/etcd")
            os.symlink(PINTLE_KUBE, f"{assets}/kube-apiserver")
            env = {"KUBEBUILDER_ASSETS": assets, "HOME": assets, "TMPDIR": assets,
                   "KUBEBUILDER_ATTACH_CONTROL_PLANE_OUTPUT": "true"}
            result = subprocess.run([program, scenario], cwd=f"{ROOT}/tests/interop/kube", env=env,
                                    stderr=subprocess.PIPE, text=True)
        self.assertEqual(result.returncode, 0, result.stderr)
        # envtest repeats a failed start, and ignores how a server ends.
        self.assertNotRegex(result.stderr, "Sanitizer|assertion failed|unable to start the control")

    def test_an_operator(self):
        self.run_in_envtest("operator")

    def test_admission_and_conversion_webhooks(self):
        self.run_in_envtest("webhooks")


if __name__ == "__main__":
    unittest.main(verbosity=2)
