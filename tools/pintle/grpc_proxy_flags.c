/* grpc_proxy_flags.c - see grpc_proxy_flags.h. Both commands keep the values and messages that they were released with. */
#include "tools/pintle/grpc_proxy_flags.h"

#include <errno.h>
#include <stdlib.h>

#include "base/text.h"
#include "tools/cli/usage.h"

static void print_usage(const struct flag_set *s, bool gateway, FILE *to)
{
    int width = gateway ? 36 : 50;
    (void)fprintf(to, "Usage:\n  pintle %s start [flags]\n\nFlags:\n", gateway ? "gateway" : "grpc-proxy");
    for (size_t i = 0; i < s->n; i++) {
        const struct flag *f = s->flags[i];
        char *left = usage_left(f);
        (void)fprintf(to, "%-*s %s", width, left, f->text);
        free(left);
        if (f->preset != NULL) {
            bool brackets = gateway && f->kind == FLAG_STRINGS;
            (void)fprintf(to, f->kind == FLAG_STRING ? " (default \"%s\")" : brackets ? " (default [%s])" : " (default %s)", f->preset);
        }
        (void)fputs("\n", to);
    }
    (void)fprintf(to, "%-*s this help\n", gateway ? width : width + 1, "  -h, --help");
}

/* A list has no quotes and no empty items. A number has C's syntax, and 32 bits when it has no sign. */
static enum err convert_for_proxy(struct arena *a, const struct flag *f, struct flag_value *v, const char *text, struct err_ctx *why)
{
    bool fine = true;
    if (f->kind == FLAG_STRINGS) {
        for (char *rest = str_copy(a, text); fine && rest != NULL; v->changed = true) {
            fine = flags_convert(a, &(struct flag){.kind = FLAG_REPEATED}, v, strsep(&rest, ","), NULL) == OK;
        }
    } else if (f->kind == FLAG_INT || f->kind == FLAG_UINT) {
        char *end = NULL;
        errno = 0;
        v->number = strtoll(text, &end, 0);
        fine = text[0] != '\0' && *end == '\0' && errno == 0 && (f->kind == FLAG_INT || (uint64_t)v->number <= UINT32_MAX);
    } else {
        fine = flags_convert(a, f, v, text, NULL) == OK;
    }
    const char *reason = f->kind == FLAG_STRINGS ? "too many words" : f->kind == FLAG_DURATION ? "time: invalid duration" : "invalid syntax";
    return fine ? OK : err_set(why, ERR_INVALID, "%s", reason);
}

/* A list stays one text, so the last --endpoints counts. */
static enum err convert_for_gateway(struct arena *a, const struct flag *f, struct flag_value *v, const char *text, struct err_ctx *why)
{
    v->text = text;
    enum err e = f->kind == FLAG_STRINGS ? OK : flags_convert(a, f, v, text, why);
    return e != OK && f->kind == FLAG_DURATION ? err_set(why, e, "time: invalid duration \"%s\"", text) : e;
}

int proxy_options_parse(struct flag_set *s, int argc, char **argv)
{
    bool gateway = str_eq(argv[1], "gateway");
    struct err_ctx why = {{0}};
    flags_init(s, xarena_create(0));
    s->syntax = FLAGS_PROXY;
    s->convert = gateway ? convert_for_gateway : convert_for_proxy;
    flags_add(s, gateway ? gateway_flags : grpc_proxy_flags);
    enum err e = flags_parse(s, (const char *const *)argv + 2, (size_t)argc - 2, &why);
    if (e == OK && str_in("start", s->args)) {
        return -1;
    }
    if (e == OK || e == ERR_END) {
        print_usage(s, gateway, stdout);
        return 0;
    }
    (void)fprintf(stderr, "Error: %s\n%s", why.text, gateway ? "" : "Run `pintle grpc-proxy --help` for its flags.\n");
    if (gateway) {
        print_usage(s, gateway, stderr);
    }
    return 1;
}
