/* home.h - the data directory of a host that runs under `up`.
 *
 * What        Beside the files of `server` (server_files.c), which a worker lacks:
 *
 *               cluster.json    the copy of the record
 *               host.json       name and role; written last, so it stands for the others
 *               flags.yaml      the flags that `up` was given
 *               served          empty; its time is when the server was last seen with a leader
 *               node/           this host's key, its two certificates, and the CA's
 *               backups/
 * Callers     the commands `server`, `node`, and those of this folder.
 * Thread      the arena's owner. A function without a result for it ends the program at a fault.
 */
#ifndef TOOLS_PINTLE_KUBE_CLUSTER_HOME_H
#define TOOLS_PINTLE_KUBE_CLUSTER_HOME_H

#include "api/kube/object/val.h"
#include "tools/pintle-kube/program.h"

#define HOME_DEFAULT "/var/lib/pintle-kube"
#define HOME_RECORD "cluster.json"
#define HOME_HOST "host.json"
#define HOME_FLAGS "flags.yaml"
#define HOME_RESTORING "restoring" /* while store, keys and record may not fit together */
#define HOME_SERVED "served"
#define HOME_BACKUPS "backups"
#define HOME_KEY "node/host" /* a stem: .key, and .crt for clients */
#define HOME_SERVING "node/serving.crt"
#define HOME_CA "node/ca.crt"
#define HOME_ADDRESSES "node/issued-for"
#define HOME_EXIT_REMOVED 3 /* the status of a server that its cluster has removed */

/* Only --data-dir, with the default of `up`. */
extern const struct option_group home_options;

/* The path of `name` in --data-dir. */
const char *home_path(struct arena *a, const struct program *p, const char *name);
bool home_has(struct arena *a, const struct program *p, const char *name);
/* Returns NULL, or the fault. The file is private. */
MUST_CHECK const char *home_write(struct arena *a, const struct program *p, const char *name,
                                  struct slice content);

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

/* End the program if a restore was cut short. */
void home_check_restore(struct program *p);
/* Whether a member has stored anything here. */
bool home_has_store(struct arena *a, const struct program *p);
/* Move the stopped member's files aside. Returns their new path, or NULL if there are none. */
const char *home_set_store_aside(struct arena *a, const struct program *p);

#endif
