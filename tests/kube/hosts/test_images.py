"""Where a host of `up` gets its images: registries.yaml, a proxy, and the folder of archives."""
import gzip
import json
import lzma
import os
import pathlib
import re
import socket
import subprocess

from rigs import lan
from rigs.harness import ROOT, upstream, wait_for, wait_to_pass
from rigs.image_servers import (ROUTER, TOKEN, Images, Proxy, Registry, basic, certificate, digest,
                                tar)
from rigs.lan import DEFAULT, HOME
from rigs.workloads import Pod

FILE = "/etc/pintle-kube/registries.yaml"
FOLDER = f"{HOME}/images"
PASSWORD = 'hunter2 "]\\#<\u00e9'
UNUSED_GO_AT_ONCE = ("--node-flag=--image-gc-high-threshold=1"
                     " --node-flag=--image-gc-low-threshold=0"
                     " --node-flag=--minimum-image-ttl-duration=1s")


class Case(lan.TestCase):
    """One host that knows no registry."""
    runtime = "product"

    def setUp(self):
        super().setUp()
        self.a = self.host("a", pods=True, registry=False, runtime=self.runtime)
        self.images = Images(self.a)

    def registry(self, name, port=0, **how):
        return Registry(self, self.images, name, port, **how)

    def put(self, path, content):
        """Text, bytes, or else JSON. The file appears at once."""
        content = content if isinstance(content, (str, bytes)) else json.dumps(content)
        staged = pathlib.Path(self.folder, "staged")
        staged.write_bytes(content.encode() if isinstance(content, str) else content)
        hidden = f"{os.path.dirname(path)}/.staged"
        self.a.sh(f"install -D -m 600 {staged} {hidden} && mv {hidden} '{path}'")

    def pod(self, name, image, policy="IfNotPresent", **spec):
        container = {"image": image, "command": None, "imagePullPolicy": policy}
        return Pod(self.a, name, container=container, **spec)

    def mark(self, pod):
        return wait_for(pod.running().log, f"the log of {pod.name}").strip()

    def await_warning(self, pod, part):
        def check():
            assert any(part in text for text in pod.warnings()), pod.warnings()

        wait_to_pass(check, f"a warning of {pod.name}")

    def await_faults(self, *parts):
        """Until `status` has one fault for each of the parts, and no other."""
        def check():
            faults = self.a.faults()
            assert len(faults) == len(parts), faults
            assert all(any(part in fault for fault in faults) for part in parts), faults

        wait_to_pass(check, "the faults", pause_max_s=0.5)

    def names(self):
        return set(self.a.ctr("images list -q").split())

    def imports(self, file):
        return len(re.findall(f"imported images.*{re.escape(file)}", self.a.log()))


class Registries(Case):

    def test_each_registry_gets_its_own_settings_and_no_others(self):
        tls, client = certificate(f"{self.folder}/server"), certificate(f"{self.folder}/client")
        trusted = {"ca_file": f"{tls}.crt"}
        login = f"puller:{PASSWORD}"
        with socket.create_server((ROUTER, 0)) as closed:
            dead = f"http://{ROUTER}:{closed.getsockname()[1]}"
        plain, nosy = self.registry("plain"), self.registry("nosy", logins=["x:y"])
        guarded = self.registry("guarded", logins=["mirror:m"])
        private = self.registry("private", tls=tls, logins=[login, "pod:p"])
        token = self.registry("token", tls=tls, logins=["t:t"], tokens=True)
        refresh = self.registry("refresh", tls=tls, tokens=True)
        mutual = self.registry("mutual", tls=tls, clients=client)
        unverified, untrusted = self.registry("unverified", tls=tls), self.registry("no", tls=tls)
        self.put(FILE, {
            "mirrors": {
                "docker.io": {"endpoint": [dead, plain.url, guarded.url]},
                "*": {"endpoint": [guarded.url], "rewrite": {"(.*)": "cache/$1"}},
                "path.example": {"endpoint": [f"{plain.url}/v2/below"]},
                private.host: {"endpoint": [nosy.url]},
                untrusted.host: None},
            "configs": {
                guarded.host: {"auth": {"auth": basic("mirror:m").split()[1]}},
                private.host: {"tls": trusted,
                               "auth": {"username": "puller", "password": PASSWORD}},
                token.host: {"tls": trusted, "auth": {"username": "t", "password": "t"}},
                refresh.host: {"tls": trusted, "auth": {"identity_token": "refresh"}},
                mutual.host: {"tls": trusted | {"cert_file": f"{client}.crt",
                                                "key_file": f"{client}.key"}},
                unverified.host: {"tls": {"insecure_skip_verify": True}}}})
        self.a.up()
        wanted = {"nginx:1": "plain library/nginx:1", "any.example/a:1": "guarded cache/a:1",
                  "path.example/a:1": "plain below/a:1"}
        wanted |= {f"{registry.host}/a:1": f"{registry.name} a:1"
                   for registry in (private, token, refresh, mutual, unverified)}
        pods = {image: self.pod(f"pod-{i}", image) for i, image in enumerate(wanted)}
        refused = self.pod("refused", f"{untrusted.host}/a:1")
        self.assertEqual({image: self.mark(pod) for image, pod in pods.items()}, wanted)
        self.await_warning(refused, "x509")
        self.assertTrue(nosy.requests)
        self.assertEqual(
            [registry.credentials for registry in (plain, nosy, guarded, private, token, refresh)],
            [set(), set(), {basic("mirror:m")}, {basic(login)},
             {basic("t:t"), f"Bearer {TOKEN}"}, {"refresh", f"Bearer {TOKEN}"}])

        auths = {"auths": {private.host: {"username": "pod", "password": "p"}}}
        self.a.create(f"{DEFAULT}/secrets", "own", type="kubernetes.io/dockerconfigjson",
                      stringData={".dockerconfigjson": json.dumps(auths)})
        self.mark(self.pod("own", f"{private.host}/b:1", imagePullSecrets=[{"name": "own"}]))
        self.assertEqual({given for path, given in private.requests if given and "/b/" in path},
                         {basic("pod:p")})

        self.assertNotIn("hunter2", self.a.log())
        modes = self.a.sh(f"grep -rlD skip --exclude-dir='io.containerd.*' hunter2 /run/pintle-kube"
                          f" {HOME} /var/log | xargs stat -c %a")
        self.assertEqual(modes.split(), ["600", "600"])
        self.await_faults()

    def test_changes_restart_no_pod_and_a_broken_file_leaves_the_last_good_one(self):
        a = self.a
        first, second = self.registry("first"), self.registry("second", logins=["u:hunter2"])
        a.up()
        settings = {"mirrors": {"docker.io": {"endpoint": [second.url, first.url]}}}
        self.put(FILE, settings)
        wait_for(lambda: a.sh("ls /run/pintle-kube/registries/hosts"), "the mirrors")
        self.assertEqual(self.mark(self.pod("one", "a:1")), "first library/a:1")
        containers = a.containers()

        settings["configs"] = {second.host: {"auth": {"username": "u", "password": "hunter2"}}}
        self.put(FILE, settings)
        self.await_faults("run `pintle-kube up`")
        a.up()
        self.assertEqual(self.mark(self.pod("two", "a:2")), "second library/a:2")
        self.await_faults()

        self.put(FILE, "configs: {m: {tls: {ca_file: /etc/hosts}}}")
        cause = f'{FILE}: configs."m".tls.ca_file: /etc/hosts has no certificate'
        self.assertIn(cause, a.up("--v=3", status=1))
        self.assertNotIn("v:", a.sh(f"cat {HOME}/flags.yaml"))
        self.await_faults(cause)
        self.assertLess(containers, a.containers())
        a.power_off()
        a.power_on()
        self.assertEqual(self.mark(self.pod("three", "a:3")), "second library/a:3")
        self.await_faults("the last good file stays in effect")

    @lan.soak
    def test_pulls_take_the_proxy_except_within_the_cluster(self):
        a = self.a
        proxy, tls = Proxy(self, login="u:p#"), certificate(f"{self.folder}/tls", "far.example")
        far, mirror = self.registry("far", tls=tls), self.registry("mirror")
        near, named = self.registry("near"), self.registry("named")
        far_host = f"far.example:{far.server_port}"
        a.sh(f"echo {ROUTER} in.corp.example r.default.svc.my.domain >>/etc/hosts")
        settings = {
            "configs": {far_host: {"tls": {"ca_file": f"{tls}.crt"}}},
            "mirrors": {name: {"endpoint": [f"http://{host}:{registry.server_port}"]}
                        for name, host, registry in (
                            ("docker.io", "mirror.example", mirror), ("near.example", ROUTER, near),
                            ("corp.example", "in.corp.example", named),
                            ("service.example", "r.default.svc.my.domain", named))}}
        self.put(FILE, settings)
        url = f"http://u:p%23@{proxy.host}"
        dry = f"HTTPS_PROXY={url} pintle-kube up {a.flags} --dry-run"
        self.assertIn("HTTPS_PROXY is set here, but services do not see it", a.sh(dry))
        self.put("/etc/default/pintle-kube-host",
                 f"HTTP_PROXY={url}\nhttps_proxy={url}\nNO_PROXY=.corp.example\n")
        self.assertNotIn("HTTPS_PROXY", a.sh(dry))
        a.up("--cluster-domain=my.domain --service-cluster-ip-range=10.50.0.0/16")
        images = (f"{far_host}/a:1", "a:1", "near.example/a:1", "corp.example/a:1",
                  "service.example/b:1")
        pods = [self.pod(f"pod-{i}", image) for i, image in enumerate(images)]
        self.assertEqual([self.mark(pod).split()[0] for pod in pods],
                         ["far", "mirror", "near", "named", "named"])
        self.assertEqual({re.search(r"[\w.]+:\d+", path)[0] for path, _ in proxy.requests},
                         {far_host, f"mirror.example:{mirror.server_port}"})
        environ = "tr '\\0' '\\n' </proc/$(pgrep -x containerd)/environ"
        self.assertRegex(a.sh(environ), r"(?m)^NO_PROXY=.*,10\.50\.0\.0/16,10\.244\.0\.0/16,")
        self.assertNotIn("p%23", a.log())
        self.await_faults()

        other = Proxy(self)
        self.put(FILE, settings | {"proxy": {"https_proxy": other.host}})
        a.up()
        self.assertEqual(self.mark(self.pod("later", f"{far_host}/a:2")), "far a:2")
        self.assertTrue(other.requests)

        self.put(FILE, settings | {"proxy": {}})
        a.up()
        self.assertIn("HTTPS_PROXY=", a.sh(environ).splitlines())

    @lan.soak
    def test_the_commands_of_the_manual_work(self):
        a = self.a
        tls = certificate(f"{self.folder}/ca", "registry.example.com")
        private = self.registry("private", 443, tls=tls, logins=["puller:correct horse"])
        self.registry("mirror", 5000)
        proxy = Proxy(self, 3128)
        self.put(f"{self.folder}/app.tar.gz", gzip.compress(
            self.images.docker_archive("registry.example.com/team/app:3", "saved")))
        for name in "registry", "mirror", "proxy":
            a.sh(f"echo {ROUTER} {name}.example.com >>/etc/hosts")
        page = pathlib.Path(ROOT, "docs/kubernetes/images.md").read_text("utf-8")
        marks = []
        for block in re.findall(r"(?s)```sh\n(.*?)```", page):
            if "proxy:" in block:  # now it is a public registry
                private.logins = []
                a.sh(f"cat {tls}.crt >>/etc/ssl/certs/ca-certificates.crt")
            block = block.replace("sudo ", "").replace("-kube up", f"-kube up {a.flags}")
            a.sh(f"set -e; cd {self.folder}; export KUBECONFIG={HOME}/admin.kubeconfig\n"
                 + block.replace("kubectl", f"{upstream('kubectl')} --cache-dir=cache"))
            name = re.search(r"kubectl run (\w+)", block)[1]
            a.kubectl(f"wait --for=condition=Ready pod/{name} --timeout=50s")
            marks.append(wait_for(lambda name=name: a.kubectl(f"logs {name}")).strip())
        self.assertEqual(marks, ["private team/app:1", "mirror library/nginx:1",
                                 "private team/app:2", "saved"])
        self.assertTrue(proxy.requests)


class Folder(Case):

    def test_imported_images_run_without_any_registry(self):
        a, images = self.a, self.images
        whole = images.docker_archive("cut:1", "cut")
        for name, content in {
                "a-cut.tar": whole[:whole.rindex(b"repositories")],
                "a-flipped.tar": images.oci_archive("cut:1", "").replace(b"BusyBox", b"BusyFox"),
                "b-export.tar": tar({"bin/sh": b""}),
                "c-packed.tar.xz": lzma.compress(b""),
                "d-foreign.tar": images.docker_archive("foreign:1", "", architecture="s390x"),
                "docker.tar": images.docker_archive("plain:1", "plain"),
                "latest.tgz": gzip.compress(images.docker_archive("app:latest", "latest"), 1),
                "o c i.tar.zst": subprocess.run(["zstd"], input=images.oci_archive("oci:1", "oci"),
                                                capture_output=True, check=True).stdout,
                "SHA256SUMS": b""}.items():
            self.put(f"{FOLDER}/{name}", content)
        a.up()
        wanted = {"plain:1": "plain", "app": "latest", "oci:1": "oci",
                  f"oci@{digest(images.make('oci')[0])}": "oci"}
        pods = {image: self.pod(f"pod-{i}", image) for i, image in enumerate(wanted)}
        always, late = self.pod("always", "app", "Always"), self.pod("late", "late:1", "Never")
        self.assertEqual({image: self.mark(pod) for image, pod in pods.items()}, wanted)
        self.assertEqual([pod.warnings() for pod in pods.values()], [[]] * len(pods))
        self.await_warning(always, "set it to IfNotPresent")
        self.await_faults('a-cut.tar": it is cut short', 'b-export.tar": it is not an archive of',
                          'c-packed.tar.xz": only files named', 'd-foreign.tar": ',
                          'a-flipped.tar": it is damaged')
        self.assertNotIn("docker.io/library/cut:1", self.names())

        content = images.docker_archive("late:1", "late")
        with open(f"{a.disk}/images/late.tar", "wb", buffering=0) as file:
            file.write(content[:5000])
            a.sh(f"rm {FOLDER}/[abc]-* {FOLDER}/d-*")
            self.await_faults()
            self.assertNotIn("late.tar", a.log())
            file.write(content[5000:])
        self.assertEqual(self.mark(late), "late")

        self.put(f"{FOLDER}/docker.tar", images.docker_archive("plain:1", "changed"))
        self.assertEqual(self.mark(self.pod("changed", "plain:1")), "changed")
        a.ctr("images remove --sync docker.io/library/oci:1")
        self.assertEqual(self.mark(self.pod("lost", "oci:1", "Never")), "oci")

    @lan.soak
    def test_images_are_imported_once_and_stay_while_their_file_does(self):
        a = self.a
        a.flags = f"--node-flag=--eviction-hard= {UNUSED_GO_AT_ONCE}"
        for name in "kept", "dropped":
            self.put(f"{FOLDER}/{name}.tar", self.images.oci_archive(f"{name}:1", name))
        a.up()
        wait_for(lambda: self.imports("kept.tar") and self.imports("dropped.tar"), "the imports")
        a.sh(f"rm {FOLDER}/dropped.tar")
        self.assertIn("docker.io/library/dropped:1", self.names())
        a.systemctl("restart")
        wait_for(lambda: "docker.io/library/dropped:1" not in self.names(), "the collection")
        self.assertEqual(self.mark(self.pod("kept", "kept:1", "Never")), "kept")
        self.assertEqual(self.imports("kept.tar"), 1)

    @lan.soak
    def test_the_folder_outlives_a_failed_up_and_a_reset_and_is_in_no_backup(self):
        a = self.a
        self.put(f"{FOLDER}/app.tar", self.images.docker_archive("app:1", "app"))
        self.put(FILE, {"configs": {"m": {"auth": {"username": "u", "password": "hunter2"}}}})
        with subprocess.Popen(["nsenter", f"--net={a.network}", "busybox", "nc", "-ll", "-p",
                               "6443", "-e", "true"]) as taken:
            wait_for(lambda: a.sh("ss -Hltn sport 6443"), "the port to be taken")
            a.up(status=1)
            taken.kill()
        a.up()
        self.assertEqual(self.mark(self.pod("first", "app:1")), "app")
        a.kube(f"backup {self.folder}/backup")
        self.assertLess(os.path.getsize(f"{self.folder}/backup"), len(self.images.layer))
        a.kube("reset --force")
        self.assertEqual(a.sh(f"grep -rl hunter2 {HOME} /run/pintle-kube", None), "")
        a.up()
        self.assertEqual(self.mark(self.pod("second", "app:1")), "app")


@lan.soak
class KeptRuntime(Case):
    runtime = "system"

    def test_the_folder_works_and_the_file_is_said_not_to(self):
        self.put(FILE, {"mirrors": {"docker.io": {"endpoint": ["m"]}}})
        self.put(f"{FOLDER}/app.tar", self.images.oci_archive("app:1", "app"))
        self.put("/etc/default/pintle-kube-host", f"HTTPS_PROXY={ROUTER}:3128")
        self.assertRegex(self.a.up(), f"{FILE} does not apply.*\n.*does not apply to image pulls")
        self.assertEqual(self.mark(self.pod("app", "app:1")), "app")
        self.await_faults(f"{FILE} does not apply")
        self.a.sh(f"rm {FILE}")
        self.await_faults()


if __name__ == "__main__":
    lan.main(pods=True)
