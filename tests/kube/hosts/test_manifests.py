"""`up --manifests` on a server without pods."""
import base64
import json
import os
import pathlib

from rigs import lan
from rigs.harness import wait_for
from rigs.lan import DEFAULT, HOME
from rigs.workloads import WEBHOOKS, dead_webhook

MAPS = f"{DEFAULT}/configmaps"
CLAIMS = f"{DEFAULT}/persistentvolumeclaims"
VOLUMES = "/api/v1/persistentvolumes"
WEB = "/apis/apps/v1/namespaces/default/deployments/web"
STORAGE = {"storageClassName": "manual", "accessModes": ["ReadWriteOnce"]}
RECREATE = {"type": "Recreate"}
TWO_NAMES = [{"name": name, "containerPort": 80} for name in ("web", "metrics")]
DEFINITIONS = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: mice.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Mouse, plural: mice}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
{apiVersion: v1, kind: Namespace, metadata: {name: shop, namespace: ignored}}
"""
USES = """
{apiVersion: example.com/v1, kind: Mouse, metadata: {name: m, namespace: shop}}
---
{apiVersion: v1, kind: Pod, metadata: {name: p, namespace: shop, annotations: null},
 spec: {containers: [{name: c, image: c}]}}
"""
TEXT = "gr\u00fc\u00df \U0001f600\nb\n"


def yaml(name):
    return (f"apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {name}\ndata:\n  text: |\n"
            + "".join(f"    {line}\n" for line in TEXT.splitlines()))


def tree(name, **metadata):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, **metadata},
            "data": {"text": TEXT}}


def thing(kind, name, version="v1", metadata=None, **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **(metadata or {})},
            **fields}


def deployment(container=None, metadata=None, **spec):
    pod = {"containers": [{"name": "main", "image": "web:1", **(container or {})}]}
    return thing("Deployment", "web", "apps/v1", metadata, spec={
        "replicas": 0, "selector": {"matchLabels": {"app": "web"}}, **spec,
        "template": {"metadata": {"labels": {"app": "web"}}, "spec": pod}})


def disk(name, **spec):
    return thing("PersistentVolume", name, spec={
        **STORAGE, "capacity": {"storage": "1Gi"}, "hostPath": {"path": f"/{name}"}, **spec})


def used_disk(name, phase, **spec):
    """An export of a volume that has been bound to a claim with the name `a`."""
    reference = {"namespace": "default", "name": "a", "uid": f"claim-of-{name}"}
    return disk(name, claimRef=reference, **spec) | {
        "metadata": {"name": name, "uid": name}, "status": {"phase": phase}}


def claim(name, volume=None):
    """With a volume, it is the output of `kubectl get`."""
    spec = {**STORAGE, "resources": {"requests": {"storage": "1Gi"}}}
    marks = {"uid": "1", "finalizers": ["kubernetes.io/pvc-protection"], "annotations": {
        "pv.kubernetes.io/bind-completed": "yes", "pv.kubernetes.io/bound-by-controller": "yes"}}
    return thing("PersistentVolumeClaim", name, metadata=volume and marks,
                 spec=spec | ({"volumeName": volume} if volume else {}))


class Site(lan.TestCase):

    def setUp(self):
        super().setUp()
        self.a = self.host("a")
        self.site = pathlib.Path(self.a.home, "site")

    def put(self, files):
        for name, content in files.items():
            (self.site / name).parent.mkdir(parents=True, exist_ok=True)
            content = content if isinstance(content, (str, bytes)) else json.dumps(content)
            content = content.encode() if isinstance(content, str) else content
            (self.site / name).write_bytes(content)

    def apply(self, *objects, status=0):
        self.put({"all.json": {"kind": "List", "items": objects}})
        return self.a.up("--manifests site", status)

    def volume_of(self, name):
        path = f"{CLAIMS}/{name}"
        wait_for(lambda: self.a.get(path)["status"]["phase"] == "Bound", f"the claim {name}")
        return self.a.get(path)["spec"]["volumeName"]


class Manifests(Site):

    def maps(self):
        return {item["metadata"]["name"]: item for item in self.a.api.ok("GET", MAPS)["items"]
                if item["metadata"]["name"] != "kube-root-ca.crt"}

    def test_files_as_people_save_them(self):
        owner = {"apiVersion": "v1", "kind": "Pod", "name": "gone", "uid": "2"}
        self.put({
            "0-uses.yaml": USES, "z/definitions.yaml": DEFINITIONS,
            "my apps/deep/a.yml": "\ufeff" + yaml("a").replace("\n", "\r\n"),
            "B.JSON": "\ufeff" + json.dumps(tree("b"), indent="\t"),
            "c.yaml": yaml("c").encode("utf-16"), "c copy.yaml": yaml("c"),
            "several.yaml": f"---\n# nothing\n---\n{yaml('d')}--- # next\n{yaml('e')}...\n---\n",
            "list.json": {"kind": "List", "items": [tree(
                "f", uid="1", resourceVersion="9", managedFields=[{}], ownerReferences=[owner])]},
            "typed.json": {"apiVersion": "v1", "kind": "ConfigMapList",
                           "items": [{"metadata": {"name": "g"}, "data": {"text": TEXT}}]},
            "../elsewhere/coredns.yaml": yaml("h"), "empty.yaml": "", "off.yaml.skip": "",
            "old.skip": "", "k3s/rolebindings.yaml": "name: system:k3s-controller",
            **dict.fromkeys(["off.yaml", "old/a.yaml", ".git/a.yaml", "._a.yaml", ".a.yaml.swp",
                             "a.yaml~", "#a.yaml#", "a.yaml.bak", "README.md", "k3s/coredns.yaml",
                             "k3s/metrics-server/a.yaml"], yaml("unwanted"))})
        for name, target in {"link": "../elsewhere", "z/loop": "..", ".#a.yaml": "lock"}.items():
            (self.site / name).symlink_to(target)
        self.assertRegex(self.a.up("--manifests site/ --dry-run"),
                         "(?s)Definition.*Namespace.*site/B.JSON: ConfigMap b.*Pod.*Mouse")
        self.assertEqual(os.listdir(self.a.disk), [])
        self.assertIn("Objects applied: 12\n", self.a.up("--manifests site"))
        first = self.maps()
        self.assertEqual({name: item["data"]["text"] for name, item in first.items()},
                         dict.fromkeys("abcdefgh", TEXT))
        self.assertNotIn("ownerReferences", first["f"]["metadata"])
        self.a.api.ok("GET", "/apis/example.com/v1/namespaces/shop/mice/m")
        self.assertIn("needs no change", self.a.up("--manifests site"))
        self.assertEqual(self.maps(), first)

    def test_a_claim_waits_for_a_volume_that_has_failed(self):
        size, modes = {"storage": "1Gi"}, {"accessModes": ["ReadWriteOnce"]}
        head = {"apiVersion": "v1", "metadata": {"name": "data"}}
        volume = head | {"kind": "PersistentVolume",
                         "spec": {"capacity": size, "hostPath": {"path": "/data"}, **modes}}
        self.put({"a.yaml": yaml("a"), "claim.json": head | {
            "kind": "PersistentVolumeClaim", "spec": {"resources": {"requests": size}, **modes}}})
        self.a.up()
        path = f"{CLAIMS}/data"
        for mistake in "{", volume | {"spec": modes}, [volume, volume | {"spec": modes}]:
            self.put({"volume.json": mistake})
            self.assertIn("might get an empty volume", self.a.kube("up --manifests site", 1))
            self.assertEqual((self.a.call("GET", path)[0], list(self.maps())), (404, ["a"]))
        self.put({"volume.json": volume, "again.json": tree("a", labels={"other": "content"})})
        said = self.a.kube("up --manifests site", 1)
        self.assertIn("neither is applied", said)
        self.assertNotIn("empty volume", said)
        self.a.api.ok("GET", path)

    def test_it_acts_only_when_asked_and_deletes_nothing(self):
        a = self.a
        self.put({"a.yaml": yaml("a"), "b.yaml": yaml("b")})
        a.up(f"--manifests {self.site}")
        self.assertNotIn("manifests", a.sh(f"cat {HOME}/flags.yaml"))
        a.api.ok("PATCH", f"{MAPS}/a", {"data": {"text": "edited", "own": "kept"}})
        a.systemctl("restart")
        self.assertNotIn("Applying", a.up())
        self.assertEqual(self.maps()["a"]["data"]["text"], "edited")
        (self.site / "b.yaml").unlink()
        a.sh("echo 'manifests: site' >config.yaml")
        a.up("--config config.yaml")
        self.assertEqual(self.maps()["a"]["data"], {"text": TEXT, "own": "kept"})
        self.assertTrue(a.has("b"))

        worker = self.host("w")
        self.assertIn("give the flag on a server",
                      worker.kube(f"up {a.invite()} --manifests {self.site}", 1))

    def test_each_failure_has_its_file_and_the_rest_is_applied(self):
        faults = {
            "syntax.yaml": ("a: b\n\tc: d", "line 2"),
            "values.yaml": ("replicas: 2", "object 1: apiVersion is missing"),
            "number.yaml": (yaml(7), "put it in quotes"),
            "slash.yaml": (yaml("a/status"), "cannot be"),
            "invalid.yaml": (yaml("A b?"), "is invalid"),
            "typo.yaml": (yaml("typo") + "dta: {}", "dta"),
            "homeless.json": (tree("x", namespace="nowhere"), '"nowhere" not found'),
            "kind.json": (tree("x") | {"kind": "Configmap"}, "no such kind in v1"),
            "chart.json": (tree("x") | {"kind": "HelmChart", "apiVersion": "helm.cattle.io/v1"},
                           "HelmChart x: .*helm install"),
            "twin.yaml": (yaml("twin") + "immutable: true", "differs .* site/old-twin.yaml"),
        }
        self.put({name: content for name, (content, _) in faults.items()})
        self.put({"old-twin.yaml": yaml("twin"), "z.yaml": yaml("good"),
                  "overlay/kustomization.yaml": "", "overlay/patch.yaml": yaml("patch")})
        os.mkfifo(self.site / "pipe.yaml")
        (self.site / "lost.yaml").symlink_to("nothing")
        text = self.a.up("--manifests site", 1)
        causes = {"overlay": "kubectl kustomize", "pipe.yaml": "regular", "lost.yaml": "No such"}
        for name, cause in (causes | {name: row[1] for name, row in faults.items()}).items():
            self.assertRegex(text, f"\n  site/{name}: .*{cause}")
        self.assertEqual(list(self.maps()), ["good"])

    def test_a_folder_that_cannot_be_used_changes_nothing(self):
        self.assertIn("site: No such file", self.a.up("--manifests site", 1))
        self.assertIn("path is empty", self.a.up("--manifests=", 1))
        self.put({"a.yaml": yaml("a"), "large.yaml": ""})
        os.truncate(self.site / "large.yaml", 32 << 20)
        self.assertIn("more than 32 MiB", self.a.up("--manifests site", 1))
        self.assertEqual(os.listdir(self.a.disk), [])

    def test_in_the_foreground_it_waits_for_a_webhook_and_logs_failures(self):
        a = self.a
        a.up()
        dead_webhook(a, "secrets")
        a.systemctl("stop")
        self.put({"a.yaml": "{apiVersion: v1, kind: Secret, metadata: {name: held}}",
                  "b.yaml": yaml("b"), "c.yaml": "["})
        a.sh("""(pintle-kube up --foreground --manifests site & echo $! >pid; wait $!
            echo "ended with $?") >out 2>&1 &""")
        wait_for(lambda: a.has("b"), "the first round")
        a.api.ok("DELETE", f"{WEBHOOKS}/policy")
        wait_for(lambda: "applied the manifests" in a.sh("cat out"), "the last round")
        a.api.ok("GET", f"{DEFAULT}/secrets/held")
        a.sh("kill $(cat pid)")
        wait_for(lambda: "\nended with" in a.sh("cat out"), "the end")
        self.assertRegex(a.sh("cat out"), "(?s)cannot apply a manifest.*site/c.yaml.*ended with 0")


class Exports(Site):

    def test_a_claim_gets_its_own_volume_or_none(self):
        own = {"b": "z", "c": "y", "d": "x"}
        said = self.apply(claim("a"), *map(disk, "xyz"), *map(claim, own, own.values()),
                          claim("e", "lost"))
        self.assertEqual({name: self.volume_of(name) for name in own}, own)
        self.assertRegex(said, "Warning: .*Claim e: .*PersistentVolume lost, which does not exist")
        said = self.apply(disk("w"), *map(claim, own), claim("f", "x"))
        self.assertRegex(said, "Warning: .*Claim f: .* x, which belongs to another claim")
        self.assertEqual([self.volume_of(name) for name in "abcd"], list("wzyx"))
        self.assertEqual([self.a.get(f"{CLAIMS}/{name}")["status"]["phase"] for name in "ef"],
                         ["Pending"] * 2)

    def test_no_claim_takes_the_volume_of_one_that_has_failed(self):
        said = self.apply(disk("x"), claim("a"), claim("b", "x") | {"typo": 1}, status=1)
        self.assertRegex(said, "Claim a: it might get an empty volume or another's")
        self.assertEqual(self.a.get(CLAIMS)["items"], [])

    def test_a_claim_does_not_get_the_volume_of_its_predecessor(self):
        said = self.apply(used_disk("old", "Bound"), used_disk("new", "Bound"), claim("a"),
                          status=1)
        self.assertIn("PersistentVolume old: it names the same claim as new", said)
        self.assertEqual([self.a.get(path)["items"] for path in (CLAIMS, VOLUMES)], [[], []])
        said = self.apply(used_disk("old", "Released"), used_disk("new", "Bound"), claim("a"))
        self.assertRegex(said, "(?s)Volume old: left out, because it was Released.*left out: 1")
        self.assertEqual(self.volume_of("a"), "new")
        self.assertEqual(self.a.call("GET", f"{VOLUMES}/old")[0], 404)

    def test_an_export_does_not_revert_a_later_change(self):
        def texts():
            return [self.a.get(f"{MAPS}/{name}")["data"]["text"] for name in ("changed", "edited")]

        self.apply(tree("changed", uid="1"), tree("edited", uid="2"))
        self.a.api.ok("PATCH", f"{MAPS}/changed", {"data": {"text": "in the cluster"}})
        edited = tree("edited", uid="2") | {"data": {"text": "in the file"}}
        said = self.apply(tree("changed", uid="1"), edited)
        self.assertRegex(said, "Warning: .*ConfigMap changed: not applied.*\nObjects applied: 1\n")
        self.assertEqual(texts(), ["in the cluster", "in the file"])
        self.apply(tree("changed"))
        self.assertEqual(texts()[0], TEXT)

    def test_only_an_export_loses_its_finalizers(self):
        held = {"finalizers": ["example.com/cleanup"]}
        marks = {"creationTimestamp": "2026-01-01T00:00:00Z", **held}
        for _ in range(2):
            self.apply(tree("own", **held), tree("exported", **marks))
        self.assertEqual([self.a.get(f"{MAPS}/{name}")["metadata"].get("finalizers")
                          for name in ("own", "exported")], [held["finalizers"], None])

    def test_what_the_cluster_is_going_to_delete_is_not_applied(self):
        self.apply(disk("x"), claim("a", "x"), thing("Pod", "user", spec={
            "nodeName": "elsewhere", "containers": [{"name": "c", "image": "c"}],
            "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "a"}}]}))
        self.a.api.ok("DELETE", f"{CLAIMS}/a")
        token = thing("Secret", "token", type="kubernetes.io/service-account-token", metadata={
            "annotations": {"kubernetes.io/service-account.name": "ci"}})
        said = self.apply(claim("a", "x"), token, status=1)
        self.assertIn("Objects applied: 0\n", said)
        self.assertRegex(said, "Claim a: it is being deleted.*kubernetes.io/pvc-protection")
        self.assertRegex(said, "Secret token: .*without its ServiceAccount ci")
        self.a.api.ok("GET", f"{CLAIMS}/a")


class RefusedApplies(Site):

    def container(self):
        return self.a.get(WEB)["spec"]["template"]["spec"]["containers"][0]

    def managers(self):
        return [entry["operation"] for entry in self.a.get(WEB)["metadata"]["managedFields"]
                if entry["manager"] == "pintle-manifests"]

    def test_removed_fields_go_during_and_after_a_fallback(self):
        said = self.apply(deployment({"ports": TWO_NAMES, "args": ["a"], "workingDir": "/"},
                                     {"labels": {"own": "1"}}))
        self.assertRegex(said, r"Warning: site/all.json: Deployment web: .*ports\[1\]: duplicate")
        self.a.api.ok("PATCH", WEB, {"metadata": {"labels": {"other": "1"}}})
        second = deployment({"ports": TWO_NAMES, "args": ["b"], "command": ["c"]})
        self.apply(second)
        self.assertNotIn("workingDir", self.container())
        self.apply(second)
        after = self.a.get(WEB)["metadata"]
        self.assertEqual((after["generation"], after["labels"]), (2, {"other": "1"}))
        self.assertNotIn("Warning: site", self.apply(deployment({"ports": TWO_NAMES[:1]})))
        self.assertEqual(len(self.container()["ports"]), 1)
        self.assertFalse({"args", "command"} & set(self.container()))
        self.assertEqual(self.managers(), ["Apply"])

    def test_a_run_that_ended_right_after_its_update_is_completed(self):
        self.apply(deployment())
        self.a.api.ok("PATCH", f"{WEB}?fieldManager=pintle-manifests", {"spec": {"paused": True}})
        self.assertEqual(self.managers(), ["Apply", "Update"])
        self.apply(deployment())
        self.assertNotIn("paused", self.a.get(WEB)["spec"])
        self.assertEqual(self.managers(), ["Apply"])

    def test_a_field_that_kubectl_has_applied_gives_way(self):
        self.a.up()
        self.put({"all.json": deployment({"livenessProbe": {"tcpSocket": {"port": 80}}})})
        self.a.kubectl("apply -f site")
        self.apply(deployment({"livenessProbe": {"exec": {"command": ["true"]}}}))
        self.assertNotIn("tcpSocket", self.container()["livenessProbe"])

    def test_an_invalid_edit_changes_nothing(self):
        self.apply(deployment())
        said = self.apply(deployment({"imagePullPolicy": "Often"}, strategy=RECREATE), status=1)
        self.assertIn("Often", said)
        self.assertNotIn("rollingUpdate", said)
        self.assertEqual(self.a.get(WEB)["metadata"]["generation"], 1)


class Upgrade(Site):

    def test_objects_that_are_now_left_out_stay_as_they_are(self):
        policy = {"persistentVolumeReclaimPolicy": "Delete"}
        # This is what release 0.7 has made of the export below.
        self.apply(disk("old", claimRef={"namespace": "default", "name": "a"}, **policy),
                   claim("a"), tree("gone"))
        self.assertEqual(self.volume_of("a"), "old")
        paths = f"{VOLUMES}/old", f"{CLAIMS}/a", f"{MAPS}/gone"
        before = [self.a.api.ok("GET", path) for path in paths]
        said = self.apply(used_disk("old", "Released", **policy), claim("a"),
                          tree("gone", uid="1", deletionTimestamp="2026-01-02T00:00:00Z"))
        self.assertIn("Objects left out: 2.", said)
        for path, former in zip(paths, before):
            now = self.a.api.ok("GET", path)
            self.assertEqual(now | {"metadata": now["metadata"]["uid"]},
                             former | {"metadata": former["metadata"]["uid"]})
            self.assertNotIn("deletionTimestamp", now["metadata"])

    def test_objects_that_were_applied_unedited(self):
        def folder(users, **spec):
            return (disk("x"), claim("a", "former"), deployment(**spec),
                    thing("Secret", "users", stringData=dict.fromkeys(users, "secret")),
                    thing("Service", "web", spec={"type": "LoadBalancer", "ports": [{"port": 80}]},
                          metadata={"uid": "1", "finalizers": ["example.com/former"]}))

        # This is what release 0.6 has stored: its only edits were to the claim and the UID.
        volume, _, *others, service = folder("ab", paused=True)
        del service["metadata"]["uid"]
        self.put({"old.json": {"apiVersion": "v1", "kind": "List",
                               "items": [volume, claim("a"), *others, service]}})
        self.a.up()
        self.a.kubectl("apply --server-side --field-manager=pintle-manifests -f site/old.json")
        (self.site / "old.json").unlink()
        self.assertEqual(self.volume_of("a"), "x")
        said = self.apply(*folder("a", strategy=RECREATE))
        self.assertRegex(said, "Warning: .*Claim a: it keeps the volume x, although it had former")
        self.assertEqual(self.a.get(f"{DEFAULT}/secrets/users")["data"],
                         {"a": base64.b64encode(b"secret").decode()})
        self.assertNotIn("paused", self.a.get(WEB)["spec"])
        self.assertNotIn("finalizers", self.a.get(f"{DEFAULT}/services/web")["metadata"])


if __name__ == "__main__":
    lan.main()
