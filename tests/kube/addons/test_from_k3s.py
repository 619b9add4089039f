"""The manual's page on the move from k3s, and an unattended start of an air-gapped host."""
import http.client

import addon
import programs
from rigs.harness import wait_for
from rigs.node_host import write

PROGRAM = programs.conda("traefik=3.7.1") + "/bin/traefik"
CHARTS = "https://traefik.github.io/charts"
K3S = "/var/lib/rancher/k3s"
DATA = f"{K3S}/storage/pvc-1_shop_pages"
SHOP = """
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: pages, namespace: shop}
spec:
  storageClassName: local-path
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      securityContext: {runAsUser: 1000}
      volumes: [{name: pages, persistentVolumeClaim: {claimName: pages}}]
      containers:
      - name: web
        image: busybox:1.37
        command: [sh, -c, "echo start >>/pages/index.html && exec httpd -f -p 8080 -h /pages"]
        volumeMounts: [{name: pages, mountPath: /pages}]
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {selector: {app: web}, ports: [{port: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web, namespace: shop}
spec:
  rules:
  - host: shop.example.com
    http:
      paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 8080}}}}]
"""
# Earlier releases of k3s make volumes of the type hostPath. This claim names no class.
SPARE = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: spare}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"""
VOLUME = """
apiVersion: v1
kind: PersistentVolume
metadata: {name: pvc-%d}
spec:
  storageClassName: local-path
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  claimRef: {namespace: %s, name: %s}
  %s: {path: %s}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [
    {key: kubernetes.io/hostname, operator: In, values: [a]}]}]}}
"""
FOLDER = {
    "spare.yaml": SPARE,
    "rolebindings.yaml": "{kind: ClusterRole, metadata: {name: 'system:k3s-controller'}}",
    "coredns.yaml": "{apiVersion: v1, kind: ConfigMap, metadata: {name: coredns}}",
    "traefik.yaml": "{apiVersion: helm.cattle.io/v1, kind: HelmChart, metadata: {name: traefik}}",
}


def front_page(host):
    def ask():
        connection = http.client.HTTPConnection(host.address, timeout=2)
        try:
            connection.request("GET", "/", headers={"Host": "shop.example.com"})
            response = connection.getresponse()
            assert response.status == 200, response.status
            return response.read().decode().split()
        finally:
            connection.close()

    return wait_for(ask, "the shop", despite=(AssertionError, OSError), pause_max_s=1)


class Move(addon.TestCase):
    images = [programs.image("traefik", {"/traefik": PROGRAM}, "/traefik")]

    def step(self, host, heading, block, replace=None):
        return self.follow_recipe(host, heading, block, replace, "from-k3s.md")

    def stand_in_for_k3s(self):
        """A server without pods that has the objects, folders and commands of k3s."""
        old = self.host("old")
        old.up("--service-cluster-ip-range=10.43.0.0/16 --disable=local-storage")
        self.apply(old, "---".join([
            VOLUME % (1, "shop", "pages", "local", DATA), SHOP,
            VOLUME % (2, "default", "spare", "hostPath", f"{K3S}/storage/spare"), SPARE]))
        old.kubectl("wait pvc --all -A --for=jsonpath={.status.phase}=Bound --timeout=2m")
        for name, text in FOLDER.items():
            write(f"{old.home}/manifests/{name}", text)
        write(f"{old.home}/bin/k3s", '#!/bin/sh\nexec "$@"')
        write(f"{old.home}/bin/k3s-killall.sh", "#!/bin/sh\nsystemctl stop pintle-kube-host")
        old.sh(f"""set -e; chmod +x bin/k3s*; mkdir -p {K3S}/server {DATA}
            mv manifests {K3S}/server; echo orders >{DATA}/index.html; chown -R 1000 {DATA}""")
        return old

    def test_the_page(self):
        old, a = self.stand_in_for_k3s(), self.host("a", pods=True)
        for host in old, a:  # in place of rsync
            host.sh(f"mkdir -p {self.folder}/srv && mount --bind {self.folder}/srv /srv")
        self.step(old, "Collect the manifests", 0, {CHARTS: self.serve_chart("traefik")})
        self.step(old, "Collect the manifests", 1)
        self.step(old, "Copy the volumes", 0)
        self.step(old, "Copy the volumes", 1)
        for _ in range(2):
            self.step(a, "Start the cluster", 0, {" up ": f" up {a.flags} "})
            self.assertEqual(front_page(a), ["orders", "start"])
        self.assertRegex(self.step(a, "Start the cluster", 1),
                         r"(?s)spare +Bound +pvc-2 .*pages +Bound +pvc-1 .*shop.example.com")
        self.assertFalse(a.has("coredns"))
        a.await_health()

    def test_one_command_on_a_blank_host_without_a_registry(self):
        a = self.host("a", pods=True, registry=False)
        a.save_image()
        a.save_image("docker.io/library/traefik:v3.7.1")
        write(f"{a.home}/site/apps/shop.yml", SHOP)
        self.shell(a, f"helm template traefik {addon.FOLDER}/charts/traefik >site/traefik.yaml")
        self.assertIn("Objects applied: 11\n", a.up("--manifests site"))
        self.await_ready(a, "default", "app.kubernetes.io/name=traefik", 1)
        self.assertEqual(front_page(a), ["start"])
        self.assertEqual(a.sh("cat /var/lib/pintle-volumes/*/data/index.html"), "start\n")
        a.await_health()


if __name__ == "__main__":
    addon.main()
