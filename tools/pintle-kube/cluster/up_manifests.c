/* up_manifests.c - see up_manifests.h. */
#include "tools/pintle-kube/cluster/up_manifests.h"

#include <stdio.h>

#include "api/kube/object/words.h"
#include "cluster/manifests/apply.h"
#include "cluster/manifests/folder.h"

#define POLL_MS 100u

struct job {
    struct program *p;
    struct manifests *m;
    bool host_is_up;
};

struct manifests *up_manifests_read(struct program *p)
{
    if (!option_given(p->flags, OPT_MANIFESTS)) {
        return NULL;
    }
    struct manifests *m = manifests_create(p->arena);
    const char *path = option_text(p->flags, OPT_MANIFESTS);
    const char *error = path != NULL ? manifests_read(m, path) : "the path is empty";
    if (error != NULL) {
        options_fail("--manifests: %s", error);
    }
    VAL_EACH (note, m->notes) {
        printf("Note: %s\n", note->string);
    }
    (void)fflush(stdout);
    return m;
}

void up_manifests_finish(struct program *p, struct manifests *m)
{
    if (m == NULL) {
        return;
    }
    if (option_on(p->flags, OPT_DRY_RUN)) {
        VAL_EACH (object, m->objects) {
            printf("%s\n", manifest_line(p->arena, object,
                                         str_or(manifest_advice(object), "to be applied")));
        }
    } else {
        printf("Applying %s ...\n", flag_text(p->flags, OPT_MANIFESTS));
        (void)fflush(stdout); /* a webhook may take minutes to start */
        size_t n_applied = manifests_apply(m, &p->host, p->task);
        VAL_EACH (warning, m->warnings) {
            printf("Warning: %s\n", warning->string);
        }
        printf("Objects applied: %zu\n", n_applied);
    }
    if (m->n_left_out > 0) {
        printf("Objects left out: %zu. The notes above say why.\n", m->n_left_out);
    }
    (void)fflush(stdout);
    if (m->errors->len > 0) {
        options_fail("--manifests: correct the following, and run the same command again:\n  %s",
                     words_join(p->arena, m->errors, "\n  "));
    }
}

/* A bad manifest must not stop the host that this process runs. */
static void apply_when_up(struct task *task, void *arg)
{
    const struct job *job = arg;
    while (!job->host_is_up) {
        if (!task_sleep(task, POLL_MS)) {
            return;
        }
    }
    size_t n_applied = manifests_apply(job->m, &job->p->host, task);
    VAL_EACH (warning, job->m->warnings) {
        log_warn(job->p->log, "applied a manifest with a warning",
                 F_STR("warning", warning->string));
    }
    VAL_EACH (error, job->m->errors) {
        log_error(job->p->log, "cannot apply a manifest", F_STR("error", error->string));
    }
    log_info(job->p->log, "applied the manifests", F_UINT("objects", n_applied),
             F_UINT("failures", job->m->errors->len));
}

bool *up_manifests_start(struct program *p, struct manifests *m)
{
    if (m == NULL) {
        return NULL;
    }
    struct job *job = xarena_alloc(p->arena, sizeof(*job));
    *job = (struct job){.p = p, .m = m};
    task_start(p->tasks, apply_when_up, job);
    return &job->host_is_up;
}
