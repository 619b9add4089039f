"""Records all that a real control plane writes to its store while it runs public manifests.

The manifests come from Go modules, and the store's dictionary must never be trained on them.
"""
import argparse
import base64
import contextlib
import json
import random
import time
from collections.abc import Iterator
from pathlib import Path

from compression.kubelets import Kubelets, Object, now
from kube.planes import SPLIT, STEP_S, Failure, Plane, output_of

History = list[tuple[bytes, bytes]]  # keys and values; a deletion has an empty value
MODULES = {
    "argo": "github.com/argoproj/argo-cd/v3@v3.1.0",
    "nginx": "k8s.io/ingress-nginx@v0.0.0-20240708192948-52c50467d67d",
    "metallb": "go.universe.tf/metallb@v0.15.2",
    "metrics": "k8s.io/kube-state-metrics/v2@v2.16.0",
}
CHART = "{nginx}/charts/ingress-nginx --set=controller.admissionWebhooks.enabled=false"
INSTALLATION = [
    "kubectl apply -f {metallb}/config/manifests/metallb-frr.yaml",
    "kubectl apply -k {metrics}/examples/standard",
    "kubectl create namespace argocd",
    "kubectl apply -n argocd --server-side -f {argo}/manifests/ha/install.yaml",
    "kubectl apply -n argocd --validate=false -f {argo}/docs/operator-manual/project.yaml",
    "kubectl create -n argocd configmap dashboard --from-file={argo}/examples/dashboard.json",
    "kubectl create namespace team-gitops",
    "kubectl apply -n team-gitops -f {argo}/manifests/namespace-install.yaml",
    "kubectl create namespace ingress-nginx",
    "kubectl apply -k {nginx}/deploy/prometheus",
    "kubectl apply -k {nginx}/deploy/grafana",
    "kubectl apply -f {nginx}/docs/examples/http-svc.yaml",
    *(f"helm install {name} {CHART} -n edge-{name} --create-namespace "
      f"--set=controller.ingressClassResource.name={name}"
      for name in ("public", "partners", "office")),
]
NODES, REPLICAS = 20, 3
# Each rollout stands for ten seconds, in which every node renews its lease once.
ROLLOUTS = 30
POLL_S = 0.2


def install(plane: Plane, upstream: Path) -> None:
    folders = {name: json.loads(output_of(["go", "mod", "download", "-C", plane.dir, "-json",
                                           module]))["Dir"] for name, module in MODULES.items()}
    for line in INSTALLATION:
        program, *words = (word.format(**folders) for word in line.split())
        output_of(["env", f"HOME={plane.dir}", upstream / program, *words,
                   f"--kubeconfig={plane.write_kubeconfig()}"])


def await_rollout(plane: Plane, kubelets: Kubelets, path: str) -> None:
    def is_done(deployment: Object) -> bool:
        status = deployment["status"]
        counts = {status.get(name) for name in ("replicas", "updatedReplicas", "availableReplicas")}
        return (status.get("observedGeneration") == deployment["metadata"]["generation"]
                and counts == {deployment["spec"]["replicas"]})

    deadline = time.monotonic() + STEP_S
    while not is_done(plane.request("GET", path)):
        kubelets.check()
        if time.monotonic() > deadline:
            raise Failure(f"the rollout of {path} does not end")
        time.sleep(POLL_S)


def roll_out(plane: Plane, kubelets: Kubelets) -> None:
    paths = ["/apis/apps/v1/namespaces/{namespace}/deployments/{name}".format(**each["metadata"])
             for each in plane.request("GET", "/apis/apps/v1/deployments")["items"]]
    for path in paths:
        plane.request("PATCH", f"{path}/scale?fieldManager=kubectl",
                      {"spec": {"replicas": REPLICAS}})
    for path in paths:
        await_rollout(plane, kubelets, path)
    for path in random.Random(1).choices(sorted(paths), k=ROLLOUTS):
        notes = {"kubectl.kubernetes.io/restartedAt": now(".%f")}
        plane.request("PATCH", f"{path}?fieldManager=kubectl-rollout",
                      {"spec": {"template": {"metadata": {"annotations": notes}}}})
        kubelets.renew_leases()
        await_rollout(plane, kubelets, path)
    kubelets.report_nodes()
    kubelets.check()


def changes(plane: Plane) -> Iterator[Object]:
    """Each change of the store from its first revision to its present one, as JSON."""
    everything = {"key": "AA==", "range_end": "AA=="}
    with contextlib.closing(plane.connect_to_store()) as store:
        store.request("POST", "/v3/watch",
                      json.dumps({"create_request": everything | {"start_revision": 1}}))
        results = (json.loads(line)["result"] for line in store.getresponse())
        last = int(next(results)["header"]["revision"])
        for result in results:
            for event in result["events"]:
                yield {"key": event["kv"]["key"], "value": event["kv"].get("value", "")}
                if int(event["kv"]["mod_revision"]) == last:
                    return
    raise Failure("the watch of the store has ended early")


def record(subject: str, arguments: argparse.Namespace, path: Path) -> None:
    """Secrets are encrypted as each server does by default: in Pintle's history only."""
    with Plane(subject, arguments, ["--allow-privileged"], encrypts=subject == SPLIT) as plane:
        plane.start_control(controllers=True)
        kubelets = Kubelets(plane, NODES)
        install(plane, arguments.kube_apiserver.parent)
        roll_out(plane, kubelets)
        path.parent.mkdir(parents=True, exist_ok=True)
        with open(path.with_suffix(".part"), "w", encoding="ascii") as file:
            file.writelines(json.dumps(change) + "\n" for change in changes(plane))
    path.with_suffix(".part").rename(path)


def read(path: Path) -> History:
    with open(path, "rb") as file:
        return [(base64.b64decode(change["key"]), base64.b64decode(change["value"]))
                for change in map(json.loads, file)]
