// Uses the server in KUBECONFIG through the JavaScript client. Run by tests/kube/clients/test_libraries.py.
import assert from "node:assert/strict";
import * as k8s from "@kubernetes/client-node";

const config = new k8s.KubeConfig();
config.loadFromFile(process.env.KUBECONFIG);
const core = config.makeApiClient(k8s.CoreV1Api);
const namespace = "javascript";
const name = "colours";
await core.createNamespace({ body: { metadata: { name: namespace } } });

const body = { apiVersion: "v1", kind: "ConfigMap", metadata: { name, namespace } };
const created = await core.createNamespacedConfigMap({ namespace, body });
assert.ok(created.metadata.creationTimestamp.getTime() > 0);
await assert.rejects(core.createNamespacedConfigMap({ namespace, body }), { code: 409 });

const events = [];
const path = `/api/v1/namespaces/${namespace}/configmaps`;
const informer = k8s.makeInformer(config, path, () => core.listNamespacedConfigMap({ namespace }));
for (const verb of ["add", "update", "delete"]) {
  informer.on(verb, (object) => events.push(`${verb} ${object.data?.sky ?? "empty"}`));
}
const deleted = new Promise((resolve, reject) => {
  informer.on("delete", resolve);
  informer.on("error", reject);
});
await informer.start();

const replacement = { name, namespace, body: { ...created, data: { sky: "blü" } } };
await core.replaceNamespacedConfigMap(replacement);
await assert.rejects(core.replaceNamespacedConfigMap(replacement), { code: 409 });
const patch = [{ op: "replace", path: "/data/sky", value: "grey" }];
await core.patchNamespacedConfigMap({ name, namespace, body: patch });

const objects = k8s.KubernetesObjectApi.makeApiClient(config);
const apply = (force) =>
  objects.patch({ ...body, data: { sky: "red" } }, undefined, undefined, "painter", force,
    k8s.PatchStrategy.ServerSideApply);
await assert.rejects(apply(false), { code: 409 });
assert.equal((await apply(true)).data.sky, "red");

await core.deleteNamespacedConfigMap({ name, namespace });
await assert.rejects(core.readNamespacedConfigMap({ name, namespace }), { code: 404 });
await deleted;
assert.deepEqual(events, ["add empty", "update blü", "update grey", "update red", "delete red"]);
process.exit(0);
