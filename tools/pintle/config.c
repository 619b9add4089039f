/* config.c - see config.h. The table of flags is in flags.def. */
#include "tools/pintle/config.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/container.h"
#include "base/input_file.h"
#include "base/loop_count.h"
#include "base/mem.h"
#include "base/slice.h"
#include "raft/peer/limits.h"
#include "tools/pintle/config_check.h"
#include "tools/pintle/config_file.h"
#include "tools/pintle/config_log.h"
#include "tools/pintle/flag_table.h"
#include "tools/pintle/gateway_tcp.h"
#include "tools/pintle/grpc_proxy.h"
#include "tools/pintle/help.h"
#include "tools/pintle/secrets.h"
#include "tools/pintle/urls.h"
#include "tools/pintle/yaml.h"
#include "wal/wal.h"

#define RAFT_TIMEOUT_MIN_NS INT64_C(5000000000)
#define REQUEST_BYTES_MAX (512u << 20) /* of --max-request-bytes */
static_assert(REQUEST_BYTES_MAX < WAL_RECORD_BYTES_MAX && PEER_MESSAGE_BYTES_MAX < WAL_RECORD_BYTES_MAX, "the log refuses no entry");

/* --- filling ------------------------------------------------------------------------------------------------------ */

static uint64_t duration_ms(struct flag_set *f, const struct flag_key *key, uint64_t fallback_ms)
{
    int64_t ns = flag_number(f, key);
    return ns <= 0 ? fallback_ms : (uint64_t)ns / 1000000u;
}

static uint32_t bounded(uint64_t v, uint32_t max)
{
    return v > max ? max : (uint32_t)v;
}

static void fill_paths(struct config *c)
{
    struct flag_set *f = &c->flags;
    const char *dir = flag_text(f, OPT_DATA_DIR);
    const char *wal = flag_text(f, OPT_WAL_DIR);
    c->name = flag_text(f, OPT_NAME);
    c->data_dir = dir[0] != '\0' ? xstrdup(dir) : xasprintf("%s.etcd", c->name);
    c->wal_dir = wal[0] != '\0' ? xstrdup(wal) : xasprintf("%s/member/wal", c->data_dir);
    c->snap_dir = xasprintf("%s/member/snap", c->data_dir);
    if (dir[0] == '\0') {
        log_warn(c->log, "'data-dir' was empty; using default", F_STR("data-dir", c->data_dir));
    }
}

/* Left at its default, the initial cluster is this member alone at its advertised URLs. */
static void fill_cluster(struct config *c)
{
    struct flag_set *f = &c->flags;
    const struct flag_value *v = flag(f, OPT_INITIAL_CLUSTER);
    bool srv = c->srv_domain[0] != '\0' || flag_text(f, OPT_DISCOVERY_SRV_NAME)[0] != '\0';
    if ((v->changed && !c->discovers) || srv) {
        c->initial_cluster = xstrdup(v->changed ? v->text : "");
        return;
    }
    struct bytes b = {0};
    for (char **u = c->advertise_peer; *u != NULL; u++) {
        bytes_printf(&b, "%s%s=%s", b.len > 0 ? "," : "", c->name, *u);
    }
    c->initial_cluster = xstrndup((const char *)b.data, b.len);
    bytes_deinit(&b);
}

/* Peers are called from the first address among the advertised ones that others can see. */
static void fill_local_address(struct config *c)
{
    if (!flag_gate(&c->flags, GATE_SET_MEMBER_LOCAL_ADDR)) {
        return;
    }
    const char *const *urls = (const char *const *)c->advertise_peer;
    log_info(c->log, "searching for a suitable member local address in AdvertisePeerURLs", F_STRS("advertise-peer-urls", urls));
    for (; *urls != NULL && c->local_address == NULL; urls++) {
        c->local_address = url_outer_address(*urls);
    }
    if (c->local_address != NULL) {
        log_info(c->log, "setting member local address", F_STR("LocalAddr", c->local_address));
    } else {
        log_warn(c->log, "unable to set a member local address due to lack of suitable local addresses",
                 F_STRS("advertise-peer-urls", (const char *const *)c->advertise_peer));
    }
}

static void fill(struct config *c)
{
    struct flag_set *f = &c->flags;
    fill_paths(c);
    c->listen_client = flag_urls(f, OPT_LISTEN_CLIENT_URLS);
    c->advertise_client = flag_urls(f, OPT_ADVERTISE_CLIENT_URLS);
    c->listen_peer = flag_urls(f, OPT_LISTEN_PEER_URLS);
    c->advertise_peer = flag_urls(f, OPT_INITIAL_ADVERTISE_PEER_URLS);
    char **endpoints = flag_urls(f, OPT_DISCOVERY_ENDPOINTS);
    fill_local_address(c);
    c->srv_domain = flag_text(f, OPT_DISCOVERY_SRV);
    c->discovers = endpoints != NULL && endpoints[0] != NULL;
    c->cluster_token = flag_text(f, c->discovers ? OPT_DISCOVERY_TOKEN : OPT_INITIAL_CLUSTER_TOKEN);
    fill_cluster(c);
    c->heartbeat_ms = bounded(flag_count(f, OPT_HEARTBEAT_INTERVAL), 50000);
    c->election_ms = bounded(flag_count(f, OPT_ELECTION_TIMEOUT), 50000);
    c->quota_flag = flag_number(f, OPT_QUOTA_BACKEND_BYTES);
    c->max_request_bytes = bounded(flag_count(f, OPT_MAX_REQUEST_BYTES), REQUEST_BYTES_MAX);
    c->max_txn_ops = bounded(flag_count(f, OPT_MAX_TXN_OPS), UINT32_MAX);
    c->max_streams = bounded(flag_count(f, OPT_MAX_CONCURRENT_STREAMS), UINT32_MAX);
    uint64_t progress = duration_ms(f, OPT_WATCH_PROGRESS_NOTIFY_INTERVAL, 600000);
    c->progress_interval_ms = progress < 100 ? 100 : progress;
    c->keepalive_min_ms = duration_ms(f, OPT_GRPC_KEEPALIVE_MIN_TIME, 300000);
    c->keepalive_interval_ms = duration_ms(f, OPT_GRPC_KEEPALIVE_INTERVAL, 0);
    c->keepalive_timeout_ms = duration_ms(f, OPT_GRPC_KEEPALIVE_TIMEOUT, 20000);
    int64_t batch = flag_number(f, OPT_COMPACTION_BATCH_LIMIT);
    c->compaction_pause_ms = duration_ms(f, OPT_COMPACTION_SLEEP_INTERVAL, 0);
    c->compaction_batch_limit = batch <= 0 ? 1000 : bounded((uint64_t)batch, 1000000);
    uint64_t catch_up = flag_count(f, OPT_SNAPSHOT_CATCHUP_ENTRIES);
    c->catch_up_entries = catch_up == 0 ? 5000 : catch_up;
    int64_t learners = flag_number(f, OPT_MAX_LEARNERS);
    c->max_learners = bounded((uint64_t)learners, UINT32_MAX - 1); /* checked: not negative */
    c->existing_cluster = strcmp(flag_text(f, OPT_INITIAL_CLUSTER_STATE), "existing") == 0;
    c->force_new_cluster = flag_yes(f, OPT_FORCE_NEW_CLUSTER);
    c->strict_reconfig = flag_yes(f, OPT_STRICT_RECONFIG_CHECK);
    c->fast_forward = flag_yes(f, OPT_INITIAL_ELECTION_TICK_ADVANCE);
    c->pre_vote = flag_yes(f, OPT_PRE_VOTE);
    c->no_sync = flag_yes(f, OPT_UNSAFE_NO_FSYNC);
    c->self_heal = flag_yes(f, OPT_SELF_HEAL);
    uint64_t loops = flag_count(f, OPT_IO_LOOPS);
    c->n_cores = cores_usable();
    c->memory_bytes = memory_usable();
    c->n_loops = loops == 0 ? loop_count(LOOPS_OF_STORE, c->n_cores, c->memory_bytes) : bounded(loops, 64);
}

static void on_variable(void *arg, const char *setting, bool known)
{
    struct config *c = arg;
    char *entry = secrets_hide(setting);
    if (strncmp(entry, "ETCD_VERSION=", 13) == 0) {
        log_warn(c->log, "cannot set special environment variable", F_STR("key", "ETCD_VERSION"));
    } else if (!known) {
        log_warn(c->log, "unrecognized environment variable", F_STR("environment-variable", entry));
    } else {
        char *name = xstrndup(entry, strcspn(entry, "="));
        log_info(c->log, "recognized and used environment variable", F_STR("variable-name", name), F_STR("variable-value", strchr(entry, '=') + 1));
        free(name);
    }
    free(entry);
}

static void on_old_name(void *arg, const char *old, const char *instead)
{
    struct config *c = arg;
    char *text = xasprintf("--%s is a flag of an older etcd, which 3.7 has no more. Use '%s' instead.", old, instead);
    log_msg(c->log, LOG_WARN, text);
    free(text);
}

/* What etcd says of flags that it will not have for long. */
static void warn_deprecated(struct config *c)
{
    if (flag_is_set(&c->flags, OPT_MAX_SNAPSHOTS)) {
        log_msg(c->log, LOG_WARN, "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.");
    }
    if (flag_is_set(&c->flags, OPT_V2_DEPRECATION)) {
        log_msg(c->log, LOG_WARN, "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input.");
    }
}

/* Links to other members wait five seconds at least. */
static void raise_timeout(struct config *c, const struct flag_key *key)
{
    if (flag_number(&c->flags, key) < RAFT_TIMEOUT_MIN_NS) {
        char *text = xasprintf("%s increased to minimum value: 5s", key->name);
        log_msg(c->log, LOG_INFO, text);
        free(text);
    }
}

/* --- where the flags come from --------------------------------------------------------------------------------------- */

static enum err read_file(struct config *c, const char *path, bool *is_url, struct err_ctx *ec)
{
    struct bytes text = {0};
    enum err e = input_file_read(path, DOC_BYTES_MAX, &text, ec);
    if (e == ERR_LIMIT) {
        e = doc_refuse_size(ec);
    } else {
        e = e == OK ? config_file_apply(&c->flags, bytes_slice(&text), c->log, is_url, ec) : ERR_INVALID;
    }
    if (e == OK && doc_has_more(bytes_slice(&text))) {
        log_warn(c->log, "the configuration file has several YAML documents; as in etcd, only the first counts", F_STR("path", path));
    }
    bytes_deinit(&text);
    return e;
}

/* All of the configuration is in a file: what command line and environment say does not count. */
static enum err from_file(struct config *c, const char *path, bool *is_url, struct err_ctx *ec)
{
    char *copy = xstrdup(path);
    flag_set_deinit(&c->flags);
    flag_set_init(&c->flags, flag_table);
    enum err e = read_file(c, copy, is_url, ec);
    if (e == OK) {
        e = flag_set_modernize(&c->flags, on_old_name, c, ec);
    }
    c->file = copy;
    return e;
}

static enum err from_flags(struct config *c, char **environ_list, struct err_ctx *ec)
{
    warn_deprecated(c);
    enum err e = flag_set_environment(&c->flags, environ_list, on_variable, c, ec);
    if (e == OK) {
        e = flag_set_modernize(&c->flags, on_old_name, c, ec);
    }
    if (e == OK) {
        raise_timeout(c, OPT_RAFT_READ_TIMEOUT);
        raise_timeout(c, OPT_RAFT_WRITE_TIMEOUT);
    }
    return e;
}

static const char *file_of(struct config *c, char **environ_list)
{
    const char *path = flag_text(&c->flags, OPT_CONFIG_FILE);
    for (char **p = environ_list; path[0] == '\0' && *p != NULL; p++) {
        path = strncmp(*p, "ETCD_CONFIG_FILE=", 17) == 0 ? *p + 17 : path;
    }
    return path;
}

/* The logger of the flags takes the place of that of the start. */
static enum err open_log(struct config *c, struct err_ctx *ec)
{
    struct logger *log = NULL;
    enum err e = config_log_open(&c->flags, &log, ec);
    if (e == OK) {
        log_destroy(&c->log);
        c->log = log;
    }
    return e;
}

static int load(struct config *c, char **environ_list)
{
    struct err_ctx ec = {{0}};
    bool is_url = false;
    c->log = log_create(STDERR_FILENO, LOG_INFO, LOG_JSON, clock_real());
    const char *path = file_of(c, environ_list);
    enum err e = path[0] != '\0' ? from_file(c, path, &is_url, &ec) : from_flags(c, environ_list, &ec);
    if (e == ERR_EXISTS) {
        log_fatal(c->log,
                  "conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or "
                  "disable flag))",
                  F_STR("environment-variable", ec.text));
        return 1;
    }
    if (is_url) {
        (void)fprintf(stderr, "%s\n", ec.text);
        return 1;
    }
    if (e == OK) {
        e = open_log(c, &ec);
        if (e == ERR_UNSUPPORTED) {
            (void)fprintf(stderr, "panic: %s\n", ec.text);
            return 2;
        }
    }
    if (e == OK) {
        e = config_check(c, &ec);
    }
    if (e == OK && c->file != NULL) {
        log_info(c->log, "loaded server configuration, other configuration command line flags and environment variables will be ignored if provided",
                 F_STR("path", c->file));
    }
    if (e == OK) {
        e = config_check_support(c, &ec);
    }
    if (e != OK) {
        log_warn(c->log, "failed to verify flags", F_STR("error", ec.text));
        return 1;
    }
    fill(c);
    return -1;
}

int config_load(struct config *c, int argc, char **argv, char **environ_list, bool embedded)
{
    struct err_ctx ec = {{0}};
    memset(c, 0, sizeof(*c));
    c->embedded = embedded;
    if (argc > 1 && strcmp(argv[1], "gateway") == 0) {
        return gateway_main(argc, argv);
    }
    if (argc > 1 && strcmp(argv[1], "grpc-proxy") == 0) {
        return grpc_proxy_main(argc, argv);
    }
    flag_set_init(&c->flags, flag_table);
    enum err e = flags_parse(&c->flags, (const char *const *)argv + 1, argc > 0 ? (size_t)argc - 1 : 0, &ec);
    if (e == ERR_END) {
        help_usage();
        help_flags();
        return 0;
    }
    if (e != OK) {
        (void)fprintf(stderr, "%s\n", ec.text);
        help_usage();
        return 2;
    }
    if (c->flags.n_args > 0) {
        char *text = xasprintf("\"%s\" is not a valid flag", c->flags.args[0]);
        c->log = log_create(STDERR_FILENO, LOG_INFO, LOG_JSON, clock_real());
        log_warn(c->log, "failed to verify flags", F_STR("error", text));
        free(text);
        return 1;
    }
    if (flag_yes(&c->flags, OPT_VERSION)) {
        help_version();
        return 0;
    }
    return load(c, environ_list);
}

enum err config_try(struct config *c, char **environ_list, struct err_ctx *ec)
{
    bool is_url = false;
    const char *path = file_of(c, environ_list);
    enum err e = path[0] != '\0' ? from_file(c, path, &is_url, ec) : from_flags(c, environ_list, ec);
    if (e != OK) {
        return e == ERR_EXISTS ? err_wrap(ec, e, "a flag contradicts its variable") : e;
    }
    preflight_absorb(c->findings, config_log_open(&c->flags, NULL, ec), ec->text);
    preflight_absorb(c->findings, config_check(c, ec), ec->text);
    preflight_absorb(c->findings, config_check_support(c, ec), ec->text);
    fill(c);
    return OK;
}

void config_deinit(struct config *c)
{
    free(c->file);
    free(c->data_dir);
    free(c->wal_dir);
    free(c->snap_dir);
    free(c->initial_cluster);
    free(c->local_address);
    log_destroy(&c->log);
    flag_set_deinit(&c->flags);
}
