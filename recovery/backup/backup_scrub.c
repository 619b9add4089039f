/* backup_scrub.c - how the backup thread finds damage in old backups before a restore does.
 *
 * A pass reads each of the member's backups, and verifies the checksums of its frames. The first
 * pass begins one scrub interval after the start. A snapshot whose file has changed is read at once.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/mem.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/backup_internal.h"

/* The backups are several times as large as the store, so their passes are this much rarer. */
#define INTERVALS_PER_PASS 24u
#define STEP_BYTES_MAX (UINT64_C(256) << 20)
#define READ_BYTES ((size_t)128 << 10)

void backup_scrub_close(struct backup *b)
{
    struct scrub_state *s = &b->scrub;
    if (s->stem != NULL) {
        close_file(&s->snapshot);
        ZSTD_freeDStream(s->zstd);
        log_walk_close(&s->log);
        free(s->stem);
        s->stem = NULL;
    }
}

/* A snapshot that cannot be opened counts as none. The error may pass, so it is not taken for
 * damage: each refresh of the catalog tries the file again, and marks it as changed. */
static void open_backup(struct backup *b, struct catalog_entry *entry)
{
    struct scrub_state *s = &b->scrub;
    entry->is_changed = false;
    const struct file_path snapshot = backup_file(entry->stem, ARCHIVE_SNAPSHOT);
    s->snapshot = fopen(snapshot.text, "re");
    if (s->snapshot == NULL) {
        struct err_ctx ec;
        entry->read_error = files_fail("open", snapshot.text, &ec);
        if (entry->read_error != ERR_NOT_FOUND) {
            log_warn(b->config.log, "cannot open a backup to check it", F_STR("error", ec.text));
        }
        return;
    }
    s->stem = xstrdup(entry->stem);
    s->zstd = ZSTD_createDStream();
    ASSERT(s->zstd != NULL);
    s->frame_left = 0;
    const struct file_path path = backup_file(s->stem, ARCHIVE_LOG);
    const struct open_log *open = &b->log.files[PREVIOUS];
    s->log = log_walk_open(path.text);
    s->log.verify_from = 0;
    if (open->file != NULL && strcmp(open->path.text, path.text) == 0) {
        s->log.size = open->bytes;
    } else if (s->log.fd < 0 && files_exist(path.text)) {
        s->log.size = UINT64_MAX; /* so that read_log reports a log that cannot be opened */
    }
}

/* Opens the next backup to read, if there is one. */
static void choose(struct backup *b)
{
    struct scrub_state *s = &b->scrub;
    struct catalog *catalog = &b->retention.catalog;
    bool is_passing = now_ms() >= s->pass_ms;
    for (struct catalog_entry *e = catalog->entries; e < catalog->entries + catalog->n; e++) {
        bool is_next = is_passing && e->label.sequence > s->passed;
        if (e->label.series == b->retention.series && catalog_has_snapshot(e) &&
            (is_next || e->is_changed)) {
            s->passed = is_next ? e->label.sequence : s->passed;
            open_backup(b, e);
            return;
        }
    }
    if (is_passing) {
        s->pass_ms = now_ms() + INTERVALS_PER_PASS * b->config.scrub_interval_ms;
        s->passed = 0;
        (void)retention_prune(&b->retention, 0); /* the next snapshot tries again */
    }
}

/* The backup that is being read; NULL: it was removed meanwhile. */
static struct catalog_entry *entry_of(struct backup *b)
{
    struct catalog *catalog = &b->retention.catalog;
    for (struct catalog_entry *e = catalog->entries; e < catalog->entries + catalog->n; e++) {
        if (strcmp(e->stem, b->scrub.stem) == 0) {
            return e;
        }
    }
    return NULL;
}

/* Reads the next piece of the snapshot. Returns the bytes that it unpacked to. */
static uint64_t read_snapshot(struct backup *b, struct catalog_entry *entry)
{
    struct scrub_state *s = &b->scrub;
    uint8_t *room = xalloc(2 * READ_BYTES);
    ZSTD_inBuffer in = {room, fread(room, 1, READ_BYTES, s->snapshot), 0};
    uint64_t bytes = 0;
    while (in.pos < in.size && !ZSTD_isError(s->frame_left)) {
        ZSTD_outBuffer out = {room + READ_BYTES, READ_BYTES, 0};
        s->frame_left = ZSTD_decompressStream(s->zstd, &out, &in);
        bytes += out.pos;
    }
    free(room);
    if (in.size == 0 || ZSTD_isError(s->frame_left)) {
        entry->health = s->frame_left == 0 && !ferror(s->snapshot) ? BACKUP_SOUND : BACKUP_DAMAGED;
        close_file(&s->snapshot);
    }
    if (s->snapshot == NULL && entry->health == BACKUP_DAMAGED) {
        log_warn(b->config.log, "a backup is damaged and does not count towards the retention",
                 F_STR("path", backup_file(s->stem, ARCHIVE_SNAPSHOT).text));
    }
    return MAX(bytes, in.size);
}

/* Reads the next frame of the log, and returns its size. At the end it closes the backup. */
static uint64_t read_log(struct backup *b, struct catalog_entry *entry)
{
    struct scrub_state *s = &b->scrub;
    struct log_frame frame;
    if (log_walk_next(&s->log, &frame)) {
        return frame.bytes;
    }
    if (s->log.at < s->log.size && entry->log_damage_at == 0) {
        entry->log_damage_at = s->log.at;
        log_warn(b->config.log, "an archived log cannot be read to its end",
                 F_STR("path", backup_file(s->stem, ARCHIVE_LOG).text),
                 F_UINT("offset", s->log.at));
    }
    backup_scrub_close(b);
    return 0;
}

void backup_scrub(struct backup *b)
{
    struct scrub_state *s = &b->scrub;
    if (b->config.scrub_interval_ms == 0 || now_ms() < s->due_ms) {
        return;
    }
    if (s->stem == NULL) {
        choose(b);
    }
    struct catalog_entry *entry = s->stem != NULL ? entry_of(b) : NULL;
    if (entry == NULL) {
        backup_scrub_close(b);
        return;
    }
    uint64_t rate = b->config.scrub_bytes_per_s;
    rate = rate == 0 ? STEP_BYTES_MAX : MIN(rate, STEP_BYTES_MAX);
    uint64_t began_ms = now_ms(), bytes = 0;
    while (bytes < rate && s->stem != NULL && !b->stopping && !b->is_behind) {
        bytes += s->snapshot != NULL ? read_snapshot(b, entry) : read_log(b, entry);
        b->n_steps++;
    }
    s->due_ms = began_ms + bytes * 1000 / rate;
}
