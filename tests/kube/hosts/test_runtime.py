#!/usr/bin/python3
"""Pintle's own containerd, the choice between it and the system's, and the sandbox image.

The own one is the first in PATH, and the system's is /usr/bin/containerd.
"""
import pathlib

from rigs import lan
from rigs.harness import wait_for
from rigs.machines import SOCKETS
from rigs.workloads import Pod, output

UNIT = "pintle-kube-runtime"
ROOT, STATE = "/var/lib/pintle-containerd", "/run/pintle-kube/containerd"
PAUSE = "pintle.invalid/pause:1"
BUSYBOX = "docker.io/library/busybox:1.37"
CRI = 'plugins."io.containerd.grpc.v1.cri"'
# Debian's file. Many machines for tests forbid a lower OOM score.
DEBIAN = f'version = 2\n[{CRI}]\nrestrict_oom_score_adj = true\ncni.bin_dir = "/usr/lib/cni"\n'
MIRROR = f'[{CRI}.registry.mirrors."docker.io"]\nendpoint = ["http://127.0.0.1:5999"]\n'
SYSTEM_UNIT = ("[Service]\nType=notify\nEnvironment=PATH=/usr/sbin:/usr/bin\n"
               "ExecStart=/usr/bin/containerd\nKillMode=process\n")
OWN, SYSTEM = "--node-flag=--runtime=own", "--node-flag=--runtime=system"
ENDLESS = "trap exit TERM; while :; do sleep 1; done # {}"


def put(host, path, text):
    file = pathlib.Path(host.root + path)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text, "utf-8")


def ctr(host, runtime, line, namespace="k8s.io"):
    program = "/usr/bin/ctr" if runtime == "system" else "ctr"
    return host.sh(f"{program} -a {SOCKETS[runtime]} -n {namespace} {line}")


def count(host, mark):
    """The number of containers that run ENDLESS with that mark, whichever runtime has them."""
    sessions = host.sh(f"ps -e -ww -o sid,args | awk '/ sh -c trap.*# {mark}$/ {{print $1}}'")
    return len(set(sessions.split()))  # a shell's child has its command line until it executes


def is_active(host, unit):
    return host.run(f"systemctl is-active {unit}").returncode == 0


def daemon(host):
    return host.sh(f"pgrep -f '^containerd --config {STATE}'", None).strip()


class Case(lan.TestCase):
    def machine(self, system=None, **how):
        """`system` is the configuration of a containerd.service, which is started."""
        host = self.host("a", pods=True, runtime="product", **how)
        if system:
            put(host, "/etc/containerd/config.toml", system)
            put(host, "/etc/systemd/system/containerd.service", SYSTEM_UNIT)
            host.sh("systemctl start containerd")
        return host

    def endless(self, host, name):
        pod = Pod(host, name, ENDLESS.format(name), node=host).running()
        self.assertEqual(count(host, name), 1)
        return pod

    def run_by_hand(self, host, runtime, namespace):
        """A container of no pod, with its namespace as the mark."""
        archive = host.save_image(path=f"{host.home}/image.tar")
        ctr(host, runtime, f"images import {archive}", namespace)
        ctr(host, runtime, f"run -d --null-io {BUSYBOX} c sh -c '{ENDLESS.format(namespace)}'",
            namespace)
        self.assertEqual(count(host, namespace), 1)

    def assert_no_own_runtime(self, host):
        self.assertEqual(host.sh(f"""ls -d {ROOT} {STATE} {lan.HOME}/runtime 2>/dev/null
            grep -e {ROOT} -e {STATE} /proc/mounts; pgrep -af '^[^ ]*containerd.*{STATE}'
            systemctl is-enabled {UNIT}; systemctl is-active {UNIT}""", None).split(),
                         ["disabled", "inactive"])


class Own(Case):
    def test_its_life_leaves_the_containers_of_docker_alone(self):
        a = self.machine('disabled_plugins = ["cri"]\n')
        self.run_by_hand(a, "system", "moby")
        self.assertIn("with Pintle's own containerd, because the system's is not set", a.up())
        pod = self.endless(a, "first")
        self.assertIn("pinned=pinned", a.ctr(f"images list name=={PAUSE}"))
        self.assertNotIn("registry.k8s.io", a.ctr("images list -q"))
        self.assertLessEqual(int(pod.sh("ulimit -Hn")), 1048576)
        self.assertEqual(ctr(a, "system", "containers list -q"), "")
        self.assertIn("Nothing has to change", a.up())

        before, first_daemon = a.containers(), daemon(a)
        put(a, "/etc/pintle-kube/containerd.d/more.toml",
            f'[{CRI}.containerd.runtimes.more]\nruntime_type = "io.containerd.runc.v2"\n')
        self.assertIn("restart Pintle's containerd", a.up())
        self.assertNotEqual(daemon(a), first_daemon)
        self.assertEqual(a.containers(), before)
        digest = a.ctr(f"images list name=={PAUSE}").splitlines()[1].split()[2]
        a.ctr(" ".join(["images remove", *a.ctr(f"images ls -q target.digest=={digest}").split()]))
        self.assertNotIn(PAUSE, a.ctr("images list -q"))
        a.create("/apis/node.k8s.io/v1/runtimeclasses", "more", handler="more")
        script = """(sleep 0.1 &); sleep 0.5; cat /proc/1/comm; ps -o stat | grep Z
            kill 1; sleep 30; echo the sandbox has outlived SIGTERM"""
        self.assertEqual(output(a, "second", script, runtimeClassName="more",
                                shareProcessNamespace=True), "pause\n")

        self.run_by_hand(a, "product", "builds")
        a.kube("reset --force")
        self.assert_no_own_runtime(a)
        self.assertEqual([count(a, mark) for mark in ("first", "builds", "moby")], [0, 0, 1])
        ctr(a, "system", "tasks exec --exec-id e c true", "moby")

    @lan.soak
    def test_a_failed_first_up_takes_it_back(self):
        a = self.machine()
        a.sh("busybox httpd -p 6443")
        self.assertIn("as it was before", a.up(status=1))
        self.assertIn(f"starting {UNIT}", a.log())
        self.assert_no_own_runtime(a)

    def test_it_leaves_the_pods_of_a_third_runtime_alone(self):
        a = self.machine()
        file = "/var/lib/kubelet/pods/theirs/volumes/kubernetes.io~empty-dir/data/file"
        put(a, file, "data")
        self.assertIn("has the pods of another kubelet", a.up(status=1))
        self.assert_no_own_runtime(a)
        self.assertEqual(a.sh(f"cat {file}"), "data")
        self.assertIn("own containerd", a.up("--dry-run --node-flag=--take-over-pods"))

    def test_its_removal_spares_other_files_on_its_disk(self):
        a = self.machine()
        disk = "/var/lib/disk"
        a.sh(f"""set -e; mkdir -p {disk}/opt {disk}/mounted; ln -s {disk} {ROOT}
            mount -t tmpfs other {disk}/mounted; touch {disk}/opt/file {disk}/mounted/file""")
        before = a.sh(f"find {ROOT}/ | sort")
        a.up()
        self.assertIn("io.containerd.metadata", a.sh(f"ls {disk}"))
        a.kube("reset --force")
        self.assertEqual(a.sh(f"find {ROOT}/ | sort"), before)

    @lan.soak
    def test_a_bad_drop_in_is_refused_while_it_runs_on(self):
        a = self.machine()
        a.up()
        before = daemon(a)
        for text, words in {"[open\n": "bad.toml: line 1", "version = 3\n": "version 2",
                            "oom_score = 'many'\n": "containerd refuses"}.items():
            put(a, "/etc/pintle-kube/containerd.d/bad.toml", text)
            self.assertIn(words, a.up(status=1))
        self.assertEqual(daemon(a), before)

    @lan.soak
    def test_another_data_directory_cannot_take_or_remove_it(self):
        a = self.machine()
        a.up()
        self.endless(a, "first")
        self.assertIn(f"runs the pods of --data-dir {lan.HOME}", a.up("--data-dir=other", 1))
        self.assertEqual(count(a, "first"), 1)

    @lan.soak
    def test_reset_spares_a_pintle_in_a_container(self):
        a = self.machine()
        a.up()
        nested = a.sh(f"""setsid unshare --mount bash -c 'mount -t tmpfs run /run; mkdir -p {STATE}
            exec -a containerd sh -c "sleep 999; :" --config {STATE}/config.toml' >/dev/null 2>&1 &
            echo $!""").strip()
        wait_for(lambda: a.sh(f"cat /proc/{nested}/cmdline").startswith("containerd"), "its start")
        a.kube("reset --force")
        self.assertEqual(daemon(a), "")
        a.sh(f"grep -q containerd /proc/{nested}/cmdline")

    @lan.soak
    def test_pods_outlive_restarts_without_systemd(self):
        a = self.machine()
        start = f"setsid pintle-kube up --foreground {a.flags} >>unit.log 2>&1 & echo $!"
        supervisor = a.sh(f"rmdir /run/systemd/system; {start}").strip()
        self.endless(a, "first")
        before, first_daemon = a.containers(), daemon(a)
        a.sh(f"kill -9 {first_daemon}")
        wait_for(lambda: daemon(a) not in ("", first_daemon), "a new containerd")
        a.sh(f"kill {supervisor}; while kill -0 {supervisor}; do sleep 0.1; done")
        wait_for(lambda: not daemon(a), "containerd to end with the node")
        a.sh(start)
        self.endless(a, "second")
        self.assertLess(before, a.containers())
        a.kube("reset --force")
        self.assert_no_own_runtime(a)
        self.assertEqual(count(a, "first"), 0)

    @lan.soak
    def test_it_runs_where_overlayfs_does_not_and_finds_late_plugins(self):
        a = self.machine()
        a.sh(f"""set -e; mkdir -p low up spare {ROOT}
            mount -t overlay overlay -o lowerdir=low,upperdir=up,workdir=spare {ROOT}""")
        a.up()
        self.endless(a, "first")
        self.assertIn('snapshotter = "native"', a.sh(f"cat {STATE}/config.toml"))
        a.sh("mkdir -p /opt/cni/bin; cp /usr/lib/cni/ptp /opt/cni/bin/add-on")
        self.endless(a, "second")
        self.assertEqual(a.sh(f"readlink {STATE}/cni/add-on"), "/opt/cni/bin/add-on\n")
        a.kube("reset --force")
        self.assertEqual(a.sh(f"ls -A {ROOT}"), "")


class Kept(Case):
    def test_an_imported_image_runs_without_a_registry(self):
        a = self.machine(DEBIAN, registry=False)
        ctr(a, "system", f"images import {a.save_image(path=f'{a.home}/image.tar')}")
        self.assertIn("with the system's containerd, because it has had pods, or has im", a.up())
        Pod(a, "first").running()
        self.assertFalse(is_active(a, UNIT))
        if " 1." in a.sh("/usr/bin/containerd --version").replace(" v", " "):
            pod = Pod(a, "second", volumes=[{"name": "v", "image": {"reference": BUSYBOX}}],
                      container={"volumeMounts": [{"name": "v", "mountPath": "/v"}]})
            wait_for(lambda: "need containerd 2.1" in str(pod.warnings()), "the cause")

    @lan.soak
    def test_a_host_without_a_saved_choice_keeps_it_and_can_move_and_move_back(self):
        a = self.machine(DEBIAN + MIRROR + MIRROR.replace("docker.io", "registry.k8s.io"))
        a.up()
        pod = self.endless(a, "first")
        before = ctr(a, "system", "tasks list -q")
        a.sh(f"rm {lan.HOME}/runtime; systemctl stop containerd")
        a.systemctl("restart")
        wait_for(lambda: is_active(a, "containerd"), "the node to start its containerd")
        self.assertEqual(a.sh(f"cat {lan.HOME}/runtime"), "system\n")
        a.up()
        self.assertEqual(sorted(ctr(a, "system", "tasks list -q").split()), sorted(before.split()))
        self.assertFalse(is_active(a, UNIT))

        for flag, new, old in (OWN, "product", "system"), (SYSTEM, "system", "product"):
            self.assertRegex(a.up(flag), "(?s)because --runtime asks.*the service and all pods")
            wait_for(lambda runtime=new: len(ctr(a, runtime, "tasks list -q").split()) == 2,
                     "the pod in the new runtime")
            pod.running()
            wait_for(lambda: count(a, "first") == 1, "one copy of the pod")
            if old == "system":
                self.assertEqual(ctr(a, old, "containers list -q"), "")
        self.assertEqual((is_active(a, UNIT), daemon(a)), (False, ""))

    @lan.soak
    def test_pods_of_another_kubelet_never_run_twice(self):
        a = self.machine(DEBIAN, registry=False)
        ctr(a, "system", f"images import {a.save_image(path=f'{a.home}/image.tar')}")
        a.up()
        self.endless(a, "theirs")
        a.sh(f"""systemctl disable --now {lan.UNIT}; systemctl stop containerd
            find {lan.HOME} -mindepth 1 -delete""")
        self.assertIn("the system's containerd, because it holds pods", a.up("--dry-run"))
        self.assertIn("systemctl start containerd", a.up(OWN, 1))
        a.sh("systemctl start containerd")
        self.assertIn('has the pod "default/theirs"', a.up(OWN, 1))
        self.assert_no_own_runtime(a)
        self.assertEqual(count(a, "theirs"), 1)
        a.up(f"{OWN} --node-flag=--take-over-pods")
        self.assertEqual(count(a, "theirs"), 0)

    @lan.soak
    def test_a_stopped_one_that_is_not_used_stays_stopped(self):
        a = self.machine(DEBIAN)
        a.sh("systemctl stop containerd")
        a.up()
        self.endless(a, "first")
        put(a, "/etc/containerd/config.toml", DEBIAN + MIRROR)
        a.reboot()
        wait_for(lambda: count(a, "first") == 1, "the pod after the reboot")
        self.assertEqual((is_active(a, UNIT), is_active(a, "containerd")), (True, False))


if __name__ == "__main__":
    lan.main(pods=True)
