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

/* For this long after a switch of servers, a 5xx answer causes no further switch, because its cause
 * may be common to all servers. */
#define KUBE_SERVERS_STAY_MS 15000u

/* The owner of a long call, such as a watch. `leave` tells it to give that call up when the clients
 * switch to another server. */
struct server_user {
    LIST_ENTRY(server_user) in_list;
    void (*leave)(struct server_user *user);
};

/* Zero it, set `log`, and call kube_servers_set. */
struct kube_servers {
    struct logger *log;
    /* Optional: `troubled` is called when a call got no answer, or the status 401 or 421. */
    void (*troubled)(struct kube_servers *servers);
    struct arena *arena; /* holds the memory of `urls` */
    const char **urls;
    size_t n, current;
    /* The time of the last switch. The result of a call that began earlier is ignored, because it
     * says nothing about the current server. */
    uint64_t moved_ms;
    LIST_HEAD(, server_user) users;
};

/* Replace the list of servers by a copy of `urls`, which must not be empty. The current server
 * stays if it is listed. Otherwise `pick`, which may be any number, selects the new one. */
void kube_servers_set(struct kube_servers *servers, const char *const *urls, uint64_t pick,
                      uint64_t now_ms);
/* A `url` that is NULL or not listed changes nothing. */
void kube_servers_move_to(struct kube_servers *servers, const char *url, uint64_t now_ms);
void kube_servers_deinit(struct kube_servers *servers);
/* Report the HTTP status of a finished call, or 0 for no answer. After a failure the clients may
 * switch to the next server. */
void kube_servers_judge(struct kube_servers *servers, int status, uint64_t started_ms,
                        uint64_t now_ms);

#endif
