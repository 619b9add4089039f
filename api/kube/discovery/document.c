/* document.c - see document.h. */
#include "api/kube/discovery/document.h"

#include "api/http/share.h"
#include "api/kube/request/gzip.h"
#include "api/kube/request/reply.h"
#include "api/kube/request/stream.h"
#include "base/hash.h"

#define ARENA_FIRST_BYTES 1024u

struct document *document_create(void)
{
    struct arena *a = xarena_create(ARENA_FIRST_BYTES);
    struct document *d = xarena_calloc(a, 1, sizeof(*d));
    d->refs = 1;
    d->arena = a;
    d->parts.arena = a;
    return d;
}

struct buf *document_unpack(const struct document *d)
{
    struct unpacker *unpacker = unpacker_create(buf_slice(d->gzip));
    struct buf *text = buf_create(d->len);
    (void)unpacker_read(unpacker, text->data, d->len);
    unpacker_destroy(&unpacker);
    return text;
}

void document_finish(struct document *d, struct packer *packer)
{
    d->gzip = packer_finish(packer, &d->len);
    d->text = d->len <= DOCUMENT_TEXT_BYTES_MAX ? document_unpack(d) : NULL;
}

struct document *document_of_text(struct slice text)
{
    struct document *d = document_create();
    struct arena *scratch = xarena_create(0);
    struct packer *packer = packer_create();
    packer_add(packer, packer_compress(packer, scratch, text));
    d->gzip = packer_finish(packer, &d->len);
    d->text = buf_copy(text);
    d->hash = hash64(text.data, text.len);
    packer_destroy(&packer);
    arena_destroy(&scratch);
    return d;
}

struct document *document_ref(struct document *d)
{
    d->refs++;
    return d;
}

void document_unref(struct document **document)
{
    struct document *d = *document;
    *document = NULL;
    if (d != NULL && --d->refs == 0) {
        struct arena *a = d->arena;
        buf_unref(&d->gzip);
        buf_unref(&d->text);
        arena_destroy(&a);
    }
}

size_t document_bytes(const struct document *d)
{
    return buf_slice(d->gzip).len + buf_slice(d->text).len + arena_used(d->arena);
}

static void reply_unpacked(struct kube_request *r, const struct document *d, const char *type)
{
    struct kube_stream stream = {.r = r, .content_type = type};
    struct unpacker *unpacker = unpacker_create(buf_slice(d->gzip));
    size_t len;
    do {
        len = unpacker_read(unpacker, bytes_reserve(&stream.pending, STREAM_PIECE_BYTES),
                            STREAM_PIECE_BYTES);
        stream.pending.len += len;
    } while (len == STREAM_PIECE_BYTES && kube_stream_pass(&stream));
    unpacker_destroy(&unpacker);
    kube_stream_end(&stream);
}

void document_reply(struct kube_request *r, const struct document *d, const char *content_type,
                    bool may_compress)
{
    bool compresses = may_compress && kube_gzip_applies(r, d->len);
    if (compresses) {
        kube_gzip_add_headers(r);
    }
    if (!compresses && d->text == NULL) {
        reply_unpacked(r, d, content_type);
        return;
    }
    struct http_piece body = http_piece_of(compresses ? d->gzip : d->text);
    http_respond_shared(r->exchange, 200, content_type, kube_reply_head(r, 200, NULL), &body, 1);
}
