"""The commands of the README and of docs/chart.md, with the real image, on one host."""
import base64
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import shlex
import shutil
import subprocess
import threading
import types

import addon
import chart
import programs
import store_images
from fixtures.bucket import KEY_ID, SECRET, S3Server, age_keygen
from rigs.chart_pods import released_chart
from rigs.harness import BINARY_DIR, ROOT
from rigs.image_servers import ROUTER
from rigs.node_host import DEFAULT
from rigs.workloads import Pod, reaches, socket_in
import releases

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


def put(network, address, key):
    """The HTTP status of a write without a login from that network, or None without an answer."""
    link = http.client.HTTPConnection("store")
    link.sock = socket_in(network)
    with contextlib.closing(link), contextlib.suppress(OSError, http.client.HTTPException):
        link.sock.settimeout(10)
        link.sock.connect((address, 2379))
        link.request("POST", "/v3/kv/put",
                     json.dumps({"key": base64.b64encode(key.encode()).decode()}))
        return link.getresponse().status
    return None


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

    def stranger(self, namespace):
        """The network of a pod in a new namespace."""
        self.sh(f"kubectl create namespace {namespace}")
        self.wait(lambda: self.sh(f"kubectl -n {namespace} get serviceaccount default"), namespace)
        pod = Pod(self.server, "client", node=self.server, namespace=namespace).running()
        return types.SimpleNamespace(network=pod.network)

    def await_ports(self, place, wanted):
        """Waits until that place reaches exactly these ports of a member."""
        address = self.pods()["store-0"]["status"]["podIP"]
        self.wait(lambda: [port for port in (2379, 2380, 2381) if reaches(place, address, port)]
                  == wanted, f"the ports {wanted}")

    def status(self):
        return self.sh("kubectl exec store-0 -- pintlectl status", None)

    def upgrade_under_writes(self, install, upgrade):
        """The last release's chart and server are replaced while a pod of the namespace `shop`
        writes without a login. Returns that pod's network."""
        store_images.give(self.server, "pintle")
        shutil.copy(releases.program("pintle"), f"{self.server.home}/pintle")
        path = "/usr/local/bin:/usr/bin:/bin"
        values = {"oneMemberPerNode": False, "image": {"tag": store_images.RELEASE},
                  "env": {"PATH": f"/last:{path}"},
                  "extraVolumes": [{"name": "last",
                                    "hostPath": {"path": f"{self.server.home}/pintle"}}],
                  "extraVolumeMounts": [{"name": "last", "mountPath": "/last/pintle"}]}
        self.sh(f"echo '{json.dumps(values)}' >values.yaml\n"
                + install.format(f"store {released_chart(self.server.home)} -f values.yaml"))
        self.await_members()
        version = "kubectl exec store-0 -- pintle --version"
        old_version, shop = self.sh(version), self.stranger("shop")
        self.await_ports(shop, [2379, 2380, 2381])
        address = self.server.get(f"{DEFAULT}/services/store")["spec"]["clusterIP"]
        written, ended = [], threading.Event()

        def write():
            for key in (f"load/{number}" for number in itertools.count()):
                if ended.wait(0.1):
                    return
                status = put(shop, address, key)
                self.assertIn(status, (200, 503, None))  # a pod may be stopping, but none refuses
                written.extend([key] * (status == 200))

        def await_writes():
            count = len(written)
            self.wait(lambda: len(written) > count + 3 or writer.done(), "further writes")

        writer = self.enterContext(concurrent.futures.ThreadPoolExecutor(1)).submit(write)
        self.addCleanup(ended.set)
        await_writes()
        before = self.pods()
        self.sh(upgrade.format(f"store {chart.CHART} --set env.PATH={path}"))
        for name in sorted(before, reverse=True):
            self.wait(lambda: self.pods()[name]["metadata"]["uid"]
                      != before[name]["metadata"]["uid"], f"a new {name}")
            await_writes()
        self.sh("kubectl rollout status statefulset/store")
        await_writes()
        ended.set()
        writer.result()
        stored = self.sh("kubectl exec store-0 -- pintlectl get load/ --prefix --keys-only")
        self.assertEqual(set(written) - set(stored.split()), set())
        self.assertNotEqual(self.sh(version), old_version)
        self.assertEqual(self.sh("kubectl get secrets -l pintle/store -o name"), "")
        self.await_ports(shop, [2379, 2381])
        self.wait(lambda: "The client port is open to every pod" in self.status(), "the fault")
        return shop

    def test_the_last_release_upgrades_with_its_values_and_is_then_narrowed(self):
        shop = self.upgrade_under_writes("helm install {}", "helm upgrade {} --reuse-values")
        self.guide("Close an open store")
        self.sh("kubectl rollout status statefulset/store")
        self.await_ports(self.stranger("other"), [2381])
        self.await_ports(shop, [2379, 2381])
        self.assertRegex(self.status(), r"(?s)\A(?!.*open to every pod).*store-2")
        # Only a hook that reaches the store can refuse this.
        self.sh(f"""kubectl create secret generic store-root --from-literal=password=secret
            helm upgrade store {chart.CHART} --reuse-values --set auth.secret=store-root""", 1)
        self.assertIn("auth enable", self.sh("kubectl logs store-compare"))

    def test_the_last_release_upgrades_by_rendered_manifests(self):
        self.upgrade_under_writes("helm template {} | kubectl apply -f -",
                                  "helm template {} -f values.yaml | kubectl apply -f -")

    def test_a_new_store_is_closed_and_keeps_its_password_through_a_restore(self):
        store_images.give(self.server, "pintle")
        self.guide("Install")
        self.sh("kubectl exec store-0 -- pintlectl put greeting hello")
        password, other = self.guide("Log in"), self.stranger("other")
        self.assertEqual(password, self.password())
        self.await_ports(other, [2379, 2381])
        self.assertEqual(put(other, self.pods()["store-0"]["status"]["podIP"], "key"), 400)
        self.back_up_and_restore()
        self.assertEqual(self.password(), password)
        self.guide("Log in", 1, PASSWORD="another")
        self.wait(lambda: self.sh("kubectl exec store-1 -- cat /tmp/chart-user") == "root:another",
                  "the new password in a pod")
        self.sh(f"helm uninstall store --wait; helm install store {chart.CHART} -f values.yaml")
        self.assert_kept()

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
                " --set auth.generate=false | kubectl apply -f -")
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
        self.assertRegex(self.guide("Recover from the loss of most volumes"), r" [1-9]\d*$")
        self.guide("Recover from the loss of most volumes", 1)
        self.assert_kept()

    def test_tls_a_password_and_a_restore_from_a_bucket(self):
        self.restrict()
        store_images.give(self.server, "pintle")
        self.guide("Bring your own certificates and password")
        self.sh("kubectl exec store-0 -- pintlectl put greeting hello")
        self.back_up_and_restore()

    def back_up_and_restore(self):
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
