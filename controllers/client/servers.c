/* servers.c - see servers.h. */
#include "controllers/client/servers.h"

void kube_servers_set(struct kube_servers *servers, const char *const *urls, uint64_t pick)
{
    struct arena *a = xarena_create(0);
    const char **copies = str_split(a, str_join(a, urls, " "), ' ');
    size_t n = 0;
    for (; copies[n] != NULL; n++) {
        pick = servers->n > 0 && str_eq(copies[n], servers->urls[servers->current]) ? n : pick;
    }
    ASSERT(n > 0);
    kube_servers_deinit(servers);
    servers->arena = a;
    servers->urls = copies;
    servers->n = n;
    servers->current = pick % n;
}

void kube_servers_deinit(struct kube_servers *servers)
{
    arena_destroy(&servers->arena);
}

/* A server without a quorum answers with errors, and ends its watches itself. */
void kube_servers_judge(struct kube_servers *servers, int status, uint64_t started_ms,
                        uint64_t now_ms)
{
    if ((status != 0 && status < 500) || servers->n < 2 || started_ms < servers->moved_ms) {
        return;
    }
    servers->current = (servers->current + 1) % servers->n;
    servers->moved_ms = now_ms + 1;
    log_debug(servers->log, "moving to another API server",
              F_STR("url", servers->urls[servers->current]), F_INT("status", status));
    for (struct server_user *user = LIST_FIRST(&servers->users); status == 0 && user != NULL;
         user = LIST_NEXT(user, in_list)) {
        user->leave(user);
    }
}
