"""Exports of a running cluster of upstream's programs, also in the manual's move from k3s."""
import json
import os
import pathlib
import unittest.mock

import addon
from rigs import upstream_hosts
from rigs.harness import BINARY_DIR, upstream, wait_for
from rigs.node_host import run, write

SHOP = "/api/v1/namespaces/shop"
STORAGE = "/var/lib/rancher/k3s/storage"
# Each application writes its name once, and prints at each start what its volume has.
POD = """
    metadata: {labels: {app: %(app)s}}
    spec:
      terminationGracePeriodSeconds: 0
      securityContext: {runAsUser: 999, fsGroup: 999}
      containers:
      - name: main
        image: busybox:1.37
        command:
        - sh
        - -c
        - umask 077; [ -e /data/owner ] || echo %(name)s >/data/owner; echo start >>/data/owner;
          echo $(stat -c %%a /data/owner; cat /data/owner); exec sleep 9999
        volumeMounts: [{name: data, mountPath: /data}]
"""
CLAIM = "accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}"
APPLICATIONS = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 3
  selector: {matchLabels: {app: db}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {storageClassName: manual, %s}}]
  template:%s
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {type: LoadBalancer, externalTrafficPolicy: Local, selector: {app: db}, ports: [{port: 1883}]}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: ci}}
---
apiVersion: v1
kind: Secret
metadata: {name: ci, annotations: {kubernetes.io/service-account.name: ci}}
type: kubernetes.io/service-account-token
---
apiVersion: v1
kind: Secret
metadata: {name: default, annotations: {kubernetes.io/service-account.name: default}}
type: kubernetes.io/service-account-token
---
apiVersion: batch/v1
kind: Job
metadata: {name: report}
spec:
  template:
    spec: {restartPolicy: Never, containers: [{name: c, image: busybox:1.37, command: ["true"]}]}
""" % (CLAIM, POD % {"app": "db", "name": "$HOSTNAME"})
CHART = """
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: wiki},
 spec: {storageClassName: local-path, %s}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: wiki}
spec:
  minReadySeconds: {{ .Release.Revision }}
  selector: {matchLabels: {app: wiki}}
  template:%s
      volumes: [{name: data, persistentVolumeClaim: {claimName: wiki}}]
""" % (CLAIM, POD % {"app": "wiki", "name": "wiki"})
VOLUME = """
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: %s}
spec:
  storageClassName: %s
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  hostPath: {path: %s}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [
    {key: kubernetes.io/hostname, operator: In, values: [a]}]}]}}
"""
DISKS = [VOLUME % (f"disk-{number}", "manual", f"/srv/disk-{number}") for number in range(3)]
OWNERS = ["db-0", "db-1", "db-2", "wiki"]
# Each run adds a line with its pod's name to /srv/runs/log.
RUN = """{restartPolicy: Never, volumes: [{name: runs, hostPath: {path: /srv/runs}}], containers: [{
  name: c, image: busybox:1.37, command: [sh, -c, 'echo $HOSTNAME >>/runs/log; exit %d'],
  volumeMounts: [{name: runs, mountPath: /runs}]}]}"""
WORK = """
{apiVersion: batch/v1, kind: CronJob, metadata: {name: bill}, spec: {schedule: '* * * * *',
 successfulJobsHistoryLimit: 99, jobTemplate: {spec: {template: {spec: %s}}}}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: done}, spec: {template: {spec: %s}}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: failed},
 spec: {backoffLimit: 0, template: {spec: %s}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: once}, spec: %s}
---
{apiVersion: v1, kind: Service, metadata: {name: hung, finalizers: [example.com/gone]},
 spec: {ports: [{port: 80}]}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, spec: {storageClassName: manual, %s},
 metadata: {name: hung, finalizers: [example.com/gone]}}
""" % (RUN % 0, RUN % 0, RUN % 1, RUN % 0, CLAIM)


def find_etcd():
    path = f"{BINARY_DIR}/oracle/etcd-go"
    if not os.path.exists(path):
        raise unittest.SkipTest("no etcd: run tools/setup-upstream")
    return path


class Export(addon.TestCase):

    def start_upstream(self):
        """One host, on which the manual's commands for k3s work."""
        old = self.host("a", pods=True, runtime="system")
        programs, keys = f"{old.home}/programs", f"{old.home}/keys"
        os.mkdir(programs)
        os.symlink(find_etcd(), f"{programs}/etcd")
        for name in ("kubeadm kubectl kubelet kube-apiserver kube-controller-manager kube-proxy "
                     "kube-scheduler helm").split():
            os.symlink(upstream(name), f"{programs}/{name}")
        self.enterContext(unittest.mock.patch.dict(
            os.environ, PATH=f"{programs}:{os.environ['PATH']}", HOME=old.home,
            KUBECONFIG=f"{keys}/super-admin.conf"))
        upstream_hosts.make_keys(programs, keys, [old])
        upstream_hosts.start_control_plane(programs, keys, old)
        upstream_hosts.start_node(programs, keys, old)
        upstream_hosts.connect_pods([old])
        write(f"{old.home}/bin/k3s", f'#!/bin/sh\nKUBECONFIG={keys}/super-admin.conf exec "$@"')
        write(f"{old.home}/bin/k3s-killall.sh", "#!/bin/sh")
        old.sh("chmod +x bin/k3s*")
        return old

    def await_logs(self, kubectl, starts):
        """Each application has its own data, in a file that still has the mode 600."""
        def logs():
            lines = sorted(kubectl("-n shop logs -l 'app in (db,wiki)'").splitlines())
            return len(lines) == len(OWNERS) and lines

        self.assertEqual(wait_for(logs, "the applications", despite=AssertionError, pause_max_s=1),
                         [f"600 {owner}{' start' * starts}" for owner in OWNERS])

    def start_hosts(self):
        old, a = self.start_upstream(), self.host("a", pods=True)
        for host in old, a:  # in place of rsync
            host.sh(f"mkdir -p {self.folder}/srv && mount --bind {self.folder}/srv /srv")
        return old, a

    def apply_upstream(self, text):
        write(f"{self.folder}/applied.yaml", text)
        run("kubectl", "-n", "shop", "apply", "-f", f"{self.folder}/applied.yaml")

    def run_applications(self, old):
        def kubectl(line):
            return self.shell(old, f"k3s kubectl {line}")

        old.sh(f"install -d -m 777 /srv/disk-0 /srv/disk-1 /srv/disk-2 {STORAGE}/pvc-1_shop_wiki")
        kubectl("create namespace shop")
        self.apply_upstream(
            APPLICATIONS + VOLUME % ("pvc-1", "local-path", f"{STORAGE}/pvc-1_shop_wiki"))
        write(f"{self.folder}/wiki/Chart.yaml", "{apiVersion: v2, name: wiki, version: 1.0.0}")
        write(f"{self.folder}/wiki/templates/all.yaml", CHART)
        self.shell(old, f"k3s helm install -n shop wiki {self.folder}/wiki")
        for ordinal, disk in enumerate([1, 2, 0]):  # an order that no binder would choose
            self.apply_upstream(DISKS[disk])
            wait_for(lambda: kubectl(f"get pv disk-{disk} -o jsonpath={{.spec.claimRef.name}}"),
                     f"the claim of db-{ordinal}", pause_max_s=1)
        self.await_logs(kubectl, 1)
        # Upstream's programs include no load balancer, so this does what that of k3s does.
        mark = {"metadata": {"finalizers": ["service.kubernetes.io/load-balancer-cleanup"]},
                "status": {"loadBalancer": {"ingress": [{"ip": old.address}]}}}
        for flag in "", "--subresource=status":
            kubectl(f"-n shop patch service db {flag} -p '{json.dumps(mark)}'")
        kubectl("-n shop wait job/report --for=condition=Complete --timeout=80s")

    def check_token(self, a, name):
        token = wait_for(lambda: a.kubectl(
            f"-n shop get secret {name} -o jsonpath={{.data.token}} | base64 -d"), "a token")
        review = a.api.ok("POST", "/apis/authentication.k8s.io/v1/tokenreviews",
                          {"spec": {"token": token}})
        self.assertEqual(review["status"]["user"].get("username"),
                         f"system:serviceaccount:shop:{name}")

    def test_each_application_has_its_data_and_all_can_be_deleted(self):
        old, a = self.start_hosts()
        self.run_applications(old)
        write(f"{self.folder}/srv/cluster/manifests/disks.yaml", "".join(DISKS))
        self.follow_recipe(old, "Collect the manifests", 1, {",configmap ": ",configmap,job "},
                           "from-k3s.md")
        for block in 0, 1:
            self.follow_recipe(old, "Copy the volumes", block, page="from-k3s.md")
        old.power_off()

        for _ in range(2):
            said = self.follow_recipe(a, "Start the cluster", 0, {" up ": f" up {a.flags} "},
                                      "from-k3s.md")
            self.await_logs(a.kubectl, 2)
            self.assertIn("Secret shop/ci: the token in the file is left out", said)
            self.assertNotIn("Warning: /srv", said)
            for name in "ci", "default":
                self.check_token(a, name)
        self.assertIn("Job shop/report: left out, because it had finished", said)
        wait_for(lambda: a.get(f"{SHOP}/services/db")["status"]["loadBalancer"].get(
            "ingress", [{}])[0].get("ip") == a.address, "the LoadBalancer's address")
        a.await_health()

        self.shell(a, f"helm upgrade -n shop wiki {self.folder}/wiki --force-conflicts")
        said = a.up("--manifests /srv/cluster/manifests")
        self.assertIn("Deployment shop/wiki: not applied", said)
        wiki = a.get("/apis/apps/v1/namespaces/shop/deployments/wiki")
        self.assertEqual(wiki["spec"]["minReadySeconds"], 2)
        self.shell(a, "helm uninstall -n shop wiki --wait --timeout=80s")
        a.kubectl("-n shop delete statefulset/db service/db --timeout=80s")
        wait_for(lambda: a.get(f"{SHOP}/persistentvolumeclaims")["items"] == [], "no claims")
        a.kubectl("delete namespace shop --timeout=80s")
        a.kubectl("delete pv --all --timeout=80s")
        a.await_health()

    def live(self, old):
        """Leaves finished work, a spare claim, a released volume and deletions that hang."""
        def kubectl(line):
            return self.shell(old, f"k3s kubectl -n shop {line}")

        self.run_applications(old)
        old.sh("install -d -m 777 /srv/runs /srv/hung /srv/wiki")
        self.apply_upstream(WORK + VOLUME % ("hung", "manual", "/srv/hung"))
        kubectl("wait pvc/hung --for=jsonpath={.status.phase}=Bound --timeout=80s")
        kubectl("delete service/hung pvc/hung pv/disk-1 --wait=false")

        # The claim of the wiki is made again, and gets another volume.
        self.shell(old, "k3s helm uninstall -n shop wiki --wait --timeout=80s")
        kubectl("wait pv/pvc-1 --for=jsonpath={.status.phase}=Released --timeout=80s")
        self.apply_upstream(VOLUME % ("pvc-2", "local-path", "/srv/wiki"))
        self.shell(old, f"k3s helm install -n shop wiki {self.folder}/wiki")
        self.await_logs(kubectl, 1)

        kubectl("scale statefulset/db --replicas=2")
        kubectl("wait pod/db-2 --for=delete --timeout=80s")
        kubectl("wait job/done --for=condition=Complete --timeout=80s")
        kubectl("wait job/failed --for=condition=Failed --timeout=80s")
        kubectl("wait pod/once --for=jsonpath={.status.phase}=Succeeded --timeout=80s")
        kubectl("wait cronjob/bill --for=jsonpath={.status.lastSuccessfulTime} --timeout=100s")

    def test_a_cluster_that_has_lived_repeats_no_work_and_keeps_its_data(self):
        def names(kubectl, kinds):
            return set(kubectl(f"-n shop get {kinds} -o name").split())

        def bindings(kubectl):
            claims = json.loads(kubectl("-n shop get pvc -o json"))["items"]
            return {claim["metadata"]["name"]: claim["spec"]["volumeName"] for claim in claims
                    if claim["status"]["phase"] == "Bound"}

        def former(line):
            return self.shell(old, f"k3s kubectl {line}")

        old, a = self.start_hosts()
        self.live(old)
        bound, jobs = bindings(former), names(former, "jobs")
        old.sh("mkdir /srv/export")
        former("get all,pv,pvc -A -o yaml >/srv/export/all.yaml")
        former("get namespace shop -o yaml >/srv/export/namespace.yaml")
        old.power_off()
        log = pathlib.Path(self.folder, "srv/runs/log")
        log.write_text("", "utf-8")

        said = a.up("--manifests /srv/export")
        for name in ("Service shop/hung", "Claim shop/hung", "Volume hung", "Volume pvc-1",
                     "Job shop/done", "Job shop/failed", "Pod shop/once", "Pod shop/db-0"):
            self.assertIn(f"{name}: left out, because", said)
        self.assertNotIn("Warning: /srv", said + a.up("--manifests /srv/export"))
        a.kubectl("-n shop scale statefulset/db --replicas=3")
        self.await_logs(a.kubectl, 2)
        del bound["hung"]
        self.assertEqual(bindings(a.kubectl), bound)
        self.assertEqual({name.split("/")[1] for name in names(a.kubectl, "pv,service")},
                         {*bound.values(), "db"})

        # The CronJob goes on, and its next runs are all the work that is done.
        runs = wait_for(lambda: log.read_text("utf-8").split(), "a run", 200, pause_max_s=1)
        new_jobs = names(a.kubectl, "jobs")
        self.assertEqual(new_jobs & jobs, set())
        self.assertLessEqual({f"job.batch/{pod.rsplit('-', 1)[0]}" for pod in runs}, new_jobs)
        for pod in a.get(f"{SHOP}/pods")["items"]:
            self.assertIn("ownerReferences", pod["metadata"], pod["metadata"]["name"])
        self.assertEqual(len(names(a.kubectl, "replicasets")), 1)
        a.await_health()


if __name__ == "__main__":
    addon.main()
