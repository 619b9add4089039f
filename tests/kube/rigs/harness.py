"""A control plane for one test: real processes on free loopback ports, ended by pid.

    with Plane(flags=["--event-ttl=1s"]) as plane:
        plane.api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
"""
import http.client
import json
import os
import ssl
import subprocess
import sys
import unittest

from rigs import plane_config

HERE = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))  # tests/kube
sys.path[:0] = [os.path.dirname(HERE), HERE]
from fixtures import (BINARY_DIR, PATIENCE_S, PINTLE, PINTLE_KUBE, ROOT, SEED,  # noqa: E402,F401
                      SKIPPED, Cluster, Process, free_port, make_certificate, wait_for,
                      wait_to_pass)

TOKENS = f"{HERE}/tools/tokens.csv"
# The tests in test_like_upstream_*.py also pass with kube-apiserver in PINTLE_APISERVER.
ON_UPSTREAM = "PINTLE_APISERVER" in os.environ
APISERVER = (PINTLE_KUBE, "apiserver")
if ON_UPSTREAM:  # its reconciler refuses to advertise a loopback address
    APISERVER = (os.environ["PINTLE_APISERVER"], "--endpoint-reconciler-type=none")


def is_isolated():
    return "PINTLE_ISOLATED" in os.environ


def isolate(*options):
    """Restarts this program in a network namespace that has only a loopback interface.

    Use it when objects name made-up addresses that the server might connect to.
    `options` are further ones for unshare.
    """
    if is_isolated():
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        return
    unshare = ["unshare", "--net", *options] + (["--map-root-user"] if os.geteuid() else [])
    if subprocess.run([*unshare, "true"]).returncode:
        print("skipped: this system allows no network namespaces")
        sys.exit(SKIPPED)
    plain = {name: value for name, value in os.environ.items()
             if not name.lower().endswith("_proxy") and name != "SUDO_UID"}
    os.execvpe("unshare", [*unshare, sys.executable, *sys.argv], plain | {"PINTLE_ISOLATED": "1"})


def upstream(program):
    """The path of one of upstream's programs, as tools/setup-upstream provides them."""
    path = os.path.join(os.environ.get("PINTLE_UPSTREAM", f"{ROOT}/build/upstream"), program)
    if not os.path.exists(path):
        raise unittest.SkipTest(f"no {program}: run tools/setup-upstream")
    return path


class Client:
    """Requests to one API server, each on a new connection. `certificate` is a stem."""

    def __init__(self, port, token="admin-token", certificate=None, host="127.0.0.1",
                 seconds=PATIENCE_S):
        self.port, self.token, self.url = port, token, f"https://{host}:{port}"
        self.host, self.seconds = host, seconds
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.check_hostname, self.context.verify_mode = False, ssl.CERT_NONE
        if certificate:
            self.context.load_cert_chain(f"{certificate}.crt", f"{certificate}.key")

    def send(self, method, path, body=None, headers=None):
        """Returns the connection once the request is out. A body other than bytes goes as JSON."""
        sent = {"Connection": "close"}
        if self.token:
            sent["Authorization"] = f"Bearer {self.token}"
        if body is not None:
            subtype = "merge-patch+json" if method == "PATCH" else "json"
            sent["Content-Type"] = f"application/{subtype}"
            body = body if isinstance(body, bytes) else json.dumps(body).encode()
        connection = http.client.HTTPSConnection(
            self.host, self.port, timeout=self.seconds, context=self.context)
        try:
            connection.request(method, path, body, {**sent, **(headers or {})})
        except (OSError, http.client.HTTPException):
            connection.close()
            raise
        return connection

    def open(self, method, path, body=None, headers=None):
        """Returns the unread response."""
        connection = self.send(method, path, body, headers)
        try:
            return connection.getresponse()
        except (OSError, http.client.HTTPException):
            connection.close()
            raise

    def call(self, method, path, body=None, headers=None):
        """Returns the status code, and the body as a JSON value or else as bytes."""
        with self.open(method, path, body, headers) as response:
            data = response.read()
            is_json = data and response.headers.get_content_type() == "application/json"
            return response.status, json.loads(data) if is_json else data

    def ok(self, method, path, body=None, headers=None):
        """Returns the body of an answer that has to be a success."""
        status, answer = self.call(method, path, body, headers)
        assert status < 300, f"{method} {path}: {status} {answer}"
        return answer

    def is_ready(self):
        try:
            return self.call("GET", "/readyz")[0] == 200
        except (OSError, http.client.HTTPException):
            return False


class Plane(Cluster):
    """A store of `members` processes and one API server, with the flags of the recorded server.

    With members=0 the store is in the API server's process, and the flag --api-only=false adds
    the controllers. With serve=False no API server starts. `without` names flags to leave out.
    """

    def __init__(self, flags=(), members=1, serve=True, without=()):
        super().__init__()
        self.dir, self.processes, self.without = str(self.root), [], without
        try:
            self.make_keys()
            self.start_store(members)
            if serve:
                self.server, self.api = self.start_apiserver(flags)
                self.kubeconfig = self.write_kubeconfig(self.api)
        except BaseException:
            self.kill()
            raise

    def make_keys(self):
        self.ca = make_certificate(f"{self.dir}/ca", "/CN=ca")
        names = "subjectAltName=IP:127.0.0.1,DNS:localhost"
        make_certificate(f"{self.dir}/api", "/CN=api", self.ca, [names])
        subprocess.run(["openssl", "genrsa", "-out", f"{self.dir}/sa.key", "2048"],
                       check=True, capture_output=True)

    def start_store(self, count):
        self.endpoints = [member.launch().url for member in self.found(count)]
        self.members = [member.process for member in self.members]  # tests handle the processes

    def run(self, command):
        """Starts a further program, which ends with the plane."""
        self.processes.append(Process(command, f"{self.dir}/{len(self.processes)}.log"))
        return self.processes[-1]

    def apiserver_flags(self, port):
        flags = [*plane_config.apiserver_flags(self.dir, port, TOKENS),
                 f"--client-ca-file={self.ca}.crt", "--allow-privileged=true",
                 "--enable-bootstrap-token-auth=true"]
        return [flag for flag in flags if flag.partition("=")[0] not in self.without]

    def apiserver_command(self, port, flags=(), command=APISERVER):
        if self.endpoints:
            command = [*command, f"--etcd-servers={','.join(self.endpoints)}"]
        else:
            command = [PINTLE_KUBE, "server", "--api-only", f"--data-dir={self.dir}/server",
                       f"--store-port={free_port()}",
                       f"--initial-cluster=default=https://127.0.0.1:{free_port()}"]
        return [*command, *self.apiserver_flags(port), *flags]

    def start_apiserver(self, flags=(), command=APISERVER):
        """Returns the process and a client, once the server is ready."""
        client = Client(free_port())
        process = self.run(self.apiserver_command(client.port, flags, command))
        process.wait_until(client.is_ready, "/readyz")
        return process, client

    def try_apiserver(self, flags):
        """For flags that should end it at once. Returns a CompletedProcess."""
        return subprocess.run(self.apiserver_command(free_port(), flags), capture_output=True,
                              text=True, timeout=PATIENCE_S)

    def write_kubeconfig(self, client):
        return plane_config.write_kubeconfig(
            f"{self.dir}/kubeconfig-{client.port}-{client.token[:20]}",
            {"server": client.url, "certificate-authority": f"{self.ca}.crt"},
            {"token": client.token})

    def kill(self):
        for process in self.processes:
            process.kill()
        super().close()

    def close(self):
        """Our programs have to end cleanly. The others are killed."""
        try:
            for process in reversed(self.processes):
                if process.command[0] == PINTLE_KUBE:
                    process.stop()
                else:
                    process.kill()
        finally:
            self.kill()
