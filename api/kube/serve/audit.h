/* audit.h - the audit log.
 *
 * What        One audit.k8s.io/v1 Event a line, for the requests and stages that a policy selects.
 *             The same events can go to a webhook.
 * Callers     chain.c.
 * Thread      each loop has the component; the policy, the file and the webhook's queue are the
 *             primary's. A thread writes the file (base/log_queue.h), so it cannot block a loop.
 *             In the blocking modes, a request's task waits for that thread before the request is
 *             carried out, and again before its reply. See api/kube/README.md, "The audit log".
 */
#ifndef API_KUBE_SERVE_AUDIT_H
#define API_KUBE_SERVE_AUDIT_H

#include "api/kube/serve/audit_webhook.h"

struct kube_audit_config {
    const char *policy_file;      /* --audit-policy-file; may be NULL */
    const char *log_path;         /* --audit-log-path; "-" is standard output; may be NULL */
    enum audit_mode log_mode;     /* --audit-log-mode */
    struct log_rotation rotation; /* with file_bytes_max 0 the file is never rotated */
    struct logger *log;           /* is told of harmless mistakes in the policy */
    struct audit_webhook_config webhook;
};

struct kube_audit; /* opaque */

/* What the events of one request share. Zero-initialise. */
struct audit_trail {
    const struct val *rule; /* NULL: the request is not logged */
    struct kube_user user;  /* the user before a remote client's impersonation */
    struct val *source_ips;
    int64_t received_us;
    const struct kube_status *failure; /* the request's failure, if any; the caller sets it */
    struct kube_held_reply reply;
};

/* *out is NULL unless there is a policy, and a log or a webhook. Errors name the file and the error
 * in it. `primary` is the component of the primary loop, or NULL on that loop. */
MUST_CHECK enum err kube_audit_open(struct kube_server *server, struct kube_audit *primary,
                                    const struct kube_audit_config *config, struct kube_audit **out,
                                    struct err_ctx *ec);
/* Stops sending events to the webhook, so that further ones go only to the log. Call it at
 * shutdown, when no task may start any more. Accepts NULL. */
void kube_audit_end_webhook(struct kube_audit *audit);
void kube_audit_close(struct kube_audit **audit);

/* After authentication: choose the rule and log the stage RequestReceived. `audit` may be NULL.
 * In the blocking modes it suspends, and may fail. It may set r->held_reply. */
struct kube_status *kube_audit_begin(struct kube_audit *audit, struct kube_request *r,
                                     struct audit_trail *trail);
/* Log the stage "ResponseStarted" or "ResponseComplete". */
void kube_audit_stage(struct kube_audit *audit, const struct kube_request *r,
                      const struct audit_trail *trail, const char *stage);
/* Call it when the handler has returned. If the reply was held back in r->held_reply, this logs the
 * stage ResponseComplete, waits until that is in the file, and sends the reply. No further stage is
 * logged then. */
void kube_audit_release_reply(struct kube_audit *audit, struct kube_request *r,
                              struct audit_trail *trail);

#endif
