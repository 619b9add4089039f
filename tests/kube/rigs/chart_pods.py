"""The pods of the store's chart as plain processes, for a test that orders each start and loss.

A pod gets the command, variables, files and token that its StatefulSet in the API server describes.
Its mounts are folders, and it listens at a loopback address that /etc/hosts gives its name.
"""
import base64
import contextlib
import itertools
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import unittest
import urllib.request

from rigs.harness import BINARY_DIR, PATIENCE_S, ROOT, Process, isolate
import releases

ACCOUNT, VOLUME = "/var/run/secrets/kubernetes.io/serviceaccount", "/var/lib/etcd"
addresses = (f"127.0.{number // 250 + 1}.{number % 250 + 1}" for number in itertools.count())


def isolate_names():
    """Restarts this program with a network and an /etc/hosts of its own."""
    isolate("--mount")
    with tempfile.NamedTemporaryFile("w", encoding="ascii") as hosts:
        print("127.0.0.1 localhost", file=hosts, flush=True)
        subprocess.run(["mount", "--bind", hosts.name, "/etc/hosts"], check=True)


def released_chart(folder):
    """Unpacks the last release's chart into that folder, and returns its path."""
    archive = subprocess.run(["git", "archive", releases.LAST.commit, "tools/chart"],
                             cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        raise unittest.SkipTest("this clone lacks the commit of the last release")
    subprocess.run(["tar", "-xC", folder], input=archive.stdout, check=True)
    return f"{folder}/tools/chart"


def released_path():
    """A value for a pod's PATH, with which it runs the last release's server."""
    return f":{os.path.dirname(releases.program('pintle'))}:{BINARY_DIR}/bin:/usr/bin:/bin"


class Pod:
    def __init__(self, plane, namespace, number):
        self.plane, self.namespace, self.name = plane, namespace, f"store-{number}"
        self.root, self.address = f"{plane.dir}/{namespace}-{number}", next(addresses)
        self.volume, self.process = pathlib.Path(self.root + VOLUME), None
        self.host = f"{self.name}.store-headless.{namespace}.svc.cluster.local"
        self.volume.mkdir(parents=True)
        with open("/etc/hosts", "a", encoding="ascii") as hosts:
            print(self.address, self.host, file=hosts)

    def api(self, method, path, body=None, group="api/v1"):
        return self.plane.api.ok(method, f"/{group}/namespaces/{self.namespace}/{path}", body)

    def secret(self, name):
        data = self.api("GET", f"secrets/{name}")["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def mount(self, spec):
        account = spec["serviceAccountName"]
        token = self.api("POST", f"serviceaccounts/{account}/token", {"spec": {}})
        folders = {ACCOUNT: {"token": token["status"]["token"],
                             "ca.crt": pathlib.Path(f"{self.plane.ca}.crt").read_text("ascii")}}
        shutil.rmtree(f"{self.root}/tmp", ignore_errors=True)
        os.mkdir(f"{self.root}/tmp")
        paths = {each["name"]: each["mountPath"] for each in self.container.get("volumeMounts", [])}
        for volume in (each for each in spec.get("volumes", []) if "emptyDir" not in each):
            folders[paths[volume["name"]]] = (
                self.secret(volume["secret"]["secretName"]) if "secret" in volume
                else self.api("GET", f"configmaps/{volume['configMap']['name']}")["data"])
        for folder, files in folders.items():
            os.makedirs(self.root + folder, exist_ok=True)
            for name, text in files.items():
                pathlib.Path(self.root + folder, name).write_text(text, "utf-8")

    def localize(self, text):
        text = text.replace("$(ETCD_NAME)", self.name).replace("0.0.0.0", self.address)
        text = text.replace("$$", "$")
        return self.root + text if text.startswith("/") else text

    def value(self, variable):
        if "valueFrom" not in variable:
            return self.localize(variable.get("value", ""))
        source = variable["valueFrom"].get("secretKeyRef")
        return self.secret(source["name"])[source["key"]] if source else self.name

    def template(self):
        return self.api("GET", "statefulsets/store", group="apis/apps/v1")["spec"]["template"]

    def start(self, spec=None, **variables):
        self.kill()
        spec = spec or self.template()["spec"]
        self.container, = spec["containers"]
        self.mount(spec)
        self.env = {"PATH": f"{BINARY_DIR}/bin:/usr/bin:/bin",
                    "KUBERNETES_SERVICE_HOST": "127.0.0.1",
                    "KUBERNETES_SERVICE_PORT": str(self.plane.api.port),
                    "ETCDCTL_ENDPOINTS": f"{self.address}:2379",
                    "ETCDCTL_DIAL_TIMEOUT": "30s", "ETCDCTL_COMMAND_TIMEOUT": "30s"}
        for source in self.container.get("envFrom", []):
            self.env |= self.secret(source["secretRef"]["name"])
        self.env |= {each["name"]: self.value(each) for each in self.container["env"]}
        return self.launch(map(self.localize, self.container["command"]), self.env | variables)

    def launch(self, command, env):
        self.kill()
        self.process = Process(list(command), f"{self.root}/log", env=env, cwd=self.volume,
                               start_new_session=True)
        return self

    def kill(self):
        if self.process and not self.process.ended:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
            self.process.kill()

    def lose_volume(self):
        self.kill()
        shutil.rmtree(self.volume)
        self.volume.mkdir()
        return self

    def run(self, *command, without=()):
        """As `kubectl exec`. `without` names variables to leave out."""
        env = {name: value for name, value in self.env.items() if name not in without}
        return subprocess.run(list(map(self.localize, command)), env=env, text=True, check=False,
                              capture_output=True, timeout=PATIENCE_S)

    def ctl(self, *words):
        done = self.run("pintlectl", *words)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def ask_peer_port(self, path):
        """With the pod's generated certificate, if it has one."""
        tls = "/tmp/chart-peer-tls"
        if not os.path.exists(self.localize(tls)):
            return self.run("curl", "-sf", f"http://{self.host}:2380/{path}")
        return self.run("curl", "-sf", "--cacert", f"{tls}/peer-ca.crt", "--cert",
                        f"{tls}/peer.pem", f"https://{self.host}:2380/{path}")

    def passes(self, probe):
        if probe == "readiness":  # a kubelet asks for it only after the startup probe
            return self.answers(probe) and self.answers("startup")
        return self.answers(probe)

    def answers(self, probe):
        action = self.container[f"{probe}Probe"]
        if "exec" in action:
            return self.run(*action["exec"]["command"]).returncode == 0
        get = action["httpGet"]
        ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        try:
            with urllib.request.urlopen(f"http://{self.address}:{ports[get['port']]}{get['path']}",
                                        timeout=PATIENCE_S):
                return True
        except OSError:
            return False

    def await_probe(self, probe):
        self.process.wait_until(lambda: self.passes(probe), f"the {probe} of {self.name}")

    def waits(self, text):
        """It logs that, and ends its round without becoming the server."""
        def pauses():
            assert "starting an etcd server" not in self.process.said(), self.process.said()
            pid = self.process.pid
            children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text("ascii").split()
            with contextlib.suppress(OSError):  # a child may have ended
                return any(pathlib.Path(f"/proc/{child}/comm").read_text("ascii") == "sleep\n"
                           for child in children)
            return False

        self.process.wait_said(text).wait_until(pauses, "the pause between two rounds")
        return self
