/* object.h - the names of the objects in a bucket.
 *
 * What        A name says all that the decisions need, so a listing is enough to make them.
 * Callers     recovery/offsite; pintleutl.
 * Thread      any.
 * Invariants  A name holds its content's checksum, so no upload replaces an object by another.
 * Format      docs/internals/backups.md#objects
 */
#ifndef RECOVERY_OFFSITE_OBJECT_H
#define RECOVERY_OFFSITE_OBJECT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

#define OFFSITE_NAME_BYTES 224u
#define OFFSITE_ORIGIN_MASK 0xfffu /* the part of an origin that a name has room for */

/* One timeline of the log, and one folder. A store that was reset to an older image keeps the name of
 * its history, and continues in a new branch. */
struct offsite_history {
    uint64_t name;
    uint32_t branch;
};

enum offsite_kind { OFFSITE_SNAPSHOT, OFFSITE_PIECE };

struct offsite_object {
    struct offsite_history history;
    enum offsite_kind kind;
    uint64_t index;   /* of its last entry */
    int64_t revision; /* at that entry; of a snapshot of release 0.4, possibly a little later */
    uint64_t time_ms; /* Unix time; it holds no later write */
    uint64_t first;   /* PIECE: the index of its first entry */
    uint64_t mark;    /* PIECE: of its last entry (backup/stamp.h) */
    int64_t due_s;    /* SNAPSHOT: the time in the schedule that it satisfies; 0: none */
    uint64_t member;  /* an offsite_tag; from release 0.4, the uploader's id */
    uint32_t sum;     /* CRC-32C, before encryption */
    uint32_t keys;    /* a hash of those that it is encrypted to; 0: it is not */
    /* Not in the name. */
    uint64_t bytes;
    int64_t stored_s;   /* Unix time by the bucket's clock; 0: unknown */
    uint64_t listed_ms; /* SNAPSHOT: when the uploader first saw it; monotonic */
    bool is_spoiled;    /* it is cut, or a reader could not use it */
};

/* The objects of one history, as offsite_compare orders them. Borrowed. */
struct offsite_set {
    struct offsite_object *objects;
    size_t n;
};

struct offsite_name {
    char text[OFFSITE_NAME_BYTES];
};

static inline bool offsite_history_eq(struct offsite_history a, struct offsite_history b)
{
    return a.name == b.name && a.branch == b.branch;
}

void offsite_name_add(struct offsite_name *name, const char *format, ...) PRINTF_LIKE(2, 3);
/* Read the number behind `before`, and advance. 0 if that text is not next. */
uint64_t offsite_name_take(const char **at, const char *before, int base);

struct offsite_name offsite_history_text(struct offsite_history history);
/* Read the name of a history's folder, with its slash. false: it is another folder. */
bool offsite_history_parse(const char *folder, struct offsite_history *out);
/* What the names of one kind begin with. */
struct offsite_name offsite_folder(struct offsite_history history, enum offsite_kind kind);
/* Sorts after the names of that kind up to `index`, and before all later ones. */
struct offsite_name offsite_name_after(struct offsite_history history, enum offsite_kind kind,
                                       uint64_t index);
struct offsite_name offsite_name_of(const struct offsite_object *object);
/* false: offsite_name_of gives no such name. */
bool offsite_name_parse(const char *name, struct offsite_object *out);
/* The origin of a piece is its uploader's id. That of a snapshot is the mark of its last entry, or 0.
 * `bytes` is the size in the bucket. A snapshot is routine unless it was requested. */
uint64_t offsite_tag(uint64_t origin, uint64_t bytes, bool is_routine);
/* 0: unknown. */
uint64_t offsite_origin(const struct offsite_object *object);
/* false for all objects of release 0.4, whose names do not tell. */
bool offsite_is_routine(const struct offsite_object *object);
/* Whether it is listed as empty, or with another size than its name gives. */
bool offsite_is_cut(const struct offsite_object *object);
/* For qsort: by history, snapshots first, then by index. */
int offsite_compare(const void *a, const void *b);

#endif
