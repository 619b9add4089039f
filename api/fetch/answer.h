/* answer.h - reading one HTTP/1.x answer. Internal to api/fetch.
 *
 * What        Bytes in; status, fields and body out. Interim answers are skipped. After status 101
 *             all further bytes count as the body.
 * Callers     remote.c.
 * Thread      its owner's.
 */
#ifndef API_FETCH_ANSWER_H
#define API_FETCH_ANSWER_H

#include <http_parser.h>

#include "base/err.h"
#include "base/slice.h"

/* Zero-initialise. */
struct fetch_answer {
    bool to_head; /* the request's method was HEAD */
    int status;   /* 0 until the head is complete */
    struct bytes fields;
    struct bytes body; /* the owner may take it at any time */
    bool begun;        /* a byte has come */
    bool complete;
    bool reusable; /* the connection may carry another request */

    http_parser parser; /* private, as is the rest */
    bool in_value;
    unsigned n_interim;
};

/* Take the next bytes; an empty slice is the end of the stream. Errors: ERR_IO, ERR_LIMIT. */
MUST_CHECK enum err fetch_answer_feed(struct fetch_answer *answer, struct slice in,
                                      struct err_ctx *ec);
void fetch_answer_deinit(struct fetch_answer *answer);

#endif
