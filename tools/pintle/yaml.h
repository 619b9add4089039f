/* yaml.h - the one YAML document of a configuration file.
 *
 * What        base/yaml_tree.h with the store's limits and etcd's messages. JSON is read as well.
 * Callers     tools/pintle/config_file.c, config_log.c.   Thread  any.
 * Invariants  A tree has at most DOC_NODES_MAX nodes, DOC_DEPTH_MAX deep, however its aliases multiply.
 */
#ifndef TOOLS_PINTLE_YAML_H
#define TOOLS_PINTLE_YAML_H

#include "base/yaml_tree.h"

#define DOC_BYTES_MAX (1024u * 1024u) /* of a document; over: ERR_LIMIT */
#define DOC_NODES_MAX 4000u
#define DOC_DEPTH_MAX 64u
#define DOC_ALIAS_BYTES_MAX (16u * DOC_BYTES_MAX)

/* The tree lives in `a`. ERR_INVALID with go-yaml's text, ERR_LIMIT. */
MUST_CHECK enum err doc_parse(struct arena *a, struct slice text, struct doc_node *out, struct err_ctx *ec);
/* The error of doc_parse for a text above DOC_BYTES_MAX, for a caller that has not read all of it. */
MUST_CHECK enum err doc_refuse_size(struct err_ctx *ec);
/* Whether anything but empty documents follows the first one, which is all that doc_parse reads. */
bool doc_has_more(struct slice text);

#endif
