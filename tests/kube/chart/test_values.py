"""The chart compares its values with the store, under Helm and under tools that only render it."""
import concurrent.futures
import json
import pathlib
import shutil
import subprocess
import unittest

from rigs.chart_pods import Pod, isolate_names, released_chart, released_path
from rigs.harness import ROOT, free_port, upstream, wait_for, wait_to_pass
from test_chart import CHART, KEY_ID, OPEN, RECOVER, SECRET, Release, S3Server, helm

LOGIN = {"auth": {"secret": "root"}}
IS_OFF = "auth.secret is set, but the store's authentication is off"
IS_ON = "The store's authentication is on, but auth.secret"
FIVE_VOTERS = "replicas is 3, but the store has 5 voters"


def ask(pod, path, body, token=""):
    return json.loads(pod.run("curl", "-s", f"http://{pod.address}:2379/v3/{path}", "-d",
                              json.dumps(body), "-H", f"Authorization: {token}").stdout)


class Store(Release):

    def setUp(self):
        super().setUp()
        self.secret("root", {"password": "secret"})

    def found(self, **values):
        pods = super().found(**values)
        self.await_record("true")
        return pods

    def await_record(self, matches):
        wait_for(lambda: self.api.ok("GET", self.marker)["metadata"]["annotations"][
            "pintle/matches"] == matches, "the members' record", despite=KeyError)

    def stop(self):
        for pod in self.pods:
            pod.kill()

    def enable_login(self):
        for command in "user add root:secret", "user grant-role root root", "auth enable":
            self.pods[0].ctl(*command.split())

    def voters(self):
        rows = [line.split(", ") for line in self.pods[0].ctl("member", "list").splitlines()]
        return {row[2]: row[0] for row in rows}

    def shrink(self, *pods):
        for pod in pods:
            wait_to_pass(lambda: self.pods[0].ctl("member", "remove", self.voters()[pod.name]))
            pod.kill()

    def assert_held(self, text, *pods):
        for pod in [pod.start() for pod in pods]:
            pod.process.wait_said(f"not ready: {text}")
            probe = pod.run(*pod.container["startupProbe"]["exec"]["command"])
            self.assertEqual(probe.returncode, 1, probe)

    def assert_warns(self, text, *pods, **variables):
        for pod in pods:
            pod.start(**variables).await_probe("readiness")
            pod.process.wait_said(f"warning: {text}")


class WithoutLookup(Store):

    def test_three_pods_of_five_voters_are_held_until_a_person_removes_two(self):
        self.found(replicas=5)
        self.stop()
        self.assert_held(FIVE_VOTERS, *(pods := self.reinstall()))
        self.assert_held(FIVE_VOTERS, pods[0])
        self.assertEqual(len(wait_to_pass(self.voters)), 5)
        self.shrink(*self.pods[3:])
        self.assert_kept(*pods)

    def test_values_that_cost_the_quorum_are_named(self):
        self.found(**OPEN)
        self.stop()
        self.assert_held("replicas is 1, but the store has 3", *self.reinstall(replicas=1))
        self.assert_held("The values give the peers https:", *self.reinstall(tls=self.tls()))
        self.stop()
        self.assert_held("store-0.store-headless", self.reinstall(clusterDomain="wrong.test")[0])
        self.start(*self.reinstall())

    def test_authentication_is_never_changed_and_each_difference_holds_the_pod(self):
        pod, = self.found(replicas=1, **OPEN)
        self.assert_held(IS_OFF, *self.apply(replicas=1, **LOGIN))
        self.assertIn("Status: false", pod.ctl("auth", "status"))
        self.enable_login()
        self.assert_kept(pod)
        wait_for(lambda: "login=root" in str(self.api.ok("GET", self.marker)))
        self.secret("wrong", {"password": "other"})
        for name in "wrong", "":
            self.assert_held(IS_ON, *self.apply(replicas=1, auth={"secret": name}))
        self.assertEqual(pod.run("bash", "/chart/member.sh", "accept").returncode, 0)
        pod.await_probe("readiness")
        self.assertIn("user name is empty", pod.run("pintlectl", "get", "key").stderr)

    def test_a_restart_only_warns_even_without_the_api_or_the_volume(self):
        a, b, c = self.found(**LOGIN)
        a.ctl("auth", "disable")
        self.assert_warns(IS_OFF, a, b.lose_volume())
        self.assert_warns(IS_OFF, c, KUBERNETES_SERVICE_PORT=str(free_port()))

    def test_a_restored_store_without_a_password_is_held(self):
        pod, = self.found(replicas=1, **OPEN)
        pod.ctl("snapshot", "save", "/backup.db")
        pod.lose_volume()
        self.api.ok("DELETE", self.marker)
        self.apply(replicas=1, **LOGIN)
        pod.start(CHART_RESTORE_URL=f"{pod.root}/backup.db")
        pod.process.wait_said(f"not ready: {IS_OFF}")
        self.assertFalse(pod.passes("readiness"))

    def test_a_login_outlives_restarts_and_the_loss_of_a_copy_of_the_key(self):
        a, b, c = self.found(**LOGIN)
        token = ask(a, "auth/authenticate", {"name": "root", "password": "secret"})["token"]
        self.api.ok("DELETE", f"{self.core}/secrets/store-token-key")
        self.start(a)
        self.start(b.lose_volume())
        self.assert_kept(c.start(KUBERNETES_SERVICE_PORT=str(free_port())), a, b)
        for pod in a, b, c:
            self.assertIn("kvs", ask(pod, "kv/range", {"key": "a2V5"}, token))
        self.apply(env={"ETCD_AUTH_TOKEN": "simple"}, **LOGIN)
        self.assert_kept(a.start())
        self.assertIn("invalid auth token", str(ask(a, "kv/range", {"key": "a2V5"}, token)))

    def test_members_continue_plain_backups_but_begin_none_unasked(self):
        def snapshots():
            return [name for name in bucket.names("prod/") if "/snapshots/" in name]

        bucket = self.enterContext(S3Server())
        self.secret("s3", {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET})
        backup = {"url": bucket.url("prod"), "credentialsSecret": "s3"}
        pod, = self.found(replicas=1, backup=backup)
        pod.process.wait_said("uploads nothing")
        self.assertEqual(snapshots(), [])
        self.start(*self.apply(replicas=1, backup=backup | {"unencrypted": True}))
        wait_for(snapshots, "a backup")
        self.start(*self.apply(replicas=1, backup=backup))
        wait_for(lambda: "in the clear" in pod.run("pintlectl", "status").stdout, "the fault")
        before = set(bucket.names("prod/"))
        pod.ctl("put", "later", "too")
        wait_for(lambda: set(bucket.names("prod/")) - before, "an upload")

    def test_a_closed_port_is_named_and_prevents_a_recovery(self):
        a, b, blank = self.found()
        blank.lose_volume()
        for pod in a, b:
            pod.start(ETCD_LISTEN_METRICS_URLS=f"http://{pod.address}:2382")
        blank.start().waits("cannot reach port 2381 of store-")
        self.assertIn("cannot reach port 2381", a.run(*RECOVER).stderr)


class Generated(Store):

    def restore(self, pod):
        """Founds a new store from a backup of that sole member, with the default values."""
        pod.ctl("snapshot", "save", "/backup.db")
        pod.lose_volume()
        self.api.ok("DELETE", self.marker)
        self.apply(replicas=1)
        self.assert_kept(pod.start(CHART_RESTORE_URL=f"{pod.root}/backup.db"))

    def test_a_new_store_is_closed_and_its_members_bring_back_what_is_deleted(self):
        a, b, c = self.found()
        self.assert_closed(a, b, c)
        self.assertEqual(self.open_ports(a), [])
        secrets, password = self.generated(), a.secret("store-generated-password")["password"]
        token = ask(a, "auth/authenticate", {"name": "root", "password": password})["token"]
        self.assertNotIn(password, a.process.log())
        expiry = a.run("openssl", "x509", "-noout", "-enddate", "-in",
                       "/tmp/chart-peer-tls/peer.pem")
        self.assertIn(" 9999 ", expiry.stdout)

        c.kill()
        b.lose_volume()
        for path in self.marker, *(f"{self.core}/secrets/{name}" for name in secrets):
            self.api.ok("DELETE", path)
        self.apply(**OPEN)  # these values are only for a new store
        self.assert_kept(c.start(KUBERNETES_SERVICE_PORT=str(free_port())))
        wait_for(lambda: self.generated() == secrets, "the Secrets", pause_max_s=1)
        self.assert_kept(b.start())
        self.assert_closed(b, c)
        self.assertIn("kvs", ask(b, "kv/range", {"key": "a2V5"}, token))

    def test_a_restored_store_keeps_its_password_also_after_a_change(self):
        pod, = self.found(replicas=1)
        for password in "abc", "s3:$", "cr\"e't\\n%é.":  # each remainder of base64's groups
            subprocess.run(["pintlectl", "user", "passwd", "root", "--interactive=false"],
                           input=f"{password}\n", env=pod.env, text=True, check=True)
            self.secret("store-generated-password", {"password": password})
            self.assert_kept(pod.start())
        self.restore(pod)
        self.assert_closed(pod)

    def test_an_open_store_stays_open_through_an_upgrade_and_a_restore_and_is_a_fault(self):
        pod, = self.found(replicas=1, networkPolicy={"enabled": False}, **OPEN)
        self.assertEqual(self.open_ports(pod), ["client-port-open", "peer-port-open"])
        self.start(*self.apply(replicas=1))
        self.assertEqual((self.open_ports(pod), self.generated()), (["client-port-open"], {}))
        self.restore(pod)
        self.assertIn("kvs", ask(pod, "kv/range", {"key": "a2V5"}))
        self.assertEqual(list(self.generated()), ["store-generated-peer-key"])
        self.assertEqual(self.open_ports(pod), ["client-port-open"])
        self.enable_login()
        pod.env |= {"ETCDCTL_USER": "root:secret"}
        wait_for(lambda: not self.open_ports(pod), "the end of the fault")

    def test_seeds_with_different_passwords_found_no_store(self):
        a, b, c = self.apply()
        a.start().waits("waiting for store-1 store-2:").kill()
        self.secret("store-generated-password", {"password": "another"})
        for pod in b.start(), c.start():
            pod.waits("waiting for store-0:")
        self.start(a)
        for pod in a, b, c:
            pod.await_probe("readiness")
            login = ask(pod, "auth/authenticate", {"name": "root", "password": "another"})
            self.assertIn("token", login)

    def test_an_image_that_cannot_close_a_store_founds_none(self):
        pod, = self.apply(replicas=1)
        old = pathlib.Path(pod.root, "pintleutl")  # it knows no commands
        old.symlink_to("/bin/true")
        pod.start(PATH=f"{pod.root}:/usr/bin:/bin").waits("this image is too old")


class Samples(Store):
    """The volumes and the marker of a released chart, from tests/system/released/record-chart."""

    def choose_namespace(self):
        """The members have stored it in their URLs, so a test's name ends with its release."""
        return "sample-" + "-".join(self.id().split("_")[-2:])

    def unpack(self):
        number = self.namespace.removeprefix("sample-").replace("-", ".")
        shutil.unpack_archive(f"{ROOT}/tests/system/released/{number}-chart.tar.gz", self.plane.dir)
        marker = pathlib.Path(self.pods[0].root, "marker.json").read_text("utf-8")
        self.api.ok("POST", f"{self.core}/configmaps", json.loads(marker))

    def signs_tokens(self, pod):
        login = ask(pod, "auth/authenticate", {"name": "root", "password": "secret"})
        return login["token"].count(".") == 2

    def test_a_store_keeps_simple_tokens_and_plain_values_until_it_is_asked_0_5(self):
        self.unpack()
        self.assert_held(IS_ON, *self.apply())
        self.start(*(pods := self.apply(**LOGIN)))
        self.assert_kept(*pods)
        self.assert_kept(pods[1].lose_volume().start())
        self.assert_compression(False, *pods)
        self.assertFalse(any(map(self.signs_tokens, pods)))

        self.api.ok("PATCH", self.marker,
                    {"metadata": {"annotations": {"pintle/tokens": "signed"}}})
        self.apply(env={"ETCD_COMPRESS_VALUES": "true"}, **LOGIN)
        self.start(pods[2])
        self.assert_compression(True, pods[2])
        self.assertTrue(self.signs_tokens(pods[2]))

    def test_a_store_keeps_signed_tokens_and_compression_0_7(self):
        self.unpack()
        self.start(*(pods := self.apply(**LOGIN)))
        self.assert_kept(*pods)
        self.assert_compression(True, *pods)
        self.assertTrue(all(map(self.signs_tokens, pods)))
        self.assertEqual(list(self.generated()), ["store-token-key"])


class WithHelm(Store):

    def helm(self, chart=CHART, **values):
        """Installs or upgrades, and runs the hook as a kubelet would. Returns status and output."""
        path, log = f"{self.core}/pods/store-compare", ""

        def pending():
            status, pod = self.api.call("GET", path)
            return status == 200 and pod["status"]["phase"] == "Pending" and pod

        with concurrent.futures.ThreadPoolExecutor() as pool:
            run = pool.submit(helm, "upgrade", "--install", "--reset-values", "store", chart,
                              *self.flags(), **values)
            wait_for(lambda: run.done() or pending())
            if hook := pending():
                shutil.rmtree(f"{self.plane.dir}/{self.namespace}-compare", ignore_errors=True)
                process = Pod(self.plane, self.namespace, "compare").start(hook["spec"]).process
                phase = "Failed" if process.wait_exit() else "Succeeded"
                log = process.said()
                self.api.ok("PATCH", f"{path}/status", {"status": {"phase": phase}})
        self.assertNotIn("does not answer", log)
        return run.result().returncode, log + run.result().stdout + run.result().stderr

    def flags(self):
        return "-n", self.namespace, f"--kubeconfig={self.plane.kubeconfig}"

    def apply(self, **values):
        status, self.notes = self.helm(**values)
        self.assertEqual(status, 0, self.notes)
        return self.pods[:values.get("replicas", 3)]

    def uninstall(self):
        subprocess.run([upstream("helm"), "uninstall", "store", *self.flags()], check=True,
                       capture_output=True)

    def assert_refused(self, pattern, **values):
        before = self.api.call("GET", self.set)[1]
        status, said = self.helm(**values)
        self.assertRegex(said, f"(?s){pattern}")
        self.assertEqual((status, self.api.call("GET", self.set)[1]), (1, before))

    def test_each_recorded_value_is_kept_through_an_upgrade_and_a_reinstall(self):
        self.found()
        fixed = [{"clusterDomain": "other.test"}, {"headlessServiceName": "other"},
                 {"tls": {"peerSecret": "peer"}}, {"persistence": {"claimName": "other"}},
                 {"persistence": {"dataDir": "other"}}]
        for values in fixed:
            self.assert_refused("the StatefulSet has.*Keep the store's", **values)
        self.assert_refused("Set fullnameOverride=store", fullnameOverride="other")
        self.uninstall()
        for values in fixed:
            self.assert_refused("the store has.*Keep the store's", **values)
        for replicas in 1, 5:
            self.assert_refused("Install with replicas=3", replicas=replicas)
        self.apply()

    def test_the_size_changes_only_by_the_steps(self):
        self.found()
        self.assert_refused("member remove.*--cascade=orphan", replicas=1)
        self.api.ok("DELETE", self.set)
        self.assert_refused("the store has 3 voters.*member remove", replicas=1)
        self.assertEqual(len(self.voters()), 3)
        self.shrink(*self.pods[1:3])
        self.start(*self.apply(replicas=1))
        self.start(*(pod.lose_volume() for pod in self.reinstall()[1:]))

    def test_a_password_is_refused_until_the_store_has_it(self):
        self.found(replicas=1, **OPEN)
        values = {"replicas": 1, "tls": {"clientSecret": self.tls()["clientSecret"]}}
        self.assert_refused(f"{IS_OFF}.*auth enable", **values, **LOGIN)
        self.enable_login()
        self.start(*self.apply(**values, **LOGIN))
        wait_for(lambda: "login=root" in str(self.api.ok("GET", self.marker)))
        self.assert_refused(f"{IS_ON}.*auth disable", **values)

    def test_unchanged_values_warn_at_an_upgrade_and_fail_an_installation(self):
        pod, = self.found(**(values := {"replicas": 1, **LOGIN}))
        self.apply(**values)
        self.assertNotIn("WARNING", self.notes)
        pod.ctl("auth", "disable")
        self.assert_warns(IS_OFF, *self.apply(**values, image={"tag": "next"}))
        self.await_record("false")
        self.apply(**values)
        self.assertIn("WARNING", self.notes)
        self.uninstall()
        status, said = self.helm(**values)
        self.assertIn(IS_OFF, said)
        self.assertEqual(status, 1)

    def test_volumes_and_a_store_that_never_started_have_their_own_steps(self):
        for size in "1.5Gi", "1.5Gi", "1536Mi":
            self.apply(persistence={"size": size})
        self.assert_refused("--cascade=orphan.*patch pvc.*16Gi", persistence={"size": "16Gi"})
        self.reinstall()
        self.assert_refused("Change the volumes", persistence={"storageClass": "other"})
        self.assert_refused("No member has started", clusterDomain="other.test")

    def test_a_bucket_needs_recipients_or_a_choice_unless_it_had_neither(self):
        choose = "backup.recipients.*backup.unencrypted"
        bucket = {"url": "s3://b/p"}
        self.assert_refused(choose, backup=bucket)
        self.assert_refused(choose, env={"ETCD_SNAPSHOT_URL": bucket["url"]})
        self.apply()
        self.assert_refused(choose, backup=bucket)
        for choice in {"recipients": ["age1x"]}, {"unencrypted": True}:
            self.apply(backup=bucket | choice)
            self.assert_refused(choose, backup=bucket)
        self.assert_refused("does not go with",
                            backup=bucket | {"recipients": ["age1x"], "unencrypted": True})
        self.uninstall()
        self.apply(chart=released_chart(self.pods[0].root), backup=bucket)
        reused = helm("upgrade", "--reuse-values", "store", CHART, *self.flags())
        self.assertEqual(reused.returncode, 0, reused.stderr)
        self.apply(backup=bucket | {"schedule": "1h"})
        self.assert_refused(choose, backup={"url": "s3://b/other"})

    def test_the_policy_opens_no_client_port_that_another_policy_has_closed(self):
        policies = f"/apis/networking.k8s.io/v1/namespaces/{self.namespace}/networkpolicies"
        store = {"key": "pintle/store", "values": ["store"]}
        for spec, is_open in (
                ({"podSelector": {}}, False),
                ({"podSelector": {}, "policyTypes": ["Egress"]}, True),
                ({"podSelector": {"matchLabels": {"app.kubernetes.io/name": "pintle"}}}, False),
                ({"podSelector": {"matchLabels": {"app": "web"}}}, True),
                ({"podSelector": {"matchExpressions": [store | {"operator": "In"}]}}, False),
                ({"podSelector": {"matchExpressions": [store | {"operator": "NotIn"}]}}, True)):
            self.api.ok("POST", policies, {"metadata": {"name": "own"}, "spec": spec})
            self.apply()
            rules = self.api.ok("GET", f"{policies}/store-member")["spec"]["ingress"]
            ports = [port["port"] for rule in rules if "from" not in rule for port in rule["ports"]]
            self.assertEqual(2379 in ports, is_open, spec)
            self.api.ok("DELETE", f"{policies}/own")

    def test_a_parent_chart_may_add_a_store_but_not_rename_one(self):
        parent = pathlib.Path(self.pods[0].root, "parent")
        shutil.copytree(CHART, parent / "charts/pintle")
        (parent / "Chart.yaml").write_text(json.dumps({
            "apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [
                {"name": "pintle", "version": "*", "alias": name, "condition": f"{name}.enabled"}
                for name in "ab"]}))
        self.apply(chart=parent, b={"enabled": False})
        self.apply(chart=parent)
        self.assert_refused("fullnameOverride=store-b", chart=parent, b={"fullnameOverride": "c"})

    def test_a_store_of_the_last_release_upgrades_in_place_and_back(self):
        last = {"chart": released_chart(self.pods[0].root), "env": {"PATH": released_path()}}
        values = {"global": {"storageClass": "fast", "imageRegistry": "mirror.test"},
                  "tls": self.tls()}
        pods = self.found(**last, **values, **LOGIN)
        old_spec = pods[0].template()["spec"]
        self.assert_refused(IS_ON, **values)
        self.apply(**values, **LOGIN)
        self.assert_kept(pods[0].start(old_spec))  # an old pod restarts with the new scripts
        for release in {}, last:
            for pod in reversed(self.apply(**release, **values, **LOGIN)):
                self.assert_kept(pod.start(), *pods)
                self.assertRegex(pod.container["image"], "^mirror.test/pintle:")


if __name__ == "__main__":
    isolate_names()
    unittest.main(buffer=True)
