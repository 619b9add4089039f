"""What the operator of one run may expect, and the checks of it, which act as clients do."""
import collections
import os
import re
import time

from fixtures import Failure

from . import client
from .ledger import PREFIX, PREFIX_END, Ledger
from .polling import wait_for, wait_to_pass

LOAD_FAULTS = {"slow-disk"}  # these findings of `status` only say that the machine is busy
MARK = "user.pintle-test"
DEFAULT_QUOTA = 2 << 30
REFUSAL = "this member refuses clients"
STATUS_QUOTA = 12  # the number of that field in a StatusResponse

# A planted fault names the claim that it breaks, in tests/mutants/mutants.toml.
ONE_CLUSTER = "one cluster serves"
NO_LOSS = "no write is lost that no plan has named"
NO_WAY_BACK = "access never goes back"
KEYS_STAY = "keys stay where they belong"
SAME_SETTINGS = "members have the cluster's settings"
SOUND = "a sound cluster serves"


def require(condition, claim, detail):
    assert condition, f"violated: {claim}: {detail}"


def require_soon(check, claim, what):
    """`check` returns nothing once the claim holds, and until then what it has found instead."""
    def attempt():
        found = check()
        assert not found, found
        return True
    try:
        wait_for(attempt, what, despite=AssertionError, pause_s=0.3)
    except Failure as failure:
        require(False, claim, failure)


class Promises:
    def __init__(self):
        self.ledger = Ledger()
        self.members = []  # the hosts of the current cluster
        self.cluster = None  # its id
        self.clusters = set()  # the ids of all that `up`, `restore` and `recover` have made
        self.kept_until = {}  # for a former cluster's id, the last revision that the plans keep
        self.stopped_s = {}  # for a former cluster's id, since when it must refuse writes
        self.rights = []  # those that are in force; the ledger has those that have ended
        self.removed = []  # hosts that have had the current CAs, each with its member's id
        self.quota = DEFAULT_QUOTA  # it stands for all shared settings, because clients can see it
        self.unchanged = set()  # members on which `up` has not run since the quota has changed
        self.marked = collections.defaultdict(dict)  # for each host, sizes by mark

    def serving(self):
        return [host for host in self.members if host.is_running()]

    def as_root(self, host, method, request=b""):
        def attempt():
            answer = client.ask(host, client.root_of(host), method, request)
            assert answer.code == client.OK, answer
            return answer.fields
        return wait_to_pass(attempt, f"{method} on {host}")

    def faults(self, host):
        """The findings of `status` there."""
        status, findings = host.status()
        assert (status == 0) == (not findings), (status, findings)
        return [finding for finding in findings if finding["kind"] not in LOAD_FAULTS]

    def await_fault(self, host, claim, kind):
        found = {}

        def lacks_it():
            found.update({fault["kind"]: fault for fault in self.faults(host)})
            return kind not in found and f"only {[*found.values()]}"
        require_soon(lacks_it, claim, f"`status` on {host} to report {kind}")
        return found[kind]

    def check_step(self):
        """The cluster must have a quorum."""
        self.await_writes()
        self.check_one_cluster()
        self.check_writes()
        self.check_access()
        self.check_removed()
        self.check_settings()
        self.check_marked()

    def await_voters(self):
        """The cluster has exactly its members, and all of them vote."""
        wanted = sorted((host.name, host.peer_url, False) for host in self.members)

        def listed():
            rows = map(client.read_fields, self.as_root(self.members[0], "Cluster/MemberList")[2])
            return sorted((b"".join(row[2]).decode(), row[3][0].decode(), any(row[5]))
                          for row in rows)
        require_soon(lambda: listed() != wanted and listed(), SOUND, f"the voters {self.members}")

    def check_sound(self):
        self.await_voters()
        self.check_step()
        require_soon(lambda: self.faults(self.members[0]), SOUND, "`status` to pass")

    # One cluster serves.

    def begin_cluster(self, host):
        """`host` is the only member of a new cluster, with revisions above all earlier ones."""
        self.cluster, = client.read_fields(self.as_root(host, "Maintenance/Status")[1][0])[1]
        assert self.cluster not in self.kept_until, "the cluster has kept its id"
        self.members = [host]
        self.clusters.add(self.cluster)
        self.await_writes()
        writes = self.ledger.all()
        first = min(w.revision for w in writes if w.cluster == self.cluster)
        earlier = max((w.revision for w in writes if w.cluster != self.cluster), default=0)
        assert first > earlier, f"the revision went back from {earlier} to {first}"

    def await_write(self, host, since_s):
        """Returns a write that was sent after that moment."""
        def newest():
            host.process.check_alive()
            return [write for write in self.ledger.writes[host][-1:] if write.sent_s > since_s]
        try:
            return wait_for(newest, f"a write on {host}")[0]
        except Failure as failure:
            answer = client.read(host, self.ledger.application or client.root_of(host), PREFIX)
            return require(False, SOUND, f"{failure}; a read gets {answer[:2]}")

    def await_writes(self):
        """Until each running member has acknowledged another write of the current cluster."""
        now_s = time.monotonic()
        for host in self.serving():
            cluster = self.await_write(host, now_s).cluster
            require(cluster == self.cluster, ONE_CLUSTER, f"{host} serves the cluster {cluster:x}")

    def await_refusal(self, host, claim):
        """The member refuses the application, but gives root its status and its data."""
        def does_not_refuse():
            host.process.check_alive()
            answer = client.read(host, self.ledger.application, PREFIX)
            return REFUSAL not in answer.text and answer[:2]
        require_soon(does_not_refuse, claim, f"{host} to refuse clients")
        self.as_root(host, "Maintenance/Status")
        self.as_root(host, "Maintenance/Snapshot")

    def check_one_cluster(self):
        writes = self.ledger.all()
        strangers = {w.cluster for w in writes} - self.clusters
        require(not strangers, ONE_CLUSTER, f"a host has founded another cluster: {strangers}")
        late = [w for w in writes if w.sent_s > self.stopped_s.get(w.cluster, w.sent_s)]
        require(not late, ONE_CLUSTER, f"a cluster that was given up has taken {late[:3]}")

    # No write is lost.

    def pairs_of(self, host):
        found = self.as_root(host, "KV/Range", client.strings(PREFIX, PREFIX_END))[2]
        return {(*kv[3], *kv[1], *kv[5]) for kv in map(client.read_fields, found)}

    def lacking(self, host, writes):
        pairs = self.pairs_of(host)
        return [w for w in writes if (w.revision, w.key, w.key) not in pairs]

    def check_writes(self):
        """Each member has all the writes that no plan has given up, at their revisions."""
        owed = [w for w in self.ledger.all()
                if w.revision <= self.kept_until.get(w.cluster, w.revision)]
        for host in self.serving():
            lost = self.lacking(host, owed)
            require(not lost, NO_LOSS, f"{host} lacks {len(lost)} acknowledged writes: {lost[:3]}")

    def mark_store(self, host):
        """From now on, the files of this stopped member's store must stay on its disk."""
        for path in [*host.data_dir.glob("member/snap/store.mdb"),
                     *host.data_dir.glob("member/wal/*.seg")]:
            if MARK not in os.listxattr(path):
                os.setxattr(path, MARK, f"{time.monotonic_ns()} {path.name}".encode())
            self.marked[host][os.getxattr(path, MARK)] = path.stat().st_size
        host.sync()

    def check_marked(self):
        for host, sizes in self.marked.items():
            found = {os.getxattr(path, MARK): path.stat().st_size
                     for path in host.data_dir.glob("member.*/*/*")
                     if path.is_file() and MARK in os.listxattr(path)}
            lost = [mark for mark, size in sizes.items() if found.get(mark, -1) < size]
            require(not lost, NO_LOSS, f"{host} has deleted {lost}, instead of setting them aside")

    # Access and keys.

    def end_rights(self, rights, claim):
        """Waits until each running member refuses them. No member may ever admit them again."""
        for host in self.serving():
            for right in rights:
                require_soon(lambda: client.read(host, right.tls, right.key).code == client.OK,
                             claim, f"{host} to refuse {right.name}")
        self.rights = [right for right in self.rights if right not in rights]
        self.ledger.ended += tuple(right._replace(name=(claim, right.name)) for right in rights)

    def check_access(self):
        for host in self.serving():
            self.ledger.try_ended_rights(host)
        self.check_breaches()
        for host in self.serving():
            for right in self.rights:
                require_soon(lambda: (answer := client.read(host, right.tls, right.key)).code
                             != client.OK and answer, SOUND, f"{host} to admit {right.name}")

    def check_breaches(self):
        for host, (claim, name) in self.ledger.breaches:
            require(False, claim, f"{host} has admitted {name}")

    def check_removed(self):
        """While a removed host has a private key, `status` names that host."""
        def is_hidden(host, member_id):
            return host.private_keys() and not any(
                fault["kind"] == "keys-left"
                and re.search(f"{host.name}|{member_id}", fault["title"])
                for fault in self.faults(self.serving()[0]))
        for removed in self.removed:
            require_soon(lambda: is_hidden(*removed), KEYS_STAY, f"`status` to name {removed}")

    # Settings.

    def quota_of(self, host):
        return self.as_root(host, "Maintenance/Status")[STATUS_QUOTA][0]

    def named_as_different(self):
        titles = [fault["title"] for fault in self.faults(self.serving()[0])
                  if fault["kind"] == "settings-differ"]
        return {host for host in self.members if any(host.name in t.split() for t in titles)}

    def check_settings(self):
        different = {host for host in self.serving() if self.quota_of(host) != self.quota}
        require(different <= self.unchanged, SAME_SETTINGS,
                f"{different - self.unchanged} do not have the quota {self.quota}")
        if different:
            require_soon(lambda: self.named_as_different() ^ different, SAME_SETTINGS,
                         f"`status` to name {different}")
