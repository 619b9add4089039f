/* status_guard.c - client-go opens the error stream first. Other sessions stay as they are. */
#include "api/kube/connect/status_guard.h"

#include <sys/param.h>
#include <zlib.h>

#define HEADERS_AT 18u /* in a SYN_STREAM frame; a zlib stream begins there */
#define ZLIB_HAS_DICTIONARY 0x20u
#define ERROR_HEADERS "\0\0\0\1\0\0\0\12streamtype\0\0\0\5error"

/* Zeros stand in for SPDY's dictionary, so only the bytes that do not come from it are known. The
 * length and the first letter of "error" are enough to tell it from the other stream types. */
static bool opens_error_stream(struct status_guard *guard, uint32_t id)
{
    static const uint8_t dictionary[2048] = {0};
    struct slice rest = slice_of(guard->opening, guard->n_opening);
    struct spdy_event first;
    size_t at = HEADERS_AT + ((guard->opening[HEADERS_AT + 1] & ZLIB_HAS_DICTIONARY) != 0 ? 6 : 2);
    if (!spdy_read(&(struct spdy_reader){0}, &rest, &first) || first.type != SPDY_SYN_STREAM ||
        first.id != id || guard->n_opening - rest.len < at) {
        return false;
    }
    uint8_t headers[sizeof(ERROR_HEADERS)] = {0};
    z_stream z = {.next_in = guard->opening + at,
                  .avail_in = (uInt)(guard->n_opening - rest.len - at),
                  .next_out = headers,
                  .avail_out = sizeof(headers)};
    bool is_read = inflateInit2(&z, -MAX_WBITS) == Z_OK &&
                   inflateSetDictionary(&z, dictionary, sizeof(dictionary)) == Z_OK &&
                   inflate(&z, Z_SYNC_FLUSH) == Z_OK && z.total_out == sizeof(headers) - 1;
    inflateEnd(&z);
    return is_read && headers[sizeof(headers) - sizeof("error")] == 'e';
}

void status_guard_from_client(struct status_guard *guard, struct slice piece)
{
    size_t n = MIN(piece.len, sizeof(guard->opening) - guard->n_opening);
    if (n > 0) {
        memcpy(guard->opening + guard->n_opening, piece.data, n);
        guard->n_opening += n;
    }
}

void status_guard_from_server(struct status_guard *guard, struct slice piece, struct bytes *out)
{
    struct slice rest = piece;
    struct spdy_event event = {0};
    while (guard->is_waiting && spdy_read(&guard->reader, &rest, &event)) {
        guard->is_waiting = event.type != SPDY_SYN_REPLY;
    }
    bytes_add(out, piece.data, piece.len - rest.len);
    if (!guard->is_waiting && event.type == SPDY_SYN_REPLY && !event.ends &&
        opens_error_stream(guard, event.id)) {
        spdy_write_data(out, event.id, slice_str(" "), false);
    }
    bytes_add(out, rest.data, rest.len);
}
