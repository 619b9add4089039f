/* record.h - the file in which a host of `pintle up` records its cluster, and the invitations that
 * are made from it.
 *
 * What        The record is the file STATE_RECORD in the state directory. It holds the CAs, the
 *             member's ids, its peers and the revoked users, and outlives the data directory. An
 *             invitation has the part of it that another host needs in order to join, and the
 *             settings that all members share. Both use the same text format.
 * Callers     tools/pintle/up, keeper.c; pintlectl, for the endpoints.
 * Thread      the arena's owner.
 * Invariants  Both hold the CAs' private keys, so no error repeats any of the text. Only one process
 *             writes the record at a time: the one that has locked the data directory.
 * Format      docs/data-format.md
 */
#ifndef TOOLS_PINTLE_STATE_RECORD_H
#define TOOLS_PINTLE_STATE_RECORD_H

#include "base/text.h"

#define RECORD_BYTES_MAX ((size_t)4 << 20) /* a larger text gives ERR_LIMIT */
#define RECORD_MEMBERS_MAX 64u             /* more members give ERR_INVALID */
/* The most items of a list. Beyond that, host_record_append drops the oldest ones. */
#define RECORD_LIST_MAX 20000u

/* The files of a state directory. All but the record and the settings are derived from the record. */
#define STATE_RECORD "cluster"
#define STATE_CLIENT_CA "client-ca.crt"
#define STATE_PEER_CA "peer-ca.crt"
#define STATE_SERVER "server" /* this and the next two get the endings .crt and .key */
#define STATE_PEER "peer"
#define STATE_ROOT "root"

/* The paths of the packaged service. Root's commands trust the settings, so those are in a
 * directory that the service's user cannot write to. */
#define SYSTEM_DATA_DIR "/var/lib/pintle"
#define SYSTEM_STATE_DIR SYSTEM_DATA_DIR "-state"
#define SYSTEM_BACKUPS "/var/backups/pintle"
#define SYSTEM_SETTINGS_DIR "/etc/pintle"
#define SYSTEM_SETTINGS SYSTEM_SETTINGS_DIR "/member.env"

/* The default retention of `up`, as the commands and the server take it. */
#define RETENTION_AUTO "auto"
/* How settings and invitations spell --auto-compaction-retention. Release 0.7 has saved the first
 * text as its default, and starts with either. */
#define SAVED_RETENTION_DEFAULT "8h"    /* at most eight hours: AUTO_COMPACT_BOUNDED */
#define SAVED_RETENTION_CHOSEN "8h0m0s" /* the operator has asked for "8h" */

/* How far the host has come in becoming a member:
 *
 *   none --up--> founding -----------> added --its member serves--> member --> removed
 *     \--up --join, restore--> pending --^  ^----- up --join, restore, recover -----/
 */
enum phase {
    PHASE_NONE,     /* there is no record, or the text is an invitation */
    PHASE_FOUNDING, /* the only phase in which a new, empty store may be made */
    PHASE_PENDING,  /* a join or a restore has begun on a blank host */
    PHASE_ADDED,    /* the cluster lists this member, which may not have run yet */
    PHASE_MEMBER,
    PHASE_REMOVED,
};

/* A member that has never run has "" for its name and its client URL. */
struct known_member {
    uint64_t id;
    const char *name, *peer_url, *client_url;
    struct known_member *next;
};

/* One CA. All four fields are PEM texts. The last two are "" except while the CAs are being
 * replaced. */
struct authority {
    const char *certificate, *key;
    const char *old;   /* the certificate of the previous CA, which is still trusted */
    const char *cross; /* `certificate` signed by `old`, for parties that trust only `old` */
};

struct authorities {
    struct authority client, peer;
    const char *const *former; /* fingerprints of the client CAs that these have replaced */
    /* If this is not NULL, there are no CAs above: the cluster has the operator's certificates, or
     * none. The name then tells it from other clusters, as a fingerprint would. */
    const char *name;
};

/* Lists end with NULL, and may be NULL. */
struct host_record {
    enum phase phase;
    uint64_t cluster_id, member_id;
    /* The highest revision that the host has seen. It may lag by up to RECORD_REVISION_STEP. A
     * restore begins above it. */
    int64_t revision;
    /* The names of this cluster's history (its lineage) and of the histories that it was restored
     * from, the newest last. */
    const char *const *histories;
    const char *const *left;     /* the ids, in hex, of clusters whose stores were swapped out */
    const char *const *verdicts; /* which clusters have replaced which (statement.h) */
    const struct known_member *members;
    const char *const *revoked;  /* invited users that were deleted */
    const char *const *tls_sans; /* further names for the certificate of the client port */
    /* Names and IP addresses that the member has advertised before, for that certificate too. */
    const char *const *former_addresses;
    const char *const *settings; /* only in an invitation: "flag=value" */
    /* Only in an invitation with the operator's certificates: "on", or NULL if it was off. */
    const char *authentication;
    const char *const *hosts; /* only in an invitation from before its cluster: their client URLs */
    /* The newest note of the shared settings (shared.h). The cluster may not have it yet. */
    const char *const *shared;
    struct authorities cas;
};

/* The keeper updates the recorded revision only when it has grown by this much, so that the file is
 * seldom written. */
#define RECORD_REVISION_STEP 1000000

/* Parse a record or an invitation. People copy and paste invitations, so any line endings and
 * indentation are accepted, and text before the first line, such as sudo's prompt, is skipped. An
 * invitation is also read if its lines were joined into one.
 *
 * Errors: ERR_INVALID, with the line's number; ERR_LIMIT; ERR_UNSUPPORTED, if a later release has
 * written it. */
MUST_CHECK enum err host_record_parse(struct arena *a, struct slice text, struct host_record *out,
                                      struct err_ctx *ec);
const char *host_record_text(struct arena *a, const struct host_record *record);

/* An absent file gives OK, and a record of zeros. */
MUST_CHECK enum err host_record_load(struct arena *a, const char *state_dir,
                                     struct host_record *out, struct err_ctx *ec);
/* Replace the file atomically and durably. Nothing is written if it already has that content. */
MUST_CHECK enum err host_record_save(struct arena *a, const char *state_dir,
                                     const struct host_record *record, struct err_ctx *ec);

/* Returns `list`, followed by the items of `more` that it does not have yet. */
const char *const *host_record_append(struct arena *a, const char *const *list,
                                      const char *const *more);
/* A member from the texts of a member list, which may be NULL. Characters that a record cannot hold
 * become '?'. */
struct known_member *host_record_member(struct arena *a, uint64_t id, const char *name,
                                        const char *peer_url, const char *client_url);
/* Of a member's client URLs, which end with NULL, the one at which other hosts are likely to reach it.
 * etcd sorts them, so loopback often comes first. A wildcard gets the host of `peer_url`. */
const char *host_record_client_url(struct arena *a, const char *const *urls, const char *peer_url);
const struct known_member *host_record_find(const struct known_member *members, uint64_t id);
/* The name of a history as text, as the metric pintle_history_info shows it. */
const char *host_record_history(struct arena *a, uint64_t history);

/* The state directory of a command without flags: $PINTLE_STATE_DIR, or else this user's own.
 * NULL: the user has no home. */
const char *host_record_default_dir(struct arena *a);
/* The file with the operator's settings, which override those of `pintle up`. */
const char *host_record_overrides_file(struct arena *a, const char *state_dir);

#endif
