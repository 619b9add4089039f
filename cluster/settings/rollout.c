/* rollout.c - see rollout.h. */
#include "cluster/settings/rollout.h"

struct rollout_refusal rollout_weigh_offers(struct arena *a, const struct offer *offers,
                                            size_t n_offers, size_t n_voters, bool needs_all)
{
    const struct offer *silent = NULL;
    size_t n_holders = 0;
    for (const struct offer *offer = offers; offer < offers + n_offers; offer++) {
        switch (offer->result) {
        case OFFER_HELD:
            n_holders += offer->votes;
            break;
        case OFFER_UNANSWERED:
            silent = offer;
            break;
        case OFFER_REFUSED:
            return (struct rollout_refusal){
                str_printf(a, "the server %s refuses the change: %s", offer->server, offer->error),
                false};
        }
    }
    if (2 * n_holders > n_voters && (silent == NULL || !needs_all)) {
        return (struct rollout_refusal){0};
    }
    return (struct rollout_refusal){
        str_printf(a, "the change needs %s servers%s", needs_all ? "all" : "most",
                   silent != NULL ? str_printf(a, ", and %s does not answer: %s", silent->server,
                                               silent->error)
                                  : ""),
        true};
}

/* Whether this server may take the restart lock. A lock that was taken for an earlier set expires
 * after a while. Its holder may have failed because of that set, and must not keep the other
 * servers from restarting with the set that repairs the mistake. */
static bool lock_is_free(const struct rollout_state *state)
{
    const struct record_files *files = &state->record->files;
    return str_or(files->restarting, "")[0] == '\0' || state->lock_is_void ||
           (files->restarting_for != files->version && state->waited_ms >= ROLLOUT_PATIENCE_MS);
}

enum rollout_action rollout_next(const struct rollout_state *state)
{
    const struct record_files *files = &state->record->files;
    bool has_lock = str_eq(str_or(files->restarting, ""), state->name);
    if (str_eq(str_or(files->digest, ""), state->installed)) {
        return has_lock && state->serves && !state->verifies ? ROLLOUT_RELEASE_LOCK
                                                             : ROLLOUT_NOTHING;
    }
    if (files->version == 0 || !state->holds) {
        return files->version == 0 || state->is_only_member ? ROLLOUT_NAME_OWN : ROLLOUT_FETCH;
    }
    if (!state->needs_restart) {
        return ROLLOUT_INSTALL;
    }
    if (has_lock || !state->serves) {
        return ROLLOUT_RESTART;
    }
    return lock_is_free(state) ? ROLLOUT_TAKE_LOCK : ROLLOUT_WAIT;
}

const struct server_entry *rollout_straggler(const struct cluster_record *record,
                                             const struct server_probe *probes)
{
    for (size_t i = 0; i < record->n_servers; i++) {
        const struct server_report *report = probes[i].report;
        if (report == NULL || !str_eq(report->member, record->servers[i].member) ||
            !str_eq(str_or(report->files.runs, ""), str_or(record->files.digest, ""))) {
            return &record->servers[i];
        }
    }
    return NULL;
}

/* One server's report of an upload is enough. Only one server uploads at a time, and the others may
 * not learn which keys it has sent. */
bool rollout_bucket_lacks_keys(const struct cluster_record *record,
                               const struct server_probe *probes)
{
    bool has_bucket = false;
    for (size_t i = 0; i < record->n_servers; i++) {
        if (probes[i].report->files.keys_are_uploaded) {
            return false;
        }
        has_bucket = has_bucket || probes[i].report->files.uploads;
    }
    return has_bucket;
}
