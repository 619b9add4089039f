/* header.c - the plugin `header`: set and clear flags of queries and replies.
 *
 *     header { [query|response] set|clear aa|ra|rd... }
 */
#include "node/dns/plugin.h"

struct change {
    uint16_t touched, set;
};

struct header {
    struct change query, reply;
};

static uint16_t changed(struct change change, uint16_t flags)
{
    return (uint16_t)((flags & ~change.touched) | change.set);
}

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    const struct header *h = link->state;
    struct dns_query other = *q;
    other.request.flags = changed(h->query, q->request.flags);
    struct dns_message *reply = dns_next(link, &other);
    reply->flags = changed(h->reply, reply->flags);
    return reply;
}

static void read_line(struct dns_setup *s, const struct directive *d, struct header *h)
{
    const char *first = str_lower(s->arena, d->words[0]);
    struct change *change = str_eq(first, "query") ? &h->query : &h->reply;
    size_t i = str_in(first, STRINGS("query", "response")) ? 1 : 0;
    const char *action = i < d->n_args ? str_lower(s->arena, d->words[i]) : "";
    if (!str_in(action, STRINGS("set", "clear"))) {
        dns_setup_refuse(s, d);
    }
    for (i++; i <= d->n_args; i++) {
        const char *word = str_lower(s->arena, d->words[i]);
        uint16_t flag = str_eq(word, "aa")   ? DNS_AA
                        : str_eq(word, "ra") ? DNS_RA
                        : str_eq(word, "rd") ? DNS_RD
                                             : 0;
        if (flag == 0) {
            dns_setup_fail(s, d, "\"%s\" is not aa, ra or rd", word);
        }
        change->touched |= flag;
        change->set = (uint16_t)(str_eq(action, "set") ? change->set | flag : change->set & ~flag);
    }
}

static void *setup(struct dns_setup *s, const struct directive *d)
{
    struct header *h = xarena_calloc(s->arena, 1, sizeof(*h));
    if (d->n_args > 0 || d->block == NULL) {
        dns_setup_refuse(s, d);
    }
    DIRECTIVE_EACH (line, d) {
        read_line(s, line, h);
    }
    return h;
}

const struct dns_plugin dns_header_plugin = {.name = "header", .setup = setup, .serve = serve};
