/* server.c - the record at a server's start, and the tasks that follow. */
#include "api/tls/pki.h"
#include "cluster/failover/act/failover_pass.h"
#include "cluster/host/act/datadir.h"
#include "cluster/record/requested.h"
#include "cluster/restore/history.h"
#include "cluster/server/internal.h"

#define RETRY_MS 100u
#define EMPTY_REVISION 1

/* Chooses the record to start with: the store's, or else the host's copy, or else a new one. A
 * store lacks a record if it is new, or older than the release that introduced records. Returns
 * NULL, or the refusal. */
static const char *choose_record(struct server_pass *s, const struct cluster_record *copy,
                                 struct cluster_record **out)
{
    const struct host *host = s->server->host;
    struct arena *a = host->arena;
    struct cluster_record *record = record_copy(a, s->record != NULL ? s->record : copy);
    if (record == NULL) {
        const char *error = NULL;
        struct slice authority = datadir_read(a, host, "authority/ca.crt", &error);
        if (error != NULL) {
            return error;
        }
        const struct record_seed seed = {
            .id = pki_fingerprint(a, authority),
            .now_s = pki_now_s(),
            .is_new = s->store_revision <= EMPTY_REVISION,
            .schedules_backups = s->server->backups.schedule != NULL,
            .under_up = s->server->under_up,
        };
        record = requested_seed(a, &host->config.requested, seed);
    }
    if (copy != NULL && !str_eq(copy->id, record->id)) {
        return str_printf(a,
                          "%s holds another cluster than this host has served. Put the right store "
                          "back, or remove %s to serve this one.",
                          datadir_path(a, host, "store"), datadir_path(a, host, DATADIR_RECORD));
    }
    history_carry(record, copy);
    const char *refusal = s->server->under_up ? history_check_store(record, copy) : NULL;
    if (refusal != NULL) {
        return refusal;
    }
    if (copy != NULL && copy->restored) {
        bucket_setting_keep_later(record, copy);
    }
    if (s->server->under_up) {
        bucket_setting_apply(record, &host->config.bucket, s->server->name);
    }
    *out = record;
    bool implied_log = s->server->under_up && requested_implies_log(record);
    refusal = requested_apply(a, &host->config.requested, record);
    if (implied_log && !requested_implies_log(record) && !record->declines_log_archive) {
        /* The new setting would be taken for a sign that the log was disabled. */
        record_switch(a, record, STRINGS(RECORD_LOG_ARCHIVE), NULL);
    }
    return refusal;
}

/* Writes the record if it has changed, and makes it the server's settings. It returns an error only
 * if the caller should try again. Each other server can win the race for the record once, so more
 * failures than there are members have another cause, such as a full store. The server then starts
 * all the same, so that objects can be deleted. */
static const char *store_record(struct server_pass *s, struct cluster_record *record,
                                unsigned *writes)
{
    struct host_server *server = s->server;
    const char *error = NULL;
    if (s->record == NULL || !shape_equal(s->arena, record_shape, s->record, record)) {
        s->record = record;
        error = stored_write_record(s);
    }
    struct store_member members[RECORD_SERVERS_MAX];
    if (error != NULL && ++*writes <= stored_members(s->arena, server, members)) {
        return error;
    }
    if (error != NULL) {
        log_warn(server->host->log, "cannot store the cluster's record", F_STR("error", error));
    }
    server->settings = record;
    server->owes_record = error != NULL;
    return NULL;
}

/* The objects that a copy of a cluster deletes. With them, its server would call the original's
 * kubelets, and its node would route to the original's hosts. */
static const char *const host_keys[] = {"minions/", "leases/kube-node-lease/", "masterleases/",
                                        "csinodes/", NULL};

static const char *delete_all(struct server_pass *s, const char *prefix)
{
    struct stored_list list;
    const char *error = stored_list(s, prefix, false, &list);
    for (size_t i = 0; error == NULL && i < list.n; i++) {
        error = stored_delete(s, list.items[i].key, list.items[i].revision);
    }
    return error;
}

/* At the first start after `restore --copy`, this deletes the original's hosts from the store, and
 * replaces the original's record with `copy`. The record is written last, so that a start that is
 * cut short does all this again. */
static const char *finish_copy(struct server_pass *s, const struct cluster_record *copy)
{
    if (copy == NULL || !copy->restored || s->record == NULL ||
        !str_eq(s->record->id, copy->history.copy_of)) {
        return NULL;
    }
    const char *error = delete_all(s, HOLDER_PREFIX);
    if (error != NULL) {
        return error;
    }
    STRINGS_EACH (keys, host_keys) {
        error = delete_all(s, stored_api_key(s, *keys));
        if (error != NULL) {
            return error;
        }
    }
    s->record = record_copy(s->arena, copy);
    s->record->restored = false;
    return stored_write_record(s);
}

const char *host_server_open(struct host_server *server)
{
    struct host *host = server->host;
    const char *path = datadir_path(host->arena, host, DATADIR_RECORD);
    struct cluster_record *copy = NULL;
    const char *refusal = record_load(host->arena, path, &copy);
    for (unsigned writes = 0; refusal == NULL && server->settings == NULL && !*host->stopping;) {
        struct server_pass s = {.server = server, .task = host->task, .arena = xarena_create(0)};
        struct cluster_record *record = NULL;
        const char *error = stored_read_record(&s);
        if (error == NULL) {
            error = finish_copy(&s, copy);
        }
        refusal = error == NULL ? choose_record(&s, copy, &record) : NULL;
        if (error == NULL && refusal == NULL && s.record == NULL &&
            s.store_revision > EMPTY_REVISION) {
            error = server->check_takeover(server, &refusal);
        }
        if (error == NULL && refusal == NULL) {
            /* Only just after a restore is the file needed so much that a server stops for it. */
            const char *unread = NULL;
            error = server_read_revocations(&s, record, &unread);
            refusal = unread != NULL && copy != NULL && copy->restored
                          ? str_copy(host->arena, unread)
                          : NULL;
        }
        error = error == NULL && refusal == NULL ? store_record(&s, record, &writes) : error;
        if (error != NULL) {
            log_info(host->log, "waiting for the cluster's record", F_STR("reason", error));
            task_await_for(host->task, host->stopping, RETRY_MS);
        }
        arena_destroy(&s.arena);
    }
    /* Until the store has noted a restore, the copy has to keep its mark for the next start. */
    bool saves =
        server->settings != NULL && !(server->owes_record && copy != NULL && copy->restored);
    const char *error = saves ? record_save(host->arena, path, server->settings) : NULL;
    if (error != NULL) {
        log_warn(host->log, "cannot save the cluster's record", F_STR("error", error));
    }
    return refusal;
}

void host_server_start(struct host_server *server, struct http_handler api, const char *url)
{
    struct host *host = server->host;
    server->url = url;
    server->api =
        (struct kube_client){.loop = host->loop, .log = host->log, .agent = "pintle-kube"};
    kube_client_connect_local(&server->api, api);
    server->started = true;
    /* Hold warnings back for a while. Servers that start together contend for the record, which is
     * no cause for one. */
    server->warned_ms = loop_now_ms(host->loop);
    periodic_start(&server->membership, host->tasks, server_run_membership, server);
    periodic_start(&server->rotation, host->tasks, server_run_rotation, server);
    periodic_start(&server->revocations, host->tasks, server_run_revocations, server);
    if (server->settings->pod_ranges[0] != '\0') {
        periodic_start(&server->kubelet_rights, host->tasks, server_run_kubelet_rights, server);
        periodic_start(&server->monitoring, host->tasks, server_run_monitoring, server);
    }
}

void host_server_deinit(struct host_server *server)
{
    kube_client_deinit(&server->api);
    kube_client_deinit(&server->others);
    for (size_t i = 0; i < ARRAY_LEN(server->access); i++) {
        arena_destroy(&server->access[i].arena);
    }
    server_failover_destroy(&server->failover);
}
