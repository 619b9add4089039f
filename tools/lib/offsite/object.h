/* object.h - the names of the objects in a bucket.
 *
 * What        A name says all that the decisions need, so a listing is enough to make them.
 * Callers     tools/lib/offsite; pintleutl.
 * Thread      any.
 * Invariants  A name holds its content's checksum, so no upload replaces an object by another.
 * Format      docs/offsite.md#objects
 */
#ifndef TOOLS_LIB_OFFSITE_OBJECT_H
#define TOOLS_LIB_OFFSITE_OBJECT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define OFFSITE_NAME_BYTES 224u

/* One course of the log, and one folder. A store that was reset to an older image keeps the name of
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
    int64_t revision; /* at that entry; of a snapshot, possibly a little later */
    uint64_t time_ms; /* Unix time; it holds no later write */
    uint64_t first;   /* PIECE: the index of its first entry */
    uint64_t mark;    /* PIECE: of its last entry (backup/stamp.h) */
    int64_t due_s;    /* SNAPSHOT: the time in the schedule that it satisfies; 0: none */
    uint64_t member;  /* who uploaded it */
    uint32_t sum;     /* CRC-32C, before encryption */
    uint32_t keys;    /* a hash of those that it is encrypted to; 0: it is not */
    /* Not in the name. */
    uint64_t bytes;
    bool is_spoiled; /* a reader could not use it */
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
/* For qsort: by history, snapshots first, then by index. */
int offsite_compare(const void *a, const void *b);

#endif
