/* keyspace.h - what requests do to the keys of the model, and the replies that they must get.
 *
 * It follows the rules of etcd and shares no code with the engine. Replies are encoded without
 * their headers, as the engine gives them. Changes get the revision after that of the model, which
 * the caller then advances if keyspace_revision has moved.
 */
#ifndef TESTS_SIM_KEYSPACE_H
#define TESTS_SIM_KEYSPACE_H

#include "tests/sim/sim.h"

/* The model's revision, or the next one if the current entry has changed something. */
int64_t keyspace_revision(const struct model *m);

#define KEYSPACE_BARE 0u
/* Append the event's KeyValue as this field of a message, or by itself with KEYSPACE_BARE. */
void keyspace_encode(const struct sim *s, const struct model_event *e, uint32_t field,
                     struct bytes *out);

/* The error that a range at revision `wanted` must get. */
enum err keyspace_check_revision(int64_t wanted, int64_t live, int64_t compacted);
/* Append the `kvs` fields of a range that is opened at revision `live`. */
struct range_info keyspace_range(const struct sim *s, const struct model *m,
                                 const Etcdserverpb__RangeRequest *r, int64_t live,
                                 struct bytes *kvs);
enum err keyspace_put(struct sim *s, struct model *m, const Etcdserverpb__PutRequest *r,
                      struct bytes *reply);
void keyspace_delete(const struct sim *s, struct model *m,
                     const Etcdserverpb__DeleteRangeRequest *r, struct bytes *reply);
void keyspace_delete_leased(struct model *m, int64_t lease);
enum err keyspace_txn(struct sim *s, struct model *m, const Etcdserverpb__TxnRequest *t,
                      struct bytes *reply);
/* A txn without writes, at a member that has applied the entry `at`. */
enum err keyspace_read_txn(struct sim *s, struct model *m, const Etcdserverpb__TxnRequest *t,
                           const struct canon_entry *at, struct bytes *reply);

#endif
