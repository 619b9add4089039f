/* statement.c - see statement.h. */
#include "tools/pintle/state/statement.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/linked.h"
#include "base/string_list.h"
#include "tools/pintle/state/given_up.h"
#include "tools/pintle/state/notes.h"

/* A verdict and the first line of a statement both have five hexadecimal numbers and two URLs. */
#define N_NUMBERS 5u
#define LINE_FORMAT "%" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64 " %s %s"
#define VERDICT_LINE "verdict "

/* Returns the URLs, or NULL for a malformed line. A later release may add words behind them. */
static const char *const *read_line(struct arena *a, const char *line, uint64_t out[N_NUMBERS])
{
    const char *const *words = str_split(a, line, ' ');
    bool is_good = string_list_count(words) >= N_NUMBERS + 2;
    for (size_t i = 0; is_good && i < N_NUMBERS; i++) {
        char *end = NULL;
        out[i] = strtoull(words[i], &end, 16);
        is_good = end != words[i] && *end == '\0';
    }
    for (const char *c = line; *c != '\0'; c++) { /* the URLs go into the record */
        is_good &= (unsigned char)*c >= ' ' && (unsigned char)*c < 0x7f;
    }
    return is_good ? words + N_NUMBERS : NULL;
}

/* --- verdicts --- */

const char *verdict_text(struct arena *a, const struct verdict *v)
{
    return str_printf(a, LINE_FORMAT, v->cluster_id, v->successor_id, (uint64_t)v->step,
                      (uint64_t)v->shared, (uint64_t)v->first, v->client_url, v->peer_url);
}

const struct verdict *verdicts_of(struct arena *a, const char *const *texts)
{
    struct verdict *all = NULL, **link = &all;
    STRINGS_EACH (text, texts) {
        uint64_t n[N_NUMBERS];
        const char *const *urls = read_line(a, *text, n);
        if (urls != NULL && n[2] >= VERDICT_REPLACED && n[2] <= VERDICT_FINAL) {
            *link = xarena_alloc(a, sizeof(**link));
            **link = (struct verdict){n[0],          n[1],          (enum verdict_step)n[2],
                                      (int64_t)n[3], (int64_t)n[4], urls[0],
                                      urls[1],       NULL};
            link = &(*link)->next;
        }
    }
    return all;
}

static bool applies(const struct verdict *v, uint64_t cluster_id)
{
    return (v->cluster_id == 0 || v->cluster_id == cluster_id) && v->successor_id != cluster_id;
}

/* 0: there is no verdict about these two. */
static unsigned step_of(const struct verdict *all, uint64_t cluster_id, uint64_t successor_id)
{
    unsigned step = 0;
    LINKED_EACH (v, all) {
        if (applies(v, cluster_id) && v->successor_id == successor_id && v->step > step) {
            step = v->step;
        }
    }
    return step;
}

const struct verdict *verdict_against(struct arena *a, const char *const *texts,
                                      uint64_t cluster_id)
{
    const struct verdict *all = verdicts_of(a, texts);
    LINKED_EACH (v, all) {
        if (applies(v, cluster_id) && v->step != VERDICT_UNDONE &&
            v->step == step_of(all, cluster_id, v->successor_id)) {
            return v;
        }
    }
    return NULL;
}

/* --- statements --- */

const char *const *statement_notes(struct arena *a, const char *const *roles)
{
    const char *const *notes = NULL;
    STRINGS_EACH (role, roles) {
        if (str_starts(*role, NOTE_RESTORED_FROM) || str_starts(*role, NOTE_GAVE_UP) ||
            str_starts(*role, NOTE_REPLACED) || str_starts(*role, NOTE_BEGAN)) {
            notes = string_list_with(a, notes, *role);
        }
    }
    return notes;
}

const char *statement_text(struct arena *a, const struct statement *s)
{
    struct bytes out = {0};
    bytes_printf(&out, LINE_FORMAT "\n", s->cluster_id, s->member_id, s->history,
                 (uint64_t)s->revision, (uint64_t)s->standing, s->client_url, s->peer_url);
    STRINGS_EACH (note, s->notes) {
        bytes_printf(&out, "%s\n", *note);
    }
    STRINGS_EACH (verdict, s->verdicts) {
        bytes_printf(&out, VERDICT_LINE "%s\n", *verdict);
    }
    return str_take_bytes(a, &out);
}

bool statement_parse(struct arena *a, struct slice text, struct statement *out)
{
    const char *const *lines = str_split(a, str_of_slice(a, text), '\n');
    uint64_t n[N_NUMBERS];
    const char *const *urls = read_line(a, str_or(lines[0], ""), n);
    if (urls == NULL || n[0] == 0 || n[4] > STANDING_SERVING) {
        return false;
    }
    *out = (struct statement){n[0],
                              n[1],
                              n[2],
                              (int64_t)n[3],
                              (enum standing)n[4],
                              urls[0],
                              urls[1],
                              .notes = statement_notes(a, lines)};
    STRINGS_EACH (line, lines) {
        if (str_starts(*line, VERDICT_LINE)) {
            out->verdicts = string_list_with(a, out->verdicts, *line + strlen(VERDICT_LINE));
        }
    }
    return true;
}

static bool has_replaced(struct arena *a, const struct statement *s, uint64_t cluster_id)
{
    return str_in(str_printf(a, NOTE_REPLACED "%" PRIx64, cluster_id), s->notes);
}

static bool names(struct arena *a, const struct statement *x, const struct statement *y)
{
    const char *history = y->history != 0 ? host_record_history(a, y->history) : "none";
    bool is_named = has_replaced(a, x, y->cluster_id) ||
                    str_in(history, notes_of(a, x->notes, NOTE_RESTORED_FROM));
    LINKED_EACH (note, given_up_of(a, x->notes)) {
        is_named |= str_eq(note->history, history) ||
                    str_in(str_printf(a, "%" PRIx64, y->member_id), note->member_ids);
    }
    return is_named;
}

bool statement_gives_up(struct arena *a, const struct statement *x, const struct statement *y)
{
    return x->cluster_id != y->cluster_id && names(a, x, y) && !names(a, y, x);
}

struct verdict statement_verdict(struct arena *a, const struct statement *successor,
                                 const struct statement *old)
{
    struct verdict v = {old->cluster_id, successor->cluster_id, VERDICT_REPLACED,
                        .client_url = successor->client_url, .peer_url = successor->peer_url};
    LINKED_EACH (note, given_up_of(a, successor->notes)) {
        if (str_eq(note->history, host_record_history(a, old->history)) && note->revision > 0 &&
            (v.shared == 0 || note->revision < v.shared)) {
            v.shared = note->revision;
        }
    }
    STRINGS_EACH (note, successor->notes) {
        int64_t first = 0;
        if (str_starts(*note, NOTE_BEGAN) && !str_in(*note, old->notes) &&
            str_to_int(*note + strlen(NOTE_BEGAN), &first) && (v.first == 0 || first < v.first)) {
            v.first = first;
        }
    }
    return v;
}

/* Between two clusters of which neither has given the other up, one that has never served stands
 * back. If both are new, the one with the lower id does. */
static bool stands_back(struct arena *a, const struct statement *own, const struct statement *other)
{
    return own->standing == STANDING_NEW && !statement_gives_up(a, own, other) &&
           verdict_against(a, other->verdicts, other->cluster_id) == NULL &&
           (other->standing == STANDING_SERVING ||
            (other->standing == STANDING_NEW && other->cluster_id > own->cluster_id));
}

const char *const *statement_hear(struct arena *a, const struct statement *own,
                                  const struct statement *other)
{
    const char *const *texts = own->verdicts;
    const struct verdict *known = verdicts_of(a, texts);
    uint64_t id = own->cluster_id;
    if (other->cluster_id == id) {
        LINKED_EACH (told, verdicts_of(a, other->verdicts)) {
            struct verdict v = *told;
            v.cluster_id = id;
            if (applies(told, id) && v.step > step_of(known, id, v.successor_id)) {
                texts = string_list_with(a, texts, verdict_text(a, &v));
            }
        }
    } else if (statement_gives_up(a, other, own) || stands_back(a, own, other)) {
        unsigned step = step_of(known, id, other->cluster_id);
        if (step == 0 || step == VERDICT_UNDONE) {
            struct verdict v = statement_verdict(a, other, own);
            v.step = (enum verdict_step)(step + 1);
            texts = string_list_with(a, texts, verdict_text(a, &v));
        }
    }
    return texts;
}

bool statement_is_stray(struct arena *a, const struct statement *own, uint64_t caller_id,
                        const struct statement *caller)
{
    if (caller != NULL) {
        return !statement_gives_up(a, own, caller);
    }
    /* Without a statement the caller's history is unknown, so any restore may have given it up. */
    return !has_replaced(a, own, caller_id) &&
           string_list_count(notes_of(a, own->notes, NOTE_RESTORED_FROM)) == 0;
}
