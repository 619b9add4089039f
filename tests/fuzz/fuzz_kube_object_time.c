/* fuzz_kube_object_time.c - the input as a timestamp, as a zone file and as a schedule. */
#include "api/kube/object/timestamp.h"
#include "base/assert.h"
#include "base/cron.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(4096);
    struct slice input = slice_of(data, size);
    int64_t time_us = 0;
    if (timestamp_parse(input, TIMESTAMP_SECONDS, &time_us)) {
        ASSERT(timestamp_at(val_new_str(a, timestamp_text(a, time_us, TIMESTAMP_MICROS)), "") ==
               time_us);
    } else {
        ASSERT(timestamp_error(a, input, TIMESTAMP_SECONDS) != NULL);
    }
    const int64_t now_s = 1711800000;
    const struct time_zone *zone = time_zone_decode(a, input);
    struct cron schedule;
    if (cron_parse(a, zone != NULL ? "@daily" : str_of_slice(a, input), zone, &schedule) == NULL) {
        ASSERT(cron_next(&schedule, now_s) > now_s);
    }
    arena_destroy(&a);
    return 0;
}
