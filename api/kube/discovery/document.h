/* document.h - an encoded document of discovery or OpenAPI, and what it is made from.
 *
 * What        A document is kept compressed, and a small one also as text.
 * Callers     the files of this folder.
 * Thread      any: a document is immutable once it is shared, and its count is atomic.
 */
#ifndef API_KUBE_DISCOVERY_DOCUMENT_H
#define API_KUBE_DISCOVERY_DOCUMENT_H

#include "api/kube/request/packed.h"
#include "api/kube/request/request.h"
#include "api/kube/schema/resource.h"
#include "base/dict.h"

#define DOCUMENT_TEXT_BYTES_MAX ((size_t)4 << 20) /* over: a joined one is kept only compressed */

/* What a server serves at one moment. Any thread may read it. */
struct served {
    const struct kube_resource **resources; /* refs, in the registry's order; none is hidden */
    size_t n_resources;
    const struct val *services; /* see kube_discovery_set_services; may be NULL */
    uint64_t fingerprint;       /* of all that documents show of both */
    struct services *holder;    /* private */
};

struct document {
    _Atomic unsigned refs;
    struct buf *gzip; /* ref; NULL if it is never sent compressed */
    struct buf *text; /* ref; may be NULL */
    size_t len;       /* of the text */
    uint64_t hash;    /* of the text; only from document_of_text */
    /* What the builder wants to reuse for the next version, or has made in place of a text. */
    struct arena *arena; /* owned; holds this struct too */
    struct dict parts;
};

/* With one reference, and no content. */
struct document *document_create(void);
/* Give it the content of the packer's file. */
void document_finish(struct document *document, struct packer *packer);
/* A new buffer with the text. */
struct buf *document_unpack(const struct document *document);
/* It is kept as text too, whatever its size. */
struct document *document_of_text(struct slice text);
struct document *document_ref(struct document *document);
void document_unref(struct document **document);
/* The memory that it holds. */
size_t document_bytes(const struct document *document);

/* Answer 200, compressed if that is allowed and accepted. It may suspend. */
void document_reply(struct kube_request *r, const struct document *document,
                    const char *content_type, bool may_compress);

#endif
