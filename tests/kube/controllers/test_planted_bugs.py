"""A bug in a controller that one object sets off ends only the process of the controllers.

The servers are planted-kube, which is pintle-kube with planted/planted.c.
"""
import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import re
import signal
import subprocess
import threading
import unittest

from rigs.harness import PATIENCE_S, PINTLE_KUBE, Client, Plane, wait_for
from rigs.hosts import Host, controllers_pid, start_three
from rigs.lan import soak

PLANTED = f"{os.path.dirname(PINTLE_KUBE)}/planted-kube"
DEFAULT = "/api/v1/namespaces/default"
ENDING, STALLED = "process-keeps-ending", "controllers-stalled"
HANG_S = 1200  # a loop gets a minute of CPU time, also on a busy machine


def status(host):
    done = subprocess.run([PINTLE_KUBE, "status", "-o", "json", f"--data-dir={host.dir}"],
                          capture_output=True, text=True, check=False)
    assert done.stdout.startswith("{"), done
    return json.loads(done.stdout)


def faults(hosts, kind):
    """Servers on the loopback address publish no URL, so each knows only its own."""
    return [fault["fault"] for host in hosts for fault in status(host)["faults"]
            if fault["kind"] == kind]


def await_controllers(host, name, seconds=PATIENCE_S):
    host.api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
    account = f"/api/v1/namespaces/{name}/serviceaccounts/default"
    wait_for(lambda: host.api.call("GET", account)[0] == 200, "the controllers", seconds,
             pause_max_s=0.5)


@contextlib.contextmanager
def requests_to(hosts):
    """Writes and reads through each server in turn. Any failure is raised at the end."""
    ended = threading.Event()

    def keep_asking():
        clients = [Client(host.port, None, f"{host.dir}/pki/admin") for host in hosts]
        for number, client in enumerate(itertools.cycle(clients)):
            client.ok("POST", f"{DEFAULT}/configmaps", {"metadata": {"name": f"map-{number}"}})
            client.ok("DELETE", f"{DEFAULT}/configmaps/map-{number}")
            client.ok("GET", "/metrics" if number % 20 == 0 else f"{DEFAULT}/services")
            if ended.wait(0.02):
                return

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        asking = pool.submit(keep_asking)
        try:
            yield
        finally:
            ended.set()
        asking.result()


class Case(unittest.TestCase):
    hosts: list

    def survive(self, name, kind, text, meanwhile=None):
        """Creates the Service of that name, and deletes it once `status` has named it."""
        first = self.hosts[0]
        await_controllers(first, "before")
        with requests_to(self.hosts):
            first.api.ok("POST", f"{DEFAULT}/services",
                         {"metadata": {"name": name}, "spec": {"ports": [{"port": 80}]}})
            wait_for(lambda: any(re.search(text, fault) for fault in faults(self.hosts, kind)),
                     f"{kind} with {text}", pause_max_s=1)
            if meanwhile:
                meanwhile()
            first.api.ok("DELETE", f"{DEFAULT}/services/{name}")
            await_controllers(first, "after", HANG_S if kind == STALLED else PATIENCE_S)
            wait_for(lambda: not faults(self.hosts, kind), "the end of the fault", pause_max_s=1)
        for host in self.hosts:
            host.process.check_alive()

    def survive_hang(self, name):
        work = f"planted-controller default/{name}"
        self.survive(name, STALLED, work)
        self.assertRegex(str([status(host).get("warnings") for host in self.hosts]),
                         f"after a hang.*{work}")
        self.assertIn(f"running {work}", self.logs())  # a busy machine may cut the report short

    def logs(self):
        return "".join(host.process.log() for host in self.hosts)

    def reports(self):
        return "".join(path.read_text("utf-8") for host in self.hosts
                       for path in pathlib.Path(host.dir).rglob("*crash-reports.txt"))


class Bugs:

    def test_a_crash(self):
        self.survive("crash", ENDING, "`controllers`.*crashed.*planted-controller default/crash")
        self.assertIn("running planted-controller default/crash", self.reports())

    @soak
    def test_runaway_allocation(self):
        self.survive("swell", ENDING, "SIGABRT.*planted-controller default/swell")
        self.assertIn("out of memory", self.logs())

    @soak
    def test_an_endless_loop(self):
        self.survive_hang("loop")

    @soak
    def test_an_endless_wait(self):
        self.survive_hang("wait")


class OneServer(Bugs, Case):

    def setUp(self):
        plane = self.enterContext(Plane(members=0, serve=False))
        self.hosts = [Host(plane, program=PLANTED).start().await_ready()]

    @soak
    def test_a_crash_before_any_sync(self):
        self.survive("change", ENDING, "planted-controller services default/change")

    def test_the_child_is_the_first_victim_and_ends_with_its_server(self):
        host, = self.hosts
        await_controllers(host, "first")
        pid = controllers_pid(host.process.pid)
        self.assertEqual(pathlib.Path(f"/proc/{pid}/oom_score_adj").read_text("ascii"), "1000\n")
        os.kill(pid, signal.SIGKILL)
        await_controllers(host, "second")
        self.assertIn("SIGKILL", str(status(host)["warnings"]))
        stat = pathlib.Path(f"/proc/{controllers_pid(host.process.pid)}/stat")
        host.process.kill()

        def has_ended():
            with contextlib.suppress(OSError):
                return ") Z " in stat.read_text("ascii")
            return True

        wait_for(has_ended, "the end of the child")


@soak
class ThreeServers(Bugs, Case):

    def setUp(self):
        plane = self.enterContext(Plane(members=0, serve=False))
        self.hosts = start_three(plane, flags=(), program=PLANTED)

    def passes(self):
        return [host.process.log().count("so another server leads now") for host in self.hosts]

    def test_each_server_passes_the_lead_on_only_once(self):
        def await_many_ends():
            wait_for(lambda: any(host.process.log().count("controllers has ended") > 6
                                 for host in self.hosts), "many ends", pause_max_s=1)

        self.survive("crash", ENDING, "default/crash", await_many_ends)
        self.assertEqual(max(self.passes()), 1)

    def test_another_server_takes_over_from_one_whose_child_keeps_ending(self):
        await_controllers(self.hosts[0], "before")
        leader, = (host for host in self.hosts if host.leads_store())
        with requests_to(self.hosts):
            for _ in range(3):
                pid = wait_for(lambda: controllers_pid(leader.process.pid), "a child")
                os.kill(pid, signal.SIGKILL)
                wait_for(lambda pid=pid: controllers_pid(leader.process.pid) != pid, "its end")
            wait_for(lambda: sum(self.passes()) == 1, "another leader")
            self.assertFalse(leader.leads_store())
            await_controllers(leader, "after")


if __name__ == "__main__":
    unittest.main()
