/* probe_url.h - the URLs that probes and hooks ask for.
 *
 * What        Paths and redirects, read and encoded as Go's net/url does it for upstream.
 * Callers     controllers/kubelet/run.
 * Thread      the arena's owner.
 * Invariants  No result has a blank or a control character.
 */
#ifndef CONTROLLERS_KUBELET_POD_PROBE_URL_H
#define CONTROLLERS_KUBELET_POD_PROBE_URL_H

#include "base/text.h"

/* Percent-encode what cannot stand in the head of a request. */
const char *probe_url_escape(struct arena *a, const char *text);
/* Path and query for the `path` of an HTTPGetAction. A scheme and a host in it do not count. */
const char *probe_url_target(struct arena *a, const char *path);
bool probe_url_has_scheme(const char *reference);
/* Where the field Location leads from `url`, which is absolute. */
const char *probe_url_resolve(struct arena *a, const char *url, const char *location);

#endif
