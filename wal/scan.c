/* scan.c - see scan.h. */
#include "wal/scan.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/rare.h"
#include "wal/dir.h"
#include "wal/replay.h"
#include "wal/wal_internal.h"

struct scanner {
    struct vfs *vfs;
    const char *dir;
    struct err_ctx *ec;
    struct wal_scan *scan;
    uint64_t seen; /* index of the last entry read */
};

/* Read a segment's head. If `file` is not NULL, the segment stays open in *file, and the caller
 * closes it. */
static enum err load_head(const struct scanner *s, uint64_t sequence, struct wal_segment_head *head,
                          struct vfs_file **file)
{
    char name[WAL_NAME_BYTES];
    wal_segment_name(sequence, name);
    char *path = wal_path(s->dir, name);
    struct vfs_file *f = NULL;
    enum err e = s->vfs->ops->open(s->vfs, path, VFS_READ, &f, s->ec);
    free(path);
    if (e != OK) {
        return e;
    }
    e = wal_read_head(f, sequence, head, s->ec);
    if (e == OK && file != NULL) {
        *file = f;
    } else {
        f->ops->close(f);
    }
    return e;
}

static enum err not_found(const struct scanner *s)
{
    RARE("a scan asks for an entry that the log has dropped");
    return err_set(s->ec, ERR_NOT_FOUND, "the log does not hold entry %" PRIu64,
                   s->scan->after + 1);
}

static struct wal_cursor start_of(const struct wal_segment_head *h)
{
    return (struct wal_cursor){h->sequence, WAL_SEGMENT_HEAD_BYTES, h->chain_start,
                               (struct wal_position){h->first_index - 1, h->last_term, 0}};
}

/* Go to the newest segment that was begun before the first wanted entry was written. */
static enum err seek(const struct scanner *s)
{
    struct wal_names names;
    enum err e = wal_names_read(s->vfs, s->dir, &names, s->ec);
    if (e != OK) {
        return e;
    }
    bool found = false;
    struct wal_segment_head head = {0};
    for (size_t i = names.n_segments; e == OK && !found && !head.starts_over && i > 0; i--) {
        e = load_head(s, names.segments[i - 1], &head, NULL);
        found = e == OK && head.first_index <= s->scan->after + 1;
    }
    wal_names_deinit(&names);
    if (found) {
        s->scan->cursor = start_of(&head);
    }
    return found || e != OK ? e : not_found(s);
}

static enum err on_entry(void *arg, const struct wal_entry *e, uint64_t chain)
{
    (void)chain;
    struct scanner *s = arg;
    struct wal_scan *scan = s->scan;
    if (!scan->follows && s->seen >= scan->after && e->index <= s->seen && e->index <= scan->last) {
        return err_set(s->ec, ERR_CORRUPT, "entry %" PRIu64 " was written twice", e->index);
    }
    s->seen = e->index;
    if (e->index == scan->after) {
        scan->after_term = e->term;
    }
    if (e->index <= scan->after || (e->index > scan->last && !scan->follows)) {
        return OK;
    }
    if (scan->n == scan->cap) {
        scan->cap = scan->cap == 0 ? 64 : 2 * scan->cap;
        scan->entries = xrealloc(scan->entries, scan->cap * sizeof(*e));
    }
    scan->entries[scan->n] = *e;
    scan->entries[scan->n++].data = e->data == NULL ? NULL : buf_ref(e->data);
    scan->bytes += WAL_RECORD_HEAD_BYTES + buf_slice(e->data).len;
    return OK;
}

static bool has_enough(void *arg)
{
    const struct scanner *s = arg;
    if (s->scan->follows && s->scan->n == 0) {
        return false; /* the entries before the cursor may have been replaced since */
    }
    return s->seen >= s->scan->last || s->scan->bytes >= s->scan->bytes_max;
}

/* Read on from the cursor until the scan has enough. If the segment ends first, check that the next
 * one continues it, and move the cursor there. */
static enum err read_segment(struct scanner *s)
{
    struct wal_cursor *c = &s->scan->cursor;
    struct wal_segment_head head;
    struct wal_segment_head next = {0};
    enum err e = load_head(s, c->sequence + 1, &next, NULL);
    bool sealed = e == OK;
    if (next.starts_over) {
        return not_found(s);
    }
    struct vfs_file *file = NULL;
    e = e == OK || e == ERR_NOT_FOUND ? load_head(s, c->sequence, &head, &file) : e;
    if (e != OK) {
        return e;
    }
    char name[WAL_NAME_BYTES];
    wal_segment_name(c->sequence, name);
    const struct wal_visitor visitor = {.entry = on_entry, .arg = s};
    struct wal_replay r = {.visit = &visitor, .chain = c->chain, .last = c->last};
    const struct wal_replay_segment_args args = {.file = file,
                                                 .name = name,
                                                 .head = &head,
                                                 .from = c->offset,
                                                 .sealed_end = sealed ? next.previous_end : 0,
                                                 .enough = has_enough,
                                                 .reads_little = s->scan->follows};
    e = wal_replay_segment(&r, &args, &c->offset, s->ec);
    file->ops->close(file);
    c->chain = r.chain;
    c->last = r.last;
    if (e != OK || has_enough(s)) {
        return e;
    }
    if (!sealed || next.previous_chain != r.chain || next.first_index != r.last.index + 1) {
        return err_set(s->ec, ERR_CORRUPT, "%s: the log breaks off behind entry %" PRIu64, name,
                       r.last.index);
    }
    RARE("a scan goes on in the next segment");
    *c = start_of(&next);
    return OK;
}

enum err wal_scan(struct vfs *vfs, const char *dir, struct wal_scan *scan, struct err_ctx *ec)
{
    struct scanner s = {.vfs = vfs, .dir = dir, .ec = ec, .scan = scan};
    bool fits =
        scan->cursor.offset != 0 && (scan->follows || scan->cursor.last.index == scan->after);
    RARE_IF(fits, "a scan goes on at its cursor");
    enum err e = fits ? OK : seek(&s);
    s.seen = scan->cursor.last.index;
    scan->after_term = s.seen == scan->after ? scan->cursor.last.term : 0;
    while (e == OK && !has_enough(&s)) {
        e = read_segment(&s);
    }
    return e == OK && scan->n == 0 ? not_found(&s) : e;
}

void wal_scan_reset(struct wal_scan *scan)
{
    for (size_t i = 0; i < scan->n; i++) {
        buf_unref(&scan->entries[i].data);
    }
    free(scan->entries);
    *scan = (struct wal_scan){0};
}
