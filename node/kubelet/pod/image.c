/* image.c - checks references, and completes their names. */
#include "node/kubelet/pod/image.h"

#include "api/kube/object/regex.h"

#define REFERENCE_BYTES_MAX 1024u /* more than the longest name, tag and digest */
#define MATCH_STEPS 1000000

#define LABEL "[a-zA-Z0-9]+(-+[a-zA-Z0-9]+)*"
#define REGISTRY "(" LABEL "(\\." LABEL ")*|\\[[a-fA-F0-9:]+\\])(:[0-9]+)?"
#define COMPONENT "[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*"
#define VERSION "(:\\w[\\w.-]{0,127})?(@sha(256|384|512):[a-f0-9]{64,128})?"
#define REFERENCE "^(" REGISTRY "/)?" COMPONENT "(/" COMPONENT ")*" VERSION "$"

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
    struct slice path = slice_str(name);
    bool has_registry =
        last != name && (name[strcspn(name, ".:/ABCDEFGHIJKLMNOPQRSTUVWXYZ")] != '/' ||
                         str_starts(name, "localhost/"));
    if (has_registry && !str_skip(&path, IMAGE_DEFAULT_REGISTRY "/") &&
        !str_skip(&path, "index." IMAGE_DEFAULT_REGISTRY "/")) {
        return name;
    }
    const char *rest = (const char *)path.data;
    return str_printf(a, IMAGE_DEFAULT_REGISTRY "/%s%s",
                      strchr(rest, '/') == NULL ? "library/" : "", rest);
}
