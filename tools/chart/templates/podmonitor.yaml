{{- if .Values.podMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "pintle.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- merge (include "pintle.labels" . | fromYaml) .Values.podMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "pintle.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      # The rules of docs/alerts.yml expect these labels.
      relabelings:
        - {action: replace, targetLabel: job, replacement: pintle}
        - {action: replace, targetLabel: cluster, replacement: {{ .Release.Namespace }}/{{ include "pintle.name" . }}}
{{- end }}
