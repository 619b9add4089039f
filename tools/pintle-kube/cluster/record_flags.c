/* record_flags.c - flags seed the record, and afterwards the record fills in for flags. */
#include "api/kube/object/names.h"
#include "base/ip.h"
#include "controllers/kubelet/network/pod_network.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/pki.h"
#include "tools/pintle-kube/apiserver.h"
#include "tools/pintle-kube/cluster/home.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/server.h"

#define BUILT_INS "kube-dns,load-balancer,local-storage,metrics,network-policy,vxlan"
#define FEATURES BUILT_INS ",kubelet-verification"

static const struct flag flags[] = {
    {"cluster-domain", 0, FLAG_STRING, "cluster.local", "DNS domain of Services"},
    {"tls-san", 0, FLAG_STRINGS, NULL, "further names and addresses for the API's certificate"},
    {"disable", 0, FLAG_STRINGS, NULL, "built-ins to turn off in the whole cluster: " FEATURES},
    {"enable", 0, FLAG_STRINGS, NULL, "built-ins to turn on in the whole cluster"},
    {"change-cluster", 0, FLAG_BOOL, NULL,
     "let the given ranges, domain and --tls-san replace those of the cluster"},
    {0},
};
const struct option_group record_options = {.flags = flags};

static bool has_nodes(const struct program *p)
{
    return option_on(p->flags, "node") || option_on(p->flags, "expect-nodes");
}

struct val *record_seed(struct program *p, const char *id, bool is_new)
{
    struct arena *a = p->arena;
    struct val *record = val_new_map(a);
    val_set_str(a, record, "id", id);
    val_set_int(a, record, "founded", pki_now_s());
    struct val *features = val_ensure(a, record, "features", VAL_LIST);
    const char *on = !is_new || !has_nodes(p)                 ? "kube-dns"
                     : datadir_has(a, &p->host, DATADIR_HOST) ? FEATURES
                                                              : BUILT_INS;
    STRINGS_EACH (name, str_split(a, on, ',')) {
        val_push(features, val_new_str(a, *name));
    }
    return record;
}

bool record_covers(struct arena *a, const char *wider, const char *ranges)
{
    const char **outer = str_split(a, wider, ',');
    for (const char **inner = str_split(a, ranges, ','); *inner != NULL; inner++, outer++) {
        struct cidr x;
        struct cidr y;
        if (*outer == NULL || !cidr_parse(slice_str(str_trim(a, *outer)), &x) ||
            !cidr_parse(slice_str(str_trim(a, *inner)), &y) || !cidr_contains(&x, &y.ip) ||
            x.prefix_bits > y.prefix_bits) {
            return false;
        }
    }
    return true;
}

static void meet(struct program *p, struct val *record, const char *key, const char *name,
                 const char *harm)
{
    struct arena *a = p->arena;
    const char *kept = val_get_str(record, key);
    if (kept != NULL) {
        option_default(p->flags, name, kept);
    }
    const char *asked = flag_text(p->flags, name);
    if (kept != NULL && !str_eq(kept, asked) && !record_covers(a, asked, kept) &&
        !option_on(p->flags, "change-cluster")) {
        options_fail("--%s is %s, but the cluster has %s. Leave the flag out. To change it, add "
                     "--change-cluster: %s.",
                     name, str_quote(a, asked), kept, harm);
    }
    val_put(a, record, key, val_new_str(a, asked));
}

static void meet_names(struct program *p, struct val *record)
{
    struct arena *a = p->arena;
    bool replaces = option_on(p->flags, "change-cluster") && option_given(p->flags, "tls-san");
    const char *names = replaces ? "" : val_str(record, "names");
    STRINGS_EACH (name, option_list(p->flags, "tls-san")) {
        const char *lower = str_lower(a, str_trim(a, *name));
        if (!ip_parse(slice_str(lower), &(struct ip){0}) &&
            !name_is_valid(lower[0] == '*' ? NAME_DNS_WILDCARD : NAME_DNS_SUBDOMAIN, lower)) {
            options_fail("--tls-san: %s is no DNS name or IP address", str_quote(a, *name));
        }
        if (!str_in(lower, str_split(a, names, ','))) {
            names = str_printf(a, "%s%s%s", names, names[0] != '\0' ? "," : "", lower);
        }
    }
    val_set_str(a, record, "names", names);
}

static void meet_features(struct program *p, struct val *record, const char *name, bool on)
{
    struct arena *a = p->arena;
    struct val *features = val_ensure(a, record, "features", VAL_LIST);
    STRINGS_EACH (item, option_list(p->flags, name)) {
        if (!str_in(*item, str_split(a, FEATURES, ','))) {
            options_fail("--%s: %s is none of " FEATURES, name, str_quote(a, *item));
        }
        struct val *present = val_find(features, "", *item);
        if (present == NULL && on) {
            val_push(features, val_new_str(a, *item));
        } else if (present != NULL && !on) {
            val_detach(features, present);
        }
    }
    val_sort_strings(features);
}

static void require_common_family(struct program *p)
{
    const char *pods = flag_text(p->flags, "cluster-cidr");
    const char *services = apiserver_settings(p).service_ranges[0];
    const char *family = ip_family_of(pods); /* "" for two ranges */
    if (family[0] != '\0' && !str_eq(family, ip_family_of(services))) {
        options_fail("pods with only %s addresses could not reach the Services in %s. Give "
                     "--cluster-cidr and --service-cluster-ip-range the same IP families.",
                     family, services);
    }
}

void record_meet_flags(struct program *p, struct val *record)
{
    (void)apiserver_settings(p); /* a malformed range is named as such */
    meet(p, record, "serviceRanges", "service-cluster-ip-range",
         "Services keep their addresses until they are created again");
    if (has_nodes(p)) {
        option_default(p->flags, "cluster-cidr", POD_NETWORK_RANGE);
        if (!val_has(record, "podRanges")) {
            require_common_family(p);
        }
        meet(p, record, "podRanges", "cluster-cidr",
             "each Node then has to be deleted and its host restarted");
    }
    if (!name_is_valid(NAME_DNS_SUBDOMAIN, flag_text(p->flags, "cluster-domain"))) {
        options_fail("--cluster-domain must be a DNS name in lower case, without a final dot");
    }
    meet(p, record, "domain", "cluster-domain", "all pods then have to be restarted");
    meet_names(p, record);
    meet_features(p, record, "enable", true);
    meet_features(p, record, "disable", false);
}

void record_switch_features(struct program *p, const struct val *record)
{
    if (tree_record_has(record, "metrics")) {
        option_default(p->flags, "resource-metrics", "true");
    }
    if (tree_record_has(record, "local-storage")) {
        option_append(p->flags, "controllers", "local-storage");
    }
    if (tree_record_has(record, "load-balancer")) {
        option_append(p->flags, "controllers", "node-load-balancer");
    }
    if (tree_record_has(record, "kubelet-verification")) {
        option_default(p->flags, "kubelet-certificate-authority",
                       plane_path(p, "pki/kubelet-bundle.crt"));
    }
}
