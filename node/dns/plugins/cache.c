/* cache.c - the plugin `cache`: replies in wire form, by question.
 *
 * Successes and denials have a table each, so a flood of unknown names pushes out no known one.
 * A full table drops a random entry. All records of a reply get the time for which it is kept.
 */
#include <stdlib.h>

#include "base/dict.h"
#include "base/mem.h"
#include "node/dns/plugin.h"

#define CAPACITY_DEFAULT 9984u
#define CAPACITY_MIN 1024u
#define ENTRY_BYTES_MEAN_MAX 1024u /* over: a table is full before its capacity */
#define TTL_MIN_DEFAULT_S 5u       /* also the TTL of a reply that has none */
#define STALE_DEFAULT_MS 3600000u

enum shelf_kind { SUCCESS, DENIAL, SHELVES };
static const char *const shelf_names[] = {"success", "denial", NULL};

struct entry {
    uint64_t stored_ms;
    uint32_t ttl_s;
    uint16_t key_bytes, wire_bytes;
    uint8_t bytes[]; /* the key, then the reply */
};

struct shelf {
    struct dict entries;
    size_t bytes;
    uint32_t capacity, ttl_min_s, ttl_max_s;
    const char **disabled;
    struct counter *hits;
    struct gauge *size;
};

struct cache {
    const char **zones;
    struct shelf shelves[SHELVES];
    uint32_t failure_ttl_s;
    uint64_t stale_ms;
    bool keeps_ttl;
    struct counter *requests, *misses;
};

static void register_metrics(struct cache *c, const struct dns_query *q)
{
    struct arena *a = q->arena;
    struct metrics *m = q->host->metrics;
    const char *server = str_printf(a, "server=\"dns://%s\"", q->call->listener);
    const char *zones =
        str_printf(a, "view=\"\",zones=%s", str_quote(a, str_join(a, c->zones, ",")));
    const char *labels = str_printf(a, "%s,%s", server, zones);
    c->requests =
        metrics_counter(m, "coredns_cache_requests_total", "Lookups in the cache.", labels);
    c->misses = metrics_counter(m, "coredns_cache_misses_total",
                                "Lookups that found nothing in the cache.", labels);
    for (size_t i = 0; i < SHELVES; i++) {
        labels = str_printf(a, "%s,type=\"%s\",%s", server, shelf_names[i], zones);
        c->shelves[i].hits =
            metrics_counter(m, "coredns_cache_hits_total", "Answers from the cache.", labels);
        c->shelves[i].size =
            metrics_gauge(m, "coredns_cache_entries", "Replies in the cache.", labels);
    }
}

static struct slice key_of(const struct dns_query *q)
{
    const struct dns_message *r = &q->request;
    const uint16_t head[] = {r->type, r->class,
                             (uint16_t)((r->flags & (DNS_CD | DNS_OPCODE)) | r->edns.dnssec)};
    struct slice name = slice_str(q->name);
    uint8_t *key = xarena_alloc(q->arena, sizeof(head) + name.len);
    memcpy(mempcpy(key, head, sizeof(head)), name.data, name.len);
    return slice_of(key, sizeof(head) + name.len);
}

static void set_ttl(struct dns_message *reply, uint32_t ttl_s)
{
    for (size_t section = 0; section < DNS_SECTIONS; section++) {
        DNS_EACH (record, &reply->sections[section]) {
            record->ttl = ttl_s;
        }
    }
}

/* The reply that is kept, and has expired less than `stale_ms` ago; or NULL. */
static struct dns_message *recall(struct cache *c, const struct dns_query *q, struct slice key,
                                  uint64_t stale_ms)
{
    for (struct shelf *shelf = c->shelves; shelf < c->shelves + SHELVES; shelf++) {
        const struct entry *e = dict_get(&shelf->entries, key);
        uint64_t age_ms = e != NULL ? clock_now_ms(q->host->clock) - e->stored_ms : 0;
        if (e == NULL || age_ms >= (uint64_t)e->ttl_s * 1000 + stale_ms) {
            continue;
        }
        struct dns_message *reply = xarena_alloc(q->arena, sizeof(*reply));
        const void *wire = arena_dup(q->arena, e->bytes + e->key_bytes, e->wire_bytes);
        ASSERT(dns_message_read(q->arena, slice_of(wire, e->wire_bytes), reply));
        uint32_t age_s = c->keeps_ttl ? 0 : (uint32_t)(age_ms / 1000);
        set_ttl(reply, age_s < e->ttl_s ? e->ttl_s - age_s : 0);
        bool wants_ad = q->request.edns.dnssec || (q->request.flags & DNS_AD) != 0;
        reply->flags &= (uint16_t) ~(DNS_RD | (wants_ad ? 0 : DNS_AD));
        reply->flags |= DNS_AA | (q->request.flags & DNS_RD);
        counter_add(shelf->hits, 1);
        return reply;
    }
    return NULL;
}

static void drop(struct shelf *shelf, struct slice key)
{
    struct entry *e = dict_remove(&shelf->entries, key);
    shelf->bytes -= e != NULL ? e->wire_bytes : 0;
    free(e);
    gauge_set(shelf->size, shelf->entries.n);
}

static void store(struct shelf *shelf, struct dns_host *host, struct slice key, struct slice wire,
                  uint32_t ttl_s)
{
    while (shelf->entries.n >= shelf->capacity ||
           shelf->bytes > (size_t)shelf->capacity * ENTRY_BYTES_MEAN_MAX) {
        drop(shelf, shelf->entries.entries[dns_random(host, shelf->entries.n)].key);
    }
    struct entry *e = xalloc(sizeof(*e) + key.len + wire.len);
    *e = (struct entry){clock_now_ms(host->clock), ttl_s, (uint16_t)key.len, (uint16_t)wire.len};
    memcpy(mempcpy(e->bytes, key.data, key.len), wire.data, wire.len);
    dict_put(&shelf->entries, slice_of(e->bytes, key.len), e);
    shelf->bytes += wire.len;
    gauge_set(shelf->size, shelf->entries.n);
}

static uint32_t least_ttl_s(const struct dns_message *reply)
{
    uint32_t least = UINT32_MAX;
    for (size_t section = 0; section < DNS_SECTIONS; section++) {
        DNS_EACH (record, &reply->sections[section]) {
            least = record->ttl < least ? record->ttl : least;
        }
    }
    return least == UINT32_MAX || (reply->flags & DNS_OPCODE) != 0 ? TTL_MIN_DEFAULT_S : least;
}

static void remember(struct cache *c, const struct dns_query *q, struct slice key,
                     struct dns_message *reply)
{
    bool has_soa = false;
    DNS_EACH (record, &reply->sections[DNS_AUTHORITY]) {
        has_soa = has_soa || record->type == DNS_SOA;
    }
    bool success = reply->code == DNS_NOERROR && reply->sections[DNS_ANSWER].n > 0;
    bool denial = has_soa && (reply->code == DNS_NOERROR || reply->code == DNS_NXDOMAIN);
    struct shelf *shelf = &c->shelves[success ? SUCCESS : DENIAL];
    uint32_t ttl_s = reply->code == DNS_SERVFAIL ? c->failure_ttl_s : 0;
    if (success || denial) {
        ttl_s = least_ttl_s(reply);
        ttl_s = ttl_s > shelf->ttl_min_s ? ttl_s : shelf->ttl_min_s;
        ttl_s = ttl_s < shelf->ttl_max_s ? ttl_s : shelf->ttl_max_s;
        set_ttl(reply, ttl_s);
    }
    /* A chain of aliases that was cut short is not the whole answer for the names in it. */
    if (ttl_s > 0 && (reply->flags & (DNS_TC | DNS_OPCODE)) == 0 &&
        q->call->n_lookups <= DNS_LOOKUPS_MAX && dns_name_match(q->name, shelf->disabled) == NULL) {
        drop(&c->shelves[SUCCESS], key);
        drop(&c->shelves[DENIAL], key);
        struct slice wire = dns_message_encode(q->arena, reply, DNS_MESSAGE_BYTES_MAX);
        store(shelf, q->host, key, wire, ttl_s);
    }
}

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    struct cache *c = link->state;
    if (dns_name_match(q->name, c->zones) == NULL) {
        return dns_next(link, q);
    }
    if (c->requests == NULL) {
        register_metrics(c, q);
    }
    struct slice key = key_of(q);
    struct dns_message *kept = recall(c, q, key, 0);
    struct dns_message *reply = kept != NULL ? kept : dns_next(link, q);
    if (q->call->needs_task) {
        return reply;
    }
    counter_add(c->requests, 1);
    if (kept == NULL && reply->code == DNS_SERVFAIL) {
        kept = recall(c, q, key, c->stale_ms);
    }
    if (kept != NULL) {
        return kept;
    }
    counter_add(c->misses, 1);
    remember(c, q, key, reply);
    return reply;
}

static void read_option(struct dns_setup *s, const struct directive *d, struct cache *c)
{
    if (directive_is(d, "success", 1, 3) || directive_is(d, "denial", 1, 3)) {
        struct shelf *shelf = &c->shelves[str_eq(d->words[0], "denial")];
        uint32_t capacity = dns_setup_number(s, d, 1, INT32_MAX, 0);
        shelf->capacity = capacity > CAPACITY_MIN ? capacity : CAPACITY_MIN;
        shelf->ttl_max_s = dns_setup_number(s, d, 2, INT32_MAX, shelf->ttl_max_s);
        shelf->ttl_min_s = dns_setup_number(s, d, 3, INT32_MAX, shelf->ttl_min_s);
    } else if (directive_is(d, "disable", 1, SIZE_MAX) && str_in(d->words[1], shelf_names)) {
        c->shelves[str_eq(d->words[1], "denial")].disabled = dns_setup_zones_or_all(s, d, 2);
    } else if (directive_is(d, "servfail", 1, 1)) {
        c->failure_ttl_s = (uint32_t)(dns_setup_duration_ms(s, d, 1, 0) / 1000);
    } else if (directive_is(d, "serve_stale", 0, 2)) {
        c->stale_ms = dns_setup_duration_ms(s, d, 1, STALE_DEFAULT_MS);
    } else if (directive_is(d, "keepttl", 0, 0)) {
        c->keeps_ttl = true;
    } else if (!directive_is(d, "prefetch", 1, 3)) { /* it changes no answer */
        dns_setup_refuse(s, d);
    }
}

static void *setup(struct dns_setup *s, const struct directive *d)
{
    static const uint32_t default_max_s[SHELVES] = {3600, 1800};
    bool has_ttl = d->n_args > 0 && str_to_int(d->words[1], &(int64_t){0});
    struct cache *c = xarena_calloc(s->arena, 1, sizeof(*c));
    c->zones = dns_setup_zones(s, d, d->words + 1 + has_ttl);
    c->failure_ttl_s = TTL_MIN_DEFAULT_S;
    for (size_t i = 0; i < SHELVES; i++) {
        c->shelves[i].capacity = CAPACITY_DEFAULT;
        c->shelves[i].ttl_min_s = TTL_MIN_DEFAULT_S;
        c->shelves[i].ttl_max_s =
            has_ttl ? dns_setup_number(s, d, 1, INT32_MAX, 0) : default_max_s[i];
    }
    DIRECTIVE_EACH (option, d) {
        read_option(s, option, c);
    }
    return c;
}

static void release(void *state)
{
    struct cache *c = state;
    for (size_t i = 0; i < SHELVES; i++) {
        dict_clear(&c->shelves[i].entries, free);
    }
}

const struct dns_plugin dns_cache_plugin = {
    .name = "cache", .setup = setup, .serve = serve, .release = release};
