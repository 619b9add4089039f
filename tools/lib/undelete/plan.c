/* plan.c - see plan.h. Each step begins as STEP_CREATE, and the first reason against that counts. */
#include "tools/lib/undelete/plan.h"

#include <inttypes.h>

#include "api/kube/object/pod.h"
#include "api/kube/object/well_known.h"
#include "api/kube/object/words.h"

#define RANKS_PER_STAGE (2 * (UNDELETE_DEPTH_MAX + 1))

enum stage {
    STAGE_CONTAINERS,
    STAGE_PLAIN,
    STAGE_FOLLOWERS,  /* of an account, a claim or a Service */
    STAGE_LIMITS,     /* they might refuse objects that were there before them */
    STAGE_WORKLOADS,  /* and what an operator makes Secrets for: custom resources, Ingresses */
    STAGE_EXTENSIONS, /* they fail requests until their workloads run */
    N_STAGES,
};

struct planner {
    struct undelete_plan *plan;
    struct arena *arena;
    const struct undelete_view *view;
    const struct undelete_options *options;
    struct dict by_uid; /* steps, by their old UIDs */
};

static bool is_among(struct undelete_name name, const char *const *plurals)
{
    return name.built_in != NULL && str_in(name.plural, plurals);
}

static enum stage stage_of(struct undelete_name name)
{
    if (is_among(name, STRINGS("namespaces", "customresourcedefinitions"))) {
        return STAGE_CONTAINERS;
    }
    if (is_among(name, STRINGS("secrets", "persistentvolumes", "endpoints"))) {
        return STAGE_FOLLOWERS;
    }
    if (is_among(name, STRINGS("limitranges", "resourcequotas"))) {
        return STAGE_LIMITS;
    }
    if (name.built_in == NULL || str_in(name.group, STRINGS("apps", "batch")) ||
        is_among(name, STRINGS("pods", "replicationcontrollers", "ingresses"))) {
        return STAGE_WORKLOADS;
    }
    return str_in(name.group, STRINGS("admissionregistration.k8s.io", "apiregistration.k8s.io"))
               ? STAGE_EXTENSIONS
               : STAGE_PLAIN;
}

/* Dependents come first, or their operator would make new ones. Among equals, custom resources
 * precede workloads, of which one may be their operator. A Service that needs a new address comes
 * late, or it might get another one's. */
static unsigned rank_of(const struct undelete_step *step)
{
    unsigned depth = 0;
    for (const struct undelete_step *s = step; s != NULL && depth < UNDELETE_DEPTH_MAX; depth++) {
        s = s->owners != NULL ? s->owners->step : NULL;
    }
    if (UNDELETE_IS(step->name, services) && step->notes->len > 0) {
        depth = 0;
    }
    return stage_of(step->name) * RANKS_PER_STAGE + 2 * (UNDELETE_DEPTH_MAX - depth) +
           (step->name.built_in != NULL);
}

static void sort_steps(struct undelete_plan *plan)
{
    struct dict sorted = {.arena = plan->arena};
    DICT_EACH_VALUE (struct undelete_step, step, &plan->steps) {
        step->rank = rank_of(step);
    }
    for (unsigned rank = 0; rank < N_STAGES * RANKS_PER_STAGE; rank++) {
        DICT_EACH (entry, &plan->steps) {
            if (((struct undelete_step *)entry->value)->rank == rank) {
                dict_put(&sorted, entry->key, entry->value);
            }
        }
    }
    plan->steps = sorted;
}

static struct undelete_step *step_named(const struct undelete_plan *plan, struct undelete_name name)
{
    return dict_get(&plan->steps, slice_str(undelete_name_text(plan->arena, name)));
}

static const struct val *look_up(const struct planner *p, struct undelete_name name,
                                 const char *api_version)
{
    return p->view->get(p->view->arg, undelete_path(p->arena, name, api_version));
}

/* The built-in object that has this name once the plan is carried out, or NULL. */
static const struct val *future(const struct planner *p, struct undelete_name name)
{
    const struct undelete_step *step = step_named(p->plan, name);
    if (step != NULL && (undelete_is_due(step) || step->verdict == STEP_TERMINATING)) {
        return step->body;
    }
    const struct val *live = look_up(p, name, NULL);
    return meta_is_deleting(live) ? NULL : live;
}

static bool is_skipped(const struct planner *p, struct undelete_name name, const char *kind)
{
    STRINGS_EACH (pattern, p->options->skip) {
        if (undelete_name_matches(p->arena, *pattern, name, kind)) {
            return true;
        }
    }
    return false;
}

static struct undelete_step *add_step(struct planner *p, const struct deleted *item)
{
    struct undelete_step *step = xarena_calloc(p->arena, 1, sizeof(*step));
    step->item = item;
    step->name = item->name;
    step->notes = val_new_list(p->arena);
    step->body = undelete_body(p->arena, item);
    dict_put(&p->plan->steps, slice_str(undelete_name_text(p->arena, item->name)), step);
    if (meta_uid(item->was.object)[0] != '\0') {
        dict_put(&p->by_uid, slice_str(meta_uid(item->was.object)), step);
    }
    return step;
}

/* A volume that the deletion has not taken gets a step too. */
static void link_volume(struct planner *p, struct undelete_step *step)
{
    if (UNDELETE_IS(step->name, persistentvolumes) && step->claim == NULL) {
        struct undelete_step *claim =
            dict_get(&p->by_uid, val_slice(step->body, "spec.claimRef.uid"));
        if (claim != NULL && UNDELETE_IS(claim->name, persistentvolumeclaims)) {
            step->claim = claim;
        }
    }
    if (!UNDELETE_IS(step->name, persistentvolumeclaims) ||
        val_slice(step->body, "spec.volumeName").len == 0) {
        return;
    }
    const struct undelete_name name = undelete_name_of(KUBE_RESOURCE(persistentvolumes), "",
                                                       val_str(step->body, "spec.volumeName"));
    if (step_named(p->plan, name) == NULL) {
        struct deleted *volume = xarena_alloc(p->arena, sizeof(*volume));
        *volume = (struct deleted){.name = name, .was.object = look_up(p, name, NULL)};
        add_step(p, volume)->claim = step;
    }
}

/* --- what is there now --- */

/* Without a webhook, versions differ only in their names. Returns whether one can be written. */
static bool choose_version(const struct planner *p, struct undelete_step *step)
{
    const struct val *definition = future(p, undelete_definition_of(p->arena, step->name));
    const char *other = NULL;
    VAL_EACH (version, val_at(definition, "spec.versions")) {
        if (val_bool(version, "served")) {
            other = str_printf(p->arena, "%s/%s", step->name.group, val_str(version, "name"));
            if (val_str_is(step->body, "apiVersion", other)) {
                return true;
            }
        }
    }
    if (other == NULL || val_str_is(definition, "spec.conversion.strategy", "Webhook")) {
        return false;
    }
    val_set_str(p->arena, step->body, "apiVersion", other);
    return true;
}

/* Each namespace is given this account at once. */
static bool is_untouched_default(struct undelete_name name, const struct val *live)
{
    size_t n_settings = val_has(live, "automountServiceAccountToken");
    STRINGS_EACH (path,
                  STRINGS("secrets", "imagePullSecrets", "metadata.labels", "metadata.annotations",
                          "metadata.ownerReferences", "metadata.finalizers")) {
        n_settings += val_count(live, *path);
    }
    return str_eq(name.name, "default") && n_settings == 0;
}

void undelete_observe(struct undelete_plan *plan, struct undelete_step *step,
                      const struct val *live)
{
    const char *old_uid = meta_uid(step->item->was.object);
    const char *returned_as = step->item->returned_as;
    bool is_ours =
        live != NULL && (returned_as != NULL ? str_eq(meta_uid(live), returned_as)
                                             : slice_eq(undelete_origin(live), slice_str(old_uid)));
    step->live = live;
    if (is_ours && !meta_is_deleting(live)) {
        const char *mark = str_or(meta_annotation(live, UNDELETE_ANNOTATION), "");
        step->verdict = str_ends(mark, UNDELETE_UNFINISHED) ? STEP_FINISH : STEP_DONE;
    } else if (is_ours || returned_as != NULL) {
        undelete_decide(plan, step, STEP_DELETED_AGAIN, "it was back, and was deleted again");
    } else if (live == NULL || step->claim != NULL ||
               (UNDELETE_IS(step->name, serviceaccounts) &&
                is_untouched_default(step->name, live))) {
        return;
    } else if (str_eq(meta_uid(live), old_uid)) {
        const char *holders = words_join(plan->arena, val_at(live, "metadata.finalizers"), ", ");
        undelete_decide(plan, step, STEP_TERMINATING, "it is still being deleted%s%s",
                        holders[0] != '\0' ? ", and waits for " : "", holders);
    } else if (UNDELETE_IS(step->name, persistentvolumeclaims) &&
               val_has(step->body, "spec.volumeName") &&
               !val_str_is(live, "spec.volumeName", val_str(step->body, "spec.volumeName"))) {
        undelete_decide(plan, step, STEP_BLOCKED, "a newer claim has its name, but not its data");
    } else {
        undelete_decide(plan, step, STEP_TAKEN, "a newer object has its name, and stays");
    }
}

static void observe(const struct planner *p, struct undelete_step *step)
{
    if (is_skipped(p, step->name, val_str(step->body, "kind"))) {
        undelete_decide(p->plan, step, STEP_LEFT, "--skip names it");
    } else if (step->body == NULL && step->claim == NULL) {
        undelete_decide(p->plan, step, STEP_BLOCKED, "%s%s",
                        step->item->tie == TIE_UNKNOWN ? "it may belong to this deletion; " : "",
                        step->item->was.fault);
    } else if (step->name.built_in == NULL && !choose_version(p, step)) {
        undelete_observe(p->plan, step, NULL);
        if (undelete_is_due(step)) {
            undelete_decide(p->plan, step, STEP_BLOCKED, "no definition serves it as %s",
                            val_str(step->body, "apiVersion"));
        }
    } else {
        undelete_observe(p->plan, step, look_up(p, step->name, val_str(step->body, "apiVersion")));
    }
}

/* --- owners --- */

/* The owner outside the plan, or the object that it has returned as. NULL: it is gone. */
static const struct val *living_owner(const struct planner *p, const struct undelete_step *step,
                                      const struct val *reference)
{
    const char *version = val_str(reference, "apiVersion");
    const char *group = str_of_slice(p->arena, slice_of(version, strcspn(version, "/")));
    bool is_core = str_eq(group, version);
    if (version[strspn(version, "abcdefghijklmnopqrstuvwxyz0123456789.-/")] != '\0' ||
        strchr(version, '/') != strrchr(version, '/')) {
        return NULL; /* a user's text must not choose another path */
    }
    const struct val *discovery =
        p->view->get(p->view->arg, str_printf(p->arena, "/api%s/%s", is_core ? "" : "s", version));
    VAL_EACH (resource, val_get(discovery, "resources")) {
        const struct undelete_name name = {NULL, is_core ? "" : group, val_str(resource, "name"),
                                           val_bool(resource, "namespaced") ? step->name.namespace
                                                                            : "",
                                           val_str(reference, "name")};
        if (val_str_is(resource, "kind", val_str(reference, "kind")) &&
            strchr(name.plural, '/') == NULL) {
            const struct val *live = look_up(p, name, version);
            bool is_same = val_str_is(reference, "uid", meta_uid(live)) ||
                           slice_eq(val_slice(reference, "uid"), undelete_origin(live));
            return is_same && !meta_is_deleting(live) ? live : NULL;
        }
    }
    return NULL;
}

static void link_owners(const struct planner *p, struct undelete_step *step)
{
    const struct val *references = val_at(step->item->was.object, "metadata.ownerReferences");
    struct step_owner **last = &step->owners;
    size_t n_deleted_again = 0;
    bool had_living_owner = false;
    VAL_EACH (reference, references) {
        const struct undelete_step *of = dict_get(&p->by_uid, val_slice(reference, "uid"));
        const struct val *live = of == NULL ? living_owner(p, step, reference) : NULL;
        had_living_owner |= val_str_is(reference, "uid", meta_uid(live));
        n_deleted_again += of != NULL && of->verdict == STEP_DELETED_AGAIN;
        if (live == NULL && (of == NULL || of->verdict == STEP_TAKEN || of->verdict == STEP_LEFT)) {
            words_addf(p->arena, step->notes, "without its owner %s %s", val_str(reference, "kind"),
                       val_str(reference, "name"));
            continue;
        }
        *last = xarena_alloc(p->arena, sizeof(**last));
        **last = (struct step_owner){NULL, reference, of, meta_uid(live)};
        last = &(*last)->next;
    }
    if (!undelete_is_due(step)) {
        return;
    }
    if (had_living_owner && step->item->tie == TIE_OWNER) { /* the collector would have spared it */
        undelete_decide(p->plan, step, STEP_LEFT, "it was deleted separately");
    } else if (n_deleted_again > 0 && n_deleted_again == val_count(references, "")) {
        undelete_decide(p->plan, step, STEP_DELETED_AGAIN, "its owner was deleted again");
    }
}

/* --- what should not return as it was --- */

static bool is_secret_of(const struct undelete_step *step, const char *type)
{
    return UNDELETE_IS(step->name, secrets) && val_str_is(step->body, "type", type);
}

/* A binding that has stayed names roles and accounts without their UIDs. */
static bool restores_access(const struct undelete_step *step)
{
    return is_among(step->name, STRINGS("rolebindings", "clusterrolebindings", "clusterroles")) ||
           (is_among(step->name, STRINGS("roles", "serviceaccounts")) &&
            step->item->tie != TIE_NAMESPACE) ||
           is_secret_of(step, SECRET_TYPE_ACCOUNT_TOKEN) ||
           is_secret_of(step, SECRET_TYPE_BOOTSTRAP_TOKEN);
}

static const char *reason_to_leave(const struct undelete_step *step)
{
    const struct val *old = step->item->was.object;
    bool is_job = UNDELETE_IS(step->name, jobs);
    bool is_pod = UNDELETE_IS(step->name, pods);
    bool has_finished = step->item->succeeded || (is_pod && pod_has_ended(old));
    STRINGS_EACH (type, STRINGS("Complete", "Failed", "SuccessCriteriaMet", "FailureTarget")) {
        has_finished |= is_job && meta_condition_is(old, *type, "True");
    }
    if (has_finished) {
        return "it had finished";
    }
    if (step->item->in_gap &&
        (is_job || (is_pod && !val_str_is(old, "spec.restartPolicy", "Always")))) {
        return "it may have finished after the backup";
    }
    return undelete_is_generated(step->name, old) ? "its controller makes such objects" : NULL;
}

/* A controller deletes the token of another account, and fills an empty one. */
static void judge_token(const struct planner *p, struct undelete_step *step)
{
    const char *name = str_or(meta_annotation(step->body, ANNOTATION_ACCOUNT_NAME), "-");
    const char *uid = str_or(meta_annotation(step->body, UNDELETE_ACCOUNT_UID), "-");
    const struct val *account =
        future(p, undelete_name_of(KUBE_RESOURCE(serviceaccounts), step->name.namespace, name));
    if (account == NULL) {
        undelete_decide(p->plan, step, STEP_LEFT, "its account %s is gone", name);
    } else if (!str_eq(meta_uid(account), uid)) {
        meta_set_annotation(p->arena, step->body, UNDELETE_ACCOUNT_UID, NULL);
        val_remove(val_at(step->body, "data"), "token");
        words_add(p->arena, step->notes, "with a new token");
    }
}

/* Its claims may have gone in another deletion. */
static void judge_stateful_set(const struct planner *p, struct undelete_step *step)
{
    const struct val *set = step->item->was.object;
    int64_t first = val_int(set, "spec.ordinals.start");
    VAL_EACH (template, val_at(set, "spec.volumeClaimTemplates")) {
        for (int64_t i = 0; i < val_int(set, "status.replicas"); i++) {
            const struct undelete_name claim =
                undelete_name_of(KUBE_RESOURCE(persistentvolumeclaims), step->name.namespace,
                                 str_printf(p->arena, "%s-%s-%" PRId64, meta_name(template),
                                            meta_name(set), first + i));
            if (future(p, claim) == NULL && !is_skipped(p, claim, "")) {
                undelete_decide(p->plan, step, STEP_BLOCKED,
                                "it would make an empty %s: undelete that claim, or --skip it",
                                undelete_name_text(p->arena, claim));
                return;
            }
        }
    }
}

static void judge(const struct planner *p, struct undelete_step *step)
{
    const char *namespace = step->name.namespace;
    const char *reason = reason_to_leave(step);
    if (reason != NULL) {
        undelete_decide(p->plan, step, STEP_LEFT, "%s", reason);
    } else if (namespace[0] != '\0' &&
               future(p, undelete_name_of(KUBE_RESOURCE(namespaces), "", namespace)) == NULL) {
        undelete_decide(p->plan, step, STEP_BLOCKED, "its namespace is gone");
    } else if (restores_access(step) && !p->options->with_access) {
        undelete_decide(p->plan, step, STEP_WITHHELD, "it gives access, so it needs --with-access");
    } else if (is_secret_of(step, SECRET_TYPE_ACCOUNT_TOKEN)) {
        judge_token(p, step);
    } else if (UNDELETE_IS(step->name, services)) {
        undelete_yield(p->arena, step, &p->view->taken);
    } else if (UNDELETE_IS(step->name, statefulsets)) {
        judge_stateful_set(p, step);
    } else if (UNDELETE_IS(step->name, jobs)) {
        words_add(p->arena, step->notes, "it had not finished, and starts over");
    } else if (UNDELETE_IS(step->name, deployments) && val_bool(step->body, "spec.paused")) {
        words_add(p->arena, step->notes, "it is paused, so it has no pods until it is resumed");
    } else if (UNDELETE_IS(step->name, persistentvolumeclaims) &&
               !val_has(step->body, "spec.volumeName")) {
        if (step->item->in_gap) {
            undelete_decide(p->plan, step, STEP_BLOCKED,
                            "it had no volume at the backup, so it would return empty");
        } else {
            words_add(p->arena, step->notes, "it had no volume yet");
        }
    }
}

struct undelete_plan undelete_plan_of(struct arena *a, const struct deletions *deletion,
                                      const struct undelete_view *view,
                                      const struct undelete_options *options)
{
    struct undelete_plan plan = {.arena = a, .steps.arena = a, .missing.arena = a};
    struct planner p = {&plan, a, view, options, {.arena = a}};
    DICT_EACH_VALUE (const struct deleted, item, &deletion->all) {
        add_step(&p, item);
    }
    DICT_EACH_VALUE (struct undelete_step, step, &plan.steps) {
        link_volume(&p, step);
    }
    sort_steps(&plan); /* a verdict rests on those of earlier stages */
    DICT_EACH_VALUE (struct undelete_step, step, &plan.steps) {
        observe(&p, step);
    }
    DICT_EACH_VALUE (struct undelete_step, step, &plan.steps) {
        if (undelete_is_due(step) || step->verdict == STEP_FINISH) {
            link_owners(&p, step);
        }
        if (UNDELETE_IS(step->name, persistentvolumes)) {
            undelete_judge_volume(&plan, step, view);
        } else if (undelete_is_due(step)) {
            judge(&p, step);
        }
        undelete_check_needs(&plan, step);
    }
    sort_steps(&plan);
    return plan;
}

size_t undelete_plan_count(const struct undelete_plan *plan, enum step_verdict verdict)
{
    size_t n = 0;
    DICT_EACH_VALUE (const struct undelete_step, step, &plan->steps) {
        n += step->verdict == verdict;
    }
    return n;
}

void undelete_decide(struct undelete_plan *plan, struct undelete_step *step,
                     enum step_verdict verdict, const char *fmt, ...)
{
    const char *note = NULL;
    STR_FORMAT_ARGUMENTS(note, plan->arena, fmt);
    step->notes = words_of(plan->arena, STRINGS(note));
    step->verdict = verdict;
    if (verdict == STEP_BLOCKED &&
        is_among(step->name, STRINGS("secrets", "persistentvolumeclaims", "networkpolicies",
                                     "limitranges", "resourcequotas"))) {
        dict_put_new(&plan->missing, slice_str(step->name.namespace), step);
        dict_put_new(&plan->missing, slice_str(""), step); /* its owner may be cluster-wide */
    }
}

void undelete_check_needs(struct undelete_plan *plan, struct undelete_step *step)
{
    const char *namespace = step->name.namespace;
    const struct undelete_step *const needs[] = {
        step_named(plan, undelete_name_of(KUBE_RESOURCE(namespaces), "", namespace)),
        step_named(plan, undelete_definition_of(plan->arena, step->name)),
        step->claim,
        stage_of(step->name) >= STAGE_WORKLOADS ? dict_get(&plan->missing, slice_str(namespace))
                                                : NULL,
    };
    for (size_t i = 0; i < ARRAY_LEN(needs) && undelete_is_due(step); i++) {
        if (needs[i] != NULL && needs[i]->verdict == STEP_BLOCKED) {
            undelete_decide(plan, step, STEP_BLOCKED, "it waits for %s",
                            undelete_name_text(plan->arena, needs[i]->name));
        }
    }
}
