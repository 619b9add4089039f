"""The controller manager's command lines, its election, and the credentials that it issues."""
import base64
import hashlib
import re
import ssl
import subprocess
import unittest
from pathlib import Path

from rigs.harness import (PATIENCE_S, PINTLE_KUBE, Client, Plane, free_port, make_certificate,
                          upstream, wait_for)

MANAGER = [PINTLE_KUBE, "controller-manager"]
DEFAULT = "/api/v1/namespaces/default"
REQUESTS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
ROLES = "/apis/rbac.authorization.k8s.io/v1/clusterroles"
NODE = "/O=system:nodes/CN=system:node:a"
KUBELET = "kube-apiserver-client-kubelet"

KUBEADM = """--allocate-node-cidrs=true --authentication-kubeconfig={config}
    --authorization-kubeconfig={config} --bind-address=127.0.0.1 --client-ca-file={ca}.crt
    --cluster-cidr=10.244.0.0/16 --cluster-name=kubernetes --cluster-signing-cert-file={ca}.crt
    --cluster-signing-key-file={ca}.key --controllers=*,bootstrapsigner,tokencleaner
    --kubeconfig={config} --leader-elect=true --requestheader-client-ca-file={ca}.crt
    --root-ca-file={ca}.crt --service-account-private-key-file={dir}/sa.key
    --service-cluster-ip-range=10.96.0.0/12 --use-service-account-credentials=true"""
LOCAL_UP_CLUSTER = """--v=3 --vmodule= --service-account-private-key-file={dir}/sa.key
    --service-cluster-ip-range=10.0.0.0/24 --root-ca-file={ca}.crt
    --cluster-signing-cert-file={ca}.crt --cluster-signing-key-file={ca}.key
    --enable-hostpath-provisioner=false --pvclaimbinder-sync-period=15s
    --feature-gates=AllAlpha=false --emulated-version= --cloud-provider= --cloud-config=
    --configure-cloud-routes=true --authentication-kubeconfig {config}
    --authorization-kubeconfig {config} --kubeconfig {config} --use-service-account-credentials
    --controllers=* --leader-elect=true --cert-dir={dir} --bind-address=127.0.0.1 --master={url}"""
SLOW_HOST = ["--leader-elect-lease-duration=60s", "--leader-elect-renew-deadline=50s"]


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)


def user_of(client):
    review = client.ok("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", {})
    return review["status"]["userInfo"]["username"]


class ControllerManager(unittest.TestCase):
    """The program runs as upstream's user, so it has only upstream's rights."""

    @classmethod
    def setUpClass(cls):
        cls.plane = plane = Plane()
        cls.addClassCleanup(plane.close)
        cls.api = plane.api
        user = make_certificate(f"{plane.dir}/user", "/CN=system:kube-controller-manager", plane.ca)
        config = Path(plane.kubeconfig)
        config.write_text(config.read_text().replace(
            '"token": "admin-token"',
            f'"client-certificate": "{user}.crt", "client-key": "{user}.key"'))
        cls.leader = plane.run(cls.command(KUBEADM, free_port()))
        wait_for(lambda: cls.leader.check_alive() or "acquired lease" in cls.leader.log())

    @classmethod
    def command(cls, flags, port=0):
        plane = cls.plane
        flags = flags.format(config=plane.kubeconfig, ca=plane.ca, dir=plane.dir, url=cls.api.url)
        return [*MANAGER, *flags.split(), *SLOW_HOST, f"--secure-port={port}"]

    def await_object(self, path, condition):
        wait_for(lambda: condition(self.api.call("GET", path)[1]), path)
        return self.api.call("GET", path)[1]

    def request(self, signer, subject, usage="client auth", extension=None, **spec):
        """Returns the request's path. Its key is issued.key."""
        pem = run("openssl", "req", "-new", "-newkey", "ed25519", "-nodes", "-subj", subject,
                  "-keyout", f"{self.plane.dir}/issued.key",
                  *(["-addext", extension] if extension else [])).stdout
        spec.update(signerName=f"kubernetes.io/{signer}", usages=["digital signature", usage],
                    request=base64.b64encode(pem.encode()).decode())
        made = self.api.ok("POST", REQUESTS, {"metadata": {"generateName": "r-"}, "spec": spec})
        return f"{REQUESTS}/{made['metadata']['name']}"

    def approve(self, path):
        self.api.ok("PATCH", f"{path}/approval",
                    {"status": {"conditions": [{"type": "Approved", "status": "True"}]}})
        return path

    def certificate(self, path):
        """Writes issued.crt and returns its description."""
        status = self.await_object(path, lambda r: "certificate" in r["status"])["status"]
        file = Path(self.plane.dir, "issued.crt")
        file.write_bytes(base64.b64decode(status["certificate"]))
        return run("openssl", "x509", "-text", "-in", file).stdout

    def test_a_kubelet_logs_in_with_its_certificate_which_is_no_authority(self):
        text = self.certificate(self.request(
            KUBELET, NODE, extension="basicConstraints=CA:TRUE", expirationSeconds=3600))
        self.assertIn("CA:FALSE", text)
        self.assertNotIn("CA:TRUE", text)
        start, end = map(ssl.cert_time_to_seconds, re.findall(r"Not \w+ ?: (.*)", text))
        self.assertEqual(end - start, 300 + 3600)
        kubelet = Client(self.api.port, None, f"{self.plane.dir}/issued")
        self.assertEqual(user_of(kubelet), "system:node:a")

    def test_the_authority_is_published_under_the_name_that_upstream_gives_it(self):
        authority = Path(f"{self.plane.ca}.crt").read_text()
        self.await_object(
            "/apis/certificates.k8s.io/v1/clustertrustbundles/kubernetes.io:kube-apiserver-serving:"
            + hashlib.sha256(authority.encode()).hexdigest()[:24],
            lambda bundle: bundle.get("spec", {}).get("trustBundle") == authority)

    def test_only_the_common_name_that_was_checked_is_signed(self):
        text = self.certificate(self.request(KUBELET, f"/CN=operator/UID=7{NODE}"))
        self.assertRegex(text, r"Subject: O ?= ?system:nodes, CN ?= ?system:node:a\n")

    def test_a_serving_certificate_has_its_names_and_ends_with_its_authority(self):
        text = self.certificate(self.approve(self.request(
            "kubelet-serving", NODE, "server auth", "subjectAltName=DNS:a,IP:127.0.0.1")))
        self.assertIn("DNS:a, IP Address:127.0.0.1", text)
        end = run("openssl", "x509", "-noout", "-enddate", "-in", f"{self.plane.ca}.crt").stdout
        self.assertIn(end.replace("notAfter=", "Not After : "), text)

    def test_approval_does_not_widen_what_a_signer_gives(self):
        for message, *arguments in [
            ("organization", KUBELET, f"/O=system:masters{NODE}"),
            ("common name", KUBELET, f"{NODE}/CN=admin"),
            ("usages did not match", KUBELET, NODE, "server auth"),
            ("DNS subjectAltNames", KUBELET, NODE, "client auth", "subjectAltName=DNS:a"),
            ("DNS or IP", "kubelet-serving", NODE, "server auth"),
            ("invalid usage", "kube-apiserver-client", "/CN=alice", "cert sign"),
        ]:
            with self.subTest(message):
                path = self.approve(self.request(*arguments))
                status = self.await_object(path, lambda r: r["status"]["conditions"][1:])["status"]
                self.assertIn(message, status["conditions"][1]["message"])
                self.assertNotIn("certificate", status)

    def test_a_token_in_a_secret_logs_in_and_goes_with_its_account(self):
        self.api.ok("POST", f"{DEFAULT}/serviceaccounts", {"metadata": {"name": "robot"}})
        metadata = {"name": "key", "annotations": {"kubernetes.io/service-account.name": "robot"}}
        self.api.ok("POST", f"{DEFAULT}/secrets",
                    {"metadata": metadata, "type": "kubernetes.io/service-account-token"})
        data = self.await_object(f"{DEFAULT}/secrets/key", lambda s: "data" in s)["data"]
        robot = Client(self.api.port, base64.b64decode(data["token"]).decode())
        self.assertEqual(user_of(robot), "system:serviceaccount:default:robot")
        self.api.ok("DELETE", f"{DEFAULT}/serviceaccounts/robot")
        self.await_object(f"{DEFAULT}/secrets/key", lambda s: s.get("code") == 404)

    def test_an_aggregated_role_loses_its_last_rule(self):
        rules, labels = [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}], {"a": "b"}
        self.api.ok("POST", ROLES, {"metadata": {"name": "part", "labels": labels}, "rules": rules})
        self.api.ok("POST", ROLES, {"metadata": {"name": "sum"}, "aggregationRule": {
            "clusterRoleSelectors": [{"matchLabels": labels}]}})
        self.await_object(f"{ROLES}/sum", lambda role: role["rules"] == rules)
        self.api.ok("DELETE", f"{ROLES}/part")
        self.await_object(f"{ROLES}/sum", lambda role: not role["rules"])

    def test_custom_resources_are_counted_and_collected(self):
        definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
        toys = "/apis/example.com/v1/namespaces/default/toys"
        self.api.ok("POST", definitions, {"metadata": {"name": "toys.example.com"}, "spec": {
            "group": "example.com", "scope": "Namespaced",
            "names": {"plural": "toys", "kind": "Toy"},
            "versions": [{"name": "v1", "served": True, "storage": True,
                          "schema": {"openAPIV3Schema": {"type": "object"}}}]}})
        wait_for(lambda: self.api.call("GET", toys)[0] == 200)
        kind = {"apiVersion": "example.com/v1", "kind": "Toy"}
        uid = self.api.ok("POST", toys, {**kind, "metadata": {"name": "top"}})["metadata"]["uid"]
        self.api.ok("POST", f"{DEFAULT}/configmaps", {"metadata": {
            "name": "part", "ownerReferences": [{**kind, "name": "top", "uid": uid}]}})
        one = {"count/toys.example.com": "1"}
        self.api.ok("POST", f"{DEFAULT}/resourcequotas",
                    {"metadata": {"name": "q"}, "spec": {"hard": one}})
        self.await_object(f"{DEFAULT}/resourcequotas/q", lambda q: q["status"].get("used") == one)
        self.api.ok("GET", f"{DEFAULT}/configmaps/part")
        self.api.ok("DELETE", f"{toys}/top")
        self.await_object(f"{DEFAULT}/configmaps/part", lambda part: part.get("code") == 404)

    def test_a_second_manager_takes_over(self):
        health = Client(free_port(), None)
        second = self.plane.run(self.command(LOCAL_UP_CLUSTER, health.port))
        wait_for(lambda: second.check_alive() or health.is_ready())
        self.leader.stop()
        self.api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
        published = self.await_object("/api/v1/namespaces/shop/configmaps/kube-root-ca.crt",
                                      lambda found: "data" in found)
        self.assertEqual(published["data"]["ca.crt"], Path(f"{self.plane.ca}.crt").read_text())

    def test_bad_settings_end_the_program_with_their_cause(self):
        for flag, message in [
            ("--cluster-signing-key-file={dir}/api.key", "does not match"),
            ("--cluster-signing-key-file=", "need each other"),
            ("--root-ca-file={ca}.key", "no PEM certificate"),
            ("--service-account-private-key-file={ca}.crt", "--service-account-private-key-file"),
            ("--cluster-cidr=10.0.0.0/25", "smaller than one node's range"),
            ("--cluster-cidr=fd00::/8", "at least /48"),
            ("--node-eviction-rate=nan", "not a number"),
            ("--cloud-provider=aws", "--cloud-provider"),
        ]:
            with self.subTest(flag):
                result = run(*self.command(f"{KUBEADM} {flag}"))
                self.assertEqual(result.returncode, 1)
                self.assertIn(message, result.stderr)

    def test_every_flag_of_upstream_is_known(self):
        usage = run(upstream("kube-controller-manager"), "--help").stdout
        names = set(re.findall(r"^ {6}(--[a-z0-9-]+)", usage, re.MULTILINE)) - {"--version"}
        self.assertGreater(len(names), 100)
        result = run(*MANAGER, *(f"{name}=0" for name in sorted(names)), "--made-up")
        self.assertIn("--made-up", result.stderr)


class Server(unittest.TestCase):
    def test_the_controllers_need_no_flags(self):
        with Plane(["--api-only=false"], members=0) as plane:
            maps = f"{DEFAULT}/configmaps"
            gone = {"apiVersion": "v1", "kind": "Secret", "name": "gone", "uid": "1"}
            plane.api.ok("POST", maps, {"metadata": {"name": "part", "ownerReferences": [gone]}})
            wanted = [{"ca.crt": Path(plane.dir, "server/authority/ca.crt").read_text()}]
            wait_for(lambda: [m.get("data") for m in plane.api.ok("GET", maps)["items"]] == wanted,
                     "the authority to come and the garbage to go")


if __name__ == "__main__":
    unittest.main()
