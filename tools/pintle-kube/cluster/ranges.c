/* ranges.c - see ranges.h. */
#include "tools/pintle-kube/cluster/ranges.h"

#include "base/assert.h"
#include "base/linked.h"
#include "controllers/kubelet/host/address.h"
#include "controllers/kubelet/network/pod_network.h"
#include "tools/cli/flags.h"

/* A chosen range avoids all that the host knows. A given one is refused only for uses up to
 * `refused_for`, since the others may be left from an earlier pod network, or lead to this one. */
static const struct range_kind {
    const char *flag, *key, *owners;
    enum host_use_kind refused_for;
    const char *candidates[5];
} kinds[] = {
    {"service-cluster-ip-range",
     "serviceRanges",
     "Services",
     HOST_USE_SUBNET,
     {"10.96.0.0/16", "10.43.0.0/16", "172.30.0.0/16", "198.18.0.0/16"}},
    {"cluster-cidr",
     "podRanges",
     "pods",
     HOST_USE_VITAL,
     {POD_NETWORK_RANGE, "10.42.0.0/16", "172.29.0.0/16", "198.19.0.0/16"}},
};

static bool overlaps(struct arena *a, const char *ranges, const struct cidr *other)
{
    STRINGS_EACH (text, str_split(a, ranges, ',')) {
        struct cidr range;
        if (cidr_parse(slice_str(str_trim(a, *text)), &range) &&
            (cidr_contains(&range, &other->ip) || cidr_contains(other, &range.ip))) {
            return true;
        }
    }
    return false;
}

/* What `ranges` would take from the host; NULL for nothing. */
static const char *clash(struct arena *a, const char *ranges, const struct host_use *uses,
                         enum host_use_kind up_to)
{
    LINKED_EACH (use, uses) {
        if (use->kind <= up_to && overlaps(a, ranges, &use->range)) {
            return use->text;
        }
    }
    return NULL;
}

/* `taken` is the cluster's other range. */
static const char *first_free(struct arena *a, const struct range_kind *kind, const char *taken,
                              const struct host_use *uses, enum host_use_kind up_to)
{
    STRINGS_EACH (text, kind->candidates) {
        struct cidr range;
        ASSERT(cidr_parse(slice_str(*text), &range));
        if (!overlaps(a, taken, &range) && clash(a, *text, uses, up_to) == NULL) {
            return *text;
        }
    }
    return NULL;
}

static void choose(struct program *p, const struct range_kind *kind, const char *taken,
                   const struct host_use *uses)
{
    struct arena *a = p->arena;
    const char *usual = kind->candidates[0];
    const char *chosen = first_free(a, kind, taken, uses, HOST_USE_OTHER);
    chosen = chosen != NULL ? chosen : first_free(a, kind, taken, uses, kind->refused_for);
    option_give(p->flags, kind->flag, chosen != NULL ? chosen : usual);
    const char *reason = clash(a, usual, uses, HOST_USE_OTHER);
    if (chosen != NULL && !str_eq(chosen, usual) && reason != NULL) {
        log_info(p->log, "the usual range is in use here", F_STR("flag", kind->flag),
                 F_STR("in-use", reason), F_STR("chosen", chosen));
    }
}

void ranges_choose(struct program *p)
{
    struct arena *a = p->arena;
    const struct host_use *uses = host_uses(a);
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        const char *other = kinds[1 - i].flag;
        if (!option_given(p->flags, kinds[i].flag)) {
            choose(p, &kinds[i], option_given(p->flags, other) ? flag_text(p->flags, other) : "",
                   uses);
        }
        const char *ranges = flag_text(p->flags, kinds[i].flag);
        const char *lost = clash(a, ranges, uses, kinds[i].refused_for);
        if (lost != NULL && option_on(p->flags, "node")) {
            options_fail("%s in %s would cut this host off from %s. Give --%s a range that your "
                         "network does not use.",
                         kinds[i].owners, ranges, lost, kinds[i].flag);
        }
    }
}

void ranges_check_cluster(struct program *p, const struct val *record)
{
    const struct host_use *uses = host_uses(p->arena);
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        const char *ranges = val_str(record, kinds[i].key);
        const char *lost = clash(p->arena, ranges, uses, kinds[i].refused_for);
        if (lost != NULL && option_on(p->flags, "node")) {
            options_fail("the cluster has its %s in %s, which would cut this host off from %s. "
                         "Change that on this host, and join again.",
                         kinds[i].owners, ranges, lost);
        }
    }
}
