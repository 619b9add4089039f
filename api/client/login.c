/* login.c - see login.h. */
#include "api/client/login.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/text.h"
#include "base/wire.h"

/* The fields of AuthenticateRequest and AuthenticateResponse. */
enum { REQUEST_NAME = 1, REQUEST_PASSWORD = 2, RESPONSE_TOKEN = 2 };

static enum err use_token(struct client *c, struct slice reply, struct err_ctx *ec)
{
    struct wire_field field;
    while (wire_next(&reply, &field) == OK) {
        if (field.number == RESPONSE_TOKEN && field.type == WIRE_LEN) {
            char *token = xstrndup((const char *)field.bytes.data, field.bytes.len);
            enum err e = client_metadata(c, "token", token);
            free(token);
            return e;
        }
    }
    return err_set(ec, ERR_IO, "the reply to a login has no token");
}

enum err client_log_in(struct client *c, const char *user, const char *password,
                       uint32_t timeout_ms, struct err_ctx *ec)
{
    struct bytes request = {0};
    struct bytes reply = {0};
    struct client_status status = {0};
    wire_add_bytes(&request, REQUEST_NAME, slice_str(user));
    wire_add_bytes(&request, REQUEST_PASSWORD, slice_str(password));
    enum err e = client_call(c, "/etcdserverpb.Auth/Authenticate", bytes_slice(&request),
                             timeout_ms, &status, &reply);
    if (e != OK) {
        e = err_set(ec, ERR_IO, "%s", err_text(e));
    } else if (status.code == CLIENT_CODE_OK) {
        e = use_token(c, bytes_slice(&reply), ec);
    } else if (!str_eq(status.text, "etcdserver: authentication is not enabled")) {
        e = err_set(ec, status.local ? ERR_IO : ERR_AUTH_FAILED, "%s", status.text);
    }
    if (request.len > 0) {
        explicit_bzero(request.data, request.len);
    }
    bytes_deinit(&request);
    bytes_deinit(&reply);
    return e;
}

bool client_needs_login(const struct client_status *status)
{
    /* Some calls of etcd give these errors without the prefix "etcdserver: ". */
    return status->code != CLIENT_CODE_OK && (str_ends(status->text, ": user name is empty") ||
                                              str_ends(status->text, ": user name not found") ||
                                              str_ends(status->text, ": user not found") ||
                                              str_ends(status->text, ": permission denied"));
}
