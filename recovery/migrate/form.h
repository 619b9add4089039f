/* form.h - whether a store that a tool writes has compressed values.
 *
 * What        The rule of engine/format.h, for a store that no member has open.
 * Callers     tools/pintleutl, tools/pintle/takeover.c.
 * Thread      any.
 * Manual      docs/reference/backup-reference.md
 */
#ifndef RECOVERY_MIGRATE_FORM_H
#define RECOVERY_MIGRATE_FORM_H

#include "base/log.h"
#include "recovery/migrate/store_file.h"

struct form_request {
    enum record_form form; /* FORM_UNCHANGED: --compress-values was not given */
    int64_t quota_bytes;
    struct logger *log;
};

/* The form of a copy of the `present` store on the disk of `dir`. FORM_UNCHANGED also means that
 * the plain store would not fit, which is logged. */
enum record_form form_choose(const struct form_request *request, struct store_sizes present,
                             const char *dir);
/* The same for a copy that is written record by record, and so has one form throughout. */
bool form_compresses(const struct form_request *request, struct store_sizes present,
                     const char *dir);

#endif
