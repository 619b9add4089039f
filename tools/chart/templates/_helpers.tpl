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

{{- define "pintle.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels: {{- include "pintle.labels" . | nindent 2 }}
{{- end }}

{{/* What an upgrade must not change, because the members have stored it or would lose their data. */}}
{{- define "pintle.layout" -}}
replicas={{ .Values.replicas }} peers={{ include "pintle.peerScheme" . }}://*.{{ include "pintle.domain" . }} dataDir={{ .Values.persistence.dataDir }}
{{- end }}

{{/* The API server refuses such a change too. This refusal comes earlier, and has the steps. */}}
{{- define "pintle.refuseOtherLayout" -}}
{{- $name := include "pintle.name" . -}}
{{- $new := include "pintle.layout" . -}}
{{- range dig "spec" "volumeClaimTemplates" list (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) -}}
{{- $old := dig "metadata" "annotations" "pintle/layout" $new . -}}
{{- if ne $old $new -}}
{{- fail (printf `the store has %q, and these values give %q.
The peers' URLs and the data directory cannot change. To change the size:
1. To shrink, run "pintlectl member remove ID" for each member that goes, from the highest number down.
2. Run "kubectl -n %s delete statefulset %s --cascade=orphan". The pods keep running.
3. Repeat this upgrade. New members add themselves.
4. Delete the claims of removed members.` $old $new $.Release.Namespace $name) -}}
{{- end -}}
{{- end -}}
{{- end }}
