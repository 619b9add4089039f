/* fuzz_saved_index.c - bytes become the blocks of a saved index. Whatever the parser accepts, the
 * index can take. The first byte says how many of the rest are deletions. */
#include <sys/param.h>

#include "base/assert.h"
#include "engine/saved_index_internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void put(void *index, struct slice key, const struct key_version *v)
{
    index_restore_put(index, key, v);
    ASSERT(index_has_version(index, key, v));
}

static void write_block(struct vfs_file *file, struct saved_part *part, struct slice block)
{
    uint32_t len = (uint32_t)block.len;
    const struct iovec pieces[] = {{&len, sizeof(len)}, {(void *)(uintptr_t)block.data, len}};
    ASSERT(file->ops->pwritev(file, pieces, ARRAY_LEN(pieces), part->end, NULL) == OK);
    saved_part_add(part, block);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    size_t n_deletions = MIN(data[0], size - 1);
    struct vfs *disk = vfs_mem_create();
    struct saved_file f = {.head = {.revision = INT64_MAX - 1, .versions.end = SAVED_BLOCKS_AT}};
    ASSERT(disk->ops->open(disk, SAVED_INDEX_NAME, VFS_CREATE, &f.file, NULL) == OK);
    write_block(f.file, &f.head.versions, slice_of(data + 1 + n_deletions, size - 1 - n_deletions));
    f.head.deletions.end = f.head.versions.end;
    write_block(f.file, &f.head.deletions, slice_of(data + 1, n_deletions));

    struct index *index = index_create();
    index_restore_begin(index);
    enum err e = saved_index_read(&f, put, index, NULL);
    ASSERT(e == OK || e == ERR_CORRUPT);
    index_restore_end(index);
    index_check(index);
    index_destroy(&index);
    f.file->ops->close(f.file);
    vfs_mem_destroy(&disk);
    return 0;
}
