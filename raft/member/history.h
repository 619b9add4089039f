/* history.h - which lineage a member belongs to, and ignoring the members of all others.
 *
 * What        A lineage, which identifiers and the manual call a history, is all that descends from
 *             one bootstrap, restore or forced start. Cluster and member ids follow from the flags,
 *             so they do not tell lineages apart, and raft would mix their logs. The first leader
 *             therefore puts a random name into its first entry, the "first elected entry".
 *             Every message carries the sender's name in its lineage header (stamp.h), and messages
 *             of another lineage are dropped. A cluster that began with etcd, or before data format 3,
 *             gets a name once all its members can store one.
 * Callers     raft/member; tools/pintleutl, to recognize a term's first entry.
 * Thread      the member loop, except history_note.
 * Invariants  Only a forced start (force.h) changes a name that is known. The store commits the
 *             name no later than the first elected entry, and the name is then copied to the file
 *             HISTORY beside the log.
 * Source      raft/README.md, "Lineages"
 */
#ifndef RAFT_MEMBER_HISTORY_H
#define RAFT_MEMBER_HISTORY_H

#include "engine/history_name.h"
#include "raft/member/member.h"

/* A member of another lineage is no longer reported after this many election timeouts without a
 * message from it. */
#define HISTORY_FOREIGN_TIMEOUTS 10u

struct member_history {
    struct history known; /* this member's lineage; the engine has the same value */
    /* The lineage is still uncommitted: neither a name nor an entry of an elected leader is known
     * to be committed. */
    bool young;
    uint64_t origin;      /* a hash of the store's initial state; used while `young` */
    uint64_t first_index; /* of the first elected entry, if this process saw it commit */
    /* After a forced start, the entries up to this index must leave raft's memory, so that no
     * follower gets the one with the old name. 0: there are none. */
    uint64_t stale_index;
    struct raft_ids ran; /* the members that have published their client URLs, and so have run */
    /* On a leader whose lineage has no name: the members that have said in `nameless_term` that
     * they know none either. */
    struct raft_ids nameless;
    uint64_t nameless_term;
    struct {
        uint64_t id, heard_ms;
    } foreign_peers[RAFT_MEMBERS_MAX];
    size_t n_foreign_peers;

    /* Store thread. */
    struct vfs *vfs;      /* that of the log's folder */
    struct history noted; /* the contents of the file HISTORY */
};

/* Reads the lineage from the store and from the file HISTORY, which is ignored if it is unreadable.
 * Call it after the engine is opened, and before the log is changed. ERR_FOREIGN: the two name
 * different lineages or origins. ERR_CORRUPT, ERR_IO: the store cannot be read. */
MUST_CHECK enum err history_open(struct member *m, struct err_ctx *ec);

/* For a forced start: draw the lineage that it begins, and replace this member's lineage by that
 * one. */
struct history history_draw_forced(const struct member *m);
void history_rename(struct member *m, struct history history);

/* Call it once raft is created, when a forced start can no longer change the name. */
void history_start(struct member *m);

/* Gives raft the entry with a new name, which it appends if this member becomes the lineage's first
 * leader. */
void history_offer_name(struct member *m);

/* The oldest entry in raft's memory whose term is above that of the founding entries; NULL if there
 * is none. */
const struct raft_entry *history_first_elected(const struct member *m);

/* On a leader whose lineage has no name: draws one once every member has said in this term that it
 * has none, so that no second name can exist. */
void history_name_late(struct member *m);

/* Adopts the name in the first elected entry, once that is committed. Call it before entries are
 * applied, so that the store never has that entry without the name. */
void history_settle(struct member *m);

/* Whether the first elected entry is committed and durable here. Only then may the member publish
 * itself. Otherwise a crash could leave it without a name although its peers have seen it run, and
 * they would take it for an emptied or restored member. */
bool history_is_durable(const struct member *m);

/* Adds the lineage header to an outgoing message. */
void history_stamp(struct member *m, struct raft_message *message);

/* Whether raft may process `message`. It may also change a request for a vote so that raft refuses
 * it. */
bool history_admits(struct member *m, struct raft_message *message);

/* Learns the lineage's name, or that it is mixed, from the header of a message that raft has
 * accepted. */
void history_received(struct member *m, const struct raft_message *message);

/* The lineage of the store that comes with a MsgSnap. Any thread. */
struct history history_of_snapshot(const struct raft_message *message);

/* Call it when the engine has switched to the store that came with the MsgSnap `message`. */
void history_installed(struct member *m, const struct raft_message *message);

/* Call it when the membership has changed or a member has published itself, to update `ran`.
 * That has to come before raft_applied (raft_doubt_published). */
void history_members_changed(struct member *m);

/* Whether a message from `id` was recently dropped because it came from another lineage. */
bool history_is_foreign_peer(const struct member *m, uint64_t id);

/* Call it once a turn. It drops the entries up to `stale_index`, calls history_name_late, and stops
 * reporting foreign members that have gone silent. */
void history_turn(struct member *m);

/* Updates the file HISTORY after a commit of the store. Store thread. */
void history_note(struct member *m);

/* Whether `data` is that of an entry that names a lineage. If so, *out gets the name and the
 * origin. */
bool history_entry_decode(struct slice data, struct history *out);

/* The first entry for a later term, with a new id (forks.h). The caller owns it. */
struct buf *history_draw_term_entry(const struct member *m);

/* The id in the data of a term's first entry; 0 if it has none. A lineage's name is the id of its
 * first term. Any thread. */
uint64_t history_term_id(struct slice data);

#endif
