"""`up`, `invite`, `status`, `backup`, `restore`, `remove` and `reset`, on servers without pods.

All hosts are addresses of one network namespace. test_journey.py has real hosts and containers.
"""
import base64
import glob
import http.client
import json
import os
import pathlib
import shutil
import signal
import socket
import ssl
import subprocess
import time
import unittest

from rigs.harness import (PATIENCE_S, PINTLE, PINTLE_KUBE, Plane, isolate, upstream, wait_for,
                          wait_to_pass)
from rigs.raw_store import RawStore, stored

MAPS = "/api/v1/namespaces/default/configmaps"
SECRETS = "/api/v1/namespaces/default/secrets"
ACCOUNTS = "/api/v1/namespaces/default/serviceaccounts"
JOIN = "/pintle/v1/join"
BROKEN = (OSError, http.client.HTTPException)


def call(address, method, path, body=None, stem=None, token=None):
    context = ssl._create_unverified_context()
    if stem:
        context.load_cert_chain(f"{stem}.crt", f"{stem}.key")
    connection = http.client.HTTPSConnection(address, 6443, timeout=PATIENCE_S, context=context)
    headers = {"Content-Type": "application/json"}
    headers |= {"Authorization": f"Bearer {token}"} if token else {}
    try:
        connection.request(method, path, body and json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, json.load(response)
    finally:
        connection.close()


def fields_of(token):
    return base64.urlsafe_b64decode(token.split("-", 2)[2] + "==").decode().split()


def secret_of(token):
    return fields_of(token)[0]


class Host:

    def __init__(self, plane, name, number, folder=None):
        self.plane, self.name, self.dir = plane, name, f"{plane.dir}/{folder or name}"
        self.address = f"192.0.2.{number}"
        self.flags = [
            f"--name={name}", "--node=false", f"--advertise-address={self.address}",
            f"--bind-address={self.address}", f"--store-port={2379 + 10 * number}"
        ]

    def words(self, *words):
        return [PINTLE_KUBE, *words, f"--data-dir={self.dir}"]

    def start(self, *words):
        self.process = self.plane.run(self.words(*words))
        return self

    def ready(self):
        self.process.wait_said("this host is up")
        return self

    def up(self, *flags):
        return self.start("up", *self.flags, *flags).ready()

    def run(self, *words, status=0):
        done = subprocess.run(self.words(*words), capture_output=True, text=True,
                              timeout=PATIENCE_S)
        assert done.returncode == status, f"{words}: {done.returncode} {done.stdout} {done.stderr}"
        return done.stdout if status == 0 else done.stdout + done.stderr

    def invite(self, *flags):
        return self.run("invite", *flags).split()[-1]

    def status(self):
        done = subprocess.run(self.words("status", "-o", "json"), capture_output=True, check=False)
        report = json.loads(done.stdout)
        assert done.returncode == bool(report["faults"]), done
        return report

    def await_roles(self, **roles):
        """A leader counts as a voter."""

        def found():
            report = self.status()
            seen = {host["name"]: "voter" if host["store"] == "leader" else host["store"]
                    for host in report["hosts"] if "store" in host}
            assert seen == roles and ("down" in seen.values() or not report["faults"]), report

        wait_to_pass(found)

    def call(self, method, path, body=None):
        return call(self.address, method, path, body, f"{self.dir}/pki/admin")

    def ok(self, method, path, body=None):
        status, answer = self.call(method, path, body)
        assert status < 300, answer
        return answer

    def maps(self):
        return {item["metadata"]["name"]
                for item in self.ok("GET", MAPS)["items"]} - {"kube-root-ca.crt"}

    def crash(self):
        pid = self.process.pid
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        self.process.send_signal(signal.SIGSTOP)
        for child in children:
            os.kill(int(child), signal.SIGKILL)
        self.process.kill()
        subprocess.run(["flock", self.dir, "true"], check=True)


class Case(unittest.TestCase):

    def setUp(self):
        self.plane = self.enterContext(Plane(members=0, serve=False))
        self.a = self.host("a", 1)

    def host(self, name, number, folder=None):
        return Host(self.plane, name, number, folder)

    def three(self):
        token = self.a.up().invite("--server")
        others = [self.host(name, n) for n, name in enumerate("bc", 2)]
        for host in others:
            host.start("up", *host.flags, "--join", token)
        self.a.await_roles(a="voter", b="voter", c="voter")
        return self.a, *(host.ready() for host in others)


class Record(Case):

    def test_a_node_logs_the_gates_that_are_off_after_reading_its_configuration(self):
        a = self.a.up()
        config = pathlib.Path(a.dir, "kubelet.yaml")
        config.write_text("apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n"
                          "featureGates: {MemoryQoS: false}\n")
        command = a.words("node", "--check", f"--config={config}", f"--root-dir={a.dir}/node")
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex(done.stderr, "these feature gates are off.*MemoryQoS")

    def test_flags_are_kept_and_a_contradiction_is_refused(self):
        a = self.a.up("--cluster-cidr=10.50.0.0/16", "--tls-san=Api.Example",
                      "--disable=vxlan,network-policy")
        self.assertIn("already runs", a.run("up", status=1))
        a.process.stop()
        self.assertIn("the cluster has 10.50.0.0/16",
                      a.run("up", "--cluster-cidr=10.60.0.0/16", status=1))
        self.assertIn("--change-cluster", a.run("up", "--cluster-domain=other", status=1))
        self.assertIn("--enable=network-policy",
                      a.run("node", "--network-policy", f"--root-dir={a.dir}/node", status=1))
        self.assertIn("is none of", a.run("up", "--enable=warp", status=1))
        a.start("up").ready()
        self.assertNotIn("vxlan", a.status()["features"])
        a.ok("POST", "/api/v1/nodes", {"metadata": {"name": "n"}})
        self.assertEqual(wait_for(lambda: a.ok("GET", "/api/v1/nodes/n")["spec"].get("podCIDR")),
                         "10.50.0.0/24")
        context = ssl.create_default_context(cafile=f"{a.dir}/authority/ca.crt")
        context.wrap_socket(socket.create_connection((a.address, 6443)),
                            server_hostname="api.example").close()
        a.process.stop()
        a.start("up", "--cluster-cidr=10.50.0.0/15,fd00::/56", "--enable=vxlan").ready()
        self.assertIn("vxlan", a.status()["features"])

    def test_pods_and_services_of_different_families_are_refused(self):
        self.assertIn("the same IP families",
                      self.a.run("up", "--cluster-cidr=fd00::/56", status=1))
        self.a.up()

    def test_keys_without_their_store_found_nothing(self):
        a = self.a.up()
        a.process.stop()
        os.rename(f"{a.dir}/store", f"{a.dir}/unmounted")
        os.mkdir(f"{a.dir}/store")
        self.assertIn("pintle-kube restore", a.run("up", status=1))
        other = self.host("other", 2).up()
        other.process.stop()
        os.rename(f"{other.dir}/store", f"{a.dir}/store")
        self.assertIn("holds another cluster", a.run("up", status=1))

    def test_a_file_of_flags_as_people_save_it(self):
        path = pathlib.Path(self.plane.dir, "flags")
        for text, message in [("Node: true", "there is no flag"), ("v: [1]", "takes no list"),
                              ("- node", "must have lines"), ("v: 1\nv: 2", "already set"),
                              ("secure-port: many", "secure-port"), ("v:", "needs a text")]:
            path.write_text(text)
            self.assertIn(message, self.a.run("server", f"--config={path}", status=1))
        for encoding in "utf-8-sig", "utf-16":
            path.write_text("\r\n# ours\r\ncluster-domain: First\r\n", encoding, newline="")
            self.assertIn("lower case", self.a.run("server", f"--config={path}", status=1))
        path.write_text("secure-port: 1\ntls-san: [a.example, 'B C']\n")
        self.assertIn('"B C" is no DNS name', self.a.run("server", f"--config={path}", status=1))

    def test_certificates_near_their_end_are_renewed_with_their_keys(self):
        a = self.a.up()
        a.process.stop()
        stem = f"{a.dir}/authority/ca"
        shutil.copy(f"{a.dir}/pki/admin.crt", f"{a.dir}/old.crt")
        shutil.copy(f"{a.dir}/pki/admin.key", f"{a.dir}/old.key")
        subprocess.run([
            "openssl", "x509", "-in", f"{stem}.crt", "-signkey", f"{stem}.key", "-days", "0",
            "-out", f"{a.dir}/short.crt"
        ], check=True, capture_output=True)
        os.replace(f"{a.dir}/short.crt", f"{stem}.crt")
        wait_for(
            lambda: subprocess.run(["openssl", "verify", "-CAfile", f"{stem}.crt", f"{stem}.crt"],
                                   capture_output=True, check=False).returncode)
        a.start("up").ready()
        self.assertEqual(a.status()["faults"], [])
        self.assertEqual(call(a.address, "GET", MAPS, stem=f"{a.dir}/old")[0], 200)


class Ranges(Case):

    def network(self, *lines):
        self.addCleanup(subprocess.run, ["ip", "link", "delete", "lan"], check=True)
        for line in "link add lan up type veth", "link set veth0 up", *lines:
            subprocess.run(["ip", *line.split()], check=True)

    def ranges(self, host):
        record = json.loads(pathlib.Path(host.dir, "cluster.json").read_text())
        return record["serviceRanges"], record["podRanges"]

    def refusal(self, host, *flags):
        """With a node, which is never started."""
        for program in "ip", "nft":
            if not shutil.which(program):
                self.skipTest(f"needs {program}")
        return host.run("up", *host.flags, "--node=true", *flags, "--node-flag=--eviction-hard=",
                        "--node-flag=--container-runtime-endpoint=unix:///none", status=1)

    def test_a_new_cluster_avoids_the_hosts_subnets_and_routes(self):
        self.network("address add 10.96.3.1/24 dev lan", "route add 10.244.9.0/24 via 10.96.3.9",
                     "route add 10.40.0.0/14 via 10.96.3.9", "route add 0.0.0.0/1 via 10.96.3.9")
        self.assertEqual(self.ranges(self.a.up()), ("172.30.0.0/16", "172.29.0.0/16"))

    def test_only_a_first_start_is_refused_for_its_ranges(self):
        a, b = self.a.up(), self.host("b", 2)
        self.assertEqual(self.ranges(a), ("10.96.0.0/16", "10.244.0.0/16"))
        self.network("address add 10.96.3.1/24 dev lan",
                     "route add default via 172.20.0.1 dev lan onlink")
        self.assertIn("off from 10.96.3.0/24 on lan",
                      self.refusal(b, "--service-cluster-ip-range=10.96.0.0/12"))
        self.assertIn("off from the router 172.20.0.1",
                      self.refusal(b, "--cluster-cidr=172.20.0.0/16"))
        self.assertIn("the cluster has its Services in 10.96.0.0/16",
                      self.refusal(b, "--join", a.invite()))
        self.assertFalse(os.path.exists(f"{b.dir}/host.json"))
        a.process.stop()
        self.assertEqual(self.ranges(a.start("up").ready())[0], "10.96.0.0/16")


class Unit(Case):

    def up(self):
        """A first `up` whose unit fails to start. Returns its text and the verbs of systemctl."""
        folder = pathlib.Path(self.plane.dir)
        (folder / "systemctl").write_text(
            f"#!/bin/sh\necho $1 >>{folder}/verbs\n[ $1 != enable ]")
        (folder / "systemctl").chmod(0o755)
        done = subprocess.run(
            ["unshare", "--mount", "sh", "-ec",
             "mount -t tmpfs run /run; mount -t tmpfs lib /var/lib; mkdir -p /run/systemd/system;"
             f"PATH={folder}:$PATH exec {PINTLE_KUBE} up --name=a --node=false"],
            capture_output=True, text=True, timeout=PATIENCE_S)
        self.assertEqual(done.returncode, 1, done)
        return done.stderr, (folder / "verbs").read_text().split()

    def test_the_unit_of_the_store_is_named_when_it_has_the_port(self):
        with socket.create_server(("127.0.0.1", 2379)):
            text, verbs = self.up()
        self.assertIn("systemctl disable --now pintle`", text)
        self.assertNotIn("enable", verbs)

    def test_a_failed_first_start_leaves_no_unit_enabled(self):
        text, verbs = self.up()
        self.assertIn("journalctl", text)
        self.assertEqual(verbs[-1], "disable")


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


class Servers(Case):

    def test_a_plain_server_grows_and_the_second_only_learns(self):
        a = self.a.start("server", "--api-only", "--store-port=2389")
        a.process.wait_said("API server is ready")
        call("127.0.0.1", "POST", MAPS, {"metadata": {"name": "kept"}}, f"{a.dir}/pki/admin")
        self.assertIn("pintle-kube up", a.run("invite", "--server", status=1))
        a.process.stop()
        self.assertEqual(a.up().status()["features"], ["kube-dns", "kube-proxy", "pod-network"])
        b = self.host("b", 2).up("--join", a.invite("--server"))
        a.await_roles(a="voter", b="learner")
        b.ok("POST", MAPS, {"metadata": {"name": "second"}})
        b.crash()
        a.ok("POST", MAPS, {"metadata": {"name": "alone"}})
        b.start("up").ready()
        os.makedirs(f"{a.dir}/store/backups")
        a.run("reset")
        a.process.wait_exit()
        self.assertEqual(glob.glob("**", root_dir=a.dir, recursive=True),
                         ["store", "store/backups"])
        b.await_roles(b="voter")
        self.assertEqual(b.maps(), {"kept", "second", "alone"})
        self.assertIn("--force", b.run("reset", status=1))

    def test_a_backup_without_a_quorum_fails_and_keeps_the_earlier_file(self):
        b = self.host("b", 2).up("--join", self.a.up().invite("--server"))
        self.a.await_roles(a="voter", b="learner")
        path = pathlib.Path(self.plane.dir, "backup")
        b.run("backup", path)
        confirmed = path.read_bytes()
        self.a.crash()
        b.crash()
        b.start("up").process.wait_said("serving only Status and Snapshot")
        self.assertIn(f"{path}.unconfirmed holds", b.run("backup", path, status=1))
        self.assertEqual(path.read_bytes(), confirmed)
        b.crash()
        b.start("restore", f"{path}.unconfirmed", "--force").ready()

    def test_a_server_follows_its_new_address(self):
        def move_to(address):
            for line in ["address flush dev lan", f"address add {address}/24 dev lan",
                         "route add default via 198.51.100.254"]:
                subprocess.run(["ip", *line.split()], check=True)

        subprocess.run("ip link add lan up type veth && ip link set veth0 up", shell=True,
                       check=True)
        self.addCleanup(subprocess.run, ["ip", "link", "delete", "lan"], check=True)
        move_to("198.51.100.1")
        a = self.a.start("up", "--name=a", "--node=false", "--secure-port=7443").ready()
        b = self.host("b", 2).up("--join", a.invite("--server"))
        move_to("198.51.100.7")
        wait_for(lambda: "198.51.100.7:7443" in pathlib.Path(b.dir, "cluster.json").read_text())
        b.await_roles(a="voter", b="learner")
        b.ok("POST", MAPS, {"metadata": {"name": "moved"}})

    def test_the_keys_and_the_data_of_kubeadm_are_taken_over(self):
        a, pki, url = self.a, f"{self.plane.dir}/pki", "http://127.0.0.1:2379"
        subprocess.run([upstream("kubeadm"), "init", "phase", "certs", "all", f"--cert-dir={pki}",
                        "--kubernetes-version=v1.34.3",
                        f"--apiserver-advertise-address={a.address}"],
                       check=True, capture_output=True)
        store = self.plane.run([
            PINTLE, f"--data-dir={a.dir}/store", "--name=a",
            f"--initial-advertise-peer-urls=https://{a.address}:2380",
            f"--initial-cluster=a=https://{a.address}:2380"])
        self.plane.endpoints = [url]
        server, api = self.plane.start_apiserver([
            f"--service-account-signing-key-file={pki}/sa.key",
            f"--service-account-key-file={pki}/sa.pub", "--service-cluster-ip-range=10.96.0.0/12"])
        api.ok("POST", ACCOUNTS, {"metadata": {"name": "kept"}})
        token = api.ok("POST", f"{ACCOUNTS}/kept/token", {})["status"]["token"]
        server.stop()
        RawStore(url).put("cronjobs/default/odd", stored("batch/v2alpha9", "CronJob", "odd"))
        store.stop(good=None)
        os.mkdir(f"{a.dir}/authority")
        shutil.copy(f"{pki}/sa.key", f"{a.dir}/authority")
        for old, new in ("ca", "ca"), ("front-proxy-ca", "front-proxy-ca"), ("etcd/ca", "store-ca"):
            for extension in "crt", "key":
                shutil.copy(f"{pki}/{old}.{extension}", f"{a.dir}/authority/{new}.{extension}")
        self.assertIn("/registry/cronjobs/default/odd", a.run("up", *a.flags, status=1))
        a.up("--service-account-issuer=https://kubernetes.default.svc",
             "--accept-unreadable-objects")
        self.assertEqual(call(a.address, "GET", "/api", token=token)[0], 200)
        self.assertEqual(call(a.address, "GET", "/api", stem=f"{pki}/apiserver-kubelet-client")[0],
                         200)
        b = self.host("b", 2).up("--join", a.invite("--server"))
        b.ok("GET", f"{ACCOUNTS}/kept")

    def test_a_dead_server_is_replaced_and_a_running_one_is_removed(self):
        a, b, c = self.three()
        a.ok("POST", MAPS, {"metadata": {"name": "kept"}})
        token = a.invite("--server")
        twin = self.host("b", 4, "twin")
        self.assertIn("another host has the name",
                      twin.run("up", *twin.flags, "--join", token, status=1))
        b.crash()
        self.assertIn("b: the server does not answer", a.run("status", status=1))
        twin.up("--join", token)
        a.await_roles(a="voter", b="voter", c="voter")
        self.assertEqual(twin.maps(), {"kept"})
        self.assertIn("was removed", b.run("up", status=3))
        b.run("reset")
        a.await_roles(a="voter", b="voter", c="voter")

        a.run("remove", "c")
        c.process.wait_exit(good=(3, ))
        wait_for(lambda: [fault["fault"][:26]
                          for fault in a.status()["faults"]] == ["the cluster has two voters"])

    def test_a_restore_on_one_server_takes_the_others_back(self):
        a, b, c = self.three()
        a.ok("POST", MAPS, {"metadata": {"name": "before"}})
        path = f"{self.plane.dir}/backup"
        a.run("backup", path)
        self.assertEqual(os.stat(path).st_mode & 0o77, 0)
        subprocess.run([f"{PINTLE}utl", "check", path], check=True, capture_output=True)
        late = a.ok("POST", MAPS, {"metadata": {"name": "after"}})
        key_file = pathlib.Path(b.dir, "authority/encryption.yaml")
        key_file.write_text(rotated := key_file.read_text().replace("pintle", "rotated"))
        self.assertIn("still works", a.run("restore", path, status=1))
        old = a.process
        a.start("restore", path, "--force").ready()
        old.wait_exit(good=(0, ))
        a.await_roles(a="voter", b="voter", c="voter")
        self.assertNotIn("rotated", key_file.read_text())
        self.assertEqual([file.read_text() for file in pathlib.Path(b.dir).glob("authority.*/*")],
                         [rotated])
        for host in b, c:
            self.assertEqual(host.maps(), {"before"})
            self.assertTrue(glob.glob(f"{host.dir}/store/member.*/snap/store.mdb"))
        self.assertGreater(int(a.ok("GET", MAPS)["metadata"]["resourceVersion"]),
                           int(late["metadata"]["resourceVersion"]))

        c.ok("POST", MAPS, {"metadata": {"name": "last"}})
        self.assertEqual(b.maps(), {"before", "last"})
        a.crash()
        c.crash()
        wait_for(lambda: "has no quorum" in b.run("status", status=1))
        old = b.process
        b.start("restore", "--force").ready()
        old.wait_exit(good=(0, ))
        self.assertEqual(b.maps(), {"before", "last"})
        a.start("up").ready()
        b.run("remove", "c")
        b.await_roles(a="learner", b="voter")

    def restore_unseen(self, host, others):
        """Restores `host` while the others serve. It finds them at a closed port, as if cut off."""
        host.process.stop()
        others[0].ok("POST", MAPS, {"metadata": {"name": "majority"}})
        record = pathlib.Path(host.dir, "cluster.json")
        text = record.read_text()
        for other in others:
            text = text.replace(f"{other.address}:6443", f"{other.address}:9")
        record.write_text(text)
        host.start("restore").ready()

    def test_a_majority_that_has_served_yields_only_to_a_forced_restore(self):
        a, b, c = self.three()
        self.restore_unseen(c, (a, b))
        for host in a, b:
            host.process.wait_said("the cluster is split")
        self.assertIn("c: the server was restored", a.run("status", status=1))
        self.assertIn("a: the server still has", c.run("status", status=1))
        a.crash()
        b.crash()
        for host in a.start("up"), b.start("up"):
            self.assertEqual(host.ready().maps(), {"majority"})
        old = c.process
        c.start("restore", "--force").ready()
        old.wait_exit(good=(0, ))
        c.await_roles(a="voter", b="voter", c="voter")
        self.assertEqual(a.maps(), set())

    def test_of_the_servers_that_were_down_only_the_named_one_follows(self):
        a, b, c = self.three()
        for host in a, b, c:
            host.crash()
        c.start("restore", "--gone=a").ready().ok("POST", MAPS, {"metadata": {"name": "restored"}})
        b.start("up").process.wait_said("the cluster is split")
        self.assertEqual(a.start("up").ready().maps(), {"restored"})
        self.assertIn("choose a side", b.run("status", status=1))
        self.assertEqual(glob.glob(f"{b.dir}/store/member.*"), [])

    def test_a_scheduled_backup_alone_brings_the_cluster_to_a_new_host(self):
        a = self.a.up("--store-flag=--snapshot-schedule=1s", "--store-flag=--snapshot-retention=0")
        made = a.ok("POST", SECRETS, {"metadata": {"name": "s"}, "stringData": {"key": "value"}})
        earlier = len(glob.glob(f"{a.dir}/backups/*.db.zst"))
        wait_for(lambda: len(glob.glob(f"{a.dir}/backups/*.db.zst")) > earlier + 1)
        self.assertIn("lastBackup", a.status()["hosts"][0])
        a.crash()
        path = max(glob.glob(f"{a.dir}/backups/*.db.zst"))
        whole, new = pathlib.Path(path).read_bytes(), self.host("new", 1)
        bad = pathlib.Path(self.plane.dir, "bad")
        for content, message in [(whole[:-200], "holds no keys"),
                                 (whole[:99] + b"?!" + whole[101:], "nothing was restored")]:
            bad.write_bytes(content)
            self.assertIn(message, new.run("restore", str(bad), status=1))
        os.makedirs(f"{new.dir}/authority/store-ca.key")  # the restore fails after the store
        new.run("restore", path, "--name=new", status=1)
        self.assertIn("was cut short", new.run("up", "--node=false", status=1))
        os.rmdir(f"{new.dir}/authority/store-ca.key")
        new.start("restore", path, "--name=new").ready()
        self.assertEqual(new.ok("GET", f"{SECRETS}/s")["data"], made["data"])
        new.await_roles(new="voter")
        new.process.stop()
        other = self.host("other", 2).up()
        self.assertIn("another cluster", other.run("restore", path, status=1))

    def test_a_scheduled_backup_keeps_the_store_when_the_keys_cannot_be_added(self):
        a = self.a.up("--store-flag=--snapshot-schedule=1s", "--store-flag=--snapshot-retention=1")
        # Backups during the start lack the keys, and the first whole one may be the undo log's.
        first = wait_for(lambda: a.status()["hosts"][0].get("lastBackup"))
        wait_for(lambda: a.status()["hosts"][0].get("lastBackup", first) != first)
        pathlib.Path(a.dir, "authority", "large").write_bytes(bytes(1 << 20))
        a.process.wait_said("the keys and settings have more than")
        a.ok("POST", SECRETS, {"metadata": {"name": "s"}})
        wait_for(lambda: a.process.log().count("holds only the store") > 4)
        last = a.status()["hosts"][0]["lastBackup"]
        wait_for(lambda: a.process.log().count("holds only the store") > 6)
        self.assertEqual(a.status()["hosts"][0]["lastBackup"], last)
        a.crash()
        self.assertLess(len(glob.glob(f"{a.dir}/backups/*.db.zst")), 4)
        os.remove(f"{a.dir}/authority/large")
        path = max(glob.glob(f"{a.dir}/backups/*.db.zst"))
        self.assertIn("holds no keys", self.host("new", 1).run("restore", path, status=1))
        whole = min(glob.glob(f"{a.dir}/backups/*.db.zst"))
        self.assertIn("another cluster", self.host("other", 2).up().run("restore", whole, status=1))
        a.start("restore", path, "--force").ready()
        a.ok("GET", f"{SECRETS}/s")


if __name__ == "__main__":
    isolate()
    for last in range(1, 5):
        subprocess.run(["ip", "address", "add", f"192.0.2.{last}/32", "dev", "lo"], check=True)
    unittest.main()
