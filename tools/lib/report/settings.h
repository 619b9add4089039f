/* settings.h - reads a program's settings, and decides which values a bug report may show.
 *
 * What        Environment files and YAML files are read line by line, so a damaged file still gives
 *             its other settings. A name that is in no flag table is left out together with its
 *             value, because the line may come from the middle of a private key.
 * Callers     this folder; tools/pintle/up and pintlectl, which only read settings with it.
 * Thread      the arena's owner. Pure.
 */
#ifndef TOOLS_LIB_REPORT_SETTINGS_H
#define TOOLS_LIB_REPORT_SETTINGS_H

#include "base/slice.h"
#include "tools/cli/flags.h"

#define SETTINGS_MAX 512u /* further ones count as left out */

struct setting {
    const char *name;  /* of the flag, or of a proxy's variable */
    const char *value; /* as it was given, so it may be a secret */
    bool is_shown;
};

/* The caller zeroes it, and sets the first two members. */
struct settings {
    struct arena *arena;
    const struct flag *const *tables; /* ends with NULL */
    struct setting items[SETTINGS_MAX];
    size_t n, n_left_out;
};

/* This guesses what a damaged line means, so only a report may use it for a file of variables. */
void settings_read_file(struct settings *s, struct slice text);
/* Read the ETCD_ variables that systemd would give to the server. Each replaces an earlier setting
 * of its flag. Returns the file's problem (base/env_file.h), or NULL. */
const char *settings_read_variables(struct settings *s, struct slice text);
/* Read the words of a command line. The list ends with NULL. */
void settings_read_words(struct settings *s, const char *const *words);
/* Append "NAME=VALUE". */
void setting_print(struct bytes *out, const struct setting *setting);

#endif
