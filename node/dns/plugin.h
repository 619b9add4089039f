/* plugin.h - what the directives of a server block are made of.
 *
 * What        A block is a chain of plugins in CoreDNS's fixed order. Each answers a query, or
 *             asks the next one and may change that reply.
 * Callers     config.c, answer.c and plugins/.
 * Thread      the loop's.
 * Invariants  While call->needs_task is set, the reply will be dropped: count and log nothing.
 *             Objects of a view are not used after dns_next or dns_lookup, which may suspend.
 */
#ifndef NODE_DNS_PLUGIN_H
#define NODE_DNS_PLUGIN_H

#include "api/kube/object/regex.h"
#include "node/dns/config.h"

/* The most aliases (CNAMEs) that are followed for one question. A longer chain ends there. */
#define DNS_LOOKUPS_MAX 8u
/* A server block with more plugins than this is an error, because each plugin in the chain takes
 * stack space. */
#define DNS_LINKS_MAX 1000u

struct dns_query {
    struct dns_call *call;
    struct arena *arena;
    struct dns_host *host;
    struct dns_message request;
    const char *name; /* the name in the request, in lower case */
};

struct dns_setup {
    struct arena *arena;
    struct dns_host *host;
    struct dns_config *config;
    struct dns_block *block;
    const char *root; /* the directory for relative paths; may be NULL */
    size_t n_sites, n_links;
    const char *error; /* the first error, or NULL */
};

struct dns_link {
    const struct dns_plugin *plugin;
    void *state;
    struct dns_link *next;
};

struct dns_plugin {
    const char *name;
    /* Returns the state of one directive. It may be incomplete after dns_setup_fail. */
    void *(*setup)(struct dns_setup *s, const struct directive *d);
    /* Answers a query, and never returns NULL. The pointer is NULL for a directive that only
     * changes settings. */
    struct dns_message *(*serve)(const struct dns_link *link, const struct dns_query *q);
    void (*release)(void *state); /* may be NULL */
};

extern const struct dns_plugin dns_root_plugin, dns_bind_plugin, dns_bufsize_plugin,
    dns_reload_plugin, dns_health_plugin, dns_ready_plugin, dns_prometheus_plugin,
    dns_errors_plugin, dns_log_plugin, dns_loadbalance_plugin, dns_cache_plugin, dns_rewrite_plugin,
    dns_autopath_plugin, dns_template_plugin, dns_hosts_plugin, dns_kubernetes_plugin,
    dns_file_plugin, dns_loop_plugin, dns_forward_plugin, dns_chaos_plugin, dns_header_plugin,
    dns_k8s_external_plugin, dns_node_names_plugin;

/* --- answer.c --- */

/* A reply without records. `flags` is 0 or DNS_AA. */
struct dns_message *dns_reply(const struct dns_query *q, uint16_t code, uint16_t flags);
/* SERVFAIL, which the plugin `errors` logs with its reason. */
struct dns_message *dns_failure(const struct dns_query *q, const char *reason);
/* Pass the query to the plugins after `link` in the chain, and return their reply. */
struct dns_message *dns_next(const struct dns_link *link, const struct dns_query *q);
/* Returns a copy of the query that asks for `name`, which has to be valid and in lower case. */
struct dns_query dns_query_for(const struct dns_query *q, const char *name);
/* Ask the whole server for an alias's target, and append what it answers. Returns that reply. */
struct dns_message *dns_lookup(const struct dns_query *q, const char *target,
                               struct dns_message *reply);
/* A number below `n`, for spreading load. It is not secret. */
size_t dns_random(struct dns_host *host, size_t n);
/* Format the peer as "host:port". */
const char *dns_peer_text(struct arena *a, const struct dns_peer *peer);

/* --- site_metrics.c --- */

/* Count an answered query. */
void dns_count(const struct dns_query *q, uint16_t code, size_t reply_bytes, uint64_t duration_ns);

/* --- setup.c; after a failure these return a harmless value --- */

void dns_setup_fail(struct dns_setup *s, const struct directive *d, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
/* Fail for an option that is unknown or has the wrong number of arguments. */
void dns_setup_refuse(struct dns_setup *s, const struct directive *d);
/* Whether the directive has this name and from `min` to `max` arguments. */
bool directive_is(const struct directive *d, const char *name, size_t min, size_t max);
/* Word `i` as a number or a duration, or the fallback when there are fewer words. */
uint32_t dns_setup_number(struct dns_setup *s, const struct directive *d, size_t i, uint32_t max,
                          uint32_t fallback);
uint64_t dns_setup_duration_ms(struct dns_setup *s, const struct directive *d, size_t i,
                               uint64_t fallback_ms);
/* Parse word `i` of the directive as a record type, a class or a response code. */
uint16_t dns_setup_word(struct dns_setup *s, const struct directive *d, size_t i,
                        enum dns_words words);
/* Returns the zones that `words` name, where a CIDR stands for its reverse zones. Without words it
 * returns the zones of the server block. */
const char **dns_setup_zones(struct dns_setup *s, const struct directive *d,
                             const char *const *words);
/* Returns the zones that the directive names from word `i` on, or the root zone if it names
 * none. */
const char **dns_setup_zones_or_all(struct dns_setup *s, const struct directive *d, size_t i);
/* A search with a regular expression that takes more steps than this counts as no match. */
#define DNS_PATTERN_STEPS_MAX 100000
/* A regular expression with groups; NULL after dns_setup_fail. */
const struct kube_regex *dns_setup_pattern(struct dns_setup *s, const struct directive *d,
                                           const char *text);
/* A path of the Corefile, below its `root` if it is relative. */
const char *dns_setup_path(const struct dns_setup *s, const char *path);
/* The text of a file that is watched for changes, or NULL. */
const char *dns_setup_read(struct dns_setup *s, const char *path, struct err_ctx *ec);
/* The words of the next line of a hosts file or a resolv.conf; NULL at its end. */
const char **dns_take_line(struct arena *a, const char **text);

#endif
