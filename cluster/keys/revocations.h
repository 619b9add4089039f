/* revocations.h - whom a store admits and whom it has revoked, so that a restore undoes no
 * revocation.
 *
 * What        A subject is a kind, a space and a name:
 *
 *               kubeconfig ID, token ID   admitted while the store has it
 *               user NAME, admin KEY      admitted unless the list of access.h bars it
 *               host NAME KEY             admitted if that key or none holds the name (holder.h)
 *               node NAME                 certificates without a key; admitted unless barred
 *
 *             A store cannot tell a deleted kubeconfig from one that it has never had. So two
 *             states of one history are compared, and what is gone is added to a list in the store,
 *             which travels with its backups. See cluster/README.md, "Access does not go back".
 * Callers     the act folders, and cluster/system/store_files.c.
 * Thread      the arena's owner.
 * Invariants  Nothing here holds a secret. No result admits a subject that the newer of its inputs
 *             has revoked.
 * Format      REVOCATIONS_KEY has a JSON object. It maps each subject to the history and the
 *             revision at which it was listed, with a space between them.
 */
#ifndef CLUSTER_KEYS_REVOCATIONS_H
#define CLUSTER_KEYS_REVOCATIONS_H

#include "cluster/record/record.h"

#define REVOCATIONS_KEY "/pintle/revoked"
#define REVOCATIONS_TOKENS "/secrets/kube-system/bootstrap-token-" /* after the API's prefix */
/* Beyond this many, the list drops its oldest token, or else its oldest subject. */
#define REVOCATIONS_LISTED_MAX 2048u

#define SUBJECT_KUBECONFIG "kubeconfig "
#define SUBJECT_TOKEN "token "
#define SUBJECT_USER "user "
#define SUBJECT_ADMIN "admin "
#define SUBJECT_HOST "host "
#define SUBJECT_NODE "node "

/* The state of one store at one revision. Each table maps subjects to strings. */
struct revocations {
    const char *cluster, *history;
    int64_t epoch, access_epoch, revision; /* see struct cluster_history */
    /* A kubeconfig has its user. "node NAME" is there if the name has a holder, and has that
     * holder's key, machine id and address, with commas. */
    struct dict valid;
    struct dict barred; /* what the store's own keys show to be revoked */
    struct dict listed; /* the content of REVOCATIONS_KEY */
    /* What an earlier state had revoked, and this store has yet to refuse or to list. A host or
     * node has the value that its name had in `valid` of that state. */
    struct dict owed;
    bool has_lifted; /* `listed` differs from the store's, because a bar was lifted */
};

/* Whether revocations_of reads this key of the store. */
bool revocations_reads(struct slice key);
/* `rows` maps those keys to their values, as strings. NULL: the list of access.h is damaged. */
struct revocations *revocations_of(struct arena *a, const struct dict *rows,
                                   const struct cluster_record *record, int64_t revision);
bool revocations_admit(struct arena *a, const struct revocations *state, const char *subject);
/* The part of a subject after its kind, without a host's key. */
const char *revocations_name(struct arena *a, const char *subject);

/* Add to `state` what `earlier` has revoked. `earlier` may be NULL. It is ignored if it is of
 * another cluster, or from before a restore with --backup-access. */
void revocations_inherit(struct arena *a, struct revocations *state,
                         const struct revocations *earlier);
/* The newest of the `n` states that are of the first one's cluster, with all that the others have
 * revoked. It sorts the array, and changes the states. */
struct revocations *revocations_newest(struct arena *a, struct revocations **states, size_t n);
/* Call it once the store refuses all that is owed. It lists those subjects, and returns the new
 * value of REVOCATIONS_KEY, or NULL if that has not changed. */
const char *revocations_settle(struct arena *a, struct revocations *state);

/* Lines for the operator about how access differs between a restored backup and `newest`. */
const char *const *revocations_describe(struct arena *a, const struct revocations *backup,
                                        const struct revocations *newest, bool goes_back);

const char *revocations_text(struct arena *a, const struct revocations *state);
/* NULL unless it is a result of revocations_text. */
struct revocations *revocations_parse(struct arena *a, struct slice json);

#endif
