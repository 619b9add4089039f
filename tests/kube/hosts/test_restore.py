#!/usr/bin/env python3
"""`restore` and `reset` off the manual's path: partitions, wrong clocks, damage and spare hosts."""
import http.client
import json
import os
import pathlib
import ssl
import subprocess
import time

from rigs import lan
from rigs.harness import PINTLE, wait_for
from rigs.node_host import DEFAULT


def record_of(host):
    return json.loads(pathlib.Path(host.disk, "cluster.json").read_text())


def await_one_cluster(*hosts):
    names = sorted(host.name for host in hosts)
    wait_for(lambda: all(host.voters() == names for host in hosts), "one cluster",
             despite=AssertionError, pause_max_s=1)


class Case(lan.TestCase):

    def backup(self, host):
        path = f"{self.folder}/cluster.backup"
        host.kube(f"backup {path}")
        return path


class OneServer(Case):

    def test_a_damaged_file_stops_nothing_and_a_whole_one_needs_no_force(self):
        a, = self.cluster("a")
        path = self.backup(a)
        a.write("later")
        whole, bad = pathlib.Path(path).read_bytes(), pathlib.Path(self.folder, "bad")
        wait_for(pathlib.Path(a.disk, "served").exists, "the supervisor's note of the write")
        files = sorted(os.listdir(a.disk) + os.listdir(f"{a.disk}/store"))
        for content in whole[:len(whole) // 2], whole[:99] + b"?!" + whole[101:], b"":
            bad.write_bytes(content)
            a.kube(f"restore --force {bad}", 1)
        a.kube(f"restore {self.folder}/absent", 1)
        self.assertEqual(sorted(os.listdir(a.disk) + os.listdir(f"{a.disk}/store")), files)
        self.assertEqual(a.log().count("this host is up"), 1)
        self.assertTrue(a.has("later"))
        self.assertIn("The former store is in", a.kube(f"restore {path}"))
        self.assertFalse(a.has("later"))

        def status_for(history, route):
            context = ssl._create_unverified_context()
            context.load_cert_chain(f"{a.disk}/pki/admin.crt", f"{a.disk}/pki/admin.key")
            connection = http.client.HTTPSConnection(a.address, 6443, context=context)
            self.addCleanup(connection.close)
            connection.request("GET", route, headers={"Pintle-History": history})
            return connection.getresponse().status

        history = record_of(a)["history"]
        self.assertEqual(history["ancestors"], ["0"])
        a.status()
        a.create("/apis/coordination.k8s.io/v1/namespaces/default/leases", "leader")
        self.assertTrue(record_of(a)["history"]["unwritten"])
        a.write("first")
        self.assertNotIn("unwritten", record_of(a)["history"])
        self.assertEqual(status_for(f"{history['epoch']}-{history['id']}", DEFAULT), 200)
        self.assertEqual(status_for("0", DEFAULT), 421)
        self.assertEqual(status_for("0", "/pintle/v1/status"), 200)

    def test_a_plain_snapshot_of_another_cluster_stops_nothing(self):
        a, other = self.host("a"), self.host("other")
        lan.at_once(lan.Host.up, (a, other))
        other.sh(f"cd {lan.HOME}; {PINTLE}ctl --endpoints=https://127.0.0.1:2379 "
                 "--cacert=authority/store-ca.crt --cert=pki/store.crt --key=pki/store.key "
                 f"--dial-timeout=30s snapshot save {self.folder}/other.db")
        self.assertIn("another cluster", a.kube(f"restore --force {self.folder}/other.db", 1))
        a.write("served")
        self.assertEqual(a.log().count("this host is up"), 1)

    def test_a_copy_has_the_data_and_nothing_else_of_its_original(self):
        a, = self.cluster("a", flags="--tls-san=api.example")
        a.create(f"{DEFAULT}/secrets", "kept", stringData={"key": "value"})
        a.create("/api/v1/nodes", "worker")
        path = self.backup(a)
        self.assertIn("outside any cluster", a.kube(f"restore --copy {path}", 1))
        spare = self.host("spare")
        self.assertIn("--copy", spare.kube(f"restore {path}", 1))
        self.assertIn("runs no pods", spare.kube(f"restore --copy {path}"))
        self.assertEqual(spare.get(f"{DEFAULT}/secrets/kept")["data"], {"key": "dmFsdWU="})
        self.assertEqual(spare.get("/api/v1/nodes")["items"], [])
        self.assertIn("node: false", pathlib.Path(spare.disk, "flags.yaml").read_text())
        for name in "ca.key", "store-ca.key", "front-proxy-ca.key", "sa.key":
            self.assertNotEqual(*(pathlib.Path(host.disk, "authority", name).read_text()
                                  for host in (a, spare)))
        spare.systemctl("restart")
        spare.await_health()
        self.assertNotEqual(record_of(spare)["id"], record_of(a)["id"])
        self.assertNotRegex(json.dumps(record_of(spare)), f"api.example|{a.address}:")
        self.assertEqual([server["name"] for server in record_of(a)["servers"]], ["a"])
        self.assertIn("log-archive", record_of(a)["features"])
        self.assertNotIn("log-archive", record_of(spare)["features"])

    def test_a_reset_that_is_cut_short_starts_nothing_and_goes_on(self):
        a, = self.cluster("a")
        a.sh(f"mount -t tmpfs none {lan.HOME}/pki")  # it cannot be removed
        self.assertIn("reset again", a.kube("reset --force", 1))
        self.assertIn("a reset was cut short", a.up(status=1))
        a.sh(f"umount {lan.HOME}/pki")
        # A crash during a write leaves the first two. The last is the operator's.
        for name in "admin.kubeconfig.71.tmp", "host.json.72.tmp", "flags.yaml.bak":
            pathlib.Path(a.disk, name).write_text("")
        a.kube("reset")
        self.assertEqual(set(os.listdir(a.disk)) - {"backups"}, {"flags.yaml.bak"})
        a.up()


@lan.soak
class Pods(Case):

    def test_the_node_of_a_forced_restore_on_a_spare_host_stays_out_of_production(self):
        a, = self.cluster("a", pods=True)
        spare = self.host("spare", pods=True)
        spare.kube(f"restore --force {self.backup(a)}")
        spare.await_heartbeat("spare")
        spare.systemctl("restart")  # its node starts before its server
        spare.await_heartbeat("spare")
        nodes = a.get("/api/v1/nodes")["items"]
        self.assertEqual([node["metadata"]["name"] for node in nodes], ["a"])

    def test_a_copy_runs_pods_only_when_it_is_told_to(self):
        a, = self.cluster("a", pods=True)
        spare = self.host("spare", pods=True)
        spare.kube(f"restore --copy {self.backup(a)}")
        self.assertEqual(spare.ready(), [])
        spare.kube("up --node=true")
        wait_for(lambda: spare.ready() == ["spare"], pause_max_s=0.5)
        self.assertEqual(a.ready(), ["a"])


class ThreeServers(Case):

    def test_a_server_that_has_started_without_its_disk_stays_in_the_cluster(self):
        a, b, c = self.cluster()
        a.write("kept")
        c.systemctl("stop")
        os.rename(f"{c.disk}/store", f"{self.folder}/disk")
        c.systemctl("start")
        c.systemctl("stop")
        subprocess.run(["rm", "-r", f"{c.disk}/store"], check=True)
        os.rename(f"{self.folder}/disk", f"{c.disk}/store")
        c.systemctl("start")
        self.assertTrue(c.has("kept"))
        await_one_cluster(a, b, c)

    @lan.soak
    def test_a_removal_names_the_other_history_although_the_last_server_is_silent(self):
        a, b, c = self.cluster()
        lan.at_once(lambda host: host.systemctl("stop"), (b, c))
        a.kube("restore --force")
        self.assertIn("c was not removed: a restore has parted", b.kube("remove c", 1))

    @lan.soak
    def test_a_majority_keeps_its_writes_through_a_reboot_with_wrong_clocks(self):
        a, b, c = self.cluster(ahead_s=0)
        c.cut()
        wait_for(lambda: c.run("pintle-kube restore").returncode == 0, pause_max_s=1)
        a.write("majority")
        for host in a, b:
            host.power_off()
            host.set_clock(lan.HOUR_S)
        c.mend()
        lan.at_once(lan.Host.power_on, (a, b))
        for host in a, b:
            wait_for(lambda: "the cluster is split" in host.log())
            self.assertTrue(host.has("majority"))
        c.kube("reset --force")
        c.up(a.invite("--server"))
        await_one_cluster(a, b, c)
        self.assertTrue(c.has("majority"))

    @lan.soak
    def test_servers_that_were_stopped_one_by_one_follow_a_restore_on_the_first(self):
        a, b, c = self.cluster()
        path = self.backup(a)
        a.systemctl("stop")
        b.write("later")
        lan.at_once(lambda host: host.systemctl("stop"), (b, c))
        a.kube(f"restore {path} --gone b,c")
        lan.at_once(lambda host: host.systemctl("start"), (b, c))
        await_one_cluster(a, b, c)
        self.assertFalse(b.has("later"))

    @lan.soak
    def test_a_restore_that_has_taken_a_write_does_not_yield_to_one_of_the_same_file(self):
        a, b, c = self.cluster()
        path = self.backup(a)
        lan.at_once(lambda host: host.systemctl("stop"), (a, b, c))
        self.assertIn("has not named the server b", a.kube(f"restore {path}"))
        a.write("kept")
        self.assertIn("still works", b.kube(f"restore {path}", 1))
        a.power_off()
        wait_for(lambda: time.time() > record_of(a)["epoch"] + 1, "a later epoch")
        b.kube(f"restore {path}")
        a.power_on()
        self.assertIn("none since its restore", self.await_fault(a, "split")["fault"])
        wait_for(lambda: "the cluster is split" in a.log())
        self.assertTrue(a.has("kept"))

    @lan.soak
    def test_restores_on_one_server_after_the_other_give_one_cluster(self):
        hosts = self.cluster(pods=True)
        path = self.backup(hosts[0])
        lan.at_once(lambda host: host.systemctl("stop"), hosts)
        for host in hosts:
            host.kube(f"restore {path}")
        await_one_cluster(*hosts)

    @lan.soak
    def test_restores_on_all_servers_give_one_cluster(self):
        hosts = self.cluster()
        path = self.backup(hosts[0])
        lan.at_once(lambda host: host.kube(f"restore --force {path}", None), hosts)
        await_one_cluster(*hosts)


if __name__ == "__main__":
    lan.main(pods="PINTLE_SOAK" in os.environ)
