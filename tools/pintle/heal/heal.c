/* heal.c - the life of a struct heal, its threads and its files. See heal.h. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/condition.h"
#include "base/thread.h"
#include "engine/saved_index.h"
#include "tools/pintle/heal/heal_internal.h"

#define NS_PER_MS 1000000
#define MS_PER_S 1000u

static uint64_t interval_ms(struct server *s, const struct flag_key *key)
{
    int64_t ns = flag_number(&s->config.flags, key);
    return ns <= 0 || !s->config.self_heal ? 0 : (uint64_t)(ns - 1) / NS_PER_MS + 1;
}

static void admit_clients(struct loop *l, struct loop_item *item)
{
    (void)l;
    struct heal *h = CONTAINER_OF(item, struct heal, admit);
    if (!h->server->closing) {
        repair_done(h->server->repairs, REPAIR_STORE, "the store is rebuilt");
        h->serve(h->server);
    }
}

/* Ends the process as etcd does when its InitialCorruptCheck fails. This happens only if the
 * digests are off, or have not shown in time which member is wrong. */
static void give_up(struct loop *l, struct loop_item *item)
{
    (void)l;
    struct server *s = CONTAINER_OF(item, struct heal, give_up)->server;
    struct err_ctx ec;
    enum err e = err_set(&ec, ERR_CORRUPT, "%" PRIx64 " found data inconsistency with peers",
                         s->origin.member_id);
    log_error(s->config.log, "checkInitialHashKV failed", F_STR("error", ec.text));
    server_die(s, e, ec.text);
}

struct heal *heal_create(struct server *s, void (*serve)(struct server *s))
{
    struct heal *h = xcalloc(1, sizeof(*h));
    h->server = s;
    h->serve = serve;
    h->admit.run = admit_clients;
    h->give_up.run = give_up;
    h->digest_interval_ms = interval_ms(s, OPT_DIGEST_INTERVAL);
    h->scrub_interval_ms = interval_ms(s, OPT_SCRUB_INTERVAL);
    h->scrub_bytes_per_s = flag_count(&s->config.flags, OPT_SCRUB_BYTES_PER_SECOND);
    h->scrub_has_limit = flag_is_set(&s->config.flags, OPT_SCRUB_BYTES_PER_SECOND);
    h->dir = open(s->config.snap_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (h->dir < 0) {
        enum err e = err_from_errno(errno);
        server_die(s, e, xasprintf("open %s: %s", s->config.snap_dir, strerror(errno)));
    }
    pthread_mutex_init(&h->lock, NULL);
    condition_init(&h->changed);
    return h;
}

static void start_thread(struct heal *h, void *(*run)(void *arg), const char *name)
{
    thread_start(&h->threads[h->n_threads++], name, run, h);
}

/* `consistent` is false if the InitialCorruptCheck has found that a peer's data differs. */
static void start_healing(void *arg, bool consistent)
{
    struct heal *h = arg;
    if (h->server->closing) {
        return;
    }
    if (!consistent) {
        etcd_server_set_access(h->server->etcd, ETCD_ACCESS_NONE);
        engine_distrust_index(member_engine(h->server->member));
    }
    if (!consistent && h->digest_interval_ms == 0) {
        give_up(NULL, &h->give_up);
    }
    (void)unlinkat(h->dir, HEAL_REBUILDING, 0); /* usually absent */
    heal_note_peers(h);
    h->aside = h->diverged || !consistent;
    h->doubted_revision = engine_revision(member_engine(h->server->member));
    h->doubted_index = engine_applied_index(member_engine(h->server->member));
    if (!h->aside) {
        admit_clients(NULL, &h->admit);
    }
    if (h->digest_interval_ms > 0) {
        start_thread(h, heal_compare_main, "compare");
    }
    if (h->scrub_interval_ms > 0) {
        start_thread(h, heal_scrub_main, "scrub");
    }
}

static void on_initial_done(struct loop *l, struct loop_item *item)
{
    (void)l;
    struct heal *h = CONTAINER_OF(item, struct heal, initial_done);
    if (h->initial != INITIAL_NEEDS_HASHES) {
        start_healing(h, h->initial == INITIAL_AGREES);
    } else if (!h->server->closing) {
        etcd_server_check_initial(h->server->etcd, start_healing, h);
    }
}

/* etcd's InitialCorruptCheck hashes the whole store of every member, which is slow. So the digests
 * are compared instead, unless they are off or a peer does not support them. */
void heal_start(struct heal *h, bool checks_first)
{
    h->checks_first = checks_first;
    if (!checks_first) {
        start_healing(h, true);
    } else if (h->digest_interval_ms == 0) {
        etcd_server_check_initial(h->server->etcd, start_healing, h);
    } else {
        h->initial_done.run = on_initial_done;
        start_thread(h, heal_initial_main, "compare");
    }
}

void heal_stop(struct heal *h)
{
    heal_catch_crashes(false);
    pthread_mutex_lock(&h->lock);
    h->stopping = true;
    pthread_cond_broadcast(&h->changed);
    pthread_mutex_unlock(&h->lock);
    while (h->n_threads > 0) {
        pthread_join(h->threads[--h->n_threads], NULL);
    }
}

void heal_destroy(struct heal **hp)
{
    struct heal *h = *hp;
    *hp = NULL;
    for (size_t i = 0; i < ARRAY_LEN(h->questions); i++) {
        bytes_deinit(&h->questions[i].body);
        bytes_deinit(&h->questions[i].answer);
    }
    (void)close(h->dir);
    pthread_cond_destroy(&h->changed);
    pthread_mutex_destroy(&h->lock);
    free(h);
}

bool heal_sleep(struct heal *h, uint64_t ms)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    ms += (uint64_t)until.tv_nsec / NS_PER_MS;
    until.tv_sec += (time_t)(ms / MS_PER_S);
    until.tv_nsec = (long)(ms % MS_PER_S) * NS_PER_MS;
    pthread_mutex_lock(&h->lock);
    while (!h->stopping && pthread_cond_timedwait(&h->changed, &h->lock, &until) == 0) {
    }
    bool running = !h->stopping;
    pthread_mutex_unlock(&h->lock);
    return running;
}

bool heal_has_peers(const struct heal *h)
{
    size_t n = 0;
    struct member_info *members = engine_members(member_engine(h->server->member), &n);
    bool found = false;
    for (size_t i = 0; i < n; i++) {
        found = found || (!members[i].is_learner && members[i].id != h->server->origin.member_id);
    }
    free(members);
    return found;
}

static bool set_exists(struct heal *h, const char *name, bool exists)
{
    if (!exists) {
        return unlinkat(h->dir, name, 0) == 0 || errno == ENOENT;
    }
    int fd = openat(h->dir, name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    return fd >= 0 && close(fd) == 0;
}

/* Failures are ignored, because the next call tries again. */
void heal_note_peers(struct heal *h)
{
    bool peers = heal_has_peers(h);
    (void)set_exists(h, HEAL_PEERS, peers && !h->flags_name_peers);
    (void)set_exists(h, HEAL_ALONE, !peers && h->flags_name_peers);
}

bool heal_file_exists(const struct heal *h, const char *name)
{
    return faccessat(h->dir, name, F_OK, 0) == 0;
}

static void make_durable(struct heal *h, bool changed, const char *name)
{
    if (!changed || fsync(h->dir) != 0) {
        struct err_ctx ec;
        enum err e = err_set(&ec, err_from_errno(errno), "%s: %s", name, strerror(errno));
        server_restart(h->server, e, ec.text);
    }
}

void heal_file_mark(struct heal *h, const char *name, bool exists)
{
    make_durable(h, set_exists(h, name, exists), name);
}

void heal_file_rename(struct heal *h, const char *from, const char *to)
{
    make_durable(h, renameat(h->dir, from, h->dir, to) == 0 || errno == ENOENT, from);
}
