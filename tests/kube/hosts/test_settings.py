"""Admission, audit, login and encryption settings are the same on all servers of `up`."""
import base64
import contextlib
import glob
import http.client
import http.server
import json
import os
import pathlib
import secrets
import subprocess
import threading

from rigs import lan
from rigs.harness import PINTLE, Client, wait_for
from rigs.lan import HOME
from rigs.machines import SUBNETS
from rigs.node_host import DEFAULT

SECRETS = f"{DEFAULT}/secrets"
ROOT_POD = {"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
POLICY = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [
    {"level": "Metadata", "resources": [{"resources": ["configmaps"]}], "verbs": ["create"]}]}
RESTRICTED = {"apiVersion": "pod-security.admission.config.k8s.io/v1",
              "kind": "PodSecurityConfiguration", "defaults": {"enforce": "restricted"}}


def encryption(*providers, resources=("secrets", )):
    return {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{"resources": resources, "providers": providers}]}


def key(name):
    return {"secretbox": {"keys": [{"name": name,
                                    "secret": base64.b64encode(os.urandom(32)).decode()}]}}


def put(host, name, content):
    """A file that only this host has. Returns its path there."""
    path = pathlib.Path(host.disk, "own", name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(content if isinstance(content, str) else json.dumps(content), "utf-8")
    return f"{HOME}/own/{name}"


def admission(host):
    """Pod Security's settings are in a file of their own, under a relative path."""
    put(host, "pods.yaml", RESTRICTED)
    return "--admission-control-config-file=" + put(host, "admission.yaml", {
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
        "plugins": [{"name": "PodSecurity", "path": "pods.yaml"}]})


def audit(host):
    return (f"--audit-policy-file={put(host, 'policy.yaml', POLICY)} "
            f"--audit-log-path={HOME}/logs/audit.log")


def admits_root(host):
    """None without a decision."""
    code, answer = host.call("POST", f"{DEFAULT}/pods?dryRun=All", ROOT_POD)
    return True if code == 201 else False if "PodSecurity" in str(answer) else None


def audits(host):
    name = f"audited-{secrets.token_hex(4)}"
    host.write(name)
    log = pathlib.Path(host.disk, "logs/audit.log")
    return wait_for(lambda: log.exists() and name in log.read_text("utf-8"), "the audit event")


def status_for(host, token, path="/version"):
    with contextlib.suppress(OSError, http.client.HTTPException):
        return Client(6443, token, None, host.address, lan.CALL_S).call("GET", path)[0]
    return 0


def files_of(host):
    return host.get("/pintle/v1/status").get("files", {})


def stored(host, words):
    return host.sh(f"{PINTLE}ctl --endpoints=https://127.0.0.1:2379 --cacert={HOME}/authority/"
                   f"store-ca.crt --cert={HOME}/pki/store.crt --key={HOME}/pki/store.key {words}")


def key_of(host, name):
    """The provider and the key that have encrypted a Secret."""
    found = stored(host, f"get --consistency=s -w json /registry/secrets/default/{name}")
    return base64.b64decode(json.loads(found)["kvs"][0]["value"]).split(b":")[2:5:2]


def await_settled(*hosts):
    def is_settled():
        reports = [files_of(host) for host in hosts]
        return all(r.get("runs") and r["runs"] == reports[0]["runs"] == r.get("holds")
                   and not r.get("encryption") for r in reports)

    wait_for(is_settled, "one set of files", pause_max_s=0.5)


def starts(host):
    return host.log().count("API server is ready")


def token_of(host):
    path = f"{DEFAULT}/serviceaccounts/default/token"
    return wait_for(lambda: host.call("POST", path, {})[1].get("status", {}).get("token"),
                    despite=AttributeError)


def strict_audit(host, address):
    policy = put(host, "all.yaml", POLICY | {"rules": [{"level": "Metadata"}]})
    hook = put(host, "sink.yaml", {
        "clusters": [{"name": "c", "cluster": {"server": f"http://{address}"}}],
        "contexts": [{"name": "x", "context": {"cluster": "c"}}], "current-context": "x"})
    return (f"--audit-policy-file={policy} --audit-webhook-config-file={hook} "
            "--audit-webhook-mode=blocking-strict")


class Sink(http.server.BaseHTTPRequestHandler):

    def do_POST(self):
        self.server.events.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


class Case(lan.TestCase):

    @contextlib.contextmanager
    def traffic(self, hosts):
        """Each server writes Secrets and lists them. Yields the rounds, each with all statuses."""
        rounds, done = [], threading.Event()

        def run():
            while not done.wait(0.05):
                body = {"metadata": {"generateName": "s-"}}
                rounds.append([(host.call("POST", SECRETS, body)[0], host.call("GET", SECRETS)[0])
                               for host in hosts])

        thread = threading.Thread(target=run)
        thread.start()
        try:
            yield rounds
        finally:
            done.set()
            thread.join()
        self.assertTrue(rounds)

    def released_pair(self, flags=lambda host: ""):
        """A cluster that `up` has taken over shares no settings, like one of an earlier release."""
        a, b = self.host("a"), self.host("b")
        a.sh(f"log=$(mktemp); pintle-kube server --data-dir={HOME} --expect-nodes >$log 2>&1 &"
             "until grep -q 'API server is ready' $log; do sleep 0.1; done;"
             "kill $!; wait; rm $log")
        a.up(flags(a))
        b.up(a.invite("--server"))
        a.create(f"{DEFAULT}/serviceaccounts", "default")
        return a, b


class Shared(Case):

    def test_settings_reach_all_servers_and_backups_but_not_the_store(self):
        a, b = self.host("a"), self.host("b")
        token, credential, planted = (secrets.token_hex(16) for _ in range(3))
        first = key("first")
        put(a, "hook.token", credential)
        hook = put(a, "hook.yaml", {
            "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:1"}}],
            "users": [{"name": "u", "user": {"tokenFile": "hook.token"}}], "current-context": "x",
            "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}]})
        keys = put(a, "keys.yaml", encryption(first))
        archive = "--store-flag=--snapshot-archive-log"
        a.up(f"{admission(a)} {audit(a)} --audit-webhook-config-file={hook} {archive} "
             f"--token-auth-file={put(a, 'tokens.csv', f'{token},kim,1')} "
             f"--encryption-provider-config={keys}")
        a.create(f"{DEFAULT}/serviceaccounts", "default")
        a.create(SECRETS, "old")
        b.up(a.invite("--server"))
        self.assertIs(admits_root(b), False)
        self.assertTrue(audits(b))
        self.assertEqual((status_for(b, token), status_for(b, "other")), (200, 401))
        self.assertEqual(files_of(a)["settings"], files_of(b)["settings"])
        self.assertEqual(status_for(b, token, f"/pintle/v1/files/{files_of(b)['runs']}"), 403)

        # The new file lacks the old key.
        second, before = key("second"), (starts(a), starts(b))
        with self.traffic((a, b)) as rounds:
            put(a, "keys.yaml", encryption(second))
            wait_for(lambda: key_of(b, "old") == [b"secretbox", b"second"], pause_max_s=0.5)
            await_settled(a, b)
        self.assertEqual({codes for row in rounds for codes in row}, {(201, 200)})
        self.assertEqual((starts(a), starts(b)), before)
        old_key, new_key = (k["secretbox"]["keys"][0]["secret"] for k in (first, second))
        in_use = "".join(pathlib.Path(path).read_text("utf-8")
                         for path in glob.glob(f"{b.disk}/authority/encryption*"))
        self.assertEqual((old_key in in_use, new_key in in_use), (False, True))

        a.create(f"{DEFAULT}/configmaps", "planted", data={"file": base64.b64encode(
            f"x {planted}".encode()).decode()})
        self.assert_secret(a, planted, [old_key, new_key, token, credential])

        bad = put(b, "bad.yaml", POLICY | {"rules": [{"level": "Everything"}]})
        version = files_of(a)["version"]
        self.assertIn("Everything", b.up(f"--audit-policy-file={bad}", status=1))
        self.assertEqual([files_of(host)["version"] for host in (a, b)], [version] * 2)
        b.up("--unset=admission-control-config-file")
        self.assertEqual([admits_root(host) for host in (a, b)], [True] * 2)

        a.kube(f"backup {self.folder}/backup")
        lan.at_once(lan.Host.power_off, (a, b))
        new = self.host("new")
        new.kube(f"restore {self.folder}/backup")
        self.assertTrue(audits(new))
        self.assertEqual(status_for(new, token), 200)
        self.assertTrue(new.get(f"{SECRETS}/old"))

    def assert_secret(self, host, planted, values):
        """Looks for each value as it is, decoded, and in base64 at any offset, once and twice."""
        def encoded(data):
            return [base64.b64encode(bytes(n) + data)[4:-4] for n in range(3)]

        def forms(value):
            plain = [value.encode(), base64.b64decode(value)]
            once = [form for data in plain for form in encoded(data)]
            return plain + once + [form for data in once for form in encoded(data)]

        def has(content, value):
            return any(form in content for form in forms(value))

        def archived():
            content = subprocess.run(["zstd", "-dcq", *glob.glob(f"{host.disk}/backups/*.log.zst")],
                                     capture_output=True, check=False).stdout
            return has(content, planted) and content

        stored(host, f"snapshot save {HOME}/plain.db")
        places = {"snapshot": pathlib.Path(host.disk, "plain.db").read_bytes(),
                  "archive": wait_for(archived, "the planted value in the archive")}
        for place, content in places.items():
            self.assertTrue(has(content, planted), place)
            self.assertIn(b'"files":', content, f"the {place} has the record")
        places["report"] = json.dumps(host.get("/pintle/v1/status")).encode()
        places["log"] = host.log().encode()
        for place, content in places.items():
            self.assertEqual([value for value in values if has(content, value)], [], place)
        whole = pathlib.Path(host.disk, "authority/shared.json").read_bytes()
        self.assertEqual([has(whole, value) for value in values[1:]], [True] * (len(values) - 1))

    @lan.soak
    def test_servers_restart_in_turn_and_the_same_line_changes_nothing(self):
        hosts = a, b, c = self.cluster("abc")
        with self.traffic(hosts):
            b.up(audit(b))
        self.assertEqual([audits(host) for host in hosts], [True] * 3)
        events = sorted((line.split()[0], "restarting" in line) for host in hosts
                        for line in host.log().splitlines()
                        if "settings have changed" in line or "API server is ready" in line)
        self.assertEqual([stops for _, stops in events[-6:]], [True, False] * 3)
        before = [starts(host) for host in hosts]
        for host in a, b, c:
            host.up(audit(host))
        self.assertEqual([starts(host) for host in hosts], before)
        self.assertNotIn("audit", pathlib.Path(b.disk, "flags.yaml").read_text("utf-8"))

    @lan.soak
    def test_a_server_that_was_off_holds_new_keys_up_and_catches_up_before_it_serves(self):
        a, b, c = self.cluster("abc")
        a.create(f"{DEFAULT}/serviceaccounts", "default")
        c.power_off()
        a.create(SECRETS, "old")
        said = a.up(f"{admission(a)} --encryption-provider-config="
                    + put(a, "keys.yaml", encryption(key("new"))))
        self.assertIn("c is down", said)
        b.create(SECRETS, "meanwhile")
        self.assertEqual(key_of(a, "meanwhile"), [b"secretbox", b"pintle"])
        self.follow(a, "settings-wait", lambda _: c.power_on())
        self.assertEqual(wait_for(lambda: {admits_root(c)} - {None}), {False})
        self.assertEqual(starts(c), 2)
        await_settled(a, b, c)
        self.assertEqual(key_of(c, "old"), [b"secretbox", b"new"])
        a.up("--unset=encryption-provider-config")
        await_settled(a, b, c)
        self.assertRegex(key_of(c, "old")[1], b"^pintle-")

    @lan.soak
    def test_an_edit_is_reloaded_everywhere_or_reported(self):
        def authorizers(*types):
            return {"apiVersion": "apiserver.config.k8s.io/v1",
                    "kind": "AuthorizationConfiguration",
                    "authorizers": [{"type": kind, "name": kind.lower()} for kind in types]}

        a, b = self.cluster("ab")
        a.sh(f"cd {self.folder}; openssl req -x509 -newkey ed25519 -nodes -keyout kim.key "
             "-out kim.crt -subj /O=system:masters/CN=kim 2>&1")
        own = pathlib.Path(a.disk, "authority/ca.crt").read_text("ascii")
        self.assertIn("locked out", a.up(f"--client-ca-file={self.folder}/kim.crt", status=1))
        a.up(f"--client-ca-file={put(a, 'clients.crt', own)} --authorization-config="
             + put(a, "authorizers.yaml", authorizers("Node", "RBAC")))
        kim = Client(6443, None, f"{self.folder}/kim", b.address, lan.CALL_S)
        self.assertEqual(kim.call("GET", SECRETS)[0], 401)
        before = starts(a), starts(b)
        put(a, "clients.crt", own + pathlib.Path(self.folder, "kim.crt").read_text("ascii"))
        wait_for(lambda: kim.call("GET", SECRETS)[0] == 200, pause_max_s=0.5)
        self.assertEqual((starts(a), starts(b)), before)

        put(a, "authorizers.yaml", authorizers("Node", "Sometimes"))
        self.follow(b, "edit-refused", lambda _: put(a, "authorizers.yaml", authorizers("RBAC")))
        wait_for(lambda: (starts(a), starts(b)) == (before[0] + 1, before[1] + 1), pause_max_s=0.5)

    @lan.soak
    def test_a_folder_of_manifests_reaches_all_servers_and_changes_without_a_restart(self):
        def forbid(name):
            head = {"apiVersion": "admissionregistration.k8s.io/v1",
                    "metadata": {"name": f"{name}.static.k8s.io"}}
            put(a, f"policies/{name}.yaml", {"apiVersion": "v1", "kind": "List", "items": [
                {**head, "kind": "ValidatingAdmissionPolicy", "spec": {
                    "validations": [{"expression": f"object.metadata.name != '{name}'"}],
                    "matchConstraints": {"resourceRules": [{
                        "apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"],
                        "resources": ["secrets"]}]}}},
                {**head, "kind": "ValidatingAdmissionPolicyBinding", "spec": {
                    "policyName": head["metadata"]["name"], "validationActions": ["Deny"]}}]})

        def verdicts():
            path = f"{SECRETS}?dryRun=All"
            return {tuple(host.call("POST", path, {"metadata": {"name": name}})[0]
                          for name in ("one", "two")) for host in (a, b)}

        a, b = self.host("a"), self.host("b")
        forbid("one")
        a.up("--admission-control-config-file=" + put(a, "admission.yaml", {"plugins": [{
            "name": "ValidatingAdmissionPolicy",
            "configuration": {"staticManifestsDir": f"{HOME}/own/policies"}}]}))
        b.up(a.invite("--server"))
        self.assertEqual(verdicts(), {(422, 201)})
        before = starts(a), starts(b)
        forbid("two")
        os.remove(f"{a.disk}/own/policies/one.yaml")
        wait_for(lambda: verdicts() == {(201, 422)}, pause_max_s=0.5)
        typo = put(a, "policies/typo.yaml", "kind: Policy")
        self.follow(b, "edit-refused", lambda _: a.sh(f"rm {typo}"))
        self.assertEqual((verdicts(), starts(a), starts(b)), ({(201, 422)}, *before))

    @lan.soak
    def test_a_setting_that_one_server_cannot_use_reaches_none(self):
        a, b = self.cluster("ab")
        put(b, "logs", "a file in the folder's place")
        said = a.up(f"{audit(a)} --audit-log-path={HOME}/own/logs/audit.log", status=1)
        self.assertIn("the server b refuses", said)
        dead = {"kms": {"apiVersion": "v2", "name": "a", "endpoint": f"unix://{HOME}/none.sock"}}
        self.assertIn("none.sock", a.up(
            f"--encryption-provider-config={put(a, 'kms.yaml', encryption(dead))}", status=1))
        self.assertEqual([files_of(host)["version"] for host in (a, b)], [1, 1])
        a.await_health()

    @lan.soak
    def test_a_server_that_its_settings_keep_from_starting_takes_others(self):
        a, = self.cluster("a")
        a.up(audit(a))
        a.systemctl("stop")
        a.sh(f"rm -r {HOME}/logs; touch {HOME}/logs")
        self.assertIn("audit", a.up(status=1))
        self.assertIn("on all servers", a.up("--unset=audit-log-path --dry-run"))
        a.up("--unset=audit-log-path")
        a.write("mended")

    @lan.soak
    def test_a_joining_servers_settings_reach_the_others_and_a_reset_leaves_none(self):
        a, = self.cluster("a")
        a.create(f"{DEFAULT}/serviceaccounts", "default")
        b = self.host("b")
        b.up(f"{a.invite('--server')} {admission(b)}")
        self.assertEqual([admits_root(host) for host in (a, b)], [False] * 2)
        b.kube("reset")
        self.assertEqual(glob.glob(f"{b.disk}/authority*") + glob.glob(f"{b.disk}/cluster*"), [])

    @lan.soak
    def test_keys_move_to_a_kms_plugin_and_back_without_a_failure(self):
        from rigs.kms_plugin import Plugin  # only this case needs grpc
        plugin = Plugin(f"{self.folder}/kms.sock")
        plugin.start()
        self.addCleanup(plugin.stop)
        for name, mode in ("", 0o711), ("kms.sock", 0o666):  # for servers without root
            pathlib.Path(self.folder, name).chmod(mode)
        a, b = self.cluster("ab")
        a.create(SECRETS, "old")
        path = put(a, "keys.yaml", encryption(plugin.provider(), resources=["*.*"]))
        with self.traffic((a, b)) as rounds:
            a.up(f"--encryption-provider-config={path}")
            await_settled(a, b)
            self.assertEqual(key_of(b, "old"), [b"kms", b"a"])
            b.up("--unset=encryption-provider-config")
            await_settled(a, b)
        self.assertEqual({codes for row in rounds for codes in row}, {(201, 200)})
        plugin.stop()
        a.systemctl("restart")
        wait_for(lambda: a.get(f"{SECRETS}/old") and a.get(f"{DEFAULT}/services"), pause_max_s=0.5)

    @lan.soak
    def test_a_value_that_no_key_opens_keeps_the_former_keys(self):
        a, = self.cluster("a")
        stored(a, "put /registry/example.com/things/x k8s:enc:aesgcm:v1:lost:x")
        a.up(f"--encryption-provider-config={put(a, 'keys.yaml', encryption(key('new')))}")
        self.follow(a, "settings-stuck", lambda _: stored(a, "del /registry/example.com/things/x"))
        await_settled(a)

    @lan.soak
    def test_a_restore_brings_the_settings_and_keys_of_its_backup_back(self):
        a, b = self.cluster("ab")
        a.create(f"{DEFAULT}/serviceaccounts", "default")
        a.create(SECRETS, "old")
        a.kube(f"backup {self.folder}/backup")
        a.up(f"{admission(a)} --encryption-provider-config="
             + put(a, "keys.yaml", encryption(key("new"))))
        await_settled(a, b)
        a.kube(f"restore --force {self.folder}/backup")
        wait_for(lambda: admits_root(a) and admits_root(b), pause_max_s=0.5)
        await_settled(a, b)
        self.assertEqual(key_of(b, "old"), [b"secretbox", b"pintle"])
        self.assertTrue(b.get(f"{SECRETS}/old"))

    @lan.soak
    def test_a_plain_snapshot_from_before_a_change_of_keys_names_the_key_that_it_needs(self):
        a, = self.cluster("a")
        a.create(SECRETS, "old")
        stored(a, f"snapshot save {self.folder}/plain.db")
        a.kube("rotate --only encryption-key")
        said = a.kube(f"restore {self.folder}/plain.db")
        self.assertEqual(a.call("GET", f"{SECRETS}/old")[0], 500)
        kept, = (word for word in said.split() if "/authority." in word)
        a.up(f"--encryption-provider-config={kept}")
        a.up("--unset=encryption-provider-config")
        await_settled(a)
        self.assertTrue(a.get(f"{SECRETS}/old"))

    @lan.soak
    def test_an_install_that_was_cut_short_is_finished_at_the_start(self):
        a, = self.cluster("a")
        a.create(SECRETS, "old")
        installed = pathlib.Path(a.disk, "authority/shared.json")
        first = installed.read_bytes()
        a.up(audit(a))
        a.systemctl("stop")
        installed.rename(f"{a.disk}/cluster-files/installing")
        installed.write_bytes(first)
        os.remove(f"{a.disk}/cluster-files/settings/audit-policy-file.1")
        a.up()
        self.assertTrue(audits(a))


class Harmful(Case):

    def cluster_with_dead_node(self, servers, flags=""):
        hosts = self.cluster(servers, flags=flags)
        hosts[0].create("/api/v1/nodes", "dead")
        hosts[0].create("/api/v1/namespaces/kube-public/serviceaccounts", "default")
        hosts[0].create(f"{DEFAULT}/pods", "waits", spec=ROOT_POD["spec"])
        return hosts

    def test_objects_and_tokens_outlive_a_new_prefix_and_a_new_issuer(self):
        a, = self.cluster_with_dead_node("a")
        token = token_of(a)
        self.assertIn("would hide", a.up("--etcd-prefix=/prod", status=1))
        line = f"--service-account-issuer=https://new --etcd-prefix=registry/ {admission(a)}"
        a.up(line)
        self.assertIn("Nothing has to change", a.up(line))
        self.assertEqual([status_for(a, each) for each in (token, token_of(a))], [200, 200])
        self.assertTrue(a.get(f"{DEFAULT}/pods/waits"))

    @lan.soak
    def test_an_issuer_goes_once_it_was_listed_second_and_is_left_out(self):
        a, = self.cluster_with_dead_node(
            "a", "--service-account-issuer=https://old --etcd-prefix=/prod")
        self.assertIn("would hide", a.up("--unset=etcd-prefix", status=1))
        old = token_of(a)
        a.up("--service-account-issuer=https://new,https://old")
        new = token_of(a)
        a.up("--unset=service-account-issuer")
        self.assertEqual([status_for(a, token) for token in (old, new)], [401, 200])

    @lan.soak
    def test_a_dead_audit_sink_blocks_neither_status_nor_its_repair(self):
        sink = http.server.ThreadingHTTPServer((f"{SUBNETS['lan']}.254", 0), Sink)
        sink.events = []
        threading.Thread(target=sink.serve_forever, daemon=True).start()
        a, b = self.cluster("ab")
        a.up(strict_audit(a, f"{SUBNETS['lan']}.254:{sink.server_port}"))
        wait_for(lambda: any(b"/pintle/v1/status" in events for events in sink.events))
        sink.shutdown()
        sink.server_close()
        self.assertNotEqual(a.call("GET", f"{SECRETS}?timeout=1s")[0], 200)
        self.assertTrue(files_of(a))
        b.up("--audit-webhook-mode=batch")
        self.assertTrue(a.get(SECRETS) and b.get(SECRETS))

    @lan.soak
    def test_a_blocked_audit_log_keeps_root_from_no_repair(self):
        a, w = self.cluster("a", "w")
        everything = put(a, "policy.yaml", {**POLICY, "rules": [{"level": "Metadata"}]})
        a.up(f"--audit-policy-file={everything} --audit-log-path={HOME}/logs/audit.log")
        a.sh(f"cd {HOME}/logs; mkfifo -m 666 pipe; mv pipe audit.log")
        pipe = os.open(f"{a.disk}/logs/audit.log", os.O_RDWR)
        self.addCleanup(os.close, pipe)
        a.systemctl("restart")
        wait_for(lambda: a.call("GET", f"{SECRETS}?timeout=1s")[0] == 504, "a full pipe")
        a.await_heartbeat(w.name)
        self.assertTrue(a.faults())
        w.power_off()
        a.kube("remove w")
        a.up("--unset=audit-policy-file,audit-log-path")
        self.assertTrue(a.get(SECRETS))

    @lan.soak
    def test_root_unsets_a_flag_that_keeps_all_servers_from_starting(self):
        hosts = a, b, c = self.cluster("abc")
        a.up(audit(a))
        lan.at_once(lambda host: host.systemctl("stop"), hosts)
        for host in hosts:
            host.sh(f"rm -r {HOME}/logs; touch {HOME}/logs")
        lan.at_once(lambda host: a.up("--unset=audit-log-path") if host is a
                    else host.systemctl("start", None), hosts)
        for host in b, c:
            host.write(host.name)
        self.assertIn("on root's command", a.log())

    @lan.soak
    def test_a_harmful_change_goes_back_without_its_keys_and_credentials(self):
        a, b = self.cluster("ab")
        a.up(f"--token-auth-file={put(a, 'old.csv', 'leaked,kim,1')} {audit(a)}")
        a.create(SECRETS, "old")
        said = a.up(f"{strict_audit(a, '127.0.0.1:1')} {admission(a)} --allow-privileged=false "
                    f"--token-auth-file={put(a, 'new.csv', 'fresh,kim,1')} "
                    f"--encryption-provider-config={put(a, 'keys.yaml', encryption(key('new')))}",
                    status=1)
        self.assertIn("taken back, because under it objects cannot be read", said)
        self.assertNotRegex(said, "(admission|privileged).* was taken back")
        await_settled(a, b)
        for host in a, b:
            self.assertTrue(audits(host) and host.get(f"{SECRETS}/old"))
            self.assertEqual([status_for(host, token) for token in ("leaked", "fresh")], [401, 200])
        self.assertEqual(key_of(b, "old"), [b"secretbox", b"new"])

    @lan.soak
    def test_what_cuts_off_nodes_or_pods_restarts_no_other_server(self):
        a, b = self.cluster_with_dead_node("ab")
        token, before = token_of(a), starts(b)
        for flag, why in (("--authorization-mode=RBAC", "lose their rights"),
                          ("--api-audiences=other", "tokens of pods"),
                          ("--enable-admission-plugins=AlwaysDeny", "cannot be renewed"),
                          ("--runtime-config=discovery.k8s.io/v1=false", "cannot be read")):
            self.assertRegex(a.up(flag, status=1), f"taken back, because .*{why}")
            await_settled(a, b)
        self.assertEqual((status_for(a, token), starts(b)), (200, before))

    @lan.soak
    def test_rights_that_were_withdrawn_return_only_on_command(self):
        a, = self.cluster_with_dead_node("a", "--authorization-mode=AlwaysAllow")
        self.assertIn("They stay", a.up("--authorization-mode=RBAC", status=1))
        self.assertEqual(status_for(a, token_of(a), SECRETS), 403)

    @lan.soak
    def test_a_harmful_edit_goes_back_across_a_power_cut_and_is_reported(self):
        a, = self.cluster("a")
        flags = strict_audit(a, "127.0.0.1:1")
        harmless = POLICY | {"rules": [{"level": "None"}]}
        put(a, "all.yaml", harmless)
        a.up(flags)
        version = files_of(a)["version"]
        strict_audit(a, "127.0.0.1:1")
        wait_for(lambda: files_of(a).get("version", 0) > version, pause_max_s=0.5)
        a.power_off()
        a.power_on()
        wait_for(lambda: files_of(a).get("refusedEdit"), seconds=120, pause_max_s=1)
        a.write("mended")
        self.follow(a, "edit-refused", lambda _: put(a, "all.yaml", harmless))


class Released(Case):

    def test_servers_that_differ_are_reported_until_they_share(self):
        a, b = self.released_pair(admission)
        self.assertEqual([admits_root(host) for host in (a, b)], [False, True])
        self.assertIn("--admission-control-config-file", str(b.faults()))
        self.assertIn("would hide", b.up("--etcd-prefix=/prod", status=1))
        self.follow(b, "settings-differ")
        wait_for(lambda: admits_root(b) is False, pause_max_s=0.5)
        self.assertNotIn("admission", pathlib.Path(a.disk, "flags.yaml").read_text("utf-8"))

    @lan.soak
    def test_sharing_loses_no_encryption_key(self):
        a, b = self.released_pair()
        keys = encryption(key("new"), {"identity": {}})
        b.up(f"--encryption-provider-config={put(b, 'keys.yaml', keys)}")
        b.create(SECRETS, "of-b")
        self.assertIn("other encryption keys", a.up("--share-settings", status=1))
        a.up(f"--encryption-provider-config={put(a, 'keys.yaml', keys)}")
        a.up("--share-settings")
        await_settled(a, b)
        self.assertTrue(a.get(f"{SECRETS}/of-b") and b.get(f"{SECRETS}/of-b"))

    @lan.soak
    def test_a_backup_from_before_the_sharing_leaves_no_server_without_settings(self):
        a, b = self.released_pair(admission)
        a.create(SECRETS, "old")
        a.kube(f"backup {self.folder}/backup")
        a.up("--share-settings")
        a.kube("rotate --only encryption-key")
        said = a.kube(f"restore --force {self.folder}/backup")
        self.assertIs(admits_root(a), False)
        self.assertIn("settings stay as they are", said)
        await_settled(a, b)
        self.assertIs(admits_root(b), False)
        self.assertTrue(b.get(f"{SECRETS}/old"))

    @lan.soak
    def test_a_backup_has_the_files_of_a_servers_own_settings(self):
        a, b = self.released_pair(lambda host: f"{audit(host)} {admission(host)}")
        a.kube(f"backup {self.folder}/backup")
        lan.at_once(lan.Host.power_off, (a, b))
        new = self.host("new")
        new.kube(f"restore {self.folder}/backup")
        self.assertTrue(audits(new))
        self.assertIs(admits_root(new), False)


if __name__ == "__main__":
    lan.main()
