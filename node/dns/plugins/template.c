/* template.c - the plugin `template`: made-up replies.
 *
 * Of Go's templates, these actions are known: {{ .Name }}, {{ .Zone }}, {{ .Type }}, {{ .Class }},
 * {{ .Remote }}, {{ .Group.NAME }} and {{ index .Match NUMBER }}.
 */
#include "node/dns/plugin.h"
#include "node/dns/zone_text.h"

#define PATTERNS_MAX 64u

static const char *const section_names[] = {"answer", "authority", "additional", NULL};
static const char *const field_names[] = {".Name", ".Zone", ".Type", ".Class", ".Remote", NULL};

struct made_up {
    const struct directive *directive; /* its block has the records */
    const char **zones, **fallthrough;
    uint16_t class, type, code;
    const struct kube_regex *patterns[PATTERNS_MAX];
    size_t n_patterns;
};

/* The key of an action's value, or NULL for an unknown action. */
static const char *key_of(const char *action)
{
    static const char *const prefixes[] = {".Group.", "index .Match "};
    for (size_t i = 0; i < ARRAY_LEN(prefixes); i++) {
        if (str_starts(action, prefixes[i]) &&
            strpbrk(action + strlen(prefixes[i]), " |") == NULL) {
            return action + strlen(prefixes[i]);
        }
    }
    return str_in(action, field_names) ? action : NULL;
}

/* NULL when the text has an unknown action. */
static const char *expand(struct arena *a, const char *text, const struct val *values)
{
    struct bytes out = {0};
    for (const char *open = NULL; (open = strstr(text, "{{")) != NULL;) {
        const char *close = strstr(open, "}}");
        const char *key =
            close == NULL
                ? NULL
                : key_of(
                      str_trim(a, str_of_slice(a, slice_of(open + 2, (size_t)(close - open - 2)))));
        if (key == NULL) {
            bytes_deinit(&out);
            return NULL;
        }
        bytes_printf(&out, "%.*s%s", (int)(open - text), text, val_str(val_get(values, key), ""));
        text = close + 2;
    }
    bytes_add_str(&out, text);
    return str_take_bytes(a, &out);
}

static struct dns_message *make_reply(const struct made_up *t, const struct dns_query *q,
                                      const struct val *values)
{
    struct dns_message *reply = dns_reply(q, t->code, DNS_AA);
    for (size_t section = 0; section < DNS_SECTIONS; section++) {
        DIRECTIVE_EACH (d, t->directive) {
            for (size_t i = 1; i <= d->n_args && str_eq(d->words[0], section_names[section]); i++) {
                const char *error = dns_zone_parse(q->arena, expand(q->arena, d->words[i], values),
                                                   ".", &reply->sections[section]);
                if (error != NULL) {
                    return dns_failure(q, error);
                }
            }
        }
    }
    const struct dns_records *answers = &reply->sections[DNS_ANSWER];
    if (answers->n > 0 && answers->items[answers->n - 1].type == DNS_CNAME &&
        (q->request.type == DNS_A || q->request.type == DNS_AAAA)) {
        dns_lookup(q, dns_target(q->arena, &answers->items[answers->n - 1]), reply);
    }
    return reply;
}

static bool fits(uint16_t wanted, uint16_t asked)
{
    return wanted == DNS_ANY || asked == DNS_ANY || wanted == asked;
}

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    const struct made_up *t = link->state;
    struct arena *a = q->arena;
    const char *zone = dns_name_match(q->name, t->zones);
    if (zone == NULL || !fits(t->class, q->request.class) || !fits(t->type, q->request.type)) {
        return dns_next(link, q);
    }
    struct val *values = NULL;
    for (size_t i = 0; i < t->n_patterns && values == NULL; i++) {
        values = kube_regex_groups(a, t->patterns[i], q->name, DNS_PATTERN_STEPS_MAX);
    }
    if (values == NULL && dns_name_match(q->name, t->fallthrough) != NULL) {
        return dns_next(link, q);
    }
    if (values == NULL || t->code == DNS_SERVFAIL) {
        return dns_reply(q, DNS_SERVFAIL, 0);
    }
    const char *fields[] = {
        q->name, zone, dns_word_of(DNS_TYPE_WORDS, t->type != DNS_ANY ? t->type : q->request.type),
        dns_word_of(DNS_CLASS_WORDS, t->class != DNS_ANY ? t->class : q->request.class),
        ip_text(a, &q->call->client.ip)};
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        val_add_nonempty(a, values, field_names[i], fields[i]);
    }
    return make_reply(t, q, values);
}

static void read_option(struct dns_setup *s, const struct directive *d, struct made_up *t)
{
    if (directive_is(d, "match", 1, PATTERNS_MAX - t->n_patterns)) {
        for (size_t i = 1; i <= d->n_args; i++) {
            t->patterns[t->n_patterns++] = dns_setup_pattern(s, d, d->words[i]);
        }
    } else if (str_in(d->words[0], section_names)) {
        for (size_t i = 1; i <= d->n_args; i++) {
            if (expand(s->arena, d->words[i], NULL) == NULL) {
                dns_setup_fail(s, d, "an action of \"%s\" is not supported", d->words[i]);
            }
        }
    } else if (directive_is(d, "rcode", 1, 1)) {
        t->code = dns_setup_word(s, d, 1, DNS_CODE_WORDS);
    } else if (directive_is(d, "fallthrough", 0, SIZE_MAX)) {
        t->fallthrough = dns_setup_zones_or_all(s, d, 1);
    } else if (!directive_is(d, "upstream", 0, SIZE_MAX)) { /* CoreDNS ignores it too */
        dns_setup_refuse(s, d);
    }
}

static void *setup(struct dns_setup *s, const struct directive *d)
{
    if (d->n_args < 2) {
        dns_setup_refuse(s, d);
        return NULL;
    }
    struct made_up t = {.directive = d,
                        .class = dns_setup_word(s, d, 1, DNS_CLASS_WORDS),
                        .type = dns_setup_word(s, d, 2, DNS_TYPE_WORDS),
                        .zones = dns_setup_zones(s, d, d->words + 3)};
    DIRECTIVE_EACH (option, d) {
        read_option(s, option, &t);
    }
    if (t.n_patterns == 0) {
        t.patterns[t.n_patterns++] = dns_setup_pattern(s, d, ".*");
    }
    return arena_dup(s->arena, &t, sizeof(t));
}

const struct dns_plugin dns_template_plugin = {.name = "template", .setup = setup, .serve = serve};
