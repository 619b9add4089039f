/* tls_names.c - see tls_names.h. */
#include "api/http/tls_names.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/srv/resolve.h"
#include "base/mem.h"

struct tls_ask {
    struct loop *loop;
    struct lookup *lookup; /* owned */
    unsigned *n_running;
    char address[TLS_ADDRESS_BYTES];
    struct tls_sans sans;
    size_t n_tried; /* of the certificate's names */
    void (*answered)(void *owner, bool right, const char *reason);
    void *owner;
    char why[128];
};

static void on_addresses(void *arg, const struct resolved *result);

/* A lookup has ended: answer, or try the next name. */
static void go_on(struct tls_ask *a, bool right)
{
    a->lookup = NULL;
    while (!right && a->sans.names[a->n_tried] != NULL) {
        const char *name = a->sans.names[a->n_tried++];
        if (name[0] != '*') {
            a->lookup = resolve_host(loop_uv(a->loop), name, 0, on_addresses, a);
            return;
        }
    }
    char reason[TLS_REASON_BYTES];
    tls_place_reason(&a->sans, a->address, a->why, reason);
    a->answered(a->owner, right, reason);
    tls_ask_forget(a);
}

static void on_addresses(void *arg, const struct resolved *result)
{
    struct tls_ask *a = arg;
    if (result->err != OK) {
        (void)snprintf(a->why, sizeof(a->why), "%.*s", (int)sizeof(a->why) - 1, result->ec.text);
    }
    bool right = false;
    struct slice all = result->all;
    for (const char *ip; !right && (ip = resolve_next(&all)) != NULL;) {
        right = strcmp(ip, a->address) == 0;
    }
    go_on(a, right);
}

static void on_own_names(void *arg, const struct resolved *result)
{
    struct tls_ask *a = arg;
    if (result->err != OK) {
        (void)snprintf(a->why, sizeof(a->why), "%.*s", (int)sizeof(a->why) - 1, result->ec.text);
    }
    bool right = false;
    struct slice all = result->all;
    for (const char *name; !right && (name = resolve_next(&all)) != NULL;) {
        right = tls_names_cover(a->sans.names, name);
    }
    go_on(a, right);
}

struct tls_ask *tls_ask_start(struct loop *l, unsigned *n_running, const char *address, struct tls_sans *sans,
                              void (*answered)(void *owner, bool right, const char *reason), void *owner)
{
    struct tls_ask *a = xcalloc(1, sizeof(*a));
    a->loop = l;
    a->n_running = n_running;
    (void)snprintf(a->address, sizeof(a->address), "%s", address);
    a->sans = *sans;
    memset(sans, 0, sizeof(*sans));
    a->answered = answered;
    a->owner = owner;
    (*n_running)++;
    a->lookup = resolve_reverse(loop_uv(l), a->address, on_own_names, a);
    return a;
}

void tls_ask_forget(struct tls_ask *a)
{
    resolve_cancel(&a->lookup);
    (*a->n_running)--;
    tls_sans_deinit(&a->sans);
    free(a);
}
