/* revocations_pass.c - keeps this server's file of revocations up to date, and makes the store
 * refuse what that file knows to be revoked. See cluster/keys/revocations.h. */
#include "api/kube/identity/identity.h"
#include "base/hash.h"
#include "cluster/host/act/datadir.h"
#include "cluster/keys/access.h"
#include "cluster/keys/act/revocations_file.h"
#include "cluster/server/internal.h"

#define PASS_MS 1000u
#define PASS_MS_PER_ROW 5u /* a pass reads each host's holder, so a large cluster has fewer */
#define WARN_MS 30000u
#define BOOTSTRAP_USER "system:bootstrap:" /* followed by the id of a token */

/* What the local member has of the keys that revocations_of reads. */
struct reading {
    struct dict rows;
    int64_t revision, list_revision; /* of the store at the first read, and of REVOCATIONS_KEY */
    uint64_t sum;                    /* changes with any of the rows */
};

static const char *read_rows(struct server_pass *s, struct reading *out)
{
    *out = (struct reading){.rows.arena = s->arena, .sum = 1};
    STRINGS_EACH (prefix, STRINGS(REVOCATIONS_KEY, ACCESS_KEY, HOLDER_PREFIX,
                                  stored_api_key(s, REVOCATIONS_TOKENS + 1))) {
        struct stored_list list;
        const char *error = stored_list(s, *prefix, true, &list);
        if (error != NULL) {
            return error;
        }
        if (out->revision == 0) {
            out->revision = s->store_revision;
            out->list_revision = list.items[0].revision;
        }
        for (const struct stored_value *row = list.items; row < list.items + list.n; row++) {
            dict_put(&out->rows, slice_str(row->key), row->text);
            const uint64_t parts[] = {out->sum, (uint64_t)row->revision};
            out->sum = hash64(parts, sizeof(parts));
        }
    }
    return NULL;
}

/* A server whose member is in the store has the cluster's keys, and would take its name back at its
 * next check-in. So its holder is left alone. */
static bool is_working_server(struct server_pass *s, const char *name)
{
    struct store_member members[RECORD_SERVERS_MAX];
    const struct server_entry *entry = record_server(s->record, name);
    return str_eq(name, s->server->name) ||
           (entry != NULL &&
            store_member_find(members, stored_members(s->arena, s->server, members),
                              entry->member) != NULL);
}

/* The name passes to the host that held it in the state which knew of the revocation, if any. */
static const char *refuse_host(struct server_pass *s, const struct revocations *state,
                               const char *subject, const char *successor)
{
    struct arena *a = s->arena;
    const char *name = revocations_name(a, subject);
    bool bars = str_starts(subject, SUBJECT_NODE);
    const char *revoked = bars ? "" : strrchr(subject, ' ') + 1;
    struct holder before;
    const char *error = stored_read_record(s);
    error = error != NULL ? error : stored_read_holder(s, name, false, &before);
    if (error != NULL || is_working_server(s, name)) {
        return error;
    }
    struct holder *after = &before;
    if (before.revision == 0 || (!bars && str_eq(before.key, revoked))) {
        const char *key = str_printf(a, "%.*s", (int)strcspn(successor, ","), successor);
        const char *id = successor + strlen(key) + (strchr(successor, ',') != NULL);
        const struct machine machine = {.id = str_printf(a, "%.*s", (int)strcspn(id, ","), id),
                                        .address = strchr(id, ',') ? strchr(id, ',') + 1 : ""};
        const char *next = str_printf(a, SUBJECT_HOST "%s %s", name, key);
        bool passes = is_set(key) && dict_get(&state->owed, slice_str(next)) == NULL;
        after = holder_replaced(a, &before, passes ? key : "", machine);
    }
    after->former_key = is_set(after->former_key) ? after->former_key : revoked;
    after->barred |= bars;
    return stored_write_holder(s, name, after);
}

static const char *refuse(struct server_pass *s, const struct revocations *state,
                          const char *subject, const char *successor)
{
    const char *name = revocations_name(s->arena, subject);
    if (str_starts(subject, SUBJECT_TOKEN)) {
        const char *key =
            stored_api_key(s, str_printf(s->arena, REVOCATIONS_TOKENS "%s", name) + 1);
        return stored_delete(s, key, STORED_ANY_REVISION);
    }
    if (str_starts(subject, SUBJECT_HOST) || str_starts(subject, SUBJECT_NODE)) {
        return refuse_host(s, state, subject, successor);
    }
    const struct access_change change = {
        .revoke_id = str_starts(subject, SUBJECT_KUBECONFIG) ? name : NULL,
        .bar_user = str_starts(subject, SUBJECT_USER) ? name : NULL,
        .spared_history = state->history,
        .revoke_keys = str_starts(subject, SUBJECT_ADMIN) ? STRINGS(name) : NULL};
    const char *refusal = NULL;
    const char *error = server_change_access(s, &change, &(struct val *){NULL}, &refusal);
    return str_or(error, refusal);
}

/* The list is written last, so a pass that is cut short is repeated. */
static const char *settle(struct server_pass *s, struct revocations *state, int64_t list_revision)
{
    DICT_EACH (entry, &state->owed) {
        const char *subject = (const char *)entry->key.data;
        if (revocations_admit(s->arena, state, subject)) {
            const char *error = refuse(s, state, subject, entry->value);
            if (error != NULL) {
                return error;
            }
            log_info(s->server->host->log, "repeated a revocation that a restore had undone",
                     F_STR("subject", subject));
        }
    }
    s->server->owes_revocations = false;
    const char *list = revocations_settle(s->arena, state);
    return list != NULL ? stored_put(s, REVOCATIONS_KEY, list, &list_revision) : NULL;
}

const char *server_read_revocations(struct server_pass *s, const struct cluster_record *record,
                                    const char **unread)
{
    const struct host *host = s->server->host;
    struct reading reading;
    const char *error = read_rows(s, &reading);
    struct revocations *state = revocations_of(s->arena, &reading.rows, record, reading.revision);
    if (error == NULL && state != NULL) {
        revocations_inherit(s->arena, state, revocations_load(s->arena, host, unread));
        s->server->owed = (struct dict){.arena = host->arena};
        DICT_EACH (entry, &state->owed) {
            if (revocations_admit(s->arena, state, (const char *)entry->key.data)) {
                dict_add(&s->server->owed, slice_str(str_of_slice(host->arena, entry->key)));
            }
        }
        s->server->owes_revocations = s->server->owed.n > 0;
    }
    return error;
}

/* The file is written before the store, which may have no quorum. After a failed write of the file,
 * the store is still brought up to date. */
static const char *reconcile(struct server_pass *s, const struct reading *reading)
{
    struct host_server *server = s->server;
    struct revocations *state =
        revocations_of(s->arena, &reading->rows, server->settings, reading->revision);
    const char *error = NULL;
    struct slice text = datadir_read(s->arena, server->host, REVOCATIONS_FILE, &error);
    if (state == NULL || error != NULL) {
        return str_or(error, "the list of credentials in the store is damaged");
    }
    revocations_inherit(s->arena, state, revocations_parse(s->arena, text));
    error = revocations_save(s->arena, server->host, state);
    const char *unsettled = settle(s, state, reading->list_revision);
    /* A subject that a full list has dropped at once must not stay owed. */
    if (unsettled == NULL && state->owed.n > 0) {
        state->owed = (struct dict){.arena = s->arena};
        error = revocations_save(s->arena, server->host, state);
    }
    return str_or(unsettled, error);
}

uint64_t server_run_revocations(void *arg, struct task *task, struct arena *a)
{
    struct host_server *server = arg;
    struct server_pass s = {.server = server, .task = task, .arena = a};
    struct reading reading;
    const char *error = read_rows(&s, &reading);
    if (error == NULL && reading.sum != server->revocations_sum) {
        error = reconcile(&s, &reading);
    }
    /* Servers contend for the list, so a single failure is no cause for a warning. */
    bool warns = error != NULL && server->revocations_sum == 0 && !*server->host->stopping;
    server->revocations_sum = error == NULL ? reading.sum : 0;
    uint64_t now_ms = loop_now_ms(server->host->loop);
    if (warns && now_ms >= server->warned_ms + WARN_MS) {
        log_warn(server->host->log, "cannot keep the revocations", F_STR("error", error));
        server->warned_ms = now_ms;
    }
    return PASS_MS + (uint64_t)PASS_MS_PER_ROW * reading.rows.n;
}

struct kube_status *route_check_owed(struct host_server *server, struct kube_request *r)
{
    struct arena *a = r->arena;
    if (!server->owes_revocations) {
        return NULL;
    }
    const char *user = r->user.name;
    const char *node = kube_user_node(&r->user);
    const char *subject =
        node != NULL ? str_printf(a, SUBJECT_NODE "%s", node)
        : str_starts(user, BOOTSTRAP_USER)
            ? str_printf(a, SUBJECT_TOKEN "%s", user + strlen(BOOTSTRAP_USER))
        : str_eq(user, ACCESS_ADMINISTRATOR)
            ? str_printf(a, SUBJECT_ADMIN "%s", str_or(kube_authn_client_key(r), ""))
            : str_printf(a, SUBJECT_USER "%s", user);
    VAL_EACH (group, r->user.groups) {
        if (node != NULL && str_starts(group->string, HOST_KEY_GROUP)) {
            subject =
                str_printf(a, SUBJECT_HOST "%s %s", node, group->string + strlen(HOST_KEY_GROUP));
        } else if (node == NULL && str_starts(group->string, ACCESS_GROUP)) {
            subject = str_printf(a, SUBJECT_KUBECONFIG "%s", group->string + strlen(ACCESS_GROUP));
        }
    }
    return dict_get(&server->owed, slice_str(subject)) != NULL
               ? kube_fail(a, 401, "Unauthorized", "this credential was revoked")
               : NULL;
}
