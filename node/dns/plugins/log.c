/* log.c - the plugin `log`: a line with fixed fields for each query. */
#include "node/dns/plugin.h"

static const char *const classes[] = {"success", "denial", "error", "all", NULL};

struct query_log {
    const char **zones;
    const struct directive *directive; /* its block lists the classes; without one, all count */
};

static bool is_wanted(const struct query_log *log, const struct dns_message *reply)
{
    bool failed = reply->code != DNS_NOERROR && reply->code != DNS_NXDOMAIN;
    bool denied = reply->code == DNS_NXDOMAIN || reply->sections[DNS_ANSWER].n == 0;
    DIRECTIVE_EACH (option, log->directive) {
        if (str_in("all", option->words) || str_in(classes[failed ? 2 : denied], option->words)) {
            return true;
        }
    }
    return log->directive->block == NULL;
}

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    const struct query_log *log = link->state;
    uint64_t start_ns = clock_now_ns(q->host->clock);
    struct dns_message *reply = dns_next(link, q);
    if (q->host->log != NULL && !q->call->needs_task &&
        dns_name_match(q->name, log->zones) != NULL && is_wanted(log, reply)) {
        const struct log_field fields[] = {
            F_STR("client", dns_peer_text(q->arena, &q->call->client)),
            F_STR("type", dns_word_of(DNS_TYPE_WORDS, q->request.type)),
            F_STR("name", q->name),
            F_STR("proto", q->call->tcp ? "tcp" : "udp"),
            F_STR("rcode", dns_word_of(DNS_CODE_WORDS, reply->code)),
            F_NS("took", clock_now_ns(q->host->clock) - start_ns),
        };
        /* Not sampled: a log of queries is expected to be complete. */
        log_write(q->host->log, LOG_INFO, __FILE__, __LINE__, "query", fields, ARRAY_LEN(fields));
    }
    return reply;
}

static void *setup(struct dns_setup *s, const struct directive *d)
{
    if (strchr(d->words[d->n_args], '{') != NULL) {
        log_warn(s->host->log, "the format of `log` is ignored",
                 F_STR("format", d->words[d->n_args]));
        d->words[d->n_args] = NULL;
    }
    DIRECTIVE_EACH (option, d) {
        for (size_t i = 0; i <= option->n_args; i++) {
            if (!str_in(option->words[i], i == 0 ? STRINGS("class") : classes)) {
                dns_setup_refuse(s, option);
            }
        }
    }
    struct query_log log = {dns_setup_zones(s, d, d->words + 1), d};
    return arena_dup(s->arena, &log, sizeof(log));
}

const struct dns_plugin dns_log_plugin = {.name = "log", .setup = setup, .serve = serve};
