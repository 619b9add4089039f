/* protobuf.h - Kubernetes' protobuf encoding of built-in types.
 *
 * What        A body is "k8s\0" and a runtime.Unknown message: the envelope. It holds apiVersion,
 *             kind and the object's own message.
 * Callers     request bodies, replies, watches, values that kube-apiserver stored.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_OBJECT_PROTOBUF_H
#define API_KUBE_OBJECT_PROTOBUF_H

#include "api/kube/object/val.h"
#include "api/kube/schema/schema.h"

#define KUBE_PROTOBUF_MAGIC "k8s" /* the string's final NUL is the fourth magic byte */

/* Does `data` start with the magic bytes? */
bool kube_protobuf_is(struct slice data);
/* Decode a body into a tree with the envelope's kind and apiVersion. These choose the type;
 * `fallback`, which may be NULL, is for an envelope that names no built-in one. Zero values are
 * dropped; a client's tree still needs kube_normalize. Returns NULL on failure and sets *error. */
struct val *kube_protobuf_parse(struct arena *a, struct slice data,
                                const struct kube_type *fallback, const char **error);

/* Append a body, byte for byte as upstream. The envelope takes kind and apiVersion from `v`. */
void kube_protobuf_write(struct bytes *out, const struct val *v, const struct kube_type *type);
/* The same without the envelope. */
void kube_protobuf_write_message(struct bytes *out, const struct val *v,
                                 const struct kube_type *type);

/* Append one field. A NULL value is written as the type's zero value. */
void kube_protobuf_write_field(struct bytes *out, uint32_t number, const struct val *v,
                               const struct kube_type *type);

/* Append the message, without an envelope, for JSON that an API server wrote. A `revision` other
 * than 0 becomes metadata.resourceVersion. It makes one pass and no tree: fields keep the order of
 * the JSON, and absent ones are not written. Returns false, with `out` as before, on bad input. */
bool kube_protobuf_transcode(struct bytes *out, struct slice json, const struct kube_type *type,
                             int64_t revision);

/* A length-delimited field whose size is not known yet: begin, append the content, end. */
size_t kube_protobuf_begin(struct bytes *out, uint32_t number);
void kube_protobuf_end(struct bytes *out, size_t mark);
/* These write the envelope around a message whose size is not known yet: begin, append the message,
 * end. */
size_t kube_protobuf_envelope_begin(struct bytes *out, const char *api_version, const char *kind);
void kube_protobuf_envelope_end(struct bytes *out, size_t mark);
/* For streaming, these append the envelope's bytes before and after a message whose size is
 * known. */
void kube_protobuf_envelope_head(struct bytes *out, const char *api_version, const char *kind,
                                 size_t message_bytes);
void kube_protobuf_envelope_tail(struct bytes *out);

#endif
