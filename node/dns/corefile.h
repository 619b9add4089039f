/* corefile.h - the syntax of a Corefile.
 *
 * What        Lines of words with blocks in braces, quotes, comments, {$VARIABLES}, snippets and
 *             imports, as a tree of directives.
 * Callers     config.c; plugins read the tree.
 * Thread      the arena's owner.
 */
#ifndef NODE_DNS_COREFILE_H
#define NODE_DNS_COREFILE_H

#include "node/dns/host.h"

/* Blocks and imports that are nested deeper than this are an error. */
#define COREFILE_DEPTH_MAX 16u
/* A Corefile with more words than this, including its imports, is an error. */
#define COREFILE_WORDS_MAX 200000u

struct directive {
    const char *file;
    unsigned line;
    const char **words; /* the name and the arguments; ends with NULL */
    size_t n_args;
    bool has_block;
    struct directive *block, *next;
};

#define DIRECTIVE_EACH(child, parent)                                                              \
    for (const struct directive *child = (parent)->block; (child) != NULL; (child) = (child)->next)

/* Returns a root whose block holds the server blocks, or NULL. Imports are relative to `path`. */
const struct directive *corefile_parse(struct arena *a, struct dns_host *host, const char *path,
                                       const char *text, struct err_ctx *ec);
/* Equal for files that differ only in comments and layout. */
uint64_t corefile_hash(const struct directive *root);

#endif
