/* name_files.h - resolv.conf and the hosts file, read by the rules of Go's resolver.
 *
 * What        Decides which names a lookup asks for, in which order, and of which servers. Resolver
 *             libraries differ in this from each other and from etcd, so it is not left to c-ares.
 *             See api/README.md, "Names".
 * Callers     api/srv.
 * Thread      any. Only resolv_conf_load touches the system.
 * Source      resolv.conf(5), hosts(5) and the package net of Go.
 */
#ifndef API_SRV_NAME_FILES_H
#define API_SRV_NAME_FILES_H

#include "base/slice.h"

#define DNS_NAME_BYTES 255u /* 253 characters, the final dot and a NUL; a longer name is skipped */
#define IP_TEXT_BYTES 64u   /* an address with its zone and a NUL */
#define NAME_SERVERS_MAX 3u /* further ones are ignored, as in Go and the C library */
#define SEARCH_DOMAINS_MAX 32u          /* Kubernetes' limit; further ones are ignored */
#define NAME_FILE_BYTES_MAX (64u << 20) /* a longer file counts as missing */

struct resolv_conf {
    char servers[NAME_SERVERS_MAX][IP_TEXT_BYTES];
    size_t n_servers;
    char domains[SEARCH_DOMAINS_MAX][DNS_NAME_BYTES]; /* without a final dot */
    size_t n_domains;
    unsigned ndots, timeout_s, attempts;
    bool rotate, tcp_only;
};

/* Absolute names, each with its final dot. */
struct search_list {
    char names[SEARCH_DOMAINS_MAX + 1][DNS_NAME_BYTES];
    size_t n;
    size_t as_given; /* the index of the name without a search domain */
};

/* Parse the text of resolv.conf. It never fails: what is missing or malformed gets a default.
 * Without search domains, the domain of `host_name` is used. */
void resolv_conf_parse(struct slice text, const char *host_name, struct resolv_conf *out);
/* Read /etc/resolv.conf, and the variables LOCALDOMAIN and RES_OPTIONS. */
void resolv_conf_load(struct resolv_conf *out);
/* The names to ask the DNS for, in their order. There are none if `name` is not a valid DNS
 * name. */
void resolv_conf_search(const struct resolv_conf *conf, const char *name, struct search_list *out);

/* Find the next address of `name` in a hosts file, and advance `text` past its line. */
bool hosts_next_address(struct slice *text, const char *name, char ip[IP_TEXT_BYTES]);
/* Append every name that a hosts file has for `address`, each with its NUL. */
void hosts_add_names(struct slice text, const char *address, struct bytes *names);

#endif
