/* config_check.c - see config_check.h. */
#include "engine/lease.h"
#include "tools/pintle/config_check.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/size.h"
#include "base/string_list.h"
#include "base/url.h"
#include "base/url_socket.h"
#include "engine/membership.h"
#include "raft/member/lead.h"
#include "tools/pintle/tls.h"
#include "tools/pintle/url.h"

#define ELECTION_MS_MAX 50000u
_Static_assert(3 * ELECTION_MS_MAX / 2 <= LEASE_MINIMUM_MAX_S * 1000, "a lease's digest does not depend on flags");
#define TRACING_RATE_MAX 1000000
#define QUOTA_RECOMMENDED_BYTES (INT64_C(100) << 30) /* the largest store that was measured; above it, a warning */
#define REQUEST_RECOMMENDED_BYTES (10u << 20)

/* --- URLs ----------------------------------------------------------------------------------------------------- */

/* A listener binds to an address, so its host must be one. */
static enum err check_bind(struct flag_set *f, const struct flag_key *key, struct err_ctx *ec)
{
    for (char **u = flag_urls(f, key); u != NULL && *u != NULL; u++) {
        if (url_is_socket(*u)) {
            continue;
        }
        const char *host = url_address(*u);
        size_t n = (size_t)(strrchr(host, ':') - host); /* url_check has seen the port */
        bool ip = url_host_is_ip(host, n);
        bool localhost = n == 9 && strncmp(host, "localhost", 9) == 0;
        if (!ip && !localhost) {
            return err_set(ec, ERR_INVALID, "expected IP in URL for binding (%s)", *u);
        }
        if (strlen(host + n) > 6 || atoi(host + n + 1) > UINT16_MAX) {
            return err_set(ec, ERR_INVALID, "listen tcp: address %s: invalid port", host + n + 1);
        }
    }
    return OK;
}

static enum err check_listeners(struct config *c, struct err_ctx *ec)
{
    static const struct flag_key *const flags[] = {OPT_LISTEN_PEER_URLS, OPT_LISTEN_CLIENT_URLS, OPT_LISTEN_CLIENT_HTTP_URLS, OPT_LISTEN_METRICS_URLS};
    for (size_t i = 0; i < ARRAY_LEN(flags); i++) {
        enum err e = check_bind(&c->flags, flags[i], ec);
        if (e != OK) {
            return e;
        }
    }
    return OK;
}

static enum err check_advertised(struct flag_set *f, const struct flag_key *key, const char *form, struct err_ctx *ec)
{
    const struct flag_value *v = flag(f, key);
    if (string_list_count(v->list) > MEMBER_URLS_MAX) { /* every member would store them, and then fail to open its store */
        return err_set(ec, ERR_INVALID, "--%s has more than %u URLs", key->name, MEMBER_URLS_MAX);
    }
    for (const char **u = v->list; *u != NULL; u++) {
        if (!url_is_socket(*u) && url_address(*u)[0] == ':') {
            return err_set(ec, ERR_INVALID, "--%s \"%s\" must be %s (unexpected empty host (%s))", key->name, v->text, form, *u);
        }
    }
    return OK;
}

/* --- the cluster ------------------------------------------------------------------------------------------------ */

static enum err check_bootstrap(struct config *c, struct err_ctx *ec)
{
    struct flag_set *f = &c->flags;
    const char *state = flag_text(f, OPT_INITIAL_CLUSTER_STATE);
    if (strcmp(state, "new") != 0 && strcmp(state, "existing") != 0) {
        return err_set(ec, ERR_INVALID, "unexpected clusterState \"%s\"", state);
    }
    char **endpoints = flag_urls(f, OPT_DISCOVERY_ENDPOINTS);
    bool discovers = endpoints != NULL && *endpoints != NULL;
    bool token = flag_text(f, OPT_DISCOVERY_TOKEN)[0] != '\0';
    bool srv = flag_text(f, OPT_DISCOVERY_SRV)[0] != '\0';
    bool named = flag_is_set(f, OPT_INITIAL_CLUSTER) && flag_text(f, OPT_INITIAL_CLUSTER)[0] != '\0';
    if ((named ? 1 : 0) + (srv ? 1 : 0) + (discovers ? 1 : 0) > 1) {
        return err_set(ec, ERR_INVALID,
                       "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \"discovery-endpoints\" or \"discovery-srv\"");
    }
    if (discovers != token) {
        return err_set(ec, ERR_INVALID, "both --discovery-token and --discovery-endpoints must be set");
    }
    for (; discovers && *endpoints != NULL; endpoints++) {
        if (endpoints[0][0] == '\0') {
            return err_set(ec, ERR_INVALID, "--discovery-endpoints must not contain empty endpoints");
        }
    }
    return OK;
}

static enum err check_timing(struct flag_set *f, struct err_ctx *ec)
{
    uint64_t heartbeat = flag_count(f, OPT_HEARTBEAT_INTERVAL);
    uint64_t election = flag_count(f, OPT_ELECTION_TIMEOUT);
    if (heartbeat == 0) {
        return err_set(ec, ERR_INVALID, "--heartbeat-interval must be >0 (set to 0ms)");
    }
    if (election == 0) {
        return err_set(ec, ERR_INVALID, "--election-timeout must be >0 (set to 0ms)");
    }
    if (election / 5 < heartbeat) {
        return err_set(ec, ERR_INVALID, "--election-timeout[%" PRIu64 "ms] should be at least as 5 times as --heartbeat-interval[%" PRIu64 "ms]", election,
                       heartbeat);
    }
    if (election > ELECTION_MS_MAX) {
        return err_set(ec, ERR_INVALID, "--election-timeout[%" PRIu64 "ms] is too long, and should be set less than %ums", election, ELECTION_MS_MAX);
    }
    return OK;
}

static enum err check_advertise_given(struct config *c, struct err_ctx *ec)
{
    bool missing = c->file == NULL && flag_is_set(&c->flags, OPT_LISTEN_CLIENT_URLS) && !flag_is_set(&c->flags, OPT_ADVERTISE_CLIENT_URLS);
    return missing ? err_set(ec, ERR_INVALID, "--advertise-client-urls is required when --listen-client-urls is set explicitly") : OK;
}

/* --- features ------------------------------------------------------------------------------------------------------ */

static enum err check_features(struct config *c, struct err_ctx *ec)
{
    struct flag_set *f = &c->flags;
    const char *mode = flag_text(f, OPT_AUTO_COMPACTION_MODE);
    if (strcmp(mode, "periodic") != 0 && strcmp(mode, "revision") != 0) {
        return err_set(ec, ERR_INVALID, "unknown auto-compaction-mode \"%s\"", mode);
    }
    int64_t rate = flag_number(f, OPT_DISTRIBUTED_TRACING_SAMPLING_RATE);
    if (flag_yes(f, OPT_ENABLE_DISTRIBUTED_TRACING) && (rate < 0 || rate > TRACING_RATE_MAX)) {
        return err_set(ec, ERR_INVALID, "distributed tracing configurition is not valid: (tracing sampling rate must be %s)",
                       rate < 0 ? "positive" : "less than 1000000");
    }
    bool checkpoint = flag_gate(f, GATE_LEASE_CHECKPOINT);
    bool persist = flag_gate(f, GATE_LEASE_CHECKPOINT_PERSIST);
    if (persist && !checkpoint) {
        return err_set(ec, ERR_INVALID, "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint");
    }
    if (checkpoint && !persist) {
        log_warn(c->log, "Detected that checkpointing is enabled without persistence. Consider enabling feature gate LeaseCheckpointPersist",
                 F_STR("feature-gate", "LeaseCheckpoint"));
    }
    if (flag_number(f, OPT_COMPACT_HASH_CHECK_TIME) <= 0) {
        char text[32];
        go_duration_format(flag_number(f, OPT_COMPACT_HASH_CHECK_TIME), text, sizeof(text));
        return err_set(ec, ERR_INVALID, "--compact-hash-check-time must be >0 (set to %s)", text);
    }
    if (!c->embedded && strcmp(flag_text(f, OPT_NAME), "default") == 0) {
        log_warn(c->log,
                 "it isn't recommended to use default name, please set a value for --name. Note that etcd might run into issue when multiple members "
                 "have the same default name",
                 F_STR("name", "default"));
    }
    return OK;
}

enum err config_check(struct config *c, struct err_ctx *ec)
{
    static const char client_form[] = "in the format \"host:port\", \"unix:/path/to/socket\" or \"unixs:/path/to/socket\"";
    struct preflight_findings *f = c->findings;
    enum err e = preflight_absorb(f, check_listeners(c, ec), ec->text);
    e = e != OK ? e : preflight_absorb(f, check_advertised(&c->flags, OPT_INITIAL_ADVERTISE_PEER_URLS, "\"host:port\"", ec), ec->text);
    e = e != OK ? e : preflight_absorb(f, check_advertised(&c->flags, OPT_ADVERTISE_CLIENT_URLS, client_form, ec), ec->text);
    e = e != OK ? e : preflight_absorb(f, check_bootstrap(c, ec), ec->text);
    e = e != OK ? e : preflight_absorb(f, check_timing(&c->flags, ec), ec->text);
    e = e != OK ? e : preflight_absorb(f, check_advertise_given(c, ec), ec->text);
    e = e != OK ? e : preflight_absorb(f, check_features(c, ec), ec->text);
    return e == OK ? tls_flags_check(&c->flags, ec) : e;
}

/* --- what this version does not do --------------------------------------------------------------------------------- */

/* There are no snapshot files whose number could matter: the store itself is committed all the time, and the log kept back to it. */
static void explain_snapshot_count(struct config *c)
{
    const struct flag_value *v = flag(&c->flags, OPT_SNAPSHOT_COUNT);
    if (v->changed && v->number != 0) {
        LOG_AT(c->log, c->findings != NULL ? LOG_WARN : LOG_INFO,
               "snapshot-count is not needed: every commit of the store is a snapshot, and snapshot-catchup-entries says what is kept for slow followers",
               F_UINT("snapshot-count", v->number));
    }
}

static void explain_gates(struct config *c)
{
    for (size_t i = 0; i < FLAG_N_GATES; i++) {
        bool on = flag_gate(&c->flags, (enum flag_gate_id)i);
        if (on != flag_gates[i].fallback && !flag_gates[i].works) {
            log_warn(c->log, "feature gate is accepted and has no effect in this version", F_STR("feature-gate", flag_gates[i].name), F_BOOL("value", on));
        }
    }
}

static void warn_of_large_limits(struct config *c)
{
    int64_t quota = flag_number(&c->flags, OPT_QUOTA_BACKEND_BYTES);
    uint64_t request = flag_count(&c->flags, OPT_MAX_REQUEST_BYTES);
    if (quota > QUOTA_RECOMMENDED_BYTES) {
        log_warn(c->log, "quota exceeds the maximum value", F_SIZE("quota-size", quota),
                 F_SIZE("quota-maximum-size", QUOTA_RECOMMENDED_BYTES));
    }
    if (request > REQUEST_RECOMMENDED_BYTES) {
        log_warn(c->log, "exceeded recommended request limit", F_UINT("max-request-bytes", request),
                 F_UINT("recommended-request-bytes", REQUEST_RECOMMENDED_BYTES));
    }
}

enum err config_check_support(struct config *c, struct err_ctx *ec)
{
    for (size_t i = 0; i < c->flags.n; i++) {
        const struct flag *f = c->flags.flags[i];
        const struct flag_value *v = &c->flags.values[i];
        if (f->support == FLAG_WORKS || !v->changed || strcmp(v->text, f->preset) == 0) {
            continue;
        }
        if (f->support == FLAG_REFUSED) {
            enum err e = err_set(ec, ERR_UNSUPPORTED, "--%s is not supported by this version%s", f->name,
                                 strcmp(f->name, OPT_PROXY->name) == 0 ? "; use `pintle gateway start`" : "");
            if (preflight_absorb(c->findings, e, ec->text) != OK) {
                return e;
            }
            continue;
        }
        log_warn(c->log, "flag is accepted and has no effect in this version", F_STR("flag", f->name), F_STR("value", v->text));
    }
    warn_of_large_limits(c);
    explain_gates(c);
    explain_snapshot_count(c);
    if (flag_count(&c->flags, OPT_LEADER_PRIORITY) > LEAD_PRIORITY_MAX) {
        return err_set(ec, ERR_INVALID, "--leader-priority must be between 0 and %d", LEAD_PRIORITY_MAX);
    }
    if (flag_number(&c->flags, OPT_MAX_LEARNERS) < 0) {
        return err_set(ec, ERR_UNSUPPORTED, "--max-learners below 0 is not supported by this version");
    }
    return OK;
}
