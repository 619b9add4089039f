/* role_aggregation.c - give a ClusterRole the rules of the roles that its selectors match.
 *
 * There is one key. Within a round each role sees the new rules of those before it. Otherwise two
 * roles that select each other would swap their rules forever.
 */
#include "api/kube/object/json.h"
#include "api/kube/object/selector.h"
#include "base/dict.h"
#include "controllers/manager/all.h"

#define NAME "clusterrole-aggregation-controller"

static void add_new_rules(struct val *rules, struct dict *seen, const struct val *role)
{
    struct arena *a = seen->arena;
    VAL_EACH (rule, val_get(role, "rules")) {
        if (dict_add(seen, kube_json_encode(a, rule, KUBE_TYPE(rbac_v1_PolicyRule)))) {
            val_push(rules, val_clone(a, rule));
        }
    }
}

static struct val *gather_rules(struct arena *a, const struct val *role, struct objects all)
{
    struct val *rules = val_new_list(a);
    struct dict seen = {.arena = a};
    VAL_EACH (selector, val_at(role, "aggregationRule.clusterRoleSelectors")) {
        OBJECTS_EACH (other, all) {
            if (other != role && selector_object_matches(selector, meta_labels(other))) {
                add_new_rules(rules, &seen, other);
            }
        }
    }
    return rules;
}

/* An apply without rules removes those that this controller wrote, and keeps a user's own. */
static void apply_rules(struct sync *s, const struct val *role, struct val *rules)
{
    struct val *patch = val_new_map(s->arena);
    val_carry_all(s->arena, patch, role,
                  STRINGS("apiVersion", "kind", "metadata.name", "metadata.resourceVersion"));
    val_put(s->arena, patch, "rules", rules->len > 0 ? rules : NULL);
    struct action *apply =
        act_patch(s, KUBE_RESOURCE(clusterroles), "", role, "application/apply-patch+yaml", patch);
    apply->path = str_printf(s->arena, "%s?force=true&fieldManager=" NAME, apply->path);
    apply->despite_failure = true;
}

static void sync_roles(struct sync *s)
{
    struct objects all = cached_list(s->cache, s->arena, KUBE_RESOURCE(clusterroles), "");
    objects_sort_by_name(all);
    for (size_t i = 0; i < all.n; i++) {
        const struct val *role = all.items[i];
        struct val *rules = gather_rules(s->arena, role, all);
        if (!val_has(role, "aggregationRule") || val_equivalent(rules, val_get(role, "rules"))) {
            continue;
        }
        apply_rules(s, role, rules);
        if (rules->len > 0) {
            struct val *changed = val_clone(s->arena, role);
            val_put(s->arena, changed, "rules", val_clone(s->arena, rules));
            all.items[i] = changed;
        }
    }
}

static void on_role(struct sync *s, const struct val *before, const struct val *after)
{
    (void)before;
    (void)after;
    sync_enqueue(s, "roles");
}

static const struct controller_watch watches[] = {{KUBE_RESOURCE(clusterroles), on_role}, {0}};

const struct controller role_aggregation_controller = {
    .name = NAME,
    .alias = "clusterrole-aggregation",
    .account = NAME,
    .watches = watches,
    .sync = sync_roles,
};
