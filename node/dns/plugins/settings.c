/* settings.c - the directives that set something up and see no query. */
#include "api/kube/object/words.h"
#include "controllers/client/interfaces.h"
#include "node/dns/plugin.h"

#define RELOAD_DEFAULT_MS 30000u
#define RELOAD_MIN_MS 2000u
#define BUFSIZE_DEFAULT 1232u
#define BUFSIZE_MAX 4096u

/* Check the number of arguments, and that the block has no option but `option`, which may be "".
 * Returns that option, or NULL. */
static const struct directive *check(struct dns_setup *s, const struct directive *d, size_t min,
                                     size_t max, const char *option)
{
    const struct directive *found = NULL;
    if (d->n_args < min || d->n_args > max) {
        dns_setup_refuse(s, d);
    }
    DIRECTIVE_EACH (line, d) {
        if (!str_eq(line->words[0], option)) {
            dns_setup_refuse(s, line);
        }
        found = line;
    }
    return found;
}

static void *setup_root(struct dns_setup *s, const struct directive *d)
{
    check(s, d, 1, 1, "");
    s->root = d->words[1];
    return NULL;
}

static struct val *addresses_of(struct dns_setup *s, const struct directive *d)
{
    struct val *all = val_new_list(s->arena);
    for (size_t i = 1; d != NULL && i <= d->n_args && s->error == NULL; i++) {
        struct ip ip;
        if (ip_parse(slice_str(d->words[i]), &ip)) {
            words_add(s->arena, all, ip_text(s->arena, &ip));
            continue;
        }
        const struct val *found = interface_addresses(s->arena, d->words[i]);
        if (found == NULL) {
            dns_setup_fail(s, d, INTERFACES_UNKNOWN);
        } else if (found->len == 0) {
            dns_setup_fail(s, d, "\"%s\" is no IP address and no interface with one", d->words[i]);
        }
        VAL_EACH (address, found) {
            val_push(all, val_clone(s->arena, address));
        }
    }
    return all;
}

static void *setup_bind(struct dns_setup *s, const struct directive *d)
{
    const struct directive *except = check(s, d, 1, DNS_SITES_MAX, "except");
    const struct val *excepted = addresses_of(s, except);
    VAL_EACH (address, addresses_of(s, d)) {
        if (!val_contains(excepted, address->string) &&
            !val_contains(s->block->addresses, address->string)) {
            val_push(s->block->addresses, val_clone(s->arena, address));
        }
    }
    if (s->block->addresses->len == 0 || except != d->block) {
        dns_setup_fail(s, d, "use one `except` at most, and leave an address");
    }
    return NULL;
}

static void *setup_bufsize(struct dns_setup *s, const struct directive *d)
{
    check(s, d, 0, 1, "");
    s->block->udp_bytes_max = (uint16_t)dns_setup_number(s, d, 1, BUFSIZE_MAX, BUFSIZE_DEFAULT);
    if (s->block->udp_bytes_max < DNS_UDP_BYTES) {
        dns_setup_fail(s, d, "the least size is %u", DNS_UDP_BYTES);
    }
    return NULL;
}

/* The second argument is a jitter. A reload drops no query, so servers need not take turns. */
static void *setup_reload(struct dns_setup *s, const struct directive *d)
{
    check(s, d, 0, 2, "");
    s->config->reload_ms = dns_setup_duration_ms(s, d, 1, RELOAD_DEFAULT_MS);
    if (s->config->reload_ms < RELOAD_MIN_MS) {
        dns_setup_fail(s, d, "the least interval is 2s");
    }
    return NULL;
}

static void *setup_health(struct dns_setup *s, const struct directive *d)
{
    const struct directive *lameduck = check(s, d, 0, 1, "lameduck");
    s->block->http[DNS_HTTP_HEALTH] = d->n_args > 0 ? d->words[1] : ":8080";
    if (lameduck != NULL) {
        s->config->lameduck_ms = dns_setup_duration_ms(s, lameduck, 1, 0);
    }
    return NULL;
}

static void *setup_ready(struct dns_setup *s, const struct directive *d)
{
    check(s, d, 0, 1, "monitor");
    s->block->http[DNS_HTTP_READY] = d->n_args > 0 ? d->words[1] : ":8181";
    return NULL;
}

static void *setup_prometheus(struct dns_setup *s, const struct directive *d)
{
    check(s, d, 0, 1, "");
    s->block->http[DNS_HTTP_METRICS] = d->n_args > 0 ? d->words[1] : "127.0.0.1:9153";
    return NULL;
}

/* The log samples repeated lines by itself, which is what `consolidate` is for. */
static void *setup_errors(struct dns_setup *s, const struct directive *d)
{
    check(s, d, 0, 1, "consolidate");
    s->block->logs_errors = true;
    return NULL;
}

const struct dns_plugin dns_root_plugin = {.name = "root", .setup = setup_root};
const struct dns_plugin dns_bind_plugin = {.name = "bind", .setup = setup_bind};
const struct dns_plugin dns_bufsize_plugin = {.name = "bufsize", .setup = setup_bufsize};
const struct dns_plugin dns_reload_plugin = {.name = "reload", .setup = setup_reload};
const struct dns_plugin dns_health_plugin = {.name = "health", .setup = setup_health};
const struct dns_plugin dns_ready_plugin = {.name = "ready", .setup = setup_ready};
const struct dns_plugin dns_prometheus_plugin = {.name = "prometheus", .setup = setup_prometheus};
const struct dns_plugin dns_errors_plugin = {.name = "errors", .setup = setup_errors};
