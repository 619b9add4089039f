/* controller_config.c - check the flags about nodes, address ranges and keys, and read their files. */
#include <stdlib.h>

#include "api/kube/jws/jws.h"
#include "controllers/manager/access/csr.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/controller_manager.h"

#define NODE_PREFIX_IPV4_BITS 24
#define NODE_PREFIX_IPV6_BITS 64
#define NODE_INDEX_IPV6_BITS_MAX 16u /* as upstream */

static const char *const signer_stems[N_SIGNERS] = {
    [SIGNER_API_CLIENT] = "cluster-signing-kube-apiserver-client",
    [SIGNER_KUBELET_CLIENT] = "cluster-signing-kubelet-client",
    [SIGNER_KUBELET_SERVING] = "cluster-signing-kubelet-serving",
    [SIGNER_LEGACY] = "cluster-signing-legacy-unknown",
};

static int64_t positive_us(struct program *p, const char *name)
{
    int64_t duration_us = (int64_t)option_duration_ms(p->flags, name) * 1000;
    if (duration_us == 0) {
        options_fail("--%s must be greater than 0", name);
    }
    return duration_us;
}

static double fraction(struct program *p, const char *name)
{
    const char *text = flag_text(p->flags, name);
    char *end = NULL;
    double number = strtod(text, &end);
    if (end == text || *end != '\0' || !(number >= 0)) {
        options_fail("--%s: \"%s\" is not a number of at least 0", name, text);
    }
    return number;
}

static size_t read_ranges(struct program *p, const char *name, struct cidr out[2])
{
    const char *list = option_text(p->flags, name);
    size_t n = 0;
    for (const char **text = str_split(p->arena, list != NULL ? list : "", ','); *text != NULL;
         text++) {
        struct cidr range;
        if (!cidr_parse(slice_str(str_trim(p->arena, *text)), &range)) {
            options_fail("--%s: \"%s\" is not a CIDR", name, *text);
        }
        if (n == 2 || (n == 1 && out[0].ip.len == range.ip.len)) {
            options_fail("--%s takes one range for each IP family", name);
        }
        out[n++] = range;
    }
    return n;
}

static unsigned node_prefix_bits(struct program *p, const struct cidr *range, bool dual_stack)
{
    bool ipv4 = range->ip.len == 4;
    const char *own_flag = ipv4 ? "node-cidr-mask-size-ipv4" : "node-cidr-mask-size-ipv6";
    int64_t general = option_number(p->flags, "node-cidr-mask-size", 0, ipv4 ? 32 : 128);
    int64_t own = option_number(p->flags, own_flag, 0, ipv4 ? 32 : 128);
    if (general != 0 && (dual_stack || own != 0)) {
        options_fail("--node-cidr-mask-size cannot be combined with two IP families or --%s",
                     own_flag);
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
    if (!str_eq(flag_text(p->flags, "cidr-allocator-type"), "RangeAllocator")) {
        options_fail("--cidr-allocator-type: only RangeAllocator is supported");
    }
    nodes->n_service_ranges = read_ranges(p, "service-cluster-ip-range", nodes->service_ranges);
    nodes->n_pod_ranges = read_ranges(p, "cluster-cidr", nodes->pod_ranges);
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
    const char *cloud = option_text(p->flags, "cloud-provider");
    if (cloud != NULL && !str_eq(cloud, "external")) {
        options_fail("--cloud-provider must be empty or \"external\"");
    }
    struct node_settings nodes = {
        .period_us = positive_us(p, "node-monitor-period"),
        .grace_us = positive_us(p, "node-monitor-grace-period"),
        .startup_grace_us = positive_us(p, "node-startup-grace-period"),
        .eviction_rate = fraction(p, "node-eviction-rate"),
        .secondary_eviction_rate = fraction(p, "secondary-node-eviction-rate"),
        .unhealthy_zone_share = fraction(p, "unhealthy-zone-threshold"),
        .large_zone_nodes = option_number(p->flags, "large-cluster-size-threshold", 0, INT32_MAX),
    };
    if (option_on(p->flags, "allocate-node-cidrs")) {
        read_address_plan(p, &nodes);
    }
    return nodes;
}

/* Empty only when the flag names no file. */
static struct slice file_of(struct program *p, const char *name)
{
    const char *path = option_text(p->flags, name);
    struct slice content = {0};
    struct err_ctx ec = {{0}};
    if (path != NULL) {
        options_require(str_read_file(p->arena, path, &content, &ec), &ec);
        if (content.len == 0) {
            options_fail("--%s: %s is empty", name, path);
        }
    }
    return content;
}

static struct signer_files read_signer(struct program *p, const char *stem)
{
    struct signer_files files = {
        .certificate = file_of(p, str_printf(p->arena, "%s-cert-file", stem)),
        .key = file_of(p, str_printf(p->arena, "%s-key-file", stem)),
    };
    if ((files.certificate.len == 0) != (files.key.len == 0)) {
        options_fail("--%s-cert-file and --%s-key-file need each other", stem, stem);
    }
    const char *problem = files.key.len > 0 ? csr_check_authority(&files) : NULL;
    if (problem != NULL) {
        options_fail("--%s-cert-file and --%s-key-file: %s", stem, stem, problem);
    }
    return files;
}

/* Every pod gets this file. */
static struct slice read_root_ca(struct program *p)
{
    struct slice pem = file_of(p, "root-ca-file");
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
    const char *name = "service-account-private-key-file";
    struct slice pem = file_of(p, name);
    struct jws_keys keys = {0};
    struct err_ctx ec = {{0}};
    enum err e = pem.len > 0 ? jws_keys_add(&keys, p->arena, pem, true, &ec) : OK;
    jws_keys_deinit(&keys);
    if (e != OK) {
        options_require(err_wrap(&ec, e, "--%s", name), &ec);
    }
    return pem;
}

struct access_settings controller_access_settings(struct program *p)
{
    struct access_settings access = {
        .root_ca = read_root_ca(p),
        .token_key = read_token_key(p),
        .certificate_life_us = positive_us(p, "cluster-signing-duration"),
        .unused_token_us = positive_us(p, "legacy-service-account-token-clean-up-period"),
    };
    struct signer_files general = read_signer(p, "cluster-signing");
    for (size_t i = 0; i < N_SIGNERS; i++) {
        struct signer_files own = read_signer(p, signer_stems[i]);
        access.signers[i] = own.key.len > 0 ? own : general;
    }
    return access;
}

static int64_t autoscaler_us(struct program *p, const char *suffix)
{
    const char *name = str_printf(p->arena, "horizontal-pod-autoscaler-%s", suffix);
    return (int64_t)option_duration_ms(p->flags, name) * 1000;
}

struct autoscaler_settings controller_autoscaler_settings(struct program *p)
{
    return (struct autoscaler_settings){
        .period_us = positive_us(p, "horizontal-pod-autoscaler-sync-period"),
        .down_window_us = autoscaler_us(p, "downscale-stabilization"),
        .warm_up_us = autoscaler_us(p, "cpu-initialization-period"),
        .readiness_delay_us = autoscaler_us(p, "initial-readiness-delay"),
        .tolerance = fraction(p, "horizontal-pod-autoscaler-tolerance"),
    };
}
