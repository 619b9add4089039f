"""A server with its controllers, and `pintle-kube undelete` on its directory."""
import glob
import http.client
import json
import subprocess
import time

from rigs.harness import PATIENCE_S, PINTLE_KUBE, Client, wait_for
from rigs.hosts import Host

ARCHIVE = ["--store-flag=--snapshot-schedule=12h"]  # a new cluster then archives its log too


class Session(Client):
    """All calls share one connection, or handshakes would take most of the test's time."""

    def __init__(self, server):
        super().__init__(server.port, None, f"{server.dir}/pki/admin")
        self.connection = http.client.HTTPSConnection(
            self.host, self.port, timeout=PATIENCE_S, context=self.context)

    def call(self, method, path, body=None, headers=None):
        kind = "application/" + "merge-patch+" * (method == "PATCH") + "json"
        self.connection.request(method, path, body and json.dumps(body), {"Content-Type": kind})
        response = self.connection.getresponse()
        data = response.read()
        return response.status, json.loads(data) if response.status < 300 else data


class Server(Host):

    def start_archiving(self, *flags):
        self.start(*ARCHIVE, *flags).await_ready()
        wait_for(lambda: glob.glob(f"{self.dir}/store/backups/*.db.zst"), "the first backup")
        return self

    def line(self, command, *words):
        return [PINTLE_KUBE, command, f"--data-dir={self.dir}", f"--store-port={self.store_port}",
                *words]

    def try_undelete(self, *words):
        done = subprocess.run(self.line("undelete", *words), stdout=subprocess.PIPE, text=True,
                              stderr=subprocess.STDOUT, timeout=PATIENCE_S)
        return done.returncode, done.stdout

    def undelete(self, *words, status=0):
        found, output = self.try_undelete(*words)
        assert found == status, f"undelete {words}: {found}\n{output}"
        return output

    def kill_undelete(self, words, pause_s):
        """The pause begins just before the first write. Returns whether the run was cut short."""
        with subprocess.Popen(self.line("undelete", *words), stdout=subprocess.PIPE,
                              stderr=subprocess.DEVNULL) as run:
            run.stdout.read(1)
            time.sleep(pause_s)
            run.kill()
            return b"objects are back" not in run.stdout.read()

    def compact(self):
        compact(self.store_client())

    def await_absence(self, *paths):
        for path in paths:
            wait_for(lambda: self.api.call("GET", path)[0] == 404, f"the end of {path}")


def compact(store):
    """A compaction keeps the changes of its own revision, so one more is written first."""
    revision = store.ok("POST", "/v3/kv/put", {"key": "eA=="})["header"]["revision"]
    store.ok("POST", "/v3/kv/compaction", {"revision": revision, "physical": True})
