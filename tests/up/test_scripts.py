#!/usr/bin/python3
"""What scripts use: dry runs, results as JSON, piped snapshots, and hosts that start at once."""
import fcntl
import json
import os
import shlex
import shutil
import subprocess
import unittest

from case import BRIEFLY, QUICK, Case, set_phase

from fixtures import PATIENCE_S, PINTLE, wait_for  # isort: skip (case finds these)
from fixtures.up import run
from install.systemd_host import SystemdHost

FOUNDS = "so this one founds the cluster"
PATIENTLY = f"--timeout={PATIENCE_S}s"


def tree(folder):
    """Each file and directory, with all that a write, a rename, a chmod or a chown would change."""
    return {path: (facts.st_ino, facts.st_mode, facts.st_size, facts.st_mtime_ns, facts.st_ctime_ns)
            for path in [folder, *folder.rglob("*")] for facts in [path.lstat()]}


class Scripts(Case):
    def result(self, host, verb, *words, status=0):
        """json.loads refuses any other output beside the object."""
        done = run(host.command(verb, *words, "-w", "json"), status, host.environment)
        return json.loads(done.stdout) | {"said": done.stderr}

    def dry(self, host, verb, *words, status=0):
        """A dry run, which must leave the host's files and the temporary directory as they were."""
        scratch = self.hosts.root / "scratch"
        scratch.mkdir(exist_ok=True)
        host.environment = {"TMPDIR": str(scratch)}
        before = tree(host.home)
        result = self.result(host, verb, "--dry-run", *words, status=status)
        self.assertEqual(tree(host.home), before)
        self.assertEqual(os.listdir(scratch), [])
        self.assertTrue(result["dry_run"])
        self.assertEqual("error" in result, status != 0)
        return result

    def test_a_dry_run_changes_neither_a_host_nor_the_cluster(self):
        a, b, c = self.cluster("abc")
        d, invitation = self.hosts.add("d"), a.invite()
        c.stop()
        wait_for(lambda: a.ctl("member", "remove", "c", status=None).startswith("Member"))
        wait_for(lambda: "pintle/holder/" in a.ctl("role", "list"), "the note of c's keys")
        e = self.hosts.add("e").up("--join", invitation)
        a.wait_voters("abe")
        e.stop()

        def cluster():
            return a.members(), a.ctl("role", "list"), a.json("auth", "status")["authRevision"]

        before = cluster()
        self.assertEqual(self.dry(d, "up")["change"], "found a new cluster")
        self.assertTrue(self.dry(d, "up", "--join", invitation)["changed"])
        self.assertIn("quota-backend-bytes would change",
                      self.dry(e, "up", "--quota-backend-bytes=3000000000")["said"])
        for words in ["--new-cas"], ["--join", invitation], ["--address=127.0.0.2"]:
            self.assertTrue(self.dry(e, "up", *words)["changed"])
        self.assertIn("Auth/RoleAdd", self.dry(e, "up", "--erased=c")["change"])
        self.assertIn("still answer", self.dry(e, "recover", "--apply", status=1)["error"])
        self.assertIn("a member runs", self.result(b, "up", "--dry-run", status=1)["error"])
        self.assertEqual(cluster(), before)
        self.assertTrue(self.result(e, "up", "--erased=c")["changed"])
        self.assertNotEqual(cluster(), before)
        self.assertFalse(self.dry(e, "up", "--erased=c")["changed"])

    def test_a_dry_run_of_a_restore_prints_its_plan(self):
        a, b = self.hosts.add("a").up(), self.hosts.add("b")
        self.put(a, "kept")
        a.ctl("snapshot", "save", snapshot := self.hosts.root / "backup.db")
        self.assertTrue(self.result(a, "recover", "--apply", "--dry-run")["changed"])
        self.assertTrue(a.is_running())
        a.stop()
        for host, *words in [(a, "recover"), (a, "restore", snapshot),
                             (b, "restore", snapshot, "--copy")]:
            with self.subTest(words):
                self.assertIn("Plan:", (result := self.dry(host, *words, "--apply"))["said"])
                self.assertTrue(result["changed"])
                self.assertFalse(self.dry(host, *words)["changed"])
                self.assertFalse(self.result(host, *words)["changed"])
        self.assertEqual(self.keys(a.up()), ["kept"])

    def test_the_output_is_one_object_however_a_command_ends(self):
        a = self.hosts.add("a")
        for status, reason, *words in [
                (2, "unknown flag", "up", "--no-such-flag"),
                (2, "unexpected argument", "recover", "surplus"),
                (1, "must not be an argument", "up", "--join", "client-ca-key"),
                (1, "cannot use the invitation", "up", "--join", '/absent/"\\\n'),
                (1, "holds no store", "recover"),
                (1, "no such file", "restore", "/absent", "--apply")]:
            with self.subTest(reason):
                result = self.result(a, *words, status=status)
                self.assertIn(reason, result["error"].lower())
                self.assertFalse(result["changed"])
        done = subprocess.run([*a.command("up", "-wjson", "--join"), b"/absent/\xff"],
                              capture_output=True, check=False)
        self.assertIn("/absent/?", json.loads(done.stdout)["error"])
        a.run("up", "-w", "yaml", status=2)

        for words in ["up"], ["recover", "--apply"]:
            a.launch(*words, "--write-out=json", stdout=subprocess.PIPE)
            with a.process.stdout as output:  # it ends although the member runs on
                result = json.load(output)
            header = a.wait_ready().json("get", "any")["header"]
            self.assertEqual([result["changed"], result["name"], result["url"]], [True, "a", a.url])
            self.assertEqual(int(result["cluster_id"], 16), header["cluster_id"])
            a.stop()

    def test_a_snapshot_comes_through_a_pipe(self):
        a = self.hosts.add("a").up()
        self.put(a, "kept")
        a.ctl("snapshot", "save", snapshot := self.hosts.root / "backup.db")
        run(["gzip", snapshot])
        unpack = f"zcat {shlex.quote(f'{snapshot}.gz')}"
        for script in f'exec "$@" <({unpack})', f'exec "$@" - < <({unpack})':
            b = self.hosts.add("b")
            b.prefix = ["bash", "-c", script.replace(unpack, f"{unpack} | head -c -1"), "-"]
            self.assertIn("cut short", b.run("restore", "--copy", "--apply", status=1))
            b.prefix = ["bash", "-c", script, "-"]
            b.launch("restore", "--copy", "--apply").wait_ready()
            self.assertEqual(self.keys(b), ["kept"])


class Service(unittest.TestCase):
    maxDiff = None
    MARKS = """find /etc /var/lib /var/backups /var/tmp /run/systemd/system -xdev -mindepth 1 \\
        ! -path '/var/lib/pintle/*' ! -path '/var/lib/pintle-state*' ! -path '/var/*/systemd*' \\
        ! -path '/var/backups/pintle*' -printf '%p %i %m %U\\n' -type f -printf '%C@\\n'
        stat --format=%y /var/lib; systemctl show --property=MainPID pintle
        journalctl --sync; journalctl --output=cat _PID=1 | grep -c ^Reloading || true"""

    def changes(self, command):
        return json.loads(self.host.sh(f"pintle {command} -w json"))["changed"]

    def dry(self, commands, also):
        """Returns whether each command would change anything. `also` prints further marks."""
        before = self.host.sh(f"{self.MARKS}; {also}")
        results = [self.changes(f"{command} --dry-run") for command in commands]
        self.assertEqual(self.host.sh(f"{self.MARKS}; {also}"), before)
        return results

    def test_a_dry_run_under_systemd_changes_nothing(self):
        host = self.host = self.enterContext(SystemdHost(["pintle", "pintlectl"])).boot()
        ctl = f"pintlectl --dial-timeout={PATIENCE_S}s --command-timeout={PATIENCE_S}s"
        # A disk for the data is mounted, and a member of another cluster runs in the foreground.
        host.sh("""mkdir -p /var/backups /var/lib/pintle/lost+found; mkdir -p -m 1777 /var/tmp
            pintle up --foreground --data-dir=/tmp/b --name=b --client-port=3379 --peer-port=3380 \\
                </dev/null >/tmp/b.log 2>&1 &""")
        host.wait("pintle invite --data-dir=/tmp/b --out=/tmp/invitation")
        self.assertEqual(self.dry(["up", "up --join=/tmp/invitation"],
                                  "ls -ld /var/lib/pintle* /var/lib/pintle/*; ls /var/backups; "
                                  f"PINTLE_STATE_DIR=/tmp/b-state {ctl} member list"), [True, True])

        self.assertEqual([self.changes("up"), self.changes("up")], [True, False])
        host.sh(f"{ctl} snapshot save /tmp/backup.db; pintle invite --out=/tmp/own")
        rows = {"up": False, "up --join=/tmp/own": False, "up --snapshot-dir=/var/lib/new": True,
                "up --quota-backend-bytes=3000000000": True, "up --peer-port=4380": True,
                "up --new-cas": True, "recover --apply": True, "restore /tmp/backup.db": False,
                "restore /tmp/backup.db --apply": True}
        results = self.dry(rows, f"{ctl} member list; {ctl} role list")
        self.assertEqual(dict(zip(rows, results)), rows)


class Founding(Case):
    def invite(self, names):
        hosts = [self.hosts.add(name) for name in names]
        self.invitation = self.new_invitation(hosts)
        return hosts

    def new_invitation(self, hosts):
        path = self.hosts.root / f"{len(os.listdir(self.hosts.root))}.invitation"
        addresses = ",".join(f"{host.address}:{host.port}" for host in hosts)
        run([PINTLE, "invite", "--out", path, "--new", addresses], environment={"HOME": ""})
        return path

    def launch(self, host, *flags):
        return host.launch("up", "--join", self.invitation, PATIENTLY, *QUICK, *flags)

    def form(self, hosts, founders):
        for host in hosts:
            self.launch(host, *["--found"] * (host in founders))
        for host in hosts:
            host.wait_ready()
        hosts[0].wait_voters([host.name for host in hosts])
        self.assertEqual(sum(FOUNDS in host.said() for host in hosts), 1)

    def kill(self, host):
        """The process that answers for a waiting command ends just after it, and frees the lock."""
        host.kill()
        lock = os.open(host.state_dir, os.O_RDONLY)
        fcntl.flock(lock, fcntl.LOCK_EX)
        os.close(lock)

    def rebuild(self, host):
        self.kill(host)
        shutil.rmtree(host.home)
        host.home.mkdir()

    def does_not_found(self, host, reason):
        return self.refuses(host, reason, "up", "--join", self.invitation, "--found", BRIEFLY)

    def test_hosts_start_at_once_and_a_rebuilt_founder_joins(self):
        a, b, c = hosts = self.invite("abc")
        self.form(hosts, [b])
        self.put(a, "kept")
        ids = self.ids(a)
        self.rebuild(b)
        self.launch(b, "--found").wait_ready()
        self.assertEqual([self.keys(b), self.ids(b)], [["kept"], ids])
        for host in hosts:
            host.stop()
        for host in hosts:
            self.launch(host, "--found")
        self.assertEqual(self.keys(c.wait_ready()), ["kept"])

    def test_hosts_that_are_all_told_to_found_make_one_cluster(self):
        hosts = self.invite("abc")
        self.form(hosts, hosts)

    def test_a_founder_names_the_hosts_that_are_not_known_to_be_blank(self):
        a, b, c = hosts = self.invite("abc")
        self.launch(b).process.wait_said("Waiting")
        self.does_not_found(a, f"not answered that they are blank:(\n.*)*{c.url}: ")
        # Neither a host of another invitation counts, nor one with backups, nor a dry run.
        c.launch("up", "--join", self.new_invitation(hosts), PATIENTLY).process.wait_said("Waiting")
        self.does_not_found(a, f"{c.url}: ")
        self.kill(c)
        c.backups.mkdir()
        (backup := c.backups / "c-1.db.zst").write_text("backup")
        self.launch(c).process.wait_said("can only join")
        self.does_not_found(a, f"{c.url}: ")
        self.kill(c)
        self.assertIn("would now wait", c.run("up", "--join", self.invitation, "--dry-run"))
        backup.unlink()
        self.launch(c).process.wait_said("Waiting")
        self.does_not_found(self.hosts.add("d"), "none of these")
        self.launch(a, "--found").wait_ready().wait_voters("abc")
        self.refuses(self.hosts.add("e"), "--found needs", "up", "--join", a.invite(), "--found")

    def test_a_founder_that_was_interrupted_finishes_before_any_other(self):
        for has_store in False, True:
            with self.subTest(has_store=has_store):
                a, b = self.invite("ab")
                self.launch(a)
                self.launch(b, "--found").process.wait_said("The member runs in the foreground")
                self.rebuild(a)
                b.wait_ready().stop()
                set_phase(b, "founding")
                if not has_store:
                    shutil.rmtree(b.data_dir)
                self.does_not_found(a, f"{b.url}: ")
                self.launch(b)
                self.launch(a, "--found").wait_ready()
                self.assertEqual([FOUNDS in host.said() for host in (a, b)], [False, True])

    def test_rebuilt_hosts_found_nothing_while_one_has_the_data(self):
        a, b, c = hosts = self.invite("abc")
        self.form(hosts, [a])
        self.put(c, "kept")
        c.stop()
        for host in a, b:
            self.rebuild(host)
        self.launch(b).process.wait_said("Waiting")
        self.does_not_found(a, f"{c.url}: ")
        self.launch(c).process.wait_said("So it only starts")
        self.does_not_found(a, f"{c.url}: ")
        for host in b, c:
            self.kill(host)
        c.launch("recover", "--gone=a,b", "--apply").wait_ready()
        self.launch(a, "--found")
        self.launch(b).wait_ready()
        c.wait_voters("abc")
        self.assertEqual(self.keys(a.wait_ready()), ["kept"])

    def test_a_list_of_hosts_is_checked(self):
        for hosts in "", "a,A", "a:0", "a:b", "https://a", "a b", "[::1":
            self.assertIn("--new takes", run([PINTLE, "invite", f"--new={hosts}"], 1).stderr)
        text = run([PINTLE, "invite", "--new=A.example,::1,[::2]:1,192.0.2.1:2"]).stdout
        self.assertEqual([line[5:] for line in text.splitlines() if line.startswith("host ")],
                         ["https://a.example:2379", "https://[::1]:2379", "https://[::2]:1",
                          "https://192.0.2.1:2"])


if __name__ == "__main__":
    unittest.main()
