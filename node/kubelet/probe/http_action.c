/* http_action.c - Go's client decides which of the pod's headers are sent, and how they are spelt. */
#include "node/kubelet/probe/http_action.h"

#include <ctype.h>

#include "api/http/fields.h"
#include "base/url_reference.h"

#define HEAD_BYTES_MAX ((size_t)10 << 20) /* of an answer, as in Go's client */
#define HOST_MARKS "!$%&'()*+,-.:;=[]_~"

/* Some servers look a field up only as "X-Api-Key". */
static const char *canonical(struct arena *a, const char *name)
{
    char *out = str_lower(a, name);
    for (size_t i = 0; out[i] != '\0'; i++) {
        out[i] = i == 0 || out[i - 1] == '-' ? (char)toupper((uint8_t)out[i]) : out[i];
    }
    return out;
}

/* NULL stands for the URL's host. An invalid one is sent empty. */
static const char *host_field(const char *value)
{
    for (const char *at = value; *at != '\0'; at++) {
        if (!isalnum((uint8_t)*at) && strchr(HOST_MARKS, *at) == NULL) {
            return "";
        }
    }
    return value[0] != '\0' ? value : NULL;
}

struct fetch_trail http_action_begin(struct arena *a, const struct val *get, const char *address,
                                     const char *purpose)
{
    struct val *fields = val_new_map(a); /* a key may repeat, and val_get finds the first */
    VAL_EACH (header, val_get(get, "httpHeaders")) {
        val_add(fields, canonical(a, val_str(header, "name")),
                val_new_str(a, str_trim(a, val_str(header, "value"))));
    }
    if (val_get(fields, "Accept") == NULL) {
        val_add(fields, "Accept", val_new_str(a, "*/*"));
    }
    const char *agent = val_get(fields, "User-Agent") != NULL
                            ? val_str(fields, "User-Agent")
                            : str_printf(a, PROBE_AGENT("%s"), purpose);
    struct bytes lines = {0};
    if (agent[0] != '\0') {
        http_lines_add(&lines, "User-Agent", agent);
    }
    VAL_EACH (field, fields) {
        if (!http_list_has("host, user-agent, content-length, transfer-encoding, trailer",
                           field->key) &&
            !(str_eq(field->key, "Accept") && val_str(fields, "Accept")[0] == '\0')) {
            http_lines_add(&lines, field->key, field->string);
        }
    }
    const char *connection = val_str(fields, "Connection");
    bool upgrades = http_list_has(connection, "upgrade") && val_str(fields, "Upgrade")[0] != '\0';
    if (!upgrades && !http_list_has(connection, "close")) {
        http_lines_add(&lines, "Connection", "close");
    }
    const struct fetch_request first = {
        .url = url_reference_at(a, val_str_is(get, "scheme", "HTTPS") ? "https" : "http", address,
                                val_str(get, "path")),
        .host = host_field(val_str(fields, "Host")),
        .headers = str_take_bytes(a, &lines),
        .head_bytes_max = HEAD_BYTES_MAX,
    };
    return fetch_trail_begin(a, &first, FETCH_WITHIN_HOST);
}
