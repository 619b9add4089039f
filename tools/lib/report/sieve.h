/* sieve.h - what of a value, an error or a page of metrics may go into a bug report.
 *
 * What        Each function appends to `out` only what a list allows, and SIEVE_HIDDEN for the
 *             rest. So a new field or label stays hidden until somebody adds it to sieve_names.c.
 *             See docs/decisions/0125-bug-reports.md.
 * Callers     this folder, and the commands `report`.
 * Thread      any. Pure.
 */
#ifndef TOOLS_LIB_REPORT_SIEVE_H
#define TOOLS_LIB_REPORT_SIEVE_H

#include "base/slice.h"

#define SIEVE_HIDDEN "***"

/* sieve_names.c. Whether the texts under this name are known to be no secrets. */
enum sieve_place { SIEVE_FIELD, SIEVE_LABEL, SIEVE_SETTING };
bool sieve_allows(enum sieve_place place, struct slice name);

/* The value of an allowed name. A URL loses its path, and one with a user is hidden. */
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
