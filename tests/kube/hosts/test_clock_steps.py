"""What is issued or scheduled by the clock goes on after a step in either direction."""
import time

from rigs import lan
from rigs.harness import wait_for
from rigs.lan import DAY_S, DEFAULT, YEAR_S
from rigs.workloads import pod_spec

BATCH = "/apis/batch/v1/namespaces/default"
RESTART = "the controllers start over"


def start_pod(server, name, script="exec sleep 9999", **spec):
    server.create(f"{DEFAULT}/pods", name, spec=pod_spec(script, **spec))
    wait_for(lambda: name in server.ready(f"{DEFAULT}/pods"), name, pause_max_s=0.5)


def year_at(ahead_s):
    return time.gmtime(time.time() + ahead_s).tm_year


class Steps(lan.TestCase):

    def test_tokens_follow_the_servers_clock_and_the_nodes(self):
        a, w = self.cluster("a", "w", ahead_s=0)
        start_pod(a, "web")

        def token():
            return w.sh("cat /var/lib/kubelet/pods/*/volumes/*projected/*/token")

        def is_accepted():
            review = a.call("POST", "/apis/authentication.k8s.io/v1/tokenreviews",
                            {"spec": {"token": token()}})
            return review[0] == 201 and review[1]["status"].get("authenticated")

        for hosts, ahead_s in ([a], -DAY_S), ([a, w], 60 - int(time.time())), ([a, w], 0):
            old = token()
            for host in hosts:
                host.set_clock(ahead_s)
            wait_for(lambda: token() != old and is_accepted(), "a new token", pause_max_s=0.5)
        a.await_health()

    def test_a_deadline_and_the_rotation_of_logs_outlast_a_step_back(self):
        a, = self.cluster("a", pods=True, ahead_s=0, flags=(
            f"{lan.NODE_FLAGS} --node-flag=--container-log-max-size=1Ki "
            "--node-flag=--container-log-max-files=2"))
        start_pod(a, "talker", "while sleep 1; do seq 100; done")

        def old_logs():
            return a.sh("ls /var/log/pods/*talker*/main | grep log.2", None).split()

        wait_for(old_logs, "a rotation", pause_max_s=0.5)
        start_pod(a, "brief", activeDeadlineSeconds=25)
        a.set_clock(-20 * YEAR_S)
        wait_for(lambda: a.get(f"{DEFAULT}/pods/brief")["status"].get("reason")
                 == "DeadlineExceeded", "the deadline", pause_max_s=0.5)
        newest = max(old_logs())
        wait_for(lambda: newest not in old_logs(), "a later rotation", pause_max_s=0.5)

    def test_schedules_and_deletions_go_on(self):
        a, = self.cluster("a", ahead_s=5 * YEAR_S)
        template = {"spec": {"template": {"spec": pod_spec(restartPolicy="Never")}}}
        for name, schedule in ("often", "@every 2s"), ("rare", "@every 24h"):
            a.create(f"{BATCH}/cronjobs", name,
                     spec={"schedule": schedule, "jobTemplate": template})

        def last_year(name):
            return int(a.get(f"{BATCH}/cronjobs/{name}")["status"].get("lastScheduleTime", "0")[:4])

        wait_for(lambda: last_year("often"), "a first run", pause_max_s=0.5)
        a.create("/api/v1/namespaces", "old")
        a.call("DELETE", "/api/v1/namespaces/old")
        a.set_clock(0)
        wait_for(lambda: last_year("often") <= year_at(0), "a run", pause_max_s=0.5)
        wait_for(lambda: a.call("GET", "/api/v1/namespaces/old")[0] == 404, "the deletion")
        self.assertEqual(last_year("rare"), 0)
        a.set_clock(6 * YEAR_S)
        wait_for(lambda: last_year("rare"), "the missed run", pause_max_s=0.5)
        jobs = [job["metadata"]["name"] for job in a.get(f"{BATCH}/jobs")["items"]]
        self.assertEqual(sum(name.startswith("rare") for name in jobs), 1)
        self.assertEqual(a.log().count(RESTART), 2)

        a.set_clock(60 - int(time.time()))  # an unset clock must not run the older CronJobs
        wait_for(lambda: a.log().count(RESTART) == 3, "the step")
        wait_for(lambda: a.call("POST", f"{BATCH}/cronjobs", {
            "metadata": {"name": "witness"},
            "spec": {"schedule": "@every 8s", "jobTemplate": template}})[0] == 201, "the API")
        wait_for(lambda: last_year("witness") == 1970, "the witness", pause_max_s=0.5)
        self.assertNotEqual(last_year("often"), 1970)

    def test_a_toleration_is_neither_cut_short_nor_endless(self):
        a, = self.cluster("a", ahead_s=0)
        a.create("/api/v1/nodes", "n", spec={"taints": [{"key": "k", "effect": "NoExecute"}]})

        def add(name, seconds):
            a.create(f"{DEFAULT}/pods", name, spec=pod_spec(nodeName="n", tolerations=[
                {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds}]))

        def is_evicted(name):
            return "deletionTimestamp" in a.get(f"{DEFAULT}/pods/{name}")["metadata"]

        add("patient", 3600)
        for name, ahead_s in ("forward", DAY_S), ("back", 0):
            add(name, 6)
            add(f"{name}-witness", 1)  # its eviction shows that the others' times are running
            wait_for(lambda: is_evicted(f"{name}-witness"), "the witness")
            a.set_clock(ahead_s)
            wait_for(lambda: is_evicted(name), name, pause_max_s=0.5)
        self.assertFalse(is_evicted("patient"))
        self.assertEqual(a.log().count(RESTART), 2)


if __name__ == "__main__":
    lan.main(pods=True)
