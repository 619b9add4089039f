/* compile.c - the passes in order, and the text of their findings. */
#include "api/kube/cel/tree.h"
#include "base/utf8.h"

#define SCRATCH_BYTES 16384u
#define SNIPPET_BYTES_MAX 16384u /* as upstream; a longer line is not shown */

void cel_report(struct cel_compiler *c, uint32_t offset, const char *fmt, ...)
{
    if (c->n_issues == CEL_ISSUES_MAX) {
        return;
    }
    size_t at = c->n_issues++;
    for (; at > 0 && c->issues[at - 1].offset > offset; at--) {
        c->issues[at] = c->issues[at - 1];
    }
    c->issues[at].offset = offset;
    STR_FORMAT_ARGUMENTS(c->issues[at].message, c->scratch, fmt);
}

void cel_report_mismatch(struct cel_compiler *c, const struct cel_node *at,
                         const struct cel_type *expected, const struct cel_type *found)
{
    cel_report(c, at->offset, "expected type '%s' but found '%s'", cel_settled_text(c, expected),
               cel_settled_text(c, found));
}

static void write_issue(struct bytes *out, struct slice source, const struct cel_issue *issue)
{
    size_t line = 1;
    size_t start = 0;
    for (size_t i = 0; i < issue->offset; i++) {
        if (source.data[i] == '\n') {
            line++;
            start = i + 1;
        }
    }
    const char *text = (const char *)source.data + start;
    size_t column = cel_size(cel_string(slice_of(text, issue->offset - start)));
    bytes_printf(out, "ERROR: <input>:%zu:%zu: %s", line, column + 1, issue->message);
    size_t len = strcspn(text, "\n");
    if (len > SNIPPET_BYTES_MAX || source.len == 0) {
        return;
    }
    bytes_add_str(out, "\n | ");
    for (size_t i = 0; i < len; i++) {
        bytes_add(out, text[i] == '\t' ? " " : &text[i], 1);
    }
    bytes_add_str(out, "\n | ");
    for (size_t i = 0; i < column; i++) {
        bytes_add_str(out, ".");
    }
    bytes_add_str(out, "^");
}

static const char *issues_text(const struct cel_compiler *c)
{
    struct bytes out = {0};
    for (size_t i = 0; i < c->n_issues; i++) {
        bytes_add_str(&out, i > 0 ? "\n" : "");
        write_issue(&out, c->source, &c->issues[i]);
    }
    return str_take_bytes(c->arena, &out);
}

static const char *refusal(struct arena *a, struct slice source)
{
    size_t size = cel_size(cel_string(source));
    if (size > CEL_CHARACTERS_MAX) {
        return str_printf(a,
                          "ERROR: <input>:-1:0: expression code point size exceeds limit: "
                          "size: %zu, limit %u",
                          size, CEL_CHARACTERS_MAX);
    }
    if (arena_used(a) > CEL_ARENA_BYTES_MAX) {
        return "ERROR: <input>:-1:0: the expressions of this object need too much memory";
    }
    return utf8_valid(source) ? NULL : "ERROR: <input>:-1:0: expression is not valid UTF-8";
}

static struct cel_program *compile(struct arena *a, const struct cel_environment *environment,
                                   struct slice source, bool is_strict)
{
    struct cel_program *program = xarena_alloc(a, sizeof *program);
    *program = (struct cel_program){
        .type = CEL_TYPE_OF(DYN), .error = refusal(a, source), .stage = "compilation"};
    if (program->error != NULL) {
        return program;
    }
    struct cel_compiler c = {.arena = a,
                             .scratch = xarena_create(SCRATCH_BYTES),
                             .environment = environment,
                             .program = program,
                             .is_strict = is_strict};
    c.source = slice_of(str_of_slice(c.scratch, source), source.len);
    struct cel_node *root = cel_parse(&c);
    if (c.n_issues == 0) {
        cel_check(&c, root);
    }
    if (c.n_issues == 0) {
        cel_finish(&c, root, false);
    }
    if (c.n_issues > 0) {
        program->error = issues_text(&c);
    } else if (c.constant_error != NULL) {
        program->error = str_copy(a, c.constant_error);
        program->stage = "program instantiation";
    } else {
        program->root = root;
        program->type = root->type;
    }
    arena_destroy(&c.scratch);
    return program;
}

struct cel_program *cel_compile(struct arena *a, const struct cel_environment *environment,
                                struct slice source)
{
    /* A few expressions compile only with upstream's inference of types. */
    struct cel_program *lenient =
        environment->is_strict ? NULL : compile(a, environment, source, false);
    return lenient != NULL && lenient->error == NULL ? lenient
                                                     : compile(a, environment, source, true);
}
