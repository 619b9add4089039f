/* apiserver_config.c - from flags to the settings of each component. */
#include "tools/pintle-kube/apiserver.h"

#define INFLIGHT_MAX 1000000

const char *apiserver_one_of(struct program *p, const struct flag_key *key,
                             const char *const *choices)
{
    const char *value = option_text(p->flags, key);
    if (value == NULL || !str_in(value, choices)) {
        options_fail("--%s must be %s", key->name, str_join(p->arena, choices, " or "));
    }
    return value;
}

static struct kube_authn_config authn_config(struct program *p, const char *const *modes)
{
    const struct flag_set *f = p->flags;
    bool allows_all = modes == NULL || str_in("AlwaysAllow", modes);
    if (allows_all && option_on(f, OPT_ANONYMOUS_AUTH)) {
        log_msg(p->log, LOG_WARN, "anonymous access is off, because AlwaysAllow is on");
    }
    return (struct kube_authn_config){
        .anonymous = option_on(f, OPT_ANONYMOUS_AUTH) && !allows_all,
        .bootstrap_tokens = option_on(f, OPT_ENABLE_BOOTSTRAP_TOKEN_AUTH),
        .token_file = option_text(f, OPT_TOKEN_AUTH_FILE),
        .client_ca_file = option_text(f, OPT_CLIENT_CA_FILE),
        .proxy_ca_file = option_text(f, OPT_REQUESTHEADER_CLIENT_CA_FILE),
        .proxy_names = option_list(f, OPT_REQUESTHEADER_ALLOWED_NAMES),
        .proxy_user_headers = option_list(f, OPT_REQUESTHEADER_USERNAME_HEADERS),
        .proxy_uid_headers = option_list(f, OPT_REQUESTHEADER_UID_HEADERS),
        .proxy_group_headers = option_list(f, OPT_REQUESTHEADER_GROUP_HEADERS),
        .proxy_extra_prefixes = option_list(f, OPT_REQUESTHEADER_EXTRA_HEADERS_PREFIX),
        .issuers = option_list(f, OPT_SERVICE_ACCOUNT_ISSUER),
        .audiences = option_list(f, OPT_API_AUDIENCES),
        .key_files = option_list(f, OPT_SERVICE_ACCOUNT_KEY_FILE),
        .signing_key_file = option_text(f, OPT_SERVICE_ACCOUNT_SIGNING_KEY_FILE),
        .signing_endpoint = option_text(f, OPT_SERVICE_ACCOUNT_SIGNING_ENDPOINT),
        .jwks_uri = option_text(f, OPT_SERVICE_ACCOUNT_JWKS_URI),
        .external_host = option_text(f, OPT_EXTERNAL_HOSTNAME),
        .token_lifetime_max_s =
            (int64_t)option_duration_ms(f, OPT_SERVICE_ACCOUNT_MAX_TOKEN_EXPIRATION) / 1000,
        .extend_tokens = option_on(f, OPT_SERVICE_ACCOUNT_EXTEND_TOKEN_EXPIRATION),
        .lookup_legacy_tokens = option_on(f, OPT_SERVICE_ACCOUNT_LOOKUP),
    };
}

static struct kube_admit_config admit_config(const struct flag_set *f)
{
    return (struct kube_admit_config){
        .enable = option_list(f, OPT_ENABLE_ADMISSION_PLUGINS),
        .disable = option_list(f, OPT_DISABLE_ADMISSION_PLUGINS),
        .config_file = option_text(f, OPT_ADMISSION_CONTROL_CONFIG_FILE),
        .not_ready_toleration_s =
            option_number(f, OPT_DEFAULT_NOT_READY_TOLERATION_SECONDS, 0, INT32_MAX),
        .unreachable_toleration_s =
            option_number(f, OPT_DEFAULT_UNREACHABLE_TOLERATION_SECONDS, 0, INT32_MAX),
    };
}

static struct kube_connect_config connect_config(const struct flag_set *f)
{
    return (struct kube_connect_config){
        .ca_file = option_text(f, OPT_KUBELET_CERTIFICATE_AUTHORITY),
        .cert_file = option_text(f, OPT_KUBELET_CLIENT_CERTIFICATE),
        .key_file = option_text(f, OPT_KUBELET_CLIENT_KEY),
        .address_types = option_list(f, OPT_KUBELET_PREFERRED_ADDRESS_TYPES),
        .port = (uint16_t)option_number(f, OPT_KUBELET_PORT, 1, UINT16_MAX),
    };
}

static struct kube_aggregate_config aggregate_config(const struct flag_set *f)
{
    return (struct kube_aggregate_config){
        .cert_file = option_text(f, OPT_PROXY_CLIENT_CERT_FILE),
        .key_file = option_text(f, OPT_PROXY_CLIENT_KEY_FILE),
        .allow_redirects = !option_on(f, OPT_AGGREGATOR_REJECT_FORWARDING_REDIRECT),
    };
}

static struct kube_audit_config audit_config(struct program *p)
{
    const struct flag_set *f = p->flags;
    apiserver_one_of(p, OPT_AUDIT_LOG_FORMAT, STRINGS("json"));
    const char *mode =
        apiserver_one_of(p, OPT_AUDIT_LOG_MODE, STRINGS("blocking", "batch", "blocking-strict"));
    struct kube_audit_config config = {
        .policy_file = option_text(f, OPT_AUDIT_POLICY_FILE),
        .log_path = option_text(f, OPT_AUDIT_LOG_PATH),
        .log_mode = str_eq(mode, "batch")      ? AUDIT_BATCH
                    : str_eq(mode, "blocking") ? AUDIT_BLOCKING
                                               : AUDIT_BLOCKING_STRICT,
        .log = p->log,
        .webhook = apiserver_audit_webhook(p),
        .rotation =
            {
                .file_bytes_max = (uint64_t)option_number(f, OPT_AUDIT_LOG_MAXSIZE, 0, INT32_MAX)
                                  << 20,
                .age_max_days = (uint32_t)option_number(f, OPT_AUDIT_LOG_MAXAGE, 0, INT32_MAX),
                .backups_max = (uint32_t)option_number(f, OPT_AUDIT_LOG_MAXBACKUP, 0, INT32_MAX),
                .compress = option_on(f, OPT_AUDIT_LOG_COMPRESS),
            },
    };
    bool has_sink = config.log_path != NULL || config.webhook.kubeconfig != NULL;
    if ((config.policy_file != NULL) != has_sink) {
        log_msg(p->log, LOG_WARN,
                "no audit log: it needs --audit-policy-file and --audit-log-path or a webhook");
    }
    return config;
}

static struct kube_housekeeping_config housekeeping_config(struct program *p,
                                                           const struct kube_serve_config *c)
{
    const struct flag_set *f = p->flags;
    const char *reconciler =
        apiserver_one_of(p, OPT_ENDPOINT_RECONCILER_TYPE, STRINGS("lease", "master-count", "none"));
    return (struct kube_housekeeping_config){
        .compaction_interval_ms = option_duration_ms(f, OPT_ETCD_COMPACTION_INTERVAL),
        .rbac = str_in("RBAC", c->authz.modes),
        .endpoints = !str_eq(reconciler, "none"),
        .resource_metrics = option_on(f, OPT_RESOURCE_METRICS),
        .service_node_port =
            (uint16_t)option_number(f, OPT_KUBERNETES_SERVICE_NODE_PORT, 0, UINT16_MAX),
        .client_ca_file = c->authn.client_ca_file,
        .requestheader_client_ca_file = c->authn.proxy_ca_file,
        .requestheader_allowed_names = c->authn.proxy_names,
        .requestheader_username_headers = c->authn.proxy_user_headers,
        .requestheader_uid_headers = c->authn.proxy_uid_headers,
        .requestheader_group_headers = c->authn.proxy_group_headers,
        .requestheader_extra_headers_prefix = c->authn.proxy_extra_prefixes,
    };
}

struct kube_serve_config apiserver_config(struct program *p, struct store *store)
{
    const struct flag_set *f = p->flags;
    const char *const *modes = apiserver_authorization_modes(p);
    struct kube_serve_config config = {
        .loop = p->loop,
        .tasks = p->tasks,
        .store = store,
        .log = p->log,
        .metrics = p->metrics,
        .flags = options_describe(p->arena, f),
        .settings = apiserver_settings(p),
        .prefix = option_text(f, OPT_ETCD_PREFIX) != NULL ? option_text(f, OPT_ETCD_PREFIX) : "/",
        .event_ttl_s = (int64_t)option_duration_ms(f, OPT_EVENT_TTL) / 1000,
        .seats = (uint32_t)(option_number(f, OPT_MAX_REQUESTS_INFLIGHT, 0, INFLIGHT_MAX) +
                            option_number(f, OPT_MAX_MUTATING_REQUESTS_INFLIGHT, 0, INFLIGHT_MAX)),
        .rechecks = option_on(f, OPT_RECHECK_LONG_REQUESTS),
        .cors_origins = option_list(f, OPT_CORS_ALLOWED_ORIGINS),
        .transport_security =
            str_join(p->arena, option_list(f, OPT_STRICT_TRANSPORT_SECURITY_DIRECTIVES), "; "),
        .api_switches = option_list(f, OPT_RUNTIME_CONFIG),
        .encryption = {.file = option_text(f, OPT_ENCRYPTION_PROVIDER_CONFIG),
                       .reloads = option_on(f, OPT_ENCRYPTION_PROVIDER_CONFIG_AUTOMATIC_RELOAD)},
        .authn = authn_config(p, modes),
        .authz = apiserver_authz_config(p, modes),
        .admit = admit_config(f),
        .connect = connect_config(f),
        .webhooks.route_to_endpoints = option_on(f, OPT_ENABLE_AGGREGATOR_ROUTING),
        .webhooks.cluster_proxy = apiserver_cluster_proxy(p),
        .aggregate = aggregate_config(f),
        .audit = audit_config(p),
    };
    apiserver_add_login(p, &config.authn);
    config.housekeeping = housekeeping_config(p, &config);
    apiserver_check(p, &config);
    return config;
}
