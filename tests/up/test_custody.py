"""Who has the keys of the CAs, and which certificates the cluster has issued."""
import contextlib
import http.client
import json
import os
import signal
import ssl
import subprocess
import unittest

from case import Case, set_phase
from fixtures import PATIENCE_S, PINTLE, Failure, wait_for
from fixtures.up import run


def private_keys(host):
    return sorted(path.name for path in host.state_dir.iterdir()
                  if b"PRIVATE KEY" in path.read_bytes() or b"-ca-key " in path.read_bytes())


class Custody(Case):
    def faults(self, host, kind):
        said = run([f"{PINTLE}ctl", "status", "-w", "json"], None,
                   {"PINTLE_STATE_DIR": str(host.state_dir)}).stdout
        return [fault["title"] for fault in json.loads(said)["faults"] if kind in fault["kind"]]

    def wait_faults(self, host, kind, *titles):
        wait_for(lambda: self.faults(host, kind) == list(titles), f"the faults {titles}",
                 pause_max_s=0.5)

    def remove(self, at, name):
        wait_for(lambda: at.ctl("member", "remove", name), despite=Failure, pause_max_s=0.5)

    def scraper(self, host, application):
        """Returns a function that reads the metrics, always on the same connection."""
        context = ssl.create_default_context(cafile=application.folder / "ca.pem")
        context.load_cert_chain(application.folder / "cert.pem", application.folder / "key.pem")
        connection = self.enterContext(contextlib.closing(http.client.HTTPSConnection(
            host.address, host.port, context=context, timeout=PATIENCE_S)))
        connection.connect()
        connection.auto_open = False

        def scrape():
            with contextlib.suppress(OSError, http.client.HTTPException):
                connection.request("GET", "/metrics")
                return connection.getresponse().read().decode()
        return scrape

    def test_a_removed_host_erases_its_keys_or_is_reported(self):
        a, b, c, d = self.cluster("abcd")
        ids = self.ids(a)
        (d.state_dir / "cluster.17.tmp").write_bytes((d.state_dir / "cluster").read_bytes())
        (d.state_dir / "mine.key").write_bytes((d.state_dir / "root.key").read_bytes())
        self.remove(a, "d")
        d.process.wait_exit()
        self.assertEqual(private_keys(d), ["mine.key"])
        self.assertIn(f"pintle/erased/{ids['d']:x}", a.ctl("role", "list"))
        self.wait_faults(a, "keys-left")

        c.stop()
        self.remove(a, "c")
        self.wait_faults(a, "keys-left", "Former hosts may have the keys of the CAs: c")
        self.assertIn("no former host", a.run("up", "--erased=b", status=1))
        for _ in range(2):
            a.run("up", "--erased=c")
        self.wait_faults(a, "keys-left")

        set_phase(c, "removed")  # as release 0.7 leaves it
        self.assertIn("was removed", c.run("up", status=1))
        self.assertEqual(private_keys(c), [])
        c.up("--join", a.invite(), "--discard", self.history(a))
        a.wait_voters("abc")

    def test_hosts_that_a_recovery_leaves_behind_are_reported_until_they_join(self):
        a, b, c = self.cluster("abc")
        for host in a, b, c:
            host.stop()
        a.launch("recover", "--gone=b,c", "--apply").wait_ready()
        b.up("--join", a.invite(), "--discard", self.history(b))
        self.wait_faults(a, "keys-left", "Former hosts may have the keys of the CAs: c")

    def test_the_old_cas_stay_while_a_stalled_member_may_have_their_clients(self):
        first, *_, stalled, down = hosts = self.cluster("abcde")
        for host in hosts:
            flags = ["--new-cas"] if host is first else ["--cas-from", first.invite()]
            host.stop()
            host.up(*flags)
        down.stop()
        os.kill(stalled.process.pid, signal.SIGSTOP)
        said = down.run("up", "--drop-old-cas", status=1)
        stalled.kill()
        self.assertIn(f"cannot ask {stalled.url} for its clients", said)

    def test_one_host_drops_the_old_cas_for_all(self):
        b, c, down = hosts = self.cluster("bcd")
        old = self.application(b, "prometheus")
        for host in hosts:
            flags = ["--new-cas"] if host is b else ["--cas-from", b.invite()]
            host.stop()
            host.up(*flags)
        self.wait_faults(b, "old-cas", "The replacement of the CAs is unfinished")
        new = self.application(b, "prometheus")
        # A member closes a connection that sends no request in its first ten seconds, so no
        # command may run between these two lines.
        old_scrape, new_scrape = self.scraper(b, old), self.scraper(b, new)
        self.assertTrue(old_scrape() and new_scrape())
        down.stop()
        said = down.run("up", "--drop-old-cas", status=1)
        self.assertIn(f'still use the old CAs: "{old.user}".', said)
        self.assertTrue(old_scrape())
        before = (down.state_dir / "cluster").read_bytes()
        for _ in range(2):
            down.up("--drop-old-cas", "--cut-off-clients").stop()
        wait_for(lambda: not old_scrape(), "the end of the old connection")
        self.assertTrue(new_scrape())
        (down.state_dir / "cluster").write_bytes(before)  # as if it had missed that step
        down.launch("up").wait_ready()
        self.assertNotIn("client-ca-old", down.record())
        for host in hosts:
            with contextlib.suppress(ssl.SSLError):  # or the refusal shows at the first request
                self.assertIsNone(self.scraper(host, old)())
        self.wait_faults(b, "old-cas")

    def test_a_lost_record_is_written_again_and_a_printed_one_is_private(self):
        a = self.hosts.add("a").up()
        record, key = a.state_dir / "cluster", a.record()["client-ca-key"]
        for damage in record.unlink, lambda: record.write_text("end\n"):
            damage()
            wait_for(lambda: a.record().get("client-ca-key") == key, "the record", despite=OSError)
        with open(self.hosts.root / "printed", "w") as printed:
            os.fchmod(printed.fileno(), 0o664)
            subprocess.run([PINTLE, "invite", "--state-dir", a.state_dir], stdout=printed,
                           check=True)
            self.assertEqual(os.fstat(printed.fileno()).st_mode & 0o777, 0o600)

    def test_the_newest_certificate_of_each_application_is_watched(self):
        a = self.hosts.add("a").up()
        expires = "The certificate of the application {} expires within 30 days".format
        first = self.application(a, "cron", "--days=3")
        self.wait_faults(a, "certificate", expires(first.user))
        second = self.application(a, "cron")
        self.wait_faults(a, "certificate")
        a.ctl("user", "delete", second.user)
        self.wait_faults(a, "certificate", expires(first.user))

        # Release 0.7 has written no note.
        a.ctl("role", "delete", next(role for role in a.ctl("role", "list").split()
                                     if role.startswith(f"pintle/certificate/{first.user}")))
        scrape = self.scraper(a, self.application(a, "prometheus"))
        wait_for(lambda: 'certificate_unknown{application="cron"} 1' in scrape(), "the gauge")
        self.assertTrue(self.scraper(a, first)())
        self.wait_faults(a, "certificate", expires(first.user))

    def test_an_application_that_is_invited_again_keeps_its_rights(self):
        a = self.hosts.add("a").up()
        self.application(a, "shop", "--prefix=/former/")
        shop = self.application(a, "shop", "--prefix=/shop/", "--days=9")
        a.ctl("role", "grant-permission", shop.user, "read", "/later")
        a.ctl("role", "add", "extra")
        a.ctl("user", "grant-role", shop.user, "extra")
        a.ctl("user", "delete", self.application(a, "shop", "--role=root").user)
        again = self.application(a, "shop")
        self.assertEqual(a.json("role", "get", again.user)["perm"],
                         a.json("role", "get", shop.user)["perm"])
        self.assertEqual(a.json("user", "get", again.user)["roles"], ["extra", again.user])
        self.assertNotIn("ETCDCTL_PASSWORD", again.variables)

        web = self.application(a, "web", "--prefix=/web/", "--password")
        renewed = self.application(a, "web")
        self.assertNotEqual(renewed.variables["ETCDCTL_PASSWORD"],
                            web.variables["ETCDCTL_PASSWORD"])
        renewed.etcdctl("put", "/web/key", "1")
        for application in web, renewed:
            a.ctl("user", "delete", application.user)
        self.assertIn("but no key", self.application(a, "web").said)


if __name__ == "__main__":
    unittest.main()
