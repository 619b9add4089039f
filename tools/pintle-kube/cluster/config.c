/* config.c - from a command's flags to what tools/lib/host takes. */
#include "base/files.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/datadir.h"
#include "tools/lib/migrate/files.h"
#include "tools/pintle-kube/program.h"

static const char *given_text(const struct flag_set *flags, const char *name)
{
    return option_given(flags, name) ? flag_text(flags, name) : NULL;
}

static const char *const *given_list(const struct flag_set *flags, const char *name)
{
    return option_given(flags, name) ? flag(flags, name)->list : NULL;
}

/* Only `server` and `up` have these flags. */
static void add_server_flags(const struct program *p, struct host_config *config)
{
    const struct flag_set *f = p->flags;
    const char *identity = path_join(p->arena, config->data_dir, DATADIR_HOST);
    config->runs_node = option_on(f, "node");
    config->node_flags = option_list(f, "node-flag");
    config->wishes = (struct cluster_wishes){
        .service_ranges = given_text(f, "service-cluster-ip-range"),
        .pod_ranges = given_text(f, "cluster-cidr"),
        .domain = given_text(f, "cluster-domain"),
        .names = given_list(f, "tls-san"),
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
    if (flags_find(p->flags, "change-cluster", &index)) {
        add_server_flags(p, &config);
    }
    return config;
}
