"""`changes` and `undo`: times, each kind of backup, and what is out of reach."""
import datetime
import json
import os
import re
import shlex
import shutil
import subprocess
import time
import unittest
import urllib.request

import harness
from fixtures import b64
from fixtures.backups import overdue_schedule
from fixtures.bucket import S3Server, age_keygen
from fixtures.process import Process
from fixtures.store import Cluster
from fixtures.waiting import wait_for
from ports import free_ports

CTL = harness.PINTLE + "ctl"
ARCHIVE = ["--snapshot-archive-log"]
KEYS = {f"/app/{i}": f"value{i}" for i in range(100)}


def now():
    return datetime.datetime.now(datetime.timezone.utc).isoformat()


class Case(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.member, self.root = self.cluster.found(1)[0], self.cluster.root
        self.backups = self.member.data_dir / "backups"
        (self.root / "tmp").mkdir()
        self.environment = {"TMPDIR": str(self.root / "tmp")}
        self.cluster.start()
        self.member.call("kv/txn", success=[{"request_put": {"key": b64(key), "value": b64(value)}}
                                            for key, value in KEYS.items()])

    def tearDown(self):
        self.assertEqual(os.listdir(self.root / "tmp"), [])

    def ctl(self, *words, code=0):
        done = subprocess.run([CTL, "--endpoints", self.member.endpoint, *map(str, words)],
                              capture_output=True, text=True, timeout=120,
                              env=os.environ | self.environment)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout + done.stderr

    def put(self, key, value="v"):
        return int(self.member.call("kv/put", key=b64(key), value=b64(value))["header"]["revision"])

    def delete(self):
        return json.loads(self.ctl("del", "--prefix", "/app/", "-w", "json"))["header"]["revision"]

    def compact(self):
        self.member.call("kv/compaction", revision=self.put("/other"), physical=True)

    def back_up(self, *flags):
        self.member.stop()
        self.member.launch(*ARCHIVE, overdue_schedule(self.backups), *flags,
                           environment=self.environment).wait_ready()
        wait_for(lambda: "saved scheduled backup" in self.member.said())

    def undo_as_told(self, since, *words, code=0):
        plan = self.ctl("undo", "/app/", "--since", since, *words)
        return self.ctl("undo", "/app/", *re.search(r"--revisions \S+ --apply", plan)[0].split(),
                        *words, code=code)

    def assert_keys(self, expected, *words):
        lines = self.ctl("get", "--prefix", "/app/", *words).splitlines()
        self.assertEqual(dict(zip(lines[::2], lines[1::2])), expected)


class Live(Case):
    def test_a_time_names_the_revision_of_that_moment(self):
        time.sleep(1)
        moment = now()
        time.sleep(0.01)
        self.delete()
        self.assertRegex(self.ctl("changes", "/app/", "--since", moment),
                         r"\A3  deleted    /app/0  \(\d{4}-.*Z\)\n")
        self.undo_as_told(moment)
        self.assert_keys(KEYS)

    def test_a_time_before_the_start_is_known_only_for_a_store_that_was_empty(self):
        self.assertEqual(self.ctl("changes", "/app/", "--since=1h").count("created"), len(KEYS))
        self.compact()
        self.delete()
        self.member.stop()
        self.member.launch().wait_ready()
        said = self.ctl("changes", "/app/", "--since=1h", code=1)
        self.assertRegex(said, r"knows times only since .* `--since 3`")
        self.assertEqual(self.ctl("changes", "/app/", "--since=3").count("deleted"), len(KEYS))

    def test_a_key_whose_last_value_the_plan_misses_is_marked_with_its_command(self):
        prefix = "/app/it's "
        for name in "same", "back", "older", "taken":
            since = self.put(prefix + name, "first")
        for name, value in [("back", "second"), ("back", "first"), ("older", "last"),
                            ("new", "last"), ("taken", "last")]:
            self.put(prefix + name, value)
        lease = self.member.call("lease/grant", TTL=600)["ID"]
        self.member.call("kv/put", key=b64(prefix + "lock"), lease=lease)
        self.delete()
        self.put(prefix + "taken", "again")
        words = "undo", prefix, "--since", since
        marked = dict(re.findall(r"(\w+)  \(.*\)  \* for its last value: (.*)", self.ctl(*words)))
        self.assertEqual(set(marked), {"older", "new"})
        rows = map(json.loads, self.ctl(*words, "-w", "json").splitlines())
        self.assertEqual({row["key"].removeprefix(prefix): row["deleted_value_command"]
                          for row in rows if "deleted_value_command" in row}, marked)
        self.ctl(*shlex.split(marked["older"])[1:], code=1)  # "taken" is a conflict
        values = dict(same="first", back="first", older="last", new="last", taken="again")
        self.assert_keys({prefix + name: value for name, value in values.items()})

    def test_it_fails_while_a_key_is_left_out(self):
        first = self.put("/app/1", "wrong")
        self.put("/app/new")
        last = self.member.call("kv/deleterange", key=b64("/app/2"))["header"]["revision"]
        self.put("/app/2", "later")
        words = "undo", "/app/", f"--revisions={first}-{last}"
        self.ctl(*words)
        self.assertIn("1 changed after these revisions, 1 need --overwrite, and 1 need --delete",
                      self.ctl(*words, "--apply", code=1))
        self.assertIn("1 changed after these revisions, 0 need --overwrite, and 0 need --delete",
                      self.ctl(*words, "--apply", "--overwrite", "--delete", code=1))
        self.put("/app/2", KEYS["/app/2"])
        self.ctl(*words, "--apply")
        self.assert_keys(KEYS)

    def test_errors_say_what_would_work(self):
        self.delete()
        self.compact()
        for words, code, text in [
                (["--since=2"], 1, r"2 are out of reach: .* revisions 4 \(.*\) to 4.*--from"),
                (["--since=2", "--from", self.root], 1, "has no scheduled backup of this cluster"),
                (["--since=2", "--from", __file__], 1, "test_undo.py"),
                (["--since=9"], 1, "the store is at 4"),
                (["--since=yesterday"], 1, "--since takes"),
                (["--since=-5m"], 1, "--since takes"),
                (["--revisions=4-3"], 1, "--revisions takes"),
                (["--revisions=3-9"], 1, "--revisions takes"),
                (["--revisions=-"], 1, "--revisions takes"),
                (["--since=4", "--apply"], 128, "--apply needs --revisions"),
                ([], 128, "either --since or --revisions")]:
            self.assertRegex(self.ctl("undo", "/app/", *words, code=code), text)

    def test_odd_keys_and_a_deletion_of_many_megabytes(self):
        large = {f"/app/\x1b[2J{i}": "x" * 1_000_000 for i in range(6)}
        for key, value in large.items():
            self.put(key, value)
        self.assertNotIn("\x1b", self.ctl("undo", "", "--revisions", self.delete(), "--apply"))
        self.assert_keys(KEYS | large)

    def test_a_user_gets_no_more_than_the_roles_allow(self):
        words = ["--revisions", self.delete(), "--apply", "--user=dev:b"]
        for line in ["user add root:a", "user add dev:b", "role add dev", "user grant-role dev dev",
                     "role grant-permission dev read /app/ --prefix",
                     "role grant-permission dev write /app/7", "auth enable"]:
            self.ctl(*line.split())
        self.assertIn("permission denied", self.ctl("undo", "/", *words, code=1))
        self.assertIn("refused 99 of", self.ctl("undo", "/app/", *words, code=1))
        self.assert_keys({"/app/7": "value7"}, "--user=dev:b")


class Backups(Case):
    def test_a_snapshot_without_a_log_gives_the_net_changes(self):
        self.ctl("snapshot", "save", path := self.root / "saved.db")
        self.ctl("del", "/app/0")
        self.ctl("del", "--prefix", "/app/9")
        self.put("/app/50", "later")
        self.put("/app/50new")
        self.compact()
        self.assertIn("the nearest are those of 2 and 7",
                      self.ctl("undo", "/app/", "--since=3", "--from", path, code=1))
        self.assertIn("cannot be told from the mistake",
                      self.ctl("undo", "/app/", "--revisions=3", "--from", path, code=1))
        said = self.undo_as_told(2, "--from", path, code=1)
        self.assertIn("12 to create, 0 to overwrite, 0 to delete, 0 in conflict, 2 skipped", said)
        self.assertIn("no unbroken log has revisions 3 to 7", said)
        self.assert_keys(KEYS | {"/app/50": "later", "/app/50new": "v"})

    def test_a_gap_takes_few_requests_and_reads_few_unchanged_values(self):
        def counted(name):
            with urllib.request.urlopen(f"{self.member.url}/metrics") as page:
                return float(re.search(rf"(?m)^{name} (\S+)", page.read().decode())[1])

        keys, value = [f"/many/{i:05}" for i in range(12800)], b64("v" * 1000)
        for i in range(0, len(keys), 128):
            self.member.call("kv/txn", success=[{"request_put": {"key": b64(key), "value": value}}
                                                for key in keys[i:i + 128]])
        self.ctl("snapshot", "save", path := self.root / "saved.db")
        since = self.put(keys[0]) - 1
        expected = {keys[0]: "changed"}
        for key in keys[1023], keys[1024], keys[-1]:  # the first listing has 1024 keys
            self.ctl("del", key)
            self.put(key + "x")
            expected |= {key: "deleted", key + "x": "created"}
        self.compact()
        names = "etcd_mvcc_range_total", "etcd_network_client_grpc_sent_bytes_total"
        before = [counted(name) for name in names]
        said = self.ctl("changes", "/many/", "--since", since, "--from", path)
        n_ranges, sent_bytes = (counted(name) - old for name, old in zip(names, before))
        self.assertEqual({key: action for action, key in re.findall(r"(\w+) +(/many/\w+)", said)},
                         expected)
        self.assertLess(n_ranges, 64)
        self.assertLess(sent_bytes, len(keys) * 100)

    def test_a_snapshot_from_after_the_mistake_has_its_history(self):
        self.delete()
        self.back_up()
        self.compact()
        self.undo_as_told(2, "--from", self.backups)
        self.assert_keys(KEYS)

    def test_logs_lead_past_a_damaged_snapshot(self):
        self.member.stop()
        self.member.launch("--snapshot-schedule=1s", "--snapshot-archive-log",
                           "--snapshot-retention=0").wait_ready()
        wait_for(lambda: len(list(self.backups.glob("*.db.zst"))) > 1)
        revision = self.delete()
        self.compact()
        for path in sorted(self.backups.glob("*.db.zst"))[1:]:
            with open(path, "r+b") as file:
                file.seek(100)
                file.write(b"damage")
        self.assertIn("a backup cannot be used", self.ctl(
            "undo", "/app/", "--revisions", revision, "--apply", "--from", self.backups))
        self.assert_keys(KEYS)

    def test_the_backups_of_another_cluster_are_not_used(self):
        self.back_up()
        self.member.stop()
        self.member.data_dir = self.root / "second"
        self.member.launch().wait_ready()
        self.put("/app/0")
        self.compact()
        for path, text in [(self.backups, "no scheduled backup of this cluster"),
                           (next(self.backups.glob("*.db.zst")), "another cluster")]:
            self.assertIn(text, self.ctl("undo", "/app/", "--since=2", "--from", path, code=1))
        address = f"127.0.0.1:{free_ports(1)[0]}"
        proxy = Process([harness.PINTLE, "grpc-proxy", "start", "--endpoints", self.member.endpoint,
                         "--listen-addr", address], self.root / "proxy.log")
        self.addCleanup(proxy.kill)
        self.member.endpoint = address
        self.assertIn("cannot tell which backups", self.ctl(
            "undo", "/app/", "--since=2", "--from", self.backups, "--command-timeout=60s", code=1))

    def test_a_time_after_the_end_of_the_log_is_not_guessed(self):
        self.back_up()
        self.back_up()
        copy = shutil.copytree(self.backups, self.root / "copy")
        self.ctl("del", "/app/0")
        time.sleep(0.01)
        moment = now()
        time.sleep(0.01)  # the member rounds its times to milliseconds
        self.member.stop()
        self.member.launch().wait_ready()
        self.delete()
        self.assertIn("cannot prove the state",
                      self.ctl("undo", "/app/", "--since", moment, "--from", copy, code=1))
        self.assertIn("Plan: 99 to create", self.undo_as_told(moment, "--from", self.backups))

    def test_a_log_that_outgrows_the_copy_keeps_what_later_entries_need(self):
        self.back_up()
        lease = self.member.call("lease/grant", TTL=3600)["ID"]
        self.member.call("kv/put", key=b64("/leased"), lease=lease)
        self.put("/flag", "set")
        self.put("/app/0", "new")
        for i in range(90):
            self.put(f"/bulk/{i}", "x" * 1_000_000)
        self.member.call("lease/revoke", ID=lease)
        revision = self.member.call(
            "kv/txn", compare=[{"key": b64("/flag"), "target": "VALUE", "value": b64("set")}],
            success=[{"request_delete_range": {"key": b64("/app/"), "range_end": b64("/app0")}}]
        )["header"]["revision"]
        self.compact()
        self.ctl("undo", "/app/", "--revisions", revision, "--apply", "--from", self.backups)
        self.assert_keys(KEYS | {"/app/0": "new"})

    def test_a_later_history_in_the_bucket_does_not_hide_the_branches_of_this_one(self):
        s3 = self.enterContext(S3Server())
        self.environment |= s3.env(HOME="") | self.environment
        self.back_up(f"--snapshot-url={s3.url('undo')}")
        first = wait_for(lambda: [name for name in s3.names("undo/") if "/snapshots/" in name])[0]
        revision = self.put("/app/0", "new")
        wait_for(lambda: any(f"-r{revision}-" in name for name in s3.names("undo/")))
        self.member.stop()
        history = first.split("/")[1]
        s3.put(first.replace(history, f"{history}-1"), s3.get(first))
        later = re.sub(r"-\d{4}(?=\d{4}T)", "-2100", first)
        self.assertNotEqual(later, first)
        s3.put(later.replace(history, "f" * 16), s3.get(first))
        self.member.launch(environment=self.environment).wait_ready()
        self.put("/other", "x")
        self.put("/other", "y")
        self.compact()
        self.assertIn("/app/0", self.ctl("changes", "/app/", "--since", int(revision) - 1,
                                         "--from", s3.url("undo")))

    def test_an_encrypted_bucket_knows_times_from_before_a_restart(self):
        s3 = self.enterContext(S3Server())
        identity, recipient = age_keygen(self.root)
        self.environment |= s3.env(HOME="") | self.environment
        flags = [f"--snapshot-url={s3.url('undo')}", f"--snapshot-recipients={recipient}"]
        self.back_up(*flags)
        revision = self.put("/app/0", "new")
        wait_for(lambda: any(f"-r{revision}-" in name for name in s3.names("undo/")))
        moment = now()
        self.delete()
        self.member.stop()
        self.member.launch(*ARCHIVE, *flags, environment=self.environment).wait_ready()
        self.compact()
        self.assertIn("--identity", self.ctl("changes", "", "--from", s3.url("undo"), code=1))
        self.undo_as_told(moment, "--from", s3.url("undo"), "--identity", identity)
        self.assert_keys(KEYS | {"/app/0": "new"})


if __name__ == "__main__":
    unittest.main()
