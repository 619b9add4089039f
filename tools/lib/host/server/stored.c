/* stored.c - the keeper's keys lie outside /registry, where no webhook or user can reach them. */
#include <inttypes.h>
#include <stdlib.h>

#include "api/kube/object/json.h"
#include "api/store/store.h"
#include "tools/lib/host/server/internal.h"
#include "tools/pintle-kube/cluster/record.h"

#define RECORD_KEY "/pintle/cluster"
#define CLAIM_PREFIX "/pintle/hosts/"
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

static struct wait wait_of(const struct keeper_pass *s)
{
    return (struct wait){.call = {.done = on_call_done, .timeout_ms = TIMEOUT_MS}, .task = s->task};
}

static const char *await_call(struct keeper_pass *s, struct wait *w)
{
    task_await(s->task, &w->done);
    return w->call.err == OK ? NULL : str_copy(s->arena, w->call.message);
}

static const char *get(struct keeper_pass *s, const char *key, bool may_lag, const char **value,
                       int64_t *revision)
{
    struct wait w = wait_of(s);
    const struct store_range range = {.key = slice_str(key), .serializable = may_lag};
    store_range(s->keeper->store, &range, &w.call);
    const char *fault = await_call(s, &w);
    bool found = fault == NULL && w.call.n_kvs > 0;
    *value = found ? str_of_slice(s->arena, w.call.kvs[0].value) : NULL;
    *revision = found ? w.call.kvs[0].mod_revision : 0;
    s->store_revision = w.call.revision;
    store_call_deinit(&w.call);
    return fault;
}

static const char *put(struct keeper_pass *s, const char *key, const char *value, int64_t *revision)
{
    struct wait w = wait_of(s);
    const struct store_op op = {.key = slice_str(key),
                                .compare = *revision < 0 ? STORE_ALWAYS : STORE_IF_MOD_REVISION,
                                .expected = *revision,
                                .action = STORE_PUT,
                                .value = slice_str(value)};
    store_txn(s->keeper->store, &op, 1, &w.call);
    const char *fault = await_call(s, &w);
    if (fault == NULL && !w.call.succeeded) {
        fault = "another server has changed the cluster at the same time";
    }
    *revision = fault == NULL ? w.call.revision : *revision;
    store_call_deinit(&w.call);
    return fault;
}

const char *stored_read_record(struct keeper_pass *s)
{
    const char *text = NULL;
    const char *fault = get(s, RECORD_KEY, false, &text, &s->revision);
    s->record = text != NULL ? tree_record_parse(s->arena, slice_str(text)) : NULL;
    s->members = stored_members(s->arena, s->keeper);
    return fault;
}

const char *stored_write_record(struct keeper_pass *s)
{
    val_set_int(s->arena, s->record, "generation", val_int(s->record, "generation") + 1);
    return put(s, RECORD_KEY, kube_json_text(s->arena, s->record), &s->revision);
}

const char *stored_read_claim(struct keeper_pass *s, const char *name, bool may_lag,
                              struct host_claim *out)
{
    return get(s, str_printf(s->arena, CLAIM_PREFIX "%s", name), may_lag, &out->key,
               &out->revision);
}

const char *stored_write_claim(struct keeper_pass *s, const char *name, struct host_claim claim)
{
    return put(s, str_printf(s->arena, CLAIM_PREFIX "%s", name), claim.key, &claim.revision);
}

const char *stored_id_text(struct arena *a, uint64_t id)
{
    return str_printf(a, "%" PRIx64, id);
}

struct val *stored_members(struct arena *a, const struct keeper *k)
{
    struct val *list = val_new_list(a);
    size_t n = 0;
    struct member_info *members = member_peers(k->port->member, &n);
    for (size_t i = 0; i < n; i++) {
        struct val *member = val_push(list, val_new_map(a));
        val_set_str(a, member, "id", stored_id_text(a, members[i].id));
        val_set_str(a, member, "name", members[i].name);
        val_add_nonempty(a, member, "peerURL", members[i].peer_urls[0]);
        val_set_bool(a, member, "learner", members[i].is_learner);
    }
    free(members);
    return list;
}

static void on_op_done(struct member_op *op)
{
    finish(CONTAINER_OF(op, struct wait, op));
}

/* The member answers within its request timeout, and stops only after the tasks. */
enum err stored_change_member(struct keeper_pass *s, enum member_change_kind kind, const char *id,
                              const char *peer_url)
{
    const struct member_change change = {
        .kind = kind, .id = strtoull(id, NULL, 16), .peer_urls = STRINGS(peer_url)};
    struct wait w = {.op = {.kind = MEMBER_CHANGE, .change = &change, .done = on_op_done},
                     .task = s->task};
    store_port_submit(s->keeper->port, &w.op);
    store_port_flush(s->keeper->port);
    task_await(s->task, &w.done);
    s->members = stored_members(s->arena, s->keeper);
    return w.op.err;
}
