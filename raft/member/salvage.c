/* salvage.c - starting from a log that cannot be used as it is; see suspect.h.
 *
 * The unusable log is set aside, and a new one continues from the store with the entries that were
 * readable. If the old log's end is readable, the member knows its term, its vote and the last
 * entry that it may have acknowledged. It keeps its hard state, and records that entry in the file
 * LOSS. Otherwise it becomes RAFT_DOUBT_LOST. Either record is durable before the damaged log is
 * gone, so that a crash cannot make the member forget its loss.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "raft/member/internal.h"
#include "wal/evidence.h"

static bool is_beyond(const struct wal_end *a, const struct wal_end *b)
{
    return a->term > b->term || (a->term == b->term && a->index > b->index);
}

/* Whether the cluster has another voter, by the store's member list. If the store is empty, the
 * flags decide. */
static bool has_other_voters(const struct member *m)
{
    size_t n = 0;
    struct member_info *members = engine_members(m->engine, &n);
    bool others = n == 0 && m->cfg.has_peers;
    for (size_t i = 0; i < n; i++) {
        others = others || (members[i].id != m->cfg.member_id && !members[i].is_learner);
    }
    free(members);
    return others;
}

static bool store_is_foreign(const struct member *m)
{
    size_t n = 0;
    struct member_info *members = engine_members(m->engine, &n);
    bool known = n == 0;
    for (size_t i = 0; i < n; i++) {
        known = known || members[i].id == m->cfg.member_id;
    }
    free(members);
    return !known;
}

/* Returns advice for the operator if the log must not be replaced, or NULL if it may be. */
static const char *refusal(const struct member *m, const struct salvage *found)
{
    bool empty = engine_applied_index(m->engine) == 0 && found->n_entries == 0;
    if (store_is_foreign(m)) {
        return "the store does not list this member: check the flags, or start with an empty "
               "data directory to fetch the data from the other members";
    }
    if (empty && (m->cfg.force_new_cluster || !has_other_voters(m))) {
        return "nothing is readable and no other voter has the data: run pintleutl snapshot "
               "restore";
    }
    if (m->cfg.force_new_cluster) {
        return NULL;
    }
    if (!has_other_voters(m)) {
        return "no other voter has the data: run pintleutl snapshot restore, or start once with "
               "--force-new-cluster to keep what is readable and lose later writes";
    }
    return m->cfg.self_heal ? NULL
                            : "start with --self-heal, or remove the member and add it again";
}

enum err salvage_check_absent(struct member *m, struct err_ctx *ec)
{
    const char *dir = m->cfg.wal_dir;
    uint64_t applied = engine_applied_index(m->engine);
    if (applied > 0) {
        return err_set(ec, ERR_CORRUPT,
                       "no log in %s, but the store has applied entry %" PRIu64 ": the log is lost",
                       dir, applied);
    }
    struct wal_identity id;
    uint64_t stamp = 0;
    enum err e = wal_witness_owner(m->cfg.vfs, dir, &id, &stamp, ec);
    if (e == OK) {
        return err_set(ec, ERR_CORRUPT, "the segments in %s are missing: the log is lost", dir);
    }
    return e == ERR_NOT_FOUND ? OK : e;
}

/* Records the end of the damaged log in the file LOSS, unless that has a later one, and sets *hs to
 * the log's last hard state. Returns ERR_NOT_FOUND if the end is unknown, or contradicts the
 * store. */
static enum err note_end(struct member *m, const struct wal_config *wc, const struct salvage *found,
                         struct wal_hard_state *hs, struct err_ctx *ec)
{
    struct wal_end end = {0};
    struct wal_end earlier = {0};
    enum err e = wal_loss_read(wc, &earlier, ec);
    if (e == OK && m->wal == NULL) {
        e = wal_find_end(wc, &end, ec);
    } else if (e == OK) {
        end = (struct wal_end){wal_last(m->wal).index, wal_last(m->wal).term, found->hard_state};
    }
    if (e != OK) {
        return e == ERR_CORRUPT ? ERR_NOT_FOUND : e;
    }
    if (found->contradicts_store || end.term == 0 || end.index < engine_applied_index(m->engine) ||
        end.term < engine_applied_term(m->engine)) {
        return ERR_NOT_FOUND;
    }
    *hs = end.hard_state;
    return is_beyond(&end, &earlier) ? wal_loss_write(wc, &end, ec) : OK;
}

static enum err replace(struct member *m, const struct wal_config *wc, const struct salvage *found,
                        struct wal_hard_state hs, struct err_ctx *ec)
{
    uint64_t applied = engine_applied_index(m->engine);
    struct wal_entry *entries = xcalloc(found->n_entries + 1, sizeof(*entries));
    for (size_t i = 0; i < found->n_entries; i++) {
        const struct raft_entry *e = &found->entries[i];
        entries[i] = (struct wal_entry){e->index, e->term, (uint32_t)e->type, e->data};
    }
    /* Use the commit index of the log's readable part, not that of its end. The unreadable part may
     * have replaced the last readable entries, which would then wrongly count as committed. */
    hs.commit = found->n_entries > 0 ? found->hard_state.commit : applied;
    struct wal_batch batch = {.has_hard_state = true,
                              .hard_state = hs,
                              .restart_at = applied + 1,
                              .entries = entries,
                              .n_entries = found->n_entries};
    wal_close(&m->wal);
    struct wal_identity id = {m->cfg.cluster_id, m->cfg.member_id};
    enum err e = wal_replace(wc, id, &batch, ec);
    free(entries);
    return e;
}

/* Whether the open log is itself the replacement from an earlier repair that has not finished. The
 * files that this repair set aside are then the original log, and must not be deleted. */
static bool is_stand_in(const struct member *m, const struct wal_config *wc,
                        const struct salvage *found)
{
    if (m->wal == NULL) {
        return false;
    }
    struct wal_end loss;
    struct wal_end end = {.index = wal_last(m->wal).index, .term = wal_last(m->wal).term};
    return raft_doubt_of_vote(found->hard_state.vote) == RAFT_DOUBT_LOST ||
           wal_loss_read(wc, &loss, NULL) != OK || is_beyond(&loss, &end);
}

enum err salvage_log(struct member *m, const struct wal_config *wc, const struct salvage *found,
                     struct err_ctx *ec)
{
    struct err_ctx damage = ec != NULL ? *ec : (struct err_ctx){{0}};
    const char *next_step = refusal(m, found);
    if (next_step != NULL) {
        return err_set(ec, ERR_CORRUPT, "%s; %s", damage.text, next_step);
    }
    struct wal_hard_state hs = {found->hard_state.term, raft_doubt_vote(RAFT_DOUBT_LOST), 0};
    bool stand_in = is_stand_in(m, wc, found);
    /* The log is intact, but contradicts the store or does not connect to it. Its files are kept
     * for good. */
    bool sound = m->wal != NULL && !stand_in;
    enum err e = wal_keep_sound_evidence(wc, ec);
    if (e == OK && !stand_in) {
        e = wal_drop_evidence(wc, ec);
    }
    if (e == OK) {
        e = note_end(m, wc, found, &hs, ec);
    }
    if (e == OK || e == ERR_NOT_FOUND) {
        e = replace(m, wc, found, hs, ec);
    }
    if (e == OK && sound) {
        e = wal_keep_sound_evidence(wc, ec);
    }
    if (e == OK) {
        m->suspect.log_replaced = true;
        m->suspect.reported = SUSPECT_FETCHING;
        repair_step(m->cfg.repairs, REPAIR_LOG, "set-aside",
                    "%s; the old segments are kept as %s/*.seg%s, and the log continues behind "
                    "entry %" PRIu64,
                    damage.text, wc->dir, sound ? WAL_KEPT_SUFFIX : WAL_DAMAGED_SUFFIX,
                    engine_applied_index(m->engine) + found->n_entries);
    }
    return e;
}

/* ---- every start ---- */

static enum err check_may_run(const struct member *m, enum raft_doubt doubt, struct err_ctx *ec)
{
    if (doubt == RAFT_DOUBT_FORKED) {
        return err_set(ec, ERR_INVALID,
                       "this member has committed writes that its cluster lacks: to rejoin without "
                       "them, move the data directory away and start with --initial-cluster-state "
                       "existing; to keep them in a cluster of its own, use --force-new-cluster");
    }
    if (doubt == RAFT_DOUBT_LOST && suspect_has_run(m) && !m->cfg.self_heal) {
        return err_set(ec, ERR_INVALID, SUSPECT_HEALING_OFF);
    }
    return OK;
}

/* Removes the file LOSS if the log has reached the end that it records, or if the operator accepts
 * the loss with --force-new-cluster. */
static enum err expire_loss(struct member *m, const struct wal_config *wc, struct err_ctx *ec)
{
    struct wal_position last = wal_last(m->wal);
    struct wal_end end = {.index = last.index,
                          .term = last.term != 0 ? last.term : engine_applied_term(m->engine)};
    if (!m->cfg.force_new_cluster && is_beyond(&m->suspect.loss, &end)) {
        m->suspect.log_replaced = true;
        return OK;
    }
    m->suspect.loss = (struct wal_end){0};
    return wal_loss_write(wc, &m->suspect.loss, ec);
}

enum err salvage_settle(struct member *m, const struct wal_config *wc, struct wal_hard_state *hs,
                        struct err_ctx *ec)
{
    enum raft_doubt stored = raft_doubt_of_vote(hs->vote);
    enum raft_doubt doubt = stored;
    enum err e = wal_loss_read(wc, &m->suspect.loss, ec);
    if (e == ERR_CORRUPT) { /* the file LOSS is damaged, so the extent of the loss is unknown */
        doubt = doubt == RAFT_DOUBT_FORKED ? doubt : RAFT_DOUBT_LOST;
        e = OK;
    }
    bool blank = wal_last(m->wal).index == 0 && m->suspect.loss.index == 0;
    /* A blank log with a term has outlived an earlier start, whose decision stands unless a peer
     * knows better. */
    if (blank && (hs->term == 0 || m->cfg.has_run) && m->cfg.doubt_if_empty > doubt) {
        doubt = m->cfg.doubt_if_empty;
    }
    if (m->cfg.force_new_cluster) {
        doubt = RAFT_DOUBT_NONE;
    }
    if (e == OK) {
        e = check_may_run(m, doubt, ec);
    }
    if (e == OK && doubt != stored) {
        hs->vote = doubt == RAFT_DOUBT_NONE ? m->cfg.member_id : raft_doubt_vote(doubt);
        struct wal_batch batch = {.has_hard_state = true, .hard_state = *hs};
        e = wal_append(m->wal, &batch, NULL, ec);
    }
    if (e == OK) {
        e = expire_loss(m, wc, ec);
    }
    return e == OK ? wal_witness_begin(m->wal, m->cfg.directory_stamp, ec) : e;
}
