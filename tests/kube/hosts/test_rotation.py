"""`pintle-kube rotate`. tests/cluster/hosts/test_rotation.c tries the orders of its steps."""
import base64
import contextlib
import http.client
import json
import os
import pathlib
import shutil
import ssl
import threading
import time

from rigs import lan
from rigs.harness import PATIENCE_S, Client, wait_for
from rigs.node_host import DEFAULT

SECRETS = f"{DEFAULT}/secrets"
EXTENSIONS = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"
KEYS = "ca.key", "store-ca.key", "front-proxy-ca.key", "sa.key", "encryption.yaml"
# As client libraries do, it reads ca.crt once and its token from time to time.
CALLER = """
import http.client, pathlib, ssl, time
folder = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount")
context = ssl.create_default_context(cafile=folder / "ca.crt")
while True:
    token = (folder / "token").read_text()
    for _ in range(10):
        for connection, path in (
                (http.client.HTTPSConnection("kubernetes.default.svc", timeout=60, context=context),
                 "/api"),
                (http.client.HTTPConnection("web", timeout=60), "/")):
            try:
                connection.request("GET", path, headers={"Authorization": "Bearer " + token})
                print(connection.getresponse().status, flush=True)
            except OSError as error:
                print(path, error, flush=True)
            connection.close()
        time.sleep(0.2)
"""


def keys_of(host):
    return [pathlib.Path(host.disk, "authority", name).read_bytes() for name in KEYS]


def progress(host):
    return json.loads(pathlib.Path(host.disk, "cluster.json").read_bytes()).get("rotation", {})


def await_phase(host, phase):
    wait_for(lambda: progress(host).get("phase") == phase, f"the phase {phase}")


def rotate(host, flags=""):
    done = host.run(f"pintle-kube rotate {flags}", 5 * PATIENCE_S)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def verifying(host, authority, token=None):
    client = Client(6443, token, None, host.address)
    client.context = ssl.create_default_context(cafile=authority)
    client.context.verify_flags |= ssl.VERIFY_X509_STRICT
    return client


def status_of(host, port, stem, path, headers=None):
    """0 if the handshake fails."""
    try:
        return Client(port, None, stem, host.address).call("GET", path, None, headers)[0]
    except (ssl.SSLError, ConnectionError, http.client.HTTPException):
        return 0


class Case(lan.TestCase):

    def steal(self, host):
        return shutil.copytree(host.disk, f"{self.folder}/stolen-{time.monotonic_ns()}",
                               ignore=shutil.ignore_patterns("store", "backups", "*.lock"))

    def legacy_token(self, host):
        data = host.get(f"{SECRETS}/legacy").get("data", {})
        return base64.b64decode(data.get("token", "")).decode()

    def make_legacy_token(self, host):
        wait_for(lambda: host.get(f"{DEFAULT}/serviceaccounts/default"), "the default account")
        host.api.ok("POST", SECRETS, {
            "metadata": {"name": "legacy",
                         "annotations": {"kubernetes.io/service-account.name": "default"}},
            "type": "kubernetes.io/service-account-token"})
        return wait_for(lambda: self.legacy_token(host), "a token")

    def answers(self, host, stolen):
        """Of the API to an administrator and to the front proxy, and of the store's two ports."""
        return [status_of(host, 6443, f"{stolen}/pki/admin", "/api"),
                status_of(host, 6443, f"{stolen}/pki/front-proxy-client", "/api",
                          {"X-Remote-User": "x"}),
                status_of(host, 2379, f"{stolen}/pki/store", "/version"),
                status_of(host, 2380, f"{stolen}/pki/store", "/version")]

    def assert_refused(self, stolen, *servers):
        for host in servers:
            self.assertEqual(self.answers(host, stolen), [401, 401, 0, 0], host.name)

    @contextlib.contextmanager
    def calling(self, servers, authority):
        """As a pod: with the first CA, and a token that it reads late."""
        seen, ends = [], threading.Event()

        def call():
            token = self.legacy_token(servers[0])
            while not ends.wait(0.1):
                step = progress(servers[0]).get("nodeStep", "")
                for host in servers:
                    try:
                        seen.append(verifying(host, authority, token).call("GET", "/api")[0])
                    except (OSError, http.client.HTTPException) as error:
                        seen.append(repr(error))
                if step and not step.endswith("trust"):
                    token = self.legacy_token(servers[0])

        thread = threading.Thread(target=call)
        thread.start()
        try:
            yield
        finally:
            ends.set()
            thread.join()
        self.assertEqual(set(seen), {200})


class Servers(Case):

    def test_no_call_fails_the_old_keys_are_refused_and_a_backup_restores(self):
        a, b, c = servers = self.cluster("abc")
        token, invitation = self.make_legacy_token(a), a.invite("--server")
        a.create(SECRETS, "kept", stringData={"word": "x"})
        a.kube("invite --user kim")
        a.kube(f"backup {self.folder}/before")
        stolen, old_keys = self.steal(c), keys_of(a)
        self.assertEqual(self.answers(a, stolen), [200] * 4)
        starts = [host.log().count("API server is ready") for host in servers]

        with self.calling(servers, f"{stolen}/authority/ca.crt"):
            said = rotate(b, "--grace 4s")
        self.assertIn("Replaced: ca, store-ca, front-proxy-ca, token-key, encryption-key.", said)
        self.assertEqual([host.log().count("API server is ready") for host in servers], starts)
        new_keys = keys_of(a)
        self.assertFalse(set(new_keys) & set(old_keys))
        self.assert_refused(stolen, *servers)
        for host in servers:
            wait_for(lambda: keys_of(host) == new_keys, "the same keys")
            self.assertEqual(Client(6443, token, None, host.address).call("GET", "/api")[0], 401)
            self.assertNotEqual(pathlib.Path(host.disk, "pki/admin.key").read_bytes(),
                                pathlib.Path(stolen, "pki/admin.key").read_bytes())
        authority = pathlib.Path(a.disk, "authority/ca.crt").read_text("ascii")
        self.assertEqual(a.get(EXTENSIONS)["data"]["client-ca-file"], authority)
        self.assertEqual(a.get(EXTENSIONS)["data"]["requestheader-client-ca-file"],
                         pathlib.Path(a.disk, "authority/front-proxy-ca.crt").read_text("ascii"))
        published = f"{DEFAULT}/configmaps/kube-root-ca.crt"
        wait_for(lambda: a.get(published)["data"]["ca.crt"] == authority, "the pods' CA")
        bundles = "/apis/certificates.k8s.io/v1/clustertrustbundles"
        wait_for(lambda: [row["spec"]["trustBundle"] for row in a.get(bundles)["items"]]
                 == [authority], "the trust bundle")
        self.assertNotIn("kim", a.kube("credentials"))
        d = self.host("d")
        self.assertIn("its CA is not the token's", d.up(invitation, status=1))

        said = a.kube(f"restore --force {self.folder}/before")
        self.assertIn("stay as they are: ca, store-ca, front-proxy-ca, token-key.", said)
        self.assertIn("come back from the backup: encryption-key.", said)
        for host in servers:
            wait_for(lambda: keys_of(host) == [*new_keys[:-1], old_keys[-1]]
                     and host.get(f"{SECRETS}/kept"), f"{host.name} to follow")
        self.assert_refused(stolen, *servers)
        wait_for(lambda: self.legacy_token(a) not in ("", token), "a token of the new key")

    def test_a_server_with_keys_of_its_own_refuses(self):
        a, = self.cluster("a")
        self.assertIn("none of", a.kube("rotate --only sa", status=1))
        shutil.copy(f"{a.disk}/authority/ca.crt", f"{self.folder}/clients.crt")
        a.up(f"--client-ca-file {self.folder}/clients.crt")
        self.assertIn("has its own --client-ca-file", a.kube("rotate", status=1))
        self.assertEqual(progress(a), {})

    @lan.soak
    def test_it_goes_on_after_a_power_cut_in_each_phase(self):
        a, b, c = servers = self.cluster("abc")
        self.make_legacy_token(a)
        stolen = self.steal(a)
        c.power_off()
        a.kube("rotate --grace 0s --wait=false")
        self.await_fault(a, "rotation-waits", "c")
        self.assertIn("pintle-kube remove c", a.kube("rotate --leave-behind c", status=1))
        for phase in "trust", "use", "drop":
            await_phase(a, phase)
            self.assertFalse(progress(a).get("finished"))
            lan.at_once(lan.Host.power_off, servers)
            lan.at_once(lan.Host.power_on, servers)
        wait_for(lambda: progress(b).get("finished"), "the end")
        self.assert_refused(stolen, *servers)

        rotate(c, "--only ca --grace 0s")
        for host in servers:
            client = verifying(host, f"{stolen}/authority/ca.crt", self.legacy_token(a))
            self.assertEqual(client.call("GET", "/api")[0], 200)
        a.await_health()

    @lan.soak
    def test_status_names_the_server_that_it_waits_for(self):
        a, _, c = self.cluster("abc")
        c.power_off()
        a.kube("rotate --only store-ca --grace 0s --wait=false")
        await_phase(a, "trust")
        self.assertIn("Rotation: phase 1 of 3", a.kube("status", None))
        self.follow(a, "rotation-waits", lambda step: c.power_on())
        wait_for(lambda: progress(c).get("finished"), "the end")

    @lan.soak
    def test_on_a_new_host_the_keys_of_the_backup_come_back(self):
        a, = self.cluster("a")
        d, invitation = self.host("d", pods=True), a.invite()
        d.up(invitation)
        a.create(SECRETS, "kept", stringData={"word": "x"})
        a.kube(f"backup {self.folder}/before")
        old_keys = keys_of(a)
        rotate(a, "--grace 0s")
        d.up(invitation)
        a.power_off()
        e = self.host("e")
        self.assertIn("come back from the backup: ca, store-ca, front-proxy-ca, token-key, "
                      "encryption-key.", e.kube(f"restore {self.folder}/before"))
        self.assertEqual(keys_of(e), old_keys)
        wait_for(lambda: e.get(f"{SECRETS}/kept"), "the Secret")
        d.up(e.invite())
        e.await_heartbeat("d")


@lan.soak
class Pods(Case):

    def run_pod(self, server, name, node, command, folders=()):
        volumes = [{"name": f"v{i}", "hostPath": {"path": os.path.realpath(path)}}
                   for i, path in enumerate(folders)]
        mounts = [{"name": f"v{i}", "mountPath": path, "readOnly": True}
                  for i, path in enumerate(folders)]
        main = {"name": "main", "image": "busybox:1.36", "command": command, "volumeMounts": mounts}
        server.create(f"{DEFAULT}/pods", name, metadata={"name": name, "labels": {"app": name}},
                      spec={"nodeName": node, "volumes": volumes, "containers": [main]})
        wait_for(lambda: name in server.ready(f"{DEFAULT}/pods"), name, pause_max_s=1)

    def run_caller(self, server, node):
        self.run_pod(server, "caller", node, ["/usr/bin/python3", "-c", CALLER],
                     [path for path in ("/usr", "/lib", "/lib64") if os.path.exists(path)])
        wait_for(lambda: self.results(server)[-4:] == ["200"] * 4, "calls that work", pause_max_s=1)

    def results(self, server):
        status, text = server.call("GET", f"{DEFAULT}/pods/caller/log")
        self.assertEqual(status, 200, text)
        return text.decode().splitlines() if isinstance(text, bytes) else []

    def serve_web(self, server, node):
        self.run_pod(server, "web", node, ["nginx"])
        server.create(f"{DEFAULT}/services", "web",
                      spec={"selector": {"app": "web"}, "ports": [{"port": 80}]})

    def test_five_hosts_serve_their_pods_throughout(self):
        a, b, c, d, e = hosts = self.cluster("abc", "de", pods=True)
        f = self.host("f")
        f.up(a.invite("--server"))
        stolen = self.steal(f)
        a.kube("remove f")
        f.power_off()
        wait_for(lambda: f.address not in json.dumps(a.get(f"{DEFAULT}/endpoints/kubernetes")),
                 "the removed server to leave the Service", pause_max_s=1)
        self.serve_web(a, "e")
        self.run_caller(a, "d")
        kubelet_client = f"{stolen}/pki/kubelet-client"
        self.assertEqual(status_of(d, 10250, kubelet_client, "/pods"), 200)
        containers, before = [host.containers() for host in hosts], len(self.results(a))

        ends = threading.Event()
        logs = []
        reader = threading.Thread(target=lambda: [
            logs.append(host.call("GET", f"{DEFAULT}/pods/caller/log?tailLines=1")[0])
            for _ in iter(lambda: ends.wait(0.5), True) for host in (a, b, c)])
        reader.start()
        try:
            rotate(a, "--grace 10s")
        finally:
            ends.set()
            reader.join()
        after = len(self.results(a))
        wait_for(lambda: len(self.results(a)) > after + 30, "further calls", pause_max_s=1)
        self.assertEqual(set(self.results(a)[before:]), {"200"})
        self.assertEqual(set(logs), {200})
        self.assertEqual([host.containers() for host in hosts], containers)
        self.assert_refused(stolen, a, b, c)
        for host in hosts:
            self.assertEqual(status_of(host, 10250, kubelet_client, "/pods"), 401)
            a.await_heartbeat(host.name)
        a.await_health()

    def test_a_worker_that_is_left_behind_catches_up(self):
        a, d = self.cluster("a", "d")
        self.serve_web(a, "d")
        self.run_caller(a, "d")
        stolen = self.steal(a)
        d.cut()
        a.kube("rotate --grace 0s --wait=false")
        fix = self.await_fault(a, "rotation-waits", "d")["fix"]
        self.assertIn("`pintle-kube rotate --leave-behind d`", fix)
        self.assertIn("Left behind: d", rotate(a, "--leave-behind d"))
        d.mend()
        a.await_heartbeat("d")
        wait_for(lambda: status_of(d, 10250, f"{stolen}/pki/kubelet-client", "/pods") == 401)
        count = len(wait_for(lambda: self.results(a), despite=AssertionError))
        wait_for(lambda: self.results(a)[count:][-4:] == ["200"] * 4, "calls that work")


if __name__ == "__main__":
    lan.main(pods="PINTLE_SOAK" in os.environ)
