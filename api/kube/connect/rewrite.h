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

#define REWRITE_NAME_BYTES 12u   /* longer tag and attribute names are ignored */
#define REWRITE_LINK_BYTES 2048u /* of a link are looked at; the rest passes */

struct rewrite_rule {
    const char *prefix; /* percent-encoded, without a final slash */
    const char *host;   /* as in the server's own URLs: "10.1.2.3:8080" */
};

enum rewrite_state {
    REWRITE_TEXT,
    REWRITE_TAG_NAME,
    REWRITE_ATTRIBUTE,
    REWRITE_BEFORE_VALUE,
    REWRITE_VALUE,
    REWRITE_RAW, /* a comment, a script or the like */
};

/* Zero-initialise. At the end of the page, send `held` and free it. */
struct rewrite_html {
    struct bytes held; /* the beginning of a link */
    enum rewrite_state state;
    char tag[REWRITE_NAME_BYTES], attribute[REWRITE_NAME_BYTES];
    bool attribute_ended;
    bool in_link;
    char quote;                      /* of the value; NUL without quotes */
    const char *raw_end;             /* the text that ends REWRITE_RAW */
    char recent[REWRITE_NAME_BYTES]; /* the last bytes of REWRITE_RAW */
};

/* Both append to `out`. */
void rewrite_url(const struct rewrite_rule *rule, struct slice url, struct bytes *out);
void rewrite_html(struct rewrite_html *page, const struct rewrite_rule *rule, struct slice piece,
                  struct bytes *out);

#endif
