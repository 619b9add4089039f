/* node_host.c - see node_host.h. */
#include "tools/pintle-kube/node_host.h"

#include <stdio.h>

#include "cluster/host/act/service.h"
#include "cluster/runtime/act/runtime.h"

const struct option_group node_host_options = {.flags = node_host_flags};

static struct check_needs needs_of(struct program *p, const struct node_config *settings,
                                   const char *cni_dir)
{
    const char *const *skipped = option_list(p->flags, OPT_SKIP_CHECKS);
    const char *const *names = checks_names(p->arena);
    STRINGS_EACH (name, skipped) {
        if (!str_in(*name, names)) {
            options_fail("--skip-checks: %s is none of %s", str_quote(p->arena, *name),
                         str_join(p->arena, names, ", "));
        }
    }
    return (struct check_needs){settings, cni_dir, skipped};
}

void node_host_check(struct program *p, const struct node_config *settings,
                     const struct cluster_record *record)
{
    struct arena *a = p->arena;
    struct node_config rooted = *settings;
    rooted.root_dir = flag_text(p->flags, OPT_ROOT_DIR);
    const struct check_needs needs = needs_of(
        p, &rooted,
        record_has(record, "pod-network") ? option_text(p->flags, OPT_CNI_CONF_DIR) : NULL);
    if (!option_on(p->flags, OPT_CHECK_HOST)) {
        return;
    }
    struct check_facts facts = {.skipped = needs.skipped,
                                .machine = check_facts_read(a, p->task, &needs, &p->stopping)};
    struct cri_facts *runtime = &facts.machine.runtime;
    if (!service_is_running(a, &p->host, &(int64_t){0})) {
        check_facts_add_node_ports(&facts.machine, &needs);
        if (runtime->answer == RUNTIME_SILENT &&
            str_in(runtime->socket, STRINGS(RUNTIME_SOCKET, RUNTIME_SYSTEM_SOCKET))) {
            runtime->answer = RUNTIME_UNASKED; /* the node will start it */
        }
    }
    printf("%s\n", findings_encode(a, checks_run(a, &facts)));
}

void node_host_prepare(struct program *p, const struct node_config *settings,
                       const struct pod_network_config *network)
{
    const struct check_needs needs = needs_of(p, settings, network->cni_dir);
    options_check(node_checks_prepare(p->arena, p->task, &needs));
}

struct node_checks *node_host_start(struct program *p, struct kubelet *kubelet,
                                    const struct pod_network_config *network,
                                    const struct service_proxy *proxy)
{
    const struct node_checks_config config = {
        .host = &p->host,
        .kubelet = kubelet,
        .nft = network->nft,
        .needs = needs_of(p, kubelet->settings, network->cni_dir),
        .smoke_test = {.reader = network->client,
                       .proxy = proxy,
                       .cni_dir = network->cni_dir,
                       .has_default_dns = network->dns.is_default,
                       .has_corefile = option_text(p->flags, OPT_COREFILE) != NULL,
                       .filters = {network->ranges, network->has_firewall}},
    };
    return network->has_joined && !p->stopping ? node_checks_start(&config) : NULL;
}
