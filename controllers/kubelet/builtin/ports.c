/* ports.c - tell the controller which ports of load balancers the host's own programs use.
 *
 * The kernel's tables are read, because a trial bind could take the port from a starting program.
 * A row is "0: 0100007F:0016 00000000:0000 0A ...": the local and the remote address, and the state.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/http/fields.h"
#include "base/ip.h"
#include "controllers/frame/records.h"
#include "controllers/kubelet/builtin/internal.h"

#define PERIOD_MS 10000u
#define HOLD_MS 60000u  /* a port stays taken for so long, because its program may be restarting */
#define PORTS_MAX 1024u /* of all Services; those of younger ones stay unchecked */
#define ROW_BYTES 512u
#define WORD_DIGITS 8u

/* The digits are 32-bit words in the host's byte order. */
static bool parse_address(const char *digits, struct ip *out)
{
    uint32_t words[4] = {0};
    size_t len = strlen(digits);
    for (size_t i = 0; i < len / WORD_DIGITS; i++) {
        char word[WORD_DIGITS + 1] = {0};
        words[i] = (uint32_t)strtoul(memcpy(word, digits + i * WORD_DIGITS, WORD_DIGITS), NULL, 16);
    }
    char text[INET6_ADDRSTRLEN];
    return inet_ntop(len == WORD_DIGITS ? AF_INET : AF_INET6, words, text, sizeof(text)) != NULL &&
           ip_parse(slice_str(text), out);
}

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

bool ports_read_table(struct arena *a, const char *path, const char *protocol,
                      const struct val *addresses, struct dict *taken)
{
    FILE *table = fopen(path, "re");
    if (table == NULL) {
        return errno == ENOENT; /* on a host without IPv6 */
    }
    bool is_tcp = str_eq(protocol, "TCP");
    char row[ROW_BYTES];
    while (fgets(row, sizeof(row), table) != NULL) {
        char digits[4 * WORD_DIGITS + 1];
        char port[5];
        char state[3];
        struct ip bound;
        if (sscanf(row, "%*s %32[0-9A-F]:%4[0-9A-F] %*s %2[0-9A-F]", digits, port, state) != 3) {
            continue;
        }
        bool waits = strtol(state, NULL, 16) == (is_tcp ? TCP_LISTEN : TCP_CLOSE);
        if (is_tcp && !waits) {
            break; /* listeners come first, and a busy host has many connections */
        }
        if (waits && parse_address(digits, &bound) && covers(&bound, addresses)) {
            dict_add(taken, slice_str(str_printf(a, "%s/%ld", protocol, strtol(port, NULL, 16))));
        }
    }
    bool complete = ferror(table) == 0;
    (void)fclose(table); /* it was only read */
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
            *until_ms = now_ms + HOLD_MS;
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
