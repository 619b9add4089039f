"""Servers of `pintle-kube up` without pods or systemd, for unittest.

All hosts are addresses on the loopback interface of one network namespace. lan.py has real hosts.
"""
import base64
import http.client
import json
import os
import pathlib
import signal
import ssl
import subprocess
import unittest

from rigs.harness import PATIENCE_S, PINTLE_KUBE, Plane, isolate, wait_to_pass

MAPS = "/api/v1/namespaces/default/configmaps"
SECRETS = "/api/v1/namespaces/default/secrets"
ACCOUNTS = "/api/v1/namespaces/default/serviceaccounts"
JOIN = "/pintle/v1/join"


def call(address, method, path, body=None, stem=None, token=None):
    context = ssl._create_unverified_context()
    if stem:
        context.load_cert_chain(f"{stem}.crt", f"{stem}.key")
    connection = http.client.HTTPSConnection(address, 6443, timeout=PATIENCE_S, context=context)
    headers = {"Content-Type": "application/json"}
    headers |= {"Authorization": f"Bearer {token}"} if token else {}
    try:
        connection.request(method, path, body and json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, json.load(response)
    finally:
        connection.close()


def fields_of(token):
    return base64.urlsafe_b64decode(token.split("-", 2)[2] + "==").decode().split()


def secret_of(token):
    return fields_of(token)[0]


class Host:

    def __init__(self, plane, name, number, folder=None):
        self.plane, self.name, self.dir = plane, name, f"{plane.dir}/{folder or name}"
        self.address = f"192.0.2.{number}"
        self.flags = [
            f"--name={name}", "--node=false", f"--advertise-address={self.address}",
            f"--bind-address={self.address}", f"--store-port={2379 + 10 * number}"
        ]

    def words(self, *words):
        return [PINTLE_KUBE, *words, f"--data-dir={self.dir}"]

    def start(self, *words):
        self.process = self.plane.run(self.words(*words))
        return self

    def ready(self):
        self.process.wait_said("this host is up")
        return self

    def up(self, *flags):
        return self.start("up", *self.flags, *flags).ready()

    def run(self, *words, status=0):
        done = subprocess.run(self.words(*words), capture_output=True, text=True,
                              timeout=PATIENCE_S)
        assert done.returncode == status, f"{words}: {done.returncode} {done.stdout} {done.stderr}"
        return done.stdout if status == 0 else done.stdout + done.stderr

    def invite(self, *flags):
        return self.run("invite", *flags).split("--join")[1].split()[0]

    def status(self):
        done = subprocess.run(self.words("status", "-o", "json"), capture_output=True, check=False)
        report = json.loads(done.stdout)
        assert done.returncode == (1 if report["faults"] else 7 * bool(report["unchecked"])), done
        return report

    def await_roles(self, **roles):
        """A leader counts as a voter."""

        def found():
            report = self.status()
            seen = {host["name"]: "voter" if host["store"] == "leader" else host["store"]
                    for host in report["hosts"] if "store" in host}
            assert seen == roles and ("down" in seen.values() or not report["faults"]), report

        wait_to_pass(found)

    def call(self, method, path, body=None):
        return call(self.address, method, path, body, f"{self.dir}/pki/admin")

    def ok(self, method, path, body=None):
        status, answer = self.call(method, path, body)
        assert status < 300, answer
        return answer

    def maps(self):
        return {item["metadata"]["name"]
                for item in self.ok("GET", MAPS)["items"]} - {"kube-root-ca.crt"}

    def crash(self):
        pid = self.process.pid
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        self.process.send_signal(signal.SIGSTOP)
        for child in children:
            os.kill(int(child), signal.SIGKILL)
        self.process.kill()
        subprocess.run(["flock", self.dir, "true"], check=True)


class Case(unittest.TestCase):

    def setUp(self):
        self.plane = self.enterContext(Plane(members=0, serve=False))
        self.a = self.host("a", 1)

    def host(self, name, number, folder=None):
        return Host(self.plane, name, number, folder)

    def three(self):
        token = self.a.up().invite("--server")
        others = [self.host(name, n) for n, name in enumerate("bc", 2)]
        for host in others:
            host.start("up", *host.flags, "--join", token)
        self.a.await_roles(a="voter", b="voter", c="voter")
        return self.a, *(host.ready() for host in others)


def main():
    """Runs the tests in a network of their own, with addresses for four hosts."""
    isolate()
    for last in range(1, 5):
        subprocess.run(["ip", "address", "add", f"192.0.2.{last}/32", "dev", "lo"], check=True)
    unittest.main()
