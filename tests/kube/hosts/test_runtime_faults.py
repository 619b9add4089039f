#!/usr/bin/python3
"""containerd after a power cut, with a damaged database, and with a slow or absent registry.

It is the first in PATH. tests/kube/containerd-versions runs this file with others.
"""
import gzip
import json
import os
import re
import shutil
import subprocess
import threading
import time
import unittest

from rigs import lan, shims
from rigs.harness import PINTLE_KUBE, ROOT as SOURCE, wait_for, wait_to_pass
from rigs.image_servers import Images, Registry, RegistryHandler, describe, digest, tar
from rigs.node_host import read, write
from rigs.workloads import Pod, output
import releases

ROOT, RESULTS = "/var/lib/pintle-containerd", "/var/lib/cni/results"
META = f"{ROOT}/io.containerd.metadata.v1.bolt/meta.db"
SNAPSHOTS = f"{ROOT}/io.containerd.snapshotter.v1.overlayfs/metadata.db"
CRI = 'plugins."io.containerd.grpc.v1.cri"'
PACKERS = {"tar": bytes,
           "tar+gzip": lambda data: gzip.compress(data[:700]) + gzip.compress(data[700:]),
           "tar+zstd": lambda data: subprocess.check_output(["zstd", "--long=28"], input=data)}
STALL_S = 12
# As on an overloaded host, a `delete` that has removed the state hangs until containerd kills it.
SLOW_CRUN = """#!/bin/sh
for id; do :; done
case "$*" in *" delete $id") [ -e "$2/$id" ] && [ -e /run/timed-out ];; *) false;; esac ||
    exec {0} "$@"
{0} "$@" || exit
echo "$id" >>/run/timed-out
exec sleep 9999
"""


class LayeredImages(Images):
    """Each has a layer of its own, with its mark in the file /mark."""
    packing = "tar"

    def make(self, mark, **fields):
        own = tar({"mark": mark.encode()})
        packed = PACKERS[self.packing](own)
        text, config, base = super().make(
            mark, rootfs={"type": "layers", "diff_ids": [digest(self.layer), digest(own)]})
        manifest = json.loads(text)
        manifest["layers"].append(describe(f"layer.v1.{self.packing}", packed))
        return json.dumps(manifest).encode(), config, base, packed


class SlowHandler(RegistryHandler):
    """The repository's name says how it treats the image's own layer."""

    def reply(self, status, content=b"", **headers):
        kind = self.path.split("/")[2]
        if kind == "mute":
            self.server.mended.wait()
        if not content.startswith(b"mark"):
            return super().reply(status, content, **headers)
        n_slow = 3 * STALL_S if kind == "slow" else 1
        super().reply(status, **{"Content-Length": len(content)})
        for i in range(n_slow):
            self.wfile.write(content[i:i + 1])
            time.sleep(1)
        if kind == "stuck":
            self.server.mended.wait()
        return self.wfile.write(content[n_slow:])


class Case(lan.TestCase):
    def start(self, settings=None, **how):
        a = self.a = self.host("a", pods=True, registry=False, **how)
        self.images = LayeredImages(a)
        self.registry = Registry(self, self.images, "hub")
        write(f"{a.root}/etc/pintle-kube/registries.yaml",
              {"mirrors": {self.registry.host: {"endpoint": [self.registry.url]}}})
        if settings:
            write(f"{a.root}/etc/pintle-kube/containerd.d/test.toml", settings)
        if a.drive:
            a.sh("sync -f /var/lib")
        a.up()
        return a

    def image(self, name, policy="IfNotPresent"):
        return {"image": f"{self.registry.host}/{name}:1", "imagePullPolicy": policy}

    def pod(self, name):
        return Pod(self.a, name, "exec sleep 9999", container=self.image(name))

    def assert_whole(self, name, policy="Never"):
        self.assertEqual(output(self.a, f"p{os.urandom(4).hex()}", "cat /mark",
                                container=self.image(name, policy)), f"hub {name}:1")

    def archive(self, name):
        with open(f"{self.a.home}/{name}.tar", "wb") as file:
            file.write(self.images.oci_archive(self.image(name)["image"], f"hub {name}:1"))
        return file.name

    def await_new_container(self, pod, old):
        wait_for(lambda: self.container(pod) not in (None, old), f"{pod.name} to run again")

    @staticmethod
    def container(pod):
        status = pod.status.get("containerStatuses", [{}])[0]
        return status["containerID"] if "running" in status.get("state", {}) else None


class PowerCuts(Case):
    def test_new_images_and_pods_survive(self):
        a = self.start(disk_mb=1024)
        a.sh(f"install -D -t {lan.HOME}/images {self.archive('imported')}")
        self.assert_whole("imported")
        a.sh(f"rm {lan.HOME}/images/imported.tar")
        a.power_cut()
        a.power_on()
        self.assert_whole("imported")

        self.images.packing = "tar+gzip"
        young = self.pod("pulled").running()
        before, foreign = self.container(young), f"{RESULTS}/podman-{'f' * 64}-eth0"
        a.sh(f"truncate -s 0 {RESULTS}/* {foreign}")  # as the cut leaves them, unless it is late
        a.power_cut()
        a.power_on()
        self.await_new_container(young, before)
        self.assert_whole("pulled")
        young.delete()
        a.sh(f"test -e {foreign} && ! ls -d {ROOT}/*damaged*")
        self.assertIn("D", a.sh(f"lsattr -d {ROOT}/*.content/blobs/sha256").split()[0])

    def test_only_a_new_layer_syncs_the_file_system(self):
        a = self.start(disk_mb=1024)
        self.assert_whole("present", "IfNotPresent")
        pids = a.sh("pgrep -f '^(containerd --config|[^ ]*pintle-kube node) '").split()
        self.assertEqual(len(pids), 2)
        a.sh(f"strace -f -e trace=sync,syncfs -o syncs -p {','.join(pids)} >tracer 2>&1 &")
        wait_for(lambda: all(f"{pid} attached" in a.sh("cat tracer", None) for pid in pids))

        def count():
            return len(re.findall(r" sync(fs)?\(", a.sh("cat syncs")))

        for policy in "IfNotPresent", "Always":
            self.assert_whole("present", policy)
        self.assertEqual(count(), 0)
        self.images.packing = "tar+zstd"
        self.assert_whole("new", "Always")
        self.assertEqual(count(), 1)

    def test_a_layer_that_is_cut_short_gets_another_digest(self):
        done = subprocess.run([PINTLE_KUBE, "unpack-layer"], input=gzip.compress(b"tar")[:-2],
                              capture_output=True, check=False)
        self.assertEqual(done.returncode, 3)
        self.assertNotEqual(done.stdout, b"tar")
        self.assertIn(b"cut short", done.stderr)

    @lan.soak
    def test_pulls_go_on_after_a_rollback_that_leaves_containerd_running(self):
        os.mkdir(f"{self.folder}/package")
        program = shutil.copy(PINTLE_KUBE, f"{self.folder}/package")
        a = self.host("a", pods=True)
        a.install(program)
        a.up()
        os.replace(shutil.copy(releases.program("pintle-kube"), f"{program}.new"), program)
        a.systemctl("restart")
        Pod(a, "web").running()


class Damage(Case):
    def boot_after(self, pod, harm):
        before = self.container(pod)
        self.a.sh(f"systemctl stop pintle-kube-runtime && {harm}")
        self.a.power_off()
        self.a.power_on()
        self.await_new_container(pod, before)

    def test_a_damaged_state_is_set_aside_with_its_images(self):
        a = self.start(disk_mb=1024)
        a.sh(f"install -D -t {lan.HOME}/images {self.archive('app')} {self.archive('only')}")
        pod = Pod(a, "web", "echo run >>/v/runs; exec sleep 999", volumes=[{"name": "v"}],
                  container=self.image("app", "Never") | {
                      "volumeMounts": [{"name": "v", "mountPath": "/v"}]}).running()
        self.assert_whole("only")
        a.sh(f"rm {lan.HOME}/images/only.tar; touch {ROOT}/theirs")
        self.boot_after(pod, f"dd if=/dev/zero of={META} bs=4096 seek=2 count=60 conv=notrunc")
        wait_for(lambda: pod.sh("cat /v/runs") == "run\nrun\n", "the volume's data")
        fix = wait_for(lambda: re.search(r"`(rm -r \S+)`", json.dumps(a.status())), "a warning")

        page = read(f"{SOURCE}/docs/reference/kubernetes/runtime.md")
        steps = re.search(r"(?s)### A damaged database.*?```sh\n(.*?)```", page)[1]
        manifest = digest(self.images.make("hub only:1")[0]).removeprefix("sha256:")
        a.sh("set -e\n" + steps.replace("DIGEST", manifest).replace(
            "NAME:TAG", self.image("only")["image"]))
        self.assert_whole("only")
        a.sh(f"{fix[1]} && test -e {ROOT}/theirs")
        wait_for(lambda: "damaged" not in json.dumps(a.status()), "the warning to go")

    @lan.soak
    def test_each_kind_of_damage_is_found_but_never_while_containers_run(self):
        a = self.start(disk_mb=1024)
        pod = self.pod("app").running()
        unfinished = f"{ROOT}/io.containerd.damaged.unfinished"
        a.sh(f"mkdir {unfinished} && systemctl restart pintle-kube-runtime")
        self.assertEqual(a.sh(f"ls {unfinished}"), "")
        for n, harm in enumerate([f"mv {ROOT}/*.content {unfinished}", f"truncate -s 0 {META}",
                                  f"truncate -s 8192 {SNAPSHOTS}"], 1):
            self.boot_after(pod, harm)
            self.assertEqual(len(a.sh(f"ls -d {ROOT}/*damaged*").split()), n)
        a.kube("reset --force")
        a.sh(f"test ! -e {ROOT}")


class Pulls(Case):
    @lan.soak
    def test_a_stalled_pull_gives_up_and_a_slow_one_does_not(self):
        self.start(f'[{CRI}]\nimage_pull_progress_timeout = "{STALL_S}s"\n', disk_mb=1024)
        self.registry.RequestHandlerClass, self.registry.mended = SlowHandler, threading.Event()
        self.addCleanup(self.registry.mended.set)
        pods = [self.pod(kind) for kind in ("mute", "stuck")]
        for pod in pods:
            pod.await_state(lambda _, pod=pod: "made no progress" in str(pod.warnings()), "give up")
        pods[0].delete()
        self.assertEqual(self.pod("slow").running().warnings(), [])
        self.registry.mended.set()
        pods[1].running()


@unittest.skipUnless(shutil.which("crun"), "needs crun")
class LightHost(lan.TestCase):
    def test_a_pod_ends_although_the_cleanup_of_its_containers_times_out(self):
        a = self.host("a", pods=True, runtime="product")
        a.sh(f"install -D /dev/null {ROOT}/io.containerd.internal.v1.opt/light")
        write(f"{a.root}/usr/local/sbin/crun", SLOW_CRUN.format(shutil.which("crun")))
        a.sh("chmod +x /usr/local/sbin/crun")
        a.up()
        pod = Pod(a, "slow", "trap exit TERM; sleep 9999 & wait").running()
        self.assertEqual(shims.program(pod), "crun")
        tasks = a.sh(f"ls {shims.TASKS}; touch /run/timed-out").split()
        pod.delete()

        def check():
            left = a.sh(f"""pgrep -a '^(containerd-shim|pause)'; ip netns list
                find {shims.TASKS} {shims.STATE}/runc/k8s.io /var/lib/kubelet/pods -mindepth 1 \\
                    -name .cache -prune -o -print
                find /sys/fs/cgroup -name 'pod*'; grep {shims.TASKS} /proc/mounts""", None)
            self.assertEqual(left + a.ctr("containers list -q"), "")

        wait_to_pass(check, "the remains of the pod to go")
        self.assertCountEqual(a.sh("cat /run/timed-out").split(), tasks)


class AirGap(Case):
    def start_with(self, runtime):
        a = self.host("a", pods=True, registry=False, disk_mb=1024)
        write(f"{a.root}/etc/containerd/config.toml", f"""version = 2\n[{CRI}]
            restrict_oom_score_adj = true\ncni.bin_dir = "/usr/lib/cni"\n""")
        write(f"{a.root}/etc/systemd/system/containerd.service",
              f"[Service]\nType=notify\nExecStart={shutil.which('containerd')}\nKillMode=process\n")
        a.save_image()
        a.up(f"--node-flag=--runtime={runtime}")
        self.assertEqual(output(a, "first", "echo runs"), "runs\n")
        version = a.get("/api/v1/nodes/a")["status"]["nodeInfo"]["containerRuntimeVersion"]
        self.assertIn(version.split("//")[1], a.sh("containerd --version"))
        return a, tuple(map(int, re.findall(r"\d+", version)[:2]))

    @lan.soak
    def test_the_systems_containerd_gets_a_pause_image(self):
        a, _ = self.start_with("system")
        self.assertIn("the built-in sandbox image stands in", a.log())

    @lan.soak
    def test_its_own_starts_and_mounts_no_more_of_an_image_than_was_asked(self):
        a, version = self.start_with("own")
        pod = Pod(a, "part", "ls /v/sh", restartPolicy="Never",
                  volumes=[{"name": "v", "image": {"reference": "busybox:1.37"}}],
                  container={"volumeMounts": [{"name": "v", "mountPath": "/v", "subPath": "bin"}]})
        if version < (2, 2):
            wait_for(lambda: "subPath need containerd 2.2" in str(pod.warnings()), "the cause")
        else:
            self.assertEqual(pod.ended().log(), "/v/sh\n")

    @lan.soak
    def test_a_new_host_shares_shims_only_with_a_tested_version(self):
        a, version = self.start_with("own")
        pods = [Pod(a, name, "exec sleep 9999").running() for name in ("one", "other")]
        self.assertEqual(set(map(shims.program, pods)), {"runc"})
        self.assertEqual(shims.are_shared(a), version == (2, 3))


if __name__ == "__main__":
    lan.main(pods=True)
