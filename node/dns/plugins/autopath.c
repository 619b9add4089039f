/* autopath.c - the plugin `autopath`: walk a client's search path for it, in one round trip. */
#include "controllers/frame/meta.h"
#include "node/dns/plugin.h"
#include "node/dns/view.h"

struct autopath {
    const char **zones;
    const struct dns_block *cluster; /* with @kubernetes: its pods' paths come first */
    const char *search;              /* the resolv.conf's domains, each followed by a space */
};

/* The suffixes to try, the empty one last; NULL for an unknown client. */
static const char **search_path(const struct autopath *p, const struct dns_query *q)
{
    if (p->cluster == NULL) {
        return p->search[0] != '\0' ? str_split(q->arena, p->search, ' ') : NULL;
    }
    const char *zone = p->cluster->cluster_zone;
    struct objects pods = zone != NULL
                              ? dns_view_at(p->cluster->view, DNS_PODS, &q->call->client.ip)
                              : (struct objects){0};
    if (pods.n == 0) {
        return NULL;
    }
    return str_split(q->arena,
                     str_printf(q->arena, "%s.svc.%s svc.%s %s %s", meta_namespace(pods.items[0]),
                                zone, zone, zone, p->search),
                     ' ');
}

static struct dns_message *with_alias(const struct dns_query *q, const char *target,
                                      struct dns_message *reply)
{
    const struct dns_records found = reply->sections[DNS_ANSWER];
    if (found.n > 0) {
        struct dns_record alias = {
            .name = q->request.name, .type = DNS_CNAME, .ttl = found.items[0].ttl};
        reply->sections[DNS_ANSWER] = (struct dns_records){0};
        dns_add_pointer(q->arena, &reply->sections[DNS_ANSWER], alias, target);
        dns_add_all(q->arena, &reply->sections[DNS_ANSWER], &found);
    }
    return reply;
}

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    const struct autopath *p = link->state;
    struct dns_message *first = dns_next(link, q);
    bool wanted = first->code == DNS_NXDOMAIN && dns_name_match(q->name, p->zones) != NULL;
    const char **path = wanted ? search_path(p, q) : NULL;
    if (path == NULL || !dns_name_within(q->name, path[0]) || str_eq(q->name, path[0])) {
        return first;
    }
    int stem = (int)(strlen(q->name) - strlen(path[0]));
    for (size_t i = 1; path[i] != NULL; i++) {
        const char *name =
            dns_name_parse(q->arena, str_printf(q->arena, "%.*s%s", stem, q->name, path[i]));
        struct dns_query other = dns_query_for(q, name);
        struct dns_message *reply = name != NULL ? dns_next(link, &other) : first;
        if (reply->code == DNS_NOERROR) {
            return with_alias(q, name, reply);
        }
    }
    return first;
}

static void *setup(struct dns_setup *s, const struct directive *d)
{
    if (d->n_args == 0 || d->block != NULL) {
        dns_setup_refuse(s, d);
        return NULL;
    }
    const char *source = d->words[d->n_args];
    d->words[d->n_args] = NULL; /* the zones are the words before it */
    struct autopath p = {.zones = dns_setup_zones(s, d, d->words + 1),
                         .cluster = str_eq(source, "@kubernetes") ? s->block : NULL,
                         .search = ""};
    struct err_ctx ec = {{0}};
    const char *text = dns_setup_read(s, p.cluster != NULL ? "/etc/resolv.conf" : source, &ec);
    if (text == NULL && p.cluster == NULL) {
        dns_setup_fail(s, d, "%s", ec.text);
    }
    for (const char **line = NULL; (line = dns_take_line(s->arena, &text)) != NULL;) {
        if (str_in(line[0], STRINGS("search", "domain")) && line[1] != NULL) {
            p.search = str_printf(s->arena, "%s ",
                                  str_join(s->arena, dns_setup_zones(s, d, line + 1), " "));
        }
    }
    return arena_dup(s->arena, &p, sizeof(p));
}

const struct dns_plugin dns_autopath_plugin = {.name = "autopath", .setup = setup, .serve = serve};
