/* membership_pass.c - the periodic task of the membership controller. */
#include "cluster/failover/act/failover_pass.h"
#include "cluster/host/act/datadir.h"
#include "cluster/keys/act/credentials.h"
#include "cluster/record/act/bucket_target.h"
#include "cluster/record/endpoint.h"
#include "cluster/server/internal.h"

#define PASS_MS 1000u
#define HURRY_MS 100u
#define WARN_MS 30000u
#define RESTART_GAP_MS 3000u /* between two servers that restart for new settings */

/* A server changes its member's peer URL only if no other key holds its name. If the holder cannot
 * be read, it counts as another key. */
static void read_own_holder(struct server_pass *s, struct cluster_view *view)
{
    struct arena *a = s->arena;
    struct holder *holder = xarena_alloc(a, sizeof(*holder));
    if (stored_read_holder(s, view->self.name, false, holder) != NULL) {
        *holder = (struct holder){.key = "unknown"};
    }
    struct val *request = NULL;
    bool has_key =
        holder->key[0] != '\0' &&
        credentials_request(a, s->server->host, view->self.name, "server", "", &request) == NULL;
    view->own_holder = holder;
    view->own_key = str_or(has_key ? credentials_fingerprint(a, request) : NULL, "");
}

static struct cluster_view *read_view(struct server_pass *s)
{
    struct cluster_view *view = server_view(s);
    if (view->self.enrolled && peer_url_to_publish(s->arena, view->members, view->n_members,
                                                   view->self.member, view->peer_url) != NULL) {
        read_own_holder(s, view);
    }
    for (size_t i = 0; i < s->record->n_servers; i++) {
        const struct server_entry *entry = &s->record->servers[i];
        if (view->leads ? entry->enrolled || entry->leaving
                        : entry->runs_no_node && entry->node_uid[0] != '\0') {
            view->servers[i].node = server_read_node(s, entry->name);
        }
        struct holder holder;
        if (view->leads && entry->leaving &&
            stored_read_holder(s, entry->name, false, &holder) == NULL) {
            view->servers[i].holder = arena_dup(s->arena, &holder, sizeof(holder));
        }
    }
    for (size_t i = 0; i < s->record->n_servers; i++) {
        if (membership_needs_report(view, i)) {
            view->servers[i].report = server_ask(s, &s->record->servers[i]);
        }
    }
    return view;
}

/* Whether the store runs with the record's settings for backups. Each setting is compared only
 * where it has an effect: a store with a bucket always archives its log, and one without scheduled
 * backups never does. */
static bool store_runs_by(const struct host_server *server, const struct cluster_record *record)
{
    if (server->backups.uploads) {
        return str_eq(server->backups.retention, record->backup_retention);
    }
    bool schedules_backups = server->under_up || server->backups.schedule != NULL;
    const struct requested_settings no_flags = {0};
    bool wants_log = requested_archive_log(&no_flags, record, false, server->under_up);
    return !schedules_backups || server->backups.keeps_undo_log == wants_log;
}

/* Whether the store needs a restart for new settings. It reads them from the host's copy of the
 * record when it starts, so a restart helps only once that copy has the change. */
static bool has_outdated_store(struct server_pass *s)
{
    const struct host_server *server = s->server;
    if (store_runs_by(server, s->record)) {
        return false;
    }
    const struct cluster_record *copy = datadir_record(s->arena, server->host);
    return copy != NULL && str_eq(copy->backup_retention, s->record->backup_retention) &&
           copy->declines_log_archive == s->record->declines_log_archive &&
           record_same_settings(copy, s->record);
}

/* Likewise for the bucket, which also changes when its access keys are put on this host. */
static bool has_outdated_bucket(struct server_pass *s)
{
    const struct host_server *server = s->server;
    struct arena *a = s->arena;
    const char *name = server->under_up ? server->name : NULL;
    const struct bucket_setting wanted = bucket_target_of(a, server->host, s->record, name);
    return !bucket_setting_same(wanted, server->backups.bucket) &&
           bucket_setting_same(
               wanted, bucket_target_of(a, server->host, datadir_record(a, server->host), name));
}

/* Restarts the server when the record's settings have changed. Each server waits according to its
 * position in the member list, so that they do not all restart at once. A plain server only logs
 * the change, because its own flags might undo it at each start. */
static void follow_settings(struct server_pass *s, const struct cluster_view *view)
{
    struct host_server *server = s->server;
    uint64_t now_ms = loop_now_ms(server->host->loop);
    if (record_same_settings(server->settings, s->record) && !has_outdated_store(s) &&
        !has_outdated_bucket(s)) {
        server->outdated_ms = 0;
        return;
    }
    if (server->outdated_ms == 0) {
        log_info(server->host->log, "the cluster's settings have changed",
                 F_BOOL("needs-manual-restart", !server->under_up));
        server->outdated_ms = now_ms;
    }
    uint64_t restart_ms = server->outdated_ms + RESTART_GAP_MS;
    for (size_t i = 0; i < view->n_members && !str_eq(view->members[i].id, view->self.member);
         i++) {
        restart_ms += RESTART_GAP_MS;
    }
    if (server->under_up && now_ms >= restart_ms) {
        server->host->restart(server->host, "the cluster's settings have changed");
    }
}

/* Copies the record to disk as soon as the local member shows that another server has cleared
 * `unwritten`. The regular pass saves the copy only after a quorum read. Without this, a server
 * that has lost its quorum could still count as unwritten, and give up a store with a user's write
 * for another restore of the same file (see history_choose). */
static const char *copy_written_mark(struct server_pass *s)
{
    struct arena *a = s->arena;
    struct stored_value value = {0};
    bool may_yield = s->server->settings->history.unwritten && !s->server->is_written;
    const char *error = may_yield ? stored_get(s, RECORD_KEY, true, &value) : NULL;
    const struct cluster_record *local = record_parse(a, slice_str(str_or(value.text, "")));
    if (local != NULL && history_compare(local, s->server->settings) == 0 &&
        !local->history.unwritten) {
        error = record_save(a, datadir_path(a, s->server->host, DATADIR_RECORD), local);
        s->server->is_written = error == NULL;
    }
    return error;
}

static const char *reconcile(struct server_pass *s, bool *hurries)
{
    struct host_server *server = s->server;
    struct arena *a = s->arena;
    const char *error = stored_read_record(s);
    if (error != NULL) {
        return error;
    }
    bool is_stored = s->record != NULL && !s->lacks_restore;
    s->record = s->record != NULL ? s->record : record_copy(a, server->settings);
    server_failover_follow(server->failover, s->record);
    const struct cluster_view *view = read_view(s);
    struct membership_plan *plan = xarena_alloc(a, sizeof(*plan));
    membership_pass(a, view, is_stored, loop_now_ms(server->host->loop), &server->memory, plan);
    size_t done = 0;
    error = server_execute(s, plan, &done);
    *hurries = plan->hurries && done == plan->n_actions;
    /* If the plan has failed, as on a full store, the record may never have taken the settings that
     * this server's flags ask for. A restart would not help then. */
    if (done == plan->n_actions) {
        follow_settings(s, view);
    }
    /* This pass may have read the record before a request cleared `unwritten`, and must not save
     * the flag again. */
    s->record->history.unwritten &= !server->is_written;
    const char *save_error =
        s->lacks_restore ? NULL
                         : record_save(a, datadir_path(a, server->host, DATADIR_RECORD), s->record);
    const char *publish_error = view->leads ? server_publish(s) : NULL;
    return str_or(error, str_or(save_error, publish_error));
}

uint64_t server_run_membership(void *arg, struct task *task, struct arena *a)
{
    struct host_server *server = arg;
    struct host *host = server->host;
    struct server_pass s = {.server = server, .task = task, .arena = a};
    bool hurries = false;
    const char *error = copy_written_mark(&s);
    error = str_or(reconcile(&s, &hurries), error);
    uint64_t now_ms = loop_now_ms(host->loop);
    if (error != NULL && !*host->stopping && now_ms >= server->warned_ms + WARN_MS) {
        log_warn(host->log, "cannot keep the cluster's record", F_STR("error", error));
        server->warned_ms = now_ms;
    }
    return hurries ? HURRY_MS : PASS_MS;
}
