"""`invite`: what a token or a kubeconfig opens, and what it does not."""
import base64
import os
import pathlib
import subprocess
import time

from rigs.harness import wait_for
from rigs.loopback_hosts import JOIN, MAPS, SECRETS, Case, call, fields_of, main, secret_of


class Workers(Case):

    def request(self, folder, name, role="worker"):
        stem = f"{self.plane.dir}/{folder}"
        if not os.path.exists(f"{stem}.key"):
            subprocess.run([
                "openssl", "req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                "-nodes", "-keyout", f"{stem}.key", "-out", f"{stem}.csr", "-subj",
                "/O=system:masters/CN=root"
            ], check=True, capture_output=True)
        return {
            "name": name,
            "role": role,
            "addresses": "10.96.0.1",
            "request": pathlib.Path(f"{stem}.csr").read_text()
        }

    def join(self, token, folder, name):
        status, answer = call(self.a.address, "POST", JOIN, self.request(folder, name),
                              token=secret_of(token))
        self.assertEqual(status, 200, answer)
        self.assertNotIn("keys", answer)
        stem = f"{self.plane.dir}/{folder}"
        pathlib.Path(f"{stem}.crt").write_text(answer["certificate"])
        pathlib.Path(f"{stem}.serving").write_text(answer["servingCertificate"])
        return stem

    def test_a_workers_disk_opens_no_foreign_secret_and_no_server(self):
        a = self.a.up("--anonymous-auth=false")
        token = a.invite()
        stem = self.join(token, "w", "w")

        def as_worker(method, path, body=None):
            return call(a.address, method, path, body, stem)[0]

        wait_for(
            lambda: a.call("GET", "/api/v1/namespaces/default/serviceaccounts/default")[0] == 200)
        for node in "w", "other":
            a.ok("POST", SECRETS, {
                "metadata": {"name": node}, "stringData": {"key": "sesame-4711"}})
            a.ok("POST", "/api/v1/namespaces/default/pods", {"metadata": {"name": node}, "spec": {
                "nodeName": node, "containers": [
                    {"name": "c", "image": "i", "envFrom": [{"secretRef": {"name": node}}]}]}})
        for spec in {"podCIDR": "10.244.0.0/17"}, {"podCIDRs": ["10.244.0.0/17"]}:
            greedy = {"metadata": {"name": "w"}, "spec": spec}
            self.assertEqual(as_worker("POST", "/api/v1/nodes", greedy), 403)
        self.assertEqual(as_worker("POST", "/api/v1/nodes", {"metadata": {"name": "w"}}), 201)
        wait_for(lambda: a.ok("GET", "/api/v1/nodes/w")["spec"].get("podCIDR"))
        wait_for(
            lambda: as_worker("PUT", "/api/v1/nodes/w", a.ok("GET", "/api/v1/nodes/w")) == 200)
        self.assertEqual(as_worker("GET", f"{SECRETS}/w"), 200)
        wait_for(lambda: as_worker("GET", "/apis/discovery.k8s.io/v1/endpointslices") == 200)
        for method, path, body in [("GET", f"{SECRETS}/other", None),
                                   ("GET", "/api/v1/secrets", None),
                                   ("POST", "/api/v1/namespaces/default/services",
                                    {"metadata": {"name": "s"}}),
                                   ("POST", JOIN, self.request("w", "w", "server")),
                                   ("POST", JOIN, self.request("w", "other")),
                                   ("POST", JOIN, self.request("fresh", "w")),
                                   ("POST", "/pintle/v1/members", {}),
                                   ("DELETE", "/pintle/v1/hosts/a", None),
                                   ("DELETE", "/pintle/v1/hosts/other", None)]:
            self.assertEqual(as_worker(method, path, body), 403, path)
        self.assertEqual(as_worker("POST", JOIN, self.request("w", "w")), 200)
        for authority, verdict in ("authority/ca", False), ("pki/kubelet-ca", True):
            done = subprocess.run(
                ["openssl", "verify", "-CAfile", f"{a.dir}/{authority}.crt", f"{stem}.serving"],
                capture_output=True, check=False)
            self.assertEqual(done.returncode == 0, verdict)
        for path in pathlib.Path(a.dir, "store").rglob("*"):
            self.assertFalse(
                path.is_file() and base64.b64encode(b"sesame-4711") in path.read_bytes(), path)

        for name in "w", "a":
            status, answer = call(a.address, "POST", JOIN, self.request("second", name),
                                  token=secret_of(token))
            self.assertEqual(status, 409)
            self.assertIn("another host has the name", answer["message"])
        a.run("remove", "w")
        self.assertEqual(as_worker("GET", f"{SECRETS}/w"), 401)
        second = self.join(token, "second", "w")
        self.assertEqual(call(a.address, "GET", f"{SECRETS}/w", stem=second)[0], 200)
        self.assertEqual(as_worker("GET", f"{SECRETS}/w"), 401)
        self.assertIn("has no host", a.run("remove", "nobody", status=1))

    def test_bad_tokens_are_refused_with_the_reason(self):
        a, b = self.a.up(), self.host("b", 2)

        def refusal(token):
            return b.run("up", *b.flags, "--join", token, status=1)

        token, short = a.invite("--server"), a.invite("--server", "--ttl=1s")
        worker = a.invite()
        self.assertIn("altered", refusal(token[:30] + token[30:].swapcase()))
        self.assertIn("altered", refusal(token[:-9]))
        self.assertIn("altered", refusal(worker.replace("worker", "server", 1)))
        self.assertIn("no token", refusal("abcdef.0123456789abcdef"))
        status, answer = call(a.address, "POST", JOIN, self.request("b", "b", "server"),
                              token=secret_of(worker))
        self.assertEqual((status, answer["message"]),
                         (403, "the token was made for a worker, not for a server"))
        self.assertEqual(call(a.address, "GET", SECRETS, token=secret_of(token))[0], 403)
        request = self.request("b", "b", "server") | {"proof": "0" * 32}
        self.assertEqual(call(a.address, "POST", JOIN, request, token=secret_of(token))[0], 403)
        wait_for(lambda: time.time() > int(fields_of(short)[1]) + 1)
        self.assertIn("expired", refusal(short))
        token = a.invite("--server")  # a server remembers for ten seconds a token that it has seen
        a.ok("DELETE",
             f"/api/v1/namespaces/kube-system/secrets/bootstrap-token-{secret_of(token)[:6]}")
        self.assertIn("revoked", refusal(token))
        token = a.invite("--server")
        a.process.stop()
        self.host("impostor", 1).up()
        self.assertIn("its CA is not the token's", refusal(token))

    def test_a_person_gets_a_kubeconfig_with_one_role(self):
        text = self.a.up().run("invite", "--user=kim@example.com")
        stem = f"{self.plane.dir}/kim"
        for field, extension in ("certificate", "crt"), ("key", "key"):
            data = text.split(f"client-{field}-data: ")[1].split()[0]
            pathlib.Path(f"{stem}.{extension}").write_bytes(base64.b64decode(data))
        wait_for(lambda: call(self.a.address, "GET", MAPS, stem=stem)[0] == 200)
        self.assertEqual(call(self.a.address, "GET", SECRETS, stem=stem)[0], 403)
        self.assertIn("not found", self.a.run("invite", "--user=kim", "--role=none", status=1))

    def test_invite_says_that_no_server_answers(self):
        self.a.up().crash()
        self.assertRegex(self.a.run("invite", status=1), "no server answers .*pintle-kube status")


if __name__ == "__main__":
    main()
