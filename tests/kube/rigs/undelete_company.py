"""The part of undelete's model with an operator, a GitOps controller, Helm and a second tenant.

The controllers act on every event, and read the cluster as of that event's revision. So they are
faster than any real one, and see each state that an undelete passes through.
"""
import json
import random
import re

from rigs import definitions
from rigs.harness import wait_for
from rigs.undeleting import Session

API = "/apis/company.example.com/v1"
ROOTS = {"things": API, "jobs": "/apis/batch/v1", "deployments": "/apis/apps/v1",
         "rolebindings": "/apis/rbac.authorization.k8s.io/v1"}
CLAIMS = "persistentvolumeclaims"
POD = {"containers": [{"name": "c", "image": "none"}]}
SECRET, CLAIM, WORKLOAD = "secrets/login", f"{CLAIMS}/uploads", "deployments/web"
RESTORE, DATABASE, BINDING = "things/restore", "things/db", "rolebindings/team"
RECORD, APPLICATION = "secrets/sh.helm.release.v1.web.v1", "things/app"
MANIFESTS = [SECRET, CLAIM, WORKLOAD, RESTORE, DATABASE]
OF_DATABASE = ["secrets/db", f"{CLAIMS}/db", "jobs/seed"]
MISTAKES = ["namespace", "uninstall", "uninstall with namespace", "application", "application",
            "database", "scale down", "claim in use"]


def owned_by(owner):
    return [{"apiVersion": owner["apiVersion"], "kind": owner["kind"], "controller": True,
             "name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"]}]


class Controllers:
    """One watch of all custom resources, whose events go to the shop that their spec names."""

    def __init__(self, server):
        self.api, self.shops, self.n_rounds = server.api, {}, 0
        free = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        versions = [definitions.version("v1", free, subresources={"status": {}})]
        self.api.ok("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
                    definitions.definition("company.example.com", versions, scope="Namespaced"))
        wait_for(lambda: self.api.call("POST", f"{API}/namespaces/default/things", {
            "apiVersion": "company.example.com/v1", "kind": "Thing",
            "metadata": {"name": "clock"}, "spec": {}})[0] == 201, "the definition")
        self.connection = Session(server).connection
        self.connection.request("GET", f"{API}/things?watch=1&timeoutSeconds=3600")
        self.events = map(json.loads, self.connection.getresponse())

    def catch_up(self):
        n_events = None
        while n_events != 0:
            self.n_rounds += 1
            n_events, now = 0, {"round": self.n_rounds}
            self.api.ok("PATCH", f"{API}/namespaces/default/things/clock", {"spec": now})
            while (event := next(self.events))["object"]["spec"] != now:
                n_events += 1
                if event["type"] != "DELETED" and "shop" in event["object"]["spec"]:
                    self.shops[event["object"]["spec"]["shop"]].reconcile(event["object"])


class Shop:

    def __init__(self, server, controllers, seed, counts):
        self.server, self.api, self.controllers = server, server.api, controllers
        self.seed, self.random, self.counts = seed, random.Random(f"shop {seed}"), counts
        self.name, self.mistake = f"shop{seed}", MISTAKES[seed % len(MISTAKES)]
        self.home = f"/api/v1/namespaces/{self.name}"
        self.gitops = self.random.choice([self.name, f"gitops{seed}"])
        self.before, self.output, self.n_made = {}, "", 0
        self.has_tenant = self.with_access = False
        controllers.shops[seed] = self

    def path(self, item):
        space = self.gitops if item == APPLICATION else self.name
        return f"{ROOTS.get(item.split('/')[0], '/api/v1')}/namespaces/{space}/{item}"

    def get(self, item, revision=None):
        where, _, name = self.path(item).rpartition("/")
        query = f"&resourceVersion={revision}&resourceVersionMatch=Exact" if revision else ""
        found = self.api.ok("GET", f"{where}?fieldSelector=metadata.name%3D{name}{query}")["items"]
        return found[0] if found else {}

    def make(self, item, **metadata):
        """Each Secret has a new password, and each claim a new volume."""
        self.n_made += 1
        (plural, name), fresh = item.split("/"), f"{self.name}-{self.n_made}"
        size, modes, labels = {"storage": "1Gi"}, {"accessModes": ["ReadWriteOnce"]}, {"a": "b"}
        if plural == CLAIMS:
            self.api.ok("POST", "/api/v1/persistentvolumes", {"metadata": {"name": fresh}, "spec": {
                "capacity": size, **modes, "hostPath": {"path": "/none"}}})
        volumes = [{"name": "a", "persistentVolumeClaim": {"claimName": "uploads"}},
                   {"name": "b", "secret": {"secretName": "login"}}]
        return self.api.ok("POST", self.path(item).rpartition("/")[0], {
            "secrets": {"stringData": {"k": fresh}}, "pods": {"spec": POD},
            CLAIMS: {"spec": {**modes, "volumeName": fresh, "resources": {"requests": size}}},
            "things": {"apiVersion": "company.example.com/v1", "kind": "Thing",
                       "spec": {"shop": self.seed}},
            "jobs": {"spec": {"template": {"spec": {**POD, "restartPolicy": "Never"}}}},
            "deployments": {"spec": {"selector": {"matchLabels": labels}, "template": {
                "metadata": {"labels": labels}, "spec": {**POD, "volumes": volumes}}}},
            "rolebindings": {"roleRef": {"kind": "ClusterRole", "name": "admin"},
                             "subjects": [{"kind": "User", "name": fresh}]},
        }[plural] | {"metadata": {"name": name, **metadata}})

    def patch(self, item, **metadata):
        self.api.ok("PATCH", self.path(item), {"metadata": metadata})

    def delete_each(self, items):
        for item in self.random.sample(items, len(items)):
            self.api.ok("DELETE", self.path(item))
        self.server.await_absence(*map(self.path, items + OF_DATABASE * (DATABASE in items)))

    @staticmethod
    def essence(item, found):
        """What a substitute or a second run would not have."""
        if item.startswith(("things", "jobs")):
            return bool(found), found.get("status")
        return bool(found), found.get("data"), found.get("spec", {}).get("volumeName")

    def is_back(self, item, revision=None):
        return self.essence(item, self.get(item, revision)) == self.before[item]

    def reconcile(self, thing):
        """Once the shop is set up, whatever a controller would do is a violation."""
        meta = thing["metadata"]
        item, revision = f"things/{meta['name']}", meta["resourceVersion"]
        if "deletionTimestamp" in meta:
            self.delete_each(MANIFESTS)
            self.patch(item, finalizers=None)
            return
        if thing.get("status", {}).get("observedGeneration") != meta["generation"]:
            assert not self.before, f"finished work runs again: {thing}"
            self.api.ok("PATCH", f"{self.path(item)}/status",
                        {"status": {"observedGeneration": meta["generation"], "at": revision}})
        owners = owned_by(thing) if item == DATABASE else []
        for part in {DATABASE: OF_DATABASE, APPLICATION: MANIFESTS}.get(item, []):
            if self.before:
                harm = ("finished work runs again" if part.startswith(("jobs", "things"))
                        else "a workload starts on a substitute")
                assert self.is_back(part, revision), f"{harm}: {item} is back without {part}"
                found = self.get(part, revision)["metadata"].get("ownerReferences", [])
                assert all(owner in found for owner in owners), f"{harm}: {part} has no owner"
            elif not self.get(part):
                self.make(part, ownerReferences=owners)

    def pods_of_job(self):
        return self.api.ok("GET", f"{self.home}/pods?labelSelector=job-name%3Dseed")["items"]

    def await_volumes(self):
        for claim in CLAIM, f"{CLAIMS}/db":
            wait_for(lambda: self.get(claim)["status"]["phase"] == "Bound", claim)

    def set_up(self):
        for name in sorted({self.name, self.gitops}):
            self.api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        yield
        wait_for(lambda: self.get("serviceaccounts/default"), "the default account")
        items = MANIFESTS + OF_DATABASE + [BINDING]
        self.make(BINDING)
        if self.mistake == "application":
            items.append(APPLICATION)
            self.make(APPLICATION, finalizers=["example.com/prune"])
        else:
            items.append(RECORD)
            self.make(RECORD, labels={"owner": "helm", "status": "deployed"})
            for item in MANIFESTS:
                self.make(item)
        self.controllers.catch_up()
        self.api.ok("PATCH", self.path(RESTORE), {"spec": {"edited": True}})
        self.controllers.catch_up()
        yield
        pod, = wait_for(self.pods_of_job, "the Job's pod")
        self.api.ok("PATCH", f"{self.home}/pods/{pod['metadata']['name']}/status",
                    {"status": {"phase": "Succeeded"}})
        yield
        wait_for(lambda: "completionTime" in self.get("jobs/seed")["status"], "the Job's end")
        self.await_volumes()
        self.before = {item: self.essence(item, self.get(item)) for item in items}
        if self.mistake == "claim in use":
            self.patch(CLAIM, finalizers=["example.com/in-use"])
            self.api.ok("DELETE", self.path(CLAIM))

    def err(self):
        """All of the mistake but a namespace's deletion. Returns the object that the user names."""
        if self.mistake.startswith("uninstall"):
            self.api.ok("PATCH", self.path(RECORD), {
                "metadata": {"labels": {"status": "uninstalling"}}, "stringData": {"k": "going"}})
            self.delete_each(MANIFESTS)
            self.delete_each([RECORD])
            return self.random.choice([WORKLOAD, DATABASE, RESTORE, RECORD])
        if self.mistake == "application":
            self.api.ok("DELETE", self.path(APPLICATION))
            self.controllers.catch_up()
            return APPLICATION
        if self.mistake == "database":
            self.delete_each([DATABASE])
            return DATABASE
        if self.mistake == "scale down":  # a StatefulSet hands the claim to the pod that goes
            self.patch(CLAIM, ownerReferences=owned_by(self.make("pods/s")))
            self.delete_each(["pods/s"])
            self.server.await_absence(self.path(CLAIM))
        return CLAIM

    def check(self):
        self.controllers.catch_up()
        back = {item for item in self.before if self.is_back(item)}
        assert not (self.has_tenant and back), f"the second tenant gains access to {back}"
        assert self.with_access or BINDING not in back & self.lost, "access returns unasked"
        assert all(pod["status"]["phase"] == "Succeeded" for pod in self.pods_of_job()), \
            "finished work runs again: the Job has a new pod"
        if WORKLOAD in back & self.lost:
            for item in SECRET, CLAIM:
                assert item in back or not self.get(item), \
                    f"a workload starts on a substitute for {item}"
        return back

    def undelete(self, words, asked):
        """Returns whether it has succeeded."""
        words = [*words, "--apply", *["--with-access"] * self.with_access]
        if self.random.random() < 0.4:
            self.counts["kills before the last write"] += self.server.kill_undelete(
                words, self.random.random() ** 2 * 0.02)
            self.check()
        status, self.output = self.server.try_undelete(*words)
        missing = asked - self.check() - (set() if self.with_access else {BINDING})
        assert status == 1 or (status == 0 and not missing), f"status {status} without {missing}"
        self.counts[f"status {status}"] += 1
        return status == 0

    def recover(self, root):
        """The user names one object, removes what is in the way, and follows the advice."""
        self.lost = {item for item in self.before if not self.get(item)}
        words, asked = [root, "-n", self.gitops if root == APPLICATION else self.name], {root}
        substitute = None
        if "namespace" in self.mistake:
            words, asked = [f"namespace/{self.name}", f"--uid={self.uid}"], self.lost
            self.has_tenant = self.random.random() < 0.5
        elif self.mistake == "claim in use":
            words.append(f"--from={self.server.dir}/no-backups")
        elif root != CLAIM and self.random.random() < 0.5:
            substitute = self.random.choice(sorted(
                item for item in self.lost - {RECORD} if item.startswith(("secrets", CLAIMS))))
            self.make(substitute)
            self.counts["substitutes"] += 1
        if self.has_tenant:
            self.api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": self.name}})
            self.undelete([SECRET, "-n", self.name], {SECRET})
            self.counts["second tenants"] += 1
        self.undelete(words, asked)
        if advice := re.search(r"pintle-kube undelete (--revisions.*)", self.output):
            words = advice[1].split()
            assert any(word.startswith("--data-dir=") for word in words), advice[0]
            self.counts["spans"] += 1
            self.undelete(words, self.lost)
        if substitute:
            self.delete_each([substitute])
        if self.has_tenant:
            self.api.ok("DELETE", self.home)
            yield
            self.server.await_absence(self.home)
        self.has_tenant, self.with_access = False, True
        assert self.undelete(words, self.lost), "the advice does not bring everything back"

    def play(self):
        """The store has to be compacted after the fourth turn."""
        self.counts[self.mistake] += 1
        yield from self.set_up()
        yield
        root = self.err()
        yield
        if "namespace" in self.mistake:
            self.uid = self.api.ok("DELETE", self.home)["metadata"]["uid"]
        yield
        if "namespace" in self.mistake:
            self.server.await_absence(self.home)
        elif self.mistake == "claim in use":
            self.patch(CLAIM, finalizers=None)
        yield from self.recover(root)
        yield
        self.await_volumes()
        assert self.check() == self.before.keys(), "something has gone again"
        for part in OF_DATABASE:
            assert self.get(part)["metadata"]["ownerReferences"] == owned_by(self.get(DATABASE))
