/* backend_lmdb_defrag.c - rewriting LMDB's file without its free space, in steps.
 *
 *     copy into store.mdb.new ──► sync, rename, switch the readers ──► free the old file's blocks
 *
 * Until the rename, every commit goes to the old file, so a crash loses only the copy. The rename
 * happens in the step that completes the copy, with no commit in between, and after the copy has
 * been synced whole. So either file holds the last commit.
 *
 * The pairs are appended one by one (backend_copy.h). LMDB's own compacting copy would keep
 * half-empty pages as they are, refuses a file that has ever leaked a page, and cannot pause.
 */
#include <fcntl.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "engine/backend_lmdb_internal.h"

#define SHORT_READ_NS_MAX 20000000

/* Make `fresh` the file that new read transactions use. Whoever ends the last read of the old file
 * has to close it, which takes long if it is large. So this thread waits up to 20 ms for open reads
 * to end, and closes the file itself instead of leaving that to an I/O loop.
 *
 * `for_good` says that the rename is durable. Only then may later steps truncate the old file,
 * because otherwise a power cut could make it the store again. */
static void switch_to(struct lmdb *l, struct lmdb_env *fresh, bool for_good)
{
    (void)pthread_mutex_lock(&l->lock);
    struct lmdb_env *old = l->current;
    fresh->n_older = old->n_older + 1;
    l->current = fresh;
    struct timespec until;
    (void)clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += (until.tv_nsec + SHORT_READ_NS_MAX) / 1000000000;
    until.tv_nsec = (until.tv_nsec + SHORT_READ_NS_MAX) % 1000000000;
    while (old->refs > 1 && pthread_cond_timedwait(&l->old_read_ended, &l->lock, &until) == 0) {
    }
    struct lmdb_env *unused = lmdb_env_unref(old);
    (void)pthread_mutex_unlock(&l->lock);
    int fd = -1;
    if (unused != NULL && for_good && mdb_env_get_fd(unused->mdb, &fd) == MDB_SUCCESS) {
        l->old_fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    }
    lmdb_env_close(&unused);
}

/* Read-ahead is turned off in the copy while it is built. When a compaction's deletion is repeated
 * there, LMDB reads the first page of the record's long value. That page has usually been evicted,
 * and reading its neighbours too would be wasted. */
static void set_read_ahead(const struct lmdb_env *env, bool is_on)
{
    MDB_envinfo info;
    (void)mdb_env_info(env->mdb, &info); /* fails only for a NULL argument */
    /* This is only a hint. If it fails, the kernel reads more or fewer pages at a time. */
    (void)madvise((void *)(uintptr_t)env->map, info.me_mapsize, is_on ? MADV_NORMAL : MADV_RANDOM);
}

/* Compare the bucket sums (lmdb_page.h) that the copy has computed from its own writes with those
 * of the original. If they differ, either the original is damaged or the copy has missed a change,
 * and the copy must not replace it. The sum of the records includes their stored lengths, so it is
 * first corrected for any difference in compression. */
static enum err compare_sums(struct lmdb *l, struct lmdb *copy, struct err_ctx *ec)
{
    struct lmdb_sums original;
    enum err e = lmdb_sums_load(l->current, &original, ec);
    if (e != OK) {
        return e;
    }
    original.of[BUCKET_KEY] += (uint64_t)(l->savings.length_bytes - copy->savings.length_bytes);
    return memcmp(original.of, copy->sums.of, sizeof(original.of)) == 0
               ? OK
               : err_set(ec, ERR_CORRUPT, "the pairs do not add up to the stored sums");
}

static enum err replace_file(struct lmdb *l, struct err_ctx *ec)
{
    struct lmdb *copy = lmdb_of(l->copy.to);
    bool placed = false;
    enum err e = compare_sums(l, copy, ec);
    if (e == OK) {
        e = backend_copy_finish(&l->copy, &l->base, ec);
    }
    if (e == OK && !l->no_sync) {
        e = lmdb_env_make_durable(copy->current, ec);
    }
    if (e == OK) {
        e = lmdb_place_new(l, &placed, ec);
    }
    if (!placed) {
        return e;
    }
    set_read_ahead(copy->current, true);
    switch_to(l, copy->current, e == OK && !l->no_sync);
    copy->current = NULL;
    l->fingerprint = copy->fingerprint;
    l->committed = copy->committed;
    l->last_search_bytes = l->search_cost_bytes = 0;
    const struct savings savings = copy->savings;
    l->copy.to->ops->close(&l->copy.to);
    backend_copy_deinit(&l->copy);
    lmdb_measure(l, true);
    lmdb_set_savings(l, savings);
    /* An error here came after the rename, which may therefore not be durable. A power cut could
     * bring the old file back without anything that is committed from now on, so the backend
     * refuses all further commits. */
    l->failed = e;
    return e;
}

static enum err copy_step(struct lmdb *l, size_t step_bytes, struct copy_goal goal,
                          struct err_ctx *ec)
{
    bool complete = false;
    if (l->copy.to == NULL) {
        l->search_cost_bytes = 0; /* so that a copy that fails is not repeated at once */
        enum err opened = lmdb_open_new(l, &l->copy.to, ec);
        if (opened != OK) {
            return opened;
        }
        set_read_ahead(lmdb_of(l->copy.to)->current, false);
    }
    enum err e = backend_copy_step(&l->copy, &l->base, step_bytes, goal, &complete, ec);
    if (e != OK) {
        return e;
    }
    if (complete) {
        return replace_file(l, ec);
    }
    /* Sync the copy after each step. One large sync at the end would delay the log's syncs. */
    return l->no_sync ? OK : lmdb_env_sync(lmdb_of(l->copy.to)->current, ec);
}

enum err lmdb_defrag_step(struct backend *b, size_t step_bytes, struct copy_goal goal, bool *done,
                          struct err_ctx *ec)
{
    struct lmdb *l = lmdb_of(b);
    ASSERT(l->txn == NULL);
    enum err e = OK;
    if (l->failed != OK) {
        e = err_set(ec, l->failed, "failed before");
    } else if (l->old_fd < 0) {
        e = lmdb_or_full(l, copy_step(l, step_bytes, goal, ec), ec);
    }
    if (e != OK) {
        lmdb_defrag_cancel(b);
    }
    if (l->old_fd >= 0) {
        lmdb_file_release_step(&l->old_fd);
    }
    *done = l->copy.to == NULL && l->old_fd < 0;
    return err_wrap(ec, e, "defragment store in %s", l->dir);
}

void lmdb_defrag_cancel(struct backend *b)
{
    struct lmdb *l = lmdb_of(b);
    if (l->copy.to != NULL) {
        l->copy.to->ops->close(&l->copy.to);
        lmdb_discard_new(l);
    }
    backend_copy_deinit(&l->copy);
    if (l->old_fd >= 0) {
        /* the old file has no name, so closing frees its remaining blocks */
        (void)close(l->old_fd);
        l->old_fd = -1;
    }
}
