/* object.c - see object.h.
 *
 * Names are parsed leniently, and then accepted only if formatting the result gives the same text.
 */
#include "recovery/offsite/object.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/timestamp.h"
#include "recovery/backup/archive.h"

#define ENCRYPTED ".age"
#define TIME_MS_MAX UINT64_C(253402300799999) /* the end of the year 9999 */
/* A tag has one of these in its top 20 bits, then 12 bits of the origin, and 32 of the size. */
#define TAG_ROUTINE UINT64_C(0xb17e5)
#define TAG_SPECIAL UINT64_C(0xb17e6)
#define TAG_SHIFT 44
/* S3 accepts requests from a clock that differs by this much, so a bucket may be as slow unnoticed. */
#define BUCKET_SKEW_MS 900000u

void offsite_name_add(struct offsite_name *name, const char *format, ...)
{
    size_t n = strlen(name->text);
    va_list values;
    va_start(values, format);
    int added = vsnprintf(name->text + n, sizeof(name->text) - n, format, values);
    va_end(values);
    ASSERT((size_t)added < sizeof(name->text) - n);
}

struct offsite_name offsite_history_text(struct offsite_history history)
{
    struct offsite_name name = {""};
    offsite_name_add(&name, "%016" PRIx64, history.name);
    if (history.branch > 0) {
        offsite_name_add(&name, "-%" PRIu32, history.branch);
    }
    return name;
}

struct offsite_name offsite_folder(struct offsite_history history, enum offsite_kind kind)
{
    struct offsite_name name = offsite_history_text(history);
    offsite_name_add(&name, "/%s/", kind == OFFSITE_PIECE ? "log" : "snapshots");
    return name;
}

struct offsite_name offsite_name_after(struct offsite_history history, enum offsite_kind kind,
                                       uint64_t index)
{
    struct offsite_name name = offsite_folder(history, kind);
    offsite_name_add(&name, "%020" PRIu64 "z", index);
    return name;
}

struct offsite_name offsite_name_of(const struct offsite_object *object)
{
    struct offsite_name name = offsite_folder(object->history, object->kind);
    uint64_t time_ms = object->time_ms < TIME_MS_MAX ? object->time_ms : TIME_MS_MAX;
    struct civil_time t = civil_from_seconds((int64_t)(time_ms / 1000));
    offsite_name_add(&name, "%020" PRIu64 "-r%" PRId64 "-%04d%02d%02dT%02d%02d%02d.%03uZ",
                     object->index, object->revision, t.year, t.month, t.day, t.hour, t.minute,
                     t.second, (unsigned)(time_ms % 1000));
    if (object->kind == OFFSITE_PIECE) {
        offsite_name_add(&name, "-from%" PRIu64 "-%016" PRIx64, object->first, object->mark);
    } else {
        offsite_name_add(&name, "-due%" PRId64, object->due_s);
    }
    if (object->keys != 0) {
        offsite_name_add(&name, "-keys%08" PRIx32, object->keys);
    }
    offsite_name_add(&name, "-%" PRIx64 "-%08" PRIx32 "%s%s", object->member, object->sum,
                     object->kind == OFFSITE_PIECE ? ARCHIVE_LOG : ARCHIVE_SNAPSHOT,
                     object->keys != 0 ? ENCRYPTED : "");
    return name;
}

uint64_t offsite_name_take(const char **at, const char *before, int base)
{
    if (strncmp(*at, before, strlen(before)) != 0) {
        return 0;
    }
    char *end = NULL;
    uint64_t number = strtoull(*at + strlen(before), &end, base);
    *at = end;
    return number;
}

static uint64_t take_time_ms(const char **at)
{
    uint64_t date = offsite_name_take(at, "-", 10) % 100000000;
    uint64_t clock = offsite_name_take(at, "T", 10) % 1000000;
    uint64_t ms = offsite_name_take(at, ".", 10);
    const struct civil_time t = {.year = (int)(date / 10000),
                                 .month = (int)((date / 100 % 100 + 11) % 12 + 1),
                                 .day = (int)(date % 100),
                                 .hour = (int)(clock / 10000),
                                 .minute = (int)(clock / 100 % 100),
                                 .second = (int)(clock % 100)};
    return (uint64_t)civil_to_seconds(t) * 1000 + ms;
}

/* The branch UINT32_MAX is read as 0, so that its name is not accepted. Adding 1 to any known
 * branch then cannot overflow. */
static struct offsite_history take_history(const char **at)
{
    struct offsite_history history = {.name = offsite_name_take(at, "", 16)};
    history.branch = (uint32_t)(offsite_name_take(at, "-", 10) % UINT32_MAX);
    return history;
}

bool offsite_history_parse(const char *folder, struct offsite_history *out)
{
    const char *at = folder;
    *out = take_history(&at);
    struct offsite_name name = offsite_history_text(*out);
    offsite_name_add(&name, "/");
    return strcmp(name.text, folder) == 0;
}

bool offsite_name_parse(const char *name, struct offsite_object *out)
{
    struct offsite_object o = {.kind = strstr(name, "/log/") != NULL ? OFFSITE_PIECE
                                                                     : OFFSITE_SNAPSHOT};
    const char *at = name;
    o.history = take_history(&at);
    o.index = offsite_name_take(&at, o.kind == OFFSITE_PIECE ? "/log/" : "/snapshots/", 10);
    o.revision = (int64_t)offsite_name_take(&at, "-r", 10);
    o.time_ms = take_time_ms(&at);
    if (o.kind == OFFSITE_PIECE) {
        o.first = offsite_name_take(&at, "Z-from", 10);
        o.mark = offsite_name_take(&at, "-", 16);
    } else {
        o.due_s = (int64_t)offsite_name_take(&at, "Z-due", 10);
    }
    o.keys = (uint32_t)offsite_name_take(&at, "-keys", 16);
    o.member = offsite_name_take(&at, "-", 16);
    o.sum = (uint32_t)offsite_name_take(&at, "-", 16);
    bool is_sensible = o.index > 0 && o.index <= INT64_MAX && o.revision >= 0 && o.due_s >= 0 &&
                       o.time_ms <= TIME_MS_MAX &&
                       (o.kind == OFFSITE_SNAPSHOT || (o.first > 0 && o.first <= o.index));
    *out = o;
    return is_sensible && strcmp(offsite_name_of(&o).text, name) == 0;
}

uint64_t offsite_tag(uint64_t origin, uint64_t bytes, bool is_routine)
{
    return (is_routine ? TAG_ROUTINE : TAG_SPECIAL) << TAG_SHIFT |
           (origin & OFFSITE_ORIGIN_MASK) << 32 | (uint32_t)bytes;
}

bool offsite_is_routine(const struct offsite_object *object)
{
    return object->member >> TAG_SHIFT == TAG_ROUTINE;
}

static bool has_tag(const struct offsite_object *object)
{
    return offsite_is_routine(object) || object->member >> TAG_SHIFT == TAG_SPECIAL;
}

uint64_t offsite_origin(const struct offsite_object *object)
{
    return has_tag(object) ? object->member >> 32 & OFFSITE_ORIGIN_MASK : 0;
}

bool offsite_has_gap(const struct offsite_object *object)
{
    return object->kind == OFFSITE_PIECE && object->member >> TAG_SHIFT == TAG_SPECIAL;
}

uint64_t offsite_time_of(const struct offsite_object *object)
{
    uint64_t stored_ms =
        object->stored_s > 0 ? (uint64_t)object->stored_s * 1000 + 1000 : UINT64_MAX;
    return object->time_ms < stored_ms ? object->time_ms : stored_ms;
}

bool offsite_is_postdated(const struct offsite_object *object)
{
    return object->time_ms - offsite_time_of(object) > BUCKET_SKEW_MS;
}

bool offsite_is_cut(const struct offsite_object *object)
{
    return object->bytes == 0 ||
           (has_tag(object) && (uint32_t)object->member != (uint32_t)object->bytes);
}

int offsite_compare(const void *a, const void *b)
{
    const struct offsite_object *x = a;
    const struct offsite_object *y = b;
    const uint64_t keys[][2] = {{x->history.name, y->history.name},
                                {x->history.branch, y->history.branch},
                                {x->kind, y->kind},
                                {x->index, y->index},
                                {x->time_ms, y->time_ms},
                                {x->member, y->member},
                                {x->sum, y->sum}};
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        if (keys[i][0] != keys[i][1]) {
            return keys[i][0] < keys[i][1] ? -1 : 1;
        }
    }
    return 0;
}
