/* undelete.c - the command `undelete`. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>

#include "api/kube/object/words.h"
#include "base/shell_word.h"
#include "cluster/undelete/server.h"
#include "tools/pintle-kube/cluster/commands.h"

#define ROW "%-20s  %-8.8s  %6s  %s%s\n"

static const char *const verdict_words[] = {
    [STEP_CREATE] = "create",    [STEP_REBIND] = "rebind",
    [STEP_FINISH] = "finish",    [STEP_DONE] = "back",
    [STEP_LEFT] = "leave",       [STEP_WITHHELD] = "withhold",
    [STEP_TAKEN] = "conflict",   [STEP_DELETED_AGAIN] = "conflict",
    [STEP_TERMINATING] = "wait", [STEP_ERASED] = "lost",
    [STEP_BLOCKED] = "blocked",  [STEP_UNSAFE] = "withhold",
};

static void check(struct arena *a, const char *error)
{
    options_check(error != NULL ? undelete_printable(a, error) : NULL);
}

static const char *time_of(struct arena *a, const struct deleted *item)
{
    if (item->time_ms == 0) {
        return str_printf(a, "%srevision %" PRId64, item->in_gap ? "by " : "", item->began);
    }
    return timestamp_text(a, (int64_t)item->time_ms * 1000, TIMESTAMP_SECONDS);
}

/* Without these, a suggested command would read another cluster or other backups. */
static void print_source_flags(const struct program *p)
{
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_DATA_DIR, OPT_FROM, OPT_ETCD_PREFIX)) {
        if (option_given(p->flags, *key)) {
            printf(" --%s=%s", (*key)->name, shell_word(p->arena, flag_text(p->flags, *key)));
        }
    }
    STRINGS_EACH (file, option_list(p->flags, OPT_IDENTITY)) {
        printf(" --identity=%s", shell_word(p->arena, *file));
    }
    if (option_given(p->flags, OPT_STORE_PORT)) {
        printf(" --store-port=%" PRId64, option_number(p->flags, OPT_STORE_PORT, 1, UINT16_MAX));
    }
}

static void print_list(const struct program *p, const struct deletions *found,
                       const char *namespace)
{
    struct arena *a = p->arena;
    printf(ROW, "DELETED", "UID", "OTHERS", "OBJECT", "");
    DICT_EACH_VALUE (const struct deleted, item, &found->all) {
        bool is_first = item->tie == TIE_NONE || item->tie == TIE_UNKNOWN;
        const char *state = item->removed == 0 ? " (still being deleted)" : "";
        if (namespace != NULL ? str_eq(item->name.namespace, namespace) : is_first) {
            printf(ROW, time_of(a, item), undelete_printable(a, meta_uid(item->was.object)),
                   str_printf(a, "%zu", item->n_taken),
                   undelete_printable(a, undelete_name_text(a, item->name)),
                   item->returned_as != NULL ? " (brought back)" : state);
        }
    }
    if (found->gap_last != 0) {
        printf("\nNo log has the revisions %" PRId64 " to %" PRId64
               ", so what existed only then is missing.",
               found->gap_after + 1, found->gap_last);
    }
    printf("\n`pintle-kube undelete OBJECT");
    print_source_flags(p);
    printf("` prints a plan. --since looks further back.\n");
}

static void print_heading(struct arena *a, const struct deletions *deletion)
{
    const struct deleted *root = dict_value_at(&deletion->all, 0);
    if (deletion->root == NULL) {
        printf("Deletions in the revisions %" PRId64 " to %" PRId64 ":\n", deletion->span.first,
               deletion->span.last);
    } else {
        printf("Deletion of %s (%s, UID %.8s):\n",
               undelete_printable(a, undelete_name_text(a, root->name)), time_of(a, root),
               undelete_printable(a, meta_uid(root->was.object)));
    }
    if (deletion->gap_last >= root->began) {
        printf(
            "No log has the revisions %" PRId64 " to %" PRId64
            ". What was deleted then is as of the backup at revision\n%" PRId64
            ", and may have been deleted on purpose. What was created, changed or undeleted then "
            "is\nmissing. `--accept " UNDELETE_ACCEPT_UNPROVEN "` accepts that for all objects.\n",
            deletion->gap_after + 1, deletion->gap_last, deletion->gap_after);
    }
}

static const char *described(struct arena *a, const struct undelete_step *step)
{
    return undelete_printable(a, str_printf(a, "%s%s%s", undelete_name_text(a, step->name),
                                            step->notes->len > 0 ? ": " : "",
                                            words_join(a, step->notes, "; ")));
}

static const char *line_of(struct arena *a, const struct undelete_step *step)
{
    return str_printf(a, "  %-8s  %s", verdict_words[step->verdict], described(a, step));
}

static void print_others(const struct program *p, const struct undelete_plan *plan,
                         const struct deletions *deletion)
{
    struct arena *a = p->arena;
    puts("These were deleted separately, and this plan does not bring them back:");
    DICT_EACH_VALUE (const struct undelete_step, other, &plan->others) {
        printf("  revision %" PRId64 "  %s\n", other->item->began, described(a, other));
    }
    const struct undelete_span span = undelete_wider_span(plan, deletion);
    printf("One plan for all of them: pintle-kube undelete --revisions %" PRId64 "-%" PRId64 "%s%s",
           span.first, span.last, span.namespace[0] != '\0' ? " -n " : "",
           span.namespace[0] != '\0' ? shell_word(a, span.namespace) : "");
    print_source_flags(p);
    putchar('\n');
}

static void apply(struct program *p, struct undelete_api *api, struct undelete_plan *plan,
                  const struct deletions *deletion)
{
    const char *uid = deletion->root != NULL ? meta_uid(deletion->root->was.object) : "";
    (void)fflush(stdout); /* a run that is killed has shown its plan */
    const char *error = undelete_apply(api, plan);
    if (error != NULL) {
        options_fail("%s; run the same command again to finish",
                     undelete_printable(p->arena, error));
    }
    printf("\n%zu of %u objects are back.\n", undelete_plan_count(plan, STEP_DONE), plan->steps.n);
    DICT_EACH_VALUE (const struct undelete_step, step, &plan->steps) {
        if (step->verdict != STEP_LEFT && step->notes->len > 0) {
            puts(line_of(p->arena, step));
        }
    }
    p->exit_status = !undelete_is_complete(plan, deletion);
    if (plan->others.n > 0) {
        print_others(p, plan, deletion);
    }
    if (p->exit_status != 0) {
        printf(
            "Not everything is back. Do what an object's line says, or leave it out with --skip. "
            "Then run this again%s%.8s.\n",
            uid[0] != '\0' ? " with --uid " : "", undelete_printable(p->arena, uid));
    }
}

static void undelete(struct program *p, struct undelete_server *server)
{
    struct arena *a = p->arena;
    const struct undelete_options options = {option_on(p->flags, OPT_WITH_ACCESS),
                                             option_list(p->flags, OPT_SKIP),
                                             option_list(p->flags, OPT_ACCEPT)};
    struct deletions deletion;
    struct undelete_plan plan;
    check(a, undelete_find(&server->search, &deletion));
    check(a, undelete_make_plan(&server->api, &deletion, &options, &plan));
    print_heading(a, &deletion);
    DICT_EACH_VALUE (const struct undelete_step, step, &plan.steps) {
        puts(line_of(a, step));
    }
    if (!server->api.writes_whole && undelete_plan_count(&plan, STEP_UNSAFE) > 0) {
        printf("The server at %s writes no object whole. It has to be this host's own.\n",
               server->api.url);
    }
    if (undelete_plan_count(&plan, STEP_TERMINATING) > 0) {
        (void)fflush(stdout); /* the error comes last */
        options_fail("the deletion has not ended, and cannot be stopped. Nothing was changed: run "
                     "this again when the objects marked \"wait\" are gone");
    }
    if (option_on(p->flags, OPT_APPLY)) {
        apply(p, &server->api, &plan, &deletion);
    } else {
        if (plan.others.n > 0) {
            print_others(p, &plan, &deletion);
        }
        puts("\nNothing was changed. --apply carries this plan out.");
    }
}

static void check_usage(struct program *p, const char *pattern)
{
    if (option_given(p->flags, OPT_REVISIONS)) {
        if (pattern != NULL || option_given(p->flags, OPT_UID) ||
            option_given(p->flags, OPT_SINCE)) {
            options_fail("--revisions takes the place of an object, --uid and --since");
        }
        return;
    }
    if (pattern == NULL) {
        FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_APPLY, OPT_WITH_ACCESS, OPT_UID, OPT_SKIP, OPT_ACCEPT)) {
            if (option_given(p->flags, *key)) {
                options_fail("--%s needs an object, such as namespace/shop", (*key)->name);
            }
        }
        return;
    }
    const char *slash = strchr(pattern, '/');
    if (slash == NULL || slash == pattern || slash[1] == '\0' || strchr(slash + 1, '/') != NULL) {
        options_fail("%s is not TYPE/NAME, such as namespace/shop", str_quote(p->arena, pattern));
    }
    const struct kube_resource *type = undelete_built_in(p->arena, pattern);
    if (type != NULL && !undelete_can_return(type)) {
        options_fail("%s are not brought back, because they describe a state that has passed",
                     type->plural);
    }
}

static void run_undelete(struct program *p)
{
    struct arena *a = p->arena;
    const char *pattern = options_argument(p->flags);
    const char *namespace = option_text(p->flags, OPT_NAMESPACE);
    check_usage(p, pattern);
    (void)signal(SIGINT, SIG_DFL); /* the loop would see neither during a long reading */
    (void)signal(SIGTERM, SIG_DFL);
    struct undelete_server server = {.host = &p->host,
                                     .prefix = option_text(p->flags, OPT_ETCD_PREFIX),
                                     .backups = option_text(p->flags, OPT_FROM),
                                     .identity_files = option_list(p->flags, OPT_IDENTITY)};
    if (option_given(p->flags, OPT_STORE_PORT)) {
        server.store_port =
            str_printf(a, "%" PRId64, option_number(p->flags, OPT_STORE_PORT, 1, UINT16_MAX));
    }
    check(a, undelete_server_open(&server));
    server.search.since = option_text(p->flags, OPT_SINCE);
    server.search.uid = flag_text(p->flags, OPT_UID);
    server.search.pattern = pattern;
    server.search.namespace = pattern != NULL ? str_or(namespace, "default") : namespace;
    if (option_given(p->flags, OPT_REVISIONS)) {
        server.search.revisions = flag_text(p->flags, OPT_REVISIONS);
    }
    if (pattern != NULL || server.search.revisions != NULL) {
        undelete(p, &server);
    } else {
        struct deletions found;
        check(a, undelete_list(&server.search, &found));
        print_list(p, &found, namespace);
    }
    undelete_server_close(&server);
}

static const struct option_group own_options = {.flags = undelete_flags};
static const struct option_group *const groups[] = {&own_options, &datadir_options, NULL};

const struct kube_command undelete_command = {
    .name = "undelete",
    .summary = "List recent deletions, or bring back what one of them took.",
    .argument = "[TYPE/NAME]",
    .example = "  sudo pintle-kube undelete\n"
               "  sudo pintle-kube undelete deployment/web -n shop\n"
               "  sudo pintle-kube undelete --revisions 4120-4188 -n shop\n"
               "  sudo pintle-kube undelete namespace/shop --with-access --apply\n",
    .options = groups,
    .run = run_undelete,
    .brief = true,
};
