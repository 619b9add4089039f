/* host_ports.c - see host_ports.h. The periodic task and the pods' jobs sync under one lock. */
#include "node/kubelet/network/host_ports.h"

#include <fnmatch.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/task/periodic.h"
#include "base/files.h"
#include "base/mem.h"
#include "controllers/client/interfaces.h"
#include "node/kubelet/cluster/events.h"
#include "node/kubelet/network/cni_file.h"
#include "node/kubelet/network/port_rules.h"
#include "node/kubelet/pod/config.h"
#include "node/kubelet/run/isolation.h"
#include "node/netlink/nft.h"
#include "node/netlink/routing.h"

#define TABLE "pintle-ports"
#define RULES_FILE POD_NETWORK_STATE "/host-ports.json"
#define PODS_WAIT_MS 250u       /* while some pods are not known */
#define RESERVED_CHECK_MS 5000u /* nothing announces a change of the reserved ports */
#define RETRY_FIRST_MS 500u
#define RETRY_MAX_MS 30000u

struct host_ports {
    const struct pod_network_config *config;
    struct kubelet *k;
    void (*changed)(void *arg);
    void *arg;
    struct periodic periodic;
    struct task_lock *locks;
    struct nft_table table;
    struct arena *arena;     /* owned: for `rules` */
    struct port_rules rules; /* as last written */
    bool is_finished;        /* all that follows a write is done */
    bool knows_pods;
    uint64_t pause_ms;
    char *error; /* owned; may be NULL */
};

struct flow_change {
    struct port_rules before, after;
    struct ip *own; /* the host's addresses */
    size_t n_own;
    const struct reserved_ports *reserved;
};

static bool has_host_port(const struct val *ports)
{
    VAL_EACH (port, ports) {
        if (val_int(port, "host_port") > 0) {
            return true;
        }
    }
    return false;
}

/* A pod that an add-on has connected gets its host ports from that. */
static struct port_owner *list_owners(const struct host_ports *h, struct arena *a, bool *has_all)
{
    if (h->config->cni_dir == NULL) {
        *has_all = true;
        return NULL;
    }
    struct port_owner *owners = pods_port_owners(h->k, a, has_all);
    LINKED_EACH (owner, owners) {
        const char *address = val_str(val_first(owner->addresses), "ip");
        if (!has_host_port(owner->ports) ||
            access(path_join(a, POD_NETWORK_LEASES, address), F_OK) != 0) {
            owner->ports = NULL;
        }
    }
    return owners;
}

/* The kernel routes a loopback address through a link only with this setting. */
static const char *admit_loopback(struct port_rules rules, struct arena *a)
{
    struct netlink nl = netlink_open(NETLINK_ROUTE, 0);
    const char *error = nl.socket == NULL ? str_copy(a, nl.reason) : NULL;
    for (size_t i = 0; i < rules.n && error == NULL; i++) {
        unsigned link = 0;
        char name[IF_NAMESIZE];
        if (port_rule_serves_loopback(&rules.items[i]) &&
            routing_link_towards(&nl, &rules.items[i].pod.ip, &link) &&
            if_indextoname(link, name) != NULL && fnmatch(POD_NETWORK_LINKS, name, 0) == 0) {
            const char *path = str_printf(a, "/proc/sys/net/ipv4/conf/%s/route_localnet", name);
            error = str_starts(file_read_kernel(a, path), "0")
                        ? file_write(a, path, slice_str("1"), 0644)
                        : NULL;
        }
    }
    netlink_close(&nl);
    return error;
}

static bool is_stale(const struct flow *flow, void *arg)
{
    const struct flow_change *change = arg;
    bool is_local = flow->asked.ip.len == 4 && ip_is_loopback(&flow->asked.ip);
    for (size_t i = 0; i < change->n_own && !is_local; i++) {
        is_local = ip_cmp(&change->own[i], &flow->asked.ip) == 0;
    }
    return port_rules_end_flow(change->before, change->after, flow, is_local, change->reserved);
}

static bool has_family(struct port_rules rules, bool ipv6)
{
    for (size_t i = 0; i < rules.n; i++) {
        if ((rules.items[i].pod.ip.len == 16) == ipv6) {
            return true;
        }
    }
    return false;
}

static const char *end_flows(const struct host_ports *h, struct port_rules after, struct task *task,
                             struct arena *a)
{
    const struct val *addresses = interface_addresses(a, NULL);
    if (addresses == NULL) {
        return INTERFACES_UNKNOWN;
    }
    struct flow_change change = {.before = h->rules,
                                 .after = after,
                                 .own = xarena_calloc(a, addresses->len + 1, sizeof(struct ip)),
                                 .reserved = h->config->reserved};
    VAL_EACH (address, addresses) {
        change.n_own += ip_parse(val_slice(address, ""), &change.own[change.n_own]);
    }
    for (int ipv6 = 0; ipv6 < 2; ipv6++) {
        struct err_ctx ec = {{0}};
        if ((has_family(change.before, ipv6) || has_family(after, ipv6)) &&
            conntrack_delete(task, ipv6 ? AF_INET6 : AF_INET, is_stale, &change, &(uint64_t){0},
                             &ec) != OK) {
            return str_copy(a, ec.text);
        }
    }
    return NULL;
}

static void remember(struct host_ports *h, struct slice encoded)
{
    arena_destroy(&h->arena);
    h->arena = xarena_create(0);
    h->rules = port_rules_decode(h->arena, slice_str(str_of_slice(h->arena, encoded)));
}

/* What follows a write of the table. */
static const char *finish(struct host_ports *h, struct port_rules rules, const char *encoded,
                          struct task *task, struct arena *a)
{
    struct err_ctx ec = {{0}};
    const char *error = admit_loopback(rules, a);
    const char *failure = rules.n + h->rules.n > 0 ? end_flows(h, rules, task, a) : NULL;
    if (failure != NULL) { /* a kernel may lack the module, and the ports work without it */
        log_warn(h->k->log, "cannot end the stale flows of host ports", F_STR("error", failure));
    }
    if (rules.n == 0) {
        (void)unlink(RULES_FILE);
    } else if (replace_file(RULES_FILE, slice_str(encoded), 0600, &ec) != OK) {
        error = str_copy(a, ec.text);
    }
    return error;
}

static void set_fault(struct host_ports *h, const char *error)
{
    if (!str_eq(str_or(error, ""), str_or(h->error, ""))) {
        free(h->error);
        h->error = error != NULL ? xstrdup(error) : NULL;
        h->changed(h->arg);
    }
}

/* Returns the error only if the table is not as it should be. */
static const char *sync_locked(struct host_ports *h, struct task *task, struct arena *a)
{
    struct err_ctx ec = {{0}};
    bool has_all = false;
    const struct port_owner *owners = list_owners(h, a, &has_all);
    struct port_rules rules = port_rules_plan(a, h->rules, owners, has_all);
    const char *encoded = port_rules_encode(a, rules);
    bool has_changed = !str_eq(encoded, port_rules_encode(a, h->rules));
    if (has_changed) {
        reserved_refresh(h->config->reserved);
    }
    const char *content = port_rules_table(a, rules, h->config->reserved);
    h->knows_pods = has_all;
    h->is_finished &= nft_table_holds(&h->table, content) && !has_changed;
    if (nft_table_write(&h->table, task, content, &ec) != OK) {
        const char *error = str_printf(a, "cannot publish host ports: %s", ec.text);
        set_fault(h, error);
        return error;
    }
    const char *error = NULL;
    if (!h->is_finished) {
        const char *failure = finish(h, rules, encoded, task, a);
        remember(h, slice_str(encoded));
        h->is_finished = failure == NULL;
        error = failure != NULL ? str_printf(a, "cannot publish host ports: %s", failure) : NULL;
    }
    set_fault(h, error);
    return NULL;
}

static const char *sync_rules(struct host_ports *h, struct task *task, struct arena *a)
{
    struct task_lock lock;
    task_lock_acquire(&h->locks, &lock, task, TABLE);
    const char *error = sync_locked(h, task, a);
    task_lock_release(&h->locks, &lock);
    return error;
}

static uint64_t keep(void *arg, struct task *task, struct arena *a)
{
    struct host_ports *h = arg;
    (void)sync_rules(h, task, a);
    if (h->error != NULL) {
        return task_back_off(&h->pause_ms, RETRY_FIRST_MS, RETRY_MAX_MS);
    }
    h->pause_ms = 0;
    bool waits = !h->knows_pods && h->rules.n > 0;
    return waits ? PODS_WAIT_MS : h->rules.n > 0 ? RESERVED_CHECK_MS : PERIODIC_WHEN_WOKEN;
}

static void on_damage(void *ports)
{
    host_ports_wake(ports);
}

struct host_ports *host_ports_start(const struct pod_network_config *config, struct kubelet *k,
                                    void (*changed)(void *arg), void *arg)
{
    struct host_ports *h = xalloc(sizeof(*h));
    struct arena *a = xarena_create(0);
    *h = (struct host_ports){.config = config, .k = k, .changed = changed, .arg = arg};
    const char *error = NULL;
    remember(h, file_read(a, RULES_FILE, &error));
    if (error != NULL) { /* the rules come back as the pods become known */
        log_warn(k->log, "cannot read the saved host ports", F_STR("error", error));
    }
    arena_destroy(&a);
    nft_listener_start(&h->table.listener, config->nft, TABLE, on_damage, h);
    periodic_start(&h->periodic, config->tasks, keep, h);
    pods_publish_by(k, h);
    return h;
}

void host_ports_destroy(struct host_ports **ports)
{
    struct host_ports *h = *ports;
    *ports = NULL;
    nft_listener_stop(&h->table.listener);
    arena_destroy(&h->arena);
    free(h->error);
    free(h);
}

const char *host_ports_error(const struct host_ports *ports)
{
    return ports->error;
}

/* Each part may be absent, so failures are no news. */
void host_ports_remove(struct task *task)
{
    (void)!nft_table_remove(task, TABLE, NULL);
    (void)unlink(RULES_FILE);
}

void host_ports_wake(struct host_ports *ports)
{
    if (ports != NULL) {
        periodic_wake(&ports->periodic);
    }
}

const char *host_ports_settle(struct host_ports *ports, struct task *task, struct arena *a,
                              const struct val *pod, const struct val *addresses)
{
    if (ports == NULL || val_bool(pod, "spec.hostNetwork")) {
        return NULL;
    }
    bool waits = false;
    VAL_EACH (entry, addresses) {
        struct ip ip;
        waits |= ip_parse(val_slice(entry, "ip"), &ip) &&
                 (port_rules_lead_to(ports->rules, &ip) ||
                  (has_host_port(pod_port_mappings(a, pod)) &&
                   access(path_join(a, POD_NETWORK_LEASES, ip_text(a, &ip)), F_OK) == 0));
    }
    const char *error = waits ? sync_rules(ports, task, a) : NULL;
    const char *conflict =
        port_rules_conflict(a, ports->rules, val_str(pod, "metadata.uid"), ports->config->reserved);
    if (conflict != NULL) {
        pod_event(ports->k, pod, NULL, "Warning", "PortConflict", "%s", conflict);
    }
    if (waits && ports->error != NULL) {
        host_ports_wake(ports); /* it tries again */
    }
    return error;
}
