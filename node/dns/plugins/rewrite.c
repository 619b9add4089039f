/* rewrite.c - the plugin `rewrite`: ask for another name or type, and rename the answer back.
 *
 *     rewrite [stop|continue] name [exact|prefix|suffix|substring|regex] FROM TO
 *                                  [answer auto] [answer name|value REGEX TO]...
 *     rewrite [stop|continue] type|class FROM TO
 *
 * These change only the reply. MATCH is one of the five words above, and `exact` by default.
 *
 *     rewrite [stop|continue] ttl [MATCH] NAME SECONDS|[MIN]-[MAX]
 *     rewrite [stop|continue] rcode [MATCH] NAME FROM TO
 *     rewrite [stop|continue] cname [MATCH] FROM TO
 */
#include <strings.h>

#include "node/dns/plugin.h"

#define ANSWER_RULES_MAX 8u
#define CODE_MAX 15u /* what fits the header */

enum match { EXACT, PREFIX, SUFFIX, SUBSTRING, REGEX, TYPE, CLASS };
static const char *const match_names[] = {"exact", "prefix", "suffix", "substring", "regex"};

struct rule {
    enum match match;
    const char *from, *to;
    const struct kube_regex *pattern;
    bool for_values; /* of an answer rule: it changes targets instead of owners */
};

struct rewrite {
    enum { QUESTION, TTLS, CODE, ALIAS } subject;
    struct rule question; /* for ALIAS, it applies to the targets of CNAMEs */
    struct rule answers[ANSWER_RULES_MAX];
    size_t n_answers;
    uint16_t from, to; /* of TYPE, CLASS and CODE */
    uint32_t ttl_min, ttl_max;
    bool continues, renames_back;
};

static const char *replace_groups(struct arena *a, const char *to, const struct val *groups)
{
    struct bytes out = {0};
    while (*to != '\0') {
        size_t n_digits = *to == '{' ? strspn(to + 1, "0123456789") : 0;
        if (n_digits > 0 && to[1 + n_digits] == '}') {
            bytes_add_str(&out, val_str(val_get_slice(groups, slice_of(to + 1, n_digits)), ""));
            to += n_digits + 2;
        } else {
            bytes_add(&out, to++, 1);
        }
    }
    return str_take_bytes(a, &out);
}

static const char *replace_all(struct arena *a, const struct rule *r, const char *name)
{
    struct bytes out = {0};
    for (const char *at = NULL; (at = strstr(name, r->from)) != NULL; name = at + strlen(r->from)) {
        bytes_printf(&out, "%.*s%s", (int)(at - name), name, r->to);
    }
    bytes_add_str(&out, name);
    return str_take_bytes(a, &out);
}

/* The new text, which may be no valid name; NULL when the rule does not match. */
static const char *apply(struct arena *a, const struct rule *r, const char *name)
{
    const struct val *groups = NULL;
    switch (r->match) {
    case EXACT:
        return str_eq(name, r->from) ? r->to : NULL;
    case PREFIX:
        return str_starts(name, r->from) ? str_printf(a, "%s%s", r->to, name + strlen(r->from))
                                         : NULL;
    case SUFFIX:
        return str_ends(name, r->from)
                   ? str_printf(a, "%.*s%s", (int)(strlen(name) - strlen(r->from)), name, r->to)
                   : NULL;
    case SUBSTRING:
        return strstr(name, r->from) != NULL ? replace_all(a, r, name) : NULL;
    case REGEX:
        groups = kube_regex_groups(a, r->pattern, name, DNS_PATTERN_STEPS_MAX);
        return groups != NULL ? replace_groups(a, r->to, groups) : NULL;
    case TYPE:
    case CLASS:
        break;
    }
    return NULL;
}

/* `asked` is the name that took the place of the query's. */
static const char *rename_back(const struct rewrite *w, const struct dns_query *q,
                               const char *asked, const char *name, bool is_value)
{
    struct arena *a = q->arena;
    if (w->renames_back) {
        bool by_suffix = w->question.match == SUFFIX;
        struct rule back = {SUFFIX, by_suffix ? w->question.to : asked,
                            by_suffix ? w->question.from : q->name, NULL, false};
        const char *lower = str_lower(a, name);
        const char *old =
            by_suffix || dns_name_within(lower, asked) ? apply(a, &back, lower) : NULL;
        name = old != NULL ? old : name;
    }
    for (size_t i = 0; i < w->n_answers; i++) {
        const char *changed =
            w->answers[i].for_values == is_value ? apply(a, &w->answers[i], name) : NULL;
        name = changed != NULL ? changed : name;
    }
    return name;
}

static void rename_records(const struct rewrite *w, const struct dns_query *q, const char *asked,
                           struct dns_records *records)
{
    const struct dns_records old = *records;
    *records = (struct dns_records){0};
    DNS_EACH (record, &old) {
        struct dns_layout layout = dns_layout_of(record->type);
        record->name = rename_back(w, q, asked, record->name, false);
        if (layout.n_names == 1) {
            const char *target = rename_back(w, q, asked, dns_target(q->arena, record), true);
            record->data.len = layout.offset;
            dns_add_pointer(q->arena, records, *record, target);
        } else {
            dns_add(q->arena, records, *record);
        }
    }
}

static struct dns_message *ask_next(const struct dns_link *link, const struct dns_query *q)
{
    const struct rewrite *w = link->state;
    while (!w->continues && link->next != NULL && link->next->plugin == link->plugin) {
        link = link->next;
    }
    return dns_next(link, q);
}

/* The first CNAME that matches gets the new target, and what follows it is looked up again. */
static void redirect(const struct rewrite *w, const struct dns_query *q, struct dns_message *reply)
{
    struct arena *a = q->arena;
    struct dns_records *answers = &reply->sections[DNS_ANSWER];
    for (size_t i = 0; i < answers->n; i++) {
        struct dns_record alias = answers->items[i];
        const char *text =
            alias.type == DNS_CNAME ? apply(a, &w->question, dns_target(a, &alias)) : NULL;
        const char *target = text != NULL ? dns_name_parse(a, text) : NULL;
        if (target != NULL) {
            answers->n = i;
            alias.data.len = 0;
            dns_add_pointer(a, answers, alias, target);
            if (q->request.type != DNS_CNAME) {
                const struct dns_message *found = dns_lookup(q, target, reply);
                reply->code = found->code;
                reply->sections[DNS_AUTHORITY] = found->sections[DNS_AUTHORITY];
            }
            return;
        }
    }
}

static struct dns_message *change_reply(const struct dns_link *link, const struct dns_query *q)
{
    const struct rewrite *w = link->state;
    if (w->subject != ALIAS && apply(q->arena, &w->question, q->name) == NULL) {
        return dns_next(link, q);
    }
    struct dns_message *reply = ask_next(link, q);
    if (w->subject == ALIAS) {
        redirect(w, q, reply);
    } else if (w->subject == CODE && reply->code == w->from) {
        reply->code = w->to;
    }
    for (size_t section = 0; w->subject == TTLS && section < DNS_SECTIONS; section++) {
        DNS_EACH (record, &reply->sections[section]) {
            record->ttl = record->ttl < w->ttl_min ? w->ttl_min : record->ttl;
            record->ttl = record->ttl > w->ttl_max ? w->ttl_max : record->ttl;
        }
    }
    return reply;
}

static struct dns_message *serve_matched(const struct dns_link *link, const struct dns_query *q,
                                         const char *text)
{
    const struct rewrite *w = link->state;
    struct dns_query other = dns_query_for(q, dns_name_parse(q->arena, text));
    if (other.name == NULL) {
        return dns_failure(q, "the rewritten name is not valid");
    }
    other.request.type = w->question.match == TYPE ? w->to : q->request.type;
    other.request.class = w->question.match == CLASS ? w->to : q->request.class;
    struct dns_message *reply = ask_next(link, &other);
    for (size_t section = 0; section < DNS_SECTIONS; section++) {
        rename_records(w, q, other.name, &reply->sections[section]);
    }
    return reply;
}

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    const struct rewrite *w = link->state;
    if (w->subject != QUESTION) {
        return change_reply(link, q);
    }
    bool by_number = (w->question.match == TYPE && q->request.type == w->from) ||
                     (w->question.match == CLASS && q->request.class == w->from);
    const char *text = by_number ? q->name : apply(q->arena, &w->question, q->name);
    return text != NULL ? serve_matched(link, q, text) : dns_next(link, q);
}

static const char *with_dot(struct arena *a, const char *text)
{
    return str_lower(a, str_ends(text, ".") ? text : str_printf(a, "%s.", text));
}

/* From the words `i` and `i + 1`. */
static struct rule read_rule(struct dns_setup *s, const struct directive *d, size_t i,
                             enum match match)
{
    struct rule r = {.match = match, .from = d->words[i], .to = d->words[i + 1]};
    if (r.from[0] == '\0') {
        dns_setup_refuse(s, d);
    } else if (match == REGEX) {
        r.pattern = dns_setup_pattern(s, d, r.from);
    } else if (match == EXACT || match == SUFFIX) {
        r.from = with_dot(s->arena, r.from);
        r.to = with_dot(s->arena, r.to);
    }
    return r;
}

/* Takes word *i if it names a kind of match and `n_after` words follow it. */
static enum match read_match(const struct directive *d, size_t *i, size_t n_after)
{
    for (size_t m = 0; m < ARRAY_LEN(match_names) && *i + n_after <= d->n_args; m++) {
        if (strcasecmp(d->words[*i], match_names[m]) == 0) {
            ++*i;
            return (enum match)m;
        }
    }
    return EXACT;
}

static bool parse_ttl(const char *text, uint32_t *out)
{
    int64_t number = 0;
    bool valid = str_to_int(text, &number) && number >= 0 && number <= UINT32_MAX;
    *out = (uint32_t)number;
    return valid;
}

static void read_ttls(struct dns_setup *s, const struct directive *d, struct rewrite *w)
{
    const char *word = d->words[d->n_args];
    const char *dash = strchr(word, '-');
    const char *min =
        dash != NULL ? str_of_slice(s->arena, slice_of(word, (size_t)(dash - word))) : word;
    const char *max = dash != NULL ? dash + 1 : word;
    w->ttl_max = UINT32_MAX;
    if ((min[0] == '\0' && max[0] == '\0') || (min[0] != '\0' && !parse_ttl(min, &w->ttl_min)) ||
        (max[0] != '\0' && !parse_ttl(max, &w->ttl_max)) || w->ttl_min > w->ttl_max) {
        dns_setup_fail(s, d, "\"%s\" is neither a TTL nor a range of TTLs", word);
    }
}

static uint16_t read_code(struct dns_setup *s, const struct directive *d, size_t i)
{
    return d->words[i][0] >= '0' && d->words[i][0] <= '9'
               ? (uint16_t)dns_setup_number(s, d, i, CODE_MAX, 0)
               : dns_setup_word(s, d, i, DNS_CODE_WORDS);
}

/* Word `i` is ttl, rcode or cname. */
static void read_reply_rule(struct dns_setup *s, const struct directive *d, size_t i,
                            struct rewrite *w)
{
    const char *subject = d->words[i++];
    w->subject = str_eq(subject, "ttl") ? TTLS : str_eq(subject, "rcode") ? CODE : ALIAS;
    size_t n_words = w->subject == CODE ? 3 : 2;
    enum match match = read_match(d, &i, n_words);
    if (i + n_words != d->n_args + 1) {
        dns_setup_refuse(s, d);
        return;
    }
    w->question = read_rule(s, d, i, match);
    if (w->subject == TTLS) {
        read_ttls(s, d, w);
    } else if (w->subject == CODE) {
        w->from = read_code(s, d, i + 1);
        w->to = read_code(s, d, i + 2);
    }
}

static void read_names(struct dns_setup *s, const struct directive *d, size_t i, struct rewrite *w)
{
    enum match match = read_match(d, &i, 2);
    w->question = read_rule(s, d, i, match);
    w->renames_back = match == EXACT;
    for (i += 2; i <= d->n_args; i++) {
        const char *word = d->words[i];
        if (str_eq(word, "auto")) {
            w->renames_back = true;
        } else if (str_in(word, STRINGS("name", "value")) && i + 2 <= d->n_args &&
                   w->n_answers < ANSWER_RULES_MAX) {
            w->answers[w->n_answers] = read_rule(s, d, i + 1, REGEX);
            w->answers[w->n_answers++].for_values = str_eq(word, "value");
            i += 2;
        } else if (!str_eq(word, "answer")) {
            dns_setup_refuse(s, d);
        }
    }
}

/* The words of the block continue those of the line. */
static struct directive flatten(struct arena *a, const struct directive *d)
{
    struct directive flat = *d;
    DIRECTIVE_EACH (line, d) {
        flat.n_args += line->n_args + 1;
    }
    flat.words = xarena_calloc(a, flat.n_args + 2, sizeof(*flat.words));
    void *end = mempcpy(flat.words, d->words, (d->n_args + 1) * sizeof(*flat.words));
    DIRECTIVE_EACH (line, d) {
        end = mempcpy(end, line->words, (line->n_args + 1) * sizeof(*flat.words));
    }
    return flat;
}

static void *setup(struct dns_setup *s, const struct directive *directive)
{
    const struct directive d = flatten(s->arena, directive);
    struct rewrite *w = xarena_calloc(s->arena, 1, sizeof(*w));
    size_t i = 1;
    if (d.n_args > 0 && str_in(d.words[i], STRINGS("stop", "continue"))) {
        w->continues = str_eq(d.words[i++], "continue");
    }
    if (i + 2 <= d.n_args && str_eq(d.words[i], "name")) {
        read_names(s, &d, i + 1, w);
    } else if (i < d.n_args && str_in(d.words[i], STRINGS("ttl", "rcode", "cname"))) {
        read_reply_rule(s, &d, i, w);
    } else if (i + 2 == d.n_args && str_in(d.words[i], STRINGS("type", "class"))) {
        w->question.match = str_eq(d.words[i], "type") ? TYPE : CLASS;
        enum dns_words words = w->question.match == TYPE ? DNS_TYPE_WORDS : DNS_CLASS_WORDS;
        w->from = dns_setup_word(s, &d, i + 1, words);
        w->to = dns_setup_word(s, &d, i + 2, words);
    } else {
        dns_setup_refuse(s, &d);
    }
    return w;
}

const struct dns_plugin dns_rewrite_plugin = {.name = "rewrite", .setup = setup, .serve = serve};
