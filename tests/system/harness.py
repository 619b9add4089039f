"""A server of one's own for each test: started on free loopback ports with a fresh data directory, stopped by pid."""
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from fixtures import BINARY_DIR, PINTLE, ROOT, SEED, Member, Process, free_port, wait_for, wait_to_pass  # noqa: E402,F401 (the tests take them from here)

START_SECONDS = 60
# A stopping server gives calls two election timeouts, which is then longer than stop() waits.
LONG_GRACE = ["--election-timeout", "50000"]


class Server(Member):
    """One pintle process. `flags` are added to the usual ones."""

    def __init__(self, flags=(), data_dir=None, port=None, environment=None):
        self.own_dir = data_dir is None
        super().__init__(data_dir or tempfile.mkdtemp(prefix="pintle-test-"), flags=flags, ports=(port or free_port(), free_port()))
        self.environment = environment or {}

    def command(self):
        return [PINTLE, "--data-dir", self.data_dir, "--listen-client-urls", self.endpoint,
                "--advertise-client-urls", self.endpoint, "--listen-peer-urls", "http://127.0.0.1:0", *self.flags]

    def launch(self):
        return super().launch(environment=self.environment)

    def start(self):
        return self.launch().wait_ready(START_SECONDS)

    def log_text(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as f:
            return f.read()

    def stop(self, signum=signal.SIGTERM, within=30):
        """Returns the status for the test to judge."""
        return self.process.stop(signum, good=None, seconds=within)

    def close(self):
        self.kill()
        if self.own_dir:
            shutil.rmtree(self.data_dir, ignore_errors=True)
            shutil.rmtree(f"{self.data_dir}-backups", ignore_errors=True)  # of an installed member
            if os.path.exists(self.log_path):
                os.unlink(self.log_path)


class Result:
    def __init__(self, done):
        self.code = done.returncode
        self.out = done.stdout
        self.err = done.stderr


def etcdctl(server, *words, stdin=None, timeout=30):
    done = subprocess.run(["etcdctl", "--endpoints", server.endpoint, *words], input=stdin, capture_output=True,
                          text=True, timeout=timeout, env={**os.environ, "ETCDCTL_API": "3"})
    return Result(done)


class ServerCase(unittest.TestCase):
    """A test class with one server for each test method."""

    flags = ()

    def setUp(self):
        self.server = Server(self.flags).start()
        self.addCleanup(self.server.close)

    def ctl(self, *words, code=0, **more):
        """Run etcdctl, expect an exit code, return standard output."""
        r = etcdctl(self.server, *words, **more)
        self.assertEqual(r.code, code, f"etcdctl {words}: {r.out}{r.err}")
        return r.out if code == 0 else r.out + r.err

    def json(self, *words):
        return json.loads(self.ctl(*words, "-w", "json"))

    def tearDown(self):
        if self.server.process.poll() is not None:
            return
        self.assertEqual(self.server.stop(), -signal.SIGTERM)
        self.assertNotIn("Sanitizer", self.server.log_text())


class SharedServerCase(unittest.TestCase):
    """A test class with one server for all of its methods."""

    flags = ()

    @classmethod
    def setUpClass(cls):
        cls.server = Server(cls.flags).start()

    @classmethod
    def tearDownClass(cls):
        code = cls.server.stop()
        log = cls.server.log_text()
        cls.server.close()
        assert code == -signal.SIGTERM and "Sanitizer" not in log, log[-4000:]
