/* own_names.h - the DNS names by which other hosts may know this one.
 *
 * What        The host's name, its first label, and its full names according to the hosts file and
 *             the search domains. No name server is asked, so a start never waits for one.
 * Callers     tools/pintle/state, for certificates.
 * Thread      the arena's owner.
 * Invariants  Each name is in lower case and valid in a certificate. Any other is left out.
 */
#ifndef API_SRV_OWN_NAMES_H
#define API_SRV_OWN_NAMES_H

#include "api/srv/name_files.h"
#include "base/text.h"

/* The list ends with NULL, and may be NULL. A file that cannot be read gives no names. */
const char *const *own_names_load(struct arena *a);
/* The same as a pure function. `hosts` is the text of the hosts file. */
const char *const *own_names_of(struct arena *a, const char *host_name, struct slice hosts,
                                const struct resolv_conf *conf);

#endif
