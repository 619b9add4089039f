"""Clusters that `up` of the last release has made: upgraded, mixed, restored and rolled back."""
import json
import pathlib
import sys
import time
import unittest

from rigs import lan
import releases
from rigs.harness import PINTLE_KUBE, Plane, upstream, wait_for, wait_to_pass
from rigs.lan import HOME
from rigs.node_host import DEFAULT, pod
from hosts.test_settings import audit, audits

LABEL_FLAG = "--node-flag=--node-labels=rack=1,row=2"
APPS = "/apis/apps/v1/namespaces/default"
DRIVERS = "/apis/storage.k8s.io/v1/csidrivers"
WORKLOADS = "deployments", "statefulsets", "daemonsets"
REST_S = 4  # each server compares the record with its own entry once a second
CALLER = """until timeout 2 wget -qO/dev/null web 2>/dev/null; do sleep 1; done
while sleep 1; do timeout 10 wget -qO- http://{address}/cgi-bin/hostname || echo FAILED; done"""


def read(host, name):
    return pathlib.Path(host.disk, name).read_text("utf-8")


def record_of(host):
    return json.loads(read(host, "cluster.json"))


def archived_logs(*hosts):
    return [log for host in hosts for log in host.sh(f"ls {lan.HOME}/backups", None).split()
            if log.endswith(".log.zst")]


def processes(host):
    """The running containers, each with its process id."""
    return host.pod_processes() if host.pods else set()


def workload(name, node):
    """The spec of a workload with one pod, on `node`."""
    spec = pod(name, hostNetwork=False, nodeSelector={"kubernetes.io/hostname": node})["spec"]
    del spec["nodeName"]
    return {"selector": {"matchLabels": {"workload": name}},
            "template": {"metadata": {"labels": {"workload": name}}, "spec": spec}}


def rollouts(get):
    """What a rollout or a restart would change. `get` reads a path."""
    paths = [f"{APPS}/{plural}" for plural in (*WORKLOADS, "replicasets", "controllerrevisions")]
    return {(path, item["metadata"]["name"]): (
        item["metadata"]["uid"], item["metadata"].get("generation"), item.get("revision"),
        item["metadata"].get("deletionTimestamp"),
        [(status["containerID"], status["restartCount"])
         for status in item.get("status", {}).get("containerStatuses", [])])
        for path in (*paths, DRIVERS, f"{DEFAULT}/pods?labelSelector=workload")
        for item in get(path).get("items", [])}


def rewrite_workloads(api):
    """An update without a change writes nothing, whichever release takes it."""
    for path in *(f"{APPS}/{plural}/{plural}" for plural in WORKLOADS), f"{DRIVERS}/driver":
        seen = api.ok("GET", path)
        status, answer = api.call("PUT", path, seen)
        assert status == 409 or answer == seen, (seen, answer)  # 409: its status has just changed


class Case(lan.TestCase):
    """`servers` and `workers` are the hosts that the cluster should have."""

    def setUp(self):
        super().setUp()
        self.servers, self.workers, self.running = [], [], {}
        self.rollouts = None
        self.old = releases.program("pintle-kube")

    def found(self, servers, workers, pods, first_flags=lambda host: "", program=None):
        hosts = lan.at_once(lan.Host.power_on, [
            self.make_host(name, pods=pods or name in workers)
            for name in servers + workers])
        for host in hosts:
            host.give_spare_room()  # the undo log takes only spare room
            host.install(program or self.old)
            host.flags += f" {LABEL_FLAG}" if host.pods else ""
        hosts[0].up(first_flags(hosts[0]))
        self.servers.append(hosts[0])
        for host in hosts[1:]:
            self.join(host, hosts[0].invite("" if host.name in workers else "--server"))
        self.await_true_status()
        return hosts

    def newcomer(self, name, program, pods=False):
        host = self.host(name, pods=pods)
        host.install(program)
        return host

    def join(self, host, invitation):
        host.up(invitation)
        (self.servers if "pintle-server-" in invitation else self.workers).append(host)

    def remove(self, host, by):
        by.kube(f"remove {host.name}")
        (self.servers if host in self.servers else self.workers).remove(host)

    def start_workload(self, client):
        """A web server on each node, and a client that calls their Service without end."""
        first = self.servers[0]
        nodes = [host for host in self.servers + self.workers if host.pods]

        def start(name, host, script, **labels):
            spec = pod(name, script, nodeName=host.name, hostNetwork=False)["spec"]
            first.create(f"{DEFAULT}/pods", name, spec=spec,
                         metadata={"name": name, "labels": labels})

        for host in nodes:
            start(f"web-{host.name}", host, "echo started; nginx 2>/dev/null &", app="web")
        first.create(f"{DEFAULT}/services", "web",
                     spec={"selector": {"app": "web"}, "ports": [{"port": 80}]})
        wait_for(lambda: len(first.ready(f"{DEFAULT}/pods")) == len(nodes), "pods", pause_max_s=1)
        for host in nodes:
            address = first.get(f"{DEFAULT}/pods/web-{host.name}")["status"]["podIP"]
            wait_to_pass(lambda at=address: client.sh(f"curl -sm5 {at}"), f"a route to {host.name}")
        address = first.get(f"{DEFAULT}/services/web")["spec"]["clusterIP"]
        start("client", client, CALLER.format(address=address))
        wait_to_pass(lambda: self.assertTrue(self.log(first, "client")), "the first call")
        self.running = {host: processes(host) for host in nodes}
        self.assertEqual(len(self.running[client]), 4)  # two pods, each with its sandbox

    def start_controlled_pods(self, node):
        """After start_workload: one workload of each kind that rolls out, and a CSIDriver."""
        first = self.servers[0]
        for plural in WORKLOADS:
            first.create(f"{APPS}/{plural}", plural, spec=workload(plural, node.name))
        first.create(DRIVERS, "driver", spec={})
        wait_for(lambda: len(first.ready(f"{DEFAULT}/pods?labelSelector=workload")) == 3,
                 "the workloads' pods", pause_max_s=1)
        self.running[node] = processes(node)
        self.rollouts = rollouts(first.get)
        self.assertEqual(len(self.rollouts), 10)

    def kubectl(self, server, line, config=f"{HOME}/admin.kubeconfig", status=0):
        return server.sh(f"{upstream('kubectl')} --kubeconfig {config} {line} 2>&1", status)

    def log(self, server, name):
        return server.sh(f"curl -sSk --fail-with-body -m 20 --cert {HOME}/pki/admin.crt --key "
                         f"{HOME}/pki/admin.key https://127.0.0.1:6443{DEFAULT}/pods/{name}/log"
                         ).split()

    def switch(self, host, program):
        """As the package does it."""
        host.install(program)
        host.systemctl("restart")
        if host.pods:
            next(other for other in self.servers if other is not host).await_heartbeat(host.name)

    def await_true_status(self):
        """Each host's own program has to show the cluster as it is, without a fault."""
        hosts = self.servers + self.workers
        commit = releases.LAST.commit
        versions = {host.name: commit in host.kube("--version") for host in self.servers}

        def check(host):
            report = host.status()
            rows = {row["name"]: row for row in report["hosts"]}
            assert not report["faults"], report
            assert sorted(rows) == sorted(other.name for other in hosts), report
            assert report["quorum"] and report["votersUp"] == len(self.servers), report
            assert all(rows[other.name].get("node") == "Ready" for other in hosts if other.pods), \
                report
            assert {name: commit in rows[name]["version"] for name in versions} == versions, report

        for host in hosts:
            wait_to_pass(lambda host=host: check(host), f"a true status on {host.name}")

    def await_rest(self):
        def check():
            before = record_of(self.servers[0])
            time.sleep(REST_S)
            for host in self.servers + self.workers:
                self.assertEqual(record_of(host)["generation"], before["generation"], host.name)

        wait_to_pass(check, "a record at rest")

    def check(self, step):
        print(f"--- {step}", file=sys.stderr)
        self.await_true_status()
        self.await_rest()
        for server in self.servers:
            server.write(f"{step}-{server.name}")
            for host in self.running:
                self.assertEqual(self.log(server, f"web-{host.name}"), ["started"])
            if self.rollouts:
                rewrite_workloads(server.api)
                self.assertEqual(rollouts(server.get), self.rollouts)
        first = self.servers[0]
        earlier = len(self.log(first, "client"))
        wait_to_pass(lambda: self.assertGreater(len(self.log(first, "client")), earlier), "a call")
        self.assertNotIn("FAILED", self.log(first, "client"))
        self.assertEqual({host: processes(host) for host in self.running}, self.running)
        for host in self.running:
            self.assertIn("--node-labels=rack=1,row=2", self.node_arguments(host))

    def node_arguments(self, host):
        return host.sh("cat /proc/[0-9]*/cmdline | tr '\\0' '\\n'", None).splitlines()


class Upgrade(Case):

    def test_host_by_host_and_then_the_old_backup(self):
        a, b, c, d = self.found("abc", "d", True, audit)
        self.start_workload(d)
        self.start_controlled_pods(d)
        a.create(f"{DEFAULT}/secrets", "kept", stringData={"key": "value"})
        kim, backup = f"{self.folder}/kim.kubeconfig", f"{self.folder}/old.backup"
        a.sh(f"pintle-kube invite --user kim --role view >{kim}")
        token = a.invite()
        a.kube(f"backup {backup}")
        a.write("later")
        flags = {host: read(host, "flags.yaml") for host in (a, b, c, d)}

        for host in a, b, c, d:
            self.switch(host, PINTLE_KUBE)
            self.check(f"upgraded-{host.name}")

        self.assertEqual({host: read(host, "flags.yaml") for host in flags}, flags)
        self.assert_audit_logs(a, b, c)
        self.assertIn("web-d", self.kubectl(b, "get pods", kim))
        self.assertIn("forbidden", self.kubectl(b, "get secrets", kim, 1))
        d.kube("up --node-flag=--max-pods=50")
        e = self.host("e", pods=True)
        self.join(e, token)
        self.check("joined")
        self.remove(e, b)
        e.power_off()

        b.kube(f"restore --force {backup}")
        self.check("restored")
        self.assert_restored(c, kim)
        self.assert_audit_logs(a, b, c)

    def assert_audit_logs(self, *servers):
        for server in servers:
            self.assertTrue(audits(server))

    def assert_restored(self, server, kubeconfig):
        self.assertFalse(server.has("later"))
        self.assertEqual(server.get(f"{DEFAULT}/secrets/kept")["data"], {"key": "dmFsdWU="})
        self.assertIn("web-d", self.kubectl(server, "get pods", kubeconfig))


class NewHost(Case):

    def test_the_old_backup_is_restored_on_a_new_host_and_both_releases_follow(self):
        a, b, c, d = self.found("abc", "d", False, audit)
        self.start_workload(d)
        a.create(f"{DEFAULT}/secrets", "kept", stringData={"key": "value"})
        backup = f"{self.folder}/old.backup"
        a.kube(f"backup {backup}")
        a.write("later")
        self.switch(b, PINTLE_KUBE)
        a.power_off()
        new = self.host("a", 1)
        new.kube(f"restore --force {backup}")
        self.servers[0] = new
        self.check("restored")
        self.assertFalse(c.has("later"))
        self.assertEqual(b.get(f"{DEFAULT}/secrets/kept")["data"], {"key": "dmFsdWU="})
        self.assertTrue(audits(new))


class Mixed(Case):

    def test_hosts_of_either_release_join_and_are_removed(self):
        a, b, c, d = self.found("abc", "d", False)
        self.start_workload(d)
        self.switch(a, PINTLE_KUBE)
        for role, names in ("--server", "ef"), ("", "gh"):
            for name, program, inviter in zip(names, (PINTLE_KUBE, self.old), (b, a)):
                host = self.newcomer(name, program, pods=not role).give_spare_room()
                self.join(host, inviter.invite(role))
        self.check("joined")
        wait_for(lambda: all(map(archived_logs, self.servers)), "a log on each server")
        for host, by in zip(self.servers[3:] + self.workers[1:], (c, a, c, a)):
            self.remove(host, by)
        self.check("removed")

        g = self.hosts[6]  # it runs today's program, and a server of the release has removed it
        self.await_fault(g, "host-removed")
        g.kube("reset --force")
        self.join(g, c.invite())
        self.check("back")

    def test_restores_by_either_release_give_one_cluster(self):
        a, b, c = self.found("abc", "", False)
        for host in a, b:
            self.switch(host, PINTLE_KUBE)
        self.await_true_status()
        a.kube(f"backup {self.folder}/backup")
        a.write("later")
        for host in c, b, a:
            host.systemctl("stop")
        a.kube(f"restore --gone b,c {self.folder}/backup")
        b.systemctl("start")
        self.assertFalse(b.has("later"))
        self.assertTrue(record_of(a)["history"]["unwritten"])
        c.systemctl("start")
        self.assertFalse(c.has("later"))
        self.assertTrue(all("unwritten" in record_of(host)["history"] for host in (a, b)))
        self.await_true_status()

        c.write("kept")
        c.kube("restore --force")
        self.await_true_status()
        self.assertEqual(record_of(a)["history"]["by"], "c")
        self.assertTrue(a.has("kept"))

    def test_a_worker_goes_first(self):
        *_, d = self.found("abc", "d", False)
        self.start_workload(d)
        self.start_controlled_pods(d)
        self.switch(d, PINTLE_KUBE)
        self.check("upgraded")
        d.kube("up --node-flag=--max-pods=50")
        self.join(self.newcomer("e", PINTLE_KUBE, pods=True), self.servers[0].invite())
        self.join(self.newcomer("f", PINTLE_KUBE), self.servers[0].invite("--server"))
        self.check("joined")


class Rollback(Case):

    def test_hosts_go_back_and_forth(self):
        a, b, c, d = self.found("abc", "d", False)
        self.start_workload(d)
        self.start_controlled_pods(d)
        for host in a, b, c, d:
            self.switch(host, PINTLE_KUBE)
            self.await_true_status()
            host.kube("up --node-flag=--max-pods=50")  # today's `up` writes flags.yaml
        kim = f"{self.folder}/kim.kubeconfig"
        a.sh(f"pintle-kube invite --user kim --role view >{kim}")
        self.check("upgraded")
        self.switch(a, self.old)
        self.check("one-back")
        for host in d, b, c:
            self.switch(host, self.old)
            self.await_true_status()
        self.check("all-back")
        self.assertIn("web-d", self.kubectl(a, "get pods", kim))
        for host in a, d:
            self.switch(host, PINTLE_KUBE)
        self.check("forth")

    def test_hosts_of_a_new_cluster_go_back(self):
        a, b, _, d = self.found("abc", "d", False, program=PINTLE_KUBE)
        self.start_workload(d)
        for host in a, d:
            self.switch(host, self.old)
        self.join(self.newcomer("e", self.old).give_spare_room(), b.invite("--server"))
        self.join(self.newcomer("f", PINTLE_KUBE).give_spare_room(), a.invite("--server"))
        self.check("back")
        for host in a, self.servers[3], d:
            self.switch(host, PINTLE_KUBE)
        self.check("forth")
        wait_for(lambda: all(map(archived_logs, self.servers)), "a log on each server")


class SeparatePrograms(unittest.TestCase):
    """They hold no gate back, so today's API server has all its new defaults."""

    def test_controllers_and_api_servers_of_either_release_work_together(self):
        old = releases.program("pintle-kube")
        flags = ["--disable-admission-plugins=TaintNodesByCondition"]
        plane = self.enterContext(Plane(serve=False))
        apis = {program: plane.start_apiserver(flags, [program, "apiserver"])[1]
                for program in (old, PINTLE_KUBE)}
        room = {"pods": "110", "cpu": "1", "memory": "1Gi"}
        apis[old].ok("POST", "/api/v1/nodes", {
            "metadata": {"name": "n", "labels": {"kubernetes.io/hostname": "n"}},
            "status": {"capacity": room, "conditions": [{"type": "Ready", "status": "True"}]}})
        apis[old].ok("POST", DRIVERS, {"metadata": {"name": "driver"}})
        for plural in WORKLOADS:
            apis[old].ok("POST", f"{APPS}/{plural}",
                         {"metadata": {"name": plural}, "spec": workload(plural, "n")})
        self.assertIn("maxUnavailable",
                      str(apis[PINTLE_KUBE].ok("GET", f"{APPS}/statefulsets/statefulsets")))
        before = None
        for number, (program, server) in enumerate(
                [(old, old), (PINTLE_KUBE, old), (PINTLE_KUBE, PINTLE_KUBE), (old, PINTLE_KUBE)]):
            api = apis[server]
            common = [f"--kubeconfig={plane.write_kubeconfig(api)}", "--leader-elect=false",
                      "--secure-port=0"]
            running = [plane.run([program, "scheduler", *common]), plane.run(
                [program, "controller-manager", "--controllers=*,-nodelifecycle", *common])]
            self.await_work(api, f"witness-{number}")
            for other in apis.values():
                rewrite_workloads(other)
            now = rollouts(lambda path, api=api: api.ok("GET", path))
            now = {key: value for key, value in now.items() if "witness" not in key[1]}
            self.assertEqual((len(now), now), (10, before or now))
            before = now
            for process in running:
                process.stop()

    def await_work(self, api, name):
        """Each controller has passed the older workloads when a new one has its pod on the node."""
        for plural in WORKLOADS:
            api.ok("POST", f"{APPS}/{plural}", {
                "metadata": {"name": f"{name}-{plural}"},
                "spec": workload(f"{name}-{plural}", "n")})
        bound = f"{DEFAULT}/pods?fieldSelector=spec.nodeName%3Dn"
        wait_for(lambda: sum(item["metadata"]["name"].startswith(name)
                             for item in api.ok("GET", bound)["items"]) == 3, name)


if __name__ == "__main__":
    lan.main(pods=True)
