/* filters.c - see filters.h. */
#include "node/kubelet/network/filters.h"

#include "base/ip.h"
#include "base/shell_word.h"
#include "node/proxy/settings.h"

#define JUMP "-A FORWARD -j " FILTERS_CHAIN
#define ENABLE "pintle-kube up --enable=firewall"
#define NAME_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./"

/* A base chain of nftables that filters on the hook input or forward. */
struct hooked_chain {
    struct hooked_chain *next;
    const char *family, *table, *name;
    bool forwards, drops;
};

static bool is_plain(const char *name)
{
    return name[strspn(name, NAME_LETTERS)] == '\0';
}

/* A chain whose names would need quotes in a shell is left out. */
static const struct hooked_chain *parse_chains(struct arena *a, const char *listing)
{
    struct hooked_chain *first = NULL;
    struct hooked_chain **end = &first;
    struct hooked_chain at = {0};
    STRINGS_EACH (line, str_split(a, listing, '\n')) {
        const char *text = str_trim(a, *line);
        const char **words = str_split(a, text, ' ');
        if (str_starts(text, "table ") && words[1] != NULL && words[2] != NULL) {
            at = (struct hooked_chain){.family = words[1], .table = words[2]};
        } else if (str_starts(text, "chain ") && at.table != NULL) {
            at.name = words[1];
        }
        at.forwards = str_starts(text, "type filter hook forward ");
        at.drops = str_ends(text, "policy drop;");
        if ((at.forwards || str_starts(text, "type filter hook input ")) && at.name != NULL &&
            str_in(at.family, STRINGS("ip", "ip6", "inet")) && is_plain(at.table) &&
            is_plain(at.name)) {
            *end = xarena_alloc(a, sizeof(at));
            **end = at;
            end = &(*end)->next;
        }
    }
    return first;
}

static bool is_of_iptables(const struct hooked_chain *chain)
{
    return !str_eq(chain->family, "inet") && str_eq(chain->table, "filter") &&
           str_in(chain->name, STRINGS("INPUT", "FORWARD"));
}

bool filters_have_iptables(struct arena *a, const char *chains, bool ipv6)
{
    for (const struct hooked_chain *c = parse_chains(a, chains); c != NULL; c = c->next) {
        if (is_of_iptables(c) && str_eq(c->family, ipv6 ? "ip6" : "ip")) {
            return true;
        }
    }
    return false;
}

/* The lines that begin with `prefix`, each with its line end. */
static const char *lines_of(struct arena *a, const char *text, const char *prefix)
{
    struct bytes found = {0};
    STRINGS_EACH (line, str_split(a, text, '\n')) {
        if (str_starts(*line, prefix)) {
            bytes_printf(&found, "%s\n", *line);
        }
    }
    return str_take_bytes(a, &found);
}

static bool has_line(struct arena *a, const char *text, const char *prefix)
{
    return lines_of(a, text, prefix)[0] != '\0';
}

static bool any_has_line(struct arena *a, const struct filters *filters, const char *prefix)
{
    bool found = false;
    for (size_t i = 0; i < filters->n_tables; i++) {
        found = found || has_line(a, filters->tables[i].text, prefix);
    }
    return found;
}

/* `ufw disable` leaves its jumps in INPUT, but empties the chains behind them. If their table
 * could not be listed, nft still names them, and ufw counts as active. */
static bool has_ufw(struct arena *a, const struct filters *filters)
{
    return any_has_line(a, filters, "-A ufw-before-input ") ||
           (has_line(a, filters->chains, "\tchain ufw-before-input ") &&
            !any_has_line(a, filters, "-N ufw-before-input"));
}

static bool has_firewalld(struct arena *a, const struct filters *filters)
{
    return has_line(a, filters->chains, "table inet firewalld ") ||
           any_has_line(a, filters, "-A INPUT -j INPUT_ZONES");
}

static bool is_ipv6(const char *range)
{
    return strchr(range, ':') != NULL;
}

static const char *range_of(const char *const *ranges, bool ipv6)
{
    STRINGS_EACH (range, ranges) {
        if (is_ipv6(*range) == ipv6) {
            return *range;
        }
    }
    return NULL;
}

/* Spelt as `iptables -S` prints them, so that the texts can be compared. pod_guard.h
 * has dropped strangers before. The last two are for a Service whose endpoint is no pod. */
static const char *own_rules(struct arena *a, const char *range)
{
    struct cidr parsed;
    range = cidr_parse(slice_str(range), &parsed) ? cidr_text(a, &parsed) : range;
    return str_printf(a,
                      "-A " FILTERS_CHAIN " -s %s -i veth+ -j ACCEPT\n"
                      "-A " FILTERS_CHAIN " -d %s -j ACCEPT\n"
                      "-A " FILTERS_CHAIN " -m mark --mark %#x/%#x -j ACCEPT\n"
                      "-A " FILTERS_CHAIN " -m conntrack --ctstate DNAT "
                      "-m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n",
                      range, range, SVC_MASQUERADE_MARK, SVC_MASQUERADE_MARK);
}

const char *filters_change(struct arena *a, const struct filters *filters,
                           const struct iptables_listing *table, struct filters_need need)
{
    const char *range = range_of(need.ranges, table->ipv6);
    bool is_wanted = need.is_built_in && range != NULL &&
                     has_line(a, table->text, "-P FORWARD DROP") && !has_ufw(a, filters) &&
                     !has_firewalld(a, filters);
    if (!is_wanted && !has_line(a, table->text, "-N " FILTERS_CHAIN)) {
        return NULL;
    }
    const char *jumps = lines_of(a, table->text, JUMP);
    if (is_wanted && str_eq(jumps, JUMP "\n") &&
        str_ends(lines_of(a, table->text, "-A FORWARD "), jumps) &&
        str_eq(lines_of(a, table->text, "-A " FILTERS_CHAIN " "), own_rules(a, range))) {
        return NULL;
    }
    struct bytes script = {0};
    bytes_add_str(&script, "*filter\n:" FILTERS_CHAIN " - [0:0]\n"); /* creates or empties it */
    STRINGS_EACH (jump, str_split(a, jumps, '\n')) {
        bytes_add_str(&script, str_eq(*jump, JUMP) ? "-D FORWARD -j " FILTERS_CHAIN "\n" : "");
    }
    bytes_printf(&script, "%s%s\nCOMMIT\n", is_wanted ? own_rules(a, range) : "",
                 is_wanted ? JUMP : "-X " FILTERS_CHAIN);
    return str_take_bytes(a, &script);
}

/* Beside the policy, a last rule without any condition can close a chain. */
static bool ends_in_refusal(struct arena *a, const struct iptables_listing *table,
                            const char *chain)
{
    return has_line(a, table->text, str_printf(a, "-A %s -j DROP", chain)) ||
           has_line(a, table->text, str_printf(a, "-A %s -j REJECT", chain));
}

/* Returns whether it has added a command that opens FORWARD. */
static bool advise_iptables(struct arena *a, const struct iptables_listing *table,
                            const char *range, struct bytes *commands)
{
    if (has_line(a, table->text, "-P INPUT DROP") || ends_in_refusal(a, table, "INPUT")) {
        bytes_printf(commands, "%s -I INPUT -s %s -j ACCEPT\n", table->program, range);
    }
    bool refuses = ends_in_refusal(a, table, "FORWARD");
    if (refuses) {
        bytes_printf(commands, "%s -I FORWARD -s %s -j ACCEPT\n%s -I FORWARD -d %s -j ACCEPT\n",
                     table->program, range, table->program, range);
    }
    return refuses || has_line(a, table->text, "-P FORWARD DROP");
}

/* A chain may have the name of one of iptables on a host without that program. */
static bool is_listed(const struct filters *filters, const struct hooked_chain *chain)
{
    bool found = false;
    for (size_t i = 0; i < filters->n_tables; i++) {
        found = found || filters->tables[i].ipv6 == str_eq(chain->family, "ip6");
    }
    return found && is_of_iptables(chain);
}

static bool advise_chain(struct arena *a, const struct hooked_chain *c, const char *range,
                         struct bytes *commands)
{
    const char *family = is_ipv6(range) ? "ip6" : "ip";
    if (!c->drops || !str_in(c->family, STRINGS("inet", family))) {
        return false;
    }
    STRINGS_EACH (end, STRINGS("saddr", c->forwards ? "daddr" : NULL)) {
        bytes_printf(commands, "nft insert rule %s %s %s %s %s %s accept\n", c->family,
                     shell_word(a, c->table), shell_word(a, c->name), family, *end, range);
    }
    return c->forwards;
}

/* Returns whether forwarding towards pods is closed. */
static bool advise_plain_rules(struct arena *a, const struct filters *filters, const char *range,
                               struct bytes *commands)
{
    bool closed = false;
    for (size_t i = 0; i < filters->n_tables; i++) {
        if (filters->tables[i].ipv6 == is_ipv6(range)) {
            closed |= advise_iptables(a, &filters->tables[i], range, commands);
        }
    }
    for (const struct hooked_chain *c = parse_chains(a, filters->chains); c != NULL; c = c->next) {
        closed |= !is_listed(filters, c) && advise_chain(a, c, range, commands);
    }
    return closed;
}

/* A command that opens the way towards pods comes after the one that keeps strangers out. */
struct filters_advice filters_advise(struct arena *a, const struct filters *filters,
                                     struct filters_need need)
{
    bool ufw = has_ufw(a, filters);
    bool firewalld = has_firewalld(a, filters);
    bool needs_built_in = ufw;
    struct bytes commands = {0};
    STRINGS_EACH (range, need.ranges) {
        if (ufw) {
            bytes_printf(&commands,
                         "ufw allow from %s\nufw route allow from %s\nufw route allow to %s\n",
                         *range, *range, *range);
        }
        if (firewalld) {
            bytes_printf(&commands,
                         "firewall-cmd --zone=trusted --add-source=%s\n"
                         "firewall-cmd --permanent --zone=trusted --add-source=%s\n",
                         *range, *range);
        }
        if (!ufw && !firewalld) {
            needs_built_in |= advise_plain_rules(a, filters, *range, &commands);
        }
    }
    const char *own = str_take_bytes(a, &commands);
    needs_built_in = needs_built_in && !need.is_built_in;
    if (own[0] == '\0' && !needs_built_in) {
        return (struct filters_advice){0};
    }
    const char *all = str_printf(a, "%s%s", needs_built_in ? ENABLE "\n" : "", own);
    return (struct filters_advice){
        .name = ufw                             ? "ufw"
                : firewalld                     ? "firewalld"
                : str_starts(own, "nft insert") ? "nftables"
                                                : "iptables",
        .commands = str_split(a, str_trim(a, all), '\n'),
        .remark = ufw || firewalld || own[0] == '\0'
                      ? NULL
                      : "add these rules to the file from which the host loads its rules at boot",
    };
}
