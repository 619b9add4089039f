apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "pintle.name" . }}-member
  {{- include "pintle.metadata" . | nindent 2 }}
data:
  compare.sh: | {{- .Files.Get "files/compare.sh" | nindent 4 }}
  member.sh: | {{- .Files.Get "files/member.sh" | nindent 4 }}
