{{- $name := include "pintle.name" . -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-member
  {{- include "pintle.metadata" . | nindent 2 }}
  annotations:
    {{- /* Without "used", the chart of 0.7 ignores the global values. This stays until 0.9. */}}
    pintle/global: {{ if .Values.ignoreGlobal }}ignored{{ else }}used{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-member
  {{- include "pintle.metadata" . | nindent 2 }}
rules:
  # The members create the marker by server-side apply, for which `create` can be limited to a name.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ $name }}-founded]
    verbs: [get, create, patch]
  # The marker, and not a value, says which of these the store has.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ $name }}-token-key, {{ $name }}-generated-password, {{ $name }}-generated-peer-key]
    verbs: [get, create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-member
  {{- include "pintle.metadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-member}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-member, namespace: {{ .Release.Namespace | quote }}}
