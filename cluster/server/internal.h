/* internal.h - what the parts of a server that server.h lists share.
 *
 * What        The context of one pass of a periodic task or of one request, and the functions with
 *             which it reads and writes the store and the API.
 * Callers     the files that server.h lists.
 * Thread      main, in a task, except for the checks of callers and route_tunnel. A function that
 *             returns a string returns NULL, or the error.
 */
#ifndef CLUSTER_SERVER_INTERNAL_H
#define CLUSTER_SERVER_INTERNAL_H

#include "cluster/host/act/call.h"
#include "cluster/keys/access.h"
#include "cluster/members/admit.h"
#include "cluster/server/server.h"

/* The context of one pass or request. Any task can make one, by setting the first three fields and
 * zeroing the rest. */
struct server_pass {
    struct host_server *server;
    struct task *task;
    struct arena *arena;
    struct store *store; /* for reads on the task's own loop; NULL: use the server's */
    /* From stored_read_record. */
    struct cluster_record *record; /* NULL: there is none yet */
    int64_t revision;              /* of the record; 0 without one */
    int64_t store_revision;        /* of the whole store, at the last read */
    bool in_doubt;                 /* a write has failed, but may yet take effect */
    /* The store was too full to note this server's restore, so only `record` has its history. */
    bool lacks_restore;
};

/* --- stored.c. Its keys lie outside /registry, so no webhook or API user can reach them. --- */

#define STORED_PREFIX "/pintle/"
#define STORED_ANY_REVISION INT64_C(-1)

struct stored_value {
    const char *key;
    const char *text; /* NULL: the key is absent */
    int64_t revision; /* of its last write; 0: absent */
};

struct stored_list {
    struct stored_value *items; /* in the order of their keys */
    size_t n;
};

/* Keys are given in full. With `may_lag` only the local member is asked, which needs no quorum, but
 * may give stale data. */
MUST_CHECK const char *stored_get(struct server_pass *s, const char *key, bool may_lag,
                                  struct stored_value *out);
MUST_CHECK const char *stored_list(struct server_pass *s, const char *prefix, bool may_lag,
                                   struct stored_list *out);
/* The whole key of an API object, from the part after the API's prefix and its slash. */
const char *stored_api_key(const struct server_pass *s, const char *rest);
/* Both fail unless the key was last written at that revision. A put leaves the new revision in
 * *revision. */
MUST_CHECK const char *stored_put(struct server_pass *s, const char *key, const char *text,
                                  int64_t *revision);
MUST_CHECK const char *stored_delete(struct server_pass *s, const char *key, int64_t revision);

MUST_CHECK const char *stored_read_record(struct server_pass *s);
/* Raise the generation of s->record, and write it. It fails if the stored record has changed since
 * it was read. */
MUST_CHECK const char *stored_write_record(struct server_pass *s);
/* The same for a record whose generation has been raised already. On success, s->record becomes a
 * copy of it. */
MUST_CHECK const char *stored_replace_record(struct server_pass *s,
                                             const struct cluster_record *record);

MUST_CHECK const char *stored_read_holder(struct server_pass *s, const char *name, bool may_lag,
                                          struct holder *out);
/* It fails if the holder or the record has changed since it was read. */
MUST_CHECK const char *stored_write_holder(struct server_pass *s, const char *name,
                                           const struct holder *holder);

/* The store's members, as the local member knows them. Returns their number. */
size_t stored_members(struct arena *a, const struct host_server *server,
                      struct store_member out[RECORD_SERVERS_MAX]);
struct val *stored_members_tree(struct arena *a, const struct host_server *server);
const char *stored_id_text(struct arena *a, uint64_t id);
/* Change the store's membership. `peer_url` is NULL unless the change needs one. */
MUST_CHECK const char *stored_change_member(struct server_pass *s, enum member_change_kind kind,
                                            const char *id, const char *peer_url);

/* --- cluster/members/act/view.c --- */

/* The client with which to call any server as the administrator. NULL while this host's credentials
 * cannot be read. */
struct kube_client *server_client(struct host_server *server);
/* The report of the server at the entry's URL; NULL if it does not answer. */
const struct server_report *server_ask(struct server_pass *s, const struct server_entry *entry);
const char *server_member(const struct server_pass *s); /* the id of this server's member */
/* Call this server's own API. */
struct api_reply server_call(struct server_pass *s, const char *method, const char *path,
                             const struct val *body);
struct node_view server_read_node(struct server_pass *s, const char *name);
/* The view for s->record. The caller adds the reports, Nodes and holders that it needs. */
struct cluster_view *server_view(struct server_pass *s);
/* Carry out the plan, and return the first error, even that of an optional action. *done is the
 * index of the action that has ended the plan, or else the number of actions. */
MUST_CHECK const char *server_execute(struct server_pass *s, const struct membership_plan *plan,
                                      size_t *done);

/* --- cluster/members/act/membership_pass.c, and cluster/record/act --- */

uint64_t server_run_membership(void *arg, struct task *task, struct arena *a);
MUST_CHECK const char *server_publish(struct server_pass *s);
struct val *server_object(struct arena *a, const char *yaml); /* `yaml` must be valid */
/* Create the object `wanted` if it is missing. If it exists and `key` is not NULL, set its
 * top-level field `key` to that of `wanted`. If `wanted` has BUILT_IN_LABEL, an existing object
 * without that label belongs to a user. It is left alone, and an error is returned. */
MUST_CHECK const char *server_ensure(struct server_pass *s, const struct kube_resource *resource,
                                     struct val *wanted, const char *key);
uint64_t server_run_monitoring(void *arg, struct task *task, struct arena *a); /* monitoring.c */
MUST_CHECK const char *server_publish_cluster_info(struct server_pass *s);     /* cluster_info.c */
/* Create the RBAC binding for the user with which servers call kubelets, and set
 * certificates->kubelet_rights to whether that user is authorized. */
uint64_t server_run_kubelet_rights(void *arg, struct task *task, struct arena *a);

/* --- cluster/keys/act --- */

/* Change the list of credentials. *answer is the new list. If the change is refused, the result is
 * NULL and *refusal says why. */
MUST_CHECK const char *server_change_access(struct server_pass *s,
                                            const struct access_change *change, struct val **answer,
                                            const char **refusal);
/* Set server->owed before the API serves. `record` is the one that the server starts with. *unread
 * is set if this host's file of revocations cannot be read. */
MUST_CHECK const char *server_read_revocations(struct server_pass *s,
                                               const struct cluster_record *record,
                                               const char **unread);
uint64_t server_run_revocations(void *server, struct task *task, struct arena *a);
/* Drop the entries of all kubeconfigs except those of the CA with this fingerprint. */
MUST_CHECK const char *server_drop_dead_credentials(struct server_pass *s, const char *authority);
struct rotation_report server_rotation_report(const struct host_server *server);
uint64_t server_run_rotation(void *server, struct task *task, struct arena *a);
MUST_CHECK const char *rotation_update_objects(struct server_pass *s,
                                               const struct rotation *rotation);

/* --- routes.c, and the handlers in its table --- */

struct route_call {
    struct kube_request *request; /* a handler that replies by itself sets its `code` */
    struct caller caller;
    const char *name;       /* the rest of the URL after a route that ends with a slash; else "" */
    const struct val *body; /* NULL unless it is JSON */
    struct val *answer;     /* an empty map, which is sent unless the handler fails */
};

/* Returns NULL, or the status with which a person's certificate is refused. It sends no reply. */
struct kube_status *route_check_person(struct server_pass *s, struct kube_request *r);
/* The same for any caller that is in server->owed. */
struct kube_status *route_check_owed(struct host_server *server, struct kube_request *r);
/* Call it before any request is handled; see cluster/restore/act/writes.c. Returns NULL, or the
 * status with which the request has to fail. */
struct kube_status *route_note_write(struct host_server *server, struct kube_request *r);

struct kube_status *route_credentials(struct server_pass *s, struct route_call *call);
struct kube_status *route_change_credentials(struct server_pass *s, struct route_call *call);
struct kube_status *route_tunnel(struct server_pass *s, struct route_call *call);
struct kube_status *route_status(struct server_pass *s, struct route_call *call);
struct kube_status *route_unheard(struct server_pass *s, struct route_call *call);
struct kube_status *route_join(struct server_pass *s, struct route_call *call);
struct kube_status *route_rotation(struct server_pass *s, struct route_call *call);
struct kube_status *route_members(struct server_pass *s, struct route_call *call);
struct kube_status *route_remove(struct server_pass *s, struct route_call *call);
struct kube_status *route_unbar(struct server_pass *s, struct route_call *call);
struct kube_status *route_check_in(struct server_pass *s, struct route_call *call);
struct kube_status *route_files_get(struct server_pass *s, struct route_call *call);
struct kube_status *route_files_put(struct server_pass *s, struct route_call *call);

/* Both return NULL if there is no refusal or error. */
struct kube_status *route_refusal(struct arena *a, struct admit_refusal refusal);
struct kube_status *route_unavailable(struct arena *a, const char *error);

#endif
