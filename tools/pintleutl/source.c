/* source.c - see source.h. */
#include "tools/pintleutl/source.h"

enum err source_open(const char *path, struct store_file *file, struct err_ctx *ec)
{
    enum err e = store_file_open(path, file, ec);
    if (e != OK || !file->is_lmdb) {
        return e;
    }
    e = store_file_read_head(file, ec);
    return e == OK ? store_file_become_bbolt(file, ec) : e;
}
