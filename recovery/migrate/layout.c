/* layout.c - see layout.h. */
#include "recovery/migrate/layout.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/files.h"

#define MAGIC_OFFSET 16 /* both formats begin with a page header of this size */
#define BBOLT_MAGIC 0xED0CDAEDu
#define LMDB_MAGIC 0xBEEFC0DEu

enum file_kind layout_kind_of(struct slice head)
{
    uint32_t magic = 0;
    static_assert(MAGIC_OFFSET + sizeof(magic) == LAYOUT_HEAD_BYTES,
                  "the magic number ends the head");
    if (head.len >= LAYOUT_HEAD_BYTES) {
        memcpy(&magic, head.data + MAGIC_OFFSET, sizeof(magic));
    }
    return magic == BBOLT_MAGIC ? FILE_BBOLT : magic == LMDB_MAGIC ? FILE_LMDB : FILE_OTHER;
}

enum file_kind files_kind(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return errno == ENOENT || errno == ENOTDIR ? FILE_ABSENT : FILE_OTHER;
    }
    uint8_t head[LAYOUT_HEAD_BYTES];
    ssize_t n = pread(fd, head, sizeof(head), 0);
    (void)close(fd);
    return layout_kind_of(slice_of(head, n > 0 ? (size_t)n : 0));
}

enum err files_require_empty(const char *dir, struct err_ctx *ec)
{
    struct file_names list;
    enum err e = files_list(dir, &list, ec);
    bool empty =
        e == OK && (list.n == 0 || (list.n == 1 && strcmp(list.names[0], LAYOUT_LOST_FOUND) == 0));
    files_names_deinit(&list);
    return empty ? OK : err_set(ec, ERR_EXISTS, "\"%s\" not empty or could not be read", dir);
}
