/* h1_parser.h - llhttp, or http-parser under llhttp's names.
 *
 * What        The few calls in which the two libraries differ. CMake defines PINTLE_LLHTTP.
 * Callers     api/http/h1.c.
 * Thread      A parser belongs to its connection.
 */
#ifndef API_HTTP_H1_PARSER_H
#define API_HTTP_H1_PARSER_H

#include "base/slice.h"

#ifdef PINTLE_LLHTTP
#include <llhttp.h>

static inline void h1_parser_init(llhttp_t *p, const llhttp_settings_t *callbacks)
{
    llhttp_init(p, HTTP_REQUEST, callbacks);
    llhttp_set_lenient_version(p, 1); /* h1.c checks it */
    /* h1_syntax.h allows these only where Go's server does. */
    llhttp_set_lenient_optional_cr_before_lf(p, 1);
    llhttp_set_lenient_spaces_after_chunk_size(p, 1);
}

/* Returns how much of `in` was taken. */
static inline size_t h1_parser_feed(llhttp_t *p, const llhttp_settings_t *callbacks,
                                    struct slice in)
{
    (void)callbacks;
    const char *text = (const char *)in.data;
    return llhttp_execute(p, text, in.len) == HPE_OK ? in.len
                                                     : (size_t)(llhttp_get_error_pos(p) - text);
}

/* What a callback returns to pause the parser. */
static inline int h1_parser_pause(llhttp_t *p)
{
    (void)p;
    return HPE_PAUSED;
}

/* Only llhttp knows the method that begins the preface of HTTP/2. */
static inline bool h1_parser_lacks_method(const llhttp_t *p)
{
    return llhttp_get_errno(p) == HPE_INVALID_METHOD || p->method == HTTP_PRI;
}
#else
#include <http_parser.h>

typedef http_parser llhttp_t;
typedef http_parser_settings llhttp_settings_t;
#define llhttp_get_errno HTTP_PARSER_ERRNO
#define llhttp_method_name http_method_str
#define llhttp_should_keep_alive http_should_keep_alive

static inline void h1_parser_init(llhttp_t *p, const llhttp_settings_t *callbacks)
{
    (void)callbacks;
    http_parser_init(p, HTTP_REQUEST);
}

/* Its limit on heads is one for the whole process, and h1.c has its own. So it never counts far. */
static inline size_t h1_parser_feed(llhttp_t *p, const llhttp_settings_t *callbacks,
                                    struct slice in)
{
    size_t n = 0;
    for (size_t end = 0; n == end && n < in.len && HTTP_PARSER_ERRNO(p) == HPE_OK;) {
        end = in.len - n > HTTP_MAX_HEADER_SIZE / 2 ? n + HTTP_MAX_HEADER_SIZE / 2 : in.len;
        p->nread = 0;
        n += http_parser_execute(p, callbacks, (const char *)in.data + n, end - n);
    }
    return n;
}

static inline int h1_parser_pause(llhttp_t *p)
{
    http_parser_pause(p, 1);
    return 0;
}

static inline bool h1_parser_lacks_method(const llhttp_t *p)
{
    return HTTP_PARSER_ERRNO(p) == HPE_INVALID_METHOD;
}
#endif

#endif
