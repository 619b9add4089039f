"""Upstream's kube-apiserver as a client of the store. Its callers create and get ConfigMaps."""
import http.client
import ssl
import subprocess
from pathlib import Path

from . import lab
from .callers import LAST, request

MAPS = "/api/v1/namespaces/default/configmaps"
HEADERS = {"Authorization": "Bearer caller", "Content-Type": "application/json"}


class ApiServer:
    """A Caller. Each has a prefix of its own in the store, so they do not see each other."""

    def __init__(self, command: list[str], endpoints: list[str], port: int, log_path: Path) -> None:
        key, certificate, tokens = (log_path.with_suffix(end) for end in (".key", ".crt", ".csv"))
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                        "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=apiserver", "-addext",
                        "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate],
                       check=True, capture_output=True)
        tokens.write_text("caller,caller,1,system:masters\n")
        self.port, self.tls = port, ssl.create_default_context(cafile=certificate)
        self.log_path = log_path
        with open(log_path, "wb") as log:
            self.process = subprocess.Popen(
                [*command, f"--etcd-servers={','.join(endpoints)}", f"--etcd-prefix=/{port}",
                 "--bind-address=127.0.0.1", f"--secure-port={port}",
                 f"--advertise-address={lab.ROUTER}", "--service-cluster-ip-range=10.0.0.0/24",
                 f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}",
                 f"--token-auth-file={tokens}", "--service-account-issuer=https://127.0.0.1",
                 f"--service-account-key-file={certificate}",
                 f"--service-account-signing-key-file={key}"],
                env=lab.environment() | {"GOMAXPROCS": "1", "GOGC": "400"}, stdout=log, stderr=log)
        lab.wait_for(lambda: not self.ask("/readyz", 5), "kube-apiserver", pause_max_s=0.5)

    def ask(self, path: str, seconds: int, body: lab.Record | None = None, until: str = "") -> str:
        if self.process.poll() is not None:
            raise lab.Failure(f"kube-apiserver ended:\n{self.log_path.read_text()[-3000:]}")
        link = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=seconds,
                                           context=self.tls)
        return request(link, path, body, HEADERS, until)

    def __call__(self, verb: str, key: str, seconds: int) -> str:
        if verb == "watch":
            return self.ask(f"{MAPS}?watch=true", seconds, until=f'"name":"{LAST}"')
        name = key.rpartition("/")[2]
        if verb == "put":
            return self.ask(f"{MAPS}?timeout={seconds}s", seconds, {"metadata": {"name": name}})
        error = self.ask(f"{MAPS}/{name}?timeout={seconds}s", seconds)
        return "" if error.startswith("404") else error  # only the store can say that it is absent
