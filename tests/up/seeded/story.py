"""What an operator does with the hosts of one run, and what happens to them."""
import shutil
import time

from fixtures import PINTLE, Process
from fixtures.store import READY
from fixtures.up import run

from . import client, disasters, key_episodes
from .polling import wait_for
from .promises import NO_LOSS, NO_WAY_BACK, SAME_SETTINGS, SOUND, require, require_soon
from .routine import TIMEOUT
from .world import FAULTS, STEPS

# Rare heartbeats save CPU. A peer's handshake may take one second more than the election timeout,
# and on a very busy machine a leader with four new learners needs that.
SETTINGS = "--heartbeat-interval=300", "--election-timeout=2000"
RENEWAL_STEPS = 12  # three certificates, each written, synced and renamed, and their folder synced
ISSUED = "issued the certificates of this member"

# The weight of each episode. Those of the second table play before the first host has peers.
EPISODES = {"grow": 1, "renew": 2, "empty_disk": 3, "replace": 2, "remove": 2, "replace_cas": 3,
            "lose_record": 1, "restore": 5, "recover": 3, "race": 3, "change_setting": 2,
            "race_settings": 1, "old_stores": 2, "stranger": 2, "disable_auth": 1}
ALONE = {"lose_only_disk": 1, "old_stores": 1, "open_store": 1}

# A large run fails unless each of these has happened.
EVENTS = [
    *(f"{name}: {fault}" for name in (*STEPS, "renewal") for fault in FAULTS),
    *(f"join: {fault} another host" for fault in FAULTS),
    "an interrupted command is repeated", "the service starts before a command is repeated",
    "a power-off loses a file that was not synced",
    "several hosts join at once", "an old invitation joins a host",
    "an invitation has an outdated setting",
    "the data is erased", "the keys are erased", "the whole disk is erased",
    "the only member's data is erased",
    *(f"a right ends by {words}"
      for words in ("user delete", "user revoke-role", "role revoke-permission")),
    "old stores are put back on one member", "old stores are put back on all members",
    "a store without authentication arrives", "an administrator turns authentication off",
    "a host misses a setting", "two hosts change a setting at once",
    "a stranger is founded", "a copy is restored",
    *key_episodes.EVENTS, *disasters.EVENTS,
]


class Story(key_episodes.KeyEpisodes, disasters.Disasters):
    def draw(self, weights, n):
        return self.random.choices([*weights], [*weights.values()], k=n)

    def play(self, chosen=None):
        """`chosen` names the episodes, in place of random ones."""
        alone = self.draw(ALONE, self.chance(0.25))
        later = self.draw(EPISODES, 1 + self.chance(0.4))
        if chosen:
            alone, later = ([name for name in chosen if (name in EPISODES) == has_peers]
                            for has_peers in (False, True))
        # Each run needs its cluster, and a fault on the way costs as much as a short episode.
        self.has_faults = bool(alone) or (not chosen and self.chance(0.3))
        self.found()
        self.play_episodes(alone)
        n_hosts, = self.draw({3: 14, 4: 1, 5: 4 if "replace_cas" in later else 1}, 1)
        self.join([self.add_machine() for _ in range(n_hosts - 1)])
        self.check_sound()
        self.has_faults = True
        self.play_episodes(later)
        self.ledger.close()
        self.check_one_cluster()
        self.check_writes()
        self.check_breaches()
        for machine in self.network.machines:
            machine.kill()  # it also fails the run if the member has crashed
        writes = self.ledger.all()
        self.counts["acknowledged writes"] += len(writes)
        self.counts["a power-off loses a file that was not synced"] += sum(
            machine.n_lossy_cuts for machine in self.network.machines)
        if any(w.revision > self.kept_until.get(w.cluster, w.revision) for w in writes):
            self.count("a plan gives up acknowledged writes")

    def play_episodes(self, names):
        for name in names:
            self.note(f"--- {name}")
            getattr(self, name)()
            self.check_sound()

    def found(self):
        host = self.add_machine()
        served, _ = self.interrupt("up", host, "up", *SETTINGS)
        self.begin_cluster(host)
        assert served <= {self.cluster}, "the repeated `up` has founded another cluster"
        self.invite(host)
        self.invite_writer()
        if self.chance(0.5):
            self.quota = self.new_quota()
            self.restart(host, f"--quota-backend-bytes={self.quota}")

    # Hosts and disks.

    def grow(self):
        self.join([self.add_machine() for _ in range(self.random.randint(1, 2))])

    def renew(self):
        host = self.random.choice(self.members)
        host.stop()
        host.launch("up", step=("pause", self.random.randint(1, RENEWAL_STEPS), host.state_dir))
        self.finish(host, "up")
        self.await_writes()
        issued = {m: m.process.log().count(ISSUED) for m in self.members}
        host.marker.touch()
        self.clock.advance(days=250)
        self.strike("renewal", host, self.others(host))
        if host.process.ended:
            assert host.boot()
        for member, n in issued.items():
            self.finish(member, "up")
            member.process.wait_until(lambda: member.process.log().count(ISSUED) > n, "a renewal")

    def lose_only_disk(self):
        host, = self.members
        self.await_backup(host)
        host.stop()
        self.erase(host, host.data_dir)
        self.count("the only member's data is erased")
        self.refuses(host, "never founds an empty cluster", "up")
        self.rebuild("restore", host, [])

    def empty_disk(self):
        host = self.take_out()
        event, folders = self.random.choice([
            ("the data is erased", [host.data_dir]),
            ("the keys are erased", [host.state_dir]),
            ("the whole disk is erased", [host.data_dir, host.state_dir, host.backups])])
        member_id, = host.record()["self"]
        self.erase(host, *folders)
        self.count(event, host)
        if folders == [host.data_dir] and self.chance(0.7):
            self.interrupt("heal", host, "up", bystanders=self.members)
            self.members = [*self.members, host]
        else:
            if folders == [host.state_dir]:
                self.refuses(host, "holds data that `pintle up` did not make", "up")
            self.join([host], "heal")
        assert host.record()["self"] == [member_id], f"{host} has not healed under its id"
        # The cluster cannot tell this host from another that has taken its address.
        if any(fault["kind"] == "keys-left" for fault in self.faults(host)):
            assert host.state_dir in folders
            self.retry(host, "up", f"--erased={host.name}")

    def stranger(self):
        """A second cluster appears on a blank host, and a member is told to join it."""
        host, member = self.add_machine(), self.random.choice(self.members)
        words = ("up",)
        if is_copy := self.chance(0.5):
            self.await_backup(member)
            backups = shutil.copytree(member.backups, host.var / "copied")
            words = "restore", "--copy", backups, "--apply"
        self.count("a copy is restored" if is_copy else "a stranger is founded", host)
        self.finish(host.launch(*words), *words)
        self.check_sound()
        self.retry(host, "invite", "--out", invitation := self.root / f"invitation-{host.name}")
        member.stop()
        self.refuses(member, "member remove", "up", "--join", invitation, TIMEOUT,
                     f"--discard={member.record()['history'][-1]}", claim=NO_LOSS)
        host.kill()
        stores = set(member.data_dir.iterdir())
        words = "up", "--join", self.oldest_invitation(member), TIMEOUT, \
            f"--endpoints={self.others(member)[0].address}"
        self.finish(member.launch(*words), *words)
        require(stores == set(member.data_dir.iterdir()), NO_LOSS, f"{member} has left its store")

    # Access.

    def old_stores(self):
        """One member, or all, return to a copy from before a right has ended."""
        hosts = self.members if self.chance(0.5) else [self.random.choice(self.members)]
        are_all, name = hosts == self.members, f"copy-{self.counts['applications']}"
        right = self.grant()
        self.check_step()
        for host in hosts:
            host.stop()
        for host in hosts:
            host.copy_store(name)
        copied_s = time.monotonic()
        self.start(*hosts)
        self.withdraw(right)
        for host in hosts:
            host.stop()
        self.count(f"old stores are put back on {'all members' if are_all else 'one member'}")
        for host in hosts:
            self.marked.pop(host, None)
            host.swap_store(host.var / name)
        if are_all:
            self.ledger.forget_since(copied_s)
        for host in hosts[1:]:
            assert host.boot()
        self.interrupt("old store", hosts[0], "up")

    def open_store(self):
        """`pintleutl` restores a snapshot without users on the only member. That is then undone."""
        host, = self.members
        url, snapshot, store = "http://127.0.0.1:2379", self.root / "open.db", host.var / "open"
        plain = Process([PINTLE, f"--data-dir={self.root}/open"], self.root / "open.log")
        plain.wait_said(READY)
        run([f"{PINTLE}ctl", f"--endpoints={url}", "snapshot", "save", snapshot])
        plain.kill()
        run([f"{PINTLE}utl", "snapshot", "restore", snapshot, f"--data-dir={store}",
             f"--name={host.name}", f"--initial-cluster={host.name}={host.peer_url}",
             f"--initial-advertise-peer-urls={host.peer_url}"])
        self.count("a store without authentication arrives")
        host.stop()
        host.swap_store(store / "member")
        assert host.boot()
        self.await_refusal(host, NO_WAY_BACK)
        self.as_root(host, "KV/Range", client.strings(b"key"))
        self.await_fault(host, NO_WAY_BACK, "auth-off")
        host.stop()
        host.swap_store(store / "member")
        self.start(host)

    def disable_auth(self):
        """It takes effect, even across a restart, so that each certificate has every right."""
        host, ended = self.random.choice(self.members), self.ledger.ended
        self.count("an administrator turns authentication off")
        self.ledger.ended = ()
        wait_for(lambda: host.pintlectl("auth", "disable", status=None).returncode == 0)
        self.restart(self.random.choice(self.members))
        self.check_step()
        for member in self.members:
            require_soon(lambda: client.read(member, self.ledger.application, b"key").code
                         != client.OK, SOUND, f"{member} to admit all")
        self.await_fault(host, NO_WAY_BACK, "auth-off")
        wait_for(lambda: host.pintlectl("auth", "enable", status=None).returncode == 0)
        self.await_writes()
        self.ledger.ended = ended

    # Settings.

    def change_setting(self):
        host = self.random.choice(self.members)
        self.quota, self.unchanged = self.new_quota(), set(self.others(host))
        self.restart(host, f"--quota-backend-bytes={self.quota}", name="setting")
        self.spread_setting()

    def race_settings(self):
        """Either quota may win. In a cluster of three, both commands run without a quorum."""
        quotas = {host: self.new_quota() for host in self.random.sample(self.members, 2)}
        self.count("two hosts change a setting at once", quotas)
        commands = {host: ("up", f"--quota-backend-bytes={quotas[host]}") for host in quotas}
        for host in quotas:
            host.stop()
        for host in [host.launch(*words) for host, words in commands.items()]:
            self.finish(host, *commands[host])
        self.await_writes()

        def winners():
            return set(self.members) - self.named_as_different()
        found = wait_for(lambda: len(hosts := winners()) == 1 and hosts, "one winner", pause_s=1)
        require(found <= set(quotas), SAME_SETTINGS, f"neither command has changed {found}")
        self.quota, self.unchanged = quotas[next(iter(found))], set(self.members) - found
        self.spread_setting()

    def spread_setting(self):
        """`up` without flags mends each member. A reboot does not have to."""
        self.check_step()
        hosts = [host for host in self.members if host in self.unchanged]
        self.random.shuffle(hosts)
        for host in hosts:
            if host is hosts[-1]:
                self.count("a host misses a setting", host)
                host.kill()
                assert host.boot()
                self.check_step()
            self.restart(host)
            self.unchanged.remove(host)
            self.check_step()
