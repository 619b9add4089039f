/* config.c - from a command's flags to what tools/lib/host takes. */
#include <inttypes.h>

#include "base/files.h"
#include "base/ip.h"
#include "base/url.h"
#include "controllers/cluster/host/act/datadir.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/cluster/commands.h"

static const struct flag directory_flags[] = {
    {"data-dir", 0, FLAG_STRING, DATADIR_DEFAULT, "directory for data, keys and admin.kubeconfig"},
    {0},
};
const struct option_group datadir_options = {.flags = directory_flags};

static const char *given_text(const struct flag_set *flags, const char *name)
{
    return option_given(flags, name) ? flag_text(flags, name) : NULL;
}

static const char *const *given_list(const struct flag_set *flags, const char *name)
{
    return option_given(flags, name) ? flag(flags, name)->list : NULL;
}

/* The host of this member's entry in --initial-cluster; "" when there is none. */
static const char *listed_address(const struct program *p)
{
    const char *start = str_printf(p->arena, "%s=", flag_text(p->flags, "name"));
    STRINGS_EACH (entry, str_split(p->arena, flag_text(p->flags, "initial-cluster"), ',')) {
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
    STRINGS_EACH (name, STRINGS("advertise-address", "bind-address")) {
        if (option_given(p->flags, *name) && ip_parse(slice_str(flag_text(p->flags, *name)), &ip) &&
            !ip_is_unspecified(&ip)) {
            addresses[n++] = ip_text(p->arena, &ip);
        }
    }
    if (ip_parse(slice_str(listed_address(p)), &ip) && !ip_is_loopback(&ip)) {
        addresses[n] = ip_text(p->arena, &ip);
    }
    return addresses;
}

/* Only `server` and `up` have these flags. */
static void add_server_flags(const struct program *p, struct host_config *config)
{
    const struct flag_set *f = p->flags;
    const char *identity = path_join(p->arena, config->data_dir, DATADIR_HOST);
    config->runs_node = option_on(f, "node");
    config->node_flags = option_list(f, "node-flag");
    const char *const *gates = option_list(f, "feature-gates");
    config->gates_flag =
        gates != NULL ? str_printf(p->arena, "--feature-gates=%s", str_join(p->arena, gates, ","))
                      : NULL;
    config->addresses = fixed_addresses(p);
    config->member_name = given_text(f, "name");
    config->api_prefix = flag_text(f, "etcd-prefix");
    config->secure_port = flag_number(f, "secure-port");
    config->peer_port = option_number(f, "store-port", 1, UINT16_MAX - 1) + 1;
    config->wishes = (struct cluster_wishes){
        .service_ranges = given_text(f, "service-cluster-ip-range"),
        .pod_ranges = given_text(f, "cluster-cidr"),
        .domain = given_text(f, "cluster-domain"),
        .names = given_list(f, "tls-san"),
        .endpoint = given_text(f, "endpoint"),
        .backup_retention = given_text(f, "backup-retention"),
        .secure_port = flag_number(f, "secure-port"),
        .enable = given_list(f, "enable"),
        .disable = given_list(f, "disable"),
        .unset = given_list(f, "unset"),
        .replaces = option_on(f, "change-cluster"),
        .has_nodes = config->runs_node || option_on(f, "expect-nodes") || files_exist(identity),
    };
}

struct host_config host_config_of(const struct program *p)
{
    size_t index = 0;
    bool has_directory = flags_find(p->flags, "data-dir", &index);
    const char *directory = has_directory ? option_text(p->flags, "data-dir") : ".";
    options_check(directory == NULL ? "--data-dir must not be empty" : NULL);
    struct host_config config = {.data_dir = directory};
    config.log_flags =
        str_split(p->arena,
                  str_printf(p->arena, "--logging-format=%s --v=%" PRId64,
                             flag_text(p->flags, "logging-format"), flag_number(p->flags, "v")),
                  ' ');
    if (flags_find(p->flags, "change-cluster", &index)) {
        add_server_flags(p, &config);
    }
    return config;
}
