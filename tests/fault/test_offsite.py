"""Backups in a real bucket: what survives the loss of every disk, and what a bad bucket may do.

PINTLE_SOAK=1 adds the slow cases, runs the load longer, and judges the seconds that were lost.
"""
import base64
import contextlib
import datetime
import json
import os
import re
import shutil
import subprocess
import threading
import time
import unittest

from fault_cluster import FAST, PATIENCE_S, PINTLE, Cluster, b64, fixtures, free_port
from fixtures.bucket import SECRET, FaultyProxy, S3Server, age_keygen, error_reply

SOAK = "PINTLE_SOAK" in os.environ
NEVER = "--snapshot-schedule=0 3 29 2 *"
LAG = "pintle_backup_offsite_lag_seconds"
LOSS_S = 15
NAME = re.compile(r"/(?P<history>[\w-]+)/(?P<kind>log|snapshots)/(?P<index>\d+)-r(?P<revision>\d+)-"
                  r".*-(?P<tag>\w+)-\w+\.(db|log)\.zst")


def setUpModule():
    Case.s3 = unittest.enterModuleContext(S3Server())


def field(name, which):
    return NAME.search(name)[which]


def revision_of(name):
    return int(field(name, "revision"))


def now():
    return datetime.datetime.now(datetime.UTC).isoformat()


def metric(member, name):
    return float(re.search(rf"^{name} (\S+)", member.fetch("/metrics"), re.M)[1])


def hash_of(member, revision):
    return member.call("maintenance/hashkv", revision=revision)["hash"]


class Case(unittest.TestCase):
    size = 1

    def setUp(self):
        self.cluster = self.enterContext(Cluster(self.size))
        self.member, self.root = self.cluster.members[0], self.cluster.root
        self.prefix = self.root.name
        self.url = self.s3.url(self.prefix)
        self.starting = set()

    def start(self, member, *flags, via=None):
        url = (via or self.s3).url(self.prefix)
        self.starting.add(member)
        member.start(NEVER, f"--snapshot-url={url}", *flags, environment=self.s3.env(HOME=""))

    def await_logs(self):
        """A member's log begins at its first snapshot. An earlier write would be in no piece."""
        while self.starting:
            member = self.starting.pop().wait_ready()
            self.cluster.wait_until(
                lambda: metric(member, "pintle_backup_last_success_timestamp_seconds"), "a backup")

    def names(self, kind=None):
        names = self.s3.names(f"{self.prefix}/")
        return [name for name in names if kind is None or f"/{kind}/" in name]

    def put(self, value="v"):
        self.await_logs()
        answer = self.cluster.wait_until(lambda: self.cluster.leader().ask(
            "kv/put", {"key": b64("key"), "value": b64(value)}, PATIENCE_S), "a write")
        return int(answer["header"]["revision"])

    def wait_uploaded(self, revision, history=""):
        def has(kind, least):
            return any(revision_of(name) >= least and field(name, "history").endswith(history)
                       for name in self.names(kind))
        self.cluster.wait_until(lambda: has("snapshots", 0) and has("log", revision), "an upload")

    def tool(self, *words, code=0):
        done = subprocess.run([f"{PINTLE}utl", "snapshot", *map(str, words)], text=True,
                              timeout=120, capture_output=True,
                              env=self.s3.env(TMPDIR=str(self.root)))
        self.assertEqual(done.returncode, code, done.stderr)
        self.assertNotIn("Sanitizer", done.stderr)
        self.assertEqual(list(self.root.glob("pintle-verify-*")), [])
        return done

    def verify(self, *flags):
        return json.loads(self.tool("verify", self.url, "-w", "json", *flags).stdout)

    def refusal(self, *flags):
        """The error of a restore, which must leave nothing."""
        target = self.root / "refused"
        said = self.tool("restore", self.url, "--data-dir", target, *flags, code=1).stderr
        self.assertFalse(target.exists())
        return said[said.index("Error: "):]

    def restore(self, *flags):
        """A new host's member, which is not yet started."""
        member = fixtures.Member(self.root / "restored", flags=FAST)
        self.addCleanup(member.kill)
        self.tool("restore", self.url, "--data-dir", member.data_dir, *member.identity(), *flags)
        return member


class SiteLoss(Case):
    size = 3

    def newest(self, kind):
        """Name and content. While snapshots overtake the log, the retention leaves no log file."""
        def fetch():
            for name in self.names(kind)[-1:]:
                reply = self.s3.request("GET", name)
                return reply.status == 200 and (name, reply.body)
        return self.cluster.wait_until(fetch, f"a file in {kind}")

    def uploader(self):
        newest = field(self.newest("log")[0], "tag")[5:8]
        return next(member for member in self.cluster.members
                    if re.search(rf'"local-member-id":"\w*{newest}"', member.said()))

    @contextlib.contextmanager
    def timed_load(self):
        """Yields the times at which revisions were acknowledged."""
        times, done = {}, threading.Event()

        def client():
            while not done.wait(0.03):
                for member in self.cluster.members:
                    if answer := self.cluster.put(member, timeout=0.3):
                        times[int(answer["header"]["revision"])] = time.monotonic()
        thread = threading.Thread(target=client)
        thread.start()
        try:
            yield times
        finally:
            done.set()
            thread.join()

    def test_all_disks_are_lost_after_two_kills_and_the_retention(self):
        cluster = self.cluster
        identity, recipient = age_keygen(self.root)
        flags = [f"--snapshot-schedule={10 if SOAK else 2}s", "--snapshot-retention=2",
                 f"--snapshot-recipients={recipient}"]
        for member in cluster.members:
            self.start(member, *flags)
        with self.timed_load() as times:
            self.wait_uploaded(self.put())
            samples = {"db": self.newest("snapshots"), "log": self.newest("log")}
            oldest = {name for name, _ in samples.values()}
            for _ in range(2):
                victim = self.uploader()
                victim.kill()
                revision = self.put()
                self.start(victim, *flags)
                self.wait_uploaded(revision)
            cluster.wait_until(lambda: not oldest & set(self.names()), "the retention")
            time.sleep(20 + fixtures.SEED % 3000 / 1000 if SOAK else 0)
            for member in cluster.members:
                member.kill()
            lost_at = time.monotonic()

        self.assertIn("--identity", self.refusal())
        self.assertIn("no snapshot can be used",
                      self.refusal("--identity", age_keygen(self.root, "other")[0]))
        names = self.names()
        restored = self.restore("--identity", identity).launch(environment=self.s3.env())
        reached = int(restored.wait_ready().call("kv/range", key=b64("k"))["header"]["revision"])
        self.assertGreaterEqual(reached, revision)
        if SOAK:
            lost_s = lost_at - min((at for r, at in times.items() if r > reached), default=lost_at)
            print(f"lost {lost_s:.1f} s of writes", end=" ", flush=True)
            self.assertLessEqual(lost_s, LOSS_S)
        cluster.start()  # without the bucket, as the witness of what the source had
        self.assertEqual(hash_of(restored, reached), hash_of(self.member, reached))
        self.assertEqual(self.verify("--identity", identity)["hash"], hash_of(restored, reached))
        self.assertEqual(self.names(), names)

        for suffix, (_, content) in samples.items():
            path = self.root / f"opened.{suffix}.zst"
            subprocess.run(["age", "-d", "-i", identity, "-o", path], check=True, input=content)
            subprocess.run([f"{PINTLE}utl", "check", path], check=True, capture_output=True)
            path.unlink()


class OneMember(Case):
    def test_revisions_times_and_damage(self):
        self.start(self.member)
        first = self.put("first")
        self.wait_uploaded(first)
        between = now()
        self.wait_uploaded(second := [self.put("second") for _ in range(3)][-1])
        third = self.put("third")
        hashes = {revision: hash_of(self.member, revision) for revision in range(first, third + 1)}
        self.wait_uploaded(third)
        self.cluster.wait_until(lambda: metric(self.member, LAG) == 0, "no lag")
        self.member.stop()

        for flags, revision in [([], third), (["--to-revision", second - 1], second - 1),
                                (["--to-time", between], first)]:
            found = self.verify(*flags)
            self.assertEqual((found["revision"], found["hash"]), (revision, hashes[revision]))
        listed = json.loads(self.tool("list", self.url, "-w", "json").stdout.splitlines()[-1])
        self.assertEqual((listed["lastRevision"], listed["encrypted"]), (third, False))
        self.assertIn(f"can reach is {third},", self.refusal("--to-revision", third + 1))
        self.assertIn("the record begins later", self.refusal("--to-time=2001-01-01T00:00:00Z"))
        self.assertRegex(self.refusal("--to-time=2999-01-01T00:00:00Z"),
                         f"ends before it; the nearest is {listed['lastTime']} .*--to-revision")
        self.assertEqual(self.verify("--to-time", listed["lastTime"])["revision"], third)
        self.assertIn("with its zone", self.refusal("--to-time=yesterday"))
        self.check_damage(first, second)

    def check_damage(self, first, second):
        snapshot, *later = self.names("snapshots")
        for name in later:
            self.s3.delete(name)
        piece = next(name for name in self.names("log") if revision_of(name) > first)
        content, before = self.s3.get(piece), self.s3.get(self.names("log")[0])
        for spoiled in content[:-1], b"", content[:90] + b"?" + content[91:], before:
            self.s3.put(piece, spoiled)
            said = self.refusal()
            self.assertIn(piece.removeprefix(f"{self.prefix}/"), said)
            self.assertIn(f"can reach is {first},", said)
        self.s3.delete(piece)
        self.assertRegex(self.refusal(), rf"can reach is {first},.* entries \d+ to \d+ is missing")
        self.assertIn("no snapshot leads", self.tool("list", self.url).stderr)
        self.assertEqual(self.verify("--to-revision", first)["revision"], first)
        self.s3.put(piece, content)

        # A damaged newer snapshot is passed over, but fails the proof.
        index = field(snapshot, "index")
        newer = snapshot.replace(index, f"{int(index) + 1:020}")
        self.s3.put(newer, self.s3.get(snapshot)[:-100])
        done = self.tool("verify", self.url, "--to-revision", second, code=1)
        self.assertIn(newer.removeprefix(f"{self.prefix}/"), done.stderr)
        self.restore()

    def test_a_time_has_the_leases_that_its_revision_lacks(self):
        self.start(self.member)
        revision = self.put()
        self.member.call("lease/grant", ID=7, TTL=3600)
        self.cluster.wait_until(lambda: self.names("log")
                                and self.member.call("maintenance/status")["raftAppliedIndex"]
                                == field(self.names("log")[-1], "index").lstrip("0"), "the lease")
        between = now()
        self.wait_uploaded(self.put())
        self.member.stop()
        restored = self.restore("--to-time", between).launch().wait_ready()
        leases = restored.call("lease/leases")
        self.assertEqual((leases["leases"], int(leases["header"]["revision"])),
                         ([{"ID": "7"}], revision))

    def test_the_next_process_dates_a_snapshot_no_earlier_than_its_last_write(self):
        proxy = self.enterContext(FaultyProxy(self.s3, lambda request: request.drop()))
        self.start(self.member, "--snapshot-schedule=1s", via=proxy)
        sent = {}
        while self.member.said().count("saved scheduled") < 2:
            before = datetime.datetime.now(datetime.UTC)
            sent[self.put()] = before
        self.member.kill()
        self.start(self.member)
        name, = self.cluster.wait_until(lambda: self.names("snapshots"), "a snapshot")
        self.assertNotIn("saved scheduled", self.member.said())
        self.assertGreaterEqual(re.search(r"-(\d{8}T[\d.]+)Z", name)[1],
                                f"{sent[revision_of(name)]:%Y%m%dT%H%M%S.%f}"[:-3])

    def test_other_histories_are_left_alone(self):
        often = ["--snapshot-schedule=1s", "--snapshot-retention=1"]
        self.start(self.member)
        self.put()
        self.member.stop()
        image = shutil.copytree(self.member.data_dir, self.root / "image", symlinks=True)
        self.start(self.member)
        self.wait_uploaded(lost := [self.put("lost") for _ in range(20)][-1])
        self.member.stop()
        self.s3.put(f"{self.prefix}/notes.txt", b"not a backup")
        old = set(self.names())
        history = field(self.names("log")[0], "history")

        restored = self.restore("--to-revision", lost - 1)
        restored.launch(*often, f"--snapshot-url={self.url}", environment=self.s3.env())
        shutil.rmtree(self.member.data_dir)
        image.rename(self.member.data_dir)
        self.start(self.member, *often)
        for member in restored, self.member:
            self.cluster.wait_until(lambda m=member: m.said().count("uploaded a backup") > 2,
                                    "uploads")
            member.stop()
        self.assertIn("holds writes that this store lacks", self.member.said())
        self.assertEqual({name for name in self.names() if f"/{history}/" in name},
                         old - {f"{self.prefix}/notes.txt"})
        self.assertLess(old, set(self.names()))
        self.assertRegex(self.refusal(), rf"(?s)3 histories.*{history}-1, up to.*{history}, up to")
        self.assertEqual(self.verify("--history", history)["revision"], lost)
        self.assertLess(self.verify("--history", f"{history}-1")["revision"], lost)

    def test_a_bad_bucket_holds_nothing_back(self):
        proxy = self.enterContext(FaultyProxy(self.s3, lambda _: error_reply(403, "AccessDenied")))
        self.start(self.member, "--snapshot-schedule=1s", "--snapshot-retention=1",
                   "--log-level=debug", via=proxy)
        revision = self.put()
        self.cluster.wait_until(lambda: metric(self.member, LAG) > 1, "a lag")
        self.cluster.wait_until(lambda: self.member.said().count("saved scheduled") > 2, "backups")
        self.assertLessEqual(len(list(self.member.data_dir.glob("backups/*.db.zst"))), 3)
        self.assertGreater(metric(self.member, "pintle_backup_offsite_failures_total"), 0)
        self.assertIn("AccessDenied", self.member.said())
        proxy.fault = None
        self.cluster.wait_until(lambda: metric(self.member, LAG) == 0, "no lag")

        # Neither request ever ends, so a write or a stop that waited for one would not.
        stalled = threading.Event()
        proxy.fault = lambda request: stalled.set() or request.stall()
        self.cluster.wait_until(stalled.is_set, "a request")
        self.put()
        self.member.stop()
        self.assertIn("stopping before the last writes", self.member.said())
        self.assertNotIn(SECRET, self.member.log())
        self.assertEqual(self.verify()["revision"], revision)
        proxy.fault = lambda r: ".db.zst" in r.path and error_reply(403, "AccessDenied")
        self.url = proxy.url(self.prefix)
        self.assertRegex(self.refusal(), "^(?!.*can be used).*Denied")  # a refusal is no damage

    def test_wrong_flags_end_the_start(self):
        dead = f"--snapshot-url=s3://backups?endpoint=http://127.0.0.1:{free_port()}"
        for flags, text in [([dead], "needs --snapshot-schedule"),
                            ([NEVER, "--snapshot-url=/backups"], "--snapshot-url: "),
                            ([NEVER, "--snapshot-url", "s3://id:hush@backups"], "--snapshot-url: "),
                            ([NEVER, dead, "--snapshot-recipients=age1x"], "recipients: "),
                            ([NEVER, "--snapshot-recipients=age1x"], "needs --snapshot-url")]:
            self.member.start(*flags)
            self.assertNotEqual(self.member.wait_exit(), 0)
            self.assertIn(text, self.member.said())
            self.assertNotIn("hush", self.member.said())


class Times(Case):
    size = 3

    def test_a_busy_cluster_proves_its_times_and_a_crash_falsifies_none(self):
        cluster = self.cluster
        for member in cluster.members:
            self.start(member)
        self.wait_uploaded(self.put())
        with cluster.load():
            # A slow election or barrier leaves a true gap, so this waits for a calm stretch.
            cluster.wait_until(lambda: [field(name, "tag")[:5] for name in self.names("log")][-3:]
                               == ["b17e5"] * 3 and len(self.names("log")) > 3, "proven pieces")
        self.wait_uploaded(self.put())
        before = self.put()
        for member in cluster.members:
            member.kill()  # before the write is archived, so that its time is lost
        time.sleep(2)
        during = now()
        time.sleep(2)
        for member in cluster.members:
            self.start(member)
        self.wait_uploaded(self.put())
        self.wait_uploaded(last := self.put())
        done = subprocess.run([f"{PINTLE}utl", "snapshot", "verify", self.url, "-w", "json",
                               "--to-time", during], env=self.s3.env(), text=True,
                              capture_output=True)
        said = self.tool("list", self.url).stderr
        if done.returncode == 0:  # a tick of the archive came between the write and the kill
            self.assertEqual(json.loads(done.stdout)["revision"], before)
        else:
            self.assertIn("has a gap there", done.stderr)
            self.assertIn(f"to {last}; their times have gaps", said)
        for moment in re.search(r"any moment from (\S+) to (\S+)", said).groups():
            found = self.verify("--to-time", moment)
            self.assertEqual(found["hash"], hash_of(self.member, found["revision"]))


class SlowAlone(Case):
    def test_the_next_run_uploads_what_was_only_archived_and_a_snapshot_for_its_key(self):
        proxy = self.enterContext(FaultyProxy(self.s3))
        self.start(self.member, via=proxy)
        self.wait_uploaded(self.put())
        proxy.fault = lambda request: request.drop()
        self.put()
        self.member.stop()
        identity, recipient = age_keygen(self.root)
        self.start(self.member, f"--snapshot-recipients={recipient}")
        self.wait_uploaded(last := self.put())
        self.cluster.wait_until(lambda: self.names("snapshots")[-1].endswith(".age"), "a snapshot")
        self.member.stop()
        self.s3.delete(self.names("snapshots")[-1])
        self.assertEqual(self.verify("--identity", identity)["revision"], last)

    def test_the_archive_of_writes_that_a_reset_undid_is_not_uploaded(self):
        elsewhere = f"--snapshot-dir={self.root / 'backups'}"
        self.start(self.member, elsewhere)
        self.wait_uploaded(self.put())
        history = field(self.names("log")[0], "history")
        image = shutil.copytree(self.member.data_dir, self.root / "image", symlinks=True)  # idle
        self.wait_uploaded([self.put("undone") for _ in range(20)][-1])
        self.member.stop()
        shutil.rmtree(self.member.data_dir)
        image.rename(self.member.data_dir)
        self.start(self.member, elsewhere)
        self.member.process.wait_said("saved scheduled backup")  # which begins a new log
        self.wait_uploaded(last := self.put("kept"), "-1")
        self.assertNotIn("Holes", self.tool("list", self.url).stderr)
        self.cluster.wait_until(lambda: metric(self.member, LAG) == 0, "no lag")
        found = self.verify("--history", f"{history}-1")
        self.assertEqual((found["revision"], found["hash"]), (last, hash_of(self.member, last)))

    def test_a_reset_is_noticed_although_new_writes_have_passed_the_buckets_end(self):
        self.start(self.member)
        self.wait_uploaded(self.put())
        image = shutil.copytree(self.member.data_dir, self.root / "image", symlinks=True)  # idle
        self.wait_uploaded([self.put("undone") for _ in range(3)][-1])
        self.member.stop()
        shutil.rmtree(self.member.data_dir)
        image.rename(self.member.data_dir)
        written = []

        def write_before_the_comparison(request):
            """So that the new entries are applied, but in no frame of the archive yet."""
            reply = request.forward()
            if not written and b"/log/" in reply.body:
                written.extend(self.put("kept") for _ in range(4))
            return reply
        proxy = self.enterContext(FaultyProxy(self.s3, write_before_the_comparison))
        self.start(self.member, via=proxy)
        self.cluster.wait_until(lambda: len(written) == 4, "the writes")
        self.wait_uploaded(written[-1], "-1")

    def test_an_emptied_bucket_is_filled_again(self):
        self.start(self.member, "--snapshot-schedule=5s")
        self.wait_uploaded(self.put())
        for name in self.names():
            self.s3.delete(name)
        self.wait_uploaded(last := self.put())
        self.assertEqual(self.verify()["revision"], last)


class SlowCluster(Case):
    size = 3

    def test_followers_upload_for_a_leader_that_cannot(self):
        cluster = self.cluster
        proxies = {member: self.enterContext(FaultyProxy(self.s3)) for member in cluster.members}
        for member, proxy in proxies.items():
            self.start(member, via=proxy)
        leader, held, release = cluster.leader(), threading.Event(), threading.Event()
        self.addCleanup(release.set)

        def hold(request):
            if request.command == "PUT":
                held.set()
                release.wait()
        with cluster.load():
            self.wait_uploaded(self.put())
            proxies[leader].fault = hold
            cluster.wait_until(held.is_set, "a held piece")
            self.wait_uploaded(self.put())
            release.set()  # the late piece overlaps the follower's
            self.wait_uploaded(self.put())
        for member in cluster.members:
            cluster.wait_until(lambda m=member: metric(m, LAG) == 0, "no lag")
        self.assertGreater(len({field(name, "tag")[5:8] for name in self.names("log")}), 1)
        found = self.verify()
        self.assertEqual(found["hash"], hash_of(leader, found["revision"]))
        self.assertEqual(found["revision"] + 1, self.put())

    def test_the_only_member_with_the_flag_may_be_a_follower(self):
        *others, last = self.cluster.members
        for member in others:
            member.start()
        revision = self.put()
        self.start(last)
        self.cluster.wait_until(lambda: self.names("snapshots"), "a snapshot")
        self.assertEqual(self.verify()["revision"], revision)
        self.wait_uploaded(revision := self.put())
        self.assertEqual(self.verify()["revision"], revision)

    def test_a_snapshot_bridges_what_an_outage_lost(self):
        proxy = self.enterContext(FaultyProxy(self.s3))
        for member in self.cluster.members:
            self.start(member, via=proxy)
        self.wait_uploaded(before := self.put())
        proxy.fault = lambda request: request.drop()
        self.put()
        for member in self.cluster.members:
            member.stop()
            shutil.rmtree(member.data_dir / "backups")
        proxy.fault = None
        for member in self.cluster.members:
            self.start(member, via=proxy)
        big = base64.b64encode(os.urandom(700_000)).decode()
        self.wait_uploaded(revision := [self.put(big) for _ in range(20)][-1])
        self.cluster.wait_until(lambda: metric(self.member, LAG) == 0, "no lag")
        self.assertEqual(self.verify()["hash"], hash_of(self.member, revision))
        self.assertEqual(self.verify("--to-revision", before)["revision"], before)


if not SOAK:
    del SlowAlone, SlowCluster

if __name__ == "__main__":
    unittest.main()
