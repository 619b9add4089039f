/* yaml.c - see yaml.h. */
#include "tools/pintle/yaml.h"

#include <yaml.h>

#define CONVERTING "error converting YAML to JSON: "

bool doc_has_more(struct slice text)
{
    yaml_parser_t parser;
    if (text.len == 0 || yaml_parser_initialize(&parser) == 0) {
        return false;
    }
    yaml_parser_set_input_string(&parser, text.data, text.len);
    bool behind_first = false;
    bool more = false;
    for (yaml_event_type_t type = YAML_NO_EVENT; !more && type != YAML_STREAM_END_EVENT;) {
        yaml_event_t event;
        more = yaml_parser_parse(&parser, &event) == 0;
        type = event.type;
        more = more || (behind_first && type == YAML_SCALAR_EVENT && event.data.scalar.length > 0);
        behind_first = behind_first || type == YAML_DOCUMENT_END_EVENT;
        yaml_event_delete(&event);
    }
    yaml_parser_delete(&parser);
    return more;
}

enum err doc_refuse_size(struct err_ctx *ec)
{
    return err_set(ec, ERR_LIMIT, CONVERTING "yaml: more than %u bytes", DOC_BYTES_MAX);
}

enum err doc_parse(struct arena *a, struct slice text, struct doc_node *out, struct err_ctx *ec)
{
    const struct doc_options options = {.values_max = DOC_NODES_MAX, .depth_max = DOC_DEPTH_MAX, .alias_bytes_max = DOC_ALIAS_BYTES_MAX};
    struct doc_node documents = {0};
    if (text.len > DOC_BYTES_MAX) {
        return doc_refuse_size(ec);
    }
    const char *error = doc_read(a, text, &options, &documents);
    if (error != NULL) {
        return err_set(ec, ERR_INVALID, CONVERTING "%s", error);
    }
    *out = documents.n > 0 ? documents.children[0] : (struct doc_node){.kind = DOC_NULL};
    return OK;
}
