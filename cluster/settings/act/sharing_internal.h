/* sharing_internal.h - what the files of sharing.h share.
 *
 * What        The state, and a proposal with the kind of its failure.
 * Callers     sharing.c, sharing_changes.c, sharing_verify.c.
 * Thread      main, in tasks.
 */
#ifndef CLUSTER_SETTINGS_ACT_SHARING_INTERNAL_H
#define CLUSTER_SETTINGS_ACT_SHARING_INTERNAL_H

#include "cluster/server/internal.h"
#include "cluster/settings/act/settings.h"
#include "cluster/settings/act/sharing.h"
#include "cluster/settings/rollout.h"

#define SHARING_PASS_MS 1000u
#define SHARING_HURRY_MS 100u

/* The texts are owned, and never NULL. */
struct sharing {
    struct host_server *server;
    const struct val *own_flags;
    struct kube_serve *serve; /* NULL until sharing_start */
    struct periodic rollout, changes;

    struct arena *arena; /* owned; holds `set`, and is replaced with it */
    /* The set that this process runs by, or NULL. It is not valid across a suspension. */
    const struct fileset *set;
    char *digest;      /* of `set` */
    char *named;       /* the record's digest at the last pass */
    bool holds;        /* that set */
    uint64_t named_ms; /* since when */
    char *rollout_error, *change_error;

    char *edit;         /* stands for the edited files at the last pass */
    char *refused_edit; /* the reason, if they were refused */
    uint64_t retry_edit_ms, retry_rewrite_ms;
    uint64_t harmed_ms;  /* since when a check of the named set fails; 0: none does */
    bool takes_key_edit; /* the file of encryption keys was edited before this start */
};

uint64_t sharing_now_ms(const struct sharing *sharing);
void sharing_note(char **text, const char *value);
/* sharing_propose. A set that changes nothing succeeds at once. One that only lacks the flags
 * `unset`, which may be NULL, needs no answer from the other servers. */
struct rollout_refusal sharing_offer(struct sharing *sharing, struct task *task, struct arena *a,
                                     const struct sharing_view *view, struct fileset *next,
                                     const char *const *unset);
/* The report of each server of the view's record, in its order. */
const struct server_probe *sharing_probe(struct sharing *sharing, struct task *task,
                                         struct arena *a, const struct sharing_view *view);
/* The pending change of `up`, if there is one. Returns NULL, or why it has to wait. */
const char *sharing_take_change(struct sharing *sharing, struct task *task, struct arena *a);
uint64_t sharing_run_changes(void *sharing, struct task *task, struct arena *a);
/* The edited content of the file whose keys write; empty if it is as the set has it. */
struct slice sharing_edited_keys(const struct sharing *sharing, struct arena *a);
/* Before `change` makes `next` of `base`: note what works, and the way back. */
MUST_CHECK const char *sharing_note_baseline(struct server_pass *s,
                                             const struct settings_change *change,
                                             const struct fileset *base,
                                             const struct fileset *next);
/* One attempt to verify that change. Returns NULL, or why it has to wait. */
const char *sharing_verify(struct sharing *sharing, struct task *task, struct arena *a);

#endif
