/* request.c - signs a request, interprets its answer, and retries where that can help.
 *
 * A refusal may reveal the bucket's region, the server's time, or that the server lacks conditional
 * writes. The next attempt then follows at once, with that correction. After a transient error, it
 * follows after a growing pause. The address in a redirect is never followed, so data goes only to
 * the configured endpoint.
 */
#include <inttypes.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/s3/internal.h"
#include "base/clock.h"

#define PAUSE_FIRST_MS 200u /* tripled each time, less a random jitter */
#define PAUSE_MS_MAX 5000u
#define SKEW_S_MAX 60 /* a larger clock skew is corrected; servers allow 5 to 15 minutes */
#define MESSAGE_BYTES_MAX 200u
#define DIGEST_STEP_BYTES 32768u

static const char *error_code(const struct s3_answer *answer)
{
    return s3_xml_text(answer->xml, "Code");
}

static bool has_root(const struct s3_answer *answer, const char *name)
{
    return answer->xml != NULL && str_eq(answer->xml->name, name);
}

/* Whether the answer says that the bucket is full. Amazon's buckets have no limit, so S3 has no
 * standard error for that, and each provider has its own. Garage and Backblaze B2 answer
 * AccessDenied, and only their message tells that from a missing permission. */
static bool says_full(const struct s3_answer *answer)
{
    const char *message = s3_xml_text(answer->xml, "Message");
    return answer->status == 507 ||
           str_in(error_code(answer),
                  STRINGS("QuotaExceeded", "StorageQuotaExceeded", "StorageLimitExceeded",
                          "XMinioStorageFull", "XMinioAdminBucketQuotaExceeded")) ||
           strstr(message, "quota is reached") != NULL ||
           strstr(message, "storage cap exceeded") != NULL;
}

enum err s3_judge(const struct s3_request *request, const struct s3_answer *answer)
{
    const char *code = error_code(answer);
    long status = answer->status;
    if (status / 100 == 2 && !has_root(answer, "Error")) {
        bool is_whole =
            (request->root == NULL || has_root(answer, request->root)) &&
            (request->field == NULL || s3_xml_text(answer->xml, request->field)[0] != '\0') &&
            (!request->needs_etag || answer->etag[0] != '\0') &&
            (request->download == NULL || status == 200 || status == 206);
        return is_whole ? OK : ERR_IO;
    }
    if (says_full(answer) && str_in(request->method, STRINGS("PUT", "POST"))) {
        return ERR_NO_DISK;
    }
    if (request->is_exclusive && (status == 412 || str_eq(code, "PreconditionFailed"))) {
        return ERR_EXISTS;
    }
    /* After ConditionalRequestConflict, Amazon lets a PUT be repeated. But if it is the answer to
     * the POST that completes a multipart upload, that upload has to start over. */
    bool is_upload_lost =
        str_eq(code, "ConditionalRequestConflict") && str_eq(request->method, "POST");
    if (is_upload_lost || str_in(code, STRINGS("NoSuchKey", "NoSuchUpload"))) {
        return ERR_NOT_FOUND;
    }
    if (status == 401 || status == 403 ||
        str_in(code,
               STRINGS("AccessDenied", "ExpiredToken", "InvalidToken", "TokenRefreshRequired"))) {
        return ERR_PERM;
    }
    if (status / 100 == 2 || (status >= 500 && status != 501) || status == 408 || status == 429 ||
        str_in(code, STRINGS("RequestTimeout", "SlowDown", "BadDigest", "IncompleteBody",
                             "XAmzContentSHA256Mismatch", "OperationAborted",
                             "ConditionalRequestConflict", "TemporaryRedirect"))) {
        return ERR_IO;
    }
    return ERR_INVALID;
}

/* A text from the server, shortened and made printable for an error message. It is "" if the text
 * contains a credential. */
static const char *quotable(struct arena *a, const struct s3_settings *settings, const char *text)
{
    STRINGS_EACH (secret, STRINGS(settings->key_id, settings->secret, settings->token)) {
        if (**secret != '\0' && strstr(text, *secret) != NULL) {
            return "";
        }
    }
    char *copy = str_of_slice(a, slice_of(text, strnlen(text, MESSAGE_BYTES_MAX)));
    for (char *c = copy; *c != '\0'; c++) {
        *c = (char)(*c >= ' ' && *c <= '~' ? *c : '?');
    }
    return copy;
}

static enum err explain(struct arena *a, const struct s3_settings *settings,
                        const struct s3_answer *answer, enum err e, struct err_ctx *ec)
{
    if (!has_root(answer, "Error")) {
        return err_set(ec, e, "HTTP status %ld without an answer of S3", answer->status);
    }
    const char *message = quotable(a, settings, s3_xml_text(answer->xml, "Message"));
    return err_set(ec, e, "%s (HTTP status %ld)%s%s", quotable(a, settings, error_code(answer)),
                   answer->status, message[0] != '\0' ? ": " : "", message);
}

static int64_t wall_s(void)
{
    return (int64_t)(clock_wall_ns(clock_real()) / 1000000000u);
}

/* Learns the region, the clock skew or the lack of conditional writes from a refusal. Returns
 * whether the next attempt will therefore differ. */
static bool learn(struct s3 *s3, const struct s3_request *request,
                  const struct s3_settings *settings, const struct s3_answer *answer)
{
    const char *region =
        answer->region[0] != '\0' ? answer->region : s3_xml_text(answer->xml, "Region");
    if (s3_is_region(region) && !str_eq(region, settings->region)) {
        (void)snprintf(s3->region, sizeof s3->region, "%s", region);
        return true;
    }
    if (answer->date_s != 0 && imaxabs(answer->date_s - wall_s() - s3->skew_s) > SKEW_S_MAX) {
        s3->skew_s = answer->date_s - wall_s();
        return true;
    }
    if (request->is_exclusive && !s3->lacks_conditions &&
        (answer->status == 501 || str_eq(error_code(answer), "NotImplemented"))) {
        s3->lacks_conditions = true;
        return true;
    }
    return false;
}

/* Gives the message the SHA-256 of the body, and for a PUT also Content-MD5, unless OpenSSL is set
 * up without MD5. Servers that ignore the first check the second, and Object Lock demands it. */
static enum err add_digests(struct arena *a, const struct s3_request *request,
                            struct s3_message *message, struct err_ctx *ec)
{
    EVP_MD_CTX *sha = EVP_MD_CTX_new(), *md5 = EVP_MD_CTX_new();
    ASSERT(EVP_DigestInit(sha, EVP_sha256()) == 1);
    bool has_md5 = str_eq(request->method, "PUT") && EVP_DigestInit(md5, EVP_md5()) == 1;
    ERR_clear_error();
    uint8_t step[DIGEST_STEP_BYTES];
    enum err e = OK;
    for (size_t at = 0; e == OK && at < request->body.len; at += sizeof step) {
        size_t len = MIN(sizeof step, request->body.len - at);
        e = s3_body_read(request, at, step, len, ec);
        ASSERT(EVP_DigestUpdate(sha, step, len) == 1);
        ASSERT(!has_md5 || EVP_DigestUpdate(md5, step, len) == 1);
    }
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned len = 0;
    ASSERT(EVP_DigestFinal(sha, digest, &len) == 1);
    message->body_hash = str_hex(a, slice_of(digest, len));
    if (has_md5 && EVP_DigestFinal(md5, digest, &len) == 1) {
        s3_pairs_add(&message->headers, "content-md5",
                     str_base64(a, slice_of(digest, len), BASE64_PADDED));
    }
    EVP_MD_CTX_free(sha);
    EVP_MD_CTX_free(md5);
    return e;
}

static enum err prepare(struct s3 *s3, struct arena *a, const struct s3_request *request,
                        struct s3_settings *settings, struct s3_attempt *out, struct err_ctx *ec)
{
    struct s3_address address;
    enum err e = s3_settings_load(a, &s3->url, settings, ec);
    if (e == OK && s3->region[0] != '\0') {
        settings->region = str_copy(a, s3->region);
    }
    if (e != OK || (e = s3_address_of(a, s3->url.bucket, settings, &address, ec)) != OK) {
        return e;
    }
    struct s3_message message = {.method = request->method,
                                 .path = address.path[0] != '\0' ? address.path : "/",
                                 .query = s3_query(a, request->query),
                                 .headers = request->headers};
    if ((e = add_digests(a, request, &message, ec)) != OK) {
        return e;
    }
    if (request->name != NULL) {
        message.path = str_printf(a, "%s/%s%s", address.path, s3_escape(a, s3->url.prefix, "/"),
                                  s3_escape(a, request->name, "/"));
    }
    s3_pairs_add(&message.headers, "host", address.host);
    if (request->is_exclusive && !s3->lacks_conditions) {
        s3_pairs_add(&message.headers, "if-none-match", "*");
    }
    if (request->download != NULL && request->download->n_bytes > 0) {
        s3_pairs_add(&message.headers, "range",
                     str_printf(a, "bytes=%" PRIu64 "-", request->download->n_bytes));
    }
    s3_sign(a, settings, wall_s() + s3->skew_s, &message);
    *out = (struct s3_attempt){.url = str_printf(a, "%s://%s%s%s%s", address.scheme, address.host,
                                                 message.path, message.query[0] != '\0' ? "?" : "",
                                                 message.query),
                               .ca_file = settings->ca_file,
                               .headers = message.headers};
    return OK;
}

static enum err try_once(struct s3 *s3, struct arena *a, const struct s3_request *request,
                         struct s3_answer *answer, bool *has_learned, struct err_ctx *ec)
{
    struct s3_settings settings;
    struct s3_attempt attempt;
    enum err e = prepare(s3, a, request, &settings, &attempt, ec);
    if (e != OK || (e = s3_transfer(s3, a, request, &attempt, answer, ec)) != OK) {
        return e;
    }
    e = s3_judge(request, answer);
    s3->has_answered |= e == OK || has_root(answer, "Error");
    s3->has_accepted |= e == OK;
    *has_learned = (e == ERR_PERM || e == ERR_INVALID || answer->status / 100 == 3) &&
                   learn(s3, request, &settings, answer);
    return e == OK ? OK : explain(a, &settings, answer, e, ec);
}

/* Whether to wait for credentials that are missing or refused. Temporary keys can expire before
 * their successors work, and giving up would lose what has been transferred. AccessDenied may
 * instead mean that good keys lack the permission to read, or to list some folder. So outside an
 * upload it is waited out only for a download, after the server has sent bytes of an object. */
static bool awaits_credentials(const struct s3 *s3, const struct s3_request *request,
                               const struct s3_answer *answer, uint64_t since_ms)
{
    uint64_t waited_ms = clock_now_ms(clock_real()) - since_ms;
    if (request->continues_upload) {
        return waited_ms < S3_UPLOAD_PATIENCE_MS;
    }
    bool has_worked = str_eq(error_code(answer), "AccessDenied")
                          ? request->download != NULL && s3->has_served
                          : s3->has_accepted;
    return has_worked && waited_ms < s3->patience_ms;
}

static bool has_patience(const struct s3 *s3, const struct s3_request *request, uint64_t since_ms)
{
    uint64_t waited_ms = clock_now_ms(clock_real()) - since_ms;
    return s3->has_answered && (waited_ms < s3->patience_ms || waited_ms < request->patience_ms);
}

enum err s3_send(struct s3 *s3, struct arena *a, const struct s3_request *request,
                 struct s3_answer *answer, struct err_ctx *ec)
{
    *answer = (struct s3_answer){.etag = "", .region = "", .writer = ""};
    const struct s3_download *download = request->download;
    uint64_t pause_ms = PAUSE_FIRST_MS;
    uint64_t failing_since_ms = 0;
    unsigned n_failed = 0, n_learned = 0;
    enum err e = OK;
    for (;;) {
        uint64_t n_before = download != NULL ? download->n_bytes : 0;
        bool has_learned = false;
        e = try_once(s3, a, request, answer, &has_learned, ec);
        s3->has_served |= download != NULL && download->n_bytes > 0;
        if (request->is_farewell || (download != NULL && download->is_over)) {
            break;
        }
        if (has_learned && ++n_learned < S3_ATTEMPTS) {
            continue;
        }
        /* An attempt that has downloaded new bytes resets the count of failures, so a download goes
         * on for as long as it advances. */
        if (n_failed == 0 || (download != NULL && download->n_bytes > n_before)) {
            n_failed = 0;
            pause_ms = PAUSE_FIRST_MS;
            failing_since_ms = clock_now_ms(clock_real());
        }
        n_failed++;
        bool retries = e == ERR_PERM
                           ? awaits_credentials(s3, request, answer, failing_since_ms)
                           : s3_is_transient(e) && (n_failed < S3_ATTEMPTS ||
                                                    has_patience(s3, request, failing_since_ms));
        if (!retries) {
            break;
        }
        s3_pause(s3, pause_ms - clock_now_ns(clock_real()) / 1000 % (pause_ms / 2));
        if (atomic_load(&s3->is_canceled)) { /* an attempt without credentials would not notice */
            e = err_set(ec, ERR_CANCELED, "canceled");
            break;
        }
        pause_ms = 3 * pause_ms < PAUSE_MS_MAX ? 3 * pause_ms : PAUSE_MS_MAX;
    }
    return err_wrap(ec, e, "%s %s/%s", request->method, s3->location, str_or(request->name, ""));
}
