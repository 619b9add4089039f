/* heal_keep.c - the stores that are set aside. See heal.h.
 *
 * A store that passes the check may be the only copy of some writes. It gets the name HEAL_KEPT
 * with a new number, and only an operator deletes it. Each step is one rename, so a crash leaves
 * the file under one of its two names.
 */
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/files.h"
#include "engine/check.h"
#include "raft/member/space.h"
#include "recovery/migrate/store_file.h"
#include "tools/pintle/heal/heal_internal.h"

static struct file_path full_path(const struct heal *h, const char *name)
{
    char dir[PATH_MAX];
    const char *given = h->server->config.snap_dir;
    return files_join(realpath(given, dir) != NULL ? dir : given, name);
}

/* 0: `name` is not that of a kept store. */
static unsigned long number_of(const char *name)
{
    return strstr(name, HEAL_KEPT) == name ? strtoul(name + strlen(HEAL_KEPT), NULL, 10) : 0;
}

static void note_highest(void *arg, const char *name)
{
    unsigned long *highest = arg;
    *highest = number_of(name) > *highest ? number_of(name) : *highest;
}

static void list_names(struct heal *h, void (*each)(void *arg, const char *name), void *arg)
{
    struct vfs *v = vfs_real();
    struct err_ctx ec = {{0}};
    enum err e = v->ops->list(v, h->server->config.snap_dir, each, arg, &ec);
    if (e != OK) {
        server_restart(h->server, e, ec.text);
    }
}

static void report(void *arg, const char *name)
{
    const struct heal *h = arg;
    if (number_of(name) > 0) {
        log_warn(h->server->config.log, "a sound store that a repair has replaced is kept",
                 F_STR("path", full_path(h, name).text),
                 F_STR("next-step",
                       "it may hold writes that the cluster lacks: read it with "
                       "`pintleutl snapshot restore --skip-hash-check`, or delete it"));
    }
}

void heal_keep_sound(struct heal *h, const char *name)
{
    if (!heal_file_exists(h, name)) {
        return;
    }
    unsigned long highest = 0;
    list_names(h, note_highest, &highest);
    char *kept = xasprintf(HEAL_KEPT "%lu", highest + 1);
    heal_file_rename(h, name, kept);
    report(h, kept);
    free(kept);
}

void heal_report_kept(struct heal *h)
{
    list_names(h, report, h);
}

/* In a directory of data format 2, HEAL_EVIDENCE may be a diverged but undamaged store. That may be
 * the only copy of some writes, so it gets a HEAL_KEPT name before it could be overwritten. */
static void rescue_evidence(struct heal *h)
{
    struct store_check check = {.decompresses = true};
    struct err_ctx ec = {{0}};
    if (heal_file_exists(h, HEAL_EVIDENCE) &&
        store_check_file(full_path(h, HEAL_EVIDENCE).text, &check, &ec) != ERR_CORRUPT &&
        !check.bad_sector) {
        heal_keep_sound(h, HEAL_EVIDENCE);
    }
}

/* If a rebuild is under way, the damaged store is that rebuild's incomplete result. It is then
 * deleted, so that it does not overwrite the original store, which is the better evidence. */
void heal_keep_damaged(struct heal *h, const char *reason)
{
    rescue_evidence(h);
    if (heal_file_exists(h, HEAL_REBUILDING) && heal_file_exists(h, HEAL_EVIDENCE)) {
        heal_file_mark(h, LAYOUT_STORE, false);
    } else {
        heal_file_rename(h, LAYOUT_STORE, HEAL_EVIDENCE);
        heal_file_mark(h, HEAL_REBUILDING, true);
    }
    repair_step(h->server->repairs, REPAIR_STORE, "set-aside",
                "the store is damaged, and is kept as " HEAL_EVIDENCE ": %s", reason);
}

static enum err stop_at_record(void *arg, enum bucket bucket, struct slice key, struct slice value)
{
    (void)arg, (void)bucket, (void)key, (void)value;
    return ERR_EXISTS;
}

static bool has_records(const struct heal *h)
{
    const struct store_reading reading = {BUCKET_BIT(BUCKET_KEY), stop_at_record, NULL};
    struct err_ctx ignored = {{0}};
    return store_read_file(full_path(h, LAYOUT_STORE).text, &reading, &ignored) == ERR_EXISTS;
}

/* If the old store is too damaged to give its sizes, this returns 0. Then --compress-values alone
 * decides whether the new store is compressed. */
int64_t heal_former_plain_bytes(struct heal *h)
{
    struct store_sizes sizes = {0};
    if (heal_file_exists(h, HEAL_REBUILDING)) {
        sizes = store_sizes_at(full_path(h, HEAL_EVIDENCE).text);
    } else if (heal_file_exists(h, LAYOUT_DIVERGED) && !has_records(h)) {
        /* No resync could repair the diverged store, so it was set aside as the newest kept one. */
        unsigned long highest = 0;
        list_names(h, note_highest, &highest);
        char *kept = xasprintf(HEAL_KEPT "%lu", highest);
        sizes = store_sizes_at(full_path(h, kept).text);
        free(kept);
    }
    return sizes.is_compressed ? sizes.plain_bytes : 0;
}

static void on_flushed(struct member_op *op)
{
    heal_answered(CONTAINER_OF(op, struct heal, flush));
}

enum err heal_commit_store(struct heal *h, struct err_ctx *ec)
{
    h->flush = (struct member_op){.kind = MEMBER_FLUSH, .done = on_flushed};
    h->n_unanswered = 1; /* needs no lock, since no request is outstanding */
    enum err e = member_submit(h->server->member, &h->flush);
    if (e == OK) {
        e = heal_wait(h) ? h->flush.err : ERR_STOPPED;
    }
    if (e != OK) {
        return err_set(ec, e, "cannot commit the store: %s", err_text(e));
    }
    /* LMDB does not sync a commit's meta page until the next commit, so sync the file now. */
    e = files_sync(full_path(h, LAYOUT_STORE).text, ec);
    if (e == ERR_IO) {
        server_restart(h->server, e, ec->text);
    }
    return e;
}

enum err heal_check_room(struct heal *h, struct err_ctx *ec)
{
    struct vfs *v = vfs_real();
    struct stat st;
    uint64_t free_bytes = 0;
    if (fstatat(h->dir, LAYOUT_STORE, &st, 0) != 0 ||
        v->ops->free_bytes(v, h->server->config.snap_dir, &free_bytes, NULL) != OK) {
        return OK; /* if there is no room, the resync fails later */
    }
    uint64_t needed_bytes = (uint64_t)(st.st_size + SPACE_LOW_BYTES);
    if (free_bytes >= needed_bytes) {
        return OK;
    }
    return err_set(ec, ERR_NO_DISK,
                   "the repair needs %" PRIu64 " free bytes and the disk has %" PRIu64
                   "; no kept store is deleted: make room, or move %s* elsewhere",
                   needed_bytes, free_bytes, full_path(h, HEAL_KEPT).text);
}
