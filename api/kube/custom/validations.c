/* validations.c - compiling the rules of one node. */
#include "api/kube/custom/validations.h"

/* Read `.name` or `['name']`. Returns what follows, or NULL for anything else. */
static const char *read_step(const char *p, struct bytes *name)
{
    static const char escapes[] = "abfnrtv'\\";
    if (*p == '.') {
        bytes_add(name, p + 1, strcspn(p + 1, ".[]"));
        return name->len > 0 ? p + 1 + name->len : NULL;
    }
    if (!str_starts(p, "['")) {
        return NULL;
    }
    for (p += 2; *p != '\'' && *p != '\0'; p++) {
        const char *escape = *p == '\\' ? strchrnul(escapes, *++p) : NULL;
        if (escape != NULL && *escape == '\0') {
            return NULL;
        }
        bytes_add(name, escape != NULL ? &"\a\b\f\n\r\t\v'\\"[escape - escapes] : p, 1);
    }
    return str_starts(p, "']") ? p + 2 : NULL;
}

static const char *resolve_field(struct arena *a, const struct kube_constraints *s,
                                 const char *path)
{
    struct bytes shown = {0};
    while (s != NULL && path != NULL && *path != '\0') {
        struct bytes step = {0};
        path = read_step(path, &step);
        const char *name = str_take_bytes(a, &step);
        bytes_printf(&shown, s->additional != NULL ? "[%s]" : shown.len > 0 ? ".%s" : "%s", name);
        s = s->additional != NULL ? s->additional : custom_property(s, slice_str(name));
    }
    const char *field = str_take_bytes(a, &shown);
    return s != NULL && path != NULL ? field : NULL;
}

const struct cel_program *custom_compile_rule(struct arena *a, const struct cel_type *self,
                                              const struct val *rule, bool is_message,
                                              bool is_strict)
{
    bool optional = val_bool(rule, "optionalOldSelf");
    struct cel_environment environment = {
        .is_strict = is_strict,
        .variables = {
            [CUSTOM_SELF] = {"self", self},
            [CUSTOM_OLD_SELF] = {"oldSelf", optional ? cel_type_new(a, CEL_OPTIONAL, self) : self},
        }};
    struct cel_program *program =
        cel_compile(a, &environment, val_slice(rule, is_message ? "messageExpression" : "rule"));
    if (program->error != NULL) {
        const char *last_word = strrchr(program->stage, ' ');
        program->error = str_printf(
            a, "%s%s failed: %s", is_message ? "messageExpression " : "",
            is_message && last_word != NULL ? last_word + 1 : program->stage, program->error);
    } else if (program->type->kind != (is_message ? CEL_STRING : CEL_BOOL)) {
        program->error = is_message ? "messageExpression must evaluate to a string"
                                    : "cel expression must evaluate to a bool";
    }
    return program;
}

const struct custom_validations *custom_compile_validations(struct dict *types,
                                                            const struct kube_constraints *s)
{
    struct arena *a = types->arena;
    size_t n = val_count(s->source, X_VALIDATIONS);
    if (n == 0) {
        return NULL;
    }
    struct custom_validations *all = xarena_calloc(a, 1, sizeof *all + n * sizeof all->rules[0]);
    all->self = cel_type_of_schema(types, s->source, s->is_resource);
    const struct cel_type *self = all->self != NULL ? all->self : CEL_TYPE_OF(DYN);
    VAL_EACH (rule, val_at(s->source, X_VALIDATIONS)) {
        all->rules[all->n++] = (struct custom_rule){
            .source = rule,
            .test = custom_compile_rule(a, self, rule, false, false),
            .message = val_has(rule, "messageExpression")
                           ? custom_compile_rule(a, self, rule, true, false)
                           : NULL,
            .field = resolve_field(a, s, val_str(rule, "fieldPath")),
        };
    }
    return all;
}
