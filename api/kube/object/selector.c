/* selector.c - matching and printing selectors. selector_parse.c builds them. */
#include "api/kube/object/selector.h"

#include <stdlib.h>

#define NUMBER_BYTES_MAX 64u /* a label value and its NUL */

static int compare_with_value(const void *wanted, const void *value)
{
    return slice_cmp(*(const struct slice *)wanted, slice_str(*(const char *const *)value));
}

static bool lists(const struct selector_term *term, struct slice value)
{
    return bsearch(&value, term->values, term->n_values, sizeof(*term->values),
                   compare_with_value) != NULL;
}

static bool passes_bound(const struct selector_term *term, struct slice value)
{
    char text[NUMBER_BYTES_MAX] = {0};
    if (value.len == 0 || value.len >= sizeof(text)) {
        return false;
    }
    memcpy(text, value.data, value.len);
    int64_t number;
    int64_t bound;
    return str_to_int(text, &number) && str_to_int(term->values[0], &bound) &&
           (term->op == SELECTOR_GREATER ? number > bound : number < bound);
}

static bool holds(const struct selector_term *term, bool present, struct slice value)
{
    switch (term->op) {
    case SELECTOR_EQUALS:
    case SELECTOR_DOUBLE_EQUALS:
    case SELECTOR_IN:
        return present && lists(term, value);
    case SELECTOR_NOT_EQUALS:
    case SELECTOR_NOT_IN:
        return !present || !lists(term, value);
    case SELECTOR_EXISTS:
        return present;
    case SELECTOR_NOT_EXISTS:
        return !present;
    case SELECTOR_GREATER:
    case SELECTOR_LESS:
        break;
    }
    return present && passes_bound(term, value);
}

static bool look_in_map(void *context, const char *key, struct slice *value)
{
    const struct val *label = val_get(*(const struct val **)context, key);
    *value = val_slice(label, "");
    return label != NULL;
}

static bool expression_holds(const struct val *expression, const struct val *labels)
{
    const char *op = val_str(expression, "operator");
    const char *value = val_get_str(labels, val_str(expression, "key"));
    bool listed = value != NULL && val_contains(val_get(expression, "values"), value);
    return str_eq(op, listed ? "In" : "NotIn") ||
           str_eq(op, value != NULL ? "Exists" : "DoesNotExist");
}

bool selector_matches(const struct selector *s, const struct val *labels)
{
    return selector_matches_with(s, look_in_map, &labels);
}

bool selector_matches_with(const struct selector *s, selector_lookup *lookup, void *context)
{
    for (size_t i = 0; i < s->n_terms; i++) {
        struct slice value = {0};
        bool present = lookup(context, s->terms[i].key, &value);
        if (!holds(&s->terms[i], present, value)) {
            return false;
        }
    }
    return !s->nothing;
}

bool selector_object_matches(const struct val *object, const struct val *labels)
{
    VAL_EACH (expression, val_get(object, "matchExpressions")) {
        if (!expression_holds(expression, labels)) {
            return false;
        }
    }
    return val_is(object, VAL_MAP) && selector_map_matches(val_get(object, "matchLabels"), labels);
}

bool selector_map_matches(const struct val *map, const struct val *labels)
{
    /* Each search starts at the last hit, so two sorted maps cost one pass. */
    const struct val *label = val_is(labels, VAL_MAP) ? labels->first : NULL;
    VAL_EACH (wanted, map) {
        while (label != NULL && !slice_eq(val_key(label), val_key(wanted))) {
            label = label->next;
        }
        label = label != NULL ? label : val_get_slice(labels, val_key(wanted));
        if (label == NULL || !val_equal(label, wanted)) {
            return false;
        }
    }
    return true;
}

const char *selector_exact(const struct selector *s, const char *key)
{
    for (size_t i = 0; i < s->n_terms; i++) {
        const struct selector_term *t = &s->terms[i];
        bool equality =
            t->op == SELECTOR_EQUALS || t->op == SELECTOR_DOUBLE_EQUALS || t->op == SELECTOR_IN;
        if (equality && t->n_values == 1 && str_eq(t->key, key)) {
            return t->values[0];
        }
    }
    return NULL;
}

const char *selector_text(struct arena *a, const struct selector *s)
{
    static const struct spelling {
        const char *before, *between, *after;
    } spellings[] = {
        [SELECTOR_EQUALS] = {"", "=", ""},         [SELECTOR_DOUBLE_EQUALS] = {"", "==", ""},
        [SELECTOR_NOT_EQUALS] = {"", "!=", ""},    [SELECTOR_IN] = {"", " in (", ")"},
        [SELECTOR_NOT_IN] = {"", " notin (", ")"}, [SELECTOR_EXISTS] = {"", "", ""},
        [SELECTOR_NOT_EXISTS] = {"!", "", ""},     [SELECTOR_GREATER] = {"", ">", ""},
        [SELECTOR_LESS] = {"", "<", ""},
    };
    struct bytes text = {0};
    for (size_t i = 0; i < s->n_terms; i++) {
        const struct selector_term *term = &s->terms[i];
        const struct spelling *spelling = &spellings[term->op];
        bytes_printf(&text, "%s%s%s%s%s%s", i > 0 ? "," : "", spelling->before, term->key,
                     spelling->between, str_join(a, term->values, ","), spelling->after);
    }
    return str_take_bytes(a, &text);
}
