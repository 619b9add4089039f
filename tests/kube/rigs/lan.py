"""Clusters of `pintle-kube up` on the machines of machines.py, for unittest.

    class Failover(lan.TestCase):
        def test_a_write_outlives_its_server(self):
            a, b, c = self.cluster("abc")
            a.write("kept")
            a.power_off()
            wait_for(lambda: b.has("kept"))

    if __name__ == "__main__":
        lan.main()

`tools/soak cluster-life` also runs the cases that are marked with @lan.soak, and those in soak/.
"""
import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import re
import shutil
import socket
import sys
import tempfile
import unittest

from rigs.harness import PATIENCE_S, PINTLE, ROOT, SKIPPED, Client, upstream, wait_for
import releases
from fixtures.process import SANITIZER_REPORT
from rigs.machines import SUBNETS, Machine, make_router
from rigs.node_host import DEFAULT, condition

HOME = "/var/lib/pintle-kube"
PINTLECTL = (f"{PINTLE}ctl --endpoints=https://127.0.0.1:2379 --cert={HOME}/pki/store.crt "
             f"--key={HOME}/pki/store.key --cacert={HOME}/authority/store-ca.crt")
UNIT = "pintle-kube-host"
HOUR_S, DAY_S, YEAR_S = 3600, 86400, 365 * 86400
CALL_S = 10  # then a request to the API counts as unanswered
# These keep the real host's full disk from a node.
NODE_FLAGS = "--node-flag=--eviction-hard= --node-flag=--image-gc-high-threshold=100"


def at_once(act, hosts):
    with concurrent.futures.ThreadPoolExecutor(max(len(hosts), 1)) as pool:
        return list(pool.map(act, hosts))


def require_released_program():
    """Builds the last release's pintle-kube. Without git's history, the whole file skips."""
    try:
        releases.program("pintle-kube")
    except unittest.SkipTest as skip:
        print(f"skipped: {skip}")
        sys.exit(SKIPPED)


def unpack_sample(number, folder):
    """Fills the folder with the data directory that a release's `up` has left on the host "a"."""
    shutil.unpack_archive(f"{ROOT}/tests/system/released/{number}-kube.tar.gz", folder)


def soak(case):
    """Leaves a test, or a class of them, to `tools/soak cluster-life`."""
    return case if "PINTLE_SOAK" in os.environ else None


class Host(Machine):
    """`disk` is its data directory, as the test sees it."""

    def __init__(self, folder, name, bridge, number, **how):
        super().__init__(folder, name, bridge, number, **how)
        self.flags = NODE_FLAGS if self.pods else "--node=false"  # for each `up`
        self.last_faults = None

    def kube(self, line, status=0):
        """All that `pintle-kube LINE` prints. With `status` None, it may fail."""
        return self.sh(f"exec pintle-kube {line} 2>&1", status)

    def up(self, flags="", status=0):
        return self.kube(f"up {self.flags} {flags}", status)

    def up_from_sample(self, number):
        """Serves the cluster of unpack_sample. This must be the host "a", with the address 1."""
        unpack_sample(number, self.disk)
        return self.up("--node=true" if self.pods else "")

    def give_spare_room(self):
        """Call it before `up`. Undo logs and deleted volumes are then kept, however full the real
        disk is. Backups and volumes no longer show in `disk`, and end with the power."""
        for folder in f"{HOME}/backups", "/var/lib/pintle-volumes":
            self.sh(f"mount --mkdir -t tmpfs -o size=1g,mode=700 spare {folder}")
        return self

    def invite(self, flags=""):
        """The flag for another host's up()."""
        return "--join " + self.sh(f"pintle-kube invite {flags}").split("--join")[-1].split()[0]

    def kubectl(self, line, status=0):
        """On this server, as its administrator."""
        return self.sh(f"{upstream('kubectl')} --kubeconfig={HOME}/admin.kubeconfig "
                       f"--cache-dir={self.home}/cache {line}", status)

    def systemctl(self, verb, status=0):
        return self.sh(f"systemctl {verb} {UNIT}", status).strip()

    def block(self, *others, port=None):
        """Drops all packets to and from those hosts, or those of a TCP port, until unblock()."""
        addresses = ", ".join(other.address for other in others)
        ports = [f"tcp dport {port}", f"tcp sport {port}"] if port else [""]
        chains = "".join(
            f"chain {hook} {{ type filter hook {hook} priority -400;"
            + "".join(f" ip {side} {{ {addresses} }} {match} drop;" for match in ports) + " }\n"
            for hook, side in (("input", "saddr"), ("output", "daddr")))
        self.sh(f"echo 'table ip blocked {{\n{chains}}}' | nft -f -")

    def unblock(self):
        self.sh("nft delete table ip blocked")

    def status(self, flags=""):
        done = self.run(f"pintle-kube status -o json {flags}")
        assert done.stdout.startswith("{"), f"{self.name}: status: {done.stdout}{done.stderr}"
        return json.loads(done.stdout)

    def faults(self):
        return [f"{fault['host']}: {fault['fault']} ({fault['fix']})".lstrip(": ")
                for fault in self.status()["faults"]]

    def find_faults(self, kind=None, about=None, flags=""):
        """A host that belongs to no cluster has none."""
        done = self.run(f"pintle-kube status -o json {flags}")
        if "belongs to no cluster" in done.stderr:
            return []
        assert done.stdout.startswith("{"), f"{self.name}: status: {done.stdout}{done.stderr}"
        report = json.loads(done.stdout)
        self.last_faults = report["faults"]
        expected = 1 if self.last_faults else 7 * bool(report.get("unchecked"))
        assert done.returncode == expected, done
        return [fault for fault in self.last_faults
                if kind in (None, fault["kind"]) and about in (None, fault["host"])]

    def voters(self):
        """The names of those that are up, as this host sees it."""
        return sorted(row["name"] for row in self.status()["hosts"]
                      if row.get("store") in ("leader", "voter"))

    def await_health(self):
        def has_no_fault():
            faults = self.faults()
            assert not faults, faults
            return True

        wait_for(has_no_fault, f"no fault on {self.name}", despite=AssertionError, pause_max_s=1)

    @property
    def api(self):
        """A client of this server, as its administrator."""
        return Client(6443, None, f"{self.disk}/pki/admin", self.address, CALL_S)

    def call(self, method, path, body=None):
        """As Client.call, with the status 0 for no answer."""
        try:
            return self.api.call(method, path, body)
        except (OSError, http.client.HTTPException) as error:
            return 0, {"message": str(error)}

    def get(self, path):
        """{} for any failure."""
        status, answer = self.call("GET", path)
        return answer if status == 200 else {}

    def create(self, path, name, labels=None, **fields):
        """Tries until the object exists."""
        def is_made():
            metadata = {"name": name, "labels": labels or {}}
            answer = self.call("POST", path, {"metadata": metadata, **fields})
            assert answer[0] in (201, 409), answer
            return True

        wait_for(is_made, f"{path}/{name}", despite=AssertionError, pause_max_s=0.5)

    def write(self, name):
        self.create(f"{DEFAULT}/configmaps", name)

    def has(self, name):
        """Whether write(name) is there. Without an answer it asks again."""
        def answer():
            return {200: "yes", 404: "no"}.get(self.call("GET", f"{DEFAULT}/configmaps/{name}")[0])

        return wait_for(answer, f"an answer from {self.name}", pause_max_s=0.5) == "yes"

    def ready(self, path="/api/v1/nodes"):
        """The names of the Nodes, or pods, that are ready."""
        return sorted(item["metadata"]["name"] for item in self.get(path).get("items", [])
                      if condition(item, "Ready") == "True")

    def await_heartbeat(self, name):
        """Waits until that node renews its Lease."""
        def renewed():
            lease = f"/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{name}"
            return self.get(lease).get("spec", {}).get("renewTime")

        before = wait_for(renewed, f"the Lease of {name}", pause_max_s=0.5)
        wait_for(lambda: renewed() not in (before, None), f"a heartbeat of {name}", pause_max_s=0.5)

    def containers(self):
        """The ids of those that run, with the pods' sandboxes."""
        return {name for name, _ in self.pod_processes()}


class Operator:
    """Does what the text of a fix says, on the hosts that it names.

    `act` gets each step that is no command. `words` has the values of placeholders such as FILE.
    With `gone`, it takes the fix's sentence for hosts that are gone.
    """

    def __init__(self, hosts, act=None, words=None, gone=False):
        self.hosts, self.act, self.words, self.gone = hosts, act, words or {}, gone

    def named(self, text, here):
        """Of hosts with the same name, or for a choice, it takes the one that was made last."""
        running = [host for host in reversed(self.hosts) if not host.process.ended]
        if text in ("this host", "a new host"):
            return [here if text == "this host" else running[0]]
        if text == "a server":
            return [next(host for host in running if host is not here and host.get("/readyz"))]
        return [next(host for host in [here, *running] if host.name == name)
                for name in re.split(", | and ", text)]

    def run(self, host, line):
        for word, value in self.words.items():
            line = line.replace(word, value)
        if line.startswith("pintle-kube status"):
            flags = line.removeprefix("pintle-kube status")
            for fault in host.find_faults(about=None if flags else host.name, flags=flags)[:1]:
                Operator(self.hosts, self.act, self.words).follow(fault["fix"], host)
            return ""
        line = line.replace("kubectl", f"{upstream('kubectl')} --kubeconfig {HOME}/admin.kubeconfig"
                            ) if line.startswith("kubectl") else line
        return host.sh(f"{line} {host.flags}" if " --join " in line else line)

    def follow(self, fix, here):
        fix = re.sub(r"^choose a side: .*?, (?=run )", "", fix)  # the first choice
        first, _, if_gone = fix.partition(". Or, ")[0].partition(". If ")
        for step in [if_gone[if_gone.index("run `"):]] if self.gone else first.split("; then "):
            print(f"operator: {step}", file=sys.stderr)
            command = re.fullmatch(
                r"run `(.*)` on (.*?)(?:, and what it prints on (.*)|, with .*)?", step)
            if not command:
                step.startswith("wait until") or self.act(step)
                continue
            for host in self.named(command[2], here):
                printed = self.run(host, command[1])
            for host in self.named(command[3], here) if command[3] else ():
                self.run(host, printed.strip().removeprefix("sudo "))


class TestCase(unittest.TestCase):
    """Its hosts end with each test. All of them see `folder` under that path."""

    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory(prefix="pintle-", dir="/tmp"))
        self.hosts = []
        self.addCleanup(self.end_hosts)

    def end_hosts(self):
        at_once(Host.power_off, self.hosts)
        for host in self.hosts:
            print(host.log_end(), file=sys.stderr)
            with contextlib.suppress(KeyError):
                pathlib.Path(os.environ["PINTLE_LOGS"], f"{os.path.basename(host.home)}.log") \
                    .write_text(host.log(), "utf-8")
        for host in self.hosts:
            self.assertNotRegex(host.log(), SANITIZER_REPORT)

    def make_host(self, name, number=None, bridge="lan", pods=False, **how):
        """Its programs start at power_on(). For `how`, see Machine."""
        self.hosts.append(
            Host(self.folder, name, bridge, number or len(self.hosts) + 1, pods=pods, **how))
        return self.hosts[-1]

    def host(self, name, number=None, **how):
        """A running host. Without `number`, the hosts of a test get the addresses 1, 2, and on."""
        return self.make_host(name, number, **how).power_on()

    def serve_on_router(self, address=f"{SUBNETS['far']}.254"):
        """Accepts TCP connections outside the cluster. Returns the address and the port."""
        return self.enterContext(socket.create_server((address, 0), backlog=1000)).getsockname()

    def await_fault(self, host, kind, about=None, flags="", seconds=PATIENCE_S):
        """The first fault of that kind that `status` shows on the host."""
        def find():
            found = host.find_faults(kind, about, flags)
            assert found, host.last_faults
            return found[0]

        return wait_for(find, f"{kind} on {host.name}", seconds, AssertionError, pause_max_s=1)

    def follow(self, host, kind, act=None, about=None, flags="", **how):
        """Waits for a fault, follows its fix as Operator does, and waits until it is gone."""
        fault = self.await_fault(host, kind, about, flags)
        Operator(self.hosts, act, **how).follow(fault["fix"], host)

        def is_gone():
            assert not host.find_faults(kind, about, flags), host.last_faults
            return True

        wait_for(is_gone, f"the end of {kind}", despite=AssertionError, pause_max_s=1)
        return fault

    def cluster(self, servers="abc", workers="", pods=False, flags="", **how):
        """A whole cluster, with a host for each letter. `pods` and `flags` are for the servers."""
        hosts = at_once(Host.power_on, [self.make_host(name, pods=pods or name in workers, **how)
                                        for name in servers + workers])
        first, others = hosts[0], hosts[1:]
        first.up(flags)
        for host in others:
            host.up(first.invite() if host.name in workers
                    else f"{first.invite('--server')} {flags}")
        nodes = sorted(host.name for host in hosts if host.pods)
        wait_for(lambda: first.ready() == nodes, "the nodes", pause_max_s=0.5)
        wait_for(lambda: len(servers) < 3 or first.voters() == sorted(servers), "the voters",
                 PATIENCE_S, AssertionError, pause_max_s=0.5)
        return hosts


def main(pods=False):
    """Runs the tests in a network of their own. `pods`: some of their hosts have containerd."""
    make_router(SUBNETS, pods)
    unittest.main(buffer=True)
