/* frame.c - a frame is opened, a document is rendered into it, and it is closed. */
#include "api/kube/read/frame.h"

#include <arpa/inet.h>

#include "api/kube/object/meta.h"
#include "api/kube/object/protobuf.h"
#include "api/kube/storage/feed.h"
#include "base/wire.h"

enum { FIELD_EVENT_TYPE = 1, FIELD_EVENT_OBJECT = 2, FIELD_RAW = 1 };

static const char *const type_names[] = {
    [FRAME_ADDED] = "ADDED",       [FRAME_MODIFIED] = "MODIFIED", [FRAME_DELETED] = "DELETED",
    [FRAME_BOOKMARK] = "BOOKMARK", [FRAME_ERROR] = "ERROR",
};

struct marks {
    size_t object, raw;
};

static struct marks open_frame(struct bytes *out, const struct render *render, enum frame_type type)
{
    struct marks marks = {0};
    bytes_reset(out);
    if (render->form.encoding == KUBE_AS_PROTOBUF) {
        bytes_add(out, &(uint32_t){0}, FRAME_LENGTH_BYTES);
        wire_add_bytes(out, FIELD_EVENT_TYPE, slice_str(type_names[type]));
        marks.object = kube_protobuf_begin(out, FIELD_EVENT_OBJECT);
        marks.raw = kube_protobuf_begin(out, FIELD_RAW);
    } else {
        bytes_add_str(out, "{\"type\":\"");
        bytes_add_str(out, type_names[type]);
        bytes_add_str(out, "\",\"object\":");
    }
    return marks;
}

static struct slice close_frame(struct bytes *out, const struct render *render, struct marks marks)
{
    if (render->form.encoding == KUBE_AS_PROTOBUF) {
        kube_protobuf_end(out, marks.raw);
        kube_protobuf_end(out, marks.object);
        uint32_t length = htonl((uint32_t)(out->len - FRAME_LENGTH_BYTES));
        memcpy(out->data, &length, FRAME_LENGTH_BYTES);
    } else {
        out->len--; /* the document's line feed */
        bytes_add_str(out, "}\n");
    }
    return bytes_slice(out);
}

struct slice frame_of_object(struct bytes *buffer, struct arena *scratch,
                             const struct render *render, enum frame_type type,
                             const struct stored *object)
{
    struct marks marks = open_frame(buffer, render, type);
    if (!render_object(buffer, scratch, render, object)) {
        return (struct slice){0};
    }
    return close_frame(buffer, render, marks);
}

uint32_t frame_form_id(const struct render *render)
{
    const struct kube_form *form = &render->form;
    bool lacks_columns = form->shape == KUBE_AS_TABLE && render->without_columns;
    return (uint32_t)form->encoding | (uint32_t)form->shape << 8 |
           (uint32_t)render->row_object << 16 | (uint32_t)form->beta << 24 |
           (uint32_t)lacks_columns << 25 | (uint32_t)render->reduces_pods << 26 |
           (render->own_node != NULL ? FEED_FORM_UNSHARED : 0);
}

struct slice frame_of_bookmark(struct bytes *buffer, const struct render *render, int64_t revision,
                               bool ends_initial_events)
{
    struct arena *a = xarena_create(0);
    struct val *tree = val_new_map(a);
    if (ends_initial_events) {
        meta_set_annotation(a, tree, "k8s.io/initial-events-end", "true");
    }
    struct stored object = {.json = storage_encode(a, render->resource, tree),
                            .revision = revision};
    struct render whole = *render;
    whole.reduces_pods = false; /* A reduced pod would lack the annotation. */
    struct slice frame = frame_of_object(buffer, a, &whole, FRAME_BOOKMARK, &object);
    arena_destroy(&a);
    return frame;
}

struct slice frame_of_failure(struct bytes *buffer, const struct render *render,
                              const struct kube_status *failure)
{
    struct arena *a = xarena_create(0);
    struct marks marks = open_frame(buffer, render, FRAME_ERROR);
    render_status(buffer, a, &render->form, failure);
    arena_destroy(&a);
    return close_frame(buffer, render, marks);
}
