"""`up --manifests` on a server without pods."""
import json
import os
import pathlib

from rigs import lan
from rigs.harness import wait_for
from rigs.lan import DEFAULT, HOME
from rigs.workloads import WEBHOOKS, dead_webhook

MAPS = f"{DEFAULT}/configmaps"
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


class Manifests(lan.TestCase):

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
        claim = f"{DEFAULT}/persistentvolumeclaims/data"
        for mistake in "{", volume | {"spec": modes}, [volume, volume | {"spec": modes}]:
            self.put({"volume.json": mistake})
            self.assertIn("might get an empty volume", self.a.kube("up --manifests site", 1))
            self.assertEqual((self.a.call("GET", claim)[0], list(self.maps())), (404, ["a"]))
        self.put({"volume.json": volume, "again.json": tree("a", labels={"other": "content"})})
        said = self.a.kube("up --manifests site", 1)
        self.assertIn("neither is applied", said)
        self.assertNotIn("empty volume", said)
        self.a.api.ok("GET", claim)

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


if __name__ == "__main__":
    lan.main()
