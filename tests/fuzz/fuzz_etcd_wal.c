/* fuzz_etcd_wal.c - bytes become a file of etcd's log. Every entry that is accepted can be read.
 *
 * With an odd first byte, the rest is a list of (type, length, data) that gets sound frames and
 * checksums, so that the content of the records is what is wrong.
 */
#include "base/assert.h"
#include "base/hash.h"
#include "base/wire.h"
#include "recovery/migrate/etcd_wal.h"

static void add_frames(struct bytes *file, struct slice rest)
{
    uint32_t crc = 0;
    while (rest.len >= 2 && rest.data[1] <= rest.len - 2) {
        struct slice data = slice_of(rest.data + 2, rest.data[1]);
        struct bytes record = {0};
        crc = crc32c(crc, data.data, data.len);
        wire_add_uint(&record, 1, rest.data[0]);
        wire_add_uint(&record, 2, crc);
        wire_add_message(&record, 3, data);
        const uint64_t zeros = 0;
        uint64_t padding = -record.len % ETCD_WAL_ALIGN;
        uint64_t head = padding << ETCD_WAL_LENGTH_BITS | record.len;
        bytes_add(file, &head, sizeof(head));
        bytes_add(file, record.data, record.len);
        bytes_add(file, &zeros, padding);
        bytes_deinit(&record);
        rest = slice_of(data.data + data.len, rest.len - 2 - data.len);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes file = {0};
    if (size > 0 && data[0] % 2 == 1) {
        add_frames(&file, slice_of(data + 1, size - 1));
    } else {
        bytes_add(&file, data, size);
    }
    struct vfs *vfs = vfs_mem_create();
    ASSERT(vfs->ops->mkdir(vfs, "wal", NULL) == OK);
    ASSERT(vfs_write_file(vfs, "wal/0000000000000000-0000000000000000.wal", bytes_slice(&file),
                          NULL) == OK);
    struct etcd_wal log;
    enum err e = etcd_wal_read(vfs, "wal", 0, &log, NULL);
    ASSERT(e == OK || e == ERR_CORRUPT);
    for (size_t i = 0; i < log.n_entries; i++) {
        struct slice entry;
        ASSERT(etcd_wal_data(&log, etcd_wal_at(&log, log.first_index + i), &entry, NULL) == OK);
    }
    etcd_wal_close(&log);
    vfs_mem_destroy(&vfs);
    bytes_deinit(&file);
    return 0;
}
