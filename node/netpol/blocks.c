/* blocks.c - any number of ipBlocks as the intervals of one set.
 *
 * An exception belongs to its own block only, so each block loses its holes before they are merged.
 * nft refuses intervals that overlap. */
#include <stdlib.h>

#include "node/netpol/internal.h"

struct interval {
    struct ip first, last;
};

static bool read_interval(struct arena *a, const struct svc_family *family, const char *text,
                          struct interval *out)
{
    struct cidr range;
    text = svc_range(&(struct svc_plan){.arena = a, .family = family}, text);
    if (text == NULL || !cidr_parse(slice_str(text), &range)) {
        return false;
    }
    *out = (struct interval){range.ip, range.ip};
    for (unsigned bit = range.prefix_bits; bit < 8u * range.ip.len; bit++) {
        out->last.bytes[bit / 8] |= (uint8_t)(0x80u >> bit % 8);
    }
    return true;
}

/* The address before (-1) or behind (1). The caller knows that there is one. */
static struct ip beside(struct ip ip, int step)
{
    for (size_t i = ip.len; i-- > 0;) {
        ip.bytes[i] = (uint8_t)(ip.bytes[i] + step);
        if (ip.bytes[i] != (step > 0 ? 0 : UINT8_MAX)) {
            break;
        }
    }
    return ip;
}

static int by_first(const void *x, const void *y)
{
    return ip_cmp(&((const struct interval *)x)->first, &((const struct interval *)y)->first);
}

static void add_block(struct arena *a, const struct svc_family *family, const struct val *block,
                      struct bytes *intervals)
{
    struct interval rest;
    if (!read_interval(a, family, val_str(block, "cidr"), &rest)) {
        return;
    }
    struct interval *holes = xarena_calloc(a, val_count(block, "except") + 1, sizeof(*holes));
    size_t n = 0;
    VAL_EACH (text, val_at(block, "except")) {
        if (!read_interval(a, family, val_str(text, ""), &holes[n++])) {
            return;
        }
    }
    qsort(holes, n, sizeof(*holes), by_first);
    for (size_t i = 0; i < n && ip_cmp(&holes[i].first, &rest.last) <= 0; i++) {
        if (ip_cmp(&holes[i].first, &rest.first) > 0) {
            const struct interval part = {rest.first, beside(holes[i].first, -1)};
            bytes_add(intervals, &part, sizeof(part));
        }
        if (ip_cmp(&holes[i].last, &rest.last) >= 0) {
            return;
        }
        if (ip_cmp(&holes[i].last, &rest.first) >= 0) {
            rest.first = beside(holes[i].last, 1);
        }
    }
    bytes_add(intervals, &rest, sizeof(rest));
}

/* `next` does not begin before `interval`. */
static bool continues(const struct interval *interval, const struct interval *next)
{
    if (ip_cmp(&next->first, &interval->last) <= 0) {
        return true;
    }
    const struct ip before = beside(next->first, -1);
    return ip_cmp(&before, &interval->last) == 0;
}

const char *netpol_blocks_set(struct arena *a, const struct svc_family *family,
                              const struct val *blocks)
{
    struct bytes all = {0};
    VAL_EACH (block, blocks) {
        add_block(a, family, block, &all);
    }
    size_t n = all.len / sizeof(struct interval);
    if (n == 0) {
        return NULL;
    }
    struct interval *intervals = (void *)all.data;
    qsort(intervals, n, sizeof(*intervals), by_first);
    struct bytes text = {0};
    for (size_t i = 0; i < n;) {
        struct interval merged = intervals[i++];
        for (; i < n && continues(&merged, &intervals[i]); i++) {
            if (ip_cmp(&intervals[i].last, &merged.last) > 0) {
                merged.last = intervals[i].last;
            }
        }
        bytes_printf(&text, "%s%s", text.len == 0 ? "{" : ",", ip_text(a, &merged.first));
        if (ip_cmp(&merged.first, &merged.last) != 0) {
            bytes_printf(&text, "-%s", ip_text(a, &merged.last));
        }
    }
    bytes_deinit(&all);
    bytes_add_str(&text, "}");
    return str_take_bytes(a, &text);
}
