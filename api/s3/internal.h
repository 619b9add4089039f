/* internal.h - the client's state, and one request with its retries.
 *
 * What        transfer.c moves the bytes of one attempt. request.c signs a request, interprets the
 *             answer and decides whether to try again. s3.c and upload.c build S3's operations from
 *             requests.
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

#define S3_ANSWER_BYTES_MAX ((size_t)8 << 20) /* of an answer that is not an object; over: ERR_IO */
#define S3_UPLOAD_PATIENCE_MS 300000u /* the longest that a request of an upload is retried */
#define S3_WRITER_HEADER "x-amz-meta-writer" /* holds a random id of the upload; see upload.c */

struct s3 {
    struct arena *arena; /* owned; holds the texts */
    struct s3_url url;
    const char *location;
    CURLM *multi; /* owned; keeps the connection */
    uint64_t patience_ms;
    /* The next group of fields is learned from the server's answers. */
    bool has_answered; /* it has answered as S3 does, with a success or an error */
    bool has_accepted; /* a request has succeeded */
    bool has_served;   /* it has sent bytes of an object */
    char region[64];   /* the bucket's real region; "": the configured one */
    int64_t skew_s;    /* the server's clock minus ours */
    bool lacks_conditions;
    /* Any thread. */
    atomic_bool is_canceled;
};

/* The state of a download. It is kept across attempts, so that the next one can resume. */
struct s3_download {
    struct byte_sink sink;
    uint64_t n_bytes; /* that the sink has taken */
    const char *etag; /* the ETag of the object that those bytes came from */
    bool is_over;     /* the sink failed, or the object changed: no attempt can help */
};

struct s3_request {
    const char *method;
    const char *name; /* NULL: the bucket itself */
    struct s3_pairs query, headers;
    struct slice body;
    FILE *body_file; /* if not NULL, the body is the first `body.len` bytes of this file */
    struct s3_download *download; /* NULL: the answer's body is parsed as XML */
    /* The root element that a successful answer must have; may be NULL. */
    const char *root;
    const char *field;     /* a child of the root that must have a text; may be NULL */
    uint64_t patience_ms;  /* as s3_set_patience; the larger of the two applies */
    bool continues_upload; /* it belongs to a multipart upload that the server has accepted */
    bool needs_etag;       /* a successful answer must have an ETag header */
    bool is_exclusive;     /* it must not overwrite an object */
    bool is_slow;          /* the server may work on it for minutes */
    bool is_farewell;      /* a clean-up: one short attempt, made even after s3_cancel */
};

/* The answer to the last attempt. Its texts are never NULL. */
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

/* Copy `len` bytes of the request's body, from `offset` on. */
MUST_CHECK enum err s3_body_read(const struct s3_request *request, size_t offset, void *out,
                                 size_t len, struct err_ctx *ec);
/* Make one attempt. OK if a whole answer came, whatever its HTTP status. */
MUST_CHECK enum err s3_transfer(struct s3 *s3, struct arena *a, const struct s3_request *request,
                                const struct s3_attempt *attempt, struct s3_answer *answer,
                                struct err_ctx *ec);
/* Wait, unless the client is canceled. */
void s3_pause(struct s3 *s3, uint64_t duration_ms);

/* Map an answer to OK, or to one of the errors that s3.h lists. */
enum err s3_judge(const struct s3_request *request, const struct s3_answer *answer);
/* Send a request, with retries. *answer is set after an error too, and lives in `a`. Errors name
 * the object. */
MUST_CHECK enum err s3_send(struct s3 *s3, struct arena *a, const struct s3_request *request,
                            struct s3_answer *answer, struct err_ctx *ec);

/* The size of all parts but the last, for an object of `object_bytes`. */
size_t s3_part_bytes(uint64_t object_bytes);

/* The object key in the child `field` of a listing's element, without the URL's prefix. NULL: the
 * key is malformed, or not under that prefix. */
const char *s3_listed_name(const struct s3 *s3, struct arena *a, const struct s3_xml *page,
                           const struct s3_xml *element, const char *field);
/* A listing's time as Unix time; 0 if it is malformed. */
int64_t s3_listed_time_s(const char *text);

#endif
