/* rewrite.c - as much of HTML's tokenizer as it takes to find the values of attributes. */
#include "api/kube/connect/rewrite.h"

#include <ctype.h>

#include "api/http/fields.h"
#include "base/assert.h"
#include "base/text.h"

static const struct {
    const char *attribute;
    const char *tags;
} links[] = {
    {"action", "form"},
    {"background", "body"},
    {"cite", "blockquote, del, ins, q"},
    {"classid", "object"},
    {"codebase", "applet, object"},
    {"data", "object"},
    {"formaction", "button, input"},
    {"href", "a, area, base, link"},
    {"icon", "command"},
    {"longdesc", "frame, iframe, img"},
    {"manifest", "html"},
    {"poster", "video"},
    {"profile", "head"},
    {"src", "audio, embed, frame, iframe, img, input, script, source, video"},
    {"usemap", "img, input, object"},
};

static const char *const raw_ends[] = {"</script", "</style", "</textarea", "</title"};

void rewrite_url(const struct rewrite_rule *rule, struct slice url, struct bytes *out)
{
    struct slice path = url;
    bool has_host =
        str_skip(&path, "http://") || str_skip(&path, "https://") || str_skip(&path, "//");
    if ((!has_host || str_skip(&path, rule->host)) && path.len > 0 && path.data[0] == '/') {
        (void)str_skip(&path, rule->prefix); /* a server may know the prefix already */
        bytes_add_str(out, rule->prefix);
        url = path;
    }
    bytes_add(out, url.data, url.len);
}

static bool is_link(const struct rewrite_html *page)
{
    for (size_t i = 0; i < ARRAY_LEN(links); i++) {
        if (strcmp(links[i].attribute, page->attribute) == 0) {
            return http_list_has(links[i].tags, page->tag);
        }
    }
    return false;
}

static void extend(char name[REWRITE_NAME_BYTES], uint8_t c)
{
    size_t len = strlen(name);
    if (len < REWRITE_NAME_BYTES - 1) {
        name[len] = (char)tolower(c);
        name[len + 1] = '\0';
    }
}

static enum rewrite_state end_tag(struct rewrite_html *page)
{
    for (size_t i = 0; i < ARRAY_LEN(raw_ends); i++) {
        if (strcmp(raw_ends[i] + strlen("</"), page->tag) == 0) {
            page->raw_end = raw_ends[i];
            return REWRITE_RAW;
        }
    }
    return REWRITE_TEXT;
}

static enum rewrite_state in_attribute(struct rewrite_html *page, uint8_t c)
{
    if (c == '>') {
        return end_tag(page);
    }
    if (c == '=') {
        return REWRITE_BEFORE_VALUE;
    }
    bool separates = isspace(c) || c == '/';
    if (!separates && page->attribute_ended) {
        page->attribute[0] = '\0';
    }
    if (!separates) {
        extend(page->attribute, c);
    }
    page->attribute_ended = separates;
    return REWRITE_ATTRIBUTE;
}

static enum rewrite_state in_tag_name(struct rewrite_html *page, uint8_t c)
{
    if (page->tag[0] == '\0' && !isalpha(c) && c != '!') {
        return c == '<' ? REWRITE_TAG_NAME : REWRITE_TEXT;
    }
    if (isspace(c) || c == '/' || c == '>') {
        page->attribute[0] = '\0';
        return in_attribute(page, c);
    }
    extend(page->tag, c);
    page->raw_end = "-->";
    return strcmp(page->tag, "!--") == 0 ? REWRITE_RAW : REWRITE_TAG_NAME;
}

static enum rewrite_state in_value(struct rewrite_html *page, uint8_t c)
{
    if (page->quote != '\0' ? c != (uint8_t)page->quote : !isspace(c) && c != '>') {
        return REWRITE_VALUE;
    }
    page->attribute[0] = '\0';
    return c == '>' ? end_tag(page) : REWRITE_ATTRIBUTE;
}

static enum rewrite_state before_value(struct rewrite_html *page, uint8_t c)
{
    if (isspace(c)) {
        return REWRITE_BEFORE_VALUE;
    }
    bool quoted = c == '"' || c == '\'';
    page->in_link = is_link(page);
    page->quote = (char)(quoted ? c : 0);
    return quoted ? REWRITE_VALUE : in_value(page, c);
}

static enum rewrite_state in_raw(struct rewrite_html *page, uint8_t c)
{
    size_t len = strlen(page->raw_end);
    memmove(page->recent, page->recent + 1, REWRITE_NAME_BYTES - 1);
    page->recent[REWRITE_NAME_BYTES - 1] = (char)tolower(c);
    bool ends = memcmp(page->recent + REWRITE_NAME_BYTES - len, page->raw_end, len) == 0;
    return ends ? REWRITE_TEXT : REWRITE_RAW;
}

static enum rewrite_state in_text(struct rewrite_html *page, uint8_t c)
{
    page->tag[0] = '\0';
    return c == '<' ? REWRITE_TAG_NAME : REWRITE_TEXT;
}

void rewrite_html(struct rewrite_html *page, const struct rewrite_rule *rule, struct slice piece,
                  struct bytes *out)
{
    static enum rewrite_state (*const steps[])(struct rewrite_html *, uint8_t) = {
        [REWRITE_TEXT] = in_text,           [REWRITE_TAG_NAME] = in_tag_name,
        [REWRITE_ATTRIBUTE] = in_attribute, [REWRITE_BEFORE_VALUE] = before_value,
        [REWRITE_VALUE] = in_value,         [REWRITE_RAW] = in_raw,
    };
    for (size_t i = 0; i < piece.len; i++) {
        uint8_t c = piece.data[i];
        page->state = steps[page->state](page, c);
        if (page->in_link &&
            (page->state != REWRITE_VALUE || page->held.len == REWRITE_LINK_BYTES)) {
            rewrite_url(rule, bytes_slice(&page->held), out);
            bytes_reset(&page->held);
            page->in_link = false;
        }
        bool opens_value = page->quote != '\0' && c == (uint8_t)page->quote;
        bytes_add(page->in_link && !opens_value ? &page->held : out, &c, 1);
    }
}
