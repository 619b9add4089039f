/* report.c - the gauges that say whether this member reaches a peer, and how far a snapshot has come.
 *
 * A new member serves nothing until it has the store, so `pintlectl status` and `pintle up` read
 * these from the leader (recovery/diagnosis/joining.h). etcd_network_active_peers would not do,
 * because it also counts the connections that the peer opens, and a snapshot never travels on those.
 */
#include <stdio.h>
#include <sys/param.h>

#include "api/peer/internal.h"
#include "base/metrics_set.h"
#include "base/text.h"

#define REACHED "pintle_peer_reached"
#define SENT "pintle_peer_snapshot_sent_bytes"
#define SIZE "pintle_peer_snapshot_size_bytes"
#define FAILING "pintle_peer_snapshot_failing"
/* Each attempt fills the buffers on the way, even if nothing arrives. So a failure counts as overcome
 * only when an attempt has come this much further. */
#define OVERCOME_BYTES (8u * SNAPSHOT_PIECE_BYTES)

/* Replaces the peer's series in that family. `error` is NULL for a family without that label. */
static void set(const struct peer *p, const char *name, const char *help, const char *error,
                double value)
{
    if (p->t->cfg.metrics == NULL || p->stranger) {
        return;
    }
    struct bytes labels = {0};
    metrics_label(&labels, "To", p->id_text);
    if (error != NULL) {
        metrics_label(&labels, "error", error);
    }
    bytes_add(&labels, "", 1);
    metrics_set(p->t->cfg.metrics, name, help, (const char *)labels.data, value, p->report.label);
    bytes_deinit(&labels);
}

static void unset(const struct peer *p, const char *const *names)
{
    STRINGS_EACH (name, p->t->cfg.metrics != NULL ? names : NULL) {
        metrics_unset(p->t->cfg.metrics, *name, p->report.label);
    }
}

/* libcurl's texts go on with "after 3 ms", which would make a new series of each attempt. */
static const char *shorten(const char *error, char out[LINK_REASON_BYTES])
{
    const char *rest = strstr(error, " after ");
    (void)snprintf(out, LINK_REASON_BYTES, "%.*s",
                   (int)(rest != NULL ? (size_t)(rest - error) : strlen(error)), error);
    return out;
}

void report_open(struct peer *p)
{
    (void)snprintf(p->report.label, sizeof(p->report.label), "To=\"%s\"", p->id_text);
}

void report_close(struct peer *p)
{
    unset(p, STRINGS(REACHED, SENT, SIZE, FAILING));
}

void report_dial(struct peer *p, const char *error)
{
    char text[LINK_REASON_BYTES];
    if (error == NULL && !p->report.is_reached) {
        report_snapshot_error(p, NULL); /* the peer has restarted, or its way was mended */
    }
    p->report.is_reached = error == NULL;
    set(p, REACHED,
        "1 if this member's last connection to the peer's URL was accepted, and else 0 with the "
        "error.",
        shorten(str_or(error, ""), text), p->report.is_reached);
}

void report_snapshot(struct peer *p, uint64_t sent_bytes, uint64_t size_bytes)
{
    p->report.sent_bytes = sent_bytes;
    if (p->report.snapshot_fails && sent_bytes > p->report.failed_at_bytes + OVERCOME_BYTES) {
        report_snapshot_error(p, NULL);
    }
    set(p, SIZE,
        "Estimated size of the snapshot that is on its way to the peer; 0 until it is known.", NULL,
        (double)MAX(size_bytes, sent_bytes));
    set(p, SENT, "Bytes of the snapshot that is on its way to the peer that were sent so far.",
        NULL, (double)sent_bytes);
}

void report_snapshot_end(struct peer *p)
{
    unset(p, STRINGS(SENT, SIZE));
}

void report_snapshot_error(struct peer *p, const char *error)
{
    struct peer_report *r = &p->report;
    char text[LINK_REASON_BYTES];
    r->snapshot_fails = error != NULL;
    r->failed_at_bytes = error != NULL ? MAX(r->failed_at_bytes, r->sent_bytes) : 0;
    if (error != NULL) {
        set(p, FAILING,
            "1 with the error while no snapshot to the peer has got further than a failed one.",
            shorten(error, text), 1);
    } else {
        unset(p, STRINGS(FAILING));
    }
}
