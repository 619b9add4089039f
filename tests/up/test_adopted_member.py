"""The running member, and pintlectl, on a host that has the operator's certificates or none."""
import json
import shutil
import socket
import ssl
import tarfile
import unittest

from operators import (CERTIFICATE, ETCD_3_4, ONE_CA, OPEN, PASSWORD, PLAIN, ROOT_PASSWORD,
                       SERVER_ONLY, TWO_CAS, OperatorsCase, variable_of)
from fixtures import PATIENCE_S, PINTLE, Failure, make_certificate, wait_for, wait_to_pass
from fixtures.up import run

REFUSES = "this member refuses clients"


def curl(host, url, *words):
    flags = [word for name, value in host.site.admin().items()
             if name in ("cacert", "cert", "key") for word in (f"--{name}", value)]
    return run(["curl", "-fsS", "--noproxy", "*", *flags, *words, url]).stdout


def series(host, name):
    """The lines of that metric whose value is not 0."""
    return [line for line in curl(host, f"{host.url}/metrics").splitlines()
            if line.startswith(name) and not line.endswith(" 0")]


def local(host, *words, status=0, **variables):
    """pintlectl on that host, without flags for the connection."""
    return run([f"{PINTLE}ctl", f"--command-timeout={PATIENCE_S}s", f"--dial-timeout={PATIENCE_S}s",
                *words], status, {"PINTLE_STATE_DIR": str(host.state_dir), **variables})


def diagnosis(host):
    """The findings of `status` by their kinds. A loaded machine's slow disk is left out."""
    done = local(host, "status", "-w", "json", status=None)
    report = json.loads(done.stdout)
    found = {f["kind"]: f for f in report["faults"] + report["unchecked"] + report["advice"]}
    expected = 1 if report["faults"] else 7 if report["unchecked"] else 0
    assert done.returncode == expected, done
    found.pop("slow-disk", None)
    return found


class Keeper(OperatorsCase):
    def test_a_member_of_etcd_is_converted_and_gets_no_certificates(self):
        a, = self.site(TWO_CAS, CERTIFICATE).by_hand("a", self.etcd())
        self.put(a, "kept")
        operators = {path: path.read_bytes() for path in a.site.pki.iterdir()}
        self.wait_named(a.adopt())
        self.assertEqual(self.keys(a), ["kept"])
        wait_for(lambda: "shared" in a.record(), "the shared settings")
        self.assertEqual([*a.state_dir.glob("*.crt"), *a.state_dir.glob("*.key")], [])
        self.assertEqual({path: path.read_bytes() for path in a.site.pki.iterdir()}, operators)
        self.assertIn("\npintle_certificate_renewal_enabled 0\n", curl(a, f"{a.url}/metrics"))
        self.assertEqual(series(a, "pintle_up_fault"), [])

    def test_notes_wait_for_the_last_member_of_etcd(self):
        a, b, c = self.site(ONE_CA, PASSWORD).by_hand("abc", self.etcd())
        a.adopt()
        b.adopt()
        wait_for(lambda: len(series(a, "pintle_peer_runs_etcd")) == 1, "a member that runs etcd")
        self.assertEqual(a.notes(), [])

        # A member that has been silent since the others' start may be etcd too.
        listed = c.json("member", "list")
        for host in c, b, a:
            host.stop()
        for host in a.boot(), b.boot():
            host.wait_ready()
        self.assertEqual(a.notes(), [])

        c.write_state(listed)
        self.wait_named(c.boot().wait_ready())
        for host in a, b, c:
            wait_for(lambda: "shared" in host.record(), "the shared settings")
            self.assertEqual(series(host, "pintle_up_fault"), [])

    def test_another_clusters_name_is_replaced(self):
        a, = self.site(PLAIN).by_hand("a")
        a.ctl("role", "add", "pintle/ca/0123")
        a.adopt()
        wait_for(lambda: [note for note in a.notes() if note.startswith("pintle/ca/")]
                 == [f"pintle/ca/{a.site.name}"], "one name")

    def test_the_retention_auto_overrides_an_adopted_mode(self):
        a, = self.site(PLAIN).by_hand("a")
        a.adopt(auto_compaction_mode="revision", auto_compaction_retention="1000").stop()
        a.up("--auto-compaction-retention=auto")
        self.assertNotEqual(series(a, "pintle_auto_compaction_follows_quota"), [])

    def swap_in(self, host, copy):
        host.stop()
        shutil.rmtree(host.data_dir)
        shutil.copytree(copy, host.data_dir, symlinks=True)
        host.boot().wait_ready()

    def test_the_access_guard_begins_with_authentication(self):
        a, = self.site(PLAIN, OPEN).by_hand("a", self.etcd(ETCD_3_4))
        a.ctl("user", "add", "gone:secret")
        a.adopt().stop()
        old = shutil.copytree(a.data_dir, self.hosts.root / "old", symlinks=True)
        a.boot().wait_ready().ctl("user", "delete", "gone")
        self.swap_in(a, old)
        self.put(a, "open")
        self.assertNotIn(REFUSES, a.said())

        a.site.enable_auth(a, PASSWORD)
        self.swap_in(a, old)
        self.assertRegex(a.said(), f"{REFUSES}.*sudo pintle recover")
        run([f"{PINTLE}ctl", f"--endpoints={a.url}", "--command-timeout=300ms", "get", "open"], 1)

        a.stop()
        self.put(a.launch("recover", "--apply").wait_ready(), "closed")
        self.assertIn("Authentication Status: true", a.ctl("auth", "status"))

    def test_an_administrator_may_turn_authentication_off(self):
        a, = self.adopted("a", PLAIN, PASSWORD)
        a.ctl("auth", "disable")
        a.site.auth = OPEN
        a.stop()
        self.put(a.boot().wait_ready(), "open")
        self.assertNotIn(REFUSES, a.said())

    def test_only_a_statement_with_the_clusters_name_counts(self):
        a, = self.adopted("a", ONE_CA)
        cluster_id, = a.record()["cluster"]

        def replace(name):
            return curl(a, f"{a.peer_url}/pintle/statement", "--data-binary",
                        f"b b1 b2 9 2 https://c https://p{name}\npintle/replaced/{cluster_id}\n")

        for name in "", " operator-other":
            self.assertNotIn("verdict", replace(name))
        self.put(a, "served")
        self.assertIn("verdict", replace(f" {a.site.name}"))
        a.process.wait_said(REFUSES)

    def test_an_unrelated_cluster_that_lists_a_sole_member_does_not_stop_it(self):
        *_, gone = self.adopted("abc", PLAIN)
        gone.stop()
        sole = self.site(PLAIN).add("sole", ports=(gone.port, gone.peer_port))
        sole.launch_by_hand().wait_serving().adopt()
        wait_for(lambda: series(sole, "pintle_other_cluster"), "the calls of the other cluster")
        sole.ctl("role", "add", "pintle/ca/0123")  # its removal shows that a round has followed
        wait_for(lambda: "pintle/ca/0123" not in sole.notes(), "a round")
        self.put(sole, "served")
        self.assertNotIn(REFUSES, sole.said())

    def test_a_removed_host_erases_only_its_credentials(self):
        a, b = self.adopted("ab", ONE_CA, PASSWORD)
        self.wait_named(a)
        operators = set(a.site.pki.iterdir())
        said = wait_for(lambda: a.ctl("member", "remove", b.record()["self"][0]), "the removal",
                        despite=Failure)
        self.assertNotIn("keys", said)
        b.process.wait_exit()
        self.assertEqual(b.record()["phase"], ["removed"])
        self.assertFalse((b.state_dir / "admin.env").exists())
        self.assertEqual(set(a.site.pki.iterdir()), operators)

        b.write_admin()  # as after a crash before the erasure
        b.boot().process.wait_exit(good=(0,))
        self.assertFalse((b.state_dir / "admin.env").exists())
        self.assertEqual(series(a, "pintle_up_fault"), [])
        self.assertEqual([note for note in a.notes() if "holder" in note], [])

    def test_renewed_certificates_and_a_further_ca_are_read(self):
        a, = self.adopted("a", ONE_CA)
        site, old_ca = a.site, a.site.ca.with_suffix(".crt")

        def serves_with_the_files(port, stem):
            context = ssl.create_default_context(cafile=old_ca)
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            context.load_cert_chain(f"{client}.crt", f"{client}.key")
            with context.wrap_socket(socket.create_connection((a.address, port)),
                                     server_hostname=a.address) as link:
                link.sendall(b"GET /version HTTP/1.1\r\nHost: a\r\n\r\n")
                return link.recv(12) == b"HTTP/1.1 200" and link.getpeercert(True) == (
                    ssl.PEM_cert_to_DER_cert(stem.with_suffix(".crt").read_text()))

        a.renew()
        site.ca = make_certificate(site.pki / "next-ca", "/CN=Next")
        client = site.issue_client("next")
        both = site.pki / "both"
        both.write_text(old_ca.read_text() + site.ca.with_suffix(".crt").read_text())
        both.replace(old_ca)
        for port, stem in (a.port, a.server_stem), (a.peer_port, a.peer_stem):
            wait_for(lambda: serves_with_the_files(port, stem), "the new files", despite=OSError)


class Pintlectl(OperatorsCase):
    def wait_findings(self, host, *kinds):
        def check():
            found = diagnosis(host)
            self.assertEqual(sorted(found), sorted(kinds), found)
            return found
        return wait_to_pass(check, "the findings")

    def test_it_needs_no_flags_and_names_what_is_missing(self):
        for tls, auth, *advice in ((PLAIN, OPEN, "client-tls", "peer-tls", "authentication"),
                                   (SERVER_ONLY, PASSWORD, "client-certificates", "peer-tls"),
                                   (TWO_CAS, CERTIFICATE)):
            with self.subTest(tls):
                a, = self.adopted("a", tls, auth)
                local(a, "put", "key", "value")
                local(a, "endpoint", "health")
                self.wait_findings(a, *advice)
                self.assertEqual(series(a, "pintle_up_fault"), [])

    def test_the_stored_password_goes_only_to_the_members(self):
        a, = self.adopted("a", PLAIN, PASSWORD)
        other, = self.site(PLAIN, PASSWORD).by_hand("o")  # it has the same password
        local(a, f"--endpoints={a.url}", "put", "key", "1")
        for words, variables in (([f"--endpoints={other.url}"], {}),
                                 ([f"--endpoints={a.url},{other.url}"], {}),
                                 ([], {"ETCDCTL_ENDPOINTS": other.url})):
            self.assertIn("user name is empty",
                          local(a, *words, "put", "key", "1", status=1, **variables).stderr)
        self.assertIn("authentication failed", local(
            a, f"--endpoints={a.url}", "--user=root:other", "get", "key", status=None).stderr)

        def logins():
            return [line for line in series(other, "grpc_server_started_total")
                    if '"Authenticate"' in line]

        other.ctl("get", "key")
        before = logins()
        self.assertNotEqual(before, [])
        a.ctl("role", "add", f"pintle/gone/{other.url}")
        wait_for(lambda: "former-member" in diagnosis(a), "the former member")
        settings = self.hosts.root / "other.env"
        settings.write_text(f"ETCD_ADVERTISE_CLIENT_URLS={other.url}\n")
        local(a, "report", f"--settings-file={settings}", self.hosts.root / "other.tar.gz")
        self.assertEqual(logins(), before)

    def test_a_report_logs_in_and_lacks_the_password(self):
        a, = self.adopted("a", SERVER_ONLY, PASSWORD)
        path = self.hosts.root / "report.tar.gz"
        local(a, "report", path)
        with tarfile.open(path) as report:
            files = {file.name: report.extractfile(file).read() for file in report if file.isfile()}
        self.assertTrue(any(name.endswith("status-1.json") for name in files), list(files))
        for name, content in files.items():
            self.assertNotIn(ROOT_PASSWORD.split(" $")[0].encode(), content, name)

    def test_the_operators_certificates_are_reported_when_they_expire(self):
        site = self.site(ONE_CA, CERTIFICATE)
        a, = site.by_hand("a")
        a.stop()
        for stem, name in (a.server_stem, "a"), (site.pki / "user-root", "root"):
            make_certificate(stem, f"/CN={name}", site.ca, [f"subjectAltName=IP:{a.address}"], 5)
        found = self.wait_findings(a.launch_by_hand().wait_serving().adopt(), "certificate",
                                   "client-certificate")
        self.assertIn("Replace the file", found["certificate"]["fix"])
        self.assertNotIn("invite", found["client-certificate"]["fix"])

    def test_a_migration_is_followed_to_its_end(self):
        a, b, c = self.site(PLAIN, PASSWORD).by_hand("abc", self.etcd())
        lacking = "client-tls", "peer-tls"
        a.adopt()
        b.adopt()
        found = self.wait_findings(a, "adoption", *lacking)
        self.assertEqual(found["adoption"]["title"], "c still runs etcd")

        listed = c.json("member", "list")
        c.stop()
        found = self.wait_findings(a, "unreachable", *lacking)
        self.assertIn("restart --no-block etcd", found["unreachable"]["commands"][-1])

        c.write_state(listed)
        c.boot().wait_ready()
        found = self.wait_findings(c, "migration", *lacking)
        self.assertIn("pintle up --adopt --finish", found["migration"]["fix"])
        for host in a, b, c:
            shutil.rmtree(host.data_dir / "member.etcd")
        self.wait_findings(c, *lacking)

    def test_the_manuals_steps_close_an_open_cluster(self):
        site = self.site(TWO_CAS)
        files = [site.add(name) for name in "abc"]
        hosts = self.adopted("abc", PLAIN)
        self.wait_named(hosts[0])

        def restart(host, **settings):
            host.stop()
            with open(host.state_dir / "overrides.env", "a", encoding="utf-8") as overrides:
                overrides.writelines(f"ETCD_{variable_of(name)}={value}\n"
                                     for name, value in settings.items())
            host.up(*site.admin_flags())

        def tls(own, *names):
            return {name: value for name, value in own.tls_settings().items()
                    if name.startswith(names)}

        for host, own in zip(hosts, files):
            both = f"{host.url},{own.url}"
            restart(host, **tls(own, "cert", "key", "peer"), listen_client_urls=both,
                    advertise_client_urls=both)
        for host, own in zip(hosts, files):
            wait_for(lambda: local(host, "member", "update", host.record()["self"][0],
                                   f"--peer-urls={own.peer_url}"), "the update", despite=Failure)
            restart(host, **tls(own, "trusted", "client"), listen_client_urls=own.url,
                    advertise_client_urls=own.url, listen_peer_urls=own.peer_url,
                    initial_advertise_peer_urls=own.peer_url)
        self.wait_findings(hosts[0], "authentication")
        site.enable_auth(files[0], CERTIFICATE)
        self.wait_findings(hosts[1])


if __name__ == "__main__":
    unittest.main()
