/* bucket.c - see bucket.h. */
#include "tools/pintle-kube/cluster/bucket.h"

#include "api/age/age.h"
#include "api/s3/s3.h"
#include "cluster/host/act/state_files.h"
#include "cluster/up/kept_flags.h"
#include "tools/pintle-kube/server.h"

const struct option_group bucket_upload_options = {.flags = upload_flags};

const struct option_group bucket_download_options = {.flags = download_flags};

/* A kept --backup-unencrypted ends when the recipients change. Otherwise it would still permit plain
 * uploads when they are dropped by mistake, long after. */
static const char *const *merge_kept(const struct flag_set *given, const char *const *kept)
{
    struct arena *a = given->arena;
    const char *const *words = options_words(a, given);
    const char *const *rest = kept_flags_drop(a, kept, option_list(given, OPT_UNSET));
    const char *const *merged = kept_flags_merge(a, rest, words);
    if (str_eq(flag_text(options_like(given, kept), OPT_BACKUP_RECIPIENTS),
               flag_text(options_like(given, merged), OPT_BACKUP_RECIPIENTS))) {
        return merged;
    }
    return kept_flags_merge(a, kept_flags_drop(a, rest, STRINGS("backup-unencrypted")), words);
}

static bool changes_bucket(const struct flag_set *given)
{
    bool changes = false;
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_BACKUP_URL, OPT_BACKUP_RECIPIENTS, OPT_BACKUP_UNENCRYPTED,
                                   OPT_SHARE_BUCKET)) {
        changes = changes || option_given(given, *key);
        STRINGS_EACH (word, option_list(given, OPT_UNSET)) {
            changes = changes || str_eq(kept_flag_name(given->arena, *word), (*key)->name);
        }
    }
    return changes;
}

const char *const *bucket_merge_flags(const struct flag_set *given, const char *const *kept)
{
    struct arena *a = given->arena;
    if (!changes_bucket(given)) {
        return merge_kept(given, kept);
    }
    const struct host host = {.config.data_dir = flag_text(given, OPT_DATA_DIR)};
    struct host_state state;
    options_check(host_state_load(a, &host, &state));
    const struct bucket_flags own = bucket_flags_in(options_like(given, kept));
    const struct bucket_setting used =
        bucket_setting_in_use(state.record, &own, state.identity.name);
    if (!bucket_setting_same(used, own.setting)) { /* another server has changed the bucket */
        kept = kept_flags_merge(
            a, kept,
            STRINGS(str_printf(a, "--backup-url=%s", bucket_url_with(a, used.url, own.options)),
                    str_printf(a, "--backup-recipients=%s", used.recipients),
                    used.unencrypted ? "--backup-unencrypted=true" : "--backup-unencrypted=false"));
    }
    const char *const *merged = merge_kept(given, kept);
    const struct bucket_setting wanted = bucket_flags_in(options_like(given, merged)).setting;
    bool has_cluster = state.record != NULL || option_given(given, OPT_JOIN);
    if (!has_cluster || bucket_setting_same(wanted, used)) {
        return merged;
    }
    /* Only an empty URL ends the uploads, so --unset has to leave one. */
    return kept_flags_merge(
        a, merged, STRINGS("--share-bucket=true", wanted.url == NULL ? "--backup-url=" : NULL));
}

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
    /* The keys in use come from an earlier reading, which may have failed. */
    if (recipients != NULL && !is_set(p->host.config.bucket.setting.recipients)) {
        options_fail("--backup-recipients: the keys could not be read; try again");
    }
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
