/* serve.c - the way up: services, listeners, member, threads. See server.h. */
#include "base/thread.h"
#include "recovery/backup/metrics.h"
#include "recovery/migrate/migrate.h"
#include "tools/pintle/server.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "api/http/server.h"
#include "api/http/watchdog.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/process.h"
#include "engine/auth_password.h"
#include "raft/member/announce.h"
#include "raft/member/lead.h"
#include "raft/member/limits.h"
#include "raft/member/quota_size.h"
#include "recovery/backup/backup.h"
#include "recovery/migrate/layout.h"
#include "recovery/offsite/service.h"
#include "tools/pintle/heal/claim_watch.h"
#include "tools/pintle/sd_notify.h"
#include "tools/pintle/state/succession.h"
#include "wal/repair.h"

#define KEEPER_WAIT_MS 2u /* between two looks at whether the keeper has checked its promises */

/* --- readiness ------------------------------------------------------------------------------------------------ */

struct ready_item {
    struct loop_item item;
    struct server *server;
};

static void run_ready(struct loop *l, struct loop_item *item)
{
    struct server *s = CONTAINER_OF(item, struct ready_item, item)->server;
    free(CONTAINER_OF(item, struct ready_item, item));
    if (s->closing) {
        return;
    }
    loop_timer_clear(l, &s->rescue);
    heal_start(s->heal, s->operations.initial_check && s->origin.restarting);
}

static void on_backup_tick(struct loop *l, struct loop_timer *t)
{
    struct server *s = CONTAINER_OF(t, struct server, backup_tick);
    backup_tick(s->backup);
    const struct backup_report local = backup_report(s->backup);
    backup_metrics_show(s->metrics, &local);
    if (s->guest != NULL && s->guest->backup_error != NULL) {
        *s->guest->backup_error = backup_error(s->backup);
        *s->guest->backup_report = local;
    }
    offsite_pause(s->offsite, keeper_admits(s->keeper) == ADMIT_RESCUE);
    struct offsite_report report = offsite_tick(s->offsite);
    if (s->guest != NULL && s->guest->bucket_tick != NULL &&
        s->guest->bucket_tick(s->guest->arg, &report)) {
        backup_request(s->backup);
    }
    loop_timer_set(l, t, loop_now_ms(l) + BACKUP_TICK_MS);
}

void server_start_backups(struct server *s)
{
    if (s->backup != NULL) {
        backup_start(s->backup);
        offsite_pause(s->offsite, keeper_admits(s->keeper) == ADMIT_RESCUE);
        offsite_start(s->offsite, s->member);
        s->backup_tick.fire = on_backup_tick;
        loop_timer_set(s->loops[0], &s->backup_tick, loop_now_ms(s->loops[0]) + BACKUP_TICK_MS);
    }
}

static void let_clients_in(struct server *s);

static void on_keeper_wait(struct loop *l, struct loop_timer *t)
{
    (void)l;
    struct server *s = CONTAINER_OF(t, struct server, keeper_wait);
    if (!s->closing) {
        let_clients_in(s);
    }
}

static void let_clients_in(struct server *s)
{
    if (!keeper_serves(s->keeper)) {
        s->keeper_wait.fire = on_keeper_wait;
        loop_timer_set(s->loops[0], &s->keeper_wait, loop_now_ms(s->loops[0]) + KEEPER_WAIT_MS);
        return;
    }
    s->serving = true;
    repair_done(s->repairs, REPAIR_RESTART, "the member serves clients again");
    etcd_server_check_data(s->etcd);
    server_serve_clients(s);
    if (s->guest != NULL) {
        for (unsigned i = 1; s->guest->offer != NULL && i < s->config.n_loops; i++) {
            s->guest->offer(s->guest->arg, etcd_server_port(s->etcd, s->loops[i]));
        }
        s->guest->start(s->guest->arg, etcd_server_port(s->etcd, s->loops[0]));
    }
    confirmation_start(s);
    server_start_backups(s);
    if (s->guest == NULL) {
        sd_notify_ready(s->config.log);
    }
}

/* Member loop: published, so there was a quorum. */
static void on_ready(void *arg)
{
    struct server *s = arg;
    char cluster[20];
    (void)snprintf(cluster, sizeof(cluster), "%" PRIx64, s->origin.cluster_id);
    log_info(s->config.log, "published local member to cluster through raft",
             F_HEX("local-member-id", s->origin.member_id), F_STR("cluster-id", cluster));
    struct ready_item *r = xcalloc(1, sizeof(*r));
    r->item.run = run_ready;
    r->server = s;
    loop_post(s->loops[0], &r->item);
}

/* Any thread: log or store cannot be trusted any more. Nothing is retried; a restart reads what is on disk. */
static void on_failed(void *arg, enum err e, const char *what)
{
    server_restart(arg, e, what);
}

/* --- services -------------------------------------------------------------------------------------------------- */

static void create_grpc(struct server *s)
{
    const struct config *c = &s->config;
    struct grpc_server_config gc = {
        .limits = {.recv_bytes_max = c->max_request_bytes + (512u << 10),
                   .concurrent_streams_max = c->max_streams,
                   .keepalive_min_ms = c->keepalive_min_ms,
                   .any_pings_over_tls = !server_splits_http(s),
                   .keepalive_interval_ms = c->keepalive_interval_ms,
                   .keepalive_timeout_ms = c->keepalive_timeout_ms},
        .tables = etcd_server_tables(s->etcd),
        .http = server_splits_http(s) ? (struct http_handler){.handle = NULL}
                                      : etcd_server_http(s->etcd),
        .metrics = s->metrics,
        .connections_max = process_connections_max(),
        .log = c->log,
        .admit = etcd_server_admit,
        .admit_arg = s->etcd,
        .is_ready = etcd_server_is_ready,
        .handling_seconds = s->operations.extensive_metrics,
        .ended = etcd_server_ended,
        .tap = etcd_server_tap(s->etcd),
    };
    s->grpc = grpc_server_create(&gc);
    struct flag_set *flags = &s->config.flags;
    struct etcd_http_config hc = {
        .grpc = flag_yes(flags, OPT_ENABLE_GRPC_GATEWAY) ? s->grpc : NULL,
        .cors = flag(flags, OPT_CORS)->list,
        .hosts = flag(flags, OPT_HOST_WHITELIST)->list,
    };
    etcd_server_attach_http(s->etcd, &hc);
}

static void on_peer_request(void *arg, struct http_exchange *x, const struct http_request *r)
{
    struct server *s = arg;
    const struct http_handler other = heal_peer_http(s->heal);
    if (s->keeper == NULL || strcmp(r->path, SUCCESSION_PATH) != 0) {
        other.handle(other.arg, x, r);
    } else {
        succession_answer(keeper_succession(s->keeper), x, r);
    }
}

static void on_peer_question(void *arg, uint64_t member, const struct peer_exchange *question)
{
    struct server *s = arg;
    etcd_server_peer_question(s->etcd, s->peer_loop, member, question);
}

static void create_peers(struct server *s)
{
    const struct config *c = &s->config;
    s->peer_loop = loop_create(c->n_loops);
    loop_measure(s->peer_loop, "peer", s->metrics);
    struct peer_transport_config pc = {
        .loop = s->peer_loop,
        .clock = clock_real(),
        .log = c->log,
        .metrics = s->metrics,
        .cluster_id = s->origin.cluster_id,
        .member_id = s->origin.member_id,
        .version = ETCD_VERSION,
        .advertised_urls = (const char *const *)c->advertise_peer,
        .election_ms = c->election_ms,
        .spool_dir = c->snap_dir,
        .tls = &c->dial,
        .other = {.handle = on_peer_request, .arg = s},
        .on_question = on_peer_question,
        .members_move = c->members_move,
    };
    s->peers = peer_transport_create(&pc);
}

/* A real start ends here. A preflight check goes on. */
static void refuse(struct server *s, enum err e, const char *text)
{
    if (preflight_absorb(s->config.findings, e, text) != OK) {
        server_die(s, e, text);
    }
}

/* Key files are read now: a start with keys that do not fit fails. */
static struct auth_tokens *create_tokens(struct server *s)
{
    struct auth_tokens *t = NULL;
    struct err_ctx ec = {{0}};
    const char *option = flag_text(&s->config.flags, OPT_AUTH_TOKEN);
    enum err e = auth_tokens_create(option, flag_count(&s->config.flags, OPT_AUTH_TOKEN_TTL),
                                    vfs_real(), clock_real(), &t, &ec);
    if (e != OK) {
        if (preflight_absorb(s->config.findings, e, ec.text) != OK) {
            log_warn(s->config.log, "failed to create token provider", F_STR("error", ec.text));
            server_die(s, e, ec.text);
        }
        return NULL;
    }
    if (auth_tokens_unknown_options(t)[0] != '\0') {
        log_warn(s->config.log, "unknown options of --auth-token",
                 F_STR("options", auth_tokens_unknown_options(t)));
    }
    return t;
}

static unsigned bcrypt_cost(struct server *s)
{
    uint64_t cost = flag_count(&s->config.flags, OPT_BCRYPT_COST);
    if (cost >= PASSWORD_COST_MIN && cost <= PASSWORD_COST_MAX) {
        return (unsigned)cost;
    }
    log_warn(s->config.log, "use default bcrypt cost instead of the invalid given cost",
             F_UINT("min-cost", PASSWORD_COST_MIN), F_UINT("max-cost", PASSWORD_COST_MAX),
             F_UINT("default-cost", PASSWORD_COST_DEFAULT), F_UINT("given-cost", cost));
    return PASSWORD_COST_DEFAULT;
}

static void create_uploader(struct server *s)
{
    struct flag_set *flags = &s->config.flags;
    struct err_ctx ec = {{0}};
    const struct uploader_config config = {
        .url = flag_text(flags, OPT_SNAPSHOT_URL),
        .recipients = flag_text(flags, OPT_SNAPSHOT_RECIPIENTS),
        .unencrypted = flag_yes(flags, OPT_SNAPSHOT_UNENCRYPTED),
        .require_encryption =
            flag_yes(flags, OPT_SNAPSHOT_REQUIRE_ENCRYPTION) || s->config.recorded.is_used,
        .schedule = flag_text(flags, OPT_SNAPSHOT_SCHEDULE),
        .retention = flag_count(flags, OPT_SNAPSHOT_RETENTION),
        .bucket_retention = flag_text(flags, OPT_SNAPSHOT_BUCKET_RETENTION),
        .bucket_daily = flag_count(flags, OPT_SNAPSHOT_BUCKET_DAILY),
        .bucket_interval = flag_text(flags, OPT_SNAPSHOT_BUCKET_INTERVAL),
        .store_dir = s->config.snap_dir,
        .log = s->config.log,
        .metrics = s->metrics,
    };
    if (config.url[0] != '\0' && flag_text(flags, OPT_SNAPSHOT_SCHEDULE)[0] == '\0') {
        refuse(s, ERR_INVALID, "--snapshot-url needs --snapshot-schedule, such as 6h");
    }
    if (config.url[0] != '\0' && s->guest != NULL && s->guest->bucket_tick == NULL) {
        refuse(s, ERR_INVALID,
               "a cluster's backups hold its keys: name the bucket in --backup-url");
    }
    enum err e = offsite_create(&config, &s->offsite, &ec);
    if (e != OK) {
        refuse(s, e, ec.text);
    }
}

static void create_backup(struct server *s)
{
    struct flag_set *flags = &s->config.flags;
    struct err_ctx ec = {{0}};
    if (flag_text(flags, OPT_SNAPSHOT_DIR)[0] == '\0') {
        struct file_path inside = files_join(s->config.data_dir, LAYOUT_BACKUPS);
        ASSERT(flag_set_assign(flags, OPT_SNAPSHOT_DIR->name, inside.text, &ec) == OK);
    }
    const struct backup_config config = {
        .schedule = flag_text(flags, OPT_SNAPSHOT_SCHEDULE),
        .folder = {flag_text(flags, OPT_SNAPSHOT_DIR), s->config.name,
                   flag_count(flags, OPT_SNAPSHOT_RETENTION)},
        .store_dir = s->config.snap_dir,
        .wal_dir = s->config.wal_dir,
        .quota_bytes = quota_of_flag(s->config.quota_flag),
        .scrub_interval_ms = (uint64_t)MAX(flag_number(flags, OPT_SCRUB_INTERVAL), 0) / 1000000u,
        .scrub_bytes_per_s = flag_count(flags, OPT_SCRUB_BYTES_PER_SECOND),
        .archives_log = flag_yes(flags, OPT_SNAPSHOT_ARCHIVE_LOG) || s->offsite != NULL,
        .keeps_undo_log = flag_yes(flags, OPT_SNAPSHOT_UNDO_LOG),
        .spool = offsite_spool(s->offsite),
        .attach = s->guest != NULL ? s->guest->attach : NULL,
        .eviction_share = s->guest != NULL ? s->guest->eviction_share : NULL,
        .attach_arg = s->guest != NULL ? s->guest->arg : NULL,
        .log = s->config.log,
        .metrics = s->metrics,
    };
    enum err e = backup_create(&config, &s->backup, &ec);
    if (e != OK) {
        refuse(s, e, ec.text);
    }
}

void server_try_services(struct server *s)
{
    struct err_ctx ec = {{0}};
    refuse(s, operations_read(&s->config.flags, &s->operations, &ec), ec.text);
    /* backup_create removes unfinished files from its directory. */
    ASSERT(flag_set_assign(&s->config.flags, OPT_SNAPSHOT_DIR->name, s->config.scratch_dir, &ec) ==
           OK);
    s->metrics = metrics_create();
    s->tokens = create_tokens(s);
    (void)bcrypt_cost(s); /* for its warning */
    create_uploader(s);
    create_backup(s);
    backup_destroy(&s->backup);
    offsite_destroy(&s->offsite);
    auth_tokens_destroy(&s->tokens);
    metrics_destroy(&s->metrics);
}

void server_create_services(struct server *s)
{
    const struct config *c = &s->config;
    struct err_ctx problem = {{0}};
    enum err e = operations_read(&s->config.flags, &s->operations, &problem);
    if (e != OK) {
        server_die(s, e, problem.text);
    }
    operations_metrics(&s->config.flags, s->metrics);
    gauge_set(metrics_gauge(s->metrics, "pintle_auto_compaction_enabled",
                            "1 if --auto-compaction-retention makes this member compact while it leads.", NULL),
              s->operations.auto_compact.mode != AUTO_COMPACT_OFF);
    gauge_set(metrics_gauge(s->metrics, "pintle_auto_compaction_follows_quota",
                            "1 if this member compacts history early when its store is near the quota.", NULL),
              s->operations.auto_compact.mode == AUTO_COMPACT_BOUNDED);
    s->loops = xcalloc(c->n_loops, sizeof(struct loop *));
    for (unsigned i = 0; i < c->n_loops; i++) {
        s->loops[i] = loop_create(i);
        loop_measure(s->loops[i], "io", s->metrics);
    }
    s->tokens = create_tokens(s);
    struct etcd_server_config ec = {
        .clock = clock_real(),
        .log = c->log,
        .slow_apply_ns = s->operations.slow_apply_ns,
        .slow_unary_ns = s->operations.slow_unary_ns,
        .metrics = s->metrics,
        .repairs = s->repairs,
        .max_request_bytes = c->max_request_bytes,
        .max_txn_ops = c->max_txn_ops,
        .memory_bytes = c->memory_bytes,
        .quota_flag = c->quota_flag,
        .progress_interval_ms = c->progress_interval_ms,
        .corrupt_check_ms = s->operations.corrupt_check_ms,
        .compact_hash_check_ms = s->operations.compact_hash_check_ms,
        .tokens = s->tokens,
        .bcrypt_cost = bcrypt_cost(s),
        .n_cores = c->n_cores,
        .client_cert_auth = flag_yes(&s->config.flags, OPT_CLIENT_CERT_AUTH),
        .has_state_dir = s->config.recorded.is_used,
        .has_own_cas = s->config.recorded.is_used && !s->config.recorded.has_operators_tls,
    };
    s->etcd = etcd_server_create(&ec, s->loops, c->n_loops);
    s->heal = heal_create(s, let_clients_in);
    create_uploader(s);
    create_backup(s);
    create_grpc(s);
    create_peers(s);
}

/* --- the member ----------------------------------------------------------------------------------------------------- */

static void on_applied(void *arg, const struct raft_entry *entry)
{
    const struct server *s = arg;
    int64_t revision = engine_revision(member_engine(s->member));
    bool was_current = member_read_is_current(s->member);
    etcd_server_note_applied(s->etcd, revision, was_current);
    backup_applied(s->backup, entry, revision, was_current);
    keeper_applied(s->keeper, entry);
}

static struct member_config member_config_of(struct server *s, struct backend *backend)
{
    const struct config *c = &s->config;
    return (struct member_config){
        .cluster_id = s->origin.cluster_id,
        .member_id = s->origin.member_id,
        .name = c->name,
        .client_urls = (const char *const *)c->advertise_client,
        .initial = s->origin.members.peers,
        .n_initial = s->origin.members.n,
        .joining = s->origin.joining,
        .has_peers = s->origin.has_peers,
        .doubt_if_empty = s->origin.doubt,
        .has_run = s->origin.has_run,
        .directory_stamp = s->origin.directory_stamp,
        .hold_version = migrate_keeps_original(c->data_dir),
        .force_new_cluster = c->force_new_cluster,
        .own_peer_urls = (const char *const *)c->advertise_peer,
        .vfs = vfs_real(),
        .clock = clock_real(),
        .log = c->log,
        .metrics = s->metrics,
        .repairs = s->repairs,
        .self_heal = c->self_heal,
        .wal_dir = c->wal_dir,
        .reserve_dir = c->self_heal ? c->snap_dir : NULL,
        .index_threads = c->n_cores,
        .saved_index_dir = heal_scrubs(s->heal) ? c->snap_dir : NULL,
        .hashes_compactions = s->operations.compact_hash_check_ms > 0,
        .memory_bytes = c->memory_bytes,
        .rewrite_dir = flag_yes(&s->config.flags, OPT_AUTO_DEFRAG) ? c->snap_dir : NULL,
        .segment_bytes = WAL_SEGMENT_BYTES_DEFAULT,
        .no_sync = c->no_sync,
        .backend = backend,
        .place = &s->place,
        .transport = peer_transport_table(s->peers),
        .heartbeat_ms = c->heartbeat_ms,
        .election_ms = c->election_ms,
        .pre_vote = c->pre_vote,
        .preference =
            (int)flag_count(&s->config.flags, OPT_LEADER_PRIORITY) - LEAD_PRIORITY_DEFAULT,
        .catch_up_entries = c->catch_up_entries,
        .catch_up_store_bytes_min = MEMBER_CATCH_UP_STORE_BYTES,
        .quota_bytes = quota_of_flag(c->quota_flag),
        .quota_alarm_clears = flag_yes(&s->config.flags, OPT_QUOTA_ALARM_CLEARS),
        .compresses = flag_yes(&s->config.flags, OPT_COMPRESS_VALUES),
        .store_dir = c->snap_dir,
        .former_plain_bytes = heal_former_plain_bytes(s->heal),
        .compaction_batch_limit = c->compaction_batch_limit,
        .compaction_pause_ms = c->compaction_pause_ms,
        .max_request_bytes = c->max_request_bytes,
        .auto_compact = s->operations.auto_compact,
        .slow_apply_ns = s->operations.slow_apply_ns,
        .priority_requests = s->operations.priority_requests,
        .max_learners = c->max_learners == 0 ? ENGINE_NO_LEARNERS : c->max_learners,
        .promote_voters_min = (uint32_t)flag_count(&s->config.flags, OPT_PROMOTE_MIN_VOTERS),
        .strict_reconfig = c->strict_reconfig,
        .fast_forward = c->fast_forward,
        .version = ETCD_VERSION,
        .ports = etcd_server_ports(s->etcd),
        .failed = on_failed,
        .ready = on_ready,
        .applied = on_applied,
        .removed = server_on_removed,
        .arg = s,
    };
}

/* --bootstrap-defrag-threshold-megabytes: the file is rewritten when that would give so much back. 0: never. */
static void defragment_at_start(struct server *s, struct backend *b)
{
    uint64_t threshold = flag_count(&s->config.flags, OPT_BOOTSTRAP_DEFRAG_THRESHOLD_MEGABYTES);
    if (threshold == 0) {
        return;
    }
    struct err_ctx ec = {{0}};
    struct backend_stats st = b->ops->stats(b);
    int64_t free_bytes = st.file_bytes - st.in_use_bytes;
    threshold = threshold > INT64_MAX >> 20 ? INT64_MAX : threshold << 20;
    if (free_bytes < (int64_t)threshold) {
        log_info(s->config.log, "Skipping defragmentation",
                 F_INT("current-db-size-bytes", st.file_bytes),
                 F_INT("current-db-size-in-use-bytes", st.in_use_bytes),
                 F_UINT("bootstrap-defrag-threshold-bytes", threshold));
        return;
    }
    enum err e = backend_defrag(b, (struct copy_goal){0}, &ec); /* nothing has read its format yet */
    if (e != OK) {
        server_die(s, e, ec.text);
    }
    log_info(s->config.log, "defragmented at start", F_INT("freeable-bytes", free_bytes),
             F_UINT("bootstrap-defrag-threshold-bytes", threshold));
}

void server_open_member(struct server *s)
{
    struct err_ctx ec = {{0}};
    const struct config *c = &s->config;
    struct backend *backend = NULL;
    enum err e = wal_finish_replace(vfs_real(), c->wal_dir, &ec);
    if (e != OK) {
        server_die(s, e, ec.text);
    }
    heal_before_open(s->heal);
    s->place = store_place_lmdb(c->snap_dir, BACKEND_MAP_BYTES_DEFAULT, c->no_sync);
    e = backend_lmdb_open(c->snap_dir, BACKEND_MAP_BYTES_DEFAULT, c->no_sync, &backend, &ec);
    if (e != OK) {
        heal_after_open(s->heal, e);
        server_die(s, e, ec.text);
    }
    log_info(c->log, "opened backend db", F_STR("path", c->snap_dir));
    defragment_at_start(s, backend);
    struct member_config mc = member_config_of(s, backend);
    e = member_open(&mc, &s->member, &ec);
    heal_after_open(s->heal, e);
    if (e != OK) {
        log_error(c->log, "bootstrap failed",
                  F_STR("error", ec.text[0] != '\0' ? ec.text : err_text(e)));
        server_die(s, e, ec.text);
    }
    announce_use_limits(s->member, engine_lmdb_limits);
    backup_attach(s->backup, s->member);
    auth_set_events(engine_auth(member_engine(s->member)), &auth_tokens_events, s->tokens);
    peer_transport_attach(s->peers, s->member);
    etcd_server_attach(s->etcd, s->member);
    etcd_server_attach_peers(s->etcd, s->peers);
}

/* --- threads ---------------------------------------------------------------------------------------------------------- */

static void *loop_main(void *arg)
{
    loop_run(arg);
    return NULL;
}

/* The other members are served from before this one may be ready until after it has handed leadership over. */
void server_run(struct server *s)
{
    unsigned n = s->config.n_loops;
    s->threads = xcalloc(n, sizeof(*s->threads));
    server_catch_signals(s);
    keeper_start(s->keeper, s->member, peer_transport_table(s->peers), s->etcd, s->metrics);
    peer_transport_start(s->peers);
    thread_start(&s->peer_thread, "peers", loop_main, s->peer_loop);
    log_info(s->config.log, "now serving peer/client/metrics",
             F_HEX("local-member-id", s->origin.member_id),
             F_STRS("initial-advertise-peer-urls", (const char *const *)s->config.advertise_peer),
             F_STRS("listen-peer-urls", (const char *const *)s->config.listen_peer),
             F_STRS("advertise-client-urls", (const char *const *)s->config.advertise_client),
             F_STRS("listen-client-urls", (const char *const *)s->config.listen_client));
    member_start(s->member);
    struct claim_watch *watch = claim_watch_start(s);
    for (unsigned i = 1; i < n; i++) {
        thread_start(&s->threads[i], "io", loop_main, s->loops[i]);
    }
    server_serve_metrics(s);
    server_await_quorum(s);
    loop_run(s->loops[0]);
    for (unsigned i = 1; i < n; i++) {
        pthread_join(s->threads[i], NULL);
    }
    stop_deadline_step(s->stop_deadline, "the background checks", 0);
    heal_stop(s->heal);
    confirmation_finish(s);
    stop_deadline_step(s->stop_deadline, "the transfer of leadership", 0);
    server_hand_over(s);
    stop_deadline_step(s->stop_deadline, "the last writes to the log and the store", 0);
    member_stop(s->member);
    stop_deadline_step(s->stop_deadline, "the connections to peers", 0);
    server_stop_peers(s);
    stop_deadline_step(s->stop_deadline, "a backup", 0);
    backup_stop(s->backup);
    offsite_stop(s->offsite);
    stop_deadline_step(s->stop_deadline, "workers, and files that are being closed", 0);
    etcd_server_stop(s->etcd);
    claim_watch_stop(&watch);
    keeper_close(&s->keeper, s->removed);
}

void server_tear_down(struct server *s)
{
    for (unsigned i = 0; i < s->config.n_loops; i++) {
        loop_destroy(&s->loops[i]);
    }
    grpc_server_destroy(&s->grpc);
    loop_destroy(&s->peer_loop);
    etcd_server_destroy(&s->etcd);
    member_close(&s->member);
    backup_destroy(&s->backup);
    offsite_destroy(&s->offsite);
    heal_destroy(&s->heal);
    auth_tokens_destroy(&s->tokens);
    peer_transport_destroy(&s->peers);
    http_server_destroy(&s->http);
    http_server_destroy(&s->metrics_http);
    server_tls_close(&s->tls);
    repairs_destroy(&s->repairs);
    metrics_destroy(&s->metrics);
    datadir_close(&s->datadir);
    origin_deinit(&s->origin);
    free(s->threads);
    free(s->loops);
    stop_deadline_destroy(&s->stop_deadline);
    if (s->removed) { /* operators look for the cause of an exit in the last line */
        log_warn(s->config.log, "closed etcd server", F_STR("name", s->config.name),
                 F_STR("data-dir", s->config.data_dir), F_STR("error", SERVER_REMOVED));
    } else {
        log_info(s->config.log, "closed etcd server", F_STR("name", s->config.name),
                 F_STR("data-dir", s->config.data_dir));
    }
    config_deinit(&s->config);
}
