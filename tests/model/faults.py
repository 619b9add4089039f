"""The faults of a round. Each leaves three running voters behind, and counts what has happened.

Where a quorum is left, a fault lasts for a number of writes and not for a time. So it meets the
same load on a slow machine.
"""
import concurrent.futures
import contextlib
import time

from .client import PASSWORD
from .connections import CallError
from .generator import Generator
from .messages import pb
from .servers import CLEAN_EXITS

SNAPSHOT_LINE = '"applied snapshot"'
LAG_WRITES = 25  # more than a leader keeps in memory


class Faults:
    def __init__(self, servers, rng, counts):
        self.servers, self.scene, self.rng, self.counts = servers, servers.scene, rng, counts

    def all(self):
        return [self.kill, self.kill_all, self.restart, self.pause, self.cut_leader,
                self.cut_follower, self.defragment, self.move_leader, self.shrink_and_grow,
                self.enable_authentication]

    def wait_writes(self, n=8):
        goal = self.scene.revision + n
        self.servers.wait_for(lambda: self.scene.revision >= goal, f"revision {goal}")

    def any_member(self):
        return self.rng.choice(self.servers.members)

    def follower(self):
        leader = self.servers.leader()
        return self.rng.choice([each for each in self.servers.members if each is not leader])

    @staticmethod
    def kill_running(member):
        member.process.check_alive()
        member.kill()

    def wait_serving(self, member):
        self.servers.wait_for(
            lambda: self.servers.call(member, "Range", pb.RangeRequest(key=b"none")),
            f"a linearizable read at {member.name}")

    def start(self, *members):
        for member in members:
            member.start()
        for member in members:
            self.wait_serving(member)

    @contextlib.contextmanager
    def cut_off(self, member):
        """Clients still reach the member, so they get whatever it answers without a quorum."""
        others = [each.index for each in self.servers.members if each is not member]
        self.servers.network.cut([member.index], others)
        yield
        self.servers.network.heal()
        self.wait_serving(member)

    @contextlib.contextmanager
    def counting_snapshots(self, member):
        n_before = member.log().count(SNAPSHOT_LINE)
        yield
        n_new = member.log().count(SNAPSHOT_LINE) - n_before
        self.counts["snapshots for a lagging member"] += n_new

    def kill(self):
        self.kill_running(member := self.any_member())
        self.wait_writes()
        self.start(member)

    def kill_all(self):
        """One member comes back late. A fresh leader keeps no entries for it."""
        for member in self.servers.members:
            self.kill_running(member)
        late, *others = self.rng.sample(self.servers.members, len(self.servers.members))
        self.start(*others)
        with self.counting_snapshots(late):
            self.wait_writes(LAG_WRITES)
            self.start(late)

    def restart(self):
        member = self.any_member()
        member.process.check_alive()
        member.process.stop(good=CLEAN_EXITS)
        self.start(member)

    def pause(self):
        member = self.rng.choice([self.servers.leader(), self.any_member()])
        member.pause()
        self.wait_writes()
        member.resume()

    def cut_leader(self):
        with self.cut_off(self.servers.leader()):
            self.wait_writes()

    def cut_follower(self):
        """It ends with a snapshot under open watches, unless the leader has just sent one."""
        member = self.follower()
        with self.counting_snapshots(member), self.cut_off(member):
            self.wait_writes(LAG_WRITES)

    def defragment(self):
        """Each member finishes one. Then a kill may interrupt another."""
        for member in self.servers.members:
            self.servers.wait_for(
                lambda: self.servers.call(member, "Defragment", pb.DefragmentRequest()),
                f"a defragmentation of {member.name}")
        member = self.any_member()
        with contextlib.suppress(CallError):
            self.servers.call(member, "Defragment", pb.DefragmentRequest(),
                              seconds=self.rng.uniform(0.005, 0.05))
        self.kill_running(member)
        self.start(member)

    def move_leader(self):
        def attempt():
            request = pb.MoveLeaderRequest(targetID=self.servers.listed_id(self.follower()))
            return self.servers.call(self.servers.leader(), "MoveLeader", request)
        self.servers.wait_for(attempt, "a transfer of leadership")

    def promote_behind_long_entry(self, learner):
        """The learner can then be a voter while the oldest member is still applying that entry.

        A promotion is proposed only when the entries before its call have been applied. So it is
        asked for during one long entry, and takes its place in the log behind a second.
        """
        oldest, learner_id = self.servers.members[0], self.servers.listed_id(learner)
        first, second = (Generator(self.rng, self.scene).long_txn() for _ in range(2))
        self.scene.newcomer = learner.endpoint
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for method, request in (("Txn", first),
                                    ("MemberPromote", pb.MemberPromoteRequest(ID=learner_id)),
                                    ("Txn", second)):
                pool.submit(self.servers.call, oldest, method, request)  # each of them may fail
                time.sleep(0.03)
        self.servers.promote(learner)
        self.wait_serving(learner)
        self.scene.newcomer = None

    def shrink_and_grow(self):
        """A sole voter answers reads without a round, which must end when a learner is promoted."""
        leaving = self.rng.sample(self.servers.members, 2)
        for member in leaving:
            self.servers.remove(member)
        self.wait_writes()
        for member in leaving:
            self.servers.add_learner(member)
            member.wait_ready()
            self.wait_writes()
            self.promote_behind_long_entry(member)

    def enable_authentication(self):
        """It stays on for the rest of the round. The user `guest` has no permissions."""
        for user in "root", "guest":
            self.servers.insist("UserAdd", pb.AuthUserAddRequest(name=user, password=PASSWORD),
                                "etcdserver: user name already exists")
        self.servers.insist("UserGrantRole", pb.AuthUserGrantRoleRequest(user="root", role="root"))
        self.servers.insist("AuthEnable", pb.AuthEnableRequest(), "etcdserver: user name is empty")
        self.scene.needs_tokens = True

    def play(self):
        """Every fault once, in a random order."""
        faults = self.all()
        self.rng.shuffle(faults)
        self.wait_writes()
        for fault in faults:
            began = time.monotonic()
            with open(self.servers.directory / "faults.log", "a", encoding="utf-8") as log:
                print(f"{began:.3f} {time.strftime('%T')} revision {self.scene.revision}:",
                      fault.__name__, file=log)
            fault()
            self.wait_writes()
            self.counts[f"fault: {fault.__name__}"] += 1
