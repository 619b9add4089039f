/* up.c - the command `up`: enrol this host once, keep its flags, and run it. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/kube/object/names.h"
#include "base/files.h"
#include "base/ip.h"
#include "controllers/hosts/kept_flags.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/networks.h"
#include "tools/pintle-kube/apiserver.h"
#include "tools/pintle-kube/cluster/bucket.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/controller_manager.h"
#include "tools/pintle-kube/node.h"
#include "tools/pintle-kube/server.h"
#include "tools/pintle/dirs.h"

#define OVERRIDE "--hostname-override="
#define PACKAGES "containerd containernetworking-plugins iproute2 iptables nftables"

static const struct flag flags[] = {
    {"join", 0, FLAG_STRING, NULL, "token from `pintle-kube invite`; needed only once"},
    {"data-dir", 0, FLAG_STRING, DATADIR_DEFAULT, "directory for data, keys and admin.kubeconfig"},
    {"name", 0, FLAG_STRING, NULL, "this host's name in the cluster, if not its host name"},
    {"node", 0, FLAG_BOOL, "true", "run pods on this host; needs root and containerd"},
    {"foreground", 0, FLAG_BOOL, NULL, "run here, although the systemd service is installed"},
    {0},
};

const char *up_choose_name(struct program *p, const struct val *saved_flags, bool takes_name_flag)
{
    struct arena *a = p->arena;
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, HOST_NAME_MAX); /* an empty name is refused below */
    const char *name = takes_name_flag ? option_text(p->flags, "name") : NULL;
    VAL_EACH (word, home_node_flags(a, saved_flags)) {
        name = name == NULL && str_starts(word->string, OVERRIDE) ? word->string + strlen(OVERRIDE)
                                                                  : name;
    }
    name = str_lower(a, str_trim(a, name != NULL ? name : host));
    if (!name_is_valid(NAME_DNS_SUBDOMAIN, name) || str_eq(name, "localhost")) {
        options_fail("%s cannot be a host's name: give a DNS name with --name", str_quote(a, name));
    }
    return name;
}

static struct val *flags_to_save(struct program *p)
{
    struct val *saved = options_given(p->arena, p->flags);
    VAL_EACH (value, saved) {
        if (flag_scope_of(value->key) == SCOPE_ONCE) {
            val_detach(saved, value);
        }
    }
    return saved;
}

static bool is_installed(struct arena *a, const char *program)
{
    const char *path = getenv("PATH");
    STRINGS_EACH (folder, str_split(a, path != NULL ? path : "", ':')) {
        if (access(path_join(a, *folder, program), X_OK) == 0) {
            return true;
        }
    }
    return false;
}

static void check_host(struct program *p)
{
    home_check_restore(p);
    bucket_check_flags(p);
    if (plane_store_flag(p, "--wal-dir=") != NULL || plane_store_flag(p, "--data-dir=") != NULL) {
        options_fail("restores and joins need the whole store in %s: mount a disk there instead",
                     datadir_path(p->arena, &p->host, "store"));
    }
    if (!option_on(p->flags, "node")) {
        return;
    }
    options_check(geteuid() != 0 ? "running pods needs root: use sudo, or give --node=false"
                                 : NULL);
    const char *node_flags = str_join(p->arena, option_list(p->flags, "node-flag"), " ");
    bool has_runtime = strstr(node_flags, "--container-runtime-endpoint") != NULL ||
                       strstr(node_flags, "--config") != NULL;
    STRINGS_EACH (program, STRINGS("ip", "nft", has_runtime ? NULL : "containerd")) {
        if (!is_installed(p->arena, *program)) {
            options_fail("%s is missing: apt-get install " PACKAGES, *program);
        }
    }
}

static bool has_cluster(struct program *p)
{
    return datadir_has_store(p->arena, &p->host) || datadir_has(p->arena, &p->host, DATADIR_RECORD);
}

/* The data of `server` becomes that of `up`. Its Node keeps its name, whatever --name says. */
static void found_or_adopt(struct program *p)
{
    struct arena *a = p->arena;
    bool adopts = datadir_has_store(a, &p->host);
    if (!adopts &&
        (option_given(p->flags, "initial-cluster") || datadir_has(a, &p->host, "pki/issued-for"))) {
        options_fail(
            "%s has no store. To enter a running cluster, use --join with a token from "
            "`pintle-kube invite --server`; else restore a backup, or run `pintle-kube reset`.",
            flag_text(p->flags, "data-dir"));
    }
    if (option_given(p->flags, "initial-cluster")) {
        const char *address = plane_member_of(p).host;
        struct ip ip;
        if (ip_parse(slice_str(address), &ip) && !ip_is_loopback(&ip)) {
            option_give(p->flags, "advertise-address", address);
        }
    }
    bool has_node = adopts && option_on(p->flags, "node");
    home_enrol(p, (struct enrolment){up_choose_name(p, flags_to_save(p), !has_node), true});
}

static void check_flags_fit_role(struct program *p, bool is_server)
{
    VAL_EACH (value, flags_to_save(p)) {
        if (!is_server && flag_scope_of(value->key) == SCOPE_CLUSTER) {
            options_fail("--%s changes the whole cluster: give it on a server", value->key);
        }
    }
    options_check(!is_server && option_text(p->flags, "backup-url") != NULL
                      ? "a worker has nothing to back up: give --backup-url on the servers"
                      : NULL);
    options_check(!is_server && !option_on(p->flags, "node") ? "a worker has to run pods" : NULL);
}

/* A `server` may hold the directory, and has to stop first. */
static void enrol(struct program *p, const struct join_token *token)
{
    int lock = plane_lock(p);
    if (token != NULL) {
        join_cluster(p, token);
    } else if (!datadir_has(p->arena, &p->host, DATADIR_HOST)) {
        found_or_adopt(p);
    }

    (void)close(lock); /* only locked */
}

static void run_service(struct program *p, const struct val *before)
{
    const char *fault = service_start(p->arena, &p->host);
    if (fault != NULL) {
        if (!has_cluster(p)) {
            /* A later start would create a cluster without the flags. */
            options_check(service_stop(p->arena, &p->host, true));
        }
        home_save_flags(p->arena, p, before);
        options_fail("%s", fault);
    }
    const struct enrolment host = home_enrolment(p->arena, p);
    printf("The %s %s is up, and starts with this host.\n", host.is_server ? "server" : "worker",
           host.name);
    if (host.is_server) {
        printf("  export KUBECONFIG=%s\n"
               "  pintle-kube invite [--server]    adds a host\n",
               datadir_path(p->arena, &p->host, "admin.kubeconfig"));
    }
    printf("  pintle-kube status               shows the cluster\n");
}

static void choose_ranges(struct program *p)
{
    struct arena *a = p->arena;
    struct cluster_wishes *wishes = &p->host.config.wishes;
    const struct network_use *uses = networks_of_host(a);
    const char *reason = ranges_choose(a, wishes, uses);
    if (reason != NULL) {
        log_info(p->log, "a usual range is in use here", F_STR("in-use", reason));
    }
    option_give(p->flags, "service-cluster-ip-range", wishes->service_ranges);
    option_give(p->flags, "cluster-cidr", wishes->pod_ranges);
    const struct cluster_record wanted = {.service_ranges = wishes->service_ranges,
                                          .pod_ranges = wishes->pod_ranges};
    options_check(ranges_check_change(a, NULL, &wanted, p->host.config.runs_node ? uses : NULL));
}

static void run_up(struct program *p)
{
    struct arena *a = p->arena;
    struct err_ctx ec = {{0}};
    options_check(option_on(p->flags, "create-authority")
                      ? "--create-authority is a flag of `server`"
                      : NULL);
    check_host(p);
    options_require(dirs_make(vfs_real(), datadir_path(a, &p->host, ""), NULL, &ec), &ec);
    const struct join_token *token = option_given(p->flags, "join") ? join_take_token(p) : NULL;
    const struct enrolment host = home_enrolment(a, p);
    check_flags_fit_role(p, token != NULL ? str_eq(token->role, "server")
                                          : host.name == NULL || host.is_server);
    struct val *before = home_flags(a, p);
    bool by_service = !option_on(p->flags, "foreground") && service_is_installed(a, &p->host);
    if (token == NULL && !has_cluster(p)) {
        choose_ranges(p);
    }
    if (by_service && !has_cluster(p) && (token == NULL || str_eq(token->role, "server"))) {
        options_check(service_check_store_unit(
            a, &p->host, (uint16_t)option_number(p->flags, "store-port", 1, UINT16_MAX - 1)));
    }
    if (by_service && host.name != NULL && token == NULL && val_equal(before, flags_to_save(p))) {
        run_service(p, before);
        return;
    }
    if (by_service) {
        options_check(service_stop(a, &p->host, false));
    }
    int lock = -1;
    options_check(service_lock(a, &p->host, &lock));
    enrol(p, token);
    home_save_flags(a, p, flags_to_save(p));
    val_carry(a, before, flags_to_save(p), "advertise-address"); /* a join may have found it */
    if (by_service) {
        (void)close(lock); /* only locked */
        run_service(p, before);
    } else if (!supervise_host(p)) {
        home_save_flags(a, p, before);
    }
}

static const struct option_group up_options = {
    .flags = flags,
    .first = "join name advertise-address endpoint tls-san cluster-cidr service-cluster-ip-range "
             "disable "
             "node-flag config data-dir",
    .read_files = server_read_flag_files,
};
static const struct option_group *const groups[] = {&up_options, SERVER_OPTIONS, NULL};

const struct kube_command up_command = {
    .name = "up",
    .summary = "Create a cluster on this host, or join one. Flags are kept for later starts.",
    .example = "  sudo pintle-kube up                  a new cluster, or this host's again\n"
               "  sudo pintle-kube up --join TOKEN     as `pintle-kube invite` prints it\n",
    .options = groups,
    .run = run_up,
};
