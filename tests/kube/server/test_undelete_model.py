"""`pintle-kube undelete` against a model, with kills, repeats and compactions.

Each seed is a world of two namespaces, a definition and random objects with random owners. Ten
worlds share a server, and take turns. PINTLE_SEEDS is their number, and PINTLE_SEED the first.
Each seed is also a shop of rigs/undelete_company.py, whose controllers watch the undelete.
"""
import collections
import dataclasses
import os
import random
import subprocess
import tempfile
import unittest
import unittest.mock

from rigs import definitions
from rigs.harness import SEED, Plane, isolate, wait_for, wait_to_pass
from rigs.undelete_company import Controllers, Shop
from rigs.undeleting import Server, Session

N_SEEDS, BATCH = int(os.environ.get("PINTLE_SEEDS", 10)), 10
CRD, CLAIM = "CustomResourceDefinition", "PersistentVolumeClaim"
VERSIONS = {"Namespace": "v1", CRD: "apiextensions.k8s.io/v1", "ConfigMap": "v1", "Secret": "v1",
            "Service": "v1", CLAIM: "v1", "Deployment": "apps/v1", "Job": "batch/v1", "Thing": None,
            "RoleBinding": "rbac.authorization.k8s.io/v1", "IngressClass": "networking.k8s.io/v1"}
CONTAINERS = ("Namespace", CRD)
PASSIVE = ("ConfigMap", "Secret", "Thing", "RoleBinding", "IngressClass")  # no controller writes
CONTENT = ("data", "spec", "roleRef", "subjects")
POD = {"containers": [{"name": "c", "image": "none"}]}
VOLUMES = "/api/v1/persistentvolumes"
COUNTS = collections.Counter()


@dataclasses.dataclass(eq=False)
class Item:
    kind: str
    namespace: str
    name: str
    path: str
    owners: list
    content: dict
    note: str = "0"
    uid: str = None  # None once it has returned


class World:

    def __init__(self, server, seed):
        self.server, self.api = server, server.api
        self.seed, self.random = seed, random.Random(seed)
        self.group, self.spaces = f"w{seed}.example.com", [f"a{seed}", f"b{seed}"]
        self.alive, self.n_names, self.output = [], 0, ""
        self.waivers = []  # the flags by which the user owns up to deliberate changes

    def version(self, kind):
        return VERSIONS[kind] or f"{self.group}/v1"

    def collection(self, kind, namespace=""):
        version = self.version(kind)
        return (f"/api{'s' * ('/' in version)}/{version}{namespace and '/namespaces/'}{namespace}"
                f"/{kind.lower()}{'e' * kind.endswith('s')}s")

    def fields(self, kind, name):
        word = f"{self.random.getrandbits(32):08x}"
        free = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        versions = [definitions.version("v1", free, subresources={"status": {}})]
        return {
            "Namespace": {},
            CRD: {"spec": definitions.definition(self.group, versions, scope="Namespaced")["spec"]},
            "ConfigMap": {"data": {"k": word}}, "Secret": {"data": {"k": word}},
            "Thing": {"spec": {"k": word}}, "IngressClass": {"spec": {"controller": f"a.b/{word}"}},
            "Service": {"spec": {"type": "NodePort", "selector": {"a": word},
                                 "ports": [{"port": 80}]}},
            CLAIM: {"spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": "",
                             "volumeName": name, "resources": {"requests": {"storage": "1Gi"}}}},
            "Deployment": {"spec": {"selector": {"matchLabels": {"a": word}}, "template": {
                "metadata": {"labels": {"a": word}}, "spec": POD}}},
            "Job": {"spec": {"completions": 0, "template": {
                "spec": {**POD, "restartPolicy": "Never"}}}},
            "RoleBinding": {"roleRef": {"kind": "ClusterRole", "name": "view"},
                            "subjects": [{"kind": "User", "name": word}]},
        }[kind]

    def create(self, kind, namespace="", name=None, owners=()):
        self.n_names += 1
        name = name or f"n{self.n_names}-{self.seed}"
        references = [{"apiVersion": self.version(owner.kind), "kind": owner.kind, "uid": owner.uid,
                       "name": owner.name, "blockOwnerDeletion": True} for owner in owners]
        where = self.collection(kind, namespace)
        made = self.api.ok("POST", f"{where}?fieldManager=maker", {
            "apiVersion": self.version(kind), "kind": kind, **self.fields(kind, name), "metadata": {
                "name": name, "labels": {"world": str(self.seed), "note": "0"},
                "ownerReferences": references}})
        item = Item(kind, namespace, name, f"{where}/{name}", list(owners),
                    {key: made[key] for key in CONTENT if key in made}, uid=made["metadata"]["uid"])
        if kind == "Thing":
            item.content["status"] = {"of": item.uid}
            self.api.ok("PATCH", f"{item.path}/status", {"status": item.content["status"]})
        elif kind == "Job":  # its spec has its UID, which changes
            item.content = {}
        elif kind == CLAIM:
            self.api.ok("POST", VOLUMES, {"metadata": {"name": name}, "spec": {
                "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"],
                "claimRef": {"namespace": namespace, "name": name}, "hostPath": {"path": "/none"}}})
        elif kind == CRD:
            wait_for(lambda: self.api.call("GET", self.collection("Thing"))[0] == 200, name)
        self.alive.append(item)
        return item

    def some(self, items, most):
        items = list(items)
        return self.random.sample(items, min(len(items), self.random.randint(0, most)))

    def edit(self, item):
        item.note = str(int(item.note) + 1)
        self.api.ok("PATCH", f"{item.path}?fieldManager=editor",
                    {"metadata": {"labels": {"note": item.note}}})

    def delete(self, root, policy="Background"):
        """Returns all that goes. Those keep their owners, and the others lose the ones that go."""
        self.api.ok("DELETE", root.path, {"propagationPolicy": policy})
        gone = [root]
        for item in self.alive * len(self.alive) * (policy != "Orphan"):
            if item not in gone and (
                    root.kind == "Namespace" and item.namespace == root.name
                    or root.kind == CRD and item.kind == "Thing"
                    or item.owners and all(owner in gone for owner in item.owners)):
                gone.append(item)
        self.keep([item for item in self.alive if item not in gone])
        return gone

    def keep(self, items):
        self.alive = items
        for item in items:
            item.owners = [owner for owner in item.owners if owner in items]

    def delete_on_purpose(self):
        for item in self.some((item for item in self.alive if item.kind not in CONTAINERS), 1):
            self.waive("skip", self.delete(item))

    def waive(self, flag, items):
        self.waivers += [f"--{flag}={item.kind}/{item.name}" for item in items]

    def read(self):
        found = {}
        for kind in VERSIONS:
            status, page = self.api.call(
                "GET", f"{self.collection(kind)}?labelSelector=world%3D{self.seed}")
            assert status in (200, 404), page
            for one in page["items"] if status == 200 else []:
                where = self.collection(kind, one["metadata"].get("namespace", ""))
                found[f"{where}/{one['metadata']['name']}"] = one
        return found

    def compare(self):
        found, paths = self.read(), {item.path for item in self.alive}
        assert found.keys() == paths, f"extra {found.keys() - paths}, lost {paths - found.keys()}"
        for item in self.alive:
            real = found[item.path]
            meta = real["metadata"]
            assert {key: real.get(key) for key in item.content} == item.content, f"content: {real}"
            assert meta["labels"]["note"] == item.note, f"not the last edit: {real}"
            assert item.uid in (None, meta["uid"]), f"replaced: {real}"
            assert "deletionTimestamp" not in meta, f"terminating: {real}"
            assert ({owner["uid"] for owner in meta.get("ownerReferences", [])}
                    == {found[o.path]["metadata"]["uid"] for o in item.owners}), f"owners: {real}"
            assert any(entry["manager"] == "maker" and "f:world" in str(entry)
                       for entry in meta["managedFields"]), f"field managers: {real}"
        return found

    def settle(self):
        """Waits for the controllers. Returns the versions that only a user would change."""
        def is_settled():
            found = self.compare()
            for item in self.alive:
                real = found[item.path]
                assert item.kind != "Job" or real["status"].get("completionTime"), real
                if item.kind == "Job":
                    item.content["status"] = real["status"]
                assert item.kind != "Deployment" or real["status"].get("replicas") == 1, real
                if item.kind == CLAIM:
                    volume = self.api.ok("GET", f"{VOLUMES}/{item.name}")
                    assert real["status"]["phase"] == "Bound", real
                    assert volume["spec"]["claimRef"]["uid"] == real["metadata"]["uid"], volume
            return {item.path: found[item.path]["metadata"]["resourceVersion"]
                    for item in self.alive if item.kind in PASSIVE}
        return wait_to_pass(is_settled, "the model's state", pause_max_s=1)

    def populate(self):
        for name in self.spaces:
            self.create("Namespace", name=name)
        self.create(CRD, name=f"things.{self.group}")
        kinds = [kind for kind in VERSIONS if kind not in CONTAINERS] + ["Thing", "Thing", "Secret"]
        for kind in self.random.choices(kinds, k=self.random.randint(12, 24)):
            space = "" if kind == "IngressClass" else self.random.choices(self.spaces, (3, 1))[0]
            self.create(kind, space, owners=self.some(
                (item for item in self.alive if item.namespace in ("", space)), 2))
        for item in self.some(self.alive, 6):
            self.edit(item)

    def write_later(self, root, lost):
        """Returns those of `lost` that have to return."""
        self.delete_on_purpose()
        for item in self.some(self.alive, 4):
            self.edit(item)
        if root.kind in CONTAINERS and self.random.random() < 0.3:
            self.create(root.kind, name=root.name)
        spaces = [item.name for item in self.alive if item.kind == "Namespace"]
        for space in spaces:
            self.create("Secret", space)
        for item in self.some((item for item in lost if item.namespace in spaces
                               and item.kind in ("ConfigMap", "Secret")), 1):
            self.create(item.kind, item.namespace, item.name)
            COUNTS["taken names"] += 1
        taken = {item.path for item in self.alive}
        self.waive("accept", (item for item in lost if item.path in taken))
        return [item for item in lost if item.path not in taken]

    def meddle(self, due):
        """A user edits and deletes what has returned so far."""
        found = self.read()
        for item in self.some(due, 3):
            is_leaf = item.kind not in CONTAINERS and not any(item in d.owners for d in due)
            deletes = self.random.random() < 0.5
            if item.path in found and is_leaf and deletes:
                self.api.ok("DELETE", item.path)
                self.server.await_absence(item.path)
                due.remove(item)
                COUNTS["deleted between runs"] += 1
            elif item.path in found:
                self.edit(item)

    def await_collector(self):
        """Its watch of each kind is in order, so it has seen all that precedes these orphans."""
        ghost = {"apiVersion": "v1", "kind": "Namespace", "name": "ghost", "uid": "ghost"}
        places = {item.kind: item.namespace for item in self.alive if item.owners and not item.uid}
        for kind, namespace in sorted(places.items()):
            name = f"orphan-{self.seed}"
            where = self.collection(kind, namespace)
            self.api.ok("POST", where, {
                "apiVersion": self.version(kind), "kind": kind, **self.fields(kind, name),
                "metadata": {"name": name, "ownerReferences": [ghost]}})
            self.server.await_absence(f"{where}/{name}")

    def play(self):
        """At each yield the other worlds have their turn, and the store may be compacted."""
        self.populate()
        yield
        self.settle()
        self.delete_on_purpose()
        yield
        self.settle()
        owners = [owner for item in self.alive for owner in item.owners]
        root = self.random.choice([self.alive[0], self.alive[2],
                                   *self.random.choices(owners or self.alive, k=2)])
        policy = self.random.choice(
            ["Background"] + ["Background", "Foreground", "Foreground", "Orphan"]
            * (root.kind not in CONTAINERS))
        lost = self.delete(root, policy)
        COUNTS[root.kind if root.kind in CONTAINERS else policy] += 1
        yield
        self.settle()
        due = self.write_later(root, lost)
        yield
        untouched = self.settle()
        words = [f"{root.kind}/{root.name}", f"--namespace={root.namespace}"]
        self.output = self.server.undelete(*words, "--with-access")
        self.compare()
        words += [f"--uid={root.uid[:8]}", "--apply", *self.waivers]
        n_due = len(due)
        if self.random.random() < 0.2:
            self.output = self.server.undelete(*words, status=int(root.kind == "RoleBinding"))
            bindings = {item.path for item in due if item.kind == "RoleBinding"}
            assert not bindings & self.read().keys(), "access has returned without its flag"
        words.append("--with-access")
        for _ in range(2):
            COUNTS["kills before the last write"] += self.server.kill_undelete(
                words, self.random.random() ** 2 * 0.002 * len(due))
            self.meddle(due)
            yield
        self.output = self.server.undelete(*words, status=int(len(due) < n_due))
        for item in due:
            item.uid = None
        self.keep(self.alive + due)
        self.compare()
        COUNTS["objects back"] += len(due)
        yield
        self.await_collector()
        assert untouched.items() <= self.settle().items(), "an object outside the plan has changed"
        for item in self.some((item for item in due if item.kind not in CONTAINERS), 1):
            self.delete(item)
        yield
        untouched = self.settle()
        self.output = self.server.undelete(
            *words, status=int(len(set(due) & set(self.alive)) < n_due))
        self.compare()
        assert untouched == self.settle(), "a repeated run has changed something"


class Model(unittest.TestCase):

    def setUp(self):
        """The servers get a file system of their own, since a full one would keep no log."""
        folder = self.enterContext(tempfile.TemporaryDirectory())
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1g", "spare", folder], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", folder], check=True)
        self.enterContext(unittest.mock.patch("tempfile.tempdir", folder))

    def play_batch(self, server, worlds, compacts_at):
        plays = {world: world.play() for world in worlds}
        for turn in range(10):
            for world, play in plays.items():
                try:
                    next(play, None)
                except AssertionError as error:
                    self.fail(f"seed {world.seed} of PINTLE_SEED={worlds[0].seed}: {error}\n"
                              + world.output)
            if turn in compacts_at:
                server.compact()
                COUNTS["compactions"] += 1
        self.assertFalse([play for play in plays.values() if play.gi_frame], "too few turns")

    def play_all(self, play):
        COUNTS.clear()
        seeds = range(SEED, SEED + N_SEEDS)
        for first in range(0, N_SEEDS, BATCH):
            with Plane(members=0, serve=False) as plane:
                server = Server(plane).start_archiving()
                server.api = Session(server)
                self.addCleanup(server.api.connection.close)
                play(server, seeds[first:first + BATCH], random.Random(seeds[first]))
        print(f"{N_SEEDS} seeds: {dict(sorted(COUNTS.items()))}")

    def test_what_a_deletion_took_returns_and_nothing_else_changes(self):
        self.play_all(lambda server, seeds, chance: self.play_batch(
            server, [World(server, seed) for seed in seeds],
            {chance.randrange(3, 9), chance.randrange(9)}))

    def test_no_controller_or_tenant_sees_what_it_should_not(self):
        def play(server, seeds, chance):
            controllers = Controllers(server)
            self.addCleanup(controllers.connection.close)
            self.play_batch(server, [Shop(server, controllers, seed, COUNTS) for seed in seeds],
                            {3, chance.randrange(3, 8)})
        self.play_all(play)


if __name__ == "__main__":
    isolate("--mount")
    unittest.main()
