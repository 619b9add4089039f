/* answer.c - answers through libhttp-parser, which is paused at the end of the message. */
#include "api/fetch/answer.h"

#include "api/fetch/fetch.h"

#define INTERIM_MAX 5u /* answers with status 1xx; over: malformed */

enum verdict { STOP = -1, GO_ON, SKIP_BODY, SWITCH_PROTOCOL }; /* the parser's numbers */

static int add_to_head(struct fetch_answer *answer, bool is_value, const char *at, size_t len)
{
    if (answer->status != 0) {
        return GO_ON; /* trailers */
    }
    if (is_value != answer->in_value) {
        bytes_add(&answer->fields, "", 1);
        answer->in_value = is_value;
    }
    bytes_add(&answer->fields, at, len);
    bool sound = memchr(at, '\0', len) == NULL && (is_value || memchr(at, ' ', len) == NULL);
    return sound && answer->fields.len <= FETCH_HEAD_BYTES_MAX ? GO_ON : STOP;
}

static int on_name(http_parser *parser, const char *at, size_t len)
{
    return add_to_head(parser->data, false, at, len);
}

static int on_value(http_parser *parser, const char *at, size_t len)
{
    return add_to_head(parser->data, true, at, len);
}

static int on_head(http_parser *parser)
{
    struct fetch_answer *answer = parser->data;
    int status = parser->status_code;
    if (status < HTTP_STATUS_OK && status != HTTP_STATUS_SWITCHING_PROTOCOLS) {
        bytes_reset(&answer->fields);
        answer->in_value = false;
        answer->n_interim++;
        return status < HTTP_STATUS_CONTINUE || answer->n_interim > INTERIM_MAX ? STOP : SKIP_BODY;
    }
    if (answer->fields.len > 0) {
        bytes_add(&answer->fields, "", 1);
    }
    answer->status = status;
    if (status == HTTP_STATUS_SWITCHING_PROTOCOLS) {
        return SWITCH_PROTOCOL;
    }
    bool empty = status == HTTP_STATUS_NO_CONTENT || status == HTTP_STATUS_NOT_MODIFIED;
    return empty || answer->to_head ? SKIP_BODY : GO_ON;
}

static int on_body(http_parser *parser, const char *at, size_t len)
{
    struct fetch_answer *answer = parser->data;
    bytes_add(&answer->body, at, len);
    return GO_ON;
}

static int on_complete(http_parser *parser)
{
    struct fetch_answer *answer = parser->data;
    if (answer->status >= HTTP_STATUS_OK) {
        answer->complete = true;
        answer->reusable = http_should_keep_alive(parser) != 0;
        http_parser_pause(parser, 1);
    }
    return GO_ON;
}

static const http_parser_settings callbacks = {
    .on_header_field = on_name,
    .on_header_value = on_value,
    .on_headers_complete = on_head,
    .on_body = on_body,
    .on_message_complete = on_complete,
};

enum err fetch_answer_feed(struct fetch_answer *answer, struct slice in, struct err_ctx *ec)
{
    if (answer->status == HTTP_STATUS_SWITCHING_PROTOCOLS) {
        bytes_add(&answer->body, in.data, in.len);
        answer->complete = in.len == 0;
        return OK;
    }
    if (!answer->begun) {
        http_parser_init(&answer->parser, HTTP_RESPONSE);
        answer->parser.data = answer;
        answer->begun = in.len > 0;
    }
    size_t n = http_parser_execute(&answer->parser, &callbacks, (const char *)in.data, in.len);
    enum http_errno fault = HTTP_PARSER_ERRNO(&answer->parser);
    if (answer->complete) {
        answer->reusable = answer->reusable && n == in.len;
    } else if (in.len == 0) {
        return err_set(ec, ERR_IO, answer->begun ? "unexpected EOF" : "EOF");
    } else if (fault != HPE_OK && answer->fields.len > FETCH_HEAD_BYTES_MAX) {
        return err_set(ec, ERR_LIMIT, "response headers exceeded %zu bytes", FETCH_HEAD_BYTES_MAX);
    } else if (fault != HPE_OK) {
        return err_set(ec, ERR_IO, "malformed HTTP response: %s", http_errno_description(fault));
    } else if (answer->status == HTTP_STATUS_SWITCHING_PROTOCOLS) {
        bytes_add(&answer->body, in.data + n, in.len - n);
    }
    return OK;
}

void fetch_answer_deinit(struct fetch_answer *answer)
{
    bytes_deinit(&answer->fields);
    bytes_deinit(&answer->body);
}
