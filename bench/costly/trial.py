"""Plays the scenes of one data set with one subject, and measures each beside a bystander."""
import dataclasses
import math
import subprocess
import tempfile
import time
from collections.abc import Callable, Collection, Iterator
from http.client import HTTPException
from pathlib import Path

from costly import gauges
from costly.cluster import Cluster, cpu_ms
from costly.outcome import CALLS, Outcome
from costly.scenes import QUIET, Action, DataSet, Scene
from costly.stage import Stage
from store.servers import Failure, Subject

# Logins are not the subject, so they are made as cheap as they can be.
FLAGS = ["--bcrypt-cost=4"]
BYSTANDER_CALLS_PER_MS = 0.3  # at most


def failure_of(step: Callable[[], object]) -> str:
    try:
        step()
    except (Failure, subprocess.SubprocessError, OSError, HTTPException) as error:
        return str(error)
    return ""


@dataclasses.dataclass
class Trial:
    subject: Subject
    call_cpu_ms: float = 0  # what one call of the bystander costs the members
    bystander_cores: float = 0  # what all its calls cost them
    awaits_commits: bool = True

    def calibrate(self) -> Outcome:
        """Finds the bystander's costs on a quiet cluster."""
        self.call_cpu_ms, self.bystander_cores = 0, math.inf
        quiet = dict(self.run(QUIET, 1, ["quiet"]))["quiet"]
        if quiet.failure or quiet.bystander_failures:
            raise Failure(f"the quiet run has failed: {quiet.failure or quiet.complaint}")
        self.call_cpu_ms = quiet.cpu_ms / max(quiet.bystander_calls, 1)
        self.bystander_cores = self.call_cpu_ms * BYSTANDER_CALLS_PER_MS
        return quiet

    def measure(self, stage: Stage, action: Action, writes: bool, outcome: Outcome) -> None:
        members = stage.cluster.members
        term = stage.catch_up()
        stage.cluster.await_calm()
        pages = [gauges.scrape(member) for member in members]
        bystander = stage.launch("bystander")
        bystander.first_line()
        cpu_before = [cpu_ms(member) for member in members]

        def settle() -> None:
            stage.catch_up()
            if writes and self.awaits_commits:
                gauges.await_commits(stage.cluster.living())
            stage.cluster.await_calm(self.bystander_cores)

        with gauges.sampling_memory(members) as rises:
            began = time.monotonic()
            outcome.failure = failure_of(action)
            outcome.seconds = time.monotonic() - began
            unsettled = failure_of(settle)
        outcome.failure = outcome.failure or unsettled
        bystander.interrupt()
        seen = bystander.finish()
        used_ms = sum(max(cpu_ms(member) - before, 0)
                      for member, before in zip(members, cpu_before))
        outcome.cpu_ms = max(used_ms - seen["calls"] * self.call_cpu_ms, 0)
        outcome.extra_mib = max(rises)
        outcome.wait_ms = {call: seen[f"{call}_ms"] for call in CALLS}
        outcome.bystander_calls = int(seen["calls"])
        outcome.bystander_failures = int(seen["failed"])
        outcome.lost_leases = int(seen["lost"])
        outcome.complaint = bystander.complaint
        for member, page in zip(members, pages):
            for loop, turn_ms in gauges.longest_turns_ms(page, gauges.scrape(member)).items():
                outcome.turn_ms[loop] = max(outcome.turn_ms.get(loop, 0), turn_ms)
        outcome.measured = True
        outcome.elections = max(stage.catch_up() - term, 0)

    def play(self, stage: Stage, scene: Scene) -> Outcome:
        outcome = Outcome(stage.count, measured=False)
        lives = {}

        def steps() -> None:
            stage.open()
            stage.catch_up()
            lives.update({member: gauges.incarnation(member) for member in stage.cluster.members})
            self.measure(stage, scene.prepare(stage), scene.writes, outcome)

        with stage.clients:
            failure = failure_of(steps)
        outcome.failure = outcome.failure or failure
        outcome.dead_members = sum(gauges.incarnation(member) != life
                                   for member, life in lives.items())
        return outcome

    def run(self, data: DataSet, size: int,
            names: Collection[str]) -> Iterator[tuple[str, Outcome]]:
        """Yields an outcome for each scene of the data set that is named, even if it fails."""
        shared, *apart = ([scene for scene in group if scene.name in names]
                          for group in (data.shared, *data.apart))
        apart = [group for group in apart if group]
        subject = dataclasses.replace(self.subject, command=self.subject.command + FLAGS)
        with (tempfile.TemporaryDirectory("", "compare-", subject.directory) as home,
              Cluster(subject, Path(home)) as cluster):
            stage = Stage(cluster, data.count(size))

            def load() -> None:
                with stage.clients:
                    stage.open()
                    stage.catch_up()
                    data.load(stage)

            def keep_data() -> None:
                """A store that lacks the last writes would replay them in each copy."""
                with stage.clients:
                    stage.open()
                    stage.launch("bystander").first_line()
                    stage.catch_up()
                    if self.awaits_commits:
                        gauges.await_commits(cluster.members)
                cluster.set_data_aside()

            failure = failure_of(load)
            for group in shared, *apart:
                if group is not shared and not failure:
                    failure = (failure_of(keep_data) if group is apart[0] else "") or failure_of(
                        lambda: cluster.restore_data(for_the_last_time=group is apart[-1]))
                for scene in group:
                    yield scene.name, (self.play(stage, scene) if not failure else Outcome(
                        stage.count, measured=False, failure=f"no data: {failure}"))
