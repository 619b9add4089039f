/* records.h - what of a log or a JSON document may go into a bug report.
 *
 * What        Numbers, times and the fields of sieve_allows stay. Other texts keep only their
 *             well-known phrases. A log keeps Pintle's own lines, as JSON, and its crash reports.
 *             Other lines are left out: they may be audit events, or the output of a plugin.
 * Callers     this folder.
 * Thread      any. Pure.
 */
#ifndef TOOLS_LIB_REPORT_RECORDS_H
#define TOOLS_LIB_REPORT_RECORDS_H

#include "base/slice.h"
#include "tools/cli/flags.h"

/* `tables` are those of struct settings, for a logged command line. */

/* Append the object at the start of `json` as one line. false: there is none, and `out` is unchanged. */
bool records_sieve_json(struct bytes *out, struct slice json, const struct flag *const *tables);
/* Returns the number of lines that were left out. */
size_t records_sieve_log(struct bytes *out, struct slice log, const struct flag *const *tables);

#endif
