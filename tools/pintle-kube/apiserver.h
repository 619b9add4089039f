/* apiserver.h - the API server as a part of a program.
 *
 * What        kube-apiserver's flags, and the start and stop of a server that they describe.
 * Callers     the commands `apiserver` and `server`, in the main task.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_APISERVER_H
#define TOOLS_PINTLE_KUBE_APISERVER_H

#include "tools/pintle-kube/api_loops.h"
#include "tools/pintle-kube/listener.h"

extern const struct kube_command apiserver_command;
/* All but the listener's flags and those that lead to a remote store. */
extern const struct option_group apiserver_options;

struct apiserver {
    struct kube_serve *serve; /* that of the first loop */
    struct api_loops *loops;
    struct kube_listener *listener;
};

/* These end the program with a message when a flag or a file is wrong. */
struct kube_settings apiserver_settings(struct program *p);
struct kube_serve_config apiserver_config(struct program *p, struct store *store);
const char *const *apiserver_authorization_modes(struct program *p);
struct kube_authz_config apiserver_authz_config(struct program *p, const char *const *modes);
void apiserver_add_login(struct program *p, struct kube_authn_config *config);
struct audit_webhook_config apiserver_audit_webhook(struct program *p);
const char *apiserver_one_of(struct program *p, const struct flag_key *key,
                             const char *const *choices);
const struct fetch_proxy *apiserver_cluster_proxy(struct program *p); /* may be NULL */
void apiserver_check(struct program *p, const struct kube_serve_config *config);
/* The names and addresses under which clients reach the server. */
const char *const *apiserver_hosts(struct program *p, const struct kube_settings *settings);
/* Each loop has a store. `config` is that of the first one. It suspends. */
struct apiserver apiserver_create(struct api_loops *loops, const struct kube_serve_config *config);
/* Open the port. Returns when the server is ready, or when the program is stopping. */
void apiserver_open(struct program *p, struct apiserver *server);

/* Shut down gracefully, and wait for all tasks. Only the first loop's store is left to destroy. */
void apiserver_stop(struct program *p, struct apiserver *server);

#endif
