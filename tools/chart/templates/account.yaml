{{- $name := include "pintle.name" . -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-member
  {{- include "pintle.metadata" . | nindent 2 }}
  annotations:
    pintle/global: {{ if (include "pintle.global" . | fromJson).ignored }}ignored{{ else }}used{{ end }}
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
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote $name }}], verbs: [get]}
  {{- if include "pintle.sharesTokenKey" . }}
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}-token-key], verbs: [get, create, patch]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-member
  {{- include "pintle.metadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-member}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-member, namespace: {{ .Release.Namespace | quote }}}
