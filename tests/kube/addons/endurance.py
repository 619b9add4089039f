"""PostgreSQL on five hosts under random faults. endurance_judge.py states what must hold.

PINTLE_MINUTES is the time for faults, by default 90, and PINTLE_SEED repeats their order. Each
round creates a Deployment with a Service and a policy, causes one fault, deletes them meanwhile,
mends the fault and waits for rest. A power cut loses the unsynced writes of its hosts.
"""
import contextlib
import json
import os
import pathlib
import re
import signal
import sys
import time

import addon
import endurance_judge as judge
from rigs import lan
import test_patroni as patroni
from rigs import workloads
from fixtures import SEED
from rigs.harness import wait_for
from rigs.node_host import DEFAULT

MINUTES = float(os.environ.get("PINTLE_MINUTES", 90))
REST_S = 600  # a container that has ended often waits five minutes for its next start
SLOWLY = dict(seconds=REST_S, despite=(AssertionError, KeyError), pause_max_s=2)
DISK_MB = 16384  # of each host; only what is written takes room
ROWS = 5  # from each writer after a fault
ROLES = "up", "server", "node", "pod-dns"
APPS = "/apis/apps/v1/namespaces/default"
# Its list of confirmed rows is outside the cluster, and survives it.
WRITER = f"""exec python3 -u - <<'END'
import itertools, os, time, psycopg2
confirmed = os.open("/confirmed/" + os.environ["NODE"], os.O_WRONLY | os.O_APPEND | os.O_CREAT)
cursor, prefix = None, os.urandom(5).hex()
for number in itertools.count():
    time.sleep(0.25)
    try:
        if not cursor:
            connection = psycopg2.connect("{patroni.LOGIN} keepalives_idle=1 keepalives_interval=1")
            connection.autocommit, cursor = True, connection.cursor()
        row = "%s.%d" % (prefix, number)
        cursor.execute("insert into rows values (%s)", [row])
        os.write(confirmed, row.encode() + b"\\n")
    except psycopg2.Error:
        cursor = None
END"""
# Without these, a former primary that cannot rewind would wait for an operator.
REWIND = "use_pg_rewind: true"
CLONE_AGAIN = "".join(f"\n          remove_data_directory_on_{event}: true"
                      for event in ("rewind_failure", "diverged_timelines"))
LOSS = ("nft 'table ip blocked { chain loss { type filter hook prerouting priority -400; "
        "iifname eth0 numgen random mod 100 < 25 drop; }; }'")
COUNTS = {"rules": "nft list ruleset | tr , '\\n' | wc -l",  # with the elements of sets and maps
          "cgroups": "find /sys/fs/cgroup/memory/ -type d 2>/dev/null | grep -c . || "
                     "find /sys/fs/cgroup -type d | wc -l",
          "mounts": "wc -l </proc/self/mountinfo",
          "links": "ip -o link | wc -l",
          "processes": "ls -d /proc/[0-9]* | wc -l"}


def say(text):
    """unittest holds back the usual streams until the end."""
    print(time.strftime("%T"), text, file=sys.__stderr__, flush=True)


def programs_of(host):
    """The folder in /proc of each of Pintle's programs, by its role."""
    found = {}
    for folder in pathlib.Path(host.root, "proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            words = (folder / "cmdline").read_text("utf-8", "replace").split("\0")
            if words[1:] and words[1] in ROLES and "pintle-kube" in os.readlink(folder / "exe"):
                found[words[1]] = folder
    return found


def observe(hosts):
    """The fields `programs` and `sample` of a Round."""
    programs, sample = {}, {}
    for host in hosts:
        for measure, line in COUNTS.items():
            sample[host.name, "kernel", measure] = int(host.sh(line).split()[-1])
        for role, folder in programs_of(host).items():
            status = dict(re.findall(r"(\w+):\s+(\d+)", (folder / "status").read_text()))
            start = (folder / "stat").read_text().rpartition(")")[2].split()[19]
            programs[host.name, role] = folder.name, start
            sample[host.name, role, "KiB"] = int(status["RssAnon"]) + int(status["VmSwap"])
            sample[host.name, role, "threads"] = int(status["Threads"])
            sample[host.name, role, "descriptors"] = len(os.listdir(folder / "fd"))
    return programs, sample


def kill(host, target):
    pids = programs_of(host)[target].name if target in ROLES else f"$(pidof {target})"
    # Some of PostgreSQL's processes may have ended by themselves.
    host.sh(f'pids="{pids}"; [ -n "$pids" ] && {{ kill -KILL $pids || true; }}')


def cause(fault, hosts):
    """Returns the function that mends it."""
    first = hosts[0]
    if fault.kind in ("power cut", "double power cut"):
        lan.at_once(lambda host: host.power_cut(commits_journal=fault.seconds % 2 == 0), hosts)
        return lambda: lan.at_once(lan.Host.power_on, hosts)
    if fault.kind == "isolation":
        first.cut()
        return first.mend
    {"kill": lambda: kill(first, fault.target),
     "restart": lambda: first.systemctl("restart"),
     "broken link": lambda: first.block(hosts[1]),
     "packet loss": lambda: first.sh(LOSS)}[fault.kind]()
    return (lambda: None) if fault.kind in judge.ENDS_PROGRAMS else first.unblock


class Endurance(addon.TestCase):
    images = patroni.Patroni.images

    def sql(self, query, service="db"):
        return self.server.kubectl(
            f"exec daemonset/writer -- {patroni.BIN}/psql '{patroni.LOGIN} host={service}' "
            f"-Atc '{query}'").split()

    def confirmed(self):
        return {path.name: path.read_text("ascii").split() for path in self.lists.iterdir()}

    def lost(self, service="db"):
        confirmed = frozenset().union(*self.confirmed().values())
        return confirmed - set(wait_for(lambda: ["", *self.sql("select * from rows", service)],
                                        f"the rows of {service}", **SLOWLY))

    def start_database(self):
        self.lists = pathlib.Path(self.folder, "confirmed")
        self.lists.mkdir()
        manifest = pathlib.Path(addon.FOLDER, "patroni.yaml").read_text("utf-8")
        self.assertIn(REWIND, manifest)
        self.apply(self.server, manifest.replace(REWIND, REWIND + CLONE_AGAIN))
        node = {"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}
        container = patroni.CLIENT | {
            "env": [*patroni.CLIENT["env"], node],
            "volumeMounts": [{"name": "lists", "mountPath": "/confirmed"}]}
        spec = workloads.pod_spec(WRITER, container, volumes=[
            {"name": "lists", "hostPath": {"path": str(self.lists)}}])
        self.create(f"{APPS}/daemonsets", "writer", spec)
        wait_for(self.is_at_rest, "the database", **SLOWLY)
        wait_for(lambda: self.sql("create table if not exists rows (name text primary key)"),
                 "the table", **SLOWLY)

    def create(self, path, name, pod, **spec):
        labels = {"app": name}
        self.server.create(path, name, spec=spec | {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod}})

    def start_passers_by(self, name):
        """Returns the paths of their objects. Each host gets one pod."""
        pod = workloads.pod_spec(topologySpreadConstraints=[{
            "maxSkew": 1, "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {"matchLabels": {"app": name}}}])
        self.create(f"{APPS}/deployments", name, pod, replicas=len(self.hosts))
        self.server.create(f"{DEFAULT}/services", name,
                           spec={"selector": {"app": name}, "ports": [{"port": 80}]})
        workloads.policy(self.server, name, podSelector={"matchLabels": {"app": name}},
                         ingress=[{"from": [{"podSelector": {}}]}])
        wait_for(lambda: len(self.server.ready(f"{DEFAULT}/pods?labelSelector=app%3D{name}"))
                 == len(self.hosts), f"the pods of {name}", **SLOWLY)
        return [f"{path}/{name}" for path in (
            f"{APPS}/deployments", f"{DEFAULT}/services", workloads.POLICIES.format("default"))]

    def delete(self, paths):
        return all(self.server.call("DELETE", path)[0] in (200, 202, 404) for path in paths)

    def is_at_rest(self):
        pods = [pod["metadata"]["name"] for pod in self.server.get(f"{DEFAULT}/pods")["items"]]
        self.assertEqual(self.server.ready(f"{DEFAULT}/pods"), sorted(pods))
        self.assertEqual(len(pods), len(self.hosts) + 2, pods)
        notes = self.server.get(f"{DEFAULT}/endpoints/db-sync")["metadata"]["annotations"]
        self.assertTrue(notes["sync_standby"])
        self.assertEqual(self.server.voters(), list(judge.SERVERS))
        self.assertEqual(self.server.faults(), [])
        for host in self.hosts:
            absent = {"server"} if host.name in judge.WORKERS else set()
            self.assertEqual(programs_of(host).keys(), set(ROLES) - absent, host.name)
        return True

    def await_commits(self):
        """How many rows each writer has had confirmed since the call."""
        before, commits = self.confirmed(), {}

        def all_commit():
            commits.update({name: len(rows) - len(before.get(name, ()))
                            for name, rows in self.confirmed().items()})
            return all(commits.get(host.name, 0) >= ROWS for host in self.hosts)

        with contextlib.suppress(AssertionError):  # the judge names the writers that are stuck
            wait_for(all_commit, "commits", **SLOWLY)
        return commits

    def play(self, number, fault):
        paths = self.start_passers_by(f"passing-{number}")
        say(f"round {number}: {fault}")
        mend = cause(fault, [host for name in fault.hosts for host in self.hosts
                             if host.name == name])
        end = time.monotonic() + fault.seconds
        self.delete(paths)  # without a majority this fails
        time.sleep(max(end - time.monotonic(), 0))
        mend()
        wait_for(lambda: self.delete(paths), "the deletions", **SLOWLY)
        wait_for(self.is_at_rest, "rest", **SLOWLY)
        commits = self.await_commits()
        wait_for(self.is_at_rest, "rest after the commits", **SLOWLY)  # a kill may show only now
        return judge.Round(fault, self.lost(), commits, *observe(self.hosts))

    def show_state(self):
        for line in "get pods -o wide", "logs --prefix --tail=60 -l app=db":
            print(self.server.kubectl(f"--request-timeout=5s {line} 2>&1", None), file=sys.stderr)

    def test_the_database_endures(self):
        say(f"PINTLE_SEED={SEED}")
        self.server = self.cluster(judge.SERVERS, judge.WORKERS, pods=True, disk_mb=DISK_MB)[0]
        self.addCleanup(self.show_state)
        self.start_database()
        programs, samples = observe(self.hosts)[0], []
        end = time.monotonic() + MINUTES * 60
        for number, fault in enumerate(judge.faults(SEED), 1):
            this = self.play(number, fault)
            say(json.dumps({" ".join(key): value for key, value in this.sample.items()}))
            self.assertEqual(judge.judge_round(programs, this), [], fault)
            programs = this.programs
            samples.append(this.sample)
            if time.monotonic() > end:
                break
        wait_for(lambda: not self.lost("db-replicas"), "all rows in the standby", **SLOWLY)
        say(f"{len(samples)} faults, and none of "
            f"{sum(map(len, self.confirmed().values())):,} confirmed rows is lost")
        if len(samples) < judge.ROUNDS_MIN:
            self.skipTest(f"growth is judged only after {judge.ROUNDS_MIN} faults")
        for key, (early, late) in sorted(judge.medians(samples).items()):
            say(f"{' '.join(key)}: {early:g}, then {late:g}")
        self.assertEqual(judge.judge_growth(samples), [])


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # the hosts are cleaned up
    addon.main()
