/* config.h - a loaded Corefile, and the answers that it gives.
 *
 * What        The name server's core: bytes of a question in, bytes of the answer out.
 * Callers     the shell (server.c, udp.c, tcp.c), tests.
 * Thread      the loop's.
 * Lifetime    Counted, so that a waiting query can outlive a reload.
 */
#ifndef NODE_DNS_CONFIG_H
#define NODE_DNS_CONFIG_H

#include "node/dns/corefile.h"

/* A Corefile with more pairs of a zone and a listening address than this is refused. */
#define DNS_SITES_MAX 4096u
/* If a block receives the probe query of its plugin `loop` more often than this, it is forwarding
 * to itself. */
#define DNS_PROBES_SEEN_MAX 2u

struct task;

enum dns_http { DNS_HTTP_HEALTH, DNS_HTTP_READY, DNS_HTTP_METRICS, DNS_HTTP_KINDS };

struct dns_block {
    struct dns_block *next;
    const char **zones;
    struct dns_link *chain;
    struct val *addresses;            /* the arguments of `bind`, as a list of strings */
    const char *http[DNS_HTTP_KINDS]; /* where each HTTP endpoint listens: "host:port", or NULL */
    const struct dns_view *view;      /* the objects that the plugin `kubernetes` serves, or NULL */
    /* The primary zone of the plugin `kubernetes` if it has `pods verified`, which `autopath`
     * needs. Otherwise it is NULL. */
    const char *cluster_zone;
    const char *loop_probe; /* the random name that the plugin `loop` asks for, or NULL */
    unsigned n_probes_seen;
    uint16_t udp_bytes_max; /* the limit that the plugin `bufsize` sets, or 0 */
    bool logs_errors, takes_any_class;
};

/* One zone at one address. */
struct dns_site {
    struct dns_site *next;
    const char *zone;
    const char *listener;    /* "host:port" or ":port" */
    struct dns_peer address; /* an IP of length 0 stands for all of the host's addresses */
    struct dns_block *block;
    struct dns_site_metrics *metrics; /* made at the first query */
};

struct dns_config {
    struct arena *arena; /* owned; holds everything */
    struct dns_host *host;
    size_t n_refs;
    struct dns_block *blocks;
    struct dns_site *sites;
    uint64_t hash;      /* corefile_hash of the loaded file */
    uint64_t reload_ms; /* how often the file is checked for changes; 0: never */
    uint64_t lameduck_ms, startup_ms;
};

/* How a question arrived. */
struct dns_call {
    struct dns_config *config;
    struct arena *arena;
    const char *listener;
    struct dns_peer client;
    bool tcp;
    /* Most answers need no waiting, so a UDP question is first tried without a task. If that sets
     * `needs_task`, there is no answer, and the caller asks again from a task. */
    struct task *task;
    bool needs_task;
    bool overloaded; /* too many queries are waiting, so one that needs a task is refused */
    /* Private. */
    struct dns_site *site;
    const char *plugin;    /* the name of the plugin that was asked last */
    const char *tls_error; /* why the last exchange refused a certificate, or NULL */
    unsigned n_lookups;
    size_t question_bytes;
};

/* Load a Corefile. `port` is used for server blocks that name none. Returns the configuration with
 * one reference, or NULL after an error. */
struct dns_config *dns_config_load(struct dns_host *host, const char *path, const char *text,
                                   uint16_t port, struct err_ctx *ec);
struct dns_config *dns_config_ref(struct dns_config *config);
void dns_config_unref(struct dns_config **config);
/* Whether each `kubernetes` plugin has received its first lists from the API server. */
bool dns_config_is_ready(const struct dns_config *config);

/* Returns the answer to a question, in the call's arena. It is empty if no answer is to be sent. */
struct slice dns_answer(struct dns_call *call, struct slice question);

#endif
