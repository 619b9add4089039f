/* heal_resync.c - builds a corrected store beside the one in use. See heal.h.
 *
 * The copy takes the records that differ from a member of the majority, which is called the source.
 * This member goes on voting and applying entries meanwhile. The copy is renamed to HEAL_RESYNCED
 * only when it is durable, and the next start puts it in place. That start replays from the log the
 * entries that came after the source's last commit of its store.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/resync.h"
#include "tools/pintle/heal/heal_internal.h"

#define ASK_MS 300000u /* the source may have to read its whole store */
#define WAIT_MS 50u    /* between checks whether this store has caught up with the source's */
#define WAITS_MAX 600u

struct fetcher {
    struct heal *heal;
    uint64_t source;
    uint64_t n_bytes;
    unsigned n_waits;
};

static enum err ask_source(void *arg, struct slice question, struct bytes *answer,
                           struct err_ctx *ec)
{
    struct fetcher *f = arg;
    const struct peer_question *q = &f->heal->questions[0];
    heal_question(f->heal, 0, f->source, HEAL_RESYNC_PATH, question, ASK_MS);
    if (!heal_ask(f->heal, 1)) {
        return ERR_STOPPED;
    }
    if (q->err != OK) {
        return q->err;
    }
    if (q->status != 200) {
        return err_set(ec, q->status == 409 ? ERR_LOCKED : ERR_IO, "status %u", q->status);
    }
    bytes_add(answer, q->answer.data, q->answer.len);
    f->n_bytes += q->answer.len;
    return OK;
}

static bool wait_for_commit(void *arg)
{
    struct fetcher *f = arg;
    return f->n_waits++ < WAITS_MAX && heal_sleep(f->heal, WAIT_MS);
}

/* Makes an empty commit. LMDB syncs a commit's meta page only with the next commit, so this makes
 * the previous one durable. */
static enum err commit_again(struct backend *b, struct err_ctx *ec)
{
    enum err e = b->ops->begin(b, ec);
    return e == OK ? b->ops->commit(b, ec) : e;
}

enum err heal_resync(struct heal *h, uint64_t source, struct err_ctx *ec)
{
    struct server *s = h->server;
    struct fetcher f = {.heal = h, .source = source};
    struct resync r = {.ask = ask_source, .wait = wait_for_commit, .arg = &f};
    struct backend *copy = NULL;
    char *dir = xasprintf("%s/" HEAL_COPY_DIR, s->config.snap_dir);
    (void)mkdir(dir, 0700); /* opening reports a failure */
    enum err e = backend_lmdb_open(dir, BACKEND_MAP_BYTES_DEFAULT, s->config.no_sync, &copy, ec);
    free(dir);
    if (e == OK) {
        e = engine_resync(member_engine(s->member), &r, copy, ec);
        if (e == OK && commit_again(copy, ec) != OK) {
            server_restart(s, ERR_IO, ec->text);
        }
        copy->ops->close(&copy);
    }
    if (e != OK || s->closing) {
        heal_discard_copy(h);
        return s->closing ? ERR_STOPPED : e;
    }
    heal_file_rename(h, HEAL_COPY_DIR "/" LAYOUT_STORE, HEAL_RESYNCED);
    repair_step(s->repairs, REPAIR_DIGEST, "resync",
                "fetched %zu of %u buckets (%" PRIu64 " records, %" PRIu64 " bytes) from %" PRIx64,
                r.n_buckets, RESYNC_BUCKETS, r.n_records, f.n_bytes, source);
    server_restart(s, ERR_CORRUPT, "the resynced store is ready");
}

void heal_discard_copy(struct heal *h)
{
    (void)unlinkat(h->dir, HEAL_COPY_DIR "/" LAYOUT_STORE, 0);
    (void)unlinkat(h->dir, HEAL_COPY_DIR "/" LAYOUT_STORE "-lock", 0);
    (void)unlinkat(h->dir, HEAL_COPY_DIR, AT_REMOVEDIR);
}
