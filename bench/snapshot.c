/* snapshot.c - the command snapshot. It writes no file, so the disk is left to the servers. */
#include <inttypes.h>
#include <stdio.h>

#include "bench/fleet.h"

enum { REPLY_BLOB = 3 };

int bench_snapshot(const struct options *o)
{
    struct bench b;
    if (!bench_open(&b, o)) {
        return 1;
    }
    struct client_stream *stream = NULL;
    bool asked =
        client_stream_open(b.client, "/etcdserverpb.Maintenance/Snapshot", &stream) == OK &&
        client_stream_send(stream, slice_str("")) == OK && client_stream_half_close(stream) == OK;
    fleet_require(asked, "the connection was lost");
    struct bytes reply = {0};
    uint64_t blob_bytes = 0;
    /* A server may read a large store once before it sends anything, so --seconds can allow more. */
    uint32_t wait_ms = o->seconds * 1000u > CALL_MS ? o->seconds * 1000u : CALL_MS;
    while (client_stream_recv(stream, wait_ms, &reply) == OK) {
        blob_bytes += fleet_field(bytes_slice(&reply), REPLY_BLOB).bytes.len;
    }
    const struct client_status *end = client_stream_status(stream);
    fleet_require(end != NULL, "the server does not answer");
    fleet_require(end->code == CLIENT_CODE_OK, end->text);
    printf("bytes=%" PRIu64 "\n", blob_bytes);
    bytes_deinit(&reply);
    bench_close(&b);
    return 0;
}
