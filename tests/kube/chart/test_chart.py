"""The store's Helm chart, and its founding marker, against an API server and without containers.

It also passes with kube-apiserver in PINTLE_APISERVER. addons/chart_guide.py has real pods.
"""
import itertools
import json
import pathlib
import shutil
import subprocess
import sys
import unittest

import yaml

from rigs.chart_pods import Pod, isolate_names
from rigs.harness import ROOT, Plane, free_port, make_certificate, upstream, wait_for, wait_to_pass
from fixtures.bucket import KEY_ID, SECRET, S3Server, age_keygen
from rigs.lan import soak

CHART = f"{ROOT}/tools/chart"
NO_QUORUM = "the cluster was founded before, and no member has a quorum"
RECOVER = "bash", "/chart/member.sh", "recover"
OPEN = {"auth": {"generate": False}, "tls": {"generatePeer": False}}
ALL_FEATURES = {
    "replicas": 5, "tls": {"clientSecret": "client", "peerSecret": "peer"},
    "auth": {"secret": "root"}, "podMonitor": {"enabled": True, "labels": {"release": "watch"}},
    "backup": {"url": "s3://b/p?region=r", "credentialsSecret": "s3", "recipients": ["age1x"]},
    "restore": {"url": "s3://b/p", "identitySecret": "key", "flags": ["--history=latest"]},
    "networkPolicy": {"clientNamespaces": ["shop"]},
    "env": {"ETCD_QUOTA_ALARM_CLEARS": "false"}, "podLabels": {"a": "b"},
    "podAnnotations": {"a": "b"}, "nodeSelector": {"a": "b"},
    "tolerations": [{"operator": "Exists"}], "imagePullSecrets": [{"name": "pull"}],
    "extraVolumes": [{"name": "more", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "more", "mountPath": "/more"}]}
namespaces = (f"test-{number}" for number in itertools.count())


def helm(*words, **values):
    return subprocess.run([upstream("helm"), *words, "--values=-"], input=json.dumps(values),
                          text=True, capture_output=True, check=False)


def render(*flags, chart=CHART, **values):
    done = helm("template", "store", chart, *flags, **values)
    assert done.returncode == 0, done.stderr
    return list(yaml.safe_load_all(done.stdout))


class Release(unittest.TestCase):
    """Each test has a namespace at the level `restricted`, and five pods that it may start."""

    plane = None

    def setUp(self):
        upstream("helm")
        Release.plane = Release.plane or unittest.enterModuleContext(Plane())
        self.api, self.namespace = self.plane.api, self.choose_namespace()
        self.core = f"/api/v1/namespaces/{self.namespace}"
        self.marker = f"{self.core}/configmaps/store-founded"
        self.set = f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/store"
        self.api.ok("POST", "/api/v1/namespaces", {"metadata": {
            "name": self.namespace,
            "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        self.pods = [Pod(self.plane, self.namespace, number) for number in range(5)]
        self.addCleanup(self.end_pods)

    def choose_namespace(self):
        return next(namespaces)

    def end_pods(self):
        for pod in self.pods:
            pod.kill()
            if pod.process:
                print(f"--- {pod.name}\n{pod.process.log()[-2500:]}", file=sys.stderr)
            shutil.rmtree(pod.root, ignore_errors=True)

    def apply(self, **values):
        """As a GitOps tool does. Returns the pods."""
        for each in render("-n", self.namespace, **values):
            group = "api/v1" if each["apiVersion"] == "v1" else f"apis/{each['apiVersion']}"
            plural = f"{each['kind'].lower()}s".replace("policys", "policies")
            self.api.ok("PATCH", f"/{group}/namespaces/{self.namespace}/{plural}/"
                        f"{each['metadata']['name']}?fieldManager=test&fieldValidation=Strict",
                        each, {"Content-Type": "application/apply-patch+yaml"})
        return self.pods[:values.get("replicas", 3)]

    def reinstall(self, **values):
        self.api.ok("DELETE", self.set)
        return self.apply(**values)

    def secret(self, name, data):
        self.api.call("DELETE", f"{self.core}/secrets/{name}")
        self.api.ok("POST", f"{self.core}/secrets",
                    {"metadata": {"name": name}, "stringData": data})

    def start(self, *pods):
        for pod in [pod.start() for pod in pods]:
            pod.await_probe("readiness")

    def found(self, **values):
        self.start(*(pods := self.apply(**values)))
        pods[0].ctl("put", "key", "kept")
        self.assert_kept(*pods)
        return pods

    def assert_kept(self, *pods):
        for pod in pods:
            pod.await_probe("readiness")
            found = wait_to_pass(lambda: pod.ctl("get", "key", "--print-value-only"))
            self.assertEqual(found, "kept", pod.name)

    def tls(self):
        names = f"subjectAltName=DNS:*.{self.pods[0].host.partition('.')[2]},IP:127.0.0.1"
        for port in "client", "peer":
            ca = make_certificate(f"{self.pods[0].root}/{port}-ca", f"/CN={port}-ca")
            stem = make_certificate(f"{ca}-signed", "/CN=store", ca, [names])
            files = {"ca.crt": f"{ca}.crt", "tls.crt": f"{stem}.crt", "tls.key": f"{stem}.key"}
            self.secret(port, {key: pathlib.Path(path).read_text() for key, path in files.items()})
        return {"clientSecret": "client", "peerSecret": "peer"}

    def assert_compression(self, wanted, *pods):
        for pod in pods:
            answer = pod.ask_peer_port("raft/probing").stdout
            self.assertEqual(json.loads(answer).get("Compresses", False), wanted, pod.name)

    def assert_closed(self, *pods):
        for pod in pods:
            done = pod.run("pintlectl", "get", "key", without=["PINTLE_USER_FILE"])
            self.assertIn("user name is empty", done.stderr)
            self.assertIn("peerURLs", pod.ask_peer_port("members").stdout)
            for scheme in "http", "https":
                done = pod.run("curl", "-sfk", f"{scheme}://{pod.host}:2380/members")
                self.assertEqual((bool(done.returncode), done.stdout), (True, ""))

    def open_ports(self, pod):
        """The ports that `status` calls open, once the member has judged them."""
        def judged():
            page = pod.run("curl", "-s", f"http://{pod.address}:2381/metrics").stdout
            return 'pintle_port_open{port="peer"}' in page

        wait_for(judged, "the member's verdict on its ports")
        report = json.loads(pod.run("pintlectl", "status", "-w", "json").stdout)
        return [each["kind"] for each in report["faults"] if each["kind"].endswith("port-open")]

    def generated(self):
        """The data of the Secrets that the members have made."""
        return {each["metadata"]["name"]: each["data"]
                for each in self.api.ok("GET", f"{self.core}/secrets?labelSelector=pintle/store")[
                    "items"]}

    def is_sealed(self):
        return self.api.call("GET", self.marker)[1].get("immutable", False)


class Manifests(Release):

    def test_helm_finds_no_fault(self):
        done = helm("lint", "--strict", CHART, **ALL_FEATURES)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_the_pod_is_restricted(self):
        self.apply(**ALL_FEATURES | {"podMonitor": {}})
        spec = self.api.ok("GET", self.set)["spec"]["template"]["spec"]
        spec["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": "data"}})
        request = "POST", f"{self.core}/pods?dryRun=All", {"metadata": {"name": "a"}, "spec": spec}
        self.api.ok(*request)
        del spec["securityContext"]
        self.assertEqual(self.api.call(*request)[0], 403)

    def test_an_upgrade_renders_the_same_and_neither_has_the_marker(self):
        objects = render(**ALL_FEATURES)
        self.assertEqual(objects, render("--is-upgrade", **ALL_FEATURES))
        self.assertNotIn("store-founded", [each["metadata"]["name"] for each in objects])

    def test_a_schedule_brings_the_undo_log_unless_it_is_refused(self):
        name, schedule = "ETCD_SNAPSHOT_UNDO_LOG", {"ETCD_SNAPSHOT_SCHEDULE": "6h"}
        for env, values in ({}, []), (schedule, ["true"]), (schedule | {name: "false"}, ["false"]):
            members, = (each for each in render(env=env) if each["kind"] == "StatefulSet")
            variables = members["spec"]["template"]["spec"]["containers"][0]["env"]
            self.assertEqual([each["value"] for each in variables if each["name"] == name], values)

    def test_bad_values_are_refused_by_name(self):
        for name, values in {
            "replicas": {"replicas": 2},
            "replicaCount": {"replicaCount": 3},
            "dataDir": {"persistence": {"dataDir": "../outside"}},
            "restore.url": {"restore": {"identitySecret": "key"}},
            "ETCD_INITIAL_CLUSTER_STATE": {"env": {"ETCD_INITIAL_CLUSTER_STATE": "new"}},
            "fullnameOverride": {"fullnameOverride": "x" * 53},
            "clientNamespaces": {"networkPolicy": {"enabled": False, "clientNamespaces": ["a"]}},
        }.items():
            with self.subTest(name), self.assertRaisesRegex(AssertionError, name):
                render(**values)

    def test_global_values_apply_unless_the_chart_has_its_own(self):
        def used(**values):
            values["global"] = {"storageClass": "fast", "imageRegistry": "mirror.test",
                                "imagePullSecrets": ["a"], "other": 1}
            spec, = (each["spec"] for each in render(**values) if each["kind"] == "StatefulSet")
            pod, claim = spec["template"]["spec"], spec["volumeClaimTemplates"][0]["spec"]
            return (pod["containers"][0]["image"], claim.get("storageClassName"),
                    pod.get("imagePullSecrets"))

        self.assertEqual(used(), ("mirror.test/pintle:latest", "fast", [{"name": "a"}]))
        self.assertEqual(used(ignoreGlobal=True), ("localhost/pintle:latest", None, None))
        self.assertEqual(used(image={"repository": "own:5000/p"}, imagePullSecrets=[{"name": "b"}],
                              persistence={"storageClass": "own"}),
                         ("own:5000/p:latest", "own", [{"name": "b"}]))

    def test_another_size_or_peer_scheme_is_refused(self):
        self.apply()
        for values in {"replicas": 1}, {"tls": {"peerSecret": "peer"}}:
            with self.assertRaisesRegex(AssertionError, "statefulsets/store.*: 422"):
                self.apply(**values)
        self.api.ok("POST", f"{self.core}/configmaps",
                    {"metadata": {"name": "store-founded"}, "immutable": True})
        done = helm("template", "store", CHART, "--dry-run=server", "-n", self.namespace,
                    f"--kubeconfig={self.plane.kubeconfig}", replicas=5)
        self.assertIn("delete statefulset store --cascade=orphan", done.stderr)


class Marker(Release):

    def test_a_late_founder_and_a_blank_member_are_no_majority(self):
        a, b, late = self.apply()
        late.start().waits("waiting for store-0 store-1:")
        a.start().waits("waiting for store-1:")
        late.kill()
        self.start(a, b)
        self.assertTrue(self.is_sealed())
        a.ctl("put", "key", "kept")
        b.kill()
        a.lose_volume()
        late.start().await_probe("liveness")
        a.start().waits(NO_QUORUM)
        self.assert_kept(b.start(), a, late)

    def test_two_lost_volumes_wait_with_or_without_the_marker_until_a_recovery(self):
        a, b, survivor = self.found()
        self.assertIn("no recovery is needed", survivor.run(*RECOVER).stderr)
        survivor.kill()
        for pod in a.lose_volume(), b.lose_volume():
            pod.start().waits(" ".join(RECOVER))
        self.api.ok("DELETE", self.marker)
        for pod in a, b:
            pod.waits("waiting for store-2:")
        survivor.start().await_probe("liveness")
        self.assertTrue(self.is_sealed())
        a.start().waits(NO_QUORUM)
        self.assertIn("no data to recover from", a.run(*RECOVER).stderr)
        self.assertEqual(survivor.run(*RECOVER).returncode, 0)
        self.assert_kept(survivor.start(), a, b)
        self.assert_compression(True, survivor, a, b)

    def test_only_a_member_with_data_starts_without_the_api(self):
        away = {"KUBERNETES_SERVICE_PORT": str(free_port())}
        pod, = self.apply(replicas=1)
        pod.start(**away).waits("cannot read the ConfigMap")
        pod.start(CHART_NAMESPACE="default").waits("forbidden")
        self.found(replicas=1)
        self.assert_kept(pod.start(**away))
        self.assert_compression(True, pod)
        self.found(replicas=1, env={"ETCD_COMPRESS_VALUES": "false"})
        self.assert_compression(False, pod)
        shutil.rmtree(pod.volume / ".chart")  # as on a volume that is taken over
        pod.start(**away).waits("cannot read the ConfigMap")

    def test_a_sole_member_founds_only_once(self):
        pod, = self.found(replicas=1)
        pod.kill()
        self.reinstall(replicas=1, persistence={"dataDir": "other"})
        pod.start().waits("Check persistence.dataDir").kill()
        self.reinstall(replicas=1)
        self.assert_kept(pod.start())
        pod.kill()
        shutil.rmtree(pod.volume / "data")
        pod.start().waits(NO_QUORUM)
        pod.lose_volume().start().waits(NO_QUORUM).kill()
        self.api.ok("DELETE", self.marker)
        self.apply(replicas=1, bootstrap=False)
        pod.start().waits(NO_QUORUM)

    def test_no_seed_is_entered_until_the_own_name_resolves(self):
        for pod in self.apply(clusterDomain="wrong.test"):
            pod.start().waits("If clusterDomain is wrong").kill()
        self.assertEqual(self.api.call("GET", self.marker)[0], 404)
        self.start(*self.reinstall(replicas=1, clusterDomain="wrong.test"))  # it needs no peer

    def test_a_seed_for_another_size_is_made_again(self):
        self.apply()[0].start().waits("waiting for store-1 store-2:").kill()
        self.start(*self.reinstall(replicas=1))

    @soak
    def test_a_volume_that_is_lost_before_the_seal_joins_later(self):
        a, b, c = self.apply()
        c.start().waits("waiting for").lose_volume()
        self.start(a, b)
        a.ctl("put", "key", "kept")
        self.assert_kept(c.start())

    @soak
    def test_a_crash_after_each_step_of_the_founding(self):
        pod, = self.apply(replicas=1)
        hook = pathlib.Path(pod.root, "crash.sh")
        hook.write_text("".join(f"""{tool}() {{
            local status=0; command {tool} "$@" || status=$?
            echo >>{hook}.steps; (($(wc -l <{hook}.steps) < STEPS)) || kill -KILL 0
            return $status
        }}\n""" for tool in ("curl", "mkdir", "mv", "rm", "touch", "pintlectl", "pintleutl")))
        for steps in itertools.count(1):
            pod.lose_volume()
            self.api.call("DELETE", self.marker)
            pathlib.Path(f"{hook}.steps").write_text("")
            pod.start(BASH_ENV=str(hook), STEPS=str(steps))
            wait_for(lambda: pod.process.poll() or pod.passes("readiness"))
            if not pod.process.poll():
                break
            self.assertTrue(self.is_sealed() or not (pod.volume / "data").exists())
            self.start(pod)
        self.assertGreater(steps, 15)


class Features(Release):

    def test_a_password_with_a_line_end_is_refused(self):
        self.secret("root", {"password": "secret\n"})
        pod = self.apply(auth={"secret": "root"})[0].start()
        pod.process.wait_exit([1])
        self.assertIn("line end", pod.process.said())

    def test_tls_and_a_password_hold_from_the_start_and_through_a_repair(self):
        self.secret("root", {"password": (password := "s3:$cr\"e't\\n")})
        pods = self.found(tls=self.tls(), auth={"secret": "root"})
        self.assert_kept(pods[0].lose_volume().start())
        for pod in pods:
            done = pod.run("pintlectl", "get", "key", without=["ETCDCTL_USER", "ETCDCTL_PASSWORD"])
            self.assertIn("permission denied", done.stderr)
            self.assertNotIn(password[:6], pod.process.log())

    @soak
    def test_one_member_grows_to_five_which_lose_two_volumes(self):
        self.secret("root", {"password": "secret"})
        values = {"tls": self.tls(), "auth": {"secret": "root"}}
        self.found(replicas=1, **values)
        self.pods[1].start().waits("Scale back")
        self.start(*self.reinstall(replicas=5, **values)[1:])
        self.start(*(pod.lose_volume() for pod in self.pods[:2]))
        self.assert_kept(*self.pods)

    @soak
    def test_a_restore_happens_once_and_never_falls_back_to_an_empty_store(self):
        url = (bucket := self.enterContext(S3Server())).url("prod")
        identity, recipient = age_keygen(self.pods[0].root)
        self.secret("s3", {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET})
        self.secret("key", {"identity": pathlib.Path(identity).read_text()})
        backup = {"url": url, "credentialsSecret": "s3", "recipients": [recipient]}
        pod, = self.found(replicas=1, backup=backup)
        pod.ctl("put", "long", "text " * 100)
        wait_for(lambda: not pod.run("pintleutl", "snapshot", "verify", url, "--to-revision=3",
                                     f"--identity={identity}").returncode, pause_max_s=1)
        pod.lose_volume()
        self.api.ok("DELETE", self.marker)
        self.reinstall(backup=backup, restore={"url": bucket.url("mistyped")})
        pod.start().process.wait_exit([1])
        pods = self.apply(backup=backup, restore={"url": url, "identitySecret": "key"})
        self.start(*pods)
        self.assert_kept(*pods)
        for each in pods:
            self.assertNotIn(b"text " * 100, next(each.volume.rglob("store.mdb")).read_bytes())
        self.assert_closed(*pods)
        pod.ctl("put", "later", "too")
        self.start(pod.lose_volume())
        self.assertEqual(pod.ctl("get", "later"), "later\ntoo")


if __name__ == "__main__":
    isolate_names()
    unittest.main(buffer=True)
