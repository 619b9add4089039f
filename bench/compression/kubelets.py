"""Scripted kubelets. They run nothing, and report all that a real one does about a pod's life."""
import concurrent.futures
import datetime
import hashlib
import json
import random
import secrets
import threading
import time
import uuid
from typing import Any

from kube.planes import Failure, Plane

Object = dict[str, Any]
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
HEALTH = [("MemoryPressure", "HasSufficientMemory", "has sufficient memory available"),
          ("DiskPressure", "HasNoDiskPressure", "has no disk pressure"),
          ("PIDPressure", "HasSufficientPID", "has sufficient PID available"),
          ("Ready", "Ready", "is posting ready status")]


def now(fraction: str = "") -> str:
    return datetime.datetime.now(datetime.timezone.utc).strftime(f"%Y-%m-%dT%H:%M:%S{fraction}Z")


def by_digest(image: str) -> str:
    return f"{image.partition(':')[0]}@sha256:{hashlib.sha256(image.encode()).hexdigest()}"


class Kubelets:
    """One thread watches the pods, and another does all writes, in order."""

    def __init__(self, plane: Plane, count: int) -> None:
        self.plane = plane
        self.addresses: dict[str, str] = {}  # by node
        self.images: dict[str, set[str]] = {}  # likewise
        self.statuses: dict[str, Object] = {}  # by the UID of each pod that runs
        self.writer = concurrent.futures.ThreadPoolExecutor(1)
        self.chores: list[concurrent.futures.Future[None]] = []
        for number in range(count):
            self.register(number)
        threading.Thread(target=self.watch, daemon=True).start()

    def write(self, method: str, path: str, body: Object) -> Object:
        answer: Object = self.plane.request(method, f"{path}?fieldManager=kubelet", body)
        return answer

    def check(self) -> None:
        """Raises the error of a write that has failed."""
        while self.chores and self.chores[0].done():
            self.chores.pop(0).result()

    # --- nodes ---

    def register(self, number: int) -> None:
        address = f"172.31.{random.randrange(64)}.{10 + number}"
        name = f"ip-{address.replace('.', '-')}.eu-west-1.compute.internal"
        self.addresses[name], self.images[name] = address, set()
        labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux",
                  "kubernetes.io/arch": "amd64", "node.kubernetes.io/instance-type": "m6i.8xlarge",
                  "topology.kubernetes.io/zone": f"eu-west-1{'abc'[number % 3]}"}
        room = {"cpu": "32", "memory": "129900528Ki", "pods": "110", "ephemeral-storage": "200Gi"}
        node = self.write("POST", "/api/v1/nodes", {
            "metadata": {"name": name, "labels": labels},
            "spec": {"providerID": f"aws:///eu-west-1a/i-{secrets.token_hex(8)}"},
            "status": {"capacity": room, "allocatable": room, **self.node_status(name),
                       "addresses": [{"type": "InternalIP", "address": address},
                                     {"type": "Hostname", "address": name}],
                       "nodeInfo": {"machineID": secrets.token_hex(16), "bootID": str(uuid.uuid4()),
                                    "systemUUID": str(uuid.uuid4()), "kernelVersion": "6.12.40",
                                    "osImage": "Amazon Linux 2023", "kubeletVersion": "v1.34.3",
                                    "containerRuntimeVersion": "containerd://2.1.4",
                                    "operatingSystem": "linux", "architecture": "amd64"}}})
        owner = {"apiVersion": "v1", "kind": "Node", "name": name, "uid": node["metadata"]["uid"]}
        self.write("POST", LEASES, {"metadata": {"name": name, "ownerReferences": [owner]},
                                    "spec": {"holderIdentity": name, "leaseDurationSeconds": 40}})

    def node_status(self, name: str) -> Object:
        return {"images": [{"names": [by_digest(image), image], "sizeBytes": hash(image) % 10**9}
                           for image in sorted(self.images[name])],
                "conditions": [{"type": kind, "status": str(kind == "Ready"),
                                "lastHeartbeatTime": now(), "lastTransitionTime": now(),
                                "reason": f"Kubelet{reason}", "message": f"kubelet {message}"}
                               for kind, reason, message in HEALTH]}

    def renew_leases(self) -> None:
        for name in self.addresses:
            self.write("PATCH", f"{LEASES}/{name}", {"spec": {"renewTime": now(".%f")}})

    def report_nodes(self) -> None:
        for name in self.addresses:
            status = self.writer.submit(self.node_status, name).result()
            self.write("PATCH", f"/api/v1/nodes/{name}/status", {"status": status})

    # --- pods ---

    def watch(self) -> None:
        def give_up() -> None:
            raise Failure("the kubelets' watch of pods has ended")

        stopping = set()
        try:
            with self.plane.watch("/api/v1/pods?watch=1&fieldSelector=spec.nodeName!=") as watch:
                for event in map(json.loads, watch[0]):
                    pod, metadata = event["object"], event["object"]["metadata"]
                    if event["type"] == "ADDED":
                        self.chores.append(self.writer.submit(self.start, pod))
                    has_grace = metadata.get("deletionGracePeriodSeconds")  # or it is gone at once
                    if has_grace and metadata["uid"] not in stopping:
                        stopping.add(metadata["uid"])
                        self.chores.append(self.writer.submit(self.stop, pod))
        except OSError:
            pass  # as at the end of each recording
        self.chores.append(self.writer.submit(give_up))

    def event(self, pod: Object, container: Object, reason: str, message: str) -> None:
        metadata, node = pod["metadata"], pod["spec"]["nodeName"]
        subject = {key: metadata[key] for key in ("name", "namespace", "uid", "resourceVersion")}
        self.write("POST", f"/api/v1/namespaces/{metadata['namespace']}/events", {
            "metadata": {"name": f"{metadata['name']}.{time.time_ns():x}"}, "type": "Normal",
            "involvedObject": subject | {"apiVersion": "v1", "kind": "Pod",
                                         "fieldPath": f"spec.containers{{{container['name']}}}"},
            "reason": reason, "message": message, "count": 1, "firstTimestamp": now(),
            "lastTimestamp": now(), "source": {"component": "kubelet", "host": node},
            "reportingComponent": "kubelet", "reportingInstance": node})

    def run(self, pod: Object, container: Object) -> Object:
        """Returns what the container's status gains."""
        name, image = container["name"], container["image"]
        images = self.images[pod["spec"]["nodeName"]]
        message = f'Container image "{image}" already present on machine'
        if image not in images or container["imagePullPolicy"] == "Always":
            images.add(image)
            self.event(pod, container, "Pulling", f'Pulling image "{image}"')
            took = f"{random.uniform(1, 20):.3f}s"
            message = (f'Successfully pulled image "{image}" in {took} ({took} including waiting). '
                       f"Image size: {hash(image) % 10**9} bytes.")
        self.event(pod, container, "Pulled", message)
        self.event(pod, container, "Created", f"Created container: {name}")
        self.event(pod, container, "Started", f"Started container {name}")
        user = container.get("securityContext", {}).get("runAsUser", 999)
        return {"containerID": f"containerd://{secrets.token_hex(32)}", "imageID": by_digest(image),
                "state": {"running": {"startedAt": now()}}, "started": True,
                "resources": container.get("resources", {}),
                "allocatedResources": container.get("resources", {}).get("requests", {}),
                "user": {"linux": {"uid": user, "gid": user, "supplementalGroups": [user]}}}

    def report(self, pod: Object, status: Object) -> None:
        """Derives the conditions from the rest of the status, and writes it."""
        names = " ".join(each["name"] for each in status["containerStatuses"] if not each["ready"])
        why = {"reason": "ContainersNotReady",
               "message": f"containers with unready status: [{names}]"}
        if status["phase"] == "Succeeded":
            why = {"reason": "PodCompleted"}
        truths = {"PodReadyToStartContainers": "podIP" in status and status["phase"] != "Succeeded",
                  "Initialized": all(each["ready"] for each in status["initContainerStatuses"]),
                  "Ready": not names, "ContainersReady": not names, "PodScheduled": True}
        earlier = {(each["type"], each["status"]): each for each in status.get("conditions", [])}
        status["conditions"] = [earlier.get((kind, str(holds))) or {
            "type": kind, "status": str(holds), "lastTransitionTime": now(),
            "observedGeneration": 1, **(why if names and kind.endswith("Ready") else {})}
            for kind, holds in truths.items()]
        self.write("PATCH", f"{path_of(pod)}/status", {"status": status})

    def start(self, pod: Object) -> None:
        spec, host = pod["spec"], self.addresses[pod["spec"]["nodeName"]]
        inits = spec.get("initContainers", [])
        reason = "PodInitializing" if inits else "ContainerCreating"
        status = self.statuses[pod["metadata"]["uid"]] = {
            "phase": "Pending", "observedGeneration": 1, "startTime": now(), "hostIP": host,
            "hostIPs": [{"ip": host}],
            "initContainerStatuses": [waiting(each, reason) for each in inits],
            "containerStatuses": [waiting(each, reason) for each in spec["containers"]]}
        self.report(pod, status)
        address = f"100.{random.randrange(64, 68)}.{random.randrange(256)}.{random.randrange(255)}"
        address = host if spec.get("hostNetwork") else address
        status |= {"podIP": address, "podIPs": [{"ip": address}]}
        for container, state in zip(inits, status["initContainerStatuses"]):
            state |= self.run(pod, container)
            state |= ended(state) | {"ready": True}
            self.report(pod, status)
        for container, state in zip(spec["containers"], status["containerStatuses"]):
            state |= self.run(pod, container) | {"ready": "readinessProbe" not in container}
        status["phase"] = "Running"
        self.report(pod, status)
        for state in status["containerStatuses"]:
            if not state["ready"]:
                state["ready"] = True
                self.report(pod, status)

    def stop(self, pod: Object) -> None:
        status = self.statuses.pop(pod["metadata"]["uid"]) | {"phase": "Succeeded"}
        for container, state in zip(pod["spec"]["containers"], status["containerStatuses"]):
            self.event(pod, container, "Killing", f"Stopping container {container['name']}")
            state |= ended(state)
        self.report(pod, status)
        self.plane.request("DELETE", f"{path_of(pod)}?gracePeriodSeconds=0")


def path_of(pod: Object) -> str:
    return f"/api/v1/namespaces/{pod['metadata']['namespace']}/pods/{pod['metadata']['name']}"


def waiting(container: Object, reason: str) -> Object:
    mounts = [{"name": mount["name"], "mountPath": mount["mountPath"],
               **({"readOnly": True, "recursiveReadOnly": "Disabled"} if mount.get("readOnly")
                  else {})} for mount in container.get("volumeMounts", [])]
    return {"name": container["name"], "image": container["image"], "imageID": "", "ready": False,
            "started": False, "restartCount": 0, "state": {"waiting": {"reason": reason}},
            "volumeMounts": mounts}


def ended(state: Object) -> Object:
    return {"ready": False, "started": False, "state": {"terminated": {
        "exitCode": 0, "reason": "Completed", "containerID": state["containerID"],
        "startedAt": state["state"]["running"]["startedAt"], "finishedAt": now()}}}
