"""Runs the rows that need no load: whole programs, a join, and an idle cluster."""
import base64
import hashlib
import json
import re
import shutil
import subprocess
import time
import zlib
from collections.abc import Callable, Sequence
from pathlib import Path

from store.servers import Failure

from .clusters import PATIENCE_S, Cluster, Subject, environment
from .loads import Trial
from .report import Sample
from .rows import Job

SUM_BYTES = 8  # at the end of each value of bench/goclient
SHA_BYTES = 32  # at the end of a snapshot


def require(condition: object, what: str) -> None:
    if not condition:
        raise Failure(what)


def has_programs_for(subject: Subject, job: Job) -> bool:
    if job in (Job.IDLE, Job.JOIN):
        return True
    return subject.ctl.exists() and (subject.utl.exists() or job not in (Job.STATUS, Job.RESTORE))


def output_of(command: Sequence[str | Path]) -> bytes:
    """It has no timeout, because Python would then poll for the exit."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, env=environment())
    require(not done.returncode, f"{Path(command[0]).name} has ended with {done.returncode}: "
                                 f"{done.stderr[-1000:].decode(errors='replace')}")
    return done.stdout


def repeat_program(trial: Trial, command: Sequence[str | Path],
                   check: Callable[[bytes], None]) -> Sample:
    """Runs it again and again. Its own CPU time counts as the store's does."""
    meter, runs = trial.meter, 0
    output_of([command[0], "version"])  # so that it is in the page cache
    with meter.profiling(with_new_programs=True):
        while not runs or meter.seconds < trial.seconds:
            with meter.measuring():
                output = output_of(command)
            check(output)
            runs += 1
    return Sample(runs, runs / meter.seconds, meter.server_s + meter.others_s)


def ctl(cluster: Cluster, *words: str | Path) -> list[str | Path]:
    keys = cluster.keys
    tls = [f"--cacert={keys}/ca.crt", f"--cert={keys}/app.crt", f"--key={keys}/app.key"]
    return [cluster.subject.ctl, f"--endpoints={cluster.leader().url}", *(tls if keys else []),
            f"--dial-timeout={PATIENCE_S}s", f"--command-timeout={PATIENCE_S}s", *words]


def check_value(key: bytes, value: bytes) -> None:
    require(value[-SUM_BYTES:] == b"%08x" % zlib.crc32(key + value[:-SUM_BYTES]),
            f"{key!r} has a wrong value of {len(value)} bytes")


def ctl_get(trial: Trial) -> Sample:
    key = trial.cluster.data["key"]
    return repeat_program(trial, ctl(trial.cluster, "get", key, "--print-value-only"),
                          lambda output: check_value(key.encode(), output.removesuffix(b"\n")))


def ctl_put(trial: Trial) -> Sample:
    cluster = trial.cluster
    value = output_of(ctl(cluster, "get", cluster.data["key"], "--print-value-only")).decode()
    before = cluster.revision()
    sample = repeat_program(trial, ctl(cluster, "put", trial.draw.prefix(), value),
                            lambda output: require(output == b"OK\n", f"put has said {output!r}"))
    require(cluster.revision() - before == sample.operations, "not each put has made one revision")
    return sample


def ctl_json(trial: Trial) -> Sample:
    data, checked = trial.cluster.data, set()

    def check(output: bytes) -> None:
        if (digest := zlib.crc32(output)) in checked:
            return
        pairs = json.loads(output)["kvs"]
        require(len(pairs) == data["objects"], f"got {len(pairs)} of {data['objects']} keys")
        for pair in pairs:
            check_value(base64.b64decode(pair["key"]), base64.b64decode(pair["value"]))
        checked.add(digest)

    return repeat_program(
        trial, ctl(trial.cluster, "get", f"{data['prefix']}pods/", "--prefix", "-w", "json"), check)


def least_bytes(cluster: Cluster) -> int:
    """A plain copy of the store is larger than this, whatever sizes were drawn."""
    return int(cluster.data["objects"]) * cluster.shape.size // 2


def save(trial: Trial) -> Sample:
    file = trial.cluster.home / "saved.db"

    def check(_: bytes) -> None:
        content = memoryview(file.read_bytes())
        file.unlink()
        require(len(content) > least_bytes(trial.cluster), "the snapshot is too short")
        require(hashlib.sha256(content[:-SHA_BYTES]).digest() == content[-SHA_BYTES:],
                "the snapshot has a wrong hash")

    return repeat_program(trial, ctl(trial.cluster, "snapshot", "save", file), check)


def snapshot_of(cluster: Cluster) -> Path:
    file = cluster.home / "snapshot.db"
    if not file.exists():
        output_of(ctl(cluster, "snapshot", "save", file))
    return file


def status(trial: Trial) -> Sample:
    cluster, data = trial.cluster, trial.cluster.data

    def check(output: bytes) -> None:
        found = json.loads(output)
        require(found["revision"] == data["revision"] + data["updates"]
                and found["totalKey"] >= data["objects"], f"the snapshot's status is {found}")

    return repeat_program(
        trial, [cluster.subject.utl, "snapshot", "status", snapshot_of(cluster), "-w", "json"],
        check)


def restore(trial: Trial) -> Sample:
    cluster, folder = trial.cluster, trial.cluster.home / "restored"

    def check(_: bytes) -> None:
        size = sum(file.stat().st_size for file in (folder / "member/snap").iterdir())
        shutil.rmtree(folder)
        require(size > least_bytes(cluster), "the restored store is too small")

    return repeat_program(trial, [cluster.subject.utl, "snapshot", "restore", snapshot_of(cluster),
                                  f"--data-dir={folder}"], check)


def idle(trial: Trial) -> Sample:
    with trial.meter.profiling(), trial.meter.measuring():
        time.sleep(trial.seconds)
    return Sample(trial.meter.seconds, None, trial.meter.server_s)


def join(trial: Trial) -> Sample:
    """From the addition of a learner until it serves all keys. Both members' CPU time counts."""
    cluster, meter, objects = trial.cluster, trial.meter, trial.cluster.data["objects"]
    leader, learner = cluster.leader(), cluster.add_member()

    def has_all_keys() -> bool:
        reply = cluster.call(learner, "kv/range", key="AA==", range_end="AA==", count_only=True,
                             serializable=True)
        return bool(int(reply.get("count", 0)) == objects)

    with meter.profiling(with_new_programs=True):
        with meter.measuring():
            cluster.call(leader, "cluster/member/add", peerURLs=[learner.peer_url], isLearner=True)
            cluster.start_member(learner, "existing")
            cluster.wait_until(has_all_keys, "the keys at the new member")
        rate = objects / meter.seconds
        with meter.measuring():
            cluster.await_calm()
    require(re.search(r"\netcd_network_snapshot_receive_success\S* [1-9]",
                      cluster.fetch(learner, "/metrics")), "the new member has got no snapshot")
    return Sample(objects, rate, meter.server_s)


JOBS: dict[Job, Callable[[Trial], Sample]] = {
    Job.IDLE: idle, Job.JOIN: join, Job.CTL_GET: ctl_get, Job.CTL_PUT: ctl_put,
    Job.CTL_JSON: ctl_json, Job.SAVE: save, Job.STATUS: status, Job.RESTORE: restore}
