"""Health checks, metrics and debugging pages of the control plane's components."""
import re
import socket
import subprocess
import unittest

from rigs.harness import PATIENCE_S, PINTLE_KUBE, Client, Plane, free_port, wait_for
from rigs.hosts import Host

HOME = "/api/v1/namespaces/default"


def text(client, path, **more):
    return client.ok("GET", path, **more).decode()


def answers(client):
    def probe():
        try:
            return client.call("GET", "/healthz")[0] == 200
        except OSError:
            return False
    return wait_for(probe, "the port")


class Pages(unittest.TestCase):
    """One server for all, with a separate scheduler that only waits for its lease."""

    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(members=0, serve=False))
        cls.ports = {"kube-controller-manager": free_port(), "kube-scheduler": free_port()}
        cls.host = Host(cls.plane).start(
            f"--controller-manager-port={cls.ports['kube-controller-manager']}",
            f"--scheduler-port={cls.ports['kube-scheduler']}", "--goaway-chance=0.01").await_ready()
        cls.api = cls.host.api
        cls.admin = f"{cls.host.dir}/pki/admin"
        cls.clients = {name: Client(port, None, cls.admin) for name, port in cls.ports.items()}
        cls.clients["kube-apiserver"] = cls.api
        wait_for(lambda: cls.api.call("GET", f"{HOME}/serviceaccounts/default")[0] == 200)

    def test_the_checks_of_the_start_have_upstreams_names(self):
        for name in "storage-readiness", "start-kube-aggregator-informers", "bootstrap-controller":
            self.assertEqual(text(self.api, f"/readyz/poststarthook/{name}"), "ok")

    def test_each_component_tells_about_itself(self):
        for name, client in self.clients.items():
            with self.subTest(name):
                self.assertEqual(text(client, "/livez/ping"), "ok")
                self.assertIn("[+]shutdown ok\n", text(client, "/readyz?verbose"))
                self.assertEqual(client.call("GET", "/healthz/shutdown")[0], 404)
                indicators = text(client, "/metrics/slis")
                self.assertIn('kubernetes_healthcheck{name="ping",type="livez"} 1', indicators)
                self.assertIn('_total{name="ping",status="success",type="livez"} 1', indicators)
                self.assertIn("kubernetes_build_info{", text(client, "/metrics"))
                self.assertTrue(text(client, "/statusz").startswith(f"{name} statusz\n"))
                self.assertIn("\nauthorization-mode=[Node,RBAC]\n", text(client, "/flagz"))
                accept = {"Accept": "application/json;g=config.k8s.io;v=v1beta1;as=Flagz"}
                flags = client.ok("GET", "/flagz", headers=accept)
                self.assertEqual(flags["flags"]["secure-port"], str(self.host.port))

    def test_controllers_and_scheduler_have_pages_of_their_own(self):
        manager, scheduler = self.clients["kube-controller-manager"], self.clients["kube-scheduler"]
        self.assertEqual(text(manager, "/healthz/deployment-controller"), "ok")
        self.assertNotIn("apiserver_request_total", text(manager, "/metrics"))
        settings = manager.ok("GET", "/configz")["kubecontrollermanager.config.k8s.io"]
        self.assertEqual(settings["NodeLifecycleController"]["NodeMonitorGracePeriod"], "50s")
        settings = scheduler.ok("GET", "/configz")["componentconfig"]
        self.assertEqual(settings["profiles"][0]["schedulerName"], "default-scheduler")
        resources = {"requests": {"cpu": "250m"}, "limits": {"memory": "1Gi"}}
        self.api.ok("POST", f"{HOME}/pods", {"metadata": {"name": "p"}, "spec": {
            "containers": [{"name": name, "image": "i", "resources": resources} for name in "ab"]}})
        page = text(scheduler, "/metrics/resources")
        self.assertRegex(page, r'_request\{namespace="default",.*resource="cpu".*"cores"\} 0.5\n')
        self.assertRegex(page, r'_limit\{.*pod="p",.*resource="memory".*"bytes"\} 2147483648\n')
        self.assertEqual(manager.call("GET", "/metrics/resources")[0], 404)

    def test_access_needs_a_right_for_the_path_and_the_verb(self):
        self.api.ok("POST", f"{HOME}/serviceaccounts", {"metadata": {"name": "scraper"}})
        token = self.api.ok("POST", f"{HOME}/serviceaccounts/scraper/token", {})["status"]["token"]
        port = self.ports["kube-scheduler"]
        scraper = Client(port, token)
        self.assertEqual(scraper.call("GET", "/metrics")[0], 403)
        self.api.ok("POST", "/apis/rbac.authorization.k8s.io/v1/clusterroles", {
            "metadata": {"name": "scraper"},
            "rules": [{"verbs": ["get"], "nonResourceURLs": ["/metrics", "/debug/*"]}]})
        self.api.ok("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", {
            "metadata": {"name": "scraper"}, "roleRef": {"kind": "ClusterRole", "name": "scraper"},
            "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": "scraper"}]})
        self.assertEqual(scraper.call("GET", "/metrics")[0], 200)
        self.assertEqual(scraper.call("PUT", "/debug/flags/v", b"4")[0], 403)
        self.assertEqual(Client(port, None).call("GET", "/healthz")[0], 200)
        self.assertEqual(Client(port, None).call("GET", "/flagz")[0], 403)
        self.assertEqual(Client(port, "wrong").call("GET", "/flagz")[0], 401)
        foreign = Client(port, None, f"{self.host.dir}/pki/store")
        self.assertEqual(foreign.call("GET", "/flagz")[0], 401)

    def test_the_log_level_changes_at_run_time(self):
        manager = self.clients["kube-controller-manager"]
        self.assertEqual(manager.call("PUT", "/debug/flags/v", b"loud")[0], 400)
        self.assertEqual(manager.call("GET", "/debug/flags/v")[0], 406)
        self.api.call("GET", "/before")
        manager.ok("PUT", "/debug/flags/v", b"4\n")
        self.api.call("GET", "/during")
        self.api.ok("PUT", "/debug/flags/v", b"0")
        self.api.call("GET", "/after")
        logged = re.findall(r'"/(before|during|after)"', self.host.process.log())
        self.assertEqual(logged, ["during"])

    def test_the_api_server_has_the_metrics_of_common_alerts(self):
        services = "/apis/apiregistration.k8s.io/v1/apiservices"
        self.api.ok("POST", services, {"metadata": {"name": "v1.gone.test"}, "spec": {
            "group": "gone.test", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
            "insecureSkipTLSVerify": True, "service": {"namespace": "default", "name": "gone"}}})
        wait_for(lambda: 'aggregator_unavailable_apiservice{name="v1.gone.test"} 1'
                 in text(self.api, "/metrics"), "the gauge")
        page = text(self.api, "/metrics")
        self.assertIn('_total{name="v1.gone.test",reason="ServiceNotFound"} 1', page)
        self.assertIn('certificate_expiration_seconds_bucket{le="604800"} 0', page)
        self.assertRegex(page, r"apiserver_client_certificate_expiration_seconds_count [1-9]")
        for loop in ("apiserver", "controllers"):
            self.assertIn(f'pintle_loop_slow_turns_total{{loop="{loop}"}}', page)
        self.api.ok("DELETE", f"{services}/v1.gone.test")
        wait_for(lambda: 'name="v1.gone.test"' not in text(self.api, "/metrics"), "its end")

    def test_an_ignored_flag_is_logged(self):
        self.assertRegex(self.host.process.log(), r"no effect.*goaway-chance")

    def test_a_separate_scheduler_accepts_client_certificates(self):
        port = free_port()
        process = self.plane.run([
            PINTLE_KUBE, "scheduler", f"--kubeconfig={self.host.dir}/admin.kubeconfig",
            f"--client-ca-file={self.host.dir}/authority/ca.crt", "--bind-address=127.0.0.1",
            f"--secure-port={port}", "--authorization-always-allow-paths=/healthz*"])
        answers(Client(port, None))
        self.assertEqual(text(Client(port, None), "/healthz/leaderElection"), "ok")
        report = text(Client(port, None, self.admin), "/readyz?verbose")
        self.assertIn("[+]sched-handler-sync ok", report)
        process.stop()


class TakenPorts(unittest.TestCase):
    def test_only_a_port_that_was_asked_for_has_to_be_free(self):
        plane = self.enterContext(Plane(members=0, serve=False))
        for port in (10257, 10259):
            try:
                self.enterContext(socket.create_server(("127.0.0.1", port)))
            except OSError:
                pass  # Another server has it.
        host = Host(plane).start().await_ready()
        wait_for(lambda: host.api.call("GET", f"{HOME}/serviceaccounts/default")[0] == 200)
        host.process.stop()
        taken = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        done = subprocess.run([*host.command, f"--scheduler-port={taken}"], capture_output=True,
                              text=True, timeout=PATIENCE_S, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("address already in use", done.stderr)


if __name__ == "__main__":
    unittest.main()
