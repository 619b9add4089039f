/* options.c - the three classes of flags, on top of tools/cli. */
#include "tools/pintle-kube/options.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "api/kube/request/server.h"
#include "base/exit_note.h"
#include "base/log_queue.h"
#include "tools/cli/usage.h"
#include "tools/pintle-kube/refusals.h"

#define HELP_COLUMNS 100u

static const struct option_group common_options = {
    .flags = common_flags,
    .ignored = "allow-metric-labels allow-metric-labels-manifest disabled-metrics "
               "log-flush-frequency log-json-info-buffer-size log-text-info-buffer-size "
               "min-compatibility-version show-hidden-metrics-for-version vmodule",
    .ignored_switches =
        "contention-profiling log-json-split-stream log-text-split-stream profiling",
    .refused = "emulated-version",
};

/* Other threads may be running, so no exit handlers are. */
void options_exit(int status)
{
    log_queue_flush_all();
    _exit(fflush(NULL) == 0 ? status : 1);
}

void options_fail(const char *fmt, ...)
{
    const char *text = NULL;
    STR_FORMAT_ARGUMENTS(text, xarena_create(0), fmt);
    exit_note_write(text);
    log_queue_last_words(str_printf(xarena_create(0), "Error: %s\n", text));
    options_exit(1);
}

void options_require(enum err e, const struct err_ctx *ec)
{
    if (e != OK) {
        options_fail("%s", ec->text[0] != '\0' ? ec->text : err_text(e));
    }
}

void options_check(const char *error)
{
    if (error != NULL) {
        options_fail("%s", error);
    }
}

static void add_flag(struct flag_set *set, struct flag row)
{
    size_t index = 0;
    if (!flags_find(set, row.name, &index)) {
        struct flag *table = xarena_calloc(set->arena, 2, sizeof(*table));
        table[0] = row;
        flags_add(set, table);
    }
}

static void add_names(struct flag_set *set, const char *names, enum flag_kind kind,
                      enum flag_support support)
{
    const char **name = str_split(set->arena, names != NULL ? names : "", ' ');
    for (; *name != NULL; name++) {
        add_flag(set, (struct flag){.name = *name, .kind = kind, .support = support});
    }
}

static void add_working(struct flag_set *set, const struct option_group *group)
{
    for (const struct flag *row = group->flags; row != NULL && row->name != NULL; row++) {
        add_flag(set, *row);
    }
    if (group->make_flags != NULL) {
        add_working(set, &(struct option_group){.flags = group->make_flags(set->arena)});
    }
}

static void add_others(struct flag_set *set, const struct option_group *group)
{
    add_names(set, group->ignored, FLAG_STRING, FLAG_ACCEPTED);
    add_names(set, group->ignored_switches, FLAG_BOOL, FLAG_ACCEPTED);
    add_names(set, group->refused, FLAG_STRING, FLAG_REFUSED);
}

static void print_class(const struct flag_set *set, enum flag_support support, const char *heading)
{
    printf("\n%s:", heading);
    size_t column = HELP_COLUMNS;
    for (size_t i = 0; i < set->n; i++) {
        if (set->flags[i]->support != support) {
            continue;
        }
        if (column + strlen(" --") + strlen(set->flags[i]->name) > HELP_COLUMNS) {
            column = (size_t)printf("\n ");
        }
        column += (size_t)printf(" --%s", set->flags[i]->name);
    }
    printf("\n");
}

static const struct flag *find_row(const struct flag *table, const char *name)
{
    for (; table != NULL && table->name != NULL; table++) {
        if (str_eq(table->name, name)) {
            return table;
        }
    }
    return NULL;
}

static bool is_among(const struct flag *row, const struct flag_key *const *keys)
{
    FLAG_KEYS_EACH (key, keys) {
        if (str_eq(row->name, (*key)->name)) {
            return true;
        }
    }
    return false;
}

/* Moves the flags that --help lists from `rest` to `first`, and returns their number. */
static size_t take_first(const struct option_usage *usage, struct flag_set *rest,
                         const struct flag **first)
{
    const struct option_group *own = usage->groups[0];
    size_t n_first = 0;
    size_t n_rest = 0;
    for (size_t i = 0; i < rest->n; i++) {
        const struct flag *other = find_row(own->reworded, rest->flags[i]->name);
        rest->flags[i] = other != NULL ? other : rest->flags[i];
    }
    FLAG_KEYS_EACH (key, own->first) {
        size_t index = 0;
        ASSERT(flags_find(rest, (*key)->name, &index));
        first[n_first++] = rest->flags[index];
    }
    for (size_t i = 0; i < rest->n; i++) {
        const struct flag *row = rest->flags[i];
        if (row->support != FLAG_WORKS || row->text == UNLISTED || is_among(row, own->first) ||
            is_among(row, own->hidden)) {
            continue;
        }
        if (usage->brief && find_row(common_flags, row->name) == NULL) {
            first[n_first++] = row;
        } else {
            rest->flags[n_rest++] = row;
        }
    }
    rest->n = n_rest;
    return n_first;
}

static bool takes_rest(const struct option_usage *usage)
{
    return str_starts(str_or(usage->argument, ""), "-- ");
}

static const char *usage_line(struct arena *a, const struct option_usage *usage)
{
    const char *name = str_printf(a, "%s %s", usage->program, usage->command);
    if (usage->argument == NULL) {
        return str_printf(a, "%s [flags]", name);
    }
    return takes_rest(usage) ? str_printf(a, "%s [flags] %s", name, usage->argument)
                             : str_printf(a, "%s %s [flags]", name, usage->argument);
}

/* The commands that replace upstream's programs have no short page, because tools read theirs. */
static _Noreturn void print_help(struct flag_set *set, const struct option_usage *usage, bool all)
{
    usage_sort(set->flags, set->n);
    struct flag_set *rest = xarena_alloc(set->arena, sizeof(*rest));
    *rest = *set;
    const struct flag *first[FLAGS_MAX];
    size_t n_first = take_first(usage, rest, first);
    printf("%s\n\nUsage:\n  %s\n", str_or(usage->summary, "Only Pintle itself runs this command."),
           usage_line(set->arena, usage));
    if (usage->example != NULL) {
        printf("\nExamples:\n%s", usage->example);
    }
    if (n_first > 0) {
        printf("\nCommon flags:\n");
        usage_flags(first, n_first, NULL, stdout);
    }
    if (n_first > 0 && !all) {
        printf("\n\"%s %s --help-all\" lists all flags.\n", usage->program, usage->command);
        options_exit(0);
    }
    printf("\nFlags:\n");
    usage_flags(rest->flags, rest->n, usage->command, stdout);
    if (!usage->brief) {
        print_class(set, FLAG_ACCEPTED, "Accepted without effect");
        print_class(set, FLAG_REFUSED, "Not implemented, and refused when set");
    }
    options_exit(0);
}

/* --help-all is no flag of the set, so that no file of flags and no page of /flagz has it. */
static void answer_unknown(struct flag_set *set, const struct option_usage *usage, const char *name)
{
    if (str_eq(name, "help-all")) {
        print_help(set, usage, true);
    }
    const struct option_group *own = usage->groups[0];
    const char *advice = own->guess != NULL ? own->guess(set->arena, name) : NULL;
    if (advice != NULL) {
        options_fail("unknown flag: --%s\n%s", name, advice);
    }
}

static void refuse_unusable(const struct flag_set *set, const struct option_usage *usage)
{
    const char *command = usage->command;
    for (size_t i = 0; usage->argument == NULL && i < set->n_args; i++) {
        if (set->args[i][0] != '\0') { /* scripts pass unset variables as empty words */
            options_fail("\"%s\" does not take any arguments, got \"%s\"", command, set->args[i]);
        }
    }
    bool has_extra = takes_rest(usage) ? set->n_before > 0 : set->n_args > 1;
    if (usage->argument != NULL &&
        (set->n_args == 0 ? usage->argument[0] != '[' : has_extra || set->args[0][0] == '\0')) {
        options_fail("usage: %s", usage_line(set->arena, usage));
    }
    for (size_t i = 0; i < set->n; i++) {
        if (set->flags[i]->support == FLAG_REFUSED && set->values[i].text[0] != '\0') {
            options_fail("--%s %s", set->flags[i]->name, option_refusal(set->flags[i]->name));
        }
    }
}

static struct flag_set *working_flags(struct arena *a, const struct option_group *const *groups)
{
    struct flag_set *set = xarena_alloc(a, sizeof(*set));
    flags_init(set, a);
    for (size_t i = 0; groups[i] != NULL; i++) {
        add_working(set, groups[i]);
    }
    return set;
}

bool options_have(struct arena *a, const struct option_group *const *groups, const char *name)
{
    return flags_find(working_flags(a, groups), name, &(size_t){0});
}

struct flag_set *options_parse(struct arena *a, const struct option_usage *usage, char **words)
{
    const struct option_group *const *groups = usage->groups;
    struct flag_set *set = working_flags(a, groups);
    add_working(set, &common_options);
    for (size_t i = 0; groups[i] != NULL; i++) {
        add_others(set, groups[i]);
    }
    add_others(set, &common_options);
    size_t n_words = 0;
    while (words[n_words] != NULL) {
        n_words++;
    }
    struct err_ctx ec = {{0}};
    enum err e = flags_parse(set, (const char *const *)words, n_words, &ec);
    if (e == ERR_END) {
        print_help(set, usage, false);
    }
    if (e != OK && set->unknown != NULL) {
        answer_unknown(set, usage, set->unknown);
    }
    options_require(e, &ec);
    if (flag_yes(set, OPT_VERSION)) {
        printf("Kubernetes %s\n", KUBE_BUILD_VERSION);
        options_exit(0);
    }
    if (groups[0]->read_files != NULL) {
        groups[0]->read_files(set);
    }
    refuse_unusable(set, usage);
    return set;
}

const char *options_argument(const struct flag_set *flags)
{
    return flags->n_args > 0 ? flags->args[0] : NULL;
}

bool option_given(const struct flag_set *flags, const struct flag_key *key)
{
    return flag(flags, key)->given;
}

void option_default(struct flag_set *flags, const struct flag_key *key, const char *value)
{
    const struct flag_value *current = flag(flags, key);
    if (!current->given) {
        struct err_ctx ec = {{0}};
        options_require(flags_set(flags, (size_t)(current - flags->values), value, &ec), &ec);
    }
}

void option_append(struct flag_set *flags, const struct flag_key *key, const char *items)
{
    size_t index = 0;
    struct err_ctx ec = {{0}};
    ASSERT(flags_find(flags, key->name, &index));
    flags->values[index].changed = true; /* so the default stays */
    options_require(flags_set(flags, index, items, &ec), &ec);
}

bool option_on(const struct flag_set *flags, const struct flag_key *key)
{
    return flag_yes(flags, key);
}

const char *option_text(const struct flag_set *flags, const struct flag_key *key)
{
    const char *text = flag_text(flags, key);
    return text[0] != '\0' ? text : NULL;
}

const char *const *option_list(const struct flag_set *flags, const struct flag_key *key)
{
    const struct flag_value *value = flag(flags, key);
    return value->n_list > 0 ? value->list : NULL;
}

int64_t option_number(const struct flag_set *flags, const struct flag_key *key, int64_t min,
                      int64_t max)
{
    int64_t number = flag_number(flags, key);
    if (number < min || number > max) {
        options_fail("--%s must be between %" PRId64 " and %" PRId64, key->name, min, max);
    }
    return number;
}

uint64_t option_duration_ms(const struct flag_set *flags, const struct flag_key *key)
{
    int64_t duration_ns = flag_number(flags, key);
    if (duration_ns < 0) {
        options_fail("--%s must not be negative", key->name);
    }
    return (uint64_t)duration_ns / 1000000u;
}

struct val *option_value(struct arena *a, const struct flag_set *flags,
                         const struct flag_value *value)
{
    char duration[32];
    struct val *list = val_new_list(a);
    switch (flags->flags[value - flags->values]->kind) {
    case FLAG_BOOL:
        return val_new_bool(a, value->yes);
    case FLAG_INT:
    case FLAG_INT64:
    case FLAG_UINT:
        return val_new_int(a, value->number);
    case FLAG_DURATION:
        go_duration_format(value->number, duration, sizeof(duration));
        return val_new_str(a, duration);
    case FLAG_STRINGS:
    case FLAG_WORDS:
    case FLAG_REPEATED:
        for (size_t i = 0; i < value->n_list; i++) {
            val_push(list, val_new_str(a, value->list[i]));
        }
        return list;
    case FLAG_STRING:
        break;
    }
    return val_new_str(a, value->text);
}

const char *const *options_ignored(struct arena *a, const struct flag_set *flags)
{
    const char **names = xarena_calloc(a, flags->n + 1, sizeof(*names));
    for (size_t i = 0, n = 0; i < flags->n; i++) {
        if (flags->flags[i]->support == FLAG_ACCEPTED && flags->values[i].given) {
            names[n++] = flags->flags[i]->name;
        }
    }
    return names;
}

const struct val *options_describe(struct arena *a, const struct flag_set *flags)
{
    struct val *described = val_new_map(a);
    for (size_t i = 0; i < flags->n; i++) {
        const struct flag *row = flags->flags[i];
        if (row->support != FLAG_WORKS) {
            continue;
        }
        const struct val *value = option_value(a, flags, &flags->values[i]);
        const char *text = val_is(value, VAL_STRING) ? value->string : kube_json_text(a, value);
        if (val_is(value, VAL_LIST)) {
            text = str_printf(a, "[%s]", str_join(a, flags->values[i].list, ","));
        }
        /* --node-flag may hold the credentials of --manifest-url-header. */
        bool is_secret = strstr(text, "password") != NULL || strstr(text, "url-header") != NULL;
        val_add(described, row->name, val_new_str(a, is_secret ? "CLASSIFIED" : text));
    }
    val_sort_keys(described);
    return described;
}
