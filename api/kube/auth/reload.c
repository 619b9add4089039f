/* reload.c - see reload.h. */
#include "api/kube/auth/reload.h"

#include "base/hash.h"

/* Sets *tried unless the file's text is the one in effect. A text can be refused for a cause
 * outside it, such as a file that it names, so a failure is always tried again. */
static enum err load(struct reload *reload, bool *tried, struct err_ctx *ec)
{
    struct arena *a = xarena_create(0);
    struct slice text = slice_str("");
    enum err e = str_read_file(a, reload->path, &text, ec);
    uint64_t hash = hash64(text.data, text.len);
    *tried = e != OK || !reload->in_effect || hash != reload->content_hash;
    if (e == OK && *tried) {
        e = err_wrap(ec, reload->apply(reload->owner, a, text, ec), "%s", reload->path);
    }
    reload->content_hash = hash;
    reload->in_effect = e == OK;
    reload->next_ms = loop_now_ms(reload->server->loop) + RELOAD_PAUSE_MS;
    arena_destroy(&a);
    return e;
}

enum err reload_start(struct reload *reload, struct err_ctx *ec)
{
    bool tried = false;
    return load(reload, &tried, ec);
}

void reload_if_due(struct reload *reload)
{
    if (reload->path == NULL || loop_now_ms(reload->server->loop) < reload->next_ms) {
        return;
    }
    struct err_ctx ec = {{0}};
    bool tried = false;
    enum err e = load(reload, &tried, &ec);
    uint64_t failure_hash = e != OK ? reload->content_hash ^ hash64(ec.text, strlen(ec.text)) : 0;
    if (e == OK && tried) {
        log_info(reload->server->log, "reloaded a configuration", F_STR("path", reload->path));
    } else if (failure_hash != reload->failure_hash) {
        log_warn(reload->server->log, "keeping the previous configuration",
                 F_STR("error", ec.text));
    }
    reload->failure_hash = failure_hash;
}
