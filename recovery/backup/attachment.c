/* attachment.c - see attachment.h. */
#include "recovery/backup/attachment.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <zstd.h>

#include "base/files.h"
#include "base/hash.h"
#include "base/input_file.h"
#include "base/mem.h"
#include "recovery/backup/label.h"

#define MAGIC (ZSTD_MAGIC_SKIPPABLE_START + 0xCu)
#define EDGE_BYTES (2 * sizeof(uint32_t)) /* of the header, and of the trailer */
#define TAIL_BYTES (ATTACHMENT_BYTES_MAX + 2 * EDGE_BYTES + BACKUP_LABEL_BYTES)

enum err attachment_write(FILE *file, struct slice content, struct err_ctx *ec)
{
    if (content.len > ATTACHMENT_BYTES_MAX) {
        return err_set(ec, ERR_LIMIT, "the keys and settings have more than %zu bytes",
                       ATTACHMENT_BYTES_MAX);
    }
    const uint32_t head[] = {htole32(MAGIC), htole32((uint32_t)(content.len + EDGE_BYTES))};
    const uint32_t end[] = {htole32((uint32_t)content.len),
                            htole32(crc32c(0, content.data, content.len))};
    bool written = fwrite(head, EDGE_BYTES, 1, file) == 1 &&
                   fwrite(content.data, 1, content.len, file) == content.len &&
                   fwrite(end, EDGE_BYTES, 1, file) == 1 && fflush(file) == 0;
    return written ? OK : files_fail("write", "the backup", ec);
}

static uint32_t number_at(const uint8_t *at)
{
    uint32_t number = 0;
    memcpy(&number, at, sizeof(number));
    return le32toh(number);
}

static bool ends_with_one(struct slice tail, struct slice *content)
{
    if (tail.len < 2 * EDGE_BYTES) {
        return false;
    }
    const uint8_t *end = tail.data + tail.len - EDGE_BYTES;
    size_t len = number_at(end);
    if (len > tail.len - 2 * EDGE_BYTES) {
        return false;
    }
    *content = slice_of(end - len, len);
    return number_at(content->data - EDGE_BYTES) == MAGIC &&
           number_at(end + sizeof(uint32_t)) == crc32c(0, content->data, len);
}

bool attachment_find(struct slice tail, struct slice *content)
{
    return ends_with_one(tail, content) ||
           (tail.len > BACKUP_LABEL_BYTES &&
            ends_with_one(slice_of(tail.data, tail.len - BACKUP_LABEL_BYTES), content));
}

enum err attachment_read(const char *path, struct bytes *out, struct err_ctx *ec)
{
    if (input_file_refuse_pipe(path, ec) != OK) {
        return ERR_INVALID;
    }
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        (void)files_fail("open", path, ec);
        return ERR_IO;
    }
    /* The seek fails in a file that is shorter than TAIL_BYTES, which is read from its start. */
    if (fseeko(file, -(off_t)TAIL_BYTES, SEEK_END) != 0 && errno != EINVAL) {
        enum err e = files_fail("read", path, ec);
        (void)fclose(file); /* only read */
        return e;
    }
    uint8_t *tail = xalloc(TAIL_BYTES);
    struct slice content = {0};
    bool found = attachment_find(slice_of(tail, fread(tail, 1, TAIL_BYTES, file)), &content);
    if (found) {
        bytes_add(out, content.data, content.len);
    }
    enum err e = found          ? OK
                 : ferror(file) ? files_fail("read", path, ec)
                                : err_set(ec, ERR_NOT_FOUND, "%s holds no keys", path);
    free(tail);
    (void)fclose(file); /* only read */
    return e;
}
