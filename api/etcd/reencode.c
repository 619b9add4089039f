/* reencode.c - see reencode.h. */
#include "api/etcd/reencode.h"

#include "base/wire.h"
#include "engine/unpack.h"

static bool is_odd_value(const ProtobufCFieldDescriptor *known, const struct wire_field *f)
{
    if (known->type == PROTOBUF_C_TYPE_BOOL) {
        return f->type != WIRE_VARINT;
    }
    return f->type == WIRE_LEN && unpack_is_empty_end(known, f->bytes.len);
}

/* Whether the encoded message has one of the forms that reencode.h lists. It has been decoded
 * already, so its depth is bounded and each nested message has the right wire type. */
static bool is_ambiguous(const ProtobufCMessageDescriptor *type, struct slice rest)
{
    /* No request type has two oneofs. So a count above 1 means that one of them is set twice. */
    size_t n_choices = 0;
    struct wire_field f;
    while (wire_next(&rest, &f) == OK) {
        const ProtobufCFieldDescriptor *known =
            protobuf_c_message_descriptor_get_field(type, f.number);
        if (known == NULL) {
            continue;
        }
        n_choices += (known->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
        if (n_choices > 1 || is_odd_value(known, &f) ||
            (known->type == PROTOBUF_C_TYPE_MESSAGE && is_ambiguous(known->descriptor, f.bytes))) {
            return true;
        }
    }
    return false;
}

struct buf *reencode_if_ambiguous(const ProtobufCMessage *request, struct slice encoded)
{
    if (!is_ambiguous(request->descriptor, encoded)) {
        return NULL;
    }
    struct buf *out = buf_create(protobuf_c_message_get_packed_size(request));
    protobuf_c_message_pack(request, out->data);
    return out;
}
