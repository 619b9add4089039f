"""`pintle preflight` predicts the takeover of a real etcd, and leaves its files alone.

PINTLE_EVERY_ETCD=1 runs the comparisons with each version that is present, not only the newest.
"""
import glob
import hashlib
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import unittest.mock

from certs import Authority
from migration import (ETCDS, PATIENCE_S, PINTLE, Case, Load, b64, contents, copy, needs_etcd,
                       wait_for)
from fixtures import PINTLE_KUBE, free_port, make_certificate
from test_takeover import slow_compaction

VERSIONS = list(ETCDS)[0 if os.environ.get("PINTLE_EVERY_ETCD") else -1:]
STATUS = {"ready": 0, "blocked": 1, "incomplete": 2}
MIB = 1 << 20
# Without its capabilities, root is bound by the modes too.
BOUND_BY_MODES = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] if os.geteuid() == 0 else []


def fingerprint(top):
    """Every name with its metadata and bytes. Blocks of zeros, as in etcd's log, are counted."""
    found = {}
    for path in [pathlib.Path(top), *pathlib.Path(top).rglob("*")]:
        status, digest = path.lstat(), hashlib.sha256()
        if path.is_file():
            with open(path, "rb") as file:
                zeros = bytes(MIB)
                while block := file.read(MIB):
                    digest.update(b"hole" if block == zeros else block)
        found[path] = (status[:7], status.st_mtime_ns, status.st_ctime_ns, digest.digest())
    return found


def failed_checks(report, severity="obstacle"):
    return [found["check"] for found in report["findings"] if found["severity"] == severity]


def fill_with_pods(member, n):
    """Values of 5 kB take two whole pages in Pintle, and less in etcd."""
    for batch in range(n // 100):
        member.call("kv/txn", success=[
            {"request_put": {"key": b64(f"pods/{batch}/{i}"), "value": b64("x" * 5000)}}
            for i in range(100)])


def replace_bytes(pattern, old, new):
    with open(glob.glob(pattern)[0], "r+b") as file:
        start = file.read(8 * MIB)
        assert old in start
        file.seek(0)
        file.write(start.replace(old, new))


class PreflightCase(Case):
    def member(self, *flags, **options):
        """The sizes here are those of plain stores. test_compressed_tools.py has the other kind."""
        member = super().member(*flags, **options)
        member.compresses = False
        return member

    def scratch(self, member):
        os.makedirs(member.home + ".scratch", exist_ok=True)
        return member.home + ".scratch"

    def words(self, member, *flags):
        return [PINTLE, "preflight", "--scratch-dir", self.scratch(member), *flags]

    def report(self, member, *flags, prefix=(), **options):
        before = None if member.alive() else fingerprint(member.home)
        done = subprocess.run([*prefix, *self.words(member, "--write-out=json", *flags)], text=True,
                              capture_output=True, timeout=PATIENCE_S, **options)
        self.assertRegex(done.stderr, r"\A(check \d+ of \d+: .*\n)*\Z")
        report = json.loads(done.stdout)
        self.assertEqual(done.returncode, STATUS[report["verdict"]])
        for found in report["findings"]:
            self.assertEqual(found["fix"] == "", found["severity"] == "ok", found)
        self.assertEqual(os.listdir(self.scratch(member)), [])
        if before:
            self.assertEqual(fingerprint(member.home), before)
        return report

    def check(self, member, *flags, **options):
        return self.report(member, *member.command()[1:], *flags, **options)

    def takes_over(self, member, *flags, **options):
        """Whether the real server starts and takes writes."""
        member.launch(PINTLE, *flags, **options)
        ends = "ready to serve client requests|no space left on device"
        wait_for(lambda: not member.alive() or re.search(ends, member.said(), re.I))
        try:
            return member.put("first") < member.put("second")
        except OSError:
            return False
        finally:
            member.stop(kill=True)

    def compare(self, member, obstacle, *flags, **options):
        """The check named `obstacle` fails, and so does the takeover. With None, both succeed."""
        report = self.check(member, *flags, **options)
        self.assertEqual(report["verdict"], "blocked" if obstacle else "ready", report)
        self.assertEqual(set(failed_checks(report)), {obstacle} - {None}, report)
        self.assertEqual(self.takes_over(member, *flags, **options), not obstacle, member.said())
        return report


@needs_etcd
class Verdicts(PreflightCase):
    originals = {}

    @classmethod
    def setUpClass(cls):
        owner = PreflightCase()
        cls.addClassCleanup(owner.doCleanups)
        for version in VERSIONS:
            member = cls.originals[version] = owner.member().start(ETCDS[version])
            member.put("key", "an early value")
            fill_with_pods(member, 500)
            member.hash = member.hash_kv()
            member.stop()
            os.rename(member.home, member.home + ".sound")

    def each(self):
        """A sound, stopped member of each version."""
        for version, member in self.originals.items():
            copy(member.home + ".sound", member.home)
            member.version, member.etcd = version, ETCDS[version]
            self.addCleanup(member.stop, kill=True)
            yield member

    def tls_flags(self, member):
        authority = Authority(member.home, "ca")
        cert, key = authority.make("server")
        return [f"--listen-client-urls={member.url},https://127.0.0.1:{free_port()}",
                "--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert]

    def test_sound_member_has_the_hash_that_etcd_reported(self):
        for member in self.each():
            report = self.compare(member, None, *self.tls_flags(member))
            self.assertEqual((report["hash"], report["revision"]), member.hash[:2])

    def test_sound_member_that_was_killed_during_a_compaction(self):
        for member in self.each():
            with Load([member.start(member.etcd, slow_compaction(member.version))]) as load:
                load.wait(40)
                member.call("kv/compaction", revision=member.put("compacted"))
                load.wait(10)
                member.stop(kill=True)
            self.compare(member, None)

    def test_sound_flags_that_would_create_or_remove_files(self):
        for member in self.each():
            os.rename(member.data + "/member/wal", member.home + "/wal")
            self.compare(member, None, "--auto-tls", "--peer-auto-tls", "--snapshot-schedule=6h",
                         f"--log-outputs=stderr,{member.home}/log", f"--wal-dir={member.home}/wal")

    def test_quota_that_the_conversion_would_fill(self):
        for member in self.each():
            before, quota = contents(member.data), "--quota-backend-bytes=3800000"
            report = self.compare(member, "quota", quota)
            advice = f"--quota-backend-bytes={report['neededQuotaBytes']}"
            self.assertIn(advice, member.said())
            self.utl("import", *member.place, quota, code=1, says=advice)
            self.assertEqual(contents(member.data), before)
            member.start(member.etcd, quota).put("etcd takes writes")
            member.stop()
            self.assertNotIn("quota", failed_checks(self.compare(member, None, advice), "warning"))

    def test_quota_that_is_tight_only_warns(self):
        for member in self.each():
            report = self.compare(member, None, "--quota-backend-bytes=4400000")
            self.assertIn("quota", failed_checks(report, "warning"))
            self.assertIn("needed-quota-bytes", member.said())

    def test_quota_that_etcd_exceeds_too_does_not_stop_the_conversion(self):
        for member in self.each():
            self.compare(member, "quota", f"--quota-backend-bytes={MIB}")
            self.assertTrue(os.path.exists(member.data + "/member.etcd"))

    def test_alarm(self):
        for member in self.each():
            member.start(member.etcd)
            member.call("maintenance/alarm", action="ACTIVATE", memberID=7, alarm="NOSPACE")
            member.stop(kill=True)
            self.compare(member, "store")

    def test_damaged_log(self):
        for member in self.each():
            replace_bytes(member.data + "/member/wal/*.wal", b"an early", b"AN EARLY")
            self.compare(member, "source")

    def test_damaged_record(self):
        for member in self.each():
            replace_bytes(member.data + "/member/snap/db", b"\x0ean early", b"\x7fan early")
            self.compare(member, "conversion")

    def test_truncated_store(self):
        for member in self.each():
            os.truncate(member.data + "/member/snap/db", MIB)
            self.compare(member, "source")

    def test_forgotten_wal_dir(self):
        for member in self.each():
            os.rename(member.data + "/member/wal", member.home + "/wal")
            self.compare(member, "source")

    def test_directory_of_another_member(self):
        for member in self.each():
            url = f"http://127.0.0.1:{free_port()}"
            self.compare(member, "source", "--name=other", f"--listen-peer-urls={url}",
                         f"--initial-advertise-peer-urls={url}",
                         f"--initial-cluster={member.founders},other={url}")

    def test_unsupported_flag(self):
        for member in self.each():
            self.compare(member, "flags", "--experimental-enable-v2v3=/v2")

    def test_missing_key_for_tokens(self):
        for member in self.each():
            self.compare(member, "flags",
                         f"--auth-token=jwt,priv-key={member.home}/none,sign-method=RS256")

    def test_log_file_that_cannot_be_created(self):
        for member in self.each():
            self.compare(member, "flags", f"--log-outputs={member.home}/none/log")

    def test_key_of_another_certificate(self):
        for member in self.each():
            self.compare(member, "tls", *self.tls_flags(member), f"--key-file={member.home}/ca.key")

    def test_no_handshake_succeeds(self):
        for member in self.each():
            self.compare(member, "tls", *self.tls_flags(member), "--tls-max-version=TLS1.2",
                         "--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256")
            self.assertEqual(os.listdir(member.data), ["member"])

    def test_port_in_use(self):
        for member in self.each():
            with socket.create_server(("127.0.0.1", 0)) as taken:
                self.compare(member, "listeners",
                             f"--listen-metrics-urls=http://127.0.0.1:{taken.getsockname()[1]}")

    def test_read_only_files_are_still_checked(self):
        for member in self.each():
            os.chmod(member.data + "/member/snap/db", 0o400)
            report = self.compare(member, "permissions", prefix=BOUND_BY_MODES)
            self.assertEqual(report["hash"], member.hash[0])

    def leave_free(self, member, n_bytes):
        subprocess.run(["mount", "-o", "remount,size=1g", member.home], check=True)
        copy(member.home + ".sound/data", member.data)
        size = shutil.disk_usage(member.home).used + n_bytes
        subprocess.run(["mount", "-o", f"remount,size={size}", member.home], check=True)

    def test_small_disk(self):
        for member in self.each():
            if subprocess.run(["mount", "-t", "tmpfs", "tmpfs", member.home],
                              capture_output=True).returncode != 0:
                self.skipTest("cannot mount a small file system")
            try:
                self.leave_free(member, 2 * MIB)
                self.compare(member, "disk")
                self.leave_free(member, 42 * MIB)
                self.compare(member, None)
                # The copy fits, and writes succeed until the member has measured its disk.
                self.leave_free(member, 38 * MIB)
                self.assertEqual(failed_checks(self.check(member)), ["disk"])
                member.start()
                wait_for(lambda: member.call("maintenance/alarm").get("alarms"))
                member.stop(kill=True)
            finally:
                subprocess.run(["umount", "--lazy", member.home], check=True)

    def test_running_member_is_checked_by_its_snapshot(self):
        for member in self.each():
            report = self.check(member.start(member.etcd))
            self.assertEqual(report["verdict"], "incomplete")
            self.assertIn("--from-snapshot", str(report))
            path = member.home + "/snapshot.db"
            subprocess.run(["etcdctl", "--endpoints", member.url, "snapshot", "save", path],
                           check=True, capture_output=True)
            report = self.check(member, "--from-snapshot", path)
            self.assertEqual((report["verdict"], report["hash"]), ("ready", member.hash[0]))
            report = self.check(member, "--from-snapshot", path, "--quota-backend-bytes=3800000",
                                f"--wal-dir={member.home}/wrong")
            self.assertEqual(failed_checks(report), ["source", "quota"])
            replace_bytes(path, b"an early", b"AN EARLY")
            self.assertEqual(self.check(member, "--from-snapshot", path)["verdict"], "incomplete")
            member.put("etcd takes writes")

    @unittest.skipUnless("3.4" in ETCDS, "no etcd 3.4")
    def test_v2_keys(self):
        member = self.member("--enable-v2").start(ETCDS["3.4"])
        member.request("PUT", "/v2/keys/old?value=1")
        member.stop()
        self.compare(member, "source")


class Command(PreflightCase):
    """An export stands in for etcd."""

    def exported(self, n_pods=0):
        member = self.member().start()
        fill_with_pods(member, n_pods)
        member.stop()
        self.utl("export", *member.place)
        shutil.rmtree(member.data + "/member.pintle")
        return member

    def assert_refused_untouched(self, member, obstacle, *flags, **options):
        before = contents(member.data)
        report = self.compare(member, obstacle, *flags, **options)
        self.assertEqual(contents(member.data), before)
        self.assertIn("failed to start", member.said())
        return str(report)

    def test_directory_that_is_in_the_way(self):
        member = self.exported()
        for name, content, flags in [("member.etcd", [], []), ("member.next", ["snap"], []),
                                     ("fixtures", [], ["--auto-tls"])]:
            with self.subTest(name):
                path = pathlib.Path(member.data, name)
                path.mkdir()
                for each in content:
                    (path / each).mkdir()
                path.chmod(0o500)
                flags += [f"--listen-client-urls={member.url},https://127.0.0.1:0"] if flags else []
                self.assertIn(name, self.assert_refused_untouched(member, "permissions", *flags,
                                                                  prefix=BOUND_BY_MODES))
                path.chmod(0o700)
                shutil.rmtree(path)
        kept = pathlib.Path(member.data, "member.etcd")
        kept.touch()
        self.assert_refused_untouched(member, "permissions")
        kept.unlink()
        kept.mkdir()
        self.compare(member, None, prefix=BOUND_BY_MODES)

    def test_listeners_that_exclude_each_other(self):
        member = self.exported()
        shutil.copytree(member.data, member.home + "/sound", symlinks=True)
        port = free_port()
        for obstacle, clients, metrics in [
                ("listeners", "", member.peer_url),
                ("listeners", f",http://0.0.0.0:{port}", f"http://127.0.0.2:{port}"),
                ("listeners", f",http://localhost:{port},http://127.0.0.1:{port}", ""),
                ("listeners", f",unix://{member.home}/{'x' * 110}", ""),
                (None, f",{member.url},http://127.0.0.1:{port}", f"http://127.0.0.2:{port}"),
                (None, ",http://127.0.0.1:0", "http://127.0.0.1:0")]:
            with self.subTest(clients=clients, metrics=metrics):
                copy(member.home + "/sound", member.data)
                self.compare(member, obstacle, f"--listen-client-urls={member.url}{clients}",
                             *[f"--listen-metrics-urls={metrics}"] * bool(metrics))

    def test_limits_of_files(self):
        member = self.exported()
        for limit in "--nofile=24", f"--fsize={MIB}":
            with self.subTest(limit):
                self.assert_refused_untouched(member, "limits", prefix=["prlimit", limit])
        self.compare(member, None, "--io-loops=1", prefix=["prlimit", "--nofile=24:64"])

    def test_limit_of_the_address_space_gets_a_warning(self):
        report = self.check(self.exported(), prefix=["prlimit", f"--as={100 << 30}"])
        self.assertIn("limits", failed_checks(report, "warning"))

    @unittest.skipUnless(os.geteuid() == 0, "only root can change the real user")
    def test_limit_of_processes(self):
        """The limit counts the threads of the real user, so this is one that has no others."""
        def limited(n):
            return ["setpriv", f"--ruid={3_000_000 + os.getpid()}", "--bounding-set=-all",
                    "--inh-caps=-all", "prlimit", f"--nproc={n}"]

        member = self.exported()
        self.assertIn("ulimit -u", self.assert_refused_untouched(member, "limits",
                                                                 prefix=limited(8)))
        self.assertIn("ulimit -u", member.said())
        least = next(n for n in range(12, 40) if self.check(
            member, "--io-loops=3", prefix=limited(n))["verdict"] == "ready")
        member.launch(PINTLE, "--io-loops=3", prefix=limited(least))
        wait_for(lambda: "ready to serve client requests" in member.said())
        member.put("key")
        member.hash_kv()  # on libuv's threads

    def test_every_finding_is_reported(self):
        member = self.exported(100)
        flags = ["--unknown", "value", "--max-txn-ops=many", "--heartbeat-interval=0", "--proxy=on",
                 "--experimental-enable-v2v3=/v2", "--auto-compaction-retention=soon",
                 "--listen-client-urls=https://127.0.0.1:0", "--quota-backend-bytes=100000",
                 "--max-wals=9", "--snapshot-count=5"]
        report = self.check(member, *flags)
        self.assertEqual(failed_checks(report), ["flags"] * 6 + ["tls", "quota"], report)
        self.assertEqual(failed_checks(report, "warning").count("flags"), 2)
        text = subprocess.run(self.words(member, *member.command()[1:], *flags), text=True,
                              capture_output=True)
        self.assertRegex(text.stdout, r"(?m)^warning +flags .*no effect.*max-wals.*\n +fix: ")
        self.assertIn(": conversion (0 s)", text.stderr)

    def test_peer_certificate_that_go_refuses_gets_a_warning(self):
        member = self.exported()
        ca, leaf = member.home + "/ca", member.home + "/leaf"
        make_certificate(ca, "/CN=ca")
        make_certificate(leaf, "/CN=leaf", ca,
                         ["subjectAltName=IP:127.0.0.1", "nsCertType=critical,server,client"])
        report = self.check(member, "--listen-peer-urls=https://127.0.0.1:0",
                            f"--peer-cert-file={leaf}.crt", f"--peer-key-file={leaf}.key",
                            f"--peer-trusted-ca-file={ca}.crt")
        self.assertEqual(report["verdict"], "ready", report)
        self.assertRegex(str(report), "refuse each other: a critical extension is not supported")

    def test_variables_and_configuration_file_count(self):
        member = self.exported()
        settings = {"name": "m", "data-dir": member.data, "listen-client-urls": member.url,
                    "advertise-client-urls": member.url, "listen-peer-urls": member.peer_url}
        variables = {"ETCD_" + k.upper().replace("-", "_"): v for k, v in settings.items()}
        self.assertEqual(self.report(member, env=variables)["verdict"], "ready")
        self.assertEqual(failed_checks(self.report(member, "--name=n", env=variables)), ["flags"])
        path = pathlib.Path(member.home, "etcd.yaml")
        self.assertEqual(failed_checks(self.report(member, "--config-file", path)), ["flags"])
        path.write_text("".join(f"{key}: {value}\n" for key, value in settings.items()))
        self.assertEqual(self.report(member, "--config-file", path)["verdict"], "ready")

    def test_no_verdict_is_ready_without_a_conversion(self):
        self.assertEqual(failed_checks(self.check(self.member())), ["source"])
        member = self.exported()
        for flag in "--from-snapshot=", f"--scratch-dir={member.home}/none":
            self.assertEqual(self.check(member, flag)["verdict"], "incomplete")
        self.utl("import", *member.place)
        self.assertEqual(self.check(member)["verdict"], "incomplete")

    def test_a_sound_snapshot_is_no_proof_for_a_directory_without_a_member(self):
        """Debian's etcd has its data directory in the unit, and not in the file of its settings."""
        member = self.exported()
        snapshot = "--from-snapshot", f"{member.data}/member/snap/db"
        self.assertEqual(self.check(member, *snapshot)["verdict"], "ready")
        report = self.check(self.member(), *snapshot)
        self.assertEqual((report["verdict"], failed_checks(report, "unchecked")),
                         ("incomplete", ["source"]))
        self.assertIn("pintle up --adopt", str(report))

    def test_import_without_a_quota_warns_of_growth(self):
        member = self.exported(1000)
        with unittest.mock.patch.dict(os.environ, ETCD_QUOTA_BACKEND_BYTES="8000000"):
            self.utl("import", *member.place, code=1, says="would fill the quota")
        self.utl("import", *member.place, says="needed-quota-bytes")

    def test_kubernetes_refuses_to_convert_into_its_reserve(self):
        member = self.exported(500)
        store = member.home + "/store"
        os.rename(member.data, store)
        before = contents(store)
        server = [PINTLE_KUBE, "server", f"--data-dir={member.home}",
                  f"--secure-port={free_port()}", f"--store-port={member.peer_port}"]
        subprocess.run([*server, "--create-authority"], check=True, capture_output=True)
        done = subprocess.run([*server, "--store-flag=--quota-backend-bytes=4400000"],
                              capture_output=True, text=True, timeout=PATIENCE_S)
        self.assertIn("or set --store-flag=--quota-backend-bytes=", done.stderr)
        self.assertEqual((done.returncode, contents(store)), (1, before))

    def test_interrupted_check_leaves_no_copy(self):
        self.require_strace()
        member = self.exported(100)
        for number in signal.SIGINT, signal.SIGKILL:
            done = subprocess.run(
                ["env", "--default-signal=INT",  # a shell's background job ignores it
                 "strace", "-y", "-e", "fsync", "-e", f"inject=fsync:signal={number.name}:when=2",
                 *self.words(member, *member.command()[1:])], capture_output=True, text=True)
            self.assertIn(self.scratch(member), done.stderr)
            self.assertIn(f"killed by {number.name}", done.stderr)
            wait_for(lambda: not os.listdir(self.scratch(member)))


if __name__ == "__main__":
    unittest.main()
