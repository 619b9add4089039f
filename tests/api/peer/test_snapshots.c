/* Databases from one member to another: delivered whole, or refused without a trace. */
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "api/peer/internal.h"
#include "api/peer/packed.h"
#include "base/assert.h"
#include "base/mem.h"
#include "raft/peer/frame.h"
#include "tests/api/peer/world.h"

#define MIB (1024u * 1024u)

static void order_snapshot(struct world *w)
{
    send_one(&w->nodes[0], message(w, 0, 1, RAFT_MSG_SNAP, 0, 0));
}

static struct world *open_pair(uint64_t bytes)
{
    struct world *w = world_prepare(3); /* the third never comes */
    for (unsigned i = 0; i < 2; i++) {
        w->nodes[i].m.db_bytes = bytes;
        node_up(w, i);
    }
    wait_active(w, 0, 1);
    return w;
}

/* A function that runs on a node's loop, while the test waits. */
struct visit {
    struct loop_item item;
    struct node *n;
    void (*run)(struct node *n, uint64_t arg);
    uint64_t arg;
    sem_t done;
};

static void visit_run(struct loop *l, struct loop_item *item)
{
    (void)l;
    struct visit *v = CONTAINER_OF(item, struct visit, item);
    v->run(v->n, v->arg);
    (void)sem_post(&v->done);
}

static void visit(struct node *n, void (*run)(struct node *n, uint64_t arg), uint64_t arg)
{
    struct visit v = {.item.run = visit_run, .n = n, .run = run, .arg = arg};
    assert_int_equal(sem_init(&v.done, 0, 0), 0);
    loop_post(n->loop, &v.item);
    while (sem_wait(&v.done) != 0) {
    }
    (void)sem_destroy(&v.done);
}

static void set_level(struct node *n, uint64_t level)
{
    transport_set_extras(n->t, 0xa1, (unsigned)level);
}

/* The sender takes the receiver for a member of the extras level that the test's state names. */
static struct world *open_pair_of(void **state, uint64_t bytes)
{
    struct world *w = open_pair(bytes);
    wait_streams(w, 0, 1);
    visit(&w->nodes[0], set_level, *(const unsigned *)*state);
    return w;
}

static bool takes_pairs(void **state)
{
    return *(const unsigned *)*state >= PEER_EXTRAS_LARGE_STORES;
}

/* The spool is removed behind the answer. */
static void assert_clean(struct world *w)
{
    node_down(w, 1);
    assert_int_equal(spool_files(&w->nodes[1]), 0);
    world_close(w);
}

static void test_delivered(void **state)
{
    static const uint64_t sizes[] = {1, 4096, 512 * 1024, 512 * 1024 + 1, 37 * MIB + 5};
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        struct world *w = open_pair_of(state, sizes[i]);
        struct member *to = &w->nodes[1].m;
        order_snapshot(w);
        wait_news(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_DELIVERED, 1);
        assert_int_equal(to->n_installed, 1);
        assert_int_equal(to->n_syncs, takes_pairs(state) ? sizes[i] / SPOOL_SYNC_BYTES + 1 : 0);
        assert_int_equal(w->nodes[0].m.sends_stored, *(const unsigned *)*state >= PEER_EXTRAS_STORED_RECORDS);
        assert_int_equal(w->nodes[0].m.n_flushes, 1);
        const struct raft_snapshot *s = to->installed->snapshot;
        assert_int_equal(s->index, 77);
        assert_int_equal(s->term, 5);
        assert_int_equal(s->conf.voters.n, 2);
        assert_int_equal(s->conf.voters.id[1], 0xa1);
        assert_int_equal(s->conf.learners.n, 1);
        assert_int_equal(to->installed->from, 0xa0);
        assert_true(s->data->len > 500 && memcmp(s->data->data, "{\"Root\":{\"Path\":\"/\",", 20) == 0);
        assert_int_equal(news_count(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_FAILED), 0);
        assert_clean(w);
    }
}

static void test_somebody_left_meanwhile(void **state)
{
    (void)state;
    struct world *w = open_pair(MIB);
    set_members(&w->nodes[0], 2, false, true);
    order_snapshot(w);
    wait_news(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_FAILED, 1);
    assert_int_equal(w->nodes[1].m.n_staged, 0);
    assert_clean(w);
}

/* etcd refuses the entry that promotes a learner whom its v2 store calls a voter. */
static void test_somebody_was_promoted_meanwhile(void **state)
{
    (void)state;
    struct world *w = open_pair(1); /* the third is a voter now, and a learner in the database */
    order_snapshot(w);
    wait_news(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_DELIVERED, 1);
    const struct buf *json = w->nodes[1].m.installed->snapshot->data;
    assert_non_null(memmem(json->data, json->len, "isLearner", strlen("isLearner")));
    assert_clean(w);
}

static void test_altered_on_the_way(void **state)
{
    struct world *w = open_pair_of(state, 3 * MIB);
    w->nodes[0].m.db_damage = 2 * MIB + 17;
    order_snapshot(w);
    wait_news(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_FAILED, 1);
    assert_int_equal(w->nodes[1].m.n_staged, takes_pairs(state) ? 0 : 1);
    assert_int_equal(w->nodes[1].m.n_installed, 0);
    w->nodes[0].m.db_damage = UINT64_MAX;
    order_snapshot(w);
    wait_news(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_DELIVERED, 1);
    assert_clean(w);
}

static void test_sender_cannot_read_its_store(void **state)
{
    struct world *w = open_pair_of(state, 9 * MIB);
    w->nodes[0].m.db_fail_at = 5 * MIB;
    order_snapshot(w);
    wait_news(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_FAILED, 1);
    assert_int_equal(w->nodes[1].m.n_staged, 0);
    assert_clean(w);
}

static void test_member_refuses_it(void **state)
{
    (void)state;
    struct world *w = open_pair(MIB);
    w->nodes[1].m.install_err = ERR_INVALID;
    order_snapshot(w);
    wait_news(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_FAILED, 1);
    assert_int_equal(w->nodes[1].m.n_installed, 0);
    assert_clean(w);
}

static bool is_held(struct node *n)
{
    return n->m.held != NULL;
}

/* --- by hand --------------------------------------------------------------------------------------------------------- */

static void post_database(struct node *n, struct world *w, size_t bytes, const char *length, const char *until, struct bytes *got)
{
    struct bytes body = {0};
    struct peer_encoder e;
    char head[512];
    struct raft_message *m = message(w, 0, 1, RAFT_MSG_SNAP, 0, 0);
    m->snapshot = xcalloc(1, sizeof(*m->snapshot));
    m->snapshot->index = 9;
    m->snapshot->term = 2;
    peer_encoder_init(&e, PEER_STREAM_SNAPSHOT, 0xa0, 0xa1);
    peer_encode(&e, m, &body);
    raft_message_destroy(&m);
    memset(bytes_reserve(&body, bytes), 'd', bytes);
    body.len += bytes;
    (void)snprintf(head, sizeof(head),
                   "POST /raft/snapshot HTTP/1.1\r\nHost: h\r\nX-Server-From: a0\r\nX-Server-Version: 3.7.0\r\nX-Etcd-Cluster-ID: c1\r\n"
                   "Content-Length: %s\r\n\r\n",
                   length);
    if (length[0] == '=') {
        (void)snprintf(head, sizeof(head),
                       "POST /raft/snapshot HTTP/1.1\r\nHost: h\r\nX-Server-From: a0\r\nX-Server-Version: 3.7.0\r\nX-Etcd-Cluster-ID: c1\r\n"
                       "Content-Length: %zu\r\n\r\n",
                       body.len);
    }
    (void)ask_raw(n, head, bytes_slice(&body), until, got);
    bytes_deinit(&body);
}

static void test_one_at_a_time(void **state)
{
    (void)state;
    struct world *w = open_pair(MIB);
    struct bytes got = {0};
    w->nodes[1].m.hold_install = true;
    order_snapshot(w);
    wait_for(&w->nodes[1], is_held);
    post_database(&w->nodes[1], w, 100, "=", "received)\n", &got);
    assert_non_null(strstr((const char *)got.data, "HTTP/1.1 500 Internal Server Error\r\n"));
    assert_non_null(strstr((const char *)got.data, "failed to save KV snapshot (another snapshot is being received)\n"));
    assert_int_equal(w->nodes[1].m.n_staged, 1);
    release_install(&w->nodes[1]);
    wait_news(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_DELIVERED, 1);
    bytes_deinit(&got);
    assert_clean(w);
}

static void test_too_short(void **state)
{
    (void)state;
    struct world *w = open_pair(2 * MIB);
    struct bytes got = {0};
    post_database(&w->nodes[1], w, MIB, "=", "2097152)\n", &got);
    assert_non_null(strstr((const char *)got.data, "HTTP/1.1 500 Internal Server Error\r\n"));
    assert_non_null(strstr((const char *)got.data, "X-Content-Type-Options: nosniff\r\n"));
    assert_non_null(strstr((const char *)got.data, "\r\n\r\nfailed to save KV snapshot (1048576 bytes instead of 2097152)\n"));
    assert_int_equal(w->nodes[1].m.n_installed, 0);
    bytes_deinit(&got);
    assert_clean(w);
}

/* The connection ends in the middle: `until` NULL ends our side of it. */
static void test_cut_off(void **state)
{
    (void)state;
    struct world *w = open_pair(2 * MIB);
    struct bytes got = {0};
    for (unsigned i = 0; i < 3;) {
        post_database(&w->nodes[1], w, i * (MIB - 3), "4000000", NULL, &got);
        /* The file of the one before may still be on its way out. */
        assert_true(got.len == 0 || strstr((const char *)got.data, "another snapshot") != NULL);
        i += got.len == 0 ? 1u : 0u;
    }
    post_database(&w->nodes[1], w, 2 * MIB, "100", NULL, &got); /* what comes behind the end is another request, and none */
    assert_int_equal(w->nodes[1].m.n_installed, 0);
    size_t failed = 0;
    order_snapshot(w);
    while (news_count(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_DELIVERED) == 0) {
        if (news_count(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_FAILED) > failed) {
            failed++;
            order_snapshot(w); /* the place was taken still */
        }
    }
    bytes_deinit(&got);
    assert_clean(w);
}

/* Lets a minute pass on the node's loop once a database has begun to come in. */
struct leap {
    struct loop_item item;
    struct loop_timer timer;
    struct node *n;
};

static void leap(struct loop *l, struct leap *k)
{
    if (k->n->t->spool == NULL) {
        loop_timer_set(l, &k->timer, loop_now_ms(l) + 2);
    } else {
        loop_skip(l, SPOOL_LOOK_MS + 1);
    }
}

static void leap_again(struct loop *l, struct loop_timer *t)
{
    leap(l, CONTAINER_OF(t, struct leap, timer));
}

static void leap_run(struct loop *l, struct loop_item *item)
{
    leap(l, CONTAINER_OF(item, struct leap, item));
}

static void test_too_slow(void **state)
{
    (void)state;
    struct world *w = open_pair(2 * MIB);
    struct bytes got = {0};
    struct leap k = {.item.run = leap_run, .timer.fire = leap_again, .n = &w->nodes[1]};
    loop_post(w->nodes[1].loop, &k.item);
    post_database(&w->nodes[1], w, 1000, "4000000", "never comes", &got);
    assert_int_equal(got.len, 0);
    assert_int_equal(w->nodes[1].m.n_staged, 0);
    bytes_deinit(&got);
    assert_clean(w);
}

/* --- packed ---------------------------------------------------------------------------------------------------------- */

/* A post with these headers of a transfer. `frames` NULL: it has no body. `cut`: the connection ends before the body does. */
static const char *post_packed(struct world *w, const char *headers, const struct bytes *frames, bool cut, const char *until, struct bytes *got)
{
    struct bytes body = {0};
    char head[512];
    if (frames != NULL) {
        struct peer_encoder e;
        struct raft_message *m = message(w, 0, 1, RAFT_MSG_SNAP, 0, 0);
        m->snapshot = xcalloc(1, sizeof(*m->snapshot));
        m->snapshot->index = 9;
        peer_encoder_init(&e, PEER_STREAM_SNAPSHOT, 0xa0, 0xa1);
        peer_encode(&e, m, &body);
        raft_message_destroy(&m);
        bytes_add(&body, frames->data, frames->len);
    }
    (void)snprintf(head, sizeof(head),
                   "POST /raft/snapshot HTTP/1.1\r\nHost: h\r\nX-Server-From: a0\r\nX-Server-Version: 3.7.0\r\nX-Etcd-Cluster-ID: c1\r\n"
                   "%sContent-Length: %zu\r\n\r\n",
                   headers, body.len + cut);
    (void)ask_raw(&w->nodes[1], head, bytes_slice(&body), until, got);
    bytes_deinit(&body);
    return got->len == 0 ? "" : (const char *)got->data;
}

#define TRANSFER "X-Pintle-Snapshot: 7\r\nX-Pintle-Snapshot-Bytes: 2000\r\n"
#define AT(offset) TRANSFER "X-Pintle-Snapshot-Offset: " offset "\r\n"

static void pack_page(struct bytes *frames)
{
    static const uint8_t page[0x1000] = {1, 2, 3};
    ZSTD_CCtx *packer = NULL;
    assert_int_equal(packed_encode(&packer, slice_of(page, sizeof(page)), false, frames, NULL), OK);
    (void)ZSTD_freeCCtx(packer);
}

static enum err collect(void *out, struct slice plain)
{
    bytes_add(out, plain.data, plain.len);
    return OK;
}

static void test_only_a_slow_link_gets_small_frames(void **state)
{
    (void)state;
    static const struct {
        uint64_t plain_bytes, waited_ms;
        bool is_fastest;
    } rows[] = {{0, 0, false}, {1 << 20, 0, false}, {100 << 20, 500, true}, {110 << 20, 2000, false},
                {900 << 20, 3000, false}};
    enum packed_pace pace = PACKED_UNKNOWN_LINK;
    struct bytes text = {0}, frame = {0}, back = {0};
    for (unsigned i = 0; i < 5000; i++) {
        char line[32];
        bytes_add(&text, line, (size_t)snprintf(line, sizeof(line), "name: pod-%u\n", i * 7919));
    }
    ZSTD_CCtx *packer = NULL;
    ZSTD_DCtx *unpacker = NULL;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        pace = packed_next_pace(pace, rows[i].plain_bytes, rows[i].waited_ms * 1000000);
        bool is_fastest = pace == PACKED_FAST_LINK;
        assert_int_equal(is_fastest, rows[i].is_fastest);
        assert_int_equal(packed_encode(&packer, bytes_slice(&text), is_fastest, &frame, NULL), OK);
        assert_int_equal(frame.len > text.len / 2, is_fastest);
        bytes_reset(&back);
        assert_int_equal(packed_decode(&unpacker, bytes_slice(&frame), collect, &back, NULL), OK);
        assert_true(slice_eq(bytes_slice(&back), bytes_slice(&text)));
    }
    (void)ZSTD_freeCCtx(packer);
    (void)ZSTD_freeDCtx(unpacker);
    bytes_deinit(&text);
    bytes_deinit(&frame);
    bytes_deinit(&back);
}

static void test_packed_bodies_that_are_wrong(void **state)
{
    (void)state;
    static const struct {
        const char *headers;
        size_t n_pages;
        bool damaged;
        const char *answer;
    } rows[] = {
        {AT("0"), 1, false, "4096 bytes instead of 8192)\n"},
        {AT("0"), 3, false, "more than the 8192 bytes that were announced)\n"},
        {AT("0"), 2, true, "checksum)\n"},
        {AT("1000"), 0, false, "its beginning is gone)\n"},
        {AT("2001"), 0, false, "malformed X-Pintle-Snapshot headers\n"},
        {"X-Pintle-Snapshot: 7\r\nX-Pintle-Snapshot-Pairs: 2\r\n", 0, false, "malformed X-Pintle-Snapshot headers\n"},
        {"X-Pintle-Snapshot: 7\r\nX-Pintle-Snapshot-Pairs: 1\r\nX-Pintle-Snapshot-Offset: 0\r\n", 1, false, "(byte 0 differs)\n"},
        {"X-Pintle-Snapshot: x\r\n", 0, false, "malformed X-Pintle-Snapshot headers\n"},
    };
    struct world *w = open_pair(0x2000);
    struct bytes frame = {0};
    pack_page(&frame);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct bytes frames = {0};
        struct bytes got = {0};
        for (size_t k = 0; k < rows[i].n_pages; k++) {
            bytes_add(&frames, frame.data, frame.len);
        }
        if (rows[i].damaged) {
            frames.data[frames.len - 1] ^= 1;
        }
        assert_non_null(strstr(post_packed(w, rows[i].headers, &frames, false, rows[i].answer, &got), rows[i].answer));
        bytes_deinit(&frames);
        bytes_deinit(&got);
    }
    assert_int_equal(w->nodes[1].m.n_staged, 0);
    bytes_deinit(&frame);
    assert_clean(w);
}

/* The member refuses the whole, because these pages are not its database. */
static void test_a_resumed_one_is_checked_whole(void **state)
{
    (void)state;
    struct world *w = open_pair(0x2000);
    struct bytes frame = {0};
    struct bytes got = {0};
    pack_page(&frame);
    (void)post_packed(w, AT("0"), &frame, true, NULL, &got);
    while (strstr(post_packed(w, TRANSFER, NULL, false, NULL, &got), " 503 ") != NULL) {
    }
    assert_non_null(strstr((const char *)got.data, " 409 "));
    assert_non_null(strstr((const char *)got.data, "\r\n\r\n1000"));
    assert_non_null(strstr(post_packed(w, AT("1000"), &frame, false, "differs)\n", &got), "(byte 0 differs)"));
    assert_int_equal(w->nodes[1].m.n_installed, 0);
    bytes_deinit(&frame);
    bytes_deinit(&got);
    assert_clean(w);
}

static void test_a_parked_one_gives_way(void **state)
{
    (void)state;
    struct world *w = open_pair(0x2000);
    struct bytes frame = {0};
    struct bytes got = {0};
    pack_page(&frame);
    (void)post_packed(w, AT("0"), &frame, true, NULL, &got);
    size_t failed = 0;
    order_snapshot(w);
    while (news_count(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_DELIVERED) == 0) {
        if (news_count(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_FAILED) > failed) {
            assert_true(++failed < 1000);
            order_snapshot(w);
        }
    }
    bytes_deinit(&frame);
    bytes_deinit(&got);
    assert_clean(w);
}

static void test_head_that_is_wrong(void **state)
{
    (void)state;
    struct world *w = world_prepare(2);
    struct bytes body = {0};
    struct bytes got = {0};
    struct peer_encoder e;
    node_up(w, 1);
    struct raft_message *m = message(w, 0, 1, RAFT_MSG_HEARTBEAT, 0, 0);
    peer_encoder_init(&e, PEER_STREAM_MESSAGE, 0xa0, 0xa1);
    peer_encode(&e, m, &body);
    raft_message_destroy(&m);
    char head[512];
    (void)snprintf(head, sizeof(head),
                   "POST /raft/snapshot HTTP/1.1\r\nHost: h\r\nX-Server-From: a0\r\nX-Server-Version: 3.7.0\r\nX-Etcd-Cluster-ID: c1\r\n"
                   "Content-Length: %zu\r\n\r\n",
                   body.len);
    (void)ask_raw(&w->nodes[1], head, bytes_slice(&body), "type\n", &got);
    assert_non_null(strstr((const char *)got.data, "HTTP/1.1 400 Bad Request\r\n"));
    assert_non_null(strstr((const char *)got.data, "wrong raft message type\n"));
    bytes_deinit(&body);
    bytes_deinit(&got);
    assert_clean(w);
}

/* --- streams of pairs ----------------------------------------------------------------------------------------------- */

static bool has_released_its_store(struct node *n)
{
    return n->m.n_open_snapshots == 0;
}

static bool has_discarded(struct node *n)
{
    return n->m.n_discarded > 0;
}

static bool waits_for_its_disk(struct node *n)
{
    return n->m.written >= n->m.hold_write_at;
}

/* No time passes while a worker reads the store. */
static void skip_time(struct node *n, uint64_t ms)
{
    if (n->t->n_busy == 0) {
        loop_skip(n->loop, ms);
        n->skipped_ms += ms;
    }
}

/* Time passes for the sender, at most `ms`, until its transfer fails. After each step, the receiver's loop has a turn to answer. */
static bool fails_within(struct world *w, uint64_t ms)
{
    for (uint64_t end_ms = w->nodes[0].skipped_ms + ms; w->nodes[0].skipped_ms < end_ms;) {
        visit(&w->nodes[0], skip_time, 250);
        visit(&w->nodes[1], skip_time, 0);
        if (news_count(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_FAILED) > 0) {
            return true;
        }
    }
    return false;
}

static bool reports_a_failure(struct world *w)
{
    struct bytes page = {0};
    metrics_render(w->nodes[0].metrics, &page);
    bytes_add(&page, "", 1);
    bool reports = strstr((const char *)page.data, "\npintle_peer_snapshot_failing{") != NULL;
    bytes_deinit(&page);
    return reports;
}

/* A transfer whose receiver has stopped in a write. */
static struct world *open_stalled(void)
{
    struct world *w = open_pair(40 * MIB);
    set_number(&w->nodes[1], &w->nodes[1].m.hold_write_at, MIB);
    order_snapshot(w);
    wait_for(&w->nodes[1], waits_for_its_disk);
    return w;
}

static void test_a_slow_receiver_is_waited_for(void **state)
{
    (void)state;
    struct world *w = open_stalled();
    struct node *to = &w->nodes[1];
    for (unsigned i = 2; i <= 4; i++) {
        assert_false(fails_within(w, SNAPSHOT_PAIRS_SIGNS_MAX * SNAPSHOT_SIGN_MS / 2));
        set_number(to, &to->m.hold_write_at, to->m.written + 1);
        wait_for(to, waits_for_its_disk);
    }
    bool reports = reports_a_failure(w);
    set_number(to, &to->m.hold_write_at, 0);
    assert_false(reports);
    wait_news(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_DELIVERED, 1);
    assert_int_equal(to->m.n_discarded, 0);
    assert_clean(w);
}

static void test_a_receiver_that_hangs_releases_the_senders_store(void **state)
{
    (void)state;
    struct world *w = open_stalled();
    assert_true(fails_within(w, 2 * SNAPSHOT_PAIRS_SIGNS_MAX * SNAPSHOT_SIGN_MS));
    wait_for(&w->nodes[0], has_released_its_store);
    set_number(&w->nodes[1], &w->nodes[1].m.hold_write_at, 0);
    assert_true(reports_a_failure(w));
    assert_clean(w);
}

static void test_a_long_installation_is_waited_for_without_the_store(void **state)
{
    (void)state;
    struct world *w = open_pair(MIB);
    w->nodes[1].m.hold_install = true;
    order_snapshot(w);
    wait_for(&w->nodes[1], is_held);
    assert_false(fails_within(w, (SNAPSHOT_SIGNS_MAX + 10) * SNAPSHOT_SIGN_MS));
    wait_for(&w->nodes[0], has_released_its_store);
    release_install(&w->nodes[1]);
    wait_news(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_DELIVERED, 1);
    assert_clean(w);
}

static void test_a_new_term_ends_the_transfer(void **state)
{
    (void)state;
    struct world *w = open_stalled();
    set_number(&w->nodes[0], &w->nodes[0].m.applied_term, 6);
    assert_true(fails_within(w, 2 * SNAPSHOT_SIGN_MS));
    wait_for(&w->nodes[0], has_released_its_store);
    set_number(&w->nodes[1], &w->nodes[1].m.hold_write_at, 0);
    assert_false(reports_a_failure(w));
    assert_clean(w);
}

static void test_a_full_disk_discards_the_staged_store(void **state)
{
    (void)state;
    struct world *w = open_pair(9 * MIB);
    set_number(&w->nodes[1], &w->nodes[1].m.disk_full_at, 2 * MIB);
    order_snapshot(w);
    wait_news(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_FAILED, 1);
    wait_for(&w->nodes[1], has_discarded);
    assert_int_equal(w->nodes[1].m.n_staged, 0);
    assert_true(reports_a_failure(w));
    assert_clean(w);
}

/* --- stopping ----------------------------------------------------------------------------------------------------------- */

static void test_stop_of_the_sender(void **state)
{
    (void)state;
    struct world *w = open_pair(300 * MIB);
    order_snapshot(w);
    node_down(w, 0);
    wait_news(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_FAILED, 1);
    assert_clean(w);
}

static void test_stop_of_the_receiver(void **state)
{
    (void)state;
    struct world *w = open_pair(300 * MIB);
    order_snapshot(w);
    node_down(w, 1);
    wait_news(&w->nodes[0], 1, LINK_NEWS_SNAPSHOT_FAILED, 1);
    assert_clean(w);
}

static void test_leftovers_are_removed(void **state)
{
    (void)state;
    struct world *w = world_prepare(2);
    char path[128];
    (void)snprintf(path, sizeof(path), "%s/a0-0000000000000007.snap.db.tmp", w->nodes[1].spool);
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    (void)fclose(f);
    node_up(w, 1);
    assert_clean(w);
}

int main(void)
{
    static unsigned plain = 0, packed = PEER_EXTRAS_SNAPSHOTS, pairs = PEER_EXTRAS_LARGE_STORES, stored = PEER_EXTRAS_STORED_RECORDS;
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(test_delivered, &plain),
        cmocka_unit_test_prestate(test_delivered, &packed),
        cmocka_unit_test_prestate(test_delivered, &pairs),
        cmocka_unit_test_prestate(test_delivered, &stored),
        cmocka_unit_test(test_somebody_left_meanwhile),
        cmocka_unit_test(test_somebody_was_promoted_meanwhile),
        cmocka_unit_test_prestate(test_altered_on_the_way, &packed),
        cmocka_unit_test_prestate(test_altered_on_the_way, &pairs),
        cmocka_unit_test_prestate(test_sender_cannot_read_its_store, &packed),
        cmocka_unit_test_prestate(test_sender_cannot_read_its_store, &pairs),
        cmocka_unit_test(test_member_refuses_it),
        cmocka_unit_test(test_one_at_a_time),
        cmocka_unit_test(test_too_short),
        cmocka_unit_test(test_cut_off),
        cmocka_unit_test(test_too_slow),
        cmocka_unit_test(test_only_a_slow_link_gets_small_frames),
        cmocka_unit_test(test_packed_bodies_that_are_wrong),
        cmocka_unit_test(test_a_resumed_one_is_checked_whole),
        cmocka_unit_test(test_a_parked_one_gives_way),
        cmocka_unit_test(test_head_that_is_wrong),
        cmocka_unit_test(test_a_slow_receiver_is_waited_for),
        cmocka_unit_test(test_a_receiver_that_hangs_releases_the_senders_store),
        cmocka_unit_test(test_a_long_installation_is_waited_for_without_the_store),
        cmocka_unit_test(test_a_new_term_ends_the_transfer),
        cmocka_unit_test(test_a_full_disk_discards_the_staged_store),
        cmocka_unit_test(test_stop_of_the_sender),
        cmocka_unit_test(test_stop_of_the_receiver),
        cmocka_unit_test(test_leftovers_are_removed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
