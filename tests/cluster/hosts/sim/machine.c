/* machine.c - a healthy machine with one address, and the parts that have tests of their own. */
#include <errno.h>
#include <pthread.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/broker.h"
#include "base/container.h"
#include "base/local_address.h"
#include "base/process.h"
#include "cluster/checks/act/check_facts.h"
#include "cluster/failover/act/failover_pass.h"
#include "cluster/host/act/child_watch.h"
#include "cluster/runtime/act/registries.h"
#include "cluster/runtime/act/runtime_service.h"
#include "cluster/server/internal.h"
#include "cluster/status/act/inspect.h"
#include "cluster/system/broker.h"
#include "cluster/system/server_user.h"
#include "node/kubelet/host/address.h"
#include "node/kubelet/network/dns_service.h"
#include "tests/cluster/hosts/sim/sim.h"
#include "tools/pintle-kube/pulse.h"
#include "tools/pintle-kube/server.h"

#define START_S INT64_C(1800000000)

int64_t host_clock_s(const struct sim_host *h)
{
    return START_S + (int64_t)(sim.now_ms / 1000) + h->clock_ahead_s;
}

SIMULATE(clock_gettime, int, clockid_t clock, struct timespec *out)
{
    if (sim.process == NULL) {
        return REAL(clock_gettime)(clock, out);
    }
    out->tv_sec =
        clock == CLOCK_REALTIME ? host_clock_s(sim.process->host) : (time_t)(sim.now_ms / 1000);
    out->tv_nsec = (long)(sim.now_ms % 1000 * 1000000);
    return 0;
}

SIMULATE(gethostname, int, char *out, size_t len)
{
    memcpy(out, sim.process->host->label, strlen(sim.process->host->label) + 1);
    return 0;
}

SIMULATE(geteuid, uid_t, void)
{
    return 0;
}

SIMULATE(cores_usable, unsigned, void)
{
    return 1;
}

SIMULATE(memory_usable, uint64_t, void)
{
    return 0;
}

SIMULATE(memory_fit_allocator, void, void)
{
}

SIMULATE(process_metrics_register, void, struct metrics *metrics)
{
}

SIMULATE(pthread_create, int, pthread_t *thread, const pthread_attr_t *attributes,
         void *(*run)(void *), void *arg)
{
    return EAGAIN;
}

SIMULATE(inspect_disks, struct disk_failure, struct arena *a, const struct host *host,
         const char *const **unchecked)
{
    return (struct disk_failure){0};
}

/* --- the network card --- */

SIMULATE(socket, int, int family, int type, int protocol)
{
    return -1;
}

SIMULATE(host_address, const char *, struct arena *a, bool ipv6)
{
    return ipv6 ? "::1" : sim.process->host->address;
}

/* A simulated host has no address to offer besides that of host_address. */
SIMULATE(local_address_list, const struct local_address *, struct arena *a)
{
    (void)a;
    return NULL;
}

SIMULATE(host_address_after, const char *, struct arena *a, const char *address)
{
    return sim.process->host->address;
}

SIMULATE(host_is_connected, bool, struct arena *a, bool ipv6)
{
    return !ipv6;
}

SIMULATE(host_is_outward, bool, struct arena *a, const char *address)
{
    return str_eq(address, sim.process->host->address);
}

SIMULATE(host_has_stable_address, bool, struct arena *a, const char *address)
{
    return host_is_outward(a, address);
}

SIMULATE(host_interface_of, const char *, struct arena *a, const char *address)
{
    return host_is_outward(a, address) ? "eth0" : NULL;
}

SIMULATE(host_segment_of, bool, struct arena *a, const char *address, struct cidr *out)
{
    return cidr_parse(slice_str("192.0.2.0/24"), out) && host_is_outward(a, address);
}

SIMULATE(host_uses, const struct host_use *, struct arena *a)
{
    return NULL;
}

SIMULATE(check_facts_add_port, void, struct machine_facts *facts, const char *address,
         struct port_facts port)
{
}

/* --- the server stays root --- */

SIMULATE(server_user_enter, const char *, struct arena *a, const struct host *host,
         const struct val *flags)
{
    return NULL;
}

SIMULATE(broker_is_needed, bool, void)
{
    return false;
}

SIMULATE(broker_open, struct broker *, struct loop *loop, struct task_pool *tasks,
         broker_fn *answer, void *arg, int *child)
{
    return arg;
}

SIMULATE(broker_close, void, struct task *task, struct broker **broker)
{
}

/* --- no child hangs, and nobody notes how one has ended --- */

SIMULATE(child_watch_open, struct child_watch *, const struct host *host, const char *process)
{
    return NULL;
}

SIMULATE(child_watch_page, struct pulse_page *, struct child_watch *watch)
{
    static struct pulse_page page;
    return &page;
}

SIMULATE(child_watch_release, void, struct child_watch *watch)
{
}

SIMULATE(child_watch_note_end, bool, struct child_watch *watch, int status)
{
    return false;
}

SIMULATE(pulse_start, void, struct program *p)
{
}

/* --- the system's container runtime is in order --- */

SIMULATE(runtime_of_host, struct host_runtime, struct arena *a, const struct host *host)
{
    return (struct host_runtime){.kind = RUNTIME_SYSTEM, .reason = ""};
}

SIMULATE(runtime_inspect_system, struct system_runtime, struct arena *a, struct task *task)
{
    return (struct system_runtime){.holds_pods = sim.process->host->runs_pods};
}

SIMULATE(runtime_check, const char *, struct arena *a, const struct host *host, bool changes_node)
{
    return NULL;
}

SIMULATE(runtime_plan_line, const char *, struct arena *a, const struct host *host, bool by_service)
{
    return NULL;
}

SIMULATE(runtime_prepare, const char *, struct arena *a, const struct host *host, bool by_service)
{
    return NULL;
}

SIMULATE(runtime_conclude, void, struct arena *a, const struct host *host)
{
}

SIMULATE(registries_remarks, const char *const *, struct arena *a, const char *dir, bool is_own,
         bool by_service)
{
    return NULL;
}

/* --- no controllers, name service, monitoring or quick failover --- */

SIMULATE(plane_control_check, void, struct program *p)
{
}

SIMULATE(plane_control_reap, void, void)
{
}

SIMULATE(plane_control_start, struct plane_control *, struct program *p, struct api_loops *loops,
         struct control_child *child, struct pulse_page *page)
{
    return NULL;
}

SIMULATE(plane_check_takeover, const char *, struct program *p, struct store *store,
         const char **refusal)
{
    return NULL;
}

SIMULATE(dns_service_reconcile, const char *, struct kube_client *client, struct task *task,
         struct arena *a, struct dns_service_options options)
{
    return NULL;
}

SIMULATE(server_run_monitoring, uint64_t, void *server, struct task *task, struct arena *a)
{
    return PERIODIC_WHEN_WOKEN;
}

SIMULATE(server_failover_start, void, struct host_server *server, struct kube_serve *serve,
         struct metrics *metrics)
{
}
