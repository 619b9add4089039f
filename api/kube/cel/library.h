/* library.h - the functions that expressions call.
 *
 * What        Each file of lib/ has a table of overloads. The checker reads their signatures, the
 *             estimate their cost models, and the evaluator calls them.
 * Callers     the files of this folder.
 * Thread      the run's owner.
 * Invariants  An argument has a kind that the signature allows. The elements of a collection may
 *             have any kind, and may be errors.
 */
#ifndef API_KUBE_CEL_LIBRARY_H
#define API_KUBE_CEL_LIBRARY_H

#include "api/kube/cel/cel.h"
#include "api/kube/object/regex.h"

#define CEL_ARGUMENTS_MAX 4u /* arguments of a call, counting the receiver as the first */
#define CEL_BYTES_PER_STEP 16u
/* The steps that are charged for an operation which takes microseconds, such as compiling a
 * pattern. */
#define CEL_SLOW_STEPS 200u
#define CEL_NANOS INT64_C(1000000000)
#define CEL_NO_OVERLOAD cel_error("no such overload")
#define CEL_NOT_PRINTABLE                                                                          \
    "string clause can only be used on strings, bools, bytes, ints, doubles, maps, lists, types, " \
    "durations, and timestamps"

/* How the cost of a call follows from the sizes of its arguments; see cost.c. */
enum cel_cost {
    COST_UNIT,
    COST_READ, /* the cost is that of one pass over the first argument */
    COST_READ_TWICE,
    COST_READ_SECOND,
    COST_COPY,         /* costs one pass; the result is no larger than the argument */
    COST_PART,         /* costs one unit; the result is no larger than the argument */
    COST_ESCAPED_PART, /* costs one unit; each byte of the argument may become three */
    COST_IDENTITY,
    COST_ENCODE,
    COST_QUOTE,
    COST_COMPARE,
    COST_CONCATENATE,
    COST_ADD_LISTS,
    COST_INDEX,
    COST_IN_LIST,
    COST_CONTAINS,
    COST_REGEX,
    COST_REPLACE,
    COST_SPLIT,
    COST_JOIN,
    COST_SCAN,
    COST_NEW_LIST,
    COST_SORT,
    COST_SETS,
    COST_SETS_TWICE,
    COST_VALIDATE,
    COST_SELECTOR,
    COST_AUTHORIZE,
};

struct cel_call {
    struct cel_run *run;
    struct cel_value args[CEL_ARGUMENTS_MAX];
    size_t n;
    int variant;
    enum cel_kind result; /* the kind of the call's result, as far as the checker knows it */
    /* The compiled pattern, if the call's pattern argument is a literal. Otherwise NULL. */
    const struct kube_regex *regex;
};

/* One overload of a function. A table of them ends with a row that has no name. */
struct cel_function {
    const char *name;
    const char *signature; /* "(int,int) bool", or with a receiver "string.(int) string" */
    struct cel_value (*call)(const struct cel_call *call);
    enum cel_cost cost;
    int variant; /* is passed to `call`, so that several rows can share one C function */
};

extern const struct cel_function cel_operator_functions[], cel_conversion_functions[],
    cel_time_functions[], cel_string_functions[], cel_printf_functions[], cel_regex_functions[],
    cel_list_functions[], cel_optional_functions[], cel_url_functions[], cel_network_functions[],
    cel_quantity_functions[], cel_semver_functions[], cel_format_functions[],
    cel_authorizer_functions[];

/* --- limits: each returns false once the run is exhausted --- */

bool cel_step(struct cel_run *run, uint64_t steps);
/* Call it before an allocation that may be much larger than the arguments. */
bool cel_reserve(struct cel_run *run, uint64_t bytes);
/* Go one level deeper. After true, the caller decrements run->depth when it is done. */
bool cel_descend(struct cel_run *run);

/* --- costs --- */

/* `sizes` has one element for each argument. `result` is the size of the result. */
uint64_t cel_model_cost(enum cel_cost model, const uint64_t *sizes, uint64_t result);
uint64_t cel_call_cost(enum cel_cost model, const struct cel_call *call, struct cel_value result);

/* --- values --- */

/* Returns the number of characters, bytes or elements of `v`, and 1 for any other kind of value. */
uint64_t cel_size(struct cel_value v);
/* Move `b` into the arena as a string, and free it. */
struct cel_value cel_take_string(struct cel_run *run, struct bytes *b);
/* The text with a final NUL. A NUL within becomes a control character that no parser accepts. */
const char *cel_c_string(struct cel_run *run, struct slice text);
/* Formats a scalar value for an error message. */
const char *cel_describe(struct cel_run *run, struct cel_value v);
bool cel_equal(struct cel_run *run, struct cel_value x, struct cel_value y);
/* Orders two values. Returns the CEL int -1, 0 or 1, or an error value if they cannot be
 * ordered. */
struct cel_value cel_compare(struct cel_value x, struct cel_value y);
/* Turns `order`, the outcome of a comparison, into the result of the call. call->variant is -1 for
 * isLessThan, 1 for isGreaterThan and 0 for compareTo. */
struct cel_value cel_order_result(const struct cel_call *call, int order);
/* cel_key_bytes returns the bytes that identify a scalar as the key of a map, using a buffer of
 * this size. Numbers that are equal have equal bytes. */
#define CEL_KEY_BYTES 14u
struct slice cel_key_bytes(struct cel_value key, uint8_t buffer[CEL_KEY_BYTES]);
/* The bytes that identify an element within a list of the type set or map. */
struct slice cel_identity(struct cel_run *run, const struct cel_type *list, struct cel_value item);

/* --- what the libraries offer each other; failures are error values --- */

/* container[key], or container[?key]. */
struct cel_value cel_index(struct cel_run *run, struct cel_value container, struct cel_value key,
                           bool optional);
struct cel_value cel_add(struct cel_value x, struct cel_value y);
struct cel_value cel_sort_by(struct cel_run *run, struct cel_value list, struct cel_value keys);
struct cel_value cel_to_string(struct cel_run *run, struct cel_value v);
struct cel_value cel_conversion_error(struct cel_run *run, struct cel_value v, enum cel_kind to);
struct cel_value cel_parse_duration(struct cel_run *run, struct slice text);
struct cel_value cel_parse_timestamp(struct cel_run *run, struct slice text);
struct cel_value cel_parse_quantity(struct cel_run *run, struct slice text);
struct cel_value cel_parse_semver(struct cel_run *run, struct slice text);
const char *cel_time_text(struct cel_run *run, struct cel_value time);
MUST_CHECK const char *cel_url_error(struct cel_run *run,
                                     struct slice text); /* NULL for a valid URL */
bool cel_url_equal(struct cel_run *run, struct cel_value x, struct cel_value y);
int cel_semver_compare(struct cel_run *run, struct cel_value x, struct cel_value y);
/* Check a format string against a literal list, given as one sample value for each element.
 * Returns NULL or the error. *used is the number of elements that were accepted. */
MUST_CHECK const char *cel_printf_error(struct cel_run *run, struct slice format,
                                        struct cel_value samples, size_t *used);

#endif
