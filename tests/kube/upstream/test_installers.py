"""The command lines that installers write start our programs, and hardening takes effect."""
import base64
import json
import pathlib
import shlex
import ssl
import subprocess
import unittest

from rigs.harness import (BINARY_DIR, PINTLE, PINTLE_KUBE, Client, Plane, free_port, isolate,
                          make_certificate, wait_for)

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
# The hardening guides of k3s and RKE2 and the defaults of Talos. --advertise-port is left out:
# only the API server inside k3s has it, and RKE2 removes it.
HARDENED = """
    --anonymous-auth=false --profiling=false --allow-privileged=true --advertise-address=127.0.0.1
    --enable-bootstrap-token-auth=true --admission-control-config-file={dir}/admission
    --audit-policy-file={dir}/policy --audit-log-path={dir}/{name}.log --audit-log-maxage=30
    --audit-log-maxbackup=10 --audit-log-maxsize=100 --encryption-provider-config={dir}/encryption
    --etcd-cafile={dir}/store-ca.crt --etcd-certfile={dir}/store-client.crt
    --etcd-keyfile={dir}/store-client.key --service-account-key-file={dir}/sa.pub
    --kubelet-preferred-address-types=InternalIP,ExternalIP,Hostname --etcd-prefix=/{name}
    --service-cluster-ip-range=10.43.0.0/16 --requestheader-allowed-names=front-proxy-client
    --service-account-issuer=https://kubernetes.default.svc.cluster.local
"""
SUITES = ",".join(f"TLS_ECDHE_{key}_WITH_{cipher}" for key in ("ECDSA", "RSA") for cipher in (
    "AES_256_GCM_SHA384", "AES_128_GCM_SHA256", "CHACHA20_POLY1305"))
RANCHER = f"""
    --api-audiences=https://kubernetes.default.svc.cluster.local,{{name}} --cert-dir={{dir}}/certs
    --egress-selector-config-file={{dir}}/egress --enable-aggregator-routing=true
    --encryption-provider-config-automatic-reload=true --service-node-port-range=30000-32767
    --kubelet-certificate-authority={{dir}}/ca.crt --storage-backend=etcd3
    --service-account-extend-token-expiration=false --tls-cipher-suites={SUITES}
"""
PROFILES = {
    "k3s": f"{RANCHER} --enable-admission-plugins=NodeRestriction,EventRateLimit",
    "rke2": f"{RANCHER} --enable-admission-plugins=NodeRestriction",
    "talos": f"""
        --enable-admission-plugins=NodeRestriction --authorization-config={{dir}}/authorization
        --api-audiences=https://kubernetes.default.svc.cluster.local --tls-min-version=VersionTLS12
        --tls-cipher-suites=TLS_AES_128_GCM_SHA256,TLS_AES_256_GCM_SHA384,\
TLS_CHACHA20_POLY1305_SHA256,{SUITES},TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256
    """,
}


def hardened_files(folder, name):
    """In the forms that each distribution writes, older names and empty members included."""
    is_talos, config = name == "talos", "apiserver.config.k8s.io/v1"
    key = {"keys": [{"name": "key", "secret": base64.b64encode(b"k" * 32).decode()}]}
    security = {
        "apiVersion": "pod-security.admission.config.k8s.io/" + {
            "talos": "v1alpha1", "k3s": "v1beta1", "rke2": "v1"}[name],
        "kind": "PodSecurityConfiguration",
        "defaults": {"enforce": "baseline" if is_talos else "restricted", "warn": "restricted",
                     "enforce-version": "latest", "audit": "restricted"},
        "exemptions": {"usernames": [], "runtimeClasses": [], "namespaces": ["kube-system"]}}
    events = {"apiVersion": "eventratelimit.admission.k8s.io/v1alpha1", "kind": "Configuration",
              "limits": [{"type": "Namespace", "qps": 1, "burst": 1, "cacheSize": 2000}]}
    return {
        "policy": {"apiVersion": "audit.k8s.io/v1", "kind": "Policy",
                   "metadata": {"creationTimestamp": None}, "rules": [{"level": "Metadata"}]},
        "admission": {"apiVersion": config, "kind": "AdmissionConfiguration", "plugins": [
            {"name": "PodSecurity", "path": "", "configuration": security},
            *[{"name": "EventRateLimit", "configuration": events}] * (name == "k3s")]},
        "encryption": {
            **({"apiVersion": "v1", "kind": "EncryptionConfig"} if is_talos else
               {"apiVersion": config, "kind": "EncryptionConfiguration"}),
            "resources": [{"resources": ["secrets"], "providers": [
                {"secretbox" if is_talos else "aescbc": key}, {"identity": {}}]}]},
        "authorization": {
            "apiVersion": f"{config}beta1", "kind": "AuthorizationConfiguration", "authorizers": [
                {"type": kind, "name": kind.lower(), "webhook": None}
                for kind in ("Node", "RBAC")]},
        "egress": {
            "apiVersion": "apiserver.k8s.io/v1beta1", "kind": "EgressSelectorConfiguration",
            "egressSelections": [{"name": "cluster", "connection": {
                "proxyProtocol": "HTTPConnect", "transport": {"tcp": {
                    "url": f"https://127.0.0.1:{free_port()}", "tlsConfig": {
                        "caBundle": f"{folder}/ca.crt", "clientCert": f"{folder}/admin.crt",
                        "clientKey": f"{folder}/admin.key"}}}}}]},
    }


class Installers(unittest.TestCase):
    def setUp(self):
        self.plane = self.enterContext(Plane(members=0, serve=False))
        self.dir = pathlib.Path(self.plane.dir)
        self.admin = make_certificate(self.dir / "admin", "/CN=admin/O=system:masters",
                                      self.plane.ca)
        authority = make_certificate(self.dir / "proxy-ca", "/CN=proxy-ca")
        make_certificate(self.dir / "proxy", "/CN=front-proxy-client", authority)

    def run_program(self, command, flags, **values):
        return self.plane.run([*command, *shlex.split(flags.format(dir=self.dir, **values))])

    def start(self, flags, store):
        """Returns the administrator's client, once a probe without credentials succeeds."""
        probe = Client(free_port(), token=None)
        server = self.run_program([PINTLE_KUBE, "apiserver"], flags, port=probe.port, store=store)
        wait_for(lambda: server.check_alive() or probe.is_ready(), "/readyz")
        self.assertEqual(probe.call("GET", "/api/v1/secrets")[0], 403)
        return Client(probe.port, token=None, certificate=self.admin)

    def start_secure_store(self):
        authority = make_certificate(self.dir / "store-ca", "/CN=etcd-ca")
        make_certificate(self.dir / "store", "/CN=one", authority, ["subjectAltName=IP:127.0.0.1"])
        make_certificate(self.dir / "store-client", "/CN=kube-apiserver-etcd-client", authority)
        subprocess.run("openssl pkey -in sa.key -pubout -out sa.pub".split(),
                       cwd=self.dir, check=True)
        store, peer, metrics = (
            f"{scheme}://127.0.0.1:{free_port()}" for scheme in ("https", "https", "http"))
        self.run_program([PINTLE], KUBEADM_STORE, store=store, peer=peer, metrics=metrics)
        return store

    def test_kubeadm(self):
        api = self.start(BOTH + KUBEADM, self.start_secure_store())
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

    def test_hardened_profiles(self):
        store = self.start_secure_store()
        node = make_certificate(self.dir / "node", "/CN=system:node:a/O=system:nodes",
                                self.plane.ca)
        for name, own in PROFILES.items():
            for file, content in hardened_files(self.dir, name).items():
                (self.dir / file).write_text(json.dumps(content))
            common = BOTH.replace("--authorization-mode=Node,RBAC", "") if name == "talos" else BOTH
            api = Client(free_port(), token=None, certificate=self.admin)
            server = self.run_program([PINTLE_KUBE, "apiserver"], common + HARDENED + own,
                                      port=api.port, store=store, name=name)
            with self.subTest(name):
                server.wait_until(api.is_ready)
                self.assert_hardened(name, store, api,
                                     Client(api.port, token=None, certificate=node))
            server.stop()

    def assert_hardened(self, name, store, api, node):
        core = "/api/v1/namespaces/default"
        self.assertEqual(Client(api.port, token=None).call("GET", "/version")[0], 401)
        self.assertEqual(api.call("GET", "/debug/pprof/")[0], 404)
        self.assertEqual(node.call("GET", f"{core}/secrets")[0], 403)
        self.assertIn("is not allowed to modify",
                      str(node.call("POST", "/api/v1/nodes", {"metadata": {"name": "b"}})))
        api.ok("POST", f"{core}/serviceaccounts", {"metadata": {"name": "default"}})
        self.assertIn("violates PodSecurity", str(api.call("POST", f"{core}/pods", {
            "metadata": {"name": "p"},
            "spec": {"hostPID": True, "containers": [{"name": "c", "image": "i"}]}})))

        api.ok("POST", f"{core}/secrets", {"metadata": {"name": "s"}})
        stored = subprocess.check_output([
            f"{BINARY_DIR}/bin/pintlectl", f"--endpoints={store}", "--cacert=store-ca.crt",
            "--cert=store-client.crt", "--key=store-client.key", "--command-timeout=1m", "get",
            f"/{name}/secrets/default/s"], cwd=self.dir)
        self.assertIn(b"\nk8s:enc:", stored)
        wait_for(lambda: f"{core}/secrets" in (self.dir / f"{name}.log").read_text())

        weak = Client(api.port, token=None, certificate=self.admin)
        weak.context.maximum_version = ssl.TLSVersion.TLSv1_2
        weak.ok("GET", "/version")
        weak.context.set_ciphers("ECDHE-ECDSA-AES128-SHA")
        self.assertRaises(OSError, weak.call, "GET", "/version")

        event = {"metadata": {"generateName": "e"}, "involvedObject": {"namespace": "default"}}
        if name == "k3s":
            wait_for(lambda: api.call("POST", f"{core}/events", event)[0] == 429)
        if name != "talos":
            api.ok("POST", "/api/v1/nodes", {"metadata": {"name": "a"}, "status": {
                "addresses": [{"type": "InternalIP", "address": "192.0.2.1"}]}})
            self.assertIn("proxyconnect", str(api.call("GET", "/api/v1/nodes/a/proxy/")))


if __name__ == "__main__":
    isolate()
    unittest.main()
