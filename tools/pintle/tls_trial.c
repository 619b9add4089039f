/* tls_trial.c - see tls_trial.h. */
#include "tools/pintle/tls_trial.h"

#include <openssl/err.h>

#include "api/fetch/url.h"
#include "api/http/tls_internal.h"
#include "api/tls/chain.h"
#include "api/tls/flaw.h"
#include "api/tls/name.h"
#include "tools/pintle/cluster.h"
#include "tools/pintle/tls.h"

#define FLIGHTS_MAX 8u /* from each side; a handshake has three at most */

/* The trial of one port. */
struct trial {
    struct arena *arena;
    struct tls_findings *findings;
    const char *port, *files;
    bool is_needed; /* the member is useless if this port serves nobody */
};

static void report(const struct trial *t, enum tls_finding_kind kind, bool is_fatal,
                   const char *cause)
{
    static const char *const fixes[] = {
        [TLS_FINDING_UNUSABLE] =
            "correct the file or flag, and let the member's user read the file",
        [TLS_FINDING_NO_HANDSHAKE] = "use an RSA, P-256, P-384, P-521 or Ed25519 key, and name a "
                                     "suite for that kind of key if you set --cipher-suites",
        [TLS_FINDING_WEAK_CA] =
            "move to a CA with an ECDSA key, or an RSA key of 2048 bits or more",
        [TLS_FINDING_DATES] = "renew the certificate, or correct this host's clock",
        [TLS_FINDING_NAME] = "list that host among the certificate's subject alternative names",
        [TLS_FINDING_PEERS_REFUSE] =
            "unless the other members have other CAs or rules, use a certificate for serverAuth "
            "and clientAuth from the trusted CA, with an allowed name",
        [TLS_FINDING_AUTO_TLS] = "remove that flag, unless every caller has a trusted certificate",
    };
    ASSERT(t->findings->n < TLS_FINDINGS_MAX);
    t->findings->at[t->findings->n++] = (struct tls_finding){
        .kind = kind,
        .is_fatal = is_fatal,
        .files = t->files,
        .cause = str_printf(t->arena, "%s port: %s", t->port, cause),
        .fix = fixes[kind],
    };
}

static const char *client_error(struct arena *a, const SSL *client)
{
    char reason[TLS_REASON_BYTES];
    tls_reason(reason, sizeof(reason));
    long result = SSL_get_verify_result(client);
    bool is_refused = result != X509_V_OK && SSL_get_verify_mode(client) != SSL_VERIFY_NONE;
    return str_copy(a, is_refused ? tls_refusal_text(result) : reason);
}

/* One flight of the client, and the server's answer. Returns NULL, or why either gave up. */
static const char *exchange(struct arena *a, SSL *client, struct tls_session *server)
{
    ERR_clear_error();
    int result = SSL_connect(client);
    if (result != 1 && SSL_get_error(client, result) != SSL_ERROR_WANT_READ) {
        return client_error(a, client);
    }
    char *sent = NULL;
    long n_sent = BIO_get_mem_data(SSL_get_wbio(client), &sent);
    struct slice flight = slice_of(sent, (size_t)n_sent);
    struct bytes answer = {0};
    enum tls_step step = tls_session_read(server, &flight, NULL, 0, &(size_t){0}, &answer);
    (void)BIO_reset(SSL_get_wbio(client));
    (void)BIO_write(SSL_get_rbio(client), answer.data, (int)answer.len);
    bytes_deinit(&answer);
    return step == TLS_BROKEN ? str_copy(a, tls_session_reason(server)) : NULL;
}

/* Returns NULL, or why it failed. The listener checks the caller only if `is_mutual`. */
static const char *handshake(struct arena *a, SSL_CTX *caller, struct tls *listener, bool is_mutual)
{
    struct tls_session *server = tls_session_open(listener, true, true);
    if (!is_mutual) {
        SSL_set_verify(tls_session_ssl(server), SSL_VERIFY_NONE, NULL);
    }
    SSL *client = SSL_new(caller);
    ASSERT(client != NULL);
    SSL_set_bio(client, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    const char *error = NULL;
    for (unsigned i = 0; error == NULL && !tls_session_is_up(server); i++) {
        error = i < FLIGHTS_MAX ? exchange(a, client, server) : "the handshake does not end";
    }
    SSL_free(client);
    tls_session_close(&server);
    ERR_clear_error();
    return error;
}

/* Whether a client that offers everything and checks nothing is served. */
static bool try_any_client(const struct trial *t, struct tls *listener)
{
    SSL_CTX *caller = NULL;
    ASSERT(tls_context_create(&(struct tls_context_config){.ciphers = "ALL"}, &caller, NULL) == OK);
    const char *error = handshake(t->arena, caller, listener, false);
    SSL_CTX_free(caller);
    if (error != NULL) {
        report(t, TLS_FINDING_NO_HANDSHAKE, t->is_needed,
               str_printf(t->arena, "every handshake fails: %s", error));
    }
    return error == NULL;
}

static void check_authorities(const struct trial *t, const SSL_CTX *context)
{
    STACK_OF(X509) *trusted = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context));
    int n = sk_X509_num(trusted), n_weak = 0;
    for (int i = 0; i < n; i++) {
        X509 *authority = sk_X509_value(trusted, i);
        int bits = EVP_PKEY_get_security_bits(X509_get0_pubkey(authority));
        n_weak += !SSL_CTX_get_security_callback(context)(NULL, context, SSL_SECOP_PEER_CA_KEY,
                                                          bits, 0, authority, NULL);
    }
    sk_X509_pop_free(trusted, X509_free);
    if (n_weak > 0) {
        report(t, TLS_FINDING_WEAK_CA, t->is_needed && n_weak == n,
               str_printf(t->arena, "OpenSSL refuses the weak keys of %d of the %d trusted CAs",
                          n_weak, n));
    }
}

static void check_names(const struct trial *t, X509 *leaf, char *const *urls)
{
    for (struct fetch_url url; urls != NULL && *urls != NULL; urls++) {
        if (fetch_url_parse(*urls, &url) && url.secure &&
            !tls_name_matches(leaf, url.address.host)) {
            report(t, TLS_FINDING_NAME, false,
                   str_printf(t->arena, "the certificate is not valid for %s", *urls));
            return;
        }
    }
}

/* Returns whether the listener completes a handshake. */
static bool try_listener(const struct trial *t, struct tls *listener, char *const *advertised)
{
    bool serves = try_any_client(t, listener);
    struct tls_material *material = tls_material_get(listener);
    X509 *leaf = SSL_CTX_get0_certificate(material->ctx);
    int age = X509_cmp_timeframe(NULL, X509_get0_notBefore(leaf), X509_get0_notAfter(leaf));
    if (age != 0) {
        report(t, TLS_FINDING_DATES, false,
               age > 0 ? "the certificate has expired" : "the certificate is not yet valid");
    }
    check_names(t, leaf, advertised);
    if (material->cfg->ca_file != NULL) {
        check_authorities(t, material->ctx);
    }
    tls_material_unref(&material);
    return serves;
}

/* Verifies a certificate as one member verifies another's. The host name is left out, because
 * check_names has compared it already. */
static int verify_member(X509_STORE_CTX *x, void *files)
{
    if (tls_chain_verify(x, NULL) != 1) {
        return 0;
    }
    X509_STORE_CTX_set_error(x, peer_tls_check(x, files));
    return X509_STORE_CTX_get_error(x) == X509_V_OK;
}

/* Tests the files that the member uses to call its peers, by a handshake with its own peer
 * listener. If `listener` is NULL, the files are only loaded. */
static void try_call(const struct trial *t, const struct tls *dial, struct tls *listener)
{
    struct tls_config config = *tls_config_of(dial);
    config.lazy = false;
    config.client_auth = listener != NULL; /* without a CA file, this loads the system's CAs */
    struct tls *files = NULL;
    struct err_ctx ec = {{0}};
    if (tls_create(&config, &files, &ec) != OK) {
        report(t, TLS_FINDING_UNUSABLE, t->is_needed && listener != NULL, ec.text);
        return;
    }
    struct tls_material *caller = tls_material_get(files);
    SSL_CTX_set_verify(caller->ctx, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_cert_verify_callback(caller->ctx, verify_member, files);
    const char *error = listener != NULL ? handshake(t->arena, caller->ctx, listener, true) : NULL;
    if (error != NULL) {
        report(t, TLS_FINDING_PEERS_REFUSE, false,
               str_printf(t->arena, "two members with these files refuse each other: %s", error));
    }
    tls_material_unref(&caller);
    tls_destroy(&files);
}

/* Reports a flag that demands client certificates together with automatic TLS. etcd ignores it
 * there, but Pintle obeys it. On the peer port without a CA file, that is fatal, because nothing
 * can then make this member trust the self-signed certificates of the others. */
static void check_auto_tls(const struct trial *t, const struct config *c, bool is_peer)
{
    const struct flag_key *ca = is_peer ? OPT_PEER_TRUSTED_CA_FILE : OPT_TRUSTED_CA_FILE;
    const struct flag_key *auth = is_peer ? OPT_PEER_CLIENT_CERT_AUTH : OPT_CLIENT_CERT_AUTH;
    bool has_ca = flag_text(&c->flags, ca)[0] != '\0';
    bool has_own_client = flag_text(&c->flags, OPT_PEER_CLIENT_CERT_FILE)[0] != '\0';
    if (has_ca || flag_yes(&c->flags, auth)) {
        report(t, TLS_FINDING_AUTO_TLS, is_peer && t->is_needed && !has_ca && !has_own_client,
               str_printf(t->arena, "with automatic TLS, etcd ignores --%s, but Pintle obeys it",
                          (has_ca ? ca : auth)->name));
    }
}

static bool has_other_members(const struct config *c)
{
    struct founders founders = {0};
    struct err_ctx ec = {{0}};
    bool are_named = founders_parse(c->initial_cluster, "", &founders, &ec) == OK && founders.n > 1;
    founders_deinit(&founders);
    return are_named;
}

static const char *given_files(struct arena *a, const struct config *c, bool is_peer)
{
    const struct flag_key *const *keys =
        is_peer ? FLAG_KEYS(OPT_PEER_CERT_FILE, OPT_PEER_KEY_FILE, OPT_PEER_CLIENT_CERT_FILE,
                            OPT_PEER_CLIENT_KEY_FILE, OPT_PEER_TRUSTED_CA_FILE, OPT_PEER_CRL_FILE)
                : FLAG_KEYS(OPT_CERT_FILE, OPT_KEY_FILE, OPT_TRUSTED_CA_FILE, OPT_CLIENT_CRL_FILE);
    const char *text = "";
    FLAG_KEYS_EACH (key, keys) {
        const char *path = flag_text(&c->flags, *key);
        text = path[0] != '\0' ? str_printf(a, "%s --%s=%s", text, (*key)->name, path) : text;
    }
    return str_trim(a, text);
}

static void try_port(const struct config *c, bool is_peer, struct arena *a,
                     struct tls_findings *out)
{
    struct trial t = {a, out, is_peer ? "peer" : "client", given_files(a, c, is_peer), false};
    struct server_tls tls;
    struct err_ctx ec = {{0}};
    if (server_tls_open_dry(c, is_peer, &tls, &ec) != OK) {
        report(&t, TLS_FINDING_UNUSABLE, true, ec.text);
    } else if (is_peer) {
        t.is_needed = has_other_members(c);
        bool serves = tls.peer != NULL && try_listener(&t, tls.peer, c->advertise_peer);
        try_call(&t, tls.dial, serves ? tls.peer : NULL);
    } else if (tls.client != NULL) {
        t.is_needed = true;
        (void)try_listener(&t, tls.client, c->advertise_client);
    } else if (tls.metrics != NULL) {
        t.port = "metrics";
        (void)try_listener(&t, tls.metrics, NULL);
    }
    if (tls.would_self_sign) {
        check_auto_tls(&t, c, is_peer);
    }
    server_tls_close(&tls);
}

void tls_trial_run(const struct config *c, struct arena *a, struct tls_findings *out)
{
    out->n = 0;
    try_port(c, false, a, out);
    try_port(c, true, a, out);
}
