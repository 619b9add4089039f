/* send.h - apply one object.
 *
 * What        It uses server-side apply. If the server refuses that, it falls back on a create or
 *             update with the rules of client-side `kubectl apply`. See
 *             cluster/README.md, "Manifests".
 * Callers     apply.c.
 * Thread      the loop's, in a task.
 */
#ifndef CLUSTER_MANIFESTS_SEND_H
#define CLUSTER_MANIFESTS_SEND_H

#include "controllers/client/client.h"

/* The state of one round over the objects. It caches API discovery for that long. */
struct sender {
    struct arena *arena;
    struct task *task;
    struct kube_client *client;
    const char *url;
    struct dict discovered; /* from an apiVersion to its struct api_reply */
    const char *silence;    /* the error of a call without an answer; once set, nothing is sent */
    bool is_export;         /* the next object is an export, so its apply is not forced */
    struct val *warnings;   /* a list of texts about the last object that was applied */
};

/* Apply one object. One that is being deleted fails with 409, and a token Secret whose
 * ServiceAccount is missing with 404. An export that conflicts with the object in the cluster gets
 * a warning, and 409 without an error. */
struct api_reply sender_apply(struct sender *s, const struct val *object);
/* Whether the request has failed because of its content, so that sending it again cannot help. */
bool sender_is_refusal(struct api_reply reply);

#endif
