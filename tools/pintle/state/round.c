/* round.c - see round.h. */
#include "tools/pintle/state/round.h"

#include <semaphore.h>

#include "base/linked.h"
#include "base/string_list.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"

enum program round_program_of(const struct round *r, uint64_t id)
{
    enum peer_proposals said =
        id == member_id(r->member) ? PEER_PROPOSALS_RESENT : r->peers->proposals(r->peers->arg, id);
    return said == PEER_PROPOSALS_RESENT  ? PROGRAM_PINTLE
           : said == PEER_PROPOSALS_BOUND ? PROGRAM_ETCD
                                          : PROGRAM_UNKNOWN;
}

bool round_may_run_etcd(const struct round *r, uint64_t id)
{
    enum program program = round_program_of(r, id);
    return keys_are_operators(&r->record.cas) && program != PROGRAM_PINTLE &&
           (program == PROGRAM_ETCD ||
            !str_in(r->record.cas.name, notes_of(r->arena, r->names.roles, NOTE_CA)));
}

void round_restrict(struct round *r, enum admission admits)
{
    r->admits = admits > r->admits ? admits : r->admits;
}

void round_export(struct round *r, const char *name, const char *help, const char *const *labels,
                  double value)
{
    struct bytes text = {0};
    for (; *labels != NULL; labels += 2) {
        metrics_label(&text, labels[0], labels[1]);
    }
    struct round_gauge *g = xarena_alloc(r->arena, sizeof(*g));
    *g = (struct round_gauge){
        metrics_gauge(r->metrics, name, help, str_take_bytes(r->arena, &text)), value, r->gauges};
    r->gauges = g;
}

void round_report(struct round *r, struct round_fault fault)
{
    if (fault.is_critical && r->reason == NULL) {
        r->reason = str_printf(r->arena, "%s. %s", fault.title, fault.fix);
    }
    round_export(r, "pintle_up_fault",
                 "1 for each fault that a member of `pintle up` has found, or 2 if clients fail.",
                 STRINGS("fault", fault.kind, "title", fault.title, "fix", fault.fix),
                 fault.is_critical ? 2 : 1);
}

struct awaited_op {
    struct member_op op;
    sem_t answered;
};

static void on_answer(struct member_op *op)
{
    (void)sem_post(&CONTAINER_OF(op, struct awaited_op, op)->answered); /* it cannot overflow */
}

enum err round_apply(struct round *r, Etcdserverpb__InternalRaftRequest request)
{
    if (!r->is_running) {
        return ERR_STOPPED;
    }
    struct awaited_op w = {.op = {.kind = MEMBER_PROPOSE,
                                  .done = on_answer,
                                  .request_id = member_next_request_id(r->member)}};
    w.op.data = notes_entry_of_root(r->engine, w.op.request_id, request);
    ASSERT(sem_init(&w.answered, 0, 0) == 0);
    enum err e = member_submit(r->member, &w.op);
    if (e == OK) {
        while (sem_wait(&w.answered) != 0) { /* a signal has interrupted it */
        }
        e = w.op.err;
        buf_unref(&w.op.result.body);
    } else {
        buf_unref(&w.op.data);
    }
    (void)sem_destroy(&w.answered);
    return e;
}

enum err round_set_note(struct round *r, const char *kind, const char *text, bool is_wanted)
{
    Etcdserverpb__AuthRoleAddRequest add = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
    Etcdserverpb__AuthRoleDeleteRequest drop = ETCDSERVERPB__AUTH_ROLE_DELETE_REQUEST__INIT;
    add.name = drop.role = str_printf(r->arena, "%s%s", kind, text);
    if (str_in(add.name, r->names.roles) == is_wanted) {
        return OK;
    }
    LINKED_EACH (m, r->record.members) {
        if (round_may_run_etcd(r, m->id)) {
            return ERR_BUSY;
        }
    }
    return round_apply(
        r, (Etcdserverpb__InternalRaftRequest){.auth_role_add = is_wanted ? &add : NULL,
                                               .auth_role_delete = is_wanted ? NULL : &drop});
}
