/* ruleset.c - claims, and the difference to the last script.
 *
 * An entry's id is a letter for its name space, and then the words by which nft knows it.
 */
#include "node/proxy/ruleset.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/mem.h"

#define ID_BYTES 512u /* the kernel's names have 256 at most */

static const struct {
    char space;
    const char *word;
} kinds[] = {
    [RULESET_SET] = {'s', "set"},         [RULESET_MAP] = {'s', "map"},
    [RULESET_CLIENT_SET] = {'s', "set"},  [RULESET_CHAIN] = {'c', "chain"},
    [RULESET_ELEMENT] = {'e', "element"}, [RULESET_NOTE] = {'n', NULL},
};

struct claim {
    struct entry *entry;
    struct claim *next_of_entry, *next_of_owner;
    unsigned rank;
    char text[];
};

struct entry {
    struct claim *claims; /* the winner comes first */
    char *head;           /* owned; may be NULL */
    uint64_t written;     /* the hash of the text in the kernel; 0: none */
    uint64_t retired_at_ms;
    enum ruleset_kind kind;
    bool found; /* by ruleset_found, since the last script */
    char id[];
};

struct owner {
    struct claim *claims;
    char name[];
};

struct ruleset {
    const char *table;
    struct dict entries, owners;
    struct dict changed; /* entries whose claims have changed */
    struct dict retired; /* entries that are empty in the kernel and wait for deletion */
    struct dict dropped; /* notes without a claim */
};

/* The parts of a script: what a command refers to is created in an earlier part. */
struct script {
    struct bytes declarations, contents, deletions;
    bool full, notes_changed;
    uint64_t now_ms;
};

static struct slice id_of(const struct ruleset *rules, const struct ruleset_item *item,
                          char id[ID_BYTES])
{
    int len = snprintf(id, ID_BYTES, "%c%s %s %s%s%s", kinds[item->kind].space, item->family,
                       rules->table, item->name, item->key != NULL ? " { " : "",
                       item->key != NULL ? item->key : "");
    ASSERT(len < (int)ID_BYTES);
    return slice_of(id, (size_t)len);
}

static struct entry *touch(struct ruleset *rules, const struct ruleset_item *item)
{
    char buffer[ID_BYTES];
    struct slice id = id_of(rules, item, buffer);
    struct entry *e = dict_get(&rules->entries, id);
    if (e == NULL) {
        e = xcalloc(1, sizeof(*e) + id.len + 1);
        e->kind = item->kind;
        memcpy(e->id, id.data, id.len);
        dict_put(&rules->entries, slice_str(e->id), e);
    }
    dict_put(&rules->changed, slice_str(e->id), e);
    return e;
}

static void forget(struct ruleset *rules, struct entry *e)
{
    dict_remove(&rules->entries, slice_str(e->id));
    dict_remove(&rules->retired, slice_str(e->id));
    dict_remove(&rules->dropped, slice_str(e->id));
    free(e->head);
    free(e);
}

static void write_element(struct script *s, const struct entry *e)
{
    if (e->written != 0 && !s->full) {
        bytes_printf(&s->contents, "delete element %s }\n", e->id + 1);
    }
    if (e->claims != NULL) {
        const char *verdict = e->claims->text;
        bytes_printf(&s->contents, "add element %s%s%s }\n", e->id + 1,
                     verdict[0] != '\0' ? " : " : "", verdict);
    }
}

static void write_container(struct script *s, const struct entry *e)
{
    const char *word = kinds[e->kind].word;
    const char *name = e->id + 1;
    if (e->claims == NULL) {
        if (s->full || e->kind > RULESET_MAP) { /* else each element has its own deletion */
            bytes_printf(&s->contents, "flush %s %s\n", word, name);
        }
        return;
    }
    if (e->written == 0 || s->full) {
        bytes_printf(&s->declarations, "add %s %s { %s }\n", word, name,
                     e->head != NULL ? e->head : "");
    }
    if (s->full ? e->kind <= RULESET_MAP : e->written != 0) {
        bytes_printf(&s->declarations, "flush %s %s\n", word, name);
    }
    for (const char *rule = e->claims->text; *rule != '\0';) {
        const char *end = strchr(rule, '\n') + 1;
        bytes_printf(&s->contents, "add rule %s %.*s", name, (int)(end - rule), rule);
        rule = end;
    }
}

static void write_entry(struct ruleset *rules, struct script *s, struct entry *e)
{
    const char *text = e->claims != NULL ? e->claims->text : NULL;
    uint64_t wanted = text != NULL ? hash64(text, strlen(text)) | 1 : 0;
    bool was_retired = dict_remove(&rules->retired, slice_str(e->id)) != NULL;
    bool in_kernel = s->full ? e->found : e->written != 0 || was_retired;
    bool was_dropped = dict_remove(&rules->dropped, slice_str(e->id)) != NULL;
    if (e->kind == RULESET_NOTE && text == NULL && (e->written != 0 || was_dropped)) {
        dict_put(&rules->dropped, slice_str(e->id), e);
        e->written = 0;
        s->notes_changed = true;
        return;
    }
    if (s->full ? text != NULL || in_kernel : wanted != e->written) {
        if (e->kind == RULESET_NOTE) {
            s->notes_changed = true;
        } else if (e->kind == RULESET_ELEMENT) {
            write_element(s, e);
        } else {
            write_container(s, e);
        }
    }
    e->written = wanted;
    e->found = false;
    if (text == NULL && in_kernel && e->kind <= RULESET_CHAIN) {
        e->retired_at_ms = s->now_ms;
        dict_put(&rules->retired, slice_str(e->id), e);
    } else if (text == NULL) {
        forget(rules, e);
    }
}

static void delete_retired(struct ruleset *rules, struct script *s)
{
    for (size_t i = rules->retired.n; i-- > 0;) {
        struct entry *e = rules->retired.entries[i].value;
        if (e->retired_at_ms + RULESET_RETIRE_MS <= s->now_ms) {
            bytes_printf(&s->deletions, "delete %s %s\n", kinds[e->kind].word, e->id + 1);
            forget(rules, e);
        }
    }
}

static void join_parts(struct script *s, struct bytes *out)
{
    struct bytes *parts[] = {&s->declarations, &s->contents, &s->deletions};
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        bytes_add(out, parts[i]->data, parts[i]->len);
        bytes_deinit(parts[i]);
    }
}

static bool wins_over(const struct claim *x, const struct claim *y)
{
    return x->rank != y->rank ? x->rank < y->rank : strcmp(x->text, y->text) < 0;
}

struct ruleset *ruleset_create(const char *table)
{
    struct ruleset *rules = xcalloc(1, sizeof(*rules));
    rules->table = table;
    return rules;
}

void ruleset_destroy(struct ruleset **rules)
{
    struct ruleset *r = *rules;
    *rules = NULL;
    if (r == NULL) {
        return;
    }
    while (r->owners.n > 0) {
        ruleset_release(r, ((struct owner *)r->owners.entries[0].value)->name);
    }
    while (r->entries.n > 0) {
        forget(r, r->entries.entries[0].value);
    }
    dict_deinit(&r->entries);
    dict_deinit(&r->owners);
    dict_deinit(&r->changed);
    dict_deinit(&r->retired);
    dict_deinit(&r->dropped);
    free(r);
}

void ruleset_claim(struct ruleset *rules, const char *owner, const struct ruleset_item *item)
{
    struct owner *o = dict_ensure(&rules->owners, slice_str(owner), offsetof(struct owner, name));
    struct entry *e = touch(rules, item);
    e->kind = item->kind;
    if (e->head == NULL && item->head != NULL) {
        e->head = xstrdup(item->head);
    }
    const char *text = item->text != NULL ? item->text : "";
    struct claim *claim = xalloc(sizeof(*claim) + strlen(text) + 1);
    *claim = (struct claim){.entry = e, .next_of_owner = o->claims, .rank = item->rank};
    memcpy(claim->text, text, strlen(text) + 1);
    o->claims = claim;
    struct claim **place = &e->claims;
    while (*place != NULL && wins_over(*place, claim)) {
        place = &(*place)->next_of_entry;
    }
    claim->next_of_entry = *place;
    *place = claim;
}

void ruleset_release(struct ruleset *rules, const char *owner)
{
    struct owner *o = dict_remove(&rules->owners, slice_str(owner));
    while (o != NULL && o->claims != NULL) {
        struct claim *claim = o->claims;
        o->claims = claim->next_of_owner;
        struct claim **place = &claim->entry->claims;
        while (*place != claim) {
            place = &(*place)->next_of_entry;
        }
        *place = claim->next_of_entry;
        dict_put(&rules->changed, slice_str(claim->entry->id), claim->entry);
        free(claim);
    }
    free(o);
}

void ruleset_found(struct ruleset *rules, enum ruleset_kind kind, const char *family,
                   const char *name)
{
    touch(rules, &(struct ruleset_item){.kind = kind, .family = family, .name = name})->found =
        true;
}

bool ruleset_script(struct ruleset *rules, bool full, uint64_t now_ms, struct bytes *out)
{
    struct script s = {.full = full, .now_ms = now_ms};
    const struct dict *todo = full ? &rules->entries : &rules->changed;
    for (size_t i = todo->n; i-- > 0;) { /* backwards, because entries remove themselves */
        write_entry(rules, &s, todo->entries[i].value);
    }
    dict_deinit(&rules->changed);
    rules->changed = (struct dict){0};
    delete_retired(rules, &s);
    join_parts(&s, out);
    return s.notes_changed;
}

void ruleset_dump(const struct ruleset *rules, struct bytes *out)
{
    struct script s = {.full = true};
    DICT_EACH_VALUE (const struct entry, e, &rules->entries) {
        if (e->claims != NULL && e->kind != RULESET_NOTE) {
            (e->kind == RULESET_ELEMENT ? write_element : write_container)(&s, e);
        }
    }
    join_parts(&s, out);
}

const char *ruleset_note(const struct ruleset *rules, const char *family, const char *name)
{
    char id[ID_BYTES];
    const struct ruleset_item item = {.kind = RULESET_NOTE, .family = family, .name = name};
    const struct entry *e = dict_get(&rules->entries, id_of(rules, &item, id));
    if (e != NULL && e->claims != NULL) {
        return e->claims->text;
    }
    return e != NULL && dict_get(&rules->dropped, slice_str(e->id)) != NULL ? "" : NULL;
}

void ruleset_forget_notes(struct ruleset *rules)
{
    for (size_t i = rules->dropped.n; i-- > 0;) {
        struct entry *e = rules->dropped.entries[i].value;
        if (dict_get(&rules->changed, slice_str(e->id)) == NULL) {
            forget(rules, e);
        }
    }
}
