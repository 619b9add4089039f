/* routes.c - the paths below /pintle/v1/. They decide on access themselves: no role opens them. */
#include <sys/stat.h>

#include "api/kube/identity/identity.h"
#include "api/kube/object/json.h"
#include "api/kube/object/names.h"
#include "api/kube/request/reply.h"
#include "api/store/local.h"
#include "controllers/kubelet/host/files.h"
#include "tools/lib/backup/archive.h"
#include "tools/lib/backup/attachment.h"
#include "tools/lib/backup/retention.h"
#include "tools/lib/backup/schedule.h"
#include "tools/lib/migrate/layout.h"
#include "tools/pintle-kube/cluster/history.h"
#include "tools/pintle-kube/cluster/home.h"
#include "tools/pintle-kube/cluster/internal.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/cluster/token.h"
#include "tools/pintle-kube/pki.h"

#define BODY_BYTES_MAX ((size_t)64 << 10)

static int64_t changed_at_s(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 ? status.st_mtime : 0;
}

/* The name tells when the snapshot was begun. The file's time changes with a copy. */
static int64_t begun_at_s(struct arena *a, const char *path)
{
    int stem_bytes = (int)archive_stem_length(path, ARCHIVE_SNAPSHOT);
    int64_t named_s = backup_name_of(str_printf(a, "%.*s", stem_bytes, path)).time_s;
    return named_s != 0 ? named_s : changed_at_s(path);
}

static bool holds_keys(const char *path)
{
    struct bytes keys = {0};
    bool found = attachment_read(path, &keys, NULL) == OK;
    bytes_deinit(&keys);
    return found;
}

static bool is_confirmed(const char *path)
{
    struct backup_label label;
    return !backup_label_read(path, &label) || !label.unconfirmed;
}

static int newest_first(const struct val *x, const struct val *y)
{
    return strcmp(y->string, x->string);
}

/* Only a server that `up` has started adds its keys. */
static int64_t last_backup_s(struct arena *a, const struct program *p, bool adds_keys)
{
    const char *folder = plane_backup_folder(a, p);
    int64_t last_s = 0;
    struct val *names = host_list(a, folder);
    val_sort(names, newest_first); /* so that few files are read */
    VAL_EACH (name, names) {
        const char *path = host_join(a, folder, name->string);
        int64_t at_s = str_ends(path, ARCHIVE_SNAPSHOT) ? begun_at_s(a, path) : 0;
        last_s =
            at_s > last_s && is_confirmed(path) && (!adds_keys || holds_keys(path)) ? at_s : last_s;
    }
    return last_s;
}

/* When the second backup after `last_s` is due by the operator's own schedule; 0: there is none. */
static int64_t second_due_s(struct arena *a, const struct program *p, int64_t last_s)
{
    const char *text = plane_store_flag(p, "--snapshot-schedule=");
    int64_t due_s = last_s != 0 ? last_s : retention_began_s(home_path(a, p, "store/" LAYOUT_SNAP));
    struct cron schedule;
    if (text == NULL || due_s == 0 || backup_schedule_parse(a, text, &schedule) != NULL) {
        return 0;
    }
    for (int i = 0; i < 2 && due_s != CRON_NEVER; i++) {
        due_s = backup_schedule_next(&schedule, due_s);
    }
    return due_s;
}

/* It needs no quorum. */
static struct kube_status *describe(struct keeper_pass *s, struct val *answer)
{
    struct arena *a = s->arena;
    const struct keeper *k = s->keeper;
    const struct program *p = k->program;
    const struct member_status member = member_status(k->port->member);
    val_set_str(a, answer, "member", stored_id_text(a, member_id(k->port->member)));
    val_set_bool(a, answer, "hasLeader", member.leader != 0);
    val_set_bool(a, answer, "leads", member.is_leader);
    val_set_bool(a, answer, "outdated", k->outdated_ms != 0);
    val_add_nonempty(a, answer, "refusal", store_local_refusal(k->store));
    int64_t last_s = last_backup_s(a, p, k->member->enrolled_name != NULL);
    val_set_int(a, answer, "lastBackup", last_s);
    val_set_int(a, answer, "secondBackupDue", second_due_s(a, p, last_s));
    if (option_text(p->flags, "backup-url") != NULL) {
        val_set_int(a, answer, "bucketLagSeconds", (int64_t)(k->bucket_lag_ms / 1000));
    }
    if (plane_has_default_backups(p, k->member)) {
        val_set_int(a, answer, "backupsSince", changed_at_s(home_path(a, p, HOME_HOST)));
    }
    val_set_int(a, answer, "certificateExpiry",
                pki_validity_of_files(a, home_path(a, p, "pki/apiserver")).until_s);
    val_set_int(a, answer, "authorityExpiry",
                pki_validity_of_files(a, home_path(a, p, "authority/ca")).until_s);
    history_describe(a, p, answer);
    val_add(answer, "members", stored_members(a, k));
    val_put(a, answer, "record", record_parse(a, host_read_bytes(a, home_path(a, p, HOME_RECORD))));
    return NULL;
}

/* A server only gets its mark here, and "gone" follows when the leader has removed it. A host that
 * removes itself gives its `key`, so that it cannot remove its successor. */
static struct kube_status *remove_host(struct keeper_pass *s, const char *name, const char *key,
                                       struct val *answer)
{
    struct arena *a = s->arena;
    struct host_claim claim;
    const char *fault = stored_read_claim(s, name, false, &claim);
    struct val *server = record_server(s->record, name);
    bool has_passed = key != NULL && claim.key != NULL && !str_eq(key, claim.key);
    val_set_bool(a, answer, "gone", server == NULL || has_passed);
    if (fault != NULL || has_passed) {
        return keeper_unavailable(a, fault);
    }
    if (server != NULL && val_count(s->record, "servers") == 1) {
        return kube_fail(a, 409, "Conflict", "%s is the cluster's only server", name);
    }
    if (server != NULL) {
        bool is_marked = val_bool(server, "leaving");
        val_set_bool(a, server, "leaving", true);
        node_duty_wake(&s->keeper->duty);
        return keeper_unavailable(a, is_marked ? NULL : stored_write_record(s));
    }
    if (claim.key == NULL && keeper_call_node(s, "GET", name, NULL).code == 404) {
        return kube_fail(a, 404, "NotFound", "the cluster has no host %s", name);
    }
    return keeper_unavailable(a, keeper_retire(s, name));
}

static bool is_route(const struct kube_request *r, const char *method, const char *path)
{
    return str_eq(r->method, method) && str_eq(r->path, path);
}

/* The host that a request removes, or NULL. */
static const char *host_in_path(const struct kube_request *r)
{
    bool removes = str_eq(r->method, "DELETE") && str_starts(r->path, ROUTE_HOSTS) &&
                   name_is_valid(NAME_DNS_SUBDOMAIN, r->path + strlen(ROUTE_HOSTS));
    return removes ? r->path + strlen(ROUTE_HOSTS) : NULL;
}

static bool is_allowed(const struct kube_request *r)
{
    const char *node = admit_key_of(&r->user) != NULL ? kube_user_node(&r->user) : NULL;
    bool has_token = val_contains(r->user.groups, JOIN_GROUP "server") ||
                     val_contains(r->user.groups, JOIN_GROUP "worker");
    return val_contains(r->user.groups, KUBE_MASTERS) ||
           (is_route(r, "POST", ROUTE_JOIN) && (has_token || node != NULL)) ||
           (node != NULL && (is_route(r, "GET", ROUTE_STATUS) ||
                             (host_in_path(r) != NULL && str_eq(host_in_path(r), node))));
}

static struct kube_status *route(struct keeper_pass *s, struct kube_request *r, struct val *answer)
{
    struct arena *a = s->arena;
    if (is_route(r, "GET", ROUTE_STATUS)) {
        return describe(s, answer);
    }
    const char *fault = stored_read_record(s);
    if (fault != NULL || s->record == NULL) {
        return keeper_unavailable(a, fault != NULL ? fault : "the cluster has no record yet");
    }
    const char *name = host_in_path(r);
    if (name != NULL && record_server(s->record, name) != NULL &&
        !val_contains(r->user.groups, KUBE_MASTERS)) {
        return kube_fail(a, 403, "Forbidden", "a node cannot remove a server");
    }
    const struct val *body =
        r->body.len <= BODY_BYTES_MAX ? kube_json_parse(a, r->body, NULL) : NULL;
    if (name != NULL) {
        return remove_host(s, name, credentials_fingerprint(a, body), answer);
    }
    if (is_route(r, "POST", ROUTE_JOIN)) {
        return admit_host(s, &r->user, body, answer);
    }
    return is_route(r, "POST", ROUTE_MEMBERS) ? admit_member(s, body, answer)
                                              : kube_no_such_path(a);
}

/* A certificate cannot be revoked, but it counts only while its key has the name. */
static struct kube_status *check_claim(struct keeper_pass *s, const struct kube_user *user)
{
    const char *key = admit_key_of(user);
    for (int may_lag = 1; key != NULL && may_lag >= 0; may_lag--) {
        struct host_claim claim;
        const char *fault = stored_read_claim(s, kube_user_node(user), may_lag, &claim);
        if (fault != NULL || claim.key == NULL || str_eq(claim.key, key)) {
            return keeper_unavailable(s->arena, fault);
        }
    }
    return key == NULL ? NULL
                       : kube_fail(s->arena, 401, "Unauthorized",
                                   "the host %s was removed or replaced; join it again",
                                   kube_user_node(user));
}

static void reply(struct kube_request *r, const struct val *answer)
{
    kube_reply_bytes(r, 200, "application/json", kube_json_encode(r->arena, answer, NULL));
}

static struct kube_status *after_authentication(void *arg, struct kube_request *r)
{
    struct keeper_pass s = {.keeper = arg, .task = r->task, .arena = r->arena};
    struct kube_status *failure = check_claim(&s, &r->user);
    if (failure != NULL || !str_starts(r->path, ROUTE_PREFIX)) {
        return failure;
    }
    if (!is_allowed(r)) {
        return kube_fail(r->arena, 403, "Forbidden", "%s may not call %s",
                         str_quote(r->arena, r->user.name), str_quote(r->arena, r->path));
    }
    struct val *answer = val_new_map(r->arena);
    failure = s.keeper->started ? route(&s, r, answer)
                                : keeper_unavailable(r->arena, "the server is starting");
    if (failure == NULL) {
        reply(r, answer);
    }
    return failure;
}

/* A new host has to verify the server before it shows its token. */
static struct kube_status *before_authentication(void *arg, struct kube_request *r)
{
    const struct keeper *k = arg;
    if (is_route(r, "GET", ROUTE_CA)) {
        struct arena *a = r->arena;
        struct val *answer = val_new_map(a);
        val_set_str(a, answer, "authority", plane_public_authority(a, k->program));
        reply(r, answer);
    }
    return NULL;
}

struct kube_filters keeper_filters(struct keeper *k)
{
    return (struct kube_filters){before_authentication, after_authentication, k};
}
