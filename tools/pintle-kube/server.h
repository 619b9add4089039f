/* server.h - the command `server`: a store member and the API server in one process.
 *
 * What        server.c runs the two. server_store.c and server_files.c turn a few flags and a data
 *             directory into the settings of both.
 * Callers     main.c, and the folder cluster.
 * Thread      main. These functions end the program with a message when they fail.
 */
#ifndef TOOLS_PINTLE_KUBE_SERVER_H
#define TOOLS_PINTLE_KUBE_SERVER_H

#include "api/http/exchange.h"
#include "cluster/keys/act/certificates.h"
#include "cluster/record/record.h"
#include "tools/pintle-kube/api_loops.h"

struct control_child; /* control_child.h */
struct member;        /* raft/member/member.h */
struct pulse_page;    /* base/pulse_page.h */

extern const struct kube_command server_command;
extern const struct option_group server_options, record_options;
/* --config, and then the flags that `up` has saved. */
void server_read_flag_files(struct flag_set *set);
/* All groups of `server`, which `up` takes too. */
#define SERVER_OPTIONS                                                                             \
    &server_options, &record_options, &apiserver_options, &listener_options, &controller_options,  \
        &election_options, &server_node_options, &bucket_upload_options

/* record_flags.c. Ranges and domain that no flag gives are the record's. */
void record_give_defaults(struct program *p, const struct cluster_record *record);
/* The same, and switch the server's parts of the record's features on. Once. */
void record_switch_features(struct program *p, const struct cluster_record *record);

/* This host's place in the store's cluster. */
struct plane_member {
    const char *peer_url;
    const char *host; /* of that URL, without brackets */
    const char *port;
    bool alone;                   /* the flags name no other host */
    const char *enrolled_name;    /* of the Node, on a host of `up`; else NULL */
    unsigned n_loops;             /* of the API server */
    const char *backup_retention; /* as in the record */
    struct bucket_setting bucket; /* with this host's files in its URL */
    bool keeps_undo_log;
    bool compresses; /* by the host's copy of the record; see plane_follow_compression */
};

struct plane_member plane_member_of(struct program *p);
/* Call it once the cluster's record is known, which may differ from the host's copy. A host without
 * a copy has started plain, because it could not tell whether the cluster is new. */
void plane_follow_compression(const struct program *p, const struct plane_member *started,
                              const struct cluster_record *record, struct member *member);
/* The value that --store-flag gives to a flag such as "--wal-dir="; NULL when it gives none. */
const char *plane_store_flag(const struct program *p, const char *prefix);
/* The store's quota by the flags that `up` has kept, or else the default. */
int64_t plane_kept_quota_bytes(struct arena *a, const struct host *host);
/* The store's command line, NULL-terminated. */
char **plane_store_arguments(struct program *p, const struct plane_member *member, int *count);

/* Make the files of authority/ and pki/ the API server's defaults. */
void plane_use_authority(struct program *p);
/* A flag that names a key or a certificate in place of those; else NULL. */
const char *plane_own_key_flag(struct program *p);
/* The same without encryption, and without writing anything. */
void plane_default_keys(struct program *p);
/* The cluster's own encryption configuration, if another has taken its place; else NULL. */
const char *plane_unused_encryption(struct program *p);

/* Fill `c` from the flags and the record, and issue this host's certificates. `service` is the
 * address of the Service `kubernetes`, or NULL. */
void plane_ensure_certificates(struct program *p, struct server_certificates *c,
                               const struct plane_member *member,
                               const struct cluster_record *record, const char *service);

/* server_settings.c. Let the cluster's settings replace the flags. The result is NULL then, and
 * else this server's own settings. */
const struct val *plane_take_settings(struct program *p);
struct kube_serve_config plane_api_config(struct program *p, struct store *store);
/* End with status 0 if the API server could start with the settings in `root`/settings. */
_Noreturn void plane_try_settings(struct program *p, const char *root);
/* NULL, or why the audit log could not be opened. It creates nothing. */
const char *plane_audit_log_error(struct program *p);

/* server_check.c. Refuse a snapshot that was restored beside the store's folder, and the keys of
 * a single host without its store. */
void plane_check_directory(struct program *p, const struct plane_member *member);
/* Refuse a list of hosts for the data of a single one. */
void plane_check_members(struct program *p, const struct plane_member *flagged,
                         struct member *member);
/* The stored address of the Service `kubernetes`; NULL when it has none yet. It suspends. */
const char *plane_service_address(struct program *p, struct http_handler api);

#define TAKEOVER_FLAG "accept-unreadable-objects"
/* server_takeover.c. Before the first certificates: remember if there is a store already. */
void plane_note_takeover(struct program *p);
/* Read every object, and set *refusal if the store must not be taken over.
 * Returns NULL, or the store's error. It suspends. */
const char *plane_check_takeover(struct program *p, struct store *store, const char **refusal);

/* server_control.c. Refuse wrong flags of the controllers, before they get into the record. */
void plane_control_check(struct program *p);
/* Reap the child that a restart in place has left behind, before this process starts any other. */
void plane_control_reap(void);
/* NULL with --api-only. `page` is that of the child. Stopping suspends, and accepts NULL. */
struct plane_control *plane_control_start(struct program *p, struct api_loops *loops,
                                          struct control_child *child, struct pulse_page *page);
void plane_control_stop(struct plane_control *control);

#endif
