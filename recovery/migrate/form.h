/* form.h - decides whether a tool compresses the values of a store that it writes.
 *
 * What        It applies the rule that a server uses (engine/format.h) to a store that no server
 *             has open.
 * Callers     tools/pintleutl, tools/pintle/takeover.c.
 * Thread      any.
 * Manual      docs/reference/backup-reference.md
 */
#ifndef RECOVERY_MIGRATE_FORM_H
#define RECOVERY_MIGRATE_FORM_H

#include "base/log.h"
#include "engine/format.h"
#include "recovery/migrate/store_file.h"

struct form_request {
    enum record_form form; /* FORM_UNCHANGED: --compress-values was not given */
    int64_t quota_bytes;
    struct logger *log;
    bool may_stay_compressed; /* if the plain store does not fit, warn of that instead of failing */
};

/* Whether a copy of the `present` store gets compressed values. Without the flag it does if that
 * store has any compressed record. */
bool form_compresses(const struct form_request *request, struct store_sizes present);

/* The bound on a plain copy of a compressed store. Zeros: the copy is no such conversion. */
struct form_limit {
    struct format_limit plain;
    struct logger *fallback_log; /* is set if the store may stay compressed instead */
};
/* The bound for a copy of the `present` store on the disk of `dir`. */
struct form_limit form_limit_of(const struct form_request *request, struct store_sizes present,
                                const char *dir);
/* Why a copy that has ended with `e` did not fit its limit, and what to do about it. NULL: it has
 * no limit, or ended for another reason. */
const char *form_obstacle(struct form_limit limit, enum err e);

#endif
