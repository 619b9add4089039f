{{- include "pintle.refuseDifferences" . -}}
{{- include "pintle.refusePlainBucket" . -}}
{{- $name := include "pintle.name" . -}}
{{- $secrets := dict "client-tls" .Values.tls.clientSecret "peer-tls" .Values.tls.peerSecret "restore" .Values.restore.identitySecret -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name | quote }}
  {{- include "pintle.metadata" . | nindent 2 }}
  annotations:
    pintle/chart: {{ dir .Template.BasePath | quote }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "pintle.headless" . | quote }}
  # No member is ready without a majority, so the pods cannot start in order.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "pintle.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "pintle.podLabels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "pintle.pod" . | nindent 6 }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- end }}
      {{- if .Values.oneMemberPerNode }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "pintle.selector" . | nindent 18 }}
      {{- end }}
      containers:
        - name: pintle
          command: [bash, /chart/member.sh, start]
          {{- include "pintle.container" . | nindent 10 }}
          {{- with .Values.backup.credentialsSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          # A member may wait or restore for any time before its server starts.
          # If its values differ from the store, the probe fails with the steps as its message.
          startupProbe:
            exec:
              command:
                - bash
                - -c
                - curl -sSf --noproxy '*' -o /dev/null "${ETCD_LISTEN_METRICS_URLS%%,*}/livez?exclude=serializable_read" && ! cat "$CHART_HOLD"
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 1000000000
          # It asks only whether the server answers. A restart would not mend a store.
          livenessProbe:
            httpGet: {port: metrics, path: "/livez?exclude=serializable_read"}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: {{ div .Values.livenessSeconds 10 }}
          readinessProbe:
            httpGet: {port: metrics, path: /readyz}
            periodSeconds: 3
            timeoutSeconds: 3
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: {{ quote .Values.persistence.claimName }}, mountPath: /var/lib/etcd}
            - {name: chart, mountPath: /chart}
            - {name: tmp, mountPath: /tmp}
            {{- range $volume, $secret := $secrets }}
            {{- if $secret }}
            - {name: {{ $volume }}, mountPath: /etc/pintle/{{ $volume }}}
            {{- end }}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: chart
          configMap: {name: {{ $name }}-member}
        # The root is read-only, and commands such as `pintlectl undo` need temporary files.
        - name: tmp
          emptyDir: {}
        {{- range $volume, $secret := $secrets }}
        {{- if $secret }}
        - name: {{ $volume }}
          {{- /* The backups' key should be deleted after the restore. */}}
          secret: {secretName: {{ quote $secret }}, defaultMode: 288, optional: {{ eq $volume "restore" }}}
        {{- end }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: {{ quote .Values.persistence.claimName }}
        annotations:
          # The API server refuses a change here. See "Change the size" in docs/chart.md.
          pintle/layout: {{ include "pintle.layout" . | quote }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with include "pintle.storageClass" . }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
