/* test_filters.c - from the listings of nft and iptables to Pintle's chain, and to advice. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/kubelet/network/filters.h"

#define RANGE "10.244.0.0/16"
#define OPEN "-P INPUT ACCEPT\n-P FORWARD ACCEPT\n"
#define DOCKER "-P INPUT ACCEPT\n-P FORWARD DROP\n-N DOCKER-USER\n-A FORWARD -j DOCKER-USER\n"
#define UFW_OFF "-N ufw-before-input\n-A INPUT -j ufw-before-input\n"
#define UFW DOCKER UFW_OFF "-A ufw-before-input -i lo -j ACCEPT\n"
#define UFW_CHAINS "table ip filter {\n\tchain ufw-before-input {\n\t}\n}\n"
#define FIREWALLD "table inet firewalld {\n}\n"
#define RULES(range)                                                                               \
    "-A PINTLE-FORWARD -s " range " -i veth+ -j ACCEPT\n"                                          \
    "-A PINTLE-FORWARD -d " range " -j ACCEPT\n"                                                   \
    "-A PINTLE-FORWARD -m mark --mark 0x4000/0x4000 -j ACCEPT\n"                                   \
    "-A PINTLE-FORWARD -m conntrack --ctstate DNAT -m conntrack --ctstate RELATED,ESTABLISHED "    \
    "-j ACCEPT\n"
#define JUMP "-A FORWARD -j PINTLE-FORWARD\n"
#define OURS "-N PINTLE-FORWARD\n" JUMP RULES(RANGE)
#define BEGIN "*filter\n:PINTLE-FORWARD - [0:0]\n"
#define UNHOOK "-D FORWARD -j PINTLE-FORWARD\n"
#define ADDS BEGIN RULES(RANGE) JUMP "COMMIT\n"
#define RENEWS BEGIN UNHOOK RULES(RANGE) JUMP "COMMIT\n"
#define REMOVES BEGIN UNHOOK "-X PINTLE-FORWARD\nCOMMIT\n"
#define CHAIN(table, name, hook, policy)                                                           \
    "table " table " {\n\tchain " name " {\n\t\ttype filter hook " hook                            \
    " priority filter; policy " policy ";\n\t}\n}\n"
#define ENABLE "pintle-kube up --enable=firewall"

struct row {
    const char *claim, *chains, *iptables;
    bool is_built_in;
    const char *expected;
};

static struct filters filters_of(const struct row *row)
{
    return (struct filters){
        row->chains, {{"iptables", false, row->iptables}}, row->iptables != NULL};
}

static void the_chain_passes_only_a_bare_policy(void **state)
{
    (void)state;
    static const struct row rows[] = {
        {"an open host needs none", "", OPEN, true, ""},
        {"Docker's policy gets it", "", DOCKER, true, ADDS},
        {"a released cluster gets no rule", "", DOCKER, false, ""},
        {"a good one stays", "", DOCKER OURS, true, ""},
        {"it moves behind a later rule", "", DOCKER OURS "-A FORWARD -s 10.244.1.0/24 -j DROP\n",
         true, RENEWS},
        {"it follows another range", "", DOCKER "-N PINTLE-FORWARD\n" JUMP RULES("10.1.0.0/16"),
         true, RENEWS},
        {"it returns after a flush", "", DOCKER "-N PINTLE-FORWARD\n", true, ADDS},
        {"a table that cannot be listed may be ufw's", UFW_CHAINS, DOCKER, true, ""},
        {"its listing shows that ufw is off", UFW_CHAINS, DOCKER UFW_OFF, true, ADDS},
        {"ufw's policy is the administrator's", "", UFW, true, ""},
        {"it leaves when ufw is enabled", "", UFW OURS, true, REMOVES},
        {"a disabled ufw does not count", "", DOCKER UFW_OFF, true, ADDS},
        {"beside firewalld there is none", FIREWALLD, DOCKER, true, ""},
        {"it leaves with the built-in", "", DOCKER OURS, false, REMOVES},
    };
    struct arena *a = xarena_create(0);
    for (const struct row *row = rows; row < rows + ARRAY_LEN(rows); row++) {
        print_message("%s\n", row->claim);
        const struct filters filters = filters_of(row);
        const struct filters_need need = {STRINGS("fd00::/48", RANGE), row->is_built_in};
        assert_string_equal(str_or(filters_change(a, &filters, filters.tables, need), ""),
                            row->expected);
    }
    arena_destroy(&a);
}

static void a_range_is_compared_as_iptables_prints_it(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const char *text = DOCKER "-N PINTLE-FORWARD\n" JUMP RULES("fd00:44::/56");
    const struct filters filters = {"", {{"ip6tables", true, text}}, 1};
    const struct filters_need need = {STRINGS("FD00:0044:0::/56"), true};
    assert_null(filters_change(a, &filters, filters.tables, need));
    arena_destroy(&a);
}

static void advice_speaks_the_language_of_the_firewall(void **state)
{
    (void)state;
    static const struct row rows[] = {
        {"an open host", CHAIN("inet filter", "input", "input", "accept"), OPEN, true, "none: "},
        {"Docker", CHAIN("ip filter", "FORWARD", "forward", "drop"), DOCKER OURS, true, "none: "},
        {"Docker in a released cluster", "", DOCKER, false, "iptables: " ENABLE},
        {"ufw", "", UFW, true,
         "ufw: ufw allow from " RANGE "; ufw route allow from " RANGE
         "; ufw route allow to " RANGE},
        {"the guard comes before ufw opens", "", UFW, false,
         "ufw: " ENABLE "; ufw allow from " RANGE "; ufw route allow from " RANGE
         "; ufw route allow to " RANGE},
        {"firewalld", FIREWALLD, OPEN, false,
         "firewalld: firewall-cmd --zone=trusted --add-source=" RANGE
         "; firewall-cmd --permanent --zone=trusted --add-source=" RANGE},
        {"a closed INPUT", "", "-P INPUT DROP\n", true,
         "iptables: iptables -I INPUT -s " RANGE " -j ACCEPT"},
        {"a last rule that rejects", "", OPEN "-A FORWARD -j REJECT --reject-with x\n", true,
         "iptables: iptables -I FORWARD -s " RANGE " -j ACCEPT; iptables -I FORWARD -d " RANGE
         " -j ACCEPT"},
        {"nftables.conf",
         CHAIN("inet filter", "in", "input", "drop") CHAIN("ip6 six", "in", "input", "drop")
             CHAIN("ip four", "on", "forward", "drop"),
         OPEN, true,
         "nftables: nft insert rule inet filter in ip saddr " RANGE
         " accept; nft insert rule ip four on ip saddr " RANGE
         " accept; nft insert rule ip four on ip daddr " RANGE " accept"},
        {"iptables' names without iptables", CHAIN("ip filter", "INPUT", "input", "drop"), NULL,
         true, "nftables: nft insert rule ip filter INPUT ip saddr " RANGE " accept"},
        {"iptables' names in another table", CHAIN("ip own", "INPUT", "input", "drop"), OPEN, true,
         "nftables: nft insert rule ip own INPUT ip saddr " RANGE " accept"},
        {"a name is no command", CHAIN("inet $(reboot)", "in", "input", "drop"), OPEN, true,
         "none: "},
    };
    struct arena *a = xarena_create(0);
    for (const struct row *row = rows; row < rows + ARRAY_LEN(rows); row++) {
        print_message("%s\n", row->claim);
        const struct filters filters = filters_of(row);
        const struct filters_advice advice =
            filters_advise(a, &filters, (struct filters_need){STRINGS(RANGE), row->is_built_in});
        assert_string_equal(str_printf(a, "%s: %s", str_or(advice.name, "none"),
                                       str_join(a, advice.commands, "; ")),
                            row->expected);
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_chain_passes_only_a_bare_policy),
        cmocka_unit_test(a_range_is_compared_as_iptables_prints_it),
        cmocka_unit_test(advice_speaks_the_language_of_the_firewall),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
