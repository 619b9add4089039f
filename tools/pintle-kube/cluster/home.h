/* home.h - the data directory of a host that runs under `up`.
 *
 * What        TRANSITION: what has not moved to tools/lib/host/datadir.h yet.
 * Callers     the commands `server`, `node`, and those of this folder.
 * Thread      the arena's owner. A function without a result for it ends the program at a fault.
 */
#ifndef TOOLS_PINTLE_KUBE_CLUSTER_HOME_H
#define TOOLS_PINTLE_KUBE_CLUSTER_HOME_H

#include "api/kube/object/val.h"
#include "tools/lib/host/credentials.h"
#include "tools/lib/host/datadir.h"
#include "tools/pintle-kube/program.h"

#define HOME_EXIT_REMOVED 3 /* the status of a server that its cluster has removed */

/* Only --data-dir, with the default of `up`. */
extern const struct option_group home_options;

struct enrolment {
    const char *name; /* of the Node; NULL: `up` has not run here */
    bool is_server;
};

struct enrolment home_enrolment(struct arena *a, const struct program *p);
void home_enrol(struct program *p, struct enrolment host);
/* The copy of the record; NULL when there is none. */
struct val *home_record(struct arena *a, const struct program *p);
/* The saved flags; an empty map when there are none. */
struct val *home_flags(struct arena *a, const struct program *p);
void home_save_flags(struct arena *a, const struct program *p, const struct val *flags);
/* The words for the command `node` among such flags, as a list. */
struct val *home_node_flags(struct arena *a, const struct val *flags);

/* credentials_request. */
struct val *request_or_fail(struct arena *a, const struct program *p, const char *name,
                            const char *role, const char *addresses);
/* End the program if a restore was cut short. */
void home_check_restore(struct program *p);
/* Move the stopped member's files aside. Returns their new path, or NULL if there are none. */
const char *home_set_store_aside(struct arena *a, const struct program *p);

#endif
