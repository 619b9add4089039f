"""Samples each member's signals of health once a second, as probes and operators ask for them."""
import concurrent.futures
import functools
import itertools
import subprocess
import threading
import time
from collections.abc import Callable

from . import lab
from .callers import Program, ask
from .mild_rows import Stage
from .verdicts import GATES, LIVENESS, NO_ANSWER, PROBE_S, READ, RESCUE, Sample

RESCUE_S = 5  # the default timeout of etcdctl's commands
COMMAND_TICKS = 3  # a process costs more than a request, so commands run only in each third tick


class Signals:
    def __init__(self, stage: Stage, go_client: str, commands: dict[str, str]) -> None:
        """`commands` has the paths of pintlectl and, unless it is skipped, of etcdctl."""
        self.stage, self.commands = stage, commands
        go = Program([go_client, "calls"], [stage.members[0].url], stage.lab.home / "probes.log")
        self.requests: dict[str, Callable[[lab.Member], str]] = {
            **{page: functools.partial(ask, path=page, seconds=PROBE_S)
               for page in LIVENESS + GATES if page.startswith("/")},
            READ: lambda member: ask(member, "/v3/kv/range", PROBE_S, {"key": "AA=="}),
            "gRPC health": lambda member: go("health", member.url, PROBE_S),
            "Status": lambda member: go("status", member.url, PROBE_S),
            "Snapshot": lambda member: go("snapshot", member.url, RESCUE_S),
            "JSON Status": lambda member: ask(member, "/v3/maintenance/status", RESCUE_S, {})}
        self.samples: list[concurrent.futures.Future[Sample]] = []
        self.ending = threading.Event()
        self.ticker = lab.spawn(self.tick)

    def tick(self) -> None:
        start = time.monotonic()
        for tick in itertools.count():
            phase, survivor = self.stage.phase, self.stage.survivor
            self.samples += [
                lab.spawn(self.sample, signal, member, phase, tick)
                for member in self.stage.members
                for signal in (READ, *LIVENESS, *GATES, *(RESCUE if member is survivor else ()))
                if signal in self.requests
                or (signal.split()[0] in self.commands and tick % COMMAND_TICKS == 0)]
            if self.ending.wait(start + tick + 1 - time.monotonic()):
                return

    def run(self, signal: str, member: lab.Member, tick: int) -> str:
        program, *words = signal.split()
        seconds = RESCUE_S if signal in RESCUE else PROBE_S
        if "save" in words:
            words.append(str(self.stage.lab.home / f"{tick}.db"))
        try:
            done = subprocess.run([self.commands[program], f"--endpoints={member.url}", *words],
                                  env=lab.environment(), capture_output=True, text=True,
                                  timeout=seconds)
        except subprocess.TimeoutExpired:
            return f"{NO_ANSWER} in {seconds} s"
        return f"status {done.returncode}: {done.stderr[-300:]}" if done.returncode else ""

    def sample(self, signal: str, member: lab.Member, phase: str, tick: int) -> Sample:
        process = member.should_run and member.process.pid
        request = self.requests.get(signal)
        error = request(member) if request else self.run(signal, member, tick)
        is_same = member.should_run and member.process.pid == process
        return Sample(signal, member.name, phase, tick, process if is_same else 0, error)

    def finish(self) -> list[Sample]:
        self.ending.set()
        self.ticker.result()
        return [sample.result() for sample in self.samples]
