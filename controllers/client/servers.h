/* servers.h - the API servers of one cluster, of which its clients use one at a time.
 *
 * What        Clients move on to the next server when a call fails. They make no calls of their
 *             own for that: a node's lease is renewed often enough to notice a silent server.
 * Callers     client.c and informer.c; the command `node` provides the list.
 * Thread      the loop's.
 */
#ifndef CONTROLLERS_CLIENT_SERVERS_H
#define CONTROLLERS_CLIENT_SERVERS_H

#include <sys/queue.h>

#include "base/log.h"
#include "base/text.h"

/* So long after a move, a 5xx causes no other. Its cause may be common to all servers. */
#define KUBE_SERVERS_STAY_MS 15000u

/* Something with a long call, which has to give it up when the clients move on. */
struct server_user {
    LIST_ENTRY(server_user) in_list;
    void (*leave)(struct server_user *user);
};

/* Zero it, set `log`, and call kube_servers_set. */
struct kube_servers {
    struct logger *log;
    /* Optional: a call got no answer, or one that refuses this client as such. */
    void (*troubled)(struct kube_servers *servers);
    struct arena *arena; /* of `urls` */
    const char **urls;
    size_t n, current;
    uint64_t moved_ms; /* a call from before says nothing about the current server */
    LIST_HEAD(, server_user) users;
};

/* `urls` is copied, and is not empty. The current server stays if it is among them; else `pick`,
 * any number, chooses. */
void kube_servers_set(struct kube_servers *servers, const char *const *urls, uint64_t pick,
                      uint64_t now_ms);
/* A `url` that is NULL or not listed changes nothing. */
void kube_servers_move_to(struct kube_servers *servers, const char *url, uint64_t now_ms);
void kube_servers_deinit(struct kube_servers *servers);
/* A call has ended with this status, or with 0 for no answer. */
void kube_servers_judge(struct kube_servers *servers, int status, uint64_t started_ms,
                        uint64_t now_ms);

#endif
