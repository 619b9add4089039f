/* yaml_scalar.c - keywords and numbers of YAML 1.1. See yaml_tree.h. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>

#include "base/number.h"
#include "base/yaml_tree.h"

#define KEYWORD_BYTES_MAX 5u

static struct doc_scalar resolve_keyword(const char *text)
{
    if (str_in(text, STRINGS("", "~", "null", "Null", "NULL"))) {
        return (struct doc_scalar){DOC_NULL, "null", "null"};
    }
    if (str_in(text,
               STRINGS("y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"))) {
        return (struct doc_scalar){DOC_BOOL, "bool", "true"};
    }
    if (str_in(text, STRINGS("n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off",
                             "OFF"))) {
        return (struct doc_scalar){DOC_BOOL, "bool", "false"};
    }
    if (str_in(text + (*text == '+' || *text == '-'), STRINGS(".inf", ".Inf", ".INF"))) {
        return (struct doc_scalar){DOC_NUMBER, "float", *text == '-' ? "-Inf" : "+Inf"};
    }
    if (str_in(text, STRINGS(".nan", ".NaN", ".NAN"))) {
        return (struct doc_scalar){DOC_NUMBER, "float", "NaN"};
    }
    return (struct doc_scalar){DOC_STRING, "str", text};
}

/* Returns the number in decimal, or NULL unless it is an int64_t or a uint64_t. */
static const char *resolve_integer(struct arena *a, const char *text)
{
    bool negative = *text == '-';
    text += negative || *text == '+';
    int prefix = text[0] == '0' ? tolower((uint8_t)text[1]) : 0;
    int base = prefix == 'b' ? 2 : prefix == 'o' ? 8 : 0; /* strtoull knows 0x and 0 itself */
    text += base == 0 ? 0 : 2;
    char *end = NULL;
    errno = 0;
    uint64_t magnitude = strtoull(text, &end, base);
    if (!isdigit((uint8_t)*text) || *end != '\0' || errno != 0 ||
        (negative && magnitude > (uint64_t)INT64_MAX + 1)) {
        return NULL;
    }
    return str_printf(a, "%s%" PRIu64, negative && magnitude != 0 ? "-" : "", magnitude);
}

/* Returns the number as Go's JSON writes it, in which 2.0 becomes the integer 2, or NULL. */
static const char *resolve_float(struct arena *a, const char *text)
{
    char *end = NULL;
    double real = strtod(text, &end);
    if (*end != '\0' || text[strspn(text, "0123456789+-.eE")] != '\0' || !isfinite(real)) {
        return NULL;
    }
    if (real == 0) {
        return "0";
    }
    char json[NUMBER_F_BYTES];
    if (fabs(real) >= 1e-6 && fabs(real) < 1e21) {
        number_format_f(real, json);
        return str_copy(a, json);
    }
    number_format_g(real, json);
    const char *exponent = strchr(json, 'e');
    return str_printf(a, "%.*se%+ld", (int)(exponent - json), json, strtol(exponent + 1, NULL, 10));
}

struct doc_scalar doc_resolve(struct arena *a, const char *text)
{
    const struct doc_scalar string = {DOC_STRING, "str", text};
    struct doc_scalar keyword = strlen(text) <= KEYWORD_BYTES_MAX ? resolve_keyword(text) : string;
    if (keyword.kind != DOC_STRING || strchr("0123456789+-.", *text) == NULL) {
        return keyword;
    }
    char *digits = str_copy(a, text);
    size_t n = 0;
    for (const char *c = text; *c != '\0'; c++) {
        if (*c != '_') {
            digits[n++] = *c;
        }
    }
    digits[n] = '\0';
    const char *number = resolve_integer(a, digits);
    if (number != NULL) {
        return (struct doc_scalar){DOC_NUMBER, "int", number};
    }
    number = resolve_float(a, digits);
    return number != NULL ? (struct doc_scalar){DOC_NUMBER, "float", number} : string;
}
