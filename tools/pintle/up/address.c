/* address.c - this host's address and name; see host.h, and "Addresses" in README.md. */
#include <unistd.h>

#include "api/client/detour.h"
#include "api/client/metrics_page.h"
#include "api/srv/resolve.h"
#include "base/linked.h"
#include "base/local_address.h"
#include "base/string_list.h"
#include "base/url.h"
#include "tools/pintle/up/ask.h"

#define LOOPBACK "127.0.0.1"
#define RESOLVE_MS 15000u
#define METRICS_MS 5000u

static const char *host_of(struct host *h, const char *urls)
{
    const char *first = str_trim(h->arena, str_or(str_split(h->arena, urls, ',')[0], ""));
    return str_of_slice(h->arena, url_split(slice_str(first)).host.name);
}

/* The host in a setting as it was before this command, or "". */
static const char *saved_host(struct host *h, const struct flag_key *key)
{
    const char *saved = setting_in(h->saved, key->name);
    return saved != NULL ? host_of(h, str_or(setting_in(h->overrides, key->name), saved)) : "";
}

static bool is_ip(const char *text)
{
    return ip_parse(slice_str(text), &(struct ip){0});
}

static bool is_given(const struct host *h, const struct flag_key *key)
{
    return host_given(h, key->name) != NULL;
}

static const char *given_address(struct host *h)
{
    return is_given(h, OPT_ADDRESS) ? str_lower(h->arena, flag_text(&h->flags, OPT_ADDRESS)) : NULL;
}

/* Whether a name or an IP address stands for an address of this host. found->err tells whether it
 * resolves. The lookup is the one that members and pintlectl make. */
static bool leads_here(const char *host, struct resolved *found)
{
    bool is_known = resolve_wait(host, 0, RESOLVE_MS, found) == OK;
    for (size_t i = 0; is_known && i < found->n; i++) {
        if (!local_address_is_missing(found->addresses[i].ip)) {
            return true;
        }
    }
    return false;
}

bool host_has_address(const char *address)
{
    return leads_here(address, &(struct resolved){0});
}

/* --- choosing --- */

/* The route to the first of the host's addresses that has one. */
static struct ip source_towards(const char *host)
{
    struct resolved found;
    struct ip ip, source = {0};
    bool is_known = resolve_wait(host, 0, RESOLVE_MS, &found) == OK;
    for (size_t i = 0; is_known && i < found.n && source.len == 0; i++) {
        if (ip_parse(slice_str(found.addresses[i].ip), &ip)) {
            source = local_address_source(&ip);
        }
    }
    return source;
}

const char *host_find_address(struct host *h, const char *url)
{
    struct local_route route = {0};
    if (url != NULL) {
        route.source = source_towards(host_of(h, url));
    }
    if (ip_is_loopback(&route.source) ||
        (route.source.len == 4 && ip_is_link_local(&route.source))) {
        return ip_text(h->arena, &route.source); /* the whole cluster is on this host or link */
    }
    /* These addresses are reserved for documentation, so only a default route leads to them. */
    STRINGS_EACH (far, STRINGS("203.0.113.1", "2001:db8:ffff::1")) {
        route.source = route.source.len == 0 ? source_towards(*far) : route.source;
    }
    const struct local_address *own = local_address_choose(local_address_list(h->arena), route);
    return own != NULL ? ip_text(h->arena, &own->subnet.ip) : route.source.len == 0 ? LOOPBACK : "";
}

const char *host_find_name(struct host *h)
{
    char name[HOST_NAME_MAX + 1] = "";
    (void)gethostname(name, sizeof(name) - 1); /* an empty name is refused later, with advice */
    name[strcspn(name, ".")] = '\0';
    return str_lower(h->arena, name);
}

void host_choose_addresses(struct host *h, const char *found, const char *out[2])
{
    const char *kept = saved_host(h, OPT_INITIAL_ADVERTISE_PEER_URLS);
    const char *listening = saved_host(h, OPT_LISTEN_PEER_URLS);
    bool is_listener_given = is_given(h, OPT_LISTEN_ADDRESS);
    bool chooses_again = found != NULL && !is_listener_given && str_eq(kept, listening) &&
                         local_address_is_missing(kept);
    out[0] = str_or(given_address(h), kept);
    if (given_address(h) == NULL && (kept[0] == '\0' || chooses_again)) {
        out[0] = found != NULL ? found : host_find_address(h, NULL);
        if (out[0][0] == '\0') {
            const char *others =
                local_address_others(h->arena, local_address_list(h->arena), 0, "");
            host_fail(h, "this host has no address that lasts%s%s. Give it one, or give --address.",
                      others[0] != '\0' ? ", only " : "", others);
        }
    }
    out[1] = is_listener_given      ? flag_text(&h->flags, OPT_LISTEN_ADDRESS)
             : str_eq(out[0], kept) ? listening
             : is_ip(out[0])        ? out[0]
                                    : "0.0.0.0";
}

void host_print_address(struct host *h)
{
    struct arena *a = h->arena;
    const char *address = host_of(h, host_setting(h, OPT_INITIAL_ADVERTISE_PEER_URLS));
    const char *kept = saved_host(h, OPT_INITIAL_ADVERTISE_PEER_URLS);
    const struct local_address *all = local_address_list(a);
    const char *others = local_address_others(a, all, 0, address);
    bool is_guess = given_address(h) == NULL && !str_eq(address, kept);
    if (is_guess && str_in(address, STRINGS(LOOPBACK, "::1"))) {
        printf("No other host can reach %s. To change that, give --address to `pintle up`.%s%s\n",
               address, others[0] != '\0' ? " This host also has " : "", others);
    } else if (is_guess && others[0] != '\0') {
        printf("If other hosts cannot reach %s, give --address to `pintle up`. This host also has "
               "%s\n",
               address, others);
    }
    if (kept[0] != '\0' && !str_eq(address, kept)) {
        printf("Give applications and monitoring %s in the place of %s.\n", address, kept);
    }
    LINKED_EACH (own, all) {
        if (own->is_unstable && str_eq(ip_text(a, &own->subnet.ip), address)) {
            printf(
                "Warning: %s is temporary or deprecated, and will expire. Give a lasting --address "
                "to `pintle up`.\n",
                address);
        }
    }
}

/* --- the host's own member --- */

void host_aim_at_member(struct host *h)
{
    /* If a join moves the member, its old address may already belong to another one. */
    const char *advertised = host_setting(h, OPT_ADVERTISE_CLIENT_URLS);
    bool leaves = is_given(h, OPT_JOIN) && is_given(h, OPT_ADDRESS) &&
                  !str_eq(given_address(h), host_of(h, advertised));
    const char *listening = leaves ? "" : host_setting(h, OPT_LISTEN_CLIENT_URLS);
    h->tls.detour = detour_between(h->arena, advertised, listening);
}

const char *const *host_former_addresses(struct host *h, const struct host_record *old)
{
    const struct known_member *self = host_record_find(old->members, old->member_id);
    const char *advertised = host_setting(h, OPT_ADVERTISE_CLIENT_URLS);
    const char *const *all = old->former_addresses;
    if (self != NULL && !host_has_operators_tls(h) &&
        strstr(advertised, self->client_url) == NULL) {
        all = string_list_union(h->arena, all, STRINGS(host_of(h, self->client_url)));
    }
    const char *const *kept = NULL;
    STRINGS_EACH (address, all) {
        /* The member itself leaves out an IP address while the host lacks it. A silent name server
         * says nothing about a name. */
        struct resolved found;
        if ((*address)[0] != '\0' && !str_eq(*address, host_of(h, advertised)) &&
            (is_ip(*address) || leads_here(*address, &found) ||
             (found.err != OK && found.err != ERR_NOT_FOUND))) {
            kept = string_list_with(h->arena, kept, *address);
        }
    }
    return kept;
}

/* --- checking --- */

const char *host_moved_advice(struct host *h)
{
    const char *address = saved_host(h, OPT_LISTEN_PEER_URLS);
    return !local_address_is_missing(address)
               ? ""
               : str_printf(
                     h->arena,
                     "\nThis host no longer has the address %s. If most voters have moved, stop "
                     "all members, run `pintle recover --address` on one, and join the others.",
                     address);
}

/* The line of a member's metrics that tells its process from any other, or "". */
static const char *start_time_at(struct host *h, const char *url)
{
    struct bytes page = {0};
    (void)metrics_page_get_once(&h->tls, str_printf(h->arena, "%s/metrics", url), "", METRICS_MS,
                                &page); /* after a failure the line is missing */
    const char *line = strstr(str_take_bytes(h->arena, &page), "\nprocess_start_time_seconds ");
    return line != NULL ? str_of_slice(h->arena, slice_of(line, 1 + strcspn(line + 1, "\n"))) : "";
}

static const char *copy_advice(struct host *h)
{
    return str_printf(h->arena,
                      "If this host is a copy of another one, stop its member, delete %s, empty %s "
                      "and %s, and join it.",
                      h->settings_file, h->data_dir, h->state_dir);
}

/* An answer from a URL that does not lead here may still be this host's own, if a router turns the
 * packets back. So it is compared with what answers at the listening address. */
void host_refuse_copy(struct host *h, uint64_t cluster_id, const struct known_member *self)
{
    const char *url = self->client_url;
    if (url[0] == '\0' || (h->swap.lock == NULL && host_has_address(host_of(h, url)))) {
        return;
    }
    const char *detour = h->tls.detour;
    h->tls.detour = NULL;
    const Etcdserverpb__StatusResponse *status = ask_each(h, STRINGS(url))->status;
    bool answers = status != NULL && status->header->cluster_id == cluster_id &&
                   status->header->member_id == self->id;
    const char *there = answers ? start_time_at(h, url) : "";
    h->tls.detour = detour;
    if (answers && (detour_target(detour, url) == NULL ||
                    local_address_is_missing(saved_host(h, OPT_LISTEN_CLIENT_URLS)) ||
                    !str_eq(there, start_time_at(h, url)))) {
        host_fail(h, "the member of this data still runs at %s. Stop it first. %s", url,
                  copy_advice(h));
    }
}

static void check_listener(struct host *h, const struct flag_key *key)
{
    const char *address = saved_host(h, key);
    if (!str_eq(address, host_of(h, host_setting(h, key))) || !local_address_is_missing(address)) {
        return;
    }
    bool is_behind_nat = !str_eq(address, saved_host(h, OPT_INITIAL_ADVERTISE_PEER_URLS));
    const char *found = host_find_address(h, NULL);
    const char *fix =
        setting_in(h->overrides, key->name) != NULL
            ? str_printf(h->arena, "correct %s", h->overrides_file)
            : str_printf(h->arena, "add --%s %s", is_behind_nat ? "listen-address" : "address",
                         str_in(found, STRINGS("", LOOPBACK)) ? "NEW-IP" : found);
    host_fail(
        h,
        "this host no longer has the address %s, at which its member listens. If the host has "
        "moved, %s. %s",
        address, fix, copy_advice(h));
}

/* Only a new name has to resolve, so that a member still starts while the name servers are down. */
static void check_name(struct host *h)
{
    const char *name = given_address(h);
    struct resolved found;
    if (name == NULL || is_ip(name) ||
        str_eq(name, saved_host(h, OPT_INITIAL_ADVERTISE_PEER_URLS)) || leads_here(name, &found)) {
        return;
    }
    if (found.err != OK) {
        host_fail(h, "%s. Correct --address, or first add that name to the DNS.", found.ec.text);
    }
    if (h->record.phase == PHASE_MEMBER && !is_given(h, OPT_LISTEN_ADDRESS)) {
        host_fail(
            h,
            "%s stands for %s, which is not this host's. Correct --address, or behind NAT add "
            "--listen-address.",
            name, resolve_preferred(&found)->ip);
    }
}

static void check_not_copy(struct host *h)
{
    const struct known_member *self = host_record_find(h->record.members, h->record.member_id);
    if (self != NULL && host_has_keys(h)) {
        host_refuse_copy(h, h->record.cluster_id, self);
    }
}

void host_check_address(struct host *h)
{
    check_not_copy(h);
    check_listener(h, OPT_LISTEN_PEER_URLS);
    check_listener(h, OPT_LISTEN_CLIENT_URLS);
    check_name(h);
}

void host_check_former_address(struct host *h)
{
    check_not_copy(h);
    if (host_moved_advice(h)[0] != '\0') {
        host_fail(h, "this member needs a new address, and only a quorum can list that.%s",
                  host_moved_advice(h));
    }
}
