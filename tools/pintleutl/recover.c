/* recover.c - `recover`: a cluster that lost its quorum goes on from its freshest survivor. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "recovery/migrate/survivor.h"
#include "tools/pintleutl/store.h"
#include "tools/pintleutl/utl.h"

/* By default, the revision is raised by this much after --before-index has dropped entries. Clients
 * may have seen the revisions of those entries, and must never see them again with other
 * content. */
#define BUMP_AFTER_DROPPING UINT64_C(1000000000)

struct survey {
    uint64_t before_index; /* the first entry to drop; UINT64_MAX: none */
    struct survivor first; /* --from, if given */
    struct log_end freshest;
    size_t n_seen;
    bool any_unreadable;
};

static bool is_fresher(struct log_end a, struct log_end b)
{
    return a.term != b.term ? a.term > b.term : a.index > b.index;
}

static void count_in(struct survey *survey, struct log_end end)
{
    survey->freshest = is_fresher(end, survey->freshest) ? end : survey->freshest;
    survey->n_seen++;
}

static bool take_number(const char **text, char separator, uint64_t *out)
{
    char *end = NULL;
    *out = strtoull(*text, &end, 10);
    bool valid = **text >= '0' && **text <= '9' && (*end == separator || *end == '\0');
    *text = *end == '\0' ? end : end + 1;
    return valid;
}

static bool count_in_others(struct survey *survey, const char *text)
{
    for (struct log_end end; *text != '\0'; count_in(survey, end)) {
        if (!take_number(&text, '/', &end.term) || !take_number(&text, ',', &end.index)) {
            return false;
        }
    }
    return true;
}

/* How many of the log's entries that the store has not applied yet are kept, because they precede
 * --before-index. */
static size_t count_kept(const struct survey *survey, const struct own_member *own)
{
    uint64_t n_before = survey->before_index - own->applied - 1;
    return n_before < own->n_entries ? (size_t)n_before : own->n_entries;
}

/* Applies the kept entries to a scratch copy of the survivor's store. It prints the positions of
 * the store and the log first, because an entry that triggers a bug may crash this program too, and
 * the operator needs them to choose --before-index. */
static enum err replay(const struct survey *survey, struct survivor *s, const char *dir,
                       struct err_ctx *ec)
{
    (void)fflush(stdout);
    (void)fprintf(stderr,
                  "%s: the store is at entry %" PRIu64 ", and the log ends at %" PRIu64 "/%" PRIu64
                  "\n",
                  dir, s->own.applied, s->end.term, s->end.index);
    if (survey->before_index <= s->own.applied) {
        return err_set(ec, ERR_COMPACTED, "its store already holds entry %" PRIu64,
                       survey->before_index);
    }
    return survivor_apply(s, count_kept(survey, &s->own), ec);
}

/* Prints the survivor's line. Returns an exit code if the survey cannot go on. */
static int examine(struct survey *survey, struct survivor *s, const char *dir, const char *wal_dir)
{
    struct err_ctx why = {{0}};
    enum err e = survivor_read(s, dir, wal_dir, &why);
    e = e == OK ? replay(survey, s, dir, &why) : e;
    if (e == ERR_COMPACTED) {
        return utl_fail(EXIT_ERROR, "%s: %s; name another survivor, or restore a backup", dir,
                        why.text);
    }
    if (e == ERR_LOCKED) {
        return utl_fail(EXIT_LOCKED, "%s is in use; stop every survivor first", dir);
    }
    if (e == ERR_NO_DISK) {
        return utl_fail(EXIT_ERROR,
                        "%s was not examined: its disk has no room for a scratch copy of the "
                        "store; free some space, or copy the directory to a larger disk (%s)",
                        dir, why.text);
    }
    if (e != OK) {
        survey->any_unreadable = true;
        s->end = (struct log_end){0};
        printf("%s: unreadable (see `check`): %s\n", dir, why.text);
        return 0;
    }
    if (survey->first.end.index != 0 && s->own.id.cluster_id != survey->first.own.id.cluster_id) {
        return utl_fail(EXIT_ERROR, "%s belongs to another cluster", dir);
    }
    if (s->history != 0 && survey->first.history != 0 && s->history != survey->first.history) {
        return utl_fail(EXIT_ERROR,
                        "%s holds history %016" PRIx64 ", but the first survivor holds %016" PRIx64
                        "; their logs cannot be compared, so name the survivors of one history",
                        dir, s->history, survey->first.history);
    }
    count_in(survey, s->end);
    printf("%s: member %" PRIx64 ", term/index %" PRIu64 "/%" PRIu64 ", revision %" PRId64
           ", digest %" PRIu32 "%s\n",
           dir, s->own.id.member_id, s->end.term, s->end.index, s->revision, s->digest,
           s->own.is_under_repair ? ", under repair" : "");
    return 0;
}

static size_t count_dropped(const struct survey *survey)
{
    return survey->first.own.n_entries - count_kept(survey, &survey->first.own);
}

static void list_dropped(const struct survey *survey, const char *dir)
{
    const struct own_member *own = &survey->first.own;
    if (count_dropped(survey) > 0) {
        printf("These entries of %s are left out. Clients may have been told that any of them "
               "succeeded.\n",
               dir);
    } else if (survey->before_index != UINT64_MAX) {
        printf("The log of %s ends before entry %" PRIu64 ", so nothing is left out.\n", dir,
               survey->before_index);
    }
    for (size_t i = count_kept(survey, own); i < own->n_entries; i++) {
        utl_print_entry(&own->entries[i]);
    }
    (void)fflush(stdout); /* so that an error on standard error comes after the list */
}

static const char *objection(const struct survey *survey)
{
    if (is_fresher(survey->freshest, survey->first.end)) {
        return "another survivor is fresher";
    }
    if (survey->first.own.is_under_repair) {
        return "its data is under repair";
    }
    return survey->any_unreadable ? "an unreadable survivor may be fresher" : NULL;
}

static int found_cluster(struct utl *u, struct survey *survey, const char *dir)
{
    struct survivor *s = &survey->first;
    if (s->end.index == 0) {
        return utl_fail(EXIT_ERROR, "%s holds nothing to recover from", dir);
    }
    /* With --before-index, only the freshest survivor may be used, even with --accept-loss. A stale
     * log may have other entries before that index than those which the cluster has
     * acknowledged. */
    if (survey->before_index != UINT64_MAX && is_fresher(survey->freshest, s->end)) {
        return utl_fail(EXIT_ERROR,
                        "%s was not changed: another survivor is fresher, and may have other "
                        "entries before that index; choose that one",
                        dir);
    }
    if (count_dropped(survey) > 0 && objection(survey) != NULL) {
        printf("Further writes may be lost, because %s.\n", objection(survey));
        (void)fflush(stdout);
    }
    if (count_dropped(survey) > 0 && !flag_yes(&u->flags, OPT_ACCEPT_LOSS)) {
        return utl_fail(EXIT_ERROR, "%s was not changed: to drop these entries, add --accept-loss",
                        dir);
    }
    if (objection(survey) != NULL && !flag_yes(&u->flags, OPT_ACCEPT_LOSS)) {
        return utl_fail(EXIT_ERROR, "%s was not changed: %s; choose another, or add --accept-loss",
                        dir, objection(survey));
    }
    struct err_ctx why = {{0}};
    uint64_t cluster_id = 0;
    uint64_t bump = (uint64_t)flag_number(&u->flags, OPT_BUMP_REVISION);
    if (survey->before_index != UINT64_MAX && !flag(&u->flags, OPT_BUMP_REVISION)->changed) {
        bump = BUMP_AFTER_DROPPING;
    }
    const struct form_request request = store_form_request(u);
    s->compresses = form_compresses(&request, s->sizes);
    s->limit = form_limit_of(&request, s->sizes, dir);
    if (survivor_found_cluster(s, NULL, bump, &cluster_id, &why) != OK) {
        return utl_fail(EXIT_ERROR, "%s: %s", dir, why.text);
    }
    printf("%s is now the only member of cluster %" PRIx64 ". Its old store is in %s.\n"
           "Start it, then add the other members with empty directories.\n",
           dir, cluster_id, s->swap.kept.snap.text);
    store_advise_quota(u, s->swap.live.snap.text, INT64_MAX);
    return 0;
}

static int survey_all(struct utl *u, struct survey *survey, const char *first)
{
    if (!count_in_others(survey, flag_text(&u->flags, OPT_OTHERS))) {
        return utl_fail(EXIT_BAD_ARGS, "--others takes pairs such as 7/5012,7/5009");
    }
    int status = examine(survey, &survey->first, first, flag_text(&u->flags, OPT_WAL_DIR));
    for (size_t i = 0; status == 0 && i < u->flags.n_args; i++) {
        const char *dir = u->flags.args[i];
        if (dir != first && !files_same(dir, first)) {
            struct survivor other = {0};
            status = examine(survey, &other, dir, "");
            survivor_close(&other);
        }
    }
    if (status == 0 && survey->n_seen > 0) {
        printf("The freshest log ends at %" PRIu64 "/%" PRIu64 ".\n", survey->freshest.term,
               survey->freshest.index);
    }
    if (status == 0 && 2 * survey->n_seen < survey->first.n_voters) {
        printf("Only %zu of %zu voters were compared. The others may have acknowledged later "
               "writes.\n",
               survey->n_seen, survey->first.n_voters);
    }
    return status;
}

int recover_run(struct utl *u)
{
    bool founds = flag(&u->flags, OPT_FROM)->changed;
    const char *first =
        founds || u->flags.n_args == 0 ? flag_text(&u->flags, OPT_FROM) : u->flags.args[0];
    if (first[0] == '\0') {
        return utl_fail(EXIT_BAD_ARGS, "recover needs the data directories of the survivors");
    }
    struct survey survey = {.before_index = UINT64_MAX};
    if (flag(&u->flags, OPT_BEFORE_INDEX)->changed) {
        survey.before_index = (uint64_t)flag_number(&u->flags, OPT_BEFORE_INDEX);
    }
    int status = survey_all(u, &survey, first);
    if (status == 0 && survey.first.end.index != 0) {
        list_dropped(&survey, first);
    }
    if (status == 0 && founds) {
        status = found_cluster(u, &survey, first);
    } else if (status == 0) {
        printf("Nothing was changed.%s\n",
               survey.n_seen > 0 ? " Add --from DIRECTORY to go on from that survivor." : "");
        status = survey.any_unreadable ? EXIT_ERROR : 0;
    }
    survivor_close(&survey.first);
    return status;
}
