/* search.c - see search.h. A first reading finds the object, and a second what went with it. */
#include "tools/lib/undelete/search.h"

#include <uv.h>

#include "api/kube/object/json.h"
#include "api/kube/storage/keyring.h"
#include "api/kube/storage/value.h"

#define READINGS_MAX 3u /* that compactions overtake; over: a fault */

struct reading {
    const struct undelete_search *search;
    struct deletions *deletions;
    struct arena *scratch;
};

/* The loop's time stands still during a reading, so the next call would time out at once. */
static void update_time(const struct undelete_search *s)
{
    uv_update_time(loop_uv(s->loop));
}

static bool parse_key(const struct reading *r, struct slice key, struct undelete_name *out)
{
    arena_reset(r->scratch);
    return str_skip(&key, r->search->prefix) && undelete_name_parse(r->scratch, key, out);
}

/* What is in a namespace takes along only its neighbours, and cluster-wide objects. */
static bool wants(void *arg, struct slice key)
{
    const struct reading *r = arg;
    const struct deletions *d = r->deletions;
    const char *namespace = d->root != NULL ? d->root->name.namespace : r->search->namespace;
    struct undelete_name name;
    return parse_key(r, key, &name) &&
           (d->pattern == NULL || str_eq(strchr(d->pattern, '/') + 1, name.name)) &&
           (str_or(namespace, "")[0] == '\0' || str_in(name.namespace, STRINGS("", namespace)));
}

static struct object_state decode(const struct reading *r, struct undelete_name name,
                                  struct slice key, const struct past_value *value)
{
    struct arena *a = r->scratch;
    struct object_state state = {.created = value->create_revision};
    struct store_kv kv = {.key = key, .value = value->value, .mod_revision = value->mod_revision};
    if (keyring_is_encrypted(kv.value)) {
        struct kube_resource resource = {.group = name.group, .plural = name.plural};
        resource.stored = &resource;
        update_time(r->search);
        state.fault = keyring_open(kube_encryption_keyring(r->search->encryption), r->search->task,
                                   a, &resource, key, &kv.value, &(bool){false});
    }
    if (state.created == 0 || state.fault != NULL) {
        return state;
    }
    struct stored stored = {.json = kv.value};
    if (name.built_in == NULL || stored_from_values(&(struct storage_config){0}, NULL, a,
                                                    name.built_in, &kv, 1, &stored) == NULL) {
        state.object = kube_json_parse_stored(a, stored.json, NULL);
    }
    if (meta_uid(state.object)[0] == '\0') { /* the decoder's own text might quote a Secret */
        return (struct object_state){state.created, NULL, "its stored value cannot be decoded"};
    }
    return state;
}

static enum err on_change(void *arg, const struct past_change *change, struct err_ctx *ec)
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

static enum err read_after(const struct undelete_search *s, int64_t start,
                           const struct deleted *root, struct deletions *out, struct err_ctx *ec)
{
    struct reading r = {s, out, xarena_create(0)};
    enum err e = ERR_COMPACTED;
    for (unsigned i = 0; i < READINGS_MAX && e == ERR_COMPACTED; i++) {
        *out = deletions_make(s->arena);
        out->root = root;
        out->pattern = root == NULL ? s->pattern : NULL;
        e = past_read(s->past, start, &(struct past_visitor){wants, on_change, on_gap, &r}, ec);
    }
    deletions_finish(out);
    update_time(s);
    arena_destroy(&r.scratch);
    return e;
}

const char *undelete_list(const struct undelete_search *search, struct deletions *out)
{
    struct err_ctx ec = {{0}};
    int64_t start = past_live_start(search->past);
    enum err e = search->since != NULL ? past_resolve(search->past, search->since, &start, &ec)
                                       : past_earlier_start(search->past, start, &start, &ec);
    if (e == OK || (e == ERR_END && search->since == NULL)) {
        e = read_after(search, start, NULL, out, &ec);
    }
    return e == OK ? NULL : str_copy(search->arena, ec.text);
}

/* *out stays NULL if none matches. The last deletion of a name may be that of an empty substitute,
 * which was removed to make way. So it is taken only if the earlier ones have been undone. */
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
    if (earlier != NULL) {
        return err_set(ec, ERR_INVALID,
                       "%s was deleted more than once: give --uid %.8s for the last deletion, or "
                       "an earlier one from the list, such as --uid %.8s",
                       s->pattern, meta_uid((*out)->was.object), meta_uid(earlier->was.object));
    }
    return OK;
}

static const char *not_found(const struct undelete_search *s, bool saw_end, const char *reach)
{
    const struct kube_resource *type = undelete_built_in(s->arena, s->pattern);
    if (saw_end) {
        return str_printf(s->arena, "the deletion of %s began too long ago: %s", s->pattern, reach);
    }
    bool has_place = type == NULL || type->namespaced;
    return str_printf(s->arena, "found no deletion of %s%s%s: %s", s->pattern,
                      has_place ? " in the namespace " : "", has_place ? s->namespace : "", reach);
}

const char *undelete_find(const struct undelete_search *search, struct deletions *out)
{
    struct err_ctx ec = {{0}};
    const struct deleted *root = NULL;
    int64_t start = past_live_start(search->past);
    enum err e =
        search->since != NULL ? past_resolve(search->past, search->since, &start, &ec) : OK;
    while (e == OK) {
        e = read_after(search, start, NULL, out, &ec);
        if (e == OK) {
            e = choose(search, out, &root, &ec);
        }
        if (e != OK || (root != NULL && !meta_is_deleting(root->was.object))) {
            break;
        }
        if (root == NULL && search->since != NULL) {
            return not_found(search, false, "try an earlier --since");
        }
        e = past_earlier_start(search->past, start, &start, &ec);
        if (e == ERR_END) {
            return not_found(search, root != NULL, ec.text);
        }
    }
    if (e == OK) {
        e = read_after(search, start, root, out, &ec);
    }
    if (e == OK && out->all.n == 0) {
        return "a compaction has just removed that deletion from the history";
    }
    return e == OK ? NULL : str_copy(search->arena, ec.text);
}
