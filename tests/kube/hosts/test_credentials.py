"""`invite --user`, `credentials` and `revoke`, and hosts' tunnels, on servers without pods."""
import base64
import contextlib
import json
import os
import pathlib
import select
import shutil
import socket
import ssl
import subprocess
import threading
import time

from rigs import lan
from rigs.harness import PATIENCE_S, Client, make_certificate, wait_for
from rigs.loopback_hosts import ACCOUNTS, JOIN, MAPS, SECRETS, Case, call, main, secret_of
from rigs.mock_server import MockServer
from access.test_long_requests import last_words, rechecks

RBAC = "/apis/rbac.authorization.k8s.io/v1"
REVIEWS = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
ENFORCE = "pod-security.kubernetes.io/enforce"
PRIVATE = "10.9.9.9"  # the workers' address; no route leads there


class AccessCase(Case):

    def keep(self, kubeconfig):
        """The stem of the kubeconfig's certificate and key."""
        self.serial = getattr(self, "serial", 0) + 1
        stem = f"{self.plane.dir}/user-{self.serial}"
        for field, extension in ("certificate", "crt"), ("key", "key"):
            data = kubeconfig.split(f"client-{field}-data: ")[1].split()[0]
            pathlib.Path(f"{stem}.{extension}").write_bytes(base64.b64decode(data))
        return stem

    def invite(self, *flags):
        """Returns the stem, the ID, and what the command has said."""
        done = subprocess.run(self.a.words("invite", *flags), capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        return self.keep(done.stdout), done.stderr.split()[-1], done.stderr

    def code(self, stem, path=SECRETS, host=None):
        return call((host or self.a).address, "GET", path, stem=stem)[0]

    def watch(self, stem, path=MAPS, host=None):
        client = Client(6443, None, stem, (host or self.a).address)
        response = self.enterContext(client.open("GET", f"{path}?watch=1"))
        self.assertEqual(response.status, 200)
        return response

    def listed(self):
        return {row.get("id", row.get("user")): row
                for row in json.loads(self.a.run("credentials", "-o", "json"))}

    def as_released(self, user, role):
        """What `invite --user` of earlier releases has made."""
        self.a.ok("POST", f"{RBAC}/clusterrolebindings", {
            "metadata": {"name": f"pintle:user:{user}:{role}"},
            "roleRef": {"kind": "ClusterRole", "name": role},
            "subjects": [{"kind": "User", "name": user}]})
        return make_certificate(f"{self.plane.dir}/{user}", f"/CN={user}",
                                f"{self.a.dir}/authority/ca")


class People(AccessCase):

    def test_a_blocked_audit_log_holds_up_no_invitation_or_revocation(self):
        policy, log = (pathlib.Path(self.plane.dir, name) for name in ("policy", "audit"))
        policy.write_text(json.dumps({
            "apiVersion": "audit.k8s.io/v1", "kind": "Policy",
            "rules": [{"level": "Metadata", "users": ["kubernetes-admin", "kim"]}]}))
        os.mkfifo(log)
        pipe = os.open(log, os.O_RDWR | os.O_NONBLOCK)
        self.addCleanup(os.close, pipe)
        a = self.a.up(f"--audit-policy-file={policy}", f"--audit-log-path={log}")
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(pipe, b"\n")
        self.assertEqual(a.call("GET", f"{SECRETS}?timeout=1s")[0], 504)
        kim, kim_id, _ = self.invite("--user=kim", "--role=edit", "--namespace=default")
        with Client(6443, None, kim, a.address).open(
                "GET", f"{SECRETS}?timeout=1s",
                headers={"User-Agent": "pintle-kube-access/1"}) as answer:
            self.assertEqual(answer.status, 504)
        for each in kim_id, secret_of(a.invite())[:6]:
            a.run("revoke", each)
        self.assertEqual(list(self.listed()), ["admin"])

    def test_each_kubeconfig_has_its_own_role_and_its_own_end(self):
        a = self.a.up()
        lost, lost_id, _ = self.invite("--user=kim", "--role=cluster-admin")
        viewer, viewer_id, said = self.invite("--user=kim")
        self.assertIn(f"{lost_id} with the role cluster-admin is not revoked", said)
        wait_for(lambda: self.code(viewer, MAPS) == 200)
        self.assertEqual((self.code(lost), self.code(viewer)), (200, 403))

        a.ok("DELETE", f"{RBAC}/clusterrolebindings/pintle:user:kim:cluster-admin")
        new, new_id, _ = self.invite("--user=kim", "--role=cluster-admin")
        twin, twin_id, _ = self.invite("--user=kim", "--role=cluster-admin")
        self.assertEqual([self.code(stem) for stem in (lost, new, twin)], [403, 200, 200])
        token = a.invite()
        token_id = secret_of(token)[:6]
        self.assertEqual({name: row["state"] for name, row in self.listed().items()},
                         {lost_id: "unbound", **dict.fromkeys(
                             ("admin", viewer_id, new_id, twin_id, token_id), "valid")})
        self.assertRegex(a.run("credentials"),
                         rf"\n{token_id} +token +- +worker +- +20\S+ +valid\n")

        a.ok("POST", f"{RBAC}/clusterrolebindings", {
            "metadata": {"name": "by-hand"}, "roleRef": {"kind": "ClusterRole", "name": "view"},
            "subjects": [{"kind": "User", "name": "kim"}]})
        watch = self.watch(new)
        a.run("revoke", new_id)
        a.run("revoke", token_id)
        self.assertEqual(last_words(watch), 401)
        self.assertEqual((self.code(new, MAPS), self.code(twin)), (401, 200))
        self.assertEqual(call(a.address, "POST", JOIN, {}, token=secret_of(token))[0], 401)
        self.assertIn("no credential has the ID", a.run("revoke", new_id, status=1))
        self.assertIn("no credential has the ID", a.run("revoke", "a/../b", status=1))
        self.assertEqual(call(a.address, "GET", "/pintle/v1/credentials", stem=twin)[0], 403)

        a.run("revoke", "--user=kim")
        self.assertEqual({self.code(stem) for stem in (lost, viewer, twin)}, {401})
        self.assertEqual(set(self.listed()), {"admin", "kim"})
        self.assertNotIn("pintle:user", json.dumps(a.ok("GET", f"{RBAC}/clusterrolebindings")))

        old = self.as_released("ann", "cluster-admin")
        self.assertEqual(self.listed()["ann"]["kind"], "name")
        lesser, _, said = self.invite("--user=ann")
        self.assertIn("has the name ann#", said)
        self.assertEqual([self.code(old), self.code(lesser), self.code(lesser, MAPS)],
                         [200, 403, 200])
        a.run("revoke", "--user=ann")
        again = self.invite("--user=ann", "--role=cluster-admin")[0]
        self.assertEqual([self.code(stem) for stem in (old, lesser, again)], [401, 401, 200])
        a.run("revoke", "--user=ann", "--undo")
        self.assertEqual(self.code(old), 403)
        self.assertIn("Check the name", a.run("revoke", "--user=an"))
        for name in "kubernetes-admin", "system:node:a":
            a.run("revoke", f"--user={name}", status=1)

    @lan.soak
    def test_a_team_is_confined_to_its_namespace(self):
        admission = pathlib.Path(self.plane.dir, "admission.json")
        a = self.a.up()
        levels = {"plain": None, "open": "privileged", "strict": "restricted", "seen": None}
        for name, level in levels.items():
            a.ok("POST", "/api/v1/namespaces",
                 {"metadata": {"name": name, "labels": {ENFORCE: level} if level else {}}})

        def level_after(name, role):
            self.stem, _, self.said = self.invite("--user=kim", f"--role={role}", "-n", name)
            return a.ok("GET", f"/api/v1/namespaces/{name}")["metadata"]["labels"].get(ENFORCE)

        self.assertIsNone(level_after("kube-system", "edit"))
        self.assertIn("amounts to an administrator", self.said)
        self.assertEqual(level_after("open", "edit"), "privileged")
        self.assertIn("can take over hosts", self.said)
        self.assertEqual([level_after("seen", "view"), level_after("strict", "admin"),
                          level_after("plain", "edit")], [None, "restricted", "baseline"])
        self.assertNotIn("Warning", self.said)
        wait_for(lambda: self.code(self.stem, "/api/v1/namespaces/plain/secrets") == 200)
        for name in "kube-system", "open":
            self.assertEqual(self.code(self.stem, f"/api/v1/namespaces/{name}/secrets"), 403)
        self.assertIn("amounts to an administrator", self.invite("--user=kim", "--role=edit")[2])
        self.assertIn("namespace: plain", a.run("invite", "--user=kim", "-n", "plain"))
        before = self.listed()
        self.assertIn("create namespace", a.run("invite", "--user=kim", "-n", "typo", status=1))
        a.ok("POST", f"{RBAC}/clusterrolebindings", {
            "metadata": {"name": "pintle:user:bo:view"},
            "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"}})
        self.assertIn("another role", a.run("invite", "--user=bo", status=1))
        self.assertEqual(self.listed(), before)

        admission.write_text(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
            "plugins": [{"name": "PodSecurity", "configuration": {
                "apiVersion": "pod-security.admission.config.k8s.io/v1",
                "kind": "PodSecurityConfiguration", "defaults": {"enforce": "restricted"}}}]}))
        a.process.stop()
        a.up(f"--admission-control-config-file={admission}")
        self.assertIsNone(level_after("seen", "edit"))

    def test_admin_kubeconfig_is_replaced_on_a_running_cluster(self):
        a = self.a.up()
        b = self.host("b", 2).up("--join", a.invite("--server"))
        leaked, of_b = (self.keep(pathlib.Path(host.dir, "admin.kubeconfig").read_text())
                        for host in (a, b))
        watch = self.watch(leaked, host=b)
        self.assertIn("Replaced", a.run("revoke", "admin"))
        self.assertEqual(last_words(watch), 401)
        new = self.keep(pathlib.Path(a.dir, "admin.kubeconfig").read_text())
        for host in a, b:
            self.assertEqual([self.code(stem, host=host) for stem in (leaked, new, of_b)],
                             [401, 200, 200])
        a.await_roles(a="voter", b="learner")

        # The command has died after it revoked the key.
        key = subprocess.run(["openssl", "rsa", "-in", f"{new}.key", "-RSAPublicKey_out",
                              "-outform", "DER"], check=True, capture_output=True).stdout
        digest = subprocess.run(["sha256sum"], input=key, check=True, capture_output=True).stdout
        a.ok("POST", "/pintle/v1/credentials", {"revokeKeys": [digest.decode().split()[0]]})
        self.assertIn("revoke admin", a.run("credentials", status=1))
        a.run("revoke", "admin")
        self.assertEqual([self.code(stem) for stem in (leaked, new, f"{a.dir}/pki/admin")],
                         [401, 401, 200])

    @lan.soak
    def test_a_watch_ends_with_the_key_that_signed_its_token(self):
        a = self.a.up()
        a.ok("POST", f"{RBAC}/clusterrolebindings", {
            "metadata": {"name": "all"},
            "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"kind": "Group", "name": "system:serviceaccounts"}]})
        token = wait_for(lambda: a.ok("POST", f"{ACCOUNTS}/default/token", {"spec": {}}),
                         despite=AssertionError)["status"]["token"]
        watch = self.enterContext(
            Client(6443, token, None, a.address).open("GET", f"{MAPS}?watch=1"))
        admin = Client(6443, None, f"{a.dir}/pki/admin", a.address)
        wait_for(lambda: rechecks(admin)["kept"])
        shutil.copy(f"{a.dir}/pki/admin.key", f"{a.dir}/authority/sa.key")
        self.assertEqual((watch.status, last_words(watch)), (200, 401))

    @lan.soak
    def test_a_kubeconfig_names_the_server_that_has_made_it(self):
        for host in self.three():
            made = subprocess.check_output(host.words("invite", "--user=kim"), text=True)
            self.assertIn(f"server: https://{host.address}:6443\n", made)

    @lan.soak
    def test_a_revoked_credentials_watch_ends_within_five_seconds_on_every_server(self):
        hosts = self.three()
        stem, name, _ = self.invite("--user=kim", "--role=cluster-admin")
        wait_for(lambda: all(self.code(stem, host=host) == 200 for host in hosts))
        watches = [self.watch(stem, host=host) for host in hosts]
        self.a.run("revoke", name)
        revoked = time.monotonic()
        self.assertLessEqual({last_words(watch) for watch in watches}, {401, 403})
        took = time.monotonic() - revoked
        print(f"the watches ended after {took:.1f} s")
        self.assertLess(took, 5)


class Worker:
    """A host that has joined, with a mock kubelet that only its tunnels lead to."""

    def __init__(self, test, name, token):
        self.test, self.name, self.stem = test, name, f"{test.plane.dir}/{name}"
        subprocess.run(["openssl", "req", "-new", "-newkey", "ec", "-pkeyopt",
                        "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{self.stem}.key", "-out",
                        f"{self.stem}.csr", "-subj", "/CN=x"], check=True, capture_output=True)
        status, answer = call(test.a.address, "POST", JOIN, {
            "name": name, "role": "worker", "addresses": PRIVATE,
            "request": pathlib.Path(f"{self.stem}.csr").read_text()}, token=secret_of(token))
        assert status == 200, answer
        pathlib.Path(f"{self.stem}.crt").write_text(answer["certificate"])
        pathlib.Path(f"{self.stem}-serving.crt").write_text(answer["servingCertificate"])
        shutil.copy(f"{self.stem}.key", f"{self.stem}-serving.key")
        self.kubelet = test.enterContext(MockServer(certificate=f"{self.stem}-serving"))
        self.kubelet.respond = lambda request: request.reply(name.encode())
        test.a.ok("POST", "/api/v1/nodes", {"metadata": {"name": name}, "status": {
            "addresses": [{"type": "InternalIP", "address": PRIVATE}]}})

    def offer(self, query="via=1"):
        """Returns the status and the connection."""
        address = self.test.a.address
        plain = socket.create_connection((address, 6443), PATIENCE_S, (address, 0))
        stream = self.test.enterContext(Client(6443, None, self.stem).context.wrap_socket(plain))
        stream.sendall(f"GET /pintle/v1/tunnel?{query} HTTP/1.1\r\nHost: api\r\n"
                       "Connection: Upgrade\r\nUpgrade: pintle-tunnel\r\n\r\n".encode())
        head = b""
        while not head.endswith(b"\r\n\r\n"):
            head += stream.recv(1)
        return int(head.split()[1]), stream

    def carry(self, port=None):
        """Opens a spare that leads to the kubelet."""
        status, spare = self.offer()
        assert status == 101, status

        def pump():
            with socket.create_connection(("127.0.0.1", port or self.kubelet.port)) as kubelet:
                peers = {spare: kubelet, kubelet: spare}
                try:
                    while ready := select.select(peers, [], [], PATIENCE_S)[0]:
                        if not (data := ready[0].recv(1 << 20)):
                            return
                        peers[ready[0]].sendall(data)
                except (OSError, ValueError):
                    pass

        threading.Thread(target=pump, daemon=True).start()

    def ask(self, port=""):
        return Client(6443, None, f"{self.test.a.dir}/pki/admin", self.test.a.address).call(
            "GET", f"/api/v1/nodes/{self.name}{port}/proxy/healthz")


def has_ended(stream):
    try:
        return stream.recv(1) == b""
    except (ConnectionError, ssl.SSLError):
        return True


class Tunnels(AccessCase):

    def test_a_tunnel_serves_only_its_own_kubelet_and_ends_with_its_host(self):
        a = self.a.up("--recheck-long-requests=false")
        token = a.invite()
        v, w = Worker(self, "v", token), Worker(self, "w", token)
        self.assertIn("unreachable", v.ask()[1]["message"])
        self.assertEqual(v.offer(f"address={a.address}")[0], 204)
        self.assertEqual(call(a.address, "GET", "/pintle/v1/tunnel", stem=v.stem)[0], 400)
        self.assertEqual(a.call("GET", "/pintle/v1/tunnel")[0], 403)

        stale = v.offer()[1]
        v.carry()
        self.assertTrue(has_ended(stale))
        self.assertIn("unreachable", w.ask()[1]["message"])
        self.assertIn("unreachable", v.ask(":22")[1]["message"])
        self.assertEqual(v.ask(), (200, b"v"))

        impostor = self.enterContext(MockServer(certificate=make_certificate(
            f"{self.plane.dir}/impostor", "/CN=w", None, [f"subjectAltName=IP:{PRIVATE}"])))
        w.carry(impostor.port)
        self.assertRegex(w.ask()[1]["message"], "tunnel of w: .*unknown authority")
        answers = []
        waiter = threading.Thread(target=lambda: answers.append(w.ask()))
        waiter.start()
        w.carry()
        waiter.join()
        self.assertEqual(answers, [(200, b"w")])

        spares = [w.offer(f"via={number}")[1] for number in range(5)]
        self.assertTrue(has_ended(spares[0]))
        spares[1].sendall(b"unasked")
        self.assertTrue(has_ended(spares[1]))
        v.carry()  # only one of the server's loops has kept the first connection
        a.run("remove", "w")
        self.assertTrue(all(map(has_ended, spares[2:])))
        self.assertEqual(w.offer()[0], 401)
        self.assertEqual(v.ask(), (200, b"v"))

    @lan.soak
    def test_a_kubelet_is_told_to_refuse_a_revoked_certificate(self):
        w = Worker(self, "w", self.a.up().invite())
        extra = {"authentication.kubernetes.io/credential-id": ["X509SHA256=0"]}

        def allowed():
            return [call(self.a.address, "POST", REVIEWS,
                         {"spec": {"user": user, "groups": ["system:masters"], "extra": extra,
                                   "resourceAttributes": {"verb": "get", "resource": "nodes"}}},
                         w.stem)[1]["status"]["allowed"]
                    for user in ("ann", "kubernetes-admin", "kube-apiserver-kubelet-client")]

        self.assertEqual(allowed(), [True] * 3)
        self.a.run("revoke", "--user=ann")
        self.a.run("revoke", "admin")
        self.assertEqual(allowed(), [False, False, True])

    def test_a_removed_hosts_watch_ends(self):
        a = self.a.up()
        token = a.invite()
        v, w = Worker(self, "v", token), Worker(self, "w", token)
        staying, going = (self.watch(host.stem, "/api/v1/services") for host in (v, w))
        a.run("remove", "w")
        self.assertEqual(last_words(going), 401)
        a.ok("POST", "/api/v1/namespaces/default/services",
             {"metadata": {"name": "later"}, "spec": {"clusterIP": "None"}})
        while b'"later"' not in (line := staying.readline()):
            self.assertTrue(line)


if __name__ == "__main__":
    main()
