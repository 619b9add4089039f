"""What operators and clients see of a member that half works."""
import http.client
import json
import math
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import grpc

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "bench")]
from faults import lab  # noqa: E402
from fixtures import BINARY_DIR, PINTLE, SKIPPED, b64, wait_for  # noqa: E402

SERVING, NOT_SERVING = b"\x08\x01", b"\x08\x02"
REFUSAL = "there is no connection available"
UNAVAILABLE = 14
LARGE = b64("x" * 3000)


def fetch(member, path, body=None, headers=None):
    link = http.client.HTTPConnection(member.address, 2379, timeout=60)
    link.request("GET" if body is None else "POST", path, body and json.dumps(body), headers or {})
    return link.getresponse()


def put(member, value=b64("v"), timeout_s=2):
    return member.call("kv/put", timeout_s, key=b64("key"), value=value)


def ctl(members, *words):
    return subprocess.run([f"{BINARY_DIR}/bin/pintlectl", "--command-timeout=60s",
                           "--endpoints=" + ",".join(m.url for m in members), *words],
                          capture_output=True, text=True, env=lab.environment())


def unfit_for(member):
    return [line.split('"')[1] for line in fetch(member, "/metrics").read().decode().splitlines()
            if line.startswith("pintle_member_unfit{") and line.endswith(" 1")]


def leads(member):
    status = member.status()
    return bool(status) and status.get("leader") == status["header"]["member_id"]


def open_watch(member):
    reply = fetch(member, "/v3/watch", {"create_request": {"key": b64("key")}},
                  {"Grpc-Metadata-hasleader": "true"})
    reply.readline()
    return reply


class Gray(unittest.TestCase):
    def start(self, *flags, **options):
        home = self.enterContext(tempfile.TemporaryDirectory(prefix="pintle-gray-"))
        self.lab = lab.Lab([PINTLE, *flags], 3, Path(home), **options)
        for member in self.lab.members:
            self.addCleanup(member.kill)
        for member in self.lab.members:
            wait_for(lambda: put(member), "a first write")
        return self.lab.leader_first()

    def test_a_member_with_a_hung_disk_sends_its_clients_away(self):
        leader, victim, other = self.start(slow_disks=True)
        lease = leader.call("lease/grant", 30, TTL=600)["ID"]
        channel = grpc.insecure_channel(f"{victim.address}:2379", [("grpc.enable_http_proxy", 0)])
        health = channel.unary_stream("/grpc.health.v1.Health/Watch")(b"", timeout=120)
        self.assertEqual(next(health), SERVING)
        watch = open_watch(victim)

        victim.disk.sync_s = math.inf
        for _ in range(600):  # more than the leader sends without an answer
            self.assertTrue(put(leader, timeout_s=30))
        self.assertEqual(next(health), NOT_SERVING)
        self.assertIn("no leader", watch.read().decode())
        wait_for(lambda: unfit_for(victim) == ["disk"], "the metric")
        ready = fetch(victim, "/readyz")
        self.assertEqual(ready.status, 503)
        self.assertIn("this member is unfit: its disk hangs", ready.read().decode())
        self.assertIn("this member is unfit: its disk hangs", victim.status()["errors"])

        refused = fetch(victim, "/v3/kv/put", {"key": b64("refused")})
        self.assertEqual(json.load(refused)["message"], REFUSAL)
        self.assertEqual(ctl([victim, other], "put", "moved", "on").stdout, "OK\n")

        self.assertEqual(fetch(victim, "/livez").status, 200)
        self.assertIn("kvs", victim.call("kv/range", 30, key=b64("key"), serializable=True))
        self.assertEqual(len(ctl([victim], "member", "list").stdout.splitlines()), 3)
        self.assertEqual(ctl([victim], "alarm", "list").returncode, 0)
        saved = ctl([victim], "snapshot", "save", str(self.lab.home / "saved.db"))
        self.assertEqual(saved.returncode, 0, saved.stderr)
        renewal = fetch(victim, "/v3/lease/keepalive", {"ID": lease},
                        {"Grpc-Metadata-hasleader": "true"})
        self.assertEqual(json.loads(renewal.readline())["result"]["TTL"], "600")

        check = channel.unary_unary("/grpc.health.v1.Health/Check")
        patient = check.future(b"", timeout=120)
        self.assertEqual([check(b""), check(b"", timeout=8)], [NOT_SERVING] * 2)
        victim.disk.sync_s = 0
        self.assertEqual([patient.result(), next(health)], [SERVING] * 2)
        self.assertNotIn("kvs", wait_for(lambda: victim.call("kv/range", key=b64("refused")),
                                         "a read"))
        self.assertEqual(unfit_for(victim), [])
        self.assertEqual(unfit_for(leader) + unfit_for(other), [])
        self.assertIn("this member is fit again", victim.log_path.read_text())

    def test_an_unfit_member_leaves_no_key_in_the_line_of_a_lock(self):
        """Such a key would block the lock for as long as its lease is renewed."""
        leader, victim, _ = self.start(slow_disks=True)
        name = b64("line")

        def request():
            return {"name": name, "lease": leader.call("lease/grant", 30, TTL=600)["ID"]}

        def in_line():
            found = leader.call("kv/range", 30, key=b64("line/"), range_end=b64("line0"))
            self.assertIn("header", found)
            return len(found.get("kvs", []))

        held = leader.call("lock/lock", 30, **request())["key"]
        waiter = http.client.HTTPConnection(victim.address, 2379, 60)
        waiter.request("POST", "/v3/lock/lock", json.dumps(request()))
        wait_for(lambda: in_line() == 2, "the waiter's key")
        victim.disk.sync_s = math.inf
        late = request()
        wait_for(lambda: unfit_for(victim) == ["disk"], "the metric")

        for path, body in (("lock/lock", late), ("election/campaign", late),
                           ("lock/unlock", {"key": held})):
            with self.subTest(path):
                refused = json.load(fetch(victim, f"/v3/{path}", body))
                self.assertEqual((refused["code"], refused["message"]), (UNAVAILABLE, REFUSAL))
        self.assertEqual(in_line(), 2)
        waiter.close()
        wait_for(lambda: in_line() == 1, "the deletion of the abandoned key")

    def test_a_leader_with_a_wrong_mtu_gives_way_until_the_link_is_mended(self):
        victim, *others = self.start()
        self.lab.impair([(victim, other) for other in others], "meta length > 1400 drop")
        wait_for(lambda: put(others[0], LARGE), "a large write")
        self.assertFalse(leads(victim))
        wait_for(lambda: put(victim, LARGE, 0.5) or unfit_for(victim) == ["link"], "the metric")
        self.assertEqual(fetch(victim, "/readyz").status, 503)
        self.lab.mend_network()
        wait_for(lambda: put(victim, LARGE), "a large write at the former leader")

    def test_a_member_that_reaches_both_ends_of_a_broken_link_takes_over(self):
        leader, cut_off, hub = self.start()
        self.lab.impair(lab.between([leader], [cut_off]))
        wait_for(lambda: all(put(m) for m in (cut_off, leader, hub)), "writes at all members")
        self.assertTrue(leads(hub))


if __name__ == "__main__":
    if os.getpid() == 1:  # a lab needs namespaces of its own, so each test gets a process
        unittest.main()
    if reason := lab.obstacle():
        print(reason)
        sys.exit(SKIPPED)
    names = [word for word in sys.argv[1:] if not word.startswith("-")]
    names = names or [f"Gray.{name}" for name in unittest.TestLoader().getTestCaseNames(Gray)]
    runs = [subprocess.Popen(lab.isolated(sys.executable, __file__, "-v", name)) for name in names]
    sys.exit(int(any([run.wait() for run in runs])))
