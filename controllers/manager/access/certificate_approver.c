/* certificate_approver.c - approve a kubelet's client certificate when its requester may have one.
 *
 * The right is "create" on a subresource of the requests: selfnodeclient renews the requester's own
 * certificate, and nodeclient gives that of any node.
 */
#include "controllers/manager/access/csr.h"
#include "controllers/manager/all.h"

#define REQUESTS KUBE_RESOURCE(certificatesigningrequests)
#define RETRY_MAX_US (1000 * TIMESTAMP_SECOND) /* the right may be granted later */

struct question {
    const char *uid; /* of the request */
    bool renewal;
};

static void ask(struct sync *s, const struct val *request, bool renewal)
{
    struct arena *a = s->arena;
    struct val *review = val_new_map(a);
    val_set_str(a, review, "spec.user", val_str(request, "spec.username"));
    val_carry_all(a, review, request, STRINGS("spec.uid", "spec.groups", "spec.extra"));
    struct val *right = val_ensure(a, review, "spec.resourceAttributes", VAL_MAP);
    val_set_str(a, right, "verb", "create");
    val_set_str(a, right, "group", REQUESTS->group);
    val_set_str(a, right, "version", "*");
    val_set_str(a, right, "resource", REQUESTS->plural);
    val_set_str(a, right, "subresource", renewal ? "selfnodeclient" : "nodeclient");

    struct question *question = xarena_alloc(a, sizeof(*question));
    *question = (struct question){str_copy(a, meta_uid(request)), renewal};
    struct action *action = act_create(s, KUBE_RESOURCE(subjectaccessreviews), review);
    action->wants_result = true;
    action->memo = question;
}

static void approve(struct sync *s, const struct val *request, bool renewal)
{
    struct val *changed = val_clone(s->arena, request);
    const char *message = str_printf(
        s->arena, "Auto approving %skubelet client certificate after SubjectAccessReview.",
        renewal ? "self " : "");
    struct val *approved = meta_set_condition(s->arena, changed, s->now_us, "Approved", "True",
                                              "AutoApproved", message);
    timestamp_set(s->arena, approved, "lastUpdateTime", s->now_us, TIMESTAMP_SECONDS);
    act_update(s, REQUESTS, "approval", request, changed);
}

/* Waiting as long as the request is old doubles the pause each time. */
static void retry_later(struct sync *s, const struct val *request)
{
    int64_t age_us = s->now_us - meta_created_us(request);
    int64_t pause_us = age_us > TIMESTAMP_SECOND ? age_us : TIMESTAMP_SECOND;
    sync_enqueue_at(s, s->key, s->now_us + (pause_us < RETRY_MAX_US ? pause_us : RETRY_MAX_US));
}

static void sync_request(struct sync *s)
{
    const struct val *request = sync_object(s, REQUESTS);
    if (csr_signer(request) != SIGNER_KUBELET_CLIENT ||
        val_slice(request, "status.certificate").len > 0 ||
        meta_condition(request, "Approved") != NULL || meta_condition(request, "Denied") != NULL) {
        return;
    }
    const struct action *answer = s->previous;
    const struct question *asked = answer != NULL && action_succeeded(answer) ? answer->memo : NULL;
    if (asked == NULL || !str_eq(asked->uid, meta_uid(request))) {
        struct csr csr;
        if (csr_init(&csr, s->arena, request) == NULL) {
            ask(s, request, val_str_is(request, "spec.username", csr.common_name));
        }
        csr_deinit(&csr);
    } else if (val_bool(answer->reply, "status.allowed")) {
        approve(s, request, asked->renewal);
    } else if (asked->renewal) {
        ask(s, request, false);
    } else {
        retry_later(s, request);
    }
}

static const struct controller_watch watches[] = {{REQUESTS, sync_enqueue_object}, {0}};

const struct controller certificate_approver_controller = {
    .name = "certificatesigningrequest-approving-controller",
    .alias = "csrapproving",
    .account = "certificate-controller",
    .watches = watches,
    .sync = sync_request,
};
