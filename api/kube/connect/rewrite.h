/* rewrite.h - make a proxied server's links lead through the proxy.
 *
 * What        Puts the proxy's path in front of absolute links, in a Location header or in a page
 *             that arrives in pieces. All other bytes stay as they are.
 * Callers     forward.c.
 * Thread      its owner's.
 */
#ifndef API_KUBE_CONNECT_REWRITE_H
#define API_KUBE_CONNECT_REWRITE_H

#include "base/slice.h"

#define REWRITE_NAME_BYTES 12u /* longer tag and attribute names are ignored */
/* Only so many bytes at the start of a link are examined. The rest passes unchanged. */
#define REWRITE_LINK_BYTES 2048u

struct rewrite_rule {
    const char *prefix; /* the proxy's path, percent-encoded, without a final slash */
    const char *host;   /* the proxied server, as its own URLs name it: "10.1.2.3:8080" */
};

enum rewrite_state {
    REWRITE_TEXT,
    REWRITE_TAG_NAME,
    REWRITE_ATTRIBUTE,
    REWRITE_BEFORE_VALUE,
    REWRITE_VALUE,
    REWRITE_RAW, /* inside an HTML comment, a script or the like */
};

/* The state of rewriting one page. Zero-initialise it. At the end of the page, the caller sends
 * `held` and frees it. */
struct rewrite_html {
    struct bytes held; /* the start of a link, held back until the rest of it arrives */
    enum rewrite_state state;
    char tag[REWRITE_NAME_BYTES], attribute[REWRITE_NAME_BYTES];
    bool attribute_ended;
    bool in_link;
    char quote;                      /* the quote around the attribute's value, or NUL */
    const char *raw_end;             /* the text that ends REWRITE_RAW */
    char recent[REWRITE_NAME_BYTES]; /* the last bytes seen, to recognize `raw_end` */
};

/* Both append to `out`. */
void rewrite_url(const struct rewrite_rule *rule, struct slice url, struct bytes *out);
void rewrite_html(struct rewrite_html *page, const struct rewrite_rule *rule, struct slice piece,
                  struct bytes *out);

#endif
