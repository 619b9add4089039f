"""One seeded history: its episodes, and the restores that judge it."""
import base64
import collections
import contextlib
import math
import os
import random
import re
import time

from fixtures import Refused, b64
from seeded.machines import Network
from seeded.polling import wait_for

from .clients import FENCE, Client, ask
from .members import DISK, LOG, SNAPSHOT, Member, seconds_of
from .model import Model
from .restores import Restorer, decode, to_time

N_TIMES = 20
SKEWS_S = range(5)  # under a false clock that is behind, a thread of jemalloc never sleeps
OUTAGES = ["restart", "kill", "kill_all"]
PARTITIONS = ["cut_off_follower", "cut_off_leader"]
DISK_FAULTS = ["fill_disk", "hang_disk", "damage"]
DAMAGES = ["flipped byte", "zeroed bytes", "cut short", "removed"]
EVENTS = [*OUTAGES, *PARTITIONS, *DISK_FAULTS, "idle", "flood", "one member", "three members",
          *(f"damage: {how}" for how in DAMAGES), "hung calls", "full disks", "replaced writes",
          "scheduled snapshots", "extra snapshots", "unconfirmed snapshots", "early snapshots",
          "directories with aged-out backups", "members that saved no further snapshot",
          "answers with users", "named nearest times", "refusals in an absence",
          "answers despite damage"]


class Story:
    def __init__(self, seed, root, settings):
        self.random, self.counts = random.Random(seed), collections.Counter()
        self.began = time.time()
        self.size = 3 if seed % 2 else 1
        self.episodes = self.choose_episodes(seed // 2)
        self.is_scheduled = self.random.random() < 0.5 and "flood" not in self.episodes
        # The schedule of `up` follows the date, so it could fall into any history.
        settings["ETCD_SNAPSHOT_SCHEDULE"] = (
            f"{self.random.randint(5, 12)}s" if self.is_scheduled else "0 0 29 2 *")
        if "damage" in self.episodes:
            settings["ETCD_SCRUB_INTERVAL"] = "1s"
        network = Network()
        self.members = [Member(root, i, network, settings, self.random.choice(SKEWS_S))
                        for i in range(self.size)]
        self.victim = self.random.choice(self.members)  # of the faults of a disk
        self.victim.can_hang = "hang_disk" in self.episodes
        for member in self.members:
            member.founders = ",".join(f"{m.name}={m.peer_url}" for m in self.members)
        self.model = Model()
        self.client = Client(seed, self.model, self.members)
        self.restorer = Restorer(root, self.members, self.random.choice(SKEWS_S))
        self.cut_off_writes = []

    def choose_episodes(self, number):
        """Consecutive seeds take the faults in turn, so that a few seeds have them all."""
        absences = OUTAGES if self.size == 1 else OUTAGES[:2] + PARTITIONS
        others = [*DISK_FAULTS, "idle"]
        episodes = [absences[number % len(absences)], others[number % len(others)],
                    self.random.choice(OUTAGES + absences + others)]
        episodes += ["flood"] * (self.size == 1 and number % 16 == 3)
        self.random.shuffle(episodes)
        return episodes

    def tell(self, text):
        now = time.strftime("%T", time.gmtime())
        print(f"{time.time() - self.began:6.2f} {now} {text}", flush=True)

    def spend(self, least_s, most_s):
        time.sleep(self.random.uniform(least_s, most_s))

    def present(self):
        return [member for member in self.members if member.absent_since is None]

    def wait_write(self, members, changes=None):
        def attempt():
            for member in members:
                member.process.check_alive()
            return self.client.write(random.choice(members), changes).revision
        return wait_for(attempt, "a write")

    def leader(self):
        return wait_for(lambda: [m for m in self.members if m.leads()], "a leader")[0]

    # Episodes.

    def idle(self):
        self.client.is_idle = True
        self.spend(4, 8)

    def bounce(self, members, end):
        self.tell(f"{end.__name__} {members}")
        for member in members:
            end(member)
        self.spend(*self.random.choice([(0, 0), (1, 3), (5, 7)] if self.size == 1 else
                                       [(0, 0), (5, 7), (5, 7)]))
        self.tell(f"start {members}")
        for member in members:
            member.start()
        for member in members:
            member.wait_ready()

    def restart(self):
        self.client.is_idle = self.random.random() < 0.2
        self.bounce([self.random.choice(self.members)], Member.stop)

    def kill(self):
        self.client.is_idle = self.random.random() < 0.2
        self.bounce([self.random.choice(self.members)], Member.kill)

    def kill_all(self):
        self.bounce(self.members, Member.kill)

    def cut_off(self, member):
        self.tell(f"cut off {member}")
        member.cut_off()
        self.cut_off_writes += [self.client.write(member, timeout=0.05) for _ in range(3)]
        self.wait_write(self.present())
        self.spend(4, 6)
        if self.is_scheduled and self.random.random() < 0.3:
            wait_for(lambda: member.files(f"-unconfirmed{SNAPSHOT}"), "an unconfirmed snapshot")
        if self.random.random() < 0.4:
            self.tell(f"kill and start {member}")
            member.kill()
            member.start()
            member.wait_ready()
        else:
            self.tell(f"reconnect {member}")
            member.come_back()

    def cut_off_leader(self):
        self.cut_off(self.leader())

    def cut_off_follower(self):
        leader = self.leader()
        self.cut_off(self.random.choice([m for m in self.members if m is not leader]))

    def outlast_disk(self, ends):
        """The member may restart with its backlog, while the disk is still bad."""
        self.victim.had_bad_disk = True
        self.wait_write([self.victim])
        self.spend(2, 5)
        self.note_offers(self.victim)
        if end := self.random.choice([None, *ends]):
            self.tell(f"{end.__name__} and start {self.victim}")
            end(self.victim)
            self.victim.start()
            self.victim.wait_ready()
            self.spend(0, 2)

    def fill_disk(self):
        """With less than 64 MiB free, the disk counts as full."""
        self.victim.resize_disk("size=60m")
        n_failures = self.victim.log().count("is full")
        self.outlast_disk([Member.stop, Member.kill])
        self.counts["full disks"] += self.victim.log().count("is full") > n_failures
        self.victim.resize_disk(DISK)

    def hang_disk(self):
        self.victim.marker.touch()
        self.outlast_disk([Member.kill])
        self.counts["hung calls"] += self.victim.marker.read_text() != ""
        self.victim.marker.unlink()

    def damage(self):
        member, how = self.victim, self.random.choice(DAMAGES)
        suffix = self.random.choice([SNAPSHOT, LOG, LOG])
        which, where = self.random.random(), self.random.random()
        paths = member.files(suffix)
        with contextlib.suppress(FileNotFoundError, IndexError), open(
                path := paths[int(which * len(paths))], "r+b", buffering=0) as file:
            at = file.seek(int(where * path.stat().st_size))
            self.tell(f"{path.name} at {at} of {path.stat().st_size}: {how}")
            if how == "removed":
                path.unlink()
            elif how == "cut short":
                file.truncate(at)
            else:
                old = os.pread(file.fileno(), 1 if how == "flipped byte" else 100, at)
                file.write(bytes(byte ^ 4 if how == "flipped byte" else 0 for byte in old))
            self.counts[f"damage: {how}"] += 1
        member.is_damaged = True
        if self.random.random() < 0.5:
            self.bounce([member], Member.kill)

    def flood(self):
        """Fills the log's share of the budget. The transactions fail, so the store stays small."""
        member, before = self.victim, set(self.victim.files(SNAPSHOT))
        member.had_bad_disk = True
        for _ in range(35):
            put = {"key": b64("big"), "value": base64.b64encode(os.urandom(1 << 20)).decode()}
            wait_for(lambda: ask(member, "kv/txn", 30, success=[{"request_put": put}], compare=[
                {"key": b64("absent"), "target": "VERSION", "version": 1}]), "a large entry")
        wait_for(lambda: set(member.files(SNAPSHOT)) - before, "an early snapshot")
        self.counts["early snapshots"] += 1

    # The history.

    def note_offers(self, member):
        report = member.report()
        spans = report.get("spans", [])
        self.tell(f"{member} offers {[(span['from'], span['to']) for span in spans]}")
        member.offers += [(span["from_s"], span["to_s"]) for span in spans]
        return report

    def live(self):
        for member in self.members:
            member.start()
        for member in self.members:
            path, *_ = wait_for(lambda: member.wait_ready().files(SNAPSHOT), "the first backup")
            member.first_backup = str(path).removesuffix(SNAPSHOT)
        self.first_moment = time.time()
        self.client.thread.start()
        for episode in self.episodes:
            self.spend(1, 3)
            if episode in OUTAGES + PARTITIONS:
                self.note_offers(self.random.choice(self.members))
            self.tell(episode)
            getattr(self, episode)()
            self.counts[episode] += 1
            self.client.is_idle = False
        self.spend(1, 3)
        self.client.stop()
        self.counts["acknowledged writes"] += sum(bool(w.revision) for w in self.model.writes)
        self.counts["acknowledged users"] += sum(
            user.added.acknowledged < math.inf for user in self.model.users.values())
        fence = wait_for(self.close_store, "the last write", Refused)
        self.spend(1, 2)
        for member in self.members:
            wait_for(lambda: self.note_offers(member).get("last_revision") == fence
                     or member.is_damaged, f"the archive of {member} to reach {fence}", pause_s=2)

    def close_store(self):
        self.client.write(self.members[0], {FENCE: "1"})
        pairs = self.members[0].call("kv/range", key=b64("\0"), range_end=b64("\0")).get("kvs", [])
        revisions = {decode(kv["key"]): int(kv["mod_revision"]) for kv in pairs}
        if FENCE in revisions:
            self.model.settle(revisions)
        return revisions.get(FENCE)

    # The checks.

    def restore(self, member, second):
        """Whatever the command answers must fit the model."""
        plan = self.restorer.plan(member, to_time(second))
        self.tell(f"{member} {to_time(second)}: {plan.revision or plan.said.strip()}")
        if plan.revision:
            moment = second - member.clock.ahead_s
            self.model.check(moment, member.absences, plan.revision, plan.users)
        return plan

    def check_withdrawals(self, member):
        """A running member needs a while to notice damage, and its oldest backup may age out at any
        moment. So here an offered time must either restore, or cease to be offered."""
        def is_honest(second):
            return (self.restore(member, second).revision
                    or not any(a <= second <= b for a, b in member.spans()))
        spans = member.spans()
        ends = [end for span in spans for end in span]
        for second in ends if member.is_damaged else ends[:1]:
            wait_for(lambda: is_honest(second), f"the withdrawal of {to_time(second)}", pause_s=2)
            self.counts["offers checked beside the member"] += 1

    def choose_time(self):
        """Most times lie where a mistake is likeliest: at the ends of offers, and in absences."""
        member, kind = self.random.choice(self.members), self.random.random()
        absent = [(m, a, b) for m in self.members for a, b in m.absences[1:]]
        offers = [(m, a, b) for m in self.members for a, b in m.binding_offers()]
        if kind < 0.4 and offers:
            member, first, last = self.random.choice(offers)
            return member, self.random.choice([first, last, self.random.randint(first, last)])
        if 0.4 <= kind < 0.65:
            member, began, ended = self.random.choice(absent)
            moment = self.random.triangular(began, ended + 2, ended)
        else:
            moment = self.random.uniform(self.first_moment - 2, self.last_moment + 2)
        return member, math.floor(moment) + member.clock.ahead_s

    def check_time(self, member, second):
        is_offered = any(a <= second <= b for a, b in member.binding_offers())
        plan = self.restore(member, second)
        self.counts["answers" if plan.revision else "refusals"] += 1
        self.counts.update({"offered times": is_offered, "answers with users": bool(plan.users)})
        self.counts["answers despite damage"] += bool(plan.revision) and member.is_damaged
        if plan.revision or member.is_damaged:
            return plan
        assert not is_offered, f"`status` has offered that time: {member.offers}"
        assert "cannot prove the state" in plan.said and "Another member's" in plan.said
        self.counts["refusals in an absence"] += any(
            a <= second - member.clock.ahead_s <= b for a, b in member.absences[1:])
        nearest = re.findall(r"\d{4}-[\d-]+T[\d:]+Z", plan.said.partition("the nearest")[2])
        if nearest and self.random.random() < 0.15:
            assert self.restore(member, seconds_of(self.random.choice(nearest))).revision
            self.counts["named nearest times"] += 1
        return plan

    def check_times(self):
        answered = []
        for member, second in (self.choose_time() for _ in range(N_TIMES)):
            if ((plan := self.check_time(member, second)).revision or 0) > 1:
                answered.append((member, second, plan))
        for member, second, plan in answered[:1]:  # it costs as much as all the plans together
            self.tell(f"carry out {member} {to_time(second)}")
            pairs, users = self.restorer.carry_out(member, to_time(second))
            expected = self.model.content(plan.revision)
            assert pairs == expected, set(pairs.items()) ^ set(expected.items())
            assert users == plan.users, (users, plan.users)
            self.counts["contents compared"] += 1

    def check_continuity(self, member):
        """No restart, kill, partition or bad disk leaves a gap, and only a bad disk or a missing
        quorum at a scheduled time costs an extra snapshot."""
        saved = re.findall(r"saved [\w ]+ backup.*Z(-\w+|)\.db\.zst", member.log())
        for kind in saved[1:]:
            self.counts[f"{kind[1:] or 'scheduled'} snapshots"] += 1
        self.counts["directories with aged-out backups"] += member.has_removed_backups()
        if member.is_damaged:
            return
        assert "has a gap" not in member.log(), f"the archive of {member} has a gap"
        if not (self.is_scheduled or member.had_bad_disk):
            assert len(member.files(SNAPSHOT)) == 1, member.files(SNAPSHOT)
            self.counts["members that saved no further snapshot"] += 1
        kept = [w.revision for w in self.model.happened
                if w.sent + member.clock.ahead_s > member.kept_since()]
        for revision in self.random.sample(kept, min(len(kept), 1)):
            plan = self.restorer.plan(member, f"--to-revision={revision}")
            assert plan.revision == revision, plan.said

    def play(self):
        self.tell(f"{self.episodes}, clocks {[m.clock.ahead_s for m in self.members]}, "
                  f"schedule {self.victim.variables['ETCD_SNAPSHOT_SCHEDULE']}")
        self.counts["one member" if self.size == 1 else "three members"] += 1
        self.live()
        self.counts["replaced writes"] += sum(not write.revision for write in self.cut_off_writes)
        for member in self.members:
            if member.is_damaged or member.has_removed_backups():
                self.check_withdrawals(member)
        self.last_moment = time.time()
        for member in self.members:
            self.random.choice([member.stop, member.kill])()
        self.check_times()
        for member in self.members:
            self.check_continuity(member)
