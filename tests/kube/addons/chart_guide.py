"""The commands of the README and of docs/chart.md, with the real image, on one host."""
import shlex
import subprocess

import addon
import chart
import programs
import store_images
from fixtures.bucket import KEY_ID, SECRET, S3Server, age_keygen
from rigs.chart_pods import released_chart
from rigs.harness import BINARY_DIR, ROOT
from rigs.image_servers import ROUTER

ETCD = programs.debian("etcd-server", "etcd-client") + "/usr/bin"
# It runs as root, with short peer URLs and the data at the top of its volume.
ETCD_SET = """
apiVersion: v1
kind: Service
metadata: {name: etcd}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: etcd}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: etcd}
spec:
  replicas: 3
  serviceName: etcd
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: etcd}}
  template:
    metadata: {labels: {app: etcd}}
    spec:
      containers:
      - name: etcd
        image: etcd:3.4
        env: [{name: ETCD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
        args:
        - --data-dir=/data
        - --listen-peer-urls=http://0.0.0.0:2380
        - --initial-advertise-peer-urls=http://$(ETCD_NAME).etcd:2380
        - --initial-cluster=MEMBERS
        volumeMounts: [{name: etcd-data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: etcd-data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
""".replace("MEMBERS", ",".join(f"etcd-{n}=http://etcd-{n}.etcd:2380" for n in range(3)))


class RouterBucket(S3Server):

    def flags(self):
        return [*super().flags(), "-s3.ip.bind=0.0.0.0"]


class Guide(chart.TestCase):
    images = [programs.image("etcd", {"/usr/bin": ETCD}, "/usr/bin/etcd")]

    def setUp(self):
        super().setUp()
        self.administer(*self.default_cluster(""))

    def guide(self, heading, block=0, **variables):
        """The liveness probe is made strict, so that one failure shows as a restart."""
        script = addon.recipe(heading, "../chart.md")[block].replace(
            "helm install", "helm install --set oneMemberPerNode=false,livenessSeconds=10")
        return self.sh("".join(f"{name}={shlex.quote(text)}\n" for name, text in variables.items())
                       + script)

    def test_the_readme_and_then_other_sizes(self):
        self.restrict()
        # The image is built already, so stand-ins take the place of the clone's tools.
        self.sh(f"""mkdir -p tools build/packages build/dist; touch build/packages/pintle.deb
            ln -s /bin/true tools/setup; ln -s /bin/true tools/release; cp {chart.CHART} build/dist
            gzip -1 <{store_images.FOLDER}/pintle.tar >build/dist/pintle-image-test.tar.gz""")
        self.sh(subprocess.check_output(["tests/install/readme-commands", "README.md", "chart"],
                                        cwd=ROOT, text=True))
        self.assert_kept()
        self.sh("""set -e; ctl="kubectl exec store-0 -- pintlectl"
            revision=$($ctl del greeting -w fields | sed -n 's/^"Revision" : //p')
            $ctl undo greeting --revisions "$revision" --apply""")
        self.assert_kept()
        self.assertIn("member remove", self.sh(
            f"helm upgrade store {chart.CHART} --reuse-values --set replicas=1 2>&1", 1))
        self.guide("Change the size", 1)
        self.guide("Change the size", 2)
        self.assert_kept(1)
        self.guide("Change the size", 0)
        self.assert_kept()

    def test_a_store_of_the_last_chart_gets_a_password_and_larger_volumes(self):
        self.restrict()
        store_images.give(self.server, "pintle")
        upgrade = f"helm upgrade store {chart.CHART} --reuse-values"
        self.sh(f"""helm install store {released_chart(self.server.home)} --wait \
              --set oneMemberPerNode=false,image.tag={store_images.RELEASE}
            kubectl exec store-0 -- pintlectl put greeting hello
            kubectl create secret generic store-root --from-literal=password=secret""")
        self.assertIn("auth enable", self.sh(f"{upgrade} --set auth.secret=store-root 2>&1", 1))
        self.assertIn("auth enable", self.sh("kubectl logs store-compare"))
        self.guide("Add a password to an existing store")
        self.assert_kept()
        self.guide("Change the volumes")
        self.guide("Replace a volume")
        self.assert_kept()
        self.assertIn("16Gi", self.sh("kubectl get pvc data-store-1"))

    def test_a_held_rollout_stops_at_one_pod_and_can_be_reverted(self):
        store_images.give(self.server, "pintle")
        sync = (f"helm template store {chart.CHART} --set oneMemberPerNode=false,auth.secret=%s"
                " | kubectl apply -f -")
        self.sh(sync % "")
        self.await_members()
        self.sh("""kubectl exec store-0 -- pintlectl put greeting hello
            kubectl create secret generic store-root --from-literal=password=secret""")
        self.sh(sync % "store-root")
        self.wait(lambda: "auth enable" in self.sh("kubectl describe pod store-2"), "the steps")
        self.await_members(2)
        self.sh(sync % "")
        self.assert_kept()

    def test_two_of_three_claims_are_lost_across_a_reinstall(self):
        store_images.give(self.server, "pintle")
        self.guide("Install")
        self.sh("kubectl exec store-2 -- pintlectl put greeting hello")
        self.sh(f"""helm get values store -o yaml >values.yaml; helm uninstall store --wait
            kubectl delete pvc data-store-0 data-store-1
            helm template store {chart.CHART} -f values.yaml | kubectl apply -f -""")
        for name in "store-0", "store-1":
            self.wait(lambda: "member.sh recover" in self.log(name), f"the advice of {name}")
        self.wait(lambda: self.pods()["store-2"]["status"]["containerStatuses"][0]["started"],
                  "the survivor's server")
        for name in self.pods():  # these waits also span several liveness probes
            self.sh(f"kubectl exec {name} -- pintlectl get greeting --command-timeout=15s "
                    "&& exit 9; true")
        self.assertEqual((self.server.ready("/api/v1/pods"), self.restarts()), ([], 0))
        self.guide("Recover from the loss of most volumes")
        self.assert_kept()

    def test_tls_a_password_and_a_restore_from_a_bucket(self):
        self.restrict()
        store_images.give(self.server, "pintle")
        self.guide("TLS and a password")
        self.sh("kubectl exec store-0 -- pintlectl put greeting hello")
        bucket = self.enterContext(RouterBucket())
        url = bucket.url("prod", endpoint=f"http://{ROUTER}:{bucket.port}")
        key, _ = age_keygen(self.server.home, "backup.key")
        self.guide("Back up to a bucket", URL=url, KEY_ID=KEY_ID, SECRET_KEY=SECRET)
        verify = [f"{BINARY_DIR}/bin/pintleutl", "snapshot", "verify", url, f"--identity={key}"]
        self.wait(lambda: not subprocess.run(verify, env=bucket.env(), capture_output=True,
                                             check=False).returncode, "a backup")
        read_key = "kubectl get secret store-token-key -o jsonpath={.data.key}"
        token_key = self.sh(read_key)
        self.guide("Restore from a bucket", URL=url)
        self.assertNotEqual(self.sh(read_key), token_key)
        self.guide("Replace a volume")
        self.assert_kept()
        self.assertIn("Status: true", self.sh("kubectl exec store-1 -- pintlectl auth status"))

    def test_the_claims_of_etcd_are_taken_over_and_then_one_is_lost(self):
        store_images.give(self.server, "pintle")
        self.apply(self.server, ETCD_SET)
        for name in self.await_members(name="etcd"):
            self.wait(lambda: self.sh(f"kubectl exec {name} -- etcdctl put greeting hello"), name)
        list_ids = "kubectl exec etcd-1 -- etcdctl member list | cut -d, -f1,3"
        ids = self.sh(list_ids)
        self.restrict()
        self.guide("Take over the claims of etcd")
        self.sh("kubectl get configmap etcd-founded")
        self.sh("kubectl delete pvc/etcd-data-etcd-1 pod/etcd-1")
        self.assert_kept(name="etcd")
        self.assertEqual(self.sh(list_ids), ids)


if __name__ == "__main__":
    addon.main()
