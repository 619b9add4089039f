/* portmap.c - turns a listing into the script that undoes it.
 *
 * With iptables, a sandbox has a chain of its own, and rules that name it and its network:
 *
 *   -A CNI-HOSTPORT-DNAT -p tcp -m comment --comment "dnat name: \"pintle\" id: \"ID\"" ... -j CNI-DN-1f
 *
 * With nftables, its rules have its address, and its ID as their comment.
 */
#include "node/kubelet/network/portmap.h"

#include "api/task/child.h"
#include "base/ip.h"
#include "node/kubelet/network/pod_network.h"
#include "node/netlink/nft.h"

#define SHARED "CNI-HOSTPORT-"
#define ENTRY SHARED "DNAT"
#define OUR_COMMENT "\"dnat name: \\\"" POD_NETWORK_NAME "\\\" id: "
#define TABLE "cni_hostport"
#define HANDLE " # handle "
#define TIMEOUT_MS 30000u

static bool names_one_of(const char *line, const struct val *ids)
{
    VAL_EACH (id, ids) {
        if (strstr(line, id->string) != NULL) {
            return true;
        }
    }
    return false;
}

/* Whether a chain that stays jumps to a shared one. A flush of the entries leaves such chains. */
static bool has_other_users(const char *const *lines, const struct dict *removed)
{
    STRINGS_EACH (line, lines) {
        if (str_starts(*line, "-A CNI-") && !str_starts(*line, "-A " SHARED) &&
            strstr(*line, "-j " SHARED) != NULL) {
            const char *chain = *line + strlen("-A ");
            if (dict_get(removed, slice_of(chain, strcspn(chain, " "))) == NULL) {
                return true;
            }
        }
    }
    return false;
}

/* The chain of entries is not flushed, so its deletion fails if it has just got a foreign rule. */
static void undo_shared_chains(const char *const *lines, struct bytes *rules, struct bytes *chains)
{
    STRINGS_EACH (line, lines) {
        if (str_starts(*line, "-N " SHARED)) {
            const char *name = *line + strlen("-N ");
            if (!str_eq(name, ENTRY)) {
                bytes_printf(rules, "-F %s\n", name);
            }
            bytes_printf(chains, "-X %s\n", name);
        } else if (str_starts(*line, "-A ") && !str_starts(*line, "-A CNI-") &&
                   strstr(*line, "-j " SHARED) != NULL) {
            bytes_printf(rules, "-D%s\n", *line + strlen("-A"));
        }
    }
}

const char *portmap_undo_iptables(struct arena *a, const char *listing, const struct val *spared)
{
    const char *const *lines = str_split(a, listing, '\n');
    struct bytes rules = {0};
    struct bytes chains = {0};
    struct dict targets = {.arena = a};
    bool is_shared = false;
    STRINGS_EACH (line, lines) {
        if (!str_starts(*line, "-A " ENTRY " ")) {
            continue;
        }
        const char *target = strrchr(*line, ' ') + 1;
        if (strstr(*line, OUR_COMMENT) == NULL || !str_starts(target, "CNI-DN-") ||
            names_one_of(*line, spared)) {
            is_shared = true;
            continue;
        }
        bytes_printf(&rules, "-D%s\n", *line + strlen("-A"));
        if (dict_add(&targets, slice_str(target))) {
            bytes_printf(&rules, "-F %s\n", target);
            bytes_printf(&chains, "-X %s\n", target);
        }
    }
    if (!is_shared && !has_other_users(lines, &targets)) {
        undo_shared_chains(lines, &rules, &chains);
    }
    bool is_empty = rules.len + chains.len == 0;
    const char *script =
        str_printf(a, "*nat\n%s%sCOMMIT\n", str_take_bytes(a, &rules), str_take_bytes(a, &chains));
    return is_empty ? "" : script;
}

/* A word is an address, or an address with a port. */
static bool names_a_pod(struct arena *a, const char *line, const char *const *ranges)
{
    STRINGS_EACH (word, str_split(a, line, ' ')) {
        const char *start = *word + (**word == '[');
        struct ip ip;
        bool is_address = ip_parse(slice_of(start, strcspn(start, "]")), &ip) ||
                          ip_parse(slice_of(start, strcspn(start, ":")), &ip);
        STRINGS_EACH (text, is_address ? ranges : NULL) {
            struct cidr range;
            if (cidr_parse(slice_str(*text), &range) && cidr_contains(&range, &ip)) {
                return true;
            }
        }
    }
    return false;
}

const char *portmap_undo_nftables(struct arena *a, const char *listing, const char *family,
                                  const char *const *ranges, const struct val *spared)
{
    struct bytes script = {0};
    const char *chain = NULL;
    STRINGS_EACH (raw, str_split(a, listing, '\n')) {
        const char *line = str_trim(a, *raw);
        const char *handle = strstr(line, HANDLE);
        int64_t number = 0;
        if (str_starts(line, "chain ")) {
            chain = line + strlen("chain ");
        } else if (chain != NULL && handle != NULL &&
                   str_to_int(handle + strlen(HANDLE), &number) && names_a_pod(a, line, ranges) &&
                   !names_one_of(line, spared)) {
            bytes_printf(&script, "delete rule %s " TABLE " %.*s handle %lld\n", family,
                         (int)strspn(chain, "abcdefghijklmnopqrstuvwxyz_"), chain,
                         (long long)number);
        }
    }
    return str_take_bytes(a, &script);
}

static enum err list(struct task *task, struct arena *a, const char *const *words, const char **out,
                     struct err_ctx *ec)
{
    struct bytes output = {0};
    const struct task_program program = {
        .words = words, .output = &output, .timeout_ms = TIMEOUT_MS};
    enum err e = task_ask_program(task, &program, ec);
    *out = str_take_bytes(a, &output);
    return e;
}

static enum err remove_from_iptables(struct task *task, struct arena *a, const char *program,
                                     const struct val *spared, struct err_ctx *ec)
{
    const char *listing = NULL;
    enum err e = list(task, a, STRINGS(program, "-w", "-t", "nat", "-S"), &listing, ec);
    const char *script = e == OK ? portmap_undo_iptables(a, listing, spared) : "";
    if (script[0] == '\0') {
        return e == ERR_UNSUPPORTED ? OK : e;
    }
    return task_run_program(task, STRINGS(str_printf(a, "%s-restore", program), "-w", "--noflush"),
                            slice_str(script), TIMEOUT_MS, ec);
}

const char *portmap_remove(struct task *task, struct arena *a, const char *const *ranges, bool ipv6,
                           const struct val *spared)
{
    struct err_ctx ec = {{0}};
    const char *family = ipv6 ? "ip6" : "ip";
    const char *listing = NULL;
    enum err e = list(task, a, STRINGS("nft", "-a", "list", "table", family, TABLE), &listing, &ec);
    const char *script = e == OK ? portmap_undo_nftables(a, listing, family, ranges, spared) : "";
    e = script[0] != '\0' ? nft_run(task, slice_str(script), &ec) : OK;
    e = e != OK ? e : remove_from_iptables(task, a, ipv6 ? "ip6tables" : "iptables", spared, &ec);
    return e == OK ? NULL : str_copy(a, ec.text);
}
