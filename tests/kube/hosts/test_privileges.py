"""The server and the name server of `up` without root: docs/reference/kubernetes/keys.md."""
import json
import pathlib
import re
import subprocess

from rigs import lan
from rigs.harness import PINTLE_KUBE, Client, make_certificate, wait_for
from rigs.lan import HOME
from rigs.node_host import DEFAULT, pod
from network.test_dns import question
from hosts.test_settings import POLICY, audit, audits, put
from rigs.token_signer import RawClaims, Signer
import releases

CAPABILITIES = "CapInh", "CapPrm", "CapEff", "CapBnd", "CapAmb"
BINDING = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/pintle:apiserver-kubelet-client"
ASK = """import socket, sys
s = socket.socket(type=socket.SOCK_DGRAM)
s.settimeout(1)
s.sendto(sys.stdin.buffer.read(), ("169.254.20.10", 53))
print(socket.inet_ntoa(s.recv(512)[-4:]))"""


def pid_at(host, port):
    """The one process that listens there."""
    def find():
        lines = host.sh(f"ss -Hlntup sport = :{port}")
        return {word.split(",")[0] for word in lines.split("pid=")[1:]}

    pid, = wait_for(find, f"a listener at {port}", pause_max_s=0.2)
    return pid


def user_at(host, port):
    return host.sh(f"awk '/^Uid:/ {{print $3}}' /proc/{pid_at(host, port)}/status", None).strip()


def notes(host):
    return [f"{note['host']}: {note['note']}" for note in host.status().get("notes", [])
            if "runs as root" in note["note"]]


def kubelet_subject(host):
    return subprocess.check_output(["openssl", "x509", "-noout", "-subject", "-in",
                                    f"{host.disk}/pki/kubelet-client.crt"], text=True)


def start_pod(host, name):
    host.create(f"{DEFAULT}/pods", name, spec=pod(name, "echo hello", nodeName=host.name)["spec"])
    wait_for(lambda: name in host.ready(f"{DEFAULT}/pods"), f"the pod {name}", pause_max_s=0.5)


class Case(lan.TestCase):

    def assert_confined(self, host, port):
        """Of all threads of the process and of its children. Returns the pid."""
        pid = pid_at(host, port)
        text = host.sh(f"for id in {pid} $(pgrep -P {pid}); do cat /proc/$id/task/*/status; done",
                       None)
        rows = [line.split() for line in text.splitlines()]

        def values(*names):
            return {word for row in rows if row[0][:-1] in names for word in row[1:]}

        self.assertEqual(values(*CAPABILITIES), {"0" * 16})
        self.assertEqual((values("NoNewPrivs"), values("Seccomp")), ({"1"}, {"2"}))
        self.assertNotIn("0", values("Uid", "Gid", "Groups"))
        return pid


class Server(Case):

    def test_it_has_no_privileges_and_only_its_own_folders(self):
        a = self.host("a")
        a.up("--secure-port=443")
        pid = self.assert_confined(a, 443)
        user = user_at(a, 443)

        def may(script):
            return not a.run(f"nsenter -t {pid} -m -S {user} -G {user} sh -c '{script}'").returncode

        self.assertTrue(may(f"cat {HOME}/authority/ca.key && touch {HOME}/pki/new"))
        for path in "flags.yaml", "host.json", "node/new", "images", "runtime", "up.pending":
            self.assertFalse(may(f"touch {HOME}/{path}"), path)
        self.assertFalse(may(f"mv {HOME}/pki {HOME}/moved"))
        self.assertTrue(may('test -z "$(ls -A /root)$(ls -A /home)"'))
        self.assertRegex(a.sh(f"findmnt -N {pid} -no OPTIONS /etc"), r"(?m)^ro,")
        self.assertEqual(a.sh(f"find {HOME} ! -user root"), "")
        a.sh(f"setpriv --reuid {user} cat {HOME}/authority/ca.key", status=1)
        self.assertEqual(notes(a), [])
        child = a.sh(f"pgrep -P {pid} -f controllers").strip()
        wait_for(lambda: a.sh(f"stat -c %u /proc/{child}/mem") == "0\n", "a child without dumps")

        a.sh(f"kill -KILL $(awk '/^PPid:/ {{print $2}}' /proc/{pid}/status)")
        wait_for(lambda: pid_at(a, 443) != pid, "a new server")

    def test_a_setting_that_needs_root_gets_it_until_it_is_unset(self):
        a, = self.cluster("a")
        a.up(audit(a))
        self.assertTrue(audits(a))
        self.assert_confined(a, 6443)

        log = pathlib.Path(self.folder, "private/audit.log")
        log.parent.mkdir(0o700)
        a.up(f"--audit-log-path={log}")
        a.write("seen")
        wait_for(lambda: "seen" in log.read_text("utf-8"), "the audit event")
        self.assertEqual(user_at(a, 6443), "0")
        self.assertRegex(a.kube("status"), f"Note: a: the server runs as root: .* {log} ")

        a.up("--unset=audit-log-path")
        self.assert_confined(a, 6443)
        self.assertEqual(notes(a), [])

    @lan.soak
    def test_it_gets_back_a_folder_that_root_has_removed_or_replaced(self):
        a, = self.cluster("a", flags="--store-flag=--snapshot-schedule=2s")
        for script in "rm -r backups", "mv backups former; mkdir backups":
            a.sh(f"cd {HOME}; {script}")
            wait_for(lambda: list(pathlib.Path(a.disk).glob("backups/*.zst")), script,
                     pause_max_s=0.5)
            self.assert_confined(a, 6443)

    @lan.soak
    def test_it_stays_root_for_backups_that_it_has_written_as_root(self):
        a = self.host("a")
        a.sh("install -d -m700 -o 65520 /run/disk")
        a.up("--store-flag=--snapshot-dir=/run/disk --store-flag=--snapshot-schedule=1s "
             "--server-as-root")
        wait_for(lambda: ".zst\n" in a.sh("ls /run/disk"), "a backup", pause_max_s=0.5)
        a.up("--unset=server-as-root")
        self.assertRegex(notes(a)[0], "cannot write to /run/disk/.* .--store-flag=--snapshot-dir")
        a.systemctl("stop")
        a.sh("chown -R 65520 /run/disk; mkdir -m700 /run/disk/lost+found")
        a.systemctl("start")
        self.assert_confined(a, 6443)

    @lan.soak
    def test_it_heals_in_its_sandbox_and_a_release_opens_its_store(self):
        a, = self.cluster("a")
        a.write("kept")
        pid = self.assert_confined(a, 6443)
        a.sh(f"truncate -s 0 {HOME}/store/member/snap/store.mdb-lock")
        wait_for(lambda: a.get(DEFAULT) and "restart 1 from disk" in a.log(), "the restart",
                 pause_max_s=0.5)
        self.assertTrue(a.has("kept"))
        self.assertEqual(self.assert_confined(a, 6443), pid)
        self.assertEqual(a.sh(f"stat -c %u /proc/{pid}/environ").strip(), "0", "it is dumpable")

        self.assertTrue(pathlib.Path(a.disk, "store/member/snap/db").is_dir())
        a.install(releases.program("pintle-kube"))
        a.systemctl("restart")
        self.assertTrue(a.has("kept"))
        a.write("new")

    @lan.soak
    def test_it_stays_root_if_its_user_could_not_start_it_again(self):
        a = self.host("a")
        program = f"{self.folder}/pintle-kube"
        subprocess.run(["install", "-m700", PINTLE_KUBE, program], check=True)
        a.install(program)
        a.up()
        self.assertRegex(notes(a)[0], "cannot run this program")

    @lan.soak
    def test_its_own_files_cannot_make_it_root(self):
        a, = self.cluster("a")
        secret = pathlib.Path(self.folder, "secret")
        secret.write_text(json.dumps(POLICY), "utf-8")
        secret.chmod(0o600)
        pathlib.Path(a.disk, "pki/encryption-path").write_text(str(secret), "utf-8")
        self.assertIn(f"cannot read {secret}", a.kube(f"backup {self.folder}/out", status=1))

        a.systemctl("stop")
        pathlib.Path(a.disk, "cluster-files/change.json").write_text(json.dumps(
            {"id": "planted", "flags": {"audit-policy-file": str(secret)}}), "utf-8")
        a.systemctl("start")
        self.assert_confined(a, 6443)

    @lan.soak
    def test_a_server_without_a_node_takes_root_only_from_its_own_operator(self):
        a, b = self.cluster("ab")
        flags = f"{audit(a)} --audit-log-path=/etc/audit.log"
        self.assertRegex(a.up(flags, status=1), "the server b refuses.*--server-as-root")
        self.assert_confined(b, 6443)
        b.up("--server-as-root")
        a.up(flags)
        self.assertIn("b: the server runs as root: --server-as-root was given", notes(a))
        b.write("seen")
        self.assertIn("seen", b.sh("cat /etc/audit.log"))

    @lan.soak
    def test_servers_with_nodes_follow_a_setting_that_needs_root(self):
        a, b = self.cluster("ab", pods=True)
        b.sh("touch /etc/taken")
        self.assertIn("the server b refuses",
                      a.up(f"{audit(a)} --audit-log-path=/etc/taken/audit.log", status=1))
        a.up(f"{audit(a)} --audit-log-path=/etc/audit.log")
        b.write("seen")
        self.assertIn("seen", b.sh("cat /etc/audit.log"))
        self.assertEqual(len(notes(a)), 2)
        a.up("--unset=audit-log-path")
        self.assert_confined(b, 6443)

    @lan.soak
    def test_it_uses_further_certificates_and_a_signer_that_its_user_can_reach(self):
        a, = self.cluster("a")
        stem = make_certificate(f"{self.folder}/sni", "/CN=sni.test")
        pair = ",".join(put(a, f"sni.{part}", pathlib.Path(f"{stem}.{part}").read_text("utf-8"))
                        for part in ("crt", "key"))
        a.up(f"--tls-sni-cert-key={pair}:a.test,b.test --tls-sni-cert-key={pair}")
        endpoint = f"--service-account-signing-endpoint={self.folder}/signer.sock"
        self.assertIn("nothing listens", a.up(endpoint, status=1))

        signer = Signer(f"{self.folder}/signer.sock", RawClaims(f"{stem}-token.key", "ES256"))
        signer.start()
        self.addCleanup(signer.stop)
        pathlib.Path(signer.path).chmod(0o600)
        a.up(endpoint)
        self.assertRegex(notes(a)[0], "cannot connect to .*signer.sock")
        pathlib.Path(self.folder).chmod(0o755)
        pathlib.Path(signer.path).chmod(0o666)
        a.systemctl("restart")
        self.assert_confined(a, 6443)
        self.assertIn('"kid":"one"', a.kubectl("get --raw /openid/v1/jwks"))
        for name in "b.test", "sni.test":
            self.assertRegex(a.sh(f"openssl s_client -connect 127.0.0.1:6443 -servername {name} "
                                  "</dev/null"), "subject=CN ?= ?sni.test")

    @lan.soak
    def test_a_private_key_or_a_disk_without_id_mapping_keeps_it_root(self):
        a, = self.cluster("a")
        a.sh(f"install -m600 {HOME}/pki/apiserver.key {HOME}/pki/apiserver.crt /run")
        a.up("--tls-cert-file=/run/apiserver.crt --tls-private-key-file=/run/apiserver.key")
        self.assertRegex(notes(a)[0], "cannot read /run/apiserver.* .--tls-")
        a.sh(f"mount -t ramfs none {HOME}/cluster-files; chmod 644 /run/apiserver.*")
        a.systemctl("restart")
        self.assertRegex(notes(a)[0], "cannot make an ID-mapped mount of .*cluster-files")
        a.write("served")

    @lan.soak
    def test_a_normal_user_runs_it_as_that_user(self):
        a = self.host("a")
        a.sh("""install -d -o nobody /run/own; cp -L bin/pintle-kube /run/own; cd /run/own
            setpriv --reuid nobody --regid nogroup --clear-groups \\
                ./pintle-kube up --node=false --data-dir=data >log 2>&1 &""")
        self.assertEqual(user_at(a, 6443), "65534")
        wait_for(lambda: "this host is up" in a.sh("cat /run/own/log"), pause_max_s=0.5)
        self.assertNotIn("root", a.kube("status --data-dir=/run/own/data"))

    @lan.soak
    def test_it_takes_the_account_and_the_files_of_the_older_unit(self):
        a = self.host("a")
        a.sh("useradd --system --no-log-init --uid 321 --user-group pintle-kube")
        a.up()
        a.write("kept")
        a.systemctl("stop")
        a.sh(f"chown -R pintle-kube: {HOME}")
        a.up()
        self.assertEqual(user_at(a, 6443), "321")
        self.assertTrue(a.has("kept"))
        self.assertEqual(a.sh(f"stat -c %U {HOME} {HOME}/flags.yaml").split(), ["root", "root"])

    @lan.soak
    def test_a_directory_that_root_has_served_is_confined(self):
        a = self.host("a", pods=True)
        a.up_from_sample("0.3")
        self.assert_confined(a, 6443)
        start_pod(a, "kept")
        wait_for(lambda: "masters" not in kubelet_subject(a))
        wait_for(lambda: a.call("GET", f"{DEFAULT}/pods/kept/log")[0] == 200, "the pod's log")


class NameServer(Case):

    def await_name(self, host, name, address):
        """The address is the end of an answer with one record."""
        pathlib.Path(host.home, "question").write_bytes(question(name))
        wait_for(lambda: host.sh(f"python3 -c '{ASK}' <question", None).strip() == address, name,
                 pause_max_s=0.5)

    def await_service(self, server, node, name):
        server.create(f"{DEFAULT}/services", name, spec={"ports": [{"port": 80}]})
        self.await_name(node, f"{name}.default.svc.cluster.local",
                        server.get(f"{DEFAULT}/services/{name}")["spec"]["clusterIP"])

    def test_it_has_no_privileges_and_no_key_and_returns_when_it_ends(self):
        a = self.host("a", pods=True)
        a.sh("echo AWS_SECRET_ACCESS_KEY=hush >/etc/default/pintle-kube-host")
        a.up()
        pid = self.assert_confined(a, 10053)
        self.assertEqual(pid_at(a, 10256), pid)
        self.assertNotEqual(user_at(a, 10053), user_at(a, 6443))
        user = user_at(a, 10053)
        self.assertIn("Permission denied", a.run(
            f"nsenter -t {pid} -m -S {user} -G {user} cat {HOME}/node/host.key").stderr)
        variables = a.sh(f"tr '\\0' '\\n' </proc/{pid}/environ")
        self.assertIn("AWS_SECRET_ACCESS_KEY=\n", variables)

        url = re.search(r"--node-url=(\S+)", a.sh(f"tr '\\0' ' ' </proc/{pid}/cmdline"))[1]
        token = re.search("PINTLE_NODE_TOKEN=(.*)", variables)[1]

        def code(path, token=token, method="GET"):
            return a.sh(f"curl -so /dev/null -w %{{http_code}} -X {method} "
                        f"-H 'Authorization: Bearer {token}' {url}{path}")

        self.assertEqual(code("/api/v1/services"), "200")
        self.assertEqual({code("/api/v1/services", "wrong"), code("/api/v1/pods"),
                          code("/api/v1/services", method="POST"), code("/api/v1/nodes")}, {"403"})

        a.sh(f"kill -KILL {pid}")
        self.await_service(a, a, "web")
        self.assertNotEqual(self.assert_confined(a, 10053), pid)
        self.await_service(a, a, "later")
        self.assertTrue(json.loads(a.sh(f"curl -sf {a.address}:10256/healthz"))["nodeEligible"])
        wait_for(lambda: "coredns_cache_" in a.sh("curl -s 127.0.0.1:10249/metrics"))
        self.assertEqual(notes(a), [])

    @lan.soak
    def test_it_is_root_only_for_a_corefile_that_needs_it(self):
        a = self.host("a", pods=True)
        a.sh("""echo 192.0.2.99 printer.test >/etc/more-hosts
            printf '. {\\n bind 169.254.20.10\\n hosts /etc/more-hosts {\\n fallthrough\\n }\\n
                kubernetes cluster.local\\n}' >/etc/Corefile""")
        a.up("--node-flag=--corefile=/etc/Corefile")
        self.await_name(a, "printer.test", "192.0.2.99")
        self.assert_confined(a, 53)

        a.sh("chmod 600 /etc/more-hosts")
        a.systemctl("restart")
        self.await_name(a, "printer.test", "192.0.2.99")
        self.assertRegex(notes(a)[0], "DNS server runs as root: .* cannot read /etc/more-hosts")

        a.sh("echo '. { nonsense }' >/etc/Wrong")
        self.assertIn("nonsense", a.up("--node-flag=--corefile=/etc/Wrong", status=1))
        a.up("--unset=node-flag=--corefile")
        self.assert_confined(a, 10053)
        self.assertEqual(notes(a), [])

    @lan.soak
    def test_it_follows_its_node_to_another_server_and_a_late_resolv_conf(self):
        *servers, w = self.cluster("abc", "w")
        used = next(host for host in servers if host.address in w.sh("ss -Htn dport = :6443"))
        other = next(host for host in servers if host is not used)
        used.power_off()
        self.await_service(other, w, "web")

        w.sh("echo >/etc/resolv.conf")
        w.systemctl("restart")
        pathlib.Path(other.home, "Corefile").write_text(
            ". {\n hosts {\n 192.0.2.99 printer.test\n }\n}\n", "ascii")
        other.sh("pintle-kube dns >/dev/null 2>&1 &")
        self.await_service(other, w, "web")
        w.sh(f"echo nameserver {other.address} >/etc/resolv.conf")
        self.await_name(w, "printer.test", "192.0.2.99")


class KubeletClient(Case):

    @lan.soak
    def test_it_is_a_master_only_while_the_authorizers_need_that(self):
        a, = self.cluster("a")
        wait_for(lambda: "masters" not in kubelet_subject(a), pause_max_s=0.5)
        client = Client(6443, None, f"{a.disk}/pki/kubelet-client", a.address)
        self.assertEqual(client.call("GET", "/api/v1/nodes")[0], 200)
        self.assertEqual(client.call("GET", "/api/v1/secrets")[0], 403)
        a.call("DELETE", BINDING)
        wait_for(lambda: a.get(BINDING), pause_max_s=1)

        a.up("--authorization-config=" + put(a, "authorizers.yaml", {
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthorizationConfiguration",
            "authorizers": [{"type": "Node", "name": "node"}]}))
        wait_for(lambda: "masters" in kubelet_subject(a), pause_max_s=0.5)


if __name__ == "__main__":
    lan.main(pods=True)
