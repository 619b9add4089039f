/* spool.c - see spool.h.
 *
 * A reader duplicates the file's descriptor under the lock. It then reads without the lock, and the
 * backup thread may close the original meanwhile.
 */
#include "recovery/backup/spool.h"

#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/log_frame.h"

#define FRAMES_FIRST 64u

struct frame {
    struct frame_summary summary;
    uint64_t offset, added_ms;
    int fd; /* borrowed from the spool's `files` */
};

struct file {
    int fd;                  /* owned */
    uint64_t last, added_ms; /* of its newest frame */
};

struct spool {
    pthread_mutex_t lock;
    struct frame *frames; /* owned; a ring */
    size_t oldest, n_frames, room;
    uint64_t sent, last, n_requests;
    struct spool_snapshot snapshot;
    bool is_asked;
    /* Only the backup thread uses the rest. */
    struct file files[SPOOL_FILES_MAX]; /* oldest first */
    size_t n_files;
    struct file_path newest_path;
};

struct spool *spool_create(void)
{
    struct spool *s = xalloc(sizeof(*s));
    *s = (struct spool){.lock = PTHREAD_MUTEX_INITIALIZER};
    return s;
}

/* --- frames, under the lock --- */

static struct frame *frame_at(const struct spool *s, size_t i)
{
    return &s->frames[(s->oldest + i) % s->room];
}

/* How many frames end at or before `index`. */
static size_t count_up_to(const struct spool *s, uint64_t index)
{
    size_t low = 0;
    for (size_t high = s->n_frames; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (frame_at(s, middle)->summary.last <= index) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void forget(struct spool *s, size_t n)
{
    s->oldest = n == 0 ? s->oldest : (s->oldest + n) % s->room;
    s->n_frames -= n;
}

static void append(struct spool *s, struct frame frame)
{
    forget(s, s->n_frames == SPOOL_FRAMES_MAX ? 1 : 0);
    if (s->n_frames == s->room) {
        size_t room = s->room == 0 ? FRAMES_FIRST : 2 * s->room;
        struct frame *frames = xcalloc(room, sizeof(*frames));
        for (size_t i = 0; i < s->n_frames; i++) {
            frames[i] = *frame_at(s, i);
        }
        free(s->frames);
        s->frames = frames;
        s->room = room;
        s->oldest = 0;
    }
    *frame_at(s, s->n_frames++) = frame;
}

/* --- filling --- */

static void forget_up_to(struct spool *s, uint64_t index)
{
    pthread_mutex_lock(&s->lock);
    forget(s, count_up_to(s, index));
    pthread_mutex_unlock(&s->lock);
}

static void close_files(struct spool *s, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        forget_up_to(s, s->files[i].last);
        (void)close(s->files[i].fd); /* only read */
    }
    s->n_files -= n;
    memmove(s->files, s->files + n, s->n_files * sizeof(*s->files));
}

void spool_add(struct spool *s, const char *path, uint64_t offset,
               const struct frame_summary *summary, uint64_t now_ms)
{
    if (summary->revision == 0) {
        return; /* a piece's name needs the revision, so another member or a snapshot fills in */
    }
    if (s->n_files > 0 && summary->last <= s->files[s->n_files - 1].last) {
        return; /* already known, since consecutive logs overlap */
    }
    if (s->n_files == 0 || strcmp(path, s->newest_path.text) != 0) {
        int fd = open(path, O_RDONLY | O_CLOEXEC);
        if (fd < 0) {
            return; /* this leaves a gap, which the uploader bridges with a snapshot */
        }
        close_files(s, s->n_files == SPOOL_FILES_MAX ? 1 : 0);
        s->files[s->n_files++].fd = fd;
        (void)snprintf(s->newest_path.text, sizeof(s->newest_path.text), "%s", path);
    }
    struct file *file = &s->files[s->n_files - 1];
    file->last = summary->last;
    file->added_ms = now_ms;
    pthread_mutex_lock(&s->lock);
    append(s, (struct frame){*summary, offset, now_ms, file->fd});
    s->last = summary->last;
    pthread_mutex_unlock(&s->lock);
}

void spool_load(struct spool *s, const char *path, uint64_t index_max, struct packed_pace pace,
                uint64_t now_ms)
{
    struct log_walk walk = log_walk_open(path);
    for (struct log_frame frame;
         (pace.go_on == NULL || pace.go_on(pace.arg)) && log_walk_next(&walk, &frame);) {
        if (frame.summary.last <= index_max) {
            spool_add(s, path, walk.at - frame.bytes, &frame.summary, now_ms);
        }
    }
    log_walk_close(&walk);
}

static bool was_removed(const struct file *file, uint64_t now_ms)
{
    struct stat status;
    return now_ms - file->added_ms >= SPOOL_REMOVED_MS &&
           (fstat(file->fd, &status) != 0 || status.st_nlink == 0);
}

void spool_sweep(struct spool *s, uint64_t now_ms)
{
    pthread_mutex_lock(&s->lock);
    while (s->n_frames > 0 && frame_at(s, 0)->summary.last < s->sent &&
           now_ms - frame_at(s, 0)->added_ms >= SPOOL_SENT_MS) {
        forget(s, 1);
    }
    uint64_t needed = s->n_frames > 0 ? frame_at(s, 0)->summary.last : UINT64_MAX;
    pthread_mutex_unlock(&s->lock);
    size_t n = s->n_files;
    while (n > 0 && s->files[n - 1].last >= needed && !was_removed(&s->files[n - 1], now_ms)) {
        n--;
    }
    close_files(s, n);
}

void spool_offer(struct spool *s, const struct spool_snapshot *snapshot)
{
    pthread_mutex_lock(&s->lock);
    int64_t due_s = snapshot->due_s != 0 ? snapshot->due_s : s->snapshot.due_s;
    s->snapshot = *snapshot;
    s->snapshot.due_s = due_s;
    s->is_asked = false;
    pthread_mutex_unlock(&s->lock);
}

bool spool_is_asked(struct spool *s)
{
    pthread_mutex_lock(&s->lock);
    bool is_asked = s->is_asked || s->n_requests > s->snapshot.n_requests;
    pthread_mutex_unlock(&s->lock);
    return is_asked;
}

void spool_destroy(struct spool **s)
{
    if (*s != NULL) {
        close_files(*s, (*s)->n_files);
        free((*s)->frames);
        free(*s);
        *s = NULL;
    }
}

/* --- reading --- */

struct spool_snapshot spool_snapshot(struct spool *s)
{
    pthread_mutex_lock(&s->lock);
    struct spool_snapshot snapshot = s->snapshot;
    pthread_mutex_unlock(&s->lock);
    return snapshot;
}

void spool_ask(struct spool *s)
{
    pthread_mutex_lock(&s->lock);
    s->is_asked = true;
    pthread_mutex_unlock(&s->lock);
}

void spool_request(struct spool *s)
{
    pthread_mutex_lock(&s->lock);
    s->n_requests++;
    pthread_mutex_unlock(&s->lock);
}

uint64_t spool_n_requests(struct spool *s)
{
    pthread_mutex_lock(&s->lock);
    uint64_t n_requests = s->n_requests;
    pthread_mutex_unlock(&s->lock);
    return n_requests;
}

uint64_t spool_last(struct spool *s)
{
    pthread_mutex_lock(&s->lock);
    uint64_t last = s->last;
    pthread_mutex_unlock(&s->lock);
    return last;
}

void spool_sent(struct spool *s, uint64_t index)
{
    pthread_mutex_lock(&s->lock);
    s->sent = index;
    pthread_mutex_unlock(&s->lock);
}

/* Copies the first frame with an entry beyond `index`. With `opens`, out->fd is a duplicate that
 * the caller closes; it is negative if the process has run out of descriptors. */
static bool find(struct spool *s, uint64_t index, bool opens, struct frame *out)
{
    pthread_mutex_lock(&s->lock);
    size_t i = count_up_to(s, index);
    bool found = i < s->n_frames;
    if (found) {
        *out = *frame_at(s, i);
        out->fd = opens ? fcntl(out->fd, F_DUPFD_CLOEXEC, 0) : -1;
    }
    pthread_mutex_unlock(&s->lock);
    return found;
}

bool spool_next(struct spool *s, uint64_t index, struct frame_summary *summary, uint64_t *added_ms)
{
    struct frame frame = {0};
    bool found = find(s, index, false, &frame);
    *summary = frame.summary;
    *added_ms = frame.added_ms;
    return found;
}

enum err spool_read(struct spool *s, uint64_t index, struct frame_summary *summary,
                    struct bytes *out, struct err_ctx *ec)
{
    struct frame frame;
    if (!find(s, index, true, &frame)) {
        return ERR_END;
    }
    if (frame.fd < 0) {
        return err_set(ec, ERR_LIMIT, "no file descriptor is free to read the archived log");
    }
    size_t n = FRAME_SUMMARY_BYTES + frame.summary.frame_bytes;
    uint8_t *bytes = bytes_reserve(out, n);
    ssize_t got = pread(frame.fd, bytes, n, (off_t)frame.offset);
    enum err e = got < 0 ? files_fail("read", "the archived log", ec) : OK;
    (void)close(frame.fd); /* only read */
    struct slice rest = slice_of(bytes, got < 0 ? 0 : (size_t)got);
    struct slice packed;
    if (e == OK &&
        (!frame_summary_take(&rest, summary, &packed) || summary->mark != frame.summary.mark)) {
        e = err_set(ec, ERR_CORRUPT, "the archived log is damaged at entry %" PRIu64,
                    frame.summary.first);
    }
    if (e == OK) {
        out->len += n;
    } else {
        forget_up_to(s, frame.summary.last);
    }
    return e;
}

struct search {
    uint64_t index, mark;
};

static enum err note_mark(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    struct search *search = arg;
    if (entry->index != search->index) {
        return OK;
    }
    search->mark = backup_mark(entry->index, entry->term, buf_slice(entry->data));
    return ERR_END;
}

uint64_t spool_mark(struct spool *s, uint64_t index)
{
    struct frame known;
    if (index == 0 || !find(s, index - 1, false, &known) || known.summary.first > index) {
        return 0;
    }
    if (known.summary.last == index) {
        return known.summary.mark;
    }
    struct search search = {.index = index};
    struct frame_summary summary;
    struct bytes frame = {0};
    size_t torn_bytes = 0;
    const struct wal_visitor visit = {.entry = note_mark, .arg = &search};
    bool found = spool_read(s, index - 1, &summary, &frame, NULL) == OK &&
                 archive_decode(bytes_slice(&frame), &visit, &torn_bytes, NULL) == ERR_END;
    bytes_deinit(&frame);
    return found ? search.mark : 0;
}
