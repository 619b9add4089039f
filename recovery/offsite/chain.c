/* chain.c - see chain.h. */
#include "recovery/offsite/chain.h"

#include <sys/param.h>

#include "base/assert.h"

#define SECOND_MS 1000u
#define OVERLAPS_MAX 64u /* so many pieces are searched for one without a gap in its times */

struct offsite_object *chain_base(struct offsite_set set, struct chain_target target)
{
    struct offsite_object *found = NULL;
    for (size_t i = 0; i < set.n && set.objects[i].kind == OFFSITE_SNAPSHOT; i++) {
        struct offsite_object *o = &set.objects[i];
        if (!o->is_spoiled && o->revision <= target.revision && o->index <= target.index) {
            found = o;
        }
    }
    return found;
}

/* The position in the set of the first piece that ends after `index`. */
static size_t pieces_after(struct offsite_set set, uint64_t index)
{
    size_t low = 0;
    for (size_t high = set.n; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (set.objects[middle].kind == OFFSITE_SNAPSHOT || set.objects[middle].index <= index) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct offsite_object *chain_next(struct offsite_set set, uint64_t index)
{
    for (size_t i = pieces_after(set, index); i < set.n; i++) {
        if (!set.objects[i].is_spoiled && set.objects[i].first <= index + 1) {
            return &set.objects[i];
        }
    }
    return NULL;
}

const struct offsite_object *chain_end(struct offsite_set set,
                                       const struct offsite_object *snapshot)
{
    const struct offsite_object *end = snapshot;
    for (const struct offsite_object *next = end; next != NULL;
         next = chain_next(set, end->index)) {
        end = next;
    }
    return end;
}

static uint64_t begin_of(const struct offsite_object *o)
{
    return o->kind == OFFSITE_PIECE ? o->first : o->index + 1;
}

const struct offsite_object *chain_beyond(struct offsite_set set, uint64_t index)
{
    const struct offsite_object *found = NULL;
    for (size_t i = 0; i < set.n; i++) {
        const struct offsite_object *o = &set.objects[i];
        found = o->index > index && (found == NULL || begin_of(o) < begin_of(found)) ? o : found;
    }
    return found;
}

size_t chain_count_snapshots(struct offsite_set set)
{
    return pieces_after(set, 0);
}

const struct offsite_object *chain_last_piece(struct offsite_set set)
{
    for (size_t i = set.n; i-- > 0 && set.objects[i].kind == OFFSITE_PIECE;) {
        if (!set.objects[i].is_spoiled) {
            return &set.objects[i];
        }
    }
    return NULL;
}

uint64_t chain_tail(struct offsite_set set)
{
    const struct offsite_object *last = chain_last_piece(set);
    return last != NULL ? last->index : 0;
}

uint64_t chain_last_gap(struct offsite_set set)
{
    uint64_t gap = chain_tail(set);
    for (size_t i = set.n; i-- > 0 && set.objects[i].kind == OFFSITE_PIECE;) {
        if (!set.objects[i].is_spoiled && set.objects[i].index >= gap) {
            gap = MIN(gap, set.objects[i].first - 1);
        }
    }
    return gap;
}

uint64_t chain_other_keys(struct offsite_set set, uint32_t keys)
{
    uint64_t other = 0;
    uint64_t own = 0;
    for (size_t i = 0; i < set.n; i++) {
        const struct offsite_object *o = &set.objects[i];
        if (!o->is_spoiled && o->keys != keys) {
            other = MAX(other, o->index);
        } else if (!o->is_spoiled && o->kind == OFFSITE_SNAPSHOT) {
            own = o->index;
        }
    }
    return other > own ? other : 0;
}

/* --- times --- */

/* Whether the name alone proves the object's last state at its time. */
static bool is_vouched(const struct offsite_object *o)
{
    return !o->is_spoiled && !offsite_has_gap(o) && !offsite_is_postdated(o);
}

/* As chain_next, but it prefers a piece whose name proves its times. */
static struct offsite_object *next_in_time(struct offsite_set set, uint64_t index)
{
    size_t i = pieces_after(set, index);
    for (size_t end = MIN(set.n, i + OVERLAPS_MAX); i < end; i++) {
        if (is_vouched(&set.objects[i]) && set.objects[i].first <= index + 1) {
            return &set.objects[i];
        }
    }
    return chain_next(set, index);
}

/* No time that an object proves is later than this. */
static uint64_t bound_ms(const struct offsite_object *o)
{
    return offsite_is_postdated(o) ? offsite_time_of(o) : o->time_ms;
}

static void add_frames(struct restorable *r, const struct offsite_object *piece, struct slice rest)
{
    r->proof.now_ms = MAX(bound_ms(piece), TIME_PROOF_SKEW_MS) - TIME_PROOF_SKEW_MS;
    struct time_point last = {0};
    for (struct log_frame frame; log_frame_parse(rest, &frame) && frame.bytes <= rest.len &&
                                 restorable_add_frame(r, &frame, frame.summary.mark_before != 0);) {
        rest = slice_of(rest.data + frame.bytes, rest.len - frame.bytes);
        while (log_frame_take_point(&frame.points, &last)) {
        }
    }
    /* The last entry may change nothing, and so be dated before the piece (backup/archiver.h). */
    if (last.index == piece->index && !offsite_is_postdated(piece) &&
        last.confirmed_ms + TIME_PROOF_TOLERANCE_MS >= piece->time_ms) {
        time_proof_confirm(&r->proof, last.index, MIN(last.confirmed_ms, piece->time_ms));
        time_proof_extend(&r->proof, piece->time_ms);
    }
}

/* A piece without a gap counts as if the state before it had lasted until its time. That gives the
 * right spans but not the right answer, so the piece with the wanted time must have been read. */
static void add_name(struct restorable *r, const struct offsite_object *o, uint64_t index,
                     uint64_t time_ms)
{
    bool bridges = o->kind == OFFSITE_PIECE && is_vouched(o) && index > r->last_index;
    time_proof_extend(&r->proof, bridges ? MAX(time_ms, 1) - 1 : 0);
    time_proof_add(&r->proof, (struct time_point){index, o->revision, time_ms, 0});
    r->last_index = index;
    /* A piece with a gap may prove some times. They count as shown, in case a clock goes back. */
    if (o->kind == OFFSITE_PIECE && !is_vouched(o)) {
        r->proof.covered_ms = MAX(r->proof.covered_ms, MAX(bound_ms(o), 1) - 1);
    }
}

/* Each object that ends with the last state shows that it has lasted until that object's time. If no
 * name proves the times that follow, that includes the snapshots of an idle store, and the rest of
 * the second, because times are shown rounded up. */
static void hold(struct offsite_set set, struct restorable *r, bool is_edge)
{
    size_t n_snapshots = chain_count_snapshots(set);
    size_t first = pieces_after(set, r->last_index - 1);
    size_t end = pieces_after(set, r->last_index);
    for (size_t i = is_edge ? 0 : first; i < end; i++) {
        i = i == n_snapshots ? first : i;
        const struct offsite_object *o = &set.objects[i];
        if (i < end && o->index == r->last_index && is_vouched(o)) {
            time_proof_extend(&r->proof, is_edge ? roundup(o->time_ms, SECOND_MS) : o->time_ms);
        }
    }
}

static struct offsite_object *snapshot_after(struct offsite_set set, uint64_t index)
{
    for (size_t i = 0; i < set.n && set.objects[i].kind == OFFSITE_SNAPSHOT; i++) {
        if (!set.objects[i].is_spoiled && set.objects[i].index > index) {
            return &set.objects[i];
        }
    }
    return NULL;
}

/* Whether the piece's frames may prove the wanted time. The time before it may be a fast clock's. */
static bool is_near(const struct time_proof *p, const struct offsite_object *piece)
{
    return p->covered_ms < p->wanted_ms && p->wanted_ms <= piece->time_ms &&
           (p->last.applied_ms <= p->wanted_ms || p->last.applied_ms > piece->time_ms);
}

/* A snapshot proves its own time, even within a gap of the log's times. */
static void prefer_snapshot(struct offsite_set set, struct time_proof *p)
{
    for (size_t i = chain_count_snapshots(set); i-- > 0 && p->answer.index == 0;) {
        const struct offsite_object *o = &set.objects[i];
        if (is_vouched(o) && !p->is_ambiguous && o->time_ms <= p->wanted_ms &&
            p->wanted_ms <= roundup(o->time_ms, SECOND_MS)) {
            p->answer = (struct time_point){o->index, o->revision, o->time_ms, 0};
        }
    }
}

enum err chain_prove(struct offsite_set set, struct chain_reader reader, struct restorable *r,
                     struct err_ctx *ec)
{
    for (const struct offsite_object *last = NULL;;) {
        struct offsite_object *next = last != NULL ? next_in_time(set, last->index) : NULL;
        if (last != NULL) {
            hold(set, r, next == NULL || !is_vouched(next));
        }
        next = next != NULL ? next : snapshot_after(set, r->last_index);
        if (next == NULL) {
            prefer_snapshot(set, &r->proof);
            return OK;
        }
        if (next->kind == OFFSITE_SNAPSHOT) {
            (void)restorable_add_snapshot(r, next->index, next->revision);
        } else if (is_near(&r->proof, next)) {
            struct slice content = {0};
            enum err e = reader.read(reader.arg, next, &content, ec);
            if (e != OK) {
                return e;
            }
            add_frames(r, next, content);
            next->is_spoiled |= r->last_index != next->index;
        } else if (next->first_ms != 0 &&
                   (last->kind == OFFSITE_PIECE || r->proof.covered_ms > last->time_ms)) {
            /* A run's first time may show that a clock went back. It says nothing, though, of a
             * snapshot that lies within the run. */
            add_name(r, next, next->index - 1, next->first_ms);
        }
        if (!next->is_spoiled) {
            add_name(r, next, next->index, next->time_ms);
            last = next;
        }
    }
}

static bool proves_from(struct time_point start, const struct offsite_object *piece,
                        struct slice content)
{
    struct restorable r = {0};
    (void)restorable_add_snapshot(&r, start.index, 0);
    time_proof_add(&r.proof, start);
    time_proof_extend(&r.proof, start.applied_ms);
    add_frames(&r, piece, content);
    const struct time_proof *p = &r.proof;
    bool is_gapless =
        p->n_spans == 1 && p->spans[0].from_ms == start.applied_ms &&
        p->spans[0].to_ms >= MAX(piece->time_ms, start.applied_ms) &&
        p->last.confirmed_ms + TIME_PROOF_TOLERANCE_MS >= roundup(piece->time_ms, SECOND_MS);
    time_proof_deinit(&r.proof);
    return is_gapless;
}

/* A restore may join the piece at any of its entries, so the part that `before` overlaps counts too. */
bool chain_is_gapless(const struct offsite_object *before, const struct offsite_object *piece,
                      struct slice content)
{
    bool joins =
        before != NULL && before->index + 1 >= piece->first && before->index < piece->index;
    const struct time_point origin = {piece->first - 1, .applied_ms = 1};
    if (!joins) {
        return proves_from(origin, piece, content);
    }
    const struct time_point joint = {before->index, before->revision, before->time_ms, 0};
    return proves_from(joint, piece, content) &&
           (joint.index == origin.index || proves_from(origin, piece, content));
}

/* The last span of proven times, as far as it lies within the given ones. Zeroed: there is none. */
static struct time_span last_span(struct offsite_set set, uint64_t from_ms, uint64_t to_ms)
{
    struct restorable r = {0};
    ASSERT(chain_prove(set, (struct chain_reader){0}, &r, NULL) == OK); /* it reads nothing */
    struct time_span span = {0};
    for (size_t i = r.proof.n_spans; i-- > 0 && span.to_ms == 0;) {
        span.from_ms = MAX(r.proof.spans[i].from_ms, from_ms);
        span.to_ms = MIN(r.proof.spans[i].to_ms, to_ms);
        span = span.from_ms <= span.to_ms && time_span_round(&span) ? span : (struct time_span){0};
    }
    time_proof_deinit(&r.proof);
    return span;
}

/* --- the coverage --- */

static enum offsite_encryption encryption_of(struct offsite_set set)
{
    size_t n_encrypted = 0;
    for (size_t i = 0; i < set.n; i++) {
        n_encrypted += set.objects[i].keys != 0 ? 1 : 0;
    }
    if (n_encrypted == 0) {
        return OFFSITE_PLAIN;
    }
    return n_encrypted == set.n ? OFFSITE_ENCRYPTED : OFFSITE_PARTLY_ENCRYPTED;
}

static struct offsite_point point_of(const struct offsite_object *object)
{
    return (struct offsite_point){
        object->revision, offsite_is_postdated(object) ? offsite_time_of(object) : object->time_ms};
}

struct offsite_coverage chain_coverage(struct offsite_set set, uint64_t log_from, uint64_t now_ms)
{
    struct offsite_coverage c = {.encryption = encryption_of(set)};
    const struct offsite_object *end = NULL;
    size_t n_sound = 0;
    uint64_t from_ms = UINT64_MAX; /* of the span's first snapshot whose time counts */
    for (size_t i = 0; i < set.n && set.objects[i].kind == OFFSITE_SNAPSHOT; i++) {
        const struct offsite_object *o = &set.objects[i];
        if (o->is_spoiled) {
            continue;
        }
        if (o->index >= log_from && (end == NULL || end->index < o->index)) {
            c.n_holes += end != NULL ? 1 : 0;
            c.n_earlier = n_sound;
            c.from = point_of(o);
            end = chain_end(set, o);
            c.to = point_of(end);
            from_ms = UINT64_MAX;
        }
        from_ms = end != NULL && from_ms == UINT64_MAX && is_vouched(o) ? o->time_ms : from_ms;
        if (n_sound < OFFSITE_EARLIER_MAX) {
            c.earlier[n_sound] = point_of(o);
        }
        n_sound++;
        c.newest_snapshot = point_of(o);
    }
    const struct time_span span = last_span(set, from_ms, now_ms + TIME_PROOF_SKEW_MS);
    c.has_time_gaps =
        span.from_ms > roundup(c.from.time_ms, SECOND_MS) || span.to_ms < c.to.time_ms;
    c.from.time_ms = span.from_ms;
    c.to.time_ms = span.to_ms;
    c.n_holes += end != NULL && end->index < chain_tail(set) ? 1 : 0;
    return c;
}

bool chain_extend(struct offsite_object *run, const struct offsite_object *piece)
{
    if (run->kind != OFFSITE_PIECE || !is_vouched(run) || !is_vouched(piece) ||
        piece->time_ms < run->time_ms || run->keys != piece->keys ||
        piece->first > run->index + 1) {
        return false;
    }
    /* A piece that begins earlier may be reached without the run, and one that ends alike may never
     * be. The proof has to see the time of either. */
    if ((piece->first < run->first && piece->first_ms == 0) ||
        (piece->index == run->index && offsite_compare(run, piece) != 0)) {
        return false;
    }
    uint64_t first = MIN(run->first, piece->first);
    uint64_t first_ms = MIN(run->first_ms != 0 ? run->first_ms : run->time_ms,
                            piece->first_ms != 0 ? piece->first_ms : piece->time_ms);
    *run = *piece;
    run->first = first;
    run->first_ms = first_ms;
    return true;
}

size_t chain_fold(struct offsite_set set)
{
    size_t n = MIN(set.n, 1);
    for (size_t i = 1; i < set.n; i++) {
        struct offsite_object *last = &set.objects[n - 1];
        const struct offsite_object *o = &set.objects[i];
        bool is_repeated =
            !is_vouched(o) && o->is_spoiled == last->is_spoiled && offsite_compare(last, o) == 0;
        if (!is_repeated && !chain_extend(last, o)) {
            set.objects[n++] = *o;
        }
    }
    return n;
}
