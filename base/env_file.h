/* env_file.h - reads a file of variables as systemd's EnvironmentFile= does.
 *
 * What        The result has exactly the variables that a service gets from the file. systemd skips
 *             a bad line without a word, so the result also names the first of those.
 * Callers     tools/lib/report/settings.c, `pintle up`, and the proxy settings of cluster/runtime.
 * Thread      the arena's owner. Pure.
 * Source      systemd.exec(5). tests/install/test_changes.py compares this with the real systemd.
 */
#ifndef BASE_ENV_FILE_H
#define BASE_ENV_FILE_H

#include "base/text.h"

struct env_file {
    const char *const *variables; /* "NAME=value" in the file's order, so the last one counts */
    /* "line N: cause" for text that systemd ignores, or reads otherwise than a shell. NULL: there
     * is none. It quotes nothing from the file, which may hold secrets. */
    const char *problem;
};

struct env_file env_file_parse(struct arena *a, struct slice text);
/* The value that the service gets, or NULL. */
const char *env_file_get(const struct env_file *file, const char *name);
/* Append a line that gives the variable exactly this value, for systemd and for a shell. */
void env_file_add(struct bytes *text, const char *name, const char *value);

#endif
