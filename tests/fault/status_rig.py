"""Runs `pintlectl status` on members of the rig, and follows its fixes as an operator would.

With PINTLE_BROWSER=1, the fixes are taken from the dashboard's page instead.
"""
import contextlib
import json
import os
import re
import subprocess
import tempfile
import threading
import unittest

from rig import BINARY_DIR, Cluster, Refused, encode, wait_for

CTL = f"{BINARY_DIR}/bin/pintlectl"
SOAK = os.environ.get("PINTLE_SOAK") == "1"
IN_BROWSER = os.environ.get("PINTLE_BROWSER") == "1"
NO_SYNC = "--unsafe-no-fsync"  # a busy machine's disk would be a true fault
UNCHECKED = 7
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("ETCD")}
ENVIRONMENT["PATH"] = f"{os.path.abspath(BINARY_DIR)}/bin:{os.environ['PATH']}"


def boot(member):
    """Starts the member with its settings file, as its unit would."""
    settings = {}
    with contextlib.suppress(FileNotFoundError), open(f"{member.volume}.env") as lines:
        settings = dict(line.strip().split("=", 1) for line in lines)
    member.connection.close()
    member.pid = member.launch(environment=settings).process.pid


def run_on(member, command):
    """Runs a printed command. The test's own files and processes stand in for those of a host."""
    if found := re.fullmatch(r"sudo systemctl (stop|start|restart)( --no-block)? pintle", command):
        if found[1] != "start":
            member.stop()
        if found[1] != "stop":
            boot(member)
        if found[1] != "stop" and not found[2]:
            member.wait_ready()
    elif found := re.fullmatch(r"sudo journalctl -u pintle (?:-n \d+|-g (\S+))", command):
        assert (found[1] or "level") in member.log(), f"{command} shows nothing"
    else:
        if member:
            command = command.replace("/etc/default/pintle", f"{member.volume}.env")
            command = command.replace("/var/lib/pintle", member.data_dir).replace("sudo ", "")
        assert not re.search(r"sudo| /etc/| /var/lib/", command), command
        with tempfile.TemporaryDirectory() as folder:  # for a snapshot
            subprocess.run(command, shell=True, check=True, env=ENVIRONMENT, cwd=folder,
                           stdout=subprocess.DEVNULL)


@contextlib.contextmanager
def writes(member, n_threads=1, pause_s=0.05):
    """Overwrites a few keys meanwhile, and ignores failures."""
    done = threading.Event()

    def write(key):
        body = json.dumps({"key": encode(key), "value": encode("x" * 100)})
        with contextlib.closing(member.connect(5)) as connection:
            while not done.wait(pause_s):
                with contextlib.suppress(Refused):
                    member.exchange(connection, "POST", "/v3/kv/put", body)
    threads = [threading.Thread(target=write, args=(f"load/{i}",)) for i in range(n_threads)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        done.set()
        for thread in threads:
            thread.join()


class Case(unittest.TestCase):
    variables = {}  # for pintlectl

    def found(self, size, *flags, syncs=False, **options):
        """Members that are not started yet. `status` is given only the first."""
        self.cluster = self.enterContext(
            Cluster(size, flags if syncs else (NO_SYNC, *flags), **options))
        self.flags = ["--endpoints", self.cluster.members[0].url]
        return self.cluster.members

    def start(self, size, *flags, **options):
        members = self.found(size, *flags, **options)
        self.cluster.start()
        return members

    def ctl(self, *words):
        return subprocess.run([CTL, *self.flags, *words], capture_output=True, text=True,
                              env=ENVIRONMENT | self.variables, timeout=120)

    def status(self, *words):
        done = self.ctl("status", "-w", "json", *words)
        self.assertEqual(done.stderr, "")
        self.last = report = json.loads(done.stdout)
        self.assertEqual(done.returncode,
                         1 if report["faults"] else UNCHECKED if report["unchecked"] else 0)
        return report

    def wait(self, condition, what):
        """Returns the first true result of condition(report)."""
        try:
            return wait_for(lambda: condition(self.status()), what, seconds=150)
        except AssertionError as failure:
            raise AssertionError(f"{failure}\n{json.dumps(self.last, indent=1)}") from None

    def wait_fault(self, kind, text=""):
        """The fault of that kind with `text` in its title or detail."""
        found = self.wait(lambda report: [
            fault for fault in report["faults"]
            if fault["kind"] == kind and text in f"{fault['title']} {fault['detail']}"], kind)[0]
        if IN_BROWSER:
            import status_page
            return status_page.as_shown(found, text, [CTL, *self.flags],
                                        ENVIRONMENT | self.variables)
        return found

    def wait_healthy(self):
        self.wait(lambda report: not report["faults"] and not report["unchecked"], "no fault")

    def follow(self, fault, host=None):
        for command in fault["commands"]:
            run_on(host, command)
