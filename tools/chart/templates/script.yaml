apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "pintle.name" . }}-member
  {{- include "pintle.metadata" . | nindent 2 }}
data:
  member.sh: | {{- .Files.Get "files/member.sh" | nindent 4 }}
