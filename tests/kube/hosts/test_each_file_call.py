"""`backup`, `restore`, `rotate` and `revoke` meet EIO at one of their file calls.

Each must then fail, or give a complete result. With PINTLE_FAULT_FULL=1 every call gets the error
in turn, and PINTLE_FAULT_SHARE divides that work as in fault/test_each_call.py. Otherwise a seeded
share does, except that the backup of a plain server takes all.
"""
import base64
import collections
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess

from rigs import loopback_hosts
from rigs.harness import PATIENCE_S, PINTLE_KUBE, SEED, SKIPPED, wait_for
from rigs.loopback_hosts import SECRETS, call

BUILD = pathlib.Path(PINTLE_KUBE).parents[1]
INJECT = str(BUILD / "tests/fault-inject")
FULL_SIZE = os.environ.get("PINTLE_FAULT_FULL") == "1"
DEFAULT = "/api/v1/namespaces/default"
SECRET = {"metadata": {"name": "db"}, "data": {"password": "bmV3"}}
ROTATED = "ca.key", "store-ca.key", "front-proxy-ca.key", "sa.key", "encryption.yaml"
# A restore over a whole cluster also makes pki/admin, to ask the servers whether they run.
UNCOMPARED = re.compile(r"store/|unpacked/|pki/admin\.|.*\.tmp$")
# Each restore writes new random numbers or times into these.
VARYING = "cluster.json", "served", "authority/shared.json"


def encryption_config():
    key = {"name": "own", "secret": base64.b64encode(os.urandom(32)).decode()}
    return json.dumps({
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["secrets"], "providers": [{"secretbox": {"keys": [key]}}]}]})


def attachment_of(backup):
    """The keys, the flags and the settings. They follow the snapshot as JSON."""
    content = pathlib.Path(backup).read_bytes()
    text = content[content.rindex(b'{"keys":'):].decode("latin-1")
    attachment = json.JSONDecoder().raw_decode(text)[0]
    return attachment | {"record": attachment["record"]["id"]}


def files_of(host):
    """The files beside the store, and the contents of the keys that a restore has set aside."""
    files, set_aside = {}, set()
    for path in pathlib.Path(host.dir).rglob("*"):
        name = str(path.relative_to(host.dir))
        if path.is_file() and name.startswith("authority."):
            set_aside.add(path.read_bytes())
        elif path.is_file() and not UNCOMPARED.match(name):
            files[name] = name in VARYING or path.read_bytes()
    return files, set_aside


class EachFileCall(loopback_hosts.Case):

    def setUp(self):
        probe = subprocess.run([INJECT, "eio-any", "once", "0", "-", "-", "/bin/true"],
                               capture_output=True)
        if probe.returncode == SKIPPED:
            self.skipTest("the kernel offers no seccomp notifications")
        super().setUp()
        self.root = pathlib.Path(self.plane.dir)
        self.backup = self.root / "cluster.backup"

    def sweep(self, host, words, check, prepare=lambda: None, stride=1):
        """Runs the command with an error at each call, until it no longer gets that far.

        `check` learns whether the command has succeeded. The last run meets no error.
        """
        first = 1 + SEED % stride
        if FULL_SIZE:
            first, stride = map(int, os.environ.get("PINTLE_FAULT_SHARE", "1/1").split("/"))
        marker = self.root / "fault"
        calls, n_complete = collections.Counter(), 0
        for at in itertools.count(first, stride):
            marker.unlink(missing_ok=True)
            more = prepare() or ()
            done = subprocess.run(
                [INJECT, "eio-any", "once", str(at), self.root, marker, *host.words(*words, *more)],
                capture_output=True, text=True, timeout=5 * PATIENCE_S)
            fault = marker.read_text() if marker.exists() else None
            with self.subTest(at=at, fault=fault, said=done.stderr):
                self.assertIn(done.returncode, (0, 1) if fault else (0,))
                check(done.returncode == 0)
            if not fault:
                break
            calls[fault.split()[0]] += 1
            n_complete += done.returncode == 0
        print(f"\n{self._testMethodName}: {calls.total()} calls {dict(calls)}; "
              f"the command has succeeded after {n_complete}", flush=True)
        self.assertTrue(calls)
        if first == stride == 1:  # a share may have only calls whose failure does no harm
            self.assertLess(n_complete, calls.total())

    def serve(self, host, *flags):
        host.start("server", *host.flags, "--expect-nodes", *flags)
        wait_for(lambda: host.call("GET", DEFAULT)[0] == 200, "the API", despite=OSError)
        return host

    def own_settings(self):
        """Flags that name files outside the data directory."""
        (self.root / "keys.json").write_text(encryption_config())
        (self.root / "tokens.csv").write_text("token,kim,1\n")
        return (f"--encryption-provider-config={self.root}/keys.json",
                f"--token-auth-file={self.root}/tokens.csv")

    def back_up(self, host):
        """Returns the words of the command."""
        words = "backup", str(self.backup), host.flags[-1]
        host.run(*words)
        return words

    def assert_has_secret(self, host):
        self.assertEqual(host.ok("GET", f"{SECRETS}/db")["data"], SECRET["data"])

    def sweep_backup(self, host, stride):
        host.ok("POST", SECRETS, SECRET)
        words = self.back_up(host)
        whole = attachment_of(self.backup)
        self.assertIn("encryption-given.yaml", whole["keys"])

        def check(succeeded):
            if succeeded:
                self.assertEqual(attachment_of(self.backup), whole)
                subprocess.run([BUILD / "bin/pintleutl", "check", self.backup], check=True,
                               capture_output=True)

        self.sweep(host, words, check, lambda: self.backup.unlink(missing_ok=True), stride)
        return whole

    def test_backup_of_a_plain_server(self):
        encryption, tokens = self.own_settings()
        self.serve(self.a, encryption, tokens)
        pathlib.Path(self.a.dir, "flags.yaml").write_text(tokens[2:].replace("=", ": "))
        self.assertIn("settings", self.sweep_backup(self.a, 1))

    def test_backup_under_up(self):
        self.assertIn("flags", self.sweep_backup(self.a.up(*self.own_settings()), 11))

    def sweep_restore(self, host, stride):
        """After a failure, the same command has to complete the restore."""
        before, words = self.root / "before", ("restore", str(self.backup))
        os.makedirs(host.dir, exist_ok=True)
        shutil.copytree(host.dir, before, symlinks=True)

        def prepare():
            shutil.rmtree(host.dir)
            shutil.copytree(before, host.dir, symlinks=True)

        host.run(*words)
        whole, whole_set_aside = files_of(host)

        def check(succeeded):
            if not succeeded:
                host.run(*words)
            files, set_aside = files_of(host)
            self.assertEqual(files, whole)
            self.assertLessEqual(whole_set_aside, set_aside)
            if succeeded:
                self.assert_has_secret(self.serve(host))
                host.process.stop()

        self.sweep(host, words, check, prepare, stride)
        return whole

    def test_restore_on_a_new_host(self):
        self.serve(self.a, *self.own_settings()).ok("POST", SECRETS, SECRET)
        self.back_up(self.a)
        self.a.process.stop()
        self.sweep_restore(self.host("b", 2), 41)

    def test_restore_keeps_the_keys_of_a_later_rotation(self):
        a = self.serve(self.a)
        a.ok("POST", SECRETS, SECRET)
        self.back_up(a)
        a.process.stop()
        a.up().run("rotate", "--grace=0s")
        a.process.stop()
        rotated = self.rotated_keys()
        os.remove(f"{a.dir}/host.json")  # with it, the command would go on as `up`
        self.assertEqual(self.sweep_restore(a, 59)["authority/ca.key"], rotated["ca.key"])

    def rotated_keys(self):
        return {name: pathlib.Path(self.a.dir, "authority", name).read_bytes() for name in ROTATED}

    def progress(self):
        return json.loads(pathlib.Path(self.a.dir, "cluster.json").read_bytes()).get("rotation", {})

    def await_rotation(self, serial, former):
        wait_for(lambda: {"serial": serial, "finished": True}.items() <= self.progress().items(),
                 "the end of the rotation", 5 * PATIENCE_S)
        self.assertFalse(former.items() & self.rotated_keys().items())

    def test_rotate(self):
        """With --wait, the command would go on reading the servers' addresses."""
        a, rotations = self.a.up(), []
        a.ok("POST", SECRETS, SECRET)
        rotations.append(self.rotated_keys())

        def check(succeeded):
            if succeeded:
                self.await_rotation(len(rotations), rotations[-1])
                rotations.append(self.rotated_keys())
            self.assertEqual(self.rotated_keys(), rotations[-1])
            self.assert_has_secret(a)

        self.sweep(a, ("rotate", "--grace=0s", "--wait=false"), check, stride=17)

    def test_a_server_completes_a_rotation_although_calls_on_its_keys_fail(self):
        """The server does that work, with thousands of calls, so every N-th fails in one run.

        N is larger than the longest step, which could otherwise never succeed.
        """
        for period in (401, 409, 419) if FULL_SIZE else (401,):
            self.a = a = self.host("a", 1, f"every-{period}")
            marker = self.root / f"faults-{period}"
            fault = "eio-any", "every", str(period), f"{a.dir}/authority", str(marker)
            a.process = self.plane.run([INJECT, *fault, *a.words("up", *a.flags)])
            pid = int(wait_for(a.process.said, "the process id").split()[0])
            try:
                a.ready().ok("POST", SECRETS, SECRET)
                former = self.rotated_keys()
                leaked = shutil.copytree(f"{a.dir}/pki", f"{a.dir}.pki")
                a.run("rotate", "--grace=0s", "--wait=false")
                marker.touch()
                self.await_rotation(1, former)
                n_faults = len(marker.read_text().splitlines())
                marker.unlink()
                print(f"\n{self._testMethodName}: {n_faults} calls", flush=True)
                self.assertGreater(n_faults, 0)
                self.assert_has_secret(a)
                self.assertEqual(call(a.address, "GET", SECRETS, stem=f"{leaked}/admin")[0], 401)
            finally:
                os.kill(pid, signal.SIGTERM)
                a.process.wait_exit([0])

    def test_revoke_admin(self):
        """After a failure, the same command has to complete the revocation."""
        a, leaked = self.a.up(), self.root / "leaked"
        former_keys = pathlib.Path(a.dir, "pki/admin-revoked")
        a.run("revoke", "admin")
        known = set()

        def prepare():
            known.update(former_keys.read_text().split())
            for extension in "crt", "key":
                shutil.copy(f"{a.dir}/pki/admin.{extension}", f"{leaked}.{extension}")

        def check(succeeded):
            if not succeeded:
                a.run("revoke", "admin")
            self.assertEqual(call(a.address, "GET", SECRETS, stem=leaked)[0], 401)
            a.ok("GET", SECRETS)
            self.assertIn(base64.b64encode(pathlib.Path(a.dir, "pki/admin.crt").read_bytes()),
                          pathlib.Path(a.dir, "admin.kubeconfig").read_bytes())
            self.assertLess(known, set(former_keys.read_text().split()))

        self.sweep(a, ("revoke", "admin"), check, prepare, stride=23)

    def test_revoke_a_token(self):
        a, ids = self.a.up(), []

        def prepare():
            ids.append(loopback_hosts.secret_of(a.invite())[:6])
            return ids[-1:]

        def check(succeeded):
            path = f"/api/v1/namespaces/kube-system/secrets/bootstrap-token-{ids[-1]}"
            self.assertEqual(a.call("GET", path)[0], 404 if succeeded else 200)

        self.sweep(a, ("revoke",), check, prepare, stride=7)


if __name__ == "__main__":
    loopback_hosts.main()
