/* dialer.c - see dialer.h. */
#include "tools/pintlectl/dialer.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>

#include "base/files.h"
#include "base/text.h"
#include "base/thread.h"
#include "tools/pintlectl/advice.h"
#include "tools/pintlectl/failure_texts.h"

#define NS_PER_MS UINT64_C(1000000)
#define CONNECT_MS 20000U  /* for one attempt, as in gRPC */
#define HEAD_START_MS 100U /* for this long, only the preferred endpoint is tried */
/* The longest wait for an endpoint that serves, before one that is merely connected is taken. At
 * most half of the time until the deadline is spent on that. */
#define PATIENCE_MS 10000U
#define PAUSE_MS 25U /* before an unreachable endpoint is tried again */
/* The pause once EAGER_MS have passed, and for an endpoint that is connected but does not serve. */
#define PAUSE_LONG_MS 250U
#define EAGER_MS 1000U

struct attempt {
    struct dialer *dialer;
    const char *target;
    uint32_t connect_ms, probe_ms; /* timeouts, for the attempt's thread */
    bool is_running;
    uint64_t ended_ns;
    struct client *client; /* owned; NULL unless the endpoint is connected or serving */
    /* The first failure is kept, because a later attempt may have failed only for lack of time. */
    struct err_ctx error;
};

struct dialer {
    /* Any thread; they never change. */
    struct client_options options;
    bool connects_once;
    size_t n;
    /* An eventfd that signals the end of an attempt. If it is -1, the attempts are polled. */
    int wake_fd;
    /* Shared. `lock` guards the rest, and is never held while an attempt waits. */
    pthread_mutex_t lock;
    struct arena *arena; /* owned; holds this struct */
    struct attempt *attempts;
    enum endpoint_state *states;
    unsigned n_users; /* the owner and the running attempts; the last one frees the dialer */
    bool is_choosing;
    bool is_explained; /* the errors were logged, or an endpoint has been reached */
};

struct dialer *dialer_create(const struct conn_options *o)
{
    struct arena *a = xarena_create(sizeof(struct dialer));
    struct dialer *d = xarena_alloc(a, sizeof(*d));
    *d =
        (struct dialer){.options = o->client,
                        .connects_once = o->connects_once,
                        .n = o->n_endpoints,
                        .wake_fd = o->n_endpoints > 1 ? eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK) : -1,
                        .lock = PTHREAD_MUTEX_INITIALIZER,
                        .arena = a,
                        .attempts = xarena_calloc(a, o->n_endpoints, sizeof(*d->attempts)),
                        .states = xarena_calloc(a, o->n_endpoints, sizeof(*d->states)),
                        .n_users = 1};
    struct client_tls *tls = &d->options.tls;
    const char **texts[] = {&tls->ca_file, &tls->cert_file, &tls->key_file, &tls->server_name,
                            &tls->ciphers, &tls->crl_file,  &tls->detour};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        *texts[i] = *texts[i] != NULL ? str_copy(a, *texts[i]) : NULL;
    }
    ASSERT(tls->context == NULL || SSL_CTX_up_ref(tls->context) == 1);
    for (size_t i = 0; i < d->n; i++) {
        char *target = conn_target(o->endpoints[0], o->endpoints[i], o->client.secure);
        d->attempts[i] = (struct attempt){.dialer = d, .target = str_copy(a, target)};
        free(target);
    }
    return d;
}

static void unlock_and_unref(struct dialer *d)
{
    bool is_last = --d->n_users == 0;
    (void)pthread_mutex_unlock(&d->lock);
    if (is_last) {
        struct arena *a = d->arena;
        file_close(d->wake_fd);
        SSL_CTX_free(d->options.tls.context);
        arena_destroy(&a);
    }
}

void dialer_destroy(struct dialer **d)
{
    (void)pthread_mutex_lock(&(*d)->lock);
    unlock_and_unref(*d);
    *d = NULL;
}

const char *dialer_target(const struct dialer *d, size_t i)
{
    return d->attempts[i].target;
}

/* Whether the member is a voter with a quorum, which a linearizable read shows. The read needs no
 * login. A member checks permissions only after its quorum has confirmed the read, so a denial
 * proves as much as a reply. */
static bool serves(struct client *client, uint32_t timeout_ms)
{
    /* An encoded RangeRequest for the key "health", with count_only. */
    static const char count_health[] = "\x0a\x06health\x48\x01";
    struct client_status status;
    struct bytes reply = {0};
    bool is_answered = client_metadata(client, "hasleader", "true") == OK &&
                       client_call(client, "/etcdserverpb.KV/Range", slice_str(count_health),
                                   timeout_ms, &status, &reply) == OK;
    bytes_deinit(&reply);
    return client_metadata(client, "hasleader", NULL) == OK && is_answered && !status.local &&
           status.code != CLIENT_CODE_DEADLINE && failure_kind_of(&status) == FAILURE_FINAL;
}

static void *run_attempt(void *arg)
{
    struct attempt *a = arg;
    struct dialer *d = a->dialer;
    struct client *client = NULL;
    struct err_ctx ec = {{0}};
    enum endpoint_state state = ENDPOINT_UNREACHABLE;
    if (client_connect_ready(a->target, &d->options, a->connect_ms, &client, &ec) == OK) {
        state = d->n == 1 || serves(client, a->probe_ms) ? ENDPOINT_SERVING : ENDPOINT_CONNECTED;
    }
    (void)pthread_mutex_lock(&d->lock);
    client_close(&a->client); /* the previous attempt's connection */
    if (!d->is_choosing) {
        client_close(&client);
    } else if (client == NULL && a->error.text[0] == '\0') {
        a->error = ec;
    }
    d->states[a - d->attempts] = state;
    a->client = client;
    a->is_running = false;
    a->ended_ns = now_ns();
    (void)eventfd_write(d->wake_fd, 1);
    unlock_and_unref(d);
    return NULL;
}

static void start_attempt(struct attempt *a, uint32_t connect_ms, uint32_t probe_ms)
{
    struct dialer *d = a->dialer;
    a->connect_ms = connect_ms;
    a->probe_ms = probe_ms;
    a->is_running = true;
    d->n_users++;
    if (d->n == 1) {
        (void)pthread_mutex_unlock(&d->lock);
        (void)run_attempt(a);
        (void)pthread_mutex_lock(&d->lock);
        return;
    }
    /* The new thread must have these signals blocked. Some commands block them later, to read them
     * from a signalfd, and the kernel would deliver them to any thread that had not. */
    static const int caught[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGCHLD};
    sigset_t blocked;
    sigset_t before;
    (void)sigemptyset(&blocked);
    for (size_t i = 0; i < ARRAY_LEN(caught); i++) {
        (void)sigaddset(&blocked, caught[i]);
    }
    pthread_t thread;
    (void)pthread_sigmask(SIG_BLOCK, &blocked, &before);
    thread_start(&thread, "dial", run_attempt, a);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)pthread_detach(thread);
}

/* Makes `f` a timeout whose cause is why each endpoint has failed, and logs that once. */
static void explain(struct dialer *d, struct failure *f)
{
    struct bytes text = {0};
    for (size_t i = 0; i < d->n; i++) {
        const struct attempt *a = &d->attempts[i];
        bool is_silent = a->error.text[0] == '\0';
        bytes_printf(&text, "%s%s%s", i > 0 ? "; " : "", is_silent ? "no answer from " : "",
                     is_silent ? a->target : a->error.text);
    }
    bytes_add(&text, "", 1);
    failure_deadline(f);
    (void)snprintf(f->cause, sizeof(f->cause), "%s", (const char *)text.data);
    if (!d->is_explained) {
        advice_for_unreachable((const char *)text.data);
    }
    d->is_explained = true;
    bytes_deinit(&text);
}

/* Sleep, without the lock, until an attempt ends or may be due. true: `interrupt_fd` is readable. */
static bool await_attempts(struct dialer *d, int interrupt_fd, deadline_ns deadline)
{
    struct pollfd fds[] = {{.fd = interrupt_fd, .events = POLLIN},
                           {.fd = d->wake_fd, .events = POLLIN}};
    (void)pthread_mutex_unlock(&d->lock);
    (void)poll(fds, ARRAY_LEN(fds), (int)left_ms(deadline, PAUSE_MS));
    (void)eventfd_read(d->wake_fd, &(eventfd_t){0});
    (void)pthread_mutex_lock(&d->lock);
    return fds[0].revents != 0;
}

static bool is_due(const struct dialer *d, size_t i, size_t preferred, uint64_t waited_ms)
{
    const struct attempt *a = &d->attempts[i];
    if (a->is_running || d->states[i] == ENDPOINT_SERVING ||
        d->states[preferred] == ENDPOINT_SERVING) {
        return false;
    }
    uint64_t pause_ms = a->client == NULL && waited_ms < EAGER_MS ? PAUSE_MS : PAUSE_LONG_MS;
    return d->states[i] == ENDPOINT_UNKNOWN || now_ns() >= a->ended_ns + pause_ms * NS_PER_MS;
}

/* Returns the chosen endpoint, or d->n with the reason in `f`. */
static size_t choose(struct dialer *d, deadline_ns deadline, int interrupt_fd, size_t preferred,
                     struct failure *f)
{
    const uint64_t begun_ns = now_ns();
    const uint32_t patience_ms = left_ms(deadline, 2 * PATIENCE_MS) / 2;
    for (uint32_t connect_ms; (connect_ms = left_ms(deadline, CONNECT_MS)) > 0;) {
        uint64_t waited_ms = (now_ns() - begun_ns) / NS_PER_MS;
        bool has_head_start = d->states[preferred] == ENDPOINT_UNKNOWN && waited_ms < HEAD_START_MS;
        size_t n_unreachable = 0;
        for (size_t i = 0; i < d->n; i++) {
            if ((i == preferred || !has_head_start) && is_due(d, i, preferred, waited_ms)) {
                start_attempt(&d->attempts[i], connect_ms, patience_ms);
            }
            n_unreachable += d->states[i] == ENDPOINT_UNREACHABLE;
        }
        size_t chosen = retry_choose(d->states, d->n, preferred, waited_ms < patience_ms);
        if (chosen < d->n) {
            return chosen;
        }
        if (n_unreachable == d->n && d->connects_once) {
            *f = (struct failure){.code = CLIENT_CODE_UNAVAILABLE};
            (void)snprintf(f->text, sizeof(f->text), "%s", d->attempts[preferred].error.text);
            return d->n;
        }
        if (n_unreachable == d->n && waited_ms >= EAGER_MS && !d->is_explained) {
            explain(d, f);
        }
        /* React to a pending signal only if connecting seems stuck. After a signal, `lock` still
         * needs a connection in order to release its key. */
        bool is_stuck = n_unreachable == d->n || waited_ms >= EAGER_MS;
        if (await_attempts(d, is_stuck ? interrupt_fd : -1, deadline)) {
            failure_canceled(f);
            return d->n;
        }
    }
    failure_deadline(f);
    if (patience_ms > 0 && !d->connects_once) {
        explain(d, f);
    }
    return d->n;
}

bool dialer_connect(struct dialer *d, deadline_ns deadline, int interrupt_fd, size_t *at,
                    struct client **out, struct failure *f)
{
    (void)pthread_mutex_lock(&d->lock);
    for (size_t i = 0; i < d->n; i++) {
        d->states[i] = ENDPOINT_UNKNOWN;
        d->attempts[i].error.text[0] = '\0';
    }
    d->is_choosing = true;
    size_t chosen = choose(d, deadline, interrupt_fd, *at, f);
    d->is_choosing = false;
    if (chosen < d->n) {
        *at = chosen;
        *out = d->attempts[chosen].client;
        d->attempts[chosen].client = NULL;
        d->is_explained = true;
    }
    for (size_t i = 0; i < d->n; i++) {
        client_close(&d->attempts[i].client);
    }
    (void)pthread_mutex_unlock(&d->lock);
    return chosen < d->n;
}
