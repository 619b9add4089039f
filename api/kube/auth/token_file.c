/* token_file.c - the static tokens of --token-auth-file, as CSV by RFC 4180. */
#include "api/kube/auth/token_file.h"

#include "api/kube/identity/cache.h"
#include "api/kube/identity/identity.h"
#include "api/kube/object/words.h"

enum { TOKEN, USER, UID, GROUPS };

struct reader {
    struct slice text;
    size_t at;
    size_t line;
};

static bool take(struct reader *in, char expected)
{
    if (in->at == in->text.len || in->text.data[in->at] != (uint8_t)expected) {
        return false;
    }
    in->at++;
    in->line += expected == '\n';
    return true;
}

static bool at_field_end(const struct reader *in)
{
    return in->at == in->text.len || in->text.data[in->at] == ',' || in->text.data[in->at] == '\n';
}

/* False for a misplaced quote. */
static bool read_field(struct reader *in, struct bytes *field)
{
    bool quoted = take(in, '"');
    while (quoted ? in->at < in->text.len : !at_field_end(in)) {
        char c = (char)in->text.data[in->at];
        take(in, c);
        if (c == '"' && (!quoted || !take(in, '"'))) {
            return quoted && at_field_end(in);
        }
        bytes_add(field, &c, 1);
    }
    return !quoted;
}

static struct val *read_record(struct arena *a, struct reader *in)
{
    struct val *fields = val_new_list(a);
    bool valid = true;
    do {
        struct bytes field = {0};
        valid = read_field(in, &field);
        words_add(a, fields, str_take_bytes(a, &field));
    } while (valid && take(in, ','));
    take(in, '\n');
    return valid ? fields : NULL;
}

static void add_user(struct dict *users, const struct val *fields)
{
    struct arena *a = users->arena;
    struct val *info = val_new_map(a);
    val_add(info, "username", val_clone(a, val_index(fields, USER)));
    val_add(info, "uid", val_clone(a, val_index(fields, UID)));
    if (fields->len > GROUPS) {
        /* As upstream, an empty column is one group with an empty name. */
        const char *groups = val_index(fields, GROUPS)->string;
        val_add(info, "groups",
                words_of(a, *groups == '\0' ? STRINGS("") : str_split(a, groups, ',')));
    }
    kube_user_mark_authenticated(a, info);
    struct credential_digest *digest = xarena_alloc(a, sizeof *digest);
    *digest = credential_digest(val_slice(val_index(fields, TOKEN), ""));
    dict_put(users, slice_of(digest, sizeof *digest), info);
}

enum err token_file_parse(struct slice text, struct dict *users, struct err_ctx *ec)
{
    if (text.len > 0 && memchr(text.data, '\0', text.len) != NULL) {
        return err_set(ec, ERR_INVALID, "the file has NUL bytes; save it as UTF-8 text");
    }
    struct reader in = {.text = text, .line = 1};
    while (in.at < text.len) {
        size_t line = in.line;
        const struct val *fields = read_record(users->arena, &in);
        if (fields == NULL) {
            return err_set(ec, ERR_INVALID, "line %zu: a quote is misplaced or not closed", line);
        }
        bool has_token = *str_trim(users->arena, val_index(fields, TOKEN)->string) != '\0';
        if (fields->len <= UID && (has_token || fields->len > 1)) {
            return err_set(
                ec, ERR_INVALID,
                "line %zu: found %u of the 3 comma-separated columns token, user name and user uid",
                line, fields->len);
        }
        for (uint32_t column = TOKEN; has_token && column <= USER; column++) {
            const char *value = val_index(fields, column)->string;
            if (!str_eq(value, str_trim(users->arena, value))) {
                return err_set(ec, ERR_INVALID, "line %zu: remove the spaces around the %s", line,
                               column == TOKEN ? "token" : "user name");
            }
        }
        if (has_token) {
            add_user(users, fields);
        }
    }
    return OK;
}
