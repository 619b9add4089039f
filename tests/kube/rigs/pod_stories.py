"""Stories of pods that a real node and a simulated one have to tell alike.

Each container has both a command and the simulated state that stands for it.
"""
import concurrent.futures
import json
import re

from rigs.harness import wait_for
from rigs.node_host import DEFAULT

STATE = "pintle/simulated-state"
STAY = "trap 'exit 143' TERM; sleep 9999 & wait"
REAL = {
    "ready": {},
    "unready": {"readinessProbe": {"exec": {"command": ["false"]}}},
    "succeeded": {"command": ["true"]},
    "failed": {"command": ["false"]},
    "unpullable": {"image": "127.0.0.1:1/absent:1"},
}
READY = '"status": "True", "type": "Ready"'
# These depend on the machine, the image or the time, so only their presence counts.
VARYING = re.compile(r"(Time|At|ID|IPs?|^image|restartCount)$")


def container(name="main", state="ready", **rest):
    return {"name": name, "image": "busybox:1.37", "command": ["sh", "-c", STAY],
            **REAL[state], **rest}


def mounting(**source):
    return {"volumes": [{"name": "data", **source}],
            "containers": [container(volumeMounts=[{"name": "data", "mountPath": "/data"}])]}


def comparable(value):
    if isinstance(value, list):
        return [comparable(item) for item in value]
    if isinstance(value, dict):
        return {key: bool(item) if VARYING.search(key) else comparable(item)
                for key, item in value.items() if key != "user"}
    if isinstance(value, str):
        return re.sub(r"[-0-9a-f]{36}|ErrImagePull: .*|back-off \w+", "", value)
    return 143 if value == 137 else value  # a shell that has not set its trap yet is killed


class Pod:
    """`seen` gets the whole status, or the event, at the end of each wait."""

    def __init__(self, api, name):
        self.api, self.name, self.path, self.seen = api, name, f"{DEFAULT}/pods/{name}", []

    def create(self, state="ready", states=(), **spec):
        notes = {STATE: state, **{f"{STATE}.{name}": own for name, own in states}}
        self.api.ok("POST", f"{DEFAULT}/pods", {
            "metadata": {"name": self.name, "annotations": notes, "finalizers": ["test.io/keep"]},
            "spec": {"nodeName": "node-1", "hostNetwork": True, "terminationGracePeriodSeconds": 5,
                     "automountServiceAccountToken": False,
                     "containers": [container(state=state)], **spec}})

    def supply(self, kind, **content):
        self.api.ok("POST", f"{DEFAULT}/{kind}", {"metadata": {"name": self.name}, **content})

    def change(self, subresource="", **spec):
        self.api.ok("PATCH", self.path + subresource, {"spec": spec})

    def change_container(self, subresource="", **fields):
        first = self.api.ok("GET", self.path)["spec"]["containers"][0]
        self.change(subresource, containers=[first | fields])

    def shows(self, *texts):
        def check():
            status = self.api.ok("GET", self.path)["status"]
            shown = json.dumps(status, sort_keys=True)
            assert all(text in shown for text in texts) and "InProgress" not in shown, shown
            return comparable(status)

        self.seen.append(wait_for(check, f"{self.name} to show {texts}", despite=AssertionError))

    def tells(self, text):
        path = f"{DEFAULT}/events?fieldSelector=involvedObject.name%3D{self.name}"
        event = wait_for(lambda: [row for row in self.api.ok("GET", path)["items"]
                                  if text in row["message"]], f"{self.name} to tell {text}")[0]
        self.seen.append(comparable([event["type"], event["reason"], event["message"],
                                     event["involvedObject"].get("fieldPath")]))


def missing_secret(pod):
    pod.create(**mounting(secret={"secretName": pod.name}))
    pod.tells("not found")
    pod.shows("ContainerCreating")
    pod.supply("secrets")
    pod.shows(READY)


def missing_projected_key(pod):
    pod.supply("configmaps", binaryData={"a": "YQ=="})
    pod.create(**mounting(projected={"sources": [{"configMap": {
        "name": pod.name, "items": [{"key": key, "path": key} for key in "ab"]}}]}))
    pod.tells("non-existent config key: b")
    pod.api.ok("PATCH", f"{DEFAULT}/configmaps/{pod.name}", {"data": {"b": "1"}})
    pod.shows(READY)


def missing_variable(pod):
    pod.create(containers=[container(envFrom=[{"configMapRef": {"name": pod.name}}], env=[
        {"name": "A", "valueFrom": {"secretKeyRef": {"name": pod.name, "key": "a"}}}])])
    pod.shows("CreateContainerConfigError", "configmap")
    pod.supply("configmaps")
    pod.supply("secrets")
    pod.shows("couldn't find key a")
    pod.tells("couldn't find key a")
    pod.api.ok("PATCH", f"{DEFAULT}/secrets/{pod.name}", {"stringData": {"a": "1"}})
    pod.shows(READY)


def optional_and_unused(pod):
    spec = mounting(secret={"secretName": "absent", "optional": True})
    spec["volumes"].append({"name": "unused", "configMap": {"name": "absent"}})
    pod.create(**spec)
    pod.shows(READY)


def unbound_claim(pod):
    pod.supply("persistentvolumeclaims", spec={
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}})
    pod.create(**mounting(persistentVolumeClaim={"claimName": pod.name}))
    pod.tells("is not bound")
    pod.shows("ContainerCreating")


def crash_loop(pod):
    pod.create("failed")
    pod.shows("CrashLoopBackOff")
    pod.tells("Back-off restarting")


def failed_init(pod):
    pod.create(states=[("init", "failed")], initContainers=[container("init", "failed")],
               restartPolicy="Never")
    pod.shows('"phase": "Failed"')


def task_with_sidecar(pod):
    started = {"exec": {"command": ["true"]}, "periodSeconds": 1}
    pod.create("succeeded", restartPolicy="OnFailure", initContainers=[
        container("init", "succeeded"),
        container("sidecar", restartPolicy="Always", startupProbe=started)])
    pod.shows('"phase": "Succeeded"')


def unready(pod):
    pod.create("unready")
    pod.shows('"phase": "Running"', "ContainersNotReady")


def failed_pull(pod):
    pod.create("unpullable")
    pod.shows("ImagePullBackOff")
    pod.tells("Back-off pulling")


def invalid_image(pod):
    pod.create(containers=[container(image="App:1")])
    pod.shows("InvalidImageName")


def root_user(pod):
    pod.create(securityContext={"runAsNonRoot": True, "runAsUser": 0})
    pod.shows("breaks non-root policy")


def wrong_node(pod):
    pod.create(nodeSelector={"disk": "ssd"})
    pod.shows("NodeAffinity")


def unsafe_sysctl(pod):
    pod.create(securityContext={"sysctls": [{"name": "kernel.msgmax", "value": "1"}]})
    pod.shows("SysctlForbidden")


def deadline(pod):
    pod.create()
    pod.shows(READY)
    pod.change(activeDeadlineSeconds=3)
    pod.shows("DeadlineExceeded")


def resize(pod):
    pod.create(containers=[container(
        resources={"requests": {"cpu": "10m", "memory": "20Mi"}},
        resizePolicy=[{"resourceName": "memory", "restartPolicy": "RestartContainer"}])])
    pod.shows(READY)
    for memory, restarts in ("20Mi", 0), ("30Mi", 1):
        pod.change_container("/resize", resources={"requests": {"cpu": "30m", "memory": memory}})
        pod.shows(READY, "30m", memory, f'"restartCount": {restarts}')


def new_image_and_debugger_and_deletion(pod):
    pod.create()
    pod.shows(READY)
    pod.change_container(image="docker.io/library/busybox:1.37")
    pod.shows(READY, '"restartCount": 1')
    pod.change("/ephemeralcontainers", ephemeralContainers=[container("debug")])
    pod.shows('"ephemeralContainerStatuses": [{"containerID"')
    pod.api.ok("DELETE", pod.path)
    pod.shows('"phase": "Failed"')


STORIES = (missing_secret, missing_projected_key, missing_variable, optional_and_unused,
           unbound_claim, crash_loop, failed_init, task_with_sidecar, unready, failed_pull,
           invalid_image, root_user, wrong_node, unsafe_sysctl, deadline, resize,
           new_image_and_debugger_and_deletion)


def play(api):
    """Plays all at once on node-1, and returns what each has seen."""
    def one(story):
        pod = Pod(api, story.__name__.replace("_", "-"))
        story(pod)
        return pod.name, pod.seen

    with concurrent.futures.ThreadPoolExecutor(len(STORIES)) as threads:
        return dict(threads.map(one, STORIES))
