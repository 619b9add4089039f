/* server.h - the parts of one API server, as its handlers reach them.
 *
 * What        Pointers to the components, and the settings that several of them share.
 *             api/kube/serve creates the components in this order and destroys them in reverse,
 *             after every task has returned and while the loop still runs.
 * Callers     everything in api/kube that handles requests.
 * Thread      An API server has one kube_server for each of its loops, and each is used only there.
 *             The primary one is created first and destroyed last. What a component shares between
 *             loops belongs to the primary's component; the others borrow it when they are created.
 */
#ifndef API_KUBE_REQUEST_SERVER_H
#define API_KUBE_REQUEST_SERVER_H

#include "api/kube/object/val.h"
#include "api/kube/schema/release.h" /* generated: KUBE_VERSION, whose API is served */
#include "api/task/task.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/metrics.h"

#define KUBE_BUILD_VERSION KUBE_VERSION "+pintle." PINTLE_VERSION
#define KUBE_LOOPS_MAX 64u
#define KUBE_UID_BYTES 37u /* the size of a UUID's text, with its NUL */

struct kube_settings {
    const char *advertise_address;
    uint16_t secure_port;
    const char *const *service_ranges; /* one CIDR for each IP family, the primary one first */
    uint16_t node_port_first, node_port_last;
    bool allow_privileged;
    const struct kube_gates *gates; /* see schema/gates.h; may be NULL */
    uint64_t request_timeout_ms;
    uint64_t watch_timeout_min_ms; /* --min-request-timeout */
};

struct kube_server {
    struct kube_settings settings;
    struct kube_server *primary;  /* the server of loop 0, the primary loop; may be this one */
    uint32_t loop_index, n_loops; /* n_loops is 1 to KUBE_LOOPS_MAX */
    struct loop *loop;
    struct task_pool *tasks;
    const struct clock *clock;
    struct logger *log;
    struct metrics *metrics;

    struct kube_changes *changes; /* see deps.h */
    struct kube_registry *registry;
    struct kube_storage *storage;
    struct kube_webhooks *webhooks;
    struct kube_authn *authn;
    struct kube_authz *authz;
    struct kube_admit *admit;
    struct kube_read *read;
    struct kube_write *write;
    struct kube_connect *connect;
    struct kube_discovery *discovery;
    struct kube_aggregate *aggregate;
    struct kube_definitions *definitions;
    struct kube_housekeeping *housekeeping;
    const struct kube_custom_hooks *custom_hooks; /* see custom.h */

    uint64_t random[128]; /* private: random words that were read from the kernel in one call */
    size_t n_random;      /* private: unused words of `random` */
};

/* Wall-clock time since 1970. */
int64_t kube_now_s(const struct kube_server *server);
int64_t kube_now_us(const struct kube_server *server);
/* Unpredictable bits. */
uint64_t kube_random(struct kube_server *server);
/* A version 4 UUID. */
const char *kube_new_uid(struct kube_server *server, struct arena *a);
/* `prefix`, cut to 58 bytes, and five random characters: a name for generateName. */
const char *kube_generate_name(struct kube_server *server, struct arena *a, const char *prefix);

#endif
