/* servers.c - see servers.h. */
#include "controllers/client/servers.h"

/* A watch may go on without a sign on a server that has lost its cluster, so all of them move. */
static void follow_move(struct kube_servers *servers, uint64_t now_ms)
{
    servers->moved_ms = now_ms + 1;
    for (struct server_user *user = LIST_FIRST(&servers->users); user != NULL;
         user = LIST_NEXT(user, in_list)) {
        user->leave(user);
    }
}

void kube_servers_set(struct kube_servers *servers, const char *const *urls, uint64_t pick,
                      uint64_t now_ms)
{
    struct arena *a = xarena_create(0);
    const char **copies = str_split(a, str_join(a, urls, " "), ' ');
    size_t n = 0;
    const char *old = servers->n > 0 ? str_copy(a, servers->urls[servers->current]) : NULL;
    for (; copies[n] != NULL; n++) {
        pick = old != NULL && str_eq(copies[n], old) ? n : pick;
    }
    ASSERT(n > 0);
    kube_servers_deinit(servers);
    servers->arena = a;
    servers->urls = copies;
    servers->n = n;
    servers->current = pick % n;
    if (old != NULL && !str_in(old, copies)) {
        follow_move(servers, now_ms);
    }
}

void kube_servers_deinit(struct kube_servers *servers)
{
    arena_destroy(&servers->arena);
}

void kube_servers_judge(struct kube_servers *servers, int status, uint64_t started_ms,
                        uint64_t now_ms)
{
    bool has_stayed = servers->moved_ms == 0 || now_ms >= servers->moved_ms + KUBE_SERVERS_STAY_MS;
    bool has_failed = status == 0 || (status >= 500 && has_stayed);
    if (!has_failed || servers->n < 2 || started_ms < servers->moved_ms) {
        return;
    }
    servers->current = (servers->current + 1) % servers->n;
    log_debug(servers->log, "moving to another API server",
              F_STR("url", servers->urls[servers->current]), F_INT("status", status));
    follow_move(servers, now_ms);
}
