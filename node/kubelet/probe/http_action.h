/* http_action.h - the first request of an HTTP probe or hook.
 *
 * What        From an HTTPGetAction to the URL and the fields that upstream's kubelet sends. No I/O.
 * Callers     http_get.c, perform.c.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_PROBE_HTTP_ACTION_H
#define NODE_KUBELET_PROBE_HTTP_ACTION_H

#include "api/fetch/redirect.h"
#include "api/kube/object/val.h"
#include "api/kube/schema/release.h"

/* Servers recognize probes and hooks by this user agent, and exempt them from logins and logs. */
#define PROBE_AGENT(purpose) "kube-" purpose "/" KUBE_VERSION_MAJOR "." KUBE_VERSION_MINOR

/* `address` is "host:port". `purpose` is "probe" or "lifecycle". */
struct fetch_trail http_action_begin(struct arena *a, const struct val *get, const char *address,
                                     const char *purpose);

#endif
