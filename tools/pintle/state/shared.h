/* shared.h - the settings that all members of a cluster share, and the note that holds them.
 *
 * What        A list of settings has items "flag=value". A note is a sequence number, a slash, and
 *             such a list as a URL's query. Each change makes a whole new note with the next
 *             number, so it is atomic. Wherever a note is expected, NULL means that there is none.
 * Callers     tools/pintle/up, and this folder.
 * Thread      the arena's owner. The functions are pure.
 * Source      tools/pintle/up/README.md
 */
#ifndef TOOLS_PINTLE_STATE_SHARED_H
#define TOOLS_PINTLE_STATE_SHARED_H

#include "tools/pintle/flags.h"
#include "tools/pintle/state/record.h"
#include "tools/pintle/state/shared_flags.def"

/* The one setting that is no flag of the server: names for every member's certificate. */
#define SHARED_NAMES "shared-tls-san"

/* NULL: the list has no such setting. */
const char *setting_in(const char *const *list, const char *name);
const char *const *setting_with(struct arena *a, const char *const *list, const char *name,
                                const char *value);
/* The form in which a flag's or an override's value is saved. `value` may be NULL. */
const char *shared_saved_form(const struct flag *f, const char *value);
const char *shared_flag_text(struct arena *a, const struct flag *f, const struct flag_value *v);

const char *const *shared_settings_of(struct arena *a, const char *note);
const char *const *shared_names_of(struct arena *a, const char *note);
/* The note with the highest number. Of several, every member takes the same one. */
const char *shared_newest(const char *const *notes);
/* The note that holds on a host whose record has `own`. A change that the cluster has not seen
 * yields to one that the cluster has made meanwhile. */
const char *shared_choose(const char *const *own, const char *const *clusters);
/* The note that follows `note` and has `settings`, or `note` itself if those change nothing. */
const char *shared_after(struct arena *a, const char *note, const char *const *settings);
/* The shared flags, with their dashes, that both lists have with different values. */
const char *const *shared_differences(struct arena *a, const char *const *x, const char *const *y);
/* Compares `own` with `offers`, the notes of the kind NOTE_SETTINGS_OF. Returns false while a member
 * that has run lacks one. */
bool shared_compare(struct arena *a, const char *const *own, const char *const *offers,
                    const struct known_member *members, const char *const **differences);
/* Whether a command must refuse `quota_bytes` for a store of `size_bytes`. A quota that is not below
 * `usual_bytes` passes, because a member of a full cluster must be able to start. */
bool shared_quota_is_refused(int64_t quota_bytes, int64_t usual_bytes, int64_t size_bytes);

#endif
