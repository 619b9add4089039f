"""What the tests of the store's chart in real pods share."""
import base64
import functools
import sys

import addon
import store_images
from rigs.harness import make_certificate, wait_for
from rigs.node_host import DEFAULT

PATIENCE_S = 400  # a rollout restarts every pod
CHART = "pintle-chart-test.tgz"


class TestCase(addon.TestCase):

    def administer(self, server):
        """Its home gets the chart, and certificates for the release `store`."""
        self.server = server
        server.run = functools.partial(server.run, seconds=PATIENCE_S)
        self.addCleanup(self.show_pods)
        store_images.write_chart(f"{server.home}/{CHART}")
        for port in "client", "peer":
            ca = make_certificate(f"{server.home}/{port}-ca", f"/CN={port}-ca")
            make_certificate(f"{server.home}/{port}", "/CN=store", ca,
                             ["subjectAltName=DNS:*.store-headless.default.svc.cluster.local"])

    def restrict(self):
        self.server.api.ok("PATCH", DEFAULT, {
            "metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})

    def sh(self, script, status=0):
        return self.shell(self.server, script, status).strip()

    def pods(self):
        return {pod["metadata"]["name"]: pod
                for pod in self.server.get(f"{DEFAULT}/pods").get("items", [])}

    def log(self, name):
        text = self.server.get(f"{DEFAULT}/pods/{name}/log?tailLines=25")
        return text.decode() if text else ""

    def restarts(self):
        return sum(status["restartCount"] for pod in self.pods().values()
                   for status in pod["status"].get("containerStatuses", []))

    def show_pods(self):
        print(self.sh("kubectl get pods,pvc -o wide; kubectl get events | tail -n 25", None),
              *(f"--- {name}\n{self.log(name)}" for name in self.pods()), sep="\n", file=sys.stderr)

    def wait(self, condition, what):
        return wait_for(condition, what, PATIENCE_S, (AssertionError, KeyError), pause_max_s=2)

    def await_members(self, count=3, name="store"):
        names = [f"{name}-{number}" for number in range(count)]
        self.wait(lambda: self.server.ready(f"{DEFAULT}/pods") == names, f"{names} to be ready")
        return names

    def password(self, name="store"):
        secret = self.server.get(f"{DEFAULT}/secrets/{name}-generated-password")
        return base64.b64decode(secret["data"]["password"]).decode()

    def assert_kept(self, count=3, name="store"):
        for pod in self.await_members(count, name):
            read = f"kubectl exec {pod} -- pintlectl get greeting --print-value-only; echo ."
            self.assertEqual(self.wait(lambda: self.sh(read), f"a read at {pod}"), "hello\n.")
