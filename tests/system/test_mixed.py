"""Clusters of etcd and Pintle members: one joins the other's cluster, members are replaced one by one, there and back again.

The etcds are those that tests/oracle/run can have; without any, the tests are skipped.
"""
import importlib.machinery
import importlib.util
import json
import os
import sys
import time
import unittest
import urllib.error
import urllib.request

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(ROOT, "tests", "cluster"))
import harness  # noqa: E402
from harness import AGREE_S, Cluster, Workload, wait_for  # noqa: E402
from raw_http2 import Connection, message  # noqa: E402
from wire import field  # noqa: E402

PINTLE = harness.SERVER


def oracle_script():
    loader = importlib.machinery.SourceFileLoader("oracle_run", os.path.join(ROOT, "tests", "oracle", "run"))
    module = importlib.util.module_from_spec(importlib.util.spec_from_loader("oracle_run", loader))
    loader.exec_module(module)
    return module


def etcd(version):
    """The etcd of that version, or a skipped test."""
    named = os.environ.get("PINTLE_ETCD_" + version.replace(".", "_"))
    script = oracle_script()
    program = named or {"3.4": script.fetch_package, "3.7": script.build_module}[version](harness.BINARY_DIR)
    if program is None:
        raise unittest.SkipTest("no etcd %s to be had here" % version)
    return program


class Mixed(unittest.TestCase):
    def cluster(self, programs, most=None, flags=()):
        cluster = Cluster(len(programs), most, programs=programs + [PINTLE] * ((most or len(programs)) - len(programs)),
                          flags=flags)
        self.addCleanup(cluster.close)
        self.addCleanup(self.show_logs, cluster)
        return cluster.start()

    def show_logs(self, cluster):
        result = self._outcome.result
        if any(test is self for test, _ in result.errors + result.failures):
            for m in cluster.all:
                if os.path.exists(m.log_path):
                    print("--- %s, %s\n%s" % (m.name, m.program, "\n".join(
                        line[:300] for line in m.log().splitlines()[-15:])), flush=True)

    def load(self, cluster, **options):
        load = Workload(cluster, rate=150, **options)
        self.addCleanup(load.__exit__, None, None, None)
        return load

    def judge(self, cluster, load):
        counts = load.finish()
        self.assertEqual(counts["undecided"], 0)
        self.assertGreater(counts["ok"], 30)
        cluster.check_hashes()
        cluster.check_logs()

    def everyone_leads(self, cluster):
        for m in cluster.members:
            if cluster.leader() is not m:
                cluster.move_leader(m)
                wait_for(lambda m=m: cluster.leader() is m, "%s leads" % m.name, AGREE_S)
            cluster.retried("put", "led-by", m.name)
            cluster.check_hashes()

    def replace(self, cluster, member, program):
        """The documented way: remove, empty directory, add, start as existing."""
        cluster.remove(member)
        member.stop()
        cluster.add(member, program=program)
        cluster.leader()
        cluster.wait_caught_up(member)

    def began_together(self, version):
        """Both kinds from the first moment, under load, with deaths; each of them leads."""
        other = etcd(version)
        cluster = self.cluster([other, PINTLE, other])
        load = self.load(cluster, leases=1)
        self.everyone_leads(cluster)
        for m in cluster.members:
            m.kill()
            cluster.leader()
            m.start()
            cluster.leader()
            cluster.wait_caught_up(m)
        self.judge(cluster, load)

    def there_and_back(self, version, keep=0):
        """`keep`: members that stay what they are. When the last old etcd is gone the cluster's version goes up, and none may return."""
        other = etcd(version)
        cluster = self.cluster([other] * 3)
        load = self.load(cluster)
        time.sleep(0.5)
        replaced = list(cluster.members)[keep:]
        for program in (PINTLE, other):
            for m in replaced:
                self.replace(cluster, m, program)
                cluster.check_hashes()
        self.judge(cluster, load)

    def put_many(self, cluster, n):
        endpoint = cluster.members[0].endpoint
        done = harness.subprocess.run(
            [os.path.join(harness.BINARY_DIR, "bin", "pintle-bench"), "load", "--endpoint", endpoint,
             "--requests", str(n), "--keys", "2000", "--value-bytes", "32", "--depth", "128"],
            capture_output=True, text=True, timeout=300, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def by_snapshot(self, version, source, joiner):
        """A joiner that needs a snapshot from the other kind: the log is gone."""
        other = etcd(version)
        program = {"etcd": other, "pintle": PINTLE}
        # The newer etcd has no such flag and this as its default.
        flags = ["--snapshot-count=10000"] if version == "3.4" else []
        # A cluster founded without an etcd is of a version that an older etcd must not join.
        founders = [program[source]] * 3 if source == "etcd" else [other, PINTLE, PINTLE]
        cluster = self.cluster(founders, most=4, flags=flags)
        if cluster.leader().program != program[source]:
            cluster.move_leader([m for m in cluster.members if m.program == program[source]][0])
            wait_for(lambda: cluster.leader().program == program[source], "the new leader", AGREE_S)
        gone = "http://127.0.0.1:%d" % harness.free_ports(1)[0]
        cluster.retried("member", "add", "gone", "--learner", "--peer-urls=" + gone,
                        enough="Peer URLs already exists")
        gone_id = cluster.member_id(gone)
        cluster.retried("member", "remove", "%x" % gone_id, enough="member not found")
        self.put_many(cluster, 30000)
        fourth = cluster.all[3]
        cluster.add(fourth, program=program[joiner])

        def serves():
            # An etcd 3.7 takes no proposal, not even its own name, until it has applied an entry behind its snapshot.
            self.put_many(cluster, 1)
            return fourth.status() is not None
        wait_for(serves, "the joiner", AGREE_S)
        cluster.leader()
        cluster.wait_caught_up(fourth)
        self.assertGreaterEqual(fourth.metric(r"etcd_network_snapshot_receive_success\S*"), 1)
        cluster.check_hashes()
        stream = urllib.request.Request(
            "%s/raft/stream/message/%x" % (fourth.peer_url, gone_id),
            headers={"X-Etcd-Cluster-ID": "%x" % fourth.status()["header"]["cluster_id"],
                     "X-Server-Version": version + ".0"})
        with self.assertRaisesRegex(urllib.error.HTTPError, "410"):  # it knows who was removed
            urllib.request.urlopen(stream, timeout=30)

    def undecided(self, programs):
        """The founders start in this order, the last one late. One more never starts, so the
        cluster's version stays 3.0.0."""
        cluster = Cluster(len(programs) + 1, programs=programs + [PINTLE])
        self.addCleanup(cluster.close)
        self.addCleanup(self.show_logs, cluster)
        cluster.members.pop()
        for m in cluster.members[:-1]:
            m.start()
        cluster.leader()
        wait_for(lambda: 'cluster_version="3.0' in cluster.members[0].metrics(), "version 3.0", AGREE_S)
        cluster.members[-1].start()
        cluster.leader()
        cluster.retried("put", "key", "value")
        cluster.check_hashes()
        for m in cluster.members:
            listed = cluster.json("member", "list", endpoints=[m])["members"]
            self.assertCountEqual([url for x in listed for url in x.get("clientURLs", [])],
                                  [x.client_url for x in cluster.members])
        cluster.check_logs()

    def test_pintle_founds_late_with_etcd_3_4(self):
        self.undecided([etcd("3.4")] * 3 + [PINTLE])

    def test_etcd_3_4_founds_late(self):
        self.undecided([PINTLE] * 3 + [etcd("3.4")])

    def test_etcd_3_7_founds_late(self):
        self.undecided([PINTLE] * 3 + [etcd("3.7")])

    def test_newer_requests_do_not_harm_etcd_3_4(self):
        cluster = self.cluster([PINTLE, PINTLE, etcd("3.4")])
        ours, _, old = cluster.members
        wait_for(lambda: 'cluster_version="3.4' in ours.metrics(), "version 3.4", AGREE_S)

        def call(member, path, **body):
            url = member.client_url + "/v3/" + path
            with urllib.request.urlopen(url, json.dumps(body).encode(), timeout=30) as reply:
                return json.load(reply)
        with self.assertRaisesRegex(urllib.error.HTTPError, "400"):
            call(ours, "maintenance/downgrade", action="ENABLE", version="3.3")
        self.assertNotIn("enabled", call(ours, "auth/status"))
        call(ours, "auth/user/add", name="root", password="secret")
        call(old, "auth/user/add", name="changed", password="before")
        call(ours, "auth/user/changepw", name="changed", password="secret")
        call(ours, "auth/role/add", name="root")
        call(ours, "auth/user/grant", user="root", role="root")
        call(old, "auth/enable")
        status = call(ours, "auth/status")
        self.assertEqual((status["enabled"], status["authRevision"]), (True, "6"))
        for name in ("root", "changed"):
            self.assertIn("token", call(ours, "auth/authenticate", name=name, password="secret"))
            with self.assertRaisesRegex(urllib.error.HTTPError, "400"):
                call(old, "auth/authenticate", name=name, password="")
        cluster.check_logs()

    def odd_encodings(self, version):
        """Each request leaves as many keys on etcd as on Pintle."""
        cluster = self.cluster([PINTLE, PINTLE, etcd(version)])
        port = int(cluster.members[0].client_url.rpartition(":")[2])
        delete = field(1, "a") + field(2, "")
        txn = field(2, field(3, delete))
        holds_a = field(2, 3) + field(3, "a") + field(7, "a") + field(64, "")
        many_reads = field(3, field(4, field(2, field(1, field(1, "unread key"))) * 50)) * 30
        one, both = field(3, field(1, "a")), field(3, field(1, "a") + field(2, "z"))
        for name, method, request, n_left in [
                ("an empty end", "DeleteRange", delete, 1),
                ("after another end", "DeleteRange", field(2, "z") + delete, 1),
                ("in a txn", "Txn", txn, 1),
                ("in a nested txn", "Txn", field(2, field(4, txn)), 1),
                ("in a txn that a worker decodes", "Txn", txn + many_reads, 1),
                ("in a comparison", "Txn", field(1, holds_a) + field(2, one), 1),
                ("two requests in one op", "Txn", field(2, both + one), 1),
                ("bytes for a put's bool", "Put", field(1, "c") + field(4, "x"), 3),
                ("bytes for a compaction's bool", "Compact", field(1, 2) + field(2, "x"), 3)]:
            with self.subTest(name), Connection(port) as c:
                for key in "ab":
                    cluster.retried("put", key, key)
                reply = c.call("/etcdserverpb.KV/" + method, message(request))
                self.assertEqual(reply.status(), (0, ""))
                for m in cluster.members:
                    left = cluster.json("get", "a", "z", endpoints=[m])
                    self.assertEqual(left.get("count"), n_left, m.program)

    def test_odd_encodings_with_etcd_3_4(self):
        self.odd_encodings("3.4")

    def test_odd_encodings_with_etcd_3_7(self):
        self.odd_encodings("3.7")

    def test_began_together_with_etcd_3_4(self):
        self.began_together("3.4")

    def test_began_together_with_etcd_3_7(self):
        self.began_together("3.7")

    def test_there_and_back_with_etcd_3_4(self):
        self.there_and_back("3.4", keep=1)

    def test_there_and_back_with_etcd_3_7(self):
        self.there_and_back("3.7")

    def test_pintle_takes_a_snapshot_from_etcd_3_4(self):
        self.by_snapshot("3.4", "etcd", "pintle")

    def test_pintle_takes_a_snapshot_from_etcd_3_7(self):
        self.by_snapshot("3.7", "etcd", "pintle")

    def test_etcd_3_4_takes_a_snapshot_from_pintle(self):
        self.by_snapshot("3.4", "pintle", "etcd")

    def test_etcd_3_7_takes_a_snapshot_from_pintle(self):
        self.by_snapshot("3.7", "pintle", "etcd")


if __name__ == "__main__":
    unittest.main(verbosity=2)
