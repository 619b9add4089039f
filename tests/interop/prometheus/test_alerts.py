"""kube-prometheus' rules are quiet on a healthy cluster, and name a component that is stopped.

The rules lose their `for`, so an alert fires as soon as its condition holds. The scrapes follow the
project's ServiceMonitors, with its ClusterRole. Rules about kube-state-metrics have no data here.
"""
import json
import os
import pathlib
import signal
import sys
import tempfile
import time
import unittest
import urllib.parse
import urllib.request

import yaml

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "kube"))
from rigs.harness import (PATIENCE_S, PINTLE_KUBE, Plane, Process, upstream,  # noqa: E402
                          wait_for, wait_to_pass)
from rigs.node_host import DEFAULT, enter, pod, read, write  # noqa: E402
from node.test_built_ins import RBAC, Cluster  # noqa: E402

# job: its ServiceMonitor, its port, and the alert for its absence
JOBS = {
    "apiserver": ("Apiserver", 6443, "KubeAPIInstanceUnreachable"),
    "kube-controller-manager": (
        "KubeControllerManager", 10257, "KubeControllerManagerInstanceUnreachable"),
    "kube-scheduler": ("KubeScheduler", 10259, "KubeSchedulerInstanceUnreachable"),
    "kubelet": ("Kubelet", 10250, "KubeletInstanceUnreachable"),
}
PERIOD_S = 2


def manifest(name):
    return yaml.safe_load(read(f"{os.environ['PINTLE_KUBE_PROMETHEUS']}/manifests/{name}.yaml"))


def relabelings(rows):
    names = {"sourceLabels": "source_labels", "targetLabel": "target_label"}
    return [{names.get(key, key): value for key, value in row.items()} for row in rows]


def scrapes(job, port, token):
    monitor = manifest(f"kubernetesControlPlane-serviceMonitor{JOBS[job][0]}")
    return [{
        "job_name": f"{job}-{i}", "scheme": "https", "tls_config": {"insecure_skip_verify": True},
        "authorization": {"credentials": token}, "honor_labels": row.get("honorLabels", False),
        "metrics_path": row.get("path", "/metrics"),
        "static_configs": [{"targets": [f"127.0.0.1:{port}"], "labels": {"job": job}}],
        "relabel_configs": relabelings(row.get("relabelings", [])),
        "metric_relabel_configs": relabelings(row.get("metricRelabelings", [])),
    } for i, row in enumerate(monitor["spec"]["endpoints"])]


def impatient_rules():
    groups = manifest("kubernetesControlPlane-prometheusRule")["spec"]["groups"]
    for group in groups:
        group.pop("interval", None)
        for rule in group["rules"]:
            rule.pop("for", None)
    return {"groups": groups}


def scraper_token(api):
    role = manifest("prometheus-clusterRole")
    api.ok("POST", f"{RBAC}/clusterroles", role)
    api.ok("POST", f"{DEFAULT}/serviceaccounts", {"metadata": {"name": "prometheus"}})
    api.ok("POST", f"{RBAC}/clusterrolebindings", {
        "metadata": {"name": "prometheus"},
        "roleRef": {"kind": "ClusterRole", "name": role["metadata"]["name"]},
        "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": "prometheus"}]})
    return api.ok("POST", f"{DEFAULT}/serviceaccounts/prometheus/token", {})["status"]["token"]


class Prometheus:
    def __init__(self, case, api, ports):
        self.case = case
        folder, token = case.enterContext(tempfile.TemporaryDirectory()), scraper_token(api)
        targets = [row for job, port in ports.items() for row in scrapes(job, port, token)]
        config = write(f"{folder}/config.json", {
            "global": {"scrape_interval": f"{PERIOD_S}s", "evaluation_interval": f"{PERIOD_S}s"},
            "rule_files": [write(f"{folder}/rules.json", impatient_rules())],
            "scrape_configs": targets})
        self.process = Process(
            [upstream("prometheus"), f"--config.file={config}", f"--storage.tsdb.path={folder}/db",
             "--web.listen-address=127.0.0.1:9090"], f"{folder}/log")
        case.addCleanup(self.process.kill)
        self.process.wait_said("Server is ready")
        self.process.wait_until(
            lambda: [row["health"] for row in self.get("targets")["activeTargets"]]
            == ["up"] * len(targets), "all targets")
        self.await_alerts(set())  # before the first scrape, the components count as absent

    def get(self, path, **query):
        url = f"http://127.0.0.1:9090/api/v1/{path}?{urllib.parse.urlencode(query)}"
        with urllib.request.urlopen(url, timeout=PATIENCE_S) as response:
            return json.load(response)["data"]

    def alerts(self):
        return {alert["labels"]["alertname"] for alert in self.get("alerts")["alerts"]}

    def await_alerts(self, expected):
        wait_to_pass(lambda: self.case.assertEqual(self.alerts(), expected), "the alerts")

    def await_samples(self, expression):
        wait_for(lambda: self.get("query", query=expression)["result"], expression)

    def failed_rules(self):
        return [(rule["name"], rule.get("lastError")) for group in self.get("rules")["groups"]
                for rule in group["rules"] if rule["health"] != "ok"]


class Server(Cluster):
    @classmethod
    def setUpClass(cls):
        cls.start_server([], [])

    def test_alerts(self):
        prometheus = Prometheus(self, self.api, {job: row[1] for job, row in JOBS.items()})
        for i in range(5):
            self.start(pod(f"pod-{i}", "head -c 1000000 /dev/zero >/f", nodeName=None, container={
                "readinessProbe": {"exec": {"command": ["true"]}, "periodSeconds": 1}}))
            for _ in range(3):
                time.sleep(PERIOD_S)
                self.assertEqual(prometheus.alerts(), set())
        self.assertEqual(prometheus.failed_rules(), [])
        for expression in (
                'code_resource:apiserver_request_total:rate5m{verb="write"} > 0',
                'apiserver_request_sli_duration_seconds_bucket{scope="resource", le="1"} > 0',
                "cluster_quantile:apiserver_request_sli_duration_seconds:histogram_quantile > 0",
                "cluster_quantile:scheduler_scheduling_attempt_duration_seconds:histogram_quantile"
                " > 0",
                'container_memory_working_set_bytes{pod="pod-0", image!=""} > 0',
                'container_memory_cache{pod="pod-0"} > 0', "kubelet_running_pods == 5",
                "node_quantile:kubelet_pleg_relist_duration_seconds:histogram_quantile > 0"):
            prometheus.await_samples(expression)

        node = int(read(f"/proc/{self.server.pid}/task/{self.server.pid}/children"))
        for pid, jobs in (node, {"kubelet"}), (self.server.pid, JOBS.keys() - {"kubelet"}):
            os.kill(pid, signal.SIGSTOP)
            try:
                prometheus.await_alerts({JOBS[job][2] for job in jobs})
            finally:
                os.kill(pid, signal.SIGCONT)
            prometheus.await_alerts(set())

        self.start(pod("busy", "yes >/dev/null &",
                       container={"resources": {"limits": {"cpu": "100m"}}}))
        prometheus.await_alerts({"CPUThrottlingHigh"})
        self.create(pod("greedy", "head -c 2000000 /dev/zero >/v/f",
                        {"v": {"emptyDir": {"sizeLimit": "1M"}}}))
        prometheus.await_alerts({"CPUThrottlingHigh", "KubeNodeEviction"})


class SeparatePrograms(unittest.TestCase):
    def test_alerts(self):
        plane = self.enterContext(Plane())
        ports, programs = {"apiserver": plane.api.port}, {}
        for job in "kube-controller-manager", "kube-scheduler":
            ports[job] = JOBS[job][1]
            programs[job] = plane.run([PINTLE_KUBE, job.removeprefix("kube-"), *(
                f"--{use}kubeconfig={plane.kubeconfig}"
                for use in ("", "authentication-", "authorization-"))])
        prometheus = Prometheus(self, plane.api, ports)
        expected = set()
        for job, program in programs.items():
            program.stop()
            expected.add(JOBS[job][2])
            prometheus.await_alerts(expected)
        plane.server.stop()
        prometheus.await_alerts({*expected, JOBS["apiserver"][2]})


if __name__ == "__main__":
    enter()
    unittest.main()
