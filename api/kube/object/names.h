/* names.h - the formats of names, keys and label values.
 *
 * What        One test for each format, with upstream's messages.
 * Callers     validation, selectors, admission, CEL.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_NAMES_H
#define API_KUBE_OBJECT_NAMES_H

#include "base/text.h"

#define NAME_FAULTS_MAX 5u
#define NAME_SUBDOMAIN_BYTES_MAX 253u

enum name_format {
    NAME_DNS_SUBDOMAIN,            /* example.com */
    NAME_DNS_SUBDOMAIN_UNDERSCORE, /* _tcp.example.com */
    NAME_DNS_WILDCARD,             /* *.example.com */
    NAME_DNS_LABEL,                /* 123-abc, RFC 1123 */
    NAME_DNS_1035_LABEL,           /* abc-123 */
    NAME_QUALIFIED,                /* example.com/MyName, the key of a label */
    NAME_LABEL_VALUE,
    NAME_PATH_SEGMENT, /* anything that can stand between two slashes of a URL */
    NAME_CONFIG_KEY,   /* a key of a ConfigMap or Secret */
    NAME_PORT,
    NAME_ENV_VAR, /* printable ASCII without '=' */
    NAME_C_IDENTIFIER,
    NAME_CONDITION_REASON,
    NAME_HTTP_HEADER,
    NAME_PERCENT, /* 25% */
    NAME_ANY,
};

struct name_faults {
    size_t n;
    const char *messages[NAME_FAULTS_MAX + 1]; /* constants; the list ends with NULL */
};

/* Everything that is wrong with `text`. */
struct name_faults name_check(enum name_format format, struct slice text);
bool name_is_valid(enum name_format format, const char *text);
/* The same for a generateName, to which random characters will be appended. */
struct name_faults name_check_prefix(struct arena *a, enum name_format format, struct slice text);

#endif
