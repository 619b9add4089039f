/* value.h - between a value in the store and an object's JSON.
 *
 * What        Reads values in every form that an API server stores, converts between versions,
 *             and inserts resourceVersion into JSON without parsing it.
 * Callers     api/kube/storage, api/kube/request.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_STORAGE_VALUE_H
#define API_KUBE_STORAGE_VALUE_H

#include "api/kube/storage/storage.h"
#include "api/store/store.h"

/* Whether converting the resource's objects may call a webhook, which needs a task to suspend. If
 * not, the functions below accept a NULL `task`, and then ask no KMS plugin for a key. */
bool stored_needs_task(const struct kube_resource *resource);
/* The objects in `kvs`, in the version of `resource`. They point into `kvs` or into the arena.
 * A key with the mod_revision 0 is skipped. Fails with 500 for a value that is damaged or
 * that the encryption of `config` cannot open. */
struct kube_status *stored_from_values(const struct storage_config *config, struct task *task,
                                       struct arena *a, const struct kube_resource *resource,
                                       const struct store_kv *kvs, size_t n_kvs,
                                       struct stored *out);
/* As stored_from_values, for one page of a list, which may reuse what a webhook has converted
 * earlier. Set `held` if the caller is between kube_encryption_hold and its release. */
struct kube_status *stored_from_page(const struct storage_config *config, bool held,
                                     struct task *task, struct arena *a,
                                     const struct kube_resource *resource,
                                     const struct store_kv *kvs, size_t n_kvs, struct stored *out);
/* Whether `failure`, from one of the two functions above, is about a built-in object that is stored
 * in an unknown API version. Accepts NULL. */
bool stored_has_unknown_version(const struct kube_status *failure);
/* The value to store for JSON in the version of `resource`, before any encryption. */
struct kube_status *stored_to_value(const struct storage_config *config, struct task *task,
                                    struct arena *a, const struct kube_resource *resource,
                                    struct slice json, struct slice *out);

enum stored_part {
    STORED_WHOLE,
    STORED_ITEM,     /* without kind and apiVersion, as in the list of a built-in kind */
    STORED_METADATA, /* the value of "metadata" */
};

/* Append a part of `object` with its resourceVersion. */
void stored_write(struct bytes *out, const struct stored *object, enum stored_part part);

#endif
