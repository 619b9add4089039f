/* image.c - image references: [registry[:port]/]path[:tag][@digest].
 *
 * The grammar is that of the OCI distribution specification. */
#include "api/kube/rules/core/core.h"

#define PATH_BYTES_MAX 255
#define HEX DIGITS "abcdef"

static bool is_hex(const char *text, size_t len)
{
    return strlen(text) == len && core_made_of(text, HEX);
}

static bool is_digest(const char *text)
{
    static const struct {
        const char *prefix;
        size_t n_digits;
    } algorithms[] = {{"@sha256:", 64}, {"@sha384:", 96}, {"@sha512:", 128}};
    for (size_t i = 0; i < ARRAY_LEN(algorithms); i++) {
        if (str_starts(text, algorithms[i].prefix)) {
            return is_hex(text + strlen(algorithms[i].prefix), algorithms[i].n_digits);
        }
    }
    return false;
}

/* Skip words with one separator between them. Returns NULL when a word is missing. */
static const char *skip_words(const char *at, const char *letters, const char *separators)
{
    for (;;) {
        size_t word = strspn(at, letters);
        if (word == 0) {
            return NULL;
        }
        at += word;
        if (*at == '\0' || strchr(separators, *at) == NULL) {
            return at;
        }
        at += *at == '-' ? strspn(at, "-") : 1u + str_starts(at, "__");
    }
}

static const char *skip_registry(const char *image)
{
    const char *at = skip_words(image, ALNUM, ".-");
    if (image[0] == '[') {
        at = image + 1 + strspn(image + 1, HEX "ABCDEF:");
        at = *at == ']' ? at + 1 : NULL;
    }
    if (at != NULL && *at == ':') {
        at = skip_words(at + 1, DIGITS, "");
    }
    return at != NULL && *at == '/' ? at + 1 : image;
}

bool core_image_is_latest(const char *image)
{
    static const char latest[] = ":latest";
    const char *path = skip_registry(image);
    const char *version = skip_words(path, LOWER_ALNUM, "._-/");
    bool is_image_id = is_hex(image, 64);
    if (version == NULL || version - path > PATH_BYTES_MAX || is_image_id) {
        return false;
    }
    return version[0] == '\0' || str_eq(version, latest) ||
           (str_starts(version, latest) && is_digest(version + strlen(latest)));
}
