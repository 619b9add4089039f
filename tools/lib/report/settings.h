/* settings.h - reads settings for a bug report, and says what of them may go in.
 *
 * What        Environment files and YAML files are read line by line, so a damaged file still
 *             gives its other settings. A name that no table has is left out with its value,
 *             because it may be a line from the middle of a key.
 * Callers     this folder.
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

void settings_read_file(struct settings *s, struct slice text);
/* Words of a command line, and NULL. */
void settings_read_words(struct settings *s, const char *const *words);
/* Append "NAME=VALUE". */
void setting_print(struct bytes *out, const struct setting *setting);

#endif
