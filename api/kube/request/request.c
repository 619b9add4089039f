/* request.c - the life of a request, and what handlers read from it and add to it. */
#include "api/kube/request/request.h"

#include <strings.h>

#include "api/kube/object/words.h"
#include "api/task/long_work.h"

#define ARENA_FIRST_BYTES 4608u /* holds all of a get or a watch */

struct kube_request *kube_request_create(struct kube_server *server, struct task *task)
{
    struct arena *a = xarena_create(ARENA_FIRST_BYTES);
    struct kube_request *r = xarena_alloc(a, sizeof(*r));
    *r = (struct kube_request){
        .server = server,
        .task = task,
        .arena = a,
        .deadline_ms = loop_now_ms(server->loop) + server->settings.request_timeout_ms,
        .query = val_new_map(a),
        .headers = val_new_map(a),
        .user = kube_user_server(a),
        .holds = 1,
    };
    r->method = r->path = r->raw_path = r->raw_query = "";
    r->namespace = r->name = r->rest = r->audit_id = r->reply_lines = "";
    struct kube_target *t = &r->target;
    t->verb = t->group = t->version = t->plural = t->subresource = t->namespace = t->name = "";
    return r;
}

void kube_request_hold(struct kube_request *r)
{
    r->holds++;
}

void kube_request_release(struct kube_request **r)
{
    struct kube_request *request = *r;
    *r = NULL;
    if (request == NULL || --request->holds > 0) {
        return;
    }
    if (request->on_end != NULL) {
        request->on_end(request);
    }
    struct arena *a = request->arena;
    arena_destroy(&a);
}

void kube_request_pause(void *request)
{
    struct kube_request *r = request;
    if (r->task != NULL) {
        task_share(r->task);
    }
}

const char *kube_header(const struct kube_request *r, const char *name)
{
    return val_str(val_get(r->headers, name), "");
}

const char *kube_param(const struct kube_request *r, const char *name)
{
    return val_get_str(r->query, name);
}

struct kube_status *kube_parse_int(struct kube_request *r, const char *text, int64_t *out)
{
    if (str_to_int(text, out)) {
        return NULL;
    }
    const char *digits = text[0] == '-' || text[0] == '+' ? text + 1 : text;
    bool numeric = digits[0] != '\0' && digits[strspn(digits, "0123456789")] == '\0';
    return kube_bad_request(r->arena, "strconv.ParseInt: parsing %s: %s", str_quote(r->arena, text),
                            numeric ? "value out of range" : "invalid syntax");
}

bool kube_param_bool(const struct kube_request *r, const char *name)
{
    const char *value = kube_param(r, name);
    return value != NULL && !str_eq(value, "0") && strcasecmp(value, "false") != 0;
}

void kube_warn(struct kube_request *r, const char *fmt, ...)
{
    if (r->warnings == NULL) {
        r->warnings = val_new_list(r->arena);
    }
    if (r->warnings->len >= KUBE_WARNINGS_MAX) {
        return;
    }
    const char *text = NULL;
    STR_FORMAT_ARGUMENTS(text, r->arena, fmt);
    if (!val_contains(r->warnings, text)) {
        words_add(r->arena, r->warnings, text);
    }
}

void kube_annotate(struct kube_request *r, const char *key, const char *value)
{
    if (r->annotations == NULL) {
        r->annotations = val_new_map(r->arena);
    }
    val_put(r->arena, r->annotations, key, val_new_str(r->arena, value));
}

void kube_add_header(struct kube_request *r, const char *name, const char *value)
{
    char *lines = xarena_alloc(r->arena, strlen(r->reply_lines) + strlen(name) + strlen(value) +
                                             sizeof(": \r\n"));
    char *end = stpcpy(stpcpy(stpcpy(lines, r->reply_lines), name), ": ");
    for (; *value != '\0'; value++) {
        *end++ = (char)((unsigned char)*value < ' ' || *value == 0x7f ? ' ' : *value);
    }
    memcpy(end, "\r\n", sizeof("\r\n"));
    r->reply_lines = lines;
}
