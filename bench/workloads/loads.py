"""Runs the rows that etcd's Go client or etcd's `benchmark` drives."""
import json
import re
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from store.servers import DIE_WITH_PARENT, Failure

from .clusters import Cluster, environment
from .meter import COMMIT_S, Meter, written_bytes, written_in_the_end
from .report import DELAY, WRITTEN, Sample
from .rows import LARGE_GET, SIZE, At, Load, Tool
from .sizes import Draw

CONNECTIONS = 16  # further clients share them
FILL_CLIENTS = 32


@dataclass(frozen=True)
class Trial:
    """One row on one subject."""
    cluster: Cluster
    meter: Meter
    tools: Path  # the folder of the Go programs
    draw: Draw
    seconds: float


def run_client(trial: Trial, load: Load) -> dict[str, Any]:
    """The result of bench/goclient, whose first lines describe the dialogue."""
    cluster, draw, places = trial.cluster, trial.draw, trial.cluster.places()
    settings = {
        "load": load.name, "endpoints": places[load.at],
        "watched": places[load.watched_at or load.at], "keys": str(cluster.keys or ""),
        "clients": load.clients, "connections": 1 if load.rate else CONNECTIONS,
        "watchers": load.watchers, "rate": load.rate, "size": draw.size(load.size),
        "count": load.count if load.watchers else draw.count(load.count), "seed": draw.seed(),
        "prefix": draw.prefix(), "warmUp": load.warm_up * trial.seconds,
        "seconds": load.length * trial.seconds, "data": cluster.data}
    with subprocess.Popen([*DIE_WITH_PARENT, trial.tools / "goclient", json.dumps(settings)],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, bufsize=1, env=environment()) as client:
        def answer(is_after_pause: bool, start: str) -> str:
            assert client.stdin and client.stdout
            client.stdin.write("\n" * is_after_pause)
            if not (line := client.stdout.readline()).startswith(start):
                raise Failure(f"the client has stopped: {line.strip()}")
            return line

        try:
            answer(False, "ready")
            written = written_bytes(cluster)
            with trial.meter.profiling(), trial.meter.measuring(client.pid):
                answer(True, "done")
                if load.shows_written:
                    written = written_in_the_end(cluster) - written
            return dict(json.loads(answer(True, "{")), written=written)
        finally:
            client.kill()


def fill(trial: Trial) -> None:
    cluster, shape, draw = trial.cluster, trial.cluster.shape, trial.draw
    cluster.data = {"prefix": draw.prefix(), "objects": draw.count(shape.objects),
                    "updates": draw.count(shape.updates), "large": shape.large,
                    "large_size": draw.size(LARGE_GET)}
    result = run_client(trial, Load("fill", FILL_CLIENTS, size=shape.size, warm_up=0))
    if result["failed"]:
        raise Failure(f"{result['failed']} calls have failed to fill the store: {result['error']}")
    cluster.data = result["data"]
    time.sleep(COMMIT_S if cluster.subject.is_pintle else COMMIT_S / 5)  # etcd takes 0.1 s


def run_load(trial: Trial, load: Load) -> Sample:
    result, meter = run_client(trial, load), trial.meter
    figures = {}
    if load.shows_delay:
        figures[DELAY] = result["delay_p99_ms"]
    if load.shows_written:
        figures[WRITTEN] = result["written"] / result["bytes_put"]
    is_paced = load.rate or load.has_own_pace
    return Sample(result["operations"], None if is_paced else result["operations"] / meter.seconds,
                  meter.server_s, meter.others_s, result["failed"], result["error"], figures)


def read_tool_report(output: str) -> tuple[float, int, str]:
    """The rate of the last summary, the failed requests of all, and their first error."""
    rates = re.findall(r"Requests/sec:\s+([\d.]+)", output)
    errors = re.findall(r"(?m)^  \[(\d+)\]\t(.*)", output)
    if not rates and not errors:
        raise Failure(f"the tool has printed no summary: {output[-1000:]}")
    return (float(rates[-1]) if rates else 0, sum(int(count) for count, _ in errors),
            errors[0][1] if errors else "")


def run_tool(trial: Trial, tool: Tool) -> Sample:
    """The rate is the tool's own. The CPU time includes the opening of its connections."""
    cluster, meter = trial.cluster, trial.meter
    total = max(1, trial.draw.size(tool.total * trial.seconds))
    values = {"SIZE": str(trial.draw.size(SIZE)), "KEY": cluster.data["key"]}
    command = [*DIE_WITH_PARENT, str(trial.tools / "benchmark"),
               *(values.get(word, word) for word in tool.words.split()), str(total),
               f"--endpoints={','.join(cluster.places()[At.ALL])}"]
    before = cluster.revision()
    with meter.profiling(), meter.measuring():
        done = subprocess.run(command, capture_output=True, text=True, env=environment())
    if done.returncode:
        raise Failure(f"the tool has ended with {done.returncode}: {done.stderr[-1000:]}")
    rate, failed, error = read_tool_report(done.stdout)
    if not failed and (made := cluster.revision() - before) != total * tool.revisions_each:
        raise Failure(f"{total} requests of the tool have made {made} revisions")
    return Sample((total - failed) * tool.operations_each, rate, meter.server_s, meter.others_s,
                  failed, error)
