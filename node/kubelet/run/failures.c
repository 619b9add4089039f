/* failures.c - the Node names the pods for which an action keeps failing. */
#include "node/kubelet/run/job.h"

#define LASTING_MS 60000u /* far beyond the pause between two attempts */
#define NAMED_MAX 3u      /* further pods are left out; they mostly share the cause */
#define ERROR_BYTES_MAX 600

static bool lasts(const struct pod_failure *f)
{
    return f->last_ms - f->first_ms >= LASTING_MS;
}

void pod_failure_forget(struct pod_record *r)
{
    free(r->failure.action);
    free(r->failure.error);
    r->failure = (struct pod_failure){0};
}

void pod_failure_note(struct pod_record *r, const char *action, const char *error)
{
    struct pod_failure *f = &r->failure;
    uint64_t now_ms = loop_now_ms(r->pods->k->loop);
    if (f->action == NULL && error != NULL) {
        *f = (struct pod_failure){xstrdup(action), NULL, now_ms, now_ms};
    } else if (f->action == NULL || !str_eq(f->action, action)) {
        return;
    } else if (error == NULL) {
        pod_failure_forget(r);
        return;
    }
    if (!lasts(f)) { /* each attempt has other IDs, which must not rewrite the Node */
        free(f->error);
        f->error = xasprintf("%.*s", ERROR_BYTES_MAX, error);
        for (char *c = f->error; *c != '\0'; c++) {
            *c = *c >= ' ' && *c <= '~' ? *c : ' ';
        }
    }
    f->last_ms = now_ms;
}

void pods_report_failures(struct node_pods *pods, struct arena *a)
{
    const char *lines[NAMED_MAX + 1] = {0};
    size_t n = 0;
    DICT_EACH_VALUE (struct pod_record, r, &pods->records) {
        if (LIST_EMPTY(&r->jobs) && loop_now_ms(pods->k->loop) - r->failure.last_ms > LASTING_MS) {
            pod_failure_forget(r); /* the pod no longer needs that action */
        } else if (lasts(&r->failure) && n < NAMED_MAX) {
            lines[n++] =
                str_printf(a, "the action \"%s\" keeps failing for the pod %s: %s",
                           r->failure.action, meta_key(a, r->machine.pod), r->failure.error);
        }
    }
    if (pods->k->client != NULL) {
        node_problem_update(&pods->failures, n > 0 ? str_join(a, lines, "\n") : NULL);
    }
}
