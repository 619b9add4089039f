{{/* What the members' pods share with the hook's. */}}
{{- define "pintle.pod" -}}
serviceAccountName: {{ include "pintle.name" . }}-member
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.imagePullSecrets | default (include "pintle.global" . | fromJson).imagePullSecrets }}
imagePullSecrets:
  {{- range . }}
  - {{ kindIs "string" . | ternary (dict "name" .) . | toJson }}
  {{- end }}
{{- end }}
{{- range $field := list "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{/* It ends with the list of variables, so that the caller can add to it. */}}
{{- define "pintle.container" -}}
{{- $registry := (include "pintle.global" . | fromJson).imageRegistry -}}
{{- $image := .Values.image.repository -}}
{{- if and $registry (not (regexMatch "^[^/]*[.:][^/]*/" $image)) -}}
{{- $image = print (trimSuffix "/" $registry) "/" (trimPrefix "localhost/" $image) -}}
{{- end -}}
image: "{{ $image }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
env:
  - name: ETCD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  {{- with .Values.auth.secret }}
  - name: ETCDCTL_PASSWORD
    valueFrom: {secretKeyRef: {name: {{ quote . }}, key: {{ quote $.Values.auth.key }}}}
  {{- end }}
  {{- range $variable, $value := mergeOverwrite (include "pintle.env" . | fromYaml) .Values.env }}
  - name: {{ quote $variable }}
    value: {{ quote $value }}
  {{- end }}
{{- end }}
