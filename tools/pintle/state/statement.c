/* statement.c - see statement.h. */
#include "tools/pintle/state/statement.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/linked.h"
#include "base/string_list.h"
#include "tools/pintle/state/given_up.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"

#define VERDICT_LINE "verdict "

/* A verdict and the first line of a statement have `n` hexadecimal numbers and two URLs. Returns the
 * URLs, or NULL for a malformed line. A later release may add words behind them. */
static const char *const *read_line(struct arena *a, const char *line, uint64_t *out, size_t n)
{
    const char *const *words = str_split(a, line, ' ');
    bool is_good = string_list_count(words) >= n + 2 && *words[n] != '\0' && *words[n + 1] != '\0';
    for (size_t i = 0; is_good && i < n; i++) {
        char *end = NULL;
        out[i] = strtoull(words[i], &end, 16);
        is_good = end != words[i] && *end == '\0';
    }
    for (const char *c = line; *c != '\0'; c++) { /* the URLs go into the record */
        is_good &= (unsigned char)*c >= ' ' && (unsigned char)*c < 0x7f;
    }
    return is_good ? words + n : NULL;
}

/* --- verdicts --- */

const char *verdict_text(struct arena *a, const struct verdict *v)
{
    return str_printf(a, "%" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64 " %s %s", v->cluster_id,
                      v->successor_id, (uint64_t)v->shared, (uint64_t)v->first, v->client_url,
                      v->peer_url);
}

const struct verdict *verdict_against(struct arena *a, const char *const *texts,
                                      uint64_t cluster_id)
{
    STRINGS_EACH (text, texts) {
        uint64_t n[4];
        const char *const *urls = read_line(a, *text, n, ARRAY_LEN(n));
        if (urls != NULL && n[0] == cluster_id) {
            struct verdict *v = xarena_alloc(a, sizeof(*v));
            *v = (struct verdict){n[0], n[1], (int64_t)n[2], (int64_t)n[3], urls[0], urls[1]};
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
            str_starts(*role, NOTE_REPLACED) || str_starts(*role, NOTE_BEGAN) ||
            str_starts(*role, NOTE_GONE)) {
            notes = string_list_with(a, notes, *role);
        }
    }
    return notes;
}

const char *statement_text(struct arena *a, const struct statement *s)
{
    struct bytes out = {0};
    bytes_printf(&out, "%" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64 " %s %s%s%s\n",
                 s->cluster_id, s->member_id, s->history, (uint64_t)s->revision,
                 (uint64_t)s->standing, s->client_url, s->peer_url, s->name != NULL ? " " : "",
                 str_or(s->name, ""));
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
    uint64_t n[5];
    const char *const *urls = read_line(a, str_or(lines[0], ""), n, ARRAY_LEN(n));
    if (urls == NULL || n[0] == 0 || n[4] > STANDING_SERVING) {
        return false;
    }
    *out = (struct statement){
        n[0],
        n[1],
        n[2],
        (int64_t)n[3],
        (enum standing)n[4],
        urls[0],
        urls[1],
        .notes = statement_notes(a, lines),
        .name = str_starts(str_or(urls[2], ""), KEYS_OPERATOR_PREFIX) ? urls[2] : NULL};
    STRINGS_EACH (line, lines) {
        if (str_starts(*line, VERDICT_LINE)) {
            out->verdicts = string_list_with(a, out->verdicts, *line + strlen(VERDICT_LINE));
        }
    }
    return true;
}

bool statement_is_related(const struct statement *x, const struct statement *y)
{
    return str_eq(str_or(x->name, ""), str_or(y->name, ""));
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

/* The first revision after the cluster's latest restore, which follows that host's clock. */
static int64_t began(struct arena *a, const struct statement *s)
{
    int64_t latest = 0;
    STRINGS_EACH (note, notes_of(a, s->notes, NOTE_BEGAN)) {
        latest = MAX(latest, strtoll(*note, NULL, 10));
    }
    return latest;
}

/* A restore cannot name a cluster that an earlier one has made without its knowledge. But the
 * administrator has declared that host gone. That counts only once the later cluster has served,
 * because until then it stands back itself. A member that is joining has no notes to compare. */
bool statement_gives_up(struct arena *a, const struct statement *x, const struct statement *y)
{
    bool is_declared_gone = str_in(y->client_url, notes_of(a, x->notes, NOTE_GONE)) &&
                            began(a, y) > 0 && began(a, x) > began(a, y) &&
                            x->standing != STANDING_NEW &&
                            verdict_against(a, x->verdicts, x->cluster_id) == NULL;
    return x->cluster_id != y->cluster_id && (names(a, x, y) || is_declared_gone) &&
           !names(a, y, x);
}

struct verdict statement_verdict(struct arena *a, const struct statement *successor,
                                 const struct statement *old)
{
    struct verdict v = {old->cluster_id, successor->cluster_id, .client_url = successor->client_url,
                        .peer_url = successor->peer_url};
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
    if (verdict_against(a, own->verdicts, own->cluster_id) != NULL) {
        return own->verdicts;
    }
    const struct verdict *v = NULL;
    const struct verdict direct = statement_verdict(a, other, own);
    if (other->cluster_id == own->cluster_id) {
        v = verdict_against(a, other->verdicts, own->cluster_id);
    } else if (statement_gives_up(a, other, own) || stands_back(a, own, other)) {
        v = &direct;
    }
    return v != NULL ? string_list_with(a, own->verdicts, verdict_text(a, v)) : own->verdicts;
}

bool statement_is_stray(struct arena *a, const struct statement *own, uint64_t caller_id,
                        const struct statement *caller)
{
    if (caller != NULL) {
        return !statement_gives_up(a, own, caller);
    }
    /* Without a statement the caller's history is unknown, so any restore may have given it up.
     * With the operator's certificates, it may also be any cluster that once had this address. */
    return own->name == NULL && !has_replaced(a, own, caller_id) &&
           string_list_count(notes_of(a, own->notes, NOTE_RESTORED_FROM)) == 0;
}
