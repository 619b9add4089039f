/* json_token.h - the strings and numbers of JSON.
 *
 * What        Checks one token against RFC 8259, and resolves a string's escapes.
 * Callers     base/json, the gateway's cursor, and the claims of the store's tokens.
 * Thread      any.
 * Invariants  What is refused never changes, because all members must read a replicated row alike.
 */
#ifndef BASE_JSON_TOKEN_H
#define BASE_JSON_TOKEN_H

#include "base/slice.h"

struct json_token {
    struct slice text;             /* a string's content, or a number as it is written */
    struct slice rest;             /* behind the token, or from the wrong byte on */
    const char *fault;             /* NULL, or the place in Go's words: "in string literal" */
    const uint8_t *lone_surrogate; /* its escape, if that is the fault */
};

/* `input` begins behind the opening quote. The text lies in `scratch` if it had escapes. */
struct json_token json_token_string(struct slice input, struct bytes *scratch);
struct json_token json_token_number(struct slice input);

#endif
