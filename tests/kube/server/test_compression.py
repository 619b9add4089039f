"""Which servers compress their stores. hosts/test_released.py has clusters of earlier releases."""
import pathlib
import subprocess

from rigs import hosts, loopback_hosts
from rigs.harness import PINTLE, wait_for, wait_to_pass
from rigs.loopback_hosts import MAPS

TEXT = "a line of a configuration file\n" * 100
OFF, ON = "--disable=compress-values", "--enable=compress-values"


def store_bytes(folder):
    return pathlib.Path(folder, "store/member/snap/store.mdb").read_bytes()


def defragment(host):
    port = host.flags[-1].removeprefix("--store-port=")
    subprocess.run([f"{PINTLE}ctl", f"--endpoints=https://127.0.0.1:{port}", "defrag",
                    "--command-timeout=60s", "--cacert=authority/store-ca.crt",
                    "--cert=pki/store.crt", "--key=pki/store.key"],
                   cwd=host.dir, capture_output=True, check=False)


class Compression(loopback_hosts.Case):
    def found(self, *flags):
        """Two servers, and the path of a backup."""
        a, path = self.a.up(*flags), f"{self.plane.dir}/backup"
        a.ok("POST", MAPS, {"metadata": {"name": "kept"}, "data": {"text": TEXT}})
        b = self.host("b", 2).up("--join", a.invite("--server"))
        a.run("backup", path)
        return a, b, path

    def assert_stored(self, compressed, *servers):
        for server in servers:
            wait_for(lambda: b"/configmaps/default/kept" in store_bytes(server.dir), "a commit")
            self.assertEqual(store_bytes(server.dir).count(b"a line of") < 100, compressed)

    def convert(self, compressed, *servers):
        """Each server has to restart for the cluster's new setting first."""
        for server in servers:
            wait_to_pass(lambda: defragment(server) or self.assert_stored(compressed, server))

    def test_a_new_cluster_compresses_on_all_servers_and_in_a_restore(self):
        a, b, path = self.found()
        self.assert_stored(True, a, b)
        for server in a, b:
            server.crash()
            self.assertNotIn("members differ", server.process.log())
        a.start("restore", path, "--force").ready()
        self.assert_stored(True, a)
        self.assertEqual(a.ok("GET", f"{MAPS}/kept")["data"], {"text": TEXT})

    def test_a_plain_cluster_stays_so_until_all_servers_follow_a_switch(self):
        a, b, path = self.found(OFF)
        self.assert_stored(False, a, b)
        for flag in ON, OFF:
            a.crash()
            a.up(flag)
            self.convert(flag == ON, a, b)
        for server in a, b:
            server.crash()
        a.start("restore", path, "--force").ready()
        self.assert_stored(False, a)

    def test_a_store_flag_overrides_the_cluster_also_in_a_restore(self):
        a, b, path = self.found("--store-flag=--compress-values=false")
        self.assert_stored(False, a)
        self.assert_stored(True, b)
        for server in a, b:
            server.crash()
        a.start("restore", path, "--force").ready()
        self.assert_stored(False, a)

    def test_three_servers_without_up_compress_from_their_first_start(self):
        servers = hosts.start_three(self.plane)
        servers[0].api.ok("POST", MAPS, {"metadata": {"name": "kept"}, "data": {"text": TEXT}})
        self.assert_stored(True, *servers)


if __name__ == "__main__":
    loopback_hosts.main()
