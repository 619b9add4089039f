/* main.c - one call of the S3 client or of age, between standard input and output.
 *
 *   bucket-probe put|get|delete URL NAME...      several names share one client
 *   bucket-probe list|folders URL PREFIX [AFTER]
 *   bucket-probe drop URL PREFIX AGE_S
 *   bucket-probe encrypt RECIPIENTS
 *   bucket-probe decrypt IDENTITY_FILE
 *
 * For `put`, $PROBE_BYTES is the size to announce, and $PROBE_BESIDE the place for large parts.
 * SIGUSR1 cancels the client from another thread. An error prints "ERR_NAME: text".
 */
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>

#include "api/age/age.h"
#include "api/s3/s3.h"
#include "base/text.h"

#define ERR_NAME(name, text) #name,
static const char *const error_names[] = {ERR_LIST(ERR_NAME)};

struct canceler {
    sigset_t signals;
    struct s3 *s3;
};

static void *cancel_on_signal(void *arg)
{
    struct canceler *c = arg;
    int number = 0;
    ASSERT(sigwait(&c->signals, &number) == 0);
    s3_cancel(c->s3);
    return NULL;
}

static enum err print_object(void *arg, const struct s3_object *object, struct err_ctx *ec)
{
    (void)arg;
    (void)ec;
    printf("%" PRIu64 " %" PRId64 " %s\n", object->size, object->modified_s, object->name);
    return OK;
}

static enum err put(struct s3 *s3, const char *name, struct err_ctx *ec)
{
    uint64_t bytes = strtoull(str_or(getenv("PROBE_BYTES"), "0"), NULL, 10);
    struct s3_upload *upload = s3_upload_begin(s3, name, bytes, getenv("PROBE_BESIDE"));
    enum err e = byte_sink_copy(s3_upload_sink(upload), stdin, ec);
    e = e == OK ? s3_upload_commit(&upload, ec) : e;
    s3_upload_abort(&upload);
    return e;
}

static enum err call(struct s3 *s3, const char *verb, char **words, struct err_ctx *ec)
{
    if (str_eq(verb, "drop")) {
        return s3_drop_unfinished(s3, words[0], strtoull(words[1], NULL, 10), ec);
    }
    if (str_in(verb, STRINGS("list", "folders"))) {
        const struct s3_listing listing = {words[0], words[1], str_eq(verb, "folders"),
                                           print_object, NULL};
        return s3_list(s3, &listing, ec);
    }
    enum err e = OK;
    for (; e == OK && *words != NULL; words++) {
        e = str_eq(verb, "put")   ? put(s3, *words, ec)
            : str_eq(verb, "get") ? s3_get(s3, *words, byte_sink_to_file(stdout), ec)
                                  : s3_delete(s3, *words, ec);
    }
    return e;
}

static enum err use_bucket(char **argv, struct err_ctx *ec)
{
    struct canceler c;
    pthread_t thread;
    enum err e = s3_open(argv[2], &c.s3, ec);
    if (e != OK) {
        return e;
    }
    sigemptyset(&c.signals);
    sigaddset(&c.signals, SIGUSR1);
    ASSERT(pthread_sigmask(SIG_BLOCK, &c.signals, NULL) == 0);
    ASSERT(pthread_create(&thread, NULL, cancel_on_signal, &c) == 0);
    e = call(c.s3, argv[1], argv + 3, ec);
    (void)pthread_kill(thread, SIGUSR1);
    ASSERT(pthread_join(thread, NULL) == 0);
    s3_close(&c.s3);
    return e;
}

static enum err filter(bool encrypts, const char *keys, struct err_ctx *ec)
{
    struct age_recipients recipients = {0};
    struct age_identities identities = {0};
    enum err e = encrypts ? age_recipients_add(&recipients, keys, ec)
                          : age_identities_add(&identities, keys, ec);
    if (e != OK) {
        return e;
    }
    struct byte_sink out = byte_sink_to_file(stdout);
    struct age_stream *stream =
        encrypts ? age_encrypt_begin(&recipients, out) : age_decrypt_begin(&identities, out);
    e = byte_sink_copy(age_sink(stream), stdin, ec);
    e = e == OK ? age_commit(&stream, ec) : e;
    age_abort(&stream);
    return e;
}

int main(int argc, char **argv)
{
    ASSERT(argc >= 3);
    struct err_ctx ec = {{0}};
    enum err e = str_ends(argv[1], "crypt") ? filter(str_eq(argv[1], "encrypt"), argv[2], &ec)
                                            : use_bucket(argv, &ec);
    if (e != OK) {
        (void)fprintf(stderr, "%s: %s\n", error_names[e], ec.text);
    }
    return e != OK;
}
