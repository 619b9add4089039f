/* reload.c - see reload.h. */
#include "api/kube/auth/reload.h"

#include "base/hash.h"

/* *changed is also an input, and forces the reading. A file that cannot be read counts as empty. */
static enum err load(struct reload *reload, bool *changed, struct err_ctx *ec)
{
    struct arena *a = xarena_create(0);
    struct slice text = slice_str("");
    enum err e = str_read_file(a, reload->path, &text, ec);
    uint64_t hash = hash64(text.data, text.len);
    *changed = *changed || hash != reload->content_hash;
    reload->content_hash = hash;
    reload->next_ms = loop_now_ms(reload->server->loop) + RELOAD_PAUSE_MS;
    if (e == OK && *changed) {
        e = err_wrap(ec, reload->apply(reload->owner, a, text, ec), "%s", reload->path);
    }
    arena_destroy(&a);
    return e;
}

enum err reload_start(struct reload *reload, struct err_ctx *ec)
{
    bool changed = true;
    return load(reload, &changed, ec);
}

void reload_if_due(struct reload *reload)
{
    if (reload->path == NULL || loop_now_ms(reload->server->loop) < reload->next_ms) {
        return;
    }
    struct err_ctx ec = {{0}};
    bool changed = false;
    enum err e = load(reload, &changed, &ec);
    if (changed && e == OK) {
        log_info(reload->server->log, "reloaded a configuration", F_STR("path", reload->path));
    } else if (changed) {
        log_warn(reload->server->log, "keeping the previous configuration",
                 F_STR("error", ec.text));
    }
}
