"""What `up` finds at its start: flags, keys, the host's networks and the data of kubeadm."""
import json
import os
import pathlib
import shutil
import socket
import ssl
import subprocess

from rigs.harness import PATIENCE_S, PINTLE, PINTLE_KUBE, upstream, wait_for
from rigs.loopback_hosts import ACCOUNTS, MAPS, Case, call, main
from rigs.raw_store import RawStore, stored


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


class Changes(Case):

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


if __name__ == "__main__":
    main()
