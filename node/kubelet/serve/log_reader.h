/* log_reader.h - a container's output, from the log that its runtime writes.
 *
 * What        Each line of a log is "TIME STREAM TAG TEXT". With the tag P the text goes on in the
 *             next line. Such lines need no memory, whatever their length. Docker writes a JSON
 *             object with "log", "stream" and "time" instead, and its text goes on unless it ends
 *             with a line feed. A malformed line is skipped.
 * Callers     logs.c; the pod workers, for termination messages.
 * Thread      its owner's.
 */
#ifndef NODE_KUBELET_SERVE_LOG_READER_H
#define NODE_KUBELET_SERVE_LOG_READER_H

#include <sys/types.h>

#include "base/text.h"

/* A line whose "TIME STREAM TAG" is longer than this is malformed. */
#define LOG_HEAD_BYTES_MAX 96u
/* A longer JSON line is malformed. Docker splits the output at 16 KiB, and escaping can make that
 * six times as long. */
#define LOG_JSON_BYTES_MAX ((size_t)256 << 10)
#define LOG_PIECE_BYTES 32768u /* how much of a log is read at once */

struct log_reader {
    bool timestamps;
    int64_t since_us; /* earlier lines are left out */

    /* Private; zero at first. */
    enum { LOG_IN_HEAD, LOG_IN_TEXT, LOG_IN_JSON, LOG_SKIPPING } place;
    char head[LOG_HEAD_BYTES_MAX + 1];
    size_t head_len, n_words;
    bool partial; /* the text of the current line, or else of the last one, continues in the next */
    struct bytes json;
};

struct log_place {
    int fd; /* -1: there is no log */
    off_t at;
    int next_fd; /* the newer log file to read after `fd`, or -1 */
};

void log_reader_deinit(struct log_reader *r);

/* Append the output that the next bytes of a log stand for. */
void log_reader_feed(struct log_reader *r, struct slice piece, struct bytes *out);
/* Open a log at its last `n_lines` complete lines, which may begin in the file that was rotated
 * last. The caller closes both files. */
struct log_place log_open_tail(struct arena *a, const char *path, uint64_t n_lines);
/* The last `bytes_max` of the output in a log's last lines; "" when it cannot be read. */
const char *container_log_tail(struct arena *a, const char *path, size_t n_lines, size_t bytes_max);

#endif
