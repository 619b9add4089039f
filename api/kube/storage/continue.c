/* continue.c - continue tokens. The start is appended to the prefix that the client may list, so a
 * forged token cannot reach other keys. */
#include "api/kube/storage/continue.h"

#include "api/kube/object/json.h"

#define TOKEN_VERSION "meta.k8s.io/v1"

const char *continue_encode(struct arena *a, const struct continue_token *token)
{
    struct val *v = val_new_map(a);
    val_add(v, "v", val_new_str(a, TOKEN_VERSION));
    val_add(v, "rv", val_new_int(a, token->revision));
    val_add(v, "start", val_new_slice(a, token->start));
    return str_base64(a, slice_str(kube_json_text(a, v)), BASE64_URL_UNPADDED);
}

/* Whether no segment of `path` is "", "." or "..". */
static bool is_clean(struct slice path)
{
    size_t begin = 0;
    for (size_t i = 0; i <= path.len; i++) {
        if (i == path.len || path.data[i] == '/') {
            if (i - begin <= 2 && memcmp(path.data + begin, "..", i - begin) == 0) {
                return false;
            }
            begin = i + 1;
        }
    }
    return true;
}

/* Returns what is wrong with `text`, or NULL. */
static const char *decode(struct arena *a, const char *text, struct continue_token *out)
{
    struct slice json;
    if (!str_unbase64(a, slice_str(text), BASE64_URL_UNPADDED, &json)) {
        return str_printf(a, "illegal base64 data at input byte %zu", json.len);
    }
    const char *error = "not JSON";
    const struct val *v = kube_json_parse(a, json, &error);
    if (v == NULL) {
        return error;
    }
    if (!val_str_is(v, "v", TOKEN_VERSION)) {
        return str_printf(a, "server does not recognize this encoded version %s",
                          str_quote(a, val_str(v, "v")));
    }
    if (val_int(v, "rv") == 0) {
        return "incorrect encoded start resourceVersion (version " TOKEN_VERSION ")";
    }
    struct slice start = val_slice(v, "start");
    if (start.len == 0) {
        return "encoded start key empty (version " TOKEN_VERSION ")";
    }
    if (start.data[0] == '/') {
        start = slice_of(start.data + 1, start.len - 1);
    }
    if (!is_clean(start)) {
        return val_str(v, "start");
    }
    *out = (struct continue_token){val_int(v, "rv"), start};
    return NULL;
}

struct kube_status *continue_decode(struct arena *a, const char *text, struct continue_token *out)
{
    const char *error = decode(a, text, out);
    if (error != NULL) {
        return kube_bad_request(a, "invalid continue token: continue key is not valid: %s", error);
    }
    return NULL;
}
