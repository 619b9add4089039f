/* hosts.c - the plugin `hosts`: addresses from a hosts file and from lines of its block. */
#include "base/dict.h"
#include "node/dns/plugin.h"

#define TTL_DEFAULT_S 3600u

struct hosts {
    const char **zones, **fallthrough;
    struct dict names; /* to struct dns_records; reverse names too */
    uint32_t ttl;
    bool no_reverse;
};

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    const struct hosts *h = link->state;
    bool is_reverse = q->request.type == DNS_PTR;
    const struct dns_records *records =
        is_reverse && h->no_reverse ? NULL : dict_get(&h->names, slice_str(q->name));
    if (records == NULL) {
        bool passes = is_reverse || dns_name_match(q->name, h->zones) == NULL ||
                      dns_name_match(q->name, h->fallthrough) != NULL;
        return passes ? dns_next(link, q)
                      : dns_reply(q, DNS_SERVFAIL, 0); /* NXDOMAIN needs an SOA */
    }
    struct dns_message *reply = dns_reply(q, DNS_NOERROR, DNS_AA);
    DNS_EACH (r, records) {
        if (r->type == q->request.type) {
            dns_add(q->arena, &reply->sections[DNS_ANSWER],
                    (struct dns_record){q->name, r->type, r->class, h->ttl, r->data});
        }
    }
    return reply;
}

/* False when the line does not begin with an address. */
static bool add_line(struct arena *a, struct hosts *h, const char *const *words)
{
    struct ip ip;
    if (!ip_parse(slice_of(words[0], strcspn(words[0], "%")), &ip)) {
        return false;
    }
    const char *reverse = dns_name_of_address(a, &ip, ip.len * 8u);
    for (size_t i = 1; words[i] != NULL; i++) {
        const char *name = dns_name_parse(a, words[i]);
        if (name != NULL && dns_name_match(name, h->zones) != NULL) {
            dns_add(a, dns_records_at(&h->names, name), dns_address_record(a, name, 0, &ip));
            dns_add_pointer(a, dns_records_at(&h->names, reverse),
                            (struct dns_record){.type = DNS_PTR}, name);
        }
    }
    return true;
}

static void *setup(struct dns_setup *s, const struct directive *d)
{
    struct hosts h = {.zones = dns_setup_zones(s, d, d->words + 1 + (d->n_args > 0)),
                      .names.arena = s->arena,
                      .ttl = TTL_DEFAULT_S};
    struct err_ctx ec = {{0}};
    const char *text = dns_setup_read(s, d->n_args > 0 ? d->words[1] : "/etc/hosts", &ec);
    if (text == NULL) {
        log_warn(s->host->log, "a hosts file is missing", F_STR("error", ec.text));
    }
    for (const char **line = NULL; (line = dns_take_line(s->arena, &text)) != NULL;) {
        (void)add_line(s->arena, &h, line); /* resolvers skip a bad line too */
    }
    DIRECTIVE_EACH (option, d) {
        if (directive_is(option, "fallthrough", 0, SIZE_MAX)) {
            h.fallthrough = dns_setup_zones_or_all(s, option, 1);
        } else if (directive_is(option, "ttl", 1, 1)) {
            h.ttl = dns_setup_number(s, option, 1, UINT16_MAX, 0);
        } else if (directive_is(option, "no_reverse", 0, 0)) {
            h.no_reverse = true;
        } else if (!directive_is(option, "reload", 1, 1) &&
                   !add_line(s->arena, &h, option->words)) {
            dns_setup_refuse(s, option);
        }
    }
    return arena_dup(s->arena, &h, sizeof(h));
}

const struct dns_plugin dns_hosts_plugin = {.name = "hosts", .setup = setup, .serve = serve};
