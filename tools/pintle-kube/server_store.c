/* server_store.c - the store's flags for `server`.
 *
 * Both ports of the store demand a certificate of the store's own authority. Certificates of the
 * cluster's authority, which users and nodes hold, do not open them.
 */
#include <stdlib.h>

#include "base/ip.h"
#include "base/url.h"
#include "cluster/host/act/address.h"
#include "cluster/host/act/call.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/state_files.h"
#include "cluster/record/act/bucket_target.h"
#include "cluster/up/act/flags_file.h"
#include "node/kubelet/host/address.h"
#include "raft/member/compression.h"
#include "raft/member/quota_size.h"
#include "recovery/migrate/layout.h"
#include "tools/pintle-kube/server.h"

#define SCHEME "https://"
#define QUOTA_BYTES "8589934592" /* 150,000 small pods take 1.7 GB, and more with their history */
#define BACKUP_SCHEDULE "12h"

static const struct cluster_record *record_of(struct program *p)
{
    const char *error = NULL;
    const struct cluster_record *record = datadir_read_record(p->arena, &p->host, &error);
    options_check(error);
    return record;
}

/* Without `up`, a single member stays on the loopback address. */
static const char *own_peer_url(struct program *p, bool has_joined)
{
    struct arena *a = p->arena;
    const struct cluster_record *record = record_of(p);
    const char *ranges =
        record != NULL ? record->service_ranges : flag_text(p->flags, OPT_SERVICE_CLUSTER_IP_RANGE);
    bool ipv6 = ranges[strcspn(ranges, ":,")] == ':';
    return cluster_url_of(a, has_joined ? host_own_address(a, &p->host, ipv6) : "127.0.0.1",
                          p->host.config.peer_port);
}

static const char *last_value(const char *const *words, const char *prefix)
{
    const char *value = NULL;
    STRINGS_EACH (word, words) {
        value = str_starts(*word, prefix) ? *word + strlen(prefix) : value;
    }
    return value;
}

const char *plane_store_flag(const struct program *p, const char *prefix)
{
    return last_value(option_list(p->flags, OPT_STORE_FLAG), prefix);
}

int64_t plane_kept_quota_bytes(struct arena *a, const struct host *host)
{
    struct val *flags = NULL;
    const char *text = NULL;
    if (flags_file_load(a, host, &flags) == NULL) {
        text = last_value(flags_file_words(a, val_get(flags, OPT_STORE_FLAG->name)),
                          "--quota-backend-bytes=");
    }
    return quota_of_flag(strtoll(str_or(text, QUOTA_BYTES), NULL, 0));
}

/* The record is in the store, so this goes by the host's copy. If the record turns out to differ,
 * the server is outdated, as after any change of the cluster's settings. */
static const char *backup_retention(struct program *p, const struct cluster_record *copy,
                                    bool under_up)
{
    const char *retention = "";
    if (copy != NULL) {
        retention = copy->backup_retention;
    } else if (under_up && !datadir_has_store(p->arena, &p->host)) {
        retention = RECORD_BACKUP_RETENTION;
    }
    options_check(requested_apply_retention(p->arena, &p->host.config.requested, &retention));
    return retention;
}

struct plane_member plane_member_of(struct program *p)
{
    struct arena *a = p->arena;
    struct host_identity identity;
    options_check(host_identity_load(a, &p->host, &identity));
    const char *joined_as = identity.name[0] != '\0' ? identity.name : NULL;
    if (joined_as != NULL) {
        options_check(!str_eq(identity.role, "server")
                          ? "this host is a worker; `pintle-kube up` starts it"
                          : NULL);
        option_default(p->flags, OPT_NAME, joined_as);
        option_default(p->flags, OPT_EXPECT_NODES, "true");
    }
    const char *cluster = option_text(p->flags, OPT_INITIAL_CLUSTER);
    const char *name = flag_text(p->flags, OPT_NAME);
    if (cluster == NULL) {
        cluster = str_printf(a, "%s=%s", name, own_peer_url(p, joined_as != NULL));
    }
    const char **entries = str_split(a, cluster, ',');
    struct plane_member member = {.alone = entries[1] == NULL, .enrolled_name = joined_as};
    for (; *entries != NULL; entries++) {
        const char *mark = strstr(*entries, "=" SCHEME);
        const char *address = mark != NULL ? mark + strlen("=" SCHEME) : "";
        const struct url_host parts = url_split_host(slice_str(address));
        if (!parts.has_port || parts.name.len == 0) {
            options_fail("--initial-cluster: \"%s\" is not NAME=https://HOST:PORT", *entries);
        }
        if (slice_eq(slice_of(*entries, (size_t)(mark - *entries)), slice_str(name))) {
            member.peer_url = mark + 1;
            member.host = str_of_slice(a, parts.name);
            member.port = (const char *)parts.port.data;
        }
    }
    if (member.peer_url == NULL) {
        options_fail("--name: \"%s\" is not in --initial-cluster", name);
    }
    const struct cluster_record *record = record_of(p);
    member.bucket = bucket_target_of(a, &p->host, record, joined_as);
    member.n_loops = api_loops_wanted(p);
    member.backup_retention = backup_retention(p, record, joined_as != NULL);
    /* A blank member among others cannot tell yet whether the cluster is new. */
    bool founds = member.alone && !datadir_has_store(a, &p->host);
    bool schedules = plane_store_flag(p, "--snapshot-schedule=") != NULL;
    member.keeps_undo_log = requested_archive_log(&p->host.config.requested, record,
                                                  founds && schedules, joined_as != NULL);
    member.compresses = record_has(record, RECORD_COMPRESSION);
    return member;
}

void plane_follow_compression(const struct program *p, const struct plane_member *started,
                              const struct cluster_record *record, struct member *member)
{
    bool by_record = record_has(record, RECORD_COMPRESSION);
    if (by_record != started->compresses) {
        const char *const *store_flags = option_list(p->flags, OPT_STORE_FLAG);
        member_want_compression(member, requested_compression(by_record, store_flags));
    }
}

struct client_urls {
    const char *listened, *advertised;
};

/* A name, or the outer address of a NAT, is served on all addresses. */
static bool binds_own_host(struct arena *a, const struct plane_member *member)
{
    struct ip ip;
    return ip_parse(slice_str(member->host), &ip) &&
           (member->enrolled_name == NULL || ip_is_loopback(&ip) ||
            host_interface_of(a, member->host) != NULL);
}

/* Among several hosts each advertises its own address, so that `--cluster` reaches them all. */
static struct client_urls client_urls_of(struct program *p, const struct plane_member *member)
{
    struct arena *a = p->arena;
    int port = (int)option_number(p->flags, OPT_STORE_PORT, 1, UINT16_MAX);
    const char *loopback = str_printf(a, SCHEME "127.0.0.1:%d", port);
    if ((member->alone && member->enrolled_name == NULL) ||
        str_in(member->host, STRINGS("127.0.0.1", "localhost"))) {
        return (struct client_urls){loopback, loopback};
    }
    int host_len = (int)(member->port - member->peer_url);
    const char *own = str_printf(a, "%.*s%d", host_len, member->peer_url, port);
    return (struct client_urls){binds_own_host(a, member)
                                    ? str_printf(a, "%s,%s", loopback, own)
                                    : str_printf(a, SCHEME "0.0.0.0:%d", port),
                                own};
}

/* `up` names the cluster only at a member's first start. If that start ended before the first entry
 * came, the store would take its empty log for a reason to found a cluster, and fail each time. */
static const char *initial_state(struct program *p, bool enrolled)
{
    struct host_state state;
    bool was_let_in = enrolled && host_state_load(p->arena, &p->host, &state) == NULL &&
                      state.store_member[0] != '\0' && host_knows_other_servers(&state);
    return was_let_in ? "existing" : option_text(p->flags, OPT_INITIAL_CLUSTER_STATE);
}

char **plane_store_arguments(struct program *p, const struct plane_member *member, int *count)
{
    struct arena *a = p->arena;
    const struct client_urls clients = client_urls_of(p, member);
    bool enrolled = member->enrolled_name != NULL;
    const char *bucket = is_set(member->bucket.url) ? member->bucket.url : NULL;
    bool encrypts = bucket != NULL && is_set(member->bucket.recipients);
    bool is_plain = bucket != NULL && member->bucket.unencrypted;
    const char *retention = bucket != NULL ? member->backup_retention : "";
    const char *listen_url = binds_own_host(a, member)
                                 ? member->peer_url
                                 : str_printf(a, SCHEME "0.0.0.0:%s", member->port);
    const char *const rows[][2] = {
        {"name", flag_text(p->flags, OPT_NAME)},
        {"data-dir", datadir_path(p->arena, &p->host, "store")},
        {"initial-cluster", option_text(p->flags, OPT_INITIAL_CLUSTER)},
        {"initial-cluster-state", initial_state(p, enrolled)},
        {"listen-client-urls", clients.listened},
        {"advertise-client-urls", clients.advertised},
        {"client-cert-auth", "true"},
        {"trusted-ca-file", datadir_path(p->arena, &p->host, "authority/store-ca.crt")},
        {"cert-file", datadir_path(p->arena, &p->host, "pki/store.crt")},
        {"key-file", datadir_path(p->arena, &p->host, "pki/store.key")},
        {"listen-peer-urls", listen_url},
        {"initial-advertise-peer-urls", member->peer_url},
        {"peer-client-cert-auth", "true"},
        {"peer-trusted-ca-file", datadir_path(p->arena, &p->host, "authority/store-ca.crt")},
        {"peer-cert-file", datadir_path(p->arena, &p->host, "pki/store.crt")},
        {"peer-key-file", datadir_path(p->arena, &p->host, "pki/store.key")},
        /* Only servers have such certificates, and their packets may leave by another card. */
        {"peer-skip-client-san-verification", enrolled ? "true" : NULL},
        {"max-learners", enrolled ? str_printf(a, "%u", CLUSTER_SERVERS_MAX) : NULL},
        {"snapshot-schedule", enrolled || bucket != NULL ? BACKUP_SCHEDULE : NULL},
        {"snapshot-undo-log", member->keeps_undo_log ? "true" : NULL},
        {"snapshot-url", bucket},
        {"snapshot-recipients", encrypts ? member->bucket.recipients : NULL},
        {"snapshot-require-encryption", bucket != NULL && !is_plain ? "true" : NULL},
        {"snapshot-unencrypted", is_plain ? "true" : NULL},
        {"snapshot-bucket-retention", retention[0] != '\0' ? retention : NULL},
        {"snapshot-dir", enrolled ? datadir_path(p->arena, &p->host, DATADIR_BACKUPS) : NULL},
        {"quota-backend-bytes", QUOTA_BYTES},
        {"compress-values", member->compresses ? "true" : NULL},
        {"io-loops", str_printf(a, "%u", member->n_loops)},
        {"log-level", log_enabled(p->log, LOG_DEBUG) ? "info" : "warn"},
        {"log-format",
         str_eq(flag_text(p->flags, OPT_LOGGING_FORMAT), "json") ? "json" : "console"},
    };
    char **words = xarena_calloc(a, ARRAY_LEN(rows) + FLAGS_LIST_MAX + 2, sizeof(*words));
    int n = 0;
    words[n++] = str_copy(a, "pintle");
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (rows[i][1] != NULL) {
            words[n++] = str_printf(a, "--%s=%s", rows[i][0], rows[i][1]);
        }
    }
    STRINGS_EACH (word, option_list(p->flags, OPT_STORE_FLAG)) {
        words[n++] = str_copy(a, *word);
    }
    *count = n;
    return words;
}
