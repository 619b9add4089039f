/* encryption.c - see encryption.h. */
#include "api/kube/storage/encryption.h"

#include <stdlib.h>

#include "api/kube/storage/keyring.h"
#include "base/hash.h"
#include "base/mem.h"

struct kube_encryption {
    struct kube_encryption_config config;
    struct loop *loop;
    struct logger *log;
    struct keyring *keyring; /* owned */
    uint64_t content_hash;   /* of the last text that was read, valid or not */
    uint64_t reload_ms;
};

/* Sets *changed unless the file is as it was. One that cannot be read counts as empty. */
static enum err load(struct kube_encryption *encryption, bool *changed, struct err_ctx *ec)
{
    const char *path = encryption->config.file;
    struct arena *a = xarena_create(0);
    struct slice text = slice_str("");
    enum err e = str_read_file(a, path, &text, ec);
    uint64_t hash = hash64(text.data, text.len);
    *changed = encryption->keyring == NULL || hash != encryption->content_hash;
    encryption->content_hash = hash;
    encryption->reload_ms = loop_now_ms(encryption->loop) + ENCRYPTION_RELOAD_MS;
    struct keyring *keyring = NULL;
    if (e == OK && *changed) {
        e = err_wrap(ec, keyring_create(text, &keyring, ec), "%s", path);
    }
    if (keyring != NULL) {
        keyring_destroy(&encryption->keyring);
        encryption->keyring = keyring;
    }
    arena_destroy(&a);
    return err_wrap(ec, e, "--encryption-provider-config");
}

enum err kube_encryption_open(const struct kube_encryption_config *config, struct loop *loop,
                              struct logger *log, struct kube_encryption **out, struct err_ctx *ec)
{
    if (config->file == NULL) {
        *out = NULL;
        return OK;
    }
    struct kube_encryption *encryption = xalloc(sizeof(*encryption));
    *encryption = (struct kube_encryption){.config = *config, .loop = loop, .log = log};
    bool changed;
    enum err e = load(encryption, &changed, ec);
    if (e != OK) {
        kube_encryption_close(&encryption);
        return e;
    }
    *out = encryption;
    return OK;
}

void kube_encryption_close(struct kube_encryption **encryption)
{
    if (*encryption != NULL) {
        keyring_destroy(&(*encryption)->keyring);
        free(*encryption);
        *encryption = NULL;
    }
}

const struct keyring *kube_encryption_keyring(struct kube_encryption *encryption)
{
    if (encryption == NULL) {
        return NULL;
    }
    if (encryption->config.reloads && loop_now_ms(encryption->loop) >= encryption->reload_ms) {
        struct err_ctx ec = {{0}};
        bool changed;
        enum err e = load(encryption, &changed, &ec);
        if (changed && e == OK) {
            log_msg(encryption->log, LOG_INFO, "reloaded the encryption keys");
        } else if (changed) {
            log_warn(encryption->log, "keeping the previous encryption keys",
                     F_STR("error", ec.text));
        }
    }
    return encryption->keyring;
}
