/* digest.c - see digest.h.
 *
 * A revision has a fixed slot in each level, so two members' points are compared slot by slot.
 * Wire form: the compact revision, then revision and sum of each slot; 8 bytes each, big-endian.
 */
#include "engine/digest.h"

#include "engine/auth.h"
#include "engine/engine_internal.h"

#define NUMBER_BYTES sizeof(uint64_t)
#define ENCODED_BYTES ((1 + 2 * DIGEST_POINTS) * NUMBER_BYTES)

static inline void remember(struct digest *d, struct digest_point point)
{
    uint64_t step = (uint64_t)point.revision;
    for (size_t level = 0; level < DIGEST_LEVELS; level++) {
        d->points[level * DIGEST_LEVEL_POINTS + step % DIGEST_LEVEL_POINTS] = point;
        if (step % (1u << DIGEST_LEVEL_BITS) != 0) {
            break;
        }
        step >>= DIGEST_LEVEL_BITS;
    }
}

void digest_add(struct digest_history *h, int64_t revision, uint64_t checksum)
{
    h->last = (struct digest_point){revision, h->last.sum + checksum};
    remember(&h->appended, h->last);
}

void digest_note_tables(struct engine *e)
{
    uint64_t sum = lease_sum(e->leases) + auth_sum(e->auth);
    remember(&e->tables_digest, (struct digest_point){(int64_t)e->mark.index, sum});
}

void digest_compacted(struct digest_history *h, int64_t revision)
{
    h->appended.compacted = revision;
    h->removed += h->removing;
    h->removing = 0;
    h->partial = false;
}

void digest_publish(struct engine *e)
{
    const struct digest_history *h = &e->digest_history;
    struct digest d = {.compacted = h->appended.compacted};
    for (size_t i = 0; i < DIGEST_POINTS && !h->partial; i++) {
        struct digest_point p = h->appended.points[i];
        if (p.revision > 0 && p.revision >= d.compacted) {
            d.points[i] = (struct digest_point){p.revision, p.sum - h->removed};
        }
    }
    const struct store_totals totals = {
        .revision = e->stored.revision,
        .compacted = d.compacted,
        .digest = h->last.sum - h->removed - h->removing,
        .n_records = engine_backend_stats(e).n_records,
        .n_written = e->n_written,
    };
    lock_write(e);
    e->digest = d;
    e->totals = totals;
    e->scrub_changes += e->scrub_changes % 2;
    unlock(e);
}

void engine_digest(struct engine *e, struct digest *out)
{
    lock_read(e);
    *out = e->digest;
    unlock(e);
}

void engine_tables_digest(struct engine *e, struct digest *out)
{
    lock_read(e);
    *out = e->tables_digest;
    unlock(e);
}

void digest_encode(const struct digest *d, struct bytes *out)
{
    uint8_t *at = bytes_reserve(out, ENCODED_BYTES);
    be64_put(at, (uint64_t)d->compacted);
    for (size_t i = 0; i < DIGEST_POINTS; i++) {
        be64_put(at + (2 * i + 1) * NUMBER_BYTES, (uint64_t)d->points[i].revision);
        be64_put(at + (2 * i + 2) * NUMBER_BYTES, d->points[i].sum);
    }
    out->len += ENCODED_BYTES;
}

static void decode(const uint8_t *at, struct digest *out)
{
    out->compacted = (int64_t)be64_get(at);
    for (size_t i = 0; i < DIGEST_POINTS; i++) {
        out->points[i].revision = (int64_t)be64_get(at + (2 * i + 1) * NUMBER_BYTES);
        out->points[i].sum = be64_get(at + (2 * i + 2) * NUMBER_BYTES);
    }
}

enum err digest_decode(struct slice answer, struct digest_ballot *out)
{
    if (answer.len != ENCODED_BYTES && answer.len != 2 * ENCODED_BYTES) {
        return ERR_INVALID;
    }
    decode(answer.data, &out->digest);
    out->lacks_tables = answer.len == ENCODED_BYTES;
    if (!out->lacks_tables) {
        decode(answer.data + ENCODED_BYTES, &out->tables);
    }
    return OK;
}

static bool comparable(const struct digest *a, const struct digest *b, size_t slot)
{
    return a->compacted == b->compacted && a->points[slot].revision == b->points[slot].revision;
}

bool digest_reaches(const struct digest *a, const struct digest *b, int64_t revision)
{
    bool reaches = revision <= 1;
    for (size_t slot = 0; slot < DIGEST_POINTS && !reaches; slot++) {
        reaches = comparable(a, b, slot) && a->points[slot].revision >= revision;
    }
    return reaches;
}

static bool equal(const struct digest *a, const struct digest *b, size_t slot)
{
    return comparable(a, b, slot) && a->points[slot].sum == b->points[slot].sum;
}

enum part { KEYS, TABLES };

static const struct digest *part_of(const struct digest_ballot *b, enum part part)
{
    return part == KEYS ? &b->digest : &b->tables;
}

static bool has_majority(const struct digest_ballot *ballots, size_t n, enum part part,
                         const struct digest *d, size_t slot)
{
    size_t n_voters = 0;
    size_t n_equal = 0;
    for (size_t i = 0; i < n; i++) {
        n_voters += ballots[i].votes;
        n_equal += ballots[i].votes && equal(d, part_of(&ballots[i], part), slot);
    }
    return 2 * n_equal > n_voters;
}

static struct digest_judgement judge_slot(const struct digest_ballot *ballots, size_t n,
                                          enum part part, const struct digest *own, size_t slot)
{
    struct digest_judgement j = {.revision = own->points[slot].revision};
    bool all_compared = true;
    for (size_t i = 0; i < n; i++) {
        const struct digest *d = part_of(&ballots[i], part);
        if (!comparable(own, d, slot)) {
            all_compared = all_compared && !ballots[i].votes;
        } else if (!equal(own, d, slot)) {
            j.other = ballots[i].member;
            if (has_majority(ballots, n, part, d, slot)) {
                j.verdict = DIGEST_MINORITY;
                return j;
            }
        }
    }
    if (has_majority(ballots, n, part, own, slot)) {
        j.verdict = DIGEST_MAJORITY;
    } else if (all_compared && j.other != 0) {
        j.verdict = DIGEST_SPLIT;
    }
    return j;
}

static struct digest_judgement judge_part(const struct digest_ballot *ballots, size_t n,
                                          enum part part, size_t own)
{
    struct digest_judgement decided = {0};
    struct digest_judgement differing = {0};
    for (size_t slot = 0; slot < DIGEST_POINTS; slot++) {
        struct digest_judgement j =
            judge_slot(ballots, n, part, part_of(&ballots[own], part), slot);
        if (j.verdict != DIGEST_UNDECIDED && j.revision > decided.revision) {
            decided = j;
        }
        if (j.other != 0 && j.revision > differing.revision) {
            differing = j;
        }
    }
    if (decided.verdict == DIGEST_MINORITY || decided.verdict == DIGEST_SPLIT) {
        return decided;
    }
    decided.other = differing.other;
    return differing.revision > decided.revision ? differing : decided;
}

static struct digest_judgement judge_both(const struct digest_ballot *ballots, size_t n, size_t own)
{
    struct digest_judgement j = judge_part(ballots, n, KEYS, own);
    for (size_t i = 0; i < n; i++) {
        if (ballots[i].lacks_tables) {
            return j;
        }
    }
    const struct digest_judgement t = judge_part(ballots, n, TABLES, own);
    j.tables.verdict = t.verdict;
    j.tables.index = (uint64_t)t.revision;
    j.tables.other = t.other;
    if (t.verdict == DIGEST_MINORITY && j.verdict != DIGEST_MINORITY && j.verdict != DIGEST_SPLIT) {
        j.verdict = DIGEST_MINORITY;
        j.other = t.other;
    } else if (t.verdict == DIGEST_UNDECIDED && j.verdict == DIGEST_MAJORITY) {
        j.verdict = DIGEST_UNDECIDED;
    } else if (t.verdict == DIGEST_MAJORITY && j.verdict == DIGEST_MAJORITY && j.other == 0) {
        j.other = t.other;
    }
    return j;
}

struct digest_judgement digest_judge(const struct digest_ballot *ballots, size_t n, size_t own)
{
    struct digest_judgement j = judge_both(ballots, n, own);
    /* A member with the majority's keys may be outvoted in its tables, or the reverse. It offers no
     * resync, so a member that is sound in both is named instead. */
    size_t source = 0;
    while (source < n && ballots[source].member != j.other) {
        source++;
    }
    if (j.verdict == DIGEST_MINORITY && judge_both(ballots, n, source).verdict == DIGEST_MINORITY) {
        for (size_t i = 0; i < n; i++) {
            if (judge_both(ballots, n, i).verdict == DIGEST_MAJORITY) {
                j.other = ballots[i].member;
            }
        }
    }
    return j;
}
