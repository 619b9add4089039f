"""The command lines that kubeadm and hack/local-up-cluster.sh write start our programs."""
import pathlib
import shlex
import subprocess
import unittest

from harness import PINTLE, PINTLE_KUBE, Client, Plane, free_port, make_certificate, wait_for

KUBEADM_STORE = """
    --name=one --data-dir={dir}/data --snapshot-count=10000 --initial-cluster=one={peer}
    --listen-client-urls={store} --advertise-client-urls={store} --listen-metrics-urls={metrics}
    --listen-peer-urls={peer} --initial-advertise-peer-urls={peer}
    --cert-file={dir}/store.crt --key-file={dir}/store.key
    --client-cert-auth=true --trusted-ca-file={dir}/store-ca.crt
    --peer-cert-file={dir}/store.crt --peer-key-file={dir}/store.key
    --peer-client-cert-auth=true --peer-trusted-ca-file={dir}/store-ca.crt
    --feature-gates=InitialCorruptCheck=true --watch-progress-notify-interval=5s
"""
BOTH = """
    --bind-address=127.0.0.1 --secure-port={port} --etcd-servers={store}
    --authorization-mode=Node,RBAC --client-ca-file={dir}/ca.crt
    --tls-cert-file={dir}/api.crt --tls-private-key-file={dir}/api.key
    --kubelet-client-certificate={dir}/admin.crt --kubelet-client-key={dir}/admin.key
    --proxy-client-cert-file={dir}/proxy.crt --proxy-client-key-file={dir}/proxy.key
    --requestheader-client-ca-file={dir}/proxy-ca.crt
    --requestheader-username-headers=X-Remote-User --requestheader-group-headers=X-Remote-Group
    --requestheader-extra-headers-prefix=X-Remote-Extra-
    --service-account-signing-key-file={dir}/sa.key
"""
KUBEADM = """
    --advertise-address=127.0.0.1 --allow-privileged=true --enable-bootstrap-token-auth=true
    --enable-admission-plugins=NodeRestriction --etcd-cafile={dir}/store-ca.crt
    --etcd-certfile={dir}/store-client.crt --etcd-keyfile={dir}/store-client.key
    --kubelet-preferred-address-types=InternalIP,ExternalIP,Hostname
    --requestheader-allowed-names=front-proxy-client --service-cluster-ip-range=10.96.0.0/12
    --service-account-issuer=https://kubernetes.default.svc.cluster.local
    --service-account-key-file={dir}/sa.pub
"""
# The script passes its unset options as empty values and as empty words.
LOCAL_UP = """
    --authorization-webhook-config-file= --authentication-token-webhook-config-file= "" "" ""
    --v=3 --vmodule= --audit-policy-file={dir}/policy --audit-log-path={dir}/audit.log
    --cert-dir={dir} --egress-selector-config-file={dir}/egress
    --kubelet-certificate-authority={dir}/ca.crt --kubelet-port=10250 --kubelet-read-only-port=10255
    --service-account-key-file={dir}/sa.key --service-account-lookup=true
    --service-account-issuer=https://kubernetes.default.svc
    --service-account-jwks-uri=https://kubernetes.default.svc/openid/v1/jwks
    --enable-admission-plugins=NamespaceLifecycle,LimitRanger,ServiceAccount,DefaultStorageClass,\
DefaultTolerationSeconds,Priority,MutatingAdmissionWebhook,ValidatingAdmissionWebhook,\
ResourceQuota,NodeRestriction
    --disable-admission-plugins= --admission-control-config-file=
    --storage-backend=etcd3 --storage-media-type=application/vnd.kubernetes.protobuf
    --service-cluster-ip-range=10.0.0.0/24 --feature-gates=AllAlpha=false --emulated-version=
    --external-hostname=localhost --requestheader-allowed-names=system:auth-proxy
    --cors-allowed-origins=//127.0.0.1(:[0-9]+)?$,//localhost(:[0-9]+)?$
"""
POLICY = "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata}]}"
EGRESS = """
apiVersion: apiserver.k8s.io/v1beta1
kind: EgressSelectorConfiguration
egressSelections:
- {name: cluster, connection: {proxyProtocol: Direct}}
- {name: controlplane, connection: {proxyProtocol: Direct}}
- {name: etcd, connection: {proxyProtocol: Direct}}
"""


class Installers(unittest.TestCase):
    def setUp(self):
        self.plane = self.enterContext(Plane(members=0, serve=False))
        self.dir = pathlib.Path(self.plane.dir)

    def run_program(self, command, flags, **values):
        return self.plane.run([*command, *shlex.split(flags.format(dir=self.dir, **values))])

    def start(self, flags, store):
        """Returns the administrator's client, once a probe without credentials succeeds."""
        admin = make_certificate(self.dir / "admin", "/CN=admin/O=system:masters", self.plane.ca)
        authority = make_certificate(self.dir / "proxy-ca", "/CN=proxy-ca")
        make_certificate(self.dir / "proxy", "/CN=front-proxy-client", authority)
        probe = Client(free_port(), token=None)
        server = self.run_program([PINTLE_KUBE, "apiserver"], flags, port=probe.port, store=store)
        wait_for(lambda: server.check_alive() or probe.is_ready(), "/readyz")
        self.assertEqual(probe.call("GET", "/api/v1/secrets")[0], 403)
        return Client(probe.port, token=None, certificate=admin)

    def test_kubeadm(self):
        authority = make_certificate(self.dir / "store-ca", "/CN=etcd-ca")
        make_certificate(self.dir / "store", "/CN=one", authority, ["subjectAltName=IP:127.0.0.1"])
        make_certificate(self.dir / "store-client", "/CN=kube-apiserver-etcd-client", authority)
        subprocess.run("openssl pkey -in sa.key -pubout -out sa.pub".split(),
                       cwd=self.dir, check=True)
        store, peer, metrics = (
            f"{scheme}://127.0.0.1:{free_port()}" for scheme in ("https", "https", "http"))
        self.run_program([PINTLE], KUBEADM_STORE, store=store, peer=peer, metrics=metrics)
        api = self.start(BOTH + KUBEADM, store)
        service = api.ok("GET", "/api/v1/namespaces/default/services/kubernetes")
        self.assertEqual(service["spec"]["clusterIP"], "10.96.0.1")

    def test_local_up_cluster(self):
        (self.dir / "policy").write_text(POLICY)
        (self.dir / "egress").write_text(EGRESS)
        self.plane.start_store(1)
        api = self.start(BOTH + LOCAL_UP, self.plane.endpoints[0])
        origin = "http://localhost:8080"
        with api.open("GET", "/api/v1/nodes", headers={"Origin": origin}) as answer:
            self.assertEqual(answer.status, 200)
            self.assertEqual(answer.headers["Access-Control-Allow-Origin"], origin)
        wait_for(lambda: "/api/v1/nodes" in (self.dir / "audit.log").read_text(), "the audit log")


if __name__ == "__main__":
    unittest.main()
