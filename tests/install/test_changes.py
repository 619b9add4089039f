"""Under a real systemd, a change by `pintle up` happens whole or not at all."""
import json
import pathlib
import shlex
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from install.systemd_host import ADDRESS, SystemdHost  # noqa: E402

FOUND = f"pintle up --name=a --address={ADDRESS}"
CTL = "pintlectl --dial-timeout=60s --command-timeout=60s"
BUCKET = "s3://backups/prod?endpoint=http://127.0.0.1:9&credentials-file="
KEYS = "[default]\naws_access_key_id=KEY\naws_secret_access_key=secret\n"
RECIPIENT = "age1ktn56c8m9gmqvcwzfcl5zxn2amt9vrh8wk3ca6grs699khfz4azs2gn4u5"
OVERRIDES = "etc/default/pintle"
QUOTA = "ETCD_QUOTA_BACKEND_BYTES"


class Case(unittest.TestCase):

    def setUp(self):
        self.host = self.enterContext(SystemdHost(["pintle", "pintlectl"])).boot()

    def drop_in(self, text):
        """systemd is not told of it, because `up` has to do that."""
        self.host.write("etc/systemd/system/pintle.service.d/own.conf", text)

    def fails(self, command):
        done = self.host.run(f"set +x; {command}")
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        return done.stderr.partition("Error: ")[2]

    def notes(self):
        return self.host.sh(f"{CTL} role list | grep -e ^pintle/settings/ -e ^pintle/ca/")

    def state(self):
        return self.notes() + self.host.sh("""systemctl show --property=MainPID pintle
            cat /etc/pintle/member.env; grep -e ^shared -e ^tls-san /var/lib/pintle-state/cluster
            cat /var/lib/pintle-state/*-ca.crt; ls /run/systemd/system /var/backups""")

    def refuses(self, rows):
        before = self.state()
        for reason, flags in rows:
            with self.subTest(flags):
                self.assertRegex(self.fails(f"pintle up {flags}"), reason)
        self.assertEqual(self.state(), before)

    def running(self, variable):
        """The value that the member's process has, or None."""
        text = self.host.sh("cat /proc/$(systemctl show --value --property=MainPID pintle)/environ")
        return dict(item.split("=", 1) for item in text.split("\0") if item).get(variable)


class Checks(Case):

    def test_what_the_service_cannot_use_is_refused_until_a_drop_in_allows_it(self):
        host = self.host
        host.sh(FOUND)
        for path in "root/keys", "etc/keys", "etc/roots-keys":
            host.write(path, KEYS)
        host.write("root/backup.pub", RECIPIENT)
        host.sh("""chmod 644 /etc/keys; chmod 600 /etc/roots-keys; ln -s /var/tmp /srv/link
            mkdir -m 700 /srv/closed; mkdir /srv/shared /etc/x; touch /srv/shared/file""")
        plain = "--snapshot-unencrypted --snapshot-url="
        self.refuses([
            ("read-only", "--snapshot-dir=/etc/x"),
            ("read-only", "--snapshot-dir=/usr/local/backups"),
            ("hides", "--snapshot-dir=/root/backups"),
            ("hides", "--snapshot-dir=/srv/link/backups"),
            ("reboot empties", "--snapshot-dir=/run/backups"),
            ("lacks the permission", "--snapshot-dir=/srv/closed/backups"),
            ("lacks the permission", "--snapshot-dir=/srv/shared"),
            ("not UTF-8", "--snapshot-dir=/srv/caf$'\\xe9'"),
            ("bind: Permission denied.*above 1023", "--client-port=443"),
            ("bind: Permission denied", "--peer-port=444"),
            ("/root/backup.pub",
             f"--snapshot-url='{BUCKET}/etc/keys' --snapshot-recipients=/root/backup.pub"),
            ("/etc/absent: no such file", f"{plain}'{BUCKET}/etc/absent'"),
            ("/etc/roots-keys: permission denied", f"{plain}'{BUCKET}/etc/roots-keys'"),
            ("/root/keys: permission denied", f"{plain}'{BUCKET}/root/keys'"),
            ("/root/ca: permission denied", f"{plain}'{BUCKET}/etc/keys&ca-file=/root/ca'"),
            ("no credentials", f"{plain}s3://backups/prod?endpoint=http://127.0.0.1:9")])
        host.write(OVERRIDES, "ETCD_CLIENT_CRL_FILE=/root/keys\n")
        self.refuses([("/root/keys", "--snapshot-retention=7")])
        host.write(OVERRIDES, "")
        self.drop_in("[Service]\nReadWritePaths=/absent\n")
        self.refuses([("(?s)systemd cannot run.*NAMESPACE", "--snapshot-retention=7")])

        self.drop_in("[Service]\nReadWritePaths=/etc/x\nInaccessiblePaths=/srv/shared\n"
                     "AmbientCapabilities=CAP_NET_BIND_SERVICE\n"
                     "ExecStopPost=+touch /srv/stopped\n")
        self.refuses([("hides", "--snapshot-dir=/srv/shared/backups")])
        host.sh(f"""test ! -e /srv/stopped
            pintle up --snapshot-dir=/etc/x --client-port=443 {plain}'{BUCKET}/etc/keys'""")
        host.wait("ls /etc/x/*.zst")

        self.drop_in("[Service]\nAmbientCapabilities=CAP_NET_BIND_SERVICE\n")
        self.assertIn("Warning: the service cannot write to /etc/x", host.sh("pintle up"))

    def test_a_first_up_with_a_bad_directory_leaves_a_blank_host(self):
        host = self.host
        for flags in "--data-dir=/usr/local/var/pintle", "--snapshot-dir=/etc/x":
            self.assertIn("read-only", self.fails(f"{FOUND} {flags}"))
        host.sh(f"""test ! -e /usr/local/var -a ! -e /etc/x -a ! -e /etc/pintle
            {FOUND} --data-dir=/root/hidden --client-port=3379 --peer-port=3380 >/root/log 2>&1 &
            {FOUND} --data-dir=/srv/pintle""")
        self.assertEqual(self.running("ETCD_DATA_DIR"), "/srv/pintle")
        host.wait("grep 'runs in the foreground' /root/log")

    def test_overrides_are_read_as_systemd_reads_them(self):
        host = self.host
        host.sh(FOUND)
        for text in (b"A = /srv/1 2 \t\r\n", b"A=/srv/1\nA='/srv/'\"2\\$\\x\"3\\\n4\\ \n",
                     b"; A=/srv/1\n# caf\xe9\n\tA=/srv/'2'#3", b"A=/srv/1\rA=\"/srv/\\\n2\""):
            with self.subTest(text):
                (host.root / OVERRIDES).write_bytes(text.replace(b"A", b"ETCD_SNAPSHOT_DIR"))
                said = host.sh("systemctl stop pintle; pintle up")
                printed = said.partition("  --snapshot-dir=")[2].partition("   (from")[0]
                self.assertEqual(shlex.split(printed), [self.running("ETCD_SNAPSHOT_DIR")])

        line = f"{QUOTA}=4294967296\n"
        for reason, text in (
                ("line 1: systemd ignores this line", f"{QUOTA}: 4294967296\n".encode()),
                ("line 2: systemd ignores this line", b"\nquota-backend-bytes=4294967296\n"),
                ("`export`", f"export {line}".encode()),
                ("byte-order mark", line.encode("utf-8-sig")),
                ("UTF-16", line.encode("utf-16")),
                ("not UTF-8", f"{line}A=caf\xe9\n".encode("latin-1")),
                ("not closed", f"A='open\n{line}".encode())):
            with self.subTest(reason):
                (host.root / OVERRIDES).write_bytes(text)
                for command in "up", "recover --apply":
                    self.assertRegex(self.fails(f"pintle {command}"), f"/{OVERRIDES}: .*{reason}")
                host.sh("systemctl reset-failed pintle; systemctl restart pintle")
                self.assertEqual(self.running(QUOTA), "2147483648")
                self.assertIn(reason, host.run(f"{CTL} get key").stderr)


class Restarts(Case):

    def test_a_member_that_exits_gets_its_settings_back_but_keeps_what_is_committed(self):
        host = self.host
        host.sh(f"{FOUND}; {CTL} put greeting hello")
        # The server exits if a variable contradicts a flag. No trial has the unit's flags.
        self.drop_in("[Service]\nExecStart=\n"
                     "ExecStart=/usr/local/bin/pintle --snapshot-retention=5\n")

        def without_pid(state):
            return [line for line in state.splitlines() if not line.startswith("MainPID")]

        before = self.state()
        said = self.fails("pintle up --snapshot-retention=9 --client-port=3379 --tls-san=a.example")
        self.assertRegex(said, "(?s)is up again.*former settings.*ETCD_SNAPSHOT_RETENTION")
        self.assertEqual(without_pid(self.state()), without_pid(before))

        self.fails("pintle up --snapshot-retention=9 --new-cas --peer-port=3380")
        self.assertEqual(self.running("ETCD_SNAPSHOT_RETENTION"), "5")
        url = f"https://{ADDRESS}:3380"
        self.assertEqual(self.running("ETCD_LISTEN_PEER_URLS"), url)
        (member,) = json.loads(host.sh(f"{CTL} member list -w json"))["members"]
        self.assertEqual(member["peerURLs"], [url])
        self.assertEqual(self.notes().count("pintle/ca/"), 2)
        host.sh("pintle up --drop-old-cas")
        self.assertEqual(self.notes().count("pintle/ca/"), 1)
        self.assertEqual(host.sh(f"{CTL} get greeting --print-value-only"), "hello\n")

        self.drop_in("[Service]\nExecStart=\n"
                     "ExecStart=/usr/local/bin/pintle --snapshot-retention=6\n")
        self.assertRegex(self.fails("pintle up --snapshot-retention=9"),
                         "(?s)^the member has exited.*former settings")

    def test_a_slow_start_keeps_the_change(self):
        host = self.host
        host.sh(FOUND)
        self.drop_in("[Service]\nExecStartPre=sh -c 'until test -e /srv/go; do sleep 0.1; done'\n")
        self.assertIn("not ready yet", self.fails("pintle up --snapshot-retention=9 --timeout=1s"))
        host.sh("touch /srv/go; pintle up")
        self.assertEqual(self.running("ETCD_SNAPSHOT_RETENTION"), "9")
        self.assertIn("snapshot-retention=9", self.notes())

    def test_a_restart_that_costs_the_quorum_needs_force(self):
        host = self.host
        host.sh(f"{FOUND}; pintle invite --out=/tmp/invitation")
        for name, port in ("b", 3379), ("c", 4379):
            host.sh(f"""pintle up --join=/tmp/invitation --name={name} --address={ADDRESS} \\
                  --data-dir=/tmp/{name} --client-port={port} --peer-port={port + 1} \\
                  >/tmp/{name}.log 2>&1 &
                echo $! >/tmp/{name}.pid""")
        host.wait(f"test $({CTL} member list | grep -c 'started, [abc],.*false$') = 3")
        host.sh("pintle up --snapshot-retention=7; kill $(cat /tmp/c.pid)")
        host.wait(f"test ! -e /proc/$(cat /tmp/c.pid) && {CTL} put greeting hello")
        reason = f"no quorum meanwhile: only 1 of its 3.*{ADDRESS}:4379.*--force"
        self.refuses((reason, flags) for flags in (
            "--snapshot-retention=9", "--new-cas", "--peer-port=5380",
            "--join=/tmp/invitation --tls-san=a.example"))
        before = self.state()
        host.sh("pintle up")
        self.assertEqual(self.state(), before)
        host.sh("pintle up --snapshot-retention=9 --force")
        self.assertIn("snapshot-retention=9", self.notes())

        host.sh("kill $(cat /tmp/b.pid)")
        host.wait("test ! -e /proc/$(cat /tmp/b.pid)")
        self.assertIn("not ready yet", self.fails("pintle up --snapshot-retention=8 --timeout=1s"))
        host.sh("grep \"RETENTION='8'\" /etc/pintle/member.env")


if __name__ == "__main__":
    unittest.main()
