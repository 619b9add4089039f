"""Plays the rows of plan.py on two hosts, and judges what follows each."""
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import threading
import time

from rigs import lan
from rigs.harness import wait_for, wait_to_pass
from rigs.node_host import DEFAULT
from witness import Witness

REST_S = int(os.environ.get("PINTLE_REST_SECONDS", 400))  # a back-off may take five minutes
POLL_S, LOOK_S = 0.005, 0.5  # for the disk's writes, and for the end of an activity
NOT_YET = AssertionError, KeyError
IMAGE = "common:1"


def holds(check):
    with contextlib.suppress(*NOT_YET):
        check()
        return True
    return False


class Life:
    """Each begin_ method starts an activity, and returns a function that tells if it has ended."""

    def __init__(self, seed, a, b, program):
        self.seed, self.a, self.b, self.program = seed, a, b, program
        self.members, self.pods, self.objects = [], [], set()
        self.line, self.command = None, None  # an `up` that has not succeeded yet, and its future
        self.numbers, self.pool = itertools.count(), concurrent.futures.ThreadPoolExecutor()

    def begin_up(self, host, flags=""):
        self.members.append(host)
        self.line = f"{self.program} up {flags} 2>&1"
        self.command = self.pool.submit(host.run, self.line, REST_S)
        return self.command.done

    def begin_join(self, host):
        return self.begin_up(host, self.a.invite("--server" if self.seed % 3 == 0 else ""))

    def begin_start(self, host, image=IMAGE):
        self.pods.append(pod := Witness(self.a, f"pod-{next(self.numbers)}", host, image))
        return lambda: holds(pod.check)

    def begin_pull(self, host):
        return self.begin_start(host, f"image-{next(self.numbers)}:1")

    def begin_stop(self, host):
        self.pods.remove(pod := [pod for pod in self.pods if pod.node is host][-1])
        self.a.api.ok("DELETE", pod.path)
        return lambda: self.a.call("GET", pod.path)[0] == 404

    def begin_renewal(self, host):
        """After nine years the server's certificates are due too. It returns at the first write."""
        folders = [pathlib.Path(host.disk, name) for name in ("node", "pki", "authority")]

        def times():
            return [folder.stat().st_mtime_ns for folder in folders if folder.exists()]

        before, certificate = times(), (folders[0] / "host.crt").read_bytes()
        for each in self.members:
            each.set_clock(9 * lan.YEAR_S if self.seed % 2 else 350 * lan.DAY_S)
        wait_for(lambda: times() != before, "a renewal", REST_S, pause_max_s=POLL_S)
        return lambda: (folders[0] / "host.crt").read_bytes() != certificate

    def begin_boot(self, host):
        """After an interrupted `up`, the boot may start nothing, so the repeated `up` is cut."""
        if not self.line:
            return lambda: holds(self.check_pods)
        self.await_server()
        self.command = self.pool.submit(host.run, self.line, REST_S)
        return self.command.done

    def await_server(self):
        if self.b in self.members:
            wait_for(lambda: self.a.get("/readyz"), "the server", REST_S, pause_max_s=LOOK_S)

    def write_object(self, name):
        body = {"metadata": {"name": name}}
        if is_made := self.a.call("POST", f"{DEFAULT}/configmaps", body)[0] == 201:
            self.objects.add(name)
        return is_made

    def writers(self, hosts):
        return [self.write_object,
                *(pod.keep for pod in self.pods if pod.node in hosts and pod.last_address)]

    @contextlib.contextmanager
    def writing(self, writers):
        """It is entered once each writer has had an answer, or after a second."""
        ended = threading.Event()

        def write_on(write, answered):
            while not ended.is_set() and write(f"write-{next(self.numbers)}"):
                answered.set()
            answered.set()

        events, end = [threading.Event() for _ in writers], time.monotonic() + 1
        futures = [self.pool.submit(write_on, *each) for each in zip(writers, events)]
        for event in events:
            event.wait(max(end - time.monotonic(), 0))
        try:
            yield
        finally:
            ended.set()
        for future in futures:
            future.result()

    def await_moment(self, host, moment, has_ended):
        """Returns the number of writes, which is lower if the activity has ended first."""
        writes, reached = host.drive.write_counter(host.root), threading.Event()
        watch = self.pool.submit(wait_for, lambda: reached.is_set() or has_ended(),
                                 "the activity to end", REST_S, pause_max_s=LOOK_S)
        while (count := writes()) < moment and not watch.done():
            time.sleep(POLL_S)
        if watch.done():
            watch.result()
        reached.set()
        return count

    def note_command(self):
        """An `up` that has ended must have succeeded, and is never repeated."""
        if self.line and self.command.done():
            done, self.line = self.command.result(), None
            assert done.returncode == 0, f"`up` has failed: {done.stdout}"

    def play(self, row):
        """Returns the moments that were reached."""
        hosts, moments = [getattr(self, name) for name in row.hosts], []
        for cut in row.cuts:
            has_ended = getattr(self, f"begin_{cut.activity}")(hosts[0])
            moments.append(self.await_moment(hosts[0], cut.moment, has_ended))
            with self.writing(self.writers(hosts) if cut.last_sync == "data" else []):
                self.note_command()
                lan.at_once(lambda host: host.power_cut(cut.last_sync == "journal"), hosts)
            lan.at_once(lan.Host.power_on, hosts)
        if self.line:
            self.begin_boot(hosts[0])
        self.settle()
        return moments

    def settle(self):
        """Waits for rest. Then each host has a pod, and each pod a new file to keep."""
        if self.line:
            self.command.result()
            self.note_command()
        wait_to_pass(self.check_pods, "the pods", REST_S, NOT_YET, pause_max_s=1)
        for host in self.members:
            if all(pod.node is not host for pod in self.pods):
                self.begin_start(host)
        wait_to_pass(self.check_rest, "rest", REST_S, NOT_YET, pause_max_s=1)
        for write in self.writers(self.members):
            wait_for(lambda: write(f"write-{next(self.numbers)}"), "a write", pause_max_s=1)

    def names(self, resource):
        return {item["metadata"]["name"] for item in self.a.get(f"{DEFAULT}/{resource}")["items"]}

    def check_pods(self):
        for host in self.members:
            boot = pathlib.Path(host.home, "boot_id").read_text("ascii").strip()
            status = self.a.get(f"/api/v1/nodes/{host.name}").get("status")
            assert status and status["nodeInfo"]["bootID"] == boot, f"{host.name} is not back"
        odd = self.names("pods") ^ {pod.name for pod in self.pods}
        assert not odd, f"these pods are lost, or cannot be deleted: {odd}"
        for pod in self.pods:
            pod.check()

    def check_rest(self):
        self.check_pods()
        assert not (lost := self.objects - self.names("configmaps")), f"{lost} are lost"
        for pod in self.pods:
            assert self.a.call("GET", f"{pod.path}/log")[0] == 200, f"{pod.name} has no log"
        for host in self.members:
            wanted = sum(pod.node is host for pod in self.pods)
            folders = os.listdir(f"{host.root}/var/lib/kubelet/pods")
            assert len(folders) == wanted, f"{host.name} has {wanted} pods, but keeps {folders}"
            assert not (faults := host.faults()), faults

    def delete_pods(self):
        """A damaged sandbox may show only when it is removed."""
        self.pods.clear()
        self.a.api.ok("DELETE", f"{DEFAULT}/pods")

        def check():
            self.check_rest()
            for host in self.members:
                assert not (left := host.ctr("containers list -q")), f"{host.name} keeps {left}"

        wait_to_pass(check, "the pods to go", REST_S, NOT_YET, pause_max_s=1)
