/* internal.h - the client's state, and one request with its retries.
 *
 * What        transfer.c moves one attempt's bytes. request.c signs it, judges the answer and
 *             decides whether to try again. s3.c and upload.c make S3's operations of requests.
 * Callers     api/s3.
 * Thread      the client's.
 */
#ifndef API_S3_INTERNAL_H
#define API_S3_INTERNAL_H

#include <curl/curl.h>
#include <stdatomic.h>

#include "api/s3/s3.h"
#include "api/s3/sign.h"
#include "api/s3/xml.h"

#define S3_ANSWER_BYTES_MAX ((size_t)8 << 20) /* other than an object; over: ERR_IO */
#define S3_WRITER_HEADER "x-amz-meta-writer"  /* random for each upload */

struct s3 {
    struct arena *arena; /* owned; holds the texts */
    struct s3_url url;
    const char *location;
    CURLM *multi; /* owned; keeps the connection */
    uint64_t patience_ms;
    /* Learned from answers. */
    bool has_answered; /* with a success, or an error of S3 */
    char region[64];   /* "": as configured */
    int64_t skew_s;    /* the server's clock minus ours */
    bool lacks_conditions;
    /* Any thread. */
    atomic_bool is_canceled;
};

/* A download. It outlasts the attempts, so that the next one can resume. */
struct s3_download {
    struct byte_sink sink;
    uint64_t n_bytes; /* that the sink has taken */
    const char *etag; /* of those bytes */
    bool is_over;     /* the sink failed, or the object changed: no attempt can help */
};

struct s3_request {
    const char *method;
    const char *name; /* NULL: the bucket itself */
    struct s3_pairs query, headers;
    struct slice body;
    struct s3_download *download; /* NULL: the answer is parsed */
    const char *root;             /* the element that a success must have; may be NULL */
    const char *field;    /* a success must have a text in this child of its root; may be NULL */
    uint64_t patience_ms; /* applies if it is more than the client's */
    bool needs_etag;      /* a success must have that header */
    bool is_exclusive;    /* it must not overwrite an object */
    bool is_slow;         /* the server may work on it for minutes */
    bool is_farewell;     /* one short attempt, even after s3_cancel */
};

/* Of the last attempt. Texts are never NULL. */
struct s3_answer {
    long status; /* 0: none came */
    const char *etag, *region, *writer;
    int64_t date_s;           /* 0: not given */
    const struct s3_xml *xml; /* may be NULL */
};

struct s3_attempt {
    const char *url, *ca_file;
    struct s3_pairs headers;
};

/* OK if a whole answer came, whatever its status. */
MUST_CHECK enum err s3_transfer(struct s3 *s3, struct arena *a, const struct s3_request *request,
                                const struct s3_attempt *attempt, struct s3_answer *answer,
                                struct err_ctx *ec);
/* Wait, unless the client is canceled. */
void s3_pause(struct s3 *s3, uint64_t duration_ms);

/* The error that an answer stands for, as in s3.h. */
enum err s3_judge(const struct s3_request *request, const struct s3_answer *answer);
/* *answer is set after an error too, and lives in `a`. Errors name the object. */
MUST_CHECK enum err s3_send(struct s3 *s3, struct arena *a, const struct s3_request *request,
                            struct s3_answer *answer, struct err_ctx *ec);

/* The size of the part that follows `n_sent` others. */
size_t s3_part_bytes(unsigned n_sent);

/* The key in an element's `field`, relative to the URL's prefix. NULL: it lies elsewhere. */
const char *s3_listed_name(const struct s3 *s3, struct arena *a, const struct s3_xml *page,
                           const struct s3_xml *element, const char *field);
/* A listing's time as Unix time; 0 if it is malformed. */
int64_t s3_listed_time_s(const char *text);

#endif
