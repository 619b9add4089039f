"""A cluster of servers without pods grows, replaces a server, shrinks and is restored.

test_journey.py has real hosts and containers.
"""
import glob
import os
import pathlib
import subprocess

from rigs.harness import PINTLE, wait_for
from rigs.loopback_hosts import MAPS, Case, call, main


class Servers(Case):

    def test_a_plain_server_grows_and_the_second_only_learns(self):
        a = self.a.start("server", "--api-only", "--store-port=2389")
        a.process.wait_said("API server is ready")
        call("127.0.0.1", "POST", MAPS, {"metadata": {"name": "kept"}}, f"{a.dir}/pki/admin")
        self.assertIn("pintle-kube up", a.run("invite", "--server", status=1))
        a.process.stop()
        self.assertEqual(a.up().status()["features"],
                         ["compress-values", "kube-dns", "kube-proxy", "pod-network"])
        b = self.host("b", 2).up("--join", a.invite("--server"))
        a.await_roles(a="voter", b="learner")
        b.ok("POST", MAPS, {"metadata": {"name": "second"}})
        b.crash()
        a.ok("POST", MAPS, {"metadata": {"name": "alone"}})
        b.start("up").ready()
        os.makedirs(f"{a.dir}/store/backups")
        a.run("reset")
        a.process.wait_exit()
        self.assertEqual(glob.glob("**", root_dir=a.dir, recursive=True),
                         ["store", "store/backups"])
        b.await_roles(b="voter")
        self.assertEqual(b.maps(), {"kept", "second", "alone"})
        self.assertIn("--force", b.run("reset", status=1))

    def test_a_dead_server_is_replaced_and_a_running_one_is_removed(self):
        a, b, c = self.three()
        a.ok("POST", MAPS, {"metadata": {"name": "kept"}})
        token = a.invite("--server")
        twin = self.host("b", 4, "twin")
        self.assertIn("another host has the name",
                      twin.run("up", *twin.flags, "--join", token, status=1))
        b.crash()
        self.assertIn("b: the server does not answer", a.run("status", status=1))
        twin.up("--join", token)
        a.await_roles(a="voter", b="voter", c="voter")
        self.assertEqual(twin.maps(), {"kept"})
        self.assertIn("was removed", b.run("up", status=3))
        b.run("reset")
        a.await_roles(a="voter", b="voter", c="voter")

        a.run("remove", "c")
        c.process.wait_exit(good=(3, ))
        wait_for(lambda: [fault["fault"][:26]
                          for fault in a.status()["faults"]] == ["the cluster has two voters"])

    def test_a_restore_on_one_server_takes_the_others_back(self):
        a, b, c = self.three()
        a.ok("POST", MAPS, {"metadata": {"name": "before"}})
        path = f"{self.plane.dir}/backup"
        a.run("backup", path)
        self.assertEqual(os.stat(path).st_mode & 0o77, 0)
        subprocess.run([f"{PINTLE}utl", "check", path], check=True, capture_output=True)
        late = a.ok("POST", MAPS, {"metadata": {"name": "after"}})
        key_file = pathlib.Path(b.dir, "authority/encryption.yaml")
        key_file.write_text(rotated := key_file.read_text().replace("pintle", "rotated"))
        self.assertIn("still works", a.run("restore", path, status=1))
        old = a.process
        a.start("restore", path, "--force").ready()
        old.wait_exit(good=(0, ))
        a.await_roles(a="voter", b="voter", c="voter")
        self.assertNotIn("rotated", key_file.read_text())
        self.assertEqual([file.read_text() for file in pathlib.Path(b.dir).glob("authority.*/*")],
                         [rotated])
        for host in b, c:
            self.assertEqual(host.maps(), {"before"})
            self.assertTrue(glob.glob(f"{host.dir}/store/member.*/snap/store.mdb"))
        self.assertGreater(int(a.ok("GET", MAPS)["metadata"]["resourceVersion"]),
                           int(late["metadata"]["resourceVersion"]))

        c.ok("POST", MAPS, {"metadata": {"name": "last"}})
        self.assertEqual(b.maps(), {"before", "last"})
        a.crash()
        c.crash()
        wait_for(lambda: "has no quorum" in b.run("status", status=1))
        old = b.process
        b.start("restore", "--force").ready()
        old.wait_exit(good=(0, ))
        self.assertEqual(b.maps(), {"before", "last"})
        a.start("up").ready()
        b.run("remove", "c")
        b.await_roles(a="learner", b="voter")


if __name__ == "__main__":
    main()
