/* message.c - walks a table of fields to encode and decode. Source: protobuf.dev, "Encoding". */
#include "api/kube/rpc/message.h"

#include "api/kube/object/protobuf.h"
#include "base/wire.h"

#define MAP_KEY 1u
#define MAP_VALUE 2u

static const struct rpc_field no_fields[] = {{0}};

struct decoder {
    struct arena *a;
    size_t n_values;
};

static const char *encode_number(struct bytes *out, const struct rpc_field *field,
                                 const struct val *v)
{
    uint64_t number =
        field->kind == RPC_BOOL ? (uint64_t)val_bool(v, "") : (uint64_t)val_int(v, "");
    if (field->kind == RPC_ENUM) {
        for (number = 0;
             field->names[number] != NULL && !val_str_is(v, "", field->names[number]);) {
            number++;
        }
        if (field->names[number] == NULL) {
            return val_str(v, "");
        }
    }
    uint8_t text[2 * WIRE_VARINT_MAX];
    uint8_t *end = wire_put_varint(wire_put_tag(text, field->number, WIRE_VARINT), number);
    bytes_add(out, text, (size_t)(end - text));
    return NULL;
}

/* Zero values are written too, because they count in lists and in optional fields. */
static const char *encode_value(struct bytes *out, const struct rpc_field *field,
                                const struct val *v)
{
    const char *unknown = NULL;
    if (field->kind == RPC_STRING) {
        wire_add_message(out, field->number, val_slice(v, ""));
    } else if (field->kind == RPC_MESSAGE) {
        size_t mark = kube_protobuf_begin(out, field->number);
        unknown = rpc_encode(out, field->message, v);
        kube_protobuf_end(out, mark);
    } else if (field->kind == RPC_STRING_MAP) {
        size_t mark = kube_protobuf_begin(out, field->number);
        wire_add_bytes(out, MAP_KEY, val_key(v));
        wire_add_bytes(out, MAP_VALUE, val_slice(v, ""));
        kube_protobuf_end(out, mark);
    } else {
        unknown = encode_number(out, field, v);
    }
    return unknown;
}

const char *rpc_encode(struct bytes *out, const struct rpc_field *type, const struct val *message)
{
    const char *unknown = NULL;
    VAL_EACH (member, message) {
        const struct rpc_field *field = type != NULL ? type : no_fields;
        while (field->number != 0 && !str_eq(field->name, member->key)) {
            field++;
        }
        if (field->number == 0) {
            return member->key;
        }
        if (field->repeated || field->kind == RPC_STRING_MAP) {
            VAL_EACH (element, member) {
                unknown = unknown != NULL ? unknown : encode_value(out, field, element);
            }
        } else {
            unknown = unknown != NULL ? unknown : encode_value(out, field, member);
        }
    }
    return unknown;
}

static struct val *decode_message(struct decoder *d, const struct rpc_field *type,
                                  struct slice data);

static struct val *decode_number(struct arena *a, const struct rpc_field *field, uint64_t number)
{
    if (field->kind != RPC_ENUM) {
        return field->kind == RPC_BOOL ? val_new_bool(a, number != 0)
                                       : val_new_int(a, (int64_t)number);
    }
    size_t i = 0;
    while (i < number && field->names[i] != NULL) {
        i++;
    }
    return val_new_str(a, field->names[i] != NULL ? field->names[i] : "");
}

/* A string that carries the entry's key. */
static struct val *decode_entry(struct arena *a, struct slice data)
{
    struct slice key = slice_str("");
    struct slice value = key;
    struct wire_field wire;
    while (data.len > 0) {
        if (wire_next(&data, &wire) != OK || wire.type != WIRE_LEN) {
            return NULL;
        }
        key = wire.number == MAP_KEY ? wire.bytes : key;
        value = wire.number == MAP_VALUE ? wire.bytes : value;
    }
    return val_name(a, val_new_slice(a, value), key);
}

static bool store(struct decoder *d, struct val *message, const struct rpc_field *field,
                  struct val *v)
{
    if (v == NULL || ++d->n_values > RPC_VALUES_MAX) {
        return false;
    }
    if (field->repeated || field->kind == RPC_STRING_MAP) {
        val_push(val_ensure(d->a, message, field->name, field->repeated ? VAL_LIST : VAL_MAP), v);
    } else {
        val_remove(message, field->name);
        val_add(message, field->name, v);
    }
    return true;
}

static bool decode_numbers(struct decoder *d, struct val *message, const struct rpc_field *field,
                           struct wire_field wire)
{
    if (wire.type == WIRE_VARINT) {
        return store(d, message, field, decode_number(d->a, field, wire.value));
    }
    bool ok = wire.type == WIRE_LEN && field->repeated; /* a packed list */
    while (ok && wire.bytes.len > 0) {
        ok = wire_take_varint(&wire.bytes, &wire.value) == OK &&
             store(d, message, field, decode_number(d->a, field, wire.value));
    }
    return ok;
}

static bool decode_field(struct decoder *d, struct val *message, const struct rpc_field *field,
                         struct wire_field wire)
{
    bool sized = wire.type == WIRE_LEN;
    switch (field->kind) {
    case RPC_STRING:
        return sized && store(d, message, field, val_new_slice(d->a, wire.bytes));
    case RPC_MESSAGE:
        return sized && store(d, message, field, decode_message(d, field->message, wire.bytes));
    case RPC_STRING_MAP:
        return sized && store(d, message, field, decode_entry(d->a, wire.bytes));
    case RPC_INT:
    case RPC_BOOL:
    case RPC_ENUM:
        break;
    }
    return decode_numbers(d, message, field, wire);
}

static struct val *decode_message(struct decoder *d, const struct rpc_field *type,
                                  struct slice data)
{
    type = type != NULL ? type : no_fields;
    struct val *message = val_new_map(d->a);
    struct wire_field wire;
    while (data.len > 0) {
        if (wire_next(&data, &wire) != OK) {
            return NULL;
        }
        const struct rpc_field *field = type;
        while (field->number != 0 && field->number != wire.number) {
            field++;
        }
        if (field->number != 0 && !decode_field(d, message, field, wire)) {
            return NULL;
        }
    }
    for (const struct rpc_field *field = type; field->number != 0; field++) {
        if (field->kind == RPC_ENUM && !field->repeated && val_get(message, field->name) == NULL) {
            val_add(message, field->name, decode_number(d->a, field, 0));
        }
    }
    return message;
}

struct val *rpc_decode(struct arena *a, const struct rpc_field *type, struct slice data)
{
    struct decoder d = {.a = a};
    return decode_message(&d, type, data);
}
