/* quantity.c - amounts such as 100m and 1.5Gi.
 *
 * An amount is a decimal floating-point number with 37 digits. No loop depends on the size of the
 * exponent, so 1e999999999 costs no more than 1. */
#include "api/kube/object/quantity.h"

#include <math.h>

#include "base/dict.h"

#define DIGITS_MAX 37
#define DIGITS_LIMIT ((quantity_digits)1000000000000000000 * 1000000000000000000 * 10) /* 10^37 */
#define READ_DIGITS_MAX 96      /* further digits only decide the rounding */
#define BINARY_GROWTH_DIGITS 19 /* of 1024^6 */
#define EXPONENT_MIN (-9)
#define EXPONENT_MAX 2000000000 /* an amount of 10^this or more is refused */

static const char *const decimal_suffixes[] = {"n", "u", "m", "", "k", "M", "G", "T", "P", "E"};
static const char *const binary_suffixes[] = {"", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"};
static const char malformed[] =
    "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'";

struct spelling {
    bool negative;
    struct slice whole; /* without leading zeros */
    struct slice fraction;
    enum quantity_format format;
    int64_t power; /* of 1024 for a binary amount, else of 10 */
};

/* Cut off up to `max` leading characters that are in `set`. */
static struct slice take(struct slice *rest, const char *set, size_t max)
{
    struct slice taken = slice_of(rest->data, 0);
    while (taken.len < rest->len && taken.len < max && rest->data[taken.len] != 0 &&
           strchr(set, rest->data[taken.len]) != NULL) {
        taken.len++;
    }
    *rest = slice_of(rest->data + taken.len, rest->len - taken.len);
    return taken;
}

static bool take_minus(struct slice *rest)
{
    return slice_eq(take(rest, "+-", 1), slice_str("-"));
}

static struct slice take_digits(struct slice *rest)
{
    return take(rest, "0123456789", SIZE_MAX);
}

static const char *read_suffix(struct slice suffix, struct spelling *s)
{
    for (size_t i = 0; i < ARRAY_LEN(decimal_suffixes); i++) {
        if (slice_eq(suffix, slice_str(decimal_suffixes[i]))) {
            s->power = EXPONENT_MIN + 3 * (int64_t)i;
            return NULL;
        }
    }
    for (size_t i = 1; i < ARRAY_LEN(binary_suffixes); i++) {
        if (slice_eq(suffix, slice_str(binary_suffixes[i]))) {
            s->format = QUANTITY_BINARY;
            s->power = (int64_t)i;
            return NULL;
        }
    }
    struct slice letters = take(&suffix, "eEinumkKMGTP", SIZE_MAX);
    bool negative = take_minus(&suffix);
    struct slice digits = take_digits(&suffix);
    if (suffix.len > 0) {
        return malformed;
    }
    for (size_t i = 0; i < digits.len && s->power <= INT32_MAX; i++) {
        s->power = s->power * 10 + (digits.data[i] - '0');
    }
    if (letters.len != 1 || take(&letters, "eE", 1).len == 0 || digits.len == 0 ||
        s->power > INT32_MAX || (!negative && s->power + (int64_t)s->whole.len > EXPONENT_MAX)) {
        return "unable to parse quantity's suffix";
    }
    s->format = QUANTITY_EXPONENT;
    s->power = negative ? -s->power : s->power;
    return NULL;
}

static const char *read_spelling(struct slice text, struct spelling *s)
{
    if (text.len == 0) {
        return malformed;
    }
    *s = (struct spelling){.negative = take_minus(&text)};
    take(&text, "0", SIZE_MAX);
    s->whole = take_digits(&text);
    if (take(&text, ".", 1).len > 0) {
        s->fraction = take_digits(&text);
    }
    return read_suffix(text, s);
}

/* A number too long for a machine word. The digits are digit[begin..end), highest first. */
struct decimal {
    uint8_t digit[BINARY_GROWTH_DIGITS + READ_DIGITS_MAX];
    size_t begin, end;
    int64_t exponent;
    bool inexact; /* digits other than 0 were dropped */
};

static void append_digits(struct decimal *d, struct slice digits)
{
    for (size_t i = 0; i < digits.len; i++) {
        uint8_t digit = (uint8_t)(digits.data[i] - '0');
        if (d->end == sizeof(d->digit)) {
            d->exponent++;
            d->inexact |= digit != 0;
        } else if (digit != 0 || d->end > d->begin) {
            d->digit[d->end++] = digit;
        }
    }
}

static void multiply_by_1024(struct decimal *d)
{
    unsigned carry = 0;
    size_t i = d->end;
    for (; i > d->begin || carry > 0; i--) {
        carry += d->digit[i - 1] * 1024u;
        d->digit[i - 1] = (uint8_t)(carry % 10);
        carry /= 10;
    }
    d->begin = i;
}

static struct quantity evaluate(const struct spelling *s)
{
    bool binary = s->format == QUANTITY_BINARY;
    struct decimal d = {.begin = BINARY_GROWTH_DIGITS,
                        .end = BINARY_GROWTH_DIGITS,
                        .exponent = (binary ? 0 : s->power) - (int64_t)s->fraction.len};
    append_digits(&d, s->whole);
    append_digits(&d, s->fraction);
    for (int64_t i = 0; binary && i < s->power; i++) {
        multiply_by_1024(&d);
    }
    while (d.end > d.begin && (d.end - d.begin > DIGITS_MAX || d.exponent < EXPONENT_MIN)) {
        d.inexact |= d.digit[--d.end] != 0;
        d.exponent++;
    }
    d.exponent = d.exponent < EXPONENT_MIN ? EXPONENT_MIN : d.exponent;
    struct quantity q = {0, (int32_t)d.exponent, s->format};
    for (size_t i = d.begin; i < d.end; i++) {
        q.digits = q.digits * 10 + d.digit[i];
    }
    q.digits += d.inexact;
    struct quantity largest = quantity_of_int(INT64_MAX, QUANTITY_BINARY);
    if (binary && quantity_cmp(q, largest) > 0) {
        q = largest;
    } else if (binary && q.digits > 0 && quantity_cmp(q, (struct quantity){.digits = 1}) < 0) {
        q.format = QUANTITY_DECIMAL;
    }
    q.digits = s->negative ? -q.digits : q.digits;
    return q;
}

/* Upstream keeps the text of a short number that looks canonical by its last digits. */
static bool keeps_its_text(const struct spelling *s)
{
    unsigned last_three = 0;
    for (size_t i = 0; i < s->whole.len + s->fraction.len; i++) {
        uint8_t c = i < s->whole.len ? s->whole.data[i] : s->fraction.data[i - s->whole.len];
        last_three = (last_three * 10 + (unsigned)(c - '0')) % 1000;
    }
    if (s->format == QUANTITY_BINARY) {
        return s->fraction.len == 0 && (int64_t)s->whole.len + 3 * s->power <= 14 &&
               last_three % 8 != 0;
    }
    int64_t exponent = s->power - (int64_t)s->fraction.len;
    return s->whole.len > 0 && s->whole.len + s->fraction.len <= 18 && exponent >= EXPONENT_MIN &&
           exponent % 3 == 0 && last_three != 0;
}

static quantity_digits magnitude(struct quantity q)
{
    return q.digits < 0 ? -q.digits : q.digits;
}

/* Lower the exponent towards `exponent`, as far as the digits have room. */
static struct quantity widen(struct quantity q, int32_t exponent)
{
    if (q.digits == 0) {
        q.exponent = exponent;
    }
    for (; q.exponent > exponent && magnitude(q) < DIGITS_LIMIT; q.exponent--) {
        q.digits *= 10;
    }
    return q;
}

static int64_t in_units(struct quantity q, int32_t exponent)
{
    q = widen(quantity_round_up(q, exponent), exponent);
    return magnitude(q) > INT64_MAX ? quantity_sign(q) * INT64_MAX : (int64_t)q.digits;
}

static const char *print(struct arena *a, struct quantity q, int n_zeros, const char *suffix)
{
    char digits[DIGITS_MAX + 4] = {0};
    char *first = digits + sizeof(digits) - 1;
    for (quantity_digits rest = magnitude(q); rest > 0; rest /= 10) {
        *--first = (char)('0' + (int)(rest % 10));
    }
    return str_printf(a, "%s%s%.*s%s", q.digits < 0 ? "-" : "", first, n_zeros, "00", suffix);
}

const char *quantity_parse(struct slice text, struct quantity *out)
{
    struct spelling s;
    const char *error = read_spelling(text, &s);
    if (error == NULL) {
        *out = evaluate(&s);
    }
    return error;
}

const char *quantity_canonical(struct arena *a, struct slice text, const char **out)
{
    struct spelling s;
    const char *error = read_spelling(text, &s);
    if (error == NULL) {
        *out = keeps_its_text(&s) ? str_of_slice(a, text) : quantity_text(a, evaluate(&s));
    }
    return error;
}

const char *quantity_text(struct arena *a, struct quantity q)
{
    if (q.digits == 0) {
        return "0";
    }
    struct quantity whole = widen(quantity_round_up(q, 0), 0);
    if (q.format == QUANTITY_BINARY && quantity_is_whole(q) && whole.exponent == 0 &&
        magnitude(whole) >= 1024) {
        size_t power = 0;
        for (; whole.digits % 1024 == 0 && power + 1 < ARRAY_LEN(binary_suffixes); power++) {
            whole.digits /= 1024;
        }
        return print(a, whole, 0, binary_suffixes[power]);
    }
    int64_t exponent = q.exponent;
    for (; q.digits % 10 == 0; exponent++) {
        q.digits /= 10;
    }
    int n_zeros = (int)((exponent - EXPONENT_MIN) % 3);
    size_t suffix = (size_t)((exponent - EXPONENT_MIN) / 3);
    exponent -= n_zeros;
    /* Beyond the last suffix upstream prints none, which turns 1000E into 1. */
    if (suffix >= ARRAY_LEN(decimal_suffixes) || (q.format == QUANTITY_EXPONENT && exponent != 0)) {
        return print(a, q, n_zeros, str_printf(a, "e%lld", (long long)exponent));
    }
    return print(a, q, n_zeros, decimal_suffixes[suffix]);
}

struct quantity quantity_of(const struct val *v)
{
    struct quantity q = {0};
    if (val_is(v, VAL_STRING)) {
        (void)!quantity_parse(val_text(v->string, v->len), &q); /* a bad text counts as 0 */
    } else if (val_is(v, VAL_INT)) {
        q.digits = v->integer;
    }
    return q;
}

struct quantity quantity_of_int(int64_t value, enum quantity_format format)
{
    return (struct quantity){value, 0, format};
}

struct quantity quantity_of_milli(int64_t milli, enum quantity_format format)
{
    return (struct quantity){milli, -3, format};
}

struct quantity quantity_add(struct quantity x, struct quantity y)
{
    if (x.digits == 0 || y.digits == 0) {
        return x.digits == 0 ? y : x;
    }
    struct quantity fine = x.exponent < y.exponent ? x : y;
    struct quantity sum = widen(x.exponent < y.exponent ? y : x, fine.exponent);
    sum.digits += quantity_round_up(fine, sum.exponent).digits;
    sum.format = x.format;
    while (magnitude(sum) > DIGITS_LIMIT) {
        sum = quantity_round_up(sum, sum.exponent + 1);
    }
    return sum;
}

struct quantity quantity_sub(struct quantity x, struct quantity y)
{
    y.digits = -y.digits;
    return quantity_add(x, y);
}

struct quantity quantity_round_up(struct quantity q, int32_t exponent)
{
    if (q.exponent >= exponent) {
        return q;
    }
    quantity_digits rest = magnitude(q);
    for (; q.exponent < exponent && rest > 1; q.exponent++) {
        rest = (rest + 9) / 10;
    }
    return (struct quantity){quantity_sign(q) * rest, exponent, q.format};
}

int quantity_cmp(struct quantity x, struct quantity y)
{
    return quantity_sign(quantity_sub(x, y));
}

int quantity_sign(struct quantity q)
{
    return (q.digits > 0) - (q.digits < 0);
}

bool quantity_is_whole(struct quantity q)
{
    return quantity_cmp(q, quantity_round_up(q, 0)) == 0;
}

int64_t quantity_value(struct quantity q)
{
    return in_units(q, 0);
}

int64_t quantity_milli(struct quantity q)
{
    return in_units(q, -3);
}

double quantity_double(struct quantity q)
{
    return q.digits == 0 ? 0 : (double)q.digits * pow(10, q.exponent);
}

struct quantity quantities_get(const struct val *list, const char *name)
{
    return quantity_of(val_get(list, name));
}

void quantities_put(struct arena *a, struct val *list, const char *name, struct quantity q)
{
    val_put(a, list, name, val_new_str(a, quantity_text(a, q)));
}

enum merge { MERGE_ADD, MERGE_SUB, MERGE_MAX, MERGE_FILL };

static void merge(struct arena *a, struct val *list, const struct val *other, enum merge how)
{
    struct dict members = dict_of_members(a, list);
    VAL_EACH (given, other) {
        struct val *member = dict_get(&members, val_key(given));
        struct val *result = NULL;
        if (how == MERGE_SUB || (how == MERGE_ADD && member != NULL)) {
            struct quantity x = quantity_of(member);
            struct quantity y = quantity_of(given);
            result = val_new_str(
                a, quantity_text(a, how == MERGE_SUB ? quantity_sub(x, y) : quantity_add(x, y)));
        } else if (member == NULL || (how == MERGE_MAX &&
                                      quantity_cmp(quantity_of(given), quantity_of(member)) > 0)) {
            result = val_copy(a, given);
        }
        if (member == NULL) {
            val_push(list, val_name(a, result, val_key(given)));
        } else if (result != NULL) {
            val_assign(member, result);
        }
    }
}

void quantities_add(struct arena *a, struct val *list, const struct val *other)
{
    merge(a, list, other, MERGE_ADD);
}

void quantities_sub(struct arena *a, struct val *list, const struct val *other)
{
    merge(a, list, other, MERGE_SUB);
}

void quantities_max(struct arena *a, struct val *list, const struct val *other)
{
    merge(a, list, other, MERGE_MAX);
}

void quantities_fill(struct arena *a, struct val *list, const struct val *other)
{
    merge(a, list, other, MERGE_FILL);
}

bool quantities_equal(struct arena *a, const struct val *x, const struct val *y)
{
    struct dict members = dict_of_members(a, y);
    VAL_EACH (member, x) {
        const struct val *other = dict_get(&members, val_key(member));
        if (other == NULL || quantity_cmp(quantity_of(member), quantity_of(other)) != 0) {
            return false;
        }
    }
    return val_count(x, "") == val_count(y, "");
}
