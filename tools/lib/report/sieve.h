/* sieve.h - redacts values, errors and metrics for a bug report, by an allowlist.
 *
 * What        Each function appends to `out` only what the list allows, and SIEVE_HIDDEN for the
 *             rest. So a new field or label stays hidden until somebody adds it to sieve_names.c.
 *             See tools/lib/report/README.md.
 * Callers     this folder, and the commands `report`.
 * Thread      any. Pure.
 */
#ifndef TOOLS_LIB_REPORT_SIEVE_H
#define TOOLS_LIB_REPORT_SIEVE_H

#include "base/slice.h"

#define SIEVE_HIDDEN "***"

/* Whether the values of the log field, metric label or setting `name` are known not to be secret.
 * Defined in sieve_names.c. */
enum sieve_place { SIEVE_FIELD, SIEVE_LABEL, SIEVE_SETTING };
bool sieve_allows(enum sieve_place place, struct slice name);

/* Append the value of an allowed name. A URL loses its path. A value with unusual characters is
 * hidden, which includes any URL with a user or a query. */
void sieve_value(struct bytes *out, struct slice value);
/* Any text, such as an error. Only well-known phrases remain, such as "connection refused". */
void sieve_phrases(struct bytes *out, struct slice text);
/* A page in Prometheus' text format. Lines that are neither a sample nor a type are left out. */
void sieve_metrics(struct bytes *out, struct slice page);

/* Whether `text` has only letters, digits and these `marks`. */
bool sieve_is_plain(struct slice text, const char *marks);
/* Take what precedes the next `separator`, and that separator, off the front of *rest. */
struct slice sieve_cut(struct slice *rest, char separator);

#endif
