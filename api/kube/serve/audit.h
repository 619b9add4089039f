/* audit.h - the audit log.
 *
 * What        One audit.k8s.io/v1 Event a line, for the requests and stages that a policy selects.
 * Callers     chain.c.
 * Thread      the server's loop. An event is written before the loop goes on.
 */
#ifndef API_KUBE_SERVE_AUDIT_H
#define API_KUBE_SERVE_AUDIT_H

#include "api/kube/request/request.h"

struct kube_audit_config {
    const char *policy_file;      /* --audit-policy-file; may be NULL */
    const char *log_path;         /* --audit-log-path; "-" is standard output; may be NULL */
    struct log_rotation rotation; /* with file_bytes_max 0 the file is never rotated */
    struct logger *log;           /* is told of mistakes in the policy that do no harm */
};

struct kube_audit; /* opaque */

/* What the events of one request share. Zero-initialise. */
struct audit_trail {
    const struct val *rule; /* NULL: the request is not logged */
    struct kube_user user;  /* before a remote client's impersonation */
    struct val *source_ips;
    int64_t received_us;
    const struct kube_status *failure; /* the caller sets it */
};

/* *out is NULL unless both files are named. Errors name the file and the fault in it. */
MUST_CHECK enum err kube_audit_open(const struct kube_audit_config *config, struct kube_audit **out,
                                    struct err_ctx *ec);
void kube_audit_close(struct kube_audit **audit);

/* After authentication: choose the rule and log the stage RequestReceived. `audit` may be NULL. */
void kube_audit_begin(struct kube_audit *audit, struct kube_request *r, struct audit_trail *trail);
/* Log the stage "ResponseStarted" or "ResponseComplete". */
void kube_audit_stage(struct kube_audit *audit, const struct kube_request *r,
                      const struct audit_trail *trail, const char *stage);

#endif
