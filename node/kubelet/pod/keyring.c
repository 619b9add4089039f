/* keyring.c - a key is a host with wildcards, a port, and the start of a repository's path. */
#include "node/kubelet/pod/keyring.h"

#include <fnmatch.h>
#include <strings.h>

#include "api/kube/object/json.h"
#include "base/url.h"
#include "base/url_escape.h"
#include "node/kubelet/pod/image.h"

/* Entries are tried in this order. */
enum fit {
    FIT_EXACT,
    FIT_ALIAS, /* as Docker spells it: "index.docker.io", "HOST/v2", or a slash at the end */
    FIT_NONE,
};

struct location {
    const char *host, *port; /* the port has its colon */
    const char *path;        /* "" for the whole registry */
};

static struct location locate(struct arena *a, const char *text)
{
    text = url_address(text);
    char *host = str_of_slice(a, slice_of(text, strcspn(text, "/")));
    const char *path = text + strlen(host);
    struct slice plain = slice_of(path, strcspn(path, "?#"));
    (void)url_unescape(a, plain, URL_PATH, &plain); /* a stray '%' matches no repository */
    host = strchr(host, '@') != NULL ? strrchr(host, '@') + 1 : host;
    char *port = host + (host[0] == '[' ? 0 : strcspn(host, ":")); /* IPv6 is compared as a whole */
    struct location out = {host, str_copy(a, str_eq(port, ":") ? "" : port),
                           str_of_slice(a, plain)};
    *port = '\0';
    return out;
}

static struct location locate_key(struct arena *a, const char *text)
{
    struct location key = locate(a, text);
    if (str_starts(key.path, "/v1/") || str_starts(key.path, "/v2/")) {
        key.path += strlen("/v1");
    }
    key.path = str_eq(key.path, "/") ? "" : key.path;
    return key;
}

/* A wildcard stays within one label of the host. The path need not end at a slash. */
static bool covers(struct arena *a, struct location key, struct location image)
{
    const char **patterns = str_split(a, key.host, '.');
    const char **labels = str_split(a, image.host, '.');
    while (*patterns != NULL && *labels != NULL && fnmatch(*patterns, *labels, 0) == 0) {
        patterns++;
        labels++;
    }
    return *patterns == NULL && *labels == NULL && str_eq(key.port, image.port) &&
           str_starts(image.path, key.path);
}

static enum fit fit_of(struct arena *a, struct location key, struct location image)
{
    if (covers(a, key, image)) {
        return FIT_EXACT;
    }
    key.host =
        str_eq(key.host, "index." IMAGE_DEFAULT_REGISTRY) ? IMAGE_DEFAULT_REGISTRY : key.host;
    key.path = str_in(key.path, STRINGS("/v1", "/v2")) ? "" : key.path;
    image.path = str_printf(a, "%s/", image.path);
    return covers(a, key, image) ? FIT_ALIAS : FIT_NONE;
}

bool keyring_key_applies(struct arena *a, const char *key, const char *image)
{
    struct location wanted = locate(a, pod_image_repository(a, image));
    return covers(a, locate(a, key), wanted) || fit_of(a, locate_key(a, key), wanted) != FIT_NONE;
}

/* As Go reads the field of a struct: in any case, and the last one counts. */
static struct val *member(const struct val *map, const char *name)
{
    struct val *found = NULL;
    VAL_EACH (candidate, val_is(map, VAL_MAP) ? map : NULL) {
        found = strcasecmp(candidate->key, name) == 0 && candidate->type != VAL_NULL ? candidate
                                                                                     : found;
    }
    return found;
}

/* The padding may be missing, and `base64` breaks its output into lines. "" if it is malformed. */
static char *decode(struct arena *a, const char *text)
{
    text = str_join(a, str_split(a, str_trim(a, text), '\n'), "");
    text = str_join(a, str_split(a, text, '\r'), "");
    text = str_printf(a, "%s%.*s", text, (int)(-strlen(text) % 4), "===");
    struct slice pair;
    return str_of_slice(a, str_unbase64(a, slice_str(text), BASE64_PADDED, &pair) ? pair
                                                                                  : slice_str(""));
}

static struct val *auth_config(struct arena *a, const struct val *entry)
{
    struct val *auth = val_new_map(a);
    char *password = decode(a, val_str(member(entry, "auth"), ""));
    const char *user = strsep(&password, ":");
    val_add_nonempty(a, auth, "username",
                     password != NULL ? user : val_str(member(entry, "username"), ""));
    val_add_nonempty(a, auth, "password", str_or(password, val_str(member(entry, "password"), "")));
    val_add_nonempty(a, auth, "identity_token", val_str(member(entry, "identitytoken"), ""));
    return auth;
}

bool keyring_add(struct arena *a, struct val *ring, struct slice text, const char *source)
{
    const struct val *file = kube_json_parse(a, str_to_utf8(a, text), NULL);
    const struct val *entries = member(file, "auths") != NULL ? member(file, "auths") : file;
    if (!val_is(entries, VAL_MAP)) {
        return false;
    }
    VAL_EACH (entry, entries) {
        struct val *item = val_push(ring, val_new_map(a));
        val_set_str(a, item, "key", entry->key);
        val_set_str(a, item, "source", source);
        val_add(item, "auth", auth_config(a, entry));
    }
    return true;
}

/* Backwards by name, a path comes before its prefix, and a host before a wildcard. */
static int by_fit(const struct val *x, const struct val *y)
{
    int64_t difference = val_int(x, "fit") - val_int(y, "fit");
    return difference != 0 ? (int)difference : strcmp(val_str(y, "key"), val_str(x, "key"));
}

struct val *keyring_lookup(struct arena *a, const struct val *ring, const char *image)
{
    struct location wanted = locate(a, pod_image_repository(a, image));
    struct val *found = val_new_list(a);
    VAL_EACH (item, ring) {
        struct location key = locate_key(a, val_str(item, "key"));
        enum fit fit = fit_of(a, key, wanted);
        if (fit != FIT_NONE) {
            struct val *match = val_push(found, val_clone(a, item));
            val_set_int(a, match, "fit", fit);
            val_set_str(a, match, "key", str_printf(a, "%s%s%s", key.host, key.port, key.path));
        }
    }
    val_sort(found, by_fit);
    return found;
}
