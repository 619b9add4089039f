/* private_output.h - keeps a printed secret from the other users of a host.
 *
 * What        A shell creates the file of `command > file` with its own umask, which usually lets
 *             everyone read it.
 * Callers     each command that prints a private key, before it does so.
 * Thread      main.
 */
#ifndef BASE_PRIVATE_OUTPUT_H
#define BASE_PRIVATE_OUTPUT_H

#include "base/err.h"

/* If standard output is a regular file, take all permissions from its group and from others. After
 * an error the caller must not print the secret. */
MUST_CHECK enum err private_output_ensure(struct err_ctx *ec);

#endif
