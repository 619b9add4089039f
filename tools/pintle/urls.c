/* urls.c - see urls.h. */
#include "tools/pintle/urls.h"

#include <arpa/inet.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "api/srv/resolve.h"
#include "base/mem.h"
#include "base/slice.h"
#include "base/url.h"
#include "base/url_socket.h"
#include "tools/pintle/url.h"

#define RETRY_MS 1000u

size_t urls_count(const char *const *urls)
{
    size_t n = 0;
    while (urls[n] != NULL) {
        n++;
    }
    return n;
}

char *urls_join(const char *const *urls, const char *prefix, const char *separator)
{
    struct bytes b = {0};
    for (size_t i = 0; urls[i] != NULL; i++) {
        bytes_printf(&b, "%s%s%s", i > 0 ? separator : "", prefix, urls[i]);
    }
    char *text = xstrndup((const char *)b.data, b.len);
    bytes_deinit(&b);
    return text;
}

/* Where a URL leads. */
struct place {
    char *text;            /* owned; "scheme://address:port" with the host's first address, or the URL if it is not resolved */
    struct resolved found; /* no addresses: not resolved */
    bool paired;           /* with a place of the other list */
};

/* false: it cannot be resolved now. */
static bool resolve_once(const char *url, struct place *out)
{
    const char *port = NULL;
    char *name = url_host_copy(url, &port);
    enum err e = resolve_wait(name, 0, 0, &out->found);
    free(name);
    if (e != OK) {
        return false;
    }
    const struct host_address *a = &out->found.addresses[0];
    out->text = xasprintf(a->any.sa_family == AF_INET6 ? "%.*s[%s]:%s" : "%.*s%s:%s",
                          (int)(url_address(url) - url), url, a->ip, port != NULL ? port : "");
    return true;
}

static enum err resolve(const char *url, uint64_t deadline_ms, struct logger *log, struct place *out, struct err_ctx *ec)
{
    if (url_is_socket(url) || strncmp(url_address(url), "localhost:", 10) == 0) {
        out->text = url_clean(url, strlen(url)); /* MemberAdd keeps the spelling "unix:PATH" */
        return OK;
    }
    while (!resolve_once(url, out)) {
        const char *why = out->found.ec.text;
        log_warn(log, "failed to resolve URL Host", F_STR("url", url), F_STR("retry-interval", "1s"), F_STR("error", why));
        if (clock_now_ms(clock_real()) + RETRY_MS >= deadline_ms) {
            return err_set(ec, ERR_INVALID, "lookup of %s: %s", url, why);
        }
        (void)poll(NULL, 0, (int)RETRY_MS);
    }
    return OK;
}

static bool same_text(const struct place *x, const struct place *y)
{
    return strcmp(x->text, y->text) == 0;
}

/* A host may have several addresses, and name servers vary their order. */
static bool same_host(const struct place *x, const struct place *y)
{
    return resolve_same_host(&x->found, &y->found) && strncmp(x->text, y->text, strcspn(x->text, ":") + 1) == 0 &&
           strcmp(strrchr(x->text, ':'), strrchr(y->text, ':')) == 0;
}

static void pair_up(struct place *x, struct place *y, size_t n, bool (*same)(const struct place *, const struct place *))
{
    for (size_t i = 0; i < n; i++) {
        for (size_t k = 0; k < n && !x[i].paired; k++) {
            if (!y[k].paired && same(&x[i], &y[k])) {
                x[i].paired = y[k].paired = true;
            }
        }
    }
}

static const char *first_unpaired(const struct place *places, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (!places[i].paired) {
            return places[i].text;
        }
    }
    return NULL;
}

enum err urls_compare(const char *const *a, const char *const *b, uint64_t deadline_ms, struct logger *log, struct err_ctx *ec)
{
    size_t n = urls_count(a);
    if (n != urls_count(b)) {
        char *x = urls_join(a, "", " ");
        char *y = urls_join(b, "", " ");
        enum err e = err_set(ec, ERR_INVALID, "len([%s]) != len([%s])", x, y);
        free(x);
        free(y);
        return e;
    }
    size_t equal = 0;
    while (equal < n && strcmp(a[equal], b[equal]) == 0) {
        equal++;
    }
    if (equal == n) {
        return OK;
    }
    struct place *x = xcalloc(2 * n, sizeof(*x));
    struct place *y = x + n;
    enum err e = OK;
    for (size_t i = 0; i < 2 * n && e == OK; i++) {
        e = resolve(i < n ? a[i] : b[i - n], deadline_ms, log, &x[i], ec);
    }
    if (e == OK) {
        pair_up(x, y, n, same_text);
        pair_up(x, y, n, same_host);
    }
    if (e == OK && first_unpaired(x, n) != NULL) {
        e = err_set(ec, ERR_INVALID, "resolved urls: \"%s\" != \"%s\"", first_unpaired(x, n), first_unpaired(y, n));
    }
    for (size_t i = 0; i < 2 * n; i++) {
        free(x[i].text);
    }
    free(x);
    return e;
}

char *url_outer_address(const char *url)
{
    struct in_addr v4;
    struct in6_addr v6;
    bool bracket = url_address(url)[0] == '[';
    char *text = url_host_copy(url, NULL);
    bool outer = false;
    if (!bracket && inet_pton(AF_INET, text, &v4) == 1) {
        uint32_t a = ntohl(v4.s_addr);
        outer = a != INADDR_ANY && a >> 24 != IN_LOOPBACKNET;
    } else if (bracket && inet_pton(AF_INET6, text, &v6) == 1) {
        outer = !IN6_IS_ADDR_LOOPBACK(&v6) && !IN6_IS_ADDR_UNSPECIFIED(&v6);
    }
    if (!outer) {
        free(text);
        text = NULL;
    }
    return text;
}
