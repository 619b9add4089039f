/* node_lifecycle_zones.c - limit how fast the nodes of each zone are emptied.
 *
 *   few nodes of the zone are unready, or all     the normal rate
 *   most are unready                              the secondary rate; 0 in a small zone
 *   no node of any zone is ready                  0, and the taints are taken back
 */
#include "api/kube/object/well_known.h"
#include "controllers/manager/cluster/node_lifecycle.h"

#define EXCLUSION_LABEL "node.kubernetes.io/exclude-disruption"
#define ALWAYS_FEW_NODES 2 /* so many unready nodes never make a zone unhealthy */
#define RATE_MIN 1e-9      /* nodes a second; less counts as 0 */

struct zone {
    const char *key;
    int64_t n_nodes, n_unready;
};

static const char *either_label(const struct val *node, const char *first, const char *second)
{
    const struct val *value = val_get(meta_labels(node), first);
    return val_str(value != NULL ? value : val_get(meta_labels(node), second), "");
}

static struct zone *zone_of(struct dict *zones, const struct val *node)
{
    const char *key =
        str_printf(zones->arena, "%s/%s", either_label(node, LABEL_BETA_REGION, LABEL_REGION),
                   either_label(node, LABEL_BETA_ZONE, LABEL_ZONE));
    struct zone *zone = dict_ensure(zones, slice_str(key), sizeof(*zone));
    zone->key = key;
    return zone;
}

static double rate_of(const struct node_settings *settings, const struct zone *zone)
{
    if (zone->n_unready <= ALWAYS_FEW_NODES || zone->n_unready == zone->n_nodes ||
        (double)zone->n_unready / (double)zone->n_nodes < settings->unhealthy_zone_share) {
        return settings->eviction_rate;
    }
    return zone->n_nodes > settings->large_zone_nodes ? settings->secondary_eviction_rate : 0;
}

static void offer_turn(struct sync *s, const struct zone *zone, const struct val *node)
{
    struct node_lifecycle *state = s->state;
    struct node_health *health = records_find(&state->nodes, meta_name(node));
    double rate = state->all_down ? 0 : rate_of(&s->settings->nodes, zone);
    if (rate < RATE_MIN || node_is_being_emptied(node)) {
        health->evict_at_us = INT64_MAX;
        return;
    }
    int64_t *last_us = records_ensure(&state->last_turns, zone->key, sizeof(*last_us));
    int64_t turn_us = *last_us + (int64_t)((double)TIMESTAMP_SECOND / rate);
    if (health->evict_at_us == INT64_MAX && turn_us < s->now_us + s->settings->nodes.period_us) {
        *last_us = health->evict_at_us = turn_us > s->now_us ? turn_us : s->now_us;
        sync_enqueue_at(s, meta_name(node), health->evict_at_us);
    }
}

/* After an outage of the control plane, each node gets a whole grace period to report. */
static void set_all_down(struct sync *s, bool all_down)
{
    struct node_lifecycle *state = s->state;
    if (all_down && !state->all_down) {
        sync_enqueue_all(s, KUBE_RESOURCE(nodes), "");
    } else if (!all_down && state->all_down) {
        DICT_EACH (entry, &state->nodes) {
            ((struct node_health *)entry->value)->heard_us = s->now_us;
        }
    }
    state->all_down = all_down;
}

void node_zones_sync(struct sync *s)
{
    struct objects nodes = cached_list(s->cache, s->arena, KUBE_RESOURCE(nodes), "");
    struct objects unready = {nodes.items, 0};
    struct dict zones = {.arena = s->arena};
    bool any_ready = false;
    OBJECTS_EACH (node, nodes) {
        bool ready = meta_condition_is(node, "Ready", "True");
        if (meta_label(node, EXCLUSION_LABEL) == NULL) {
            struct zone *zone = zone_of(&zones, node);
            zone->n_nodes++;
            zone->n_unready += !ready;
            any_ready = any_ready || ready;
        }
        if (!ready && meta_condition(node, "Ready") != NULL) {
            unready.items[unready.n++] = node;
        }
    }
    set_all_down(s, zones.n > 0 && !any_ready);
    objects_sort_by_name(unready);
    OBJECTS_EACH (node, unready) {
        offer_turn(s, zone_of(&zones, node), node);
    }
    if (unready.n > 0 || ((struct node_lifecycle *)s->state)->all_down) {
        sync_enqueue_at(s, s->key, s->now_us + s->settings->nodes.period_us);
    }
}
