/* answer.c - check a question, find its block, and finish the reply. */
#include "base/hash.h"
#include "node/dns/plugin.h"

#define UDP_PAYLOAD_BYTES_MAX 65507u

/* NSID, expire, cookie, keepalive and padding go back as they came, as with CoreDNS. */
#define ECHOED_OPTIONS (1u << 3 | 1u << 9 | 1u << 10 | 1u << 11 | 1u << 12)

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    if (link == NULL) {
        return dns_failure(q, "no next plugin found");
    }
    q->call->plugin = link->plugin->name;
    return link->plugin->serve(link, q);
}

static struct dns_site *find_site(const struct dns_query *q)
{
    struct dns_site *best = NULL;
    for (struct dns_site *site = q->call->config->sites; site != NULL; site = site->next) {
        if (str_eq(site->listener, q->call->listener) && dns_name_within(q->name, site->zone) &&
            (best == NULL || strlen(site->zone) > strlen(best->zone))) {
            best = site;
        }
    }
    return best;
}

static struct dns_message *route(struct dns_query *q)
{
    struct dns_site *site = q->call->site = find_site(q);
    if (site == NULL || (q->request.class != DNS_CLASS_IN && !site->block->takes_any_class) ||
        q->request.type == DNS_AXFR || q->request.type == DNS_IXFR) {
        return dns_reply(q, DNS_REFUSED, 0);
    }
    uint16_t most = site->block->udp_bytes_max;
    if (most != 0 && q->request.edns.udp_bytes > most) {
        q->request.edns.udp_bytes = most;
    }
    return serve(site->block->chain, q);
}

static struct dns_edns echo_edns(struct arena *a, struct dns_edns edns)
{
    struct slice asked = edns.options;
    uint8_t *kept = asked.len > 0 ? xarena_alloc(a, asked.len) : NULL;
    edns.options = slice_of(kept, 0);
    for (size_t at = 0, len = 0; at < asked.len; at += len) {
        unsigned option = dns_get16(asked.data + at);
        len = 4u + dns_get16(asked.data + at + 2);
        if (option < 32 && (ECHOED_OPTIONS >> option & 1) != 0) {
            memcpy(kept + edns.options.len, asked.data + at, len);
            edns.options.len += len;
        }
    }
    return edns;
}

static struct slice encode(const struct dns_query *q, const struct dns_message *reply)
{
    size_t limit =
        q->request.edns.udp_bytes > DNS_UDP_BYTES ? q->request.edns.udp_bytes : DNS_UDP_BYTES;
    limit = limit < UDP_PAYLOAD_BYTES_MAX ? limit : UDP_PAYLOAD_BYTES_MAX;
    return dns_message_encode(q->arena, reply, q->call->tcp ? DNS_MESSAGE_BYTES_MAX : limit);
}

/* Returns the code that refuses the question, or DNS_NOERROR. */
static uint16_t read_question(struct dns_query *q, struct slice wire)
{
    unsigned opcode = dns_get16(wire.data + 2) & DNS_OPCODE;
    if (opcode != 0 && opcode != DNS_NOTIFY) {
        return DNS_NOTIMP;
    }
    bool modest = dns_get16(wire.data + 4) == 1 && dns_get16(wire.data + 6) <= 1 &&
                  dns_get16(wire.data + 8) <= 1 && dns_get16(wire.data + 10) <= 2;
    if (!modest || !dns_message_read(q->arena, wire, &q->request)) {
        return DNS_FORMERR;
    }
    return q->request.edns.version != 0 ? DNS_BADVERS : DNS_NOERROR;
}

struct slice dns_answer(struct dns_call *call, struct slice question)
{
    if (question.len < DNS_HEADER_BYTES || (dns_get16(question.data + 2) & DNS_QR) != 0) {
        return (struct slice){0};
    }
    struct dns_query q = {.call = call, .arena = call->arena, .host = call->config->host};
    uint16_t code = read_question(&q, question);
    if (code != DNS_NOERROR) {
        uint16_t flags = dns_get16(question.data + 2) & (DNS_OPCODE | DNS_RD | DNS_CD);
        return encode(&q, &(struct dns_message){.id = dns_get16(question.data),
                                                .flags = DNS_QR | flags,
                                                .code = code,
                                                .edns.present = code == DNS_BADVERS});
    }
    uint64_t start_ns = clock_now_ns(q.host->clock);
    call->needs_task = false;
    call->n_lookups = 0;
    call->plugin = "";
    call->question_bytes = question.len;
    q.name = str_lower(q.arena, q.request.name);
    struct dns_message *reply = route(&q);
    if (call->needs_task) {
        return (struct slice){0};
    }
    reply->id = q.request.id;
    reply->name = q.request.name;
    reply->type = q.request.type;
    reply->class = q.request.class;
    reply->edns = echo_edns(q.arena, q.request.edns);
    struct slice answer = encode(&q, reply);
    if (call->site != NULL &&
        (call->site->block->http[DNS_HTTP_METRICS] != NULL || q.host->custom != NULL)) {
        dns_count(&q, reply->code, answer.len, clock_now_ns(q.host->clock) - start_ns);
    }
    return answer;
}

struct dns_message *dns_reply(const struct dns_query *q, uint16_t code, uint16_t flags)
{
    uint16_t asked = q->request.flags;
    asked &= (asked & DNS_OPCODE) != 0 ? DNS_OPCODE : DNS_RD | DNS_CD;
    struct dns_message *reply = xarena_alloc(q->arena, sizeof(*reply));
    *reply = (struct dns_message){
        .flags = DNS_QR | asked | flags, .code = code, .name = q->request.name};
    return reply;
}

struct dns_message *dns_failure(const struct dns_query *q, const char *reason)
{
    if (q->call->site->block->logs_errors && !q->call->needs_task) {
        log_error(q->host->log, "cannot answer", F_STR("name", q->name),
                  F_STR("type", dns_word_of(DNS_TYPE_WORDS, q->request.type)),
                  F_STR("error", reason));
    }
    return dns_reply(q, DNS_SERVFAIL, 0);
}

struct dns_message *dns_next(const struct dns_link *link, const struct dns_query *q)
{
    return serve(link->next, q);
}

struct dns_query dns_query_for(const struct dns_query *q, const char *name)
{
    struct dns_query other = *q;
    other.name = other.request.name = name;
    return other;
}

struct dns_message *dns_lookup(const struct dns_query *q, const char *target,
                               struct dns_message *reply)
{
    struct dns_call before = *q->call;
    struct dns_query other = dns_query_for(q, target);
    bool too_many = ++q->call->n_lookups > DNS_LOOKUPS_MAX;
    struct dns_message *found = too_many ? dns_reply(q, DNS_SERVFAIL, 0) : route(&other);
    q->call->site = before.site;
    q->call->plugin = before.plugin;
    dns_add_all(q->arena, &reply->sections[DNS_ANSWER], &found->sections[DNS_ANSWER]);
    reply->flags |= found->flags & DNS_TC;
    return found;
}

size_t dns_random(struct dns_host *host, size_t n)
{
    host->random++;
    return hash64(&host->random, sizeof(host->random)) % n;
}

const char *dns_peer_text(struct arena *a, const struct dns_peer *peer)
{
    const char *host = peer->ip.len > 0 ? ip_text(a, &peer->ip) : "";
    return str_printf(a, peer->ip.len == 16 ? "[%s]:%u" : "%s:%u", host, peer->port);
}
