/* token_file.h - the static tokens of --token-auth-file.
 *
 * What        CSV records of the form token,user,uid,"group1,group2". The groups are optional.
 * Callers     authn.c.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_AUTH_TOKEN_FILE_H
#define API_KUBE_AUTH_TOKEN_FILE_H

#include "base/dict.h"

/* Add each record to `users`, a table in an arena: the token's SHA-256 -> UserInfo.
 * `text` has \n line ends. Errors: ERR_INVALID with the line, and never with its content. */
MUST_CHECK enum err token_file_parse(struct slice text, struct dict *users, struct err_ctx *ec);

#endif
