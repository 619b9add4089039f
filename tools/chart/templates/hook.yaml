{{- /* Only the running store knows its voters and its authentication, so this pod asks it. It exists
only if `lookup` finds a store, and this is an installation or changes the values that must match. */ -}}
{{- $name := include "pintle.name" . -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $marker := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-founded") -}}
{{- $account := lookup "v1" "ServiceAccount" .Release.Namespace (print $name "-member") -}}
{{- $login := "" -}}
{{- $scheme := include "pintle.clientScheme" . -}}
{{- range (dig "spec" "template" "spec" "containers" (list dict) $set | first).env -}}
  {{- if and (eq .name "ETCDCTL_PASSWORD") .valueFrom }}{{ $login = print .valueFrom.secretKeyRef.name "/" .valueFrom.secretKeyRef.key }}{{ end -}}
  {{- if eq .name "ETCD_LISTEN_CLIENT_URLS" }}{{ $scheme = splitList ":" .value | first }}{{ end -}}
{{- end -}}
{{- $changed := or (not $set) (ne $login (include "pintle.login" .)) -}}
{{- with dig "metadata" "annotations" "pintle/values" "" $marker }}{{ $changed = ne . (include "pintle.values" $) }}{{ end -}}
{{- if and $marker.immutable (or .Release.IsInstall (and $changed $account)) -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-compare
  namespace: {{ .Release.Namespace | quote }}
  # A service mesh's sidecar would keep the pod from ending.
  labels: {{ merge (dict "pintle/compare" $name "sidecar.istio.io/inject" "false") .Values.podLabels | toJson }}
  annotations:
    linkerd.io/inject: disabled
    helm.sh/hook: post-install,pre-upgrade
    helm.sh/hook-output-log-policy: hook-failed
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded{{ if .Release.IsInstall }},hook-failed{{ end }}
  {{- if .Release.IsUpgrade }}
  # After a refused upgrade only this pod's log has the steps, so the pod stays until the release goes.
  ownerReferences: [{apiVersion: v1, kind: ServiceAccount, name: {{ $name }}-member, uid: {{ quote $account.metadata.uid }}}]
  {{- end }}
spec:
  {{- include "pintle.pod" . | nindent 2 }}
  automountServiceAccountToken: false
  restartPolicy: Never
  containers:
    - name: compare
      # Before an upgrade, the ConfigMap still has the earlier chart's scripts.
      command: [bash, -c, {{ .Files.Get "files/compare.sh" | replace "$" "$$" | toJson }}, compare.sh, hook]
      {{- include "pintle.container" . | nindent 6 }}
        - {name: CHART_RUNNING_SCHEME, value: {{ $scheme }}}
        {{- $generated := dig "metadata" "annotations" "pintle/generated" "" $marker }}
        - {name: CHART_GENERATED, value: {{ quote $generated }}}
        {{- if and (contains "password" $generated) (not .Values.auth.secret) }}
        - name: CHART_PASSWORD
          valueFrom: {secretKeyRef: {name: {{ $name }}-generated-password, key: password}}
        {{- end }}
      resources: {limits: {cpu: 500m, memory: 128Mi}, requests: {cpu: 100m, memory: 128Mi}}
      {{- with .Values.tls.clientSecret }}
      volumeMounts: [{name: client-tls, mountPath: /etc/pintle/client-tls}]
  volumes: [{name: client-tls, secret: {secretName: {{ quote . }}, defaultMode: 288}}]
      {{- end }}
{{- end }}
