/* erase.h - what a host does with its private keys once its member is removed.
 *
 * What        It erases the keys that Pintle has made, and then tells the cluster. With the
 *             operator's certificates, it erases only the stored credentials (admin.h).
 * Callers     keeper.c, and tools/pintle/up.
 * Thread      main.
 * Source      tools/pintle/up/README.md
 */
#ifndef TOOLS_PINTLE_STATE_ERASE_H
#define TOOLS_PINTLE_STATE_ERASE_H

#include "tools/pintle/state/record.h"

/* Whether `record` is in the phase `removed` and the host still has something to erase. */
bool erase_is_due(const char *state_dir, const struct host_record *record);
/* If so, erases the private keys in the state directory and in `record`, and then tells the cluster.
 * That the cluster does not answer is no error, because it then goes on reporting this host. */
MUST_CHECK enum err erase_keys_if_removed(struct arena *a, const char *state_dir,
                                          struct host_record *record, struct err_ctx *ec);

#endif
