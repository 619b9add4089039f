/* timestamp.c - times in objects, Go's messages for bad ones, and ages. */
#include "api/kube/object/timestamp.h"

#include <inttypes.h>

#include "base/log.h"

#define MINUTE INT64_C(60)
#define HOUR (60 * MINUTE)
#define DAY (24 * HOUR)
#define YEAR (365 * DAY)

const char *timestamp_error(struct arena *a, struct slice text, enum timestamp_form form)
{
    struct timestamp_fault r;
    if (!timestamp_find_fault(text, form, &r)) {
        return NULL;
    }
    const char *whole = str_quote_slice(a, text);
    if (r.out_of_range != NULL) {
        return str_printf(a, "parsing time %s: %s out of range", whole, r.out_of_range);
    }
    const char *rest =
        r.at == 0 ? whole : str_quote_slice(a, slice_of(text.data + r.at, text.len - r.at));
    if (r.expected == NULL) {
        return str_printf(a, "parsing time %s: extra text: %s", whole, rest);
    }
    return str_printf(
        a, "parsing time %s as \"2006-01-02T15:04:05%sZ07:00\": cannot parse %s as \"%s\"", whole,
        form == TIMESTAMP_MICROS ? ".000000" : "", rest, r.expected);
}

const char *timestamp_text(struct arena *a, int64_t time_us, enum timestamp_form form)
{
    char *text = xarena_alloc(a, TIMESTAMP_BYTES);
    timestamp_format(time_us, form, text);
    return text;
}

int64_t timestamp_at(const struct val *v, const char *path)
{
    int64_t time_us;
    return timestamp_parse(val_slice(v, path), TIMESTAMP_SECONDS, &time_us) ? time_us
                                                                            : TIMESTAMP_ZERO;
}

void timestamp_set(struct arena *a, struct val *v, const char *path, int64_t time_us,
                   enum timestamp_form form)
{
    char text[TIMESTAMP_BYTES];
    timestamp_format(time_us, form, text);
    val_set_str(a, v, path, text);
}

const char *timestamp_duration(struct arena *a, int64_t duration_us)
{
    static const struct scale {
        int64_t below_s, major_s, minor_s;
        const char *letters;
    } scales[] = {
        {2 * MINUTE, 1, 0, "s"},        {10 * MINUTE, MINUTE, 1, "ms"}, {3 * HOUR, MINUTE, 0, "m"},
        {8 * HOUR, HOUR, MINUTE, "hm"}, {2 * DAY, HOUR, 0, "h"},        {8 * DAY, DAY, HOUR, "dh"},
        {2 * YEAR, DAY, 0, "d"},        {8 * YEAR, YEAR, DAY, "yd"},    {INT64_MAX, YEAR, 0, "y"},
    };
    int64_t seconds = duration_us / TIMESTAMP_SECOND;
    if (seconds < 0) {
        return seconds == -1 ? "0s" : "<invalid>"; /* clocks may differ by a second */
    }
    const struct scale *s = scales;
    while (seconds >= s->below_s) {
        s++;
    }
    int64_t major = seconds / s->major_s;
    int64_t minor = s->minor_s == 0 ? 0 : seconds % s->major_s / s->minor_s;
    if (minor == 0) {
        return str_printf(a, "%" PRId64 "%c", major, s->letters[0]);
    }
    return str_printf(a, "%" PRId64 "%c%" PRId64 "%c", major, s->letters[0], minor, s->letters[1]);
}

const char *timestamp_age(struct arena *a, int64_t time_us, int64_t now_us)
{
    return time_us == TIMESTAMP_ZERO ? "<unknown>" : timestamp_duration(a, now_us - time_us);
}

bool duration_parse_ms(const char *text, uint64_t *ms)
{
    int64_t ns = -1;
    bool valid = text != NULL && go_duration_parse(text, &ns) == OK && ns >= 0;
    *ms = valid ? (uint64_t)ns / 1000000u : 0;
    return valid;
}
