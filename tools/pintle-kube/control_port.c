/* control_port.c - health and metrics of a controller manager or scheduler. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "tools/pintle-kube/control.h"

#define REVIEWS_MAX 32u /* requests that wait for the API server; over: 429 */
#define REVIEW_TIMEOUT_MS 10000u

struct port {
    struct program *program;
    struct kube_client *client;
    const char *name;
    size_t n_reviews;
};

struct visit {
    struct port *port;
    struct arena *arena;
    struct http_exchange *exchange;
    const char *path, *token;
};

static void respond(struct http_exchange *exchange, int code, const char *text)
{
    http_respond(exchange, code, "text/plain; charset=utf-8", NULL, slice_str(text));
}

static void serve(const struct port *port, struct http_exchange *exchange, const char *path)
{
    if (str_eq(path, "/metrics")) {
        struct bytes text = {0};
        metrics_render(port->program->metrics, &text);
        http_respond(exchange, 200, "text/plain; version=0.0.4", NULL, bytes_slice(&text));
        bytes_deinit(&text);
    } else if (str_in(path, STRINGS("/healthz", "/livez", "/readyz"))) {
        respond(exchange, 200, "ok"); /* the controllers run on the loop that has just answered */
    } else {
        respond(exchange, 404, "404 page not found\n");
    }
}

/* The status of the review; NULL when the API server gives none. */
static const struct val *review(struct task *task, const struct visit *v,
                                const struct kube_resource *resource, struct val *spec)
{
    struct val *object = val_new_map(v->arena);
    val_add(object, "spec", spec);
    struct kube_call call = {
        .method = "POST",
        .path = kube_path_of(v->arena, resource, "", ""),
        .body = slice_str(kube_json_text(v->arena, object)),
        .timeout_ms = REVIEW_TIMEOUT_MS,
    };
    int code = kube_client_wait(v->port->client, task, &call, v->arena, &object);
    return code / 100 == 2 ? val_get(object, "status") : NULL;
}

static bool may_get(struct task *task, const struct visit *v, const struct val *user)
{
    struct val *spec = val_clone(v->arena, user);
    val_set(v->arena, spec, "user", val_remove(spec, "username"));
    val_set_str(v->arena, spec, "nonResourceAttributes.path", v->path);
    val_set_str(v->arena, spec, "nonResourceAttributes.verb", "get");
    return val_bool(review(task, v, KUBE_RESOURCE(subjectaccessreviews), spec), "allowed");
}

static void serve_after_review(struct task *task, void *arg)
{
    struct visit *v = arg;
    struct arena *a = v->arena;
    struct val *spec = val_new_map(a);
    val_set_str(a, spec, "token", v->token);
    const struct val *identity = review(task, v, KUBE_RESOURCE(tokenreviews), spec);
    if (!val_bool(identity, "authenticated") || !val_has(identity, "user.username")) {
        respond(v->exchange, 401, "Unauthorized\n");
    } else if (!may_get(task, v, val_get(identity, "user"))) {
        respond(v->exchange, 403, "Forbidden\n");
    } else {
        serve(v->port, v->exchange, v->path);
    }
    v->port->n_reviews--;
    arena_destroy(&a);
}

static void on_request(void *arg, struct http_exchange *exchange,
                       const struct http_request *request)
{
    struct port *port = arg;
    if (str_in(request->path,
               option_list(port->program->flags, "authorization-always-allow-paths"))) {
        serve(port, exchange, request->path);
    } else if (!str_starts(request->authorization, "Bearer ")) {
        respond(exchange, 403, "Forbidden: this path needs a bearer token\n");
    } else if (port->n_reviews == REVIEWS_MAX) {
        respond(exchange, 429, "Too many requests, please try again later.\n");
    } else {
        struct arena *a = xarena_create(0);
        struct visit *v = xarena_alloc(a, sizeof(*v));
        *v = (struct visit){.port = port, .arena = a, .exchange = exchange};
        v->path = str_copy(a, request->path);
        v->token = str_copy(a, request->authorization + strlen("Bearer "));
        port->n_reviews++;
        task_start(port->program->tasks, serve_after_review, v);
    }
}

/* What cannot be removed stays in the system's temporary directory. */
static void remove_certificate(void *arg)
{
    const struct port *port = arg;
    const char *directory = option_text(port->program->flags, "cert-dir");
    (void)unlink(str_printf(port->program->arena, "%s/%s.crt", directory, port->name));
    (void)unlink(str_printf(port->program->arena, "%s/%s.key", directory, port->name));
    (void)rmdir(directory);
}

struct kube_listener *control_port_open(struct program *p, const char *name,
                                        struct kube_client *client)
{
    if (option_number(p->flags, "secure-port", 0, UINT16_MAX) == 0) {
        return NULL;
    }
    struct port *port = xarena_alloc(p->arena, sizeof(*port));
    *port = (struct port){.program = p, .client = client, .name = name};
    if (!option_given(p->flags, "cert-dir") && option_text(p->flags, "tls-cert-file") == NULL) {
        const char *base = getenv("TMPDIR");
        char *directory = str_printf(p->arena, "%s/%s.XXXXXX", base != NULL ? base : "/tmp", name);
        if (mkdtemp(directory) == NULL) {
            options_fail("create %s: %s; give --cert-dir", directory, strerror(errno));
        }
        option_default(p->flags, "cert-dir", directory);
        program_defer(p, remove_certificate, port);
    }
    return kube_listener_open(p, name, STRINGS("localhost", "127.0.0.1"),
                              (struct http_handler){.handle = on_request, .arg = port});
}
