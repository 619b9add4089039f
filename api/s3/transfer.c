/* transfer.c - one attempt at a request, on libcurl's multi interface so that it can be canceled. */
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#include "api/s3/internal.h"
#include "api/tls/curl.h"
#include "base/clock.h"

#define POLL_MS 100
#define FAREWELL_MS 400u /* the limit of a farewell request; short, as it delays a member's stop */
#define SLOW_TIMEOUTS 30u
#define PROGRESS_BYTES_MIN 1024 /* a transfer that moves less within the timeout has stalled */

struct transfer {
    struct arena *arena;
    CURL *easy;
    const struct s3_request *request;
    size_t n_sent;
    struct bytes body;
    bool is_object;    /* the body goes to the download's sink */
    uint64_t n_repeat; /* bytes to skip, because the server resends what the sink has */
    enum err failure;  /* of a callback */
    struct err_ctx *ec;
    char detail[CURL_ERROR_SIZE];
};

static const char *header(const struct transfer *t, const char *name)
{
    struct curl_header *found = NULL;
    return curl_easy_header(t->easy, name, 0, CURLH_HEADER, -1, &found) == CURLHE_OK
               ? str_copy(t->arena, found->value)
               : "";
}

static long status_of(const struct transfer *t)
{
    long status = 0;
    (void)curl_easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &status);
    return status;
}

/* Called at the start of an object's body. Checks that the body continues what the sink has from
 * earlier attempts. A server that ignores the Range header answers 200 and sends the whole object
 * again. */
static enum err begin_object(struct transfer *t)
{
    struct s3_download *d = t->request->download;
    const char *etag = header(t, "etag");
    t->is_object = true;
    if (d->n_bytes > 0 && !str_eq(etag, d->etag)) {
        d->is_over = true;
        return err_set(t->ec, ERR_IO, "the object was replaced during the download");
    }
    if (header(t, "content-length")[0] == '\0' && header(t, "transfer-encoding")[0] == '\0') {
        return err_set(t->ec, ERR_IO, "the answer does not say where the object ends");
    }
    d->etag = etag;
    if (status_of(t) == 200) {
        t->n_repeat = d->n_bytes;
    } else if (!str_starts(header(t, "content-range"),
                           str_printf(t->arena, "bytes %" PRIu64 "-", d->n_bytes))) {
        return err_set(t->ec, ERR_IO, "the answer holds another range of the object");
    }
    return OK;
}

static enum err receive(struct transfer *t, struct slice data)
{
    struct s3_download *d = t->request->download;
    if (d == NULL || (status_of(t) != 200 && status_of(t) != 206)) {
        bytes_add(&t->body, data.data, data.len);
        return t->body.len <= S3_ANSWER_BYTES_MAX
                   ? OK
                   : err_set(t->ec, ERR_IO, "the answer is larger than %zu MiB",
                             S3_ANSWER_BYTES_MAX >> 20);
    }
    enum err e = t->is_object ? OK : begin_object(t);
    if (e != OK) {
        return e;
    }
    size_t n_known = t->n_repeat < data.len ? (size_t)t->n_repeat : data.len;
    t->n_repeat -= n_known;
    e = byte_sink_write(d->sink, slice_of(data.data + n_known, data.len - n_known), t->ec);
    d->n_bytes += data.len - n_known;
    d->is_over = e != OK;
    return e;
}

static size_t on_receive(char *data, size_t size, size_t n, void *arg)
{
    struct transfer *t = arg;
    if (t->failure == OK) {
        t->failure = receive(t, slice_of(data, size * n));
    }
    return t->failure == OK ? size * n : CURL_WRITEFUNC_ERROR;
}

enum err s3_body_read(const struct s3_request *request, size_t offset, void *out, size_t len,
                      struct err_ctx *ec)
{
    if (request->body_file == NULL) {
        memcpy(out, request->body.data + offset, len);
    } else if (pread(fileno(request->body_file), out, len, (off_t)offset) != (ssize_t)len) {
        return err_set(ec, ERR_IO, "cannot read the temporary file of a part");
    }
    return OK;
}

static size_t on_send(char *room, size_t size, size_t n, void *arg)
{
    struct transfer *t = arg;
    size_t left = t->request->body.len - t->n_sent;
    size_t len = left < size * n ? left : size * n;
    if (len > 0 && (t->failure = s3_body_read(t->request, t->n_sent, room, len, t->ec)) != OK) {
        return CURL_READFUNC_ABORT;
    }
    t->n_sent += len;
    return len;
}

/* libcurl sends the body again when a reused connection turns out to be closed. */
static int on_rewind(void *arg, curl_off_t offset, int origin)
{
    ((struct transfer *)arg)->n_sent = 0;
    return offset == 0 && origin == SEEK_SET ? CURL_SEEKFUNC_OK : CURL_SEEKFUNC_FAIL;
}

static int on_socket(void *arg, curl_socket_t fd, curlsocktype purpose)
{
    (void)arg;
    (void)purpose;
    return fcntl(fd, F_SETFD, FD_CLOEXEC) == 0 ? CURL_SOCKOPT_OK : CURL_SOCKOPT_ERROR;
}

static CURLcode on_context(CURL *easy, void *context, void *arg)
{
    (void)arg;
    return tls_curl_prepare(easy, context, &(struct tls_curl_rules){0});
}

static void configure(struct transfer *t, const struct s3_attempt *attempt,
                      struct curl_slist *headers)
{
    CURL *easy = t->easy;
    const char *method = t->request->method;
    (void)curl_easy_setopt(easy, CURLOPT_URL, attempt->url);
    (void)curl_easy_setopt(easy, CURLOPT_PATH_AS_IS, 1L);
    (void)curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    (void)curl_easy_setopt(easy, CURLOPT_HTTPHEADER, headers);
    (void)curl_easy_setopt(easy, CURLOPT_USERAGENT, "pintle/" PINTLE_VERSION);
    (void)curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    /* Do not wait for a pending DNS lookup when the request is abandoned. */
    (void)curl_easy_setopt(easy, CURLOPT_QUICK_EXIT, 1L);
    (void)curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, t->detail);
    (void)curl_easy_setopt(easy, CURLOPT_SOCKOPTFUNCTION, on_socket);
    (void)curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_receive);
    (void)curl_easy_setopt(easy, CURLOPT_WRITEDATA, t);
    (void)curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, method);
    (void)curl_easy_setopt(easy, CURLOPT_NOBODY, (long)str_eq(method, "HEAD"));
    if (str_in(method, STRINGS("PUT", "POST"))) {
        (void)curl_easy_setopt(easy, CURLOPT_UPLOAD, 1L);
        (void)curl_easy_setopt(easy, CURLOPT_INFILESIZE_LARGE, (curl_off_t)t->request->body.len);
        (void)curl_easy_setopt(easy, CURLOPT_READFUNCTION, on_send);
        (void)curl_easy_setopt(easy, CURLOPT_READDATA, t);
        (void)curl_easy_setopt(easy, CURLOPT_SEEKFUNCTION, on_rewind);
        (void)curl_easy_setopt(easy, CURLOPT_SEEKDATA, t);
    }
    /* The result is ignored: if libcurl uses another TLS library than OpenSSL, it verifies the
     * server itself, against the same CAs. */
    (void)tls_curl_apply(easy, &(struct tls_curl_options){.on_context = on_context});
    if (attempt->ca_file[0] != '\0') {
        (void)curl_easy_setopt(easy, CURLOPT_CAINFO, attempt->ca_file);
        (void)curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
    }
}

static struct curl_slist *header_lines(struct arena *a, const struct s3_request *request,
                                       const struct s3_pairs *headers)
{
    /* "Expect: 100-continue" costs a round trip, which is worth it only for a large body. An empty
     * header turns it off. */
    struct curl_slist *lines =
        request->body.len < (1u << 20) ? curl_slist_append(NULL, "Expect:") : NULL;
    for (size_t i = 0; i < headers->n; i++) {
        lines = curl_slist_append(
            lines, str_printf(a, "%s: %s", headers->at[i].name, headers->at[i].value));
    }
    return lines;
}

static enum err failure_of(const struct transfer *t, CURLcode code)
{
    if (t->failure != OK || code == CURLE_OK) {
        return t->failure;
    }
    bool is_setting = code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE ||
                      code == CURLE_URL_MALFORMAT;
    /* libcurl's detailed message is left out if it mentions a proxy, because it may quote the
     * proxy's URL with its password. */
    bool has_detail = t->detail[0] != '\0' && strcasestr(t->detail, "proxy") == NULL;
    return err_set(t->ec, is_setting ? ERR_INVALID : ERR_IO, "%s",
                   has_detail ? t->detail : curl_easy_strerror(code));
}

static curl_off_t bytes_moved(const struct transfer *t)
{
    curl_off_t up = 0, down = 0;
    (void)curl_easy_getinfo(t->easy, CURLINFO_SIZE_UPLOAD_T, &up);
    (void)curl_easy_getinfo(t->easy, CURLINFO_SIZE_DOWNLOAD_T, &down);
    return up + down;
}

static enum err run(struct s3 *s3, struct transfer *t)
{
    bool is_farewell = t->request->is_farewell;
    uint64_t timeout_ms =
        is_farewell ? FAREWELL_MS : s3->url.timeout_ms * (t->request->is_slow ? SLOW_TIMEOUTS : 1);
    uint64_t moved_at_ms = clock_now_ms(clock_real());
    curl_off_t moved = 0;
    while (is_farewell || !atomic_load(&s3->is_canceled)) {
        int n = 0;
        CURLMcode code = curl_multi_perform(s3->multi, &n);
        if (code != CURLM_OK) {
            return err_set(t->ec, ERR_IO, "%s", curl_multi_strerror(code));
        }
        const CURLMsg *done = curl_multi_info_read(s3->multi, &n);
        if (done != NULL) {
            return failure_of(t, done->data.result);
        }
        uint64_t now_ms = clock_now_ms(clock_real());
        if (!is_farewell && bytes_moved(t) - moved >= PROGRESS_BYTES_MIN) {
            moved = bytes_moved(t);
            moved_at_ms = now_ms;
        }
        if (now_ms - moved_at_ms >= timeout_ms) {
            return err_set(t->ec, ERR_TIMEOUT, "the server stalled for %g s",
                           (double)timeout_ms / 1000);
        }
        /* The next curl_multi_perform reports any error. */
        (void)curl_multi_poll(s3->multi, NULL, 0, POLL_MS, NULL);
    }
    return err_set(t->ec, ERR_CANCELED, "canceled");
}

enum err s3_transfer(struct s3 *s3, struct arena *a, const struct s3_request *request,
                     const struct s3_attempt *attempt, struct s3_answer *answer, struct err_ctx *ec)
{
    struct transfer t = {.arena = a, .easy = curl_easy_init(), .request = request, .ec = ec};
    ASSERT(t.easy != NULL);
    struct curl_slist *headers = header_lines(a, request, &attempt->headers);
    configure(&t, attempt, headers);
    ASSERT(curl_multi_add_handle(s3->multi, t.easy) == CURLM_OK);
    enum err e = run(s3, &t);
    answer->status = status_of(&t);
    if (e == OK && request->download != NULL && answer->status / 100 == 2 && !t.is_object) {
        e = begin_object(&t); /* the body was empty, so `receive` has not made this check */
    }
    answer->etag = header(&t, "etag");
    answer->region = header(&t, "x-amz-bucket-region");
    answer->writer = header(&t, S3_WRITER_HEADER);
    time_t date_s = curl_getdate(header(&t, "date"), NULL);
    answer->date_s = date_s > 0 ? date_s : 0;
    answer->xml = e == OK ? s3_xml_parse(a, bytes_slice(&t.body)) : NULL;
    (void)curl_multi_remove_handle(s3->multi, t.easy);
    curl_easy_cleanup(t.easy);
    curl_slist_free_all(headers);
    bytes_deinit(&t.body);
    return e;
}

void s3_pause(struct s3 *s3, uint64_t duration_ms)
{
    uint64_t now_ms = clock_now_ms(clock_real());
    uint64_t end_ms = now_ms + duration_ms;
    while (now_ms < end_ms && !atomic_load(&s3->is_canceled)) {
        (void)curl_multi_poll(s3->multi, NULL, 0, (int)(end_ms - now_ms), NULL);
        now_ms = clock_now_ms(clock_real());
    }
}
