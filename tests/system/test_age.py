"""The age format, in both directions against the program age."""
import pathlib
import random
import subprocess
import tempfile
import unittest

import harness  # noqa: F401  (it finds the fixtures)
from fixtures import BINARY_DIR
from fixtures.bucket import age_keygen

CHUNK, TAG = 65536, 16


def probe(verb, keys, data):
    return subprocess.run([f"{BINARY_DIR}/tests/bucket-probe", verb, keys], input=data,
                          capture_output=True, check=False)


def age(data, *words):
    return subprocess.run(["age", *words], input=data, capture_output=True, check=True).stdout


class Age(unittest.TestCase):

    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        self.identity, self.recipient = age_keygen(self.dir)
        self.secret = pathlib.Path(self.identity).read_text().split()[-1]

    def ok(self, *call):
        done = probe(*call)
        self.assertEqual((done.returncode, done.stderr), (0, b""))
        return done.stdout

    def refused(self, pattern, *call):
        done = probe(*call)
        self.assertRegex(done.stderr.decode(), rf"\A{pattern}.*\n\Z")
        self.assertNotIn(self.secret[20:40], done.stderr.decode().upper())
        return done.stdout

    def file(self, content):
        pathlib.Path(f"{self.dir}/keys").write_bytes(content)
        return f"{self.dir}/keys"

    def test_each_opens_what_the_other_wrote(self):
        for size in 0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 2 * CHUNK, 257 * CHUNK + 5:
            with self.subTest(size=size):
                data = random.randbytes(size)
                sealed = self.ok("encrypt", self.recipient, data)
                self.assertTrue(age(sealed, "-d", "-i", self.identity) == data)
                sealed = age(data, "-r", self.recipient)
                self.assertTrue(self.ok("decrypt", self.identity, sealed) == data)

    def test_no_two_files_share_a_key(self):
        first, second = (self.ok("encrypt", self.recipient, bytes(64)) for _ in range(2))
        self.assertFalse(set(first.split(b"\n")[1:4]) & set(second.split(b"\n")))
        self.assertNotEqual(first[-96:-80], second[-96:-80])

    def test_every_recipient_opens_it_and_nobody_else(self):
        (second, key), (third, listed), (stranger, _) = (age_keygen(self.dir, n) for n in "bcd")
        listing = self.file(f"# ours\n{listed}\n".encode())
        sealed = self.ok("encrypt", f"{self.recipient}, {key},{listing}", b"x")
        for identity in self.identity, second, third:
            self.assertEqual(age(sealed, "-d", "-i", identity), b"x")
            self.assertEqual(self.ok("decrypt", identity, sealed), b"x")
        self.refused("ERR_PERM: it is encrypted to another key", "decrypt", stranger, sealed)
        both = self.file(pathlib.Path(stranger).read_bytes() + pathlib.Path(third).read_bytes())
        self.assertEqual(self.ok("decrypt", both, sealed), b"x")

    def test_files_of_keys_as_people_save_them(self):
        for encoding in "utf-8", "utf-8-sig", "utf-16":
            listing = self.file(f"\r\n# note\r\n  {self.recipient} \r\n\r\n".encode(encoding))
            sealed = self.ok("encrypt", listing, b"x")
            identity = self.file(f"# note\r\n{self.secret}".encode(encoding))
            self.assertEqual(self.ok("decrypt", identity, sealed), b"x")

    def test_wrong_keys_are_named_and_not_quoted(self):
        def mistyped(key):
            return key[:-9] + ("2" if key[-9] != "2" else "3") + key[-8:]

        zero = "age1" + "q" * 52 + "5cu47z"
        for text, cause in ((mistyped(self.recipient), "mistyped"), (self.recipient[:-1], "58"),
                            (zero, "X25519"), ("ssh-ed25519 AAAA", "X25519"), (",", "no recipient"),
                            (self.secret, "is a secret key"), (self.identity, "line 3: .*secret"),
                            (self.file(b"# none\n"), "no key"), (f"{self.dir}/no", "no such file")):
            self.refused(f"ERR_INVALID: .*{cause}", "encrypt", text, b"")
        self.refused("ERR_LIMIT", "encrypt", ",".join([self.recipient] * 65), b"")
        for content, cause in ((mistyped(self.secret).encode(), "mistyped"), (b"", "no key"),
                               (self.recipient.encode(), "is a public key"),
                               (age(b"x", "-r", self.recipient), "is encrypted")):
            self.refused(f"ERR_INVALID: .*{cause}", "decrypt", self.file(content), b"")
        self.refused("ERR_INVALID: name the file", "decrypt", self.secret, b"")

    def test_a_cut_or_altered_file_is_refused_and_nothing_false_comes_out(self):
        data = random.randbytes(3 * CHUNK)
        sealed = age(data, "-r", self.recipient)
        size = CHUNK + TAG
        start = len(sealed) - 3 * size
        head, (a, b, c) = sealed[:start], (sealed[start + i * size:][:size] for i in range(3))
        cases = [head + a + b, head + a + c, head + b + a + c, sealed + b"\0", sealed + c, data]
        cases += [sealed[:end] for end in (0, 10, 50, start - 1, start, start + TAG, -1)]
        cases += [head.replace(b"\n--- ", b"\n-> other\n\n--- ") + a + b + c]
        for at in *range(0, start, 7), start, start + size, len(sealed) - 1:
            cases.append(sealed[:at] + bytes([sealed[at] ^ 1]) + sealed[at + 1:])
        for number, case in enumerate(cases):
            with self.subTest(number=number):
                came = self.refused("ERR_(CORRUPT|PERM)", "decrypt", self.identity, case)
                self.assertTrue(data.startswith(came))

    def test_stanzas_of_other_kinds_are_passed_over(self):
        ssh = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFhmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZm"
        sealed = age(b"x", "-r", ssh, "-r", self.recipient)
        self.assertEqual(self.ok("decrypt", self.identity, sealed), b"x")


if __name__ == "__main__":
    unittest.main()
