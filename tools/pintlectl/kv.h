/* kv.h - the requests of get, put and del.
 *
 * What        From flags and words to a message; the same for the commands and for the operations
 *             of txn.
 * Callers     kv.c, txn.c.
 * Thread      one.
 * Invariants  What a request points at lies in the arena of its flags, or in the words.
 * Source      cli.md 6, 7.
 */
#ifndef TOOLS_PINTLECTL_KV_H
#define TOOLS_PINTLECTL_KV_H

#include "api/proto/rpc.pb-c.h"
#include "tools/pintlectl/ctl.h"

/* The key, and the value or the range's end. In a transaction they may have zero bytes, so the
 * texts in a flag_set are not enough. An absent one is empty. */
struct kv_args {
    struct slice key, second;
};

/* They end the program when the words are wrong. The caller has checked the command's arity. */
void kv_get_request(const struct flag_set *f, struct kv_args args, Etcdserverpb__RangeRequest *out);
void kv_put_request(const struct flag_set *f, struct kv_args args, Etcdserverpb__PutRequest *out);
void kv_del_request(const struct flag_set *f, struct kv_args args, Etcdserverpb__DeleteRangeRequest *out);

#endif
