/* journal.h - what the server remembers of recent changes.
 *
 * What        For each watched resource: the keys of all changes in some spans of revisions, and
 *             the rows and frames that were made of them. It holds no stored values. Whatever
 *             is missing is read from the store again. See api/kube/README.md, "Watches".
 * Callers     the feeds of all loops.
 * Thread      any. One lock guards all journals, and no callback runs under it.
 * Invariants  Within a span no change is missing. The oldest entries and frames of the whole
 *             server make room for new ones.
 */
#ifndef API_KUBE_STORAGE_JOURNAL_H
#define API_KUBE_STORAGE_JOURNAL_H

#include "api/kube/storage/interest.h"

/* What has a limit of its own. Frames that a late reader asked for are likely to be wanted again. */
enum journal_part { JOURNAL_ENTRIES, JOURNAL_LIVE_FRAMES, JOURNAL_LATE_FRAMES, JOURNAL_PARTS };

struct journal_limit {
    size_t bytes;
    uint64_t age_ms;
};

struct journals; /* opaque; all of one server */
struct journal;  /* opaque */

struct journals *journals_create(const struct journal_limit limits[JOURNAL_PARTS]);
/* All journals have to be closed. */
void journals_destroy(struct journals **all);
/* Drop what is too old. What is added later counts as added at `now_ms`. */
void journals_age(struct journals *all, uint64_t now_ms);
size_t journals_bytes(struct journals *all, enum journal_part part);

/* Loops that open the same resource share a journal, which ends with the last close. */
struct journal *journal_open(struct journals *all, const struct kube_resource *resource);
void journal_close(struct journal **journal);

/* These are all changes behind `since` and up to `until`, in order. Their rows are ignored. */
void journal_record(struct journal *journal, int64_t since, int64_t until,
                    const struct change_summary *changes, size_t n_changes);
/* Whether it knows what the revision behind `position` changed. */
bool journal_covers(struct journal *journal, int64_t position);

/* Set the change's rows to new references, as far as they are known. Returns true if it has taken
 * the row before the change from the object's previous change. */
bool journal_find_rows(struct journal *journal, struct change_summary *change);
void journal_keep_rows(struct journal *journal, const struct change_summary *change);

/* Equal forms have equal frames. The result is a new reference, or NULL. */
struct buf *journal_find_frame(struct journal *journal, const struct change_summary *change,
                               uint32_t form, enum change_verdict verdict);
void journal_keep_frame(struct journal *journal, const struct change_summary *change, uint32_t form,
                        enum change_verdict verdict, struct buf *frame, enum journal_part part);

struct journal_hit {
    int64_t revision;
    struct buf *frame; /* ref */
};

/* Append a struct journal_hit for each change of interest in some whole revisions behind *position,
 * and move that on, to `until` at most. Returns false if it stopped at a revision, row or frame
 * that it lacks. One call does a bounded piece of work. */
bool journal_replay(struct journal *journal, const struct interest *interest, uint32_t form,
                    int64_t until, int64_t *position, struct bytes *hits);

#endif
