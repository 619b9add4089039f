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

/* The parts of the journals that each have their own limits. A frame is an encoded watch event.
 * Frames that were made for a reader that is catching up are kept apart, because they are likely to
 * be wanted again. */
enum journal_part { JOURNAL_ENTRIES, JOURNAL_LIVE_FRAMES, JOURNAL_LATE_FRAMES, JOURNAL_PARTS };

struct journal_limit {
    size_t bytes;
    uint64_t age_ms;
};

struct journals; /* opaque; all journals of one server */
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

/* Records that `changes` are all the resource's changes after the revision `since` and up to
 * `until`, in order. Their rows are ignored. */
void journal_record(struct journal *journal, int64_t since, int64_t until,
                    const struct change_summary *changes, size_t n_changes);
/* Whether the journal knows the changes of the revision that follows `position`. */
bool journal_covers(struct journal *journal, int64_t position);

/* Sets change->rows to new references, as far as the journal has them. Returns true if the row for
 * the state before the change was taken from the object's previous change. */
bool journal_find_rows(struct journal *journal, struct change_summary *change);
void journal_keep_rows(struct journal *journal, const struct change_summary *change);

/* Returns a new reference to the change's cached watch event for this verdict and `form`, which is
 * a feed_form.id. Returns NULL if none is cached. */
struct buf *journal_find_frame(struct journal *journal, const struct change_summary *change,
                               uint32_t form, enum change_verdict verdict);
void journal_keep_frame(struct journal *journal, const struct change_summary *change, uint32_t form,
                        enum change_verdict verdict, struct buf *frame, enum journal_part part);

struct journal_hit {
    int64_t revision;
    struct buf *frame; /* ref */
};

/* Appends a struct journal_hit to `hits` for each change that matches `interest`, in some whole
 * revisions after *position. It advances *position, to `until` at most. Returns false if it stopped
 * because the journal lacks a revision, row or frame. One call does a bounded amount of work. */
bool journal_replay(struct journal *journal, const struct interest *interest, uint32_t form,
                    int64_t until, int64_t *position, struct bytes *hits);

#endif
