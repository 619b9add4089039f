"""Where keys and tokens must not stay or show, and which keys must not be lost."""
import base64
import contextlib
import glob
import os
import pathlib
import re
import shutil
import stat
import subprocess

from rigs.harness import PINTLE_KUBE, wait_for
from rigs.loopback_hosts import MAPS, Case, main

OFTEN = "--store-flag=--snapshot-schedule=2s", "--store-flag=--snapshot-retention=0"
NEW_KEY = "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"


def files_in(folder):
    return {path: path.read_bytes() for path in pathlib.Path(folder).rglob("*") if path.is_file()}


def holders(folder, content):
    return [path for path, found in files_in(folder).items() if content in found]


def await_backup(folder, name):
    """Returns the newest of that host's backups that have the keys."""
    return max(wait_for(lambda: [path for path in holders(folder, b'"sa.key"')
                                 if re.fullmatch(rf"{name}-.*\.db\.zst", path.name)]))


def mode_of(path):
    return stat.S_IMODE(os.stat(path).st_mode)


def openssl(*words):
    subprocess.run(["openssl", *words], check=True, capture_output=True)


class Resets(Case):

    def two(self, *flags):
        b = self.host("b", 2).up("--join", self.a.up(*flags).invite("--server"), *flags)
        self.a.await_roles(a="voter", b="learner")
        return self.a, b

    def test_a_server_that_has_left_keeps_only_another_clusters_backups(self):
        b = self.host("b", 2).up(*OFTEN)
        await_backup(f"{b.dir}/backups", "b")
        self.assertIn("Backups, local", b.run("reset", "--force"))
        b.process.wait_exit()
        former = files_in(b.dir)
        self.assertTrue(holders(b.dir, b'"sa.key"'))

        a, b = self.two(*OFTEN)
        key = base64.b64encode(pathlib.Path(a.dir, "authority/ca.key").read_bytes())
        whole = wait_for(lambda: [path for path in holders(f"{b.dir}/backups", key)
                                  if path.suffix == ".zst"])[0].read_bytes()
        b.run("backup", f"{b.dir}/backups/by-hand")
        for name in "b-20200101T000000.000Z.db.zst", "b-20200102T000000.000Z.db.part":
            pathlib.Path(b.dir, "backups", name).write_bytes(whole[:-70])
        self.assertIn("backups were deleted", b.run("reset"))
        self.assertEqual(set(files_in(b.dir)), set(former))

    def test_in_a_shared_folder_only_its_own_backups_go(self):
        folder = f"{self.plane.dir}/shared"
        os.mkdir(folder, 0o700)
        _, b = self.two(*OFTEN, f"--store-flag=--snapshot-dir={folder}")
        kept, _ = (await_backup(folder, name) for name in "ab")
        b.run("reset")
        self.assertEqual(glob.glob(f"{folder}/b-*"), [])
        self.assertTrue(kept.exists())

    def test_in_a_linked_folder_only_its_own_backups_go(self):
        a, b = self.two(*OFTEN)
        await_backup(f"{b.dir}/backups", "b")
        folder = f"{self.plane.dir}/linked"
        os.rename(f"{b.dir}/backups", folder)
        os.symlink(folder, f"{b.dir}/backups")
        kept = shutil.copy(await_backup(f"{a.dir}/backups", "a"), folder)
        b.run("reset")
        self.assertEqual(glob.glob(f"{folder}/[ab]-*"), [kept])

    def test_a_removed_servers_backups_stay_if_the_cluster_was_restored(self):
        a, b = self.two(*OFTEN)
        a.run("backup", earlier := f"{self.plane.dir}/earlier")
        backup = await_backup(f"{b.dir}/backups", "b")
        a.run("remove", "b")
        b.process.wait_exit(good=(3, ))
        a.crash()
        a.start("restore", earlier).ready()
        b.run("reset")
        self.assertTrue(backup.exists())

    def test_backups_stay_without_a_quorum(self):
        a, b = self.two(*OFTEN)
        backup = await_backup(f"{b.dir}/backups", "b")
        a.crash()
        self.assertIn("Backups, local", b.run("reset", "--force"))
        self.assertTrue(backup.exists())

    def test_a_removed_servers_backups_go_only_while_the_cluster_works(self):
        a, b = self.two(*OFTEN)
        name = await_backup(f"{b.dir}/backups", "b").name
        a.run("remove", "b")
        b.process.wait_exit(good=(3, ))
        later = self.host("b", 2, "later")
        shutil.copytree(b.dir, later.dir)
        b.run("reset")
        self.assertEqual(files_in(b.dir), {})
        a.crash()
        later.run("reset")
        self.assertTrue(os.path.exists(f"{later.dir}/backups/{name}"))


class Printed(Case):

    def test_a_saved_invitation_is_private(self):
        a, path = self.a.up(), pathlib.Path(self.plane.dir, "saved")
        for flag in "--user=kim", "--server", "--ttl=1h":
            with path.open("w") as file:
                path.chmod(0o666)
                subprocess.run(a.words("invite", flag), stdout=file, stderr=subprocess.PIPE,
                               check=True)
            self.assertEqual(mode_of(path), 0o600, flag)

    def test_a_command_for_this_host_names_its_directory(self):
        a = self.host("a", 1, "a folder").up()
        said = subprocess.run(a.words("invite"), capture_output=True, text=True, check=True).stderr
        command = re.search("To revoke it: pintle-kube (.*)", said)[1]
        subprocess.run(f"{PINTLE_KUBE} {command}", shell=True, capture_output=True, check=True)
        a.process.stop()
        self.assertIn(f"`pintle-kube up --data-dir='{a.dir}'`", a.run("status", status=1))

    def test_the_printed_join_has_the_token_in_no_arguments(self):
        a, b = self.a.up(), self.host("b", 2)
        line = a.run("invite", "--server").strip()
        token = re.fullmatch(r"echo --join (\S+) \| (sudo )?pintle-kube up --stdin", line)[1]
        for text, flag in (token, "--join=-"), (f"\ufeff{line}\r\n", "--stdin"), ("", "--stdin"):
            done = subprocess.run(b.words("up", flag, "--dry-run", *b.flags), input=text,
                                  capture_output=True, text=True, check=False)
            self.assertIn("Plan for the server b" if text else "no token",
                          done.stdout + done.stderr)
        script = pathlib.Path(self.plane.dir, "typed")
        script.write_text(re.sub("(sudo )?pintle-kube", f"exec {PINTLE_KUBE}", line) +
                          " " + " ".join(b.words(*b.flags)[1:]))
        b.process = self.plane.run(["sh", str(script)])
        try:
            b.ready()
            c = self.host("c", 3).up("--join", token)
            for host in b, c:
                self.assertEqual(holders(host.dir, token.encode()), [])
                self.assertNotIn(token, host.process.log())
            for path in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
                with contextlib.suppress(OSError):  # the process has ended
                    self.assertNotIn(token.encode(), path.read_bytes())
        finally:
            b.run("reset", "--keep-data")


class OwnCertificates(Case):

    def supply(self, stem, issuer="company", days=90):
        """Writes a certificate and key of that issuer. Returns both."""
        issuer = os.path.join(self.plane.dir, issuer)
        if not os.path.exists(f"{issuer}.key"):
            openssl("req", "-x509", *NEW_KEY, "-subj", "/CN=company", "-keyout", f"{issuer}.key",
                    "-out", f"{issuer}.crt")
        request = f"{self.plane.dir}/request"
        openssl("req", "-new", *NEW_KEY, "-subj", "/O=system:masters/CN=own", "-keyout",
                f"{stem}.key", "-out", request, "-addext",
                "subjectAltName=IP:127.0.0.1,DNS:kubernetes.default.svc")
        openssl("x509", "-req", "-in", request, "-copy_extensions", "copy", "-CA", f"{issuer}.crt",
                "-CAkey", f"{issuer}.key", "-days", str(days), "-out", f"{stem}.crt")
        return [pathlib.Path(f"{stem}.{ending}").read_bytes() for ending in ("crt", "key")]

    def serve(self, *flags):
        self.a.start("server", "--api-only", "--store-port=2389", *flags)
        self.a.process.wait_said("API server is ready")
        self.a.process.stop()

    def assert_in(self, folder, pair, searched=None):
        for content in pair:
            found = holders(searched or self.a.dir, content)
            self.assertEqual([path.match(f"{folder}/*") for path in found], [True])

    def test_a_valid_one_stays_and_an_expired_one_is_set_aside(self):
        self.serve()
        stem = f"{self.a.dir}/pki/apiserver"
        pair = self.supply(stem)
        self.serve("--tls-san=other.example.com")
        self.assert_in("pki", pair)
        self.assertIn("other.example.com", self.a.process.log())
        pair = self.supply(stem, days=0)
        self.serve("--tls-san=other.example.com")
        self.assert_in("pki/set-aside/*", pair)
        openssl("verify", "-CAfile", f"{self.a.dir}/authority/ca.crt", f"{stem}.crt")

    def test_up_refuses_one_for_the_api_that_no_host_could_verify(self):
        a, own = self.a, f"{self.plane.dir}/own"
        self.supply(own)
        flags = f"--tls-cert-file={own}.crt", f"--tls-private-key-file={own}.key"
        self.assertIn("--tls-sni-cert-key", a.run("up", *a.flags, *flags, status=1))
        a.up().process.stop()
        pair = self.supply(f"{a.dir}/pki/apiserver")
        self.assertIn("--tls-sni-cert-key", a.run("up", "--tls-san=example.com", status=1))
        self.assert_in("pki", pair)
        for ending in "crt", "key":
            os.rename(f"{a.dir}/pki/apiserver.{ending}", f"{own}.{ending}")
        a.up().process.stop()
        a.up(f"--tls-sni-cert-key={own}.crt,{own}.key:example.com")

    def test_a_new_ca_sets_aside_only_the_operators(self):
        self.serve()
        pair = self.supply(f"{self.a.dir}/pki/apiserver")
        shutil.rmtree(f"{self.a.dir}/authority")
        self.a.run("server", "--create-authority")
        self.serve()
        self.assert_in("pki/set-aside/*", pair)
        self.assertEqual(len(files_in(f"{self.a.dir}/pki/set-aside")), 2)

    def test_it_stays_when_its_ca_is_renewed_or_the_note_of_the_last_issue_is_lost(self):
        self.serve()
        ca = f"{self.a.dir}/authority/front-proxy-ca"
        pair = self.supply(f"{self.a.dir}/pki/front-proxy-client")
        openssl("x509", "-in", f"{ca}.crt", "-key", f"{ca}.key", "-days", "3000", "-out",
                f"{ca}.crt")
        self.serve()
        self.assert_in("pki", pair)
        os.remove(f"{self.a.dir}/pki/issued-for")
        self.serve()
        self.assert_in("pki", pair)

    def test_the_servers_own_does_not_stay_when_a_former_ca_leaves_the_bundle(self):
        """So it is on a server that has missed the second step of a rotation."""
        self.serve()
        ca, new = f"{self.a.dir}/authority/front-proxy-ca", f"{self.plane.dir}/company"
        self.supply(f"{self.plane.dir}/unused")
        with open(f"{ca}.crt", "ab") as bundle:
            bundle.write(pathlib.Path(f"{new}.crt").read_bytes())
        self.serve()
        for ending in "crt", "key":
            shutil.copy(f"{new}.{ending}", f"{ca}.{ending}")
        self.serve()
        openssl("verify", "-CAfile", f"{ca}.crt", f"{self.a.dir}/pki/front-proxy-client.crt")

    def test_a_reset_keeps_them_and_nothing_that_the_cluster_has_signed(self):
        a = self.a.up()
        a.process.stop()
        expired = self.supply(f"{a.dir}/pki/apiserver", days=0)
        a.up().process.stop()
        valid = self.supply(f"{a.dir}/pki/front-proxy-client")
        self.supply(f"{a.dir}/pki/admin", f"{a.dir}/authority/ca")
        a.run("reset", "--force")
        self.assert_in("a/set-aside/*", expired + valid)
        self.assertEqual(len(files_in(f"{a.dir}/set-aside")), 4)
        a.up()

    def test_one_of_the_node_is_set_aside_before_it_is_replaced(self):
        b = self.host("b", 2)
        os.makedirs(f"{b.dir}/node")
        pair = self.supply(f"{b.dir}/node/host")
        b.up("--join", self.a.up().invite("--server"))
        self.assert_in("b/set-aside/*", pair, f"{b.dir}/set-aside")
        self.assertFalse(os.path.exists(f"{self.a.dir}/set-aside"))

    def test_other_credentials_in_the_kubeconfig_are_not_lost(self):
        a = self.a.up()
        a.process.stop()
        path = pathlib.Path(a.dir, "admin.kubeconfig")
        text = path.read_bytes()
        for field, pem in zip((b"certificate", b"key"),
                              self.supply(f"{self.plane.dir}/own", f"{a.dir}/authority/ca")):
            text = re.sub(rb"(?<=client-%s-data: )\S+" % field, base64.b64encode(pem), text)
        path.write_bytes(text)
        a.up("--tls-san=other.example.com")
        self.assertEqual(path.read_bytes(), text)
        a.run("revoke", "admin")
        self.assert_in("pki/set-aside/*", [text])
        self.assertEqual(a.call("GET", MAPS)[0], 200)


class Directory(Case):

    def test_up_closes_an_open_one_and_refuses_another_users_files(self):
        a = self.a
        os.mkdir(a.dir)
        os.chmod(a.dir, 0o777)
        planted = pathlib.Path(a.dir, "flags.yaml")
        planted.write_text("event-ttl: 2h\n")
        try:
            os.chown(planted, 12345, 0)
        except OSError:
            self.skipTest("only root can give a file away")
        self.assertIn("flags.yaml belongs to the user 12345", a.run("up", *a.flags, status=1))
        planted.unlink()
        a.up()
        self.assertEqual(mode_of(a.dir), 0o700)

    def test_up_leaves_a_directory_like_tmp_open(self):
        os.makedirs(f"{self.a.dir}/someone-elses")
        os.chmod(self.a.dir, 0o1777)
        self.assertEqual(mode_of(self.a.up().dir), 0o1777)

    def test_restore_says_that_it_cannot_read_a_pipe(self):
        os.mkfifo(pipe := f"{self.plane.dir}/pipe")
        self.assertIn("is a pipe", self.a.run("restore", pipe, status=1))


if __name__ == "__main__":
    main()
