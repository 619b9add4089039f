/* server.c - the time and the random names that handlers need. */
#include "api/kube/request/server.h"

#include <errno.h>
#include <sys/random.h>

#include "base/uuid.h"

#define NAME_PREFIX_MAX 58u
#define NAME_SUFFIX_LEN 5u

int64_t kube_now_us(const struct kube_server *server)
{
    return (int64_t)(clock_wall_ns(server->clock) / 1000u);
}

int64_t kube_now_s(const struct kube_server *server)
{
    return kube_now_us(server) / 1000000;
}

uint64_t kube_random(struct kube_server *server)
{
    while (server->n_random == 0) {
        ssize_t bytes = getrandom(server->random, sizeof(server->random), 0);
        ASSERT(bytes >= 0 || errno == EINTR);
        server->n_random = bytes > 0 ? (size_t)bytes / sizeof(server->random[0]) : 0;
    }
    return server->random[--server->n_random];
}

const char *kube_new_uid(struct kube_server *server, struct arena *a)
{
    return uuid_of_bits(a, kube_random(server), kube_random(server));
}

const char *kube_generate_name(struct kube_server *server, struct arena *a, const char *prefix)
{
    static const char alphabet[] = "bcdfghjklmnpqrstvwxz2456789"; /* no vowels, so no words */
    size_t len = strnlen(prefix, NAME_PREFIX_MAX);
    char *name = memcpy(xarena_calloc(a, len + NAME_SUFFIX_LEN + 1, 1), prefix, len);
    uint64_t bits = kube_random(server);
    for (size_t i = 0; i < NAME_SUFFIX_LEN; i++) {
        name[len + i] = alphabet[bits % (sizeof(alphabet) - 1)];
        bits /= sizeof(alphabet) - 1;
    }
    return name;
}
