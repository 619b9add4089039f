/* encryption.h - how the servers go from one EncryptionConfiguration to another.
 *
 * What        Each stage is a set of shared files. The leader moves on when all servers run by it,
 *             so no server meets a value that it cannot read. READING also lasts until a
 *             backup with the new keys is in the bucket, if there is one.
 *
 *               SETTLED ──offer──► READING ──► REWRITING ──► SETTLED
 *
 *             READING: the old keys write, and the new ones only read. REWRITING: the new keys
 *             write, the old ones only read, and the leader stores all objects again.
 * Callers     cluster/system.
 * Thread      the arena's owner.
 * Invariants  A key that may have encrypted a stored object stays in the set.
 */
#ifndef CLUSTER_SETTINGS_ENCRYPTION_H
#define CLUSTER_SETTINGS_ENCRYPTION_H

#include "cluster/settings/fileset.h"

#define ENCRYPTION_FILES FILESET_AUTHORITY "encryption" /* all these names begin so */
#define ENCRYPTION_OWN ENCRYPTION_FILES ".yaml"         /* with a key that Pintle has made */
#define ENCRYPTION_GIVEN ENCRYPTION_FILES "-given.yaml" /* the operator's; it comes first */
#define ENCRYPTION_FORMER ENCRYPTION_FILES "-former-"   /* and a number */
#define ENCRYPTION_KEY_BYTES 32u

enum encryption_stage { ENCRYPTION_SETTLED, ENCRYPTION_READING, ENCRYPTION_REWRITING };

enum encryption_stage encryption_stage_of(const struct fileset *set);
/* Whether the keys that write, or are about to, are the operator's. */
bool encryption_is_given(const struct fileset *set);
/* The file whose keys write. A set without it stores plain text. */
const char *encryption_writer_name(const struct fileset *set);
/* A configuration that encrypts Secrets with `key`. */
const char *encryption_own_config(struct arena *a, const char *key_name, struct slice key);

/* Add a configuration that only reads. It replaces an earlier offer, and may come at any stage.
 * Offering the one that writes only withdraws that offer. */
void encryption_offer(struct arena *a, struct fileset *set, struct slice config, bool given);
/* From READING: the offered keys write. */
void encryption_promote(struct arena *a, struct fileset *set);
/* From REWRITING, once no stored object needs the former keys. */
void encryption_drop_former(struct fileset *set);

/* The configurations that a server with this set runs by. */
struct encryption_plan {
    const char *writer;        /* never NULL */
    const char *offered;       /* may be NULL */
    const char *const *former; /* ends with NULL */
};

struct encryption_plan encryption_plan_of(struct arena *a, const struct fileset *set);

#endif
