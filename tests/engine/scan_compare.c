/* scan_compare.c - see scan_compare.h. */
#include "tests/engine/scan_compare.h"

#include <sys/param.h>

#include "engine/engine_internal.h"

struct comparison {
    const struct engine *loaded, *scanned;
    const char *difference;
};

static void compare_version(void *arg, struct slice key, const struct key_version *v,
                            int64_t removed_at)
{
    (void)removed_at;
    struct comparison *c = arg;
    if (!index_has_version(c->loaded->index, key, v)) {
        c->difference = "a version in the index";
    } else if (lease_of_key(c->loaded->leases, key) != lease_of_key(c->scanned->leases, key)) {
        c->difference = "the lease of a key";
    }
}

static void compare_lease(void *arg, int64_t id)
{
    struct comparison *c = arg;
    struct lease_info loaded = {0};
    struct lease_info scanned = {0};
    if (lease_lookup(c->loaded->leases, id, 0, &loaded) != OK ||
        lease_lookup(c->scanned->leases, id, 0, &scanned) != OK ||
        loaded.n_keys != scanned.n_keys) {
        c->difference = "the keys of a lease";
    }
}

/* A scan has no point for a revision whose records are all gone, which a running engine keeps. */
static bool has_same_digest(const struct engine *loaded, const struct engine *scanned)
{
    bool is_same = loaded->digest.compacted == scanned->digest.compacted &&
                   loaded->totals.digest == scanned->totals.digest;
    for (size_t i = 0; i < DIGEST_POINTS; i++) {
        struct digest_point ours = loaded->digest.points[i];
        struct digest_point theirs = scanned->digest.points[i];
        is_same = is_same && (theirs.revision == 0 ||
                              (ours.revision == theirs.revision && ours.sum == theirs.sum));
    }
    return is_same;
}

const char *scan_compare(struct engine *e)
{
    const struct engine_config config = {.quota_bytes = INT64_MAX};
    struct engine *scanned = NULL;
    if (engine_open_on(&config, e->home, &scanned, NULL) != OK) {
        return "the scan fails";
    }
    struct comparison c = {e, scanned, NULL};
    struct index_walk walk = {.visit = compare_version, .arg = &c};
    while (index_walk_step(scanned->index, &walk, SIZE_MAX)) {
    }
    index_walk_deinit(&walk);
    lease_each(scanned->leases, NULL, compare_lease, &c);
    struct index_stats ours = index_stats(e->index);
    struct index_stats theirs = index_stats(scanned->index);
    if (ours.keys != theirs.keys || ours.live_keys != theirs.live_keys ||
        ours.old_versions != theirs.old_versions) {
        c.difference = "the size of the index";
    }
    if (!has_same_digest(e, scanned)) {
        c.difference = "the digest";
    }
    int64_t compacted = MAX(e->mark.compact_revision, 1);
    if (MAX(e->last_gap, compacted) != MAX(scanned->last_gap, compacted)) {
        c.difference = "the last gap in the revisions";
    }
    engine_close(&scanned);
    return c.difference;
}
