"""Plays a file of scenarios/recorded against an API server and a kubelet."""
import contextlib
import glob
import json
import queue
import threading
import time

from rigs.harness import HERE, wait_for
from rigs.node_host import NODE, ROOT_DIR, condition

PATIENCE_S = 240
SETTLE_S = 1  # a shell ignores TERM until it has set its trap

# By scenario and pod: changes for recorded pods that leave a real runtime only seconds for a step.
STAY = "sleep 9999 & wait"
PATIENT_PROBE = {"periodSeconds": 1, "timeoutSeconds": 60}
PATIENT_SPECS = {("deadline-and-eviction", "deadline"): {"activeDeadlineSeconds": 30}}
EVENTS_BEFORE_DELETION = {("image-failures", "absent"): ["BackOff"]}
PATIENT_CONTAINERS = {
    ("deadline-and-eviction", "full"): {"command": [
        "sh", "-c", f"trap 'exit 1' TERM; dd if=/dev/zero of=/v/f bs=1M count=8; {STAY}"]},
    # Only the first run fails its probe, and only that one ends on TERM. /dev/shm outlives it.
    ("probe-exec", "probed"): {
        "command": ["sh", "-c", "touch /tmp/ready; mkdir /dev/shm/ran && "
                    f"trap 'exit 0' TERM && touch /tmp/dead; {STAY}"],
        "readinessProbe": {"exec": {"command": ["cat", "/tmp/ready"]}, **PATIENT_PROBE},
        "livenessProbe": {"exec": {"command": ["test", "!", "-e", "/tmp/dead"]}, **PATIENT_PROBE,
                          "failureThreshold": 2, "terminationGracePeriodSeconds": 60}},
}


def read_steps(name):
    with open(f"{HERE}/scenarios/recorded/{name}.jsonl", encoding="utf-8") as file:
        return [json.loads(line) for line in file][1:]


def matches(wanted, found):
    """See scenarios/README.md."""
    if isinstance(wanted, list):
        return all(any(matches(part, item) for item in found or ()) for part in wanted)
    if isinstance(wanted, dict):
        return found is not None and all(matches(wanted[key], found.get(key)) for key in wanted)
    return wanted == found or not (wanted or found)


class Player:
    """Has one method for each kind of step. `case` is a PodsCase."""

    def __init__(self, case, name):
        self.case, self.api, self.name = case, case.api, name
        self.base = f"/api/v1/namespaces/{name}"
        self.statuses, self.last, self.uids = {}, {}, {}

    def follow(self, watch):
        with contextlib.suppress(OSError), watch:
            for line in watch:
                pod = json.loads(line)["object"]
                self.statuses[pod["metadata"]["name"]].put(pod["status"])

    def play(self):
        self.api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": self.name}})
        wait_for(lambda: self.api.call("GET", f"{self.base}/serviceaccounts/default")[0] == 200)
        watch = self.api.open("GET", f"{self.base}/pods?watch=1")
        threading.Thread(target=self.follow, args=(watch,), daemon=True).start()
        try:
            for step in read_steps(self.name):
                kind = next(iter(step))
                getattr(self, kind)(step.pop(kind), **step)
        finally:
            self.api.ok("DELETE", f"{self.base}/pods")

    def object(self, body):
        self.api.ok("POST", f"{self.base}/{body['kind'].lower()}s", body)

    def create(self, pod, **_):
        name = pod["metadata"]["name"]
        pod["spec"].update(PATIENT_SPECS.get((self.name, name), {}))
        pod["spec"]["containers"][0].update(PATIENT_CONTAINERS.get((self.name, name), {}))
        self.statuses[name] = queue.Queue()
        self.uids[name] = self.api.ok("POST", f"{self.base}/pods", pod)["metadata"]["uid"]

    def change(self, name, pod):
        time.sleep(SETTLE_S)
        del pod["metadata"]["uid"], pod["metadata"]["generation"]
        part = "/ephemeralcontainers" if "ephemeralContainers" in pod.get("spec", {}) else "/resize"
        self.api.ok("PATCH", f"{self.base}/pods/{name}{part if 'spec' in pod else ''}", pod)

    def delete(self, name, grace):
        time.sleep(SETTLE_S if grace else 0)
        self.await_events(name, EVENTS_BEFORE_DELETION.get((self.name, name), []))
        self.api.ok("DELETE", f"{self.base}/pods/{name}?gracePeriodSeconds={grace}")

    def expect(self, name, status):
        deadline = time.monotonic() + PATIENCE_S
        while not matches(status, self.last.get(name)):
            try:
                self.last[name] = self.statuses[name].get(timeout=1)
            except queue.Empty:
                exists = self.api.call("GET", f"{self.base}/pods/{name}")[0] == 200
                deadline = deadline if exists else min(deadline, time.monotonic() + 10)
            assert time.monotonic() < deadline, \
                f"{name}: wanted {status}, got {self.last.get(name)}"

    def gone(self, name, events):
        uid = self.uids[name]
        wait_for(lambda: self.api.call("GET", f"{self.base}/pods/{name}")[0] == 404, "the deletion")
        wait_for(lambda: not glob.glob(f"{ROOT_DIR}/pods/{uid}"), f"the files of {name} to go")
        self.await_events(name, events)

    def await_events(self, name, events):
        path = f"{self.base}/events?fieldSelector=involvedObject.uid%3D{self.uids[name]}"
        wait_for(lambda: {row["reason"] for row in self.api.ok("GET", path)["items"]} >= {*events},
                 f"the events {events} of {name}", 30)

    def wait(self, seconds):
        time.sleep(seconds)

    def node(self, action):
        if action == "start":
            self.case.restart()
        elif action == "memory pressure":
            total = self.api.ok("GET", NODE)["status"]["capacity"]["memory"]
            self.case.restart(evictionHard={"memory.available": f"{int(total[:-2]) - 100000}Ki"})
            self.case.addCleanup(self.case.restart)
            wait_for(lambda: condition(self.api.ok("GET", NODE), "MemoryPressure") == "True")
        else:
            self.case.kubelet.stop()
            if action == "reboot":
                self.case.kill_containers()
