/* apiserver_flags.c - the flags of kube-apiserver. */
#include "tools/cli/flags.h"
#include "tools/pintle-kube/apiserver.h"

static const struct flag flags[] = {
    {"secure-port", 0, FLAG_INT, "6443", "port to listen on"},
    {"cert-dir", 0, FLAG_STRING, "/var/run/kubernetes", "home of apiserver.crt and its key"},
    {"advertise-address", 0, FLAG_STRING, NULL,
     "IP address at which the cluster reaches this server"},
    {"external-hostname", 0, FLAG_STRING, NULL, "host name at which outside clients reach it"},
    {"service-cluster-ip-range", 0, FLAG_STRING, "10.0.0.0/24", "one CIDR for each IP family"},
    {"service-node-port-range", 0, FLAG_STRING, "30000-32767", "ports for NodePort services"},
    {"kubernetes-service-node-port", 0, FLAG_INT, NULL, "node port of the service kubernetes"},
    {"endpoint-reconciler-type", 0, FLAG_STRING, "lease", "none leaves its endpoints alone"},
    {"allow-privileged", 0, FLAG_BOOL, NULL, "allow privileged containers"},
    {"runtime-config", 0, FLAG_STRINGS, NULL, "turn APIs off, as in batch/v1=false"},
    {"cors-allowed-origins", 0, FLAG_STRINGS, NULL, "regular expressions for web origins"},
    {"strict-transport-security-directives", 0, FLAG_STRINGS, NULL, "parts of the HSTS header"},
    {"egress-selector-config-file", 0, FLAG_STRING, NULL, "accepted if every connection is Direct"},

    {"etcd-prefix", 0, FLAG_STRING, "/registry", "prefix of all keys in the store"},
    {"etcd-compaction-interval", 0, FLAG_DURATION, "5m0s", "history to keep; 0 keeps all"},
    {"event-ttl", 0, FLAG_DURATION, "1h0m0s", "lifetime of events"},
    {"encryption-provider-config", 0, FLAG_STRING, NULL, "an EncryptionConfiguration"},
    {"encryption-provider-config-automatic-reload", 0, FLAG_BOOL, NULL,
     "follow changes of that file"},

    {"request-timeout", 0, FLAG_DURATION, "1m0s", "time limit of a request"},
    {"min-request-timeout", 0, FLAG_INT, "1800", "seconds before the server may end a watch"},
    {"max-requests-inflight", 0, FLAG_INT, "400", "seats that the priority levels share"},
    {"max-mutating-requests-inflight", 0, FLAG_INT, "200", "further seats"},
    {"shutdown-delay-duration", 0, FLAG_DURATION, NULL, "time to keep serving after SIGTERM"},

    {"anonymous-auth", 0, FLAG_BOOL, "true", "accept requests without credentials"},
    {"client-ca-file", 0, FLAG_STRING, NULL, "authorities that sign client certificates"},
    {"token-auth-file", 0, FLAG_STRING, NULL, "CSV file of static tokens"},
    {"enable-bootstrap-token-auth", 0, FLAG_BOOL, NULL, "accept bootstrap tokens"},
    {"requestheader-client-ca-file", 0, FLAG_STRING, NULL, "authorities of authenticating proxies"},
    {"requestheader-allowed-names", 0, FLAG_STRINGS, NULL, "common names of these proxies"},
    {"requestheader-username-headers", 0, FLAG_STRINGS, NULL, "headers with the user's name"},
    {"requestheader-uid-headers", 0, FLAG_STRINGS, NULL, "headers with the user's UID"},
    {"requestheader-group-headers", 0, FLAG_STRINGS, NULL, "headers with the user's groups"},
    {"requestheader-extra-headers-prefix", 0, FLAG_STRINGS, NULL, "prefixes of further headers"},
    {"api-audiences", 0, FLAG_STRINGS, NULL, "accepted audiences; by default the issuers"},
    {"service-account-issuer", 0, FLAG_STRINGS, NULL, "accepted issuers; the first one signs"},
    {"service-account-key-file", 0, FLAG_STRINGS, NULL, "keys that verify tokens"},
    {"service-account-signing-key-file", 0, FLAG_STRING, NULL, "key that signs tokens"},
    {"service-account-jwks-uri", 0, FLAG_STRING, NULL, "published URL of the public keys"},
    {"service-account-max-token-expiration", 0, FLAG_DURATION, NULL, "longest life of a token"},
    {"service-account-extend-token-expiration", 0, FLAG_BOOL, "true",
     "let pods' tokens last a year"},
    {"service-account-lookup", 0, FLAG_BOOL, "true", "a legacy token needs its Secret"},
    {"authorization-mode", 0, FLAG_STRINGS, "AlwaysAllow", "Node, RBAC, AlwaysAllow, AlwaysDeny"},
    {"authorization-config", 0, FLAG_STRING, NULL, "these modes as an AuthorizationConfiguration"},

    {"enable-admission-plugins", 0, FLAG_STRINGS, NULL, "plugins beyond the default ones"},
    {"disable-admission-plugins", 0, FLAG_STRINGS, NULL, "default plugins to leave out"},
    {"admission-control-config-file", 0, FLAG_STRING, NULL, "an AdmissionConfiguration"},
    {"default-not-ready-toleration-seconds", 0, FLAG_INT, "300", "a pod's stay on such a node"},
    {"default-unreachable-toleration-seconds", 0, FLAG_INT, "300", "a pod's stay on such a node"},

    {"audit-policy-file", 0, FLAG_STRING, NULL, "an audit.k8s.io/v1 Policy"},
    {"audit-log-path", 0, FLAG_STRING, NULL, "audit log; - is standard output"},
    {"audit-log-maxsize", 0, FLAG_INT, "100", "MiB at which the log is rotated; 0 for never"},
    {"audit-log-maxage", 0, FLAG_INT, NULL, "days to keep rotated logs; 0 for no limit"},
    {"audit-log-maxbackup", 0, FLAG_INT, NULL, "rotated logs to keep; 0 for all"},
    {"audit-log-compress", 0, FLAG_BOOL, NULL, "compress rotated logs with gzip"},
    {"audit-log-format", 0, FLAG_STRING, "json", "json is the only format"},
    {"audit-log-mode", 0, FLAG_STRING, "blocking", "blocking or batch; both write at once"},

    {"kubelet-certificate-authority", 0, FLAG_STRING, NULL, "authority of kubelets' certificates"},
    {"kubelet-client-certificate", 0, FLAG_STRING, NULL, "client certificate for kubelets"},
    {"kubelet-client-key", 0, FLAG_STRING, NULL, "key of that certificate"},
    {"kubelet-preferred-address-types", 0, FLAG_STRINGS, NULL, "node address types, best first"},
    {"kubelet-port", 0, FLAG_INT, "10250", "port of a node that reports none"},
    {"proxy-client-cert-file", 0, FLAG_STRING, NULL, "client certificate for aggregated servers"},
    {"proxy-client-key-file", 0, FLAG_STRING, NULL, "key of that certificate"},
    {"aggregator-reject-forwarding-redirect", 0, FLAG_BOOL, "true", "refuse their redirects"},
    {"enable-aggregator-routing", 0, FLAG_BOOL, NULL, "call endpoints instead of cluster IPs"},
    {0},
};

const struct option_group apiserver_options = {
    .flags = flags,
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
               "kubelet-read-only-port authentication-token-webhook-version "
               "authorization-webhook-version coordinated-leadership-lease-duration "
               "coordinated-leadership-renew-deadline coordinated-leadership-retry-period "
               "peer-advertise-ip peer-advertise-port tracing-config-file watch-cache-sizes",
    .ignored_switches = "audit-log-batch-throttle-enable "
                        "audit-log-truncate-enabled enable-garbage-collector enable-logs-handler "
                        "enable-priority-and-fairness shutdown-send-retry-after watch-cache",
    .refused = "admission-control audit-webhook-config-file authentication-config "
               "authentication-token-webhook-config-file "
               "authorization-policy-file authorization-webhook-config-file "
               "oidc-ca-file oidc-client-id oidc-groups-claim "
               "oidc-groups-prefix oidc-issuer-url oidc-required-claim oidc-signing-algs "
               "oidc-username-claim oidc-username-prefix peer-ca-file "
               "service-account-signing-endpoint",
};
