/* controller_config.c - check the flags about nodes, address ranges and keys, and read their files. */
#include <stdlib.h>

#include "api/kube/jws/jws.h"
#include "controllers/manager/access/csr.h"
#include "tools/pintle-kube/controller_manager.h"

#define NODE_PREFIX_IPV4_BITS 24
#define NODE_PREFIX_IPV6_BITS 64
#define NODE_INDEX_IPV6_BITS_MAX 16u /* as upstream */

static const struct flag_key *const signer_flags[N_SIGNERS][2] = {
    [SIGNER_API_CLIENT] = {OPT_CLUSTER_SIGNING_KUBE_APISERVER_CLIENT_CERT_FILE,
                           OPT_CLUSTER_SIGNING_KUBE_APISERVER_CLIENT_KEY_FILE},
    [SIGNER_KUBELET_CLIENT] = {OPT_CLUSTER_SIGNING_KUBELET_CLIENT_CERT_FILE,
                               OPT_CLUSTER_SIGNING_KUBELET_CLIENT_KEY_FILE},
    [SIGNER_KUBELET_SERVING] = {OPT_CLUSTER_SIGNING_KUBELET_SERVING_CERT_FILE,
                                OPT_CLUSTER_SIGNING_KUBELET_SERVING_KEY_FILE},
    [SIGNER_LEGACY] = {OPT_CLUSTER_SIGNING_LEGACY_UNKNOWN_CERT_FILE,
                       OPT_CLUSTER_SIGNING_LEGACY_UNKNOWN_KEY_FILE},
};

static int64_t positive_us(struct program *p, const struct flag_key *key)
{
    int64_t duration_us = (int64_t)option_duration_ms(p->flags, key) * 1000;
    if (duration_us == 0) {
        options_fail("--%s must be greater than 0", key->name);
    }
    return duration_us;
}

static double fraction(struct program *p, const struct flag_key *key)
{
    const char *text = flag_text(p->flags, key);
    char *end = NULL;
    double number = strtod(text, &end);
    if (end == text || *end != '\0' || !(number >= 0)) {
        options_fail("--%s: \"%s\" is not a number of at least 0", key->name, text);
    }
    return number;
}

static size_t read_ranges(struct program *p, const struct flag_key *key, struct cidr out[2])
{
    const char *list = option_text(p->flags, key);
    size_t n = 0;
    for (const char **text = str_split(p->arena, list != NULL ? list : "", ','); *text != NULL;
         text++) {
        struct cidr range;
        if (!cidr_parse(slice_str(str_trim(p->arena, *text)), &range)) {
            options_fail("--%s: \"%s\" is not a CIDR", key->name, *text);
        }
        if (n == 2 || (n == 1 && out[0].ip.len == range.ip.len)) {
            options_fail("--%s takes one range for each IP family", key->name);
        }
        out[n++] = range;
    }
    return n;
}

static unsigned node_prefix_bits(struct program *p, const struct cidr *range, bool dual_stack)
{
    bool ipv4 = range->ip.len == 4;
    const struct flag_key *own_flag =
        ipv4 ? OPT_NODE_CIDR_MASK_SIZE_IPV4 : OPT_NODE_CIDR_MASK_SIZE_IPV6;
    int64_t general = option_number(p->flags, OPT_NODE_CIDR_MASK_SIZE, 0, ipv4 ? 32 : 128);
    int64_t own = option_number(p->flags, own_flag, 0, ipv4 ? 32 : 128);
    if (general != 0 && (dual_stack || own != 0)) {
        options_fail("--node-cidr-mask-size cannot be combined with two IP families or --%s",
                     own_flag->name);
    }
    unsigned bits = (unsigned)(general + own);
    if (bits == 0) {
        bits = ipv4 ? NODE_PREFIX_IPV4_BITS : NODE_PREFIX_IPV6_BITS;
    }
    if (bits < range->prefix_bits) {
        options_fail("--cluster-cidr is smaller than one node's range of /%u", bits);
    }
    if (!ipv4 && bits - range->prefix_bits > NODE_INDEX_IPV6_BITS_MAX) {
        options_fail("--cluster-cidr needs a prefix of at least /%u for node ranges of /%u",
                     bits - NODE_INDEX_IPV6_BITS_MAX, bits);
    }
    return bits;
}

static void read_address_plan(struct program *p, struct node_settings *nodes)
{
    if (!str_eq(flag_text(p->flags, OPT_CIDR_ALLOCATOR_TYPE), "RangeAllocator")) {
        options_fail("--cidr-allocator-type: only RangeAllocator is supported");
    }
    nodes->n_service_ranges = read_ranges(p, OPT_SERVICE_CLUSTER_IP_RANGE, nodes->service_ranges);
    nodes->n_pod_ranges = read_ranges(p, OPT_CLUSTER_CIDR, nodes->pod_ranges);
    if (nodes->n_pod_ranges == 0) {
        options_fail("--allocate-node-cidrs needs --cluster-cidr");
    }
    for (size_t i = 0; i < nodes->n_pod_ranges; i++) {
        nodes->node_prefix_bits[i] =
            node_prefix_bits(p, &nodes->pod_ranges[i], nodes->n_pod_ranges > 1);
    }
}

struct node_settings controller_node_settings(struct program *p)
{
    const char *cloud = option_text(p->flags, OPT_CLOUD_PROVIDER);
    if (cloud != NULL && !str_eq(cloud, "external")) {
        options_fail("--cloud-provider must be empty or \"external\"");
    }
    struct node_settings nodes = {
        .period_us = positive_us(p, OPT_NODE_MONITOR_PERIOD),
        .grace_us = positive_us(p, OPT_NODE_MONITOR_GRACE_PERIOD),
        .startup_grace_us = positive_us(p, OPT_NODE_STARTUP_GRACE_PERIOD),
        .eviction_rate = fraction(p, OPT_NODE_EVICTION_RATE),
        .secondary_eviction_rate = fraction(p, OPT_SECONDARY_NODE_EVICTION_RATE),
        .unhealthy_zone_share = fraction(p, OPT_UNHEALTHY_ZONE_THRESHOLD),
        .large_zone_nodes = option_number(p->flags, OPT_LARGE_CLUSTER_SIZE_THRESHOLD, 0, INT32_MAX),
    };
    if (option_on(p->flags, OPT_ALLOCATE_NODE_CIDRS)) {
        read_address_plan(p, &nodes);
    }
    return nodes;
}

/* Empty only when the flag names no file. */
static struct slice file_of(struct program *p, const struct flag_key *key)
{
    const char *path = option_text(p->flags, key);
    struct slice content = {0};
    struct err_ctx ec = {{0}};
    if (path != NULL) {
        options_require(str_read_file(p->arena, path, &content, &ec), &ec);
        if (content.len == 0) {
            options_fail("--%s: %s is empty", key->name, path);
        }
    }
    return content;
}

static struct signer_files read_signer(struct program *p, const struct flag_key *certificate,
                                       const struct flag_key *key)
{
    struct signer_files files = {
        .certificate = file_of(p, certificate),
        .key = file_of(p, key),
    };
    if ((files.certificate.len == 0) != (files.key.len == 0)) {
        options_fail("--%s and --%s need each other", certificate->name, key->name);
    }
    const char *problem = files.key.len > 0 ? csr_check_authority(&files) : NULL;
    if (problem != NULL) {
        options_fail("--%s and --%s: %s", certificate->name, key->name, problem);
    }
    return files;
}

/* Every pod gets this file. */
static struct slice read_root_ca(struct program *p)
{
    struct slice pem = file_of(p, OPT_ROOT_CA_FILE);
    if (pem.len > 0 && strstr((const char *)pem.data, "-----BEGIN CERTIFICATE-----") == NULL) {
        options_fail("--root-ca-file has no PEM certificate");
    }
    if (pem.len > 0 && strstr((const char *)pem.data, "PRIVATE KEY-----") != NULL) {
        options_fail("--root-ca-file is published and must not contain a private key");
    }
    return pem;
}

static struct slice read_token_key(struct program *p)
{
    const struct flag_key *key = OPT_SERVICE_ACCOUNT_PRIVATE_KEY_FILE;
    struct slice pem = file_of(p, key);
    struct jws_keys keys = {0};
    struct err_ctx ec = {{0}};
    enum err e = pem.len > 0 ? jws_keys_add(&keys, p->arena, pem, true, &ec) : OK;
    jws_keys_deinit(&keys);
    if (e != OK) {
        options_require(err_wrap(&ec, e, "--%s", key->name), &ec);
    }
    return pem;
}

struct access_settings controller_access_settings(struct program *p)
{
    struct access_settings access = {
        .root_ca = read_root_ca(p),
        .token_key = read_token_key(p),
        .certificate_life_us = positive_us(p, OPT_CLUSTER_SIGNING_DURATION),
        .unused_token_us = positive_us(p, OPT_LEGACY_SERVICE_ACCOUNT_TOKEN_CLEAN_UP_PERIOD),
    };
    struct signer_files general =
        read_signer(p, OPT_CLUSTER_SIGNING_CERT_FILE, OPT_CLUSTER_SIGNING_KEY_FILE);
    for (size_t i = 0; i < N_SIGNERS; i++) {
        struct signer_files own = read_signer(p, signer_flags[i][0], signer_flags[i][1]);
        access.signers[i] = own.key.len > 0 ? own : general;
    }
    return access;
}

static int64_t duration_us_of(struct program *p, const struct flag_key *key)
{
    return (int64_t)option_duration_ms(p->flags, key) * 1000;
}

struct autoscaler_settings controller_autoscaler_settings(struct program *p)
{
    return (struct autoscaler_settings){
        .period_us = positive_us(p, OPT_HORIZONTAL_POD_AUTOSCALER_SYNC_PERIOD),
        .down_window_us = duration_us_of(p, OPT_HORIZONTAL_POD_AUTOSCALER_DOWNSCALE_STABILIZATION),
        .warm_up_us = duration_us_of(p, OPT_HORIZONTAL_POD_AUTOSCALER_CPU_INITIALIZATION_PERIOD),
        .readiness_delay_us =
            duration_us_of(p, OPT_HORIZONTAL_POD_AUTOSCALER_INITIAL_READINESS_DELAY),
        .tolerance = fraction(p, OPT_HORIZONTAL_POD_AUTOSCALER_TOLERANCE),
    };
}
