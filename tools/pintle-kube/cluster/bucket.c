/* bucket.c - see bucket.h. */
#include "tools/pintle-kube/cluster/bucket.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "api/age/age.h"
#include "api/kube/object/json.h"
#include "api/s3/s3.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/hash.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/keys.h"
#include "tools/pintle-kube/cluster/home.h"
#include "tools/pintle-kube/server.h"
#include "tools/pintle/dirs.h"

#define WATCH_TICKS 3u
#define SCRATCH BUCKET_DOWNLOAD "/backup"

static const struct flag upload_flags[] = {
    {"backup-url", 0, FLAG_STRING, NULL,
     "also send backups, and every write within seconds, to s3://BUCKET/PREFIX"},
    {"backup-recipients", 0, FLAG_STRING, NULL,
     "public keys from age-keygen, or files of them, to encrypt those backups to"},
    {"backup-unencrypted", 0, FLAG_BOOL, NULL,
     "upload without recipients: whoever can read the bucket then controls the cluster"},
    {0},
};
const struct option_group bucket_upload_options = {.flags = upload_flags};

static const struct flag download_flags[] = {
    {"identity", 0, FLAG_STRING, NULL, "with a URL: the file of the secret key, from age-keygen"},
    {"history", 0, FLAG_STRING, NULL, "with a URL: the history, if the bucket has several"},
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

bool bucket_wants_backup(struct bucket_watch *watch, const struct program *p, int64_t newest_due_s)
{
    if (watch->n_ticks++ % WATCH_TICKS != 0) {
        return false;
    }
    struct arena *a = xarena_create(0);
    if (watch->keys_sum == 0) {
        watch->keys_sum =
            strtoull(file_read(a, datadir_path(a, &p->host, BUCKET_KEYS_SUM)), NULL, 16);
    }
    struct val *keys = NULL;
    uint64_t sum = watch->keys_sum;
    if (keys_pack(a, &p->host, &keys) == NULL) { /* the next scheduled backup reports a fault */
        struct slice text = kube_json_encode(a, keys, NULL);
        sum = hash64(text.data, text.len);
    }
    bool has_changed = sum != watch->keys_sum;
    watch->keys_sum = sum;
    /* Noted only after the upload, so that a restart before it asks again. */
    bool has_arrived =
        !has_changed && watch->requested_s != 0 && newest_due_s >= watch->requested_s;
    if (has_changed || has_arrived) {
        watch->requested_s = has_changed ? (int64_t)(clock_wall_ns(clock_real()) / 1000000000u) : 0;
    }
    const char *fault = has_arrived ? datadir_write(a, &p->host, BUCKET_KEYS_SUM,
                                                    slice_str(str_printf(a, "%" PRIx64, sum)))
                                    : NULL;
    if (fault != NULL) {
        log_warn(p->log, "cannot note which keys are backed up", F_STR("error", fault));
    }
    arena_destroy(&a);
    return has_changed;
}

/* Give the file a path that outlasts its name, so that it goes however the program ends. */
static enum err hold_open(struct file_path *path, struct err_ctx *ec)
{
    int fd = open(path->text, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return files_fail("open", path->text, ec);
    }
    (void)snprintf(path->text, sizeof(path->text), "/proc/self/fd/%d", fd);
    return OK;
}

/* The lock lasts until the program ends. A restore that was killed may have left files. */
static void take_folder(struct program *p)
{
    const char *folder = datadir_path(p->arena, &p->host, BUCKET_DOWNLOAD);
    struct err_ctx ec = {{0}};
    options_require(dirs_make(vfs_real(), folder, NULL, &ec), &ec);
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    options_require(fd >= 0 ? OK : files_fail("open", folder, &ec), &ec);
    options_check(flock(fd, LOCK_EX | LOCK_NB) != 0 ? "another restore is running here" : NULL);
    files_remove(datadir_path(p->arena, &p->host, SCRATCH));
}

const struct offsite_result *bucket_download(struct program *p)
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
    take_folder(p);
    const struct offsite_request request = {.url = url,
                                            .identity_file = option_text(p->flags, "identity"),
                                            .history = option_text(p->flags, "history"),
                                            .revision = option_text(p->flags, "to-revision"),
                                            .time = option_text(p->flags, "to-time"),
                                            .log = p->log};
    struct offsite_result *result = xarena_calloc(p->arena, 1, sizeof(*result));
    struct err_ctx ec = {{0}};
    enum err e = offsite_fetch(&request, datadir_path(p->arena, &p->host, SCRATCH), result, &ec);
    e = e == OK ? hold_open(&result->snapshot, &ec) : e;
    e = e == OK ? hold_open(&result->store, &ec) : e;
    files_remove(datadir_path(p->arena, &p->host, BUCKET_DOWNLOAD));
    options_require(e, &ec);
    return result;
}
