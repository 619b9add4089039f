/* image.c - checks references, and matches them with the keys of credentials. */
#include "controllers/kubelet/pod/image.h"

#include <fnmatch.h>
#include <strings.h>

#include "api/kube/object/json.h"
#include "api/kube/object/regex.h"
#include "base/url.h"

#define REFERENCE_BYTES_MAX 1024u /* more than the longest name, tag and digest */
#define MATCH_STEPS 1000000
#define DEFAULT_REGISTRY "docker.io"

#define LABEL "[a-zA-Z0-9]+(-+[a-zA-Z0-9]+)*"
#define REGISTRY "(" LABEL "(\\." LABEL ")*|\\[[a-fA-F0-9:]+\\])(:[0-9]+)?"
#define COMPONENT "[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*"
#define VERSION "(:\\w[\\w.-]{0,127})?(@sha(256|384|512):[a-f0-9]{64,128})?"
#define REFERENCE "^(" REGISTRY "/)?" COMPONENT "(/" COMPONENT ")*" VERSION "$"

struct location {
    const char *host, *port; /* the port has its colon */
    const char *path;        /* has a slash at both ends */
};

static bool is_reference(struct arena *a, const char *text)
{
    const struct kube_regex *grammar = NULL;
    int64_t budget = MATCH_STEPS;
    struct slice match;
    return strlen(text) <= REFERENCE_BYTES_MAX &&
           kube_regex_compile(a, slice_str(REFERENCE), &grammar) == NULL &&
           kube_regex_find(grammar, slice_str(text), 0, &budget, &match) == REGEX_MATCH;
}

const char *pod_image_reference(struct arena *a, const char *image, const char **reference)
{
    if (is_reference(a, image)) {
        const char *last = strrchr(image, '/') != NULL ? strrchr(image, '/') : image;
        *reference = strchr(last, ':') != NULL ? image : str_printf(a, "%s:latest", image);
        return NULL;
    }
    const char *path = strchr(pod_image_repository(a, image), '/') + 1;
    const char *detail = str_eq(path, str_lower(a, path))
                             ? ""
                             : str_printf(a, ": repository name (%s) must be lowercase", path);
    return str_printf(a,
                      "Failed to apply default image tag %s: couldn't parse image name %s: "
                      "invalid reference format%s",
                      str_quote(a, image), str_quote(a, image), detail);
}

const char *pod_image_repository(struct arena *a, const char *image)
{
    char *name = str_copy(a, image);
    char *last = strrchr(name, '/') != NULL ? strrchr(name, '/') : name;
    last[strcspn(last, ":@")] = '\0';
    if (last == name) {
        return str_printf(a, DEFAULT_REGISTRY "/library/%s", name);
    }
    bool has_registry = name[strcspn(name, ".:/ABCDEFGHIJKLMNOPQRSTUVWXYZ")] != '/' ||
                        str_starts(name, "localhost/");
    return has_registry ? name : str_printf(a, DEFAULT_REGISTRY "/%s", name);
}

static struct location locate(struct arena *a, const char *text)
{
    text = url_address(text);
    char *host = str_of_slice(a, slice_of(text, strcspn(text, "/")));
    const char *path = text + strlen(host);
    char *port = host + (host[0] == '[' ? 0 : strcspn(host, ":")); /* IPv6 is compared as a whole */
    struct location out = {.port = str_copy(a, port)};
    *port = '\0';
    out.host = str_eq(host, "index." DEFAULT_REGISTRY) ? DEFAULT_REGISTRY : host;
    out.path = str_ends(path, "/") ? path : str_printf(a, "%s/", path);
    return out;
}

/* A wildcard stays within one label of the host. */
static bool applies(struct arena *a, struct location key, struct location image)
{
    const char **patterns = str_split(a, key.host, '.');
    const char **labels = str_split(a, image.host, '.');
    while (*patterns != NULL && *labels != NULL && fnmatch(*patterns, *labels, 0) == 0) {
        patterns++;
        labels++;
    }
    if (str_starts(key.path, "/v1/") || str_starts(key.path, "/v2/")) {
        key.path += strlen("/v1");
    }
    return *patterns == NULL && *labels == NULL && str_eq(key.port, image.port) &&
           str_starts(image.path, key.path);
}

bool pod_image_matches(struct arena *a, const char *key, const char *image)
{
    return applies(a, locate(a, key), locate(a, pod_image_repository(a, image)));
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

static struct val *auth_config(struct arena *a, const struct val *entry)
{
    struct val *auth = val_new_map(a);
    const char *encoded = str_trim(a, val_str(member(entry, "auth"), ""));
    const char *padded = str_printf(a, "%s%.*s", encoded, (int)(-strlen(encoded) % 4), "===");
    struct slice pair;
    bool decoded = str_unbase64(a, slice_str(encoded), BASE64_PADDED, &pair) ||
                   str_unbase64(a, slice_str(padded), BASE64_PADDED, &pair);
    char *user = str_of_slice(a, decoded ? pair : slice_str(""));
    char *colon = strchr(user, ':');
    if (colon != NULL) {
        *colon = '\0';
    }
    val_add_nonempty(a, auth, "username",
                     colon != NULL ? user : val_str(member(entry, "username"), ""));
    val_add_nonempty(a, auth, "password",
                     colon != NULL ? colon + 1 : val_str(member(entry, "password"), ""));
    val_add_nonempty(a, auth, "identity_token", val_str(member(entry, "identitytoken"), ""));
    return auth;
}

static int longest_key_first(const struct val *x, const struct val *y)
{
    return (x->key_len < y->key_len) - (x->key_len > y->key_len);
}

bool pod_image_credentials(struct arena *a, const char *image, struct slice text, struct val *list)
{
    struct val *file = kube_json_parse(a, str_to_utf8(a, text), NULL);
    struct val *entries = member(file, "auths") != NULL ? member(file, "auths") : file;
    if (!val_is(entries, VAL_MAP)) {
        return false;
    }
    struct location wanted = locate(a, pod_image_repository(a, image));
    val_sort(entries, longest_key_first);
    VAL_EACH (entry, entries) {
        if (applies(a, locate(a, entry->key), wanted)) {
            val_push(list, auth_config(a, entry));
        }
    }
    return true;
}
