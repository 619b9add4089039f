/* spdy.h - the frames of SPDY/3.1 that a client of a kubelet's exec needs.
 *
 * What        Opens streams, sends data, and reads frames in pieces without gathering them.
 *             Kubernetes uses no flow control, and its servers send no headers that matter.
 * Callers     channels.c, status_guard.c.
 * Thread      its owner's.
 * Source      SPDY Protocol, Draft 3.1, section 2.
 */
#ifndef API_KUBE_CONNECT_SPDY_H
#define API_KUBE_CONNECT_SPDY_H

#include "base/slice.h"

#define SPDY_DATA_BYTES_MAX 0xffffffu /* the most payload that one frame can carry */

enum spdy_type {
    SPDY_DATA = 0,
    SPDY_SYN_STREAM = 1,
    SPDY_SYN_REPLY = 2,
    SPDY_RST_STREAM = 3,
    SPDY_PING = 6,
};

struct spdy_event {
    unsigned type;     /* an enum spdy_type, or another frame type, which can be ignored */
    uint32_t id;       /* the ID of the stream, or of the ping */
    struct slice data; /* DATA: the next piece, borrowed from the input */
    bool ends;         /* nothing more comes on that stream */
};

/* Zero-initialise. */
struct spdy_reader {
    uint8_t head[12]; /* the frame's header, and the first word of a control frame's payload */
    size_t n_head;
    uint32_t n_payload; /* how many bytes of this frame's payload have been read */
};

/* Take bytes from *in up to the next event. Returns false when the input is used up. */
bool spdy_read(struct spdy_reader *reader, struct slice *in, struct spdy_event *out);

/* These append one frame. `first` is true for the first stream of a connection. */
void spdy_write_open(struct bytes *out, uint32_t id, const char *stream_type, bool first);
void spdy_write_data(struct bytes *out, uint32_t id, struct slice data, bool ends);
void spdy_write_ping(struct bytes *out, uint32_t id);

#endif
