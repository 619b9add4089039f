/* Which of a host's addresses it gives to others. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/resource.h>

#include <cmocka.h>
#include <linux/if.h>

#include "base/linked.h"
#include "base/local_address.h"

#define ETHERNET (IFF_UP | IFF_LOWER_UP | IFF_BROADCAST)

/* Each address is "LINK RANGE", perhaps with one more word. They are in the kernel's order. */
static const struct local_address *list_of(struct arena *a, const char *text)
{
    struct local_address *first = NULL;
    struct local_address **tail = &first;
    STRINGS_EACH (item, str_split(a, text, ',')) {
        const char *const *words = str_split(a, str_trim(a, *item), ' ');
        LINKED_APPEND(own, a, tail);
        own->link = words[0];
        assert_true(cidr_parse(slice_str(words[1]), &own->subnet));
        own->is_unstable = str_in("unstable", words);
        own->link_flags = str_in("tunnel", words)      ? IFF_UP | IFF_LOWER_UP | IFF_POINTOPOINT
                          : str_in("dummy", words)     ? ETHERNET | IFF_NOARP
                          : str_in("unplugged", words) ? IFF_UP | IFF_BROADCAST
                                                       : ETHERNET;
    }
    return first;
}

static const struct row {
    const char *claim, *addresses;
    const char *route; /* its source address, or its link; "/6" behind that demands IPv6 */
    const char *chosen, *others;
} rows[] = {
    {"loopback and link-local addresses are no candidates",
     "lo 127.0.0.1/8, eth0 169.254.3.4/16, lo ::1/128, eth0 fe80::1/64", "", "", ""},
    {"the link of the route wins", "eth0 10.0.0.1/24, eth1 10.1.0.1/24", "10.1.0.1", "10.1.0.1",
     "10.0.0.1 on eth0"},
    {"a route may be known by its link", "eth0 10.0.0.1/24, eth1 10.1.0.1/24", "eth1", "10.1.0.1",
     "10.0.0.1 on eth0"},
    {"without a route, the first link wins", "eth0 10.0.0.1/24, eth1 10.1.0.1/24", "", "10.0.0.1",
     "10.1.0.1 on eth1"},
    {"bridges of containers are skipped",
     "docker0 172.17.0.1/16, br-0a1b2c3d4e5f 172.18.0.1/16, cni0 10.244.0.1/24, "
     "veth0a1b2c3d 10.244.0.1/32, virbr0 192.168.122.1/24, "
     "kube-ipvs0 10.96.0.1/32 dummy, eth0 10.0.0.1/24",
     "", "10.0.0.1", ""},
    {"a host with nothing else has no candidate, and its bridge is named",
     "lo 127.0.0.1/8, docker0 172.17.0.1/16", "", "", "172.17.0.1 on docker0"},
    {"a bridge of containers does not make an IPv6 host take IPv4",
     "docker0 172.17.0.1/16, eth0 2001:db8::1/64", "", "2001:db8::1", ""},
    {"a bridge counts if the route uses it", "eth0 10.0.0.1/24, docker0 172.17.0.1/16",
     "172.17.0.1", "172.17.0.1", "10.0.0.1 on eth0"},
    {"the host's own bridges count", "br-lan 10.0.0.1/24, vmbr0 10.1.0.1/24", "", "10.0.0.1",
     "10.1.0.1 on vmbr0"},
    {"a temporary address stands for its link",
     "eth0 2001:db8:9::1/64, eth1 2001:db8::a:b/64 unstable, eth1 2001:db8::1/64", "2001:db8::a:b",
     "2001:db8::1", "2001:db8:9::1 on eth0"},
    {"an unstable address is never chosen", "eth0 2001:db8::1/64 unstable", "2001:db8::1", "",
     "2001:db8::1 on eth0"},
    {"the oldest IPv6 address wins over the kernel's source",
     "eth0 2001:db8::99/64, eth0 2001:db8::1/64", "2001:db8::99", "2001:db8::1",
     "2001:db8::99 on eth0"},
    {"a single address loses, even if it is older", "eth0 2001:db8::1/64, eth0 2001:db8::99/128",
     "2001:db8::99", "2001:db8::1", "2001:db8::99 on eth0"},
    {"a single address serves if there is no other", "eth0 10.0.0.1/32, eth1 10.1.0.1/24",
     "10.0.0.1", "10.0.0.1", "10.1.0.1 on eth1"},
    {"the oldest IPv4 address wins", "eth0 10.0.0.1/24, eth0 10.0.0.99/24", "eth0", "10.0.0.1",
     "10.0.0.99 on eth0"},
    {"an IPv4 source that the route names wins", "eth0 10.0.0.1/24, eth0 10.0.0.2/24", "10.0.0.2",
     "10.0.0.2", "10.0.0.1 on eth0"},
    {"that may be on the loopback link", "lo 127.0.0.1/8, lo 10.9.9.9/32 dummy, eth0 10.0.0.1/31",
     "10.9.9.9", "10.9.9.9", "10.0.0.1 on eth0"},
    {"a route from a unique local address gets one", "eth0 fd00::1/64, eth0 2001:db8::1/64",
     "fd00::1", "fd00::1", "2001:db8::1 on eth0"},
    {"a route of IPv6 gets IPv6", "eth0 10.0.0.1/24, eth0 2001:db8::1/64", "2001:db8::1",
     "2001:db8::1", "10.0.0.1 on eth0"},
    {"otherwise IPv4 comes first", "eth0 2001:db8::1/64, eth1 10.0.0.1/24", "", "10.0.0.1",
     "2001:db8::1 on eth0"},
    {"one family may be demanded", "eth0 10.0.0.1/24, eth1 2001:db8::1/64", "eth0/6", "2001:db8::1",
     ""},
    {"Ethernet wins over a tunnel and a dummy",
     "wg0 10.8.0.1/24 tunnel, dummy0 10.7.0.1/24 dummy, eth0 10.0.0.1/24", "", "10.0.0.1",
     "10.8.0.1 on wg0, 10.7.0.1 on dummy0"},
    {"a link without a carrier comes last", "eth0 10.0.0.1/24 unplugged, wg0 10.8.0.1/24 tunnel",
     "", "10.8.0.1", "10.0.0.1 on eth0"},
};

static void each_host_takes_its_best_address_and_names_the_others(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    for (const struct row *r = rows; r < rows + ARRAY_LEN(rows); r++) {
        const struct local_address *all = list_of(a, r->addresses);
        struct local_route route = {.ip_len = str_ends(r->route, "/6") ? 16 : 0};
        if (!ip_parse(slice_str(r->route), &route.source)) {
            route = (struct local_route){.link = str_split(a, r->route, '/')[0],
                                         .ip_len = route.ip_len};
        }
        const struct local_address *best = local_address_choose(all, route);
        const char *chosen = best != NULL ? ip_text(a, &best->subnet.ip) : "";
        const char *others = local_address_others(a, all, route.ip_len, chosen);
        if (!str_eq(chosen, r->chosen) || !str_eq(others, r->others)) {
            fail_msg("%s: \"%s\", and \"%s\"", r->claim, chosen, others);
        }
    }
    arena_destroy(&a);
}

static void names_wildcards_and_loopback_are_never_missing(void **state)
{
    (void)state;
    STRINGS_EACH (text, STRINGS("", "a.example", "0.0.0.0", "::", "127.0.0.7", "::1")) {
        assert_false(local_address_is_missing(*text));
    }
}

static void without_a_free_descriptor_no_address_is_missing(void **state)
{
    (void)state;
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, limit.rlim_max}), 0);
    bool is_missing = local_address_is_missing("192.0.2.1");
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_false(is_missing);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_host_takes_its_best_address_and_names_the_others),
        cmocka_unit_test(names_wildcards_and_loopback_are_never_missing),
        cmocka_unit_test(without_a_free_descriptor_no_address_is_missing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
