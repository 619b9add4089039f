/* registry_file.h - registries.yaml: mirrors, TLS settings, credentials and the proxy for pulls.
 *
 * What        The format is that of k3s, with a further section `proxy`. It is parsed here, and
 *             translated for containerd 1.6 and later. Whatever containerd could not honor is
 *             refused. See docs/kubernetes/images.md.
 * Callers     cluster/runtime/act/registries.c.
 * Thread      the arena's owner.
 * Invariants  No error message contains a password or a URL, because `status` shows these messages
 *             across the whole cluster.
 */
#ifndef CLUSTER_RUNTIME_REGISTRY_FILE_H
#define CLUSTER_RUNTIME_REGISTRY_FILE_H

#include "base/text.h"

#define REGISTRY_FILE_BYTES_MAX ((size_t)1 << 20) /* a larger file is refused */
#define REGISTRY_ENTRIES_MAX 256u                 /* in one map or list; more are refused */
/* A file that exceeds these two is refused as well, because containerd would not start with it. */
#define REGISTRY_VALUE_BYTES_MAX ((size_t)16 << 10)
#define REGISTRY_CREDENTIALS_BYTES_MAX ((size_t)64 << 10) /* all credentials together */
#define REGISTRY_ANY "*"

struct registry_endpoint {
    struct registry_endpoint *next;
    bool secure;
    const char *host; /* with the port, if one is written */
    const char *path; /* of the registry API, plus a rewrite's prefix; usually "/v2" */
};

struct registry_mirror {
    struct registry_mirror *next;
    const char *registry;
    struct registry_endpoint *endpoints; /* tried in this order, and then the registry itself */
};

/* The settings for one registry host. A string that is not given is "". */
struct registry_config {
    struct registry_config *next;
    const char *host;
    const char *place; /* where in the file it stands, for error messages */
    const char *username, *password, *auth, *identity_token;
    const char *ca_file, *cert_file, *key_file;
    bool skips_verify;
};

struct registry_proxy {
    const char *http, *https; /* URLs, or "" */
    const char *exempt;       /* the value of no_proxy, with commas */
};

struct registry_file {
    struct registry_mirror *mirrors;
    struct registry_config *configs;
    struct registry_proxy *proxy; /* NULL without that section */
};

/* Returns NULL, or "PLACE: cause". */
MUST_CHECK const char *registry_file_parse(struct arena *a, struct slice text,
                                           struct registry_file *out);
/* Read HTTP_PROXY, HTTPS_PROXY and NO_PROXY from the content of a systemd EnvironmentFile. Returns
 * NULL, or the error. *out is also filled if the error is only a line that systemd ignores. */
MUST_CHECK const char *registry_proxy_parse(struct arena *a, struct slice variables,
                                            struct registry_proxy *out);

/* registry_hosts.c */

struct registry_hosts {
    struct registry_hosts *next;
    const char *folder; /* one component of a path */
    const char *text;   /* of its hosts.toml */
};

struct registry_hosts *registry_hosts_of(struct arena *a, const struct registry_file *file);
/* The credentials as TOML tables below `table`, for containerd's configuration; "" if there are
 * none. */
const char *registry_credentials_of(struct arena *a, const struct registry_file *file,
                                    const char *table);
/* The proxy's environment variables as NAME=VALUE, including those with empty values. `exempt` has
 * further entries for NO_PROXY. */
const char *const *registry_environment_of(struct arena *a, const struct registry_proxy *proxy,
                                           const char *const *exempt);

#endif
