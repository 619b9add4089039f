"""The store's chart on three nodes, under a checked load and random faults, for PINTLE_SECONDS.

Each fault begins once all members are ready again. Nothing but the chart repairs the store.
"""
import base64
import collections
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import random
import re
import sys
import threading
import time

import addon
import chart
import store_images
from rigs.harness import SEED, wait_for
from rigs.node_host import DEFAULT
from rigs.workloads import socket_in

SECONDS = int(os.environ.get("PINTLE_SECONDS", 1800))
MEMBERS = "store-0", "store-1", "store-2"
CALL_S, PAUSE_S = 10, 0.4
VALUES = "--set livenessSeconds=30"


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def report(text):
    print(time.strftime("%T"), text, file=sys.__stderr__, flush=True)


class Faults(chart.TestCase):

    def look_up(self, target):
        if target in MEMBERS:
            return self.server.get(f"{DEFAULT}/pods/{target}").get("status", {}).get("podIP")
        return self.server.get(f"{DEFAULT}/services/store").get("spec", {}).get("clusterIP")

    def ask(self, target, port, path, body=None):
        """The body of a successful answer from a pod or the Service, or else None."""
        link = http.client.HTTPConnection("store")
        link.sock = socket_in(self.server)
        with contextlib.closing(link), contextlib.suppress(OSError, http.client.HTTPException):
            if address := self.addresses.get(target):
                link.sock.settimeout(CALL_S)
                link.sock.connect((address, port))
                link.request("POST" if body else "GET", path, body and json.dumps(body),
                             self.login)
                if (response := link.getresponse()).status == 200:
                    return response.read().decode()
        self.addresses[target] = self.look_up(target)
        return None

    def write(self, target):
        """Each write also reads the last acknowledged one, which a second cluster would lack."""
        for number in itertools.count():
            if self.ended.wait(PAUSE_S):
                return
            key, before = encoded(f"load/{target}/{number}"), self.written[-1:]
            text = self.ask(target, 2379, "/v3/kv/txn", {"success": [
                {"request_put": {"key": key, "value": key}},
                *({"request_range": {"key": old}} for old, _ in before)]})
            if not text:
                self.unanswered[target] += 1
                continue
            answer = json.loads(text)
            self.assertEqual([(kv["value"], kv["mod_revision"]) for each in answer["responses"][1:]
                              for kv in each["response_range"].get("kvs", [])], before, target)
            self.written.append((key, answer["header"]["revision"]))

    def check(self):
        """Every member has every acknowledged write at its revision, and the first history."""
        self.await_members()
        count = len(self.written)
        self.wait(lambda: len(self.written) > count + 10, "further writes")
        written, keys = set(self.written), {"key": encoded("load/"), "range_end": encoded("load0")}
        for name in MEMBERS:
            text = self.wait(lambda: self.ask(name, 2379, "/v3/kv/range", keys), f"{name}'s keys")
            stored = {(kv["value"], kv["mod_revision"]) for kv in json.loads(text).get("kvs", [])}
            self.assertEqual(written - stored, set(), name)
            metrics = self.wait(lambda: self.ask(name, 2381, "/metrics"), f"{name}'s metrics")
            self.histories.add(re.search(r"(?m)^pintle_history_info.* 1$", metrics)[0])
        self.assertEqual(len(self.histories), 1, self.histories)
        events = self.server.api.ok("GET", f"{DEFAULT}/events?fieldSelector=reason%3DKilling")
        self.assertEqual([each for each in events["items"] if "probe" in each["message"]], [])

    def delete_pod(self, name):
        self.sh(f"kubectl delete pod {name}")

    def force_pod(self, name):
        self.sh(f"kubectl delete pod {name} --force")

    def delete_claim(self, name):
        """Returns once the new claim has a node. If the other pods went before that, it could
        take one of theirs, which needs a person: see "Replace a volume" in docs/chart.md."""
        self.sh(f"kubectl delete pvc/data-{name} pod/{name}")
        claim = f"{DEFAULT}/persistentvolumeclaims/data-{name}"
        wait_for(lambda: self.server.get(claim)["spec"]["volumeName"], "a volume", despite=KeyError)

    def delete_claim_and_all_pods(self, name):
        self.delete_claim(name)
        self.sh("kubectl delete pods --all")

    def cut_power(self, name):
        """Deletes that pod's Node. The others serve meanwhile."""
        pod = self.server.api.ok("GET", f"{DEFAULT}/pods/{name}")
        host = next(host for host in self.hosts if host.name == pod["spec"]["nodeName"])
        host.power_off()
        count = len(self.written)
        self.sh(f"kubectl delete node {host.name}")
        self.wait(lambda: len(self.written) > count + 10, "writes without the node")
        return host

    def delete_node(self, name):
        self.cut_power(name).power_on()

    def replace_node(self, name):
        """The claim goes with the node, because its volume is local."""
        self.server.kube(f"remove {self.cut_power(name).name}")
        self.sh(f"kubectl delete pvc data-{name} --wait=false")
        host = self.host(f"n{len(self.hosts)}", pods=True)
        host.up(self.server.invite())
        store_images.give(host, "pintle")

    def upgrade(self, _):
        self.sh(f"helm upgrade store {chart.CHART} {VALUES} --wait "
                f"--set-string podAnnotations.round={len(self.written)}\n"
                "kubectl rollout status statefulset/store")

    def reinstall_during_a_repair(self, name):
        self.delete_claim(name)
        self.sh("helm uninstall store --wait --cascade=foreground\n"
                f"helm install store {chart.CHART} {VALUES}")

    def faults(self):
        kinds = [self.delete_pod, self.force_pod, self.delete_claim, self.delete_claim_and_all_pods,
                 self.delete_node, self.replace_node, self.upgrade, self.reinstall_during_a_repair]
        while True:
            yield from random.sample(kinds, len(kinds))

    def install(self):
        server, *workers = self.default_cluster("bcd")
        self.administer(server)
        self.restrict()
        for host in workers:
            store_images.give(host, "pintle")
        self.sh(f"kubectl cordon {server.name}; helm install store {chart.CHART} {VALUES}")
        self.await_members()

    def log_in(self):
        """The one token has to outlive every fault."""
        self.login, root = {}, {"name": "root", "password": self.password()}
        text = self.wait(lambda: self.ask("service", 2379, "/v3/auth/authenticate", root), "login")
        self.login = {"Authorization": json.loads(text)["token"]}

    def test_no_write_is_lost_and_no_second_cluster_serves(self):
        self.install()
        self.addresses, self.written, self.histories = {}, [], set()
        self.log_in()
        self.ended, self.unanswered, done = threading.Event(), collections.Counter(), []
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(len(MEMBERS) + 1))
        self.addCleanup(self.ended.set)
        writers = [pool.submit(self.write, target) for target in (*MEMBERS, "service")]
        self.check()
        end = time.monotonic() + SECONDS
        for fault in self.faults():
            if time.monotonic() > end or any(writer.done() for writer in writers):
                break
            name = random.choice(MEMBERS)
            report(f"{len(self.written)} writes; {fault.__name__} {name}")
            fault(name)
            self.check()
            done.append(fault.__name__)
        self.ended.set()
        for writer in writers:
            writer.result()
        report(f"seed {SEED}: {len(self.written)} writes, unanswered {dict(self.unanswered)}, "
               f"faults {dict(collections.Counter(done))}")


if __name__ == "__main__":
    addon.main()
