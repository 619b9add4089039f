/* adopt_preflight.c - tries the conversion on a snapshot of the running etcd; see adopt.h. */
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/client/login.h"
#include "api/client/metrics_page.h"
#include "base/linked.h"
#include "base/wire.h"
#include "recovery/offsite/janitor.h"
#include "tools/pintle/preflight/checks.h"
#include "tools/pintle/up/adopt.h"

#define SILENCE_MS 60000u
#define BLOB_FIELD 3u /* of a SnapshotResponse */

static enum err receive(struct client_stream *stream, FILE *file, struct err_ctx *ec)
{
    struct bytes message = {0};
    enum err e = client_stream_send(stream, slice_str(""));
    e = e == OK ? client_stream_half_close(stream) : e;
    while (e == OK && (e = client_stream_recv(stream, SILENCE_MS, &message)) == OK) {
        struct wire_field field;
        for (struct slice rest = bytes_slice(&message); wire_next(&rest, &field) == OK;) {
            if (field.number == BLOB_FIELD &&
                fwrite(field.bytes.data, 1, field.bytes.len, file) != field.bytes.len) {
                e = files_fail("write", "it; name a directory with room in --scratch-dir", ec);
            }
        }
    }
    bytes_deinit(&message);
    if (e == ERR_END && client_stream_status(stream)->code != CLIENT_CODE_OK) {
        return err_set(ec, ERR_IO, "%s", client_stream_status(stream)->text);
    }
    return e == ERR_END ? OK : e;
}

/* The preflight verifies the file's checksum, so a short write cannot pass. */
static void save_snapshot(struct host *h, const char *url, const char *path)
{
    struct client *client = NULL;
    struct client_stream *stream = NULL;
    const struct client_options options = {.tls = h->tls, .secure = true};
    FILE *file = fopen(path, "wxe");
    enum err e = file != NULL ? client_connect_ready(url, &options, SILENCE_MS, &client, &h->ec)
                              : files_fail("create", path, &h->ec);
    if (e == OK && h->admin.password != NULL) {
        e = client_log_in(client, str_or(h->admin.user, ""), h->admin.password, SILENCE_MS, &h->ec);
    }
    e = e == OK ? client_stream_open(client, "/etcdserverpb.Maintenance/Snapshot", &stream) : e;
    e = e == OK ? receive(stream, file, &h->ec) : e;
    client_close(&client);
    if (file != NULL && fclose(file) != 0 && e == OK) {
        e = files_fail("write", path, &h->ec);
    }
    host_check(h, err_wrap(&h->ec, e, "cannot save a snapshot of etcd for the preflight"));
}

/* A snapshot lacks these keys, and the conversion would refuse them only once etcd has stopped. */
static void refuse_v2_keys(struct host *h, const char *url)
{
    struct bytes page = {0};
    const char *keys = str_printf(h->arena, "%s/v2/keys", url);
    (void)metrics_page_get_once(&h->tls, keys, "", SILENCE_MS, &page); /* most have no such API */
    if (strstr(str_take_bytes(h->arena, &page), "\"nodes\":") != NULL) {
        host_fail(h, "etcd has keys of the v2 API, which Pintle does not serve. First move their "
                     "clients to v3, and delete those keys.");
    }
}

int64_t adopt_preflight(struct host *h, const struct old_process *old, const char *url,
                        int64_t quota_bytes)
{
    struct arena *a = h->arena;
    refuse_v2_keys(h, url);
    struct file_path scratch;
    const char *parent = preflight_scratch_parent(flag_text(&h->flags, OPT_SCRATCH_DIR));
    host_check(h, preflight_begin_scratch(host_full_path(h, parent), &scratch, &h->ec));
    /* The quota is off, because the caller chooses it from the result. */
    const char *const *variables =
        setting_with(a, host_variables(h), "ETCD_QUOTA_BACKEND_BYTES", "-1");
    struct preflight *p = preflight_create(a, (char **)(uintptr_t)variables);
    p->snapshot = path_join(a, scratch.text, "snapshot.db");
    save_snapshot(h, url, p->snapshot);
    int here = open(".", O_PATH | O_CLOEXEC);
    if (here < 0 || chdir(old->directory) != 0) {
        host_fail(h, "%s", file_error(a, "enter", old->directory));
    }
    preflight_run_checks(p, scratch.text);
    ASSERT(fchdir(here) == 0);
    file_close(here);
    janitor_end();
    LINKED_EACH (f, p->findings.first) {
        /* The source's only warning is about what a snapshot lacks. The conversion checks that. */
        if (f->severity > (str_eq(f->check, "source") ? SEVERITY_WARNING : SEVERITY_OK)) {
            printf("%s: %s.\n  Fix: %s.\n",
                   f->severity == SEVERITY_WARNING ? "Warning" : "Obstacle", f->message,
                   str_or(f->fix, ""));
        }
    }
    if (p->findings.worst > SEVERITY_WARNING) {
        host_fail(h, "the preflight has found obstacles, so nothing was changed");
    }
    int64_t needed_bytes = store_growth_fit(&p->growth, quota_bytes, 0) == QUOTA_FIT_AMPLE
                               ? 0
                               : store_growth_needed_quota(&p->growth);
    preflight_destroy(&p);
    return needed_bytes;
}
