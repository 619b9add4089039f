/* file.c - the plugin `file`: an unsigned zone with wildcards and delegations (RFC 1034, 4.3.2). */
#include "node/dns/plugin.h"
#include "node/dns/zone_text.h"

struct zone_file {
    const char **zones, **fallthrough;
    struct dict names; /* to struct dns_records, which are empty for names in between */
};

/* Copy the records of one type from the name `from`, under the name `as`. Returns how many. */
static size_t copy(const struct zone_file *f, struct arena *a, const char *from, const char *as,
                   uint16_t type, struct dns_records *to)
{
    const struct dns_records *records = dict_get(&f->names, slice_str(from));
    size_t n_before = to->n;
    for (size_t i = 0; records != NULL && i < records->n; i++) {
        struct dns_record record = records->items[i];
        record.name = as;
        if (record.type == type) {
            dns_add(a, to, record);
        }
    }
    return to->n - n_before;
}

static void add_glue(const struct zone_file *f, struct arena *a, struct dns_message *reply,
                     enum dns_section section)
{
    DNS_EACH (record, &reply->sections[section]) {
        if (record->type == DNS_NS || record->type == DNS_MX || record->type == DNS_SRV) {
            const char *target = dns_target(a, record);
            copy(f, a, target, target, DNS_A, &reply->sections[DNS_ADDITIONAL]);
            copy(f, a, target, target, DNS_AAAA, &reply->sections[DNS_ADDITIONAL]);
        }
    }
}

/* The name itself, or the wildcard that stands for it, or NULL. */
static const char *source_of(const struct zone_file *f, struct arena *a, const char *name)
{
    const char *closest = name;
    while (dict_get(&f->names, slice_str(closest)) == NULL) {
        closest = dns_name_parent(closest);
    }
    const char *source =
        closest == name ? name : str_printf(a, "*.%s", closest + (closest[0] == '.'));
    return dict_get(&f->names, slice_str(source)) != NULL ? source : NULL;
}

static struct dns_message *answer(const struct zone_file *f, const struct dns_query *q,
                                  const char *zone)
{
    struct arena *a = q->arena;
    struct dns_message *reply = dns_reply(q, DNS_NOERROR, 0);
    struct dns_records *answers = &reply->sections[DNS_ANSWER];
    struct dns_records *authority = &reply->sections[DNS_AUTHORITY];
    for (const char *name = q->name; !str_eq(name, zone); name = dns_name_parent(name)) {
        if (copy(f, a, name, name, DNS_NS, authority) > 0) {
            add_glue(f, a, reply, DNS_AUTHORITY);
            return reply;
        }
    }
    reply->flags |= DNS_AA;
    const char *source = source_of(f, a, q->name);
    if (source == NULL) {
        reply->code = DNS_NXDOMAIN;
    } else if (copy(f, a, source, q->name, q->request.type, answers) == 0 &&
               copy(f, a, source, q->name, DNS_CNAME, answers) > 0) {
        bool dangles = dns_lookup(q, dns_target(a, answers->items), reply)->code == DNS_NXDOMAIN;
        reply->code = dangles ? DNS_NXDOMAIN : DNS_NOERROR;
    }
    if (answers->n == 0 || q->request.type != DNS_NS) {
        copy(f, a, zone, zone, answers->n == 0 ? DNS_SOA : DNS_NS, authority);
    }
    add_glue(f, a, reply, DNS_ANSWER);
    return reply;
}

/* Of several files, the one with the longest zone answers. */
static bool has_closer_file(const struct dns_link *link, const char *name, const char *zone)
{
    for (link = link->next; link != NULL && link->plugin == &dns_file_plugin; link = link->next) {
        const char *other = dns_name_match(name, ((const struct zone_file *)link->state)->zones);
        if (other != NULL && strlen(other) > strlen(zone)) {
            return true;
        }
    }
    return false;
}

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    const struct zone_file *f = link->state;
    const char *zone = dns_name_match(q->name, f->zones);
    if (zone == NULL || has_closer_file(link, q->name, zone)) {
        return link->next != NULL ? dns_next(link, q) : dns_reply(q, DNS_REFUSED, 0);
    }
    struct dns_message *reply = answer(f, q, zone);
    bool passes = reply->code == DNS_NXDOMAIN && dns_name_match(q->name, f->fallthrough) != NULL;
    return passes ? dns_next(link, q) : reply;
}

static const char *load_zone(struct arena *a, struct zone_file *f, const char *text,
                             const char *zone)
{
    struct dns_records all = {0};
    const char *error = dns_zone_parse(a, text, zone, &all);
    DNS_EACH (record, &all) {
        dns_add(a, dns_records_at(&f->names, record->name), *record);
        for (const char *name = record->name; name != NULL; name = dns_name_parent(name)) {
            dns_records_at(&f->names, name);
        }
    }
    if (error == NULL && copy(f, a, zone, zone, DNS_SOA, &all) == 0) {
        return str_printf(a, "no SOA record for %s", zone);
    }
    return error;
}

static void *setup(struct dns_setup *s, const struct directive *d)
{
    struct err_ctx ec = {"a path is missing"};
    const char *text = d->n_args > 0 ? dns_setup_read(s, d->words[1], &ec) : NULL;
    if (text == NULL) {
        dns_setup_fail(s, d, "%s", ec.text);
        return NULL;
    }
    struct zone_file f = {.zones = dns_setup_zones(s, d, d->words + 2), .names.arena = s->arena};
    for (const char **zone = f.zones; *zone != NULL && s->error == NULL; zone++) {
        bool repeated = str_in(*zone, zone + 1); /* with another port */
        const char *error = repeated ? NULL : load_zone(s->arena, &f, text, *zone);
        if (error != NULL) {
            dns_setup_fail(s, d, "%s: %s", d->words[1], error);
        }
    }
    DIRECTIVE_EACH (option, d) {
        if (directive_is(option, "fallthrough", 0, SIZE_MAX)) {
            f.fallthrough = dns_setup_zones_or_all(s, option, 1);
        } else if (!directive_is(option, "reload", 1, 1)) {
            dns_setup_refuse(s, option);
        }
    }
    return arena_dup(s->arena, &f, sizeof(f));
}

const struct dns_plugin dns_file_plugin = {.name = "file", .setup = setup, .serve = serve};
