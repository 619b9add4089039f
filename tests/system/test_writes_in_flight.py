"""Writes and lease renewals that are under way when the leader dies succeed, each write once.

The leader is stopped first, so that the requests are surely under way. PINTLE_ETCD_3_5 and
PINTLE_ETCD_3_6 add those versions.
"""
import base64
import concurrent.futures
import json
import os
import unittest
import urllib.request

import test_mixed
from test_mixed import AGREE_S, PINTLE, Cluster, wait_for

OPTIONAL = [version for version in ("3.5", "3.6")
            if "PINTLE_ETCD_" + version.replace(".", "_") in os.environ]
WRITERS = 4


def call(member, path, **body):
    url = f"{member.client_url}/v3/{path}"
    with urllib.request.urlopen(url, json.dumps(body).encode(), timeout=60) as reply:
        return json.load(reply)


def encoded(text):
    return base64.b64encode(text.encode()).decode()


class InFlight(unittest.TestCase):
    def cluster(self, *programs):
        cluster = Cluster(len(programs), programs=list(programs))
        self.addCleanup(cluster.close)
        return cluster.start()

    def elect(self, cluster, member):
        if cluster.leader() is not member:
            cluster.move_leader(member)
            wait_for(lambda: cluster.leader() is member, f"{member.name} leads", AGREE_S)

    def kill(self, cluster, leader, origin):
        """Requests wait at `origin` for the stopped `leader`, which then dies."""
        self.elect(cluster, leader)
        lease = call(origin, "lease/grant", TTL=600)["ID"]
        keys = [encoded(f"{leader.name}/{i}") for i in range(WRITERS)]
        leader.pause()
        with concurrent.futures.ThreadPoolExecutor(WRITERS + 1) as pool:
            renewal = pool.submit(call, origin, "lease/keepalive", ID=lease)
            puts = [pool.submit(call, origin, "kv/put", key=key) for key in keys]
            wait_for(lambda: all(put.done() for put in puts) or
                     origin.metric("etcd_server_proposals_pending") >= WRITERS,
                     "the puts are proposed", AGREE_S)
            leader.kill()
            for put in puts:
                put.result()
            self.assertEqual(renewal.result()["result"]["TTL"], "600")
        leader.start()
        cluster.leader()
        self.assert_applied_once(cluster, origin, keys)

    def assert_applied_once(self, cluster, origin, keys):
        cluster.retried("put", "after", "all")
        cluster.check_hashes()
        versions = [call(origin, "kv/range", key=key)["kvs"][0]["version"] for key in keys]
        self.assertEqual(versions, ["1"] * len(keys))
        cluster.check_logs()

    def depose(self, cluster, leader, origin):
        """The old leader wakes up with the first copies in its socket, and is elected again."""
        self.elect(cluster, leader)
        keys = [encoded(f"deposed/{i}") for i in range(WRITERS)]
        leader.pause()
        with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(lambda key: call(origin, "kv/put", key=key), keys))
        leader.resume()
        self.elect(cluster, leader)
        self.assert_applied_once(cluster, origin, keys)

    def with_etcd(self, version):
        cluster = self.cluster(test_mixed.etcd(version), PINTLE, PINTLE)
        etcd, origin, other = cluster.members
        self.kill(cluster, etcd, origin)
        self.depose(cluster, etcd, origin)
        self.kill(cluster, other, origin)

    def test_pintle(self):
        cluster = self.cluster(PINTLE, PINTLE, PINTLE)
        leader = cluster.leader()
        origin = cluster.followers()[0]
        self.kill(cluster, leader, origin)
        self.depose(cluster, leader, origin)

    def test_etcd_3_4_as_leader_and_follower(self):
        self.with_etcd("3.4")

    def test_etcd_3_7_as_leader_and_follower(self):
        self.with_etcd("3.7")


for _version in OPTIONAL:
    setattr(InFlight, f"test_etcd_{_version.replace('.', '_')}_as_leader_and_follower",
            lambda self, version=_version: self.with_etcd(version))

if __name__ == "__main__":
    unittest.main()
