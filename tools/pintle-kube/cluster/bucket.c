/* bucket.c - see bucket.h. */
#include "tools/pintle-kube/cluster/bucket.h"

#include "api/age/age.h"
#include "api/s3/s3.h"
#include "tools/pintle-kube/server.h"

const struct option_group bucket_upload_options = {.flags = upload_flags};

const struct option_group bucket_download_options = {.flags = download_flags};

void bucket_check_flags(const struct program *p)
{
    if (plane_store_flag(p, "--snapshot-url") != NULL ||
        plane_store_flag(p, "--snapshot-recipients") != NULL) {
        options_fail("--store-flag cannot name a bucket: use --backup-url and --backup-recipients");
    }
    const char *url = option_text(p->flags, OPT_BACKUP_URL);
    const char *recipients = option_text(p->flags, OPT_BACKUP_RECIPIENTS);
    if (url == NULL) {
        return;
    }
    if (plane_store_flag(p, "--config-file") != NULL) {
        options_fail("--backup-url has no effect when the store reads a --config-file");
    }
    if (recipients == NULL && !option_on(p->flags, OPT_BACKUP_UNENCRYPTED)) {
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
            if (flag_by_name(p->flags, flag->name)->given) {
                options_fail("--%s needs the URL of a bucket", flag->name);
            }
        }
        return NULL;
    }
    struct offsite_request *request = xarena_alloc(p->arena, sizeof(*request));
    *request = (struct offsite_request){.url = url,
                                        .identity_files = option_list(p->flags, OPT_IDENTITY),
                                        .history = option_text(p->flags, OPT_HISTORY),
                                        .revision = option_text(p->flags, OPT_TO_REVISION),
                                        .time = option_text(p->flags, OPT_TO_TIME),
                                        .log = p->log};
    return request;
}
