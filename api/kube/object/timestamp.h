/* timestamp.h - times as Kubernetes objects hold them.
 *
 * What        RFC 3339 text to and from microseconds since 1970, and the ages that kubectl shows.
 *             Nothing here reads a clock or the process's time zone.
 * Callers     everything in api/kube and controllers.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_TIMESTAMP_H
#define API_KUBE_OBJECT_TIMESTAMP_H

#include "api/kube/object/val.h"

#define TIMESTAMP_SECOND INT64_C(1000000)
#define TIMESTAMP_ZERO (INT64_C(-62135596800) * TIMESTAMP_SECOND) /* Go's unset time: year 1 */
#define TIMESTAMP_BYTES 32u                                       /* any text and its NUL */

enum timestamp_form {
    TIMESTAMP_SECONDS, /* meta/v1 Time: any fraction is read, none is written */
    TIMESTAMP_MICROS,  /* meta/v1 MicroTime: exactly six digits follow the point */
};

bool timestamp_parse(struct slice text, enum timestamp_form form, int64_t *time_us);
/* Go's message for a text that timestamp_parse refuses; NULL for a valid text. */
const char *timestamp_error(struct arena *a, struct slice text, enum timestamp_form form);
/* Write the time in UTC with a final NUL, and return its length. */
size_t timestamp_format(int64_t time_us, enum timestamp_form form, char out[TIMESTAMP_BYTES]);
const char *timestamp_text(struct arena *a, int64_t time_us, enum timestamp_form form);

/* The time of either form at `path`; TIMESTAMP_ZERO when it is absent or malformed. */
int64_t timestamp_at(const struct val *v, const char *path);
void timestamp_set(struct arena *a, struct val *v, const char *path, int64_t time_us,
                   enum timestamp_form form);

/* A duration in two or three digits: "90s", "5m30s", "3d". Negative ones read "<invalid>". */
const char *timestamp_duration(struct arena *a, int64_t duration_us);
/* The duration since `time_us`, or "<unknown>" for TIMESTAMP_ZERO. */
const char *timestamp_age(struct arena *a, int64_t time_us, int64_t now_us);

/* A moment in the Gregorian calendar. Months and days count from 1. */
struct civil_time {
    int year, month, day, hour, minute, second;
    int weekday; /* 0 is Sunday; civil_to_seconds ignores it */
};

struct civil_time civil_from_seconds(int64_t seconds);
/* Days and smaller units may exceed their range. */
int64_t civil_to_seconds(struct civil_time t);
int civil_month_days(int year, int month);

#endif
