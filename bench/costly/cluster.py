"""Three members that can be stopped, and started again on a copy of their data."""
import contextlib
import shutil
import subprocess
import time
from pathlib import Path

from store.servers import Failure, Server, Subject

MEMBERS = 3
START_S = 120
CALM_STEP_S = 0.1
CALM_CORES = 0.5  # one busy thread uses more
CALM_S = 30  # work that goes on for longer fails the scene


def cpu_ms(member: Server) -> float:
    """Of all its threads. It is 0 once the process has ended and was waited for."""
    try:
        return 1000 * time.clock_gettime(~member.process.pid << 3 | 2)  # clock_getcpuclockid(3)
    except OSError:
        return 0


class Cluster(contextlib.AbstractContextManager["Cluster"]):
    def __init__(self, subject: Subject, home: Path) -> None:
        self.members = [Server(subject, home / f"m{i}", tls=False) for i in range(MEMBERS)]
        self.started: set[Server] = set()
        for member in self.members:
            member.cluster = ",".join(f"{each.home.name}={each.peer}" for each in self.members)

    def __exit__(self, *error: object) -> None:
        self.stop()

    def living(self) -> list[Server]:
        return [member for member in self.members
                if member in self.started and member.process.poll() is None]

    def start(self) -> None:
        """Starts the members that do not run."""
        living = self.living()
        for member in self.members:
            if member not in living:
                member.start()
                self.started.add(member)

    def stop(self) -> None:
        for member in self.living():
            member.kill()

    def leader(self) -> Server:
        deadline = time.monotonic() + START_S
        while time.monotonic() < deadline and len(self.living()) > MEMBERS // 2:
            for member in self.living():
                with contextlib.suppress(OSError):
                    if member.leads():
                        return member
            time.sleep(0.05)
        raise Failure("the cluster has no leader")

    def await_calm(self, excused_cores: float = 0) -> None:
        """Until the members have done what the last request has left them to do."""
        calm_ms = (CALM_CORES + excused_cores) * CALM_STEP_S * 1000
        for _ in range(int(CALM_S / CALM_STEP_S)):
            before = sum(map(cpu_ms, self.members))
            time.sleep(CALM_STEP_S)
            if sum(map(cpu_ms, self.members)) - before < calm_ms:
                return
        raise Failure(f"the members are still busy after {CALM_S} s")

    def set_data_aside(self) -> None:
        self.stop()
        for member in self.members:
            (member.home / "data").rename(member.home / "kept")

    def restore_data(self, for_the_last_time: bool) -> None:
        """Stops the members, and gives each what was set aside."""
        self.stop()
        for member in self.members:
            kept, data = member.home / "kept", member.home / "data"
            shutil.rmtree(data, ignore_errors=True)
            if for_the_last_time:
                kept.rename(data)
                continue
            subprocess.run(["cp", "--archive", "--sparse=always", kept, data], check=True)
            # Otherwise the kernel would write the copy during the scene, and delay its syncs.
            subprocess.run(["sync", *filter(Path.is_file, data.rglob("*"))], check=True)
