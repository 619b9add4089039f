/* formats.c - string formats. Most are fixed shapes, which `take` reads from a template. */
#include "api/kube/object/formats.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

#include "api/kube/object/names.h"
#include "api/kube/object/timestamp.h"
#include "base/assert.h"
#include "base/ip.h"
#include "base/url.h"

#define DIGITS "0123456789"
#define HOSTNAME_BYTES_MAX 255u
#define LABEL_BYTES_MAX 63u

/* Step over text that fits `shape`: 9 is a digit, x a hexadecimal digit, v a UUID's variant, ~ an
 * optional dash, _ optional spaces. Other characters stand for themselves, in either case. */
static bool take(const char **text, const char *shape)
{
    const char *at = *text;
    for (; *shape != '\0'; shape++) {
        int c = tolower((uint8_t)*at);
        if (*shape == '~' || *shape == '_') {
            at += *shape == '~' ? c == '-' : strspn(at, " \t");
            continue;
        }
        const char *set = *shape == '9'   ? DIGITS
                          : *shape == 'x' ? DIGITS "abcdef"
                          : *shape == 'v' ? "89ab"
                                          : NULL;
        if (c == '\0' || (set == NULL ? c != *shape : strchr(set, c) == NULL)) {
            return false;
        }
        at++;
    }
    *text = at;
    return true;
}

static bool fits(const char *text, const char *shape)
{
    return take(&text, shape) && *text == '\0';
}

static long number_at(const char *text)
{
    return strtol(text, NULL, 10);
}

static bool take_date(const char **text)
{
    const char *date = *text;
    if (!take(text, "9999-99-99")) {
        return false;
    }
    long month = number_at(date + 5);
    long day = number_at(date + 8);
    return month >= 1 && month <= 12 && day >= 1 &&
           day <= civil_month_days((int)number_at(date), (int)month);
}

static bool is_date(const char *text)
{
    return take_date(&text) && *text == '\0';
}

static bool is_date_time(const char *text)
{
    if (!take_date(&text) || !take(&text, "t99:99:99") || number_at(text - 8) > 23 ||
        text[-5] > '5' || text[-2] > '5') {
        return false;
    }
    if (take(&text, ".9") || take(&text, ",9")) {
        text += strspn(text, DIGITS);
    }
    return fits(text, "z") || fits(text, "+99:99") || fits(text, "-99:99");
}

/* As upstream, one number with a unit is enough, anywhere in the text: "1h30m", "2 days". */
static bool is_duration(const char *text)
{
    static const char *const units[] = {"ns", "us", "\xc2\xb5s", "ms", "s", "m",
                                        "h",  "hr", "d",         "w",  "wk"};
    static const char *const stems[] = {"nano", "micro", "milli", "sec",
                                        "min",  "hour",  "day",   "week"};
    bool found = str_in(text, STRINGS("0", "+0", "-0"));
    for (text = strpbrk(text, DIGITS); text != NULL && !found; text = strpbrk(text, DIGITS)) {
        text += strspn(text, DIGITS " \t");
        for (size_t i = 0; i < ARRAY_LEN(units); i++) {
            size_t len = strlen(units[i]);
            found |= strncasecmp(text, units[i], len) == 0 && !isalpha((uint8_t)text[len]);
        }
        for (size_t i = 0; i < ARRAY_LEN(stems); i++) {
            found |= strncasecmp(text, stems[i], strlen(stems[i])) == 0;
        }
    }
    return found;
}

/* The length of the run of letters, digits, non-ASCII bytes and `others` at the front. */
static size_t word_length(const char *text, const char *others)
{
    const uint8_t *at = (const uint8_t *)text;
    while (isalnum(*at) || *at >= 0x80 || (*at != '\0' && strchr(others, *at) != NULL)) {
        at++;
    }
    return (size_t)(at - (const uint8_t *)text);
}

/* An absolute URI or an absolute path. */
static bool is_uri(const char *text)
{
    return url_parse(slice_str(text), URL_REQUEST, &(struct url){0}, NULL) == OK;
}

static bool take_dotted_words(const char **text)
{
    size_t len = 0;
    do {
        len = word_length(*text, "!#$%&'*+-/=?^_`{|}~");
        *text += len;
    } while (len > 0 && take(text, "."));
    return len > 0;
}

/* ann@example.com, or Ann <ann@example.com>. */
static bool is_email(const char *text)
{
    const char *bracket = strrchr(text, '<');
    text = bracket != NULL ? bracket + 1 : text + strspn(text, " ");
    const char *quote = *text == '"' ? strrchr(text + 1, '"') : NULL;
    if (quote != NULL) {
        text = quote + 1;
    }
    return (quote != NULL || take_dotted_words(&text)) && take(&text, "@") &&
           take_dotted_words(&text) && fits(text, bracket != NULL ? ">_" : "_");
}

static bool is_hostname(const char *text)
{
    for (const char *label = text; (size_t)(label - text) < HOSTNAME_BYTES_MAX;) {
        size_t len = word_length(label, "-$+<=>^`|~");
        if (len == 0 || len > LABEL_BYTES_MAX || *label == '-') {
            return false;
        }
        if (label[len] == '\0' && label == text) { /* upstream allows a dash only in second place */
            return len <= 2 || strchr(label + 2, '-') == NULL;
        }
        if (label[len] == '\0') {
            return len >= 2 && word_length(label, "") == len && strpbrk(label, DIGITS) == NULL &&
                   strlen(text) <= HOSTNAME_BYTES_MAX;
        }
        if (label[len] != '.' || label[len - 1] == '-') {
            return false;
        }
        label += len + 1;
    }
    return false;
}

static bool is_ipv4(const char *text)
{
    struct ip ip;
    return ip_parse(slice_str(text), &ip) && strchr(text, '.') != NULL;
}

static bool is_ipv6(const char *text)
{
    struct ip ip;
    return ip_parse(slice_str(text), &ip) && strchr(text, ':') != NULL;
}

static bool is_cidr(const char *text)
{
    struct cidr range;
    return cidr_parse(slice_str(text), &range);
}

static bool is_mac(const char *text)
{
    const char *group = strchr(text, '.') != NULL   ? ".xxxx"
                        : strchr(text, '-') != NULL ? "-xx"
                                                    : ":xx";
    size_t n_bytes = 0;
    while (take(&text, group + (n_bytes == 0))) {
        n_bytes += strlen(group) / 2;
    }
    return *text == '\0' && (n_bytes == 6 || n_bytes == 8 || n_bytes == 20);
}

static bool is_uuid(const char *text)
{
    return fits(text, "xxxxxxxx~xxxx~xxxx~xxxx~xxxxxxxxxxxx");
}

static bool is_uuid3(const char *text)
{
    return fits(text, "xxxxxxxx~xxxx~3xxx~xxxx~xxxxxxxxxxxx");
}

static bool is_uuid4(const char *text)
{
    return fits(text, "xxxxxxxx~xxxx~4xxx~vxxx~xxxxxxxxxxxx");
}

static bool is_uuid5(const char *text)
{
    return fits(text, "xxxxxxxx~xxxx~5xxx~vxxx~xxxxxxxxxxxx");
}

static bool is_object_id(const char *text)
{
    return fits(text, "xxxxxxxxxxxxxxxxxxxxxxxx");
}

static bool has_isbn_checksum(const char *text, int n_digits)
{
    int n = 0;
    int sum = 0;
    for (text += strspn(text, " -"); n < n_digits; text += 1 + strspn(text + 1, " -")) {
        if (!isdigit((uint8_t)*text) && !(*text == 'X' && n == 9 && n_digits == 10)) {
            return false;
        }
        sum += (*text == 'X' ? 10 : *text - '0') * (n_digits == 10 ? n + 1 : 1 + 2 * (n % 2));
        n++;
    }
    return *text == '\0' && sum % (n_digits == 10 ? 11 : 10) == 0;
}

static bool is_isbn10(const char *text)
{
    return has_isbn_checksum(text, 10);
}

static bool is_isbn13(const char *text)
{
    return has_isbn_checksum(text, 13);
}

static bool is_isbn(const char *text)
{
    return is_isbn10(text) || is_isbn13(text);
}

/* 13 to 16 digits with Luhn's checksum. */
static bool is_credit_card(const char *text)
{
    int n = 0;
    int sum = 0;
    int digit = 0;
    for (size_t at = strlen(text); at-- > 0;) {
        if (isdigit((uint8_t)text[at])) {
            digit = text[at] - '0';
            sum += n++ % 2 == 0 ? digit : digit * 2 % 10 + digit / 5;
        }
    }
    return n >= 13 && n <= 16 && sum % 10 == 0 && digit >= 1 && digit <= 6;
}

static bool is_ssn(const char *text)
{
    return fits(text, "999-99-9999") || fits(text, "999 99 9999");
}

static bool is_hex_color(const char *text)
{
    text += *text == '#';
    return fits(text, "xxx") || fits(text, "xxxxxx");
}

static bool is_rgb_color(const char *text)
{
    for (int i = 0; i < 3; i++) {
        if (!take(&text, i == 0 ? "rgb(_9" : "_,_9") || number_at(text - 1) > UINT8_MAX) {
            return false;
        }
        text += text[-1] == '0' ? 0 : strspn(text, DIGITS);
    }
    return fits(text, "_)");
}

static bool is_base64(const char *text)
{
    size_t len = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz" DIGITS "+/");
    return len > 0 && strlen(text) % 4 == 0 && str_in(text + len, STRINGS("", "=", "=="));
}

static bool is_anything(const char *text)
{
    (void)text;
    return true;
}

static bool is_short_name(const char *text)
{
    return name_is_valid(NAME_DNS_LABEL, text);
}

static bool is_long_name(const char *text)
{
    return name_is_valid(NAME_DNS_SUBDOMAIN, text);
}

kube_format_fn *kube_format_find(const char *name)
{
    static const struct {
        const char *name;
        kube_format_fn *test;
    } formats[] = {
        {"bsonobjectid", is_object_id},
        {"byte", is_base64},
        {"cidr", is_cidr},
        {"creditcard", is_credit_card},
        {"date", is_date},
        {"datetime", is_date_time},
        {"duration", is_duration},
        {"email", is_email},
        {"hexcolor", is_hex_color},
        {"hostname", is_hostname},
        {"ipv4", is_ipv4},
        {"ipv6", is_ipv6},
        {"isbn", is_isbn},
        {"isbn10", is_isbn10},
        {"isbn13", is_isbn13},
        {"k8slongname", is_long_name},
        {"k8sshortname", is_short_name},
        {"mac", is_mac},
        {"password", is_anything},
        {"rgbcolor", is_rgb_color},
        {"ssn", is_ssn},
        {"uri", is_uri},
        {"uuid", is_uuid},
        {"uuid3", is_uuid3},
        {"uuid4", is_uuid4},
        {"uuid5", is_uuid5},
    };
    for (size_t i = 0; i < ARRAY_LEN(formats); i++) {
        const char *known = formats[i].name;
        const char *at = name;
        for (; *at != '\0' && (*at == '-' || *at == *known); at++) {
            known += *at != '-';
        }
        if (*at == '\0' && *known == '\0') {
            return formats[i].test;
        }
    }
    return NULL;
}
