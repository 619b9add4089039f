/* founding.c - an invitation that is made before its cluster, and how its hosts find or found that.
 *
 * README.md argues why they found at most one cluster. founding_decide has the rule.
 */
#include <inttypes.h>
#include <poll.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/ip.h"
#include "base/string_list.h"
#include "base/url.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/up/blank.h"

#define PAUSE_MS 500
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789._-"

/* The client URL as `up` will write it, for HOST or HOST:PORT. */
static const char *url_of(struct host *h, const char *given)
{
    const char *name = str_lower(h->arena, given);
    int64_t port = 2379;
    struct ip ip = {0};
    bool is_sound = true;
    if (!ip_parse(slice_str(name), &ip)) {
        const struct url_host parts = url_split_host(slice_str(name));
        name = str_of_slice(h->arena, parts.name);
        is_sound = !parts.malformed && name[0] != '\0' &&
                   (ip_parse(parts.name, &ip) || name[strspn(name, NAME_CHARACTERS)] == '\0') &&
                   (!parts.has_port || str_to_int(str_of_slice(h->arena, parts.port), &port));
    }
    if (!is_sound || port < 1 || port > UINT16_MAX) {
        host_fail(h, "--new takes hosts as ADDRESS or ADDRESS:CLIENT-PORT, and not %s",
                  str_quote(h->arena, given));
    }
    return str_printf(h->arena, "https://%s", str_host_port(h->arena, name, port));
}

/* The command runs on any computer, so a record that cannot be read is no obstacle. */
static void refuse_on_operators_host(struct host *h)
{
    const char *state = flag_text(&h->flags, OPT_STATE_DIR);
    const char *data = flag_text(&h->flags, OPT_DATA_DIR);
    const char *dir = state[0] != '\0'  ? state
                      : data[0] != '\0' ? str_printf(h->arena, "%s-state", host_full_path(h, data))
                                        : host_record_default_dir(h->arena);
    struct host_record record;
    if (dir != NULL && host_record_load(h->arena, dir, &record, &h->ec) == OK &&
        keys_are_operators(&record.cas)) {
        host_fail(h, "--new makes CAs for another cluster, so to add hosts to this one, run "
                     "`pintle invite` without it");
    }
}

struct host_record founding_invite(struct host *h)
{
    refuse_on_operators_host(h);
    const char *const *urls = NULL;
    STRINGS_EACH (given, flag(&h->flags, OPT_NEW)->list) {
        urls = string_list_union(h->arena, urls, STRINGS(url_of(h, *given)));
    }
    size_t n = string_list_count(urls);
    if (n == 0 || n > RECORD_MEMBERS_MAX || n != flag(&h->flags, OPT_NEW)->n_list) {
        host_fail(h, "--new takes 1 to %u hosts, each of them once", RECORD_MEMBERS_MAX);
    }
    return (struct host_record){.hosts = urls, .cas = keys_create(h->arena)};
}

/* --- this host --- */

/* Makes the invitation's address for this host the default of --address. */
static void take_listed_address(struct host *h, const char *const *urls)
{
    const char *port = str_printf(h->arena, "%" PRId64, flag_number(&h->flags, OPT_CLIENT_PORT));
    const char *const *own = NULL;
    STRINGS_EACH (url, urls) {
        const struct url_host parts = url_split(slice_str(*url)).host;
        const char *name = str_of_slice(h->arena, parts.name);
        if (slice_eq(parts.port, slice_str(port)) && host_has_address(name)) {
            own = string_list_with(h->arena, own, name);
        }
    }
    if (string_list_count(own) > 1) {
        host_fail(h, "several addresses of the invitation lead to this host: %s. Give --address.",
                  str_join(h->arena, own, ", "));
    }
    size_t i = 0;
    if (own != NULL && flags_find(&h->flags, OPT_ADDRESS->name, &i)) {
        host_check(h, flags_set(&h->flags, i, own[0], &h->ec));
    }
}

static bool knows_address(struct host *h)
{
    return h->saved != NULL || flag(&h->flags, OPT_ADDRESS)->changed;
}

/* Fills f->own, and f->self for a host that answers. Returns why the host can only join, or "". */
static const char *examine(struct host *h, const struct host_record *invitation,
                           struct founding_facts *f)
{
    bool is_related = host_has_keys(h) &&
                      keys_compare(h->arena, &h->record.cas, &invitation->cas) != KEYS_UNRELATED;
    struct up_facts facts = {
        .record = &h->record, .data = host_read_data(h), .has_settings = h->saved != NULL};
    bool has_begun = is_related && h->record.phase == PHASE_FOUNDING;
    if (!has_begun && is_related && up_decide(&facts) == UP_START) {
        f->own = HOST_MEMBER;
        return "";
    }
    if (!knows_address(h)) {
        take_listed_address(h, invitation->hosts);
    }
    if (knows_address(h)) {
        host_choose_settings(h, NULL, NULL);
    }
    f->self = 0;
    while (f->self < f->n_hosts &&
           !str_eq(invitation->hosts[f->self], host_url(h, OPT_ADVERTISE_CLIENT_URLS))) {
        f->self++;
    }
    if (f->self == f->n_hosts) {
        return "\nThis host is none of these, so it can only join. If it is one, give its "
               "--address and --client-port.";
    }
    facts.has_backups = host_has_backups(h);
    if (!has_begun && (h->record.phase != PHASE_NONE || up_decide(&facts) != UP_FOUND)) {
        return "\nThis host has files or backups of a cluster, so it can only join, and keeps the "
               "others from founding. `pintle up --dry-run` says what it has.";
    }
    f->own = has_begun ? HOST_BEGUN : flag_yes(&h->flags, OPT_FOUND) ? HOST_FOUNDER : HOST_BLANK;
    return "";
}

/* --- waiting --- */

static const char *describe(struct arena *a, const struct founding_facts *f,
                            const char *const *urls, const char *const *reasons)
{
    bool founds = f->own == HOST_FOUNDER || f->own == HOST_BEGUN;
    const char *text = founds ? "these hosts have not answered that they are blank:"
                              : "no member answers, and a new cluster needs --found on one host:";
    for (size_t i = 0; i < f->n_hosts; i++) {
        if ((i != f->self || f->own == HOST_UNKNOWN) && (!founds || f->hosts[i] != HOST_BLANK)) {
            text = str_printf(a, "%s\n  %s: %s", text, urls[i], reasons[i]);
        }
    }
    return text;
}

static enum founding_verdict await_verdict(struct host *h, const struct host_record *invitation)
{
    enum host_state states[RECORD_MEMBERS_MAX];
    const char *reasons[RECORD_MEMBERS_MAX];
    struct founding_facts f = {.hosts = states, .n_hosts = string_list_count(invitation->hosts)};
    const char *obstacle = NULL, *said = "";
    uint64_t end_ms = clock_now_ms(clock_real()) +
                      (uint64_t)MAX(flag_number(&h->flags, OPT_TIMEOUT), 0) / 1000000u;
    for (pid_t child = 0;; (void)poll(NULL, 0, PAUSE_MS)) {
        /* A host that has just booted may get its listed address, or its name, only later. */
        obstacle = obstacle == NULL || !knows_address(h) ? examine(h, invitation, &f) : obstacle;
        blank_ask(h, invitation->hosts, states, reasons);
        enum founding_verdict verdict = founding_decide(&f);
        bool is_late = clock_now_ms(clock_real()) >= end_ms;
        if (verdict != FOUNDING_WAIT || is_late) {
            blank_stop_answering(&child);
        }
        if (verdict != FOUNDING_WAIT && verdict != FOUNDING_YIELD) {
            return verdict;
        }
        f.own = verdict == FOUNDING_YIELD ? HOST_BLANK : f.own;
        const char *why = describe(h->arena, &f, invitation->hosts, reasons);
        if (is_late) {
            host_fail(h, "nothing was changed, because %s%s", why, obstacle);
        }
        if (child == 0 && f.own != HOST_UNKNOWN) {
            /* A host that could not join must not let another one found. */
            host_check_settings(h);
        }
        if (!str_eq(why, said)) {
            printf("Waiting, because %s%s\n", said = why, obstacle);
        }
        if (h->is_dry_run) { /* its answer could make another host found the cluster */
            host_change(h, "wait for the other hosts, and then found or join the cluster");
        }
        child = child == 0 && f.own != HOST_UNKNOWN ? blank_answer(h, f.own) : child;
    }
}

bool founding_run(struct host *h, const struct host_record *invitation)
{
    if (invitation->hosts == NULL || keys_are_operators(&invitation->cas) ||
        flag(&h->flags, OPT_ENDPOINTS)->changed) {
        if (flag_yes(&h->flags, OPT_FOUND)) {
            host_fail(h,
                      "--found needs an invitation of `pintle invite --new`, and no --endpoints");
        }
        return false;
    }
    if (string_list_count(invitation->hosts) > RECORD_MEMBERS_MAX) {
        host_fail(h, "cannot use the invitation: it has over %u hosts", RECORD_MEMBERS_MAX);
    }
    enum founding_verdict verdict = await_verdict(h, invitation);
    if (verdict == FOUNDING_START) {
        host_check_former_address(h);
        printf(
            "This host is a member of that cluster already, and no other one answers. So it only "
            "starts, with its data and its former choices.\n");
        host_start(h, "");
    } else if (verdict == FOUNDING_FOUND) {
        printf("All other hosts of the invitation are blank, so this one founds the cluster.\n");
        up_found_or_start(h, invitation, false);
    }
    return verdict != FOUNDING_JOIN;
}
