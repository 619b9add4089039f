/* pattern.c - compile into an arena, and collect groups. */
#include "controllers/dns/plugins/pattern.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

static void *allocate(size_t size, void *arena)
{
    return xarena_alloc(arena, size);
}

static void keep(void *memory, void *arena)
{
    (void)memory;
    (void)arena;
}

const struct dns_pattern *dns_pattern_compile(struct dns_setup *s, const struct directive *d,
                                              const char *text)
{
    const char *bounded = str_printf(s->arena, "(*LIMIT_MATCH=" DNS_PATTERN_STEPS_MAX ")%s", text);
    pcre2_general_context *memory = pcre2_general_context_create(allocate, keep, s->arena);
    int error = 0;
    size_t offset = 0;
    pcre2_code *code = pcre2_compile((const uint8_t *)bounded, PCRE2_ZERO_TERMINATED, 0, &error,
                                     &offset, pcre2_compile_context_create(memory));
    if (code == NULL) {
        dns_setup_fail(s, d, "\"%s\" is no regular expression", text);
    }
    return (const struct dns_pattern *)code;
}

static void add_names(struct arena *a, const pcre2_code *code, struct val *groups)
{
    uint32_t n_names = 0;
    uint32_t row_bytes = 0;
    const uint8_t *row = NULL; /* the group's number, then its name */
    pcre2_pattern_info(code, PCRE2_INFO_NAMECOUNT, &n_names);
    pcre2_pattern_info(code, PCRE2_INFO_NAMEENTRYSIZE, &row_bytes);
    pcre2_pattern_info(code, PCRE2_INFO_NAMETABLE, &row);
    for (; n_names > 0; n_names--, row += row_bytes) {
        const char *text = val_str(groups, str_printf(a, "%u", dns_get16(row)));
        val_add(groups, (const char *)row + 2, val_new_str(a, text));
    }
}

struct val *dns_pattern_match(struct arena *a, const struct dns_pattern *pattern, const char *name)
{
    const pcre2_code *code = (const pcre2_code *)pattern;
    uint32_t n_groups = 0;
    pcre2_pattern_info(code, PCRE2_INFO_CAPTURECOUNT, &n_groups);
    /* With contexts of its own, a match takes nothing from the pattern's arena. */
    pcre2_match_data *found = pcre2_match_data_create(n_groups + 1, NULL);
    pcre2_match_context *context = pcre2_match_context_create(NULL);
    ASSERT(found != NULL && context != NULL);
    int n = pcre2_match(code, (const uint8_t *)name, strlen(name), 0, 0, found, context);
    struct val *groups = n > 0 ? val_new_map(a) : NULL;
    const size_t *ends = pcre2_get_ovector_pointer(found);
    for (int i = 0; i < n; i++, ends += 2) {
        if (ends[1] > ends[0]) {
            val_add(groups, str_printf(a, "%d", i),
                    val_new_slice(a, slice_of(name + ends[0], ends[1] - ends[0])));
        }
    }
    if (groups != NULL) {
        add_names(a, code, groups);
    }
    pcre2_match_context_free(context);
    pcre2_match_data_free(found);
    return groups;
}
