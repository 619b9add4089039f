/* fake.c - a gRPC server whose calls fail, stall or lose their replies when a test says so. */
#include "api/grpc/call.h"
#include "api/http/server.h"
#include "tests/node/kubelet/shell/rig.h"

#define METHODS_MAX 32u

struct fault {
    struct fault *next;
    const char *method, *about;
    enum fault_kind kind;
};

struct open_call {
    struct open_call *next;
    struct grpc_call *call; /* ref; NULL once it is answered */
    const struct fake_method *method;
    const struct val *request;
    struct val *reply; /* NULL until the fake has acted */
    uint32_t code;
};

struct fake_server {
    const struct fake_method *methods;
    struct grpc_method table[METHODS_MAX + 1];
    const struct grpc_method *tables[2];
    struct grpc_server *grpc;
    struct http_server *listener; /* NULL while it is stopped */
    bool is_closed;
    struct fault *faults;
    struct open_call *stalled;
};

static bool mentions(const struct fake *f, const struct val *request, const char *about)
{
    return about[0] == '\0' || strstr(kube_json_text(f->rig->a, request), about) != NULL;
}

static void act(struct fake *f, struct open_call *c)
{
    if (c->reply == NULL) {
        c->reply = val_new_map(f->rig->a);
        c->code = c->method->run != NULL ? c->method->run(f, c->request, c->reply) : 0;
    }
}

static void finish(struct fake *f, struct open_call *c)
{
    act(f, c);
    struct bytes message = {0};
    ASSERT(rpc_encode(&message, c->method->method->reply, c->reply) == NULL);
    struct slice whole = bytes_slice(&message);
    if (c->code != 0) {
        grpc_finish(c->call, (enum grpc_code)c->code, "the fake refuses");
    } else if (c->method->streams) {
        grpc_send(c->call, &whole, 1);
    } else {
        grpc_reply(c->call, &whole, 1);
    }
    bytes_deinit(&message);
    grpc_call_unref(&c->call);
}

static void on_message(struct grpc_call *call, struct slice message)
{
    struct fake *f = grpc_call_service(call);
    struct arena *a = f->rig->a;
    const struct fake_method *method = &f->own->methods[grpc_call_method(call) - f->own->table];
    const char *name = basename(method->method->path);
    struct val *request = val_copy(a, rpc_decode(a, method->method->request, message));
    val_push(val_ensure(a, f->calls, name, VAL_LIST), request);
    const struct fault *fault = f->own->faults;
    while (fault != NULL && !(str_eq(fault->method, name) && mentions(f, request, fault->about))) {
        fault = fault->next;
    }
    struct open_call c = {f->own->stalled, grpc_call_ref(call), method, request, NULL, 0};
    if (fault != NULL && fault->kind == FAULT_FAILS) {
        c.reply = val_new_map(a);
        c.code = RPC_INTERNAL;
    }
    if (fault == NULL || fault->kind == FAULT_FAILS) {
        finish(f, &c);
        return;
    }
    if (fault->kind == FAULT_LOSES_REPLY) {
        act(f, &c);
    }
    f->own->stalled = arena_dup(a, &c, sizeof(c));
}

void fake_start(struct fake *f)
{
    struct fake_server *s = f->own;
    s->grpc = grpc_server_create(&(struct grpc_server_config){
        .limits = {.recv_bytes_max = 1u << 20, .concurrent_streams_max = 100},
        .tables = s->tables,
        .connections_max = 100});
    struct http_config http;
    grpc_http_config(s->grpc, &http);
    s->listener = http_server_create(&http);
    ASSERT(http_server_bind_unix(s->listener, f->path, &(struct err_ctx){{0}}) == OK);
    http_server_serve(s->listener, &f->rig->loop, 1);
}

struct fake *fake_create(struct rig *r, const char *path, const struct fake_method *methods)
{
    struct fake_server *s = xarena_calloc(r->a, 1, sizeof(*s));
    struct fake *f = xarena_alloc(r->a, sizeof(*f));
    *f = (struct fake){r->fakes, r, path, val_new_map(r->a), val_new_map(r->a), s};
    r->fakes = f;
    s->methods = methods;
    s->tables[0] = s->table;
    for (size_t i = 0; methods[i].method != NULL; i++) {
        ASSERT(i < METHODS_MAX);
        s->table[i] =
            (struct grpc_method){.path = methods[i].method->path,
                                 .kind = methods[i].streams ? GRPC_SERVER_STREAM : GRPC_UNARY,
                                 .message = on_message,
                                 .service = f};
    }
    fake_start(f);
    return f;
}

static void on_closed(void *arg)
{
    ((struct fake_server *)arg)->is_closed = true;
}

void fake_stop(struct fake *f)
{
    struct fake_server *s = f->own;
    if (s->listener == NULL) {
        return;
    }
    s->is_closed = false;
    http_server_shutdown(s->listener, 0, on_closed, s);
    RIG_AWAIT(f->rig, 10, s->is_closed);
    fake_mend(f);
    rig_tick(f->rig);
    http_server_detach(s->listener);
    http_server_destroy(&s->listener);
    grpc_server_destroy(&s->grpc);
}

void fake_break(struct fake *f, const char *method, const char *about, enum fault_kind kind)
{
    const struct fault fault = {f->own->faults, method, about, kind};
    f->own->faults = arena_dup(f->rig->a, &fault, sizeof(fault));
}

void fake_mend(struct fake *f)
{
    for (struct open_call *c = f->own->stalled; c != NULL; c = c->next) {
        if (grpc_call_ended(c->call)) {
            grpc_call_unref(&c->call);
        } else {
            finish(f, c);
        }
    }
    f->own->faults = NULL;
    f->own->stalled = NULL;
}

void fake_answer_late(struct fake *f)
{
    rig_pass(f->rig, 5);
    fake_mend(f);
}

void fake_restart(struct fake *f)
{
    fake_stop(f);
    rig_pass(f->rig, 5);
    fake_start(f);
}

void fake_restart_client(struct fake *f)
{
    rig_stop(f->rig);
    fake_mend(f);
    rig_start(f->rig, "");
}

void fake_replay(struct fake *f, const char *method)
{
    ASSERT(val_get(f->calls, method) != NULL);
    struct open_call c = {.method = f->own->methods, .request = val_get(f->calls, method)->last};
    while (!str_eq(basename(c.method->method->path), method)) {
        c.method++;
    }
    act(f, &c);
    assert_int_equal(c.code, 0);
}

size_t fake_count(const struct fake *f, const char *method, const char *about)
{
    size_t n = 0;
    VAL_EACH (request, val_get(f->calls, method)) {
        n += mentions(f, request, about);
    }
    return n;
}

size_t fake_count_stalled(const struct fake *f)
{
    size_t n = 0;
    LINKED_EACH (c, f->own->stalled) {
        n += !grpc_call_ended(c->call);
    }
    return n;
}
