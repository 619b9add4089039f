# Two members that keep their leader's lock in the Endpoints of the Service db.
apiVersion: v1
kind: ServiceAccount
metadata: {name: db}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: db}
rules:
- {apiGroups: [""], resources: [endpoints], verbs: [create, delete, get, list, patch, update, watch]}
- {apiGroups: [""], resources: [pods], verbs: [get, list, patch, update, watch]}
- {apiGroups: [""], resources: [services], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: db}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: db}
subjects: [{kind: ServiceAccount, name: db}]
---
apiVersion: v1
kind: Service
metadata:
  name: db
  labels: {app: db, cluster-name: db}
spec:
  ports: [{port: 5432}]
---
apiVersion: v1
kind: Service
metadata: {name: db-replicas}
spec:
  selector: {app: db, role: replica}
  ports: [{port: 5432}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: db}
data:
  patroni.yaml: |
    scope: db
    kubernetes: {namespace: default, labels: {app: db}, use_endpoints: true}
    restapi: {listen: "0.0.0.0:8008"}
    bootstrap:
      dcs:
        ttl: 20
        loop_wait: 2
        retry_timeout: 8
        synchronous_mode: true
        postgresql:
          use_pg_rewind: true
          parameters: {shared_buffers: 16MB, unix_socket_directories: /tmp, jit: false}
          pg_hba: [host all all all scram-sha-256, host replication all all scram-sha-256]
      initdb: [data-checksums, {locale: C}, {encoding: UTF8}]
    postgresql:
      listen: 0.0.0.0:5432
      bin_dir: /usr/lib/postgresql/15/bin
      data_dir: /data/postgres
      pgpass: /tmp/pgpass
      basebackup: {checkpoint: fast}
      authentication:
        superuser: {username: postgres, password: test}
        replication: {username: standby, password: test}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  serviceName: db
  selector:
    matchLabels: {app: db}
  template:
    metadata:
      labels: {app: db, cluster-name: db}
    spec:
      serviceAccountName: db
      securityContext:
        runAsUser: 65534
        runAsGroup: 65534
        fsGroup: 65534
        # Otherwise each boot makes the data writable for the group, which PostgreSQL refuses.
        fsGroupChangePolicy: OnRootMismatch
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions: [{key: node-role.kubernetes.io/control-plane, operator: DoesNotExist}]
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}
      containers:
      - name: patroni
        image: patroni:4.1.5
        command: [python3, -m, patroni, /etc/patroni/patroni.yaml]
        env:
        - {name: PYTHONPATH, value: /opt/patroni}
        - {name: PATRONI_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: PATRONI_KUBERNETES_POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: PATRONI_POSTGRESQL_CONNECT_ADDRESS, value: "$(PATRONI_KUBERNETES_POD_IP):5432"}
        - {name: PATRONI_RESTAPI_CONNECT_ADDRESS, value: "$(PATRONI_KUBERNETES_POD_IP):8008"}
        readinessProbe: {httpGet: {path: /readiness, port: 8008}, periodSeconds: 2, timeoutSeconds: 5}
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: config, mountPath: /etc/patroni}
      volumes: [{name: config, configMap: {name: db}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
