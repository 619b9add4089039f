/* timestamp.h - times as Kubernetes objects hold them.
 *
 * What        The times of base/timestamp.h in objects and arenas, and the ages that kubectl shows.
 *             Nothing here reads a clock or the process's time zone.
 * Callers     everything in api/kube and controllers.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_TIMESTAMP_H
#define API_KUBE_OBJECT_TIMESTAMP_H

#include "api/kube/object/val.h"
#include "base/timestamp.h"

/* Go's message for a text that timestamp_parse refuses; NULL for a valid text. */
MUST_CHECK const char *timestamp_error(struct arena *a, struct slice text,
                                       enum timestamp_form form);
const char *timestamp_text(struct arena *a, int64_t time_us, enum timestamp_form form);

/* Returns the time at `path`, with or without microseconds. Returns TIMESTAMP_ZERO when it is
 * absent or malformed. */
int64_t timestamp_at(const struct val *v, const char *path);
void timestamp_set(struct arena *a, struct val *v, const char *path, int64_t time_us,
                   enum timestamp_form form);

/* A duration in two or three digits: "90s", "5m30s", "3d". Negative ones read "<invalid>". */
const char *timestamp_duration(struct arena *a, int64_t duration_us);
/* The duration since `time_us`, or "<unknown>" for TIMESTAMP_ZERO. */
const char *timestamp_age(struct arena *a, int64_t time_us, int64_t now_us);
/* Parses a duration in Go's syntax, such as "1h30m". For NULL, a negative duration or invalid text,
 * it returns false and sets *ms to 0. */
bool duration_parse_ms(const char *text, uint64_t *ms);

#endif
