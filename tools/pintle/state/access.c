/* access.c - remembers the users and rights, and keeps a store from reviving withdrawn ones; see
 * guards.h and access_memory.h. */
#include <inttypes.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/string_list.h"
#include "engine/history_name.h"
#include "recovery/migrate/survivor.h"
#include "tools/pintle/state/access_memory.h"
#include "tools/pintle/state/guards.h"
#include "tools/pintle/state/keys.h"

/* After reading this many facts, the guard waits a millisecond before it reads them again. So a
 * burst of changes among 10,000 users is copied once a second, and not after each change. */
#define FACTS_PER_PAUSE_MS 50u

static const struct round_fault arrived_open = {
    "auth-off", "The store has arrived without authentication, so only root is served",
    "Run `pintlectl auth enable`. If the store lacks the user root, first run `pintlectl user add "
    "root --no-password` and `pintlectl user grant-role root root`.",
    true};
/* Without a certificate named root, nobody is admitted who could turn authentication on. */
static const struct round_fault adopted_arrived_open = {
    "auth-off", "The store has arrived without authentication, so clients are refused",
    "Stop all members, and run `sudo pintle recover` on this host, which brings back the users and "
    "rights that it remembers. Then join the other hosts to it.",
    true};
static const struct round_fault arrived_old = {
    "old-access", "The store has users or rights that were withdrawn, so only root is served",
    "The member withdraws them again as soon as the cluster has a quorum.", true};

struct guard_state {
    struct arena *arena; /* owned; holds `memory` */
    struct access memory;
    bool is_saved; /* the file holds `memory` */
    uint64_t pause_end_ms;
    bool has_begun;
    /* Release 0.7 has run this store. Its record keeps even a revocation that was undone. */
    bool is_upgrade;
};

static void end(void *state)
{
    arena_destroy(&((struct guard_state *)state)->arena);
}

static struct access read_store(struct arena *a, const struct round *r)
{
    return access_of(a, engine_auth(r->engine), engine_history_name(r->engine).name,
                     r->record.cluster_id);
}

struct mending {
    struct round *round;
    enum err error;
};

/* After a failure, such as that another member was quicker, the next round decides again. */
static void apply(void *arg, Etcdserverpb__InternalRaftRequest request)
{
    struct mending *m = arg;
    m->error = m->error == OK ? round_apply(m->round, request) : m->error;
}

/* Withdraws the facts again. The note of each keeps a member that starts later from doing so once
 * more, which could undo an administrator's change. */
static void mend(struct round *r, const struct access *memory, const struct access *store,
                 const char *const *revived)
{
    struct arena *a = r->arena;
    struct mending m = {r, OK};
    const struct access_editor editor = {a, memory, apply, &m, false};
    if (!access_has_further(a, store, memory, NOTE_MENDED)) {
        access_grant(&editor, str_printf(a, "role " NOTE_MENDED "%" PRIx64, survivor_random_id()));
    }
    for (const char *const *line = revived; *line != NULL && m.error == OK; line++) {
        log_warn(r->config->log,
                 "the store has access that was withdrawn, so it is withdrawn again",
                 F_STR("access", access_fact_text(a, access_fact_in(*line))));
        access_withdraw(&editor, access_fact_in(*line));
        access_grant(&editor, access_settle(a, 0, *line, access_rank(memory)));
    }
}

/* Returns whether the store has nothing that the host has seen withdrawn. A member that is catching
 * up replays old states, so it changes nothing until it is current. */
static bool compare(struct round *r, const struct access *memory)
{
    struct arena *a = r->arena;
    struct access store = read_store(a, r);
    const char *const *revived = access_revived(a, memory, &store);
    bool is_open = false;
    STRINGS_EACH (line, revived) {
        is_open |= str_eq(access_fact_in(*line), FACT_OPEN);
    }
    bool is_adopted = keys_are_operators(&r->record.cas);
    if (is_adopted && !is_open && access_has(&store, FACT_OPEN)) {
        return true; /* authentication was off before too, so no user or right has any effect */
    }
    if (revived[0] != NULL && !is_open && r->is_current) {
        mend(r, memory, &store, revived);
        store = read_store(a, r);
        revived = access_revived(a, memory, &store);
    }
    if (revived[0] != NULL) {
        round_restrict(r, ADMIT_ADMINISTRATOR);
        round_report(r, !is_open ? arrived_old : is_adopted ? adopted_arrived_open : arrived_open);
    }
    return revived[0] == NULL;
}

/* Keeps in the record the invited users that are deleted, because invitations pass them on. One
 * that an administrator has brought back is dropped. */
static void record_revocations(struct round *r, const struct access *memory)
{
    struct arena *a = r->arena;
    const char **users = string_list_concat(a, r->record.revoked, NULL);
    const char **fresh = string_list_concat(a, memory->withdrawn, NULL);
    size_t n = 0, n_fresh = 0;
    STRINGS_EACH (user, r->record.revoked) {
        if (!access_has(memory, str_printf(a, "user %s", *user))) {
            users[n++] = *user;
        }
    }
    STRINGS_EACH (line, memory->withdrawn) {
        const char *fact = access_fact_in(*line);
        if (str_starts(fact, "user ") && notes_is_invited(fact + strlen("user "))) {
            fresh[n_fresh++] = fact + strlen("user ");
        }
    }
    users[n] = fresh[n_fresh] = NULL;
    r->record.revoked =
        host_record_append(a, host_record_append(a, users, fresh), notes_revoked(a, r->names));
}

static void follow(struct guard_state *s, struct round *r, const struct access *memory)
{
    struct arena *next = xarena_create(0);
    const struct access store = read_store(next, r);
    s->memory = access_follow(next, memory, &store);
    s->memory.withdrawn = str_split(next, str_join(r->arena, s->memory.withdrawn, "\n"), '\n');
    arena_destroy(&s->arena);
    s->arena = next;
    s->is_saved = false;
    s->pause_end_ms = clock_now_ms(clock_real()) + store.n_facts / FACTS_PER_PAUSE_MS;
    record_revocations(r, &s->memory);
}

static void check(void *state, struct round *r)
{
    struct guard_state *s = state;
    struct arena *a = r->arena;
    const struct auth *auth = engine_auth(r->engine);
    s->is_upgrade |= !s->has_begun && r->record.phase == PHASE_MEMBER && r->record.shared == NULL;
    s->has_begun = true;
    if (r->record.phase == PHASE_REMOVED || engine_applied_index(r->engine) == 0) {
        return;
    }
    if (!s->memory.is_live) {
        struct access memory = access_load(a, r->dir, &r->record.cas);
        if (memory.order == 0) {
            const struct access store = read_store(a, r);
            memory = access_assume(a, &store,
                                   host_record_append(a, s->is_upgrade ? NULL : r->record.revoked,
                                                      notes_revoked(a, r->names)),
                                   !keys_are_operators(&r->record.cas));
        }
        if (!compare(r, &memory) || !r->is_current) {
            return;
        }
        follow(s, r, &memory);
    } else if ((s->memory.order != access_order(auth_revision(auth), auth_enabled(auth)) ||
                s->memory.history != engine_history_name(r->engine).name) &&
               (!r->is_running || clock_now_ms(clock_real()) >= s->pause_end_ms)) {
        const struct access memory = s->memory;
        follow(s, r, &memory);
    }
    struct err_ctx ec = {{0}};
    s->is_saved = (s->is_saved && files_exist(path_join(a, r->dir, STATE_ACCESS))) ||
                  access_save(a, r->dir, &r->record.cas, &s->memory, &ec) == OK;
    if (!s->is_saved) {
        round_report(r, (struct round_fault){
                            "access-unsaved", "A host cannot save its copy of the users and rights",
                            "Give its state directory free space and the right owner.", false});
    }
    if (!auth_enabled(auth) && !keys_are_operators(&r->record.cas)) {
        round_report(r, (struct round_fault){
                            "auth-off", "Authentication is off, so each certificate has all rights",
                            "Run `pintlectl auth enable`.", false});
    }
}

const struct guard guard_access = {sizeof(struct guard_state), check, end};
