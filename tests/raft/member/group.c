/* group.c - see group.h. */
#include "tests/raft/member/group.h"

#include <stdlib.h>

#include "base/mem.h"
#include "engine/backend_copy.h"
#include "engine/engine_internal.h"
#include "raft/core/positions.h"
#include "raft/member/internal.h"

struct member *group_member(struct group *g, size_t i)
{
    return g->nodes[i].f.m;
}

static struct group_node *node_of(struct group *g, uint64_t id)
{
    return &g->nodes[(id - MEMBER) / (OTHER_MEMBER - MEMBER)];
}

static void on_submit(void *arg, struct wal_request *r)
{
    struct group_node *n = arg;
    assert_true(n->n_requests < GROUP_QUEUE_MAX);
    n->requests[n->n_requests++] = r;
}

static void on_release(void *arg, uint64_t index)
{
    (void)arg;
    (void)index;
}

static void on_kick(void *arg, bool urgent)
{
    (void)arg;
    (void)urgent;
}

static void on_request(void *arg, struct member_op *op)
{
    ((struct group_node *)arg)->store_op = op;
}

static void ignore(void *arg)
{
    (void)arg;
}

static void on_send(void *arg, struct raft_message *const *messages, size_t n)
{
    struct group *g = ((struct group_node *)arg)->group;
    for (size_t i = 0; i < n; i++) {
        assert_true(g->n_wire < GROUP_QUEUE_MAX);
        g->n_bound_sent += messages[i]->type == RAFT_MSG_PROP && messages[i]->term != 0;
        g->wire[g->n_wire++] = messages[i];
    }
}

static uint64_t active_since_ms(void *arg, uint64_t id)
{
    return node_of(((struct group_node *)arg)->group, id)->dead ? 0 : 1;
}

static void ask_versions(void *arg)
{
    member_versions(((struct group_node *)arg)->f.m, "3.7.1", true);
}

static enum peer_proposals proposals(void *arg, uint64_t id)
{
    (void)id;
    return ((struct group_node *)arg)->group->proposals;
}

static void deliver_snapshot(struct group_node *from, struct group_node *to, struct raft_message *m)
{
    struct bytes file = {0};
    const struct snapshot_info info = snapshot_take(from->f.m, &file);
    m->snapshot->index = info.index;
    m->snapshot->term = info.term;
    to->install = (struct ask){.op = {.kind = MEMBER_INSTALL, .message = m}};
    assert_int_equal(snapshot_stage(to->f.m, &file, &to->install.op), OK);
    assert_int_equal(ask_submit(&to->f, &to->install), OK);
    member_link_news(from->f.m, to->f.member_id, LINK_NEWS_SNAPSHOT_DELIVERED);
    bytes_deinit(&file);
}

static void deliver(struct group *g)
{
    size_t kept = 0;
    for (size_t i = 0; i < g->n_wire; i++) {
        struct raft_message *m = g->wire[i];
        struct group_node *from = node_of(g, m->from);
        struct group_node *to = node_of(g, m->to);
        enum fate fate = g->fate == NULL ? DELIVER : g->fate(m);
        if (fate == DROP || from->dead || to->dead) {
            raft_message_destroy(&m);
        } else if (fate == HOLD) {
            g->wire[kept++] = m;
        } else if (m->type == RAFT_MSG_SNAP) {
            deliver_snapshot(from, to, m);
        } else {
            member_receive(to->f.m, m);
        }
    }
    g->n_wire = kept;
}

static void turn(struct group_node *n)
{
    bool busy = true;
    while (busy) {
        busy = member_turn(n->f.m);
        if (n->log_hangs) {
            continue;
        }
        busy = busy || n->n_requests > 0 || n->store_op != NULL;
        for (size_t i = 0; i < n->n_requests; i++) {
            struct wal_request *r = n->requests[i];
            const struct wal_batch batch = {.has_hard_state = r->has_hard_state,
                                            .hard_state = r->hard_state,
                                            .entries = r->entries,
                                            .n_entries = r->n_entries,
                                            .restart_at = r->restart_at};
            struct err_ctx ec = {{0}};
            assert_int_equal(wal_append(n->wal, &batch, &r->last, &ec), OK);
            r->node.next = NULL;
            member_log_done(n->f.m, r, r, 1);
        }
        n->n_requests = 0;
        if (n->store_op != NULL) {
            member_store_serve(n->f.m, n->store_op, OK);
            n->store_op = NULL;
        }
    }
}

void group_run(struct group *g, unsigned ms)
{
    for (unsigned step = 0; step < ms; step++) {
        deliver(g);
        for (size_t i = 0; i < g->n; i++) {
            fixture_advance(&g->nodes[i].f, 1);
            if (!g->nodes[i].dead) {
                turn(&g->nodes[i]);
            }
        }
    }
}

void group_elect(struct group *g, size_t i)
{
    for (size_t k = 0; k < g->n; k++) {
        raft_step_down(group_member(g, k)->raft);
    }
    group_run(g, 2); /* what the last leader sent */
    for (size_t k = 0; k < g->n; k++) {
        raft_forget_leader(group_member(g, k)->raft);
        for (size_t other = 0; other < g->n; other++) { /* the test chooses, not the positions */
            raft_report_gone(group_member(g, k)->raft, MEMBER_ID(other));
        }
    }
    raft_campaign(group_member(g, i)->raft);
    group_run(g, 20);
    assert_true(member_status(group_member(g, i)).is_leader);
}

void group_kill(struct group *g, size_t i)
{
    g->nodes[i].dead = true;
    for (size_t k = 0; k < g->n; k++) {
        if (!g->nodes[k].dead) {
            member_link_news(group_member(g, k), MEMBER_ID(i), LINK_NEWS_GONE);
        }
    }
}

size_t group_leaders(const struct group *g)
{
    size_t n = 0;
    for (size_t i = 0; i < g->n; i++) {
        n += !g->nodes[i].dead && member_status(g->nodes[i].f.m).is_leader;
    }
    return n;
}

static void start_node(struct group_node *n)
{
    fixture_open(&n->f);
    n->wal = member_take_wal(n->f.m);
    member_connect(n->f.m, &(struct member_log){on_submit, on_release, n},
                   &(struct member_store){on_kick, on_request, ignore, n});
}

static void open_node(struct group *g, size_t i)
{
    struct group_node *n = &g->nodes[i];
    n->group = g;
    n->transport = (struct member_transport){.send = on_send,
                                             .members_changed = ignore,
                                             .active_since_ms = active_since_ms,
                                             .ask_versions = ask_versions,
                                             .arg = n,
                                             .proposals = proposals};
    n->disk = backend_mem_disk_create();
    n->place = store_place_mem(n->disk);
    fixture_init(&n->f);
    fixture_freeze(&n->f);
    n->f.n_initial = g->n;
    n->f.member_id = MEMBER_ID(i);
    n->f.heartbeat_ms = GROUP_ELECTION_MS / 10;
    n->f.election_ms = GROUP_ELECTION_MS;
    n->f.transport = &n->transport;
    n->f.place = &n->place;
    start_node(n);
}

struct file_copy {
    struct vfs *from, *to;
};

static void copy_log_file(void *arg, const char *name)
{
    const struct file_copy *c = arg;
    struct bytes content = {0};
    char *path = xasprintf(LOG_DIR "/%s", name);
    assert_int_equal(vfs_read_file(c->from, path, SIZE_MAX / 2, &content, NULL), OK);
    assert_int_equal(vfs_write_file(c->to, path, bytes_slice(&content), NULL), OK);
    bytes_deinit(&content);
    free(path);
}

struct group_image group_image(struct group *g, size_t i)
{
    struct fixture *f = &g->nodes[i].f;
    struct group_image image = {vfs_mem_create(), backend_mem_create()};
    bool done = false;
    assert_int_equal(member_store_flush(f->m, true, &done), OK);
    struct backend_copy copy = {.to = image.store};
    for (done = false; !done;) {
        assert_int_equal(backend_copy_step(&copy, f->m->engine->home->backend, 1u << 20,
                                           (struct copy_goal){FORM_UNCHANGED, 0}, &done, NULL),
                         OK);
    }
    backend_copy_deinit(&copy);
    struct file_copy files = {f->disk, image.disk};
    assert_int_equal(image.disk->ops->mkdir(image.disk, DATA_DIR, NULL), OK);
    assert_int_equal(image.disk->ops->mkdir(image.disk, LOG_DIR, NULL), OK);
    assert_int_equal(f->disk->ops->list(f->disk, LOG_DIR, copy_log_file, &files, NULL), OK);
    return image;
}

void group_start_from(struct group *g, size_t i, struct group_image image)
{
    struct group_node *n = &g->nodes[i];
    turn(n);
    member_last_turn(n->f.m);
    n->dead = true; /* what it has sent since the image is lost */
    deliver(g);
    wal_close(&n->wal);
    fixture_close(&n->f);
    vfs_mem_destroy(&n->f.disk);
    n->f.store.inner->ops->close(&n->f.store.inner);
    n->f.disk = image.disk;
    n->f.store.inner = image.store;
    n->dead = false;
    start_node(n);
}

struct group *group_create(size_t n)
{
    struct group *g = xcalloc(1, sizeof(*g));
    g->n = n;
    g->proposals = PEER_PROPOSALS_RESENT;
    for (size_t i = 0; i < n; i++) {
        open_node(g, i);
    }
    group_elect(g, 0);
    group_run(g, 2 * GROUP_ELECTION_MS);
    for (size_t i = 0; i < n; i++) {
        assert_true(g->nodes[i].f.ready);
    }
    return g;
}

void group_destroy(struct group *g)
{
    for (size_t i = 0; i < g->n; i++) {
        struct group_node *n = &g->nodes[i];
        turn(n);
        member_last_turn(n->f.m);
        assert_int_equal(n->f.m->flight.n_bound + n->f.m->flight.kept_bytes, 0);
        wal_close(&n->wal);
        fixture_deinit(&n->f);
        backend_mem_disk_destroy(&n->disk);
    }
    for (size_t i = 0; i < g->n_wire; i++) {
        raft_message_destroy(&g->wire[i]);
    }
    free(g);
}
