/* role_aggregation.c - give a ClusterRole the rules of the roles that its selectors match.
 *
 * There is one key. Within a round each role sees the new rules of those before it. Otherwise two
 * roles that select each other would swap their rules forever. A round takes only the aggregating
 * roles that a change concerns.
 */
#include "api/kube/object/json.h"
#include "api/kube/object/selector.h"
#include "controllers/frame/anchor.h"
#include "controllers/frame/object_index.h"
#include "controllers/frame/records.h"
#include "controllers/manager/all.h"

#define NAME "clusterrole-aggregation-controller"
#define KEY "roles"
#define SELECTORS "aggregationRule.clusterRoleSelectors"

struct aggregation {
    struct object_index by_label;    /* all roles, by the topics of their labels */
    struct object_index aggregators; /* under "" */
    struct dict stale;               /* empty records, by the name of an aggregating role */
};

static void add_new_rules(struct val *rules, struct dict *seen, const struct val *role)
{
    struct arena *a = seen->arena;
    VAL_EACH (rule, val_get(role, "rules")) {
        if (dict_add(seen, kube_json_encode(a, rule, KUBE_TYPE(rbac_v1_PolicyRule)))) {
            val_push(rules, val_clone(a, rule));
        }
    }
}

static struct objects selected_roles(struct sync *s, const struct val *selector)
{
    const struct aggregation *state = s->state;
    const char **topics = anchor_topics(s->arena, "", anchors_of(s->arena, selector, NULL)[0]);
    size_t n_max = 0;
    for (size_t i = 0; topics[i] != NULL; i++) {
        n_max += object_index_get(&state->by_label, slice_str(topics[i])).n;
    }
    struct objects roles = objects_with_room(s->arena, n_max);
    for (; *topics != NULL; topics++) {
        OBJECTS_EACH (role, object_index_get(&state->by_label, slice_str(*topics))) {
            if (selector_object_matches(selector, meta_labels(role))) {
                roles.items[roles.n++] = role;
            }
        }
    }
    objects_sort_by_name(roles);
    return roles;
}

/* `written` has the patches of this round by the name of their role. */
static struct val *gather_rules(struct sync *s, const struct val *role, const struct dict *written)
{
    struct val *rules = val_new_list(s->arena);
    struct dict seen = {.arena = s->arena};
    struct dict gathered = {.arena = s->arena}; /* by name: many selectors may match one role */
    VAL_EACH (selector, val_at(role, SELECTORS)) {
        OBJECTS_EACH (other, selected_roles(s, selector)) {
            const struct val *patch = dict_get(written, slice_str(meta_name(other)));
            if (other != role && dict_add(&gathered, slice_str(meta_name(other)))) {
                add_new_rules(rules, &seen, patch != NULL ? patch : other);
            }
        }
    }
    return rules;
}

/* An apply without rules removes those that this controller wrote, and keeps a user's own. */
static const struct val *apply_rules(struct sync *s, const struct val *role, struct val *rules)
{
    struct val *patch = val_new_map(s->arena);
    val_carry_all(s->arena, patch, role,
                  STRINGS("apiVersion", "kind", "metadata.name", "metadata.resourceVersion"));
    val_put(s->arena, patch, "rules", rules->len > 0 ? rules : NULL);
    struct action *apply =
        act_patch(s, KUBE_RESOURCE(clusterroles), "", role, "application/apply-patch+yaml", patch);
    apply->path = str_printf(s->arena, "%s?force=true&fieldManager=" NAME, apply->path);
    apply->despite_failure = true;
    return patch;
}

static void sync_roles(struct sync *s)
{
    struct aggregation *state = s->state;
    for (const struct action *action = s->previous; action != NULL; action = action->next) {
        if (action_failed(action)) {
            records_ensure(&state->stale, action->name, 0);
        }
    }
    struct objects roles = objects_with_room(s->arena, state->stale.n);
    DICT_EACH (name, &state->stale) {
        const struct val *role =
            cached_get(s->cache, KUBE_RESOURCE(clusterroles), "", (const char *)name->key.data);
        if (val_has(role, "aggregationRule")) {
            roles.items[roles.n++] = role;
        }
    }
    objects_sort_by_name(roles);
    records_clear(&state->stale);
    struct dict written = {.arena = s->arena};
    OBJECTS_EACH (role, roles) {
        if (sync_slice_is_over(s)) {
            records_ensure(&state->stale, meta_name(role), 0);
            continue;
        }
        struct val *rules = gather_rules(s, role, &written);
        if (!val_equivalent(rules, val_get(role, "rules"))) {
            const struct val *patch = apply_rules(s, role, rules);
            if (rules->len > 0) {
                dict_put(&written, slice_str(meta_name(role)), patch);
            }
        }
    }
}

static void file_role(struct sync *s, const struct val *role, bool present)
{
    struct aggregation *state = s->state;
    if (role == NULL) {
        return;
    }
    const char **topics = anchor_topics_of_labels(s->arena, "", meta_labels(role));
    for (; *topics != NULL; topics++) {
        object_index_set(&state->by_label, slice_str(*topics), role, present);
    }
    if (val_has(role, "aggregationRule")) {
        object_index_set(&state->aggregators, slice_str(""), role, present);
    }
}

static bool concerns(const struct val *role, const struct val *aggregator)
{
    VAL_EACH (selector, role != NULL ? val_at(aggregator, SELECTORS) : NULL) {
        if (selector_object_matches(selector, meta_labels(role))) {
            return true;
        }
    }
    return role == aggregator;
}

static void on_role(struct sync *s, const struct val *before, const struct val *after)
{
    struct aggregation *state = s->state;
    file_role(s, before, false);
    file_role(s, after, true);
    OBJECTS_EACH (aggregator, object_index_get(&state->aggregators, slice_str(""))) {
        if (records_find(&state->stale, meta_name(aggregator)) == NULL &&
            (concerns(before, aggregator) || concerns(after, aggregator))) {
            records_ensure(&state->stale, meta_name(aggregator), 0);
            sync_enqueue(s, KEY);
        }
    }
}

static void deinit(void *arg)
{
    struct aggregation *state = arg;
    object_index_deinit(&state->by_label);
    object_index_deinit(&state->aggregators);
    records_clear(&state->stale);
}

static const struct controller_watch watches[] = {{KUBE_RESOURCE(clusterroles), on_role}, {0}};

const struct controller role_aggregation_controller = {
    .name = NAME,
    .alias = "clusterrole-aggregation",
    .account = NAME,
    .watches = watches,
    .sync = sync_roles,
    .state_bytes = sizeof(struct aggregation),
    .deinit = deinit,
};
