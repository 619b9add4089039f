/* chaos.c - the plugin `chaos`: facts about the server, as TXT records of the class CH.
 *
 *     chaos [VERSION [AUTHOR...]]
 */
#include "node/dns/plugin.h"

#define CLASS_CHAOS 3u

struct chaos {
    const char *version;
    const char *const *authors;
};

static struct dns_message *answer(const struct dns_query *q, const char *const *texts)
{
    struct dns_message *reply = dns_reply(q, DNS_NOERROR, 0);
    for (; *texts != NULL; texts++) {
        size_t len = strnlen(*texts, UINT8_MAX);
        uint8_t *data = xarena_alloc(q->arena, 1 + len);
        data[0] = (uint8_t)len;
        memcpy(data + 1, *texts, len);
        dns_add(
            q->arena, &reply->sections[DNS_ANSWER],
            (struct dns_record){q->request.name, DNS_TXT, CLASS_CHAOS, 0, slice_of(data, 1 + len)});
    }
    return reply;
}

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    const struct chaos *c = link->state;
    if (q->request.class != CLASS_CHAOS || q->request.type != DNS_TXT) {
        return dns_next(link, q);
    }
    if (str_in(q->name, STRINGS("version.bind.", "version.server."))) {
        return answer(q, STRINGS(c->version));
    }
    if (str_in(q->name, STRINGS("hostname.bind.", "id.server."))) {
        return answer(q, STRINGS(q->host->name));
    }
    return str_eq(q->name, "authors.bind.") ? answer(q, c->authors) : dns_next(link, q);
}

static void *setup(struct dns_setup *s, const struct directive *d)
{
    struct chaos *c = xarena_alloc(s->arena, sizeof(*c));
    *c = d->n_args > 0 ? (struct chaos){d->words[1], d->words + 2}
                       : (struct chaos){"Pintle", d->words + 1};
    for (size_t i = 1; i <= d->n_args; i++) {
        if (strlen(d->words[i]) > UINT8_MAX) {
            dns_setup_fail(s, d, "a text is longer than %u bytes", (unsigned)UINT8_MAX);
        }
    }
    if (d->block != NULL) {
        dns_setup_refuse(s, d);
    }
    s->block->takes_any_class = true;
    return c;
}

const struct dns_plugin dns_chaos_plugin = {.name = "chaos", .setup = setup, .serve = serve};
