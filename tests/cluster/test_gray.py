"""What operators and clients see of a member that half works."""
import contextlib
import http.client
import itertools
import json
import math
import os
import socket
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path

import grpc

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "bench")]
from faults import lab  # noqa: E402
from fixtures import BINARY_DIR, PINTLE, SKIPPED, b64, wait_for  # noqa: E402
from system import raw_http2  # noqa: E402

SERVING, NOT_SERVING = b"\x08\x01", b"\x08\x02"
REFUSAL = "there is no connection available"
UNAVAILABLE = 14
READINESS = b"\x0a\x09readiness"
RETRIES = {"Grpc-Metadata-Client-Api-Version": "3.7"}  # as etcd's Go client says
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


def balance(first, later):
    """One address, and the members that it chose: first one, and then always the other."""
    listener, chosen = socket.create_server(("127.0.0.1", 0)), []

    def carry(source, sink):
        with source, contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(data)

    def serve():
        for member in itertools.chain([first], itertools.repeat(later)):
            ends = listener.accept()[0], socket.create_connection((member.address, 2379))
            chosen.append(member)
            for way in ends, ends[::-1]:
                threading.Thread(target=carry, args=way, daemon=True).start()

    threading.Thread(target=serve, daemon=True).start()
    return f"http://127.0.0.1:{listener.getsockname()[1]}", chosen


class Gray(unittest.TestCase):
    def start(self, *flags, **options):
        home = self.enterContext(tempfile.TemporaryDirectory(prefix="pintle-gray-"))
        self.lab = lab.Lab([PINTLE, *flags], 3, Path(home), **options)
        for member in self.lab.members:
            self.addCleanup(member.kill)
        for member in self.lab.members:
            wait_for(lambda: put(member), "a first write")
        return self.lab.leader_first()

    def starve(self, victim, leader):
        victim.disk.sync_s = math.inf
        for _ in range(600):  # more than the leader sends without an answer
            self.assertTrue(put(leader, timeout_s=30))
        wait_for(lambda: unfit_for(victim) == ["disk"], "the metric")

    def test_a_member_with_a_slow_disk_serves_while_it_applies_entries(self):
        leader, victim, _ = self.start(slow_disks=True)
        watch = open_watch(victim)
        victim.disk.sync_s = math.inf
        self.assertTrue(put(leader, timeout_s=30))
        wait_for(lambda: unfit_for(victim) == ["disk"], "the metric")
        self.assertEqual(fetch(victim, "/readyz").status, 503)
        for headers in {}, RETRIES:
            self.assertEqual(fetch(victim, "/v3/kv/put", {"key": b64("key")}, headers).status, 200)
        for _ in range(3):
            self.assertIn("events", json.loads(watch.readline())["result"])

    def test_a_write_waits_for_a_quorum_unless_its_caller_has_left(self):
        survivor, *others = self.start()
        for member in others:
            member.kill()
        wait_for(lambda: unfit_for(survivor) == ["no-leader"], "the metric")
        channel = grpc.insecure_channel(f"{survivor.address}:2379", [("grpc.enable_http_proxy", 0)])
        self.assertEqual(channel.unary_unary("/grpc.health.v1.Health/Check")(b"", 30), SERVING)
        with self.assertRaises(grpc.RpcError) as late:
            channel.unary_unary("/etcdserverpb.KV/Put")(b"\x0a\x04late", timeout=0.3)
        self.assertEqual(late.exception.code(), grpc.StatusCode.DEADLINE_EXCEEDED)
        for member in others:
            member.start()
        self.assertEqual(ctl([survivor], "put", "patient", "v").stdout, "OK\n")
        self.assertEqual(ctl([survivor], "get", "late").stdout, "")

    def test_a_client_behind_one_address_leaves_a_member_that_is_cut_off(self):
        leader, victim, other = self.start()
        self.lab.impair(lab.between([victim], [leader, other]))
        wait_for(lambda: unfit_for(victim) == ["no-leader"], "the metric")
        address, _ = balance(victim, leader)
        moved = subprocess.run(["etcdctl", f"--endpoints={address}", "--command-timeout=60s", "put",
                                "k", "v"], capture_output=True, text=True, env=lab.environment())
        self.assertEqual(moved.stdout, "OK\n", moved.stderr)
        wait_for(lambda: fetch(victim, "/v3/maintenance/status", {"": 0}).will_close,
                 "the end of a JSON client's connection")

    def test_the_rust_crate_keeps_its_connection_when_others_are_sent_away(self):
        leader, victim, other = self.start()
        port = int(balance(victim, victim)[0].rpartition(":")[2])
        links = {agent: self.enterContext(raw_http2.Connection(port))
                 for agent in ("tonic/0.12.3", "grpc-python/1.51")}

        def is_sent_away(agent):
            links[agent].call("/etcdserverpb.Maintenance/Status", more=[("user-agent", agent)])
            return links[agent].goaway is not None or links[agent].closed

        self.lab.impair(lab.between([victim], [leader, other]))
        wait_for(lambda: is_sent_away("grpc-python/1.51"), "a GOAWAY")
        for _ in range(2):  # a GOAWAY may follow the first answer
            self.assertFalse(is_sent_away("tonic/0.12.3"))

    def test_a_client_behind_one_address_stays_if_the_other_members_have_ended(self):
        survivor, *others = self.start()
        for member in others:
            member.kill()
        wait_for(lambda: unfit_for(survivor) == ["no-leader"], "the metric")
        address, chosen = balance(survivor, survivor)
        stayed = subprocess.run(["etcdctl", f"--endpoints={address}", "--command-timeout=6s", "put",
                                 "k", "v"], capture_output=True, text=True, env=lab.environment())
        self.assertIn("deadline exceeded", stayed.stderr)
        self.assertEqual(len(chosen), 1)

    def test_a_member_that_is_cut_off_refuses_changes_of_members_as_it_refuses_writes(self):
        leader, victim, other = self.start()
        own = {"ID": victim.status()["header"]["member_id"]}
        self.lab.impair(lab.between([victim], [leader, other]))
        wait_for(lambda: unfit_for(victim) == ["no-leader"], "the metric")
        urls = {"peerURLs": ["http://192.0.2.9:2380"]}
        for verb, body in ("add", urls), ("remove", own), ("update", own | urls), ("promote", own):
            with self.subTest(verb):
                refused = json.load(fetch(victim, f"/v3/cluster/member/{verb}", body, RETRIES))
                self.assertEqual((refused["code"], refused["message"]), (UNAVAILABLE, REFUSAL))

    def test_no_write_fails_at_the_others_when_the_leader_is_removed(self):
        leader, *others = self.start("--strict-reconfig-check=false")
        identity = leader.status()["header"]["member_id"]
        self.assertTrue(others[0].call("cluster/member/remove", 30, ID=identity))
        for member in others:
            self.assertTrue(put(member, timeout_s=30))

    def test_a_member_with_a_hung_disk_sends_its_clients_away(self):
        leader, victim, other = self.start(slow_disks=True)
        lease = leader.call("lease/grant", 30, TTL=600)["ID"]
        channel = grpc.insecure_channel(f"{victim.address}:2379", [("grpc.enable_http_proxy", 0)])
        health = channel.unary_stream("/grpc.health.v1.Health/Watch")(READINESS, timeout=120)
        self.assertEqual(next(health), SERVING)
        watch = open_watch(victim)

        self.starve(victim, leader)
        self.assertEqual(next(health), NOT_SERVING)
        ready = fetch(victim, "/readyz")
        self.assertEqual(ready.status, 503)
        self.assertIn("this member is unfit: its disk hangs", ready.read().decode())
        self.assertIn("this member is unfit: its disk hangs", victim.status()["errors"])

        refused = fetch(victim, "/v3/kv/put", {"key": b64("refused")}, RETRIES)
        self.assertEqual(json.load(refused)["message"], REFUSAL)
        self.assertEqual(ctl([victim, other], "put", "moved", "on").stdout, "OK\n")

        gate = fetch(victim, "/v3/maintenance/status", {"": 0}, RETRIES)
        self.assertEqual(json.load(gate)["message"], REFUSAL)

        self.assertEqual(fetch(victim, "/livez").status, 200)
        self.assertIn("kvs", victim.call("kv/range", 30, key=b64("key"), serializable=True))
        self.assertEqual(len(ctl([victim], "member", "list").stdout.splitlines()), 3)
        alarm = {"memberID": "1", "alarm": "NOSPACE"}
        self.assertTrue(leader.call("maintenance/alarm", 30, action="ACTIVATE", **alarm))
        self.assertEqual(ctl([victim], "alarm", "list").stdout.split(),
                         ["memberID:1", "alarm:NOSPACE"])
        self.assertEqual(list(victim.call("maintenance/alarm", 30, alarm="CORRUPT")), ["header"])
        self.assertTrue(leader.call("maintenance/alarm", 30, action="DEACTIVATE", **alarm))
        self.assertEqual(victim.call("lease/timetolive", 30, ID=lease)["grantedTTL"], "600")
        saved = ctl([victim], "snapshot", "save", str(self.lab.home / "saved.db"))
        self.assertEqual(saved.returncode, 0, saved.stderr)
        renewal = fetch(victim, "/v3/lease/keepalive", {"ID": lease},
                        {"Grpc-Metadata-hasleader": "true"})
        self.assertEqual(json.loads(renewal.readline())["result"]["TTL"], "600")

        check = channel.unary_unary("/grpc.health.v1.Health/Check")
        self.assertEqual([check(b""), check(READINESS)], [SERVING, NOT_SERVING])
        # jetcd would not resume after "no leader".
        self.assertEqual(json.loads(watch.read().splitlines()[-1])["error"]["message"], REFUSAL)
        victim.disk.sync_s = 0
        self.assertEqual(next(health), SERVING)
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
        self.starve(victim, leader)
        late = request()

        for path, body in (("lock/lock", late), ("election/campaign", late),
                           ("lock/unlock", {"key": held})):
            with self.subTest(path):
                refused = json.load(fetch(victim, f"/v3/{path}", body, RETRIES))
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
