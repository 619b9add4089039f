/* storage.h - Kubernetes objects in the store.
 *
 * What        Get, list, create, compare-and-put and delete under upstream's keys. A value is the
 *             object's compact JSON in the stored version, without resourceVersion. Values that
 *             kube-apiserver wrote, as protobuf or as JSON, are read too.
 * Callers     the handlers of api/kube, authentication, admission and periodic tasks.
 * Thread      the server's loop. A function that takes a storage_call suspends its task.
 * Invariants  Objects go in and come out in the version of the resource that is named.
 *             A write is visible in the views of its resource (view.h) before it returns.
 *             The namespace of a cluster-wide resource is ignored.
 */
#ifndef API_KUBE_STORAGE_STORAGE_H
#define API_KUBE_STORAGE_STORAGE_H

#include "api/kube/object/status.h"
#include "api/task/task.h"
#include "base/log.h"

struct conversions;
struct kube_encryption;
struct kube_gates;
struct kube_registry;
struct kube_resource;
struct kube_storage; /* opaque */
struct later_defaults;
struct selector;
struct store;

/* All that this struct points to is borrowed until storage_destroy. */
struct storage_config {
    struct store *store;
    struct kube_storage *primary; /* the storage of the server's first loop; NULL on that loop */
    struct loop *loop;
    struct task_pool *tasks;
    struct kube_registry *registry;
    struct logger *log;
    struct kube_encryption *encryption; /* may be NULL */
    const char *prefix;                 /* --etcd-prefix; NULL: "/registry" */
    int64_t event_ttl_s;                /* --event-ttl; 0: Events never expire */
    const char *const *service_ranges;  /* the Service CIDRs, as in kube_settings; may be NULL */
    const struct kube_gates *gates;     /* may be NULL */
    struct conversions *conversions;    /* private: storage_create sets it */
    struct later_defaults *later;       /* private: storage_create sets it */
};

struct kube_storage *storage_create(const struct storage_config *config);
/* Call it after every task has returned and every view is closed, and before the store is
 * closed. */
void storage_destroy(struct kube_storage **storage);
struct store *storage_store(const struct kube_storage *storage);
/* The key prefix with a slash at both ends: "/registry/". */
const char *storage_prefix(const struct kube_storage *storage);
/* The defaults that reads fill in, and that requests therefore have to get too. */
const struct later_defaults *storage_later_defaults(const struct kube_storage *storage);

/* The context of a call to the storage: the task that is suspended meanwhile, and the arena for
 * results and failures. */
struct storage_call {
    struct kube_storage *storage;
    struct task *task;
    struct arena *arena;
};

/* The storage_call of a struct kube_request, valid until the end of the enclosing block. */
#define STORAGE_CALL(r) (&(const struct storage_call){(r)->server->storage, (r)->task, (r)->arena})

/* An object as JSON text, with its revision. */
struct stored {
    struct slice json; /* compact JSON with kind and apiVersion, but no resourceVersion */
    int64_t revision;  /* its resourceVersion; 0: none, as after a dry run of a create */
    /* Set if the store has the object in another API version, or encrypted with an old key. An
     * update then writes it even if it is unchanged. */
    bool stale;
};

/* The normalized tree of `object`, with metadata.resourceVersion. It may borrow from `object`. */
struct kube_status *storage_decode(struct arena *a, const struct kube_resource *resource,
                                   const struct stored *object, struct val **out);
/* Encodes a normalized tree as the `json` of a struct stored. If these bytes equal the old ones, an
 * update changes nothing. metadata.resourceVersion is left out of the JSON, and stays in the
 * tree. */
struct slice storage_encode(struct arena *a, const struct kube_resource *resource,
                            struct val *object);
/* The key of an object. With the name "", the prefix of a namespace or of the whole resource. */
const char *storage_key(const struct kube_storage *storage, struct arena *a,
                        const struct kube_resource *resource, const char *namespace,
                        const char *name);

/* --- reading; linearizable unless a revision is given --- */

/* Fails with 404 NotFound when the object is absent. */
struct kube_status *storage_get(const struct storage_call *call,
                                const struct kube_resource *resource, const char *namespace,
                                const char *name, struct stored *out);
/* As storage_get, but it also decodes the object into a tree. */
struct kube_status *storage_get_tree(const struct storage_call *call,
                                     const struct kube_resource *resource, const char *namespace,
                                     const char *name, struct val **out);
/* The store's current revision. */
struct kube_status *storage_revision(const struct storage_call *call, int64_t *out);
/* The highest revision that the store has reported. It does not suspend. */
int64_t storage_revision_seen(const struct kube_storage *storage);

struct storage_item {
    struct slice key; /* the part after the scanned prefix: "name" or "namespace/name" */
    struct stored object;
};

/* A walk over objects in key order, at one revision. It holds one page in memory. */
struct storage_scan {
    const struct kube_resource *resource;
    const char *namespace; /* NULL or "": all */
    /* If set, only the object of this name is visited. For a namespaced resource, `namespace` must
     * then be set too. */
    const char *name;
    struct slice start; /* optional: the first key, in the form of storage_item.key */
    int64_t expected;   /* optional: the caller will probably stop after so many objects */
    /* The revision to read at. With 0 the scan takes the current one, and stores it here before the
     * first visit. */
    int64_t revision;
    /* Output: the number of objects after the last one visited, whether they match the selectors or
     * not. */
    int64_t remaining;
    /* Optional, but set both or neither. Only the objects that match them are visited. */
    const struct selector *labels, *fields;
    /* If set, `visit` may get an object's abridged outline (row.h) in place of the object. */
    bool outlines;
    bool skips_unreadable; /* log an object of an unknown version, and go on */
    /* Return false to stop. It may suspend the task. `item` and what is allocated in `scratch`
     * are valid until it returns. */
    bool (*visit)(void *arg, struct arena *scratch, const struct storage_item *item);
    void *arg;
};

/* Fails with 410 Expired for a compacted revision and with 504 Timeout for a future one. */
struct kube_status *storage_scan(const struct storage_call *call, struct storage_scan *scan);
/* For small collections: all objects of a namespace ("": all) as a list of trees. */
struct kube_status *storage_list(const struct storage_call *call,
                                 const struct kube_resource *resource, const char *namespace,
                                 struct val **out);
/* A value that is no served object, under the prefix plus `path`: "ranges/servicenodeports".
 * out->json is the value as it is stored. An absent key gives the revision 0. */
struct kube_status *storage_get_raw(const struct storage_call *call, const char *path,
                                    struct stored *out);

/* --- writing --- */

#define STORAGE_ANY_REVISION ((int64_t)-1)
/* The most changes in one transaction, which is etcd's default for --max-txn-ops. */
#define STORAGE_CHANGES_MAX 128u

enum storage_action { STORAGE_PUT, STORAGE_DELETE, STORAGE_CHECK };

struct storage_change {
    enum storage_action action;
    const struct kube_resource *resource; /* NULL: `name` is a path, as for storage_get_raw */
    const char *namespace, *name;
    /* The revision that the key must have for the transaction to succeed. 0 means that it must be
     * absent, and STORAGE_ANY_REVISION sets no condition. */
    int64_t revision;
    /* For STORAGE_PUT, the object from storage_encode, or the raw value if `resource` is NULL. */
    struct slice json;
    /* For STORAGE_PUT: the write creates or enlarges an object, so a store that is nearly full may
     * refuse it. */
    bool adds;
    bool conflict; /* output: the key had another revision */
};

/* Apply all changes in one transaction, or none. *revision is that of the transaction.
 * The first change with `conflict` decides the failure: 409 AlreadyExists when it wanted an absent
 * key, else 409 Conflict, also when the key is gone. Events get their time to live here. */
struct kube_status *storage_commit(const struct storage_call *call, struct storage_change *changes,
                                   size_t n_changes, int64_t *revision);
/* Encode and put one object under the name in its metadata. The revision 0 creates it. */
struct kube_status *storage_put(const struct storage_call *call,
                                const struct kube_resource *resource, struct val *object,
                                int64_t revision, struct stored *out);

/* --- encryption --- */

/* Rewrites each value that is not encrypted with the key that would write it now, and counts those
 * in *n_stale. The objects stay as they are, except for their resourceVersion. A value that cannot
 * be decrypted fails the call. */
struct kube_status *storage_reencrypt(const struct storage_call *call, size_t *n_stale);
/* Compacts the store's history up to now, because the values of earlier revisions may still need
 * old keys. */
struct kube_status *storage_drop_history(const struct storage_call *call);

#endif
