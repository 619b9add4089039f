/* exchange.c - see exchange.h. */
#include "raft/peer/exchange.h"

#include "base/wire.h"

enum { FIELD_ID = 1, FIELD_TARGET = 2, FIELD_STATUS = 3, FIELD_BODY = 4 };

void peer_exchange_encode(const struct peer_exchange *x, struct bytes *out)
{
    wire_add_uint(out, FIELD_ID, x->id);
    wire_add_bytes(out, FIELD_TARGET, slice_str(x->target));
    wire_add_uint(out, FIELD_STATUS, x->status);
    wire_add_bytes(out, FIELD_BODY, x->body);
}

enum err peer_exchange_decode(struct slice frame, struct peer_exchange *out)
{
    struct peer_exchange x = {0};
    struct slice target = {0};
    uint64_t status = 0;
    struct wire_field f;
    enum err e;
    while ((e = wire_next(&frame, &f)) == OK) {
        if (f.type == WIRE_VARINT && f.number == FIELD_ID) {
            x.id = f.value;
        } else if (f.type == WIRE_LEN && f.number == FIELD_TARGET) {
            target = f.bytes;
        } else if (f.type == WIRE_VARINT && f.number == FIELD_STATUS) {
            status = f.value;
        } else if (f.type == WIRE_LEN && f.number == FIELD_BODY) {
            x.body = f.bytes;
        }
    }
    if (e != ERR_END || target.len >= sizeof(x.target) || status > UINT16_MAX) {
        return ERR_INVALID;
    }
    if (target.len > 0) {
        memcpy(x.target, target.data, target.len);
    }
    x.status = (uint16_t)status;
    *out = x;
    return OK;
}
