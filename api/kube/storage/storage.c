/* storage.c - keys, waiting for the store, and reads of single values. */
#include <stdlib.h>

#include "api/kube/rules/later_defaults.h"
#include "api/kube/storage/catalogs.h"
#include "api/kube/storage/conversions.h"
#include "api/kube/storage/recent_texts.h"
#include "api/kube/storage/slots.h"
#include "api/kube/storage/storage_internal.h"
#include "api/kube/storage/value.h"
#include "api/kube/storage/written.h"
#include "api/store/at_once.h"
#include "api/task/long_work.h"
#include "base/assert.h"
#include "base/budget.h"
#include "base/container.h"
#include "base/mem.h"

/* `prefix` with single slashes, one of them at each end. */
static char *clean_prefix(const char *prefix)
{
    char *clean = xasprintf("/%s/", prefix);
    size_t len = 1;
    for (const char *c = clean + 1; *c != '\0'; c++) {
        if (*c != '/' || clean[len - 1] != '/') {
            clean[len++] = *c;
        }
    }
    clean[len] = '\0';
    return clean;
}

/* Without what all storages of a loop share. */
static struct kube_storage *create(const struct storage_config *config)
{
    struct kube_storage *storage = xcalloc(1, sizeof(*storage));
    storage->config = *config;
    storage->written = config->primary != NULL ? config->primary->written : written_create();
    if (config->primary != NULL) {
        written_share(storage->written);
    }
    storage->scratch = xarena_create(STORAGE_SCRATCH_BYTES);
    storage->prefix = clean_prefix(config->prefix != NULL ? config->prefix : "/registry");
    const struct kube_storage *primary = config->primary;
    storage->catalogs =
        primary != NULL
            ? primary->catalogs
            : catalogs_create(budget_of(memory_usable(), BUDGET_CACHE, CATALOGS_BYTES_MAX));
    storage->config.conversions =
        conversions_create(config->loop, primary != NULL ? primary->config.conversions : NULL);
    storage->config.later = later_defaults_create(config->gates);
    feeds_init(storage);
    return storage;
}

struct kube_storage *storage_create(const struct storage_config *config)
{
    struct kube_storage *storage = create(config);
    storage->main = storage;
    storage->slots = slots_create(config->loop);
    storage->texts = recent_texts_create(config->loop);
    return storage;
}

struct kube_storage *storage_create_further(struct kube_storage *main, struct store *store,
                                            struct kube_storage *primary)
{
    struct storage_config config = main->config;
    config.store = store;
    config.primary = primary;
    struct kube_storage *storage = create(&config);
    storage->main = main;
    storage->slots = main->slots;
    storage->texts = main->texts;
    return storage;
}

void storage_destroy(struct kube_storage **storage)
{
    if (*storage == NULL) {
        return;
    }
    for (size_t i = 0; i < STORAGE_OVERRIDES_MAX; i++) {
        storage_destroy(&(*storage)->further[i]);
    }
    catalogs_leave((*storage)->catalogs, *storage);
    if ((*storage)->config.primary == NULL) {
        catalogs_destroy(&(*storage)->catalogs);
    }
    conversions_destroy(&(*storage)->config.conversions);
    later_defaults_destroy(&(*storage)->config.later);
    ASSERT(LIST_EMPTY(&(*storage)->views));
    feed_close_all(*storage);
    if ((*storage)->main == *storage) {
        recent_texts_destroy(&(*storage)->texts);
        slots_destroy(&(*storage)->slots);
    }
    arena_destroy(&(*storage)->scratch);
    if ((*storage)->config.primary == NULL) {
        written_destroy(&(*storage)->written);
    }
    free((*storage)->prefix);
    free(*storage);
    *storage = NULL;
}

struct store *storage_store(const struct kube_storage *storage)
{
    return storage->config.store;
}

const char *storage_prefix(const struct kube_storage *storage)
{
    return storage->prefix;
}

const struct later_defaults *storage_later_defaults(const struct kube_storage *storage)
{
    return storage->config.later;
}

const char *storage_key(const struct kube_storage *storage, struct arena *a,
                        const struct kube_resource *resource, const char *namespace,
                        const char *name)
{
    if (resource == NULL) {
        return str_join(a, STRINGS(storage->prefix, name), "");
    }
    ASSERT(resource->key != NULL);
    const char *folder = resource->key + 1;
    if (resource->namespaced && namespace != NULL && namespace[0] != '\0') {
        return str_join(a, STRINGS(storage->prefix, folder, "/", namespace, "/", name), "");
    }
    return str_join(a, STRINGS(storage->prefix, folder, "/", name), "");
}

struct slice storage_prefix_end(struct arena *a, const char *prefix)
{
    char *end = str_copy(a, prefix);
    end[strlen(end) - 1]++;
    return slice_str(end);
}

struct slice storage_join(struct arena *a, struct slice head, struct slice tail)
{
    uint8_t *text = xarena_calloc(a, head.len + tail.len + 1, 1);
    memcpy(mempcpy(text, head.data, head.len), tail.data, tail.len);
    return slice_of(text, head.len + tail.len);
}

static void on_answer(struct store_call *result)
{
    struct storage_wait *wait = result->arg;
    wait->done = true;
    task_wake(wait->call->task);
}

struct store_call *storage_wait_begin(const struct storage_call *call, struct storage_wait *wait)
{
    *wait = (struct storage_wait){.result = {.done = on_answer, .arg = wait}, .call = call};
    return &wait->result;
}

static struct kube_status *store_failure(struct arena *a, const struct store_call *result)
{
    const char *message = result->message != NULL ? result->message : err_text(result->err);
    if (result->err == ERR_COMPACTED) {
        return kube_fail(a, 410, "Expired",
                         "The resourceVersion for the provided list is too old.");
    }
    if (result->err == ERR_FUTURE_REV) {
        return kube_fail(a, 504, "Timeout", "Timeout: %s", message);
    }
    if (result->err == ERR_TOO_MANY_REQUESTS) {
        struct kube_status *failure = kube_fail(a, 429, "TooManyRequests", "%s", message);
        failure->retry_after_s = 1;
        return failure;
    }
    struct kube_status *status = kube_fail(a, 500, "", "%s", message);
    if (result->err == ERR_REQUEST_TOO_LARGE) {
        status->failure = KUBE_TOO_LARGE_FOR_STORE;
    } else if (result->err == ERR_NO_SPACE) {
        status->failure = KUBE_STORE_FULL;
    }
    return status;
}

struct kube_status *storage_wait_end(struct storage_wait *wait)
{
    struct kube_storage *storage = wait->call->storage;
    slots_await_store(wait->call->task, &wait->done);
    if (wait->result.err != OK) {
        return store_failure(wait->call->arena, &wait->result);
    }
    if (wait->result.revision > storage->revision_seen) {
        storage->revision_seen = wait->result.revision;
        written_note_seen(storage->written, wait->result.revision);
    }
    return NULL;
}

/* Read one key into the call's arena. An absent key has the mod_revision 0. */
static struct kube_status *read_key(const struct storage_call *call, const char *key,
                                    struct store_kv *out)
{
    struct storage_wait wait;
    *out = (struct store_kv){.key = slice_str(key)};
    task_share(call->task);
    store_get(storage_store(call->storage), out->key, storage_wait_begin(call, &wait));
    store_read_at_once(storage_store(call->storage), &wait.result);
    struct kube_status *failure = storage_wait_end(&wait);
    if (failure == NULL && wait.result.n_kvs > 0) {
        struct slice value = wait.result.kvs[0].value;
        out->value = slice_of(str_of_slice(call->arena, value), value.len);
        out->mod_revision = wait.result.kvs[0].mod_revision;
    }
    store_call_deinit(&wait.result);
    return failure;
}

static struct kube_status *check_name(struct arena *a, const char *name)
{
    if (str_eq(name, ".") || str_eq(name, "..")) {
        return kube_bad_request(a, "Name parameter invalid: \"%s\": may not be '%s'", name, name);
    }
    const char *bad = strpbrk(name, "/%");
    if (bad != NULL) {
        return kube_bad_request(a, "Name parameter invalid: %s: may not contain '%c'",
                                str_quote(a, name), *bad);
    }
    return NULL;
}

struct kube_status *storage_get(const struct storage_call *call,
                                const struct kube_resource *resource, const char *namespace,
                                const char *name, struct stored *out)
{
    struct arena *a = call->arena;
    struct store_kv kv;
    struct kube_status *failure = check_name(a, name);
    if (failure == NULL) {
        failure = read_key(STORAGE_CALL_FOR(call, resource),
                           storage_key(call->storage, a, resource, namespace, name), &kv);
    }
    if (failure != NULL) {
        return failure;
    }
    if (kv.mod_revision == 0) {
        return kube_not_found(a, resource->group, resource->plural, name);
    }
    return stored_from_values(&call->storage->config, call->task, a, resource, &kv, 1, out);
}

struct kube_status *storage_get_tree(const struct storage_call *call,
                                     const struct kube_resource *resource, const char *namespace,
                                     const char *name, struct val **out)
{
    struct stored object;
    struct kube_status *failure = storage_get(call, resource, namespace, name, &object);
    return failure != NULL ? failure : storage_decode(call->arena, resource, &object, out);
}

struct kube_status *storage_revision(const struct storage_call *call, int64_t *out)
{
    struct storage_wait wait;
    store_get(storage_store(call->storage), slice_str(call->storage->prefix),
              storage_wait_begin(call, &wait));
    struct kube_status *failure = storage_wait_end(&wait);
    if (failure == NULL) {
        *out = wait.result.revision;
    }
    store_call_deinit(&wait.result);
    return failure;
}

int64_t storage_revision_seen(const struct kube_storage *storage)
{
    int64_t shared = written_seen(storage->written);
    return shared > storage->revision_seen ? shared : storage->revision_seen;
}

struct kube_status *storage_get_raw(const struct storage_call *call, const char *path,
                                    struct stored *out)
{
    struct store_kv kv;
    struct kube_status *failure =
        read_key(call, storage_key(call->storage, call->arena, NULL, "", path), &kv);
    if (failure == NULL) {
        *out = (struct stored){.json = kv.value, .revision = kv.mod_revision};
    }
    return failure;
}
