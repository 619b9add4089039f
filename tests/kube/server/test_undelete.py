"""`pintle-kube undelete` on the directory of `server`: the cases that the model lacks."""
import base64
import concurrent.futures
import json
import os
import pathlib
import re
import statistics
import subprocess
import time
import unittest
import unittest.mock
import urllib.parse

from rigs import raw_store
from rigs.harness import Plane, wait_for
from rigs.kms_plugin import Plugin
from rigs.undeleting import ARCHIVE, Server
from fixtures.bucket import S3Server, age_keygen

SHOP = "/api/v1/namespaces/shop"
APPS, BATCH = (f"/apis/{group}/v1/namespaces/shop" for group in ("apps", "batch"))
POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"
POD = {"containers": [{"name": "c", "image": "none"}]}
WORKLOAD = {"selector": {"matchLabels": {"a": "b"}},
            "template": {"metadata": {"labels": {"a": "b"}}, "spec": POD}}
CLAIM, VOLUME = f"{SHOP}/persistentvolumeclaims/db", "/api/v1/persistentvolumes/pvc-1"
CLAIM_SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
NODE = "/api/v1/nodes/far"
PASSWORD = base64.b64encode(b"swordfish").decode()


def encryption(provider):
    return json.dumps({
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["secrets"], "providers": [provider]}]})


class Undelete(unittest.TestCase):

    def setUp(self):
        self.plane = self.enterContext(Plane(members=0, serve=False))
        self.server = Server(self.plane)
        self.undelete = self.server.undelete

    def start(self, *flags):
        self.api = self.server.start(*flags).await_ready().api
        self.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
        wait_for(lambda: self.get(f"{SHOP}/serviceaccounts/default"), "the default account")

    def get(self, path):
        status, answer = self.api.call("GET", path)
        return answer if status == 200 else None

    def make(self, path, owner=None, metadata=None, **fields):
        where, _, name = path.rpartition("/")
        owners = owner and [{"apiVersion": owner["apiVersion"], "kind": owner["kind"],
                             "name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"]}]
        return self.api.ok("POST", where, {
            "metadata": {"name": name, "ownerReferences": owners, **(metadata or {})}, **fields})

    def delete(self, *paths):
        """Deletes the first, and waits for the end of all."""
        self.api.ok("DELETE", paths[0])
        self.server.await_absence(*paths)

    def test_a_namespace_with_the_kinds_that_need_care(self):
        self.start()
        account, token = f"{SHOP}/serviceaccounts/default", f"{SHOP}/secrets/token"
        self.api.ok("PATCH", account, {"imagePullSecrets": [{"name": "registry"}]})
        self.make(token, type="kubernetes.io/service-account-token",
                  metadata={"annotations": {"kubernetes.io/service-account.name": "default"}})
        old_token = wait_for(lambda: self.get(token).get("data", {}).get("token"), "a token")
        self.make(f"{SHOP}/pods/bare", spec=POD)
        job = {"template": {"spec": {**POD, "restartPolicy": "Never"}}}
        self.make(f"{BATCH}/jobs/running", spec=job)
        self.make(f"{BATCH}/cronjobs/yearly",
                  spec={"schedule": "7 7 29 2 *", "jobTemplate": {"spec": job}})
        service = self.make(f"{SHOP}/services/db",
                            spec={"type": "NodePort", "ports": [{"port": 1}]})
        subsets = self.make(f"{SHOP}/endpoints/db", subsets=[
            {"addresses": [{"ip": "192.0.2.1"}], "ports": [{"port": 1}]}])["subsets"]
        self.make(f"{SHOP}/resourcequotas/lowered", spec={"hard": {"services": "0"}})
        self.make(f"{SHOP}/configmaps/held", metadata={"finalizers": ["a.b/c"]}, data={"k": "old"})
        field = raw_store.field
        raw_store.RawStore(self.server.store_client()).put(
            "configmaps/shop/packed", raw_store.envelope(
                "v1", "ConfigMap", field(1, field(1, "packed"), field(3, "shop"), field(5, "u")),
                field(2, field(1, "k"), field(2, "v"))))

        self.api.ok("DELETE", SHOP)
        held = f"{SHOP}/configmaps/held"
        wait_for(lambda: "deletionTimestamp" in self.get(held)["metadata"], "the mark")
        self.assertRegex(self.undelete("ns/shop", "--apply", status=1),
                         "wait +configmap/held -n shop: .* waits for a.b/c")
        self.api.ok("PATCH", held, {"data": {"k": "torn down"}})
        self.api.ok("PATCH", held, {"metadata": {"finalizers": None}})
        self.server.await_absence(SHOP)
        self.make("/api/v1/namespaces/default/services/thief", spec=service["spec"])
        self.assertRegex(self.undelete(), r"OBJECT\n.* 10  namespace/shop\n\n")

        said = self.undelete("ns/shop", "--apply")
        self.assertIn(f"its address {service['spec']['clusterIP']} is taken", said)
        self.assertIn(f"its node port {service['spec']['ports'][0]['nodePort']} is taken", said)
        self.assertRegex(said, "withhold +secret/token -n shop: .*--with-access")
        self.assertIsNone(self.get(token))
        self.assertEqual(self.get(account)["imagePullSecrets"], [{"name": "registry"}])
        self.assertEqual(self.get(held)["data"], {"k": "old"})
        self.assertEqual(self.get(f"{SHOP}/configmaps/packed")["data"], {"k": "v"})
        self.assertEqual(self.get(f"{SHOP}/endpoints/db")["subsets"], subsets)
        wait_for(lambda: len(self.get(f"{SHOP}/pods")["items"]) == 2, "the Job's pod")
        self.assertIn("11 of 11 objects", self.undelete("ns/shop", "--apply", "--with-access"))
        self.assertNotEqual(wait_for(lambda: self.get(token)["data"].get("token")), old_token)
        self.assertIn("namespace/shop (brought back)", self.undelete())

    def test_workloads_wait_for_a_refused_secret_whose_content_is_not_shown(self):
        self.start()
        owner = self.make(f"{APPS}/deployments/web", spec=WORKLOAD)
        paths = [f"{SHOP}/secrets/db", f"{SHOP}/configmaps/db"]
        self.make(paths[0], owner, data={"k": PASSWORD})
        self.make(paths[1], owner, data={"k": "\x1b[2J"})
        self.delete(f"{APPS}/deployments/web", *paths)
        self.make(f"{POLICIES}ies/no", spec={
            "validations": [{"expression": "false", "messageExpression": "'no ' + object.data.k"}],
            "matchConstraints": {"resourceRules": [{
                "apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"],
                "resources": ["secrets", "configmaps"]}]}})
        self.make(f"{POLICIES}ybindings/no",
                  spec={"policyName": "no", "validationActions": ["Deny"]})

        def is_quoted():
            body = {"metadata": {"name": "x"}, "data": {"k": PASSWORD}}
            return PASSWORD in self.api.call("POST", f"{SHOP}/secrets?dryRun=All", body)[1].get(
                "message", "")

        wait_for(is_quoted, "the policy")
        said = self.undelete("deploy/web", "-n", "shop", "--apply", status=1)
        self.assertNotIn(PASSWORD, said)
        self.assertIn(r"no \x1b[2J", said)
        self.assertIn("deployment/web -n shop: it waits for secret/db", said)
        self.assertIsNone(self.get(f"{APPS}/deployments/web"))
        self.delete(f"{POLICIES}ybindings/no")
        wait_for(lambda: not is_quoted(), "the policy's end")
        self.assertIn("3 of 3 objects", self.undelete("deploy/web", "-n", "shop", "--apply"))

    def test_a_name_that_was_deleted_twice_under_another_prefix(self):
        self.start("--etcd-prefix=other")
        path, uids = f"{SHOP}/configmaps/twice", []
        for value in "first", "second":
            uids.append(self.make(path, data={"k": value})["metadata"]["uid"])
            self.delete(path)
        words = "cm/twice", "-n", "shop", "--etcd-prefix=other", "--apply"
        self.undelete(*words, "--uid", uids[1])
        self.assertIn("a newer object has", self.undelete(*words, "--uid", uids[0], status=1))
        self.assertEqual(self.get(path)["data"], {"k": "second"})
        self.delete(path)
        self.undelete(*words, "--uid", uids[0])
        self.assertEqual(self.get(path)["data"], {"k": "first"})

    def test_what_has_returned_and_is_deleted_again_needs_no_uid(self):
        self.start()
        path = f"{SHOP}/configmaps/a"
        self.make(path)
        for value in "first", "second":
            self.api.ok("PATCH", path, {"data": {"k": value}})
            self.delete(path)
            self.undelete("cm/a", "-n", "shop", "--apply")
            self.assertEqual(self.get(path)["data"], {"k": value})

    def lose_claim(self, policy):
        """Its volume is on a node that does not run. Returns the beginning of the claim's UID."""
        self.start()
        self.make(NODE)
        self.report(dir="/volumes")
        term = {"matchExpressions": [{"key": "a", "operator": "Exists"}]}
        self.make(VOLUME, metadata={
            "labels": {"pintle/local-storage-node": "far"},
            "annotations": {"pv.kubernetes.io/provisioned-by": "pintle/local-storage"}}, spec={
            "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"},
            "local": {"path": "/volumes/pvc-1/data"}, "persistentVolumeReclaimPolicy": policy,
            "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}})
        claim = self.make(CLAIM, spec=CLAIM_SPEC)
        wait_for(lambda: self.get(CLAIM)["status"]["phase"] == "Bound", "the binding")
        self.delete(CLAIM)
        return claim["metadata"]["uid"][:8]

    def report(self, **notes):
        """In the node's place."""
        self.api.ok("PATCH", NODE, {"metadata": {"annotations": {
            f"pintle/local-storage-{key}": value for key, value in notes.items()}}})

    def test_a_node_is_silent_then_lacks_the_folder_and_then_finds_it(self):
        self.lose_claim("Delete")
        self.report(kept="pvc-1")
        self.delete(VOLUME)
        words = "pvc/db", "-n", "shop"
        self.assertRegex(self.undelete(*words, "--apply", status=1),
                         "1 of 2 objects are back.\n +blocked .* has not confirmed")
        uid = self.get(CLAIM)["metadata"]["uid"]
        self.report(kept=None, gone=uid)
        self.assertRegex(self.undelete(*words), "lost +persistentvolume/pvc-1: its data is gone")
        self.assertRegex(self.undelete(*words, "--apply", status=1), "1 of 2 .*\n +lost ")
        self.report(gone=None, back=uid)
        self.assertIn("2 of 2 objects", self.undelete(*words, "--apply"))

    def test_a_folder_goes_between_the_plan_and_the_answer_of_its_node(self):
        self.lose_claim("Delete")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            run = pool.submit(self.undelete, "pvc/db", "-n", "shop", "--apply", status=1)
            self.report(gone=wait_for(lambda: self.get(CLAIM), "the claim")["metadata"]["uid"])
        self.assertRegex(run.result(), "(?s)rebind .*lost +persistentvolume/pvc-1: its data is")
        self.assertEqual(self.get(CLAIM)["spec"]["volumeName"], "pvc-1")

    def test_an_empty_claim_that_was_in_the_way_does_not_return_instead(self):
        uid = self.lose_claim("Retain")
        self.make(CLAIM, spec=CLAIM_SPEC)
        words = "pvc/db", "-n", "shop"
        advice = self.undelete(*words, "--apply", status=1)
        self.delete(CLAIM)
        self.assertIn(f"--uid {uid}", self.undelete(*words, "--apply", status=1))
        self.assertIsNone(self.get(CLAIM))
        self.assertIn(f"again with --uid {uid}", advice)
        self.assertRegex(self.undelete(*words, "--uid", uid), "rebind +persistentvolume/pvc-1")

    def test_a_retained_volume_that_was_deleted_too_is_not_given_up(self):
        self.lose_claim("Retain")
        self.delete(VOLUME)
        self.assertIn("undelete persistentvolume/pvc-1",
                      self.undelete("pvc/db", "-n", "shop", "--apply", status=1))
        self.report(back=self.get(CLAIM)["metadata"]["uid"])
        self.undelete("persistentvolume/pvc-1", "--apply")
        wait_for(lambda: self.get(CLAIM)["status"]["phase"] == "Bound", "the binding")
        self.assertIn("2 of 2 objects", self.undelete("pvc/db", "-n", "shop", "--apply"))

    def test_without_a_log_the_objects_are_those_of_a_backup(self):
        self.start()
        secret, backup = f"{SHOP}/secrets/db", f"{self.plane.dir}/cluster.backup"
        self.make(f"{SHOP}/configmaps/a", self.make(secret, data={"k": PASSWORD}))
        subprocess.run(self.server.line("backup", backup), check=True, capture_output=True)
        self.api.ok("PATCH", secret, {"data": {"k": ""}})
        self.delete(secret, f"{SHOP}/configmaps/a")
        self.server.compact()
        self.assertIn("found no deletion", self.undelete("secret/db", "-n", "shop", status=1))
        self.assertRegex(self.undelete("--from", backup), " 1  secret/db -n shop\n\nNo log has")
        words = "secret/db", "-n", "shop", "--from", backup, "--apply"
        self.assertRegex(self.undelete(*words, status=1), "(?s)as of the backup.*withhold +secret")
        self.assertIsNone(self.get(secret))
        self.assertIn("1 of 2 objects", self.undelete(*words, "--accept=secret/db", status=1))
        self.assertIn("2 of 2 objects", self.undelete(*words, "--accept=unproven"))
        self.assertEqual(self.get(secret)["data"], {"k": PASSWORD})

    def test_a_lost_log_withholds_what_went_before_it_and_not_what_went_after(self):
        def next_log():
            known = set(folder.glob("*.log.zst"))
            return min(wait_for(lambda: set(folder.glob("*.log.zst")) - known, "a backup"))

        self.start("--store-flag=--snapshot-schedule=1s", "--store-flag=--snapshot-retention=0")
        folder = pathlib.Path(self.server.dir, "store/backups")
        early, late = f"{SHOP}/configmaps/early", f"{SHOP}/configmaps/late"
        self.make(early, data={"k": "old"})
        since = self.make(late, data={"k": "old"})["metadata"]["resourceVersion"]
        self.delete(early)
        next_log()
        lost = next_log()
        self.make(early, data={"k": "new"})
        self.delete(early)
        self.api.ok("PATCH", late, {"data": {"k": "new"}})
        self.server.compact()
        next_log()
        kept = next_log()
        next_log()
        self.delete(late)
        self.server.compact()
        for backup in sorted(folder.glob("*.zst")):
            if lost.name.split(".")[0] <= backup.name < kept.name.split(".")[0]:
                backup.unlink()
        self.assertRegex(self.undelete("cm/early", "-n", "shop", "--apply", status=1),
                         "withhold +configmap/early -n shop: no log proves")
        self.undelete("cm/late", "-n", "shop", f"--since={since}", "--apply")
        self.assertEqual(self.get(late)["data"], {"k": "new"})

    def test_a_substitute_does_not_return_unasked_after_a_compaction(self):
        self.start(*ARCHIVE)
        wait_for(lambda: list(pathlib.Path(self.server.dir).glob("store/backups/*.db.zst")))
        path, words = f"{SHOP}/configmaps/db", ("cm/db", "-n", "shop", "--apply")
        uid = self.make(path, data={"k": "original"})["metadata"]["uid"][:8]
        self.delete(path)
        self.make(path, data={"k": "substitute"})
        self.server.compact()
        self.delete(path)
        self.assertIn(f"such as --uid {uid}", self.undelete(*words, status=1))
        self.undelete(*words, "--uid", uid)
        self.assertEqual(self.get(path)["data"], {"k": "original"})

    def test_a_listed_object_can_be_pasted_into_a_shell(self):
        self.start()
        roles = "/apis/rbac.authorization.k8s.io/v1/namespaces/shop/roles"
        names = ["x;touch ran $(touch ran)", "'`touch ran`'\"", "a\\';touch ran;\x1b\n'"]
        for name in names:
            self.api.ok("POST", roles, {"metadata": {"name": name}})
            self.api.ok("DELETE", f"{roles}/{urllib.parse.quote(name)}")
        listed = re.findall(r"(?m) 0  (.*)$", self.undelete())
        self.assertTrue(all(words.isprintable() for words in listed), listed)
        for words in listed:
            subprocess.run(["bash", "-c", f'"$@" {words} --with-access --apply', "-",
                            *self.server.line("undelete")],
                           cwd=self.plane.dir, check=True, capture_output=True)
        back = [role["metadata"]["name"] for role in self.get(roles)["items"]]
        self.assertCountEqual(back, names)
        self.assertFalse(os.path.exists(f"{self.plane.dir}/ran"))

    def test_a_search_through_many_backups_reads_each_log_a_few_times(self):
        def logs():
            return sorted(pathlib.Path(self.server.dir, "store/backups").glob("*.log.zst"))

        def write_until(n_logs):
            while len(logs()) < n_logs:
                self.api.ok("PATCH", SHOP, {"metadata": {"labels": {"n": str(time.time_ns())}}})
                time.sleep(0.05)

        self.start("--store-flag=--snapshot-schedule=1s", "--store-flag=--snapshot-retention=0")
        path = f"{SHOP}/configmaps/old"
        self.make(path, data={"k": "v"}, metadata={"finalizers": ["example.com/hold"]})
        write_until(len(logs()) + 2)
        self.api.ok("DELETE", path)
        write_until(len(logs()) + 2)
        self.api.ok("PATCH", path, {"data": {"k": "ending"}, "metadata": {"finalizers": None}})
        write_until(len(logs()) + 10)
        self.server.compact()
        trace = pathlib.Path(self.plane.dir, "trace")
        done = subprocess.run(["strace", "--trace=openat", "-o", trace,
                               *self.server.line("undelete", "cm/absent", "-n", "shop")],
                              capture_output=True, text=True)
        self.assertIn("found no deletion", done.stderr)
        opened = trace.read_text()
        counts = [opened.count(f'{log.name}"') for log in logs()]
        # The command polls the newest log until it is up to date, so the maximum says nothing.
        self.assertIn(statistics.median_low(filter(None, counts)), range(2, 9), counts)
        self.undelete("cm/old", "-n", "shop", "--apply")
        self.assertEqual(self.get(path)["data"], {"k": "v"})

    def test_a_retired_key_is_named_and_a_kept_copy_is_used(self):
        def keys(name):
            key = {"name": name, "secret": base64.b64encode(name.encode().ljust(32)).decode()}
            return encryption({"aesgcm": {"keys": [key]}})

        file = pathlib.Path(self.plane.dir, "keys.yaml")
        file.write_text(keys("retired"))
        self.start(f"--encryption-provider-config={file}")
        self.make(f"{SHOP}/secrets/db", self.make(f"{SHOP}/configmaps/a"), data={"k": PASSWORD})
        self.delete(f"{SHOP}/configmaps/a", f"{SHOP}/secrets/db")
        file.write_text(keys("current"))
        self.assertRegex(self.undelete("cm/a", "-n", "shop", "--apply", status=1),
                         "blocked +secret/db -n shop: it may belong.*aesgcm:v1:retired")
        copy = pathlib.Path(self.server.dir, "authority.1/encryption-former-1.yaml")
        copy.parent.mkdir()
        copy.write_text(keys("retired"))
        self.undelete("cm/a", "-n", "shop", "--apply")
        self.assertEqual(self.get(f"{SHOP}/secrets/db")["data"], {"k": PASSWORD})

    def test_a_secret_of_a_kms_plugin_returns_from_an_encrypted_bucket(self):
        s3 = self.enterContext(S3Server())
        self.enterContext(unittest.mock.patch.dict(os.environ, s3.env(), clear=True))
        identity, recipient = age_keygen(self.plane.dir)
        plugin = Plugin(f"{self.plane.dir}/kms.sock")
        self.addCleanup(plugin.stop)
        plugin.start()
        file = pathlib.Path(self.plane.dir, "keys.yaml")
        file.write_text(encryption(plugin.provider()))
        self.start(f"--encryption-provider-config={file}", f"--backup-url={s3.url('a')}",
                   f"--backup-recipients={recipient}")
        self.addCleanup(self.server.process.stop)
        wait_for(lambda: ".db." in " ".join(s3.names("a")), "a backup")
        self.make(f"{SHOP}/secrets/db", data={"k": PASSWORD})
        self.delete(f"{SHOP}/secrets/db")
        self.server.compact()
        last = int(self.make(f"{SHOP}/configmaps/later")["metadata"]["resourceVersion"])
        wait_for(lambda: last <= max(map(int, re.findall(r"-r(\d+)-", " ".join(s3.names("a"))))))
        words = "secret/db", "-n", "shop", "--from", s3.url("a"), "--apply"
        self.undelete(*words, status=1)
        self.assertIn("an earlier --since", self.undelete(*words, f"--since={last}", status=1))
        self.undelete(*words, "--identity", identity)
        self.assertEqual(self.get(f"{SHOP}/secrets/db")["data"], {"k": PASSWORD})

    def test_an_owner_does_not_return_before_its_secret_is_collected(self):
        self.start("--controllers=*,-garbagecollector")
        self.make(f"{SHOP}/secrets/db", self.make(f"{SHOP}/configmaps/a"))
        for number in range(100):  # they fill the first page
            self.make(f"{SHOP}/secrets/a{number}")
        self.delete(f"{SHOP}/configmaps/a")
        words = "cm/a", "-n", "shop", "--apply"
        self.assertIn("the secret shop/db is still to go", self.undelete(*words, status=1))
        self.delete(f"{SHOP}/secrets/db")
        self.assertIn("2 of 2 objects", self.undelete(*words))

    def test_a_span_takes_only_its_own_deletions_back(self):
        self.start()
        paths = [f"{SHOP}/configmaps/{name}" for name in ("early", "a", "b", "late")]
        paths.insert(2, "/api/v1/namespaces/default/configmaps/elsewhere")
        revisions = []
        for path in paths:
            revisions.append(self.make(path, data={"k": "old"})["metadata"]["resourceVersion"])
            self.api.ok("PATCH", path, {"data": {"k": "last"}})
            self.delete(path)
        span = f"--revisions={revisions[1]}-{revisions[4]}"
        self.assertIn("configmap/early", self.undelete(span, "-n", "shop", "--apply"))
        self.assertEqual([self.get(path) and self.get(path)["data"]["k"] for path in paths],
                         [None, "last", None, "last", None])
        self.assertIn("3 of 3 objects", self.undelete(span, "--apply"))
        self.assertIn("found no deletion", self.undelete(span, "-n", "other", status=1))
        for wrong in "", "0", "x", "5-", "-5", "9-5", "1-2-3", "1-99999999", "9" * 30:
            self.assertIn("N or FIRST-LAST", self.undelete(f"--revisions={wrong}", status=1))
        self.server.compact()
        self.assertIn("out of reach", self.undelete(span, status=1))

    def test_mistakes_on_the_command_line(self):
        for words, message in {"shop": "is not TYPE/NAME", "--apply": "needs an object",
                               "node/a": "are not brought back", "ns/a": "on a server",
                               "ns/a --revisions=1": "takes the place of"}.items():
            self.assertIn(message, self.undelete(*words.split(), status=1))


if __name__ == "__main__":
    unittest.main()
