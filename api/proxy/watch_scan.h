/* watch_scan.h - the revisions of a WatchResponse that passes by in pieces.
 *
 * What        Finds the header's revision, and those of the first and the last event, without
 *             keeping any of the message's bytes.
 * Callers     api/proxy.   Thread  pure.
 * Source      etcd's rpc.proto and kv.proto.
 */
#ifndef API_PROXY_WATCH_SCAN_H
#define API_PROXY_WATCH_SCAN_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

enum watch_scan_place { SCAN_RESPONSE, SCAN_HEADER, SCAN_EVENT, SCAN_KV, SCAN_PLACES };

struct watch_scan {
    uint64_t len, at; /* the size of the message, and how much of it was fed */
    int64_t header_revision, first_revision, last_revision; /* 0: none was found */
    bool is_malformed;
    /* Private. */
    enum watch_scan_place place;
    uint64_t ends[SCAN_PLACES]; /* where each open message ends */
    uint64_t tag;               /* of the field whose value is being read; 0: a tag is being read */
    uint64_t varint, skip;
    unsigned shift;
};

void watch_scan_begin(struct watch_scan *s, uint64_t len);
/* The next bytes of the message. */
void watch_scan_feed(struct watch_scan *s, struct slice piece);

#endif
