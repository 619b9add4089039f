/* rotation.h - decides the steps by which a running cluster replaces its CAs and keys.
 *
 * What        A rotation has three phases. Each is a new version of the set of files that the
 *             servers share (cluster/settings/fileset.h). The servers take it up first, and then
 *             the nodes. A "step" is one phase of one rotation.
 *
 *               TRUST: the old keys sign, and both are accepted
 *               USE:   the new keys sign, and both are accepted
 *               DROP:  only the new keys are left
 *
 *             The leader moves on when all hosts have reached a phase. The record shows the progress
 *             to nodes and commands. The key for Secrets has stages of its own (encryption.h).
 *             See cluster/README.md, "Rotation".
 * Callers     the act folders.
 * Thread      the arena's owner.
 * Invariants  No two hosts are more than one phase apart, unless the operator has left one behind.
 *             So each host accepts what any other one presents. All state that matters is in the
 *             set and the record, so a new leader merely repeats the waits.
 */
#ifndef CLUSTER_KEYS_ROTATION_H
#define CLUSTER_KEYS_ROTATION_H

#include "cluster/record/record.h"
#include "cluster/settings/fileset.h"

#define ROTATION_FILE FILESET_AUTHORITY "ca-rotation.json"
/* Cross-signed certificates, which link the cluster's CA to the CAs that it has replaced. */
#define ROTATION_CHAIN FILESET_AUTHORITY "ca-chain.crt"
/* Appended to a key's stem, it names the file with the key that does not sign: the new one in
 * TRUST, and the old one in USE. */
#define ROTATION_SPARE_KEY "-spare.key"
#define ROTATION_ANNOTATION "pintle/rotation" /* on a Node: the last step that it has taken */

#define ROTATION_SETTLE_MS 1500u   /* time for a process to reload a changed file */
#define ROTATION_NOTICE_MS 10000u  /* time for other programs to notice a changed ConfigMap */
#define ROTATION_PATIENCE_MS 8000u /* after this wait, the record names the host that is late */
#define ROTATION_CHAIN_MAX 8u      /* how many former CAs can still verify the API's certificate */
#define ROTATION_LEFT_BEHIND_MAX 256u
#define ROTATION_STEP_BYTES 64u
#define ROTATION_ERROR_BYTES 256u

/* Two of the reasons why a rotation waits. */
#define ROTATION_SILENT "does not answer"
#define ROTATION_REWRITES "the Secrets are being stored under the new key"

enum rotation_part {
    ROTATE_CA,
    ROTATE_STORE_CA,
    ROTATE_FRONT_PROXY_CA,
    ROTATE_TOKEN_KEY,
    ROTATE_ENCRYPTION_KEY,
    /* Adds or replaces the RSA key that follows the main one in the token key's file. It is rotated
     * only if asked for by name. */
    ROTATE_RSA_TOKEN_KEY,
    N_ROTATION_PARTS
};
/* The names that `rotate --only` takes. The list ends with NULL. A CA's name is also the stem of
 * its files. */
extern const char *const rotation_part_names[N_ROTATION_PARTS + 1];

enum rotation_phase { ROTATION_NONE, ROTATION_TRUST, ROTATION_USE, ROTATION_DROP };

/* The content of ROTATION_FILE. It stays until the next rotation. */
struct rotation {
    const struct val *source;
    const char *id;
    int64_t serial; /* counts the cluster's rotations; 0: there was none */
    const char *phase;
    const char *const *parts;
    const char *const *former_cas; /* fingerprints of the last ROTATION_CHAIN_MAX replaced CAs */
    int64_t grace_ms;              /* time for pods to read their new tokens */
};

struct rotation rotation_parse(struct arena *a, struct slice json);
struct rotation rotation_of(struct arena *a, const struct fileset *set);
enum rotation_phase rotation_phase_of(const struct rotation *rotation);
bool rotation_has(const struct rotation *rotation, enum rotation_part part);
/* The name of the current step, "ID/PHASE"; "" if there has been no rotation. */
const char *rotation_step(struct arena *a, const struct rotation *rotation);
/* Whether `x` is a later rotation than `y`, or a later phase of the same one. */
bool rotation_is_later(const struct rotation *x, const struct rotation *y);
/* The path in the data directory of a part's file with this ending, such as ".key". */
const char *rotation_file_of(struct arena *a, enum rotation_part part, const char *ending);
/* Whether a rotation may change this file of a set. The files for the encryption of Secrets are not
 * among those. */
bool rotation_owns_file(const char *name);

struct rotation_host {
    const char *name;
    bool is_server;       /* otherwise it is a Node; a server with a Node appears twice */
    const char *step;     /* the last step that it has taken; NULL: the server does not answer */
    const char *obstacle; /* why a server cannot take part; else "" */
};

struct rotation_view {
    const struct fileset *set;
    const struct rotation_progress *progress; /* of the record */
    const struct rotation_host *hosts;
    size_t n_hosts;
};

/* --- the command --- */

struct rotation_request {
    const char *const *parts; /* empty: all that this cluster can replace */
    const char *const *left_behind;
    int64_t grace_ms;
};

/* The new and old keys for a rotation. All are PEM text, except the encryption key. The old ones
 * come from the disk and not from the set, because the set has them only after a first rotation,
 * and a server may have renewed its certificates since. */
struct rotation_keys {
    const char *id;
    /* The new keys. That of ROTATE_TOKEN_KEY is the whole new file, even if only its RSA key
     * changes. That of ROTATE_RSA_TOKEN_KEY is empty if the file needs no second key. */
    struct slice keys[N_ROTATION_PARTS];
    struct slice certificates[ROTATE_TOKEN_KEY];
    struct slice old_keys[ROTATE_ENCRYPTION_KEY]; /* empty if missing or unusable */
    struct slice old_certificates[ROTATE_TOKEN_KEY];
    const char *old_fingerprint; /* of the cluster's CA */
    struct slice chain;          /* the next content of ROTATION_CHAIN */
};

/* The result of the command `rotate`. The caller proposes the set, if there is one, and then writes
 * the progress into the record. */
struct rotation_start {
    const char *refusal; /* NULL: none */
    const char *note;    /* why a part is left out; else "" */
    struct fileset *set; /* NULL if a rotation is already under way, and just continues */
    struct rotation_progress progress;
};

struct rotation_start rotation_start(struct arena *a, const struct rotation_view *view,
                                     const struct rotation_request *request,
                                     const struct rotation_keys *keys);

/* --- the leader's passes --- */

/* What the leader remembers between passes. A server zeroes it when it starts, and while it does
 * not lead. Times are monotonic, and 0 means not yet. */
struct rotation_memory {
    char step[ROTATION_STEP_BYTES];
    /* The caller sets these two after it has carried out an action. */
    bool objects_updated;
    char error[ROTATION_ERROR_BYTES]; /* of the last update or proposal; else "" */
    uint64_t began_ms, servers_ready_ms, nodes_ready_ms;
};

enum rotation_action_kind {
    ROTATION_IDLE,
    ROTATION_WAIT,
    ROTATION_UPDATE_OBJECTS, /* update the API objects that hold CAs or signed tokens */
    ROTATION_WRITE_PROGRESS, /* write it into the record, unless the record has changed */
    ROTATION_PROPOSE,
};

struct rotation_action {
    enum rotation_action_kind kind;
    struct rotation_progress progress; /* for ROTATION_WRITE_PROGRESS */
    struct fileset *set;               /* for ROTATION_PROPOSE: the set of the next phase */
};

/* If this is false, rotation_next does not read view->hosts, so the caller need not ask them. */
bool rotation_is_under_way(struct arena *a, const struct rotation_view *view);
struct rotation_action rotation_next(struct arena *a, const struct rotation_view *view,
                                     struct rotation_memory *memory, uint64_t now_ms);

/* A message for people about what the cluster is doing in the current phase. */
const char *rotation_describe(const struct rotation_progress *progress);
/* A message such as "waiting for d, which does not answer"; "" while nothing holds the rotation
 * up. */
const char *rotation_describe_wait(struct arena *a, const struct rotation_progress *progress);

#endif
