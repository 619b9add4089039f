/* flags_gates.c - --feature-gates: a set of Name=bool. See flags.h.
 *
 * A value's number has two bits for each gate and stage: whether it was named, and as true. A gate that is named
 * keeps what it was told, whatever AllAlpha and AllBeta say about the rest of their stage.
 */
#include "tools/pintle/flags.h"

#include <assert.h>
#include <ctype.h>
#include <string.h>

#include "base/mem.h"
#include "base/slice.h"
#include "tools/cli/text.h"

#define GATE_NAME_MAX 64u
#define NAMED(id) (INT64_C(1) << (2 * (id)))
#define ON(id) (NAMED(id) << 1)
enum { ALL_ALPHA = FLAG_N_GATES, ALL_BETA };
static_assert(ALL_BETA < 31, "the bits fit in a number");

const struct flag_gate flag_gates[FLAG_N_GATES] = {
    [GATE_COMPACT_HASH_CHECK] = {"CompactHashCheck", true, false, true},
    [GATE_FAST_LEASE_KEEP_ALIVE] = {"FastLeaseKeepAlive", false, true, false},
    [GATE_INITIAL_CORRUPT_CHECK] = {"InitialCorruptCheck", true, false, true},
    [GATE_LEASE_CHECKPOINT] = {"LeaseCheckpoint", true, false, false},
    [GATE_LEASE_CHECKPOINT_PERSIST] = {"LeaseCheckpointPersist", true, false, false},
    [GATE_PRIORITY_REQUEST] = {"PriorityRequest", true, false, true},
    [GATE_SET_MEMBER_LOCAL_ADDR] = {"SetMemberLocalAddr", true, false, true},
    [GATE_STOP_GRPC_ON_DEFRAG] = {"StopGRPCServiceOnDefrag", true, false, false},
    [GATE_TXN_SHARED_BUFFER] = {"TxnModeWriteWithSharedBuffer", false, true, false},
};

bool flag_gate_named(struct flag_set *s, enum flag_gate_id id)
{
    return (flag_number(s, OPT_FEATURE_GATES) & NAMED(id)) != 0;
}

bool flag_gate(struct flag_set *s, enum flag_gate_id id)
{
    int64_t bits = flag_number(s, OPT_FEATURE_GATES);
    int stage = flag_gates[id].alpha ? ALL_ALPHA : ALL_BETA;
    int decides = (bits & NAMED(id)) != 0 ? (int)id : stage;
    return (bits & NAMED(decides)) != 0 ? (bits & ON(decides)) != 0 : flag_gates[id].fallback;
}

bool flag_gate_stage(struct flag_set *s, bool alpha)
{
    return (flag_number(s, OPT_FEATURE_GATES) & ON(alpha ? ALL_ALPHA : ALL_BETA)) != 0;
}

static struct slice trim(struct slice s)
{
    while (s.len > 0 && isspace((unsigned char)s.data[0])) {
        s.data++;
        s.len--;
    }
    while (s.len > 0 && isspace((unsigned char)s.data[s.len - 1])) {
        s.len--;
    }
    return s;
}

static enum err set_named(struct flag_value *v, struct slice name, bool on, struct err_ctx *ec)
{
    for (size_t i = 0; i <= ALL_BETA; i++) {
        if (slice_eq(name, slice_str(i == ALL_ALPHA ? "AllAlpha" : i == ALL_BETA ? "AllBeta" : flag_gates[i].name))) {
            v->number = (v->number & ~ON(i)) | NAMED(i) | (on ? ON(i) : 0);
            return OK;
        }
    }
    return err_set(ec, ERR_INVALID, "unrecognized feature gate: %.*s", (int)name.len, (const char *)name.data);
}

/* One of "Name=bool". */
static enum err parse_one(struct flag_value *v, struct slice item, struct err_ctx *ec)
{
    const uint8_t *equals = memchr(item.data, '=', item.len);
    struct slice name = trim((struct slice){item.data, equals == NULL ? item.len : (size_t)(equals - item.data)});
    if (equals == NULL) {
        return err_set(ec, ERR_INVALID, "missing bool value for %.*s", (int)name.len, (const char *)name.data);
    }
    struct slice text = trim((struct slice){equals + 1, item.len - (size_t)(equals + 1 - item.data)});
    char word[GATE_NAME_MAX] = "";
    bool on = false;
    memcpy(word, text.data, text.len < sizeof(word) ? text.len : 0);
    if (text.len >= sizeof(word) || text_bool(word, &on, NULL) != OK) {
        return err_set(ec, ERR_INVALID, "invalid value of %.*s=%.*s, err: strconv.ParseBool: parsing \"%.*s\": invalid syntax", (int)name.len,
                       (const char *)name.data, (int)text.len, (const char *)text.data, (int)text.len, (const char *)text.data);
    }
    return set_named(v, name, on, ec);
}

enum err flag_gates_parse(struct flag_value *v, const char *text, struct err_ctx *ec)
{
    struct flag_value next = *v;
    for (const char *p = text; *p != '\0';) {
        size_t len = strcspn(p, ",");
        struct slice item = trim((struct slice){(const uint8_t *)p, len});
        enum err e = item.len == 0 ? OK : parse_one(&next, item, ec);
        if (e != OK) {
            return e;
        }
        p += len + (p[len] == ',' ? 1u : 0u);
    }
    *v = next;
    return OK;
}
