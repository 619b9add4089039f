"""`pintle restore` and `pintle recover` on hosts with the operator's certificates, or with none."""
import shutil
import unittest

from operators import (CERTIFICATE, ONE_CA, OPEN, PASSWORD, PLAIN, SERVER_ONLY, TWO_CAS,
                       OperatorsCase)
from fixtures import PATIENCE_S, PINTLE, Failure, wait_for
from fixtures.bucket import KEY_ID, SECRET, S3Server, age_keygen
from fixtures.up import run
from install.systemd_host import SystemdHost
from ports import free_ports
from test_restore import APPLY, PLANNED, next_second

LOCKED_OUT = "credentials are not those of a restored user"
STRANGER = "names no cluster, and none of the present members"


def fixed_settings(host):
    return sorted(line for line in (host.state_dir / "member.env").read_text().splitlines()
                  if any(word in line for word in ("_URLS", "_FILE", "_CERT_", "_DIR")))


class Restores(OperatorsCase):
    def plan(self, host, *words, verb="restore"):
        before = host.files()
        said = host.run(verb, *words)
        self.assertIn(PLANNED, said)
        self.assertNotRegex(said, "CAs|new invitation")
        self.assertEqual(host.files(), before)
        return said

    def restore(self, host, *words, verb="restore", is_same_cluster=True):
        """The member has no fault, no keys of Pintle's, and the site's authentication."""
        host.launch(verb, *words, APPLY).wait_ready()
        is_on = str(host.site.auth != OPEN).lower()
        self.assertIn(f"Authentication Status: {is_on}", host.ctl("auth", "status"))
        name, = host.record()["cluster-name"]
        self.assertEqual(name == host.site.name, is_same_cluster)
        self.assertEqual([note for note in host.notes() if note.split("/")[1] in ("ca", "holder")],
                         [f"pintle/ca/{name}"])
        self.assertEqual(list(host.state_dir.glob("*.key")), [])
        host.ctl("del", "none")

    def snapshot(self, host):
        path = self.hosts.root / f"{len(list(self.hosts.root.iterdir()))}.db"
        host.ctl("snapshot", "save", path)
        return path

    def wait_backup(self, host):
        wait_for(lambda: list(host.backups.glob("*.log.zst")), "the first backup")

    def users(self, host):
        return host.ctl("user", "list").split()

    def test_an_open_cluster_stays_as_it_is(self):
        a, = self.site(PLAIN).by_hand("a")
        a.stop()
        second = f"http://127.0.0.1:{free_ports(1)[0]}"
        further = {"wal-dir": a.home / "log", "listen-client-urls": f"{a.url},{second}",
                   "advertise-client-urls": ",".join(sorted([a.url, second], reverse=True))}
        shutil.rmtree(a.data_dir)
        a.launch_by_hand(*(f"--{name}={value}" for name, value in further.items())).wait_serving()
        a.adopt(**further)
        (a.data_dir / "member.etcd").mkdir()
        (a.data_dir / "member.etcd/db").write_text("etcd's")
        self.wait_backup(a)
        settings, kept = fixed_settings(a), self.put(a, "kept")
        self.put(a, "lost")
        for verb, words, keys in ("recover", [], ["kept", "lost"]), (
                "restore", [f"--to-revision={kept}"], ["kept"]):
            a.stop()
            plan = self.plan(a, *words, verb=verb)
            self.assertIn("Authentication will be off", plan)
            self.assertNotRegex(plan, "[Oo]ld members")
            self.restore(a, *words, verb=verb)
            self.assertEqual((self.keys(a), self.users(a)), (keys, []))
            self.assertEqual(fixed_settings(a), settings)
        self.assertIn("kept", a.ctl("get", "kept", f"--endpoints={second}"))
        self.assertEqual((a.data_dir / "member.etcd/db").read_text(), "etcd's")

    def test_authentication_stays_on_behind_the_time_when_it_was_turned_on(self):
        a, = self.adopted("a", SERVER_ONLY)
        self.wait_backup(a)
        wanted = f"--to-revision={self.put(a, 'open')}"
        snapshot = self.snapshot(a)
        self.put(a, "later")
        a.site.enable_auth(a, PASSWORD)
        a.stop()
        self.assertIn(LOCKED_OUT, self.plan(a, wanted))
        self.assertIn(LOCKED_OUT, self.plan(a, wanted, "--user=root:wrong"))
        self.assertNotIn(LOCKED_OUT, self.plan(a, wanted, *a.site.admin_flags()))
        self.refuses(a, "no user root.*Leave --backup-access out", "restore", wanted,
                     "--backup-access", APPLY)
        # The host's store alone, and its backups alone, know as much as its memory.
        (a.state_dir / "access").unlink()
        self.assertIn("will be on", self.plan(a, snapshot, f"--snapshot-dir={a.home}/none"))
        shutil.rmtree(a.data_dir)
        self.restore(a, snapshot, *a.site.admin_flags())
        self.assertEqual((self.keys(a), self.users(a)), (["open"], ["root"]))

        # An administrator's later decision counts too.
        snapshot = self.snapshot(a)
        a.ctl("auth", "disable")
        a.stop()
        self.assertRegex(self.plan(a, snapshot, "--backup-access"), "Authentication will be on")
        self.assertIn("turned off after the backup", self.plan(a, snapshot))
        a.site.auth = OPEN
        self.restore(a, snapshot)

    def test_another_clusters_snapshot_changes_neither_the_users_nor_the_certificates(self):
        a, = self.adopted("a", TWO_CAS, CERTIFICATE)
        other, = self.site(PLAIN).by_hand("o")
        self.put(other, "other")
        for i in range(40):  # its auth revision is the higher one
            other.ctl("role", "add", f"role-{i}")
        foreign = self.snapshot(other)
        other.adopt()
        self.wait_named(other)
        named = self.snapshot(other)
        own, = self.cluster("p")
        invitation, own_snapshot = own.invite(), self.snapshot(own)
        for host in a, other, own:
            host.stop()
        for snapshot in named, own_snapshot:
            self.refuses(a, f"not of the cluster {a.site.name}", "restore", snapshot, APPLY)
        self.refuses(a, "never changes this host", "restore", own_snapshot, "--invitation",
                     invitation, "--gone=p", APPLY)
        plan = self.plan(a, foreign, "--gone=o")
        self.assertIn(STRANGER, plan)
        self.assertNotIn(LOCKED_OUT, plan)
        settings = fixed_settings(a)
        self.restore(a, foreign, "--gone=o")
        self.assertEqual((self.keys(a), self.users(a)), (["other"], ["root"]))

        # Nor does the loss of the host's record or settings.
        a.stop()
        (a.state_dir / "cluster").unlink()
        self.restore(a, "--gone=o", verb="recover")
        self.assertEqual(fixed_settings(a), settings)
        a.stop()
        (a.state_dir / "member.env").unlink()
        self.refuses(a, "lost its settings", "recover", APPLY)

    def test_a_recovery_closes_an_open_store_that_was_put_in_by_hand(self):
        a, = self.adopted("a", PLAIN, PASSWORD)
        other, = self.site(PLAIN).by_hand("o")
        self.put(other, "other")
        for i in range(40):  # its auth revision is the higher one
            other.ctl("role", "add", f"role-{i}")
        snapshot = self.snapshot(other)
        a.stop()
        shutil.rmtree(a.data_dir)
        run([f"{PINTLE}utl", "snapshot", "restore", snapshot, "--data-dir", a.data_dir, "--name=a",
             f"--initial-cluster=a={a.peer_url}", f"--initial-advertise-peer-urls={a.peer_url}"])
        a.boot().process.wait_said("pintle recover")
        a.stop()
        self.restore(a, verb="recover")
        self.assertEqual((self.keys(a), self.users(a)), (["other"], ["root"]))

    def test_a_removed_host_keeps_the_name_and_the_certificates(self):
        a, b = self.adopted("ab", ONE_CA, PASSWORD)
        self.put(b, "key")
        wait_for(lambda: a.ctl("member", "remove", b.record()["self"][0]), "the removal",
                 despite=Failure)
        b.process.wait_exit()
        a.stop()
        self.assertIn(LOCKED_OUT, self.plan(b, "--gone=a", verb="recover"))
        self.restore(b, "--gone=a", *b.site.admin_flags(), verb="recover")
        self.assertEqual(self.keys(b), ["key"])
        b.invite()

    def test_backups_and_snapshots_from_before_the_last_etcd_member_was_adopted(self):
        a, b, c = self.site(ONE_CA, PASSWORD).by_hand("abc", self.etcd())
        self.put(a, "etcd")
        a.ctl("user", "add", "revoked", "--no-password")
        of_etcd = self.snapshot(a)
        a.adopt()
        self.wait_backup(a)
        self.put(a, "mixed")
        next_second()  # the archive notes the time about once a second
        next_second()
        moment = next_second()
        self.put(a, "later")
        a.ctl("user", "delete", "revoked")
        self.assertEqual(a.notes(), [])
        self.refuses_running(a, "--gone=b,c", f"--gone={b.url},{c.url}")
        for host in b, c:
            host.adopt()
        self.wait_named(a)
        wait_for(lambda: a.record().get("history"), "the history's name")
        for host in a, b, c:
            host.stop()
        for words in [of_etcd], ["--to-time", moment]:
            plan = self.plan(a, *words, "--gone=b,c")
            self.assertNotRegex(plan, f"{STRANGER}|{LOCKED_OUT}|not this host's present history")
            self.assertIn("Withdrawn since the backup, and staying so:\n    user revoked", plan)
        self.restore(a, "--to-time", moment, "--gone=b,c")
        self.assertEqual((self.keys(a), self.users(a)), (["etcd", "mixed"], ["root"]))
        b.boot(), c.boot()
        for host in b, c:
            wait_for(lambda: "verdict" in host.record(), f"the verdict of {host.name}")
        for host in a, b, c:
            host.stop()
        self.restore(a, of_etcd, "--gone=b,c")
        self.assertEqual((self.keys(a), self.users(a)), (["etcd"], ["root"]))
        b.up("--join", a.invite())
        self.assertEqual(self.ids(a).keys(), {"a", "b"})

    def refuses_running(self, host, *choices):
        for gone in choices:
            self.assertRegex(host.run("restore", gone, APPLY, status=1), "still answer: [bc], [bc]")

    def test_a_majority_of_etcd_that_returns_has_no_effect_on_the_recovered_cluster(self):
        a, b, c = self.site(PLAIN).by_hand("abc", self.etcd())
        a.adopt()
        self.put(a, "kept")
        self.refuses_running(a, "--gone=b,c", f"--gone={b.url},{c.url}")
        for host in a, b, c:
            host.stop()
        self.refuses(a, "silent.*--gone b,c", "recover", "--gone=b", APPLY)
        self.assertIn("runs etcd cannot be told", self.plan(a, "--gone=b,c", verb="recover"))
        self.restore(a, "--gone=b,c", verb="recover")
        for host in b, c:
            host.launch_by_hand(program=self.etcd())
        self.put(b.wait_serving(), "old")
        for host in b, c:
            host.process.wait_said("mismatch")
        self.put(a, "new")
        self.assertEqual((self.keys(a), list(self.ids(a))), (["kept", "new"], ["a"]))
        self.assertIn(b.url, a.ctl("status", status=None))

    def test_a_member_that_advertises_loopback_is_found_by_its_peer_port(self):
        site = self.site(PLAIN)
        a, b = site.add("a"), site.add("b", address="127.0.0.2")
        shared = {"advertise-client-urls": a.url}
        for host in a, b:
            host.launch_by_hand(f"--initial-cluster=a={a.peer_url},b={b.peer_url}",
                                f"--advertise-client-urls={a.url}")
        b.wait_serving()
        a.wait_serving().adopt(**shared).stop()
        self.refuses(a, "still answer: b", "recover", "--gone=b", APPLY)
        b.stop()
        self.refuses(a, "silent.*--gone b", "recover", APPLY)
        self.restore(a, "--gone=b", verb="recover")

    def test_another_cluster_with_the_same_ca_may_take_an_old_address(self):
        a, b = self.adopted("ab")
        a.stop(), b.stop()
        other = self.site(pki=a.site.pki).add("other", ports=(b.port, b.peer_port))
        other.launch_by_hand("--initial-cluster-token=other").wait_serving()
        self.refuses(a, "still answer: b", "recover", "--gone=b", APPLY)
        self.restore(a, f"--gone={b.url}", verb="recover")
        self.put(other, "key")

    def test_neither_password_nor_token_goes_to_an_old_address(self):
        """The other cluster has the same password, and would give its status after a login."""
        a, b = self.adopted("ab", PLAIN, PASSWORD)
        a.stop(), b.stop()
        other = self.site(PLAIN).add("other", ports=(b.port, b.peer_port))
        other.launch_by_hand("--initial-cluster-token=other").wait_serving()
        other.site.enable_auth(other, PASSWORD)
        self.refuses(a, "still answer: b", "recover", f"--gone={b.url}")

    def test_a_moved_state_directory_stays_one_with_pintles_cas(self):
        a, = self.cluster("a")
        snapshot = self.snapshot(a)
        a.stop()
        (a.state_dir / "cluster").unlink()
        moved = a.state_dir.rename(a.home / "moved")
        self.assertIn("gets new CAs", a.run("restore", snapshot, f"--state-dir={moved}"))

    def test_a_blank_host_brings_an_invitation_or_its_files(self):
        a, = self.adopted("a", TWO_CAS)
        self.wait_named(a)
        self.wait_backup(a)
        wanted, of_open = f"--to-revision={self.put(a, 'open')}", self.snapshot(a)
        self.put(a, "later")
        a.site.enable_auth(a, CERTIFICATE)
        invitation = f"--invitation={a.invite()}"
        a.stop()
        b, c = map(a.site.add, "bc")
        self.refuses(b, "--cert-file", "restore", a.backups, invitation, "--gone=a", APPLY)
        self.refuses(b, "does not say what TLS", "restore", a.backups,
                     f"--invitation={a.state_dir}/cluster", "--gone=a")
        self.refuses(b, "no user root.*authentication on", "restore", of_open, invitation,
                     "--gone=a", *b.tls_flags(), APPLY)
        self.assertIn(LOCKED_OUT, self.plan(b, a.backups, invitation, "--gone=a", *b.tls_flags()))
        for host, words in (b, [invitation]), (c, []):
            self.restore(host, a.backups, wanted, "--gone=a", *words, *host.tls_flags(),
                         *a.site.admin_flags())
            self.assertNotIn(LOCKED_OUT, host.said())
            self.assertEqual((self.keys(host), self.users(host)), (["open"], ["root"]))
            host.invite()
            if host is b:
                b.stop()
        a.boot()
        wait_for(lambda: "verdict" in a.record(), "the verdict of a")
        a.stop()

        # With neither, it gets CAs of its own, and authentication.
        own = self.hosts.add("own")
        own.launch("restore", of_open, "--gone=a", APPLY).wait_ready()
        self.assertIn("gets new CAs", own.said())
        self.assertIn("Authentication Status: true", own.ctl("auth", "status"))
        self.assertNotIn("cluster-name", own.record())

    def test_a_blank_host_restores_an_open_cluster_from_its_bucket(self):
        bucket = self.enterContext(S3Server())
        identity, recipient = age_keygen(self.hosts.root)
        a, = self.site(PLAIN).by_hand("a")
        b = a.site.add("b")
        a.environment = b.environment = {"AWS_ACCESS_KEY_ID": KEY_ID,
                                         "AWS_SECRET_ACCESS_KEY": SECRET}
        a.adopt(**{"snapshot-url": bucket.url("store"), "snapshot-recipients": recipient})
        words = "--invitation", a.invite(), "--identity", identity, "--gone=a"
        revision = self.put(a, "key")
        wait_for(lambda: f"Restore revision {revision} " in b.run("restore", *words, status=None),
                 "the upload", pause_max_s=0.5)
        a.kill()
        self.assertRegex(self.plan(b, *words), "(?s)no TLS.*go to a bucket.*will be off")
        self.restore(b, *words)
        self.assertEqual((self.keys(b), self.users(b)), (["key"], []))

    def test_a_copy_under_the_same_ca_leaves_its_original_alone(self):
        a, b = self.adopted("ab", TWO_CAS, PASSWORD)
        self.wait_named(a)
        self.put(a, "key")
        snapshot, notes = self.snapshot(a), a.notes()
        b.stop()
        twin = a.site.add("twin", ports=(b.port, *free_ports(1)))
        self.refuses(twin, "clients could write to the copy", "restore", snapshot, "--copy",
                     *twin.tls_flags(), APPLY)
        # The original keeps calling this peer port.
        copy = a.site.add("copy", ports=(*free_ports(1), b.peer_port))
        words = snapshot, "--copy", *copy.tls_flags(), *a.site.admin_flags()
        self.assertIn("does not affect its original", self.plan(copy, *words))
        self.restore(copy, *words, is_same_cluster=False)
        copy.process.wait_said("mismatch")
        self.put(copy, "copy")
        self.assertEqual(self.keys(copy), ["copy", "key"])
        self.assertEqual([host.record().get("verdict") for host in (a, copy)], [None, None])
        copy.stop()
        b.boot().wait_ready()
        self.assertEqual(self.keys(a), ["key"])
        self.assertIn(f"pintle/ca/{a.site.name}", set(notes) & set(a.notes()))


class Service(unittest.TestCase):
    def test_the_wait_for_a_restored_service_needs_no_credentials(self):
        host = self.enterContext(SystemdHost(["pintle", "pintlectl"])).boot()
        ctl = f"pintlectl --dial-timeout={PATIENCE_S}s --command-timeout={PATIENCE_S}s"
        host.sh("""mkdir -p /var/backups; cd /tmp
            systemd-run --unit=old -E ETCD_DATA_DIR=/tmp/old -E ETCD_NAME=old pintle
            printf '%s\\n' 'pintle-cluster 1' 'cluster-name operator-1' 'authentication on' \\
                'setting advertise-client-urls=http' 'setting initial-advertise-peer-urls=http' \\
                end >invitation""")
        host.wait(f"{ctl} put key value")
        host.sh(f"""{ctl} user add root:secret; {ctl} user grant-role root root; {ctl} auth enable
            {ctl} --user=root:secret snapshot save /tmp/backup.db; systemctl stop old""")
        said = host.sh("pintle restore /tmp/backup.db --invitation=/tmp/invitation "
                       "--address=127.0.0.1 --apply")
        self.assertRegex(said, f"(?s){LOCKED_OUT}.*credentials get no status")
        host.sh("pintle up --user=root:secret; pintle invite --out=/tmp/new")
        self.assertIn("\nauthentication on\n", host.sh("cat /tmp/new"))


if __name__ == "__main__":
    unittest.main()
