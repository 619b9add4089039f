/* regex.h - regular expressions in the syntax of Go.
 *
 * What        Searches in time linear in the text, with Go's results and error messages.
 *             See docs/internals/libraries.md, "Regular expressions".
 * Callers     schemas of custom resources, CEL, CORS, the DNS plugins, image names.
 * Thread      any; a compiled pattern is read only.
 */
#ifndef API_KUBE_OBJECT_REGEX_H
#define API_KUBE_OBJECT_REGEX_H

#include "api/kube/object/val.h"

/* A budget for kube_regex_find that lasts about a third of a second. */
#define REGEX_STEPS_MAX 20000000

struct kube_regex; /* opaque */

enum regex_result { REGEX_NO_MATCH, REGEX_MATCH, REGEX_TOO_COSTLY };

/* Returns NULL, or "error parsing regexp: ...". The compiled pattern lives in the arena. */
MUST_CHECK const char *kube_regex_compile(struct arena *a, struct slice pattern,
                                          const struct kube_regex **out);
/* Find the first match at or after the offset `from`. The steps taken are subtracted from *budget.
 * `match` may be NULL, which is faster. */
enum regex_result kube_regex_find(const struct kube_regex *regex, struct slice text, size_t from,
                                  int64_t *budget, struct slice *match);

/* As kube_regex_compile, for a pattern whose capture groups are wanted. A search with it takes more
 * memory. */
MUST_CHECK const char *kube_regex_compile_groups(struct arena *a, struct slice pattern,
                                                 const struct kube_regex **out);
/* The groups of the first match, as a map by number ("0", "1") and by name. An empty group may be
 * absent. NULL without a match within `budget` steps. */
struct val *kube_regex_groups(struct arena *a, const struct kube_regex *regex, const char *text,
                              int64_t budget);

#endif
