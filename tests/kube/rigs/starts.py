"""What the tests of routes share: the ways to start a command, and pages that must exist."""
import os
import pathlib
import re
import tempfile

from rigs.harness import BINARY_DIR, PINTLE_KUBE
from fixtures.routes import commands_in_help, programs_below

PINTLE_NODE = f"{BINARY_DIR}/bin/pintle-node"
CONTROL = ["/healthz", "/livez/ping", "/readyz/shutdown", "/metrics", "/metrics/slis", "/configz",
           "/flagz", "/statusz"]
SCHEDULER = [*CONTROL, "/metrics/resources"]
API = ["/readyz/etcd", "/metrics", "/metrics/slis", "/flagz", "/openapi/v3/apis/apps/v1",
       "/debug/api_priority_and_fairness/dump_queues", "/api/v1/namespaces/default/status",
       "/apis/apps/v1/namespaces/default/deployments"]
SERVER = [*API, "/metrics/store", "/pintle/v1/ca", "/pintle/v1/status"]
STORE = ["/health", "/metrics", "/version"]
PEER = ["/members"]
KUBELET = ["/healthz", "/pods", "/stats/summary", "/metrics", "/metrics/cadvisor", "/metrics/slis"]
# The default ports, which only a test with a network of its own can use.
SERVER_PORTS = {6443: SERVER, 2379: STORE, 2380: PEER, 10257: CONTROL, 10259: SCHEDULER}
KUBELET_PORTS = {10250: [*KUBELET, "/configz"], 10248: ["/healthz"]}
PROXY_PORTS = {10249: ["/metrics", "/proxyMode"], 10256: ["/healthz", "/livez"]}
NODE_PORTS = {**KUBELET_PORTS, **PROXY_PORTS, 53: []}


def certificates_in(data_dir):
    """Those of the administrator and of the store, whose ports have another CA."""
    return [f"{data_dir}/pki/admin", f"{data_dir}/pki/store"]


def token_of_pod_dns(pid):
    """The node below this process has a port for its name server, which needs this token."""
    for program in programs_below(pid):
        environment = pathlib.Path(f"/proc/{program}/environ").read_bytes()
        if found := re.search(rb"PINTLE_NODE_TOKEN=(\w+)", environment):
            return found[1].decode()
    return None


def ways_to_start(command, folder):
    """Each program that has the command, by its own name and by a link with upstream's name."""
    name = {"dns": "coredns", "kubelet": "kubelet"}.get(command, f"kube-{command}")
    for program in PINTLE_KUBE, PINTLE_NODE:
        if command in commands_in_help(program):
            link = f"{tempfile.mkdtemp(dir=folder)}/{name}"
            os.symlink(program, link)
            yield [program, command]
            yield [link]
