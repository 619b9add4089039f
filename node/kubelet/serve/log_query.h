/* log_query.h - the parameters of /logs/?query=.
 *
 * What        Checks them, and turns the options into arguments of journalctl. No I/O.
 * Callers     system_logs.c.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_SERVE_LOG_QUERY_H
#define NODE_KUBELET_SERVE_LOG_QUERY_H

#include "api/kube/object/val.h"

/* These three limits are upstream's. A query that exceeds one gets the status 406. */
#define LOG_QUERY_SERVICES_MAX 4u
#define LOG_QUERY_NAME_BYTES_MAX 256u
#define LOG_QUERY_TAIL_LINES_MAX 100000

/* A parsed query. If it has no error, no file and no services, the request is not a log query at
 * all. */
struct log_query {
    const char *error;
    int status; /* with an error: 400 for a malformed parameter, else 406 */
    /* The log file that is asked for, or NULL. The caller has to check that it does not lead out of
     * the logs' directory. */
    const char *file;
    struct val *services; /* the names of the services, none of which has a slash */
    struct val *options;  /* arguments for journalctl; no user's value can be read as an option */
};

/* `parameters` is a map in which a key may repeat. `path` is what follows "/logs/". */
struct log_query log_query_parse(struct arena *a, const struct val *parameters, const char *path);

#endif
