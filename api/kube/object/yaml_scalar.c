/* yaml_scalar.c - keywords and numbers of YAML 1.1. */
#include "api/kube/object/yaml_scalar.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>

#define KEYWORD_BYTES_MAX 5u

static struct val *resolve_keyword(struct arena *a, const char *text)
{
    if (str_in(text, STRINGS("", "~", "null", "Null", "NULL"))) {
        return val_new(a, VAL_NULL);
    }
    if (str_in(text,
               STRINGS("y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"))) {
        return val_new_bool(a, true);
    }
    if (str_in(text, STRINGS("n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off",
                             "OFF"))) {
        return val_new_bool(a, false);
    }
    if (str_in(text + (*text == '+' || *text == '-'), STRINGS(".inf", ".Inf", ".INF"))) {
        return val_new_double(a, *text == '-' ? -HUGE_VAL : HUGE_VAL);
    }
    return str_in(text, STRINGS(".nan", ".NaN", ".NAN")) ? val_new_double(a, NAN) : NULL;
}

static struct val *resolve_integer(struct arena *a, const char *text)
{
    bool negative = *text == '-';
    text += negative || *text == '+';
    int prefix = text[0] == '0' ? tolower((uint8_t)text[1]) : 0;
    int base = prefix == 'b' ? 2 : prefix == 'o' ? 8 : 0; /* strtoull knows 0x and 0 itself */
    text += base == 0 ? 0 : 2;
    char *end = NULL;
    errno = 0;
    uint64_t magnitude = strtoull(text, &end, base);
    if (!isdigit((uint8_t)*text) || *end != '\0' || errno != 0) {
        return NULL;
    }
    if (magnitude > (uint64_t)INT64_MAX + negative) {
        return val_new_double(a, negative ? -(double)magnitude : (double)magnitude);
    }
    return val_new_int(a, (int64_t)(negative ? -magnitude : magnitude));
}

/* Upstream converts YAML to JSON text, in which 2.0 becomes the integer 2. */
static struct val *resolve_float(struct arena *a, const char *text)
{
    char *end = NULL;
    double real = strtod(text, &end);
    if (*end != '\0' || text[strspn(text, "0123456789+-.eE")] != '\0' || !isfinite(real)) {
        return NULL;
    }
    bool whole = real == floor(real) && fabs(real) < 0x1p63;
    return whole ? val_new_int(a, (int64_t)real) : val_new_double(a, real);
}

struct val *kube_yaml_resolve(struct arena *a, const char *text)
{
    struct val *v = strlen(text) <= KEYWORD_BYTES_MAX ? resolve_keyword(a, text) : NULL;
    if (v != NULL || strchr("0123456789+-.", *text) == NULL) {
        return v;
    }
    char *digits = str_copy(a, text);
    size_t n = 0;
    for (const char *c = text; *c != '\0'; c++) {
        if (*c != '_') {
            digits[n++] = *c;
        }
    }
    digits[n] = '\0';
    v = resolve_integer(a, digits);
    return v != NULL ? v : resolve_float(a, digits);
}
