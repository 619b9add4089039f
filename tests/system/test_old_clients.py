"""What clients, dashboards, units and backup jobs written for etcd 3.3 to 3.5 rely on."""
import json
import os
import subprocess
import unittest

import oracle_server
from harness import BINARY_DIR, Server, SharedServerCase
from test_bootstrap import Case
from test_gateway import K, V, ask
from websocket_client import WebSocket


def run(program, *words, **variables):
    return subprocess.run([os.path.join(BINARY_DIR, "bin", program), *words], capture_output=True,
                          text=True, timeout=60, env={**os.environ, **variables})


def metrics(server):
    lines = ask(server, "/metrics", method="GET").body.decode().splitlines()
    return dict(line.rsplit(" ", 1) for line in lines if not line.startswith("#"))


class Http(SharedServerCase):
    def test_errors_have_the_old_field_under_every_prefix(self):
        text = "etcdserver: key is not provided"
        for prefix in ("v3", "v3beta", "v3alpha"):
            reply = ask(self.server, f"/{prefix}/kv/range", {})
            self.assertEqual(json.loads(reply.body), {"error": text, "code": 3, "message": text})

    def test_null_and_lists_of_bytes(self):
        self.assertEqual(ask(self.server, "/v3/maintenance/status", "null").status, 200)
        ask(self.server, "/v3/kv/put", {"key": [107], "value": [0, 255]})
        self.assertIn(b'"value":"AP8="', ask(self.server, "/v3/kv/range", {"key": K}).body)
        for key in ("[256]", "[-1]", '["1"]', "[[1]]", "[1,", "[1 2]"):
            self.assertEqual(ask(self.server, "/v3/kv/put", '{"key":%s}' % key).status, 400, key)

    def test_byte_order_marks(self):
        self.assertEqual(ask(self.server, "/v3/kv/txn", "{}\r\n".encode("utf-8-sig")).status, 200)
        self.assertIn(b"UTF-16", ask(self.server, "/v3/kv/txn", "{}".encode("utf-16")).body)

    def test_a_stream_with_a_mistake_is_answered(self):
        for path, body, words in (
                ("watch", '{"create_request":{"key":"!"}}', "invalid value"),
                ("watch", '{"create_request":{"key":"aw=="}', "unexpected EOF"),
                ("watch", '{"key":"aw=="}', "create_request"), ("watch", "", "create_request"),
                ("lease/keepalive", '{"ID":"694d7a"}', "invalid value")):
            reply = ask(self.server, "/v3/" + path, body)
            self.assertEqual(reply.status, 400, body)
            self.assertIn(words, json.loads(reply.body)["message"])

    def test_a_websocket_with_a_mistake_is_answered(self):
        socket = WebSocket(self.server.port, "/v3alpha/watch")
        self.addCleanup(socket.close)
        socket.send('{"create_request":{"key":"!"}}')
        error = json.loads(socket.message())["error"]
        self.assertEqual((error["code"], error["grpc_code"], error["http_code"]), (3, 3, 400))

    def test_old_metric_names_have_the_values_of_the_new(self):
        ask(self.server, "/v3/kv/put", {"key": K, "value": V})
        values = metrics(self.server)
        self.assertGreater(float(values["etcd_debugging_mvcc_db_total_size_in_bytes"]), 0)
        for name in ("put_total", "delete_total", "range_total", "txn_total"):
            self.assertEqual(values["etcd_debugging_mvcc_" + name], values["etcd_mvcc_" + name])

    @unittest.skipUnless("3.4" in oracle_server.programs(), "no etcd 3.4 here")
    def test_every_metric_of_3_4_is_there(self):
        etcd = oracle_server.Etcd(oracle_server.programs()["3.4"]).start()
        self.addCleanup(etcd.close)
        ask(self.server, "/v3/kv/put", {"key": K})
        theirs, ours = ({x.split("{")[0] for x in metrics(s)} for s in (etcd, self.server))
        self.assertEqual({name for name in theirs - ours if not name.startswith("go_")}, set())

    def test_a_client_of_v2_is_logged_once(self):
        for _ in range(2):
            self.assertEqual(ask(self.server, "/v2/keys/a", method="GET").status, 404)
        self.assertEqual(self.server.log_text().count("asked for the v2 API"), 1)


class Operators(Case):
    def test_the_log_level_changes_while_authentication_is_off(self):
        m, = self.cluster(1, ["--bcrypt-cost=4", "--warning-unary-request-duration=1h"])

        def set_level(level):
            return ask(m.server, "/config/local/log", {"Level": level}, method="PUT").status
        self.assertEqual([set_level(x) for x in ("LOUD", 5, "DEBUG")], [400, 400, 204])
        self.ctl(m, "user", "add", "root:secret")
        self.ctl(m, "auth", "enable")
        self.assertIn("request stats", m.server.log_text())
        self.assertEqual(set_level("ERROR"), 403)

    def test_a_unit_with_old_defaults_and_repeated_variables(self):
        variables = {"LOGGER": "capnslog", "DISCOVERY_FALLBACK": "proxy", "LOG_OUTPUT": "default",
                     "V2_DEPRECATION": "not-yet", "CA_FILE": "/nonexistent", "NAME": "a",
                     "PRE_VOTE": "1", "GRPC_KEEPALIVE_TIMEOUT": "60s", "DATA_DIR": "",
                     "CORS": "http://b:1,http://a:1", "EXPERIMENTAL_MAX_LEARNERS": "2"}
        server = Server(["--next-cluster-version-compatible", "--name=a", "--pre-vote",
                         "--grpc-keepalive-timeout=1m", "--cors=http://a:1,http://b:1",
                         "--max-learners=2", "--log-outputs=stderr", "--auto-compaction-mode="],
                        environment={"ETCD_" + k: v for k, v in variables.items()})
        self.addCleanup(server.close)
        self.assertIn("Use '--logger=zap'", server.start().log_text())
        self.assertNotIn("trusted-ca-file", server.log_text())

    def test_v2_discovery_is_refused_for_a_new_member_only(self):
        server = self.member("m").server
        flag = "--discovery=http://127.0.0.1:1/token"
        done = run("pintle", *server.command()[1:], flag)
        self.assertEqual(done.returncode, 1)
        self.assertIn("--discovery is not supported", done.stderr)
        server.start().stop()
        server.flags.append(flag)
        server.start()

    def test_addresses_that_nobody_can_reach_are_refused(self):
        for url in ("http://fd00::2:2379", "http://${IP}:2379", "http://[a]:1", "http://a b:1"):
            done = run("pintle", "--advertise-client-urls", url, "--heartbeat-interval=0")
            self.assertEqual(done.returncode, 2, url)

    def test_a_backup_job_of_etcdctl_3_4(self):
        m, = self.cluster(1)
        self.ctl(m, "put", "k", "v")
        path, at = os.path.join(self.dir, "backup.db"), m.server.endpoint
        for variable, code in (("127.0.0.1:1", 1), (at, 0)):
            done = run("pintlectl", "--endpoints", at, "snapshot", "save", path,
                       ETCDCTL_ENDPOINTS=variable)
            self.assertEqual(done.returncode, code, done.stderr)
        status = run("pintlectl", "--endpoints", at, "-w", "json", "snapshot", "status", path)
        self.assertEqual(json.loads(status.stdout)["revision"], 2)
        restored = self.member("restored")
        for words, code in ((["snapshot", "restore", path], 0), (["snapshot", "restore", path], 1),
                            (["defrag"], 0)):
            done = run("pintlectl", *words, "--data-dir", restored.server.data_dir)
            self.assertEqual(done.returncode, code, done.stderr)
        restored.server.start()
        self.assertEqual(self.ctl(restored, "get", "k"), "k\nv\n")
        os.truncate(path, 5000)
        self.assertEqual(run("pintlectl", "snapshot", "status", path).returncode, 1)

    def test_a_command_that_does_nothing_does_not_succeed(self):
        for words, advice in (("pintleutl snapshot save x", "pintlectl snapshot save"),
                              ("pintlectl snapshot verify x", "unknown command"),
                              ("pintlectl cluster-health", "endpoint health")):
            done = run(*words.split())
            self.assertEqual(done.returncode, 1)
            self.assertIn(advice, done.stderr)


if __name__ == "__main__":
    unittest.main()
