/* kubelet_flags.c - later sources win: defaults, --config, --config-dir, flags. */
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/kube/object/names.h"
#include "api/kube/request/server.h"
#include "controllers/kubelet/host/files.h"
#include "controllers/kubelet/pod/provider.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/kubelet.h"

static const struct flag flags[] = {
    {"config", 0, FLAG_STRING, NULL, "a KubeletConfiguration file"},
    {"config-dir", 0, FLAG_STRING, NULL, "a folder of *.conf files that change the configuration"},
    {"root-dir", 0, FLAG_STRING, "/var/lib/kubelet", "home of volumes and plugins"},
    {"cert-dir", 0, FLAG_STRING, NULL, "home of certificates (default ROOT-DIR/pki)"},
    {"hostname-override", 0, FLAG_STRING, NULL, "the Node's name, if not the host's"},
    {"node-ip", 0, FLAG_STRINGS, NULL, "the Node's address, or one of each family"},
    {"node-labels", 0, FLAG_STRINGS, NULL, "KEY=VALUE labels of a new Node"},
    {"cloud-provider", 0, FLAG_STRING, NULL, "external: a cloud controller completes the Node"},
    {"image-credential-provider-config", 0, FLAG_STRING, NULL,
     "a CredentialProviderConfig, or a folder of them"},
    {"image-credential-provider-bin-dir", 0, FLAG_STRING, NULL,
     "home of those providers' programs"},
    {0},
};

/* A relative path in a file starts at that file. */
static const char *const path_fields[] = {"staticPodPath",
                                          "tlsCertFile",
                                          "tlsPrivateKeyFile",
                                          "resolvConf",
                                          "authentication.x509.clientCAFile",
                                          "podLogsDir"};

static const struct flag *flags_of_fields(struct arena *a)
{
    struct flag *rows = xarena_calloc(a, FLAGS_MAX, sizeof(*rows));
    struct flag *row = rows;
    for (const struct setting *field = node_config_fields; field->path != NULL; field++) {
        if (field->flag != NULL) {
            enum flag_kind kind = field->kind >= SETTING_LIST ? FLAG_STRINGS : FLAG_STRING;
            *row++ = (struct flag){field->flag, 0, field->kind == SETTING_SWITCH ? FLAG_BOOL : kind,
                                   field->preset,
                                   field->fixed ? "only the default is implemented"
                                                : str_printf(a, "sets %s", field->path)};
        }
    }
    return rows;
}

const struct option_group kubelet_options = {
    .flags = flags,
    .make_flags = flags_of_fields,
    .ignored = "application-metrics-count-limit boot-id-file container-hints containerd "
               "containerd-namespace cpu-manager-policy-options cpu-manager-reconcile-period "
               "event-burst event-qps event-storage-age-limit event-storage-event-limit "
               "global-housekeeping-interval hairpin-mode housekeeping-interval "
               "http-check-frequency kube-api-burst kube-api-content-type kube-api-qps "
               "kube-reserved-cgroup kubelet-cgroups machine-id-file manifest-url-header "
               "max-open-files maximum-dead-containers maximum-dead-containers-per-container "
               "minimum-container-ttl-duration pod-infra-container-image qos-reserved "
               "registry-burst registry-qps reserved-memory runtime-cgroups "
               "streaming-connection-idle-timeout system-cgroups system-reserved-cgroup "
               "topology-manager-policy-options topology-manager-scope volume-plugin-dir "
               "volume-stats-agg-period sync-frequency",
    .ignored_switches = "enable-load-reader kernel-memcg-notification log-cadvisor-usage "
                        "exit-on-lock-contention experimental-allocatable-ignore-eviction "
                        "make-iptables-util-chains protect-kernel-defaults",
    .refused = "experimental-mounter-path lock-file",
};

static void merge_file(struct arena *a, struct val *config, const char *path)
{
    struct slice text;
    struct err_ctx ec = {{0}};
    char whole[PATH_MAX];
    options_require(str_read_file(a, path, &text, &ec), &ec);
    const char *fault = node_config_merge(a, config, text);
    if (fault != NULL) {
        options_fail("%s: %s", path, fault);
    }
    if (path[0] != '/' && getcwd(whole, sizeof(whole)) != NULL) {
        path = host_join(a, whole, path);
    }
    for (size_t i = 0; i < ARRAY_LEN(path_fields); i++) {
        const char *name = val_str(config, path_fields[i]);
        if (name[0] != '\0' && name[0] != '/') {
            val_set_str(a, config, path_fields[i],
                        str_printf(a, "%.*s%s", (int)(basename(path) - path), path, name));
        }
    }
}

static void merge_folder(struct arena *a, struct val *config, const char *folder)
{
    options_check(access(folder, R_OK | X_OK) != 0 ? host_fault(a, "read", folder) : NULL);
    VAL_EACH (name, host_list(a, folder)) {
        const char *path = host_join(a, folder, name->string);
        struct stat status;
        if (lstat(path, &status) == 0 && S_ISDIR(status.st_mode)) {
            merge_folder(a, config, path);
        } else if (str_ends(path, ".conf")) {
            merge_file(a, config, path);
        }
    }
}

static const char *flag_as_text(struct program *p, const struct setting *field)
{
    if (field->kind == SETTING_SWITCH) {
        return option_on(p->flags, field->flag) ? "true" : "false";
    }
    return field->kind >= SETTING_LIST ? str_join(p->arena, option_list(p->flags, field->flag), ",")
                                       : flag_text(p->flags, field->flag);
}

static void read_config(struct program *p, struct val *config)
{
    struct arena *a = p->arena;
    if (option_text(p->flags, "config") != NULL) {
        merge_file(a, config, option_text(p->flags, "config"));
    }
    if (option_text(p->flags, "config-dir") != NULL) {
        merge_folder(a, config, option_text(p->flags, "config-dir"));
    }
    for (const struct setting *field = node_config_fields; field->path != NULL; field++) {
        if (field->flag != NULL && option_given(p->flags, field->flag)) {
            options_check(node_config_set(a, config, field, flag_as_text(p, field)));
        }
    }
    struct config_remarks remarks;
    options_check(node_config_complete(a, config, &remarks));
    VAL_EACH (name, remarks.unknown) {
        log_warn(p->log, "ignoring an unknown setting", F_STR("field", name->string));
    }
    VAL_EACH (name, remarks.unused) {
        log_info(p->log, "a setting has no effect", F_STR("field", name->string));
    }
}

static const char *node_name(struct program *p)
{
    char host[HOST_NAME_MAX + 1] = "";
    const char *given = option_text(p->flags, "hostname-override");
    (void)gethostname(host, HOST_NAME_MAX); /* an empty name is refused below */
    const char *name = str_lower(p->arena, str_trim(p->arena, given != NULL ? given : host));
    if (!name_is_valid(NAME_DNS_SUBDOMAIN, name)) {
        options_fail("%s cannot be a Node's name: give a DNS name with --hostname-override",
                     str_quote(p->arena, name));
    }
    return name;
}

static const struct val *node_labels(struct program *p)
{
    struct val *labels = val_new_map(p->arena);
    for (const char *const *item = option_list(p->flags, "node-labels");
         item != NULL && *item != NULL; item++) {
        char *value = str_trim(p->arena, *item);
        const char *key = strsep(&value, "=");
        if (value == NULL || !name_is_valid(NAME_QUALIFIED, key) ||
            !name_is_valid(NAME_LABEL_VALUE, value)) {
            options_fail("--node-labels: %s is no valid KEY=VALUE", str_quote(p->arena, *item));
        }
        val_put(p->arena, labels, key, val_new_str(p->arena, value));
    }
    return labels;
}

static void add_providers(struct arena *a, const char *path, const char *programs,
                          struct image_provider **list)
{
    struct slice text;
    struct err_ctx ec = {{0}};
    options_require(str_read_file(a, path, &text, &ec), &ec);
    const char *fault = image_providers_parse(a, text, programs, list);
    if (fault != NULL) {
        options_fail("%s: %s", path, fault);
    }
}

static const struct image_provider *image_providers(struct program *p)
{
    struct arena *a = p->arena;
    const char *path = option_text(p->flags, "image-credential-provider-config");
    const char *programs = option_text(p->flags, "image-credential-provider-bin-dir");
    if (path == NULL || programs == NULL) {
        options_check(path != programs ? "give both --image-credential-provider-config and "
                                         "--image-credential-provider-bin-dir, or neither"
                                       : NULL);
        return NULL;
    }
    struct image_provider *list = NULL;
    struct stat status;
    if (stat(path, &status) != 0 || !S_ISDIR(status.st_mode)) {
        add_providers(a, path, programs, &list);
    }
    VAL_EACH (name, host_list(a, path)) {
        if (str_ends(name->string, ".json") || str_ends(name->string, ".yaml") ||
            str_ends(name->string, ".yml")) {
            add_providers(a, host_join(a, path, name->string), programs, &list);
        }
    }
    if (list == NULL) {
        options_fail("%s names no credential provider", path);
    }
    LINKED_EACH (provider, list) {
        const char *program = provider->words[0];
        options_check(access(program, X_OK) != 0
                          ? host_fault(a, "run the credential provider", program)
                          : NULL);
    }
    return list;
}

/* Links stay in the path, because CSI drivers mount it under the name that was given. */
static const char *make_root(struct program *p)
{
    struct arena *a = p->arena;
    const char *root = flag_text(p->flags, "root-dir");
    char here[PATH_MAX];
    options_check(root[0] == '\0' ? "--root-dir must not be empty" : NULL);
    if (root[0] != '/' && getcwd(here, sizeof(here)) != NULL) {
        root = host_join(a, here, root);
    }
    umask(022); /* the modes within volumes must not depend on the caller */
    for (const char *const *name = STRINGS("pods", "plugins", "plugins_registry"); *name != NULL;
         name++) {
        options_check(host_make_dirs(a, host_join(a, root, *name), 0750));
    }
    if (option_text(p->flags, "cert-dir") == NULL) {
        option_default(p->flags, "cert-dir", host_join(a, root, "pki"));
        options_check(option_text(p->flags, "cert-dir") == NULL ? "--cert-dir must not be empty"
                                                                : NULL);
    }
    return root;
}

struct node_config *kubelet_settings(struct program *p, struct val *config)
{
    const char *cloud = flag_text(p->flags, "cloud-provider");
    if (!str_in(cloud, STRINGS("", "external"))) {
        options_fail("--cloud-provider must be empty or external");
    }
    read_config(p, config);
    struct node_config *settings = xarena_alloc(p->arena, sizeof(*settings));
    *settings = (struct node_config){
        .config = config,
        .name = node_name(p),
        .version = KUBE_BUILD_VERSION,
        .node_ips = option_list(p->flags, "node-ip"),
        .labels = node_labels(p),
        .external_cloud = cloud[0] != '\0',
        .image_providers = image_providers(p),
    };
    settings->root_dir = make_root(p);
    return settings;
}
