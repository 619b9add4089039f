/* rig.c - see rig.h. */
#include "tests/raft/member/rig.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/wire.h"
#include "engine/auth.h"

enum { START_MS = 1000000, TURNS_MAX = 10000, OVERDUE_MS = 20000, REQUEST_HEADER = 100 };

/* --- the peers --- */

static size_t place_of(uint64_t id)
{
    size_t i = (id - MEMBER) / (OTHER_MEMBER - MEMBER);
    assert_true(i < RIG_PEERS);
    return i;
}

static struct rig_peer *peer_of(void *rig, uint64_t id)
{
    return &((struct rig *)rig)->peers[place_of(id)];
}

struct raft_message *rig_message(struct rig *r, size_t i, enum raft_message_type type,
                                 size_t n_entries)
{
    struct raft_message *m = raft_message_create(type, n_entries);
    m->from = MEMBER_ID(i);
    m->to = r->f.member_id;
    m->term = rig_raft(r).hard_state.term;
    m->stamp = r->peers[i].stamp;
    return m;
}

static void post(struct rig *r, struct raft_message *m)
{
    r->has_news = true;
    member_receive(r->m, m);
}

static struct raft_message *from_leader(struct rig *r, enum raft_message_type type, size_t n)
{
    struct raft_message *m = rig_message(r, (size_t)(r->leader - r->peers), type, n);
    m->term = r->term;
    return m;
}

static void post_entry(struct rig *r, enum raft_entry_type type, struct buf *data)
{
    struct raft_message *m = from_leader(r, RAFT_MSG_APP, 1);
    m->index = r->last_index++;
    m->log_term = r->last_term;
    m->commit = r->last_index;
    m->entries[0] = (struct raft_entry){r->last_index, r->term, type, data};
    r->last_term = r->term;
    post(r, m);
}

static void post_heartbeat(struct rig *r)
{
    struct raft_message *m = from_leader(r, RAFT_MSG_HEARTBEAT, 0);
    m->report = r->leader->report;
    m->report.applied = m->report.applied > r->last_index ? m->report.applied : r->last_index;
    post(r, m);
}

static void answer_as_leader(struct rig *r, const struct raft_message *m)
{
    for (size_t i = 0; m->type == RAFT_MSG_PROP && i < m->n_entries; i++) {
        post_entry(r, m->entries[i].type, buf_ref(m->entries[i].data));
    }
    if (m->type == RAFT_MSG_READ_INDEX) {
        struct raft_message *answer = from_leader(r, RAFT_MSG_READ_INDEX_RESP, 1);
        answer->index = r->last_index;
        answer->entries[0].data = buf_ref(m->entries[0].data);
        post(r, answer);
    }
}

/* The number of each answer's type follows that of its question. */
static void answer_as_follower(struct rig *r, const struct rig_peer *p,
                               const struct raft_message *m)
{
    bool votes = p->grants_votes && !raft_is_position(m) &&
                 (m->type == RAFT_MSG_PRE_VOTE || m->type == RAFT_MSG_VOTE);
    if (!votes && m->type != RAFT_MSG_HEARTBEAT && m->type != RAFT_MSG_APP) {
        return;
    }
    struct raft_message *answer = rig_message(r, place_of(m->to), m->type + 1, 0);
    answer->term = m->term;
    if (m->type == RAFT_MSG_APP) {
        answer->index = m->index + m->n_entries;
    } else if (m->type == RAFT_MSG_HEARTBEAT) {
        answer->report = p->report;
        answer->vote = p->troubles;
        answer->context_len = m->context_len;
        memcpy(answer->context, m->context, m->context_len);
    }
    post(r, answer);
}

static void on_send(void *arg, struct raft_message *const *messages, size_t n)
{
    struct rig *r = arg;
    for (size_t i = 0; i < n; i++) {
        struct raft_message *m = messages[i];
        struct rig_peer *p = peer_of(r, m->to);
        assert_true(m->from != RAFT_NONE && m->to != r->f.member_id);
        raft_message_destroy(&p->last[m->type]);
        p->last[m->type] = m;
        p->n_got[m->type]++;
        if (p->silent || (p->stuck && m->type != RAFT_MSG_HEARTBEAT)) {
            continue;
        }
        if (p == r->leader) {
            answer_as_leader(r, m);
        } else {
            answer_as_follower(r, p, m);
        }
    }
}

/* --- links, log and store --- */

static void on_members_changed(void *arg)
{
    ((struct rig *)arg)->calls.n_members_changed++;
}

static uint64_t active_since_ms(void *arg, uint64_t id)
{
    return peer_of(arg, id)->linked_since_ms;
}

static void ask_versions(void *arg)
{
    struct rig *r = arg;
    r->calls.n_versions++;
    if (r->version != NULL) {
        r->has_news = true;
        member_versions(r->m, r->version, !r->version_is_partial);
    }
}

static enum peer_proposals proposals(void *arg, uint64_t id)
{
    return peer_of(arg, id)->proposals;
}

static void check_link(void *arg, uint64_t id)
{
    struct rig *r = arg;
    struct rig_peer *p = peer_of(r, id);
    p->n_checks++;
    if (!p->holds_checks) {
        r->has_news = true;
        member_link_news(r->m, id, p->check);
    }
}

static void on_leader_changed(void *arg, uint64_t leader)
{
    struct rig *r = arg;
    assert_int_equal(leader, atomic_load(&r->m->leader));
    r->calls.n_leader_changed++;
}

static void on_submit(void *arg, struct wal_request *request)
{
    bytes_add(&((struct rig *)arg)->requests, &request, sizeof(request));
}

static void on_release(void *arg, uint64_t index)
{
    struct rig *r = arg;
    r->calls.n_releases++;
    r->calls.released = index;
}

static void sync_log(struct rig *r)
{
    struct wal_request **all = (void *)r->requests.data;
    size_t n = r->requests.len / sizeof(*all);
    for (size_t i = 0; i < n; i++) {
        struct wal_request *q = all[i];
        const struct wal_batch batch = {q->has_hard_state, q->hard_state, q->restart_at,
                                        q->entries,        q->n_entries,  NULL};
        assert_int_equal(wal_append(r->wal, &batch, &q->last, NULL), OK);
        r->synced = q->has_hard_state ? q->hard_state : r->synced;
        q->node.next = i + 1 < n ? &all[i + 1]->node : NULL;
    }
    member_log_done(r->m, all[0], all[n - 1], n);
    r->requests.len = 0;
    r->has_news = true;
}

static void on_kick(void *arg, bool urgent)
{
    struct rig *r = arg;
    r->calls.n_kicks++;
    r->calls.n_urgent_kicks += urgent;
}

static void on_request(void *arg, struct member_op *op)
{
    ((struct rig *)arg)->store_op = op;
}

static void on_retry(void *arg)
{
    ((struct rig *)arg)->calls.n_retries++;
}

static void on_errand(void *arg, enum errand errand)
{
    (void)errand;
    ((struct rig *)arg)->calls.n_errands++;
}

static void on_restored(void *fixture, int64_t revision)
{
    CONTAINER_OF((struct fixture *)fixture, struct rig, f)->calls.restored = revision;
}

static struct backend_stats store_stats(struct backend *b)
{
    struct rig *r = CONTAINER_OF(b, struct rig, f.store.base);
    return r->sizes.file_bytes != 0 ? r->sizes : r->f.store.inner->ops->stats(r->f.store.inner);
}

/* --- life --- */

static void configure(struct fixture *f, struct member_config *cfg)
{
    struct rig *r = CONTAINER_OF(f, struct rig, f);
    repairs_destroy(&r->repairs);
    cfg->repairs = r->repairs = repairs_create(r->log, f->metrics);
    cfg->log = r->log;
    cfg->self_heal = r->self_heal;
    cfg->joining = r->joining;
    cfg->compaction_pause_ms = r->compaction_pause_ms;
    cfg->max_learners = r->max_learners;
    cfg->memory_bytes = r->memory_bytes;
    cfg->has_peers = r->has_peers;
    cfg->doubt_if_empty = r->doubt_if_empty;
    cfg->has_run = r->has_run;
    cfg->catch_up_entries = r->catch_up_entries;
    cfg->own_peer_urls = cfg->initial[place_of(f->member_id)].peer_urls;
}

struct rig *rig_create(void **state, size_t n_founders)
{
    (void)rig_destroy(state);
    struct rig *r = *state = xcalloc(1, sizeof(*r));
    struct fixture *f = &r->f;
    fixture_init(f);
    r->disk_ops = f->disk->ops;
    atomic_store(&f->clock_frozen_ns, START_MS * UINT64_C(1000000));
    f->clock.wall_ns = f->clock.monotonic_ns; /* raft's seed comes from the wall clock */
    f->n_initial = n_founders;
    f->heartbeat_ms = TICK;
    f->election_ms = ELECTION;
    f->transport = &r->transport;
    f->place = &r->place;
    f->configure = configure;
    f->port.restored = on_restored;
    ((struct backend_ops *)(uintptr_t)f->store.base.ops)->stats = store_stats;
    r->transport = (struct member_transport){
        on_send,   on_members_changed, active_since_ms,   ask_versions, r,
        proposals, check_link,         on_leader_changed, NULL,         NULL};
    r->snapshots = backend_mem_disk_create();
    r->place = store_place_mem(r->snapshots);
    r->log_fd = memfd_create("log", MFD_CLOEXEC);
    assert_true(r->log_fd >= 0);
    r->log = log_create(r->log_fd, LOG_DEBUG, LOG_JSON, &f->clock);
    r->self_heal = true;
    r->catch_up_entries = 5000;
    r->version = "3.7.1";
    for (size_t i = 0; i < RIG_PEERS; i++) {
        r->peers[i] = (struct rig_peer){
            .report = {.flags = REPORT_PRESENT, .offers = OFFER_PRESENT, .priority = 1},
            .linked_since_ms = 1,
            .check = LINK_NEWS_CHECK_WHOLE,
            .proposals = PEER_PROPOSALS_RESENT};
    }
    return r;
}

int rig_destroy(void **state)
{
    struct rig *r = *state;
    if (r == NULL) {
        return 0;
    }
    *state = NULL;
    rig_close(r);
    rig_forget(r);
    struct ask **asks = (void *)r->asks.data;
    for (size_t i = 0; i < r->asks.len / sizeof(*asks); i++) {
        ask_release(asks[i]);
        free(asks[i]);
    }
    r->f.disk->ops = r->disk_ops;
    fixture_deinit(&r->f);
    backend_mem_disk_destroy(&r->snapshots);
    repairs_destroy(&r->repairs);
    log_destroy(&r->log);
    (void)close(r->log_fd);
    bytes_deinit(&r->asks);
    bytes_deinit(&r->requests);
    bytes_deinit(&r->lines);
    free(r);
    return 0;
}

enum err rig_try_open(struct rig *r, struct err_ctx *ec)
{
    enum err e = fixture_try_open(&r->f, ec);
    if (e == OK) {
        r->m = r->f.m;
        r->wal = member_take_wal(r->m);
        member_connect(r->m, &(struct member_log){on_submit, on_release, r},
                       &(struct member_store){on_kick, on_request, on_retry, r});
        member_connect_errands(r->m, &(struct member_errands){on_errand, r});
    }
    return e;
}

void rig_open(struct rig *r)
{
    struct err_ctx ec = {{0}};
    if (rig_try_open(r, &ec) != OK) {
        fail_msg("open: %s", ec.text);
    }
    rig_settle(r);
}

void rig_close(struct rig *r)
{
    if (r->m != NULL) {
        member_last_turn(r->m);
        wal_close(&r->wal);
        fixture_close(&r->f);
        fixture_advance(&r->f, TICK); /* so that request ids differ after a restart */
    }
    r->m = NULL;
    r->leader = NULL;
    r->requests.len = 0;
}

static void grant_votes(struct rig *r, bool yes)
{
    for (size_t i = 0; i < RIG_PEERS; i++) {
        r->peers[i].grants_votes = yes;
    }
}

void rig_elect(struct rig *r)
{
    r->leader = NULL;
    grant_votes(r, true);
    for (size_t i = 0; i < RIG_PEERS; i++) {
        raft_report_gone(r->m->raft, MEMBER_ID(i)); /* the peers give no positions */
    }
    raft_campaign(r->m->raft);
    rig_settle(r);
    grant_votes(r, false);
    assert_true(member_status(r->m).is_leader);
}

void rig_follow(struct rig *r, size_t i)
{
    const struct raft_status own = rig_raft(r);
    r->leader = &r->peers[i];
    r->term = own.hard_state.term + 1;
    r->last_index = own.last_index;
    r->last_term = own.last_term;
    rig_append(r, RAFT_ENTRY_NORMAL, NULL);
}

static struct rig *warm_up(struct rig *r)
{
    assert_true(r->f.ready);
    rig_run(r, 10 * ELECTION);
    rig_forget(r);
    return r;
}

struct rig *rig_leader(void **state, size_t n_founders)
{
    struct rig *r = rig_create(state, n_founders);
    rig_open(r);
    rig_elect(r);
    return warm_up(r);
}

struct rig *rig_follower(void **state, size_t n_founders)
{
    struct rig *r = rig_create(state, n_founders);
    rig_open(r);
    rig_follow(r, 1);
    assert_answer(rig_request(r, (struct request){REQUEST_VERSION, .texts = {"3.7.0"}}), OK);
    return warm_up(r);
}

/* --- time --- */

uint64_t rig_now(struct rig *r)
{
    return clock_now_ms(&r->f.clock);
}

void rig_settle(struct rig *r)
{
    for (unsigned i = 0; i < TURNS_MAX; i++) {
        r->has_news = false;
        bool busy = member_turn(r->m);
        if (!r->log_hangs && r->requests.len > 0) {
            sync_log(r);
        }
        if ((!busy && !r->has_news) || (r->stops_at_pause && r->m->work.job.is_paused)) {
            return;
        }
    }
    fail_msg("the member never becomes idle");
}

void rig_jump(struct rig *r, uint64_t ms)
{
    fixture_advance(&r->f, ms);
    if (r->leader != NULL && !r->leader->silent && rig_now(r) >= r->m->tick_at_ms) {
        post_heartbeat(r);
    }
    rig_settle(r);
}

static void step(struct rig *r, uint64_t until_ms)
{
    uint64_t wake_ms = member_wake_at_ms(r->m);
    assert_true(wake_ms > rig_now(r));
    rig_jump(r, (wake_ms < until_ms ? wake_ms : until_ms) - rig_now(r));
}

void rig_run(struct rig *r, uint64_t ms)
{
    for (uint64_t until_ms = rig_now(r) + ms; rig_now(r) < until_ms;) {
        step(r, until_ms);
    }
}

bool rig_approach(struct rig *r, uint64_t due_ms)
{
    uint64_t now_ms = rig_now(r);
    step(r, now_ms + 1 < due_ms ? due_ms - 1 : now_ms <= due_ms ? now_ms + 1 : UINT64_MAX);
    return now_ms < due_ms + OVERDUE_MS;
}

/* --- events --- */

void rig_deliver(struct rig *r, struct raft_message *message)
{
    post(r, message);
    rig_settle(r);
}

void rig_link(struct rig *r, size_t i, enum link_news news)
{
    member_link_news(r->m, MEMBER_ID(i), news);
    rig_settle(r);
}

void rig_append(struct rig *r, enum raft_entry_type type, struct buf *data)
{
    post_entry(r, type, data);
    rig_settle(r);
}

void rig_flush(struct rig *r)
{
    for (bool more = true; more;) {
        assert_int_equal(member_store_flush(r->m, false, &more), OK);
        rig_settle(r);
    }
}

void rig_serve(struct rig *r)
{
    assert_non_null(r->store_op);
    member_store_serve(r->m, r->store_op, OK);
    r->store_op = NULL;
    rig_settle(r);
}

struct member_op rig_snapshot_op(struct rig *r, uint64_t index, uint64_t term)
{
    struct member_op op = {.kind = MEMBER_INSTALL, .message = rig_message(r, 1, RAFT_MSG_SNAP, 0)};
    op.message->term = term > op.message->term ? term : op.message->term;
    op.message->snapshot = xalloc(sizeof(struct raft_snapshot));
    *op.message->snapshot = (struct raft_snapshot){index, term, *raft_conf(r->m->raft), NULL};
    struct bytes file = {0};
    (void)snapshot_take(r->m, &file);
    assert_int_equal(snapshot_stage(r->m, &file, &op), OK);
    bytes_deinit(&file);
    return op;
}

struct ask *rig_snapshot(struct rig *r, uint64_t index, uint64_t term)
{
    struct member_op op = rig_snapshot_op(r, index, term);
    if (index > r->last_index) {
        r->last_index = index;
        r->term = r->last_term = term;
    }
    return rig_ask(r, op);
}

struct ask *rig_ask(struct rig *r, struct member_op op)
{
    struct ask *a = xcalloc(1, sizeof(*a));
    bytes_add(&r->asks, &a, sizeof(a));
    a->op = op;
    enum err e = ask_submit(&r->f, a);
    if (e != OK) {
        buf_unref(&a->op.data);
        a->op.err = e;
        a->answered = true;
    }
    rig_settle(r);
    return a;
}

struct member_op rig_proposal(struct rig *r, struct proposal p)
{
    uint64_t id = member_next_request_id(r->m);
    return (struct member_op){
        .kind = MEMBER_PROPOSE, .request_id = id, .data = proposal_encode(&p, id)};
}

struct ask *rig_propose(struct rig *r, struct proposal p)
{
    return rig_ask(r, rig_proposal(r, p));
}

struct ask *rig_put(struct rig *r, size_t value_bytes)
{
    uint8_t *value = xcalloc(1, value_bytes + 1);
    struct ask *a = rig_propose(r, (struct proposal){.key = "k", .value = {value, value_bytes}});
    free(value);
    return a;
}

struct ask *rig_read(struct rig *r)
{
    return rig_ask(r, (struct member_op){.kind = MEMBER_READ_INDEX});
}

struct ask *rig_request(struct rig *r, struct request request)
{
    struct member_op op = {.kind = MEMBER_PROPOSE, .request_id = member_next_request_id(r->m)};
    struct bytes part = {0};
    struct bytes whole = {0};
    wire_add_uint(&part, 1, op.request_id);
    wire_add_bytes(&part, 2, slice_str("root"));
    wire_add_uint(&part, 3, auth_revision(engine_auth(r->m->engine)));
    wire_add_message(&whole, REQUEST_HEADER, bytes_slice(&part));
    part.len = 0;
    for (uint32_t i = 0; i < ARRAY_LEN(request.texts); i++) {
        wire_add_bytes(&part, i + 1, slice_str(request.texts[i] != NULL ? request.texts[i] : ""));
        wire_add_uint(&part, i + 1, request.numbers[i]);
    }
    wire_add_message(&whole, request.field, bytes_slice(&part));
    op.data = buf_copy(bytes_slice(&whole));
    bytes_deinit(&part);
    bytes_deinit(&whole);
    return rig_ask(r, op);
}

struct ask *rig_alarm(struct rig *r, uint64_t action, uint64_t id, uint64_t type)
{
    return rig_request(r, (struct request){REQUEST_ALARM, .numbers = {action, id, type}});
}

struct ask *rig_change(struct rig *r, enum member_change_kind kind, size_t i)
{
    static const char *const urls[RIG_PEERS][3] = {{"http://a:1"},
                                                   {"http://b:1"},
                                                   {"http://c:1"},
                                                   {"http://d:1", "http://d:2"},
                                                   {"http://e:1"}};
    static struct member_change changes[MEMBER_PROMOTE + 1][RIG_PEERS]; /* they outlive the ops */
    changes[kind][i] = (struct member_change){kind, MEMBER_ID(i), urls[i], false};
    return rig_ask(r, (struct member_op){.kind = MEMBER_CHANGE, .change = &changes[kind][i]});
}

void rig_publish(struct rig *r, size_t i)
{
    const struct request attributes = {1301, {NULL, "\n\1p\22\12http://p:1"}, {MEMBER_ID(i)}};
    assert_answer(rig_request(r, attributes), OK);
}

/* --- records --- */

void rig_forget(struct rig *r)
{
    r->log_offset = lseek(r->log_fd, 0, SEEK_END);
    r->lines.len = 0;
    r->calls = (struct rig_calls){0};
    for (struct rig_peer *p = r->peers; p < r->peers + RIG_PEERS; p++) {
        p->n_checks = 0;
        for (size_t type = 0; type < RIG_MESSAGE_TYPES; type++) {
            p->n_got[type] = 0;
            raft_message_destroy(&p->last[type]);
        }
    }
}

struct raft_status rig_raft(struct rig *r)
{
    struct raft_status status;
    raft_status(r->m->raft, &status);
    return status;
}

struct raft_peer rig_progress(struct rig *r, size_t i)
{
    struct raft_peer peers[RIG_PEERS];
    assert_true(i < raft_peers(r->m->raft, peers, RIG_PEERS));
    return peers[i];
}

const char *rig_answer(const struct ask *a)
{
    return a->answered ? err_text(a->op.err) : "waiting";
}

/* Removes the quotes from byte `from` on, and returns the whole as a string. */
static const char *unquote(struct bytes *text, size_t from)
{
    size_t n = from;
    for (size_t i = from; i < text->len; i++) {
        text->data[n] = text->data[i];
        n += text->data[i] != '"';
    }
    text->len = n;
    *bytes_reserve(text, 1) = '\0';
    return (const char *)text->data;
}

unsigned rig_logged(struct rig *r, const char *text)
{
    size_t known = r->lines.len;
    for (ssize_t n = 1; n > 0; r->log_offset += n) {
        n = pread(r->log_fd, bytes_reserve(&r->lines, 4096), 4096, r->log_offset);
        assert_true(n >= 0);
        r->lines.len += (size_t)n;
    }
    unsigned n = 0;
    for (const char *at = unquote(&r->lines, known); (at = strstr(at, text)) != NULL; at++) {
        n++;
    }
    return n;
}

bool rig_logged_once(struct rig *r, const char *text)
{
    unsigned n = rig_logged(r, text);
    if (n != 1) {
        (void)fprintf(stderr, "%s\"%s\" occurs %u times\n", (const char *)r->lines.data, text, n);
    }
    return n == 1;
}

int64_t rig_metric(struct rig *r, const char *series)
{
    struct bytes text = {0};
    metrics_render(r->f.metrics, &text);
    char *start = xasprintf("\n%s ", series);
    const char *line = strstr(unquote(&text, 0), start);
    int64_t value = line == NULL ? -1 : (int64_t)strtod(line + strlen(start), NULL);
    free(start);
    bytes_deinit(&text);
    return value;
}

bool rig_repair_is(struct rig *r, enum repair_subject subject, const char *step)
{
    char status[REPAIR_TEXT_BYTES];
    if (!repair_status(r->repairs, subject, status)) {
        return step == NULL;
    }
    return step != NULL && strncmp(strchr(status, '(') + 1, step, strlen(step)) == 0;
}
