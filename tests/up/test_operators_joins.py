"""Founding, invitations and joins with the operator's certificates, or with none."""
import re
import shutil
import unittest

from case import BRIEFLY, QUICK
from fixtures import PATIENCE_S, make_certificate, wait_for
from fixtures.up import run
from install.systemd_host import ADDRESS, SystemdHost
from operators import (CERTIFICATE, ONE_CA, OPEN, PASSWORD, PLAIN, SERVER_ONLY, TWO_CAS,
                       OperatorsCase)
from ports import free_ports


def flags_of(host, *left_out):
    return [flag for flag in host.tls_flags() + host.site.admin_flags()
            if flag[2:].partition("=")[0] not in left_out]


def settings_of(host):
    return dict(re.findall(r"(?m)^ETCD_(\w+)='(.*)'$", (host.state_dir / "member.env").read_text()))


def marks_of(site):
    return {path: (path.read_bytes(), path.stat().st_mode) for path in site.pki.iterdir()}


class Founding(OperatorsCase):
    def test_a_company_founds_a_cluster_and_its_hosts_join(self):
        site = self.site(TWO_CAS, CERTIFICATE)
        a, b, c = map(site.add, "abc")
        alice, bob = site.issue_client("alice"), site.issue_client("bob")
        before = marks_of(site)
        admin = [f"--cert={alice}.crt", f"--key={alice}.key"]
        relative = [flag.replace(f"{site.pki}/", "") for flag in a.tls_flags() if "-file" in flag]
        a.launch("up", *QUICK, *relative, *admin, cwd=site.pki).wait_ready()
        self.assertIn("client port has mutual TLS, and the peer port has mutual TLS", a.said())
        self.assertEqual(settings_of(a)["CERT_FILE"], f"{a.server_stem}.crt")
        self.assertIn("true", a.ctl("auth", "status"))
        self.assertIn("permission denied",
                      a.ctl("put", "k", "v", f"--cert={bob}.crt", f"--key={bob}.key", status=1))

        invitation = a.invite()
        self.assertNotRegex(invitation.read_text(), f"(?m)^\\S+-ca|private|{self.hosts.root}")
        self.refuses(b, "needs --key-file, --peer-trusted-ca-file$", "up", "--join", invitation,
                     *flags_of(b, "key-file", "peer-trusted-ca-file"))
        for host in b, c:
            host.launch("up", "--join", invitation, *flags_of(host, "cert", "key"), *admin)
        for host in b, c:
            host.wait_ready()
        a.wait_voters("abc")
        self.assertEqual(marks_of(site), before)
        self.assertEqual([path for host in (a, b) for path in host.state_dir.iterdir()
                          if path.suffix in (".crt", ".key")], [])

        # A shared flag reaches the others, and no later command needs a flag for the files.
        c.stop()
        c.up("--snapshot-retention=9")
        b.stop()
        b.up()
        self.assertEqual(settings_of(b)["SNAPSHOT_RETENTION"], "9")

    def test_files_that_would_not_work_are_refused(self):
        site, other = self.site(TWO_CAS), self.site(TWO_CAS)
        a, far, stranger = site.add("a"), site.add("far", address="127.0.0.2"), other.add("x")
        nameless = make_certificate(site.pki / "nameless", "/O=Example", site.ca,
                                    ["extendedKeyUsage=clientAuth"])
        for reason, flags in (
                ("also needs --peer-key-file$", flags_of(a, "peer-key-file")),
                ("administrator's --cert and --key", flags_of(a, "cert", "key")),
                ("and no --user", [*flags_of(a), "--user=root:secret"]),
                ("needs --client-cert-auth", [*flags_of(a), "--client-cert-auth=false"]),
                ("no such file", [*flags_of(a), f"--key-file={site.pki}/absent"]),
                ("client port", [*flags_of(a), f"--key-file={a.peer_stem}.key"]),
                ("not valid for https://127.0.0.1", flags_of(far)),
                ("refuse each other", [*flags_of(a), f"--peer-trusted-ca-file={other.ca}.crt"]),
                ("refuse each other", [*flags_of(a), "--peer-cert-allowed-cn=b,c"]),
                ("does not vouch for .*user-root", flags_of(a) + flags_of(stranger)[-2:]),
                ("does not vouch for .*server", [*flags_of(a), f"--cacert={other.ca}.crt"]),
                ("cannot use --cert and --key", [*flags_of(a), f"--key={a.peer_stem}.key"]),
                ("no common name",
                 [*flags_of(a), f"--cert={nameless}.crt", f"--key={nameless}.key"]),
                ("have your CA add", [*flags_of(a), "--tls-san=store.example"])):
            with self.subTest(reason):
                self.refuses(a, reason, "up", *flags)

    def test_one_ca_needs_the_names_of_the_peers(self):
        site = self.site(ONE_CA, CERTIFICATE)
        a, b = map(site.add, "ab")
        self.refuses(a, "every client could act as a member", "up", *flags_of(a))
        a.up(*QUICK, *flags_of(a), "--peer-cert-allowed-cn=a,b")
        invitation = a.invite()
        self.refuses(b, "every client could act as a member", "up", "--join", invitation,
                     *flags_of(b), "--peer-cert-allowed-cn=")
        b.up("--join", invitation, *flags_of(b))
        self.assertEqual(settings_of(b)["PEER_CERT_ALLOWED_CN"], "a,b")

    def test_the_commands_of_each_kind_of_cluster_refuse_the_other(self):
        site = self.site(TWO_CAS, CERTIFICATE)
        a, b = site.add("a"), site.add("b")
        (own,) = self.cluster("o")
        of_own = own.invite()
        a.up(*flags_of(a))
        of_a = a.invite()
        for host in a, own:
            host.stop()
        for reason, *words in (
                ("without it", "invite", "--new=127.0.0.1"),
                ("pintlectl user add", "invite", "--user=shop", f"--out={a.home}/shop"),
                ("the old and the new", "up", "--new-cas"),
                ("the old and the new", "up", "--cas-from", of_own),
                ("the old and the new", "up", "--drop-old-cas"),
                ("revoke", "up", "--erased=b"),
                ("have your CA add", "up", "--tls-san=store.example"),
                ("have your CA add", "up", "--shared-tls-san=store.example")):
            with self.subTest(words):
                self.refuses(a, reason, *words)
        self.refuses(own, "has CAs of its own", "up", *b.tls_flags())
        self.refuses(own, "CAs of another cluster", "up", "--join", of_a, *flags_of(b))
        shutil.rmtree(a.data_dir)
        self.refuses(a, "never founds an empty cluster", "up", *flags_of(a))
        (a.state_dir / "cluster").unlink()
        self.refuses(a, "has been a member", "up", *flags_of(a))


class Service(OperatorsCase):
    def test_the_services_user_must_be_able_to_read_the_files(self):
        site = self.site(TWO_CAS)
        a, b = (site.add(name, address=ADDRESS) for name in "ab")
        host = self.enterContext(SystemdHost(["pintle", "pintlectl"])).boot()
        shutil.copytree(site.pki, host.root / "etc/pki")
        of_a, of_b = (" ".join(flags_of(each)).replace(str(site.pki), "/etc/pki")
                      for each in (a, b))
        host.sh("mkdir -p /var/backups; chmod 755 /etc/pki; chmod 644 /etc/pki/*.crt; "
                "chmod 600 /etc/pki/*.key")
        self.assertRegex(host.run(f"pintle up --name=a {of_a}").stderr,
                         r"Error: .*sandbox of pintle.service: .*server\.key: permission denied")
        host.sh("test ! -e /var/lib/pintle-state/cluster; chown pintle /etc/pki/a-*.key")
        self.assertRegex(host.run(f"pintle up --name=a {of_a} --peer-cert-allowed-cn=b").stderr,
                         "Error: .*refuse each other")
        host.sh(f"pintle up --name=a {of_a}; pintle invite --out=/tmp/invitation")
        self.assertIn("Nothing was changed", host.sh(f"pintle up {of_a}"))
        host.sh(f"""pintle up --foreground --data-dir=/tmp/b --name=b --client-port=3379 \\
            --peer-port=3380 --join=/tmp/invitation {of_b} </dev/null >/tmp/b.log 2>&1 &""")
        host.wait("grep -x 'phase member' /tmp/b-state/cluster")
        self.assertIn("true", host.sh(
            f"pintlectl --dial-timeout={PATIENCE_S}s --command-timeout={PATIENCE_S}s auth status"))


class Adopted(OperatorsCase):
    def sole(self, tls, auth, **further):
        (a,) = self.site(tls, auth).by_hand("a")
        return a.adopt(**further)

    def test_a_sole_member_without_tls_grows_to_three(self):
        """Its cluster allows only one learner."""
        a = self.sole(PLAIN, OPEN, **{"promote-min-voters": 3, "max-txn-ops": 500})
        b, c = map(a.site.add, "bc")
        invitation = a.invite()
        self.refuses(b, "runs without --cert-file.*overrides.env", "up", "--join", invitation,
                     *self.site(TWO_CAS).add("x").tls_flags())
        b.up("--join", invitation, f"--endpoints=127.0.0.1:{a.port}")
        self.assertIn("client port has no TLS, and the peer port has no TLS", b.said())
        self.assertNotIn("has mutual TLS", b.said())
        c.up("--join", invitation)
        self.assertIn("b has got its vote", c.said())
        a.wait_voters("abc")
        self.assertEqual(settings_of(c)["MAX_TXN_OPS"], "500")
        self.assertIn("false", c.ctl("auth", "status"))

    def test_a_join_needs_the_password_and_the_keys_of_the_tokens(self):
        site = self.site(SERVER_ONLY, PASSWORD)
        key = site.pki / "jwt.key"
        run(["openssl", "ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", key])
        token = f"jwt,priv-key={key},sign-method=ES256"
        (a,) = site.by_hand("a")
        a.adopt(**{"auth-token": token})
        b = site.add("b")
        invitation = a.invite()
        self.assertNotRegex(invitation.read_text(), f"secret|{key.name}")
        self.refuses(b, "needs --auth-token$", "up", "--join", invitation, *flags_of(b))
        self.refuses(b, "(?s)user name is empty.*--user", "up", "--join", invitation, BRIEFLY,
                     f"--auth-token={token}", *flags_of(b, "user", "password"))
        b.launch("up", "--join", invitation, *flags_of(b), cwd=site.pki,
                 *["--auth-token=jwt,priv-key=jwt.key,sign-method=ES256"]).wait_ready()
        self.assertEqual(settings_of(b)["AUTH_TOKEN"], token)
        self.assertIn("has TLS without client certificates, and the peer port has no", b.said())
        b.invite()

    def test_hosts_heal_and_are_replaced(self):
        a, b, c = self.adopted("abc", ONE_CA, PASSWORD)
        self.put(a, "kept")
        invitation, ids = a.invite(), self.ids(a)
        b.stop()
        shutil.rmtree(b.data_dir)
        b.up("--join", invitation)
        self.assertEqual((self.keys(b), self.ids(b)), (["kept"], ids))
        c.kill()
        new = a.site.add("c")
        new.up("--join", invitation, "--replace", *flags_of(new))
        self.assertNotIn("keys of the CAs", new.said())
        a.wait_voters("abc")
        self.assertEqual(self.keys(new), ["kept"])
        self.assertEqual([note for note in a.notes() if re.match("pintle/(holder|erased)", note)],
                         [])

    def test_hosts_follow_a_recovery_without_flags(self):
        a, b, c = self.adopted("abc", TWO_CAS, PASSWORD)
        self.wait_named(a)
        self.put(a, "kept")
        for host in c, b, a:
            host.stop()
        a.launch("recover", "--gone=b,c", "--apply").wait_ready()
        invitation = a.invite()
        for host in b, c:
            host.launch("up", "--join", invitation)
        for host in b, c:
            host.wait_ready()
        a.wait_voters("abc")
        self.assertEqual(self.keys(c), ["kept"])

    def test_a_host_keeps_its_several_urls(self):
        site = self.site(PLAIN)
        a, b, c = map(site.add, "abc")
        urls = [f"http://127.0.0.2:{c.peer_port}", c.peer_url]
        several = dict.fromkeys(("listen-peer-urls", "initial-advertise-peer-urls"), ",".join(urls))
        own = c.settings() | several | {"listen-client-urls": f"http://127.0.0.3:{c.port},{c.url}"}
        c.settings = lambda: own
        founders = f"--initial-cluster=a={a.peer_url},b={b.peer_url},c={urls[0]},c={urls[1]}"
        for host in a, b, c:
            host.launch_by_hand(founders)
        for host in a, b, c:
            host.wait_serving().adopt()

        def listed():
            return next(m["peerURLs"] for m in a.members() if m.get("name") == "c")

        c.stop()
        c.up("--snapshot-retention=9")
        self.assertEqual(listed(), sorted(urls))
        c.stop()
        wait_for(lambda: a.succeeds("member", "remove", f"{self.ids(a)['c']:x}"), "the removal")
        shutil.rmtree(c.data_dir)
        c.up("--join", a.invite())
        self.assertEqual(listed(), sorted(urls))
        c.stop()
        c.up("--address=127.0.0.4")
        self.assertEqual(listed(), [c.peer_url, f"http://127.0.0.4:{c.peer_port}"])

    def test_a_new_port_opens_no_further_address(self):
        a = self.site(PLAIN).add("a")
        own = a.settings() | {"listen-peer-urls": f"http://0.0.0.0:{a.peer_port}"}
        a.settings = lambda: own
        a.launch_by_hand(f"--initial-cluster=a={a.peer_url}").wait_serving().adopt().stop()
        (a.port,) = free_ports(1)
        a.up(f"--client-port={a.port}")
        self.assertEqual(settings_of(a)["LISTEN_CLIENT_URLS"], a.url)

    def test_a_move_keeps_the_urls_at_other_addresses(self):
        a, _, c = self.adopted("abc", PLAIN)
        c.stop()
        local = f"http://127.0.0.3:{c.port}"
        path = c.state_dir / "member.env"
        start = "LISTEN_CLIENT_URLS='"
        path.write_text(path.read_text().replace(start, f"{start}{local},"))
        c.address = "127.0.0.2"
        c.up(f"--address={c.address}")
        self.assertEqual(settings_of(c)["LISTEN_CLIENT_URLS"], f"{local},{c.url}")
        self.assertIn([c.peer_url], [member["peerURLs"] for member in a.members()])

    def test_a_host_joins_a_leader_whose_client_port_has_no_metrics(self):
        (port,) = free_ports(1)
        a = self.sole(ONE_CA, CERTIFICATE, **{
            "listen-client-http-urls": f"https://127.0.0.1:{port}", "promote-min-voters": 3})
        b, c, new = map(a.site.add, "bcc")
        invitation = a.invite()
        for host in b, c:
            host.up("--join", invitation, *flags_of(host))
        a.wait_voters("abc")
        c.kill()
        self.refuses(new, "first remove that member", "up", "--join", invitation, "--replace",
                     BRIEFLY, *flags_of(new))

    def test_a_host_that_the_peers_refuse_is_not_added(self):
        a = self.sole(TWO_CAS, OPEN)
        b, stranger = a.site.add("b"), self.site(TWO_CAS).add("b")
        self.refuses(b, "do not accept each other's peer certificates", "up", "--join", a.invite(),
                     *flags_of(b), *(flag for flag in stranger.tls_flags() if "--peer" in flag))
        self.assertEqual(len(a.members()), 1)

    def test_another_cluster_at_the_invitations_address_is_refused(self):
        a, other = self.sole(PLAIN, OPEN), self.sole(PLAIN, OPEN)
        self.wait_named(other)
        self.refuses(a.site.add("b"), "not that of the invitation", "up", "--join", a.invite(),
                     f"--endpoints={other.url}")

    def test_the_password_of_a_host_is_not_shown_to_another_cluster(self):
        """Both have the same password, so a login would succeed."""
        a, other = self.sole(PLAIN, PASSWORD), self.sole(PLAIN, PASSWORD)
        self.wait_named(other)
        a.stop()
        self.refuses(a, "(?s)user name is empty.*--user", "up", "--join", other.invite(), BRIEFLY)

    def test_a_host_asks_the_cluster_that_it_would_leave_with_its_stored_credentials(self):
        a, _, _ = self.adopted("abc", SERVER_ONLY, PASSWORD)
        other = self.sole(SERVER_ONLY, OPEN)
        self.wait_named(other)
        a.stop()
        self.refuses(a, "member of another cluster, .* which is serving", "up", "--join",
                     other.invite(), *other.site.admin_flags())

    def test_an_invitation_from_before_clients_needed_certificates_is_refused(self):
        (a,) = self.site(TWO_CAS).by_hand("a")
        a.adopt(**{"trusted-ca-file": "", "client-cert-auth": "false"})
        old = a.invite()
        a.stop()
        (a.state_dir / "overrides.env").write_text(
            f"ETCD_TRUSTED_CA_FILE={a.site.ca}.crt\nETCD_CLIENT_CERT_AUTH=true\n")
        a.up()
        b = a.site.add("b")
        self.refuses(b, "would need none. Get a new invitation", "up", "--join", old, "--dry-run",
                     *flags_of(b, "trusted-ca-file", "client-cert-auth"))
        self.refuses(b, "needs --trusted-ca-file$", "up", "--join", a.invite(),
                     *flags_of(b, "trusted-ca-file", "client-cert-auth"))

    def test_nothing_joins_or_is_shared_while_etcd_remains(self):
        a, b, _ = self.site(PLAIN).by_hand("abc", self.etcd())
        a.adopt()
        invitation = a.invite()
        self.refuses(a.site.add("d"), "still runs etcd", "up", "--join", invitation)
        a.stop()
        self.refuses(a, "still runs etcd", "up", "--share-settings")
        a.up("--join", invitation)
        a.stop()
        a.up("--snapshot-retention=9")
        self.assertEqual((len(b.members()), b.notes()), (3, []))

    def test_flags_move_a_members_files_and_do_not_switch_tls(self):
        a = self.sole(SERVER_ONLY, OPEN)
        a.stop()
        moved = a.site.add("a")
        self.refuses(a, "runs without --trusted-ca-file.*overrides.env", "up",
                     f"--trusted-ca-file={a.site.ca}.crt")
        self.refuses(a, "runs with --cert-file.*overrides.env", "up", "--cert-file=")
        self.refuses(a, "could not use", "up", f"--cert-file={moved.server_stem}.crt")
        self.refuses(a, "not valid for https://127.0.0.2", "up", "--address=127.0.0.2")
        a.server_stem.with_suffix(".key").unlink()
        a.up(*moved.tls_flags())
        self.put(a, "key")

    def test_a_host_joins_members_with_automatic_tls(self):
        site = self.site(PLAIN)
        a, b = map(site.add, "ab")
        for host in a, b:
            host.url_with = lambda port, _, host=host: host.url_of(port)
            host.tls_settings = lambda: {"auto-tls": "true", "peer-auto-tls": "true"}
        site.admin_flags = lambda: ["--insecure-skip-tls-verify"]
        a.launch_by_hand(f"--initial-cluster=a={a.peer_url}").wait_serving().adopt()
        self.put(a, "kept")
        b.up("--join", a.invite())
        wait_for(lambda: "kept" in b.ctl("get", "kept", "--consistency=s"), "the key at b")


if __name__ == "__main__":
    unittest.main()
