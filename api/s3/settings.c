/* settings.c - AWS_* variables, and the shared files with their sections of `key = value`. */
#include "api/s3/settings.h"

#include <stdlib.h>

#include "base/input_file.h"

#define SHARED_FILE_BYTES_MAX ((size_t)1 << 20)
#define BLANKS " \t"

struct profile {
    const char *name;
    struct s3_property *credentials, *config;
    struct err_ctx unread; /* why the credentials file was not read, for the error message */
};

static const char *first_set(const char *const *values)
{
    STRINGS_EACH (value, values) {
        if (**value != '\0') {
            return *value;
        }
    }
    return "";
}

/* Trimmed, because a variable that is filled from a file often ends with a line break. */
static const char *variable(struct arena *a, const char *name)
{
    return str_trim(a, str_or(getenv(name), ""));
}

static const char *unquoted(struct arena *a, const char *text)
{
    char *value = str_trim(a, text);
    size_t len = strlen(value);
    if (len >= 2 && strchr("\"'", value[0]) != NULL && value[len - 1] == value[0]) {
        value[len - 1] = '\0';
        value++;
    }
    return value;
}

/* Strips a comment. A '#' or ';' begins one only at the start of a line, after a blank, or after a
 * section's ']'. */
static char *without_comment(struct arena *a, const char *line)
{
    size_t len = 0;
    while (line[len] != '\0' &&
           !(strchr("#;", line[len]) != NULL && (len == 0 || strchr(BLANKS "]", line[len - 1])))) {
        len++;
    }
    return str_trim(a, str_of_slice(a, slice_of(line, len)));
}

/* "[ profile  x ]" gives "profile x". */
static const char *section_name(struct arena *a, const char *line)
{
    char *rest = str_trim(a, str_of_slice(a, slice_of(line + 1, strlen(line) - 2)));
    const char *kind = strsep(&rest, BLANKS);
    return rest == NULL ? kind : str_printf(a, "%s %s", kind, unquoted(a, rest));
}

enum err s3_properties_parse(struct arena *a, const char *text, struct s3_property **out,
                             struct err_ctx *ec)
{
    const char **lines = str_split(a, text, '\n');
    const char *section = NULL;
    /* The last key without a value. Lines that are indented further are nested in it. */
    const char *parent = NULL;
    size_t parent_indent = 0;
    struct s3_property *last = NULL;
    for (size_t i = 0; lines[i] != NULL; i++) {
        char *line = without_comment(a, lines[i]);
        size_t indent = strspn(lines[i], BLANKS);
        if (line[0] == '\0') {
            continue;
        }
        if (line[0] == '[' && str_ends(line, "]")) {
            section = section_name(a, line);
            parent = NULL;
            continue;
        }
        const char *key = str_lower(a, str_trim(a, strsep(&line, "=:")));
        if (line == NULL && indent > 0 && last != NULL) {
            continue; /* a continuation line; no setting that is read here can have one */
        }
        if (line == NULL || section == NULL) {
            return err_set(ec, ERR_INVALID, "line %zu: expected %s", i + 1,
                           section == NULL ? "a profile such as [default]" : "key = value");
        }
        struct s3_property *property = xarena_alloc(a, sizeof *property);
        *property = (struct s3_property){section, key, unquoted(a, line), last};
        last = property;
        if (parent != NULL && indent > parent_indent) {
            property->key = str_printf(a, "%.64s.%s", parent, key);
        } else {
            parent = property->value[0] == '\0' ? key : NULL;
            parent_indent = indent;
        }
    }
    *out = last;
    return OK;
}

/* Reads the file `named`, or else the one at the `usual` path. A missing file counts as empty. So
 * does an unreadable one at the usual path, because a service may not be allowed into its home
 * directory. *unread then has the reason. */
static enum err read_shared(struct arena *a, const char *named, const char *usual,
                            struct s3_property **out, struct err_ctx *unread, struct err_ctx *ec)
{
    const char *home = variable(a, "HOME");
    const char *path = named[0] != '\0' ? named : usual;
    if (str_starts(path, "~/")) {
        if (home[0] == '\0') {
            (void)err_set(unread, OK, "HOME is not set");
            return OK;
        }
        path = str_printf(a, "%s%s", home, path + 1);
    }
    struct bytes content = {0};
    struct err_ctx why;
    enum err e = input_file_read(path, SHARED_FILE_BYTES_MAX, &content, &why);
    if (e == OK) {
        const char *text = str_of_slice(a, str_to_utf8(a, bytes_slice(&content)));
        e = err_wrap(&why, s3_properties_parse(a, text, out, &why), "%s", path);
    } else if (e == ERR_NOT_FOUND || (e != ERR_LIMIT && named[0] == '\0')) {
        *unread = why;
        e = OK;
    }
    bytes_deinit(&content);
    return e == OK ? OK : err_set(ec, ERR_INVALID, "%s", why.text);
}

static const char *find(const struct s3_property *properties, const char *section, const char *key)
{
    for (const struct s3_property *p = properties; p != NULL; p = p->next) {
        if (str_eq(p->section, section) && str_eq(p->key, key)) {
            return p->value;
        }
    }
    return "";
}

/* Either file may name the section with or without the word "profile". */
static const char *in_file(struct arena *a, const struct s3_property *file, const char *profile,
                           const char *key)
{
    return first_set(
        STRINGS(find(file, str_printf(a, "profile %s", profile), key), find(file, profile, key)));
}

static const char *setting(struct arena *a, const struct profile *p, const char *key)
{
    return first_set(
        STRINGS(in_file(a, p->credentials, p->name, key), in_file(a, p->config, p->name, key)));
}

static bool is_visible(const char *text)
{
    while (*text > ' ' && *text <= '~') {
        text++;
    }
    return *text == '\0';
}

/* Takes the key id, the secret and the session token all from one source, so that a stale token
 * from one is never combined with a key from another. */
static enum err choose_credentials(struct arena *a, const struct s3_url *url,
                                   const struct profile *p, struct s3_settings *out,
                                   struct err_ctx *ec)
{
    const char *source = "the environment";
    out->key_id = variable(a, "AWS_ACCESS_KEY_ID");
    out->secret = variable(a, "AWS_SECRET_ACCESS_KEY");
    out->token = variable(a, "AWS_SESSION_TOKEN");
    if (url->profile[0] != '\0' || url->credentials_file[0] != '\0' ||
        (out->key_id[0] == '\0' && out->secret[0] == '\0')) {
        bool is_first = in_file(a, p->credentials, p->name, "aws_access_key_id")[0] != '\0';
        const struct s3_property *file = is_first ? p->credentials : p->config;
        source = str_printf(a, "the profile \"%s\"", p->name);
        out->key_id = in_file(a, file, p->name, "aws_access_key_id");
        out->secret = in_file(a, file, p->name, "aws_secret_access_key");
        out->token = in_file(a, file, p->name, "aws_session_token");
        STRINGS_EACH (key,
                      STRINGS("role_arn", "sso_session", "sso_start_url", "credential_process")) {
            if (out->key_id[0] == '\0' && setting(a, p, *key)[0] != '\0') {
                return err_set(ec, ERR_PERM, "%s uses %s, but only access keys are supported",
                               source, *key);
            }
        }
    }
    if (out->key_id[0] == '\0' && out->secret[0] == '\0') {
        return err_set(ec, ERR_PERM,
                       "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or put "
                       "keys into %s of a credentials file%s%s",
                       source, p->unread.text[0] != '\0' ? "; " : "", p->unread.text);
    }
    if (out->key_id[0] == '\0' || out->secret[0] == '\0') {
        return err_set(ec, ERR_PERM, "%s lacks the %s", source,
                       out->secret[0] == '\0' ? "secret access key" : "access key id");
    }
    if (!is_visible(out->key_id) || !is_visible(out->token)) {
        return err_set(ec, ERR_PERM, "the key id or token in %s has a stray character", source);
    }
    return OK;
}

static const char *configured_endpoint(struct arena *a, const struct profile *p)
{
    const char *ignores = first_set(STRINGS(variable(a, "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"),
                                            setting(a, p, "ignore_configured_endpoint_urls")));
    if (str_eq(str_lower(a, ignores), "true")) {
        return "";
    }
    const char *services = str_printf(a, "services %s", setting(a, p, "services"));
    return first_set(STRINGS(variable(a, "AWS_ENDPOINT_URL_S3"), variable(a, "AWS_ENDPOINT_URL"),
                             find(p->config, services, "s3.endpoint_url"),
                             setting(a, p, "s3.endpoint_url"), setting(a, p, "endpoint_url")));
}

enum err s3_settings_load(struct arena *a, const struct s3_url *url, struct s3_settings *out,
                          struct err_ctx *ec)
{
    struct profile p = {.name = first_set(STRINGS(url->profile, variable(a, "AWS_PROFILE"),
                                                  variable(a, "AWS_DEFAULT_PROFILE"), "default"))};
    const char *credentials =
        first_set(STRINGS(url->credentials_file, variable(a, "AWS_SHARED_CREDENTIALS_FILE")));
    enum err e = read_shared(a, variable(a, "AWS_CONFIG_FILE"), "~/.aws/config", &p.config,
                             &(struct err_ctx){{0}}, ec);
    if (e == OK) {
        e = read_shared(a, credentials, "~/.aws/credentials", &p.credentials, &p.unread, ec);
        e = e == OK ? OK : ERR_PERM; /* the program that renews the keys may be writing the file */
    }
    if (e != OK) {
        return e;
    }
    out->region =
        first_set(STRINGS(url->region, variable(a, "AWS_REGION"), variable(a, "AWS_DEFAULT_REGION"),
                          setting(a, &p, "region"), "us-east-1"));
    out->endpoint = first_set(STRINGS(url->endpoint, configured_endpoint(a, &p)));
    out->ca_file =
        first_set(STRINGS(url->ca_file, variable(a, "AWS_CA_BUNDLE"), setting(a, &p, "ca_bundle")));
    out->addressing = first_set(STRINGS(url->addressing, setting(a, &p, "s3.addressing_style")));
    return choose_credentials(a, url, &p, out, ec);
}
