/* grpc_proxy.c - see grpc_proxy.h. As with etcd there is no way down: a signal ends the process, and clients find another proxy. */
#include "tools/pintle/grpc_proxy.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/http/server.h"
#include "api/http/tls_internal.h"
#include "api/proxy/proxy.h"
#include "api/tls/file.h"
#include "base/assert.h"
#include "base/build_info.h"
#include "base/clock.h"
#include "base/log_queue.h"
#include "base/mem.h"
#include "base/process.h"
#include "base/url.h"
#include "base/url_socket.h"
#include "base/version.h"
#include "tools/pintle/grpc_proxy_flags.h"
#include "tools/pintle/grpc_proxy_http.h"
#include "tools/pintle/sd_notify.h"
#include "tools/pintle/self_signed.h"
#include "tools/pintle/server.h"
#include "tools/pintle/srv_clients.h"

#define RECV_BYTES_MAX (4u * 1024u * 1024u) /* of a client's request, grpc-go's default, as with etcd's proxy */
#define HOST_NAME_BYTES 256u
#define YEARS_MAX 100
#define NS_PER_MS 1000000
#define LOOK_MS 1000u /* how often connections are looked at for signs of life, if at all */

struct grpc_proxy {
    struct flag_set o;
    struct logger *log;
    struct metrics *metrics;
    struct loop *loop;
    struct tls *tls; /* NULL: plain */
    struct client_options upstream;
    struct srv_endpoints found;
    const char *const *endpoints; /* NULL-terminated; of `found` or `o` */
    size_t n_endpoints;
    struct proxy *proxy;
    struct grpc_server *server;
    struct http_server *metrics_server; /* NULL: none */
    struct proxy_pages pages;
    char host_name[HOST_NAME_BYTES];
    char *cert, *key; /* that clients are shown; NULL: none */
};

static bool is_set(const char *text)
{
    return text[0] != '\0';
}

_Noreturn static void die(const char *text)
{
    (void)fprintf(stderr, "%s\n", text);
    exit(1);
}

static uint64_t ms_of(int64_t ns)
{
    return ns <= 0 ? 0 : ns < NS_PER_MS ? 1 : (uint64_t)(ns / NS_PER_MS);
}

/* --- what is checked before anything happens --------------------------------------------------------------------- */

static enum tls_version version_of(const char *flag, const char *text)
{
    if (is_set(text) && strcmp(text, "TLS1.2") != 0 && strcmp(text, "TLS1.3") != 0) {
        (void)fprintf(stderr, "%s is invalid: unexpected TLS version \"%s\" (must be one of: TLS1.2, TLS1.3)\n", flag, text);
        exit(1);
    }
    return !is_set(text) ? TLS_ANY : strcmp(text, "TLS1.2") == 0 ? TLS_1_2 : TLS_1_3;
}

static void check(const struct flag_set *o)
{
    if (is_set(flag_text(o, OPT_RESOLVER_PREFIX)) && flag_number(o, OPT_RESOLVER_TTL) < 1) {
        (void)fprintf(stderr, "invalid resolver-ttl %" PRId64 "\n", flag_number(o, OPT_RESOLVER_TTL));
        exit(1);
    }
    if (!is_set(flag_text(o, OPT_RESOLVER_PREFIX)) && flag_number(o, OPT_RESOLVER_TTL) > 0) {
        die("invalid resolver-prefix \"\"");
    }
    if (is_set(flag_text(o, OPT_RESOLVER_PREFIX)) && !is_set(flag_text(o, OPT_ADVERTISE_CLIENT_URL))) {
        die("invalid advertise-client-url \"\"");
    }
    if (flag_number(o, OPT_RESOLVER_TTL) > UINT32_MAX) {
        die("resolver-ttl is too large");
    }
    if (flag_yes(o, OPT_AUTO_TLS) && flag_number(o, OPT_SELF_SIGNED_CERT_VALIDITY) == 0) {
        die("selfSignedCertValidity is invalid,it should be greater than 0");
    }
    enum tls_version min = version_of("tls-min-version", flag_text(o, OPT_TLS_MIN_VERSION));
    enum tls_version max = version_of("tls-max-version", flag_text(o, OPT_TLS_MAX_VERSION));
    if (max != TLS_ANY && min > max) {
        (void)fprintf(stderr, "min version (%s) is greater than max version (%s)\n", flag_text(o, OPT_TLS_MIN_VERSION), flag_text(o, OPT_TLS_MAX_VERSION));
        exit(1);
    }
    if (min == TLS_1_3 && flag(o, OPT_LISTEN_CIPHER_SUITES)->n_list > 0) {
        die("cipher suites cannot be configured when only TLS1.3 is enabled");
    }
    if (is_set(flag_text(o, OPT_EXPERIMENTAL_LEASING_PREFIX))) {
        die("--experimental-leasing-prefix is not supported by this version");
    }
}

/* A certificate with a name would make every client of ours that user. */
static void check_nameless(const char *file)
{
    struct tls_file chain = {0};
    struct err_ctx ec = {{0}};
    if (tls_file_load("certificate", file, TLS_FILE_CERTIFICATES, &chain, &ec) != OK) {
        die(ec.text);
    }
    char *name = tls_common_name(sk_X509_value(chain.certificates, 0));
    tls_file_deinit(&chain);
    if (name != NULL) {
        (void)fprintf(stderr, "cert has non empty Common Name (%s): %s\n", name, file);
        exit(1);
    }
}

/* --- towards clients ------------------------------------------------------------------------------------------------ */

static void make_certificate(struct grpc_proxy *g)
{
    char *url = xasprintf("https://%s", flag_text(&g->o, OPT_LISTEN_ADDR));
    char *const hosts[] = {url, NULL};
    const struct self_signed s = {.hosts = hosts, .years = (uint32_t)(flag_number(&g->o, OPT_SELF_SIGNED_CERT_VALIDITY) > YEARS_MAX ? YEARS_MAX : flag_number(&g->o, OPT_SELF_SIGNED_CERT_VALIDITY))};
    char *dir = xasprintf("%s/fixtures/proxy", flag_text(&g->o, OPT_DATA_DIR));
    struct err_ctx ec = {{0}};
    bool made = false;
    if (self_signed_make(dir, &s, &made, &ec) != OK) {
        die(ec.text);
    }
    g->cert = xasprintf("%s/cert.pem", dir);
    g->key = xasprintf("%s/key.pem", dir);
    free(dir);
    free(url);
}

static void open_tls(struct grpc_proxy *g)
{
    const struct flag_set *o = &g->o;
    struct err_ctx ec = {{0}};
    if (is_set(flag_text(o, OPT_CERT_FILE)) || is_set(flag_text(o, OPT_KEY_FILE)) || is_set(flag_text(o, OPT_TRUSTED_CA_FILE))) {
        g->cert = xstrdup(flag_text(o, OPT_CERT_FILE));
        g->key = xstrdup(flag_text(o, OPT_KEY_FILE));
    } else if (flag_yes(o, OPT_AUTO_TLS)) {
        make_certificate(g);
    } else {
        return;
    }
    char *ciphers = NULL;
    if (flag(o, OPT_LISTEN_CIPHER_SUITES)->n_list > 0 && tls_ciphers(flag(o, OPT_LISTEN_CIPHER_SUITES)->list, &ciphers, &ec) != OK) {
        die(ec.text);
    }
    const struct tls_config tc = {
        .cert_file = g->cert,
        .key_file = g->key,
        .ca_file = is_set(flag_text(o, OPT_TRUSTED_CA_FILE)) ? flag_text(o, OPT_TRUSTED_CA_FILE) : NULL,
        .crl_file = is_set(flag_text(o, OPT_CLIENT_CRL_FILE)) ? flag_text(o, OPT_CLIENT_CRL_FILE) : NULL,
        .min = version_of("tls-min-version", flag_text(o, OPT_TLS_MIN_VERSION)),
        .max = version_of("tls-max-version", flag_text(o, OPT_TLS_MAX_VERSION)),
        .ciphers = ciphers,
        .log = g->log,
        .rejected = "rejected connection on client endpoint",
    };
    char *info = xasprintf("cert = %s, key = %s, client-cert=, client-key=, trusted-ca = %s, client-cert-auth = false, crl-file = %s", g->cert, g->key,
                           flag_text(o, OPT_TRUSTED_CA_FILE), flag_text(o, OPT_CLIENT_CRL_FILE));
    log_info(g->log, "gRPC proxy server TLS", F_STR("tls-info", info));
    free(info);
    if (!is_set(g->cert) || !is_set(g->key)) {
        log_fatal(g->log, "failed to create TLS listener", F_STR("error", "KeyFile and CertFile must both be present"));
        exit(1);
    }
    if (tls_create(&tc, &g->tls, &ec) != OK) {
        log_fatal(g->log, "failed to create TLS listener", F_STR("error", ec.text));
        exit(1);
    }
    free(ciphers);
}

/* "host:port" into two owned texts; ends the process when it is none. */
static void split(const char *address, char **host, char **port)
{
    const char *digits = NULL;
    *host = url_host_copy(address, &digits);
    if (digits == NULL) {
        (void)fprintf(stderr, "listen tcp: address %s: missing port in address\n", address);
        exit(1);
    }
    *port = xstrndup(digits, strcspn(digits, "/"));
}

static void listen_for_clients(struct grpc_proxy *g)
{
    char *host = NULL;
    char *port = NULL;
    struct err_ctx ec = {{0}};
    split(flag_text(&g->o, OPT_LISTEN_ADDR), &host, &port);
    grpc_server_secure(g->server, g->tls, g->tls == NULL);
    if (grpc_server_bind(g->server, host, port, &ec) != OK) {
        die(ec.text);
    }
    log_info(g->log, "listening for gRPC proxy client requests", F_STR("address", flag_text(&g->o, OPT_LISTEN_ADDR)));
    free(host);
    free(port);
}

static void listen_for_metrics(struct grpc_proxy *g)
{
    const char *url = flag_text(&g->o, OPT_METRICS_ADDR);
    char *host = NULL;
    char *port = NULL;
    struct err_ctx ec = {{0}};
    if (!is_set(url)) {
        return;
    }
    if (url_address(url) == url) {
        (void)fprintf(stderr, "cannot parse \"%s\"", url);
        exit(1);
    }
    bool secure = url_is_secure(url);
    if (secure && g->tls == NULL) {
        (void)fprintf(stderr, "cannot listen on TLS for %s: KeyFile and CertFile are not presented\n", url_address(url));
        exit(1);
    }
    const struct http_config hc = {.http = proxy_pages_handler(&g->pages), .connections_max = process_connections_max()};
    g->metrics_server = http_server_create(&hc);
    http_server_secure(g->metrics_server, secure ? g->tls : NULL, !secure);
    if (url_is_socket(url)) {
        host = url_socket_file(url);
    } else {
        split(url_address(url), &host, &port);
    }
    if ((port == NULL ? http_server_bind_unix(g->metrics_server, host, &ec) : http_server_bind(g->metrics_server, host, port, &ec)) != OK) {
        die(ec.text);
    }
    log_info(g->log, "gRPC proxy listening for metrics", F_STR("address", url));
    free(host);
    free(port);
}

/* --- towards the cluster ---------------------------------------------------------------------------------------------- */

/* On a thread of its own. */
static enum err dial(void *arg, const char *endpoint, uint32_t timeout_ms, struct client **out, struct err_ctx *ec)
{
    const struct grpc_proxy *g = arg;
    return client_connect_ready(endpoint, &g->upstream, timeout_ms, out, ec);
}

static const char *text_or_null(const char *text)
{
    return is_set(text) ? text : NULL;
}

/* Each connection reads the files again, on its own thread. A pipe has to be read before that, and a mistake should show at once. */
static void try_upstream_files(const struct grpc_proxy *g)
{
    const struct client_tls *t = &g->upstream.tls;
    const struct tls_context_config rules = {.cert_file = t->cert_file, .key_file = t->key_file, .trust = t->ca_file != NULL, .ca_file = t->ca_file};
    SSL_CTX *ctx = NULL;
    struct err_ctx ec = {{0}};
    if (tls_context_create(&rules, &ctx, &ec) != OK) {
        log_warn(g->log, "failed to read TLS files", F_STR("error", ec.text));
    }
    SSL_CTX_free(ctx);
    struct tls_file revoked = {0};
    if (t->crl_file != NULL && tls_file_load("revocation list", t->crl_file, TLS_FILE_REVOCATIONS, &revoked, &ec) != OK) {
        die(ec.text);
    }
    tls_file_deinit(&revoked);
}

static void choose_upstream(struct grpc_proxy *g)
{
    const struct flag_set *o = &g->o;
    uint64_t keepalive = ms_of(flag_number(o, OPT_DIAL_KEEPALIVE_TIME));
    uint64_t timeout = ms_of(flag_number(o, OPT_DIAL_KEEPALIVE_TIMEOUT));
    bool tls = is_set(flag_text(o, OPT_CACERT)) || is_set(flag_text(o, OPT_CERT)) || is_set(flag_text(o, OPT_KEY)) || is_set(flag_text(o, OPT_SERVER_CRL_FILE));
    g->upstream = (struct client_options){
        .retries = true,
        .secure = tls || flag_yes(o, OPT_INSECURE_SKIP_TLS_VERIFY),
        .proxy = flag_yes(o, OPT_USE_HTTPS_PROXY) ? CLIENT_PROXY_USED : CLIENT_PROXY_OFFERED,
        .tls = {.ca_file = text_or_null(flag_text(o, OPT_CACERT)), .cert_file = text_or_null(flag_text(o, OPT_CERT)), .key_file = text_or_null(flag_text(o, OPT_KEY)), .insecure_skip_verify = flag_yes(o, OPT_INSECURE_SKIP_TLS_VERIFY)},
        .keepalive_ms = keepalive == 0 ? 0 : keepalive < CLIENT_KEEPALIVE_MIN_MS ? CLIENT_KEEPALIVE_MIN_MS : keepalive > UINT32_MAX ? UINT32_MAX : (uint32_t)keepalive,
        .keepalive_timeout_ms = timeout > UINT32_MAX ? UINT32_MAX : (uint32_t)timeout,
    };
    g->upstream.tls.crl_file = text_or_null(flag_text(o, OPT_SERVER_CRL_FILE));
    if (is_set(flag_text(o, OPT_SERVER_CRL_FILE)) && flag_yes(o, OPT_INSECURE_SKIP_TLS_VERIFY)) {
        die("--server-crl-file cannot be combined with --insecure-skip-tls-verify");
    }
    if (is_set(flag_text(o, OPT_CERT))) {
        check_nameless(flag_text(o, OPT_CERT));
    }
    if (is_set(flag_text(o, OPT_CERT)) != is_set(flag_text(o, OPT_KEY))) {
        (void)fprintf(stderr, "KeyFile and CertFile must both be present[key: %s, cert: %s]\n", flag_text(o, OPT_KEY), flag_text(o, OPT_CERT));
        exit(1);
    }
    if (flag_yes(o, OPT_INSECURE_SKIP_TLS_VERIFY)) {
        log_msg(g->log, LOG_WARN,
                "--insecure-skip-tls-verify was given, this grpc proxy process skips authentication of etcd server TLS certificates. "
                "This option should be enabled only for testing purposes.");
    }
    if (g->upstream.secure) {
        char *info = xasprintf("cert = %s, key = %s, client-cert=, client-key=, trusted-ca = %s, client-cert-auth = false, crl-file = %s", flag_text(o, OPT_CERT), flag_text(o, OPT_KEY), flag_text(o, OPT_CACERT),
                               flag_text(o, OPT_SERVER_CRL_FILE));
        log_info(g->log, "gRPC proxy client TLS", F_STR("tls-info", info));
        free(info);
        try_upstream_files(g);
    }
}

/* --endpoints, or what the name servers say. */
static void find_endpoints(struct grpc_proxy *g)
{
    const struct flag_set *o = &g->o;
    const struct srv_wanted wanted = {.domain = flag_text(o, OPT_DISCOVERY_SRV), .name = flag_text(o, OPT_DISCOVERY_SRV_NAME), .ca_file = flag_text(o, OPT_CACERT), .insecure = flag_yes(o, OPT_INSECURE_DISCOVERY)};
    struct err_ctx ec = {{0}};
    if (srv_clients_find(&wanted, g->log, &g->found, &ec) != OK) {
        die(ec.text);
    }
    g->endpoints = g->found.texts != NULL && g->found.texts[0] != NULL ? (const char **)g->found.texts : flag(&g->o, OPT_ENDPOINTS)->list;
    while (g->endpoints[g->n_endpoints] != NULL) {
        g->n_endpoints++;
    }
    if (g->n_endpoints == 0) {
        die("etcdclient: no available endpoints");
    }
}

/* One of them, for /metrics; as etcd any of them, chosen at start. */
static const char *some_endpoint(const struct grpc_proxy *g)
{
    return g->endpoints[clock_now_ns(clock_real()) % g->n_endpoints];
}

static void create_proxy(struct grpc_proxy *g)
{
    const struct flag_set *o = &g->o;
    const struct proxy_config pc = {
        .loop = g->loop,
        .log = g->log,
        .metrics = g->metrics,
        .dial = dial,
        .dial_arg = g,
        .look_ms = g->upstream.keepalive_ms > 0 ? LOOK_MS : 0,
        .endpoints = g->endpoints,
        .n_endpoints = g->n_endpoints,
        .sync_interval_ms = ms_of(flag_number(o, OPT_ENDPOINTS_AUTO_SYNC_INTERVAL)),
        .name_space = flag_text(o, OPT_NAMESPACE),
        .advertise_url = flag_text(o, OPT_ADVERTISE_CLIENT_URL),
        .resolver_prefix = flag_text(o, OPT_RESOLVER_PREFIX),
        .host_name = g->host_name,
        .resolver_ttl_s = (uint32_t)flag_number(o, OPT_RESOLVER_TTL),
        .send_bytes_max = flag_number(o, OPT_MAX_SEND_BYTES) > 0 ? (uint64_t)flag_number(o, OPT_MAX_SEND_BYTES) : 2u * 1024u * 1024u,
        .recv_bytes_max = flag_number(o, OPT_MAX_RECV_BYTES) > 0 ? (uint64_t)flag_number(o, OPT_MAX_RECV_BYTES) : INT32_MAX,
        .ordering = flag_yes(o, OPT_EXPERIMENTAL_SERIALIZABLE_ORDERING),
    };
    g->proxy = proxy_create(&pc);
    g->pages = (struct proxy_pages){
        .proxy = g->proxy,
        .metrics = g->metrics,
        .log = g->log,
        .endpoint = some_endpoint(g),
        .ca = flag_text(o, OPT_CACERT),
        .cert = flag_text(o, OPT_CERT),
        .key = flag_text(o, OPT_KEY),
        .crl = flag_text(o, OPT_SERVER_CRL_FILE),
        .skip_verify = flag_yes(o, OPT_INSECURE_SKIP_TLS_VERIFY),
        .use_proxy = flag_yes(o, OPT_USE_HTTPS_PROXY),
    };
    const struct grpc_server_config gc = {
        .limits =
            {
                .recv_bytes_max = RECV_BYTES_MAX,
                .concurrent_streams_max = (uint32_t)flag_number(o, OPT_MAX_CONCURRENT_STREAMS),
                .keepalive_min_ms = ms_of(flag_number(o, OPT_GRPC_KEEPALIVE_MIN_TIME)),
                .keepalive_interval_ms = ms_of(flag_number(o, OPT_GRPC_KEEPALIVE_INTERVAL)),
                .keepalive_timeout_ms = ms_of(flag_number(o, OPT_GRPC_KEEPALIVE_TIMEOUT)),
            },
        .tables = proxy_tables(g->proxy),
        .http = proxy_pages_handler(&g->pages),
        .metrics = g->metrics,
        .connections_max = process_connections_max(),
        .log = g->log,
        .admit = proxy_admit,
        .admit_arg = g->proxy,
        .ended = flag_yes(o, OPT_EXPERIMENTAL_ENABLE_GRPC_LOGGING) ? proxy_log_call : NULL,
    };
    g->server = grpc_server_create(&gc);
}

static void serve(struct grpc_proxy *g)
{
    grpc_server_serve(g->server, &g->loop, 1);
    if (g->metrics_server != NULL) {
        http_server_serve(g->metrics_server, &g->loop, 1);
        log_msg(g->log, LOG_INFO, "gRPC proxy server metrics URL serving");
    }
    proxy_start(g->proxy, g->server);
    log_info(g->log, "started gRPC proxy", F_STR("address", flag_text(&g->o, OPT_LISTEN_ADDR)));
    sd_notify_ready(g->log);
    loop_run(g->loop);
}

int grpc_proxy_main(int argc, char **argv)
{
    struct grpc_proxy *g = xcalloc(1, sizeof(*g));
    int status = proxy_options_parse(&g->o, argc, argv);
    if (status >= 0) {
        flag_set_deinit(&g->o);
        free(g);
        return status;
    }
    check(&g->o);
    (void)signal(SIGPIPE, SIG_IGN);
    g->log = log_create(STDERR_FILENO, flag_yes(&g->o, OPT_DEBUG) ? LOG_DEBUG : LOG_INFO, LOG_JSON, clock_real());
    log_start_writers(g->log);
    log_info(g->log, "Running: ", F_STRS("args", (const char *const *)argv));
    if (gethostname(g->host_name, sizeof(g->host_name) - 1) != 0) {
        g->host_name[0] = '\0';
    }
    if (flag_yes(&g->o, OPT_ENABLE_PPROF)) {
        log_msg(g->log, LOG_WARN, "--enable-pprof has no effect: there is no Go runtime to profile");
    }
    g->metrics = metrics_create();
    build_info_register(g->metrics, pintle_version, pintle_commit);
    log_queue_register_metrics(g->metrics);
    g->loop = loop_create(0);
    open_tls(g);
    choose_upstream(g);
    find_endpoints(g);
    create_proxy(g);
    listen_for_clients(g);
    listen_for_metrics(g);
    serve(g);
    return 1;
}
