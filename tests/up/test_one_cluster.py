"""Of a cluster and the restores that replace it, one serves."""
import json
import pathlib
import re
import shutil
import unittest

from case import Case
from fixtures import PINTLE, wait_for
from fixtures.process import Process
from fixtures.up import FOREGROUND, clean_environment, run
from seeded.machines import settings_of

REFUSES = "this member refuses clients"


def curl(host, path, *words):
    """Returns the HTTP status."""
    return run(["curl", "-sS", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}",
                "--cacert", host.state_dir / "client-ca.crt", "--cert", host.state_dir / "root.crt",
                "--key", host.state_dir / "root.key", *words, host.url + path]).stdout


class OneCluster(Case):
    def stopped(self, names):
        hosts = self.hosts.cluster(names)
        self.last = self.put(hosts[0], "old")
        self.invitation = hosts[0].invite()
        for host in hosts:
            self.assertEqual(self.keys(host), ["old"])
            self.wait_peers(host, names)
        for host in hosts:
            host.stop()
        return hosts

    def recover(self, host, gone):
        host.launch("recover", f"--gone={gone}", "--apply").wait_ready()
        return host.json("get", "none")["header"]["revision"]

    def fault(self, host, kind):
        def find():
            report = json.loads(host.ctl("status", "-w", "json", status=None).splitlines()[0])
            return next((f for f in report["faults"] if f["kind"] == kind), None)
        return wait_for(find, f"the fault {kind}")

    def assert_refuses(self, host):
        host.process.wait_said(REFUSES)
        for words in ["put", "refused", "1"], ["get", "old", "--consistency=s"]:
            host.ctl(*words, "--command-timeout=300ms", status=1)

    def test_an_old_majority_refuses_clients_until_a_recovery_overrules_the_restore(self):
        a, b, c = self.stopped("abc")
        first = self.recover(a, "b,c")
        for host in b, c:
            host.launch("up")
        for host in b, c:
            self.assert_refuses(host.wait_ready())
        self.assertEqual((curl(b, "/readyz"), curl(b, "/livez")), ("503", "200"))
        b.ctl("snapshot", "save", self.hosts.root / "saved.db")
        for host, kind in (b, "replaced"), (a, "old-cluster"):
            self.assertRegex(self.fault(host, kind)["fix"],
                             f"has no writes that the other lacks.* from revision {first} on")
        self.put(a, "new")

        # The verdict outlives a restart, also while the restored cluster is off.
        for host in a, b, c:
            host.stop()
        self.assert_refuses(b.launch("up"))
        b.stop()
        self.recover(b, "a,c")
        self.assertIn("This overrules the restore", b.said())
        self.assert_refuses(a.up())
        self.assertEqual(self.keys(b), ["old"])

    def test_a_restore_on_a_new_host_stops_a_running_cluster_and_its_streams(self):
        a, = self.stopped("a")
        snapshot = self.hosts.root / "saved.db"
        a.up().ctl("snapshot", "save", snapshot)
        shop = self.application(a, "shop", "--prefix=/shop/")
        a.stop()
        new = self.hosts.add("new")
        new.launch("restore", snapshot, "--invitation", self.invitation, "--gone=a",
                   "--apply").wait_ready().stop()
        self.put(a.up(), "late")
        lease = a.ctl("lease", "grant", "3").split()[1]
        leased = a.json("put", "/shop/holder", "1", f"--lease={lease}")["header"]["revision"]
        holder = Process([f"{PINTLE}ctl", "lease", "keep-alive", lease], self.hosts.root / "holder",
                         env=clean_environment() | shop.variables)
        self.addCleanup(holder.kill)
        holder.wait_said("keepalived")
        new.up()
        self.assert_refuses(a)
        self.assertIn(f"alone has its writes after revision {self.last}.",
                      self.fault(a, "replaced")["fix"])
        wait_for(lambda: a.json("endpoint", "status")[0]["Status"]["header"]["revision"] > leased,
                 "the end of the lease, whose stream was open")
        self.assertEqual(self.keys(new), ["old"])

    def swap_store(self, host, aside):
        host.stop()
        (host.data_dir / "member").rename(host.home / "swapped")
        aside.rename(host.data_dir / "member")
        (host.home / "swapped").rename(aside)

    def test_the_restoring_host_runs_either_store_that_is_swapped_in(self):
        a, = self.stopped("a")
        a.launch("recover", "--apply").wait_ready()
        aside = pathlib.Path(re.search(r"set aside in (\S+)\. ", a.said())[1])
        self.put(a, "new")
        for keys in ["old"], ["new", "old"]:
            self.swap_store(a, aside)
            self.assertEqual(self.keys(a.up()), keys)

    def test_a_store_that_a_join_has_set_aside_serves_nobody_when_it_is_put_back(self):
        b, = self.stopped("b")
        a = self.hosts.add("a")
        a.launch("restore", b.backups, "--invitation", self.invitation, "--gone=b", "--apply")
        b.up("--join", a.wait_ready().invite())
        a.stop()
        self.swap_store(b, pathlib.Path(re.search(r"set aside in (\S+)\. ", b.said())[1]))
        self.assert_refuses(b.up())

    def test_a_host_returns_from_a_restore_that_its_old_cluster_never_heard_of(self):
        a, b = self.cluster("ab")
        a.ctl("snapshot", "save", snapshot := self.hosts.root / "saved.db")
        invitation, new = a.invite(), self.hosts.add("new")
        b.stop()
        a.stop()
        new.launch("restore", snapshot, "--invitation", invitation, "--gone=a,b", "--apply")
        b.up("--join", new.wait_ready().invite())
        history = self.history(b)
        b.stop()
        new.stop()
        b.up("--join", a.up().invite(), "--discard", history)
        self.assertNotIn(REFUSES, b.said())
        self.put(a, "served")

    def test_of_recoveries_on_all_hosts_at_once_at_most_one_serves(self):
        hosts = self.stopped("abc")
        for host in hosts:
            host.launch("recover", "--gone=a,b,c", "--apply")
        for host in hosts:
            wait_for(lambda: FOREGROUND in host.said() or "Error: " in host.said())
            if FOREGROUND not in host.said():
                host.process.wait_exit(good=(1,))
                self.assertIn("old members still answer", host.said())
        started = [host.wait_ready() for host in hosts if FOREGROUND in host.said()]
        self.assertLessEqual(len([host for host in started if REFUSES not in host.said()]), 1)

    def test_the_later_of_two_recoveries_stops_the_one_whose_host_it_has_called_gone(self):
        a, b, _ = self.stopped("abc")
        self.recover(a, "b,c")
        self.put(a, "first")
        a.stop()
        self.recover(b, "a,c")
        self.assert_refuses(a.up())
        self.assertIn("may have writes that the other lacks", self.fault(a, "replaced")["fix"])
        self.put(b, "second")

    def test_a_host_that_pintleutl_has_restored_alone_refuses_clients(self):
        a, b, _ = self.hosts.cluster("abc")
        self.put(a, "old")
        snapshot = self.hosts.root / "saved.db"
        a.ctl("snapshot", "save", snapshot)
        a.stop()
        shutil.rmtree(a.data_dir)
        run([f"{PINTLE}utl", "snapshot", "restore", snapshot, f"--data-dir={a.data_dir}",
             "--name=a", f"--initial-cluster=a={a.peer_url}",
             f"--initial-advertise-peer-urls={a.peer_url}"])
        a.process = Process([PINTLE], a.log_path, env=clean_environment() | settings_of(a))
        self.assert_refuses(a)
        self.assertIn("another running cluster lists it", a.said())
        self.put(b, "new")


if __name__ == "__main__":
    unittest.main()
