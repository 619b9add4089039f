/* common.c - small checks that several kinds of core/v1 use. */
#include "api/kube/object/json.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/normalize.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/rules/core/core.h"
#include "base/ip.h"

bool core_made_of(const char *text, const char *characters)
{
    return text[0] != '\0' && text[strspn(text, characters)] == '\0';
}

bool core_is_padded(const struct check *c, const char *path)
{
    const char *text = val_str(c->v, path);
    return !str_eq(text, str_trim(c->arena, text));
}

bool core_has_backstep(const char *path)
{
    return str_eq(path, "..") || str_starts(path, "../") || str_ends(path, "/..") ||
           strstr(path, "/../") != NULL;
}

void core_check_no_backstep(const struct check *c)
{
    const char *path = val_str(c->v, "");
    check_that(c, "", !core_has_backstep(path), "must not contain '..'");
}

void core_check_relative_path(const struct check *c)
{
    check_that(c, "", val_str(c->v, "")[0] != '/', "must be a relative path");
    core_check_no_backstep(c);
}

void core_check_label_value_once(const struct check *c, const char *path, struct slice text)
{
    struct name_faults faults = name_check(NAME_LABEL_VALUE, text);
    if (faults.n > 0) {
        check_faults(c, path, text,
                     (struct name_faults){1, {str_join(c->arena, faults.messages, ";")}});
    }
}

void core_check_absent(const struct check *c, const char *const *paths, const char *detail)
{
    STRINGS_EACH (path, paths) {
        check_absent(c, *path, detail);
    }
}

void core_check_one_of(const struct check *c, const struct field_rule *rules, const char *what)
{
    bool found = false;
    for (const struct field_rule *rule = rules; rule->path != NULL; rule++) {
        if (!val_has(c->v, rule->path)) {
            continue;
        }
        if (found) {
            cause_forbidden(c, rule->path, "may not specify more than 1 %s", what);
        } else {
            check_fields(c, FIELDS(*rule));
        }
        found = true;
    }
    if (!found && !kube_causes_full(&c->change->causes)) {
        cause_required(c, "", str_printf(c->arena, "must specify a %s", what));
    }
}

void core_check_dual_stack(const struct check *c, const char *inner, bool ranges)
{
    if (val_count(c->v, "") < 2) {
        return;
    }
    struct dict families = {.arena = c->arena};
    CHECK_EACH (element, c, "") {
        struct slice text = val_slice(element->v, inner);
        struct cidr range;
        if (ranges ? cidr_parse(text, &range) : ip_parse(text, &range.ip)) {
            dict_add(&families, slice_str(ip_family(&range.ip)));
            continue;
        }
        const char *shown = val_str(element->v, inner);
        const char *detail =
            ranges ? str_printf(c->arena,
                                "invalid PodCIDRs. failed to check with dual stack with "
                                "error:invalid CIDR[%zu]: <nil> (invalid CIDR address: %s)",
                                element->index, shown)
                   : str_printf(c->arena,
                                "failed to check for dual stack with error:invalid IP[%zu]: %s",
                                element->index, shown);
        cause_add(c, "", CAUSE_INTERNAL, NULL, detail);
        break;
    }
    if (families.n != val_count(c->v, "")) {
        cause_invalid(c, "", "may specify no more than one %s for each IP family",
                      ranges ? "CIDR" : "IP");
    }
}

void core_check_json_annotation(const struct check *c, const char *key,
                                const struct kube_type *type, check_fn *fn)
{
    struct slice text = val_slice(val_get(c->v, key), "");
    if (text.len == 0) {
        return;
    }
    const char *error = NULL;
    struct val *parsed = kube_json_parse(c->arena, text, &error);
    if (parsed != NULL) {
        error = kube_normalize(c->arena, parsed, type, NULL);
    }
    if (error != NULL) {
        cause_invalid_str(c, "", key, "%s", error);
    } else {
        fn(CHECK_VALUE(c, key, parsed));
    }
}

struct slice core_key_of(struct arena *a, const struct val *v, const char *const *fields)
{
    struct bytes key = {0};
    STRINGS_EACH (field, fields) {
        kube_json_write(&key, val_get(v, *field));
        bytes_add_str(&key, ",");
    }
    return slice_str(str_take_bytes(a, &key));
}

void core_warn_annotation(const struct check *c, const char *key, const char *text)
{
    if (kube_change_can_warn(c->change) && meta_annotation(c->v, key) != NULL) {
        check_warn(CHECK_ANNOTATION(c, key), "", "%s", text);
    }
}

void core_warn_long_name(const struct check *c, const char *used_in)
{
    struct name_faults faults = name_check(NAME_DNS_LABEL, val_slice(c->v, "metadata.name"));
    if (faults.n > 0 && !check_is_update(c)) {
        check_warn(c, "metadata.name",
                   "this is used in %s, which can result in surprising behavior; a DNS label is "
                   "recommended: [%s]",
                   used_in, str_join(c->arena, faults.messages, " "));
    }
}

void core_set_now(const struct kube_change *change, struct val *v, const char *path)
{
    timestamp_set(change->arena, v, path, change->now_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS);
}
