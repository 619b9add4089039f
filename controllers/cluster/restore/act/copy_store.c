/* copy_store.c - the first start after `restore --copy`. The API is not open yet. */
#include "controllers/cluster/server/internal.h"

/* With these, the server would call the original's kubelets, and a node would route to its hosts. */
static const char *const host_keys[] = {"minions/", "leases/kube-node-lease/", "masterleases/",
                                        "csinodes/", NULL};

static const char *delete_all(struct server_pass *s, const char *prefix)
{
    struct stored_list list = {0};
    const char *fault = NULL;
    do {
        fault = stored_list(s, prefix, false, &list);
        for (size_t i = 0; fault == NULL && i < list.n; i++) {
            fault = stored_delete(s, list.items[i].key, list.items[i].revision);
        }
    } while (fault == NULL && list.n > 0);
    return fault;
}

/* The record comes last, so a start that is cut short is repeated. */
const char *server_finish_copy(struct server_pass *s, const struct cluster_record *copy)
{
    if (copy == NULL || !copy->restored || s->record == NULL ||
        !str_eq(s->record->id, copy->history.copy_of)) {
        return NULL;
    }
    const char *prefix = s->server->host->config.api_prefix;
    const char *fault = delete_all(s, STORED_HOSTS);
    STRINGS_EACH (keys, host_keys) {
        const char *whole =
            str_printf(s->arena, "%s%s%s%s", prefix[0] == '/' ? "" : "/", prefix,
                       prefix[0] == '\0' || str_ends(prefix, "/") ? "" : "/", *keys);
        fault = fault != NULL ? fault : delete_all(s, whole);
    }
    if (fault != NULL) {
        return fault;
    }
    s->record = record_copy(s->arena, copy);
    s->record->restored = false;
    return stored_write_record(s);
}
