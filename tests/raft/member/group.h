/* group.h - up to five members on one thread, with a network that a test steers.
 *
 * What        Each step is one millisecond: messages of the last step arrive, every member takes
 *             its turns, and its log becomes durable. Timeouts are the server's defaults.
 * Callers     the tests of this folder.
 * Thread      the test's own.
 */
#ifndef TESTS_RAFT_MEMBER_GROUP_H
#define TESTS_RAFT_MEMBER_GROUP_H

#include "tests/raft/member/fixture.h"

enum { GROUP_MAX = 5, GROUP_ELECTION_MS = 1000, GROUP_QUEUE_MAX = 4096 };

enum fate { DELIVER, DROP, HOLD };

struct group_node {
    struct fixture f;
    struct group *group;
    struct member_transport transport;
    struct backend_mem_disk *disk; /* owned; for snapshots */
    struct store_place place;
    struct wal *wal; /* owned */
    struct wal_request *requests[GROUP_QUEUE_MAX];
    size_t n_requests;
    struct member_op *store_op;
    struct ask install;
    bool dead;
    bool log_hangs; /* clear it before group_destroy */
};

struct group {
    struct group_node nodes[GROUP_MAX];
    size_t n;
    struct raft_message *wire[GROUP_QUEUE_MAX]; /* owned; oldest first */
    size_t n_wire;
    /* Asked at each step about each message on the wire. NULL delivers all. */
    enum fate (*fate)(const struct raft_message *m);
    enum peer_proposals proposals; /* what the members believe of each other */
    size_t n_bound_sent;           /* proposals with a term */
};

/* `n` members that are ready, led by member 0. */
struct group *group_create(size_t n);
void group_destroy(struct group *g);
void group_run(struct group *g, unsigned ms);
/* Member `i` campaigns now, after all have forgotten their leader, and wins. */
void group_elect(struct group *g, size_t i);
/* Member `i` stops, and the others get the evidence. */
void group_kill(struct group *g, size_t i);
/* The living members that lead. */
size_t group_leaders(const struct group *g);
struct member *group_member(struct group *g, size_t i);

/* What a disk image keeps of a member. */
struct group_image {
    struct vfs *disk;      /* owned */
    struct backend *store; /* owned */
};
/* Commits the store of member `i`, which may be dead, and copies it together with the log. */
struct group_image group_image(struct group *g, size_t i);
/* Member `i` starts again from the image, which is taken. */
void group_start_from(struct group *g, size_t i, struct group_image image);

#endif
