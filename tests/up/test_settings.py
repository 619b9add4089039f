"""The settings that all members share live in the cluster."""
import base64
import collections
import os
import re
import socket
import ssl
import unittest

from case import QUICK, Case, forget_settings, metric
from fixtures import wait_for
from fixtures.bucket import KEY_ID, SECRET

MIB = 1 << 20
BUCKET = "--snapshot-url=s3://backups/store?endpoint=http://127.0.0.1:1"  # nothing listens there
QUOTA = "etcd_server_quota_backend_bytes"


def quota(mib):
    return f"--quota-backend-bytes={mib * MIB}"


def notes(host):
    """The values of the notes, each joined from its parts."""
    values = collections.defaultdict(str)
    for kind, digest, part in re.findall(r"(?m)^(pintle/settings[^/]*/)(\w+)/\d+/(.*)",
                                         host.ctl("role", "list")):
        values[kind, digest] += part
    return [kind + value for (kind, _), value in values.items()]


def wait_note(host, number):
    wait_for(lambda: [note.split("/")[2] for note in notes(host)] == [str(number)],
             f"note {number}")


def status(host):
    return " ".join(host.ctl("status", status=None).split())


def wait_status(host, text, is_shown=True):
    wait_for(lambda: (text in status(host)) == is_shown, text, pause_max_s=0.5)


def put_megabyte(host, **options):
    return host.ctl("put", "large", input=base64.b64encode(os.urandom(750_000)).decode(), **options)


def restart(host, *flags):
    host.stop()
    return host.up(*flags)


def has_name(host, name):
    context = ssl.create_default_context(cafile=host.state_dir / "client-ca.crt")
    context.load_cert_chain(host.state_dir / "root.crt", host.state_dir / "root.key")
    try:
        with socket.create_connection((host.address, host.port)) as link:
            context.wrap_socket(link, server_hostname=name).close()
    except ssl.SSLCertVerificationError:
        return False
    return True


class Settings(Case):
    def test_a_change_reaches_each_host_and_no_stale_invitation_undoes_it(self):
        a, b, c = self.cluster("abc", quota(4))
        stale = a.invite()
        restart(a, quota(64), "--shared-tls-san=store.example")
        wait_note(a, 2)
        wait_status(a, "b differs from the cluster's settings in --quota-backend-bytes")
        wait_for(lambda: has_name(b, "store.example"), "the shared name")
        self.assertEqual(metric(b, QUOTA), 4 * MIB)
        for host in restart(b), restart(c), self.hosts.add("d").up("--join", stale, quota(4)):
            self.assertEqual(metric(host, QUOTA), 64 * MIB)
        wait_status(a, "differs", False)
        wait_note(a, 2)

    def test_long_settings_reach_each_host_and_its_invitations(self):
        a, b = self.cluster("ab")
        a.environment = b.environment = {"AWS_ACCESS_KEY_ID": KEY_ID,
                                         "AWS_SECRET_ACCESS_KEY": SECRET}
        names = ",".join(f"store-{i}.example.org" for i in range(40))
        wait_note(restart(a, BUCKET, "--snapshot-unencrypted", f"--shared-tls-san={names}"), 2)
        self.assertIn("setting snapshot-url=s3://backups/store", b.invite().read_text())
        self.assertIn("s3://backups/store", (restart(b).state_dir / "member.env").read_text())
        self.assertTrue(has_name(b, "store-39.example.org"))

    def test_dropping_an_override_is_refused_if_the_store_has_outgrown_the_note(self):
        a, b = self.cluster("ab", quota(2))
        for host in a, b:
            (host.state_dir / "overrides.env").write_text(f"ETCD_QUOTA_BACKEND_BYTES={64 * MIB}\n")
            restart(host)
        for _ in range(6):
            put_megabyte(a)
        restart(a)
        b.stop()
        (b.state_dir / "overrides.env").unlink()
        self.refuses(b, "does not fit", "up")

    def test_a_change_without_a_quorum_reaches_the_note_later(self):
        a, b, c = self.cluster("abc")
        for host in a, b, c:
            host.stop()
        a.launch("up", quota(64)).process.wait_said("issued the certificates")
        b.up()
        wait_note(b, 2)
        self.assertEqual(metric(c.up(), QUOTA), 64 * MIB)

    def test_a_quota_that_the_store_does_not_fit_is_refused(self):
        a = self.hosts.add("a").up(*QUICK)
        for _ in range(6):
            put_megabyte(a)
        restart(a)
        b = self.hosts.add("b")
        b.state_dir.mkdir(0o700, parents=True)
        (b.state_dir / "overrides.env").write_text(f"ETCD_QUOTA_BACKEND_BYTES={2 * MIB}\n")
        self.refuses(b, "does not fit", "up", "--join", a.invite())
        a.stop()
        self.refuses(a, "does not fit.*--quota-backend-bytes", "up", quota(2))
        (a.state_dir / "overrides.env").write_text(f"ETCD_QUOTA_BACKEND_BYTES={2 * MIB}\n")
        self.refuses(a, "does not fit.*overrides.env", "up")

    def test_a_full_member_starts(self):
        a = self.hosts.add("a").up(quota(2))
        wait_for(lambda: "space exceeded" in put_megabyte(a, status=None), "the alarm")
        self.assertIn("a has reached its quota", status(restart(a)))

    def test_an_alarm_names_its_member_and_goes_with_it(self):
        a, _, c = self.cluster("abc")
        (c.state_dir / "overrides.env").write_text(f"ETCD_QUOTA_BACKEND_BYTES={2 * MIB}\n")
        restart(c)
        wait_status(a, "c differs from the cluster's settings in --quota-backend-bytes")
        wait_for(lambda: "space exceeded" in put_megabyte(a, status=None), "the alarm")
        wait_status(a, "c has reached its quota of 2.1 MB")
        self.assertNotIn("compaction --physical", status(a))
        removal = "member", "remove", f"{self.ids(a)['c']:x}"
        wait_for(lambda: "removed from" in a.ctl(*removal, status=None), "the removal")
        wait_for(lambda: "OK" in a.ctl("put", "key", "1", status=None), "writes")

    def test_a_restore_takes_the_newest_and_with_new_cas_no_bucket(self):
        a, b, c = (self.hosts.add(name) for name in "abc")
        for host in a, b, c:
            host.environment = {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET}
        early, late = self.hosts.root / "early.db", self.hosts.root / "late.db"
        a.up(quota(4), BUCKET, "--snapshot-unencrypted")
        stale = a.invite()
        a.ctl("snapshot", "save", early)
        wait_note(restart(a, quota(64)), 2)
        a.ctl("snapshot", "save", late)
        fresh = a.invite()
        a.stop()
        plan = "The quota is 67 MB, and backups go to a bucket"
        self.assertIn(plan, a.run("restore", early))
        for snapshot, invitation in (late, stale), (early, fresh):
            self.assertIn(plan, b.run("restore", snapshot, "--invitation", invitation, "--gone=a"))
        c.launch("restore", late, "--gone=a", "--apply").wait_ready()
        self.assertEqual(metric(c, QUOTA), 64 * MIB)
        self.assertNotIn("backups%2Fstore", str(notes(c)))
        self.assertNotIn("s3://", (c.state_dir / "member.env").read_text())

    def without_note(self, quota_of_b=2048):
        """Two members, as release 0.7 has left them."""
        a = self.hosts.add("a").up(*QUICK)
        b = self.hosts.add("b").up("--join", a.invite())
        forget_settings(a, b)
        settings = b.state_dir / "member.env"
        settings.write_text(settings.read_text().replace(str(2048 * MIB), str(quota_of_b * MIB)))
        return a.up(), b

    def test_members_that_agree_get_the_first_note(self):
        a, b = self.without_note()
        wait_for(lambda: notes(a), "a's settings")
        self.assertRegex(" ".join(notes(a)), r"^pintle/settings-of/\S+$")
        b.up()
        wait_note(a, 1)

    def test_members_that_disagree_keep_their_settings_until_one_is_chosen(self):
        a, b = self.without_note(64)
        b.up()
        wait_status(a, "The members disagree about --quota-backend-bytes")
        self.assertEqual([metric(host, QUOTA) for host in (a, b)], [2048 * MIB, 64 * MIB])
        restart(b, "--share-settings")
        wait_note(a, 1)
        self.assertEqual(metric(restart(a), QUOTA), 64 * MIB)


if __name__ == "__main__":
    unittest.main()
