/* undo_plan.h - plans the writes that undo a range of revisions, which is called the mistake.
 *
 * What        All changes of one key are folded into one row. The old values are kept in an
 *             unlinked temporary file, so memory grows only with the number of keys that the
 *             mistake has touched.
 * Callers     undo.c, undo_apply.c.
 * Thread      one.
 * Invariants  A key that has changed since the mistake is never written. So a repeated run skips
 *             the keys that an earlier run has restored, even if somebody has deleted them again.
 * Design      recovery/README.md, "Undo"
 */
#ifndef TOOLS_PINTLECTL_UNDO_PLAN_H
#define TOOLS_PINTLECTL_UNDO_PLAN_H

#include <stdio.h>

#include "base/dict.h"
#include "recovery/changes/change_history.h"
#include "tools/pintlectl/ctl.h"

/* A key at one moment. */
struct undo_state {
    int64_t mod_revision; /* 0: the key does not exist */
    uint64_t value_hash;
    bool has_lease;
};

struct undo_row {
    struct slice key;
    struct undo_state before, after; /* just before and just after the mistake */
    struct undo_state replaced;      /* before its last change within the mistake */
    struct undo_state now;
    int64_t revision;       /* of its last change within the mistake */
    int64_t later_revision; /* of its last change after that; 0: none */
    size_t value_at, value_bytes;
};

enum undo_step {
    UNDO_CREATE,
    UNDO_OVERWRITE,
    UNDO_DELETE,
    /* The others write nothing. */
    UNDO_NEEDS_OVERWRITE,
    UNDO_NEEDS_DELETE,
    UNDO_LEASED,
    UNDO_TRANSIENT,
    UNDO_CHANGED_LATER,
    UNDO_DELETED_LATER,
    UNDO_IN_PLACE,
    UNDO_STEPS
};

/* Zero the struct, and set the fields above the blank line. */
struct undo_plan {
    int64_t first, last; /* the revisions of the mistake */
    bool may_overwrite, may_delete;

    struct dict rows; /* of struct undo_row, in the order of their first changes */
    FILE *values;     /* owned */
    size_t values_bytes;
    /* A range of revisions that the logs lack, as in struct change_history_visitor. Both are 0 if
     * there is none. */
    int64_t gap_after, gap_last;
};

/* Call undo_plan_deinit after an error too. */
MUST_CHECK enum err undo_plan_read(struct undo_plan *plan, struct change_history *change_history,
                                   struct err_ctx *ec);
void undo_plan_deinit(struct undo_plan *plan);
enum undo_step undo_decide(const struct undo_plan *plan, const struct undo_row *row);
/* Whether the mistake deleted a value of the key that this plan does not restore, because that
 * value was itself written within the mistake. Undoing row->revision alone would restore it. */
bool undo_misses_deleted_value(const struct undo_row *row);
/* The key's value before the mistake. `out` has room for row->value_bytes. */
MUST_CHECK bool undo_plan_value(const struct undo_plan *plan, const struct undo_row *row,
                                void *out);

static inline bool undo_writes(enum undo_step step)
{
    return step <= UNDO_DELETE;
}

/* undo_apply.c */
struct undo_result {
    size_t n_written, n_refused;
    size_t n_overtaken; /* keys that have changed since the plan was made */
};

/* Make the plan's writes. `tell` is called for each key that could not be written. It gets the
 * store's refusal, or NULL if the key has changed since the plan was made. Returns false if the
 * store does not answer. */
MUST_CHECK bool undo_apply(struct ctl *ctl, const struct undo_plan *plan,
                           void (*tell)(const struct ctl *, const struct undo_row *, const char *),
                           struct undo_result *result, struct failure *failure);

#endif
