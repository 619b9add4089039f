/* notes.h - metadata of a cluster, stored in the names of roles.
 *
 * What        A note is a role without permissions or users, whose name holds one fact. Unlike a
 *             key, it is outside every application's prefix, and survives `del "" --prefix`. Like a
 *             key, it is replicated, is in every backup, and is read and changed through the
 *             ordinary API.
 * Callers     tools/pintle/up, and this folder.
 * Thread      the arena's owner. The functions are pure.
 * Source      tools/pintle/up/README.md
 */
#ifndef TOOLS_PINTLE_STATE_NOTES_H
#define TOOLS_PINTLE_STATE_NOTES_H

#include "api/proto/raft_internal.pb-c.h"
#include "engine/auth.h"
#include "tools/pintle/state/record.h"

/* The kinds of notes. A note's name is one of these prefixes, followed by its value. */
#define NOTE_ANY "pintle/"                         /* every note's name begins so */
#define NOTE_CA "pintle/ca/"                       /* the fingerprint of a client CA in use */
#define NOTE_RESTORED_FROM "pintle/restored-from/" /* the history of a restored backup */
#define NOTE_ACCESS "pintle/access/"               /* which withdrawals count (access_memory.h) */
#define NOTE_GONE "pintle/gone/" /* the client URL of a member that a restore has left behind */
#define NOTE_GONE_PEER "pintle/gone-peer/" /* that client URL, a comma, and the member's peer URL */
#define NOTE_REPLACED "pintle/replaced/"   /* the id of a cluster that a restore has given up */
#define NOTE_BEGAN "pintle/began/"         /* the first revision after a restore */
#define NOTE_GAVE_UP "pintle/gave-up/"     /* a history that a restore has given up (given_up.h) */
#define NOTE_HOLDER "pintle/holder/"       /* a former host that has had the keys (holders.h) */
#define NOTE_ERASED "pintle/erased/"       /* the id of one that has them no more */
#define NOTE_CERTIFICATE "pintle/certificate/" /* the certificate of an invited user (issued.h) */

#define NOTE_SETTINGS "pintle/settings/" /* the shared settings (shared.h), in parts */
/* A member's id and the settings that it runs with, in parts, until there is a NOTE_SETTINGS. */
#define NOTE_SETTINGS_OF "pintle/settings-of/"

/* `pintle invite --user NAME` creates a user and a role that are both named NAME, a plus sign, and
 * this many random hexadecimal digits. */
#define INVITATION_ID_DIGITS 8u

/* The values of all notes of one kind: the rest of each role name that begins with `kind`. */
const char *const *notes_of(struct arena *a, const char *const *roles, const char *kind);
/* A role's name is short, so a long value takes several notes. Each begins with the value's digest,
 * so that parts of different values do not mix, and an incomplete one does not count. */
const char *const *notes_split(struct arena *a, const char *value);
/* The complete values of one kind. `roles` must be sorted. */
const char *const *notes_joined(struct arena *a, const char *const *roles, const char *kind);
bool notes_is_invited(const char *user);
/* The invited users that have been revoked. Deleting such a user leaves its role of the same name
 * behind, so these are the invited roles that have no user. `names.users` must be sorted. */
const char *const *notes_revoked(struct arena *a, struct auth_names names);
/* The engine's member list, in the form that a host's record uses. */
struct engine;
const struct known_member *notes_members(struct arena *a, const struct engine *engine);
/* The data of a log entry that makes `request` in the name of the user root. */
struct buf *notes_entry_of_root(struct engine *engine, uint64_t request_id,
                                Etcdserverpb__InternalRaftRequest request);

#endif
