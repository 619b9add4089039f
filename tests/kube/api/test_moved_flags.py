"""Further stores, serving certificates and the external signer, where Pintle has its own rules."""
import json
import pathlib
import subprocess
import unittest

from rigs.harness import (PATIENCE_S, PINTLE_KUBE, Client, Plane, free_port, make_certificate,
                          wait_for)
from fixtures import Member, Refused, b64
from rigs.token_signer import RawClaims, Signer, public

CORE = "/api/v1/namespaces/default"
SIGNER = "--service-account-signing-endpoint"


def handshake(port, *options):
    return subprocess.run(["openssl", "s_client", "-connect", f"127.0.0.1:{port}", *options],
                          stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=PATIENCE_S).stdout


def is_compacted(store):
    try:
        return not store.call("kv/range", key=b64("a"), revision=1)
    except Refused as refusal:
        return "compacted" in str(refusal.answer)


class MovedFlags(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(serve=False))

    def start_signer(self, path):
        signer = Signer(path, RawClaims(f"{self.plane.dir}/sa.key"))
        signer.start()
        self.addCleanup(signer.stop)
        return signer

    def server_flags(self, name):
        return ["server", f"--data-dir={self.plane.dir}/{name}", f"--store-port={free_port()}",
                f"--initial-cluster=default=https://127.0.0.1:{free_port()}"]

    def test_wrong_flags_are_named(self):
        signer = self.start_signer(f"{self.plane.dir}/short.sock")
        pair = f"{self.plane.dir}/api.crt,{self.plane.dir}/api.key"
        alone = ["apiserver", f"--etcd-servers={self.plane.endpoints[0]}",
                 "--bind-address=127.0.0.1", f"--secure-port={free_port()}",
                 f"--cert-dir={self.plane.dir}", "--service-account-issuer=https://a"]
        for words, message in [
            ([*alone, "--tls-sni-cert-key=a.crt"], "is not CERT,KEY"),
            ([*alone, f"--tls-sni-cert-key={pair}:"], "no name behind its colon"),
            ([*alone, f"--tls-sni-cert-key={self.plane.dir}/api.crt,{self.plane.ca}.key"],
             "does not match"),
            ([*alone, "--tls-curve-preferences=X25519"], "is none of 23"),
            ([*alone, "--tls-curve-preferences=29,29"], "29 is given twice"),
            ([*alone, f"{SIGNER}=a.sock"], "must be an absolute path"),
            ([*alone, f"{SIGNER}=/a", "--service-account-key-file=/b"], "excludes"),
            ([*alone, f"{SIGNER}={signer.path}", "--service-account-max-token-expiration=3h"],
             "longer than the 7200 s"),
            ([*self.server_flags("no"), "--etcd-servers-overrides=/events#http://127.0.0.1:1"],
             "so that its backups are complete"),
        ]:
            result = subprocess.run([PINTLE_KUBE, *words], capture_output=True, text=True,
                                    timeout=PATIENCE_S)
            self.assertEqual(result.returncode, 1, words)
            self.assertIn(message, result.stderr)

    def test_a_further_store_is_compacted_and_fails_alone(self):
        events = Member(self.plane.root / "events").launch().wait_ready()
        self.addCleanup(events.kill)
        flags = [f"--etcd-servers-overrides=/events#{events.url}", "--api-loops=2",
                 "--event-ttl=1s"]
        server, api = self.plane.start_apiserver(flags)
        self.addCleanup(server.stop)
        event = {"metadata": {"name": "short"}, "involvedObject": {"namespace": "default"}}
        with api.open("GET", f"{CORE}/events?watch=1") as watch:
            api.ok("POST", f"{CORE}/events", event)
            self.assertEqual([json.loads(watch.readline())["type"] for _ in "ab"],
                             ["ADDED", "DELETED"])

        events.call("kv/put", key=b64("/registry/events/default/bad"), value=b64("no object"))
        api.ok("DELETE", f"{CORE}/events/bad?ignoreStoreReadErrorWithClusterBreakingPotential=true")
        self.assertEqual(api.call("GET", f"{CORE}/events/bad")[0], 404)

        events.kill()
        for check, code in ("etcd", 200), ("etcd-override-0", 500):
            self.assertEqual(api.call("GET", f"/livez/{check}")[0], code)
        api.ok("POST", f"{CORE}/configmaps", {"metadata": {"name": "meanwhile"}})
        events.launch().wait_ready()
        wait_for(lambda: api.call("POST", f"{CORE}/events", event)[0] == 201)

        # A watch resumes on a server that has not read anything from that store yet.
        server.stop()
        writer, api = self.plane.start_apiserver(flags[:1])
        since = api.ok("GET", f"{CORE}/events")["metadata"]["resourceVersion"]
        made = api.ok("POST", f"{CORE}/events", {**event, "metadata": {"name": "long"}})
        writer.stop()
        server, api = self.plane.start_apiserver(flags)
        self.addCleanup(server.stop)
        with api.open("GET", f"{CORE}/events?watch=1&fieldSelector=metadata.name=long"
                             f"&resourceVersion={since}") as watch:
            self.assertEqual(json.loads(watch.readline())["object"], made)

        # This comes last, because such frequent compactions could end a watch.
        server.stop()
        server, _ = self.plane.start_apiserver([*flags, "--etcd-compaction-interval=200ms"])
        self.addCleanup(server.stop)
        wait_for(lambda: is_compacted(events))

    def test_server_takes_a_signer_and_certificates_from_a_file_of_flags(self):
        signer = self.start_signer(f"@{self.plane.dir}/signer")
        signer.refresh_s = 3600
        stems = [make_certificate(f"{self.plane.dir}/{name}", f"/CN={name}", self.plane.ca)
                 for name in ("one", "two")]
        config = pathlib.Path(f"{self.plane.dir}/flags.yaml")
        config.write_text(json.dumps({
            SIGNER[2:]: signer.path, "api-loops": 2, "tls-min-version": "VersionTLS10",
            "tls-sni-cert-key": [f"{stems[0]}.crt,{stems[0]}.key:a.test,b.test",
                                 f"{stems[1]}.crt,{stems[1]}.key"]}))
        api, manager_port = Client(free_port()), free_port()
        server = self.plane.run([
            PINTLE_KUBE, *self.server_flags("whole"), f"--config={config}",
            f"--secure-port={api.port}", f"--controller-manager-port={manager_port}",
            "--scheduler-port=0", *(flag for flag in self.plane.apiserver_flags(0)
                                    if flag.startswith("--token-auth-file"))])
        self.addCleanup(server.stop)
        wait_for(lambda: server.check_alive() or api.is_ready())
        for port in api.port, manager_port:
            for name, subject in ("b.test", "one"), ("two", "two"):
                wait_for(lambda: f"subject=CN={subject}" in
                         handshake(port, "-servername", name).replace(" ", ""))

        # No fetch is due for an hour, so the unknown key has to cause one, for all loops.
        signer.key = RawClaims(f"{self.plane.dir}/next.key", "ES384")
        signer.header = {"kid": "next"}
        token = wait_for(lambda: api.ok("POST", f"{CORE}/serviceaccounts/default/token", {}),
                         despite=AssertionError)["status"]["token"]
        self.assertEqual(Client(api.port, token).call("GET", "/api")[0], 401)
        signer.listed = {"next": public(signer.key)}
        for _ in range(4):
            Client(api.port, token).ok("GET", "/api")

    def test_a_strict_audit_log_fails_what_it_cannot_record(self):
        policy = pathlib.Path(f"{self.plane.dir}/policy")
        policy.write_text(json.dumps({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [
            {"level": "Metadata", "resources": [{"resources": ["secrets"]}]}]}))
        (self.plane.root / "full.log").symlink_to("/dev/full")
        for name, code in ("audit.log", 200), ("full.log", 500):
            server, api = self.plane.start_apiserver([
                f"--audit-policy-file={policy}", f"--audit-log-path={self.plane.dir}/{name}",
                "--audit-log-mode=blocking-strict"])
            self.addCleanup(server.stop)
            self.assertEqual(api.call("GET", f"{CORE}/secrets")[0], code)

    def test_too_many_authorities_are_not_named_and_still_count(self):
        bundle = pathlib.Path(f"{self.plane.dir}/bundle.crt")
        long = "".join(f"/OU={n:060}" for n in range(220))
        stems = [make_certificate(f"{self.plane.dir}/long{n}", f"/CN={n}{long}") for n in range(2)]
        bundle.write_text("".join(pathlib.Path(f"{stem}.crt").read_text()
                                  for stem in (*stems, self.plane.ca)))
        server, api = self.plane.start_apiserver([f"--client-ca-file={bundle}"])
        self.addCleanup(server.stop)
        self.assertIn("No client certificate CA names sent", handshake(api.port))
        ann = make_certificate(f"{self.plane.dir}/ann", "/CN=ann", self.plane.ca)
        Client(api.port, None, ann).ok("GET", "/api")


if __name__ == "__main__":
    unittest.main()
