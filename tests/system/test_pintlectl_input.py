"""pintlectl and pintleutl use all of their input, or refuse it. etcdctl drops some of it."""
import base64
import json
import os
import re
import subprocess
import unittest
from pathlib import Path

from harness import BINARY_DIR
from fixtures import PATIENCE_S, ROOT, Cluster, Member, Refused

CTL, UTL = f"{BINARY_DIR}/bin/pintlectl", f"{BINARY_DIR}/bin/pintleutl"
BAD_INPUT, BAD_ARGS = 3, 128


class Case(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(Cluster())
        self.root = cluster.root
        self.member = Member(self.root / "m", flags=["--bcrypt-cost=4", "--unsafe-no-fsync"])
        cluster.members = [self.member]
        cluster.start()

    def command(self, *words):
        return [CTL, f"--endpoints={self.member.url}", "--command-timeout=60s",
                "--dial-timeout=60s", *words]

    def ctl(self, *words, stdin=b"", status=0, says="", **options):
        done = subprocess.run(self.command(*words), input=stdin, capture_output=True,
                              cwd=self.root, timeout=PATIENCE_S, **options)
        self.assertEqual(done.returncode, status, (words, stdin, done.stderr))
        self.assertIn(says, done.stderr.decode(), (words, stdin))
        return done.stdout

    def pairs(self):
        found = json.loads(self.ctl("get", "", "--prefix", "-w=json")).get("kvs", [])
        return {base64.b64decode(kv["key"]): base64.b64decode(kv["value"]) for kv in found}


class Arguments(Case):
    def test_each_command_refuses_a_surplus(self):
        table = Path(ROOT, "tools/pintlectl/commands.c").read_text()
        rows = re.findall(r'\{"([a-z -]+)",[^{}]*?(\w+),\s+GROUP_', table)
        paths = {path for path, run in rows if run != "NULL"}
        self.assertGreater(len(paths), 50)
        for path in sorted(paths - {"lock", "help"}):
            status = 1 if path == "completion" else BAD_ARGS
            with self.subTest(path):
                self.assertEqual(self.ctl(*path.split(), "1", "read", "3", "4", "5", status=status,
                                          says="Error: "), b"")

    def test_one_too_many_is_refused_and_not_shown(self):
        for words, says in (("put k hello world", "put takes at most 2 arguments, not 3"),
                            ("get a b world", "get takes at most 2 arguments"),
                            ("defrag world", "--endpoints"),
                            ("member list world", "member list takes no arguments"),
                            ("watch a b world", "bad number of arguments"),
                            ("watch -i world", "takes no arguments"),
                            ("role grant-permission r read  world", "endkey")):
            done = subprocess.run(self.command(*words.split(" ")), capture_output=True, text=True,
                                  stdin=subprocess.DEVNULL, timeout=PATIENCE_S)
            self.assertEqual(done.returncode, BAD_ARGS, words)
            self.assertIn(says, done.stderr)
            self.assertNotIn("world", done.stderr)
        self.assertEqual(self.pairs(), {})

    def test_pintleutl_refuses_a_surplus(self):
        for words in ("defrag --data-dir a b", "migrate --data-dir a --target-version 3.7 b",
                      "version b"):
            done = subprocess.run([UTL, *words.split()], capture_output=True, text=True,
                                  cwd=self.root)
            self.assertEqual(done.returncode, 1, words)
            self.assertIn("accepts 0 arg(s), received 1", done.stderr)

    def test_an_unusable_variable_is_named(self):
        self.ctl("get", "k", says="ETCDCTL_KEEPALIVE_TIME",
                 env=os.environ | {"ETCDCTL_KEEPALIVE_TIME": "30"})


class Values(Case):
    def test_a_transaction_is_run_whole_or_refused(self):
        for script, status, says in (
                (b"\nput k hello world\n\n\n", BAD_ARGS, "at most 2 arguments"),
                (b'\nput k "hello\n\n\n', BAD_INPUT, "quote is not closed"),
                (b"\nput k a\0b\n\n\n", BAD_INPUT, "zero byte"),
                (b'ver("k") = "0" && ver("l") = "1"\n\nput k v\n\n\n', BAD_INPUT, "follows"),
                (b'\n\nput k v\n\nput l v\n\n', BAD_INPUT, "third empty line")):
            self.ctl("txn", stdin=script, status=status, says=says)
        self.assertEqual(self.pairs(), {})
        long = b"v" * 200_000
        self.ctl("txn", stdin=b'\r\nput "k\\x00l" "a\\x00b"\r\nput m ' + long + b"\r\n\r\n\r\n \n")
        self.assertEqual(self.pairs(), {b"k\0l": b"a\0b", b"m": long})
        self.ctl("txn", stdin=b'\ndel --range l "\\x00"\n\n\n')
        self.assertEqual(list(self.pairs()), [b"k\0l"])

    def test_a_transaction_does_not_wait_for_the_end_of_its_input(self):
        with subprocess.Popen(self.command("txn"), stdin=subprocess.PIPE,
                              stdout=subprocess.DEVNULL) as txn:
            txn.stdin.write(b"\nput k v\n\n\n")
            txn.stdin.flush()
            self.assertEqual(txn.wait(PATIENCE_S), 0)

    def test_a_value_from_a_pipe_that_does_not_block_is_whole(self):
        reader, writer = os.pipe()
        os.set_blocking(reader, False)
        with subprocess.Popen(self.command("put", "k"), stdin=reader,
                              stdout=subprocess.DEVNULL) as put:
            os.close(reader)
            with open(writer, "wb", buffering=0) as pipe:
                for _ in range(20_000):
                    pipe.write(b"0123456789")
        self.assertEqual((put.returncode, self.pairs()), (0, {b"k": b"0123456789" * 20_000}))

    def test_a_watch_does_not_cut_its_key(self):
        self.ctl("watch", "-i", stdin=b'watch "a\\x00b"\n', status=BAD_INPUT, says="zero byte")


class Passwords(Case):
    def enable(self):
        self.ctl("user", "add", "root:secret")
        self.ctl("auth", "enable")

    def logs_in(self, name, password):
        try:
            return "token" in self.member.call("auth/authenticate", name=name, password=password)
        except Refused:
            return False

    def test_a_piped_password_is_taken_whole(self):
        rows = {"spaces": (b"the long blue river\n", "the long blue river"),
                "ends": (b" a\tb \n", " a\tb "),
                "windows": (b"\xef\xbb\xbfone two\r\n", "one two"),
                "unended": (b"one two", "one two")}
        for name, (line, _) in rows.items():
            self.ctl("user", "add", name, "--interactive=false", stdin=line)
        self.ctl("user", "add", "asked", stdin=b"\xef\xbb\xbfa b \r\na b \r\n")
        self.enable()
        for name, (line, password) in rows.items():
            self.assertTrue(self.logs_in(name, password), name)
            self.ctl("user", "get", name, f"--user={name}", stdin=line)
        self.assertTrue(self.logs_in("asked", "a b "))

    def test_what_is_no_password_changes_nothing(self):
        self.ctl("user", "add", "al:old")
        for line, status, says in ((b"", BAD_ARGS, "empty password"),
                                   (b"\xef\xbb\xbf\r\n", BAD_ARGS, "empty password"),
                                   ("secret\n".encode("utf-16"), BAD_INPUT, "UTF-16"),
                                   (b"x" * 2000 + b"\n", BAD_INPUT, "too long")):
            for words in ("add", "bo"), ("passwd", "al"):
                self.ctl("user", *words, "--interactive=false", stdin=line, status=status,
                         says=says)
        self.ctl("user", "add", "bo:", status=BAD_ARGS, says="empty password")
        self.ctl("user", "add", "bo", "--no-password", "--new-user-password=x", status=BAD_ARGS)
        self.assertEqual(self.ctl("user", "list"), b"al\n")
        self.enable()
        self.assertTrue(self.logs_in("al", "old"))

    def test_a_user_without_a_password_is_not_dropped(self):
        self.ctl("put", "k", "v", "--user=root:")
        self.enable()
        self.ctl("get", "k", "--user=root:", status=2, says="authentication failed")


if __name__ == "__main__":
    unittest.main()
