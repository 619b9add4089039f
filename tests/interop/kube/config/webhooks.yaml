apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: defaults
webhooks:
  - name: backups.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig:
      service: {namespace: system, name: hooks, path: /mutate-example-com-v1-backup}
    rules:
      - {apiGroups: [example.com], apiVersions: [v1], resources: [backups], operations: [CREATE, UPDATE]}
  - name: pods.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig:
      service: {namespace: system, name: hooks, path: /mutate--v1-pod}
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: rules
webhooks:
  - name: backups.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig:
      service: {namespace: system, name: hooks, path: /validate-example-com-v1-backup}
    rules:
      - {apiGroups: [example.com], apiVersions: [v1], resources: [backups], operations: ["*"]}
