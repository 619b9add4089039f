/* note.h - small files beside the log.
 *
 * What        A note is a row of 64-bit numbers followed by their hash. It fits one sector.
 * Callers     wal/witness.c; raft/member and recovery/migrate for the note HISTORY.
 * Thread      any, but one writer for each note.
 * Format      docs/internals/wal-format.md
 */
#ifndef WAL_NOTE_H
#define WAL_NOTE_H

#include "wal/wal.h"

#define WAL_NOTE_NUMBERS_MAX 13u
#define WAL_NOTE_BYTES_MAX ((WAL_NOTE_NUMBERS_MAX + 1u) * sizeof(uint64_t))

/* The note that names the log's history: name, origin and mixed (engine/history_name.h). */
#define WAL_NOTE_HISTORY "HISTORY"
#define WAL_NOTE_HISTORY_NUMBERS 3u

/* The file's content. Returns its length. */
size_t wal_note_encode(const uint64_t *numbers, size_t n, uint8_t out[WAL_NOTE_BYTES_MAX]);

/* Errors: ERR_NOT_FOUND; ERR_CORRUPT, it is damaged; ERR_IO. */
MUST_CHECK enum err wal_note_read(struct vfs *vfs, const char *dir, const char *name,
                                  uint64_t *numbers, size_t n, struct err_ctx *ec);

/* Replace the note durably and atomically. */
MUST_CHECK enum err wal_note_write(struct vfs *vfs, const char *dir, const char *name,
                                   const uint64_t *numbers, size_t n, struct err_ctx *ec);

/* Remove the note durably, if it exists. */
MUST_CHECK enum err wal_note_remove(struct vfs *vfs, const char *dir, const char *name,
                                    struct err_ctx *ec);

#endif
