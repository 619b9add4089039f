# docs/chart.md explains these values.

# 1, 3 or 5. A later change needs the steps of the guide.
replicas: 3
# With false, the members never found a cluster, not even if the marker and all claims are gone.
bootstrap: true
# The name of the StatefulSet and of the clients' Service. The default is the release's name.
fullnameOverride: ""
# The default is NAME-headless.
headlessServiceName: ""
clusterDomain: cluster.local

image:
  repository: localhost/pintle
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []
# With true, global.imageRegistry, global.imagePullSecrets and global.storageClass have no effect.
ignoreGlobal: false

persistence:
  size: 8Gi
  storageClass: ""
  # The claims are named CLAIMNAME-NAME-0 and so on.
  claimName: data
  # The data directory within the volume; "." for its top.
  dataDir: data

# Secrets with tls.crt, tls.key and ca.crt.
tls:
  clientSecret: ""
  requireClientCertificate: true
  peerSecret: ""
  # Without peerSecret, the founders of a store make their own peer certificates.
  # It has no effect on a store that exists.
  generatePeer: true

auth:
  # A Secret with the password of the user root. In an existing store, enable authentication first.
  secret: ""
  key: password
  # Without that Secret, a new, empty store gets a random password, in NAME-generated-password.
  # It has no effect on a store that exists.
  generate: true

# It admits only members to the peer port, and every pod to the metrics port.
networkPolicy:
  enabled: true
  # The namespaces whose pods may reach the client port. If none is named, all may.
  clientNamespaces: []

backup:
  # s3://BUCKET/PREFIX?OPTIONS
  url: ""
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. A restore uses it too.
  credentialsSecret: ""
  schedule: 6h
  retention: 7d
  # Public keys of age. A bucket needs either these or `unencrypted`.
  recipients: []
  # Upload in the clear: whoever can read the bucket can then read every value.
  unencrypted: false

# The backup to found the cluster from. It has no effect on a cluster that exists.
restore:
  url: ""
  # A Secret whose key `identity` has the secret key of age.
  identitySecret: ""
  # For `pintleutl snapshot restore`, such as --history=NAME or --to-time=TIME.
  flags: []

# For Prometheus' operator. Without it, scrape the pods' port `metrics`.
podMonitor:
  enabled: false
  labels: {}

# Further settings of the server, such as ETCD_AUTO_COMPACTION_RETENTION: 8h.
env: {}

resources:
  requests:
    cpu: 100m
    memory: 128Mi

# A server that has been silent for this long is restarted. It is silent while it loads its store.
livenessSeconds: 600

# With false, members may share a node, and that node's loss may lose data.
oneMemberPerNode: true
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
extraVolumes: []
extraVolumeMounts: []

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 2379
  runAsGroup: 2379
  fsGroup: 2379
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
