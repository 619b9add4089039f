/* snapshot.c - a copy of one member's store, in a file that is there whole or not at all. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/mem.h"
#include "recovery/migrate/sink.h"
#include "recovery/migrate/store_file.h"
#include "tools/cli/text.h"
#include "tools/pintlectl/commands.h"
#include "tools/pintlectl/endpoints.h"
#include "tools/pintlectl/failure_texts.h"
#include "tools/pintlectl/offline.h"
#include "tools/pintlectl/print.h"
#include "tools/pintlectl/stream.h"

#define SAVE_NICENESS 10 /* hashing must not delay the requests of a member on this host */
#define SECTOR 512u
#define SUM_BYTES 32u /* SHA-256 at the end of the stream */
#define NS_PER_MS 1000000u
#define DURATION_BYTES 40u
#define PROGRESS_NS (100 * NS_PER_MS) /* between two updates on a terminal */

struct save {
    struct ctl *ctl;
    const char *path;
    struct logger *log; /* owned; NULL on a terminal, which gets the progress instead */
    char *part; /* owned */
    struct file_sink *sink; /* owned; NULL once the file is closed */
    uint64_t n;
    struct bytes held; /* behind the last whole sector: at the end, the server's sum */
    bool fetching; /* the first piece has come */
    char *version; /* the arena's; empty when the server does not say */
    deadline_ns deadline;
    uint64_t shown_ns; /* when the progress was last shown; 0: never */
};

static _Noreturn void save_failed(struct save *s, const char *text)
{
    (void)fputs(s->shown_ns != 0 ? "\n" : "", stderr);
    if (s->part != NULL) {
        (void)unlink(s->part);
    }
    ctl_fail(EXIT_INTERRUPTED, "%s", text);
}

static void close_file(struct save *s)
{
    struct err_ctx why = {{0}};
    enum err e = file_sink_close(&s->sink, OK, &why);
    if (err_wrap(&why, e, "could not write snapshot") != OK) {
        save_failed(s, why.text);
    }
}

static void write_all(struct save *s, const uint8_t *data, size_t n)
{
    s->n += n;
    size_t whole = n > s->n % SECTOR ? n - s->n % SECTOR : 0;
    if (whole > 0) {
        file_sink_add(s->sink, bytes_slice(&s->held));
        file_sink_add(s->sink, slice_of(data, whole));
        bytes_reset(&s->held);
    }
    if (n > whole) {
        bytes_add(&s->held, data + whole, n - whole);
    }
    if (file_sink_failed(s->sink)) {
        close_file(s);
    }
}

static void show_progress(struct save *s, uint64_t remaining_bytes)
{
    if ((remaining_bytes > 0 && now_ns() < s->shown_ns + PROGRESS_NS) || s->log != NULL) {
        return;
    }
    char done[TEXT_SIZE_BYTES];
    char total[TEXT_SIZE_BYTES];
    text_size(s->n, done);
    text_size(s->n + remaining_bytes, total);
    (void)fprintf(stderr, "\rReceived %s of %s from %s  ", done, total, s->ctl->options.endpoints[0]);
    s->shown_ns = now_ns();
}

static void take_piece(struct save *s, const struct bytes *message)
{
    Etcdserverpb__SnapshotResponse *r =
        etcdserverpb__snapshot_response__unpack(NULL, message->len, message->data);
    if (r == NULL) {
        save_failed(s, "could not write snapshot: malformed message");
    }
    if (!s->fetching) {
        log_info(s->log, "fetching snapshot", F_STR("endpoint", s->ctl->options.endpoints[0]));
        s->fetching = true;
    }
    if (*r->version != '\0') {
        s->version = cli_dup(s->ctl->arena, r->version, strlen(r->version));
    }
    write_all(s, r->blob.data, r->blob.len);
    show_progress(s, r->remaining_bytes);
    etcdserverpb__snapshot_response__free_unpacked(r, NULL);
}

/* What comes instead of the first piece is shown as gRPC has it. */
static _Noreturn void stream_failed(struct save *s, const struct failure *f)
{
    char text[FAILURE_TEXT_MAX];
    if (!s->fetching) {
        (void)snprintf(text, sizeof(text), "rpc error: code = %s desc = %s",
                       failure_code_name(f->code), f->text);
        save_failed(s, text);
    }
    failure_text(f, text);
    save_failed(s, xasprintf("could not write snapshot: %s", text));
}

static void download(struct save *s)
{
    struct failure f = {0};
    struct stream stream = {s->ctl->conn, "/etcdserverpb.Maintenance/Snapshot", .retry.call = CALL_ONCE};
    Etcdserverpb__SnapshotRequest request = ETCDSERVERPB__SNAPSHOT_REQUEST__INIT;
    char text[FAILURE_TEXT_MAX];
    if (!stream_call(&stream, &request.base, s->deadline, &f)) {
        failure_text(&f, text);
        save_failed(s, text);
    }
    log_msg(s->log, LOG_INFO, "opened snapshot stream; downloading");
    struct bytes message = {0};
    while (stream_next(&stream, s->deadline, &message, &f)) {
        take_piece(s, &message);
    }
    bytes_deinit(&message);
    if (f.code != CLIENT_CODE_OK) {
        stream_failed(s, &f);
    }
    log_msg(s->log, LOG_INFO, "completed snapshot read; closing");
}

/* The sink has ended the file with the sum of what it wrote. That must be the server's sum. */
static void verify(struct save *s)
{
    struct err_ctx why = {{0}};
    struct store_file file;
    struct slice sum = {0};
    enum err e = store_file_open(s->part, &file, &why);
    e = e == OK ? file_window_get(&file.window, s->n - SUM_BYTES, SUM_BYTES, &sum, &why) : e;
    if (e == OK && !slice_eq(sum, bytes_slice(&s->held))) {
        e = err_set(&why, ERR_CORRUPT, "its sha256 is not the server's");
    }
    e = e == OK ? store_file_read_head(&file, &why) : e;
    store_file_close(&file);
    bytes_deinit(&s->held);
    /* A newer etcd's snapshot is sound, although we cannot restore it. */
    if (e != ERR_UNSUPPORTED && err_wrap(&why, e, "the snapshot is damaged and was not saved") != OK) {
        save_failed(s, why.text);
    }
}

static void finish(struct save *s, uint64_t start)
{
    char size[TEXT_SIZE_BYTES];
    char took[DURATION_BYTES];
    close_file(s);
    if (s->n % SECTOR != SUM_BYTES) {
        save_failed(s, xasprintf("sha256 checksum not found [bytes: %" PRIu64 "]", s->n));
    }
    verify(s);
    text_size(s->n, size);
    go_duration_format((int64_t)(now_ns() - start), took, sizeof(took));
    log_info(s->log, "fetched snapshot", F_STR("endpoint", s->ctl->options.endpoints[0]),
             F_STR("size", size), F_STR("took", took), F_STR("etcd-version", s->version));
    if (rename(s->part, s->path) != 0) {
        save_failed(s, xasprintf("could not rename %s to %s (rename %s %s: %s)", s->part, s->path,
                                 s->part, s->path, ctl_errno(s->ctl->arena, errno)));
    }
    struct err_ctx why = {{0}};
    if (files_sync_parent(s->path, &why) == ERR_IO) {
        save_failed(s, why.text);
    }
    log_info(s->log, "saved", F_STR("path", s->path));
}

int snapshot_save_run(struct ctl *ctl)
{
    struct save s = {.ctl = ctl, .path = ctl->args[0], .version = text_field("")};
    ctl_configure(ctl);
    const char *const *endpoint =
        ctl->options.n_endpoints == 1 ? ctl->options.endpoints : endpoint_with_quorum(ctl);
    if (endpoint == NULL) {
        struct bytes all = {0};
        for (size_t i = 0; i < ctl->options.n_endpoints; i++) {
            bytes_printf(&all, "%s%s", i == 0 ? "" : " ", ctl->options.endpoints[i]);
        }
        ctl_fail(EXIT_INTERRUPTED,
                 "snapshot must be requested to one selected node, not multiple [%.*s]",
                 (int)all.len, all.len == 0 ? "" : (const char *)all.data);
    }
    ctl->options = ctl_options_for(ctl, endpoint);
    ctl->options.explains_timeouts = true;
    if (flag(&ctl->flags, OPT_COMMAND_TIMEOUT)->changed) {
        s.deadline = ctl_deadline(ctl);
    }
    struct failure f = {0};
    if (!conn_open(&ctl->options, &ctl->conn, &f)) {
        ctl_fail_with(EXIT_INTERRUPTED, &f);
    }
    s.part = xasprintf("%s.part", s.path);
    int fd = open(s.part, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        ctl_fail(EXIT_INTERRUPTED, "could not open %s (open %s: %s)", s.part, s.part,
                 ctl_errno(ctl->arena, errno));
    }
    (void)!nice(SAVE_NICENESS);
    s.sink = file_sink_adopt(fd, s.part, true);
    s.log = isatty(STDERR_FILENO) ? NULL : log_create(STDERR_FILENO, LOG_INFO, LOG_JSON, clock_real());
    log_info(s.log, "created temporary db file", F_STR("path", s.part));
    uint64_t start = now_ns();
    download(&s);
    finish(&s, start);
    (void)fputs(s.shown_ns != 0 ? "\n" : "", stderr);
    (void)printf("Snapshot saved at %s\n", s.path);
    if (*s.version != '\0') {
        (void)printf("Server version %s\n", s.version);
    }
    log_destroy(&s.log);
    free(s.part);
    return 0;
}

int snapshot_restore_run(struct ctl *ctl)
{
    return offline_run(OFFLINE_RESTORE, ctl->program, &ctl->flags);
}

int snapshot_status_run(struct ctl *ctl)
{
    return offline_run(OFFLINE_STATUS, ctl->program, &ctl->flags);
}
