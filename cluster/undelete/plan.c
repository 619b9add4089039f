/* plan.c - see plan.h. Each step begins as STEP_CREATE, and the first reason that is found against
 * creating it decides its verdict. */
#include "cluster/undelete/plan.h"

#include <inttypes.h>
#include <sodium.h>

#include "api/kube/object/pod.h"
#include "api/kube/object/well_known.h"
#include "api/kube/object/words.h"
#include "base/uuid.h"
#include "cluster/undelete/plan_internal.h"

#define JOB_TTL "spec.ttlSecondsAfterFinished"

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

static bool covers(struct arena *a, const char *const *patterns, struct undelete_name name,
                   const char *kind)
{
    STRINGS_EACH (pattern, patterns) {
        if (undelete_name_matches(a, *pattern, name, kind)) {
            return true;
        }
    }
    return false;
}

/* Derives an object's new UID from its old one, so that a repeated run chooses the same UID, which
 * dependents may already name. The gap is part of the hash, because a gap may hide that an earlier
 * run has used a UID and that object was deleted again. A namespace's UID ignores the gap, since
 * undelete_observe takes that UID as proof that an undelete has created the namespace. */
static const char *new_uid(struct arena *a, struct undelete_name name, struct slice old_uid,
                           int64_t gap)
{
    const char *seed =
        str_printf(a, "%s %" PRId64 " %s", str_of_slice(a, old_uid),
                   UNDELETE_IS(name, namespaces) ? 0 : gap, undelete_name_text(a, name));
    uint64_t bits[crypto_hash_sha256_BYTES / sizeof(uint64_t)];
    crypto_hash_sha256((uint8_t *)bits, (const uint8_t *)seed, strlen(seed));
    return uuid_of_bits(a, bits[0], bits[1]);
}

struct undelete_step *planner_new_step(const struct planner *p, const struct deleted *item)
{
    struct undelete_step *step = xarena_calloc(p->arena, 1, sizeof(*step));
    step->item = item;
    step->name = item->name;
    step->notes = val_new_list(p->arena);
    step->body = undelete_body(p->arena, item);
    if (p->view->writes_whole) {
        step->new_uid = new_uid(p->arena, item->name, slice_str(meta_uid(item->was.object)),
                                p->deletion->gap_last);
    }
    step->returned_as = deletions_heir(p->deletion->around, item);
    step->is_accepted =
        covers(p->arena, p->options->accept, item->name, val_str(step->body, "kind"));
    step->may_be_stale = item->is_unproven && !step->is_accepted &&
                         !str_in(UNDELETE_ACCEPT_UNPROVEN, p->options->accept);
    return step;
}

/* Adds the step for a deleted object. If several objects of one name were deleted, the step is for
 * the first, unless a later one is the first one's recreation. */
static struct undelete_step *add_step(struct planner *p, const struct deleted *item)
{
    struct undelete_step *step = step_named(p->plan, item->name);
    if (step != NULL && !str_eq(str_or(step->item->returned_as, "-"), meta_uid(item->was.object))) {
        bool matters =
            item->cause == NULL || UNDELETE_AMONG(item->name, "secrets", "persistentvolumeclaims");
        step->has_namesake |= matters && item->was.content != step->item->was.content;
        return step;
    }
    if (step != NULL) {
        /* Overwrite the step in place, so that `by_uid` also leads to it from the earlier UID. */
        *step = *planner_new_step(p, item);
    } else {
        step = planner_new_step(p, item);
    }
    step->uses = planner_uses(p->arena, item);
    dict_put(&p->plan->steps, slice_str(undelete_name_text(p->arena, item->name)), step);
    if (meta_uid(item->was.object)[0] != '\0') {
        dict_put(&p->by_uid, slice_str(meta_uid(item->was.object)), step);
    }
    return step;
}

/* Links a volume's step to its claim's. If a deleted claim's volume is not among the deletions, it
 * gets a step too, because it has to be bound to the new claim. */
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

/* --- what exists now --- */

/* Chooses the API version in which to write a custom resource, and returns false if there is none.
 * If the stored version is no longer served, any served one will do, unless the definition has a
 * conversion webhook. Without one, all versions have the same content. */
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

/* Whether `live` is the ServiceAccount "default" as a controller creates it in each new namespace.
 * Such an account may be overwritten. */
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

/* Judges a step whose name a newer object has taken. An equal object makes the step needless. That
 * never holds for a namespace or a ServiceAccount, because whoever created the newer one may have
 * permissions through it. */
static void judge_substitute(struct undelete_plan *plan, struct undelete_step *step)
{
    bool is_claim = UNDELETE_IS(step->name, persistentvolumeclaims);
    bool is_equal = undelete_content(step->name, step->live) == step->item->was.content &&
                    !UNDELETE_AMONG(step->name, "namespaces", "serviceaccounts") &&
                    !meta_is_deleting(step->live) && !step->may_be_stale &&
                    (!is_claim || val_str_is(step->live, "status.phase", "Bound"));
    step->is_waived = is_equal || step->is_accepted;
    if (step->is_waived) {
        undelete_decide(plan, step, STEP_LEFT, "a newer object has its name, and %s",
                        is_equal ? "the same content" : "--accept names it");
    } else if (is_claim && val_has(step->body, "spec.volumeName")) {
        undelete_decide(plan, step, STEP_BLOCKED, "a newer claim has its name, but not its data");
    } else {
        undelete_decide(plan, step, STEP_TAKEN,
                        "a newer object has its name: delete that one, or --accept it");
    }
}

void undelete_observe(struct undelete_plan *plan, struct undelete_step *step,
                      const struct val *live)
{
    const char *old_uid = meta_uid(step->item->was.object);
    const char *returned_as = step->returned_as;
    bool is_ours =
        live != NULL && (returned_as != NULL ? str_eq(meta_uid(live), returned_as)
                                             : slice_eq(undelete_origin(live), slice_str(old_uid)));
    step->live = live;
    if (is_ours && UNDELETE_IS(step->name, namespaces) && step->new_uid != NULL &&
        !step->is_accepted &&
        !str_eq(meta_uid(live), new_uid(plan->arena, step->name, undelete_origin(live), 0))) {
        undelete_decide(plan, step, STEP_TAKEN,
                        "only its annotation says that it is back: --accept it if that is true");
    } else if (is_ours && !meta_is_deleting(live)) {
        step->verdict = undelete_is_unfinished(live) ? STEP_FINISH : STEP_DONE;
    } else if (is_ours || (returned_as != NULL && live == NULL)) {
        undelete_decide(plan, step, STEP_DELETED_AGAIN, "it was back, and was deleted again");
    } else if (live == NULL || step->claim != NULL ||
               (UNDELETE_IS(step->name, serviceaccounts) &&
                is_untouched_default(step->name, live))) {
        return;
    } else if (str_eq(meta_uid(live), old_uid)) {
        const char *holders = words_join(plan->arena, val_at(live, "metadata.finalizers"), ", ");
        undelete_decide(plan, step, STEP_TERMINATING, "it is still being deleted%s%s",
                        holders[0] != '\0' ? ", and waits for " : "", holders);
    } else {
        judge_substitute(plan, step);
    }
}

void planner_observe(const struct planner *p, struct undelete_step *step)
{
    if (covers(p->arena, p->options->skip, step->name, val_str(step->body, "kind")) &&
        (!UNDELETE_IS(step->name, namespaces) || look_up(p, step->name, NULL) == NULL)) {
        undelete_decide(p->plan, step, STEP_LEFT, "--skip names it");
        step->is_waived = true;
    } else if (step->name.built_in == NULL && step_named(p->plan, step->name) != step) {
        /* This custom resource is outside the plan. Judge it by the change history alone, because
         * reading it could fail on a conversion webhook that is down. */
        step->is_waived = step->item->replaced != 0;
    } else if (step->body == NULL && step->claim == NULL) {
        undelete_decide(p->plan, step, STEP_BLOCKED, "%s%s",
                        step->item->tie == TIE_UNKNOWN ? "it may belong to this deletion; " : "",
                        step->item->was.error);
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

/* For an owner outside the plan, returns that owner or the object as which an undelete has
 * recreated it. Returns NULL if it is gone. */
static const struct val *living_owner(const struct planner *p, const struct undelete_step *step,
                                      const struct val *reference)
{
    const char *version = val_str(reference, "apiVersion");
    const char *group = str_of_slice(p->arena, slice_of(version, strcspn(version, "/")));
    bool is_core = str_eq(group, version);
    if (version[strspn(version, "abcdefghijklmnopqrstuvwxyz0123456789.-/")] != '\0' ||
        strchr(version, '/') != strrchr(version, '/')) {
        /* The reference is a user's text, and must not make the request go to another path. */
        return NULL;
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
        struct undelete_step *of = dict_get(&p->by_uid, val_slice(reference, "uid"));
        if (of != NULL) {
            of->has_dependents = true;
            bool is_result = of->name.built_in == NULL && UNDELETE_IS(step->name, pods) &&
                             pod_has_ended(step->item->was.object);
            of->lacks = is_result ? step->item : of->lacks;
        }
        const struct val *live = of == NULL ? living_owner(p, step, reference) : NULL;
        had_living_owner |= val_str_is(reference, "uid", meta_uid(live));
        n_deleted_again += of != NULL && of->verdict == STEP_DELETED_AGAIN;
        if (live == NULL && (of == NULL || of->verdict == STEP_LEFT)) {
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
    /* The garbage collector spares an object that still has a living owner, so somebody else must
     * have deleted this one. */
    if (had_living_owner && step->item->tie == TIE_OWNER) {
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

/* Whether recreating the object could give somebody access. Roles and ServiceAccounts count too,
 * because a binding that was not deleted refers to them by name, and would take effect again. */
static bool restores_access(const struct undelete_step *step)
{
    return UNDELETE_AMONG(step->name, "rolebindings", "clusterrolebindings", "clusterroles") ||
           (UNDELETE_AMONG(step->name, "roles", "serviceaccounts") &&
            step->item->tie != TIE_NAMESPACE) ||
           is_secret_of(step, SECRET_TYPE_ACCOUNT_TOKEN) ||
           is_secret_of(step, SECRET_TYPE_BOOTSTRAP_TOKEN);
}

static bool is_named(const struct planner *p, const struct undelete_step *step)
{
    return p->deletion->root != NULL && step->item == dict_value_at(&p->deletion->all, 0);
}

static const char *reason_to_leave(const struct planner *p, const struct undelete_step *step)
{
    const struct deleted *item = step->item;
    const struct val *old = item->was.object;
    bool is_pod = UNDELETE_IS(step->name, pods);
    if (is_pod && pod_has_ended(old)) {
        return "it had finished";
    }
    if (item->in_gap && is_pod && !val_str_is(old, "spec.restartPolicy", "Always")) {
        return "it may have finished after the backup";
    }
    if (UNDELETE_IS(step->name, persistentvolumeclaims) && item->was.is_routine &&
        step->owners == NULL && !is_named(p, step)) {
        return "it was a pod's ephemeral volume, so it returns only if you name it";
    }
    return undelete_is_generated(step->name, old) ? "its controller makes such objects" : NULL;
}

/* Lists the ways in which recreating the object might do harm, each with what to do about it.
 * --accept overrides them all. */
static struct val *risks_of(const struct planner *p, const struct undelete_step *step)
{
    const struct deleted *item = step->item;
    bool is_custom = step->name.built_in == NULL;
    struct val *risks = val_new_list(p->arena);
    if (step->may_be_stale) {
        words_add(p->arena, risks, UNDELETE_UNPROVEN_NOTE);
    }
    if (item->was_changed_late) {
        words_addf(p->arena, risks,
                   "its data changed long after the deletion began: --accept the earlier data, or "
                   "undelete the last with --revisions %" PRId64,
                   item->removed);
    }
    if (step->lacks != NULL) {
        words_addf(p->arena, risks, "its controller might make %s anew: %s",
                   undelete_name_text(p->arena, step->lacks->name),
                   UNDELETE_IS(step->lacks->name, pods)
                       ? "stop that controller, and --accept this object"
                       : "undelete that too, or --skip it");
    }
    if (step->has_namesake) {
        words_add(
            p->arena, risks,
            "it was deleted more than once: undelete one by its --uid, or --accept the first");
    }
    if (item->was.helm == HELM_UNINSTALLING) {
        words_add(p->arena, risks,
                  "its state before the uninstall is out of reach: --accept it, then run `helm "
                  "rollback`");
    }
    if (meta_is_deleting(item->was.object) &&
        !UNDELETE_AMONG(step->name, "persistentvolumeclaims", "persistentvolumes")) {
        words_add(p->arena, risks,
                  "its deletion began too long ago, so parts may be missing: look further back, or "
                  "--accept it");
    }
    if (item->in_gap && (is_custom || UNDELETE_IS(step->name, jobs)) &&
        !undelete_is_finished_job(item)) {
        words_add(p->arena, risks,
                  "work that it finished after the backup would run again: --accept or --skip it");
    }
    if (is_custom && !p->view->writes_whole &&
        (val_has(step->body, "status") || step->owners != NULL || step->has_dependents)) {
        words_add(p->arena, risks,
                  "this server cannot write it whole: stop its operator, and --accept it");
    }
    return risks;
}

/* Handles the token Secret of a ServiceAccount. If the account has a new UID, the token controller
 * would delete a Secret with the old one. So the UID and the token are removed, and the controller
 * fills in new ones. */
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

/* Blocks a StatefulSet if one of its claims will not exist, perhaps because it went in another
 * deletion. The controller would create an empty claim in its place. */
static void judge_stateful_set(const struct planner *p, struct undelete_step *step)
{
    VAL_EACH (name, planner_claims_of_set(p->arena, step->item->was.object)) {
        const struct undelete_name claim = undelete_name_of(KUBE_RESOURCE(persistentvolumeclaims),
                                                            step->name.namespace, name->string);
        if (future(p, claim) == NULL && !covers(p->arena, p->options->skip, claim, "")) {
            undelete_decide(p->plan, step, STEP_BLOCKED,
                            "it would make an empty %s: undelete that claim, or --skip it",
                            undelete_name_text(p->arena, claim));
            return;
        }
    }
}

static void judge(const struct planner *p, struct undelete_step *step)
{
    const struct undelete_name namespace =
        undelete_name_of(KUBE_RESOURCE(namespaces), "", step->name.namespace);
    const struct undelete_step *home = step_named(p->plan, namespace);
    const char *reason = reason_to_leave(p, step);
    const char *risk = words_join(p->arena, risks_of(p, step), "; ");
    if (meta_is_deleting(step->item->was.object)) {
        words_add(p->arena, step->notes, "as it was while it was being deleted");
    }
    if (reason != NULL) {
        undelete_decide(p->plan, step, STEP_LEFT, "%s", reason);
    } else if (namespace.name[0] != '\0' && future(p, namespace) == NULL &&
               (home == NULL || home->verdict != STEP_UNSAFE)) { /* else it waits for that step */
        undelete_decide(p->plan, step, STEP_BLOCKED, "its namespace is gone");
    } else if (home != NULL && home->item->removed != 0 &&
               home->item->removed < step->item->began) {
        undelete_decide(p->plan, step, STEP_BLOCKED, "it was in a later namespace of that name");
    } else if (restores_access(step) && !p->options->with_access) {
        undelete_decide(p->plan, step, STEP_WITHHELD, "it gives access, so it needs --with-access");
    } else if (undelete_is_finished_job(step->item) && !p->view->writes_whole) {
        undelete_decide(p->plan, step, STEP_UNSAFE,
                        "it had finished, and this server cannot write it whole: --skip it if "
                        "nothing makes it anew");
    } else if (risk[0] != '\0' && !step->is_accepted) {
        undelete_decide(p->plan, step, STEP_UNSAFE, "%s", risk);
    } else if (is_secret_of(step, SECRET_TYPE_ACCOUNT_TOKEN)) {
        judge_token(p, step);
    } else if (UNDELETE_IS(step->name, services)) {
        undelete_yield(p->arena, step, &p->view->taken);
    } else if (UNDELETE_IS(step->name, statefulsets)) {
        judge_stateful_set(p, step);
    } else if (UNDELETE_IS(step->name, jobs) && !undelete_is_finished_job(step->item)) {
        words_add(p->arena, step->notes, "it had not finished, and starts over");
    } else if (UNDELETE_IS(step->name, jobs) && val_at(step->body, JOB_TTL) != NULL &&
               (step->has_dependents || is_named(p, step))) {
        val_unset(step->body, JOB_TTL);
        words_add(p->arena, step->notes, "without its TTL, which would delete it again");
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
    struct undelete_plan plan = {
        .arena = a, .steps.arena = a, .others.arena = a, .missing.arena = a};
    struct planner p = {&plan, a, deletion, view, options, {.arena = a}};
    DICT_EACH_VALUE (const struct deleted, item, &deletion->all) {
        add_step(&p, item);
    }
    DICT_EACH_VALUE (struct undelete_step, step, &plan.steps) {
        link_volume(&p, step);
    }
    planner_find_others(&p);
    /* A step's verdict depends on those of earlier stages, so judge them in that order. */
    planner_sort(&plan);
    DICT_EACH_VALUE (struct undelete_step, step, &plan.steps) {
        planner_observe(&p, step);
    }
    DICT_EACH_VALUE (struct undelete_step, step, &plan.steps) {
        if (undelete_is_due(step) || step->verdict == STEP_FINISH) {
            link_owners(&p, step);
        }
    }
    /* Owners are linked now. Sort dependents before their owners, whose verdicts depend on
     * theirs. */
    planner_sort(&plan);
    DICT_EACH_VALUE (struct undelete_step, step, &plan.steps) {
        if (UNDELETE_IS(step->name, persistentvolumes)) {
            undelete_judge_volume(&plan, step, view);
        } else if (undelete_is_due(step)) {
            judge(&p, step);
        }
        undelete_check_needs(&plan, step);
    }
    planner_sort(&plan);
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

bool undelete_is_complete(const struct undelete_plan *plan, const struct deletions *deletion)
{
    const struct deleted *root = deletion->root != NULL ? dict_value_at(&deletion->all, 0) : NULL;
    DICT_EACH_VALUE (const struct undelete_step, step, &plan->steps) {
        bool is_unasked = (step->verdict == STEP_LEFT && step->item != root) ||
                          (step->verdict == STEP_WITHHELD && step->item != root &&
                           (root != NULL || step->item->cause != NULL));
        if (step->verdict != STEP_DONE && !step->is_waived && !is_unasked) {
            return false;
        }
    }
    DICT_EACH_VALUE (const struct undelete_step, other, &plan->others) {
        if (root != NULL && UNDELETE_IS(root->name, namespaces) &&
            str_eq(other->name.namespace, root->name.name)) {
            return false;
        }
    }
    return true;
}
