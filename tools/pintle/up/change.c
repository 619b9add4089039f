/* change.c - what protects the cluster before a member's restart, and the member after it; see
 * host.h. */
#include "base/string_list.h"
#include "base/url.h"
#include "tools/pintle/up/ask.h"

/* --- before --- */

void host_check_quorum_without(struct host *h, const struct target *cluster,
                               const struct known_member *self)
{
    struct restart_facts facts = {.is_voter = str_in(self->client_url, cluster->voter_urls),
                                  .n_voters = cluster->n_voters};
    const char *const *missing = NULL;
    for (const struct answer *m = ask_each(h, cluster->voter_urls); m->url != NULL; m++) {
        if (str_eq(m->url, self->client_url)) {
            continue;
        }
        bool is_ready = m->status != NULL && m->status->header->cluster_id == cluster->cluster_id &&
                        m->status->header->member_id != self->id && m->status->leader != 0 &&
                        !ask_is_under_repair(m->status);
        facts.n_others_ready += is_ready;
        missing = is_ready ? missing : string_list_with(h->arena, missing, m->url);
    }
    if (restart_costs_quorum(&facts)) {
        host_fail(
            h,
            "this change restarts the member, and the cluster would have no quorum meanwhile: "
            "only %zu of its %zu voters would be ready. First %s%s, or add --force.",
            facts.n_others_ready, facts.n_voters,
            missing != NULL ? "mend or remove " : "add a voter",
            str_join(h->arena, missing, " and "));
    }
}

void host_check_restart(struct host *h)
{
    if (!h->is_service || flag_yes(&h->flags, OPT_FORCE) || !host_has_changes(h) ||
        !host_service_has_process(h)) {
        return;
    }
    const struct target *cluster =
        ask_quorum_of(h, ask_urls_of(h, h->record.members), h->record.cluster_id);
    const struct known_member *self =
        cluster != NULL ? host_record_find(cluster->members, h->record.member_id) : NULL;
    if (self != NULL) {
        host_check_quorum_without(h, cluster, self);
    }
}

/* --- after --- */

static struct slice address_in(const char *const *settings)
{
    const char *url = setting_in(settings, OPT_INITIAL_ADVERTISE_PEER_URLS->name);
    return url_split(slice_str(str_or(url, ""))).host.name;
}

/* The cluster has committed a new peer URL before the restart, so the member could not run with its
 * former one. If the host's address has changed, the former client URL may be gone too. */
static const char *const *former_settings(struct host *h)
{
    const char *peer = OPT_INITIAL_ADVERTISE_PEER_URLS->name;
    const char *const *kept =
        !slice_eq(address_in(h->saved), address_in(h->settings))
            ? STRINGS(peer, OPT_LISTEN_PEER_URLS->name, OPT_ADVERTISE_CLIENT_URLS->name,
                      OPT_LISTEN_CLIENT_URLS->name)
        : !str_eq(str_or(setting_in(h->saved, peer), ""), setting_in(h->settings, peer))
            ? STRINGS(peer, OPT_LISTEN_PEER_URLS->name)
            : NULL;
    const char *const *former = h->saved;
    STRINGS_EACH (name, kept) {
        former = setting_with(h->arena, former, *name, setting_in(h->settings, *name));
    }
    return former;
}

_Noreturn void host_handle_exit(struct host *h)
{
    const char *journal = host_journal(h, HOST_UNIT);
    if (!h->has_written || h->saved == NULL || h->former.cluster_id != h->record.cluster_id ||
        h->former.member_id != h->record.member_id) {
        host_fail(h, "the member has exited. " HOST_JOURNAL " has its log.%s", journal);
    }
    host_stop(h);
    h->has_stopped_service = true;
    h->has_written = false;
    /* The member gives the record's note to the cluster once it serves. If it has got that far, it
     * takes the note from the cluster again. */
    h->record.shared = h->former.shared;
    h->record.tls_sans = h->former.tls_sans;
    host_check(h, host_record_save(h->arena, h->state_dir, &h->record, &h->ec));
    h->settings = former_settings(h);
    host_write_settings(h);
    h->undone = str_printf(h->arena,
                           "\nThe member has exited after this change, and has got its former "
                           "settings back. New CAs and a new peer URL, if any, stay. The cause:%s",
                           journal);
    host_start(h, "");
    host_fail(h, "the change has failed, and the member is up again.");
}
