/* way.c - see way.h. */
#include "tools/pintle/up/way.h"

#include <inttypes.h>
#include <poll.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/linked.h"
#include "base/string_list.h"
#include "base/url.h"
#include "tools/pintle/heal/own_address.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/ask.h"

/* The leader needs up to five seconds to notice that a host has died, and then dials it again. So a
 * check fails only after this many rounds in a row, however short --timeout is. */
#define ROUNDS_MIN 4u
#define ROUND_MS 2500

static const struct known_member *listed_at(const struct target *target, const char *peer_url)
{
    const struct known_member *m = target->members;
    while (m != NULL && !str_eq(m->peer_url, peer_url)) {
        m = m->next;
    }
    return m;
}

/* --- from this host to the members --- */

/* A member that is up and whose peer port does not answer this host, or NULL. */
static const struct known_member *find_closed(struct host *h, const struct target *target,
                                              const struct known_member *self,
                                              struct answer *answer)
{
    const char *page = target->members->next != NULL ? ask_leaders_page(h, target) : NULL;
    const char *const *urls = NULL;
    LINKED_EACH (m, target->members) {
        if (m->name[0] != '\0' && (self == NULL || m->id != self->id) &&
            ask_leader_has_link(h, target, page, m->id)) {
            urls = string_list_with(h->arena, urls, m->peer_url);
        }
    }
    for (const struct answer *a = ask_peer_ports(h, urls); a->url != NULL; a++) {
        if (a->error != NULL) {
            *answer = *a;
            return listed_at(target, a->url);
        }
    }
    return NULL;
}

void way_check_out(struct host *h, const char *const *urls, struct target target,
                   const struct known_member *self)
{
    uint64_t end_ms = ask_deadline_ms(h);
    uint64_t closed_id = 0;
    for (unsigned n_rounds = 0;; target = ask_target(h, urls)) {
        uint64_t next_ms = clock_now_ms(clock_real()) + ROUND_MS;
        struct answer answer = {0};
        const struct known_member *m = find_closed(h, &target, self, &answer);
        if (m == NULL) {
            return;
        }
        n_rounds = m->id == closed_id ? n_rounds + 1 : 1;
        closed_id = m->id;
        uint64_t now_ms = clock_now_ms(clock_real());
        if (n_rounds >= ROUNDS_MIN && answer.is_refused) {
            host_fail(h,
                      "this host and the member %s at %s do not accept each other's peer "
                      "certificates (%s). Check --peer-trusted-ca-file, and that this host's "
                      "certificate has its address, and a name that the member allows. The "
                      "member's log may have the reason.",
                      m->name, url_address(m->peer_url), answer.error);
        }
        if (n_rounds >= ROUNDS_MIN && now_ms >= end_ms) {
            host_fail(h,
                      "this host cannot reach the peer port of the member %s at %s (%s), although "
                      "that member is up. Open that TCP port to this host, in the member's "
                      "firewall and in any between, and repeat this command.%s",
                      m->name, url_address(m->peer_url), answer.error,
                      str_or(ask_explain_own_address(h, STRINGS(m->peer_url)), ""));
        }
        (void)poll(NULL, 0, (int)(next_ms - MIN(next_ms, now_ms)));
    }
}

/* --- from the members to this host --- */

static _Noreturn void refuse_unreached(struct host *h, const struct target *target,
                                       const struct known_member *self)
{
    const char *page = ask_leaders_page(h, target);
    if (self->name[0] != '\0' && ask_leader_has_link(h, target, page, self->id)) {
        host_fail(h,
                  "the member %s runs on another host, at this host's address %s. Hosts behind NAT "
                  "can all have the same one. Give --address one that only this host has.",
                  self->name, url_address(self->peer_url));
    }
    const struct joining joining = ask_joining(h, page, self->id);
    host_fail(h,
              "no member's connection arrives at this host's peer port, %s.%s%s Open that TCP port "
              "to the members, in this host's firewall and in any between, and repeat this "
              "command. If this host is behind NAT, or shares that address with others, give "
              "--address one at which the members reach it.",
              url_address(self->peer_url), joining.state == JOINING_UNREACHED ? " " : "",
              joining.state == JOINING_UNREACHED ? joining.text : "");
}

/* Every member, also of etcd and of release 0.7, keeps dialing each member that it lists. */
void way_check_in(struct host *h, const char *const *urls, const struct known_member *self)
{
    /* The check is skipped if the operator's overrides name several URLs, or listening fails. */
    const char *url = host_setting(h, OPT_LISTEN_PEER_URLS);
    struct pollfd port = {.fd = strchr(url, ',') == NULL ? own_address_listen(url) : -1,
                          .events = POLLIN};
    uint64_t end_ms = ask_deadline_ms(h);
    for (unsigned n_rounds = 1; port.fd >= 0 && poll(&port, 1, ROUND_MS) <= 0; n_rounds++) {
        /* A host that is cut off altogether fails here, and its peer port is not blamed. */
        const struct target target = ask_target(h, urls);
        if (n_rounds >= ROUNDS_MIN && clock_now_ms(clock_real()) >= end_ms &&
            poll(&port, 1, ROUND_MS) <= 0) {
            refuse_unreached(h, &target, self);
        }
    }
    file_close(port.fd);
}

/* --- after a failure --- */

/* A leader that reports nothing may be sending the store whenever it has a link to the member. The
 * request for its page may time out behind a copy, but only if this host has started that member. */
bool way_may_be_copying(struct host *h, const struct target *target, uint64_t id)
{
    const char *page = ask_leaders_page(h, target);
    if (page == NULL) {
        return id == h->record.member_id;
    }
    enum joining_state state = ask_joining(h, page, id).state;
    return state == JOINING_UNKNOWN ? ask_leader_has_link(h, target, page, id)
                                    : state == JOINING_COPYING || state == JOINING_REACHED;
}

void way_withdraw(struct host *h)
{
    const struct added_learner added = h->added;
    h->added.peer_url = NULL; /* a failure below comes back here */
    if (added.peer_url == NULL) {
        return;
    }
    const struct target *target = ask_quorum_of(h, added.urls, added.cluster_id);
    const struct known_member *m = target != NULL ? listed_at(target, added.peer_url) : NULL;
    if (target != NULL &&
        (m == NULL || m->name[0] != '\0' || way_may_be_copying(h, target, m->id))) {
        return;
    }
    bool is_recorded = m != NULL && m->id == h->record.member_id;
    if (is_recorded) {
        host_stop(h);
        h->has_stopped_service = false; /* it would wait for ever for a peer that lists it */
    }
    Etcdserverpb__MemberRemoveRequest request = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;
    request.id = m != NULL ? m->id : 0;
    if (m == NULL || (added.stands_for_keys && !is_recorded) ||
        ask_call(h, target->url, "Cluster/MemberRemove", &request.base, NULL, NULL) != OK) {
        (void)fprintf(stderr,
                      "The cluster may still list a learner at %s. Repeat this command, or remove "
                      "it as `pintlectl status` says.\n",
                      added.peer_url);
        return;
    }
    /* A removed member counts as a holder of the CAs' keys, but this one has never had them. The
     * note comes last, so that a crash leaves a needless fault, and no false assurance. */
    if (!is_recorded && !host_has_operators_tls(h)) {
        (void)!ask_set_note(h, target, NOTE_ERASED, str_printf(h->arena, "%" PRIx64, m->id), true);
    }
    (void)fputs("The learner that this command had added is removed again.\n", stderr);
}
