/* digest.c - see digest.h.
 *
 * A revision has a fixed slot in each level, so two members' points are compared slot by slot.
 * Wire form: the compact revision, then revision and sum of each slot; 8 bytes each, big-endian.
 */
#include "engine/digest.h"

#include "engine/engine_internal.h"

#define NUMBER_BYTES sizeof(uint64_t)
#define ENCODED_BYTES ((1 + 2 * DIGEST_POINTS) * NUMBER_BYTES)

void digest_add(struct digest_history *h, int64_t revision, uint64_t checksum)
{
    const struct digest_point point = {revision, h->last.sum + checksum};
    h->last = point;
    uint64_t step = (uint64_t)revision;
    for (size_t level = 0; level < DIGEST_LEVELS; level++) {
        h->appended.points[level * DIGEST_LEVEL_POINTS + step % DIGEST_LEVEL_POINTS] = point;
        if (step % (1u << DIGEST_LEVEL_BITS) != 0) {
            break;
        }
        step >>= DIGEST_LEVEL_BITS;
    }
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

enum err digest_decode(struct slice encoded, struct digest *out)
{
    if (encoded.len != ENCODED_BYTES) {
        return ERR_INVALID;
    }
    out->compacted = (int64_t)be64_get(encoded.data);
    for (size_t i = 0; i < DIGEST_POINTS; i++) {
        out->points[i].revision = (int64_t)be64_get(encoded.data + (2 * i + 1) * NUMBER_BYTES);
        out->points[i].sum = be64_get(encoded.data + (2 * i + 2) * NUMBER_BYTES);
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

static bool has_majority(const struct digest_ballot *ballots, size_t n, const struct digest *d,
                         size_t slot)
{
    size_t n_voters = 0;
    size_t n_equal = 0;
    for (size_t i = 0; i < n; i++) {
        n_voters += ballots[i].votes;
        n_equal += ballots[i].votes && equal(d, &ballots[i].digest, slot);
    }
    return 2 * n_equal > n_voters;
}

static struct digest_judgement judge_slot(const struct digest_ballot *ballots, size_t n,
                                          const struct digest *own, size_t slot)
{
    struct digest_judgement j = {.revision = own->points[slot].revision};
    bool all_compared = true;
    for (size_t i = 0; i < n; i++) {
        const struct digest *d = &ballots[i].digest;
        if (!comparable(own, d, slot)) {
            all_compared = all_compared && !ballots[i].votes;
        } else if (!equal(own, d, slot)) {
            j.other = ballots[i].member;
            if (has_majority(ballots, n, d, slot)) {
                j.verdict = DIGEST_MINORITY;
                return j;
            }
        }
    }
    if (has_majority(ballots, n, own, slot)) {
        j.verdict = DIGEST_MAJORITY;
    } else if (all_compared && j.other != 0) {
        j.verdict = DIGEST_SPLIT;
    }
    return j;
}

struct digest_judgement digest_judge(const struct digest_ballot *ballots, size_t n, size_t own)
{
    struct digest_judgement decided = {0};
    struct digest_judgement differing = {0};
    for (size_t slot = 0; slot < DIGEST_POINTS; slot++) {
        struct digest_judgement j = judge_slot(ballots, n, &ballots[own].digest, slot);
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
