"""The image that runs as root, in pods that were written for etcd's."""
import addon
import chart
import store_images
from rigs.harness import upstream
from rigs.node_host import DEFAULT

DOMAIN = "etcd.default.svc.cluster.local"
# The pod of etcd-io/etcd-operator at commit 01c27b8f. It has no security context.
OPERATORS_SET = f"""
apiVersion: v1
kind: Service
metadata: {{name: etcd}}
spec: {{clusterIP: None, selector: {{app: etcd}}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: etcd}}
spec:
  replicas: 0
  serviceName: etcd
  selector: {{matchLabels: {{app: etcd}}}}
  template:
    metadata: {{labels: {{app: etcd}}}}
    spec:
      containers:
      - name: etcd
        image: {store_images.ETCD_IMAGE}
        command: [/usr/local/bin/etcd]
        args:
        - --name=$(POD_NAME)
        - --listen-peer-urls=http://0.0.0.0:2380
        - --listen-client-urls=http://0.0.0.0:2379
        - --initial-advertise-peer-urls=http://$(POD_NAME).{DOMAIN}:2380
        - --advertise-client-urls=http://$(POD_NAME).{DOMAIN}:2379
        env: [{{name: POD_NAME, valueFrom: {{fieldRef: {{fieldPath: metadata.name}}}}}}]
        envFrom: [{{configMapRef: {{name: etcd-state}}}}]
        volumeMounts: [{{name: etcd-data, mountPath: /var/lib/etcd, subPathExpr: $(POD_NAME)}}]
  volumeClaimTemplates:
  - metadata: {{name: etcd-data}}
    spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Gi}}}}}}
"""
KUBEADM = """
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {{advertiseAddress: {address}}}
nodeRegistration: {{criSocket: "unix:///run/pintle-kube/containerd/containerd.sock"}}
patches: {{directory: patches}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(KUBEADM version -o short)
"""


class Image(chart.TestCase):

    def ctl(self, line):
        return self.wait(lambda: self.sh(f"kubectl exec etcd-0 -- etcdctl {line}"), line)

    def scale(self, count):
        members = ",".join(f"etcd-{n}=http://etcd-{n}.{DOMAIN}:2380" for n in range(count))
        self.server.api.ok("PATCH", f"{DEFAULT}/configmaps/etcd-state", {"data": {
            "ETCD_INITIAL_CLUSTER": members, "ETCD_DATA_DIR": "/var/lib/etcd",
            "ETCD_INITIAL_CLUSTER_STATE": "new" if count == 1 else "existing"}})
        self.sh(f"kubectl scale statefulset etcd --replicas={count}")
        self.await_members(count, "etcd")

    def test_the_operators_pods_grow_through_learners(self):
        self.administer(*self.default_cluster(""))
        store_images.give(self.server, "pintle-etcd")
        self.server.write("etcd-state")
        self.apply(self.server, OPERATORS_SET)
        self.scale(1)
        self.ctl("put greeting hello")
        for n in 1, 2:
            added = self.ctl(f"member add etcd-{n} --learner "
                             f"--peer-urls=http://etcd-{n}.{DOMAIN}:2380")
            self.scale(n + 1)
            self.ctl(f"member promote {added.split()[1]}")
        # A local volume is open to all users, but a new block volume only to root.
        self.sh("chown -R 0:0 /var/lib/pintle-volumes; chmod -R go-w /var/lib/pintle-volumes\n"
                "kubectl delete pods --all")
        self.assert_kept(name="etcd")

    def test_kubeadms_static_pod(self):
        """It runs on a worker, because a server's own store has etcd's ports."""
        self.administer(*self.cluster("a"))
        host, kubeadm = self.host("b", pods=True), upstream("kubeadm")
        host.sh("mkdir -p /etc/kubernetes/manifests patches")
        host.up(f"{self.server.invite()} --node-flag=--pod-manifest-path=/etc/kubernetes/manifests")
        store_images.give(host, "pintle-etcd")
        config = KUBEADM.format(address=host.address).replace("KUBEADM", kubeadm)
        patch = f"spec: {{containers: [{{name: etcd, image: '{store_images.ETCD_IMAGE}'}}]}}"
        host.sh(f"""set -e; echo "{patch}" >patches/etcd.yaml; cat >kubeadm.yaml <<END{config}END
            for name in ca server peer healthcheck-client; do
              {kubeadm} init phase certs etcd-$name --config kubeadm.yaml
            done
            {kubeadm} init phase etcd local --config kubeadm.yaml""")
        pods, pki = "/api/v1/namespaces/kube-system/pods", "/etc/kubernetes/pki/etcd"
        inside = "kubectl -n kube-system exec etcd-b --"
        ctl = (f"{inside} etcdctl --cacert={pki}/ca.crt --cert={pki}/healthcheck-client.crt "
               f"--key={pki}/healthcheck-client.key")
        self.wait(lambda: "etcd-b" in self.server.ready(pods), "kubeadm's probes to pass")
        self.sh(f"""{ctl} put greeting hello; {ctl} snapshot save /var/lib/etcd/backup.db
            {inside} etcdutl snapshot status /var/lib/etcd/backup.db""")
        host.power_off()
        host.power_on()
        self.assertEqual(self.wait(lambda: self.sh(f"{ctl} get greeting"), "a read after the cut"),
                         "greeting\nhello")


if __name__ == "__main__":
    addon.main()
