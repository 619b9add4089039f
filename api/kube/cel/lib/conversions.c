/* conversions.c - int(), uint(), double(), bool(), string(), bytes(), dyn() and type(). */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>

#include "api/kube/cel/library.h"
#include "base/number.h"
#include "base/utf8.h"

struct cel_value cel_conversion_error(struct cel_run *run, struct cel_value v, enum cel_kind to)
{
    return cel_errorf(run, "type conversion error from '%s' to '%s'", cel_type_name(v),
                      cel_types[to].name);
}

static struct cel_value to_int(const struct cel_call *call)
{
    struct cel_value v = call->args[0];
    if (v.kind == CEL_DOUBLE) {
        return fabs(v.real) < 0x1p63 ? cel_int((int64_t)v.real) : cel_error("integer overflow");
    }
    return v.kind == CEL_UINT && v.integer < 0 ? cel_error("integer overflow") : cel_int(v.integer);
}

static struct cel_value to_uint(const struct cel_call *call)
{
    struct cel_value v = call->args[0];
    bool fits = v.kind == CEL_DOUBLE ? v.real >= 0 && v.real < 0x1p64
                                     : v.kind == CEL_UINT || v.integer >= 0;
    if (!fits) {
        return cel_error("unsigned integer overflow");
    }
    return cel_uint(v.kind == CEL_DOUBLE ? (uint64_t)v.real : v.natural);
}

static struct cel_value to_double(const struct cel_call *call)
{
    struct cel_value v = call->args[0];
    return v.kind == CEL_DOUBLE
               ? v
               : cel_double(v.kind == CEL_INT ? (double)v.integer : (double)v.natural);
}

/* The variant is the kind of the result. */
static struct cel_value parse(const struct cel_call *call)
{
    const char *text = cel_c_string(call->run, call->args[0].text);
    struct cel_value v = {.kind = (enum cel_kind)call->variant};
    char *end;
    bool valid;
    errno = 0;
    if (v.kind == CEL_BOOL) {
        v.boolean = str_in(text, STRINGS("1", "t", "T", "true", "True", "TRUE"));
        valid = v.boolean || str_in(text, STRINGS("0", "f", "F", "false", "False", "FALSE"));
    } else if (v.kind == CEL_INT) {
        valid = str_to_int(text, &v.integer);
    } else if (v.kind == CEL_UINT) {
        v.natural = strtoull(text, &end, 10);
        valid = isdigit((uint8_t)*text) && *end == '\0' && errno == 0;
    } else {
        v.real = strtod(text, &end);
        valid = isgraph((uint8_t)*text) && *end == '\0' && (errno == 0 || isfinite(v.real));
    }
    return valid ? v : cel_conversion_error(call->run, call->args[0], v.kind);
}

struct cel_value cel_to_string(struct cel_run *run, struct cel_value v)
{
    char number[NUMBER_G_BYTES];
    switch ((int)v.kind) {
    case CEL_NULL:
        return cel_str("null");
    case CEL_BOOL:
        return cel_str(v.boolean ? "true" : "false");
    case CEL_INT:
        return cel_str(str_printf(run->arena, "%" PRId64, v.integer));
    case CEL_UINT:
        return cel_str(str_printf(run->arena, "%" PRIu64, v.natural));
    case CEL_DOUBLE:
        cel_step(run, CEL_SLOW_STEPS);
        number_format_g(v.real, number);
        return cel_str(str_copy(run->arena, number));
    case CEL_BYTES:
        return utf8_valid(v.text) ? cel_string(v.text)
                                  : cel_error("invalid UTF-8 in bytes, cannot convert to string");
    case CEL_STRING:
    case CEL_TYPE:
        return cel_string(v.text);
    case CEL_DURATION:
    case CEL_TIMESTAMP:
        return cel_str(cel_time_text(run, v));
    default:
        return cel_conversion_error(run, v, CEL_STRING);
    }
}

static struct cel_value to_string(const struct cel_call *call)
{
    return cel_to_string(call->run, call->args[0]);
}

static struct cel_value to_bytes(const struct cel_call *call)
{
    return (struct cel_value){.kind = CEL_BYTES, .text = call->args[0].text};
}

static struct cel_value to_type(const struct cel_call *call)
{
    return (struct cel_value){.kind = CEL_TYPE, .text = slice_str(cel_type_name(call->args[0]))};
}

static struct cel_value identity(const struct cel_call *call)
{
    return call->args[0];
}

const struct cel_function cel_conversion_functions[] = {
    {"int", "(S) int", to_int, COST_UNIT, 0},
    {"int", "(Timestamp) int", to_int, COST_UNIT, 0},
    {"int", "(string) int", parse, COST_UNIT, CEL_INT},
    {"uint", "(N) uint", to_uint, COST_UNIT, 0},
    {"uint", "(string) uint", parse, COST_UNIT, CEL_UINT},
    {"double", "(N) double", to_double, COST_UNIT, 0},
    {"double", "(string) double", parse, COST_UNIT, CEL_DOUBLE},
    {"bool", "(bool) bool", identity, COST_UNIT, 0},
    {"bool", "(string) bool", parse, COST_UNIT, CEL_BOOL},
    {"string", "(bytes) string", to_string, COST_COPY, 0},
    {"string", "(C) string", to_string, COST_UNIT, 0},
    {"bytes", "(bytes) bytes", identity, COST_UNIT, 0},
    {"bytes", "(string) bytes", to_bytes, COST_ENCODE, 0},
    {"duration", "(Duration) Duration", identity, COST_UNIT, 0},
    {"timestamp", "(Timestamp) Timestamp", identity, COST_UNIT, 0},
    {"dyn", "(A) dyn", identity, COST_IDENTITY, 0},
    {"type", "(A) type(A)", to_type, COST_UNIT, 0},
    {0},
};
