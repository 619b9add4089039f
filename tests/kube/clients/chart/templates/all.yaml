apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
      annotations:
    spec:
      containers: [{name: web, image: "web:1", env: null}]
---
apiVersion: example.com/v1
kind: Greeting
metadata:
  name: {{ .Release.Name }}
spec:
  text: {{ .Values.text }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: before-upgrade
  annotations: {helm.sh/hook: pre-upgrade}
data:
  address: {{ lookup "v1" "Service" "default" "kubernetes" | dig "spec" "clusterIP" "" }}
{{- if .Values.service }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector: {app: shop}
  ports: [{port: 80}]
{{- end }}
