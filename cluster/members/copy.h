/* copy.h - what `up` does first on a data directory that may have come from another host.
 *
 * What        presence.h finds copies. One becomes a host of its own by a join with a new key and
 *             name. Only after a server has accepted those does it drop what it has of its original.
 * Callers     cluster/members/act/join.c.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_MEMBERS_COPY_H
#define CLUSTER_MEMBERS_COPY_H

#include "cluster/host/action.h"

enum copy_course {
    COPY_NONE,      /* `up` goes on as on any host */
    COPY_REFUSE,    /* with `refusal` */
    COPY_SAME_HOST, /* stop the service, and note the move */
    COPY_JOIN_ANEW, /* join with a new key, and then do the plan of copy_shed */
};

struct copy_request {
    bool by_service;  /* else this `up` may be the unit's own, which has to start */
    bool same_host;   /* --same-host */
    bool has_token;   /* of this host's cluster */
    const char *name; /* that a new host would take; read only with a token */
    /* This `up` gives --name, and the machine or its host name is not the one that has joined. */
    bool is_renamed;
    bool has_foreign_address; /* the kept --advertise-address is on no interface here */
};

enum copy_course copy_course_of(const struct host_state *state, const struct copy_request *request,
                                const char **refusal);
/* It leaves a directory that can join. A store is set aside. */
struct host_plan copy_shed(const struct host_state *state);

#endif
