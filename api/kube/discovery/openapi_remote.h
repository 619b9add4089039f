/* openapi_remote.h - an aggregated server's share of the OpenAPI v2 document.
 *
 * What        Cuts one group version out of that server's document, and later adds the excerpt to
 *             ours. See api/kube/README.md, "OpenAPI documents".
 * Callers     api/kube/aggregate makes excerpts; openapi_join.c adds them.
 * Thread      the arena's owner.
 * Invariants  An excerpt has only paths and kinds of its version, and defines all that it refers to.
 */
#ifndef API_KUBE_DISCOVERY_OPENAPI_REMOTE_H
#define API_KUBE_DISCOVERY_OPENAPI_REMOTE_H

#include "api/kube/discovery/openapi.h"

/* The most bytes that copying a document's shared parameters to where they are used may add. A
 * document that needs more is refused. */
#define OPENAPI_PARAMETER_BYTES_MAX ((size_t)4 << 20)

/* Set *excerpt to JSON with the members "paths" and "definitions". `document` may be any bytes.
 * Returns NULL, or why the document cannot be used. */
MUST_CHECK const char *openapi_excerpt(struct arena *a, struct slice document, const char *group,
                                       const char *version, struct slice *excerpt);
/* `taken` has the names of all definitions that the whole document has so far. None of them is
 * added a second time. */
void openapi_add_excerpt(struct openapi *doc, struct slice excerpt, const struct dict *taken);

#endif
