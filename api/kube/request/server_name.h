/* server_name.h - what tells this API server from the others of its cluster.
 *
 * What        The server's name is derived from the host name alone, as upstream's is.
 * Callers     the server's Lease, and metrics.
 * Thread      any.
 */
#ifndef API_KUBE_REQUEST_SERVER_NAME_H
#define API_KUBE_REQUEST_SERVER_NAME_H

#include "base/text.h"

/* Returns this server's name: "apiserver-" and 26 characters that depend on the host name. */
const char *kube_server_name(struct arena *a);
/* Returns the metric label apiserver_id_hash with this server's value, as NAME="VALUE". */
const char *kube_server_label(struct arena *a);
/* Returns the metric label NAME="sha256:...", with the hash of `text`. If `text` is empty, so is
 * the label's value. */
const char *kube_hash_label(struct arena *a, const char *name, struct slice text);

#endif
