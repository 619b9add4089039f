"""Nodes, services, events and the other kinds that most clusters have."""
from dev.dictionary.chance import Chance, Object
from dev.dictionary.encoding import install, manage, set_status
from dev.dictionary.workloads import CONTROLLERS

NODE_CONDITIONS = [
    ("MemoryPressure", "False", "KubeletHasSufficientMemory",
     "kubelet has sufficient memory available"),
    ("DiskPressure", "False", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
    ("PIDPressure", "False", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
    ("Ready", "True", "KubeletReady", "kubelet is posting ready status")]
# The reporter, the kind of the subject, the reason and the message.
EVENTS = [
    ("default-scheduler", "Pod", "Scheduled", "Successfully assigned {namespace}/{pod} to {name}"),
    ("default-scheduler", "Pod", "FailedScheduling",
     "0/{n} nodes are available: {n} Insufficient cpu, {n} node(s) had untolerated taint(s). "
     "preemption: 0/{n} nodes are available: {n} Preemption is not helpful for scheduling."),
    ("kubelet", "Pod", "Pulling", 'Pulling image "{image}"'),
    ("kubelet", "Pod", "Pulled", 'Successfully pulled image "{image}" in {n}ms ({n}ms including '
                                 "waiting). Image size: {n} bytes."),
    ("kubelet", "Pod", "Pulled", 'Container image "{image}" already present on machine'),
    ("kubelet", "Pod", "Created", "Created container: {name}"),
    ("kubelet", "Pod", "Started", "Started container {name}"),
    ("kubelet", "Pod", "Killing", "Stopping container {name}"),
    ("kubelet", "Pod", "BackOff", "Back-off restarting failed container {name} in pod {pod}"),
    ("kubelet", "Pod", "Unhealthy", 'Readiness probe failed: Get "http://{address}/": dial tcp '
                                    "{address}: connect: connection refused"),
    ("kubelet", "Pod", "FailedMount", 'MountVolume.SetUp failed for volume "{name}" : not found'),
    ("replicaset-controller", "ReplicaSet", "SuccessfulCreate", "Created pod: {pod}"),
    ("replicaset-controller", "ReplicaSet", "SuccessfulDelete", "Deleted pod: {pod}"),
    ("daemonset-controller", "DaemonSet", "SuccessfulCreate", "Created pod: {pod}"),
    ("deployment-controller", "Deployment", "ScalingReplicaSet",
     "Scaled up replica set {pod} from {n} to {n}"),
    ("deployment-controller", "Deployment", "ScalingReplicaSet",
     "Scaled down replica set {pod} from {n} to {n}"),
    ("statefulset-controller", "StatefulSet", "SuccessfulCreate",
     "create Pod {name}-0 in StatefulSet {name} successful"),
    ("job-controller", "Job", "Completed", "Job completed"),
    ("node-controller", "Node", "RegisteredNode",
     "Node {name} event: Registered Node {name} in Controller")]
WARNINGS = ("FailedScheduling", "BackOff", "Unhealthy", "FailedMount")
RESOURCES = {
    "": "configmaps endpoints events namespaces nodes persistentvolumeclaims persistentvolumes "
        "pods secrets serviceaccounts services",
    "apps": "daemonsets deployments replicasets statefulsets", "batch": "cronjobs jobs",
    "coordination.k8s.io": "leases", "discovery.k8s.io": "endpointslices",
    "networking.k8s.io": "ingresses networkpolicies", "authentication.k8s.io": "tokenreviews",
    "authorization.k8s.io": "subjectaccessreviews", "storage.k8s.io": "storageclasses",
    "apiextensions.k8s.io": "customresourcedefinitions"}
RBAC = "rbac.authorization.k8s.io"


def named(c: Chance, api_version: str, kind: str, **fields: object) -> Object:
    name = c.name()
    return {"apiVersion": api_version, "kind": kind, **fields,
            "metadata": c.metadata(name, c.namespace(), labels=c.labels(name))}


def pod_reference(c: Chance, name: str, namespace: str) -> Object:
    return {"kind": "Pod", "namespace": namespace, "name": f"{name}-{c.suffix()}", "uid": c.uid()}


def node(c: Chance) -> Object:
    name, network = c.name(), c.address().rpartition(".")[0] + ".0/24"
    labels = {f"{prefix}kubernetes.io/{key}": value for prefix in ("beta.", "")
              for key, value in (("arch", "amd64"), ("os", "linux"))}
    labels |= {"kubernetes.io/hostname": name, **c.some(0.6, {
        "topology.kubernetes.io/zone": c.name(), "topology.kubernetes.io/region": c.word(),
        "node.kubernetes.io/instance-type": c.word()})}
    amounts = {"cpu": str(2 ** c.randint(1, 6)), "ephemeral-storage": f"{c.randrange(10**9)}Ki",
               "hugepages-1Gi": "0", "hugepages-2Mi": "0", "memory": f"{c.randrange(10**8)}Ki",
               "pods": "110"}
    value = manage(c, {"apiVersion": "v1", "kind": "Node", "metadata": c.metadata(
        name, labels=labels,
        annotations={"volumes.kubernetes.io/controller-managed-attach-detach": "true"})}, "kubelet")
    value["metadata"]["annotations"]["node.alpha.kubernetes.io/ttl"] = "0"
    value["spec"] = {"podCIDR": network, "podCIDRs": [network], **c.some(0.3, {
        "taints": [{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]})}
    manage(c, value, CONTROLLERS, {"spec": value["spec"], "metadata": {
        "annotations": {"node.alpha.kubernetes.io/ttl": "0"}}})
    status: Object = {
        "conditions": [dict(zip(("type", "status", "reason", "message"), condition),
                            lastHeartbeatTime=c.time(), lastTransitionTime=c.time())
                       for condition in NODE_CONDITIONS],
        "images": [{"names": [f"{image.partition(':')[0]}@sha256:{c.digest()}", image],
                    "sizeBytes": c.randrange(10**9)} for image in c.several(6, c.image)]}
    set_status(c, value, "kubelet", status)
    features = {"recursiveReadOnlyMounts": True, "userNamespaces": True}
    status |= {
        "capacity": amounts, "allocatable": amounts,
        "addresses": [{"type": "InternalIP", "address": c.address()},
                      {"type": "Hostname", "address": name}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
        "nodeInfo": {"machineID": c.digest()[:32], "systemUUID": c.uid(), "bootID": c.uid(),
                     "kernelVersion": f"6.{c.version()}-generic", "osImage": c.choice([
                         "Ubuntu 24.04 LTS", "Debian GNU/Linux 13 (trixie)"]),
                     "containerRuntimeVersion": f"containerd://{c.version()}",
                     "kubeletVersion": f"v1.{c.randint(33, 45)}.{c.randrange(9)}",
                     "operatingSystem": "linux", "architecture": c.choice(["amd64", "arm64"])},
        "runtimeHandlers": [{"name": each, "features": features} for each in ("", "runc")],
        "features": {"supplementalGroupsPolicy": True}}
    return value


def lease(c: Chance) -> Object:
    name = c.name()
    value: Object = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease"}
    if c.often(0.7):
        owner = {"apiVersion": "v1", "kind": "Node", "name": name, "uid": c.uid()}
        return manage(c, value | {
            "metadata": c.metadata(name, "kube-node-lease", ownerReferences=[owner]),
            "spec": {"holderIdentity": name, "leaseDurationSeconds": 40,
                     "renewTime": c.micro_time()}}, "kubelet")
    manager = c.choice([CONTROLLERS, "kube-scheduler", "kube-apiserver", "manager"])
    return manage(c, value | {"metadata": c.metadata(manager, c.namespace()), "spec": {
        "holderIdentity": f"{name}_{c.uid()}", "leaseDurationSeconds": 15,
        "acquireTime": c.micro_time(), "renewTime": c.micro_time(),
        "leaseTransitions": c.randrange(9)}}, manager)


def event(c: Chance) -> Object:
    reporter, kind, reason, message = c.choice(EVENTS)
    name, namespace, host, when = c.name(), c.namespace(), c.name(), c.time()
    subject = pod_reference(c, f"{name}-{c.suffix(10)}", namespace) | {
        "kind": kind, "resourceVersion": str(c.randrange(10**7)),
        "apiVersion": {"Pod": "v1", "Node": "v1", "Job": "batch/v1"}.get(kind, "apps/v1")}
    value: Object = {
        "apiVersion": "v1", "kind": "Event", "involvedObject": subject, "reason": reason,
        "metadata": c.metadata(f"{subject['name']}.18{c.digest()[:14]}", namespace),
        "message": message.format(name=name, namespace=namespace, pod=subject["name"],
                                  image=c.image(), address=c.address(), n=c.randrange(99)),
        "type": "Warning" if reason in WARNINGS else "Normal", "reportingComponent": reporter}
    if reporter == "default-scheduler" and c.often():
        value |= {"eventTime": c.micro_time(), "action": "Binding",
                  "reportingInstance": f"{reporter}-{host}"}
        fields = "action eventTime note reason regarding reportingController reportingInstance type"
        manage(c, value, "kube-scheduler")["metadata"]["managedFields"][0].update(
            apiVersion="events.k8s.io/v1", fieldsV1={f"f:{key}": {} for key in fields.split()})
        return value
    value |= {"source": {"component": reporter}, "firstTimestamp": when, "lastTimestamp": when,
              "count": 1}
    if reporter == "kubelet":
        subject["fieldPath"] = f"spec.containers{{{name}}}"
        value |= {"source": {"component": reporter, "host": host}, "reportingInstance": host}
    managers = {"kubelet": "kubelet", "default-scheduler": "kube-scheduler"}
    return manage(c, value, managers.get(reporter, CONTROLLERS))


def ports(c: Chance) -> list[Object]:
    return c.several(2, lambda: {"name": c.choice(["http", "https", "metrics", "grpc", c.word()]),
                                 "protocol": "TCP", "port": c.port()})


def service(c: Chance) -> Object:
    value = install(c, named(c, "v1", "Service", spec={
        "ports": [port | {"targetPort": c.choice([port["name"], c.port()])} for port in ports(c)],
        "selector": c.labels(c.name()), "sessionAffinity": "None",
        "type": c.choices(["ClusterIP", "NodePort", "LoadBalancer"], [6, 1, 1])[0],
        "internalTrafficPolicy": "Cluster"}))
    address = c.choice([c.address(), c.address(), "None"])
    value["spec"] |= {"clusterIP": address, "clusterIPs": [address], "ipFamilies": ["IPv4"],
                      "ipFamilyPolicy": "SingleStack"}
    return value


def endpoints(c: Chance) -> Object:
    value = named(c, "v1", "Endpoints")
    metadata = value["metadata"]
    metadata["labels"]["endpoints.kubernetes.io/managed-by"] = "endpoint-controller"
    metadata["annotations"] = {"endpoints.kubernetes.io/last-change-trigger-time": c.time()}
    owner = f"{metadata['name']}-{c.suffix(10)}"
    value["subsets"] = [{"ports": ports(c), **{key: c.several(3, lambda: {
        "ip": c.address(), "nodeName": c.name(),
        "targetRef": pod_reference(c, owner, metadata["namespace"])})
        for key in ("addresses", "notReadyAddresses")[:c.randint(1, 2)]}}]
    return manage(c, value, CONTROLLERS)


def endpoint_slice(c: Chance) -> Object:
    name, namespace = c.name(), c.namespace()
    owner = f"{name}-{c.suffix(10)}"

    def endpoint() -> Object:
        ready = c.often(0.7)
        return {"addresses": [c.address()], "targetRef": pod_reference(c, owner, namespace),
                "conditions": {"ready": ready, "serving": ready,
                               "terminating": not ready and c.often()},
                "nodeName": c.name(), **c.some(0.5, {"zone": c.name()})}

    return manage(c, {
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "endpoints": c.several(4, endpoint), "ports": ports(c), "metadata": c.metadata(
            f"{name}-{c.suffix()}", namespace, generateName=f"{name}-", generation=c.randrange(30),
            ownerReferences=c.owner("v1", "Service", name),
            annotations={"endpoints.kubernetes.io/last-change-trigger-time": c.time()},
            labels=c.labels(name) | c.some(0.2, {"service.kubernetes.io/headless": ""}) | {
                "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io",
                "kubernetes.io/service-name": name})}, CONTROLLERS)


def role(c: Chance) -> Object:
    def rule() -> Object:
        group = c.choice(list(RESOURCES))
        return {"apiGroups": [group],
                "resources": [each for each in RESOURCES[group].split() if c.often(0.6)] or ["*"],
                "verbs": c.choice(["get list watch", "create patch", "get update",
                                   "create delete get list patch update watch"]).split()}

    return install(c, named(c, f"{RBAC}/v1", c.choice(["Role", "ClusterRole"]),
                            rules=c.several(5, rule)))


def role_binding(c: Chance) -> Object:
    kind = c.choice(["Role", "ClusterRole"])
    return install(c, named(
        c, f"{RBAC}/v1", f"{kind}Binding",
        roleRef={"apiGroup": RBAC, "kind": kind, "name": c.name()},
        subjects=[{"kind": "ServiceAccount", "name": c.name(), "namespace": c.namespace()}]))


def settings(c: Chance) -> Object:
    """A ConfigMap, a Secret or a ServiceAccount."""
    certificate = "\n".join(["-----BEGIN CERTIFICATE-----", *(c.base64(48) for _ in range(4)),
                             "-----END CERTIFICATE-----\n"])
    lines = "".join(c.several(9, lambda: f"{'  ' * c.randrange(3)}{c.word()}: {c.name()}\n"))
    return install(c, c.choice([
        named(c, "v1", "ConfigMap", data={"ca.crt": certificate}),
        named(c, "v1", "ConfigMap", data={"config.yaml": lines}),
        named(c, "v1", "Secret", type="Opaque", data={"password": c.base64(24)}),
        named(c, "v1", "Secret", type="kubernetes.io/tls",
              data={"tls.crt": c.base64(60), "tls.key": c.base64(60)}),
        named(c, "v1", "ServiceAccount", **c.some(0.5, {"automountServiceAccountToken": False}))]))


def claim(c: Chance) -> Object:
    size, driver = {"storage": f"{c.randint(1, 100)}Gi"}, f"{c.word()}.csi.{c.word()}.io"
    value = named(c, "v1", "PersistentVolumeClaim", spec={
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": size},
        "volumeName": f"pvc-{c.uid()}", "storageClassName": c.word(), "volumeMode": "Filesystem"})
    value["metadata"] |= {"finalizers": ["kubernetes.io/pvc-protection"], "annotations": {
        "pv.kubernetes.io/bind-completed": "yes", "pv.kubernetes.io/bound-by-controller": "yes",
        "volume.beta.kubernetes.io/storage-provisioner": driver,
        "volume.kubernetes.io/storage-provisioner": driver,
        "volume.kubernetes.io/selected-node": c.name()}}
    return set_status(c, manage(c, value, CONTROLLERS), CONTROLLERS,
                      {"phase": "Bound", "accessModes": ["ReadWriteOnce"], "capacity": size})
