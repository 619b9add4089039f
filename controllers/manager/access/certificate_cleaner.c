/* certificate_cleaner.c - delete old certificate signing requests. */
#include "controllers/manager/all.h"

#define REQUESTS KUBE_RESOURCE(certificatesigningrequests)
#define SETTLED_US (3600 * TIMESTAMP_SECOND)  /* for one that is issued, denied or failed */
#define WAITING_US (86400 * TIMESTAMP_SECOND) /* for one that lacks a decision or a signature */

static int64_t expires_us(const struct val *request)
{
    int64_t created_us = meta_created_us(request);
    int64_t first_us =
        val_count(request, "status.conditions") == 0 ? created_us + WAITING_US : INT64_MAX;
    VAL_EACH (condition, val_at(request, "status.conditions")) {
        const char *type = val_str(condition, "type");
        bool waits = str_eq(type, "Approved") && val_slice(request, "status.certificate").len == 0;
        int64_t since_us = timestamp_at(condition, "lastUpdateTime");
        int64_t end_us =
            (since_us > created_us ? since_us : created_us) + (waits ? WAITING_US : SETTLED_US);
        if (str_in(type, STRINGS("Approved", "Denied", "Failed")) && end_us < first_us) {
            first_us = end_us;
        }
    }
    return first_us;
}

static void sync_request(struct sync *s)
{
    const struct val *request = sync_object(s, REQUESTS);
    if (request == NULL || meta_is_deleting(request)) {
        return;
    }
    if (expires_us(request) > s->now_us) {
        sync_enqueue_at(s, s->key, expires_us(request));
    } else {
        act_delete_unchanged(s, REQUESTS, request);
    }
}

static const struct controller_watch watches[] = {{REQUESTS, sync_enqueue_object}, {0}};

const struct controller certificate_cleaner_controller = {
    .name = "certificatesigningrequest-cleaner-controller",
    .alias = "csrcleaner",
    .account = "certificate-controller",
    .watches = watches,
    .sync = sync_request,
};
