/* fetch.c - see fetch.h.
 *
 * An object counts only if it has the checksum in its name. A piece must also join the entry that
 * was applied last, and each of its frames must lead to the revision that its member had.
 */
#include "tools/lib/offsite/fetch.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "api/age/age.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/timestamp.h"
#include "tools/lib/backup/archive.h"
#include "tools/lib/backup/stamp.h"
#include "tools/lib/migrate/layout.h"
#include "tools/lib/migrate/replay.h"
#include "tools/lib/offsite/chain.h"
#include "tools/lib/offsite/inventory.h"

#define PIECE_BYTES_MAX (2 * ARCHIVE_FRAME_BYTES_MAX)
#define PATIENCE_MS 300000u
#define PROGRESS_MS 10000u
#define HISTORIES_NAMED 4u /* in an error, which has little room */

struct fetch {
    const struct offsite_request *request;
    struct offsite_result result;
    struct chain_target target;
    struct age_identities identities;
    struct s3 *s3; /* owned */
    struct inventory inventory;
    struct offsite_set set;
    struct file_path store_dir;
    struct engine *engine; /* owned */
    uint64_t mark;         /* of the entry that was applied last; 0: unknown */
    bool is_there;
    struct err_ctx damage; /* of the last object that was passed over */
};

static bool is_given(const char *text)
{
    return text != NULL && text[0] != '\0';
}

struct time_text {
    char text[TIMESTAMP_BYTES];
};

static struct time_text time_text(uint64_t ms)
{
    struct time_text out;
    (void)timestamp_format((int64_t)ms * 1000, TIMESTAMP_SECONDS, out.text);
    return out;
}

/* --- what is wanted --- */

static enum err read_target(struct fetch *f, struct err_ctx *ec)
{
    const struct offsite_request *r = f->request;
    f->target = (struct chain_target){INT64_MAX, UINT64_MAX};
    if (is_given(r->revision) && is_given(r->time)) {
        return err_set(ec, ERR_INVALID, "give either --to-revision or --to-time");
    }
    if (is_given(r->revision) && strcmp(r->revision, "latest") != 0) {
        char *end = NULL;
        f->target.revision = strtoll(r->revision, &end, 10);
        if (*end != '\0' || f->target.revision <= 0 || f->target.revision == INT64_MAX) {
            return err_set(ec, ERR_INVALID, "--to-revision takes a revision or \"latest\"");
        }
    }
    if (is_given(r->time)) {
        int64_t us = 0;
        if (!timestamp_parse(slice_str(r->time), TIMESTAMP_SECONDS, &us) || us < 0) {
            return err_set(ec, ERR_INVALID,
                           "--to-time takes a time with its zone, such as 2026-12-25T06:30:00Z");
        }
        f->target.time_ms = (uint64_t)us / 1000;
    }
    return OK;
}

static enum err ask_for_history(const struct fetch *f, const struct inventory_histories *all,
                                struct err_ctx *ec)
{
    struct bytes text = {0};
    enum err e = OK;
    for (size_t i = 0; e == OK && i < all->n && i < HISTORIES_NAMED; i++) {
        struct inventory newest = {0};
        e = inventory_list_newest(&newest, f->s3, all->found[i], ec);
        bytes_printf(&text, "\n  %s", offsite_history_text(all->found[i]).text);
        if (newest.n > 0) {
            const struct offsite_object *last = &newest.objects[newest.n - 1];
            bytes_printf(&text, ", up to revision %" PRId64 " at %s", last->revision,
                         time_text(last->time_ms).text);
        }
        inventory_deinit(&newest);
    }
    if (all->n > HISTORIES_NAMED) {
        bytes_add_str(&text, "\n  and more, which `pintleutl snapshot list` shows");
    }
    if (e == OK) {
        e = err_set(ec, ERR_INVALID, "it holds %zu histories; choose one with --history:%.*s",
                    all->n, (int)text.len, (const char *)text.data);
    }
    bytes_deinit(&text);
    return e;
}

static enum err choose_history(struct fetch *f, struct err_ctx *ec)
{
    const char *wanted = is_given(f->request->history) ? f->request->history : NULL;
    struct inventory_histories all;
    enum err e = inventory_histories(f->s3, wanted, &all, ec);
    if (e != OK) {
        return e;
    }
    for (size_t i = 0; i < all.n; i++) {
        if (wanted != NULL ? strcmp(offsite_history_text(all.found[i]).text, wanted) == 0
                           : all.n == 1) {
            f->result.history = all.found[i];
            return OK;
        }
    }
    if (wanted != NULL) {
        return err_set(ec, ERR_NOT_FOUND, "it holds no history %s; see `pintleutl snapshot list`",
                       wanted);
    }
    return all.n > 0 ? ask_for_history(f, &all, ec)
                     : err_set(ec, ERR_NOT_FOUND, "it holds no backups");
}

static enum err list_after(struct fetch *f, enum offsite_kind kind, uint64_t index,
                           struct err_ctx *ec)
{
    enum err e = inventory_list_after(&f->inventory, f->s3, f->result.history, kind, index, ec);
    f->set = inventory_set(&f->inventory);
    return e;
}

/* --- objects --- */

struct checked {
    struct byte_sink out;
    uint64_t room;
    uint32_t sum;
};

static enum err write_checked(void *arg, struct slice data, struct err_ctx *ec)
{
    struct checked *c = arg;
    if (data.len > c->room) {
        return err_set(ec, ERR_CORRUPT, "it is too large");
    }
    c->room -= data.len;
    c->sum = crc32c(c->sum, data.data, data.len);
    return byte_sink_write(c->out, data, ec);
}

/* An altered header looks like one for another key, so both spoil the object. A refusal of the
 * bucket does not. */
static enum err write_encrypted(void *age, struct slice data, struct err_ctx *ec)
{
    enum err e = byte_sink_write(age_sink(age), data, ec);
    return e == ERR_PERM ? ERR_CORRUPT : e;
}

static enum err download(struct fetch *f, const struct offsite_object *object, struct byte_sink out,
                         struct err_ctx *ec)
{
    if (object->keys != 0 && f->identities.n == 0) {
        return err_set(ec, ERR_INVALID,
                       "it is encrypted; name the secret key's file in --identity");
    }
    struct checked checked = {out, object->kind == OFFSITE_PIECE ? PIECE_BYTES_MAX : UINT64_MAX, 0};
    struct byte_sink sink = {write_checked, &checked};
    struct age_stream *age = object->keys != 0 ? age_decrypt_begin(&f->identities, sink) : NULL;
    sink = age != NULL ? (struct byte_sink){write_encrypted, age} : sink;
    enum err e = s3_get(f->s3, offsite_name_of(object).text, sink, ec);
    e = e == ERR_NOT_FOUND ? ERR_CORRUPT : e; /* removed since the listing */
    e = e == OK && age != NULL ? age_commit(&age, ec) : e;
    age_abort(&age);
    return e == OK && checked.sum != object->sum
               ? err_set(ec, ERR_CORRUPT, "it is cut or altered: the checksum in its name differs")
               : e;
}

static enum err pass_over(struct fetch *f, struct offsite_object *object, enum err e,
                          struct err_ctx *ec)
{
    (void)err_wrap(ec, e, "%s", offsite_name_of(object).text);
    if (e != ERR_CORRUPT) {
        return e;
    }
    object->is_spoiled = true;
    f->result.n_damaged++;
    f->damage = *ec;
    log_warn(f->request->log, "an object in the bucket cannot be used", F_STR("error", ec->text));
    return OK;
}

/* --- the snapshot --- */

static enum err open_snapshot(struct fetch *f, const struct offsite_object *snapshot,
                              struct err_ctx *ec)
{
    struct store_file file;
    files_remove(f->store_dir.text);
    enum err e = store_file_open(f->result.snapshot.text, &file, ec);
    e = e == OK ? store_file_check_sum(&file, ec) : e;
    e = e == OK ? store_file_read_head(&file, ec) : e;
    e = e == OK ? vfs_real()->ops->mkdir(vfs_real(), f->store_dir.text, ec) : e;
    e = e == OK ? replay_open(&file, f->store_dir.text, &f->engine, ec) : e;
    store_file_close(&file);
    if (e == OK && (engine_applied_index(f->engine) != snapshot->index ||
                    engine_revision(f->engine) > snapshot->revision)) {
        engine_close(&f->engine);
        return err_set(ec, ERR_CORRUPT, "it is not the snapshot that its name describes");
    }
    return e;
}

static enum err load_snapshot(struct fetch *f, const struct offsite_object *snapshot,
                              struct err_ctx *ec)
{
    const char *path = f->result.snapshot.text;
    FILE *file = fopen(path, "we");
    if (file == NULL) {
        return files_fail("create", path, ec);
    }
    enum err e = download(f, snapshot, byte_sink_to_file(file), ec);
    if (fclose(file) != 0 && e == OK) {
        e = files_fail("write", path, ec);
    }
    f->result.time_ms = snapshot->time_ms;
    return e == OK ? open_snapshot(f, snapshot, ec) : e;
}

static enum err explain_no_base(const struct fetch *f, struct err_ctx *ec)
{
    const struct offsite_object *oldest = f->set.objects;
    if (f->result.n_damaged > 0) {
        return err_set(ec, ERR_CORRUPT, "no snapshot can be used: %s", f->damage.text);
    }
    if (f->set.n == 0) {
        return err_set(ec, ERR_NOT_FOUND, "it holds no snapshot");
    }
    return err_set(ec, ERR_INVALID, "its oldest snapshot is later: revision %" PRId64 " at %s",
                   oldest->revision, time_text(oldest->time_ms + 999).text);
}

static enum err load_base(struct fetch *f, struct err_ctx *ec)
{
    enum err e = list_after(f, OFFSITE_SNAPSHOT, 0, ec);
    while (e == OK && f->engine == NULL) {
        struct offsite_object *snapshot = chain_base(f->set, f->target);
        if (snapshot == NULL) {
            return explain_no_base(f, ec);
        }
        e = load_snapshot(f, snapshot, ec);
        e = e == OK ? OK : pass_over(f, snapshot, e, ec);
    }
    f->is_there = e == OK && engine_revision(f->engine) == f->target.revision;
    return e;
}

/* --- the pieces --- */

struct applying {
    struct fetch *f;
    struct err_ctx *ec;
};

static enum err not_joined(struct err_ctx *ec, uint64_t index)
{
    return err_set(ec, ERR_CORRUPT, "it does not continue entry %" PRIu64, index);
}

static enum err apply_entry(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    const struct applying *a = arg;
    struct fetch *f = a->f;
    uint64_t applied = engine_applied_index(f->engine);
    uint64_t term = engine_applied_term(f->engine);
    if (entry->index < applied) {
        return OK;
    }
    uint64_t mark = backup_mark(entry->index, entry->term, buf_slice(entry->data));
    bool joins = entry->index == applied ? entry->term == term && (f->mark == 0 || f->mark == mark)
                                         : entry->index == applied + 1 && entry->term >= term;
    if (!joins) {
        return not_joined(a->ec, applied);
    }
    f->mark = mark;
    enum err e = entry->index > applied ? replay_entries(f->engine, entry, 1, a->ec) : OK;
    f->is_there = engine_revision(f->engine) == f->target.revision;
    return e == OK && f->is_there ? ERR_END : e;
}

static enum err apply_frame(struct fetch *f, const struct backup_stamp *stamp, struct slice frame,
                            struct err_ctx *ec)
{
    uint64_t applied = engine_applied_index(f->engine);
    if (stamp->last < applied) {
        return OK;
    }
    if (stamp->first == applied + 1 && f->mark != 0 && stamp->mark_before != 0 &&
        stamp->mark_before != f->mark) {
        return not_joined(ec, applied);
    }
    if (stamp->time_ms > f->target.time_ms) {
        f->is_there = stamp->last > applied;
        return OK;
    }
    size_t torn_bytes = 0;
    const struct wal_visitor visit = {.entry = apply_entry, .arg = &(struct applying){f, ec}};
    enum err e = archive_decode(frame, &visit, &torn_bytes, ec);
    f->result.time_ms = stamp->time_ms > f->result.time_ms ? stamp->time_ms : f->result.time_ms;
    if (e == OK && (f->mark != stamp->mark || engine_revision(f->engine) != stamp->revision)) {
        /* Not ERR_CORRUPT: the entries are applied, so no other piece can mend this. */
        return err_set(ec, ERR_FOREIGN,
                       "entry %" PRIu64 " leads to revision %" PRId64
                       ", but its member had %" PRId64,
                       stamp->last, engine_revision(f->engine), stamp->revision);
    }
    return e == ERR_END ? OK : e;
}

static enum err apply_piece(struct fetch *f, const struct offsite_object *piece, struct err_ctx *ec)
{
    struct bytes content = {0};
    enum err e = download(f, piece, byte_sink_to_bytes(&content), ec);
    for (struct slice rest = bytes_slice(&content); e == OK && rest.len > 0 && !f->is_there;) {
        struct backup_stamp stamp;
        struct slice frame;
        e = backup_stamp_take(&rest, &stamp, &frame)
                ? apply_frame(f, &stamp, frame, ec)
                : err_set(ec, ERR_CORRUPT, "the frame at byte %zu is damaged",
                          content.len - rest.len);
    }
    bytes_deinit(&content);
    if (e == OK && !f->is_there && engine_applied_index(f->engine) != piece->index) {
        return err_set(ec, ERR_CORRUPT, "it is not the piece that its name describes");
    }
    f->result.n_pieces += e == OK ? 1 : 0;
    return e;
}

/* No piece continues the store. OK if nothing that was asked for lies beyond it. */
static enum err explain_end(const struct fetch *f, struct err_ctx *ec)
{
    uint64_t applied = engine_applied_index(f->engine);
    const struct offsite_object *beyond = chain_beyond(f->set, applied);
    if (beyond == NULL && f->target.revision == INT64_MAX) {
        if (f->target.time_ms != UINT64_MAX && f->result.time_ms < f->target.time_ms) {
            log_warn(f->request->log,
                     "the log ends before that time: the cluster was idle, or later writes did not "
                     "reach the bucket",
                     F_STR("end", time_text(f->result.time_ms).text));
        }
        return OK;
    }
    if (beyond == NULL) {
        (void)err_set(ec, ERR_INVALID, "the log ends before revision %" PRId64, f->target.revision);
    } else if (beyond->is_spoiled) {
        *ec = f->damage;
    } else {
        (void)err_set(ec, ERR_NOT_FOUND,
                      "the piece with entries %" PRIu64 " to %" PRIu64 " is missing, before %s",
                      applied + 1,
                      beyond->kind == OFFSITE_PIECE ? beyond->first - 1 : beyond->index,
                      offsite_name_of(beyond).text);
    }
    return err_wrap(ec, beyond == NULL ? ERR_INVALID : ERR_CORRUPT,
                    "the last revision that --to-revision can reach is %" PRId64 ", at %s",
                    engine_revision(f->engine), time_text(f->result.time_ms).text);
}

static enum err roll(struct fetch *f, struct err_ctx *ec)
{
    enum err e = list_after(f, OFFSITE_PIECE, engine_applied_index(f->engine), ec);
    uint64_t told_ms = clock_now_ms(clock_real());
    while (e == OK && !f->is_there) {
        if (clock_now_ms(clock_real()) - told_ms >= PROGRESS_MS) {
            told_ms = clock_now_ms(clock_real());
            log_info(f->request->log, "applying the archived log",
                     F_INT("revision", engine_revision(f->engine)),
                     F_INT("last-revision", f->set.objects[f->set.n - 1].revision));
        }
        struct offsite_object *piece = chain_next(f->set, engine_applied_index(f->engine));
        if (piece == NULL) {
            return explain_end(f, ec);
        }
        e = apply_piece(f, piece, ec);
        e = e == OK ? OK : pass_over(f, piece, e, ec);
    }
    return e;
}

static enum err fetch(struct fetch *f, struct err_ctx *ec)
{
    s3_set_patience(f->s3, PATIENCE_MS);
    enum err e = choose_history(f, ec);
    e = e == OK ? load_base(f, ec) : e;
    e = e == OK ? roll(f, ec) : e;
    if (e == OK) {
        f->result.revision = engine_revision(f->engine);
    }
    struct store_file file = {0};
    e = replay_close(&f->engine, e, f->store_dir.text, &file, ec);
    store_file_close(&file);
    return err_wrap(ec, e, "%s", s3_location(f->s3));
}

enum err offsite_fetch(const struct offsite_request *request, const char *scratch,
                       struct offsite_result *out, struct err_ctx *ec)
{
    struct fetch *f = xcalloc(1, sizeof(*f));
    f->request = request;
    f->store_dir = files_join(scratch, "store");
    f->result.snapshot = files_join(scratch, "snapshot" ARCHIVE_SNAPSHOT);
    f->result.store = files_join(f->store_dir.text, LAYOUT_STORE);
    enum err e = read_target(f, ec);
    e = e == OK ? s3_open(request->url, &f->s3, ec) : e;
    for (const char *const *file = request->identity_files;
         e == OK && file != NULL && *file != NULL; file++) {
        e = is_given(*file) ? age_identities_add(&f->identities, *file, ec) : OK;
    }
    if (e == OK && mkdir(scratch, 0700) != 0) {
        e = files_fail("create", scratch, ec);
    }
    e = e == OK ? fetch(f, ec) : e;
    if (e == OK) {
        *out = f->result;
    }
    age_identities_wipe(&f->identities);
    inventory_deinit(&f->inventory);
    s3_close(&f->s3);
    free(f);
    return e;
}
