/* time_proof.c - see time_proof.h. */
#include "recovery/backup/time_proof.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"

#define SECOND_MS 1000u
#define LAST_MS UINT64_C(253402300799999) /* of the year 9999; a foreign file may have any time */

static void add_span(struct time_proof *p, struct time_span span)
{
    if (p->n_spans > 0 && p->spans[p->n_spans - 1].to_ms + 1 == span.from_ms) {
        p->spans[p->n_spans - 1].to_ms = span.to_ms;
        p->spans[p->n_spans - 1].to_revision = span.to_revision;
        return;
    }
    if ((p->n_spans & (p->n_spans - 1)) == 0) { /* the array is full at each power of two */
        p->spans = xrealloc(p->spans, MAX(2 * p->n_spans, 1) * sizeof(span));
    }
    p->spans[p->n_spans++] = span;
}

void time_proof_extend(struct time_proof *p, uint64_t to_ms)
{
    uint64_t from_ms = MAX(p->last.applied_ms, p->covered_ms + 1);
    if (p->last.index == 0 || from_ms > to_ms) {
        return;
    }
    add_span(p, (struct time_span){from_ms, to_ms, p->last.revision, p->last.revision});
    p->covered_ms = to_ms;
    if (from_ms <= p->wanted_ms && p->wanted_ms <= to_ms) {
        p->answer = p->last;
        p->is_answer_inferred = p->is_inferred;
    }
}

/* A clock went back to `time_ms`. The times from there to `covered_ms` were shown twice, and nothing
 * tells which of the two was right, so they are withdrawn. */
static void go_back(struct time_proof *p, uint64_t time_ms)
{
    while (p->n_spans > 0 && p->spans[p->n_spans - 1].from_ms >= time_ms) {
        p->n_spans--;
    }
    if (p->n_spans > 0 && p->spans[p->n_spans - 1].to_ms >= time_ms) {
        p->spans[p->n_spans - 1].to_ms = time_ms - 1;
        p->spans[p->n_spans - 1].to_revision = 0;
    }
    if (time_ms <= p->wanted_ms && p->wanted_ms <= p->covered_ms) {
        p->answer = (struct time_point){0};
        p->is_ambiguous = true;
    }
    p->last.confirmed_ms = 0;
}

void time_proof_confirm(struct time_proof *p, uint64_t index, uint64_t time_ms)
{
    if (time_ms > p->now_ms + TIME_PROOF_SKEW_MS) {
        p->ignored_ms = p->ignored_ms == 0 ? time_ms : MIN(p->ignored_ms, time_ms);
        return;
    }
    if (time_ms == 0) {
        return;
    }
    if (index > p->last.index) {
        p->ahead = (struct time_point){.index = index, .confirmed_ms = time_ms};
        return;
    }
    p->last.confirmed_ms = MAX(p->last.confirmed_ms, time_ms);
    time_proof_extend(p, time_ms);
}

void time_proof_add(struct time_proof *p, struct time_point point)
{
    if (point.index > p->last.index && point.applied_ms > 0) {
        /* An entry that changes nothing has the time of the state before it (archiver.h). */
        if (point.applied_ms + TIME_PROOF_SKEW_MS < p->covered_ms &&
            point.revision != p->last.revision) {
            go_back(p, point.applied_ms);
        }
        /* If the member was confirmed recently, it cannot have been behind for longer than that. */
        bool is_trusted = p->last.confirmed_ms != 0 &&
                          point.applied_ms <= p->last.confirmed_ms + TIME_PROOF_TOLERANCE_MS;
        time_proof_extend(p, is_trusted ? point.applied_ms - 1 : 0);
        p->last = (struct time_point){point.index, point.revision, point.applied_ms,
                                      p->last.confirmed_ms};
        time_proof_extend(p, is_trusted ? point.applied_ms : 0);
        if (p->ahead.index != 0 && p->ahead.index <= point.index) {
            time_proof_confirm(p, p->ahead.index, p->ahead.confirmed_ms);
            p->ahead = (struct time_point){0};
        }
    }
    time_proof_confirm(p, point.index, point.confirmed_ms);
}

bool time_span_round(struct time_span *span)
{
    span->from_ms = roundup(span->from_ms, SECOND_MS);
    span->to_ms -= span->to_ms % SECOND_MS;
    return span->from_ms <= span->to_ms;
}

/* How many spans end before the wanted time. */
static size_t count_earlier(const struct time_proof *p)
{
    size_t n = 0;
    while (n < p->n_spans && p->spans[n].to_ms < p->wanted_ms) {
        n++;
    }
    return n;
}

uint64_t time_proof_distance_ms(const struct time_proof *p)
{
    size_t n = count_earlier(p);
    uint64_t before_ms = n > 0 ? p->wanted_ms - p->spans[n - 1].to_ms : UINT64_MAX;
    uint64_t after_ms =
        n < p->n_spans ? MAX(p->spans[n].from_ms, p->wanted_ms) - p->wanted_ms : UINT64_MAX;
    return MIN(before_ms, after_ms);
}

/* Names one end of a span. A span without a whole second is named by its revision alone. */
static void add_end(struct bytes *text, struct time_span span, bool is_start)
{
    int64_t revision = is_start ? span.from_revision : span.to_revision;
    bytes_add_str(text, text->len > 0 ? " and " : "");
    if (!time_span_round(&span)) {
        bytes_printf(text, "revision %" PRId64, MAX(revision, span.from_revision));
        return;
    }
    bytes_add_str(text, time_text(is_start ? span.from_ms : span.to_ms).text);
    if (revision != 0) {
        bytes_printf(text, " (about revision %" PRId64 ")", revision);
    }
}

enum err time_proof_conclude(const struct time_proof *p, const char *source, struct err_ctx *ec)
{
    if (p->answer.index != 0) {
        return OK;
    }
    size_t n = count_earlier(p);
    struct bytes nearest = {0};
    if (n > 0) {
        add_end(&nearest, p->spans[n - 1], false);
    }
    if (n < p->n_spans) {
        add_end(&nearest, p->spans[n], true);
    }
    bytes_add(&nearest, "", 1);
    const char *cause = p->is_ambiguous   ? "a clock went back and showed it twice"
                        : p->n_spans == 0 ? "no times are recorded"
                        : n == 0          ? "the record begins later"
                        : n == p->n_spans ? "the record ends before it"
                                          : "the record has a gap there";
    enum err e = err_set(ec, ERR_END, "%s cannot prove the state at %s, because %s%s%s", source,
                         time_text(p->wanted_ms).text, cause,
                         p->n_spans == 0           ? ""
                         : n > 0 && n < p->n_spans ? "; the nearest are "
                                                   : "; the nearest is ",
                         (const char *)nearest.data);
    bytes_deinit(&nearest);
    return e;
}

void time_proof_deinit(struct time_proof *p)
{
    free(p->spans);
    *p = (struct time_proof){0};
}

struct time_text time_text(uint64_t ms)
{
    struct time_text out;
    (void)timestamp_format((int64_t)MIN(ms, LAST_MS) * 1000, TIMESTAMP_SECONDS, out.text);
    return out;
}
