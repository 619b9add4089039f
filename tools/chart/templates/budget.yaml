apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "pintle.name" . | quote }}
  {{- include "pintle.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "pintle.selector" . | nindent 6 }}
