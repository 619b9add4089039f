/* archiver.c - see archiver.h.
 *
 * An index and a term identify an entry, and the points give the term of each applied index, since a
 * point is added whenever the term changes. So the files are read in their order, and an entry is
 * taken if it has the next index and that term. Any other one was replaced, or is a repetition.
 *
 * The entries before the oldest point were applied by an earlier process, or their points were
 * forgotten. Their terms are learned by reading ahead to that point, as a start of the member would.
 */
#include "recovery/backup/archiver.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "recovery/backup/archive.h"
#include "wal/scan.h"

#define READ_BYTES (ARCHIVER_FRAME_BYTES / 2)  /* of one read of the files */
#define POINT_BYTES (ARCHIVER_FRAME_BYTES / 2) /* entries that share a point have about this much */

/* The entries after the previous point, up to this one, all have its term. */
struct point {
    struct time_point time;
    uint64_t term;
    uint64_t entry_ms; /* when the entry was applied, even if it is inert */
    bool is_inert;     /* the state is that of the previous point */
};

struct points {
    struct point *list; /* owned; ascending */
    size_t n, room;
};

struct archiver {
    pthread_mutex_t lock;
    /* Under the lock. There is always a point. The oldest is the last one that was archived, if that
     * is still known. */
    struct points points;
    uint64_t shared_since_ms; /* when the last point took its first entry; 0: it takes no more */
    size_t shared_bytes;
    size_t waiting_bytes; /* applied since archiver_next was called or asked for */
    bool is_confirmed;    /* the store has been current at some time since the start */
    /* The backup thread's. */
    struct vfs *vfs;
    const char *wal_dir;
    uint64_t cursor, mark; /* the last entry that is in a frame; a mark of 0 is unknown */
    bool is_checking;
    struct points terms;  /* learned from the files; only indexes and terms are set */
    struct wal_scan scan; /* the last read */
    size_t n_used;        /* of its entries */
};

static struct point *last_of(const struct points *p)
{
    return &p->list[p->n - 1];
}

static void append(struct points *p, struct point point)
{
    if (p->n == p->room) {
        p->room = MAX(2 * p->room, 16);
        p->list = xrealloc(p->list, p->room * sizeof(point));
    }
    p->list[p->n++] = point;
}

static void forget(struct points *p, size_t n)
{
    p->n -= n;
    memmove(p->list, p->list + n, p->n * sizeof(*p->list));
}

static struct point point_of(struct archiver_state state, uint64_t now_ms)
{
    return (struct point){{state.index, state.revision, now_ms, 0}, state.term, now_ms, false};
}

struct archiver *archiver_create(struct vfs *vfs, const char *wal_dir, struct archiver_state opened,
                                 uint64_t now_ms)
{
    struct archiver *a = xalloc(sizeof(*a));
    *a = (struct archiver){
        .lock = PTHREAD_MUTEX_INITIALIZER, .vfs = vfs, .wal_dir = wal_dir, .cursor = opened.index};
    append(&a->points, point_of(opened, now_ms));
    return a;
}

void archiver_destroy(struct archiver **a)
{
    if (*a != NULL) {
        wal_scan_reset(&(*a)->scan);
        free((*a)->points.list);
        free((*a)->terms.list);
        free(*a);
        *a = NULL;
    }
}

/* --- the member loop --- */

bool archiver_applied(struct archiver *a, struct archiver_state state, size_t bytes,
                      uint64_t now_ms)
{
    pthread_mutex_lock(&a->lock);
    struct point *last = last_of(&a->points);
    struct point point = point_of(state, now_ms);
    last->time.confirmed_ms = state.was_current ? now_ms - 1 : last->time.confirmed_ms;
    a->is_confirmed = a->is_confirmed || state.was_current;
    /* A confirmation holds for later states too. Repeating it lets a frame prove its times without
     * the frame before, which in a bucket may be another member's. */
    point.time.confirmed_ms = last->time.confirmed_ms <= now_ms ? last->time.confirmed_ms : 0;
    /* After a step back of the clock, the difference wraps around, and so begins a new point. */
    bool is_next = state.index == last->time.index + 1;
    point.is_inert = is_next && state.is_inert;
    point.time.applied_ms = point.is_inert ? last->time.applied_ms : now_ms;
    if (is_next && state.term == last->term && !state.is_inert &&
        now_ms - a->shared_since_ms < ARCHIVER_POINT_MS && a->shared_bytes < POINT_BYTES) {
        *last = point;
    } else if (state.index > last->time.index) {
        if (a->points.n == ARCHIVER_POINTS_MAX) {
            forget(&a->points, ARCHIVER_POINTS_MAX / 2);
        }
        append(&a->points, point);
        a->shared_since_ms = state.is_inert ? 0 : now_ms;
        a->shared_bytes = 0;
    }
    a->shared_bytes += ARCHIVE_RECORD_HEAD_BYTES + bytes;
    a->waiting_bytes += ARCHIVE_RECORD_HEAD_BYTES + bytes;
    bool is_behind = a->waiting_bytes >= ARCHIVER_FRAME_BYTES;
    a->waiting_bytes = is_behind ? 0 : a->waiting_bytes;
    pthread_mutex_unlock(&a->lock);
    return is_behind;
}

void archiver_confirmed(struct archiver *a, uint64_t time_ms)
{
    pthread_mutex_lock(&a->lock);
    last_of(&a->points)->time.confirmed_ms = time_ms;
    a->is_confirmed = true;
    pthread_mutex_unlock(&a->lock);
}

/* --- the cursor --- */

static void drop_scan(struct archiver *a)
{
    wal_scan_reset(&a->scan);
    a->n_used = 0;
}

/* Forgets the points before the last one that is not beyond the cursor. */
static void forget_archived(struct archiver *a)
{
    pthread_mutex_lock(&a->lock);
    size_t n = 0;
    while (n + 1 < a->points.n && a->points.list[n + 1].time.index <= a->cursor) {
        n++;
    }
    forget(&a->points, n);
    pthread_mutex_unlock(&a->lock);
}

void archiver_seek(struct archiver *a, uint64_t index, uint64_t mark)
{
    drop_scan(a);
    a->terms.n = 0;
    a->cursor = index;
    a->mark = mark;
    a->is_checking = mark != 0;
}

void archiver_backdate(struct archiver *a, struct time_point point)
{
    pthread_mutex_lock(&a->lock);
    bool is_same = false; /* the state is that of `point` */
    for (struct point *p = a->points.list; p <= last_of(&a->points); p++) {
        is_same = p->time.index == point.index ? p->time.revision == point.revision
                                               : is_same && p->is_inert;
        p->time.applied_ms = is_same ? point.applied_ms : p->time.applied_ms;
    }
    pthread_mutex_unlock(&a->lock);
}

struct time_point archiver_latest(struct archiver *a)
{
    pthread_mutex_lock(&a->lock);
    struct time_point latest = last_of(&a->points)->time;
    a->shared_since_ms = 0; /* the caller may rely on a point at that index */
    pthread_mutex_unlock(&a->lock);
    return latest;
}

void archiver_skip(struct archiver *a)
{
    archiver_seek(a, archiver_latest(a).index, 0);
    forget_archived(a);
}

uint64_t archiver_cursor(const struct archiver *a)
{
    return a->cursor;
}

bool archiver_is_checking(const struct archiver *a)
{
    return a->is_checking;
}

struct time_point archiver_point_at_cursor(struct archiver *a)
{
    pthread_mutex_lock(&a->lock);
    struct time_point point = a->points.list[0].time;
    pthread_mutex_unlock(&a->lock);
    return point.index == a->cursor && !a->is_checking ? point : (struct time_point){0};
}

/* --- reading the files --- */

/* The next entry in the files' order that has at least the index `first`. It is borrowed until the
 * next call. `last` is an entry that is known to be there, and so ends the read in time. */
static enum err read_entry(struct archiver *a, uint64_t first, uint64_t last,
                           const struct wal_entry **out, struct err_ctx *ec)
{
    if (a->n_used == a->scan.n) {
        const struct wal_cursor position = a->scan.cursor;
        drop_scan(a);
        a->scan = (struct wal_scan){.after = first - 1,
                                    .last = last,
                                    .bytes_max = READ_BYTES,
                                    .cursor = position,
                                    .follows = true};
        enum err e = wal_scan(a->vfs, a->wal_dir, &a->scan, ec);
        if (e != OK) {
            return e;
        }
    }
    *out = &a->scan.entries[a->n_used++];
    return OK;
}

/* Fills a->terms for the entries from `first` up to the point `known`. When the read arrives at that
 * entry, the ones before it are final, because a log that has a committed entry has all before it. */
static enum err learn_terms(struct archiver *a, uint64_t first, const struct point *known,
                            struct err_ctx *ec)
{
    struct points *terms = &a->terms;
    terms->n = 0;
    drop_scan(a);
    for (bool is_there = false; !is_there;) {
        const struct wal_entry *entry = NULL;
        enum err e = read_entry(a, first, known->time.index, &entry, ec);
        if (e != OK) {
            terms->n = 0;
            return e;
        }
        /* The entry replaces those from its index on. */
        while (terms->n > 1 && terms->list[terms->n - 2].time.index >= entry->index - 1) {
            terms->n--;
        }
        if (terms->n > 0) {
            last_of(terms)->time.index = entry->index - 1;
        }
        if (terms->n == 0 || last_of(terms)->term != entry->term) {
            append(terms, (struct point){.term = entry->term});
        }
        last_of(terms)->time.index = entry->index;
        is_there = entry->index == known->time.index && entry->term == known->term;
    }
    drop_scan(a);
    return OK;
}

/* The term of the entry `index`; 0 if it is beyond the points. *at is a position in them that is not
 * beyond the answer, and is advanced. */
static uint64_t term_in(const struct points *p, size_t *at, uint64_t index)
{
    while (*at < p->n && p->list[*at].time.index < index) {
        (*at)++;
    }
    return *at < p->n ? p->list[*at].term : 0;
}

/* --- frames --- */

/* A frame while it is being read. */
struct cutting {
    struct points plan;  /* a copy of the oldest points */
    size_t at, terms_at; /* for term_in */
    uint64_t next;       /* the index of the entry to take */
    struct bytes records;
    uint64_t mark; /* of the last record, once the frame is complete */
};

/* Copies the points that a frame may use. ERR_FOREIGN: a quorum has confirmed the store, and yet it
 * lacks the entry that is to be checked. */
static enum err make_plan(struct archiver *a, uint64_t durable, struct points *plan)
{
    pthread_mutex_lock(&a->lock);
    const struct points *all = &a->points;
    while (plan->n < MIN(all->n, LOG_FRAME_POINTS_MAX) &&
           all->list[plan->n].time.index <= durable) {
        append(plan, all->list[plan->n]);
    }
    bool is_foreign = a->is_checking && a->is_confirmed && last_of(all)->time.index < a->cursor;
    a->shared_since_ms = plan->n == all->n ? 0 : a->shared_since_ms;
    a->waiting_bytes = 0;
    pthread_mutex_unlock(&a->lock);
    return is_foreign ? ERR_FOREIGN : OK;
}

/* Takes the entry c->next from the files. *is_done: the frame ends with it. */
static enum err take_entry(struct archiver *a, struct cutting *c, bool *is_done, struct err_ctx *ec)
{
    uint64_t learned = term_in(&a->terms, &c->terms_at, c->next);
    uint64_t term = term_in(&c->plan, &c->at, c->next);
    term = learned != 0 ? learned : term;
    const struct wal_entry *entry = NULL;
    do {
        enum err e = read_entry(a, c->next, last_of(&c->plan)->time.index, &entry, ec);
        if (e != OK) {
            return e;
        }
    } while (entry->index != c->next || entry->term != term);
    struct slice data = buf_slice(entry->data);
    if (a->is_checking) {
        if (backup_mark(entry->index, term, data) != a->mark) {
            return ERR_FOREIGN;
        }
        a->is_checking = false;
    } else if (c->records.len + ARCHIVE_RECORD_HEAD_BYTES + data.len > ARCHIVE_FRAME_BYTES_MAX) {
        return err_set(ec, ERR_LIMIT, "entry %" PRIu64 " is too large to archive", entry->index);
    } else {
        archive_add_entry(&c->records, entry);
    }
    bool is_point = c->plan.list[c->at].time.index == c->next;
    *is_done = c->records.len >= (is_point ? ARCHIVER_FRAME_BYTES : ARCHIVER_FRAME_BYTES_MAX) ||
               (is_point && c->at + 1 == c->plan.n);
    c->mark = *is_done ? backup_mark(entry->index, term, data) : 0;
    c->next++;
    return OK;
}

static void pack(struct archiver *a, const struct cutting *c, struct bytes *out)
{
    const struct time_point *end = &c->plan.list[c->at].time; /* at the last entry, or after it */
    struct frame_summary summary = {.first = a->cursor + 1,
                                    .last = c->next - 1,
                                    .revision = end->index == c->next - 1 ? end->revision : 0,
                                    .time_ms = c->plan.list[c->at].entry_ms,
                                    .mark = c->mark,
                                    .mark_before = a->mark};
    struct time_point *points = xcalloc(c->plan.n, sizeof(*points));
    size_t n = 0;
    for (; n < c->plan.n && c->plan.list[n].time.index <= summary.last; n++) {
        points[n] = c->plan.list[n].time;
    }
    struct bytes times = {0};
    log_frame_pack_times(points, n, &times);
    frame_summary_pack(&summary, bytes_slice(&times), bytes_slice(&c->records), out);
    bytes_deinit(&times);
    free(points);
    a->cursor = summary.last;
    a->mark = summary.mark;
}

static enum err cut_frame(struct archiver *a, uint64_t durable, struct bytes *out,
                          struct err_ctx *ec)
{
    struct cutting c = {.next = a->cursor + !a->is_checking};
    enum err e = make_plan(a, durable, &c.plan);
    if (e == OK && (c.plan.n == 0 || last_of(&c.plan)->time.index < c.next)) {
        /* While a check waits, the entries up to the cursor are applied again. */
        forget_archived(a);
        free(c.plan.list);
        return ERR_END;
    }
    if (e == OK && c.next < c.plan.list[0].time.index &&
        (a->terms.n == 0 || last_of(&a->terms)->time.index < c.plan.list[0].time.index)) {
        e = learn_terms(a, c.next, &c.plan.list[0], ec);
    }
    for (bool is_done = false; e == OK && !is_done;) {
        e = take_entry(a, &c, &is_done, ec);
    }
    if (e != OK) {
        drop_scan(a);
    } else if (c.records.len > 0) {
        pack(a, &c, out);
    }
    e = e == OK && c.records.len == 0 ? ERR_END : e;
    forget_archived(a);
    bytes_deinit(&c.records);
    free(c.plan.list);
    return e == ERR_FOREIGN
               ? err_set(ec, e, "the store's entry %" PRIu64 " is not the archived one", a->cursor)
               : e;
}

enum err archiver_next(struct archiver *a, uint64_t durable, struct bytes *out, struct err_ctx *ec)
{
    /* The file in which the last read has ended may be gone, although a later one has the next
     * entry. A failure forgets that position, so the second attempt looks for the entry. */
    bool has_position = a->scan.cursor.offset != 0;
    enum err e = cut_frame(a, durable, out, ec);
    return e == ERR_NOT_FOUND && has_position ? cut_frame(a, durable, out, ec) : e;
}
