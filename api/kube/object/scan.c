/* scan.c - skipping JSON values by counting brackets outside strings. */
#include "api/kube/object/scan.h"

#include "api/kube/object/codec_internal.h"
#include "api/kube/object/json.h"

static const struct slice absent = {0};

static struct slice between(const uint8_t *start, const uint8_t *end)
{
    return slice_of(start, (size_t)(end - start));
}

static struct slice without_separators(struct slice s)
{
    return s.len == 0 ? s : between(codec_skip_separators(s.data, s.data + s.len), s.data + s.len);
}

/* Behind the value that starts at `at`; NULL when it is cut. */
static const uint8_t *value_end(const uint8_t *at, const uint8_t *end)
{
    if (*at != '"' && *at != '{' && *at != '[') {
        while (at<end && * at> ' ' && *at != ',' && *at != '}' && *at != ']') {
            at++;
        }
        return at;
    }
    bool escaped = false;
    for (long depth = 0; at != NULL && at < end;) {
        if (*at == '"') {
            at = codec_string_end(at, end, &escaped);
        } else {
            int brace = *at++ | 0x20; /* turns a square bracket into a curly one */
            depth += (brace == '{') - (brace == '}');
        }
        if (depth == 0) {
            return at;
        }
    }
    return NULL;
}

static inline bool take_value(struct slice *rest, struct slice *value)
{
    struct slice s = without_separators(*rest);
    const uint8_t *end = s.len == 0 ? NULL : value_end(s.data, s.data + s.len);
    if (end == NULL || end == s.data) {
        return false;
    }
    *value = between(s.data, end);
    *rest = between(end, s.data + s.len);
    return true;
}

static inline bool take_key(struct slice *rest, struct slice *key)
{
    if (!take_value(rest, key) || key->data[0] != '"') {
        return false;
    }
    *key = slice_of(key->data + 1, key->len - 2);
    return true;
}

/* The text from the value of the member `wanted` on. */
static struct slice seek_member(struct slice json, struct slice wanted)
{
    struct slice rest = kube_scan_enter(json);
    struct slice key;
    struct slice value;
    if (rest.len == 0 || rest.data[-1] != '{') {
        return absent;
    }
    while (take_key(&rest, &key)) {
        if (slice_eq(key, wanted)) {
            return rest;
        }
        if (!take_value(&rest, &value)) {
            break;
        }
    }
    return absent;
}

struct slice kube_scan_member(struct slice json, struct slice key)
{
    return kube_scan_value(seek_member(json, key));
}

struct slice kube_scan_path(struct slice json, const char *path)
{
    while (*path != '\0') {
        size_t len = strcspn(path, ".");
        json = seek_member(json, slice_of(path, len));
        path += len + (path[len] == '.');
    }
    return kube_scan_value(json);
}

struct slice kube_scan_enter(struct slice json)
{
    json = without_separators(json);
    bool opens = json.len > 0 && (json.data[0] == '{' || json.data[0] == '[');
    return opens ? slice_of(json.data + 1, json.len - 1) : absent;
}

bool kube_scan_next(struct slice *rest, struct slice *key, struct slice *value)
{
    return (key == NULL || take_key(rest, key)) && take_value(rest, value);
}

struct slice kube_scan_value(struct slice json)
{
    struct slice value;
    return take_value(&json, &value) ? value : absent;
}

struct slice kube_scan_text(struct arena *a, struct slice value)
{
    if (value.len == 0 || value.data[0] == 'n') {
        return slice_str("");
    }
    if (value.len < 2 || value.data[0] != '"') {
        return value;
    }
    if (memchr(value.data, '\\', value.len) == NULL) {
        return slice_of(value.data + 1, value.len - 2);
    }
    return val_slice(kube_json_parse_stored(a, value, NULL), "");
}
