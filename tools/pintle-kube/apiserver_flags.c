/* apiserver_flags.c - the flags of kube-apiserver. */
#include "tools/pintle-kube/apiserver.h"

const struct option_group apiserver_options = {
    .flags = apiserver_flags,
    .ignored = "apiserver-count audit-log-batch-buffer-size audit-log-batch-max-size "
               "audit-log-batch-max-wait audit-log-batch-throttle-burst "
               "audit-log-batch-throttle-qps audit-log-truncate-max-batch-size "
               "audit-log-truncate-max-event-size audit-log-version cloud-config "
               "cloud-provider debug-socket-path default-watch-cache-size "
               "delete-collection-workers etcd-count-metric-poll-period "
               "etcd-db-metric-poll-interval etcd-healthcheck-timeout etcd-readycheck-timeout "
               "goaway-chance kubelet-timeout lease-reuse-duration-seconds livez-grace-period "
               "max-connection-bytes-per-sec shutdown-watch-termination-grace-period "
               "storage-backend storage-initialization-timeout storage-media-type "
               "kubelet-read-only-port coordinated-leadership-lease-duration "
               "coordinated-leadership-renew-deadline coordinated-leadership-retry-period "
               "peer-advertise-ip peer-advertise-port peer-ca-file "
               "tracing-config-file watch-cache-sizes",
    .ignored_switches = "audit-log-batch-throttle-enable "
                        "emulation-forward-compatible runtime-config-emulation-forward-compatible "
                        "audit-log-truncate-enabled enable-garbage-collector enable-logs-handler "
                        "enable-priority-and-fairness shutdown-send-retry-after watch-cache",
    .refused = "admission-control authorization-policy-file etcd-servers-overrides",
};
