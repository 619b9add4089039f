/* url_reference.h - URLs that are relative to another one.
 *
 * What        Paths and redirects, read and encoded as Go's net/url does it.
 * Callers     the kubelet's probes and hooks, webhooks.
 * Thread      the arena's owner.
 * Invariants  No result has a blank or a control character.
 */
#ifndef BASE_URL_REFERENCE_H
#define BASE_URL_REFERENCE_H

#include "base/text.h"

/* Percent-encode what cannot stand in the head of a request. */
const char *url_reference_escape(struct arena *a, const char *text);
/* Path and query for the `path` of an HTTPGetAction. A scheme and a host in it do not count. */
const char *url_reference_target(struct arena *a, const char *path);
bool url_reference_has_scheme(const char *reference);
/* Where the field Location leads from `url`, which is absolute. */
const char *url_reference_resolve(struct arena *a, const char *url, const char *location);

#endif
