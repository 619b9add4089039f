/* range_keys.c - ranges with keys_only, which the index answers without reading a record. */
#include "engine/range_internal.h"

/* Each further 256 bytes of a key count as one more key towards a step's limit. */
#define KEY_BYTES_PER_LOOK 256u

/* It writes in place, because copying a struct whose fields were just written stalls the CPU. */
static inline void describe(struct kv_view *kv, const struct key_version *v)
{
    kv->create_revision = v->create_revision;
    kv->mod_revision = v->mod.main;
    kv->version = v->version;
    kv->lease = v->lease;
}

struct kv_view range_key_view(struct slice key, const struct key_version *v)
{
    struct kv_view kv = {.key = key};
    describe(&kv, v);
    return kv;
}

bool range_keys_next(struct range_read *rr, struct key_step *s)
{
    while (s->n_looks < ENGINE_STEP_KEYS) {
        s->has_ended = !index_cursor_next(&rr->cursor, &s->kv.key, &s->version);
        if (s->has_ended) {
            return false;
        }
        s->n_looks += 1 + s->kv.key.len / KEY_BYTES_PER_LOOK;
        if (range_passes(rr->r, &s->version)) {
            describe(&s->kv, &s->version);
            return true;
        }
    }
    return false;
}

enum err range_keys_encode(struct range_read *rr)
{
    struct key_step s = {0};
    rr->chunk_len = rr->chunk_at = 0;
    while (rr->left > 0 && range_keys_next(rr, &s)) {
        range_encode_key(rr, &s.kv);
    }
    return s.has_ended ? ERR_NOT_FOUND : OK;
}
