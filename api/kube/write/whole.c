/* whole.c - see whole.h. */
#include "api/kube/write/whole.h"

#include <sodium.h>

#include "api/kube/rules/check.h"
#include "api/kube/write/write_internal.h"

const char *whole_proof(struct arena *a, const char *key_file, const char *path, struct slice body)
{
    struct slice key = {0};
    if (key_file == NULL || str_read_file(a, key_file, &key, NULL) != OK || key.len == 0) {
        return NULL;
    }
    uint8_t mac[crypto_auth_hmacsha256_BYTES];
    crypto_auth_hmacsha256_state state;
    crypto_auth_hmacsha256_init(&state, key.data, key.len);
    crypto_auth_hmacsha256_update(&state, (const uint8_t *)path, strlen(path) + 1);
    crypto_auth_hmacsha256_update(&state, body.data, body.len);
    crypto_auth_hmacsha256_final(&state, mac);
    return str_hex(a, slice_of(mac, sizeof(mac)));
}

struct kube_status *whole_permit(struct write *w)
{
    struct kube_request *r = w->request;
    const char *given = kube_header(r, WHOLE_HEADER);
    if (given[0] == '\0') {
        return NULL;
    }
    const char *proof = whole_proof(w->arena, r->server->write->key_file, r->raw_path, r->body);
    w->is_whole = str_eq(r->target.verb, "create") && r->subresource == NULL && proof != NULL &&
                  strlen(given) == strlen(proof) && sodium_memcmp(given, proof, strlen(proof)) == 0;
    kube_annotate(r, "pintle/whole-write", w->is_whole ? "allow" : "forbid");
    return w->is_whole ? NULL
                       : kube_forbidden(w->arena, w->resource->group, w->resource->plural, w->name,
                                        "only `pintle-kube undelete` on this server may create "
                                        "an object whole");
}

static void validate_job(const struct check *c)
{
    const struct kube_rules *rules = kube_rules_find(c->change->resource);
    rules->validate(c);
    rules->validate_subresource(c);
}

void whole_prepare(struct write *w, struct kube_change *change)
{
    struct arena *a = w->arena;
    bool is_job = w->resource == KUBE_RESOURCE(jobs);
    struct val *status = val_clone(a, val_get(w->object, "status"));
    kube_prepare(change);
    if (status != NULL && (is_job || w->resource->custom != NULL)) {
        val_put(a, w->object, "status", status);
    }
    if (is_job) {
        struct kube_rules *rules = xarena_alloc(a, sizeof(*rules));
        *rules = *change->rules;
        rules->validate = validate_job;
        change->rules = rules;
    }
    change->has_stored_expressions = true;
    whole_keep(w, STRINGS("metadata.generation", "metadata.creationTimestamp"));
}

void whole_keep(struct write *w, const char *const *paths)
{
    STRINGS_EACH (path, paths) {
        if (w->is_whole && val_has(w->body, *path)) {
            val_carry(w->arena, w->object, w->body, *path);
        }
    }
}
