/* main.c - pieces of an archived log, without the hours that a member needs to write them.
 *
 *   piece-maker INDEX REVISION PUTS RECIPIENTS
 *
 * Each line of the input is a Unix time in milliseconds. For each it prints "MARK SUM CONTENT" in
 * hexadecimal: an encrypted piece with the next PUTS entries, which all put a key. It has no frame of
 * times, as in release 0.7, unless the line has a second time: that at which the state before the
 * piece was last confirmed.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "api/age/age.h"
#include "base/hash.h"
#include "base/text.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/log_frame.h"

#define TERM 1000u /* later than that of any sample */

static void add_put(struct frame_summary *stamp, struct bytes *records)
{
    stamp->last++;
    stamp->revision++;
    /* An InternalRaftRequest with a PutRequest: a key of 4 bytes, and a value of 100. */
    struct bytes request = {0};
    bytes_printf(&request, "\x22\x6c\x0a\x04%04" PRIu64 "\x12\x64%0100" PRIu64, stamp->last % 10000,
                 stamp->last);
    struct wal_entry entry = {
        .index = stamp->last, .term = TERM, .data = buf_copy(bytes_slice(&request))};
    archive_add_entry(records, &entry);
    stamp->mark = backup_mark(entry.index, TERM, bytes_slice(&request));
    buf_unref(&entry.data);
    bytes_deinit(&request);
}

static void print_piece(struct frame_summary *stamp, struct slice times, struct slice records,
                        const struct age_recipients *recipients)
{
    struct bytes plain = {0}, sealed = {0};
    frame_summary_pack(stamp, times, records, &plain);
    struct age_stream *age = age_encrypt_begin(recipients, byte_sink_to_bytes(&sealed));
    ASSERT(byte_sink_write(age_sink(age), bytes_slice(&plain), NULL) == OK);
    ASSERT(age_commit(&age, NULL) == OK);
    struct arena *a = xarena_create(0);
    printf("%016" PRIx64 " %08" PRIx32 " %s\n", stamp->mark, crc32c(0, plain.data, plain.len),
           str_hex(a, bytes_slice(&sealed)));
    arena_destroy(&a);
    bytes_deinit(&plain);
    bytes_deinit(&sealed);
}

int main(int argc, char **argv)
{
    ASSERT(argc == 5);
    struct frame_summary stamp = {.last = strtoull(argv[1], NULL, 10),
                                  .revision = strtoll(argv[2], NULL, 10)};
    struct age_recipients recipients = {0};
    ASSERT(age_recipients_add(&recipients, argv[4], NULL) == OK);
    for (char line[64]; fgets(line, sizeof(line), stdin) != NULL;) {
        struct bytes records = {0}, times = {0};
        struct time_point points[2] = {{stamp.last, stamp.revision, stamp.time_ms, 0}};
        char *rest = NULL;
        stamp.first = stamp.last + 1;
        stamp.mark_before = stamp.mark;
        stamp.time_ms = strtoull(line, &rest, 10);
        points[0].confirmed_ms = strtoull(rest, NULL, 10);
        for (long n = strtol(argv[3], NULL, 10); n > 0; n--) {
            add_put(&stamp, &records);
        }
        points[1] = (struct time_point){stamp.last, stamp.revision, stamp.time_ms, 0};
        if (points[0].confirmed_ms != 0) {
            log_frame_pack_times(points, 2, &times);
        }
        print_piece(&stamp, bytes_slice(&times), bytes_slice(&records), &recipients);
        bytes_deinit(&times);
        bytes_deinit(&records);
    }
    return 0;
}
