/* quantity.h - amounts such as 100m and 1.5Gi.
 *
 * What        Parsing, the canonical text and arithmetic of resource.Quantity, and of the maps
 *             from resource names to quantities. A zeroed struct is the amount 0.
 * Callers     the codecs, validation, admission, controllers, the scheduler.
 * Thread      any.
 * Invariants  Amounts are whole billionths, rounded away from zero. They are exact up to 37
 *             significant digits, which covers every amount below 1e28.
 */
#ifndef API_KUBE_OBJECT_QUANTITY_H
#define API_KUBE_OBJECT_QUANTITY_H

#include "api/kube/object/val.h"

__extension__ typedef __int128 quantity_digits;

/* The notations of a quantity, as in 1k, 1Ki and 1e3. */
enum quantity_format { QUANTITY_DECIMAL, QUANTITY_BINARY, QUANTITY_EXPONENT };

struct quantity {
    quantity_digits digits;
    int32_t exponent; /* the amount is digits * 10^exponent */
    enum quantity_format format;
};

/* These two return NULL, or upstream's message as a constant. */
MUST_CHECK const char *quantity_parse(struct slice text, struct quantity *out);
/* The text that a server stores for `text`. Like upstream, it keeps some spellings such as +1. */
MUST_CHECK const char *quantity_canonical(struct arena *a, struct slice text, const char **out);
const char *quantity_text(struct arena *a, struct quantity q);

/* The amount in a string or an integer; 0 for NULL and for anything else. */
struct quantity quantity_of(const struct val *v);
struct quantity quantity_of_int(int64_t value, enum quantity_format format);
struct quantity quantity_of_milli(int64_t milli, enum quantity_format format);

/* A result has the format of `x`, or that of `y` when `x` is 0. */
struct quantity quantity_add(struct quantity x, struct quantity y);
struct quantity quantity_sub(struct quantity x, struct quantity y);
/* Rounds `q` away from zero, to a multiple of 10^exponent. */
struct quantity quantity_round_up(struct quantity q, int32_t exponent);
int quantity_cmp(struct quantity x, struct quantity y); /* -1, 0 or 1 */
int quantity_sign(struct quantity q);
bool quantity_is_whole(struct quantity q);
/* These return the amount in whole units and in thousandths, rounded away from zero and saturated
 * at +-INT64_MAX. */
int64_t quantity_value(struct quantity q);
int64_t quantity_milli(struct quantity q);
double quantity_double(struct quantity q);

/* --- resource lists; a list that is only read may be NULL --- */

struct quantity quantities_get(const struct val *list, const char *name);
void quantities_put(struct arena *a, struct val *list, const char *name, struct quantity q);
/* For each member of `other`, these add it to the same member of `list`, subtract it, or keep the
 * larger of the two. */
void quantities_add(struct arena *a, struct val *list, const struct val *other);
void quantities_sub(struct arena *a, struct val *list, const struct val *other);
void quantities_max(struct arena *a, struct val *list, const struct val *other);
/* Copy the members of `other` that `list` lacks. */
void quantities_fill(struct arena *a, struct val *list, const struct val *other);
/* Whether two resource lists have the same names with the same amounts, however the amounts are
 * spelled. */
bool quantities_equal(struct arena *a, const struct val *x, const struct val *y);

#endif
