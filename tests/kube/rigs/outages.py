"""What the quick failover does to a cluster of lan.py, as a user of the API sees it."""
import http.client
import json
import re
import threading

from rigs.harness import wait_for, wait_to_pass
from rigs.node_host import DEFAULT, condition

NODES, PODS = "/api/v1/nodes", f"{DEFAULT}/pods"
SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"


def items(server, path):
    status, answer = server.call("GET", path)
    assert status == 200, answer
    return answer["items"]


def verdict(node):
    """"suspect", "lost" or None."""
    return next((taint["value"] for taint in node["spec"].get("taints", [])
                 if taint["key"] == "pintle/silent"), None)


def verdicts(server):
    return {node["metadata"]["name"]: verdict(node)
            for node in items(server, NODES) if verdict(node)}


def pods_of(server, app):
    return items(server, f"{PODS}?labelSelector=app%3D{app}")


def ready_on(server, app):
    """The node of each ready pod that is not being deleted."""
    return sorted(pod["spec"]["nodeName"] for pod in pods_of(server, app) if
                  condition(pod, "Ready") == "True" and "deletionTimestamp" not in pod["metadata"])


def endpoints_on(server, service):
    """The node of each ready endpoint."""
    slices = items(server, f"{SLICES}?labelSelector=kubernetes.io/service-name%3D{service}")
    return sorted(endpoint["nodeName"] for one in slices for endpoint in one.get("endpoints") or []
                  if endpoint["conditions"]["ready"])


def metric(server, series):
    status, page = server.call("GET", "/metrics")
    found = status == 200 and re.search(rf"(?m)^{re.escape(series)} (\S+)$", page.decode())
    assert found, f"{server.name} has no {series}"
    return float(found[1])


def await_cover(servers, nodes):
    """Waits until each server would notice the death of each node."""
    def check():
        for server in servers:
            answering = metric(server, 'pintle_failover_nodes{state="answering"}')
            assert answering == len(nodes), f"{server.name} hears {answering} nodes"
            assert not metric(server, "pintle_failover_held"), f"{server.name} holds back"

    wait_to_pass(check, "probes of all nodes")


def await_rest(server, app, nodes):
    """Waits for no taint, and no surplus pod. Then it moves pods until each node has one."""
    names = sorted(node.name for node in nodes)

    def is_calm():
        assert not verdicts(server), verdicts(server)
        assert server.ready() == names, server.ready()
        assert len(pods_of(server, app)) == len(ready_on(server, app)) == len(names)
        assert endpoints_on(server, app) == ready_on(server, app)

    for _ in names:
        wait_to_pass(is_calm, f"{app} at rest")
        places = ready_on(server, app)
        if places == names:
            return
        twin = next(pod for pod in pods_of(server, app)
                    if places.count(pod["spec"]["nodeName"]) > 1)
        server.api.ok("DELETE", f"{PODS}/{twin['metadata']['name']}")
    raise AssertionError(f"the pods of {app} do not spread: {places}")


class History:
    """Every state of the objects at a path from now on, from whichever server answers."""

    def __init__(self, servers, path):
        self.servers, self.path, self.states, self.stopping = servers, path, [], False
        self.version = self.list(servers[0].api)
        self.thread = threading.Thread(target=self.follow, daemon=True)
        self.thread.start()

    def list(self, api):
        answer = api.ok("GET", self.path)
        self.states += answer["items"]
        return answer["metadata"]["resourceVersion"]

    def watch(self, api):
        query = f"watch=1&timeoutSeconds=3&allowWatchBookmarks=1&resourceVersion={self.version}"
        with api.open("GET", f"{self.path}?{query}") as stream:
            assert stream.status == 200
            for event in map(json.loads, stream):
                if event["type"] == "ERROR":
                    self.version = self.list(api)
                    return
                self.version = event["object"]["metadata"]["resourceVersion"]
                if event["type"] != "BOOKMARK":
                    self.states.append(event["object"])

    def follow(self):
        pause = threading.Event()
        while not self.stopping:
            for server in self.servers:
                try:
                    self.stopping or self.watch(server.api)
                except (AssertionError, OSError, ValueError, http.client.HTTPException):
                    pause.wait(0.2)

    def stop(self):
        self.stopping = True
        self.thread.join()

    def catch_up(self, server):
        """Returns the states, once they include all that the server has now."""
        def versions(objects):
            return {one["metadata"]["resourceVersion"] for one in objects}

        wait_for(lambda: versions(items(server, self.path)) <= versions(list(self.states)),
                 f"the history of {self.path}", despite=AssertionError, pause_max_s=0.5)
        return list(self.states)
