{{/* The variables of the scripts (CHART), the server (ETCD) and pintlectl (ETCDCTL, PINTLE). */}}
{{- define "pintle.env" -}}
{{- $host := print "$(ETCD_NAME)." (include "pintle.domain" .) -}}
{{- $client := include "pintle.clientScheme" . -}}
{{- $peer := include "pintle.peerScheme" . -}}
CHART_NAME: {{ include "pintle.name" . | quote }}
CHART_NAMESPACE: {{ .Release.Namespace | quote }}
CHART_DOMAIN: {{ include "pintle.domain" . }}
CHART_REPLICAS: {{ .Values.replicas | quote }}
CHART_BOOTSTRAP: {{ .Values.bootstrap | quote }}
CHART_CLAIM: {{ .Values.persistence.claimName }}-$(ETCD_NAME)
CHART_VALUES: {{ include "pintle.values" . | quote }}
CHART_HOLD: /tmp/chart-hold
CHART_TOKEN_KEY: /tmp/chart-token-key
CHART_GENERATE: {{ include "pintle.generate" . | quote }}
CHART_PEER_TLS: /tmp/chart-peer-tls
PINTLE_USER_FILE: /tmp/chart-user
CHART_VOLUME: /var/lib/etcd
CHART_ACCOUNT: /var/run/secrets/kubernetes.io/serviceaccount
ETCD_DATA_DIR: {{ clean (print "/var/lib/etcd/" .Values.persistence.dataDir) }}
ETCD_INITIAL_CLUSTER_STATE: existing
ETCD_INITIAL_ADVERTISE_PEER_URLS: {{ $peer }}://{{ $host }}:2380
ETCD_ADVERTISE_CLIENT_URLS: {{ $client }}://{{ $host }}:2379
ETCD_LISTEN_CLIENT_URLS: {{ $client }}://0.0.0.0:2379
ETCD_LISTEN_PEER_URLS: {{ $peer }}://0.0.0.0:2380
ETCD_LISTEN_METRICS_URLS: http://0.0.0.0:2381
{{- $policy := include "pintle.policy" . | fromJson }}
{{- if not $policy.clientNamespaces }}
ETCD_EXPOSED_PORTS: client{{ if not $policy.enabled }},peer{{ end }}
{{- end }}
ETCD_QUOTA_ALARM_CLEARS: "true"
ETCD_SNAPSHOT_REQUIRE_ENCRYPTION: "true"
{{- if .Values.tls.clientSecret }}
ETCD_CERT_FILE: /etc/pintle/client-tls/tls.crt
ETCD_KEY_FILE: /etc/pintle/client-tls/tls.key
ETCDCTL_ENDPOINTS: https://{{ $host }}:2379
ETCDCTL_CACERT: /etc/pintle/client-tls/ca.crt
{{- if .Values.tls.requireClientCertificate }}
ETCD_CLIENT_CERT_AUTH: "true"
ETCD_TRUSTED_CA_FILE: /etc/pintle/client-tls/ca.crt
ETCDCTL_CERT: /etc/pintle/client-tls/tls.crt
ETCDCTL_KEY: /etc/pintle/client-tls/tls.key
{{- end }}
{{- end }}
{{- if .Values.tls.peerSecret }}
ETCD_PEER_CERT_FILE: /etc/pintle/peer-tls/tls.crt
ETCD_PEER_KEY_FILE: /etc/pintle/peer-tls/tls.key
ETCD_PEER_TRUSTED_CA_FILE: /etc/pintle/peer-tls/ca.crt
ETCD_PEER_CLIENT_CERT_AUTH: "true"
{{- end }}
{{- if .Values.auth.secret }}
ETCDCTL_USER: root
{{- end }}
{{- if hasKey .Values.env "ETCD_SNAPSHOT_SCHEDULE" }}
ETCD_SNAPSHOT_UNDO_LOG: "true"
{{- end }}
{{- if .Values.backup.url }}
ETCD_SNAPSHOT_URL: {{ .Values.backup.url | quote }}
ETCD_SNAPSHOT_SCHEDULE: {{ .Values.backup.schedule | quote }}
ETCD_SNAPSHOT_BUCKET_RETENTION: {{ .Values.backup.retention | quote }}
{{- with .Values.backup.recipients }}
ETCD_SNAPSHOT_RECIPIENTS: {{ join "," . }}
{{- end }}
{{- end }}
{{- if and .Values.backup.unencrypted .Values.backup.recipients }}
{{- fail "backup.unencrypted does not go with backup.recipients: set it to false" }}
{{- else if .Values.backup.unencrypted }}
ETCD_SNAPSHOT_UNENCRYPTED: "true"
{{- end }}
{{- if .Values.restore.url }}
CHART_RESTORE_URL: {{ .Values.restore.url | quote }}
CHART_RESTORE_FLAGS: {{ join " " .Values.restore.flags | quote }}
{{- if .Values.restore.identitySecret }}
CHART_RESTORE_IDENTITY: /etc/pintle/restore/identity
{{- end }}
{{- else if or .Values.restore.flags .Values.restore.identitySecret }}
{{- fail "restore.url is missing, so the store would begin empty" }}
{{- end }}
{{- range $name, $_ := .Values.env }}
{{- if regexMatch "^(CHART_|ETCD_(NAME|DATA_DIR|WAL_DIR|CONFIG_FILE|FORCE_NEW|SELF_HEAL|DISCOVERY|INITIAL_(CLUSTER|ADV)))" $name }}
{{- fail (printf "env.%s cannot be set: the chart decides how members start" $name) }}
{{- end }}
{{- end }}
{{- end }}
