/* ports.c - tell the controller which ports of load balancers the host's own programs use. */
#include "api/http/fields.h"
#include "controllers/frame/records.h"
#include "node/kubelet/builtin/internal.h"
#include "node/kubelet/host/sockets.h"

#define PERIOD_MS 10000u
#define PORTS_MAX 1024u /* of all Services; those of younger ones stay unchecked */

static bool covers(const struct ip *bound, const struct val *addresses)
{
    VAL_EACH (address, addresses) {
        struct ip ip;
        if (ip_parse(val_slice(address, "address"), &ip) && ip_cmp(&ip, bound) == 0) {
            return true;
        }
    }
    return ip_is_unspecified(bound);
}

static void add_taken(struct arena *a, const struct reserved_port *ports,
                      const struct val *addresses, struct dict *taken)
{
    for (; ports != NULL; ports = ports->next) {
        if (ports->scope == RESERVED_HERE && covers(&ports->address, addresses)) {
            dict_add(taken, slice_str(str_printf(a, "%s/%u", ports->protocol, ports->port)));
        }
    }
}

bool ports_read_table(struct arena *a, const char *path, const char *protocol,
                      const struct val *addresses, struct dict *taken)
{
    const struct reserved_port *sockets = NULL;
    bool complete = host_read_sockets(a, path, protocol, &sockets);
    add_taken(a, sockets, addresses, taken);
    return complete;
}

static struct dict wanted_ports(const struct node_built_ins *all, struct arena *a)
{
    struct dict wanted = {.arena = a};
    struct objects services = follower_list(all->services, a, "");
    objects_sort_by_age(services);
    OBJECTS_EACH (service, services) {
        bool asks = meta_condition(service, BALANCER_CONDITION) != NULL &&
                    val_count(service, "spec.ports") <= BALANCER_PORTS_MAX;
        VAL_EACH (port, asks ? val_at(service, "spec.ports") : NULL) {
            if (wanted.n < PORTS_MAX) {
                dict_add(&wanted, slice_str(str_printf(a, "%s/%d", val_str(port, "protocol"),
                                                       (int)val_int(port, "port"))));
            }
        }
    }
    return wanted;
}

/* Add the wanted ports that were taken a moment ago. After a start, the Node tells which they are. */
static void hold_ports(struct node_built_ins *all, const struct dict *wanted, struct dict *taken)
{
    const char *reported = meta_annotation(built_ins_node(all), BALANCER_TAKEN_ANNOTATION);
    uint64_t now_ms = loop_now_ms(all->kubelet->loop);
    struct dict holds = {0};
    DICT_EACH (port, wanted) {
        const char *key = (const char *)port->key.data;
        const uint64_t *old_ms = records_find(&all->holds, key);
        uint64_t *until_ms = records_ensure(&holds, key, sizeof(*until_ms));
        *until_ms = old_ms != NULL ? *old_ms : 0;
        if (dict_get(taken, port->key) != NULL ||
            (old_ms == NULL && reported != NULL && http_list_has(reported, key))) {
            *until_ms = now_ms + RESERVED_HOLD_MS;
        }
        if (*until_ms > now_ms) {
            dict_add(taken, port->key);
        }
    }
    records_clear(&all->holds);
    all->holds = holds;
}

uint64_t ports_check(void *arg, struct task *task, struct arena *a)
{
    static const char *const tables[][2] = {{"/proc/net/tcp", "TCP"},
                                            {"/proc/net/tcp6", "TCP"},
                                            {"/proc/net/udp", "UDP"},
                                            {"/proc/net/udp6", "UDP"}};
    struct chore *chore = arg;
    if (!follower_is_loaded(chore->all->services) || built_ins_node(chore->all) == NULL) {
        return PERIODIC_WHEN_WOKEN;
    }
    struct dict wanted = wanted_ports(chore->all, a);
    struct dict taken = {.arena = a};
    const struct val *addresses = val_at(built_ins_node(chore->all), "status.addresses");
    for (size_t i = 0; wanted.n > 0 && i < ARRAY_LEN(tables); i++) {
        if (!ports_read_table(a, tables[i][0], tables[i][1], addresses, &taken)) {
            log_warn(chore->all->kubelet->log, "cannot read sockets", F_STR("path", tables[i][0]));
            return PERIOD_MS;
        }
    }
    add_taken(a, chore->all->reserved->first, addresses, &taken);
    hold_ports(chore->all, &wanted, &taken);
    struct bytes free_ports = {0};
    struct bytes taken_ports = {0};
    DICT_EACH (port, &wanted) {
        struct bytes *list = dict_get(&taken, port->key) != NULL ? &taken_ports : &free_ports;
        bytes_printf(list, "%s%s", list->len > 0 ? "," : "", (const char *)port->key.data);
    }
    struct val *patch = val_new_map(a);
    built_ins_set(a, patch, "annotations", BALANCER_FREE_ANNOTATION,
                  str_take_bytes(a, &free_ports));
    built_ins_set(a, patch, "annotations", BALANCER_TAKEN_ANNOTATION,
                  taken_ports.len > 0 ? str_take_bytes(a, &taken_ports) : NULL);
    return built_ins_answer(chore, task, a, patch, false,
                            wanted.n > 0 ? PERIOD_MS : PERIODIC_WHEN_WOKEN);
}
