"""Prometheus by the manual's recipe: all targets are up, and each part that stops is named.

The scrape jobs are those of the manual's values. With PINTLE_PROMETHEUS_CHART, the folder of the
real kube-prometheus-stack, that chart is rendered with the values too, and its rules are used.
"""
import base64
import collections
import json
import os
import pathlib
import shutil
import subprocess
import urllib.parse
import urllib.request

import yaml

import addon
import programs
from rigs.harness import PATIENCE_S, ROOT, upstream, wait_to_pass
from rigs.workloads import Pod, resolve

PROGRAM = programs.conda("prometheus=2.34") + "/bin/prometheus"
CHARTS = "https://prometheus-community.github.io/helm-charts"
VALUES = f"{ROOT}/docs/kubernetes/kube-prometheus-stack.yaml"
# The chart's alert for a target of each job that does not answer. DNS has only the general one.
OF_SERVERS = {"apiserver": "KubeAPIInstanceUnreachable", "kube-etcd": "etcdMembersDown",
              "kube-controller-manager": "KubeControllerManagerInstanceUnreachable",
              "kube-scheduler": "KubeSchedulerInstanceUnreachable"}
OF_NODES = {"kubelet": "KubeletInstanceUnreachable", "kube-proxy": "KubeProxyInstanceUnreachable",
            "coredns": "TargetDown"}
# They judge the speed of the test's machine, or the hours before the test.
UNRELATED = {"Watchdog", "InfoInhibitor", "KubeAPIErrorBudgetBurn", "etcdHighFsyncDurations",
             "etcdHighCommitDurations", "etcdMemberCommunicationSlow",
             "etcdExcessiveDatabaseGrowth", "etcdHighNumberOfLeaderChanges"}
SLOWLY = dict(seconds=2 * PATIENCE_S, despite=(AssertionError, OSError), pause_max_s=1)


def own_rules():
    rules = [{"alert": "TargetDown", "expr": "up == 0"},
             {"alert": "etcdInsufficientMembers", "expr": 'avg(up{job="kube-etcd"}) <= 0.5'}]
    for job, alert in (OF_SERVERS | OF_NODES).items():
        rules += [{"alert": "Down", "expr": f'absent(up{{job="{job}"}} == 1)'}]
        rules += [{"alert": alert, "expr": f'up{{job="{job}"}} == 0'}] * (alert != "TargetDown")
    return [{"name": "own", "rules": rules}]


class Prometheus(addon.TestCase):
    images = [programs.image("prometheus", {"/prometheus": PROGRAM}, "/prometheus")]
    maxDiff = None

    def rules_of_chart(self, source):
        """Without their delays. Its subcharts would have to be downloaded, so they are left out."""
        chart = pathlib.Path(shutil.copytree(source, f"{self.folder}/chart"))
        about = yaml.safe_load((chart / "Chart.yaml").read_text("utf-8"))
        (chart / "Chart.yaml").write_text(json.dumps(about | {"dependencies": []}), "utf-8")
        text = subprocess.check_output([
            upstream("helm"), "template", chart, "-f", VALUES,
            "--set", "nodeExporter.enabled=false,kubeStateMetrics.enabled=false"])
        kinds = collections.defaultdict(list)
        for item in filter(None, yaml.load_all(text, yaml.CSafeLoader)):
            kinds[item["kind"]].append(item)

        wanted = yaml.safe_load(pathlib.Path(VALUES).read_text("utf-8"))["prometheus"]
        spec = kinds["Prometheus"][0]["spec"]
        name, key = (spec["additionalScrapeConfigs"][field] for field in ("name", "key"))
        secret, = (item for item in kinds["Secret"] if item["metadata"]["name"] == name)
        self.assertEqual(yaml.safe_load(base64.b64decode(secret["data"][key])),
                         wanted["prometheusSpec"]["additionalScrapeConfigs"])
        self.assertEqual(spec["configMaps"], wanted["prometheusSpec"]["configMaps"])
        self.assertIn(wanted["additionalRulesForClusterRole"][0],
                      [rule for role in kinds["ClusterRole"] for rule in role.get("rules", [])])
        for item in kinds["ServiceMonitor"] + kinds["Service"]:
            self.assertRegex(item["metadata"]["name"], "(alertmanager|operator|prometheus)$")
        return [{"name": group["name"],
                 "rules": [{key: rule[key] for key in rule if key not in ("for", "annotations")}
                           for rule in group["rules"]]}
                for item in kinds["PrometheusRule"] for group in item["spec"]["groups"]]

    def ask(self, path, **query):
        url = f"http://{self.place.address}:9090/api/v1/{path}?{urllib.parse.urlencode(query)}"
        with urllib.request.urlopen(url, timeout=PATIENCE_S) as response:
            return json.load(response)["data"]

    def await_state(self, servers, nodes, down=()):
        """`down` has pairs of a job and a host. All other targets are up, and raise no alert."""
        expected = sorted((job, host.address, (job, host) not in down) for jobs, hosts in (
            (OF_SERVERS, servers), ([*OF_NODES, "kubelet", "kubelet"], nodes))
            for job in jobs for host in hosts)
        named = {(OF_SERVERS | OF_NODES)[job] for job, _ in down}

        def check():
            targets = self.ask("targets", state="active")["activeTargets"]
            self.assertEqual(
                sorted((row["labels"]["job"], urllib.parse.urlparse(row["scrapeUrl"]).hostname,
                        row["health"] == "up") for row in targets),
                expected, {row["lastError"] for row in targets})
            firing = {row["labels"]["alertname"] for row in self.ask("alerts")["alerts"]}
            self.assertEqual(firing - UNRELATED, named | ({"TargetDown"} if down else set()))

        wait_to_pass(check, "the targets and alerts", **SLOWLY)

    def await_samples(self, *expressions):
        for text in expressions:
            wait_to_pass(lambda: self.assertTrue(self.ask("query", query=text)["result"]), text,
                         **SLOWLY)

    def signal(self, host, name, command):
        """Signals the one process of that command of pintle-kube on the host."""
        pid, = host.sh(f"pgrep -f '^[^ ]*(pintle-kube|kubelet) {command} '").split()
        host.sh(f"kill -{name} {pid}")

    def test_the_recipe_while_parts_stop_and_hosts_come_and_go(self):
        a, = self.default_cluster("")
        self.place = a
        chart = os.environ.get("PINTLE_PROMETHEUS_CHART")
        more = pathlib.Path(self.folder, "more.json")
        rules = self.rules_of_chart(chart) if chart else own_rules()
        more.write_text(json.dumps({"node": "a", "ruleGroups": rules}), "utf-8")
        self.follow_recipe(a, "Prometheus", replace={
            CHARTS: self.serve_chart("kube-prometheus-stack"),
            "kube-prometheus-stack.yaml": f"{VALUES} -f {more}"})
        self.await_ready(a, "monitoring", "app=prometheus", 1)
        self.await_state([a], [a])

        b, c, d = self.host("b"), self.host("c"), self.host("d", pods=True)
        for host, role in (b, "--server"), (c, "--server"), (d, ""):
            host.up(a.invite(role))
        servers, nodes = [a, b, c], [a, d]  # b and c have no Node
        self.await_state(servers, nodes)
        self.assertTrue(resolve(a, "asker", node=d))
        Pod(a, "greedy", "sleep 15; exec dd if=/dev/zero of=/dev/null bs=100M count=1", node=d,
            restartPolicy="Never", container={"resources": {"limits": {"memory": "32Mi"}}})
        self.await_samples(
            'sum(etcd_server_has_leader{job="kube-etcd"}) == 3',
            'scheduler_schedule_attempts_total{job="kube-scheduler"} > 0',
            'workqueue_adds_total{job="kube-controller-manager"} > 0',
            'kubeproxy_sync_proxy_rules_duration_seconds_count{job="kube-proxy", node="d"} > 0',
            'coredns_dns_requests_total{job="coredns", node="d"} > 0',
            'absent(coredns_dns_requests_total{job="kubelet"})',
            'prober_probe_total{job="kubelet", pod="prometheus"} > 0',
            'container_network_receive_bytes_total{pod="prometheus", interface="eth0", image!=""}',
            'increase(container_oom_events_total{pod="greedy", container="main"}[5m]) > 0')
        self.assertEqual([rule["name"] for group in self.ask("rules")["groups"]
                          for rule in group["rules"] if rule["health"] != "ok"], [])

        for host, command, jobs in (d, "pod-dns", ["coredns"]), (d, "node", OF_NODES):
            self.signal(host, "STOP", command)
            self.await_state(servers, nodes, [(job, host) for job in jobs])
            self.signal(host, "CONT", command)
            self.await_state(servers, nodes)

        done = a.run("pintle-kube rotate --only ca", 5 * PATIENCE_S)
        self.assertEqual(done.returncode, 0, done)
        d.systemctl("restart")  # so that no connection from before the rotation is left
        self.await_state(servers, nodes)

        # The dead server stays a target after the Service `kubernetes` has dropped it.
        c.power_off()
        wait_to_pass(lambda: self.assertNotIn(c.address, json.dumps(
            a.api.ok("GET", "/api/v1/namespaces/default/endpoints/kubernetes"))),
            "c to drop out", **SLOWLY)
        self.await_state(servers, nodes, [(job, c) for job in OF_SERVERS])
        self.signal(b, "STOP", "server")
        self.await_samples('ALERTS{alertname="etcdInsufficientMembers"}')
        self.signal(b, "CONT", "server")
        self.await_samples('sum(etcd_server_has_leader) == 2')
        for name in "cd":
            a.kube(f"remove {name}")
        self.await_state([a, b], [a])


if __name__ == "__main__":
    addon.main()
