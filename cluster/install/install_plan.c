/* install_plan.c - see install_plan.h. */
#include "cluster/install/install_plan.h"

#include "base/linked.h"
#include "base/shell_word.h"
#include "base/string_list.h"

#define VERSION_MARK "version "

static bool is_unit(const char *path)
{
    return str_starts(path, INSTALL_UNITS "/");
}

static bool serves(const char *path)
{
    return !str_eq(path, INSTALL_KUBECTL) && !str_starts(path, INSTALL_PREFIX "/share/");
}

const char *const *install_listed_paths(struct arena *a, const char *list)
{
    const char **lines = str_split(a, list, '\n');
    const char **paths = xarena_calloc(a, string_list_count(lines) + 1, sizeof(*paths));
    size_t n = 0;
    STRINGS_EACH (line, lines) {
        const char *space = strchr(*line, ' ');
        const char *path = space != NULL ? space + 1 : "";
        if ((is_unit(path) || str_starts(path, INSTALL_PREFIX "/")) && strstr(path, "/.") == NULL &&
            !str_in(path, paths)) {
            paths[n++] = path;
        }
    }
    return paths;
}

static const char *listed_version(struct arena *a, const char *list)
{
    return str_starts(list, VERSION_MARK) ? str_split(a, list, '\n')[0] + strlen(VERSION_MARK)
                                          : NULL;
}

static const char *entry_of(struct arena *a, const char *checksum, const char *path)
{
    return str_printf(a, "%s %s\n", checksum, path);
}

static bool is_listed(struct arena *a, const char *list, const struct install_file *file)
{
    return strstr(list, str_printf(a, "\n%s", entry_of(a, file->present, file->path))) != NULL;
}

enum ownership {
    FILE_OURS,          /* `up` may replace and remove it */
    FILE_FOREIGN,       /* not ours, and kept without a note */
    FILE_OTHER_KUBECTL, /* the host's own kubectl, which may not match the cluster */
    FILE_EDITED_UNIT,   /* it is kept with the user's changes */
};

static enum ownership ownership_of(struct arena *a, const struct install_facts *facts,
                                   const struct install_file *file)
{
    bool is_kubectl = str_eq(file->path, INSTALL_KUBECTL);
    if (!is_kubectl && !is_unit(file->path)) {
        return FILE_OURS;
    }
    if (file->present == NULL) {
        bool would_hide = is_kubectl && file->wanted != NULL && facts->other_kubectl != NULL;
        return would_hide ? FILE_OTHER_KUBECTL : FILE_OURS;
    }
    if (is_listed(a, facts->list, file)) {
        return FILE_OURS;
    }
    bool is_same = file->wanted != NULL && str_eq(file->present, file->wanted);
    if (is_kubectl) {
        return file->wanted == NULL || is_same ? FILE_FOREIGN : FILE_OTHER_KUBECTL;
    }
    return is_same ? FILE_OURS : FILE_EDITED_UNIT;
}

static const char *why_kept(struct arena *a, const struct install_facts *facts,
                            const struct install_file *file, enum ownership ownership)
{
    if (ownership == FILE_OTHER_KUBECTL) {
        return str_printf(a, "This host keeps its own %s. The matching one is %s.",
                          file->present != NULL ? file->path : facts->other_kubectl, file->source);
    }
    return str_printf(a, "%s has been edited, so it is kept.%s", file->path,
                      file->wanted == NULL ? ""
                                           : " To get this version's unit, delete that file, put "
                                             "your changes into a drop-in, and run `up` again.");
}

/* Fills in the plan's changes and notes. Returns the lines of INSTALL_LIST for the files that
 * belong to `up` afterwards. */
static const char *choose_changes(struct arena *a, const struct install_facts *facts,
                                  struct install_plan *plan)
{
    struct bytes entries = {0};
    struct install_file **tail = &plan->changes;
    LINKED_EACH (file, facts->files) {
        enum ownership ownership = ownership_of(a, facts, file);
        if (ownership == FILE_OTHER_KUBECTL || ownership == FILE_EDITED_UNIT) {
            plan->notes = string_list_with(a, plan->notes, why_kept(a, facts, file, ownership));
        }
        if (ownership != FILE_OURS) {
            continue;
        }
        if (file->wanted != NULL) {
            bytes_add_str(&entries, entry_of(a, file->wanted, file->path));
        }
        if (!str_eq(str_or(file->wanted, ""), str_or(file->present, "")) || file->is_loose) {
            *tail = arena_dup(a, file, sizeof(*file));
            tail = &(*tail)->next;
            *tail = NULL;
        }
    }
    return str_take_bytes(a, &entries);
}

static const char *check(struct arena *a, const struct install_facts *facts, const char *former)
{
    if (facts->package != NULL && former == NULL) {
        return str_printf(a,
                          "a package has installed %s, which this archive would hide. Run `%s up`, "
                          "or remove the package first; that stops the pods and keeps the data.",
                          facts->package, shell_word(a, facts->package));
    }
    if (former != NULL && strverscmp(facts->version, former) < 0 && !facts->may_downgrade) {
        return str_printf(a,
                          "this is Pintle %s, but the host has %s. Run `" INSTALL_PROGRAM
                          " up`, or add --downgrade.",
                          facts->version, former);
    }
    return NULL;
}

static void describe(struct arena *a, const struct install_facts *facts, const char *former,
                     struct install_plan *plan)
{
    bool copies = false;
    LINKED_EACH (file, plan->changes) {
        copies = copies || !is_unit(file->path);
    }
    if (copies) {
        plan->lines = string_list_with(
            a, NULL,
            former != NULL && !str_eq(former, facts->version)
                ? str_printf(a, "replace Pintle %s in " INSTALL_PREFIX " with %s", former,
                             facts->version)
                : str_printf(a, "install Pintle %s into " INSTALL_PREFIX, facts->version));
    }
    LINKED_EACH (file, plan->changes) {
        if (is_unit(file->path)) {
            plan->lines = string_list_with(
                a, plan->lines,
                str_printf(a, "%s %s", file->wanted != NULL ? "write" : "remove", file->path));
        }
    }
}

struct install_plan install_plan(struct arena *a, const struct install_facts *facts)
{
    const char *former = listed_version(a, facts->list);
    struct install_plan plan = {.refusal = check(a, facts, former), .list_before = facts->list};
    if (plan.refusal != NULL) {
        return plan;
    }
    if (facts->package != NULL) {
        plan.notes = string_list_with(
            a, NULL,
            str_printf(a, "The service runs " INSTALL_PROGRAM ", and not the package's %s.",
                       facts->package));
    }
    const char *entries = choose_changes(a, facts, &plan);
    plan.list_after = str_printf(a, VERSION_MARK "%s\n%s", facts->version, entries);
    plan.list_during =
        former != NULL ? str_printf(a, "%s%s", facts->list, entries) : plan.list_after;
    bool restarts = facts->is_stale;
    LINKED_EACH (file, plan.changes) {
        restarts = restarts || serves(file->path);
    }
    if (restarts) {
        plan.effect = facts->has_service ? INSTALL_UPGRADE : INSTALL_FIRST;
    } else if (plan.changes != NULL || !str_eq(plan.list_after, facts->list)) {
        plan.effect = INSTALL_QUIET;
    }
    describe(a, facts, former, &plan);
    return plan;
}

struct install_plan install_plan_removal(struct arena *a, const struct install_facts *facts)
{
    struct install_plan plan = {0};
    (void)choose_changes(a, facts, &plan); /* no file is wanted, so it returns no lines */
    return plan;
}
