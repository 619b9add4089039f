/* ctl.c - from flags and environment to a connection. */
#include "tools/pintlectl/ctl.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/srv/srv.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/key_prefix.h"
#include "base/log.h"
#include "base/string_list.h"
#include "tools/cli/text.h"
#include "tools/pintle/state/record.h"
#include "tools/pintlectl/advice.h"
#include "tools/pintlectl/environment.h"
#include "tools/pintlectl/member_name.h"

#define SEND_DEFAULT (2u * 1024u * 1024u)
#define RECEIVE_DEFAULT 2147483647u
#define NS_PER_MS 1000000

_Noreturn void ctl_fail(int code, const char *fmt, ...)
{
    (void)fflush(stdout);
    va_list args;
    va_start(args, fmt);
    (void)fputs("Error: ", stderr);
    (void)vfprintf(stderr, fmt, args);
    (void)fputs("\n", stderr);
    va_end(args);
    exit(code);
}

_Noreturn void ctl_fail_with(int code, const struct failure *f)
{
    char text[FAILURE_TEXT_MAX];
    failure_text(f, text);
    advice_for_error(text);
    ctl_fail(code, "%s", text);
}

const char *ctl_errno(struct arena *a, int errnum)
{
    const char *text = strerror(errnum);
    char *copy = cli_dup(a, text, strlen(text));
    if (copy[0] >= 'A' && copy[0] <= 'Z' && !(copy[1] >= 'A' && copy[1] <= 'Z')) {
        copy[0] = (char)(copy[0] - 'A' + 'a');
    }
    return copy;
}

/* ---- endpoints ---- */

static const char *trimmed(struct arena *a, const char *s)
{
    static const char blanks[] = " \t\n\v\f\r";
    s += strspn(s, blanks);
    size_t n = strlen(s);
    while (n > 0 && strchr(blanks, s[n - 1]) != NULL) {
        n--;
    }
    return cli_dup(a, s, n);
}

/* Endpoints by SRV records; false: no domain is given, or nothing usable was found. */
static bool discover(struct ctl *ctl)
{
    const char *domain = flag_text(&ctl->flags, OPT_DISCOVERY_SRV);
    if (*domain == '\0') {
        return false;
    }
    struct srv_endpoints found = {0};
    struct err_ctx ec = {{0}};
    if (srv_clients(domain, flag_text(&ctl->flags, OPT_DISCOVERY_SRV_NAME), &found, &ec) != OK) {
        ctl_fail(EXIT_ERROR, "%s", ec.text);
    }
    const char **list = cli_alloc(ctl->arena, (found.records.n + 1) * sizeof(*list));
    size_t n = 0;
    for (size_t i = 0; found.texts[i] != NULL && i < found.records.n; i++) {
        if (!flag_yes(&ctl->flags, OPT_INSECURE_DISCOVERY) &&
            strncmp(found.texts[i], "http://", 7) == 0) {
            (void)fprintf(stderr, "ignoring discovered insecure endpoint \"%s\"\n", found.texts[i]);
            continue;
        }
        list[n++] = cli_dup(ctl->arena, found.texts[i], strlen(found.texts[i]));
    }
    srv_endpoints_deinit(&found);
    ctl->options.endpoints = list;
    ctl->options.n_endpoints = n;
    return n > 0;
}

static void set_endpoints(struct ctl *ctl)
{
    if (discover(ctl)) {
        return;
    }
    const struct flag_value *v = flag(&ctl->flags, OPT_ENDPOINTS);
    const char **list = cli_alloc(ctl->arena, (v->n_list + 1) * sizeof(*list));
    for (size_t i = 0; i < v->n_list; i++) {
        list[i] = trimmed(ctl->arena, v->list[i]);
    }
    ctl->options.endpoints = list;
    ctl->options.n_endpoints = v->n_list;
}

/* ---- security ---- */

static const char *file_flag(const struct ctl *ctl, const struct flag_key *key)
{
    const struct flag_value *v = flag(&ctl->flags, key);
    if (v->changed && *v->text == '\0') {
        ctl_fail(EXIT_BAD_ARGS, "empty string is passed to --%s option", key->name);
    }
    return *v->text == '\0' ? NULL : v->text;
}

static void set_tls_flags(struct ctl *ctl)
{
    struct client_tls *t = &ctl->options.client.tls;
    t->cert_file = file_flag(ctl, OPT_CERT);
    t->key_file = file_flag(ctl, OPT_KEY);
    t->ca_file = file_flag(ctl, OPT_CACERT);
    t->insecure_skip_verify = flag_yes(&ctl->flags, OPT_INSECURE_SKIP_TLS_VERIFY);
}

/* Connections that begin within this time share the context with which the files were checked. */
#define TLS_CONTEXT_MS 1000u

/* What makes endpoints without a scheme use TLS; its files have to be usable in any case. */
SSL_CTX *ctl_check_tls(struct client_options *o, bool insecure_transport)
{
    const struct client_tls *t = &o->tls;
    bool any = t->cert_file != NULL || t->key_file != NULL || t->ca_file != NULL;
    if ((t->cert_file == NULL) != (t->key_file == NULL)) {
        ctl_fail(EXIT_BAD_ARGS, "KeyFile and CertFile must both be present[key: %s, cert: %s]",
                 t->key_file == NULL ? "" : t->key_file, t->cert_file == NULL ? "" : t->cert_file);
    }
    o->tls.context = NULL; /* one that was copied with `o` may be of other files */
    SSL_CTX *trial = NULL;
    if (any) {
        struct err_ctx ec = {{0}};
        const struct tls_context_config c = {.cert_file = t->cert_file,
                                             .key_file = t->key_file,
                                             .trust = true,
                                             .ca_file = t->ca_file,
                                             .min = t->min,
                                             .max = t->max,
                                             .ciphers = t->ciphers};
        if (tls_context_create(&c, &trial, &ec) != OK) {
            ctl_fail(EXIT_BAD_ARGS, "%s", ec.text);
        }
    }
    o->secure = any || !insecure_transport || t->insecure_skip_verify;
    return trial;
}

void ctl_split_user(struct ctl *ctl, const char *user, const char *password, const char *prompt,
                    struct conn_options *o)
{
    const char *colon = strchr(user, ':');
    if (*user == '\0') {
        return;
    }
    if (*password != '\0') {
        o->user = user;
        o->password = password;
    } else if (colon == NULL) {
        o->user = user;
        o->password = ctl_ask_password(ctl, prompt);
    } else {
        o->user = cli_dup(ctl->arena, user, (size_t)(colon - user));
        o->password = colon + 1;
    }
    /* Half a login is sent too. Otherwise the command would run as a certificate's user. */
    if (*o->user == '\0' && *o->password == '\0') {
        o->user = NULL;
    }
}

/* The value of --user, or else the line NAME:PASSWORD of the file in PINTLE_USER_FILE. The chart's
 * pods always name that file, but write it only if their store has a generated password. */
static const char *user_of(struct ctl *ctl)
{
    const char *user = flag_text(&ctl->flags, OPT_USER);
    const char *path = str_or(getenv("PINTLE_USER_FILE"), "");
    if (*user != '\0' || *path == '\0' || !files_exist(path)) {
        return user;
    }
    const char *error = NULL;
    user = file_read_text(ctl->arena, path, &error);
    if (error != NULL) {
        ctl_fail(EXIT_BAD_ARGS, "PINTLE_USER_FILE: %s", error);
    }
    return str_trim(ctl->arena, user);
}

/* On a host of `pintle up`, root's certificate or the stored credentials are the default. They are
 * shown only to the members in the host's record, and never to another endpoint. */
static void use_local_host(struct ctl *ctl)
{
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_DISCOVERY_SRV, OPT_CACERT, OPT_CERT, OPT_KEY, OPT_USER,
                                   OPT_AUTH_JWT_TOKEN)) {
        if (flag_text(&ctl->flags, *key)[0] != '\0') {
            return;
        }
    }
    if (ctl->options.client.tls.insecure_skip_verify) {
        return;
    }
    struct conn_options *o = &ctl->options;
    bool has_endpoints = flag(&ctl->flags, OPT_ENDPOINTS)->changed;
    ctl->host = local_host_find(ctl->arena);
    ctl->uses_host = !has_endpoints && ctl->host.endpoints != NULL;
    if (ctl->uses_host) {
        o->endpoints = ctl->host.endpoints;
        o->n_endpoints = string_list_count(o->endpoints);
    } else if (!has_endpoints && geteuid() != 0 && files_exist(SYSTEM_SETTINGS)) {
        advise("this host's member may need credentials", "only root can read " SYSTEM_STATE_DIR,
               "run the command with sudo, or give --endpoints and your own credentials");
    }
    bool are_members = ctl->host.endpoints != NULL;
    for (size_t i = 0; i < o->n_endpoints; i++) {
        are_members = are_members && str_in(o->endpoints[i], ctl->host.endpoints);
    }
    ctl->has_host_login = are_members;
    if (are_members) {
        o->client.tls = ctl->host.member.tls;
        o->user = ctl->host.member.user; /* PINTLE_USER_FILE may yet replace these two */
        o->password = o->user != NULL ? str_or(ctl->host.member.password, "") : NULL;
    }
}

/* ---- the rest ---- */

static void set_format(struct ctl *ctl)
{
    static const char *const names[] = {[FORMAT_SIMPLE] = "simple",
                                        [FORMAT_FIELDS] = "fields",
                                        [FORMAT_JSON] = "json",
                                        [FORMAT_PROTOBUF] = "protobuf",
                                        [FORMAT_TABLE] = "table"};
    ctl->hex = flag_yes(&ctl->flags, OPT_HEX);
    for (enum format f = FORMAT_SIMPLE; f <= FORMAT_TABLE; f++) {
        if (strcmp(names[f], flag_text(&ctl->flags, OPT_WRITE_OUT)) == 0) {
            ctl->format = f;
            return;
        }
    }
    ctl_fail(EXIT_BAD_FEATURE, "unsupported output format");
}

static uint32_t keepalive_ms(const struct ctl *ctl, const struct flag_key *key)
{
    int64_t ns = flag_number(&ctl->flags, key);
    return ns <= 0                        ? 0
           : ns / NS_PER_MS >= UINT32_MAX ? UINT32_MAX
                                          : (uint32_t)((ns + NS_PER_MS - 1) / NS_PER_MS);
}

static void set_limits(const struct ctl *ctl, struct conn_options *o)
{
    int64_t send = flag_number(&ctl->flags, OPT_MAX_REQUEST_BYTES);
    int64_t receive = flag_number(&ctl->flags, OPT_MAX_RECV_BYTES);
    int64_t dial = flag_number(&ctl->flags, OPT_DIAL_TIMEOUT);
    o->send_given = send > 0;
    o->max_send_bytes = send > 0 ? (uint64_t)send : SEND_DEFAULT;
    o->max_receive_bytes = receive > 0 ? (uint64_t)receive : RECEIVE_DEFAULT;
    o->dial_timeout_ns = dial > 0 ? (uint64_t)dial : UINT64_MAX / 2;
    o->client.keepalive_ms = keepalive_ms(ctl, OPT_KEEPALIVE_TIME);
    if (o->client.keepalive_ms > 0 && o->client.keepalive_ms < CLIENT_KEEPALIVE_MIN_MS) {
        o->client.keepalive_ms = CLIENT_KEEPALIVE_MIN_MS;
    }
    o->client.keepalive_timeout_ms = keepalive_ms(ctl, OPT_KEEPALIVE_TIMEOUT);
    o->client.proxy =
        flag_yes(&ctl->flags, OPT_USE_HTTPS_PROXY) ? CLIENT_PROXY_USED : CLIENT_PROXY_OFFERED;
}

struct conn_options ctl_base_options(struct ctl *ctl)
{
    struct conn_options o = {0};
    environment_apply(ctl);
    set_limits(ctl, &o);
    return o;
}

void ctl_configure(struct ctl *ctl)
{
    environment_apply(ctl);
    set_endpoints(ctl);
    set_limits(ctl, &ctl->options);
    set_tls_flags(ctl);
    use_local_host(ctl);
    const char *token = flag_text(&ctl->flags, OPT_AUTH_JWT_TOKEN);
    if (*token != '\0') {
        ctl->options.token = token;
    } else {
        ctl_split_user(ctl, user_of(ctl), flag_text(&ctl->flags, OPT_PASSWORD), "Password: ",
                       &ctl->options);
    }
    set_format(ctl);
    /* Who wants secure servers of a domain alone wants TLS with those of --endpoints, too, which
     * are asked when the domain has none. */
    bool secure_discovery = !flag_yes(&ctl->flags, OPT_INSECURE_DISCOVERY) &&
                            *flag_text(&ctl->flags, OPT_DISCOVERY_SRV) != '\0';
    struct client_options *client = &ctl->options.client;
    SSL_CTX *context =
        ctl_check_tls(client, flag_yes(&ctl->flags, OPT_INSECURE_TRANSPORT) && !secure_discovery);
    if (ctl->tls_context != NULL || client->tls.insecure_skip_verify) {
        SSL_CTX_free(context);
        return;
    }
    client->tls.context = ctl->tls_context = context;
    client->tls.context_until_ms = clock_now_ms(clock_real()) + TLS_CONTEXT_MS;
}

struct conn *ctl_open(const struct conn_options *o)
{
    struct failure f = {0};
    struct conn *c = NULL;
    if (o->n_endpoints == 0) {
        ctl_fail(EXIT_BAD_CONNECTION, "etcdclient: no available endpoints");
    }
    if (o->send_given && o->max_receive_bytes < o->max_send_bytes) {
        ctl_fail(
            EXIT_BAD_CONNECTION,
            "gRPC message recv limit (%llu bytes) must be greater than send limit (%llu bytes)",
            (unsigned long long)o->max_receive_bytes, (unsigned long long)o->max_send_bytes);
    }
    if (!conn_open(o, &c, &f)) {
        ctl_fail_with(EXIT_BAD_CONNECTION, &f);
    }
    return c;
}

void ctl_connect(struct ctl *ctl)
{
    if (ctl->conn != NULL) {
        return;
    }
    ctl_configure(ctl);
    struct conn_options o = ctl->options;
    o.explains_timeouts = true;
    ctl->conn = ctl_open(&o);
}

struct conn_options ctl_options_for(const struct ctl *ctl, const char *const *endpoint)
{
    struct conn_options o = ctl->options;
    o.endpoints = endpoint;
    o.n_endpoints = 1;
    return o;
}

deadline_ns ctl_deadline(const struct ctl *ctl)
{
    int64_t ns = flag_number(&ctl->flags, OPT_COMMAND_TIMEOUT);
    return now_ns() + (ns > 0 ? (uint64_t)ns : 0);
}

void *ctl_call(struct ctl *ctl, const char *path, const ProtobufCMessage *request, bool repeatable,
               const ProtobufCMessageDescriptor *answer, deadline_ns deadline, int code)
{
    struct failure f;
    void *reply = NULL;
    if (!conn_call(ctl->conn, path, request, repeatable, answer, deadline, &reply, &f)) {
        ctl_fail_with(code, &f);
    }
    return reply;
}

int64_t ctl_lease_id(const char *text)
{
    int64_t id = 0;
    struct err_ctx why;
    if (text_int(text, 16, &id, &why) != OK) {
        ctl_fail(EXIT_BAD_ARGS, "bad lease ID arg (%s), expecting ID in Hex", why.text);
    }
    return id;
}

bool ctl_member_id(struct ctl *ctl, const char *word, uint64_t *id, struct err_ctx *why)
{
    size_t n_found = 0;
    if (member_name_is_possible(word)) {
        Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
        request.linearizable = true; /* a new member may have taken the name */
        ctl_connect(ctl);
        Etcdserverpb__MemberListResponse *r =
            ctl_call(ctl, "/etcdserverpb.Cluster/MemberList", &request.base, true,
                     &etcdserverpb__member_list_response__descriptor, ctl_deadline(ctl), EXIT_ERROR);
        n_found = member_name_find(r, word, id);
        etcdserverpb__member_list_response__free_unpacked(r, NULL);
        if (n_found == 0) {
            advise("no member has this name", word, "`member list` shows the names and IDs");
        }
    }
    if (n_found > 1) {
        ctl_fail(EXIT_BAD_ARGS, "%zu members have this name; give the ID from `member list`", n_found);
    }
    return n_found == 1 || text_uint(word, 16, id, why) == OK;
}

struct key_range ctl_prefix_range(struct arena *a, struct slice prefix)
{
    return prefix.len == 0 ? ctl_from_range(prefix)
                           : (struct key_range){prefix, key_prefix_end(a, prefix)};
}

struct key_range ctl_from_range(struct slice key)
{
    return (struct key_range){key.len == 0 ? slice_of("\0", 1) : key, slice_of("\0", 1)};
}
