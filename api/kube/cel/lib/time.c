/* time.c - timestamps and durations. */
#include <ctype.h>

#include "api/kube/cel/library.h"
#include "api/kube/object/timestamp.h"
#include "base/log.h"
#include "base/number.h"
#include "base/time_zone.h"

#define SECONDS_MIN (TIMESTAMP_ZERO / TIMESTAMP_SECOND)
#define SECONDS_MAX INT64_C(253402300799) /* the end of the year 9999 */
#define DAY_SECONDS 86400
#define MILLI_NANOS 1000000

enum part {
    YEAR,
    MONTH,
    DAY_OF_YEAR,
    DAY_OF_MONTH,
    DATE,
    DAY_OF_WEEK,
    HOURS,
    MINUTES,
    SECONDS,
    MILLIS
};

/* `nanos` is between minus one and two seconds. */
static struct cel_value make_timestamp(int64_t seconds, int64_t nanos)
{
    int64_t carry = nanos < 0 ? -1 : nanos / CEL_NANOS;
    if (seconds + carry < SECONDS_MIN || seconds + carry > SECONDS_MAX) {
        return cel_error("timestamp overflow");
    }
    return (struct cel_value){.kind = CEL_TIMESTAMP,
                              .integer = seconds + carry,
                              .nanos = (int32_t)(nanos - carry * CEL_NANOS)};
}

struct cel_value cel_parse_timestamp(struct cel_run *run, struct slice text)
{
    int64_t time_us;
    if (!timestamp_parse(text, TIMESTAMP_SECONDS, &time_us)) {
        return cel_conversion_error(run, cel_string(text), CEL_TIMESTAMP);
    }
    int64_t nanos = 0;
    const char *p = strpbrk(cel_c_string(run, text), ".,");
    for (int64_t unit = CEL_NANOS / 10; p != NULL && isdigit((uint8_t)p[1]); unit /= 10) {
        nanos += (*++p - '0') * unit;
    }
    return make_timestamp(time_us / TIMESTAMP_SECOND - (time_us % TIMESTAMP_SECOND < 0), nanos);
}

struct cel_value cel_parse_duration(struct cel_run *run, struct slice text)
{
    struct cel_value duration = {.kind = CEL_DURATION};
    return go_duration_parse(cel_c_string(run, text), &duration.integer) == OK
               ? duration
               : cel_conversion_error(run, cel_string(text), CEL_DURATION);
}

const char *cel_time_text(struct cel_run *run, struct cel_value v)
{
    char text[NUMBER_F_BYTES];
    cel_step(run, CEL_SLOW_STEPS);
    if (v.kind == CEL_DURATION) {
        number_format_f((double)v.integer / (double)CEL_NANOS, text);
        return str_printf(run->arena, "%ss", text);
    }
    size_t len = timestamp_format(v.integer * TIMESTAMP_SECOND, TIMESTAMP_SECONDS, text);
    if (v.nanos == 0) {
        return str_copy(run->arena, text);
    }
    int digits = 9;
    for (; v.nanos % 10 == 0; v.nanos /= 10) {
        digits--;
    }
    return str_printf(run->arena, "%.*s.%0*dZ", (int)len - 1, text, digits, v.nanos);
}

static struct cel_value to_timestamp(const struct cel_call *call)
{
    struct cel_value v = call->args[0];
    return v.kind == CEL_INT ? make_timestamp(v.integer, 0)
                             : cel_parse_timestamp(call->run, v.text);
}

static struct cel_value to_duration(const struct cel_call *call)
{
    return cel_parse_duration(call->run, call->args[0].text);
}

/* The variant is the sign of the duration. */
static struct cel_value shift(const struct cel_call *call)
{
    bool swapped = call->args[0].kind == CEL_DURATION;
    struct cel_value from = call->args[swapped];
    int64_t by = call->args[!swapped].integer;
    return make_timestamp(from.integer + by / CEL_NANOS * call->variant,
                          from.nanos + by % CEL_NANOS * call->variant);
}

static struct cel_value difference(const struct cel_call *call)
{
    struct cel_value d = {.kind = CEL_DURATION};
    if (__builtin_mul_overflow(call->args[0].integer - call->args[1].integer, CEL_NANOS,
                               &d.integer) ||
        __builtin_add_overflow(d.integer, call->args[0].nanos - call->args[1].nanos, &d.integer)) {
        return cel_error("integer overflow");
    }
    return d;
}

/* Seconds east of UTC for "Europe/Berlin" or "-02:30". */
static struct cel_value zone_offset(struct cel_run *run, const char *name, int64_t seconds)
{
    const char *colon = strchr(name, ':');
    if (colon == NULL) {
        const struct time_zone *zone = NULL;
        const char *error = time_zone_load(run->arena, name, &zone);
        cel_step(run, 10 * CEL_SLOW_STEPS); /* it reads a file */
        return error != NULL ? cel_error(error) : cel_int(time_zone_offset(zone, seconds));
    }
    int64_t hours;
    int64_t minutes;
    if (!str_to_int(str_of_slice(run->arena, slice_of(name, (size_t)(colon - name))), &hours) ||
        !str_to_int(colon + 1, &minutes) || hours < -24 || hours > 24 || minutes < 0 ||
        minutes > 59) {
        return cel_errorf(run, "unknown time zone %s", name);
    }
    return cel_int(60 * (60 * hours + (name[0] == '-' ? -minutes : minutes)));
}

static struct cel_value timestamp_part(const struct cel_call *call)
{
    int64_t seconds = call->args[0].integer;
    if (call->n == 2) {
        struct cel_value offset =
            zone_offset(call->run, cel_c_string(call->run, call->args[1].text), seconds);
        if (offset.kind == CEL_ERROR) {
            return offset;
        }
        seconds += offset.integer;
    }
    struct civil_time t = civil_from_seconds(seconds);
    int64_t new_year = civil_to_seconds((struct civil_time){.year = t.year, .month = 1, .day = 1});
    const int64_t parts[] = {
        [YEAR] = t.year,
        [MONTH] = t.month - 1,
        [DAY_OF_YEAR] = (seconds - new_year) / DAY_SECONDS,
        [DAY_OF_MONTH] = t.day - 1,
        [DATE] = t.day,
        [DAY_OF_WEEK] = t.weekday,
        [HOURS] = t.hour,
        [MINUTES] = t.minute,
        [SECONDS] = t.second,
        [MILLIS] = call->args[0].nanos / MILLI_NANOS,
    };
    return cel_int(parts[call->variant]);
}

/* The variant is the unit in milliseconds. */
static struct cel_value duration_in(const struct cel_call *call)
{
    return cel_int(call->args[0].integer / MILLI_NANOS / call->variant);
}

const struct cel_function cel_time_functions[] = {
    {"timestamp", "(string) Timestamp", to_timestamp, COST_UNIT, 0},
    {"timestamp", "(int) Timestamp", to_timestamp, COST_UNIT, 0},
    {"duration", "(string) Duration", to_duration, COST_UNIT, 0},
    {"_+_", "(Timestamp,Duration) Timestamp", shift, COST_UNIT, 1},
    {"_+_", "(Duration,Timestamp) Timestamp", shift, COST_UNIT, 1},
    {"_-_", "(Timestamp,Duration) Timestamp", shift, COST_UNIT, -1},
    {"_-_", "(Timestamp,Timestamp) Duration", difference, COST_UNIT, 0},
    {"getHours", "Duration.() int", duration_in, COST_UNIT, 3600000},
    {"getMinutes", "Duration.() int", duration_in, COST_UNIT, 60000},
    {"getSeconds", "Duration.() int", duration_in, COST_UNIT, 1000},
    {"getMilliseconds", "Duration.() int", duration_in, COST_UNIT, 1},
    {"getFullYear", "Timestamp.() int", timestamp_part, COST_UNIT, YEAR},
    {"getFullYear", "Timestamp.(string) int", timestamp_part, COST_UNIT, YEAR},
    {"getMonth", "Timestamp.() int", timestamp_part, COST_UNIT, MONTH},
    {"getMonth", "Timestamp.(string) int", timestamp_part, COST_UNIT, MONTH},
    {"getDayOfYear", "Timestamp.() int", timestamp_part, COST_UNIT, DAY_OF_YEAR},
    {"getDayOfYear", "Timestamp.(string) int", timestamp_part, COST_UNIT, DAY_OF_YEAR},
    {"getDayOfMonth", "Timestamp.() int", timestamp_part, COST_UNIT, DAY_OF_MONTH},
    {"getDayOfMonth", "Timestamp.(string) int", timestamp_part, COST_UNIT, DAY_OF_MONTH},
    {"getDate", "Timestamp.() int", timestamp_part, COST_UNIT, DATE},
    {"getDate", "Timestamp.(string) int", timestamp_part, COST_UNIT, DATE},
    {"getDayOfWeek", "Timestamp.() int", timestamp_part, COST_UNIT, DAY_OF_WEEK},
    {"getDayOfWeek", "Timestamp.(string) int", timestamp_part, COST_UNIT, DAY_OF_WEEK},
    {"getHours", "Timestamp.() int", timestamp_part, COST_UNIT, HOURS},
    {"getHours", "Timestamp.(string) int", timestamp_part, COST_UNIT, HOURS},
    {"getMinutes", "Timestamp.() int", timestamp_part, COST_UNIT, MINUTES},
    {"getMinutes", "Timestamp.(string) int", timestamp_part, COST_UNIT, MINUTES},
    {"getSeconds", "Timestamp.() int", timestamp_part, COST_UNIT, SECONDS},
    {"getSeconds", "Timestamp.(string) int", timestamp_part, COST_UNIT, SECONDS},
    {"getMilliseconds", "Timestamp.() int", timestamp_part, COST_UNIT, MILLIS},
    {"getMilliseconds", "Timestamp.(string) int", timestamp_part, COST_UNIT, MILLIS},
    {0},
};
