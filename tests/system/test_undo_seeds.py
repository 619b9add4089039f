"""`changes` and `undo` against a model, with compactions, restarts and killed commands.

Each seed has a member of its own. The model is the store's content after each request, as plain
reads show it. PINTLE_SEEDS is the number of seeds, which begin at PINTLE_SEED.
"""
import base64
import collections
import concurrent.futures
import json
import os
import random
import subprocess
import time
import unittest

import harness
from fixtures import b64
from fixtures.backups import overdue_schedule
from fixtures.store import Cluster, Refused
from fixtures.waiting import wait_for
from seed import SEED

CTL = harness.PINTLE + "ctl"
N_SEEDS = int(os.environ.get("PINTLE_SEEDS", "16"))
PREFIX = "/app/"
ARCHIVE = ["--snapshot-archive-log", "--snapshot-retention=0"]
Value = collections.namedtuple("Value", "value lease revision")


def span(prefix):
    return {"key": b64(prefix), "range_end": b64(prefix[:-1] + chr(ord(prefix[-1]) + 1))}


class World:
    def __init__(self, seed, cluster):
        self.random, self.member = random.Random(seed), cluster.found(1)[0]
        self.member.flags = [f"--max-txn-ops={self.random.choice([20, 20, 128])}"]
        self.backups = self.member.data_dir / "backups"
        self.n_keys = self.random.choice([5, 30, 150])
        self.state, self.revision, self.changes, self.leases = {}, 1, [], []
        self.tally = collections.Counter()
        cluster.start()

    def observe(self):
        reply = self.member.call("kv/range", **span("/"))
        state = {base64.b64decode(kv["key"]).decode():
                 Value(kv.get("value"), kv.get("lease"), int(kv["mod_revision"]))
                 for kv in reply.get("kvs", [])}
        self.revision = int(reply["header"]["revision"])
        self.changes += [(self.revision, key, "created" if key not in self.state else
                          "changed" if key in state else "deleted")
                         for key in state.keys() | self.state.keys()
                         if key.startswith(PREFIX) and state.get(key) != self.state.get(key)]
        self.state = state

    def key(self, prefix=None):
        prefix = prefix or self.random.choice([PREFIX, PREFIX, "/app0", "/b/"])
        return f"{prefix}{self.random.randrange(self.n_keys if prefix == PREFIX else 20)}"

    def put(self, key=None):
        lease = self.random.choice(self.leases) if self.random.random() < 0.15 else 0
        return {"key": b64(key or self.key()), "lease": lease,
                "value": b64(self.random.choice(["", "same", str(self.random.random())]))}

    def keys(self):
        return span(self.key()) if self.random.random() < 0.3 else {"key": b64(self.key())}

    def txn(self, depth=0):
        """What it does under the prefix may depend on any other key."""
        target = self.random.choice([{"target": "VERSION", "version": self.random.randrange(3)},
                                     {"target": "VALUE", "value": b64("same")}])
        other = {"request_delete_range": self.keys()} if depth else {"request_txn": self.txn(1)}
        return {"compare": [self.keys() | target], "success": [{"request_put": self.put()}],
                "failure": [other]}

    def write(self, n):
        for _ in range(n):
            path, body = self.random.choices([
                ("kv/put", self.put()), ("kv/deleterange", self.keys()), ("kv/txn", self.txn()),
                ("kv/put", {"key": b64(self.key()), "ignore_value": True}),
                ("lease/revoke", {"ID": self.random.choice(self.leases)})], [5, 3, 5, 2, 1])[0]
            try:
                self.member.call(path, **body)
            except Refused as refusal:
                assert "not found" in str(refusal), refusal
            self.observe()

    def fill(self):
        self.leases = [self.member.call("lease/grant", TTL=3600)["ID"] for _ in range(4)]
        for _ in range(3 + self.n_keys // 8):
            keys = sorted({self.key() for _ in range(20)})
            self.member.call("kv/txn", success=[{"request_put": self.put(key)} for key in keys])
        self.observe()

    def back_up(self):
        self.member.stop()
        self.member.launch(*ARCHIVE, overdue_schedule(self.backups)).wait_ready()
        wait_for(lambda: "saved scheduled backup" in self.member.said())

    def disturb(self):
        if self.random.random() < 0.15:
            self.back_up()
        if self.random.random() < 0.3:
            try:
                self.member.call("kv/compaction", physical=True,
                                 revision=max(1, self.revision - self.random.choice([0, 0, 1, 5])))
                self.tally["compactions"] += 1
            except Refused as refusal:
                assert "compacted" in str(refusal), refusal

    def command(self, verb, *words):
        return [CTL, "--endpoints", self.member.endpoint, "-w", "json", verb, PREFIX,
                "--from", str(self.backups), *words]

    def run(self, *words):
        done = subprocess.run(self.command(*words), capture_output=True, text=True, timeout=120)
        rows = [json.loads(line) for line in done.stdout.splitlines()]
        is_partial = "--apply" in words and any(
            row.get("action") == "conflict" or row.get("reason", "").startswith("needs")
            for row in rows)
        assert done.returncode == is_partial and "Warning" not in done.stderr, done.stderr
        assert ("keys were left out" in done.stderr) == is_partial, done.stderr
        return rows


def content(state):
    return {key: value[:2] for key, value in state.items()}


def repairs(before, after, flags):
    """What each key would get if nobody had touched it since. None: it would be deleted."""
    for key in before.keys() | after.keys():
        old, new = before.get(key), after.get(key)
        needs = "--delete" if old is None else "--overwrite" if new else None
        if key.startswith(PREFIX) and old != new and needs in (None, *flags) \
                and not any(value and value[1] for value in (old, new)):
            yield key, old


class Seeds(unittest.TestCase):
    def interrupt(self, world, words, planned, expected):
        """Writes to a planned key as soon as the plan is made, and kills the command."""
        with subprocess.Popen(world.command(*words), stdout=subprocess.PIPE, text=True,
                              stderr=subprocess.DEVNULL) as child:
            if world.random.random() < 0.8:
                rows = []
                while "revisions" not in (row := json.loads(child.stdout.readline())):
                    rows.append(row)
                last = [row["key"] for row in rows if row["key"] in planned][-1:]
                for key in last * world.random.randrange(2):
                    world.member.call("kv/put", key=b64(key), value=b64("raced"))
                    expected[key] = (b64("raced"), None)
            time.sleep(world.random.random() ** 3 / 100)
            child.kill()
        world.tally["kills"] += child.returncode == -9
        world.observe()
        back = [key for key in sorted(planned) if planned[key] and key in world.state
                and world.state[key][:2] == planned[key]]
        if back and world.random.random() < 0.5:
            world.member.call("kv/deleterange", key=b64(back[0]))
            expected[back[0]] = None
            world.tally["deleted again"] += 1

    def play(self, world):
        world.fill()
        world.back_up()
        world.write(world.random.randrange(8))
        before, since = world.state, world.revision
        world.write(world.random.choice([0, 0, 10]))
        world.member.call("kv/deleterange", **span(world.random.choice([PREFIX, PREFIX + "1"])))
        world.observe()
        world.write(world.random.choice([0, 10]))
        world.member.call("kv/put", key=b64("/end"))
        world.observe()
        after, last = world.state, world.revision
        for _ in range(2):
            world.disturb()
            world.write(world.random.randrange(14))
        self.assertEqual(sorted((row["revision"], row["key"], row["action"])
                                for row in world.run("changes", f"--since={since}")),
                         sorted(change for change in world.changes if change[0] > since))

        flags = [flag for flag in ("--overwrite", "--delete") if world.random.random() < 0.5]
        words = ["undo", f"--revisions={since + 1}-{last}", *flags]
        touched = {key for revision, key, _ in world.changes if revision > last}
        wanted = dict(repairs(content(before), content(after), flags))
        planned = {key: value for key, value in wanted.items() if key not in touched}
        start, plan = world.state, world.run(*words)[:-1]
        now = content(start)
        self.assertEqual({row["key"] for row in plan
                          if row["action"] in ("create", "overwrite", "delete")}, planned.keys())
        conflicts = {key for key in wanted.keys() & touched if now.get(key) != wanted[key]}
        self.assertLessEqual(conflicts, {row["key"] for row in plan if row["action"] == "conflict"})
        world.observe()
        self.assertEqual(world.state, start, "a plan writes nothing")

        expected = now | planned
        for _ in range(world.random.randrange(3)):
            self.interrupt(world, [*words, "--apply"], planned, expected)
            world.disturb()
        n_written = world.run(*words, "--apply")[-1]["written"]
        world.observe()
        self.assertEqual(content(world.state), {k: v for k, v in expected.items() if v})
        for key in start.keys() - planned.keys():
            self.assertEqual(world.state[key], start[key], "it was written, but not planned")
        self.assertEqual(world.run(*words, "--apply")[-1], {"written": 0})
        world.member.stop()
        return world.tally + collections.Counter(
            writes=len(planned), conflicts=len(conflicts), resumed=0 < n_written < len(planned) - 2)

    def test_only_the_mistake_is_taken_back(self):
        def play(seed):
            with Cluster() as cluster:
                return self.play(World(seed, cluster))

        total = collections.Counter()
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            runs = {seed: pool.submit(play, seed) for seed in range(SEED, SEED + N_SEEDS)}
            for seed, run in runs.items():
                with self.subTest(PINTLE_SEED=seed):
                    total += run.result()
        print(dict(total))

    def test_a_write_between_plan_and_repair_stays(self):
        """The seeds seldom win this race. Here the plan fills a pipe, which holds the command."""
        member = self.enterContext(Cluster()).found(1)[0].launch().wait_ready()
        keys = [f"{PREFIX}{n:01000}" for n in range(128)]
        member.call("kv/txn", success=[{"request_put": {"key": b64(key)}} for key in keys])
        mistake = member.call("kv/deleterange", **span(PREFIX))["header"]["revision"]
        with subprocess.Popen([CTL, "--endpoints", member.endpoint, "-w", "json", "undo", PREFIX,
                               f"--revisions={mistake}", "--apply"],
                              stdout=subprocess.PIPE, pipesize=4096, text=True) as child:
            key = json.loads(child.stdout.readline())["key"]
            member.call("kv/put", key=b64(key), value=b64("raced"))
            self.assertEqual(json.loads(child.stdout.readlines()[-1])["written"], len(keys) - 1)
        self.assertEqual(child.returncode, 1)
        self.assertEqual(member.call("kv/range", key=b64(key))["kvs"][0]["value"], b64("raced"))


if __name__ == "__main__":
    unittest.main()
