"""`pintle-kube server`: its files and safe defaults. Also the store under the name `etcd`."""
import base64
import concurrent.futures
import http.client
import json
import os
import pathlib
import shutil
import socket
import ssl
import subprocess
import unittest
import unittest.mock

import kubernetes
from rigs.harness import PATIENCE_S, PINTLE, ROOT, Client, Plane, free_port, wait_for
from rigs.hosts import Host

MAPS = "/api/v1/namespaces/default/configmaps"
SECRETS = "/api/v1/namespaces/default/secrets"
ACCOUNTS = "/api/v1/namespaces/default/serviceaccounts"


def open_waiting_requests(api, count):
    """Returns an HTTP/2 connection with lists that wait for a revision of the far future."""
    def frame(kind, flags, stream, body=b""):
        head = len(body).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big")
        return head + body

    path = f"{MAPS}?resourceVersion=999999999".encode()
    fields = b"\x82\x87\x01\x01a\x04" + bytes([len(path)]) + path  # GET, https, authority, path
    api.context.set_alpn_protocols(["h2"])
    connection = api.context.wrap_socket(socket.create_connection(("127.0.0.1", api.port)))
    connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0)
                       + b"".join(frame(1, 5, 2 * i + 1, fields) for i in range(count)))
    return connection


class Server(unittest.TestCase):
    def setUp(self):
        self.plane = self.enterContext(Plane(members=0, serve=False))
        self.host = Host(self.plane)

    def assert_refused(self, flags, message):
        done = subprocess.run(
            self.host.command + flags, capture_output=True, text=True, timeout=PATIENCE_S)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(message, done.stderr)

    def test_the_kubeconfig_works_and_nothing_is_open(self):
        host = self.host.start().await_ready()
        with kubernetes.config.new_client_from_config(f"{host.dir}/admin.kubeconfig") as client:
            self.assertEqual(len(kubernetes.client.CoreV1Api(client).list_namespace().items), 4)
        for name in ("", "admin.kubeconfig", "authority/ca.key", "pki/admin.key"):
            self.assertEqual(os.stat(f"{host.dir}/{name}").st_mode & 0o077, 0, name)
        self.assertEqual(Client(host.port, token=None).call("GET", MAPS)[0], 403)
        self.assertRaises(OSError, socket.create_connection, ("127.0.0.2", host.port))
        for port in (host.store_port, host.peer_port):
            Client(port, None, f"{host.dir}/pki/store").ok("GET", "/version")
            for certificate in (None, f"{host.dir}/pki/admin"):
                with self.assertRaises((OSError, http.client.HTTPException)):
                    Client(port, None, certificate).call("GET", "/version")

    def test_the_controllers_are_served_while_all_others_are_turned_away(self):
        host = self.host.start("--leader-elect-retry-period=2s").await_ready()
        flooder = Client(host.port, token=None, certificate=f"{host.dir}/pki/admin")
        lease = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler"
        wait_for(lambda: host.api.call("GET", lease)[0] == 200, "a leader")
        query = "?watch=1&fieldSelector=metadata.name%3Dkube-scheduler"
        watch = self.enterContext(host.api.open("GET", lease.rpartition("/")[0] + query))
        reader = self.enterContext(concurrent.futures.ThreadPoolExecutor())

        def is_full():
            if host.api.call("GET", MAPS)[0] == 429:
                return True
            self.enterContext(open_waiting_requests(flooder, 1000))
            return False

        wait_for(is_full, "a refusal", pause_max_s=0.01)
        renewals = reader.submit(lambda: [watch.readline() for _ in range(4)])
        wait_for(lambda: is_full() and renewals.done(), "renewals", pause_max_s=0.05)
        self.assertIn(b"MODIFIED", renewals.result()[-1])
        self.assertNotIn("Too many requests", host.process.said())

    def test_a_separate_api_server_reaches_the_store_with_tls(self):
        host = self.host.start().await_ready()
        made = host.api.ok("POST", MAPS, {"metadata": {"name": "shared"}})
        self.plane.endpoints = [f"https://127.0.0.1:{host.store_port}"]
        _, api = self.plane.start_apiserver([
            f"--etcd-cafile={host.dir}/authority/store-ca.crt",
            f"--etcd-certfile={host.dir}/pki/store.crt",
            f"--etcd-keyfile={host.dir}/pki/store.key"])
        self.assertEqual(api.ok("GET", f"{MAPS}/shared"), made)

    def test_a_restart_keeps_data_and_credentials_and_follows_new_names(self):
        host = self.host.start().await_ready()
        api = host.api
        made = api.ok("POST", MAPS, {"metadata": {"name": "kept"}})
        context = ssl.create_default_context(cafile=f"{host.dir}/authority/ca.crt")
        self.assert_refused([], "in use by another process")
        host.process.kill()
        host.start("--external-hostname=plane.test").await_ready()
        self.assertEqual(api.ok("GET", f"{MAPS}/kept"), made)
        connection = socket.create_connection(("127.0.0.1", host.port))
        context.wrap_socket(connection, server_hostname="plane.test").close()
        host.process.stop()
        shutil.rmtree(f"{host.dir}/authority")
        self.assert_refused([], "although there is data")

    def test_a_store_that_is_truncated_while_serving_is_rebuilt(self):
        host = self.host.start("--api-only", "--store-flag=--scrub-interval=100ms").await_ready()
        made = host.api.ok("POST", MAPS, {"metadata": {"name": "kept"}})
        store, = pathlib.Path(host.dir).rglob("store.mdb")
        os.truncate(store, 8192)
        wait_for(store.with_suffix(".mdb.damaged").exists, "the store to be set aside")
        self.assertEqual(host.await_ready().api.ok("GET", f"{MAPS}/kept"), made)

    def test_the_certificate_keeps_the_address_of_the_service(self):
        host = self.host.start("--api-only").await_ready()
        host.process.stop()
        self.assert_refused(["--service-cluster-ip-range=10.43.0.0/16"], "has 10.96.0.0/12")
        host.start("--api-only", "--service-cluster-ip-range=10.43.0.0/16", "--change-cluster")
        host.await_ready()
        context = ssl.create_default_context(cafile=f"{host.dir}/authority/ca.crt")
        connection = socket.create_connection(("127.0.0.1", host.port))
        context.wrap_socket(connection, server_hostname="10.96.0.1").close()

    def test_tokens_are_signed_with_an_elliptic_key_unless_the_directory_has_another(self):
        def algorithm():
            api = self.host.start("--api-only").await_ready().api
            api.call("POST", ACCOUNTS, {"metadata": {"name": "a"}})
            token = api.ok("POST", f"{ACCOUNTS}/a/token", {})["status"]["token"]
            Client(self.host.port, token).ok("GET", "/api")
            self.host.process.stop()
            return json.loads(base64.urlsafe_b64decode(token.split(".")[0] + "=="))["alg"]

        self.assertEqual(algorithm(), "ES256")
        subprocess.run(["openssl", "genrsa", "-out", f"{self.host.dir}/authority/sa.key"],
                       check=True, capture_output=True)
        self.assertEqual(algorithm(), "RS256")

    def test_a_misspelled_resource_to_encrypt_stops_only_a_new_server(self):
        path = pathlib.Path(self.plane.dir, "encryption.json")
        path.write_text(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{"resources": ["secret"], "providers": [{"identity": {}}]}]}), "utf-8")
        flag = f"--encryption-provider-config={path}"
        self.assert_refused([flag], '"secret" names no resource')
        self.host.start("--api-only").await_ready().process.stop()
        self.host.start("--api-only", flag).await_ready()
        self.assertIn("names no resource", self.host.process.log())

    def test_more_plugins_keep_node_restriction(self):
        as_node = {"Impersonate-User": "system:node:one", "Impersonate-Group": "system:nodes"}
        for flag, status in [("--enable-admission-plugins=AlwaysPullImages", 403),
                             ("--disable-admission-plugins=NodeRestriction", 201)]:
            api = self.host.start("--api-only", flag).await_ready().api
            other = {"metadata": {"name": "two"}}
            self.assertEqual(api.call("POST", "/api/v1/nodes", other, as_node)[0], status)
            self.host.process.stop()

    def test_the_default_key_still_reads_under_the_operators_own(self):
        def stored():
            return self.host.pintlectl("get", "/registry/secrets/default/s", "-w", "fields")

        api = self.host.start("--api-only").await_ready().api
        made = api.ok("POST", SECRETS, {"metadata": {"name": "s"}, "data": {"k": "dg=="}})
        self.assertIn("k8s:enc:secretbox:v1:pintle:", stored())
        self.host.process.stop()
        own = pathlib.Path(self.plane.dir, "own.yaml")
        own.write_text(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{"resources": ["secrets"], "providers": [
                {"aesgcm": {"keys": [{"name": "own", "secret": "A" * 43 + "="}]}}]}]}), "ascii")
        self.host.start("--api-only", f"--encryption-provider-config={own}").await_ready()
        api.ok("PUT", f"{SECRETS}/s", made)
        self.assertIn("k8s:enc:aesgcm:v1:own:", stored())

    def test_systemd_is_told_when_the_api_serves(self):
        listener = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        listener.bind(f"{self.plane.dir}/notify")
        listener.settimeout(PATIENCE_S)
        with unittest.mock.patch.dict(os.environ, NOTIFY_SOCKET=listener.getsockname()):
            self.host.start("--api-only")
        self.assertEqual(listener.recv(64), b"READY=1")
        self.assertTrue(Client(self.host.port, token=None).is_ready())

    def test_the_directory_of_0_2_opens_and_gets_a_record(self):
        shutil.unpack_archive(f"{ROOT}/tests/system/released/0.2-kube.tar.gz", self.host.dir)
        host = self.host.start("--expect-nodes").await_ready()
        self.assertEqual(host.api.ok("GET", f"{MAPS}/kept")["data"], {"key": "value"})
        self.assertEqual(host.api.ok("GET", f"{SECRETS}/kept")["data"], {"key": "dmFsdWU="})
        record = json.loads(pathlib.Path(host.dir, "cluster.json").read_text("utf-8"))
        self.assertEqual(record["features"], ["kube-dns"])
        self.assertFalse(os.path.exists(f"{host.dir}/authority/encryption.yaml"))

    def test_a_store_beside_its_folder_is_refused(self):
        os.makedirs(f"{self.host.dir}/member")
        self.assert_refused([], f"--data-dir {self.host.dir}/store")

    def test_one_host_grows_only_by_adding_members(self):
        host = self.host.start("--api-only").await_ready()
        made = host.api.ok("POST", MAPS, {"metadata": {"name": "kept"}})
        host.process.stop()
        own, other = f"https://127.0.0.2:{host.peer_port}", f"https://127.0.0.3:{free_port()}"
        cluster = f"a={own},b={other}"
        self.assert_refused([f"--initial-cluster={cluster}"], "that of a single host")

        host.start("--api-only").await_ready()
        member, = host.store_client().ok("POST", "/v3/cluster/member/list", {})["members"]
        host.pintlectl("member", "update", f"{int(member['ID']):x}", f"--peer-urls={own}")
        host.process.stop()
        host.start("--api-only", f"--initial-cluster={cluster}").await_ready()
        host.pintlectl("member", "add", "b", f"--peer-urls={other}")
        second = Host(self.plane, "b", cluster)
        shutil.copytree(f"{host.dir}/authority", f"{second.dir}/authority")
        second.start("--api-only", "--initial-cluster-state=existing").await_ready()
        self.assertEqual(second.api.ok("GET", f"{MAPS}/kept"), made)
        health = host.pintlectl("endpoint", "health", "--cluster")
        for address in (f"127.0.0.2:{host.store_port}", f"127.0.0.3:{second.store_port}"):
            self.assertIn(f"{address} is healthy", health)
        second.process.kill()
        host.process.kill()

    def test_mistakes_are_named(self):
        own, other = (f"127.0.0.1:{free_port()}" for _ in range(2))
        for flag, message in [
            (f"--initial-cluster=a=https://{own},b=https://{other}", "--create-authority"),
            (f"--initial-cluster=a=http://{own}", "is not NAME=https://HOST:PORT"),
            ("--name=b", "is not in --initial-cluster"),
            ("--data-dir=", "must not be empty"),
            ("--store-flag=quota", "is not --NAME=VALUE"),
            ("--store-flag=--no-such=1,2", "no-such"),
        ]:
            with self.subTest(flag):
                self.assert_refused([flag], message)

    def test_the_store_runs_as_etcd_with_the_flags_of_envtest(self):
        link, url = f"{self.plane.dir}/etcd", f"http://127.0.0.1:{free_port()}"
        os.symlink(PINTLE, link)
        usage = subprocess.run([link, "--help"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertRegex(usage.stdout.decode(), r"(?m)^\s*--unsafe-no-fsync\b")
        self.plane.run([link, f"--advertise-client-urls={url}", f"--listen-client-urls={url}",
                        f"--data-dir={self.plane.dir}/data", "--unsafe-no-fsync=true",
                        f"--listen-peer-urls=http://127.0.0.1:{free_port()}"])
        self.plane.endpoints = [url]
        self.plane.start_apiserver()


if __name__ == "__main__":
    unittest.main()
