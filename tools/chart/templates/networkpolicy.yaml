{{- $policy := include "pintle.policy" . | fromJson -}}
{{- if $policy.enabled -}}
{{- $name := include "pintle.name" . -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-member
  {{- include "pintle.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "pintle.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "pintle.selector" . | nindent 14 }}
    - ports: [{port: 2381}]
    - ports: [{port: 2379}]
      from:
        - podSelector:
            matchLabels: {pintle/compare: {{ quote $name }}}
        {{- with $policy.clientNamespaces }}
        - namespaceSelector:
            matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}]
        {{- end }}
    {{- if not (or $policy.clientNamespaces (include "pintle.hasOtherPolicy" .)) }}
    # The range is for clients that come through a sidecar, or through a listener that `env` adds.
    - ports: [{port: 2379}, {port: 2382, endPort: 65535}]
    {{- end }}
{{- end }}

{{- /* Whether `lookup` finds another policy that decides who reaches the members. Policies add up, so a
rule for all clients would open what that policy has closed. */ -}}
{{- define "pintle.hasOtherPolicy" -}}
{{- $labels := include "pintle.podLabels" . | fromYaml -}}
{{- range (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace "").items -}}
  {{- $applies := and (has "Ingress" .spec.policyTypes) (ne .metadata.name (print (include "pintle.name" $) "-member")) -}}
  {{- range $key, $value := dig "podSelector" "matchLabels" dict .spec -}}
    {{- $applies = and $applies (hasKey $labels $key) (eq (get $labels $key) $value) -}}
  {{- end -}}
  {{- range dig "podSelector" "matchExpressions" list .spec -}}
    {{- $found := and (hasKey $labels .key) (or (not .values) (has (get $labels .key) .values)) -}}
    {{- $applies = and $applies (eq $found (has .operator (list "In" "Exists"))) -}}
  {{- end -}}
  {{- if $applies }}true{{ end -}}
{{- end -}}
{{- end }}
