/* bound.c - see bound.h.
 *
 * Fields of a bound MsgProp:
 *
 *   term    the only term in which it may be appended
 *   index   the sender's applied index; no copy of these entries is at or below it
 *   reject  the entries were sent before
 *
 * A repeated message can overtake the original, which is not marked as repeated. So the leader
 * searches its log for duplicates in two cases: if the message is marked, and if its sender had not
 * yet applied the last entry that came in a marked message (`resent_index`). As long as no message
 * is marked, it never searches.
 */
#include "raft/core/bound.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/rare.h"
#include "raft/core/internal.h"

enum err raft_propose_bound(struct raft *r, const struct raft_entry *entries, size_t n, bool again)
{
    if (r->role == RAFT_LEADER) {
        ASSERT(!again);
        return raft_propose(r, entries, n);
    }
    if (r->leader == RAFT_NONE || r->config.no_forwarding) {
        return ERR_NO_LEADER;
    }
    struct raft_message *m = raft_message_create(RAFT_MSG_PROP, n);
    m->to = r->leader;
    m->term = r->term;
    m->index = r->log.applied;
    m->reject = again;
    for (size_t i = 0; i < n; i++) {
        m->entries[i] = (struct raft_entry){.type = entries[i].type, .data = entries[i].data};
        if (entries[i].data != NULL) {
            (void)buf_ref(entries[i].data);
        }
    }
    raft_send(r, m);
    return OK;
}

struct offered {
    struct slice data;
    size_t place; /* its position among the message's entries */
};

static int compare_offered(const void *a, const void *b)
{
    return slice_cmp(((const struct offered *)a)->data, ((const struct offered *)b)->data);
}

/* Fills `out` with the entries of `m` that the log lacks, in their order. Returns their number. */
static size_t select_missing(const struct raft *r, const struct raft_message *m,
                             struct raft_entry *out)
{
    struct offered *sorted = xcalloc(m->n_entries, sizeof(*sorted));
    bool *present = xcalloc(m->n_entries, sizeof(*present));
    for (size_t i = 0; i < m->n_entries; i++) {
        sorted[i] = (struct offered){buf_slice(m->entries[i].data), i};
    }
    qsort(sorted, m->n_entries, sizeof(*sorted), compare_offered);
    for (uint64_t index = m->index + 1; index <= raft_log_last(&r->log); index++) {
        const struct offered key = {.data = buf_slice(raft_log_at(&r->log, index)->data)};
        const struct offered *found =
            bsearch(&key, sorted, m->n_entries, sizeof(*sorted), compare_offered);
        if (found != NULL) {
            RARE("a repeated proposal is already in the log");
            present[found->place] = true;
        }
    }
    size_t n = 0;
    for (size_t i = 0; i < m->n_entries; i++) {
        if (!present[i]) {
            out[n++] = m->entries[i];
        }
    }
    free(present);
    free(sorted);
    return n;
}

enum err raft_receive_bound(struct raft *r, const struct raft_message *m)
{
    if (r->role != RAFT_LEADER || m->term != r->term) {
        return OK;
    }
    /* Such a sender has followed another leader of this term. Its entry would get an index at which
     * the search for a copy does not look. */
    if (m->index > raft_log_last(&r->log)) {
        return OK;
    }
    if (!m->reject && m->index >= r->resent_index) {
        return raft_lead_proposal(r, m);
    }
    if (m->index + 1 < raft_log_first(&r->log)) {
        RARE("a repeated proposal is too old to look up");
        /* Dropped: the log cannot be searched that far back, so a duplicate could go unnoticed. */
        return OK;
    }
    struct raft_message missing = *m;
    missing.entries = xcalloc(m->n_entries, sizeof(*missing.entries));
    missing.n_entries = select_missing(r, m, missing.entries);
    enum err e = missing.n_entries == 0 ? OK : raft_lead_proposal(r, &missing);
    if (e == OK && m->reject && missing.n_entries > 0) {
        r->resent_index = raft_log_last(&r->log);
    }
    free(missing.entries);
    return e;
}
