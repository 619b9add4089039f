"""Audit events have all of their fields, whatever form of reply the client asks for."""
import json
import pathlib
import unittest
import uuid

from rigs.harness import ON_UPSTREAM, Client, Plane, wait_for

DEFAULT = "/api/v1/namespaces/default"
MAPS = f"{DEFAULT}/configmaps"
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
PROTOBUF = "application/vnd.kubernetes.protobuf"
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
METADATA = f"{PROTOBUF};as=PartialObjectMetadata;v=v1;g=meta.k8s.io"
POLICY = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"],
          "omitManagedFields": True, "rules": [
              {"level": "Metadata", "resources": [{"resources": ["secrets"]}]},
              {"level": "Request", "resources": [{"resources": ["serviceaccounts"]}]},
              {"level": "Metadata", "namespaces": ["large"], "verbs": ["create"]},
              {"level": "RequestResponse", "users": ["admin", "alice", "bob"]}]}


class Audit(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        plane = cls.enterClassContext(Plane(serve=False))
        cls.log, policy = pathlib.Path(plane.dir, "audit.log"), pathlib.Path(plane.dir, "policy")
        policy.write_text(json.dumps(POLICY))
        _, cls.api = plane.start_apiserver(
            [f"--audit-policy-file={policy}", f"--audit-log-path={cls.log}"])

    def event(self, method, path, body=None, headers=(), client=None, stage="ResponseComplete"):
        name, start = str(uuid.uuid4()), self.log.stat().st_size
        with (client or self.api).open(method, path, body,
                                       {"Audit-ID": name, **dict(headers)}) as response:
            response.read()

        def logged():
            lines = self.log.read_bytes()[start:].split(b"\n")[:-1]
            events = [json.loads(line) for line in lines if name.encode() in line]
            return [event for event in events if event["stage"] == stage]
        return wait_for(logged, "the event")[0]

    def test_every_field_of_an_update(self):
        made = self.api.ok("POST", MAPS, {"metadata": {"name": "whole"}, "data": {"k": "v"}})
        del made["metadata"]["managedFields"]
        event = self.event("PUT", f"{MAPS}/whole?pretty=1", made, {
            "User-Agent": "a" * 2000, "X-Forwarded-For": "192.0.2.1"})
        for name in "auditID", "requestReceivedTimestamp", "stageTimestamp":
            self.assertTrue(event.pop(name))
        self.assertEqual(event.pop("annotations")["authorization.k8s.io/decision"], "allow")
        self.assertEqual(event, {
            "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "RequestResponse",
            "stage": "ResponseComplete", "requestURI": f"{MAPS}/whole?pretty=1", "verb": "update",
            "user": {"username": "admin", "uid": "u-admin",
                     "groups": ["system:masters", "system:authenticated"]},
            "sourceIPs": ["192.0.2.1", "127.0.0.1"], "userAgent": "a" * 1024 + "...TRUNCATED",
            "objectRef": {"resource": "configmaps", "namespace": "default", "name": "whole",
                          "uid": made["metadata"]["uid"], "apiVersion": "v1",
                          "resourceVersion": made["metadata"]["resourceVersion"]},
            "responseStatus": {"metadata": {}, "code": 200},
            "requestObject": made, "responseObject": made})

    def test_an_object_is_logged_with_its_defaults_and_a_patch_as_it_came(self):
        event = self.event("POST", f"{DEFAULT}/endpoints", {"metadata": {"name": "e"}, "subsets": [
            {"addresses": [{"ip": "192.0.2.1"}], "ports": [{"port": 1}]}]})
        self.assertEqual(event["requestObject"]["subsets"][0]["ports"][0]["protocol"], "TCP")
        self.assertEqual(event["annotations"]["k8s.io/deprecated"], "true")
        patch = {"metadata": {"managedFields": [{}]}}
        self.assertEqual(self.event("PATCH", f"{DEFAULT}/endpoints/e", patch)["requestObject"],
                         patch)

    def test_a_stream_that_is_refused_has_the_stage_of_its_start(self):
        for path in f"{MAPS}?watch=1", f"{DEFAULT}/pods/p/log":
            event = self.event("GET", path, client=Client(self.api.port, "alice-token"),
                               stage="ResponseStarted")
            self.assertEqual(event["responseStatus"]["code"], 403)

    def test_the_lower_levels_have_the_status_and_no_reply(self):
        event = self.event("POST", f"{DEFAULT}/secrets", {"metadata": {"name": "s"}})
        self.assertEqual((event["objectRef"]["name"], "requestObject" in event), ("s", False))
        uid = self.api.ok("GET", f"{DEFAULT}/secrets/s")["metadata"]["uid"]
        self.assertEqual(self.event("DELETE", f"{DEFAULT}/secrets/s")["responseStatus"], {
            "metadata": {}, "status": "Success", "code": 200,
            "details": {"name": "s", "kind": "secrets", "uid": uid}})
        status = self.event("GET", f"{DEFAULT}/secrets/s")["responseStatus"]
        self.assertEqual((status["reason"], status["code"]), ("NotFound", 404))
        event = self.event("POST", f"{DEFAULT}/serviceaccounts", {"metadata": {"name": "a"}})
        self.assertEqual(("requestObject" in event, "responseObject" in event), (True, False))

    def test_the_reply_is_logged_in_any_encoding_and_size(self):
        self.api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": "large"}})
        maps = "/api/v1/namespaces/large/configmaps"
        for name in "abc":
            self.api.ok("POST", maps, {"metadata": {"name": name, "labels": {"n": name}},
                                       "data": {"k": name * 700_000}})
        for query, names in ("", "abc"), ("?limit=2", "ab"), ("?labelSelector=n%3Db", "b"), (
                "?labelSelector=n%3Dx", ""):
            for headers in ({"Accept": PROTOBUF}, {"Accept": "application/yaml"},
                            {"Accept-Encoding": "gzip"}, {"User-Agent": "curl"}):
                with self.subTest(query=query, **headers):
                    reply = self.event("GET", maps + query, None, headers)["responseObject"]
                    self.assertEqual(reply["kind"], "ConfigMapList")
                    self.assertEqual("continue" in reply["metadata"], names == "ab")
                    self.assertTrue([item["data"]["k"] for item in reply["items"]]
                                    == [name * 700_000 for name in names])
        reply = self.event("DELETE", f"{maps}?dryRun=All", None, {"Accept": PROTOBUF})
        self.assertEqual(len(reply["responseObject"]["items"]), 3)

        for name in "defgh":
            self.api.ok("POST", maps, {"metadata": {"name": name}, "data": {"k": name * 700_000}})
        event = self.event("GET", maps, None, {"Accept": PROTOBUF})
        self.assertEqual((len(event["responseObject"]["items"]),
                          event["annotations"].get("audit.k8s.io/truncated")),
                         (8, None) if ON_UPSTREAM else (6, "true"))

    def test_the_event_shows_no_more_than_the_client_has_seen(self):
        self.api.ok("POST", MAPS, {"metadata": {"name": "shaped"}, "data": {"k": "hidden"}})
        for path, accept, kind in [(f"{MAPS}/shaped", METADATA, "PartialObjectMetadata"),
                                   (f"{MAPS}/shaped", TABLE, "Table"), (MAPS, TABLE, "Table")]:
            reply = self.event("GET", path, None, {"Accept": accept})["responseObject"]
            self.assertEqual(reply["kind"], kind)
            self.assertRegex(json.dumps(reply), "shaped")
            self.assertNotRegex(json.dumps(reply), "hidden|managedFields")

    def test_impersonation_names_its_constraint(self):
        self.api.ok("POST", f"{RBAC}/clusterroles", {"metadata": {"name": "as"}, "rules": [
            {"verbs": ["impersonate"], "apiGroups": [""], "resources": ["users"]}]})
        self.api.ok("POST", f"{RBAC}/clusterrolebindings", {
            "metadata": {"name": "as"}, "roleRef": {"kind": "ClusterRole", "name": "as"},
            "subjects": [{"kind": "User", "name": "bob"}]})
        for user, constraint in [("kim", "user-info"), ("system:node:n", "arbitrary-node"),
                                 ("system:serviceaccount:a:b", "serviceaccount")]:
            event = self.event("GET", MAPS, None, {"Impersonate-User": user})
            self.assertEqual(event["impersonatedUser"]["username"], user)
            self.assertEqual(event["authenticationMetadata"],
                             {"impersonationConstraint": f"impersonate:{constraint}"})

        def by_bob():
            event = self.event("GET", MAPS, None, {"Impersonate-User": "kim"},
                               Client(self.api.port, "bob-token"))
            return "impersonatedUser" in event and event
        self.assertNotIn("authenticationMetadata", wait_for(by_bob))
        self.assertEqual(
            self.api.call("GET", MAPS, None, {"Impersonate-Uid": "1", "Impersonate-Group": "g"})[1]
            ["message"], 'requested &user.DefaultInfo{Name:"", UID:"1", Groups:[]string{"g"}, '
            "Extra:map[string][]string(nil)} without impersonating a user name")

    def test_up_to_50_failures_of_policies_are_listed(self):
        self.api.ok("POST", f"{ADMISSION}/validatingadmissionpolicies", {
            "metadata": {"name": "p"}, "spec": {
                "validations": [{"expression": f"{n} < 0"} for n in range(60)],
                "matchConstraints": {"resourceRules": [{
                    "apiGroups": [""], "apiVersions": ["*"], "operations": ["CREATE"],
                    "resources": ["limitranges"]}]}}})
        self.api.ok("POST", f"{ADMISSION}/validatingadmissionpolicybindings", {
            "metadata": {"name": "p"}, "spec": {"policyName": "p", "validationActions": ["Audit"]}})
        failures = wait_for(lambda: self.event(
            "POST", f"{DEFAULT}/limitranges?dryRun=All", {"metadata": {"name": "l"}})["annotations"]
            .get("validation.policy.admission.k8s.io/validation_failure"))
        self.assertEqual([f["expressionIndex"] for f in json.loads(failures)], list(range(50)))


if __name__ == "__main__":
    unittest.main()
