/* bucket.c - see bucket.h. */
#include "tools/pintle-kube/cluster/bucket.h"

#include "api/age/age.h"
#include "api/s3/s3.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/server.h"

static const struct flag upload_flags[] = {
    {"backup-url", 0, FLAG_STRING, NULL,
     "also send backups, and every write within seconds, to s3://BUCKET/PREFIX"},
    {"backup-recipients", 0, FLAG_STRING, NULL,
     "public keys from age-keygen, or files of them, to encrypt those backups to"},
    {"backup-unencrypted", 0, FLAG_BOOL, NULL,
     "upload without recipients: whoever can read the bucket then controls the cluster"},
    {"backup-retention", 0, FLAG_STRING, NULL,
     "how far back the bucket can restore any moment, in days or hours, for the whole cluster "
     "(default " WISHES_BACKUP_RETENTION " in a new cluster of `up`)"},
    {0},
};
const struct option_group bucket_upload_options = {.flags = upload_flags};

static const struct flag download_flags[] = {
    {"identity", 0, FLAG_REPEATED, NULL,
     "with a URL: a file of secret keys, from age-keygen; may be repeated"},
    {"history", 0, FLAG_STRING, NULL,
     "with a URL: the history or \"latest\", if the bucket has several"},
    {"to-revision", 0, FLAG_STRING, NULL, "with a URL: stop at this revision"},
    {"to-time", 0, FLAG_STRING, NULL, "with a URL: stop at this time, as in 2026-12-24T18:00:00Z"},
    {0},
};
const struct option_group bucket_download_options = {.flags = download_flags};

void bucket_check_flags(const struct program *p)
{
    if (plane_store_flag(p, "--snapshot-url") != NULL ||
        plane_store_flag(p, "--snapshot-recipients") != NULL) {
        options_fail("--store-flag cannot name a bucket: use --backup-url and --backup-recipients");
    }
    const char *url = option_text(p->flags, "backup-url");
    const char *recipients = option_text(p->flags, "backup-recipients");
    if (url == NULL) {
        return;
    }
    if (plane_store_flag(p, "--config-file") != NULL) {
        options_fail("--backup-url has no effect when the store reads a --config-file");
    }
    if (recipients == NULL && !option_on(p->flags, "backup-unencrypted")) {
        options_fail(
            "backups hold the cluster's keys. Run `age-keygen -o FILE` on another host, and "
            "give its public key to --backup-recipients. To upload them in the clear, add "
            "--backup-unencrypted.");
    }
    struct err_ctx ec = {{0}};
    struct s3 *s3 = NULL;
    options_require(err_wrap(&ec, s3_open(url, &s3, &ec), "--backup-url"), &ec);
    s3_close(&s3);
    enum err e =
        recipients != NULL ? age_recipients_add(&(struct age_recipients){0}, recipients, &ec) : OK;
    options_require(err_wrap(&ec, e, "--backup-recipients"), &ec);
}

const struct offsite_request *bucket_request_of(struct program *p)
{
    const char *url = options_argument(p->flags);
    if (url == NULL || !s3_is_url(url)) {
        for (const struct flag *flag = download_flags; flag->name != NULL; flag++) {
            if (option_given(p->flags, flag->name)) {
                options_fail("--%s needs the URL of a bucket", flag->name);
            }
        }
        return NULL;
    }
    struct offsite_request *request = xarena_alloc(p->arena, sizeof(*request));
    *request = (struct offsite_request){.url = url,
                                        .identity_files = option_list(p->flags, "identity"),
                                        .history = option_text(p->flags, "history"),
                                        .revision = option_text(p->flags, "to-revision"),
                                        .time = option_text(p->flags, "to-time"),
                                        .log = p->log};
    return request;
}
