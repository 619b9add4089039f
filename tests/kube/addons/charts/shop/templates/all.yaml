# PostgreSQL with a generated password, which an upgrade reads back from the Secret.
apiVersion: v1
kind: Secret
metadata: {name: db}
data:
  password: {{ dig "data" "password" (randAlphaNum 16 | b64enc) (lookup "v1" "Secret" .Release.Namespace "db") }}
---
apiVersion: example.com/v1
kind: Database
metadata: {name: db}
spec: {connections: {{ .Values.connections }}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: db}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: db}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: db}]
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {app: db}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector:
    matchLabels: {app: db}
  template:
    metadata:
      labels: {app: db}
    spec:
      serviceAccountName: db
      securityContext: {runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534}
      containers:
      - name: postgres
        image: postgres:15
        command:
        - sh
        - -ec
        - |
          PATH=$PATH:/usr/lib/postgresql/15/bin
          if [ ! -e $PGDATA ]; then
            initdb --no-sync --locale=C -U postgres -A scram-sha-256 --pwfile=/secret/password
            echo host all all all scram-sha-256 >> $PGDATA/pg_hba.conf
          fi
          chmod 700 $PGDATA
          exec postgres -h '*' -k /tmp -B 16MB -c jit=off -N {{ .Values.connections }}
        env:
        - {name: PGDATA, value: /data/postgres}
        - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}
        readinessProbe:
          exec: {command: [/usr/lib/postgresql/15/bin/pg_isready, -h, /tmp]}
          periodSeconds: 1
          timeoutSeconds: 10
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: secret, mountPath: /secret}
      volumes: [{name: secret, secret: {secretName: db}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
