/* settings.c - see settings.h. */
#include "tools/lib/report/settings.h"

#include "base/env_file.h"
#include "base/log.h"
#include "base/text.h"
#include "tools/lib/report/sieve.h"

#define LINE_BYTES_MAX 8192u /* a longer line is left out */

static const struct flag *find_flag(const struct settings *s, const char *name)
{
    for (const struct flag *const *table = s->tables; *table != NULL; table++) {
        for (const struct flag *f = *table; f->name != NULL; f++) {
            if (str_eq(f->name, name)) {
                return f;
            }
        }
    }
    return NULL;
}

static bool may_show(const struct flag *f, const char *value)
{
    int64_t number = 0;
    switch (f->kind) {
    case FLAG_BOOL:
        return str_in(value, STRINGS("true", "false", "True", "False", "1", "0"));
    case FLAG_INT:
    case FLAG_INT64:
    case FLAG_UINT:
    case FLAG_DURATION:
        return str_to_int(value, &number) || go_duration_parse(value, &number) == OK;
    case FLAG_STRING:
    case FLAG_STRINGS:
    case FLAG_REPEATED:
    case FLAG_WORDS:
        break;
    }
    return value[0] == '\0' || sieve_allows(SIEVE_SETTING, slice_str(f->name));
}

static void add(struct settings *s, struct setting setting)
{
    if (setting.name == NULL || s->n == SETTINGS_MAX) {
        s->n_left_out++;
    } else {
        s->items[s->n++] = setting;
    }
}

static void add_flag(struct settings *s, const struct flag *f, const char *value)
{
    add(s, f != NULL ? (struct setting){f->name, value, may_show(f, value)} : (struct setting){0});
}

/* Without the quotes of a shell or of YAML, and without the brackets of a list. */
static const char *unwrapped(struct arena *a, const char *text)
{
    char *value = str_trim(a, text);
    size_t len = strlen(value);
    if (len >= 2 && strchr("\"'[", value[0]) != NULL &&
        value[len - 1] == (value[0] == '[' ? ']' : value[0])) {
        value[len - 1] = '\0';
        return value + 1;
    }
    return value;
}

void settings_read_words(struct settings *s, const char *const *words)
{
    STRINGS_EACH (word, words) {
        if ((*word)[0] != '-') {
            continue;
        }
        struct slice value = slice_str(*word + strspn(*word, "-"));
        const struct flag *f = find_flag(s, str_of_slice(s->arena, sieve_cut(&value, '=')));
        if (f != NULL && f->kind == FLAG_WORDS) { /* such as --store-flag=--log-level=debug */
            f = str_skip(&value, "--")
                    ? find_flag(s, str_of_slice(s->arena, sieve_cut(&value, '=')))
                    : NULL;
        }
        if (f == NULL || strchr(*word, '=') != NULL) {
            /* Cut the value off where another flag follows a comma. That flag may hold a secret,
             * which would be shown as part of this value. */
            char *text = str_of_slice(s->arena, value);
            char *further = strstr(text, ",-");
            if (further != NULL) {
                *further = '\0';
                s->n_left_out++;
            }
            add_flag(s, f, text);
        } else if (f->kind == FLAG_BOOL || word[1] == NULL) {
            add_flag(s, f, "true");
        } else {
            add_flag(s, f, *++word);
        }
    }
}

/* ETCD_DATA_DIR stands for data-dir. */
static const char *flag_name_of(struct arena *a, const char *name)
{
    if (!str_starts(name, "ETCD_")) {
        return name;
    }
    char *lower = str_lower(a, name + strlen("ETCD_"));
    for (char *c = strchr(lower, '_'); c != NULL; c = strchr(c, '_')) {
        *c = '-';
    }
    return lower;
}

static void add_named(struct settings *s, const char *name, const char *text)
{
    char *bare = str_copy(s->arena, text);
    char *comment = strstr(bare, " #");
    if (comment != NULL) {
        *comment = '\0';
    }
    const char *value = unwrapped(s->arena, bare);
    const struct flag *f = find_flag(s, flag_name_of(s->arena, name));
    if (str_in(str_lower(s->arena, name), STRINGS("http_proxy", "https_proxy", "no_proxy"))) {
        add(s, (struct setting){name, value, false});
    } else if (str_in(name, STRINGS("PINTLE_KUBE_FLAGS", "PINTLE_KUBE_NODE_FLAGS")) ||
               (f != NULL && f->kind == FLAG_WORDS)) {
        settings_read_words(s, str_split(s->arena, value, ' '));
    } else {
        add_flag(s, f, value);
    }
}

void settings_read_file(struct settings *s, struct slice text)
{
    const char *list = ""; /* the YAML key to which lines "- ITEM" belong */
    while (text.len > 0) {
        const struct slice whole = sieve_cut(&text, '\n');
        if (whole.len > LINE_BYTES_MAX) {
            s->n_left_out++;
            continue;
        }
        char *line = str_trim(s->arena, str_of_slice(s->arena, whole));
        size_t name_len = strcspn(line, "=:");
        if (str_starts(line, "- ")) {
            add_named(s, list, line + strlen("- "));
        } else if (line[0] != '#' && line[name_len] != '\0') {
            bool opens_list = str_eq(line + name_len, ":");
            line[name_len] = '\0';
            list = opens_list ? line : "";
            if (!opens_list) {
                add_named(s, line, line + name_len + 1);
            }
        }
    }
}

const char *settings_read_variables(struct settings *s, struct slice text)
{
    const struct env_file file = env_file_parse(s->arena, text);
    STRINGS_EACH (variable, file.variables) {
        char *value = str_copy(s->arena, *variable);
        const char *name = strsep(&value, "=");
        bool is_ours = str_starts(name, "ETCD_") && !strpbrk(name, "abcdefghijklmnopqrstuvwxyz");
        const struct flag *f = is_ours ? find_flag(s, flag_name_of(s->arena, name)) : NULL;
        size_t i = 0;
        while (f != NULL && i < s->n && !str_eq(s->items[i].name, f->name)) {
            i++;
        }
        if (f != NULL && i < s->n) {
            s->items[i] = (struct setting){f->name, value, may_show(f, value)};
        } else {
            add_flag(s, f, value);
        }
    }
    return file.problem;
}

void setting_print(struct bytes *out, const struct setting *setting)
{
    bytes_printf(out, "%s=", setting->name);
    sieve_value(out, slice_str(setting->is_shown ? setting->value : SIEVE_HIDDEN));
}
