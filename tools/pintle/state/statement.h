/* statement.h - what members of `pintle up` tell each other about their clusters, and what follows
 * from it.
 *
 * What        A statement names a member's cluster and all that its restores have given up. A
 *             verdict says that one cluster has replaced another. Hosts keep verdicts in their
 *             records, and pass them to their peers.
 * Callers     succession.c; tools/pintle/up/restore_old.c.
 * Thread      the arena's owner. The functions are pure.
 * Format      docs/internals/peer-protocol.md, and docs/data-format.md for verdicts
 * Source      tools/pintle/up/README.md
 */
#ifndef TOOLS_PINTLE_STATE_STATEMENT_H
#define TOOLS_PINTLE_STATE_STATEMENT_H

#include "base/text.h"

enum standing {
    STANDING_STARTING, /* it has not caught up since its start */
    STANDING_NEW,      /* a restore has founded its cluster, which has never served */
    STANDING_SERVING,
};

struct statement {
    uint64_t cluster_id, member_id, history; /* the history is 0 until it has a name */
    int64_t revision;
    enum standing standing;
    const char *client_url, *peer_url;
    const char *const *notes;    /* the roles that statement_notes selects */
    const char *const *verdicts; /* as in the record */
    const char *name;            /* of a cluster with the operator's certificates, or else NULL */
};

struct verdict {
    uint64_t cluster_id, successor_id;
    int64_t shared; /* the last revision that both have; 0: unknown */
    int64_t first;  /* the first revision that only the successor has; 0: unknown */
    const char *client_url, *peer_url; /* of a member of the successor */
};

const char *const *statement_notes(struct arena *a, const char *const *roles);
const char *statement_text(struct arena *a, const struct statement *s);
MUST_CHECK bool statement_parse(struct arena *a, struct slice text, struct statement *out);

/* Whether the two can be of one cluster, or of restores of it. Other statements must be ignored,
 * because an operator's CA, or a port without TLS, also lets unrelated clusters speak. */
bool statement_is_related(const struct statement *x, const struct statement *y);
/* Whether a restore of `x`'s cluster has given up that of `y`, and has not been overruled by it. */
bool statement_gives_up(struct arena *a, const struct statement *x, const struct statement *y);
/* The verdict that the cluster of `successor` has replaced that of `old`. */
struct verdict statement_verdict(struct arena *a, const struct statement *successor,
                                 const struct statement *old);
/* The verdicts of `own` after it has heard `other`. */
const char *const *statement_hear(struct arena *a, const struct statement *own,
                                  const struct statement *other);
/* Whether a sole member must refuse clients because the cluster `caller_id` lists it. `caller` is
 * that cluster's statement, or NULL if it gives none, as in release 0.7. */
bool statement_is_stray(struct arena *a, const struct statement *own, uint64_t caller_id,
                        const struct statement *caller);

const char *verdict_text(struct arena *a, const struct verdict *v);
/* The verdict because of which that cluster must not serve, or NULL. Malformed ones are skipped. */
const struct verdict *verdict_against(struct arena *a, const char *const *texts,
                                      uint64_t cluster_id);

#endif
