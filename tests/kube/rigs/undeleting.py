"""A server with its controllers, and `pintle-kube undelete` on its directory."""
import glob
import subprocess

from rigs.harness import PATIENCE_S, PINTLE_KUBE, wait_for
from rigs.hosts import Host

ARCHIVE = ["--store-flag=--snapshot-schedule=12h"]  # a new cluster then archives its log too


class Server(Host):

    def start_archiving(self, *flags):
        self.start(*ARCHIVE, *flags).await_ready()
        wait_for(lambda: glob.glob(f"{self.dir}/store/backups/*.db.zst"), "the first backup")
        return self

    def line(self, command, *words):
        return [PINTLE_KUBE, command, f"--data-dir={self.dir}", f"--store-port={self.store_port}",
                *words]

    def undelete(self, *words, status=0):
        done = subprocess.run(self.line("undelete", *words), stdout=subprocess.PIPE, text=True,
                              stderr=subprocess.STDOUT, timeout=PATIENCE_S)
        assert done.returncode == status, f"undelete {words}: {done.returncode}\n{done.stdout}"
        return done.stdout

    def compact(self):
        compact(self.store_client())

    def await_absence(self, *paths):
        for path in paths:
            wait_for(lambda: self.api.call("GET", path)[0] == 404, f"the end of {path}")


def compact(store):
    """A compaction keeps the changes of its own revision, so one more is written first."""
    revision = store.ok("POST", "/v3/kv/put", {"key": "eA=="})["header"]["revision"]
    store.ok("POST", "/v3/kv/compaction", {"revision": revision, "physical": True})
