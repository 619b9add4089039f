"""Volumes of real containers."""
import base64
import importlib.util
import json
import os
import shutil
import tempfile
import unittest
import unittest.mock

from rigs.harness import upstream, wait_for
from rigs.hung import hanging
from rigs.node_host import DEFAULT, NODE, ROOT_DIR, KubeletCase, enter, pod, read, run, write
from rigs.signer import BUNDLES, REQUESTS, Signer, key_of

STORAGE = "/apis/storage.k8s.io/v1"
HAS_DISKS = os.path.exists("/dev/loop-control") and shutil.which("mkfs.ext4")


class Volumes(KubeletCase):
    def post(self, path, name, **content):
        return self.api.ok("POST", path, {"metadata": {"name": name}, **content})

    def folder(self):
        return os.path.dirname(write(f"{tempfile.mkdtemp(dir='/var/lib')}/precious", "kept"))

    def claim(self, name, annotations=None, **source):
        size, modes = {"storage": "1Gi"}, ["ReadWriteOnce"]
        self.api.ok("POST", "/api/v1/persistentvolumes", {
            "metadata": {"name": name, "annotations": annotations},
            "spec": {"capacity": size, "accessModes": modes, **source}})
        self.post(f"{DEFAULT}/persistentvolumeclaims", name,
                  spec={"volumeName": name, "accessModes": modes, "resources": {"requests": size},
                        "volumeMode": source.get("volumeMode", "Filesystem")})
        return {"persistentVolumeClaim": {"claimName": name}}

    def local_claim(self, name, path, **spec):
        term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
        return self.claim(name, local={"path": path}, **spec,
                          nodeAffinity={"required": {"nodeSelectorTerms": [term]}})

    def driver(self, name):
        from rigs.csi_driver import Driver
        self.post(f"{STORAGE}/csidrivers", name, spec={"attachRequired": False})
        driver = Driver(self.folder(), name)
        self.addCleanup(driver.stop)
        return driver

    def loop_device(self, mebibytes):
        file = f"{self.folder()}/disk"
        run("truncate", f"--size={mebibytes}M", file)
        device = run("losetup", "--find", "--show", file).strip()
        self.addCleanup(run, "losetup", "--detach", device)
        return device

    def await_removal(self, uid):
        wait_for(lambda: not os.path.exists(f"{ROOT_DIR}/pods/{uid}"), "the pod's folder to go")
        self.assertNotIn(uid, read("/proc/self/mountinfo"))

    def test_projections_wait_for_their_objects_and_follow_them(self):
        self.post(f"{DEFAULT}/secrets", "word", stringData={"word": "secret"})
        labels = {"path": "pod/labels", "fieldRef": {"fieldPath": "metadata.labels"}}
        sources = [{"secret": {"name": "word"}}, {"downwardAPI": {"items": [labels]}},
                   {"configMap": {"name": "never", "optional": True}},
                   {"serviceAccountToken": {"path": "token", "audience": "vault"}}]
        uid = self.create(pod("files", volumes={
            "config": {"configMap": {"name": "late", "defaultMode": 0o400}},
            "all": {"projected": {"sources": sources}}},
            mounts=[{"name": "config", "mountPath": "/pinned", "subPath": "a"}],
            securityContext={"fsGroup": 3000, "runAsUser": 1000}))
        self.await_event("files", 'configmap "late" not found')
        self.post(f"{DEFAULT}/configmaps", "late", data={"a": "one", "b": "two"})
        self.await_ready("files")
        self.assertEqual(
            self.shell("files", "stat -Lc %a:%u:%g /config /config/a /all /all/token").split(),
            ["2777:0:3000", "440:0:3000", "3777:0:3000", "640:1000:3000"])
        claims = json.loads(base64.urlsafe_b64decode(
            self.shell("files", "cat /all/token").split(".")[1] + "=="))
        self.assertEqual((claims["aud"], claims["kubernetes.io"]["pod"]["uid"]), (["vault"], uid))
        self.assertIn("Read-only", self.shell("files", "touch /config/x"))

        self.restart()
        self.api.ok("PATCH", f"{DEFAULT}/configmaps/late", {"data": {"a": "new", "b": None}})
        self.api.ok("PATCH", f"{DEFAULT}/pods/files", {"metadata": {"labels": {"x": "y"}}})
        wait_for(lambda: self.shell("files", "cat /config/* /pinned /all/word /all/pod/labels")
                 == 'newonesecretx="y"', "the new files")
        self.delete("files")
        self.await_removal(uid)

    def test_a_pod_gets_a_certificate_and_the_authorities_that_it_trusts(self):
        signer = Signer()

        def sign():
            def unanswered():
                return [row for row in self.api.ok("GET", REQUESTS)["items"] if not row["status"]]
            wait_for(unanswered, "a request")
            request, = unanswered()
            status = signer.issue(key_of(request))
            self.api.ok("PATCH", f"{REQUESTS}/{request['metadata']['name']}/status",
                        {"status": status})
            return status["certificateChain"]

        self.post(BUNDLES, "ours", spec={"trustBundle": signer.pem})
        uid = self.create(pod("client", volumes={"tls": {"projected": {"sources": [
            {"podCertificate": {"signerName": "example.com/pods", "keyType": "ECDSAP384",
                                "keyPath": "key", "certificateChainPath": "chain"}},
            {"clusterTrustBundle": {"name": "ours", "path": "ours"}},
            {"clusterTrustBundle": {"signerName": "kubernetes.io/kube-apiserver-serving",
                                    "labelSelector": {}, "path": "api"}}]}}},
            securityContext={"runAsUser": 1000}))
        chain = sign()
        self.await_ready("client")
        self.assertEqual(self.shell("client", "cat /tls/chain /tls/ours /tls/api"),
                         chain + signer.pem + read(f"{self.plane.ca}.crt"))
        self.assertEqual(self.shell("client", "stat -Lc %a:%u /tls/key"), "600:1000\n")
        secret = self.shell("client", "cat /tls/key").splitlines()[2]
        self.assertIn('kubelet_podcertificate_states{signer_name="example.com/pods",'
                      'state="fresh"} 1', self.node.ok("GET", "/metrics").decode())
        self.assertNotIn(secret, self.kubelet.log())

        self.restart()
        chain = sign()
        wait_for(lambda: self.shell("client", "cat /tls/chain") == chain, "the new certificate")
        self.assertNotIn(secret, self.shell("client", "cat /tls/key"))
        self.assertEqual(self.get("client")["status"]["containerStatuses"][0]["restartCount"], 0)
        self.delete("client")
        self.await_removal(uid)
        wait_for(lambda: not self.api.ok("GET", REQUESTS)["items"], "the requests to go")

    def test_volumes_and_files_can_be_mounted_below_a_projection(self):
        self.post(f"{DEFAULT}/configmaps", "outer", data={"own": "1", "covered": "0"})
        self.post(f"{DEFAULT}/secrets", "inner", stringData={"key": "2"})
        volumes = {"outer": {"configMap": {"name": "outer"}},
                   "inner": {"secret": {"secretName": "inner"}}}
        self.start(pod("nested", volumes=volumes, mounts=[
            {"name": "inner", "mountPath": "/outer/a/tls/"},
            {"name": "inner", "mountPath": "/outer/b/file", "subPath": "key"},
            {"name": "inner", "mountPath": "/outer/covered", "subPath": "key"}]))
        self.assertEqual(self.shell("nested", "cd /outer; cat own a/tls/key b/file covered"),
                         "1222")

    def test_a_pod_gets_the_group_in_its_volumes_annotation(self):
        volume = self.local_claim("marked", self.folder(),
                                  annotations={"pv.beta.kubernetes.io/gid": "4321"})
        self.start(pod("member", volumes={"v": volume}))
        self.assertIn("4321", self.shell("member", "id -G").split())

    def test_a_link_in_a_sub_path_cannot_leave_the_volume(self):
        volume = self.folder()
        os.symlink(self.folder(), f"{volume}/link")
        self.create(pod("link", volumes={"v": {"hostPath": {"path": volume}}},
                        mounts=[{"name": "v", "mountPath": "/sub", "subPath": "link/made"}]))
        self.await_event("link", "leads out of the volume")
        self.assertEqual(os.listdir(f"{volume}/link"), ["precious"])

    def test_removal_keeps_persistent_data_and_stops_at_a_foreign_mount(self):
        data, foreign = self.folder(), self.folder()
        local = self.local_claim("local", data)
        uid = self.start(pod("data", volumes={
            "local": local, "scratch": {"emptyDir": {}},
            "memory": {"emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}}},
            mounts=[{"name": "local", "mountPath": "/sub", "subPath": "a/b"}],
            securityContext={"fsGroup": 3000}))
        self.assertIn("size=1024k", self.shell("data", "echo 1 >/sub/f; grep /memory /proc/mounts"))
        wait_for(lambda: b'persistentvolumeclaim="local"' in self.node.ok("GET", "/metrics"))
        inner = f"{ROOT_DIR}/pods/{uid}/volumes/kubernetes.io~empty-dir/scratch/inner"
        self.kubelet.kill()
        run("mount", "--mkdir", "--bind", foreign, inner)
        self.api.ok("DELETE", f"{DEFAULT}/pods/data?gracePeriodSeconds=0")
        self.restart()
        self.await_log("still mounted")
        run("umount", inner)
        self.await_removal(uid)
        self.assertEqual((read(f"{foreign}/precious"), read(f"{data}/a/b/f")), ("kept", "1\n"))
        self.assertEqual(os.stat(f"{data}/precious").st_gid, 3000)

    def test_a_second_pod_leaves_the_group_of_a_local_volume_alone(self):
        data = self.folder()
        volumes = {"v": self.local_claim("common", data)}
        for name, group in ("database", 3000), ("backup", 4000):
            self.start(pod(name, volumes=volumes, securityContext={"fsGroup": group}))
            self.assertEqual(os.stat(f"{data}/precious").st_gid, 3000)

    def test_a_pod_starts_on_a_volume_that_refuses_its_group(self):
        volumes = {"v": self.local_claim("fixed", self.folder(), mountOptions=["ro"])}
        self.start(pod("reader", volumes=volumes, securityContext={"fsGroup": 3000}))
        self.await_event("reader", "apply fsGroup")

    def create_on_an_immutable_file(self, name):
        """Returns that file."""
        data = self.folder()
        run("chattr", "+i", f"{data}/precious")
        self.addCleanup(run, "chattr", "-i", f"{data}/precious")
        self.create(pod(name, volumes={"v": self.local_claim(name, data)}, securityContext={
            "fsGroup": 3000, "fsGroupChangePolicy": "OnRootMismatch"}))
        self.await_event(name, "apply fsGroup")
        return f"{data}/precious"

    def test_a_group_that_failed_at_one_file_is_applied_again_before_the_pod_starts(self):
        file = self.create_on_an_immutable_file("patient")
        run("chattr", "-i", file)
        self.await_ready("patient")
        self.assertEqual(os.stat(file).st_gid, 3000)

    @unittest.skipUnless("PINTLE_SOAK" in os.environ, "set PINTLE_SOAK=1")
    def test_a_pod_starts_in_the_end_beside_a_file_that_refuses_its_group(self):
        file = self.create_on_an_immutable_file("resigned")
        wait_for(lambda: self.get("resigned")["status"]["phase"] == "Running", "the start", 180)
        top = os.stat(os.path.dirname(file))
        self.assertEqual((top.st_gid, top.st_mode & 0o7777), (3000, 0o770))

    def threads(self):
        return len(os.listdir(f"/proc/{self.kubelet.popen.pid}/task"))

    @unittest.skipUnless("PINTLE_SOAK" in os.environ, "set PINTLE_SOAK=1")
    def test_a_hung_path_holds_up_only_its_own_pods(self):
        path = self.folder()
        sources = {"host": {"hostPath": {"path": path, "type": "DirectoryOrCreate"}},
                   "disk": self.local_claim("disk", path)}
        with hanging(path):
            for name, source in sources.items():
                self.create(pod(name, volumes={"v": source}))
            self.start(pod("healthy"))

    def test_a_hung_claim_is_left_out_of_the_metrics_and_takes_one_thread(self):
        paths = {"hung": self.folder(), "sound": self.folder()}
        self.start(pod("measured", volumes={
            name: self.claim(name, hostPath={"path": path}) for name, path in paths.items()}))
        before = self.threads()
        with hanging(paths["hung"]):
            for _ in range(10):
                self.assertNotIn(b'claim="hung"', self.node.ok("GET", "/metrics"))
            wait_for(lambda: b'claim="sound"' in self.node.ok("GET", "/metrics"))
            wait_for(lambda: self.threads() <= before + 1, "threads to end")
        wait_for(lambda: b'claim="hung"' in self.node.ok("GET", "/metrics"))

    def test_a_volume_that_cannot_be_had_is_named_in_an_event(self):
        helper = write(f"{self.folder()}/mount", '#!/bin/sh\necho "$@"; exit 1\n')
        os.chmod(helper, 0o755)
        with unittest.mock.patch.dict(os.environ, PATH=f"{os.path.dirname(helper)}:/usr/bin"):
            self.restart()
        self.addCleanup(self.restart)
        self.create(pod("wrong", volumes={
            "file": {"hostPath": {"path": "/var/lib", "type": "File"}},
            "nfs": {"nfs": {"server": "::1", "path": "/x", "readOnly": True}},
            "old": self.claim("old", {"volume.beta.kubernetes.io/mount-options": "hard,vers=3"},
                              nfs={"server": "::1", "path": "/y"}),
            "flex": {"flexVolume": {"driver": "a/b"}}}))
        for text in ("is not a file", "-t nfs -o defaults,ro -- [::1]:/x", "is not implemented",
                     "-o defaults,hard,vers=3 -- [::1]:/y"):
            self.await_event("wrong", text)

    @unittest.skipUnless(importlib.util.find_spec("grpc"), "no python3-grpcio")
    def test_a_csi_volume_is_attached_staged_shared_grown_and_released(self):
        from rigs.csi_driver import NAME, Driver, decode, string_map
        self.post(f"{STORAGE}/csidrivers", NAME, spec={
            "podInfoOnMount": True, "volumeLifecycleModes": ["Persistent", "Ephemeral"],
            "tokenRequests": [{"audience": "folders"}]})
        self.post(f"{DEFAULT}/secrets", "stage", stringData={"key": "k"})
        driver = Driver(self.folder())
        self.addCleanup(driver.stop)

        def drivers():
            return self.api.call("GET", f"{STORAGE}/csinodes/node-1")[1].get("spec", {}).get(
                "drivers")

        self.assertEqual(wait_for(drivers), [{
            "name": NAME, "nodeID": "id-1", "topologyKeys": [f"{NAME}/rack"],
            "allocatable": {"count": 7}}])
        volume = self.claim("csi", csi={
            "driver": NAME, "volumeHandle": "h",
            "nodeStageSecretRef": {"namespace": "default", "name": "stage"}})
        first = self.create(pod("first", volumes={"v": volume}))
        wait_for(lambda: self.api.ok("GET", NODE)["status"].get("volumesInUse"))
        attachment = wait_for(lambda: self.api.ok("GET", f"{STORAGE}/volumeattachments")["items"])
        self.assertFalse(driver.requests("NodeStageVolume"))
        self.api.ok("PATCH", "/api/v1/persistentvolumes/csi",
                    {"spec": {"capacity": {"storage": "2Gi"}}})
        self.api.ok(
            "PATCH", f"{STORAGE}/volumeattachments/{attachment[0]['metadata']['name']}/status",
            {"status": {"attached": True, "attachmentMetadata": {"lun": "1"}}})
        self.await_ready("first")
        stage = driver.requests("NodeStageVolume")[0]
        self.assertEqual((string_map(stage[2]), string_map(stage[5])), ({"lun": "1"}, {"key": "k"}))
        context = string_map(driver.requests("NodePublishVolume")[0][8])
        self.assertEqual(context["csi.storage.k8s.io/pod.uid"], first)
        self.assertIn("folders", json.loads(context["csi.storage.k8s.io/serviceAccount.tokens"]))
        self.assertEqual(decode(driver.requests("NodeExpandVolume")[0][3][0]), {1: [2 << 30]})
        claim = self.api.ok("GET", f"{DEFAULT}/persistentvolumeclaims/csi")
        self.assertEqual(claim["status"]["capacity"], {"storage": "2Gi"})
        wait_for(lambda: b'capacity_bytes{namespace="default",persistentvolumeclaim="csi"} 100\n'
                 in self.node.ok("GET", "/metrics"), "the driver's own figure")
        self.assertEqual(driver.requests("NodeGetVolumeStats")[0][2],
                         driver.requests("NodePublishVolume")[0][4])

        second = self.start(pod("second", volumes={"v": volume, "own": {"csi": {"driver": NAME}}}))
        note = f"{ROOT_DIR}/pods/{second}/volumes/kubernetes.io~csi/csi/vol_data.json"
        text = read(note)
        write(note, "")
        self.api.ok("DELETE", f"{DEFAULT}/pods/first")
        wait_for(lambda: driver.requests("NodeUnstageVolume")
                 or "stays staged" in self.kubelet.log())
        write(note, text)
        self.await_removal(first)
        self.assertFalse(driver.requests("NodeUnstageVolume"))
        self.assertEqual(self.shell("second", "cat /v/precious /own/precious"), "keptkept")
        self.kubelet.kill()
        self.api.ok("DELETE", f"{DEFAULT}/pods/second?gracePeriodSeconds=0")
        write(note, "")
        self.restart()
        self.await_log("vol_data.json cannot be read")
        write(note, text)
        self.await_removal(second)
        self.assertEqual(len(driver.requests("NodeUnstageVolume")), 1)
        self.assertEqual(read(f"{driver.folder}/precious"), "kept")
        wait_for(lambda: not self.api.ok("GET", NODE)["status"].get("volumesInUse"))
        driver.stop()
        wait_for(lambda: not drivers(), "the driver to leave the CSINode")

    @unittest.skipUnless(importlib.util.find_spec("grpc"), "no python3-grpcio")
    def test_a_refused_volume_is_released_only_if_the_driver_may_have_begun(self):
        driver = self.driver("refuses.example.com")
        volume = self.claim("refused", csi={"driver": "refuses.example.com", "volumeHandle": "h"})
        for name, code, undone in ("final", "INVALID_ARGUMENT", 0), ("open", "ABORTED", 1):
            driver.refusals["NodeStageVolume"] = code
            uid = self.create(pod(name, volumes={"v": volume}))
            self.await_event(name, f"refused with {code}")
            self.api.ok("DELETE", f"{DEFAULT}/pods/{name}")
            self.await_removal(uid)
            self.assertEqual(len(driver.requests("NodeUnstageVolume")), undone)

    @unittest.skipUnless(importlib.util.find_spec("grpc"), "no python3-grpcio")
    def test_a_claim_shows_the_resizer_how_its_expansion_went(self):
        from rigs.csi_driver import decode
        driver = self.driver("grows.example.com")
        volume = self.claim("grows", csi={"driver": "grows.example.com", "volumeHandle": "h"})
        claim = f"{DEFAULT}/persistentvolumeclaims/grows"
        wait_for(lambda: self.api.ok("GET", claim)["status"]["phase"] == "Bound")
        self.api.ok("PATCH", "/api/v1/persistentvolumes/grows",
                    {"spec": {"capacity": {"storage": "9Gi"}}})
        for name, state, size, code, outcome in (
            ("early", "ControllerResizeInProgress", 9, None, "ControllerResizeInProgress"),
            ("slow", "NodeResizePending", 9, "ABORTED", "NodeResizeInProgress"),
            ("huge", "NodeResizePending", 9, "OUT_OF_RANGE", "NodeResizeInfeasible"),
            ("smaller", "NodeResizePending", 5, None, None),
        ):
            driver.refusals["NodeExpandVolume"] = code
            self.api.ok("PATCH", f"{claim}/status", {"status": {
                "allocatedResources": {"storage": f"{size}Gi"},
                "allocatedResourceStatuses": {"storage": state}}})
            uid = self.start(pod(name, volumes={"v": volume}))
            status = self.api.ok("GET", claim)["status"]
            self.assertEqual(status.get("allocatedResourceStatuses", {}).get("storage"), outcome)
            self.assertEqual([condition["type"] for condition in status.get("conditions", [])
                              if condition["type"] != "Unused"],  # that one is a controller's
                             ["NodeResizeError"] * (name == "huge"))
            self.api.ok("DELETE", f"{DEFAULT}/pods/{name}?gracePeriodSeconds=0")
            self.await_removal(uid)
        self.assertEqual(status["capacity"], {"storage": "5Gi"})
        self.assertEqual([decode(request[3][0])[1][0] >> 30
                          for request in driver.requests("NodeExpandVolume")], [9, 9, 5])

    @unittest.skipUnless(HAS_DISKS, "no loop devices, or no e2fsprogs")
    @unittest.skipUnless("PINTLE_SOAK" in os.environ, "set PINTLE_SOAK=1")
    def test_the_disks_of_upstreams_kubelet_are_free_once_their_pod_is_gone(self):
        def holders():
            lines = run("losetup", "--list").splitlines() + read("/proc/mounts").splitlines()
            return [line for line in lines if f" {ROOT_DIR}/plugins/" in line
                    and "/inherited-" in line]

        command = [upstream("kubelet"), *self.kubelet.command[2:]]
        manifest = pod("heir", volumes={"v": self.local_claim("inherited-v", self.loop_device(32))},
                       container={"volumeDevices": [{"name": "raw", "devicePath": "/dev/raw"}]})
        manifest["spec"]["volumes"].append({"name": "raw", **self.local_claim(
            "inherited-raw", self.loop_device(8), volumeMode="Block")})
        self.kubelet.stop()
        theirs = self.plane.run(command)
        uid = self.start(manifest)
        theirs.kill()
        before = holders()
        self.restart()
        self.assertEqual(len(before), 3, before)
        wait_for(lambda: len(holders()) == 2, "the disk's first mount to go")
        self.assertEqual(self.shell("heir", "ls /v"), "lost+found\n")
        self.api.ok("DELETE", f"{DEFAULT}/pods/heir?gracePeriodSeconds=0")
        self.await_removal(uid)
        self.assertEqual(holders(), [])

    @unittest.skipUnless(HAS_DISKS, "no loop devices, or no e2fsprogs")
    def test_a_blank_disk_is_formatted_once(self):
        device = self.loop_device(32)
        volume = self.local_claim("blank", device)
        first = self.start(pod("formats", volumes={"v": volume}))
        self.shell("formats", "echo -n kept >/v/precious")
        self.api.ok("DELETE", f"{DEFAULT}/pods/formats?gracePeriodSeconds=0")
        self.await_removal(first)
        second = self.start(pod("finds", volumes={"v": volume}))
        self.assertEqual(self.shell("finds", "cat /v/precious"), "kept")
        self.api.ok("DELETE", f"{DEFAULT}/pods/finds?gracePeriodSeconds=0")
        self.await_removal(second)

    @unittest.skipUnless(HAS_DISKS, "no loop devices, or no e2fsprogs")
    def test_a_disk_with_other_content_is_not_formatted(self):
        device = self.loop_device(32)
        run("mkswap", device)
        before = run("sha256sum", device)
        self.create(pod("swapped", volumes={"v": self.local_claim("swap", device)}))
        self.await_event("swapped", "swap'")
        self.assertEqual(run("sha256sum", device), before)

    @unittest.skipUnless(HAS_DISKS, "no loop devices, or no e2fsprogs")
    def test_a_disk_that_only_seems_blank_or_is_read_only_is_not_formatted(self):
        used, blank = self.loop_device(32), self.loop_device(32)
        run("mkfs.ext4", "-q", "-L", "precious", used)
        run("mount", "--bind", shutil.which("true"), shutil.which("wipefs"))  # as on a read error
        self.addCleanup(run, "umount", shutil.which("wipefs"))
        uid = self.start(pod("used", volumes={"v": self.local_claim("used", used)}))
        self.assertEqual(run("e2label", used), "precious\n")
        self.api.ok("DELETE", f"{DEFAULT}/pods/used?gracePeriodSeconds=0")
        self.await_removal(uid)
        volume = self.local_claim("read-only", blank, mountOptions=["noatime,ro"])
        self.create(pod("read-only", volumes={"v": volume}))
        self.await_event("read-only", "is blank, and is to be read-only")

    @unittest.skipUnless(importlib.util.find_spec("grpc"), "no python3-grpcio")
    def test_in_tree_volumes_go_to_the_csi_driver(self):
        from rigs.csi_driver import Driver, string_map
        driver = Driver(self.folder(), "disk.csi.azure.com")
        self.addCleanup(driver.stop)

        def disk(name):
            return {"azureDisk": {"kind": "Managed", "diskName": name,
                                  "diskURI": f"/subscriptions/{name}"}}

        def attachments():
            return self.api.ok("GET", f"{STORAGE}/volumeattachments")["items"]

        uid = self.create(pod("old", volumes={"a": self.claim("a", **disk("a")), "b": disk("b")}))
        wait_for(lambda: len(attachments()) == 2)
        for attachment in attachments():
            self.api.ok(
                "PATCH", f"{STORAGE}/volumeattachments/{attachment['metadata']['name']}/status",
                {"status": {"attached": True}})
        self.await_ready("old")
        self.assertEqual(self.shell("old", "cat /a/precious /b/precious"), "keptkept")
        self.assertEqual({request[1][0]: string_map(request[6])["kind"]
                          for request in driver.requests("NodeStageVolume")},
                         {b"/subscriptions/a": "Managed", b"/subscriptions/b": "Managed"})
        self.assertEqual(sorted(os.listdir(f"{ROOT_DIR}/pods/{uid}/volumes/kubernetes.io~csi")),
                         ["a", "~subscriptions~b"])
        annotations = self.api.ok("GET", f"{STORAGE}/csinodes/node-1")["metadata"]["annotations"]
        self.assertIn("kubernetes.io/azure-disk",
                      annotations["storage.alpha.kubernetes.io/migrated-plugins"].split(","))
        self.api.ok("DELETE", f"{DEFAULT}/pods/old?gracePeriodSeconds=0")
        self.await_removal(uid)
        wait_for(lambda: not attachments(), "the volumes to be detached")


if __name__ == "__main__":
    enter()
    unittest.main()
