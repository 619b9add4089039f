/* cors.c - requests from web pages of the origins that --cors-allowed-origins names. */
#include <stdlib.h>

#include "api/kube/request/reply.h"
#include "api/kube/serve/internal.h"
#include "base/mem.h"

#define ORIGIN_BYTES_MAX 512u /* a longer origin matches nothing */

enum err serve_cors_init(struct kube_serve *serve, struct err_ctx *ec)
{
    const char *const *patterns = serve->config.cors_origins;
    size_t n = 0;
    while (patterns != NULL && patterns[n] != NULL) {
        n++;
    }
    serve->cors_origins = xcalloc(n + 1, sizeof(regex_t));
    for (size_t i = 0; i < n; i++) {
        if (patterns[i][0] == '\0' ||
            regcomp(&serve->cors_origins[i], patterns[i], REG_EXTENDED | REG_NOSUB) != 0) {
            return err_set(ec, ERR_INVALID,
                           "--cors-allowed-origins: \"%s\" is no POSIX regular expression",
                           patterns[i]);
        }
        serve->n_cors_origins++;
    }
    return OK;
}

void serve_cors_deinit(struct kube_serve *serve)
{
    for (size_t i = 0; i < serve->n_cors_origins; i++) {
        regfree(&serve->cors_origins[i]);
    }
    free(serve->cors_origins);
}

static bool is_allowed(const struct kube_serve *serve, const char *origin)
{
    for (size_t i = 0; i < serve->n_cors_origins; i++) {
        if (regexec(&serve->cors_origins[i], origin, 0, NULL, 0) == 0) {
            return true;
        }
    }
    return false;
}

bool serve_cors(struct kube_request *r)
{
    const char *origin = kube_header(r, "origin");
    if (origin[0] == '\0' || strlen(origin) > ORIGIN_BYTES_MAX ||
        !is_allowed(serve_of(r), origin)) {
        return false;
    }
    kube_add_header(r, "Access-Control-Allow-Origin", origin);
    kube_add_header(r, "Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE, PATCH");
    kube_add_header(r, "Access-Control-Allow-Headers",
                    "Content-Type, Content-Length, Accept-Encoding, X-CSRF-Token, Authorization, "
                    "X-Requested-With, If-Modified-Since");
    kube_add_header(r, "Access-Control-Expose-Headers", "Date");
    kube_add_header(r, "Access-Control-Allow-Credentials", "true");
    if (!str_eq(r->method, "OPTIONS")) {
        return false;
    }
    kube_reply_bytes(r, 204, NULL, slice_str(""));
    return true;
}
