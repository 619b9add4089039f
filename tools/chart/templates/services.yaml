apiVersion: v1
kind: Service
metadata:
  name: {{ include "pintle.headless" . | quote }}
  {{- include "pintle.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # Members must find each other before any is ready.
  publishNotReadyAddresses: true
  selector: {{- include "pintle.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
{{- /* A StatefulSet that was taken over may have had one Service for both uses. */}}
{{- if ne (include "pintle.name" .) (include "pintle.headless" .) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pintle.name" . | quote }}
  {{- include "pintle.metadata" . | nindent 2 }}
spec:
  selector: {{- include "pintle.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379}
{{- end }}
