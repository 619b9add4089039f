/* follow.c - two loops: net/http's redirects inside client-go's retries. */
#include "api/kube/webhook/follow.h"

#include <strings.h>

#include "api/fetch/url.h"
#include "api/http/fields.h"
#include "base/url_reference.h"

static struct fetch_result failure(const char *error)
{
    return (struct fetch_result){.err = ERR_IO, .error = error};
}

static const char *without_authorization(struct arena *a, const char *lines)
{
    const char *line = lines != NULL ? strstr(lines, "Authorization: ") : NULL;
    return line == NULL
               ? lines
               : str_printf(a, "%.*s%s", (int)(line - lines), lines, strchr(line, '\n') + 1);
}

/* Aim `request` at the target of a redirect. Returns NULL, or why it is not followed. */
static const char *redirect(struct arena *a, struct fetch_request *request, int status,
                            const char *location)
{
    struct fetch_url from;
    struct fetch_url to;
    const char *url = url_reference_resolve(a, request->url, location);
    if (!fetch_url_parse(request->url, &from) || !fetch_url_parse(url, &to) ||
        (from.secure && !to.secure)) {
        return str_printf(a, "the redirect to %s leads to no https URL", str_quote(a, location));
    }
    request->url = url;
    if (strcasecmp(from.address.host, to.address.host) != 0 ||
        from.address.port != to.address.port) {
        request->address = NULL;
        request->headers = without_authorization(a, request->headers);
    }
    if (status <= 303) {
        request->method = "GET";
        request->body = (struct slice){0};
    }
    return NULL;
}

/* All answers stay in the arena, so they share *bytes_left. */
static struct fetch_result try_once(struct loop *loop, struct arena *a,
                                    struct fetch_request request, uint64_t end_ms,
                                    size_t *bytes_left, follow_send send, void *arg)
{
    for (unsigned n_redirects = 0;; n_redirects++) {
        request.timeout_ms = end_ms > loop_now_ms(loop) ? end_ms - loop_now_ms(loop) : 1;
        request.body_bytes_max = *bytes_left;
        struct fetch_result result = send(arg, &request);
        *bytes_left = *bytes_left > result.body.len ? *bytes_left - result.body.len : 1;
        int status = result.err == OK ? result.status : 0;
        const char *location = (status >= 301 && status <= 303) || status == 307 || status == 308
                                   ? http_fields_get(result.fields, "location")
                                   : "";
        if (location[0] == '\0') {
            return result;
        }
        const char *fault = n_redirects == FOLLOW_REDIRECTS_MAX
                                ? "stopped after 10 redirects"
                                : redirect(a, &request, status, location);
        if (fault != NULL) {
            return failure(fault);
        }
    }
}

/* Returns false unless the answer asks for a pause that ends in time. */
static bool pause_as_asked(struct task *task, const struct fetch_result *result, uint64_t end_ms)
{
    int64_t seconds = 0;
    if (result->err != OK || (result->status != 429 && result->status < 500) ||
        !str_to_int(http_fields_get(result->fields, "retry-after"), &seconds) ||
        seconds > INT32_MAX) {
        return false;
    }
    uint64_t pause_ms = seconds > 0 ? (uint64_t)seconds * 1000 : 0;
    return loop_now_ms(task_loop(task)) + pause_ms < end_ms && task_sleep(task, pause_ms);
}

struct fetch_result follow_call(struct task *task, struct arena *a,
                                const struct fetch_request *request, follow_send send, void *arg)
{
    struct loop *loop = task_loop(task);
    uint64_t end_ms = loop_now_ms(loop) + request->timeout_ms;
    size_t bytes_left = request->body_bytes_max;
    for (unsigned n_retries = 0;; n_retries++) {
        struct fetch_result result = try_once(loop, a, *request, end_ms, &bytes_left, send, arg);
        if (n_retries == FOLLOW_RETRIES_MAX || !pause_as_asked(task, &result, end_ms)) {
            return result;
        }
    }
}
