"""The controller of tests/example, against `pintle-kube server` with its own kubeconfig."""
import subprocess
import unittest

from rigs.harness import BINARY_DIR, PATIENCE_S, Plane, wait_for
from rigs.hosts import Host

EXAMPLE = f"{BINARY_DIR}/tests/example-controller"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
SPACE = "/api/v1/namespaces/default"
MAP = f"{SPACE}/configmaps/web-images"


def deployment(name, image):
    labels = {"app": name}
    template = {"metadata": {"labels": labels},
                "spec": {"containers": [{"name": "main", "image": image}]}}
    return {"metadata": {"name": name},
            "spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}}


class Example(unittest.TestCase):
    def test_a_config_map_follows_its_deployment(self):
        plane = self.enterContext(Plane(members=0, serve=False))
        host = Host(plane).start().await_ready()
        api, example = host.api, plane.run([EXAMPLE, f"{host.dir}/admin.kubeconfig"])

        def await_image(image):
            wait_for(lambda: example.check_alive()
                     or api.call("GET", MAP)[1].get("data") == {"main": image}, image)

        api.ok("POST", DEPLOYMENTS, deployment("web", "shop:1"))
        await_image("shop:1")
        api.ok("PATCH", f"{DEPLOYMENTS}/web", deployment("web", "shop:2"))
        await_image("shop:2")
        api.ok("PATCH", MAP, {"data": {"main": "edited"}})
        await_image("shop:2")
        api.ok("DELETE", f"{DEPLOYMENTS}/web")
        wait_for(lambda: api.call("GET", MAP)[0] == 404, "the garbage collector")

        api.ok("POST", f"{SPACE}/configmaps", {"metadata": {"name": "taken-images"}})
        api.ok("POST", DEPLOYMENTS, deployment("taken", "shop:1"))
        warnings = f"{SPACE}/events?fieldSelector=reason=FailedCreate"
        wait_for(lambda: api.ok("GET", warnings)["items"], "a warning")
        self.assertNotIn("data", api.ok("GET", f"{SPACE}/configmaps/taken-images"))
        example.stop()

    def test_a_missing_kubeconfig_is_named(self):
        done = subprocess.run([EXAMPLE, "absent.conf"], capture_output=True, text=True,
                              timeout=PATIENCE_S)
        self.assertEqual(done.returncode, 1)
        self.assertIn("absent.conf", done.stderr)


if __name__ == "__main__":
    unittest.main()
