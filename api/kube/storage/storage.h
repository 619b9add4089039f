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

struct storage_config {
    struct store *store;          /* all pointers are borrowed until storage_destroy */
    struct kube_storage *primary; /* that of the server's first loop; NULL: this is it */
    struct loop *loop;
    struct task_pool *tasks;
    struct kube_registry *registry;
    struct logger *log;
    struct kube_encryption *encryption; /* may be NULL */
    const char *prefix;                 /* --etcd-prefix; NULL: "/registry" */
    int64_t event_ttl_s;                /* --event-ttl; 0: events stay */
    const char *const *service_ranges;  /* as in kube_settings; may be NULL */
    const struct kube_gates *gates;     /* may be NULL */
    struct conversions *conversions;    /* private: storage_create sets it */
    struct later_defaults *later;       /* likewise */
};

struct kube_storage *storage_create(const struct storage_config *config);
/* After every task has returned and every view is closed, and before the store is closed. */
void storage_destroy(struct kube_storage **storage);
struct store *storage_store(const struct kube_storage *storage);
/* The key prefix with a slash at both ends: "/registry/". */
const char *storage_prefix(const struct kube_storage *storage);
/* The defaults that reads fill in, and that requests therefore have to get too. */
const struct later_defaults *storage_later_defaults(const struct kube_storage *storage);

/* The task that waits, and the arena for results and failures. */
struct storage_call {
    struct kube_storage *storage;
    struct task *task;
    struct arena *arena;
};

/* The storage_call of a struct kube_request, valid until the end of the enclosing block. */
#define STORAGE_CALL(r) (&(const struct storage_call){(r)->server->storage, (r)->task, (r)->arena})

/* An object as bytes. */
struct stored {
    struct slice json; /* compact, with kind and apiVersion, without resourceVersion */
    int64_t revision;  /* its resourceVersion; 0: none, as after a dry run of a create */
    bool stale;        /* the store has it in another version: write it even if it is unchanged */
};

/* The normalized tree of `object`, with metadata.resourceVersion. It may borrow from `object`. */
struct kube_status *storage_decode(struct arena *a, const struct kube_resource *resource,
                                   const struct stored *object, struct val **out);
/* The `json` of a normalized tree. An update changes nothing when these bytes equal the old ones.
 * metadata.resourceVersion is left out, and stays in the tree. */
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
/* storage_get and storage_decode. */
struct kube_status *storage_get_tree(const struct storage_call *call,
                                     const struct kube_resource *resource, const char *namespace,
                                     const char *name, struct val **out);
/* The store's current revision. */
struct kube_status *storage_revision(const struct storage_call *call, int64_t *out);
/* The highest revision that the store has reported. It does not suspend. */
int64_t storage_revision_seen(const struct kube_storage *storage);

struct storage_item {
    struct slice key; /* behind the scanned prefix: "name" or "namespace/name" */
    struct stored object;
};

/* A walk over objects in key order, at one revision. It holds one page in memory. */
struct storage_scan {
    const struct kube_resource *resource;
    const char *namespace; /* NULL or "": all */
    const char *name;      /* optional: only this object; needs the namespace, if it has one */
    struct slice start;    /* optional: the first key, in the form of storage_item.key */
    int64_t expected;      /* optional: the caller will probably stop after so many objects */
    int64_t revision;      /* 0: the current one, which is set before the first visit */
    int64_t remaining;     /* once it returns: the objects behind the last visit, matching or not */
    const struct selector *labels, *fields; /* optional, as a pair: visit only their matches */
    bool outlines;                          /* an object's outline (row.h) may stand in for it */
    bool skips_unreadable;                  /* log an object of an unknown version, and go on */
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
#define STORAGE_CHANGES_MAX 128u /* in one transaction: etcd's default --max-txn-ops */

enum storage_action { STORAGE_PUT, STORAGE_DELETE, STORAGE_CHECK };

struct storage_change {
    enum storage_action action;
    const struct kube_resource *resource; /* NULL: `name` is a path, as for storage_get_raw */
    const char *namespace, *name;
    int64_t revision;  /* the one the key must have; 0: absent; or STORAGE_ANY_REVISION */
    struct slice json; /* PUT: from storage_encode; for a path the value itself */
    bool adds;         /* PUT: a store that is nearly full may refuse it */
    bool conflict;     /* output: the key had another revision */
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

/* Store each value again that other keys would write now, and count those. The objects stay as they
 * are, except for their resourceVersion. A value that cannot be decrypted fails the call. */
struct kube_status *storage_reencrypt(const struct storage_call *call, size_t *n_stale);
/* Discard all earlier revisions, whose values may need other keys. */
struct kube_status *storage_drop_history(const struct storage_call *call);

#endif
