/* status.h - failures as the Kubernetes API reports them.
 *
 * What        meta/v1 Status with upstream's messages, and the field errors behind a 422.
 *             A function that can fail returns `struct kube_status *`; NULL means success.
 * Callers     everything in api/kube.
 * Thread      the arena's owner.
 * Lifetime    A status lives in the arena that it was made in. Its strings are copied there.
 */
#ifndef API_KUBE_OBJECT_STATUS_H
#define API_KUBE_OBJECT_STATUS_H

#include "api/kube/object/val.h"

#define KUBE_CAUSES_MAX 1000u /* further causes are dropped */
/* Once the texts of the causes have this size, further causes are dropped. */
#define KUBE_CAUSES_BYTES_MAX ((size_t)1 << 20)

struct kube_cause {
    struct kube_cause *next;
    const char *reason;  /* "FieldValueInvalid" */
    const char *field;   /* "spec.replicas"; may be "" */
    const char *message; /* "Invalid value: -1: must be greater than or equal to 0" */
};

/* Zero-initialise. */
struct kube_causes {
    struct kube_cause *first;
    struct kube_cause *last;
    size_t n;
    size_t bytes;
};

/* Failures that the server itself reacts to, and that code and reason do not tell apart. */
enum kube_failure {
    KUBE_FAILURE_OTHER,
    KUBE_TOO_LARGE_FOR_STORE,
    KUBE_STORE_FULL,
    KUBE_VALUE_UNREADABLE, /* a stored value cannot be decrypted or decoded */
    KUBE_PATCH_TEST_FAILED
};

/* Optional strings are NULL or "". */
struct kube_status {
    int code; /* the HTTP status; below 300, the Status object says "Success" */
    const char *reason;
    const char *message;
    const char *name, *group, *kind, *uid; /* the members of the Status' `details` */
    struct kube_causes causes;
    int retry_after_s;          /* also sent as Retry-After */
    bool empty_details;         /* print "details": {} when there are none */
    const char *continue_token; /* metadata.continue of an expired list */
    enum kube_failure failure;  /* for the server's own use; it is not sent to the client */
};

bool kube_causes_full(const struct kube_causes *causes);
void kube_causes_add(struct arena *a, struct kube_causes *causes, const char *reason,
                     const char *field, const char *message);
/* "field: message", or "[field: message, ...]" for several. Equal causes appear once. */
const char *kube_causes_text(struct arena *a, const struct kube_causes *causes);

/* Creates a status with any code and reason. Upstream reports a plain Go error as code 500 with the
 * reason "". */
struct kube_status *kube_fail(struct arena *a, int code, const char *reason, const char *fmt, ...)
    PRINTF_LIKE(4, 5);
/* Set the details of `s` and return it. */
struct kube_status *kube_status_about(struct arena *a, struct kube_status *s, const char *group,
                                      const char *kind, const char *name);

struct kube_status *kube_bad_request(struct arena *a, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* 500 "Internal error occurred: ...". */
struct kube_status *kube_internal_error(struct arena *a, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* 404 "the server could not find the requested resource". */
struct kube_status *kube_no_such_path(struct arena *a);
struct kube_status *kube_not_found(struct arena *a, const char *group, const char *plural,
                                   const char *name);
struct kube_status *kube_already_exists(struct arena *a, const char *group, const char *plural,
                                        const char *name);
/* 409 `Operation cannot be fulfilled on pods "x": ...`. */
struct kube_status *kube_conflict(struct arena *a, const char *group, const char *plural,
                                  const char *name, const char *fmt, ...) PRINTF_LIKE(5, 6);
/* 403 `pods "x" is forbidden: ...`. The name and the plural may be "". */
struct kube_status *kube_forbidden(struct arena *a, const char *group, const char *plural,
                                   const char *name, const char *fmt, ...) PRINTF_LIKE(5, 6);
/* 422 `Pod "x" is invalid: ...`, or NULL when there are no causes. */
struct kube_status *kube_invalid(struct arena *a, const char *group, const char *kind,
                                 const char *name, const struct kube_causes *causes);

/* "deployments.apps", or the name alone in the core group. */
const char *kube_qualified(struct arena *a, const char *name, const char *group);
bool kube_status_is(const struct kube_status *s, const char *reason); /* accepts NULL */
/* The Status object, with its members in wire order. */
struct val *kube_status_to_val(struct arena *a, const struct kube_status *s);

#endif
