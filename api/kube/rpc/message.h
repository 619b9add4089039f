/* message.h - protobuf messages as trees.
 *
 * What        A message type is a table of fields that ends with {0}. A message is a map by the
 *             fields' names. Every number is a VAL_INT, an enum is its name, and bytes are a raw
 *             string. A decoded message always has its enums, even those with the value 0.
 * Callers     rpc.c, and the definitions of CRI and CSI.
 * Thread      the arena's owner.
 * Invariants  No type contains itself, so the tables bound the depth of a message.
 */
#ifndef API_KUBE_RPC_MESSAGE_H
#define API_KUBE_RPC_MESSAGE_H

#include "api/kube/object/val.h"

#define RPC_VALUES_MAX 1000000u /* a message with more values is refused as malformed */

enum rpc_kind { RPC_STRING, RPC_INT, RPC_BOOL, RPC_ENUM, RPC_MESSAGE, RPC_STRING_MAP };

struct rpc_field {
    uint32_t number;
    const char *name;
    enum rpc_kind kind;
    bool repeated;
    const struct rpc_field *message; /* RPC_MESSAGE: its type; NULL if that has no fields */
    /* For RPC_ENUM, the names indexed by value. A value without a name is decoded as "". */
    const char *const *names;
};

/* Rows of a table. `kind` is STRING, INT, BOOL or STRING_MAP. */
/* clang-format off */
#define RPC_ONE(number, name, kind) {number, name, RPC_##kind, false, NULL, NULL}
#define RPC_MANY(number, name, kind) {number, name, RPC_##kind, true, NULL, NULL}
#define RPC_NESTED(number, name, type) {number, name, RPC_MESSAGE, false, type, NULL}
#define RPC_LIST(number, name, type) {number, name, RPC_MESSAGE, true, type, NULL}
#define RPC_CHOICE(number, name, names) {number, name, RPC_ENUM, false, NULL, names}
/* clang-format on */

/* Append a message, which may be NULL. Returns NULL, or the first member or enum name that `type`
 * lacks, which is a bug of the caller. */
MUST_CHECK const char *rpc_encode(struct bytes *out, const struct rpc_field *type,
                                  const struct val *message);
/* Fields that `type` lacks are skipped. Returns NULL for malformed data. */
struct val *rpc_decode(struct arena *a, const struct rpc_field *type, struct slice data);

#endif
