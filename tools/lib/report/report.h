/* report.h - the archive for a bug report.
 *
 * What        Gathers files in memory, notes what could not be collected, and writes a new
 *             tar.gz file. Its README.txt lists both. See docs/decisions/0125-bug-reports.md.
 * Callers     this folder, and the commands `report`.
 * Thread      the arena's owner.
 * Invariants  What reaches report_add and report_miss has been through the sieve, or is a constant.
 */
#ifndef TOOLS_LIB_REPORT_REPORT_H
#define TOOLS_LIB_REPORT_REPORT_H

#include "base/text.h"
#include "tools/cli/flags.h"

#define REPORT_BYTES_MAX ((size_t)64 << 20) /* before compression; further files are left out */

/* The caller zeroes it, and sets the members above `path`. */
struct report {
    struct arena *arena;
    const char *program, *release, *commit;
    const struct flag *const *tables; /* the flags that settings may have, and NULL */
    const char *path;
    int64_t time_s;
    struct bytes tar, held, missed; /* owned until report_finish */
};

/* With a NULL `path`, the name follows from the time. Returns NULL, or why it cannot be used. */
MUST_CHECK const char *report_begin(struct report *r, const char *path);
/* Takes `content`, and leaves it empty. `about` says where it comes from. */
void report_add(struct report *r, const char *name, const char *about, struct bytes *content);
/* These two pass their input through the sieve. */
void report_add_json(struct report *r, const char *name, const char *about, struct slice json);
void report_add_metrics(struct report *r, const char *name, const char *about, struct slice page);
void report_miss(struct report *r, const char *what, const char *why);
/* The same with an error that may quote anything. */
void report_miss_by(struct report *r, const char *what, const char *error);
/* What of a path or an address may be named in the report. */
const char *report_shown(struct report *r, const char *value);
/* Write the file with mode 0600, and print its contents. Returns NULL, or the fault. */
MUST_CHECK const char *report_finish(struct report *r);

#endif
