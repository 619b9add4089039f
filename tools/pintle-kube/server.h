/* server.h - the command `server`: a store member and the API server in one process.
 *
 * What        server.c runs the two. server_store.c and server_files.c turn a few flags and a data
 *             directory into the settings of both.
 * Callers     main.c.
 * Thread      main. These functions end the program with a message when they fail.
 */
#ifndef TOOLS_PINTLE_KUBE_SERVER_H
#define TOOLS_PINTLE_KUBE_SERVER_H

#include "api/http/exchange.h"
#include "tools/pintle-kube/program.h"

struct member; /* raft/member/member.h */

extern const struct kube_command server_command;

/* This host's place in the store's cluster. */
struct plane_member {
    const char *peer_url;
    const char *host; /* of that URL, without brackets */
    const char *port;
    bool alone;
};

struct plane_member plane_member_of(struct program *p);
/* The store's command line, NULL-terminated. */
char **plane_store_arguments(struct program *p, const struct plane_member *member, int *count);

/* The path of `name` in the data directory. */
const char *plane_path(struct program *p, const char *name);
/* Create the data directory, and lock it until the program ends. */
void plane_lock(struct program *p);
/* Create the authorities and keys that all hosts share. Unless `may_create`, they have to exist. */
void plane_ensure_authority(struct program *p, bool may_create);
/* Create this host's certificates and the kubeconfig, and make them the API server's defaults. */
void plane_ensure_credentials(struct program *p, const struct plane_member *member);
/* Issue the certificates again unless they have `address`, the Service's, which may be NULL. */
void plane_cover_service(struct program *p, const struct plane_member *member, const char *address);

/* server_check.c. Refuse a snapshot that was restored beside the store's folder. */
void plane_check_directory(struct program *p);
/* Refuse a list of hosts for the data of a single one. */
void plane_check_members(struct program *p, const struct plane_member *flagged,
                         struct member *member);
/* The stored address of the Service `kubernetes`; NULL when it has none yet. It suspends. */
const char *plane_service_address(struct program *p, struct http_handler api);

/* server_control.c. NULL with --api-only. Stopping suspends, and accepts NULL. */
struct plane_control *plane_control_start(struct program *p, struct member *member,
                                          struct http_handler api);
void plane_control_stop(struct plane_control *control);

#endif
