/* secrets.h - keeps passwords out of the log lines that repeat flags and variables.
 *
 * What        Hides the value of whatever has "password" in its name, and the password in the
 *             discovery user's "user:password". It also hides a bucket's URL that seems to hold keys.
 * Callers     tools/pintle/run.c, config.c.
 * Thread      any.
 */
#ifndef TOOLS_PINTLE_SECRETS_H
#define TOOLS_PINTLE_SECRETS_H

/* A copy of "NAME=VALUE" that is fit for the log. The caller frees it. */
char *secrets_hide(const char *setting);
/* The same for NULL-terminated arguments, where a value may also follow its flag.
 * The caller frees it with string_list_free. */
char **secrets_hide_arguments(char *const *arguments);

#endif
