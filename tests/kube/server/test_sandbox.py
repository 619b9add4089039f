"""The promise of tools/pintle-kube/README.md, "The sandbox", for a user without root."""
import concurrent.futures
import http.client
import os
import pty
import re
import select
import signal
import subprocess
import unittest

from rigs import pod_stories, sandboxes
from rigs.harness import PATIENCE_S, ROOT, Client, upstream, wait_for
from rigs.node_host import DEFAULT, condition
from rigs.sandboxes import await_gone, delete_namespace_and_owner

SANDBOX = "pintle-kube", "sandbox"
APPS = "/apis/apps/v1/namespaces/default"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
STATE = "pintle/simulated-state"
# It ignores SIGTERM, and so do its child and a daemon in another session.
STUBBORN = ["sh", "-c", 'trap "" TERM; setsid -f sleep 600; sleep 600 & echo $PPID; wait']


class Command(sandboxes.TestCase):

    def server(self):
        return next(pid for pid, words in self.processes().items() if words[1:2] == ["server"])

    def test_the_command_runs_as_it_would_without_the_sandbox(self):
        for words in (["sh", "-c", 'cat; ls /proc/self/fd; ulimit -n; umask; echo "$PATH" "$@"',
                       "sh", "--a_b", "--help", "", "--", "-v"],
                      ["grep", "-E", "^Sig(Blk|Ign)", "/proc/self/status"]):
            plain = self.finish(*words, input="typed")
            inside = self.finish(*SANDBOX, "--", *words, input="typed")
            self.assertEqual((inside.stdout, inside.stderr), (plain.stdout, ""))

    def test_nothing_in_the_environment_leads_to_another_cluster(self):
        self.env |= {"KUBECONFIG": "other", "KUBERNETES_SERVICE_HOST": "127.0.0.1",
                     "HTTPS_PROXY": "http://127.0.0.1:9",
                     "TMPDIR": os.path.relpath(self.tmp, self.home)}
        found = re.findall(r"(?m)^KUBE.*", self.finish(*SANDBOX, "--", "env").stdout)
        self.assertRegex(" ".join(found), rf"^KUBECONFIG={self.tmp}/\S+$")

    def test_the_status_is_passed_on_after_the_cleanup(self):
        for words, status, message in (
                (["--", "sh", "-c", "setsid -f sleep 600; exit 7"], 7, "^$"),
                (["--", "sh", "-c", "kill -9 $$"], 137, "^$"),
                (["--", "nonesuch"], 127, "run nonesuch"),
                (["--", "/"], 126, "run /"),
                (["--server-flag=--nonesuch", "--", "true"], 125, "unknown flag: --nonesuch"),
                (["--start-timeout=0s", "--", "true"], 125, "not ready"),
                (["--server-flag=--data-dir=x", "--", "true"], 1, "sets --data-dir itself"),
                (["--nodes=257", "--", "true"], 1, "--nodes must be"),
                (["true"], 1, "usage"), (["--"], 1, "usage")):
            with self.subTest(words):
                process = self.start(*SANDBOX, *words)
                self.assertEqual((process.wait(PATIENCE_S), self.left()), (status, []))
                self.assertRegex(process.stderr.read(), message)
        self.env["TMPDIR"] += "/absent"
        self.assertIn("/absent", self.finish(*SANDBOX, "--", "true", status=125).stderr)

    def test_nothing_stays_whichever_process_is_killed(self):
        for victim in "parent", "group", "sandbox", "keeper", "server":
            with self.subTest(victim):
                parent = ["sh", "-c", '"$@"; exit', "sh"] if victim in ("parent", "group") else []
                process = self.start(*parent, *SANDBOX, "--", *STUBBORN)
                pids = {"keeper": int(process.stdout.readline()), "server": self.server(),
                        "group": -process.pid}
                os.kill(pids.get(victim, process.pid), signal.SIGKILL)
                self.await_nothing()
                if victim in ("keeper", "server"):
                    self.assertEqual(process.wait(), 125)
                    self.assertIn(f"the sandbox's {victim}", process.stderr.read())

    def test_a_signal_ends_a_start_that_hangs(self):
        for number in signal.SIGINT, signal.SIGKILL:
            process = self.start("env", "--default-signal", *SANDBOX,
                                 "--server-flag=--controllers=-serviceaccount", "--", "true")
            wait_for(self.server, despite=StopIteration)
            process.send_signal(number)
            self.assertEqual(process.wait(PATIENCE_S), -number)
            self.await_nothing()

    def test_the_cluster_serves_a_teardown_and_outlives_the_thread_that_started_it(self):
        def start():
            process = self.start(*SANDBOX, "--", "sh", "-c", """
                trap 'echo teardown; cat; exit 3' TERM; echo $KUBECONFIG; sleep 600 & wait""")
            return process, self.connect(process)

        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            process, api = thread.submit(start).result()
        process.terminate()
        self.assertEqual(process.stdout.readline(), "teardown\n")
        for path in delete_namespace_and_owner(api):
            await_gone(api, path)
        process.stdin.close()
        self.assertEqual(process.wait(PATIENCE_S), 3)

    def test_the_keys_of_a_terminal_reach_only_the_command(self):
        screen, terminal = pty.openpty()
        self.addCleanup(os.close, screen)
        self.env |= {"PS1": "outer> ", "TERM": "dumb"}
        self.start("env", "--default-signal", "setsid", "--ctty", "bash", "--norc",
                   start_new_session=False, stdin=terminal, stdout=terminal, stderr=terminal)
        os.close(terminal)

        def enter(keys, pattern):
            os.write(screen, keys.encode())
            shown = ""
            while not (found := re.search(pattern, shown, re.S)):
                self.assertTrue(select.select([screen], [], [], PATIENCE_S)[0], shown)
                shown += os.read(screen, 4096).decode()
            return found

        def await_sleep():
            wait_for(lambda: ["sleep", "600", ""] in self.processes().values())

        enter("", "outer> ")
        enter("PS1=inner'> ' pintle-kube sandbox -- bash --norc\n", "inner> ")
        api = sandboxes.client_of(enter("echo $KUBECONFIG\n", r"(/\S+)\s+inner> ")[1], self.home)
        enter("sleep 600\n", "600")
        await_sleep()
        enter("\x03", "inner> ")
        self.assertTrue(api.is_ready())
        enter("exit 4\n", "outer> ")
        enter("echo status $?\n", "status 4.*outer> ")

        enter("pintle-kube sandbox -- sh -c 'echo $KUBECONFIG; exec rev'\n", "admin.kubeconfig")
        enter("\x1a", "Stopped.*outer> ")
        enter("fg\n", "exec rev")
        enter("abc\n", "cba")
        enter("\x03", "outer> ")
        enter("while true; do pintle-kube sandbox -- sleep 600; done\n", "done")
        await_sleep()
        enter("\x03", "outer> ")
        enter("echo status $?\n", "status 130")
        self.assertEqual(self.left(), [["bash", "--norc", ""]])

    def test_each_port_is_on_loopback_and_demands_the_credentials_of_this_run(self):
        api = self.sandbox()
        folder, server = os.path.dirname(self.kubeconfig), self.server()
        self.assertEqual(os.stat(folder).st_mode & 0o777, 0o700)
        sockets = [line.split()[4].rpartition(":") for line in subprocess.check_output(
            ["ss", "-Hlntup"], text=True).splitlines() if f"pid={server}," in line]
        self.assertEqual([address for address, _, _ in sockets], ["127.0.0.1"] * 3)
        stranger = self.sandbox()
        stranger.port = api.port
        for client in stranger, Client(api.port, None):
            for path in "/version", "/readyz", f"{DEFAULT}/secrets", "/pintle/v1/status":
                self.assertEqual(client.call("GET", path)[0], 401, path)
        for port in {int(port) for _, _, port in sockets} - {api.port}:
            Client(port, None, f"{folder}/pki/store").ok("GET", "/version")
            for certificate in None, f"{os.path.dirname(self.kubeconfig)}/pki/store":
                with self.assertRaises((OSError, http.client.HTTPException)):
                    Client(port, None, certificate).call("GET", "/version")

    def test_the_commands_find_the_store_by_the_folder_alone(self):
        api = self.sandbox()
        folder = f"--data-dir={os.path.dirname(self.kubeconfig)}"
        api.ok("POST", f"{DEFAULT}/configmaps", {"metadata": {"name": "lost"}})
        api.ok("DELETE", f"{DEFAULT}/configmaps/lost")
        self.finish("pintle-kube", "undelete", folder, "configmap/lost", "--apply")
        api.ok("GET", f"{DEFAULT}/configmaps/lost")
        self.finish("pintle-kube", "backup", folder, "saved")
        self.finish("pintle-kube", "status", folder)
        # The sandbox's port was drawn by chance, so a restored server must not keep it.
        self.finish("pintle-kube", "restore", "--data-dir=restored", "saved")
        restored = os.listdir(f"{self.home}/restored")
        self.assertIn("store", restored)
        self.assertNotIn("flags.yaml", restored)

    def test_a_load_balancer_comes_with_the_nodes(self):
        api = self.sandbox("--nodes=1")
        api.ok("POST", f"{DEFAULT}/services", {
            "metadata": {"name": "web"}, "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]}})
        wait_for(lambda: api.ok("GET", f"{DEFAULT}/services/web")["status"]["loadBalancer"])

    def test_the_commands_of_the_readme(self):
        self.install(upstream("kubectl"))
        script = subprocess.check_output(
            ["tests/install/readme-commands", "README.md", "sandbox"], cwd=ROOT, text=True)
        script = f"""mkdir -p tools build/release; ln -s /bin/true tools/setup
            ln -s {self.bin} build/release/bin\n{script}"""
        self.assertRegex(self.finish("sh", "-ec", script).stdout,
                         "(?s)kube-system.*successfully rolled out")


def pod_spec(**spec):
    return {"containers": [{"name": "main", "image": "web:1"}], **spec}


def workload(name, **spec):
    return {"metadata": {"name": name}, "spec": {
        "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"labels": {"app": name}}, "spec": pod_spec()}, **spec}}


class SimulatedNodes(sandboxes.TestCase):

    def await_status(self, path, **fields):
        def check():
            status = self.api.ok("GET", path)["status"]
            self.assertEqual({name: status.get(name) for name in fields}, fields, status)
            return status

        return wait_for(check, path, despite=AssertionError)

    def await_ready(self, path, status="True"):
        wait_for(lambda: condition(self.api.ok("GET", path), "Ready") == status, path)

    def test_workloads_roll_out_and_go(self):
        api = self.api = self.sandbox("--nodes=3")
        for node in api.ok("GET", "/api/v1/nodes")["items"]:
            self.assertEqual((condition(node, "Ready"), node["spec"].get("taints")), ("True", None))
        api.ok("POST", f"{APPS}/deployments", workload("web", replicas=20))
        api.ok("POST", f"{APPS}/daemonsets", workload("agent"))
        api.ok("POST", f"{APPS}/statefulsets", workload("db", replicas=2, volumeClaimTemplates=[{
            "metadata": {"name": "data"}, "spec": {
                "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}]))
        self.await_status(f"{APPS}/deployments/web", readyReplicas=20)
        self.await_status(f"{APPS}/daemonsets/agent", numberReady=3)
        self.await_status(f"{APPS}/statefulsets/db", readyReplicas=2)
        pods = api.ok("GET", f"{DEFAULT}/pods")["items"]
        self.assertEqual(len({pod["status"]["podIP"] for pod in pods}), 25)
        self.assertEqual(api.call("GET", f"{DEFAULT}/pods/db-0/log"), (200, b""))
        self.assertIn("is simulated", str(api.call("POST", f"{DEFAULT}/pods/db-0/exec?stdout=1")))
        api.ok("PATCH", f"{APPS}/deployments/web",
               {"spec": {"template": {"metadata": {"labels": {"version": "2"}}}}})
        self.await_status(f"{APPS}/deployments/web", observedGeneration=2, replicas=20,
                          updatedReplicas=20, readyReplicas=20)
        for kind in "deployments", "daemonsets", "statefulsets":
            api.ok("DELETE", f"{APPS}/{kind}")
        wait_for(lambda: not api.ok("GET", f"{DEFAULT}/pods")["items"], "the pods to go")
        api.ok("DELETE", f"{DEFAULT}/persistentvolumeclaims")
        wait_for(lambda: not api.ok("GET", "/api/v1/persistentvolumes")["items"], "no volumes")

    def test_a_test_chooses_the_state_of_a_pod(self):
        api = self.api = self.sandbox("--nodes=1")
        api.ok("POST", "/api/v1/nodes", {"metadata": {"name": "real"}})
        untouched = ("manual", "node-1"), ("misspelt", "node-1"), ("ready", "real")
        for state, node in untouched:
            api.ok("POST", f"{DEFAULT}/pods", {"spec": pod_spec(nodeName=node), "metadata": {
                "name": state, "annotations": {STATE: state}}})
        for name, notes in ("succeeded", {}), ("failed", {STATE: "failed"}):
            api.ok("POST", JOBS, {"metadata": {"name": name}, "spec": {
                "backoffLimit": 0, "template": {"metadata": {"annotations": notes},
                                                "spec": pod_spec(restartPolicy="Never")}}})
            self.await_status(f"{JOBS}/{name}", **{name: 1})
        path = f"{DEFAULT}/pods/gated"
        api.ok("POST", f"{DEFAULT}/pods", {"metadata": {"name": "gated"}, "spec": pod_spec(
            hostNetwork=True, readinessGates=[{"conditionType": "Open"}], initContainers=[
                {"name": "once", "image": "a"},
                {"name": "sidecar", "image": "a", "restartPolicy": "Always"}])})
        self.await_ready(path, "False")
        status = self.await_status(path, phase="Running", podIP="198.18.0.1")
        self.assertEqual([[*one["state"]] for one in status["initContainerStatuses"]],
                         [["terminated"], ["running"]])
        api.ok("PATCH", f"{path}/status", {"status": {
            "conditions": [*status["conditions"], {"type": "Open", "status": "True"}]}})
        self.await_ready(path)
        api.ok("PATCH", path, {"metadata": {"annotations": {STATE: "unready"}}})
        self.await_ready(path, "False")
        wait_for(lambda: "UnknownState" in str(api.ok("GET", f"{DEFAULT}/events")))
        for state, _ in untouched:
            self.await_status(f"{DEFAULT}/pods/{state}", phase="Pending")

    def test_pods_follow_the_rules_of_a_kubelet(self):
        pod_stories.play(self.sandbox("--nodes=1"))

    def test_images_and_states_can_change_under_a_pod(self):
        api = self.api = self.sandbox("--nodes=1", "--images=busybox:*,web:1")
        pod = pod_stories.Pod(api, "web")

        def choose(state):
            api.ok("PATCH", pod.path, {"metadata": {"annotations": {STATE: state}}})

        pod.create(hostNetwork=False, containers=[pod_stories.container(
            image="web:2", readinessProbe={"tcpSocket": {"port": 80}, "initialDelaySeconds": 999})])
        pod.shows("ErrImagePull", "has only the images")
        self.assertIn("is waiting to start", str(api.call("GET", f"{pod.path}/log")))
        choose("unpullable")
        pod.change_container(image="web:1")
        pod.shows("state is unpullable")
        choose("ready")
        pod.shows(pod_stories.READY)
        before = api.ok("GET", pod.path)["status"]
        choose("misspelt")  # the node forgets the pod, as after a restart of the controllers
        pod.tells("must be ready")
        for state, ready in ("unready", "False"), ("ready", "True"):
            choose(state)
            self.await_ready(pod.path, ready)
        self.await_status(pod.path, podIP=before["podIP"],
                          containerStatuses=before["containerStatuses"])
        choose("evicted")
        self.await_status(pod.path, phase="Failed", reason="Evicted")

    def test_a_full_node_defers_rejects_and_preempts(self):
        api = self.sandbox("--nodes=1")
        api.ok("PATCH", "/api/v1/nodes/node-1", {
            "metadata": {"annotations": {"pintle/simulated-sysctls": "kernel.msg*"}}})

        def start(name, cpus, text=pod_stories.READY, **spec):
            pod = pod_stories.Pod(api, name)
            pod.create(containers=[pod_stories.container(resources={"requests": {"cpu": cpus}})],
                       **spec)
            pod.shows(text)
            return pod

        large = start("large", "20")
        small = start("small", "1", securityContext={
            "sysctls": [{"name": "kernel.msgmax", "value": "1"}]})
        start("late", "20", "OutOfcpu")
        small.change_container("/resize", resources={"requests": {"cpu": "15"}})
        small.shows("Deferred")
        start("critical", "15", priorityClassName="system-node-critical")
        large.shows("Preempting")
        small.shows('"cpu": "15"')

    def test_a_claim_can_be_a_shared_device_and_grow(self):
        api = self.api = self.sandbox("--nodes=2")
        claims = f"{DEFAULT}/persistentvolumeclaims"
        api.ok("POST", claims, {"metadata": {"name": "disk"}, "spec": {
            "accessModes": ["ReadWriteMany"], "volumeMode": "Block",
            "resources": {"requests": {"storage": "1Gi"}}}})
        for node in "node-1", "node-2":
            pod = pod_stories.Pod(api, node)
            pod.create(nodeName="", nodeSelector={"kubernetes.io/hostname": node},
                       volumes=[{"name": "disk", "persistentVolumeClaim": {"claimName": "disk"}}],
                       containers=[pod_stories.container(
                           volumeDevices=[{"name": "disk", "devicePath": "/dev/disk"}])])
            pod.shows(pod_stories.READY)
        pod = pod_stories.Pod(api, "mounter")
        pod.create(**pod_stories.mounting(persistentVolumeClaim={"claimName": "disk"}))
        pod.tells("volumeDevices are for the volumeMode Block")
        api.ok("PATCH", f"{claims}/disk", {"spec": {"resources": {"requests": {"storage": "2Gi"}}}})
        self.await_status(f"{claims}/disk", capacity={"storage": "2Gi"})

    def test_the_chart_of_helm_create_passes_its_test(self):
        self.install(upstream("helm"))
        done = self.finish(*SANDBOX, "--nodes=1", "--", "sh", "-ec",
                           "helm create web; helm install web ./web --wait; helm test web --logs")
        self.assertRegex(done.stdout, r"Phase: +Succeeded")

    def test_a_node_of_the_test_lives_while_it_has_the_label(self):
        api = self.api = self.sandbox("--server-flag=--node-monitor-grace-period=12s")
        path = "/api/v1/nodes/own"
        lease = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/own"
        api.ok("POST", "/api/v1/nodes", {
            "metadata": {"name": "own", "labels": {"pintle/simulated": "true"}},
            "status": {"capacity": {"cpu": "2"}}})
        api.ok("POST", f"{DEFAULT}/pods", {"metadata": {"name": "web"}, "spec": pod_spec()})
        self.await_ready(f"{DEFAULT}/pods/web")
        self.assertEqual(api.ok("GET", path)["status"]["allocatable"]["cpu"], "2")
        for field, cpus, left in (("capacity", "1", "1"), ("capacity", "8", "8"),
                                  ("allocatable", "6", "6"), ("capacity", "7", "6"),
                                  ("capacity", "4", "4")):
            now = api.ok("PATCH", f"{path}/status", {"status": {field: {"cpu": cpus}}})["status"]
            wait_for(lambda: f"cpu={now['capacity']['cpu']}," in str(api.ok("GET", path)))
            self.assertEqual(api.ok("GET", path)["status"]["allocatable"]["cpu"], left)
        first = api.ok("GET", lease)["spec"]
        wait_for(lambda: api.ok("GET", lease)["spec"] != first, "a renewal", pause_max_s=1)
        for label, node, pod in (None, "Unknown", "False"), ("true", "True", "True"):
            api.ok("PATCH", path, {"metadata": {"labels": {"pintle/simulated": label}}})
            self.await_ready(path, node)
            self.await_ready(f"{DEFAULT}/pods/web", pod)
        api.ok("DELETE", path)
        await_gone(api, lease)


if __name__ == "__main__":
    unittest.main()
