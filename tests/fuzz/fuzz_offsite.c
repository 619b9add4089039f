/* fuzz_offsite.c - what a bucket returns. The bytes are read as a listing with a name on each line,
 * as a piece, and as the records of a piece that then has one bit flipped. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "tools/lib/backup/stamp.h"
#include "tools/lib/offsite/chain.h"
#include "tools/lib/offsite/inventory.h"

static void read_listing(struct slice text)
{
    struct inventory inventory = {0};
    char *lines = xcalloc(text.len + 1, 1);
    memcpy(lines, text.len > 0 ? text.data : (const uint8_t *)"", text.len);
    for (char *rest = lines; rest != NULL;) {
        struct offsite_object object;
        if (offsite_name_parse(strsep(&rest, "\n"), &object)) {
            inventory_add(&inventory, &object);
        }
    }
    for (struct offsite_set set = {0}; inventory_next(&inventory, &set);) {
        struct chain_progress progress = {0};
        for (size_t i = 0; i < set.n; i++) {
            chain_note(&progress, &set.objects[i]);
        }
        const struct offsite_object *base =
            chain_base(set, (struct chain_target){INT64_MAX, UINT64_MAX});
        ASSERT(progress.safe <= (base != NULL ? chain_end(set, base)->index : 0));
    }
    inventory_deinit(&inventory);
    free(lines);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    read_listing(slice_of(data, size));
    struct backup_stamp stamp;
    struct slice frame;
    struct slice rest = slice_of(data, size);
    while (backup_stamp_take(&rest, &stamp, &frame)) {
        ASSERT(frame.data + frame.len + rest.len == data + size);
    }

    struct bytes piece = {0};
    backup_stamp_pack(&(struct backup_stamp){.first = 1, .last = 1}, slice_of(data, size), &piece);
    rest = bytes_slice(&piece);
    ASSERT(backup_stamp_take(&rest, &stamp, &frame) && rest.len == 0);
    piece.data[size * 7 % piece.len] ^= (uint8_t)(1u << size % 8);
    rest = bytes_slice(&piece);
    ASSERT(!backup_stamp_take(&rest, &stamp, &frame));
    bytes_deinit(&piece);
    return 0;
}
