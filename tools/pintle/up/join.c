/* join.c - `pintle up --join`.
 *
 * The cluster is changed first, and then the host. If the command is interrupted in between, the
 * cluster has a learner that never started, and the repeated command finds it by its address. If
 * the command fails instead, host_fail removes that learner (way.h).
 */
#include <inttypes.h>
#include <poll.h>
#include <sys/param.h>

#include "api/client/metrics_page.h"
#include "base/clock.h"
#include "base/ip.h"
#include "base/linked.h"
#include "base/string_list.h"
#include "base/url.h"
#include "tools/pintle/heal/own_address.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/state/statement.h"
#include "tools/pintle/up/ask.h"
#include "tools/pintle/up/certificates.h"
#include "tools/pintle/up/own_log.h"
#include "tools/pintle/up/way.h"

#define METRICS_MS 5000u
#define ETCD_LEARNERS_MAX "1" /* the default of --max-learners */
#define DATE_PAUSE_MS 20
#define DATE_ASKS_MAX 60 /* with their pauses, more than a second */

struct join {
    struct host_record invitation;
    struct target target;
    struct local_data data;
    struct join_plan plan;
};

static const char *const *endpoints_of(struct host *h, const struct host_record *invitation)
{
    const char *const *urls = NULL;
    const char *scheme =
        str_or(setting_in(invitation->settings, OPT_ADVERTISE_CLIENT_URLS->name), "");
    scheme = keys_are_operators(&invitation->cas) && str_eq(scheme, "http") ? "http" : "https";
    STRINGS_EACH (given, flag(&h->flags, OPT_ENDPOINTS)->list) {
        const char *address = url_address(*given);
        bool is_ipv6 =
            ip_parse(slice_str(address), &(struct ip){0}) && strchr(address, ':') != NULL;
        const char *port = !is_ipv6 && url_split_host(slice_str(address)).has_port ? "" : ":2379";
        urls = string_list_with(
            h->arena, urls,
            str_printf(h->arena, is_ipv6 ? "%s://[%s]%s" : "%s://%s%s", scheme, address, port));
    }
    urls = urls != NULL ? urls : invitation->hosts;
    urls = urls != NULL ? urls : ask_urls_of(h, invitation->members);
    if (urls == NULL || string_list_count(urls) > RECORD_MEMBERS_MAX) {
        host_fail(h, "name 1 to %u members with --endpoints", RECORD_MEMBERS_MAX);
    }
    return urls;
}

/* Chooses this host's default address. If the cluster already lists a member at one of the host's
 * addresses, with its peer port, that address is taken. So a host with several addresses that has
 * lost its data rejoins under its old id. Loopback addresses are skipped, because every host can
 * bind all of them. Otherwise the host takes its address on the route to the target. */
static const char *choose_address(struct host *h, const struct target *target)
{
    const char *port = str_printf(h->arena, "%" PRId64, flag_number(&h->flags, OPT_PEER_PORT));
    LINKED_EACH (m, target->members) {
        const struct url url = url_split(slice_str(m->peer_url));
        const char *address = str_of_slice(h->arena, url.host.name);
        struct ip ip;
        if (slice_eq(url.host.port, slice_str(port)) && ip_parse(url.host.name, &ip) &&
            !ip_is_loopback(&ip) && own_address_bind_error(address, port) == 0) {
            return address;
        }
    }
    return host_find_address(h, target->url);
}

static void refuse_unless_allowed(struct host *h, const struct join *j)
{
    const struct join_plan *plan = &j->plan;
    switch (plan->verdict) {
    case JOIN_STAY:
    case JOIN_ADD:
    case JOIN_LISTED:
        return;
    case JOIN_FOREIGN_DATA:
        host_fail(h, "%s holds data that `pintle up` did not make. Move it away first.",
                  h->data_dir);
    case JOIN_OTHER_HISTORY:
        host_fail(
            h,
            "this host has a store of history %s. The cluster at %s has history %s, and was "
            "not restored from this host's. If that cluster is the right one, add --discard %s "
            "to set the store aside.",
            j->data.history, j->target.url, j->target.history, j->data.history);
    case JOIN_LATER_WRITES:
        host_fail(h,
                  "this host's store %s that the cluster at %s lacks, and that its restore or "
                  "recovery has not given up. To keep them instead of that cluster's, stop it, and "
                  "run `pintle recover` on this host. To set them aside, add --discard %s.",
                  plan->n_later_writes > 0
                      ? str_printf(h->arena, "has %zu or more writes", plan->n_later_writes)
                      : "may have writes",
                  j->target.url, j->data.history);
    case JOIN_HOME_SERVES:
        host_fail(h,
                  "this host is a member of another cluster, of history %s, which is serving. The "
                  "cluster at %s has history %s. If that one was founded by mistake, join its host "
                  "to this cluster instead. To move this host, first remove it with `pintlectl "
                  "member remove`, or stop all members of its cluster.",
                  j->data.history, j->target.url, j->target.history);
    case JOIN_WAS_REMOVED:
        host_fail(h,
                  "this host's member was removed from the cluster. To set its store aside and "
                  "join as a new member, add --discard %s.",
                  j->data.history);
    case JOIN_WRONG_NAME:
        host_fail(
            h, "the cluster knows this host as %s. Leave out --name, or remove that member first.",
            plan->name);
    case JOIN_NAME_TAKEN:
        host_fail(h,
                  "the cluster has a member named %s, at %s. Choose another --name. If that host "
                  "is gone for good, add --replace.",
                  plan->name, plan->namesake->peer_url);
    case JOIN_NAME_AMBIGUOUS:
        host_fail(h,
                  "several members are named %s. Remove the lost one by its id, with `pintlectl "
                  "member remove`, and choose another --name.",
                  plan->name);
    }
}

/* Converts a time of this host's clock to the clock of the member at `url`. The Date header of each
 * reply bounds how far that clock is ahead. It has whole seconds, so this asks until it changes.
 * Unless the clocks may agree, the result is the latest possible time. 0: unknown. */
static uint64_t time_at(struct host *h, const char *url, uint64_t own_ms)
{
    CURL *curl = curl_easy_init();
    ASSERT(curl != NULL);
    (void)curl_easy_setopt(curl, CURLOPT_PROXY, "");
    int64_t least_ms = INT64_MIN, most_ms = INT64_MAX;
    for (int64_t i = 0, first_ms = 0, there_ms = 0; i < DATE_ASKS_MAX && there_ms == first_ms;
         i++) {
        struct bytes body = {0};
        struct curl_header *date = NULL;
        (void)poll(NULL, 0, DATE_PAUSE_MS);
        int64_t before_ms = (int64_t)(clock_wall_ns(clock_real()) / 1000000u);
        CURLcode code = metrics_page_get(curl, &h->tls, str_printf(h->arena, "%s/version", url),
                                         METRICS_MS, &body);
        bytes_deinit(&body);
        if (code != CURLE_OK ||
            curl_easy_header(curl, "Date", 0, CURLH_HEADER, -1, &date) != CURLHE_OK) {
            most_ms = INT64_MAX; /* the bounds so far may be a whole second apart */
            break;
        }
        there_ms = (int64_t)curl_getdate(date->value, NULL) * 1000;
        first_ms = i == 0 ? there_ms : first_ms;
        least_ms = MAX(least_ms, there_ms - (int64_t)(clock_wall_ns(clock_real()) / 1000000u));
        most_ms = MIN(most_ms, there_ms + 1000 - before_ms);
    }
    curl_easy_cleanup(curl);
    if (own_ms == 0 || most_ms == INT64_MAX) {
        return 0;
    }
    return least_ms <= 0 && most_ms >= 0 ? own_ms : (uint64_t)MAX((int64_t)own_ms + most_ms, 0);
}

/* The host's own cluster, if that has a quorum. It may have other CAs than the target, and the
 * credentials in the flags are the target's. */
static const struct target *ask_home(struct host *h, const struct join *j)
{
    if (!host_has_keys(h)) {
        return NULL;
    }
    const struct admin admin = h->admin;
    const struct client_tls tls = h->tls;
    if (keys_are_operators(&h->record.cas)) {
        const char *unread = NULL;
        h->admin = admin_load(h->arena, h->state_dir, &unread);
        if (unread != NULL) {
            host_fail(h, "%s", unread);
        }
        h->tls = h->admin.tls;
        h->tls.insecure_skip_verify =
            str_eq(str_or(setting_in(h->saved, OPT_AUTO_TLS->name), ""), "true") &&
            setting_in(h->saved, OPT_CERT_FILE->name) == NULL;
    } else {
        host_check(h, keys_issue_root(h->arena, &h->record.cas, &h->tls, &h->ec));
    }
    h->tls.detour = tls.detour;
    const struct target *home =
        ask_quorum_of(h, ask_urls_of(h, h->record.members), j->data.cluster_id);
    h->admin = admin;
    h->tls = tls;
    return home;
}

/* Gathers the facts that take time only if the plan depends on them. */
static struct join_plan make_plan(struct host *h, const struct join *j, struct join_facts facts)
{
    const struct join_plan plan = join_decide(&facts);
    if (plan.leaves) {
        facts.home = ask_home(h, j);
    } else if (plan.verdict == JOIN_LATER_WRITES) {
        facts.log = own_log_read(h, &j->data);
        /* The position alone may settle it, which saves comparing the clocks. The restore's time is
         * by the clock of one of the voters, so the latest of theirs counts. */
        uint64_t own_ms = facts.log.written_ms;
        facts.log.written_ms = 0;
        bool needs_time = join_decide(&facts).verdict == JOIN_LATER_WRITES;
        STRINGS_EACH (url, needs_time ? j->target.voter_urls : NULL) {
            uint64_t there_ms = time_at(h, *url, own_ms);
            facts.log.written_ms = MAX(facts.log.written_ms, there_ms);
        }
        if (needs_time && own_ms != 0 && facts.log.written_ms == 0) {
            host_fail(h, "no member with a quorum answers any more. Repeat this command.");
        }
    }
    return join_decide(&facts);
}

/* The operator's certificates do not tell one cluster from another, so the note with its name must.
 * The members write that note once no etcd is among them. */
static void check_name(struct host *h, struct join *j, const char *const *urls)
{
    bool is_own = j->data.kind == DATA_MEMBER && j->data.cluster_id == j->target.cluster_id &&
                  host_record_find(j->target.members, j->data.member_id) != NULL;
    for (uint64_t end_ms = ask_deadline_ms(h);; j->target = ask_target(h, urls)) {
        const char *const *names = notes_of(h->arena, j->target.roles, NOTE_CA);
        bool is_named = string_list_count(names) > 0;
        if (is_named && !str_in(h->cas.name, names)) {
            host_fail(h, "the cluster at %s is not that of the invitation. Get a new one there.",
                      j->target.url);
        }
        const char *etcd = is_own ? NULL : ask_for_etcd(h, j->target.members);
        if (etcd != NULL) {
            host_fail(h,
                      "the member at %s still runs etcd. Run `pintle up --adopt` on every host of "
                      "the cluster before you join another.",
                      etcd);
        }
        if (is_named || is_own) {
            return;
        }
        if (clock_now_ms(clock_real()) >= end_ms) {
            host_fail(h,
                      "the cluster at %s is not fully adopted. Run `pintle up --adopt` on each of "
                      "its hosts, and `pintlectl member remove` for any that is gone for good.",
                      j->target.url);
        }
        (void)poll(NULL, 0, ASK_PAUSE_MS);
    }
}

/* An invitation from before the cluster asked its clients for certificates would give it a member
 * that does not ask. So a host that would not ask calls the cluster once without its certificate. */
static void refuse_weaker_port(struct host *h, const struct join *j)
{
    const struct client_tls tls = h->tls;
    if (h->saved != NULL || tls.cert_file == NULL || certificates_are_mutual(h, false)) {
        return;
    }
    h->tls.cert_file = h->tls.key_file = NULL;
    const struct answer *bare = ask_each(h, STRINGS(j->target.url));
    h->tls = tls;
    if (bare->status == NULL) {
        host_fail(h,
                  "the member at %s seems to need a client's certificate (%s), and with this "
                  "invitation this host would need none. Get a new invitation there.",
                  bare->url, bare->error);
    }
}

static void decide(struct host *h, struct join *j, const char *const *urls)
{
    j->target = ask_target(h, urls);
    if (host_has_operators_tls(h) && j->plan.name == NULL) { /* only for the first plan */
        check_name(h, j, urls);
        refuse_weaker_port(h, j);
    }
    host_follow_notes(h, notes_of(h->arena, j->target.roles, NOTE_CA));
    const char *address = choose_address(h, &j->target);
    host_choose_settings(h, host_take_shared(h, &j->target, &j->invitation), address);
    const struct join_facts facts = {.target = &j->target,
                                     .data = j->data,
                                     .name = host_setting(h, OPT_NAME),
                                     .peer_url = str_or(host_peer_urls(h)[0], ""),
                                     .is_name_given = flag(&h->flags, OPT_NAME)->changed,
                                     .may_replace = flag_yes(&h->flags, OPT_REPLACE),
                                     .discard = flag_text(&h->flags, OPT_DISCARD)};
    j->plan = make_plan(h, j, facts);
    refuse_unless_allowed(h, j);
    if (j->plan.verdict == JOIN_STAY && h->saved != NULL) {
        /* A host that is a member already keeps its saved settings, and its address. */
        host_choose_settings(h, NULL, NULL);
    } else if (host_has_operators_tls(h)) {
        /* Each member applies its own limit to the log, so all must have the same. A restore on a
         * blank host may have chosen another one than this host has saved. */
        const char *name = OPT_MAX_LEARNERS->name;
        host_set(h, name, str_or(setting_in(j->invitation.settings, name), ETCD_LEARNERS_MAX));
    }
    host_set_name(h, j->plan.name);
    host_check_settings(h);
    host_check_joining_quota(h, &j->target);
}

/* --- changing the cluster. These leave an error's cause in h->ec, and the caller retries. --- */

static enum err check_replacement(struct host *h, const struct join *j)
{
    const struct target *target = &j->target;
    const char *page = ask_leaders_page(h, target);
    if (page == NULL) {
        return err_set(&h->ec, ERR_IO,
                       "the leader does not say which members it reaches. If its client port has "
                       "no metrics, first remove that member with `pintlectl member remove`");
    }
    const struct answer *answers = ask_each(h, ask_urls_of(h, target->members));
    struct peer_facts peers[RECORD_MEMBERS_MAX];
    size_t n = 0;
    LINKED_EACH (m, target->members) {
        peers[n] = (struct peer_facts){.member = m,
                                       .is_reached = ask_leader_has_link(h, target, page, m->id)};
        for (const struct answer *answer = answers; answer->url != NULL; answer++) {
            if (answer->status != NULL && answer->status->header->member_id == m->id) {
                peers[n].answers = true;
                peers[n].is_under_repair = ask_is_under_repair(answer->status);
            }
        }
        n++;
    }
    const struct peer_facts *obstacle = replace_obstacle(peers, n, j->plan.namesake);
    if (obstacle == NULL) {
        return OK;
    }
    return err_set(
        &h->ec, ERR_BUSY,
        obstacle->member == j->plan.namesake
            ? "the member %s is still running. Stop it, or remove it with `pintlectl member remove`"
            : "the member %s is under repair, or gives no status. Wait until `pintlectl status` "
              "shows it healthy",
        obstacle->member->name);
}

static enum err remove_namesake(struct host *h, const struct join *j)
{
    Etcdserverpb__MemberRemoveRequest request = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;
    request.id = j->plan.namesake->id;
    if (check_replacement(h, j) != OK ||
        ask_call(h, j->target.url, "Cluster/MemberRemove", &request.base, NULL, NULL) != OK) {
        return err_wrap(&h->ec, ERR_IO, "cannot replace %s", j->plan.name);
    }
    printf("Removed the member %s at %s. %s\n", j->plan.name, j->plan.namesake->peer_url,
           host_has_operators_tls(h)
               ? "Revoke the certificates and any password that its host still has."
               : "Its host still has the keys of the CAs, and `pintlectl status` says what to do.");
    return OK;
}

/* An adopted cluster may allow only one learner, which waits for its vote until another host has
 * joined. That host therefore promotes it. The cluster refuses while the learner is behind. */
static void promote_waiting(struct host *h, const struct target *target)
{
    const Etcdserverpb__MemberListResponse *list = NULL;
    int64_t n_needed = 0;
    if (!str_to_int(host_setting(h, OPT_PROMOTE_MIN_VOTERS), &n_needed) ||
        ask_call(h, target->url, "Cluster/MemberList", NULL,
                 &etcdserverpb__member_list_response__descriptor, &list) != OK) {
        return;
    }
    for (size_t i = 0; (int64_t)list->n_members < n_needed && i < list->n_members; i++) {
        Etcdserverpb__MemberPromoteRequest request = ETCDSERVERPB__MEMBER_PROMOTE_REQUEST__INIT;
        request.id = list->members[i]->id;
        if (list->members[i]->autopromote && list->members[i]->name[0] != '\0' &&
            ask_call(h, target->url, "Cluster/MemberPromote", &request.base, NULL, NULL) == OK) {
            printf("The cluster allows no further learner, so %s has got its vote.\n",
                   list->members[i]->name);
            return;
        }
    }
}

static enum err add_learner(struct host *h, const struct join *j)
{
    Etcdserverpb__MemberAddRequest request = ETCDSERVERPB__MEMBER_ADD_REQUEST__INIT;
    const char **urls = host_peer_urls(h);
    request.peerurls = (char **)(uintptr_t)urls;
    request.n_peerurls = string_list_count(urls);
    request.islearner = request.autopromote = true;
    h->added = (struct added_learner){
        urls[0], j->target.cluster_id,
        string_list_union(h->arena, STRINGS(j->target.url), j->target.voter_urls), false};
    enum err e = ask_call(h, j->target.url, "Cluster/MemberAdd", &request.base, NULL, NULL);
    if (e != OK && host_has_operators_tls(h) && strstr(h->ec.text, "too many learner") != NULL) {
        promote_waiting(h, &j->target);
        e = err_set(&h->ec, e,
                    "the cluster has as many learners as its --max-learners allows. Repeat this "
                    "command once one has its vote, or is removed");
    }
    return err_wrap(&h->ec, e, "cannot add this host");
}

/* Changes the cluster until it lists this host, and no other member with its name. After each
 * change, whatever its outcome, the member list is read again and decides the next step. So a call
 * whose answer was lost is never repeated blindly. */
static void get_listed(struct host *h, struct join *j)
{
    const char *const *urls = endpoints_of(h, &j->invitation);
    decide(h, j, urls);
    if (j->plan.verdict != JOIN_STAY) {
        way_check_out(h, urls, j->target, j->plan.self);
    }
    if (!h->is_service) {
        /* If the member is running in another terminal, this fails, before the cluster is
         * changed. */
        host_stop(h);
    }
    if (j->plan.verdict == JOIN_STAY) {
        host_check_restart(h);
    }
    uint64_t cluster_id = j->target.cluster_id;
    uint64_t end_ms = ask_deadline_ms(h);
    while (j->plan.self == NULL || j->plan.namesake != NULL) {
        enum err e = j->plan.namesake != NULL ? remove_namesake(h, j) : add_learner(h, j);
        if (e != OK && clock_now_ms(clock_real()) >= end_ms) {
            host_fail(h, "%s.", h->ec.text);
        }
        (void)poll(NULL, 0, e == OK ? 0 : 5 * ASK_PAUSE_MS);
        /* Asking only the voter that has answered saves waiting for the members that are off. */
        decide(h, j, e == OK ? STRINGS(j->target.url) : urls);
        if (j->target.cluster_id != cluster_id) {
            host_fail(h, "another cluster answers at %s now", j->target.url);
        }
    }
}

/* --- changing the host --- */

/* If the store that is set aside is ever put back, its members may know no address of the cluster
 * that has given it up. */
static void note_successor(struct host *h, const struct join *j)
{
    const struct known_member *leader = host_record_find(j->target.members, j->target.leader_id);
    if (j->data.kind == DATA_MEMBER && j->data.cluster_id != j->target.cluster_id &&
        !j->plan.leaves && leader != NULL) {
        const struct verdict v = {j->data.cluster_id, j->target.cluster_id,
                                  .client_url = leader->client_url, .peer_url = leader->peer_url};
        h->record.verdicts =
            host_record_append(h->arena, h->record.verdicts, STRINGS(verdict_text(h->arena, &v)));
    }
}

static void write_record(struct host *h, const struct join *j)
{
    struct host_record *record = &h->record;
    const struct target *target = &j->target;
    record->phase = j->plan.self->name[0] != '\0' ? PHASE_MEMBER : PHASE_ADDED;
    record->cluster_id = target->cluster_id;
    record->member_id = j->plan.self->id;
    record->members = target->members;
    record->histories = string_list_with(h->arena, target->restored_from, target->history);
    record->revision = MAX(record->revision, j->invitation.revision);
    /* The cluster that has made the invitation knows its revocations better. */
    bool is_inviter = false;
    LINKED_EACH (m, j->invitation.members) {
        is_inviter |= host_record_find(target->members, m->id) != NULL;
    }
    record->revoked =
        host_record_append(h->arena, record->revoked, is_inviter ? NULL : j->invitation.revoked);
    /* The operator has chosen this cluster, which serves, over any that was said to replace it. */
    const char *const *verdicts = NULL;
    STRINGS_EACH (text, record->verdicts) {
        if (verdict_against(h->arena, STRINGS(*text), target->cluster_id) == NULL) {
            verdicts = string_list_with(h->arena, verdicts, *text);
        }
    }
    record->verdicts = verdicts;
    host_write_state(h);
}

/* Whether this host is already a member of a cluster that lacks a quorum. An earlier join may have
 * been interrupted just after the leader had promoted this member. The cluster may then need its
 * vote, so the repeated join must start the member instead of waiting for a quorum. */
static bool is_needed_for_quorum(struct host *h, const struct join *j)
{
    const struct up_facts facts = {
        .record = &h->record, .data = j->data, .has_settings = h->saved != NULL};
    return j->data.kind == DATA_MEMBER && j->data.cluster_id == h->record.cluster_id &&
           up_decide(&facts) == UP_START && !flag(&h->flags, OPT_DISCARD)->changed &&
           ask_peers_lack_quorum(h, endpoints_of(h, &j->invitation));
}

static bool is_recorded(const struct host *h, const struct join *j)
{
    return h->record.cluster_id == j->target.cluster_id &&
           h->record.member_id == j->plan.self->id && h->record.phase != PHASE_REMOVED;
}

/* Whether the service may be copying the store for an earlier run of this join. A restart would begin
 * the copy again, so a script that repeats the join might never see its end. */
static bool is_copying(struct host *h, const struct join *j)
{
    return h->is_service && j->data.kind != DATA_MEMBER && is_recorded(h, j) &&
           !host_has_changes(h) && host_service_has_process(h) &&
           way_may_be_copying(h, &j->target, j->plan.self->id);
}

void up_join_run(struct host *h)
{
    struct join j = {.invitation = host_read_invitation(h, flag_text(&h->flags, OPT_JOIN))};
    host_lock(h);
    host_refuse_foreign_settings(h);
    if (host_has_keys(h) && !host_has_operators_tls(h) && keys_are_operators(&j.invitation.cas)) {
        host_fail(
            h,
            "this host has the CAs of another cluster. To move it, first remove it there with "
            "`pintlectl member remove`, or stop it and move %s away.",
            h->state_dir);
    }
    host_choose_cas(h, &j.invitation);
    if (founding_run(h, &j.invitation)) {
        return;
    }
    j.data = host_read_data(h);
    if (is_needed_for_quorum(h, &j)) {
        host_check_former_address(h);
        printf("This host is a member of that cluster already, which has no quorum. So it only "
               "starts, with its data and its former choices.\n");
        host_start(h, "");
        return;
    }
    get_listed(h, &j);
    if (is_copying(h, &j)) {
        host_start(h, "");
        return;
    }
    if (j.plan.verdict != JOIN_STAY) {
        host_stop(h);
        way_check_in(h, endpoints_of(h, &j.invitation), j.plan.self);
    }
    h->added.stands_for_keys = host_has_keys(h) && !host_has_operators_tls(h);
    host_note_join(h, &j.target, j.plan.self, j.plan.verdict == JOIN_STAY);
    if (j.plan.verdict == JOIN_STAY) {
        printf("This host is a member of that cluster already, and keeps its data.\n");
        host_announce_address(h, &j.target, j.plan.self->id);
    } else if (j.plan.self->name[0] != '\0') {
        printf("The cluster lists this address as %s, so this host heals under that member's id.\n",
               j.plan.name);
    }
    if (j.plan.verdict != JOIN_STAY || !is_recorded(h, &j) || host_has_changes(h)) {
        host_stop(h);
        /* Read the data directory again. A member that was waiting for its data may have received
         * some before it stopped, and one that was serving may have taken writes. */
        const struct local_data before = j.data;
        j.data = host_read_data(h);
        if (j.data.kind != before.kind || j.data.cluster_id != before.cluster_id ||
            (j.plan.sets_aside && h->has_stopped_service)) {
            decide(h, &j, endpoints_of(h, &j.invitation));
        }
        if (j.plan.self == NULL) {
            host_fail(h, "this host's member was removed meanwhile");
        }
        if (j.plan.sets_aside) {
            note_successor(h, &j);
            host_check(h, swap_begin(&h->swap, &h->ec));
            host_commit_data(h, &j.data);
        }
        write_record(h, &j);
    }
    host_write_admin(h);
    /* If a restore had left a member behind at this address, delete the note that says so. That
     * member has stopped by now, so `pintlectl status` need not watch for it any more. A failure is
     * harmless, because the note is ignored as long as a current member has the address. */
    (void)!ask_set_note(h, &j.target, NOTE_GONE, host_url(h, OPT_ADVERTISE_CLIENT_URLS), false);
    host_start(h, "");
}
