"""The host that leads store, controllers and scheduler is killed while pods are being created.

PINTLE_KILLS sets the number of kills. The time until a new pod is scheduled is only printed.
"""
import json
import os
import time
import unittest

from rigs.harness import Plane, wait_for
from rigs.hosts import start_three

KILLS = int(os.environ.get("PINTLE_KILLS", "1"))
REPLICAS = 60
PODS = "/api/v1/namespaces/default/pods"
APPS = "/apis/apps/v1/namespaces/default"
POD_SPEC = {"containers": [{"name": "c", "image": "app"}], "tolerations": [{"operator": "Exists"}]}


def create(api, path, name, **fields):
    body = {"metadata": {"name": name}, **fields}
    wait_for(lambda: api.call("POST", path, body)[0] in (201, 409), f"the creation of {name}")


def deploy(api, name, replicas):
    labels = {"app": name}
    create(api, f"{APPS}/deployments", name, spec={
        "replicas": replicas, "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": POD_SPEC}})


def await_scheduled(api, name, count):
    path = f"{PODS}?labelSelector=app={name}&fieldSelector=spec.nodeName=n1"
    wait_for(lambda: len(api.call("GET", path)[1].get("items", [])) >= count, f"pods of {name}")


class LeaderDeath(unittest.TestCase):
    def kill_leader(self, hosts, turn):
        leader = wait_for(lambda: next(filter(lambda h: h.leads_store(), hosts), None), "a leader")
        api = next(host.api for host in hosts if host is not leader)
        start = api.ok("GET", PODS)["metadata"]["resourceVersion"]
        history = f"{PODS}?watch=1&resourceVersion={start}"
        with api.open("GET", history) as stream:
            deploy(api, f"before{turn}", REPLICAS)
            for _ in range(REPLICAS // 10):
                stream.readline()
            killed_at = time.monotonic()
            leader.process.kill()
        deploy(api, f"after{turn}", 1)
        await_scheduled(api, f"after{turn}", 1)
        print(f"a new pod was scheduled {time.monotonic() - killed_at:.2f} s after the kill")
        await_scheduled(api, f"before{turn}", REPLICAS)
        leader.start().await_ready()

        create(api, PODS, f"last{turn}", spec=POD_SPEC)
        kinds = []
        with api.open("GET", history) as stream:
            for event in map(json.loads, stream):
                if event["object"]["metadata"]["name"] == f"last{turn}":
                    break
                kinds.append(event["type"])
        self.assertEqual((kinds.count("ADDED"), kinds.count("DELETED")), (REPLICAS + 1, 0))

    def test_pods_are_scheduled_again_and_nothing_is_created_twice(self):
        with Plane(members=0, serve=False) as plane:
            hosts = start_three(plane, flags=())
            api = hosts[0].api
            create(api, "/api/v1/nodes", "n1", status={"capacity": {"pods": "1M"}})
            deploy(api, "first", 1)
            await_scheduled(api, "first", 1)
            for turn in range(KILLS):
                self.kill_leader(hosts, turn)
            self.assertEqual(len(api.ok("GET", f"{APPS}/replicasets")["items"]), 1 + 2 * KILLS)


if __name__ == "__main__":
    unittest.main()
