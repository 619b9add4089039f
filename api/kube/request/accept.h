/* accept.h - content negotiation.
 *
 * What        Reads an Accept header and chooses the encoding and the shape of a reply.
 * Callers     reply.c, api/kube/read and api/kube/discovery.
 * Thread      the arena's owner.
 * Source      RFC 9110, 12.5.1; kubernetes.io, "API Concepts: Alternate representations".
 */
#ifndef API_KUBE_REQUEST_ACCEPT_H
#define API_KUBE_REQUEST_ACCEPT_H

#include "api/kube/object/status.h"

#define ACCEPT_CLAUSES_MAX 64u    /* media types in one Accept header; further ones are ignored */
#define ACCEPT_PARAMETERS_MAX 16u /* parameters of one media type; further ones are ignored */

#define KUBE_MEDIA_JSON "application/json"
#define KUBE_MEDIA_YAML "application/yaml"
#define KUBE_MEDIA_PROTOBUF "application/vnd.kubernetes.protobuf"
#define KUBE_MEDIA_STREAMS KUBE_MEDIA_JSON ";stream=watch, " KUBE_MEDIA_PROTOBUF ";stream=watch"

enum kube_encoding { KUBE_AS_JSON, KUBE_AS_YAML, KUBE_AS_PROTOBUF };
enum kube_reply_shape { KUBE_AS_ITSELF, KUBE_AS_TABLE, KUBE_AS_METADATA, KUBE_AS_METADATA_LIST };

struct kube_form {
    enum kube_encoding encoding;
    enum kube_reply_shape shape;
    bool beta;   /* the Table or metadata is wanted as meta.k8s.io/v1beta1 */
    bool pretty; /* indented JSON */
};

/* What an endpoint can give beside the object itself as JSON and YAML. */
enum {
    ACCEPT_PROTOBUF = 1,
    ACCEPT_TABLE = 2,
    ACCEPT_METADATA = 4,
    ACCEPT_STREAM = 8,
    /* This flag offers no form. It marks a built-in resource, for which upstream words one 406
     * differently. */
    ACCEPT_BUILT_IN = 16,
};

struct accept_clause {
    const char *type, *subtype; /* either may be "*" */
    double weight;
    struct val *parameters; /* map of strings, without q; may be NULL */
};

/* The clauses of `header`, most wanted first. Returns their number. */
size_t accept_parse(struct arena *a, const char *header,
                    struct accept_clause out[ACCEPT_CLAUSES_MAX]);
/* The first acceptable form among `offers`, a set of ACCEPT_ flags. Fails with 406. */
struct kube_status *accept_choose(struct arena *a, const char *header, unsigned offers,
                                  struct kube_form *out);
/* The 406 that lists the `offered` media types. */
struct kube_status *accept_refuse(struct arena *a, const char *offered);
/* Whether an Accept-Encoding header names gzip. */
bool accept_gzip(const char *header);
const char *accept_media_type(enum kube_encoding encoding);

#endif
