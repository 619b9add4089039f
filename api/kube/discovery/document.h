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

/* A document that is joined from parts is kept only in compressed form if its text is longer. */
#define DOCUMENT_TEXT_BYTES_MAX ((size_t)4 << 20)

/* What a server serves at one moment. Any thread may read it. */
struct served {
    /* References to the served resources, in the registry's order, without those that an aggregated
     * server hides. */
    const struct kube_resource **resources;
    size_t n_resources;
    const struct val *services; /* see kube_discovery_set_services; may be NULL */
    uint64_t fingerprint;    /* a hash of all that documents show of `resources` and `services` */
    struct services *holder; /* private */
};

struct document {
    _Atomic unsigned refs;
    struct buf *gzip; /* ref; NULL if it is never sent compressed */
    struct buf *text; /* ref; may be NULL */
    size_t len;       /* the length of the uncompressed text */
    uint64_t hash;    /* the hash of the text; only document_of_text sets it */
    /* In `arena` and `parts`, the builder keeps what it can reuse for the document's next version,
     * or what it has made in place of a text. */
    struct arena *arena; /* owned; holds this struct too */
    struct dict parts;
};

/* Creates a document with one reference and no content. */
struct document *document_create(void);
/* Makes the gzip file that `packer` has assembled the content of the document. */
void document_finish(struct document *document, struct packer *packer);
/* Returns a new buffer with the document's uncompressed text. */
struct buf *document_unpack(const struct document *document);
/* Creates a document from `text`. It keeps the uncompressed text too, whatever its size. */
struct document *document_of_text(struct slice text);
struct document *document_ref(struct document *document);
void document_unref(struct document **document);
/* Returns the bytes of memory that the document holds. */
size_t document_bytes(const struct document *document);

/* Answers 200 with the document, in gzip if `may_compress` is set and the client accepts that. It
 * may suspend. */
void document_reply(struct kube_request *r, const struct document *document,
                    const char *content_type, bool may_compress);

#endif
