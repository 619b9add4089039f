/* roll_forward.c - see roll_forward.h. */
#include "tools/pintleutl/roll_forward.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "tools/backup/archive.h"
#include "tools/migrate/replay.h"

#define LATEST INT64_MAX

struct rolling {
    struct engine *engine;
    int64_t revision;
    struct err_ctx *ec;
};

static enum err apply(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    struct rolling *r = arg;
    uint64_t next = engine_applied_index(r->engine) + 1;
    if (entry->index < next) {
        return OK;
    }
    if (entry->index > next || entry->term < engine_applied_term(r->engine)) {
        return err_set(r->ec, ERR_CORRUPT, "entry %" PRIu64 " is missing", next);
    }
    enum err e = replay_entries(r->engine, entry, 1, r->ec);
    return e == OK && engine_revision(r->engine) == r->revision ? ERR_END : e;
}

static enum err roll(struct rolling *r, const char *log)
{
    int64_t first = engine_revision(r->engine);
    if (first >= r->revision) {
        return first == r->revision
                   ? OK
                   : err_set(r->ec, ERR_INVALID,
                             "the snapshot is at revision %" PRId64 " already; use an earlier one",
                             first);
    }
    enum err e = archive_read(log, &(struct wal_visitor){.entry = apply, .arg = r}, r->ec);
    if (e == ERR_END || (e == OK && r->revision == LATEST)) {
        r->ec->text[0] = '\0';
        return OK;
    }
    e = e == OK ? err_set(r->ec, ERR_INVALID, "use a later snapshot") : e;
    return err_wrap(r->ec, e, "the snapshot and its log reach revisions %" PRId64 " to %" PRId64,
                    first, engine_revision(r->engine));
}

enum err roll_forward(struct store_file *file, const char *path, const char *wanted,
                      const char *scratch, int64_t *reached, struct err_ctx *ec)
{
    char *end = NULL;
    struct rolling r = {.revision = strtoll(wanted, &end, 10), .ec = ec};
    if (strcmp(wanted, "latest") == 0) {
        r.revision = LATEST;
    } else if (*end != '\0' || r.revision <= 0 || r.revision == LATEST) {
        return err_set(ec, ERR_INVALID, "--to-revision takes a revision or \"latest\"");
    }
    size_t stem = archive_stem_length(path, ARCHIVE_SNAPSHOT);
    if (stem == 0 || !file->has_sum) {
        return err_set(ec, ERR_INVALID,
                       "--to-revision needs a whole scheduled snapshot, NAME" ARCHIVE_SNAPSHOT
                       ", with NAME" ARCHIVE_LOG " beside it");
    }
    char *log = xasprintf("%.*s" ARCHIVE_LOG, (int)stem, path);
    enum err e = store_file_check_sum(file, ec);
    e = e == OK ? store_file_read_head(file, ec) : e;
    e = e == OK ? vfs_real()->ops->mkdir(vfs_real(), scratch, ec) : e;
    e = e == OK ? replay_open(file, scratch, &r.engine, ec) : e;
    e = e == OK ? roll(&r, log) : e;
    *reached = e == OK ? engine_revision(r.engine) : 0;
    free(log);
    return replay_close(&r.engine, e, scratch, file, ec);
}
