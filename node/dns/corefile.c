/* corefile.c - recursive descent over words. Braces count only as words of their own. */
#include "node/dns/corefile.h"

#include <stdlib.h>

#include "api/kube/object/words.h"
#include "base/dict.h"
#include "base/hash.h"
#include "node/dns/custom.h"

#define BLANKS " \t\r\f\v"

struct parser {
    struct arena *arena;
    struct dns_host *host;
    struct dict snippets; /* "(name)" to the cursor behind its opening brace */
    size_t n_words;
    struct err_ctx *ec;
    bool failed;
};

struct cursor {
    const char *file, *at;
    unsigned line, depth;
};

static struct directive **parse_lines(struct parser *p, struct cursor *c, bool in_braces,
                                      struct directive **tail);

static void fail(struct parser *p, const struct cursor *c, const char *problem)
{
    if (!p->failed) {
        p->failed = true;
        err_set(p->ec, ERR_INVALID, "%s:%u: %s", c->file, c->line, problem);
    }
}

static void skip_blanks(struct cursor *c, bool and_lines)
{
    while (*c->at != '\0' && strchr(and_lines ? BLANKS "#\n" : BLANKS "#", *c->at) != NULL) {
        c->line += *c->at == '\n';
        c->at += *c->at == '#' ? strcspn(c->at, "\n") : 1;
    }
}

static bool at_brace(const struct cursor *c, char brace)
{
    return c->at[0] == brace && strchr(BLANKS "#\n", c->at[1]) != NULL;
}

static const char *take_word(struct parser *p, struct cursor *c)
{
    struct bytes word = {0};
    bool quoted = *c->at == '"';
    for (c->at += quoted; strchr(quoted ? "\"" : BLANKS "#\n", *c->at) == NULL; c->at++) {
        size_t len = str_starts(c->at, "{$") ? strcspn(c->at + 2, BLANKS "{}\"\n") : 0;
        if (len > 0 && c->at[2 + len] == '}') {
            const char *value = getenv(str_of_slice(p->arena, slice_of(c->at + 2, len)));
            bytes_add_str(&word, value != NULL && p->host->custom == NULL ? value : "");
            c->at += 2 + len;
            continue;
        }
        c->at += quoted && str_starts(c->at, "\\\"");
        c->line += *c->at == '\n';
        bytes_add(&word, c->at, 1);
    }
    if (quoted && *c->at != '"') {
        fail(p, c, "a quote is not closed");
    }
    if (++p->n_words > COREFILE_WORDS_MAX) {
        fail(p, c, "too many words");
    }
    c->at += *c->at == '"';
    return str_take_bytes(p->arena, &word);
}

/* The words up to a brace or the line's end. A final comma continues the line. */
static struct directive *take_directive(struct parser *p, struct cursor *c)
{
    struct directive *d = xarena_alloc(p->arena, sizeof(*d));
    *d = (struct directive){.file = c->file, .line = c->line};
    struct val *words = val_new_list(p->arena);
    do {
        const char *word = take_word(p, c);
        words_add(p->arena, words, word);
        skip_blanks(c, str_ends(word, ","));
    } while (!p->failed && strchr("\n", *c->at) == NULL && !at_brace(c, '{') && !at_brace(c, '}'));
    d->n_args = words->len - 1;
    d->words = words_array(p->arena, words);
    return d;
}

static struct directive **import(struct parser *p, const struct cursor *c, const char *pattern,
                                 struct directive **tail)
{
    struct arena *a = p->arena;
    const struct cursor *snippet =
        dict_get(&p->snippets, slice_str(str_printf(a, "(%s)", pattern)));
    if (snippet != NULL) {
        struct cursor use = {snippet->file, snippet->at, snippet->line, c->depth};
        tail = parse_lines(p, &use, true, tail);
        if (!dns_custom_spend(p->host, (size_t)(use.at - snippet->at))) {
            fail(p, c, DNS_CUSTOM_TOO_LARGE);
        }
        return tail;
    }
    const char *slash = strrchr(c->file, '/');
    if (pattern[0] != '/' && slash != NULL) {
        pattern = str_printf(a, "%.*s/%s", (int)(slash - c->file), c->file, pattern);
    }
    const struct val *paths = dns_find(p->host, a, pattern);
    if (!dns_custom_spend(p->host, 0)) {
        fail(p, c, DNS_CUSTOM_TOO_LARGE);
    } else if (paths->len == 0 && strpbrk(pattern, "*?[") == NULL) {
        fail(p, c, str_printf(a, "file to import not found: %s", pattern));
    }
    VAL_EACH (path, paths) {
        struct err_ctx ec = {{0}};
        const char *text = dns_read(p->host, a, path->string, false, &ec);
        if (text == NULL) {
            fail(p, c, ec.text);
            break;
        }
        tail = parse_lines(p, &(struct cursor){path->string, text, 1, c->depth}, false, tail);
    }
    return tail;
}

static struct directive **parse_line(struct parser *p, struct cursor *c, struct directive **tail)
{
    struct directive *d = take_directive(p, c);
    if (str_eq(d->words[0], "import") && d->n_args == 1) {
        return import(p, c, d->words[1], tail);
    }
    skip_blanks(c, true);
    d->has_block = at_brace(c, '{');
    if (d->has_block) {
        c->at++;
        const struct cursor start = *c;
        parse_lines(p, c, true, &d->block);
        if (d->words[0][0] == '(') {
            dict_put(&p->snippets, slice_str(d->words[0]),
                     arena_dup(p->arena, &start, sizeof(start)));
            return tail;
        }
    }
    *tail = d;
    return &d->next;
}

/* Appends at `tail`, and returns the new tail. */
static struct directive **parse_lines(struct parser *p, struct cursor *c, bool in_braces,
                                      struct directive **tail)
{
    if (++c->depth > COREFILE_DEPTH_MAX) {
        fail(p, c, "blocks or imports are nested too deeply");
    }
    for (skip_blanks(c, true); !p->failed && *c->at != '\0' && !at_brace(c, '}');
         skip_blanks(c, true)) {
        if (at_brace(c, '{')) {
            fail(p, c, "unexpected '{'");
        }
        tail = parse_line(p, c, tail);
    }
    if (in_braces != at_brace(c, '}')) {
        fail(p, c, in_braces ? "missing '}'" : "unexpected '}'");
    }
    c->at += at_brace(c, '}');
    c->depth--;
    return tail;
}

const struct directive *corefile_parse(struct arena *a, struct dns_host *host, const char *path,
                                       const char *text, struct err_ctx *ec)
{
    struct parser p = {.arena = a, .host = host, .snippets.arena = a, .ec = ec};
    struct cursor c = {.file = path, .at = text, .line = 1};
    struct directive *root = xarena_calloc(a, 1, sizeof(*root));
    parse_lines(&p, &c, false, &root->block);
    if (root->block == NULL) {
        fail(&p, &c, "no server block");
    } else if (!root->block->has_block) { /* an only server block needs no braces */
        root->block->block = root->block->next;
        root->block->next = NULL;
    }
    return p.failed ? NULL : root;
}

uint64_t corefile_hash(const struct directive *root)
{
    uint64_t state[2] = {0};
    DIRECTIVE_EACH (d, root) {
        for (size_t i = 0; i <= d->n_args + 1; i++) {
            state[1] = i <= d->n_args ? hash64(d->words[i], strlen(d->words[i])) : corefile_hash(d);
            state[0] = hash64(state, sizeof(state));
        }
    }
    return state[0];
}
