/* failure.c - reasons and messages by HTTP status. */
#include "api/kube/webhook/failure.h"

#include "base/assert.h"

static const struct wording {
    int status;
    const char *reason;
    const char *message; /* NULL: the answer's own text */
} wordings[] = {
    {400, "BadRequest", "the server rejected our request for an unknown reason"},
    {401, "Unauthorized", "the server has asked for the client to provide credentials"},
    {403, "Forbidden", NULL},
    {404, "NotFound", "the server could not find the requested resource"},
    {405, "MethodNotAllowed", "the server does not allow this method on the requested resource"},
    {406, "NotAcceptable", NULL},
    {409, "Conflict", "the server reported a conflict"},
    {415, "UnsupportedMediaType", NULL},
    {422, "Invalid", "the server rejected our request due to an error in our request"},
    {429, "TooManyRequests",
     "the server has received too many requests and has asked us to try again later"},
    {503, "ServiceUnavailable", "the server is currently unable to handle the request"},
    {504, "Timeout",
     "the server was unable to return a response in the time allotted, but may still be "
     "processing the request"},
};

bool kube_answer_succeeded(int status)
{
    return status >= 200 && status <= 206;
}

struct kube_status *kube_answer_failure(struct arena *a, int status, struct slice body)
{
    body.len = body.len < KUBE_FAILURE_TEXT_BYTES ? body.len : KUBE_FAILURE_TEXT_BYTES;
    const char *text = str_trim(a, str_of_slice(a, body));
    for (size_t i = 0; i < ARRAY_LEN(wordings); i++) {
        const struct wording *row = &wordings[i];
        if (row->status == status) {
            return kube_fail(a, status, row->reason, "%s",
                             row->message != NULL ? row->message : text);
        }
    }
    if (status >= 500) {
        return kube_fail(a, status, "InternalError",
                         "an error on the server (%s) has prevented the request from succeeding",
                         str_quote(a, text));
    }
    return kube_fail(a, status < 300 ? 502 : status, "",
                     "the server responded with the status code %d but did not return more "
                     "information",
                     status);
}
