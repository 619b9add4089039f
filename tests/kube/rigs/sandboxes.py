"""Control planes that live as long as a command: `pintle-kube sandbox`, and envtest."""
import base64
import contextlib
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from rigs.harness import PATIENCE_S, PINTLE_KUBE, Client, wait_for

NOBODY = 65534
HOLD = ["sh", "-c", 'echo "$KUBECONFIG"; exec cat']  # it ends with its input


def client_of(kubeconfig, folder):
    """Its keys go into `folder`."""
    text, stem = Path(kubeconfig).read_text("utf-8"), f"{tempfile.mkdtemp(dir=folder)}/user"
    for field, extension in ("certificate", "crt"), ("key", "key"):
        data = re.search(rf"client-{field}-data: (\S+)", text)[1]
        Path(f"{stem}.{extension}").write_bytes(base64.b64decode(data))
    return Client(int(re.search(r"server: \S+:(\d+)", text)[1]), None, stem)


class TestCase(unittest.TestCase):
    """Commands run without root. Each test fails if they leave a process or a temporary file."""

    @classmethod
    def setUpClass(cls):
        cls.bin = cls.enterClassContext(tempfile.TemporaryDirectory())
        os.chmod(cls.bin, 0o755)
        cls.install(PINTLE_KUBE)

    @classmethod
    def install(cls, program, name=""):
        """Another user may not be able to enter the source tree."""
        shutil.copy(program, f"{cls.bin}/{name}")

    def setUp(self):
        self.home, self.tmp = (self.enterContext(tempfile.TemporaryDirectory()) for _ in range(2))
        self.env = {"PATH": f"{self.bin}:/usr/bin:/bin", "HOME": self.home, "TMPDIR": self.tmp}
        self.how = {"env": self.env, "cwd": self.home, "text": True, "start_new_session": True}
        if os.geteuid() == 0:
            self.how |= {"user": NOBODY, "group": NOBODY, "extra_groups": []}
            for folder in self.home, self.tmp:
                os.chown(folder, NOBODY, NOBODY)
        self.addCleanup(self.await_nothing)

    def processes(self):
        """The command lines of all that this test has started, by pid."""
        found = {}
        for folder in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if os.readlink(folder / "cwd") == self.home:
                    found[int(folder.name)] = (folder / "cmdline").read_text().split("\0")
        return found

    def left(self):
        return [*self.processes().values(), *os.listdir(self.tmp)]

    def await_nothing(self):
        wait_for(lambda: self.assertEqual(self.left(), []) or True, "the cleanup",
                 despite=AssertionError)

    def finish(self, *words, status=0, **how):
        done = subprocess.run(words, capture_output=True, timeout=PATIENCE_S, **self.how | how)
        self.assertEqual(done.returncode, status, done)
        return done

    def start(self, *words, **how):
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        process = self.enterContext(subprocess.Popen(words, **self.how | pipes | how))
        self.addCleanup(process.kill)
        return process

    def connect(self, process):
        """A client for a process that runs HOLD. It also sets `kubeconfig`."""
        self.kubeconfig = process.stdout.readline().strip() or self.fail(process.stderr.read())
        return client_of(self.kubeconfig, self.home)

    def sandbox(self, *flags):
        return self.connect(self.start("pintle-kube", "sandbox", *flags, "--", *HOLD))


def await_gone(api, path):
    wait_for(lambda: api.call("GET", path)[0] == 404, f"{path} to go")


def delete_namespace_and_owner(api):
    """Returns the paths of the objects that controllers then have to remove."""
    maps = "/api/v1/namespaces/{}/configmaps".format
    api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
    api.ok("POST", maps("shop"), {"metadata": {"name": "inside"}})
    uid = api.ok("POST", maps("default"), {"metadata": {"name": "owner"}})["metadata"]["uid"]
    api.ok("POST", maps("default"), {"metadata": {"name": "owned", "ownerReferences": [
        {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid}]}})
    api.ok("DELETE", "/api/v1/namespaces/shop")
    api.ok("DELETE", f"{maps('default')}/owner")
    return "/api/v1/namespaces/shop", f"{maps('shop')}/inside", f"{maps('default')}/owned"
