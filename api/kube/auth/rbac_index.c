/* rbac_index.c - sorted lists of rules for each word, and a search for a rule that is in several. */
#include "api/kube/auth/rbac_index.h"

#include <sys/param.h>

#define NO_RULE UINT32_MAX
#define HASHED_BYTES_PER_STEP 64u

static void add_holder(struct arena *a, struct rbac_holders *holders, uint32_t rule)
{
    if (holders->n == holders->capacity) {
        holders->capacity = 2 * holders->capacity + 4;
        uint32_t *grown = xarena_calloc(a, holders->capacity, sizeof(*grown));
        if (holders->n > 0) {
            memcpy(grown, holders->at, holders->n * sizeof(*grown));
        }
        holders->at = grown;
    }
    holders->at[holders->n++] = rule;
}

static void file_word(struct dict *words, struct slice word, uint32_t rule)
{
    add_holder(words->arena, dict_ensure(words, word, sizeof(struct rbac_holders)), rule);
}

static void file_words(struct dict *words, const struct val *list, uint32_t rule)
{
    VAL_EACH (word, list) {
        file_word(words, slice_str(val_str(word, "")), rule);
    }
}

static void file_path(struct rbac_index *index, const char *pattern, uint32_t rule)
{
    size_t length = strlen(pattern);
    while (length > 0 && pattern[length - 1] == '*') {
        length--;
    }
    if (pattern[length] != '*') {
        file_word(&index->paths, slice_str(pattern), rule);
        return;
    }
    file_word(&index->prefixes, slice_of(pattern, length), rule);
    *(size_t *)dict_ensure(&index->prefix_lengths, slice_of(&length, sizeof(length)),
                           sizeof(length)) = length;
}

struct rbac_index rbac_index_of(struct arena *a, const struct val *rules)
{
    struct rbac_index index = {0};
    index.verbs = index.groups = index.resources = index.names = index.paths = index.subresources =
        index.prefixes = index.prefix_lengths = (struct dict){.arena = a};
    uint32_t position = 0;
    VAL_EACH (rule, rules) {
        file_words(&index.verbs, val_get(rule, "verbs"), position);
        file_words(&index.groups, val_get(rule, "apiGroups"), position);
        file_words(&index.resources, val_get(rule, "resources"), position);
        file_words(&index.names, val_get(rule, "resourceNames"), position);
        if (val_first(val_get(rule, "resourceNames")) == NULL) {
            add_holder(a, &index.of_all_names, position);
        }
        VAL_EACH (resource, val_get(rule, "resources")) {
            if (str_starts(val_str(resource, ""), "*/")) {
                file_word(&index.subresources, slice_str(val_str(resource, "") + 2), position);
            }
        }
        VAL_EACH (pattern, val_get(rule, "nonResourceURLs")) {
            file_path(&index, val_str(pattern, ""), position);
        }
        position++;
    }
    return index;
}

static const struct rbac_holders *look_up(struct rbac_index *index, const struct dict *words,
                                          struct slice word)
{
    index->n_steps += 1 + word.len / HASHED_BYTES_PER_STEP;
    return dict_get(words, word);
}

static struct rbac_clause word_or_star(struct rbac_index *index, const struct dict *words,
                                       const char *word)
{
    return (struct rbac_clause){
        {look_up(index, words, slice_str(word)), dict_get(words, slice_str("*"))}};
}

struct rbac_clause rbac_index_verb(struct rbac_index *index, const char *verb)
{
    return word_or_star(index, &index->verbs, verb);
}

struct rbac_clause rbac_index_group(struct rbac_index *index, const char *group)
{
    return word_or_star(index, &index->groups, group);
}

struct rbac_clause rbac_index_resource(struct rbac_index *index, const char *resource)
{
    struct rbac_clause clause = word_or_star(index, &index->resources, resource);
    const char *slash = strchr(resource, '/');
    if (slash != NULL && slash[1] != '\0') {
        clause.lists[2] = look_up(index, &index->subresources, slice_str(slash + 1));
    }
    return clause;
}

struct rbac_clause rbac_index_name(struct rbac_index *index, const char *name)
{
    return (struct rbac_clause){
        {&index->of_all_names,
         name != NULL ? look_up(index, &index->names, slice_str(name)) : NULL}};
}

static uint32_t first_holder_from(const struct rbac_holders *holders, uint32_t rule)
{
    uint32_t low = 0;
    uint32_t high = holders->n;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (holders->at[middle] < rule) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < holders->n ? holders->at[low] : NO_RULE;
}

/* The clauses take turns. Each moves the candidate on to the next rule that satisfies it. */
bool rbac_index_grants(struct rbac_index *index, const struct rbac_clause *clauses, size_t n)
{
    uint32_t candidate = 0;
    for (size_t turn = 0, n_agreed = 0; n_agreed < n; turn = turn + 1 < n ? turn + 1 : 0) {
        uint32_t next = NO_RULE;
        for (size_t i = 0; i < RBAC_CLAUSE_LISTS; i++) {
            const struct rbac_holders *holders = clauses[turn].lists[i];
            uint32_t found = holders != NULL ? first_holder_from(holders, candidate) : NO_RULE;
            next = MIN(next, found);
        }
        index->n_steps++;
        if (next == NO_RULE) {
            return false;
        }
        n_agreed = next == candidate ? n_agreed + 1 : 1;
        candidate = next;
    }
    return true;
}

bool rbac_index_grants_path(struct rbac_index *index, struct rbac_clause verb, const char *path)
{
    const struct slice whole = slice_str(path);
    struct rbac_clause clauses[] = {{{look_up(index, &index->paths, whole)}}, verb};
    bool is_granted = rbac_index_grants(index, clauses, ARRAY_LEN(clauses));
    for (uint32_t i = 0; i < index->prefix_lengths.n && !is_granted; i++) {
        const size_t *length = dict_value_at(&index->prefix_lengths, i);
        clauses[0].lists[0] =
            look_up(index, &index->prefixes, slice_of(path, MIN(*length, whole.len)));
        is_granted = rbac_index_grants(index, clauses, ARRAY_LEN(clauses));
    }
    return is_granted;
}
