/* search.c - see search.h. undelete_find reads the change history three times: to find the object,
 * to find what its deletion took along, and to find what else was deleted around that time. */
#include "cluster/undelete/search.h"

#include <inttypes.h>
#include <uv.h>

#include "api/kube/object/json.h"
#include "api/kube/storage/keyring.h"
#include "api/kube/storage/value.h"

#define READINGS_MAX 3u /* attempts at a reading that compactions keep interrupting */
/* How many earlier backups are read to learn what preceded a deletion. */
#define STEPS_BACK_MAX 3u

struct reading {
    const struct undelete_search *search;
    struct deletions *deletions;
    struct arena *scratch;
    const char *namespace; /* NULL or "": all */
};

/* Refreshes the loop's cached time. A reading blocks the loop, so that time is stale, and the
 * timeout of the next call would expire at once. */
static void update_time(const struct undelete_search *s)
{
    uv_update_time(loop_uv(s->loop));
}

static bool parse_key(const struct reading *r, struct slice key, struct undelete_name *out)
{
    arena_reset(r->scratch);
    return str_skip(&key, r->search->prefix) && undelete_name_parse(r->scratch, key, out);
}

/* Whether the changes of a key need to be read. A deletion in a namespace can take along only
 * objects of that namespace and cluster-wide ones, so other namespaces are skipped. */
static bool wants(void *arg, struct slice key)
{
    const struct reading *r = arg;
    const struct deletions *d = r->deletions;
    const char *namespace = r->namespace;
    struct undelete_name name;
    return parse_key(r, key, &name) &&
           (d->pattern == NULL || str_eq(strchr(d->pattern, '/') + 1, name.name)) &&
           (str_or(namespace, "")[0] == '\0' || str_in(name.namespace, STRINGS("", namespace)));
}

static struct object_state decode(const struct reading *r, struct undelete_name name,
                                  struct slice key, const struct key_value_at *value)
{
    struct arena *a = r->scratch;
    struct object_state state = {.created = value->create_revision};
    struct store_kv kv = {.key = key, .value = value->value, .mod_revision = value->mod_revision};
    if (keyring_is_encrypted(kv.value)) {
        struct kube_resource resource = {.group = name.group, .plural = name.plural};
        resource.stored = &resource;
        update_time(r->search);
        state.error = keyring_open(kube_encryption_keyring(r->search->encryption), r->search->task,
                                   a, &resource, key, &kv.value, &(bool){false});
    }
    if (state.created == 0 || state.error != NULL) {
        return state;
    }
    struct stored stored = {.json = kv.value};
    if (name.built_in == NULL || stored_from_values(&(struct storage_config){0}, NULL, a,
                                                    name.built_in, &kv, 1, &stored) == NULL) {
        state.object = kube_json_parse_stored(a, stored.json, NULL);
    }
    /* The decoder's own error is dropped, because it might quote a Secret. */
    if (meta_uid(state.object)[0] == '\0') {
        return (struct object_state){state.created, .error = "its stored value cannot be decoded"};
    }
    return state;
}

static enum err on_change(void *arg, const struct key_change *change, struct err_ctx *ec)
{
    (void)ec;
    const struct reading *r = arg;
    struct object_change c = {.revision = change->revision, .time_ms = change->time_ms};
    if (parse_key(r, change->key, &c.name)) {
        c.before = decode(r, c.name, change->key, &change->before);
        c.after = decode(r, c.name, change->key, &change->after);
        deletions_add(r->deletions, r->scratch, &c);
    }
    return OK;
}

static enum err on_gap(void *arg, int64_t after, int64_t last, struct err_ctx *ec)
{
    (void)ec;
    const struct reading *r = arg;
    r->deletions->gap_after = after;
    r->deletions->gap_last = last;
    return OK;
}

/* Folds the changes after the revision `start` into `out`, at least up to `until`, or to the present
 * if that is 0. Only the pattern, root and span of `wanted` are used. */
static enum err read_between(const struct undelete_search *s, int64_t start, int64_t until,
                             const char *namespace, struct deletions wanted, struct deletions *out,
                             struct err_ctx *ec)
{
    struct reading r = {s, out, xarena_create(0), namespace};
    const struct change_history_visitor visit = {wants, on_change, on_gap, &r, until};
    enum err e = ERR_COMPACTED;
    for (unsigned i = 0; i < READINGS_MAX && e == ERR_COMPACTED; i++) {
        *out = deletions_make(s->arena);
        out->root = wanted.root;
        out->pattern = wanted.pattern;
        out->span = wanted.span;
        e = change_history_read(s->change_history, start, &visit, ec);
    }
    deletions_finish(out);
    update_time(s);
    arena_destroy(&r.scratch);
    return e;
}

static enum err read_after(const struct undelete_search *s, int64_t start, const char *namespace,
                           struct deletions wanted, struct deletions *out, struct err_ctx *ec)
{
    return read_between(s, start, 0, namespace, wanted, out, ec);
}

const char *undelete_list(const struct undelete_search *search, struct deletions *out)
{
    struct err_ctx ec = {{0}};
    int64_t start = change_history_live_start(search->change_history);
    enum err e = search->since != NULL
                     ? change_history_resolve(search->change_history, search->since, &start, &ec)
                     : change_history_earlier_start(search->change_history, start, &start, &ec);
    if (e == OK || (e == ERR_END && search->since == NULL)) {
        e = read_after(search, start, search->namespace, (struct deletions){0}, out, &ec);
    }
    return e == OK ? NULL : str_copy(search->arena, ec.text);
}

static enum err ambiguous(const struct undelete_search *s, const struct deleted *last,
                          const struct deleted *earlier, struct err_ctx *ec)
{
    return err_set(ec, ERR_INVALID,
                   "%s was deleted more than once: give --uid %.8s for the last deletion, or "
                   "an earlier one from the list, such as --uid %.8s",
                   s->pattern, meta_uid(last->was.object), meta_uid(earlier->was.object));
}

/* Chooses the deletion that the user means, or leaves *out NULL if none matches. If a name was
 * deleted several times, the last deletion may be that of an empty substitute, which the user
 * removed to make way for the original. So it is chosen only if all earlier ones have been undone.
 * Otherwise the user has to give --uid. */
static enum err choose(const struct undelete_search *s, const struct deletions *found,
                       const struct deleted **out, struct err_ctx *ec)
{
    const struct deleted *earlier = NULL;
    *out = NULL;
    DICT_EACH_VALUE (const struct deleted, item, &found->all) {
        if (!str_starts(meta_uid(item->was.object), s->uid)) {
            continue;
        }
        if (*out != NULL && !str_eq((*out)->name.group, item->name.group)) {
            return err_set(ec, ERR_INVALID, "%s may mean %s or %s", s->pattern,
                           undelete_name_text(s->arena, (*out)->name),
                           undelete_name_text(s->arena, item->name));
        }
        if (earlier == NULL && *out != NULL && (*out)->returned_as == NULL) {
            earlier = *out;
        }
        *out = item;
    }
    return earlier != NULL ? ambiguous(s, *out, earlier, ec) : OK;
}

/* Applies the rule of choose to the deletions before `start`, where the search for `root` has
 * stopped. A substitute is created soon after the deletion of its original, so this reads from the
 * last backup before the creation of `root`, if there is one. */
static enum err check_earlier(const struct undelete_search *s, const struct deleted *root,
                              int64_t start, struct err_ctx *ec)
{
    enum err e =
        change_history_earlier_start(s->change_history, MIN(root->was.created, start), &start, ec);
    struct deletions found = {0};
    if (e == OK) {
        e = read_after(s, start, s->namespace, (struct deletions){.pattern = s->pattern}, &found,
                       ec);
    }
    DICT_EACH_VALUE (const struct deleted, item, &found.all) {
        if (item->was.created < root->was.created && item->returned_as == NULL) {
            return ambiguous(s, root, item, ec);
        }
    }
    return e == ERR_END ? OK
                        : err_wrap(ec, e, "look for an earlier deletion, unless --uid is %.8s",
                                   meta_uid(root->was.object));
}

static enum err not_found(const struct undelete_search *s, const char *reach, struct err_ctx *ec)
{
    const struct kube_resource *type = undelete_built_in(s->arena, s->pattern);
    bool has_place = type == NULL || type->namespaced;
    return err_set(ec, ERR_END, "found no deletion of %s%s%s: %s", s->pattern,
                   has_place ? " in the namespace " : "", has_place ? s->namespace : "",
                   str_copy(s->arena, reach));
}

/* Moves *start back to the newest backup after which a deletion that the user may mean is seen. If
 * `needs_beginning`, that must include the object before it was marked for deletion. Each step
 * reads only up to the next backup, so that no log is read twice. *is_found is false if there is no
 * such backup; *start is then the oldest, and `ec` says how far the backups reach. */
static enum err step_back(const struct undelete_search *s, bool needs_beginning, int64_t *start,
                          bool *is_found, struct err_ctx *ec)
{
    enum err e = OK;
    for (*is_found = false; e == OK && !*is_found;) {
        /* Within the store's own history, as after --since, a reading goes on to the present. */
        int64_t until = *start <= change_history_live_start(s->change_history) ? *start : 0;
        e = change_history_earlier_start(s->change_history, *start, start, ec);
        if (e != OK) {
            return e == ERR_END ? OK : e;
        }
        struct deletions part;
        e = read_between(s, *start, until, s->namespace, (struct deletions){.pattern = s->pattern},
                         &part, ec);
        DICT_EACH_VALUE (const struct deleted, item, &part.all) {
            *is_found |= str_starts(meta_uid(item->was.object), s->uid) &&
                         !(needs_beginning && meta_is_deleting(item->was.object));
        }
    }
    return e;
}

/* Finds the deletion that the pattern names, going back one backup at a time until it finds the
 * object as it was before it was marked for deletion. If no backup is old enough, the earliest
 * known state is used. */
static enum err read_named(const struct undelete_search *s, int64_t *start, struct deletions *out,
                           struct err_ctx *ec)
{
    const struct deleted *root = NULL;
    *start = change_history_live_start(s->change_history);
    enum err e =
        s->since != NULL ? change_history_resolve(s->change_history, s->since, start, ec) : OK;
    while (e == OK) {
        e = read_after(s, *start, s->namespace, (struct deletions){.pattern = s->pattern}, out, ec);
        e = e == OK ? choose(s, out, &root, ec) : e;
        if (e != OK || (root != NULL && !meta_is_deleting(root->was.object))) {
            break;
        }
        if (root == NULL && s->since != NULL) {
            return not_found(s, "try an earlier --since", ec);
        }
        bool is_found = false;
        e = step_back(s, root != NULL, start, &is_found, ec);
        if (e == OK && !is_found) {
            e = root != NULL ? OK : not_found(s, ec->text, ec);
            break;
        }
    }
    if (e == OK && root != NULL && s->uid[0] == '\0' && s->since == NULL) {
        e = check_earlier(s, root, *start, ec);
    }
    if (e == OK && root != NULL) {
        e = read_after(s, *start, root->name.namespace, (struct deletions){.root = root}, out, ec);
    }
    return e != OK || out->all.n > 0
               ? e
               : err_set(ec, ERR_COMPACTED,
                         "a compaction has just removed that deletion from the history");
}

static enum err read_span(const struct undelete_search *s, int64_t *start, struct deletions *out,
                          struct err_ctx *ec)
{
    struct undelete_span span = {.namespace = str_or(s->namespace, "")};
    enum err e =
        change_history_parse_span(s->change_history, s->revisions, &span.first, &span.last, ec);
    if (e != OK) {
        return e;
    }
    *start = span.first - 1;
    e = read_after(s, *start, NULL, (struct deletions){.span = span}, out, ec);
    if (e == OK && out->gap_after < span.last && span.last < out->gap_last) {
        return err_set(ec, ERR_END,
                       "no log has the revisions %" PRId64 " to %" PRId64
                       ", so --revisions cannot end among them",
                       out->gap_after + 1, out->gap_last - 1);
    }
    return e != OK || out->all.n > 0
               ? e
               : err_set(ec, ERR_END, "found no deletion in the revisions %s", s->revisions);
}

/* Fills found->around with all deletions since shortly before those of `found`, or as far back as
 * the logs reach. A reading from an earlier backup is discarded if it has another gap, because the
 * order of its deletions would be unknown. */
static enum err read_around(const struct undelete_search *s, int64_t start, struct deletions *found,
                            struct err_ctx *ec)
{
    const struct deleted *first = dict_value_at(&found->all, 0);
    int64_t live = change_history_live_start(s->change_history), wanted = 0;
    int64_t wanted_us = ((int64_t)first->time_ms - UNDELETE_NEAR_MS) * 1000;
    if (change_history_resolve(s->change_history,
                               timestamp_text(s->arena, wanted_us, TIMESTAMP_SECONDS), &wanted,
                               ec) != OK) {
        wanted = first->began - UNDELETE_NEAR_REVISIONS;
    }
    start = MIN(start, live);
    for (unsigned i = 0; i <= STEPS_BACK_MAX; i++) {
        struct deletions *around = xarena_alloc(s->arena, sizeof(*around));
        enum err e = read_after(s, start, NULL, (struct deletions){0}, around, ec);
        if (e != OK || (i > 0 && around->gap_last != found->gap_last)) {
            return i > 0 ? OK : e;
        }
        found->around = around;
        if ((deletions_rewind_helm(found) && start <= MAX(wanted, 1)) ||
            change_history_earlier_start(s->change_history, start, &start, ec) != OK) {
            break;
        }
    }
    return OK;
}

const char *undelete_find(const struct undelete_search *search, struct deletions *out)
{
    struct err_ctx ec = {{0}};
    int64_t start = 0;
    enum err e = (search->revisions != NULL ? read_span : read_named)(search, &start, out, &ec);
    if (e == OK && search->since != NULL && out->root->in_gap) {
        /* A backup within the gap may have a later state, or even the log of the deletion. */
        struct undelete_search newest_first = *search;
        newest_first.since = NULL;
        newest_first.uid = meta_uid(out->root->was.object);
        e = read_named(&newest_first, &start, out, &ec);
    }
    e = e == OK ? read_around(search, start, out, &ec) : e;
    update_time(search);
    return e == OK ? NULL : str_copy(search->arena, ec.text);
}
