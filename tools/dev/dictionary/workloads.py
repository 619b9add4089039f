"""Pods in each stage of their life, and the controllers that own them."""
from dev.dictionary.chance import Chance, Object
from dev.dictionary.encoding import install, manage, set_status

CONTROLLERS = "kube-controller-manager"
TOKEN_PATH = "/var/run/secrets/kubernetes.io/serviceaccount"
TOKEN_SOURCES = [
    {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
    {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
    {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": {
        "apiVersion": "v1", "fieldPath": "metadata.namespace"}}]}}]
TAINTS = ["not-ready", "unreachable", "disk-pressure", "memory-pressure", "pid-pressure",
          "unschedulable", "network-unavailable"]


def variable(c: Chance) -> Object:
    name = c.name().upper().replace("-", "_")
    own_name, path = c.choice([
        ("POD_NAME", "metadata.name"), ("POD_NAMESPACE", "metadata.namespace"),
        ("POD_IP", "status.podIP"), ("NODE_NAME", "spec.nodeName")])
    reference = {"name": c.name(), "key": c.word(), **c.some(0.5, {"optional": True})}
    options: list[Object] = [
        {"name": name, "value": c.choice([c.word(), "true", "false", c.path(), str(c.port())])},
        {"name": name, "value": f"http://{c.name()}.{c.namespace()}.svc.cluster.local:{c.port()}"},
        {"name": own_name, "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": path}}},
        {"name": name, "valueFrom": {"secretKeyRef": reference}},
        {"name": name, "valueFrom": {"configMapKeyRef": reference}},
        {"name": name, "valueFrom": {"resourceFieldRef": {
            "resource": c.choice(["limits.cpu", "limits.memory"]), "divisor": "0"}}}]
    return c.choices(options, [8, 2, 4, 2, 3, 1])[0]


def probe(c: Chance) -> Object:
    port = c.choice([c.port(), "http", "metrics"])
    path = c.choice(["/healthz", "/readyz", "/livez", "/health", "/ready", "/"])
    actions: list[Object] = [
        {"httpGet": {"path": path, "port": port, "scheme": c.choice(["HTTP", "HTTP", "HTTPS"])}},
        {"tcpSocket": {"port": port}}, {"grpc": {"port": c.port(), "service": ""}},
        {"exec": {"command": ["/bin/sh", "-c", c.path()]}}]
    return c.choices(actions, [5, 1, 1, 1])[0] | {
        **c.some(0.6, {"initialDelaySeconds": c.choice([5, 10, 15, 30])}),
        "timeoutSeconds": c.choice([1, 1, 5]), "periodSeconds": c.choice([10, 10, 5, 30]),
        "successThreshold": 1, "failureThreshold": c.choice([3, 3, 5])}


def identity(c: Chance) -> Object:
    user = c.choice([1000, 1001, 65532, 65534])
    return c.some(0.6, {"runAsUser": user, "runAsGroup": user, "runAsNonRoot": True,
                        "seccompProfile": {"type": "RuntimeDefault"}})


def container(c: Chance, volumes: list[Object]) -> Object:
    def amounts() -> Object:
        return c.some(0.85, {"cpu": c.cpu(), "memory": c.memory()}) or {"ephemeral-storage": "1Gi"}

    restrictions = c.some(0.8, {
        "capabilities": {"drop": ["ALL"],
                         **c.some(0.2, {"add": ["NET_BIND_SERVICE", "NET_ADMIN"]})},
        "readOnlyRootFilesystem": True, "allowPrivilegeEscalation": False})
    mounts = [{"name": volume["name"], "mountPath": c.path(), **c.some(0.5, {"readOnly": True}),
               **c.some(0.1, {"subPath": c.word(), "mountPropagation": "HostToContainer"})}
              for volume in volumes]
    return {
        "name": c.name(), "image": c.image(), **({"volumeMounts": mounts} if mounts else {}),
        "resources": c.some(0.7, {"limits": amounts(), "requests": amounts()}),
        "terminationMessagePath": "/dev/termination-log",
        "terminationMessagePolicy": c.choice(["File", "File", "File", "FallbackToLogsOnError"]),
        "imagePullPolicy": c.choice(["IfNotPresent", "IfNotPresent", "Always"]),
        **c.some(0.65, {
            "args": c.several(4, lambda: f"--{c.name()}={c.choice([c.word(), c.path(), 'true'])}"),
            "env": c.several(5, lambda: variable(c)),
            "ports": c.several(2, lambda: {"containerPort": c.port(), "protocol": "TCP", **c.some(
                0.8, {"name": c.choice(["http", "https", "metrics", "grpc", c.word()])})}),
            "livenessProbe": probe(c), "readinessProbe": probe(c),
            "securityContext": restrictions | c.some(0.2, {"privileged": False})
            | (identity(c) if c.often() else {})}),
        **c.some(0.15, {
            "command": c.choice([["/bin/sh", "-c", c.path()], [c.path()]]), "workingDir": c.path(),
            "startupProbe": probe(c),
            "envFrom": [{c.choice(["configMapRef", "secretRef"]): {"name": c.name()}}],
            "lifecycle": {"preStop": {"exec": {"command": ["sleep", "5"]}}}})}


def volume(c: Chance) -> Object:
    items = c.some(0.3, {"items": [{"key": c.word(), "path": c.word()}], "optional": True})
    sources: list[Object] = [
        {"emptyDir": {}}, {"emptyDir": c.some(0.5, {"medium": "Memory", "sizeLimit": c.memory()})},
        {"configMap": {"name": c.name(), "defaultMode": 420, **items}},
        {"secret": {"secretName": c.name(), "defaultMode": 420, **items}},
        {"hostPath": {"path": c.path(), "type": c.choice(["", "Directory", "DirectoryOrCreate"])}},
        {"persistentVolumeClaim": {"claimName": c.name()}}]
    return {"name": c.name(), **c.choices(sources, [3, 1, 4, 3, 2, 1])[0]}


def placement(c: Chance, labels: Object) -> Object:
    topology = c.choice(["kubernetes.io/hostname", "topology.kubernetes.io/zone"])
    term = {"labelSelector": {"matchLabels": labels}, "topologyKey": topology}
    nodes = {"matchExpressions": [{"key": "kubernetes.io/arch", "operator": "In",
                                   "values": ["amd64", "arm64"]}]}
    return c.some(0.25, {
        "nodeSelector": {"kubernetes.io/os": "linux"},
        "affinity": c.choice([
            {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}},
            {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [
                {"weight": 100, "podAffinityTerm": term}]}},
            {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
                "nodeSelectorTerms": [nodes]}}}]),
        "tolerations": [c.choice([
            {"operator": "Exists"}, {"key": "CriticalAddonsOnly", "operator": "Exists"},
            {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}])],
    }) | c.some(0.1, {
        "topologySpreadConstraints": [term | {"maxSkew": 1, "whenUnsatisfiable": c.choice(
            ["ScheduleAnyway", "DoNotSchedule"])}], "hostNetwork": True, "hostPID": True,
        "priorityClassName": c.choice(["system-node-critical", "system-cluster-critical"])})


def template(c: Chance, labels: Object) -> Object:
    volumes = c.several(3, lambda: volume(c)) if c.often(0.7) else []
    account = c.name()
    spec = {
        "containers": [container(c, volumes) for _ in range(c.choice([1, 1, 1, 2]))],
        **({"volumes": volumes} if volumes else {}), "restartPolicy": "Always",
        "terminationGracePeriodSeconds": c.choice([30, 30, 10, 60]), "dnsPolicy": "ClusterFirst",
        **({"serviceAccountName": account, "serviceAccount": account} if c.often(0.8) else {}),
        "securityContext": identity(c) | c.some(0.5, {"fsGroup": 1000}) if c.often() else {},
        "schedulerName": "default-scheduler", **placement(c, labels),
        **c.some(0.2, {"initContainers": [container(c, volumes[:1])],
                       "automountServiceAccountToken": True,
                       "imagePullSecrets": [{"name": c.name()}]})}
    notes = c.some(0.2, {
        "kubectl.kubernetes.io/restartedAt": c.time(), "checksum/config": c.digest(),
        "kubectl.kubernetes.io/default-container": c.name(), "prometheus.io/scrape": "true",
        "prometheus.io/port": str(c.port())})
    return {"metadata": {"labels": labels, **({"annotations": notes} if notes else {})},
            "spec": spec}


# --- pods ---

def admit(c: Chance, spec: Object, is_daemon: bool) -> Object:
    """The spec after admission, whose additions have no manager."""
    name = f"kube-api-access-{c.suffix()}"
    mount = {"name": name, "readOnly": True, "mountPath": TOKEN_PATH}
    patience: Object = {} if is_daemon else {"tolerationSeconds": 300}
    tolerations = [{"key": f"node.kubernetes.io/{taint}", "operator": "Exists",
                    "effect": "NoExecute" if taint in TAINTS[:2] else "NoSchedule", **patience}
                   for taint in (TAINTS if is_daemon else TAINTS[:2])]
    return {"serviceAccountName": "default", "serviceAccount": "default"} | spec | {
        "volumes": [*spec.get("volumes", []),
                    {"name": name, "projected": {"sources": TOKEN_SOURCES, "defaultMode": 420}}],
        "tolerations": spec.get("tolerations", []) + tolerations, "priority": 0,
        "preemptionPolicy": "PreemptLowerPriority",
        **{key: [each | {"volumeMounts": [*each.get("volumeMounts", []), mount]}
                 for each in spec[key]] for key in ("containers", "initContainers") if key in spec}}


def container_status(c: Chance, spec: Object, state: str) -> Object:
    identifier = f"{c.choice(['containerd', 'containerd', 'containerd', 'cri-o'])}://{c.digest()}"
    code, reason = c.choice([(0, "Completed"), (0, "Completed"), (1, "Error"), (137, "OOMKilled")])
    states = {
        "running": {"startedAt": c.time()},
        "waiting": {"reason": c.choices(["ContainerCreating", "PodInitializing", "CrashLoopBackOff",
                                         "ImagePullBackOff"], [6, 3, 1, 1])[0]},
        "terminated": {"exitCode": code, "reason": reason, "startedAt": c.time(),
                       "finishedAt": c.time(), "containerID": identifier}}
    status = {"name": spec["name"], "state": {state: states[state]}, "image": spec["image"],
              "ready": state == "running", "started": state == "running",
              "lastState": c.some(0.1, {"terminated": states["terminated"]}), "restartCount": 0,
              "imageID": "", "volumeMounts": [
                  {key: mount[key] for key in ("name", "mountPath", "readOnly") if key in mount}
                  | ({"recursiveReadOnly": "Disabled"} if "readOnly" in mount else {})
                  for mount in spec["volumeMounts"]]}
    if state == "waiting":
        return status
    user = c.choice([0, 1000, 65534])
    requests = spec["resources"].get("requests")
    return status | {
        "imageID": f"{spec['image'].partition(':')[0]}@sha256:{c.digest()}",
        "containerID": identifier, "resources": spec["resources"],
        **({"allocatedResources": requests} if requests else {}),
        "user": {"linux": {"uid": user, "gid": user, "supplementalGroups": [user]}}}


def pod_condition(c: Chance, name: str, holds: bool = True, **more: str) -> Object:
    return {"type": name, "observedGeneration": 1, "status": str(holds), "lastProbeTime": None,
            "lastTransitionTime": c.time(), **more}


def kubelet_status(c: Chance, spec: Object, state: str) -> Object:
    names = " ".join(each["name"] for each in spec["containers"])
    why: Object = {"running": {}, "terminated": {"reason": "PodCompleted"}, "waiting": {
        "reason": "ContainersNotReady", "message": f"containers with unready status: [{names}]"}}
    host, address = c.address(), c.address()
    return {
        "observedGeneration": 1, "hostIP": host, "hostIPs": [{"ip": host}], "startTime": c.time(),
        "phase": {"waiting": "Pending", "running": "Running", "terminated": "Succeeded"}[state],
        "conditions": [pod_condition(c, "PodReadyToStartContainers", state == "running"),
                       pod_condition(c, "Initialized"),
                       *(pod_condition(c, name, state == "running", **why[state])
                         for name in ("Ready", "ContainersReady"))],
        **({} if state == "waiting" else {"podIP": address, "podIPs": [{"ip": address}]}),
        "containerStatuses": [container_status(c, each, state) for each in spec["containers"]],
        **({"initContainerStatuses": [container_status(c, spec["initContainers"][0], "terminated")]}
           if "initContainers" in spec else {})}


def pod(c: Chance) -> Object:
    name, version, node = c.name(), c.suffix(10), c.name()
    kind, labels = c.choices([
        ("ReplicaSet", {"pod-template-hash": version}),
        ("DaemonSet", {"controller-revision-hash": version, "pod-template-generation": "1"}),
        ("StatefulSet", {"controller-revision-hash": f"{name}-{version}",
                         "apps.kubernetes.io/pod-index": "0",
                         "statefulset.kubernetes.io/pod-name": f"{name}-0"}),
        ("Job", job_labels(c, name))], [6, 2, 1, 1])[0]
    owner = f"{name}-{version}" if kind == "ReplicaSet" else name
    value: Object = {"apiVersion": "v1", "kind": "Pod", **template(c, c.labels(name) | labels)}
    metadata, spec = value["metadata"], value["spec"]
    metadata |= c.metadata(
        f"{owner}-{c.suffix()}", c.namespace(), generateName=f"{owner}-", generation=1,
        ownerReferences=c.owner("batch/v1" if kind == "Job" else "apps/v1", kind, owner))
    spec["enableServiceLinks"] = True
    if kind == "DaemonSet":
        spec["affinity"] = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
            "nodeSelectorTerms": [{"matchFields": [
                {"key": "metadata.name", "operator": "In", "values": [node]}]}]}}}
    manage(c, value, CONTROLLERS)
    spec |= admit(c, spec, kind == "DaemonSet")
    status: Object = {"phase": "Pending",
                      "qosClass": c.choice(["Burstable", "Burstable", "BestEffort", "Guaranteed"])}
    stage = c.choices(["new", "bound", "waiting", "running", "terminated"], [1, 1, 2, 5, 1])[0]
    if stage != "new":
        spec["nodeName"] = node
        if stage != "bound":
            reported = kubelet_status(c, spec, stage)
            manage(c, value, "kubelet", {"status": reported}, "status")
            status |= reported
        status["conditions"] = [*status.get("conditions", []), pod_condition(c, "PodScheduled")]
    if stage == "terminated" or c.often(0.1):
        metadata |= {"deletionTimestamp": c.time(), "deletionGracePeriodSeconds": c.choice([0, 30])}
    return value | {"status": status}


# --- controllers ---

def workload(c: Chance, kind: str, name: str, labels: Object, **spec: object) -> Object:
    return {"apiVersion": "apps/v1", "kind": kind,
            "metadata": c.metadata(name, c.namespace(), generation=c.randint(1, 5), labels=labels),
            "spec": {"selector": {"matchLabels": labels}, "template": template(c, labels), **spec}}


def counts(c: Chance, names: str) -> Object:
    number = c.randint(1, 9)
    return {"observedGeneration": c.randint(1, 5),
            **c.some(0.9, dict.fromkeys(names.split(), number))}


def deployment(c: Chance) -> Object:
    name = c.name()
    value = install(c, workload(
        c, "Deployment", name, c.labels(name), replicas=c.randint(1, 5), revisionHistoryLimit=10,
        progressDeadlineSeconds=600, strategy={"type": "RollingUpdate", "rollingUpdate": {
            "maxUnavailable": "25%", "maxSurge": "25%"}}))
    replicas = f'"{name}-{c.suffix(10)}"'
    conditions = [
        c.choice([
            ("Available", "True", "MinimumReplicasAvailable",
             "Deployment has minimum availability."),
            ("Available", "False", "MinimumReplicasUnavailable",
             "Deployment does not have minimum availability.")]),
        ("Progressing", "True", *c.choice([
            ("NewReplicaSetAvailable", f"ReplicaSet {replicas} has successfully progressed."),
            ("ReplicaSetUpdated", f"ReplicaSet {replicas} is progressing."),
            ("NewReplicaSetCreated", f"Created new replica set {replicas}")]))]
    notes = {"deployment.kubernetes.io/revision": str(c.randint(1, 9))}
    value["metadata"]["annotations"] = value["metadata"].get("annotations", {}) | notes
    value["status"] = counts(c, "replicas updatedReplicas readyReplicas availableReplicas") | {
        **c.some(0.5, {"unavailableReplicas": 1, "terminatingReplicas": 0}),
        "conditions": [dict(zip(("type", "status", "reason", "message"), condition),
                            lastUpdateTime=c.time(), lastTransitionTime=c.time())
                       for condition in conditions]}
    written = {"metadata": {"annotations": notes}, "status": value["status"]}
    return manage(c, value, CONTROLLERS, written, "status")


def replica_set(c: Chance) -> Object:
    name, version = c.name(), c.suffix(10)
    value = workload(c, "ReplicaSet", f"{name}-{version}",
                     c.labels(name) | {"pod-template-hash": version}, replicas=c.randint(0, 5))
    value["metadata"]["ownerReferences"] = c.owner("apps/v1", "Deployment", name)
    value["metadata"]["annotations"] = {
        f"deployment.kubernetes.io/{key}": str(c.randint(1, 9))
        for key in ("desired-replicas", "max-replicas", "revision")}
    return set_status(c, manage(c, value, CONTROLLERS), CONTROLLERS, counts(
        c, "replicas fullyLabeledReplicas readyReplicas availableReplicas terminatingReplicas"))


def daemon_set(c: Chance) -> Object:
    name = c.name()
    value = workload(c, "DaemonSet", name, c.labels(name), revisionHistoryLimit=10, updateStrategy={
        "type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 1, "maxSurge": 0}})
    value["metadata"]["annotations"] = {"deprecated.daemonset.template.generation": "1"}
    return set_status(c, install(c, value), CONTROLLERS, counts(
        c, "currentNumberScheduled desiredNumberScheduled numberReady updatedNumberScheduled "
           "numberAvailable numberUnavailable"))


def stateful_set(c: Chance) -> Object:
    name = c.name()
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"},
             "spec": {"accessModes": ["ReadWriteOnce"], "volumeMode": "Filesystem", "resources": {
                 "requests": {"storage": "10Gi"}}}, "status": {"phase": "Pending"}}
    value = workload(
        c, "StatefulSet", name, c.labels(name), replicas=3, serviceName=name,
        volumeClaimTemplates=[claim], podManagementPolicy=c.choice(["OrderedReady", "Parallel"]),
        updateStrategy={"type": "RollingUpdate", "rollingUpdate": {"partition": 0}},
        revisionHistoryLimit=10,
        persistentVolumeClaimRetentionPolicy={"whenDeleted": "Retain", "whenScaled": "Retain"})
    revision = f"{name}-{c.suffix(10)}"
    return set_status(c, install(c, value), CONTROLLERS, counts(
        c, "replicas readyReplicas currentReplicas updatedReplicas availableReplicas") | {
            "currentRevision": revision, "updateRevision": revision, "collisionCount": 0})


def controller_revision(c: Chance) -> Object:
    name, version = c.name(), c.suffix(10)
    labels = c.labels(name)
    return manage(c, {
        "apiVersion": "apps/v1", "kind": "ControllerRevision", "revision": c.randint(1, 9),
        "metadata": c.metadata(f"{name}-{version}", c.namespace(),
                               labels=labels | {"controller-revision-hash": version},
                               ownerReferences=c.owner("apps/v1", "DaemonSet", name)),
        "data": {"spec": {"template": {"$patch": "replace", **template(c, labels)}}}}, CONTROLLERS)


def job_labels(c: Chance, name: str) -> Object:
    uid = c.uid()
    return {"batch.kubernetes.io/controller-uid": uid, "batch.kubernetes.io/job-name": name,
            "controller-uid": uid, "job-name": name}


def job(c: Chance) -> Object:
    name = c.name()
    value = workload(c, "Job", name, job_labels(c, name), parallelism=1, completions=1,
                     backoffLimit=6, completionMode="NonIndexed", suspend=False,
                     manualSelector=False, podReplacementPolicy="TerminatingOrFailed")
    value["apiVersion"] = "batch/v1"
    value["spec"]["template"]["spec"]["restartPolicy"] = c.choice(["Never", "OnFailure"])
    value["metadata"] |= {"ownerReferences": c.owner("batch/v1", "CronJob", name), "annotations": {
        "batch.kubernetes.io/cronjob-scheduled-timestamp": c.time()}}
    conditions = [{"type": kind, "status": "True", "lastProbeTime": c.time(),
                   "lastTransitionTime": c.time(), "reason": "CompletionsReached",
                   "message": "Reached expected number of succeeded pods"}
                  for kind in ("SuccessCriteriaMet", "Complete")]
    return set_status(c, manage(c, value, CONTROLLERS), CONTROLLERS, {
        "startTime": c.time(), "terminating": 0, "uncountedTerminatedPods": {}, "ready": 0,
        **({"conditions": conditions, "completionTime": c.time(), "succeeded": 1} if c.often()
           else {"active": 1})})
