"""exec, attach and port forwarding deliver all output to a slow client, or fail."""
import os
import re
import subprocess
import time
import unittest

from rigs.harness import PATIENCE_S, upstream, wait_for
from rigs.node_host import DEFAULT, KubeletCase, enter, pod, run
from rigs.streams import offer, upgrade

SIZE = 30_000_000  # more than all buffers on the way hold
DUMP = f"head -c {SIZE} /dev/zero"
PING = b"\x89\x80" + bytes(4)
KUBECTL_PING_S = 5


def messages(stream):
    """The payloads of a server's binary WebSocket frames."""
    with stream.makefile("rb") as file:
        while head := file.read(2):
            size = head[1]
            if size > 125:
                size = int.from_bytes(file.read(2 if size == 126 else 8), "big")
            payload = file.read(size)
            if head[0] == 0x82:
                yield payload


class Streams(KubeletCase):

    def kubectl(self, websockets, *words):
        client = self.enterContext(subprocess.Popen(
            [upstream("kubectl"), f"--kubeconfig={self.plane.write_kubeconfig(self.api)}",
             f"--cache-dir={self.plane.dir}/cache", *words],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env=os.environ | {"KUBECTL_REMOTE_COMMAND_WEBSOCKETS": websockets,
                              "KUBECTL_PORT_FORWARD_WEBSOCKETS": websockets}))
        self.addCleanup(client.kill)
        return client

    def assert_whole(self, pieces, talk, size=SIZE):
        """Reads slowly, and talks once the runtime has closed a socket with unsent output."""
        def has_closed():
            time.sleep(0.05)
            ports = re.findall(r"(?m)^\d+ +\d{4,} +\S+:(\d+)",
                               run("ss", "-tn", "state", "fin-wait-1"))
            return set(ports) - {"10250", str(self.api.port)}

        count, look_at = 0, 0
        for piece in pieces:
            count += len(piece)
            if talk and count > look_at:
                look_at += 300_000
                if has_closed():
                    talk()
                    talk = None
        self.assertIsNone(talk, "the runtime never was ahead")
        self.assertEqual(count, size)

    def test_kubectl_pings_and_types_after_the_commands_end(self):
        for websockets in "false", "true":
            name = f"dump-{websockets}"
            # Without stdinOnce, containerd cuts the output of an attach when stderr ends first.
            self.start(pod(name, f"read a; {DUMP}; exit",
                           container={"stdin": True, "stdinOnce": True}, restartPolicy="Never"))
            for words in ["exec", name, "--", "sh", "-c", f"read a; {DUMP}"], ["attach", name]:
                with self.subTest(words[0], websockets=websockets):
                    client = self.kubectl(websockets, words[0], "-iq", *words[1:])

                    def talk():
                        os.write(client.stdin.fileno(), b"late")
                        time.sleep(KUBECTL_PING_S + 1)

                    os.write(client.stdin.fileno(), b"\n")
                    self.assert_whole(iter(client.stdout.read1, b""), talk)
                    self.assertEqual(client.wait(PATIENCE_S), 0)

    def test_an_older_websocket_client_pings_after_the_end(self):
        self.start(pod("old", f"nc -ll -p 7007 -e {DUMP} & true"))
        wait_for(lambda: ":7007" in self.shell("old", "netstat -ltn"))
        command = "".join(f"&command={word}" for word in DUMP.split())
        for path, channel, size in ((f"exec?stdout=1{command}", 1, SIZE),
                                    ("portforward?ports=7007", 0, 2 + SIZE)):
            with self.subTest(path), upgrade(self.api, f"{DEFAULT}/pods/old/{path}",
                                             offer("v4.channel.k8s.io")) as stream:
                self.assert_whole((data[1:] for data in messages(stream) if data[0] == channel),
                                  lambda: stream.sendall(PING) or time.sleep(1), size)

    def test_an_exit_status_arrives_and_a_session_that_breaks_off_fails(self):
        script = "while echo on; do sleep 0.2; done"
        self.start(pod("cut", script, terminationGracePeriodSeconds=1))
        clients = []
        for websockets in "false", "true":
            client = self.kubectl(websockets, "exec", "cut", "--", "sh", "-c", "exit 5")
            self.assertEqual((client.stdout.read(), client.wait(PATIENCE_S)), (b"", 5))
            for words in (["exec", "cut", "--", "sh", "-c", script], ["attach", "-q", "cut"],
                          ["port-forward", "cut", ":80"]):
                clients.append(self.kubectl(websockets, *words))
                self.assertTrue(clients[-1].stdout.readline())
        self.restart()
        self.assertEqual([client.wait(PATIENCE_S) for client in clients], [1] * 6)


if __name__ == "__main__":
    enter()
    unittest.main()
