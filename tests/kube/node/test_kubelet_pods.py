#!/usr/bin/env python3
"""The kubelet's pods with real containerd.

PINTLE_SOAK=1 plays every recorded scenario. PINTLE_KILLS is the number of kills of each program.
"""
import base64
import concurrent.futures
import contextlib
import glob
import hashlib
import http.server
import json
import os
import random
import re
import signal
import socket
import struct
import subprocess
import threading
import time
import unittest
import urllib.request

from rigs import node_host
from rigs.harness import HERE, Plane, upstream, wait_for
from rigs.node_host import DEFAULT, MEMORY_CGROUPS, ROOT_DIR, condition, pod, read, run, write
from rigs.scenario_player import Player, matches, read_steps

SOAK = "PINTLE_SOAK" in os.environ
KILLS = int(os.environ.get("PINTLE_KILLS", 0))
ADDRESS = "10.244.9.1"
MANIFESTS = "/var/lib/manifests"
ALONE = ("admission", "resize")  # these fill the node
NETWORK = {"cniVersion": "1.0.0", "name": "pods", "plugins": [
    {"type": "bridge", "bridge": "pods", "isGateway": True,
     "ipam": {"type": "host-local", "ranges": [[{"subnet": "10.244.0.0/24"}]]}},
    {"type": "portmap", "capabilities": {"portMappings": True}}]}


def ctr(*words):
    return run("ctr", "-n", "k8s.io", *words).split()


def sleepers():
    """The sorted arguments of the `sleep` processes on this host."""
    found = []
    for path in glob.glob("/proc/[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            words = read(path).split("\0")
            found += words[1:2] if words[0] == "sleep" else []
    return sorted(found)


class PodsCase(node_host.KubeletCase):
    CONFIG = {"staticPodPath": MANIFESTS, "clusterDNS": ["10.0.0.10"],
              "clusterDomain": "cluster.local"}

    @classmethod
    def setUpClass(cls):
        os.makedirs(MANIFESTS, exist_ok=True)
        write(f"{os.environ['CNI_DIR']}/pods.conflist", NETWORK)
        run("ip", "address", "replace", f"{ADDRESS}/32", "dev", "lo")
        super().setUpClass()

    @classmethod
    def launch(cls, *flags, **config):
        super().launch(f"--node-ip={ADDRESS}", *flags, **config)

    def container_id(self, name):
        """Of a pod that is ready; else None."""
        found = self.api.call("GET", f"{DEFAULT}/pods/{name}")[1]
        ready = found["kind"] == "Pod" and condition(found, "Ready") == "True"
        return found["status"]["containerStatuses"][0]["containerID"] if ready else None

    def kill_containers(self):
        for task in ctr("tasks", "ls", "-q"):
            ctr("tasks", "kill", "-s", "KILL", task)
        wait_for(lambda: not ctr("tasks", "ls", "-q"), "the containers to end")

    def await_empty_node(self):
        for pattern in (f"{ROOT_DIR}/pods/*", "/var/log/pods/*", "/var/log/containers/*",
                        f"{MEMORY_CGROUPS}/kubepods/*/pod*"):
            wait_for(lambda: not glob.glob(pattern), f"{pattern} to go")
        wait_for(lambda: not ctr("containers", "ls", "-q"), "the containers to go")
        self.assertEqual(sleepers(), [])

    def serve(self, answer):
        """An HTTP server whose `answer(request)` gives status, headers and body."""
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                status, headers, body = answer(self)
                self.send_response_only(status)
                for key, value in {"Content-Length": len(body), **headers}.items():
                    self.send_header(key, value)
                self.end_headers()
                self.wfile.write(body if self.command == "GET" else b"")
            do_HEAD = do_GET

            def handle(self):
                if self.connection.recv(1, socket.MSG_PEEK) == b"\x16":  # a TLS handshake
                    self.connection.recv(65536)
                    self.wfile.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
                else:
                    with contextlib.suppress(ConnectionError):  # the answer may be too large
                        super().handle()

        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        self.addCleanup(server.shutdown)
        return server.server_port


class Pods(PodsCase):
    def test_recorded_scenarios_end_as_with_upstream(self):
        names = ["restart-never", "restart-on-failure"]
        if SOAK:
            names = sorted(name[:-6] for name in os.listdir(f"{HERE}/scenarios/recorded"))
            names.remove("probe-grpc")  # its image is built only for the conformance tests
        names = os.environ.get("PINTLE_SCENARIOS", "").split() or names
        alone = [name for name in names
                 if name in ALONE or any("node" in step for step in read_steps(name))]
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            plays = {name: pool.submit(Player(self, name).play)
                     for name in names if name not in alone}
        for name in names:
            with self.subTest(name):
                (Player(self, name).play if name in alone else plays[name].result)()
            self.doCleanups()
        self.await_empty_node()

    def test_a_static_pod_follows_its_manifest(self):
        path, name = f"{MANIFESTS}/own.yaml", "own-node-1"
        with open(path, "w", encoding="utf-16") as file:
            json.dump(pod("own"), file)
        first = wait_for(lambda: self.container_id(name))
        write(path, "kind: [")
        self.await_log("cannot use a manifest")
        self.api.ok("DELETE", f"{DEFAULT}/pods/{name}?gracePeriodSeconds=0")
        self.assertEqual(wait_for(lambda: self.container_id(name)), first)
        write(path, pod("own", "echo changed"))
        wait_for(lambda: self.container_id(name) not in (None, first), "the new pod")
        os.remove(path)
        wait_for(lambda: self.api.call("GET", f"{DEFAULT}/pods/{name}")[0] == 404)
        self.await_empty_node()

    def test_a_static_pod_outlasts_a_start_with_a_broken_manifest(self):
        manifest = pod("held", "echo once >>/v/file; echo said", {"v": {"emptyDir": {}}})
        path = write(f"{MANIFESTS}/held.yaml", manifest)
        other = write(f"{MANIFESTS}/other.yaml", pod("other"))
        first = wait_for(lambda: self.container_id("held-node-1"))
        wait_for(lambda: self.container_id("other-node-1"))
        self.kubelet.kill()
        write(path, "")
        os.remove(other)
        swept_last = write(f"{ROOT_DIR}/pods/zz/file", "")
        self.restart()
        wait_for(lambda: not os.path.exists(swept_last) and not glob.glob("/var/log/pods/*other-*"))
        self.assertEqual(self.container_id("held-node-1"), first)
        write(path, manifest)
        wait_for(lambda: self.shell("held-node-1", "cat /v/file") == "once\n")
        self.assertEqual(self.api.ok("GET", f"{DEFAULT}/pods/held-node-1/log"), b"said\n")
        self.assertEqual(wait_for(lambda: self.container_id("held-node-1")), first)
        self.kubelet.kill()
        os.remove(path)
        os.symlink(path, path)  # not even root can read it
        self.restart()
        self.await_log("keeping a static pod")
        os.remove(path)
        self.await_empty_node()

    def test_static_pods_follow_a_url_and_outlast_its_failures(self):
        def listed(*pods):
            return json.dumps({"apiVersion": "v1", "kind": "PodList", "items": pods}).encode()

        def answer(request):
            if request.path == "/moved":
                return 302, {"Location": "/pods"}, b""
            asked.append(request.headers.get_all("X-Key"))
            return reply

        def await_answers():
            count = len(asked) + 2
            wait_for(lambda: len(asked) >= count, "two requests")

        def containers():
            found = [self.container_id(f"{name}-node-1") for name in ("one", "two")]
            return all(found) and found

        good = reply = 200, {}, listed(pod("one"), pod("two"))
        asked, url = [], f"http://127.0.0.1:{self.serve(answer)}/moved"
        self.addCleanup(self.restart)
        self.restart(f"--manifest-url={url}", "--manifest-url-header=X-Key:hush,X-Key:a:b",
                     "--http-check-frequency=300ms", staticPodPath="")
        first = wait_for(containers)
        self.assertEqual(asked[0], ["hush", "a:b"])
        notes = self.get("one-node-1")["metadata"]["annotations"]
        self.assertEqual(notes["kubernetes.io/config.source"], "http")
        self.assertNotIn("hush", str(self.node.ok("GET", "/configz")))
        with Plane(["--node-flag=--manifest-url-header=X-Key:hush"], members=0) as plane:
            self.assertRegex(plane.api.ok("GET", "/flagz"), b"node-flag.+CLASSIFIED")
        for reply in ((200, {}, b"<html>"), (200, {"Content-Length": 9}, b""),
                      (200, {}, listed() + b" " * (10 << 20)), (200, {}, listed({})),
                      (200, {}, listed(*[pod("one")] * 1001)), (404, {}, b""), (503, {}, listed())):
            await_answers()
            self.assertEqual(containers(), first, reply[2][:80])

        self.kubelet.kill()
        path = write(f"{MANIFESTS}/own.yaml", pod("own"))
        swept_last = write(f"{ROOT_DIR}/pods/zz/file", "")
        self.restart(staticPodURL=url, staticPodURLHeader={"X-Key": ["file"]},
                     httpCheckFrequency="300ms")
        own = wait_for(lambda: not os.path.exists(swept_last) and self.container_id("own-node-1"))
        reply = good
        await_answers()
        self.assertEqual((wait_for(containers), asked[-1]), (first, ["file"]))

        reply = 200, {}, json.dumps(pod("one", "echo changed")).encode()
        wait_for(lambda: self.container_id("one-node-1") not in (None, *first), "the new pod")
        wait_for(lambda: self.api.call("GET", f"{DEFAULT}/pods/two-node-1")[0] == 404)
        reply = 200, {}, b""
        wait_for(lambda: self.api.call("GET", f"{DEFAULT}/pods/one-node-1")[0] == 404)
        self.assertEqual(self.container_id("own-node-1"), own)
        os.remove(path)
        self.await_empty_node()

    def test_a_killed_kubelet_keeps_its_pods_and_removes_deleted_ones(self):
        self.start(pod("stays"))
        uid = self.start(pod("goes"))
        before = self.get("stays")["status"]
        self.kubelet.kill()
        self.api.ok("DELETE", f"{DEFAULT}/pods/goes?gracePeriodSeconds=0")
        self.restart()
        wait_for(lambda: not os.path.exists(f"{ROOT_DIR}/pods/{uid}"))
        self.assertEqual(self.get("stays")["status"], before)
        wait_for(lambda: sleepers().count("9999") == 1)

    def test_a_probe_sends_its_headers_and_follows_redirects_on_its_host_only(self):
        asked = []

        def answer(request):
            asked.append((request.path, request.headers.get_all("Host")))
            elsewhere = f"http://localhost:{port}/elsewhere"
            return 302, {"Location": elsewhere if "next" in request.path else "next"}, b"moved"

        port = self.serve(answer)
        get = {"host": "127.0.0.1", "port": port, "path": "/a b/c",
               "httpHeaders": [{"name": "host", "value": "shop"}]}
        probe = {"httpGet": get, "timeoutSeconds": 60, "periodSeconds": 600}
        self.start(pod("probed", container={"readinessProbe": probe}))
        self.assertEqual(asked, [("/a%20b/c", ["shop"]), ("/a%20b/next", ["shop"])])
        self.await_event("probed", "Probe terminated redirects, Response body: moved")

    def test_each_exit_of_a_container_is_counted_once(self):
        once = "[ -e /v/again ] || { touch /v/again; exit 139; }; exit 0"
        self.create(pod("exits", once, {"v": {"emptyDir": {}}}, restartPolicy="OnFailure"))
        wait_for(lambda: self.get("exits")["status"]["phase"] == "Succeeded")
        self.assertIn(b'kubelet_terminated_containers_total{container_type="container",'
                      b'exit_code="139",reason="Error"} 1\n', self.node.ok("GET", "/metrics"))

    def test_a_start_that_fails_is_counted_with_its_reason(self):
        self.create(pod("bogus", container={"command": ["bogus"]}, restartPolicy="Never"))
        wait_for(lambda: self.get("bogus")["status"]["phase"] == "Failed")
        self.assertIn(b'kubelet_started_containers_errors_total{code="RunContainerError",'
                      b'container_type="container"} ', self.node.ok("GET", "/metrics"))

    def test_a_body_that_breaks_off_fails_neither_a_hook_nor_a_probe(self):
        asked = []

        def answer(request):
            asked.append(request.path)
            return 200, {"Content-Length": 3}, b"ok"

        get = {"host": "127.0.0.1", "port": self.serve(answer)}
        self.start(pod("short", container={
            "lifecycle": {"postStart": {"httpGet": get}},
            "livenessProbe": {"httpGet": {**get, "path": "/live"}, "periodSeconds": 1,
                              "timeoutSeconds": 60, "failureThreshold": 1}}))
        wait_for(lambda: asked.count("/live") >= 2)
        self.assertEqual(asked.count("/"), 1)  # the hook runs at each start

    def test_a_hook_that_names_https_reaches_a_plain_port_without_its_credentials(self):
        asked = []

        def answer(request):
            asked.append((request.headers["Authorization"], request.headers["Other"]))
            return 500, {}, b""

        get = {"host": "127.0.0.1", "port": self.serve(answer), "scheme": "HTTPS", "httpHeaders": [
            {"name": "authorization", "value": "secret"}, {"name": "Other", "value": "1"}]}
        self.start(pod("plain", container={"lifecycle": {"postStart": {"httpGet": get}}}))
        self.await_event("plain", "only without TLS")
        self.assertEqual(asked, [(None, "1")])

    def test_a_private_image_is_only_for_pods_with_its_secret(self):
        registries = f"{os.environ['CNI_DIR']}/../registries"
        public = read(f"{registries}/_default/hosts.toml").split('"')[1]
        auth = base64.b64encode(b"user:word").decode()
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        frozen = threading.Event()

        def fetch(path):
            with direct.open(public + path) as reply:
                return reply.headers["Content-Type"], reply.read()

        kind, text = fetch("/v2/pause/manifests/1")
        manifest = json.loads(text)
        config = fetch(f"/v2/pause/blobs/{manifest['config']['digest']}")[1] + b" "  # a new ID
        image_id = f"sha256:{hashlib.sha256(config).hexdigest()}"
        manifest["config"].update(digest=image_id, size=len(config))

        def answer(request):
            if request.headers["Authorization"] != f"Basic {auth}":
                return 401, {"WWW-Authenticate": 'Basic realm="test"'}, b""
            if not frozen.is_set():  # the pull ends, and the kubelet never learns of it
                self.kubelet.popen.send_signal(signal.SIGSTOP)
                frozen.set()
            if "/manifests/" in request.path:
                return 200, {"Content-Type": kind}, json.dumps(manifest).encode()
            return 200, {}, config if image_id in request.path else fetch(request.path)[1]

        host = f"127.0.0.1:{self.serve(answer)}"
        write(f"{registries}/{host}/hosts.toml", f'server="http://{host}"\n[host."http://{host}"]')
        self.api.ok("POST", f"{DEFAULT}/secrets", {
            "metadata": {"name": "key"}, "type": "kubernetes.io/dockerconfigjson",
            "stringData": {".dockerconfigjson": json.dumps({"auths": {host: {"auth": auth}}})}})
        image = {"image": f"{host}/pause:1"}
        self.create(pod("lost", container=image, imagePullSecrets=[{"name": "key"}]))
        wait_for(lambda: f"{host}/pause@" in " ".join(ctr("images", "ls", "-q")), "the pull")
        self.kubelet.kill()
        self.api.ok("DELETE", f"{DEFAULT}/pods/lost?gracePeriodSeconds=0")
        self.restart()
        self.create(pod("early", container=image))
        self.await_event("early", "ErrImagePull")
        self.start(pod("owner", container=image, imagePullSecrets=[{"name": "key"}]))
        self.create(pod("other", container=image))
        self.await_event("other", "ErrImagePull")
        self.assertEqual(len(os.listdir(f"{ROOT_DIR}/image_pulls")), 1)

    def test_a_credential_provider_is_asked_once_for_a_registry(self):
        told = set()

        def answer(request):
            login = request.headers["Authorization"]
            told.add((request.path.split("/")[2], login))
            return 404 if login else 401, {"WWW-Authenticate": 'Basic realm="test"'}, b""

        host, folder = f"127.0.0.1:{self.serve(answer)}", f"{self.plane.dir}/providers"
        write(f"{os.environ['CNI_DIR']}/../registries/{host}/hosts.toml",
              f'server="http://{host}"\n[host."http://{host}"]')
        version = "credentialprovider.kubelet.k8s.io/v1"
        write(f"{folder}/answer", {
            "kind": "CredentialProviderResponse", "apiVersion": version, "cacheKeyType": "Registry",
            "auth": {host: {"username": "user", "password": "word"}}})
        scripts = {"broken": "echo no role >&2; exit 1",
                   "sound": 'cat >> "$HOME/asked"; echo chatter >&2; cat "$1"'}
        for name, script in scripts.items():
            os.chmod(write(f"{folder}/{name}", f"#!/bin/sh\n{script}\n"), 0o755)
            write(f"{folder}/{name}.json", {
                "kind": "CredentialProviderConfig", "apiVersion": "kubelet.config.k8s.io/v1",
                "providers": [{
                    "name": name, "apiVersion": version, "matchImages": [host],
                    "defaultCacheDuration": "1h", "args": [f"{folder}/answer"],
                    "env": [{"name": "HOME", "value": folder}]}]})
        self.addCleanup(self.restart)
        self.restart(*(f"--image-credential-provider-{flag}={folder}"
                       for flag in ("config", "bin-dir")))
        for name in "first", "second":
            self.create(pod(name, container={"image": f"{host}/{name}:1"}))
            wait_for(lambda: (name, f"Basic {base64.b64encode(b'user:word').decode()}") in told)
        self.assertEqual(json.loads(read(f"{folder}/asked")), {
            "kind": "CredentialProviderRequest", "apiVersion": version, "image": f"{host}/first"})
        self.await_log("broken failed: no role")

    def test_a_variable_file_is_read_within_its_volume_only(self):
        outside = write("/var/lib/outside", "K='outside'")
        variables = [{"name": path.upper(), "valueFrom": {"fileKeyRef": {
            "volumeName": "v", "path": path, "key": "K", "optional": True}}} for path in "ab"]
        manifest = pod("reader", volumes={"v": {"emptyDir": {}}}, container={"env": variables})
        manifest["spec"]["initContainers"] = [{
            **manifest["spec"]["containers"][0], "name": "writer", "env": [],
            "command": ["sh", "-c", f"echo \"K='inside'\" >/v/a; ln -s {outside} /v/b"]}]
        self.start(manifest)
        self.assertEqual(self.shell("reader", "echo $A-$B"), "inside-\n")

    @unittest.skipUnless(SOAK, "set PINTLE_SOAK=1")
    def test_the_pods_of_upstreams_kubelet_are_taken_over_without_a_restart(self):
        command = [upstream("kubelet"), *self.kubelet.command[2:]]
        self.kubelet.stop()
        path = write(f"{MANIFESTS}/old.yaml", pod("old"))
        theirs = self.plane.run(command)
        self.start(pod("kept", hostNetwork=False))
        wait_for(lambda: self.container_id("old-node-1"))
        before = sorted(ctr("tasks", "ls"))
        theirs.kill()
        self.restart()
        self.start(pod("later"))
        self.delete("later")
        self.assertEqual(sorted(ctr("tasks", "ls")), before)
        self.assertTrue(self.container_id("kept") and self.container_id("old-node-1"))
        os.remove(path)
        self.delete("kept")
        self.await_empty_node()


@unittest.skipUnless(SOAK, "set PINTLE_SOAK=1")
class HostRecordings(PodsCase):
    """The recordings that need the host's files or kubectl: scenarios/host.jsonl."""

    CONFIG = {**PodsCase.CONFIG, "containerLogMaxSize": "20Ki", "containerLogMaxFiles": 3,
              "containerLogMonitorInterval": "3s"}

    def recording(self, name):
        rows = map(json.loads, read(f"{HERE}/scenarios/host.jsonl").splitlines())
        return next(row for row in rows if row["name"] == name)

    def timeless(self, lines):
        return sorted(re.sub(r"\d{4}[-\d:.T]+\d", "TIME", line) for line in lines)

    def test_static_pod(self):
        recorded, name = self.recording("static-pod"), "own-node-1"
        path = write(f"{MANIFESTS}/own.yaml", recorded["pod"])
        first = wait_for(lambda: self.container_id(name))
        self.api.ok("DELETE", f"{DEFAULT}/pods/{name}?gracePeriodSeconds=0")
        self.assertEqual(wait_for(lambda: self.container_id(name)), first)
        mirror = self.get(name)
        self.assertTrue(matches(recorded["mirror"], mirror), mirror)
        self.assertEqual(sorted(mirror["metadata"]["annotations"]), recorded["annotations"])
        os.remove(path)
        self.await_empty_node()

    def test_a_mirror_pod_stays_until_its_containers_have_stopped(self):
        manifest = pod("slow", "sleep 777", terminationGracePeriodSeconds=4)
        path = write(f"{MANIFESTS}/slow.yaml", manifest)
        wait_for(lambda: self.container_id("slow-node-1") and "777" in sleepers())
        os.remove(path)
        wait_for(lambda: self.api.call("GET", f"{DEFAULT}/pods/slow-node-1")[0] == 404)
        self.assertEqual(sleepers(), [])
        self.await_empty_node()

    def test_log_rotation(self):
        recorded = self.recording("log-rotation")
        folder = f"/var/log/pods/default_talks_{self.start(recorded['pod'])}/main"
        wait_for(lambda: self.timeless(os.listdir(folder)) == self.timeless(recorded["files"]))
        self.assertEqual([os.readlink(link) for link in glob.glob("/var/log/containers/talks_*")],
                         [f"{folder}/0.log"])

    def test_streams(self):
        kubectl = [upstream("kubectl"), f"--kubeconfig={self.plane.write_kubeconfig(self.api)}",
                   f"--cache-dir={self.plane.dir}/cache"]
        recorded = self.recording("streams")
        self.start(recorded["pod"])
        wait_for(lambda: len(self.api.ok("GET", f"{DEFAULT}/pods/talk/log?container=main")) >= 8)
        for command in recorded["commands"]:
            done = subprocess.run([*kubectl, *command["words"]], input="typed\n", text=True,
                                  capture_output=True, timeout=60)
            self.assertEqual(self.timeless((done.stdout + done.stderr).splitlines()),
                             self.timeless(command["output"].splitlines()))


@unittest.skipUnless(KILLS, "set PINTLE_KILLS")
class Kills(PodsCase):
    """In each round a pod starts, a job runs and the last round's pods end."""

    def kill_kubelet(self):
        self.kubelet.check_alive()
        self.kubelet.kill()
        self.kubelet.start()

    def kill_containerd(self):
        """The host starts it again."""
        with socket.socket(socket.AF_UNIX) as link:
            link.connect("/run/containerd/containerd.sock")
            pid = struct.unpack("3i", link.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]
        os.kill(pid, signal.SIGKILL)

    def begin_round(self, number):
        script = f"trap exit TERM; sleep {100000 + number} & wait"
        self.create(pod(f"web{number}", hostNetwork=False, terminationGracePeriodSeconds=2,
                        container={"command": ["sh", "-c", script]},
                        initContainers=[{"name": "i", "image": "busybox:1.37", "args": ["true"]}]))
        self.create(pod(f"job{number}", restartPolicy="OnFailure", container={"command": ["true"]}))
        for name in "web", "job":
            self.api.call("DELETE", f"{DEFAULT}/pods/{name}{number - 1}")

    def end_round(self, number):
        self.await_ready(f"web{number}")
        wait_for(lambda: self.get(f"job{number}")["status"]["phase"] == "Succeeded", "the job")
        self.delete(f"web{number - 1}")
        pauses = ["2147483647"] * 2
        wait_for(lambda: sleepers() == [str(100000 + number), *pauses, "9999"], "one of each")

    def survive(self, kill):
        self.start(pod("steady", hostNetwork=False))
        steady, begun = self.get("steady")["status"], time.monotonic()
        self.begin_round(0)
        self.end_round(0)
        span = time.monotonic() - begun
        for number in range(1, KILLS + 1):
            self.begin_round(number)
            time.sleep(span * (number - random.random()) / KILLS)
            kill()
            try:
                self.end_round(number)
            except AssertionError as error:
                self.fail(f"round {number}: {error}: {sleepers()}\n{self.kubelet.log()[-3000:]}")
            self.assertEqual(self.get("steady")["status"], steady)
        self.doCleanups()
        self.await_empty_node()

    def test_no_container_is_lost_doubled_or_left_when_the_kubelet_dies(self):
        self.survive(self.kill_kubelet)

    def test_no_container_is_lost_doubled_or_left_when_the_runtime_dies(self):
        self.survive(self.kill_containerd)


if __name__ == "__main__":
    node_host.enter()
    unittest.main()
