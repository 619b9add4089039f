/* succession.c - the guard that lets only one cluster serve; see guards.h and succession.h.
 *
 * A member posts its statement (statement.h) to its peers and to the members that a restore has left
 * behind, and gets theirs in reply. Each statement is judged as it arrives, under the lock that also
 * covers the step from "new" to "serving". So of two new clusters that meet, at least one knows of
 * the other before it serves. */
#include "tools/pintle/state/succession.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/linked.h"
#include "base/mem.h"
#include "base/string_list.h"
#include "base/thread.h"
#include "engine/history_name.h"
#include "tools/pintle/remote.h"
#include "tools/pintle/state/guards.h"
#include "tools/pintle/state/keeper.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/state/statement.h"

#define ASK_MS 1000u         /* how long a start waits for a silent host */
#define ASK_NEW_MS 3000u     /* the same at the first start after a restore */
#define PAUSE_MS 3000u       /* between two requests to one host */
#define PAUSE_PEER_MS 30000u /* the same for a peer that has answered, and tells any news itself */
#define HEARD_MS 10000u /* how long another cluster counts as running after its last statement */
#define WAIT_STEP_MS 2
#define OTHERS_MAX 8u /* further clusters are judged, but not reported */
#define JOIN "`ssh MEMBER sudo pintle invite | sudo pintle up --join -`"

struct question {
    struct succession *asker; /* outlives the question, because `end` joins its thread */
    const struct peer_tls *tls;
    char *url; /* owned */
    uint64_t timeout_ms, cluster_id, began_ms;
    bool has_found_peer; /* valid once is_done */
    pthread_t thread;
    _Atomic bool is_done;
    struct question *next;
};

struct succession {
    pthread_mutex_t lock; /* guards the next two */
    char *own;            /* owned: this member's statement, with the newest verdicts */
    struct other {
        uint64_t cluster_id, until_ms;
        char *text; /* owned: its last statement */
    } others[OTHERS_MAX];
    _Atomic bool has_serving_peer; /* such a peer has been asking the others all along */
    _Atomic uint64_t caller_id;
    const struct keeper *keeper; /* NULL until the first round, which precedes any statement */

    /* The rest belongs to the thread of the round. */
    enum standing standing;
    struct question *questions; /* owned */
    size_t n_verdicts_told;
};

/* --- the exchange --- */

static void replace(char **place, const char *text)
{
    free(*place);
    *place = text != NULL ? xstrdup(text) : NULL;
}

static struct statement parsed(struct arena *a, const char *text)
{
    struct statement s;
    ASSERT(statement_parse(a, slice_str(text), &s)); /* this file has made or checked the text */
    return s;
}

static const char *own_text(struct succession *s, struct arena *a)
{
    pthread_mutex_lock(&s->lock);
    const char *text = str_copy(a, s->own);
    pthread_mutex_unlock(&s->lock);
    return text;
}

static void hear(struct succession *s, struct arena *a, struct slice text)
{
    struct statement other;
    if (!statement_parse(a, text, &other) ||
        !statement_is_related((struct statement[]){parsed(a, own_text(s, a))}, &other)) {
        return;
    }
    uint64_t now_ms = clock_now_ms(clock_real());
    pthread_mutex_lock(&s->lock);
    struct statement own = parsed(a, s->own);
    const char *const *before = own.verdicts;
    own.verdicts = statement_hear(a, &own, &other);
    replace(&s->own, statement_text(a, &own));
    struct other *place = &s->others[0];
    for (struct other *o = place; o < s->others + OTHERS_MAX; o++) {
        if (place->cluster_id != other.cluster_id &&
            (o->cluster_id == other.cluster_id || o->until_ms < place->until_ms)) {
            place = o;
        }
    }
    if (other.cluster_id != own.cluster_id) {
        place->cluster_id = other.cluster_id;
        place->until_ms = now_ms + HEARD_MS;
        replace(&place->text, str_of_slice(a, text));
    } else if (other.standing == STANDING_SERVING) {
        s->has_serving_peer = true;
    }
    pthread_mutex_unlock(&s->lock);
    if (own.verdicts != before) {
        keeper_wake(s->keeper);
    }
}

void succession_answer(struct succession *s, struct http_exchange *x, const struct http_request *r)
{
    struct arena *a = xarena_create(0);
    hear(s, a, r->too_large ? slice_str("") : r->body);
    http_respond(x, 200, "text/plain", NULL, slice_str(own_text(s, a)));
    arena_destroy(&a);
}

void succession_note_caller(struct succession *s, uint64_t cluster_id)
{
    if (s != NULL) {
        s->caller_id = cluster_id;
    }
}

static void *ask(void *arg)
{
    struct question *q = arg;
    struct arena *a = xarena_create(0);
    struct bytes answer = {0};
    if (remote_post(q->tls, q->url, SUCCESSION_PATH, own_text(q->asker, a), q->timeout_ms,
                    &answer)) {
        struct statement other;
        q->has_found_peer =
            statement_parse(a, bytes_slice(&answer), &other) && other.cluster_id == q->cluster_id;
        hear(q->asker, a, bytes_slice(&answer));
    }
    bytes_deinit(&answer);
    arena_destroy(&a);
    q->is_done = true;
    return NULL;
}

static bool is_asking(const struct succession *s)
{
    bool is_open = false;
    LINKED_EACH (q, s->questions) {
        is_open |= !q->is_done && clock_now_ms(clock_real()) < q->began_ms + q->timeout_ms;
    }
    return is_open;
}

static void forget(struct question **link)
{
    struct question *q = *link;
    pthread_join(q->thread, NULL);
    *link = q->next;
    free(q->url);
    free(q);
}

/* A question stays in the list until its host is to be asked again. `has_news` asks all at once. */
static void ask_all(struct succession *s, const struct round *r, const char *const *urls,
                    bool has_news)
{
    uint64_t now_ms = clock_now_ms(clock_real());
    const char *const *asked = NULL;
    for (struct question **link = &s->questions, *q; (q = *link) != NULL;) {
        bool is_done = q->is_done;
        bool rests = is_done && q->has_found_peer && r->admits == ADMIT_ALL;
        if (is_done && (has_news || now_ms >= q->began_ms + (rests ? PAUSE_PEER_MS : PAUSE_MS))) {
            forget(link);
        } else {
            asked = string_list_with(r->arena, asked, q->url);
            link = &q->next;
        }
    }
    STRINGS_EACH (url, urls) {
        if (has_news || !str_in(*url, asked)) {
            struct question *q = xalloc(sizeof(*q));
            *q = (struct question){.asker = s,
                                   .tls = &r->config->dial,
                                   .url = xstrdup(*url),
                                   .timeout_ms = s->standing == STANDING_NEW ? ASK_NEW_MS : ASK_MS,
                                   .cluster_id = r->record.cluster_id,
                                   .began_ms = now_ms,
                                   .next = s->questions};
            s->questions = q;
            thread_start(&q->thread, "statement", ask, q);
        }
    }
}

/* Returns the peer URLs of the other members, and of those that a restore has left behind. Each of
 * the latter also gets a gauge, so that `pintlectl status` can check its client URL. A member that is
 * known to run etcd is left out, because it has no statement. */
static const char *const *find_hosts(struct round *r)
{
    struct arena *a = r->arena;
    const char *const *urls = NULL, *const *listed = NULL;
    LINKED_EACH (m, r->record.members) {
        listed = string_list_with(a, listed, m->client_url);
        if (m->id != r->record.member_id && m->peer_url[0] != '\0' &&
            round_program_of(r, m->id) != PROGRAM_ETCD) {
            urls = string_list_with(a, urls, m->peer_url);
        }
    }
    STRINGS_EACH (url, notes_of(a, r->names.roles, NOTE_GONE)) {
        if (!str_in(*url, listed)) {
            round_export(r, "pintle_former_member_info",
                         "1 for the client URL of each member that a restore has left behind.",
                         STRINGS("url", *url), 1);
            const char *kind = str_printf(a, NOTE_GONE_PEER "%s,", *url);
            urls = string_list_union(a, urls, notes_of(a, r->names.roles, kind));
        }
    }
    return urls;
}

/* --- faults --- */

/* `member` is of the old cluster. Its peers may be further. */
static const char *writes_of(struct arena *a, const struct verdict *v,
                             const struct statement *member)
{
    const char *old =
        v->shared == 0 ? "may have writes that the other lacks"
        : member->revision <= v->shared
            ? str_printf(a, "has no writes that the other lacks, as far as %s knows",
                         member->client_url)
            : str_printf(a, "alone has its writes after revision %" PRId64, v->shared);
    const char *new = v->first == 0 ? "since its restore"
                                    : str_printf(a, "from revision %" PRId64 " on", v->first);
    return str_printf(a, "Cluster %" PRIx64 " %s. Cluster %" PRIx64 " alone has its writes %s.",
                      v->cluster_id, old, v->successor_id, new);
}

/* The fault that both sides report when one has replaced the other. */
static void report_choice(struct round *r, const struct verdict *v, const struct statement *old,
                          const char *kind, const char *title)
{
    const char *fix = str_printf(
        r->arena,
        "%s To keep %" PRIx64 ", at %s, run " JOIN " on each host of the other. To keep %" PRIx64
        ", stop all members of both, run `sudo pintle recover` on one of its hosts, and join the "
        "others to that.",
        writes_of(r->arena, v, old), v->successor_id, v->client_url, v->cluster_id);
    round_report(r, (struct round_fault){kind, title, fix, v->cluster_id == r->record.cluster_id});
}

static void report_other(struct round *r, const struct statement *own,
                         const struct statement *other)
{
    struct arena *a = r->arena;
    if (statement_gives_up(a, own, other) ||
        verdict_against(a, other->verdicts, other->cluster_id) != NULL) {
        const struct verdict v = statement_verdict(a, own, other);
        report_choice(r, &v, other, "old-cluster",
                      str_printf(a, "Members of the replaced cluster %" PRIx64 " still run",
                                 other->cluster_id));
    } else if (own->standing == STANDING_SERVING && other->standing == STANDING_SERVING) {
        const char *fix = str_printf(
            a,
            "Neither has given the other up. %s Save a snapshot of the one that you give up, stop "
            "its members, and run " JOIN " on their hosts, with the --discard that it asks for.",
            writes_of(a, (struct verdict[]){statement_verdict(a, other, own)}, own));
        const char *title =
            str_printf(a, "The cluster %" PRIx64 " serves beside this one", other->cluster_id);
        round_report(r, (struct round_fault){"two-clusters", title, fix, false});
    }
}

/* The caller holds the lock. */
static void judge(const struct succession *s, struct round *r, const struct statement *own)
{
    struct arena *a = r->arena;
    const struct verdict *against = verdict_against(a, own->verdicts, own->cluster_id);
    if (against != NULL) {
        round_restrict(r, ADMIT_RESCUE);
        report_choice(r, against, own, "replaced",
                      str_printf(a, "The restored cluster %" PRIx64 " has replaced this one",
                                 against->successor_id));
        return;
    }
    uint64_t caller_id = s->caller_id;
    struct statement caller = {0};
    for (const struct other *o = s->others; o < s->others + OTHERS_MAX; o++) {
        if (o->until_ms > clock_now_ms(clock_real())) {
            const struct statement other = parsed(a, o->text);
            report_other(r, own, &other);
            caller = o->cluster_id == caller_id ? other : caller;
        }
    }
    /* A caller that refuses clients itself leaves this member as the only one that serves. */
    if (caller_id != 0 && verdict_against(a, caller.verdicts, caller_id) == NULL &&
        statement_is_stray(a, own, caller_id, caller.cluster_id != 0 ? &caller : NULL)) {
        round_restrict(r, ADMIT_RESCUE);
        round_report(r, (struct round_fault){
                            "stray", "This member is alone, and another running cluster lists it",
                            "To keep that cluster, run " JOIN " here. To keep this one, stop the "
                            "other's members, and join their hosts to this one.",
                            true});
    }
}

/* --- the round --- */

static const char *first_url(struct arena *a, char *const *urls)
{
    return host_record_member(a, 0, "", str_or(urls[0], "-"), "")->peer_url; /* as one word */
}

static void check(void *state, struct round *r)
{
    struct succession *s = state;
    struct arena *a = r->arena;
    struct host_record *record = &r->record;
    const char *const *notes = statement_notes(a, r->names.roles);
    const char *const *urls = find_hosts(r);
    bool is_first = s->keeper == NULL;
    if (is_first) {
        pthread_mutex_init(&s->lock, NULL);
        s->keeper = r->keeper;
        bool is_alone = record->members != NULL && record->members->next == NULL;
        s->standing =
            record->phase == PHASE_ADDED && notes != NULL && is_alone ? STANDING_NEW : s->standing;
    } else if (r->is_current && s->standing != STANDING_SERVING && !s->has_serving_peer) {
        /* The earlier questions may have failed because the network was not up yet. */
        ask_all(s, r, urls, true);
        while (is_asking(s) && !s->has_serving_peer) {
            (void)poll(NULL, 0, WAIT_STEP_MS);
        }
    }

    pthread_mutex_lock(&s->lock);
    s->standing = r->is_current ? STANDING_SERVING : s->standing;
    if (!is_first) {
        record->verdicts = host_record_append(a, record->verdicts, parsed(a, s->own).verdicts);
    }
    const struct statement own = {record->cluster_id,
                                  record->member_id,
                                  engine_history_name(r->engine).name,
                                  engine_revision(r->engine),
                                  s->standing,
                                  first_url(a, r->config->advertise_client),
                                  first_url(a, r->config->advertise_peer),
                                  notes,
                                  record->verdicts,
                                  record->cas.name};
    replace(&s->own, statement_text(a, &own));
    judge(s, r, &own);
    pthread_mutex_unlock(&s->lock);

    if (is_first || r->is_running) {
        ask_all(s, r, urls, string_list_count(record->verdicts) != s->n_verdicts_told);
        s->n_verdicts_told = string_list_count(record->verdicts);
    }
}

static void end(void *state)
{
    struct succession *s = state;
    while (s->questions != NULL) {
        forget(&s->questions);
    }
    replace(&s->own, NULL);
    for (struct other *o = s->others; o < s->others + OTHERS_MAX; o++) {
        replace(&o->text, NULL);
    }
    pthread_mutex_destroy(&s->lock);
}

const struct guard guard_succession = {sizeof(struct succession), check, end};
