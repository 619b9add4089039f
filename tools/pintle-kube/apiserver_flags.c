/* apiserver_flags.c - the flags of kube-apiserver. */
#include "tools/cli/flags.h"
#include "tools/pintle-kube/apiserver.h"

static const struct flag flags[] = {
    {"secure-port", 0, FLAG_INT, "6443", "HTTPS port of the API"},
    {"cert-dir", 0, FLAG_STRING, "/var/run/kubernetes",
     "directory for a self-signed certificate, used without --tls-cert-file"},
    {"advertise-address", 0, FLAG_STRING, NULL,
     "IP address at which nodes and pods reach this server"},
    {"external-hostname", 0, FLAG_STRING, NULL,
     "host name at which clients outside the cluster reach this server"},
    {"service-cluster-ip-range", 0, FLAG_STRING, "10.0.0.0/24",
     "CIDR of Service IPs, or one per IP family"},
    {"service-node-port-range", 0, FLAG_STRING, "30000-32767", "ports for NodePort Services"},
    {"kubernetes-service-node-port", 0, FLAG_INT, NULL,
     "expose the Service \"kubernetes\" on this node port"},
    {"endpoint-reconciler-type", 0, FLAG_STRING, "lease",
     "lease or master-count: maintain the endpoints of the Service \"kubernetes\"; none: do not"},
    {"allow-privileged", 0, FLAG_BOOL, NULL, "allow privileged containers"},
    {"runtime-config", 0, FLAG_STRINGS, NULL, "APIs to turn off, as in batch/v1=false"},
    {"cors-allowed-origins", 0, FLAG_STRINGS, NULL,
     "regular expressions for the origins that CORS allows"},
    {"strict-transport-security-directives", 0, FLAG_STRINGS, NULL,
     "directives to send in the HSTS header"},
    {"egress-selector-config-file", 0, FLAG_STRING, NULL,
     "EgressSelectorConfiguration file; only Direct connections are supported"},

    {"etcd-prefix", 0, FLAG_STRING, "/registry", "prefix of all keys in the store"},
    {"etcd-compaction-interval", 0, FLAG_DURATION, "5m0s",
     "time between compactions of the store; 0 for none"},
    {"event-ttl", 0, FLAG_DURATION, "1h0m0s", "time after which Events expire"},
    {"encryption-provider-config", 0, FLAG_STRING, NULL,
     "EncryptionConfiguration file, for encryption at rest"},
    {"encryption-provider-config-automatic-reload", 0, FLAG_BOOL, NULL,
     "reload the encryption configuration when it changes"},

    {"request-timeout", 0, FLAG_DURATION, "1m0s",
     "timeout of a request, except watches and streams"},
    {"min-request-timeout", 0, FLAG_INT, "1800",
     "seconds before the server may end a watch that has no timeout"},
    {"max-requests-inflight", 0, FLAG_INT, "400",
     "concurrent requests that the priority levels share, added to "
     "--max-mutating-requests-inflight"},
    {"max-mutating-requests-inflight", 0, FLAG_INT, "200",
     "concurrent requests that the priority levels share, added to --max-requests-inflight"},
    {"shutdown-delay-duration", 0, FLAG_DURATION, NULL, "time to keep serving after SIGTERM"},

    {"anonymous-auth", 0, FLAG_BOOL, "true", "accept requests without credentials"},
    {"client-ca-file", 0, FLAG_STRING, NULL, "CA bundle that verifies client certificates"},
    {"token-auth-file", 0, FLAG_STRING, NULL, "CSV file of static bearer tokens"},
    {"enable-bootstrap-token-auth", 0, FLAG_BOOL, NULL, "accept bootstrap tokens"},
    {"requestheader-client-ca-file", 0, FLAG_STRING, NULL,
     "CA bundle that verifies authenticating proxies"},
    {"requestheader-allowed-names", 0, FLAG_STRINGS, NULL,
     "common names that an authenticating proxy's certificate may have"},
    {"requestheader-username-headers", 0, FLAG_STRINGS, NULL,
     "headers in which an authenticating proxy sends the user name"},
    {"requestheader-uid-headers", 0, FLAG_STRINGS, NULL,
     "headers in which an authenticating proxy sends the UID"},
    {"requestheader-group-headers", 0, FLAG_STRINGS, NULL,
     "headers in which an authenticating proxy sends groups"},
    {"requestheader-extra-headers-prefix", 0, FLAG_STRINGS, NULL,
     "prefixes of the headers in which an authenticating proxy sends extra attributes"},
    {"api-audiences", 0, FLAG_STRINGS, NULL,
     "audiences that a token may have; by default the service account issuers"},
    {"service-account-issuer", 0, FLAG_STRINGS, NULL,
     "issuers that a service account token may have; new tokens get the first"},
    {"service-account-key-file", 0, FLAG_STRINGS, NULL,
     "PEM keys that verify service account tokens"},
    {"service-account-signing-key-file", 0, FLAG_STRING, NULL,
     "private key that signs service account tokens"},
    {"service-account-jwks-uri", 0, FLAG_STRING, NULL,
     "URL of the public keys, as OpenID discovery publishes it"},
    {"service-account-max-token-expiration", 0, FLAG_DURATION, NULL,
     "longest lifetime of a service account token"},
    {"service-account-extend-token-expiration", 0, FLAG_BOOL, "true",
     "extend the tokens mounted in pods to a year, for clients that never reload them"},
    {"service-account-lookup", 0, FLAG_BOOL, "true",
     "reject a legacy service account token whose Secret is gone"},
    {"authorization-mode", 0, FLAG_STRINGS, "AlwaysAllow",
     "authorizers, in order: Node, RBAC, AlwaysAllow, AlwaysDeny"},
    {"authorization-config", 0, FLAG_STRING, NULL,
     "AuthorizationConfiguration file, instead of --authorization-mode"},

    {"enable-admission-plugins", 0, FLAG_STRINGS, NULL,
     "admission plugins to add to the default ones"},
    {"disable-admission-plugins", 0, FLAG_STRINGS, NULL, "default admission plugins to turn off"},
    {"admission-control-config-file", 0, FLAG_STRING, NULL, "AdmissionConfiguration file"},
    {"default-not-ready-toleration-seconds", 0, FLAG_INT, "300",
     "seconds before a pod is evicted from a node that is not ready"},
    {"default-unreachable-toleration-seconds", 0, FLAG_INT, "300",
     "seconds before a pod is evicted from an unreachable node"},

    {"audit-policy-file", 0, FLAG_STRING, NULL, "audit Policy file (audit.k8s.io/v1)"},
    {"audit-log-path", 0, FLAG_STRING, NULL, "audit log file; - for standard output"},
    {"audit-log-maxsize", 0, FLAG_INT, "100", "rotate the audit log at this many MiB; 0 for never"},
    {"audit-log-maxage", 0, FLAG_INT, NULL, "days to keep rotated audit logs; 0 for no limit"},
    {"audit-log-maxbackup", 0, FLAG_INT, NULL, "rotated audit logs to keep; 0 keeps all"},
    {"audit-log-compress", 0, FLAG_BOOL, NULL, "gzip rotated audit logs"},
    {"audit-log-format", 0, FLAG_STRING, "json", "audit log format; only json is supported"},
    {"audit-log-mode", 0, FLAG_STRING, "blocking",
     "blocking or batch; both write each audit event at once"},

    {"kubelet-certificate-authority", 0, FLAG_STRING, NULL,
     "CA bundle that verifies kubelets; without it they are not verified"},
    {"kubelet-client-certificate", 0, FLAG_STRING, NULL,
     "client certificate to present to kubelets"},
    {"kubelet-client-key", 0, FLAG_STRING, NULL, "private key of --kubelet-client-certificate"},
    {"kubelet-preferred-address-types", 0, FLAG_STRINGS, NULL,
     "types of node address at which to reach a kubelet, best first"},
    {"kubelet-port", 0, FLAG_INT, "10250", "kubelet port of a Node that reports none"},
    {"resource-metrics", 0, FLAG_BOOL, NULL,
     "serve metrics.k8s.io, for kubectl top and autoscalers, without metrics-server"},
    {"proxy-client-cert-file", 0, FLAG_STRING, NULL,
     "client certificate to present to aggregated API servers"},
    {"proxy-client-key-file", 0, FLAG_STRING, NULL, "private key of --proxy-client-cert-file"},
    {"aggregator-reject-forwarding-redirect", 0, FLAG_BOOL, "true",
     "answer 502 when an aggregated API server redirects"},
    {"enable-aggregator-routing", 0, FLAG_BOOL, NULL,
     "reach webhooks and aggregated API servers at their endpoints, not their cluster IPs"},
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
