/* check_in.c - see check_in.h. */
#include "cluster/members/act/check_in.h"

#include <openssl/rand.h>

#include "api/kube/object/json.h"
#include "base/hash.h"
#include "base/string_list.h"
#include "cluster/host/act/call.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/state_files.h"
#include "cluster/keys/act/credentials.h"
#include "cluster/keys/act/damage.h"

#define INSTANCE_BYTES 12u

struct host_check_in {
    const struct host *host;
    bool is_server;
    struct task *task; /* valid until the task has returned */
    bool is_stopped, has_returned;
    struct presence presence;
    struct arena *client_arena; /* NULL: not connected */
    struct kube_client client;
    uint64_t first; /* the index of the server to ask first, modulo their number */
};

static void disconnect(struct host_check_in *c)
{
    kube_client_deinit(&c->client);
    c->client = (struct kube_client){0};
    arena_destroy(&c->client_arena);
}

static bool connect_client(struct host_check_in *c)
{
    if (c->client_arena == NULL) {
        c->client_arena = xarena_create(0);
        if (cluster_connect(c->client_arena, c->host, &c->client) != NULL) {
            disconnect(c);
        }
    }
    return c->client_arena != NULL;
}

/* Sends the check-in to one server after another. Any failure leads to the next one. The
 * connections are kept as long as some server accepts the credentials. Otherwise a server without a
 * quorum would get a TLS handshake from every host in every round. */
static const struct check_in_answer *ask(struct host_check_in *c, struct task *task,
                                         struct arena *a, const struct cluster_record *record)
{
    const struct val *body = shape_encode(a, check_in_shape, &c->presence.next);
    struct kube_call call = {.method = "POST",
                             .path = ROUTE_CHECK_IN,
                             .body = slice_str(kube_json_text(a, body)),
                             .timeout_ms = CALL_GET_MS};
    const char *const *urls = cluster_urls(a, c->host);
    size_t n = string_list_count(urls);
    bool is_misdirected = false;
    bool is_accepted = false;
    for (size_t i = 0; i < n && !c->is_stopped && connect_client(c); i++) {
        struct val *tree = NULL;
        call.server = urls[(c->first + i) % n];
        /* The history may have changed since the client connected, if the host has followed a
         * restore. */
        c->client.headers = cluster_headers(a, record);
        int code = kube_client_wait(&c->client, task, &call, a, &tree);
        /* The certificate of a host that was removed long ago may have expired. It still has to
         * learn of its removal, so it asks again with only its key. */
        if (code == 401) {
            struct kube_call by_key = call;
            by_key.path =
                str_printf(a, ROUTE_CHECK_IN "?" ROUTE_BY_KEY "=%s", c->presence.next.name);
            code = kube_client_wait(&c->client, task, &by_key, a, &tree);
        }
        c->client.headers = NULL;
        struct check_in_answer *answer = xarena_calloc(a, 1, sizeof(*answer));
        if (code == 200 && shape_decode(a, check_in_answer_shape, tree, answer)) {
            c->first += c->is_server ? 0 : i;
            return answer;
        }
        is_misdirected = is_misdirected || code == 421;
        is_accepted = is_accepted || (code != 0 && code != 401);
    }
    if (!is_accepted) {
        disconnect(c);
    }
    static const struct check_in_answer misdirected = {.standing = "", .address = "", .epoch = -1};
    return is_misdirected ? &misdirected : NULL;
}

/* This machine's id and address, in strings that last. struct presence borrows them, so they are
 * copied into the host's arena whenever they change. */
static struct machine lasting_machine(struct host_check_in *c, struct arena *a)
{
    const char *error = NULL; /* if the id cannot be read, assume that it has not changed */
    const struct machine here = host_machine(a, &error);
    const struct machine last = c->presence.next.machine;
    return error != NULL || (str_eq(here.id, last.id) && str_eq(here.address, last.address))
               ? last
               : (struct machine){.id = str_copy(c->host->arena, here.id),
                                  .address = str_copy(c->host->arena, here.address)};
}

/* Nothing is sent while the host has no record. The first server is then still creating the keys
 * that a client needs. */
static void check_in_once(struct host_check_in *c, struct task *task, struct arena *a)
{
    const struct host *host = c->host;
    presence_prepare(&c->presence, lasting_machine(c, a), loop_now_ms(host->loop));
    if (c->presence.standing == STANDING_COPY) {
        return;
    }
    const struct cluster_record *record = datadir_record(a, host);
    const struct check_in_answer *answer =
        record != NULL && c->presence.next.key != NULL ? ask(c, task, a, record) : NULL;
    if (c->is_stopped) {
        return;
    }
    bool had_ticket = c->presence.next.ticket != 0;
    presence_hear(&c->presence, answer, record != NULL ? record->epoch : 0,
                  loop_now_ms(host->loop));
    if (answer != NULL && !had_ticket && c->presence.next.ticket != 0) {
        log_info(host->log, "this host's name was last used elsewhere; checking for a copy",
                 F_STR("address", answer->address));
    }
    bool is_judged = answer != NULL && answer->standing[0] != '\0';
    const char *error = is_judged ? identity_save(a, host, &c->presence.identity) : NULL;
    if (error != NULL) {
        log_warn(host->log, "cannot save this host's identity", F_STR("error", error));
    }
}

static void run(struct task *task, void *arg)
{
    struct host_check_in *c = arg;
    for (bool stops = false; !stops && !c->is_stopped && c->presence.due_ms != UINT64_MAX;) {
        struct arena *a = xarena_create(0);
        check_in_once(c, task, a);
        arena_destroy(&a);
        uint64_t now_ms = loop_now_ms(c->host->loop);
        uint64_t due_ms = c->presence.due_ms;
        stops = due_ms != UINT64_MAX &&
                !task_sleep_unless(task, &c->is_stopped, due_ms > now_ms ? due_ms - now_ms : 0);
    }
    disconnect(c);
    c->has_returned = true;
    task_wake(c->host->task);
}

struct host_check_in *check_in_start(const struct host *host, const char *name, bool is_server)
{
    struct arena *a = host->arena;
    struct host_check_in *c = xarena_calloc(a, 1, sizeof(*c));
    const char *error = NULL;
    const struct identity identity = identity_load(a, host, &error);
    *c = (struct host_check_in){
        .host = host,
        .is_server = is_server,
        .presence = presence_begin(&identity, host_machine(a, &error), is_server),
        .first = is_server ? 0 : hash64(name, strlen(name)) >> 32,
    };
    uint8_t instance[INSTANCE_BYTES];
    ASSERT(RAND_bytes(instance, sizeof(instance)) == 1);
    struct val *request = NULL;
    const struct key_damage damage = damage_of_node(a, host, &error);
    if (error == NULL) {
        error = !is_server && damage.kind == DAMAGE_HOST_KEY
                    ? damage.text
                    : credentials_request(a, host, name, "", "", &request);
    }
    if (error != NULL) {
        log_warn(host->log, "this host cannot check in with its cluster", F_STR("error", error));
    }
    c->presence.next.name = str_copy(a, name);
    c->presence.next.key = credentials_fingerprint(a, request);
    c->presence.next.instance = str_hex(a, slice_of(instance, sizeof(instance)));
    c->task = task_start(host->tasks, run, c);
    return c;
}

enum standing check_in_standing(const struct host_check_in *check_in)
{
    return check_in->presence.standing;
}

void check_in_stop(struct host_check_in *check_in)
{
    if (check_in != NULL && !check_in->has_returned) {
        check_in->is_stopped = true;
        task_wake(check_in->task);
        task_await(check_in->host->task, &check_in->has_returned);
    }
}
