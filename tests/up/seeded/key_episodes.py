"""The episodes in which a host leaves with its keys, or the CAs are replaced."""
from . import client
from .ledger import PREFIX, Right
from .promises import KEYS_STAY, require, require_soon
from .routine import TIMEOUT, Routine

EVENTS = [
    "a member is removed while it runs", "a member is removed while it is off",
    "a removed host returns",
    "the operator confirms that a disk is erased", "new CAs lock a removed host out",
    "a running member loses its record", "a host misses the new CAs",
    "a connected application keeps the old CAs in use", "the old CAs are dropped by force",
    "a host is off while the old CAs are dropped", "the old CAs are dropped again",
    "an invitation with replaced CAs is refused",
]


class KeyEpisodes(Routine):
    def replace(self):
        lost = self.take_out()
        host = self.add_machine(lost.name)
        self.refuses(host, "add --replace", *self.join_words(host, self.members[0]))
        self.join([host], "replace", ["--replace"])
        self.account_for(lost)

    def remove(self):
        """A cluster of three first gets another host, so that it survives later faults."""
        if len(self.members) == 3:
            self.join([self.add_machine()])
        host, is_off = self.random.choice(self.members), self.chance(0.4)
        member_id, = host.record()["self"]
        self.members = self.others(host)
        if is_off:
            self.power_off(host)
        self.count(f"a member is removed while it {'is off' if is_off else 'runs'}", host)
        self.delete("member", "remove", member_id)
        if is_off:
            self.account_for(host)
        else:
            self.await_erasure(host)

    def await_erasure(self, host):
        host.process.wait_exit(good=(0, 1))
        require(not host.private_keys(), KEYS_STAY, f"{host} has left with {host.private_keys()}")
        self.refuses(host, "was removed from its cluster", "up")

    def account_for(self, host):
        """`host` was removed while it was off. This ends the fault in one of the three ways."""
        member_id, = host.record()["self"]
        self.removed.append((host, member_id))
        self.check_step()
        way = self.random.choice(["return", "return", "confirm", "confirm", "new CAs"])
        if way == "return":
            self.count("a removed host returns", host)
            assert host.boot()
            self.await_erasure(host)
        elif way == "confirm":
            self.count("the operator confirms that a disk is erased", host)
            self.erase(host, host.data_dir, host.state_dir, host.backups)
            self.retry(self.members[0], "up", f"--erased={member_id}")
        else:
            self.count("new CAs lock a removed host out", host)
            self.rights.append(Right(f"the root of {host}", client.root_of(host), PREFIX, None))
            self.replace_cas()

    def lose_record(self):
        host = self.random.choice(self.members)
        path = host.state_dir / "cluster"
        self.count("a running member loses its record", host)
        path.unlink()
        require_soon(lambda: not path.exists(), KEYS_STAY, f"the record of {host}")
        self.restart(host)

    def replace_cas(self):
        first, *others = self.random.sample(self.members, len(self.members))
        self.rights.append(Right("the old root", client.root_of(first), PREFIX, None))
        old_rights, dead_invitation = self.rights[:], self.invitations[0][0]
        self.restart(first, "--new-cas", name="new-cas")
        self.check_step()
        self.await_fault(first, KEYS_STAY, "old-cas")
        invitation = self.invite(first)
        for host in others:
            if host is others[-1] and self.chance(0.4):
                self.count("a host misses the new CAs", host)
                self.refuse_to_drop(first, "does not have the new CAs yet", "--cut-off-clients")
            self.restart(host, f"--cas-from={invitation}",
                         name="cas-from" if host is others[0] else None)
            self.check_step()
        self.drop_old_cas(old_rights)
        self.invitations, self.dead_invitation = [], dead_invitation
        self.invite(first)
        self.refuse_dead_invitation(self.add_machine(), first)

    def refuse_to_drop(self, host, reason, *flags):
        host.stop()
        self.refuses(host, reason, "up", "--drop-old-cas", *flags, TIMEOUT, claim=KEYS_STAY)
        self.start(host)
        self.check_step()

    def drop_old_cas(self, old_rights):
        """It runs on one host only. In the foreground that host must be stopped for it, so another
        can be off only in a cluster of five."""
        host, absent = self.random.sample(self.members, 2)
        if self.chance(0.4):
            self.count("a connected application keeps the old CAs in use")
            self.refuse_to_drop(host, "still use the old CAs")
        old_writer = Right("the old writer", self.ledger.application, PREFIX, None)
        if is_forced := self.chance(0.3):
            self.count("the old CAs are dropped by force")
        else:
            self.invite_writer()
            self.await_writes()
        if is_absent := len(self.members) >= 5:
            self.count("a host is off while the old CAs are dropped", absent)
            self.power_off(absent)
        self.restart(host, "--drop-old-cas", *["--cut-off-clients"] * is_forced,
                     name=None if is_absent else "drop-old-cas")
        self.end_rights([*old_rights, old_writer], KEYS_STAY)
        if is_forced:
            self.invite_writer()
        self.removed = []
        if is_absent:
            assert absent.boot()
        self.check_step()
        if self.chance(0.3):
            self.count("the old CAs are dropped again")
            self.restart(self.random.choice(self.members), "--drop-old-cas")
