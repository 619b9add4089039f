/* change_history.c - takes each span of revisions from the store or a backup; see the header. */
#include "recovery/changes/change_history.h"

#include <inttypes.h>
#include <sys/param.h>

#include "recovery/changes/gap.h"
#include "recovery/changes/playback.h"

#define ARENA_BYTES 4096u
#define NS_PER_MS 1000000
#define NO_BACKUP SIZE_MAX

struct change_history {
    struct change_history_config config;
    struct arena *arena; /* owned; holds this struct */
    struct live live;
    int64_t live_start, present; /* at change_history_open */
    uint64_t opened_ms;          /* Unix time, just before that */
    struct timeline timeline;
    struct backups backups;
};

enum err change_history_open(const struct change_history_config *config,
                             struct change_history **out, struct err_ctx *ec)
{
    struct arena *arena = xarena_create(ARENA_BYTES);
    struct change_history *p = xarena_alloc(arena, sizeof(*p));
    *p = (struct change_history){
        .config = *config,
        .arena = arena,
        .opened_ms = clock_wall_ns(clock_real()) / NS_PER_MS,
        .live = {.config = &p->config,
                 .key = config->prefix.len > 0 ? config->prefix : slice_of("", 1),
                 .end = key_prefix_end(arena, config->prefix),
                 .start = 1},
        .backups = {.config = &p->config, .arena = arena}};
    enum err e = live_refresh(&p->live, ec);
    e = e == OK ? live_timeline(&p->live, &p->timeline, &p->backups.history, ec) : e;
    if (e != OK) {
        change_history_close(&p);
        return e;
    }
    p->live_start = p->live.start;
    p->present = p->live.present;
    *out = p;
    return OK;
}

void change_history_close(struct change_history **p)
{
    if (*p != NULL) {
        struct arena *arena = (*p)->arena;
        backups_close(&(*p)->backups);
        timeline_deinit(&(*p)->timeline);
        arena_destroy(&arena);
        *p = NULL;
    }
}

int64_t change_history_present(const struct change_history *p)
{
    return p->present;
}

int64_t change_history_live_start(const struct change_history *p)
{
    return p->live_start;
}

/* --- points in the past --- */

static const char *point_text(struct change_history *p, int64_t revision, uint64_t time_ms)
{
    if (time_ms == 0) {
        return str_printf(p->arena, "%" PRId64, revision);
    }
    return str_printf(p->arena, "%" PRId64 " (%s)", revision, time_text(time_ms).text);
}

static enum err out_of_reach(struct change_history *p, const char *what, struct err_ctx *ec)
{
    const struct backups *b = &p->backups;
    const char *backups = "--from names backups that reach further";
    if (b->n > 0) {
        backups = str_printf(p->arena, "the oldest backup is at %s",
                             point_text(p, b->list[0].revision, b->list[0].time_ms));
    } else if (p->config.backups != NULL && b->history == 0) {
        backups = BACKUPS_UNMATCHED;
    } else if (b->bucket.s3 != NULL) {
        backups = "the bucket has no backup of this cluster";
    } else if (p->config.backups != NULL) {
        backups =
            str_printf(p->arena, "%s %s", p->config.backups,
                       files_exist(p->config.backups) ? "has no scheduled backup of this cluster"
                                                      : "does not exist");
    }
    return err_set(ec, ERR_END, "%s: the store has revisions %s to %" PRId64 ", and %s", what,
                   point_text(p, p->live.start, timeline_time_of(&p->timeline, p->live.start)),
                   p->live.present, backups);
}

enum err change_history_earlier_start(struct change_history *p, int64_t revision, int64_t *out,
                                      struct err_ctx *ec)
{
    enum err e = backups_open(&p->backups, ec);
    for (size_t i = p->backups.n; i-- > 0;) {
        if (p->backups.list[i].revision < revision) {
            *out = p->backups.list[i].revision;
            return OK;
        }
    }
    return e == OK ? out_of_reach(p, "nothing earlier is within reach", ec) : e;
}

/* Feeds the times that the member remembers since its start. It counts revisions, and not entries. */
static void prove_live(const struct change_history *p, struct time_proof *proof)
{
    const struct timeline *t = &p->timeline;
    proof->is_inferred = p->live.is_unconfirmed;
    if (t->n > 0 && t->points[0].value == 1) {
        /* The store was still empty when the member began to serve. */
        time_proof_add(proof, (struct time_point){1, 1, 1, t->points[0].time_ms});
    }
    for (const struct timeline_point *at = t->points; at < t->points + t->n; at++) {
        if (proof->is_inferred) {
            time_proof_confirm(proof, proof->last.index, at->time_ms - 1);
        }
        time_proof_add(proof, (struct time_point){(uint64_t)at->value, at->value, at->time_ms,
                                                  at->confirmed_ms});
    }
    /* The read that has found the present revision was linearizable. */
    time_proof_confirm(proof, (uint64_t)p->present, p->opened_ms);
}

/* Finds the store's revision at a time, from what the member remembers, or else from the backups. */
static enum err resolve_time(struct change_history *p, uint64_t time_ms, int64_t *out,
                             struct err_ctx *ec)
{
    struct time_proof live = {clock_wall_ns(clock_real()) / NS_PER_MS,
                              .wanted_ms = MIN(time_ms, p->opened_ms)};
    prove_live(p, &live);
    struct restorable_point found = {live.answer, .is_inferred = live.is_answer_inferred};
    struct err_ctx why = {{0}};
    enum err e = time_proof_conclude(&live, "this member", &why);
    bool is_remembered = p->timeline.n > 0 && p->timeline.points[0].time_ms <= time_ms;
    time_proof_deinit(&live);
    enum err opened = e == OK ? OK : backups_open(&p->backups, ec);
    if (opened != OK) {
        return opened;
    }
    if (e != OK && p->backups.n > 0) {
        e = backups_find_time(&p->backups, time_ms, &found, &why);
    } else if (e != OK && p->timeline.n == 0) {
        (void)err_set(&why, e, "this endpoint knows no times, so give a revision");
    } else if (e != OK && !is_remembered) {
        (void)err_set(&why, e,
                      "this member knows times only since %s, so give a revision, such as the "
                      "oldest with `--since %" PRId64 "`",
                      time_text(p->timeline.points[0].time_ms + 1000).text, p->live.start);
    }
    if (e != OK) {
        const char *others =
            is_remembered || p->backups.n > 0 ? "; another member may know it" : "";
        return e == ERR_END ? out_of_reach(p, str_printf(p->arena, "%s%s", why.text, others), ec)
                            : err_set(ec, e, "%s", why.text);
    }
    if (found.is_inferred) {
        log_warn(p->config.log, TIME_PROOF_INFERRED);
    }
    *out = MIN(found.point.revision, p->present);
    return OK;
}

enum err change_history_resolve(struct change_history *p, const char *text, int64_t *out,
                                struct err_ctx *ec)
{
    int64_t now_ms = (int64_t)(clock_wall_ns(clock_real()) / NS_PER_MS);
    int64_t number = 0, time_ms = -1;
    if (str_to_int(text, &number)) {
        if (number < 1 || number > p->present) {
            return err_set(ec, ERR_INVALID, "there is no revision %s: the store is at %" PRId64,
                           text, p->present);
        }
        *out = number;
        return OK;
    }
    if (timestamp_parse(slice_str(text), TIMESTAMP_SECONDS, &number)) {
        time_ms = number / 1000;
    } else if (go_duration_parse(text, &number) == OK) {
        time_ms = now_ms - number / NS_PER_MS;
    }
    if (time_ms < 0 || time_ms > now_ms) {
        return err_set(ec, ERR_INVALID,
                       "--since takes a revision, an age such as 10m, or a past time with its "
                       "zone, such as 2026-12-25T06:30:00Z");
    }
    return resolve_time(p, (uint64_t)time_ms, out, ec);
}

enum err change_history_parse_span(struct change_history *p, const char *text, int64_t *first,
                                   int64_t *last, struct err_ctx *ec)
{
    const char **ends = str_split(p->arena, text, '-');
    if (ends[0] == NULL || !str_to_int(ends[0], first) ||
        !str_to_int(str_or(ends[1], ends[0]), last) || (ends[1] != NULL && ends[2] != NULL) ||
        *first < 1 || *first > *last || *last > p->present) {
        return err_set(ec, ERR_INVALID,
                       "--revisions takes N or FIRST-LAST, up to the store's revision %" PRId64,
                       p->present);
    }
    return OK;
}

/* --- reading --- */

/* Of the backups not yet tried, chooses the newest whose revision is at most `done`. If there is
 * none, it chooses the oldest later one, because a snapshot also holds the old revisions since its
 * last compaction. */
static size_t choose_backup(const struct backups *b, const bool *is_tried, int64_t done)
{
    size_t chosen = NO_BACKUP;
    for (size_t i = 0; i < b->n; i++) {
        if (!is_tried[i] && (chosen == NO_BACKUP || b->list[i].revision <= done)) {
            chosen = i;
        }
    }
    return chosen;
}

/* No log leads from this backup to the oldest revision that the store still has. So the backup is
 * replayed as far as it goes, and the result is compared with the store at that revision
 * (gap.h). */
static enum err bridge(struct change_history *p, size_t backup, struct reading *r,
                       struct err_ctx *ec)
{
    struct engine *copy = NULL;
    const struct playback_request request = {backup, .keeps_state = true};
    enum err e = playback_run(&p->backups, request, r, &copy, ec);
    e = e == OK ? live_refresh(&p->live, ec) : e;
    if (e == OK && r->done < p->live.start) {
        e = gap_bridge(copy, &p->live, r, ec);
    }
    engine_close(&copy);
    return e;
}

static enum err explain_gap(struct change_history *p, int64_t wanted, int64_t reached,
                            struct err_ctx *ec)
{
    int64_t next = p->live.start;
    for (size_t i = p->backups.n; i-- > 0 && p->backups.list[i].revision > wanted;) {
        next = MIN(next, p->backups.list[i].revision);
    }
    const char *what =
        str_printf(p->arena, "the values of revision %" PRId64 " are out of reach", wanted);
    if (reached > 0) {
        what = str_printf(p->arena, "%s, and the nearest are those of %" PRId64 " and %" PRId64,
                          what, reached, next);
    }
    return out_of_reach(p, what, ec);
}

/* The revision up to which a reading needs the backups. */
static int64_t goal_of(const struct change_history *p, const struct reading *r)
{
    return r->visit->until != 0 ? r->visit->until : p->live.start;
}

/* Continues the reading from the backups, up to the oldest revision that the store still has. A
 * compaction may advance that revision meanwhile, so it is asked for again after each backup. */
static enum err read_backups(struct change_history *p, struct reading *r, struct err_ctx *ec)
{
    struct backups *b = &p->backups;
    bool *is_tried = xarena_calloc(p->arena, b->n + 1, sizeof(*is_tried));
    size_t best = NO_BACKUP;
    int64_t reached = 0;
    enum err e = OK;
    for (size_t i; e == OK && r->done < goal_of(p, r) &&
                   (i = choose_backup(b, is_tried, r->done)) != NO_BACKUP;) {
        struct engine *copy = NULL;
        e = playback_run(b, (struct playback_request){i, .awaited = goal_of(p, r)}, r, &copy, ec);
        is_tried[i] = true;
        if (e == OK) {
            memset(is_tried, true, i);
            int64_t end = MAX(engine_revision(copy), b->list[i].revision);
            if (end >= reached) {
                best = i;
                reached = end;
            }
            e = live_refresh(&p->live, ec);
        } else if ((e == ERR_CORRUPT || e == ERR_NOT_FOUND) && !r->has_failed) {
            log_warn(p->config.log, "a backup cannot be used",
                     F_INT("revision", b->list[i].revision), F_STR("error", ec->text));
            e = OK;
        }
        engine_close(&copy);
    }
    if ((e != OK && e != ERR_END) || r->has_failed || r->done >= goal_of(p, r)) {
        return e;
    }
    if (reached >= r->done) {
        return bridge(p, best, r, ec);
    }
    return explain_gap(p, r->done, reached, ec);
}

enum err change_history_read(struct change_history *p, int64_t after,
                             const struct change_history_visitor *visit, struct err_ctx *ec)
{
    struct reading r = {
        .config = &p->config, .visit = visit, .timeline = &p->timeline, .done = MAX(after, 1)};
    enum err e = live_refresh(&p->live, ec);
    bool needs_backups = r.done < p->live.start;
    e = e == OK && needs_backups ? backups_open(&p->backups, ec) : e;
    p->backups.until = visit->until;
    r.progress = p->backups.bucket.progress = fetch_progress_start(p->config.log);
    e = e == OK && needs_backups ? read_backups(p, &r, ec) : e;
    if (e == OK && r.done > p->live.present) {
        e = err_set(ec, ERR_FOREIGN,
                    "revision %" PRId64 " is not of this store, which is at %" PRId64, r.done,
                    p->live.present);
    }
    e = e == OK && visit->until == 0 ? live_watch(&p->live, &r, ec) : e;
    p->backups.until = 0;
    fetch_progress_stop(&p->backups.bucket.progress);
    return e;
}
