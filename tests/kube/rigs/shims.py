"""Which of containerd's shims serve the pods of a Host of lan.py."""
import os

STATE = "/run/pintle-kube/containerd"
TASKS = f"{STATE}/io.containerd.runtime.v2.task/k8s.io"


def container(pod):
    return pod.status["containerStatuses"][0]


def task_file(pod, name):
    folder = container(pod)["containerID"].rpartition("/")[2]
    return (pod.node or pod.server).sh(f"cat {TASKS}/{folder}/{name}")


def shim(pod):
    """Its process ID on the pod's host."""
    return int((pod.node or pod.server).sh(f"ps -o ppid= -p {task_file(pod, 'init.pid')}"))


def program(pod):
    return os.path.basename(task_file(pod, "runtime")) or "runc"


def is_set_to_share(host):
    return "shared-shims" in host.sh(f"cat {STATE}/config.toml")


def are_shared(host):
    """Whether two sandboxes have the same parent."""
    parents = host.sh("ps -o ppid= -C pause", None).split()
    return len(set(parents)) < len(parents)
