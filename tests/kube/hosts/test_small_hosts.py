"""The built-in small-hosts: full disks, slow pulls and port 53, in new and in released clusters."""
import json
import os
import pathlib
import re
import socket

from rigs import lan
from rigs.harness import PATIENCE_S, ROOT, wait_for
from rigs.machines import SUBNETS
from rigs.node_host import write
from rigs.workloads import Pod, reaches, resolve, socket_in
from network.test_cluster_dns import API, FIXED, Resolver, address_of, api_address

# The images' eviction threshold, whether pulls take turns, and the DNS server's port.
SMALL, UPSTREAM = ("5% up to 10Gi", False, "10053"), ("15%", True, "53")
DISK = "/var/lib/pintle-containerd"


def await_settings(server, node, expected):
    def check():
        config = server.get(f"/api/v1/nodes/{node.name}/proxy/configz")["kubeletconfig"]
        found = (config["evictionHard"].get("imagefs.available"), config["serializeImagePulls"],
                 *re.findall(rf"{FIXED}:(\d+)", node.sh("ss -lun")))
        assert found == expected, found
        return True

    wait_for(check, f"the settings of {node.name}", despite=(AssertionError, KeyError),
             pause_max_s=0.5)


def leave_free(host, percent):
    disk = os.statvfs(host.root + DISK)
    size = (disk.f_bavail - disk.f_blocks * percent // 100) * disk.f_frsize
    host.sh(f"fallocate -l {size} {DISK}/junk-{percent}")


class SmallHosts(lan.TestCase):

    def board(self, name, **how):
        """A host with default flags, whose node does not see the real disk."""
        host = self.make_host(name, pods=True, **how)
        host.power_on().flags = ""
        for folder in DISK, "/var/lib/kubelet":
            host.sh(f"mount --mkdir -t tmpfs -o size=200M disk {folder}")
        return host

    def test_a_filling_disk_gives_a_warning_and_loses_images_before_pods(self):
        write(f"{self.folder}/layer/file", "text")
        a = self.board("a", images=[f"unused={self.folder}/layer"])
        a.up()
        web = Pod(a, "web").running()
        Pod(a, "once", container={"image": "unused:1"}).running().delete()
        a.up("--node-flag=--minimum-image-ttl-duration=1ms")  # the new process knows both images
        self.assertNotIn("evicts", a.kube("status"))
        self.assertIn("unused", a.ctr("images list -q"))
        leave_free(a, 7)
        wait_for(lambda: "below 5.0% the node evicts pods" in a.kube("status"), pause_max_s=1)
        wait_for(lambda: "unused" not in a.ctr("images list -q"), pause_max_s=1)
        a.sh(f"rm {DISK}/junk-*")
        wait_for(lambda: "evicts" not in a.kube("status"), "the warning's end", pause_max_s=1)
        self.assertEqual(web.status["phase"], "Running")
        leave_free(a, 3)
        self.assertEqual(web.ended().status["reason"], "Evicted")

    def test_a_silent_registry_and_a_name_server_disturb_no_other_pod(self):
        a = self.board("a")
        registry = self.enterContext(socket.create_server((f"{SUBNETS['lan']}.254", 0)))
        registry.settimeout(PATIENCE_S)
        url = "http://{}:{}".format(*registry.getsockname())
        a.sh(f"echo '  slow.example: {{endpoint: [\"{url}\"]}}' >>/etc/pintle-kube/registries.yaml")
        a.up()
        slow = Pod(a, "slow", container={"image": "slow.example/large:1"})
        self.enterContext(registry.accept()[0])
        Pod(a, "names", "exec httpd -f -p 53", hostNetwork=True).running()
        self.assertEqual(slow.warnings(), [])
        wait_for(lambda: reaches(None, a.address, 53), "the pod's port 53")
        self.enterContext(socket_in(a, socket.SOCK_DGRAM)).bind(("", 53))
        self.assertEqual(resolve(a, "client"), api_address(a))

    def test_later_hosts_follow_the_cluster_unless_they_have_settings_of_their_own(self):
        a, = self.cluster("a")
        c = self.board("c")
        c.up(a.invite())
        await_settings(a, c, SMALL)

        b = self.board("b")
        self.enterContext(socket_in(b, socket.SOCK_DGRAM)).bind(("", 10053))
        b.up(a.invite())
        await_settings(a, b, (*SMALL[:2], "53"))

        pathlib.Path(c.home, "own.json").write_text(json.dumps({
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
            "evictionHard": {"memory.available": "1Mi"}, "serializeImagePulls": True}), "ascii")
        c.up(f"--node-flag=--config={c.home}/own.json --node-flag=--dns-port=53")
        await_settings(a, c, (None, True, "53"))

    def test_a_released_cluster_changes_only_with_the_command_of_the_release_notes(self):
        a = self.board("a")
        a.up_from_sample("0.5")
        pod = Pod(a, "client", node=a).running()
        b = self.board("b")
        b.up(a.invite())
        resolvers = [Resolver(self, pod, server) for server in (FIXED, address_of(a))]
        notes = pathlib.Path(ROOT, "docs/release-notes.md").read_text("utf-8")
        command = re.search(r"`sudo (pintle-kube up \S*small-hosts)`", notes)[1]
        for line, expected in (("true", UPSTREAM), (command, SMALL),
                               (command.replace("enable", "disable"), UPSTREAM)):
            a.sh(line)
            for host in a, b:
                await_settings(a, host, expected)
            for resolver in resolvers:
                resolver.await_answer(API, api_address(a))
        self.assertEqual(pod.status["containerStatuses"][0]["restartCount"], 0)


if __name__ == "__main__":
    lan.main(pods=True)
