/* names.c - the formats of names, keys and label values.
 *
 * Each format is a scan over character classes. The regular expressions only appear in messages,
 * which clients compare. */
#include "api/kube/object/names.h"

#include "base/assert.h"

#define LABEL_BYTES_MAX 63u
#define PORT_NAME_BYTES_MAX 15u

#define REGEX(text) "regex used for validation is '" text "')"
#define ENDS ", and must start and end with an alphanumeric character"
#define LOWER_CASE " must consist of lower case alphanumeric characters"
#define LABEL_REGEX "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
#define SUBDOMAIN_REGEX LABEL_REGEX "(\\." LABEL_REGEX ")*"
#define UNDERSCORE_REGEX "_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?"
#define KEY_REGEX "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]"
#define SUBDOMAIN_MESSAGE                                                                          \
    "a lowercase RFC 1123 subdomain" LOWER_CASE ", '-' or '.'" ENDS                                \
    " (e.g. 'example.com', " REGEX(SUBDOMAIN_REGEX)
#define KEY_MESSAGE                                                                                \
    "must consist of alphanumeric characters, '-', '_' or '.'" ENDS                                \
    " (e.g. 'MyName',  or 'my.name',  or '123-abc', " REGEX(KEY_REGEX)
#define LABEL_LIMIT LABEL_BYTES_MAX, "must be no more than 63 characters"
#define SUBDOMAIN_LIMIT NAME_SUBDOMAIN_BYTES_MAX, "must be no more than 253 characters"
#define NO_LIMIT SIZE_MAX, NULL

enum {
    LOWER = 1,
    UPPER = 2,
    DIGIT = 4,
    DASH = 8,
    UNDERSCORE = 16,
    DOT = 32,
    LIST_MARK = 64,  /* ',' and ':' */
    PRINTABLE = 128, /* the rest of printable ASCII, except '=' */
    ALNUM = LOWER | UPPER | DIGIT,
    KEY_CHAR = ALNUM | DASH | UNDERSCORE | DOT,
};

static unsigned class_of(uint8_t c)
{
    static const uint8_t marks[128] = {
        ['-'] = DASH, ['_'] = UNDERSCORE, ['.'] = DOT, [','] = LIST_MARK, [':'] = LIST_MARK};
    if (c >= 'a' && c <= 'z') {
        return LOWER;
    }
    if (c >= '0' && c <= '9') {
        return DIGIT;
    }
    if (c >= 'A' && c <= 'Z') {
        return UPPER;
    }
    if (c < ' ' || c > '~' || c == '=') {
        return 0;
    }
    return marks[c] != 0 ? marks[c] : PRINTABLE;
}

/* Not empty, and made of these classes only. */
static bool made_of(struct slice s, unsigned classes)
{
    for (size_t i = 0; i < s.len; i++) {
        if ((class_of(s.data[i]) & classes) == 0) {
            return false;
        }
    }
    return s.len > 0;
}

static bool is_word(struct slice s, unsigned first, unsigned middle, unsigned last)
{
    return made_of(s, middle) && (class_of(s.data[0]) & first) != 0 &&
           (class_of(s.data[s.len - 1]) & last) != 0;
}

/* The length of `s` when `c` does not occur. */
static size_t position_of(struct slice s, char c)
{
    const uint8_t *found = s.len > 0 ? memchr(s.data, c, s.len) : NULL;
    return found != NULL ? (size_t)(found - s.data) : s.len;
}

static struct slice skip(struct slice s, size_t n)
{
    return slice_of(s.data + n, s.len - n);
}

static bool starts(struct slice s, const char *prefix)
{
    return s.len > 0 && s.len >= strlen(prefix) && memcmp(s.data, prefix, strlen(prefix)) == 0;
}

static bool is_label(struct slice s)
{
    return is_word(s, LOWER | DIGIT, LOWER | DIGIT | DASH, LOWER | DIGIT);
}

static bool is_underscore_label(struct slice s)
{
    return is_word(starts(s, "_") ? skip(s, 1) : s, LOWER | DIGIT,
                   LOWER | DIGIT | DASH | UNDERSCORE, LOWER | DIGIT);
}

static bool is_dotted(struct slice s, bool (*is_part)(struct slice))
{
    for (size_t dot = position_of(s, '.'); dot < s.len; dot = position_of(s, '.')) {
        if (!is_part(slice_of(s.data, dot))) {
            return false;
        }
        s = skip(s, dot + 1);
    }
    return is_part(s);
}

static bool matches(enum name_format format, struct slice s)
{
    switch (format) {
    case NAME_DNS_SUBDOMAIN:
        return is_dotted(s, is_label);
    case NAME_DNS_SUBDOMAIN_UNDERSCORE:
        return is_dotted(s, is_underscore_label);
    case NAME_DNS_WILDCARD:
        return starts(s, "*.") && is_dotted(skip(s, 2), is_label);
    case NAME_DNS_LABEL:
        return is_label(s);
    case NAME_DNS_1035_LABEL:
        return is_word(s, LOWER, LOWER | DIGIT | DASH, LOWER | DIGIT);
    case NAME_QUALIFIED:
        return is_word(s, ALNUM, KEY_CHAR, ALNUM);
    case NAME_LABEL_VALUE:
        return s.len == 0 || is_word(s, ALNUM, KEY_CHAR, ALNUM);
    case NAME_CONFIG_KEY:
        return made_of(s, KEY_CHAR);
    case NAME_PORT:
        return made_of(s, LOWER | DIGIT | DASH);
    case NAME_ENV_VAR:
        return s.len == 0 || made_of(s, KEY_CHAR | LIST_MARK | PRINTABLE);
    case NAME_C_IDENTIFIER:
        return is_word(s, LOWER | UPPER | UNDERSCORE, ALNUM | UNDERSCORE, ALNUM | UNDERSCORE);
    case NAME_CONDITION_REASON:
        return is_word(s, LOWER | UPPER, ALNUM | UNDERSCORE | LIST_MARK, ALNUM | UNDERSCORE);
    case NAME_HTTP_HEADER:
        return made_of(s, ALNUM | DASH);
    case NAME_PERCENT:
        return s.len > 1 && s.data[s.len - 1] == '%' && made_of(slice_of(s.data, s.len - 1), DIGIT);
    case NAME_PATH_SEGMENT:
    case NAME_ANY:
        break;
    }
    return true;
}

static const struct {
    size_t bytes_max;
    const char *too_long;
    const char *malformed;
} formats[] = {
    [NAME_DNS_SUBDOMAIN] = {SUBDOMAIN_LIMIT, SUBDOMAIN_MESSAGE},
    [NAME_DNS_SUBDOMAIN_UNDERSCORE] = {SUBDOMAIN_LIMIT,
                                       "a lowercase RFC 1123 subdomain" LOWER_CASE
                                       ", '_', '-' or '.'" ENDS " (e.g. 'example.com', " REGEX(
                                           UNDERSCORE_REGEX "(\\." UNDERSCORE_REGEX ")*")},
    [NAME_DNS_WILDCARD] =
        {SUBDOMAIN_LIMIT,
         "a wildcard DNS-1123 subdomain must start with '*.', followed by a valid DNS subdomain, "
         "which" LOWER_CASE
         ", '-' or '.' and end with an alphanumeric character (e.g. '*.example.com', " REGEX(
             "\\*\\." SUBDOMAIN_REGEX)},
    [NAME_DNS_LABEL] = {LABEL_LIMIT, "a lowercase RFC 1123 label" LOWER_CASE " or '-'" ENDS
                                     " (e.g. 'my-name',  or '123-abc', " REGEX(LABEL_REGEX)},
    [NAME_DNS_1035_LABEL] = {LABEL_LIMIT,
                             "a DNS-1035 label" LOWER_CASE
                             " or '-', start with an alphabetic character, and end with an "
                             "alphanumeric character (e.g. 'my-name',  or 'abc-123', " REGEX(
                                 "[a-z]([-a-z0-9]*[a-z0-9])?")},
    [NAME_QUALIFIED] = {LABEL_BYTES_MAX, "name part must be no more than 63 bytes",
                        "name part " KEY_MESSAGE},
    [NAME_LABEL_VALUE] = {LABEL_BYTES_MAX, "must be no more than 63 bytes",
                          "a valid label must be an empty string or consist of alphanumeric "
                          "characters, '-', '_' or '.'" ENDS
                          " (e.g. 'MyValue',  or 'my_value',  or '12345', " REGEX("(" KEY_REGEX
                                                                                  ")?")},
    [NAME_PATH_SEGMENT] = {NO_LIMIT, NULL},
    [NAME_CONFIG_KEY] = {SUBDOMAIN_LIMIT,
                         "a valid config key must consist of alphanumeric characters, '-', '_' or "
                         "'.' (e.g. 'key.name',  or 'KEY_NAME',  or 'key-name', " REGEX(
                             "[-._a-zA-Z0-9]+")},
    [NAME_PORT] = {PORT_NAME_BYTES_MAX, "must be no more than 15 characters",
                   "must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)"},
    [NAME_ENV_VAR] = {NO_LIMIT, "a valid environment variable name must consist only of printable "
                                "ASCII characters other than '='"},
    [NAME_C_IDENTIFIER] =
        {NO_LIMIT,
         "a valid C identifier must start with alphabetic character or '_', followed by a string "
         "of alphanumeric characters or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName', " REGEX(
             "[A-Za-z_][A-Za-z0-9_]*")},
    [NAME_CONDITION_REASON] =
        {NO_LIMIT,
         "a condition reason must start with alphabetic character, optionally followed by a string "
         "of alphanumeric characters or '_,:', and must end with an alphanumeric character or '_' "
         "(e.g. 'my_name',  or 'MY_NAME',  or 'MyName',  or 'ReasonA,ReasonB',  or "
         "'ReasonA:ReasonB', " REGEX("[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?")},
    [NAME_HTTP_HEADER] = {NO_LIMIT, "a valid HTTP header must consist of alphanumeric characters "
                                    "or '-' (e.g. 'X-Header-Name', " REGEX("[-A-Za-z0-9]+")},
    [NAME_PERCENT] = {NO_LIMIT, "a valid percent string must be a numeric string followed by an "
                                "ending '%' (e.g. '1%',  or '93%', " REGEX("[0-9]+%")},
    [NAME_ANY] = {NO_LIMIT, NULL},
};

static void add_if(struct name_faults *faults, bool wrong, const char *message)
{
    if (wrong) {
        ASSERT(faults->n < NAME_FAULTS_MAX);
        faults->messages[faults->n++] = message;
    }
}

/* Check the domain of a qualified name and cut it off. False when there are several slashes. */
static bool strip_domain(struct name_faults *faults, struct slice *text)
{
    struct slice domain = slice_of(text->data, position_of(*text, '/'));
    if (domain.len < text->len) {
        *text = skip(*text, domain.len + 1);
        if (position_of(*text, '/') < text->len) {
            add_if(faults, true,
                   "a valid label key " KEY_MESSAGE
                   " with an optional DNS subdomain prefix and '/' (e.g. 'example.com/MyName')");
            return false;
        }
        add_if(faults, domain.len == 0, "prefix part must be non-empty");
        add_if(faults, domain.len > NAME_SUBDOMAIN_BYTES_MAX,
               "prefix part must be no more than 253 bytes");
        add_if(faults, domain.len > 0 && !is_dotted(domain, is_label),
               "prefix part " SUBDOMAIN_MESSAGE);
    }
    add_if(faults, text->len == 0, "name part must be non-empty");
    return true;
}

static void add_port_faults(struct name_faults *faults, struct slice s)
{
    bool letter = false;
    bool two_dashes = false;
    for (size_t i = 0; i < s.len; i++) {
        letter |= class_of(s.data[i]) == LOWER;
        two_dashes |= starts(skip(s, i), "--");
    }
    add_if(faults, !letter, "must contain at least one letter (a-z)");
    add_if(faults, two_dashes, "must not contain consecutive hyphens");
    add_if(faults, s.len > 0 && (s.data[0] == '-' || s.data[s.len - 1] == '-'),
           "must not begin or end with a hyphen");
}

struct name_faults name_check(enum name_format format, struct slice text)
{
    struct name_faults faults = {0};
    if (format == NAME_QUALIFIED && !strip_domain(&faults, &text)) {
        return faults;
    }
    add_if(&faults, text.len > formats[format].bytes_max, formats[format].too_long);
    if (!matches(format, text)) {
        bool only_dots = format == NAME_DNS_LABEL && is_dotted(text, is_label);
        add_if(&faults, true, only_dots ? "must not contain dots" : formats[format].malformed);
    }
    if (format == NAME_PORT) {
        add_port_faults(&faults, text);
    } else if (format == NAME_ENV_VAR) {
        add_if(&faults, text.len == 0, "environment variable name must be non-empty");
    } else if (format == NAME_CONFIG_KEY) {
        add_if(&faults, slice_eq(text, slice_str(".")), "must not be '.'");
        add_if(&faults, starts(text, ".."),
               text.len == 2 ? "must not be '..'" : "must not start with '..'");
    } else if (format == NAME_PATH_SEGMENT) {
        add_if(&faults, slice_eq(text, slice_str(".")), "may not be '.'");
        add_if(&faults, slice_eq(text, slice_str("..")), "may not be '..'");
        add_if(&faults, position_of(text, '/') < text.len, "may not contain '/'");
        add_if(&faults, position_of(text, '%') < text.len, "may not contain '%'");
        /* Upstream accepts this one. Here the URL of such an object would be refused. */
        add_if(&faults, position_of(text, '\0') < text.len, "may not contain a NUL character");
    }
    return faults;
}

bool name_is_valid(enum name_format format, const char *text)
{
    return name_check(format, slice_str(text)).n == 0;
}

struct name_faults name_check_prefix(struct arena *a, enum name_format format, struct slice text)
{
    if (format == NAME_PATH_SEGMENT) {
        return made_of(text, DOT) ? (struct name_faults){0} : name_check(format, text);
    }
    if (text.len > 1 && text.data[text.len - 1] == '-') {
        /* Upstream overlooks the character before a final dash too. */
        char *masked = str_of_slice(a, text);
        masked[text.len - 2] = 'a';
        text = slice_of(masked, text.len - 1);
    }
    return name_check(format, text);
}
