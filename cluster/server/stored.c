/* stored.c - reads and writes keys, and changes members, through this server's own member of the
 * store. */
#include <inttypes.h>
#include <stdlib.h>

#include "api/kube/object/json.h"
#include "api/store/at_once.h"
#include "cluster/restore/history.h"
#include "cluster/server/internal.h"

/* "+" and "," sort before every character that a name can have. So the range from NAME to "NAME,"
 * has the two keys of that name's holder, and no other. */
#define DETAILS_END ","
#define PAGE_KEYS 1000
#define TIMEOUT_MS 3000u /* short, since shutdown waits for these calls */

struct wait {
    struct store_call call;
    struct member_op op;
    struct task *task;
    bool done;
};

static void finish(struct wait *w)
{
    w->done = true;
    task_wake(w->task);
}

static void on_call_done(struct store_call *call)
{
    finish(CONTAINER_OF(call, struct wait, call));
}

static struct wait wait_of(const struct server_pass *s)
{
    return (struct wait){.call = {.done = on_call_done, .timeout_ms = TIMEOUT_MS}, .task = s->task};
}

static const char *await_call(struct server_pass *s, struct wait *w)
{
    task_await(s->task, &w->done);
    return w->call.err == OK ? NULL : str_copy(s->arena, w->call.message);
}

static const char *read_range(struct server_pass *s, const char *key, const char *end, bool may_lag,
                              struct stored_list *out)
{
    struct wait w = wait_of(s);
    const struct store_range range = {
        .key = slice_str(key), .end = slice_str(end), .limit = PAGE_KEYS, .serializable = may_lag};
    struct store *store = s->store != NULL ? s->store : s->server->store;
    store_range(store, &range, &w.call);
    if (may_lag) { /* Every request of a node makes such a read, so it is attempted at once. */
        store_read_at_once(store, &w.call);
    }
    const char *error = await_call(s, &w);
    out->n = error == NULL ? w.call.n_kvs : 0;
    out->items = xarena_calloc(s->arena, out->n + 1, sizeof(*out->items));
    for (size_t i = 0; i < out->n; i++) {
        const struct store_kv *kv = &w.call.kvs[i];
        out->items[i] = (struct stored_value){str_of_slice(s->arena, kv->key),
                                              str_of_slice(s->arena, kv->value), kv->mod_revision};
    }
    s->store_revision = w.call.revision;
    store_call_deinit(&w.call);
    return error;
}

const char *stored_get(struct server_pass *s, const char *key, bool may_lag,
                       struct stored_value *out)
{
    struct stored_list list;
    const char *error = read_range(s, key, "", may_lag, &list);
    *out = list.n > 0 ? list.items[0] : (struct stored_value){.key = key};
    return error;
}

const char *stored_list(struct server_pass *s, const char *prefix, bool may_lag,
                        struct stored_list *out)
{
    const char *end = str_printf(s->arena, "%s\xff", prefix);
    const char *error = read_range(s, prefix, end, may_lag, out);
    for (struct stored_list page = *out; error == NULL && page.n == PAGE_KEYS;) {
        const char *next = str_printf(s->arena, "%s\x01", page.items[page.n - 1].key);
        error = read_range(s, next, end, may_lag, &page);
        struct stored_value *all = xarena_calloc(s->arena, out->n + page.n + 1, sizeof(*all));
        memcpy(mempcpy(all, out->items, out->n * sizeof(*all)), page.items, page.n * sizeof(*all));
        *out = (struct stored_list){all, out->n + page.n};
    }
    return error;
}

const char *stored_api_key(const struct server_pass *s, const char *rest)
{
    const char *prefix = s->server->host->config.api_prefix;
    return str_printf(s->arena, "%s%s%s%s", prefix[0] == '/' ? "" : "/", prefix,
                      prefix[0] == '\0' || str_ends(prefix, "/") ? "" : "/", rest);
}

static struct store_op op_of(const char *key, enum store_action action, const char *text,
                             int64_t revision)
{
    return (struct store_op){.key = slice_str(key),
                             .compare = revision < 0 ? STORE_ALWAYS : STORE_IF_MOD_REVISION,
                             .expected = revision,
                             .action = action,
                             .value = slice_str(text)};
}

static const char *commit(struct server_pass *s, const struct store_op *ops, size_t n,
                          int64_t *revision)
{
    struct wait w = wait_of(s);
    store_txn(s->server->store, ops, n, &w.call);
    const char *error = await_call(s, &w);
    enum err e = w.call.err;
    s->in_doubt = s->in_doubt || e == ERR_TIMEOUT || e == ERR_STOPPED || e == ERR_IO;
    if (error == NULL && !w.call.succeeded) {
        error = "another server has changed the cluster at the same time";
    }
    *revision = error == NULL ? w.call.revision : *revision;
    store_call_deinit(&w.call);
    return error;
}

const char *stored_put(struct server_pass *s, const char *key, const char *text, int64_t *revision)
{
    const struct store_op op = op_of(key, STORE_PUT, text, *revision);
    return commit(s, &op, 1, revision);
}

const char *stored_delete(struct server_pass *s, const char *key, int64_t revision)
{
    const struct store_op op = op_of(key, STORE_DELETE, "", revision);
    return commit(s, &op, 1, &revision);
}

const char *stored_read_record(struct server_pass *s)
{
    struct stored_value value;
    const char *error = stored_get(s, RECORD_KEY, false, &value);
    s->record = value.text != NULL ? record_parse(s->arena, slice_str(value.text)) : NULL;
    s->revision = value.revision;
    const struct cluster_record *own = s->server->settings;
    s->lacks_restore =
        s->server->owes_record && s->record != NULL && history_compare(s->record, own) < 0;
    if (s->lacks_restore) {
        s->record->epoch = own->epoch;
        s->record->history = own->history;
        bucket_setting_keep_later(s->record, own);
    }
    return error;
}

static const char *put_record(struct server_pass *s, const struct cluster_record *record)
{
    const char *error = stored_put(
        s, RECORD_KEY, kube_json_text(s->arena, record_encode(s->arena, record)), &s->revision);
    s->lacks_restore &= error != NULL;
    return error;
}

const char *stored_write_record(struct server_pass *s)
{
    s->record->generation++;
    return put_record(s, s->record);
}

const char *stored_replace_record(struct server_pass *s, const struct cluster_record *record)
{
    const char *error = put_record(s, record);
    s->record = error == NULL ? record_copy(s->arena, record) : s->record;
    return error;
}

const char *stored_read_holder(struct server_pass *s, const char *name, bool may_lag,
                               struct holder *out)
{
    struct stored_list list;
    const char *key = str_printf(s->arena, HOLDER_PREFIX "%s", name);
    const char *error =
        read_range(s, key, str_printf(s->arena, "%s" DETAILS_END, key), may_lag, &list);
    bool found = list.n > 0 && str_eq(list.items[0].key, key);
    *out = holder_decode(s->arena, found ? list.items[0].text : NULL,
                         found ? list.items[1].text : NULL);
    out->revision = found ? list.items[0].revision : 0;
    return error;
}

const char *stored_write_holder(struct server_pass *s, const char *name,
                                const struct holder *holder)
{
    const char *key = str_printf(s->arena, HOLDER_PREFIX "%s", name);
    const struct store_op ops[] = {
        op_of(key, STORE_PUT, holder->key, holder->revision),
        op_of(str_printf(s->arena, "%s" HOLDER_DETAILS, key), STORE_PUT,
              holder_details(s->arena, holder), STORED_ANY_REVISION),
        op_of(RECORD_KEY, STORE_KEEP, "", s->revision),
    };
    return commit(s, ops, ARRAY_LEN(ops), &(int64_t){0});
}

const char *stored_id_text(struct arena *a, uint64_t id)
{
    return str_printf(a, "%" PRIx64, id);
}

size_t stored_members(struct arena *a, const struct host_server *server,
                      struct store_member out[RECORD_SERVERS_MAX])
{
    size_t n = 0;
    struct member_info *members = member_peers(server->port->member, &n);
    n = n < RECORD_SERVERS_MAX ? n : RECORD_SERVERS_MAX;
    for (size_t i = 0; i < n; i++) {
        out[i] = (struct store_member){.id = stored_id_text(a, members[i].id),
                                       .name = str_copy(a, members[i].name),
                                       .peer_url = str_copy(a, str_or(members[i].peer_urls[0], "")),
                                       .learner = members[i].is_learner};
    }
    free(members);
    return n;
}

struct val *stored_members_tree(struct arena *a, const struct host_server *server)
{
    struct store_member members[RECORD_SERVERS_MAX];
    struct val *list = val_new_list(a);
    for (size_t i = 0, n = stored_members(a, server, members); i < n; i++) {
        val_push(list, shape_encode(a, store_member_shape, &members[i]));
    }
    return list;
}

static void on_op_done(struct member_op *op)
{
    finish(CONTAINER_OF(op, struct wait, op));
}

/* This waits without a timeout of its own. The member answers within its request timeout, and it is
 * stopped only after all tasks have returned. */
const char *stored_change_member(struct server_pass *s, enum member_change_kind kind,
                                 const char *id, const char *peer_url)
{
    const struct member_change change = {
        .kind = kind, .id = strtoull(id, NULL, 16), .peer_urls = STRINGS(peer_url)};
    struct wait w = {.op = {.kind = MEMBER_CHANGE, .change = &change, .done = on_op_done},
                     .task = s->task};
    store_port_submit(s->server->port, &w.op);
    store_port_flush(s->server->port);
    task_await(s->task, &w.done);
    if (w.op.err == ERR_UNHEALTHY || w.op.err == ERR_NOT_ENOUGH_STARTED) {
        return "a server is down or has just started. If it is gone, run `pintle-kube remove NAME` "
               "on a server";
    }
    return w.op.err == OK
               ? NULL
               : str_printf(s->arena, "change the member %s: %s", id, err_text(w.op.err));
}
