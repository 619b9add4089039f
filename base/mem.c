/* mem.c - malloc that ends the process instead of returning NULL. */
#include "base/mem.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log_queue.h"
#include "base/strict.h"

#if STRICT_BUILD
#include <sanitizer/asan_interface.h>

/* The sanitizer's settings for every program of the strict build, however it is started. To find
 * pointers into frames that have returned, it gives each thread and each task a second stack. The
 * second setting limits that stack to 704 KiB instead of 11 MiB. */
const char *__asan_default_options(void)
{
    return "detect_stack_use_after_return=1:max_uar_stack_size_log=16";
}
#endif

_Noreturn static void out_of_memory(size_t size)
{
    char text[64];
    (void)snprintf(text, sizeof(text), "out of memory: %zu bytes\n", size);
    log_queue_last_words(text);
    abort();
}

void *xalloc(size_t size)
{
    void *p = malloc(size == 0 ? 1 : size);
    if (p == NULL) {
        out_of_memory(size);
    }
    return p;
}

void *xcalloc(size_t n, size_t size)
{
    void *p = n == 0 || size == 0 ? calloc(1, 1) : calloc(n, size);
    if (p == NULL) {
        out_of_memory(size);
    }
    return p;
}

void *xrealloc(void *p, size_t size)
{
    void *q = realloc(p, size == 0 ? 1 : size);
    if (q == NULL) {
        out_of_memory(size);
    }
    return q;
}

char *xstrdup(const char *s)
{
    return xstrndup(s, strlen(s));
}

char *xstrndup(const char *s, size_t len)
{
    size_t n = strnlen(s, len);
    char *p = xalloc(n + 1);
    memcpy(p, s, n);
    p[n] = '\0';
    return p;
}

char *xasprintf(const char *fmt, ...)
{
    char *p = NULL;
    va_list args;
    va_start(args, fmt);
    int len = vasprintf(&p, fmt, args);
    va_end(args);
    if (len < 0) {
        out_of_memory(0);
    }
    return p;
}
