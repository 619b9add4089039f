/* admission.h - which clients a member serves.
 *
 * What        The keeper of a member of `pintle up` can shut clients out while the member itself is
 *             fit, and admit them again.
 * Callers     tools/pintle/state.
 * Thread      any.
 */
#ifndef API_ETCD_ADMISSION_H
#define API_ETCD_ADMISSION_H

/* From the most clients to the fewest. Calls through the JSON gateway carry no certificate. */
enum admission {
    ADMIT_ALL,
    ADMIT_ADMINISTRATOR, /* only a client with the certificate of the user root */
    ADMIT_RESCUE,        /* only that client, and only with the status and snapshots */
};

/* Begins the entry in a Status reply's errors, and the text of a refusal. */
#define ADMISSION_TEXT "this member refuses clients: "
#define ADMISSION_REASON_BYTES 1024u /* a longer reason is cut */

struct etcd_server;

/* New calls meet the change at once, and open streams within FITNESS_CHECK_MS. `reason` is copied.
 * Refused clients can read it. */
void etcd_server_restrict(struct etcd_server *s, enum admission admits, const char *reason);

#endif
