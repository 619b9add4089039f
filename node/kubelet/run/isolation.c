/* isolation.c - hands the pods to NetworkPolicy and host ports, and lets containers wait for them. */
#include "node/kubelet/run/isolation.h"

#include "base/hash.h"
#include "node/kubelet/network/host_ports.h"
#include "node/kubelet/run/job.h"
#include "node/netlink/routing.h"

#define WAIT_MAX_MS 30000u /* over: the start fails, and is tried again */
#define LOOK_FIRST_MS 2u
#define LOOK_MAX_MS 100u
#define FIRST_LOOK_MAX_NS UINT64_C(10000000000) /* over: the rules go on without that pod */

static uint64_t hash_of_id(const char *id)
{
    return hash64(id, strlen(id)) | 1;
}

/* The runtime may have given the addresses of a dead sandbox to another pod. */
struct val *pod_record_addresses(const struct pod_record *r, struct arena *a)
{
    if (r->seen_arena == NULL) {
        return val_clone(a, val_at(r->machine.status, "podIPs"));
    }
    const struct cri_item *sandbox = r->machine.seen.sandboxes;
    bool runs = cri_is(sandbox, CRI_RUNNING);
    LINKED_EACH (container, r->machine.seen.containers) {
        runs |= container->state == CRI_RUNNING;
    }
    struct val *list = val_new_list(a);
    for (size_t i = 0; runs && sandbox != NULL && sandbox->ips[i] != NULL; i++) {
        val_set_str(a, val_push(list, val_new_map(a)), "ip", sandbox->ips[i]);
    }
    return list;
}

void pods_isolate_by(struct kubelet *k, struct netpol *netpol)
{
    if (k->pods != NULL) {
        k->pods->netpol = netpol;
        pod_addresses_wake(k->pods);
    }
}

void pods_stamp_lease(const struct kubelet *k, struct arena *a, struct val *lease)
{
    if (k->settings->enforces_policies) {
        netpol_stamp_lease(k->pods != NULL ? k->pods->netpol : NULL, a, lease);
    } else {
        netpol_unstamp_lease(lease);
    }
}

bool pods_are_observed(const struct node_pods *pods)
{
    DICT_EACH_VALUE (const struct pod_record, r, &pods->records) {
        if (r->seen_arena == NULL && r->may_be_running &&
            node_timing_begin() - r->arrived_ns < FIRST_LOOK_MAX_NS) {
            return false;
        }
    }
    return pods->all_known;
}

bool pods_with_network(const struct kubelet *k, struct arena *a, struct objects *out)
{
    if (k->pods == NULL || !pods_are_observed(k->pods)) {
        return false;
    }
    struct objects stored = follower_list(k->pods->bound, a, "");
    *out = (struct objects){
        .items = xarena_calloc(a, stored.n + k->pods->records.n + 1, sizeof(*out->items))};
    for (size_t i = 0; i < stored.n; i++) { /* a held pod has only its mirror pod */
        const struct val *pod = stored.items[i];
        if (pod_is_mirror(pod) && !val_bool(pod, "spec.hostNetwork") &&
            pods_is_held(k, meta_annotation(pod, POD_MIRROR_ANNOTATION))) {
            out->items[out->n++] = pod;
        }
    }
    DICT_EACH_VALUE (const struct pod_record, r, &k->pods->records) {
        if (!val_bool(r->machine.pod, "spec.hostNetwork")) {
            struct val *pod = val_clone(a, r->machine.pod);
            val_set(a, pod, "status.podIPs", pod_record_addresses(r, a));
            out->items[out->n++] = pod;
        }
    }
    return true;
}

bool pod_job_is_filtered(const struct pod_job *job)
{
    return job->k->settings->enforces_policies && !val_bool(job->pod, "spec.hostNetwork");
}

struct pod_wait pod_job_begin_wait(const struct pod_job *job)
{
    return (struct pod_wait){.deadline_ms = loop_now_ms(job->k->loop) + WAIT_MAX_MS};
}

bool pod_job_wait(struct pod_job *job, struct pod_wait *wait)
{
    return task_sleep(job->task, task_back_off(&wait->pause_ms, LOOK_FIRST_MS, LOOK_MAX_MS)) &&
           !job->canceled && loop_now_ms(job->k->loop) < wait->deadline_ms;
}

static bool is_sandbox_unused(const struct pod_job *job)
{
    const char *id = cri_id(job->seen.sandboxes);
    LINKED_EACH (container, job->seen.containers) {
        if (str_eq(container->sandbox_id, id)) {
            return false;
        }
    }
    return job->record->cleared_sandbox != hash_of_id(id);
}

/* Packets that came before the rules may wait for the pod's hardware address, with IPv6 for some
 * seconds. They go with the neighbor's entry. */
static void drop_waiting_packets(struct pod_job *job, const struct val *addresses)
{
    struct netlink nl = netlink_open(NETLINK_ROUTE, 0);
    VAL_EACH (address, addresses) {
        struct net_neighbor pod = {0};
        if (ip_parse(val_slice(address, ""), &pod.ip) &&
            !(routing_link_towards(&nl, &pod.ip, &pod.link) &&
              routing_delete_neighbor(&nl, &pod))) {
            log_warn(job->k->log, "cannot drop the packets that wait for a new pod",
                     F_STR("error", nl.reason));
        }
    }
    netlink_close(&nl);
}

static void end_former_flows(struct pod_job *job, struct netpol *netpol)
{
    struct val *addresses = val_new_list(job->a);
    VAL_EACH (entry, pod_record_addresses(job->record, job->a)) {
        val_push(addresses, val_new_str(job->a, val_str(entry, "ip")));
    }
    if (netpol_settings(netpol)->pod_links != NULL) { /* an add-on's entries may be permanent */
        drop_waiting_packets(job, addresses);
    }
    netpol_end_flows(netpol, job->task, job->a, addresses);
}

/* A pod that has had a container needs no API for the next one, and a static pod never does. */
static const char *await_policies(struct pod_job *job)
{
    static const char late[] =
        "the pod's network policies are not in force yet: see the conditions of its Node";
    struct pod_record *r = job->record;
    struct pod_wait wait = pod_job_begin_wait(job);
    while (r->pods->netpol == NULL) { /* the kubelet starts before the pod network does */
        if (!pod_job_wait(job, &wait)) {
            return late;
        }
    }
    struct netpol *netpol = r->pods->netpol;
    if (r->cleared_sandbox == 0 && job->seen.containers == NULL && r->file == NULL &&
        !netpol_catch_up(netpol, job->task, job->a, job->pod, wait.deadline_ms, &job->canceled)) {
        return late;
    }
    bool is_unused = is_sandbox_unused(job);
    const char *error = is_unused ? pod_job_await_addresses(job, &wait) : NULL;
    if (error != NULL) {
        return error;
    }
    wait.pause_ms = 0;
    for (uint64_t ticket = netpol_pods_changed(netpol);
         !netpol_covers(netpol, r->machine.pod, ticket);) {
        if (!pod_job_wait(job, &wait)) {
            return late;
        }
    }
    if (is_unused && netpol_may_have_policies(netpol)) { /* from now on the rules judge new ones */
        end_former_flows(job, netpol);
    }
    r->cleared_sandbox = hash_of_id(cri_id(job->seen.sandboxes));
    return NULL;
}

const char *pod_job_await_policies(struct pod_job *job)
{
    const char *error = pod_job_is_filtered(job) ? await_policies(job) : NULL;
    job->outcome.reason = error != NULL ? POD_CONFIG_ERROR : job->outcome.reason;
    return error;
}

void pods_publish_by(struct kubelet *k, struct host_ports *ports)
{
    if (k->pods != NULL) {
        k->pods->ports = ports;
    }
}

struct port_owner *pods_port_owners(const struct kubelet *k, struct arena *a, bool *has_all)
{
    struct port_owner *owners = NULL;
    struct port_owner **tail = &owners;
    *has_all = pods_are_known(k);
    if (k->pods == NULL) {
        return NULL;
    }
    LINKED_EACH (sandbox, k->pods->held) {
        LINKED_APPEND(owner, a, tail);
        *owner = (struct port_owner){.uid = sandbox->uid, .is_unknown = true};
    }
    DICT_EACH_VALUE (const struct pod_record, r, &k->pods->records) {
        if (!val_bool(r->machine.pod, "spec.hostNetwork")) {
            bool is_closed = r->closed_sandbox == hash_of_id(cri_id(r->machine.seen.sandboxes));
            LINKED_APPEND(owner, a, tail);
            *owner =
                (struct port_owner){.uid = r->uid,
                                    .is_unknown = r->seen_arena == NULL,
                                    .ports = pod_port_mappings(a, r->machine.pod),
                                    .addresses = is_closed ? NULL : pod_record_addresses(r, a)};
            *has_all &= !owner->is_unknown;
        }
    }
    return owners;
}

const char *pod_job_await_ports(struct pod_job *job)
{
    const char *error = host_ports_settle(job->k->pods->ports, job->task, job->a, job->pod,
                                          pod_record_addresses(job->record, job->a));
    job->outcome.reason = error != NULL ? POD_CONFIG_ERROR : job->outcome.reason;
    return error;
}

/* A failure does not keep the pod: the next owner of its addresses waits instead. */
void pod_job_close_ports(struct pod_job *job)
{
    struct pod_record *r = job->record;
    if (str_eq(job->action.id, cri_id(r->machine.seen.sandboxes))) {
        r->closed_sandbox = hash_of_id(job->action.id);
        (void)!host_ports_settle(job->k->pods->ports, job->task, job->a, job->pod,
                                 pod_record_addresses(r, job->a));
    }
}
