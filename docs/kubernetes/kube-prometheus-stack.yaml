# Values of the chart kube-prometheus-stack for a cluster of `pintle-kube up`.
# See "Prometheus" in add-ons.md.
#
# The chart looks for pods of the control plane, and Pintle has none. So its monitors are off, and
# the jobs below replace them under the same names. Its rules and dashboards stay on.
kubeApiServer: {serviceMonitor: {enabled: false}}
kubelet: {serviceMonitor: {enabled: false}}
kubeControllerManager: {service: {enabled: false}, serviceMonitor: {enabled: false}}
kubeScheduler: {service: {enabled: false}, serviceMonitor: {enabled: false}}
kubeEtcd: {service: {enabled: false}, serviceMonitor: {enabled: false}}
kubeProxy: {service: {enabled: false}, serviceMonitor: {enabled: false}}
coreDns: {service: {enabled: false}, serviceMonitor: {enabled: false}}
prometheusOperator: {kubeletService: {enabled: false}}

additionalPrometheusRulesMap:
  pintle:
    groups:
    - name: pintle
      rules:
      - alert: PintleControllersStalled
        expr: pintle_controllers_stalled_seconds{job="apiserver"} > 10
        labels: {severity: critical}
        annotations: {summary: Controllers and scheduler have stalled. Run pintle-kube status.}
      - alert: PintleProcessKeepsEnding
        expr: max_over_time(pintle_process_keeps_ending[5m]) > 0
        labels: {severity: critical}
        annotations: {summary: A process keeps crashing or hanging. Run pintle-kube status.}
      - alert: PintleNearQuota
        expr: etcd_mvcc_db_total_size_in_bytes{job="kube-etcd"} / etcd_server_quota_backend_bytes > 0.8
        for: 10m
        labels: {severity: warning}
        annotations: {summary: The store will soon refuse new objects.}
      - alert: PintleNoUsableBackup
        expr: pintle_backup_local_none_usable{job="kube-etcd"} == 1
        labels: {severity: warning}
        annotations: {summary: A server has no usable backup. Run pintle-kube status.}
      - alert: PintleBucketFails
        expr: pintle_backup_offsite_fault{job="kube-etcd"} == 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: A server cannot keep the bucket up to date. Run pintle-kube status.}

prometheus:
  additionalRulesForClusterRole:
  - {verbs: [get], nonResourceURLs: [/metrics/store]}
  prometheusSpec:
    configMaps: [pintle-kubelet-ca]
    additionalScrapeConfigs:

    # Each server, until it is removed from the cluster.
    - job_name: apiserver
      <<: &server
        scheme: https
        authorization: &token {credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token}
        tls_config:
          ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
          server_name: kubernetes
        kubernetes_sd_configs:
        - {role: endpoints, namespaces: {names: [kube-system]}}
      relabel_configs:
      - &api
        action: keep
        source_labels: &port [__meta_kubernetes_service_name, __meta_kubernetes_endpoint_port_name]
        regex: pintle-servers;https
    - job_name: kube-etcd
      <<: *server
      metrics_path: /metrics/store
      relabel_configs: [*api]
    - job_name: kube-controller-manager
      <<: *server
      relabel_configs:
      - {action: keep, source_labels: *port, regex: pintle-servers;controller-manager}
    - job_name: kube-scheduler
      <<: *server
      relabel_configs:
      - {action: keep, source_labels: *port, regex: pintle-servers;scheduler}

    # Each Node, at its kubelet's port.
    - job_name: kubelet
      <<: &node
        scheme: https
        authorization: *token
        tls_config: {ca_file: /etc/prometheus/configmaps/pintle-kubelet-ca/ca.crt}
        kubernetes_sd_configs: [{role: node}]
        honor_labels: true
        honor_timestamps: false  # so that a container's series end with it
      relabel_configs: &kubelet
      - &name {source_labels: [__meta_kubernetes_node_name], target_label: node}
      - {source_labels: [__metrics_path__], target_label: metrics_path}
      - {target_label: job, replacement: kubelet}
      metric_relabel_configs:  # the last two jobs have these
      - {action: drop, source_labels: [__name__], regex: (kubeproxy|pintle_proxy|coredns)_.*}
    - job_name: kubelet-cadvisor
      <<: *node
      metrics_path: /metrics/cadvisor
      relabel_configs: *kubelet
    - job_name: kubelet-probes
      <<: *node
      metrics_path: /metrics/probes
      relabel_configs: *kubelet
    - job_name: kube-proxy
      <<: *node
      metrics_path: /metrics/proxy
      relabel_configs: [*name]
    - job_name: coredns
      <<: *node
      metrics_path: /metrics/dns
      relabel_configs: [*name]
