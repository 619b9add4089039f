{{/* As a dependency, the chart leaves the release's plain name to its parent. */}}
{{- define "pintle.name" -}}
{{- $usual := ternary .Release.Name (print .Release.Name "-" .Chart.Name) .Chart.IsRoot -}}
{{- $name := .Values.fullnameOverride | default $usual -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name) -}}
{{- fail (printf "%q cannot name the store: set fullnameOverride to a letter and up to 51 letters, digits or hyphens" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{- define "pintle.headless" -}}
{{ .Values.headlessServiceName | default (print (include "pintle.name" .) "-headless") }}
{{- end }}

{{- define "pintle.domain" -}}
{{ include "pintle.headless" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "pintle.clientScheme" }}http{{ if .Values.tls.clientSecret }}s{{ end }}{{ end }}
{{- define "pintle.peerScheme" }}http{{ if .Values.tls.peerSecret }}s{{ end }}{{ end }}

{{/* The claims and the marker get only this label. GitOps tools prune by the usual ones. */}}
{{- define "pintle.selector" -}}
pintle/store: {{ include "pintle.name" . | quote }}
{{- end }}

{{- define "pintle.labels" -}}
app.kubernetes.io/name: pintle
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "pintle.podLabels" -}}
{{ merge (print (include "pintle.selector" .) "\n" (include "pintle.labels" .) | fromYaml) .Values.podLabels | toYaml }}
{{- end }}

{{- define "pintle.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels: {{- include "pintle.labels" . | nindent 2 }}
{{- end }}

{{/* What an upgrade must not change, because the members have stored it or would lose their data.
The scheme is that of the values. Only the marker tells whether the members use certificates of their own instead. */}}
{{- define "pintle.layout" -}}
replicas={{ .Values.replicas }} peers={{ include "pintle.peerScheme" . }}://*.{{ include "pintle.domain" . }} dataDir={{ .Values.persistence.dataDir }}
{{- end }}

{{- define "pintle.login" }}{{ with .Values.auth.secret }}{{ . }}/{{ $.Values.auth.key }}{{ end }}{{ end }}

{{/* What the founders of a new store generate. With --reuse-values, Helm leaves out each value that the
earlier chart lacked, so here and for the policy an absent value counts as its default. */}}
{{- define "pintle.generate" -}}
{{- $password := and (not .Values.auth.secret) (dig "generate" true .Values.auth) -}}
{{- $peers := and (not .Values.tls.peerSecret) (dig "generatePeer" true .Values.tls) -}}
{{- list (ternary "password" "" $password) (ternary "peer-key" "" $peers) | compact | join " " -}}
{{- end }}

{{/* The values of the NetworkPolicy, as JSON. */}}
{{- define "pintle.policy" -}}
{{- $given := .Values.networkPolicy | default dict -}}
{{- if and $given.clientNamespaces (not (dig "enabled" true $given)) -}}
{{- fail "networkPolicy.clientNamespaces has no effect unless networkPolicy.enabled is true" -}}
{{- end -}}
{{- dict "enabled" (dig "enabled" true $given) "clientNamespaces" $given.clientNamespaces | toJson -}}
{{- end }}

{{/* The values that must match the store. A change of this format would make every upgrade look like a change of values. */}}
{{- define "pintle.values" -}}
{{ include "pintle.layout" . | replace "$(ETCD_NAME)" "POD" }} claimName={{ .Values.persistence.claimName }} login={{ include "pintle.login" . }}
{{- end }}

{{/* The global values in force, as JSON. */}}
{{- define "pintle.global" -}}
{{- if .Values.ignoreGlobal }}{}{{ else }}{{ toJson (.Values.global | default dict) }}{{ end -}}
{{- end }}

{{- define "pintle.storageClass" -}}
{{ .Values.persistence.storageClass | default (include "pintle.global" . | fromJson).storageClass | default "" }}
{{- end }}
