/* dashboard_poll.c - see dashboard_poll.h.
 *
 * A source is an endpoint, and a probe is one question to one source. Probes wake at multiples of
 * their period, so all members are asked for their status at the same moment.
 */
#include "tools/pintlectl/dashboard_poll.h"

#include <curl/curl.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/linked.h"
#include "base/mem.h"
#include "base/quote.h"
#include "base/shell_word.h"
#include "base/text.h"
#include "tools/pintle/state/record.h"
#include "tools/pintlectl/commands.h"
#include "tools/pintlectl/dashboard_ask.h"
#include "tools/pintlectl/failure_texts.h"
#include "tools/pintlectl/print.h"

#define WATCHED_MS 5000U      /* the page counts as open for this long after its last request */
#define LIST_CURRENT_MS 3000U /* an older answer no longer counts as current */
/* The pause after a refusal. It is long because each refused login costs the member a password
 * hash. */
#define REFUSED_PAUSE_MS 10000U
#define COSTLY_PAUSE_MS 2000U /* the pause after any other failure of a costly question */
#define USAGE_EVERY_MS 10000U
/* After a Usage call, which walks all keys, the next one waits at least this many times as long as
 * the call took. */
#define USAGE_REST_FACTOR 20U

static const struct {
    const char *name;
    unsigned period_ms;
    bool is_costly; /* it makes the member do much work */
} questions[N_QUESTIONS] = {
    [ASK_STATUS] = {"status", ASK_STATUS_EVERY_MS, false},
    [ASK_MEMBERS] = {"members", 1000, false},
    [ASK_METRICS] = {"metrics", 1000, false},
    [ASK_TOP] = {"top", 250, true}, /* each call also lasts two seconds */
    [ASK_USAGE] = {"usage", 250, true},
    [ASK_CLIENTS] = {"clients", FACTS_CLIENTS_EVERY_MS, false},
};

struct probe {
    struct source *source;
    enum question question;
    struct answer answer; /* the last successful answer */
    uint64_t answered_ms; /* 0: never */
    bool has_failed;      /* the last attempt has failed */
    struct failure failure;
};

struct source {
    struct poller *poller;
    char *target;     /* owned; NULL: the slot is free */
    char *advertised; /* owned: the URL in the member list; NULL: it is not listed */
    char *former;     /* owned: its URL as a member that a restore left behind, or NULL */
    bool is_given;
    bool is_retired; /* its threads are ending */
    unsigned n_threads;
    uint64_t since_ms;
    struct probe probes[N_QUESTIONS];
};

struct poller {
    struct conn_options options;
    uint64_t timeout_ns;
    const char *command;     /* how a printed fix calls pintlectl (command_of) */
    const char *own_command; /* the same with the given endpoints */
    enum endpoint_form endpoint_form;
    bool is_on_host;
    struct answer recorded; /* the members in this host's record; its `list` is NULL without one */
    pthread_mutex_t lock;   /* guards all that follows */
    uint64_t watched_until_ms, usage_wanted_until_ms;
    uint64_t usage_due_ms;                     /* from then on, any one source may ask for Usage */
    struct source sources[POLLER_SOURCES_MAX]; /* the given ones first */
};

static uint64_t now_ms(void)
{
    return now_ns() / 1000000;
}

static bool is_answering(const struct probe *probe, uint64_t now)
{
    return probe->answered_ms != 0 && !probe->has_failed &&
           now - probe->answered_ms <= LIST_CURRENT_MS;
}

static bool is_only_former(const struct source *s)
{
    return s->former != NULL && !s->is_given;
}

/* ---- a probe's thread; it holds the lock except while it asks or sleeps ---- */

/* Whether `s` is the endpoint that represents its member. Several endpoints may lead to one member,
 * and only one of them gets the costly questions. That is the one which the page shows: the first
 * advertised endpoint that answers, or else the first that answers. */
static bool speaks_for_its_member(const struct poller *p, const struct source *s, uint64_t now)
{
    const struct probe *status = &s->probes[ASK_STATUS];
    for (const struct source *other = p->sources; other < p->sources + POLLER_SOURCES_MAX;
         other++) {
        bool is_alike = (other->advertised != NULL) == (s->advertised != NULL);
        if ((is_alike ? other < s : other->advertised != NULL) &&
            is_answering(&other->probes[ASK_STATUS], now) &&
            other->probes[ASK_STATUS].answer.status.member_id == status->answer.status.member_id) {
            return false;
        }
    }
    return is_answering(status, now);
}

/* Whether the probe should ask its question now. */
static bool may_ask_now(struct poller *p, const struct probe *probe, uint64_t now)
{
    /* A former member is not asked for its member list, which must never replace the cluster's. */
    if (is_only_former(probe->source)) {
        return probe->question == ASK_STATUS || probe->question == ASK_METRICS;
    }
    bool is_wanted = now < p->watched_until_ms ||
                     (probe->question == ASK_USAGE && now < p->usage_wanted_until_ms);
    if (questions[probe->question].is_costly &&
        (!is_wanted || !speaks_for_its_member(p, probe->source, now))) {
        return false;
    }
    if (probe->question == ASK_USAGE) {
        if (now < p->usage_due_ms) {
            return false;
        }
        /* Keep the other sources from asking too. If this call hangs, one of them asks later. */
        p->usage_due_ms = now + USAGE_EVERY_MS;
    }
    return true;
}

/* Whether asking again soon would get the same refusal. */
static bool is_refusal(const struct failure *f)
{
    return !f->context && f->code != CLIENT_CODE_UNAVAILABLE;
}

/* Returns the time before which the question is not asked again. */
static uint64_t ask(struct poller *p, struct probe *probe, struct asker *asker)
{
    struct answer answer = {0};
    struct failure failure = {0};
    uint64_t start = now_ms();
    pthread_mutex_unlock(&p->lock);
    bool is_answered = asker_ask(asker, probe->question, &answer, &failure);
    pthread_mutex_lock(&p->lock);
    uint64_t now = now_ms();
    probe->has_failed = !is_answered;
    probe->failure = failure;
    answer_deinit(is_answered ? &probe->answer : &answer);
    if (is_answered) {
        probe->answer = answer;
        probe->answered_ms = now;
    }
    if (probe->question == ASK_USAGE && is_answered) {
        uint64_t rest_ms = (now - start) * USAGE_REST_FACTOR;
        p->usage_due_ms = now + (rest_ms > USAGE_EVERY_MS ? rest_ms : USAGE_EVERY_MS);
    } else if (probe->question == ASK_USAGE && !failure.context) {
        p->usage_due_ms = now; /* another member may answer */
    }
    if (is_answered) {
        /* A rate needs two pages of metrics that are most of a period apart. The first request is
         * not aligned to the period, so the next multiple of it could come too soon. */
        return probe->question == ASK_METRICS ? start + questions[ASK_METRICS].period_ms * 3 / 4
                                              : now;
    }
    return now + (is_refusal(&failure)                   ? REFUSED_PAUSE_MS
                  : questions[probe->question].is_costly ? COSTLY_PAUSE_MS
                                                         : 0);
}

static void free_source(struct source *s)
{
    for (enum question q = 0; q < N_QUESTIONS; q++) {
        answer_deinit(&s->probes[q].answer);
    }
    free(s->target);
    free(s->advertised);
    free(s->former);
    *s = (struct source){0};
}

static void *run_probe(void *arg)
{
    struct probe *probe = arg;
    struct source *s = probe->source;
    struct poller *p = s->poller;
    struct asker *asker = NULL;
    bool was_former = false;
    unsigned period_ms = questions[probe->question].period_ms;
    uint64_t due_ms = 0;
    pthread_mutex_lock(&p->lock);
    while (!s->is_retired) {
        /* Anybody may have a former member's address by now, so it gets no password or token. */
        if (asker == NULL || was_former != is_only_former(s)) {
            struct conn_options options = p->options;
            was_former = is_only_former(s);
            options.user = was_former ? NULL : options.user;
            options.token = was_former ? NULL : options.token;
            asker_destroy(&asker);
            asker = asker_create(&options, s->target, p->timeout_ns);
        }
        if (now_ms() >= due_ms && may_ask_now(p, probe, now_ms())) {
            due_ms = ask(p, probe, asker);
        }
        pthread_mutex_unlock(&p->lock);
        sleep_ms(period_ms - (unsigned)(now_ms() % period_ms));
        pthread_mutex_lock(&p->lock);
    }
    pthread_mutex_unlock(&p->lock);
    asker_destroy(&asker);
    pthread_mutex_lock(&p->lock);
    if (--s->n_threads == 0) {
        free_source(s);
    }
    pthread_mutex_unlock(&p->lock);
    return NULL;
}

/* ---- sources; the lock is held ---- */

static bool is_live(const struct source *s)
{
    return s->target != NULL && !s->is_retired;
}

static void start_source(struct poller *p, struct source *s, const char *target)
{
    *s = (struct source){
        .poller = p, .target = xstrdup(target), .n_threads = N_QUESTIONS, .since_ms = now_ms()};
    for (enum question q = 0; q < N_QUESTIONS; q++) {
        s->probes[q] = (struct probe){.source = s, .question = q};
        pthread_t thread;
        if (pthread_create(&thread, NULL, run_probe, &s->probes[q]) != 0) {
            ctl_fail(EXIT_ERROR, "no thread for endpoint %s", target);
        }
        (void)pthread_detach(thread);
    }
}

/* The source of an endpoint, started if it is new; NULL if there is no room. It uses TLS if
 * its own scheme or the first given endpoint does, so that no password goes out in the clear. */
static struct source *source_of(struct poller *p, const char *endpoint)
{
    bool is_secure = str_starts(endpoint, "https:") || str_starts(endpoint, "unixs:");
    char *target = conn_target(is_secure ? endpoint : p->options.endpoints[0], endpoint,
                               p->options.client.secure);
    struct source *found = NULL;
    struct source *vacant = NULL;
    for (struct source *s = p->sources; s < p->sources + POLLER_SOURCES_MAX; s++) {
        if (is_live(s) && str_eq(s->target, target)) {
            found = s;
        } else if (s->target == NULL && vacant == NULL) {
            vacant = s;
        }
    }
    if (found == NULL && vacant != NULL) {
        start_source(p, vacant, target);
        found = vacant;
    }
    free(target);
    return found;
}

static bool has_newer_list(const struct source *s, const struct source *than, uint64_t now)
{
    const struct probe *list = &s->probes[ASK_MEMBERS];
    const struct probe *other = &than->probes[ASK_MEMBERS];
    if (!is_answering(list, now) || !is_answering(other, now)) {
        return is_answering(list, now) ||
               (!is_answering(other, now) && list->answered_ms > other->answered_ms);
    }
    return s->probes[ASK_STATUS].answer.status.applied_index >
           than->probes[ASK_STATUS].answer.status.applied_index;
}

/* Ranks a cluster, for when the endpoints belong to several. The one that most of the given
 * endpoints belong to wins, and then the one with more members. So a single member of another
 * cluster does not make all others look foreign, even if it is the first endpoint. */
static size_t weight_of(const struct poller *p, const struct answer *list)
{
    size_t n_given = 0;
    for (const struct source *s = p->sources; s < p->sources + POLLER_SOURCES_MAX; s++) {
        const struct probe *other = &s->probes[ASK_MEMBERS];
        n_given +=
            s->is_given && other->answered_ms != 0 && other->answer.cluster_id == list->cluster_id;
    }
    return n_given * (POLLER_MEMBERS_MAX + 1) + MIN(list->list->n_members, POLLER_MEMBERS_MAX);
}

/* A gRPC proxy lists itself and other proxies instead of the members, and gives them no ids. */
static bool lists_members(const struct answer *answer)
{
    const Etcdserverpb__MemberListResponse *list = answer->list;
    return list != NULL && list->n_members > 0 && list->members[0]->id != 0;
}

/* Whether an endpoint has answered as this member of the recorded cluster, and as a learner. An id
 * of 0 stands for any member. */
static bool is_recorded_learner(const struct poller *p, uint64_t id)
{
    bool is = false;
    for (const struct source *s = p->sources; s < p->sources + POLLER_SOURCES_MAX; s++) {
        const struct status_facts *status = &s->probes[ASK_STATUS].answer.status;
        is |= status->is_learner && status->cluster_id == p->recorded.cluster_id &&
              (id == 0 || status->member_id == id);
    }
    return is && p->recorded.list != NULL;
}

/* The newest member list of the cluster with the greatest weight. A learner refuses to list the
 * members, so if only learners answer, the list is the one in this host's record. */
static const struct answer *best_list(const struct poller *p)
{
    const struct source *best = NULL;
    uint64_t now = now_ms();
    for (const struct source *s = p->sources; s < p->sources + POLLER_SOURCES_MAX; s++) {
        const struct answer *list = &s->probes[ASK_MEMBERS].answer;
        if (!is_live(s) || !lists_members(list)) {
            continue;
        }
        const struct answer *held = best != NULL ? &best->probes[ASK_MEMBERS].answer : NULL;
        if (held == NULL ||
            (list->cluster_id == held->cluster_id ? has_newer_list(s, best, now)
                                                  : weight_of(p, list) > weight_of(p, held))) {
            best = s;
        }
    }
    return best != NULL                ? &best->probes[ASK_MEMBERS].answer
           : is_recorded_learner(p, 0) ? &p->recorded
                                       : NULL;
}

/* The members in the record of this host, in the form of an answer that is never freed. */
static struct answer read_recorded(struct arena *a)
{
    struct host_record record = {0};
    struct answer answer = {0};
    struct err_ctx ec = {{0}};
    if (host_record_load(a, host_record_default_dir(a), &record, &ec) != OK ||
        record.members == NULL) {
        return answer; /* local_host_find has warned of an unusable record */
    }
    answer.cluster_id = record.cluster_id;
    answer.list = xarena_calloc(a, 1, sizeof(*answer.list));
    answer.list->members = xarena_calloc(a, RECORD_MEMBERS_MAX, sizeof(Etcdserverpb__Member *));
    LINKED_EACH (known, record.members) {
        char **urls = xarena_calloc(a, 2, sizeof(*urls));
        urls[0] = text_field(known->peer_url);
        urls[1] = text_field(known->client_url);
        Etcdserverpb__Member *m = xarena_alloc(a, sizeof(*m));
        *m = (Etcdserverpb__Member){.id = known->id,
                                    .name = text_field(known->name),
                                    .n_peerurls = 1,
                                    .peerurls = &urls[0],
                                    .n_clienturls = urls[1][0] != '\0',
                                    .clienturls = &urls[1]};
        answer.list->members[answer.list->n_members++] = m;
        bytes_add(&answer.urls, urls[1], m->n_clienturls > 0 ? strlen(urls[1]) + 1 : 0);
    }
    return answer;
}

/* Returns the start of the pintlectl commands that `status` prints as fixes. They have to connect
 * as this run did. They inherit its environment variables, so only its flags are repeated.
 * Passwords are left out, and --user then prompts for one. */
static const char *command_of(const struct ctl *ctl)
{
    /* Ordinary users cannot read the packaged service's credentials, hence sudo. But sudo would drop
     * ETCDCTL_ENDPOINTS, and a user who has that set here is already in a shell of root. */
    bool needs_sudo = ctl->host.is_system && ctl->has_host_login &&
                      str_or(getenv("ETCDCTL_ENDPOINTS"), "")[0] == '\0';
    const char *command = needs_sudo ? "sudo pintlectl" : "pintlectl";
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_CACERT, OPT_CERT, OPT_KEY, OPT_USER)) {
        const char *text = *key == OPT_USER ? ctl->options.user : flag_text(&ctl->flags, *key);
        if (flag(&ctl->flags, *key)->given && text != NULL) {
            command = str_printf(ctl->arena, "%s --%s %s", command, (*key)->name,
                                 shell_word(ctl->arena, text));
        }
    }
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_INSECURE_SKIP_TLS_VERIFY, OPT_USE_HTTPS_PROXY)) {
        if (flag(&ctl->flags, *key)->given && flag_yes(&ctl->flags, *key)) {
            command = str_printf(ctl->arena, "%s --%s", command, (*key)->name);
        }
    }
    return command;
}

/* The start of a command that asks the same endpoints as this run. */
static const char *own_command_of(const struct poller *p, const struct ctl *ctl)
{
    struct arena *a = ctl->arena;
    bool names_endpoints =
        flag(&ctl->flags, OPT_ENDPOINTS)->given || flag(&ctl->flags, OPT_DISCOVERY_SRV)->given;
    const char *command = p->command;
    for (const struct source *s = p->sources;
         names_endpoints && s < p->sources + POLLER_SOURCES_MAX && s->is_given; s++) {
        command = str_printf(a, "%s%s%s", command, s == p->sources ? " --endpoints " : ",",
                             shell_word(a, s->target));
    }
    return command;
}

static void check_arguments(const struct ctl *ctl)
{
    const char *name = ctl->command->path;
    if (flag_number(&ctl->flags, OPT_COMMAND_TIMEOUT) <= 0) {
        ctl_fail(EXIT_BAD_ARGS, "--command-timeout must be above 0");
    }
    if (ctl->options.n_endpoints == 0 ||
        (ctl->options.n_endpoints > POLLER_GIVEN_MAX && !ctl->uses_host)) {
        ctl_fail(EXIT_BAD_ARGS, "%s needs 1 to %u endpoints", name, POLLER_GIVEN_MAX);
    }
}

struct poller *poller_start(const struct ctl *ctl)
{
    check_arguments(ctl);
    (void)signal(SIGPIPE, SIG_IGN); /* libcurl may write to a member that has gone */
    ASSERT(curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK);
    const struct conn_options *options = &ctl->options;
    struct poller *p = xcalloc(1, sizeof(*p));
    p->options = *options;
    p->timeout_ns = (uint64_t)flag_number(&ctl->flags, OPT_COMMAND_TIMEOUT);
    p->command = command_of(ctl);
    p->endpoint_form =
        str_or(getenv("ETCDCTL_ENDPOINTS"), "")[0] != '\0' ? FORM_VARIABLE : FORM_FLAG;
    p->recorded = ctl->host.endpoints != NULL ? read_recorded(ctl->arena) : p->recorded;
    p->is_on_host = ctl->uses_host;
    pthread_mutex_init(&p->lock, NULL);
    pthread_mutex_lock(&p->lock);
    for (size_t i = 0; i < MIN(options->n_endpoints, POLLER_GIVEN_MAX); i++) {
        source_of(p, options->endpoints[i])->is_given = true;
    }
    p->own_command = own_command_of(p, ctl);
    pthread_mutex_unlock(&p->lock);
    return p;
}

static bool has_member(const struct answer *list, uint64_t id)
{
    for (size_t i = 0; i < list->list->n_members; i++) {
        if (list->list->members[i]->id == id) {
            return true;
        }
    }
    return false;
}

/* Polls the former members, which a restore has left behind, and which the current members name in
 * their metrics. It is enough that one member names a URL. But a member whose last request for
 * metrics has failed is ignored, because its list may be out of date. */
static void follow_former(struct poller *p, const struct answer *list, const bool *is_listed)
{
    struct arena *a = xarena_create(0);
    for (struct source *s = p->sources; s < p->sources + POLLER_SOURCES_MAX; s++) {
        free(s->former);
        s->former = NULL;
    }
    for (const struct source *s = p->sources; s < p->sources + POLLER_SOURCES_MAX; s++) {
        const struct probe *probe = &s->probes[ASK_METRICS];
        if (!is_live(s) || probe->has_failed ||
            !has_member(list, probe->answer.metrics.member_id)) {
            continue;
        }
        STRINGS_EACH (url, str_split(a, probe->answer.metrics.former_urls, ' ')) {
            struct source *former = (*url)[0] != '\0' ? source_of(p, *url) : NULL;
            if (former != NULL && former->former == NULL && !is_listed[former - p->sources]) {
                former->former = xstrdup(*url);
            }
        }
    }
    arena_destroy(&a);
}

static void follow_list(struct poller *p)
{
    const struct answer *list = best_list(p);
    if (list == NULL) {
        return;
    }
    const struct slice urls = bytes_slice(&list->urls);
    bool is_listed[POLLER_SOURCES_MAX] = {0};
    for (size_t at = 0; at < urls.len;) {
        const char *url = (const char *)urls.data + at;
        at += strlen(url) + 1;
        struct source *s = source_of(p, url);
        if (s != NULL) {
            is_listed[s - p->sources] = true;
            free(s->advertised);
            s->advertised = xstrdup(url);
        }
    }
    follow_former(p, list, is_listed);
    for (size_t i = 0; i < POLLER_SOURCES_MAX; i++) {
        struct source *s = &p->sources[i];
        if (is_live(s) && !is_listed[i]) {
            s->is_retired = !s->is_given && s->former == NULL;
            free(s->advertised);
            s->advertised = NULL;
        }
    }
}

void poller_follow_members(struct poller *p)
{
    pthread_mutex_lock(&p->lock);
    follow_list(p);
    pthread_mutex_unlock(&p->lock);
}

/* ---- facts ---- */

static struct asking asking_of(struct arena *a, const struct probe *probe)
{
    const struct failure *f = &probe->failure;
    enum asking_failure failure = is_refusal(f) ? ASKING_REFUSED : ASKING_UNAVAILABLE;
    failure = f->context || f->code == CLIENT_CODE_DEADLINE ? ASKING_TIMED_OUT : failure;
    failure = f->handshake ? ASKING_UNTRUSTED : failure;
    return probe->has_failed ? (struct asking){probe->answered_ms, failure, str_copy(a, f->text)}
                             : (struct asking){probe->answered_ms, ASKING_OK, ""};
}

static struct listed_member listed_of(struct arena *a, const Etcdserverpb__Member *m)
{
    const char **urls = xarena_calloc(a, m->n_clienturls + 1, sizeof(*urls));
    for (size_t i = 0; i < m->n_clienturls; i++) {
        urls[i] = str_copy(a, m->clienturls[i]);
    }
    return (struct listed_member){.id = m->id,
                                  .name = str_copy(a, m->name),
                                  .peer_url = m->n_peerurls > 0 ? str_copy(a, m->peerurls[0]) : "",
                                  .client_urls = urls,
                                  .is_learner = m->islearner};
}

struct store_view poller_view(struct poller *p, struct arena *a, uint64_t patience_ms)
{
    struct store_facts *facts = xarena_alloc(a, sizeof(*facts));
    struct endpoint_facts *endpoints = xarena_alloc(a, POLLER_SOURCES_MAX * sizeof(*endpoints));
    struct listed_member *members = xarena_alloc(a, POLLER_MEMBERS_MAX * sizeof(*members));
    pthread_mutex_lock(&p->lock);
    /* Update the sources without releasing the lock in between, so that every endpoint in the
     * member list is also among the polled ones. */
    follow_list(p);
    *facts = (struct store_facts){.now_ms = now_ms(),
                                  .wall_s = (int64_t)(clock_wall_ns(clock_real()) / 1000000000),
                                  .patience_ms = patience_ms,
                                  .endpoints = endpoints,
                                  .members = members,
                                  .command = p->command,
                                  .endpoint_form = p->endpoint_form,
                                  .is_on_host = p->is_on_host};
    const struct answer *list = best_list(p);
    if (list != NULL) {
        facts->cluster_id = list->cluster_id;
        facts->n_members = MIN(list->list->n_members, POLLER_MEMBERS_MAX);
        for (size_t i = 0; i < facts->n_members; i++) {
            members[i] = listed_of(a, list->list->members[i]);
            members[i].is_learner |= list == &p->recorded && is_recorded_learner(p, members[i].id);
        }
    }
    for (const struct source *s = p->sources; s < p->sources + POLLER_SOURCES_MAX; s++) {
        if (is_live(s)) {
            endpoints[facts->n_endpoints++] =
                (struct endpoint_facts){.target = str_copy(a, s->target),
                                        .advertised = str_copy(a, str_or(s->advertised, "")),
                                        .since_ms = s->since_ms,
                                        .former = s->former != NULL ? str_copy(a, s->former) : NULL,
                                        .is_only_former = is_only_former(s),
                                        .for_status = asking_of(a, &s->probes[ASK_STATUS]),
                                        .for_list = asking_of(a, &s->probes[ASK_MEMBERS]),
                                        .for_metrics = asking_of(a, &s->probes[ASK_METRICS]),
                                        .for_clients = asking_of(a, &s->probes[ASK_CLIENTS]),
                                        .for_usage = asking_of(a, &s->probes[ASK_USAGE]),
                                        .usage = s->probes[ASK_USAGE].answer.usage,
                                        .status = s->probes[ASK_STATUS].answer.status,
                                        .metrics = s->probes[ASK_METRICS].answer.metrics,
                                        .clients = s->probes[ASK_CLIENTS].answer.clients};
        }
    }
    const struct store_view view = store_view_of(a, facts);
    p->usage_wanted_until_ms = view.wants_usage ? facts->now_ms + WATCHED_MS : 0;
    pthread_mutex_unlock(&p->lock);
    return view;
}

/* ---- JSON; the lock is held ---- */

static void add_answer(struct bytes *out, const struct answer *answer)
{
    if (answer != NULL && answer->json.len > 0) {
        bytes_add(out, answer->json.data, answer->json.len);
    } else {
        bytes_add_str(out, "null");
    }
}

static void add_probe(struct bytes *out, const struct probe *probe)
{
    bytes_printf(out, ",\"%s\":{\"answered_ms\":%" PRIu64 ",\"answer\":",
                 questions[probe->question].name, probe->answered_ms);
    add_answer(out, probe->question != ASK_MEMBERS ? &probe->answer : NULL);
    if (probe->has_failed) {
        bytes_printf(
            out, ",\"failure\":{\"code\":\"%s\",\"text\":", failure_code_name(probe->failure.code));
        quote_json(out, slice_str(probe->failure.text));
        bytes_add_str(out, "}");
    }
    bytes_add_str(out, "}");
}

static void add_source(struct bytes *out, const struct source *s)
{
    bytes_add_str(out, "{\"target\":");
    quote_json(out, slice_str(s->target));
    bytes_add_str(out, ",\"advertised\":");
    quote_json(out, slice_str(str_or(s->advertised, "")));
    bytes_printf(out, ",\"is_given\":%s,\"since_ms\":%" PRIu64, yes_no(s->is_given), s->since_ms);
    for (enum question q = 0; q < ASK_CLIENTS; q++) { /* the page does not use ASK_CLIENTS */
        add_probe(out, &s->probes[q]);
    }
    bytes_add_str(out, "}");
}

void poller_json(struct poller *p, struct bytes *out)
{
    pthread_mutex_lock(&p->lock);
    uint64_t now = now_ms();
    p->watched_until_ms = now + WATCHED_MS;
    bytes_printf(out, "\"now_ms\":%" PRIu64 ",\"command\":", now);
    quote_json(out, slice_str(p->own_command));
    bytes_add_str(out, ",\"list\":");
    add_answer(out, best_list(p));
    bytes_add_str(out, ",\"sources\":[");
    const char *separator = "";
    for (const struct source *s = p->sources; s < p->sources + POLLER_SOURCES_MAX; s++) {
        if (is_live(s)) {
            bytes_add_str(out, separator);
            add_source(out, s);
            separator = ",";
        }
    }
    bytes_add_str(out, "]");
    pthread_mutex_unlock(&p->lock);
}
