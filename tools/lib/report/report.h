/* report.h - the archive for a bug report.
 *
 * What        Gathers files in memory, notes what could not be collected, and writes a new
 *             tar.gz file. Its README.txt lists both. See tools/lib/report/README.md.
 * Callers     this folder, and the commands `report`.
 * Thread      the arena's owner.
 * Invariants  Whatever is passed to report_add and report_miss is already redacted (sieve.h), or is
 *             a constant.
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
    const struct flag *const *tables; /* the program's flag tables, ended by NULL */
    const char *path;
    int64_t time_s;
    /* The archive so far, and the README's lists of what it holds and lacks. They are owned until
     * report_finish. */
    struct bytes tar, held, missed;
};

/* Begin a report that will be written to `path`. If that is NULL, the name is made from the program
 * and the time. Returns NULL, or why the path cannot be used. */
MUST_CHECK const char *report_begin(struct report *r, const char *path);
/* Takes `content`, and leaves it empty. `about` says where it comes from. */
void report_add(struct report *r, const char *name, const char *about, struct bytes *content);
/* These two redact their input. */
void report_add_json(struct report *r, const char *name, const char *about, struct slice json);
void report_add_metrics(struct report *r, const char *name, const char *about, struct slice page);
/* Note that `what` could not be collected, and why. */
void report_miss(struct report *r, const char *what, const char *why);
/* The same with an error text that may quote secrets, and is therefore redacted. */
void report_miss_by(struct report *r, const char *what, const char *error);
/* Returns a path or an address, redacted so that the report may name it. */
const char *report_shown(struct report *r, const char *value);
/* Write the archive with mode 0600, and list its contents. Returns NULL, or the error. */
MUST_CHECK const char *report_finish(struct report *r);

#endif
