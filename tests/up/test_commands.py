"""`pintle up` in each state of a host, with and without --join."""
import fcntl
import os
import pathlib
import shutil
import socket
import ssl
import subprocess
import unittest

from case import BRIEFLY, QUICK, Case, metric, set_phase
from fixtures import PINTLE, Failure, Member, Process, free_port, free_ports, wait_for
from fixtures.store import READY
from fixtures.up import clean_environment, run

TOO_FEW = "too few members could vote"


def override(host, *lines):
    host.state_dir.mkdir(exist_ok=True)
    (host.state_dir / "overrides.env").write_text("".join(f"{line}\n" for line in lines))


def make_store_by_hand(host):
    member = Member(host.data_dir)
    member.launch().wait_ready().call("kv/put", key="aw==")
    member.stop()


class OneHost(Case):
    def test_a_blank_host_founds_a_secure_cluster_and_keeps_it(self):
        a = self.hosts.add("a").up()
        for choice in ("--name=a", "--address=127.0.0.1", f"--client-port={a.port}",
                       "--compress-values=true", "--snapshot-schedule=6h",
                       "--snapshot-archive-log=true", "--auto-compaction-retention=auto",
                       "--quota-alarm-clears=true"):
            self.assertIn(f"  {choice}\n", a.said())
        self.assertIn("Authentication Status: true", a.ctl("auth", "status"))
        self.put(a, "key")
        wait_for(lambda: list(a.backups.glob("*.log.zst")), "a backup with its log")
        for secret in a.state_dir, a.state_dir / "cluster", *a.state_dir.glob("*.key"):
            self.assertEqual(secret.stat().st_mode & 0o077, 0, secret)
        self.assertIn("a member runs in", a.run("up", "--quota-backend-bytes=9999999", status=1))
        self.assertNotIn("9999999", (a.state_dir / "member.env").read_text())
        before = self.ids(a)
        a.kill()
        a.up()
        self.assertEqual((self.ids(a), self.keys(a)), (before, ["key"]))

    def test_a_state_directory_in_which_others_can_write_is_closed(self):
        a = self.hosts.add("a")
        a.state_dir.mkdir()
        for mode, flag, status in (0o777, "--dry-run", 0), (0o1777, "--name=", 1):
            a.state_dir.chmod(mode)
            self.assertIn("lets other users write", a.run("up", flag, status=status))
            self.assertEqual(a.state_dir.stat().st_mode & 0o7777, mode)
        a.state_dir.chmod(0o777)
        self.assertIn(f"the mode of {a.state_dir} was changed", a.up().said())
        self.assertEqual(a.state_dir.stat().st_mode & 0o022, 0)

    def test_a_user_other_than_root_needs_no_directories(self):
        home = self.hosts.root / "home"
        home.mkdir()
        prefix = []
        if os.geteuid() == 0:
            self.hosts.root.chmod(0o755)
            os.chown(home, 65534, 65534)
            prefix = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups",
                      "--pdeathsig=KILL"]
        for program in PINTLE, f"{PINTLE}ctl":  # that user may be unable to reach the build
            shutil.copy(program, self.hosts.root)
        pintle, variables = f"{self.hosts.root}/pintle", {"HOME": str(home)}
        port, peer_port = free_ports(2)
        member = Process([*prefix, pintle, "up", "--address=127.0.0.1", f"--client-port={port}",
                          f"--peer-port={peer_port}"], self.hosts.root / "log", cwd=home,
                         env=clean_environment() | variables)
        self.addCleanup(member.kill)
        member.wait_said(READY)
        self.assertIn(f"--name={socket.gethostname().partition('.')[0].lower()}\n", member.said())
        self.assertEqual(sorted(os.listdir(home / ".local/share")),
                         ["pintle", "pintle-backups", "pintle-state"])
        self.assertEqual(run([*prefix, f"{pintle}ctl", "put", "a", "b"], 0, variables).stdout,
                         "OK\n")
        self.assertIn("\npintle-cluster 1\n", run([*prefix, pintle, "invite"], 0, variables).stdout)

    def test_choices_are_kept_can_be_changed_and_yield_to_the_overrides(self):
        quota = "etcd_server_quota_backend_bytes"
        a = self.hosts.add("a").up("--quota-backend-bytes=50000000", "--snapshot-retention=9")
        a.stop()
        a.up("--snapshot-schedule=")
        self.assertEqual(metric(a, quota), 50000000)
        self.assertIn("--snapshot-retention=9\n  --snapshot-archive-log=false\n", a.said())
        a.stop()
        a.port = free_port()
        a.up("--quota-backend-bytes=60000000", "--snapshot-schedule=1h", f"--client-port={a.port}")
        self.assertEqual(metric(a, quota), 60000000)
        self.assertEqual(a.members()[0]["clientURLs"], [a.url])
        self.assertIn("--snapshot-archive-log=true\n", a.said())
        a.stop()
        override(a, "# mine", "ETCD_QUOTA_BACKEND_BYTES=70000000")
        a.up("--quota-backend-bytes=80000000")
        self.assertEqual(metric(a, quota), 70000000)
        self.assertRegex(a.said(), "=70000000 .*overrides.env, which overrides the flag")
        b = self.hosts.add("b").up("--join", a.invite())
        self.assertIn("--snapshot-retention=9\n", b.said())
        self.assertIn("--quota-backend-bytes=80000000\n", b.said())

    def test_bad_values_are_refused_before_anything_changes(self):
        blank, member = self.hosts.add("blank"), self.hosts.add("member").up()
        member.stop()
        rows = [
            ("no name for a member", "--name=two words"),
            ("no name for a member", "--name="),
            ("no name for a member", f"--name={'n' * 64}"),
            ("without a port", "--address=127.0.0.1:2379"),
            ("without a port", "--address=https://a.example"),
            ("without a port", "--address=0.0.0.0"),
            ("without a port", "--address="),
            ("without a port", "--tls-san=a.example,b example"),
            ("cannot listen at", "--address=192.0.2.77"),
            ("expected IP", "--listen-address=a.example"),
            ("from 1 to 65535", "--client-port=0"),
            ("from 1 to 65535", "--peer-port=65536"),
            ("different ports", f"--client-port={blank.port}", f"--peer-port={blank.port}"),
            ("snapshot-schedule", "--snapshot-schedule=often"),
            ("(?i)compaction", "--auto-compaction-retention=soon"),
            ("election-timeout", "--election-timeout=100"),
            ("s3://", "--snapshot-url=https://a.example/b"),
            ("recipient", "--snapshot-url=s3://b/p?endpoint=http://127.0.0.1:1",
             "--snapshot-recipients=age1nonsense"),
            ("cannot hold", "--snapshot-dir=/it's"),
            ("cannot hold", "--snapshot-schedule=6h\nETCD_NAME=x"),
            ("not a directory", "--snapshot-dir=/dev/null/backups"),
            ("needs --join", "--replace"),
            ("only one of", "--new-cas", "--drop-old-cas"),
            ("no such file", "--join=/nonexistent"),
        ]
        for host in blank, member:
            for reason, *flags in rows:
                with self.subTest(host=host.name, flags=flags):
                    self.refuses(host, reason, "up", *flags)
            self.refuses(host, "unexpected argument", "up", "now", status=2)
            self.refuses(host, "unknown flag", "up", "--initial-cluster=a=b", status=2)
            host.environment = {"ETCD_LOG_LEVEL": "debug"}
            self.refuses(host, "ETCD_LOG_LEVEL is set", "up")
            host.environment = {}
            for reason, line in [("remove that line", "ETCD_FORCE_NEW_CLUSTER=true"),
                                 ("has its data in", f"ETCD_DATA_DIR={host.home}/other"),
                                 ("line 1: systemd ignores", "ETCD_LOG_LEVEL: debug"),
                                 ("comment behind a value", "ETCD_LOG_LEVEL=debug # for now"),
                                 ("ETCD_SNAPSHOT_COUNT", "ETCD_SNAPSHOT_COUNT=many")]:
                override(host, line)
                self.refuses(host, reason, "up")
            override(host)
        self.refuses(blank, "outside the data", "up", f"--state-dir={blank.data_dir}/keys")
        self.refuses(blank, "no CAs to replace", "up", "--new-cas")
        self.refuses(member, "keeps its name", "up", "--name=other")
        with socket.create_server(("127.0.0.1", blank.port)):
            self.refuses(member, "another program listens", "up", f"--peer-port={blank.port}")
        lock = os.open(member.state_dir, os.O_RDONLY)
        self.addCleanup(os.close, lock)
        fcntl.flock(lock, fcntl.LOCK_EX)
        self.refuses(member, "another command is changing this host", "up")
        with socket.create_server(("127.0.0.1", blank.port)):
            self.refuses(blank, "another program listens", "up")

    def test_data_that_up_did_not_make_is_refused(self):
        invitation = (a := self.hosts.add("a").up()).invite()
        b = self.hosts.add("b")
        make_store_by_hand(b)
        self.refuses(b, "did not make", "up")
        self.refuses(b, "did not make", "restore", a.backups, "--apply", "--gone=a")
        self.refuses(b, "did not make", "recover", "--apply")
        self.refuses(b, "has no member", "invite")
        said = self.refuses(b, "not restored from this host's", "up", "--join", invitation)
        self.refuses(b, "--discard", "up", "--join", invitation, "--discard=0123456789abcdef")
        self.assertEqual(list(self.ids(a)), ["a"])
        history = said.rpartition("--discard ")[2].split()[0]
        store = b.files()["data/member/snap/store.mdb"]
        b.up("--join", invitation, "--discard", history)
        self.assertEqual(b.files()[f"data/member.{history}/snap/store.mdb"], store)

    def test_the_data_of_etcd_is_refused_by_every_command(self):
        invitation = (a := self.hosts.add("a").up()).invite()
        b = self.hosts.add("b")
        for name in "snap/db", "wal/0000000000000000-0000000000000000.wal":
            path = b.data_dir / "member" / name
            path.parent.mkdir(parents=True)
            path.write_bytes(b"etcd's" * 1000)
        for words in (["up"], ["up", "--join", invitation], ["recover", "--apply"],
                      ["restore", a.backups, "--apply"]):
            self.refuses(b, "did not make", *words)

    def test_a_host_that_has_been_a_member_never_founds_a_cluster(self):
        a = self.hosts.add("a").up()
        self.put(a, "key")
        wait_for(lambda: list(a.backups.glob("*.db.zst")), "a backup")
        a.stop()
        whole = shutil.copytree(a.home, self.hosts.root / "whole")
        for reason, *lost in [("only member", "data"),
                              ("member.env is gone", "data-state/member.env"),
                              ("cluster is gone", "data-state/cluster"),
                              ("member.env is gone", "data", "data-state/member.env"),
                              ("cluster is gone", "data", "data-state/cluster"),
                              ("did not make", "data-state"),
                              ("backups of an earlier cluster", "data", "data-state")]:
            with self.subTest(lost=lost):
                subprocess.run(["rm", "-r", *lost], cwd=a.home, check=True)
                self.refuses(a, reason, "up")
                if "data" in lost:
                    self.refuses(a, "holds no store", "recover", "--apply")
            shutil.rmtree(a.home)
            shutil.copytree(whole, a.home)
        (a.state_dir / "cluster").write_text((whole / "data-state/cluster").read_text()[:900])
        self.refuses(a, "cluster: .*cut short.* Move that directory away", "up")

    def test_an_interrupted_up_is_finished_and_an_interrupted_join_is_not(self):
        a = self.hosts.add("a").up("--snapshot-schedule=")
        self.put(a, "key")
        a.stop()
        set_phase(a, "founding")
        self.assertEqual(self.keys(a.up()), ["key"])
        a.stop()
        shutil.rmtree(a.data_dir)
        set_phase(a, "founding")
        self.assertEqual(self.keys(a.up()), [])
        a.stop()
        shutil.rmtree(a.data_dir)
        set_phase(a, "pending")
        self.refuses(a, "Repeat that command", "up")
        self.refuses(a, "holds no store", "recover", "--apply")
        b = self.hosts.add("b").up()
        a.up("--join", b.invite())
        self.assertEqual(sorted(self.ids(b)), ["a", "b"])

    def test_a_host_whose_own_cluster_is_lost_joins_another(self):
        b = self.hosts.add("b").up(*QUICK)
        invitation = b.invite()
        for name, lost in ("sole", ["data"]), ("blank", ["data", "data-state"]):
            host = self.hosts.add(name).up()
            backup, = wait_for(lambda: list(host.backups.glob("*.db.zst")), "a backup")
            host.stop()
            subprocess.run(["rm", "-r", *lost], cwd=host.home, check=True)
            host.up("--join", invitation)
            self.assertIn(name, self.ids(b))
            self.assertTrue(backup.exists())
            # Only the old record has the CAs with which that backup can be restored.
            self.assertEqual(len(list(host.state_dir.glob("cluster.*"))), name == "sole")

    def test_further_names_are_in_the_certificate_until_they_are_changed(self):
        def accepts(name):
            context = ssl.create_default_context(cafile=a.state_dir / "client-ca.crt")
            context.load_cert_chain(a.state_dir / "root.crt", a.state_dir / "root.key")
            try:
                with socket.create_connection((a.address, a.port)) as link:
                    context.wrap_socket(link, server_hostname=name).close()
                return True
            except ssl.SSLCertVerificationError:
                return False

        names = ["store.example", "x.pods.example", "192.0.2.9", "2001:db8::9", "other.example"]
        a = self.hosts.add("a")
        for flags, accepted in [
                (["--tls-san=store.example,*.pods.example", "--tls-san=192.0.2.9,2001:db8::9"],
                 names[:4]),
                ([], names[:4]), (["--tls-san=other.example"], names[4:]), (["--tls-san="], [])]:
            a.up(*flags)
            self.assertEqual(list(filter(accepts, names)), accepted, flags)
            a.stop()

    def test_a_sole_member_moves_by_recover_and_can_be_joined_there(self):
        a = self.hosts.add("a").up(*QUICK)
        self.put(a, "key")
        a.stop()
        a.address = "127.0.0.2"
        self.refuses(a, "pintle recover --address", "up", "--address", a.address)
        a.launch("recover", "--address", a.address, "--apply").wait_ready()
        self.assertEqual(a.members()[0]["peerURLs"], [a.peer_url])
        b = self.hosts.add("b").up("--join", a.invite())
        self.assertEqual(b.ctl("get", "key", "--consistency=s"), "key\n1\n")

    def test_invite_refuses_without_authentication_or_a_running_member(self):
        a = self.hosts.add("a").up()
        a.ctl("auth", "disable")
        out = self.hosts.root / "out"
        for flags in [], ["--out", out], ["--user=shop", "--out", out]:
            self.assertRegex(a.run("invite", *flags, status=1), "^Error: authentication is off")
        self.assertFalse(out.exists())
        self.assertEqual(a.ctl("user", "list"), "root\n")
        a.ctl("auth", "enable")
        self.assertIn("exists already", a.run("invite", "--out", a.invite(), status=1))
        self.assertEqual(a.invite().stat().st_mode & 0o777, 0o600)
        a.stop()
        self.refuses(a, "only member does not answer", "invite")


class Joins(Case):
    def test_the_second_host_votes_only_with_a_third(self):
        a, b = self.cluster("ab")
        a.process.wait_said(TOO_FEW)
        a.wait_voters("a")
        b.kill()
        self.put(a, "key")
        b.up()
        reader, writer = os.pipe()
        os.write(writer, run(b.command("invite")).stdout.encode())  # from the learner
        os.close(writer)
        c = self.hosts.add("c").launch("up", "--join", "-", stdin=reader).wait_ready()
        os.close(reader)
        a.wait_voters("abc")
        a.stop()
        self.assertEqual(self.keys(c), ["key"])

    def test_without_the_minimum_a_second_member_is_promoted(self):
        a, _ = self.cluster("ab", "--promote-min-voters=0")
        a.wait_voters("ab")
        self.assertNotIn(TOO_FEW, a.said())

    def test_a_repeated_join_starts_a_voter_without_which_there_is_no_quorum(self):
        a, b = self.cluster("ab", "--promote-min-voters=2")
        a.wait_voters("ab")
        invitation = a.invite()
        b.kill()
        b.up("--join", invitation, BRIEFLY)
        b.ctl("put", "key", "value")

    def test_four_hosts_join_at_once(self):
        hosts = self.cluster("abcde")
        self.put(hosts[-1], "key")
        for host in hosts:
            self.assertEqual(self.keys(host), ["key"])
            self.wait_peers(host, "abcde")

    def test_dns_names_and_ipv6(self):
        if not pathlib.Path("/proc/net/if_inet6").read_text().count(" lo\n"):
            self.skipTest("no IPv6")
        a = self.hosts.add("a", address="::1").up(*QUICK)
        invitation = a.invite()
        b = self.hosts.add("b", address="localhost")
        b.up("--join", invitation, "--listen-address=127.0.0.1", f"--endpoints=[::1]:{a.port}")
        c = self.hosts.add("c", address="::1").up("--join", invitation)
        a.wait_voters("abc")
        self.assertEqual({m["peerURLs"][0] for m in a.members()},
                         {host.peer_url for host in (a, b, c)})
        b.stop()
        self.put(b.up(), "key")
        self.assertIn(f'"https://127.0.0.1:{b.peer_port}"', b.said())
        self.assertIn("key", self.application(b, "app", "--prefix=k").etcdctl("get", "key", at=c))

    def test_a_member_changes_its_address(self):
        a, b, c = self.cluster("abc")
        before = self.ids(a)
        c.stop()
        c.address, c.peer_port = "127.0.0.3", free_port()
        c.up("--address", c.address, "--peer-port", c.peer_port)
        self.assertIn([c.peer_url], [m["peerURLs"] for m in a.members()])
        b.stop()
        self.put(c, "needs the vote of c")
        self.assertEqual(self.ids(a), before)

    def test_a_member_heals_under_its_id_whatever_it_has_lost(self):
        a, b, c = self.cluster("abc")
        self.put(a, "key")
        invitation, before = a.invite(), self.ids(a)
        for lost, flags, says in [
                ([], ["--join", invitation], "keeps its data"),
                (["data"], [], READY),
                (["data"], ["--join", invitation], "heals under that member's id"),
                (["data-state/cluster"], ["--join", invitation], "keeps its data"),
                (["data-state/member.env"], ["--join", invitation], "keeps its data"),
                (["data-state"], ["--join", invitation], "keeps its data"),
                (["data", "data-state"], ["--join", invitation], "heals under that member's id")]:
            c.stop()
            subprocess.run(["rm", "-rf", *lost], cwd=c.home, check=True)
            if "data" in lost:
                self.refuses(c, "holds no store", "recover", "--apply")
            if "data-state" in lost:
                self.refuses(c, "knows this host as c", "up", *flags, "--name=other")
            self.assertIn(says, c.up(*flags).said())
            self.assertEqual((self.keys(c), self.ids(c)), (["key"], before), lost)
        self.assertEqual(list(c.data_dir.glob("member.*")), [])

    def test_a_member_heals_from_peers_that_joined_after_its_invitation(self):
        a, b = self.cluster("ab")
        old = a.invite()
        c, d, e = (self.hosts.add(name).launch("up", "--join", old) for name in "cde")
        a.wait_voters("abcde")
        self.put(a, "key")
        self.wait_peers(b, "abcde")
        before = self.ids(a)
        a.stop()
        b.stop()
        shutil.rmtree(b.data_dir)
        self.assertEqual((self.keys(b.up()), self.ids(b)), (["key"], before))
        b.stop()
        # No member of the old invitation runs.
        shutil.rmtree(a.data_dir)
        shutil.rmtree(a.state_dir)
        self.refuses(a, f"(?s)no member with a quorum.*{b.url}", "up", "--join", old, BRIEFLY)
        a.up("--join", old, f"--endpoints=127.0.0.1:{c.port},{d.url}")
        self.assertEqual((self.keys(a), self.ids(a)), (["key"], before))

    def test_the_log_may_be_on_another_disk(self):
        a, b, c = hosts = [self.hosts.add(name) for name in "abc"]
        for host in hosts:
            override(host, f"ETCD_WAL_DIR={host.home}/log")
        invitation = a.up(*QUICK).invite()
        b.launch("up", "--join", invitation)
        c.up("--join", invitation)
        a.wait_voters("abc")
        self.put(a, "key")
        before = self.ids(a)
        a.stop()
        shutil.rmtree(a.data_dir)
        self.assertEqual(a.launch("up").process.wait_exit(), 1)
        self.assertIn("mount its volume", a.said())
        shutil.rmtree(a.home / "log")
        self.assertEqual((self.keys(a.up()), self.ids(a)), (["key"], before))
        for host in hosts:
            host.stop()
        b.launch("recover", "--gone=a,c", "--apply").wait_ready()
        c.up("--join", invitation, "--endpoints", b.url)
        self.assertEqual(c.ctl("get", "key", "--consistency=s"), "key\n1\n")
        for host in hosts:
            self.assertTrue(list(host.home.glob("log/*.seg")), host.files())
            self.assertFalse(list(host.data_dir.glob("member/wal/*.seg")))

    def test_a_removed_host_joins_again_only_with_discard(self):
        a, b, c = self.cluster("abc")
        self.put(a, "key")
        invitation, history, old_id = a.invite(), self.history(c), self.ids(a)["c"]
        wait_for(lambda: a.ctl("member", "remove", "c"), despite=Failure, pause_max_s=0.5)
        c.process.wait_exit()
        self.assertIn("has erased its keys", c.said())
        self.refuses(c, "was removed", "up")
        self.refuses(c, "has no member", "invite")
        self.refuses(c, f"was removed.*--discard {history}", "up", "--join", invitation)
        c.up("--join", invitation, "--discard", history)
        a.wait_voters("abc")
        self.assertNotEqual(self.ids(a)["c"], old_id)
        self.assertEqual(self.keys(c), ["key"])
        self.assertTrue((c.data_dir / f"member.{history}/snap/store.mdb").exists())

    def test_replace_never_picks_one_of_two_namesakes(self):
        a, b = self.cluster("ab")
        b.stop()
        override(b, "ETCD_NAME=a")  # as if both had joined at the same moment
        b.up()
        self.refuses(self.hosts.add("a"), "several members are named a",
                     "up", "--join", a.invite(), "--replace")

    def test_a_name_is_taken_only_with_replace_and_under_its_conditions(self):
        a, b, c = self.cluster("abc")
        invitation, before = a.invite(), self.ids(a)
        new = self.hosts.add("c")
        replace = "up", "--join", invitation, "--replace"
        self.refuses(new, "has a member named c.*--replace", *replace[:3])
        self.refuses(new, "c is still running", *replace, "--timeout=3s")
        # A member under repair takes part in consensus and gives no status. So does this one.
        b.stop()
        override(b, f"ETCD_LISTEN_CLIENT_URLS=https://127.0.0.1:{free_port()}")
        b.up()
        c.kill()
        wait_for(lambda: "b is under repair" in self.refuses(new, ".", *replace, BRIEFLY))
        b.stop()
        self.refuses(new, "no member with a quorum", *replace, BRIEFLY)
        override(b)
        b.up()
        self.assertEqual(self.ids(a), before)
        new.up(*replace[1:])
        self.assertIn("still has the keys of the CAs", new.said())
        a.wait_voters("abc")
        self.assertNotIn(before["c"], self.ids(a).values())
        c.launch("up").process.wait_exit()
        self.refuses(c, "was removed", "up")


if __name__ == "__main__":
    unittest.main()
