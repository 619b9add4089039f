"""Servers whose log nobody reads, or whose log file is on a disk that hangs."""
import contextlib
import json
import os
import re
import signal
import socket
import unittest
import urllib.request

from rig import PATIENCE_SECONDS, Cluster, Refused, encode, fixtures, require_injector, wait_for

TALKATIVE = ["--warning-unary-request-duration=1ns"]  # a line for each call


class FullPipe:
    def __init__(self, test):
        self.reading, self.writing = os.pipe()
        test.addCleanup(os.close, self.reading)
        test.addCleanup(os.close, self.writing)
        os.set_blocking(self.reading, False)
        self.text = ""
        os.set_blocking(self.writing, False)
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(self.writing, b"\n" * 4096)
        os.set_blocking(self.writing, True)

    def read_until(self, text):
        def found():
            with contextlib.suppress(BlockingIOError):
                self.text += os.read(self.reading, 1 << 20).decode()
            return text in self.text
        wait_for(found, text, pause_max_s=0.005)


def dropped(member):
    return int(re.search(r"^pintle_log_dropped_lines_total (\d+)", member.fetch("/metrics"),
                         re.MULTILINE)[1])


class Members(unittest.TestCase):
    def start_unread(self, flags=()):
        cluster = self.enterContext(Cluster(1, flags))
        self.pipe = FullPipe(self)
        member, = cluster.members
        member.pid = member.launch(stderr=self.pipe.writing).process.pid
        wait_for(lambda: member.call("kv/put", key=encode("first")), "the first write",
                 PATIENCE_SECONDS, Refused)
        return member

    def test_a_member_serves_and_reports_what_it_dropped(self):
        member = self.start_unread(TALKATIVE)
        wait_for(lambda: [member.call("kv/range", key=encode("k" * 16000))
                          for _ in range(50)] and dropped(member),
                 "dropped lines", PATIENCE_SECONDS, Refused)
        self.pipe.read_until("dropped-lines")
        member.process.send_signal(signal.SIGTERM)
        self.pipe.read_until("closed etcd server")
        self.assertEqual(member.wait_exit(), -signal.SIGTERM)
        lines = [json.loads(line) for line in self.pipe.text.split("\n") if line]
        gap, = [line for line in lines if "dropped-lines" in line]
        self.assertGreater(gap["dropped-lines"], 0)

    def test_a_member_stops_cleanly(self):
        member = self.start_unread()
        self.assertEqual(dropped(member), 0)
        member.process.stop(good=[-signal.SIGTERM])

    def test_the_lines_before_a_restart_in_place_come_out(self):
        member = self.start_unread(TALKATIVE)
        self.pipe.read_until("first")
        for i in range(40):  # many times what the pipe takes
            member.call("kv/range", key=encode(f"-{i}-{'k' * 15000}"))
        os.truncate(f"{member.data_dir}/member/snap/store.mdb", 0)  # its map now raises SIGBUS
        with contextlib.closing(member.connect()) as connection:
            connection.request("POST", "/v3/maintenance/defragment", b"{}")
            self.pipe.read_until("crash by SIGBUS")
        self.assertIn("-39-k", self.pipe.text.partition("crash by SIGBUS")[0])

    def test_a_log_file_on_a_hung_disk_holds_up_neither_calls_nor_other_outputs(self):
        require_injector()
        with Cluster(1, TALKATIVE) as cluster:
            member, = cluster.members
            os.makedirs(member.data_dir, 0o700)
            member.flags.append(f"--log-outputs={member.data_dir}/lines.log,stderr")
            cluster.start(fault="hang", lasting=True, below="/lines.log")
            member.begin_fault()
            cluster.put(member, "during")
            wait_for(lambda: "during" in member.log(), "the other output", PATIENCE_SECONDS)
            with open(f"{member.data_dir}/lines.log", encoding="utf-8") as lines:
                self.assertNotIn("during", lines.read())
                member.end_fault()
                wait_for(lambda: "during" in lines.read(), "the file", PATIENCE_SECONDS)


class OtherServers(unittest.TestCase):
    def start_unread(self, *command):
        process = fixtures.Process(command, os.devnull, stderr=FullPipe(self).writing)
        self.addCleanup(process.kill)
        return process

    def test_the_proxy(self):
        port, nowhere = fixtures.free_port(), fixtures.free_port()
        self.start_unread(fixtures.PINTLE, "grpc-proxy", "start", f"--listen-addr=127.0.0.1:{port}",
                          f"--endpoints=127.0.0.1:{nowhere}")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        url = f"http://127.0.0.1:{port}/proxy/metrics"
        with wait_for(lambda: opener.open(url, timeout=60), despite=OSError) as page:
            self.assertIn(b"\npintle_log_dropped_lines_total 0\n", page.read())

    def test_the_gateway(self):
        port = fixtures.free_port()
        with socket.create_server(("127.0.0.1", 0)) as behind:
            self.start_unread(fixtures.PINTLE, "gateway", "start",
                              f"--listen-addr=127.0.0.1:{port}",
                              f"--endpoints=127.0.0.1:{behind.getsockname()[1]}")
            with wait_for(lambda: socket.create_connection(("127.0.0.1", port)), despite=OSError):
                behind.settimeout(60)
                behind.accept()[0].close()


if __name__ == "__main__":
    unittest.main()
