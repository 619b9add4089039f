/* config.c - from a command's flags to what cluster/system takes. */
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <unistd.h>

#include "api/age/age.h"
#include "base/files.h"
#include "base/ip.h"
#include "base/url.h"
#include "cluster/host/act/datadir.h"
#include "tools/pintle-kube/cluster/commands.h"

const struct option_group datadir_options = {.flags = directory_flags};

static bool is_denied(const char *path, int mode)
{
    return access(path, mode) != 0 && errno == EACCES;
}

/* Without this check, each file that the user may not read would look like a damaged one. */
void datadir_require_access(const struct flag_set *flags)
{
    struct arena *a = flags->arena;
    const char *directory = flag_text(flags, OPT_DATA_DIR);
    if (geteuid() == 0 || directory[0] == '\0') {
        return;
    }
    char *nearest = str_copy(a, directory); /* a missing directory would be created there */
    while (!files_exist(nearest) && !str_in(nearest, STRINGS(".", "/"))) {
        nearest = str_copy(a, dirname(nearest));
    }
    if (is_denied(nearest, W_OK | X_OK) ||
        is_denied(path_join(a, directory, DATADIR_RECORD), R_OK)) {
        options_fail("this user may not use %s: run the command with sudo", directory);
    }
}

static const char *given_text(const struct flag_set *flags, const struct flag_key *key)
{
    return option_given(flags, key) ? flag_text(flags, key) : NULL;
}

static const char *const *given_list(const struct flag_set *flags, const struct flag_key *key)
{
    return option_given(flags, key) ? flag(flags, key)->list : NULL;
}

/* The host of this member's entry in --initial-cluster; "" when there is none. */
static const char *listed_address(const struct program *p)
{
    const char *start = str_printf(p->arena, "%s=", flag_text(p->flags, OPT_NAME));
    STRINGS_EACH (entry, str_split(p->arena, flag_text(p->flags, OPT_INITIAL_CLUSTER), ',')) {
        if (str_starts(*entry, start)) {
            return str_of_slice(p->arena, url_split(slice_str(*entry + strlen(start))).host.name);
        }
    }
    return "";
}

static const char *const *fixed_addresses(const struct program *p)
{
    const char **addresses = xarena_calloc(p->arena, 4, sizeof(*addresses));
    size_t n = 0;
    struct ip ip;
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_ADVERTISE_ADDRESS, OPT_BIND_ADDRESS)) {
        if (option_given(p->flags, *key) && ip_parse(slice_str(flag_text(p->flags, *key)), &ip) &&
            !ip_is_unspecified(&ip)) {
            addresses[n++] = ip_text(p->arena, &ip);
        }
    }
    if (ip_parse(slice_str(listed_address(p)), &ip) && !ip_is_loopback(&ip)) {
        addresses[n] = ip_text(p->arena, &ip);
    }
    return addresses;
}

struct bucket_flags bucket_flags_in(const struct flag_set *flags)
{
    struct arena *a = flags->arena;
    struct bucket_flags own = bucket_flags_of(
        a, option_given(flags, OPT_BACKUP_URL) ? flag_text(flags, OPT_BACKUP_URL) : NULL,
        age_recipients_text(a, flag_text(flags, OPT_BACKUP_RECIPIENTS)),
        option_on(flags, OPT_BACKUP_UNENCRYPTED));
    own.shares = option_on(flags, OPT_SHARE_BUCKET);
    return own;
}

/* Only `server` and `up` have these flags. */
static void add_server_flags(const struct program *p, struct host_config *config)
{
    const struct flag_set *f = p->flags;
    const char *identity = path_join(p->arena, config->data_dir, DATADIR_HOST);
    config->runs_node = option_on(f, OPT_NODE);
    config->node_flags = option_list(f, OPT_NODE_FLAG);
    const char *const *gates = option_list(f, OPT_FEATURE_GATES);
    config->gates_flag =
        gates != NULL ? str_printf(p->arena, "--feature-gates=%s", str_join(p->arena, gates, ","))
                      : NULL;
    config->addresses = fixed_addresses(p);
    config->member_name = given_text(f, OPT_NAME);
    config->api_prefix = flag_text(f, OPT_ETCD_PREFIX);
    config->secure_port = flag_number(f, OPT_SECURE_PORT);
    config->peer_port = option_number(f, OPT_STORE_PORT, 1, UINT16_MAX - 1) + 1;
    config->bucket = bucket_flags_in(f);
    config->requested = (struct requested_settings){
        .service_ranges = given_text(f, OPT_SERVICE_CLUSTER_IP_RANGE),
        .pod_ranges = given_text(f, OPT_CLUSTER_CIDR),
        .domain = given_text(f, OPT_CLUSTER_DOMAIN),
        .names = given_list(f, OPT_TLS_SAN),
        .endpoint = given_text(f, OPT_ENDPOINT),
        .backup_retention = given_text(f, OPT_BACKUP_RETENTION),
        .secure_port = flag_number(f, OPT_SECURE_PORT),
        .enable = given_list(f, OPT_ENABLE),
        .disable = given_list(f, OPT_DISABLE),
        .unset = given_list(f, OPT_UNSET),
        .replaces = option_on(f, OPT_CHANGE_CLUSTER),
        .has_nodes = config->runs_node || option_on(f, OPT_EXPECT_NODES) || files_exist(identity),
    };
}

struct host_config host_config_of(const struct program *p)
{
    size_t index = 0;
    bool has_directory = flags_find(p->flags, OPT_DATA_DIR->name, &index);
    const char *directory = has_directory ? option_text(p->flags, OPT_DATA_DIR) : ".";
    options_check(directory == NULL ? "--data-dir must not be empty" : NULL);
    struct host_config config = {.data_dir = directory};
    config.log_flags =
        str_split(p->arena,
                  str_printf(p->arena, "--logging-format=%s --v=%" PRId64,
                             flag_text(p->flags, OPT_LOGGING_FORMAT), flag_number(p->flags, OPT_V)),
                  ' ');
    if (flags_find(p->flags, OPT_CHANGE_CLUSTER->name, &index)) {
        add_server_flags(p, &config);
    }
    return config;
}
