/* fuzz_offsite.c - what a bucket returns. The bytes are read as a listing with a name on each line,
 * as a piece, and as the records of a piece that then has one bit flipped. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "recovery/backup/frame_summary.h"
#include "recovery/offsite/chain.h"
#include "recovery/offsite/expiry.h"
#include "recovery/offsite/inventory.h"

static void read_listing(struct slice text)
{
    struct inventory inventory = {0};
    struct policy policy = {.count = 1};
    char *lines = xcalloc(text.len + 1, 1);
    memcpy(lines, text.len > 0 ? text.data : (const uint8_t *)"", text.len);
    for (char *rest = lines; rest != NULL;) {
        struct offsite_object object;
        const char *name = strsep(&rest, "\n");
        if (offsite_name_parse(name, &object)) {
            inventory_append(&inventory, &object);
        } else if (!policy_name_parse(object.history, name, &policy)) {
            policy = (struct policy){.count = 1};
        }
    }
    inventory_sort(&inventory);
    for (struct offsite_set set = {0}; inventory_next(&inventory, &set);) {
        const struct offsite_object *newest =
            chain_base(set, (struct chain_target){INT64_MAX, UINT64_MAX});
        bool *stays = xcalloc(set.n, sizeof(*stays));
        uint64_t base = expiry_mark(set, &policy, 0, stays);
        ASSERT(newest == NULL || stays[newest - set.objects]);
        ASSERT(base <= (newest != NULL ? newest->index : 0));
        ASSERT(chain_coverage(set, base, INT64_MAX).n_earlier < set.n);
        free(stays);
    }
    inventory_deinit(&inventory);
    free(lines);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    read_listing(slice_of(data, size));
    struct frame_summary stamp;
    struct slice frame;
    struct slice rest = slice_of(data, size);
    while (frame_summary_take(&rest, &stamp, &frame)) {
        ASSERT(frame.data + frame.len + rest.len == data + size);
    }

    struct bytes piece = {0};
    frame_summary_pack(&(struct frame_summary){.first = 1, .last = 1}, (struct slice){0},
                       slice_of(data, size), &piece);
    rest = bytes_slice(&piece);
    ASSERT(frame_summary_take(&rest, &stamp, &frame) && rest.len == 0);
    piece.data[size * 7 % piece.len] ^= (uint8_t)(1u << size % 8);
    rest = bytes_slice(&piece);
    ASSERT(!frame_summary_take(&rest, &stamp, &frame));
    bytes_deinit(&piece);
    return 0;
}
