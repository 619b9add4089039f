"""`pintle-kube scheduler` with a configuration file and the rights of system:kube-scheduler."""
import json
import subprocess
import unittest

from rigs.harness import PATIENCE_S, PINTLE_KUBE, Plane, make_certificate, wait_for

HEAD = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"
SPACE = "/api/v1/namespaces/default"


class SchedulerCommand(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(
            Plane(["--disable-admission-plugins=ServiceAccount,TaintNodesByCondition"], members=0))

    def command(self, text, encoding="utf-8"):
        with open(f"{self.plane.dir}/config", "w", encoding=encoding, newline="\r\n") as file:
            file.write(text)
        return [PINTLE_KUBE, "scheduler", f"--config={file.name}", "--secure-port=0"]

    def own_kubeconfig(self):
        stem = make_certificate(f"{self.plane.dir}/own", "/CN=system:kube-scheduler", self.plane.ca)
        with open(self.plane.kubeconfig, encoding="utf-8") as file:
            config = json.load(file)
        config["users"][0]["user"] = {"client-certificate": f"{stem}.crt",
                                      "client-key": f"{stem}.key"}
        with open(stem, "w", encoding="utf-8") as file:
            json.dump(config, file)
        return stem

    def test_the_file_gives_connection_lease_and_profile(self):
        api = self.plane.api
        scheduler = self.plane.run(self.command(
            f"{HEAD}clientConnection: {{kubeconfig: {self.own_kubeconfig()}, qps: 50}}\n"
            "leaderElection: {leaseDuration: 2m, renewDeadline: 100s}\n"
            "profiles:\n- schedulerName: second\n", "utf-16"))

        def has_event(message):
            scheduler.check_alive()
            return any((event["reportingComponent"], event["message"]) == ("second", message)
                       for event in api.ok("GET", f"{SPACE}/events")["items"])

        api.ok("POST", f"{SPACE}/pods", {"metadata": {"name": "p"}, "spec": {
            "schedulerName": "second", "containers": [{"name": "c", "image": "i"}]}})
        wait_for(lambda: has_event("no nodes available to schedule pods"), "the refusal")
        api.ok("POST", "/api/v1/nodes",
               {"metadata": {"name": "n"}, "status": {"capacity": {"pods": "1"}}})
        wait_for(lambda: has_event("Successfully assigned default/p to n"), "the binding")
        lease = api.ok(
            "GET", "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler")
        self.assertEqual(lease["spec"]["leaseDurationSeconds"], 120)
        scheduler.stop()

    def test_a_wrong_file_ends_the_program(self):
        for text, message in [("", "expected kind"), (HEAD + HEAD, "already set"),
                              (HEAD + "profiles: [", "yaml: line"),
                              (HEAD + "extenders: [{}]", "extenders are not supported")]:
            result = subprocess.run([*self.command(text), f"--kubeconfig={self.plane.kubeconfig}"],
                                    capture_output=True, text=True, timeout=PATIENCE_S)
            self.assertEqual(result.returncode, 1)
            self.assertIn(message, result.stderr)


if __name__ == "__main__":
    unittest.main()
