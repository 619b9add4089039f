/* parse.c - recursive descent from tokens to a tree.
 *
 * Only the first syntax error is reported. After it every token is TOKEN_END, so all loops end.
 */
#include "api/kube/cel/tree.h"

#define OPERAND_TOKENS                                                                             \
    "{'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, "       \
    "STRING, BYTES, IDENTIFIER}"

static const struct binary_operator {
    const char *token, *function;
    int precedence;
    enum cel_node_kind kind;
} binary_operators[] = {
    {"||", "_||_", 1, NODE_OR},   {"&&", "_&&_", 2, NODE_AND},  {"==", "_==_", 3, NODE_CALL},
    {"!=", "_!=_", 3, NODE_CALL}, {"<", "_<_", 3, NODE_CALL},   {"<=", "_<=_", 3, NODE_CALL},
    {">", "_>_", 3, NODE_CALL},   {">=", "_>=_", 3, NODE_CALL}, {"in", "@in", 3, NODE_CALL},
    {"+", "_+_", 4, NODE_CALL},   {"-", "_-_", 4, NODE_CALL},   {"*", "_*_", 5, NODE_CALL},
    {"/", "_/_", 5, NODE_CALL},   {"%", "_%_", 5, NODE_CALL},
};

static const char *const reserved_words[] = {
    "as",  "break", "const",   "continue",  "else",   "for", "function", "if",    "import",
    "let", "loop",  "package", "namespace", "return", "var", "void",     "while", NULL};

static struct cel_node *parse_expression(struct cel_compiler *c);

bool cel_is_reserved(const char *word)
{
    return str_in(word, reserved_words) || str_in(word, STRINGS("true", "false", "null", "in"));
}

static const char *token_text(struct cel_compiler *c)
{
    return c->token.kind == TOKEN_END ? "<EOF>" : str_of_slice(c->arena, c->token.text);
}

static void mismatch(struct cel_compiler *c, const char *expected)
{
    if (c->n_issues == 0) {
        cel_report(c, c->token.offset, "Syntax error: mismatched input '%s' expecting %s",
                   token_text(c), expected);
    }
    cel_scan(c);
}

static void limit_nesting(struct cel_compiler *c, unsigned depth)
{
    if (depth > CEL_NESTING_MAX && c->n_issues == 0) {
        cel_report(c, c->token.offset, "expression recursion limit exceeded: %u", CEL_NESTING_MAX);
        cel_scan(c);
    }
}

static bool take(struct cel_compiler *c, int kind)
{
    bool found = c->token.kind == kind;
    if (found) {
        cel_scan(c);
    }
    return found;
}

static void expect(struct cel_compiler *c, char kind)
{
    if (c->token.kind == TOKEN_END && c->n_issues == 0 && kind != ':') {
        cel_report(c, c->token.offset, "Syntax error: missing '%c' at '<EOF>'", kind);
    } else if (!take(c, kind)) {
        mismatch(c, str_printf(c->scratch, "'%c'", kind));
    }
}

static const char *expect_name(struct cel_compiler *c)
{
    const char *name = token_text(c);
    if (!take(c, TOKEN_NAME)) {
        mismatch(c, "IDENTIFIER");
    }
    return name;
}

static const char *expect_field(struct cel_compiler *c)
{
    struct slice text = c->token.text;
    return take(c, TOKEN_QUOTED_NAME)
               ? str_of_slice(c->arena, slice_of(text.data + 1, text.len - 2))
               : expect_name(c);
}

static void add_child(struct cel_compiler *c, struct cel_node *parent, struct cel_node *child)
{
    uint32_t n = parent->n++;
    if (n != 1 && (n & (n - 1)) == 0) { /* the capacities are 2, 4, 8 and so on */
        struct cel_node **args = xarena_alloc(c->arena, (n > 0 ? 2 * n : 2) * sizeof *args);
        for (uint32_t i = 0; i < n; i++) {
            args[i] = parent->args[i];
        }
        parent->args = args;
    }
    parent->args[n] = child;
    if (child->height >= parent->height) {
        parent->height = child->height + 1;
        limit_nesting(c, parent->height);
    }
}

/* A node at the next token. `first` may be NULL. */
static struct cel_node *new_node(struct cel_compiler *c, enum cel_node_kind kind, const char *name,
                                 struct cel_node *first)
{
    struct cel_node *node = xarena_calloc(c->arena, 1, sizeof *node);
    node->kind = kind;
    node->name = name;
    node->offset = c->token.offset;
    node->constant = kind == NODE_LITERAL;
    if (first != NULL) {
        add_child(c, node, first);
    }
    return node;
}

const char *cel_dotted_name(struct cel_compiler *c, const struct cel_node *node)
{
    size_t len = 0;
    const struct cel_node *part = node;
    for (; part->kind == NODE_SELECT && !part->optional; part = part->args[0]) {
        len += 1 + strlen(part->name);
    }
    if (part->kind != NODE_NAME) {
        return NULL;
    }
    len += strlen(part->name);
    char *name = xarena_calloc(c->scratch, len + 1, 1);
    for (part = node;; part = part->args[0]) {
        struct slice text = slice_str(part->name);
        len -= text.len;
        memcpy(name + len, text.data, text.len);
        if (part->kind == NODE_NAME) {
            return name;
        }
        name[--len] = '.';
    }
}

static struct cel_node *parse_call(struct cel_compiler *c, const char *name,
                                   struct cel_node *receiver)
{
    struct cel_node *call = new_node(c, NODE_CALL, name, receiver);
    call->has_receiver = receiver != NULL;
    cel_scan(c);
    if (!take(c, ')')) {
        do {
            add_child(c, call, parse_expression(c));
        } while (take(c, ','));
        expect(c, ')');
    }
    return c->n_issues == 0 ? cel_expand(c, call) : call;
}

static struct cel_node *parse_field_name(struct cel_compiler *c)
{
    const char *name = expect_field(c);
    struct cel_node *key = new_node(c, NODE_LITERAL, name, NULL);
    key->value = cel_str(name);
    return key;
}

static struct cel_node *parse_collection(struct cel_compiler *c, enum cel_node_kind kind,
                                         const char *name)
{
    struct cel_node *node = new_node(c, kind, name, NULL);
    char closing = kind == NODE_LIST ? ']' : '}';
    cel_scan(c);
    bool more = !take(c, ',');
    while (more && c->token.kind != closing) {
        bool optional = take(c, '?');
        if (kind != NODE_LIST) {
            add_child(c, node, kind == NODE_MAP ? parse_expression(c) : parse_field_name(c));
            expect(c, ':');
        }
        struct cel_node *item = parse_expression(c);
        item->optional_entry = optional;
        add_child(c, node, item);
        more = take(c, ',');
    }
    expect(c, closing);
    return node;
}

static struct cel_node *parse_name(struct cel_compiler *c)
{
    take(c, '.'); /* there is only the root namespace */
    uint32_t offset = c->token.offset;
    const char *name = expect_name(c);
    if (str_in(name, reserved_words)) {
        cel_report(c, offset, "reserved identifier: %s", name);
    }
    if (c->token.kind == '(') {
        return parse_call(c, name, NULL);
    }
    struct cel_node *node = new_node(c, NODE_NAME, name, NULL);
    node->offset = offset;
    return node;
}

static struct cel_node *parse_primary(struct cel_compiler *c, bool negative)
{
    int kind = c->token.kind;
    if (kind == TOKEN_NAME || kind == '.') {
        return parse_name(c);
    }
    if (kind == '[' || kind == '{') {
        return parse_collection(c, kind == '[' ? NODE_LIST : NODE_MAP, NULL);
    }
    if (take(c, '(')) {
        struct cel_node *inner = parse_expression(c);
        expect(c, ')');
        return inner;
    }
    struct cel_node *literal = new_node(c, NODE_LITERAL, NULL, NULL);
    literal->value = kind == TOKEN_NUMBER ? cel_scan_number(c, negative) : c->token.value;
    if (!take(c, TOKEN_NUMBER) && !take(c, TOKEN_LITERAL)) {
        mismatch(c, OPERAND_TOKENS);
    }
    return literal;
}

static struct cel_node *parse_selection(struct cel_compiler *c, struct cel_node *operand)
{
    uint32_t offset = c->token.offset;
    cel_scan(c);
    bool optional = take(c, '?');
    bool may_call = !optional && c->token.kind == TOKEN_NAME;
    const char *name = expect_field(c);
    if (c->token.kind == '(' && may_call) {
        return parse_call(c, name, operand);
    }
    struct cel_node *node = new_node(c, NODE_SELECT, name, operand);
    node->offset = offset;
    node->optional = optional;
    return node;
}

static struct cel_node *parse_member(struct cel_compiler *c, bool negative)
{
    struct cel_node *node = parse_primary(c, negative);
    for (;;) {
        const char *type_name = c->token.kind == '{' ? cel_dotted_name(c, node) : NULL;
        if (type_name != NULL) {
            node = parse_collection(c, NODE_OBJECT, str_copy(c->arena, type_name));
        } else if (c->token.kind == '.') {
            node = parse_selection(c, node);
        } else if (c->token.kind == '[') {
            node = new_node(c, NODE_CALL, NULL, node);
            cel_scan(c);
            node->name = take(c, '?') ? "_[?_]" : "_[_]";
            add_child(c, node, parse_expression(c));
            expect(c, ']');
        } else {
            return node;
        }
    }
}

static struct cel_node *parse_unary(struct cel_compiler *c)
{
    struct cel_token sign = c->token;
    bool odd = false;
    while ((sign.kind == '!' || sign.kind == '-') && take(c, sign.kind)) {
        odd = !odd;
    }
    bool in_literal =
        sign.kind == '-' && c->token.kind == TOKEN_NUMBER && c->token.value.kind != CEL_UINT;
    struct cel_node *node = parse_member(c, odd && in_literal);
    if (odd && !in_literal) {
        node = new_node(c, NODE_CALL, sign.kind == '!' ? "!_" : "-_", node);
        node->offset = sign.offset;
    }
    return node;
}

static const struct binary_operator *next_operator(const struct cel_compiler *c)
{
    for (size_t i = 0; i < ARRAY_LEN(binary_operators); i++) {
        if (slice_eq(c->token.text, slice_str(binary_operators[i].token))) {
            return &binary_operators[i];
        }
    }
    return NULL;
}

/* Parse the operators that bind tighter than `above`. */
static struct cel_node *parse_binary(struct cel_compiler *c, int above)
{
    struct cel_node *node = parse_unary(c);
    for (const struct binary_operator *op = next_operator(c); op != NULL && op->precedence > above;
         op = next_operator(c)) {
        if (op->kind == NODE_CALL || op->kind != node->kind) {
            node = new_node(c, op->kind, op->function, node);
        }
        cel_scan(c);
        add_child(c, node, parse_binary(c, op->precedence));
    }
    return node;
}

static struct cel_node *parse_expression(struct cel_compiler *c)
{
    limit_nesting(c, ++c->depth);
    struct cel_node *node = parse_binary(c, 0);
    if (c->token.kind == '?') {
        node = new_node(c, NODE_CHOICE, "_?_:_", node);
        cel_scan(c);
        add_child(c, node, parse_binary(c, 0));
        expect(c, ':');
        add_child(c, node, parse_expression(c));
    }
    c->depth--;
    return node;
}

struct cel_node *cel_parse(struct cel_compiler *c)
{
    cel_scan(c);
    struct cel_node *root = parse_expression(c);
    if (c->token.kind != TOKEN_END) {
        mismatch(c, "<EOF>");
    }
    return root;
}
