/* tls.c - files in, contexts out.
 *
 * A context is built from certificate, key and authorities at once and never changes; a changed file means a new one. Connections that are there
 * keep theirs. The revocation list is read by itself, so that a renewal that is half done holds up no revocation. A file that
 * was written so lately that another write could leave the same times counts as changed until it has settled.
 */
#include "api/http/tls.h"

#include <openssl/err.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "api/http/tls_clients.h"
#include "api/http/tls_internal.h"
#include "api/http/tls_offer.h"
#include "api/http/tls_sni.h"
#include "base/assert.h"
#include "base/mem.h"

#define FILES 6u
#define LIST_FILE 3u /* the others make the context */
#define SETTLE_NS 20000000ll /* coarser than any file system's clock here */

struct stamp {
    bool there;
    bool young; /* may change again without showing it */
    dev_t dev;
    ino_t ino;
    off_t size;
    struct timespec mtime, ctime;
};

/* What is known of the files of the context, or of the list. */
struct part {
    bool due;           /* read them at the next handshake, changed or not */
    struct err_ctx told; /* the failure that the log has; empty after a success */
};

struct tls {
    struct tls_config cfg; /* with all it points to, but for the log: owned */
    BIO_METHOD *method;
    struct tls_clients clients;
    pthread_mutex_t lock; /* guards what follows */
    struct tls_material *material;
    struct stamp stamps[FILES]; /* of the last attempt, whether it succeeded or not */
    struct part context, list;
};

/* --- stamps --------------------------------------------------------------------------------------------- */

static const char *file_at(const struct tls_config *c, unsigned i)
{
    const char *const files[FILES] = {c->cert_file, c->key_file, c->ca_file, c->crl_file, c->named_ca_files[0], c->named_ca_files[1]};
    return files[i];
}

static bool same_time(struct timespec a, struct timespec b)
{
    return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec;
}

static struct stamp stamp_of(const char *file)
{
    struct stat st;
    struct timespec now;
    if (file == NULL || stat(file, &st) != 0) {
        return (struct stamp){.there = false};
    }
    (void)clock_gettime(CLOCK_REALTIME_COARSE, &now);
    int64_t age_ns = (int64_t)(now.tv_sec - st.st_ctim.tv_sec) * 1000000000 + (now.tv_nsec - st.st_ctim.tv_nsec);
    return (struct stamp){true, age_ns < SETTLE_NS, st.st_dev, st.st_ino, st.st_size, st.st_mtim, st.st_ctim};
}

static bool same_stamp(const struct stamp *a, const struct stamp *b)
{
    return a->there == b->there && !a->young && a->dev == b->dev && a->ino == b->ino && a->size == b->size && same_time(a->mtime, b->mtime) &&
           same_time(a->ctime, b->ctime);
}

/* Look at all files, and remember what was seen. */
static void note_changes(struct tls *t)
{
    for (unsigned i = 0; i < FILES; i++) {
        struct stamp now = stamp_of(file_at(&t->cfg, i));
        struct part *part = i == LIST_FILE ? &t->list : &t->context;
        part->due = part->due || !same_stamp(&t->stamps[i], &now);
        t->stamps[i] = now;
    }
}

/* --- contexts --------------------------------------------------------------------------------------------- */

static enum err load_context(const struct tls_config *c, SSL_CTX **out, struct err_ctx *ec)
{
    bool demand = c->client_auth || c->ca_file != NULL;
    const struct tls_context_config rules = {.server = !c->calls,
                                             .cert_file = c->cert_file,
                                             .key_file = c->key_file,
                                             .trust = demand,
                                             .ca_file = c->ca_file,
                                             .min = c->min,
                                             .max = c->max,
                                             .ciphers = c->ciphers};
    if ((c->cert_file == NULL) != (c->key_file == NULL) || (c->cert_file == NULL && !c->calls)) {
        return err_set(ec, ERR_INVALID, "KeyFile and CertFile must both be present[key: %s, cert: %s]", c->key_file != NULL ? c->key_file : "",
                       c->cert_file != NULL ? c->cert_file : "");
    }
    enum err e = tls_context_create(&rules, out, ec);
    if (e == OK && !c->calls) {
        tls_session_rules(*out, demand);
    }
    if (e == OK && c->ask_client) {
        ASSERT(!demand);
        tls_session_rules_ask(*out);
        tls_name_authorities(*out, c);
    }
    if (e == OK && c->groups != NULL) {
        ASSERT(SSL_CTX_set1_groups_list(*out, c->groups) == 1);
    }
    if (e == OK && c->sni != NULL) {
        tls_sni_attach(*out, c->sni);
    }
    return e;
}

static enum err load_list(const struct tls_config *c, struct tls_file *out, struct err_ctx *ec)
{
    return c->crl_file != NULL ? tls_file_load("revocation list", c->crl_file, TLS_FILE_REVOCATIONS, out, ec) : OK;
}

static struct tls_material *material_create(const struct tls_config *c)
{
    struct tls_material *m = xcalloc(1, sizeof(*m));
    atomic_init(&m->refs, 1);
    m->cfg = c;
    return m;
}

/* Whether the part was read. A failure that is not the content's, such as a lack of descriptors, can pass without a change of the file. */
static bool note_outcome(struct tls *t, struct part *part, enum err e, const struct err_ctx *ec)
{
    part->due = e == ERR_IO;
    if (e != OK && strcmp(part->told.text, ec->text) != 0) {
        log_warn(t->cfg.log, t->material != NULL ? "failed to read TLS files; what was read before stays in force" : "failed to read TLS files",
                 F_STR("error", ec->text), F_STR("cert-file", t->cfg.cert_file != NULL ? t->cfg.cert_file : ""),
                 F_STR("key-file", t->cfg.key_file != NULL ? t->cfg.key_file : ""));
    }
    part->told = *ec;
    return e == OK;
}

static void reload(struct tls *t)
{
    const struct tls_material *old = t->material;
    struct tls_material *m = material_create(&t->cfg);
    struct err_ctx of_context = {{0}};
    struct err_ctx of_list = {{0}};
    bool new_context = (t->context.due || old == NULL) && note_outcome(t, &t->context, load_context(&t->cfg, &m->ctx, &of_context), &of_context);
    bool new_list = (t->list.due || old == NULL) && note_outcome(t, &t->list, load_list(&t->cfg, &m->revoked, &of_list), &of_list);
    if (old != NULL ? !new_context && !new_list : !new_context || !new_list) {
        tls_material_unref(&m);
        return;
    }
    if (!new_context) {
        ASSERT(SSL_CTX_up_ref(old->ctx) == 1);
        m->ctx = old->ctx;
    }
    if (!new_list && old->revoked.serials != NULL) {
        m->revoked.serials = sk_ASN1_INTEGER_deep_copy(old->revoked.serials, ASN1_INTEGER_dup, ASN1_INTEGER_free);
        ASSERT(m->revoked.serials != NULL);
    }
    tls_material_unref(&t->material);
    t->material = m;
}

void tls_material_unref(struct tls_material **mp)
{
    struct tls_material *m = *mp;
    *mp = NULL;
    if (m == NULL || atomic_fetch_sub_explicit(&m->refs, 1, memory_order_acq_rel) > 1) {
        return;
    }
    SSL_CTX_free(m->ctx);
    tls_file_deinit(&m->revoked);
    free(m);
}

struct tls_material *tls_material_get(struct tls *t)
{
    (void)pthread_mutex_lock(&t->lock);
    note_changes(t);
    if (t->context.due || t->list.due || t->material == NULL) {
        reload(t);
    }
    struct tls_material *m = t->material;
    if (m != NULL) {
        (void)atomic_fetch_add_explicit(&m->refs, 1, memory_order_relaxed);
    }
    (void)pthread_mutex_unlock(&t->lock);
    return m;
}

/* --- life --------------------------------------------------------------------------------------------------- */

static const char *copy_text(const char *s)
{
    return s == NULL || s[0] == '\0' ? NULL : xstrdup(s);
}

static const char *const *copy_list(const char *const *list)
{
    size_t n = 0;
    while (list != NULL && list[n] != NULL) {
        n++;
    }
    char **copy = xcalloc(n + 1, sizeof(*copy));
    for (size_t i = 0; i < n; i++) {
        copy[i] = xstrdup(list[i]);
    }
    return (const char *const *)copy;
}

static void free_list(const char *const *list)
{
    for (size_t i = 0; list != NULL && list[i] != NULL; i++) {
        free((void *)(uintptr_t)list[i]);
    }
    free((void *)(uintptr_t)list);
}

static void free_config(struct tls_config *c)
{
    const char *const texts[] = {c->cert_file, c->key_file, c->ca_file, c->crl_file, c->ciphers, c->rejected,
                                 c->groups, c->named_ca_files[0], c->named_ca_files[1]};
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        free((void *)(uintptr_t)texts[i]);
    }
    free_list(c->allowed_names);
    free_list(c->allowed_hosts);
}

static BIO_METHOD *make_method(void)
{
    BIO_METHOD *m = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "connection");
    ASSERT(m != NULL);
    ASSERT(BIO_meth_set_read(m, tls_bio_read) == 1);
    ASSERT(BIO_meth_set_write(m, tls_bio_write) == 1);
    ASSERT(BIO_meth_set_ctrl(m, tls_bio_ctrl) == 1);
    return m;
}

enum err tls_create(const struct tls_config *cfg, struct tls **out, struct err_ctx *ec)
{
    struct tls *t = xcalloc(1, sizeof(*t));
    t->cfg = *cfg;
    t->cfg.cert_file = copy_text(cfg->cert_file);
    t->cfg.key_file = copy_text(cfg->key_file);
    t->cfg.ca_file = copy_text(cfg->ca_file);
    t->cfg.crl_file = copy_text(cfg->crl_file);
    t->cfg.ciphers = copy_text(cfg->ciphers);
    t->cfg.groups = copy_text(cfg->groups);
    t->cfg.named_ca_files[0] = copy_text(cfg->named_ca_files[0]);
    t->cfg.named_ca_files[1] = copy_text(cfg->named_ca_files[1]);
    t->cfg.rejected = copy_text(cfg->rejected != NULL ? cfg->rejected : "rejected connection");
    t->cfg.allowed_names = copy_list(cfg->allowed_names);
    t->cfg.allowed_hosts = copy_list(cfg->allowed_hosts);
    ASSERT(pthread_mutex_init(&t->lock, NULL) == 0);
    t->method = make_method();
    enum err e = OK;
    ASSERT(cfg->calls || !cfg->lazy);
    if (!cfg->lazy) {
        note_changes(t);
        t->context.due = t->list.due = false;
        t->material = material_create(&t->cfg);
        e = load_context(&t->cfg, &t->material->ctx, ec);
        e = e != OK ? e : load_list(&t->cfg, &t->material->revoked, ec);
    }
    if (e != OK) {
        tls_destroy(&t);
        return e;
    }
    *out = t;
    return OK;
}

void tls_destroy(struct tls **tp)
{
    struct tls *t = *tp;
    if (t == NULL) {
        return;
    }
    *tp = NULL;
    tls_material_unref(&t->material);
    BIO_meth_free(t->method);
    tls_clients_deinit(&t->clients);
    (void)pthread_mutex_destroy(&t->lock);
    free_config(&t->cfg);
    free(t);
}

const struct tls_config *tls_config_of(const struct tls *t)
{
    return &t->cfg;
}

const BIO_METHOD *tls_bio_method(const struct tls *t)
{
    return t->method;
}

struct tls_clients *tls_clients_of(struct tls *t)
{
    return &t->clients;
}
