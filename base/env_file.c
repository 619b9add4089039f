/* env_file.c - see env_file.h. */
#include "base/env_file.h"

#include "base/utf8.h"

#define BLANKS " \t"
#define LINE_ENDS "\r\n"
#define DIGITS "0123456789"
#define NAME_BYTES "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_" DIGITS
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

struct reader {
    struct arena *a;
    const char *text, *line, *at; /* `line` is where the present assignment or comment begins */
    const char *problem;
};

static void complain(struct reader *r, const char *cause)
{
    size_t number = 1;
    for (const char *c = r->text; r->problem == NULL && c < r->line; c++) {
        number += *c == '\n';
    }
    r->problem = r->problem != NULL ? r->problem : str_printf(r->a, "line %zu: %s", number, cause);
}

/* systemd also refuses the code points that Unicode calls noncharacters. */
static bool is_unicode(struct slice text)
{
    uint32_t code = 0;
    for (size_t at = 0, len = 0; at < text.len; at += len) {
        len = utf8_first(slice_of(text.data + at, text.len - at), &code);
        if (len == 0 || (code >= 0xfdd0 && code <= 0xfdef) || (code & 0xfffe) == 0xfffe) {
            return false;
        }
    }
    return true;
}

static void read_quoted(struct reader *r, struct bytes *out)
{
    char quote = *r->at++;
    while (*r->at != quote && *r->at != '\0') {
        bool is_escaped = quote == '"' && r->at[0] == '\\' && strchr("\"\\`$\n", r->at[1]) != NULL;
        r->at += is_escaped;
        bytes_add(out, r->at, *r->at != '\0' && !(is_escaped && *r->at == '\n'));
        r->at += *r->at != '\0';
    }
    if (*r->at == '\0') {
        complain(r, "a quote is not closed, so systemd takes the rest of the file for its value");
    }
    r->at += *r->at != '\0';
}

/* A value is any number of quoted parts, and then plain text, in which quotes have no meaning. */
static void read_value(struct reader *r, struct bytes *out)
{
    while (r->at += strspn(r->at, BLANKS), *r->at == '"' || *r->at == '\'') {
        read_quoted(r, out);
    }
    size_t kept = out->len; /* the length without the blanks at the end */
    while (strchr(LINE_ENDS, *r->at) == NULL) {
        if (*r->at == '#' && strchr(BLANKS, r->at[-1]) != NULL) {
            complain(r, "systemd takes a comment behind a value for a part of it. Give the "
                        "comment its own line, or quote the value");
        }
        bool is_escaped = *r->at == '\\';
        r->at += is_escaped;
        bytes_add(out, r->at, strchr(LINE_ENDS, *r->at) == NULL);
        kept = is_escaped || strchr(BLANKS, *r->at) == NULL ? out->len : kept;
        r->at += *r->at != '\0';
    }
    out->len = kept;
}

static void skip_comment(struct reader *r)
{
    r->at += strcspn(r->at, LINE_ENDS);
    if (str_starts(r->at - 1, "\\\n") &&
        strchr("#;" LINE_ENDS, r->at[1 + strspn(r->at + 1, BLANKS)]) == NULL) {
        complain(r, "a comment ends with a backslash, so systemd before version 254 ignores the "
                    "next line too");
    }
}

static const char *why_ignored(const char *line)
{
    return str_starts(line, BYTE_ORDER_MARK)
               ? "systemd ignores a line that begins with a byte-order mark. Save the file without"
           : str_starts(line, "export ")
               ? "systemd ignores a line that begins with `export`. Delete that word"
               : "systemd ignores this line. Write NAME=value, with only letters, digits and _ in "
                 "the name";
}

struct env_file env_file_parse(struct arena *a, struct slice text)
{
    struct reader r = {.a = a, .text = str_of_slice(a, text)};
    if (strlen(r.text) < text.len) {
        r.line = r.text + strlen(r.text);
        complain(&r,
                 "systemd ignores a whole file with a NUL byte, as in UTF-16. Save it as UTF-8");
        return (struct env_file){NULL, r.problem};
    }
    const char **variables = xarena_calloc(a, text.len / strlen("A=\n") + 2, sizeof(*variables));
    size_t n = 0;
    for (r.at = r.text; r.line = r.at += strspn(r.at, BLANKS LINE_ENDS), *r.at != '\0';) {
        if (*r.at == '#' || *r.at == ';') {
            skip_comment(&r);
            continue;
        }
        r.at += 1 + strcspn(r.at + 1, "=" LINE_ENDS);
        size_t name_len = strchr(DIGITS, *r.line) == NULL ? strspn(r.line, NAME_BYTES) : 0;
        bool is_named = r.line + name_len + strspn(r.line + name_len, BLANKS) == r.at;
        if (*r.at != '=' || !is_named) {
            complain(&r, why_ignored(r.line));
        }
        if (*r.at != '=') {
            continue;
        }
        struct bytes variable = {0};
        bytes_add(&variable, r.line, is_named ? name_len : (size_t)(r.at - r.line));
        bytes_add(&variable, r.at++, 1);
        read_value(&r, &variable);
        const char *whole = str_take_bytes(a, &variable);
        if (!is_unicode(slice_str(whole))) {
            r.problem = NULL;
            complain(&r, "systemd ignores the whole file, because this is not UTF-8");
            return (struct env_file){NULL, r.problem};
        }
        variables[n] = is_named ? whole : NULL;
        n += is_named;
    }
    return (struct env_file){variables, r.problem};
}

const char *env_file_get(const struct env_file *file, const char *name)
{
    const char *value = NULL;
    STRINGS_EACH (variable, file->variables) {
        if (str_starts(*variable, name) && (*variable)[strlen(name)] == '=') {
            value = *variable + strlen(name) + 1;
        }
    }
    return value;
}

void env_file_add(struct bytes *text, const char *name, const char *value)
{
    bytes_printf(text, "%s=\"", name);
    for (const char *c = value; *c != '\0'; c++) {
        bytes_printf(text, "%s%c", strchr("\"\\$`", *c) != NULL ? "\\" : "", *c);
    }
    bytes_add_str(text, "\"\n");
}
