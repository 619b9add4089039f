/* watch_spec.h - what a request to create a watch asks of the hub.
 *
 * What        Its range, start revision, filters and wish for previous values.
 * Callers     api/etcd/watch.c.   Thread  any; it is pure.
 */
#ifndef API_ETCD_WATCH_SPEC_H
#define API_ETCD_WATCH_SPEC_H

#include "api/proto/rpc.pb-c.h"
#include "engine/watch.h"

/* The result borrows the request's keys, and has no owner yet. */
struct watch_spec watch_spec_of(const Etcdserverpb__WatchCreateRequest *q);
/* Whether its range can hold no key. */
bool watch_spec_is_empty(const struct watch_spec *spec);

#endif
