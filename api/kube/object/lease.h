/* lease.h - when the API server saw a Lease's renewal, by its own clock and not by the holder's
 * renewTime.
 *
 * What        Reads the server's time from the Lease's managed fields.
 * Callers     the kubelet, and `status`.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_LEASE_H
#define API_KUBE_OBJECT_LEASE_H

#include "api/kube/object/timestamp.h"

/* The server's time of the last renewal; TIMESTAMP_ZERO if it is unknown. */
static inline int64_t lease_written_us(const struct val *lease)
{
    int64_t written_us = TIMESTAMP_ZERO;
    VAL_EACH (entry, val_at(lease, "metadata.managedFields")) {
        if (val_get(val_get(val_at(entry, "fieldsV1"), "f:spec"), "f:renewTime") != NULL) {
            written_us = timestamp_at(entry, "time");
        }
    }
    return written_us;
}

#endif
