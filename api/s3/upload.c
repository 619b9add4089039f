/* upload.c - new objects: in one request if they fit a part, else as a multipart upload.
 *
 * If the answer to a successful upload is lost, the repeated request is refused because the object
 * exists. Each object therefore carries a random id in its metadata, by which the writer recognises
 * its own upload.
 */
#include <errno.h>
#include <fcntl.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "api/s3/internal.h"
#include "base/mem.h"

#define PART_BYTES_MIN ((size_t)8 << 20) /* S3 takes 5 MiB to 5 GiB, and less in the last part */
#define PART_BYTES_IN_MEMORY_MAX ((size_t)32 << 20) /* a larger part waits in a file */
#define PARTS_MAX 1000u                             /* Scaleway's limit; Amazon's is 10,000 */
#define PATIENCE_PER_PART_MS 30000u
#define SSE_HEADER "x-amz-server-side-encryption"

struct s3_upload {
    struct s3 *s3;
    struct arena *arena; /* owned; holds the texts */
    const char *name, *writer;
    const char *id; /* NULL: no multipart upload is open */
    size_t part_bytes;
    size_t
        n_held; /* bytes of the next part; they are in `part_file` if that is open, else in `part` */
    struct bytes part;
    FILE *part_file;
    char *part_template;   /* for mkostemp; NULL: the parts are small enough for memory */
    struct bytes manifest; /* a <Part> for each one that was sent */
    unsigned n_parts;
};

static void destroy(struct s3_upload **upload)
{
    if ((*upload)->part_file != NULL) {
        (void)fclose((*upload)->part_file); /* the file is discarded, so errors do not matter */
    }
    bytes_deinit(&(*upload)->part);
    bytes_deinit(&(*upload)->manifest);
    arena_destroy(&(*upload)->arena);
    free(*upload);
    *upload = NULL;
}

static enum err drop_parts(struct s3 *s3, struct arena *a, const char *name, const char *id,
                           bool is_farewell, struct err_ctx *ec)
{
    struct s3_request request = {"DELETE", name, .is_farewell = is_farewell};
    s3_pairs_add(&request.query, "uploadId", id);
    enum err e = s3_send(s3, a, &request, &(struct s3_answer){0}, ec);
    return e == ERR_NOT_FOUND ? OK : e;
}

/* All parts have one size, because Cloudflare R2 refuses others. */
size_t s3_part_bytes(uint64_t object_bytes)
{
    return MAX(PART_BYTES_MIN, howmany(object_bytes, PARTS_MAX));
}

/* Adds bytes to the next part. Every failure of the file is ERR_IO, because ERR_NO_DISK would say
 * that the bucket is full. */
static enum err hold(struct s3_upload *u, struct slice data, struct err_ctx *ec)
{
    if (u->part_template != NULL && u->part_file == NULL) {
        int fd = mkostemp(u->part_template, O_CLOEXEC);
        if (fd < 0) {
            return err_set(ec, ERR_IO, "create %s: %s", u->part_template, strerror(errno));
        }
        (void)unlink(u->part_template); /* the upload works even if the name stays */
        u->part_file = fdopen(fd, "w+");
        ASSERT(u->part_file != NULL);
    }
    if (u->part_file == NULL) {
        bytes_add(&u->part, data.data, data.len);
    } else if (fwrite(data.data, 1, data.len, u->part_file) != data.len ||
               fflush(u->part_file) != 0) {
        return err_set(ec, ERR_IO, "write %s: %s", u->part_template, strerror(errno));
    }
    u->n_held += data.len;
    return OK;
}

/* The request that sends the bytes that are held. */
static struct s3_request put_of(const struct s3_upload *u)
{
    return (struct s3_request){"PUT", u->name, .body = {u->part.data, u->n_held},
                               .body_file = u->part_file, .needs_etag = true};
}

/* How long to retry a request of this upload. It grows with the parts that were sent, because
 * giving up loses them all. */
static uint64_t patience_ms(const struct s3_upload *u)
{
    uint64_t ms = (uint64_t)u->n_parts * PATIENCE_PER_PART_MS;
    return MIN(ms, S3_UPLOAD_PATIENCE_MS);
}

static enum err send_patiently(const struct s3_upload *u, struct arena *a,
                               struct s3_request *request, struct s3_answer *answer,
                               struct err_ctx *ec)
{
    request->patience_ms = patience_ms(u);
    request->continues_upload = u->id != NULL;
    return s3_send(u->s3, a, request, answer, ec);
}

/* Send the request that makes the object appear. */
static enum err publish(struct s3_upload *u, struct s3_request *request, struct err_ctx *ec)
{
    struct s3_answer answer;
    request->is_exclusive = true;
    enum err e = send_patiently(u, u->arena, request, &answer, ec);
    if (e != ERR_EXISTS && e != ERR_NOT_FOUND) {
        return e;
    }
    /* The refusal may be the answer to a repetition of a request that has succeeded. That is
     * possible even at the first attempt, because libcurl itself repeats a request whose connection
     * closes. So the object's metadata is read to see who wrote it. */
    struct s3_request head = {"HEAD", .name = u->name};
    struct err_ctx why = {{0}};
    enum err looked = send_patiently(u, u->arena, &head, &answer, &why);
    if (looked == OK && str_eq(answer.writer, u->writer)) {
        return OK;
    }
    if (looked != OK && answer.status != 404) {
        return err_set(ec, looked, "the upload was refused, and then: %s", why.text);
    }
    /* The object does not exist, so the refusal was wrong. Some gateways refuse every conditional
     * write, so the request is repeated without the condition. */
    if (looked != OK && e == ERR_EXISTS) {
        request->is_exclusive = false;
        e = s3_send(u->s3, u->arena, request, &answer, ec);
        u->s3->lacks_conditions |= e == OK;
    }
    return e == ERR_NOT_FOUND ? ERR_IO : e; /* the parts are lost, but a new upload can work */
}

static void describe(const struct s3_upload *u, struct s3_request *request)
{
    s3_pairs_add(&request->headers, "content-type", "application/octet-stream");
    s3_pairs_add(&request->headers, S3_WRITER_HEADER, u->writer);
    const struct s3_url *url = &u->s3->url;
    if (url->sse[0] != '\0') {
        s3_pairs_add(&request->headers, SSE_HEADER, url->sse);
    }
    if (url->sse_kms_key_id[0] != '\0') {
        s3_pairs_add(&request->headers, SSE_HEADER "-aws-kms-key-id", url->sse_kms_key_id);
    }
}

static enum err put_whole(struct s3_upload *u, struct err_ctx *ec)
{
    struct s3_request request = put_of(u);
    describe(u, &request);
    return publish(u, &request, ec);
}

static enum err open_multipart(struct s3_upload *u, struct err_ctx *ec)
{
    /* The name of the answer's root element is not checked, because rclone's server uses another
     * than Amazon. */
    struct s3_request request = {"POST", u->name, .field = "UploadId"};
    struct s3_answer answer;
    s3_pairs_add(&request.query, "uploads", "");
    describe(u, &request);
    enum err e = s3_send(u->s3, u->arena, &request, &answer, ec);
    if (e != OK) {
        return e;
    }
    u->id = s3_xml_text(answer.xml, "UploadId");
    bytes_add_str(&u->manifest,
                  "<CompleteMultipartUpload xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">");
    return OK;
}

static void note_part(struct s3_upload *u, const char *etag)
{
    bytes_printf(&u->manifest, "<Part><PartNumber>%u</PartNumber><ETag>", ++u->n_parts);
    for (const char *c = etag; *c != '\0'; c++) {
        bytes_printf(&u->manifest, strchr("<>&", *c) != NULL ? "&#%d;" : "%c", *c);
    }
    bytes_add_str(&u->manifest, "</ETag></Part>");
    bytes_reset(&u->part);
    u->n_held = 0;
    if (u->part_file != NULL) {
        ASSERT(fseeko(u->part_file, 0, SEEK_SET) == 0); /* nothing is buffered */
    }
}

static enum err send_part(struct s3_upload *u, struct err_ctx *ec)
{
    if (u->n_parts == PARTS_MAX) {
        return err_set(ec, ERR_LIMIT, "%s has more than %u parts", u->name, PARTS_MAX);
    }
    enum err e = u->id == NULL ? open_multipart(u, ec) : OK;
    if (e != OK) {
        return e;
    }
    struct arena *a = xarena_create(4096);
    struct s3_request request = put_of(u);
    struct s3_answer answer;
    s3_pairs_add(&request.query, "partNumber", str_printf(a, "%u", u->n_parts + 1));
    s3_pairs_add(&request.query, "uploadId", u->id);
    e = send_patiently(u, a, &request, &answer, ec);
    if (e == OK) {
        note_part(u, answer.etag);
    }
    arena_destroy(&a);
    return e == ERR_NOT_FOUND ? ERR_IO : e;
}

static enum err complete_multipart(struct s3_upload *u, struct err_ctx *ec)
{
    enum err e = send_part(u, ec);
    if (e != OK) {
        return e;
    }
    bytes_add_str(&u->manifest, "</CompleteMultipartUpload>");
    struct s3_request request = {"POST", u->name, .body = bytes_slice(&u->manifest),
                                 .root = "CompleteMultipartUploadResult", .is_slow = true};
    s3_pairs_add(&request.query, "uploadId", u->id);
    s3_pairs_add(&request.headers, "content-type", "application/xml");
    return publish(u, &request, ec);
}

/* A full part is sent only when the next byte arrives, so that the last part is never empty. */
static enum err on_input(void *arg, struct slice data, struct err_ctx *ec)
{
    struct s3_upload *u = arg;
    enum err e = OK;
    while (e == OK && data.len > 0) {
        size_t len = MIN(data.len, u->part_bytes - u->n_held);
        e = hold(u, slice_of(data.data, len), ec);
        data = slice_of(data.data + len, data.len - len);
        e = e == OK && data.len > 0 ? send_part(u, ec) : e;
    }
    return e;
}

struct s3_upload *s3_upload_begin(struct s3 *s3, const char *name, uint64_t bytes,
                                  const char *beside)
{
    ASSERT(name[0] != '\0'); /* a PUT without a name would address the bucket */
    uint8_t mark[16];
    ASSERT(RAND_bytes(mark, sizeof mark) == 1);
    struct arena *a = xarena_create(4096);
    struct s3_upload *u = xalloc(sizeof *u);
    *u = (struct s3_upload){.s3 = s3,
                            .arena = a,
                            .name = str_copy(a, name),
                            .writer = str_hex(a, slice_of(mark, sizeof mark)),
                            .part_bytes = s3_part_bytes(bytes)};
    if (u->part_bytes > PART_BYTES_IN_MEMORY_MAX) {
        ASSERT(beside != NULL);
        u->part_template = str_printf(a, "%s.part-XXXXXX", beside);
    }
    return u;
}

struct byte_sink s3_upload_sink(struct s3_upload *upload)
{
    return (struct byte_sink){on_input, upload};
}

enum err s3_upload_commit(struct s3_upload **upload, struct err_ctx *ec)
{
    struct s3_upload *u = *upload;
    enum err e = u->id == NULL ? put_whole(u, ec) : complete_multipart(u, ec);
    if (e == OK) {
        destroy(upload);
    }
    s3_upload_abort(upload);
    return e;
}

void s3_upload_abort(struct s3_upload **upload)
{
    struct s3_upload *u = *upload;
    if (u == NULL) {
        return;
    }
    if (u->id != NULL) {
        /* If this fails, s3_drop_unfinished removes the parts later. */
        (void)drop_parts(u->s3, u->arena, u->name, u->id, true, NULL);
    }
    destroy(upload);
}

/* Only the first page of up to 1,000 uploads is read. A later call finds the rest. */
enum err s3_drop_unfinished(struct s3 *s3, const char *prefix, uint64_t age_s, struct err_ctx *ec)
{
    struct arena *a = xarena_create(4096);
    struct s3_request request = {"GET", .root = "ListMultipartUploadsResult"};
    struct s3_answer answer;
    s3_pairs_add(&request.query, "uploads", "");
    s3_pairs_add(&request.query, "prefix", str_printf(a, "%s%s", s3->url.prefix, prefix));
    enum err e = s3_send(s3, a, &request, &answer, ec);
    for (const struct s3_xml *item = e == OK ? answer.xml->children : NULL; e == OK && item != NULL;
         item = item->next) {
        const char *name = s3_listed_name(s3, a, answer.xml, item, "Key");
        const char *id = s3_xml_text(item, "UploadId");
        int64_t began_s = s3_listed_time_s(s3_xml_text(item, "Initiated"));
        bool is_old = age_s == 0 || (began_s != 0 && answer.date_s - began_s >= (int64_t)age_s);
        /* A DELETE without an upload id would delete the object itself. */
        if (name != NULL && str_starts(name, prefix) && id[0] != '\0' && is_old) {
            e = drop_parts(s3, a, name, id, false, ec);
        }
    }
    arena_destroy(&a);
    return e;
}
