#!/usr/bin/python3
"""An installed member with the defaults of `pintle up`, whose store and backups share one disk.

By default only two days of the month run. With PINTLE_SOAK=1 all tests run at their full size,
which takes over an hour and 25 GiB. They need root, to mount the disk.
"""
import concurrent.futures
import datetime
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time
import unittest

import grpc
from case import Case, metric
from seeded.clock import DAY_S, Clock, build_library

from fixtures import PATIENCE_S, wait_for  # isort: skip (case finds these)
from system.wire import field, fields

SOAK = os.environ.get("PINTLE_SOAK") == "1"
INSIDE = "PINTLE_TEST_OWN_MOUNTS"
MIB, GIB = 1 << 20, 1 << 30
VALUE_BYTES = 10_000
SPAN_END = 'pintle_backup_local_span_end_timestamp_seconds{span="0"}'
SPAN_START = SPAN_END.replace("_end_", "_start_")


class Writer:
    """Overwrites `live_bytes` of random values in turn. A put that fails raises an error."""

    def __init__(self, host, live_bytes):
        self.host, self.n_keys, self.n_puts, self.channel = host, live_bytes // VALUE_BYTES, 0, None
        self.revision = 0

    def connect(self):
        files = ((self.host.state_dir / name).read_bytes()
                 for name in ("client-ca.crt", "root.key", "root.crt"))
        self.channel = grpc.secure_channel(
            self.host.url.removeprefix("https://"), grpc.ssl_channel_credentials(*files),
            [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)])
        return self

    def write(self, n_bytes):
        put = self.channel.unary_unary("/etcdserverpb.KV/Put")
        for left in range(n_bytes // VALUE_BYTES, 0, -50):
            calls = [put.future(field(1, f"key{(self.n_puts + i) % self.n_keys:08}")
                                + field(2, os.urandom(VALUE_BYTES)), timeout=PATIENCE_S)
                     for i in range(min(left, 50))]
            self.n_puts += len(calls)
            self.revision = max(fields(fields(call.result())[1][0])[3][0] for call in calls)


@unittest.skipUnless(INSIDE in os.environ, "needs root and mount namespaces")
class OneDisk(Case):
    def host_on_disk(self, n_bytes):
        host = self.hosts.add("a")
        image = self.hosts.root / "disk"
        with open(image, "wb") as file:
            file.truncate(n_bytes)
        subprocess.run(["mkfs.ext4", "-q", image], check=True)
        subprocess.run(["mount", "-o", "loop", image, host.home], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", host.home], check=True)
        host.installed = True
        return host

    def restore(self, host, time_s):
        """The revision that another host's plan gets from the backups, by really restoring them."""
        other = self.hosts.add("other")
        other.environment = host.environment
        when = datetime.datetime.fromtimestamp(time_s, datetime.UTC).strftime("%FT%TZ")
        plan = other.run("restore", host.backups, "--to-time", when, status=1)
        self.assertIn("old members still answer", plan)  # which it checks last
        shutil.rmtree(other.home)
        return int(re.search(r"Restore revision (\d+)", plan)[1])

    def assert_nothing_failed(self, host):
        self.assertNotRegex(host.log_path.read_text(), "backup failed|has a gap|space exceeded")

    def describe(self, host, what):
        print(f"{what}: store {metric(host, 'etcd_mvcc_db_total_size_in_bytes') // MIB:.0f} MiB,",
              f"backups {metric(host, 'pintle_backup_local_size_bytes') // MIB:.0f} of",
              f"{metric(host, 'pintle_backup_local_budget_bytes') // MIB:.0f} MiB,",
              f"{shutil.disk_usage(host.home).free // MIB} MiB free", file=sys.stderr, flush=True)

    @unittest.skipUnless(SOAK, "takes 40 minutes")
    def test_overwrites_at_2_mb_a_second_for_40_minutes_on_9_gib(self):
        host = self.host_on_disk(9 * GIB).up()
        writer = Writer(host, 200_000_000).connect()
        began_s, marks = time.time(), []

        def sample(minute):
            """The span must be recent and long. Every fifth time, a restore must agree."""
            end_s = wait_for(lambda: (s := metric(host, SPAN_END)) > began_s + 60 * minute - 60
                             and s, "a restorable time in the last minute")
            self.describe(host, f"minute {minute}")
            self.assertGreater(end_s - metric(host, SPAN_START), min(60 * minute - 65, 240))
            if minute % 5 == 0:
                revision = self.restore(host, end_s)
                self.assertGreaterEqual(revision, max(r for s, r in marks if s < end_s - 3))
                self.assertLessEqual(revision, min([r for s, r in marks if s > end_s] or [2**62]))

        with concurrent.futures.ThreadPoolExecutor(1) as sampler:
            samples = []
            for second in range(1, 40 * 60 + 1):
                writer.write(2_000_000)
                marks.append((time.time(), writer.revision))
                time.sleep(max(0, began_s + second - time.time()))
                samples += [sampler.submit(sample, second // 60)] if second % 60 == 0 else []
                for done in filter(lambda future: future.done(), samples):
                    done.result()
            print(f"the puts took {time.time() - began_s:.0f} s", file=sys.stderr)
        self.assertEqual([future.result() for future in samples], [None] * 40)
        self.assert_nothing_failed(host)
        self.assertIn("No faults", host.ctl("status"))

    def test_a_month_of_such_days_with_daily_restarts(self):
        """The quota and the load are a 64th. The disk is larger, since the log's files are not."""
        clock = Clock(self.hosts.root, build_library(self.hosts.root))
        host = self.host_on_disk(800 * MIB)
        host.environment = clock.environment | {"PINTLE_TEST_CLOCK_ELAPSES": "1"}
        writer = Writer(host, 200_000_000 // 64)

        def let_pass(seconds):
            clock.advance(seconds / DAY_S)
            wait_for(lambda: metric(host, SPAN_END) > clock.now_s() - 62, "a recent time")

        for day in range(1, 31 if SOAK else 3):
            host.up(f"--quota-backend-bytes={32 * MIB}")
            writer.connect()
            for minute in range(1, 41):
                writer.write(120_000_000 // 64)
                if minute % 20 == 0:
                    let_pass(60)
                else:
                    clock.advance(60 / DAY_S)
                    time.sleep(0.1)  # a tick of the member
            idle_s, revision = int(clock.now_s()), writer.revision
            let_pass(600)
            writer.write(VALUE_BYTES)
            self.assertEqual(self.restore(host, idle_s), revision)
            for _ in range(4):
                let_pass((DAY_S - 3000) // 4)
            self.describe(host, f"day {day}")
            writer.channel.close()
            host.stop()
        if SOAK:
            self.assertIn("early to make room", host.log_path.read_text())
        self.assert_nothing_failed(host)

    @unittest.skipUnless(SOAK, "takes 15 minutes")
    def test_a_restart_with_4_gib_reads_and_writes_under_a_tenth_of_it(self):
        host = self.hosts.add("a")
        host.installed = True
        # No scheduled time may fall into the ten minutes.
        host.up(f"--quota-backend-bytes={8 * GIB}", f"--snapshot-schedule={int(time.time()) + 5}s")
        writer = Writer(host, 4 * GIB).connect()
        while metric(host, "etcd_mvcc_db_total_size_in_use_in_bytes") < 4 * GIB:
            writer.write(50 * MIB)
        store_bytes = metric(host, "etcd_mvcc_db_total_size_in_bytes")
        host.stop()
        host.up(f"--snapshot-schedule={int(time.time())}s")
        wait_for(lambda: "saved scheduled" in host.said(), "a backup of the whole store", 1800)
        writer.connect().write(50 * MIB)
        host.stop()
        snapshots = set(host.backups.glob("*.db.zst"))
        for path in filter(pathlib.Path.is_file, host.home.rglob("*")):
            with open(path, "rb") as file:  # as after a reboot
                os.fsync(file.fileno())
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        host.up()
        writer.connect()
        for _ in range(600):
            writer.write(VALUE_BYTES)
            time.sleep(1)

        def moved(path):
            text = (path / "io").read_text()
            return [int(re.search(rf"^{name}: (\d+)", text, re.M)[1])
                    for name in ("read_bytes", "write_bytes")]

        process = pathlib.Path(f"/proc/{host.process.pid}")
        scrub, = (moved(path) for path in process.glob("task/*")
                  if (path / "comm").read_text() == "scrub\n")
        read, written = (total - own for total, own in zip(moved(process), scrub))
        print(f"of a store of {store_bytes // MIB:.0f} MiB: read {read // MIB} MiB, wrote",
              f"{written // MIB} MiB; the scrub read {scrub[0] // MIB} MiB", file=sys.stderr)
        self.assertLess(read + written, store_bytes / 10)
        self.assertEqual(set(host.backups.glob("*.db.zst")), snapshots)


if __name__ == "__main__":
    if INSIDE not in os.environ and os.geteuid() == 0 and subprocess.run(
            ["unshare", "-m", "true"], capture_output=True).returncode == 0:
        os.execvpe("unshare", ["unshare", "-m", sys.executable, *sys.argv],
                   {**os.environ, INSIDE: "1"})
    unittest.main()
