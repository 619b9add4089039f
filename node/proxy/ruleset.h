/* ruleset.h - what the kernel should hold, and the script that gets it there.
 *
 * What        Owners claim items: sets, chains and elements. A script covers only the items whose
 *             text has changed since the last script.
 * Callers     a model claims, and its shell asks for scripts: here and in node/netpol.
 * Thread      its owner's. It makes no system call.
 * Invariants  Of several claims to one item the lowest rank wins, and then the lowest text.
 *             The result therefore does not depend on the order of changes.
 */
#ifndef NODE_PROXY_RULESET_H
#define NODE_PROXY_RULESET_H

#include "base/dict.h"

#define SVC_TABLE "pintle-proxy"
/* An unused chain is emptied at once and deleted this much later. Kernels before 6.2 count the
 * references of removed elements for a while. */
#define RULESET_RETIRE_MS 2000u

enum ruleset_kind {
    RULESET_SET,
    RULESET_MAP,
    /* A set that the kernel fills with clients, for session affinity. A full script keeps its
     * elements. */
    RULESET_CLIENT_SET,
    RULESET_CHAIN,
    RULESET_ELEMENT,
    RULESET_NOTE, /* a text that ruleset_note returns, and that is never sent to the kernel */
};

struct ruleset_item {
    enum ruleset_kind kind;
    const char *family; /* "ip" or "ip6" */
    const char *name;   /* its name; for an element, the name of its set */
    const char *key;    /* an element's key; NULL for other kinds */
    const char *head;   /* the declaration of a set or a base chain; it never changes */
    const char *text;   /* a chain's rules, each with a line end; a verdict; or NULL */
    unsigned rank;
};

struct ruleset; /* opaque */

/* `table` is borrowed until ruleset_destroy. */
struct ruleset *ruleset_create(const char *table);
void ruleset_destroy(struct ruleset **rules);

/* The item is copied. */
void ruleset_claim(struct ruleset *rules, const char *owner, const struct ruleset_item *item);
/* Drop all claims of an owner. */
void ruleset_release(struct ruleset *rules, const char *owner);
/* Before a full script, report that the kernel has this chain or set. Unless an owner claims it, it
 * will be emptied and then deleted. */
void ruleset_found(struct ruleset *rules, enum ruleset_kind kind, const char *family,
                   const char *name);

/* Append commands for `nft -f`, and count them as done. If they fail, the next script has to be
 * full. A full script expects tables without rules. Returns whether a note has changed. */
bool ruleset_script(struct ruleset *rules, bool full, uint64_t now_ms, struct bytes *out);
/* Append what a full script would create, and count nothing as done. */
void ruleset_dump(const struct ruleset *rules, struct bytes *out);
/* Returns the text of a RULESET_NOTE, or NULL. A note that the last scripts have dropped gives ""
 * until ruleset_forget_notes. */
const char *ruleset_note(const struct ruleset *rules, const char *family, const char *name);
void ruleset_forget_notes(struct ruleset *rules);

#endif
