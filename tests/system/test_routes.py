"""Every route on every port of the store's programs answers, and none of them ends the program."""
import os
import re
import signal
import subprocess
import unittest

from harness import BINARY_DIR, PINTLE, ROOT, Process, free_port
from fixtures import Cluster, free_ports
from fixtures.routes import GRPC_ONLY, ask_every_method, ask_every_port, commands_in_help
from fixtures.up import Hosts

CTL = f"{BINARY_DIR}/bin/pintlectl"
HEALTH = ["/health", "/metrics", "/livez", "/readyz", "/readyz/linearizable_read"]
CLIENT = [*HEALTH, "/version", "/debug/vars"]
PEER = ["/members", "/version", "/raft/probing", "/pintle/members", "/pintle/alarms"]
PROXY = ["/health", "/metrics", "/proxy/health", "/proxy/metrics"]
DEBUG = ["--enable-pprof", "--log-level=debug", "--metrics=extensive"]
WITHOUT_PORTS = set("""
    alarm auth changes check clients compaction completion defrag del downgrade elect endpoint get
    help lease lock make-mirror member move-leader options preflight put report role snapshot status
    top txn undo usage user version watch
""".split())
# `invite` has no port, and the other two end as the same member that `up` does.
WITHOUT_PORTS |= {"invite", "restore", "recover"}


class Routes(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.member, = self.cluster.found(1)

    def start(self, *command):
        """A program beside a running member. Both have to end cleanly."""
        process = Process(command, self.cluster.root / "program.log", cwd=self.cluster.root)
        self.addCleanup(process.stop, good=(0, -signal.SIGTERM))
        return process

    def start_member(self, *flags):
        process = self.member.launch(*flags).wait_ready().process
        self.addCleanup(process.stop, good=(0, -signal.SIGTERM))
        return process

    def ask_member(self, known, *flags):
        pid = self.start_member(*flags).pid
        ports = ask_every_port(pid, {self.member.peer_port: PEER, **known}, tails=("1", "kv/range"))
        ask_every_method(self.member.port)
        return ports

    def assert_json_gateway(self, port):
        for path in "/v3/maintenance/status", "/v3/watch", "/v3/lock/lock", "/v3/election/observe":
            self.assertEqual(port.statuses["POST", path], 200, path)

    def test_each_command_that_listens_has_a_test(self):
        usage = subprocess.run([PINTLE, "--help"], check=True, capture_output=True, text=True)
        commands = set(re.findall(r"(?m)^  pintle (\w[\w-]*)$", usage.stdout + usage.stderr))
        tests = {name[5:].replace("_", "-") for name in dir(self) if name.startswith("test_")}
        commands |= commands_in_help(CTL)
        self.assertEqual(commands - tests, WITHOUT_PORTS)
        self.assertLessEqual({"gateway", "grpc-proxy", "dashboard"}, commands)

    def test_a_member(self):
        self.assert_json_gateway(self.ask_member({self.member.port: CLIENT})[self.member.port])

    def test_a_member_named_etcd_with_all_listeners_and_debugging(self):
        self.member.program = str(self.cluster.root / "etcd")
        os.symlink(PINTLE, self.member.program)
        pages, metrics = free_ports(2)
        ports = self.ask_member(
            {self.member.port: GRPC_ONLY, pages: CLIENT, metrics: HEALTH}, *DEBUG,
            f"--listen-client-http-urls=http://127.0.0.1:{pages}",
            f"--listen-metrics-urls=http://127.0.0.1:{metrics}")
        self.assert_json_gateway(ports[pages])

    def test_a_member_without_the_json_gateway(self):
        ports = self.ask_member({self.member.port: CLIENT}, "--enable-grpc-gateway=false")
        self.assertEqual(ports[self.member.port].statuses["GET", "/v3/watch"], 404)

    def test_up(self):
        host = self.enterContext(Hosts()).add("a").up()
        self.addCleanup(host.stop)
        ask_every_port(host.process.pid, {host.port: HEALTH, host.peer_port: PEER},
                       certificates=[f"{host.state_dir}/{stem}" for stem in ("root", "peer")])

    def test_gateway(self):
        self.start_member()
        port = free_port()
        gateway = self.start(PINTLE, "gateway", "start", f"--listen-addr=127.0.0.1:{port}",
                             f"--endpoints=127.0.0.1:{self.member.port}")
        self.assert_json_gateway(ask_every_port(gateway.pid, {port: CLIENT})[port])
        ask_every_method(port)

    def test_grpc_proxy(self):
        self.start_member()
        for flags in [], ["--enable-pprof", "--debug", "--experimental-enable-grpc-logging",
                          "--namespace=space/", "--experimental-serializable-ordering"]:
            port, metrics = free_ports(2)
            proxy = self.start(
                PINTLE, "grpc-proxy", "start", f"--endpoints=127.0.0.1:{self.member.port}",
                f"--listen-addr=127.0.0.1:{port}", f"--advertise-client-url=127.0.0.1:{port}",
                f"--metrics-addr=http://127.0.0.1:{metrics}", *flags)
            ask_every_port(proxy.pid, {port: PROXY, metrics: PROXY})
            ask_every_method(port)

    def test_dashboard(self):
        self.start_member()
        dashboard = self.start(CTL, "dashboard", f"--endpoints={self.member.url}")
        port, root = dashboard.wait_until(
            lambda: re.search(r"(?m)^http://\S+:(\d+)(/\w+/)$", dashboard.said())).groups()
        with open(f"{ROOT}/tools/pintlectl/dashboard.c", encoding="utf-8") as source:
            names = re.findall(r'str_eq\(name, "(.+?)"', source.read())
        self.assertIn("state", names)
        pages = [root + name for name in ["", *names, *os.listdir(f"{ROOT}/tools/pintlectl/page")]]
        ask_every_port(dashboard.pid, {int(port): pages}, more=pages)


if __name__ == "__main__":
    unittest.main()
