"""A member that is cut off must not answer from old keys, leases, passwords or rights."""
import http.client
import json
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
from fixtures import PINTLE, SKIPPED, b64, wait_for  # noqa: E402
from system.wire import field  # noqa: E402

PROXY = "127.0.0.1:2379"
LEASE = {"ID": 7}
KEY = {"key": b64("lock/7")}
EXISTS = {"compare": [{**KEY, "target": "VERSION", "result": "GREATER", "version": 0}]}
FRESH = {"request_range": KEY}
STALE = {"request_range": {**KEY, "serializable": True}}
LINEARIZABLE = [
    ("kv/range", KEY),
    ("kv/txn", EXISTS),
    ("kv/txn", {**EXISTS, "success": [STALE], "failure": [FRESH]}),
    ("kv/txn", {"success": [{"request_txn": EXISTS}]}),
    ("kv/txn", {"success": [STALE, {"request_txn": {"success": [FRESH]}}]}),
    ("lease/timetolive", LEASE),
    ("lease/timetolive", {**LEASE, "keys": True}),
    ("lease/leases", {}),
    ("election/leader", {"name": b64("lock")}),
    ("lock/lock", {"name": b64("lock"), "lease": 7}),
    ("auth/status", {}),
    ("auth/authenticate", {"name": "root", "password": "old"}),
    ("auth/user/get", {"name": "root"}),
    ("auth/user/list", {}),
    ("auth/role/get", {"role": "root"}),
    ("auth/role/list", {}),
    ("cluster/member/list", {"linearizable": True}),
    ("maintenance/alarm", {}),
]
LOCAL = [
    ("kv/range", {**KEY, "serializable": True}),
    ("kv/txn", {**EXISTS, "success": [STALE]}),
    ("cluster/member/list", {}),
    ("maintenance/status", {}),
    ("maintenance/hash", {}),
]
THROUGH_PROXY = {
    "range": ("KV/Range", field(1, "lock/7")),
    "serializable range": ("KV/Range", field(1, "lock/7") + field(7, 1)),
    "comparison": ("KV/Txn", field(1, field(3, "lock/7"))),
    "time to live": ("Lease/LeaseTimeToLive", field(1, 7)),
    "leases": ("Lease/LeaseLeases", b""),
}


def send(address, path, request, token=None):
    link = http.client.HTTPConnection(address, 2379, timeout=60)
    link.request("POST", f"/v3/{path}", json.dumps(request),
                 {"Authorization": token} if token else {})
    return link


def answer(link):
    """The reply, or None for an error."""
    with link.getresponse() as reply:
        body = json.load(reply)
    link.close()
    return body if reply.status == 200 else None


class CutOff(unittest.TestCase):
    def start(self, *flags):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="pintle-cut-")))
        (self.home / "key").write_text("a secret of more than thirty-two bytes")
        flags = [flag.format(home=self.home) for flag in flags]
        self.lab = lab.Lab([PINTLE, "--bcrypt-cost=4", *flags], 3, self.home)
        for member in self.lab.members:
            self.addCleanup(member.kill)
        for member in self.lab.members:
            wait_for(lambda: member.call("kv/put", key=b64("first")), "a first write")
        members = self.lab.leader_first()
        self.token = None
        for path, request in (("lease/grant", {**LEASE, "TTL": 600}),
                              ("kv/put", {**KEY, "lease": 7}),
                              ("auth/user/add", {"name": "root", "password": "old"}),
                              ("auth/role/add", {"name": "root"}),
                              ("auth/user/grant", {"user": "root", "role": "root"}),
                              ("auth/enable", {})):
            self.assertTrue(self.call(members[0], path, request), path)
        self.log_in(members[0], "old")
        for member in members:
            self.assertIn("kvs", self.call(member, "kv/range", KEY))
        return members

    def call(self, member, path, request):
        return answer(send(member.address, path, request, self.token))

    def log_in(self, member, password):
        login = {"name": "root", "password": password}
        self.token = self.call(member, "auth/authenticate", login)["token"]

    def cut_off(self, victim):
        self.lab.impair(lab.between([victim], [m for m in self.lab.members if m is not victim]))

    def served(self, links):
        return [call for call, link in links if answer(link) is not None]

    def check_reads(self, victim):
        """The calls are sent at once, so a leader gets them before it steps down."""
        def send_all(calls):
            return [(call, send(victim.address, *call, self.token)) for call in calls]

        self.assertEqual(self.served(send_all(LINEARIZABLE)), LINEARIZABLE)
        self.cut_off(victim)
        linearizable = send_all(LINEARIZABLE)
        self.assertEqual(self.served(send_all(LOCAL)), LOCAL)
        self.assertEqual(self.served(linearizable), [])

    def test_a_leader_answers_only_reads_that_may_be_stale(self):
        self.check_reads(self.start()[0])

    def test_a_follower_answers_only_reads_that_may_be_stale(self):
        self.check_reads(self.start()[1])

    def test_a_proxy_answers_only_reads_that_may_be_stale(self):
        leader, _, _ = self.start()
        proxy = self.enterContext(subprocess.Popen(
            [PINTLE, "grpc-proxy", "start", f"--listen-addr={PROXY}",
             f"--advertise-client-url={PROXY}", f"--endpoints={leader.url}"],
            env=lab.environment(), stderr=subprocess.DEVNULL))
        self.addCleanup(proxy.kill)
        channel = self.enterContext(grpc.insecure_channel(PROXY, [("grpc.enable_http_proxy", 0)]))

        def served(timeout_s):
            calls = {name: channel.unary_unary(f"/etcdserverpb.{path}").future(
                         request, timeout_s, [("token", self.token)], wait_for_ready=True)
                     for name, (path, request) in THROUGH_PROXY.items()}
            return [name for name, call in calls.items() if call.exception() is None]

        self.assertEqual(served(60), list(THROUGH_PROXY))  # which also fills the cache
        self.cut_off(leader)
        self.assertEqual(served(10), ["serializable range"])  # it repeats the others until then

    def check_old_token(self, *flags):
        """The member still takes the token for good when the calls arrive, and then rejoins."""
        leader, victim, _ = self.start(*flags)
        self.cut_off(victim)
        change = {"name": "root", "password": "new"}
        self.assertTrue(self.call(leader, "auth/user/changepw", change))
        calls = [
            ("auth/user/changepw", {"name": "root", "password": "other"}),
            ("auth/role/add", {"name": "extra"}),
            ("auth/user/list", {}),
            ("kv/compaction", {"revision": 2}),
            ("kv/range", KEY),
            ("lease/revoke", LEASE),
            ("lease/timetolive", {**LEASE, "keys": True}),
            ("lease/leases", {}),
            ("cluster/member/add", {"peerURLs": ["http://192.0.2.9:2380"], "isLearner": True}),
            ("cluster/member/list", {"linearizable": True}),
            ("maintenance/alarm", {}),
            ("maintenance/alarm", {"action": "ACTIVATE", "memberID": 1, "alarm": "NOSPACE"}),
            ("maintenance/downgrade", {"action": "CANCEL"}),
        ]
        links = [(call, send(victim.address, *call, self.token)) for call in calls]
        self.assertTrue(self.call(victim, "maintenance/status", {}))
        self.lab.mend_network()
        self.assertEqual(self.served(links), [])
        self.log_in(leader, "new")
        self.assertIn("kvs", self.call(leader, "kv/range", KEY))
        self.assertEqual(self.call(leader, "auth/role/list", {})["roles"], ["root"])
        self.assertNotIn("alarms", self.call(leader, "maintenance/alarm", {}))

    def test_an_old_simple_token_does_nothing_at_a_member_that_lags(self):
        self.check_old_token()

    def test_an_old_jwt_does_nothing_at_a_member_that_lags(self):
        self.check_old_token("--auth-token=jwt,sign-method=HS256,priv-key={home}/key")


if __name__ == "__main__":
    if os.getpid() == 1:  # a lab needs namespaces of its own, so each test gets a process
        unittest.main()
    if reason := lab.obstacle():
        print(reason)
        sys.exit(SKIPPED)
    names = [word for word in sys.argv[1:] if not word.startswith("-")]
    names = names or [f"CutOff.{name}" for name in unittest.TestLoader().getTestCaseNames(CutOff)]
    runs = [subprocess.Popen(lab.isolated(sys.executable, __file__, "-v", name)) for name in names]
    sys.exit(int(any([run.wait() for run in runs])))
