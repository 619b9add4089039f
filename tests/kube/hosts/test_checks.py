"""`up` and `status` on hosts where pods cannot work. Each printed fix is followed."""
import json
import re

from rigs import lan
from rigs.harness import upstream, wait_for
from rigs.lan import DEFAULT, HOME
from rigs.workloads import Pod, dead_webhook, initialize_node, pod_spec, policy, reaches, service

ALL = "A test pod has reached the DNS server, the API's Service and a second pod."
CLOSED_FORWARD = """nft 'table inet filter {
    chain forward { type filter hook forward priority 0; policy drop; }; }'"""
BROKEN_NETWORK = """echo '{"cniVersion": "0.3.1", "name": "old", "plugins": [{"type": "gone"}]}' \\
    >/etc/cni/net.d/10-flannel.conflist"""
BINDING = f"{HOME}/node/checks-bind"


def commands_in(text):
    lines = re.findall(r"(?m)^    (.*)", text)
    assert lines, text
    return "set -e; " + "; ".join(lines)


def rounds(host):
    return len(re.findall("the host has (?:passed|failed) its checks", host.log()))


def sandboxes(host):
    return host.ctr("containers list -q 'labels.\"pintle.check\"'").split()


def leftovers(host):
    return sandboxes(host), host.sh(
        "ip -o link show type veth | grep -v eth0; ls /run/netns /run/pintle-ipam/*/10.*", None
    ).replace("/run/netns:", "").split()


def edit_containerd(host, script):
    """Changes the configuration of the system's with sed. The rig starts it again."""
    pid = host.sh("pidof containerd").strip()
    host.sh(f"""set -e; sed -i '{script}' "$(tr '\\0' '\\n' </proc/{pid}/cmdline | tail -1)"
        kill -9 {pid}; while [ -e /proc/{pid} ]; do sleep 0.05; done
        until ctr version; do sleep 0.05; done""")


def node_pid(host):
    return host.sh("pgrep -f '^pintle-kube node'").strip()


class Case(lan.TestCase):

    def refused(self, host, pattern, flags=""):
        """Also by a dry run, and before anything is started."""
        for dry in "--dry-run", "":
            text = host.kube(f"up {flags or host.flags} {dry}", 1)
            self.assertRegex(text, f"(?s){pattern}.*Nothing was changed")
        self.assertNotIn("starting pintle-kube", host.log())
        return text


class OneHost(Case):

    def test_a_host_with_a_past_is_refused_until_each_fix_is_applied(self):
        a = self.host("a", pods=True, runtime="system")
        edit_containerd(a, '1a disabled_plugins = ["io.containerd.grpc.v1.cri"]')
        self.refused(a, "does not serve CRI.*disabled_plugins", f"{a.flags} --node-flag="
                     "--container-runtime-endpoint=unix:///run/containerd/containerd.sock")
        edit_containerd(a, "/disabled_plugins/d; s|/usr/lib/cni|/opt/cni/bin|")
        a.sh(commands_in(self.refused(a, "/opt/cni/bin lacks the CNI plugins ptp")))
        a.sh("mount -t tmpfs -o size=100M disk /var/lib/kubelet"
             " && fallocate -l 97M /var/lib/kubelet/junk")
        self.refused(a, "the disk of /var/lib/kubelet has 3 MiB free",
                     "--node-flag=--eviction-hard='nodefs.available<10%'")
        a.sh("rm /var/lib/kubelet/junk; mv /etc/resolv.conf /etc/resolv.old")
        self.refused(a, "/etc/resolv.conf cannot be read")
        a.sh("touch /etc/resolv.conf")
        self.assertIn("is none of cgroups", a.up("--node-flag=--skip-checks=pods", status=1))

        text = a.sh(f"SUDO_UID=1000 pintle-kube up {a.flags}")
        self.assertIn(ALL, text)
        self.assertEqual(leftovers(a), ([], []))
        for_user = re.search(r"(?s)without sudo:\n(.*)With sudo", text)[1]
        self.assertIn("Ready", a.sh(f"""set -e; export HOME=$PWD; sudo() {{ "$@"; }}
            {for_user}
            {upstream('kubectl')} get nodes"""))

    def test_status_sees_a_firewall_that_comes_later_and_only_stops_forwarding(self):
        a, = self.cluster("a", pods=True)
        a.sh(CLOSED_FORWARD)
        fault = self.follow(a, "host-unfit", lambda step: a.sh(re.search("`(.*)`", step)[1]))
        self.assertRegex(fault["fault"], r"cannot reach a second pod \(no answer\);.* firewall")
        before = rounds(a)
        self.assertIn(ALL, a.up())
        self.assertGreater(rounds(a), before)

        path = "/api/v1/nodes/a"
        a.api.ok("PATCH", path, {"spec": {"taints": [
            {"key": "node.kubernetes.io/out-of-service", "effect": "NoSchedule"}]}})
        self.follow(a, "node-tainted")
        a.api.ok("PATCH", path, {"spec": {"unschedulable": True}})
        wait_for(lambda: "Warning: each node has a taint" in a.kube("status"), pause_max_s=0.5)


@lan.soak
class Failures(Case):

    def test_a_change_is_taken_back_only_if_pods_have_worked(self):
        a, = self.cluster("a", pods=True)
        self.assertRegex(a.up("--node-flag=--resolv-conf=/none", status=1), "(?s)/none.*as it was")
        self.assertIn(ALL, a.up())
        a.sh(CLOSED_FORWARD)
        self.await_fault(a, "host-unfit")
        text = a.up("--node-flag=--max-pods=50", status=1)
        self.assertRegex(text, "(?s)a second pod.*The service runs")
        self.assertIn("--max-pods=50", a.sh(f"cat {HOME}/flags.yaml"))
        self.assertIn("Not checked: pod, because", a.up("--node-flag=--skip-checks=pod"))
        a.await_health()
        a.sh(commands_in(text))
        self.assertIn(ALL, a.up("--unset=node-flag=--skip-checks"))

    def test_a_host_that_has_never_passed_is_only_warned(self):
        a = self.host("a", pods=True, runtime="system")
        a.up()
        a.systemctl("stop")
        a.sh(CLOSED_FORWARD)
        a.sh(f"rm {BINDING}")
        a.systemctl("start")
        text = a.up()
        self.assertIn("Warning: a test pod cannot reach a second pod", text)
        self.await_fault(a, "host-unfit")
        a.sh(f"test ! -e {BINDING}; nft delete table inet filter")
        self.assertIn(ALL, a.up())
        a.sh(CLOSED_FORWARD)
        a.up(status=1)

    def test_a_leftover_network_and_a_taken_port_are_named(self):
        a = self.host("a", pods=True)
        a.sh(BROKEN_NETWORK)
        a.sh("""busybox httpd -f -p 10250 >/dev/null 2>&1 & echo $! >pid
            until ss -ltn | grep -q :10250; do sleep 0.05; done""")
        self.assertRegex(a.up("--dry-run"), "(?s)Warning: .*port 10250.*Warning: .*10-flannel")
        self.assertRegex(a.up(status=1), "(?s)in use.*cause: another program.*--port.*as it was")
        a.sh("kill $(cat pid)")
        self.assertRegex(a.up(status=1), "(?s)does not start.*cause: .*10-flannel.*as it was")
        self.assertNotIn("pintle", a.sh("nft list tables; ls /etc/cni/net.d"))
        a.sh("rm /etc/cni/net.d/10-flannel.conflist")
        self.assertIn(ALL, a.up())

    def test_a_fault_since_the_last_round_takes_no_change_back_and_piles_nothing_up(self):
        a, = self.cluster("a", pods=True)
        a.sh(BROKEN_NETWORK)
        self.assertIn("The service runs", a.up("--node-flag=--max-pods=50", status=1))
        self.assertRegex(a.up(status=1), "(?s)gone.*cause: .*10-flannel")
        self.assertLess(len(sandboxes(a)), 8)
        a.sh("rm /etc/cni/net.d/10-flannel.conflist")
        self.assertIn(ALL, a.up())
        self.assertEqual(leftovers(a), ([], []))

    def test_a_failed_first_up_removes_no_pod_that_it_has_taken_over(self):
        a = self.host("a", pods=True)
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": pod_spec()}
        a.sh(f"mkdir /etc/static; echo '{json.dumps(pod)}' >/etc/static/web.json")
        flags = "--node-flag=--pod-manifest-path=/etc/static --node-flag=--take-over-pods"
        a.up(flags)
        wait_for(lambda: a.ready(f"{DEFAULT}/pods"), "the pod")
        running = a.containers()
        a.systemctl("stop")
        a.sh(f"rm -r {HOME}/*; {CLOSED_FORWARD}")
        text = a.up(flags, status=1)
        self.assertEqual(a.containers(), running)
        self.assertRegex(text, "(?s)a second pod.*The service runs")

    def test_a_full_range_is_no_fault(self):
        a, = self.cluster("a", pods=True, flags="--node-cidr-mask-size=29")
        for pod in [Pod(a, f"web{number}") for number in range(3)]:
            pod.running()
        self.assertIn(ALL, a.up())
        Pod(a, "last-but-one").running()
        self.assertRegex(a.up(), "(?s)has started.*Not checked: the pod network.*used up")

    def test_status_names_a_runtime_that_keeps_the_node_from_reporting(self):
        a = self.host("a", pods=True, runtime="system")
        a.up()
        a.systemctl("stop")
        edit_containerd(a, '1a disabled_plugins = ["io.containerd.grpc.v1.cri"]')
        a.systemctl("start")
        self.follow(a, "host-unfit", lambda _: edit_containerd(a, "/disabled_plugins/d"))
        a.await_health()

    def test_nothing_outlives_a_killed_node_or_a_power_cut(self):
        a, = self.cluster("a", pods=True)

        def interrupt(how):
            a.sh(f"{CLOSED_FORWARD}; pintle-kube up {a.flags} >/dev/null 2>&1 &")
            wait_for(lambda: a.ctr("tasks list").count("RUNNING") == 2, "the test pod")
            a.sh(f"kill -STOP {node_pid(a)}; nft delete table inet filter")
            self.assertEqual((len(sandboxes(a)), a.containers()), (2, set()))
            how()

        for how in lambda: a.sh(f"kill -9 {node_pid(a)}"), lambda: (a.power_off(), a.power_on()):
            before = a.log().count("has passed its checks")
            interrupt(how)
            wait_for(lambda n=before: a.log().count("has passed its checks") > n, "a round")
            wait_for(lambda: leftovers(a) == ([], []), "the removal")
            a.await_health()
        self.assertNotIn("a pod that is gone", a.log())
        interrupt(lambda: a.sh(f"kill -9 {node_pid(a)}; systemctl stop {lan.UNIT}"))
        a.kube("reset --force")
        self.assertEqual(a.sh("ip -o link show type veth | grep -v eth0; pidof pause", None), "")

    def test_an_idle_node_starts_no_test_pod(self):
        a, = self.cluster("a", pods=True)
        Pod(a, "web", container={"ports": [{"containerPort": 80, "hostPort": 80}]}).running()
        service(a, "web")
        policy(a, "none")
        for _ in range(3):
            a.await_heartbeat("a")
        self.assertEqual((rounds(a), len(a.containers())), (1, 2))


@lan.soak
class Parts(Case):

    def test_what_pintle_does_not_provide_is_left_out(self):
        a, b = self.host("a", pods=True), self.host("b", pods=True)
        self.assertIn("Not checked: pods, because of --node=false", b.up("--node=false"))
        b.sh(CLOSED_FORWARD)
        self.assertIn("cannot reach a second pod", b.up("--node=true", status=1))
        self.assertRegex(a.up("--node-flag=--cloud-provider=external"),
                         "(?s)has started.*Not checked: the pod network.*cloud's controller")
        self.follow(a, "node-tainted", lambda _: initialize_node(a, a))
        self.assertIn(ALL, a.up())
        self.assertRegex(a.up("--node-flag=--cluster-dns=10.96.0.53"),
                         "(?s)reached the API's.*Not checked: the way to the DNS server")
        a.sh(CLOSED_FORWARD)
        self.assertRegex(a.up("--node-flag=--cni-conf-dir="), "(?s)has started.*an add-on")

    def test_a_host_without_any_network(self):
        a = self.host("a", pods=True)
        a.sh("ip link delete eth0")
        self.assertRegex(a.up(), "reached the DNS server.* a second pod")

    def test_both_families_are_forwarded(self):
        a = self.host("a", pods=True, families="64")
        a.sh(CLOSED_FORWARD.replace("inet", "ip"))
        flags = ("--cluster-cidr=fd00:244::/56,10.244.0.0/16"
                 " --service-cluster-ip-range=fd00:96::/112,10.96.0.0/16")
        a.sh(commands_in(a.up(flags, status=1)))
        self.assertIn(ALL, a.up(flags))


@lan.soak
class TwoHosts(Case):

    def test_a_worker_is_proved_and_another_hosts_fault_is_a_warning(self):
        a, d = self.host("a", pods=True), self.host("d", pods=True)
        a.up()
        web = Pod(a, "web", node=a).running()
        a.create(f"{DEFAULT}/resourcequotas", "none", spec={"hard": {"pods": "0"}})
        policy(a, "closed", "kube-system", policyTypes=["Ingress", "Egress"])
        dead_webhook(a, "pods")
        token = a.invite()
        d.sh(CLOSED_FORWARD)
        text = d.up(token, status=1)
        self.assertRegex(text, "(?s)the API's Service.*a second pod.*as it was")
        d.sh(commands_in(text))
        self.assertIn("a second pod and a pod on a.", d.up(token))

        a.sh(f"iptables -I FORWARD -d {web.address} -j REJECT")
        self.assertIn("Warning: a test pod cannot reach a pod on a (connection refused)", d.up())
        wait_for(lambda: "Warning: d: a test pod" in a.kube("status"), pause_max_s=0.5)
        a.sh("iptables -D FORWARD 1")
        policy(a, "closed")
        wait_for(lambda: not reaches(d, web.address), "the policy")
        self.assertRegex(d.up(), "Not checked: the way to pods of other hosts")
        wait_for(lambda: "Warning" not in a.kube("status"), pause_max_s=0.5)

    def test_without_policies_the_endpoints_of_services_stand_in(self):
        a, d = self.cluster("a", "d", pods=True, flags="--disable=network-policy")
        Pod(a, "web", node=a).running()
        service(a, "web")
        wait_for(lambda: "a pod on a." in d.up(), "the endpoint")


if __name__ == "__main__":
    lan.main(pods=True)
