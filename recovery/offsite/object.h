/* object.h - the names of the backup objects in an S3 bucket.
 *
 * What        A bucket holds two kinds of backup objects: snapshots, and "pieces" of the archived
 *             log, each with a few seconds of consecutive entries. An object's name has all that is
 *             needed to decide what to upload, remove or restore, so a listing is enough for that.
 * Callers     recovery/offsite; pintleutl.
 * Thread      any.
 * Invariants  A name includes the checksum of its content, so an upload never replaces an object by
 *             a different one.
 * Format      docs/reference/backups.md#objects
 */
#ifndef RECOVERY_OFFSITE_OBJECT_H
#define RECOVERY_OFFSITE_OBJECT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

#define OFFSITE_NAME_BYTES 224u
#define OFFSITE_ORIGIN_MASK 0xfffu /* the bits of an origin that a name holds; see offsite_tag */

/* Identifies one folder in the bucket, which holds one line of the log's development. `name` is
 * that of the store's history (engine/history_name.h). A store that was reset to an older disk
 * image keeps that name, but its log then diverges from the folder's. It continues in a new folder
 * with a higher `branch`. */
struct offsite_history {
    uint64_t name;
    uint32_t branch;
};

enum offsite_kind { OFFSITE_SNAPSHOT, OFFSITE_PIECE };

struct offsite_object {
    struct offsite_history history;
    enum offsite_kind kind;
    uint64_t index;   /* of its last entry */
    int64_t revision; /* at that entry; of a snapshot without a tag, possibly a little later */
    uint64_t time_ms; /* Unix time; it holds no later write */
    uint64_t first;   /* PIECE: the index of its first entry */
    uint64_t mark;    /* PIECE: the backup_mark of its last entry (backup/frame_summary.h) */
    int64_t due_s;    /* SNAPSHOT: the scheduled time that it is the backup for; 0: none */
    uint64_t member;  /* the result of offsite_tag, or else the uploader's id */
    uint32_t sum;     /* CRC-32C, before encryption */
    uint32_t keys;    /* a hash of the recipients that it is encrypted to; 0: not encrypted */
    /* The remaining fields are not part of the name. */
    uint64_t bytes;
    int64_t stored_s;   /* Unix time by the bucket's clock; 0: unknown */
    uint64_t first_ms;  /* of a run (chain_extend): the time of its first piece; otherwise 0 */
    uint64_t listed_ms; /* SNAPSHOT: when the uploader first saw it; monotonic */
    bool is_spoiled;    /* it is truncated (offsite_is_cut), or a reader found it unusable */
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
/* If the text at *at begins with `before`, parse the number after that and advance *at. Otherwise
 * return 0. */
uint64_t offsite_name_take(const char **at, const char *before, int base);

struct offsite_name offsite_history_text(struct offsite_history history);
/* Parse the name of a history's folder, with its final slash. false: it is not such a name. */
bool offsite_history_parse(const char *folder, struct offsite_history *out);
/* The prefix of the names of a history's objects of one kind. */
struct offsite_name offsite_folder(struct offsite_history history, enum offsite_kind kind);
/* A string that sorts after the names of that kind's objects that end at or before `index`, and
 * before all later ones. A listing can start after it. */
struct offsite_name offsite_name_after(struct offsite_history history, enum offsite_kind kind,
                                       uint64_t index);
struct offsite_name offsite_name_of(const struct offsite_object *object);
/* Parse an object's name. false: it is not a name that offsite_name_of would produce. */
bool offsite_name_parse(const char *name, struct offsite_object *out);
/* The tag in an object's name, which packs three facts into one field. Buckets may still hold
 * objects that release 0.4 stored, which have the uploader's id there, and so no tag.
 * `origin` is the uploader's id for a piece. For a snapshot it is the mark of its
 * last entry, or 0 if that is unknown. `bytes` is the object's size in the bucket, so that a
 * listing reveals a truncated object. A snapshot is routine unless backup_request has asked for it,
 * and a piece is unless it has a gap in its times (offsite_has_gap). */
uint64_t offsite_tag(uint64_t origin, uint64_t bytes, bool is_routine);
/* The bits of the origin that the object's tag holds; 0: unknown. */
uint64_t offsite_origin(const struct offsite_object *object);
/* Whether the object's tag says that it is routine. false for an object without a tag. */
bool offsite_is_routine(const struct offsite_object *object);
/* Whether it is a piece that does not prove every time from the previous piece's to its own. Release
 * 0.7 ignores this mark, and never sets it. */
bool offsite_has_gap(const struct offsite_object *object);
/* Whether the object's time is far beyond the one at which the bucket stored it. A later time of the
 * bucket shows nothing, because an upload may be delayed, and a bucket may be a later copy. */
bool offsite_is_postdated(const struct offsite_object *object);
/* The earlier of an object's two times, so that one fast clock cannot date it in the future. */
uint64_t offsite_time_of(const struct offsite_object *object);
/* Whether the object is truncated: the bucket lists it as empty, or with another size than its name
 * gives. */
bool offsite_is_cut(const struct offsite_object *object);
/* For qsort: by history, snapshots first, then by index. */
int offsite_compare(const void *a, const void *b);

#endif
