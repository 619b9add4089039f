/* toml.h - a minimal TOML reader and writer, for containerd's configuration.
 *
 * What        It understands only keys and tables. A table becomes a map, and an array of tables a
 *             list of maps. Any other value is kept as a string with its source text, so it is
 *             written back unchanged, and the program that reads the file validates it.
 * Callers     runtime_config.c, and cluster/runtime/act.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_RUNTIME_TOML_H
#define CLUSTER_RUNTIME_TOML_H

#include "api/kube/object/val.h"

#define TOML_BYTES_MAX (128u * 1024u) /* a longer text is refused */
#define TOML_DEPTH_MAX 24u            /* deeper tables are refused */

/* Add the values in `text` to the map `root`, in place of those with the same keys. Returns NULL,
 * or the error with its line; `root` may then have some of the values. */
MUST_CHECK const char *toml_merge(struct arena *a, struct val *root, struct slice text);
const char *toml_write(struct arena *a, const struct val *root);
/* The strings in a value, which may be an array, without their quotes. A NULL value gives an empty
 * list. */
const char *const *toml_strings(struct arena *a, const struct val *value);
/* The first of them, or "". */
const char *toml_string(struct arena *a, const struct val *value);

#endif
