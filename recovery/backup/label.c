/* label.c - see label.h. */
#include "recovery/backup/label.h"

#include <assert.h>
#include <endian.h>
#include <fcntl.h>
#include <unistd.h>
#include <zstd.h>

#include "base/files.h"
#include "base/hash.h"
#include "recovery/backup/archive.h"

#define MAGIC (ZSTD_MAGIC_SKIPPABLE_START + 0xBu)
#define NAMED_LATE 1u
#define HAS_LOG 2u
#define UNCONFIRMED 4u
#define COMPRESSED 8u
#define HAS_TIMES 16u
enum { HEAD, SERIES, SEQUENCE, HISTORY, INDEX, REVISION, FLAGS, SUM, N_FIELDS };
static_assert(N_FIELDS * sizeof(uint64_t) == BACKUP_LABEL_BYTES, "the fields fill the label");

static uint64_t frame_head(void)
{
    return htole64((uint64_t)(BACKUP_LABEL_BYTES - sizeof(uint64_t)) << 32 | MAGIC);
}

static uint64_t sum_of(const uint64_t fields[N_FIELDS])
{
    return htobe64(crc32c(0, fields, SUM * sizeof(uint64_t)));
}

bool backup_label_write(FILE *file, const struct backup_label *label)
{
    uint64_t fields[N_FIELDS] = {
        [HEAD] = frame_head(),
        [SERIES] = htobe64(label->series),
        [SEQUENCE] = htobe64(label->sequence),
        [HISTORY] = htobe64(label->history),
        [INDEX] = htobe64(label->index),
        [REVISION] = htobe64((uint64_t)label->revision),
        [FLAGS] =
            htobe64((label->named_late ? NAMED_LATE : 0) | (label->has_log ? HAS_LOG : 0) |
                    (label->unconfirmed ? UNCONFIRMED : 0) | (label->compressed ? COMPRESSED : 0) |
                    (label->has_times ? HAS_TIMES : 0)),
    };
    fields[SUM] = sum_of(fields);
    return fwrite(fields, sizeof(fields), 1, file) == 1 && fflush(file) == 0;
}

enum err backup_label_load(const char *path, struct backup_label *out, struct err_ctx *ec)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return files_fail("open", path, ec);
    }
    uint64_t fields[N_FIELDS];
    bool is_log = archive_stem_length(path, ARCHIVE_LOG) > 0;
    /* The seek fails in a file that is too short for a label. */
    ssize_t n = is_log || lseek(fd, -(off_t)sizeof(fields), SEEK_END) >= 0
                    ? read(fd, fields, sizeof(fields))
                    : 0;
    file_close(fd);
    if (n < 0) {
        return files_fail("read", path, ec);
    }
    if (n != (ssize_t)sizeof(fields) || fields[HEAD] != frame_head() ||
        fields[SUM] != sum_of(fields)) {
        return ERR_NOT_FOUND;
    }
    *out = (struct backup_label){
        .series = be64toh(fields[SERIES]),
        .sequence = be64toh(fields[SEQUENCE]),
        .history = be64toh(fields[HISTORY]),
        .index = be64toh(fields[INDEX]),
        .revision = (int64_t)be64toh(fields[REVISION]),
        .named_late = (be64toh(fields[FLAGS]) & NAMED_LATE) != 0,
        .has_log = (be64toh(fields[FLAGS]) & HAS_LOG) != 0,
        .unconfirmed = (be64toh(fields[FLAGS]) & UNCONFIRMED) != 0,
        .compressed = (be64toh(fields[FLAGS]) & COMPRESSED) != 0,
        .has_times = (be64toh(fields[FLAGS]) & HAS_TIMES) != 0,
    };
    return OK;
}

bool backup_label_read(const char *path, struct backup_label *out)
{
    return backup_label_load(path, out, NULL) == OK;
}

enum err backup_label_match(const char *log, const struct backup_label *snapshot,
                            struct err_ctx *ec)
{
    struct backup_label label;
    if (snapshot->series == 0) {
        return OK;
    }
    if (access(log, R_OK) != 0) {
        return files_fail("open", log, ec);
    }
    if (!backup_label_read(log, &label)) {
        return err_set(ec, ERR_CORRUPT, "%s is truncated or lacks its first frame", log);
    }
    return label.series == snapshot->series && label.sequence == snapshot->sequence
               ? OK
               : err_set(ec, ERR_CORRUPT, "%s is the log of another backup", log);
}
