"""The episodes that end with a restore or a recovery, and the return of the other hosts."""
import contextlib
import shutil
import time

from .polling import wait_for
from .promises import NO_LOSS, ONE_CLUSTER, require
from .routine import Routine
from .world import CHOICES, DISCARD, PLAN

FATES = ["run on", "stop", "lose power"]
EVENTS = [
    "a restore refuses while old members answer", "a restore goes to a revision",
    "a restore takes the backup's access", "a restore runs on a blank host",
    "a restore follows another", "a repeated restore only starts the member",
    "a plan gives up acknowledged writes", "an old majority takes writes behind a partition",
    "a host that was called gone boots within reach", "an old member refuses clients",
    "a recovery undoes a restore", "a join must ask for --discard", "a join must need no flag",
    "a store from before a restore is put back",
    *(f"{verb} runs on all hosts at once" for verb in ("restore", "recover")),
    "one of simultaneous commands succeeds", "one of simultaneous commands waits at a step",
]


class Disasters(Routine):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.last_shared = 0  # the last revision that the cluster acknowledged before the disaster
        self.named_until_s = 0  # the last plan has named no write that was sent later

    def restore(self):
        host, right, words = self.random.choice(self.members), self.grant(), []
        self.await_archive(host)
        said = host.run("restore", status=1)
        require("old members still answer" in said, ONE_CLUSTER, said)
        self.count("a restore refuses while old members answer")
        self.await_writes()
        self.withdraw(right)
        if self.chance(0.7):
            words = [f"--to-revision={PLAN.search(said)[1]}"]
            self.count("a restore goes to a revision", words)
        if words and self.chance(0.2):
            self.count("a restore takes the backup's access")
            words.append("--backup-access")
            self.ledger.ended = self.ledger.ended[:-1]
            self.rights.append(right)
        else:
            self.grant()
        self.after_disaster("restore", host, words)

    def recover(self):
        self.withdraw(self.grant())
        self.after_disaster("recover", self.random.choice(self.members), [])

    def await_archive(self, host):
        """Until the host's backups have all that has happened so far."""
        self.await_backup(host)
        revision = self.await_write(host, time.monotonic()).revision
        wait_for(lambda: (plan := PLAN.search(host.run("restore", status=1))) and
                 int(plan[1]) >= revision, f"the archive of {host}", pause_s=0.7)

    def note_last_shared(self):
        self.last_shared = max(w.revision for w in self.ledger.all() if w.cluster == self.cluster)

    def cut_off(self, survivor, gone):
        """The other members are stopped, lose their power, or run on behind a partition. Returns
        whether the survivor has all their writes."""
        fate = self.random.choice(["run on", *FATES, "differ"])
        is_idle = fate in ("stop", "lose power") and self.chance(0.7)
        with self.ledger.pause() if is_idle else contextlib.nullcontext():
            if is_idle:
                self.pairs_of(survivor)  # a linearizable read, for which it has to catch up
            self.note_last_shared()
            self.network.split(gone)
            for other in gone:
                own = fate if fate != "differ" else self.random.choice(FATES)
                self.note(f"{other} will {own}")
                if own == "stop":
                    other.kill()
                elif own == "lose power":
                    self.power_off(other)
            survivor.kill()
        return is_idle

    def after_disaster(self, verb, survivor, words):
        gone, host = self.others(survivor), survivor
        if is_blank := verb == "restore" and self.chance(0.3):
            self.await_archive(survivor)
        was_idle = self.cut_off(survivor, gone)
        if is_blank:
            gone, host = self.members, self.add_machine()
            self.network.split(gone)
            shutil.copytree(survivor.backups, host.var / "copied")
            host.sync()
            words = [host.var / "copied", f"--invitation={self.oldest_invitation(host)}", *words]
            self.count("a restore runs on a blank host", host)
        before = self.cluster, dict(self.kept_until)
        history = survivor.record()["history"][-1]
        said = self.rebuild(verb, host, words)
        has_run_on = self.bring_back(gone, knows_successor=not is_blank)
        if verb == "restore" and "--backup-access" not in words and self.chance(0.2):
            self.undo(self.random.choice([o for o in gone if o is not survivor]), gone, *before)
        else:
            # A blank host cannot know of its peers' later history. A host that has crashed and
            # booted cannot date a write that it had not archived.
            self.rejoin(gone, needs_no_flag=verb == "restore" and was_idle and not has_run_on
                        and PLAN.findall(said)[-1][1] == history)

    def undo(self, host, gone, cluster, kept_until):
        """The operator chooses the old cluster after all, and recovers it on `host`."""
        self.count("a recovery undoes a restore", host)
        gone = [other for other in (*gone, *self.members) if other is not host]
        for other in host, *gone:
            other.kill()
        self.kept_until, self.cluster = kept_until | {self.cluster: 0}, cluster
        self.marked.clear()
        self.rebuild("recover", host, [f"--gone={self.members[0].url}"])
        self.rejoin(gone, needs_no_flag=False)

    def race(self):
        """All hosts get the same command, as from a playbook. One may wait at a random step, until
        the others have ended or serve."""
        verb, hosts = self.random.choice(["restore", "recover"]), self.members
        self.count(f"{verb} runs on all hosts at once")
        for host in hosts:
            self.await_backup(host)
        self.note_last_shared()
        for host in hosts:
            host.kill()
        slow, words = self.chance(0.7) and self.random.choice(hosts), (verb, *self.consent())
        if slow:
            self.count("one of simultaneous commands waits at a step")
            self.launch_with_step(verb, slow, *words)
            self.await_step(slow)
        for host in [host.launch(*words) for host in hosts if host is not slow]:
            self.await_outcome(host)
        if slow:
            slow.resume()
            self.await_outcome(slow)
        winners = [host for host in hosts if CHOICES in host.said()]
        require(len(winners) <= 1, ONE_CLUSTER, f"{verb} has succeeded on {winners}")
        for host in hosts:
            if CHOICES not in host.said():
                host.process.wait_exit(good=(1,))
        if winners:
            self.count("one of simultaneous commands succeeds", winners)
            self.finish(winners[0], "up")
            self.follow_plan(verb, winners[0], winners[0].said())
        else:
            self.rebuild(verb, self.random.choice(hosts), [])
        self.rejoin([host for host in hosts if host not in self.members],
                    needs_no_flag=verb == "restore")

    def consent(self):
        names = sorted({host.name for host in self.network.machines})
        return f"--gone={','.join(names)}", "--apply"

    def rebuild(self, verb, host, words):
        """Restores or recovers on `host`, with a fault. Returns the output."""
        offset = host.log_path.stat().st_size if host.process else 0
        self.mark_store(host)
        served, first = self.interrupt(verb, host, verb, *words, *self.consent())
        said = host.process.log(offset)
        if "so it only starts the member" in said:
            self.count("a repeated restore only starts the member")
        for word in words:
            if str(word).startswith("--to-revision="):
                assert word == f"--to-revision={PLAN.search(said)[1]}", said
        if repeats := self.follow_plan(verb, host, said, served):
            assert CHOICES in first, f"the repeated command has dropped the clusters {repeats}"
        return said

    def follow_plan(self, verb, host, said, served=frozenset()):
        """Notes what the plans in `said` give up. A command that had made all of its changes may be
        run again, and then is a new restore. Returns the clusters of `served` that it replaced."""
        if self.kept_until:
            self.count("a restore follows another")
        # Of several plans for one history, only the last one was carried out.
        plans = {history: int(revision) for revision, history in PLAN.findall(said)}
        kept, former = min(plans.values()), set(self.clusters)
        if verb == "recover":
            own = max(w.revision for w in self.ledger.writes[host] if w.cluster == self.cluster)
            require(kept >= own, NO_LOSS, f"{host} had acknowledged {own}")
            # A leader's log may end with entries that no other member has received. The others then
            # give the same revisions to writes of their own, which this host never receives.
            kept = min(kept, max(self.last_shared, own))
        for cluster in former:
            self.kept_until[cluster] = min(kept, self.kept_until.get(cluster, kept))
        self.named_until_s = time.monotonic() if verb == "restore" else 0
        self.begin_cluster(host)
        repeats = served - former - {self.cluster}
        self.clusters |= repeats
        self.kept_until |= dict.fromkeys(repeats, max(plans.values()))
        self.check_step()
        return repeats

    def bring_back(self, gone, knows_successor):
        """The hosts that were called gone return with their data, before the partition ends or
        after it. Returns whether any of them may have served since the restore."""
        old = self.ledger.writes[gone[0]][-1].cluster
        if self.chance(0.4) or not knows_successor:
            for host in gone:
                assert host.is_running() or host.boot()
        running, now_s = [host for host in gone if host.is_running()], time.monotonic()
        if 2 * len(running) > len(gone[0].record()["member"]):
            for host in running:
                require(self.await_write(host, now_s).cluster == old, ONE_CLUSTER,
                        f"{host} has followed the restore by itself")
            self.count("an old majority takes writes behind a partition")
        self.network.split([])
        for host in running:
            self.await_refusal(host, ONE_CLUSTER)
        self.stopped_s[old] = time.monotonic()
        booted = [host for host in gone if host not in running]
        for host in booted:
            self.count("a host that was called gone boots within reach", host)
            assert host.boot()
        for host in booted:
            self.await_refusal(host, ONE_CLUSTER)
        self.count("an old member refuses clients")
        for host, kind in (self.members[0], "old-cluster"), (gone[0], "replaced"):
            fix = self.await_fault(host, ONE_CLUSTER, kind)["fix"]
            require("pintle recover" in fix and "--join" in fix, ONE_CLUSTER, f"no choice in {fix}")
        self.check_step()
        return bool(running)

    def rejoin(self, hosts, needs_no_flag):
        for host in hosts:
            host.kill()
        self.random.shuffle(hosts)
        for host in hosts:
            self.mark_store(host)
            later = [w for w in self.ledger.writes[host] if w.sent_s > self.named_until_s
                     and w.cluster == self.ledger.writes[host][-1].cluster]
            # A join also reads the age of files, which the false clock does not set.
            if not self.clock.ahead_s and self.lacking(self.members[0], later):
                self.count("a join must ask for --discard", host)
                self.refuses(host, DISCARD, *self.join_words(host, self.members[0]), claim=NO_LOSS)
            elif needs_no_flag:
                self.count("a join must need no flag", host)
        self.may_discard = set() if needs_no_flag else set(hosts)
        stores = {host: set(host.data_dir.glob("member.*")) for host in hosts}
        self.join(hosts, "rejoin")
        self.may_discard = set()
        if self.chance(0.25):
            self.check_sound()
            self.put_former_stores_back({host: (set(host.data_dir.glob("member.*")) - before).pop()
                                         for host, before in stores.items()})

    def put_former_stores_back(self, stores):
        """With `mv`, on all hosts that have rejoined, so that the old cluster may have a quorum."""
        self.count("a store from before a restore is put back")
        self.marked.clear()
        for host, store in stores.items():
            host.stop()
            host.swap_store(store)
        for cluster in self.clusters - {self.cluster}:
            self.stopped_s.setdefault(cluster, time.monotonic())
        for host in stores:
            assert host.boot()
        for host in stores:
            self.await_refusal(host, ONE_CLUSTER)
        for host, store in stores.items():
            host.stop()
            host.swap_store(store)
        for host in stores:
            host.launch("up")
