"""The CAs: their replacement, the secrecy of their keys, and invitations as people save them."""
import base64
import gzip
import pathlib
import re
import subprocess
import textwrap
import threading
import unittest

import grpc

from case import Case
from fixtures import PATIENCE_S, PINTLE, Failure, wait_for
from fixtures.up import run

KEY = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----\n(.*?)-----END", re.S)


def pem_keys(host):
    """The private keys of a host, each as PEM."""
    record = host.record()
    return [*(base64.b64decode(record[f"{ca}-ca-key"][0]) for ca in ("client", "peer")),
            *(path.read_bytes() for path in host.state_dir.glob("*.key"))]


def traces_of(pem):
    """What betrays a key: its secret number raw, in hex, in the PEM, and in base64 of that."""
    der = base64.b64decode(KEY.search(pem)[1])
    at = der.index(b"\x02\x01\x01\x04\x20") + 5
    secret = der[at:at + 32]
    # The PEM may break any one piece with a line's end, but not both halves.
    texts = [base64.b64encode(der[start:start + 12]) for start in (at + -at % 3, at + -at % 3 + 15)]
    places = [pem.index(text) for text in texts if text in pem]
    twice = [base64.b64encode(pem[start + -start % 3:][:12]) for start in places]
    return [secret, secret.hex().encode(), *texts, *twice]


def unpacked(path):
    if path.suffix == ".zst":  # the log that is being written has no end yet
        return subprocess.run(["zstd", "-dc", path], capture_output=True).stdout
    return gzip.decompress(path.read_bytes()) if path.suffix == ".gz" else path.read_bytes()


class Writer(threading.Thread):
    """Writes as an application. A write fails only if one attempt at each member fails."""

    def __init__(self, hosts, application):
        super().__init__(daemon=True)
        self.hosts, self.application = hosts, application
        self.written, self.failures, self.ends = [], [], threading.Event()

    def put(self, host, key):
        files = [(self.application.folder / f"{name}.pem").read_bytes()
                 for name in ("ca", "key", "cert")]
        options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
        with grpc.secure_channel(f"{host.address}:{host.port}",
                                 grpc.ssl_channel_credentials(*files), options) as channel:
            channel.unary_unary("/etcdserverpb.KV/Put")(bytes([10, len(key)]) + key.encode(),
                                                        timeout=PATIENCE_S)

    def run(self):
        while not self.ends.wait(0.05):
            n = len(self.written) + len(self.failures)
            key, errors = f"/shop/{n:06}", []
            for i in range(len(self.hosts)):
                try:
                    self.put(self.hosts[(n + i) % len(self.hosts)], key)
                    self.written.append(key)
                    break
                except grpc.RpcError as error:
                    errors.append(error.details())
            else:
                self.failures.append(errors)

    def wait_for_more(self):
        n = len(self.written)
        wait_for(lambda: len(self.written) > n + len(self.hosts), "writes")


class Keys(Case):
    def test_the_cas_are_replaced_under_load_and_shut_out_all_that_had_the_old_ones(self):
        a, b, c, gone = self.cluster("abcd")
        old_invitation, old_shop = a.invite(), self.application(a, "shop", "--prefix=/shop/")
        gone.stop()  # so it keeps its keys
        wait_for(lambda: a.ctl("member", "remove", "d"), despite=Failure, pause_max_s=0.5)
        writer = Writer([a, b, c], old_shop)
        writer.start()
        self.addCleanup(writer.ends.set)

        def restart(host, *flags, refusals=()):
            writer.wait_for_more()
            host.stop()
            for reason, *words in refusals:
                self.refuses(host, reason, "up", *words)
            host.up(*flags)

        restart(a, "--new-cas", refusals=[("no new CAs", "--drop-old-cas")])
        restart(a, refusals=[("does not have the new CAs yet", "--drop-old-cas")])
        meanwhile = a.invite()
        restart(b, "--cas-from", meanwhile, refusals=[("no new CAs", "--cas-from", old_invitation),
                                                      ("no new CAs", "--drop-old-cas")])
        restart(c, "--cas-from", b.invite())
        self.assertRegex(c.said(), r"(?s)still lacks the new CAs, if any.*Save a new invitation")
        writer.application = self.application(c, "shop", "--prefix=/shop/")
        self.assertIn("/shop/", gone.ctl("get", "/shop/000000", f"--endpoints={a.url}"))
        for host in a, b, c:
            restart(host, "--drop-old-cas")
        self.assertRegex(c.said(), r"trusts only the new CAs.*\n.*save a new invitation")
        writer.wait_for_more()
        writer.ends.set()
        writer.join()
        self.assertEqual((writer.failures, self.keys(a)), ([], writer.written))

        def knock(port, folder, stem, ca):
            """The client trusts the new CA, so that only the member can refuse."""
            return run(["curl", "-sS", "--noproxy", "*", "--cacert", a.state_dir / f"{ca}-ca.crt",
                        "--cert", folder / stem[0], "--key", folder / stem[1],
                        f"https://127.0.0.1:{port}/version"], None).returncode == 0

        for host in a, b, c:
            for holder in gone, a:
                self.assertEqual(
                    [knock(host.port, holder.state_dir, ("root.crt", "root.key"), "client"),
                     knock(host.peer_port, holder.state_dir, ("peer.crt", "peer.key"), "peer")],
                    [holder is a] * 2)
            self.assertFalse(knock(host.port, old_shop.folder, ("cert.pem", "key.pem"), "client"))
        new = self.hosts.add("new")
        for host in gone, new:
            self.refuses(host, "have other CAs", "up", "--join", old_invitation,
                         "--endpoints", f"{a.url},{b.url},{c.url}")
        self.refuses(new, "have other CAs", "up", "--join", old_invitation, "--timeout=3s")
        self.assertNotIn("client-ca-old", new.up("--join", meanwhile).record())

        # The newest state cannot be restored under the old CAs either.
        for host in a, b, c, new:
            host.stop()
        self.refuses(self.hosts.add("blank"), "not those of the backup", "restore", a.backups,
                     "--invitation", old_invitation, "--gone=a,b,c,d,new", "--apply")

    def test_no_key_appears_in_a_log_a_report_a_backup_or_a_command_line(self):
        a, b = self.hosts.add("a"), self.hosts.add("b")
        for host in a, b:
            host.state_dir.mkdir()
            (host.state_dir / "overrides.env").write_text("ETCD_LOG_LEVEL=debug\n")
        invitation = a.up().invite()
        b.up("--join", invitation)
        shop = self.application(a, "shop", "--prefix=/shop/")
        shop.etcdctl("put", "/shop/marker-of-a-readable-backup", "1")
        wait_for(lambda: any(b"marker-of-a-readable" in unpacked(path)
                             for path in a.backups.glob("*.zst")), "the backup")
        keys = [*pem_keys(a), *pem_keys(b), (shop.folder / "key.pem").read_bytes()]
        traces = [trace for key in keys for trace in traces_of(key)]

        def leaks(content):
            return [trace for trace in traces if trace in content]

        for holder in invitation, a.state_dir / "cluster", b.state_dir / "peer.key":
            self.assertTrue(leaks(holder.read_bytes()), holder)
        seen = {}
        for host in a, b:
            for part in "cmdline", "environ":
                path = pathlib.Path(f"/proc/{host.process.pid}/{part}")
                seen[path] = path.read_bytes()
        report, snapshot = self.hosts.root / "report.tar.gz", self.hosts.root / "snapshot.db"
        run([f"{PINTLE}ctl", "report", report, "--log-file", a.log_path, "--data-dir", a.data_dir,
             "--settings-file", a.state_dir / "member.env"], 0,
            {"PINTLE_STATE_DIR": str(a.state_dir)})
        self.assertIn(b"state/keeper.c", unpacked(report))
        a.ctl("snapshot", "save", snapshot)
        b.stop()
        a.stop()
        a.launch("restore", "--invitation", invitation, "--gone=b", "--apply").wait_ready()
        a.stop()
        text = invitation.read_text()
        for words in ["--join", text], [f"--join={text}"], ["--join", *text.split()], [text]:
            self.refuses(b, "must not be an argument", "up", *words)
        for path in report, snapshot, a.log_path, b.log_path, *self.hosts.root.glob("*/data*/**/*"):
            if path.is_file() and (path.parent.name != "data-state" or path.suffix == ".env"):
                seen[path] = unpacked(path).rstrip(b"\0")
        self.assertEqual([place for place, content in seen.items() if leaks(content)], [])


class Invitations(Case):
    def test_an_invitation_is_read_as_people_save_it_or_refused_with_the_cause(self):
        a = self.hosts.add("a").up()
        text = a.invite().read_text()
        lines = text.splitlines(keepends=True)
        b, path = self.hosts.add("b"), self.hosts.root / "saved"

        def joins_as_far_as_the_name(reason, content):
            """The name is refused only after the invitation's keys have reached the cluster."""
            path.write_bytes(content if isinstance(content, bytes) else content.encode())
            with open(path, "rb") as saved:
                for source in path, "-":
                    said = self.refuses(b, reason, "up", "--name=a", "--join", source, stdin=saved)
                    self.assertNotRegex(said, "[A-Za-z0-9+]{30}")

        for form, content in {
                "as printed": text,
                "with a byte-order mark": text.encode("utf-8-sig"),
                "with CRLF": text.replace("\n", "\r\n"),
                "with CR": text.replace("\n", "\r"),
                "from PowerShell": text.replace("\n", "\r\n").encode("utf-16"),
                "as big-endian UTF-16": f"\ufeff{text}".encode("utf-16-be"),
                "with empty lines": "\n\n" + text.replace("\n", "\n\n"),
                "indented and padded": textwrap.indent(text, " \t ").replace("\n", "  \n"),
                "without the last line end": text.rstrip(),
                "joined with spaces": text.replace("\n", " "),
                "joined with nothing": text.replace("\n", ""),
                "as a string of JSON": text.replace("\n", "\\n"),
                "without the comment": "".join(lines[1:]),
                "through ssh -t": ("[sudo] password for admin: \n" + text
                                   + "Connection to a closed.\n").replace("\n", "\r\n"),
                "after a prompt on the same line": "Password: " + text}.items():
            with self.subTest(form):
                joins_as_far_as_the_name("has a member named a", content)
        key_line = next(line for line in lines if line.startswith("peer-ca-key"))
        for reason, content in [
                ("is empty", ""),
                ("has no line", "sudo: a terminal is required to read the password\n"),
                ("has no line", textwrap.indent(text, "> ")),
                ("cut short", text.replace("\n", " ")[:-200]),
                ("has no line", (a.state_dir / "root.key").read_bytes()),
                ("cut short", "".join(lines[:-1])),
                ("cut short", text[:-200]),
                ("wrapped", re.sub("(.{76})", "\\1\n", text)),
                ("wrapped", "\n".join(textwrap.fill(line, 72, break_long_words=False)
                                      for line in lines)),
                ("missing or damaged", text.replace(key_line, "")),
                ("missing or damaged", text.replace("peer-ca-key", "client-ca-key")),
                ("a later release", text.replace("pintle-cluster 1", "pintle-cluster 2")),
                ("(larger|more) than", text + "#" * (5 << 20))]:
            with self.subTest(reason):
                joins_as_far_as_the_name(f"cannot use the invitation: .*{reason}", content)
        self.refuses(b, "directory", "up", "--join", self.hosts.root)
        with open("/dev/zero", "rb") as endless:
            self.refuses(b, "large", "up", "--join=-", stdin=endless)


if __name__ == "__main__":
    unittest.main()
