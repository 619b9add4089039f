/* lazy_curl.c - loads libcurl when a command first calls it.
 *
 * A distribution's libcurl brings some thirty libraries, and binding them would take most of the
 * time of a plain `get`. This file defines the functions of libcurl that the program uses, so the
 * linker leaves the library out. Each passes its call on. A build with a static libcurl does not
 * define CURL_SONAME, and calls it directly. */
#include <curl/curl.h>

#ifdef CURL_SONAME
#include <dlfcn.h>
#include <stdarg.h>

#include "tools/pintlectl/ctl.h"

typedef void (*any_function)(void);

/* The library stays loaded, so a later call only looks up two names. */
static any_function find(const char *name)
{
    void *library = dlopen(CURL_SONAME, RTLD_NOW);
    union {
        void *address;
        any_function function;
    } found = {library != NULL ? dlsym(library, name) : NULL};
    if (found.address == NULL) {
        ctl_fail(EXIT_ERROR, "this command needs libcurl: %s", dlerror());
    }
    return found.function;
}

#define REAL(name) ((__typeof__(&(name)))find(#name))
#define PASS_ON(result, name, parameters, arguments)                                               \
    result name parameters                                                                         \
    {                                                                                              \
        return REAL(name) arguments;                                                               \
    }
#define PASS_ON_VOID(name, parameters, arguments)                                                  \
    void name parameters                                                                           \
    {                                                                                              \
        REAL(name) arguments;                                                                      \
    }

#if LIBCURL_VERSION_MAJOR >= 8
#define READ_URL const CURLU
#else
#define READ_URL CURLU
#endif

/* clang-format off */
PASS_ON(CURLcode, curl_global_init, (long flags), (flags))
PASS_ON_VOID(curl_global_cleanup, (void), ())
PASS_ON(curl_version_info_data *, curl_version_info, (CURLversion age), (age))
PASS_ON(time_t, curl_getdate, (const char *text, const time_t *unused), (text, unused))
PASS_ON_VOID(curl_free, (void *memory), (memory))
PASS_ON(struct curl_slist *, curl_slist_append, (struct curl_slist *list, const char *line),
        (list, line))
PASS_ON_VOID(curl_slist_free_all, (struct curl_slist *list), (list))

PASS_ON(CURLU *, curl_url, (void), ())
PASS_ON_VOID(curl_url_cleanup, (CURLU *url), (url))
PASS_ON(CURLUcode, curl_url_set, (CURLU *url, CURLUPart what, const char *part, unsigned flags),
        (url, what, part, flags))
PASS_ON(CURLUcode, curl_url_get, (READ_URL *url, CURLUPart what, char **part, unsigned flags),
        (url, what, part, flags))

PASS_ON(CURL *, curl_easy_init, (void), ())
PASS_ON_VOID(curl_easy_cleanup, (CURL *easy), (easy))
PASS_ON(CURLcode, curl_easy_perform, (CURL *easy), (easy))
PASS_ON(const char *, curl_easy_strerror, (CURLcode code), (code))
PASS_ON(CURLHcode, curl_easy_header,
        (CURL *easy, const char *name, size_t i, unsigned origin, int request,
         struct curl_header **out),
        (easy, name, i, origin, request, out))

PASS_ON(CURLM *, curl_multi_init, (void), ())
PASS_ON(CURLMcode, curl_multi_cleanup, (CURLM *multi), (multi))
PASS_ON(CURLMcode, curl_multi_add_handle, (CURLM *multi, CURL *easy), (multi, easy))
PASS_ON(CURLMcode, curl_multi_remove_handle, (CURLM *multi, CURL *easy), (multi, easy))
PASS_ON(CURLMcode, curl_multi_perform, (CURLM *multi, int *n_running), (multi, n_running))
PASS_ON(CURLMcode, curl_multi_poll,
        (CURLM *multi, struct curl_waitfd fds[], unsigned n_fds, int timeout_ms, int *n_ready),
        (multi, fds, n_fds, timeout_ms, n_ready))
PASS_ON(CURLMcode, curl_multi_wakeup, (CURLM *multi), (multi))
PASS_ON(CURLMsg *, curl_multi_info_read, (CURLM *multi, int *n_left), (multi, n_left))
PASS_ON(const char *, curl_multi_strerror, (CURLMcode code), (code))
/* clang-format on */

/* The number of an option tells the type of its value. */
CURLcode(curl_easy_setopt)(CURL *easy, CURLoption option, ...)
{
    CURLcode (*set)(CURL *, CURLoption, ...) = REAL(curl_easy_setopt);
    va_list value;
    va_start(value, option);
    int type = (int)option - (int)option % CURLOPTTYPE_OBJECTPOINT;
    CURLcode code = type == CURLOPTTYPE_LONG    ? set(easy, option, va_arg(value, long))
                    : type == CURLOPTTYPE_OFF_T ? set(easy, option, va_arg(value, curl_off_t))
                                                : set(easy, option, va_arg(value, void *));
    va_end(value);
    return code;
}

CURLcode(curl_easy_getinfo)(CURL *easy, CURLINFO info, ...)
{
    va_list out;
    va_start(out, info);
    CURLcode code = REAL(curl_easy_getinfo)(easy, info, va_arg(out, void *));
    va_end(out);
    return code;
}
#endif
