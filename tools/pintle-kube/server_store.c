/* server_store.c - the store's flags for `server`.
 *
 * Both ports of the store demand a certificate of the store's own authority. Certificates of the
 * cluster's authority, which users and nodes hold, do not open them.
 */
#include "base/ip.h"
#include "base/url.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/server.h"

#define SCHEME "https://"

struct plane_member plane_member_of(struct program *p)
{
    struct arena *a = p->arena;
    const char *cluster = option_text(p->flags, "initial-cluster");
    const char *name = flag_text(p->flags, "name");
    if (cluster == NULL) {
        int port = (int)option_number(p->flags, "store-port", 1, UINT16_MAX - 1);
        cluster = str_printf(a, "%s=" SCHEME "127.0.0.1:%d", name, port + 1);
    }
    const char **entries = str_split(a, cluster, ',');
    struct plane_member member = {.alone = entries[1] == NULL};
    for (; *entries != NULL; entries++) {
        const char *mark = strstr(*entries, "=" SCHEME);
        const char *address = mark != NULL ? mark + strlen("=" SCHEME) : "";
        const struct url_host host = url_split_host(slice_str(address));
        if (!host.has_port || host.name.len == 0) {
            options_fail("--initial-cluster: \"%s\" is not NAME=https://HOST:PORT", *entries);
        }
        if (slice_eq(slice_of(*entries, (size_t)(mark - *entries)), slice_str(name))) {
            member.peer_url = mark + 1;
            member.host = str_of_slice(a, host.name);
            member.port = (const char *)host.port.data;
        }
    }
    if (member.peer_url == NULL) {
        options_fail("--name: \"%s\" is not in --initial-cluster", name);
    }
    return member;
}

/* Append the words of --store-flag. The parser has split their values at commas. */
static int add_store_flags(struct program *p, char **words, int count)
{
    const char *const *pieces = option_list(p->flags, "store-flag");
    for (size_t i = 0; pieces != NULL && pieces[i] != NULL; i++) {
        if (str_starts(pieces[i], "--")) {
            words[count++] = str_copy(p->arena, pieces[i]);
        } else if (i > 0 && strchr(words[count - 1], '=') != NULL) {
            words[count - 1] = str_printf(p->arena, "%s,%s", words[count - 1], pieces[i]);
        } else {
            options_fail("--store-flag: \"%s\" is not --NAME=VALUE", pieces[i]);
        }
    }
    return count;
}

struct client_urls {
    const char *listened, *advertised;
};

/* Among several hosts each advertises its own address, so that `--cluster` reaches them all. */
static struct client_urls client_urls_of(struct program *p, const struct plane_member *member)
{
    struct arena *a = p->arena;
    int port = (int)option_number(p->flags, "store-port", 1, UINT16_MAX);
    const char *loopback = str_printf(a, SCHEME "127.0.0.1:%d", port);
    if (member->alone || str_in(member->host, STRINGS("127.0.0.1", "localhost"))) {
        return (struct client_urls){loopback, loopback};
    }
    int host_len = (int)(member->port - member->peer_url);
    const char *own = str_printf(a, "%.*s%d", host_len, member->peer_url, port);
    struct ip ip;
    return (struct client_urls){ip_parse(slice_str(member->host), &ip)
                                    ? str_printf(a, "%s,%s", loopback, own)
                                    : str_printf(a, SCHEME "0.0.0.0:%d", port),
                                own};
}

char **plane_store_arguments(struct program *p, const struct plane_member *member, int *count)
{
    struct arena *a = p->arena;
    const struct client_urls clients = client_urls_of(p, member);
    struct ip ip;
    const char *listen_url = ip_parse(slice_str(member->host), &ip)
                                 ? member->peer_url
                                 : str_printf(a, SCHEME "0.0.0.0:%s", member->port);
    const char *const rows[][2] = {
        {"name", flag_text(p->flags, "name")},
        {"data-dir", plane_path(p, "store")},
        {"initial-cluster", option_text(p->flags, "initial-cluster")},
        {"initial-cluster-state", option_text(p->flags, "initial-cluster-state")},
        {"listen-client-urls", clients.listened},
        {"advertise-client-urls", clients.advertised},
        {"client-cert-auth", "true"},
        {"trusted-ca-file", plane_path(p, "authority/store-ca.crt")},
        {"cert-file", plane_path(p, "pki/store.crt")},
        {"key-file", plane_path(p, "pki/store.key")},
        {"listen-peer-urls", listen_url},
        {"initial-advertise-peer-urls", member->peer_url},
        {"peer-client-cert-auth", "true"},
        {"peer-trusted-ca-file", plane_path(p, "authority/store-ca.crt")},
        {"peer-cert-file", plane_path(p, "pki/store.crt")},
        {"peer-key-file", plane_path(p, "pki/store.key")},
        {"io-loops", "1"},
        {"log-level", log_enabled(p->log, LOG_DEBUG) ? "info" : "warn"},
        {"log-format", str_eq(flag_text(p->flags, "logging-format"), "json") ? "json" : "console"},
    };
    char **words = xarena_calloc(a, ARRAY_LEN(rows) + FLAGS_LIST_MAX + 2, sizeof(*words));
    int n = 0;
    words[n++] = str_copy(a, "pintle");
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (rows[i][1] != NULL) {
            words[n++] = str_printf(a, "--%s=%s", rows[i][0], rows[i][1]);
        }
    }
    *count = add_store_flags(p, words, n);
    return words;
}
