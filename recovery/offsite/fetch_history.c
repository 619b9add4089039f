/* fetch_history.c - see fetch_history.h. */
#include "recovery/offsite/fetch_history.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/text.h"
#include "recovery/backup/time_proof.h"
#include "recovery/offsite/inventory.h"

#define HISTORIES_NAMED 4u /* listed in an error message, whose length is limited */

/* The last revision and time of each history, the latest first. If there is only one folder, there
 * is nothing to compare, so it is not listed and its revision and time stay 0. */
struct ends {
    struct end {
        struct offsite_history history;
        int64_t revision;
        uint64_t time_ms;
    } at[INVENTORY_HISTORIES_MAX];
    size_t n;
};

static int latest_first(const void *a, const void *b)
{
    const struct end *x = a;
    const struct end *y = b;
    if (x->time_ms != y->time_ms) {
        return x->time_ms > y->time_ms ? -1 : 1;
    }
    return strcmp(offsite_history_text(y->history).text, offsite_history_text(x->history).text);
}

static struct end end_of(struct offsite_set set)
{
    struct end end = {.history = set.objects->history};
    for (size_t i = 0; i < set.n; i++) {
        const struct offsite_object *o = &set.objects[i];
        if (o->revision > end.revision) {
            end.revision = o->revision;
        }
        if (offsite_time_of(o) > end.time_ms) {
            end.time_ms = offsite_time_of(o);
        }
    }
    return end;
}

static enum err list_ends(struct s3 *s3, const char *prefix, struct ends *ends, struct err_ctx *ec)
{
    struct inventory_histories folders;
    enum err e = inventory_histories(s3, prefix, &folders, ec);
    ends->n = 0;
    if (e == OK && folders.n == 1) {
        ends->at[ends->n++] = (struct end){.history = folders.found[0]};
        return OK;
    }
    for (size_t i = 0; e == OK && i < folders.n; i++) {
        struct inventory newest = {0};
        e = inventory_list_newest(&newest, s3, folders.found[i], ec);
        if (newest.n > 0) {
            ends->at[ends->n++] = end_of(inventory_set(&newest));
        }
        inventory_deinit(&newest);
    }
    qsort(ends->at, ends->n, sizeof(*ends->at), latest_first);
    return e;
}

static enum err ask(const struct ends *ends, struct err_ctx *ec)
{
    struct bytes text = {0};
    for (size_t i = 0; i < ends->n && i < HISTORIES_NAMED; i++) {
        const struct end *end = &ends->at[i];
        bytes_printf(&text, "\n  %s, up to revision %" PRId64 " at %s",
                     offsite_history_text(end->history).text, end->revision,
                     time_text(end->time_ms).text);
    }
    if (ends->n > HISTORIES_NAMED) {
        bytes_add_str(&text, "\n  and more, which `pintleutl snapshot list` shows");
    }
    enum err e = err_set(ec, ERR_INVALID,
                         "it holds %zu histories; choose one, or \"latest\", with --history:%.*s",
                         ends->n, (int)text.len, (const char *)text.data);
    bytes_deinit(&text);
    return e;
}

static enum err find_named(const struct ends *ends, const char *name, struct logger *log,
                           struct offsite_history *out, struct err_ctx *ec)
{
    const struct end *latest = ends->at;
    for (size_t i = 0; i < ends->n; i++) {
        if (!str_eq(offsite_history_text(ends->at[i].history).text, name)) {
            continue;
        }
        if (latest->time_ms > ends->at[i].time_ms) {
            log_warn(log, "another history has later writes; --history=latest takes it",
                     F_STR("history", offsite_history_text(latest->history).text),
                     F_INT("revision", latest->revision),
                     F_STR("time", time_text(latest->time_ms).text));
        }
        *out = ends->at[i].history;
        return OK;
    }
    return err_set(ec, ERR_NOT_FOUND, "it holds no history %s; see `pintleutl snapshot list`",
                   name);
}

enum err fetch_history_choose(struct s3 *s3, const char *wanted, struct logger *log,
                              struct offsite_history *out, struct err_ctx *ec)
{
    bool is_named = !str_in(wanted, STRINGS("", "latest"));
    struct ends ends;
    enum err e = list_ends(s3, NULL, &ends, ec);
    /* If the bucket as a whole cannot be listed, only the named history is. So credentials that may
     * read only one history's folder can still restore it. */
    if (is_named && (e == ERR_PERM || e == ERR_LIMIT)) {
        log_warn(log, "cannot tell whether another history has later writes",
                 F_STR("error", ec->text));
        e = list_ends(s3, wanted, &ends, ec);
    }
    if (e != OK) {
        return e;
    }
    if (is_named) {
        return find_named(&ends, wanted, log, out, ec);
    }
    if (ends.n == 0) {
        return err_set(ec, ERR_NOT_FOUND, "it holds no backups");
    }
    if (ends.n > 1 && wanted[0] == '\0') {
        return ask(&ends, ec);
    }
    *out = ends.at[0].history;
    return OK;
}

enum err fetch_history_latest_branch(struct s3 *s3, uint64_t name, struct offsite_history *out,
                                     struct err_ctx *ec)
{
    /* The folder of each branch begins with the name of the first one. */
    const struct offsite_name prefix = offsite_history_text((struct offsite_history){.name = name});
    struct ends ends;
    enum err e = list_ends(s3, prefix.text, &ends, ec);
    if (e != OK) {
        return e;
    }
    if (ends.n == 0) {
        return ERR_END;
    }
    *out = ends.at[0].history;
    return OK;
}
