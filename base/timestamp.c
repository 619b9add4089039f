/* timestamp.c - RFC 3339 text and calendar arithmetic.
 *
 * The parser accepts what Go's time.Parse accepts, which includes a one-digit hour and a comma
 * before the fraction. The calendar counts years from March, so a leap day ends its year.
 */
#include "base/timestamp.h"

#include "base/assert.h"

#define MINUTE INT64_C(60)
#define HOUR (60 * MINUTE)
#define DAY (24 * HOUR)
#define DAYS_IN_400_YEARS 146097
#define DAYS_BEFORE_1970 719468 /* since 1 March of the year 0 */
#define MICRO_DIGITS 6

struct reader {
    struct slice text;
    size_t at;
    const char *expected, *out_of_range; /* as in struct timestamp_fault */
};

static const struct unit {
    const char *before, *layout, *name;
    int digits_min, digits_max, min, max;
} units[] = {
    {"", "2006", "year", 4, 4, 0, 9999}, {"-", "01", "month", 2, 2, 1, 12},
    {"-", "02", "day", 2, 2, 0, 99},     {"T", "15", "hour", 1, 2, 0, 23},
    {":", "04", "minute", 2, 2, 0, 59},  {":", "05", "second", 2, 2, 0, 59},
};

static int64_t floor_div(int64_t x, int64_t y)
{
    return x / y - (x % y < 0);
}

static bool take(struct reader *r, char c)
{
    bool found = r->at < r->text.len && r->text.data[r->at] == (uint8_t)c;
    r->at += found;
    return found;
}

/* Read up to `max` digits and return how many there were. */
static int take_digits(struct reader *r, int max, int *value)
{
    int n = 0;
    *value = 0;
    for (; n < max && r->at < r->text.len && (unsigned)(r->text.data[r->at] - '0') <= 9; n++) {
        *value = *value * 10 + (r->text.data[r->at++] - '0');
    }
    return n;
}

static bool mismatch(struct reader *r, size_t at, const char *expected)
{
    r->at = at;
    r->expected = expected;
    return false;
}

static bool read_unit(struct reader *r, const struct unit *unit, int *value)
{
    if (unit->before[0] != '\0' && !take(r, unit->before[0])) {
        return mismatch(r, r->at, unit->before);
    }
    size_t start = r->at;
    if (take_digits(r, unit->digits_max, value) < unit->digits_min) {
        return mismatch(r, start, unit->layout);
    }
    r->out_of_range = *value < unit->min || *value > unit->max ? unit->name : NULL;
    return r->out_of_range == NULL;
}

static bool read_fraction(struct reader *r, enum timestamp_form form, int *micros)
{
    size_t start = r->at;
    int n = take(r, '.') || take(r, ',') ? take_digits(r, MICRO_DIGITS, micros) : 0;
    if (form == TIMESTAMP_MICROS) {
        return n == MICRO_DIGITS || mismatch(r, start, ".000000");
    }
    if (n == 0) {
        r->at = start;
        return true;
    }
    for (; n < MICRO_DIGITS; n++) {
        *micros *= 10;
    }
    for (int dropped = 0; n > 0;) {
        n = take_digits(r, MICRO_DIGITS, &dropped);
    }
    return true;
}

static bool read_offset(struct reader *r, int64_t *offset_s)
{
    if (take(r, 'Z')) {
        return true;
    }
    size_t start = r->at;
    int hours = 0;
    int minutes = 0;
    bool west = take(r, '-');
    if (!(west || take(r, '+')) || take_digits(r, 2, &hours) != 2 || !take(r, ':') ||
        take_digits(r, 2, &minutes) != 2) {
        return mismatch(r, start, "Z07:00");
    }
    if (hours > 24 || minutes > 60) {
        r->out_of_range = minutes > 60 ? "time zone offset minute" : "time zone offset hour";
        return false;
    }
    *offset_s = (west ? -1 : 1) * (hours * HOUR + minutes * MINUTE);
    return true;
}

static bool read_time(struct reader *r, enum timestamp_form form, int64_t *time_us)
{
    struct civil_time t = {0};
    int *const parts[] = {&t.year, &t.month, &t.day, &t.hour, &t.minute, &t.second};
    for (size_t i = 0; i < ARRAY_LEN(units); i++) {
        if (!read_unit(r, &units[i], parts[i])) {
            return false;
        }
    }
    int micros = 0;
    int64_t offset_s = 0;
    if (!read_fraction(r, form, &micros) || !read_offset(r, &offset_s) || r->at < r->text.len) {
        return false;
    }
    if (t.day < 1 || t.day > civil_month_days(t.year, t.month)) {
        r->out_of_range = "day";
        return false;
    }
    int64_t seconds = civil_to_seconds(t) - offset_s;
    /* Unlike Go, refuse a time whose UTC form could not be read back from the store. */
    int utc_year = offset_s == 0 ? t.year : civil_from_seconds(seconds).year;
    if (utc_year < units[0].min || utc_year > units[0].max) {
        r->out_of_range = "year";
        return false;
    }
    *time_us = seconds * TIMESTAMP_SECOND + micros;
    return true;
}

static char *put_digits(char *out, int value, int n)
{
    unsigned rest = (unsigned)value;
    for (int i = n - 1; i >= 0; i--, rest /= 10) {
        out[i] = (char)('0' + rest % 10);
    }
    return out + n;
}

bool timestamp_parse(struct slice text, enum timestamp_form form, int64_t *time_us)
{
    return read_time(&(struct reader){.text = text}, form, time_us);
}

bool timestamp_find_fault(struct slice text, enum timestamp_form form, struct timestamp_fault *out)
{
    struct reader r = {.text = text};
    int64_t time_us;
    if (read_time(&r, form, &time_us)) {
        return false;
    }
    *out = (struct timestamp_fault){r.at, r.expected, r.out_of_range};
    return true;
}

size_t timestamp_format(int64_t time_us, enum timestamp_form form, char out[TIMESTAMP_BYTES])
{
    struct civil_time t = civil_from_seconds(floor_div(time_us, TIMESTAMP_SECOND));
    const int parts[] = {t.year, t.month, t.day, t.hour, t.minute, t.second};
    char *end = out;
    for (size_t i = 0; i < ARRAY_LEN(units); i++) {
        if (i > 0) {
            *end++ = units[i].before[0];
        }
        end = put_digits(end, parts[i], units[i].digits_max);
    }
    if (form == TIMESTAMP_MICROS) {
        int64_t micros = (time_us % TIMESTAMP_SECOND + TIMESTAMP_SECOND) % TIMESTAMP_SECOND;
        *end++ = '.';
        end = put_digits(end, (int)micros, MICRO_DIGITS);
    }
    *end++ = 'Z';
    *end = '\0';
    return (size_t)(end - out);
}

struct civil_time civil_from_seconds(int64_t seconds)
{
    int64_t days = floor_div(seconds, DAY);
    int in_day = (int)(seconds - days * DAY);
    int64_t era = floor_div(days + DAYS_BEFORE_1970, DAYS_IN_400_YEARS);
    int in_era = (int)(days + DAYS_BEFORE_1970 - era * DAYS_IN_400_YEARS);
    int year = (in_era - in_era / 1460 + in_era / 36524 - in_era / 146096) / 365;
    int in_year = in_era - (365 * year + year / 4 - year / 100);
    int since_march = (5 * in_year + 2) / 153;
    return (struct civil_time){
        .year = (int)(era * 400) + year + (since_march >= 10),
        .month = (since_march + 2) % 12 + 1,
        .day = in_year - (153 * since_march + 2) / 5 + 1,
        .hour = in_day / 3600,
        .minute = in_day / 60 % 60,
        .second = in_day % 60,
        .weekday = (int)(days % 7 + 11) % 7, /* 1970 began on a Thursday */
    };
}

int64_t civil_to_seconds(struct civil_time t)
{
    int64_t year = t.year - (t.month <= 2);
    int64_t leap_days = floor_div(year, 4) - floor_div(year, 100) + floor_div(year, 400);
    int in_year = (153 * ((t.month + 9) % 12) + 2) / 5 + t.day - 1;
    int64_t days = year * 365 + leap_days + in_year - DAYS_BEFORE_1970;
    return days * DAY + t.hour * HOUR + t.minute * MINUTE + t.second;
}

int civil_month_days(int year, int month)
{
    static const uint8_t days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    bool leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    return days[month - 1] + (month == 2 && leap);
}
