#!/usr/bin/python3
"""Runs the programs of the archives in build/dist, in a root with only busybox and glibc 2.28.

`tools/release check` starts it. It needs root, and runs in namespaces of its own. The programs for
arm64 run under qemu-user, which takes the same kind of root as its prefix. An archive that has not
been made is skipped.
"""
import http.server
import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tarfile
import tempfile
import threading
import unittest
from pathlib import Path
from urllib.parse import unquote

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [f"{ROOT}/tools", f"{ROOT}/tests"]
from dev.dist import elf, go_programs, sysroot, workspace  # noqa: E402
from fixtures import Member, b64, lmdb_file, wait_to_pass  # noqa: E402

DIST = Path(os.environ.get("PINTLE_DIST", ROOT / "build/dist"))
CACHE = Path(os.environ.get("PINTLE_RELEASE_CACHE", ROOT / "build/release-cache"))
PATIENCE_S = 180
AUTHORITY_FILES = {
    "Debian": "etc/ssl/certs/ca-certificates.crt",
    "RHEL": "etc/pki/tls/certs/ca-bundle.crt",
    "Fedora": "etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "SUSE": "etc/ssl/ca-bundle.pem",
}
ETC = {
    "hosts": "127.0.0.1 localhost one.test\n",
    "resolv.conf": "nameserver 127.0.0.1\n",
    "nsswitch.conf": "hosts: files dns\n",
    "passwd": "root:x:0:0::/:/bin/sh\n",
    "group": "root:x:0:\n",
}
# Names and the size of a permission, with which one half of such a page has only small rows.
UNEVEN_ROLES = {
    "leaf": [*((f"v{i:02}", 0) for i in range(17)), *((f"app-{i:02}", 935) for i in range(20))],
    "branch": [*((f"v{i:02}", 7000) for i in range(40)),
               *((f"a{i:02}{'x' * 497}", 7000) for i in range(40))],
}


def host(*command):
    subprocess.run(command, check=True, capture_output=True)


def alignments(path):
    return set(re.findall(r"^ +LOAD .* (\S+)$", elf.describe(path), re.M))


def http_parsers(program):
    """By the names of their errors, because link-time optimization may remove a function's."""
    marks = {"llhttp": b"Invalid char in url", "http-parser": b"the on_message_begin callback"}
    return {name for name, mark in marks.items() if mark in program}


def serve_names():
    """Each name has the address 127.0.0.1."""
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 53))
        while True:
            query, client = server.recvfrom(512)
            question = query[12:query.index(0, 12) + 5]
            is_a = question[-4:-2] == b"\0\1"
            record = b"\xc0\x0c\0\1\0\1\0\0\0\1\0\4\x7f\0\0\1" * is_a
            server.sendto(query[:2] + bytes([0x81, 0x80, 0, 1, 0, is_a, 0, 0, 0, 0]) + question
                          + record, client)


class Bucket(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests += 1
        self.send_error(403)

    def log_message(self, *_):
        pass


class Archive:
    product = architecture = None

    def setUp(self):
        found = list(DIST.glob(f"{self.product}-[0-9]*-linux-{self.architecture.name}.tar.gz"))
        if not found:
            self.skipTest("this archive has not been made")
        self.archive, = found
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.logs = Path(self.enterContext(tempfile.TemporaryDirectory()))
        host("mount", "-t", "tmpfs", "root", self.root)
        self.addCleanup(host, "umount", "--lazy", self.root)
        glibc = sysroot.glibc(workspace.Workspace(CACHE, DIST, 1), self.architecture)
        shutil.copytree(glibc / "lib64", self.root / "lib64", symlinks=True)
        (self.root / "lib").symlink_to("lib64")
        for folder in "bin", "dev", "etc", "proc", "sys", "run", "tmp", "opt":
            (self.root / folder).mkdir()
        shutil.copy(shutil.which("busybox"), self.root / "bin")
        for name, text in ETC.items():
            (self.root / "etc" / name).write_text(text)
        for folder in "dev", "proc", "sys":
            host("mount", "--rbind", f"/{folder}", self.root / folder)
        host("tar", "-xf", self.archive, "--strip-components=1", "-C", self.root / "opt")
        self.is_native = self.architecture == workspace.AMD64
        self.top = "" if self.is_native else str(self.root)  # the root, as a program sees it

    def command(self, program, *words, env=()):
        path = next(path for folder in ("bin", "lib/pintle-kube/bin", "lib/pintle-kube/cni")
                    if (self.root / (path := f"opt/{folder}/{program}")).exists())
        start = ["chroot", self.root] if self.is_native else [
            shutil.which("qemu-aarch64"), "-cpu", "cortex-a72", "-L", self.root]
        return [shutil.which("env"), "-i", f"PATH={self.top}/opt/lib/pintle-kube/bin", *env,
                shutil.which(start[0]), *start[1:], f"{self.top}/{path}", *words]

    def attempt(self, *words, stdin="", **options):
        return subprocess.run(self.command(*words, **options), input=stdin, text=True,
                              capture_output=True, timeout=PATIENCE_S, cwd=self.root)

    def output(self, *words, **options):
        done = self.attempt(*words, **options)
        self.assertEqual(done.returncode, 0, f"{words}: {done.stdout}{done.stderr}")
        return done.stdout

    def start(self, *words, under=(), **options):
        with open(self.logs / "all", "a") as log:
            process = subprocess.Popen([*under, *self.command(*words, **options)], stdout=log,
                                       stderr=log, cwd=self.root)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def await_output(self, *words, holds=lambda output: True, **options):
        def check():
            done = self.attempt(*words, **options)
            assert not done.returncode and holds(done.stdout), (
                f"{done.stdout}{done.stderr}\n" + (self.logs / "all").read_text()[-3000:])
            return done.stdout
        return wait_to_pass(check, str(words), PATIENCE_S)

    def test_it_lists_its_components_with_their_licences(self):
        documents = self.root / "opt/share/doc" / self.product
        rows = [line.split("\t") for line in
                (documents / "components.tsv").read_text().splitlines()[1:]]
        texts = (documents / "licenses.txt").read_text()
        self.assertLessEqual({"openssl", "curl", "lmdb"}, {row[0] for row in rows})
        for name, version, *rest in rows:
            self.assertTrue(all(rest), name)
            self.assertIn(f"\n{name} {version}\n", texts)
        for title in "GNU LESSER GENERAL PUBLIC LICENSE", "TERMS AND CONDITIONS FOR USE":
            self.assertTrue(title in texts, title)

    def bill(self):
        text = (self.root / "opt/share/doc" / self.product / "bom.cdx.json").read_text()
        self.assertEqual(text, Path(str(self.archive).replace(".tar.gz", ".cdx.json")).read_text())
        return json.loads(text)["components"]

    def test_its_bill_of_materials_has_the_libraries_of_its_program(self):
        versions = {each["name"]: each["version"] for each in self.bill()}
        table = (self.root / "opt/share/doc" / self.product / "components.tsv").read_text()
        self.assertLessEqual({row.split("\t")[0] for row in table.splitlines()[1:]}, {*versions})
        program = (self.root / "opt/bin" / self.product).read_bytes()
        self.assertEqual(http_parsers(program), {"llhttp"})
        self.assertIn("llhttp", versions)
        self.assertTrue(f"OpenSSL {versions['openssl'].partition('-')[0]} ".encode() in program)

    def test_its_name_has_the_version_of_its_program(self):
        version = self.archive.name.removeprefix(self.product).split("-")[1]
        self.assertIn(f"intle {version}", self.output(self.product, "--version"))


class Rpm:
    def test_the_rpm_installs_and_goes_without_the_data(self):
        """The root has no systemd, and stand-ins for the two programs that busybox lacks."""
        found = list(DIST.glob(f"{self.product}-[0-9]*.x86_64.rpm"))
        if not found:
            self.skipTest("this RPM has not been made")
        host("chroot", self.root, "/bin/busybox", "--install", "-s", "/bin")
        for name, script in {"getent": "true", "install": (
                'for last; do :; done; [ "$1" != -d ] || mkdir -p "$last"')}.items():
            (self.root / "bin" / name).unlink(missing_ok=True)
            (self.root / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
            (self.root / "bin" / name).chmod(0o755)
        program, data = f"/usr/bin/{self.product}", self.root / "var/lib" / self.product

        def rpm(*words):
            done = subprocess.run(["rpm", "--root", self.root, "--nodeps", *words], text=True,
                                  capture_output=True, check=True)
            self.assertNotIn("scriptlet", done.stderr)
            return done.stdout

        self.assertRegex(rpm("--install", *found), "Start with|Create a cluster with")
        host("chroot", self.root, program, "--version")
        unit = self.root / f"usr/lib/systemd/system/{self.product}.service"
        self.assertIn(f"\nExecStart={program}", unit.read_text())
        self.assertIn("was kept", rpm("--erase", self.product))
        self.assertEqual([path.exists() for path in (data, unit)], [True, False])


class Store(Archive):
    product = "pintle"

    def certificate(self):
        host("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
             "-nodes", "-subj", "/CN=test", "-keyout", self.root / "key", "-out", self.root / "crt",
             "-addext", "subjectAltName=DNS:one.test,DNS:two.test,IP:127.0.0.1")

    def member(self, name, port, *flags, **options):
        return self.start("pintle", "--name", name, "--data-dir", name,
                          "--listen-client-urls", f"https://127.0.0.1:{port}",
                          "--advertise-client-urls", f"https://{name}.test:{port}",
                          "--cert-file", "crt", "--key-file", "key", *flags, **options)

    def client(self, port):
        return "pintlectl", "--cacert", "crt", "--endpoints", f"two.test:{port}"

    def test_two_members_with_tls_and_a_restore(self):
        """one.test is in /etc/hosts, and two.test is known only to the name server."""
        self.certificate()
        for name, port in ("one", 2379), ("two", 3379):
            self.member(name, port, "--listen-peer-urls", f"https://127.0.0.1:{port + 1}",
                        "--initial-advertise-peer-urls", f"https://{name}.test:{port + 1}",
                        "--initial-cluster", "one=https://one.test:2380,two=https://two.test:3380",
                        "--peer-cert-file", "crt", "--peer-key-file", "key",
                        "--peer-trusted-ca-file", "crt")
        self.await_output(*self.client(2379), "put", "greeting", "hello")
        self.assertEqual(self.output(*self.client(3379), "get", "greeting"), "greeting\nhello\n")
        self.output(*self.client(2379), "snapshot", "save", "backup.db")
        self.output("pintleutl", "snapshot", "restore", "backup.db", "--data-dir", "three")
        self.member("three", 4379, "--listen-peer-urls", "http://127.0.0.1:4380")
        self.assertIn("hello", self.await_output(*self.client(4379), "get", "greeting"))

    def test_a_password_is_checked(self):
        self.certificate()
        self.member("one", 2379, "--bcrypt-cost", "4")
        client = self.client(2379)
        self.await_output(*client, "user", "add", "root:secret")
        self.output(*client, "auth", "enable")
        self.output(*client, "--user", "root:secret", "put", "a", "b")
        self.assertIn("invalid user ID or password",
                      self.attempt(*client, "--user", "root:wrong", "get", "a").stderr)

    def test_small_and_large_roles_share_pages_of_16_kilobytes(self):
        """LMDB 0.9.24 fails to split a page for these. This machine's LMDB writes the store before
        and reads it afterwards, which shows that the archive's has the same format."""
        def serve(folder, roles):
            server = self.start("pintle", "--data-dir", folder)
            self.await_output("pintlectl", "put", "a", "b")
            gateway = Member(folder, ports=(2379, 2380))
            for name, key_bytes in roles:
                gateway.call("auth/role/add", name=name)
                if key_bytes:
                    gateway.call("auth/role/grant", name=name, perm={"key": b64("k" * key_bytes)})
            server.terminate()
            server.wait(PATIENCE_S)

        for page, roles in UNEVEN_ROLES.items():
            store = self.root / page / "member/snap/store.mdb"
            serve(page, [])
            lmdb_file.write(store, lmdb_file.read(store), 16384)
            serve(page, roles)
            self.assertEqual(lmdb_file.page_bytes(store), 16384)
            self.assertEqual(len(lmdb_file.read(store)[b"authRoles"]), len(roles),
                             (self.logs / "all").read_text()[-3000:])
        self.assertNotIn("MDB_PAGE_FULL", (self.logs / "all").read_text())


class StoreOnAmd64(Store, Rpm, unittest.TestCase):
    architecture = workspace.AMD64

    def test_the_authorities_of_each_distribution_are_trusted(self):
        """pintlectl asks OpenSSL for them, and pintleutl libcurl."""
        self.certificate()
        self.member("one", 2379)
        self.await_output(*self.client(2379), "put", "a", "b")
        bucket = self.enterContext(http.server.HTTPServer(("127.0.0.1", 9000), Bucket))
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.root / "crt", self.root / "key")
        bucket.socket = tls.wrap_socket(bucket.socket, server_side=True)
        threading.Thread(target=bucket.serve_forever).start()
        self.addCleanup(bucket.shutdown)

        def trusts():
            bucket.requests = 0
            self.attempt("pintleutl", "snapshot", "list",
                         "s3://abc/d?endpoint=https://two.test:9000",
                         env=("AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b"))
            done = self.attempt("pintlectl", "--endpoints", "https://one.test:2379", "get", "a")
            return done.returncode == 0, bucket.requests > 0

        self.assertEqual(trusts(), (False, False))
        for system, name in AUTHORITY_FILES.items():
            workspace.copy(self.root / "crt", self.root / name)
            self.assertEqual(trusts(), (True, True), system)
            (self.root / name).unlink()

    def test_the_server_is_one_file_with_jemalloc(self):
        for path in self.root.glob("opt/**/*"):
            if path.is_file() and path.name not in ("pintle", "pintlectl"):
                path.unlink()
        server = self.start("pintle", "--data-dir", "data")
        self.await_output("pintlectl", "put", "a", "b")
        threads = [path.read_text() for path in Path(f"/proc/{server.pid}/task").glob("*/comm")]
        self.assertIn("jemalloc_bg_thd\n", threads)
        server.send_signal(signal.SIGTERM)
        self.assertEqual(server.wait(PATIENCE_S), -signal.SIGTERM)

    def test_a_report_names_functions_and_the_debug_file_gives_lines(self):
        server = self.start("pintle", "--data-dir", "data")
        self.await_output("pintlectl", "put", "a", "b")
        server.send_signal(signal.SIGQUIT)
        server.wait(PATIENCE_S)
        report = (self.root / "data/member/crash-reports.txt").read_text()
        address = re.search(r"loop_run\S* \(pintle\+(0x\w+)\)", report)[1]
        debug_file, = DIST.glob(f"pintle-[0-9]*-linux-{self.architecture.name}.debug")
        self.assertIn("api/http/loop.c:", workspace.run("addr2line", "-ie", debug_file, address))

    def test_the_check_of_programs_refuses_one_of_this_machine(self):
        faults = "\n".join(elf.faults(Path(shutil.which("openssl")), set()))
        self.assertRegex(faults, r"(?s)needs libssl.*needs __libc_start_main of glibc 2.34")
        (self.root / "a.c").write_text("int main(void) { return 0; }")
        host("gcc", "-no-pie", "-Wl,-z,execstack,-z,lazy", self.root / "a.c", "-o", self.root / "a")
        self.assertEqual(elf.faults(self.root / "a", set())[1:],
                         ["has an executable stack", "is not position-independent",
                          "lacks full RELRO"])


class StoreOnArm64(Store, unittest.TestCase):
    architecture = workspace.ARM64

    def test_allocator_and_segments_fit_pages_of_64_kilobytes(self):
        """No program at all starts under qemu-user 7.2 with larger pages than the host's."""
        done = self.attempt("pintle", "--version", env=("MALLOC_CONF=stats_print:true",))
        self.assertTrue("Page size: 65536\n" in done.stderr)
        for path in self.root.glob("opt/bin/*"):
            self.assertEqual(alignments(path), {"0x10000"}, path)


class Kube(Archive):
    product = "pintle-kube"

    def kubectl(self, *words):
        return "kubectl", "--kubeconfig", "data/admin.kubeconfig", "--cache-dir", "tmp", *words

    def test_the_api_server_and_kubectl(self):
        self.start("pintle-kube", "server", "--data-dir", f"{self.top}/data")
        self.await_output(*self.kubectl("get", "serviceaccount", "default"))
        versions = json.loads(self.output(*self.kubectl("version", "-o", "json")))
        self.assertEqual(versions["clientVersion"]["gitVersion"],
                         versions["serverVersion"]["gitVersion"].partition("+")[0])
        self.output(*self.kubectl("create", "deployment", "web", "--image", "web"))
        self.await_output(*self.kubectl("get", "pods"), holds=lambda output: "web-" in output)

    def test_its_bill_of_materials_has_the_modules_of_its_go_programs(self):
        """Debian's Go programs record no modules."""
        recorded = set()
        for text in re.split(r"\n(?=/)", workspace.run("go", "version", "-m", self.root / "opt")):
            text = re.sub(r"\t(dep|mod)\t.*\n\t=>", r"\t\1", text)  # a replaced module
            if modules := re.findall(r"^\t(?:mod|dep)\t(\S+)\t(\S+)", text, re.M):
                recorded |= {*map("@".join, modules), "stdlib@" + re.search(r": go(\S+)", text)[1]}
        self.assertGreater(len(recorded), 50)
        self.assertEqual(recorded, {unquote(each["purl"]).removeprefix("pkg:golang/")
                                    for each in self.bill() if "golang/" in each.get("purl", "")})

    def test_the_package_of_kubectl_gives_way_to_any_other(self):
        found = list(DIST.glob(f"pintle-kubectl_*_{self.architecture.name}.deb"))
        if not found:
            self.skipTest("this package has not been made")
        link, other = self.root / "usr/bin/kubectl", self.logs / "other"
        for folder in link.parent, self.root / "var/lib/dpkg", other / "DEBIAN", other / "usr/bin":
            folder.mkdir(parents=True)
        (other / "usr/bin/kubectl").write_text("other")
        (other / "DEBIAN/control").write_text("Package: other\nVersion: 1\nArchitecture: all\n")
        host("dpkg-deb", "--build", other)

        def dpkg(*words):
            return subprocess.check_output(
                ["dpkg", f"--root={self.root}", "--log=/dev/null",
                 "--force-architecture,script-chrootless", *words],
                text=True, stderr=subprocess.STDOUT)

        for _ in "installation", "upgrade":
            self.assertNotIn("was kept", dpkg("--install", *found))
            host("cmp", f"{self.root}{link.readlink()}", self.root / "opt/bin/kubectl")
        dpkg("--remove", "pintle-kubectl")
        self.assertFalse(link.is_symlink())
        dpkg("--install", *found)
        dpkg("--install", f"{other}.deb")
        self.assertIn("was kept", dpkg("--install", *found))
        dpkg("--purge", "pintle-kubectl")
        self.assertEqual(link.read_text(), "other")


class KubeOnAmd64(Kube, Rpm, unittest.TestCase):
    architecture = workspace.AMD64

    def test_the_other_programs_name_their_pinned_versions(self):
        for project in go_programs.RUNTIME:
            for package in project.programs:
                name = (project.module + package).rpartition("/")[2]
                done = self.attempt(name, "-v" if "shim" in name else "--version")
                self.assertIn(go_programs.version_of(project)[1:], done.stdout + done.stderr, name)

    def test_a_cron_job_takes_the_time_zones_of_the_host(self):
        self.start("pintle-kube", "server", "--data-dir", "/data")
        self.await_output(*self.kubectl("get", "serviceaccount", "default"))
        job = json.loads(self.output(*self.kubectl(
            "create", "cronjob", "a", "--image=a", "--schedule=@daily", "--dry-run=client",
            "--output=json")))
        job["spec"]["timeZone"] = "Asia/Tokyo"
        create = self.kubectl("create", "-f", "-")
        self.assertIn("unknown time zone Asia/Tokyo (this host lacks the package tzdata)",
                      self.attempt(*create, stdin=json.dumps(job)).stderr)
        zone = "usr/share/zoneinfo/Asia/Tokyo"
        workspace.copy(Path("/", zone), self.root / zone)
        self.output(*create, stdin=json.dumps(job))

    def test_nft_writes_and_lists_a_table(self):
        self.output("nft", "-f", "-", stdin="""table ip check {
            map ports { type inet_proto . inet_service : verdict; elements = { tcp . 81 : drop }; }
            chain in { type filter hook input priority 0; meta l4proto . th dport vmap @ports; }
        }\n""")
        self.assertIn('"name": "ports"', self.output("nft", "--json", "list", "ruleset"))
        self.output("nft", "delete", "table", "ip", "check")
        self.assertEqual(self.attempt("nft", "list", "table", "ip", "check").returncode, 1)

    def test_the_plugins_connect_a_network_namespace(self):
        (self.root / "run/pod").touch()
        host("unshare", f"--net={self.root}/run/pod", "true")
        env = ("CNI_COMMAND=ADD", "CNI_CONTAINERID=a", "CNI_NETNS=/run/pod", "CNI_IFNAME=eth0",
               "CNI_PATH=/opt/lib/pintle-kube/cni")
        for plugin in "loopback", "ptp":
            self.output(plugin, env=env, stdin=json.dumps({
                "cniVersion": "1.0.0", "name": "check", "type": plugin,
                "ipam": {"type": "host-local", "subnet": "10.9.0.0/24"}}))
        host("busybox", "ping", "-c1", "10.9.0.2")
        for plugin in "bridge", "portmap", "bandwidth":
            self.assertIn("1.0.0", self.output(plugin, env=("CNI_COMMAND=VERSION",)))

    def test_runc_runs_a_container_under_seccomp(self):
        workspace.copy(self.root / "bin/busybox", self.root / "rootfs/busybox")
        self.output("runc", "spec")
        spec = json.loads((self.root / "config.json").read_text())
        spec["process"] |= {"terminal": False, "rlimits": [], "args": [
            "/busybox", "grep", "Seccomp:", "/proc/self/status"]}
        spec["linux"]["seccomp"] = {"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [
            {"names": ["reboot"], "action": "SCMP_ACT_ERRNO"}]}
        spec["linux"]["cgroupsPath"] = f"pintle-{self.root.name}"
        (self.root / "config.json").write_text(json.dumps(spec))
        self.assertEqual(self.output("runc", "run", "--no-pivot", "check"), "Seccomp:\t2\n")

    def test_crun_comes_with_its_licence(self):
        """It needs libsystemd, which the bare root lacks."""
        program = self.root / "opt/lib/pintle-kube/bin/crun"
        self.assertIn("+EBPF", workspace.run(program, "--version"))
        licences = self.root / "opt/share/doc/pintle-kube/licenses.txt"
        self.assertIn("\ncrun ", licences.read_text("utf-8"))

    def test_containerd_answers_and_has_its_cri(self):
        self.start("containerd")
        self.await_output("ctr", "version", holds=lambda output: "Server:" in output)
        plugins = self.output("ctr", "plugins", "list")
        self.assertRegex(plugins, r"grpc.v1 +cri .* ok")


class KubeOnArm64(Kube, unittest.TestCase):
    """Debian's runtime needs a newer glibc than this root has. tests/kube/stock/arm64 runs it."""
    architecture = workspace.ARM64

    def start(self, *words):
        """A server starts itself again for its controllers, so it gets a handler for arm64."""
        (self.root / "usr/bin").mkdir(parents=True)
        (self.root / "usr/bin/qemu-aarch64").symlink_to(shutil.which("qemu-aarch64"))
        return super().start(*words, under=[ROOT / "tests/install/emulate-arm64", self.root],
                             env=["QEMU_CPU=cortex-a72", f"QEMU_LD_PREFIX={self.root}"])

    def test_segments_fit_pages_of_64_kilobytes(self):
        for path in *self.root.glob("opt/bin/*"), *self.root.glob("opt/lib/pintle-kube/*/*"):
            self.assertEqual(alignments(path), {"0x10000"}, path)

    def test_nft_finds_its_libraries(self):
        """Under qemu-user the launcher cannot start nft, and nft cannot open its socket."""
        folder = self.root / "opt/lib/pintle-kube/nft"
        host("qemu-aarch64", "-L", self.logs, folder / "ld.so", "--library-path", folder,
             "--list", folder / "nft")


class Images(unittest.TestCase):
    def files(self, image, *names):
        """A later layer replaces the files of an earlier one."""
        found = {}
        with tarfile.open(image) as archive:
            for name in json.load(archive.extractfile("manifest.json"))[0]["Layers"]:
                with tarfile.open(fileobj=archive.extractfile(name), mode="r|") as layer:
                    found |= {each.name: layer.extractfile(each).read() for each in layer
                              if each.name in names}
        return [found[name] for name in names]

    def test_the_bill_of_materials_has_each_package_and_static_library(self):
        if not (images := list(DIST.glob("*-image-*.tar.gz"))):
            self.skipTest("the images have not been made")
        beside, = DIST.glob("pintle-image-*.cdx.json")
        for image in images:
            bill, status, program = self.files(image, "usr/share/doc/pintle/bom.cdx.json",
                                               "var/lib/dpkg/status", "usr/bin/pintle")
            self.assertEqual(bill, beside.read_bytes())
            names = {each["name"] for each in json.loads(bill)["components"]}
            installed = set(re.findall(r"^Package: (?!pintle)(\S+)", status.decode(), re.M))
            self.assertLessEqual(installed | {"libc6", "llhttp", "lmdb", "xxhash"}, names)
            self.assertEqual(http_parsers(program), {"llhttp"})


if __name__ == "__main__":
    if os.getpid() != 1:
        if os.geteuid() != 0:
            sys.exit("a root directory of its own needs the superuser")
        if not any(DIST.glob("*.tar.gz")):
            sys.exit(f"{DIST} has no archive: run tools/release")
        for architecture in workspace.ARCHITECTURES:  # there is no network afterwards
            sysroot.glibc(workspace.Workspace(CACHE, DIST, 1), architecture)
        os.execvp("unshare", ["unshare", "--mount", "--net", "--pid", "--mount-proc",
                              "--kill-child", sys.executable, *sys.argv])
    host("ip", "link", "set", "lo", "up")
    threading.Thread(target=serve_names, daemon=True).start()
    unittest.main()
