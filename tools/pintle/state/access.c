/* access.c - remembers the users and rights, and keeps a store from reviving withdrawn ones; see
 * guards.h and access_memory.h. */
#include <inttypes.h>

#include "base/clock.h"
#include "base/string_list.h"
#include "engine/history_name.h"
#include "tools/pintle/state/access_memory.h"
#include "tools/pintle/state/guards.h"

/* After reading this many facts, the guard waits a millisecond before it reads them again. So a
 * burst of changes among 10,000 users is copied once a second, and not after each change. */
#define FACTS_PER_PAUSE_MS 50u

struct guard_state {
    bool is_saved; /* the file holds the store's state, as of the next three fields */
    uint64_t revision, history;
    bool is_enabled;
    uint64_t pause_end_ms;
};

static struct access read_store(const struct round *r)
{
    return access_of(r->arena, engine_auth(r->engine), engine_history_name(r->engine).name,
                     r->record.cluster_id);
}

struct mending {
    struct round *round;
    enum err error;
};

static void apply(void *arg, Etcdserverpb__InternalRaftRequest request)
{
    struct mending *m = arg;
    m->error = m->error == OK ? round_apply(m->round, request) : m->error;
}

/* Withdraws the facts again, and then notes that this is settled. The note keeps a member that
 * starts later from doing it once more, which could undo an administrator's change. */
static void mend(struct round *r, const struct access *memory, const struct access *store,
                 const char *const *revived)
{
    struct mending m = {r, OK};
    const struct access_editor editor = {r->arena, memory, apply, &m};
    STRINGS_EACH (fact, revived) {
        log_warn(r->config->log,
                 "the store has access that was withdrawn, so it is withdrawn again",
                 F_STR("access", access_fact_text(r->arena, *fact)));
        access_withdraw(&editor, *fact);
    }
    access_grant(&editor, str_printf(r->arena, "role " NOTE_ACCESS "%" PRIu64, memory->order));
    if (store->settled > 0) {
        access_withdraw(&editor,
                        str_printf(r->arena, "role " NOTE_ACCESS "%" PRIu64, store->settled));
    }
}

/* Keeps in the record the invited users that are deleted, because invitations pass them on. One
 * that an administrator has brought back is dropped. */
static void record_revocations(struct round *r, const struct access *memory)
{
    struct arena *a = r->arena;
    const char **users = string_list_concat(a, memory->withdrawn, NULL);
    size_t n = 0;
    STRINGS_EACH (line, memory->withdrawn) {
        const char *fact = strstr(*line, " user ");
        if (fact != NULL && fact == strchr(*line, ' ') &&
            notes_is_invited(strrchr(fact, ' ') + 1)) {
            users[n++] = strrchr(fact, ' ') + 1;
        }
    }
    users[n] = NULL;
    r->record.revoked = host_record_append(a, NULL, users);
}

/* Returns whether the file holds the store's state. */
static bool compare(struct guard_state *s, struct round *r)
{
    struct arena *a = r->arena;
    struct access memory = access_load(a, r->dir, &r->record.cas);
    struct access store = read_store(r);
    const char *const *revived = access_revived(a, &memory, &store);
    if (str_in(FACT_OPEN, revived)) {
        round_restrict(r, ADMIT_ADMINISTRATOR);
        round_report(r, (struct round_fault){
                            "auth-off",
                            "The store has arrived without authentication, so only root is served",
                            "Run `pintlectl auth enable`. If the store lacks the user root, first "
                            "run `pintlectl user add root --no-password` and `pintlectl user "
                            "grant-role root root`.",
                            true});
        return false;
    }
    if (access_is_behind(&memory, &store)) {
        mend(r, &memory, &store, revived);
        store = read_store(r);
    }
    if (access_revived(a, &memory, &store)[0] != NULL) {
        round_restrict(r, ADMIT_ADMINISTRATOR);
        round_report(
            r, (struct round_fault){
                   "old-access",
                   "The store has users or rights that were withdrawn, so only root is served",
                   "The member withdraws them again as soon as the cluster has a quorum.", true});
    }
    if (access_is_behind(&memory, &store)) {
        return false;
    }
    memory = access_follow(a, &memory, &store,
                           host_record_append(a, r->record.revoked, notes_revoked(a, r->names)));
    record_revocations(r, &memory);
    s->pause_end_ms = clock_now_ms(clock_real()) + memory.n_facts / FACTS_PER_PAUSE_MS;
    struct err_ctx ec = {{0}};
    if (access_save(a, r->dir, &r->record.cas, &memory, &ec) != OK) {
        round_report(r, (struct round_fault){
                            "access-unsaved", "A host cannot save its copy of the users and rights",
                            "Give its state directory free space and the right owner.", false});
        return false;
    }
    return true;
}

/* A member that is catching up replays old states, so nothing is compared until it is current. */
static void check(void *state, struct round *r)
{
    struct guard_state *s = state;
    if (!r->is_current || r->record.phase == PHASE_REMOVED) {
        return;
    }
    const struct auth *auth = engine_auth(r->engine);
    const struct guard_state now = {.revision = auth_revision(auth),
                                    .history = engine_history_name(r->engine).name,
                                    .is_enabled = auth_enabled(auth)};
    bool has_changed =
        now.revision != s->revision || now.history != s->history || now.is_enabled != s->is_enabled;
    if (!s->is_saved ||
        (has_changed && (!r->is_running || clock_now_ms(clock_real()) >= s->pause_end_ms))) {
        *s = now;
        s->is_saved = compare(s, r);
    }
    if (!now.is_enabled && s->is_saved) {
        round_report(r, (struct round_fault){
                            "auth-off", "Authentication is off, so each certificate has all rights",
                            "Run `pintlectl auth enable`.", false});
    }
}

const struct guard guard_access = {sizeof(struct guard_state), check, NULL};
