"""The steps that several episodes share: invitations, joins, rights and settings."""
import re

from . import client
from .ledger import PREFIX, Right
from .polling import wait_for
from .promises import NO_WAY_BACK
from .world import World

TIMEOUT = "--timeout=3s"


class Routine(World):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.invitations = []  # with the current CAs, the oldest first: (path, the quota then)
        self.dead_invitation = None  # with CAs that were replaced

    # Hosts.

    def invite(self, host):
        path = self.root / f"invitation-{self.counts['invitations']}"
        self.counts["invitations"] += 1
        self.retry(host, "invite", "--out", path)
        self.invitations.append((path, self.quota))
        return path

    def oldest_invitation(self, host):
        path, quota = self.invitations[0]
        if quota != self.quota:
            self.count("an invitation has an outdated setting", host)
        return path

    def refuse_dead_invitation(self, host, contact):
        self.refuses(host, "the members have other CAs", "up", "--join", self.dead_invitation,
                     f"--endpoints={contact.address}", TIMEOUT)
        self.count("an invitation with replaced CAs is refused", host)

    def join_words(self, host, contact):
        """The command for `host`, with a new invitation from the member `contact`, or with the
        oldest one. That one lists members which may be gone, so it may need --endpoints."""
        if self.dead_invitation is not None and not host.state_dir.exists():
            self.refuse_dead_invitation(host, contact)
        if self.chance(0.5) or not self.invitations:
            return "up", "--join", self.invite(contact), TIMEOUT
        self.count("an old invitation joins a host", host)
        voters = ",".join(member.address for member in self.others(host))
        return "up", "--join", self.oldest_invitation(host), f"--endpoints={voters}", TIMEOUT

    def join(self, hosts, name="join", more=()):
        """All at once. The first of them, or a member, meets a fault."""
        commands = {host: (*self.join_words(host, self.members[0]), *more) for host in hosts}
        if len(hosts) > 1:
            self.count("several hosts join at once", hosts)
        for host in hosts[1:]:
            host.launch(*commands[host])
        self.interrupt(name, hosts[0], *commands[hosts[0]], bystanders=self.members)
        for host in hosts[1:]:
            self.finish(host, *commands[host])
        self.members = [*self.members, *hosts]
        self.await_voters()

    def take_out(self):
        """Powers a random member off, and returns it."""
        host = self.random.choice(self.members)
        self.members = self.others(host)
        self.power_off(host)
        return host

    def restart(self, host, *flags, name=None):
        """Runs `up` on a member, with a fault if the step has a `name`."""
        host.stop()
        if name is None:
            self.finish(host.launch("up", *flags, TIMEOUT), "up", *flags, TIMEOUT)
        else:
            self.interrupt(name, host, "up", *flags, TIMEOUT,
                           bystanders=[other for other in self.serving() if other is not host])

    def await_backup(self, host):
        wait_for(lambda: list(host.backups.glob("*.db.zst")), f"a backup of {host}")

    def new_quota(self):
        self.counts["quotas"] += 1
        return (1 << 30) + (self.counts["quotas"] << 20)

    # Applications.

    def invite_application(self, name, *flags):
        """Returns its user, and the paths of its CA, its certificate and its key."""
        folder = self.root / f"application-{self.counts['applications']}"
        self.counts["applications"] += 1
        said = self.retry(self.serving()[0], "invite", f"--user={name}", "--days=3650",
                          "--out", folder, *flags)
        return (re.search(r"for the user (\S+)\.", said)[1],
                [folder / file for file in ("ca.pem", "cert.pem", "key.pem")])

    def invite_writer(self):
        """When it is invited again, it gets no flags, and must keep its rights."""
        flags = [] if self.ledger.application else [f"--prefix={PREFIX.decode()}"]
        self.ledger.application = client.identity(*self.invite_application("writer", *flags)[1])

    def grant(self):
        """Invites an application, and returns one of its rights."""
        ending = self.random.choice(["user delete {0}", "user revoke-role {0} root",
                                     "role revoke-permission {0} /shop/ --prefix"])
        flag = "--role=root" if "root" in ending else "--prefix=/shop/"
        user, files = self.invite_application(f"shop{self.counts['applications']}", flag)
        self.rights.append(Right(user, client.identity(None, *files[1:]), b"/shop/key",
                                 ending.format(user).split()))
        return self.rights[-1]

    def delete(self, *words):
        """Repeats that command of pintlectl until it succeeds, or an earlier attempt has."""
        wait_for(lambda: (done := self.serving()[0].pintlectl(*words, status=None)).returncode == 0
                 or re.search("not found|not granted", done.stderr), words, pause_s=1)

    def withdraw(self, right):
        self.delete(*right.ending)
        self.count(f"a right ends by {' '.join(right.ending[:2])}", right.name)
        self.end_rights([right], NO_WAY_BACK)
        self.check_step()
        for member in self.members:
            member.sync()
