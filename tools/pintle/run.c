/* run.c - the server: flags in, member and services up, signals, down again.
 *
 * The main thread runs the first I/O loop. The other loops, the peer loop, the member loop, the log
 * and the store have threads of their own.
 * Up: the member's identity (bootstrap.c), listeners, member, threads (serve.c). Down: stop.c.
 */
#include "tools/pintle/run.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/http/tls_internal.h"
#include "base/build_info.h"
#include "base/crash.h"
#include "base/files.h"
#include "base/string_list.h"
#include "base/version.h"
#include "engine/resident.h"
#include "raft/member/quota_size.h"
#include "recovery/migrate/layout.h"
#include "tools/pintle/heal/force_flag.h"
#include "tools/pintle/heal/own_address.h"
#include "tools/pintle/heal/ownership.h"
#include "tools/pintle/process_limits.h"
#include "tools/pintle/secrets.h"
#include "tools/pintle/server.h"

static void log_configuration(const struct config *c)
{
    log_info(c->log, "starting an etcd server", F_STR("etcd-version", ETCD_VERSION),
             F_STR("pintle-version", pintle_version), F_STR("git-sha", pintle_commit),
             F_STR("name", c->name), F_STR("data-dir", c->data_dir), F_STR("wal-dir", c->wal_dir),
             F_BOOL("force-new-cluster", c->force_new_cluster),
             F_UINT("heartbeat-interval-ms", c->heartbeat_ms),
             F_UINT("election-timeout-ms", c->election_ms),
             F_BOOL("initial-election-tick-advance", c->fast_forward),
             F_UINT("snapshot-catchup-entries", c->catch_up_entries),
             F_STRS("initial-advertise-peer-urls", (const char *const *)c->advertise_peer),
             F_STRS("listen-peer-urls", (const char *const *)c->listen_peer),
             F_STRS("advertise-client-urls", (const char *const *)c->advertise_client),
             F_STRS("listen-client-urls", (const char *const *)c->listen_client),
             F_STR("initial-cluster", c->initial_cluster),
             F_STR("initial-cluster-state", c->existing_cluster ? "existing" : "new"),
             F_STR("initial-cluster-token", c->cluster_token), F_BOOL("pre-vote", c->pre_vote),
             F_UINT("max-learners", c->max_learners), F_STR("v2-deprecation", "write-only"),
             F_UINT("usable-cores", c->n_cores), F_UINT("memory-limit-bytes", c->memory_bytes),
             F_UINT("io-loops", c->n_loops));
}

static const char *tls_use(const struct tls *listener)
{
    const struct tls_config *c = listener != NULL ? tls_config_of(listener) : NULL;
    return c == NULL ? "off" : c->client_auth || c->ca_file != NULL ? "mutual" : "on";
}

/* The bucket's URL is left out, because it may hold credentials. */
static void log_settings(const struct server *s)
{
    const struct config *c = &s->config;
    const struct flag_set *f = &c->flags;
    const struct auto_compact_config compact = s->operations.auto_compact;
    struct log_field retention = F_INT("auto-compaction-retention", compact.retention);
    if (compact.mode == AUTO_COMPACT_PERIODIC || compact.mode == AUTO_COMPACT_BOUNDED) {
        retention = (struct log_field)F_NS(retention.key,
                                           MIN(compact.retention, INT64_MAX / 1000000) * 1000000);
    }
    log_info(
        c->log, "effective settings",
        F_STR("auto-compaction-mode", compact.mode == AUTO_COMPACT_OFF        ? "off"
                                      : compact.mode == AUTO_COMPACT_PERIODIC ? "periodic"
                                      : compact.mode == AUTO_COMPACT_BOUNDED
                                          ? "periodic, or earlier near the quota"
                                          : "revision"),
        retention, F_INT("quota-backend-bytes", quota_of_flag(c->quota_flag)),
        F_BOOL("quota-alarm-clears", flag_yes(f, OPT_QUOTA_ALARM_CLEARS)),
        F_BOOL("auto-defrag", flag_yes(f, OPT_AUTO_DEFRAG)),
        F_BOOL("compress-values", flag_yes(f, OPT_COMPRESS_VALUES)),
        F_STR("snapshot-schedule", s->backup != NULL ? flag_text(f, OPT_SNAPSHOT_SCHEDULE) : "off"),
        F_STR("snapshot-dir", flag_text(f, OPT_SNAPSHOT_DIR)),
        F_UINT("snapshot-retention", flag_count(f, OPT_SNAPSHOT_RETENTION)),
        F_BOOL("snapshot-bucket", s->offsite != NULL), F_STR("client-tls", tls_use(s->tls.client)),
        F_STR("peer-tls", tls_use(s->tls.peer)), F_UINT("max-request-bytes", c->max_request_bytes),
        F_UINT("max-txn-ops", c->max_txn_ops), F_BOOL("self-heal", c->self_heal),
        F_BOOL("unsafe-no-fsync", c->no_sync));
}

static void warn_without_mincore(const struct config *c)
{
    struct err_ctx ec = {{0}};
    if (resident_check(&ec) != OK) {
        log_warn(c->log,
                 "cannot tell which pages of the store are in memory, so a read from the disk "
                 "delays other requests; allow mincore in the system call filter",
                 F_STR("error", ec.text));
    }
}

/* Exits after a failed discovery. Like etcd, it blames a used token whatever the cause was. */
static _Noreturn void die_undiscovered(struct config *c, const char *text)
{
    log_warn(c->log, "failed to bootstrap; discovery token was already used",
             F_STR("discovery-token", c->cluster_token),
             F_STRS("discovery-endpoints", flag(&c->flags, OPT_DISCOVERY_ENDPOINTS)->list),
             F_STR("error", text));
    log_msg(c->log, LOG_WARN,
            "do not reuse discovery token; generate a new one to bootstrap a cluster");
    exit(1);
}

/* Exits if a sole member finds no log after a restart in place. It has lost its data directory, and
 * would otherwise found an empty cluster and serve that in place of its data. A restart for a full
 * disk is exempt, because only that can happen before the member was founded. */
static void refuse_second_founding(struct server *s)
{
    if (s->restart.in_a_row > 0 && s->restart.cause != ERR_NO_DISK && !s->origin.restarting &&
        s->origin.members.n == 1) {
        server_die(s, ERR_NOT_FOUND,
                   "the data directory disappeared while the member ran: mount its volume, or "
                   "restore a snapshot");
    }
}

/* Opens the data directory and the TLS files. If the directory holds a member, the ownership check
 * comes before any change to it, and that check may need TLS to ask the peers. Otherwise the
 * directory is opened first, because automatic TLS keeps its certificates there. */
static enum err open_directory(struct server *s, struct err_ctx *ec)
{
    struct config *c = &s->config;
    force_flag_check(c);
    struct directory_owner owner = {0};
    bool checked =
        s->restart.in_a_row == 0 && !c->force_new_cluster && directory_owner_read(c, false, &owner);
    enum err e = OK;
    if (checked) {
        e = server_tls_open(c, &s->tls, ec);
        e = e == OK ? ownership_check(c, &owner, ec) : e;
    }
    directory_owner_deinit(&owner);
    e = e == OK ? datadir_open(vfs_real(), c, &s->datadir, ec) : e;
    return e == OK && !checked ? server_tls_open(c, &s->tls, ec) : e;
}

static enum err check_limits(const struct config *c, struct err_ctx *ec)
{
    enum err e = process_limits_check_files(c, ec);
    e = e == OK ? process_limits_check_file_size(ec) : e;
    return e == OK ? process_limits_check_threads(c, ec) : e;
}

static void find_origin(struct server *s)
{
    struct err_ctx ec = {{0}};
    enum err e = backend_lmdb_check_library(&ec);
    e = e == OK && s->restart.in_a_row == 0 ? check_limits(&s->config, &ec) : e;
    e = e == OK ? open_directory(s, &ec) : e;
    if (e != OK) {
        server_die(s, e, ec.text);
    }
    ec = (struct err_ctx){{0}};
    e = origin_find(&s->config, vfs_real(), &s->origin, &ec);
    if (e != OK) {
        const char *text = s->origin.story != NULL ? s->origin.story : ec.text;
        log_error(s->config.log, "bootstrap failed",
                  F_STR("error", text[0] != '\0' ? text : err_text(e)));
        if (s->origin.undiscovered) {
            die_undiscovered(&s->config, text);
        }
        server_die(s, e, text);
    }
    refuse_second_founding(s);
    log_info(
        s->config.log, s->origin.restarting ? "restarting local member" : "starting local member",
        F_HEX("local-member-id", s->origin.member_id), F_HEX("cluster-id", s->origin.cluster_id));
}

/* Records whether this start had --force-new-cluster (force_flag.h), except after a restart in
 * place. Such a restart ignores the flag, so the forced start that it interrupted may never have
 * happened, and the next start must still obey the flag. */
static void note_force_flag(struct server *s)
{
    struct err_ctx ec = {{0}};
    enum err e = s->restart.in_a_row == 0 ? force_flag_note(&s->config, &ec) : OK;
    if (e != OK) {
        server_die(s, e, ec.text);
    }
}

int server_check_flags(int argc, char **argv, char **environment)
{
    struct config config;
    int status = config_load(&config, argc, argv, environment, true);
    config_deinit(&config);
    return status < 0 ? 0 : status > 0 ? status : 1; /* --help and --version count as errors */
}

struct server_end server_main(int argc, char **argv, char **environment,
                              const struct server_guest *guest)
{
    struct server server;
    struct server *s = &server;
    memset(s, 0, sizeof(*s));
    s->guest = guest;
    int status = config_load(&s->config, argc, argv, environment, guest != NULL);
    s->config.members_move = guest != NULL && guest->members_move;
    if (status >= 0) {
        config_deinit(&s->config);
        return (struct server_end){.status = status};
    }
    (void)signal(SIGPIPE, SIG_IGN); /* a write to a closed connection then gives EPIPE */
    crash_keep_in(files_join(s->config.data_dir, LAYOUT_CRASHES).text);
    s->metrics = metrics_create();
    build_info_register(s->metrics, pintle_version, pintle_commit);
    s->repairs = repairs_create(s->config.log, s->metrics);
    s->signal = server_resume(s);
    if (s->signal != 0) {
        repairs_destroy(&s->repairs);
        metrics_destroy(&s->metrics);
        config_deinit(&s->config);
        return (struct server_end){.signal = s->signal};
    }
    char **shown = secrets_hide_arguments(argv);
    log_info(s->config.log, "Running: ", F_STRS("args", (const char *const *)shown));
    string_list_free(shown);
    s->keeper = keeper_open(&s->config, &s->tls);
    log_configuration(&s->config);
    find_origin(s);
    server_create_services(s);
    log_settings(s);
    warn_without_mincore(&s->config);
    own_address_end_claim();
    server_bind(s);
    server_open_member(s);
    note_force_flag(s);
    log_info(s->config.log, "starting etcd server", F_HEX("local-member-id", s->origin.member_id),
             F_HEX("cluster-id", s->origin.cluster_id),
             F_STR("local-server-version", ETCD_VERSION));
    server_run(s);
    if (guest != NULL && s->serving) {
        guest->destroy(guest->arg);
    }
    server_tear_down(s);
    return (struct server_end){.signal = s->signal};
}
