/* rollout.h - the decisions in rolling out a new set of shared files (fileset.h) to all servers.
 *
 * What        proposed ──► held by a majority ──► named by the record ──► run by each server
 *
 *             A server *holds* a set when it has stored a copy durably. Once most voters hold a
 *             set, the proposer writes its digest into the cluster record, which makes it the
 *             *named* set. Each server then *installs* it, by writing its files into place.
 *
 *             Some changes take effect only after a restart. So that the servers restart one at a
 *             time, a serving one first takes the *restart lock*, a field of the record, and
 *             releases it when it serves again. A server that does not come back keeps the lock,
 *             so a setting that stops one server does not stop the others.
 *             See cluster/README.md, "Shared settings".
 * Callers     cluster/settings/act/sharing.c, the diagnosis, the simulator.
 * Thread      any.
 * Invariants  Any majority of the voters has one that holds the named set, or can derive it from an
 *             earlier set (see DERIVED in act/sharing.c).
 */
#ifndef CLUSTER_SETTINGS_ROLLOUT_H
#define CLUSTER_SETTINGS_ROLLOUT_H

#include "cluster/status/report.h"

/* How long a server waits before it takes over a restart lock that was taken for an earlier set. */
#define ROLLOUT_PATIENCE_MS 20000u

/* What a server has answered when it was offered a set. */
enum offer_result {
    OFFER_HELD,
    OFFER_UNANSWERED,
    OFFER_REFUSED, /* it could not store the set, or could not start with it */
};

struct offer {
    const char *server; /* its name */
    bool votes;
    enum offer_result result;
    const char *error; /* "" for OFFER_HELD */
};

struct rollout_refusal {
    const char *reason; /* NULL: no refusal, so the record may name the set */
    bool may_pass;      /* the cause, such as a silent server, may be temporary, so retry */
};

/* Decides from the servers' answers whether the record may name a set. That needs a majority of the
 * voters to hold it, or with `needs_all` every server, and no server to refuse it. `offers` has an
 * element for each member of the store, including the proposer. */
struct rollout_refusal rollout_weigh_offers(struct arena *a, const struct offer *offers,
                                            size_t n_offers, size_t n_voters, bool needs_all);

struct rollout_state {
    const struct cluster_record *record; /* as the store has it */
    const char *name;                    /* of this server */
    const char *installed;               /* the digest of its installed set; "": none */
    bool holds;                          /* this server holds the named set */
    bool needs_restart;                  /* to go from the installed set to the named one */
    bool is_only_member;
    bool lock_is_void; /* the holder of the restart lock is no longer a member of the store */
    bool serves;       /* false while it starts */
    /* This server proposed a change, and has not finished checking it for harm. */
    bool verifies;
    uint64_t waited_ms; /* since this server saw the record name that set */
};

enum rollout_action {
    ROLLOUT_NOTHING,
    ROLLOUT_FETCH,        /* get the named set from another server, and hold it */
    ROLLOUT_NAME_OWN,     /* make the record name the installed set, as after a restore */
    ROLLOUT_INSTALL,      /* install the named set, which needs no restart */
    ROLLOUT_WAIT,         /* another server has the restart lock */
    ROLLOUT_TAKE_LOCK,    /* write this server's name into the record as the lock's holder */
    ROLLOUT_RESTART,      /* install the named set, and restart */
    ROLLOUT_RELEASE_LOCK, /* clear the lock's holder in the record */
};

enum rollout_action rollout_next(const struct rollout_state *state);

/* Returns the first server of the record that is not known to run with the named set, or NULL if
 * all do. `probes` has one element for each server of the record, in the same order. */
const struct server_entry *rollout_straggler(const struct cluster_record *record,
                                             const struct server_probe *probes);
/* Whether the cluster uploads backups to a bucket, and no uploaded backup has the new encryption
 * keys yet. A restore from a bucket takes its keys from a snapshot and then replays the log after
 * it, so it could not decrypt values written with later keys. New keys therefore must not be used
 * for writing while this is true. Call it only with probes in which rollout_straggler found
 * none. */
bool rollout_bucket_lacks_keys(const struct cluster_record *record,
                               const struct server_probe *probes);

#endif
