"""Files of a host that are empty, cut short, mismatched or missing."""
import pathlib
import ssl

from rigs import lan
from rigs.harness import Client, make_certificate, wait_for
from rigs.lan import DEFAULT, HOME

WAYS = "empty", "cut", "foreign", "missing"
PEM = ".crt", ".key", ".pem"
SETTINGS = "host.json", "cluster.json", "flags.yaml", "runtime"
# These look like an operator's own key, an edit, and the directory of a plain server.
UNRECOGNIZABLE = ("authority/sa.key", "foreign"), ("flags.yaml", "cut"), ("host.json", "missing")


def files_of(host):
    """All but the store's files and the backups, whose damage has tests of its own."""
    root = pathlib.Path(host.disk)
    names = [str(path.relative_to(root)) for path in root.rglob("*") if path.is_file()]
    return sorted(name for name in names if not name.startswith(("store/", "backups/")))


def read(host, name):
    path = pathlib.Path(host.disk, name)
    return path.read_bytes() if path.exists() else None


def put(host, name, content):
    path = pathlib.Path(host.disk, name)
    path.unlink(missing_ok=True) if content is None else path.write_bytes(content)


def await_refusal(host, name):
    wait_for(lambda: name.encode() in (read(host, "errors/node") or b""), "the node's refusal")


def is_irreplaceable(name):
    return name.startswith("authority/") or name in SETTINGS


class Damage(lan.TestCase):

    def damage(self, host, name, way):
        """Returns the former content."""
        print(f"{host.name}: {name} is {way}")
        old = read(host, name) or b""
        if way == "foreign":
            make_certificate(f"{self.folder}/foreign", "/CN=foreign")
        foreign = pathlib.Path(self.folder, "foreign" + pathlib.Path(name).suffix)
        put(host, name, {"empty": b"", "cut": old[:len(old) // 2], "missing": None,
                         "foreign": foreign.read_bytes() if foreign.exists() else bytes(len(old))
                         }[way])
        return old

    def await_service(self, server, host):
        """The API verifies the kubelet, so this needs the certificates of both."""
        wait_for(lambda: server.get(f"/api/v1/nodes/{host.name}/proxy/pods"), "the kubelet",
                 pause_max_s=0.3)
        host.await_health()

    def restart_with(self, host, names, way):
        host.systemctl("stop")
        for name in names:
            self.damage(host, name, way)
        host.systemctl("start")

    def test_a_server_makes_all_its_derived_files_again(self):
        a, = self.cluster("a", pods=True)
        a.write("kept")
        keys = {name: read(a, name) for name in files_of(a) if name.startswith("authority/")}
        derived = [name for name in files_of(a) if not is_irreplaceable(name)]
        # A new key or pki/issued-for renews further files, and would hide their damage.
        groups = [[name for name in derived if name.endswith(".key")],
                  [name for name in derived if name.endswith((".crt", ".pem"))],
                  [name for name in derived if not name.endswith(PEM)],
                  ["admin.kubeconfig", "node/serving.crt"], ["node/ca.crt"]]
        for way in WAYS:
            for names in groups:
                self.restart_with(a, names, way)
                self.await_service(a, a)
                a.kubectl(f"get --raw {DEFAULT}/configmaps/kept")
                for key in pathlib.Path(a.disk, "pki").glob("*.key"):
                    ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(
                        key.with_suffix(".crt"), key)
        self.assertEqual({name: read(a, name) for name in keys}, keys)

    def test_a_worker_gets_all_that_its_key_can_prove(self):
        a, w = self.cluster("a", "w")
        key = read(w, "node/host.key")
        derived = [name for name in files_of(w) if not is_irreplaceable(name)]
        groups = [[name] for name in derived if name.endswith(".crt")]
        self.assertEqual(len(groups), 3)
        groups.append([name for name in derived if not name.endswith(PEM)])
        for way in WAYS:
            for names in groups:
                if (names, way) != (["node/ca.crt"], "foreign"):
                    self.restart_with(w, names, way)
                    self.await_service(a, w)
        self.damage(w, "node/host.crt", "empty")
        self.assertIn("node/host.crt", self.follow(w, "key-damaged")["fault"])
        self.assertEqual(read(w, "node/host.key"), key)

    def test_a_worker_names_what_it_cannot_prove(self):
        a, w = self.cluster("a", "w")
        for names, way in (["node/ca.crt"], "foreign"), (["node/ca.crt", "node/host.crt"], "empty"):
            self.restart_with(w, names, way)
            if way == "empty":
                await_refusal(w, "node/ca.crt")
            self.follow(w, "key-damaged",
                        lambda _: put(w, "node/ca.crt", read(a, "authority/ca.crt")))
            self.await_service(a, w)
        key = read(w, "node/host.key")
        for way in reversed(WAYS):
            w.systemctl("stop")
            put(w, "errors/node", b"")
            put(w, "node/host.key", key)
            self.damage(w, "node/host.key", way)
            damaged = read(w, "node/host.key")
            w.systemctl("start", None)
            await_refusal(w, "node/host.key")
            self.assertEqual(read(w, "node/host.key"), damaged)
        self.assertIn("node/host.key", self.follow(w, "key-damaged")["fault"])
        self.await_service(a, w)

    def test_a_server_names_what_it_cannot_derive_and_leaves_it_alone(self):
        a, = self.cluster("a")
        a.create(f"{DEFAULT}/secrets", "kept")
        a.kube(f"backup {self.folder}/backup")
        names = [name for name in files_of(a) if is_irreplaceable(name)]
        token_keys = read(a, "pki/token-keys.pem")
        for name in names:
            for way in WAYS:
                if (name, way) in UNRECOGNIZABLE:
                    continue
                a.systemctl("stop")
                old = self.damage(a, name, way)
                keys = {name: read(a, name) for name in names if name.endswith(PEM)}
                a.systemctl("start", None)
                told = a.kube("status", None)
                if name.endswith(PEM) or not a.get(f"{DEFAULT}/secrets/kept"):
                    with self.subTest(name=name, way=way):
                        self.assertIn(name, told)
                a.systemctl("stop")
                self.assertEqual({name: read(a, name) for name in keys}, keys)
                self.assertEqual(read(a, "pki/token-keys.pem"), token_keys)
                put(a, name, old)
        old = self.damage(a, "authority/store-ca.crt", "empty")
        self.follow(a, "key-damaged", lambda _: put(a, "authority/store-ca.crt", old))
        # An empty flags.yaml lacks --node=false, so the host may have registered a Node meanwhile.
        wait_for(lambda: a.call("DELETE", "/api/v1/nodes/a")[0] in (200, 404), "the API")
        a.await_health()
        a.systemctl("stop")
        self.damage(a, "authority/ca.crt", "empty")
        self.follow(a, "key-damaged", gone=True, words={"FILE": f"{self.folder}/backup"})
        wait_for(lambda: a.get(f"{DEFAULT}/secrets/kept"), "the Secret")

    def test_an_edited_kubeconfig_stays_and_copies_of_a_lost_key_can_be_revoked(self):
        a, = self.cluster("a")
        edited = read(a, "admin.kubeconfig").replace(b"pintle-admin", b"mine")
        put(a, "admin.kubeconfig", edited)
        a.systemctl("restart")
        self.assertEqual(read(a, "admin.kubeconfig"), edited)
        a.sh(f"cp {HOME}/pki/admin.* {self.folder}")
        copy = Client(6443, None, f"{self.folder}/admin", a.address)
        self.restart_with(a, ["pki/admin.key"], "empty")
        self.assertEqual(copy.call("GET", DEFAULT)[0], 200)
        a.kube("revoke admin")
        wait_for(lambda: copy.call("GET", DEFAULT)[0] == 401, "the refusal")


if __name__ == "__main__":
    lan.main(pods=True)
