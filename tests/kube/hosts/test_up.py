"""`up` on hosts with a service: it changes what differs, or leaves the host as it was."""
import json
import os
import pathlib
import re

from rigs import lan
from rigs.harness import wait_for
from rigs.lan import DEFAULT, HOME

SERVICE_CIDR = "/apis/networking.k8s.io/v1/servicecidrs/kubernetes"


def starts(host):
    return host.log().count("systemd: starting")


def kept(host):
    path = pathlib.Path(host.disk, "flags.yaml")
    return path.read_text("utf-8") if path.exists() else None


def files(host):
    """With their sums, but for those that the running service writes."""
    return host.sh(f"""cd {HOME}; find . -type f ! -path './store/*' ! -path './backups/*' \\
        ! -name 'served*' ! -name 'cluster.json*' ! -name 'identity.json*' \\
        | sort | xargs md5sum""").splitlines()


def flag(host, name):
    """As the running API server has it."""
    return re.search(rf"(?m)^{name}[=: ]+(.*)", host.get("/flagz").decode())[1]


def take_port(host, port):
    """Returns the process that listens."""
    pid = host.sh(f"python3 -c 'import socket, time; s = socket.create_server((\"\", {port}));"
                  " time.sleep(600)' >/dev/null 2>&1 & echo $!").strip()
    wait_for(lambda: host.sh(f"ss -Hltn sport = {port}"))
    return pid


def killed_up(host, flags):
    """An `up` that is killed when it is about to restart the service."""
    host.sh(f"""mkdir -p fatal; real=$(command -v systemctl)
        printf '#!/bin/sh\\n[ $1 = restart ] && exec kill -9 $PPID\\nexec %s "$@"\\n' $real \\
          | install /dev/stdin fatal/systemctl
        PATH=$PWD/fatal:$PATH pintle-kube up {flags}; [ $? = 137 ]""")


class Server(lan.TestCase):
    maxDiff = None

    def test_flags_merge_and_only_a_difference_restarts(self):
        a = self.host("a")
        self.assertIn("create a cluster", a.up("--dry-run"))
        self.assertEqual((os.listdir(a.disk), starts(a)), ([], 0))
        line = ("--tls-san=api.example --enable=vxlan --service-cluster-ip-range=10.96.0.0/28"
                " --store-flag=--host-whitelist=a.example,b.example")
        a.up(line)
        before = files(a)
        self.assertIn("Nothing has to change", a.up(line))
        self.assertIn("restart the service",
                      a.up("--advertise-address=192.0.2.77 --tls-san=more.example --dry-run"))
        for flags, reason in [("--store-flag=--no-such=1", "not defined: -no-such"),
                              ("--store-flag=--heartbeat-interval=9000", "election-timeout"),
                              ("--authorization-mode=Nobody", "is not supported"),
                              ("--controllers=none", "known controllers"),
                              ("--tls-cert-file=/none", "/none"),
                              ("--service-cluster-ip-range=10.96.0.0/2", "wider than /8"),
                              ("--cluster-cidr=192.0.0.0/16 --change-cluster", "the host a"),
                              ("--unset=no-such", "there is no flag")]:
            with self.subTest(flags):
                self.assertIn(reason, a.up(flags, status=1))
        for cidr, reason in [("10.0.0.0/8", "its pods"), ("192.0.0.0/16", "cut the cluster off")]:
            status, answer = a.api.call("POST", os.path.dirname(SERVICE_CIDR),
                                        {"metadata": {"name": "more"}, "spec": {"cidrs": [cidr]}})
            self.assertEqual(status, 403)
            self.assertIn(reason, answer["message"])
        self.assertEqual((files(a), starts(a)), (before, 1))

        a.up("--store-flag=--max-txn-ops=200 --event-ttl=2h"
             " --service-cluster-ip-range=10.96.0.0/16")
        self.assertIn("- --host-whitelist=a.example,b.example\n", kept(a))
        wait_for(lambda: a.get(SERVICE_CIDR)["spec"]["cidrs"] == ["10.96.0.0/16"])
        a.up("--unset=store-flag=--host-whitelist,event-ttl,tls-san"
             " --service-cluster-ip-range=172.21.0.0/16 --change-cluster")
        self.assertEqual(kept(a), "node: false\nstore-flag:\n- --max-txn-ops=200\n")
        self.assertEqual(json.loads(a.sh(f"cat {HOME}/cluster.json"))["names"], "")
        wait_for(lambda: a.get(SERVICE_CIDR)["spec"]["cidrs"] == ["172.21.0.0/16"])
        a.create(f"{DEFAULT}/services", "new", spec={"ports": [{"port": 80}]})
        self.assertRegex(a.get(f"{DEFAULT}/services/new")["spec"]["clusterIP"], r"^172\.21\.")
        path = f"{DEFAULT}/services/kubernetes"
        self.assertEqual(a.api.ok("PUT", path, a.get(path))["spec"]["clusterIP"], "10.96.0.1")

    def test_a_failed_start_is_taken_back(self):
        a = self.host("a")
        a.sh(f"mkdir -p disk/lost+found; mount --mkdir --bind disk {HOME}/store")
        for port in 2380, 6443:
            listener = take_port(a, port)
            self.assertRegex(a.up(status=1),
                             rf"(?is)the server has failed.*{port}.*in use.*as it was")
            self.assertEqual(a.sh(f"cd {HOME}; find . -type f ! -name up.lock; ls -A store"),
                             "lost+found\n")
            self.assertEqual(a.systemctl("is-enabled", None), "disabled")
            self.assertIn(a.systemctl("is-active", None), ("inactive", "failed"))
            a.sh(f"kill {listener}")
        a.up("--cluster-domain=other.example --service-cluster-ip-range=172.21.0.0/16")
        wait_for(lambda: a.get(SERVICE_CIDR).get("spec") == {"cidrs": ["172.21.0.0/16"]})
        self.assertTrue(os.path.exists(f"{a.disk}/authority/encryption.yaml"))
        a.write("kept")
        before = kept(a)
        take_port(a, 7443)
        self.assertRegex(a.up("--secure-port=7443 --v=1", status=1), "(?s)7443.*as it was")
        self.assertEqual((kept(a), a.systemctl("is-active"), a.has("kept")),
                         (before, "active", True))

    def test_a_killed_up_is_completed_or_taken_back(self):
        a, = self.cluster("a")
        killed_up(a, "--event-ttl=2h")
        self.assertEqual(flag(a, "event-ttl"), "1h0m0s")
        a.up("--event-ttl=2h")
        self.assertEqual(flag(a, "event-ttl"), "2h0m0s")
        before = kept(a)
        take_port(a, 7443)
        killed_up(a, "--secure-port=7443")
        a.systemctl("restart", None)
        wait_for(lambda: a.get(DEFAULT), pause_max_s=0.5)
        self.assertEqual(kept(a), before)

    def test_a_join_is_repeated_without_a_restart_and_a_failed_one_frees_the_name(self):
        a, b = self.host("a"), self.host("b")
        a.up()
        token = a.invite("--server")
        self.assertIn("the cluster has 10.244.0.0/16",
                      b.up(f"{token} --cluster-cidr=10.50.0.0/16", status=1))
        self.assertEqual(b.sh(f"find {HOME} -type f ! -name up.lock"), "")
        b.up(token)
        self.assertIn("Nothing has to change", b.up(token))
        self.assertEqual(starts(b), 1)

    def test_flags_of_a_release_and_of_a_person_are_read_as_typed(self):
        a = self.host("a")
        pathlib.Path(a.disk, "flags.yaml").write_text(
            "store-flag:\n- --host-whitelist=a.example\n- b.example\n", "utf-8")
        pathlib.Path(self.folder, "own.yaml").write_text(
            "external-hostname: 1.10\n---\nallow-privileged: no\n", "utf-8")
        a.up(f"--config={self.folder}/own.yaml")
        self.assertEqual(
            [flag(a, name) for name in ("external-hostname", "allow-privileged", "store-flag")],
            ["1.10", "false", "[--host-whitelist=a.example,b.example]"])
        with open(f"{a.disk}/flags.yaml", "a", encoding="utf-8") as saved:
            saved.write("---\nevent-ttl: 7h\n")
        a.kube(f"backup {self.folder}/backup")
        self.assertIn(b'"event-ttl":"7h"', pathlib.Path(self.folder, "backup").read_bytes())


@lan.soak
class Nodes(lan.TestCase):

    def test_a_node_has_to_report_with_its_flags(self):
        a, d = self.host("a"), self.host("d", pods=True)
        a.up()
        token = a.invite()
        listener = take_port(d, 10250)
        self.assertRegex(d.up(token, status=1), "(?s)the node has failed.*10250.*as it was")
        self.assertEqual(d.sh(f"find {HOME} -type f ! -name up.lock; nft list tables"), "")
        self.assertEqual(a.call("GET", "/api/v1/nodes/d")[0], 404)
        d.sh(f"kill {listener}")
        d.up(f"{token} --node-flag=--max-pods=200")
        self.assertIn("Nothing has to change", d.up(token))
        before, n_starts = kept(d), starts(d)
        self.assertIn("unknown flag: --max-pod", d.up("--node-flag=--max-pod=200", status=1))
        self.assertEqual((kept(d), starts(d)), (before, n_starts))
        take_port(d, 9999)
        self.assertIn("9999", d.up("--node-flag=--healthz-port=9999", status=1))
        self.assertEqual(kept(d), before)
        a.await_heartbeat("d")
        d.up("--node-flag=--node-labels=x=1,y=2")

        def node():
            return a.get("/api/v1/nodes/d")

        self.assertEqual(node()["status"]["capacity"]["pods"], "200")
        d.up("--unset=node-flag=--max-pods")
        wait_for(lambda: node()["status"]["capacity"]["pods"] == "110")

    def test_a_node_without_its_runtime_founds_nothing(self):
        a = self.host("a", pods=True)
        self.assertRegex(a.up("--node-flag=--container-runtime-endpoint=unix:///none", status=1),
                         "(?s)waits for the container runtime.*/none.*as it was")
        self.assertEqual(a.sh(f"find {HOME} -type f ! -name up.lock"), "")

    def test_a_server_starts_although_its_node_cannot(self):
        a, = self.cluster("a", pods=True)
        a.systemctl("stop")
        listener = take_port(a, 10248)
        self.assertRegex(a.up(status=1), "(?s)the node has failed.*10248.*keeps trying")
        self.assertTrue(a.get(DEFAULT))
        a.sh(f"kill {listener}")
        n_starts = starts(a)
        a.up()
        self.assertEqual(starts(a), n_starts)

    def test_a_server_that_fails_to_join_leaves_no_member(self):
        a, b = self.host("a"), self.host("b")
        a.up()
        token = a.invite("--server")
        listener = take_port(b, 6443)
        self.assertRegex(b.up(token, status=1), "(?s)6443.*as it was")
        self.assertEqual([row["name"] for row in a.status()["hosts"]], ["a"])
        b.sh(f"kill {listener}")
        b.up(token)


if __name__ == "__main__":
    lan.main(pods="PINTLE_SOAK" in os.environ)
