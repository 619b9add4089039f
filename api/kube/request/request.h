/* request.h - one API request, from its URL to its reply.
 *
 * What        api/kube/serve parses, authenticates and authorizes a request, finds its resource,
 *             and calls a handler in the request's task. The handler either replies and returns
 *             NULL, or returns a failure, which serve sends.
 * Callers     every handler; periodic tasks make requests without an exchange.
 * Thread      the server's loop.
 * Lifetime    The request and its arena end when the handler returns, unless the handler has
 *             called kube_request_hold. Strings are never NULL unless a comment says so.
 */
#ifndef API_KUBE_REQUEST_REQUEST_H
#define API_KUBE_REQUEST_REQUEST_H

#include "api/http/exchange.h"
#include "api/kube/identity/user.h"
#include "api/kube/object/status.h"
#include "api/kube/request/server.h"

#define KUBE_BODY_BYTES_MAX ((size_t)3 << 20) /* a request with a larger body gets 413 */
#define KUBE_WARNINGS_MAX 256u                /* further warnings are dropped */

/* What method and URL ask for. Authorization decides on this alone. */
struct kube_target {
    bool is_resource;
    const char *verb; /* get, list, watch, create, update, patch, delete, deletecollection;
                         for other paths the method in lower case */
    const char *group, *version, *plural, *subresource;
    /* In a request for a Namespace object, this is that object's name, as RBAC expects. */
    const char *namespace;
    /* For a list or watch, the name may also come from a field selector on metadata.name. */
    const char *name;
};

/* A reply in one piece that has not been sent yet. */
struct kube_held_reply {
    const char *content_type;
    struct slice body; /* in the request's arena; its data is NULL until there is a reply */
};

struct kube_request {
    struct kube_server *server;
    struct task *task; /* NULL after the handler has returned */
    struct arena *arena;
    uint64_t deadline_ms; /* on the loop's clock */

    /* What the client sent, copied into the arena. */
    /* The HTTP exchange. It is NULL for the server's own requests, and must not be used after the
     * reply. */
    struct http_exchange *exchange;
    const char *method;
    const char *path;     /* percent-decoded */
    const char *raw_path; /* the path as it was sent, not decoded */
    const char *raw_query;
    struct val *query;   /* map of decoded strings; a key may repeat */
    struct val *headers; /* map of strings with keys in lower case; a key may repeat */
    struct slice body;
    bool upgrade; /* the client asks to switch protocols */

    /* The following fields are set by api/kube/serve, before it calls the handler. */
    struct kube_target target;
    struct kube_user user;                      /* after impersonation */
    const struct kube_resource *resource;       /* NULL if the path names no resource */
    const struct kube_subresource *subresource; /* NULL for the object itself */
    const char *namespace; /* "" for all namespaces, and for a cluster-wide resource */
    const char *name;      /* from the path; "" for a collection */
    const char *rest;      /* the path after the subresource: "" or "/..." */
    const char *audit_id;
    bool reduces_pods; /* the user may read other nodes' pods only as in reduced_pod.h */

    /* What goes into the reply and the audit log. */
    int code;                /* set by the code that sends the reply's head */
    struct val *warnings;    /* list of strings; may be NULL */
    struct val *annotations; /* map of strings; may be NULL */
    const char *reply_lines; /* further "Name: value\r\n" lines */
    /* Under constrained impersonation, the verb that allowed the impersonation. Otherwise NULL. */
    const char *impersonation_constraint;
    struct {
        const char *name, *namespace, *uid, *version;
    } sent;       /* for the audit event: the metadata in a create's or update's body, or NULLs */
    bool audited; /* the audit policy wants the request logged */
    bool audit_bodies;                     /* the audit event includes the request's object */
    bool audit_reply;                      /* the audit event also includes the reply's object */
    struct slice request_json, reply_json; /* those two objects as JSON, in the arena */
    struct val *reply_status;              /* the Status that an audited request got; else NULL */
    /* If set, kube_reply_bytes leaves the reply there, to be sent after its audit event. */
    struct kube_held_reply *held_reply;

    /* Only for a request whose right is checked again while it lasts; see deps.h. */
    struct kube_deps *deps; /* NULL for any other request */
    /* A handler that keeps the exchange open sets this callback. It is called when the client has
     * lost its right to the request, and must end the reply. `refusal` is NULL when the credential
     * has merely expired. */
    void (*revoke)(void *arg, const struct kube_status *refusal);
    void *revoke_arg;

    unsigned holds;                         /* private */
    void (*on_end)(struct kube_request *r); /* private to serve */
    void *owner;                            /* private to serve */
};

/* Creates a request that acts as the server's own user. It has a new arena and one hold, which is a
 * reference that kube_request_release drops. */
struct kube_request *kube_request_create(struct kube_server *server, struct task *task);
/* Keep a watch's or tunnel's request after its handler returns. Keep its arena small. */
void kube_request_hold(struct kube_request *r);
/* Drop a hold. The last one records the request in metrics and audit log, and frees it. */
void kube_request_release(struct kube_request **r);

/* Call it within a long computation. If the request's task has used up its time slice, it lets the
 * event loop serve others. */
void kube_request_pause(void *request);

/* The first value of a header, whose name is given in lower case; "" when absent. */
const char *kube_header(const struct kube_request *r, const char *name);
/* The first value of a query parameter; NULL when absent. */
const char *kube_param(const struct kube_request *r, const char *name);
/* Parses a query parameter's text as an integer. Fails with a 400 that has Go's message. */
struct kube_status *kube_parse_int(struct kube_request *r, const char *text, int64_t *out);
/* As upstream reads booleans: true when present and neither "0" nor "false". */
bool kube_param_bool(const struct kube_request *r, const char *name);

/* Add a Warning header, unless an equal one is there. */
void kube_warn(struct kube_request *r, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Add an annotation to the audit event. */
void kube_annotate(struct kube_request *r, const char *key, const char *value);
/* Add a header to the reply. Control characters in the value become spaces. */
void kube_add_header(struct kube_request *r, const char *name, const char *value);

#endif
