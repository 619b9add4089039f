/* log_reader.c - gather a line's three words, then copy or skip up to its end. */
#include "node/kubelet/serve/log_reader.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "api/kube/object/timestamp.h"
#include "node/kubelet/host/files.h"

#define HEAD_WORDS 3u
#define FRACTION_DIGITS 9u

/* Runtimes drop a fraction's final zeros. Clients get columns of one width. */
static void add_timestamp(struct bytes *out, const char *time)
{
    const char *seconds_end = strchr(time, ':') + strlen(":00:00");
    const char *fraction = seconds_end + (*seconds_end == '.');
    size_t n = strspn(fraction, "0123456789");
    char digits[] = "000000000";
    memcpy(digits, fraction, n < FRACTION_DIGITS ? n : FRACTION_DIGITS);
    bytes_printf(out, "%.*s.%s%s ", (int)(seconds_end - time), time, digits, fraction + n);
}

/* Returns whether the line's text is wanted. */
static bool begin_line(struct log_reader *r, const char *time, const char *stream, bool partial,
                       struct bytes *out)
{
    int64_t time_us = 0;
    if (!timestamp_parse(slice_str(time), TIMESTAMP_SECONDS, &time_us) || time_us < r->since_us ||
        !str_in(stream, STRINGS("stdout", "stderr"))) {
        return false;
    }
    if (r->timestamps && !r->partial) {
        add_timestamp(out, time);
    }
    r->partial = partial;
    return true;
}

static void begin_text(struct log_reader *r, struct bytes *out)
{
    const char *time = r->head;
    const char *stream = time + strlen(time) + 1;
    const char *tag = stream + strlen(stream) + 1;
    bool partial = str_eq(tag, "P") || str_starts(tag, "P:");
    r->place = begin_line(r, time, stream, partial, out) ? LOG_IN_TEXT : LOG_SKIPPING;
}

static void end_json(struct log_reader *r, struct bytes *out)
{
    struct arena *a = xarena_create(0);
    const struct val *line = kube_json_parse(a, bytes_slice(&r->json), NULL);
    struct slice text = val_slice(line, "log");
    if (text.len > 0 && begin_line(r, val_str(line, "time"), val_str(line, "stream"),
                                   text.data[text.len - 1] != '\n', out)) {
        bytes_add(out, text.data, text.len);
    }
    arena_destroy(&a);
}

/* `part` has no line end. */
static void feed_part(struct log_reader *r, struct slice part, struct bytes *out)
{
    if (r->place == LOG_IN_HEAD && r->head_len == 0 && part.len > 0 && part.data[0] == '{') {
        r->place = LOG_IN_JSON;
        bytes_reset(&r->json);
    }
    if (r->place == LOG_IN_JSON && r->json.len + part.len > LOG_JSON_BYTES_MAX) {
        r->place = LOG_SKIPPING;
    } else if (r->place == LOG_IN_JSON) {
        bytes_add(&r->json, part.data, part.len);
    }
    size_t i = 0;
    while (r->place == LOG_IN_HEAD && i < part.len) {
        char c = (char)part.data[i++];
        r->head[r->head_len++] = (char)(c == ' ' ? '\0' : c);
        r->n_words += c == ' ';
        if (r->n_words == HEAD_WORDS) {
            begin_text(r, out);
        } else if (r->head_len == LOG_HEAD_BYTES_MAX) {
            r->place = LOG_SKIPPING;
        }
    }
    if (r->place == LOG_IN_TEXT) {
        bytes_add(out, part.data + i, part.len - i);
    }
}

void log_reader_deinit(struct log_reader *r)
{
    bytes_deinit(&r->json);
}

void log_reader_feed(struct log_reader *r, struct slice piece, struct bytes *out)
{
    while (piece.len > 0) {
        const uint8_t *end = memchr(piece.data, '\n', piece.len);
        size_t len = end != NULL ? (size_t)(end - piece.data) : piece.len;
        feed_part(r, slice_of(piece.data, len), out);
        if (end == NULL) {
            return;
        }
        if (r->place == LOG_IN_TEXT && !r->partial) {
            bytes_add_str(out, "\n");
        } else if (r->place == LOG_IN_JSON) {
            end_json(r, out);
        }
        r->place = LOG_IN_HEAD;
        r->head_len = r->n_words = 0;
        piece = slice_of(end + 1, piece.len - len - 1);
    }
}

/* Where the last *n_lines of a file begin. Afterwards *n_lines is how many the file lacks. */
static off_t tail_offset(int fd, uint64_t *n_lines)
{
    char piece[LOG_PIECE_BYTES];
    uint64_t n_ends = 0;
    for (off_t at = lseek(fd, 0, SEEK_END); at > 0;) {
        size_t len = at < (off_t)sizeof(piece) ? (size_t)at : sizeof(piece);
        at -= (off_t)len;
        if (pread(fd, piece, len, at) != (ssize_t)len) {
            break;
        }
        for (const char *end; (end = memrchr(piece, '\n', len)) != NULL;) {
            len = (size_t)(end - piece);
            if (n_ends++ == *n_lines) {
                *n_lines = 0;
                return at + (off_t)len + 1;
            }
        }
    }
    *n_lines -= n_ends;
    return 0;
}

/* The older files have the suffix .gz behind their time. */
static int open_rotated(struct arena *a, const char *path)
{
    const char *directory = str_of_slice(a, slice_of(path, (size_t)(basename(path) - path)));
    const char *prefix = str_printf(a, "%s.", basename(path));
    const char *newest = NULL;
    VAL_EACH (name, host_list(a, directory)) {
        if (str_starts(name->string, prefix) &&
            strchr(name->string + strlen(prefix), '.') == NULL) {
            newest = path_join(a, directory, name->string);
        }
    }
    return newest != NULL ? open(newest, O_RDONLY | O_CLOEXEC) : -1;
}

/* During a rotation only the rotated file exists. */
struct log_place log_open_tail(struct arena *a, const char *path, uint64_t n_lines)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    bool is_missing = fd < 0 && errno == ENOENT;
    off_t at = fd >= 0 ? tail_offset(fd, &n_lines) : 0;
    int rotated = is_missing || (fd >= 0 && n_lines > 0) ? open_rotated(a, path) : -1;
    return rotated >= 0 ? (struct log_place){rotated, tail_offset(rotated, &n_lines), fd}
                        : (struct log_place){fd, at, -1};
}

const char *container_log_tail(struct arena *a, const char *path, size_t n_lines, size_t bytes_max)
{
    struct log_reader reader = {0};
    struct bytes text = {0};
    char piece[LOG_PIECE_BYTES];
    for (struct log_place p = log_open_tail(a, path, n_lines); p.fd >= 0;
         p = (struct log_place){p.next_fd, 0, -1}) {
        for (ssize_t n; (n = pread(p.fd, piece, sizeof(piece), p.at)) > 0; p.at += n) {
            log_reader_feed(&reader, slice_of(piece, (size_t)n), &text);
            if (text.len > bytes_max) {
                memmove(text.data, text.data + text.len - bytes_max, bytes_max);
                text.len = bytes_max;
            }
        }
        file_close(p.fd);
    }
    log_reader_deinit(&reader);
    return str_take_bytes(a, &text);
}
